//! Answers the requests of peers.
//!
//! ```text
//! read -> check_sender -> check_size -> check_standing -> check_stage -> hand_to_machine -> respond
//! ```

use std::{sync::Arc, time::Duration};

use actix::{Context, Handler};
use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply},
    clock::{ClockReading, HybridTime},
    group::Member,
    identity::{Gid, Nid},
    peer::{self, Method, Shared},
    rumor::{self, Handover, Id, Reception, Request},
    swim::Statement,
    value::Text,
};
use futures_util::FutureExt as _;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    actor::Gossip,
    heard::{Hearing, Way},
    outcomes::not_finished,
};
use crate::{
    request::{FromPeer, Response},
    runtime::{
        errors::{stopping, unknown_method},
        task::let_woken_tasks_run,
    },
    wiring::node_wiring::AnswersPeers,
};

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 7] = ["clock", "compare", "holds", "offer", "progress", "pull", "recv"];

/// A request of gossip that has arrived.
struct IncomingRequest {
    gid: Gid,
    method: Method,
    /// `None` for a reference node.
    from: Option<Member>,
    statement: Statement,
    cluster_name: Text,
    request: Request<Nid, Shared>,
    /// The part of the ring of members to which this node has to forward the rumor.
    arc: Option<Handover>,
    /// Whether the sender does without the result of the rumor's call.
    is_quiet: bool,
    /// Whether a reference node has sent it.
    is_direct: bool,
    /// See [`peer::Gossip::listed`].
    listed: Option<HybridTime>,
    arrived: Duration,
    time: Option<ClockReading>,
    deadline: Instant,
}

/// A request that the state machine has answered.
struct Handled {
    gid: Gid,
    answer: rumor::Answer<Nid, Shared>,
    reception: Reception,
    /// The rumor, if it is a bundle or comes from a reference node.
    id: Option<Id<Nid>>,
    /// The result of its call, if the sender waits for that.
    result: Option<oneshot::Receiver<Reply>>,
    deadline: Instant,
}

impl IncomingRequest {
    fn read(FromPeer { request, arc, origin }: FromPeer, arrived: Duration) -> Result<IncomingRequest, CallError> {
        let method = request.method();
        let peer::Request { from, stated, body } = request;
        let peer::Body::Gossip(peer::Gossip { gid, quiet, direct, listed, request }) = body else {
            return Err(unknown_method("gossip", method.name()));
        };
        Ok(IncomingRequest {
            gid,
            method,
            from,
            statement: stated.statement,
            cluster_name: stated.name,
            request,
            arc,
            is_quiet: quiet,
            is_direct: direct,
            listed,
            arrived,
            time: stated.time,
            deadline: origin.deadline(),
        })
    }

    fn sender(&self) -> Option<Nid> {
        self.from.as_ref().map(|from| from.nid)
    }

    fn pushed(&self) -> Option<&rumor::Rumor<Nid, Shared>> {
        if let Request::Push(rumor) = &self.request { Some(rumor) } else { None }
    }
}

impl Gossip {
    fn receive(&self, request: FromPeer) -> Result<Response<peer::Answer>, CallError> {
        let incoming = IncomingRequest::read(request, self.state.now())?;
        self.liveness.check_sender(&self.state, incoming.sender(), &incoming.statement, &incoming.cluster_name)?;
        self.check_size(&incoming)?;
        self.state.hybrid_clock.hear(incoming.time);
        if let Some(sender) = incoming.sender() {
            self.liveness.request_received(sender, incoming.statement);
        }
        self.check_standing(&incoming)?;
        self.check_stage(&incoming)?;
        let handled = self.hand_to_machine(incoming)?;
        Ok(self.respond(handled))
    }

    /// Refuses a rumor that this node could not pass on, because it is longer in an answer than in its push.
    fn check_size(&self, incoming: &IncomingRequest) -> Result<(), CallError> {
        let most = self.state.settings.transfer_bytes;
        match incoming.pushed() {
            Some(rumor) if rumor.size.wire > most / 4 => rumor.message.size_within(most).map(drop),
            _ => Ok(()),
        }
    }

    /// Refuses a request if the sender or this node was removed from the group, which the sender may not know.
    fn check_standing(&self, incoming: &IncomingRequest) -> Result<(), CallError> {
        let IncomingRequest { gid, method, statement, .. } = incoming;
        if let Some(sender) = incoming.sender()
            && !matches!(method, Method::Recv | Method::Offer)
        {
            self.liveness.check_reader(&self.state, &sender, statement, gid)?;
        }
        // a removed node still hands out the rumors that it sends itself
        if *method != Method::Pull && self.state.rosters.borrow().has_removed(gid, &self.state.nid) {
            return Err(CallError::new(ErrorKind::UnknownGroup, format!("this node was removed from {gid}")));
        }
        Ok(())
    }

    /// Refuses a rumor without a stream once this node stops, like any other call. No accepted rumor waits for such a one.
    fn check_stage(&self, incoming: &IncomingRequest) -> Result<(), CallError> {
        let is_call = incoming.pushed().is_some_and(|rumor| rumor.previous.is_none() && !rumor.message.is_news());
        if is_call && self.caller.wiring().stage.is_stopping() { Err(stopping(&"this rumor")) } else { Ok(()) }
    }

    fn hand_to_machine(&self, incoming: IncomingRequest) -> Result<Handled, CallError> {
        let sender = incoming.sender();
        let pushed = incoming.pushed();
        let hearing = pushed.and_then(|rumor| Hearing::of(&incoming.gid, rumor, sender, incoming.arrived));
        let is_from_reference = incoming.is_direct && pushed.is_some_and(|rumor| rumor.id.origin().is_none());
        let id = match pushed {
            Some(rumor) if is_from_reference || rumor.message.is_bundle() => Some(rumor.id.clone()),
            _ => None,
        };
        let awaited = pushed.filter(|_| !incoming.is_quiet).map(|rumor| rumor.id.clone());
        let IncomingRequest { gid, method, from, request, arc, is_quiet, listed, deadline, .. } = incoming;
        let awaits_result = !is_quiet && method != Method::Offer;
        let ((answer, reception, result), performed) = self.drive(&gid, |group, entry, state, out| {
            if let Some(Member { nid, node }) = from {
                group.note_sender(nid, node, method, &entry.members);
            }
            if let Some(edit) = listed {
                group.machine.note_listing(edit.min(state.hybrid_clock.read()));
            }
            let (answer, has_taken_arc) = group.respond(entry, state, sender, request, arc, out);
            let relays = out.iter().any(|output| matches!(output, rumor::Output::Send { .. }));
            let result = awaited.as_ref().filter(|_| answer == rumor::Answer::Fresh).map(|id| group.await_outcome(id));
            Ok((answer, Reception { awaits_result, is_from_reference, has_taken_arc, relays }, result))
        })?;
        self.keep_outcomes(&gid, performed);
        if let Some(hearing) = hearing
            && let Some(way) = Way::of_push(&answer)
        {
            self.shared.heard.borrow_mut().note(hearing, way);
        }
        Ok(Handled { gid, answer, reception, id, result, deadline })
    }

    fn respond(&self, handled: Handled) -> Response<peer::Answer> {
        let Handled { gid, answer, reception, id, result, deadline } = handled;
        let response = reception.response(&answer, || id.as_ref().is_some_and(|id| self.is_slightly_ahead(&gid, id)));
        let answer = peer::failed(answer).map(peer::Answer::Gossip);
        match (response, id) {
            (rumor::Response::Receipt, _) => Response::Now(Ok(peer::Answer::receipt())),
            (rumor::Response::ReceiptAfterPushes, _) => {
                Response::Later(Box::pin(let_woken_tasks_run().map(|()| Ok(peer::Answer::receipt()))))
            }
            (rumor::Response::Result, _) => {
                // the members behind a relay wait for its pushes, so these leave first
                let result = result.map(|outcome| async move {
                    let result = outcome.await.ok();
                    if reception.relays {
                        let_woken_tasks_run().await;
                    }
                    result
                });
                result_or(answer, result, deadline)
            }
            (rumor::Response::KeptResult, Some(Id::Opaque(id))) => {
                result_or(answer, self.kept_result(&gid, &id), deadline)
            }
            (rumor::Response::KeptResult | rumor::Response::Answer, _) => Response::Now(answer),
        }
    }

    fn is_slightly_ahead(&self, gid: &Gid, id: &Id<Nid>) -> bool {
        self.shared.groups.borrow().get(gid).is_some_and(|group| group.machine.is_slightly_ahead(id))
    }

    fn kept_result(&self, gid: &Gid, id: &Arc<str>) -> Option<impl Future<Output = Option<Reply>> + use<>> {
        let kept = self.shared.outcomes.borrow_mut().take(gid, id, self.state.now())?;
        Some(kept.map(|kept| kept.ok().map(|kept| kept.reply())))
    }
}

/// Responds with the result of a rumor's call, or with the `answer` of the state machine if this node makes no such call.
fn result_or(
    answer: peer::Reply,
    result: Option<impl Future<Output = Option<Reply>> + Send + 'static>,
    deadline: Instant,
) -> Response<peer::Answer> {
    let Some(result) = result else { return Response::Now(answer) };
    Response::Later(Box::pin(async move {
        let result = timeout_at(deadline, result).await.map_err(|_| not_finished())?;
        match result {
            Some(result) => result.map(peer::Answer::Performed),
            None => answer,
        }
    }))
}

impl AnswersPeers for Gossip {
    fn answer(&self, request: FromPeer) -> Response<peer::Answer> {
        self.state.meters.count_served(1);
        self.receive(request).unwrap_or_else(|error| Response::Now(Err(error)))
    }
}

impl Handler<FromPeer> for Gossip {
    type Result = Response<peer::Answer>;

    fn handle(&mut self, request: FromPeer, _: &mut Context<Gossip>) -> Response<peer::Answer> {
        self.answer(request)
    }
}
