//! The actors of a chinwag node: one actix actor for each service, and those that start and supervise them.
//!
//! A decision is made in [`chinwag_protocol`]. An actor translates: it turns a message into an input of a state machine,
//! and each output into a send, a timer or an event.
//!
//! # Layers
//!
//! From the bottom: each file builds only on files above it here.
//!
//! ```text
//! clock.rs         a node's own clock, against real time
//! time_limit.rs    waits for something until a time limit, without a timer if it is there soon
//! near.rs          references to what belongs to the node's own thread
//! task.rs          spawns the tasks of actors
//! places.rs        a bounded number of places, for which clients wait in turn
//! settings/        the settings of a node, with those of shipped code from scripts/settings.rs
//! load.rs          how full a node is
//! budget.rs        the memory that timers and calls on groups share
//! performs.rs      the messages of gossip that the node performs, and those that wait
//! meters.rs        how many calls there were by method, and how long they took
//! metrics.rs       all figures of a node, for monitoring
//! launcher.rs      Launcher: how a platform starts other nodes; the figures of its allocator
//! transport.rs     Transport: how a call leaves the node; the contract that every transport passes
//! stub.rs          callbacks as functions whose text says where to call
//! request.rs       Request: a call, and the time by which it must be answered
//! span.rs          spans of `tracing` around the calls of services and offered actors
//! script.rs        Script: text that the owner of a node runs
//! events.rs        the events that an application receives about members and groups
//! facts.rs         what the members say of themselves: tags and offers
//! offered.rs       the actors that this node offers, and the calls that it makes on those of other members
//! messages.rs      the messages that the actors send each other, as plain structs with their results
//! supervise.rs     Supervised: replaces an actor that panics; Deliver: sends it messages
//! doors.rs         which actor handles which messages; the addresses of a node's actors, typed by message
//! permit.rs        the place that an admitted call holds, and when it is given back
//! admission.rs     classifies what enters the node: a request of gossip or membership, an operator's call, any other call
//! arguments.rs     the arguments of every `send`: an array of arguments, and a remote method
//! caller.rs        makes calls on a node, for the program or for a call that is being answered
//! providers.rs     which members offer an actor
//! members.rs       calls every member of a group at once
//! options.rs       the options of a call on an offered actor
//! choice.rs        which of the members that offer an actor gets a message
//! durable.rs       what a node is given if it is to remember its state after a restart
//! saving.rs        saves the state: when, and who waits for it
//! scripts/         shipped functions: code of other nodes, in a sandbox
//! state.rs         what the actors of one node share
//! local/           the node's own services: routes, comm, groups, status, gossip, membership
//! handle/          NodeHandle and Group: the typed Rust API
//! crossing.rs      Crossing: calls from another thread of the program, which cross together
//! service.rs       Service: how a service is written in Rust
//! offer/           Offer, RemoteRecipient, GroupActor: the actors of an application, offered to every node
//! group/           the services of each group, written with Service
//! supervisor.rs    runs the services of one group
//! lifecycle.rs     starts and ends what the node runs
//! environment.rs   what a node is given when it starts
//! node.rs          starts a node
//! ```
//!
//! # Which actor sends which message to which
//!
//! ```text
//! sender               message                                    handled by
//! ---------------------------------------------------------------------------------------------------------
//! any caller           Request                                    routes, which passes it to the service's actor
//! the node's server    (none, on the node's own thread)           the router of routes
//!                      SendCall                                   comm, which makes the call on another node
//!                      Apply                                      routes, which calls a function
//! Crossing             Cross                                      routes
//! a transport          Request, FromPeer, Incoming                gossip, membership: the requests of peers
//! NodeHandle, Group    AddCallback, Evaluate, InterruptScripts    routes
//!                      ScriptsIdle                                routes
//!                      Members, OwnGroups                         groups
//!                      Enter                                      gossip
//!                      Subscribe, Farewell, Inputs                membership
//!                      Install, AddOffer, RemoveOffer, Keep       lifecycle
//!                      Drain, Stop, FinishSaving, Close           lifecycle
//! routes               Reconcile, on the first call on a group    lifecycle
//!                      Admitted, once that group runs             routes
//! status               AddCallback; Meet; Drain, Stop             routes; groups; lifecycle
//! groups               Reconcile; GroupChanged, Inputs; Enter     lifecycle; membership; gossip
//! comm                 Inputs                                     membership
//! gossip               PerformMessage, Request: what rumors call  routes, membership
//!                      Inputs; Configuration; SetFanout           membership; groups; gossip
//! membership           Broadcast, Differs, Enter; Enroll, Merge   gossip; groups
//! group services       Members, Configuration; Broadcast          groups; gossip
//!                      NameAndChance; Unreachable                 routes; membership
//! lifecycle            Ready; Deleted                             the group's supervisor; gossip
//! the first sender     StartService                               routes, which starts groups or comm
//! ```
//!
//! No actor stops its mailbox to wait for another actor.
//!
//! What is not here: sockets, processes, files, and any clock other than tokio's, which a simulator can stop.

mod cluster;
mod dispatch;
mod group;
pub mod handle;
mod limits;
pub mod local;
pub mod node;
pub mod offer;
mod outbound;
mod persistence;
mod platform;
pub mod request;
mod runtime;
pub mod scripts;
pub mod service;
pub mod settings;
mod telemetry;
mod wiring;

pub use self::{
    handle::crossing,
    limits::load,
    node::environment,
    platform::{durable, launcher, transport},
    request::{script, stub},
    runtime::{clock, time_limit},
    telemetry::{meters, metrics},
};
