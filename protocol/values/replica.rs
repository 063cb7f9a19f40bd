//! [`Replica`]: the maps and counters of a group, as one member holds them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::Bound::{Excluded, Unbounded},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::seen::{Dot, Seen};
use crate::{
    allowance::Allowance,
    call::CallError,
    envelope::{bytes_of, check_length},
    group::Era,
    packed::Packed,
    routing::{hash_bytes, mix},
    time::UnixMicros,
    value::Text,
    watcher::{Difference, Watcher},
};

/// The longest key, and the longest name of a map or a counter, in bytes.
pub const MOST_KEY_BYTES: usize = 1 << 10;

/// The largest value, in bytes.
pub const MOST_VALUE_BYTES: usize = 1 << 20;

/// The bytes of all values of a group from which on a member refuses writes that add more. It takes twice as much from others, which
/// write at the same time. All members must accept the same, so this is no setting.
pub const MOST_BYTES: usize = 64 << 20;

/// What an entry or a writer is charged beside its texts: about its size in memory.
const ENTRY_BYTES: usize = 128;

/// The part of a replica's room up to which it keeps the removals of counters for members that have failed. A guess.
const ROOM_FOR_ABSENT: usize = 8;

/// The most bytes of a packed `i64`.
const AMOUNT_BYTES: usize = 9;

/// How many of the largest maps and counters a refusal names.
const MAX_NAMES_IN_REFUSAL: usize = 3;

/// The number of parts, and of the buckets in each.
pub(super) const WIDTH: usize = 64;

/// The place of an entry in its map or counter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Slot {
    /// A key of a map.
    Key(Text),
    /// What a process has added to a counter, under the id of that [share](super::Share).
    #[serde(rename = "writer")]
    Share(u64),
    /// What was removed of such a share.
    Removal(u64),
}

/// The name of a map or a counter, and a place in it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key(pub Text, pub Slot);

impl Key {
    /// Checks that the key and a value of `value_bytes` bytes are not too long to be written.
    ///
    /// # Errors
    /// [`BadArgument`](crate::call::ErrorKind::BadArgument), which says what is too long.
    pub fn check_sizes(&self, value_bytes: usize) -> Result<(), CallError> {
        if let Slot::Key(key) = &self.1 {
            check_length("the key", key.len(), MOST_KEY_BYTES)?;
        }
        check_length("the name", self.0.len(), MOST_KEY_BYTES)?;
        check_length("the value", value_bytes, MOST_VALUE_BYTES)
    }

    /// Returns the key of the share, if this is that of its removal.
    fn removed_share(&self) -> Option<Key> {
        let Slot::Removal(id) = self.1 else { return None };
        Some(Key(self.0.clone(), Slot::Share(id)))
    }

    /// The entries of a counter share a bucket, so that it is read in one place.
    pub(super) fn bucket(&self) -> u16 {
        let slot = if let Slot::Key(key) = &self.1 { hash_bytes(key.as_bytes()) } else { 0 };
        (mix(hash_bytes(self.0.as_bytes()).wrapping_add(slot)) % (WIDTH * WIDTH) as u64) as u16
    }
}

/// A write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Names the write.
    pub dot: Dot,
    /// Microseconds since 1970, as far as the writer knew.
    pub stamp: u64,
    /// The value, or no bytes if the write is a removal.
    #[serde(with = "bytes_of")]
    pub value: Packed,
}

impl Entry {
    fn live(&self) -> Option<&Packed> {
        Some(&self.value).filter(|value| !value.bytes().is_empty())
    }

    fn is_removal(&self, Key(_, slot): &Key) -> bool {
        self.live().is_none() || matches!(slot, Slot::Removal(_))
    }

    pub(super) fn bytes(&self, Key(name, slot): &Key) -> usize {
        ENTRY_BYTES + name.len() + self.value.bytes().len() + if let Slot::Key(key) = slot { key.len() } else { 0 }
    }
}

#[derive(Debug, Default)]
pub(super) struct Bucket {
    /// The hashes of the dots, combined by XOR.
    pub hash: u64,
    pub entries: BTreeMap<Key, (Entry, EntryMetadata)>,
}

/// What a replica knows of an entry beside the write itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryMetadata {
    /// When it came.
    pub came: Duration,
    /// When the [`Era`] of its writer began, or 0 if that is not known.
    pub era: UnixMicros,
}

/// What a replica has on the disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Saved {
    /// The entries.
    pub entries: Vec<(Key, Entry)>,
    /// The dots that it has seen.
    pub seen: Seen,
}

/// What has changed since a replica was saved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unsaved {
    /// Whether everything was dropped first.
    pub is_cleared: bool,
    /// The keys of entries.
    pub keys: BTreeSet<Key>,
    /// The writers with more seen dots.
    pub writers: BTreeSet<u64>,
}

/// What a node holds and has counted of the values in a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ValueFigures {
    /// The entries of maps and counters.
    pub entries: u64,
    /// The removals that are still kept.
    pub removals: u64,
    /// The bytes of both, and of the writers.
    pub bytes: u64,
    /// The writes of this node.
    pub writes: u64,
    /// The entries that comparisons have brought, and not rumors.
    pub repaired: u64,
}

/// A write, as a rumor or a comparison brings it to another member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ValueWrite {
    /// What was written to.
    pub key: Key,
    /// What was written.
    pub entry: Entry,
    /// When the writer's [era](crate::group::Era) began, in microseconds since 1970.
    pub era: u64,
}

/// A map or a counter in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listed {
    /// The name.
    pub name: String,
    /// The sum, if it is a counter.
    pub sum: Option<i64>,
    /// The keys of a map, or the processes that have added to a counter.
    pub entries: u64,
    /// What these count towards the limits.
    pub bytes: u64,
}

/// The maps and counters of a group, as one member holds them.
#[derive(Debug)]
pub struct Replica {
    pub(super) writer: u64,
    written: u64,
    era: Era,
    /// The latest stamp among the dropped entries of each bucket. Other members may still hold these, and a write has to replace them.
    dropped: BTreeMap<u16, u64>,
    pub(super) buckets: BTreeMap<u16, Bucket>,
    /// Contains the dot of every entry.
    pub(super) seen: Seen,
    /// The id of the share that this writer adds to, for each counter in which it has one.
    pub(super) own_shares: BTreeMap<Text, u64>,
    /// When a member was last known to have failed.
    last_absence: Duration,
    /// The watchers of each map, by their ids.
    watchers: BTreeMap<Text, BTreeMap<u64, Watcher<Text, Packed>>>,
    last_id: u64,
    woken: Vec<u64>,
    /// `None` if the replica is not saved.
    unsaved: Option<Unsaved>,
    pub(super) figures: ValueFigures,
    /// The entries and their bytes, by name and by whether that is a counter.
    sizes: BTreeMap<(Text, bool), (u64, u64)>,
    of_node: Allowance,
    /// For how long removals are kept, if that is known.
    removal_time: Option<Duration>,
    /// What a refusal says of the largest values, and since when. Finding them takes long if there are many.
    largest: Option<(Duration, String)>,
}

impl Replica {
    /// Returns a replica with what was saved, if it is one that is saved. No other replica may ever have had this `writer`.
    pub fn new(writer: u64, saved: Option<Saved>) -> Replica {
        let seen = Default::default();
        let mut replica = Replica {
            writer,
            written: 0,
            era: Era::default(),
            dropped: BTreeMap::new(),
            buckets: Default::default(),
            seen,
            own_shares: BTreeMap::new(),
            last_absence: Duration::ZERO,
            watchers: Default::default(),
            last_id: 0,
            woken: Default::default(),
            unsaved: None,
            figures: Default::default(),
            sizes: BTreeMap::new(),
            of_node: Allowance::new(usize::MAX),
            removal_time: None,
            largest: None,
        };
        if let Some(Saved { entries, seen }) = saved {
            for (key, entry) in entries {
                replica.apply(key, entry, EntryMetadata { came: Duration::ZERO, era: UnixMicros::ZERO });
            }
            replica.see(&seen);
            replica.unsaved = Some(Unsaved::default());
        }
        replica
    }

    /// Counts the values towards a bound for all groups of the node. Writes of other members can exceed it by [`MOST_BYTES`].
    #[must_use]
    pub fn within(mut self, of_node: &Allowance) -> Replica {
        self.of_node = of_node.share();
        self.of_node.set(self.figures.bytes as usize);
        self
    }

    /// States for how long removals are kept, so that a refusal can say when their room returns.
    #[must_use]
    pub const fn keeping_removals(mut self, time: Duration) -> Replica {
        self.removal_time = Some(time);
        self
    }

    /// Drops everything, because the group was deleted, and goes on as another writer.
    pub fn clear(&mut self, writer: u64) {
        self.drop_all(self.keys_where(None, |_, _, _| true));
        self.dropped.clear();
        self.writer = writer;
        self.written = 0;
        self.seen = Seen::default();
        if let Some(unsaved) = &mut self.unsaved {
            *unsaved = Unsaved { is_cleared: true, ..Unsaved::default() };
        }
    }

    /// Notes the eras of saved entries, by their dots.
    pub fn restore_eras(&mut self, eras: &BTreeMap<Dot, u64>) {
        for (entry, arrival) in self.buckets.values_mut().flat_map(|bucket| bucket.entries.values_mut()) {
            if let Some(era) = eras.get(&entry.dot) {
                arrival.era = UnixMicros::new(*era);
            }
        }
    }

    /// Makes further writes belong to an era, and drops what was written before its deletion. Other members may not have seen that.
    pub fn set_era(&mut self, era: Era) {
        if std::mem::replace(&mut self.era, era).deleted < era.deleted {
            self.drop_all(self.keys_where(None, |_, _, metadata| self.is_before_deletion(metadata.era)));
        }
    }

    /// Returns whether an era began before the group was deleted.
    pub(super) fn is_before_deletion(&self, era: UnixMicros) -> bool {
        !era.is_zero() && era.get() < self.era.deleted
    }

    /// Returns when the era began in which the entry with a key was written, in microseconds since 1970, or 0 if that is not known.
    pub fn era_of(&self, key: &Key) -> u64 {
        let held = self.buckets.get(&key.bucket()).and_then(|bucket| bucket.entries.get(key));
        held.map_or(0, |(_, arrival)| arrival.era.get())
    }

    /// Returns the watchers that have something to take.
    pub fn woken(&mut self) -> &mut Vec<u64> {
        &mut self.woken
    }

    /// Returns what the replica holds and has counted.
    pub fn figures(&self) -> ValueFigures {
        ValueFigures { bytes: self.bytes() as u64, ..self.figures }
    }

    fn bytes(&self) -> usize {
        self.figures.bytes as usize + ENTRY_BYTES * self.seen.0.len()
    }

    /// Returns the entry with a key, which can be a removal.
    pub fn entry(&self, key: &Key) -> Option<&Entry> {
        self.buckets.get(&key.bucket())?.entries.get(key).map(|(entry, _)| entry)
    }

    /// Returns the dots that the replica has seen.
    pub fn seen(&self) -> &Seen {
        &self.seen
    }

    /// Returns whether anything has yet to be saved.
    pub fn has_unsaved(&self) -> bool {
        self.unsaved.as_ref().is_some_and(|unsaved| *unsaved != Unsaved::default())
    }

    /// Returns what has changed since the last call.
    pub fn take_unsaved(&mut self) -> Unsaved {
        self.unsaved.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Returns the value of a key.
    pub fn get(&self, map: &Text, key: &Text) -> Option<&Packed> {
        self.entry(&Key(map.clone(), Slot::Key(key.clone())))?.live()
    }

    /// Returns the entries of a map, in the order of their keys.
    pub fn entries(&self, map: &Text) -> Vec<(Text, Packed)> {
        let keys = Key(map.clone(), Slot::Key(Text::default()))..Key(map.clone(), Slot::Share(0));
        let read = |(Key(_, slot), (entry, _)): (&Key, &(Entry, EntryMetadata))| match slot {
            Slot::Key(key) => Some((key.clone(), entry.live()?.clone())),
            Slot::Share(_) | Slot::Removal(_) => None,
        };
        let mut entries: Vec<_> =
            self.buckets.values().flat_map(|bucket| bucket.entries.range(keys.clone())).filter_map(read).collect();
        entries.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        entries
    }

    /// Iterates over the maps and counters from a name on, in the order of their names.
    pub fn list(&self, first: &str) -> impl Iterator<Item = Listed> + use<'_> {
        self.sizes.range((Text::from(first), false)..).map(|((name, is_counter), (entries, bytes))| Listed {
            name: name.to_string(),
            sum: is_counter.then(|| self.count(name)),
            entries: *entries,
            bytes: *bytes,
        })
    }

    /// Iterates over the values of all maps and counters after a key, in an order that depends only on their keys. A counter comes once,
    /// without a value and with the highest slot.
    pub fn after<'a>(&'a self, last: Option<&'a Key>) -> impl Iterator<Item = (Key, Option<&'a Packed>)> + use<'a> {
        let first = last.map_or(0, Key::bucket);
        let mut counter = None;
        let entries = self.buckets.range(first..).flat_map(move |(index, bucket)| {
            let start = match last {
                Some(last) if *index == first => Excluded(last),
                _ => Unbounded,
            };
            bucket.entries.range((start, Unbounded))
        });
        entries.filter_map(move |(key, (entry, _))| match key.1 {
            Slot::Key(_) => Some((key.clone(), Some(entry.live()?))),
            Slot::Share(_) => {
                entry.live()?;
                (counter.replace(&key.0) != Some(&key.0)).then(|| (Key(key.0.clone(), Slot::Share(u64::MAX)), None))
            }
            Slot::Removal(_) => None,
        })
    }

    /// Sets or removes a key. `time_of_day` is in microseconds since 1970. Returns the write, for the other members.
    ///
    /// # Errors
    /// [`BadArgument`](crate::call::ErrorKind::BadArgument) if a part is too long, and [`CallError::over_limit`] past [`MOST_BYTES`]. Nothing has changed then.
    pub fn set(
        &mut self,
        now: Duration,
        time_of_day: u64,
        map: &Text,
        key: Text,
        value: Option<Packed>,
    ) -> Result<ValueWrite, CallError> {
        let value = value.unwrap_or_else(|| bytes::Bytes::new().into());
        self.write(now, UnixMicros::new(time_of_day), Key(map.clone(), Slot::Key(key)), value)
    }

    pub(super) fn next_dot(&self) -> Dot {
        Dot { writer: self.writer, number: self.written + 1 }
    }

    /// Makes a write that replaces the entry of a key.
    pub(super) fn write(
        &mut self,
        now: Duration,
        time_of_day: UnixMicros,
        key: Key,
        value: Packed,
    ) -> Result<ValueWrite, CallError> {
        key.check_sizes(value.bytes().len())?;
        let entry = Entry { dot: self.next_dot(), stamp: time_of_day.get().max(self.earliest_stamp(now, &key)), value };
        if self.entry(&key).is_some_and(|held| (held.stamp, held.dot) >= (entry.stamp, entry.dot)) {
            let why = "a faulty member has given this key the highest possible time, so no write can replace it; use another key";
            return Err(CallError::limit_exceeded(why));
        }
        self.check_room(&key, &entry, 0).map_err(|why| self.with_advice(now, why))?;
        Ok(self.commit(now, key, entry.stamp, entry.value))
    }

    /// Makes a write that has been checked.
    pub(super) fn commit(&mut self, now: Duration, key: Key, stamp: u64, value: Packed) -> ValueWrite {
        let entry = Entry { dot: self.next_dot(), stamp, value };
        self.written = entry.dot.number;
        self.figures.writes += 1;
        self.apply(key.clone(), entry.clone(), EntryMetadata { came: now, era: UnixMicros::new(self.era.began) });
        ValueWrite { key, entry, era: self.era.began }
    }

    /// Checks that there is room for so many further entries of a counter.
    pub(super) fn check_room_for_shares(
        &mut self,
        now: Duration,
        counter: &Text,
        count: usize,
    ) -> Result<(), CallError> {
        if count == 0 {
            return Ok(());
        }
        let added = count * (ENTRY_BYTES + counter.len() + AMOUNT_BYTES);
        self.check_room_for(added, 0).map_err(|why| self.with_advice(now, why))
    }

    /// Adds to a refusal which values are the largest, and when removing them helps.
    fn with_advice(&mut self, now: Duration, mut refusal: CallError) -> CallError {
        self.largest.take_if(|(since, _)| now >= *since + Duration::from_secs(1));
        let (_, largest) = self.largest.get_or_insert_with(|| {
            let mut sizes = Vec::from_iter(&self.sizes);
            sizes.sort_by_key(|(_, (_, bytes))| Reverse(*bytes));
            let describe = |((name, is_counter), (_, bytes)): (&(Text, bool), &(u64, u64))| {
                let name = String::from_iter(name.chars().take(80));
                format!("the {} {name:?} ({bytes} bytes)", if *is_counter { "counter" } else { "map" })
            };
            let named = Vec::from_iter(sizes.into_iter().take(MAX_NAMES_IN_REFUSAL).map(describe)).join(", ");
            (now, if named.is_empty() { named } else { format!(". The largest here: {named}") })
        });
        let time = self.removal_time.map_or_else(String::new, |time| format!(" after {} s", time.as_secs()));
        let removals = self.figures.removals;
        refusal.message += &format!(
            "{largest}. A removal frees the value at once, and the name, the key and {ENTRY_BYTES} bytes{time} (--retained-age); \
             {removals} removals are waiting for that"
        );
        refusal
    }

    /// Returns the earliest stamp that replaces the entry of a key. If that is ahead of the clock, writes that do not see each other are still
    /// ordered by their time, because this rises with the age of the entry. It rises at half the rate, so that the clock catches up.
    fn earliest_stamp(&self, now: Duration, key: &Key) -> u64 {
        let held = self.buckets.get(&key.bucket()).and_then(|bucket| bucket.entries.get(key));
        let held = held.map(|(entry, arrival)| {
            entry.stamp.saturating_add(now.saturating_sub(arrival.came).as_micros() as u64 / 2)
        });
        held.max(self.dropped.get(&key.bucket()).copied()).map_or(0, |stamp| stamp.saturating_add(1))
    }

    fn check_room(&self, key: &Key, entry: &Entry, excess: usize) -> Result<(), CallError> {
        let added = entry.bytes(key);
        let is_no_larger = self.entry(key).is_some_and(|replaced| replaced.bytes(key) >= added);
        // the removal of a share takes the room of that share
        if is_no_larger || self.has_share_of(key) {
            return Ok(());
        }
        self.check_room_for(added, excess)
    }

    /// Returns whether the replica holds the share that the key of a removal names.
    fn has_share_of(&self, key: &Key) -> bool {
        key.removed_share().is_some_and(|share| self.entry(&share).is_some_and(|entry| entry.live().is_some()))
    }

    fn check_room_for(&self, added: usize, excess: usize) -> Result<(), CallError> {
        let bounds = [
            ("the group", self.bytes(), MOST_BYTES, "remove some keys or counters"),
            (
                "all groups of this node",
                self.of_node.held(),
                self.of_node.most(),
                "remove some keys or counters, or raise --max-values",
            ),
        ];
        match bounds.into_iter().find(|(_, held, most, _)| held + added > most.saturating_add(excess)) {
            Some((of, held, most, remedy)) => {
                let most = most + excess;
                Err(CallError::over_limit(format!(
                    "the values of {of} take {held} of {most} bytes, and this one needs {added}; {remedy}"
                )))
            }
            None => Ok(()),
        }
    }

    /// Takes a write of another member. Returns whether it was new. A write from before the last deletion is only marked as seen.
    ///
    /// # Errors
    /// [`CallError::over_limit`] past twice [`MOST_BYTES`]. The write does not count as seen then.
    pub fn merge(&mut self, now: Duration, ValueWrite { key, entry, era }: ValueWrite) -> Result<bool, CallError> {
        if self.seen.contains(entry.dot) {
            return Ok(false);
        }
        let arrival = EntryMetadata { came: now, era: UnixMicros::new(era) };
        if self.is_before_deletion(arrival.era) {
            self.see_range(entry.dot.writer, entry.dot.number, entry.dot.number);
            return Ok(false);
        }
        self.check_room(&key, &entry, MOST_BYTES)?;
        self.apply(key, entry, arrival);
        Ok(true)
    }

    fn apply(&mut self, key: Key, entry: Entry, arrival: EntryMetadata) {
        self.see_range(entry.dot.writer, entry.dot.number, entry.dot.number);
        let is_replaced = self.entry(&key).is_some_and(|held| (held.stamp, held.dot) >= (entry.stamp, entry.dot));
        if is_replaced || self.is_removed(&key, entry.stamp) {
            return;
        }
        if let Some(share) = key.removed_share()
            && self.entry(&share).is_some_and(|held| held.stamp <= entry.stamp)
        {
            self.replace(share, None);
        }
        self.replace(key, Some((entry, arrival)));
    }

    pub(super) fn see(&mut self, seen: &Seen) {
        for (writer, ranges) in &seen.0 {
            for (first, last) in ranges {
                self.see_range(*writer, *first, *last);
            }
        }
    }

    fn see_range(&mut self, writer: u64, first: u64, last: u64) {
        if self.seen.insert(writer, first, last)
            && let Some(unsaved) = &mut self.unsaved
        {
            unsaved.writers.insert(writer);
        }
    }

    /// The only place that changes an entry.
    fn replace(&mut self, key: Key, entry: Option<(Entry, EntryMetadata)>) {
        if let (Slot::Key(slot), Some(watchers)) = (&key.1, self.watchers.get_mut(&key.0)) {
            let value = entry.as_ref().and_then(|(entry, _)| entry.live());
            for (reader, watcher) in watchers {
                self.woken.extend(watcher.note(slot.clone(), value.cloned()).then_some(*reader));
            }
        }
        if let Some(unsaved) = &mut self.unsaved {
            unsaved.keys.insert(key.clone());
        }
        if entry.is_none() && self.own_shares.get(&key.0).is_some_and(|id| key.1 == Slot::Share(*id)) {
            self.own_shares.remove(&key.0);
        }
        let index = key.bucket();
        let figures = &mut self.figures;
        let bucket = self.buckets.entry(index).or_default();
        let former = bucket.entries.remove(&key);
        for (entry, sign) in
            [(&former, -1), (&entry, 1)].into_iter().filter_map(|(held, sign)| Some((&held.as_ref()?.0, sign)))
        {
            bucket.hash ^= entry.dot.hash();
            figures.bytes = figures.bytes.saturating_add_signed(sign * entry.bytes(&key) as i64);
            let count = if entry.is_removal(&key) { &mut figures.removals } else { &mut figures.entries };
            *count = count.saturating_add_signed(sign);
            if !entry.is_removal(&key) {
                let name = (key.0.clone(), matches!(key.1, Slot::Share(_)));
                let (entries, bytes) = self.sizes.entry(name.clone()).or_default();
                *entries = entries.saturating_add_signed(sign);
                *bytes = bytes.saturating_add_signed(sign * entry.bytes(&key) as i64);
                if *entries == 0 {
                    self.sizes.remove(&name);
                }
            }
        }
        self.of_node.set(figures.bytes as usize);
        bucket.entries.extend(entry.map(|entry| (key, entry)));
        if bucket.entries.is_empty() {
            self.buckets.remove(&index);
        }
    }

    /// Returns the keys of some entries of one bucket, or of all.
    pub(super) fn keys_where(
        &self,
        bucket: Option<u16>,
        is_meant: impl Fn(&Key, &Entry, EntryMetadata) -> bool,
    ) -> Vec<Key> {
        let buckets = self.buckets.range(bucket.unwrap_or(0)..=bucket.unwrap_or(u16::MAX));
        let entries = buckets.flat_map(|(_, bucket)| &bucket.entries);
        entries.filter(|(key, (entry, metadata))| is_meant(key, entry, *metadata)).map(|(key, _)| key.clone()).collect()
    }

    /// Drops entries. Their dots stay seen.
    pub(super) fn drop_all(&mut self, keys: Vec<Key>) {
        for key in keys {
            let stamp = self.entry(&key).map_or(0, |entry| entry.stamp);
            self.dropped.entry(key.bucket()).and_modify(|latest| *latest = stamp.max(*latest)).or_insert(stamp);
            self.replace(key, None);
        }
    }

    /// Notes that a member has failed and is not forgotten. It may hold a later total of a share than the one that was removed.
    pub fn note_absence(&mut self, now: Duration) {
        self.last_absence = now;
    }

    /// Drops the removals that came this long ago. Until then, a removal also wins over earlier writes that its replica had not seen.
    ///
    /// That of a share stays as long as the share does. It also stays for as long after the last [absence](Replica::note_absence), unless
    /// removals take much of the room. Those whose stamps are ahead of the time of day stay, so that a wrong stamp raises those of no
    /// other key. `time_of_day` is in microseconds since 1970.
    pub fn forget_removals(&mut self, now: Duration, age: Duration, time_of_day: u64) {
        if self.figures.removals == 0 {
            return;
        }
        let live: u64 = self.sizes.values().map(|(_, bytes)| bytes).sum();
        let has_room = (self.figures.bytes - live) as usize <= MOST_BYTES.min(self.of_node.most()) / ROOM_FOR_ABSENT;
        let expired = self.keys_where(None, |key, entry, EntryMetadata { came, .. }| {
            let since = if has_room && matches!(key.1, Slot::Removal(_)) { came.max(self.last_absence) } else { came };
            entry.is_removal(key)
                && now.saturating_sub(since) >= age
                && entry.stamp <= time_of_day
                && !self.has_share_of(key)
        });
        self.drop_all(expired);
    }

    /// Adds a watcher of a map, which first learns the entries that there are. Returns its id.
    pub fn watch(&mut self, map: &Text) -> u64 {
        self.last_id += 1;
        let watcher = Watcher::new(self.entries(map));
        self.watchers.entry(map.clone()).or_default().insert(self.last_id, watcher);
        self.last_id
    }

    /// Removes a watcher.
    pub fn unwatch(&mut self, map: &str, id: u64) {
        if self.watchers.get_mut(map).is_some_and(|watchers| watchers.remove(&id).is_some() && watchers.is_empty()) {
            self.watchers.remove(map);
        }
    }

    /// Takes what a watcher has yet to learn.
    pub fn take_change(&mut self, map: &str, id: u64) -> Option<Difference<Text, Packed>> {
        self.watchers.get_mut(map)?.get_mut(&id)?.take()
    }
}
