//! Checks of the load of nodes: no limit is exceeded, and all work ends.

use std::{future::ready, time::Duration};

use chinwag_actors::load::Fill;

use super::future::CheckFuture;
use crate::{
    Net,
    checks::{exemptions::Exemption, history::History},
    machine::slot::NodeState,
};

/// The nodes that report their load. A node that stops reports nothing any more.
fn reporting(net: &Net) -> impl Iterator<Item = usize> {
    (0..net.len()).filter(|&node| net.is_up(node) && !net.node(node).is_stopping())
}

/// Returns the first finding in the entries of a node's load.
pub(super) fn find_in_load(net: &Net, node: usize, find: impl Fn(&str, Fill) -> Option<String>) -> Option<String> {
    let mut found = None;
    let mut has_entries = false;
    net.node(node).visit_load(&mut |name, fill| {
        has_entries = true;
        if found.is_none() {
            found = find(name, fill);
        }
    });
    if has_entries {
        found.map(|what| format!("node {node} {what}"))
    } else {
        Some(format!("node {node} does not report its load"))
    }
}

pub(super) fn exceeded_limits<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(reporting(net).find_map(|node| find_in_load(net, node, excess))))
}

pub(super) fn excess(name: &str, fill: Fill) -> Option<String> {
    (fill.held > fill.most).then(|| format!("has {} {name}, more than the limit of {}", fill.held, fill.most))
}

/// How long the traffic of a cluster at rest is counted.
const RESTING: Duration = Duration::from_secs(5);

/// What a node at rest sends at most in a second.
const MAX_IDLE_REQUESTS: u64 = 3;
const MAX_IDLE_BYTES: u64 = 2_000;

pub(super) fn restless_cluster<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let before = net.counts();
        net.advance(RESTING).await;
        let sent = net.counts().since(before);
        let node_seconds = (reporting(net).count() as u64 * RESTING.as_secs()).max(1);
        let detection = &net.0.settings.membership.detection;
        // a probe that is slower than its timeout is repeated through each relay
        let tries = if 4 * history.latency > detection.probe_timeout { 1 + u64::from(detection.relays) } else { 1 };
        let periods = tries * Duration::from_secs(1).div_duration_f64(detection.probe_interval).ceil() as u64;
        let requests = sent.requests / node_seconds;
        let bytes = sent.bytes / node_seconds;
        (requests > periods * MAX_IDLE_REQUESTS || bytes > periods * MAX_IDLE_BYTES)
            .then(|| format!("each node still sends {requests} requests and {bytes} bytes a second"))
    })
}

pub(super) fn unfinished_changes<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(async {
        net.0.network.keys.is_changing.get().then(|| "an operator still replaces the secret of the nodes".to_owned())
    })
}

/// The parts of the load that must become empty when nothing happens any more.
pub(super) const MUST_EMPTY: [&str; 6] =
    ["calls", "relayedCalls", "gossip.ownInFlight", "gossip.queued", "gossip.waiting", "gossip.wanted"];

const CALLS: [&str; 2] = ["calls", "relayedCalls"];

/// The probes that a node makes for others. If a round trip exceeds the timeout of a probe, new ones keep coming, and some node has one at
/// almost any time. So each node has to be without one at some time, and not all at once.
pub(super) const RELAYS: &str = "membership.relays";

pub(super) fn unfinished_work<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        // Feeds, and nodes that wait for values, try a silent member through other members for as long as the group lists it. Each attempt
        // is a call there. The replica of a ready node can wait, too, and without membership that wait never ends.
        let waits_for_values =
            !history.watched || reporting(net).any(|node| net.node(node).waits_for().contains_key("values"));
        let has_detours = (history.ledger.borrow().uses_topics || waits_for_values) && lists_silent_member(net).await;
        let has_calls = remaining(net, reporting(net), &CALLS).is_some();
        let has_detours = history.exempts(Exemption::DetourToSilentMember, has_detours && has_calls);
        let names = MUST_EMPTY.into_iter().filter(|name| !has_detours || !CALLS.contains(name));
        let relays = unfinished_relays(net, history);
        remaining(net, reporting(net), &names.collect::<Vec<_>>()).or(relays)
    })
}

pub(super) fn unfinished_relays(net: &Net, history: &History) -> Option<String> {
    let mut found = None;
    for node in reporting(net).filter(|node| !history.seen_without_relays.borrow().contains(node)) {
        match remaining(net, [node], &[RELAYS]) {
            Some(what) => found = found.or(Some(what)),
            None => history.seen_without_relays.borrow_mut().extend([node]),
        }
    }
    found
}

/// Whether a running node has a member in its group whose host is gone.
async fn lists_silent_member(net: &Net) -> bool {
    let silent = (0..net.len()).filter(|node| net.0.network.state(*node) == NodeState::Vanished);
    let silent: Vec<_> = silent.map(|node| net.addr(node).nid()).collect();
    for node in reporting(net) {
        let members = net.node(node).group(net.group()).members().await.unwrap_or_default();
        if silent.iter().any(|nid| members.contains(nid)) {
            return true;
        }
    }
    false
}

pub(super) fn unsent_requests<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    // the check of a cluster at rest finds offers that never end
    let left = remaining(net, reporting(net), &["gossip.requests"]);
    Box::pin(ready(left.filter(|_| !history.exempts(Exemption::RetentionsDiffer, history.retained.is_some()))))
}

/// What is left of these parts on these nodes.
fn remaining(net: &Net, nodes: impl IntoIterator<Item = usize>, names: &[&str]) -> Option<String> {
    let left = |name: &str, fill: Fill| {
        (fill.held > 0 && names.contains(&name)).then(|| format!("still has {} {name}", fill.held))
    };
    nodes.into_iter().find_map(|node| find_in_load(net, node, left))
}
