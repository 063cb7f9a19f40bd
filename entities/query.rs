//! The messages of *queries*: calls that any host answers from the store, without the queue of a key. They change no row.
//!
//! | method | message | answer |
//! |---|---|---|
//! | `@keys` | [`ListKeys`] | [`Page`] |
//! | `@inspect` | | the state, the alarm and the waiting messages of the key |
//! | `@observe` | [`Observe`] | [`Observed`] |
//! | `@renew` | [`Renew`] | the token of each key |

use std::time::Duration;

use chinwag::NodeAddr;
use serde::{Deserialize, Serialize};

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
