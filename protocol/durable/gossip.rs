//! What a file says of the gossip in each group.
//!
//! | key | value |
//! |---|---|
//! | `born` | the birth of the node's state |
//! | `forgotten` | the floor of the groups whose gossip the node no longer remembers |
//! | `awaited/NAME` | nothing: the node has offered an actor of this name, so rumors wait for it |
//! | `stay/GID` | the stamp of the node's stay |
//! | `floor/GID` | the floor of the streams, and that of the rumors without a stream |
//! | `stream/GID/NID/TOKEN` | `HEAD CURSOR FLOOR RUNNING SERVICE`: a [`StoredStream`] |
//! | `heard/GID/ID`, `ran/GID/NID/TOKEN/SEQUENCE` | the stamp of a rumor without a stream that the node has seen |
//! | `seen/GID/NID/LIFE` | `WATERMARK _ _ FIRST-LAST@_ …`: the sequences that a file without streams names as seen |
//!
//! Stamps are microseconds since 1970. A file without `born` has no streams, and [`migrate`] brings it into this form. Its `seen/` entries
//! stay until no peer can hold their rumors, which travel without a stream.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use super::{
    entry::{Change, Entries},
    file::FileError,
};
use crate::{
    clock::HybridTime,
    identity::{Gid, Nid},
    rumor::{
        Id, Ledger, StreamId,
        streams::{SeenChange, StoredGossip, StoredStream},
    },
    value::Text,
};

const BORN: &str = "born";
const FORGOTTEN: &str = "forgotten";

/// What the former process of a node has left of its gossip.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GossipMemory {
    /// The birth of the node's state, unless no process has got that far.
    pub born: Option<HybridTime>,
    /// The node may have run rumors with lower stamps in groups that it has forgotten.
    pub forgotten: HybridTime,
    /// The names under which it has offered actors.
    pub offered: BTreeSet<Text>,
    /// What it remembers of each group.
    pub groups: BTreeMap<Gid, StoredGossip<Nid>>,
}

impl GossipMemory {
    /// Reads the entries of a file.
    pub(super) fn read(entries: &Entries) -> Result<GossipMemory, FileError> {
        let mut memory = GossipMemory::default();
        for (key, value) in entries {
            memory.take(key, value).ok_or_else(|| FileError::Invalid { key: key.chars().take(128).collect() })?;
        }
        Ok(memory)
    }

    /// Takes an entry, if it concerns gossip. Returns `None` if it is invalid.
    fn take(&mut self, key: &str, value: &str) -> Option<()> {
        let (kind, name) = key.split_once('/').unwrap_or((key, ""));
        let (gid, rest) = name.split_once('/').unwrap_or((name, ""));
        match kind {
            BORN => self.born = Some(value.parse().ok()?),
            FORGOTTEN => self.forgotten = value.parse().ok()?,
            "awaited" => drop(self.offered.insert(name.into())),
            "stay" => self.group(gid)?.stay = Some(read_time(value)?),
            "floor" => {
                let (floor, streamless_floor) = value.split_once(' ')?;
                let group = self.group(gid)?;
                group.floor = floor.parse().ok()?;
                group.streamless_floor = streamless_floor.parse().ok()?;
            }
            "stream" => drop(self.group(gid)?.streams.insert(read_stream_id(rest)?, read_stream(value)?)),
            "heard" => drop(self.group(gid)?.streamless.insert(Id::Opaque(rest.into()), read_time(value)?)),
            "ran" => drop(self.group(gid)?.streamless.insert(Id::numbered(rest)?, value.parse().ok()?)),
            "seen" => drop(self.group(gid)?.inherited.insert(read_stream_id(rest)?, read_sequences(value)?)),
            // only `migrate` needs the value
            "gossip" => _ = read_horizon(value)?,
            _ => {}
        }
        Some(())
    }

    fn group(&mut self, gid: &str) -> Option<&mut StoredGossip<Nid>> {
        Some(self.groups.entry(Gid::new(gid).ok()?).or_default())
    }
}

/// Reads a stamp. A file without streams has times of day in its place, which can be negative, and `-` for never.
fn read_time(text: &str) -> Option<HybridTime> {
    let microseconds = if text == "-" { 0 } else { text.parse::<i128>().ok()?.max(0) };
    Some(HybridTime::new(microseconds.try_into().ok()?))
}

/// Reads the times up to which a file without streams has forgotten rumors, and returns the later one.
fn read_horizon(text: &str) -> Option<HybridTime> {
    let (numbered, opaque) = text.split_once(' ')?;
    Some(read_time(numbered)?.max(read_time(opaque)?))
}

fn read_stream_id(text: &str) -> Option<StreamId<Nid>> {
    let (origin, token) = text.split_once('/')?;
    Some(StreamId { origin: origin.parse().ok()?, token: token.parse().ok()? })
}

fn read_stream(text: &str) -> Option<StoredStream> {
    let mut parts = text.splitn(5, ' ');
    let stream = StoredStream {
        head: parts.next()?.parse().ok()?,
        cursor: parts.next()?.parse().ok()?,
        floor: parts.next()?.parse().ok()?,
        running: parts.next()?.parse().ok()?,
        service: parts.next()?.into(),
    };
    if stream.cursor.sequence <= stream.head.sequence { Some(stream) } else { None }
}

fn read_sequences(text: &str) -> Option<Vec<RangeInclusive<u64>>> {
    let mut parts = text.split_ascii_whitespace();
    let up_to_watermark: RangeInclusive<u64> = 0..=parts.next()?.parse().ok()?;
    let mut sequences = vec![up_to_watermark];
    read_time(parts.next()?)?;
    read_time(parts.next()?)?;
    for part in parts {
        let (first, last) = part.split_once('@')?.0.split_once('-')?;
        let stretch: RangeInclusive<u64> = first.parse().ok()?..=last.parse().ok()?;
        // at least one sequence is missing before each stretch
        if *stretch.start() <= sequences.last()?.end().checked_add(1)? || stretch.is_empty() {
            return None;
        }
        sequences.push(stretch);
    }
    Some(sequences)
}

/// Brings the entries of a file without streams into the present form. `born` is the time at which that file began.
///
/// Such a file has `gossip/GID` for each group that the node has entered, and lacks `stay/GID` if that was before every rumor.
pub(super) fn migrate(entries: &mut Entries, born: HybridTime) {
    let entered = Vec::from_iter(entries.extract_if(.., |key, _| key.starts_with("gossip/")));
    if entered.is_empty() {
        return;
    }
    entries.entry(BORN.to_owned()).or_insert_with(|| born.to_string());
    entries.retain(|key, _| !key.starts_with("count/") && !key.starts_with("prehistory/"));
    for (key, horizons) in entered {
        let gid = &key["gossip/".len()..];
        entries.entry(format!("stay/{gid}")).or_insert_with(|| HybridTime::ZERO.to_string());
        if let Some(horizon) = read_horizon(&horizons).filter(|horizon| *horizon > HybridTime::ZERO) {
            entries.insert(format!("floor/{gid}"), format!("0 {}", horizon.next()));
        }
    }
}

/// What is stored of the gossip, beside what the ledgers know themselves. Its methods return the changes that bring that up to date.
#[derive(Debug)]
pub(super) struct GossipLog {
    born: Option<HybridTime>,
    forgotten: HybridTime,
    offered: BTreeSet<Text>,
    stays: BTreeMap<Gid, Option<HybridTime>>,
}

impl GossipLog {
    pub(super) fn of(memory: &GossipMemory) -> GossipLog {
        let stays = memory.groups.iter().map(|(gid, group)| (gid.clone(), group.stay)).collect();
        GossipLog { born: memory.born, forgotten: memory.forgotten, offered: memory.offered.clone(), stays }
    }

    pub(super) fn note_birth(&mut self, born: HybridTime) -> Option<Change> {
        if self.born.replace(born) == Some(born) { None } else { Some(Change::Set(BORN.to_owned(), born.to_string())) }
    }

    pub(super) fn note_offered(&mut self, names: BTreeSet<Text>) -> Vec<Change> {
        let before = std::mem::replace(&mut self.offered, names);
        let change =
            |name| set_or_remove(format!("awaited/{name}"), self.offered.get::<Text>(name).map(|_| String::new()));
        before.symmetric_difference(&self.offered).map(change).collect()
    }

    pub(super) fn note_group(&mut self, gid: &Gid, stay: Option<HybridTime>, ledger: &mut Ledger<Nid>) -> Vec<Change> {
        let mut changes = Vec::from_iter(ledger.take_changes().into_iter().map(|change| change_of(gid, change)));
        if self.stays.insert(gid.clone(), stay).flatten() != stay {
            changes.push(set_or_remove(format!("stay/{gid}"), stay.map(|stay| stay.to_string())));
        }
        changes
    }

    /// Forgets the groups that the node no longer remembers. Their rumors had stamps below `forgotten`.
    pub(super) fn forget(&mut self, remembers: impl Fn(&Gid) -> bool, forgotten: HybridTime) -> Vec<Change> {
        let gone = BTreeSet::from_iter(self.stays.extract_if(.., |gid, _| !remembers(gid)).map(|(gid, _)| gid));
        let mut changes = Vec::new();
        for gid in gone {
            changes.extend(["stay", "floor"].map(|kind| Change::Remove(format!("{kind}/{gid}"))));
            changes.extend(["stream", "heard", "ran", "seen"].map(|kind| Change::RemoveAll(format!("{kind}/{gid}/"))));
        }
        if std::mem::replace(&mut self.forgotten, forgotten) != forgotten {
            changes.push(Change::Set(FORGOTTEN.to_owned(), forgotten.to_string()));
        }
        changes
    }
}

fn change_of(gid: &Gid, change: SeenChange<Nid>) -> Change {
    match change {
        SeenChange::Stream(StreamId { origin, token }, stream) => {
            set_or_remove(format!("stream/{gid}/{origin}/{token}"), stream.map(write_stream))
        }
        SeenChange::Streamless(id, stamp) => {
            let kind = if id.origin().is_some() { "ran" } else { "heard" };
            set_or_remove(format!("{kind}/{gid}/{id}"), stamp.map(|stamp| stamp.to_string()))
        }
        SeenChange::Floors { floor, streamless_floor } => {
            Change::Set(format!("floor/{gid}"), format!("{floor} {streamless_floor}"))
        }
        SeenChange::InheritanceEnded => Change::RemoveAll(format!("seen/{gid}/")),
    }
}

fn write_stream(StoredStream { service, head, cursor, floor, running }: StoredStream) -> String {
    format!("{head} {cursor} {floor} {running} {service}")
}

fn set_or_remove(key: String, value: Option<String>) -> Change {
    match value {
        Some(value) => Change::Set(key, value),
        None => Change::Remove(key),
    }
}
