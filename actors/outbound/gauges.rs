//! [`Gauges`]: what the choice of a member reads of its node.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::identity::NodeAddr;

use super::room::LOCAL_BYTES;
use crate::{
    cluster::{calls::CallsOn, facts::Facts, providers::Provider},
    limits::budgets::Budgets,
    runtime::random::SharedRandom,
    wiring::{
        node_time::NodeTime,
        node_wiring::NodeWiring,
        outboxes::{Key, Target},
        peers::PeerTraffic,
    },
};

/// A member that can take a message.
#[derive(Clone, Copy)]
pub(super) struct EligibleMember<'a> {
    pub provider: &'a Provider,
    /// The calls that this node has under way on the member.
    pub calls: &'a Arc<CallsOn>,
}

/// What this node knows of the load of members, with the time and the randomness for a choice among them.
#[derive(Clone, Copy)]
pub(crate) struct Gauges<'a> {
    pub me: &'a NodeAddr,
    pub time: &'a NodeTime,
    pub random: &'a SharedRandom,
    pub facts: &'a Facts,
    pub traffic: &'a PeerTraffic,
    budgets: &'a Budgets,
}

impl Gauges<'_> {
    pub(crate) fn of(wiring: &NodeWiring) -> Gauges<'_> {
        let NodeWiring { me, time, random, cluster, traffic, budgets, .. } = wiring;
        Gauges { me, time, random, facts: &cluster.facts, traffic, budgets }
    }

    /// Returns the load of a member: what it last said, and the calls that this node has under way there.
    pub(super) fn load_of(&self, member: EligibleMember<'_>) -> u64 {
        u64::from(self.facts.load_of(&member.provider.key).unwrap_or_default()) + member.calls.under_way() as u64
    }

    /// Returns how many one-way messages of this node wait for its own actor, if that is the member's. They pass no queue.
    pub(super) fn own_backlog(&self, member: &Provider) -> Option<u64> {
        let bytes = || self.budgets.posted.held_by(Target::destination_of(&member.node, &member.service));
        member.node.is_same_node(self.me).then(|| (bytes() / LOCAL_BYTES) as u64)
    }

    /// Returns whether the path to a member has stalled, and else for how long the one-way messages to its actor have been stuck.
    pub(super) fn holdup(&self, member: &Provider) -> (bool, Duration) {
        let now = self.time.now();
        let stuck = self.traffic.outboxes.stuck.time_of(&Key::of_node(&member.node, member.service.clone()), now);
        (self.traffic.paths.is_avoided(now, member.key), stuck)
    }
}
