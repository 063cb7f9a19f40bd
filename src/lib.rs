//! chinwag lets a Rust program run as many processes that find each other, call each other and notice when one fails.
//!
//! A *node* is an actor system with an HTTP interface. A *group* is a named set of nodes, its *members*. A member *offers* an actix actor
//! to its groups, and the other members send to that actor through typed addresses.
//!
//! # An actor on two nodes
//!
//! ```
//! use actix::{Actor, Context, Handler, Message};
//! use chinwag::{GroupAddr, Node, Offer, RemoteAddr, takes};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Default)]
//! struct Board { notes: Vec<String> }
//!
//! impl Actor for Board { type Context = Context<Self>; }
//!
//! #[derive(Message, Serialize, Deserialize)]
//! #[rtype(result = "usize")]
//! struct PinNote(String);
//!
//! impl Handler<PinNote> for Board {
//!     type Result = usize;
//!
//!     fn handle(&mut self, PinNote(note): PinNote, _: &mut Context<Self>) -> usize {
//!         self.notes.push(note);
//!         self.notes.len()
//!     }
//! }
//!
//! // the messages that a board takes from other nodes, and their names
//! takes!(Board: PinNote = "pin");
//!
//! #[actix::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     // two nodes on free ports, each with a board; the second joins through the first
//!     let board = || Offer::new("board", Board::default().start()).takes_all();
//!     let one = Node::builder().port(0).group("town").offer(board()).start().await?;
//!     let two = Node::builder().port(0).group("town").offer(board()).join(one.addr().to_string()).start().await?;
//!     two.ready().await?;
//!
//!     // the boards of the whole group
//!     let boards: GroupAddr<Board> = two.group("town").addr("board");
//!     let count = boards.any().send(PinNote("one board gets this".into())).await?;
//!     assert_eq!(count, 1);
//!     boards.gossip(PinNote("every board gets this".into())).await?;
//!
//!     // the board of one member
//!     let first: RemoteAddr<Board> = boards.on(one.addr());
//!     first.send(PinNote("the first board gets this".into())).await?;
//!
//!     two.drain().await;
//!     one.drain().await;
//!     Ok(())
//! }
//! ```
//!
//! Most programs need only these five items:
//!
//! 1. [`takes!`] lists the messages that an actor takes from other nodes. They and their results implement serde's traits.
//! 2. An [`Offer`] gives the actor a name, under which other nodes find it.
//! 3. A [`Node`] serves the offers of its process. Its [`Builder`] names its groups, and the *seed nodes* through which it joins.
//!    [`Node::drain`] finishes the node's work, and then ends it.
//! 4. A [`GroupAddr`] stands for the actors of one name in a group, and chooses among them as in the table below.
//! 5. A [`RemoteAddr`] stands for one actor, as an `actix::Addr` does, and can travel in messages. [`NodeHandle::remote_addr_of`] returns
//!    one for an actor that has no offer, such as a session.
//!
//! | method of `GroupAddr` | who gets the message |
//! |---|---|
//! | [`any`](GroupAddr::any) | one member, chosen by load |
//! | [`by_key`](GroupAddr::by_key) | the member that owns a key |
//! | [`on`](GroupAddr::on) | the member that you name |
//! | [`key`](GroupAddr::key) | the key's own actor, if the group runs [one for each key](PerKey) |
//! | [`all`](GroupAddr::all) | every member, with a result or an error for each |
//! | [`gossip`](GroupAddr::gossip), [`spread`](GroupAddr::spread) | every member, as a *rumor* that spreads from peer to peer |
//!
//! A call that fails returns a [`CallError`], which says [whether the handler has run](Performed).
//!
//! # By task
//!
//! | to | begin with | then |
//! |---|---|---|
//! | start a node | [`Node::builder`], [`Builder`] | [`Node`], [`NodeHandle`], [`Group`], [`Config`], [`Settings`] |
//! | run it in your own server | [`Builder::mounted`] | [`WorkerNode`], [`ServerHandle`] |
//! | offer an actor | [`takes!`], [`Offer`] | [`Offer::supervised`] |
//! | send to an actor | [`GroupAddr`], [`RemoteAddr`] | [`GroupReply`], [`CallError`], [`Down`] |
//! | run one actor for a whole group | [`Singleton`] | [`Term`] |
//! | run an actor for each key | [`PerKey`] | [`Guests`], [`KeyPage`], [`Tie`], [`Draining`], [`DrainNotice`] |
//! | publish and subscribe | [`Topic`] | [`Subscription`], [`WhenSlow`], [`Tracked`] |
//! | share values | [`Map`], [`Counter`] | [`MapChanges`] |
//! | watch the members | [`Events`] | [`Member`], [`Tags`], [`Health`] |
//! | take part in readiness and draining | [`Part`] | [`Phase`], [`Progress`], [`PartReport`] |
//!
//! # Less usual items
//!
//! You can mix these with the items above.
//!
//! | when | use |
//! |---|---|
//! | The sender knows the type of the message, but not that of the actor. | [`Named`] and [`GroupActor`], with [`OneMember`] and [`AllMembers`] |
//! | The name of the message is known only at run time. | [`Offer::handles`] and [`Group::actor`] |
//! | Actors of several types take the same reply. | [`RemoteRecipient`] |
//! | Your code expects an actix `Recipient`. | [`RemoteAddr::recipient`], [`OneMember::recipient`] |
//! | You want the answers of all members reduced to one. | [`Offer::reduces`] and [`AllMembers::reduce`] |
//! | Callers in other languages want a JSON schema. | `Offer::handles_described`, with the feature `schemars` |
//! | A handler needs the deadline, the trace or the rights of its caller. | [`Scoped`] |
//! | The program has no actors of its own. | [`Service`], with [`Scope`] |
//! | The caller names a service and a method as text. | [`Group::call`], [`Remote`] |
//!
//! ## A service without an actor
//!
//! This program runs on plain tokio. It also lists the members of its group itself, so its nodes need no seed node.
//!
//! ```
//! use chinwag::{Node, Remote, Service};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! // a service: named methods over a state that an actor holds
//! let counter = Service::new("counter", |_| 0_u64)
//!     .method("count", |n: &mut u64, ()| { *n += 1; *n });
//!
//! // two nodes in this program, each on a free port
//! let one = Node::builder().port(0).service(counter.clone()).start().await?;
//! let two = Node::builder().port(0).service(counter).start().await?;
//!
//! // a group of both, and one call on each of its members
//! one.groups().put("pair", [one.addr().clone(), two.addr().clone()]).await?;
//! let pair = one.group("pair");
//! let counts = pair.comm().send((), &Remote::new("counter", "count")).await?;
//! assert_eq!(counts.values.len(), 2);
//!
//! // the calls that both have counted together, and the view that each has of a group
//! let calls = pair.status().counts().await?;
//! let views = pair.groups().get("all").await?;
//! assert!(calls.errors.is_empty() && views.errors.is_empty());
//!
//! pair.status().stop().await?;
//! # Ok(()) })
//! # }
//! ```
//!
//! # Crates and features
//!
//! An application depends on this crate. `chinwag-entities` adds actors whose state is in a database, and `chinwag-simulation` runs many
//! nodes in one process, in virtual time, for tests. `chinwag-cli` is the program `chinwag`.
//!
//! This crate adds HTTP and child processes to two internal ones, and exports what applications need of them. `chinwag-protocol` has the
//! pure state machines and values, and `chinwag-actors` has one actor for each service.
//!
//! | feature | adds |
//! |---|---|
//! | `scripts`, on by default | a JavaScript engine for functions that other nodes send; without it, a node takes no code |
//! | `tls` | mutual TLS between nodes, `Builder::tls` |
//! | `srv` | seed nodes from SRV records, `Builder::join_srv` |
//! | `dashboard` | a page for browsers, `Builder::dashboard` |
//! | `metrics` | `/metrics`, in the format of Prometheus |
//! | `tracing` | a span for each call |
//! | `schemars` | the JSON schemas of offered messages |
//!
//! # Versions
//!
//! Settings and errors can gain fields and variants in a minor version. Of the crates that have no version 1 yet, only actix is part
//! of the public interface: applications offer their own actors, by `actix::Addr` or `actix::Recipient`, and write their messages with
//! `actix::Message` and `actix::Handler`. Subscriptions and changes implement the `Stream` of `futures` 0.3. A new version of either is
//! therefore a new major version of this crate.

mod about;
mod bind;
mod builder;
mod clock;
mod config;
#[cfg(feature = "dashboard")]
mod dashboard_mode;
mod data;
mod embedded;
mod ending;
mod engine;
mod faults;
mod files;
#[cfg(windows)]
mod handles;
mod heap;
mod http;
mod inherited;
mod keyring;
mod keys;
mod launcher;
mod mount;
mod node;
mod output;
mod plan;
mod private;
mod program;
mod replace;
mod seeds;
mod serve;
mod server_handle;
mod signals;
mod store;
mod text;
#[cfg(not(feature = "tls"))]
mod tls {
    use std::any::Any;

    use chinwag_actors::{handle::NodeHandle, load::Fill};

    use crate::http::identity::Identity;

    /// What TLS needs. Without the feature `tls` there is no value of this type.
    #[derive(Clone, Debug)]
    pub(crate) enum Tls {}

    impl Tls {
        pub(crate) fn socket_of_any<'a>(&self, _: &'a dyn Any) -> Option<&'a actix_web::rt::net::TcpStream> {
            match *self {}
        }

        pub(crate) fn identity_of_any(&self, _: &dyn Any) -> Option<Identity> {
            match *self {}
        }

        pub(crate) fn validity(&self) -> Option<Fill> {
            match *self {}
        }

        pub(crate) async fn watch(self, _: NodeHandle) {
            match self {}
        }
    }
}
#[cfg(feature = "tls")]
mod tls;
pub mod watchable;

/// The less usual types of handles, offers, settings and figures.
pub mod actors {
    pub use chinwag_actors::{lifecycle, load, meters, metrics, offer, service, settings, sharing, stub, transport};

    /// What a library needs that adds a feature to nodes, as `chinwag-entities` does, and that runs in the simulator, too.
    ///
    /// Such a library builds on the handles that applications have, and on these further parts of a [`NodeHandle`](crate::NodeHandle):
    ///
    /// | to | use |
    /// |---|---|
    /// | take part in the start and the drain | [`Part`](lifecycle::Part), and [`refuses_sends`](crate::NodeHandle::refuses_sends) |
    /// | run a task that callers wait for | [`spawn_own_task`](crate::NodeHandle::spawn_own_task) |
    /// | let messages in a format of its own carry addresses and ties | [`reading`](crate::NodeHandle::reading), [`departing`](crate::NodeHandle::departing) |
    /// | measure time across a sleep of the machine | [`stopwatch`](crate::NodeHandle::stopwatch) |
    /// | serve watches over HTTP | [`Watchable`](crate::watchable::Watchable) |
    ///
    /// The items of this module keep a simulation repeatable, and a panic from spreading: the channel wakes its receivers in a fixed order,
    /// and the lock is never poisoned.
    pub mod extension {
        pub use chinwag_actors::{backoff::Backoff, clock::Uptime, watch};
        pub use chinwag_protocol::{
            routing::{STEP, mix},
            sync::{Mutex, MutexGuard},
        };
    }

    /// The handles of a node, of its groups and of their services.
    pub mod handle {
        pub use chinwag_actors::handle::{
            Answers, CallbackFuture, DrainNotice, Draining, Group, GroupComm, GroupGossip, GroupGroups, GroupRoutes,
            GroupStatus, Health, Lasting, LocalComm, LocalGroups, LocalMembership, LocalRoutes, LocalStatus, Member,
            NodeHandle, TagMap, Tags,
        };
    }

    /// Shipped functions: their settings, and what a program needs that runs them itself.
    pub mod scripts {
        pub use chinwag_actors::scripts::{Console, ConsoleLevel, ScriptSettings};
        #[cfg(feature = "scripts")]
        pub use chinwag_scripts::{is_unfinished, run_engine};

        pub use crate::engine::run_without_node;
    }
}

/// The less usual types of calls, values, groups and membership.
pub mod protocol {
    pub use chinwag_protocol::{Chance, call, fanout, identity, overlay, value, wire};

    /// The secrets of a cluster.
    pub mod auth {
        pub use chinwag_protocol::auth::{Key, KeyId, KeyRole, Keyring, KeyringError, MIN_SECRET_BYTES};
    }

    /// The members and the options of a group.
    pub mod group {
        pub use chinwag_protocol::group::{Group, GroupConfig, MAX_GROUPS, MAX_MEMBERS, MAX_OPTION_BYTES, Member};
    }

    /// Which member owns a key.
    pub mod routing {
        pub use chinwag_protocol::routing::{hash_key, of_key};
    }

    /// The status of members, and the settings of failure detection.
    pub mod swim {
        pub use chinwag_protocol::swim::{Incarnation, Status, SwimConfig, SwimConfigError};
    }

    /// Calls on large groups.
    pub mod tree {
        pub use chinwag_protocol::tree::Reduce;
    }
}

/// What the program `chinwag` needs beside its nodes, for programs like it.
pub mod tools {
    pub use chinwag_protocol::PROTOCOL_VERSION;

    pub use crate::{files::raise_file_limit, signals::shutdown_signal, text::read_text};
    #[doc(hidden)]
    pub use crate::{
        http::{is_stranger_admitted, users::tells_users_apart},
        launcher::RunningChildren,
        private::check_secret_file,
        seeds::read_seed_file,
    };

    /// Returns a page for browsers that shows a recorded run of the simulator. The recording is JSON, compressed with gzip and written in
    /// base64.
    ///
    /// ```
    /// let page = chinwag::tools::recording_page("100 nodes, seed 1", "H4sI");
    /// assert!(page.starts_with("<!doctype html>") && page.contains("100 nodes, seed 1"));
    /// ```
    #[cfg(feature = "dashboard")]
    pub fn recording_page(title: &str, recording: &str) -> String {
        chinwag_actors::page::recording_page(title, recording)
    }
}

pub use builder::Builder;
pub use chinwag_actors::prelude::*;
pub use config::{Config, ConfigError};
#[cfg(feature = "dashboard")]
pub use dashboard_mode::DashboardMode;
pub use data::DataError;
pub use embedded::WorkerNode;
pub use engine::init;
pub use http::{HttpTransport, RemoteEvents, hosted::watch_client};
pub use keys::{SecretError, SecretsConfig};
pub use launcher::ChildExit;
pub use node::Node;
pub use output::Output;
pub use serve::StartError;
pub use server_handle::ServerHandle;
#[cfg(feature = "tls")]
pub use tls::{TlsError, TlsFiles};

/// The README's programs, run with the other examples.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

/// The programs of the book. A test compares the guide's other code with the example `shop`.
#[cfg(doctest)]
#[doc = include_str!("../docs/guide.md")]
#[doc = include_str!("../docs/keys.md")]
#[doc = include_str!("../docs/topics.md")]
#[doc = include_str!("../docs/values.md")]
#[doc = include_str!("../docs/nodes.md")]
#[doc = include_str!("../docs/groups.md")]
#[doc = include_str!("../docs/gossip.md")]
#[doc = include_str!("../docs/failures.md")]
#[doc = include_str!("../docs/lifecycle.md")]
#[doc = include_str!("../docs/semantics.md")]
struct Guide;
