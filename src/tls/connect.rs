//! The client's end of a connection.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use actix_web::rt::net::TcpStream;
use chinwag_protocol::{call::ErrorCode, host};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{self, HandshakeKind, client::Resumption, pki_types::ServerName},
};

use super::{
    certificate,
    current::{Tls, TlsCredentials, reason},
    tickets::TicketsOf,
};
use crate::http::{
    connection::{NotAdmitted, Wire},
    identity::Identity,
};

/// A connection to a node whose certificate is for the address that was dialled.
#[derive(Debug)]
pub(crate) struct ClientStream {
    stream: TlsStream<TcpStream>,
    identity: Option<Identity>,
}

impl Tls {
    /// Runs the handshake with the node at this host and port.
    pub(crate) async fn connect(&self, tcp: TcpStream, host: &str, port: u16) -> io::Result<ClientStream> {
        let refused = |why: String| io::Error::other(NotAdmitted { code: ErrorCode::BadCertificate, why });
        // an IPv6 address has brackets in a URL
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| refused(format!("no certificate can be for the host {host:?}")))?;
        let credentials = self.credentials();
        let mut config = credentials.client.clone();
        let tickets =
            TicketsOf { host: host::canonical(host).into_owned(), port, tickets: credentials.tickets.clone() };
        config.resumption = Resumption::store(Arc::new(tickets));
        let stream = TlsConnector::from(Arc::new(config)).connect(name, tcp).await.map_err(explained)?;

        let (_, session) = stream.get_ref();
        let [certificate, intermediates @ ..] = session.peer_certificates().unwrap_or_default() else {
            // this does not happen: the handshake fails without one
            return Err(refused("it presented no certificate".to_owned()));
        };
        if session.handshake_kind() == Some(HandshakeKind::Resumed) {
            credentials.check_server(certificate, intermediates).map_err(|why| refused(reason(&why)))?;
        }
        let check = |host: &str| certificate::check(certificate, host, port, self.uri().map(|uri| &**uri));
        let checked = check(host).or_else(|why| match self.name_of(host) {
            Some(name) => check(&name),
            None => Err(why),
        });
        checked.map_err(refused)?;
        let identity =
            self.peer(session.peer_certificates().unwrap_or_default(), &credentials, TlsCredentials::check_server);
        Ok(ClientStream { stream, identity })
    }
}

/// Returns an error of rustls in other words. The other end has not read a request, if it is about a certificate.
fn explained(why: io::Error) -> io::Error {
    let Some(inner) = why.get_ref().and_then(|why| why.downcast_ref::<rustls::Error>()) else { return why };
    let code = match inner {
        rustls::Error::InvalidMessage(_) => ErrorCode::TlsMismatch,
        _ => ErrorCode::BadCertificate,
    };
    io::Error::new(why.kind(), NotAdmitted { code, why: reason(inner) })
}

impl AsyncRead for ClientStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        // with TLS 1.3, a client learns only here that the server refuses its certificate
        Pin::new(&mut self.stream).poll_read(cx, buf).map_err(explained)
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        // awc drops connections without closing them, and the server would take the end for an attack. There is room for the
        // few bytes of the farewell, unless the connection is broken.
        let _ = Pin::new(&mut self.stream).poll_shutdown(&mut Context::from_waker(Waker::noop()));
    }
}

impl Wire for ClientStream {
    fn tcp(&self) -> &TcpStream {
        self.stream.get_ref().0
    }

    fn identity(&self) -> Option<Identity> {
        self.identity.clone()
    }
}
