//! [`Idempotent`]: messages that several members may perform.

use std::future::Future;

use chinwag_protocol::{
    call::{CallError, ErrorKind, Performed},
    routing::open,
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::{
    runtime::Handle,
    time::{Instant, timeout_at},
};

use super::{
    group::{GroupActor, Member, OneMember},
    receiver::RemoteMessage,
};
use crate::outbound::choice::{MAX_TRIES, UnderWay};

/// One member for each message, or another one if that fails. Returned by [`OneMember::idempotent`].
///
/// ```
/// # mod example { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/offer/example.rs")); }
/// # use example::*;
/// # run(async |node, shop| {
/// let total = shop.actor::<Total>("inventory", "total").by_key("Ann").idempotent();
/// assert_eq!(total.send(Total).await?, 3);
/// # Ok(()) });
/// ```
#[derive(Debug)]
pub struct Idempotent<M: RemoteMessage>(OneMember<M>);

impl<M: RemoteMessage> OneMember<M> {
    /// The same, for messages that can be performed twice. A message that fails because of the member is sent to another one, while
    /// there is time, and to three at the most.
    ///
    /// ```
    /// # mod example { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/offer/example.rs")); }
    /// # use example::*;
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
    /// use chinwag_protocol::call::ErrorKind;
    /// # mod example { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/offer/example.rs")); }
    /// # use example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventry", "total").any().idempotent();
    /// assert_eq!(total.send(Total).await.unwrap_err().kind, ErrorKind::NoOffer);
    /// # Ok(()) });
    /// ```
    pub async fn send(&self, message: M) -> Result<M::Result, CallError> {
        let OneMember { actor: GroupActor(actor), choice } = &self.0;
        let (choice, began, deadline) = (choice.clone()?, Instant::now(), actor.caller.time_limit().instant());
        let patience = deadline.saturating_duration_since(began) / MAX_TRIES;
        let members = actor.members().await?;
        let mut left: Vec<&Member<M>> = members.iter().collect();
        let (mut sent, mut failed) = (FuturesUnordered::new(), None);
        for tried in 1..=MAX_TRIES {
            let taking = open(&left, |member| member.provider.draining);
            let chosen = choice.among(actor.caller.doors(), taking, |member| (&member.provider.key, &member.calls));
            let Some(index) = chosen else { break };
            sent.push(self.send_to(left.remove(index), message.clone(), deadline));
            match until(began + patience * tried, sent.next()).await {
                Some(Some(Err(error))) if is_of_the_member(&error) && Instant::now() < deadline => failed = Some(error),
                Some(Some(result)) => return result,
                // the members that have the message can still answer
                Some(None) | None => {}
            }
        }
        while let Some(result) = sent.next().await {
            match result {
                Err(error) if is_of_the_member(&error) => failed = Some(error),
                result => return result,
            }
        }
        Err(failed.unwrap_or_else(|| actor.no_offer()))
    }

    async fn send_to(&self, member: &Member<M>, message: M, deadline: Instant) -> Result<M::Result, CallError> {
        let _under_way = UnderWay::on(&member.calls);
        let time_left = self.0.actor.0.caller.doors().clock.until(deadline);
        member.recipient.with_deadline(time_left).send(message).await
    }
}

/// Waits until an instant for a result. A thread without a runtime has no timers, and waits for the result alone.
async fn until<T>(instant: Instant, result: impl Future<Output = T>) -> Option<T> {
    match Handle::try_current() {
        Ok(_) => timeout_at(instant, result).await.ok(),
        Err(_) => Some(result.await),
    }
}

/// Whether another member may perform a message that failed with this error.
fn is_of_the_member(error: &CallError) -> bool {
    let is_of_the_message = matches!(
        error.kind,
        ErrorKind::BadArgument
            | ErrorKind::BadCall
            | ErrorKind::TooDeep
            | ErrorKind::Unsupported
            | ErrorKind::BadAnswer
    );
    !is_of_the_message && error.kind.performed() != Performed::Yes
}
