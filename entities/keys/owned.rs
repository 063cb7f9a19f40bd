//! [`OwnedRow`]: the row of a key, as one instance writes it.
//!
//! An instance begins by writing the row with its own number as the writer, and each write expects the token of the last one. So an earlier
//! instance can no longer write. A write that is not taken may follow one of this instance whose outcome was unknown. The row then has a
//! token that this instance has drawn.

use std::{fmt, sync::Arc, time::Duration};

use chinwag::{
    actors::extension::mix,
    actors::offer::{Claim, KeyRow, SaveError, Snapshot},
};
use futures_util::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::rows::Rows;
use crate::{
    store::{Row, StoreError, Written},
    unknown_fields::{Kept, Texts},
    wire::{check_name, check_size},
};

/// How often a write is tried while the row is locked or changes. A guess.
const MAX_ATTEMPTS: usize = 8;

/// For how many milliseconds a row without a state and an alarm stays. A guess: far longer than an instance takes for its first save.
const EMPTY_ROW_TIME: i64 = 3_600_000;

/// Keeps the fields of a stored state that its actor does not know.
pub(super) type KeepFields = fn(&Texts<'_>) -> Kept;

/// The column `calls` of the row of a key.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Header {
    pub version: u32,
    /// Who has last claimed the row, and who has last changed its state.
    writer: u64,
    saver: u64,
    /// Whether that was an operator.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
}

impl Header {
    pub(super) fn of(row: &Row) -> Result<Header, StoreError> {
        serde_json::from_str(&row.calls).map_err(|why| StoreError::new(format!("its row is damaged: {why}")))
    }
}

/// Who claims a row.
#[derive(Clone, Copy)]
pub(super) enum Claimant {
    Instance,
    /// An operator, who deletes what the row has.
    Operator,
}

pub(super) struct OwnedRow {
    rows: Arc<Rows>,
    keep: KeepFields,
    key: Arc<str>,
    header: Header,
    /// The last token that the row is known to have had, how many this instance has drawn, and how many when a write was last confirmed.
    token: Option<i64>,
    drawn: u64,
    confirmed: u64,
    /// The alarm by the clocks of the host and of the store. Each conversion makes it a little later.
    alarm: Option<(Instant, i64)>,
    /// The state that was loaded with its version, and how this host writes it. It is kept only if the two differ.
    loaded: Option<(u32, Arc<str>)>,
    rewritten: Option<Arc<str>>,
}

impl OwnedRow {
    pub(super) async fn claim(
        rows: Arc<Rows>,
        keep: KeepFields,
        key: Arc<str>,
        writer: u64,
        claimant: Claimant,
    ) -> Result<Claim, StoreError> {
        check_name("key", &key).map_err(|why| StoreError::new(why.message))?;
        rows.learn_time().await?;
        let header = Header::default();
        let mut owned = OwnedRow {
            rows,
            keep,
            key,
            header,
            token: None,
            drawn: 0,
            confirmed: 0,
            alarm: None,
            loaded: None,
            rewritten: None,
        };
        let mut first_writer = None;
        for _ in 0..MAX_ATTEMPTS {
            let found = owned.rows.load(&owned.key).await?;
            owned.token = found.as_ref().map(|row| row.token);
            let (before, Row { state, alarm, .. }) = match (found, claimant) {
                (Some(row), Claimant::Instance) => (Header::of(&row)?, row),
                (None, Claimant::Instance) => (Header { saver: writer, ..Header::default() }, Row::default()),
                (_, Claimant::Operator) => {
                    (Header { saver: writer, deleted: true, ..Header::default() }, Row::default())
                }
            };
            // this host may have been frozen since its first attempt
            if *first_writer.get_or_insert(before.writer) != before.writer {
                return Err(StoreError::new(SaveError::Outranked));
            }
            owned.header = Header { writer, ..before };
            let loaded = state.as_deref().map(Arc::from);
            match owned.commit(state, alarm).await? {
                Written::Yes => {}
                Written::Refused(why) => return Err(why),
                Written::No => continue,
            }
            let delay =
                |time: i64| Duration::from_millis(time.saturating_sub(owned.rows.store.clock().now()).max(0) as u64);
            owned.alarm = alarm.and_then(|time| Some((Instant::now().checked_add(delay(time))?, time)));
            owned.loaded = loaded.clone().map(|json| (before.version, json));
            let snapshot =
                Snapshot { state: loaded, version: before.version, alarm: owned.alarm.map(|(time, _)| time) };
            return Ok(Claim { snapshot, last_saver: before.saver, row: Box::new(owned) });
        }
        Err(StoreError::new("its row is locked, or another instance keeps writing it"))
    }

    async fn commit(&mut self, state: Option<String>, alarm: Option<i64>) -> Result<Written, StoreError> {
        self.drawn += 1;
        let token = self.token_of(self.drawn);
        let calls = serde_json::to_string(&self.header).map_err(StoreError::new)?;
        let expires = (state.is_none() && alarm.is_none()).then(|| self.rows.store.clock().now() + EMPTY_ROW_TIME);
        let row = Row { token, state, calls, outbox: None, alarm, due: alarm, expires };
        let written = self.rows.commit(&self.key, self.token, Arc::new(row)).await?;
        if matches!(written, Written::Yes) {
            self.token = Some(token);
            self.confirmed = self.drawn;
        }
        Ok(written)
    }

    fn token_of(&self, write: u64) -> i64 {
        (mix(self.header.writer.wrapping_add(write)) >> 1) as i64
    }

    fn has_drawn(&self, token: i64) -> bool {
        (self.confirmed..=self.drawn).any(|write| self.token_of(write) == token)
    }

    /// Returns the JSON to store, which has the fields that only a later version of the program knows.
    fn with_unknown_fields(&mut self, version: u32, after: &str) -> String {
        let (Some((loaded_version, stored)), Some(before)) = (&self.loaded, &self.rewritten) else {
            return after.to_owned();
        };
        let kept =
            if *loaded_version == version { (self.keep)(&Texts { stored, before, after }) } else { Kept::AsWritten };
        match kept {
            Kept::Merged(json) => return json,
            Kept::AsWritten => {}
            Kept::Refused(field) => log::warn!(
                target: "chinwag::keys",
                "the key {:?} of {} loses its field {field:?}, which this host does not know, because the value around it has changed",
                self.key, self.rows.kind
            ),
        }
        self.loaded = None;
        self.rewritten = None;
        after.to_owned()
    }

    async fn save(&mut self, snapshot: &Snapshot) -> Result<(), SaveError> {
        let failed = |why: StoreError| SaveError::Failed(why.to_string());
        let state = snapshot.state.as_deref().map(|json| self.with_unknown_fields(snapshot.version, json));
        check_size("it", state.as_deref().unwrap_or_default()).map_err(|why| SaveError::Refused(why.message))?;
        if self.alarm.map(|(time, _)| time) != snapshot.alarm {
            let clock = self.rows.store.clock();
            self.alarm = snapshot.alarm.map(|time| (time, clock.after(time.saturating_duration_since(Instant::now()))));
        }
        let writer = self.header.writer;
        self.header = Header { version: snapshot.version, writer, saver: writer, deleted: false };
        for _ in 0..MAX_ATTEMPTS {
            match self.commit(state.clone(), self.alarm.map(|(_, time)| time)).await.map_err(failed)? {
                Written::Yes => return Ok(()),
                Written::Refused(why) => return Err(SaveError::Refused(why.to_string())),
                Written::No => {}
            }
            let row = self.rows.load(&self.key).await.map_err(failed)?;
            match row.and_then(|row| Some((Header::of(&row).ok()?, row.token))) {
                Some((_, token)) if self.has_drawn(token) => self.token = Some(token),
                Some((header, _)) if header.deleted || header.writer == writer => return Err(SaveError::Edited),
                _ => return Err(SaveError::Outranked),
            }
        }
        Err(SaveError::Failed("its row is locked".to_owned()))
    }
}

impl KeyRow for OwnedRow {
    fn note_loaded(&mut self, json: Arc<str>) {
        self.loaded.take_if(|(_, stored)| *stored == json);
        self.rewritten = self.loaded.is_some().then_some(json);
    }

    fn write<'a>(&'a mut self, snapshot: &'a Snapshot) -> LocalBoxFuture<'a, Result<(), SaveError>> {
        Box::pin(self.save(snapshot))
    }
}

impl fmt::Debug for OwnedRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OwnedRow({} {:?})", self.rows.kind, self.key)
    }
}
