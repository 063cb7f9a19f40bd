//! How a command asks a running node: the options that all of these commands share, their calls, and how they fail.
//!
//! | exit code | |
//! |---|---|
//! | 0 | done |
//! | 1 | a node was reached, and the call failed |
//! | 2 | the command line is not valid |
//! | 3 | no node could be reached |

use std::{
    io::{self, Write as _},
    process::ExitCode,
    time::Duration,
};

use chinwag::{
    Answer, Call, CallError, ErrorKind, Gid, HttpTransport, Limits, NodeAddr, Remote, RemoteEvents, Value,
    actors::transport::Transport,
    protocol::{
        auth::Keyring,
        call::{CallContext, MAX_DEADLINE, Performed, Rights},
        value::Object,
        wire,
    },
};
use clap::Args;

use crate::{
    options::{access::AccessArgs, values},
    output::{
        escape::{Lines, OneLine},
        waiting::patiently,
    },
    system::ending::{Ended, print_error},
};

/// The length of the longest answer that is printed, in bytes. An answer with indentation can be several times as long as the
/// message that brought it.
pub(crate) const MAX_PRINTED: usize = 64 << 20;

/// How long a node may take to show that it was reached, after a call has failed.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The options of every command that asks a running node.
#[derive(Debug, Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct ConnectArgs {
    /// Node to ask; CHINWAG_ADDR names another default
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080", value_parser = values::address)]
    pub(crate) connect: NodeAddr,
    /// Timeout, such as 500ms or 10s; a number alone is in seconds
    #[arg(long, alias = "deadline", value_name = "TIME", default_value = "5s", value_parser = values::TIMEOUT)]
    pub(crate) timeout: Duration,
    /// Print JSON: one object in each line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

/// Why a command failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// No node was reached.
    NotReached(String),
    /// A node was reached, and the call failed.
    Refused(String),
    /// The command line is not valid.
    Misuse(String),
    /// The command has already printed what failed.
    Printed,
}

impl Failure {
    /// What failed, for people.
    pub(crate) fn text(&self) -> &str {
        match self {
            Failure::NotReached(why) | Failure::Refused(why) | Failure::Misuse(why) => why,
            Failure::Printed => "",
        }
    }

    /// Prints the failure, and returns its exit code.
    pub(crate) fn finish(self) -> ExitCode {
        let (code, why) = match self {
            Failure::Refused(why) => (1, why),
            Failure::Misuse(why) => (2, why),
            Failure::NotReached(why) => (3, why),
            Failure::Printed => return ExitCode::FAILURE,
        };
        print_error(&why);
        ExitCode::from(code)
    }
}

/// How the program ends after a command.
pub(crate) fn ended(done: Result<(), Failure>) -> Ended {
    done.map_or_else(Failure::finish, |()| ExitCode::SUCCESS).into()
}

/// A failure on this machine, such as a file that cannot be read.
impl From<String> for Failure {
    fn from(why: String) -> Failure {
        Failure::Refused(why)
    }
}

/// The error with its name and its cause, for people.
pub(crate) fn named(why: &CallError) -> String {
    let cause = match &why.cause {
        Value::Undefined | Value::Null => String::new(),
        Value::String(text) if text.is_empty() => String::new(),
        Value::String(text) => format!("\n{text}"),
        cause => match wire::encode_plain_within(cause, MAX_PRINTED) {
            Ok(cause) => format!(" ({cause})"),
            Err(why) => format!(" (the cause cannot be shown: {why})"),
        },
    };
    format!("{}: {}{cause}", OneLine(why.kind.name()), OneLine(why))
}

/// Whether a call may have failed because the node did not answer.
pub(crate) fn is_silent(why: &CallError) -> bool {
    matches!(why.kind, ErrorKind::Unreachable | ErrorKind::DeadlineExceeded | ErrorKind::Interrupted)
}

/// Prints lines on standard output, with their control characters escaped.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    write(&format!("{}\n", Lines(text)))
}

/// Prints lines with colours. The caller has escaped what came from other programs.
pub(crate) fn print_styled(text: &str) -> Result<(), Failure> {
    write(&format!("{text}\n"))
}

/// Prints text on standard output at once, as it is. A reader that has gone needs no more of it.
pub(crate) fn write(text: &str) -> Result<(), Failure> {
    let mut stdout = io::stdout();
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(why) if why.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::Refused(format!("cannot print the answer: {why}")))
        }
        _ => Ok(()),
    }
}

/// A connection with a running node.
pub(crate) struct Client {
    transport: HttpTransport,
    /// The keys with which this program signs.
    pub(crate) ring: Option<Keyring>,
    /// What the calls state that this program may do.
    pub(crate) rights: Rights,
    pub(crate) node: NodeAddr,
    pub(crate) timeout: Duration,
    /// Whether a call that takes long shows on standard error that the program waits.
    pub(crate) says_that_it_waits: bool,
}

impl Client {
    pub(crate) fn new(args: ConnectArgs) -> Result<Client, Failure> {
        let (transport, ring) = args.access.open()?;
        // this program is a tool, even if it signs with the nodes' secret
        let rights = Rights::TOOL;
        let node = args.connect;
        let timeout = args.timeout.min(MAX_DEADLINE);
        Ok(Client { transport, ring, rights, node, timeout, says_that_it_waits: true })
    }

    /// Returns a client of `node` that shares this client's transport.
    pub(crate) fn of(&self, node: NodeAddr) -> Client {
        let transport = self.transport.clone();
        let ring = self.ring.clone();
        let rights = self.rights;
        let timeout = self.timeout;
        Client { transport, ring, rights, node, timeout, says_that_it_waits: self.says_that_it_waits }
    }

    /// Makes a call on the node.
    pub(crate) async fn call(&self, call: Call) -> Result<Answer, Failure> {
        if let Err(why) = call.check_names() {
            return Err(Failure::Misuse(named(&why)));
        }
        match self.call_patiently(call).await {
            Ok(answer) => Ok(answer),
            Err(why) => Err(self.failure(&why).await),
        }
    }

    /// Calls a service of the node itself.
    pub(crate) async fn ask(&self, service: &str, method: &str, arguments: Vec<Value>) -> Result<Value, Failure> {
        self.call(Call::new(Gid::local(), service, method, arguments)).await.map(Answer::into_value)
    }

    /// Makes a call within the timeout of the command, and shows that it waits.
    pub(crate) async fn call_patiently(&self, call: Call) -> Result<Answer, CallError> {
        let answering = self.try_call(call, self.timeout);
        if self.says_that_it_waits {
            patiently(|| format!("waiting for {}", self.node), answering).await
        } else {
            answering.await
        }
    }

    /// Lets the node call a service of another one.
    pub(crate) async fn ask_member(
        &self,
        member: &NodeAddr,
        remote: &Remote,
        arguments: Vec<Value>,
    ) -> Result<Value, CallError> {
        let remote = remote.clone().on(member.clone());
        let call = Call::new(Gid::local(), "comm", "send", vec![arguments.into(), remote.to_value()]);
        self.try_call(call, self.timeout).await.map(Answer::into_value)
    }

    /// Makes a call, and returns the error as it is.
    pub(crate) async fn try_call(&self, call: Call, time_left: Duration) -> Result<Answer, CallError> {
        let mut context = CallContext::new(time_left);
        context.rights = self.rights;
        let call = call.within(context);
        let is_shared = ["maps", "counters", "topics"].contains(&call.service.as_str());
        let is_data = (is_shared || call.method == "@inspect") && !call.gid.is_local();
        // plain JSON holds whatever a client of HTTP can send and read
        if is_data || wire::encode_arguments(&call.arguments, &Limits::default()).is_err() {
            self.transport.call_plain(&self.node, &call).await
        } else {
            self.transport.call(&self.node, call).await
        }
    }

    /// The address that the node tells others.
    pub(crate) async fn stated_address(&self) -> Result<NodeAddr, Failure> {
        let ip = self.ask("status", "get", vec!["ip".into()]).await?;
        let port = self.ask("status", "get", vec!["port".into()]).await?;
        let mut node = Object::from_iter([("ip", ip), ("port", port)]);
        match self.try_call(Call::new(Gid::local(), "status", "get", vec!["mountedAt".into()]), self.timeout).await {
            Ok(prefix) => drop(node.insert("mountedAt", prefix.into_value())),
            // only a node that is mounted under a prefix has that key
            Err(why) if why.is_answer() && !matches!(why.kind, ErrorKind::Busy | ErrorKind::Stopping) => {}
            Err(why) => return Err(self.failure(&why).await),
        }
        NodeAddr::from_value(&node.into())
            .map_err(|why| Failure::Refused(format!("{} states no address: {why}", self.node)))
    }

    /// Follows the events of the node.
    pub(crate) async fn events(&self) -> Result<RemoteEvents, Failure> {
        match self.transport.events(&self.node, self.timeout).await {
            Ok(events) => Ok(events),
            Err(why) => Err(self.failure(&why).await),
        }
    }

    /// Follows the server-sent events of a group's service.
    pub(crate) async fn stream(
        &self,
        gid: &Gid,
        path: &str,
        parameters: &[(&str, &str)],
    ) -> Result<RemoteEvents, CallError> {
        self.transport.stream(&self.node, &format!("/{gid}/{path}"), parameters, self.timeout).await
    }

    /// Tells a node that was not reached from one that reports that another was not. Both errors have the same kind, so the node is
    /// asked again.
    pub(crate) async fn failure(&self, why: &CallError) -> Failure {
        if is_silent(why) {
            let probe = Call::new(Gid::local(), "status", "get", vec!["sid".into()]);
            if self.try_call(probe, self.timeout.min(PROBE_TIMEOUT)).await.is_err_and(|why| is_silent(&why)) {
                let doubt = if why.performed() == Performed::Unknown { "; the call may still take effect" } else { "" };
                return Failure::NotReached(format!(
                    "{}: {why}{doubt}; --connect HOST:PORT names another node",
                    why.kind.name()
                ));
            }
        }
        Failure::Refused(named(why))
    }
}
