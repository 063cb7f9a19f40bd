//! [`HttpTransport`]: carries calls over links (`link/`), or as plain requests (`requests.rs`).
//!
//! A node opens a link with its first call on a peer, and keeps it. A tool does so with its first typed message, or with its second call
//! within 20 s, so one that makes a single call has none. Plain requests remain for peers that take no link, and for calls that need no
//! order while their link is silent.

use std::{
    cell::{Cell, OnceCell, RefCell},
    net::IpAddr,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use actix_web::web::Bytes;
use chinwag_actors::{
    link::{Carried, KEPT_LINKS, Links, MOST_LINKS, Manner},
    transport::{ListedLink, Replier, Transport, TransportFuture, Typed},
};
use chinwag_protocol::{
    auth::Keyring,
    call::{Call, CallContext, CallError, ErrorKind, Reply, reply_from_pair},
    host,
    identity::{Nid, NodeAddr},
    link::{Lane, Parcel},
    peer::{self, Outgoing},
    rumor::Ring,
    value::Text,
    wire::{self, Limits},
};
use dns_lookup::{LookupErrorKind, lookup_host};
use futures_util::FutureExt as _;
use lru::LruCache;
use tokio::time::Instant;

use super::{identity::check_answer, requests::Requests, resolve::Resolver, slow::SlowClients, users::Users};
use crate::{keys::Keys, tls::Tls};

#[cfg(feature = "tls")]
use crate::tls::{TlsError, TlsFiles};

/// Within what time the second call of a tool opens a link, and how many peers are remembered for that. Both are guesses.
const SOON_AGAIN: Duration = Duration::from_secs(20);
const MAX_MET: usize = MOST_LINKS;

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
    /// How many unused links stay open.
    kept_links: usize,
    /// How long an unused link stays open.
    kept_life: Duration,
    /// Whether the first call opens a link.
    pub(crate) is_eager: bool,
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
        let requests = Requests::new(limits);
        let met = Rc::new(RefCell::new(LruCache::unbounded()));
        HttpTransport {
            requests,
            links: Rc::default(),
            met,
            kept_links: KEPT_LINKS,
            kept_life: Duration::MAX,
            is_eager: false,
        }
    }

    /// Changes how requests are made. The links of a clone stay with the clone.
    fn with(mut self, change: impl FnOnce(&mut Requests)) -> HttpTransport {
        change(&mut self.requests);
        HttpTransport { links: Rc::default(), ..self }
    }

    /// Encrypts all connections with the first of these keys, and calls only nodes that know it. Default: no secret.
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

    /// Calls the listeners of all users of this machine. Default: without a secret or TLS, nothing is sent to a listener on this machine
    /// that belongs neither to this process's user nor to root. Only Linux can tell.
    ///
    /// ```
    /// use chinwag::{HttpTransport, Limits};
    /// # actix_web::rt::System::new().block_on(async {
    /// let transport = HttpTransport::new(Limits::default()).all_users();
    /// # drop(transport);
    /// # });
    /// ```
    #[must_use]
    pub fn all_users(self) -> HttpTransport {
        self.calling(Users::All)
    }

    /// Calls the listeners of these users of this machine.
    pub(crate) fn calling(self, users: Users) -> HttpTransport {
        self.with(|requests| requests.dialer.users = Rc::new(Cell::new(Some(users))))
    }

    /// Encrypts the connections with the keys of a node, if it has any.
    #[must_use]
    pub(crate) fn with_keys(self, keys: Option<Arc<Keys>>) -> HttpTransport {
        self.with(|requests| requests.dialer.keys = keys)
    }

    /// Makes plain requests to peers without a secret at these addresses.
    pub(crate) fn admitting(self, addresses: &[IpAddr]) -> HttpTransport {
        self.with(|requests| requests.dialer.admitted = addresses.into())
    }

    /// Opens a link with the first call on each peer, as nodes do. `kept_links` replaces the default number of unused links.
    pub(crate) fn of_node(self, kept_links: Option<usize>) -> HttpTransport {
        HttpTransport { is_eager: true, kept_links: kept_links.unwrap_or(KEPT_LINKS), ..self }
    }

    /// Shares the addresses of names with the other transports of a node.
    pub(crate) fn resolving(self, resolver: Resolver) -> HttpTransport {
        self.with(|requests| requests.dialer.resolver = resolver)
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
        self.with(|requests| requests.dialer.tls = tls)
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

    /// Sets how long a link stays open after its last call. Default: until there are too many.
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

    /// What makes the plain requests.
    pub(super) fn requests(&self) -> &Requests {
        &self.requests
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
        self.links().is_usable(to)
    }

    /// Makes a call in plain JSON, as `curl` would. That holds several times as much data in a message as the form that nodes use, but no
    /// functions, dates or cycles. Nodes of the JavaScript reference do not take it.
    ///
    /// # Errors
    /// Those of a call.
    ///
    /// ```
    /// use chinwag::{Call, Gid, HttpTransport, Limits, Node};
    /// # actix_web::rt::System::new().block_on(async {
    /// # let node = Node::builder().port(0).start().await?;
    /// let call = Call::new(Gid::local(), "status", "get", vec!["sid".into()]);
    /// let sid = HttpTransport::new(Limits::default()).call_plain(node.addr(), &call).await?.into_value();
    /// assert_eq!(sid.as_str(), Some(node.sid().as_str()));
    /// # node.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn call_plain(&self, to: &NodeAddr, call: &Call) -> Reply {
        let body = wire::encode_plain_within(&call.arguments.clone().into(), self.requests.bounds.limits.written)
            .map_err(|why| CallError::unwritten_arguments(format_args!("{call} of {to}"), &why))?;
        self.requests.call(to, call, &body.into(), Instant::now() + call.context.time_left).await.0
    }

    fn links(&self) -> &Links<Requests> {
        self.links.get_or_init(|| {
            // the connections that the node accepts may take three quarters of the files
            let files = crate::files::most_open().unwrap_or(usize::MAX);
            let kept = (self.kept_links.min(files / 8), self.kept_life);
            Links::new(self.requests.clone(), self.requests.bounds.limits.for_transfers().bytes, rand::random(), kept)
                .limited_to(files / 6)
        })
    }

    /// Makes a call with values.
    fn make(&self, to: &NodeAddr, call: Call, is_kept: bool) -> TransportFuture<Reply> {
        let deadline = Instant::now() + call.context.time_left;
        let transport = self.clone();
        let to = to.clone();
        Box::pin(async move {
            let links = transport.links();
            let (body, _held) = transport.requests.body(&to, &call)?;
            if transport.is_eager || links.is_usable(&to) {
                let write = || Ok(Parcel::of_values(&call, body.clone()));
                let manner = if call.is_repeatable() { Manner::Repeatable } else { Manner::Once };
                if let Carried::Answered(answer, identity) = links.carry(&to, (deadline, manner), write).await? {
                    let (error, value) = transport.requests.read(&to, &call, answer.into(), identity.as_ref()).await?;
                    return reply_from_pair(error, value);
                }
            }
            // in a box, because most calls do not need the memory
            Box::pin(transport.request(&to, &call, &body, deadline, is_kept)).await
        })
    }

    /// Makes a call as a plain request. A tool opens a link beside it, if the peer is watched or was called a moment ago.
    async fn request(&self, to: &NodeAddr, call: &Call, body: &Bytes, deadline: Instant, is_kept: bool) -> Reply {
        let peer = (Text::from(to.ip()), to.port());
        let may_open = !self.is_eager && !call.is_protocol();
        if may_open && self.met.borrow().peek(&peer).is_some_and(|met| met.elapsed() < SOON_AGAIN) {
            self.links().open(to);
        }
        let (reply, is_chinwag) = self.requests.call(to, call, body, deadline).await;
        if is_chinwag && is_kept {
            self.links().open(to);
        } else if is_chinwag && may_open {
            let mut met = self.met.borrow_mut();
            met.put(peer, Instant::now());
            if met.len() > MAX_MET {
                met.pop_lru();
            }
        } else if !is_chinwag && reply.is_ok() {
            self.links().note_unsupported(to);
        }
        reply
    }

    /// Makes a request of gossip or membership. Returns `None` if it has left as a notice.
    async fn tell(self, to: NodeAddr, request: Outgoing, time_left: Duration, manner: Manner) -> Option<peer::Reply> {
        let deadline = Instant::now() + time_left;
        let method = request.request().method();
        let links = self.links();
        let mut held = None;
        if self.is_eager || links.is_usable(&to) {
            let write = || {
                request.parcel().map_or_else(
                    || {
                        let call = request.call();
                        let (body, charge) = self.requests.body(&to, &call)?;
                        held = Some(charge);
                        Ok(Parcel::of_values(&call, body))
                    },
                    Ok,
                )
            };
            match links.carry(&to, (deadline, manner), write).await {
                Ok(Carried::Sent) => return None,
                Ok(Carried::Answered(answer, identity)) if held.is_none() => {
                    let reply = method.read_packed_reply(Ok(answer.into()));
                    if let (Ok(answer), Some(identity)) = (&reply, &identity)
                        && let Err(why) = check_answer(identity, answer)
                    {
                        return Some(Err(CallError::new(ErrorKind::BadAnswer, format!("{to}: {why}"))));
                    }
                    return Some(reply);
                }
                Ok(Carried::Answered(answer, identity)) => {
                    let pair = self.requests.read(&to, &request.call(), answer.into(), identity.as_ref()).await;
                    return Some(method.read_reply(pair.and_then(|(error, value)| reply_from_pair(error, value))));
                }
                Ok(Carried::NoLink) => drop(held),
                Err(why) => return Some(Err(why)),
            }
        }
        let plain = async {
            let context = CallContext::new(deadline.saturating_duration_since(Instant::now()));
            let call = request.call().within(context);
            let (body, _held) = self.requests.body(&to, &call)?;
            self.request(&to, &call, &body, deadline, request.request().keeps_connection()).await
        };
        Some(method.read_reply(Box::pin(plain).await))
    }
}

impl Transport for HttpTransport {
    fn resolve(&self, host: &str, port: u16) -> TransportFuture<Result<Vec<NodeAddr>, CallError>> {
        let host = host.to_owned();
        let transport = self.clone();
        async move {
            let failed =
                |why: &dyn std::fmt::Display| CallError::other(format!("the name {host} cannot be looked up: {why}"));
            // `localhost` is the node 127.0.0.1, even if a resolver prefers another address
            if host::canonical(&host).parse::<IpAddr>().is_ok() {
                return Ok(vec![NodeAddr::new(host, port)]);
            }
            let name = host.clone();
            let found = tokio::task::spawn_blocking(move || lookup_host(&name).map(Vec::from_iter)).await;
            let found = found.map_err(|why| failed(&why))?.map_err(|why| match why.kind() {
                LookupErrorKind::NoName | LookupErrorKind::NoData => {
                    CallError::new(ErrorKind::Unreachable, format!("the name {host} stands for no address: {why}"))
                }
                _ => failed(&why),
            })?;
            let mut nodes: Vec<NodeAddr> = Vec::new();
            for address in found {
                let node = NodeAddr::new(address.to_string(), port);
                if !nodes.contains(&node) {
                    nodes.push(node);
                }
            }
            transport.resolved(&host, &nodes);
            Ok(nodes)
        }
        .boxed_local()
    }

    #[cfg(feature = "tls")]
    fn resolved(&self, host: &str, nodes: &[NodeAddr]) {
        if let Some(tls) = &self.requests.dialer.tls {
            tls.resolved(host, nodes.iter().map(|node| node.ip().to_owned()));
        }
    }

    fn disconnect(&self, to: &NodeAddr) {
        self.links().close(to);
    }

    fn renew_link(&self, to: &NodeAddr, age: Duration) {
        self.links().renew(to, age);
    }

    fn call(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        self.make(to, call, false)
    }

    fn call_kept(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        self.make(to, call, true)
    }

    fn ask(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<peer::Reply> {
        let manner = Manner::of(&request);
        let asking = self.clone().tell(to.clone(), request, time_left, manner);
        Box::pin(asking.map(|reply| reply.unwrap_or_else(|| Err(CallError::other("a request has left as a notice")))))
    }

    fn notify(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> TransportFuture<Option<peer::Reply>> {
        Box::pin(self.clone().tell(to.clone(), request, time_left, Manner::Notice))
    }

    fn send(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        let length = typed.message.bytes().len();
        let limits = &self.requests.bounds.limits;
        // most messages are short, and need no look at their method
        let most =
            if length <= limits.written { limits.written } else { typed.call.limits_between_nodes(limits).written };
        if length > most {
            let why = format!(
                "{} of {to}: the message has {length} bytes, and a node writes at most {most} (--max-message)",
                typed.call
            );
            return replier.reply(Err(CallError::new(ErrorKind::BadArgument, why)));
        }
        self.links().send(to, typed, replier);
    }

    fn stalled_for(&self, to: &NodeAddr) -> Option<Duration> {
        self.links().stalled_for(to)
    }

    fn is_congested(&self, to: &NodeAddr, lane: Lane) -> bool {
        self.links().is_congested(to, lane)
    }

    fn is_linked(&self, to: &NodeAddr) -> bool {
        self.links().has(to)
    }

    fn linked(&self) -> Option<Rc<Ring<Nid>>> {
        self.is_eager.then(|| self.links().linked())
    }

    fn count_bytes(&self, count: chinwag_actors::transport::CountBytes) {
        self.links().count_bytes(count);
    }

    fn keep_link(&self, to: &NodeAddr) {
        self.links().keep(to);
    }

    fn links(&self) -> Vec<ListedLink> {
        self.links.get().map(Links::list).unwrap_or_default()
    }
}
