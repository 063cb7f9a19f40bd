//! [`KeyStore`]: what keeps the states of keys outside their hosts. The crate `chinwag-entities` implements it on its stores.

use std::{pin::Pin, sync::Arc};

use chinwag_protocol::{call::CallError, value::Value};
use tokio::time::Instant;

type Operation<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// What is stored of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The actor as JSON. It is `None` before the first save, and after a deletion.
    pub state: Option<Arc<str>>,
    /// The [version](crate::placement::keys::PerKey::state_version) of the state.
    pub version: u32,
    /// When the alarm fires.
    pub alarm: Option<Instant>,
}

/// The row of a key, which only one instance can write from now on.
#[derive(Debug)]
pub struct Claim {
    /// What the row has.
    pub snapshot: Snapshot,
    /// The writer that has last saved or deleted the state, or that has made the row. A claim alone does not change it.
    pub last_saver: u64,
    /// Writes the row.
    pub row: Box<dyn KeyRow>,
}

/// Why a snapshot is not known to be stored.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SaveError {
    /// Another instance has claimed the row.
    #[error("a later instance has taken its state over")]
    Outranked,
    /// An operator has changed or deleted the row.
    #[error("an operator has changed or deleted its state")]
    Edited,
    /// The store does not take this snapshot.
    #[error("{0}")]
    Refused(String),
    /// The store may take it later, or may have taken it.
    #[error("{0}")]
    Failed(String),
}

/// The row of one instance.
pub trait KeyRow: std::fmt::Debug {
    /// Tells the row how this host writes the stored state before any change, so that it can keep the fields that the host does not know.
    fn note_loaded(&mut self, json: Arc<str>);

    /// Replaces the row, and returns once that is durable.
    fn write<'a>(&'a mut self, snapshot: &'a Snapshot) -> Operation<'a, Result<(), SaveError>>;
}

/// The stored states of one name. [`PerKey::stored_in`](crate::placement::keys::PerKey::stored_in) takes it. Each method but `serve` ends within a few seconds.
pub trait KeyStore: Send + Sync + 'static {
    /// Does the store's own work on the node's thread. It is dropped when the node no longer hosts the name.
    fn serve(&self) -> Operation<'_, ()>;

    /// Loads a row, and takes it from any earlier instance. `writer` tells this instance from all others.
    fn claim(self: Arc<Self>, key: &str, writer: u64) -> Operation<'static, Result<Claim, String>>;

    /// Returns some of the keys whose alarms are due. Further calls go round all of them.
    fn due(&self) -> Operation<'_, Result<Vec<String>, String>>;

    /// Answers an operator's `@keys`, `@inspect` or `@delete`.
    fn answer<'a>(&'a self, method: &'a str, message: Value) -> Operation<'a, Result<Value, CallError>>;

    /// Ends the host's use of the store, after its last key.
    fn close(&self) -> Operation<'_, ()>;
}
