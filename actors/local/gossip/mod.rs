//! `local.gossip`: messages that spread through groups. The protocol is [`chinwag_protocol::rumor`]; the actor here drives
//! it.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `recv({message, remote, mid, gid, …})` | the answer of the rumor's method | already received |
//! | `progress`, `holds`, `clock` | used between chinwag nodes, see `questions.rs` | |
//! | `offer`, `pull`, `compare` | used between chinwag nodes, see [`peer`](chinwag_protocol::peer) | |
//!
//! ```text
//! group gossip.send     -> Broadcast        -> the group's state machine -> requests to peers
//! a request arrives     -> FromPeer         -> the group's state machine -> an answer, and messages to run here
//! a peer answers        -> SentRequest, Reply -> the group's state machine
//! ```
//!
//! Each group also has a *flow* (`flow.rs`), a second state machine. It decides when a rumor of this node may start, and when the node
//! gives up a missing rumor of another one.
//!
//! A group's state machine is created when the group is put, when this node first gossips in it, or soon after the group
//! has this node and another member. The last case matters in overlays where a node that lacks a rumor has to ask for it, because the
//! nodes that have the rumor draw other peers. The state machines and the pending requests are held outside the actor, so
//! that a panic loses no rumor. A peer that does not know `offer` is treated as a reference node: it gets whole
//! messages until it sends a request of this protocol. Deleting a group deletes its state machine; `deleted_groups.rs`
//! keeps what has to be remembered.
//!
//! # Requests bypass the queues of calls
//!
//! Requests between nodes go straight to the transport, past the bounds of `comm`, and straight to this actor, past the
//! bounds on calls in flight. If a link reads a request on the node's thread, it gets the answer without the actor's mailbox. The state
//! machine bounds both the requests that it has in flight and those that it accepts, and it answers at once. A rumor that has to run goes
//! to the inbox (`dispatch/inbox.rs`), which has bounds of its own.
//!
//! # Entering
//!
//! A node runs the rumors that are started during its *stay* in a group. The rosters say when that begins and ends, and the state
//! machine reads them before each input. `groups.put` and joining wait until a data directory has the stay (`Enter`). A node that was
//! started with a group, as in a simulation, has been in it from the beginning.

mod actor;
mod broadcasting;
mod deleted_groups;
mod entering;
mod fanout;
mod flow;
mod group;
mod heard;
mod host;
mod leaving;
mod links;
mod liveness;
mod options;
mod outcomes;
mod part;
mod pending;
mod performing;
mod questions;
mod receiving;
mod sending;
mod state;
mod timers;
mod writer;
mod zones;

pub(crate) use self::actor::Gossip;
pub(crate) use self::{
    fanout::compute_fanout, heard::Heard, liveness::LivenessObserver, options::GossipOptions, part::GossipPart,
    receiving::METHODS, state::GossipState,
};
