//! The program under test, and nodes in processes of their own.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use chinwag::NodeAddr;

use super::{needs, wait_for};
pub use super::{
    program::{OwnedChild, PROGRAM, listening_address, node_command},
    signals::send,
};

/// Runs the program to its end, without input.
pub fn run(arguments: &[&str]) -> Output {
    Command::new(PROGRAM).args(arguments).stdin(Stdio::null()).output().expect("the program runs")
}

/// The text of an output stream.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns a stream for a child, whose lines the harness shows only if the test fails.
pub fn captured() -> Stdio {
    let (lines, stream) = std::io::pipe().expect("a pipe");
    // a thread prints where the test does that has started it
    std::thread::spawn(|| {
        BufReader::new(lines).split(b'\n').map_while(Result::ok).for_each(|line| eprintln!("{}", text(&line)))
    });
    stream.into()
}

/// A node in a process of its own, killed when dropped.
pub struct Process {
    pub child: OwnedChild,
    pub node: NodeAddr,
}

/// A node that a shell starts after this line, which limits what it may do.
pub fn limited(line: &str, arguments: &[&str]) -> Command {
    let node = node_command(arguments);
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{line}; exec \"$0\" \"$@\"")]).arg(node.get_program()).args(node.get_args());
    command
}

impl Process {
    /// Starts the program with these arguments, and waits until its node listens.
    pub fn start(arguments: &[&str]) -> Process {
        Process::up(node_command(arguments).stderr(captured()))
    }

    /// Starts a node by a command that prints the node's address as JSON, and waits until it listens.
    pub fn up(command: &mut Command) -> Process {
        Process::listening(command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("the command runs"))
    }

    /// Waits until the node of this process listens.
    pub fn listening(mut child: Child) -> Process {
        let node = listening_address(&mut child);
        Process { child: child.into(), node }
    }

    /// Sends the process a signal.
    pub fn signal(&self, signal: &str) {
        send(self.child.id(), signal);
    }

    /// The resident memory of the process, in kB. This needs Linux.
    pub fn resident(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id())).expect("the process runs");
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("the kernel says it");
        line.split_whitespace().nth(1).and_then(|number| number.parse().ok()).expect("a number")
    }

    /// Waits until the process has ended.
    pub fn ended(&mut self) -> ExitStatus {
        wait_for(|| {
            let status = self.child.try_wait().expect("the process is a child of this one");
            status.ok_or_else(|| format!("the end of the process of {}", self.node))
        })
    }
}

/// Raises the limit on open files as a node does, and returns whether it is that high. If not, the caller [skips](needs::has) something.
#[track_caller]
pub fn may_open(files: u64) -> bool {
    #[cfg(unix)]
    let most = rlimit::increase_nofile_limit(u64::MAX).expect("the limit can be read");
    #[cfg(not(unix))]
    let most = u64::MAX;
    needs::has(&format!("{files} open files (`ulimit -Hn`)"), most >= files)
}

/// The variable that says that a test runs in namespaces of its own.
const UNSHARED: &str = "CHINWAG_UNSHARED";

/// Whether this process was started by [`unshared`].
pub fn is_unshared() -> bool {
    std::env::var(UNSHARED).is_ok()
}

/// Returns a command that runs its arguments as root of namespaces of its own, such as `--net`. If the system allows no such
/// namespaces, it returns `None` and the test is [skipped](needs::has).
#[track_caller]
pub fn unshare(namespaces: &[&str]) -> Option<Command> {
    let unshare = |user: &[&str]| {
        let mut command = Command::new("unshare");
        command.args(user).args(namespaces).arg("--");
        command
    };
    // root may lack the right to make a namespace of users, and others the right to make any other without it
    let ways: [&[&str]; 2] = [&["--user", "--map-root-user"], &[]];
    let works = |user: &&[&str]| unshare(user).arg("true").output().is_ok_and(|output| output.status.success());
    let way = ways.into_iter().find(works);
    needs::has(&format!("namespaces (`unshare {}`)", namespaces.join(" ")), way.is_some());
    way.map(unshare)
}

/// Runs an ignored test of this program by [`unshare`]. The namespaces end with it.
///
/// # Panics
/// If the test fails, or if no ignored test has this name.
#[track_caller]
pub fn unshared(namespaces: &[&str], test: &str) {
    let (program, selection) = (std::env::current_exe().expect("this program"), ["--exact", test, "--ignored"]);
    // the harness succeeds if a name selects nothing
    let listed = Command::new(&program).args(selection).arg("--list").output().expect("this program runs");
    assert!(text(&listed.stdout).contains(&format!("{test}: test")), "there is no ignored test {test}");
    let Some(mut command) = unshare(namespaces) else { return };
    command.arg(program).args(selection).arg("--nocapture");
    assert!(command.env(UNSHARED, "1").status().expect("unshare runs").success(), "{test} has failed");
}

/// The IDs and names of the children of a process that it has not reaped.
pub fn children(of: u32) -> Vec<(u32, String)> {
    let of = of.to_string();
    if cfg!(target_os = "linux") {
        // `ps` is a package of its own there
        let child = |entry: fs::DirEntry| {
            let process = entry.file_name().to_str()?.parse().ok()?;
            let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
            let (name, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
            (fields.split(' ').nth(1)? == of).then(|| (process, name.to_owned()))
        };
        return fs::read_dir("/proc").expect("Linux has /proc").flatten().filter_map(child).collect();
    }
    let columns = ["-A", "-o", "ppid=", "-o", "pid=", "-o", "ucomm="];
    let listing = text(&Command::new("ps").args(columns).output().expect("ps runs").stdout);
    let child = |line: &str| {
        let mut words = line.split_whitespace();
        words.next().filter(|parent| *parent == of)?;
        Some((words.next()?.parse().ok()?, Vec::from_iter(words).join(" ")))
    };
    listing.lines().filter_map(child).collect()
}

/// Whether a process runs. One that has ended does not, even if nobody has reaped it.
pub fn runs(process: u32) -> bool {
    if cfg!(target_os = "linux") {
        return fs::read(format!("/proc/{process}/cmdline")).is_ok_and(|line| !line.is_empty());
    }
    let listing = Command::new("ps").args(["-o", "state=", "-p", &process.to_string()]).output().expect("ps runs");
    text(&listing.stdout).trim().starts_with(|state| state != 'Z')
}

/// The lines of a stream, which a thread reads as they arrive.
#[derive(Clone, Default)]
pub struct StreamReader(Arc<Mutex<String>>, Arc<AtomicBool>);

impl StreamReader {
    /// Starts to read a stream.
    pub fn start(stream: impl std::io::Read + Send + 'static) -> StreamReader {
        let reader = StreamReader::default();
        let (shared, ended) = (reader.clone(), reader.1.clone());
        std::thread::spawn(move || {
            for line in BufReader::new(stream).lines().map_while(Result::ok) {
                let mut text = shared.0.lock().expect("nobody panics");
                text.push_str(&line);
                text.push('\n');
            }
            ended.store(true, Ordering::Release);
        });
        reader
    }

    /// Waits until the stream has ended, and returns its text.
    pub fn text_at_end(&self) -> String {
        wait_for(|| {
            let has_ended = self.1.load(Ordering::Acquire);
            has_ended.then(|| self.text()).ok_or_else(|| format!("the end of the stream, which says: {}", self.text()))
        })
    }

    /// Waits until the stream contains a text.
    pub fn shows(&self, what: &str) {
        wait_for(|| {
            let text = self.text();
            if text.contains(what) { Ok(()) } else { Err(format!("{what:?} in:\n{text}")) }
        });
    }

    /// The text that has arrived so far.
    pub fn text(&self) -> String {
        self.0.lock().expect("nobody panics").clone()
    }
}
