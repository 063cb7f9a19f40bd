//! The requests of gossip and membership between nodes and their answers, and their form on the wire, where each
//! request is a call on a method of `local.gossip`.
//!
//! ```text
//! Request { from, stated, body }  ->  Reply = Result<Answer, CallError>
//!
//! over HTTP       Request -> Call -> … -> Call -> Request, Answer -> call::Answer -> … -> Answer
//! in a simulation Request ----------------------> Request, Answer ----------------------> Answer
//! ```
//!
//! The methods belong to a service that reference nodes have: a reference node ends its process on a call to a service
//! that it does not have, but answers "Method … not found" for a method. A node with membership switched off gives the
//! same answer.
//!
//! A malformed field is rejected as a bad argument, or ignored if nodes can do without it; the documentation of each
//! field says which. Payloads ([`Message`], the options of groups, facts) stay values, and so does news, which is the payload of
//! a rumor.

mod bundle;
mod compact;
mod digest;
mod facts;
mod fields;
mod gossip;
mod handover;
pub(crate) mod known;
mod membership;
mod method;
mod packed;
mod parts;
mod request;
mod roster;
mod sender;
mod stated;

#[cfg(test)]
mod tests;

pub use bundle::Bundle;
pub use facts::{changes_to_value, read_changes};
pub use fields::MAX_HEARD;
pub use gossip::{Gossip, Message, Shared, WRITES, answer_of_failure, failed};
pub(crate) use gossip::{read_whole, write_whole};
pub use handover::read_handover;
pub use membership::{Compared, Declared, Entry, MAX_LISTED_GROUPS, Ping, Pong, Relay, Relayed, Sync, read_news};
pub use method::Method;
pub use request::{Answer, Body, Outgoing, Reply, Request};
pub use roster::{MAX_ROSTER, read_roster, write_roster};
pub use roster::{read_accusations, write_accusations};
pub use sender::{answerer, sender};
pub use stated::Stated;
