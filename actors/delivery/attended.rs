//! Letters for one actor whose outcomes go back to their line of the inbox, which tries a refused one again.

use std::{
    future::poll_fn,
    sync::{Arc, Weak},
    task::{Context, Poll, Waker},
};

use chinwag_protocol::sync::{Mutex, MutexGuard};
use futures_util::FutureExt as _;

use super::{
    answer::{Completion, Note, SeriesTarget, SlowMessages, Unanswered},
    inlet::{ActorMethods, Outcome},
    letters::{LetterBatch, LetterPart},
    queue::MIN_CROSSING,
    queues::Queues,
    step::DeferredWork,
};
use crate::request::letters::{EndedMessages, Letters, Outcomes};

/// Delivers letters for one method. Dropping the result takes back those whose handlers have not begun.
pub(crate) fn deliver_letters(
    queues: &Arc<Queues>,
    actor: Arc<dyn ActorMethods>,
    method: usize,
    letters: Letters<'_>,
) -> Outcomes {
    let inlet = actor.inlet();
    let is_behind_others = inlet.has_waiting();
    let for_queue = letters.crossing.filter(|crossing| crossing.len() >= MIN_CROSSING);
    let queue = if is_behind_others || for_queue.is_some() { queues.queue_worth_joining(inlet) } else { None };
    // a queue takes all these letters at once, because its loop sets the pace itself
    let indices = match for_queue {
        Some(all) if queue.is_some() => all,
        _ => letters.indices,
    };
    inlet.join_queue(queue.as_ref().is_some_and(|queue| !queue.is_of_node));
    let line =
        Arc::new(AttendingLine(Mutex::new(AttendedState { unended: indices.len(), ..AttendedState::default() })));
    let mut batch = LetterBatch {
        parts: [LetterPart { actor, method, indices: indices.clone(), tag: 0 }].into(),
        set: letters.all.clone(),
        context: letters.call.context.clone(),
        clock: letters.clock,
        completion: line.clone(),
    };
    let mut deferred = DeferredWork::default();
    let crossing = match queue {
        Some(queue) => {
            queues.add(&queue, Box::new(batch), indices.len());
            let line = line.clone();
            Some(poll_fn(move |task| line.poll_passed(task)).map(move |()| indices.end).boxed_local())
        }
        None => {
            deferred = queues.begin_here(&mut batch, indices.len());
            None
        }
    };
    let mut awaited = AwaitedLetters { line, deferred };
    Outcomes { crossing, poll: Box::new(move |task, ended| awaited.poll_ended(task, ended)) }
}

/// The completion of such letters.
struct AttendingLine(Mutex<AttendedState>);

#[derive(Default)]
struct AttendedState {
    unended: usize,
    /// Those that have ended since the line last looked.
    ended: EndedMessages,
    has_passed: bool,
    task: Option<Waker>,
    slow: SlowMessages,
    has_given_up: bool,
}

impl AttendingLine {
    fn lock(&self) -> MutexGuard<'_, AttendedState> {
        self.0.lock()
    }

    fn poll_passed(&self, task: &mut Context<'_>) -> Poll<()> {
        let mut line = self.lock();
        if line.has_passed {
            return Poll::Ready(());
        }
        line.task = Some(task.waker().clone());
        Poll::Pending
    }
}

impl Completion for AttendingLine {
    fn end(&self, _: &SeriesTarget, note: Note, outcome: Outcome) -> Option<Waker> {
        let mut line = self.lock();
        line.unended -= note.count;
        match outcome {
            Ok(_) => line.ended.succeeded += note.count,
            Err(why) => line.ended.others.push((note.index, Err(why))),
        }
        if line.has_passed { line.task.take() } else { None }
    }

    fn keep(&self, message: Weak<Unanswered>) -> bool {
        let mut line = self.lock();
        line.slow.add(message);
        !line.has_given_up
    }

    fn pass(&self) -> Option<Waker> {
        let mut line = self.lock();
        line.has_passed = true;
        line.task.take()
    }
}

struct AwaitedLetters {
    line: Arc<AttendingLine>,
    /// The letters for an actor of the node's thread, until the line first looks.
    deferred: DeferredWork,
}

impl AwaitedLetters {
    fn poll_ended(&mut self, task: &mut Context<'_>, ended: &mut EndedMessages) -> Poll<()> {
        // only this task can wait for them
        std::mem::take(&mut self.deferred).collect();
        let mut line = self.line.lock();
        ended.succeeded += std::mem::take(&mut line.ended.succeeded);
        ended.others.append(&mut line.ended.others);
        if line.unended == 0 {
            return Poll::Ready(());
        }
        line.task = Some(task.waker().clone());
        Poll::Pending
    }
}

impl Drop for AwaitedLetters {
    fn drop(&mut self) {
        let mut line = self.line.lock();
        line.has_given_up = true;
        let slow = if line.unended > 0 { std::mem::take(&mut line.slow) } else { SlowMessages::default() };
        drop(line);
        slow.take_back();
    }
}
