//! [`Batches`]: one batch is under way in the store, and the next one collects meanwhile.
//!
//! No timer is involved, so a lone call waits for nothing. Each key has at most one request in all, so the calls of the host bound the queues.
//! The store may answer only the first requests of a batch, and the others then begin the next one.

use std::collections::VecDeque;

use chinwag::actors::extension::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::store::StoreError;

/// The most requests in a batch, and the bytes from which on it takes no more.
const MAX_REQUESTS: usize = 512;
const MAX_BYTES: usize = 4 << 20;

/// The bytes from which on a store adds no more rows to the answer of a load.
pub(crate) const LOAD_BYTES: usize = MAX_BYTES;

/// Why a request has no result.
pub(crate) struct Failure {
    pub why: StoreError,
    /// Whether the store may have got it.
    pub was_sent: bool,
}

type ResultSender<T> = oneshot::Sender<Result<T, Failure>>;

pub(crate) struct Batches<R, T> {
    queue: Mutex<VecDeque<(R, usize, ResultSender<T>)>>,
    added: Notify,
    taken: Notify,
}

impl<R, T> Batches<R, T> {
    pub(crate) fn new() -> Batches<R, T> {
        Batches { queue: Mutex::default(), added: Notify::new(), taken: Notify::new() }
    }

    /// Adds a request to a batch that has not begun, and waits for its result.
    pub(crate) async fn ask(&self, request: R, bytes: usize) -> Result<T, Failure> {
        let (waiting, result) = oneshot::channel();
        self.queue.lock().push_back((request, bytes, waiting));
        self.added.notify_one();
        let why = || StoreError::new("the store has not returned one result for each row");
        result.await.unwrap_or_else(|_| Err(Failure { why: why(), was_sent: true }))
    }

    /// Performs the batches, and does not return.
    pub(crate) async fn run(&self, perform: impl AsyncFn(&[R]) -> Result<Vec<T>, StoreError>) {
        loop {
            let (mut requests, mut waiting) = self.take();
            self.taken.notify_waiters();
            if requests.is_empty() {
                self.added.notified().await;
                continue;
            }
            match perform(&requests).await {
                Ok(results) if results.is_empty() || results.len() > requests.len() => {}
                Ok(results) => {
                    let rest = requests.split_off(results.len()).into_iter().zip(waiting.split_off(results.len()));
                    for (request, to) in rest.rev() {
                        self.queue.lock().push_front((request, 0, to));
                    }
                    for (to, result) in waiting.into_iter().zip(results) {
                        drop(to.send(Ok(result)));
                    }
                }
                Err(why) => {
                    // what has collected meanwhile would wait as long for the same failure
                    let unsent = std::mem::take(&mut *self.queue.lock()).into_iter().map(|(.., to)| (to, false));
                    for (to, was_sent) in waiting.into_iter().map(|to| (to, true)).chain(unsent) {
                        drop(to.send(Err(Failure { why: why.clone(), was_sent })));
                    }
                }
            }
        }
    }

    /// Waits until the requests that have not begun fill at most a few batches with their bytes.
    pub(crate) async fn until_short(&self) {
        while self.queue.lock().iter().map(|(_, bytes, _)| bytes).sum::<usize>() > 4 * MAX_BYTES {
            self.taken.notified().await;
        }
    }

    fn take(&self) -> (Vec<R>, Vec<ResultSender<T>>) {
        let mut queue = self.queue.lock();
        let mut total = 0;
        let fits = |(_, bytes, _): &&(R, usize, ResultSender<T>)| {
            let has_room = total < MAX_BYTES;
            total += bytes;
            has_room
        };
        let count = queue.iter().take(MAX_REQUESTS).take_while(fits).count();
        queue.drain(..count).map(|(request, _, waiting)| (request, waiting)).unzip()
    }
}
