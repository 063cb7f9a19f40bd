//! The memory that slow clients take: bodies that have not arrived completely, and answers that have not been read.
//!
//! [`Backlog`] decides who gives way when there is no room. This module tells those who have to: their requests are refused, or their
//! connections are closed.
//!
//! A node has one such bound for its clients, and another for the peers that it calls. Two full nodes can then still answer each other.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use chinwag_actors::settings::Settings;
use chinwag_protocol::{
    backlog::{Backlog, Entry, Full},
    call::Client,
    sync::{Mutex, MutexGuard},
    wire::Limits,
};
use futures_util::task::AtomicWaker;
use tokio::{sync::Semaphore, task::spawn_blocking, time::Instant};

/// The bound, as a number of the longest bodies or answers. This is a guess.
const BODIES: usize = 32;

/// The bound on a node with little memory, as a number of the longest bodies or answers. One client gets half, and its values take more
/// memory than their text.
const FEWEST_BODIES: usize = 4;

/// The memory that slow clients of a node take. The workers of an application's server share it.
#[derive(Debug)]
pub(crate) struct SlowClients {
    inner: Mutex<SlowState>,
    began: Instant,
    /// The turn of a large message to be decoded.
    decoding: Arc<Semaphore>,
}

#[derive(Debug)]
struct SlowState {
    backlog: Backlog,
    /// Tells those who have to give way.
    notices: BTreeMap<Entry, Arc<Notice>>,
}

#[derive(Debug, Default)]
struct Notice {
    is_gone: AtomicBool,
    waker: AtomicWaker,
}

impl SlowClients {
    /// Lets slow clients take the memory of some of the longest messages together.
    pub(crate) fn within(limits: &Limits) -> Arc<SlowClients> {
        SlowClients::new(BODIES.saturating_mul(limits.bytes.max(limits.written)))
    }

    /// Bounds the memory of all slow clients together, within the node's memory in `settings`. The longest message fits in any case.
    pub(crate) fn fitted(limits: &Limits, settings: &Settings) -> Arc<SlowClients> {
        let longest = limits.bytes.max(limits.written);
        SlowClients::new(
            settings
                .fitted(BODIES.saturating_mul(longest))
                .max(FEWEST_BODIES.saturating_mul(longest.max(limits.for_transfers().bytes))),
        )
    }

    /// Lets slow clients take `most` bytes together.
    pub(super) fn new(most: usize) -> Arc<SlowClients> {
        let inner = SlowState { backlog: Backlog::new(most), notices: BTreeMap::new() };
        Arc::new(SlowClients { inner: Mutex::new(inner), began: Instant::now(), decoding: Arc::new(Semaphore::new(1)) })
    }

    fn inner(&self) -> MutexGuard<'_, SlowState> {
        self.inner.lock()
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// Returns how many bytes are held, and how many may be.
    pub(crate) fn load(&self) -> (usize, usize) {
        let inner = self.inner();
        (inner.backlog.held(), inner.backlog.most())
    }

    /// Begins to count the memory that a client needs. It needs none yet.
    pub(super) fn charge(self: &Arc<SlowClients>, client: Client) -> Charge {
        let notice = Arc::new(Notice::default());
        let mut inner = self.inner();
        let entry = inner.backlog.open(client, self.now());
        inner.notices.insert(entry, notice.clone());
        Charge { of: self.clone(), entry, notice }
    }
}

/// The memory that one body or one answer takes. Dropping it ends the count.
#[derive(Debug)]
pub(super) struct Charge {
    of: Arc<SlowClients>,
    entry: Entry,
    notice: Arc<Notice>,
}

impl Charge {
    /// Sets how many bytes are held. Others may have to give way.
    ///
    /// # Errors
    /// [`Full`] if there is no room, or if this has given way to others.
    pub(super) fn set(&self, bytes: usize) -> Result<(), Full> {
        self.change(|backlog, now| backlog.set(self.entry, bytes, now))
    }

    /// Sets how many bytes are held, and makes this stay until it is dropped.
    ///
    /// # Errors
    /// As [`set`](Charge::set), and if the client has its share.
    pub(super) fn settle(&self, bytes: usize) -> Result<(), Full> {
        self.change(|backlog, now| backlog.settle(self.entry, bytes, now))
    }

    fn change(&self, change: impl FnOnce(&mut Backlog, Duration) -> Result<Vec<Entry>, Full>) -> Result<(), Full> {
        let now = self.of.now();
        let mut inner = self.of.inner();
        for gone in change(&mut inner.backlog, now)? {
            if let Some(notice) = inner.notices.remove(&gone) {
                notice.is_gone.store(true, Ordering::Release);
                notice.waker.wake();
            }
        }
        Ok(())
    }

    /// Decodes the large message that this counts on another thread, because that can take a second. One message is decoded at a time,
    /// so that the thread of the node keeps a processor. Returns `None` if the runtime ends, or the decoder panics.
    pub(super) async fn decode<T: Send + 'static>(
        self,
        decode: impl FnOnce(Charge) -> T + Send + 'static,
    ) -> Option<T> {
        let turn = self.of.decoding.clone().acquire_owned().await.ok()?;
        let decoding = spawn_blocking(move || {
            // this goes on if the caller hangs up, so it keeps its turn
            let _turn = turn;
            decode(self)
        });
        decoding.await.ok()
    }

    /// Is ready once this has given way to others.
    pub(super) fn poll_gone(&self, task: &mut Context<'_>) -> Poll<()> {
        self.notice.waker.register(task.waker());
        if self.notice.is_gone.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let mut inner = self.of.inner();
        inner.backlog.close(self.entry);
        inner.notices.remove(&self.entry);
    }
}
