//! How full a node is: how much it holds of everything that it bounds, as `status.get("load")` returns it.
//!
//! | name | what is counted | bounded by |
//! |---|---|---|
//! | `calls`, `relayedCalls`, `postCalls` | calls under way: from outside, made by calls, and with one-way messages; on an overloaded node, a call that was just answered counts several times | [`Settings`](crate::settings::Settings) |
//! | `peer.calls`, `peer.waitingCalls` | calls of the node's thread that are under way to one peer, and that wait for one; the fullest peer counts | [`Settings`](crate::settings::Settings) |
//! | `scriptBytes` | the memory of shipped code after its last turn | [`ScriptSettings`](crate::scripts::ScriptSettings) |
//! | `store.values`, `store.fileBytes` | the values in files, from the first call on `store` | 65,536 and 1 GiB |
//! | `children` | nodes that this node has spawned and that run | [`Settings`](crate::settings::Settings) |
//! | `services`, `callbacks` | services that were put, and functions that others may call | `MAX_SERVICES`, `MAX_CALLBACKS` of [`routes`](crate::local::routes) |
//! | `addresses` | running actors that `address_of` has given an address | 131,072 |
//! | `monitors` | monitors that members have registered for these actors, one for each member and actor | 524,288 |
//! | `serviceBytes` | the memory of the services that were put | [`Settings`](crate::settings::Settings) |
//! | `groups` | groups that the node knows | [`MAX_GROUPS`](chinwag_protocol::group::MAX_GROUPS) |
//! | `rosters` | the rosters of its groups, of deleted groups and of other nodes' groups | 8,192 |
//! | `groupMembers` | the members of all groups but `all` | [`MAX_TOTAL_MEMBERS`](chinwag_protocol::group::MAX_TOTAL_MEMBERS) |
//! | `groupArgumentBytes`, `groupAnswerBytes` | the memory of large arguments and answers of calls on groups | 256 MiB each |
//! | `timerBytes` | the memory of the timers of `gossip.at`, and of the subscriptions and entries that calls have made | 64 MiB |
//! | `groupOptionBytes` | the memory of the options of groups, and of nodes' keys beside `ip` and `port` | [`MAX_TOTAL_OPTION_BYTES`](chinwag_protocol::group::MAX_TOTAL_OPTION_BYTES) |
//! | `gossip.retained` … `gossip.strangers` | the fullest group's | [`rumor::GossipConfig`](chinwag_protocol::rumor::GossipConfig) |
//! | `gossip.totalBytes`, `gossip.deletedGroupBytes`, `gossip.outcomes`, `gossip.outcomeBytes` | those of all groups together | constants of the gossip service |
//! | `gossip.performing`, `gossip.performs`, `gossip.performBytes` | messages that are being run, those and the ones that wait for it, and the memory of both | [`Settings`](crate::settings::Settings), constants of the gossip service |
//! | `gossip.unroutedBytes`, `postedBytes` | the memory of rumors that wait for their service, and of the messages that `do_send` has accepted and not yet delivered | 64 MiB each |
//! | `facts.ownBytes`, `facts.memberBytes` | what this node and the other members say of themselves: tags and offers | constants of [`facts`](chinwag_protocol::facts) |
//! | `topics.ownBytes`, `topics.totalOwnBytes` | the subscriptions and entries of this node, in the fullest group and in all | 32 and 64 MiB |
//! | `topics.memberBytes`, `topics.queuedBytes` | those of the other members, and the messages that subscribers have yet to take | 256 MiB each |
//! | `values.heldBytes`, `values.totalBytes` | the maps and counters of the fullest group, and of all | 64 MiB, [`Settings`](crate::settings::Settings) |
//! | `unauthorizedRequests` | requests without a valid signature since the start, on a node with a secret | nothing |
//! | `overflows.origins` … `overflows.missedEdits`, `clockSteps` | how often a full record has dropped entries early, and how often the clock was stepped, since the start; absent while 0 | nothing |
//! | `sessions` | sessions of those that sign their requests | a constant of the HTTP server |
//! | `data.unsaved` | with a folder for its state: changes that are not on the disk yet | |
//! | `data.failing` | 1 while the disk takes no changes | |
//! | `data.skipped` | messages of gossip that the former process was running when it ended | |
//! | `http.connections`, `http.slowBytes` | connections of clients, and the memory of bodies that have not arrived, of calls with large bodies and of answers that are not read; not in a simulation | [`Settings`](crate::settings::Settings), 32 of the largest bodies |
//! | `http.streams` | connections that read server-sent events | three quarters of the connections |
//! | `http.peerBytes` | the memory of large answers that arrive, and of large requests of gossip under way | 32 of the largest bodies |
//! | `membership.members` … `membership.subscribers` | this node's view | [`swim::SwimConfig`](chinwag_protocol::swim::SwimConfig) |
//! | `PART.NAME`, `PART.trouble` | what a part of the application [reports](crate::lifecycle::PartReport); 1 while it has trouble | the part |
//! | `tls.secondsLeft` | with TLS: how long the node's certificate is still valid | its whole lifetime |
//!
//! Not every entry is a [limit](is_limit). Those that are none have `limit: false`.
//!
//! An operator sees which queue refuses with `Busy`, and what takes a node's memory. A simulation checks that no bound is
//! exceeded, and that everything under way comes to an end.

use std::collections::BTreeMap;

use chinwag_protocol::assumptions::CLOCK_STEPS;
use serde::{Deserialize, Serialize};

/// How much a node holds of something, and how much it may hold.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let groups = node.status().load().await?["groups"];
/// assert!(groups.held <= groups.most);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fill {
    /// How much the node holds.
    pub held: u64,
    /// How much the node may hold.
    pub most: u64,
}

impl Fill {
    pub(crate) fn new(held: usize, most: usize) -> Fill {
        Fill { held: held as u64, most: most as u64 }
    }

    /// The share of the bound that is used: 0 to 1, or more if the bound is exceeded.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::actors::load::Fill;
    /// assert_eq!(Fill { held: 1, most: 4 }.share(), 0.25);
    /// ```
    pub fn share(self) -> f64 {
        self.held as f64 / self.most.max(1) as f64
    }
}

/// The caches. A full one drops its oldest entries, so a healthy node fills them in time.
const CACHES: [&str; 15] = [
    "gossip.retained",
    "gossip.retainedBytes",
    "gossip.totalBytes",
    "gossip.deletedGroupBytes",
    "gossip.outcomes",
    "gossip.outcomeBytes",
    "gossip.streams",
    "gossip.opaqueIds",
    "gossip.strangers",
    "membership.gone",
    "membership.addresses",
    "membership.missedEditBytes",
    "membership.missedEdits",
    "rosters",
    "sessions",
];

/// Returns whether an entry of the [`Load`] is a limit: the node refuses or delays work when it is full. Only then is its
/// [share](Fill::share) a reason for an alarm. The other entries are caches, counts and times.
///
/// This goes by the name alone. The node itself says what an entry is, also one of a part: in `limit` of its answer, and in
/// [`Metrics::not_limits`](crate::metrics::Metrics::not_limits).
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::actors::load::is_limit;
/// assert!(is_limit("calls") && is_limit("gossip.queued"));
/// assert!(!is_limit("gossip.retained"));
/// ```
pub fn is_limit(name: &str) -> bool {
    is_limit_of_node(name) && !name.contains(".cached") && !name.ends_with(".trouble")
}

/// Returns whether the load entry `name`, which must not belong to a part, is a limit.
pub(crate) fn is_limit_of_node(name: &str) -> bool {
    let is_count = name.starts_with("overflows.") || ["unauthorizedRequests", CLOCK_STEPS].contains(&name);
    !CACHES.contains(&name) && !is_count && !name.starts_with("data.") && name != CERTIFICATE
}

/// The entry of the [`Load`] that has the seconds for which the node's certificate is still valid, out of those of its lifetime.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// assert!(!chinwag::actors::load::is_limit(chinwag::actors::load::CERTIFICATE));
/// ```
pub const CERTIFICATE: &str = "tls.secondsLeft";

/// Returns whether a [certificate](CERTIFICATE) should have been renewed: it is in the last quarter of its lifetime, and in its last 30
/// days. Tools that renew certificates do so earlier, when a third or a half is left.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::actors::load::{Fill, is_expiring};
/// let days = |left: u64, of: u64| Fill { held: left * 86_400, most: of * 86_400 };
/// assert!(is_expiring(days(20, 90)) && !is_expiring(days(30, 90)) && !is_expiring(days(40, 3_650)));
/// ```
pub fn is_expiring(certificate: Fill) -> bool {
    certificate.held <= (certificate.most / 4).min(30 * 86_400)
}

/// The fills of one node, by name. The [module](self) lists the names.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// for (name, fill) in node.status().load().await? {
///     println!("{name}: {} of {}", fill.held, fill.most);
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub type Load = BTreeMap<String, Fill>;

/// Returns how full the parts are that the platform adds to a node, such as its server, by name.
pub type ReadLoad = Box<dyn Fn() -> Vec<(&'static str, Fill)>>;
