//! Zones: where the members are. Hops and bytes within a zone are cheap, and those between zones are not.
//!
//! A node states its [`Zone`] as a [fact](crate::facts), so the zone arrives with the member. A node
//! without a zone states the empty name once it knows of any zone. A member that states neither takes no part in
//! membership, or has only just arrived.
//!
//! Zones are no second protocol. They give the [`Ring`] another order, and the arcs split at its borders.

use std::{collections::BTreeMap, fmt, str::FromStr, sync::Arc, time::Duration};

use crate::{
    identity::Nid,
    peer_id::PeerId as _,
    ring::{Ring, ZoneStarts},
    routing::hash_bytes,
    sync::Mutex,
    value::{Text, Value},
};

/// The key of the fact by which a node states its zone.
pub const ZONE: &str = "zone";

/// The longest name of a zone, in bytes.
const MAX_NAME_BYTES: usize = 64;

/// How long a member may state nothing until its group ignores zones. A guess: longer than the facts of a newcomer take.
const STATING_TIME: Duration = Duration::from_secs(5);

/// The name of an availability zone, a region or a site. Clones share it.
///
/// ```
/// use chinwag_protocol::zone::Zone;
/// assert_eq!(" eu-west-1a\n".parse::<Zone>()?.as_str(), "eu-west-1a");
/// assert!("".parse::<Zone>().is_err());
/// # Ok::<(), chinwag_protocol::zone::ZoneError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Zone(Text);

/// The text is no name of a zone.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the name of a zone has 1 to {MAX_NAME_BYTES} bytes and no control characters, not {0:?}")]
pub struct ZoneError(String);

impl FromStr for Zone {
    type Err = ZoneError;

    /// Ignores white space around the name.
    fn from_str(text: &str) -> Result<Zone, ZoneError> {
        let name = text.trim();
        if name.is_empty() || name.len() > MAX_NAME_BYTES || name.chars().any(char::is_control) {
            return Err(ZoneError(text.chars().take(80).collect()));
        }
        Ok(Zone(name.into()))
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Zone {
    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Reads the value of the fact [`ZONE`]. Anything but a name means that the node has no zone.
    pub fn of_fact(value: &Value) -> Option<Zone> {
        value.as_str()?.parse().ok()
    }
}

/// Where a member is, seen from another one. The order is that in which they are likely to fail together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Distance {
    /// It states another zone, or only one of the two has a zone.
    Far,
    /// It states nothing.
    Unknown,
    /// It states the same.
    Near,
}

/// What the members of a cluster have stated, at one time.
#[derive(Debug, Default)]
pub struct Zones {
    stated: BTreeMap<Nid, Option<Zone>>,
    pub(crate) starts: Arc<ZoneStarts>,
    /// The order that was asked for last. Simulated nodes share their zones, and so their ring.
    last: Mutex<Option<Ordered>>,
}

/// The members of a group in the order of their zones.
#[derive(Clone, Debug)]
struct Ordered {
    /// The digest of the members alone.
    view: u64,
    /// `None` if no member has a zone.
    ring: Option<Arc<Ring<Nid>>>,
    /// The members that state nothing, if any has a zone.
    mute: Arc<[Nid]>,
}

impl FromIterator<(Nid, Option<Zone>)> for Zones {
    fn from_iter<I: IntoIterator<Item = (Nid, Option<Zone>)>>(stated: I) -> Zones {
        let stated = BTreeMap::from_iter(stated);
        let hashed = |(nid, zone): (&Nid, &Option<Zone>)| Some((nid.bits(), hash_bytes(zone.as_ref()?.0.as_bytes())));
        let starts = Arc::new(ZoneStarts::new(stated.iter().filter_map(hashed)));
        Zones { stated, starts, last: Mutex::default() }
    }
}

impl Zones {
    /// Returns whether no node has a zone.
    pub fn is_empty(&self) -> bool {
        self.starts.is_empty()
    }

    /// Returns what a node has stated: its zone, or that it has none.
    pub fn stated_by(&self, node: &Nid) -> Option<Option<&Zone>> {
        self.stated.get(node).map(Option::as_ref)
    }

    /// Returns the zone of a node.
    pub fn of(&self, node: &Nid) -> Option<&Zone> {
        self.stated_by(node).flatten()
    }

    /// Returns where a node is, seen from `me`.
    pub fn distance(&self, me: &Nid, node: &Nid) -> Distance {
        match self.stated_by(node) {
            None => Distance::Unknown,
            Some(zone) if zone == self.of(me) => Distance::Near,
            Some(_) => Distance::Far,
        }
    }

    fn order(&self, members: &Ring<Nid>) -> Ordered {
        let mut last = self.last.lock();
        let known = last.take().filter(|last| last.view == members.digest());
        let ordered = known.unwrap_or_else(|| {
            let has_zone = members.iter().any(|member| self.of(&member).is_some());
            Ordered {
                view: members.digest(),
                ring: has_zone.then(|| Arc::new(members.in_zones(self.starts.clone()))),
                mute: members.iter().filter(|member| has_zone && !self.stated.contains_key(member)).collect(),
            }
        });
        last.insert(ordered).clone()
    }
}

/// Decides on the order of the ring of one group.
///
/// A node without membership knows no zones, and reads arcs in the order of the ids. So the group ignores zones once it has had a member for some seconds
/// that states nothing. Until then, that member counts as one without a zone.
#[derive(Debug, Default)]
pub struct Zoning {
    last: Option<(Arc<Zones>, Ordered)>,
    /// Since when each member has stated nothing, and the first of these.
    mute_since: BTreeMap<Nid, Duration>,
    longest_mute: Option<(Duration, Nid)>,
}

impl Zoning {
    /// Returns the members in the order of their zones, or `None` if the group has none or ignores them.
    pub fn ring(&mut self, now: Duration, zones: &Arc<Zones>, members: &Ring<Nid>) -> Option<Arc<Ring<Nid>>> {
        self.last.take_if(|(known, ordered)| !Arc::ptr_eq(known, zones) || ordered.view != members.digest());
        let (_, ordered) = self.last.get_or_insert_with(|| {
            let ordered = zones.order(members);
            let since = |member: &Nid| (*member, self.mute_since.get(member).copied().unwrap_or(now));
            self.mute_since = ordered.mute.iter().map(since).collect();
            self.longest_mute = self.mute_since.iter().map(|(member, since)| (*since, *member)).min();
            (zones.clone(), ordered)
        });
        let ring = ordered.ring.clone()?;
        self.obstacle(now).is_none().then_some(ring)
    }

    /// Returns a member because of which the group ignores zones.
    pub fn obstacle(&self, now: Duration) -> Option<Nid> {
        self.longest_mute.filter(|(since, _)| now >= *since + STATING_TIME).map(|(_, member)| member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::NodeAddr;

    #[test]
    fn newcomers_that_follow_each_other_each_have_their_time_to_state_a_zone() {
        let key = |port| NodeAddr::new("127.0.0.1", port).key();
        let mut zoning = Zoning::default();
        for last in 2..20 {
            let zones = Arc::new(Zones::from_iter((1..last).map(|port| (key(port), "a".parse().ok()))));
            assert!(zoning.ring(STATING_TIME / 2 * last.into(), &zones, &(1..=last).map(key).collect()).is_some());
        }
    }

    #[test]
    fn a_group_ignores_zones_while_it_has_a_member_that_has_stated_nothing_for_long() {
        let [one, two, three] = [1, 2, 3].map(|port| NodeAddr::new("127.0.0.1", port).key());
        let zones = Arc::new(Zones::from_iter([(one, "a".parse().ok()), (two, None)]));
        let mut zoning = Zoning::default();
        let all = Ring::from_iter([one, two, three]);
        assert!(zoning.ring(Duration::ZERO, &zones, &all).is_some_and(|ring| ring.digest() != all.digest()));
        assert_eq!((zoning.ring(STATING_TIME, &zones, &all), zoning.obstacle(STATING_TIME)), (None, Some(three)));
        assert!(zoning.ring(STATING_TIME, &zones, &Ring::from_iter([one, two])).is_some());
        assert!(zoning.ring(STATING_TIME, &zones, &Ring::from_iter([two, three])).is_none());
        let distances = [one, two, three].map(|node| zones.distance(&one, &node));
        assert_eq!(distances, [Distance::Near, Distance::Far, Distance::Unknown]);
    }
}
