//! [`Letters`]: one-way messages and rumors that reach their service together, so that they share the cost of a request.

use std::{
    ops::Range,
    sync::Arc,
    task::{Context, Poll},
};

use chinwag_protocol::{
    call::{Call, Reply},
    stream::{Causes, Letter},
};
use futures_util::future::LocalBoxFuture;

use crate::runtime::clock::Clock;

/// Letters that have arrived together, and how their contexts differ from that of the call that has brought them.
pub(crate) struct LetterSet {
    pub letters: Vec<Letter>,
    pub causes: Causes,
}

/// Typed messages for one method, whose results nobody reads.
pub(crate) struct Letters<'a> {
    /// The call that each of them makes.
    pub call: &'a Call,
    /// The letters that have arrived together, and those of them that begin now.
    pub all: &'a Arc<LetterSet>,
    pub indices: Range<usize>,
    /// The letters that may join the queue of their actor's thread instead, because its loop sets the pace.
    pub crossing: Option<Range<usize>>,
    pub clock: Clock,
}

/// What becomes of messages that have begun together.
pub(crate) struct Outcomes {
    /// If they wait in a queue: ends once they have left it, with the index after the last one.
    pub crossing: Option<LocalBoxFuture<'static, usize>>,
    /// Adds those that have ended, and is ready after the last one. It must not be called during the crossing.
    pub poll: Box<PollEnded>,
}

type PollEnded = dyn FnMut(&mut Context<'_>, &mut EndedMessages) -> Poll<()>;

/// Messages that have ended.
#[derive(Default)]
pub(crate) struct EndedMessages {
    /// How many have run, and have no result.
    pub succeeded: usize,
    /// The others, each with its index.
    pub others: Vec<(usize, Reply)>,
}
