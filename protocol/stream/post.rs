//! A post and its answer, as they travel.
//!
//! ```text
//! post    position   part, part, …   0   causes        an opening has no bytes
//! part    1   mobility   actor   count (2 bytes)   letters
//! ```

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::letters::{Cause, Causes, Letter, LetterRun, MAX_BATCH_BYTES, MAX_LETTERS, read_letter, write_runs};
use crate::{
    call::{CallError, ErrorKind, Position},
    link::Malformed,
    packed::{Packed, append_postcard},
    value::Text,
    window::WindowUpdate,
};

/// The most parts of a post. A receipt names each by one byte.
pub const MAX_PARTS: usize = 256;

/// The longest message in a refusal. The receiver remembers it.
const MAX_REASON_BYTES: usize = 512;

/// The place of a part in its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// The number of its post.
    pub post: u64,
    /// Its index in that post.
    pub part: u8,
}

/// Whether the sender of a part can give its letters to another instance of their destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mobility {
    /// It cannot, so the receiver reports the letters that it has taken and cannot run.
    Fixed,
    /// It can, so the receiver gives those back.
    Moves,
}

/// Writes a post.
#[derive(Debug)]
pub struct PostWriter {
    number: u64,
    bytes: Vec<u8>,
    causes: Causes,
    parts: usize,
    letters: usize,
    /// Where the count of the last part stands, and its value.
    count_at: usize,
    count: u16,
}

impl PostWriter {
    /// Returns the message that opens a stream.
    pub fn opening() -> Packed {
        Packed::blob(|bytes| bytes)
    }

    /// Begins a post without parts.
    pub fn new(position: Position) -> PostWriter {
        PostWriter {
            number: position.number,
            bytes: append_postcard(&position, Packed::begin_blob()),
            causes: Causes::default(),
            parts: 0,
            letters: 0,
            count_at: 0,
            count: 0,
        }
    }

    /// Returns whether the post takes no further part.
    pub fn is_full(&self) -> bool {
        self.parts == MAX_PARTS || self.letters == MAX_LETTERS || self.bytes.len() >= MAX_BATCH_BYTES
    }

    /// Returns whether the post has room for these letters. One without letters has room for any.
    pub fn takes(&self, run: &LetterRun) -> bool {
        let fits = self.letters + run.count() <= MAX_LETTERS && self.bytes.len() + run.bytes() <= MAX_BATCH_BYTES;
        fits || self.letters == 0
    }

    /// Begins a part in a post that is not full, and returns its place.
    pub fn begin_part(&mut self, actor: &str, mobility: Mobility) -> Place {
        self.bytes = append_postcard(&(true, mobility, actor, [0_u8; 2]), std::mem::take(&mut self.bytes));
        self.count_at = self.bytes.len() - 2;
        self.count = 0;
        self.parts += 1;
        Place { post: self.number, part: (self.parts - 1) as u8 }
    }

    /// Adds letters that the post [takes](Self::takes) to its last part.
    pub fn add(&mut self, run: &LetterRun, cause: &Cause) {
        self.causes.note(self.letters, cause);
        self.bytes = write_runs([run].into_iter(), std::mem::take(&mut self.bytes));
        self.letters += run.count();
        self.count += run.count() as u16;
        self.bytes[self.count_at..][..2].copy_from_slice(&self.count.to_le_bytes());
    }

    /// Returns about how much memory the post takes at its receiver.
    pub fn weight(&self) -> usize {
        self.bytes.len() + self.letters * size_of::<Letter>()
    }

    /// Returns the post as the message of a call.
    pub fn finish(self) -> Packed {
        Packed::end_blob(self.causes.write(append_postcard(&false, self.bytes)))
    }
}

/// A post that has arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Post {
    /// Its place in its stream.
    pub position: Position,
    /// The letters of all parts. They keep the whole post alive, so they must not wait for long.
    pub letters: Vec<Letter>,
    /// Their causes.
    pub causes: Causes,
    blob: Bytes,
    parts: Vec<PartHead>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct PartHead {
    mobility: Mobility,
    /// Where the name of its actor is in the bytes of the post.
    name: Range<usize>,
    /// The index after its last letter.
    end: usize,
}

/// A part of such a post.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part<'a> {
    /// Its place in its stream.
    pub place: Place,
    /// The name of its actor.
    pub actor: &'a str,
    /// Whether its letters can be given back.
    pub mobility: Mobility,
    /// The indices of its letters in the post. A probe has none.
    pub indices: Range<usize>,
}

impl Post {
    /// Reads the bytes of a [blob](Packed::blob). Returns `None` for an opening.
    ///
    /// # Errors
    /// [`Malformed`] if they are no post.
    pub fn read(blob: &Bytes) -> Result<Option<Post>, Malformed> {
        if blob.is_empty() {
            return Ok(None);
        }
        let mut rest = &blob[..];
        let position = take(&mut rest)?;
        // a guess: a name and a small message
        let expected = MAX_PARTS.min(rest.len() / 64);
        let mut letters = Vec::<Letter>::with_capacity(expected);
        let mut parts = Vec::new();
        while take(&mut rest)? {
            let (mobility, actor): (_, &str) = take(&mut rest)?;
            let name_end = blob.len() - rest.len();
            let count = usize::from(u16::from_le_bytes(take(&mut rest)?));
            if parts.len() == MAX_PARTS || count > MAX_LETTERS - letters.len() {
                return Err(Malformed);
            }
            for _ in 0..count {
                let ([method, message], after) = read_letter(rest)?;
                let method = match letters.last() {
                    Some(last) if last.method.as_bytes() == method => last.method.clone(),
                    _ => str::from_utf8(method).map_err(|_| Malformed)?.into(),
                };
                letters.push(Letter { method, message: blob.slice_ref(message).into() });
                rest = after;
            }
            parts.push(PartHead { mobility, name: name_end - actor.len()..name_end, end: letters.len() });
        }
        let (causes, []) = Causes::read(rest)? else { return Err(Malformed) };
        Ok(Some(Post { position, letters, causes, blob: blob.clone(), parts }))
    }

    /// Iterates over the parts.
    pub fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        let mut first = 0;
        (0..=u8::MAX).zip(&self.parts).map(move |(part, PartHead { mobility, name, end })| Part {
            mobility: *mobility,
            place: Place { post: self.position.number, part },
            // this has been read as text before
            actor: str::from_utf8(&self.blob[name.clone()]).unwrap_or_default(),
            indices: std::mem::replace(&mut first, *end)..*end,
        })
    }

    /// Returns the letters of a part in memory of their own, in which they can wait, and their causes.
    pub fn copy_of(&self, part: &Part<'_>) -> (Vec<Letter>, Causes) {
        let letters = &self.letters[part.indices.clone()];
        let mut bytes = Vec::with_capacity(letters.iter().map(|letter| letter.message.bytes().len()).sum());
        for letter in letters {
            bytes.extend_from_slice(letter.message.bytes());
        }
        let mut bytes = Bytes::from(bytes);
        let copies = letters.iter().map(|letter| Letter {
            method: letter.method.clone(),
            message: bytes.split_to(letter.message.bytes().len()).into(),
        });
        (copies.collect(), self.causes.of_letters(&part.indices))
    }
}

fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Result<T, Malformed> {
    let (value, rest) = postcard::take_from_bytes(bytes).map_err(|_| Malformed)?;
    *bytes = rest;
    Ok(value)
}

/// Why a part was not taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The actor has no room now, or an earlier part was refused.
    Later,
    /// The node has no such actor.
    Absent(Text),
    /// The actor has ended, and the letters that wait for it are given back, too.
    Closed,
    /// The letters cannot be run there.
    Failed {
        /// The name of the error's kind.
        kind: Text,
        /// Its message.
        message: Text,
    },
}

impl Refusal {
    /// Returns the refusal of letters whose call has this error.
    pub fn of_error(why: &CallError) -> Refusal {
        let message = why.message[..why.message.floor_char_boundary(MAX_REASON_BYTES)].into();
        match &why.kind {
            ErrorKind::NoOffer | ErrorKind::UnknownService => Refusal::Absent(message),
            kind => Refusal::Failed { kind: kind.name().into(), message },
        }
    }
}

/// What a receiver says of a part, unless it has taken the part and has passed all letters of its actor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The index of the part.
    pub part: u8,
    /// The first part for the same actor that is taken and not passed.
    pub waits_from: Option<Place>,
    /// Set if the part was not taken.
    pub refusal: Option<Refusal>,
}

/// The answer to a post or to an opening.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostAnswer {
    /// The stream.
    pub stream: u32,
    /// How far it has got.
    pub update: WindowUpdate,
    /// In the order of their parts.
    pub receipts: Vec<Receipt>,
}
