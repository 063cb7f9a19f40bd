//! One-way messages: numbered, in order, and in batches that a [window](crate::window) paces.
//!
//! ```text
//! sender                                          receiver
//! Post { stream: None }                    ->     opens a stream, and answers with its id and an update
//! Post { stream, first: 0, letters }       ->     takes the letters, and answers when the next post arrives
//! Post { stream, first: 3, letters }       ->     takes them, and answers once further letters are in the actor's mailbox
//! Post { stream, first: 5 }                ->     the same without letters, until all are there
//! ```
//!
//! Only the latest post of a stream waits for its answer, so a slow actor holds one place among the calls of its node. A receiver that was
//! restarted does not know the stream, so it never runs a post that its former process may have run.
//!
//! A call that is made while letters are under way leaves at once, as `comm.follow` with a post of one letter. It takes no number. The
//! receiver begins it when the letters before `first` are in the mailbox, and before any later one. It is sent once for each stream.
//!
//! The instance of a key that stops or moves closes its streams. The letters that are not in its mailbox then go to the next instance.
//!
//! Unnamed actors have such a stream only while they need one. Otherwise they share one, as `shared.rs` describes.
//!
//! Each letter has a [`Cause`] of its own, and the letters of a post share its rights.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Malformed;
use crate::{
    call::{CallContext, TraceParent, TraceState},
    packed::{Packed, append_postcard},
    value::Text,
    window::ReceiveWindow,
};

/// The most letters in a batch, and the bytes from which on it takes no further one. Both are guesses.
pub const MOST_LETTERS: usize = 256;
/// See [`MOST_LETTERS`].
pub const MOST_BYTES: usize = 256 << 10;

/// The first byte of a post, which tells it from a [shared one](super::shared::SharedPost).
const FIRST_BYTE: u8 = 0;

/// The most streams that a node remembers. A guess: two for each unnamed actor that a node can have. Each takes about 100 bytes.
const MAX_STREAMS: usize = 262_144;

/// A typed message for a method of an actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The method.
    pub method: Text,
    /// The message.
    pub message: Packed,
}

/// Consecutive letters for one method. All but the first are in the form of the wire, so they share one allocation.
#[derive(Debug)]
pub struct LetterRun {
    first: Letter,
    further: Vec<u8>,
    count: usize,
    /// The bytes of the messages.
    bytes: usize,
}

impl From<Letter> for LetterRun {
    fn from(first: Letter) -> LetterRun {
        LetterRun { bytes: first.message.bytes().len(), first, further: Vec::new(), count: 1 }
    }
}

impl LetterRun {
    /// The longest message that is appended. A guess: a longer one costs more to copy than to keep apart.
    const MAX_APPENDED: usize = 2 << 10;

    /// Returns the first letter.
    pub const fn first(&self) -> &Letter {
        &self.first
    }

    /// Returns the number of letters.
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Returns the bytes of the messages.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether a message can be appended. The run then still fits into a batch.
    pub fn takes(&self, method: &Text, message: &[u8]) -> bool {
        let has_room = self.count < MOST_LETTERS && self.bytes + message.len() <= MOST_BYTES;
        has_room && message.len() <= LetterRun::MAX_APPENDED && self.first.method == *method
    }

    /// Appends a message that the run [takes](Self::takes).
    pub fn append(&mut self, message: &[u8]) {
        self.further = write_letter(&self.first.method, message, std::mem::take(&mut self.further));
        self.count += 1;
        self.bytes += message.len();
    }

    /// Removes the first letter. Returns false, and changes nothing, if it is the only one.
    pub fn advance(&mut self) -> bool {
        let Ok(([_, message], rest)) = read_letter(&self.further) else { return false };
        let message = Bytes::copy_from_slice(message);
        let taken = self.further.len() - rest.len();
        self.bytes -= std::mem::replace(&mut self.first.message, message.into()).bytes().len();
        self.count -= 1;
        self.further.drain(..taken);
        true
    }
}

fn write_letter(method: &str, message: &[u8], mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.reserve(method.len() + message.len() + 8);
    bytes = append_postcard(&(method, message.len()), bytes);
    bytes.extend_from_slice(message);
    bytes
}

/// Returns the method and the message of the first letter, and what follows it.
pub(super) fn read_letter(bytes: &[u8]) -> Result<([&[u8]; 2], &[u8]), Malformed> {
    postcard::take_from_bytes(bytes).map_err(|_| Malformed)
}

/// Appends letters to some bytes.
pub(crate) fn write_letters(letters: &[Letter], mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.reserve(letters.iter().map(|letter| letter.method.len() + letter.message.bytes().len() + 8).sum());
    letters.iter().fold(bytes, |bytes, letter| write_letter(&letter.method, letter.message.bytes(), bytes))
}

/// Appends the letters of `runs` to `bytes`.
pub(crate) fn write_runs<'a>(runs: impl Iterator<Item = &'a LetterRun> + Clone, mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.reserve(runs.clone().map(|run| run.bytes + run.count * (run.first.method.len() + 8)).sum());
    for LetterRun { first, further, .. } in runs {
        bytes = write_letter(&first.method, first.message.bytes(), bytes);
        bytes.extend_from_slice(further);
    }
    bytes
}

/// Reads letters, which share the bytes.
pub(crate) fn read_letters(bytes: &Bytes) -> Result<Vec<Letter>, Malformed> {
    let mut letters = Vec::<Letter>::new();
    let mut rest = &bytes[..];
    while !rest.is_empty() && letters.len() < MOST_LETTERS {
        let ([method, message], after) = read_letter(rest)?;
        let method = match letters.last() {
            Some(last) if last.method.as_bytes() == method => last.method.clone(),
            _ => str::from_utf8(method).map_err(|_| Malformed)?.into(),
        };
        if letters.is_empty() {
            // the others are probably about as long
            letters
                .reserve_exact(MOST_LETTERS.min(rest.len() / (rest.len() - after.len()).max(size_of::<Letter>()) + 1));
        }
        letters.push(Letter { method, message: bytes.slice_ref(message).into() });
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
    /// Their causes.
    pub causes: Causes,
}

#[derive(Serialize, Deserialize)]
struct PostHead<'a>(Option<u32>, u64, &'a str);

impl Post {
    /// Returns the post that opens a stream.
    pub fn opening(actor: Text) -> Post {
        Post { stream: None, first: 0, actor, letters: Vec::new(), causes: Causes::default() }
    }

    /// Returns the post as the message of a call, with the letters of `runs` behind its own.
    pub fn pack(&self, runs: &[&LetterRun]) -> Packed {
        Packed::blob(|mut bytes| {
            bytes.push(FIRST_BYTE);
            let bytes = append_postcard(&PostHead(self.stream, self.first, &self.actor), self.causes.write(bytes));
            write_runs(runs.iter().copied(), write_letters(&self.letters, bytes))
        })
    }

    /// Reads the bytes of a [blob](Packed::blob).
    ///
    /// # Errors
    /// [`Malformed`] if they are no post.
    pub fn read(blob: &Bytes) -> Result<Post, Malformed> {
        let (causes, rest) = Causes::read(blob.strip_prefix(&[FIRST_BYTE]).ok_or(Malformed)?)?;
        let (PostHead(stream, first, actor), rest) = postcard::take_from_bytes(rest).map_err(|_| Malformed)?;
        // letters can wait for long, and must not keep the larger buffer alive in which they arrived
        let letters = read_letters(&Bytes::copy_from_slice(rest))?;
        Ok(Post { stream, first, actor: actor.into(), letters, causes })
    }
}

/// What a letter inherits from the call that has sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    depth: u16,
    request: Option<Text>,
    trace: Option<TraceParent>,
    trace_state: Option<TraceState>,
}

type CauseForm<'a> = (u16, Option<&'a str>, Option<([u8; 16], [u8; 8], u8)>, Option<&'a str>);

impl Cause {
    const NONE: Cause = Cause { depth: 0, request: None, trace: None, trace_state: None };

    fn of(context: &CallContext) -> Cause {
        let CallContext { depth, request, trace, trace_state, .. } = context;
        Cause { depth: *depth, request: request.clone(), trace: *trace, trace_state: trace_state.clone() }
    }

    fn is_of(&self, context: &CallContext) -> bool {
        (self.depth, &self.request, &self.trace, &self.trace_state)
            == (context.depth, &context.request, &context.trace, &context.trace_state)
    }

    fn to_form(&self) -> CauseForm<'_> {
        let state = self.trace_state.as_ref().map(TraceState::as_str);
        (self.depth, self.request.as_deref(), self.trace.map(TraceParent::to_parts), state)
    }

    fn from_form((depth, request, trace, state): CauseForm<'_>) -> Result<Cause, Malformed> {
        let stated = CallContext::stated(Duration::ZERO, depth.into(), request, None).map_err(|_| Malformed)?;
        let trace = trace.and_then(|(trace, parent, flags)| TraceParent::from_parts(trace, parent, flags));
        let trace_state = match state {
            Some(state) if trace.is_some() => TraceState::of_headers([state]),
            _ => None,
        };
        Ok(Cause { depth, request: stated.request, trace, trace_state })
    }

    /// Makes the context of a post that of one of its letters. A letter without a request id has that of its post.
    pub fn apply(&self, context: &mut CallContext) {
        context.depth = self.depth;
        context.trace = self.trace;
        context.trace_state.clone_from(&self.trace_state);
        if self.request.is_some() {
            context.request.clone_from(&self.request);
        }
    }
}

/// The causes of the letters of a post. Each holds from the letter with its index on, so equal ones take no room.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Causes(Vec<(usize, Cause)>);

impl Causes {
    /// Returns the causes of letters with these contexts.
    pub fn of<'a>(contexts: impl IntoIterator<Item = &'a CallContext>) -> Causes {
        let mut causes = Causes::default();
        for (index, context) in contexts.into_iter().enumerate() {
            if !causes.0.last().map_or(&Cause::NONE, |(_, last)| last).is_of(context) {
                causes.0.push((index, Cause::of(context)));
            }
        }
        causes
    }

    /// Appends the causes to some bytes.
    pub(super) fn write(&self, bytes: Vec<u8>) -> Vec<u8> {
        let forms = Vec::from_iter(self.0.iter().map(|(index, cause)| (*index, cause.to_form())));
        append_postcard(&forms, bytes)
    }

    /// Returns the causes at the beginning of some bytes, and what follows them.
    pub(super) fn read(bytes: &[u8]) -> Result<(Causes, &[u8]), Malformed> {
        let (count, mut rest): (usize, _) = postcard::take_from_bytes(bytes).map_err(|_| Malformed)?;
        let mut causes = Causes::default();
        for _ in 0..count {
            let ((index, form), after) = postcard::take_from_bytes(rest).map_err(|_| Malformed)?;
            if index >= MOST_LETTERS || causes.0.last().is_some_and(|(last, _)| index <= *last) {
                return Err(Malformed);
            }
            causes.0.push((index, Cause::from_form(form)?));
            rest = after;
        }
        Ok((causes, rest))
    }

    /// Returns the cause of a letter, or `None` if it has the context of its post.
    pub fn of_letter(&self, index: usize) -> Option<&Cause> {
        self.0[..self.0.partition_point(|(first, _)| *first <= index)].last().map(|(_, cause)| cause)
    }

    /// Notes that the first letters of the post were removed.
    fn skip(&mut self, letters: usize) {
        for (index, _) in &mut self.0 {
            *index = index.saturating_sub(letters);
        }
    }

    /// Makes each letter one call deeper.
    pub fn deepen(&mut self) {
        for (_, cause) in &mut self.0 {
            cause.depth = cause.depth.saturating_add(1);
        }
    }

    /// Returns about how many bytes of memory they take.
    pub fn memory_bytes(&self) -> usize {
        let texts = self.0.iter().map(|(_, cause)| cause.to_form()).flat_map(|(_, request, _, state)| [request, state]);
        size_of_val(&self.0[..]) + texts.flatten().map(str::len).sum::<usize>()
    }
}

/// The streams that a node receives.
#[derive(Debug, Default)]
pub struct Streams {
    /// Each stream, and when it was used last.
    open: BTreeMap<u32, (ReceiveWindow, u64)>,
    uses: u64,
}

impl Streams {
    /// Opens a stream with an id that `draw` returns. The streams that have been unused for longest make room.
    pub fn open(&mut self, mut draw: impl FnMut() -> u32) -> u32 {
        if self.open.len() >= MAX_STREAMS {
            // a sender would repeat the letters that wait here, and the inbox bounds how many streams have such
            let is_idle = |window: &ReceiveWindow| !window.has_waiting();
            let mut uses =
                Vec::from_iter(self.open.values().filter(|(window, _)| is_idle(window)).map(|(_, used)| *used));
            uses.sort_unstable();
            let oldest = uses.get(MAX_STREAMS / 8).copied().unwrap_or(u64::MAX);
            self.open.retain(|_, (window, used)| *used > oldest || !is_idle(window));
        }
        let id = std::iter::repeat_with(&mut draw).find(|id| !self.open.contains_key(id)).unwrap_or_default();
        self.uses += 1;
        self.open.insert(id, (ReceiveWindow::default(), self.uses));
        id
    }

    /// Forgets a stream. Its sender takes that for a restart of this node.
    pub fn close(&mut self, id: u32) {
        self.open.remove(&id);
    }

    /// Returns the window of a stream, unless the stream is unknown.
    pub fn window(&mut self, id: u32) -> Option<&mut ReceiveWindow> {
        let (window, used) = self.open.get_mut(&id)?;
        self.uses += 1;
        *used = self.uses;
        Some(window)
    }

    /// Takes the numbers of a post, and removes its letters that have been taken before. Returns false if the stream is unknown.
    pub fn take(&mut self, post: &mut Post) -> bool {
        let Some(window) = post.stream.and_then(|id| self.window(id)) else { return false };
        let known = usize::try_from(window.taken().saturating_sub(post.first)).unwrap_or(usize::MAX);
        window.take(post.first.saturating_add(post.letters.len() as u64));
        let known = known.min(post.letters.len());
        post.letters.drain(..known);
        post.causes.skip(known);
        true
    }
}
