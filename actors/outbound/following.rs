//! Waits for the answer to a call that has left behind one-way messages, as a [`Follower`] of their batch.

use std::{future::poll_fn, pin::pin, sync::Arc, task::Poll};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed},
    identity::Gid,
    link::posts::{Causes, Letter, Post},
    packed::Packed,
    sync::Mutex,
};
use futures_util::FutureExt as _;
use tokio::{sync::oneshot, time::timeout_at};

use crate::{
    platform::transport::Typed,
    runtime::clock::Clock,
    wiring::outboxes::{Follower, QueuedCall},
};

/// What passes the answer to a follower on.
pub(super) struct Following {
    call: Arc<Mutex<Option<QueuedCall>>>,
    settled: oneshot::Receiver<()>,
}

impl Following {
    /// Returns the two ends of a call that leaves now, behind the numbers of a stream before `first`, and the request that carries it.
    pub(super) fn new(call: QueuedCall, stream: u32, first: u64, clock: Clock) -> (Follower, Following, Call, Packed) {
        let Typed { call: inner, message, .. } = &call.typed;
        let letter = Letter { method: inner.method.clone(), message: message.clone() };
        let actor = inner.service.clone();
        let post = Post { stream: Some(stream), first, actor, letters: vec![letter], causes: Causes::default() };
        let mut outer = Call::new(Gid::local(), "comm", "follow", Vec::new()).within(inner.context.clone());
        outer.context.time_left = clock.until(call.deadline);
        let call = Arc::new(Mutex::new(Some(call)));
        let (_settled, settled) = oneshot::channel();
        (Follower { call: call.clone(), _settled }, Following { call, settled }, outer, post.pack(&[]))
    }

    /// Passes the answer on, unless the caller gives up or the call goes back into its queue.
    pub(super) async fn run(self, answer: impl Future<Output = Result<Packed, CallError>>) {
        let lock = || self.call.lock();
        let Some(deadline) = lock().as_ref().map(|call| call.deadline) else { return };
        let settled = self.settled.shared();
        let mut answer = pin!(async {
            let answer = answer.await;
            // the stream may end for the same reason, and the next one then takes the call
            if answer.as_ref().is_err_and(|why| why.performed() == Performed::No) {
                drop(timeout_at(deadline, settled.clone()).await);
            }
            answer
        });
        let mut wakes = settled.clone().fuse();
        let answer = poll_fn(|task| {
            let _ = wakes.poll_unpin(task);
            if lock().as_mut().is_none_or(|call| call.replier.poll_gone(task).is_ready()) {
                return Poll::Ready(None);
            }
            answer.as_mut().poll(task).map(Some)
        });
        let answer = answer.await;
        let call = lock().take();
        if let Some((call, answer)) = call.zip(answer) {
            let answer = answer.map_err(|why| naming(&call.typed.call, why));
            call.replier.reply(answer.map(Into::into));
        }
    }
}

/// Makes a timeout name the caller's method. The transport only knows the call that has carried it.
fn naming(call: &Call, mut why: CallError) -> CallError {
    if why.kind == ErrorKind::DeadlineExceeded && !why.is_answer() {
        why.message = format!("{}.{}, which follows one-way messages: {}", call.service, call.method, why.message);
    }
    why
}
