//! [`Idempotent`]: messages that several members may perform.

use std::{future::poll_fn, pin::pin, task::Poll};

use chinwag_protocol::call::CallError;
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::{
    runtime::Handle,
    time::{Instant, sleep_until},
};

use super::{
    calling::Payload,
    endpoint::Endpoint,
    one_member::{Chooser, OneMember},
    receiver::RemoteMessage,
};
use crate::{
    outbound::attempts::{Attempts, Retry},
    runtime::eager::begun,
};

/// One member for each message, or another one if that fails. Returned by [`OneMember::idempotent`].
///
/// ```
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// let total = shop.actor::<Total>("inventory", "total").by_key("Ann").idempotent();
/// assert_eq!(total.send(Total).await?, 3);
/// # Ok(()) });
/// ```
#[derive(Debug)]
pub struct Idempotent<M: RemoteMessage>(OneMember<M>);

impl<M: RemoteMessage> OneMember<M> {
    /// Returns an address for messages that can be performed twice. A message that fails because of the member is sent to another one,
    /// while there is time, and to three at the most.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// // it does no harm if two members count their nuts
    /// assert_eq!(total.any().idempotent().send(Total).await?, 3);
    /// # Ok(()) });
    /// ```
    #[must_use]
    pub fn idempotent(self) -> Idempotent<M>
    where
        M: Clone,
    {
        Idempotent(self)
    }
}

impl<M: RemoteMessage + Clone> Idempotent<M> {
    /// Sends a message, and waits for the first result. Another member gets the message, too, if one fails, or takes longer than a third
    /// of the time that there is (Dean and Barroso, The Tail at Scale, 2013).
    ///
    /// # Errors
    /// The errors of [`OneMember::send`], for the last member that was tried.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::ErrorKind;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventry", "total").any().idempotent();
    /// assert_eq!(total.send(Total).await.unwrap_err().kind, ErrorKind::NoOffer);
    /// # Ok(()) });
    /// ```
    pub fn send(&self, message: M) -> impl Future<Output = Result<M::Result, CallError>> + Send + use<M> {
        let OneMember { actor, chooser } = self.0.clone();
        begun(async move {
            let mut time = chooser.begin(&actor.0);
            let offering = actor.0.offering_for(chooser.needs(), &mut time).await?;
            let succession = match time.succession_first(&offering) {
                Some(succession) => succession,
                None => {
                    let attempts = chooser.attempts(&actor.0, &offering, Retry::Idempotent, &time)?;
                    let result = hedge(&chooser, attempts, message.clone()).await;
                    let Some(succession) = time.succession_after(&offering, result.as_ref().err()) else {
                        return result;
                    };
                    succession
                }
            };
            actor.0.next_instance(succession, &time).call(&mut Payload::once(message)).await
        })
    }
}

/// Gives a message to one member after the other, and returns the first result.
async fn hedge<M: RemoteMessage + Clone>(
    chooser: &Chooser,
    mut attempts: Attempts<'_, Endpoint>,
    message: M,
) -> Result<M::Result, CallError> {
    let mut under_way = FuturesUnordered::new();
    loop {
        let ended = match attempts.next() {
            Ok(attempt) => {
                let calling = chooser.call(&attempt, &mut Payload::once(message.clone()));
                under_way.push(calling.map(move |result| (attempt, result)));
                until(attempts.next_hedge(), under_way.next()).await.flatten()
            }
            // the members that have the message can still answer
            Err(why) => Some(under_way.next().await.ok_or(why)?),
        };
        if let Some((attempt, result)) = ended
            && !attempts.end(attempt, result.as_ref().err())
        {
            return result;
        }
    }
}

/// Waits until an instant for a result. A thread without a runtime has no timers, and waits for the result alone.
async fn until<T>(instant: Instant, result: impl Future<Output = T>) -> Option<T> {
    let mut result = pin!(result);
    let mut timer = None;
    poll_fn(|task| {
        if let Poll::Ready(result) = result.as_mut().poll(task) {
            return Poll::Ready(Some(result));
        }
        // the first poll can come before its caller has entered a runtime
        if Handle::try_current().is_err() {
            return Poll::Pending;
        }
        timer.get_or_insert_with(|| Box::pin(sleep_until(instant))).poll_unpin(task).map(|()| None)
    })
    .await
}
