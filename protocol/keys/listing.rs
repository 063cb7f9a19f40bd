//! Lists the running keys of all hosts, and finds the busiest ones.
//!
//! A key can leave one host after that has answered, and reach another one before that has. So a page takes two rounds:
//!
//! ```text
//! Mark   each host says how many keys it has given away
//! List   each host names the keys that it holds, and those that it has given away since its mark
//! ```
//!
//! A key that runs throughout is held by some host between the rounds, and that host names it. A page counts only if the hosts have stayed
//! the same.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::names::MAX_KEY_BYTES;
use crate::value::Text;

/// The most keys of a page.
pub const MAX_PAGE_KEYS: usize = 1_000;

/// How many keys a list of the busiest ones has by each measure.
const BUSIEST_KEYS: usize = 10;

/// How many given keys a host remembers. A guess: more than a drain moves between two rounds.
const MAX_DEPARTURES: usize = 8_192;

/// The keys that a page is asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub struct KeyRange {
    /// What each key begins with.
    pub prefix: Text,
    /// The last key of the page before.
    pub after: Option<Text>,
    /// The most keys of the page.
    pub most: usize,
}

impl Default for KeyRange {
    fn default() -> KeyRange {
        KeyRange { prefix: Text::default(), after: None, most: MAX_PAGE_KEYS }
    }
}

impl KeyRange {
    /// Checks the limits.
    ///
    /// # Errors
    /// The limit that it breaks.
    pub fn check(&self) -> Result<(), String> {
        if !(1..=MAX_PAGE_KEYS).contains(&self.most) {
            return Err(format!("a page has 1 to {MAX_PAGE_KEYS} keys, not {}", self.most));
        }
        let fits = self.after.iter().chain([&self.prefix]).all(|text| text.len() <= MAX_KEY_BYTES);
        fits.ok_or_else(|| format!("a key has at most {MAX_KEY_BYTES} bytes"))
    }

    /// Returns the lowest key that it can contain, or the one before.
    pub(super) fn start(&self) -> &Text {
        self.after.as_ref().map_or(&self.prefix, |after| after.max(&self.prefix))
    }

    /// Returns the first keys that are in the range, each once and in order.
    pub fn first_of(&self, keys: impl IntoIterator<Item = Text>) -> Vec<Text> {
        let contains = |key: &Text| key.starts_with(self.prefix.as_str()) && Some(key) > self.after.as_ref();
        BTreeSet::from_iter(keys.into_iter().filter(contains)).into_iter().take(self.most.min(MAX_PAGE_KEYS)).collect()
    }
}

/// A moment in the life of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListingMark {
    hosting: Option<u64>,
    departures: u64,
}

/// The last keys that a host has given to others.
#[derive(Debug, Default)]
pub(super) struct Departures {
    recent: VecDeque<Text>,
    total: u64,
}

impl Departures {
    pub(super) fn add(&mut self, key: Text) {
        if self.recent.len() == MAX_DEPARTURES {
            self.recent.pop_front();
        }
        self.recent.push_back(key);
        self.total += 1;
    }

    pub(super) const fn mark(&self, hosting: Option<u64>) -> ListingMark {
        ListingMark { hosting, departures: self.total }
    }

    /// Returns the keys that have left since a mark, unless some of them are forgotten.
    pub(super) fn since(&self, mark: ListingMark, hosting: Option<u64>) -> Option<impl Iterator<Item = &Text>> {
        let count = usize::try_from(self.total.checked_sub(mark.departures)?).ok()?;
        let first = self.recent.len().checked_sub(count).filter(|_| mark.hosting == hosting)?;
        Some(self.recent.range(first..))
    }
}

/// How busy the instance of a key is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyLoad {
    /// The key.
    pub key: Text,
    /// The messages that have come per second since the host was last asked.
    pub per_second: u64,
    /// The messages that wait in its mailbox, or for their answers.
    pub waiting: u64,
}

/// Returns the items with the most messages and those with the longest queues, by falling rate. Idle keys are left out.
pub fn busiest<T>(mut items: Vec<T>, load: impl Fn(&T) -> &KeyLoad) -> Vec<T> {
    items.retain(|item| load(item).per_second > 0 || load(item).waiting > 0);
    items.sort_by_key(|item| std::cmp::Reverse(load(item).waiting));
    let queued = items.iter().take(BUSIEST_KEYS).take_while(|item| load(item).waiting > 0).count();
    let mut ranked = Vec::from_iter(items.into_iter().enumerate());
    ranked.sort_by_key(|(_, item)| std::cmp::Reverse(load(item).per_second));
    let kept =
        ranked.into_iter().enumerate().filter(|(by_rate, (by_queue, _))| *by_rate < BUSIEST_KEYS || *by_queue < queued);
    kept.map(|(_, (_, item))| item).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_refused_once_a_departure_is_forgotten_or_the_hosting_has_changed() {
        let mut departures = Departures::default();
        let mark = departures.mark(Some(1));
        for _ in 0..MAX_DEPARTURES {
            departures.add("k".into());
        }
        assert_eq!(departures.since(mark, Some(1)).map(Iterator::count), Some(MAX_DEPARTURES));
        assert!(departures.since(mark, Some(2)).is_none());
        departures.add("k".into());
        assert!(departures.since(mark, Some(1)).is_none());
    }

    #[test]
    fn a_key_that_hangs_is_among_the_busiest() {
        let load = |per_second, waiting| KeyLoad { key: Text::default(), per_second, waiting };
        let loads = (0..100).map(|rate| load(rate, 0)).chain([load(0, 7)]).collect();
        let expected = Vec::from_iter((90..100).rev().map(|rate| load(rate, 0)).chain([load(0, 7)]));
        assert_eq!(busiest(loads, |load| load), expected);
    }
}
