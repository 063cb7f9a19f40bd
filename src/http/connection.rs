//! The connections of the HTTP client, wrapped so that an exchange knows the state of its connection.
//!
//! ```text
//! the pool looks for an idle connection  -> poll_read returns "closed" if the server is about to close the connection, or if
//!                                           the exchange needs a fresh one; the pool drops the connection and goes on
//! the request is written                 -> the exchange learns its connection, and whether the connection had been idle
//! the first byte of the answer is read   -> the request has arrived, so a connection that ends now has broken the answer
//! the answer is complete                 -> the connection is idle, for as long as the server's `Keep-Alive: timeout` allows
//! ```
//!
//! awc reports none of this to its caller and has one idle time for all servers. But it reads from an idle connection before it
//! uses the connection, and drops it if the read finds the end. The exchange is a task-local value, because awc has no other
//! way to pass a value from the caller of a request to the socket.

use std::{
    cell::{Cell, RefCell},
    fmt, io,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, ready},
    time::Duration,
};

use actix_web::{
    http::header::HeaderMap,
    rt::net::{ActixStream, Ready, TcpStream},
};
use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind},
    identity::NodeAddr,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Instant,
};

use super::identity::Identity;

/// How long before its server closes an idle connection the client stops using it. This covers the time that the last answer
/// took to arrive and that the next request takes. It is a guess, larger than any round trip within a group.
const MARGIN: Duration = Duration::from_secs(1);

/// The most bytes of a stream of events that are read at once. The node sees what its client reads from the socket. If a slow client
/// took all that fits its buffer, it would then seem to have stopped.
const MAX_STREAM_READ: usize = 4 << 10;

tokio::task_local! {
    static EXCHANGE: Exchange;
}

/// One request and its answer.
#[derive(Clone)]
pub(super) struct Exchange(Rc<Progress>);

struct Progress {
    to: NodeAddr,
    /// Whether the exchange uses no idle connection.
    fresh: bool,
    /// The connection that the request was written to.
    over: RefCell<Option<Rc<ConnectionState>>>,
}

impl Exchange {
    /// Returns an exchange that may use an idle connection.
    pub(super) fn over_any_connection(to: &NodeAddr) -> Exchange {
        Exchange(Rc::new(Progress { to: to.clone(), fresh: false, over: RefCell::default() }))
    }

    /// Returns an exchange over a connection that is opened for it.
    pub(super) fn over_fresh_connection(to: &NodeAddr) -> Exchange {
        Exchange(Rc::new(Progress { to: to.clone(), fresh: true, over: RefCell::default() }))
    }

    /// Returns the node that the exchange of the current task calls.
    pub(super) fn current_peer() -> io::Result<NodeAddr> {
        EXCHANGE.try_with(|exchange| exchange.0.to.clone()).map_err(io::Error::other)
    }

    /// Runs a part of the exchange. The sockets that it reads and writes then know the exchange.
    pub(super) async fn run<F: Future>(&self, part: F) -> F::Output {
        EXCHANGE.scope(self.clone(), part).await
    }

    /// Whether the request was written to a connection that had been idle, and no byte of an answer has been read. If the
    /// exchange has failed, the server most likely closed the idle connection at that moment.
    pub(super) fn is_unanswered_after_idle(&self) -> bool {
        let over = self.0.over.borrow();
        over.as_ref().is_some_and(|state| state.reused.get() && !state.answered.get())
    }

    /// Checks that the request was written before its answer arrived. awc reads first, and takes whatever it finds for the answer.
    pub(super) fn check_sent(&self, to: &NodeAddr) -> Result<(), CallError> {
        match *self.0.over.borrow() {
            Some(_) => Ok(()),
            None => Err(CallError::new(ErrorKind::Unreachable, format!("{to} answered before it was sent a request"))),
        }
    }

    /// What is known of the server that the request was written to.
    pub(super) fn identity(&self) -> Option<Identity> {
        self.0.over.borrow().as_ref()?.identity.clone()
    }

    /// Records that the answer is a stream of events.
    pub(super) fn stream(&self) {
        for state in self.0.over.borrow().iter() {
            state.is_stream.set(true);
        }
    }

    /// Records that the answer is complete, and how long its server keeps the connection.
    pub(super) fn complete(&self, headers: &HeaderMap) {
        if let Some(state) = &*self.0.over.borrow() {
            state.idle_since.set(Some(Instant::now()));
            if let Some(timeout) = stated_timeout(headers) {
                state.most_idle.set(Some(timeout.saturating_sub(MARGIN)));
            }
        }
    }
}

/// Reads the idle time after which a server says that it closes a connection: `Keep-Alive: timeout=5, max=100`.
fn stated_timeout(headers: &HeaderMap) -> Option<Duration> {
    let parameters = headers.get("keep-alive")?.to_str().ok()?.split(',');
    let seconds = parameters.filter_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        let value = value.trim().trim_matches('"').parse().ok()?;
        name.trim().eq_ignore_ascii_case("timeout").then_some(value)
    });
    seconds.min().map(Duration::from_secs)
}

/// The state of a connection.
#[derive(Debug, Default)]
struct ConnectionState {
    /// When the connection became idle. `None` while an exchange is under way, and before the first.
    idle_since: Cell<Option<Instant>>,
    /// How long the connection can be idle. `None` if the server does not say.
    most_idle: Cell<Option<Duration>>,
    /// Whether the connection was idle before the latest exchange.
    reused: Cell<bool>,
    /// Whether any byte of the latest exchange's answer has been read.
    answered: Cell<bool>,
    /// Whether that answer is a stream of events.
    is_stream: Cell<bool>,
    /// What is known of the server.
    identity: Option<Identity>,
    /// The prefix of the node for which the connection was opened. A tunnel leads only there, and awc's pool knows only hosts and ports.
    prefix: String,
}

impl ConnectionState {
    /// Whether the connection is idle and must not be used again.
    fn is_spent(&self, now: Instant) -> bool {
        let idle = self.idle_since.get().map(|since| now.saturating_duration_since(since));
        idle.zip(self.most_idle.get()).is_some_and(|(idle, most)| idle >= most)
            || self.identity.as_ref().is_some_and(|identity| identity.is_outdated())
    }
}

/// What a connection of the client sends and receives over: TCP, TLS over TCP, or a tunnel over either.
pub(crate) trait Wire: AsyncRead + AsyncWrite + Unpin + fmt::Debug + 'static {
    /// The socket.
    fn tcp(&self) -> &TcpStream;

    /// What is known of the other end.
    fn identity(&self) -> Option<Identity> {
        None
    }

    /// Whether the first bytes of an answer show that the other end expects another kind of connection.
    fn is_refusal(&self, _first: &[u8]) -> bool {
        false
    }
}

impl Wire for TcpStream {
    fn tcp(&self) -> &TcpStream {
        self
    }

    fn is_refusal(&self, first: &[u8]) -> bool {
        // an alert of TLS, in whose place an answer has the letter H
        first.starts_with(&[21, 3])
    }
}

/// One end refused the connection, and the other has read no request.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub(crate) struct NotAdmitted {
    pub code: ErrorCode,
    pub why: String,
}

impl NotAdmitted {
    /// Returns the error for a connection whose other end has answered with an alert of TLS.
    pub(super) fn lacks_tls() -> io::Error {
        let why = "it requires TLS and a certificate (--tls-cert, --tls-key and --tls-ca)".to_owned();
        io::Error::other(NotAdmitted { code: ErrorCode::TlsMismatch, why })
    }
}

/// A connection of the client.
#[derive(Debug)]
pub(super) struct Socket {
    stream: Box<dyn Wire>,
    state: Rc<ConnectionState>,
}

impl Socket {
    pub(super) fn new(stream: Box<dyn Wire>, to: &NodeAddr) -> Socket {
        let prefix = to.prefix().to_owned();
        let state = Rc::new(ConnectionState { identity: stream.identity(), prefix, ..ConnectionState::default() });
        Socket { stream, state }
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.state.idle_since.get().is_some() {
            let fresh = EXCHANGE.try_with(|exchange| exchange.0.fresh || exchange.0.to.prefix() != self.state.prefix);
            if fresh.unwrap_or(false) || self.state.is_spent(Instant::now()) {
                // a read of nothing is the end of the connection
                return Poll::Ready(Ok(()));
            }
        }
        if self.state.is_stream.get() {
            let mut part = ReadBuf::new(buf.initialize_unfilled_to(buf.remaining().min(MAX_STREAM_READ)));
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut part))?;
            let length = part.filled().len();
            buf.advance(length);
            return Poll::Ready(Ok(()));
        }
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        let more = &buf.filled()[before..];
        if !more.is_empty() && !self.state.answered.replace(true) && self.stream.is_refusal(more) {
            return Poll::Ready(Err(NotAdmitted::lacks_tls()));
        }
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if self.state.idle_since.take().is_some() {
            self.state.reused.set(true);
            self.state.answered.set(false);
        }
        // an error means that no exchange uses the connection
        let _ = EXCHANGE.try_with(|exchange| {
            exchange.0.over.borrow_mut().get_or_insert_with(|| self.state.clone());
        });
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl ActixStream for Socket {
    fn poll_read_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        ActixStream::poll_read_ready(self.stream.tcp(), cx)
    }

    fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        ActixStream::poll_write_ready(self.stream.tcp(), cx)
    }
}

#[cfg(test)]
mod tests {
    use actix_web::http::header::{HeaderName, HeaderValue};

    use super::*;

    fn stated(text: &'static str) -> Option<u64> {
        let mut headers = HeaderMap::new();
        headers.insert(HeaderName::from_static("keep-alive"), HeaderValue::from_static(text));
        stated_timeout(&headers).map(|timeout| timeout.as_secs())
    }

    #[test]
    fn the_timeout_of_a_keep_alive_header_is_read() {
        assert_eq!(stated("timeout=5"), Some(5));
        assert_eq!(stated("max=100, Timeout = \"72\""), Some(72));
        assert_eq!(stated("timeout=9, timeout=3"), Some(3));
        for text in ["", "max=5", "timeout", "timeout=", "timeout=-1", "timeout=soon"] {
            assert_eq!(stated(text), None, "{text}");
        }
    }

    #[test]
    fn an_idle_connection_is_spent_a_margin_before_its_server_closes_it() {
        let now = Instant::now();
        let state = ConnectionState::default();
        state.idle_since.set(Some(now));
        assert!(!state.is_spent(now + Duration::from_hours(1)), "the server stated no timeout");
        state.most_idle.set(Some(Duration::from_secs(5) - MARGIN));
        assert!(!state.is_spent(now + Duration::from_millis(3_999)));
        assert!(state.is_spent(now + Duration::from_secs(4)));
        state.idle_since.set(None);
        assert!(!state.is_spent(now + Duration::from_secs(4)), "an exchange is under way");
    }
}
