//! Keeps a node at its highest rate for minutes, then gives it twice as much, and then less again.
//!
//! Run it with `cargo bench --bench soak`; `-- --minutes N` sets how long the highest rate is held.
//!
//! ```text
//! this process   awc: calls begin at a rate, whether earlier ones have been answered or not, each over a free connection
//! a node         performs work.step, which takes longer than a call costs its client, so that the client can make too many
//! ```
//!
//! The highest rate is the first of 95%, 90%, … of what the node does for 64 callers at which it refuses nobody and is not left with
//! calls for more than 50 ms of work. If it refuses a call later, that rate was too high, and a lower one is held instead. Latencies
//! count from the moment at which a call was due, so that calls that the client makes late because it is busy count as slow ones.
//!
//! `tasks` are the connections and the calls and messages under way, as the node states them at the end of a phase.
//!
//! The node is overloaded three times, and the rate falls to another level after each. The node is normal again when it refuses no later
//! call, and half of the calls in each 50 ms take no longer than 99% did at the highest rate. If the rate only falls to the highest one, the
//! node has no time to spare for the calls that wait, and may stay behind for as long as it is watched.
//!
//! The run fails if a call fails otherwise than with `Busy`, if twice the rate is not refused in part, if the node then answers less than
//! half as much, or if it does not recover below the highest rate. Times are only reported, because they depend on the machine.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

use std::{cell::RefCell, pin::Pin, process::ExitCode, rc::Rc, sync::Arc, time::Duration};

use chinwag::{Answer, Call, Gid, HttpTransport, Limits, NodeAddr, Value, actors::transport::Transport};
use support::{
    Arguments, Cell, Common, OwnOptions, Report, count, figure,
    load::{Outcome, drive, offer},
    none, number, proc, quantile,
    role::Role,
    share, words,
};
use tokio::sync::Semaphore;

/// How many connections the client opens at the most. A node keeps a few more.
const CONNECTIONS: usize = 8_000;

/// How long a rate is tried.
const TRIAL: Duration = Duration::from_secs(2);

/// How much work the node may be left with after a trial.
const BACKLOG: Duration = Duration::from_millis(50);

/// How often a rate that was too high is lowered, and to which share. A machine that others use may get slower all the time.
const CORRECTIONS: u32 = 5;
const CORRECTION: f64 = 0.9;

/// How long the node gets twice the rate, and how long it is watched afterwards.
const OVERLOAD: Duration = Duration::from_secs(10);
const RECOVERY_TIME: Duration = Duration::from_secs(10);

/// The recovery that fails the run. The target is a second, and a shared machine can pause for longer.
const TOO_SLOW: Duration = Duration::from_secs(5);

/// The parts of the aftermath whose calls are compared with normal ones.
const WINDOW: Duration = Duration::from_millis(50);

struct Soak {
    minutes: u64,
}

impl Default for Soak {
    fn default() -> Soak {
        Soak { minutes: 2 }
    }
}

impl OwnOptions for Soak {
    const USAGE: &'static str = "[--minutes N]";

    fn take(&mut self, option: &str, arguments: &mut Arguments<'_>) -> Result<bool, String> {
        if option == "--minutes" {
            self.minutes = number(option, arguments, 1..=60)?;
        }
        Ok(option == "--minutes")
    }
}

fn main() -> ExitCode {
    support::main_with("A node at its highest rate, and past it.", |common, soak| {
        actix_web::rt::System::new().block_on(measure(common, soak))
    })
}

/// The calls of a phase.
#[derive(Default)]
struct Phase {
    /// When each call was due, in seconds since the first, how many milliseconds later it ended, and how.
    calls: Vec<(f32, f32, Outcome)>,
    /// How long the last calls took to end.
    backlog: Duration,
}

impl Phase {
    fn count(&self, which: Outcome) -> usize {
        self.calls.iter().filter(|(.., outcome)| *outcome == which).count()
    }

    /// The latency in milliseconds that this share of the answered calls does not exceed.
    fn milliseconds(&self, share: f64) -> f64 {
        let answered = self.calls.iter().filter(|(.., outcome)| *outcome == Outcome::Answered);
        quantile(&answered.map(|(_, took, _)| f64::from(*took)).collect::<Vec<_>>(), share)
    }

    /// The time after which no call is refused, and half of the calls in each [`WINDOW`] take no longer than this.
    fn recovery(&self, milliseconds: f64) -> Duration {
        let mut windows: Vec<Phase> = Vec::new();
        for call in &self.calls {
            let window = (call.0 / WINDOW.as_secs_f32()) as usize;
            windows.resize_with(windows.len().max(window + 1), Phase::default);
            windows[window].calls.push(*call);
        }
        let is_normal = |window: &Phase| {
            window.count(Outcome::Answered) == window.calls.len() && window.milliseconds(0.5) <= milliseconds
        };
        WINDOW * windows.iter().rposition(|window| !is_normal(window)).map_or(0, |last| last as u32 + 1)
    }
}

/// A node in a process of its own, and how to call it.
struct Subject {
    process: Role,
    client: awc::Client,
    connections: Arc<Semaphore>,
    addr: NodeAddr,
}

impl Subject {
    fn start() -> Subject {
        let mut process = Role::start("worked", 0);
        let at = process.address();
        let connector = awc::Connector::new().limit(0).conn_lifetime(Duration::MAX);
        let client = awc::Client::builder().connector(connector).disable_timeout().finish();
        let connections = Arc::new(Semaphore::new(CONNECTIONS));
        Subject { process, client, connections, addr: NodeAddr::new(at.ip().to_string(), at.port()) }
    }

    /// A function that makes one call.
    fn caller(&self) -> impl Fn() -> Pin<Box<dyn Future<Output = Outcome>>> + Clone + use<> {
        let (client, url) = (self.client.clone(), Rc::<str>::from(format!("http://{}/local/work/step", self.addr)));
        move || {
            let sending = client.put(&*url).insert_header(("content-type", "application/json")).send_body("[]");
            Box::pin(async move {
                let Ok(mut response) = sending.await else { return Outcome::Failed };
                match response.body().await {
                    Ok(body) if &*body == b"[null,true]" => Outcome::Answered,
                    Ok(body) if body.windows(6).any(|part| part == b"\"Busy\"") => Outcome::Busy,
                    _ => Outcome::Failed,
                }
            })
        }
    }

    /// Calls the node at a rate.
    async fn offer(&self, rate: f64, time: Duration) -> Phase {
        let phase = Rc::new(RefCell::new(Phase::default()));
        let noted = phase.clone();
        let note = move |outcome, due: Duration, took: Duration| {
            noted.borrow_mut().calls.push((due.as_secs_f32(), took.as_secs_f32() * 1e3, outcome));
        };
        let backlog = offer(rate, &self.connections, time, self.caller(), note).await;
        assert_eq!(phase.borrow().count(Outcome::Failed), 0, "calls have failed at {rate:.0} calls/s");
        Phase { backlog, ..phase.take() }
    }

    /// The highest rate that the node sustains.
    async fn highest_rate(&self) -> f64 {
        let call = self.caller();
        let answered = move || {
            let calling = call();
            async move { calling.await == Outcome::Answered }
        };
        let most = drive(self.process.id(), 64, TRIAL, answered).await.rate;
        for percent in (50..=95).rev().step_by(5) {
            let rate = most * f64::from(percent) / 100.0;
            let trial = self.offer(rate, TRIAL).await;
            if trial.count(Outcome::Answered) == trial.calls.len() && trial.backlog < BACKLOG {
                return rate;
            }
        }
        most / 2.0
    }

    /// What the node holds: memory in megabytes, files, threads, and tasks unless it does not say how many.
    async fn held(&self) -> [Cell; 4] {
        let call = Call::new(Gid::local(), "status", "get", vec!["load".into()]);
        let load = HttpTransport::new(Limits::default()).call(&self.addr, call).await.map(Answer::into_value);
        let names = ["http.connections", "calls", "relayedCalls", "gossip.performs"];
        let held = |load: &Value| names.iter().map(|name| load.get(name)?.get("held")?.as_f64()).sum::<Option<f64>>();
        let tasks = load.ok().and_then(|load| held(&load)).map_or_else(none, |tasks| count(tasks as u64));
        let memory = proc::memory(self.process.id()).expect("it runs");
        let files = proc::files(self.process.id());
        [figure(memory.resident, 1), count(files as u64), count(memory.threads as u64), tasks]
    }
}

fn row(name: &str, phase: &Phase, time: Duration, held: [Cell; 4]) -> Vec<Cell> {
    let per_second = |calls: usize| count((calls as f64 / time.as_secs_f64()) as u64);
    let mut row = vec![
        words(name),
        per_second(phase.calls.len()),
        per_second(phase.count(Outcome::Answered)),
        share(phase.count(Outcome::Busy) as f64 / phase.calls.len() as f64),
        count(phase.count(Outcome::Failed) as u64),
    ];
    row.extend([0.5, 0.99, 1.0].map(|share| figure(phase.milliseconds(share), 1)));
    row.extend(held);
    row
}

/// Holds a rate for four quarters. Returns their rows, and the longest that 99% of the calls of a quarter took, in milliseconds. Returns
/// `None` as soon as the node refuses a call, unless the rate is the `last` one that is tried.
async fn hold(subject: &Subject, rate: f64, quarter: Duration, last: bool) -> Option<(Vec<Vec<Cell>>, f64)> {
    let (mut rows, mut normal) = (Vec::new(), 0.0_f64);
    for name in ["1st quarter", "2nd quarter", "3rd quarter", "4th quarter"] {
        let phase = subject.offer(rate, quarter).await;
        if phase.count(Outcome::Answered) < phase.calls.len() && !last {
            return None;
        }
        normal = normal.max(phase.milliseconds(0.99));
        rows.push(row(name, &phase, quarter, subject.held().await));
    }
    Some((rows, normal))
}

async fn measure(common: Common, soak: Soak) -> Report {
    let mut report = Report::new("soak");
    let subject = Subject::start();
    let mut rate = subject.highest_rate().await;
    let quarter = Duration::from_secs(if common.quick { 3 } else { soak.minutes * 15 });
    let mut corrections = 0;
    let (mut rows, normal) = loop {
        if let Some(held) = hold(&subject, rate, quarter, corrections == CORRECTIONS).await {
            break held;
        }
        corrections += 1;
        rate *= CORRECTION;
    };
    let mut recoveries = Vec::new();
    for (name, lower) in [("half the rate", rate / 2.0), ("3/4 of the rate", rate * 0.75), ("the rate again", rate)] {
        // the calls that are under way when the rate falls are part of what the node recovers from
        let (twice, (at_its_end, after)) = tokio::join!(subject.offer(2.0 * rate, OVERLOAD), async {
            tokio::time::sleep(OVERLOAD).await;
            tokio::join!(subject.held(), subject.offer(lower, RECOVERY_TIME))
        });
        rows.push(row("twice the rate", &twice, OVERLOAD, at_its_end));
        rows.push(row(name, &after, RECOVERY_TIME, subject.held().await));
        let [accepts, recovery] = [f64::INFINITY, normal].map(|milliseconds| after.recovery(milliseconds));
        recoveries.push(vec![words(name), count(accepts.as_millis() as u64), count(recovery.as_millis() as u64)]);
        report.check(twice.count(Outcome::Busy) > 0, "twice the rate was no overload");
        report.check(twice.count(Outcome::Answered) >= twice.calls.len() / 4, "the node has collapsed");
        report.check(recovery < TOO_SLOW || lower >= rate, "the node has not recovered");
    }
    let columns = [
        "phase",
        "calls/s",
        "answered/s",
        "Busy",
        "failed",
        "p50 ms",
        "p99 ms",
        "max ms",
        "RSS MiB",
        "files",
        "threads",
        "tasks",
    ];
    report.line(format!(
        "the highest rate, each quarter for {} s, then twice the rate for {} s",
        quarter.as_secs(),
        OVERLOAD.as_secs()
    ));
    report.table("soak", &columns, &rows);
    report.table("recovery", &["after the overload", "last Busy ms", "normal ms"], &recoveries);
    report
}
