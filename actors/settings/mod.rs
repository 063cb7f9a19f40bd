//! The settings of a node.

pub(crate) mod defaults;
mod membership;
pub(crate) mod scripts;
mod seed;

use std::time::Duration;

use chinwag_protocol::{
    bounds::Bounds,
    call::{MAX_DEADLINE, Rights},
    rumor::GossipConfig,
    tree::MOST_DIRECT,
    values,
    wire::Limits,
};

use self::scripts::ScriptSettings;

pub use self::{membership::MembershipSettings, seed::Seed};

/// The bounds of one node, and how it runs shipped functions and takes part in membership. Past a bound the node refuses with
/// `Busy`, so that no queue grows without limit.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::{Settings, actors::settings::MembershipSettings};
/// let mut settings = Settings::default();
/// settings.calls_in_flight = 64;
/// assert_eq!(settings.calls_to_a_peer, 256);
/// let alone = Settings::from(MembershipSettings::off());
/// assert!(!alone.membership.on);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settings {
    /// The number of calls under way that came from outside or from this program. Calls from outside that wait for the node's thread
    /// count, so this also bounds how far a node falls behind. Range: from 1. Default: 1,024, a guess. Each call holds the memory of a
    /// body, for up to 5 s by default.
    pub calls_in_flight: usize,
    /// The number of calls under way that other calls made. They are counted separately, so that two full nodes that relay calls
    /// to each other do not deadlock. Range: from 1. Default: 4,096, because a call of a group makes one call for each member.
    pub relayed_calls_in_flight: usize,
    /// The number of messages of gossip that are performed at a time. The calls of other nodes and programs do not count, and do not
    /// wait for them. Range: from 1. Default: 1,024, a guess.
    pub messages_in_flight: usize,
    /// How many rumors of a group the node retains for members that lack them, unless the group says `retainedCount`. An origin waits
    /// when a member is half of this behind. Default 4,096.
    pub retained_rumors: usize,
    /// How many bytes of memory they may take. Default 32 MiB.
    pub retained_bytes: usize,
    /// For how long it retains them, unless the group says `retainedAge`. Default 10 minutes.
    pub retained_age: Duration,
    /// How long the rumors of this node wait for a member that makes no progress. The member is then left behind, and reports a gap if it
    /// misses some. Default 10 s.
    pub stall_time: Duration,
    /// The largest group whose members this node calls itself. A call on a larger one travels down a tree, which takes more round trips
    /// and fewer requests of this node. Default 512.
    pub most_direct: usize,
    /// The most relays that a node asks in such a call. The simulator lowers it, so that small groups have deep trees.
    #[doc(hidden)]
    pub tree_width: usize,
    /// The longest transfer that the node reads and writes. It is set from the node's limits at the start.
    pub(crate) transfer_bytes: usize,
    /// The tiny bounds of a simulated node.
    #[doc(hidden)]
    pub bounds: Bounds,
    /// The longest time that a caller from outside can set for a call. A longer one is shortened, and the error says so if the call then
    /// fails. A call that waits for something that never happens keeps its place among the calls under way for this long. Range: up to the
    /// default of 10 minutes.
    pub longest_deadline: Duration,
    /// How long a node that is told to drain is not ready and still serves, before the drain begins. Make it longer than your load
    /// balancer takes to notice. Range: up to 10 minutes. Default: zero.
    pub drain_delay: Duration,
    /// The time that a drain has after that delay. Raise it for handlers or sessions that need longer, together with the grace
    /// period of your service manager. Range: up to 10 minutes. Default: 8.5 s.
    pub drain_timeout: Duration,
    /// A drain goes on beyond that time while keys or singletons work off their messages or their states leave, for at most this long in
    /// all. Range: up to 10 minutes. Default: 5 minutes.
    pub longest_drain: Duration,
    /// The number of nodes that this node has spawned with `status.spawn` and that run. These may spawn
    /// [fewer](Settings::grandchildren). Range: from 0, which spawns none. Default: 1,024, about as many as a small machine holds.
    pub children: usize,
    /// The number of connections that clients have open to the node. Past it, connections without a call under way are closed. The
    /// limit on open files can be lower. Range: from [`MIN_CONNECTIONS`](Settings::MIN_CONNECTIONS). Default: 8,192; an idle connection
    /// takes about 20 kB.
    pub connections: usize,
    /// The number of calls under way to one peer. Typed calls count separately for each actor. Default: 256.
    pub calls_to_a_peer: usize,
    /// The number of calls that wait, within their deadlines, until fewer calls to the same peer are under way. Default: 4,096.
    pub calls_waiting_for_a_peer: usize,
    /// The memory that one service may take that was put with `routes.put`, in bytes. Functions count as their text. Default:
    /// 8 MiB, the longest message. A service within it can consist of any number of values.
    pub bytes_of_a_service: usize,
    /// The memory that all such services may take together, in bytes. Default: 64 MiB, a guess: eight of the largest services,
    /// or the 4,096 services that a node keeps with 16 KiB each.
    pub bytes_of_services: usize,
    /// The bytes of the maps and counters of all groups, from which on the node refuses writes that add more. It takes 64 MiB more from
    /// other members. Default: 4 GiB, or an eighth of the [memory](Settings::fit_memory) and at least the 64 MiB of one group.
    pub bytes_of_values: usize,
    /// Whether clients that read a topic as server-sent events can make its publishers wait. Otherwise a slow one gets a gap. Default: yes.
    pub streams_slow_publishers: bool,
    /// The memory to which the bounds in bytes are [fitted](Settings::fit_memory), or `None` if they have their full sizes.
    pub(crate) memory: Option<usize>,
    /// What the rumors of other nodes may do on this node, and the fan-out functions of groups. Both travel between nodes, so a node
    /// that other machines can reach gives them no more rights than a caller on another machine has. Default: all.
    pub rumors: Rights,
    /// Whether the node runs shipped functions, and within which bounds.
    pub scripts: ScriptSettings,
    /// How the node takes part in membership. The bounds above do not apply to its requests.
    pub membership: MembershipSettings,
}

impl Settings {
    /// The lowest limit on connections. With fewer, a member and a client close each other's connections before these have carried a call.
    pub const MIN_CONNECTIONS: usize = 4;

    /// Lets rumors be as long as a transport with these limits carries.
    #[doc(hidden)]
    pub fn fit_limits(&mut self, limits: &Limits) {
        let Limits { bytes, written, .. } = limits.for_transfers();
        self.transfer_bytes = bytes.min(written);
    }

    /// Shrinks the bounds in bytes and the number of connections, all by one factor, so that these bounds take half of this memory. From
    /// 4.4 GiB on, they have their full sizes. Shared values get an eighth. The rest is for the program, its connections, its calls, and what
    /// it knows of groups and members.
    /// Call this once, before you set single bounds.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// let mut settings = chinwag::Settings::default();
    /// settings.fit_memory(1_120 << 20);
    /// assert_eq!((settings.bytes_of_services, settings.connections), (16 << 20, 2_048));
    /// ```
    pub fn fit_memory(&mut self, bytes: usize) {
        self.memory = Some(bytes);
        self.connections = self.fitted(self.connections).max(Settings::MIN_CONNECTIONS);
        self.bytes_of_services = self.fitted(self.bytes_of_services);
        self.bytes_of_a_service = self.bytes_of_a_service.min(self.bytes_of_services);
        self.bytes_of_values = (bytes / 8).max(values::MOST_BYTES);
        self.scripts.memory = self.fitted(self.scripts.memory);
    }

    /// Returns the memory to which the bounds have been [fitted](Settings::fit_memory).
    #[doc(hidden)]
    pub const fn memory(&self) -> Option<usize> {
        self.memory
    }

    /// Returns the size of a bound within the [memory](Settings::fit_memory) of the node. It is at least a sixteenth of the full size,
    /// because a script engine needs as much.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// let mut settings = chinwag::Settings::default();
    /// assert_eq!(settings.fitted(64 << 20), 64 << 20);
    /// settings.fit_memory(1 << 20);
    /// assert_eq!(settings.fitted(64 << 20), 4 << 20);
    /// ```
    pub fn fitted(&self, full: usize) -> usize {
        let Some(memory) = self.memory else { return full };
        let fitted = full as u128 * (memory / 2).min(defaults::FITTED_BYTES) as u128 / defaults::FITTED_BYTES as u128;
        (fitted as usize).max(full / 16)
    }

    /// Returns how many nodes each node may spawn that this node spawns: 4 by default, and a sixteenth of any other number of
    /// [`children`](Settings::children). The number falls with each generation, so code that spawns nodes that run the same code
    /// ends soon.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// let mut settings = chinwag::Settings::default();
    /// assert_eq!(settings.grandchildren(), 4);
    /// settings.children = 4;
    /// assert_eq!(settings.grandchildren(), 0);
    /// ```
    pub fn grandchildren(&self) -> usize {
        if self.children == defaults::CHILDREN { 4 } else { self.children / 16 }
    }
}

impl Default for Settings {
    fn default() -> Settings {
        let gossip = GossipConfig::default();
        Settings {
            calls_in_flight: defaults::CALLS,
            relayed_calls_in_flight: defaults::RELAYED_CALLS,
            messages_in_flight: defaults::PERFORMING,
            retained_rumors: gossip.retained_count,
            retained_bytes: gossip.retained_bytes,
            retained_age: gossip.retained_age,
            stall_time: defaults::STALL_TIME,
            most_direct: MOST_DIRECT,
            tree_width: chinwag_protocol::tree::WIDTH,
            transfer_bytes: Limits::default().written,
            bounds: Bounds::default(),
            longest_deadline: MAX_DEADLINE,
            drain_delay: Duration::ZERO,
            drain_timeout: chinwag_protocol::lifecycle::DRAIN_TIME,
            longest_drain: chinwag_protocol::lifecycle::LONGEST_DRAIN,
            children: defaults::CHILDREN,
            connections: defaults::CONNECTIONS,
            calls_to_a_peer: defaults::CALLS_TO_A_PEER,
            calls_waiting_for_a_peer: defaults::CALLS_WAITING_FOR_A_PEER,
            bytes_of_a_service: defaults::BYTES_OF_A_SERVICE,
            bytes_of_services: defaults::BYTES_OF_SERVICES,
            bytes_of_values: usize::try_from(4_u64 << 30).unwrap_or(usize::MAX),
            streams_slow_publishers: true,
            memory: None,
            rumors: Rights::ALL,
            scripts: ScriptSettings::default(),
            membership: MembershipSettings::default(),
        }
    }
}

/// The defaults, except for how the node takes part in membership.
impl From<MembershipSettings> for Settings {
    fn from(membership: MembershipSettings) -> Settings {
        Settings { membership, ..Settings::default() }
    }
}
