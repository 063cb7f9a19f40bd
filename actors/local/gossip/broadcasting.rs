//! Starts the rumors of this node.

use actix::{Context, Handler, ResponseFuture};
use chinwag_protocol::{
    call::{CallError, ErrorKind, GroupReply, Reply},
    group::Entry,
    identity::{Gid, Sid},
    peer::Shared,
    rumor::Manner,
};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use super::{
    actor::Gossip,
    group::GroupMachines,
    heard::{Hearing, Way},
    host::{FlowInput, OwnRumor},
    outcomes::not_finished,
    pending::BroadcastReplies,
    performing::to_call,
};
use crate::{
    dispatch::rights::check_rights,
    request::{ReplyFuture, ready},
    wiring::messages::Broadcast,
};

impl Handler<Broadcast> for Gossip {
    type Result = ResponseFuture<Reply>;

    fn handle(&mut self, broadcast: Broadcast, _: &mut Context<Gossip>) -> ResponseFuture<Reply> {
        let gid = broadcast.gid.clone();
        let started = if broadcast.message.is_news() {
            self.drive(&gid, |group, entry, _, _| Ok(self.start(group, entry, broadcast))).map(|(replies, _)| replies)
        } else {
            self.start_in_turn(gid, broadcast)
        };
        started.unwrap_or_else(|why| ready(Err(why)))
    }
}

impl Gossip {
    /// Starts a rumor of an application, once the earlier ones have started and no member is too far behind. A call of `gossip.send` starts
    /// its rumor after half of its time in any case, so that one slow member does not make the calls of all origins fail.
    fn start_in_turn(&self, gid: Gid, broadcast: Broadcast) -> Result<ReplyFuture, CallError> {
        let left = broadcast.origin.time_left();
        let (start, mut turn) = oneshot::channel();
        // A caller with a deadline keeps half of it for the answers. The sender of a bundle has none, and sends it again.
        let due = if broadcast.message.is_bundle() { None } else { Some(self.state.now() + left / 2) };
        self.drive_flow(&gid, FlowInput::Submitted { rumor: Box::new(OwnRumor { broadcast, start }), due })?;
        if let Ok(replies) = turn.try_recv() {
            return Ok(replies);
        }
        let end = self.state.clock.after(left - left / 8);
        Ok(Box::pin(async move {
            let replies = match timeout_at(end, turn).await {
                Ok(Ok(replies)) => replies,
                Ok(Err(_)) => {
                    return Err(CallError::new(ErrorKind::UnknownGroup, format!("the group {gid} was deleted")));
                }
                Err(_) => return Err(too_far_behind()),
            };
            replies.await
        }))
    }

    /// Starts a rumor now, and returns the future of the replies.
    pub(super) fn start(&self, group: &mut GroupMachines, entry: &Entry, message: Broadcast) -> ReplyFuture {
        match self.broadcast(group, entry, message) {
            Ok(replies) => Box::pin(async move { Ok(replies.await?.into()) }),
            Err(error) => ready(Err(error)),
        }
    }

    fn broadcast(
        &self,
        group: &mut GroupMachines,
        entry: &Entry,
        message: Broadcast,
    ) -> Result<impl Future<Output = Result<GroupReply, CallError>> + use<>, CallError> {
        let Broadcast { gid, message, origin, urgency, replay, started } = message;
        if !message.is_news() {
            self.caller.wiring().check_inside(&gid)?;
        }
        let rights = origin.sender().rights;
        let message = message.with_rights(rights);
        let (call, letters) = to_call(&message, rights)?;
        // Otherwise every member would reject an invalid name, or a call that the sender may not make.
        call.check_names()?;
        check_rights(&call)?;
        let own_sid = entry.members.sid_of(&self.state.nid).cloned();
        // the time is taken before the rumor is sent, because peers can have it before this thread continues
        let began = self.state.now();
        let message = Shared::new(message);
        let mut outputs = Vec::new();
        let (id, replies) =
            group.broadcast(entry, &self.state, message.clone(), Manner { urgency, replay }, &mut outputs)?;
        group.raise_clock(&self.state);
        self.carry_out(&gid, group, entry, outputs);
        if !message.is_news() && group.has_streams() {
            group.flow.note_started(began, message.memory_bytes());
        }
        if let Some(hearing) = Hearing::started(&gid, &id, &message, urgency, began) {
            self.shared.heard.borrow_mut().note(hearing, Way::Started);
        }
        if own_sid.is_none() {
            group.machine.ledger_mut().begin(&id, 0);
        }
        let own_outcome = own_sid.map(|sid| (sid, self.perform_own(&gid, group, id, &message, call, letters)));
        // an error means that the sender no longer waits
        if let Some(started) = started {
            _ = started.send(());
        }
        // The reply is sent an eighth early, so that the caller gets it before its own deadline.
        let left = origin.time_left();
        Ok(collect_replies(gid, replies, own_outcome, message.is_bundle(), self.state.clock.after(left - left / 8)))
    }
}

pub(super) fn too_far_behind() -> CallError {
    CallError::new(ErrorKind::Busy, "a member of the group is too far behind with the rumors of this node")
}

/// Waits until `deadline` for the replies of the peers that the rumor was sent to first, and of this node itself. Peers that
/// have not answered by then are missing from the result.
///
/// # Errors
/// [`ErrorKind::UnknownGroup`] if the group was deleted before any peer answered.
async fn collect_replies(
    gid: Gid,
    broadcast: BroadcastReplies,
    own_outcome: Option<(Sid, oneshot::Receiver<Reply>)>,
    is_bundle: bool,
    deadline: Instant,
) -> Result<GroupReply, CallError> {
    let own = async {
        let (sid, outcome) = own_outcome?;
        let outcome = timeout_at(deadline, outcome).await.ok().and_then(Result::ok);
        Some((sid, outcome.unwrap_or_else(|| Err(not_finished()))))
    };
    let settled = timeout_at(deadline, broadcast.settled).await;
    // The sender of a bundle needs the answer of only one member. It waits for this node's own only if no peer has answered.
    let has_peer_answered = *broadcast.replies.borrow() != GroupReply::default();
    let own = if is_bundle && has_peer_answered { None } else { own.await };
    let mut replies = broadcast.replies.take();
    if matches!(settled, Ok(Err(_))) && replies == GroupReply::default() {
        let message = format!("the group {gid} was deleted before any of its members answered");
        return Err(CallError::new(ErrorKind::UnknownGroup, message));
    }
    if let Some((sid, reply)) = own {
        replies.record(sid, reply);
    }
    Ok(replies)
}
