//! [`Paths`]: what a node knows of the way to each peer, and how long it therefore waits. quinn's `PathData` is the model.
//!
//! A path says whether bytes *move* between two nodes. Whether a process lives is for [failure detection](crate::swim) to say, and whether
//! an actor keeps up is for the [credit](crate::window) of a stream.
//!
//! ```text
//!          a request ends in silence            a third member brings an answer
//! moving ───────────────────────────▶ stalled ─────────────────────────────────▶ indirect
//!    ▲                                   │                                          │
//!    └───────────── the peer answers directly, or another process has its address ──┘
//! ```
//!
//! The time of an answer has two parts. The *round trip* belongs to the peer, and is the least of its last few. The *delay* beyond it is
//! mostly that of queues and busy machines, so all peers share one estimate of it (RFC 6298). A peer without a record borrows the round
//! trip of its zone. [`Patience`] turns these into waits, and [`Outcome`] says what the end of a request means.

mod hiccups;
mod outcome;
mod patience;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use self::{
    hiccups::Hiccups,
    patience::{Delay, Samples},
};
pub use self::{outcome::Outcome, patience::Patience};
use crate::{
    bounds::{Bounded, Bounds},
    pause,
    peer_id::PeerId,
    ring::ZoneStarts,
    sync::{Mutex, MutexGuard},
    time::{Micros, micros},
    zone::Zones,
};

/// The most peers and zones with a record. Both are guesses: several times the links of a node, and more zones than a cluster has.
const MAX_PATHS: usize = 4_096;
const MAX_ZONES: usize = 64;

/// How many hedges a node can make in a row, and how many timely answers earn one more, as gRPC throttles retries. Both are guesses.
/// A *hedge* repeats the work of a late request without waiting for it to fail.
const MAX_HEDGES: u8 = 8;
const ANSWERS_PER_HEDGE: u8 = 16;

/// The paths of one node. All its threads share them.
#[derive(Debug)]
pub struct Paths<P>(Mutex<PathTable<P>>);

#[derive(Debug)]
struct PathTable<P> {
    /// In the order of their peers.
    paths: Vec<PeerPath>,
    max_paths: usize,
    stalls: BTreeMap<P, Stall<P>>,
    /// The keys of `stalls`, once somebody has asked for them.
    stalled: Option<Arc<BTreeSet<P>>>,
    starts: Option<Arc<ZoneStarts>>,
    /// A cluster without zones has one.
    zones: Vec<ZonePath>,
    delay: Delay,
    /// The peer of the last answer, if that was late.
    last_late: Option<u64>,
    /// When the latest request was sent that has had a timely answer.
    last_timely: Option<Duration>,
    /// How many timely answers are needed until the budget of hedges is full.
    owed_answers: u8,
    pauses: pause::Pauses,
    hiccups: Hiccups,
}

/// The record of one peer. [`Micros`] takes half the memory of a `Duration`.
#[derive(Clone, Copy, Debug)]
struct PeerPath {
    /// The [bits](PeerId::bits) of the peer.
    peer: u64,
    round_trips: Samples<3>,
    sampled: Micros,
    answered: Micros,
}

#[derive(Clone, Copy, Debug)]
struct Stall<P> {
    /// When the direct way has last failed.
    since: Duration,
    /// The third member that has last reached the peer.
    via: Option<P>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ZonePath {
    zone: u64,
    /// Those of the members that have answered last.
    round_trips: Samples<8>,
    answered: Duration,
    /// A member that has left a later request without an answer, and whether a second one has.
    unanswered: Option<(u64, bool)>,
}

impl<P> Default for Paths<P> {
    fn default() -> Paths<P> {
        Paths::within(Bounds::default())
    }
}

impl<P> Paths<P> {
    /// Creates an empty table with these bounds.
    pub fn within(bounds: Bounds) -> Paths<P> {
        Paths(Mutex::new(PathTable {
            paths: Vec::new(),
            max_paths: bounds.or(Bounded::Paths, MAX_PATHS),
            stalls: BTreeMap::new(),
            stalled: None,
            starts: None,
            zones: Vec::new(),
            delay: Delay::default(),
            last_late: None,
            last_timely: None,
            owed_answers: 0,
            pauses: pause::Pauses::default(),
            hiccups: Hiccups::default(),
        }))
    }
}

impl<P: PeerId> Paths<P> {
    fn table(&self) -> MutexGuard<'_, PathTable<P>> {
        self.0.lock()
    }

    /// Notes how a direct request has ended that was sent at `sent`.
    pub fn note(&self, now: Duration, peer: P, sent: Duration, outcome: Outcome) {
        let mut table = self.table();
        match outcome {
            // a slow handler is silent while other requests are answered
            Outcome::Silent if table.has_answered(peer, sent) || sent < table.pauses.resumed() => {}
            Outcome::Silent => {
                table.note_unanswered(peer, sent);
                if let Some(stall) = table.stall(peer, now) {
                    stall.since = now;
                }
            }
            // a firewall refuses, too
            Outcome::Refused if table.stalls.get(&peer).is_some_and(|stall| stall.via.is_some()) => {}
            Outcome::Refused => table.end_stall(peer),
            _ => _ = table.note_answer(now, peer),
        }
    }

    /// Notes an answer that took no work. It may have been held up for as long as `excused`, for example while its link opened.
    pub fn note_round_trip(&self, now: Duration, peer: P, sent: Duration, excused: Duration) {
        let mut table = self.table();
        let took = now.saturating_sub(sent);
        let patience = table.patience(Some(peer));
        let place = table.note_answer(now, peer);
        if sent < patience.resumed {
            return;
        }
        let path = &mut table.paths[place];
        let known = path.round_trips.least();
        // the answers to a burst count as one, and an excused one shows only that the way is no longer
        if known.is_none_or(|known| took < known) || excused.is_zero() && micros(sent) >= path.sampled {
            path.round_trips.add(took);
            path.sampled = micros(now);
        }
        let round_trip = path.round_trips.least().unwrap_or(took);
        let zone = table.zone_mut(peer);
        if excused.is_zero() || zone.round_trips.least().is_none() {
            zone.round_trips.add(round_trip);
        }
        let delay = took.saturating_sub(patience.round_trip + excused);
        let is_late = delay > patience.margin;
        // one late peer is slow, and two in a row show a busy machine or network
        let former = std::mem::replace(&mut table.last_late, is_late.then_some(peer.bits()));
        if !is_late || former.is_some_and(|former| former != peer.bits()) {
            // Peers that were suspended together answer together. If others were timely meanwhile, only many such answers count.
            let is_overtaken = table.last_timely >= Some(sent);
            table.delay.add(delay.min(if is_overtaken { patience.margin } else { 2 * patience.stall() }));
        }
        if !is_late {
            table.last_timely = table.last_timely.max(Some(sent));
        }
        table.owed_answers = table.owed_answers.saturating_sub((!is_late).into());
    }

    /// Notes that a request that was sent at `sent` is late, and goes on.
    pub fn note_late(&self, peer: P, sent: Duration) {
        self.table().note_unanswered(peer, sent);
    }

    /// Notes that a third member has brought the answer of a peer.
    pub fn note_detour(&self, now: Duration, peer: P, via: P) {
        let mut table = self.table();
        let lasts = table.patience(Some(peer)).retry();
        if let Some(stall) = table.stall(peer, now) {
            stall.via = Some(via);
            if stall.since + lasts <= now {
                stall.since = now;
            }
        }
    }

    /// Notes that no third member has reached a peer.
    pub fn note_no_detour(&self, peer: P) {
        self.table().stalls.entry(peer).and_modify(|stall| stall.via = None);
    }

    /// Notes that another process has the address of a peer.
    pub fn note_restart(&self, peer: P) {
        self.table().end_stall(peer);
    }

    /// Notes how late a timer of this node is. Peers often share its machine, and their answers may wait to be read.
    pub fn note_timer(&self, now: Duration, late: Duration) {
        let mut table = self.table();
        if table.pauses.note_timer(now, late) {
            // nobody was silent while this node did not listen
            table.stalls.retain(|_, stall| stall.since + late < now);
            table.stalled = None;
        } else if late > pause::USUAL.max(table.delay.variation()) && !table.hiccups.note_timer(now, late) {
            table.delay.add(late);
        }
    }

    /// Returns for how long this process has stood still since some time, as far as its timers have shown that.
    pub fn paused_since(&self, time: Duration) -> Duration {
        self.table().pauses.since(time)
    }

    /// Tells the paths which peers share a zone.
    pub fn set_zones(&self, zones: &Zones) {
        let mut table = self.table();
        if table.starts.as_ref().is_none_or(|known| !Arc::ptr_eq(known, &zones.starts)) {
            table.starts = Some(zones.starts.clone());
            table.zones.retain(|known| zones.starts.has(known.zone));
        }
    }

    /// Ends the stalls of all other peers than these. Their round trips stay until the table is full.
    pub fn retain(&self, is_member: impl Fn(&P) -> bool) {
        let mut table = self.table();
        table.stalls.retain(|peer, _| is_member(peer));
        table.stalled = None;
    }

    /// Returns how long to wait for a peer, or for a node that is no member yet.
    pub fn patience(&self, peer: Option<P>) -> Patience {
        self.table().patience(peer)
    }

    /// Takes a hedge for a request that was sent at `sent`. Returns false if the budget is used up, or if nobody has answered since then,
    /// because all peers are late on a busy machine.
    pub fn take_hedge(&self, sent: Duration) -> bool {
        let mut table = self.table();
        let has_budget = table.owed_answers <= (MAX_HEDGES - 1) * ANSWERS_PER_HEDGE;
        let is_granted = has_budget && table.zones.iter().any(|zone| zone.answered > sent);
        if is_granted {
            table.owed_answers += ANSWERS_PER_HEDGE;
        }
        is_granted
    }

    /// Returns how long the last answer of a peer took.
    pub fn last_round_trip(&self, peer: P) -> Option<Duration> {
        self.table().find(peer)?.round_trips.last()
    }

    /// Returns how long the members of the farthest zone take to answer at present, or zero if none has.
    pub fn lateness(&self) -> Duration {
        let table = self.table();
        let farthest = table.zones.iter().filter_map(|zone| zone.round_trips.median()).max();
        farthest.map_or(Duration::ZERO, |round_trip| round_trip + table.delay.longest().max(round_trip / 4))
    }

    /// Returns whether a peer has answered any request after a time.
    pub fn has_answered(&self, peer: P, after: Duration) -> bool {
        self.table().has_answered(peer, after)
    }

    /// Returns the peers whose last direct request has ended in silence, unless there are none.
    pub fn stalled(&self) -> Option<Arc<BTreeSet<P>>> {
        let PathTable { stalls, stalled, .. } = &mut *self.table();
        (!stalls.is_empty()).then(|| stalled.get_or_insert_with(|| Arc::new(stalls.keys().copied().collect())).clone())
    }

    /// Returns whether that is so of a peer.
    pub fn has_stalled(&self, peer: P) -> bool {
        self.table().stalls.contains_key(&peer)
    }

    /// Returns whether that is so of a peer, and it is not yet time to try the direct way again.
    pub fn is_avoided(&self, now: Duration, peer: P) -> bool {
        let table = self.table();
        table.stalls.get(&peer).is_some_and(|stall| now < stall.since + table.patience(Some(peer)).retry())
    }

    /// Returns the third member that has last reached a peer which this node does not reach.
    pub fn via(&self, peer: P) -> Option<P> {
        self.table().stalls.get(&peer)?.via
    }

    /// Returns whether two members of a peer's zone have left requests without an answer, and none has answered since.
    pub fn is_zone_cut_off(&self, peer: P) -> bool {
        self.table().zone(peer).is_some_and(|zone| matches!(zone.unanswered, Some((_, true))))
    }
}

impl<P: PeerId> PathTable<P> {
    fn find(&self, peer: P) -> Option<&PeerPath> {
        self.paths.get(self.paths.binary_search_by_key(&peer.bits(), |path| path.peer).ok()?)
    }

    fn has_answered(&self, peer: P, after: Duration) -> bool {
        self.find(peer).is_some_and(|path| path.answered > micros(after))
    }

    fn zone_of(&self, peer: u64) -> u64 {
        self.starts.as_ref().map_or(0, |starts| starts.of(peer))
    }

    fn zone(&self, peer: P) -> Option<&ZonePath> {
        let zone = self.zone_of(peer.bits());
        self.zones.iter().find(|known| known.zone == zone)
    }

    fn zone_mut(&mut self, peer: P) -> &mut ZonePath {
        let zone = self.zone_of(peer.bits());
        let place = self.zones.iter().position(|known| known.zone == zone).unwrap_or_else(|| {
            self.zones.truncate(MAX_ZONES - 1);
            self.zones.reserve_exact(1);
            self.zones.push(ZonePath { zone, ..ZonePath::default() });
            self.zones.len() - 1
        });
        &mut self.zones[place]
    }

    fn patience(&self, peer: Option<P>) -> Patience {
        let own = peer.and_then(|peer| self.find(peer)?.round_trips.least());
        let of_zone = peer.and_then(|peer| self.zone(peer)).map(|zone| zone.round_trips).unwrap_or_default();
        let of_any = || self.zones.iter().filter_map(|zone| zone.round_trips.most()).max();
        let farthest = own.or_else(|| of_zone.most()).or_else(of_any);
        // a peer's own samples can all be from a busy moment long ago
        let usual = own.zip(of_zone.most()).map(|(own, most)| own.min(most)).or_else(|| of_zone.median());
        Patience::new(usual.or(own), farthest.unwrap_or_default(), self.delay.longest(), self.resumed())
    }

    /// Returns when this process has last stood still, by a pause or by a lone hiccup.
    fn resumed(&self) -> Duration {
        self.pauses.resumed().max(self.hiccups.resumed())
    }

    /// Returns the place of the peer's record.
    fn note_answer(&mut self, now: Duration, peer: P) -> usize {
        self.end_stall(peer);
        let zone = self.zone_mut(peer);
        zone.answered = now;
        zone.unanswered = None;
        let place = self.paths.binary_search_by_key(&peer.bits(), |path| path.peer).unwrap_or_else(|place| {
            let new = PeerPath {
                peer: peer.bits(),
                round_trips: Samples::default(),
                sampled: Micros::ZERO,
                answered: Micros::ZERO,
            };
            if self.paths.len() < self.max_paths {
                self.paths.insert(place, new);
                return place;
            }
            // the neighbour is as good as a random record, and the order stays
            let place = place.min(self.max_paths - 1);
            self.paths[place] = new;
            place
        });
        self.paths[place].answered = micros(now);
        place
    }

    fn note_unanswered(&mut self, peer: P, sent: Duration) {
        let zone = self.zone_mut(peer);
        if sent >= zone.answered {
            let (first, has_second) = zone.unanswered.get_or_insert((peer.bits(), false));
            *has_second |= *first != peer.bits();
        }
    }

    /// Returns the stall of a peer, which may begin now, unless there are too many.
    fn stall(&mut self, peer: P, now: Duration) -> Option<&mut Stall<P>> {
        if self.stalls.len() < MAX_PATHS && !self.stalls.contains_key(&peer) {
            self.stalls.insert(peer, Stall { since: now, via: None });
            self.stalled = None;
        }
        self.stalls.get_mut(&peer)
    }

    fn end_stall(&mut self, peer: P) {
        if self.stalls.remove(&peer).is_some() {
            self.stalled = None;
            crate::release_if_empty(&mut self.stalls);
        }
    }
}
