//! A second process, which ends the commands of a node when the node has ended. A node that is killed cannot do that itself.
//!
//! The node writes the process group of each command into the guardian's standard input. The system closes that pipe however the node
//! ends. The guardian has a process group of its own, so that Ctrl-C does not reach it.

use std::{
    collections::BTreeSet,
    io,
    process::{ExitCode, Stdio},
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::sync;
use tokio::{
    io::AsyncWriteExt as _,
    process::{Child, Command},
    sync::{Mutex, MutexGuard},
};

/// The only argument of the guardian.
const ARGUMENT: &str = "--guard-offered-commands";

/// How often it forgets the groups that have ended, whose numbers the system gives to other processes in time. A guess.
const PRUNE_INTERVAL: Duration = Duration::from_millis(200);

/// The guardian of a node. It starts before the first command, and again if it has ended.
#[derive(Default)]
pub(super) struct Guardian(Mutex<Option<Child>>);

/// A guardian that runs.
pub(super) struct Watching<'a>(MutexGuard<'a, Option<Child>>);

impl Guardian {
    pub(super) async fn ready(&self) -> io::Result<Watching<'_>> {
        let mut child = self.0.lock().await;
        if cfg!(unix) && !child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None))) {
            // an upgrade may have replaced the file of this program
            let program = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { std::env::current_exe()? };
            let mut command = Command::new(program);
            #[cfg(unix)]
            command.arg0("chinwag").process_group(0);
            *child =
                Some(command.arg(ARGUMENT).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        }
        Ok(Watching(child))
    }
}

impl Watching<'_> {
    /// Makes the guardian end this process group with the node.
    pub(super) async fn guard(&mut self, group: Option<u32>) -> io::Result<()> {
        let Some((input, group)) = self.0.as_mut().and_then(|child| child.stdin.as_mut()).zip(group) else {
            return Ok(());
        };
        input.write_all(format!("{group}\n").as_bytes()).await
    }
}

/// Does the work of the guardian, if this process is one.
pub(crate) fn serve() -> Option<ExitCode> {
    if !std::env::args_os().skip(1).eq([ARGUMENT]) {
        return None;
    }
    // what ends all processes of this program by their name must not leave the commands running
    #[cfg(unix)]
    let _ = nix::sys::signal::SigSet::all().thread_block();
    let groups = Arc::new(sync::Mutex::new(BTreeSet::new()));
    let shared = groups.clone();
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(PRUNE_INTERVAL);
            shared.lock().retain(|group| group_exists(*group));
        }
    });
    for group in io::stdin().lines().map_while(Result::ok).filter_map(|line| line.parse().ok()) {
        groups.lock().insert(group);
    }
    groups.lock().iter().copied().for_each(kill_group);
    Some(ExitCode::SUCCESS)
}

fn group_exists(group: u32) -> bool {
    signal(group, false)
}

pub(super) fn kill_group(group: u32) {
    signal(group, true);
}

/// Returns whether a process group exists, and may kill it.
#[cfg(unix)]
fn signal(group: u32, kills: bool) -> bool {
    use nix::{sys::signal, unistd::Pid};
    let group = i32::try_from(group).ok().filter(|group| *group > 1);
    group.is_some_and(|group| signal::killpg(Pid::from_raw(group), kills.then_some(signal::SIGKILL)).is_ok())
}

#[cfg(not(unix))]
fn signal(_group: u32, _kills: bool) -> bool {
    false
}
