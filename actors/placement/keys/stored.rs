//! [`Stored`]: what the actor of a key can ask of its store.

use std::{pin::Pin, rc::Rc, time::Duration};

use actix::{Actor, ActorContext as _, Context};
use chinwag_protocol::call::{CallError, ErrorKind};
use tokio::time::Instant;

use super::saving::Saver;
use crate::runtime::turn::lent;

/// The longest delay of an alarm. A longer one could overflow the clock.
const MAX_DELAY: Duration = Duration::from_hours(100 * 365 * 24);

type Confirmation = Pin<Box<dyn Future<Output = Result<(), CallError>> + Send>>;

/// The methods of an actor whose key [has a store](crate::placement::keys::PerKey::stored_in). Call them in its handlers, timers and `started`.
///
/// Each acts when it is called. Those that return a future also act if it is dropped, and the future confirms that the store has the change.
/// It fails with [`ErrorKind::Unsupported`] if the actor has no store, with [`ErrorKind::BadArgument`] if the state cannot be written or is
/// too large, and with [`ErrorKind::Stopping`] if a later instance has taken over. After [`ErrorKind::Interrupted`], the store may have the
/// change, and the host goes on trying.
pub trait Stored: Actor<Context = Context<Self>> {
    /// Saves the actor as it is now. A handler that answers after this future has answered with a state that outlasts any crash.
    fn save(&self) -> Confirmation {
        confirm(|saver| saver.look(self))
    }

    /// Sets the key's one alarm, and saves the actor. The alarm starts the key if need be, and then runs
    /// [`on_alarm`](crate::placement::keys::PerKey::on_alarm). It is never early. It runs again if its host crashes
    /// before the next save, and every few seconds if the closure panics.
    fn set_alarm(&self, delay: Duration) -> Confirmation {
        confirm(|saver| {
            saver.alarm.set(Some(Instant::now() + delay.min(MAX_DELAY)));
            saver.look(self);
        })
    }

    /// Removes the alarm, and saves the actor.
    fn clear_alarm(&self) -> Confirmation {
        confirm(|saver| {
            saver.alarm.set(None);
            saver.look(self);
        })
    }

    /// Deletes the state and the alarm, and stops the actor. The key's next message starts it anew, once the store has deleted these.
    fn delete_state(&self, context: &mut Context<Self>) {
        if let Some(saver) = lent::<Saver<Self>>() {
            saver.delete();
        }
        context.terminate();
    }
}

impl<A: Actor<Context = Context<A>>> Stored for A {}

fn confirm<A: 'static>(change: impl FnOnce(&Saver<A>)) -> Confirmation {
    let saver: Option<Rc<Saver<A>>> = lent().filter(|saver: &Rc<Saver<A>>| !saver.is_deleted());
    let confirmation = saver.map(|saver| {
        change(&saver);
        saver.confirmation()
    });
    Box::pin(async move {
        let why = "the actor is not that of a key with a store, or has deleted its state";
        let confirmed = confirmation.ok_or_else(|| CallError::new(ErrorKind::Unsupported, why))?.await;
        confirmed.unwrap_or_else(|_| Err(CallError::stopping("the key has stopped before its save was confirmed")))
    })
}
