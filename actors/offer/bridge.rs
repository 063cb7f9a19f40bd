//! Turns a remote address into a [`Recipient`] of actix, by a small actor on the node's thread.

use std::{rc::Rc, sync::Arc};

use actix::{
    Actor, Addr, Context, Handler, Recipient,
    dev::{MessageResponse, OneshotSender, channel},
};
use chinwag_protocol::call::CallError;
use futures_util::{FutureExt as _, future::LocalBoxFuture};

use super::{address::RemoteRecipient, receiver::RemoteMessage};
use crate::{runtime::task::spawn, telemetry::reports::MessageKind, wiring::doors::Doors};

type Calling<M> = Box<dyn Fn(M) -> LocalBoxFuture<'static, Result<<M as actix::Message>::Result, CallError>> + Send>;

/// It stops when its last address is dropped.
struct Bridge<M: RemoteMessage>(Rc<Ways<M>>);

struct Ways<M: RemoteMessage> {
    doors: Arc<Doors>,
    call: Calling<M>,
    tell: Box<dyn Fn(M) -> Result<(), CallError> + Send>,
}

impl<M: RemoteMessage> Actor for Bridge<M> {
    type Context = Context<Bridge<M>>;
}

/// A message that has yet to be sent. Only its response learns whether the sender waits for a result.
struct Unsent<M: RemoteMessage>(Rc<Ways<M>>, M);

impl<M: RemoteMessage> Handler<M> for Bridge<M> {
    type Result = Unsent<M>;

    fn handle(&mut self, message: M, _: &mut Context<Bridge<M>>) -> Unsent<M> {
        Unsent(self.0.clone(), message)
    }
}

impl<M: RemoteMessage> MessageResponse<Bridge<M>, M> for Unsent<M> {
    fn handle(self, _: &mut Context<Bridge<M>>, caller: Option<OneshotSender<M::Result>>) {
        let Unsent(ways, message) = self;
        let report = |ways: &Ways<M>, why| {
            ways.doors.reports.message_failed(MessageKind::OneWay, &std::any::type_name::<M>(), &why)
        };
        let Some(caller) = caller else { return (ways.tell)(message).unwrap_or_else(|why| report(&ways, why)) };
        // the first poll sends the message, so that the next one does not overtake it
        let mut calling = (ways.call)(message);
        let at_once = (&mut calling).now_or_never();
        spawn(async move {
            match if let Some(result) = at_once { result } else { calling.await } {
                Ok(result) => drop(caller.send(result)),
                Err(why) => report(&ways, why),
            }
        });
    }
}

/// Returns an address whose `send` is `call` and whose `do_send` is `tell`. Without a node that runs, it is closed.
pub(super) fn bridge<M: RemoteMessage, F: Future<Output = Result<M::Result, CallError>> + 'static>(
    doors: Option<&Arc<Doors>>,
    call: impl Fn(M) -> F + Send + 'static,
    tell: impl Fn(M) -> Result<(), CallError> + Send + 'static,
) -> Recipient<M> {
    let (sender, mailbox) = channel::channel::<Bridge<M>>(0);
    if let Some(doors) = doors {
        let ways = Ways {
            doors: doors.clone(),
            call: Box::new(move |message| call(message).boxed_local()),
            tell: Box::new(tell),
        };
        let _ = doors.post(Box::pin(async move { drop(Context::with_receiver(mailbox).run(Bridge(ways.into()))) }));
    }
    Addr::new(sender).recipient()
}

impl<M: RemoteMessage> RemoteRecipient<M> {
    /// Returns the address as one of actix, for code that knows nothing of nodes. Keep it: each one is a small actor.
    ///
    /// Such an address has no place for a [`CallError`]. A message that fails is logged and counted, and its sender gets
    /// [`MailboxError::Closed`](actix::MailboxError::Closed).
    pub fn recipient(&self) -> Recipient<M> {
        let (calling, telling, doors) = (self.clone(), self.clone(), self.caller().ok().map(|caller| caller.doors()));
        bridge(doors, move |message| calling.send(message), move |message| telling.do_send(message))
    }
}

impl<M: RemoteMessage> From<RemoteRecipient<M>> for Recipient<M> {
    fn from(address: RemoteRecipient<M>) -> Recipient<M> {
        address.recipient()
    }
}
