//! [`Status`]: what a host publishes of itself, for its bounds and for operators.

use std::{
    collections::BTreeMap,
    fmt::Display,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use chinwag::{
    PartReport,
    actors::extension::{Mutex, MutexGuard},
    actors::meters::Times,
};
use tokio::{sync::Notify, time::Instant};

use super::{stuck::Stuck, watchers::MAX_LEASES};

/// The most calls that a host holds, and the most bytes of their messages.
const MAX_CALLS: usize = 16_384;
const MAX_CALL_BYTES: usize = 64 << 20;

/// For how long a trouble is reported after it has last happened.
const TROUBLE_TIME: Duration = Duration::from_mins(1);

/// The subjects of the troubles of a store. One that is full or locked can be read, and takes no commits.
pub(super) const STORE: &str = "store";
pub(super) const COMMITS: &str = "commits";
/// A purge that finds nothing to remove says nothing of commits.
pub(super) const PURGES: &str = "purges";

#[derive(Default)]
pub(crate) struct Status {
    kind: &'static str,
    /// The most bytes of idle entities.
    pub(super) memory: usize,
    pub(super) cached: AtomicUsize,
    pub(super) cached_bytes: AtomicUsize,
    /// The pairs of a watched key and a watching node.
    pub(super) watches: AtomicUsize,
    calls: AtomicUsize,
    call_bytes: AtomicUsize,
    no_calls: Notify,
    pub(super) counts: Counts,
    times: Mutex<Times>,
    stuck: Mutex<Stuck>,
    troubles: Mutex<BTreeMap<&'static str, (String, Instant)>>,
}

#[derive(Default)]
pub(super) struct Counts {
    pub loads: AtomicU64,
    pub checks: AtomicU64,
    pub writes: AtomicU64,
    /// The batches of writes.
    pub commits: AtomicU64,
    pub conflicts: AtomicU64,
    pub repeats: AtomicU64,
    pub alarms: AtomicU64,
    pub panics: AtomicU64,
    pub store_failures: AtomicU64,
    /// The runs of handlers for watchers.
    pub watch_runs: AtomicU64,
    /// The attempts of calls that have ended without an answer of their handler.
    failures: AtomicU64,
    lost_publications: AtomicU64,
}

pub(super) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Relaxed);
}

/// The room of one call, which is free again when this is dropped.
pub(super) struct Room(Arc<Status>, usize);

impl Drop for Room {
    fn drop(&mut self) {
        self.0.call_bytes.fetch_sub(self.1, Relaxed);
        if self.0.calls.fetch_sub(1, Relaxed) == 1 {
            self.0.no_calls.notify_waiters();
        }
    }
}

impl Status {
    pub(crate) fn new(kind: &'static str, memory: usize) -> Arc<Status> {
        Arc::new(Status { kind, memory, ..Status::default() })
    }

    pub(super) fn admit(self: &Arc<Status>, bytes: usize) -> Option<Room> {
        if self.calls.load(Relaxed) >= MAX_CALLS || self.call_bytes.load(Relaxed) + bytes > MAX_CALL_BYTES {
            return None;
        }
        self.calls.fetch_add(1, Relaxed);
        self.call_bytes.fetch_add(bytes, Relaxed);
        Some(Room(self.clone(), bytes))
    }

    /// Whether less than `quarters` quarters of the room are taken.
    pub(super) fn is_below(&self, quarters: usize) -> bool {
        self.calls.load(Relaxed) < MAX_CALLS / 4 * quarters
            && self.call_bytes.load(Relaxed) < MAX_CALL_BYTES / 4 * quarters
    }

    pub(crate) async fn until_no_calls(&self) {
        loop {
            let none = self.no_calls.notified();
            if self.calls.load(Relaxed) == 0 {
                return;
            }
            none.await;
        }
    }

    fn times(&self) -> MutexGuard<'_, Times> {
        self.times.lock()
    }

    pub(super) fn stuck(&self) -> MutexGuard<'_, Stuck> {
        self.stuck.lock()
    }

    pub(super) fn note_call(&self, took: Duration) {
        self.times().count(took);
    }

    pub(super) fn note_failed_call(&self, took: Duration) {
        self.note_call(took);
        self.counts.failures.fetch_add(1, Relaxed);
    }

    pub(super) fn note_lost_publications(&self, count: usize, why: &dyn Display) {
        self.counts.lost_publications.fetch_add(count as u64, Relaxed);
        self.note("publications", format!("subscribers may have missed publications: {why}"));
    }

    fn troubles(&self) -> MutexGuard<'_, BTreeMap<&'static str, (String, Instant)>> {
        let mut troubles = self.troubles.lock();
        troubles.retain(|_, (_, last)| last.elapsed() < TROUBLE_TIME);
        troubles
    }

    /// Notes a trouble, and logs the first one of its subject.
    pub(crate) fn note(&self, subject: &'static str, what: String) {
        let mut troubles = self.troubles();
        if !troubles.contains_key(subject) {
            log::warn!("the host of {} has trouble: {what}", self.kind);
        }
        troubles.insert(subject, (what, Instant::now()));
    }

    pub(crate) fn clear(&self, subject: &'static str) {
        if self.troubles().remove(subject).is_some() {
            log::info!("the host of {} no longer has trouble with its {subject}", self.kind);
        }
    }

    pub(super) fn has_trouble(&self, subject: &'static str) -> bool {
        self.troubles().contains_key(subject)
    }

    pub(crate) fn report(&self, report: &mut PartReport) {
        report.holds("calls", self.calls.load(Relaxed), MAX_CALLS);
        report.holds("callBytes", self.call_bytes.load(Relaxed), MAX_CALL_BYTES);
        report.caches("cached", self.cached.load(Relaxed), usize::MAX >> 11);
        report.caches("cachedBytes", self.cached_bytes.load(Relaxed), self.memory);
        report.holds("watches", self.watches.load(Relaxed), MAX_LEASES);
        report.calls(self.times().clone());
        let counts = &self.counts;
        for (name, count) in [
            ("loads", &counts.loads),
            ("checks", &counts.checks),
            ("writes", &counts.writes),
            ("commits", &counts.commits),
            ("storeFailures", &counts.store_failures),
            ("conflicts", &counts.conflicts),
            ("repeats", &counts.repeats),
            ("alarms", &counts.alarms),
            ("panics", &counts.panics),
            ("failures", &counts.failures),
            ("watchRuns", &counts.watch_runs),
            ("lostPublications", &counts.lost_publications),
        ] {
            report.count(name, count.load(Relaxed));
        }
        let mut troubles: Vec<String> = self.troubles().values().map(|(what, _)| what.clone()).collect();
        // the reads and the commits of a store that is away fail alike
        troubles.sort_unstable();
        troubles.dedup();
        troubles.extend(self.stuck().troubles());
        if !troubles.is_empty() {
            report.trouble(troubles.join("; "));
        }
    }
}
