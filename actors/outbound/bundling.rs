//! Sends typed messages to a group, as [bundles](Bundle).
//!
//! ```text
//! gossip -> the outbox of the actor in the group -> one rumor for all that wait -> a first peer has it -> the next rumor
//! ```

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallContext, CallError, Client, ErrorKind, GroupReply, Performed},
    identity::{Gid, Sid},
    link::posts::Letter,
    peer::Bundle,
    rumor::Urgency,
    value::{Text, Value},
};
use tokio::{sync::oneshot, time::timeout};

use super::posting::{RETRY_PAUSE, wait_for_room};
use crate::{
    limits::limiter::client_of,
    request::Origin,
    runtime::errors::stopping,
    wiring::{
        caller::Caller,
        doors::Doors,
        messages::Broadcast,
        outboxes::{Item, Key, OF_NODE, Outbox, Outgoing, Queue},
    },
};

/// How long the next rumor waits for the senders of the last one, if that had several: the shortest time that a timer takes.
const LINGER: Duration = Duration::from_millis(1);

/// Puts a message into the outbox of an actor in a group. The future that this returns ends once a first member has the message.
pub(crate) async fn spread(
    caller: &Caller,
    (gid, actor): (&Gid, &Text),
    letter: Letter,
    options: Option<Value>,
) -> Result<impl Future<Output = Result<(), CallError>> + use<>, CallError> {
    let (doors, (outcome, told)) = (caller.doors(), oneshot::channel());
    let permit = wait_for_room(doors, client_of(Client::origin(0), gid.as_str()), letter.message.bytes().len()).await?;
    // a rumor has nothing of its sender's context but the rights
    let mut context = CallContext::default();
    context.rights = caller.rights();
    let letter = Item::Letter(Outgoing { letter, context, options, outcome: Some(outcome), _permit: permit });
    if doors.has_ended() {
        return Err(stopping(&"this message"));
    }
    let outbox = doors.outboxes.of(&Key::of_group(gid, actor.clone()));
    if outbox.with(OF_NODE, |queue| queue.push(letter)) {
        doors.post(Box::pin(empty(doors.clone(), (gid.clone(), actor.clone()), Emptying(Some(outbox)))))?;
    }
    Ok(async { told.await.map_err(|_| stopping(&"this message"))? })
}

/// Drops what waits in an outbox if its task is dropped, because the node ends.
struct Emptying(Option<Arc<Outbox>>);

impl Drop for Emptying {
    fn drop(&mut self) {
        self.0.iter().for_each(|outbox| drop(outbox.with(OF_NODE, |queue| queue.rest())));
    }
}

async fn empty(doors: Arc<Doors>, (gid, actor): (Gid, Text), mut emptying: Emptying) {
    while let Some(outbox) = &emptying.0 {
        let next = |queue: &mut Queue| {
            Some(queue.take_letters()).filter(|batch| !batch.is_empty() || !queue.rest().is_empty())
        };
        match outbox.with(OF_NODE, next) {
            Some(batch) => send_batch(&doors, (&gid, &actor, outbox), batch).await,
            None => emptying.0 = None,
        }
    }
}

async fn send_batch(doors: &Doors, (gid, actor, outbox): (&Gid, &Text, &Outbox), mut batch: Vec<Outgoing>) {
    let outcome = loop {
        let Some(first) = batch.first() else { return };
        let letters = batch.iter().map(|outgoing| outgoing.letter.clone()).collect();
        let message = Bundle { actor: actor.clone(), letters, options: first.options.clone() }.into_message();
        let origin = Origin::within(first.context.clone(), doors.clock);
        let broadcast = Broadcast { gid: gid.clone(), message, origin, urgency: Urgency::Normal, replay: false };
        match doors.gossip.deliver(broadcast).await.and_then(|reply| reply) {
            Err(why) if why.is_refused_as(&ErrorKind::Busy) => doors.clock.sleep(RETRY_PAUSE).await,
            reply => break reply.and_then(GroupReply::try_from).and_then(|replies| check_first_peers(replies, None)),
        }
        batch.retain(|outgoing| !outgoing.outcome.as_ref().is_some_and(oneshot::Sender::is_closed));
    };
    let returning = (batch.len() > 1).then(|| outbox.with(OF_NODE, |queue| queue.expect(batch.len())));
    for sender in batch.into_iter().filter_map(|outgoing| outgoing.outcome) {
        // an error means that the sender no longer waits
        let _ = sender.send(outcome.clone());
    }
    // Each rumor wakes every member. Senders that go on at once should therefore share the next one with those that wait.
    if let Some(returning) = returning {
        drop(timeout(LINGER, returning).await);
    }
}

/// Checks that the first peers of a rumor have not all refused it. This node counts only if it has none.
pub(crate) fn check_first_peers(mut replies: GroupReply, own: Option<&Sid>) -> Result<(), CallError> {
    let has_peers = replies.errors.keys().chain(replies.values.keys()).any(|sid| Some(sid) != own);
    let counts = |sid: &Sid| !has_peers || Some(sid) != own;
    // a member that is full gets the rumor later, and one that lacks the actor or the tags is not meant
    let refuses = |sid: &Sid| {
        replies.errors.get(sid).is_some_and(|why| {
            why.is_answer()
                && why.performed() == Performed::No
                && !matches!(why.kind, ErrorKind::Busy | ErrorKind::UnknownService | ErrorKind::NoOffer)
        })
    };
    if replies.errors.is_empty()
        || !replies.errors.keys().chain(replies.values.keys()).filter(|sid| counts(sid)).all(refuses)
    {
        return Ok(());
    }
    let why = replies.errors.iter().find(|(sid, _)| counts(sid)).map(|(_, why)| why.to_string()).unwrap_or_default();
    replies.values.clear();
    replies.require(1).map(drop).map_err(|mut partial| {
        partial.message = format!("all members that got the rumor first have refused it: {why}");
        partial
    })
}
