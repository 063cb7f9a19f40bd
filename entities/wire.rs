//! What a sender and a host say to each other, and the limits that both check.

use std::{collections::BTreeSet, fmt::Display, time::Duration};

use chinwag::{
    CallError, ErrorKind, Limits, Named, NodeHandle, Value,
    protocol::wire::{DecodeError, decode_plain},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{finite::NonFinite, quota::Priority, trace::Trace};

/// The most bytes of a key, and of the id of a call.
pub const MAX_KEY_BYTES: usize = 512;

/// The most bytes of a state, a message or an answer, as JSON.
pub const MAX_BYTES: usize = 1 << 20;

/// The methods that every kind has. No message of an application has such a name.
pub(crate) const DELETE: &str = "@delete";
pub(crate) const WAKE: &str = "@wake";
pub(crate) const WAITING: &str = "@waiting";
pub(crate) const DROP: &str = "@drop";

/// The answer of [`WAKE`] if neither an alarm nor a delayed message was due.
pub(crate) const NO_TIMER: &str = "false";

/// The methods of [queries](crate::query).
pub(crate) const KEYS: &str = "@keys";
pub(crate) const INSPECT: &str = "@inspect";
pub(crate) const OBSERVE: &str = "@observe";
pub(crate) const RENEW: &str = "@renew";

/// The time that the handler of a one-way message has.
pub(crate) const LETTER_TIME: Duration = Duration::from_secs(20);

/// The epoch and the count of a [one-way message](crate::outbox).
pub(crate) type Number = [u64; 2];

/// Returns the name of the actor that hosts a kind. The plain name takes calls in JSON.
pub(crate) fn host_name(kind: &str) -> String {
    format!("{kind}.host")
}

/// A host offers a method of this name and the id of its store. The id thereby arrives together with the offer.
pub(crate) const STORE: &str = "store-";

/// A host offers a method of this name and the [place](crate::store::Backend::place) of its store, if that has one.
pub(crate) const PLACE: &str = "place-";

/// A host offers a method of this name and the version of its kind's state.
pub(crate) const VERSION: &str = "version-";

/// A call on an entity.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Envelope {
    pub key: String,
    pub method: String,
    /// The message, as JSON.
    pub body: String,
    pub number: CallNumber,
    /// The id by which the caller can repeat the call later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Whether a handler has made that id for a call that no caller can repeat later.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_brief_id: bool,
    /// Whether another attempt may have run, or may still run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_repeat: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cached: bool,
    /// Whether it has come in plain JSON.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_plain: bool,
    /// What its sender states. See [`priority`](Envelope::priority).
    #[serde(skip_serializing_if = "Priority::is_new")]
    pub priority: Priority,
    /// The entities that wait for this call, each as `kind/key`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<String>,
    /// How long the caller still waits, in milliseconds.
    pub left: u64,
    /// What makes this a one-way message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post: Option<Box<Post>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<Box<Trace>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Post {
    /// The sender, as `group/kind/key`.
    pub from: String,
    pub number: Option<Number>,
    /// The messages that follow it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more: Vec<Envelope>,
    /// The message that has to have run before, which the receiving host sets.
    #[serde(skip)]
    pub after: Option<Number>,
}

/// Identifies a call in all of its attempts, as `[sender, number, floor]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u64; 3]", into = "[u64; 3]")]
pub(crate) struct CallNumber {
    pub sender: u64,
    pub number: u64,
    /// The sender waits for no call on this key that has a lower number.
    pub floor: u64,
}

impl From<[u64; 3]> for CallNumber {
    fn from([sender, number, floor]: [u64; 3]) -> CallNumber {
        CallNumber { sender, number, floor }
    }
}

impl From<CallNumber> for [u64; 3] {
    fn from(CallNumber { sender, number, floor }: CallNumber) -> [u64; 3] {
        [sender, number, floor]
    }
}

/// What a host answers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// The answer of the handler, as JSON.
    Answer(String),
    /// Another host would say the same.
    Failed(CallError),
    /// This host cannot serve the call now.
    Away {
        why: String,
        may_have_run: bool,
        /// The version of the state, if the reason is that the host has an earlier one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        needs_version: Option<u32>,
    },
    /// The row has forgotten calls up to this number, so it has not run this one.
    Forgotten(u64),
    /// Only a call with a [`Post`] gets this.
    Posted(Posted),
}

impl Reply {
    pub(crate) fn away(why: impl Display, may_have_run: bool) -> Reply {
        Reply::Away { why: why.to_string(), may_have_run, needs_version: None }
    }

    /// Returns [`Reply::Away`] for a call that has had no effect.
    pub(crate) fn unserved(why: impl Display) -> Reply {
        let may_have_run = false;
        Reply::away(why, may_have_run)
    }

    /// Returns [`Reply::Away`] for a call that may have run.
    pub(crate) fn cut_off(why: impl Display) -> Reply {
        let may_have_run = true;
        Reply::away(why, may_have_run)
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Posted {
    /// So many of the messages have been committed.
    Arrived(usize),
    /// The entity is busy.
    Later,
    /// The first message is not above this horizon.
    TooOld(u64),
}

impl actix::Message for Envelope {
    type Result = Reply;
}

impl Named for Envelope {
    const NAME: &str = "call";
}

/// Asks a host whether it can serve calls.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ping;

impl actix::Message for Ping {
    type Result = bool;
}

impl Named for Ping {
    const NAME: &str = "ping";
}

impl Envelope {
    /// Creates a call, which the sender has yet to number.
    pub(crate) fn new(key: &str, method: &str, message: &impl Serialize) -> Result<Envelope, CallError> {
        let check = |body: String| NonFinite::of(message, &body)?.check().map(|()| body);
        let body = NodeHandle::departing(|| serde_json::to_string(message).and_then(check));
        let body = body.map_err(|why| bad_message(method, why))?;
        Ok(Envelope { key: key.to_owned(), method: method.to_owned(), body, ..Envelope::default() })
    }

    /// Reads the message. Plain JSON is read as an offered actor reads it, and a typed message as `serde_json` has written it.
    ///
    /// Each way also gets what the other refuses. A watched message does not say which it is, and a `serde_json::Value` takes an integer
    /// beyond 64 bits only from a text.
    pub(crate) fn message<M: DeserializeOwned>(&self) -> Result<M, CallError> {
        let typed = || serde_json::from_str(&self.body).map_err(|why| bad_message(&self.method, why));
        let plain = || {
            let value = read_plain(&self.body).map_err(|why| bad_message(&self.method, why))?;
            value.deserialize().map_err(|why| bad_message(&self.method, why))
        };
        if self.is_plain {
            plain().or_else(|why| typed().map_err(|_| why))
        } else {
            typed().or_else(|why| plain().map_err(|_| why))
        }
    }

    pub(crate) fn is_query(&self) -> bool {
        matches!(&*self.method, KEYS | INSPECT | OBSERVE | RENEW)
    }

    /// Returns whether its id is one that a caller has chosen, or follows from such a one.
    pub(crate) fn has_lasting_id(&self) -> bool {
        self.id.is_some() && !self.has_brief_id && self.post.is_none()
    }

    /// Returns how much its handler may add to the outbox. A one-way message is accepted work without saying so.
    pub(crate) fn priority(&self) -> Priority {
        match &self.post {
            _ if self.method == WAKE => Priority::Freeing,
            Some(_) => self.priority.max(Priority::Accepted),
            None => self.priority,
        }
    }

    pub(crate) fn check(&self) -> Result<(), CallError> {
        check_name("key", &self.key)?;
        if let Some(id) = &self.id {
            check_name("id", id)?;
        }
        if self.post.as_ref().is_some_and(|post| post.from.len() > 4 * MAX_KEY_BYTES) {
            return Err(bad_argument("the name of the sender is too long"));
        }
        check_size("the message", &self.body)
    }
}

/// Reads JSON as a node reads a request, so that integers keep their digits.
pub(crate) fn read_plain(json: &str) -> Result<Value, DecodeError> {
    decode_plain(json.as_bytes(), &Limits::default())
}

fn bad_message(method: &str, why: impl Display) -> CallError {
    bad_argument(format!("the message {method}: {}", brief(why)))
}

/// PostgreSQL has no text with a NUL, so no store takes one.
pub(crate) fn check_name(what: &str, name: &str) -> Result<(), CallError> {
    match name.len() {
        _ if name.contains('\0') => Err(bad_argument(format!("the {what} contains the character NUL"))),
        1..=MAX_KEY_BYTES => Ok(()),
        bytes => Err(bad_argument(format!("the {what} has {bytes} bytes, and must have 1 to {MAX_KEY_BYTES}"))),
    }
}

/// Checks the name of a kind or a message.
pub(crate) fn check_name_of_type(name: &str) -> Result<(), CallError> {
    let is_valid = (1..=64).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    is_valid.ok_or_else(|| bad_argument(format!("the name {name:?} must have 1 to 64 ASCII letters, digits, _ and -")))
}

/// Refuses a method that is among those for entities alone.
pub(crate) fn check_public(internal: &BTreeSet<&str>, method: &str) -> Result<(), CallError> {
    let why = || format!("only entities may send the message {method}");
    if internal.contains(method) { Err(CallError::new(ErrorKind::Forbidden, why())) } else { Ok(()) }
}

pub(crate) fn check_size(what: &str, json: &str) -> Result<(), CallError> {
    match json.len() {
        ..=MAX_BYTES => Ok(()),
        bytes => Err(CallError::over_limit(format!("{what} has {bytes} bytes as JSON, and may have {MAX_BYTES}"))),
    }
}

pub(crate) fn bad_argument(why: impl Into<String>) -> CallError {
    CallError::new(ErrorKind::BadArgument, why)
}

/// The cause of the error for a row that cannot be read.
const UNREADABLE: &str = "unreadable";

pub(crate) fn unreadable(kind: &str, key: &str, why: &dyn Display) -> CallError {
    let message = format!("the stored {kind} {key:?} cannot be read, and is left as it is: {}", brief(why));
    CallError::new(ErrorKind::Unsupported, message).caused_by(UNREADABLE.into())
}

pub(crate) fn is_unreadable(why: &CallError) -> bool {
    why.cause.as_str() == Some(UNREADABLE)
}

/// Returns the beginning and the end of a text that can quote a whole message or state.
pub(crate) fn brief(text: impl Display) -> String {
    const KEPT: [usize; 2] = [600, 200];
    let text = text.to_string();
    let count = text.chars().count();
    if count <= KEPT[0] + KEPT[1] {
        return text;
    }
    text.chars().take(KEPT[0]).chain(" … ".chars()).chain(text.chars().skip(count - KEPT[1])).collect()
}
