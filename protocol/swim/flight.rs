//! [`Flight`]: a probe under way.

use std::time::Duration;

use super::standing::Incarnation;

/// A probe under way: a direct request, then relays and further direct requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Flight<P> {
    pub(super) peer: P,
    /// The incarnation of the peer when the probe began. A failure says nothing about a later one.
    pub(super) incarnation: Incarnation,
    /// Whether it is a probe of the period, which measures local health.
    pub(super) scheduled: bool,
    pub(super) began: Duration,
    /// The time at which all requests have ended, if the transport keeps to their timeouts.
    pub(super) due: Duration,
    /// The time at which relays are asked.
    pub(super) second_stage: Duration,
    /// Whether relays have been asked.
    pub(super) asked: bool,
    pub(super) relays: Vec<P>,
    /// The number of requests without an outcome.
    pub(super) open: u32,
    /// Whether a direct request was refused, because nobody or another node listens at the peer's address.
    pub(super) refused: bool,
    /// Whether the first request told the peer that it is a member.
    pub(super) welcome: bool,
    /// Whether the first request asked the peer what it says of itself.
    pub(super) inquire: bool,
    /// The incarnation whose farewell, which others report, the peer is asked about.
    pub(super) farewell: Option<Incarnation>,
    /// Whether this node asks a peer that was put, in order to tell the others of it.
    pub(super) introduces: bool,
    /// Whether a node that starts waits for it. See `reprobing.rs`.
    pub(super) is_reprobe: bool,
    /// The local health when the probe began.
    pub(super) health: u32,
    /// Whether its timeout was too short for the load of this machine, so that silence proves nothing.
    pub(super) hasty: bool,
    /// Whether this node stood still meanwhile, so that only success counts.
    pub(super) void: bool,
}
