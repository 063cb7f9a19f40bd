//! What a reader has yet to learn of a changing map.

use std::collections::BTreeMap;

/// An entry whose value differs from what the reader knew.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference<K, V> {
    /// The reader did not know the key.
    Added(K, V),
    /// The key has another value.
    Changed(K, V),
    /// The key is gone. It had this value.
    Removed(K, V),
}

/// The differences between a map and what one reader knows of it.
///
/// A reader that falls behind skips values that have been replaced since. It therefore needs no queue that could overflow, and always
/// arrives at the present map.
#[derive(Debug)]
pub(crate) struct Watcher<K, V> {
    known: BTreeMap<K, V>,
    /// The value that the reader has yet to learn, and its place in `order`.
    pending: BTreeMap<K, (u64, Option<V>)>,
    order: BTreeMap<u64, K>,
    places: u64,
}

impl<K: Clone + Ord, V: Clone + PartialEq> Watcher<K, V> {
    /// Returns the watcher of a reader that has yet to learn these entries.
    pub(crate) fn new(entries: impl IntoIterator<Item = (K, V)>) -> Watcher<K, V> {
        let mut watcher =
            Watcher { known: Default::default(), pending: Default::default(), order: Default::default(), places: 0 };
        for (key, value) in entries {
            watcher.note(key, Some(value));
        }
        watcher
    }

    /// Notes the present value of a key. Returns whether the reader had nothing to learn until now.
    pub(crate) fn note(&mut self, key: K, value: Option<V>) -> bool {
        let was_idle = self.order.is_empty();
        // a key keeps its place, so that one that changes all the time still gets its turn
        let place = self.pending.remove(&key).map_or(self.places, |(place, _)| place);
        self.places += 1;
        if self.known.get(&key) == value.as_ref() {
            self.order.remove(&place);
            return false;
        }
        self.order.insert(place, key.clone());
        self.pending.insert(key, (place, value));
        was_idle
    }

    /// Takes the oldest difference.
    pub(crate) fn take(&mut self) -> Option<Difference<K, V>> {
        let (_, key) = self.order.pop_first()?;
        Some(match self.pending.remove(&key)?.1 {
            Some(value) if self.known.insert(key.clone(), value.clone()).is_some() => Difference::Changed(key, value),
            Some(value) => Difference::Added(key, value),
            None => {
                let last = self.known.remove(&key)?;
                Difference::Removed(key, last)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(crate::properties::seeded(256))]

        #[test]
        fn a_reader_of_any_speed_arrives_at_the_present_map(steps in prop::collection::vec((0..5_u8, any::<Option<bool>>(), any::<bool>()), 0..60)) {
            let (mut map, mut read, mut watcher) = (BTreeMap::new(), BTreeMap::new(), Watcher::new([]));
            let mut apply = |difference: Difference<u8, bool>| match difference {
                Difference::Added(key, value) => assert_eq!(read.insert(key, value), None),
                Difference::Changed(key, value) => assert_eq!(read.insert(key, value), Some(!value)),
                Difference::Removed(key, value) => assert_eq!(read.remove(&key), Some(value)),
            };
            for (key, value, reads) in steps {
                map.remove(&key);
                map.extend(value.map(|value| (key, value)));
                watcher.note(key, value);
                prop_assert!(watcher.pending.len() <= map.len() + watcher.known.len());
                reads.then(|| watcher.take()).flatten().into_iter().for_each(&mut apply);
            }
            std::iter::from_fn(|| watcher.take()).for_each(&mut apply);
            prop_assert_eq!(read, map);
        }
    }
}
