//! What a file says of the node's stays.
//!
//! | key | value |
//! |---|---|
//! | `stay/GID` | when the node's stay in the group began, unless that was before every rumor |
//! | `prehistory/GID/NID/LIFE` | `SKIPPED;SEEN;COUNTED`: a [`Prehistory`], and the value of `seen/GID/NID/LIFE` that it was stored with |

use std::collections::{BTreeMap, BTreeSet};

use super::entry::{self, Change, Entries};
use crate::{
    identity::{Gid, Nid},
    rumor::{Prehistory, SeenLife, StoredStay},
};

/// By how many microseconds the stored beginning of a stay may be too early, so that it is not written again and again. A guess.
const MAX_ERROR: i64 = 20_000;

/// Reads the node's stays, whose beginnings are in microseconds since 1970.
pub fn read_stays(entries: &Entries) -> BTreeMap<Gid, StoredStay<Nid>> {
    let mut stays = BTreeMap::from_iter(entries.iter().filter_map(|(key, time)| read_beginning(key, time)));
    for (gid, prehistory) in entries.iter().filter_map(|(key, value)| read_prehistory(key, value, entries)) {
        if let Some(stay) = stays.get_mut(&gid) {
            stay.prehistories.push(prehistory);
        }
    }
    stays
}

fn read_beginning(key: &str, time: &str) -> Option<(Gid, StoredStay<Nid>)> {
    let gid = Gid::new(key.strip_prefix("stay/")?).ok()?;
    Some((gid, StoredStay { began: time.parse().ok()?, prehistories: Vec::new() }))
}

fn read_prehistory(key: &str, value: &str, entries: &Entries) -> Option<(Gid, Prehistory<Nid>)> {
    let name = key.strip_prefix("prehistory/")?;
    let (gid, stream) = entry::read_stream(name)?;
    let (skipped, lives) = value.split_once(';')?;
    let (seen, counted) = lives.split_once(';')?;
    // the file may come from a release that kept this entry, and ran further rumors
    if entries.get(&format!("seen/{name}"))? != counted {
        return None;
    }
    Some((gid, Prehistory { stream, skipped: skipped.parse().ok()?, seen: entry::life_of_text(seen)? }))
}

/// What is stored of the stays. Its methods return the changes that bring that up to date.
#[derive(Debug, Default)]
pub(super) struct StayLog {
    beginnings: BTreeMap<Gid, i64>,
    prehistories: BTreeSet<(Gid, (Nid, u64))>,
}

impl StayLog {
    pub(super) fn of(stays: &BTreeMap<Gid, StoredStay<Nid>>) -> StayLog {
        let mut log = StayLog::default();
        for (gid, stay) in stays {
            log.beginnings.insert(gid.clone(), stay.began);
            log.prehistories.extend(stay.prehistories.iter().map(|prehistory| (gid.clone(), prehistory.stream)));
        }
        log
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &Gid> {
        self.beginnings.keys()
    }

    /// Notes when a stay began. That time moves only if the clock is set.
    pub(super) fn note_beginning(&mut self, gid: &Gid, began: Option<i64>) -> Option<Change> {
        match (self.beginnings.get(gid), began) {
            (Some(stored), Some(began)) if (0..MAX_ERROR).contains(&began.saturating_sub(*stored)) => None,
            (_, Some(began)) => {
                // the clocks are not read at the same moment, and a beginning must never look too late
                let began = began.saturating_sub(MAX_ERROR / 2);
                self.beginnings.insert(gid.clone(), began);
                Some(Change::Set(stay_key(gid), began.to_string()))
            }
            (_, None) => self.beginnings.remove(gid).map(|_| Change::Remove(stay_key(gid))),
        }
    }

    /// Notes the prehistory of a stream that is stored as `counted`.
    pub(super) fn note_prehistory(&mut self, gid: &Gid, prehistory: &Prehistory<Nid>, counted: &SeenLife) -> Change {
        let Prehistory { stream, skipped, seen } = prehistory;
        self.prehistories.insert((gid.clone(), *stream));
        let value = format!("{skipped};{};{}", entry::life_to_text(seen), entry::life_to_text(counted));
        Change::Set(prehistory_key(gid, *stream), value)
    }

    /// Notes that a stream has no prehistory.
    pub(super) fn note_no_prehistory(&mut self, gid: &Gid, stream: (Nid, u64)) -> Option<Change> {
        self.prehistories.remove(&(gid.clone(), stream)).then(|| Change::Remove(prehistory_key(gid, stream)))
    }

    pub(super) fn forget(&mut self, gid: &Gid) -> impl Iterator<Item = Change> + use<> {
        self.prehistories.retain(|(of, _)| of != gid);
        self.note_beginning(gid, None).into_iter().chain([Change::RemoveAll(format!("prehistory/{gid}/"))])
    }
}

fn stay_key(gid: &Gid) -> String {
    format!("stay/{gid}")
}

fn prehistory_key(gid: &Gid, (origin, life): (Nid, u64)) -> String {
    format!("prehistory/{gid}/{origin}/{life}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{durable::apply, identity::NodeAddr};

    #[test]
    fn a_prehistory_holds_only_until_an_earlier_release_changes_what_is_seen() {
        let gid = Gid::new("town").unwrap();
        let origin = NodeAddr::new("127.0.0.1", 1).nid();
        let seen = SeenLife { watermark: 1, stretches: Vec::new(), youngest: 9, horizon: i64::MIN };
        let counted = SeenLife { watermark: 4, ..seen.clone() };
        let prehistory = Prehistory { stream: (origin, 7), skipped: 4, seen };
        let seen_key = format!("seen/town/{origin}/7");
        let mut entries = Entries::from([(seen_key.clone(), entry::life_to_text(&counted))]);
        let mut log = StayLog::default();
        apply(log.note_beginning(&gid, Some(1_000_000)).as_slice(), &mut entries);
        apply(&[log.note_prehistory(&gid, &prehistory, &counted)], &mut entries);
        assert_eq!(read_stays(&entries)[&gid].prehistories, [prehistory]);

        entries.insert(seen_key, entry::life_to_text(&SeenLife { watermark: 5, ..counted }));
        assert_eq!(read_stays(&entries)[&gid].prehistories, []);
    }
}
