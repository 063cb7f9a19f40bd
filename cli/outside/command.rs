//! Runs a command for one message.

use std::{env, ffi::OsString, io, process::Stdio};

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    process::{ChildStderr, ChildStdout, Command},
};

use super::{
    exchange::{Failed, MAX_OUTPUT, Stated, json, quote},
    guardian::{Guardian, kill_group},
};

/// How much of the end of standard error is kept, which may be an error in JSON. It is also the longest line of the log. A guess.
const KEPT_ERRORS: usize = 16 << 10;

/// Ends a command with all processes that it has started, unless it has exited.
struct Running(Option<u32>);

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            kill_group(group);
        }
    }
}

/// Returns what a command has written when it exits. Its jobs in the background go on for as long as the node does.
pub(super) async fn run(
    program: &str,
    arguments: &[String],
    stated: Stated,
    message: String,
    guardian: &Guardian,
) -> Result<Vec<u8>, Failed> {
    let not_begun = |why: io::Error| Failed::NotBegun(format!("cannot be started: {why}"));
    let request = stated.iter().find(|(name, _)| *name == "chinwag-request").map(|(_, id)| id.clone());
    let mut watching = guardian.ready().await.map_err(not_begun)?;
    let mut child = prepared(program, stated).args(arguments).spawn().map_err(not_begun)?;
    let mut running = Running(child.id());
    watching.guard(child.id()).await.map_err(|why| format!("cannot be guarded, and was ended: {why}"))?;
    drop(watching);
    let (Some(mut input), Some(mut out), Some(mut err)) =
        (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        return Err("has no pipes".to_owned().into());
    };
    let mut output = Vec::new();
    let mut errors = Errors::new(program, request);
    let mut take = |bytes: &[u8]| {
        output.extend_from_slice(bytes);
        let too_long = || format!("has written more than {MAX_OUTPUT} bytes, and was ended");
        if output.len() > MAX_OUTPUT { Err(too_long()) } else { Ok(()) }
    };
    let writing = async move {
        // a command need not read its message
        let _ = input.write_all(format!("{message}\n").as_bytes()).await;
        Ok(())
    };
    let piping =
        async { tokio::try_join!(writing, read(&mut out, &mut take), read(&mut err, |bytes| errors.take(bytes))) };
    let status = tokio::select! {
        Err(why) = piping => return Err(why.into()),
        status = child.wait() => status.map_err(|why| format!("cannot be waited for: {why}"))?,
    };
    read_left(&mut out, &mut take).await?;
    read_left(&mut err, |bytes| errors.take(bytes)).await?;
    running.0 = None;
    let failure = (!status.success()).then(|| {
        let said = if errors.kept.trim_ascii().is_empty() { &output } else { &errors.kept };
        let last_line = errors.kept.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        let cause = [&output[..], &errors.kept, last_line].into_iter().find_map(json);
        Failed::Begun(format!("has failed ({status}): {}", quote(said)), cause)
    });
    tokio::spawn(follow(out, err, errors));
    failure.map_or(Ok(output), Err)
}

/// Returns a command with pipes, a process group of its own, and a variable for everything that is stated.
fn prepared(program: &str, stated: Stated) -> Command {
    let mut command = Command::new(program);
    // the node's settings name its secret, its service manager listens to the node alone, and its trace is not that of the call
    let is_own = |name: &OsString| {
        name.as_encoded_bytes().starts_with(b"CHINWAG_")
            || ["NOTIFY_SOCKET", "TRACEPARENT", "TRACESTATE"].iter().any(|own| name == own)
    };
    for name in env::vars_os().map(|(name, _)| name).filter(is_own) {
        command.env_remove(name);
    }
    command.envs(
        stated
            .into_iter()
            .filter(|(_, value)| !value.contains('\0'))
            .map(|(name, value)| (name.to_uppercase().replace('-', "_"), value)),
    );
    #[cfg(unix)]
    command.process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// Reads a pipe to its end.
async fn read(
    pipe: &mut (impl AsyncRead + Unpin),
    mut take: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<(), String> {
    let mut piece = vec![0; 8 << 10];
    loop {
        match pipe.read(&mut piece).await.map_err(|why| format!("cannot be read: {why}"))? {
            0 => return Ok(()),
            length => take(&piece[..length])?,
        }
    }
}

/// Reads what a pipe holds at present. A job in the background can keep it open, and can go on writing.
#[cfg(unix)]
async fn read_left(
    pipe: &mut impl std::os::fd::AsFd,
    mut take: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<(), String> {
    let mut piece = vec![0; 64 << 10];
    let mut read = 0;
    // the pipe does not block, and the runtime may not have noticed yet that it holds something
    while read <= MAX_OUTPUT
        && let Ok(length @ 1..) = nix::unistd::read(&*pipe, &mut piece)
    {
        take(&piece[..length])?;
        read += length;
    }
    Ok(())
}

#[cfg(not(unix))]
use self::read as read_left;

/// Logs the errors of a command's jobs in the background, and drops their output.
async fn follow(mut out: ChildStdout, mut err: ChildStderr, mut errors: Errors) {
    let _ = tokio::join!(read(&mut out, |_| Ok(())), read(&mut err, |bytes| errors.take(bytes)));
}

/// Logs the lines of standard error, and keeps its end.
struct Errors {
    program: String,
    request: String,
    kept: Vec<u8>,
    /// What has arrived of the next line.
    line: Vec<u8>,
}

impl Errors {
    fn new(program: &str, request: Option<String>) -> Errors {
        let request = request.unwrap_or_else(|| "-".to_owned());
        Errors { program: program.to_owned(), request, kept: Vec::new(), line: Vec::new() }
    }

    #[expect(clippy::unnecessary_wraps, reason = "it is a reader of pipes, of which others can fail")]
    fn take(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.kept.extend_from_slice(bytes);
        self.kept.drain(..self.kept.len().saturating_sub(KEPT_ERRORS));
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if part.ends_with(b"\n") || self.line.len() >= KEPT_ERRORS {
                self.log();
            }
        }
        Ok(())
    }

    fn log(&mut self) {
        let Errors { program, request, line, .. } = self;
        if !line.trim_ascii().is_empty() {
            let text = String::from_utf8_lossy(line.trim_ascii_end());
            log::info!(target: "chinwag::offer", request:% = request; "{request}: {program}: {text}");
        }
        line.clear();
    }
}

impl Drop for Errors {
    fn drop(&mut self) {
        self.log();
    }
}
