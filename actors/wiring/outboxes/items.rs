//! What waits in an outbox, and what has left it without an acknowledgement.

use std::sync::Arc;

use chinwag_protocol::{
    call::{CallContext, CallError},
    link::posts::{Letter, LetterRun},
    packed::Packed,
    sync::Mutex,
    value::{Text, Value},
    window::SendWindow,
};
use tokio::{sync::oneshot, time::Instant};

use crate::{
    limits::limiter::Permit,
    platform::transport::{Replier, Typed},
};

/// What a one-way message is charged beside its bytes.
pub(crate) const LETTER_BYTES: usize = size_of::<Item>();

/// A one-way message or a typed rumor that has no place in a queue yet.
pub(crate) struct Draft<'a> {
    pub method: &'a Text,
    pub message: Vec<u8>,
    pub context: CallContext,
    pub options: Option<Value>,
}

impl Draft<'_> {
    pub(crate) fn into_parts(self) -> (Letter, CallContext, Option<Value>) {
        let letter = Letter { method: self.method.clone(), message: Packed::from_vec(self.message) };
        (letter, self.context, self.options)
    }
}

/// One-way messages or typed rumors that differ only in their bytes.
pub(crate) struct Outgoing {
    pub letters: LetterRun,
    pub context: CallContext,
    pub options: Option<Value>,
    /// Gets the outcome, if there is one message and its sender waits for it. A sender that gives up takes the message back.
    pub outcome: Option<oneshot::Sender<Result<(), CallError>>>,
    pub permit: Permit,
    /// Set if they are for a key.
    pub place: Option<Place>,
}

/// The position of letters in the line of their key. If an instance refuses them, the line takes them back at this position.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    /// The number of the first one among the messages of the line.
    pub number: u64,
    pub may_start: bool,
}

impl Outgoing {
    /// Whether two messages have the same context and options, so that one of each can stand for both.
    pub(crate) fn is_like(&self, other: &Outgoing) -> bool {
        self.context == other.context && self.options == other.options
    }

    pub(super) fn bytes(&self) -> usize {
        self.letters.bytes() + self.letters.count() * LETTER_BYTES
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
    pub typed: Typed,
    pub deadline: Instant,
    pub replier: Replier,
    /// Its place among the calls that wait.
    pub waiting: Option<Permit>,
}

#[expect(clippy::large_enum_variant, reason = "nearly all items are letters, and a box would cost each an allocation")]
pub(crate) enum Item {
    Letter(Outgoing),
    Call(Box<QueuedCall>),
    /// Dropped once the one-way messages before it have arrived, or never will.
    Watcher(oneshot::Sender<()>),
}

/// The one-way messages that have left in batches of the type `B`.
pub(crate) struct Stream<B> {
    pub id: u32,
    pub window: SendWindow<B>,
}

/// The letters of a post, and the calls that have left behind them.
pub(crate) struct PostBatch {
    pub letters: Vec<Outgoing>,
    pub followers: Vec<Follower>,
}

/// A call that its receiver begins only after a batch. It goes back into the queue with that batch if the receiver never takes the batch.
pub(crate) struct Follower {
    /// Empty once the call has ended or has gone back.
    pub call: Arc<Mutex<Option<QueuedCall>>>,
    /// Dropped once the fate of the batch is known.
    pub _settled: oneshot::Sender<()>,
}
