//! Shared values in one group: maps in which the last writer wins, and counters.
//!
//! Every member holds a [`Replica`]. Each write has a [`Dot`]: its writer, which is one process, and a number. A replica remembers all dots
//! that it has [seen](Seen), as ranges. A write whose dot it has seen and which it does not hold has been replaced or removed, however long
//! ago that was. So a removal has to be kept only for a while, and a member that returns after any time still learns of it (Almeida,
//! Shoker and Baquero, *Delta State Replicated Data Types*, 2018).
//!
//! Rumors bring writes quickly. A [`Comparison`] pulls what they have missed:
//!
//! ```text
//! A                                             B
//! Summary(hash, hashes of the seen dots)  ->    Same, or the seen dots that differ and a hash for each of 64 parts
//! Parts(those that differ)                ->    a hash for each of their 64 buckets
//! Buckets(the dots that A holds in each)  ->    the entries that A lacks, and A's dots that are dead; page by page
//! A has now seen all that B had seen at first
//! ```
//!
//! Of two writes to a key, the one with the later stamp wins. A stamp is the time of day, and later than that of the entry which the write
//! replaces on its node. A wrong clock therefore affects only the keys that it writes.
//! A counter has one entry for each writer, its [`Share`].
//!
//! A deletion of the group clears the replicas that hear of it, and with them the seen dots. A member that was away would bring its entries
//! back. So each entry names the [era](crate::group::Era) of its writer, and a replica drops those from before the last deletion.
//!
//! # What is not here
//! Transactions and compare-and-set. Forgetting writers: each process that has written takes about 100 bytes for good, and as much again in
//! each counter that it has added to.

mod comparing;
mod counters;
mod replica;
mod schedule;
mod search;
mod seen;
#[cfg(test)]
mod tests;
mod wire;

pub use self::{
    comparing::{Answer, Comparison, Question, Step},
    counters::Share,
    replica::{
        Entry, Key, Listed, MOST_BYTES, MOST_KEY_BYTES, MOST_VALUE_BYTES, Replica, Saved, Slot, Unsaved, ValueFigures,
        ValueWrite,
    },
    schedule::Schedule,
    search::Outcome,
    seen::{Dot, Ranges, Seen},
    wire::{ComparisonReply, ComparisonRequest, Purpose},
};
