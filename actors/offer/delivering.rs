//! Puts one-way messages and rumors into the mailbox of an offered actor, and sees what becomes of each.
//!
//! ```text
//! the actor runs on     the letters
//! the node's thread     are read and sent here, a few at a time
//! another thread        cross to it together, and are read and sent there; what it has not begun soon is sent from here
//! ```
//!
//! Sending from another thread would wake that thread for nearly each message, and the node's thread for each answer.

use std::{
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, Waker},
};

use actix::ArbiterHandle;
use chinwag_protocol::{call::CallError, link::posts::Letter, packed::Packed};
use futures_util::FutureExt as _;

use super::receiver::{Name, RemoteMessage};
use crate::{
    cluster::calls::locked,
    request::letters::{Ended, Letters, LoneOutcome, Outcomes},
    runtime::{
        errors::{crashed, has_stopped},
        home::{Home, MIN_CROSSING, cross},
        mailbox::Unanswered,
        pace::MAX_AT_ONCE,
    },
    wiring::{caller::Caller, node_wiring::NodeWiring, reading::reading_as},
};

/// The part of a delivery that knows the type of its messages. All else is compiled once.
pub(super) trait LetterSink: Send {
    fn home(&self) -> &Home;

    fn is_connected(&self) -> bool;

    /// Reads a letter, and puts it into the mailbox.
    fn send(&mut self, index: usize, message: &Packed, name: &Name) -> Result<(), CallError>;

    /// Adds the letters that have ended. So many `further` ones will be sent.
    fn collect(&mut self, task: &mut Context<'_>, further: usize, name: &Name, ended: &mut Ended) -> Poll<()>;
}

impl<M: RemoteMessage> LetterSink for Unanswered<M, usize> {
    fn home(&self) -> &Home {
        self.receiver.home()
    }

    fn is_connected(&self) -> bool {
        self.receiver.is_connected()
    }

    fn send(&mut self, index: usize, message: &Packed, name: &Name) -> Result<(), CallError> {
        let message = message.read().map_err(|why| name.malformed(why))?;
        if Unanswered::send(self, message, index) { Ok(()) } else { Err(has_stopped(name)) }
    }

    fn collect(&mut self, task: &mut Context<'_>, further: usize, name: &Name, ended: &mut Ended) -> Poll<()> {
        Unanswered::collect(self, task, further, |index, result| {
            // the code that writes an error is the application's, and may panic
            let check = |result| catch_unwind(AssertUnwindSafe(move || Packed::check_result(&result))).ok();
            match result.and_then(check).unwrap_or_else(|| Err(crashed(name))) {
                Ok(()) => ended.succeeded += 1,
                Err(why) => ended.others.push((*index, Err(why))),
            }
        })
    }
}

/// Sends one letter to an actor on another thread. Returns `None` if it is not sent, and leaves the reason to [`Delivering`].
pub(super) fn deliver_lone(
    mut sink: Box<dyn LetterSink>,
    name: &Arc<Name>,
    wiring: Arc<NodeWiring>,
    message: &Packed,
) -> Option<LoneOutcome> {
    if !sink.home().is_remote() {
        return None;
    }
    // the code that reads a message is the application's, and may panic
    reading_as(Caller::new(wiring), || catch_unwind(AssertUnwindSafe(|| sink.send(0, message, name)))).ok()?.ok()?;
    let name = name.clone();
    Some(Box::new(move |task| {
        let mut ended = Ended::default();
        let polled = sink.collect(task, 0, &name, &mut ended);
        polled.map(|()| ended.others.pop().map_or(Ok(()), |(_, reply)| reply.map(drop)))
    }))
}

/// Letters for one actor, until each has ended.
pub(super) struct Delivering {
    sink: Box<dyn LetterSink>,
    name: Arc<Name>,
    node: Weak<NodeWiring>,
    letters: Arc<Vec<Letter>>,
    unsent: Range<usize>,
    ended: Ended,
}

impl Delivering {
    /// Begins letters, in order.
    pub(super) fn begin(
        sink: Box<dyn LetterSink>,
        name: &Arc<Name>,
        node: &Weak<NodeWiring>,
        letters: &Letters<'_>,
    ) -> Outcomes {
        let mut delivering = Delivering {
            sink,
            name: name.clone(),
            node: node.clone(),
            letters: letters.all.clone(),
            unsent: letters.indices.clone(),
            ended: Ended::default(),
        };
        let crossing = letters.crossing.clone().filter(|crossing| crossing.len() >= MIN_CROSSING);
        match crossing.and_then(|unsent| Some((unsent, delivering.sink.home().elsewhere()?.clone()))) {
            Some((unsent, home)) => Delivering { unsent, ..delivering }.cross(&home),
            None => {
                delivering.send(usize::MAX);
                Outcomes { crossing: None, poll: Box::new(move |task, ended| delivering.poll(task, ended)) }
            }
        }
    }

    /// Lets the actor's thread send the letters, for as long as it keeps up.
    fn cross(self, home: &ArbiterHandle) -> Outcomes {
        let shared = Arc::new(Mutex::new((self, true)));
        let there = Arc::downgrade(&shared);
        let step = move || {
            let Some(shared) = there.upgrade() else { return false };
            let (delivering, is_crossing) = &mut *locked(&shared);
            if !*is_crossing {
                return false;
            }
            let _ = delivering.collect(&mut Context::from_waker(Waker::noop()));
            let goes_on = !delivering.unsent.is_empty() && delivering.sink.is_connected();
            delivering.send(if goes_on { MAX_AT_ONCE } else { 0 });
            goes_on
        };
        let here = shared.clone();
        let crossing = cross(home, step).map(move |()| {
            let (delivering, is_crossing) = &mut *locked(&here);
            *is_crossing = false;
            delivering.unsent.start
        });
        Outcomes {
            crossing: Some(crossing.boxed_local()),
            poll: Box::new(move |task, ended| locked(&shared).0.poll(task, ended)),
        }
    }

    /// Reads the next letters, and puts them into the mailbox.
    fn send(&mut self, most: usize) {
        let Delivering { sink, name, node, letters, unsent, ended } = self;
        let mut send = || {
            for index in unsent.take(most) {
                // the code that reads a message is the application's, and may panic
                let sent = catch_unwind(AssertUnwindSafe(|| sink.send(index, &letters[index].message, name)));
                if let Err(why) = sent.unwrap_or_else(|_| Err(crashed(name))) {
                    ended.others.push((index, Err(why)));
                }
            }
        };
        match node.upgrade() {
            Some(wiring) => reading_as(Caller::new(wiring), send),
            None => send(),
        }
    }

    /// Notes the letters that have ended.
    fn collect(&mut self, task: &mut Context<'_>) -> Poll<()> {
        self.sink.collect(task, self.unsent.len(), &self.name, &mut self.ended)
    }

    fn poll(&mut self, task: &mut Context<'_>, ended: &mut Ended) -> Poll<()> {
        let polled = self.sink.home().clone().locate(task, &mut |task| self.collect(task));
        ended.succeeded += std::mem::take(&mut self.ended.succeeded);
        ended.others.append(&mut self.ended.others);
        polled
    }
}
