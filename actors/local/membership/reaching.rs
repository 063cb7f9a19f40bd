//! The way from a seed to the nodes that it stands for.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    identity::{Gid, Nid, NodeAddr},
    join::{Lead, Report},
};
use rand::seq::{IteratorRandom as _, SliceRandom as _};

use super::{state::SharedMembership, wire};
use crate::{settings::Seed, wiring::state::NodeState};

/// How many nodes of a long list a ready node tries in a round. A guess. Samples alone can miss the only seed that runs for minutes.
const MAX_TRIED_SEEDS: usize = 128;

/// Returns the nodes that are tried next for the seed at this place of the settings, and how many it stands for. While its function
/// fails, they are drawn from its last result.
pub(super) async fn sample(
    state: &NodeState,
    membership: &SharedMembership,
    place: usize,
) -> (Vec<Seed>, Result<usize, CallError>) {
    let (nodes, failure) = state.seeds.nodes_of(place).await;
    let mut membership = membership.borrow_mut();
    let listed = failure.map_or(Ok(nodes.len()), Err);
    if let Some(function) = state.seeds.given().get(place).filter(|seed| seed.is_function()) {
        membership.observe(state.now(), &Lead::Name(function.to_string()), &listed);
    }
    // a former member may have restarted as another cluster, which only a look at the seeds finds
    let describe = |(key, seed): &(Nid, Seed)| (seed.to_string(), membership.swim.status(key).is_some());
    let sample = state.chance(|chance| membership.joining.sample(&nodes, describe, chance));
    let seeds = sample.iter().map(|(_, seed)| seed.clone()).collect();
    state.seeds.note_sample(place, sample);
    (seeds, listed)
}

/// Draws further nodes of a list. Until this node is settled, its rounds ask all of them anyway.
pub(super) async fn unsampled(
    state: &NodeState,
    membership: &SharedMembership,
    place: usize,
    sampled: &[Seed],
) -> Vec<Seed> {
    if !membership.borrow().joining.is_settled() {
        return Vec::new();
    }
    let (nodes, _) = state.seeds.nodes_of(place).await;
    let others = nodes.iter().map(|(_, seed)| seed).filter(|seed| !sampled.contains(seed));
    let mut drawn = state.chance(|chance| others.sample(chance, MAX_TRIED_SEEDS - sampled.len()));
    state.chance(|chance| drawn.shuffle(chance));
    drawn.into_iter().cloned().collect()
}

/// Asks a node whether it is settled.
pub(super) async fn question(state: &NodeState, node: &NodeAddr) -> Result<Report, CallError> {
    question_within(state, node, Duration::ZERO).await
}

/// Asks `node` whether it is settled, with a timeout of `least` or more.
pub(super) async fn question_within(state: &NodeState, node: &NodeAddr, least: Duration) -> Result<Report, CallError> {
    let peer = node.key();
    let asked = state.now();
    let opening = state.opening_time(peer);
    let timeout = state.paths.patience(Some(peer)).long_timeout().max(least);
    let answer = state.call(node, Call::new(Gid::local(), "gossip", wire::SETTLED, Vec::new()), timeout).await?;
    // these are the first requests of a node
    state.paths.note_round_trip(state.now(), peer, asked, opening);
    Ok(answer.into_value().deserialize()?)
}

/// Asks a seed at one of its addresses. Behind a NAT, a node does not know that address, and answers only to the name that it advertises.
/// It is then asked by the name. Returns which of the two was used.
pub(super) async fn at_address_or_name<T>(
    state: &NodeState,
    seed: &Seed,
    address: &NodeAddr,
    ask: impl AsyncFn(&NodeAddr) -> Result<T, CallError>,
) -> (NodeAddr, Result<T, CallError>) {
    let answer = ask(address).await;
    let name = NodeAddr::new(seed.host(), seed.port()).with_prefix(seed.prefix());
    let is_turned_away =
        answer.as_ref().is_err_and(|why| matches!(why.kind, ErrorKind::Unauthorized | ErrorKind::BadCall));
    // the name may lead to this node, too, which accepts its own secret however wrong that is
    let is_other = |report: Report| report.from.parse().is_ok_and(|from: NodeAddr| !from.is_same_node(&state.me));
    // in boxes, because the task would otherwise hold the memory of several requests
    if is_turned_away && !name.is_same_node(address) && Box::pin(question(state, &name)).await.is_ok_and(is_other) {
        let answer = Box::pin(ask(&name)).await;
        return (name, answer);
    }
    (address.clone(), answer)
}
