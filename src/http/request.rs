//! The head of a request to a node.

use std::{io, net::SocketAddr};

use actix_http::{Request, RequestHead};
use actix_web::{
    dev::{AppConfig, ServiceRequest},
    http::{
        Method, Uri,
        header::{CONTENT_LENGTH, HeaderMap, TRANSFER_ENCODING},
    },
};
use chinwag_protocol::{call::Client, wire::Form};

use super::{
    accepted::RequestGuard, heads::BodyLength, identity::Identity, kept::Connection, stated::Stated,
    users::user_of_caller,
};

/// The head of a request, and the connection over which it arrived. A request to the node's own server has another type than one to an
/// application's server; both are read as this.
#[derive(Clone, Copy)]
pub(crate) struct Head<'a> {
    head: &'a RequestHead,
    connection: Option<&'a Connection>,
    /// The server, if it is an application's.
    server: Option<&'a AppConfig>,
}

impl<'a> From<&'a Request> for Head<'a> {
    fn from(request: &'a Request) -> Head<'a> {
        Head { head: request.head(), connection: request.conn_data(), server: None }
    }
}

impl<'a> From<&'a ServiceRequest> for Head<'a> {
    fn from(request: &'a ServiceRequest) -> Head<'a> {
        Head { head: request.request().head(), connection: request.conn_data(), server: Some(request.app_config()) }
    }
}

impl<'a> Head<'a> {
    /// The head as actix-web knows it.
    pub(super) fn inner(self) -> &'a RequestHead {
        self.head
    }

    /// The connection, unless the request came through an application's server that lacks
    /// [`Node::on_connect`](crate::Node::on_connect).
    pub(super) fn connection(self) -> Option<&'a Connection> {
        self.connection
    }

    /// Tells the connection that this request has begun, if the server is the node's own.
    pub(super) fn begin(self) -> Option<RequestGuard> {
        let body = match self.headers().get(CONTENT_LENGTH) {
            Some(length) => BodyLength::Bytes(length.to_str().ok().and_then(|length| length.parse().ok()).unwrap_or(0)),
            None if self.headers().contains_key(TRANSFER_ENCODING) => BodyLength::Chunked,
            None => BodyLength::Bytes(0),
        };
        self.connection?.begin(body)
    }

    /// What the certificate of the client says, if it has one.
    pub(super) fn identity(self) -> Option<&'a Identity> {
        self.connection?.identity()
    }

    /// Whether the request comes from this machine, and not through a proxy that says so.
    pub(super) fn is_local(self, stated: &Stated<'_>) -> bool {
        let tunnel = self.connection.and_then(Connection::tunnel);
        let is_forwarded = stated.is_forwarded || tunnel.is_some_and(|tunnel| tunnel.is_forwarded);
        !is_forwarded && self.peer_addr().is_none_or(|peer| peer.ip().to_canonical().is_loopback())
    }

    /// Returns the user of this machine who has opened the connection. Only a [`Connection`] can remember the answer of the system.
    pub(super) fn user(self) -> io::Result<Option<u32>> {
        if let Some(user) = self.connection.and_then(Connection::user) {
            return Ok(Some(user));
        }
        let Some(peer) = self.peer_addr() else {
            return Err(io::Error::other("a Unix socket needs HttpServer::listen_uds and Node::on_connect"));
        };
        let own = match self.connection.and_then(Connection::socket) {
            Some(socket) => socket.with(peer, |socket| socket.local_addr()).and_then(|own| own.as_socket()),
            None => self.server.map(AppConfig::local_addr),
        };
        let Some(own) = own else { return Ok(None) };
        // a guess would not do, because two users can connect from one port to two addresses
        if own.ip().is_unspecified() {
            return Err(io::Error::other(
                "the application's server listens at every address, and lacks Node::on_connect",
            ));
        }
        let user = user_of_caller(peer, own)?;
        if let (Some(connection), Some(user)) = (self.connection, user) {
            connection.set_user(user);
        }
        Ok(user)
    }

    /// The client at the other end of the connection, if it has proved who it is.
    pub(super) fn proven(self) -> Option<Client> {
        self.identity().map(|identity| identity.client())
    }

    /// The client at the other end of the connection.
    pub(super) fn client(self) -> Client {
        self.proven().unwrap_or_else(|| Client::at(self.peer_addr()))
    }

    pub(super) fn method(self) -> &'a Method {
        &self.head.method
    }

    /// Whether the request only reads a page. actix-http leaves out the body of the response to `HEAD`.
    pub(super) fn is_read(self) -> bool {
        matches!(*self.method(), Method::GET | Method::HEAD)
    }

    /// Whether the request makes a call. Nodes send `PUT`. Others should send `POST`, which proxies do not repeat.
    pub(super) fn is_call(self, prefix: &str) -> bool {
        match *self.method() {
            Method::PUT => true,
            Method::POST => !is_of_dashboard(self.path().strip_prefix(prefix).unwrap_or_default()),
            _ => false,
        }
    }

    /// The form of a refusal that comes before the body. Nodes of the JavaScript reference send `PUT`, and read only the typed form.
    pub(super) fn form(self) -> Form {
        if self.method() == Method::PUT { Form::Typed } else { Form::Plain }
    }

    pub(super) fn uri(self) -> &'a Uri {
        &self.head.uri
    }

    pub(super) fn path(self) -> &'a str {
        self.head.uri.path()
    }

    pub(super) fn headers(self) -> &'a HeaderMap {
        &self.head.headers
    }

    /// The address at the other end of the connection.
    pub(super) fn peer_addr(self) -> Option<SocketAddr> {
        self.head.peer_addr
    }
}

/// Whether the dashboard takes a `POST` to this path. A group with the name `dashboard` can still be called.
fn is_of_dashboard(path: &str) -> bool {
    let relayed = path.strip_prefix("/dashboard/on/");
    ["/dashboard/session", "/dashboard/session/end"].contains(&path) || relayed.is_some_and(|call| call.contains('/'))
}
