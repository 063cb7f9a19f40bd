//! [`Ring`]: nodes in the order of their ids, so that every node with the same view finds the same members in a range.
//!
//! Each node has a *position* of 64 bits. Without [zones](crate::zone), these are the bits of its id. With zones, the first bits are a hash
//! of its zone, or 0 if it has none, so the members of a zone stand together.

use std::{borrow::Cow, collections::BTreeMap, ops::Range, sync::Arc};

use rand::RngExt as _;

use crate::{
    Chance,
    peer_id::{PeerId, mix},
};

/// The most neighbours on each side to which a node keeps links, however large the fan-out is. A guess.
const MAX_NEAREST: usize = 12;

/// The links that a node keeps on each side, each time that the distance doubles. With three, each fifth of the ring has one.
const PER_DOUBLING: usize = 3;

/// The links that a node keeps into another zone, and into how many zones at the most. Both are guesses.
const PER_ZONE: usize = 3;
const MAX_LINKED_ZONES: usize = 12;

/// The bits of a position that stand for the zone. Two of ten zones get the same ones in one cluster of 20,000, and then count as one.
const ZONE_BITS: u32 = 20;
const WITHIN_ZONE: u64 = u64::MAX >> ZONE_BITS;

/// Returns the first and the last position of the zone that has this position.
pub(crate) const fn zone_around(position: u64) -> (u64, u64) {
    (position & !WITHIN_ZONE, position | WITHIN_ZONE)
}

/// The first position of the zone of each node that has one, by the bits of the node's id.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneStarts(BTreeMap<u64, u64>);

impl ZoneStarts {
    /// Takes the bits of each node, and a hash of its zone.
    pub(crate) fn new(nodes: impl IntoIterator<Item = (u64, u64)>) -> ZoneStarts {
        ZoneStarts(nodes.into_iter().map(|(bits, hash)| (bits, zone_around(hash).0.max(WITHIN_ZONE + 1))).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether any node has the zone that begins at this position.
    pub(crate) fn has(&self, start: u64) -> bool {
        self.0.values().any(|known| *known == start)
    }

    /// Returns the first position of the zone of the node with these bits, which is 0 if it has none.
    pub(crate) fn of(&self, bits: u64) -> u64 {
        self.0.get(&bits).copied().unwrap_or(0)
    }
}

/// Nodes on a ring, on which each stands at the [bits](PeerId::bits) of its id, or with the others of its zone.
///
/// ```
/// use chinwag_protocol::rumor::Ring;
///
/// let (ours, theirs) = (Ring::from_iter([1_u32, 2, 3]), Ring::from_iter([3, 1, 2, 1]));
/// assert_eq!((ours.len(), ours.digest()), (3, theirs.digest()));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ring<P> {
    members: Vec<P>,
    digest: u64,
    /// The zones, and the same nodes in the order of their ids.
    zones: Option<(Arc<ZoneStarts>, Box<Ring<P>>)>,
}

impl<P: PeerId> FromIterator<P> for Ring<P> {
    fn from_iter<I: IntoIterator<Item = P>>(members: I) -> Ring<P> {
        let mut members = Vec::from_iter(members);
        members.sort_unstable_by_key(PeerId::bits);
        members.dedup_by_key(|member| member.bits());
        let digest = members.iter().fold(0, |sum: u64, member| sum.wrapping_add(member.bits()));
        Ring { members, digest, zones: None }
    }
}

impl<P: PeerId> Ring<P> {
    /// Returns the same nodes in the order of their zones.
    pub(crate) fn in_zones(&self, starts: Arc<ZoneStarts>) -> Ring<P> {
        let mut ring = Ring { members: Vec::new(), digest: 0, zones: Some((starts, Box::new(self.plain().clone()))) };
        let mut placed = Vec::from_iter(self.iter().map(|member| (ring.position_of(member), member)));
        placed.sort_unstable();
        ring.digest = placed.iter().fold(0, |sum: u64, (position, _)| sum.wrapping_add(mix(*position)));
        ring.members = placed.into_iter().map(|(_, member)| member).collect();
        ring
    }

    /// Returns the same nodes in the order of their ids.
    pub(crate) fn plain(&self) -> &Ring<P> {
        self.zones.as_ref().map_or(self, |(_, plain)| plain)
    }

    /// Returns these nodes in the order that another ring has.
    pub(crate) fn ordered_like(&self, other: &Ring<P>) -> Cow<'_, Ring<P>> {
        other
            .zones
            .as_ref()
            .map_or(Cow::Borrowed(self.plain()), |(starts, _)| Cow::Owned(self.in_zones(starts.clone())))
    }

    pub(crate) const fn has_zones(&self) -> bool {
        self.zones.is_some()
    }

    pub(crate) fn has_three_zones(&self) -> bool {
        self.has_zones() && self.zones_in(0..self.len()).nth(2).is_some()
    }

    /// Returns where a node stands, or would stand.
    pub(crate) fn position_of(&self, node: P) -> u64 {
        let bits = node.bits();
        self.zones.as_ref().map_or(bits, |(starts, _)| starts.of(bits) | bits >> ZONE_BITS)
    }

    /// Returns whether there is a border of zones between two nodes.
    pub(crate) fn separates(&self, one: P, other: P) -> bool {
        self.has_zones() && (self.position_of(one) ^ self.position_of(other)) > WITHIN_ZONE
    }

    /// Returns the places of the members in the zone of a node, on a ring with zones.
    pub(crate) fn zone_of(&self, node: P) -> Range<usize> {
        let (first, last) = zone_around(self.position_of(node));
        self.places(first, last)
    }

    /// Iterates over the places of each zone among these places.
    pub(crate) fn zones_in(&self, Range { mut start, end }: Range<usize>) -> impl Iterator<Item = Range<usize>> {
        std::iter::from_fn(move || {
            let rest_of_zone = self.zone_of((start < end).then(|| self.at(start))?).end - start % self.len();
            let zone = start..end.min(start + rest_of_zone);
            start = zone.end;
            Some(zone)
        })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = P> {
        self.members.iter().copied()
    }

    /// Returns the number of nodes.
    pub const fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns whether there are no nodes.
    pub const fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns a hash that is the same for rings of the same nodes in the same zones.
    pub const fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns whether a node is on the ring.
    pub fn contains(&self, node: P) -> bool {
        self.plain().place_of(node.bits()).is_some()
    }

    /// Adds a node, unless it is there.
    pub fn insert(&mut self, node: P) {
        self.change(|Ring { members, digest, .. }| {
            if let Err(place) = members.binary_search_by_key(&node.bits(), PeerId::bits) {
                members.insert(place, node);
                *digest = digest.wrapping_add(node.bits());
            }
        });
    }

    /// Removes a node, if it is there.
    pub fn remove(&mut self, node: P) {
        self.change(|plain| {
            if let Some(place) = plain.place_of(node.bits()) {
                plain.members.remove(place);
                plain.digest = plain.digest.wrapping_sub(node.bits());
            }
        });
    }

    /// Changes the nodes in the order of their ids.
    fn change(&mut self, change: impl FnOnce(&mut Ring<P>)) {
        let Some((starts, mut plain)) = self.zones.take() else { return change(self) };
        change(&mut plain);
        *self = plain.in_zones(starts);
    }

    /// Returns the node at a place. Places go on around the ring, which must not be empty.
    pub(crate) fn at(&self, place: usize) -> P {
        self.members[place % self.len()]
    }

    /// Returns the place of the node at this position.
    pub(crate) fn place_of(&self, position: u64) -> Option<usize> {
        self.members.binary_search_by_key(&position, |member| self.position_of(*member)).ok()
    }

    /// Returns the places of the nodes from `first` to `last`. If `last` is the lower one, the range passes the end of the ring.
    pub(crate) fn places(&self, first: u64, last: u64) -> Range<usize> {
        let start = self.members.partition_point(|member| self.position_of(*member) < first);
        let end = self.members.partition_point(|member| self.position_of(*member) <= last);
        start..if first <= last { end } else { end + self.len() }
    }

    /// Draws one of the nodes at these places that fit.
    pub(crate) fn draw(&self, places: Range<usize>, chance: &mut Chance, fits: impl Fn(P) -> bool) -> Option<P> {
        let fitting = places.map(|place| self.at(place)).filter(|node| fits(*node));
        let count = fitting.clone().count() as u64;
        (count > 0).then(|| fitting.clone().nth(chance.random_range(0..count) as usize)).flatten()
    }

    /// Returns the members to which `me` should keep links, the nearest first: as many neighbours on each side as the fan-out, and
    /// beyond these equally many each time that the distance doubles. It prefers those that are `linked` already.
    ///
    /// A relay then has a link into nearly every part of any arc around it. That takes 30 links among 100 members, and 74 among 10,000.
    /// With zones, these are links within its own zone, and a few into other zones come before them.
    pub fn links_for(&self, me: P, fanout: usize, linked: &Ring<P>, chance: &mut Chance) -> Vec<P> {
        if !self.has_zones() || !self.contains(me) {
            return self.plain().links_around(me, fanout, linked, chance);
        }
        let own = self.zone_of(me);
        let mut links = Vec::new();
        for zone in self.zones_in(own.end..own.start + self.len()).take(MAX_LINKED_ZONES) {
            for _ in 0..PER_ZONE {
                let is_new = |peer: P| !links.contains(&peer);
                let open = self.draw(zone.clone(), chance, |peer| is_new(peer) && linked.contains(peer));
                let peer = open.or_else(|| self.draw(zone.clone(), chance, is_new));
                links.extend(peer);
            }
        }
        links.extend(Ring::from_iter(own.map(|place| self.at(place))).links_around(me, fanout, linked, chance));
        links
    }

    fn links_around(&self, me: P, fanout: usize, linked: &Ring<P>, chance: &mut Chance) -> Vec<P> {
        let Some(own) = self.place_of(me.bits()) else { return Vec::new() };
        let own = own + self.len();
        let nearest = fanout.clamp(1, MAX_NEAREST);
        let after = self.len() / 2;
        let before = (self.len() - 1) / 2;
        let mut links = Vec::new();
        let mut near = 1;
        let mut step = 1;
        while near <= after {
            if near > nearest {
                step = (nearest << ((near - 1) / nearest).ilog2()).div_ceil(PER_DOUBLING);
            }
            let far = near + step - 1;
            for places in [own + near..own + far.min(after) + 1, own - far.min(before)..own - near + 1] {
                if !places.is_empty() {
                    let ends = [places.start, places.end - 1].map(|place| self.at(place).bits());
                    let open = linked.draw(linked.places(ends[0], ends[1]), chance, |peer| self.contains(peer));
                    let random = || self.at(chance.random_range(places.start as u64..places.end as u64) as usize);
                    links.push(open.unwrap_or_else(random));
                }
            }
            near = far + 1;
        }
        links
    }
}

#[cfg(test)]
impl Ring<u32> {
    /// Deals the numbers below 200 to so many zones in turn. Those of the first zone state none.
    pub(crate) fn dealt_to(&self, zones: u32) -> Ring<u32> {
        let named = (0..200_u32).filter(|node| node % zones > 0);
        self.in_zones(Arc::new(ZoneStarts::new(named.map(|node| (node.bits(), mix((node % zones).into()))))))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_node_keeps_a_few_links_into_each_other_zone_or_into_some() {
        for (zones, far) in [(3, 6), (50, 36)] {
            let ring = Ring::from_iter(0..200).dealt_to(zones);
            let mut chance = Chance::new(1);
            let links = ring.links_for(7, 5, &Ring::from_iter([]), &mut chance);
            assert_eq!(links.iter().filter(|peer| *peer % zones != 7 % zones).count(), far);
            let again = ring.links_for(7, 5, &Ring::from_iter(links.clone()), &mut chance);
            assert_eq!(BTreeSet::from_iter(again), BTreeSet::from_iter(links), "it needs no others");
        }
    }

    #[test]
    fn a_node_needs_links_to_its_neighbours_and_logarithmically_many_others() {
        let none = Ring::from_iter([]);
        let mut chance = Chance::new(1);
        for (members, fanout, expected) in [(1, 1, 0), (2, 1, 1), (5, 2, 4), (100, 5, 30), (10_000, 10, 74)] {
            let ring = Ring::from_iter(0..members);
            let me = ring.at(0);
            let links = ring.links_for(ring.at(0), fanout, &none, &mut chance);
            assert_eq!((links.len(), BTreeSet::from_iter(&links).len()), (expected, expected), "{members}");
            assert!(!links.contains(&me));
            let mut nearest = (1..=fanout).flat_map(|step| [ring.at(step), ring.at(ring.len() * fanout - step)]);
            assert!(nearest.all(|peer| peer == me || links.contains(&peer)), "{members}");
            let linked = Ring::from_iter(links.clone());
            assert_eq!(ring.links_for(me, fanout, &linked, &mut chance), links, "it needs no others");
        }
    }
}
