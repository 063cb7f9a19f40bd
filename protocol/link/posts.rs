//! One-way messages: numbered, in order, and in batches.
//!
//! ```text
//! sender                                          receiver
//! Post { stream: None }                    ->     opens a stream, and answers with its id
//! Post { stream, first: 0, letters }       ->     answers once the letters are in the actor's mailbox
//! Post { stream, first: 3, letters }       ->     the answer is lost, or the link breaks
//! the same again                           ->     knows these numbers, and only answers
//! ```
//!
//! A sender has one post under way to each actor, and what it is given meanwhile makes the next one. That keeps the order, and is the
//! credit: a slow actor delays its answer, and so its own senders alone. A receiver that was restarted does not know the stream, so it
//! never performs a post that its former process may have performed.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Malformed;
use crate::{packed::Packed, value::Text};

/// The most letters in a batch, and the bytes from which on it takes no further one. Both are guesses.
pub const MOST_LETTERS: usize = 256;
/// See [`MOST_LETTERS`].
pub const MOST_BYTES: usize = 256 << 10;

/// The most streams that a node remembers. A guess: several for each member of a large cluster. Each takes about 100 bytes.
const MOST_STREAMS: usize = 16_384;

/// A typed message for a method of an actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The method.
    pub method: Text,
    /// The message.
    pub message: Packed,
}

/// Appends letters to some bytes.
pub(crate) fn write_letters(letters: &[Letter], mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.reserve(letters.iter().map(|letter| letter.method.len() + letter.message.bytes().len() + 8).sum());
    for Letter { method, message } in letters {
        // serializing into memory fails only for types without a length
        bytes = postcard::to_extend(&(method.as_str(), message.bytes().len()), bytes).unwrap_or_default();
        bytes.extend_from_slice(message.bytes());
    }
    bytes
}

/// Reads letters, which share the bytes.
pub(crate) fn read_letters(bytes: &Bytes) -> Result<Vec<Letter>, Malformed> {
    let (mut letters, mut rest) = (Vec::new(), &bytes[..]);
    while !rest.is_empty() && letters.len() < MOST_LETTERS {
        let ((method, length), after): ((&str, usize), _) = postcard::take_from_bytes(rest).map_err(|_| Malformed)?;
        let (message, after) = after.split_at_checked(length).ok_or(Malformed)?;
        letters.push(Letter { method: method.into(), message: bytes.slice_ref(message).into() });
        rest = after;
    }
    if rest.is_empty() { Ok(letters) } else { Err(Malformed) }
}

/// The next letters of one sender to one actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Post {
    /// The stream, or `None` to open one.
    pub stream: Option<u32>,
    /// The number of the first letter in the stream.
    pub first: u64,
    /// The name of the actor.
    pub actor: Text,
    /// The letters.
    pub letters: Vec<Letter>,
}

#[derive(Serialize, Deserialize)]
struct Head<'a>(Option<u32>, u64, &'a str);

impl Post {
    /// Returns the post as the message of a call.
    pub fn pack(&self) -> Packed {
        let head = Head(self.stream, self.first, &self.actor);
        Packed::blob(|bytes| write_letters(&self.letters, postcard::to_extend(&head, bytes).unwrap_or_default()))
    }

    /// Reads the bytes of a [blob](Packed::blob).
    ///
    /// # Errors
    /// [`Malformed`] if they are no post.
    pub fn read(blob: &Bytes) -> Result<Post, Malformed> {
        let (Head(stream, first, actor), rest) = postcard::take_from_bytes(blob).map_err(|_| Malformed)?;
        // letters can wait for long, and must not keep the larger buffer alive in which they arrived
        Ok(Post { stream, first, actor: actor.into(), letters: read_letters(&Bytes::copy_from_slice(rest))? })
    }
}

/// The streams that a node receives.
#[derive(Debug, Default)]
pub struct Streams {
    /// The number of the next letter of each stream, and when it was used last.
    open: BTreeMap<u32, (u64, u64)>,
    uses: u64,
}

impl Streams {
    /// Opens a stream with an id that `draw` returns. The streams that have been unused for longest make room.
    pub fn open(&mut self, mut draw: impl FnMut() -> u32) -> u32 {
        if self.open.len() >= MOST_STREAMS {
            let mut uses: Vec<u64> = self.open.values().map(|(_, used)| *used).collect();
            let oldest = *uses.select_nth_unstable(MOST_STREAMS / 8).1;
            self.open.retain(|_, (_, used)| *used > oldest);
        }
        let id = std::iter::repeat_with(&mut draw).find(|id| !self.open.contains_key(id)).unwrap_or_default();
        self.uses += 1;
        self.open.insert(id, (0, self.uses));
        id
    }

    /// Takes the numbers of a post, and removes its letters that have been taken before. Returns false if the stream is unknown.
    pub fn take(&mut self, post: &mut Post) -> bool {
        let Some((next, used)) = post.stream.and_then(|id| self.open.get_mut(&id)) else { return false };
        self.uses += 1;
        let known = usize::try_from(next.saturating_sub(post.first)).unwrap_or(usize::MAX).min(post.letters.len());
        (*next, *used) = (post.first.saturating_add(post.letters.len() as u64).max(*next), self.uses);
        post.letters.drain(..known);
        true
    }
}
