//! [`Snapshot`]: a committed row that was read without the queue of its key. The readers of one batch share it.

use std::{cell::OnceCell, collections::BTreeMap, rc::Rc, sync::Arc};

use sha2::{Digest, Sha256};

use super::{setup::Setup, status::STORE};
use crate::{
    batches::LOAD_BYTES,
    outbox::Outbox,
    record::version_of,
    store::{Row, StoreError},
};

#[derive(Default)]
pub(super) struct Snapshot {
    pub row: Option<Row>,
    outbox: OnceCell<serde_json::Result<Outbox>>,
    hash: OnceCell<u64>,
}

impl Snapshot {
    /// Reads the rows of the first keys. A key can be there many times.
    pub(super) async fn load(setup: &Setup, keys: &[Arc<str>]) -> Result<Vec<Rc<Snapshot>>, StoreError> {
        let mut places = BTreeMap::new();
        let is_new = |key: &&Arc<str>| {
            let next = places.len();
            *places.entry(Arc::clone(key)).or_insert(next) == next
        };
        let distinct: Vec<Arc<str>> = keys.iter().filter(is_new).cloned().collect();
        let rows =
            setup.ask(STORE, setup.store.backend().load_within(&setup.sender.kind, &distinct, LOAD_BYTES)).await?;
        let snapshots: Vec<_> = rows.into_iter().map(|row| Rc::new(Snapshot { row, ..Snapshot::default() })).collect();
        Ok(keys.iter().map_while(|key| snapshots.get(places[key]).cloned()).collect())
    }

    pub(super) fn state(&self) -> Option<&str> {
        self.row.as_ref()?.state.as_deref()
    }

    pub(super) fn hash_of_state(&self) -> u64 {
        // the same JSON can mean something else in another version
        let version = || self.row.as_ref().and_then(|row| version_of(row).ok()).filter(|version| *version > 0);
        let hash = || {
            let hash = Sha256::new_with_prefix(self.state().unwrap_or_default());
            hash.chain_update(version().map(|version| format!(" {version}")).unwrap_or_default()).finalize()
        };
        *self.hash.get_or_init(|| hash().iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte)))
    }

    pub(super) fn outbox(&self) -> Result<&Outbox, &serde_json::Error> {
        self.outbox.get_or_init(|| Outbox::read(self.row.as_ref().and_then(|row| row.outbox.as_deref()))).as_ref()
    }
}
