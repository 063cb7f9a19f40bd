//! [`Letters`]: one-way messages and rumors that reach their service together, so that they share the cost of a request.

use std::{
    ops::Range,
    sync::Arc,
    task::{Context, Poll},
};

use chinwag_protocol::{
    call::{Call, CallError, Reply},
    link::posts::{Causes, Letter},
};
use futures_util::future::LocalBoxFuture;

use crate::runtime::clock::Clock;

/// Typed messages for one method, whose results nobody reads.
pub(crate) struct Letters<'a> {
    /// The call that each of them makes.
    pub call: &'a Call,
    /// The letters that have arrived together, and those of them that begin now.
    pub all: &'a Arc<Vec<Letter>>,
    pub indices: Range<usize>,
    /// The letters that may cross to the thread of their actor instead, because that does not block the node.
    pub crossing: Option<Range<usize>>,
    /// How their contexts differ from that of the call.
    pub causes: &'a Causes,
    pub clock: Clock,
}

/// What becomes of messages that have begun together.
pub(crate) struct Outcomes {
    /// If they cross to another thread: ends with the index of the first letter that is not in the mailbox, and is left to the caller.
    pub crossing: Option<LocalBoxFuture<'static, usize>>,
    /// Adds those that have ended, and is ready after the last one. It must not be called during the crossing.
    pub poll: Box<PollEnded>,
}

type PollEnded = dyn FnMut(&mut Context<'_>, &mut Ended) -> Poll<()>;

/// Messages that have ended.
#[derive(Default)]
pub(crate) struct Ended {
    /// How many have run, and have no result.
    pub succeeded: usize,
    /// The others, each with its index.
    pub others: Vec<(usize, Reply)>,
}

/// Polls for the end of one message, on any thread. It never wakes its task while it runs.
pub(crate) type LoneOutcome = Box<dyn FnMut(&mut Context<'_>) -> Poll<Result<(), CallError>> + Send>;
