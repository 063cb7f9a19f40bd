//! [`Backing`]: a [`Store`](crate::Store) as the host of keys uses it.

use std::sync::Arc;

use chinwag::{
    CallError, ErrorKind, Value,
    actors::extension::{Mutex, mix},
    actors::offer::{Claim, KeyStore},
};
use futures_util::future::{LocalBoxFuture, join};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::time::sleep;

use super::{
    owned::{Claimant, Header, KeepFields, OwnedRow},
    rows::{DUE_PAGE, Rows},
};
use crate::{
    query::{ListKeys, Shown},
    store::{DueRow, MAX_PURGED, PURGE_PERIOD, StoreError, Use},
    wire::{INSPECT, KEYS, bad_argument, brief, check_name, read_plain},
};

pub(super) struct Backing {
    rows: Arc<Rows>,
    keep: KeepFields,
    /// The last due row of the page before.
    last_due: Mutex<Option<DueRow>>,
    in_use: Mutex<Option<Use>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with a key")]
struct OfKey {
    key: String,
}

/// What `@inspect` answers. A key has no messages in its row.
#[derive(Serialize)]
struct Inspection {
    alarm: Option<i64>,
    messages: [(); 0],
    now: i64,
    state: Option<Shown>,
    version: Option<u32>,
}

impl Backing {
    pub(super) fn new(rows: Rows, keep: KeepFields) -> Backing {
        Backing { rows: Arc::new(rows), keep, last_due: Mutex::default(), in_use: Mutex::default() }
    }

    async fn purge(&self) {
        let Rows { store, kind, .. } = &*self.rows;
        loop {
            sleep(PURGE_PERIOD).await;
            // the search for alarms reports a store that fails
            while self.rows.ask(store.backend().purge(kind, MAX_PURGED)).await.is_ok_and(|count| count >= MAX_PURGED) {}
        }
    }

    async fn list(&self, asked: ListKeys) -> Result<Value, CallError> {
        let Rows { store, kind, .. } = &*self.rows;
        let (from, most) = asked.range()?;
        let rows = self.rows.ask(store.backend().list_keys(kind, &from, most)).await.map_err(unserved)?;
        Ok(Value::from_serialize(&asked.page(kind, rows)?)?)
    }

    async fn inspect(&self, key: Arc<str>) -> Result<Value, CallError> {
        let row = self.rows.load(&key).await.map_err(unserved)?;
        let inspection = row.filter(|row| row.state.is_some() || row.alarm.is_some()).map(|row| Inspection {
            alarm: row.alarm,
            messages: [],
            now: self.rows.store.clock().now(),
            state: row.state.as_deref().map(Shown::of),
            version: Header::of(&row).ok().map(|header| header.version),
        });
        let unwritten = |why: &dyn std::fmt::Display| CallError::new(ErrorKind::BadAnswer, brief(why));
        read_plain(&serde_json::to_string(&inspection).map_err(|why| unwritten(&why))?).map_err(|why| unwritten(&why))
    }

    async fn delete(&self, key: Arc<str>) -> Result<Value, CallError> {
        let writer = mix(self.rows.store.clock().now() as u64);
        OwnedRow::claim(self.rows.clone(), self.keep, key, writer, Claimant::Operator).await.map_err(unserved)?;
        Ok(Value::Null)
    }
}

fn unserved(why: StoreError) -> CallError {
    CallError::new(ErrorKind::Interrupted, why.to_string())
}

fn read<T: DeserializeOwned>(message: Value) -> Result<T, CallError> {
    message.deserialize().map_err(|why| bad_argument(format!("the message: {why}")))
}

impl KeyStore for Backing {
    fn serve(&self) -> LocalBoxFuture<'_, ()> {
        *self.in_use.lock() = Some(self.rows.store.begin_use());
        Box::pin(async {
            join(self.rows.serve(), self.purge()).await;
        })
    }

    fn claim(self: Arc<Backing>, key: &str, writer: u64) -> LocalBoxFuture<'static, Result<Claim, String>> {
        let claiming = OwnedRow::claim(self.rows.clone(), self.keep, key.into(), writer, Claimant::Instance);
        Box::pin(async { claiming.await.map_err(|why| why.to_string()) })
    }

    fn due(&self) -> LocalBoxFuture<'_, Result<Vec<String>, String>> {
        Box::pin(async {
            let after = self.last_due.lock().take();
            let rows = self.rows.due(after.as_ref()).await.map_err(|why| why.to_string())?;
            *self.last_due.lock() = rows.get(DUE_PAGE - 1).cloned();
            Ok(rows.into_iter().map(|row| row.key).collect())
        })
    }

    fn answer<'a>(&'a self, method: &'a str, message: Value) -> LocalBoxFuture<'a, Result<Value, CallError>> {
        Box::pin(async move {
            if method == KEYS {
                return self.list(read::<Option<ListKeys>>(message)?.unwrap_or_default()).await;
            }
            let OfKey { key } = read(message)?;
            check_name("key", &key)?;
            if method == INSPECT { self.inspect(key.into()).await } else { self.delete(key.into()).await }
        })
    }

    fn close(&self) -> LocalBoxFuture<'_, ()> {
        let in_use = self.in_use.lock().take();
        Box::pin(async move {
            let Some(in_use) = in_use else { return };
            if let Err(why) = self.rows.ask(Box::pin(in_use.end())).await {
                log::warn!(target: "chinwag::keys", "the store of {} is not closed: {why}", self.rows.kind);
            }
        })
    }
}
