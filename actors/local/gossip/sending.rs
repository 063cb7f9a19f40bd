//! Carries out the outputs of the state machines, and passes the answers of peers back to them.

use std::{
    pin::Pin,
    task::{self, Poll},
    time::Duration,
};

use actix::{ActorFuture, AsyncContext, Context};
use chinwag_protocol::{
    call::ErrorKind,
    group::{Entry, Member},
    identity::{Gid, Nid, NodeAddr},
    path::Outcome,
    peer::{self, Method, Shared, Stated},
    rumor::{self, Input, Output},
};
use futures_util::{Stream as _, future::LocalBoxFuture};
use tokio::time::{Sleep, sleep_until};

use super::{
    actor::{Gossip, left_group},
    group::GroupMachines,
    heard::{Hearing, Way},
    pending::{PendingRequest, RequestEnd, SentRequest},
    timers::TimerKind,
    writer::Writer,
};
use crate::outbound::detours::Detour;

impl Gossip {
    /// Carries out the outputs of a state machine.
    pub(super) fn carry_out(
        &self,
        gid: &Gid,
        group: &mut GroupMachines,
        entry: &Entry,
        outputs: Vec<Output<Nid, Shared>>,
    ) {
        let mut writer = None;
        for output in outputs {
            match output {
                Output::Send { token, to, request } => {
                    self.shared.heard.borrow_mut().note_sent(&request);
                    let own_push = group.own_push(self.state.nid, token, &to, &request, &entry.members);
                    let address = group.address_of(&to, &entry.members).or_else(|| self.origin_address(to, &request));
                    // Only the origin may hold the rumors that a stream waits for. Any other request can go to another member.
                    let is_direct = !is_sought_from(group, to, &request) || !self.state.paths.has_stalled(to);
                    let writer = writer.get_or_insert_with(|| self.writer());
                    let listed = match &request {
                        rumor::Request::Push(rumor) => {
                            self.state.rosters.borrow().shared_listing_after(gid, &to, rumor.stamp)
                        }
                        _ => None,
                    };
                    let message = writer.message(gid, request, group.handover(token), listed, own_push.is_none());
                    let method = message.request().method();
                    let timeout = group.request_timeout();
                    let is_entry = method == Method::Compare && std::mem::take(&mut group.is_entering);
                    let reply = match address {
                        Some(node) if !is_direct => RequestEnd::Reply(self.pull_around((to, node), message, timeout)),
                        Some(to) if group.is_notice(token) => {
                            RequestEnd::Notice(self.state.notify(&to, message, timeout))
                        }
                        Some(to) => RequestEnd::Reply(self.state.ask(&to, message, timeout)),
                        None => RequestEnd::Reply(Box::pin(std::future::ready(Err(left_group())))),
                    };
                    let gid = gid.clone();
                    let instance = group.instance;
                    let sent = SentRequest {
                        gid,
                        instance,
                        token,
                        to,
                        method,
                        at: self.state.now(),
                        own_push,
                        is_entry,
                        is_direct,
                    };
                    self.shared.requests.borrow_mut().push(PendingRequest::begin(sent, reply));
                }
                // The machine ignores an answer that it no longer needs. Only `deliver` has the other two.
                Output::Cancel { .. } | Output::Perform { .. } | Output::Gap(_) => {}
                Output::Timer { after, timer } => self.set_timer(gid, group, TimerKind::Machine(timer), after),
                Output::Settled { id } => group.settle(&id),
            }
        }
        if writer.is_some() {
            self.wake();
        }
    }

    /// Asks an origin whose path has stalled for its rumors, both directly and through other members. Each of those asks in its own name,
    /// because its certificate allows no other.
    fn pull_around(
        &self,
        to: (Nid, NodeAddr),
        pull: peer::Outgoing,
        timeout: Duration,
    ) -> LocalBoxFuture<'static, peer::Reply> {
        let wiring = self.caller.wiring().clone();
        let direct = self.state.ask(&to.1, pull.clone(), timeout);
        Box::pin(async move {
            let relayed = |via: &Member| {
                let stated = Stated { name: pull.request().stated.name.clone(), ..Stated::default() };
                peer::Outgoing::from(peer::Request { from: Some(via.clone()), stated, ..pull.request().clone() }).call()
            };
            let read = |answer| Method::Pull.read_reply(Ok(answer)).ok();
            Detour { wiring: &wiring, to: (to.0, &to.1), time_left: timeout, bytes: 0 }
                .beside(direct, relayed, read)
                .await
        })
    }

    fn writer(&self) -> Writer {
        let name = self.state.settings.membership.cluster.as_str().into();
        let time = Some(self.state.hybrid_clock.reading());
        let stated = Stated { statement: self.liveness.statement(), name, time, ..Stated::default() };
        Writer::new(self.state.sender(), stated)
    }

    /// Returns the address of a node of the cluster, if the request asks it for its own rumors. An origin need not be in this
    /// node's view of the group.
    fn origin_address(&self, to: Nid, request: &rumor::Request<Nid, Shared>) -> Option<NodeAddr> {
        let rumor::Request::Pull(ids) = request else { return None };
        let address = self.address_in_cluster(to)?;
        if ids.iter().all(|id| id.origin() == Some(to)) { Some(address) } else { None }
    }

    pub(super) fn address_in_cluster(&self, node: Nid) -> Option<NodeAddr> {
        let all = self.state.groups.borrow().get(&Gid::all()).ok()?;
        all.by_nid(&node).map(|member| member.node.clone())
    }

    /// Makes the actor poll the pending requests and the timers again.
    pub(super) fn wake(&self) {
        if let Some(waker) = &*self.shared.waker.borrow() {
            waker.wake_by_ref();
        }
    }

    /// Starts to poll them.
    pub(super) fn start_polling(&self, context: &mut Context<Gossip>) {
        context.spawn(Polling { timer: None });
    }

    /// Handles a notice that a link has taken.
    fn note_sent(&self, SentRequest { gid, instance, token, to, .. }: SentRequest) {
        if self.shared.is_current(&gid, instance) {
            // a deleted group needs no report
            let _ = self.drive(&gid, |group, entry, state, out| {
                group.input(entry, state, Input::Answer { token, from: to, answer: rumor::Answer::Noted }, out);
                Ok(())
            });
        }
    }

    /// Handles a request that a peer has answered, or that has failed.
    fn complete(&self, sent: SentRequest, reply: peer::Reply) {
        let SentRequest { gid, instance, token, to, method, at, own_push, is_entry, is_direct } = sent;
        // the first request after a group is put gives the first measure of the round trip
        if is_entry && reply.is_ok() {
            self.liveness.note_round_trip(self.state.now().saturating_sub(at));
        }
        self.liveness.reply_received(to, &reply);
        if method == Method::Pull {
            self.caller.wiring().reports.transfers.note("rumors", &gid, to, &reply);
        }
        let outcome = Outcome::of(&reply);
        // a member may not listen yet when a newcomer first asks it
        if is_direct && !(is_entry && outcome == Outcome::Silent) {
            self.state.paths.note(self.state.now(), to, at, outcome);
        }
        if let Err(why) = &reply {
            log::debug!(
                target: "chinwag::gossip", sid:% = to.sid(), cause:% = why;
                "{} to {}: {why}", method.name(), to.sid()
            );
        }
        let has_peer_answered = match &reply {
            Ok(_) => true,
            Err(why) => why.is_answer(),
        };
        let taken = match &own_push {
            Some(push) if has_peer_answered => Some(push.id.clone()),
            _ => None,
        };
        if let Some(own_push) = own_push {
            own_push.record(&reply);
        }
        if !self.shared.is_current(&gid, instance) {
            return;
        }
        if let Ok(peer::Answer::Gossip(rumor::Answer::Rumors { rumors, .. })) = &reply {
            let now = self.state.now();
            let hearings = rumors.iter().filter_map(|rumor| Hearing::of(&gid, rumor, Some(to), now));
            for hearing in hearings {
                self.shared.heard.borrow_mut().note(hearing, Way::Pulled);
            }
        }
        let handled = self.drive(&gid, |group, entry, state, out| {
            if let Some(id) = &taken {
                group.machine.note_taken(id);
            }
            if outcome == Outcome::Unsupported && method != Method::Recv {
                group.note_reference_node(to, &entry.members);
            }
            let lacks_group = reply.as_ref().is_err_and(|why| why.is_refused_as(&ErrorKind::UnknownGroup));
            if outcome == Outcome::Refused || lacks_group {
                group.forget_offerer(to);
            }
            let awaits_receipt = group.awaits_receipt(token);
            let answer = match reply {
                Ok(answer) if awaits_receipt && answer.is_receipt() => {
                    group.receipt(entry, state, token, out);
                    return Ok(());
                }
                Ok(peer::Answer::Gossip(answer)) => Some(answer),
                Ok(peer::Answer::Performed(_)) => Some(rumor::Answer::Fresh),
                Ok(_) => None,
                Err(error) if outcome == Outcome::Silent && error.kind == ErrorKind::Unreachable => None,
                // a peer that lacks the group has declined, too
                Err(error) => match peer::answer_of_failure(method, &error) {
                    None if awaits_receipt && error.is_answer() => Some(rumor::Answer::Busy),
                    answer => answer,
                },
            };
            let input = match answer {
                Some(answer) => Input::Answer { token, from: to, answer },
                None if lacks_group && method == Method::Compare => Input::Refusal { token, from: to },
                None => Input::Failure { token },
            };
            group.input(entry, state, input, out);
            Ok(())
        });
        match handled {
            Ok(((), performed)) => self.keep_outcomes(&gid, performed),
            Err(why) => log::debug!(target: "chinwag::gossip", cause:% = why; "an answer came too late: {why}"),
        }
    }
}

/// Returns whether a request pulls rumors from their origin that hold up their stream.
fn is_sought_from(group: &GroupMachines, origin: Nid, request: &rumor::Request<Nid, Shared>) -> bool {
    let rumor::Request::Pull(ids) = request else { return false };
    let first = ids.first().and_then(rumor::Id::place);
    first.is_some_and(|(stream, _)| stream.origin == origin && group.flow.is_seeking(stream))
}

/// Handles answers and timers, for as long as the actor lives.
struct Polling {
    /// The one tokio timer, which is set to the first of the groups' timers.
    timer: Option<Pin<Box<Sleep>>>,
}

impl ActorFuture<Gossip> for Polling {
    type Output = ();

    fn poll(
        mut self: Pin<&mut Self>,
        gossip: &mut Gossip,
        _: &mut Context<Gossip>,
        task: &mut task::Context<'_>,
    ) -> Poll<()> {
        // The waker is taken out, so that the requests and timers that this poll adds cause no further poll.
        let waker = gossip.shared.waker.take().filter(|waker| waker.will_wake(task.waker()));
        loop {
            // answers come first, so that none counts as late while it waits here
            let completed = Pin::new(&mut *gossip.shared.requests.borrow_mut()).poll_next(task);
            match completed {
                Poll::Ready(Some((sent, Some(reply)))) => gossip.complete(sent, reply),
                Poll::Ready(Some((sent, None))) => gossip.note_sent(sent),
                Poll::Ready(None) | Poll::Pending => {
                    let answered =
                        gossip.shared.questions.borrow_mut().as_mut().map(|open| Pin::new(open).poll_next(task));
                    if let Some(Poll::Ready(Some(ended))) = answered {
                        gossip.question_ended(ended);
                        continue;
                    }
                    let Some(first) = gossip.shared.timers.borrow().first() else { break };
                    let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(first)));
                    if timer.deadline() != first {
                        timer.as_mut().reset(first);
                    }
                    if timer.as_mut().poll(task).is_pending() {
                        break;
                    }
                    let expired = gossip.shared.timers.borrow_mut().take_expired(first);
                    if let Some((gid, instance, wait)) = expired {
                        gossip.expired(&gid, instance, wait);
                    }
                }
            }
        }
        gossip.shared.waker.replace(Some(waker.unwrap_or_else(|| task.waker().clone())));
        Poll::Pending
    }
}
