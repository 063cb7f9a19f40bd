//! [`HttpTransport`]: carries calls over links (`link/`), or as plain requests (`requests.rs`).
//!
//! | what | goes |
//! |---|---|
//! | a typed message | over a link, which it opens and waits for, unless the peer takes none |
//! | a call with values; a push, offer or pull of gossip | over a link if one is open; a second one within 20 s opens it |
//! | a probe of a member that watches this node | the same, but the first one opens the link, and keeps it open |
//! | any other request of membership and gossip | over a link if one is open |
//!
//! So a node at rest has links to the few members that watch it, and a tool that makes one call has none.

use std::{
    cell::{OnceCell, RefCell},
    net::{IpAddr, ToSocketAddrs},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_actors::{
    link::{Links, MOST_LINKS},
    transport::{Replier, Transport, TransportFuture, Typed},
};
use chinwag_protocol::{
    auth::Keyring,
    call::{Call, CallContext, CallError, ErrorKind, Reply, reply_from_pair},
    host,
    identity::{Gid, NodeAddr},
    link::{Lane, Parcel},
    peer::{self, Method, Outgoing},
    value::Text,
    wire::Limits,
};
use futures_util::FutureExt as _;
use lru::LruCache;
use tokio::time::Instant;

use super::{requests::Requests, resolve::Resolver, signer::Signer, slow::SlowClients};
use crate::{keys::Keys, tls::Tls};

#[cfg(feature = "tls")]
use crate::tls::{TlsError, TlsFiles};

/// Within what time a second contact opens a link, and how many peers are remembered for that. Both are guesses.
const SOON_AGAIN: Duration = Duration::from_secs(20);
const MOST_MET: usize = MOST_LINKS;

/// How long an unused link stays open that its peer watches. Shorter than the server's [`KEEP_ALIVE`](super::state::KEEP_ALIVE), and
/// several times as long as the time between two probes of a peer.
const KEPT: Duration = Duration::from_secs(60);

/// Carries calls over links between nodes, or as HTTP requests. It is made on the thread that uses it.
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
    requests: Requests,
    /// Made with the first call, when the settings are final.
    links: Rc<OnceCell<Links<Requests>>>,
    /// When chinwag nodes without a link have last answered.
    met: Rc<RefCell<LruCache<(Text, u16), Instant>>>,
    /// How long an unused link stays open that its peer watches.
    kept_life: Duration,
    /// Whether the first call opens a link.
    pub(crate) is_eager: bool,
}

/// When a call opens a link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Opens {
    Never,
    IfFrequent,
    Watched,
}

impl HttpTransport {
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
        let (requests, met) = (Requests::new(limits), Rc::new(RefCell::new(LruCache::unbounded())));
        HttpTransport { requests, links: Rc::default(), met, kept_life: KEPT, is_eager: false }
    }

    /// Changes how requests are made. The links of a clone stay with the clone.
    fn with(mut self, change: impl FnOnce(&mut Requests)) -> HttpTransport {
        change(&mut self.requests);
        HttpTransport { links: Rc::default(), ..self }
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
        self.with(|requests| requests.signer = keys.map(|keys| Rc::new(Signer::new(keys))))
    }

    /// Shares the addresses of names with the other transports of a node.
    pub(crate) fn resolving(self, resolver: Resolver) -> HttpTransport {
        self.with(|requests| requests.resolver = resolver)
    }

    /// Shares the memory for large messages with the other transports of a node.
    #[must_use]
    pub(crate) fn sharing(self, memory: Arc<SlowClients>) -> HttpTransport {
        self.with(|requests| Rc::make_mut(&mut requests.bounds).memory = memory)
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
        self.with(|requests| requests.tls = tls)
    }

    /// Sets how long the connections of plain requests are used. Default: 30 s.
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
        self.with(|requests| requests.life = life)
    }

    /// Sets how long a link stays open after a [`call_kept`](Transport::call_kept). A server keeps it for 75 s. Default: 60 s.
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

    /// A client with connections of its own.
    pub(super) fn client(&self) -> awc::Client {
        self.requests.client()
    }

    /// What signs the requests, if there is a secret.
    pub(super) fn signer(&self) -> Option<&Rc<Signer>> {
        self.requests.signer.as_ref()
    }

    /// Returns whether a link to this peer is open, so that the next call goes over it.
    ///
    /// ```
    /// use chinwag::{HttpTransport, Limits, NodeAddr};
    /// # actix_web::rt::System::new().block_on(async {
    /// let transport = HttpTransport::new(Limits::default());
    /// assert!(!transport.has_link_to(&NodeAddr::new("127.0.0.1", 8080)));
    /// # });
    /// ```
    pub fn has_link_to(&self, to: &NodeAddr) -> bool {
        self.links().usable(to).is_some()
    }

    fn links(&self) -> &Links<Requests> {
        self.links.get_or_init(|| Links::new(self.requests.clone(), self.requests.bounds.limits.bytes))
    }

    /// Makes a call with values.
    fn make(&self, to: &NodeAddr, call: Call, opens: Opens) -> TransportFuture<Reply> {
        let deadline = Instant::now() + call.context.time_left;
        let (transport, to) = (self.clone(), to.clone());
        Box::pin(async move {
            let (body, _held) = transport.requests.body(&to, &call)?;
            let peer = (Text::from(to.ip()), to.port());
            let is_frequent = || {
                transport.is_eager || transport.met.borrow().peek(&peer).is_some_and(|met| met.elapsed() < SOON_AGAIN)
            };
            let identity = transport.links().usable(&to);
            if opens == Opens::Watched && identity.is_some() {
                transport.links().open(&to, Some(transport.kept_life));
            } else if opens == Opens::IfFrequent && identity.is_none() && is_frequent() {
                transport.links().open(&to, None);
            }
            if let Some(identity) = identity {
                let (replier, answer) = Replier::new();
                let mut head = Call::new(call.gid.clone(), call.service.clone(), call.method.clone(), Vec::new())
                    .within(call.context.clone());
                head.context.time_left = deadline.saturating_duration_since(Instant::now());
                transport.links().call(&to, Parcel { call: head, body: body.clone(), is_packed: false }, replier);
                match answer.await {
                    Ok(answer) => {
                        let (error, value) =
                            transport.requests.read(&to, &call, answer.into(), identity.as_ref()).await?;
                        return reply_from_pair(error, value);
                    }
                    Err(why) if needs_request(&why, call.is_repeatable()) => {}
                    Err(why) => return Err(why),
                }
            }
            // in a box, because most calls do not need the memory
            let (reply, is_chinwag) = Box::pin(transport.requests.call(&to, &call, &body, deadline)).await;
            match opens {
                Opens::Watched if is_chinwag => transport.links().open(&to, Some(transport.kept_life)),
                Opens::IfFrequent if is_chinwag => {
                    let mut met = transport.met.borrow_mut();
                    met.put(peer, Instant::now());
                    if met.len() > MOST_MET {
                        met.pop_lru();
                    }
                }
                _ => {}
            }
            reply
        })
    }
}

impl Transport for HttpTransport {
    fn resolve(&self, host: &str, port: u16) -> TransportFuture<Result<Vec<NodeAddr>, CallError>> {
        let host = host.to_owned();
        #[cfg(feature = "tls")]
        let tls = self.requests.tls.clone();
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
        let opens = if call.is_protocol() { Opens::Never } else { Opens::IfFrequent };
        self.make(to, call, opens)
    }

    /// Makes a call, and keeps a link to the peer open for a minute.
    fn call_kept(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        self.make(to, call, Opens::Watched)
    }

    fn ask(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<peer::Reply> {
        let method = request.request().method();
        let opens = match method {
            _ if request.request().keeps_connection() => Opens::Watched,
            Method::Recv | Method::Offer | Method::Pull => Opens::IfFrequent,
            _ => Opens::Never,
        };
        let (transport, to, deadline) = (self.clone(), to.clone(), Instant::now() + time_left);
        Box::pin(async move {
            if let Some(message) = transport.has_link_to(&to).then(|| request.packed()).flatten() {
                let call =
                    Call::new(Gid::local(), "gossip", method.name(), Vec::new()).within(CallContext::new(time_left));
                let (replier, answer) = Replier::new();
                transport.links().call(&to, Parcel { call, body: message.into(), is_packed: true }, replier);
                match answer.await {
                    Err(why) if needs_request(&why, true) => {}
                    answer => return method.read_packed_reply(answer.map(Into::into)),
                }
            }
            let context = CallContext::new(deadline.saturating_duration_since(Instant::now()));
            method.read_reply(transport.make(&to, request.call().within(context), opens).await)
        })
    }

    fn send(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        let (length, most) = (typed.message.bytes().len(), self.requests.bounds.limits.written);
        if length > most {
            let why =
                format!("{} of {to}: the message has {length} bytes, and a node writes at most {most}", typed.call);
            return replier.reply(Err(CallError::new(ErrorKind::BadArgument, why)));
        }
        self.links().send(to, typed, replier);
    }

    fn is_linked(&self, to: &NodeAddr) -> bool {
        self.links().has(to)
    }

    fn flush(&self, to: &NodeAddr, lane: Lane, replier: Replier) {
        self.links().flush(to, lane, replier);
    }
}

/// Whether a call that has failed on a link is made again as a request. Over HTTP, a node also says why it refuses a key.
fn needs_request(why: &CallError, is_repeatable: bool) -> bool {
    why.is_refused_as(&ErrorKind::Unauthorized)
        || is_repeatable && why.kind == ErrorKind::Interrupted && !why.is_answer()
}
