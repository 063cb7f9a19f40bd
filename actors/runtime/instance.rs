//! [`ActorInstance`]: one life of a supervised actor, which reads a mailbox that outlives it.
//!
//! A context of actix owns its mailbox, and drops it with the actor. So the context gets an unused one, and a future in the context reads
//! the lasting one. `Context::address` leads to the lasting one, too, so all messages to the actor have one order.

use std::{
    cell::{Cell, RefCell},
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    rc::{Rc, Weak},
    task::{self, Poll, Waker},
};

use actix::{
    Actor, ActorContext as _, ActorFuture, AsyncContext as _, Context,
    dev::{AsyncContextParts as _, ContextFut, ContextParts, EnvelopeProxy as _, channel::AddressReceiver},
};
use futures_util::{FutureExt as _, StreamExt as _};

use super::work::{WeakWork, WorkToken};

/// A mailbox, while an instance reads it.
struct LentMailbox<A: Actor> {
    messages: RefCell<AddressReceiver<A>>,
    /// How many messages the instance has taken.
    taken: Cell<u64>,
    /// Counts a handler that has answered, and goes on in `Context::wait`.
    work: Option<WeakWork>,
    waiting: Cell<Option<WorkToken>>,
}

/// How an instance has ended.
pub(super) enum InstanceEnd<A: Actor> {
    Stopped,
    Panicked {
        mailbox: AddressReceiver<A>,
        /// How many messages the instance has taken.
        taken: u64,
    },
}

/// A running actor. Dropping it stops the actor, and no panic of the actor leaves it.
pub(super) struct ActorInstance<A: Actor<Context = Context<A>>> {
    /// Both are `None` after the end.
    actor: Option<Box<ContextFut<A, Context<A>>>>,
    mailbox: Option<Rc<LentMailbox<A>>>,
}

impl<A: Actor<Context = Context<A>>> ActorInstance<A> {
    /// Constructs an actor. A constructor that panics counts as an actor that does.
    pub(super) fn new(make: &dyn Fn() -> A, mailbox: AddressReceiver<A>, work: Option<WeakWork>) -> ActorInstance<A> {
        let mut context = Context::new();
        *context.parts() = ContextParts::new(mailbox.sender_producer());
        let mailbox = Rc::new(LentMailbox {
            messages: RefCell::new(mailbox),
            taken: Cell::new(0),
            work,
            waiting: Cell::new(None),
        });
        let actor = catch_unwind(AssertUnwindSafe(|| Box::new(context.into_future(make())))).ok();
        ActorInstance { actor, mailbox: Some(mailbox) }
    }

    /// Runs the actor. Returns whether it has panicked.
    fn run(&mut self, task: &mut task::Context<'_>) -> Poll<bool> {
        let Some((actor, mailbox)) = self.actor.as_mut().zip(self.mailbox.as_ref()) else { return Poll::Ready(true) };
        loop {
            // A handler can cancel the reader, because `Context::handle` names it.
            if Rc::weak_count(mailbox) == 0 {
                actor.ctx().spawn(Reader(Rc::downgrade(mailbox)));
            }
            match catch_unwind(AssertUnwindSafe(|| actor.poll_unpin(task))) {
                Ok(Poll::Pending) if Rc::weak_count(mailbox) == 0 => {}
                Ok(polled) => return polled.map(|()| false),
                Err(_) => return Poll::Ready(true),
            }
        }
    }

    /// Takes the mailbox from the actor, and then stops it.
    fn end(&mut self) -> Option<LentMailbox<A>> {
        let mailbox = self.mailbox.take().and_then(Rc::into_inner);
        // actix would call `stopping` and `stopped` within the drop, where a further panic of the actor's own `Drop` aborts the process.
        if let Some(mut actor) = self.actor.take() {
            if actor.alive() {
                actor.ctx().stop();
                let _ =
                    catch_unwind(AssertUnwindSafe(|| actor.poll_unpin(&mut task::Context::from_waker(Waker::noop()))));
            }
            actor.ctx().terminate();
            let _ = catch_unwind(AssertUnwindSafe(|| drop(actor)));
        }
        mailbox
    }
}

impl<A: Actor<Context = Context<A>>> Future for ActorInstance<A> {
    type Output = InstanceEnd<A>;

    fn poll(mut self: Pin<&mut Self>, task: &mut task::Context<'_>) -> Poll<InstanceEnd<A>> {
        self.run(task).map(|has_panicked| match self.end() {
            Some(lent) if has_panicked => {
                InstanceEnd::Panicked { mailbox: lent.messages.into_inner(), taken: lent.taken.get() }
            }
            _ => InstanceEnd::Stopped,
        })
    }
}

impl<A: Actor<Context = Context<A>>> Drop for ActorInstance<A> {
    fn drop(&mut self) {
        self.end();
    }
}

/// Gives an actor its messages. It never ends, so the actor does not stop for lack of addresses.
struct Reader<A: Actor>(Weak<LentMailbox<A>>);

impl<A: Actor<Context = Context<A>>> ActorFuture<A> for Reader<A> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, actor: &mut A, context: &mut Context<A>, task: &mut task::Context<'_>) -> Poll<()> {
        let Some(mailbox) = self.0.upgrade() else { return Poll::Pending };
        let mut messages = mailbox.messages.borrow_mut();
        mailbox.waiting.set(None);
        // After a wait, the context polls all of its futures again.
        while !context.waiting()
            && let Poll::Ready(Some(mut envelope)) = messages.poll_next_unpin(task)
        {
            mailbox.taken.set(mailbox.taken.get() + 1);
            envelope.handle(actor, context);
            if context.waiting() {
                mailbox.waiting.set(mailbox.work.as_ref().and_then(WeakWork::begin));
            }
        }
        Poll::Pending
    }
}
