//! A benchmark starts itself again in a role. `bare.rs` runs the roles.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::SocketAddr,
    process::{ChildStdout, Command, Stdio},
    time::{Duration, Instant},
};

use super::program::OwnedChild;

pub(super) const ROLE: &str = "--role";

/// The secret of the nodes that encrypt their connections.
pub const SECRET: &str = "c0ffee00c0ffee00c0ffee00";

pub fn announce(address: SocketAddr) {
    let mut stdout = std::io::stdout();
    let _ = writeln!(stdout, "{address}").and_then(|()| stdout.flush());
}

/// This program in a role, in a process of its own that ends when this is dropped.
#[derive(Debug)]
pub struct Role {
    child: OwnedChild,
    said: BufReader<ChildStdout>,
}

impl Role {
    /// Starts the process without waiting.
    pub fn start(role: &str, bytes: usize) -> Role {
        Role::start_with(role, &[&bytes.to_string()])
    }

    /// Does the same for a role with arguments of its own.
    pub fn start_with(role: &str, arguments: &[&str]) -> Role {
        let program = std::env::current_exe().expect("this program");
        let mut command = Command::new(program);
        command.args([ROLE, role]).args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("it starts");
        let said = BufReader::new(child.stdout.take().expect("its stdout"));
        Role { child: child.into(), said }
    }

    /// Starts bare servers, one after another without waiting. Returns them, and the time until the last one listened.
    pub fn start_bare(count: usize) -> (Vec<Role>, Duration) {
        let began = Instant::now();
        let mut bare: Vec<Role> = (0..count).map(|_| Role::start("bare", 64)).collect();
        for process in &mut bare {
            process.address();
        }
        (bare, began.elapsed())
    }

    /// Waits until the process listens, and returns its address.
    pub fn address(&mut self) -> SocketAddr {
        self.line().parse().expect("an address")
    }

    /// Waits for the next line that the process prints.
    pub fn line(&mut self) -> String {
        let mut line = String::new();
        self.said.read_line(&mut line).expect("a line");
        line.trim().to_owned()
    }

    /// The ID of the process.
    pub fn id(&self) -> u32 {
        self.child.id()
    }
}
