//! [`Records`]: one copy of what is known of each node, for all that refer to it.

use std::{borrow::Borrow, cmp::Ordering, collections::BTreeSet, fmt, ops::Deref, sync::Arc};

use crate::{identity::Nid, sync::Mutex};

/// Something immutable that is known of one node.
pub(crate) trait OfNode {
    fn key(&self) -> &Nid;
}

/// A pointer to such a thing. It compares by the key alone, so that a set of them is a map that takes a word for each node.
#[derive(Debug)]
pub(crate) struct SharedRecord<T>(Arc<T>);

impl<T> SharedRecord<T> {
    pub(crate) fn new(record: T) -> SharedRecord<T> {
        SharedRecord(Arc::new(record))
    }

    pub(crate) fn is(&self, other: &SharedRecord<T>) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl<T> Clone for SharedRecord<T> {
    fn clone(&self) -> SharedRecord<T> {
        SharedRecord(self.0.clone())
    }
}

impl<T> Deref for SharedRecord<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: OfNode> Borrow<Nid> for SharedRecord<T> {
    fn borrow(&self) -> &Nid {
        self.key()
    }
}

impl<T: OfNode> Ord for SharedRecord<T> {
    fn cmp(&self, other: &SharedRecord<T>) -> Ordering {
        self.key().cmp(other.key())
    }
}

impl<T: OfNode> PartialOrd for SharedRecord<T> {
    fn partial_cmp(&self, other: &SharedRecord<T>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: OfNode> PartialEq for SharedRecord<T> {
    fn eq(&self, other: &SharedRecord<T>) -> bool {
        self.key() == other.key()
    }
}

impl<T: OfNode> Eq for SharedRecord<T> {}

/// The latest record of each node. Clones share them. This affects nothing but the use of memory.
pub(crate) struct Records<T>(Arc<Mutex<Latest<T>>>);

struct Latest<T> {
    records: BTreeSet<SharedRecord<T>>,
    /// How many were in use when the others were last dropped.
    used: usize,
}

impl<T> Default for Records<T> {
    fn default() -> Records<T> {
        Records(Arc::new(Mutex::new(Latest { records: BTreeSet::new(), used: 0 })))
    }
}

impl<T> Clone for Records<T> {
    fn clone(&self) -> Records<T> {
        Records(self.0.clone())
    }
}

impl<T> fmt::Debug for Records<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Records")
    }
}

impl<T: OfNode + PartialEq> Records<T> {
    /// Returns a pointer to an equal record, which is this one if there is none yet.
    pub(crate) fn share(&self, record: T) -> SharedRecord<T> {
        let Latest { records, used } = &mut *self.0.lock();
        if let Some(known) = records.get(record.key()).filter(|known| ***known == record) {
            return known.clone();
        }
        if records.len() > 2 * *used {
            records.retain(|known| Arc::strong_count(&known.0) > 1);
            *used = records.len();
        }
        let record = SharedRecord::new(record);
        records.replace(record.clone());
        record
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl OfNode for (Nid, u32) {
        fn key(&self) -> &Nid {
            &self.0
        }
    }

    #[test]
    fn equal_records_are_one_and_unused_ones_are_dropped() {
        let records = Records::default();
        let key = |number: u32| Nid::of_json(&number.to_string());
        let first = records.share((key(0), 1));
        assert!(records.clone().share((key(0), 1)).is(&first));
        let later = records.share((key(0), 2));
        for number in 1..1_000 {
            drop(records.share((key(number), 1)));
        }
        assert!(records.share((key(0), 2)).is(&later) && first.1 == 1);
        assert!(records.0.lock().records.len() < 8);
    }
}
