//! The last step of every message: into the mailbox of an actor of this program, and on to its answer.
//!
//! actix takes a message back if nobody waits for its answer, and does not say when a handler begins. So calls, one-way messages, rumors
//! and the messages of topics are all sent as requests, and their answers show what has become of them.

use std::{
    fmt,
    pin::Pin,
    task::{Context, Poll, Waker},
};

use actix::MailboxError;
use futures_util::{FutureExt as _, future::BoxFuture};
use tokio::sync::oneshot;

use crate::runtime::work::WorkToken;

/// A message in the mailbox of an actor, as the future of its result. That is `None` if the actor has ended first.
pub struct Sent<R>(Awaiting<R>);

enum Awaiting<R> {
    Request(BoxFuture<'static, Option<R>>),
    /// It counts among the work of an actor that the node has created.
    Supervised {
        result: oneshot::Receiver<R>,
        _work: WorkToken,
    },
}

impl<R: Send + 'static> Sent<R> {
    /// Puts the message of a request into the mailbox, however full that is.
    pub(crate) fn of_request(request: impl Future<Output = Result<R, MailboxError>> + Send + 'static) -> Sent<R> {
        Sent::of_future(enqueued(Box::pin(request.map(Result::ok))))
    }

    pub(crate) fn of_future(result: BoxFuture<'static, Option<R>>) -> Sent<R> {
        Sent(Awaiting::Request(result))
    }

    pub(crate) fn supervised(result: oneshot::Receiver<R>, work: WorkToken) -> Sent<R> {
        Sent(Awaiting::Supervised { result, _work: work })
    }
}

/// Polls a request once. If the mailbox is full, a request keeps its message until then, and a later one could overtake it.
pub(crate) fn enqueued<T: Send + 'static>(mut request: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    match request.poll_unpin(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Box::pin(std::future::ready(result)),
        Poll::Pending => request,
    }
}

impl<R> fmt::Debug for Sent<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sent")
    }
}

impl<R> Future for Sent<R> {
    type Output = Option<R>;

    #[inline(never)]
    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<R>> {
        match &mut self.get_mut().0 {
            Awaiting::Request(request) => request.poll_unpin(task),
            Awaiting::Supervised { result, .. } => result.poll_unpin(task).map(Result::ok),
        }
    }
}
