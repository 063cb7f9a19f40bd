//! Where entities are kept: SQLite, PostgreSQL, memory, or a [`Backend`] of your own.

mod backend;
mod contract;
mod handle;
mod memory;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "postgres")]
mod postgres_tls;
#[cfg(feature = "sqlite")]
mod sqlite;

pub use self::{
    backend::{Backend, Change, DueRow, DueRows, Pending, Row, StoreError},
    contract::check_backend,
    handle::Store,
    memory::MemoryStore,
};
