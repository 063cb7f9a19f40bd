//! How a node tells the monitors of its actors that one has ended.
//!
//! An actor without a name is one of many, and few nodes care for it. These nodes register, and get a notice ([`registry`]).
//!
//! The end of an actor with a name concerns all members. A restart travels in the same way, also for the actor's own address, because few
//! actors are supervised:
//!
//! ```text
//! the actor's node   keeps the fact `endings`: how many of its actors have ended, and the last few with their reasons
//! a monitor          remembers the count, and reads the endings above it whenever the fact changes
//! ```
//!
//! The fact travels as every other, so a monitor makes no request while it waits. A monitor that is further behind than the fact reaches
//! asks the node.

pub mod barrier;
pub mod registry;

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The key of the fact.
pub const ENDINGS: &str = "endings";

/// How many endings the fact names. A guess: each takes about 60 bytes.
const NAMED: usize = 16;

/// Why an actor that is monitored is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Down {
    /// It has stopped by itself, or has panicked and is not supervised.
    Stopped,
    /// It has panicked, and its node has created it anew. The address leads to the new actor, which lacks the state of the former.
    Restarted,
    /// Its node no longer offers it.
    Withdrawn,
    /// Its node has failed, left or ended. Behind a partition, the actor may still run.
    NodeGone,
    /// Its node does not have it, and cannot say why.
    Absent,
}

/// The value of the fact [`ENDINGS`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endings {
    count: u64,
    last: VecDeque<(String, Down)>,
}

/// What a monitor learns from the fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// The actor has not ended.
    Nothing,
    /// It has.
    Down(Down),
    /// The fact does not reach back far enough, or is that of another process.
    Unknown,
}

impl Endings {
    /// Returns the number of endings so far.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Adds an ending.
    pub fn add(&mut self, actor: &str, why: Down) {
        self.count = self.count.saturating_add(1);
        self.last.push_back((actor.to_owned(), why));
        self.last.drain(..self.last.len().saturating_sub(NAMED));
    }

    /// Returns what has become of an actor since the count was `seen`.
    pub fn since(&self, seen: u64, actor: &str) -> News {
        let Some(new) = self.count.checked_sub(seen).and_then(|new| usize::try_from(new).ok()) else {
            return News::Unknown;
        };
        match self.last.iter().skip(self.last.len().saturating_sub(new)).find(|(name, _)| name == actor) {
            Some((_, why)) => News::Down(*why),
            None if new > self.last.len() => News::Unknown,
            None => News::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_monitor_hears_the_first_ending_after_its_start_or_that_it_is_too_far_behind() {
        let mut endings = Endings::default();
        endings.add("cart", Down::Restarted);
        endings.add("cart", Down::Withdrawn);
        let heard = [0, 1, 2, 3].map(|seen| endings.since(seen, "cart"));
        assert_eq!(heard, [News::Down(Down::Restarted), News::Down(Down::Withdrawn), News::Nothing, News::Unknown]);
        for _ in 0..NAMED {
            endings.add("other", Down::Stopped);
        }
        assert_eq!([1, 2].map(|seen| endings.since(seen, "cart")), [News::Unknown, News::Nothing]);
    }
}
