//! What the requests of one node share on its server.

use core::fmt::NumBuffer;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use chinwag_actors::{link::Callers, load::Fill, settings::Settings, work::Work};
use chinwag_protocol::{
    call::{CallContext, MAX_DEADLINE},
    identity::Sid,
    value::Text,
    wire::Limits,
};
use tokio::sync::watch;

use super::{
    gate::Gate,
    hosts::Hosts,
    slow::SlowClients,
    streams::{encodings::Encodings, resuming::Resumable},
};

#[cfg(doc)]
use chinwag_actors::handle::NodeHandle;

/// How long an unused connection is kept. Longer than the clients in this crate keep one.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(75);

/// The state that the requests of one node share.
#[derive(Debug)]
pub(crate) struct ServerState {
    /// The names under which the node answers requests.
    pub hosts: Hosts,
    /// Decides who may call the node.
    pub gate: Gate,
    pub limits: Limits,
    /// The beginning of the ids that the node gives to requests, which is its SID.
    pub ids: String,
    /// The number of requests that are being answered.
    pub under_way: Work,
    /// The longest time that a caller can set for a call.
    pub longest: Duration,
    /// The memory of bodies that have not arrived completely, of calls with large bodies, and of answers that are not read.
    pub slow: Arc<SlowClients>,
    /// The memory of large messages to and from the peers that the node calls.
    pub peers: Arc<SlowClients>,
    /// The number of connections, and how many there may be. A node in an application's server does not count them.
    pub connections: (Arc<AtomicUsize>, usize),
    /// The number of connections that read server-sent events, and how many there may be.
    pub streams: (AtomicUsize, usize),
    /// Whether they can make publishers wait.
    pub streams_slow_publishers: bool,
    /// For how long publishers wait for a stream whose client reads nothing.
    pub stall_time: Duration,
    /// Set when the node no longer answers even gossip and membership. It refuses all other calls earlier, from
    /// [`NodeHandle::is_stopping`] on.
    pub closed: AtomicBool,
    /// Set when the calls under way have had their time, too. Links end then, because an application's server would wait for them.
    pub drained: watch::Sender<bool>,
    /// How often a stream of events sends a comment while there are none.
    pub heartbeat: Duration,
    /// The subscriptions of clients to topics.
    pub resumable: Resumable,
    /// The JSON of the values that streams have just sent.
    pub encodings: Encodings,
    /// Who has links to the node.
    pub callers: Callers,
    /// The number of ids that the node has given to requests.
    pub served: AtomicU64,
}

impl ServerState {
    /// The state of a node that has answered no requests.
    pub(crate) fn new(hosts: Hosts, gate: Gate, limits: Limits, sid: Sid, settings: &Settings) -> ServerState {
        let connections = settings.connections.max(Settings::MIN_CONNECTIONS);
        let files = crate::files::most_open().unwrap_or(usize::MAX);
        let three_quarters = |all: usize| all - all / 4;
        ServerState {
            hosts,
            gate,
            slow: SlowClients::fitted(&limits, settings),
            peers: SlowClients::fitted(&limits, settings),
            limits,
            ids: format!("{sid}-"),
            under_way: Work::default(),
            longest: settings.longest_deadline.min(MAX_DEADLINE),
            connections: (Arc::default(), connections),
            streams: (AtomicUsize::new(0), three_quarters(connections.min(three_quarters(files)))),
            streams_slow_publishers: settings.streams_slow_publishers,
            stall_time: settings.stall_time,
            closed: AtomicBool::new(false),
            drained: watch::Sender::new(false),
            heartbeat: settings.membership.heartbeat,
            resumable: Resumable::default(),
            encodings: Encodings::default(),
            callers: Callers::default(),
            served: AtomicU64::new(0),
        }
    }

    /// Gives a request an id if it has none.
    pub(super) fn name_request(&self, context: &mut CallContext) {
        context.request.get_or_insert_with(|| {
            let number = self.served.fetch_add(1, Ordering::Relaxed);
            Text::from(self.ids.as_str()) + number.format_into(&mut NumBuffer::new())
        });
    }

    /// Returns how full the server is, as `status.get("load")` shows it.
    pub(crate) fn load(&self) -> Vec<(&'static str, Fill)> {
        let fill = |held: usize, most: usize| Fill { held: held as u64, most: most as u64 };
        let (slow, most_slow) = self.slow.load();
        let (peers, most_peers) = self.peers.load();
        let (connections, most) = &self.connections;
        let [unauthorized, sessions] = self.gate.fills();
        vec![
            unauthorized,
            sessions,
            ("http.connections", fill(connections.load(Ordering::Relaxed), *most)),
            ("http.streams", fill(self.streams.0.load(Ordering::Relaxed), self.streams.1)),
            ("http.slowBytes", fill(slow, most_slow)),
            ("http.peerBytes", fill(peers, most_peers)),
        ]
    }
}
