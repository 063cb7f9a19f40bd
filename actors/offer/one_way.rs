//! The messages of a [`RemoteRecipient`] whose results nobody waits for.

use std::{future::poll_fn, sync::Arc, task::Poll};

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::{CallError, Client},
    stream::Cause,
};
use futures_util::FutureExt as _;
use tokio::sync::oneshot;

use super::{
    address::RemoteRecipient, calling::LocalWait, endpoint::Endpoint, method::LocalAddress, receiver::RemoteMessage,
};
use crate::{
    handle::NodeHandle,
    lifecycle::Phase,
    limits::limiter::Permit,
    outbound::{
        room::{LOCAL_BYTES, reserve, wait_for_room},
        streams::{self, Accepted, waiting_routes},
    },
    request::Origin,
    runtime::{
        errors::{crashed, has_stopped},
        packing,
        supervise::Delivery,
    },
    telemetry::reports::MessageKind,
    wiring::{
        caller::Caller,
        node_wiring::NodeWiring,
        outboxes::{Draft, LETTER_BYTES, Outgoing, Pacing},
    },
};

/// How much memory the messages to an actor of this node may take until `tell` waits. A guess: some thousands of them.
const MAX_LOCAL_BACKLOG: usize = 4 << 20;

/// The same for the keys that wait for their instances. A guess: some thousands of them.
const MAX_WAITING_ROUTES: usize = 32 << 20;

/// What the sender of a one-way message waits for.
pub(super) enum Pause {
    None,
    /// The message is on its way. The receiver resolves once there is room for further ones.
    Room(oneshot::Receiver<()>),
    /// Any other wait. The box keeps the future of each message small.
    Other(Delivery<()>),
}

impl Pause {
    pub(super) async fn wait(sent: Result<Pause, CallError>) -> Result<(), CallError> {
        match sent? {
            Pause::None => {}
            Pause::Room(room) => drop(room.await),
            Pause::Other(wait) => wait.await?,
        }
        Ok(())
    }
}

impl<M: RemoteMessage> RemoteRecipient<M> {
    /// Sends a message and waits for nothing. It has no deadline, and waits for the actor for as long as that lives. A result is
    /// ignored. A message that is lost with its node or cannot be run is logged and counted. It keeps its order
    /// among the messages of its thread to this actor.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if too many messages wait for this actor, [`ErrorKind::NoOffer`] if the address is closed or led
    /// to an actor of this node that has stopped, and [`ErrorKind::Stopping`]. The message was not run.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// node.recipient::<Restock>(node.addr(), "inventory", "restock").do_send(Restock { count: 2 })?;
    /// # Ok(()) });
    /// ```
    pub fn do_send(&self, message: M) -> Result<(), CallError> {
        self.0.tell(message, Pacing::None).map(drop)
    }

    /// Sends a one-way message as [`do_send`](Self::do_send) does, and waits while the actor is too far behind. A sender that awaits each
    /// message therefore keeps pace with the actor, and is never refused as busy.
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
        Pause::wait(self.0.tell(message, Pacing::UntilRoom))
    }
}

impl Endpoint {
    /// Sends a one-way message. A sender that is paced is not refused for lack of room, and has to wait for the result.
    pub(super) fn tell<M: RemoteMessage>(&self, message: M, pacing: Pacing) -> Result<Pause, CallError> {
        self.resolved().tell_within(message, pacing, None)
    }

    /// Sends the message with the `room` that it has waited for, or reserves room now.
    fn tell_within<M: RemoteMessage>(
        &self,
        message: M,
        pacing: Pacing,
        room: Option<Permit>,
    ) -> Result<Pause, CallError> {
        let (caller, local) = self.open()?;
        // The message is serialized if the actor is on another node, or is offered here with another type of message.
        let Some((way, address)) = local.as_ref().and_then(|local| local.way::<M>()) else {
            let message = packing::write(&message).map_err(|why| self.to.unwritable(why))?;
            return self.post(caller, message, pacing);
        };
        let context = caller.one_way_context()?;
        let wiring = caller.wiring();
        // `reserve` adds `LETTER_BYTES`
        let bytes = LOCAL_BYTES.saturating_sub(LETTER_BYTES) + size_of::<M>();
        let reserved = match room {
            Some(permit) => Ok(permit),
            None => reserve(&wiring.budgets, self.destination(), bytes),
        };
        let permit = match reserved {
            Ok(permit) => permit,
            Err(why) if pacing == Pacing::None => return Err(why),
            Err(_) => {
                let to = self.clone();
                let send = move |room| to.tell_within(message, pacing, Some(room));
                return Ok(with_room(wiring, self.destination(), bytes, Box::new(send)));
            }
        };
        let mut wait = LocalWait::new(wiring, &self.to, None);
        let sent = match way {
            LocalAddress::Plain(send, _) => send(address, message),
            LocalAddress::Scoped(send, _) => {
                let origin = Origin::one_way(context, wiring.time.clock);
                send(address, message, NodeHandle::new(wiring.clone()).on_behalf_of(origin))
            }
        };
        let mut sent = sent.ok_or_else(|| has_stopped(&self.to))?;
        // actix drops a message whose answer nobody awaits. This task awaits it, and holds the permit until then.
        wiring.post(Box::pin(poll_fn(move |task| {
            let _permit = &permit;
            let Poll::Ready(result) = sent.poll_unpin(task) else { return wait.poll_deadline(task).map(drop) };
            wait.end();
            if result.is_none() {
                wait.wiring.reports.message_failed(MessageKind::OneWay, &wait.to, &crashed(&wait.to));
            }
            Poll::Ready(())
        })))?;
        Ok(pause_beyond(wiring, self.destination(), MAX_LOCAL_BACKLOG, pacing))
    }

    fn destination(&self) -> Client {
        self.to.target.destination()
    }

    /// Puts a packed message into the outbox, where it joins the last one if it can.
    fn post(&self, caller: &Caller, message: Vec<u8>, pacing: Pacing) -> Result<Pause, CallError> {
        let wiring = caller.wiring();
        let method = self.to.method_on_host();
        let draft = Draft { method: &method, message, cause: Cause::of(&caller.one_way_context()?), options: None };
        if let Some(appended) = self.to.target.outbox(&wiring.traffic.outboxes)?.append(&draft, pacing) {
            packing::recycle(draft.message);
            return Ok(appended.room.map_or(Pause::None, Pause::Room));
        }
        let bytes = draft.message.len();
        let (letter, cause, options) = draft.into_parts();
        let accept = move |to: &Endpoint, permit| {
            let outgoing = Outgoing { letters: letter.into(), cause, options, outcome: None, permit };
            let wiring = to.caller()?.wiring();
            Ok(match streams::post(wiring, &to.to.target, outgoing, pacing)? {
                Accepted { room: Some(room), .. } => Pause::Room(room),
                Accepted { awaits_route: true, .. } => {
                    pause_beyond(wiring, waiting_routes(), MAX_WAITING_ROUTES, pacing)
                }
                Accepted { .. } => Pause::None,
            })
        };
        match reserve(&wiring.budgets, self.destination(), bytes) {
            Ok(permit) => accept(self, permit),
            Err(why) if pacing == Pacing::None => Err(why),
            Err(_) => {
                let to = self.clone();
                Ok(with_room(wiring, self.destination(), bytes, Box::new(move |room| accept(&to, room))))
            }
        }
    }
}

/// Returns the pause of a paced sender, which lasts while a destination has more than `most` bytes.
fn pause_beyond(wiring: &Arc<NodeWiring>, destination: Client, most: usize, pacing: Pacing) -> Pause {
    if pacing == Pacing::None || wiring.budgets.posted.held() <= most {
        return Pause::None;
    }
    let wiring = wiring.clone();
    Pause::Other(Box::pin(async move {
        tokio::select! {
            biased;
            () = wiring.budgets.posted.until_room(destination, usize::MAX, |posted| posted.held_by(destination) <= most) => {}
            () = wiring.stage.until(|lifecycle| lifecycle.phase() == Phase::Ended) => {}
        }
        Ok(())
    }))
}

/// Returns a pause in which a message gets room, and is then sent.
fn with_room(wiring: &Arc<NodeWiring>, destination: Client, bytes: usize, send: Box<SendWithRoom>) -> Pause {
    let wiring = wiring.clone();
    Pause::Other(Box::pin(async move {
        let permit = wait_for_room(&wiring.budgets, &wiring.stage, destination, bytes).await?;
        Pause::wait(send(permit)).await
    }))
}

type SendWithRoom = dyn FnOnce(Permit) -> Result<Pause, CallError> + Send;
