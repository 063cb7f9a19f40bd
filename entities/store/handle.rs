//! [`Store`]: a backend, and its clock.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::SystemTime,
};

use super::{
    backend::{Backend, StoreError},
    clock::Clock,
    memory::MemoryStore,
};

/// Where entities are kept. Clones share the connections.
#[derive(Clone)]
pub struct Store(Arc<Opened>);

struct Opened {
    backend: Box<dyn Backend>,
    id: u64,
    clock: Clock,
    /// How many hosts use it.
    uses: AtomicUsize,
}

/// What hosts compare of their stores.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    pub id: u64,
    pub place: Option<[u64; 2]>,
}

/// One host's use of a store.
pub(crate) struct Use(Option<Store>);

impl Use {
    /// Returns the store if this was its last use.
    fn release(&mut self) -> Option<Store> {
        self.0.take().filter(|store| store.0.uses.fetch_sub(1, SeqCst) == 1)
    }

    pub(crate) async fn end(mut self) -> Result<(), StoreError> {
        let Some(store) = self.release() else { return Ok(()) };
        store.backend().close_connections().await
    }
}

impl Drop for Use {
    fn drop(&mut self) {
        self.release();
    }
}

impl Store {
    /// Opens a store, and creates its tables if it has none. This needs a tokio runtime.
    ///
    /// | URL | store | feature |
    /// |---|---|---|
    /// | `sqlite:shop.db` | a file, for the processes of one machine | `sqlite`, on by default |
    /// | `postgres://user:password@host/database` | PostgreSQL, for clusters; it takes the options and the variables of libpq | `postgres` |
    /// | `memory:` | a new [`MemoryStore`], for tests | |
    ///
    /// # Errors
    /// If the URL is none of these, the store cannot be reached, or its tables are those of a later release.
    pub async fn open(url: &str) -> Result<Store, StoreError> {
        let (scheme, rest) = url.trim().split_once(':').unwrap_or_default();
        match (scheme, rest) {
            #[cfg(feature = "sqlite")]
            ("sqlite", path) => Ok(Store::new(super::sqlite::Sqlite::open(path.trim_prefix("//")).await?)),
            #[cfg(feature = "postgres")]
            ("postgres" | "postgresql", _) => Ok(Store::new(super::postgres::Postgres::open(url.trim()).await?)),
            ("memory", _) => {
                let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                Ok(Store::new(MemoryStore::new(time.as_nanos() as u64)))
            }
            #[allow(unreachable_patterns, reason = "it is for the features that are off")]
            ("sqlite" | "postgres" | "postgresql", _) => {
                let feature = scheme.trim_suffix("ql");
                Err(StoreError::new(format!("this store needs the feature `{feature}` of chinwag-entities")))
            }
            // the URL is not quoted, because it can have a password
            _ => Err(StoreError::new(
                "the URL of a store begins with sqlite:, postgres:// or memory:, as in sqlite:shop.db",
            )),
        }
    }

    /// Makes a store of any backend.
    pub fn new(backend: impl Backend) -> Store {
        let id = backend.id();
        let clock = Clock::default();
        let uses = AtomicUsize::new(0);
        Store(Arc::new(Opened { backend: Box::new(backend), id, clock, uses }))
    }

    /// Upgrades tables of version 1 to version 2, and does nothing to later ones. Hosts of this release go on meanwhile. **Hosts of a release
    /// that knows only version 1 can neither commit nor start afterwards,** and there is no way back.
    ///
    /// # Errors
    /// If the store cannot be reached or is locked, the role does not own the tables, or the backend has no version 2.
    pub async fn upgrade(&self) -> Result<(), StoreError> {
        self.backend()
            .upgrade_tables()
            .await
            .map_err(|why| StoreError::new(format!("the store was not upgraded: {why}")))
    }

    /// Returns the backend, for tools and tests.
    pub fn backend(&self) -> &dyn Backend {
        &*self.0.backend
    }

    pub(crate) fn is_upgraded(&self) -> bool {
        self.backend().tables_version() > 1
    }

    pub(crate) fn identity(&self) -> Identity {
        let place = self.backend().place();
        Identity { id: if place.is_some() { self.backend().id() } else { self.0.id }, place }
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.0.clock
    }

    pub(crate) fn begin_use(&self) -> Use {
        self.0.uses.fetch_add(1, SeqCst);
        Use(Some(self.clone()))
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store({:016x})", self.0.id)
    }
}
