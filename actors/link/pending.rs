//! [`PendingCalls`]: the calls of a link whose answers take longer than a turn.

use std::{
    pin::Pin,
    task::{Context, Poll, Waker, ready},
};

use chinwag_protocol::{call::CallError, packed::Packed};
use futures_util::{FutureExt as _, StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};

pub(super) type PackedReply = Result<Packed, CallError>;
pub(super) type PendingAnswer = LocalBoxFuture<'static, PackedReply>;

/// Few calls are cancelled, so they have no index by their ids. Cancellations gather, and one pass over all calls serves them.
#[derive(Default)]
pub(super) struct PendingCalls {
    calls: FuturesUnordered<PendingCall>,
    cancelled: Vec<u32>,
}

struct PendingCall {
    id: u32,
    /// `None` once the call is cancelled.
    answer: Option<PendingAnswer>,
    /// Lets a call that is cancelled leave the set.
    task: Option<Waker>,
}

impl Future for PendingCall {
    type Output = Option<(u32, PackedReply)>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let call = self.get_mut();
        let Some(answer) = &mut call.answer else { return Poll::Ready(None) };
        // the set has one waker for each of its futures
        call.task.get_or_insert_with(|| task.waker().clone());
        Poll::Ready(Some((call.id, ready!(answer.poll_unpin(task)))))
    }
}

impl PendingCalls {
    pub(super) fn len(&self) -> usize {
        self.calls.len()
    }

    pub(super) fn push(&mut self, id: u32, answer: PendingAnswer) {
        self.calls.push(PendingCall { id, answer: Some(answer), task: None });
    }

    /// Notes a call for [`drop_cancelled`](Self::drop_cancelled).
    pub(super) fn cancel(&mut self, id: u32) {
        self.cancelled.push(id);
    }

    pub(super) fn drop_cancelled(&mut self) {
        if self.cancelled.is_empty() {
            return;
        }
        let cancelled = std::mem::take(&mut self.cancelled);
        for call in self.calls.iter_mut().filter(|call| cancelled.contains(&call.id)) {
            call.answer = None;
            if let Some(task) = call.task.take() {
                task.wake();
            }
        }
    }

    /// Returns the next answer that is there, with the id of its call. Otherwise the task is woken once there is one.
    pub(super) fn next_answer(&mut self, task: &mut Context<'_>) -> Option<(u32, PackedReply)> {
        while let Poll::Ready(Some(ended)) = self.calls.poll_next_unpin(task) {
            if ended.is_some() {
                return ended;
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn a_cancelled_call_is_dropped_and_leaves_the_set_without_an_answer() {
        let mut task = Context::from_waker(Waker::noop());
        let mut pending = PendingCalls::default();
        let [first, second] = [1, 2].map(|id| {
            let (answer, answered) = oneshot::channel();
            pending.push(id, Box::pin(answered.map(Result::unwrap)));
            answer
        });
        assert_eq!(pending.next_answer(&mut task), None);
        pending.cancel(1);
        pending.cancel(3);
        pending.drop_cancelled();
        assert!(first.is_closed());
        assert_eq!(pending.next_answer(&mut task), None);
        assert_eq!(pending.len(), 1);
        second.send(Ok(Packed::NOTHING)).unwrap();
        assert_eq!(pending.next_answer(&mut task), Some((2, Ok(Packed::NOTHING))));
    }
}
