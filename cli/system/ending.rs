//! How this program ends: with an exit code, or by the signal that asked it to end.
//!
//! After a signal the program leaves its groups, and then dies by that signal, so that its parent can see the cause: a
//! shell stops a loop at Ctrl-C only if the program died by the signal.

#![allow(unsafe_code, reason = "the handlers of signals are set by unsafe functions")]

use std::{io::Write as _, process::ExitCode};

use crate::output::escape::Lines;

/// How a command ended.
#[derive(Debug)]
pub(crate) enum Ended {
    /// With an exit code.
    With(ExitCode),
    /// Because of this signal.
    By(Cause),
}

impl From<ExitCode> for Ended {
    fn from(code: ExitCode) -> Ended {
        Ended::With(code)
    }
}

impl Ended {
    /// Returns the exit code, or dies by the signal.
    pub(crate) fn finish(self) -> ExitCode {
        match self {
            Ended::With(code) => code,
            Ended::By(cause) => cause.die(),
        }
    }
}

/// A signal that asks a program to end.
#[cfg(unix)]
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cause(nix::sys::signal::Signal);

#[cfg(unix)]
impl Cause {
    /// Whether it is Ctrl-C.
    pub(crate) fn is_interrupt(self) -> bool {
        self.0 == nix::sys::signal::Signal::SIGINT
    }

    /// Ctrl-C, where the terminal passes it on as a key.
    pub(crate) fn interrupt() -> Cause {
        Cause(nix::sys::signal::Signal::SIGINT)
    }

    /// Whether it is SIGTERM, by which service managers ask a program to finish its work.
    pub(crate) fn is_termination(self) -> bool {
        self.0 == nix::sys::signal::Signal::SIGTERM
    }

    /// Dies by the signal.
    fn die(self) -> ExitCode {
        use nix::sys::signal::{SigHandler, raise, signal};
        // SAFETY: the default handler runs no code of this program.
        let reset = unsafe { signal(self.0, SigHandler::SigDfl) };
        // raise returns if the signal is blocked, or if this is process 1
        let raised = reset.and_then(|_| raise(self.0));
        if let Err(why) = raised {
            log::debug!(target: "chinwag::node", "cannot die by {}: {why}", self.0);
        }
        // the exit code with which a shell reports a death by a signal
        ExitCode::from(128_u8.saturating_add(u8::try_from(self.0 as i32).unwrap_or(u8::MAX)))
    }
}

/// Ctrl-C.
#[cfg(not(unix))]
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cause;

#[cfg(not(unix))]
impl Cause {
    /// Whether it is Ctrl-C.
    pub(crate) fn is_interrupt(self) -> bool {
        true
    }

    /// Ctrl-C, where the terminal passes it on as a key.
    pub(crate) fn interrupt() -> Cause {
        Cause
    }

    /// Whether it is a request to finish the work.
    pub(crate) fn is_termination(self) -> bool {
        false
    }

    fn die(self) -> ExitCode {
        ExitCode::SUCCESS
    }
}

/// Receives requests to end the program: Ctrl-C, SIGTERM, and the end of its terminal (SIGHUP). Once it exists, none of
/// these ends the program directly.
pub(crate) struct Ending {
    #[cfg(unix)]
    signals: Vec<(nix::sys::signal::Signal, tokio::signal::unix::Signal)>,
}

/// Receives SIGHUP as a request to read the settings again. There is none if it ends the program.
#[derive(Default)]
pub(crate) struct Hangups {
    #[cfg(unix)]
    signal: Option<tokio::signal::unix::Signal>,
}

impl Hangups {
    /// Waits for a signal.
    pub(crate) async fn next(&mut self) {
        #[cfg(unix)]
        if let Some(signal) = &mut self.signal
            && signal.recv().await.is_some()
        {
            return;
        }
        std::future::pending().await
    }
}

#[cfg(unix)]
impl Ending {
    pub(crate) fn listen() -> Ending {
        use nix::sys::signal::Signal;
        Ending::listen_for(&[Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP])
    }

    /// Receives the requests of a service manager, which sends SIGHUP for another reason: a service has no terminal.
    pub(crate) fn of_service() -> (Ending, Hangups) {
        use nix::sys::signal::Signal;
        let signal = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup());
        if let Err(why) = &signal {
            log::warn!(target: "chinwag::node", "SIGHUP ends this program: {why}");
        }
        (Ending::listen_for(&[Signal::SIGINT, Signal::SIGTERM]), Hangups { signal: signal.ok() })
    }

    fn listen_for(which: &[nix::sys::signal::Signal]) -> Ending {
        use nix::sys::signal::Signal;
        let mut signals = Vec::new();
        for &signal in which {
            // nohup starts a program with SIGHUP ignored, so that it survives its terminal
            if signal == Signal::SIGHUP && is_ignored(signal) {
                continue;
            }
            match tokio::signal::unix::signal(tokio::signal::unix::SignalKind::from_raw(signal as i32)) {
                Ok(heard) => signals.push((signal, heard)),
                Err(why) => log::warn!(target: "chinwag::node", "{signal} ends this program at once: {why}"),
            }
        }
        Ending { signals }
    }

    /// Waits for a signal.
    pub(crate) async fn wanted(&mut self) -> Cause {
        std::future::poll_fn(|context| {
            for (signal, heard) in &mut self.signals {
                if heard.poll_recv(context).is_ready() {
                    return std::task::Poll::Ready(Cause(*signal));
                }
            }
            std::task::Poll::Pending
        })
        .await
    }
}

/// Does something that installs a handler of Ctrl-C of its own, and puts back the handler of this program.
pub(crate) fn keeping_interrupts<T>(install: impl FnOnce() -> T) -> T {
    #[cfg(unix)]
    {
        use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
        let ignore = SigAction::new(SigHandler::SigIgn, SaFlags::empty(), SigSet::empty());
        // SAFETY: ignoring a signal runs no code of this program
        let before = unsafe { sigaction(Signal::SIGINT, &ignore) };
        let value = install();
        if let Ok(before) = before {
            // SAFETY: this handler was installed before; if it fails, Ctrl-C is a key and ends nothing that runs
            let _ = unsafe { sigaction(Signal::SIGINT, &before) };
        }
        value
    }
    #[cfg(not(unix))]
    install()
}

/// Whether SIGHUP cannot mean that this program should end with its terminal: it has none, or `nohup` has started it.
pub(crate) fn is_detached() -> bool {
    #[cfg(unix)]
    return is_ignored(nix::sys::signal::Signal::SIGHUP) || std::fs::File::open("/dev/tty").is_err();
    #[cfg(not(unix))]
    false
}

/// Whether this program was started with a signal ignored.
#[cfg(unix)]
fn is_ignored(which: nix::sys::signal::Signal) -> bool {
    use nix::sys::signal::{SigHandler, signal};
    // SAFETY: neither ignoring a signal nor restoring its handler runs code of this program.
    match unsafe { signal(which, SigHandler::SigIgn) } {
        Ok(SigHandler::SigIgn) => true,
        Ok(before) => {
            // SAFETY: as above; if it fails, the signal stays ignored until tokio sets its handler
            let _ = unsafe { signal(which, before) };
            false
        }
        Err(_) => false,
    }
}

#[cfg(not(unix))]
impl Ending {
    pub(crate) fn listen() -> Ending {
        Ending {}
    }

    /// Receives the requests of a service manager.
    pub(crate) fn of_service() -> (Ending, Hangups) {
        (Ending {}, Hangups::default())
    }

    /// Waits for Ctrl-C.
    pub(crate) async fn wanted(&mut self) -> Cause {
        // without a handler, Ctrl-C ends the program directly
        if tokio::signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
        Cause
    }
}

/// Prints one line on stderr about something that does not end the command.
pub(crate) fn note(what: &dyn std::fmt::Display) {
    say("note", what);
}

/// Prints an error on stderr.
pub(crate) fn print_error(why: &dyn std::fmt::Display) {
    say("error", why);
}

/// Prints an error on stderr, and returns the exit code of a failure.
pub(crate) fn fail(why: &dyn std::fmt::Display) -> ExitCode {
    print_error(why);
    ExitCode::FAILURE
}

/// Prints a message on stderr. Further lines of it are indented, so that none passes for another message.
fn say(kind: &str, message: &dyn std::fmt::Display) {
    let text = format!("{kind}: {}\n", Lines(message).to_string().replace('\n', "\n  "));
    // Standard error has no buffer. With several writes, the log of a node in the same terminal could split the line.
    let _ = std::io::stderr().write_all(text.as_bytes());
}
