//! [`Idempotent`]: messages that several members may perform.

use std::time::Duration;

use chinwag_protocol::call::CallError;

use super::{address::RemoteRecipient, one_member::OneMember, receiver::RemoteMessage};
use crate::outbound::choice::{Offerer, Retry};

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
    /// The same, for messages that can be performed twice. A message that fails because of the member is sent to another one, while
    /// there is time, and to three at the most.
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
        let send = move |member: &Offerer<RemoteRecipient<M>>, left: Option<Duration>| {
            let address = left.map(|left| member.address.with_deadline(left));
            Some(address.as_ref().unwrap_or(&member.address).send(message.clone()))
        };
        self.0.clone().send_by(Retry::Idempotent, send)
    }
}
