//! [`Setup`]: what a host is made from, and how it uses its store.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use chinwag::{CallError, actors::extension::Mutex, actors::sharing::OpenTopics};

use super::status::{COMMITS, PURGES, STORE, Status, count};
use crate::{
    method::Method,
    migration::MigrationError,
    quota::Quota,
    record::State,
    resources::Resources,
    sender::Sender,
    store::{DueRow, DueRows, Identity, Pending, Store, StoreError, Use, in_time},
    wire::{Reply, brief, check_public},
};

pub(crate) struct Setup {
    /// The node's sender for this kind.
    pub sender: Arc<Sender>,
    pub store: Store,
    /// The version of the kind's state.
    pub version: u32,
    /// Finds out whether the kind can read a state that has no later version.
    pub check_state: fn(&State) -> Result<(), MigrationError>,
    pub methods: BTreeMap<&'static str, Method>,
    /// The methods that only entities may call.
    pub internal: BTreeSet<&'static str>,
    pub resources: Arc<Resources>,
    pub quota: Quota,
    pub idle: Duration,
    /// How long an id that a caller has chosen is kept at least.
    pub id_time: Duration,
    pub wakes_per_second: usize,
    pub status: Arc<Status>,
    /// `None` once the host has ended.
    pub in_use: Mutex<Option<(Use, OpenTopics)>>,
    /// What the host has said of its store, while it offers the kind.
    pub stated: Mutex<Option<Identity>>,
}

impl Setup {
    pub(crate) fn state(&self, identity: Option<Identity>) {
        *self.stated.lock() = identity;
    }

    /// Whether the store is no longer the one that the host has stated.
    pub(crate) fn is_replaced(&self) -> bool {
        self.stated.lock().is_some_and(|stated| stated != self.store.identity())
    }

    /// Refuses a method that only entities may call.
    pub(super) fn check_public(&self, method: &str) -> Result<(), CallError> {
        check_public(&self.internal, method)
    }

    /// Returns the reply that sends a call to another host, if its state has a later version than the kind has here.
    pub(super) fn refer(&self, key: &str, state: Option<&State>, may_have_run: bool) -> Option<Reply> {
        let later = state.map(|state| state.version).filter(|version| *version > self.version)?;
        let kind = &self.sender.kind;
        let own = self.version;
        let why = format!("the stored {kind} {key:?} has the version {later}, and this host knows only {own}");
        if !self.sender.hosts().can_read(later) {
            self.status.note("entities", format!("{why}, and no other host can read it"));
        }
        Some(Reply::Away { why, may_have_run, needs_version: Some(later) })
    }

    /// Ends the host's use of the store and of topics.
    pub(crate) async fn close(&self) -> Result<(), StoreError> {
        let Some((in_use, topics)) = self.in_use.lock().take() else { return Ok(()) };
        drop(topics);
        in_use.end().await
    }

    /// Waits for an operation of the store, and notes whether the store works.
    pub(super) async fn ask<T>(&self, subject: &'static str, operation: Pending<'_, T>) -> Result<T, StoreError> {
        if self.in_use.lock().is_none() {
            return Err(StoreError::new("the host has ended"));
        }
        let outcome = match in_time(operation).await {
            Ok(_) if self.is_replaced() => Err(StoreError::new("it has been replaced by another one")),
            outcome => outcome,
        };
        let outcome =
            outcome.map_err(|why| StoreError::new(format!("the store of {} fails: {}", self.sender.kind, brief(why))));
        match &outcome {
            Ok(_) if subject == COMMITS => {
                for subject in [COMMITS, PURGES] {
                    self.status.clear(subject);
                }
            }
            Ok(_) => self.status.clear(subject),
            Err(why) => {
                count(&self.status.counts.store_failures);
                self.status.note(subject, why.to_string());
            }
        }
        outcome
    }

    pub(crate) async fn list_due(&self, after: Option<&DueRow>, most: usize) -> Result<DueRows, StoreError> {
        let asked = self.sender.node.stopwatch();
        let due = self.ask(STORE, self.store.backend().due(&self.sender.kind, after, most)).await?;
        self.store.clock().note(due.now, asked);
        Ok(due)
    }
}
