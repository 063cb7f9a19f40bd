//! Checks of the load of nodes: no limit is exceeded, and all work ends.

use chinwag_actors::load::Load;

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

/// The load of a node.
pub(super) async fn load_of(net: &Net, node: usize) -> Result<Load, String> {
    net.node(node).status().load().await.map_err(|why| format!("node {node} does not report its load: {why}"))
}

pub(super) fn exceeded_limits<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        for node in reporting(net) {
            // a strike can hit the node while it is asked
            let load = tokio::select! {
                biased;
                () = net.0.network.interrupted(node, net.life(node)) => continue,
                load = load_of(net, node) => load,
            };
            let load = match load {
                Ok(load) => load,
                Err(why) => return Some(why),
            };
            if let Some(excess) = excess(&load) {
                return Some(format!("node {node} has {excess}"));
            }
        }
        None
    })
}

pub(super) fn excess(load: &Load) -> Option<String> {
    let (name, fill) = load.iter().find(|(_, fill)| fill.held > fill.most)?;
    Some(format!("{} {name}, more than the limit of {}", fill.held, fill.most))
}

pub(super) fn unfinished_changes<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(async {
        net.0.network.keys.is_changing.get().then(|| "an operator still replaces the secret of the nodes".to_owned())
    })
}

/// The parts of the load that must become empty when nothing happens any more.
pub(super) const MUST_EMPTY: [&str; 6] =
    ["calls", "relayedCalls", "gossip.ownInFlight", "gossip.queued", "gossip.waiting", "gossip.wanted"];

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
        history.exempts(Exemption::DetourToSilentMember, has_detours);
        let names = MUST_EMPTY.into_iter().filter(|name| !has_detours || !matches!(*name, "calls" | "relayedCalls"));
        let relays = unfinished_relays(net, history).await;
        remaining(net, reporting(net), &names.collect::<Vec<_>>()).await.or(relays)
    })
}

pub(super) async fn unfinished_relays(net: &Net, history: &History) -> Option<String> {
    let mut found = None;
    for node in reporting(net).filter(|node| !history.seen_without_relays.borrow().contains(node)) {
        match remaining(net, [node], &[RELAYS]).await {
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

pub(super) fn unsent_requests<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(remaining(net, reporting(net), &["gossip.requests"]))
}

/// What is left of these parts on these nodes.
async fn remaining(net: &Net, nodes: impl IntoIterator<Item = usize>, names: &[&str]) -> Option<String> {
    for node in nodes {
        let load = match load_of(net, node).await {
            Ok(load) => load,
            Err(why) => return Some(why),
        };
        for name in names {
            match load.get(*name) {
                Some(fill) if fill.held > 0 => {
                    return Some(format!("node {node} still has {} {name}", fill.held));
                }
                // a node without peers has no gossip, and a node without membership has no membership
                Some(_) => {}
                None if name.contains('.') => {}
                None => return Some(format!("node {node} does not report {name}")),
            }
        }
    }
    None
}
