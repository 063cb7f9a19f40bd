//! [`Store`]: a backend, and its clock.

use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::SystemTime,
};

use tokio::time::Instant;

use super::{
    backend::{Backend, StoreError},
    memory::MemoryStore,
};

/// Where entities are kept. Clones share the connections.
#[derive(Clone)]
pub struct Store(Arc<Opened>);

struct Opened {
    backend: Box<dyn Backend>,
    id: String,
    /// The last time that the store has stated, and when. The time of day of a host can be wrong, so hosts do not use it.
    clock: Mutex<(i64, Instant)>,
}

impl Store {
    /// Opens a store, and creates its tables if it has none. This needs a tokio runtime.
    ///
    /// | URL | store | feature |
    /// |---|---|---|
    /// | `sqlite:shop.db` | a file, for the processes of one machine | `sqlite`, on by default |
    /// | `postgres://user:password@host/database` | PostgreSQL, for clusters; `sslmode=verify-full` and `sslrootcert=FILE` work as in libpq | `postgres` |
    /// | `memory:` | a new [`MemoryStore`], for tests | |
    ///
    /// # Errors
    /// If the URL is none of these, the store cannot be reached, or its tables are those of a later release.
    pub async fn open(url: &str) -> Result<Store, StoreError> {
        let (scheme, rest) = url.trim().split_once(':').unwrap_or_default();
        match (scheme, rest) {
            #[cfg(feature = "sqlite")]
            ("sqlite", path) => {
                Ok(Store::new(super::sqlite::Sqlite::open(path.strip_prefix("//").unwrap_or(path)).await?))
            }
            #[cfg(feature = "postgres")]
            ("postgres" | "postgresql", _) => Ok(Store::new(super::postgres::Postgres::open(url.trim()).await?)),
            ("memory", _) => {
                let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                Ok(Store::new(MemoryStore::new(time.as_nanos() as u64)))
            }
            #[allow(unreachable_patterns, reason = "it is for the features that are off")]
            ("sqlite" | "postgres" | "postgresql", _) => {
                let feature = scheme.strip_suffix("ql").unwrap_or(scheme);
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
        let (id, clock) = (format!("{:016x}", backend.id()), Mutex::new((0, Instant::now())));
        Store(Arc::new(Opened { backend: Box::new(backend), id, clock }))
    }

    /// Returns the backend, for tools and tests.
    pub fn backend(&self) -> &dyn Backend {
        &*self.0.backend
    }

    pub(crate) fn id(&self) -> &str {
        &self.0.id
    }

    pub(crate) fn set_clock(&self, now: i64) {
        *self.0.clock.lock().unwrap_or_else(PoisonError::into_inner) = (now, Instant::now());
    }

    /// Returns the time of the store in milliseconds since 1970.
    pub(crate) fn now(&self) -> i64 {
        let (stated, at) = *self.0.clock.lock().unwrap_or_else(PoisonError::into_inner);
        stated + at.elapsed().as_millis() as i64
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store({})", self.0.id)
    }
}
