//! What a sender and a host say to each other, and the limits that both check.

use chinwag::{CallError, ErrorKind, Named};
use serde::{Deserialize, Serialize};

/// The most bytes of a key, and of the id of a call.
pub const MAX_KEY_BYTES: usize = 512;

/// The most bytes of a state, a message or an answer, as JSON.
pub const MAX_BYTES: usize = 1 << 20;

/// The methods that every kind has. No message of an application has such a name.
pub(crate) const DELETE: &str = "@delete";
pub(crate) const WAKE: &str = "@wake";

/// Returns the name of the actor that hosts a kind. The plain name takes calls in JSON.
pub(crate) fn host_name(kind: &str) -> String {
    format!("{kind}.host")
}

/// A host offers a method of this name and the id of its store. The id thereby arrives together with the offer.
pub(crate) const STORE: &str = "store-";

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
    /// Whether another attempt may have run, or may still run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_repeat: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cached: bool,
    /// The entities that wait for this call, each as `kind/key`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub chain: Vec<String>,
    /// How long the caller still waits, in milliseconds.
    pub left: u64,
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
    Away { why: String, may_have_run: bool },
    /// The row has forgotten calls up to this number, so it has not run this one.
    Forgotten(u64),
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
        let body =
            serde_json::to_string(message).map_err(|why| bad_argument(format!("the message {method}: {why}")))?;
        Ok(Envelope { key: key.to_owned(), method: method.to_owned(), body, ..Envelope::default() })
    }

    pub(crate) fn check(&self) -> Result<(), CallError> {
        check_name("key", &self.key)?;
        self.id.iter().try_for_each(|id| check_name("id", id))?;
        check_size("the message", &self.body)
    }
}

/// PostgreSQL has no text with a NUL, so no store takes one.
fn check_name(what: &str, name: &str) -> Result<(), CallError> {
    match name.len() {
        _ if name.contains('\0') => Err(bad_argument(format!("the {what} contains the character NUL"))),
        1..=MAX_KEY_BYTES => Ok(()),
        bytes => Err(bad_argument(format!("the {what} has {bytes} bytes, and must have 1 to {MAX_KEY_BYTES}"))),
    }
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

/// Whether an answer is the `Err` of a `Result`.
pub(crate) fn is_refusal(answer: &str) -> bool {
    answer.starts_with(r#"{"Err":"#)
}

pub(crate) fn read_answer<R: serde::de::DeserializeOwned>(answer: &str) -> Result<R, CallError> {
    let unreadable =
        |why| CallError::new(ErrorKind::BadAnswer, format!("the answer of the entity: {why}")).of_handler();
    serde_json::from_str(answer).map_err(unreadable)
}
