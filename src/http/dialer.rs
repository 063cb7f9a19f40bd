//! Opens the connections of a transport, for its links and its plain requests.

use std::{cell::Cell, io, rc::Rc};

use actix_tls::connect::{ConnectError, ConnectInfo};
use actix_web::{dev::Service as _, http::Uri, rt::net::TcpStream};
use chinwag_protocol::call::ErrorCode;

use super::{
    connection::{NotAdmitted, Wire},
    resolve::Resolver,
    socket::is_on_this_machine,
    users::{Users, user_of_listener},
};
use crate::tls::Tls;

/// Opens connections.
#[derive(Clone, Default)]
pub(super) struct Dialer {
    pub resolver: Resolver,
    pub tls: Option<Tls>,
    /// The users of this machine whose listeners are called without TLS, or `None` until the system has been asked.
    pub users: Rc<Cell<Option<Users>>>,
}

impl Dialer {
    /// Connects to the host of a URL.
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
        if self.users.get() == Some(Users::All) {
            return Ok(());
        }
        let own = tcp.local_addr()?;
        let peer = tcp.peer_addr()?;
        if !is_on_this_machine(own, peer) {
            return Ok(());
        }
        let users = match self.users.get() {
            Some(users) => users,
            None => Users::of_this_process(own.ip())?,
        };
        self.users.set(Some(users));
        if users == Users::All {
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
}
