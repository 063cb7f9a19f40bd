//! Fetches the groups of a node that joins: as rosters, or as the views of a node that has none.

use std::collections::BTreeMap;

use actix::{Context, Handler, Message, MessageResult, ResponseFuture};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Rights},
    group::Member,
    identity::{Gid, Nid, NodeAddr},
    peer::{Answer, Body, Differences, Listed, Listing, Outgoing, Part, Place},
    roster::{Purpose, Rosters},
};
use futures_util::{StreamExt as _, stream};

use super::{
    actor::{ActorHandle, Membership},
    rosters::fetch_rosters,
    wire,
};
use crate::{local::groups::arguments::usable_options, wiring::state::NodeState};

/// Fetches the groups that list this node from a member.
pub(super) async fn fetch_groups(state: &NodeState, handle: &ActorHandle, from: &NodeAddr) -> Result<(), CallError> {
    match fetch_rosters(state, handle, from, Purpose::Join).await {
        // boxed, because every task that joins would otherwise hold its memory
        Err(why) if why.lacks_method() => Box::pin(fetch_views(state, handle, from)).await,
        fetched => fetched,
    }
}

/// Fetches this node's groups from the peers that may know more of them than its seed.
pub(super) async fn consult_members(state: &NodeState, handle: &ActorHandle, seed: &Nid) {
    let Ok(members) = handle.ask(ChooseMembers(*seed)).await else { return };
    let consult = async |member: Member| {
        if let Err(why) = fetch_groups(state, handle, &member.node).await {
            // probes show what is missing
            let node = member.node;
            log::debug!(target: "chinwag::groups", peer:% = node, cause:% = why; "{node} did not tell its groups: {why}");
        }
    };
    stream::iter(members).for_each_concurrent(Rosters::MAX_CONSULTED, consult).await;
}

/// Chooses the peers that this node asks after a seed.
#[derive(Debug, Message)]
#[rtype(result = "Vec<Member>")]
struct ChooseMembers(Nid);

impl Handler<ChooseMembers> for Membership {
    type Result = Vec<Member>;

    fn handle(&mut self, ChooseMembers(seed): ChooseMembers, _: &mut Context<Membership>) -> Vec<Member> {
        let membership = self.membership.borrow();
        let rosters = self.state.rosters.borrow();
        let groups = self.state.groups.borrow();
        self.state.chance(|chance| rosters.peers_to_consult(&seed, &membership.swim, &groups, chance))
    }
}

/// Fetches the views of a node without rosters, as far as they differ from what their members have declared.
async fn fetch_views(state: &NodeState, handle: &ActorHandle, from: &NodeAddr) -> Result<(), CallError> {
    let call = Call::new(Gid::local(), "gossip", wire::DIFFERENCES, vec![state.nid.to_string().into()]);
    let groups = match state.call(from, call, state.patience(from).long_timeout()).await {
        Ok(answer) => Differences::read(&answer.into_value())?,
        // an even earlier release lacks the method
        Err(why) if why.is_answer() => None,
        Err(why) => return Err(why),
    };
    let Some(groups) = groups else { return fetch_listing(state, handle, from).await };
    for Differences { part, without, .. } in groups {
        handle.ask(TakeListing { part, without, from: from.clone() }).await??;
    }
    Ok(())
}

/// Fetches the views of a node without rosters, each in full.
async fn fetch_listing(state: &NodeState, handle: &ActorHandle, seed: &NodeAddr) -> Result<(), CallError> {
    let mut after: Option<Place> = None;
    let mut gathered: Option<Part> = None;
    let take = |part| handle.ask(TakeListing { part, without: BTreeMap::new(), from: seed.clone() });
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
            match &mut gathered {
                Some(whole) if continues => {
                    for (_, member) in part.members.iter() {
                        whole.members.add(member.node.clone());
                    }
                }
                _ => {
                    if let Some(whole) = gathered.replace(part) {
                        take(whole).await??;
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
        take(whole).await??;
    }
    Ok(())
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

/// Takes the view of a node without rosters. `without` has the declarers that it omits.
#[derive(Debug, Message)]
#[rtype(result = "Result<(), CallError>")]
pub(super) struct TakeListing {
    pub part: Part,
    pub without: BTreeMap<Nid, u64>,
    pub from: NodeAddr,
}

impl Handler<TakeListing> for Membership {
    type Result = ResponseFuture<Result<(), CallError>>;

    fn handle(
        &mut self,
        TakeListing { mut part, without, from }: TakeListing,
        context: &mut Context<Membership>,
    ) -> Self::Result {
        part.config = usable_options(&part.config, self.state.settings.rumors.has(Rights::CODE));
        let gid = part.config.gid.clone();
        let listed = part.members.clone();
        let now = self.state.now();
        let mut membership = self.membership.borrow_mut();
        membership.change_groups(|rosters, views, swim| {
            rosters.take_listing(part, without, &mut |node| swim.expect(now, node.key(), true), views);
        });
        // passive members have not heard of the nodes that joined through this one before it joined itself
        let view = self.state.groups.borrow().get(&gid).unwrap_or_default();
        let unlisted = view.iter().filter(|(_, member)| !listed.contains(&member.nid));
        self.announce(&membership, &gid, &Vec::from_iter(unlisted.map(|(_, member)| member.node.clone())));
        drop(membership);
        self.enter_through(from, [gid].into(), context)
    }
}
