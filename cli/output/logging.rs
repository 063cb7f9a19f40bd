//! The log of this program, which it writes to standard error without waiting for a reader.
//!
//! The library only names records by the facade `log`. This program installs the logger, which also keeps the latest lines for
//! clients (`log_lines.rs`). Its level and its format can change while the program runs.

use std::{backtrace::BacktraceStatus, fmt, io::Write, sync::Arc, time::SystemTime};

use chinwag::Output;
use chinwag_protocol::sync::RwLock;
use chinwag_simulation::Moment;
use clap::{Args, ValueEnum};
use log::{Level, LevelFilter, Metadata, Record};
use serde::Serialize;

use crate::{
    options::values,
    output::{
        escape::OneLine,
        log_lines::{Fields, Lines, fields},
    },
};

/// The default filter of a node: changes of membership, and warnings.
pub(crate) const NODE: &str = "warn,chinwag=info";

/// The default filter of prompts and scripts, whose users know that they have started a node.
pub(crate) const QUIET: &str = "warn,chinwag=info,chinwag::access=warn";

/// The default filter of simulations, without the many changes of membership and the handlers that fail on purpose.
pub(crate) const SIMULATION: &str = "warn,chinwag::members=off,chinwag::messages=off";

/// The default filter of swarms. Their nodes would report the failures that the swarm has drawn, and the checks judge these.
pub(crate) const SWARM: &str = "off";

/// The variable with a filter for each part of the program.
const FILTER: &str = "RUST_LOG";

/// These options are those of every command. This tells them from the level that `chinwag logs` shows.
const HEADING: &str = "Log of this program";

/// How the lines of the log are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    #[default]
    Text,
    /// One object a line.
    Json,
}

/// What is written to the log, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct LogArgs {
    /// Write the log as text, or as one JSON object a line
    #[arg(long, global = true, value_name = "text|json", default_value = "text", ignore_case = true, help_heading = HEADING)]
    log_format: LogFormat,
    /// Least important lines that are logged: error, warn, info, debug or trace; RUST_LOG takes precedence [default: info]
    #[arg(long, global = true, value_name = "LEVEL", value_parser = values::level::<LevelFilter>, help_heading = HEADING)]
    log_level: Option<LevelFilter>,
}

impl LogArgs {
    /// These options, with warnings alone if no level is given.
    pub(crate) fn or_warnings(self) -> LogArgs {
        LogArgs { log_level: self.log_level.or(Some(LevelFilter::Warn)), ..self }
    }

    /// Returns these options as arguments for a node that this program starts.
    pub(crate) fn arguments(self) -> Vec<String> {
        let format = (self.log_format == LogFormat::Json).then(|| "--log-format=json".to_owned());
        let level = self.log_level.map(|level| format!("--log-level={level}"));
        format.into_iter().chain(level).collect()
    }

    /// The filter of the logger. The level is that of this project's own lines. Other crates log what helps only those who know them.
    fn filter(self, default: &str) -> String {
        let own = std::env::var(FILTER).ok().filter(|filter| !filter.trim().is_empty());
        let of_level = |level: LevelFilter| format!("{},chinwag={level}", level.min(LevelFilter::Warn));
        own.or(self.log_level.map(of_level)).unwrap_or_else(|| default.to_owned())
    }
}

/// A line of the log as JSON.
#[derive(Serialize)]
struct JsonLine<'a> {
    time: String,
    /// When and where a simulation has written the line.
    #[serde(skip_serializing_if = "Option::is_none")]
    virtual_ms: Option<u128>,
    #[serde(skip_serializing_if = "Option::is_none", rename = "simulated_node")]
    node: Option<usize>,
    level: &'a str,
    subsystem: &'a str,
    message: String,
    #[serde(flatten)]
    fields: Fields,
}

/// The log of this program. Clones share it.
#[derive(Clone)]
pub(crate) struct Log(Arc<LogState>);

struct LogState {
    out: Output,
    lines: Lines,
    logger: RwLock<Arc<Logger>>,
}

struct Logger {
    /// The filter if nobody has asked for another one.
    default: &'static str,
    args: LogArgs,
    written: env_logger::Logger,
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Log").field(&self.args()).finish()
    }
}

impl Log {
    /// The log as it is to be written to this output. Nothing is logged before [`start`](Log::start).
    pub(crate) fn new(out: Output, args: LogArgs) -> Log {
        let logger = Logger { default: "off", args, written: env_logger::Builder::new().build() };
        Log(Arc::new(LogState { out, lines: Lines::default(), logger: RwLock::new(Arc::new(logger)) }))
    }

    /// What is written, and how.
    pub(crate) fn args(&self) -> LogArgs {
        self.logger().args
    }

    /// The present logger. It is not locked while it writes, because writing a record can log another one.
    fn logger(&self) -> Arc<Logger> {
        self.0.logger.read().clone()
    }

    /// The latest lines.
    pub(crate) fn lines(&self) -> &Lines {
        &self.0.lines
    }

    /// Starts the log. `RUST_LOG` and `--log-level` replace the default filter.
    pub(crate) fn start(&self, default: &'static str) {
        self.replace(default, self.args());
        // the program starts its log only once
        let _ = log::set_boxed_logger(Box::new(self.clone()));
        // The default hook writes to standard error directly. It is also too loud, because a panicking actor is replaced.
        std::panic::set_hook(Box::new(|panic| {
            let trace = std::backtrace::Backtrace::capture();
            log::error!(target: "chinwag::panic", "{panic}");
            if trace.status() == BacktraceStatus::Captured {
                for line in trace.to_string().lines() {
                    log::error!(target: "chinwag::panic", "{line}");
                }
            }
        }));
    }

    /// Changes what is written, and how.
    pub(crate) fn change(&self, args: LogArgs) {
        self.replace(self.logger().default, args);
    }

    fn replace(&self, default: &'static str, args: LogArgs) {
        let written = writing(self.0.out.clone(), &args.filter(default), args.log_format);
        self.0.lines.written_up_to(written.filter());
        let logger = Arc::new(Logger { default, args, written });
        *self.0.logger.write() = logger;
    }
}

/// Returns a logger that writes these lines. Each names its subsystem.
fn writing(out: Output, filter: &str, format: LogFormat) -> env_logger::Logger {
    env_logger::Builder::new()
        .parse_filters(filter)
        .format(move |out, record| {
            let subsystem = subsystem(record.target());
            let now = humantime::format_rfc3339_millis(SystemTime::now());
            let moment = Moment::now();
            match (format, moment) {
                (LogFormat::Text, Some(moment)) => {
                    writeln!(out, "{moment} {} [{subsystem}] {}", record.level(), OneLine(record.args()))
                }
                (LogFormat::Text, None) => {
                    writeln!(out, "{now} {} [{subsystem}] {}", record.level(), OneLine(record.args()))
                }
                (LogFormat::Json, _) => {
                    let time = now.to_string();
                    let message = record.args().to_string();
                    let virtual_ms = moment.map(|now| now.at.as_millis());
                    let node = moment.and_then(|now| now.node);
                    let line = JsonLine {
                        time,
                        virtual_ms,
                        node,
                        level: record.level().as_str(),
                        subsystem,
                        message,
                        fields: fields(record),
                    };
                    writeln!(out, "{}", serde_json::to_string(&line)?)
                }
            }
        })
        .target(env_logger::Target::Pipe(Box::new(out)))
        .build()
}

/// The part of a program that a record is about.
pub(crate) fn subsystem(target: &str) -> &str {
    target.rsplit("::").next().unwrap_or_default()
}

/// The crate of the HTTP server.
const HTTP: &str = "actix_http";

/// The level of a record. What the HTTP server logs about a connection is less important than it says: a malformed request is not an error
/// of this node, and a client must not be able to fill the log.
fn level(metadata: &Metadata<'_>) -> Level {
    if metadata.target().starts_with(HTTP) { metadata.level().max(Level::Debug) } else { metadata.level() }
}

/// Whether the server has dropped a connection that came just as the node stopped. A worker that has failed gets a line of its own.
fn is_late_connection(record: &Record<'_>) -> bool {
    record.target() == "actix_server::accept" && record.args().as_str() == Some("No workers")
}

impl log::Log for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let metadata = Metadata::builder().level(level(metadata)).target(metadata.target()).build();
        self.logger().written.enabled(&metadata) || self.0.lines.wants(&metadata)
    }

    fn log(&self, record: &Record<'_>) {
        let record = Record::builder()
            .args(*record.args())
            .level(if is_late_connection(record) { Level::Debug } else { level(record.metadata()) })
            .target(record.target())
            .module_path(record.module_path())
            .file(record.file())
            .line(record.line())
            .key_values(record.key_values())
            .build();
        let logger = self.logger();
        let is_written = logger.written.matches(&record);
        if is_written {
            logger.written.log(&record);
        }
        if is_written || self.0.lines.wants(record.metadata()) {
            self.0.lines.add(&record, subsystem(record.target()), is_written);
        }
    }

    fn flush(&self) {
        self.logger().written.flush();
    }
}
