//! Arcs: the members for which the receiver of a push is responsible, and how it divides them among its own peers.
//!
//! ```text
//! the origin O       O·a·b·c·d·e·f·g·h·i·j·k·l      the whole ring, from a random point
//! with fan-out 3       [a·B·c·d][e·f·G·h][I·j·k·l]   three parts, and a random member of each
//! B                    [A] [C][D]                    does the same with the rest of its part
//! ```
//!
//! An arc is a range of ids, so it takes a few bytes, and the receiver serves the members that it knows there. The parts of an arc leave
//! no id out, so they also cover members that the sender does not know.
//!
//! ```text
//! with zones         O·a·b·c·d | e·f·g·h | i·j·k·l   the ring begins with the origin's zone
//! with fan-out 4      [A·b][c·D] [e·f·G·h] [I·j·k·l]   other zones stay whole, so the rumor enters each once
//! ```

use std::{collections::BTreeSet, fmt};

use rand::RngExt as _;
use serde::{Deserialize, Serialize};

use crate::{
    Chance,
    peer_id::PeerId,
    ring::{Ring, zone_around},
};

/// The most members that an arc leaves out. Further ones get a duplicate.
const MAX_SKIPPED: usize = 16;

/// What happens to the parts of an arc in which this node has no link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnlinkedParts {
    /// Each goes with a neighbouring part that has a link, because opening a link costs as much as several hops.
    Joined,
    /// Each goes to one of its own members.
    Separate,
}

/// What a node needs to spread rumors by arcs.
#[derive(Clone, Copy, Debug)]
pub struct RingView<'a, P> {
    /// The members of the group.
    pub members: &'a Ring<P>,
    /// The nodes to which a link is open, or `None` if the transport has no links. A link delivers what it is given, unless it ends.
    pub linked: Option<&'a Ring<P>>,
    /// The members that are [silent](crate::rumor::View::is_silent).
    pub silent: &'a BTreeSet<P>,
}

/// An arc of the ring that goes with a push or an offer. Its receiver brings the rumor to the members in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The lowest and the highest position in the arc. If `last` is the lower one, the arc passes the end of the ring.
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// The members in the arc that need nothing: those through which the rumor has come, and those that have refused it.
    pub(crate) skipped: Vec<u64>,
    /// The [digest](Ring::digest) of the sender's ring.
    pub(crate) view: u64,
    /// How often members of this arc were handed over before. They may have the rumor then, so a large one is only offered.
    pub(crate) repeats: u8,
}

/// A part of an arc, and the member that gets it.
pub(crate) type ArcPart<P> = (P, Handover);

/// The form among values: the numbers in hexadecimal, divided by slashes.
impl fmt::Display for Handover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Handover { first, last, skipped, view, repeats } = self;
        write!(f, "{first:x}/{last:x}/{view:x}/{repeats:x}")?;
        skipped.iter().try_for_each(|bits| write!(f, "/{bits:x}"))
    }
}

impl Handover {
    /// Reads the form among values.
    pub(crate) fn read(text: &str) -> Option<Handover> {
        let mut numbers = text.split('/').map(|number| u64::from_str_radix(number, 16).ok());
        let [first, last, view, repeats] = [(); 4].map(|()| numbers.next().flatten());
        let skipped = numbers.take(MAX_SKIPPED).collect::<Option<_>>()?;
        let repeats = repeats?.try_into().ok()?;
        Some(Handover { first: first?, last: last?, skipped, view: view?, repeats })
    }

    /// Returns the whole ring, which must not be empty, from a random member on or from the zone of `me`.
    pub(crate) fn whole<P: PeerId>(ring: &Ring<P>, me: P, chance: &mut Chance) -> Handover {
        let first = if ring.has_zones() {
            zone_around(ring.position_of(me)).0
        } else {
            ring.at(chance.random_range(0..ring.len() as u64) as usize).bits()
        };
        Handover { first, last: first.wrapping_sub(1), skipped: Vec::new(), view: ring.digest(), repeats: 0 }
    }

    pub(crate) const fn contains(&self, position: u64) -> bool {
        position.wrapping_sub(self.first) <= self.last.wrapping_sub(self.first)
    }

    /// Returns whether the receiver of the arc brings its rumor to the member at this position.
    pub(crate) fn serves(&self, position: u64) -> bool {
        self.contains(position) && !self.skipped.contains(&position)
    }

    /// Returns whether this arc is a part of the one from `first` to `last`.
    pub(crate) const fn is_within(&self, first: u64, last: u64) -> bool {
        let start = self.first.wrapping_sub(first);
        let end = self.last.wrapping_sub(first);
        start <= end && end <= last.wrapping_sub(first)
    }

    /// Returns whether the arc leaves out no more members than a node ever does.
    pub(crate) const fn is_bounded(&self) -> bool {
        self.skipped.len() <= MAX_SKIPPED
    }

    /// Leaves out the member at a position.
    pub(crate) fn skip(&mut self, position: u64) {
        if self.serves(position) {
            if self.skipped.len() >= MAX_SKIPPED {
                self.skipped.remove(0);
            }
            self.skipped.push(position);
        }
    }

    /// Iterates over the members in the arc.
    pub(crate) fn members<P: PeerId>(&self, ring: &Ring<P>) -> impl Iterator<Item = P> {
        let members = ring.places(self.first, self.last).map(|place| ring.at(place));
        members.filter(|member| !self.skipped.contains(&ring.position_of(*member)))
    }

    /// Returns the part from `first` to `last`.
    pub(crate) fn part(&self, first: u64, last: u64) -> Handover {
        let mut part = Handover { first, last, skipped: Vec::new(), ..*self };
        part.skipped = self.skipped.iter().copied().filter(|bits| part.contains(*bits)).collect();
        part
    }

    /// Divides the arc into as many parts as the fan-out, and draws a member of each, if possible one with a link. The `unfit` members
    /// are not drawn, and so are served by others. Returns nothing if there are no others.
    ///
    /// With zones, one part is reserved for the zone of `me`. The other zones share the remaining parts, whole. Parts that are still left
    /// divide the zone of `me`, and never another one.
    pub(crate) fn split<P: PeerId>(
        &self,
        view: &RingView<'_, P>,
        me: P,
        fanout: usize,
        unlinked: UnlinkedParts,
        unfit: &[P],
        chance: &mut Chance,
    ) -> Vec<ArcPart<P>> {
        let ring = view.members;
        let linked = view.linked.map(|linked| linked.ordered_like(ring));
        let view = &RingView { linked: linked.as_deref(), ..*view };
        if !ring.has_zones() {
            return self.divide(view, fanout, unlinked, unfit, chance);
        }
        let zones = self.zones(ring, me, unfit);
        let others = zones.iter().filter(|(_, is_own)| !is_own).count();
        let far_parts = others.min(fanout.saturating_sub(zones.len() - others)).max(others.min(1));
        // consecutive zones with the same number share a part
        let mut numbers = (0..others).map(|index| index * far_parts / others);
        let zones =
            Vec::from_iter(zones.into_iter().map(|(zone, is_own)| (zone, if is_own { None } else { numbers.next() })));
        let mut parts = Vec::new();
        for sharing in zones.chunk_by(|(_, one), (_, next)| one.is_some() && one == next) {
            let (first, number) = &sharing[0];
            let (last, _) = &sharing[sharing.len() - 1];
            if number.is_none() {
                parts.extend(first.divide(view, fanout.saturating_sub(far_parts).max(1), unlinked, unfit, chance));
                continue;
            }
            // for a member of the first zone, the further ones are then one range
            let drawn = first.divide(view, 1, UnlinkedParts::Separate, unfit, chance);
            parts.extend(drawn.into_iter().map(|(peer, _)| (peer, self.part(first.first, last.last))));
        }
        parts
    }

    /// Cuts the arc in front of each zone that has a fit member, and says of each piece whether that is the zone of `me`.
    fn zones<P: PeerId>(&self, ring: &Ring<P>, me: P, unfit: &[P]) -> Vec<(Handover, bool)> {
        let is_fit = |peer: &P| !unfit.contains(peer) && self.serves(ring.position_of(*peer));
        let places = ring.zones_in(ring.places(self.first, self.last));
        let mut fit = places.filter_map(|zone| zone.map(|place| ring.at(place)).find(is_fit)).peekable();
        let mut zones = Vec::new();
        let mut first = self.first;
        while let Some(member) = fit.next() {
            let next = fit.peek().map_or(self.last.wrapping_add(1), |next| zone_around(ring.position_of(*next)).0);
            zones.push((self.part(first, next.wrapping_sub(1)), !ring.separates(me, member)));
            first = next;
        }
        zones
    }

    /// Returns whether the arc can leave out one more relay than its `count` members need when they divide it at every level.
    ///
    /// A joined arc can pass whole from one member to the next. It must not forget its first relays, because such a relay would take a
    /// part that comes back to it for served.
    fn has_room_for_relays(&self, count: usize, fanout: usize) -> bool {
        let levels = count.ilog(fanout.max(2)) as usize + 1;
        self.skipped.len() + levels < MAX_SKIPPED
    }

    /// Divides the arc into parts and draws a member of each, without regard to zones.
    fn divide<P: PeerId>(
        &self,
        view: &RingView<'_, P>,
        fanout: usize,
        unlinked: UnlinkedParts,
        unfit: &[P],
        chance: &mut Chance,
    ) -> Vec<ArcPart<P>> {
        let ring = view.members;
        let places = view.members.places(self.first, self.last);
        let passed_over = self.skipped.iter().copied().chain(unfit.iter().map(|peer| ring.position_of(*peer)));
        let holes =
            passed_over.filter(|position| self.contains(*position)).filter_map(|position| ring.place_of(position));
        let mut holes =
            Vec::from_iter(holes.map(|place| if place < places.start { place + ring.len() } else { place }));
        holes.sort_unstable();
        holes.dedup();
        let fit = |index: usize| {
            ring.at(holes.iter().fold(places.start + index, |place, hole| place + usize::from(*hole <= place)))
        };
        let is_fit =
            |peer: P| !unfit.contains(&peer) && !self.skipped.contains(&ring.position_of(peer)) && ring.contains(peer);
        let count = places.len() - holes.len();
        let wanted = fanout.min(count);
        let joins = unlinked == UnlinkedParts::Joined && count > fanout && self.has_room_for_relays(count, fanout);
        let mut parts: Vec<(ArcPart<P>, bool)> = Vec::with_capacity(wanted);
        for number in 0..wanted {
            let start = number * count / wanted;
            let end = (number + 1) * count / wanted;
            let first = if start == 0 { self.first } else { ring.position_of(fit(start)) };
            let last = if end == count { self.last } else { ring.position_of(fit(end)).wrapping_sub(1) };
            let linked = view.linked.and_then(|linked| linked.draw(linked.places(first, last), chance, is_fit));
            let peer = linked.unwrap_or_else(|| fit(chance.random_range(start as u64..end as u64) as usize));
            parts.push(((peer, self.part(first, last)), linked.is_some()));
        }
        if joins && let Some(first_linked) = parts.iter().position(|(_, is_linked)| *is_linked) {
            parts.drain(..first_linked);
            parts[0].0.1 = self.part(self.first, parts[0].0.1.last);
            parts.dedup_by(|((_, next), is_linked), ((_, joined), _)| {
                if !*is_linked {
                    *joined = self.part(joined.first, next.last);
                }
                !*is_linked
            });
        }
        parts.into_iter().map(|(part, _)| part).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::btree_set, prelude::*};

    use super::*;
    use crate::form::sized;

    proptest! {
        #![proptest_config(crate::properties::seeded(sized(48, 256)))]

        #[test]
        fn the_parts_of_an_arc_have_each_id_once_and_go_to_fit_members_of_their_own(
            members in btree_set(0_u32..60, 1..60), linked in proptest::option::of(btree_set(0_u32..60, 0..30)),
            unfit in btree_set(0_u32..60, 0..20), skipped in btree_set(0_u32..60, 0..5),
            ends: (u64, u64), fanout in 1_usize..9, joins: bool, seed: u64,
        ) {
            let (ring, linked, unfit) = (Ring::from_iter(members), linked.map(Ring::from_iter), Vec::from_iter(unfit));
            let mut arc = Handover { first: ends.0, last: ends.1, skipped: Vec::new(), view: 0, repeats: 0 };
            for member in skipped {
                arc.skip(member.bits());
            }
            let view = RingView { members: &ring, linked: linked.as_ref(), silent: &BTreeSet::new() };
            let unlinked = if joins { UnlinkedParts::Joined } else { UnlinkedParts::Separate };
            let parts = arc.split(&view, 0, fanout, unlinked, &unfit, &mut Chance::new(seed));
            let fit = arc.members(&ring).filter(|member| !unfit.contains(member)).count();
            prop_assert!(parts.len() == fanout.min(fit) || joins && (1..fanout).contains(&parts.len()));
            for (peer, part) in &parts {
                prop_assert!(part.members(&ring).any(|member| member == *peer) && !unfit.contains(peer));
                prop_assert!(part.is_within(arc.first, arc.last));
                let is_linked = |peer: u32| linked.as_ref().is_some_and(|linked| linked.contains(peer));
                prop_assert!(is_linked(*peer) || !part.members(&ring).any(|other| is_linked(other) && !unfit.contains(&other)));
            }
            // a receiver may know members that the sender does not
            let everybody = Ring::from_iter(0_u32..200);
            let served = Vec::from_iter(parts.iter().flat_map(|(_, part)| part.members(&everybody)));
            prop_assert!(fit == 0 || served.into_iter().eq(arc.members(&everybody)));
        }

        #[test]
        fn the_parts_of_any_arc_have_each_id_once_with_zones(
            members in btree_set(0_u32..60, 1..60), unfit in btree_set(0_u32..60, 0..30), linked in btree_set(0_u32..60, 0..30),
            ends: (u64, u64), zones in 1_u32..20, fanout in 2_usize..9, me in 0_u32..60, seed: u64,
        ) {
            let (ring, unfit) = (Ring::from_iter(members).dealt_to(zones), Vec::from_iter(unfit));
            let arc = Handover { first: ends.0, last: ends.1, skipped: Vec::new(), view: 0, repeats: 0 };
            let linked = Ring::from_iter(linked);
            let view = RingView { members: &ring, linked: Some(&linked), silent: &BTreeSet::new() };
            let parts = arc.split(&view, me, fanout, UnlinkedParts::Joined, &unfit, &mut Chance::new(seed));
            for (peer, part) in &parts {
                prop_assert!(part.serves(ring.position_of(*peer)) && !unfit.contains(peer));
            }
            let everybody = Ring::from_iter(0_u32..200).dealt_to(zones);
            let served = Vec::from_iter(parts.iter().flat_map(|(_, part)| part.members(&everybody)));
            let has_fit = arc.members(&ring).any(|member| !unfit.contains(&member));
            prop_assert!(!has_fit || served.into_iter().eq(arc.members(&everybody)));
        }

        #[test]
        fn a_rumor_reaches_each_member_once_if_each_has_a_link_only_to_the_next(
            count in 2_u32..2_000, fanout in 2_usize..9, seed: u64,
        ) {
            let ring = Ring::from_iter(0..count);
            let mut chance = Chance::new(seed);
            let mut waiting = vec![(0, Handover::whole(&ring, 0, &mut chance))];
            let mut reached = BTreeSet::from([0]);
            while let Some((me, mut arc)) = waiting.pop() {
                let place = ring.place_of(ring.position_of(me)).expect("a relay is a member");
                let linked = Ring::from_iter([ring.at(place + 1)]);
                let view = RingView { members: &ring, linked: Some(&linked), silent: &BTreeSet::new() };
                arc.skip(ring.position_of(me));
                for (peer, part) in arc.split(&view, me, fanout, UnlinkedParts::Joined, &[], &mut chance) {
                    prop_assert!(reached.insert(peer), "{peer} is reached twice");
                    waiting.push((peer, part));
                }
            }
            prop_assert_eq!(reached.len(), ring.len());
        }

        #[test]
        fn a_rumor_reaches_each_member_once_and_enters_each_zone_once(
            members in btree_set(0_u32..200, 1..120), linked in btree_set(0_u32..200, 0..60),
            zones in 1_u32..40, fanout in 2_usize..9, origin in 0_u32..200, seed: u64,
        ) {
            let (ring, mut chance) = (Ring::from_iter(members.clone()).dealt_to(zones), Chance::new(seed));
            let linked = Ring::from_iter(linked);
            let view = RingView { members: &ring, linked: Some(&linked), silent: &BTreeSet::new() };
            let mut waiting = vec![(origin, Handover::whole(&ring, origin, &mut chance))];
            let (mut reached, mut entered) = (vec![origin], vec![origin % zones]);
            while let Some((me, mut arc)) = waiting.pop() {
                arc.skip(ring.position_of(me));
                let unlinked = if me == origin { UnlinkedParts::Separate } else { UnlinkedParts::Joined };
                let parts = arc.split(&view, me, fanout, unlinked, &[], &mut chance);
                prop_assert!(parts.len() <= fanout);
                reached.extend(parts.iter().map(|(peer, _)| *peer));
                entered.extend(parts.iter().map(|(peer, _)| peer % zones).filter(|zone| *zone != me % zones));
                waiting.extend(parts);
            }
            reached.sort_unstable();
            entered.sort_unstable();
            let all = BTreeSet::from_iter(members.into_iter().chain([origin]));
            prop_assert!(entered.into_iter().eq(BTreeSet::from_iter(all.iter().map(|member| member % zones))));
            prop_assert!(reached.into_iter().eq(all));
        }
    }
}
