//! The list of all known nodes, as `membership.list` returns it.

use chinwag_protocol::{
    identity::{Gid, Nid},
    swim,
    value::{Object, Value},
};

use super::actor::{Membership, time_of_day};
use crate::cluster::{
    facts::{tags, zone},
    listing::status_name,
};

/// The most bytes of tags in one list, so that the list of a large cluster can be written. Further members are listed without
/// theirs. A guess: a quarter of the longest message.
const MAX_TAG_BYTES: usize = 2 << 20;

impl Membership {
    /// Returns when a former process of this node saw a member fail or leave, in milliseconds since 1970.
    fn stored_date(&self, nid: &Nid) -> Option<u64> {
        self.state.returning.as_ref()?.departures.gone.get(nid)?.date
    }

    pub(super) fn list(&self) -> Value {
        let membership = self.membership.borrow();
        let all = self.state.groups.borrow().get(&Gid::all()).unwrap_or_default();
        let status = if membership.swim.has_left() { swim::Status::Left } else { swim::Status::Alive };
        let own = (self.state.nid, status, membership.swim.incarnation());
        let facts = &self.handle.caller.wiring().cluster.facts;
        let known = facts.known();
        let mut tag_bytes = 0;
        let cloned = |(name, value): (&str, &Value)| (name.to_owned(), value.clone());
        let mut list = Object::new();
        // Nodes in `all` come first, so that no other node takes their SIDs.
        for in_all in [true, false] {
            for (nid, status, incarnation) in std::iter::once(own).chain(membership.peers()) {
                if all.contains(&nid) != in_all {
                    continue;
                }
                let Some(node) = self.find(&membership, &nid).map(|known| known.node) else { continue };
                let Value::Object(mut entry) = node.bare().to_value() else { continue };
                entry.insert("status", status_name(status));
                entry.insert("life", incarnation.life as f64);
                entry.insert("turn", incarnation.turn);
                if let Some(load) = facts.load_of(&nid) {
                    entry.insert("load", load);
                }
                if let Some(took) = self.state.paths.last_round_trip(nid) {
                    entry.insert("rtt", took.as_secs_f64() * 1_000.0);
                }
                if membership.swim.answers_only_indirectly(&nid) {
                    entry.insert("indirect", true);
                }
                if let Some(zone) = known.members.get(&nid).and_then(|facts| zone(facts)) {
                    entry.insert("zone", zone.as_str());
                }
                let tags: Object =
                    known.members.get(&nid).into_iter().flat_map(|facts| tags(facts)).map(cloned).collect();
                tag_bytes += tags.memory_bytes();
                if !tags.is_empty() && tag_bytes <= MAX_TAG_BYTES {
                    entry.insert("tags", tags);
                }
                if let Some(since) = membership.swim.since(&nid) {
                    let ago = self.state.now().saturating_sub(since).as_secs_f64() * 1_000.0;
                    let date = (time_of_day(&self.state) as f64 - ago).round();
                    let stored = self.stored_date(&nid).filter(|_| since.is_zero());
                    entry.insert("since", stored.map_or(date, |stored| stored as f64));
                } else if let Some(date) = self.state.rosters.borrow().expelled_at(&nid) {
                    entry.insert("since", date as f64);
                }
                let written = node.nid();
                let mut sid = all.sid_of(&nid).cloned().unwrap_or_else(|| all.sid_for(&written));
                for digits in sid.as_str().len()..=64 {
                    if !list.contains_key(sid.as_str()) {
                        break;
                    }
                    sid = written.sid_of(digits);
                }
                list.insert(sid.as_str(), Value::Object(entry));
            }
        }
        Value::Object(list)
    }
}
