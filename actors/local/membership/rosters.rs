//! Compares rosters with peers, by the method `gossip.rosters({from}, stated, query, offset)`. [`Comparisons`] decides with whom.
//!
//! [`Comparisons`]: chinwag_protocol::roster::Comparisons

use std::collections::BTreeSet;

use actix::{Context, Handler, Message, ResponseFuture};
use chinwag_protocol::{
    call::{Call, CallError, Rights},
    identity::{Gid, Nid, NodeAddr},
    peer::{self, Stated},
    roster::{PageParts, Purpose, RosterPage, RosterQuery, part_of_page},
    swim::Status,
    value::{Object, Value},
};

use super::{
    actor::{ActorHandle, Membership},
    admitting::HoldGroups,
    state::MembershipState,
    wire::{NO_FROM, ROSTERS},
};
use crate::{
    local::groups::{arguments::usable_options, map::follow},
    request::{Response, value},
    runtime::task::outlasting,
    wiring::{messages::Inputs, state::NodeState},
};

impl Membership {
    /// Answers the query of a peer.
    pub(super) fn answer_rosters(
        &mut self,
        call: &Call,
        context: &mut Context<Membership>,
    ) -> Result<Response, CallError> {
        let argument = |index: usize| call.arguments.get(index).unwrap_or(&Value::Undefined);
        let query = RosterQuery::from_value(argument(2))?;
        let stated: Stated = argument(1).clone().deserialize()?;
        let sender = self.identify_sender(peer::sender(call)?.map(Into::into), &stated, None, context)?;
        let peer = sender.ok_or_else(|| CallError::argument("gossip.rosters", 1, "message", NO_FROM))?.member.nid;
        self.set_clock_of_rosters();
        if query.purpose() == Purpose::Hold {
            return Ok(self.hold_groups_of(peer, &query));
        }
        let rosters = self.state.rosters.borrow();
        if rosters.owes_query(&query) {
            let mut membership = self.membership.borrow_mut();
            membership.comparisons.note_query(peer);
            self.compare_rosters(&mut membership);
        }
        let page = rosters.answer(&peer, &query, &self.state.groups.borrow()).to_value()?;
        Ok(Response::Now(value(part_of_page(page, argument(3).as_f64().unwrap_or(0.0) as usize))))
    }

    /// Answers a newcomer once this node holds the groups that it was started in.
    fn hold_groups_of(&self, newcomer: Nid, query: &RosterQuery) -> Response {
        let rosters = self.state.rosters.borrow();
        let lacks_groups = !rosters.unheld_groups(&newcomer, &self.state.groups.borrow()).is_empty();
        let lacks_edits = lacks_groups && rosters.owes_query(query);
        let informant = self.membership.borrow().address(&newcomer).filter(|_| lacks_edits).cloned();
        let state = self.state.clone();
        let handle = self.handle.clone();
        Response::Later(Box::pin(async move {
            if let Some(node) = informant {
                fetch_rosters(&state, &handle, &node, Purpose::Reply).await?;
            }
            handle.ask(HoldGroups(newcomer)).await??;
            value(RosterPage::default().to_value()?)
        }))
    }

    fn set_clock_of_rosters(&self) {
        self.membership.borrow().owned.groups.change(|rosters, _| rosters.set_clock(self.state.time_of_day()));
    }

    /// Begins the comparisons that are due, each in a task of its own.
    pub(super) fn compare_rosters(&self, membership: &mut MembershipState) {
        while let Some((peer, purpose)) = membership.comparisons.begin() {
            let swim = &membership.swim;
            let may_run = !matches!(swim.status(&peer), Some(Status::Failed | Status::Left | Status::Unreachable));
            let node = match membership.address(&peer) {
                Some(node) if may_run && !swim.has_left() => node.clone(),
                _ => {
                    membership.comparisons.end(peer, None);
                    continue;
                }
            };
            let state = self.state.clone();
            let handle = self.handle.clone();
            let shared = self.membership.clone();
            self.spawn_reporting(async move {
                let outcome = fetch_rosters(&state, &handle, &node, purpose).await;
                let mut membership = shared.borrow_mut();
                membership.comparisons.end(peer, outcome.is_ok().then(|| state.rosters.borrow().hash_for(&peer)));
                if let Err(why) = outcome {
                    log::debug!(target: "chinwag::groups", peer:% = node, cause:% = why; "cannot compare groups with {node}: {why}");
                    if !why.is_answer() && membership.swim.status(&peer).is_some_and(Status::is_known) {
                        membership.comparisons.note_behind(peer);
                    }
                }
                Some(Inputs::of([]))
            });
        }
    }
}

/// Takes the rosters of a peer that differ, page by page.
pub(super) async fn fetch_rosters(
    state: &NodeState,
    handle: &ActorHandle,
    from: &NodeAddr,
    purpose: Purpose,
) -> Result<(), CallError> {
    let mut after = None;
    loop {
        let call = handle.ask(BeginQuery { peer: from.key(), purpose, after: after.clone() }).await??;
        let page = RosterPage::from_value(&fetch_page(state, from, &call).await?, state.time_of_day())?;
        let next = if page.has_more { page.rosters.last().map(|last| last.gid.clone()) } else { None };
        handle.ask(TakeRosters { page, purpose, from: from.clone() }).await??;
        // A page that does not advance would cause an endless loop.
        if next <= after {
            return Ok(());
        }
        after = next;
    }
}

/// Asks for the parts of a page until it is whole.
async fn fetch_page(state: &NodeState, from: &NodeAddr, query: &Call) -> Result<Value, CallError> {
    let mut parts = PageParts::default();
    loop {
        let mut call = query.clone();
        call.arguments.push((parts.offset() as u64).into());
        let answer = state.call(from, call, state.patience(from).long_timeout()).await?;
        if let Some(page) = parts.add(answer.into_value())? {
            return Ok(page);
        }
    }
}

/// Creates the call that asks for a page.
#[derive(Debug, Message)]
#[rtype(result = "Result<Call, CallError>")]
struct BeginQuery {
    peer: Nid,
    purpose: Purpose,
    after: Option<Gid>,
}

impl Handler<BeginQuery> for Membership {
    type Result = Result<Call, CallError>;

    fn handle(&mut self, BeginQuery { peer, purpose, after }: BeginQuery, _: &mut Context<Membership>) -> Self::Result {
        let from = Object::from_iter([("from", self.state.me.bare().to_value())]);
        let stated = Value::from_serialize(&self.stated(&self.membership.borrow()))?;
        self.set_clock_of_rosters();
        let query = self.state.rosters.borrow().query(&peer, purpose, after, &self.state.groups.borrow()).to_value();
        Ok(Call::new(Gid::local(), "gossip", ROSTERS, vec![from.into(), stated, query]))
    }
}

/// Takes a page. The result comes when the services of its groups run.
#[derive(Debug, Message)]
#[rtype(result = "Result<(), CallError>")]
struct TakeRosters {
    page: RosterPage,
    purpose: Purpose,
    from: NodeAddr,
}

impl Handler<TakeRosters> for Membership {
    type Result = ResponseFuture<Result<(), CallError>>;

    fn handle(
        &mut self,
        TakeRosters { mut page, purpose, from }: TakeRosters,
        context: &mut Context<Membership>,
    ) -> Self::Result {
        let takes_code = self.state.settings.rumors.has(Rights::CODE);
        for roster in &mut page.rosters {
            roster.restrict(|config| usable_options(config, takes_code));
        }
        let joins = purpose == Purpose::Join;
        let joined =
            if joins { page.rosters.iter().map(|roster| roster.gid.clone()).collect() } else { BTreeSet::new() };
        let now = self.state.now();
        self.set_clock_of_rosters();
        let taken = self.membership.borrow_mut().change_groups(|rosters, views, swim| {
            rosters.take_page(page, purpose, &mut |node| swim.expect(now, node.key(), joins), views)
        });
        if let Err(why) = taken {
            log::error!(target: "chinwag::groups", peer:% = from, cause:% = why; "this node does not take the groups of {from}: {why}");
        }
        self.enter_through(from, joined, context)
    }
}

impl Membership {
    /// Makes the services follow what a peer has told, and enters those of some groups through it that list this node.
    pub(super) fn enter_through(
        &mut self,
        peer: NodeAddr,
        groups: BTreeSet<Gid>,
        context: &mut Context<Membership>,
    ) -> ResponseFuture<Result<(), CallError>> {
        let mut changes = self.membership.borrow().owned.groups.take_service_changes();
        changes.entered.extend(
            groups.into_iter().filter(|gid| !gid.is_all() && self.state.groups.borrow().lists(gid, &self.state.nid)),
        );
        self.drive([], context);
        Box::pin(outlasting(follow(self.handle.caller.wiring().actors.clone(), changes, Some(peer))))
    }
}
