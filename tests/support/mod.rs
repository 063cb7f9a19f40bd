//! Shared by the tests: nodes in this process, values, raw HTTP requests, and waiting for conditions.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

pub mod folder;
pub mod form;
pub mod formed;
pub mod hostile;
pub mod logged;
#[cfg(unix)]
pub mod members;
pub mod needs;
pub mod process;
pub mod program;
pub mod shipped;
pub mod signals;
#[cfg(unix)]
pub mod terminal;
pub mod views;

use std::{
    future::Future,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use chinwag::{CallError, ErrorKind, Node, NodeAddr, Service, Value, protocol::value::Object};

// macOS allows a process 256 files at first, and the nodes of the tests that run together need more. The harness has no hook for this.
#[cfg(unix)]
ctor::declarative::ctor! {
    #[ctor(unsafe)]
    fn raise_file_limit() {
        chinwag::tools::raise_file_limit();
    }
}

/// The timeout of every wait. It is generous, so that a wait reaches it only when something is broken.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// An object with these keys and values.
pub fn object<const N: usize>(entries: [(&str, Value); N]) -> Value {
    entries.into_iter().collect::<Object>().into()
}

/// A service with a counter. Some of its methods fail, panic or never answer.
pub fn counter() -> Service<u64> {
    Service::new("counter", |_| 0_u64)
        .method("count", |n: &mut u64, ()| {
            *n += 1;
            *n
        })
        .method("add", |n: &mut u64, (by,): (u64,)| {
            *n += by;
            *n
        })
        .method("read", |n: &mut u64, ()| *n)
        .try_method("refuse", |_: &mut u64, ()| Err::<u64, _>("I will not"))
        .method("panic", |_: &mut u64, ()| -> u64 { panic!("on purpose") })
        .async_method("never", |_: &mut u64, _, ()| async {
            std::future::pending::<()>().await;
            Ok::<u64, CallError>(0)
        })
}

/// An address on loopback where nobody listens at present. No other call returns it, and its port is below those that the system gives to
/// programs that ask for any port.
pub fn free() -> NodeAddr {
    first_of_free(1)
}

/// The first of so many [`free`] addresses, whose ports follow each other.
pub fn first_of_free(count: u16) -> NodeAddr {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    // test programs that run at the same time begin at different ports
    let port = || 20_000 + (std::process::id() * 97 + GIVEN.fetch_add(count.into(), Ordering::Relaxed)) % 12_000;
    let is_free = |first: &u16| (*first..first + count).all(|port| try_port(port).is_ok());
    let free = std::iter::repeat_with(|| port() as u16).take(12_000).find(is_free);
    NodeAddr::new("127.0.0.1", free.expect("a free port"))
}

/// Binds a port without listening on it. A child that another test is starting holds a copy of each socket until it runs its program, and
/// the copy of a listener would keep the port taken.
fn try_port(port: u16) -> std::io::Result<()> {
    let socket = tokio::net::TcpSocket::new_v4()?;
    // on Windows, this option would also allow a port on which another program listens
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(([127, 0, 0, 1], port).into())
}

/// Starts a node on a free port with the service `counter`.
pub async fn node() -> Node {
    Node::builder().port(0).service(counter()).start().await.expect("a free port")
}

/// Starts `count` nodes, each with the service `counter`.
pub async fn nodes(count: usize) -> Vec<Node> {
    let mut nodes = Vec::new();
    for _ in 0..count {
        nodes.push(node().await);
    }
    nodes
}

/// The addresses of these nodes.
pub fn addresses(nodes: &[Node]) -> Vec<NodeAddr> {
    nodes.iter().map(|node| node.addr().clone()).collect()
}

/// Puts a group of these nodes on each of them.
pub async fn group(nodes: &[Node], gid: &str) {
    for node in nodes {
        node.groups().put(gid, addresses(nodes)).await.expect("a group");
    }
}

/// Stops these nodes, one after another.
pub async fn stop(nodes: Vec<Node>) {
    for node in nodes {
        node.stop().await;
    }
}

/// Waits until the condition holds, in real or in virtual time.
///
/// # Panics
/// If the condition does not hold within [`PATIENCE`].
pub async fn until<F: Future<Output = bool>>(what: &str, condition: impl FnMut() -> F) {
    until_within(PATIENCE, what, condition).await;
}

/// Does what [`until`] does, within another time.
///
/// # Panics
/// If the condition does not hold within this time.
pub async fn until_within<F: Future<Output = bool>>(time: Duration, what: &str, mut condition: impl FnMut() -> F) {
    let waiting = async {
        let began = tokio::time::Instant::now();
        while !condition().await {
            // a look can cost more than all that happens meanwhile, so a long wait looks less often
            tokio::time::sleep(Duration::from_millis(1).max(began.elapsed() / 64)).await;
        }
    };
    tokio::time::timeout(time, waiting).await.unwrap_or_else(|_| panic!("timed out: {what}"));
}

/// Looks again and again until there is a value, and returns it. This blocks the thread, for tests that are not asynchronous. While there
/// is none, `look` returns what is missing.
///
/// # Panics
/// If there is no value within [`PATIENCE`].
pub fn wait_for<T>(mut look: impl FnMut() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        match look() {
            Ok(found) => return found,
            Err(missing) => assert!(began.elapsed() < PATIENCE, "timed out: {missing}"),
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The number in an environment variable, so that a long run by hand is the same test.
pub fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |number| number.parse().expect("a number"))
}

/// How long a caller may wait while others burden a node. There is no limit but the caller's [`PATIENCE`], unless a run by hand on
/// an idle machine sets one: `CHINWAG_WAIT_MS=200 cargo test --release --test pressure every_hostile -- --ignored`.
pub fn longest_wait() -> Duration {
    Duration::from_millis(number("CHINWAG_WAIT_MS", u64::MAX))
}

/// The kind of the error of a call that must fail.
pub fn kind<T: std::fmt::Debug>(result: Result<T, CallError>) -> ErrorKind {
    result.expect_err("it should have been refused").kind
}

/// Sends raw bytes, and reads until the other side closes the connection or has sent a whole response.
pub fn raw(address: SocketAddr, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).expect("the node listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    // a node that rejects a request early may close the connection before it has read all of it
    let _ = stream.write_all(request);
    let mut answer = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        let read = match stream.read(&mut buffer) {
            Ok(read) => read,
            // the end of a child process interrupts a read that has a timeout
            Err(why) if why.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(_) => break,
        };
        answer.extend_from_slice(&buffer[..read]);
        let text = String::from_utf8_lossy(&answer);
        let head = text.find("\r\n\r\n");
        let length = text.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        if read == 0 || head.zip(length).is_some_and(|(head, length): (usize, usize)| text.len() >= head + 4 + length) {
            break;
        }
    }
    String::from_utf8_lossy(&answer).into_owned()
}

/// Runs blocking work on a thread of its own, because nodes of the test may share this one.
pub async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("no panic")
}

/// An HTTP request that puts this body to this path.
pub fn put(path: &str, body: &str) -> Vec<u8> {
    format!("PUT {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
}
