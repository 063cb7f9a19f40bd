//! What a script prints goes to standard output or standard error, in the script's order.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use chinwag::{Output, actors::scripts::ConsoleLevel};

use crate::output::outputs::Outputs;

/// Each output has a thread of its own, so a line could overtake the earlier lines of the other output on a terminal that shows both.
pub(super) struct ScriptPrinter {
    out: Output,
    err: Output,
    /// How long a line waits for a reader.
    patience: Duration,
    was_error: AtomicBool,
    /// Set once an output has not been read in time. The other one then no longer waits for it.
    is_stalled: AtomicBool,
}

impl ScriptPrinter {
    pub(super) fn new(outputs: &Outputs, patience: Duration) -> ScriptPrinter {
        ScriptPrinter {
            out: outputs.out.clone(),
            err: outputs.err.clone(),
            patience,
            was_error: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
        }
    }

    /// Prints a line. This may wait, so it has to run on the engine's thread.
    pub(super) fn print(&self, level: ConsoleLevel, line: &str) {
        let is_error = matches!(level, ConsoleLevel::Error | ConsoleLevel::Warn);
        let (output, other) = if is_error { (&self.err, &self.out) } else { (&self.out, &self.err) };
        let has_changed = self.was_error.swap(is_error, Ordering::Relaxed) != is_error;
        if has_changed && !self.is_stalled.load(Ordering::Relaxed) && !other.flush_within(self.patience) {
            self.is_stalled.store(true, Ordering::Relaxed);
        }
        output.wait_and_push(format!("{line}\n"), self.patience);
    }
}
