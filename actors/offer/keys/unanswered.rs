//! [`UnansweredMessages`]: what has come to a key by its address, and may still wait in its mailbox.
//!
//! An instance that stops by itself leaves its mailbox to a new one. A message that was sent by `if_running` must not start that instance.
//! Such a message comes by a [method of its own](IF_RUNNING_SUFFIX), and can be taken back.

use std::{
    any::Any,
    collections::VecDeque,
    marker::PhantomData,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use actix::Actor;
use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind},
    keys::IF_RUNNING_SUFFIX,
    sync::Mutex,
    value::ConversionError,
};
use tokio::sync::oneshot;

use super::instance::KeyInstance;
use crate::{
    cluster::offered::{Method, Performer, TypedMethod},
    delivery::{Handling, Unread},
    offer::receiver::Erased,
    runtime::work::{Work, WorkToken},
};

/// The messages of a key that have no answer. They outlast an instance that leaves its mailbox to the next one.
#[derive(Default)]
pub(super) struct UnansweredMessages {
    pub work: Work,
    /// How many have ever come that may start the key.
    starting: AtomicUsize,
    /// Those that start nothing, each with that count at its arrival, and with what takes it back.
    revocable: Mutex<VecDeque<(usize, oneshot::Sender<()>)>>,
}

impl UnansweredMessages {
    /// Counts a message until the result is dropped.
    pub(super) fn begin(&self) -> WorkToken {
        self.starting.fetch_add(1, Ordering::Relaxed);
        self.work.begin()
    }

    /// Lets the last message be taken back. The result says when it is.
    fn make_last_revocable(&self) -> oneshot::Receiver<()> {
        let (revoke, revoked) = oneshot::channel();
        let mut revocable = self.revocable.lock();
        if revocable.len() == revocable.capacity() {
            revocable.retain(|(_, revoke)| !revoke.is_closed());
            let living = revocable.len();
            revocable.reserve(living);
        }
        revocable.push_back((self.starting.fetch_sub(1, Ordering::Relaxed) - 1, revoke));
        revoked
    }

    /// Takes back the messages that start nothing from the front of a mailbox with `length` messages, whose actor has stopped. Returns
    /// whether one is left that starts the key. Those behind it find the key running.
    pub(super) fn revoke_until_start(&self, length: usize) -> bool {
        let mut revocable = std::mem::take(&mut *self.revocable.lock());
        revocable.retain(|(_, revoke)| !revoke.is_closed());
        // the mailbox can also have messages that have not come by the key's address
        let waiting = self.work.unfinished().min(length).saturating_sub(revocable.len());
        let handled = self.starting.load(Ordering::Relaxed).saturating_sub(waiting);
        while let Some((_, revoke)) = revocable.pop_front_if(|(earlier, _)| *earlier <= handled) {
            // an error means that the caller has just given up
            let _ = revoke.send(());
        }
        *self.revocable.lock() = revocable;
        waiting > 0
    }
}

/// Returns the methods of a key, and for each the one that takes its messages that start nothing.
pub(super) fn with_revocable<A: Actor>(methods: Vec<Method>) -> Vec<Method> {
    let mut all = methods.clone();
    for Method { name, performer, .. } in methods {
        let performer = match performer {
            Performer::Actor(method) => Performer::Actor(Arc::new(RevocableMethod::<A>(method, PhantomData))),
            function => function,
        };
        all.push(Method { name: name + IF_RUNNING_SUFFIX, schema: None, performer });
    }
    all
}

struct RevocableMethod<A>(Arc<dyn TypedMethod>, PhantomData<fn() -> A>);

impl<A: Actor> TypedMethod for RevocableMethod<A> {
    fn send(&self, address: &dyn Any, message: Unread<'_>) -> Result<Option<Handling>, ConversionError> {
        let Some(instance) = Erased::<KeyInstance<A>>::address_in(address) else { return Ok(None) };
        let Some(handling) = self.0.send(address, message)? else { return Ok(None) };
        let revoked = instance.unanswered.make_last_revocable();
        Ok(Some(Box::pin(async {
            // actix skips a message whose answer nobody awaits
            tokio::select! {
                biased;
                outcome = handling => outcome,
                Ok(()) = revoked => {
                    let why = CallError::new(ErrorKind::NoOffer, "the key has stopped before this message");
                    Some(Err(why.with_code(ErrorCode::KeyNotRunning)))
                }
            }
        })))
    }
}
