//! Joins through one node: compares views with it, takes what members say of themselves, and the groups that list this node.

use std::time::Duration;

use actix::{Context, Handler, Message, MessageResult};
use chinwag_protocol::{
    call::{Call, CallError, ErrorCode, ErrorKind},
    group::Group,
    identity::{Gid, Nid, NodeAddr},
    join::MAX_CANDIDATES,
    peer::{self},
    roster::Purpose,
    value::Value,
};

use super::{
    actor::{ActorHandle, Membership},
    comparing::{EndSync, MergeMode, SyncRequest, TakePage, compared},
    facts,
    join_groups::{TakeListing, consult_members},
    rosters::fetch_rosters,
};
use crate::wiring::{
    messages::{Enter, Meet},
    state::NodeState,
};

/// The kind of node that this node joins through.
#[derive(Clone, Copy, Debug)]
pub(super) enum Through {
    /// An operator named it, which is a request to merge the clusters.
    Seed,
    /// An operator named it as the seed of a node that has joined before. Its groups stay as they are, because an operator may have changed
    /// them since.
    SeedAgain,
    /// This node knows it as a member.
    Member,
    /// This node had left, and knows it as a member. The members put it back into its groups, so it only compares.
    Rejoin,
}

impl Through {
    fn merge_mode(self) -> MergeMode {
        match self {
            Through::Seed | Through::SeedAgain => MergeMode::Join,
            // The member may have been restarted and may have joined another cluster since, which is no reason to merge.
            Through::Member | Through::Rejoin => MergeMode::IfKnown,
        }
    }
}

/// Joins through a node, and returns the number of other known nodes.
pub(super) async fn join_through_address(
    state: &NodeState,
    handle: &ActorHandle,
    seed: &NodeAddr,
    through: Through,
) -> Result<usize, CallError> {
    match join_through_member(state, handle, seed, through).await {
        Err(why) if why.lacks_method() => join_through_passive(state, handle, seed).await,
        joined => joined,
    }
}

/// Joins through an active member.
pub(super) async fn join_through_member(
    state: &NodeState,
    handle: &ActorHandle,
    seed: &NodeAddr,
    through: Through,
) -> Result<usize, CallError> {
    let merge = through.merge_mode();
    let began = state.now();
    let SyncRequest { mut sync, mut request } = handle.ask(BeginJoining { seed: seed.key(), through }).await?;
    let mut answerer;
    let facts = loop {
        let answer = match compared(state.ask(seed, request, state.patience(seed).long_timeout()).await) {
            Err(why) if why.has_code(ErrorCode::ClockAhead) && handle.ask(LifeRefused).await? => {
                SyncRequest { sync, request } = handle.ask(BeginJoining { seed: seed.key(), through }).await?;
                continue;
            }
            answer => answer?,
        };
        let from = answer.from.as_ref().ok_or_else(|| CallError::other("the answer has no `from`"))?;
        if from.is_same_node(&state.me) {
            return Err(CallError::new(ErrorKind::Unreachable, format!("{seed} is this node itself")));
        }
        // a newcomer has no calls that could fail
        if !from.is_same_node(seed) && (matches!(through, Through::SeedAgain) || state.has_company()) {
            reach_unless_listed(state, from).await?;
        }
        answerer = from.key();
        let facts = answer.stated.facts;
        match handle.ask(TakePage { from: answerer, sync, answer, merge }).await?? {
            Some(next) => SyncRequest { sync, request } = next,
            None => break facts,
        }
    };
    handle.ask(EndSync(seed.key())).await?;
    let differ = facts.is_some_and(|facts| handle.caller.wiring().cluster.facts.differ(facts));
    let compared = if differ { facts::compare(state, handle, seed).await } else { Ok(()) };
    if let Err(why) = &compared {
        // the answers to the next probes show that facts are missing
        log::debug!(
            target: "chinwag::membership", peer:% = seed, cause:% = why;
            "{seed} did not tell what members say of themselves: {why}"
        );
    }
    if matches!(through, Through::Seed | Through::Member) {
        fetch_rosters(state, handle, seed, Purpose::Join).await?;
        consult_members(state, handle, &answerer).await;
    }
    let needs_holder = state.rosters.borrow().has_groups_without(&answerer, &state.groups.borrow());
    if needs_holder && !matches!(through, Through::Rejoin) {
        fetch_rosters(state, handle, seed, Purpose::Hold).await?;
    }
    // The pages of the view have been applied by now, so gossip knows the members of `all`.
    let enter = Enter { gid: Gid::all(), through: Some(seed.clone()) };
    handle.caller.wiring().actors.gossip.deliver(enter).await?;
    if compared.is_ok() && !matches!(through, Through::SeedAgain) {
        handle.ask(JoinedThrough(seed.clone(), began)).await?;
    }
    Ok(other_node_count(state))
}

/// Checks that a seed also answers at the address that it states, under which this node is about to list it.
pub(super) async fn reach_unless_listed(state: &NodeState, stated: &NodeAddr) -> Result<(), CallError> {
    if state.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.contains(&stated.key())) {
        return Ok(());
    }
    ping_anonymously(state, stated).await.map(drop)
}

/// Asks who answers at an address. The request names no sender, so that it brings this node into no cluster.
pub(super) async fn ping_anonymously(state: &NodeState, node: &NodeAddr) -> Result<peer::Answer, CallError> {
    let body = peer::Body::Ping(peer::Ping::default());
    let ping = peer::Request { from: None, stated: peer::Stated::default(), body };
    state.ask(node, ping.into(), state.patience(node).long_timeout()).await
}

fn other_node_count(state: &NodeState) -> usize {
    state.groups.borrow().get(&Gid::all()).map_or(0, |all| all.len() - 1)
}

/// Joins through a passive node. It does not report the newcomer to other nodes, so the newcomer then joins through an
/// active member that the passive node knows.
async fn join_through_passive(state: &NodeState, handle: &ActorHandle, seed: &NodeAddr) -> Result<usize, CallError> {
    let started_in = &state.settings.membership.groups;
    let mut known = Group::default();
    for gid in std::iter::once(&Gid::all()).chain(started_in) {
        let add = vec![Value::from(gid.as_str()), state.me.bare().to_value()];
        let added =
            state.call(seed, Call::new(Gid::local(), "groups", "add", add), state.patience(seed).long_timeout()).await;
        let members = match added {
            Ok(members) => Group::from_peer(&members.into_value())?,
            Err(why) if gid.is_all() => return Err(why),
            Err(why) => {
                log::warn!(
                    target: "chinwag::membership", peer:% = seed, cause:% = why;
                    "{seed} does not add this node to {gid}: {why}"
                );
                continue;
            }
        };
        for (_, member) in members.iter() {
            known.add(member.node.clone());
        }
        if gid.is_all() {
            for node in members.iter().map(|(_, member)| &member.node).chain([seed]) {
                handle.caller.wiring().actors.groups.deliver(Meet(node.clone())).await?;
            }
            continue;
        }
        handle.ask(TakeListing { gid: gid.clone(), members, from: seed.clone() }).await??;
    }
    let candidates = known
        .iter()
        .map(|(_, member)| &member.node)
        .filter(|other| !other.is_same_node(&state.me) && !other.is_same_node(seed));
    for other in candidates.take(MAX_CANDIDATES) {
        match join_through_member(state, handle, other, Through::Seed).await {
            Ok(_) => break,
            Err(why) => {
                log::debug!(
                    target: "chinwag::membership", peer:% = other, cause:% = why;
                    "cannot join through {other}, which {seed} knows: {why}"
                )
            }
        }
    }
    handle.ask(JoinedThrough(seed.clone(), Duration::ZERO)).await?;
    Ok(other_node_count(state))
}

/// This node has taken the members and their facts from a node, in an exchange that began at this time.
#[derive(Debug, Message)]
#[rtype(result = "()")]
struct JoinedThrough(NodeAddr, Duration);

impl Handler<JoinedThrough> for Membership {
    type Result = ();

    fn handle(&mut self, JoinedThrough(node, began): JoinedThrough, _: &mut Context<Membership>) {
        self.membership.borrow_mut().joining.joined_through(node, began);
    }
}

/// Creates the first request of a comparison with a seed.
#[derive(Debug, Message)]
#[rtype(result = "SyncRequest")]
struct BeginJoining {
    seed: Nid,
    through: Through,
}

impl Handler<BeginJoining> for Membership {
    type Result = MessageResult<BeginJoining>;

    fn handle(&mut self, BeginJoining { seed, through }: BeginJoining, _: &mut Context<Membership>) -> Self::Result {
        let mut membership = self.membership.borrow_mut();
        membership.joining.ask_for_admission(seed);
        if matches!(through, Through::Seed) && self.state.settings.membership.seeds.is_empty() {
            membership.change_groups(|rosters, views, _| rosters.note_introduction(views));
        }
        let sync = membership.swim.begin_joining(&seed);
        let joins = !matches!(through, Through::Rejoin);
        let joining = joins.then(|| self.state.declared(membership.swim.incarnation().life));
        MessageResult(self.sync_request(&membership, sync, through.merge_mode().of(&membership, &seed), joining))
    }
}

/// A member has refused this node's life as too late. The result says whether the node has taken an earlier one.
#[derive(Debug, Message)]
#[rtype(result = "bool")]
struct LifeRefused;

impl Handler<LifeRefused> for Membership {
    type Result = bool;

    fn handle(&mut self, _: LifeRefused, context: &mut Context<Membership>) -> bool {
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        let refused = membership.swim.incarnation().life;
        self.apply_inputs(&mut membership, []);
        let is_refused = true;
        self.correct_life(&mut membership, is_refused);
        self.finish(&mut membership, context);
        membership.swim.incarnation().life < refused
    }
}
