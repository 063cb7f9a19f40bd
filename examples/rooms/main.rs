//! A chat with an actor for each room, and one for each WebSocket.
//!
//! ```text
//! cargo run --example rooms [-- FIRST_PORT]       three processes, from port 8080 on: cluster.rs
//! cargo run --example rooms -- --store sqlite:rooms.db [FIRST_PORT]      the same with a store, so that `kill -9` loses no line
//! cargo run --example rooms -- single [PORT]      the same program for one process: single.rs
//! ```
//!
//! Open two of the addresses, talk, and `kill` a process. Its rooms move with their lines, it is started again, and its pages reconnect.

mod cluster;
mod page;
mod single;

use std::{
    env,
    error::Error,
    io,
    process::{self, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// A process that ends sooner has failed to start, as it does if its port is taken.
const START_TIME: Duration = Duration::from_secs(1);

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let mut arguments = Vec::from_iter(arguments.iter().map(String::as_str));
    let option = arguments.array_windows().position(|[name, _]| *name == "--store");
    let store = option.and_then(|at| arguments.drain(at..=at + 1).next_back());
    match arguments[..] {
        [] => start_three(8080, store),
        ["single"] if store.is_none() => single::serve("127.0.0.1:8080"),
        ["single", port] if store.is_none() => single::serve(&format!("127.0.0.1:{port}")),
        ["member", address, seeds] => {
            // the input of a member ends with the process that has started it
            thread::spawn(|| io::read_to_string(io::stdin()).map(|_| process::exit(0)));
            cluster::serve(address, seeds, store)
        }
        [port] if port.parse::<u16>().is_ok() => start_three(port.parse()?, store),
        _ => Err("usage: rooms [--store URL] [FIRST_PORT], or rooms single [PORT]".into()),
    }
}

/// Runs three members, until one of them fails to start.
fn start_three(first_port: u32, store: Option<&str>) -> Result<(), Box<dyn Error>> {
    let addresses = [0, 1, 2].map(|index| format!("127.0.0.1:{}", first_port + index));
    let (fail, failures) = std::sync::mpsc::channel();
    for address in addresses.clone() {
        let seeds = addresses.join(",");
        let fail = fail.clone();
        let store = store.map(str::to_owned);
        thread::spawn(move || fail.send(keep_running(&address, &seeds, store.as_deref())));
    }
    Ok(failures.recv()??)
}

/// Starts a member again whenever it ends, as a deploy does.
fn keep_running(address: &str, seeds: &str, store: Option<&str>) -> io::Result<()> {
    loop {
        let began = Instant::now();
        let mut command = Command::new(env::current_exe()?);
        command.args(["member", address, seeds]).args(store.into_iter().flat_map(|url| ["--store", url]));
        let mut member = command.stdin(Stdio::piped()).spawn()?;
        let _input = member.stdin.take();
        if member.wait()?.code() == Some(1) && began.elapsed() < START_TIME {
            return Err(io::Error::other(format!("the process for {address} has not started")));
        }
    }
}
