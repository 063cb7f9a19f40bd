//! Finds the addresses of peers that state a name, also while DNS is down.
//!
//! ```text
//! the name resolves                         its addresses are used, the one that worked last first
//! one of them is silent                     the next is tried beside it, IPv6 and IPv4 in turn (RFC 8305)
//! all of them are silent                    the name is looked up again, and a new address replaces them
//! the lookup fails, or takes too long       the addresses of the last lookup are used in the same way, and the log says so once
//! these fail for a minute, too              they are forgotten, because other nodes may get them
//! ```
//!
//! Each new connection looks its name up, so a peer that has moved is found at once. A name has one lookup at a time, because a lookup
//! that hangs holds a thread.

use std::{
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs as _},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use actix_tls::connect::{ConnectError, ConnectInfo, Connection, Connector};
use actix_web::{dev::Service, http::Uri, rt::net::TcpStream};
use chinwag_protocol::sync::{Mutex, MutexGuard};
use futures_util::{StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use lru::LruCache;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout, timeout_at},
};

/// How long a connection waits for a lookup if it has an address that worked. A guess: a third of a probe's timeout.
const PATIENCE: Duration = Duration::from_millis(100);

/// After how long the next address of a name is tried, too: the least that RFC 8305 recommends, because a probe has little time.
const HEAD_START: Duration = Duration::from_millis(100);

/// How often a name is looked up again while its addresses are silent. A guess: as often as TCP first repeats its attempt.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// How long an address is tried in vain before it is forgotten. A guess: longer than a restart takes.
const FAILING: Duration = Duration::from_mins(1);

/// The most names that are remembered: the default limit of members. The name that was used least recently gives way.
const MAX_NAMES: usize = 65_536;

/// The most addresses that are remembered of one name. A guess: more than one host has.
const MAX_REMEMBERED: usize = 16;

/// The addresses of a name, or why there are none.
type Found = Result<Vec<IpAddr>, String>;

/// A lookup, which has no result while it is under way.
type Lookup = watch::Receiver<Option<Found>>;

/// What is known of a name.
#[derive(Default)]
struct Name {
    /// The address to which a connection was last made.
    worked: Option<IpAddr>,
    /// The addresses that the last successful lookup has found.
    found: Vec<IpAddr>,
    /// Since when these addresses have been tried without success, while the name did not resolve.
    failing_since: Option<Instant>,
    /// The latest lookup, and when it began.
    lookup: Option<(Lookup, Instant)>,
    /// Whether the latest lookup that ended has failed.
    is_unresolved: bool,
}

/// Opens connections to hosts. Clones share what they know, also between threads.
#[derive(Clone)]
pub(crate) struct Resolver {
    names: Arc<Mutex<LruCache<String, Name>>>,
    /// Looks a name up, and blocks meanwhile.
    look_up: Arc<dyn Fn(&str) -> Found + Send + Sync>,
}

impl Default for Resolver {
    fn default() -> Resolver {
        Resolver::with(|host| match (host, 0).to_socket_addrs() {
            Ok(found) => Ok(found.map(|address| address.ip()).collect()),
            Err(why) => Err(why.to_string()),
        })
    }
}

impl Resolver {
    fn with(look_up: impl Fn(&str) -> Found + Send + Sync + 'static) -> Resolver {
        Resolver { names: Arc::new(Mutex::new(LruCache::unbounded())), look_up: Arc::new(look_up) }
    }

    fn names(&self) -> MutexGuard<'_, LruCache<String, Name>> {
        self.names.lock()
    }

    /// Returns the addresses at which to try a host, in order.
    async fn addresses(&self, host: &str) -> Found {
        let (mut lookup, began, worked) = self.begin(host);
        let ending = async {
            let found = lookup.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
            found.unwrap_or_else(|| Err("the lookup was cancelled".to_owned()))
        };
        let Some(worked) = worked else { return ending.await };
        if let Ok(Ok(mut found)) = timeout_at(began + PATIENCE, ending).await {
            found.sort_by_key(|address| *address != worked);
            return Ok(found);
        }
        let mut known = vec![worked];
        if let Some(name) = self.names().get_mut(host) {
            name.failing_since.get_or_insert_with(Instant::now);
            known.extend(name.found.iter().filter(|address| **address != worked));
        }
        Ok(known)
    }

    /// Connects to a host, even if it moves meanwhile.
    async fn follow<C, F: Future<Output = Result<C, ConnectError>>>(
        &self,
        host: &str,
        connect: impl Fn(IpAddr) -> F,
    ) -> Result<C, ConnectError> {
        let found = self.addresses(host).await;
        let mut found = found.map_err(|why| ConnectError::Resolver(Box::new(io::Error::other(why))))?;
        loop {
            found = tokio::select! {
                biased;
                connection = first_of(found.clone(), &connect) => return connection,
                moved = self.until_moved(host, &found) => moved,
            };
        }
    }

    /// Returns the addresses of a host once it has one that is not among these.
    async fn until_moved(&self, host: &str, tried: &[IpAddr]) -> Vec<IpAddr> {
        loop {
            sleep(LOOKUP_INTERVAL).await;
            if let Ok(found) = self.addresses(host).await
                && found.iter().any(|address| !tried.contains(address))
            {
                return found;
            }
        }
    }

    /// Begins a lookup unless one is under way. Returns it, when it began, and the address that worked last.
    fn begin(&self, host: &str) -> (Lookup, Instant, Option<IpAddr>) {
        let mut names = self.names();
        if names.len() >= MAX_NAMES && !names.contains(host) {
            names.pop_lru();
        }
        let name = names.get_or_insert_mut(host.to_owned(), Name::default);
        if name.failing_since.take_if(|since| since.elapsed() >= FAILING).is_some() {
            name.worked = None;
            name.found.clear();
        }
        // the channel closes when the lookup ends
        name.lookup.take_if(|(lookup, _)| lookup.has_changed().is_err());
        let (lookup, began) = name.lookup.get_or_insert_with(|| {
            let (sender, lookup) = watch::channel(None);
            let resolver = self.clone();
            let host = host.to_owned();
            tokio::task::spawn_blocking(move || {
                let found = (resolver.look_up)(&host);
                resolver.note(&host, &found);
                sender.send_replace(Some(found));
            });
            (lookup, Instant::now())
        });
        (lookup.clone(), *began, name.worked)
    }

    /// Takes the result of a lookup, for which no connection may wait any more.
    fn note(&self, host: &str, found: &Found) {
        let mut names = self.names();
        let Some(name) = names.peek_mut(host) else { return };
        name.lookup = None;
        match (found, std::mem::replace(&mut name.is_unresolved, found.is_err())) {
            (Ok(found), was_unresolved) => {
                // the host has moved if the name no longer has the address
                name.worked =
                    name.worked.and_then(|worked| found.iter().copied().min_by_key(|address| *address != worked));
                name.found = alternating(found).into_iter().take(MAX_REMEMBERED).collect();
                name.failing_since = None;
                if was_unresolved {
                    log::info!(target: "chinwag::http", "the name {host} resolves again");
                }
            }
            (Err(why), false) => {
                if let Some(worked) = name.worked {
                    log::warn!(
                        target: "chinwag::http", cause:% = why;
                        "the name {host} does not resolve ({why}); this node uses {worked}, the address that worked last"
                    );
                }
            }
            (Err(_), true) => {}
        }
    }

    /// Notes that a connection to a host was made at this address.
    fn connected(&self, host: &str, address: IpAddr) {
        if let Some(name) = self.names().get_mut(host) {
            name.worked = Some(address);
            name.failing_since = None;
        }
    }
}

/// Returns the addresses with IPv6 and IPv4 in turn. Each family keeps its order.
fn alternating(addresses: &[IpAddr]) -> Vec<IpAddr> {
    let mut counts = [0, 0];
    let mut turn = |ip: &IpAddr| {
        let count = &mut counts[usize::from(ip.is_ipv6())];
        std::mem::replace(count, *count + 1)
    };
    let mut addresses = Vec::from_iter(addresses.iter().map(|ip| (turn(ip), *ip)));
    addresses.sort_by_key(|(turn, _)| *turn);
    addresses.into_iter().map(|(_, ip)| ip).collect()
}

/// Returns the first connection that one of the addresses accepts. A refusal goes before other errors, because it shows that the host is up.
async fn first_of<C, F: Future<Output = Result<C, ConnectError>>>(
    addresses: Vec<IpAddr>,
    connect: impl Fn(IpAddr) -> F,
) -> Result<C, ConnectError> {
    let mut untried = alternating(&addresses).into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut error = ConnectError::NoRecords;
    loop {
        attempts.extend(untried.next().map(&connect));
        let ended =
            if untried.len() > 0 { timeout(HEAD_START, attempts.next()).await } else { Ok(attempts.next().await) };
        match ended {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(_))) if matches!(&error, ConnectError::Io(why) if why.kind() == io::ErrorKind::ConnectionRefused) =>
                {}
            Ok(Some(Err(why))) => error = why,
            Ok(None) => return Err(error),
            Err(_) => {}
        }
    }
}

impl Service<ConnectInfo<Uri>> for Resolver {
    type Response = Connection<Uri, TcpStream>;
    type Error = ConnectError;
    type Future = LocalBoxFuture<'static, Result<Self::Response, ConnectError>>;

    fn poll_ready(&self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&self, to: ConnectInfo<Uri>) -> Self::Future {
        let resolver = self.clone();
        let tcp = Connector::default().service();
        Box::pin(async move {
            // an IPv6 address has brackets in a URL
            if to.hostname().starts_with('[') || to.hostname().parse::<IpAddr>().is_ok() {
                return tcp.call(to).await;
            }
            let host = to.hostname().to_owned();
            let port = to.port();
            let connect = |ip| tcp.call(ConnectInfo::with_addr(to.request().clone(), SocketAddr::new(ip, port)));
            let connection = resolver.follow(&host, connect).await?;
            if let Ok(address) = connection.io_ref().peer_addr() {
                resolver.connected(&host, address.ip());
            }
            Ok(connection)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, sync::mpsc};

    use super::*;

    /// Returns a resolver whose lookups each wait for the next of the results that are sent.
    fn resolver() -> (Resolver, mpsc::Sender<Found>) {
        let (sender, results) = mpsc::channel();
        let results = Mutex::new(results);
        (Resolver::with(move |_| results.lock().recv().unwrap_or_else(|_| down())), sender)
    }

    fn down() -> Found {
        Err("no server answers".to_owned())
    }

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 0, last])
    }

    async fn connect(resolver: &Resolver, port: u16) -> Option<IpAddr> {
        let uri: Uri = format!("http://peer.example:{port}/").parse().unwrap();
        Some(resolver.call(ConnectInfo::new(uri)).await.ok()?.io_ref().peer_addr().unwrap().ip())
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs 127.0.0.2")]
    async fn a_name_that_fails_or_hangs_is_reached_at_the_address_that_worked() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (resolver, results) = resolver();
        results.send(down()).unwrap();
        assert_eq!(connect(&resolver, port).await, None, "no address has worked yet");
        results.send(Ok(vec![ip(2), ip(1)])).unwrap();
        assert_eq!(connect(&resolver, port).await, Some(ip(1)));
        results.send(down()).unwrap();
        // the first lookup fails, and the next one hangs
        for _ in 0..3 {
            assert_eq!(connect(&resolver, port).await, Some(ip(1)));
        }
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs 127.0.0.2")]
    async fn the_other_addresses_of_a_name_are_tried_while_its_lookups_are_slow() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (resolver, results) = resolver();
        results.send(Ok(vec![ip(2), ip(1)])).unwrap();
        resolver.addresses("peer.example").await.unwrap();
        resolver.connected("peer.example", ip(2));
        // the next lookup hangs, and nothing listens at the address that worked
        assert_eq!(connect(&resolver, port).await, Some(ip(1)));
        assert_eq!(resolver.addresses("peer.example").await, Ok(vec![ip(1), ip(2)]));
    }

    #[tokio::test]
    async fn a_connection_that_waits_at_a_silent_address_follows_its_name() {
        let (resolver, results) = resolver();
        results.send(Ok(vec![ip(2)])).unwrap();
        results.send(Ok(vec![ip(1)])).unwrap();
        let connect = async |to: IpAddr| if to == ip(2) { std::future::pending().await } else { Ok(to) };
        assert_eq!(resolver.follow("peer.example", &connect).await.unwrap(), ip(1));
    }

    #[tokio::test]
    async fn silent_addresses_of_one_family_do_not_hide_the_other() {
        let v6 = |last: u16| IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, last]);
        let tried = Mutex::new(Vec::new());
        let connect = async |to: IpAddr| {
            tried.lock().push(to);
            if to.is_ipv6() { std::future::pending().await } else { Ok(to) }
        };
        assert_eq!(first_of(vec![v6(1), v6(2), v6(3), ip(1)], &connect).await.unwrap(), ip(1));
        assert_eq!(*tried.lock(), [v6(1), ip(1)]);
    }

    #[tokio::test]
    async fn a_name_that_has_moved_is_followed_even_if_its_lookup_was_late() {
        let (resolver, results) = resolver();
        let (mut lookup, ..) = resolver.begin("peer.example");
        resolver.connected("peer.example", ip(1));
        assert_eq!(resolver.addresses("peer.example").await, Ok(vec![ip(1)]));
        results.send(Ok(vec![ip(2)])).unwrap();
        lookup.wait_for(Option::is_some).await.unwrap();
        assert_eq!(resolver.addresses("peer.example").await, Ok(vec![ip(2)]));
    }

    #[tokio::test]
    async fn an_address_that_keeps_failing_is_forgotten() {
        let resolver = Resolver::with(|_| down());
        assert_eq!(resolver.addresses("peer.example").await, down());
        resolver.connected("peer.example", ip(1));
        assert_eq!(resolver.addresses("peer.example").await, Ok(vec![ip(1)]));
        if let Some(name) = resolver.names().get_mut("peer.example") {
            name.failing_since = name.failing_since.unwrap().checked_sub(FAILING);
        }
        assert_eq!(resolver.addresses("peer.example").await, down());
    }
}
