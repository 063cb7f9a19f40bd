//! What a node counts and holds, for monitoring: the answer of `status.get("metrics")`.
//!
//! The node counts as it works, and puts the figures together when somebody asks. HTTP serves them at `/metrics`, in the format of
//! Prometheus.

use std::collections::{BTreeMap, BTreeSet};

use chinwag_protocol::lifecycle::Phase;
pub use chinwag_protocol::{
    topics::{SlowSubscriber, TopicFigures},
    values::ValueFigures,
};
use serde::{Deserialize, Serialize};

use crate::{
    limits::load::Load,
    telemetry::meters::{Metered, Times},
};

/// The figures of a node. Counts begin with its start.
///
/// ```
/// # use chinwag_actors::{environment::Environment, metrics::Metrics, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let metrics: Metrics = node.status().get("metrics").await?.deserialize()?;
/// assert_eq!((metrics.members["alive"], metrics.gossip.received), (1, 0));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Metrics {
    /// When the node started, in milliseconds since 1970.
    pub started: u64,
    /// Where the node is in its life.
    pub phase: Phase,
    /// The calls that the node's services answered.
    pub calls: Metered,
    /// The messages of gossip.
    pub gossip: Traffic,
    /// The requests that gossip and membership have made on other nodes, by method.
    pub requests: BTreeMap<String, u64>,
    /// The rumors and one-way messages that this node could not run or deliver, or whose handlers have failed.
    pub message_failures: Vec<MessageFailures>,
    /// The bytes on the links that this node has opened, by the zone of the peer. The empty name stands for peers without one. There are
    /// none in a cluster without zones.
    pub zone_bytes: BTreeMap<String, ZoneBytes>,
    /// The topics of each group in which a member uses them.
    pub topics: BTreeMap<String, TopicFigures>,
    /// The maps and counters of each group in which a member uses them.
    pub values: BTreeMap<String, ValueFigures>,
    /// Up to 100 subscribers on this node whose queues have been full within the last minute.
    pub slow_subscribers: Vec<SlowInTopic>,
    /// Up to 100 lines of messages on this node that have waited for more than 10 s.
    pub waiting_lines: Vec<WaitingLine>,
    /// The offered functions and programs that have [refused](crate::offer::Incoming::refuse) their last message, each with its reason.
    pub refusing: BTreeMap<String, String>,
    /// The members that this node's calls for any member pass over, because they fail or are slow, by actor and method.
    pub ejected: BTreeMap<String, Vec<String>>,
    /// What the parts of the application have [counted](crate::lifecycle::PartReport::count), as `PART.NAME`.
    pub part_counts: BTreeMap<String, u64>,
    /// How long the [calls of parts](crate::lifecycle::PartReport::calls) took, by part.
    pub part_calls: BTreeMap<String, Times>,
    /// What keeps parts from working, by part.
    pub troubles: BTreeMap<String, String>,
    /// How many nodes have each status, this node included. Statuses have the names that `membership.list` returns.
    pub members: BTreeMap<String, u64>,
    /// What the seeds have last answered, the most serious first. A node that has joined lists only those that have failed.
    pub seeds: Vec<chinwag_protocol::join::SeedRow>,
    /// What happened to members.
    pub changes: Vec<Change>,
    /// What functions did that other nodes ship.
    pub scripts: ScriptCounts,
    /// How full the bounded parts of the node are.
    pub load: Load,
    /// The entries of `load` that are caches, counts, times or flags.
    pub not_limits: BTreeSet<String>,
    /// The memory that the allocator of the process holds, in bytes, if the platform says so.
    pub heap_total: Option<u64>,
    /// How much of it is in use.
    pub heap_used: Option<u64>,
}

/// Messages that wait for the same thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct WaitingLine {
    /// Which messages they are, in words.
    pub line: String,
    /// What they wait for, in words.
    pub waits_for: String,
    /// How many seconds the oldest has waited.
    pub seconds: u64,
}

impl WaitingLine {
    pub(crate) fn new(line: String, waits_for: impl Into<String>, time: std::time::Duration) -> WaitingLine {
        WaitingLine { line, waits_for: waits_for.into(), seconds: time.as_secs() }
    }
}

/// A slow subscriber, and what it subscribes to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SlowInTopic {
    /// The group.
    pub gid: String,
    /// The topic.
    pub topic: String,
    /// The subscriber.
    pub subscriber: SlowSubscriber,
}

/// How many messages of gossip there were. The news of membership do not count.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Traffic {
    /// Messages that this node started.
    pub started: u64,
    /// Messages that this node sent to a peer, once for each peer.
    pub sent: u64,
    /// Messages that peers brought, and that were new.
    pub received: u64,
    /// Messages that peers brought again.
    pub repeated: u64,
    /// Messages that this node lacked, and asked a peer for.
    pub pulled: u64,
    /// How long nodes had held the messages that were new here. Time in transit is not included.
    pub ages: Times,
}

/// The bytes that a node has exchanged with one zone, without those of TCP, TLS and WebSockets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ZoneBytes {
    /// Those of its requests.
    pub sent: u64,
    /// Those of the answers.
    pub received: u64,
}

/// How many messages that nobody waits for have failed in one way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MessageFailures {
    /// `rumor`, `message` for one of `do_send`, or `value` for a shared value or an entry of presence that has another type.
    pub kind: String,
    /// `missing` if there was no such service or method, `refused` if it was not run for another reason, `failed` if its handler
    /// returned an error, and `unknown` if its handler or its connection ended without an answer.
    pub reason: String,
    /// The number of messages.
    pub count: u64,
}

/// How often something happened to members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Change {
    /// The [name](crate::cluster::events::Event::name) of the event.
    pub event: String,
    /// For `failed`: `refused` or `silent` if this node noticed it, and `reported` if another one did. Otherwise empty.
    pub cause: String,
    /// The number of times this happened.
    pub count: u64,
}

/// What functions did that other nodes ship.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScriptCounts {
    /// The processor time that they took, in microseconds.
    pub micros: u64,
    /// How many script engines were started. More than one means that engines ended, or had to be ended.
    pub engines: u64,
}

impl ScriptCounts {
    /// Creates the counts from the fields with these names.
    pub fn new(micros: u64, engines: u64) -> ScriptCounts {
        ScriptCounts { micros, engines }
    }
}
