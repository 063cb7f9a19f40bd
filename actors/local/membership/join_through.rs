//! Joins through one node: compares views with it, takes what members say of themselves, and the groups that list this node.

use std::time::Duration;

use actix::{Context, Handler, Message, MessageResult};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    group::{Group, GroupConfig},
    identity::{Gid, Nid, NodeAddr},
    join::{MAX_CANDIDATES, Reason, is_clock_ahead},
    peer::{Answer, Body, Differences, Listed, Listing, Outgoing, Part, Place},
    swim::Status,
    value::Value,
};

use super::{
    actor::{ActorHandle, Announce, Membership},
    comparing::{EndSync, MergeMode, SyncRequest, TakePage, compared},
    facts,
    state::MembershipState,
    wire,
};
use crate::wiring::{
    messages::{Enter, Merge},
    state::NodeState,
};

/// The kind of node that this node joins through.
#[derive(Clone, Copy, Debug)]
pub(super) enum Through {
    /// An operator named it, which is a request to merge the clusters.
    Seed,
    /// The same, for a node that has joined before. Its groups stay as they are, because an operator may have changed them since.
    SeedAgain,
    /// This node knows it as a member.
    Member(Reason),
    /// The same, for a node that had left. The members put it back into its groups, so it only compares.
    Rejoin,
}

impl Through {
    /// Returns why the node asks for the groups that list it, or `None` if it does not.
    fn reason(self) -> Option<Reason> {
        match self {
            Through::Seed => Some(Reason::Join),
            Through::SeedAgain | Through::Rejoin => None,
            Through::Member(reason) => Some(reason),
        }
    }

    fn merge_mode(self) -> MergeMode {
        match self {
            Through::Seed | Through::SeedAgain => MergeMode::Join,
            // The member may have been restarted and may have joined another cluster since, which is no reason to merge.
            Through::Member(_) | Through::Rejoin => MergeMode::IfKnown,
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
    let (merge, began) = (through.merge_mode(), state.now());
    let SyncRequest { mut sync, mut request } = handle.ask(BeginJoining { seed: seed.key(), through }).await?;
    let facts = loop {
        let answer = match compared(state.ask(seed, request, state.patience(seed).long_timeout()).await) {
            Err(why) if is_clock_ahead(&why) && handle.ask(LifeRefused).await? => {
                SyncRequest { sync, request } = handle.ask(BeginJoining { seed: seed.key(), through }).await?;
                continue;
            }
            answer => answer?,
        };
        let from = answer.from.as_ref().ok_or_else(|| CallError::other("the answer has no `from`"))?;
        if from.is_same_node(&state.me) {
            return Err(CallError::new(ErrorKind::Unreachable, format!("{seed} is this node itself")));
        }
        let facts = answer.stated.facts;
        match handle.ask(TakePage { from: from.key(), sync, answer, merge }).await?? {
            Some(next) => SyncRequest { sync, request } = next,
            None => break facts,
        }
    };
    handle.ask(EndSync(seed.key())).await?;
    let differ = facts.is_some_and(|facts| handle.caller.doors().facts.differ(facts));
    let compared = if differ { facts::compare(state, handle, seed).await } else { Ok(()) };
    if let Err(why) = &compared {
        // the answers to the next probes show that facts are missing
        log::debug!(
            target: "chinwag::membership", peer:% = seed, cause:% = why;
            "{seed} did not tell what members say of themselves: {why}"
        );
    }
    if let Some(reason) = through.reason() {
        fetch_groups(state, handle, seed, reason).await?;
    }
    // The pages of the view have been applied by now, so gossip knows the members of `all`.
    let enter = Enter { gid: Gid::all(), through: Some(seed.clone()) };
    handle.caller.doors().gossip.deliver(enter).await?;
    if compared.is_ok() && !matches!(through, Through::SeedAgain) {
        handle.ask(JoinedThrough(seed.clone(), began)).await?;
    }
    Ok(other_node_count(state))
}

/// Returns whether this node takes a member's view of a group.
fn wants(state: &NodeState, reason: Reason, gid: &Gid) -> bool {
    reason.merges_views(state.returning.is_some())
        || state.settings.membership.groups.contains(gid)
        || state.groups.borrow().entry(gid).is_err()
}

/// Fetches the groups that list this node from a member whose view it has just taken, and puts them on this node.
async fn fetch_groups(
    state: &NodeState,
    handle: &ActorHandle,
    seed: &NodeAddr,
    reason: Reason,
) -> Result<(), CallError> {
    let call = Call::new(Gid::local(), "gossip", wire::DIFFERENCES, vec![state.nid.to_string().into()]);
    let groups = match state.call(seed, call, state.patience(seed).long_timeout()).await {
        Ok(answer) => Differences::read(&answer.into_value())?,
        // an earlier release lacks the method
        Err(why) if why.is_answer() => None,
        Err(why) => return Err(why),
    };
    let Some(groups) = groups else { return fetch_listing(state, handle, seed, reason).await };
    for group in groups.into_iter().filter(|group| wants(state, reason, &group.part.config.gid)) {
        merge_group(state, handle, handle.ask(Complete(group)).await?, seed).await?;
    }
    Ok(())
}

/// Does the same with any member, which lists each group in full.
pub(super) async fn fetch_listing(
    state: &NodeState,
    handle: &ActorHandle,
    seed: &NodeAddr,
    reason: Reason,
) -> Result<(), CallError> {
    let mut after: Option<Place> = None;
    let mut gathered: Option<Part> = None;
    loop {
        let request = handle.ask(BeginListing { after: after.clone() }).await?;
        let Answer::Listed(Listed { groups, next }) =
            state.ask(seed, request, state.patience(seed).long_timeout()).await?
        else {
            return Err(CallError::new(
                ErrorKind::BadAnswer,
                format!("{seed} did not answer with a listing of groups"),
            ));
        };
        for part in groups {
            let continues = gathered.as_ref().is_some_and(|whole| whole.config.gid == part.config.gid);
            if !continues && !wants(state, reason, &part.config.gid) {
                continue;
            }
            match &mut gathered {
                Some(whole) if continues => {
                    for (_, member) in part.members.iter() {
                        whole.members.add(member.node.clone());
                    }
                }
                _ => {
                    if let Some(whole) = gathered.replace(part) {
                        merge_group(state, handle, whole, seed).await?;
                    }
                }
            }
        }
        // A place that does not advance would cause an endless loop.
        if next.is_none() || next == after {
            break;
        }
        after = next;
    }
    if let Some(whole) = gathered {
        merge_group(state, handle, whole, seed).await?;
    }
    Ok(())
}

fn other_node_count(state: &NodeState) -> usize {
    state.groups.borrow().get(&Gid::all()).map_or(0, |all| all.len() - 1)
}

/// Puts a group that a seed knows, merged with its members on this node. If each side knows members that the other lacks,
/// because nodes joined through this node before it joined itself, each side learns of the other's. Removed members that the
/// seed expects back return to the group on this node too.
async fn merge_group(state: &NodeState, handle: &ActorHandle, part: Part, seed: &NodeAddr) -> Result<(), CallError> {
    let Part { config, members: seed_members, gone, left } = handle.ask(SortOut(part)).await?;
    let gid = config.gid.clone();
    let of_seed = seed_members.len();
    let message = Merge { config, members: seed_members, removed: [gone, left], through: Some(seed.clone()) };
    let [own_members, members] = handle.caller.doors().groups.deliver(message).await??;
    // the members of the seed come first
    let others = || members.iter().map(|(_, member)| member).enumerate().filter(|(_, member)| member.nid != state.nid);
    let only_here: Vec<NodeAddr> =
        others().filter(|(place, _)| *place >= of_seed).map(|(_, member)| member.node.clone()).collect();
    if !gid.is_all() && !only_here.is_empty() {
        let only_there =
            others().filter(|(_, member)| !own_members.contains(&member.nid)).map(|(_, member)| member.node.clone());
        let nodes = only_here.into_iter().chain(only_there).collect();
        handle.ask(Announce { gid, nodes }).await?;
    }
    Ok(())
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
        let part =
            Part { config: GroupConfig::new(gid.clone()), members, gone: Group::default(), left: Group::default() };
        merge_group(state, handle, part, seed).await?;
    }
    handle.add_to_group(&Gid::all(), seed).await?;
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
        let sync = membership.swim.begin_joining(&seed);
        let joins = !matches!(through, Through::Rejoin);
        let groups = joins.then(|| self.state.started_in(membership.swim.incarnation().life));
        MessageResult(self.sync_request(&membership, sync, through.merge_mode().of(&membership, &seed), groups))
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
        self.correct_life(&mut membership, true);
        self.finish(&mut membership, context);
        membership.swim.incarnation().life < refused
    }
}

/// Creates a request for a page of a listing.
#[derive(Debug, Message)]
#[rtype(result = "Outgoing")]
struct BeginListing {
    after: Option<Place>,
}

impl Handler<BeginListing> for Membership {
    type Result = MessageResult<BeginListing>;

    fn handle(&mut self, BeginListing { after }: BeginListing, _: &mut Context<Membership>) -> Self::Result {
        MessageResult(self.request(&self.membership.borrow(), Body::Listing(Listing { after })))
    }
}

/// Adds the members to a peer's group that have declared it. A node that is new in the group also drops those whom an operator has removed.
#[derive(Debug, Message)]
#[rtype(result = "Part")]
struct Complete(Differences);

impl Handler<Complete> for Membership {
    type Result = MessageResult<Complete>;

    fn handle(&mut self, Complete(differences): Complete, _: &mut Context<Membership>) -> Self::Result {
        let mut membership = self.membership.borrow_mut();
        let MembershipState { list, swim, .. } = &mut *membership;
        let (part, removed) = list.complete(differences, swim);
        let gid = &part.config.gid;
        let is_stored =
            self.state.returning.iter().flat_map(|returning| &returning.groups).any(|config| config.gid == *gid);
        if !membership.joining.steps().has_joined() && !is_stored && !gid.is_all() {
            for member in removed {
                if membership.owned.groups.exclude(gid, &member) {
                    membership.note_changes([gid.clone()]);
                }
            }
        }
        MessageResult(part)
    }
}

/// Takes the members out of a peer's group that this node knows to be gone, and lists them as such.
#[derive(Debug, Message)]
#[rtype(result = "Part")]
struct SortOut(Part);

impl Handler<SortOut> for Membership {
    type Result = MessageResult<SortOut>;

    fn handle(&mut self, SortOut(mut part): SortOut, _: &mut Context<Membership>) -> Self::Result {
        for (nid, status, _) in self.membership.borrow().swim.peers() {
            let removed = match status {
                Status::Failed => &mut part.gone,
                Status::Left => &mut part.left,
                _ => continue,
            };
            while let Some(member) =
                part.members.sid_of(&nid).cloned().and_then(|sid| part.members.remove(sid.as_str()))
            {
                removed.add(member.node);
            }
        }
        MessageResult(part)
    }
}
