//! [`Ring`]: nodes in the order of their ids, so that every node with the same view finds the same members in a range.

use std::ops::Range;

use rand::RngExt as _;

use crate::{Chance, peer_id::PeerId};

/// The most neighbours on each side to which a node keeps links, however large the fan-out is. A guess.
const MOST_NEAREST: usize = 12;

/// The links that a node keeps on each side, each time that the distance doubles. With three, each fifth of the ring has one.
const PER_DOUBLING: usize = 3;

/// Nodes on a ring, on which each stands at the [bits](PeerId::bits) of its id.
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
}

impl<P: PeerId> FromIterator<P> for Ring<P> {
    fn from_iter<I: IntoIterator<Item = P>>(members: I) -> Ring<P> {
        let mut members = Vec::from_iter(members);
        members.sort_unstable_by_key(PeerId::bits);
        members.dedup_by_key(|member| member.bits());
        let digest = members.iter().fold(0, |sum: u64, member| sum.wrapping_add(member.bits()));
        Ring { members, digest }
    }
}

impl<P: PeerId> Ring<P> {
    /// Returns the number of nodes.
    pub const fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns whether there are no nodes.
    pub const fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns a hash that is the same for rings of the same nodes.
    pub const fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns whether a node is on the ring.
    pub fn contains(&self, node: P) -> bool {
        self.place_of(node.bits()).is_some()
    }

    /// Adds a node, unless it is there.
    pub fn insert(&mut self, node: P) {
        if let Err(place) = self.members.binary_search_by_key(&node.bits(), PeerId::bits) {
            self.members.insert(place, node);
            self.digest = self.digest.wrapping_add(node.bits());
        }
    }

    /// Removes a node, if it is there.
    pub fn remove(&mut self, node: P) {
        if let Some(place) = self.place_of(node.bits()) {
            self.members.remove(place);
            self.digest = self.digest.wrapping_sub(node.bits());
        }
    }

    /// Returns the node at a place. Places go on around the ring, which must not be empty.
    pub(crate) fn at(&self, place: usize) -> P {
        self.members[place % self.len()]
    }

    /// Returns the place of the node with these bits.
    pub(crate) fn place_of(&self, bits: u64) -> Option<usize> {
        self.members.binary_search_by_key(&bits, PeerId::bits).ok()
    }

    /// Returns the places of the nodes from `first` to `last`. If `last` is the lower one, the range passes the end of the ring.
    pub(crate) fn places(&self, first: u64, last: u64) -> Range<usize> {
        let start = self.members.partition_point(|member| member.bits() < first);
        let end = self.members.partition_point(|member| member.bits() <= last);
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
    pub fn links_for(&self, me: P, fanout: usize, linked: &Ring<P>, chance: &mut Chance) -> Vec<P> {
        let Some(own) = self.place_of(me.bits()) else { return Vec::new() };
        let (own, nearest) = (own + self.len(), fanout.clamp(1, MOST_NEAREST));
        let (after, before) = (self.len() / 2, (self.len() - 1) / 2);
        let (mut links, mut near, mut step) = (Vec::new(), 1, 1);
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
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_node_needs_links_to_its_neighbours_and_logarithmically_many_others() {
        let (none, mut chance) = (Ring::from_iter([]), Chance::new(1));
        for (members, fanout, expected) in [(1, 1, 0), (2, 1, 1), (5, 2, 4), (100, 5, 30), (10_000, 10, 74)] {
            let ring = Ring::from_iter(0..members);
            let (me, links) = (ring.at(0), ring.links_for(ring.at(0), fanout, &none, &mut chance));
            assert_eq!((links.len(), BTreeSet::from_iter(&links).len()), (expected, expected), "{members}");
            assert!(!links.contains(&me));
            let mut nearest = (1..=fanout).flat_map(|step| [ring.at(step), ring.at(ring.len() * fanout - step)]);
            assert!(nearest.all(|peer| peer == me || links.contains(&peer)), "{members}");
            let linked = Ring::from_iter(links.clone());
            assert_eq!(ring.links_for(me, fanout, &linked, &mut chance), links, "it needs no others");
        }
    }
}
