//! Tickets with which a client resumes its sessions, so that reconnecting costs no signatures.
//!
//! rustls looks a ticket up by the host alone. Several nodes can be on one host, and a ticket of one means nothing to the others.

use std::{fmt, sync::Arc};

use chinwag_protocol::sync::Mutex;
use lru::LruCache;
use tokio_rustls::rustls::{
    NamedGroup,
    client::{ClientSessionStore, Tls12ClientSessionValue, Tls13ClientSessionValue},
    pki_types::ServerName,
};

/// The number of nodes whose last ticket is kept. Each takes about 2 kB. A guess: more nodes than one calls within a minute.
const MAX_TICKETS: usize = 256;

/// The last ticket of each node.
pub(super) struct Tickets(Mutex<LruCache<(String, u16), Tls13ClientSessionValue>>);

impl Default for Tickets {
    fn default() -> Tickets {
        // without a bound of its own, because a map of this size would be allocated at once
        Tickets(Mutex::new(LruCache::unbounded()))
    }
}

/// The tickets of one node.
pub(super) struct TicketsOf {
    pub host: String,
    pub port: u16,
    pub tickets: Arc<Tickets>,
}

impl fmt::Debug for TicketsOf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TicketsOf({}:{})", self.host, self.port)
    }
}

impl ClientSessionStore for TicketsOf {
    fn set_kx_hint(&self, _: ServerName<'static>, _: NamedGroup) {}

    fn kx_hint(&self, _: &ServerName<'_>) -> Option<NamedGroup> {
        None
    }

    fn set_tls12_session(&self, _: ServerName<'static>, _: Tls12ClientSessionValue) {}

    fn tls12_session(&self, _: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        None
    }

    fn remove_tls12_session(&self, _: &ServerName<'static>) {}

    fn insert_tls13_ticket(&self, _: ServerName<'static>, ticket: Tls13ClientSessionValue) {
        let mut tickets = self.tickets.0.lock();
        tickets.put((self.host.clone(), self.port), ticket);
        if tickets.len() > MAX_TICKETS {
            tickets.pop_lru();
        }
    }

    fn take_tls13_ticket(&self, _: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        // a ticket is used once, because others could otherwise recognize the client by it
        self.tickets.0.lock().pop(&(self.host.clone(), self.port))
    }
}
