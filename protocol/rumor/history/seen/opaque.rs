//! [`OpaqueIds`]: the seen ids that have no number, as those of the reference.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

/// Ids with the births of their rumors. Most nodes never see one, so an empty set takes only a pointer.
#[derive(Clone, Debug, Default)]
pub(super) struct OpaqueIds<Time>(Option<Box<Indexes<Time>>>);

#[derive(Clone, Debug, Default)]
struct Indexes<Time> {
    by_id: BTreeMap<Arc<str>, Time>,
    by_birth: BTreeSet<(Time, Arc<str>)>,
}

impl<Time: Copy + Default + Ord> OpaqueIds<Time> {
    pub(super) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |indexes| indexes.by_id.len())
    }

    pub(super) fn birth(&self, id: &str) -> Option<Time> {
        self.0.as_ref()?.by_id.get(id).copied()
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.birth(id).is_some()
    }

    pub(super) fn earliest_birth(&self) -> Option<Time> {
        self.0.as_ref()?.by_birth.first().map(|(born, _)| *born)
    }

    /// Iterates over the ids after one of them.
    pub(super) fn after(&self, after: Bound<&Arc<str>>) -> impl Iterator<Item = &Arc<str>> {
        let range = self.0.as_ref().map(|indexes| indexes.by_id.range::<Arc<str>, _>((after, Bound::Unbounded)));
        range.into_iter().flatten().map(|(id, _)| id)
    }

    pub(super) fn insert(&mut self, id: Arc<str>, born: Time) {
        self.remove(&id);
        let indexes = self.0.get_or_insert_default();
        indexes.by_id.insert(id.clone(), born);
        indexes.by_birth.insert((born, id));
    }

    pub(super) fn remove(&mut self, id: &Arc<str>) {
        if let Some(indexes) = &mut self.0
            && let Some(born) = indexes.by_id.remove(id)
        {
            indexes.by_birth.remove(&(born, id.clone()));
        }
    }

    pub(super) fn pop_oldest(&mut self) -> Option<Arc<str>> {
        let indexes = self.0.as_mut()?;
        let (_, id) = indexes.by_birth.pop_first()?;
        indexes.by_id.remove(&id);
        Some(id)
    }
}
