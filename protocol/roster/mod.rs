//! Rosters: who is meant to be in each group, in whatever order a node hears it. [`Rosters`] is the machine.
//!
//! ```text
//! edits of operators ──> shared layer, private layer ─┐
//! `--group` of members ─> declarations ───────────────┴─> the roster ─> without those that are gone ─> the view, in `Groups`
//! ```
//!
//! A *layer* holds the last put or del, each node's last mark and last return, and the lives whose declarations an operator has overruled.
//! Each part merges by maximum (`layer.rs`). A node is in the roster if a layer seats it, or if it declares the group in a life that no
//! layer overrules. A verdict changes the view, and never a roster.
//!
//! The shared layer travels among the nodes that it concerns. The private one holds what was said to this node alone.
//!
//! ```text
//! edit       A -- edit(order, change) --> each member    a member that knows a later stamp objects, and A stamps again (`editing.rs`)
//!            A -- receive(snapshot) ----> an added node
//! notice     B -- ping(hash) -----------> A              the hash of the shared layers that concern both
//! compare    A -- rosters(hashes) ------> B              B answers with the layers that differ, and then asks A (`exchange.rs`)
//! ```
//!
//! Each start of a node declares `all`, so the roster of `all` only says whom an operator has removed, and which keys it has chosen.
//!
//! # What is not here
//!
//! Who is alive: [`swim`](crate::swim) decides that, and the driver passes its events on. Reference nodes and nodes without membership
//! compare no rosters. They get calls that are made from the view, and a newcomer copies their views (`listings.rs`).

mod consulting;
mod declarations;
mod deletions;
mod edit;
mod editing;
mod exchange;
mod farewells;
mod forgetting;
mod holding;
mod inheriting;
mod journal;
mod layer;
mod layers;
mod listings;
mod machine;
mod members;
mod own_membership;
mod parts;
mod schedule;
mod snapshot;
mod stamp;
mod storing;
mod strays;
mod table;
mod views;
mod written;

#[cfg(test)]
mod tests;

pub use declarations::MemberTable;
pub use edit::{Audience, Edit, NodeSet, Order, objection_in};
pub use exchange::{Purpose, RosterPage, RosterQuery};
pub use machine::{RosterNews, Rosters, ServiceChanges};
pub use parts::{PageParts, part_of_page};
pub use schedule::Comparisons;
pub use snapshot::Snapshot;
pub use stamp::Stamp;
pub use storing::{StoredGroups, StoredRoster};
