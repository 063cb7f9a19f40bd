//! The memory that a node spends on clients that are slow: bodies that have not arrived completely, and answers that have not been
//! read.
//!
//! ```text
//! open(client)            a connection begins to need memory
//! set(entry, bytes)       it needs this much      -> the entries that have to give way, if there is no room
//! settle(entry, bytes)    the body is complete, and its call is under way: it no longer gives way
//! close(entry)
//! ```
//!
//! If nothing gave way, a few clients that begin a large body and then stop would block everybody else. Past the bound, an entry
//! for which nothing has moved for [`STALLED`] gives way. If there is none, the largest entry of the client that holds the most
//! gives way, if that client holds more than the one that asks. A client with a small body is therefore served whatever the
//! others do.
//!
//! Settled entries cannot give way, so they are admitted by shares: a client leaves as much free as it holds. An eighth of the memory is
//! kept for the entries that can give way.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::call::Client;

/// The time after which an entry for which nothing has moved counts as stalled. This is a guess: a packet that is lost three times in
/// a row arrives in time.
pub const STALLED: Duration = Duration::from_secs(2);

/// The memory that slow clients take.
///
/// ```
/// use chinwag_protocol::{backlog::Backlog, call::Client};
/// use std::time::Duration;
///
/// let client = |last| Client::at(Some(([10, 0, 0, last], 80).into()));
/// let (mut backlog, now) = (Backlog::new(100), Duration::ZERO);
/// let large = backlog.open(client(1), now);
/// assert_eq!(backlog.set(large, 90, now), Ok(vec![]));
/// // the client that holds the most gives way
/// let small = backlog.open(client(2), now);
/// assert_eq!(backlog.set(small, 20, now), Ok(vec![large]));
/// ```
#[derive(Debug)]
pub struct Backlog {
    most: usize,
    held: usize,
    entries: BTreeMap<Entry, BacklogShare>,
    last: u64,
}

/// A body or an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry(u64);

#[derive(Clone, Copy, Debug)]
struct BacklogShare {
    client: Client,
    bytes: usize,
    /// When the entry last changed.
    moved: Duration,
    settled: bool,
}

/// There is no room for an entry, or it has given way to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

impl Backlog {
    /// Creates a backlog of at most `most` bytes.
    pub const fn new(most: usize) -> Backlog {
        Backlog { most, held: 0, entries: BTreeMap::new(), last: 0 }
    }

    /// Adds an entry of no bytes.
    pub fn open(&mut self, client: Client, now: Duration) -> Entry {
        self.last += 1;
        let entry = Entry(self.last);
        self.entries.insert(entry, BacklogShare { client, bytes: 0, moved: now, settled: false });
        entry
    }

    /// Sets how much an entry holds. Returns the entries that have given way to it, which hold nothing any more.
    ///
    /// # Errors
    /// [`Full`], and the entry holds what it held before.
    pub fn set(&mut self, entry: Entry, bytes: usize, now: Duration) -> Result<Vec<Entry>, Full> {
        let Some(own) = self.entries.get(&entry).copied() else { return Err(Full) };
        let held = self.held - own.bytes + bytes;
        let mut gone = Vec::new();
        if held > self.most && bytes > own.bytes {
            gone = self.give_way(entry, own.client, held - self.most, bytes - own.bytes, now).ok_or(Full)?;
        }
        for gone in &gone {
            self.close(*gone);
        }
        self.held = self.held - own.bytes + bytes;
        self.entries.insert(entry, BacklogShare { bytes, moved: now, ..own });
        Ok(gone)
    }

    /// Finds entries that hold `wanted` bytes together and give way to an entry that grows by `growth`.
    fn give_way(
        &self,
        entry: Entry,
        client: Client,
        wanted: usize,
        growth: usize,
        now: Duration,
    ) -> Option<Vec<Entry>> {
        let mut movable: BTreeMap<Entry, BacklogShare> = self
            .entries
            .iter()
            .filter(|(other, held)| **other != entry && !held.settled)
            .map(|(k, v)| (*k, *v))
            .collect();
        let mut of_clients: BTreeMap<Client, usize> = BTreeMap::new();
        for held in self.entries.values() {
            *of_clients.entry(held.client).or_default() += held.bytes;
        }
        let own = of_clients.get(&client).copied().unwrap_or(0) + growth;
        let mut stalled: BTreeSet<(Duration, Entry)> = movable
            .iter()
            .filter(|(_, held)| held.moved + STALLED <= now)
            .map(|(entry, held)| (held.moved, *entry))
            .collect();
        let mut gone = Vec::new();
        let mut freed = 0;
        while freed < wanted {
            let next = match stalled.pop_first() {
                Some((_, stalled)) => stalled,
                None => {
                    let of = |held: &BacklogShare| of_clients.get(&held.client).copied().unwrap_or(0);
                    let (largest, held) = movable.iter().max_by_key(|(_, held)| (of(held), held.bytes))?;
                    if of(held) <= own {
                        return None;
                    }
                    *largest
                }
            };
            let held = movable.remove(&next)?;
            if let Some(of_client) = of_clients.get_mut(&held.client) {
                *of_client -= held.bytes;
            }
            if held.bytes > 0 {
                freed += held.bytes;
                gone.push(next);
            }
        }
        Some(gone)
    }

    /// Sets how much an entry holds, and makes it stay until it is closed. Returns the entries that have given way to it.
    ///
    /// # Errors
    /// [`Full`] if there is no room, or if the client already has its share. Nothing has changed then.
    pub fn settle(&mut self, entry: Entry, bytes: usize, now: Duration) -> Result<Vec<Entry>, Full> {
        let client = self.entries.get(&entry).ok_or(Full)?.client;
        let room = self.most - self.most / 8;
        // the entries are counted only if they can matter
        if self.held + bytes > room / 2 {
            let others =
                || self.entries.iter().filter(|(other, held)| held.settled && **other != entry).map(|(_, held)| held);
            let settled: usize = others().map(|held| held.bytes).sum();
            let own: usize = others().filter(|held| held.client == client).map(|held| held.bytes).sum();
            // the first entry may be larger than a share, or the largest bodies would never be admitted
            let left_free = if settled == 0 { 0 } else { own + bytes };
            if settled + bytes + left_free > room {
                return Err(Full);
            }
        }
        let gone = self.set(entry, bytes, now)?;
        self.entries.entry(entry).and_modify(|held| held.settled = true);
        Ok(gone)
    }

    /// Removes an entry. An entry that is gone already is ignored.
    pub fn close(&mut self, entry: Entry) {
        if let Some(held) = self.entries.remove(&entry) {
            self.held -= held.bytes;
        }
    }

    /// Returns how many bytes are held.
    pub const fn held(&self) -> usize {
        self.held
    }

    /// Returns how many bytes may be held.
    pub const fn most(&self) -> usize {
        self.most
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::ZERO;

    fn client(number: u8) -> Client {
        Client::at(Some(([127, 0, 0, 1], u16::from(number) + 1).into()))
    }

    fn hold(backlog: &mut Backlog, number: u8, bytes: usize) -> Entry {
        let entry = backlog.open(client(number), NOW);
        assert_eq!(backlog.set(entry, bytes, NOW), Ok(vec![]));
        entry
    }

    #[test]
    fn many_large_entries_leave_room_for_a_small_one_of_another_client() {
        let mut backlog = Backlog::new(32 * 8);
        let large: Vec<Entry> = (0..32).map(|number| hold(&mut backlog, number, 8)).collect();
        let small = backlog.open(client(100), NOW);
        let gone = backlog.set(small, 2, NOW).unwrap();
        assert!(gone.len() == 1 && large.contains(&gone[0]));
        // the one that gave way has nothing more to say
        assert_eq!(backlog.set(gone[0], 1, NOW), Err(Full));
        // an entry that would hold as much as the others is refused while they make progress
        let equal = backlog.open(client(101), NOW);
        assert_eq!(backlog.set(equal, 15, NOW), Err(Full));
    }

    #[test]
    fn what_has_stalled_for_longest_gives_way_first() {
        let mut backlog = Backlog::new(32);
        let entries: Vec<Entry> = (0..4).map(|number| hold(&mut backlog, number, 8)).collect();
        let late = NOW + STALLED;
        assert_eq!(backlog.set(entries[0], 8, late), Ok(vec![]));
        let another = backlog.open(client(9), late);
        assert_eq!(backlog.set(another, 16, late), Ok(vec![entries[1], entries[2]]));
        assert_eq!(backlog.held(), 32);
    }

    #[test]
    fn a_client_with_many_entries_gives_way_to_one_with_few() {
        let mut backlog = Backlog::new(16);
        let of_one: Vec<Entry> = (0..8).map(|_| hold(&mut backlog, 1, 2)).collect();
        let other = backlog.open(client(2), NOW);
        for bytes in 1..=8 {
            let gone = backlog.set(other, bytes, NOW).unwrap();
            assert!(gone.iter().all(|gone| of_one.contains(gone)));
        }
        // both hold as much now
        assert_eq!(backlog.set(other, 9, NOW), Err(Full));
        assert_eq!(backlog.held(), 16);
    }

    #[test]
    fn a_settled_entry_stays() {
        let mut backlog = Backlog::new(8);
        let settled = hold(&mut backlog, 1, 7);
        assert_eq!(backlog.settle(settled, 7, NOW), Ok(vec![]));
        let other = backlog.open(client(2), NOW);
        assert_eq!(backlog.set(other, 2, NOW + 2 * STALLED), Err(Full));
        backlog.close(settled);
        assert_eq!(backlog.set(other, 8, NOW), Ok(vec![]));
        assert_eq!((backlog.held(), backlog.most()), (8, 8));
        // less than before always fits
        assert_eq!(backlog.set(other, 0, NOW), Ok(vec![]));
        assert_eq!(backlog.held(), 0);
    }

    #[test]
    fn settled_entries_leave_room_to_other_clients_and_to_smaller_entries() {
        let mut backlog = Backlog::new(256);
        let mut settles = |number, bytes| {
            let entry = backlog.open(client(number), NOW);
            backlog.settle(entry, bytes, NOW).is_ok()
        };
        assert_eq!((0..32).filter(|_| settles(1, 8)).count(), 14);
        assert_eq!((2..34).filter(|number| settles(*number, 8)).count(), 13);
        assert!(settles(50, 4));
        hold(&mut backlog, 51, 32);
    }
}
