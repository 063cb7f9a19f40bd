//! Sends a typed message to one actor, and waits for its result.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use chinwag_protocol::{
    call::{Call, CallError},
    identity::Gid,
    packed::{Packed, read_result},
};
use futures_util::FutureExt as _;
use tokio::{runtime::Handle, sync::oneshot, time::Instant};

use super::{
    endpoint::{Destination, Endpoint},
    method::LocalAddress,
    receiver::RemoteMessage,
};
use crate::{
    delivery::Sent,
    handle::NodeHandle,
    outbound::streams,
    runtime::{
        errors::{crashed, deadline_exceeded, has_stopped},
        packing,
        time_limit::{LazyTimer, TimeLimit},
        work::WorkToken,
    },
    wiring::{caller::Caller, node_wiring::NodeWiring, reading::reading_as},
};

/// A message that may go to one member after another.
pub(super) struct Payload<M> {
    /// `None` once it is packed, or in the mailbox of an actor of this node.
    typed: Option<M>,
    packed: Option<Packed>,
    is_kept: bool,
}

impl<M> Payload<M> {
    pub(super) fn once(message: M) -> Payload<M> {
        Payload { typed: Some(message), packed: None, is_kept: false }
    }

    /// Returns a message that stays here if its member refuses it.
    pub(super) fn kept(message: M) -> Payload<M> {
        Payload { typed: Some(message), packed: None, is_kept: true }
    }

    pub(super) fn is_spent(&self) -> bool {
        self.typed.is_none() && self.packed.is_none()
    }
}

/// The future of a message's result.
pub(super) enum Calling<M: RemoteMessage> {
    Here(Sent<M::Result>, LocalWait),
    Packed(PackedCall),
    /// `None` once the error has been returned.
    Refused(Option<Box<CallError>>),
}

/// A packed message on its way.
pub(super) struct PackedCall {
    answer: streams::Answering,
    to: Arc<Destination>,
    /// Reads the result.
    caller: Caller,
}

impl Endpoint {
    /// Sends a message now.
    pub(super) fn call<M: RemoteMessage>(&self, payload: &mut Payload<M>) -> Calling<M> {
        self.resolved().try_call(payload).unwrap_or_else(|why| Calling::Refused(Some(Box::new(why))))
    }

    /// Sends a message that is packed already, through the pipeline even if the actor is one of this node.
    pub(super) fn call_packed<M: RemoteMessage>(&self, message: Packed) -> Calling<M> {
        self.call(&mut Payload { typed: None, packed: Some(message), is_kept: false })
    }

    fn try_call<M: RemoteMessage>(&self, payload: &mut Payload<M>) -> Result<Calling<M>, CallError> {
        let (caller, local) = self.open()?;
        if let Some(message) = payload.typed.take() {
            // an actor that is offered with another type of message gets it packed
            if let Some((way, address)) = local.as_ref().and_then(|local| local.way::<M>()) {
                let wait = LocalWait::new(caller.wiring(), &self.to, Some(caller.time_limit()));
                let sent = match way {
                    LocalAddress::Plain(send, _) => send(address, message),
                    LocalAddress::Scoped(send, _) => send(address, message, nested_handle(caller)?),
                };
                return Ok(Calling::Here(sent.ok_or_else(|| has_stopped(&self.to))?, wait));
            }
            payload.packed = Some(packing::pack(&message).map_err(|why| self.to.unwritable(why))?);
        }
        self.send_packed(caller, &mut payload.packed, payload.is_kept).map(Calling::Packed)
    }

    fn send_packed(
        &self,
        caller: &Caller,
        message: &mut Option<Packed>,
        is_kept: bool,
    ) -> Result<PackedCall, CallError> {
        let message = if is_kept { message.clone() } else { message.take() };
        let call = Call {
            gid: Gid::local(),
            service: self.to.service().clone(),
            method: self.to.method_on_host().into_owned(),
            arguments: Vec::new(),
            context: caller.context()?,
        };
        let message = message.ok_or_else(|| has_stopped(&self.to))?;
        let answer = streams::send(caller.wiring(), &self.to.target, call, message, caller.delay_drain());
        Ok(PackedCall { answer, to: self.to.clone(), caller: caller.on_its_own() })
    }
}

/// Returns the handle for the calls that a handler makes to answer a message which is sent now.
fn nested_handle(caller: &Caller) -> Result<NodeHandle, CallError> {
    Ok(NodeHandle::new(caller.wiring().clone()).on_behalf_of(caller.nested_origin()?))
}

impl<M: RemoteMessage> Future for Calling<M> {
    type Output = Result<M::Result, CallError>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let calling = self.get_mut();
        let result = match calling {
            Calling::Here(sent, wait) => match sent.poll_unpin(task) {
                Poll::Ready(result) => {
                    wait.end();
                    result.ok_or_else(|| crashed(&wait.to))
                }
                Poll::Pending => Err(ready!(wait.poll_deadline(task))),
            },
            Calling::Packed(call) => {
                let reply = ready!(call.poll_reply(task));
                reading_as(call.caller.clone(), || read_result(reply))
            }
            Calling::Refused(why) => return why.take().map_or(Poll::Pending, |why| Poll::Ready(Err(*why))),
        };
        *calling = Calling::Refused(None);
        Poll::Ready(result)
    }
}

impl PackedCall {
    fn poll_reply(&mut self, task: &mut Context<'_>) -> Poll<Result<Packed, CallError>> {
        self.answer.poll_unpin(task).map_err(|why| self.to.explain(&self.caller.wiring().traffic, why))
    }
}

/// The wait for an actor of this node, whose message does not pass the pipeline.
pub(super) struct LocalWait {
    pub to: Arc<Destination>,
    pub wiring: Arc<NodeWiring>,
    limit: Option<TimeLimit>,
    timer: LazyTimer,
    /// Closes at the deadline, on a thread without timers.
    borrowed_timer: Option<oneshot::Receiver<()>>,
    /// Set on the node's thread, which the handler may block. Other threads cannot tell whether that is idle.
    began: Option<Instant>,
    _work: WorkToken,
}

impl LocalWait {
    pub(super) fn new(wiring: &Arc<NodeWiring>, to: &Arc<Destination>, limit: Option<TimeLimit>) -> LocalWait {
        LocalWait {
            to: to.clone(),
            wiring: wiring.clone(),
            limit,
            timer: LazyTimer::default(),
            borrowed_timer: None,
            began: wiring.shortcuts.is_own_thread().then(Instant::now),
            _work: wiring.stage.residents.work.begin(),
        }
    }

    /// Returns the error of the message once its time is over.
    pub(super) fn poll_deadline(&mut self, task: &mut Context<'_>) -> Poll<CallError> {
        if self.timer.is_due() && Handle::try_current().is_err() {
            self.borrow_timer();
        }
        match &mut self.borrowed_timer {
            Some(timer) => drop(ready!(timer.poll_unpin(task))),
            None => ready!(self.timer.poll(self.limit, task)),
        }
        Poll::Ready(deadline_exceeded(&self.to))
    }

    fn borrow_timer(&mut self) {
        let Some(end) = self.limit.take().map(TimeLimit::instant) else { return };
        let (mut running, timer) = oneshot::channel();
        // A node that has ended drops the task, which ends the wait.
        let _ = self.wiring.post(Box::pin(async move { drop(tokio::time::timeout_at(end, running.closed()).await) }));
        self.borrowed_timer = Some(timer);
    }

    /// Notes that the actor has answered.
    pub(super) fn end(&self) {
        if let Some(began) = self.began
            && !self.timer.has_paused()
        {
            self.wiring.reports.ran_without_pause(&self.to, began.elapsed());
        }
    }
}
