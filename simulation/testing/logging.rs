//! The logger of tests. It gives each line its virtual time and its node, keeps the lines of a recorded run, and prints what `RUST_LOG` asks
//! for.

use std::sync::OnceLock;

use env_filter::Filter;
use log::{Level, LevelFilter, Log, Metadata, Record};

use super::witness::Witness;
use crate::{machine::moment::Moment, records::trace::Tracing};

/// The least important lines that a recorded run keeps without `RUST_LOG`.
const DEFAULT_LEVEL: Level = Level::Info;

/// The target of the span of each call, which becomes a line if any crate has turned on the feature `log` of `tracing`.
const SPAN_TARGET: &str = "chinwag::call";

struct Logger {
    /// The lines that `RUST_LOG` asks for.
    printed: Filter,
}

/// Makes this the logger of the process. Returns false if that has another one.
pub(crate) fn install() -> bool {
    static LOGGER: OnceLock<Logger> = OnceLock::new();
    static IS_INSTALLED: OnceLock<bool> = OnceLock::new();
    *IS_INSTALLED.get_or_init(|| {
        let mut printed = env_filter::Builder::new();
        match std::env::var("RUST_LOG").ok().filter(|filter| !filter.trim().is_empty()) {
            Some(filter) => printed.parse(&filter),
            None => printed.filter_level(LevelFilter::Off),
        };
        let logger = LOGGER.get_or_init(|| Logger { printed: printed.build() });
        log::set_logger(logger)
            .map(|()| log::set_max_level(logger.printed.filter().max(DEFAULT_LEVEL.to_level_filter())))
            .is_ok()
    })
}

impl Log for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= DEFAULT_LEVEL || self.printed.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        let is_asked_for = self.printed.matches(record);
        let line = || format!("{} [{}] {}", record.level(), record.target(), record.args());
        let Some(now) = Moment::now() else {
            // a real node of another test
            if is_asked_for {
                eprintln!("{}", line());
            }
            return;
        };
        let witness = Witness::current();
        match witness.as_ref().map(|witness| witness.verbosity.first_of_seed) {
            Some(Some(seed)) if is_asked_for => eprintln!("seed {seed} {now} {}", line()),
            None if is_asked_for => eprintln!("{now} {}", line()),
            _ => {}
        }
        if let Some(witness) = witness.filter(|witness| witness.verbosity.tracing == Tracing::Recording)
            && (is_asked_for || record.level() <= DEFAULT_LEVEL && record.target() != SPAN_TARGET)
        {
            // formatting can log, too
            let line = line();
            witness.findings.borrow_mut().log.push((now, line));
        }
    }

    fn flush(&self) {}
}
