//! Carries the facts that members state about themselves. The protocol is [`chinwag_protocol::facts`].
//!
//! ```text
//! NodeWiring::set_fact        -> Inputs  -> the changes of a short time -> gossip in `all` -> `gossip.changes` on each member
//! a newcomer answers     -> its facts are fetched -> the news of the newcomer carries them
//! the answer to a probe  -> CompareFacts, if the peer's hash differs -> requests to that peer, page by page
//! the members change     -> the facts of the new ones are shown, and those of the others no longer
//! ```

use std::time::Duration;

use actix::{Context, Handler, Message, ResponseFuture};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    facts::{Changes, Compare, Compared, Comparison, FactStore, Learned, View},
    identity::{Gid, Nid, NodeAddr},
    peer::{self, Body, Outgoing, Stated},
    swim::Status,
    value::Value,
    zone::ZONE,
};
use futures_util::future::LocalBoxFuture;

use super::{
    actor::{ActorHandle, Membership},
    state::{FactsState, MembershipState},
};
use crate::{
    cluster::facts::tag_key,
    wiring::{messages::ShareFacts, state::NodeState},
};

impl Membership {
    /// Works on the facts, with the present members. The closure also returns the members whose facts have changed.
    pub(super) fn update_facts<T>(
        &self,
        membership: &MembershipState,
        work: impl FnOnce(&mut FactStore, View<'_>) -> (T, Vec<Nid>),
    ) -> T {
        let swim = &membership.swim;
        let is_member = |nid: &Nid| swim.status(nid).is_some_and(Status::is_known);
        let life_of = |nid: &Nid| {
            let incarnation = swim.incarnation_of(nid)?;
            is_member(nid).then_some(incarnation.life)
        };
        let latest_life = swim.life_limits(self.state.now()).claimed;
        let view = View { life_of: &life_of, members: swim.size(), hash: swim.view_hash(), latest_life };
        membership.owned.facts.update(|store| work(store, view))
    }

    /// Shows the facts of the present members, and sends the changes of this node's own that are due.
    pub(super) fn tend_facts(&self, membership: &mut MembershipState) {
        let now = self.state.now();
        let life = membership.swim.incarnation().life;
        let view = membership.swim.view_hash();
        let latest = membership.swim.life_limits(now).stated;
        let alone = self.state.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.len() < 2);
        let FactsState { shown, announced, .. } = membership.facts;
        // The members have known a restarted node, so no news may introduce it.
        let is_known = membership.joining.steps().is_welcomed()
            || self.state.returning.is_some()
            || self.state.acquainted.is_some();
        let is_arriving = membership.swim.is_forming() || !self.state.standing.has_joined();
        if self.state.settings.membership.zone.is_none() && self.state.facts.zones().is_some() {
            // This shows that the node knows zones. If its facts are full, the groups ignore them and say so.
            drop(self.state.facts.set(self.state.nid, ZONE, Some("".into())));
        }
        let (due, changes) = self.update_facts(membership, |store, members| {
            store.live(life, latest);
            store.expire(now);
            let has_met = !alone && !announced;
            if has_met && is_known {
                store.announce();
            } else if has_met || is_arriving && store.awaits_introduction() {
                store.await_introduction(now + membership.swim.introduction_time());
            }
            let changes = store.take_changes(now, alone);
            let changed = if shown == view { Vec::new() } else { store.review(now, members) };
            ((store.due(now), changes), changed)
        });
        if shown != view {
            let is_member = |nid: &Nid| membership.swim.status(nid).is_some_and(Status::is_known);
            self.state.facts.retain_loads(|nid| *nid == self.state.nid || is_member(nid));
            self.state.paths.retain(is_member);
        }
        self.state.facts.zones().inspect(|zones| self.state.paths.set_zones(zones));
        membership.facts = FactsState { shown: view, announced: !alone, due };
        if let Some(changes) = changes {
            let broadcast = self.broadcast(
                "changes",
                vec![peer::changes_to_value(&changes)],
                self.state.paths.patience(None).long_timeout(),
            );
            crate::runtime::task::spawn(async { drop(broadcast.await) });
        }
    }

    /// Sets a tag of this node to the second argument of `membership.tag`, or removes it if there is none.
    pub(super) fn set_tag(&self, arguments: &[Value]) -> Result<(), CallError> {
        let not_text = || CallError::argument("membership.tag", 1, "name", "a tag's name is text");
        let name = arguments.first().and_then(Value::as_str).ok_or_else(not_text)?;
        let value = arguments.get(1).filter(|value| **value != Value::Undefined);
        let facts = &self.handle.caller.wiring().cluster.facts;
        facts.set(self.state.nid, &tag_key(name), value.cloned()).map(drop)
    }

    /// Takes in the changes that gossip has brought.
    pub(super) fn take_changes(&mut self, changes: Vec<Changes>, context: &mut Context<Membership>) {
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        let now = self.state.now();
        let learned = self.update_facts(&membership, |store, view| {
            let learned: Vec<Learned> = changes.into_iter().map(|changes| store.learn(now, changes, view)).collect();
            let changed = shown(learned.iter().copied());
            (learned, changed)
        });
        self.take_later_life(&mut membership, learned);
        self.finish(&mut membership, context);
    }

    /// Begins a later life if others know facts of this node from a later life than its own.
    fn take_later_life(&self, membership: &mut MembershipState, learned: impl IntoIterator<Item = Learned>) {
        for learned in learned {
            if let Learned::OwnLater(life) = learned {
                let outputs = membership.swim.raise(self.state.now(), life);
                self.carry_out_all(membership, outputs);
            }
        }
    }

    /// Answers a comparison.
    pub(super) fn answer_facts(&mut self, compare: Compare, context: &mut Context<Membership>) -> (Stated, Compared) {
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        let now = self.state.now();
        let (compared, learned) = self.update_facts(&membership, |store, view| {
            let (compared, learned) = store.answer(now, compare, view);
            let changed = shown(learned.iter().copied());
            ((compared, learned), changed)
        });
        self.take_later_life(&mut membership, learned);
        self.finish(&mut membership, context);
        (self.stated(&membership), compared)
    }

    /// Returns `ping`, which also fetches the facts of the peer if it has any, so that the news of the peer can carry them. Both
    /// end within `timeout`.
    pub(super) fn with_facts(
        &self,
        membership: &MembershipState,
        to: &NodeAddr,
        ping: LocalBoxFuture<'static, peer::Reply>,
        timeout: Duration,
    ) -> LocalBoxFuture<'static, peer::Reply> {
        let state = self.state.clone();
        let handle = self.handle.clone();
        let to = to.clone();
        let request = self.request(membership, Body::Facts(Compare { wanted: vec![to.key()], ..Compare::default() }));
        let end = state.now() + timeout;
        Box::pin(async move {
            let reply = ping.await;
            // Without its facts in the news, the peer sends them itself.
            if matches!(&reply, Ok(peer::Answer::Pong(pong)) if pong.stated.facts.is_some_and(|hash| hash != 0))
                && let Ok(peer::Answer::Facts(_, mut answer)) =
                    state.ask(&to, request, end.saturating_sub(state.now())).await
            {
                answer.facts.retain(|facts| facts.node.is_same_node(&to));
                // delivery fails if the node has ended
                let _ = handle.ask(TakeChanges(answer.facts)).await;
            }
            reply
        })
    }

    fn compare_facts(&self, to: NodeAddr) -> impl Future<Output = ()> + use<> {
        let state = self.state.clone();
        let handle = self.handle.clone();
        async move {
            // a failed comparison is repeated with the next peer whose facts differ
            if let Err(why) = compare(&state, &handle, &to).await {
                log::debug!(target: "chinwag::membership", peer:% = to, cause:% = why; "cannot compare facts with {to}: {why}");
            }
        }
    }

    /// Creates the request that carries a comparison.
    fn facts_request(&self, membership: &MembershipState, compare: Compare) -> FactsRequest {
        FactsRequest { request: self.request(membership, Body::Facts(compare.clone())), compare }
    }
}

/// Returns the members whose facts have changed.
fn shown(learned: impl IntoIterator<Item = Learned>) -> Vec<Nid> {
    let changed = |learned| match learned {
        Learned::Facts(nid) => Some(nid),
        Learned::Nothing | Learned::OwnLater(_) => None,
    };
    learned.into_iter().filter_map(changed).collect()
}

/// Returns the hashes that a node states: of its facts and of its view.
fn hashes(stated: &Stated) -> Option<(u64, u64)> {
    Some((stated.facts?, stated.statement.view))
}

impl ActorHandle {
    /// Takes note of what a member states in an answer: how busy it is, and whether it holds other facts than this node.
    pub(super) async fn note_facts(&self, peer: Nid, stated: &Stated) {
        let facts = &self.caller.wiring().cluster.facts;
        facts.note_load(peer, stated.calls);
        if stated.facts.is_some_and(|theirs| facts.differ(theirs)) {
            // delivery fails if the node has ended
            let _ = self.ask(CompareFacts { peer, stated: stated.clone() }).await;
        }
    }
}

/// Compares facts with a peer until both agree or a request fails.
pub(super) async fn compare(state: &NodeState, handle: &ActorHandle, to: &NodeAddr) -> Result<(), CallError> {
    let (mut comparison, mut sent) = handle.ask(BeginFacts).await?;
    loop {
        // A request that is lost must cost little, because the node compares with one peer at a time. The last time is for slow peers.
        let patience = state.patience(to);
        let [first, later @ ..] = [patience.timeout() / 2, patience.timeout() / 2, patience.long_timeout()];
        let mut reply = state.ask(to, sent.request.clone(), first).await;
        for timeout in later {
            if !reply.as_ref().is_err_and(|why| why.kind == ErrorKind::DeadlineExceeded) {
                break;
            }
            reply = state.ask(to, sent.request.clone(), timeout).await;
        }
        let answer = match reply {
            Ok(peer::Answer::Facts(stated, compared)) => Ok((stated, compared)),
            Ok(_) => Err(CallError::new(ErrorKind::BadAnswer, "not the answer to a comparison of facts")),
            Err(why) => Err(why),
        };
        match handle.ask(TakeFacts { comparison, sent: sent.compare, answer }).await?? {
            Some(next) => (comparison, sent) = next,
            None => return Ok(()),
        }
    }
}

/// A comparison of facts, and the request that carries it.
#[derive(Debug)]
pub(crate) struct FactsRequest {
    compare: Compare,
    request: Outgoing,
}

/// Compares facts with a member that states another hash than this node's, unless its facts may just be under way.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct CompareFacts {
    pub peer: Nid,
    pub stated: Stated,
}

impl Handler<CompareFacts> for Membership {
    type Result = ();

    fn handle(&mut self, CompareFacts { peer, stated }: CompareFacts, _: &mut Context<Membership>) {
        let membership = self.membership.borrow();
        let now = self.state.now();
        let (Some(theirs), Some(to)) = (hashes(&stated), membership.address(&peer)) else {
            return;
        };
        let compares =
            self.update_facts(&membership, |store, view| (store.should_compare(now, view, theirs), Vec::new()));
        if compares && !membership.swim.expects_news(now) && membership.swim.status(&peer).is_some_and(Status::is_known)
        {
            crate::runtime::task::spawn(self.compare_facts(to.clone()));
        }
    }
}

impl Handler<ShareFacts> for Membership {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, ShareFacts(peer): ShareFacts, _: &mut Context<Membership>) -> ResponseFuture<()> {
        match self.membership.borrow().address(&peer) {
            Some(to) => Box::pin(self.compare_facts(to.clone())),
            None => Box::pin(std::future::ready(())),
        }
    }
}

/// Facts that a peer has stated of itself.
#[derive(Debug, Message)]
#[rtype(result = "()")]
struct TakeChanges(Vec<Changes>);

impl Handler<TakeChanges> for Membership {
    type Result = ();

    fn handle(&mut self, TakeChanges(changes): TakeChanges, context: &mut Context<Membership>) {
        self.take_changes(changes, context);
    }
}

/// Begins a comparison. The result is the first request.
#[derive(Debug, Message)]
#[rtype(result = "(Comparison, FactsRequest)")]
struct BeginFacts;

impl Handler<BeginFacts> for Membership {
    type Result = actix::MessageResult<BeginFacts>;

    fn handle(&mut self, _: BeginFacts, _: &mut Context<Membership>) -> Self::Result {
        let membership = self.membership.borrow();
        let now = self.state.now();
        let (comparison, compare) = self.update_facts(&membership, |store, view| (store.begin(now, view), Vec::new()));
        actix::MessageResult((comparison, self.facts_request(&membership, compare)))
    }
}

/// The answer to a comparison, or why there is none. The result is the next request, or `None` if nothing is left to compare.
#[derive(Debug, Message)]
#[rtype(result = "Result<Option<(Comparison, FactsRequest)>, CallError>")]
struct TakeFacts {
    comparison: Comparison,
    sent: Compare,
    answer: Result<(Stated, Compared), CallError>,
}

impl Handler<TakeFacts> for Membership {
    type Result = Result<Option<(Comparison, FactsRequest)>, CallError>;

    fn handle(
        &mut self,
        TakeFacts { mut comparison, sent, answer }: TakeFacts,
        context: &mut Context<Membership>,
    ) -> Self::Result {
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        let checked = answer.and_then(|(stated, compared)| {
            let merge = false;
            membership.check_sender(&self.state, &stated.statement, &stated.name, merge)?;
            Ok((stated, compared))
        });
        let (stated, compared) = match checked {
            Ok(answer) => answer,
            Err(why) => {
                self.update_facts(&membership, |store, view| (store.end(view, None), Vec::new()));
                return Err(why);
            }
        };
        let now = self.state.now();
        let (next, learned) = self.update_facts(&membership, |store, view| {
            let (next, learned) = store.take_answer(now, &mut comparison, (&sent, compared), view);
            if next.is_none() {
                store.end(view, hashes(&stated));
            }
            let changed = shown(learned.iter().copied());
            ((next, learned), changed)
        });
        self.take_later_life(&mut membership, learned);
        self.finish(&mut membership, context);
        Ok(next.map(|next| (comparison, self.facts_request(&membership, next))))
    }
}
