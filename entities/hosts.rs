//! [`Hosts`]: the members that host a kind, and which of them a sender avoids.
//!
//! A sender does not wait for the membership to remove a host. It pings a host that has said nothing for a while, and avoids it until it
//! answers. A host whose handlers are slow answers pings, and so keeps its keys.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chinwag::{
    Group, Nid, NodeAddr, NodeHandle, Provider, RemoteRecipient,
    actors::extension::{Mutex, watch},
    protocol::routing::{hash_key, of_key},
};
use tokio::time::{Instant, sleep};

use crate::wire::{Envelope, PLACE, Ping, STORE, VERSION, host_name};

/// For how long a host may say nothing until it is pinged, and how long it has for its answer. Both are guesses.
pub(crate) const QUIET: Duration = Duration::from_millis(500);
const PING_TIME: Duration = Duration::from_millis(1_500);

/// The pause between two pings of a host that is avoided.
const PING_PAUSE: Duration = Duration::from_millis(250);

/// The members that host a kind.
#[derive(Default)]
pub(crate) struct Hosts {
    peers: Vec<(Provider, Arc<Peer>)>,
    /// Why they do not serve together.
    pub mismatch: Option<Mismatch>,
}

/// Two hosts that state different stores.
pub(crate) struct Mismatch {
    pub why: String,
    pub other: NodeAddr,
    /// Whether only their places differ. An SQLite file gets a new one once no process has it open, so one of the two may have ended.
    pub is_of_places: bool,
}

/// One host, as a sender sees it.
pub(crate) struct Peer {
    pub key: Nid,
    pub calls: RemoteRecipient<Envelope>,
    pings: RemoteRecipient<Ping>,
    heard: Mutex<Instant>,
    is_pinged: AtomicBool,
    is_avoided: AtomicBool,
}

impl Hosts {
    /// Returns the hosts now, with what the sender has learned of those that it knew.
    pub(crate) fn after(&self, group: &Group, kind: &str, providers: Vec<Provider>) -> Hosts {
        let calls = group.actor_for(host_name(kind));
        let pings = group.actor_for(host_name(kind));
        let first = providers.iter().find(|provider| stated(&provider.methods, PLACE).is_some()).or(providers.first());
        let mismatch = first.and_then(|first| mismatch(&providers, &first.node.to_string(), &first.methods, kind));
        let with_peer = |provider: Provider| {
            let key = provider.node.key();
            let known = self.peers.iter().find(|(_, peer)| peer.key == key).map(|(_, peer)| peer.clone());
            let peer = known.unwrap_or_else(|| {
                Arc::new(Peer {
                    key,
                    calls: calls.on(&provider.node),
                    pings: pings.on(&provider.node).with_deadline(PING_TIME),
                    heard: Mutex::new(Instant::now()),
                    is_pinged: false.into(),
                    is_avoided: false.into(),
                })
            });
            (provider, peer)
        };
        Hosts { peers: providers.into_iter().map(with_peer).collect(), mismatch }
    }

    pub(crate) fn len(&self) -> usize {
        self.peers.len()
    }

    /// Returns the host of a key, among those that are neither avoided nor draining if there are any. It is the one that `by_key` chooses.
    pub(crate) fn choose(&self, key: &str) -> Option<&Arc<Peer>> {
        self.choose_for(key, 0)
    }

    /// Whether any host can read a state of this version.
    pub(crate) fn can_read(&self, version: u32) -> bool {
        self.peers.iter().any(|(host, _)| can_read(host, version))
    }

    /// Returns the host of a key, among those that can read a state of this version.
    pub(crate) fn choose_for(&self, key: &str, version: u32) -> Option<&Arc<Peer>> {
        let rank = |(provider, peer): &(Provider, Arc<Peer>)| (peer.is_avoided(), provider.draining);
        let able = || self.peers.iter().filter(|(provider, _)| can_read(provider, version));
        let best = able().map(rank).min()?;
        let fit: Vec<_> = able().filter(|host| rank(host) == best).map(|(_, peer)| peer).collect();
        of_key(hash_key(key).ok()?, fit.iter().map(|peer| &peer.key)).map(|index| fit[index])
    }

    /// Whether a call should leave this host for another one that can read a state of this version.
    pub(crate) fn has_better_than(&self, host: &Peer, version: u32) -> bool {
        let is_gone = || self.peers.iter().all(|(_, peer)| peer.key != host.key);
        let is_fit = |(provider, peer): &(Provider, Arc<Peer>)| !peer.is_avoided() && can_read(provider, version);
        (host.is_avoided() || is_gone()) && self.peers.iter().any(is_fit)
    }
}

fn can_read(host: &Provider, version: u32) -> bool {
    version == 0 || stated(&host.methods, VERSION).and_then(|own| own.parse().ok()) >= Some(version)
}

fn stated<'a>(methods: &'a [String], fact: &str) -> Option<&'a str> {
    methods.iter().find_map(|method| method.strip_prefix(fact))
}

/// Says so if one of the providers has another store than `host`, which offers these methods. Places count only if both state one.
pub(crate) fn mismatch(providers: &[Provider], host: &str, methods: &[String], kind: &str) -> Option<Mismatch> {
    let has_other_id = |other: &&Provider| stated(&other.methods, STORE) != stated(methods, STORE);
    let has_other_place = |other: &&Provider| {
        stated(&other.methods, PLACE).zip(stated(methods, PLACE)).is_some_and(|(theirs, own)| theirs != own)
    };
    let other = providers.iter().find(has_other_id).or_else(|| providers.iter().find(has_other_place))?;
    let why = format!(
        "{host} and {} host {kind} with different stores, and do not serve together; give all hosts the same PostgreSQL database, or on one \
         machine the same folder with an SQLite file, and not a copy",
        other.node
    );
    Some(Mismatch { why, other: other.node.clone(), is_of_places: !has_other_id(&other) })
}

impl Peer {
    pub(crate) fn is_avoided(&self) -> bool {
        self.is_avoided.load(Ordering::Relaxed)
    }

    pub(crate) fn note_answer(&self) {
        *self.heard.lock() = Instant::now();
    }

    /// Pings the host if it has been quiet. `hosts` is told when the host is avoided.
    pub(crate) fn watch(self: &Arc<Peer>, node: &NodeHandle, hosts: &watch::Sender<Arc<Hosts>>) {
        if self.heard.lock().elapsed() >= QUIET {
            self.start_pings(node, hosts);
        }
    }

    /// Avoids the host until it answers a ping.
    pub(crate) fn avoid(self: &Arc<Peer>, node: &NodeHandle, hosts: &watch::Sender<Arc<Hosts>>) {
        self.is_avoided.store(true, Ordering::SeqCst);
        self.start_pings(node, hosts);
    }

    fn start_pings(self: &Arc<Peer>, node: &NodeHandle, hosts: &watch::Sender<Arc<Hosts>>) {
        if !self.is_pinged.swap(true, Ordering::SeqCst) {
            // an error means that the node has ended
            let _ = node.spawn_own_task(ping(Arc::downgrade(self), hosts.clone()));
        }
    }
}

/// Pings a host until it says that it serves, or is no longer listed.
async fn ping(host: Weak<Peer>, hosts: watch::Sender<Arc<Hosts>>) {
    while let Some(peer) = host.upgrade() {
        if peer.pings.send(Ping).await == Ok(true) {
            peer.note_answer();
            // in this order, a host that is avoided meanwhile is never left without pings
            peer.is_pinged.store(false, Ordering::SeqCst);
            return peer.is_avoided.store(false, Ordering::SeqCst);
        }
        if !peer.is_avoided.swap(true, Ordering::SeqCst) {
            hosts.send_modify(|_| {});
        }
        drop(peer);
        sleep(PING_PAUSE).await;
    }
}
