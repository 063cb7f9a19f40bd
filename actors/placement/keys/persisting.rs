//! [`Persistence`]: the timers of an instance with a store, and how it begins and ends.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    rc::Rc,
    sync::Arc,
    task::{self, Poll},
    time::Duration,
};

use actix::{Actor, Context};
use chinwag_protocol::keys::Closing;
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::time::{Instant, Sleep, sleep, sleep_until, timeout};

use super::{
    recipe::AlarmHook,
    saving::Saver,
    store::{KeyRow, SaveError},
};
use crate::{
    placement::written_state::RowLabel,
    runtime::{instance::ActorInstance, turn::lent},
};

/// How long after a turn the state is saved. It leaves the store the other half of the promised second.
const SAVE_DELAY: Duration = Duration::from_millis(500);

/// How long an instance that has stopped goes on trying to save. A guess: longer than most outages of a database.
const LAST_SAVE_TIME: Duration = Duration::from_mins(10);

/// What runs beside the actor of a key with a store.
pub(super) struct Persistence<A: Actor> {
    pub saver: Rc<Saver<A>>,
    savers: [u64; 2],
    writer: LocalBoxFuture<'static, !>,
    /// Set from a turn of the actor until its next snapshot.
    next_look: Option<Pin<Box<Sleep>>>,
    /// The alarm that the instance waits for. It has no timer once it is in the mailbox.
    alarm: Option<(Instant, Option<Pin<Box<Sleep>>>)>,
    on_alarm: Option<Arc<AlarmHook<A>>>,
}

impl<A: Actor<Context = Context<A>>> Persistence<A> {
    pub(super) fn new(
        saver: Rc<Saver<A>>,
        savers: [u64; 2],
        row: Box<dyn KeyRow>,
        on_alarm: Option<Arc<AlarmHook<A>>>,
        ask_to_close: Rc<dyn Fn(Closing)>,
    ) -> Persistence<A> {
        let writer = Box::pin(saver.clone().write(row, ask_to_close));
        Persistence { saver, savers, writer, next_look: None, alarm: None, on_alarm }
    }

    /// Does what is due after a turn of the actor.
    pub(super) fn poll(&mut self, task: &mut task::Context<'_>, instance: &mut ActorInstance<A>) {
        if self.next_look.get_or_insert_with(|| Box::pin(sleep(SAVE_DELAY))).poll_unpin(task).is_ready() {
            self.next_look = None;
            if let Some(actor) = instance.actor() {
                self.saver.look(actor);
            }
        }
        self.poll_alarm(task, instance);
        let Poll::Pending = self.writer.poll_unpin(task);
    }

    fn poll_alarm(&mut self, task: &mut task::Context<'_>, instance: &mut ActorInstance<A>) {
        let alarm = self.saver.alarm.get();
        if self.alarm.as_ref().map(|(time, _)| *time) != alarm {
            self.alarm = alarm.map(|time| (time, Some(Box::pin(sleep_until(time)))));
        }
        let Some((_, timer)) = &mut self.alarm else { return };
        if timer.take_if(|timer| timer.poll_unpin(task).is_ready()).is_none() {
            return;
        }
        let hook = self.on_alarm.clone();
        // a handler can change the alarm first, and the step can be left to the next instance
        let ring = move |actor: &mut A, context: &mut Context<A>| {
            let is_due = |saver: &Rc<Saver<A>>| saver.alarm.get().is_some_and(|time| time <= Instant::now());
            let Some(saver) = lent::<Saver<A>>().filter(is_due) else { return };
            saver.alarm.set(None);
            if let Some(hook) = hook {
                hook(actor, context);
            }
            saver.look(actor);
        };
        instance.enqueue(task, Box::new(ring));
        task.waker().wake_by_ref();
    }

    /// Stores the last snapshot of an actor that has ended. A state that moves does not wait for a store that fails.
    pub(super) async fn finish(&mut self, closing: Closing) -> Result<(), SaveError> {
        let is_final = |why: &SaveError| closing == Closing::Moving || !matches!(why, SaveError::Failed(_));
        let mut saved = pin!(timeout(LAST_SAVE_TIME, self.saver.until_saved(is_final)));
        let saved = poll_fn(|task| {
            let Poll::Pending = self.writer.poll_unpin(task);
            saved.poll_unpin(task)
        });
        saved.await.unwrap_or_else(|_| Err(SaveError::Failed("its store has failed for ten minutes".to_owned())))
    }

    /// Returns what the next instance has to know.
    pub(super) fn label(&self) -> RowLabel {
        let alarm = self.saver.alarm.get().map(|time| time.saturating_duration_since(Instant::now()));
        RowLabel { savers: self.savers, is_saved: !self.saver.is_behind(), alarm }
    }
}
