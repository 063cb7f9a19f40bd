//! Answers the requests of peers.

use std::time::Duration;

use actix::{Context, Handler};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    group::Member,
    identity::{Gid, Nid, NodeAddr},
    join::{self, Host},
    member_list::Known,
    peer::{self, Answer, Body, Entry, MAX_LISTED_GROUPS, Ping, Pong, Relayed, Stated},
    swim::{Claim, Input, Outcome, Relation, Statement, Update},
    value::Value,
};
use futures_util::future::LocalBoxFuture;
use tokio::sync::oneshot;

use super::{
    actor::{EntrySource, Membership},
    admitting::AddNewcomer,
    comparing::AnswerSync,
    facts::CompareFacts,
    wire::{self, NO_FROM},
};
use crate::{
    cluster::events::Event,
    limits::limiter::Permit,
    request::{FromPeer, Response},
    wiring::messages::Inputs,
};

/// The sender of a request.
pub(super) struct RequestSender {
    pub member: Member,
    stated: Statement,
    /// The hash of the facts that it holds.
    facts: Option<u64>,
}

impl Membership {
    /// Adopts the spelling that a peer uses for its own address.
    pub(super) fn note_spelling(&self, from: &NodeAddr) {
        self.membership.borrow().owned.groups.change(|rosters, views| rosters.respell(from, views));
    }

    /// Takes note of the sender of a request.
    ///
    /// # Errors
    /// If the sender belongs to another cluster, or states this node's own address.
    pub(super) fn identify_sender(
        &mut self,
        from: Option<Member>,
        Stated { statement: stated, name, facts, calls, time }: &Stated,
        merge: Option<u64>,
        context: &mut Context<Membership>,
    ) -> Result<Option<RequestSender>, CallError> {
        let Some(member) = from else { return Ok(None) };
        let stated = *stated;
        let node = &member.node;
        self.note_spelling(node);
        if node.is_same_node(&self.state.me) && !stated.is_passive() {
            let own = self.membership.borrow().swim.incarnation();
            if stated.incarnation.life != own.life && stated.incarnation.life != self.state.incarnation {
                self.address_taken(stated.incarnation.life);
                let why = format!("{node} is this node's address, and another node states it");
                return Err(wire::address_taken(why));
            }
        }
        let merge = self.is_asked_to_merge(merge) || self.membership.borrow().swim.merges(&member.nid, &stated);
        // A seed dials back before it answers, so its members may contact this node before it has the answer.
        let mut membership = self.membership.borrow_mut();
        let merge = merge || membership.swim.expects_to_join() && membership.joining.has_asked(&member.nid);
        membership.check_sender(&self.state, &stated, name, merge)?;
        drop(membership);
        self.state.hybrid_clock.hear(*time);
        if !stated.is_passive() {
            self.drive([Input::Heard { peer: member.nid, stated }], context);
            self.handle.caller.wiring().cluster.facts.note_load(member.nid, *calls);
        }
        Ok(Some(RequestSender { member, stated, facts: *facts }))
    }

    /// Returns whether the `merge` of a request is meant for this node: for any life, for one of this process, or for one that it continues.
    fn is_asked_to_merge(&self, merge: Option<u64>) -> bool {
        let continues =
            |life| self.state.returning.as_ref().is_some_and(|returning| returning.former_lives.contains(&life));
        let present = self.state.standing.life();
        let own = self.state.incarnation.min(present)..=present;
        merge.is_some_and(|life| life == 0 || own.contains(&life) || continues(life))
    }

    /// Reports that another process states this node's address.
    pub(super) fn address_taken(&self, life: u64) {
        log::error!(
            target: "chinwag::membership",
            "another node states this node's address {} (started at {life}, this one at {}); give each its own --advertise",
            self.state.me,
            self.state.incarnation
        );
        self.membership.borrow().notify(Event::AddressTaken { life });
    }

    /// Returns what the sender of a request must learn about itself: an accusation, or a later life that is known.
    fn correction_for(&self, sender: &RequestSender) -> Option<Entry> {
        let membership = self.membership.borrow();
        let peer = sender.member.nid;
        let held = membership.swim.held_against(&peer).or_else(|| {
            let incarnation = membership.swim.incarnation_of(&peer)?;
            let later = incarnation > sender.stated.incarnation && !sender.stated.is_passive();
            later.then_some(Update { peer, incarnation, claim: Claim::Alive, by: self.state.nid })
        });
        self.entry(&membership, &held?)
    }

    /// Answers a request of a peer.
    pub(super) fn respond(
        &mut self,
        FromPeer { request, origin, .. }: FromPeer,
        context: &mut Context<Membership>,
    ) -> Result<Response<Answer>, CallError> {
        let method = request.method().name();
        let rejected = |why: &str| CallError::argument(&format!("gossip.{method}"), 1, "message", why);
        let peer::Request { from, stated, body } = request;
        match body {
            Body::Ping(ping) => {
                let sender = match self.identify_sender(from, &stated, ping.merge, context) {
                    // A statement without an id would make a prober record this life as that of its member.
                    Err(why) if ping.merge.is_some() && self.membership.borrow().swim.cluster().is_none() => {
                        return Err(why);
                    }
                    // The sender sees from the statement in the answer that it belongs to another cluster.
                    Err(why) if wire::is_named(&why, wire::STRANGER) && stated.name == self.cluster_name() => None,
                    sender => sender?,
                };
                Ok(Response::Now(Ok(Answer::Pong(self.answer_ping(sender, ping, context)))))
            }
            Body::Sync(sync) if sync.joining.is_none() => {
                let comparing = AnswerSync { from, stated, sync };
                Ok(Response::Now(Handler::handle(self, comparing, context).map(Answer::Compared)))
            }
            Body::Sync(sync) => {
                let declared = sync.joining.clone();
                let newcomer = from.as_ref().ok_or_else(|| rejected(NO_FROM))?.node.clone();
                self.read_clock(&mut self.membership.borrow_mut());
                let membership = self.membership.borrow();
                let merges = self.is_asked_to_merge(sync.merge);
                let node = &self.state.me;
                let started = self.state.incarnation;
                let host = Host { node, cluster: self.cluster_name(), started, swim: &membership.swim };
                join::check_newcomer(host, self.state.now(), &newcomer, (&stated.statement, &stated.name), merges)?;
                drop(membership);
                // the rest of the newcomer's time is for the ways here and back
                let timeout = origin.time_left() * 3 / 4;
                let handle = self.handle.clone();
                let back = self.dial_back(&newcomer, &stated.statement, timeout);
                Ok(Response::Later(Box::pin(async move {
                    let incarnation = stated.statement.incarnation;
                    let answered = check_dial_back(&newcomer, incarnation.life, &back.await)?;
                    let newcomer = Known { life: incarnation.life, declared, ..Known::at(newcomer) };
                    handle.ask(AddNewcomer { newcomer, incarnation, answered }).await??;
                    Ok(Answer::Compared(handle.ask(AnswerSync { from, stated, sync }).await??))
                })))
            }
            Body::Facts(compare) => {
                self.identify_sender(from, &stated, None, context)?.ok_or_else(|| rejected(NO_FROM))?;
                let (stated, compared) = self.answer_facts(compare, context);
                Ok(Response::Now(Ok(Answer::Facts(stated, compared))))
            }
            Body::Relay(relay) => {
                let budget = relay.budget.min(origin.time_left());
                let sender = self.identify_sender(from, &stated, None, context)?;
                let busy =
                    |why| CallError::new(ErrorKind::Busy, format!("too many probes for others are under way: {why}"));
                let permit = self.membership.borrow().relays.take(origin.context().client(), 1).map_err(busy)?;
                if let Some(sender) = sender {
                    let mut membership = self.membership.borrow_mut();
                    let report = membership.swim.report_farewell(sender.member.nid, &relay.to.key());
                    self.carry_out_all(&mut membership, report);
                }
                Ok(Response::Later(self.relay(&relay.to, budget, permit)))
            }
            Body::Gossip(_) => Err(rejected("the request belongs to gossip, not to membership")),
        }
    }

    fn note_probed(&mut self, context: &mut Context<Membership>) {
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        membership.swim.note_probed(self.state.now());
        let refutation = membership.swim.note_reached(self.state.now());
        if !refutation.is_empty() {
            self.carry_out_all(&mut membership, refutation);
            self.finish(&mut membership, context);
        }
    }

    /// Answers a ping. Applies its content only if its sender is in this cluster.
    fn answer_ping(&mut self, sender: Option<RequestSender>, ping: Ping, context: &mut Context<Membership>) -> Pong {
        let Some(sender) = sender else {
            return Pong { stated: self.stated(&self.membership.borrow()), about: None };
        };
        self.note_probed(context);
        if ping.about.is_some() {
            self.take_entry(Vec::new(), ping.about, EntrySource::Request, context);
        }
        let stated = self.stated(&self.membership.borrow());
        let asks_itself = ping.inquire.as_ref().is_some_and(|node| node.is_same_node(&self.state.me));
        let inquired = ping.inquire.and_then(|node| {
            let membership = self.membership.borrow();
            self.entry(&membership, &membership.swim.known_of(&node.key())?)
        });
        // A member that notices a restart, or knows this node from others alone, may not know the groups that this node was
        // started in. It asks once, while the next ping gets a correction, too.
        let asks = ping.welcome.is_some() || asks_itself;
        let own = asks.then(|| self.own_entry(&self.membership.borrow())).flatten();
        let farewell = || {
            let membership = self.membership.borrow();
            self.entry(&membership, &membership.swim.farewell()?)
        };
        let about = farewell().or(own).or_else(|| self.correction_for(&sender)).or(inquired).map(Box::new);
        self.compare_gossip_hashes(sender.member.nid, ping.heard);
        if sender.facts.is_some_and(|theirs| self.handle.caller.wiring().cluster.facts.differ(theirs)) {
            let theirs = Stated { statement: sender.stated, facts: sender.facts, ..Stated::default() };
            Handler::handle(self, CompareFacts { peer: sender.member.nid, stated: theirs }, context);
        }
        if let Some(groups) = ping.welcome {
            self.welcomed(sender.member.node, &groups);
        }
        Pong { stated, about }
    }

    /// Takes the news that a rumor has brought, as the call `gossip.news` or `gossip.changes`.
    pub(super) fn take_rumor(&mut self, call: &Call, context: &mut Context<Membership>) -> Result<(), CallError> {
        let first = call.arguments.first().unwrap_or(&Value::Undefined);
        let rejected = |why| CallError::argument(&format!("gossip.{}", call.method), 1, "message", why);
        if call.method == "changes" {
            self.take_changes(vec![peer::read_changes(first).map_err(rejected)?], context);
        } else {
            let (mut entries, facts) = call.arguments.get(1).map(peer::read_roster).unwrap_or_default();
            entries.extend(call.arguments.get(2).into_iter().flat_map(peer::read_accusations));
            entries.extend(peer::read_news(first.clone()).map_err(rejected)?);
            self.take_news(entries, facts, context);
            if let Some((peer, stamp)) = call.arguments.get(3).and_then(wire::read_self_removal) {
                let clock = self.state.time_of_day();
                self.membership
                    .borrow_mut()
                    .change_groups(|rosters, views, _| rosters.apply_self_removal(&peer, stamp, clock, views));
                self.drive([], context);
            }
        }
        Ok(())
    }

    /// Answers whether this node is settled.
    pub(super) fn report(&self) -> Result<Value, CallError> {
        let state = &self.state;
        let membership = self.membership.borrow();
        let seeds = membership.joining.awaited().into_iter().chain(state.seeds.names()).collect();
        let from = state.me.bare().to_string();
        let name = self.cluster_name().to_owned();
        let report = membership.joining.own_report(state.now(), membership.swim.has_left(), from, name, seeds);
        Ok(Value::from_serialize(&report)?)
    }

    fn cluster_name(&self) -> &str {
        &self.state.settings.membership.cluster
    }

    /// Pings a newcomer at the address that it states. The newcomer takes the cluster's id from this ping, because other
    /// members may contact it before the answer to its own request arrives. If the newcomer has an id already, because it joins
    /// again or with others, this node takes that id when it answers.
    fn dial_back(
        &self,
        newcomer: &NodeAddr,
        stated: &Statement,
        timeout: Duration,
    ) -> LocalBoxFuture<'static, peer::Reply> {
        let mut membership = self.membership.borrow_mut();
        if stated.cluster.is_none() {
            self.state.chance(|chance| membership.swim.found_cluster(chance));
        }
        let ping = self.state.ask(newcomer, self.request(&membership, Body::Ping(Ping::default())), timeout);
        self.with_facts(&membership, newcomer, ping, timeout)
    }

    /// Returns groups whose rosters have a node, even if it counts as failed. A welcome carries them, and the node then fetches them.
    pub(super) fn listed_in(&self, nid: &Nid) -> Vec<Gid> {
        let groups = self.state.groups.borrow();
        self.state.rosters.borrow().groups_of(nid, &groups).take(MAX_LISTED_GROUPS).cloned().collect()
    }

    /// Pings a node for a peer.
    fn relay(&self, to: &NodeAddr, budget: Duration, permit: Permit) -> LocalBoxFuture<'static, peer::Reply> {
        let membership = self.membership.clone();
        let shared = self.membership.clone();
        let nid = to.key();
        let ping = self.request(&membership.borrow(), Body::Ping(Ping::default()));
        let has_cluster = membership.borrow().swim.cluster().is_some();
        let reply = self.state.ask(to, ping, budget);
        let (sender, receiver) = oneshot::channel();
        // This node uses the answer too, even if the peer has stopped waiting.
        self.spawn_reporting(async move {
            let _permit = permit;
            let outcome = match wire::ping_outcome(&reply.await) {
                // A new process that has not taken this cluster's id is about to join through its seeds.
                Outcome::Answered(stated) if !stated.is_passive() && stated.cluster.is_none() && has_cluster => {
                    Outcome::Unreachable(Statement::default())
                }
                // A node of another cluster has this address now, so the member was not reached.
                Outcome::Answered(stated) if shared.borrow_mut().swim.relate(&stated, false) == Relation::Stranger => {
                    Outcome::Unreachable(Statement::default())
                }
                outcome => outcome,
            };
            let heard = match outcome {
                Outcome::Answered(stated) => Some(Inputs::of([Input::Heard { peer: nid, stated }])),
                Outcome::Left(_) | Outcome::Unreachable(_) | Outcome::Refused | Outcome::Lost => None,
            };
            // The peer may have stopped waiting.
            let _ = sender.send(outcome);
            heard
        });
        let state = self.state.clone();
        let name = self.cluster_name().into();
        Box::pin(async move {
            let outcome = receiver.await.unwrap_or(Outcome::Lost);
            let statement = membership.borrow().swim.statement_at(state.now());
            let stated = Stated { statement, name, ..Stated::default() };
            let (reached, peer) = match outcome {
                Outcome::Answered(peer) if peer.is_passive() => (true, None),
                Outcome::Answered(peer) => {
                    let peer = Stated { statement: peer, name: stated.name.clone(), ..Stated::default() };
                    (true, Some(peer))
                }
                Outcome::Left(_) | Outcome::Unreachable(_) | Outcome::Refused | Outcome::Lost => (false, None),
            };
            Ok(Answer::Relayed(Relayed { stated, reached, peer }))
        })
    }
}

/// Checks that a newcomer has answered at the address and in the life that it states. Returns its statement.
///
/// # Errors
/// Why the newcomer may not join.
fn check_dial_back(newcomer: &NodeAddr, life: u64, reply: &peer::Reply) -> Result<Statement, CallError> {
    let unreachable = |why: String| CallError::new(ErrorKind::Unreachable, why);
    match (wire::ping_outcome(reply), reply) {
        (Outcome::Answered(stated), _) if stated.incarnation.life == life => Ok(stated),
        (Outcome::Answered(_), Ok(_)) => Err(wire::address_taken(format!(
            "another node answers at {newcomer}; --advertise must name this node's own address"
        ))),
        (_, Err(why)) => Err(join::failed_call_back(newcomer, why)),
        (_, Ok(_)) => Err(unreachable(format!("the program that answers at {newcomer} is not a node that can join"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newcomer_without_the_secret_is_not_told_to_change_its_address() {
        let newcomer = NodeAddr::new("10.0.0.2", 8080);
        let refusal = |kind| check_dial_back(&newcomer, 1, &Err(CallError::new(kind, "no"))).unwrap_err().message;
        let unauthorized = refusal(ErrorKind::Unauthorized);
        assert!(unauthorized.contains("secret") && !unauthorized.contains("--advertise"), "{unauthorized}");
        assert!(refusal(ErrorKind::Unreachable).contains("--advertise"));
    }
}
