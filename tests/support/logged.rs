//! What the nodes in this process log.

use std::{
    fmt,
    sync::{Mutex, MutexGuard, Once},
    thread::{self, ThreadId},
};

/// The warnings and errors since a moment. All tests of a program share the log, so a test has to look for texts that only its own
/// nodes log.
pub struct Logged(usize);

static LINES: Mutex<Vec<(ThreadId, String)>> = Mutex::new(Vec::new());

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        lines().push((thread::current().id(), record.args().to_string()));
    }

    fn flush(&self) {}
}

fn lines() -> MutexGuard<'static, Vec<(ThreadId, String)>> {
    LINES.lock().expect("nobody panics")
}

impl Logged {
    /// What is logged from now on.
    pub fn from_now() -> Logged {
        static ONCE: Once = Once::new();
        ONCE.call_once(|| {
            log::set_logger(&Logger).expect("no other logger");
            log::set_max_level(log::LevelFilter::Warn);
        });
        Logged(lines().len())
    }

    /// Whether a line contains this text.
    pub fn contains(&self, text: &str) -> bool {
        lines()[self.0..].iter().any(|(_, line)| line.contains(text))
    }

    /// Returns the lines of this thread, and so those of the simulations that it has run.
    pub fn of_this_thread(&self) -> Vec<String> {
        let lines = lines();
        let own = lines[self.0..].iter().filter(|(thread, _)| *thread == thread::current().id());
        own.map(|(_, line)| line.clone()).collect()
    }
}

impl fmt::Debug for Logged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(lines()[self.0..].iter().map(|(_, line)| line)).finish()
    }
}
