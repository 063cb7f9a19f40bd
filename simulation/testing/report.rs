//! The report with which a test fails, and the files that it leaves.

use std::{
    env, fs,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use super::{
    choice::{SCENARIO, SEEDS},
    story::{self, Difference, escaped},
};
use crate::{
    checks::violation::Violation,
    machine::moment::Seconds,
    records::recording::page,
    scenario::Scenario,
    testing::{application::LOOK, trial::Trial},
};

/// How many of the last lines of a run a report shows at least.
const MIN_SHOWN_LINES: usize = 30;

/// The most lines of each of its lists.
const MAX_LINES: usize = 200;

const CAUSES: &str = "The usual causes:
    `tokio::select!` without `biased;`, and several receivers of a `tokio::sync::watch`; RUSTFLAGS=\"--cfg tokio_unstable\" seeds both
    the order of a `HashMap` or a `HashSet`
    `std::time`, or random numbers and ids that do not come from the seed
    threads, sockets and files
    state that outlives a run: a static, or a variable that a closure captures; use `net.state()`";

/// Writes the reports of the test that runs on this thread.
pub(super) struct Reporter {
    /// The name of the test, if it is known.
    test: Option<String>,
    /// The example that has the test. Cargo runs the tests of examples only on request.
    example: Option<String>,
    /// Whether the recordings have the log.
    has_log: bool,
}

impl Reporter {
    /// `source` is the file of the test.
    pub(super) fn new(source: &Path, has_log: bool) -> Reporter {
        // the harness names a thread after its test, unless it runs one test at a time
        let of_thread = thread::current().name().filter(|name| *name != "main").map(str::to_owned);
        let of_arguments = || {
            env::args()
                .any(|argument| argument == "--exact")
                .then(|| env::args().skip(1).find(|argument| !argument.starts_with('-')))?
        };
        let example = example(source, &env::current_exe().unwrap_or_default());
        Reporter { test: of_thread.or_else(of_arguments), example, has_log }
    }

    pub(super) fn name(&self) -> &str {
        self.test.as_deref().unwrap_or("test")
    }

    /// Returns the command that runs the test with a variable.
    fn command(&self, variable: &str, value: &str) -> String {
        let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {}", quoted(&name))).unwrap_or_default();
        let example = self.example.as_ref().map(|name| format!(" --example {}", quoted(name))).unwrap_or_default();
        // without it, the command would pass because it runs no test
        let is_ignored = env::args_os().any(|argument| argument == "--ignored" || argument == "--include-ignored");
        let ignored = if is_ignored { " --include-ignored" } else { "" };
        let test = self.test.as_ref().map(|name| format!(" --{ignored} --exact {}", quoted(name))).unwrap_or_default();
        format!("{variable}={} cargo test{package}{example}{test}", quoted(value))
    }

    fn replay(&self, seed: u64) -> String {
        format!("Replay the seed:\n    {}", self.command(SEEDS, &seed.to_string()))
    }

    /// Returns the report of a seed that has failed. `last` is the recorded run, of the shrunk scenario if there is one.
    pub(super) fn failure(
        &self,
        seed: u64,
        violations: &[Violation],
        shrunk: Option<&Scenario>,
        last: &Trial,
    ) -> String {
        let mut parts = vec![heading(seed, violations)];
        if let Some(recording) = &last.recording {
            let run = match shrunk {
                Some(shrunk) => format!(
                    "Shrunk to {} and {}, the run",
                    counted(shrunk.nodes, "node"),
                    counted(shrunk.events.len(), "event")
                ),
                None => "The run".to_owned(),
            };
            let events = Vec::from_iter(story::events(recording).iter().map(ToString::to_string));
            if events.is_empty() {
                parts.push(format!("{run} has no fault and no action."));
            } else {
                let omitted = events.len().saturating_sub(MAX_LINES);
                let which = if omitted == 0 { String::new() } else { format!(", after {omitted} earlier ones") };
                parts.push(format!("{run} has these faults and actions{which}:\n{}", events[omitted..].join("\n")));
            }
            let lines = Vec::from_iter(story::lines(recording).into_iter().filter(|line| line.is_notable));
            // an invariant can have broken at any time since its last run
            let since = lines.last().map_or(Duration::ZERO, |line| line.at).saturating_sub(LOOK);
            let count = lines.iter().filter(|line| line.at >= since).count().clamp(MIN_SHOWN_LINES, MAX_LINES);
            let shown = Vec::from_iter(lines[lines.len().saturating_sub(count)..].iter().map(ToString::to_string));
            parts.push(format!("The run ends like this:\n{}", shown.join("\n")));
            let title = format!("{}, seed {seed}", self.name());
            let written = self.write(seed, "html", &page(&title, &recording.to_json()));
            parts.push(
                written
                    .map_or_else(|why| why, |path| format!("See every message in a browser:\n    {}", path.display())),
            );
        }
        if !self.has_log {
            parts.push("The log is missing, because the test has a logger of its own. `Moment::now()` has the time and the node for that.".to_owned());
        }
        if let Some(shrunk) = shrunk {
            let replay = |path: PathBuf| {
                format!("Replay the shrunk run:\n    {}", self.command(SCENARIO, &path.to_string_lossy()))
            };
            parts.push(self.write(seed, "json", &shrunk.to_json()).map_or_else(|why| why, replay));
        }
        parts.push(self.replay(seed));
        parts.join("\n\n")
    }

    /// Returns the report of a seed whose runs differ.
    pub(super) fn unrepeatable(&self, seed: u64, violations: &[Violation], difference: &Difference) -> String {
        let Difference { before, next: [one, other] } = difference;
        let failure = if violations.is_empty() { String::new() } else { heading(seed, violations) + "\n\n" };
        let before: String = before.iter().map(|line| format!("both:   {line}\n")).collect();
        format!(
            "{failure}seed {seed} does not replay. Two runs first differ here:\n{before}first:  {one}\nsecond: {other}\n\n{CAUSES}\n\n{}",
            self.replay(seed)
        )
    }

    /// Writes a file, and returns its path or a sentence that says why that has failed.
    fn write(&self, seed: u64, extension: &str, text: &str) -> Result<PathBuf, String> {
        let program = env::current_exe().unwrap_or_default();
        let target = program.ancestors().find(|folder| folder.join("CACHEDIR.TAG").exists());
        let folder = target.map_or_else(env::temp_dir, Path::to_owned).join("chinwag");
        let name = self.name().replace("::", "-").replace(|one: char| !one.is_alphanumeric() && one != '-', "_");
        let path = folder.join(format!("{name}-{seed}.{extension}"));
        match fs::create_dir_all(&folder).and_then(|()| fs::write(&path, text)) {
            Ok(()) => Ok(path),
            Err(why) => Err(format!("Cannot write {}: {why}", path.display())),
        }
    }
}

/// Returns the name of the example that has this source file and was built as this program, if it is one.
fn example(source: &Path, program: &Path) -> Option<String> {
    let mut parts = source.iter().skip_while(|part| *part != "examples").skip(1);
    let name = Path::new(parts.next()?).file_stem()?.to_str()?;
    // many workspaces have whole packages below `examples`
    let is_package = parts.next().is_some_and(|part| part == "src" || part == "tests");
    // the program's name ends with a hash
    let (built, _) = program.file_stem()?.to_str()?.rsplit_once('-')?;
    (!is_package && built == name.replace('-', "_")).then(|| name.to_owned())
}

/// Returns the report of a test in whose seeds some things have never happened.
pub(super) fn unreached(missing: &[String], seeds: usize) -> String {
    let missing: String = missing.iter().map(|what| format!("\n    {}", escaped(what))).collect();
    format!("this had to happen in some seed, and has happened in none of {seeds}:{missing}")
}

fn heading(seed: u64, violations: &[Violation]) -> String {
    let at = violations.first().map(|first| first.at).unwrap_or_default();
    let found = violations.iter().map(|found| format!("{}: {}", found.check, found.what));
    let lines: String =
        found.flat_map(|found| Vec::from_iter(found.lines().map(|line| format!("\n    {}", escaped(line))))).collect();
    format!("seed {seed} fails at {} of virtual time:{lines}", Seconds(at))
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Returns a text as one word of a shell.
fn quoted(text: &str) -> String {
    if text.chars().all(|one| one.is_alphanumeric() || "_-./:".contains(one)) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[test]
fn a_test_belongs_to_an_example_only_if_its_file_and_its_program_do() {
    for (source, program, expected) in [
        ("examples/swarm.rs", "out/swarm-59", Some("swarm")),
        ("shop/examples/two-carts/tests.rs", "out/two_carts-59.exe", Some("two-carts")),
        ("examples/shop/src/lib.rs", "out/shop-59", None),
        ("examples/shop/tests/shop.rs", "out/shop-59", None),
        ("tests/../examples/swarm.rs", "out/simulation-59", None),
        ("tests/swarm.rs", "out/swarm-59", None),
    ] {
        assert_eq!(example(Path::new(source), Path::new(program)).as_deref(), expected, "{source}");
    }
}
