//! The messages of a [`RemoteRecipient`] whose results nobody waits for.

use std::{ops::ControlFlow, sync::Arc};

use actix::Message;
#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::{CallContext, CallError, Client},
    link::posts::Letter,
};

use tokio::sync::oneshot;

use super::{
    address::{RemoteRecipient, Stopwatch},
    receiver::{LocalAddress, RemoteMessage, Scoped, Sent, has_stopped},
};
use crate::{
    handle::NodeHandle,
    limits::limiter::Permit,
    outbound::{
        posting::{destination, reserve, wait_for_room},
        typed::post,
    },
    request::Origin,
    runtime::time_limit::wait,
    service::Scope,
    settings::defaults::TASK_BYTES,
    telemetry::reports::MessageKind,
    wiring::{
        caller::Caller,
        doors::Doors,
        outboxes::{Draft, Outgoing, Pacing},
    },
};

/// A message in the form that its way needs.
enum Addressed<M> {
    /// Its actor is on this node.
    Here(M),
    Remote(Letter),
}

/// Ends once there is room for further messages.
type Room = Option<oneshot::Receiver<()>>;

/// A message that needs room.
struct Prepared<M> {
    message: Addressed<M>,
    context: CallContext,
    destination: Client,
    bytes: usize,
}

impl<M: RemoteMessage> RemoteRecipient<M> {
    /// Sends a message and waits for nothing. It has no deadline, and waits for the actor for as long as that lives. A result is
    /// ignored. A message that is lost with its node or cannot be performed is logged and counted. It keeps its order
    /// among the messages of its thread to this actor.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if too many messages wait for this actor, [`ErrorKind::NoOffer`] if the address led to an actor of
    /// this node that has stopped, and [`ErrorKind::Stopping`]. The message was not performed.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// node.recipient::<Restock>(node.addr(), "inventory", "restock").do_send(Restock { count: 2 })?;
    /// # Ok(()) });
    /// ```
    pub fn do_send(&self, message: M) -> Result<(), CallError> {
        let ControlFlow::Continue(prepared) = self.prepare(message, Pacing::None)? else { return Ok(()) };
        let permit = reserve(self.caller()?.doors(), prepared.destination, prepared.bytes)?;
        self.accept(prepared, permit, Pacing::None).map(drop)
    }

    /// Does what [`do_send`](Self::do_send) does, and waits while the actor is too far behind. A sender that awaits each message
    /// therefore keeps pace with the actor, and is never refused as busy.
    ///
    /// # Errors
    /// As [`do_send`](Self::do_send).
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let restock = node.recipient::<Restock>(node.addr(), "inventory", "restock");
    /// for count in 0..1_000 {
    ///     restock.tell(Restock { count }).await?;
    /// }
    /// # Ok(()) });
    /// ```
    pub fn tell(&self, message: M) -> impl Future<Output = Result<(), CallError>> + Send + use<M> {
        self.tell_paced(message, Pacing::UntilRoom)
    }

    pub(super) fn tell_paced(
        &self,
        message: M,
        pacing: Pacing,
    ) -> impl Future<Output = Result<(), CallError>> + Send + use<M> {
        let begun = self.prepare(message, pacing).and_then(|prepared| {
            let prepared = match prepared {
                ControlFlow::Break(room) => return Ok(Ok(room)),
                ControlFlow::Continue(prepared) => prepared,
            };
            Ok(match reserve(self.caller()?.doors(), prepared.destination, prepared.bytes) {
                Ok(permit) => Ok(self.accept(prepared, permit, pacing)?),
                // the box keeps the future of each message small
                Err(_) => Err(Box::pin(self.clone().accept_later(prepared, pacing))),
            })
        });
        async move {
            let room = match begun? {
                Ok(room) => room,
                Err(refused) => refused.await?,
            };
            if let Some(room) = room {
                // nothing is sent, and the channel closes
                let _ = room.await;
            }
            Ok(())
        }
    }

    async fn accept_later(self, prepared: Prepared<M>, pacing: Pacing) -> Result<Room, CallError> {
        let permit = wait_for_room(self.caller()?.doors(), prepared.destination, prepared.bytes).await?;
        self.accept(prepared, permit, pacing)
    }

    /// Checks a message. It is on its way at once if it can join others that wait in its outbox.
    fn prepare(&self, message: M, pacing: Pacing) -> Result<ControlFlow<Room, Prepared<M>>, CallError> {
        let (caller, to) = (self.caller()?, &self.to);
        caller.refuse_new_work()?;
        if self.has_stopped_here(caller) {
            return Err(has_stopped(to));
        }
        let context = caller.one_way_context()?;
        let (message, context, bytes) = match self.local(caller) {
            Some(local) if local.offered.is_withdrawn() => return self.anew().prepare(message, pacing),
            // the message is not serialized, so what it points to is not counted
            Some(_) => (Addressed::Here(message), context, TASK_BYTES + size_of::<M>()),
            None => {
                let draft = Draft { method: &to.method, message: to.write(&message)?, context, options: None };
                if let Some(room) = to.target.outbox(&caller.doors().outboxes)?.append(&draft, pacing) {
                    return Ok(ControlFlow::Break(room));
                }
                let bytes = draft.message.len();
                let (letter, context, _) = draft.into_parts();
                (Addressed::Remote(letter), context, bytes)
            }
        };
        Ok(ControlFlow::Continue(Prepared {
            message,
            context,
            destination: destination(to.node(), to.service()),
            bytes,
        }))
    }

    /// Puts a message on its way. If its sender is paced and many wait for the actor, this returns what ends once there is room.
    fn accept(&self, prepared: Prepared<M>, permit: Permit, pacing: Pacing) -> Result<Room, CallError> {
        let caller = self.caller()?;
        let (doors, local) = (caller.doors(), self.local(caller));
        if matches!(prepared.message, Addressed::Here(_)) && local.is_some_and(|local| local.offered.is_withdrawn()) {
            return self.anew().accept(prepared, permit, pacing);
        }
        let Prepared { message, context, .. } = prepared;
        match (message, local.map(|local| &*local.address)) {
            (Addressed::Remote(letter), _) => {
                let outgoing = Outgoing { letters: letter.into(), context, options: None, outcome: None, permit };
                return post(doors, &self.to.target, (outgoing, pacing));
            }
            (Addressed::Here(_), None) => return Err(has_stopped(&self.to)),
            (Addressed::Here(message), Some(LocalAddress::Plain(receiver))) => {
                self.watch(doors, receiver.send(message), permit)?
            }
            (Addressed::Here(message), Some(LocalAddress::Scoped(receiver, gid))) => {
                let node = NodeHandle::new(doors.clone()).on_behalf_of(Origin::one_way(context, doors.clock));
                self.watch(doors, receiver.send(Scoped { scope: Scope::new(node, gid.clone()), message }), permit)?;
            }
        }
        Ok(None)
    }

    /// Keeps a one-way message in the mailbox of an actor of this node, and its permit, until the actor has handled it.
    fn watch<S>(&self, doors: &Arc<Doors>, sent: Sent<S>, permit: Permit) -> Result<(), CallError>
    where
        S: Message<Result = M::Result> + Send + 'static,
    {
        let (node, to, stopwatch) = (doors.clone(), self.to.clone(), Stopwatch::start(doors));
        doors.post(Box::pin(async move {
            let (waited, _permit) = (wait(None, sent.result(&*to)).await, permit);
            if let Some(stopwatch) = stopwatch.filter(|_| waited.without_pause) {
                stopwatch.stop(&to);
            }
            if let Some(Err(why)) = waited.result {
                node.reports.message_failed(MessageKind::OneWay, &to, &why);
            }
        }))
    }

    /// Returns whether this node has offered the actor, and no longer has one of its name that runs.
    fn has_stopped_here(&self, caller: &Caller) -> bool {
        let Some(local) = self.local(caller) else { return false };
        if !local.offered.is_withdrawn() {
            return !local.offered.is_connected();
        }
        // the next actor of the name may take another type of message, which it then gets as a value
        !caller.doors().offers.find(self.to.service()).is_some_and(|offered| offered.is_connected())
    }
}
