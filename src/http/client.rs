//! The HTTP client: a [`Transport`] that carries calls as HTTP requests.
//!
//! The bounds of awc are switched off: its connection limit spans all hosts, and its timer stops at the head of the answer.
//! Instead, the actor that sends the calls bounds those to each peer, and the call's deadline bounds the whole exchange, from
//! connecting to the last byte. The client closes an idle connection before a server of this crate would, so that no server
//! closes a connection on which a request is being sent.
//!
//! awc closes the idle connections to a peer only when that peer is called again, so connections to a peer that is never called
//! again would stay open. Connections are therefore kept in a pool that is dropped after a while
//! ([`HttpTransport::pool_life`]), with its idle connections; those in use go on until their calls have ended.
//!
//! A server may close an idle connection sooner. If it says when (`Keep-Alive: timeout=5`, as Node.js does), the client does not
//! use the connection in the last second before that. If the server closes the connection while a request is being sent, a
//! call that is [repeatable](Call::is_repeatable) is sent again, once, over a fresh connection. Any other call is
//! `Interrupted`, because it may have been performed.
//!
//! [`call_kept`](Transport::call_kept) has connections of its own, one to each of at most
//! [`MOST_KEPT`](HttpTransport::MOST_KEPT) peers. Such a connection ends only when the peer has not been called this way for a
//! minute.
//!
//! A peer that is called often is called over a stream (`stream/`), except for calls with long arguments.
//!
//! A transport with a secret signs its requests (`signer.rs`). A node that refuses one with a challenge has not performed it, and gets
//! it again.

use std::{
    cell::{Cell, RefCell},
    io,
    net::{IpAddr, ToSocketAddrs},
    num::NonZeroUsize,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use actix_web::{
    error::ParseError,
    http::header::{CONTENT_LENGTH, HeaderMap, HeaderValue},
    web::Bytes,
};
use awc::{
    FrozenClientRequest,
    error::{ConnectError, FreezeRequestError, SendRequestError},
};
use chinwag_actors::transport::{Transport, TransportFuture};
use chinwag_protocol::{
    auth::Keyring,
    call::{Call, CallError, ErrorKind, Reply, Rights, reply_from_pair},
    host,
    identity::NodeAddr,
    value::{Value, memory_bytes},
    wire::{self, Limits},
};
use futures_util::FutureExt as _;
use lru::LruCache;
use tokio::time::{Instant, timeout_at};

use super::{
    DEADLINE, DEPTH, REQUEST, RIGHTS, TRACE,
    answers::{AnswerBytes, PeerBounds},
    connection::{Exchange, NotAdmitted},
    decoding::are_short,
    identity::{Identity, check_answerer},
    pool::Pool,
    response::LARGE,
    signer::{self, Signer},
    slow::{Charge, SlowClients},
    stream::{CallStream, Failed, Peer, Streams},
};
#[cfg(feature = "tls")]
use crate::tls::{TlsError, TlsFiles};
use crate::{keys::Keys, tls::Tls};

/// How long an unused connection is kept. Shorter than the server's [`KEEP_ALIVE`](super::state::KEEP_ALIVE).
const IDLE: Duration = Duration::from_secs(20);

/// How long a pool of connections is used, from its first call on. With 30 s, a peer that is called all the time gets a new
/// connection twice a minute, and an unused connection is closed within a minute.
const POOL: Duration = Duration::from_secs(30);

/// How many heads of requests are kept. Each takes about 1.3 kB. This is a guess at how many methods, times peers, a busy node
/// calls over and over.
const HEADS: NonZeroUsize = NonZeroUsize::new(64).unwrap();

/// How long an unused kept connection stays open. Shorter than the server's [`KEEP_ALIVE`](super::state::KEEP_ALIVE), and
/// several times as long as the time between two probes of a peer.
const KEPT: Duration = Duration::from_secs(60);

/// How many heads of requests are kept with each kept connection, which carries one or two methods.
const KEPT_HEADS: NonZeroUsize = NonZeroUsize::new(2).unwrap();

/// Carries calls as HTTP requests. It is made on the thread that uses it.
///
/// ```
/// use chinwag::{Call, Gid, HttpTransport, Limits, Node, actors::transport::Transport};
/// # actix_web::rt::System::new().block_on(async {
/// # let node = Node::builder().port(0).start().await?;
/// let transport = HttpTransport::new(Limits::default());
/// let call = Call::new(Gid::local(), "status", "get", vec!["sid".into()]);
/// let sid = transport.call(node.addr(), call).await?.into_value();
/// assert_eq!(sid.as_str(), Some(node.sid().as_str()));
/// # node.stop().await;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct HttpTransport {
    /// The pool in use, or `None` if no peer has been called for a while.
    pool: Rc<RefCell<Option<Pool>>>,
    /// How long a pool is used.
    life: Duration,
    kept: Rc<RefCell<LruCache<Peer, Kept>>>,
    /// How long an unused kept connection stays open.
    kept_life: Duration,
    bounds: Rc<PeerBounds>,
    signer: Option<Rc<Signer>>,
    tls: Option<Tls>,
    streams: Rc<Streams>,
}

/// The connection that is kept open to one peer. It has a client of its own, because awc can only close all idle connections of
/// a client at once.
struct Kept {
    pool: Pool,
    used: Instant,
    under_way: Rc<Cell<bool>>,
}

/// The turn of a call on a kept connection.
struct Turn(Rc<Cell<bool>>);

impl Drop for Turn {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

impl HttpTransport {
    /// The number of peers to which a transport keeps a connection for [`call_kept`](Transport::call_kept). The connection that
    /// was used least recently makes room for the next. This is a guess: several times as many peers as a node watches this
    /// way.
    pub const MOST_KEPT: usize = 32;

    /// Returns a transport with connections of its own. The limits bound the requests that it writes and the answers that
    /// it reads.
    ///
    /// ```
    /// use chinwag::{HttpTransport, Limits};
    /// # actix_web::rt::System::new().block_on(async {
    /// let transport = HttpTransport::new(Limits::default());
    /// # drop(transport);
    /// # });
    /// ```
    pub fn new(limits: Limits) -> HttpTransport {
        let kept = Rc::new(RefCell::new(LruCache::unbounded()));
        let bounds = Rc::new(PeerBounds { memory: SlowClients::within(&limits), limits });
        HttpTransport {
            pool: Rc::default(),
            life: POOL,
            kept,
            kept_life: KEPT,
            bounds,
            signer: None,
            tls: None,
            streams: Rc::default(),
        }
    }

    /// Signs the requests with the first of these keys. Default: requests are not signed.
    ///
    /// ```
    /// use chinwag::{HttpTransport, Limits, protocol::auth::{KeyRole, Keyring}};
    /// # actix_web::rt::System::new().block_on(async {
    /// let ring = Keyring::parse("c0ffee00c0ffee00c0ffee00", KeyRole::Cluster)?;
    /// let transport = HttpTransport::new(Limits::default()).signed(ring);
    /// # drop(transport);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn signed(self, ring: Keyring) -> HttpTransport {
        self.with_keys(Some(Arc::new(Keys::new(ring))))
    }

    /// Signs the requests with the keys of a node, if it has any.
    #[must_use]
    pub(crate) fn with_keys(self, keys: Option<Arc<Keys>>) -> HttpTransport {
        HttpTransport { signer: keys.map(|keys| Rc::new(Signer::new(keys))), ..self }
    }

    /// Shares the memory for large messages with the other transports of a node.
    #[must_use]
    pub(crate) fn sharing(mut self, memory: Arc<SlowClients>) -> HttpTransport {
        Rc::make_mut(&mut self.bounds).memory = memory;
        self
    }

    /// Makes all connections with TLS, as these files say. Default: plain connections.
    ///
    /// # Errors
    /// [`TlsError`], which names the file that cannot be used.
    ///
    /// ```no_run
    /// use chinwag::{HttpTransport, Limits, TlsFiles};
    /// # actix_web::rt::System::new().block_on(async {
    /// let files = TlsFiles::new("tool.pem", "tool.key", "authorities.pem");
    /// let transport = HttpTransport::new(Limits::default()).tls(&files)?;
    /// # drop(transport);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[cfg(feature = "tls")]
    pub fn tls(self, files: &TlsFiles) -> Result<HttpTransport, TlsError> {
        Ok(self.secured(Some(Tls::open(files)?)))
    }

    /// Makes all connections with TLS, if there is any.
    #[must_use]
    pub(crate) fn secured(self, tls: Option<Tls>) -> HttpTransport {
        HttpTransport { tls, ..self }
    }

    /// Sets how long connections are used. Default: 30 s.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag::{HttpTransport, Limits};
    /// # actix_web::rt::System::new().block_on(async {
    /// let transport = HttpTransport::new(Limits::default()).pool_life(Duration::from_secs(5));
    /// # drop(transport);
    /// # });
    /// ```
    #[must_use]
    pub fn pool_life(self, life: Duration) -> HttpTransport {
        HttpTransport { life, ..self }
    }

    /// Sets how long an unused kept connection stays open. A server keeps it for 75 s. Default: 60 s.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag::{HttpTransport, Limits};
    /// # actix_web::rt::System::new().block_on(async {
    /// let transport = HttpTransport::new(Limits::default()).kept_life(Duration::from_secs(10));
    /// # drop(transport);
    /// # });
    /// ```
    #[must_use]
    pub fn kept_life(self, kept_life: Duration) -> HttpTransport {
        HttpTransport { kept_life, ..self }
    }

    /// Opens a stream to a peer after this many calls within half a minute. A stream carries many calls at a time, and each of
    /// them costs less than an HTTP request. Default: 32.
    ///
    /// ```
    /// use chinwag::{HttpTransport, Limits};
    /// # actix_web::rt::System::new().block_on(async {
    /// // a stream from the first call on
    /// let transport = HttpTransport::new(Limits::default()).streams_after(0);
    /// # drop(transport);
    /// # });
    /// ```
    #[must_use]
    pub fn streams_after(self, calls: u32) -> HttpTransport {
        HttpTransport { streams: Rc::new(Streams::new(calls)), ..self }
    }

    /// Whether the next call on this peer goes over a stream, unless it has long arguments.
    ///
    /// ```
    /// use chinwag::{HttpTransport, Limits, NodeAddr};
    /// # actix_web::rt::System::new().block_on(async {
    /// let transport = HttpTransport::new(Limits::default());
    /// assert!(!transport.has_stream_to(&NodeAddr::new("127.0.0.1", 8080)));
    /// # });
    /// ```
    pub fn has_stream_to(&self, to: &NodeAddr) -> bool {
        self.streams.has(&(to.ip().into(), to.port()))
    }

    /// A client with connections of its own.
    pub(super) fn client(&self) -> awc::Client {
        Pool::new(self.tls.as_ref(), IDLE, POOL, HEADS).client
    }

    /// What signs the requests, if there is a secret.
    pub(super) fn signer(&self) -> Option<&Rc<Signer>> {
        self.signer.as_ref()
    }

    fn head(&self, to: &NodeAddr, call: &Call) -> Result<FrozenClientRequest, FreezeRequestError> {
        let mut pool = self.pool.borrow_mut();
        let used = pool.get_or_insert_with(|| {
            let (left, life) = (Rc::downgrade(&self.pool), self.life);
            actix_web::rt::spawn(async move {
                tokio::time::sleep(life).await;
                // a transport that is gone has no pool
                if let Some(pool) = left.upgrade() {
                    pool.take();
                }
            });
            Pool::new(self.tls.as_ref(), IDLE, POOL, HEADS)
        });
        used.head(to, call)
    }

    /// Returns the head of a call on the kept connection to a peer, and the turn on that connection. `None` while another call is
    /// under way on it.
    fn kept_head(&self, to: &NodeAddr, call: &Call) -> Result<Option<(FrozenClientRequest, Turn)>, FreezeRequestError> {
        let mut peers = self.kept.borrow_mut();
        if peers.is_empty() {
            self.close_unused();
        }
        let peer = (to.ip().into(), to.port());
        if !peers.contains(&peer) && peers.len() >= HttpTransport::MOST_KEPT {
            peers.pop_lru();
        }
        let kept = peers.get_or_insert_mut(peer, || Kept {
            // a connection that is in use is kept however old it is
            pool: Pool::new(self.tls.as_ref(), self.kept_life, Duration::MAX, KEPT_HEADS),
            used: Instant::now(),
            under_way: Rc::default(),
        });
        kept.used = Instant::now();
        if kept.under_way.get() {
            return Ok(None);
        }
        let head = kept.pool.head(to, call)?;
        kept.under_way.set(true);
        Ok(Some((head, Turn(kept.under_way.clone()))))
    }

    /// Starts a task that closes unused kept connections, until there are no kept connections.
    fn close_unused(&self) {
        let (kept, life) = (Rc::downgrade(&self.kept), self.kept_life);
        actix_web::rt::spawn(async move {
            let mut wake = Instant::now() + life;
            loop {
                tokio::time::sleep_until(wake).await;
                // a transport that is gone has no connections
                let Some(peers) = kept.upgrade() else { return };
                let mut peers = peers.borrow_mut();
                let now = Instant::now();
                loop {
                    match peers.peek_lru().map(|(_, peer)| peer.used + life) {
                        None => return,
                        Some(end) if end <= now => drop(peers.pop_lru()),
                        Some(end) => {
                            wake = end;
                            break;
                        }
                    }
                }
            }
        });
    }

    /// Makes a call with this head. A repeatable call is made again if its connection had been idle and ended before any of the
    /// answer arrived.
    async fn exchange(
        &self,
        to: &NodeAddr,
        call: &Call,
        head: &FrozenClientRequest,
        body: &Bytes,
        deadline: Instant,
    ) -> Reply {
        let exchange = Exchange::new(false);
        let reply = exchange.run(self.attempt(&exchange, to, call, head, body, deadline)).await;
        match reply {
            Err(why) if exchange.is_unanswered_after_idle() && call.is_repeatable() => {
                let id = call.context.request.as_deref().unwrap_or("-");
                log::debug!(
                    target: "chinwag::http", request = id, peer:% = to, cause:% = why;
                    "{id}: {call} is sent again to {to}: {why}"
                );
                let again = Exchange::new(true);
                again.run(self.attempt(&again, to, call, head, body, deadline)).await
            }
            reply => reply,
        }
    }

    async fn attempt(
        &self,
        exchange: &Exchange,
        to: &NodeAddr,
        call: &Call,
        head: &FrozenClientRequest,
        body: &Bytes,
        deadline: Instant,
    ) -> Reply {
        let (signer, headers) = (self.signer.as_deref(), || headers(call, deadline));
        let sending = signer::send(signer, exchange, to, head, headers, body, self.bounds.limits.bytes);
        let mut response = sending.await.map_err(|why| refused(to, &why))?;
        let announced = response.headers().get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        let answer = AnswerBytes::read(&mut response, announced, to, &self.bounds).await?;
        exchange.complete(response.headers());
        let (error, value) = self.read(to, call, answer, exchange.identity().as_ref()).await.map_err(|mut error| {
            if !response.status().is_success() {
                error.message = format!("{} ({})", error.message, response.status());
            }
            error
        })?;
        // if there was no call, an object is not a group's errors by member but one error in plain form
        if !response.status().is_success() && !error.is_nullish() {
            return Err(CallError::from_value(error));
        }
        reply_from_pair(error, value)
    }

    /// Returns the arguments of a call as bytes. A large request of gossip is charged to its peer, because no caller is charged for it.
    fn body(&self, to: &NodeAddr, call: &Call) -> Result<(Bytes, Option<Charge>), CallError> {
        let body = wire::encode_arguments(&call.arguments, &self.bounds.limits)
            .map_err(|why| CallError::unwritten_arguments(format_args!("{call} of {to}"), &why))?;
        let bytes = if call.is_protocol() { body.len().max(memory_bytes(&call.arguments)) } else { 0 };
        let charge = (bytes > LARGE).then(|| self.bounds.charge(to));
        let busy =
            |_| CallError::new(ErrorKind::Busy, format!("this node has no room for another large request to {to}"));
        charge.iter().try_for_each(|charge| charge.settle(bytes)).map_err(busy)?;
        Ok((body.into(), charge))
    }

    /// Reads the answer to a call.
    async fn read(
        &self,
        to: &NodeAddr,
        call: &Call,
        answer: AnswerBytes,
        identity: Option<&Identity>,
    ) -> Result<(Value, Value), CallError> {
        let (error, value) = answer.decode(to, &self.bounds).await?;
        if let Some(identity) = identity {
            check_answerer(identity, call, &value)
                .map_err(|why| CallError::new(ErrorKind::BadAnswer, format!("{to}: {why}")))?;
        }
        Ok((error, value))
    }

    /// Makes a call over the stream to its peer. Returns `None` if there is no stream, or if the call can be made by HTTP instead.
    async fn stream(&self, to: &NodeAddr, call: &Call, body: &Bytes, deadline: Instant) -> Option<Reply> {
        let stream = self.streams.to((to.ip().into(), to.port()), || {
            CallStream::open(self.client(), to.clone(), self.signer.clone(), self.bounds.clone())
        })?;
        if !are_short(&call.arguments, body.len()) || stream.is_full() {
            return None;
        }
        let before = stream.arrived();
        let answer = match timeout_at(deadline, stream.call(call, body)).await {
            Err(_) => {
                // the peer may be gone, or the network between; a new connection finds out sooner than this one
                if stream.arrived() == before {
                    stream.retire();
                }
                return Some(Err(late(to, call)));
            }
            Ok(answer) => answer,
        };
        match answer {
            Err(Failed::Broken) if call.is_repeatable() => None,
            Err(Failed::Broken) => Some(Err(CallError::new(
                ErrorKind::Interrupted,
                format!("{to}: the connection ended before the answer"),
            ))),
            Err(Failed::Unread(why)) => Some(Err(why)),
            Ok(bytes) => {
                let reply = self
                    .read(to, call, bytes, stream.identity())
                    .await
                    .and_then(|(error, value)| reply_from_pair(error, value));
                if reply.as_ref().is_err_and(|error| error.kind == ErrorKind::Unauthorized) {
                    // the peer did not perform the call; repeat it over HTTP, where the peer answers with a challenge
                    stream.retire();
                    return None;
                }
                Some(reply)
            }
        }
    }
}

impl Transport for HttpTransport {
    fn resolve(&self, host: &str, port: u16) -> TransportFuture<Result<Vec<NodeAddr>, CallError>> {
        let host = host.to_owned();
        #[cfg(feature = "tls")]
        let tls = self.tls.clone();
        async move {
            let unknown = |why: &dyn std::fmt::Display| {
                CallError::new(ErrorKind::Unreachable, format!("the name {host} stands for no address: {why}"))
            };
            // `localhost` is the node 127.0.0.1, even if a resolver prefers another address
            if host::canonical(&host).parse::<IpAddr>().is_ok() {
                return Ok(vec![NodeAddr::new(host, port)]);
            }
            let name = host.clone();
            let found = tokio::task::spawn_blocking(move || (name.as_str(), port).to_socket_addrs()).await;
            let found = found.map_err(|why| unknown(&why))?.map_err(|why| unknown(&why))?;
            let mut nodes: Vec<NodeAddr> = Vec::new();
            for address in found {
                let node = NodeAddr::new(address.ip().to_string(), port);
                if !nodes.contains(&node) {
                    nodes.push(node);
                }
            }
            #[cfg(feature = "tls")]
            if let Some(tls) = tls {
                tls.resolved(&host, nodes.iter().map(|node| node.ip().to_owned()));
            }
            Ok(nodes)
        }
        .boxed_local()
    }

    fn call(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        let deadline = Instant::now() + call.context.time_left;
        let (transport, to) = (self.clone(), to.clone());
        async move {
            let (body, _held) = transport.body(&to, &call)?;
            if let Some(reply) = transport.stream(&to, &call, &body, deadline).await {
                return reply;
            }
            let head = transport.head(&to, &call).map_err(|why| unreachable(&to, &why))?;
            let exchange = transport.exchange(&to, &call, &head, &body, deadline);
            timeout_at(deadline, exchange).await.unwrap_or_else(|_| Err(late(&to, &call)))
        }
        .boxed_local()
    }

    /// Makes a call over a connection that stays open for a minute after its last use. If another call is under way on it, this
    /// is an ordinary call, so that it does not wait for the other.
    fn call_kept(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        let deadline = Instant::now() + call.context.time_left;
        let (transport, to) = (self.clone(), to.clone());
        async move {
            let Some((head, _turn)) = transport.kept_head(&to, &call).map_err(|why| unreachable(&to, &why))? else {
                return transport.call(&to, call).await;
            };
            let (body, _held) = transport.body(&to, &call)?;
            let exchange = transport.exchange(&to, &call, &head, &body, deadline);
            timeout_at(deadline, exchange).await.unwrap_or_else(|_| Err(late(&to, &call)))
        }
        .boxed_local()
    }
}

/// The headers that differ between the calls of one method.
fn headers(call: &Call, deadline: Instant) -> HeaderMap {
    let left = deadline.saturating_duration_since(Instant::now());
    let left = u64::try_from(left.as_millis()).unwrap_or(u64::MAX).max(1);
    let mut headers = HeaderMap::with_capacity(4);
    headers.insert(DEADLINE.clone(), HeaderValue::from(left));
    headers.insert(DEPTH.clone(), HeaderValue::from(call.context.depth));
    if let Some(id) = call.context.request.as_deref().and_then(|id| HeaderValue::from_str(id).ok()) {
        headers.insert(REQUEST.clone(), id);
    }
    if let Some(trace) = call.context.trace.and_then(|trace| HeaderValue::from_str(&trace.to_string()).ok()) {
        headers.insert(TRACE.clone(), trace);
    }
    if call.context.rights != Rights::ALL
        && let Ok(rights) = HeaderValue::from_str(&call.context.rights.to_string())
    {
        headers.insert(RIGHTS.clone(), rights);
    }
    headers
}

pub(super) fn unreachable(to: &NodeAddr, why: &FreezeRequestError) -> CallError {
    CallError::new(ErrorKind::Unreachable, format!("{to} is not a valid address of a node: {why}"))
}

fn late(to: &NodeAddr, call: &Call) -> CallError {
    CallError::new(ErrorKind::DeadlineExceeded, format!("{to} did not answer {call} in time"))
}

/// The error of a request that was not answered. Its kind says whether the call may have been performed.
pub(super) fn refused(to: &NodeAddr, why: &SendRequestError) -> CallError {
    let broken = match why {
        SendRequestError::Connect(ConnectError::Io(why)) => Some(why),
        SendRequestError::Response(ParseError::Io(why)) | SendRequestError::Send(why) => Some(why),
        _ => None,
    };
    if let Some(why) = broken.and_then(|why| why.get_ref()?.downcast_ref::<NotAdmitted>()) {
        return CallError::new(ErrorKind::Unreachable, format!("{to}: {why}"));
    }
    let kind = match why {
        SendRequestError::Connect(ConnectError::Disconnected) => ErrorKind::Interrupted,
        SendRequestError::Connect(_) | SendRequestError::Url(_) => ErrorKind::Unreachable,
        SendRequestError::Timeout => ErrorKind::DeadlineExceeded,
        _ => ErrorKind::Interrupted,
    };
    match why {
        SendRequestError::Connect(ConnectError::Io(why)) if why.kind() == io::ErrorKind::ConnectionRefused => {
            CallError::refused(format!("{to}: connection refused"))
        }
        why => CallError::new(kind, format!("{to}: {why}")),
    }
}
