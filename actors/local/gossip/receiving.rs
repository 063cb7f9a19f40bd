//! Answers the requests of peers.

use actix::{Context, Handler};
use chinwag_protocol::{
    call::{CallError, ErrorKind, Reply},
    group::Member,
    peer::{self, Stated},
    rumor,
};
use futures_util::FutureExt as _;
use tokio::time::timeout_at;

use super::{
    actor::Gossip,
    heard::{Hearing, Way},
    host::FlowInput,
    outcomes::{PendingOutcome, not_finished},
};
use crate::{
    request::{FromPeer, Response},
    runtime::{errors::unknown_method, task::let_woken_tasks_run},
    wiring::node_wiring::AnswersPeers,
};

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 7] = ["compare", "enter", "offer", "positions", "progress", "pull", "recv"];

impl Gossip {
    fn receive(&self, FromPeer { request, arc, origin }: FromPeer) -> Result<Response<peer::Answer>, CallError> {
        let method = request.method();
        let deadline = origin.deadline();
        let peer::Request { from, stated: Stated { mut statement, name, .. }, body } = request;
        let peer::Body::Gossip(peer::Gossip { gid, quiet, direct, mut request }) = body else {
            return Err(unknown_method("gossip", method.name()));
        };
        let now = self.state.now();
        let nid = from.as_ref().map(|from| from.nid);
        self.liveness.check_sender(&self.state, nid, &statement, &name)?;
        if let Some(nid) = nid {
            let clock = statement.clock.take();
            let life = statement.incarnation.life;
            // such a request may have lain in a socket during a partition or a pause, and no earlier one shows for how long
            let is_undated = clock.is_some()
                && !self.shared.transits.borrow().knows((nid, life))
                && (self.liveness.is_outdated(&nid, statement) || self.liveness.follows_long_pause(&self.state));
            if let Some(clock) = clock
                && !is_undated
            {
                let has_ended = self.liveness.has_ended(&nid, life);
                let delay = self.shared.transits.borrow_mut().note(now, (nid, life), has_ended, clock);
                if let rumor::Request::Push(rumor) = &mut request {
                    rumor.age = rumor.age.saturating_add(delay);
                }
            }
            self.liveness.request_received(nid, statement);
            if is_undated && matches!(&request, rumor::Request::Push(rumor) if !rumor.replay) {
                return Err(CallError::new(
                    ErrorKind::Busy,
                    "this node cannot tell the age of the rumor, and pulls it later",
                ));
            }
            if !matches!(method, peer::Method::Recv | peer::Method::Offer) {
                self.liveness.check_reader(&self.state, &nid, &statement, &gid)?;
            }
        }
        // The sender's view may be old. A removed node still hands out the rumors that it sends itself.
        if method != peer::Method::Pull && self.state.rosters.borrow().has_removed(&gid, &self.state.nid) {
            return Err(CallError::new(ErrorKind::UnknownGroup, format!("this node was removed from {gid}")));
        }
        let opaque_id = match &request {
            rumor::Request::Push(rumor::Rumor { id: rumor::Id::Opaque(text), .. }) if direct => Some(text.clone()),
            _ => None,
        };
        let hearing = match &request {
            rumor::Request::Push(rumor) => Hearing::of(&gid, rumor, nid, now),
            _ => None,
        };
        let bundle = match &request {
            rumor::Request::Push(rumor) if rumor.message.is_bundle() => Some(rumor.id.clone()),
            _ => None,
        };
        let mut own_entry = None;
        let (((answer, has_taken_arc), relays), mut performed) = self.drive(&gid, |group, entry, state, out| {
            if let Some(Member { nid, node }) = from {
                group.note_sender(nid, node, method, &entry.members);
                if method == peer::Method::Enter {
                    state.paths.note_restart(nid);
                    self.tell_flow(&gid, group, entry, FlowInput::PeerEntered(nid));
                }
            }
            group.is_outcome_awaited = !quiet;
            let was_outside = group.is_outside();
            let answer = group.respond(entry, state, nid, request, arc, out);
            if method == peer::Method::Enter && was_outside && !group.is_outside() && !group.has_entered() {
                own_entry = state.saving.clone().map(|saving| (group.wait_for_entry(), saving));
            }
            Ok((answer, out.iter().any(|output| matches!(output, rumor::Output::Send { .. }))))
        })?;
        // A node that was alone in the group enters it with the first newcomer, which must not be ready before that entry is stored.
        // The newcomer is not outside any more, so it answers this node at once.
        if let Some((entered, saving)) = own_entry {
            return Ok(Response::Later(Box::pin(async move {
                let _ = timeout_at(deadline, entered.then(|_| saving.saved_unless_hanging())).await;
                peer::failed(answer).map(peer::Answer::Gossip)
            })));
        }
        let way = match answer {
            rumor::Answer::Fresh => Some(Way::Received),
            rumor::Answer::Had => Some(Way::Repeated),
            _ => None,
        };
        if let Some((hearing, way)) = hearing.zip(way) {
            self.shared.heard.borrow_mut().note(hearing, way);
        }
        // the sender of any other push waits for the result of its call
        if has_taken_arc && (quiet || method == peer::Method::Offer) {
            self.keep_outcomes(&gid, performed);
            // a link lets the receipt of a leaf wait, and that of a relay follows its pushes
            return Ok(if !relays && matches!(answer, rumor::Answer::Fresh) {
                Response::Now(Ok(peer::Answer::receipt()))
            } else {
                Response::Later(Box::pin(let_woken_tasks_run().map(|()| Ok(peer::Answer::receipt()))))
            });
        }
        // Otherwise each bundle would wait until the one before it has spread.
        let is_ahead =
            |id| self.shared.groups.borrow().get(&gid).is_some_and(|group| group.flow.order().is_slightly_ahead(id));
        let quiet = quiet || bundle.as_ref().is_some_and(is_ahead);
        // The second case: a relay brought the message before its own sender did.
        let (own, kept) = match (&answer, opaque_id) {
            (rumor::Answer::Fresh, _) if !quiet => (performed.pop(), None),
            (rumor::Answer::Had, Some(id)) => (None, self.shared.outcomes.borrow_mut().take(&gid, &id, now)),
            _ => (None, None),
        };
        self.keep_outcomes(&gid, performed);
        let answer = peer::failed(answer).map(peer::Answer::Gossip);
        let finished = |outcome: Reply| outcome.map(peer::Answer::Performed);
        Ok(match (own, kept) {
            (Some(PendingOutcome { outcome, .. }), _) => Response::Later(Box::pin(async move {
                let outcome = timeout_at(deadline, outcome).await;
                match outcome {
                    Ok(outcome) => outcome.map_or(answer, finished),
                    Err(_) => Err(not_finished()),
                }
            })),
            (None, Some(outcome)) => Response::Later(Box::pin(async move {
                let outcome = timeout_at(deadline, outcome).await;
                match outcome {
                    Ok(outcome) => outcome.map_or(answer, |outcome| finished(outcome.reply())),
                    Err(_) => Err(not_finished()),
                }
            })),
            (None, None) => Response::Now(answer),
        })
    }
}

impl AnswersPeers for Gossip {
    fn answer(&self, request: FromPeer) -> Response<peer::Answer> {
        self.state.meters.count_served();
        self.receive(request).unwrap_or_else(|error| Response::Now(Err(error)))
    }
}

impl Handler<FromPeer> for Gossip {
    type Result = Response<peer::Answer>;

    fn handle(&mut self, request: FromPeer, _: &mut Context<Gossip>) -> Response<peer::Answer> {
        self.answer(request)
    }
}
