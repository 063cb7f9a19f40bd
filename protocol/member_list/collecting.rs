//! [`Collecting`]: the accusations and refutations of many nodes travel as one rumor.
//!
//! ```text
//! A, B, … ── collect(news) ──▶ C            the first of a few members, the same for all, that takes it
//!                              C ──▶ all    at once if it has been quiet, and otherwise with what else has come
//! A ──▶ all                                 if nobody takes its news, or A does not see it return
//! ```
//!
//! A rumor visits every node, so the rumors of an incident would otherwise grow with its victims. The precedence of claims decides, so their
//! order does not matter. A collector only passes news on: each node judges it as if its source had sent it.

#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::{
    identity::Nid,
    peer::{Entry, MAX_ROSTER},
    peer_id::mix,
    ring::Ring,
    swim::{Claim, Update, supersedes},
};

/// The fewest members of a cluster that has collectors. A guess: a smaller one has few rumors anyway.
const MIN_MEMBERS: usize = 32;

/// How many members are asked in turn. If two thirds are cut off, all of these are in one case of 130.
const MAX_COLLECTORS: u64 = 12;

/// The most pieces that a node holds of its own, and that a collector gathers in a flurry's longest pause.
const MAX_PIECES: usize = 2 * MAX_ROSTER;

/// Times in quarters of the interval of news: the longest pause between two rumors of accusations, and after what time a flurry is over and
/// a node spreads its news itself. Both are guesses.
const LONGEST_PAUSE: u32 = 10;
const QUIET: u32 = 60;

/// The news that one node has passed to a collector, and what it has collected itself.
#[derive(Debug)]
pub struct Collecting {
    /// A quarter of the interval of news.
    step: Duration,
    unsent: Vec<Entry>,
    /// What a collector has been asked to spread, with the time at which this node does that itself.
    entrusted: Vec<(Entry, Duration)>,
    /// The member that has last taken news, and when.
    collector: Option<(Nid, Duration)>,
    gathered: Vec<Entry>,
    due: Option<Duration>,
    /// The last rumor of this collector, and the pieces of its flurry.
    last: (Duration, Vec<Update<Nid>>),
    flurry: u32,
    /// Since when the collector counts what it gathers, and the count.
    taken: (Duration, usize),
}

/// Returns whether news makes other news needless. Each accuser counts, so a suspicion does not stand for that of another.
fn covers(said: &Update<Nid>, other: &Update<Nid>) -> bool {
    let new = (said.incarnation, said.claim);
    let old = (other.incarnation, other.claim);
    said.peer == other.peer
        && (supersedes(new, old) || new == old && (said.claim != Claim::Suspect || said.by == other.by))
}

impl Collecting {
    /// Creates the state of a node whose messages of news have this interval.
    pub fn new(interval: Duration) -> Collecting {
        Collecting {
            step: interval / 4,
            unsent: Default::default(),
            entrusted: Default::default(),
            collector: Default::default(),
            gathered: Default::default(),
            due: Default::default(),
            last: Default::default(),
            flurry: Default::default(),
            taken: Default::default(),
        }
    }

    /// Returns whether collectors carry such news. That of a newcomer goes with its facts, and a farewell cannot wait.
    fn is_collected(Update { claim, incarnation, .. }: &Update<Nid>) -> bool {
        matches!(claim, Claim::Suspect | Claim::Dead) || *claim == Claim::Alive && incarnation.turn > 0
    }

    /// Takes news of this node for a collector, or returns it if the node has to spread it itself.
    pub fn add(&mut self, news: Entry, members: usize) -> Option<Entry> {
        let has_room = self.unsent.len() + self.entrusted.len() < MAX_PIECES;
        if members < MIN_MEMBERS
            || !has_room
            || self.step.is_zero()
            || !Collecting::is_collected(&news.update)
            || news.has_many_groups()
        {
            return Some(news);
        }
        self.unsent.push(news);
        None
    }

    /// Returns whether there is news to [entrust](Self::entrust).
    pub const fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Returns up to `most` pieces that a collector has to get now. A rumor may take `patience` longer than usual.
    pub fn entrust(&mut self, now: Duration, most: usize, patience: Duration) -> Vec<Entry> {
        let news = Vec::from_iter(self.unsent.drain(..most.min(self.unsent.len())));
        self.entrusted.extend(news.iter().map(|piece| (piece.clone(), now + self.step * QUIET + patience)));
        news
    }

    /// Returns the members that are asked in turn. They stand all around the ring, because neighbours fail together.
    pub fn collectors(&self, now: Duration, members: &Ring<Nid>, is_fit: impl Fn(&Nid) -> bool) -> Vec<Nid> {
        let last = self.collector.filter(|(_, at)| now < *at + self.step * QUIET).map(|(collector, _)| collector);
        let points = (1..=MAX_COLLECTORS).filter(|_| !members.is_empty());
        let mut collectors = Vec::new();
        for member in last.into_iter().chain(points.map(|point| members.at(members.places(mix(point), u64::MAX).start)))
        {
            if is_fit(&member) && !collectors.contains(&member) {
                collectors.push(member);
            }
        }
        collectors
    }

    /// Notes which member has taken news, or that none has.
    pub fn note_taker(&mut self, now: Duration, news: &[Entry], taker: Option<Nid>) {
        self.collector = taker.map(|taker| (taker, now));
        for (_, due) in self.entrusted.iter_mut().filter(|(piece, _)| taker.is_none() && news.contains(piece)) {
            *due = now;
        }
    }

    /// Returns whether any of this news has yet to return.
    pub fn awaits(&self, news: &[Entry]) -> bool {
        self.entrusted.iter().any(|(piece, _)| news.contains(piece))
    }

    /// Takes the news of a member as its collector. Returns false if there is no room, or it is not such news. What others have said takes no
    /// room: when a partition heals, many report the same.
    pub fn gather(&mut self, now: Duration, news: Vec<Entry>) -> bool {
        if now >= self.taken.0 + self.step * LONGEST_PAUSE {
            self.taken = (now, 0);
        }
        if self.taken.1 + news.len() > MAX_PIECES
            || news.iter().any(|piece| !Collecting::is_collected(&piece.update) || piece.has_many_groups())
        {
            return false;
        }
        if now >= self.last.0 + self.step * QUIET {
            self.flurry = 0;
            self.last.1 = Vec::new();
        }
        for piece in news {
            let mut said = self.last.1.iter().chain(self.gathered.iter().map(|held| &held.update));
            if !said.any(|said| covers(said, &piece.update)) {
                // a member that is back is missing in its groups meanwhile
                let steps = self.flurry.min(if piece.update.claim == Claim::Alive { 1 } else { LONGEST_PAUSE });
                let due = (self.last.0 + self.step * steps).max(now + self.step / 5);
                self.due = Some(self.due.map_or(due, |other| other.min(due)));
                self.gathered.push(piece);
                self.taken.1 += 1;
            }
        }
        true
    }

    /// Drops what a rumor has just said.
    pub fn heard(&mut self, said: &[Entry]) {
        let is_open = |piece: &Entry| {
            let has_groups =
                |said: &Entry| piece.declared.is_none() || said.declared.is_some() || said.update != piece.update;
            !said.iter().any(|said| covers(&said.update, &piece.update) && has_groups(said))
        };
        self.unsent.retain(is_open);
        self.entrusted.retain(|(piece, _)| is_open(piece));
        self.gathered.retain(is_open);
        if self.gathered.is_empty() {
            self.due = None;
        }
    }

    /// Returns when there will be something to [take](Self::take).
    pub fn due(&self) -> Option<Duration> {
        self.entrusted.iter().map(|(_, due)| *due).chain(self.due).min()
    }

    /// Returns what this node has to spread now. If it `leaves`, that is all that it holds.
    pub fn take(&mut self, now: Duration, leaves: bool) -> Vec<Entry> {
        // one rumor costs the same with all that is open
        if !leaves && self.due().is_none_or(|due| now < due) {
            return Vec::new();
        }
        let mut news = std::mem::take(&mut self.gathered);
        let overdue = leaves || self.entrusted.iter().any(|(_, due)| *due <= now);
        news.extend(self.entrusted.extract_if(.., |_| overdue).map(|(piece, _)| piece));
        news.extend(self.unsent.extract_if(.., |_| leaves));
        self.flurry = self.flurry.saturating_add(news.len() as u32);
        self.due = None;
        self.last = (now, news.iter().map(|piece| piece.update).collect());
        news
    }
}
