//! Facts: what each node says of itself, as keys and values that all members hold.
//!
//! ```text
//! set        A: "tag/zone" = "b"                            change 17 of A's facts, in A's present life
//! spread     A -- changes(A, life, 17, since 12) -----> all the changes of a short time are one rumor
//! introduce  C -- news(A is alive, with all its facts) -> all   C has asked A, or A has joined through C
//! miss       B has A's facts as of change 9                 it cannot apply what begins after 12, and ignores it
//! compare    B -- compare(hash of each part) ---------> C   every ping and its answer state a hash of all facts
//!            B <-- compared(life and change of each) -- C   for the parts that differ, page by page
//!            B -- compare(wants A's, here are D's) ---> C
//!            B <-- compared(all facts of A) ----------- C
//! ```
//!
//! Only its own node writes a fact. The facts of a node have a [`Version`]: the node's life, and a number that rises with
//! each change. Equal versions mean equal facts, so nodes compare versions alone, and any node can pass on the facts of any
//! other. This is the anti-entropy of *Efficient Reconciliation and Flow Control for Anti-Entropy Protocols* (van Renesse,
//! Dumitriu, Gough & Thomas, LADIS 2008) with one difference: a comparison brings all facts of a node, not the changed keys
//! alone. They have at most [`MAX_NODE_BYTES`], and comparisons are rare, because rumors bring the changes. So nobody needs
//! a version for each key, nor a tombstone for each removed one, except the node itself, for a few seconds.
//!
//! # What holds
//!
//! - Nodes that know the same members and reach each other end up with the same facts, whatever was lost, and then compare
//!   no more.
//! - The facts of a later life replace those of an earlier one. If others hold facts of a node from a later life than its
//!   present one, the node takes a life after that ([`Learned::OwnLater`]). If they hold changes that the node has not made, it
//!   numbers its next change after them.
//! - Only the facts of members are shown and compared. Those of any other node are dropped after [`STRANGER_TIME`]. They may
//!   be those of a newcomer of which this node has yet to hear, or of a member that is about to return.
//! - Two nodes that disagree on who is a member have different facts. They compare once, and again when the facts or the
//!   members of either change.
//!
//! # Bounds
//!
//! A node's facts take at most [`MAX_NODE_BYTES`], and all facts that a node holds [`MAX_TOTAL_BYTES`]. Past that, a node
//! keeps only the versions of further members' facts, until there is room.
//!
//! # What is not here
//!
//! Who is a member: the caller passes a [`View`]. How changes reach all members: the gossip layer brings them.

mod comparing;
mod entries;
mod own;
mod store;

#[cfg(test)]
mod tests;

pub use comparing::{Compare, Compared, Comparison, MAX_HELD, PAGE_BYTES};
pub use entries::{FactError, MAX_DEPTH, MAX_NODE_BYTES, NodeFacts, Version};
pub use own::Changes;
pub use store::{FactStore, Learned, MAX_TOTAL_BYTES, STRANGER_TIME, View};
