//! Opens the connections of a transport, for its links and its plain requests.

use std::{cell::Cell, io, net::IpAddr, rc::Rc, sync::Arc, time::Duration};

use actix_tls::connect::{ConnectError, ConnectInfo, Connection};
use actix_web::{dev::Service, http::Uri, rt::net::TcpStream};
use chinwag_protocol::{
    call::{CallError, ErrorCode},
    identity::NodeAddr,
};
use futures_util::future::LocalBoxFuture;
use tokio::time::timeout;

use super::{
    connection::{Exchange, NotAdmitted, Socket, Wire},
    link::Tunnel,
    resolve::Resolver,
    socket::is_on_this_machine,
    users::{Users, user_of_listener},
};
use crate::{keys::Keys, tls::Tls};

/// How long a plain request waits for its connection, as in awc. A node that is slow to open a tunnel has until the call's deadline.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens connections.
#[derive(Clone, Default)]
pub(super) struct Dialer {
    pub resolver: Resolver,
    pub tls: Option<Tls>,
    /// The keys, the first of which encrypts new connections.
    pub keys: Option<Arc<Keys>>,
    /// The addresses of `--admit`, at which a peer without a secret gets plain requests.
    pub admitted: Rc<[IpAddr]>,
    /// The users of this machine whose listeners are called without keys or TLS, or `None` until the system has been asked.
    pub users: Rc<Cell<Option<Users>>>,
}

impl Dialer {
    /// Opens a connection for plain requests to the node `to`, at the host of a URL. With keys, it is a tunnel.
    async fn connect_for_requests(&self, url: Uri, to: &NodeAddr) -> Result<Box<dyn Wire>, ConnectError> {
        let wire = self.connect_in_time(url.clone()).await?;
        let Some(keys) = &self.keys else { return Ok(wire) };
        let may_be_plain = to.prefix().is_empty() && self.is_admitted(wire.tcp());
        match Tunnel::open(wire, to, keys).await {
            Ok(tunnel) => Ok(Box::new(tunnel)),
            Err(why) if may_be_plain && has_no_secret(&why) => {
                let wire = self.connect_in_time(url).await?;
                // a name can have led elsewhere this time
                if self.is_admitted(wire.tcp()) { Ok(wire) } else { Err(ConnectError::Io(why)) }
            }
            Err(why) => Err(ConnectError::Io(why)),
        }
    }

    async fn connect_in_time(&self, url: Uri) -> Result<Box<dyn Wire>, ConnectError> {
        let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {CONNECT_TIMEOUT:?}"));
        timeout(CONNECT_TIMEOUT, self.connect(url)).await.map_err(|_| ConnectError::Io(late()))?
    }

    /// Whether a connection stays on loopback, and one of its ends is admitted. A reference node that listens at 127.0.0.9 makes its own
    /// calls from 127.0.0.1, as this node does, and that is the address which its owner has admitted.
    fn is_admitted(&self, tcp: &TcpStream) -> bool {
        let (Ok(own), Ok(peer)) = (tcp.local_addr(), tcp.peer_addr()) else { return false };
        let [own, peer] = [own, peer].map(|end| end.ip().to_canonical());
        peer.is_loopback() && (self.admitted.contains(&peer) || self.admitted.contains(&own))
    }

    /// Connects to the host of a URL, with TLS if there is any.
    pub(super) async fn connect(&self, url: Uri) -> Result<Box<dyn Wire>, ConnectError> {
        let (tcp, url) = self.resolver.call(ConnectInfo::new(url)).await?.into_parts();
        // a message must not wait until the one before it is acknowledged
        tcp.set_nodelay(true).map_err(ConnectError::Io)?;
        self.protect(tcp, &url).await.map_err(ConnectError::Io)
    }

    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "only a certificate is checked for a host"))]
    async fn protect(&self, tcp: TcpStream, url: &Uri) -> io::Result<Box<dyn Wire>> {
        match &self.tls {
            None => {
                self.check_listener(&tcp)?;
                Ok(Box::new(tcp))
            }
            #[cfg(feature = "tls")]
            Some(tls) => {
                let host = url.host().unwrap_or_default();
                Ok(Box::new(tls.connect(tcp, host, url.port_u16().unwrap_or_default()).await?))
            }
            #[cfg(not(feature = "tls"))]
            Some(tls) => match *tls {},
        }
    }

    /// Checks that a connection has not reached another user of this machine.
    fn check_listener(&self, tcp: &TcpStream) -> io::Result<()> {
        if self.keys.is_some() || self.users.get().is_some_and(|users| !users.are_limited()) {
            return Ok(());
        }
        let own = tcp.local_addr()?;
        let peer = tcp.peer_addr()?;
        if !is_on_this_machine(own, peer) {
            return Ok(());
        }
        let users = self.users(own.ip())?;
        if !users.are_limited() {
            return Ok(());
        }
        match user_of_listener(peer)? {
            Some(user) if users.include(user) => Ok(()),
            Some(user) => Err(io::Error::other(NotAdmitted {
                code: ErrorCode::OtherUser,
                why: format!(
                    "another user of this machine (id {user}) listens there, so nothing was sent; use another port, a secret \
                     (--secret-file), or --all-users to call the listeners of all users"
                ),
            })),
            None => Err(io::Error::other(
                "its listener has just closed, or is in another network namespace, so nothing was sent; --all-users calls it there",
            )),
        }
    }

    /// Returns the users whose listeners are called. A client asks the system at its first connection on this machine, and again if that
    /// has failed.
    fn users(&self, own: IpAddr) -> io::Result<Users> {
        if let Some(users) = self.users.get() {
            return Ok(users);
        }
        let users = Users::of_this_process(own)?;
        if users == Users::Unknown {
            // other systems never can, so each command would warn there
            let level = if cfg!(target_os = "linux") { log::Level::Warn } else { log::Level::Debug };
            log::log!(
                target: "chinwag::access", level,
                "this system does not say who listens, so a call can reach another user of this machine; --secret-file prevents that"
            );
        }
        self.users.set(Some(users));
        Ok(users)
    }
}

impl Service<ConnectInfo<Uri>> for Dialer {
    type Response = Connection<Uri, Socket>;
    type Error = ConnectError;
    type Future = LocalBoxFuture<'static, Result<Self::Response, Self::Error>>;

    actix_service::always_ready!();

    fn call(&self, to: ConnectInfo<Uri>) -> Self::Future {
        let dialer = self.clone();
        let url = to.request().clone();
        Box::pin(async move {
            let to = Exchange::current_peer().map_err(ConnectError::Io)?;
            let stream = dialer.connect_for_requests(url.clone(), &to).await?;
            Ok(Connection::new(url, Socket::new(stream, &to)))
        })
    }
}

fn has_no_secret(why: &io::Error) -> bool {
    let refusal = why.get_ref().and_then(|why| why.downcast_ref::<CallError>());
    refusal.is_some_and(|refusal| refusal.has_code(ErrorCode::NoSecret))
}
