//! Lets a future take its first step when it is made.

use std::{
    future::poll_fn,
    task::{Context, Poll, Waker, ready},
};

use futures_util::future::maybe_done;

/// Runs a future up to its first wait now, so that the messages which it sends take their places before those of later calls.
pub(crate) fn begun<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let mut future = Box::pin(maybe_done(future));
    // the next poll replaces the waker
    let _ = future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    poll_fn(move |task| {
        ready!(future.as_mut().poll(task));
        future.as_mut().take_output().map_or(Poll::Pending, Poll::Ready)
    })
}
