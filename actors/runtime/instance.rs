//! [`ActorInstance`]: one life of an actor that the node runs, which reads a mailbox that outlives it.
//!
//! A context of actix owns its mailbox, and drops it with the actor. So the context gets an unused one, and a future in the context reads
//! the lasting one. `Context::address` leads to the lasting one, too, so all messages to the actor have one order.

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::{Pin, pin},
    rc::{Rc, Weak},
    sync::Arc,
    task::{self, Poll, Waker},
};

use actix::{
    Actor, ActorContext as _, ActorFuture, AsyncContext as _, Context,
    dev::{AsyncContextParts as _, ContextFut, ContextParts, Envelope, EnvelopeProxy},
    fut::ready,
};
use futures_util::FutureExt as _;
use tokio::task::yield_now;

use super::{last_words::LastWords, lasting_mailbox::LastingMailbox, place::ActorPlace};

/// How many messages an actor handles before its thread looks at its sockets and timers. A guess.
const MAX_IN_A_TURN: u32 = 64;

/// A mailbox, while an instance reads it.
struct LentMailbox<A: Actor> {
    messages: RefCell<LastingMailbox<A>>,
    /// How many messages the instance has handled in this turn, or `None` if it has not looked for any.
    handled: Cell<Option<u32>>,
    /// Whether the instance replaces one that has panicked.
    is_replacement: bool,
    is_starting: Cell<bool>,
    place: ActorPlace<A>,
}

impl<A: Actor> LentMailbox<A> {
    /// Marks the messages that have come while a replacement started.
    fn note_start(&self, task: &mut task::Context<'_>) {
        if self.is_replacement && self.is_starting.take() {
            self.messages.borrow_mut().queue.gather_echoes(task, usize::MAX);
        }
    }
}

/// How an instance has ended.
pub(crate) enum InstanceEnd<A: Actor> {
    /// It has stopped by itself. Its mailbox closes when this is dropped.
    Stopped(Option<LastingMailbox<A>>),
    Dismissed,
    Panicked(LastingMailbox<A>),
}

/// Code that runs in the place of a handler.
type ActorFn<A> = dyn FnOnce(&mut A, &mut Context<A>) + Send;

/// Code that sees a dismissed actor after its last message, and before its `stopped`.
pub(crate) type LastLook<A> = Arc<dyn Fn(&mut A) + Send + Sync>;

struct StepInMailbox<A: Actor<Context = Context<A>>>(Option<Box<ActorFn<A>>>);

impl<A: Actor<Context = Context<A>>> EnvelopeProxy<A> for StepInMailbox<A> {
    fn handle(&mut self, actor: &mut A, context: &mut Context<A>) {
        if let Some(step) = self.0.take() {
            step(actor, context);
        }
    }
}

/// The instance has panicked.
struct Panic;

/// A running actor. Dropping it stops the actor, and no panic of the actor leaves it.
pub(crate) struct ActorInstance<A: Actor<Context = Context<A>>> {
    /// Both are `None` after the end.
    actor: Option<Box<ContextFut<A, Context<A>>>>,
    mailbox: Option<Rc<LentMailbox<A>>>,
}

impl<A: Actor<Context = Context<A>>> ActorInstance<A> {
    /// Constructs an actor. A constructor that panics counts as an actor that does.
    pub(crate) fn new(make: impl FnOnce() -> A, mailbox: LastingMailbox<A>) -> ActorInstance<A> {
        let mut context = Context::new();
        *context.parts() = ContextParts::new(mailbox.queue.channel.sender_producer());
        let is_replacement = mailbox.queue.taken > 0;
        let mailbox = Rc::new(LentMailbox {
            messages: RefCell::new(mailbox),
            handled: Cell::new(None),
            is_replacement,
            is_starting: Cell::new(true),
            place: ActorPlace::unknown(),
        });
        context.spawn(MailboxReader { mailbox: Rc::downgrade(&mailbox), is_last: false });
        let actor = catch_unwind(AssertUnwindSafe(|| Box::new(context.into_future(make())))).ok();
        ActorInstance { actor, mailbox: Some(mailbox) }
    }

    /// Returns how many messages the actor has taken.
    pub(crate) fn taken(&self) -> u64 {
        self.mailbox.as_ref().map_or(0, |mailbox| mailbox.messages.borrow().queue.taken)
    }

    /// Lets the actor take a step after the messages that it has now. It needs a turn afterwards.
    pub(crate) fn enqueue(&mut self, task: &mut task::Context<'_>, step: Box<ActorFn<A>>) {
        if let Some(mailbox) = &self.mailbox {
            let step = Envelope::with_proxy(Box::new(StepInMailbox(Some(step))));
            mailbox.messages.borrow_mut().queue.push(task, step);
        }
    }

    /// Returns the actor, from when its `started` is done until it has ended.
    pub(crate) fn actor(&self) -> Option<&A> {
        self.mailbox.as_ref()?.place.read(self.actor.as_ref()?)
    }

    /// Gives the actor a turn. If that is its last one and it has not panicked, `last_look` sees it before it is dropped.
    pub(crate) fn poll_with(
        &mut self,
        task: &mut task::Context<'_>,
        last_look: impl FnOnce(&A),
    ) -> Poll<InstanceEnd<A>> {
        let ending = std::task::ready!(self.run(task));
        if let (Ok(_), Some(actor)) = (&ending, self.actor()) {
            last_look(actor);
        }
        Poll::Ready(self.conclude(ending))
    }

    /// Runs the actor to its end, as awaiting it does. If it is dismissed, `last_look` sees it first.
    pub(crate) async fn run_to_end(mut self, last_look: Option<LastLook<A>>) -> InstanceEnd<A> {
        poll_fn(|task| {
            let ending = std::task::ready!(self.run(task));
            if let (Ok(InstanceEnd::Dismissed), Some(look), Some(actor)) = (&ending, last_look.clone(), &mut self.actor)
            {
                let _last_words = LastWords::begin();
                actor.ctx().wait(actix::ActorFutureExt::map(
                    ready(()),
                    move |(), actor: &mut A, context: &mut Context<A>| {
                        look(actor);
                        // no timer may change the state from now on
                        context.terminate();
                    },
                ));
                let _ = catch_unwind(AssertUnwindSafe(|| actor.poll_unpin(task)));
            }
            Poll::Ready(self.conclude(ending))
        })
        .await
    }

    /// Stops an actor whose last turn has ended in this way.
    fn conclude(&mut self, ending: Result<InstanceEnd<A>, Panic>) -> InstanceEnd<A> {
        match (ending, self.end()) {
            (Err(Panic), Some(lent)) => InstanceEnd::Panicked(lent.messages.into_inner()),
            (Ok(InstanceEnd::Dismissed), _) => InstanceEnd::Dismissed,
            (_, lent) => InstanceEnd::Stopped(lent.map(|lent| lent.messages.into_inner())),
        }
    }

    /// Gives the actor a turn.
    fn run(&mut self, task: &mut task::Context<'_>) -> Poll<Result<InstanceEnd<A>, Panic>> {
        let (actor, mailbox) = self.actor.as_mut().zip(self.mailbox.as_ref()).ok_or(Panic)?;
        let is_dismissed = mailbox.messages.borrow_mut().poll_dismissal(task);
        let _last_words = (is_dismissed || mailbox.messages.borrow().is_node_ending()).then(LastWords::begin);
        let _roll_call = mailbox.messages.borrow().take_roll_call();
        if mailbox.is_replacement {
            mailbox.messages.borrow_mut().queue.gather(task);
        }
        mailbox.handled.set(None);
        loop {
            // A handler can cancel the reader, because `Context::handle` names it. An abandoned actor can get a new address.
            if Rc::weak_count(mailbox) == 0 {
                actor.ctx().spawn(MailboxReader { mailbox: Rc::downgrade(mailbox), is_last: true });
            }
            let polled = catch_unwind(AssertUnwindSafe(|| actor.poll_unpin(task)));
            mailbox.note_start(task);
            let mut messages = mailbox.messages.borrow_mut();
            match polled {
                Ok(Poll::Ready(())) => return Poll::Ready(Ok(InstanceEnd::Stopped(None))),
                Ok(Poll::Pending) if Rc::weak_count(mailbox) == 0 && !messages.queue.is_abandoned(task) => continue,
                Ok(Poll::Pending) => {}
                Err(_) => {
                    // A handler can send its message again before it panics, and an echo can lead to any number.
                    let echoes = if std::mem::take(&mut messages.queue.has_taken_echo) { usize::MAX } else { 1 };
                    messages.queue.gather_echoes(task, echoes);
                    return Poll::Ready(Err(Panic));
                }
            }
            match mailbox.handled.get() {
                None => messages.note_blocked(task),
                // Unlike a plain wake-up, this comes only after the thread has looked at its sockets and timers.
                Some(MAX_IN_A_TURN) => _ = pin!(yield_now()).poll(task),
                Some(_) => {}
            }
            if !is_dismissed || messages.is_busy() {
                return Poll::Pending;
            }
            let left = messages.queue.gather(task) - messages.queue.taken;
            if left > 0 {
                let actor = std::any::type_name::<A>();
                log::warn!(target: "chinwag::messages", "{actor} stops without handling {left} messages that came after it was told to");
            }
            return Poll::Ready(Ok(InstanceEnd::Dismissed));
        }
    }

    /// Takes the mailbox from the actor, and then stops it.
    fn end(&mut self) -> Option<LentMailbox<A>> {
        let _last_words = LastWords::begin();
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
        self.poll_with(task, |_| {})
    }
}

impl<A: Actor<Context = Context<A>>> Drop for ActorInstance<A> {
    fn drop(&mut self) {
        self.end();
    }
}

/// Gives an actor its messages. It ends with the actor's last address, so that an actor without other futures stops, as in actix.
struct MailboxReader<A: Actor> {
    mailbox: Weak<LentMailbox<A>>,
    /// Whether the context polls it after its other futures, which can still make an address.
    is_last: bool,
}

impl<A: Actor<Context = Context<A>>> ActorFuture<A> for MailboxReader<A> {
    type Output = ();

    fn poll(
        mut self: Pin<&mut Self>,
        actor: &mut A,
        context: &mut Context<A>,
        task: &mut task::Context<'_>,
    ) -> Poll<()> {
        let Some(mailbox) = self.mailbox.upgrade() else { return Poll::Pending };
        let mut is_last = std::mem::take(&mut self.is_last);
        mailbox.place.note(actor);
        mailbox.note_start(task);
        let mut messages = mailbox.messages.borrow_mut();
        loop {
            let handled = mailbox.handled.get().unwrap_or(0);
            // After a wait, the context polls all of its futures again.
            if context.waiting() || handled == MAX_IN_A_TURN {
                return Poll::Pending;
            }
            let envelope = messages.take(task);
            mailbox.handled.set(Some(handled + u32::from(envelope.is_some())));
            let Some(mut envelope) = envelope else { break };
            envelope.handle(actor, context);
            is_last = false;
        }
        if !messages.queue.is_abandoned(task) {
            return Poll::Pending;
        }
        if !is_last {
            context.spawn(MailboxReader { mailbox: self.mailbox.clone(), is_last: true });
        }
        Poll::Ready(())
    }
}
