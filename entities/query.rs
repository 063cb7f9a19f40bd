//! The messages of *queries*: calls that any host answers from the store, without the queue of a key. They change no row.
//!
//! | method | message | answer |
//! |---|---|---|
//! | `@keys` | [`ListKeys`] | [`Page`] |
//! | `@inspect` | | the state, the alarm and the waiting messages of the key |
//! | `@observe` | [`Observe`] | [`Observed`] |
//! | `@renew` | [`Renew`] | the token of each key |

use std::time::Duration;

use chinwag::{CallError, ErrorKind, NodeAddr};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    store::ListedKey,
    wire::{bad_argument, check_name, read_plain},
};

/// The most rows that a host reads for one page.
pub(crate) const MAX_LISTED: usize = 1_000;

/// The most keys of a [`Renew`]. Their JSON fits into a message even if each byte is escaped.
pub(crate) const MAX_RENEWED: usize = 256;

/// How often a node renews its watches. A sender needs 2 s to leave a silent host, so a watcher is at most 3 s behind.
pub(crate) const RENEW_PERIOD: Duration = Duration::from_millis(750);

/// The method by which a host tells a watching node which keys it has written.
pub(crate) const CHANGED: &str = "changed";

/// Returns the name of the offer that has that method.
pub(crate) fn watcher_name(kind: &str) -> String {
    format!("{kind}.watcher")
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub(crate) struct ListKeys {
    pub prefix: String,
    pub after: Option<String>,
    pub most: Option<usize>,
}

impl ListKeys {
    /// Returns the lowest key that the page can have, and how many rows it covers.
    pub(crate) fn range(&self) -> Result<(String, usize), CallError> {
        let after = self.after.clone().unwrap_or_default();
        let most = self.most.unwrap_or(MAX_LISTED);
        for (what, text) in [("prefix", &self.prefix), ("key", &after)].into_iter().filter(|(_, text)| !text.is_empty())
        {
            check_name(what, text)?;
        }
        if !(1..=MAX_LISTED).contains(&most) {
            return Err(bad_argument(format!("a page has 1 to {MAX_LISTED} keys, not {most}")));
        }
        // no key has a NUL, so none is between these two
        Ok(((after + "\u{1}").max(self.prefix.clone()), most))
    }

    /// Makes the page from what the store has listed.
    pub(crate) fn page(&self, kind: &str, rows: Option<Vec<ListedKey>>) -> Result<Page, CallError> {
        let Some(mut rows) = rows else {
            let why = format!("the store of {kind} cannot list keys, because its backend does not implement list_keys");
            return Err(CallError::new(ErrorKind::Unsupported, why));
        };
        rows.retain(|row| row.key.starts_with(&self.prefix));
        let is_full = rows.len() >= self.most.unwrap_or(MAX_LISTED);
        let next = rows.last().filter(|_| is_full).map(|last| last.key.clone());
        Ok(Page { keys: rows.into_iter().filter(|row| row.has_state).map(|row| row.key).collect(), next })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Page {
    /// Deleted entities are left out, so even an empty page need not be the last.
    pub keys: Vec<String>,
    /// The `after` of the next page, unless this is the last.
    pub next: Option<String>,
}

/// Asks for the answer of a message on the committed state, and for a notification when the key is written.
#[derive(Serialize, Deserialize)]
pub(crate) struct Observe {
    pub watcher: NodeAddr,
    pub method: String,
    pub body: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Observed {
    pub token: Option<i64>,
    /// A hash of the state. The token also changes with writes that leave the state alone.
    pub state: u64,
    /// The answer of the message, as JSON.
    pub answer: String,
}

/// Asks for the tokens of keys, and for further notifications.
#[derive(Serialize, Deserialize)]
pub(crate) struct Renew {
    pub watcher: NodeAddr,
    pub keys: Vec<String>,
}

/// A stored text. It is not parsed and written again, which would round wide integers.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum Shown {
    Json(Box<RawValue>),
    Text(String),
}

impl Shown {
    /// An operator needs to see a damaged text most of all.
    pub(crate) fn of(text: &str) -> Shown {
        let json = read_plain(text).ok().and_then(|_| RawValue::from_string(text.to_owned()).ok());
        json.map_or_else(|| Shown::Text(text.to_owned()), Shown::Json)
    }
}
