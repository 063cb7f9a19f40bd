//! Tests as data: a network, the events on it, and demands that must be met afterwards.
//!
//! ```
//! use chinwag_simulation::scenario::Scenario;
//! let text = r#"{
//!     "seed": 1, "nodes": 12, "overlay": "ring", "latency": "uniform:1..5", "loss": 0.1,
//!     "links": [{"from": 0, "to": 1, "latency": "constant:80"}],
//!     "events": [
//!         {"at": 100, "do": "partition", "sides": [[0, 1, 2, 3]]},
//!         {"at": 150, "do": "tell", "node": 2, "bytes": 4096},
//!         {"at": 200, "do": "crash", "node": 9}
//!     ]
//! }"#;
//! let outcome = serde_json::from_str::<Scenario>(text)?.run(false)?;
//! assert_eq!((outcome.violations, outcome.told), (vec![], 1));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! After the last event the network heals: partitions and cuts end, paused nodes resume, and nothing is lost any more.
//! Nodes that have crashed and were not restarted stay down, unless the scenario has [`seeds`](Scenario::seeds). Then all
//! [`CHECKS`](super::checks::CHECKS) must hold within a time limit.

pub(crate) mod strike;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chinwag_actors::{local::membership, settings::Settings};
use chinwag_protocol::value::{Object, Value};
use chinwag_protocol::{group::GroupConfig, identity::Gid, overlay::Overlay};
use serde::{Deserialize, Serialize, de::Error as _};

use super::{
    Disk, GROUP, Latency, Simulation, SimulationError, Skew, Zones, check_share, gid, latency, net::Overrides,
    spread::MAX_PAYLOAD,
};

#[doc(hidden)]
pub use chinwag_protocol::bounds::Bounded;

pub use self::strike::{Damage, Target};
pub use super::{
    edits::change::{Audience, GroupChange},
    workloads::{
        clients::Operation,
        handlers::{Handler, Sending},
        sharing::Share,
    },
};

/// Milliseconds between comparisons in a scenario.
pub(super) const TICK: u64 = 200;

/// The number of periods after which every member of a cluster knows the cluster's id. It is a guess.
pub(super) const SETTLED: u64 = 40;

/// The most nodes of nine in ten drawn scenarios. Such clusters show most faults, and take a fraction of the time.
pub(super) const SMALL: usize = 6;

/// The latest time of an event in milliseconds: an hour. Idle nodes cost real time, too.
pub const LATEST: u64 = 3_600_000;

/// The timeout of a request in latencies. It is long, so that slow answers do not count as lost.
const TIMEOUT: f64 = 10.0;

/// A network and the events on it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Scenario {
    /// The seed of all random numbers.
    pub seed: u64,
    /// The number of nodes, from 1.
    pub nodes: usize,
    /// Which nodes know each other, in the form that [`Overlay`] parses.
    #[serde(default, with = "overlay")]
    pub overlay: Overlay,
    /// The sizes of further cliques, whose nodes are numbered after the others. The nodes of a clique know only each
    /// other. A clique of one is a single node, which may join others later.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beside: Vec<usize>,
    /// The latency of messages.
    pub latency: Latency,
    /// The zones, between which messages have another latency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zones: Option<Zones>,
    /// How many addresses at which nobody listens are in one list with the seeds of each node.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub absent_seeds: u16,
    /// The most other members of a node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_members: Option<u32>,
    /// The share of transmissions that are lost until the network heals.
    #[serde(default)]
    pub loss: f64,
    /// The share of calls that arrive twice, also after the network has healed.
    #[serde(default)]
    pub duplication: f64,
    /// The bytes that a link carries each second. Without it, only realistic nodes have links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<u64>,
    /// Whether all messages have the encodings and take the links of real nodes, and a node ends when it is told to stop.
    #[serde(default, skip_serializing_if = "is_false")]
    pub realistic: bool,
    /// The nodes through which those of the overlay join, at their start and after each restart. With seeds, the group has the default
    /// options, and healing also corrects all clocks, starts the nodes that are down, and brings back those that have left.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<usize>,
    /// The protocol period of membership in milliseconds, or `None` for nodes without membership. With membership,
    /// losses and events begin after the nodes have had time to hear from each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watch: Option<u64>,
    /// Whether losses and events begin at once, before nodes with membership can have heard from each other.
    #[serde(default, skip_serializing_if = "is_false")]
    pub early: bool,
    /// Whether the seed decides the order of the messages and timers that are due at the same instant.
    #[serde(default, skip_serializing_if = "is_false")]
    pub shuffle: bool,
    /// Demands beyond the checks that apply to every scenario.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub demands: BTreeSet<Demand>,
    /// The number of rumors that a node keeps for others, if it is lower than the default. A rumor that all nodes have
    /// dropped cannot reach everyone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained: Option<u32>,
    /// The bounds on what a node remembers that are far lower than those of a real node.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub bounds: BTreeMap<Bounded, u8>,
    /// The links that differ from the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// The clocks that are wrong from the start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clocks: Vec<Skew>,
    /// The nodes that keep their state over restarts. The others forget it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<Disk>,
    /// The events.
    pub events: Vec<ScenarioEvent>,
}

/// A demand that a scenario makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Demand {
    /// A dead node that one member has heard from is removed by all members, also by those that have not heard from it.
    Liveness,
    /// A node that restarts on its address learns the groups that list it, and a node that joins learns all members of
    /// the group that it joins.
    Groups,
    /// Each observer reports a process that has ended once, and lists it no more. A cluster at rest is quiet. It needs seeds.
    Forgetting,
    /// A singleton outlasts drains without a failed call, and its term never falls. It needs seeds.
    Succession,
}

/// The link from one node to another. The opposite direction is another link.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// The sender.
    pub from: usize,
    /// The receiver.
    pub to: usize,
    /// The latency of the link, if it differs from that of the network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// The share of messages that are lost on the link until the network heals, if it differs from that of the network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<f64>,
}

/// An event. Events happen in the order of time, and those of the same time in the order of the list.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ScenarioEvent {
    /// Virtual time in milliseconds since the events began, at most [`LATEST`].
    pub at: u64,
    /// The action.
    #[serde(flatten)]
    pub what: Action,
}

impl<'de> Deserialize<'de> for ScenarioEvent {
    /// Deserializes in two steps, because a flattened enum would accept unknown keys.
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<ScenarioEvent, D::Error> {
        let Value::Object(mut fields) = <Value as Deserialize>::deserialize(deserializer)? else {
            return Err(D::Error::custom("expected an event as an object"));
        };
        let at = fields.remove("at").ok_or_else(|| D::Error::missing_field("at"))?;
        let at: u64 = at.deserialize().map_err(|why| D::Error::custom(format!("at: {why}")))?;
        let what = read_action(&fields).map_err(|why| D::Error::custom(format!("the event at {at} ms: {why}")))?;
        Ok(ScenarioEvent { at, what })
    }
}

/// Reads an action. serde does not say which field of a tagged enum is wrong, so the error names the first one that causes it.
fn read_action(fields: &Object) -> Result<Action, String> {
    let read = |fields: &Object| Value::from(fields.clone()).deserialize::<Action>().map_err(|why| why.to_string());
    read(fields).map_err(|why| {
        let has_error_with = |key: &str| {
            let alone = fields.iter().filter(|(other, _)| ["do", key].contains(other));
            read(&alone.map(|(key, value)| (key, value.clone())).collect()).is_err_and(|alone| alone == why)
        };
        let keys = ["do"].into_iter().chain(fields.iter().map(|(key, _)| key));
        let mut causes = keys.filter(|key| has_error_with(key));
        match causes.next().filter(|key| *key != "do") {
            Some(key) if !why.contains(&format!("`{key}`")) => format!("{key}: {why}"),
            _ => why.clone(),
        }
    })
}

/// An action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "lowercase", deny_unknown_fields)]
#[non_exhaustive]
pub enum Action {
    /// A node starts a rumor, if it is up.
    Tell {
        /// The node.
        node: usize,
        /// The minimum length of the message in bytes.
        #[serde(default, skip_serializing_if = "is_zero")]
        bytes: usize,
    },
    /// A node that is up does something of the application that is simulated. See [`Swarm::action`](super::Swarm::action).
    Act {
        /// The name of the action.
        name: String,
        /// The node.
        node: usize,
    },
    /// A node that is up sends three messages to handlers that every node has in a scenario with this action.
    Work {
        /// The node.
        node: usize,
        /// How the messages are sent.
        send: Sending,
        /// Their handler.
        handler: Handler,
    },
    /// A node that is up tells others lies for about a second, as any member can: claims about the others, messages in their
    /// names, and members that do not exist. It needs membership.
    Lie {
        /// The node.
        node: usize,
        /// What the lies are drawn from.
        seed: u64,
    },
    /// A node's process ends at once, and its host refuses connections.
    Crash {
        /// The node.
        node: usize,
    },
    /// A node's host is gone at once, and nothing answers.
    Vanish {
        /// The node.
        node: usize,
    },
    /// A node stops as a program does that is told to: it says farewell, and saves its state if it has a disk.
    Stop {
        /// The node.
        node: usize,
    },
    /// A node restarts at its address, whether or not it was up. It continues with what is on its disk, if it has one.
    Restart {
        /// The node.
        node: usize,
    },
    /// A node restarts at its address without any members, and joins through others. It needs membership. It has no disk from
    /// then on.
    Join {
        /// The node.
        node: usize,
        /// The seeds, of which the first that answers is used. At least one. The node may be among them.
        through: Vec<usize>,
        /// Whether the node joins only `all`, and not the group of the other nodes.
        #[serde(default, skip_serializing_if = "is_false")]
        ungrouped: bool,
    },
    /// An operator puts a group on nodes that are up.
    Put {
        /// The group's name.
        group: String,
        /// The nodes on which the group is put. At least one.
        on: Vec<usize>,
        /// The members of the group.
        members: Vec<usize>,
    },
    /// A node pauses, like a suspended process.
    Pause {
        /// The node.
        node: usize,
    },
    /// A paused node resumes.
    Resume {
        /// The node.
        node: usize,
    },
    /// The network divides. The nodes that are not named form one more side.
    Partition {
        /// The sides.
        sides: Vec<Vec<usize>>,
    },
    /// Messages from one node to another are lost from now on.
    Cut {
        /// The sender.
        from: usize,
        /// The receiver.
        to: usize,
    },
    /// Messages from one node to another are lost, and healing does not repair the link. Nodes that nothing else
    /// connects fail the checks, which shows that the checks can fail.
    Break {
        /// The sender.
        from: usize,
        /// The receiver.
        to: usize,
    },
    /// Partitions, cuts and lags end.
    Heal {},
    /// The share of transmissions that are lost changes until the network heals.
    Loss {
        /// The share, from 0 to less than 1.
        share: f64,
    },
    /// The latency of messages changes.
    Latency {
        /// The latency.
        latency: Latency,
    },
    /// The clock of a node changes for its next life.
    Clock(Skew),
    /// The network heals and the checks must hold, as at the end. The time that this takes is added to that of all later events.
    Check {},
    /// An operator replaces the secret of all nodes while they run.
    Rotate {},
    /// The links of a node break, in the middle of what they carry.
    Disconnect {
        /// The node.
        node: usize,
    },
    /// A node that is up uses a topic, a key of a map, or a counter of the group.
    Share {
        /// The node.
        node: usize,
        /// What it does.
        what: Share,
        /// The topic or the key.
        name: String,
    },
    /// A node drains as after SIGTERM, and ends.
    Drain {
        /// The node.
        node: usize,
    },
    /// Nodes drain and restart in turn, each once the one before is ready. Later events do not wait for that. It needs seeds.
    Roll {
        /// The nodes, in order. At least one.
        nodes: Vec<usize>,
        /// How long each is down, in milliseconds.
        #[serde(default, skip_serializing_if = "is_zero")]
        down: u64,
        /// How long after one is ready the next drains, in milliseconds.
        #[serde(default, skip_serializing_if = "is_zero")]
        rest: u64,
    },
    /// A node leaves the cluster, and goes on running. It needs seeds.
    Leave {
        /// The node.
        node: usize,
    },
    /// A node that has left takes part again. It needs seeds.
    Rejoin {
        /// The node.
        node: usize,
    },
    /// The time of day of a node changes at once, and for its later lives.
    Jump {
        /// The node.
        node: usize,
        /// How far its clock is ahead from now on, in milliseconds.
        offset: i64,
    },
    /// A client begins to use a node, through all lives of that node. It needs seeds.
    Client {
        /// The node.
        node: usize,
        /// What the client does.
        what: Operation,
        /// The pause after each attempt in milliseconds, from 1.
        every: u64,
        /// For how many milliseconds it makes further attempts after the first.
        #[serde(default, skip_serializing_if = "is_zero")]
        lasts: u64,
    },
    /// Nodes become [slow](crate::Net::slow), as on an overloaded machine.
    Slow {
        /// The nodes.
        nodes: Vec<usize>,
        /// The milliseconds that each message takes them, up to 1,000. With 0 they are fast again.
        each: u64,
    },
    /// The zone of a node changes for its next life. It needs zones and membership.
    Move {
        /// The node.
        node: usize,
        /// The number of the zone, from 0.
        zone: usize,
    },
    /// Messages from some nodes to others take longer, until the network heals. The opposite direction is as fast as before.
    Lag {
        /// The senders.
        from: Vec<usize>,
        /// The receivers.
        to: Vec<usize>,
        /// By how many milliseconds.
        by: u64,
    },
    /// Two sets of nodes, such as two zones, cannot reach each other until the network heals. All other nodes reach both.
    Sever {
        /// The two sets.
        sides: [Vec<usize>; 2],
    },
    /// The actor that takes the streams of clients on a node is slow for a time.
    Throttle {
        /// The node.
        node: usize,
        /// The milliseconds that each message takes it.
        each: u32,
        /// For how many milliseconds.
        lasts: u32,
    },
    /// That actor stops after its next message, and its node runs on without it.
    Quit {
        /// The node.
        node: usize,
    },
    /// An operator changes a group on all its members, through a node that is up and knows it.
    Edit {
        /// The group's name.
        group: String,
        /// The member that is called.
        node: usize,
        /// The change.
        how: Edit,
        /// The node that it concerns.
        member: usize,
    },
    /// An operator calls the service `groups` through a node that is up. It needs seeds.
    Groups {
        /// The node, which need not be a member.
        node: usize,
        /// Whose service is called.
        on: Audience,
        /// The group that is edited. `all` takes only additions and removals, on `all`.
        group: String,
        /// The method and its arguments.
        change: GroupChange,
    },
    /// A node restarts with other arguments, whether or not it was up. It needs seeds.
    Start {
        /// The node.
        node: usize,
        /// The nodes that it lists before the seeds of the scenario.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        through: Vec<usize>,
        /// The groups that it declares, as with `--group`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        groups: Vec<String>,
        /// Whether it has no disk from now on.
        #[serde(default, skip_serializing_if = "is_false")]
        blank: bool,
    },
    /// The machine of a node sleeps until the node is resumed. It is paused, and its connections are lost.
    Sleep {
        /// The node.
        node: usize,
    },
    /// A fault hits a node, and ends by itself. Later events do not wait for that. It needs seeds.
    Strike {
        /// The node.
        target: Target,
        /// The fault.
        damage: Damage,
        /// For how many milliseconds.
        lasts: u64,
    },
    /// An [action of the application](Action::Act) runs on the node that has sent most of the last requests.
    Aim {
        /// The name of the action.
        name: String,
    },
    /// A node starts for the first time, so it is down until this event. It needs other nodes as seeds.
    Arrive {
        /// The node.
        node: usize,
    },
    /// A node vanishes, and neither later events nor healing restart it. It needs other nodes as seeds.
    Depart {
        /// The node.
        node: usize,
    },
    /// A [client](Action::Client) begins to use any group, which may be edited meanwhile. It needs seeds.
    Use {
        /// The node, which need not be a member.
        node: usize,
        /// The group's name.
        group: String,
        /// `gossip`, `replay`, `mark` or `census`.
        what: Operation,
        /// The pause after each attempt in milliseconds, from 1.
        every: u64,
        /// For how many milliseconds it makes further attempts after the first.
        #[serde(default, skip_serializing_if = "is_zero")]
        lasts: u64,
    },
    /// The [pretended thread](crate::Net::on_thread) of a node stalls. In a scenario with this action, the actors of the clients run on such
    /// threads.
    Stall {
        /// The node.
        node: usize,
        /// For how long, in milliseconds.
        lasts: u64,
        /// How many milliseconds the thread takes to wake up from then on.
        #[serde(default)]
        lag: u64,
    },
}

/// A change of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Edit {
    /// `groups.add`.
    Add,
    /// `groups.rem`.
    Rem,
    /// `status.spawn`, of a node that has run alone so far.
    Spawn,
}

fn check_group(name: &str) -> Result<(), SimulationError> {
    let gid = Gid::new(name).map_err(|why| SimulationError::Argument(why.to_string()))?;
    if gid.is_all() || gid.is_local() {
        return Err(SimulationError::Argument(format!(
            "the group {name:?} cannot be declared, or edited or used in this way"
        )));
    }
    Ok(())
}

fn is_false(value: &bool) -> bool {
    !value
}

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

impl Action {
    /// The nodes that the action names.
    pub fn nodes(&self) -> Vec<usize> {
        match self {
            Action::Tell { node, .. }
            | Action::Act { node, .. }
            | Action::Work { node, .. }
            | Action::Share { node, .. }
            | Action::Disconnect { node }
            | Action::Stall { node, .. }
            | Action::Lie { node, .. }
            | Action::Crash { node }
            | Action::Vanish { node }
            | Action::Stop { node }
            | Action::Restart { node }
            | Action::Pause { node }
            | Action::Sleep { node }
            | Action::Arrive { node }
            | Action::Depart { node }
            | Action::Strike { target: Target::Node(node), .. }
            | Action::Resume { node }
            | Action::Drain { node }
            | Action::Leave { node }
            | Action::Rejoin { node }
            | Action::Jump { node, .. }
            | Action::Move { node, .. }
            | Action::Throttle { node, .. }
            | Action::Quit { node }
            | Action::Use { node, .. }
            | Action::Client { node, .. } => vec![*node],
            Action::Roll { nodes, .. } | Action::Slow { nodes, .. } => nodes.clone(),
            Action::Groups { node, change, .. } => [&[*node], change.named()].concat(),
            Action::Join { node, through, .. } | Action::Start { node, through, .. } => {
                [&[*node], &through[..]].concat()
            }
            Action::Put { on, members, .. } => [&on[..], &members[..]].concat(),
            Action::Partition { sides } => sides.concat(),
            Action::Sever { sides } => sides.concat(),
            Action::Lag { from, to, .. } => [&from[..], &to[..]].concat(),
            Action::Cut { from, to } | Action::Break { from, to } | Action::Edit { node: from, member: to, .. } => {
                vec![*from, *to]
            }
            Action::Heal {}
            | Action::Check {}
            | Action::Loss { .. }
            | Action::Latency { .. }
            | Action::Rotate {}
            | Action::Strike { .. }
            | Action::Aim { .. } => Vec::new(),
            Action::Clock(skew) => vec![skew.node],
        }
    }

    /// Checks that the action is possible with this number of nodes.
    fn check(&self, nodes: usize) -> Result<(), SimulationError> {
        let impossible = |why: String| Err(SimulationError::Argument(why));
        if let Some(node) = self.nodes().into_iter().find(|node| *node >= nodes) {
            return impossible(format!("it names node {node}; the last node is {}", nodes.max(1) - 1));
        }
        match self {
            Action::Tell { bytes, .. } if *bytes > MAX_PAYLOAD => {
                impossible(format!("a message has at most {MAX_PAYLOAD} bytes, not {bytes}"))
            }
            Action::Partition { .. } | Action::Sever { .. } => {
                let mut named = BTreeSet::new();
                match self.nodes().into_iter().find(|node| !named.insert(*node)) {
                    Some(node) => impossible(format!("node {node} is on two sides of a partition, or twice on one")),
                    None => Ok(()),
                }
            }
            Action::Join { node, through, .. } if through.is_empty() => {
                impossible(format!("node {node} joins through at least one node"))
            }
            Action::Put { on, .. } if on.is_empty() => impossible("a group is put on at least one node".to_owned()),
            Action::Put { group, .. } => match Gid::new(group) {
                Ok(gid) if gid.is_all() || gid.is_local() || group == GROUP => {
                    impossible(format!("an operator cannot put the group {group:?}"))
                }
                Ok(_) => Ok(()),
                Err(why) => impossible(why.to_string()),
            },
            Action::Cut { from, to } | Action::Break { from, to } if from == to => {
                impossible(format!("node {from} has no link to itself"))
            }
            Action::Groups { group, on: Audience::All, change, .. } if group == "all" && !change.is_whole() => Ok(()),
            Action::Groups { group, .. } => check_group(group),
            Action::Start { groups, .. } => groups.iter().try_for_each(|group| check_group(group)),
            Action::Loss { share } => check_share("loss", *share),
            Action::Clock(skew) => skew.checked(nodes).map(drop),
            Action::Jump { node, offset } => Skew::none(*node).offset(*offset).checked(nodes).map(drop),
            Action::Roll { nodes, .. } if nodes.is_empty() => impossible("a roll has at least one node".to_owned()),
            Action::Slow { each: 1_001.., .. } => impossible("a message takes a slow node at most 1000 ms".to_owned()),
            Action::Lag { by, .. }
            | Action::Strike { lasts: by, .. }
            | Action::Stall { lasts: by, .. }
            | Action::Stall { lag: by, .. }
                if *by > LATEST =>
            {
                impossible(format!("a time is at most {LATEST} ms, not {by}"))
            }
            Action::Client { every: 0, .. } | Action::Use { every: 0, .. } => {
                impossible("a client pauses for at least 1 ms".to_owned())
            }
            Action::Roll { down: one, rest: other, .. }
            | Action::Client { every: one, lasts: other, .. }
            | Action::Use { every: one, lasts: other, .. }
                if *one.max(other) > LATEST =>
            {
                impossible(format!("a time is at most {LATEST} ms, not {}", one.max(other)))
            }
            Action::Use { what, .. } if !what.suits_any_group() => {
                impossible("\"use\" takes gossip, replay, mark or census".to_owned())
            }
            Action::Use { group, .. } => check_group(group),
            _ => Ok(()),
        }
    }

    fn latency(&self) -> Option<Latency> {
        match self {
            Action::Latency { latency } => Some(*latency),
            _ => None,
        }
    }
}

mod overlay {
    use super::*;

    pub(super) fn serialize<S: serde::Serializer>(overlay: &Overlay, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(overlay)
    }

    pub(super) fn deserialize<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Overlay, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl Scenario {
    /// Nodes that all know each other, on a network with a latency of 1 ms and without loss, and no events.
    ///
    /// ```
    /// use chinwag_simulation::scenario::{Action, Scenario};
    ///
    /// let mut scenario = Scenario::new(1, 5);
    /// scenario.loss = 0.2;
    /// let text = r#"{"at": 50, "do": "crash", "node": 4}"#;
    /// scenario.events.push(serde_json::from_str(text).map_err(|why| why.to_string())?);
    /// assert_eq!(scenario.events[0].what, Action::Crash { node: 4 });
    /// assert_eq!(scenario.run(false).map_err(|why| why.to_string())?.violations, []);
    /// # Ok::<(), String>(())
    /// ```
    pub fn new(seed: u64, nodes: usize) -> Scenario {
        Scenario {
            seed,
            nodes,
            overlay: Overlay::Clique,
            beside: Vec::new(),
            latency: Latency::Constant(1),
            zones: None,
            absent_seeds: 0,
            max_members: None,
            loss: 0.0,
            duplication: 0.0,
            bandwidth: None,
            realistic: false,
            seeds: Vec::new(),
            watch: None,
            early: false,
            shuffle: false,
            demands: BTreeSet::new(),
            retained: None,
            bounds: BTreeMap::new(),
            links: Vec::new(),
            clocks: Vec::new(),
            disks: Vec::new(),
            events: Vec::new(),
        }
    }

    /// The number of all nodes, with those of further cliques.
    pub fn total(&self) -> usize {
        self.beside.iter().fold(self.nodes, |total, size| total.saturating_add(*size))
    }

    pub(super) fn has_lies(&self) -> bool {
        self.events.iter().any(|event| matches!(event.what, Action::Lie { .. }))
    }

    /// Whether an operator puts a group.
    pub(super) fn has_puts(&self) -> bool {
        self.events.iter().any(|event| matches!(event.what, Action::Put { .. }))
    }

    /// Returns the groups that events edit or declare.
    pub(super) fn edited(&self) -> BTreeSet<String> {
        let groups = self.events.iter().flat_map(|event| match &event.what {
            // without seeds, the overlay decides who is in these groups
            Action::Edit { group, .. } if self.seeds.is_empty() && [GROUP, "all"].contains(&group.as_str()) => &[],
            Action::Edit { group, .. } | Action::Groups { group, .. } => std::slice::from_ref(group),
            Action::Start { groups, .. } => &groups[..],
            _ => &[],
        });
        groups.cloned().collect()
    }

    /// Returns the groups whose views the checks follow over time.
    fn observed(&self) -> Vec<Gid> {
        if self.seeds.is_empty() || !self.has_edits() && !self.demands(Demand::Forgetting) {
            return Vec::new();
        }
        self.edited().iter().map(String::as_str).chain([GROUP, "all"]).map(gid).collect()
    }

    pub(super) fn demands(&self, demand: Demand) -> bool {
        self.demands.contains(&demand)
    }

    /// Whether events edit a group, or change what a node declares.
    pub(super) fn has_edits(&self) -> bool {
        self.events
            .iter()
            .any(|event| matches!(event.what, Action::Edit { .. } | Action::Groups { .. } | Action::Start { .. }))
    }

    /// Whether the nodes stay in the group in which they begin, as many checks assume.
    pub(super) fn keeps_group(&self) -> bool {
        let leaves = |event: &ScenarioEvent| matches!(event.what, Action::Groups { .. } | Action::Start { .. });
        self.seeds.is_empty()
            || self.beside.is_empty() && !self.events.iter().any(leaves) && !self.edited().contains(GROUP)
    }

    /// How many events send messages to the built-in handlers.
    pub(super) fn works(&self) -> u32 {
        self.events.iter().filter(|event| matches!(event.what, Action::Work { .. })).count() as u32
    }

    pub(super) fn has_shares(&self) -> bool {
        self.events.iter().any(|event| matches!(event.what, Action::Share { .. }))
            || self.has_client(|what| what == Operation::Subscribe)
    }

    /// Whether a client makes one of these operations.
    pub(super) fn has_client(&self, is_meant: impl Fn(Operation) -> bool) -> bool {
        self.events
            .iter()
            .any(|event| matches!(event.what, Action::Client { what, .. } | Action::Use { what, .. } if is_meant(what)))
    }

    /// Iterates over the nodes that arrive.
    pub(super) fn latecomers(&self) -> impl Iterator<Item = usize> {
        self.events.iter().filter_map(|event| match event.what {
            Action::Arrive { node } => Some(node),
            _ => None,
        })
    }

    /// Whether a node joins others.
    pub(super) fn has_joins(&self) -> bool {
        self.events.iter().any(|event| matches!(event.what, Action::Join { .. }))
    }

    /// The simulation of the network.
    pub(super) fn simulation(&self) -> Simulation {
        let timeout = (TIMEOUT * self.slowest()).max(50.0) + self.longest_transfer();
        let mut group = GroupConfig::new(gid(GROUP));
        let mut settings = Settings::from(membership::Settings::off());
        if self.seeds.is_empty() {
            group = group.with("tick", TICK as f64).with("requestTimeout", timeout.round());
        }
        let mut overrides = Overrides {
            max_members: self.max_members,
            retained_rumors: None,
            bounds: self.bounds.clone().into_iter().collect(),
            tree_width: self.has_client(|what| what == Operation::Poll).then(|| self.nodes.isqrt().max(2)),
        };
        match self.retained {
            Some(retained) if self.seeds.is_empty() => group = group.with("retainedCount", f64::from(retained)),
            Some(retained) => overrides.retained_rumors = Some(retained as usize),
            None => {}
        }
        if let Some(period) = self.watch {
            settings.membership = membership::Settings::paced(Duration::from_millis(period));
        }
        let loss = if self.watch.is_some() { 0.0 } else { self.loss };
        let simulation = Simulation::new(self.seed)
            .nodes(self.nodes)
            .beside(self.beside.iter().copied())
            .overlay(self.overlay)
            .seeds(self.seeds.iter().copied())
            .latency(self.latency)
            .loss(loss)
            .duplication(self.duplication)
            .settings(settings)
            .group(group);
        let simulation = self.clocks.iter().fold(simulation, |simulation, skew| simulation.clock(*skew));
        let simulation = self.disks.iter().fold(simulation, |simulation, disk| simulation.disk(*disk));
        let simulation = self.zones.into_iter().fold(simulation, Simulation::zones);
        let simulation = self.bandwidth.into_iter().fold(simulation, Simulation::bandwidth);
        let simulation = if self.realistic { simulation.with_real_messages() } else { simulation };
        let has_handlers = self.works() > 0 || self.has_client(|what| what.handler().is_some());
        Simulation {
            has_handlers,
            has_threads: self.events.iter().any(|event| matches!(event.what, Action::Stall { .. })),
            has_edits: self.has_edits(),
            observed: self.observed(),
            absent_seeds: self.absent_seeds,
            latecomers: self.latecomers().collect(),
            is_early: self.early,
            overrides,
            ..simulation.shuffle(self.shuffle)
        }
    }

    /// Checks the scenario without running it.
    ///
    /// # Errors
    /// A [`SimulationError`] that says what is invalid.
    pub fn check(&self) -> Result<(), SimulationError> {
        let impossible = |why: String| Err(SimulationError::Argument(why));
        for ScenarioEvent { at, what } in &self.events {
            if *at > LATEST {
                return impossible(format!("an event at {at} ms is too late; the latest time is {LATEST} ms"));
            }
            what.check(self.total())
                .map_err(|why| SimulationError::Argument(format!("the event at {at} ms: {why}")))?;
            if let Action::Move { zone, .. } = what
                && (self.watch.is_none() || self.zones.is_none_or(|zones| *zone >= zones.count))
            {
                return impossible(format!(
                    "the event at {at} ms: a move needs \"watch\", and \"zones\" with the zone {zone}"
                ));
            }
            if let Action::Arrive { node } | Action::Depart { node } = what
                && (self.seeds.contains(node) || self.has_edits())
            {
                return impossible(format!(
                    "the event at {at} ms: a node that arrives or departs is no seed, and no group is edited"
                ));
            }
            if matches!(what, Action::Join { .. }) && self.watch.is_none() {
                return impossible(format!(
                    "the event at {at} ms: a join needs \"watch\", the protocol period of membership"
                ));
            }
        }
        let needs_seeds = |what: &Action| {
            matches!(what, Action::Roll { .. } | Action::Leave { .. } | Action::Rejoin { .. } | Action::Client { .. })
                || matches!(what, Action::Groups { .. } | Action::Start { .. } | Action::Strike { .. })
                || matches!(what, Action::Arrive { .. } | Action::Depart { .. } | Action::Use { .. })
        };
        if let Some(event) = self.events.iter().find(|event| self.seeds.is_empty() && needs_seeds(&event.what)) {
            return impossible(format!("the event at {} ms needs \"seeds\", through which the nodes join", event.at));
        }
        if self.seeds.is_empty() && !self.demands.is_disjoint(&[Demand::Forgetting, Demand::Succession].into()) {
            return impossible("the demands forgetting and succession need \"seeds\"".to_owned());
        }
        let are_newcomers = self.has_edits() && self.beside.iter().all(|size| *size == 1);
        if !self.seeds.is_empty() && (!self.beside.is_empty() && !are_newcomers || self.has_joins()) {
            return impossible(
                "with \"seeds\", all nodes join through these: there is no \"beside\" or \"join\"".to_owned(),
            );
        }
        for Link { from, to, latency, loss } in &self.links {
            let way = Action::Cut { from: *from, to: *to };
            way.check(self.total())
                .map_err(|why| SimulationError::Argument(format!("the link {from} to {to}: {why}")))?;
            loss.map_or(Ok(()), |share| check_share("loss", share))?;
            latency.map_or(Ok(self.latency), Latency::checked)?;
        }
        check_share("loss", self.loss)?;
        let slowest = self.slowest();
        if TIMEOUT * slowest > latency::LONGEST.into() {
            let longest = f64::from(latency::LONGEST) / TIMEOUT;
            return impossible(format!("a message takes at most {longest} ms on average in a scenario, not {slowest}"));
        }
        if let Some(period) = self.watch {
            let detection = membership::Settings::paced(Duration::from_millis(period)).detection;
            detection.check().map_err(|why| SimulationError::Argument(why.to_string()))?;
        }
        if let Some(bound) = self.bounds.values().find(|bound| **bound < 2) {
            return impossible(format!("each of the \"bounds\" is at least 2, not {bound}"));
        }
        match self.retained {
            Some(0) => impossible("a node holds at least one rumor".to_owned()),
            _ => self.simulation().check().map(drop),
        }
    }

    /// The longest mean latency at any time and on any link.
    pub(super) fn slowest(&self) -> f64 {
        let links = self.links.iter().filter_map(|link| link.latency);
        let later = self.events.iter().filter_map(|event| event.what.latency());
        links
            .chain(later)
            .chain(self.zones.map(|zones| zones.latency))
            .map(Latency::mean)
            .fold(self.latency.mean(), f64::max)
    }

    /// The time that a line needs for the longest rumor, in milliseconds.
    fn longest_transfer(&self) -> f64 {
        let lengths = self.events.iter().filter_map(|event| match event.what {
            Action::Tell { bytes, .. } => Some(bytes),
            _ => None,
        });
        let longest = lengths.max().unwrap_or(0);
        self.bandwidth.map_or(0.0, |bandwidth| 1_000.0 * longest as f64 / bandwidth.max(1) as f64)
    }

    /// The mean time of a write on the slowest disk, in milliseconds.
    pub(super) fn slowest_disk(&self) -> f64 {
        self.disks.iter().map(|disk| disk.write.mean()).fold(0.0, f64::max)
    }

    /// The scenario as JSON, from which it can be deserialized again.
    pub fn to_json(&self) -> String {
        // serializing numbers and names cannot fail
        serde_json::to_string(self).unwrap_or_default()
    }
}
