//! Carries out the outputs of the state machines, and passes the answers of peers back to them.

use std::{
    pin::Pin,
    task::{self, Poll},
    time::Duration,
};

use actix::{ActorFuture, AsyncContext, Context};
use chinwag_protocol::{
    call::{DEFAULT_DEADLINE, ErrorKind},
    group::{Entry, Member},
    identity::{Gid, Nid, NodeAddr},
    path::Outcome,
    peer::{self, Method, Shared, Stated},
    rumor::{self, Input, Output},
    swim::Statement,
};
use futures_util::{Stream as _, future::LocalBoxFuture};
use tokio::{
    sync::oneshot,
    time::{Sleep, sleep_until},
};

use super::{
    actor::{Gossip, left_group},
    group::GroupMachines,
    heard::{Hearing, Way},
    host::{FlowInput, NewRumor},
    outcomes::PendingOutcome,
    pending::{PendingRequest, RequestEnd, SentRequest},
    timers::TimerKind,
    writer::Writer,
};
use crate::outbound::detours::Detour;

impl Gossip {
    /// Carries out the outputs of a state machine. Returns the messages that this node now runs.
    pub(super) fn carry_out(
        &self,
        gid: &Gid,
        group: &mut GroupMachines,
        entry: &Entry,
        outputs: Vec<Output<Nid, Shared>>,
    ) -> Vec<PendingOutcome> {
        let mut performed = Vec::new();
        let mut writer = None;
        let is_outcome_awaited = std::mem::take(&mut group.is_outcome_awaited);
        for output in outputs {
            match output {
                Output::Perform { id, message } => {
                    // a reference node may ask for the outcome later
                    let outcome = if is_outcome_awaited || id.origin().is_none() {
                        let (sender, outcome) = oneshot::channel();
                        performed.push(PendingOutcome { id: id.clone(), outcome });
                        Some(sender)
                    } else {
                        None
                    };
                    let (_, _, messages) = message.calls();
                    let arrived = FlowInput::Arrived {
                        id: id.clone(),
                        place: message.place(),
                        replayed: message.replayed(),
                        messages,
                        bytes: message.memory_bytes(),
                        is_news: message.is_news(),
                        rumor: NewRumor { id, message, outcome, held_back: None },
                    };
                    self.tell_flow(gid, group, entry, arrived);
                }
                Output::Send { token, to, request } => {
                    self.shared.heard.borrow_mut().note_sent(&request);
                    let own_push = group.own_push(self.state.nid, token, &to, &request, &entry.members);
                    let mut address =
                        group.address_of(&to, &entry.members).or_else(|| self.origin_address(to, &request));
                    // set if the request asks an origin for the rumor that its later ones wait for
                    let missing = group.flow.note_request(to, &request).map(Box::new);
                    if address.is_none() && missing.is_some() {
                        // An origin that has failed is asked, too. Only a refused connection shows that it has ended, and is not cut off.
                        address = self.liveness.last_address(&to);
                    }
                    let writer = writer.get_or_insert_with(|| self.writer());
                    let message = writer.message(gid, request, group.handover(token), own_push.is_none());
                    let method = message.request().method();
                    let timeout = group.request_timeout(method, &self.state);
                    // Only that request needs a detour. Any other one can go to another member that holds the rumors.
                    let is_direct = missing.is_none() || !self.state.paths.has_stalled(to);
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
                        missing,
                        is_direct,
                    };
                    self.shared.requests.borrow_mut().push(PendingRequest::begin(sent, reply));
                }
                // The machine ignores an answer that it no longer needs.
                Output::Cancel { .. } => {}
                Output::Timer { after, timer } => self.set_timer(gid, group, TimerKind::Machine(timer), after),
                Output::Settled { id } => group.settle(&id),
                Output::Reissued { from, to } => group.reissue(&from, &to),
                Output::Entered => {
                    group.notify_entered();
                    self.state.touch();
                }
            }
        }
        if writer.is_some() {
            self.wake();
        }
        performed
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
        // peers see by this clock how long a request has been under way
        let clock = Some(self.state.incarnation.saturating_add(self.state.now().as_millis() as u64));
        let stated = Stated { statement: Statement { clock, ..self.liveness.statement() }, name, ..Stated::default() };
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
        let SentRequest { gid, instance, token, to, method, at, own_push, missing, is_direct } = sent;
        // `enter` is the first request after a group is put, so it gives the first measure of the round trip
        if method == Method::Enter && reply.is_ok() {
            self.liveness.note_round_trip(self.state.now().saturating_sub(at));
        }
        self.liveness.reply_received(to, &reply);
        if method == Method::Pull {
            self.caller.wiring().reports.transfers.note("rumors", &gid, to, &reply);
        }
        let outcome = Outcome::of(&reply);
        // a member may not listen yet when a newcomer first asks it
        if is_direct && (method, outcome) != (Method::Enter, Outcome::Silent) {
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
        let taken_sequence = match &own_push {
            Some(push) if has_peer_answered => Some(push.sequence),
            _ => None,
        };
        if let Some(own_push) = own_push {
            own_push.record(&reply);
        }
        if !self.shared.is_current(&gid, instance) {
            return;
        }
        // The ages of pulled rumors omit the time that the answer has waited in a socket. After a long pause, they are too low to use.
        let is_undated = method == Method::Pull
            && self.state.now().saturating_sub(at) >= DEFAULT_DEADLINE
            && self.liveness.follows_long_pause(&self.state);
        if let Ok(peer::Answer::Gossip(rumor::Answer::Rumors { rumors, .. })) = &reply
            && !is_undated
        {
            let now = self.state.now();
            let hearings = rumors.iter().filter_map(|rumor| Hearing::of(&gid, rumor, Some(to), now));
            for hearing in hearings {
                self.shared.heard.borrow_mut().note(hearing, Way::Pulled);
            }
        }
        let handled = self.drive(&gid, |group, entry, state, out| {
            if let Some(id) = missing.filter(|id| denies(&reply, id)) {
                self.tell_flow(&gid, group, entry, FlowInput::Denied { id: *id, is_refusal: reply.is_err() });
            }
            if let Some(sequence) = taken_sequence {
                self.tell_flow(&gid, group, entry, FlowInput::Taken { sequence });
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
                Ok(_) if is_undated => None,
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

/// Whether the reply of an origin shows that it no longer holds a rumor, or that its process has ended.
fn denies(reply: &peer::Reply, id: &rumor::Id<Nid>) -> bool {
    match reply {
        Ok(peer::Answer::Gossip(rumor::Answer::Rumors { rumors, more })) => {
            !more && rumors.iter().all(|rumor| rumor.id != *id)
        }
        Ok(_) => false,
        Err(why) => why.is_refusal() || why.is_refused_as(&ErrorKind::UnknownGroup),
    }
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
                    if let Some(Poll::Ready(Some((gid, instance, answer)))) = answered {
                        gossip.report_to_flow(&gid, instance, answer);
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
