//! The methods by which a key takes the messages that must not start it. Their names end in [`IF_RUNNING_SUFFIX`].

use std::{any::Any, marker::PhantomData, sync::Arc};

use actix::Actor;
use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind},
    keys::IF_RUNNING_SUFFIX,
    value::ConversionError,
};

use super::instance::KeyInstance;
use crate::{
    cluster::offered::{Method, Performer, TypedMethod},
    delivery::{Handling, Unread},
    offer::receiver::Erased,
};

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
