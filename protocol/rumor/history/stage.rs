//! [`Stage`]: whether a node has entered a group; and [`Earlier`], the history from before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::seen::Birth;
use crate::rumor::{config::GossipConfig, message::Id};

/// Whether a node has entered the group.
#[derive(Clone, Debug)]
pub(crate) enum Stage<P> {
    /// It knows no member of the group yet.
    Outside,
    /// It has asked for the history.
    Entering(Box<Entering<P>>),
    /// It has entered, and performs new rumors.
    Inside {
        /// Its [`Entry::promised`], which is needed for longer than the entry.
        promised: Birth,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Entering<P> {
    /// When it began, moved on by the pauses of the process since.
    pub(crate) begun: Birth,
    /// The last [`Entry::paused`] that `begun` allows for.
    pub(crate) paused: Birth,
    /// Whether a peer with a history is known to be alive, so that it is worth waiting for it.
    pub(crate) alive: bool,
    /// Whether the time for the entry is over. The node then takes part, judges rumors by their age, and asks on.
    pub(crate) is_overdue: bool,
    /// The peers to ask, in this order.
    pub(crate) candidates: Vec<Candidate<P>>,
    /// The number of candidates that have been asked.
    pub(crate) asked: usize,
    /// The requests without an answer.
    pub(crate) open: Vec<Open>,
    pub(crate) earlier: Earlier<P>,
}

/// When a node entered the group, and what came before.
#[derive(Clone, Debug)]
pub(crate) struct Entry<P> {
    /// When the node came into the group. A rumor that is surely older is not due to it.
    pub(crate) came: Birth,
    /// The time from which the node performs every rumor, or `Birth::MAX` until it has said so.
    pub(crate) promised: Birth,
    /// The longest time for which the process is known to have stood still.
    pub(crate) paused: Birth,
    /// The history from before `promised`.
    pub(crate) earlier: Option<Box<Earlier<P>>>,
    /// A history that came after `promised`. Its younger rumors are due to the node.
    pub(crate) belated: Option<Box<Earlier<P>>>,
}

impl<P> Entry<P> {
    pub(crate) fn at(came: Birth) -> Entry<P> {
        Entry { came, promised: Birth::MAX, paused: 0, earlier: None, belated: None }
    }
}

/// A request without an answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Open {
    pub(crate) number: u64,
    /// The index of the candidate that was asked.
    pub(crate) to: usize,
    /// The number of the requested page. A page that was requested twice can arrive twice.
    pub(crate) page: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Candidate<P> {
    pub(crate) peer: P,
    /// The number of pages that it has sent.
    pub(crate) pages: usize,
    /// The last id of its last page.
    pub(crate) after: Option<Id<P>>,
    /// Whether it has sent its whole history.
    pub(crate) done: bool,
}

impl<P> Candidate<P> {
    pub(crate) fn new(peer: P) -> Self {
        Candidate { peer, pages: 0, after: None, done: false }
    }
}

/// The history from before this node entered. After the retention time no peer can send any of it, and only those lives stay whose next
/// rumor has yet to come, so that the earlier ones are not counted as missed.
#[derive(Clone, Debug)]
pub(crate) struct Earlier<P> {
    pub(crate) until: Birth,
    /// The highest sequence by origin and life, which stands for all up to it.
    pub(crate) lives: BTreeMap<(P, u64), u64>,
    pub(crate) opaque: BTreeSet<Arc<str>>,
}

impl<P> Default for Earlier<P> {
    fn default() -> Self {
        Earlier { until: Birth::MAX, lives: BTreeMap::new(), opaque: BTreeSet::new() }
    }
}

impl<P: Copy + Ord> Earlier<P> {
    fn contains(&self, id: &Id<P>) -> bool {
        match id {
            Id::Numbered { origin, incarnation, sequence } => {
                self.lives.get(&(*origin, *incarnation)).is_some_and(|last| sequence <= last)
            }
            Id::Opaque(text) => self.opaque.contains(text),
        }
    }

    /// Returns whether a rumor is part of the history, under its present or its former id.
    pub(crate) fn covers(&self, id: &Id<P>, former: Option<(u64, u64)>) -> bool {
        id.formerly(former).is_some_and(|former| self.contains(&former)) || self.contains(id)
    }

    /// Returns the number of lives and of opaque ids.
    pub(crate) fn size(&self) -> (usize, usize) {
        (self.lives.len(), self.opaque.len())
    }

    /// Keeps only these lives once no peer can send any of the history. Returns whether anything is left.
    pub(crate) fn expire(&mut self, now: Birth, lasts: Birth, keeps: impl Fn(P, u64, u64) -> bool) -> bool {
        if now > self.until {
            self.until = now + lasts;
            self.opaque.clear();
            self.lives.retain(|(origin, life), sequence| keeps(*origin, *life, *sequence));
        }
        self.size() != (0, 0)
    }

    /// Adds another part of the history.
    pub(crate) fn merge(&mut self, other: Earlier<P>, config: &GossipConfig) {
        for ((origin, incarnation), sequence) in other.lives {
            self.add(Id::Numbered { origin, incarnation, sequence }, config);
        }
        for text in other.opaque {
            self.add(Id::Opaque(text), config);
        }
    }

    pub(crate) fn add(&mut self, id: Id<P>, config: &GossipConfig) {
        match id {
            Id::Numbered { origin, incarnation, sequence } => {
                let room = self.lives.len() < config.origins.max(1);
                match self.lives.get_mut(&(origin, incarnation)) {
                    Some(last) => *last = sequence.max(*last),
                    None if room => drop(self.lives.insert((origin, incarnation), sequence)),
                    None => {}
                }
            }
            Id::Opaque(text) if self.opaque.len() < config.opaque_ids.max(1) => drop(self.opaque.insert(text)),
            Id::Opaque(_) => {}
        }
    }
}
