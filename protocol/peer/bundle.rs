//! [`Bundle`]: the typed messages of one origin for one actor that travel as one rumor.
//!
//! ```text
//! remote    {service: "gossip", method: "bundle"}
//! message   [actor, the first method, the number of letters, the letters in Base64[, options]]
//! ```
//!
//! Among values, a bundle is an ordinary rumor with a text in it. Every relay therefore passes it on unchanged, also a reference node,
//! and all nodes compute the same digest. On links and in memory, the letters stay bytes.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;

use super::Message;
use crate::{
    call::{CallError, ErrorKind, Remote},
    packed::Packed,
    stream::{Letter, LetterRun, MAX_LETTERS, read_letters, write_letters, write_runs},
    value::{Text, Value},
};

/// Typed messages for one actor.
#[derive(Clone, Debug, PartialEq)]
pub struct Bundle {
    /// The name of the actor.
    pub actor: Text,
    /// The messages, in order.
    pub letters: Vec<Letter>,
    /// The options of the calls, which say what tags a member must have.
    pub options: Option<Value>,
}

impl Bundle {
    /// Returns the bundle as the message of a rumor.
    pub fn to_message(&self) -> Message {
        let method = self.letters.first().map(|letter| letter.method.clone()).unwrap_or_default();
        let text = BASE64_STANDARD.encode(write_letters(&self.letters, Vec::new()));
        let head = [self.actor.clone().into(), method.into(), Value::from(self.letters.len() as u64), text.into()];
        Message::new(
            Vec::from_iter(head.into_iter().chain(self.options.clone())).into(),
            Remote::new("gossip", "bundle"),
        )
    }

    /// Converts the bundle into the message of a rumor. Keeps the letters as bytes if the bundle has no options.
    /// [`Message::arguments`] then lacks them.
    pub fn into_message(self) -> Message {
        let Some(first) = self.letters.first() else { return self.to_message() };
        if self.options.is_some() {
            return self.to_message();
        }
        let count = u32::try_from(self.letters.len()).unwrap_or(u32::MAX);
        Message::of_letters(&self.actor, &first.method, count, write_letters(&self.letters, Vec::new()).into())
    }

    /// Returns the message of a bundle with the letters of some runs, or `None` if there are none.
    pub fn message_of(actor: &Text, runs: &[&LetterRun], options: Option<Value>) -> Option<Message> {
        let method = &runs.first()?.first().method;
        let bytes = write_runs(runs.iter().copied(), Vec::new()).into();
        if options.is_some() {
            return Some(Bundle { actor: actor.clone(), letters: read_letters(&bytes).ok()?, options }.to_message());
        }
        Some(Message::of_letters(actor, method, runs.iter().map(|run| run.count() as u32).sum(), bytes))
    }

    /// Reads the bundle in a message, or returns `None` if the message is a single call.
    pub fn read(message: &Message) -> Option<Result<Bundle, CallError>> {
        let (actor, _, count) = head(message)?;
        let arguments = message.arguments.as_array()?;
        let bytes = message.letters.clone().or_else(|| Packed::blob_of_value(arguments.get(3)?));
        let letters = bytes.and_then(|bytes| read_letters(&bytes).ok());
        let bundle = |letters| Bundle { actor: actor.into(), letters, options: arguments.get(4).cloned() };
        let malformed = || CallError::new(ErrorKind::BadArgument, format!("the messages for {actor} are malformed"));
        Some(letters.filter(|letters| letters.len() as u64 == count).map(bundle).ok_or_else(malformed))
    }
}

/// Returns the actor, the first method and the number of letters, if the message is a bundle.
fn head(message: &Message) -> Option<(&str, &str, u64)> {
    let Remote { gid, service, method, .. } = &message.remote;
    let arguments = message.arguments.as_array()?;
    if !gid.is_local() || service != "gossip" || method != "bundle" {
        return None;
    }
    let count = arguments.get(2)?.as_f64().filter(|count| (1.0..=MAX_LETTERS as f64).contains(count))?;
    Some((arguments.get(0)?.as_str()?, arguments.get(1)?.as_str()?, count as u64))
}

impl Message {
    /// Returns the bundle without options that has these parts. The letters are Base64.
    pub(super) fn of_bundle(actor: &str, method: &str, count: u32, letters: &str) -> Message {
        let arguments = vec![actor.into(), method.into(), count.into(), letters.into()];
        Message::new(Value::from(arguments), Remote::new("gossip", "bundle"))
    }

    /// Returns the bundle without options that has these parts. The letters are raw bytes.
    pub(super) fn of_letters(actor: &str, method: &str, count: u32, letters: Bytes) -> Message {
        Message { letters: Some(letters), ..Message::of_bundle(actor, method, count, "") }
    }

    /// Returns the actor, the first method and the count, if the message is such a bundle.
    pub(super) fn short_bundle(&self) -> Option<(&str, &str, u32)> {
        let (actor, method, count) = head(self)?;
        let arguments = self.arguments.as_array()?;
        let is_usual = arguments.len() == 4 && self.remote.node.is_none() && arguments.get(2) == Some(&count.into());
        (is_usual && arguments.get(3)?.as_str().is_some()).then_some((actor, method, count as u32))
    }

    /// Returns the letters of such a bundle as Base64.
    pub(super) fn letters_as_text(&self) -> Option<Text> {
        match self.all_arguments().as_array()?.get(3)? {
            Value::String(text) => Some(text.clone()),
            _ => None,
        }
    }

    /// Returns the service and the method that the message calls, or the first one of a [`Bundle`], and the number of calls.
    pub fn calls(&self) -> (&str, &str, u64) {
        head(self).unwrap_or((&self.remote.service, &self.remote.method, 1))
    }

    /// Returns whether the message is a [`Bundle`].
    pub fn is_bundle(&self) -> bool {
        head(self).is_some()
    }

    /// Returns whether the message has writes of shared values. Members also get these by comparing their values.
    pub fn is_write(&self) -> bool {
        matches!(head(self), Some(("comm", "merge", _)))
    }

    /// Returns whether the message is news of membership, and none of an application.
    pub fn is_news(&self) -> bool {
        self.remote.gid.is_local() && self.remote.service == "gossip" && !self.is_bundle()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_as_bytes_have_the_length_of_their_text_on_the_wire() {
        for actor in ["", "sink", "a/<b>&'", "\"quoted\"", "tab\t", "größe"] {
            for count in [1, 9, 10, 256] {
                let as_bytes = Message::of_letters(actor, "note", count, Bytes::from_static(b"letters"));
                let as_text = Message::of_bundle(actor, "note", count, &BASE64_STANDARD.encode("letters"));
                assert_eq!(as_bytes.size().unwrap().wire, as_text.size().unwrap().wire, "{actor} {count}");
            }
        }
    }
}
