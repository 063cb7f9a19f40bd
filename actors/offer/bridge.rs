//! Turns a remote address into a [`Recipient`] of actix.
//!
//! A `Recipient` can only lead to a mailbox. No task reads this one: its waker forwards each message at once, on the sender's thread. So
//! the message keeps its place among all others of that thread, whatever their types and addresses, and the mailbox never grows.

use std::{
    any::type_name,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    task::{self, Poll, Wake, Waker},
};

use actix::{
    Actor, ActorContext, ActorState, Addr, Handler, Message, Recipient,
    dev::{
        Envelope, EnvelopeProxy, MessageResponse, OneshotSender, ToEnvelope,
        channel::{AddressReceiver, channel},
    },
};
use chinwag_protocol::{call::CallError, sync::Mutex};
use futures_util::{FutureExt as _, StreamExt as _};

use super::{address::RemoteRecipient, receiver::RemoteMessage};
use crate::{
    runtime::{errors::crashed, forwarding::Unforwarded, supervise::Delivery},
    telemetry::reports::{MessageKind, Reports},
    wiring::{
        closing::{Closing, OnClose},
        node_wiring::NodeWiring,
    },
};

/// An address that a bridge can lead to.
pub(super) trait FarEnd<M: Message>: Send + 'static {
    fn call(&self, message: M) -> Delivery<M::Result>;

    fn tell(&self, message: M) -> Result<(), CallError>;
}

/// The actor that actix requires behind a mailbox. It is never started.
struct Bridge<M: RemoteMessage>(std::marker::PhantomData<fn(M)>);

struct BridgeContext<M: RemoteMessage> {
    wiring: Arc<NodeWiring>,
    to: Box<dyn FarEnd<M>>,
}

impl<M: RemoteMessage> Actor for Bridge<M> {
    type Context = BridgeContext<M>;
}

impl<M: RemoteMessage> ActorContext for BridgeContext<M> {
    fn stop(&mut self) {}

    fn terminate(&mut self) {}

    fn state(&self) -> ActorState {
        ActorState::Running
    }
}

/// A message that has yet to be sent. Only its response learns whether the sender waits for a result.
struct Unsent<M>(M);

impl<M: RemoteMessage> Handler<M> for Bridge<M> {
    type Result = Unsent<M>;

    fn handle(&mut self, message: M, _: &mut BridgeContext<M>) -> Unsent<M> {
        Unsent(message)
    }
}

impl<M: RemoteMessage> MessageResponse<Bridge<M>, M> for Unsent<M> {
    fn handle(self, context: &mut BridgeContext<M>, caller: Option<OneshotSender<M::Result>>) {
        let Some(caller) = caller else {
            return context.to.tell(self.0).unwrap_or_else(|why| report::<M>(&context.wiring.reports, &why));
        };
        let reports = context.wiring.reports.clone();
        let mut answering = context.to.call(self.0).map(move |result| match result {
            Ok(result) => drop(caller.send(result)),
            Err(why) => report::<M>(&reports, &why),
        });
        // the first poll sends the message, so that the next one does not overtake it
        if (&mut answering).now_or_never().is_none() {
            // If the node has ended, the caller gets `Closed`.
            let _ = context.wiring.post(Box::pin(answering));
        }
    }
}

fn report<M>(reports: &Reports, why: &CallError) {
    reports.message_failed(MessageKind::OneWay, &type_name::<M>(), why);
}

/// A message in the mailbox of a bridge.
struct Passenger<M: RemoteMessage> {
    message: Option<(M, Unforwarded)>,
    caller: Option<OneshotSender<M::Result>>,
}

impl<M: RemoteMessage> ToEnvelope<Bridge<M>, M> for BridgeContext<M> {
    fn pack(message: M, caller: Option<OneshotSender<M::Result>>) -> Envelope<Bridge<M>> {
        Envelope::with_proxy(Box::new(Passenger { message: Some((message, Unforwarded::new())), caller }))
    }
}

impl<M: RemoteMessage> EnvelopeProxy<Bridge<M>> for Passenger<M> {
    fn handle(&mut self, bridge: &mut Bridge<M>, context: &mut BridgeContext<M>) {
        let Some((message, unforwarded)) = self.message.take() else { return };
        unforwarded.forward(|| {
            // the code that writes a message is the application's, and may panic
            let forward = || bridge.handle(message, context).handle(context, self.caller.take());
            if catch_unwind(AssertUnwindSafe(forward)).is_err() {
                report::<M>(&context.wiring.reports, &crashed(&type_name::<M>()));
            }
        });
    }
}

/// Empties the mailbox of a bridge. The mailbox holds it as its waker, until the last address is dropped.
struct BridgeWaker<M: RemoteMessage> {
    /// `None` once the bridge is closed.
    open: Mutex<Option<OpenBridge<M>>>,
    /// How often it was woken since the mailbox was last empty. The first thread to wake it empties the mailbox for all.
    wakes: AtomicUsize,
    is_closing: AtomicBool,
}

struct OpenBridge<M: RemoteMessage> {
    mailbox: AddressReceiver<Bridge<M>>,
    context: BridgeContext<M>,
}

impl<M: RemoteMessage> Wake for BridgeWaker<M> {
    fn wake(self: Arc<Self>) {
        if self.wakes.fetch_add(1, Ordering::AcqRel) > 0 {
            return;
        }
        let waker = Waker::from(self.clone());
        let mut wakes = 1;
        while wakes > 0 {
            self.empty(&mut task::Context::from_waker(&waker));
            wakes = self.wakes.fetch_sub(wakes, Ordering::AcqRel) - wakes;
        }
    }
}

impl<M: RemoteMessage> BridgeWaker<M> {
    fn empty(&self, task: &mut task::Context<'_>) {
        let mut open = self.open.lock();
        let Some(OpenBridge { mailbox, context }) = &mut *open else { return };
        loop {
            // read first, because a message can come just before its address is dropped
            let has_addresses = mailbox.connected();
            while let Poll::Ready(Some(mut envelope)) = mailbox.poll_next_unpin(task) {
                envelope.handle(&mut Bridge(std::marker::PhantomData), context);
            }
            if !has_addresses || self.is_closing.load(Ordering::Relaxed) || context.wiring.stage.has_ended() {
                *open = None;
                return;
            }
            if mailbox.connected() {
                return;
            }
        }
    }
}

impl<M: RemoteMessage> OnClose for BridgeWaker<M> {
    fn close(self: Arc<Self>) {
        self.is_closing.store(true, Ordering::Relaxed);
        self.wake();
    }
}

/// Returns an address of actix that leads to `to`. Without a node that runs, it is closed.
pub(super) fn bridge<M: RemoteMessage>(
    wiring: Option<&Arc<NodeWiring>>,
    to: impl FarEnd<M>,
    closing: Option<&Closing>,
) -> Recipient<M> {
    let (sender, mailbox) = channel::<Bridge<M>>(0);
    if let Some(wiring) = wiring {
        let open = OpenBridge { mailbox, context: BridgeContext { wiring: wiring.clone(), to: Box::new(to) } };
        let waker = Arc::new(BridgeWaker { open: Mutex::new(Some(open)), wakes: 0.into(), is_closing: false.into() });
        if let Some(closing) = closing {
            closing.observe(Arc::<BridgeWaker<M>>::downgrade(&waker));
        }
        waker.wake();
    }
    Addr::new(sender).recipient()
}

impl<M: RemoteMessage> FarEnd<M> for RemoteRecipient<M> {
    fn call(&self, message: M) -> Delivery<M::Result> {
        Box::pin(self.send(message))
    }

    fn tell(&self, message: M) -> Result<(), CallError> {
        self.do_send(message)
    }
}

impl<M: RemoteMessage> RemoteRecipient<M> {
    /// Returns the address as one of actix, for code that knows nothing of nodes. It closes once this node knows that an actor without a
    /// name has ended.
    ///
    /// Such an address has no place for a [`CallError`]. A message that fails is logged and counted, and its sender gets
    /// [`MailboxError::Closed`](actix::MailboxError::Closed).
    pub fn recipient(&self) -> Recipient<M> {
        let wiring = self.0.caller().ok().map(|caller| caller.wiring());
        bridge(wiring, self.clone(), wiring.and_then(|wiring| self.0.to.closing(&wiring.traffic)))
    }
}

impl<M: RemoteMessage> From<RemoteRecipient<M>> for Recipient<M> {
    fn from(address: RemoteRecipient<M>) -> Recipient<M> {
        address.recipient()
    }
}
