//! What waits in an outbox.

use chinwag_protocol::{
    call::{Call, CallError},
    packed::Packed,
    stream::{Cause, Frame, Letter, LetterRun, Letters, Weight},
    value::{Text, Value},
};
use tokio::{sync::oneshot, time::Instant};

use crate::{limits::limiter::Permit, platform::transport::Replier, runtime::packing};

/// What a one-way message is charged beside its bytes.
pub(crate) const LETTER_BYTES: usize = size_of::<Item>();

/// One-way messages, or a call.
pub(crate) type Item = Frame<Outgoing, Box<QueuedCall>>;

/// A one-way message or a typed rumor that has no place in a queue yet.
pub(crate) struct Draft<'a> {
    pub method: &'a Text,
    pub message: Vec<u8>,
    pub cause: Cause,
    pub options: Option<Value>,
}

impl Draft<'_> {
    pub(crate) fn into_parts(self) -> (Letter, Cause, Option<Value>) {
        let letter = Letter { method: self.method.clone(), message: packing::share(self.message) };
        (letter, self.cause, self.options)
    }
}

/// One-way messages or typed rumors that differ only in their bytes.
pub(crate) struct Outgoing {
    pub letters: LetterRun,
    pub cause: Cause,
    pub options: Option<Value>,
    /// Gets the outcome, if there is one message and its sender waits for it. A sender that gives up takes the message back.
    pub outcome: Option<oneshot::Sender<Result<(), CallError>>>,
    pub permit: Permit,
}

impl Outgoing {
    /// Whether two messages have the same cause and options, so that one of each can stand for both.
    pub(crate) fn is_like(&self, other: &Outgoing) -> bool {
        self.cause == other.cause && self.options == other.options
    }

    /// Adds a message, if it is like these and gets the room for it. Returns whether it has.
    pub(super) fn append(&mut self, draft: &Draft<'_>) -> bool {
        let is_like = self.outcome.is_none() && self.cause == draft.cause && self.options == draft.options;
        let is_taken = is_like
            && self.letters.takes(draft.method, &draft.message)
            && self.permit.take_more(LETTER_BYTES + draft.message.len());
        if is_taken {
            self.letters.append(&draft.message);
        }
        is_taken
    }
}

impl Letters for Outgoing {
    fn weight(&self) -> Weight {
        Weight { count: self.letters.count(), bytes: self.letters.bytes() }
    }
}

/// Returns the bytes of the messages of a batch.
pub(crate) fn bytes_of(batch: &[Outgoing]) -> usize {
    batch.iter().map(|outgoing| outgoing.letters.bytes()).sum()
}

/// Returns their letters.
pub(crate) fn runs_of(batch: &[Outgoing]) -> Vec<&LetterRun> {
    batch.iter().map(|outgoing| &outgoing.letters).collect()
}

/// A call that waits.
pub(crate) struct QueuedCall {
    pub call: Call,
    pub message: Packed,
    pub deadline: Instant,
    pub replier: Replier,
    /// Its place among the calls that wait.
    pub waiting: Option<Permit>,
}

impl QueuedCall {
    /// Returns whether its time is over, or its caller no longer waits.
    pub(crate) fn is_over(&self, now: Instant) -> bool {
        self.deadline <= now || self.replier.is_gone()
    }
}

/// What a mark in a queue waits for. The two differ only for a destination that moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkKind {
    /// The earlier one-way messages have arrived at any instance, or are lost.
    AtDestination,
    /// None of them is on its way to the present instance.
    AtInstance,
}

/// A mark, which acts when it is dropped.
pub(crate) struct Mark {
    pub kind: MarkKind,
    pub _passed: oneshot::Sender<()>,
}
