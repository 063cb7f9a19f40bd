//! A call, as a batch of one message whose caller waits for the answer.

use std::{
    iter::once,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll, Waker},
};

use chinwag_protocol::{
    packed::Packed,
    sync::{Mutex, MutexGuard},
    value::Value,
};

use super::{
    answer::{Completion, Note, SeriesTarget, Unanswered},
    inlet::{ActorMethods, Body, Outcome, Unread, Wanted},
    queues::Queues,
    step::{Batch, Rest, Step},
};
use crate::{request::Request, runtime::errors::stopping};

/// A call counts as one message, plus its length divided by this. That count decides which thread deserializes it, and with how many
/// others. A large message has many allocations, and those are slow to free on another thread. A guess.
const BYTES_PER_MESSAGE: usize = 256;

/// Delivers the message of a call, which is `packed` or else its first argument. Dropping the result takes the message back, unless its handler has begun.
pub(crate) fn deliver_call(
    queues: &Arc<Queues>,
    actor: Arc<dyn ActorMethods>,
    method: usize,
    mut request: Request,
    packed: Option<Packed>,
) -> impl Future<Output = Outcome> + Unpin + use<> {
    let inlet = actor.inlet();
    // the inbox has to know of a refusal before it hands over the next message
    if request.is_one_way {
        queues.flush(inlet);
    }
    let queue = if request.is_one_way { None } else { queues.queue_worth_joining(inlet) };
    inlet.join_queue(queue.as_ref().is_some_and(|queue| !queue.is_of_node));
    let weight = 1 + packed.as_ref().map_or(0, |message| message.bytes().len() / BYTES_PER_MESSAGE);
    let message = match packed {
        Some(message) => Message::Packed(message),
        None => Message::Value(request.call.arguments.first_mut().map(std::mem::take).unwrap_or_default()),
    };
    let caller = Arc::new(WaitingCaller { request, state: Mutex::default() });
    let mut call = CallBatch { actor, method, message, weight, is_waiting: true, caller: caller.clone() };
    match queue {
        Some(queue) => queues.add(&queue, Box::new(call), weight),
        None => queues.begin_now(&mut call),
    }
    AwaitedCall { caller, has_ended: false }
}

enum Message {
    Packed(Packed),
    Value(Value),
}

/// The actor's thread frees this. glibc does that without the lock of the node's thread only up to 120 bytes, so the request stays with the
/// caller.
struct CallBatch {
    actor: Arc<dyn ActorMethods>,
    method: usize,
    message: Message,
    /// As how many messages it counts.
    weight: usize,
    /// Whether the message is in a queue.
    is_waiting: bool,
    caller: Arc<WaitingCaller>,
}

impl CallBatch {
    /// The completion of a call needs to know nothing of its one message.
    const NOTE: Note = Note::of_one(0, 0);

    fn target(&self) -> SeriesTarget {
        SeriesTarget { actor: self.actor.clone(), method: self.method, tag: 0, completion: self.caller.clone() }
    }
}

impl Batch for CallBatch {
    fn begin(&mut self, step: &mut Step<'_>) -> Rest {
        self.is_waiting = false;
        if !self.caller.lock().has_given_up {
            let (body, wanted) = match &self.message {
                Message::Packed(message) => (Body::Packed(message), Wanted::Packed),
                Message::Value(message) => (Body::Value(message), Wanted::Answer),
            };
            let origin = || self.caller.request.origin();
            let send = |_| self.actor.send(self.method, Unread { body, wanted, origin: &origin });
            step.deliver(self.target(), once(CallBatch::NOTE), send);
            step.weigh_last(self.weight);
        }
        self.actor.inlet().leave_queue();
        Rest::Nothing
    }
}

impl Drop for CallBatch {
    fn drop(&mut self) {
        if self.is_waiting {
            self.actor.inlet().leave_queue();
            if let Some(task) = self.target().end(CallBatch::NOTE, Err(stopping(&self.caller.request.call))) {
                task.wake();
            }
        }
    }
}

/// The completion of a call.
struct WaitingCaller {
    request: Request,
    state: Mutex<CallerState>,
}

#[derive(Default)]
struct CallerState {
    outcome: Option<Outcome>,
    task: Option<Waker>,
    message: Option<Weak<Unanswered>>,
    has_given_up: bool,
}

impl WaitingCaller {
    fn lock(&self) -> MutexGuard<'_, CallerState> {
        self.state.lock()
    }
}

impl Completion for WaitingCaller {
    fn end(&self, _: &SeriesTarget, _: Note, outcome: Outcome) -> Option<Waker> {
        let mut caller = self.lock();
        caller.outcome = Some(outcome);
        caller.message = None;
        caller.task.take()
    }

    fn keep(&self, message: Weak<Unanswered>) -> bool {
        let mut caller = self.lock();
        caller.message = Some(message);
        !caller.has_given_up
    }
}

struct AwaitedCall {
    caller: Arc<WaitingCaller>,
    has_ended: bool,
}

impl Future for AwaitedCall {
    type Output = Outcome;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Outcome> {
        let AwaitedCall { caller, has_ended } = self.get_mut();
        let mut caller = caller.lock();
        if let Some(outcome) = caller.outcome.take() {
            *has_ended = true;
            return Poll::Ready(outcome);
        }
        caller.task = Some(task.waker().clone());
        Poll::Pending
    }
}

impl Drop for AwaitedCall {
    fn drop(&mut self) {
        if self.has_ended {
            return;
        }
        let mut caller = self.caller.lock();
        caller.has_given_up = true;
        let message = caller.message.take();
        drop(caller);
        if let Some(message) = message.and_then(|message| message.upgrade()) {
            message.take_back();
        }
    }
}
