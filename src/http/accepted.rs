//! The connections that clients open to a node: how far the server reads ahead of its answers, and which connection gives way when
//! there are too many.
//!
//! ```text
//! a request arrives                    Link::begin: its body is read
//! its body is complete                 RequestGuard::complete: nothing more is read, except to notice that the client has hung up
//! it is answered                       the next request is read
//! the client does not read its answer  nothing more is read; the answer counts as memory of a slow client
//! a part of a head arrives             `heads.rs` limits the time for the rest
//! the server closes the connection     `lingering.rs` drops what still arrives
//! ```
//!
//! actix-web reads up to 128 kB of requests ahead, and a request of 60 bytes takes 5 kB once it is parsed. With a full buffer,
//! actix-web polls without end until the first request is answered. This module wraps the sockets, so that one request at the
//! most waits behind another.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    io,
    mem::MaybeUninit,
    net::SocketAddr,
    pin::Pin,
    rc::{Rc, Weak},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, Waker, ready},
    time::{Duration, SystemTime},
};

use actix_web::http::header::HttpDate;
use chinwag_protocol::call::Client;
use memchr::memchr;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep},
};

use super::{
    heads::{BodyLength, HeadTimer, Overdue},
    lingering::Lingering,
    slow::{Charge, SlowClients},
};

/// How many heads the server gets at a time. The second one is there because only its end shows that the first request is over.
const HEADS: usize = 2;

/// How many ends of heads the server gets at a time while a body arrives, which may look like heads.
const HEADS_IN_BODY: usize = 64;

/// How many bytes of further requests are read while a call is under way. Only reading shows that a client has hung up. This is a
/// guess.
const READ_AHEAD_BYTES: usize = 4 << 10;

/// How long a client may take to read more of an answer that is no stream. This is a guess; a body that arrives has the same time.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// The connections of one worker.
pub(crate) struct Links {
    most: usize,
    count: Arc<AtomicUsize>,
    slow: Arc<SlowClients>,
    links: RefCell<BTreeMap<u64, Weak<Link>>>,
    last: Cell<u64>,
}

impl Links {
    /// Keeps at most `most` connections, and counts them in `count`.
    pub(super) fn new(most: usize, count: Arc<AtomicUsize>, slow: Arc<SlowClients>) -> Rc<Links> {
        Rc::new(Links { most: most.max(1), count, slow, links: RefCell::default(), last: Cell::new(0) })
    }

    /// Wraps a new connection. If there are too many, others are closed that have no call under way. If all have one, this returns
    /// `None`.
    pub(super) fn accept<T>(self: &Rc<Links>, io: T, peer: Option<SocketAddr>) -> Option<Accepted<T>> {
        if self.links.borrow().len() >= self.most && !self.make_room() {
            return None;
        }
        let number = self.last.get() + 1;
        self.last.set(number);
        let link = Rc::new(Link {
            number,
            of: Rc::downgrade(self),
            client: Client::at(peer),
            phase: Cell::new(Phase::Idle),
            since: Cell::new(Instant::now()),
            has_read_ahead: Cell::new(false),
            is_closed: Cell::new(false),
            is_busy: Cell::new(false),
            has_stream_inside: Cell::new(false),
            head: RefCell::new(HeadTimer::new()),
            waker: RefCell::default(),
        });
        self.links.borrow_mut().insert(number, Rc::downgrade(&link));
        self.count.fetch_add(1, Ordering::Relaxed);
        Some(Accepted {
            io,
            link,
            slow: self.slow.clone(),
            ahead: Vec::new(),
            heads: 0,
            unread: None,
            has_ended: false,
            lingering: None,
        })
    }

    /// Closes connections without a call: first those of the clients with the most, and of these the ones that have waited for
    /// longest. Several are closed at once, so that a flood of connections does not search all of them for each.
    fn make_room(&self) -> bool {
        let links: Vec<Rc<Link>> = self.links.borrow().values().filter_map(Weak::upgrade).collect();
        let mut of_clients: BTreeMap<Client, usize> = BTreeMap::new();
        for link in &links {
            *of_clients.entry(link.client).or_default() += 1;
        }
        let mut waiting: Vec<&Rc<Link>> = links.iter().filter(|link| !link.has_calls()).collect();
        waiting.sort_by_key(|link| (std::cmp::Reverse(of_clients.get(&link.client)), link.since.get()));
        waiting.truncate((self.most / 16).max(1));
        for link in &waiting {
            link.close();
        }
        !waiting.is_empty()
    }

    fn remove(&self, number: u64) {
        if self.links.borrow_mut().remove(&number).is_some() {
            self.count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// What a connection does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// It waits for a request.
    Idle,
    /// It waits for the rest of a body.
    Reading,
    /// A call is under way.
    Answering,
    /// It carries a stream, whose client may read as slowly as it likes.
    Streaming,
    /// It has become a link between nodes or a tunnel, and carries no more requests.
    Upgraded,
}

/// What the socket of a connection and the requests that arrive over it share. It is in the connection's own data.
pub(crate) struct Link {
    number: u64,
    of: Weak<Links>,
    client: Client,
    phase: Cell<Phase>,
    /// When the phase last changed.
    since: Cell<Instant>,
    /// Whether there is more to read than the server was given.
    has_read_ahead: Cell<bool>,
    is_closed: Cell<bool>,
    /// Whether calls of a link between nodes are under way, while more of them may arrive.
    is_busy: Cell<bool>,
    /// Whether it is a tunnel that carries a stream.
    has_stream_inside: Cell<bool>,
    head: RefCell<HeadTimer>,
    /// Wakes the task of the connection.
    waker: RefCell<Option<Waker>>,
}

impl Link {
    /// Begins with a request whose body has yet to arrive.
    pub(super) fn begin(self: &Rc<Link>, body: BodyLength) -> RequestGuard {
        self.head.borrow_mut().begin_request(body);
        self.enter(Phase::Reading);
        RequestGuard(self.clone())
    }

    fn has_calls(&self) -> bool {
        self.is_answering() || self.is_busy.get()
    }

    fn is_answering(&self) -> bool {
        matches!(self.phase.get(), Phase::Answering | Phase::Streaming)
    }

    fn is_streaming(&self) -> bool {
        self.phase.get() == Phase::Streaming || self.has_stream_inside.get()
    }

    fn enter(&self, phase: Phase) {
        self.phase.set(phase);
        self.since.set(Instant::now());
    }

    /// Closes the connection at once.
    fn close(&self) {
        self.is_closed.set(true);
        if let Some(links) = self.of.upgrade() {
            links.remove(self.number);
        }
        self.wake();
    }

    fn wake(&self) {
        if let Some(waker) = &*self.waker.borrow() {
            waker.wake_by_ref();
        }
    }
}

/// A request that is being answered. Dropping it lets the connection read the next one.
pub(super) struct RequestGuard(Rc<Link>);

impl RequestGuard {
    /// Notes that the body is complete. Nothing more is read until the request is answered.
    pub(super) fn complete(&self) {
        self.0.phase.set(Phase::Answering);
    }

    /// Notes that the answer is a stream.
    pub(super) fn stream(&self) {
        self.0.phase.set(Phase::Streaming);
    }

    /// Notes that the connection has become a link between nodes.
    pub(super) fn upgrade(&self) {
        self.0.phase.set(Phase::Upgraded);
    }

    /// Notes whether calls of that link are under way.
    pub(super) fn set_busy(&self, is_busy: bool) {
        self.0.is_busy.set(is_busy);
    }

    /// Notes what the connection inside a tunnel does.
    pub(super) fn follow(&self, inside: &Link) {
        self.set_busy(inside.has_calls());
        self.0.has_stream_inside.set(inside.is_streaming());
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        self.0.head.borrow_mut().end_request(self.0.phase.get() == Phase::Reading);
        self.0.enter(Phase::Idle);
        if self.0.has_read_ahead.get() {
            self.0.wake();
        }
    }
}

/// The socket of a connection.
pub(crate) struct Accepted<T> {
    io: T,
    link: Rc<Link>,
    slow: Arc<SlowClients>,
    /// What has been read and not been given to the server.
    ahead: Vec<u8>,
    /// How many heads the server was given since it last had to wait.
    heads: usize,
    /// Set while the client does not read what it is sent.
    unread: Option<Box<UnreadAnswer>>,
    /// Whether the server is told that nothing more arrives.
    has_ended: bool,
    /// Set once the server has ended its direction.
    lingering: Option<Box<Lingering>>,
}

/// An answer that the client does not read.
struct UnreadAnswer {
    charge: Charge,
    timeout: Pin<Box<Sleep>>,
    /// Whether the client has read something since the timeout was set.
    has_moved: bool,
}

impl<T> Accepted<T> {
    /// What the requests that arrive over the connection share with it.
    pub(super) fn link(&self) -> &Rc<Link> {
        &self.link
    }

    /// What the connection sends and receives over.
    pub(super) fn stream(&self) -> &T {
        &self.io
    }
}

impl<T> Drop for Accepted<T> {
    fn drop(&mut self) {
        if let Some(links) = self.link.of.upgrade() {
            links.remove(self.link.number);
        }
    }
}

impl<T: AsyncRead + Unpin> Accepted<T> {
    /// Reads a little of what follows, to notice that the client has hung up.
    fn read_ahead(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.ahead.len() < READ_AHEAD_BYTES {
            let mut bytes = [const { MaybeUninit::uninit() }; 1 << 10];
            let mut piece = ReadBuf::uninit(&mut bytes);
            match Pin::new(&mut self.io).poll_read(task, &mut piece) {
                Poll::Pending => break,
                // the client has hung up, and nobody waits for the answers any more
                Poll::Ready(Ok(())) if piece.filled().is_empty() => return Poll::Ready(Ok(())),
                Poll::Ready(Ok(())) => self.ahead.extend_from_slice(piece.filled()),
                Poll::Ready(Err(why)) => return Poll::Ready(Err(why)),
            }
        }
        self.link.has_read_ahead.set(!self.ahead.is_empty());
        Poll::Pending
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Accepted<T> {
    fn poll_read(self: Pin<&mut Self>, task: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.link.is_closed.get() || this.has_ended {
            // as if the client had hung up
            return Poll::Ready(Ok(()));
        }
        let is_known = this.link.waker.borrow().as_ref().is_some_and(|waker| waker.will_wake(task.waker()));
        if !is_known {
            this.link.waker.replace(Some(task.waker().clone()));
        }
        let phase = this.link.phase.get();
        if this.link.is_answering() || this.unread.is_some() {
            this.heads = 0;
            return this.read_ahead(task);
        }
        if phase == Phase::Upgraded && this.ahead.is_empty() {
            return Pin::new(&mut this.io).poll_read(task, buffer);
        }
        let most = if phase == Phase::Reading { HEADS_IN_BODY } else { HEADS };
        if this.heads >= most {
            // the server first handles what it has
            this.heads = 0;
            task.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        if this.ahead.is_empty() {
            let read = Pin::new(&mut this.io).poll_read(task, buffer);
            if read.is_pending() {
                this.heads = 0;
            }
            ready!(read)?;
        } else {
            let length = this.ahead.len().min(buffer.remaining());
            buffer.put_slice(&this.ahead[..length]);
            this.ahead.drain(..length);
        }
        let read = &buffer.filled()[before..];
        let mut given = 0;
        while this.heads < most
            && let Some(end) = end_of_head(&read[given..])
        {
            given += end;
            this.heads += 1;
        }
        if this.heads >= most && given < read.len() {
            this.ahead.splice(..0, read[given..].iter().copied());
            buffer.set_filled(before + given);
        }
        this.link.head.borrow_mut().note_read(&buffer.filled()[before..], given, phase == Phase::Idle);
        if this.ahead.is_empty() && this.ahead.capacity() > READ_AHEAD_BYTES {
            this.ahead = Vec::new();
        }
        this.link.has_read_ahead.set(!this.ahead.is_empty());
        Poll::Ready(Ok(()))
    }
}

/// Returns the length of a text up to and including the first empty line, with which the head of a request ends.
fn end_of_head(text: &[u8]) -> Option<usize> {
    let mut from = 0;
    while let Some(end) = memchr(b'\n', &text[from..]) {
        from += end + 1;
        match &text[from..] {
            [b'\n', ..] => return Some(from + 1),
            [b'\r', b'\n', ..] => return Some(from + 2),
            _ => {}
        }
    }
    None
}

impl<T: AsyncWrite + Unpin> Accepted<T> {
    /// Ends the connection if a head has not arrived in time. The server must have nothing left to write.
    fn limit_head(&mut self, task: &mut Context<'_>) {
        if self.has_ended || self.lingering.is_some() {
            return;
        }
        let Poll::Ready(overdue) = self.link.head.borrow_mut().poll(task) else { return };
        if let Overdue::Head = overdue {
            let date = HttpDate::from(SystemTime::now());
            let refusal = format!(
                "HTTP/1.1 408 Request Timeout\r\ncontent-length: 0\r\nconnection: close\r\ndate: {date}\r\n\r\n"
            );
            // a client that has no room for this does not read its answers
            let _ = Pin::new(&mut self.io).poll_write(task, refusal.as_bytes());
            self.link.close();
        }
        self.has_ended = true;
        task.waker().wake_by_ref();
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Accepted<T> {
    fn poll_write(self: Pin<&mut Self>, task: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.io).poll_write(task, bytes);
        if written.is_ready() {
            if let Some(unread) = &mut this.unread {
                unread.has_moved = true;
            }
            return written;
        }
        let slow = &this.slow;
        let unread = this.unread.get_or_insert_with(|| {
            let timeout = Box::pin(sleep(READ_TIMEOUT));
            Box::new(UnreadAnswer { charge: slow.charge(this.link.client), timeout, has_moved: true })
        });
        if std::mem::take(&mut unread.has_moved) {
            unread.timeout.as_mut().reset(Instant::now() + READ_TIMEOUT);
            if unread.charge.set(bytes.len()).is_err() {
                return Poll::Ready(Err(io::Error::other(
                    "there is no room for an answer that the client does not read",
                )));
            }
        }
        let is_late = !this.link.is_streaming() && unread.timeout.as_mut().poll(task).is_ready();
        if is_late || unread.charge.poll_gone(task).is_ready() {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read its answer")));
        }
        Poll::Pending
    }

    fn poll_flush(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        // the server has written all that it had
        if this.unread.take().is_some() && this.link.has_read_ahead.get() {
            task.waker().wake_by_ref();
        }
        this.limit_head(task);
        Pin::new(&mut this.io).poll_flush(task)
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.lingering.is_none() {
            ready!(Pin::new(&mut this.io).poll_shutdown(task))?;
        }
        if this.link.is_closed.get() || this.link.phase.get() == Phase::Upgraded {
            return Poll::Ready(Ok(()));
        }
        this.lingering.get_or_insert_with(|| Box::new(Lingering::new())).poll(&mut this.io, task).map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

    use super::*;

    const REQUEST: &str = "PUT /status/get HTTP/1.1\r\nHost: localhost\r\nContent-Length: 7\r\n\r\n[\"sid\"]";

    /// Returns the connections of a worker that keeps at most `most`, and whose slow clients take at most `bytes` bytes.
    fn links(most: usize, bytes: usize) -> Rc<Links> {
        Links::new(most, Arc::default(), SlowClients::new(bytes))
    }

    /// A connection, and the client at its other end.
    fn connect(links: &Rc<Links>, buffer: usize) -> (Accepted<DuplexStream>, DuplexStream) {
        let (here, there) = duplex(buffer);
        (links.accept(here, None).unwrap(), there)
    }

    /// Reads as actix-web does: until the connection has no more. Returns what was read, and whether the client has hung up.
    async fn read(connection: &mut Accepted<DuplexStream>) -> (String, bool) {
        let mut text = Vec::new();
        let has_ended = poll_fn(|task| {
            loop {
                let mut bytes = [0; 8 << 10];
                let mut buffer = ReadBuf::new(&mut bytes);
                match Pin::new(&mut *connection).poll_read(task, &mut buffer) {
                    Poll::Ready(Ok(())) if buffer.filled().is_empty() => break Poll::Ready(true),
                    Poll::Ready(read) => read.unwrap(),
                    Poll::Pending => break Poll::Ready(false),
                }
                text.extend_from_slice(buffer.filled());
            }
        })
        .await;
        (String::from_utf8(text).unwrap(), has_ended)
    }

    #[tokio::test]
    async fn one_request_at_the_most_is_read_ahead() {
        let links = links(8, 0);
        let (mut connection, mut client) = connect(&links, 1 << 20);
        client.write_all(REQUEST.repeat(100).as_bytes()).await.unwrap();
        let mut all = String::new();
        for _ in 0..100 {
            let (text, has_ended) = read(&mut connection).await;
            assert!(text.matches("PUT").count() <= 2 && !has_ended, "{text}");
            all.push_str(&text);
            let asking = connection.link().begin(BodyLength::Bytes(7));
            asking.complete();
            assert_eq!(read(&mut connection).await, (String::new(), false), "a call is under way");
        }
        assert_eq!(all, REQUEST.repeat(100));
    }

    #[tokio::test]
    async fn a_body_is_read_whatever_it_looks_like() {
        let links = links(8, 0);
        let (mut connection, mut client) = connect(&links, 1 << 20);
        let body = "\r\n\r\n".repeat(10_000);
        client.write_all(body.as_bytes()).await.unwrap();
        let _asking = connection.link().begin(BodyLength::Bytes(7));
        let mut all = String::new();
        while all.len() < body.len() {
            all.push_str(&read(&mut connection).await.0);
        }
        assert_eq!(all, body);
    }

    #[tokio::test]
    async fn the_end_of_a_client_is_noticed_while_its_call_is_under_way() {
        let links = links(8, 0);
        for ahead in ["", REQUEST] {
            let (mut connection, mut client) = connect(&links, 1 << 10);
            let asking = connection.link().begin(BodyLength::Bytes(7));
            asking.complete();
            client.write_all(ahead.as_bytes()).await.unwrap();
            assert!(!read(&mut connection).await.1);
            drop(client);
            assert!(read(&mut connection).await.1);
        }
    }

    #[tokio::test]
    async fn a_client_that_does_not_read_its_answers_sends_no_more_and_loses_its_connection_when_others_need_room() {
        let links = links(8, 100);
        let (mut connection, mut client) = connect(&links, 10);
        // the client takes ten bytes of fifty
        assert_eq!(connection.write(&[b'x'; 50]).await.unwrap(), 10);
        assert!(connection.write(&[b'x'; 40]).now_or_never().is_none());
        assert_eq!(links.slow.load(), (40, 100));
        client.write_all(b"PUT /s").await.unwrap();
        assert_eq!(read(&mut connection).await, (String::new(), false));

        // another client has less and gets the room
        let other = links.slow.charge(Client::at(Some(([10, 0, 0, 1], 80).into())));
        other.set(30).unwrap();
        assert!(connection.write(&[b'x'; 40]).now_or_never().is_none());
        assert!(other.set(61).is_err(), "it would have more than the first");
        drop(other);

        // it reads on
        client.read_exact(&mut [0; 10]).await.unwrap();
        assert_eq!(connection.write(&[b'x'; 10]).await.unwrap(), 10);
        connection.flush().await.unwrap();
        assert_eq!(links.slow.load().0, 0);
        assert_eq!(read(&mut connection).await.0, "PUT /s");
        // an answer for which there is no room ends the connection
        assert!(connection.write(&[b'x'; 101]).await.is_err());
    }

    #[tokio::test]
    async fn connections_without_a_call_give_way_to_new_ones() {
        let links = links(2, 0);
        let (mut calling, _first) = connect(&links, 10);
        let asking = calling.link().begin(BodyLength::Bytes(7));
        asking.complete();
        let (mut idle, _second) = connect(&links, 10);
        let (third, _third) = connect(&links, 10);
        assert!(read(&mut idle).await.1 && !read(&mut calling).await.1);
        let second = third.link().begin(BodyLength::Bytes(7));
        second.complete();
        assert!(links.accept(duplex(1).0, None).is_none(), "both have a call under way");
        drop((calling, third));
        assert!(links.accept(duplex(1).0, None).is_some());
    }
}
