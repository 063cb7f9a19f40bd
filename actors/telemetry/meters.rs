//! Counts the calls that a node's services answer, by method: how many, how many failed, and how long they took.
//!
//! `status.get("calls")` returns the counts since the start of the node, as a [`Metered`].
//!
//! Only names of services and methods that exist are counted by name, and at most [`MOST_METHODS`] of them, so that callers cannot
//! fill the memory, or a monitoring system, with names that they make up. The rest counts as `other`. The counts of a service go with it.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, Rights},
    identity::Gid,
    value::Text,
};
use serde::{Deserialize, Serialize};

use crate::runtime::work::{Work, WorkToken};

/// The longest times of the classes into which calls are counted, in microseconds. A last class has all calls that take longer.
pub const BOUNDS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000,
];

/// The most methods that are counted by name. A guess: a node has about forty, and an application adds some dozens.
pub const MOST_METHODS: usize = 256;

/// What is counted under no name of its own.
const OTHER: &str = "other";

/// The request id with which the page of a dashboard reads, and the service under which these calls are counted. The page leaves them out.
#[doc(hidden)]
pub const DASHBOARD: &str = "(dashboard)";

/// Returns whether the page of a dashboard makes a call to show the node. Any caller can state that id, so it counts only for reads.
pub(crate) fn is_of_dashboard(call: &Call) -> bool {
    call.context.request.as_deref() == Some(DASHBOARD) && call.needs() == Rights::READ
}

/// Returns the microseconds of a duration, and its class.
fn classify(took: Duration) -> (u64, usize) {
    let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
    (micros, BOUNDS.partition_point(|bound| *bound < micros))
}

/// A histogram of durations.
#[derive(Debug, Default)]
pub(crate) struct TimeCounts {
    micros: AtomicU64,
    classes: [AtomicU64; BOUNDS.len() + 1],
}

impl TimeCounts {
    pub(crate) fn count(&self, took: Duration) {
        self.count_many(1, took);
    }

    fn count_many(&self, count: u64, took: Duration) {
        let (micros, class) = classify(took);
        self.micros.fetch_add(micros.saturating_mul(count), Relaxed);
        if let Some(counter) = self.classes.get(class) {
            counter.fetch_add(count, Relaxed);
        }
    }

    pub(crate) fn read(&self) -> Times {
        let classes = self.classes.iter().map(|counter| counter.load(Relaxed)).collect();
        Times { micros: self.micros.load(Relaxed), classes }
    }
}

/// The counts of one method. A one-way message is counted by the thread that answers it.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    errors: AtomicU64,
    times: TimeCounts,
    /// Whether the counts stay while no route has them, because further routes of that name come and go.
    is_lasting: AtomicBool,
    /// The calls that a handler of the program has and has not answered.
    unanswered: Work,
}

impl Meter {
    pub(crate) fn lasting(self: Arc<Meter>) -> Arc<Meter> {
        self.is_lasting.store(true, Relaxed);
        self
    }

    fn is_in_use(self: &Arc<Meter>) -> bool {
        self.is_lasting.load(Relaxed) || Arc::strong_count(self) > 1
    }

    /// Counts a call as unanswered until the token is dropped.
    pub(crate) fn begin(&self) -> WorkToken {
        self.unanswered.begin()
    }

    /// Counts a call that was answered after this time.
    pub(crate) fn count(&self, took: Duration, failed: bool) {
        self.count_many(1, took, failed.into());
    }

    /// Counts calls that have taken the same time, of which some have failed.
    pub(crate) fn count_many(&self, count: usize, took: Duration, failed: usize) {
        if failed > 0 {
            self.errors.fetch_add(failed as u64, Relaxed);
        }
        self.times.count_many(count as u64, took);
    }
}

/// The counts of a node's calls. Anybody can add to them.
#[derive(Debug, Default)]
pub(crate) struct Meters {
    served: Cell<u64>,
    /// By whether the service is one of a group, its name and the method.
    methods: RefCell<BTreeMap<(bool, Text, Text), Arc<Meter>>>,
    /// The requests of gossip and membership that the node has made, by method.
    requests: RefCell<BTreeMap<&'static str, u64>>,
}

impl Meters {
    pub(crate) fn count_served(&self, count: usize) {
        self.served.set(self.served.get().saturating_add(count as u64));
    }

    /// Returns the number of calls that the node has served.
    pub(crate) fn served(&self) -> u64 {
        self.served.get()
    }

    pub(crate) fn count_request(&self, method: &'static str) {
        *self.requests.borrow_mut().entry(method).or_default() += 1;
    }

    pub(crate) fn requests(&self) -> BTreeMap<String, u64> {
        self.requests.borrow().iter().map(|(method, count)| ((*method).to_owned(), *count)).collect()
    }

    /// The counts of a method, which must exist. They are kept while its route holds them.
    pub(crate) fn of(&self, gid: &Gid, service: &str, method: &str) -> Arc<Meter> {
        let mut meters = self.methods.borrow_mut();
        let key = (!gid.is_local(), service.into(), method.into());
        if meters.len() >= MOST_METHODS && !meters.contains_key(&key) {
            meters.retain(|_, meter| meter.is_in_use());
            if meters.len() >= MOST_METHODS {
                drop(meters);
                return self.other(gid);
            }
        }
        meters.entry(key).or_default().clone()
    }

    /// The counts of calls on what does not exist.
    pub(crate) fn other(&self, gid: &Gid) -> Arc<Meter> {
        self.methods.borrow_mut().entry((!gid.is_local(), OTHER.into(), OTHER.into())).or_default().clone().lasting()
    }

    /// Returns the methods whose handlers have unanswered calls, as `service.method`.
    pub(crate) fn unanswered(&self) -> Vec<String> {
        let methods = self.methods.borrow();
        let busy = methods.iter().filter(|(_, meter)| meter.unanswered.unfinished() > 0);
        busy.map(|((_, service, method), _)| format!("{service}.{method}")).collect()
    }

    /// The counts of what dashboards read.
    pub(crate) fn of_dashboard(&self) -> Arc<Meter> {
        self.of(&Gid::local(), DASHBOARD, "read").lasting()
    }

    /// Reads the counts.
    pub(crate) fn read(&self) -> Metered {
        self.methods.borrow_mut().retain(|_, meter| meter.is_in_use());
        let read = |((group, service, method), meter): (&(bool, Text, Text), &Arc<Meter>)| {
            let Times { micros, classes } = meter.times.read();
            let service = service.to_string();
            let method = method.to_string();
            let errors = meter.errors.load(Relaxed);
            MeteredMethod { service, method, group: *group, calls: classes.iter().sum(), errors, micros, classes }
        };
        Metered { bounds: BOUNDS.to_vec(), methods: self.methods.borrow().iter().map(read).collect() }
    }
}

/// What `status.get("calls")` returns.
///
/// ```
/// # use chinwag_actors::{environment::Environment, meters::Metered, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.status().get("sid").await?;
/// let metered: Metered = node.status().get("calls").await?.deserialize()?;
/// assert!(metered.methods.iter().any(|method| method.service == "status" && method.calls == 1));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Metered {
    /// [`BOUNDS`], in microseconds.
    pub bounds: Vec<u64>,
    /// The methods that were called, in the order of their names.
    pub methods: Vec<MeteredMethod>,
}

/// How often one method was called, and how long it took.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MeteredMethod {
    /// The name of the service.
    pub service: String,
    /// The name of the method.
    pub method: String,
    /// Whether the service belongs to a group, and not to the node itself.
    pub group: bool,
    /// The number of calls that were answered.
    pub calls: u64,
    /// How many of them were answered with an error.
    pub errors: u64,
    /// How long they took together, in microseconds.
    pub micros: u64,
    /// The number of calls in each class of duration: one class for each of the [`BOUNDS`], and a last one for anything longer.
    pub classes: Vec<u64>,
}

/// A histogram of durations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Times {
    /// The sum of all durations, in microseconds.
    pub micros: u64,
    /// The count in each class of duration: one class for each of the [`BOUNDS`], and a last one for anything longer.
    pub classes: Vec<u64>,
}

impl Times {
    /// Adds a duration.
    pub fn count(&mut self, took: Duration) {
        let (micros, class) = classify(took);
        self.micros = self.micros.saturating_add(micros);
        self.classes.resize(BOUNDS.len() + 1, 0);
        self.classes[class] += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_counted_by_method_and_time() {
        let meters = Meters::default();
        let meter = meters.of(&Gid::local(), "counter", "add");
        meter.count(Duration::from_micros(100), false);
        meter.count(Duration::from_micros(101), true);
        meter.count(Duration::from_mins(1), false);
        meters.of(&Gid::all(), "counter", "add").lasting().count(Duration::ZERO, false);
        let metered: Metered = meters.read();
        let [own, of_group] = &metered.methods[..] else { panic!("{metered:?}") };
        assert_eq!((own.calls, own.errors, own.micros, own.group), (3, 1, 60_000_201, false));
        assert_eq!((own.classes[0], own.classes[1], own.classes[BOUNDS.len()]), (1, 1, 1));
        assert_eq!((of_group.calls, of_group.group), (1, true));
    }

    #[test]
    fn removed_routes_leave_no_counts_and_keep_out_no_new_one() {
        let meters = Meters::default();
        for number in 0..2 * MOST_METHODS {
            meters.of(&Gid::local(), &number.to_string(), "run").count(Duration::ZERO, false);
        }
        let _route = meters.of(&Gid::local(), "shop", "buy");
        assert_eq!(Vec::from_iter(meters.read().methods.into_iter().map(|method| method.service)), ["shop"]);
    }

    #[test]
    fn the_number_of_methods_is_bounded() {
        let meters = Meters::default();
        for number in 0..2 * MOST_METHODS {
            meters.of(&Gid::local(), "shop", &number.to_string()).lasting().count(Duration::ZERO, false);
        }
        let metered: Metered = meters.read();
        assert_eq!(metered.methods.len(), MOST_METHODS + 1);
        assert_eq!(metered.methods[0].calls, MOST_METHODS as u64);
    }
}
