//! One-way messages as bytes, and the [`Cause`] of each.

use std::{ops::Range, time::Duration};

use bytes::Bytes;

use crate::{
    call::{CallContext, Rights, TraceParent, TraceState},
    link::Malformed,
    packed::{Packed, append_postcard},
    value::Text,
};

/// The most letters in a post or in a bundle of rumors. A guess.
pub const MAX_LETTERS: usize = 256;

/// The bytes from which on a post or a run takes no further letter. A post of this size is one frame of a link.
pub const MAX_BATCH_BYTES: usize = 56 << 10;

/// The bytes beyond which a letter is long. Long letters have a stream of their own to each peer, so that they delay no short one.
pub const MAX_SHORT_BYTES: usize = 65 << 10;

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
        let has_room = self.count < MAX_LETTERS && self.bytes + message.len() <= MAX_BATCH_BYTES;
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
    while !rest.is_empty() && letters.len() < MAX_LETTERS {
        let ([method, message], after) = read_letter(rest)?;
        let method = match letters.last() {
            Some(last) if last.method.as_bytes() == method => last.method.clone(),
            _ => str::from_utf8(method).map_err(|_| Malformed)?.into(),
        };
        if letters.is_empty() {
            // the others are probably about as long
            letters
                .reserve_exact(MAX_LETTERS.min(rest.len() / (rest.len() - after.len()).max(size_of::<Letter>()) + 1));
        }
        letters.push(Letter { method, message: bytes.slice_ref(message).into() });
        rest = after;
    }
    if rest.is_empty() { Ok(letters) } else { Err(Malformed) }
}

/// What a letter inherits from the call that has sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    depth: u16,
    request: Option<Text>,
    trace: Option<TraceParent>,
    trace_state: Option<TraceState>,
    rights: Rights,
}

type CauseForm<'a> = (u16, Option<&'a str>, Option<([u8; 16], [u8; 8], u8)>, Option<&'a str>, u8);

impl Cause {
    const NONE: Cause = Cause { depth: 0, request: None, trace: None, trace_state: None, rights: Rights::ALL };

    /// Returns the cause of a letter that is sent in a context.
    pub fn of(context: &CallContext) -> Cause {
        let CallContext { depth, request, trace, trace_state, rights, .. } = context;
        Cause {
            depth: *depth,
            request: request.clone(),
            trace: *trace,
            trace_state: trace_state.clone(),
            rights: *rights,
        }
    }

    fn to_form(&self) -> CauseForm<'_> {
        let state = self.trace_state.as_ref().map(TraceState::as_str);
        (self.depth, self.request.as_deref(), self.trace.map(TraceParent::to_parts), state, self.rights.bits())
    }

    fn from_form((depth, request, trace, state, rights): CauseForm<'_>) -> Result<Cause, Malformed> {
        let stated = CallContext::stated(Duration::ZERO, depth.into(), request, None).map_err(|_| Malformed)?;
        let trace = trace.and_then(|(trace, parent, flags)| TraceParent::from_parts(trace, parent, flags));
        let trace_state = match state {
            Some(state) if trace.is_some() => TraceState::of_headers([state]),
            _ => None,
        };
        Ok(Cause { depth, request: stated.request, trace, trace_state, rights: Rights::from_bits(rights) })
    }

    /// Returns the rights of the call that has sent the letter.
    pub const fn rights(&self) -> Rights {
        self.rights
    }

    /// Returns the depth of the letter.
    pub const fn depth(&self) -> u16 {
        self.depth
    }

    /// Returns a context in which a call has this cause.
    pub fn to_context(&self) -> CallContext {
        let mut context = CallContext::default();
        self.apply(&mut context);
        context
    }

    /// Makes the context of a post that of one of its letters. A letter without a request id has that of its post, and none
    /// has more rights than its post.
    pub fn apply(&self, context: &mut CallContext) {
        context.rights = context.rights.and(self.rights);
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
    /// Notes the cause of the letters from an index on.
    pub(super) fn note(&mut self, index: usize, cause: &Cause) {
        if self.0.last().map_or(&Cause::NONE, |(_, last)| last) != cause {
            self.0.push((index, cause.clone()));
        }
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
            if index >= MAX_LETTERS || causes.0.last().is_some_and(|(last, _)| index <= *last) {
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

    /// Returns the causes of some of the letters, counted from the first of these.
    pub(super) fn of_letters(&self, indices: &Range<usize>) -> Causes {
        let mut causes = Vec::from_iter(self.of_letter(indices.start).map(|first| (0, first.clone())));
        for (index, cause) in &self.0 {
            if *index > indices.start && *index < indices.end {
                causes.push((index - indices.start, cause.clone()));
            }
        }
        Causes(causes)
    }

    /// Makes each letter one call deeper.
    pub fn deepen(&mut self) {
        for (_, cause) in &mut self.0 {
            cause.depth = cause.depth.saturating_add(1);
        }
    }

    /// Returns about how many bytes of memory they take.
    pub fn memory_bytes(&self) -> usize {
        let texts =
            self.0.iter().map(|(_, cause)| cause.to_form()).flat_map(|(_, request, _, state, _)| [request, state]);
        size_of_val(&self.0[..]) + texts.flatten().map(str::len).sum::<usize>()
    }
}
