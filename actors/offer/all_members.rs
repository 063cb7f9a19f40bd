//! [`AllMembers`]: every member that offers an actor, at once.

#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::{Call, CallError, GroupReply, result_from_reply},
    identity::Gid,
};
use futures_util::{StreamExt as _, stream};

use super::{
    address::reading,
    group::{GroupActor, Member, to_value},
    receiver::RemoteMessage,
};
use crate::{cluster::providers::Provider, handle::Answers, outbound::choice::UnderWay};

/// The most members that get a message at once. A guess, as for the calls of a group's `comm`.
const MAX_CONCURRENT_CALLS: usize = 512;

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
pub struct AllMembers<M: RemoteMessage>(GroupActor<M>);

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
    /// Sends a message to every member that offers the actor, at once. Returns the result or the error of each.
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
        let members = actor.members().await?;
        if members.is_empty() {
            return Err(actor.no_offer());
        }
        let message = to_value(&message)?;
        let send_to = |member: &Member<M>| {
            let Provider { sid, node, service, .. } = member.provider.clone();
            let call = Call::new(Gid::local(), service, actor.method.clone(), vec![message.clone()]);
            let (caller, calls) = (actor.caller.clone(), member.calls.clone());
            async move {
                let _under_way = UnderWay::on(&calls);
                let reply = caller.call_on(&node, call).await;
                (sid, reading(&caller, || result_from_reply(reply)))
            }
        };
        let sending: Vec<_> = members.iter().map(send_to).collect();
        Ok(Answers::new(stream::iter(sending).buffer_unordered(MAX_CONCURRENT_CALLS).boxed(), members.len()))
    }
}
