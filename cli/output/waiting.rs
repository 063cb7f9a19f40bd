//! Shows that a command waits, and how far it is.

use std::{
    io::{self, IsTerminal as _, Write as _},
    pin::pin,
    time::{Duration, Instant},
};

use chinwag_protocol::sync::Mutex;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::time::timeout;

use crate::system::ending::note;

/// How long a person waits without wondering.
const SHORT_WAIT: Duration = Duration::from_secs(1);

/// The time between two notes on the progress, where there is no terminal.
const NOTE_INTERVAL: Duration = Duration::from_secs(2);

/// How often what is shown moves.
const TICK: Duration = Duration::from_millis(100);

/// Shows a text with a moving sign for as long as it exists. Nothing is shown where standard error is no terminal.
pub(crate) struct Spinner(ProgressBar);

pub(crate) fn waiting(what: String) -> Spinner {
    Spinner(shown(None, "{spinner} {msg} ({elapsed})", what))
}

impl Drop for Spinner {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

/// Waits for something, and says so if it takes longer than a second.
pub(crate) async fn patiently<T>(what: impl FnOnce() -> String, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    match timeout(SHORT_WAIT, &mut work).await {
        Ok(done) => done,
        Err(_) => {
            let _shown = waiting(what());
            work.await
        }
    }
}

/// Shows how many of `count` steps are done. Call `inc` on the bar after each step.
pub(crate) fn progress(count: u64, what: &'static str) -> ProgressBar {
    shown(Some(count), "{wide_bar} {pos}/{len} {msg}, {eta} left", what.to_owned())
}

/// Shows how far a long piece of work is: as a bar on a terminal, and otherwise as a note every few seconds, for a log.
pub(crate) struct Steps {
    bar: ProgressBar,
    noted: Mutex<Instant>,
}

impl Steps {
    pub(crate) fn new(count: u64, what: &'static str) -> Steps {
        Steps { bar: progress(count, what), noted: Mutex::new(Instant::now()) }
    }

    /// Counts the steps of work whose length nobody knows.
    pub(crate) fn open_ended(what: String) -> Steps {
        Steps { bar: shown(None, "{spinner} {pos} {msg} ({elapsed})", what), noted: Mutex::new(Instant::now()) }
    }

    pub(crate) fn advance(&self, steps: u64) {
        self.bar.inc(steps);
        let mut noted = self.noted.lock();
        if self.bar.is_hidden() && noted.elapsed() >= NOTE_INTERVAL {
            *noted = Instant::now();
            let of_count = self.bar.length().map(|count| format!(" of {count}")).unwrap_or_default();
            note(&format!("{}{of_count} {}", self.bar.position(), self.bar.message()));
        }
    }

    /// Prints a line on standard error, above the bar.
    pub(crate) fn say(&self, line: &str) {
        let _ = self.bar.suspend(|| writeln!(io::stderr(), "{line}"));
    }
}

impl Drop for Steps {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn shown(count: Option<u64>, template: &str, what: String) -> ProgressBar {
    let is_terminal = io::stderr().is_terminal();
    let target = if is_terminal { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
    let bar = ProgressBar::with_draw_target(count, target);
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.set_message(what);
    if is_terminal {
        bar.enable_steady_tick(TICK);
    }
    bar
}
