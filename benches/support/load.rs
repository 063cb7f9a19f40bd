//! Load: calls for some time, each of them timed, all on one thread.
//!
//! With [`drive`], each of N tasks makes a call, waits for its answer, and makes the next (a closed loop). Calls that end in the
//! first fifth of the time are not counted. With [`offer`], calls begin at a rate, whether earlier ones have been answered or not
//! (an open loop), so that a server can be given more than it can do.

use std::{
    cell::{Cell, RefCell},
    future::Future,
    rc::Rc,
    sync::Arc,
    time::{Duration, Instant},
};

use hdrhistogram::Histogram;
use serde_json::{Value as Json, json};
use tokio::sync::Semaphore;

use super::proc;

/// The results of a run.
#[derive(Clone, Debug)]
pub struct Run {
    /// Answered calls per second.
    pub rate: f64,
    /// The latency of each call in nanoseconds.
    pub latencies: Histogram<u64>,
    /// The number of failed calls.
    pub failed: u64,
    /// The processor time of a call in this process and in the server's, in microseconds.
    pub cost: (f64, f64),
}

/// A histogram from a microsecond to a minute, exact to three digits.
pub fn latencies() -> Histogram<u64> {
    Histogram::new_with_bounds(1_000, 60_000_000_000, 3).expect("bounds that do")
}

impl Run {
    /// The latency in milliseconds that this share of the calls does not exceed.
    pub fn milliseconds(&self, share: f64) -> f64 {
        self.latencies.value_at_quantile(share) as f64 / 1e6
    }

    /// The results as JSON.
    pub fn json(&self) -> Json {
        json!({"calls_per_second": self.rate, "failed": self.failed, "latency_ms": {
            "p50": self.milliseconds(0.5), "p90": self.milliseconds(0.9),
            "p99": self.milliseconds(0.99), "max": self.latencies.max() as f64 / 1e6,
        }})
    }

    /// The results of several runs of the same kind: the median rate, and the latencies of all.
    pub fn of(runs: &[Run]) -> Run {
        let rates: Vec<f64> = runs.iter().map(|run| run.rate).collect();
        let mut all = latencies();
        for run in runs {
            all.add(&run.latencies).expect("the same bounds");
        }
        let failed = runs.iter().map(|run| run.failed).sum();
        let cost = |pick: fn(&Run) -> f64| super::median(&runs.iter().map(pick).collect::<Vec<_>>());
        Run {
            rate: super::median(&rates),
            latencies: all,
            failed,
            cost: (cost(|run| run.cost.0), cost(|run| run.cost.1)),
        }
    }
}

/// Keeps a number of calls under way on a server in another process. It must run on a thread with a local task set.
pub async fn drive<F, Fut>(server: u32, in_flight: usize, time: Duration, call: F) -> Run
where
    F: Fn() -> Fut + Clone + 'static,
    Fut: Future<Output = bool> + 'static,
{
    let counted = Rc::new(RefCell::new((latencies(), 0)));
    let calls = Rc::new(Cell::new(0_u64));
    let spent = || (proc::cpu(std::process::id()), proc::cpu(server));
    let before = spent();
    let began = Instant::now();
    let (from, until) = (began + time / 5, began + time);
    let tasks = (0..in_flight).map(|_| {
        let (call, counted, calls) = (call.clone(), counted.clone(), calls.clone());
        tokio::task::spawn_local(async move {
            loop {
                let asked = Instant::now();
                if asked >= until {
                    break;
                }
                let answered = call().await;
                calls.set(calls.get() + 1);
                let now = Instant::now();
                if now < from || now > until {
                    continue;
                }
                let (latencies, failed) = &mut *counted.borrow_mut();
                if answered {
                    latencies.saturating_record((now - asked).as_nanos() as u64);
                } else {
                    *failed += 1;
                }
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.expect("it ends");
    }
    let after = spent();
    let cost = |before: Duration, after: Duration| (after - before).as_secs_f64() * 1e6 / calls.get() as f64;
    let cost = (cost(before.0, after.0), cost(before.1, after.1));
    let (latencies, failed) = counted.replace((latencies(), 0));
    Run { rate: latencies.len() as f64 / (until - from).as_secs_f64(), latencies, failed, cost }
}

/// What came of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was answered.
    Answered,
    /// The server was busy and said so.
    Busy,
    /// It was not answered, or with another error.
    Failed,
}

/// Begins calls at a rate per second for some time, and waits until all have ended. Returns how long that took. `note` gets each
/// outcome, when the call was due, since the first one, and how long after that it ended. It must run on a thread with a local task
/// set.
///
/// Each call waits for one of the `connections`, and the wait counts as its latency. A further connection costs the client more than a
/// call, so without this limit a client that has fallen behind never catches up.
pub async fn offer<F, Fut>(
    rate: f64,
    connections: &Arc<Semaphore>,
    time: Duration,
    call: F,
    note: impl FnMut(Outcome, Duration, Duration) + 'static,
) -> Duration
where
    F: Fn() -> Fut,
    Fut: Future<Output = Outcome> + 'static,
{
    let began = Instant::now();
    let note = Rc::new(RefCell::new(note));
    let under_way = Rc::new(Cell::new(0_usize));
    for number in 0..(rate * time.as_secs_f64()) as u32 {
        let due = Duration::from_secs_f64(f64::from(number) / rate);
        if began.elapsed() < due {
            tokio::time::sleep_until((began + due).into()).await;
        }
        let connection = connections.clone().acquire_owned().await.expect("nobody closes it");
        let (calling, note, under_way) = (call(), note.clone(), under_way.clone());
        under_way.set(under_way.get() + 1);
        tokio::task::spawn_local(async move {
            let outcome = calling.await;
            drop(connection);
            note.borrow_mut()(outcome, due, began.elapsed() - due);
            under_way.set(under_way.get() - 1);
        });
    }
    while under_way.get() > 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    began.elapsed().saturating_sub(time)
}
