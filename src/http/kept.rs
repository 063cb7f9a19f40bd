//! Connections to this node, and the report of the end of those that a peer keeps open.
//!
//! ```text
//! a peer opens a connection           -> Connection, in the connection's own data
//! ping({from, …, kept: true}) over it -> the connection is the peer's
//! the connection ends                 -> report(node, peer), once
//! ```
//!
//! A process that ends closes all of its sockets, so the end of such a connection is the first sign of it. It is no proof: the
//! peer may have closed a connection that it no longer used. A node that is stopping closes its connections itself, and
//! therefore reports none.

use std::{
    cell::{Cell, RefCell},
    fmt,
    net::{IpAddr, SocketAddr},
    rc::Rc,
    sync::Arc,
};

use chinwag_actors::handle::NodeHandle;
use chinwag_protocol::{
    auth::{KeyId, KeyRole},
    call::Call,
    identity::NodeAddr,
    value::Value,
};

use super::{
    accepted::{Link, RequestGuard},
    heads::BodyLength,
    identity::Identity,
    socket::SocketOf,
    vanishing::{self, SocketTask},
};

/// A closure that is called, on the node's own thread, when a connection that a peer kept open has ended.
pub(crate) struct Report(Box<Reporter>);

type Reporter = dyn Fn(&NodeHandle, NodeAddr) + Send + Sync;

impl Report {
    pub(crate) fn new(report: impl Fn(&NodeHandle, NodeAddr) + Send + Sync + 'static) -> Report {
        Report(Box::new(report))
    }
}

impl fmt::Debug for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Report")
    }
}

/// A connection to this node, as the requests that arrive over it know it. It is dropped when the connection has ended.
pub(crate) struct Connection {
    /// Says how far the node's own server reads ahead. An application's server does not know it.
    link: Option<Rc<Link>>,
    /// Who is at the other end, if a certificate says it.
    identity: Option<Identity>,
    /// The address at which a plain connection arrived, on a node that has bound every address.
    dialled: Option<IpAddr>,
    socket: Option<SocketOf>,
    /// The user of this machine at the other end, once the system has named one.
    user: Cell<Option<u32>>,
    /// Set if the connection is inside a tunnel.
    tunnel: Option<TunnelEntry>,
    /// Set once the connection has carried a stream.
    watch: RefCell<Option<SocketTask>>,
    keeper: Rc<Keeper>,
}

/// What the request that has opened a tunnel says about all requests in it.
#[derive(Clone, Copy)]
pub(super) struct TunnelEntry {
    /// The key that the caller has proved to know.
    pub key: (KeyId, KeyRole),
    pub is_forwarded: bool,
}

/// The peer that keeps a connection open, if one does. Dropping this reports the end of the connection.
pub(super) struct Keeper {
    report: Arc<Report>,
    peer: RefCell<Option<(NodeHandle, NodeAddr)>>,
}

impl Connection {
    /// A new connection, whose end is reported if a peer keeps it open.
    pub(crate) fn new(
        report: &Arc<Report>,
        link: Option<Rc<Link>>,
        identity: Option<Identity>,
        dialled: Option<IpAddr>,
        socket: Option<SocketOf>,
    ) -> Connection {
        Connection {
            link,
            identity,
            dialled,
            socket,
            user: Cell::new(None),
            tunnel: None,
            watch: RefCell::default(),
            keeper: Rc::new(Keeper { report: report.clone(), peer: RefCell::default() }),
        }
    }

    /// The connection inside a tunnel over `outer`, which an application's server may not have reported.
    pub(super) fn in_tunnel(outer: Option<&Connection>, link: Rc<Link>, entry: TunnelEntry) -> Connection {
        let unknown = || Connection::new(&Arc::new(Report::new(|_, _| {})), None, None, None, None);
        let outer = match outer {
            Some(outer) => outer,
            None => &unknown(),
        };
        Connection {
            link: Some(link),
            identity: outer.identity.clone(),
            dialled: outer.dialled,
            socket: outer.socket,
            user: outer.user.clone(),
            tunnel: Some(entry),
            watch: RefCell::default(),
            keeper: outer.keeper.clone(),
        }
    }

    pub(super) fn tunnel(&self) -> Option<TunnelEntry> {
        self.tunnel
    }

    /// Begins with a request whose body has yet to arrive.
    pub(super) fn begin(&self, body: BodyLength) -> Option<RequestGuard> {
        self.link.as_ref().map(|link| link.begin(body))
    }

    /// The node or program at the other end.
    pub(super) fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    pub(super) fn dialled(&self) -> Option<IpAddr> {
        self.dialled
    }

    pub(super) fn socket(&self) -> Option<SocketOf> {
        self.socket
    }

    pub(super) fn user(&self) -> Option<u32> {
        self.user.get()
    }

    pub(crate) fn set_user(&self, user: u32) {
        self.user.set(Some(user));
    }

    /// Ends the connection soon after the network of this client is gone. Returns whether that is possible. A client that does not read
    /// stays while it `is_admitted`.
    pub(super) fn watch(&self, client: Option<SocketAddr>, is_admitted: impl Fn() -> bool + 'static) -> bool {
        let watch = self.socket.zip(client).and_then(|(socket, client)| vanishing::watch(socket, client, is_admitted));
        self.watch.replace(watch);
        self.watch.borrow().is_some()
    }

    pub(super) fn keeper(&self) -> &Rc<Keeper> {
        &self.keeper
    }
}

impl Keeper {
    /// Notes that the peer closes the connection on purpose.
    pub(super) fn forget(&self) {
        self.peer.take();
    }

    /// Records that a peer keeps the connection open. A connection has one keeper, the last peer that said so.
    pub(super) fn keep_for(&self, node: &NodeHandle, peer: NodeAddr) {
        *self.peer.borrow_mut() = Some((node.clone(), peer));
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        if let Some((node, peer)) = self.peer.take()
            && !node.is_stopping()
        {
            (self.report.0)(&node, peer);
        }
    }
}

/// Returns the peer that keeps the connection of a call open: the sender of a `ping` that says so.
pub(super) fn keeper(call: &Call) -> Option<NodeAddr> {
    if !call.is_protocol() || call.method != "ping" {
        return None;
    }
    let stated = call.arguments.first()?.as_object()?;
    if stated.get("kept") != Some(&Value::Boolean(true)) {
        return None;
    }
    NodeAddr::from_value(stated.get("from")?).ok()
}
