//! Starts nodes as child processes.
//!
//! ```text
//! launch   PROGRAM --config TEXT                     a configuration that fits an argument
//!          PROGRAM --config -                        any other: its one line is the child's standard input
//!          PROGRAM … --end-with-stdin                unless children may outlive this node: their standard input stays open for
//!                                                    as long as the node lives
//!          PROGRAM … --children N                    how many nodes the child may spawn
//!          PROGRAM … --store FOLDER                  a child of a node that keeps values in a folder
//!          PROGRAM … --secret-file FILE              a child of a node with a secret; with -, the secret is the first line of its
//!                                                    standard input
//!          PROGRAM … --tls-cert FILE …               a child of a node with TLS
//! then     the lines that the child writes are passed on without waiting for a reader, except for what the parent says itself;
//!          the child's end is awaited, so that it leaves no zombie, and reported if the child had been up
//! ```

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    env,
    ffi::OsString,
    fmt, io,
    path::PathBuf,
    process::{ExitStatus, Stdio},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_actors::{
    launcher::{Launched, Launcher},
    task,
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    sync::{Mutex, MutexGuard},
    value::Value,
    wire::{self, Limits},
};
use futures_util::FutureExt;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdin, Command},
    sync::{Notify, oneshot},
    time::timeout,
};

use crate::{
    files::raise_file_limit,
    inherited::InheritedSettings,
    keys::{Inherited, Keys},
    output::Output,
    program::Program,
};

/// How many of the last lines that a child wrote to standard error are kept.
const LAST_LINES: usize = 20;

/// What the first line of `chinwag` on standard output contains. It is not passed on.
const LISTENING_MARKER: &str = " listens on ";

/// The subsystems whose routine lines a child would repeat after its parent: who may call it, and which members come and go.
const REPEATED_SUBSYSTEMS: [&str; 2] = ["access", "members"];

/// The longest part of a line that is passed on at once, in bytes.
const MAX_LINE_BYTES: u64 = 8 << 10;

/// The beginning of the names of the environment variables with which the program `chinwag` configures a node.
const VARIABLE_PREFIX: &[u8] = b"CHINWAG_";

/// How long the output of a child that has ended is read. A process that the child left behind may hold it open.
const LAST_WORDS: Duration = Duration::from_millis(500);

/// The longest configuration that is passed as an argument, in bytes. Linux allows 128 KiB for one argument. Other systems
/// allow less for all arguments together; Windows allows 32 Ki characters.
const MAX_ARGUMENT_BYTES: usize = 24 << 10;

/// The end of a spawned node that had been up. [`Builder::on_child_exit`](crate::Builder::on_child_exit) gets it.
///
/// ```
/// # let _ =
/// chinwag::Node::builder().on_child_exit(|exit| eprintln!("{} ended: {}", exit.node, exit.status));
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ChildExit {
    /// The address of the node.
    pub node: NodeAddr,
    /// The id of the node's process.
    pub process: Option<u32>,
    /// The exit code or the signal with which the process ended.
    pub status: ExitStatus,
}

impl fmt::Display for ChildExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the spawned node {} at {}", self.node.sid(), self.node)?;
        if let Some(process) = self.process {
            write!(f, " (process {process})")?;
        }
        write!(f, " has ended: {}", self.status)
    }
}

/// The spawned nodes that are up, as far as their parent has seen. The list outlasts that node.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct RunningChildren {
    addresses: Arc<Mutex<AddressesByProcess>>,
    killing: Arc<Notify>,
}

type AddressesByProcess = BTreeMap<Option<u32>, NodeAddr>;

impl RunningChildren {
    /// Returns their addresses.
    pub fn list(&self) -> Vec<NodeAddr> {
        self.lock().values().cloned().collect()
    }

    /// Lets their parent kill them, if it still runs.
    pub fn kill(&self) {
        self.killing.notify_waiters();
    }

    fn lock(&self) -> MutexGuard<'_, AddressesByProcess> {
        self.addresses.lock()
    }
}

type OnExit = Rc<dyn Fn(&ChildExit)>;

/// Called with the end of each spawned node. It is sent to the node's thread once.
pub(crate) type OnChildExit = Box<dyn Fn(&ChildExit) + Send>;

/// How a node starts other nodes, in a form that can be sent to the node's thread.
#[derive(Default)]
pub(crate) struct Children {
    pub none: bool,
    pub program: Program,
    pub output: Option<Output>,
    /// Whether children outlive the node.
    pub detached: bool,
    pub store: Option<PathBuf>,
    pub on_exit: Option<OnChildExit>,
    pub running: RunningChildren,
    pub keys: Option<Arc<Keys>>,
    pub inherited: InheritedSettings,
}

impl Children {
    /// Returns the launcher of a node whose children may each spawn this many nodes.
    pub(crate) fn launcher(self, grandchildren: usize) -> Option<Rc<dyn Launcher>> {
        if self.none {
            return None;
        }
        let mut launcher = ChildLauncher::new(self.program).detached(self.detached).store(self.store);
        launcher.grandchildren = grandchildren;
        launcher.running = self.running;
        launcher.keys = self.keys;
        launcher.inherited = self.inherited;
        if let Some(output) = self.output {
            launcher = launcher.output(output);
        }
        if let Some(on_exit) = self.on_exit {
            launcher = launcher.on_exit(on_exit);
        }
        Some(Rc::new(launcher))
    }
}

/// Starts a program with `--config` and the new node's configuration.
///
/// The child is in a process group of its own, so that a Ctrl-C for this program does not reach it. It ends when this program does,
/// unless it is detached, and the lines that it writes go to this program's standard error by default.
#[derive(Clone)]
pub(crate) struct ChildLauncher {
    program: Program,
    output: Output,
    detached: bool,
    /// How many nodes a child may spawn.
    pub grandchildren: usize,
    store: Option<PathBuf>,
    on_exit: OnExit,
    running: RunningChildren,
    keys: Option<Arc<Keys>>,
    inherited: InheritedSettings,
}

impl fmt::Debug for ChildLauncher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChildLauncher")
            .field("program", &self.program)
            .field("detached", &self.detached)
            .finish_non_exhaustive()
    }
}

impl ChildLauncher {
    /// A launcher that starts this program.
    pub(crate) fn new(program: Program) -> ChildLauncher {
        let on_exit = Rc::new(|exit: &ChildExit| {
            let level = if exit.status.success() { log::Level::Info } else { log::Level::Warn };
            log::log!(target: "chinwag::node", level, "{exit}");
        });
        let output = Output::stderr();
        let inherited = InheritedSettings::default();
        let running = RunningChildren::default();
        ChildLauncher {
            program,
            output,
            detached: false,
            grandchildren: 0,
            store: None,
            on_exit,
            running,
            keys: None,
            inherited,
        }
    }

    /// Sets the output that gets the lines that children write. Default: this process's standard error.
    #[must_use]
    pub(crate) fn output(self, output: Output) -> ChildLauncher {
        ChildLauncher { output, ..self }
    }

    /// Sets whether children outlive this node. Otherwise they end when it ends, even if it is killed. Default: no.
    #[must_use]
    pub(crate) fn detached(self, detached: bool) -> ChildLauncher {
        ChildLauncher { detached, ..self }
    }

    /// Sets the folder in which children keep values. Their program must take `--store` as `chinwag` does. Default: none.
    #[must_use]
    pub(crate) fn store(self, store: Option<PathBuf>) -> ChildLauncher {
        ChildLauncher { store, ..self }
    }

    /// Sets what to call when a child that had been up has ended. Default: a log line.
    #[must_use]
    pub(crate) fn on_exit(self, on_exit: impl Fn(&ChildExit) + 'static) -> ChildLauncher {
        ChildLauncher { on_exit: Rc::new(on_exit), ..self }
    }
}

impl Launcher for ChildLauncher {
    fn launch(&self, config: &Value) -> Result<Launched, CallError> {
        let mut config = config.clone();
        for (key, value) in self.inherited.keys.iter() {
            if let Value::Object(config) = &mut config
                && !config.contains_key(key)
            {
                config.insert(key, value.clone());
            }
        }
        // the new node reads it as a message
        let config = wire::encode_within(&config, Limits::default().bytes)
            .map_err(|why| CallError::new(ErrorKind::BadArgument, format!("the new node's configuration: {why}")))?;
        let program = self.program.locate()?;
        // each child takes four files of this process, of which many systems allow 1,024 at first
        raise_file_limit();
        let mut command = Command::new(&program);
        // the wire format has no line breaks, so the configuration is one line
        let fed = config.len() > MAX_ARGUMENT_BYTES;
        command.arg("--config").arg(if fed { "-" } else { &config });
        let bound = !self.detached;
        if bound {
            command.arg("--end-with-stdin");
        }
        command.arg("--children").arg(self.grandchildren.to_string());
        if let Some(store) = &self.store {
            command.arg("--store").arg(store);
        }
        command.args(&self.inherited.arguments);
        // children inherit neither this node's other settings nor its service manager's socket
        let is_own = |name: &OsString| name.as_encoded_bytes().starts_with(VARIABLE_PREFIX) || name == "NOTIFY_SOCKET";
        for (name, _) in env::vars_os().filter(|(name, _)| is_own(name)) {
            command.env_remove(name);
        }
        command.envs(self.inherited.variables.iter().cloned());
        // a secret is neither in an argument nor in the environment, which other users can read
        let secret = match self.keys.as_ref().map(|keys| keys.inherited()) {
            None => None,
            Some(Inherited::File(file)) => {
                command.arg("--secret-file").arg(file);
                None
            }
            Some(Inherited::Line(line)) => {
                command.arg("--secret-file").arg("-");
                Some(line)
            }
        };
        command.stdin(if fed || secret.is_some() || bound { Stdio::piped() } else { Stdio::null() });
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let cannot_start = move |why: io::Error| format!("cannot start {}: {why}", program.display());
        let starting =
            start_process(command).map_err(|why| CallError::new(ErrorKind::SpawnFailed, cannot_start(why)))?;
        let feed = move |stdin: Option<ChildStdin>| async move {
            let Some(mut stdin) = stdin else { return };
            if let Some(secret) = secret {
                let _ = stdin.write_all(&[secret.as_bytes(), b"\n"].concat()).await;
            }
            if fed {
                let line = [config.as_bytes(), b"\n"].concat();
                // a child that does not read it reports the reason on standard error
                let _ = stdin.write_all(&line).await;
            }
            if bound {
                std::future::pending::<()>().await;
            }
        };
        let (say, said) = oneshot::channel();
        let (died, dead) = oneshot::channel();
        let output = self.output.clone();
        let on_exit = self.on_exit.clone();
        let running = self.running.clone();
        task::spawn(async move {
            match starting.await {
                Ok(mut child) => {
                    // it is taken from the child, because waiting for the child's end closes what the child holds
                    let feeding = feed(child.stdin.take());
                    attend(child, feeding, said, died, output, on_exit, running).await;
                }
                Err(why) => {
                    // nobody receives it if the caller has given up
                    let _ = died.send(cannot_start(why));
                }
            }
        });
        let say = Rc::new(RefCell::new(Some(say)));
        let tell = move |word: Word| {
            // nobody receives it if the child has ended
            let _ = say.borrow_mut().take().map(|say| say.send(word));
        };
        let kill = tell.clone();
        Ok(Launched::new(
            dead.map(Result::unwrap_or_default),
            move || kill(Word::Kill),
            move |node| tell(Word::Born(node)),
        ))
    }
}

/// Starts the process of a child, in a process group of its own.
#[cfg(unix)]
fn start_process(mut command: Command) -> io::Result<impl Future<Output = io::Result<Child>>> {
    let child = command.process_group(0).spawn()?;
    Ok(std::future::ready(Ok(child)))
}

/// Starts the process of a child from another thread. Here that can take so long that the node would not answer its first children
/// while it starts the next ones.
#[cfg(not(unix))]
fn start_process(mut command: Command) -> io::Result<impl Future<Output = io::Result<Child>>> {
    #[cfg(windows)]
    crate::handles::withhold_standard_streams();
    Ok(tokio::task::spawn_blocking(move || command.spawn()).map(|started| started?))
}

/// What the node tells the task of a child.
enum Word {
    /// Nobody waits for the child any more.
    Kill,
    /// The child is up, at this address.
    Born(NodeAddr),
}

/// Passes on what the child writes, and waits for its end.
async fn attend(
    mut child: Child,
    feeding: impl Future<Output = ()>,
    mut said: oneshot::Receiver<Word>,
    died: oneshot::Sender<String>,
    output: Output,
    on_exit: OnExit,
    running: RunningChildren,
) {
    let process = child.id();
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let last = RefCell::new(VecDeque::new());
    let mut listening = std::pin::pin!(async {
        let printed = async {
            if let Some(stdout) = stdout {
                let mut is_first = true;
                listen(stdout, |line| {
                    // the node knows that its child listens
                    if !(std::mem::take(&mut is_first) && line.contains(LISTENING_MARKER)) {
                        output.line(line);
                    }
                })
                .await;
            }
        };
        let logged = async {
            if let Some(stderr) = stderr {
                listen(stderr, |line| {
                    if is_repeated(&line) {
                        return;
                    }
                    output.line(&line);
                    let mut last = last.borrow_mut();
                    if last.len() == LAST_LINES {
                        last.pop_front();
                    }
                    last.push_back(line);
                })
                .await;
            }
        };
        tokio::join!(printed, logged);
    });
    let mut feeding = std::pin::pin!(feeding);
    let mut killing = std::pin::pin!(running.killing.notified().fuse());
    let mut heard = false;
    let mut fed = false;
    let mut told = false;
    let mut born = None;
    let status = loop {
        tokio::select! {
            biased;
            word = &mut said, if !told => {
                told = true;
                match word {
                    // an error means that the child has ended by itself
                    Ok(Word::Kill) => drop(child.start_kill()),
                    Ok(Word::Born(node)) => {
                        running.lock().insert(process, node.clone());
                        born = Some(node);
                    }
                    Err(_) => {}
                }
            }
            () = &mut killing => drop(child.start_kill()),
            () = &mut listening, if !heard => heard = true,
            () = &mut feeding, if !fed => fed = true,
            status = child.wait() => break status,
        }
    };
    running.lock().remove(&process);
    heard = heard || timeout(LAST_WORDS, &mut listening).await.is_ok();
    let mut text: Vec<String> = last.borrow_mut().drain(..).collect();
    if text.is_empty() {
        text.push(match &status {
            Ok(status) => status.to_string(),
            Err(why) => why.to_string(),
        });
    }
    // an error means that nobody waits for the child's last lines
    let _ = died.send(text.join("\n"));
    if let (Some(node), Ok(status)) = (born, status) {
        on_exit(&ChildExit { node, process, status });
    }
    if !heard {
        listening.await;
    }
}

/// Returns whether a line of a child's log, as text or as JSON, says what its parent says itself. `chinwag logs` still shows it.
fn is_repeated(line: &str) -> bool {
    let is_routine =
        |level: &str, subsystem: &str| matches!(level, "INFO" | "WARN") && REPEATED_SUBSYSTEMS.contains(&subsystem);
    if let Ok(line) = serde_json::from_str::<serde_json::Value>(line) {
        return line["level"].as_str().zip(line["subsystem"].as_str()).is_some_and(|(level, of)| is_routine(level, of));
    }
    let mut words = line.split(' ').skip(1);
    let level = words.next();
    let subsystem = words.next().and_then(|word| word.strip_prefix('[')?.strip_suffix(']'));
    level.zip(subsystem).is_some_and(|(level, of)| is_routine(level, of))
}

/// Reads the lines that a child writes.
async fn listen(stream: impl AsyncRead + Unpin, mut each: impl FnMut(String)) {
    let mut reader = BufReader::new(stream);
    loop {
        let mut line = Vec::new();
        match (&mut reader).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await {
            Ok(0) => return,
            Ok(_) => {}
            Err(why) if why.kind() == io::ErrorKind::Interrupted => continue,
            Err(_) => return,
        }
        if line.last() == Some(&b'\n') {
            line.pop();
        }
        each(String::from_utf8_lossy(&line).into_owned());
    }
}
