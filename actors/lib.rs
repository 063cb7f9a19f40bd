//! The actors of a chinwag node: one actix actor for each service, and those that start and supervise them.
//!
//! This crate is internal. Apart from what the crate `chinwag` exports, any release can change it.
//!
//! A decision is made in [`chinwag_protocol`]. An actor translates: it turns a message into an input of a state machine,
//! and each output into a send, a timer or an event.
//!
//! # Layers
//!
//! The lowest layer comes first. Each one uses only the layers that are listed before it.
//!
//! ```text
//! runtime/       the node's clock, time limits, tasks, supervision, and the errors that they cause
//! settings/      the settings of a node, and the table of defaults
//! limits/        Limiter and Permit; the limiters of calls and of messages; how full they are
//! platform/      what the program gives a node: Transport, Storage, Launcher
//! telemetry/     counts of calls, metrics, and reports of messages that have failed
//! lifecycle/     Part: how whatever holds state takes part in the start and the end of a node
//! request/       Request, Response, and Invoke: the interface of every service; the arguments of `send`
//! delivery/      the one way into the mailbox of an actor, through a queue for each thread
//! link/          both ends of the links between nodes, over any socket
//! scripts/       Interpreter: the trait behind which shipped code runs, and what the node holds for it
//! cluster/       what a node knows of the members: events, facts, offered actors
//! persistence/   saves the state that outlives a process
//! wiring/        the messages between the actors, their addresses, the outboxes, and the interface of features
//! dispatch/      the pipeline through which every call enters, the route table, and the inbox
//! outbound/      calls on other nodes: their bounds, the choice of a member, calls on all, streams, bundles of rumors
//! handle/        NodeHandle and Group: the typed Rust API
//! local/         the node's own services: routes, comm, groups, status, gossip, membership
//! service/       Service: how a service is written in Rust
//! offer/         Offer, RemoteRecipient, GroupActor: the actors of an application, offered to every node
//! placement/     a feature: keys and singletons
//! monitors/      a feature: monitors and ties
//! sharing/       a feature: topics, maps and counters
//! group/         the services of each group, written with Service
//! node/          starts a node with its features and the supervisors of its groups, drives its lifecycle, and ends them
//! page/          the page that shows a recorded run of the simulator
//! example.rs     what the examples in the documentation have in common
//! ```
//!
//! # Which actor sends which message to which
//!
//! ```text
//! sender               message                                    handled by
//! ---------------------------------------------------------------------------------------------------------
//! any caller           Dispatch                                   routes, which runs the pipeline
//!                      SendCall                                   comm, which makes the call on another node
//!                      Apply                                      routes, which calls a function
//! a server             Cross; none on the node's own thread       routes
//! the pipeline         Request                                    the service's actor
//!                      Reconcile, on the first call on a group    lifecycle
//!                      FromPeer, also from the simulator          gossip, membership: the requests of peers
//! NodeHandle, Group    AddCallback, Evaluate, InterruptScripts    routes
//!                      ScriptsIdle, Install, AddOffer             routes
//!                      RemoveOffer                                routes
//!                      Members, OwnGroups                         groups
//!                      Enter                                      gossip
//!                      Subscribe, Farewell, Inputs, ShareFacts    membership
//!                      Keep, AddPart, Advance, Stop               lifecycle
//!                      FinishSaving, Close                        lifecycle
//! status               AddCallback; Meet; Advance, Stop           routes; groups; lifecycle
//! groups               Reconcile; GroupChanged, Inputs; Enter     lifecycle; membership; gossip
//! comm                 Inputs                                     membership
//! gossip               Observed; Configuration; SetFanout         membership; groups; gossip
//! membership           Broadcast, StatedHashes, Enter; Merge      gossip; groups
//! group services       Members, Configuration; Broadcast          groups; gossip
//!                      NameAndChance; Unreachable                 routes; membership
//! lifecycle            Ready; RemoveGroup, Close; Deleted         the group's supervisor; routes; gossip
//! a group's supervisor AddGroup                                   routes
//! the first sender     StartService                               routes, which starts groups or comm
//! ```
//!
//! No actor stops its mailbox to wait for another actor.
//!
//! What is not here: sockets, processes, files, and any clock other than tokio's, which a simulator can stop.

mod cluster;
mod delivery;
mod dispatch;
#[cfg(feature = "example")]
#[doc(hidden)]
pub mod example;
mod group;
pub mod handle;
pub mod lifecycle;
mod limits;
pub mod link;
pub mod local;
mod monitors;
pub mod node;
pub mod offer;
mod outbound;
pub mod page;
mod persistence;
mod placement;
mod platform;
pub mod prelude;
pub mod request;
mod runtime;
pub mod scripts;
pub mod service;
pub mod settings;
pub mod sharing;
mod telemetry;
mod wiring;

pub use crate::{
    handle::crossing,
    limits::load,
    node::environment,
    platform::{durable, launcher, transport},
    request::{script, stub},
    runtime::{application, backoff, clock, task, time_limit, watch, work},
    sharing::values::backup::check_record,
    telemetry::{meters, metrics},
};

#[cfg(test)]
#[path = "../tests/support/needs.rs"]
mod needs;

#[test]
fn no_test_is_left_out_of_this_build() {
    needs::has(
        "`--all-features`, for the tests of spans and schemas",
        cfg!(all(feature = "schemars", feature = "tracing")),
    );
}
