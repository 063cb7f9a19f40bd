//! Other protocols of gossip, to compare with chinwag's.
//!
//! A [`Protocol`] says what one node does. [`Spread::run_protocol`] runs it on the overlay and from the origin that the same seed gives to
//! chinwag, with the same latency, loss and bandwidth. There are no actors, so the curves are those of the theory.
//!
//! ```
//! use chinwag_simulation::{protocols::Push, spread::Spread};
//!
//! let mut spread = Spread::new(1_000);
//! spread.fanout = "2".parse()?;
//! assert!(spread.run_protocol(&Push, 0)?.reached < 900);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#[cfg(test)]
mod tests;
mod tree;
mod world;

use std::collections::{BTreeSet, VecDeque};

pub use self::world::{MOST_MESSAGES, Peer, Protocol};
#[cfg(doc)]
use crate::spread::Spread;
use crate::spread::TIMEOUT;

/// No gossip: the origin sends the rumor to each node that it knows, and sends it again to those that have not answered within the
/// [timeout](TIMEOUT) after its last message. Nobody relays or repairs.
#[derive(Clone, Debug, Default)]
pub struct Direct {
    unanswered: BTreeSet<u32>,
}

impl Protocol for Direct {
    fn heard(&mut self, node: &mut Peer<'_>, from: Option<u32>) {
        if let Some(origin) = from {
            return node.acknowledge(origin);
        }
        for peer in node.sample(usize::MAX) {
            node.push(peer);
            self.unanswered.insert(peer);
        }
        node.wait_for_round();
    }

    fn heard_again(&mut self, node: &mut Peer<'_>, from: u32) {
        node.acknowledge(from);
    }

    fn acknowledged(&mut self, _: &mut Peer<'_>, from: u32) {
        self.unanswered.remove(&from);
    }

    fn round(&mut self, node: &mut Peer<'_>) {
        if self.unanswered.is_empty() {
            return;
        }
        if node.idle_latencies() >= TIMEOUT {
            for peer in &self.unanswered {
                node.push(*peer);
            }
        }
        node.wait_for_round();
    }
}

/// Each node passes the rumor on once, to as many random neighbours as the fan-out says. This is the protocol of the course's handout.
#[derive(Clone, Copy, Debug)]
pub struct Push;

impl Protocol for Push {
    fn heard(&mut self, node: &mut Peer<'_>, _: Option<u32>) {
        for peer in node.sample(node.fanout()) {
            node.push(peer);
        }
    }
}

/// Each node that has the rumor pushes it to one random neighbour in every round (Pittel, 1987). It ignores the fan-out and never stops.
#[derive(Clone, Copy, Debug)]
pub struct PushInRounds;

impl Protocol for PushInRounds {
    fn heard(&mut self, node: &mut Peer<'_>, _: Option<u32>) {
        node.wait_for_round();
    }

    fn round(&mut self, node: &mut Peer<'_>) {
        for peer in node.sample(1) {
            node.push(peer);
        }
        node.wait_for_round();
    }
}

/// Rumor mongering with feedback and a counter (Demers and others, 1987). A node pushes the rumor to one random neighbour in every round,
/// until as many in a row as the fan-out says have answered that they knew it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mongering {
    /// How many pushes in a row were not needed, and whether the last one is among them.
    unneeded: usize,
    was_declined: bool,
}

impl Protocol for Mongering {
    fn heard(&mut self, node: &mut Peer<'_>, _: Option<u32>) {
        node.wait_for_round();
    }

    fn heard_again(&mut self, node: &mut Peer<'_>, from: u32) {
        if node.had_rumor_before_round() {
            node.decline(from);
        }
    }

    fn declined(&mut self, _: &mut Peer<'_>, _: u32) {
        self.was_declined = true;
    }

    fn round(&mut self, node: &mut Peer<'_>) {
        self.unneeded = if std::mem::take(&mut self.was_declined) { self.unneeded + 1 } else { 0 };
        if self.unneeded < node.fanout() {
            PushInRounds.round(node);
        }
    }
}

/// Plumtree (Leitão, Pereira and Rodrigues, 2007), on the tree that an earlier rumor of the same origin has formed. A node pushes the rumor
/// along the tree, and announces it to its other neighbours. One that has only announcements asks their senders in turn. The
/// tree and each sender get the [timeout](TIMEOUT) that the requests of chinwag have.
///
/// Where all nodes know each other, each has one random neighbour more than the fan-out.
#[derive(Clone, Debug, Default)]
pub struct Plumtree {
    /// The senders of announcements, in the order in which they are asked.
    announcers: VecDeque<u32>,
    /// How many rounds have begun since the first announcement.
    rounds: u32,
}

impl Protocol for Plumtree {
    fn heard(&mut self, node: &mut Peer<'_>, from: Option<u32>) {
        let (eager, lazy) = node.links();
        for peer in eager.into_iter().filter(|peer| Some(*peer) != from) {
            node.push(peer);
        }
        for peer in lazy.into_iter().filter(|peer| Some(*peer) != from) {
            node.announce(peer);
        }
    }

    fn announced(&mut self, node: &mut Peer<'_>, from: u32) {
        if self.announcers.is_empty() && !node.has_rumor() {
            node.wait_for_round();
        }
        self.announcers.push_back(from);
    }

    fn round(&mut self, node: &mut Peer<'_>) {
        if node.has_rumor() {
            return;
        }
        // a round is two latencies long
        if self.rounds > 0 && self.rounds.is_multiple_of(TIMEOUT as u32 / 2) {
            if let Some(peer) = self.announcers.front() {
                node.ask(*peer);
            }
            self.announcers.rotate_left(1);
        }
        self.rounds += 1;
        node.wait_for_round();
    }
}

/// In every round, each node picks one random neighbour. It pushes the rumor if it has it, and asks for it otherwise (Karp, Schindelhauer,
/// Shenker and Vöcking, 2000). It ignores the fan-out and never stops.
#[derive(Clone, Copy, Debug)]
pub struct PushPull;

impl Protocol for PushPull {
    fn start(&mut self, node: &mut Peer<'_>) {
        node.wait_for_round();
    }

    fn asked(&mut self, node: &mut Peer<'_>, from: u32) {
        if node.had_rumor_before_round() {
            node.push(from);
        }
    }

    fn round(&mut self, node: &mut Peer<'_>) {
        for peer in node.sample(1) {
            if node.has_rumor() { node.push(peer) } else { node.ask(peer) }
        }
        node.wait_for_round();
    }
}

/// Each node passes the rumor on once, to all neighbours but the one that brought it.
#[derive(Clone, Copy, Debug)]
pub struct Flood;

impl Protocol for Flood {
    fn heard(&mut self, node: &mut Peer<'_>, from: Option<u32>) {
        for peer in node.sample(usize::MAX).into_iter().filter(|peer| Some(*peer) != from) {
            node.push(peer);
        }
    }
}
