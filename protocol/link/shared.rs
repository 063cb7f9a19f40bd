//! The *shared stream*: the one-way messages of one node to all unnamed actors of another, in [posts](super::posts) for many actors each.
//!
//! ```text
//! sender                                           receiver
//! Post { stream: None }                      ->    opens a stream, and answers with its id and an update
//! SharedPost { stream, number: 0, parts }    ->    takes all parts or none, and answers at once with an update and a verdict
//! SharedPost { stream, number: 1, parts }    -x    the answer is lost
//! SharedPost { stream, number: 1, parts }    ->    takes nothing again, and repeats which actors had ended
//! ```
//!
//! A *part* has the next letters for one actor. A post takes one number, and its answer acknowledges that number alone. The answer never
//! waits for a handler. It says that the letters are on their way into their mailboxes, where no later message can pass them.
//!
//! One actor never makes a post be refused. The [`Verdict`] names the parts whose actors have ended, and whose letters were not taken. The
//! receiver remembers these until a later post confirms them. It also names the actors that are behind.
//!
//! An actor gets a stream of its own if it is behind, or has more than [`MAX_SHARED_BYTES`] at its sender. It changes streams only when
//! the former has acknowledged all its letters. A call behind its letters is a follower of the last post, and the actor's next part shows
//! that the call has arrived, even if that part is empty.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    frames::Malformed,
    posts::{Causes, Letter, LetterRun, MOST_LETTERS, read_letter, write_runs},
};
use crate::{
    packed::{Packed, append_postcard},
    value::Text,
    window::WindowUpdate,
};

/// The most bytes that one actor has in a shared stream, at its sender or without an answer at its receiver. It is also the size from which
/// on a post takes no further part, so that most posts are one frame.
pub const MAX_SHARED_BYTES: usize = 64 << 10;

/// The most parts of a post. A verdict names each by one byte.
pub const MAX_PARTS: usize = 256;

/// The first byte of a shared post, which tells it from [any other](super::posts::Post).
const FIRST_BYTE: u8 = 1;

/// The most posts whose verdicts a node remembers. A guess: the full windows of 64 senders. Each takes up to 300 bytes.
const MAX_REMEMBERED: usize = 16_384;

/// The place of a post in its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The stream.
    pub stream: u32,
    /// The number of the post.
    pub number: u64,
    /// The sender has the answers to all posts before this number.
    pub confirmed: u64,
}

/// The next letters of one sender to many actors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedPost {
    /// Its place in its stream.
    pub position: Position,
    /// The letters of all parts.
    pub letters: Vec<Letter>,
    /// Their causes.
    pub causes: Causes,
    /// The bytes that have arrived. The letters share them.
    blob: Bytes,
    /// Where the name of each part's actor is in those bytes, and the index after its last letter.
    parts: Vec<(Range<usize>, usize)>,
}

impl SharedPost {
    /// Returns a post as the message of a call. Each part has the name of an actor, and its letters.
    pub fn pack<'a, R>(position: Position, causes: &Causes, parts: impl Iterator<Item = (&'a str, R)>) -> Packed
    where
        R: Iterator<Item = &'a LetterRun> + Clone,
    {
        Packed::blob(|mut bytes| {
            bytes.push(FIRST_BYTE);
            bytes = append_postcard(&position, causes.write(bytes));
            for (actor, runs) in parts {
                let count: usize = runs.clone().map(LetterRun::count).sum();
                bytes = write_runs(runs, append_postcard(&(actor, count), bytes));
            }
            bytes
        })
    }

    /// Returns whether the bytes of a [blob](Packed::blob) are meant as a shared post.
    pub fn is_in(blob: &[u8]) -> bool {
        blob.first() == Some(&FIRST_BYTE)
    }

    /// Reads such bytes. The letters keep all of them alive, so they must not wait for long.
    ///
    /// # Errors
    /// [`Malformed`] if they are no shared post.
    pub fn read(blob: &Bytes) -> Result<SharedPost, Malformed> {
        let (causes, rest) = Causes::read(blob.strip_prefix(&[FIRST_BYTE]).ok_or(Malformed)?)?;
        let (position, mut rest) = postcard::take_from_bytes(rest).map_err(|_| Malformed)?;
        // a guess: a name and a small message
        let expected = MAX_PARTS.min(rest.len() / 64);
        let mut letters = Vec::with_capacity(expected);
        let mut parts = Vec::with_capacity(expected);
        while !rest.is_empty() {
            let (actor, after): (&str, _) = postcard::take_from_bytes(rest).map_err(|_| Malformed)?;
            let name_end = blob.len() - after.len();
            let count: usize;
            (count, rest) = postcard::take_from_bytes(after).map_err(|_| Malformed)?;
            if parts.len() == MAX_PARTS || count > MOST_LETTERS - letters.len() {
                return Err(Malformed);
            }
            for _ in 0..count {
                let ([method, message], after) = read_letter(rest)?;
                let method = Text::from(str::from_utf8(method).map_err(|_| Malformed)?);
                letters.push(Letter { method, message: blob.slice_ref(message).into() });
                rest = after;
            }
            parts.push((name_end - actor.len()..name_end, letters.len()));
        }
        Ok(SharedPost { position, letters, causes, blob: blob.clone(), parts })
    }

    /// Iterates over the parts. Each has its index, the name of its actor, and the indices of its letters.
    pub fn parts(&self) -> impl Iterator<Item = (u8, &str, Range<usize>)> {
        let mut first = 0;
        (0..=u8::MAX).zip(&self.parts).map(move |(index, (name, end))| {
            // this has been read as text before
            let name = str::from_utf8(&self.blob[name.clone()]).unwrap_or_default();
            (index, name, std::mem::replace(&mut first, *end)..*end)
        })
    }
}

/// What the receiver says of the actors of a post, each by the index of its part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// These have ended, and the letters of their parts were not taken.
    pub ended: Vec<u8>,
    /// These have yet to answer many earlier letters.
    pub behind: Vec<u8>,
}

/// The answer to a post of any stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostAnswer {
    /// The stream.
    pub stream: u32,
    /// How far it has got.
    pub update: WindowUpdate,
    /// It is empty unless the post was a shared one.
    pub verdict: Verdict,
}

/// The parts that a node has refused, until their senders have confirmed that they know.
#[derive(Debug, Default)]
pub struct Refusals {
    streams: BTreeMap<u32, RefusedOfStream>,
    /// The number of posts in all of them, and of those that were ever added.
    count: usize,
    added: u64,
}

#[derive(Debug, Default)]
struct RefusedOfStream {
    /// The number of each post, and its refused parts.
    posts: VecDeque<(u64, Vec<u8>)>,
    last_added: u64,
}

impl Refusals {
    /// Remembers the refused parts of a post. Returns a stream whose refusals have had to make room. The caller closes that stream, so
    /// that its sender does not take a repeated post for one that was taken whole.
    #[must_use]
    pub fn remember(&mut self, Position { stream, number, .. }: Position, parts: &[u8]) -> Option<u32> {
        if parts.is_empty() {
            return None;
        }
        self.count += 1;
        self.added += 1;
        let refused = self.streams.entry(stream).or_default();
        refused.posts.push_back((number, parts.to_vec()));
        refused.last_added = self.added;
        if self.count <= MAX_REMEMBERED {
            return None;
        }
        let (&oldest, _) = self.streams.iter().min_by_key(|(_, refused)| refused.last_added)?;
        self.confirm(oldest, u64::MAX);
        Some(oldest)
    }

    /// Returns the refused parts of a post that comes again.
    pub fn of(&self, Position { stream, number, .. }: Position) -> Vec<u8> {
        let mut posts = self.streams.get(&stream).into_iter().flat_map(|refused| &refused.posts);
        posts.find(|(known, _)| *known == number).map(|(_, parts)| parts.clone()).unwrap_or_default()
    }

    /// Forgets the posts of a stream before a number.
    pub fn confirm(&mut self, stream: u32, before: u64) {
        let Some(RefusedOfStream { posts, .. }) = self.streams.get_mut(&stream) else { return };
        self.count -= posts.drain(..posts.partition_point(|(number, _)| *number < before)).len();
        if posts.is_empty() {
            self.streams.remove(&stream);
            crate::release_if_empty(&mut self.streams);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{call::CallContext, link::posts::Post};

    fn letter(method: &str, number: u8) -> Letter {
        Letter { method: method.into(), message: Packed::from_vec(vec![number]) }
    }

    fn at(stream: u32, number: u64) -> Position {
        Position { stream, number, confirmed: 0 }
    }

    fn packed(parts: &[(&str, Vec<LetterRun>)], causes: &Causes) -> Bytes {
        SharedPost::pack(at(7, 3), causes, parts.iter().map(|(actor, runs)| (*actor, runs.iter()))).as_blob().unwrap()
    }

    #[test]
    fn a_post_arrives_with_the_letters_and_the_causes_of_each_part() {
        let mut run = LetterRun::from(letter("say", 1));
        run.append(&[2]);
        let parts =
            [("@a", vec![run, letter("leave", 3).into()]), ("@b", Vec::new()), ("@c", vec![letter("say", 4).into()])];
        let plain = CallContext::default();
        let deep = CallContext { depth: 2, ..CallContext::default() };
        let causes = Causes::of([&plain, &plain, &plain, &deep]);
        let blob = packed(&parts, &causes);
        let post = SharedPost::read(&blob).unwrap();
        assert_eq!(Vec::from_iter(post.parts()), [(0, "@a", 0..3), (1, "@b", 3..3), (2, "@c", 3..4)]);
        assert_eq!(post.letters, [letter("say", 1), letter("say", 2), letter("leave", 3), letter("say", 4)]);
        assert_eq!((post.position, post.causes), (at(7, 3), causes));
        assert!(SharedPost::is_in(&blob) && Post::read(&blob).is_err());
        assert!(SharedPost::read(&blob.slice(..blob.len() - 1)).is_err());
    }

    #[test]
    fn a_post_with_too_many_parts_or_letters_is_malformed() {
        let empty = |count| Vec::from_iter((0..count).map(|_| ("@a", Vec::new())));
        let full = |count| [("@a", Vec::from_iter((0..count).map(|_| letter("say", 1).into())))];
        let is_read = |parts: &[_]| SharedPost::read(&packed(parts, &Causes::default())).is_ok();
        assert!(is_read(&empty(MAX_PARTS)) && !is_read(&empty(MAX_PARTS + 1)));
        assert!(is_read(&full(MOST_LETTERS)) && !is_read(&full(MOST_LETTERS + 1)));
    }

    #[test]
    fn refusals_are_repeated_until_they_are_confirmed() {
        let mut refusals = Refusals::default();
        for number in 0..3 {
            assert_eq!(refusals.remember(at(7, number), &[number as u8]), None);
        }
        refusals.confirm(7, 2);
        assert_eq!([1, 2].map(|number| refusals.of(at(7, number))), [vec![], vec![2]]);
        refusals.confirm(7, 3);
        assert!(refusals.streams.is_empty() && refusals.count == 0);
    }

    #[test]
    fn senders_that_confirm_nothing_lose_their_streams_from_the_oldest_on() {
        let mut refusals = Refusals::default();
        let closed =
            Vec::from_iter((0..MAX_REMEMBERED as u32 + 2).filter_map(|stream| refusals.remember(at(stream, 0), &[0])));
        assert_eq!((closed, refusals.count), (vec![0, 1], MAX_REMEMBERED));
    }
}
