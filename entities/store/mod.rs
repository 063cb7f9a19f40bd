//! Where entities are kept: SQLite, PostgreSQL, memory, or a [`Backend`] of your own.

mod backend;
mod clock;
mod contract;
mod handle;
mod memory;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "sqlite")]
mod sqlite;

pub use self::{
    backend::{
        Backend, Change, DueRow, DueRows, Entry, EntryChange, ListedKey, Pending, Row, StoreError, Write, Written,
    },
    contract::check_backend,
    handle::Store,
    memory::MemoryStore,
};
pub(crate) use self::{
    backend::{MAX_PURGED, PURGE_PERIOD, in_time, one_for_each},
    handle::{Identity, Use},
};
