//! Notices that virtual time stands still, because a loop never sleeps. No time limit would end such a run.

use std::{
    future::poll_fn,
    io::{Write as _, stderr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    task::Poll,
    thread,
    time::Duration,
};

use tokio::time::Instant;

/// The most turns of the runtime within one instant. A guess: a hundred times what a burst on a hundred nodes takes.
const MAX_TURNS: u64 = 1_000_000;

/// For how many seconds of real time one turn can last. A guess: the start of a thousand unoptimized nodes takes a few.
const MAX_SECONDS: u32 = 60;

pub(crate) const ADVICE: &str = "virtual time stands still; a loop that waits or retries has to sleep";

/// Counts the turns of a run. Another thread can watch them.
#[derive(Default)]
pub(crate) struct Pulse(Arc<AtomicU64>);

impl Pulse {
    /// Ends once tasks keep each other busy within one instant. It has to be part of the main future, which tokio polls in each turn.
    pub(crate) async fn until_time_stands_still(&self) {
        let mut instant = (Instant::now(), 0);
        poll_fn(|_| {
            let turn = self.0.fetch_add(1, Ordering::Relaxed);
            if instant.0 != Instant::now() {
                instant = (Instant::now(), turn);
            }
            if turn - instant.1 < MAX_TURNS { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    /// Ends the process if a turn never ends, because nothing can interrupt its thread. Watches until the result is dropped.
    pub(crate) fn guard(&self, seed: u64) -> mpsc::Sender<()> {
        let test = thread::current().name().unwrap_or("a test").to_owned();
        self.watch(Duration::from_secs(1), move || {
            // the harness would drop what `eprintln` writes
            let _ = writeln!(stderr(), "\nseed {seed} of {test} has not yielded for {MAX_SECONDS} s: {ADVICE}");
            std::process::exit(101);
        })
    }

    /// Counts pauses instead of reading a clock, so that a suspended process does not look stuck.
    fn watch(&self, pause: Duration, on_standstill: impl FnOnce() + Send + 'static) -> mpsc::Sender<()> {
        let (running, ended) = mpsc::channel();
        let turns = self.0.clone();
        // without a thread, the run is only not watched
        let _ = thread::Builder::new().spawn(move || {
            let mut last = (0, 0);
            while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let turn = turns.load(Ordering::Relaxed);
                last = (turn, if turn == last.0 { last.1 + 1 } else { 0 });
                if last.1 == MAX_SECONDS {
                    return on_standstill();
                }
            }
        });
        running
    }
}

#[test]
fn a_turn_that_never_ends_is_noticed_only_while_the_run_lasts() {
    for (pause, has_ended) in [(Duration::ZERO, false), (Duration::from_secs(1), true)] {
        let (notice, noticed) = mpsc::channel();
        let running = Pulse::default().watch(pause, move || notice.send(()).unwrap());
        if has_ended {
            drop(running);
        }
        assert_eq!(noticed.recv().is_err(), has_ended);
    }
}
