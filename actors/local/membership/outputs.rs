//! Carries out the outputs of the state machine, and reports to it how its probes end.

use std::time::Duration;

use chinwag_protocol::{
    call::ErrorCode,
    identity::Nid,
    path,
    peer::{self, Body, Entry, Ping, Relay},
    swim::{Input, Outcome, Output},
};
use futures_util::FutureExt as _;

use super::{actor::Membership, state::MembershipState, wire};
use crate::wiring::{messages::Inputs, state::NodeState};

impl Membership {
    pub(super) fn carry_out_all(&self, membership: &mut MembershipState, outputs: Vec<Output<Nid>>) {
        for output in outputs {
            self.carry_out(membership, output);
        }
    }

    fn carry_out(&self, membership: &mut MembershipState, output: Output<Nid>) {
        match output {
            Output::Timer { at, timer } => membership.set_timer(at, timer),
            Output::Cancel { at, timer } => membership.cancel_timer(at, timer),
            Output::Probe { token, peer, timeout, kept, merge, welcome, inquire, about } => {
                let about = about.and_then(|update| self.entry(membership, &update)).map(Box::new);
                membership.comparisons.note_probe();
                let heard = self.gossip_hashes(&peer);
                let welcome = welcome.then(|| self.listed_in(&peer));
                // a disk has the lives of the members, but not all that they have declared
                let inquire = inquire || self.state.returning.is_some() && merge.is_some_and(|life| life != 0);
                // a welcomed node states its groups anyway
                let inquire = inquire && welcome.is_none() && !membership.knows_groups(&peer);
                let inquire = inquire.then(|| membership.address(&peer).map(wire::address)).flatten();
                let ping = Ping { about, inquire, heard, welcome, kept, merge };
                let request = self.request(membership, Body::Ping(ping));
                let reply = membership.address(&peer).map(|to| {
                    let reply = self.state.ask(to, request, timeout);
                    let is_news = membership.swim.is_unannounced(&peer);
                    if is_news { self.with_facts(membership, to, reply, timeout) } else { reply }
                });
                let handle = self.handle.clone();
                let state = self.state.clone();
                let shared = self.membership.clone();
                let asked = state.now();
                let opening = state.opening_time(peer);
                self.spawn_reporting(async move {
                    let Some(reply) = reply else {
                        return Some(Inputs::of([Input::Outcome { token, outcome: Outcome::Lost }]));
                    };
                    let reply = reply.await;
                    note_probe(&state, peer, asked, opening, &reply);
                    if let Ok(peer::Answer::Pong(pong)) = &reply {
                        handle.note_facts(peer, &pong.stated).await;
                    }
                    if reply.as_ref().is_err_and(|why| wire::is_named(why, wire::STRANGER)) {
                        shared.borrow_mut().swim.note_stranger(&peer);
                    }
                    let refusal = reply.as_ref().err().filter(|why| why.has_code(ErrorCode::OtherClusterName));
                    shared.borrow().owned.standing.note_foreigner(peer, refusal);
                    let outcome = Input::Outcome { token, outcome: wire::ping_outcome(&reply) };
                    Some(Inputs::with_entry([outcome], entry_in(reply)))
                });
            }
            Output::Relay { token, via, peer, timeout, budget } => {
                let addresses = membership.address(&via).zip(membership.address(&peer));
                let via_is_passive =
                    membership.swim.incarnation_of(&via).is_none_or(|incarnation| incarnation.is_passive());
                let reply = addresses.map(|(via, to)| {
                    if via_is_passive {
                        let reply = self.state.call(via, wire::probe_call(to), timeout);
                        return reply.map(|reply| (wire::outcome_of_probe_call(&reply), None)).boxed_local();
                    }
                    let relay = Body::Relay(Relay { to: wire::address(to), budget });
                    let reply = self.state.ask(via, self.request(membership, relay), timeout);
                    reply.map(|reply| wire::relay_outcome(&reply)).boxed_local()
                });
                let state = self.state.clone();
                self.spawn_reporting(async move {
                    let (outcome, peer_statement) = match reply {
                        None => (Outcome::Lost, None),
                        Some(reply) => reply.await,
                    };
                    if peer_statement.is_some() && state.paths.is_avoided(state.now(), peer) {
                        state.paths.note_detour(state.now(), peer, via);
                    }
                    let heard = peer_statement.filter(|stated| !stated.is_passive());
                    let heard = heard.map(|stated| Input::Heard { peer, stated });
                    Some(Inputs::of([Input::Outcome { token, outcome }].into_iter().chain(heard)))
                });
            }
            Output::Tell { peer, update, timeout } => {
                let about = self.entry(membership, &update).map(Box::new);
                self.ping_with(membership, peer, Ping { about, ..Ping::default() }, timeout);
            }
            Output::Inquire { via, peer, timeout } => {
                let inquire = membership.address(&peer).map(wire::address);
                self.ping_with(membership, via, Ping { inquire, ..Ping::default() }, timeout);
            }
            Output::Sync { peer, sync, timeout } => self.begin_comparison(membership, peer, sync, timeout),
            Output::Broadcast(update) => self.queue_news(membership, update),
            Output::Verdict { peer, evidence } => membership.verdict.set(Some((peer, evidence))),
            Output::Event(event) => self.event(membership, event),
        }
    }

    /// Sends a ping, and reports the incarnation that the answer states.
    pub(super) fn ping_with(&self, membership: &MembershipState, peer: Nid, ping: Ping, timeout: Duration) {
        let Some(to) = membership.address(&peer) else { return };
        let ping = Ping { merge: membership.swim.asks_to_merge(&peer), ..ping };
        let reply = self.state.ask(to, self.request(membership, Body::Ping(ping)), timeout);
        self.spawn_reporting(async move {
            let peer::Answer::Pong(pong) = reply.await.ok()? else { return None };
            let stated = pong.stated.statement;
            let heard = (!stated.is_passive()).then_some(Input::Heard { peer, stated })?;
            Some(Inputs::with_entry([heard], pong.about))
        });
    }
}

/// Tells the path of a peer how a probe has ended that was made at a time, and may have had to open its link.
fn note_probe(state: &NodeState, peer: Nid, asked: Duration, opening: Duration, reply: &peer::Reply) {
    let now = state.now();
    let paths = &state.paths;
    let has_stalled = || now - asked >= paths.patience(Some(peer)).stall() + opening;
    match path::Outcome::of(reply) {
        path::Outcome::Answered => paths.note_round_trip(now, peer, asked, opening),
        // a network without links loses single requests
        path::Outcome::Silent if state.transport.linked().is_none() || !has_stalled() => {}
        outcome => paths.note(now, peer, asked, outcome),
    }
}

/// Returns the entry that came with the answer to a ping.
fn entry_in(reply: peer::Reply) -> Option<Box<Entry>> {
    match reply {
        Ok(peer::Answer::Pong(pong)) => pong.about,
        _ => None,
    }
}
