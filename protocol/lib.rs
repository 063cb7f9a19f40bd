//! The protocols of chinwag as pure state machines and values: the messages between nodes, and what each node does with
//! them.
//!
//! This crate is internal. Apart from what the crate `chinwag` exports, any release can change it.
//!
//! | what nodes exchange | where |
//! |---|---|
//! | *addresses* and the identifiers of nodes and groups | [`identity`] |
//! | *calls* on services and their replies, of one node or of each member of a group | [`call`] |
//! | *values*, which calls carry, with the sharing and the cycles that JavaScript allows | [`value`] |
//! | *bytes*: the form in which nodes write values, and the plain form for people | [`wire`] |
//! | *rumors*, which every node runs once | [`rumor`] |
//! | *probes and verdicts*: who is alive | [`swim`] |
//! | *facts*: what each node says of itself, which every member holds | [`facts`] |
//! | *requests* of these protocols from node to node | [`peer`] |
//! | *links*: many calls at a time over one connection | [`link`] |
//! | *windows*: how many batches of a stream are under way | [`window`] |
//! | *zones*: where each node is | [`zone`] |
//! | *topics* and who is present in them | [`topics`] |
//! | *shared values*: maps and counters on which all members converge | [`values`] |
//!
//! | what each node decides on its own | where |
//! |---|---|
//! | whether a signed request is run | [`auth`] |
//! | which nodes are in a group | [`group`] |
//! | how many peers a round contacts | [`fanout`] |
//! | which nodes know which others | [`overlay`] |
//! | which lives of other nodes are believed | [`life`] |
//! | what time it is, for the stamps of rumors and edits | [`clock`] |
//! | which member runs an actor that a group has once | [`singleton`] |
//! | which member gets a message, of those that offer an actor | [`routing`], [`spilling`] |
//! | what must outlive a process, and how a file holds it | [`durable`] |
//! | how a full node divides its capacity among clients | [`pool`], [`turns`], [`backlog`] |
//! | how the groups of a node share a bound | [`allowance`] |
//! | how an overloaded node keeps its queue short | [`shedding`] |
//!
//! # The contract
//!
//! This crate has no sockets, threads, timers or files. A machine is a value that a node holds, and its driver
//!
//! ```text
//!   passes      what happened, the time, a random generator         handle(now, Input, chance)
//!   receives    what has to be done, in order                       -> [Output]
//!   does that, and passes the results                               Input, with the request's token
//! ```
//!
//! - *Time* is a parameter: the time since the node started, by its own clock. A machine that needs to be woken says
//!   when (`Output::Timer`), and tolerates late timers.
//! - *Randomness* comes from a generator ([`Chance`]) that each call lends. The order in which a machine draws depends on its inputs
//!   alone, nothing that iterates in hash order reaches an output, and logarithms that affect a decision come from one
//!   library. So the same inputs and the same seed give the same outputs on every machine, and the simulator can replay
//!   a run.
//! - *Requests* have tokens. The answer or the failure comes back with the token, once, in any order and after any
//!   time. There are no timeouts here: the transport has them, and reports a timeout as a failure.
//! - *Bounds* are part of a machine's configuration, each with its unit, its range and the origin of its default. Input
//!   that exceeds a bound is rejected with an explicit error and changes nothing.
//! - *Input from outside* can be anything. It is either read into values within [`wire::Limits`] or rejected with the
//!   position and the reason, and no input makes a machine panic.
//!
//! # How the two protocols use each other
//!
//! Membership spreads its news as rumors. Gossip draws its peers from the group's view, from which membership removes
//! dead nodes. An answered request of gossip is a sign of life like an answered probe. Both tolerate errors of the
//! other: a request of gossip to a dead peer fails, and comparison makes up for it; a verdict that is late or lost is
//! noticed when views are compared.
//!
//! # What is absent
//!
//! There is no agreement: no leader, no order between messages of different nodes, and no view that all nodes share at
//! the same time. The protocols promise that news of live nodes reaches live nodes, once each, and that views become
//! equal when failures stop. On this promise and its limits, see Demers et al. 1987, "Epidemic algorithms for
//! replicated database maintenance", and Birman 2007, "The promise, and limitations, of gossip protocols". Each module
//! names the papers behind its protocol.
//!
//! # Example: a call
//!
//! ```
//! # use chinwag_protocol::prelude as chinwag;
//! use chinwag::{Answer, Call, Gid, Limits, Value, protocol::{call::{reply_from_pair, reply_to_pair}, wire::{Form, self}}};
//!
//! // The caller puts the names into the path and the arguments into the body.
//! let call = Call::new(Gid::local(), "status", "get", vec![Value::from("port")]);
//! let body = wire::encode_arguments(&call.arguments, &Limits::default())?;
//!
//! // The node that is called reads the arguments in either form, and answers in the same form.
//! let read = wire::decode_arguments(&body, &Limits::default())?;
//! assert_eq!((read.form, &read.values), (Form::Typed, &call.arguments));
//! let (error, value) = reply_to_pair(Ok(Answer::Value(Value::from(8080))));
//! let body = wire::encode_pair(&error, &value, read.form, &Limits::default())?;
//!
//! // The caller reads the answer.
//! let (error, value) = wire::decode_pair(&body, &Limits::default())?;
//! assert_eq!(reply_from_pair(error, value)?.into_value(), Value::from(8080));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![forbid(unsafe_code)]

pub mod allowance;
pub mod assumptions;
pub mod auth;
pub mod backlog;
pub mod bounds;
mod bridge;
pub mod call;
mod chance;
pub mod clock;
mod digest;
pub mod durable;
pub mod envelope;
pub mod facts;
pub mod fanout;
#[cfg(test)]
#[path = "../tests/support/form.rs"]
mod form;
pub mod group;
pub mod host;
pub mod identity;
pub mod join;
pub mod keys;
pub mod life;
pub mod lifecycle;
pub mod link;
pub mod member_list;
pub mod monitor;
pub mod outliers;
pub mod overlay;
pub mod own_membership;
pub mod packed;
pub mod path;
mod pause;
pub mod peer;
mod peer_id;
pub mod pool;
pub mod prelude;
#[cfg(test)]
#[path = "tests/support/properties.rs"]
mod properties;
mod records;
mod ring;
pub mod roster;
pub mod routing;
pub mod rumor;
pub mod shedding;
pub mod singleton;

pub mod spilling;
pub mod stream;
mod stringify;
pub mod swim;
pub mod sync;
mod time;
pub mod topics;
pub mod tree;
pub mod turns;
pub mod value;
pub mod values;
pub mod watcher;
pub mod window;
pub mod wire;
pub mod zone;

pub use chance::Chance;
pub use peer_id::PeerId;

/// The version of the protocol between nodes. Nodes of different versions refuse each other.
// It is never a whole number, because nodes of the versions 1 and 2 accept every such number.
pub const PROTOCOL_VERSION: &str = "3.0";

/// Frees the memory of a map without entries, which would keep room for eleven. That matters in a process with many nodes.
pub fn release_if_empty<K, V>(map: &mut std::collections::BTreeMap<K, V>) {
    if map.is_empty() {
        map.clear();
    }
}
