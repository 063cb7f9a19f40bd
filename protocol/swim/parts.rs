//! The parts of the state of [`Swim`](super::Swim), one for each of its jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::standing::Update;
use super::sync::ViewComparison;
use crate::time::Seconds;

/// How this node compares its view with those of others. See `view.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Comparing<P> {
    pub(super) comparison: Option<ViewComparison<P>>,
    /// Whether this node knew members besides the peer when the comparison began, which may lack what it learns.
    pub(super) company: bool,
    /// The seed whose view this node takes over, because it joins through it.
    pub(super) seed: Option<P>,
    /// Whether the page of a view that is being taken in comes from that seed.
    pub(super) takes_over: bool,
}

impl<P> Comparing<P> {
    pub(super) fn new() -> Self {
        Comparing { comparison: None, company: false, seed: None, takes_over: false }
    }
}

/// How many members this node believes others about. See `vouching.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Vouching<P> {
    /// The number of these that this node knows from others alone.
    pub(super) reported: usize,
    /// How many members this node accepts from others because of a seed, an operator or a sample.
    pub(super) vouched: usize,
    /// The members of the last sample that have not answered, and the number from which it was drawn.
    pub(super) sample: (Vec<P>, usize),
    /// Whether this node has had no room for a member since it last began a comparison.
    pub(super) lacks_some: bool,
}

impl<P> Vouching<P> {
    pub(super) fn new() -> Self {
        Vouching { reported: 0, vouched: 0, sample: (Vec::new(), 0), lacks_some: false }
    }
}

/// The farewells that others report. See `farewell.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leaving<P> {
    /// The farewells that others report, until their members have been asked.
    pub(super) farewells: BTreeMap<P, Update<P>>,
    /// How many members in a row have confirmed their farewells, and when the last one did.
    pub(super) confirmed: (usize, Duration),
}

impl<P> Leaving<P> {
    pub(super) fn new() -> Self {
        Leaving { farewells: BTreeMap::new(), confirmed: (0, Duration::ZERO) }
    }
}

/// How this node and newcomers become known to the members. See `introducing.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Introducing<P> {
    /// Whether the members have had news that this node is alive.
    pub(super) is_introduced: bool,
    /// The newcomers of which this node has yet to tell the others, each with the source of that news.
    pub(super) newcomers: BTreeMap<P, P>,
    /// When the first and the last of them came.
    pub(super) newcomers_came: (Duration, Duration),
    /// For how many more periods the members are probably busy with news of newcomers.
    pub(super) busy_periods: u32,
    /// For how many more periods this node waits for its introduction, after news of others has come first.
    pub(super) early_periods: u32,
}

impl<P> Introducing<P> {
    pub(super) fn new() -> Self {
        Introducing {
            is_introduced: false,
            newcomers: BTreeMap::new(),
            newcomers_came: (Duration::ZERO, Duration::ZERO),
            busy_periods: 0,
            early_periods: 0,
        }
    }
}

/// The protocol period and its probes. See `probe.rs`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Probing {
    pub(super) probes: u64,
    /// The number of neighbours that refused connections in the present period.
    pub(super) walked: u32,
    /// Lifeguard's local health counter. 0 is healthy.
    pub(super) health: u32,
    /// The time at which the last late timer was due.
    pub(super) late_timer: Duration,
    pub(super) period: u64,
    pub(super) period_due: Duration,
    /// When a request of a probe was last answered.
    pub(super) answered: Option<Duration>,
    /// The times of the timers for retries.
    pub(super) retries: BTreeSet<Duration>,
}

/// The search for further failures. See `sweeping.rs`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Sweeping {
    /// For how many more periods it lasts.
    pub(super) periods: u32,
    /// How many members this node has been the first to accuse in the present period.
    pub(super) found: usize,
}

/// The expiry of removed peers. See `forgetting.rs`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Forgetting {
    /// The number of peers of which only a tombstone is left.
    pub(super) tombstones: usize,
    /// How many records have expired so far.
    pub(super) expired: u64,
    /// How many of them were forgotten early, for lack of room.
    pub(super) overflows: u64,
    /// Nothing expires before this second.
    pub(super) due: Seconds,
}

/// The work on peers that an operator put. See `asking.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AskingTurn<P> {
    /// The number of members that wait for this node's turn.
    pub(super) waiting: usize,
    /// The most members that have waited at once since none did.
    pub(super) most: usize,
    /// The time from which the wait for the turn counts: the put, or the last news of one of these members.
    pub(super) quiet_since: Duration,
    /// When a member first probed this node.
    pub(super) first_probed: Option<Duration>,
    /// The longest time that a peer has taken to answer during this wait.
    pub(super) slowest: Duration,
    /// The time at which peers are asked that have answered a call.
    pub(super) soon: Duration,
    /// The peers to ask, with the times at which to ask them.
    pub(super) due: BTreeSet<(Duration, P)>,
    /// The time for which the timer is set.
    pub(super) timer: Option<Duration>,
    /// The beginning of the present budget of asks, and the number that have had no answer.
    pub(super) budget: (Duration, u32),
}

impl<P> AskingTurn<P> {
    pub(super) fn new() -> Self {
        AskingTurn {
            waiting: 0,
            most: 0,
            quiet_since: Duration::ZERO,
            first_probed: None,
            slowest: Duration::ZERO,
            soon: Duration::ZERO,
            due: BTreeSet::new(),
            timer: None,
            budget: (Duration::ZERO, 0),
        }
    }
}

/// Whether other nodes reach this one. See `reachability.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Reachability<P> {
    /// When a probe last reached this node, or `None` if its driver does not say.
    pub(super) reached: Option<Duration>,
    /// The accusation that waits for the next probe, and since when one has waited.
    pub(super) unrefuted: Option<(Duration, Update<P>)>,
}
