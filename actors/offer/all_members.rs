//! [`AllMembers`]: every member that offers an actor, at once.

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::call::{CallError, GroupReply};
use futures_util::{StreamExt as _, stream};

use super::{
    address::RemoteRecipient,
    group::{GroupActor, pack},
    receiver::RemoteMessage,
};
use crate::{
    handle::Answers,
    outbound::{
        arguments::MAX_CONCURRENT_CALLS,
        choice::{Offerer, without_membership},
    },
};

/// All members that offer an actor. Returned by [`GroupActor::all`].
///
/// ```
/// # mod example { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/offer/example.rs")); }
/// # use example::*;
/// # run(async |node, shop| {
/// let restock = shop.actor::<Restock>("inventory", "restock").all();
/// let restocked = restock.send(Restock { count: 2 }).await?;
/// assert_eq!((restocked.values.len(), restocked.errors.len()), (1, 0));
/// # Ok(()) });
/// ```
#[derive(Debug)]
pub struct AllMembers<M: RemoteMessage>(pub(super) GroupActor<M>);

impl<M: RemoteMessage> GroupActor<M> {
    /// All members that offer the actor.
    ///
    /// ```
    /// # mod example { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/offer/example.rs")); }
    /// # use example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// let totals = total.all().send(Total).await?;
    /// assert_eq!(totals.values.values().sum::<u32>(), 3);
    /// # Ok(()) });
    /// ```
    #[must_use]
    pub fn all(&self) -> AllMembers<M> {
        AllMembers(self.clone())
    }
}

impl<M: RemoteMessage> AllMembers<M> {
    /// Sends a message to every member that offers the actor, at once. Returns the result or the error of each. A node
    /// that takes no part in membership cannot know what others offer, and returns an error for every other member.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if nobody offers the actor, [`ErrorKind::UnknownGroup`], and [`ErrorKind::BadArgument`] if the message
    /// has no form on the wire.
    ///
    /// ```
    /// # mod example { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/offer/example.rs")); }
    /// # use example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// let totals = total.all().send(Total).await?;
    /// for (member, error) in &totals.errors {
    ///     println!("{member} did not answer: {error}");
    /// }
    /// assert_eq!(totals.values[&node.sid()], 3);
    /// # Ok(()) });
    /// ```
    pub async fn send(&self, message: M) -> Result<GroupReply<M::Result>, CallError> {
        Ok(self.ask(message).await?.all().await)
    }

    /// Sends a message to every member that offers the actor, at once. Returns the results as they arrive, so that the slowest member
    /// delays nobody.
    ///
    /// # Errors
    /// As [`send`](AllMembers::send). The errors of members are among the results.
    ///
    /// ```
    /// # mod example { include!(concat!(env!("CARGO_MANIFEST_DIR"), "/offer/example.rs")); }
    /// # use example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// let quickest = total.all().ask(Total).await?.first(1).await;
    /// assert_eq!(quickest.values.into_values().next(), Some(3));
    /// assert!(total.all().ask(Total).await?.quorum(2).await.is_err());
    /// # Ok(()) });
    /// ```
    pub async fn ask(&self, message: M) -> Result<Answers<M::Result>, CallError> {
        let GroupActor(actor) = &self.0;
        let offering = actor.offering().await?;
        if offering.members.is_empty() {
            return Err(offering.no_offer());
        }
        let message = pack(&message)?;
        let send_to = |member: &Offerer<RemoteRecipient<M>>| {
            let (sid, address, message) = (member.provider.sid.clone(), member.address.clone(), message.clone());
            let under_way = member.count_call();
            async move {
                let _under_way = under_way;
                (sid, address.send_packed(message).await)
            }
        };
        let sending: Vec<_> = offering.members.iter().map(send_to).collect();
        let unknown: Vec<_> = offering.unknown.iter().map(|sid| (sid.clone(), Err(without_membership()))).collect();
        let members = sending.len() + unknown.len();
        Ok(Answers::new(
            stream::iter(unknown).chain(stream::iter(sending).buffer_unordered(MAX_CONCURRENT_CALLS)).boxed(),
            members,
        ))
    }
}
