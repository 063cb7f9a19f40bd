//! The server's end of a connection.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    collections::BTreeMap,
    io,
    rc::Rc,
    time::{Duration, Instant},
};

use actix_web::rt::net::TcpStream;
use tokio::{sync::oneshot, time::timeout};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{self, HandshakeKind},
    server::TlsStream,
};

use super::current::{Tls, TlsCredentials, reason};
use crate::http::identity::Identity;

/// A connection from a client that has presented a certificate.
pub(crate) type AcceptedTls = TlsStream<TcpStream>;

/// How long a handshake can take. It needs two messages from the client.
const DEADLINE: Duration = Duration::from_secs(3);

/// The number of handshakes under way. A guess: more than there are when all members of a large group connect at once. One takes
/// a few kilobytes.
const MAX_HANDSHAKES: usize = 2_048;

/// How often a refused certificate is logged as a warning.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The handshakes of one worker.
#[derive(Clone)]
pub(crate) struct Handshakes(Rc<AcceptorState>);

struct AcceptorState {
    tls: Tls,
    places: Places,
    warned: Cell<Option<Instant>>,
}

/// The places of handshakes. The oldest makes room for the next, so that clients that stall keep nobody out.
struct Places {
    most: usize,
    next: Cell<u64>,
    /// By their numbers, which rise. Dropping a sender takes a place away.
    taken: RefCell<BTreeMap<u64, oneshot::Sender<()>>>,
}

/// A place, which is free again when it is dropped.
struct HandshakeSlot<'a> {
    places: &'a Places,
    number: u64,
    lost: oneshot::Receiver<()>,
}

impl Places {
    fn new(most: usize) -> Places {
        Places { most, next: Cell::default(), taken: RefCell::default() }
    }

    fn take(&self) -> HandshakeSlot<'_> {
        let (held, lost) = oneshot::channel();
        let number = self.next.replace(self.next.get() + 1);
        let mut taken = self.taken.borrow_mut();
        taken.insert(number, held);
        if taken.len() > self.most {
            taken.pop_first();
        }
        HandshakeSlot { places: self, number, lost }
    }
}

impl Drop for HandshakeSlot<'_> {
    fn drop(&mut self) {
        self.places.taken.borrow_mut().remove(&self.number);
    }
}

impl Tls {
    /// Returns the program at the other end of a connection.
    pub(crate) fn identity(&self, stream: &AcceptedTls) -> Option<Identity> {
        self.peer(stream.get_ref().1.peer_certificates()?, &self.credentials(), TlsCredentials::check_client)
    }

    /// Returns the socket of a connection to an application's server, if that has TLS.
    pub(crate) fn socket_of_any<'a>(&self, connection: &'a dyn Any) -> Option<&'a TcpStream> {
        Some(connection.downcast_ref::<actix_tls::accept::rustls_0_23::TlsStream<TcpStream>>()?.get_ref().0)
    }

    /// Returns the program at the other end of a connection to an application's server, which may have asked for other
    /// certificates than this node, or for none.
    pub(crate) fn identity_of_any(&self, connection: &dyn Any) -> Option<Identity> {
        let stream = connection.downcast_ref::<actix_tls::accept::rustls_0_23::TlsStream<TcpStream>>()?;
        let [certificate, intermediates @ ..] = stream.get_ref().1.peer_certificates()? else { return None };
        if let Err(why) = self.credentials().check_client(certificate, intermediates) {
            log::debug!(
                target: "chinwag::tls", cause:% = reason(&why);
                "a client of the application is no member: {}", reason(&why)
            );
            return None;
        }
        self.identity(stream)
    }
}

impl Handshakes {
    pub(crate) fn new(tls: Tls) -> Handshakes {
        Handshakes(Rc::new(AcceptorState { tls, places: Places::new(MAX_HANDSHAKES), warned: Cell::default() }))
    }

    /// Runs the handshake with a client, which must present a certificate.
    ///
    /// # Errors
    /// Why the client was refused. It has been logged.
    pub(crate) async fn accept(&self, tcp: TcpStream) -> io::Result<AcceptedTls> {
        let client = tcp.peer_addr();
        let accepted = self.perform(tcp).await;
        if let Err(why) = &accepted {
            let shown = client.map_or_else(|_| "a client".to_owned(), |client| client.to_string());
            let inner = why.get_ref().and_then(|why| why.downcast_ref::<rustls::Error>());
            let about_certificate =
                matches!(inner, Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented));
            let why = inner.map_or_else(|| why.to_string(), reason);
            if about_certificate && self.0.warned.get().is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
                self.0.warned.set(Some(Instant::now()));
                log::warn!(
                    target: "chinwag::tls", peer:% = shown, cause:% = why;
                    "refused a connection from {shown}: {why}"
                );
            } else {
                log::debug!(
                    target: "chinwag::tls", peer:% = shown, cause:% = why;
                    "refused a connection from {shown}: {why}"
                );
            }
        }
        accepted
    }

    async fn perform(&self, tcp: TcpStream) -> io::Result<AcceptedTls> {
        let inner = &*self.0;
        let mut place = inner.places.take();
        let credentials = inner.tls.credentials();
        let late = || io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake took too long");
        let stream = tokio::select! {
            biased;
            accepted = timeout(DEADLINE, TlsAcceptor::from(credentials.server.clone()).accept(tcp)) => {
                accepted.map_err(|_| late())??
            }
            _ = &mut place.lost => return Err(late()),
        };
        let (_, session) = stream.get_ref();
        let [certificate, intermediates @ ..] = session.peer_certificates().unwrap_or_default() else {
            return Err(io::Error::other(rustls::Error::NoCertificatesPresented));
        };
        if session.handshake_kind() == Some(HandshakeKind::Resumed) {
            credentials.check_client(certificate, intermediates).map_err(io::Error::other)?;
        }
        Ok(stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_handshake_makes_room_for_the_next() {
        let places = Places::new(2);
        let is_lost =
            |place: &mut HandshakeSlot<'_>| place.lost.try_recv() == Err(oneshot::error::TryRecvError::Closed);
        let mut first = places.take();
        let mut second = places.take();
        assert!(!is_lost(&mut first));
        let mut third = places.take();
        assert!(is_lost(&mut first) && !is_lost(&mut second) && !is_lost(&mut third));
        drop(second);
        let mut fourth = places.take();
        assert!(!is_lost(&mut third) && !is_lost(&mut fourth), "a handshake that has ended leaves its place");
    }
}
