//! How a node takes part in membership.
//!
//! | knob | unit, range | default |
//! |---|---|---|
//! | `on` | yes or no | yes |
//! | `detection` | [`swim::SwimConfig`] | a data centre's; [`MembershipSettings::paced`] scales it |
//! | `seeds` | `HOST:PORT` or a function, any number | none |
//! | `groups` | names, at most 256 | none |
//! | `min_members` | members, from 1 | 1 |
//! | `tags` | names and values, at most 64 KiB together | none |
//! | `zone` | a name | none |
//! | `cluster` | a name | empty |
//! | `events` | events, 1 to 65,536 | 1,024 |
//! | `heartbeat` | time, from 1 ms | 15 s |

use std::{collections::BTreeMap, time::Duration};

use chinwag_protocol::{identity::Gid, swim, value::Value, zone::Zone};

use super::seed::Seed;

/// How a node takes part in membership.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::{Settings, actors::settings::MembershipSettings};
/// let mut membership = MembershipSettings::default();
/// membership.seeds.push("127.0.0.1:8080".parse()?);
/// let settings = Settings::from(membership);
/// # assert!(settings.membership.on);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MembershipSettings {
    /// Whether the node takes part. If it does not, it probes no peer, sets no timer and holds no view; other members see that
    /// it is alive, as they see it of any node that answers calls.
    pub on: bool,
    /// How the node detects failures.
    ///
    /// The node makes at most 1,024 probes for other members at a time, and answers further requests for one with `Busy`.
    pub detection: swim::SwimConfig,
    /// The nodes to join through. The node tries them in turn, again and again, until one answers.
    pub seeds: Vec<Seed>,
    /// The groups that the node is in: on this node from the start, and on the other members once a seed has answered.
    pub groups: Vec<Gid>,
    /// The least number of members that have to answer, this node included, before the node goes on from starting. A node that is ready
    /// stays so with fewer. Default: 1.
    pub min_members: usize,
    /// The tags that the node has from the start. A node that does not take part keeps them to itself.
    pub tags: BTreeMap<String, Value>,
    /// Where the node is. Rumors enter each zone once, and calls for any member prefer their caller's. A node that does not take part
    /// has no zone. Default: none.
    pub zone: Option<Zone>,
    /// The name of the cluster. Nodes of clusters with different names never become members of each other, even if an operator
    /// asks for it. Default: the empty name, which is a name like any other.
    pub cluster: String,
    /// How many events are kept for a slow subscriber. A subscriber that falls further behind gets an event that says how many
    /// it missed. Range: 1 to 65,536. Default: 1,024, a guess: the loss of that many nodes at once.
    pub events: usize,
    /// How often a stream of server-sent events without events sends a comment, so that its client knows that the node is
    /// alive. Range: from 1 ms. Default: 15 s, because most proxies close a connection that is silent for a minute.
    pub heartbeat: Duration,
}

impl Default for MembershipSettings {
    fn default() -> MembershipSettings {
        MembershipSettings {
            on: true,
            detection: swim::SwimConfig::default(),
            seeds: Vec::new(),
            groups: Vec::new(),
            min_members: 1,
            tags: BTreeMap::new(),
            zone: None,
            cluster: String::new(),
            events: 1_024,
            heartbeat: Duration::from_secs(15),
        }
    }
}

impl MembershipSettings {
    /// Returns the groups that the node enters at its start.
    #[doc(hidden)]
    pub fn first_groups(&self) -> &[Gid] {
        if self.on { &self.groups } else { &[] }
    }

    /// Returns the settings of a node that does not take part.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::actors::settings::MembershipSettings;
    /// assert!(!MembershipSettings::off().on);
    /// ```
    pub fn off() -> MembershipSettings {
        MembershipSettings { on: false, ..MembershipSettings::default() }
    }

    /// Returns the defaults with a protocol period of `interval` instead of a second, and every other time in proportion. A
    /// process that is stopped for less than 2.2 periods counts as slow, not dead.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::actors::settings::MembershipSettings;
    /// use std::time::Duration;
    /// let quick = MembershipSettings::paced(Duration::from_millis(200));
    /// assert_eq!(quick.detection.suspicion_min, Duration::from_millis(440));
    /// assert!(quick.detection.check().is_ok());
    /// ```
    pub fn paced(interval: Duration) -> MembershipSettings {
        MembershipSettings { detection: swim::SwimConfig::paced(interval), ..MembershipSettings::default() }
    }
}
