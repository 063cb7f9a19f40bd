//! `local.log`: the latest lines of this program's log, for `chinwag logs` and other clients that cannot read its standard error.
//!
//! | method | answers |
//! |---|---|
//! | `read({level, after, wait})` | `{lines, last, missing}`: the lines with numbers above `after`; if there are none, those that come within `wait` milliseconds |
//!
//! A line has `time`, `level`, `subsystem` and `message`, and what it is about, if it states that: `peer`, `sid`, `cause` and `request`.
//!
//! The program keeps what it writes. Lines of a lower level exist only while a client reads them: the logger keeps them for the
//! client, and does not write them. They are kept apart from the written lines, so that verbose readers do not push out the lines
//! that others read.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use chinwag::{CallError, ErrorKind, Scope, Service};
use chinwag_protocol::sync::{Mutex, MutexGuard};
use log::{
    Level, LevelFilter, Metadata, Record,
    kv::{self, Key, VisitSource},
};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

/// The name of the service.
pub(crate) const SERVICE: &str = "log";

/// How many bytes of lines of each kind are kept: about a thousand lines of calls. A guess.
const MOST: usize = 384 << 10;

/// The longest time that a call waits for a line.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// How often a waiting call looks whether the node stops, which waits for the calls under way.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long after its last call a reader is expected to call again.
const NEXT_CALL_WITHIN: Duration = Duration::from_secs(5);

/// What a line is about, by name: the address of a `peer`, its `sid`, the `cause` of a failure, and the id of a `request`.
pub(crate) type Fields = BTreeMap<String, String>;

/// What a record states beside its message.
pub(crate) fn fields(record: &Record<'_>) -> Fields {
    struct Reader(Fields);

    impl<'a> VisitSource<'a> for Reader {
        fn visit_pair(&mut self, key: Key<'a>, value: kv::Value<'a>) -> Result<(), kv::Error> {
            self.0.insert(key.to_string(), value.to_string());
            Ok(())
        }
    }

    let mut reader = Reader(Fields::new());
    // this reader takes everything
    let _ = record.key_values().visit(&mut reader);
    reader.0
}

struct LogLine {
    /// Rises with each line, and also from one life of a node to the next.
    number: u64,
    time: SystemTime,
    level: Level,
    subsystem: String,
    message: String,
    fields: Fields,
}

impl LogLine {
    /// About how much memory the line takes.
    fn bytes(&self) -> usize {
        let fields = self.fields.iter().map(|(name, value)| 2 * size_of::<String>() + name.len() + value.len());
        size_of::<LogLine>() + self.message.len() + fields.sum::<usize>()
    }
}

/// The latest lines of a log. Clones share them.
#[derive(Clone)]
pub(crate) struct Lines(Arc<LineBuffer>);

struct LineBuffer {
    state: Mutex<State>,
    added: Notify,
}

struct State {
    number: u64,
    /// The lines that the program writes, and those that only readers get.
    written: Latest,
    read: Latest,
    /// The least important level that the program writes.
    own: LevelFilter,
    /// Until when somebody reads lines of a level that the program does not write.
    readers: BTreeMap<Level, Instant>,
}

/// The latest lines, as many as fit.
#[derive(Default)]
struct Latest {
    lines: VecDeque<LogLine>,
    bytes: usize,
    /// The number of the last line that was dropped.
    gone: u64,
}

impl Latest {
    fn add(&mut self, line: LogLine) {
        self.bytes += line.bytes();
        self.lines.push_back(line);
        while self.bytes > MOST
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.bytes();
            self.gone = oldest.number;
        }
    }

    /// The lines after this one, up to this level.
    fn after(&self, number: u64, level: Level) -> impl Iterator<Item = &LogLine> {
        let first = self.lines.partition_point(|line| line.number <= number);
        self.lines.range(first..).filter(move |line| line.level <= level)
    }
}

impl Default for Lines {
    fn default() -> Lines {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let state = State {
            // higher than the numbers of an earlier life, unless it logged more than a line each millisecond
            number: u64::try_from(now).unwrap_or_default(),
            written: Latest::default(),
            read: Latest::default(),
            own: LevelFilter::Off,
            readers: BTreeMap::new(),
        };
        Lines(Arc::new(LineBuffer { state: Mutex::new(state), added: Notify::new() }))
    }
}

impl State {
    /// The least important level that somebody reads and that the program does not write.
    fn read_up_to(&mut self) -> LevelFilter {
        if self.readers.is_empty() {
            return LevelFilter::Off;
        }
        let now = Instant::now();
        self.readers.retain(|_, until| *until > now);
        if self.readers.is_empty() {
            self.read = Latest::default();
            log::set_max_level(self.own);
        }
        self.readers.keys().next_back().map_or(LevelFilter::Off, Level::to_level_filter)
    }
}

impl Lines {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// Sets the least important level that the program writes.
    pub(crate) fn written_up_to(&self, level: LevelFilter) {
        let mut state = self.state();
        state.own = level;
        let read = state.read_up_to();
        log::set_max_level(level.max(read));
    }

    /// Whether somebody reads such lines, which the program itself may not write. Only those of this project are read, because those of
    /// the HTTP server would contain what is sent to the reader.
    pub(crate) fn wants(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("chinwag") && metadata.level() <= self.state().read_up_to()
    }

    /// Adds a line, which the program has written or not.
    pub(crate) fn add(&self, record: &Record<'_>, subsystem: &str, is_written: bool) {
        let message = record.args().to_string();
        // Otherwise each call that reads the log would be answered with the lines about itself. Builds with `tracing` write the spans of
        // calls as lines, too.
        if record.target() == "chinwag::call" || message.contains("local.log.read") {
            return;
        }
        // before the lock, because the values write themselves
        let fields = fields(record);
        let mut state = self.state();
        state.number += 1;
        let number = state.number;
        let time = SystemTime::now();
        let level = record.level();
        let subsystem = subsystem.to_owned();
        let line = LogLine { number, time, level, subsystem, message, fields };
        if is_written {
            state.written.add(line)
        } else {
            state.read.add(line)
        }
        drop(state);
        self.0.added.notify_waiters();
    }

    /// Expects a reader of lines up to this level until then.
    fn expect(&self, level: Level, until: Instant) {
        let mut state = self.state();
        if level > state.own {
            let known = state.readers.entry(level).or_insert(until);
            *known = until.max(*known);
            let read = state.read_up_to();
            log::set_max_level(read.max(state.own));
        }
    }

    /// The lines after this one up to this level, or up to that of the lines that the program writes.
    fn after(&self, number: u64, level: Option<Level>) -> LogPage {
        let state = self.state();
        let level = level.or(state.own.to_level()).unwrap_or(Level::Error);
        let mut lines: Vec<&LogLine> =
            state.written.after(number, level).chain(state.read.after(number, level)).collect();
        lines.sort_unstable_by_key(|line| line.number);
        let shown = |line: &LogLine| Shown {
            time: line.time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64() * 1_000.0,
            level: line.level.as_str(),
            subsystem: line.subsystem.clone(),
            message: line.message.clone(),
            fields: line.fields.clone(),
        };
        let gone = if level > state.own { state.written.gone.max(state.read.gone) } else { state.written.gone };
        let lines = lines.into_iter().map(shown).collect();
        LogPage { lines, last: state.number, missing: number > 0 && gone > number }
    }

    /// The service by which callers read the lines.
    pub(crate) fn service(&self) -> Service<Lines> {
        let lines = self.clone();
        Service::new(SERVICE, move |_| lines.clone())
            .async_method("read", |lines: &mut Lines, scope: Scope, (asked,): (Asked,)| {
                read(lines.clone(), scope, asked)
            })
    }
}

/// What a reader asks for.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Asked {
    level: Option<String>,
    after: u64,
    wait: u64,
}

/// What a reader gets.
#[derive(Debug, Serialize)]
struct LogPage {
    lines: Vec<Shown>,
    /// The number of the last line, after which the next call reads on.
    last: u64,
    /// Whether there were lines after the number of the call that are no longer kept.
    missing: bool,
}

#[derive(Debug, Serialize)]
struct Shown {
    /// In milliseconds since 1970.
    time: f64,
    level: &'static str,
    subsystem: String,
    message: String,
    #[serde(flatten)]
    fields: Fields,
}

async fn read(lines: Lines, scope: Scope, asked: Asked) -> Result<LogPage, CallError> {
    let level = asked.level.map(|level| level.parse::<Level>()).transpose();
    let level = level.map_err(|_| {
        CallError::new(ErrorKind::BadArgument, "the level of a line is error, warn, info, debug or trace")
    })?;
    let end = Instant::now() + Duration::from_millis(asked.wait).min(MAX_WAIT);
    if let Some(level) = level {
        lines.expect(level, end + NEXT_CALL_WITHIN);
    }
    loop {
        let added = lines.0.added.notified();
        let answer = lines.after(asked.after, level);
        let now = Instant::now();
        if !answer.lines.is_empty() || now >= end || scope.node().is_stopping() {
            return Ok(answer);
        }
        // an error means that it is time to look
        let _ = timeout_at(end.min(now + STOP_POLL_INTERVAL), added).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(lines: &Lines, level: Level, message: &str, is_written: bool) {
        let mut record = Record::builder();
        record.level(level).target("chinwag::members");
        lines.add(&record.args(format_args!("{message}")).build(), "members", is_written);
    }

    fn shown(answer: &LogPage) -> Vec<&str> {
        answer.lines.iter().map(|line| line.message.as_str()).collect()
    }

    #[test]
    fn a_reader_gets_the_lines_after_the_last_one_up_to_its_level() {
        let lines = Lines::default();
        lines.state().own = LevelFilter::Info;
        add(&lines, Level::Info, "one", true);
        add(&lines, Level::Debug, "two", false);
        add(&lines, Level::Warn, "three", true);
        let answer = lines.after(0, None);
        assert_eq!(shown(&answer), ["one", "three"]);
        assert_eq!(shown(&lines.after(0, Some(Level::Debug))), ["one", "two", "three"]);
        add(&lines, Level::Error, "four", true);
        assert_eq!(shown(&lines.after(answer.last, None)), ["four"]);
    }

    #[test]
    fn many_lines_of_one_reader_leave_those_that_the_program_writes() {
        let lines = Lines::default();
        lines.state().own = LevelFilter::Info;
        add(&lines, Level::Info, "first", true);
        let last = lines.after(0, None).last;
        for number in 0..10_000 {
            add(&lines, Level::Debug, &format!("{number}"), false);
        }
        assert_eq!(shown(&lines.after(0, None)), ["first"]);
        let answer = lines.after(last, Some(Level::Debug));
        assert!(answer.missing && shown(&answer).ends_with(&["9999"]));
        let state = lines.state();
        assert!(state.read.bytes <= MOST && state.read.lines.len() > 100, "{}", state.read.lines.len());
    }
}
