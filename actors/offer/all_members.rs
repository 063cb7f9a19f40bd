//! [`AllMembers`]: every member that offers an actor, at once.

use std::{collections::BTreeMap, sync::Arc};

use chinwag_protocol::{
    call::{CallError, GroupReply, Remote, Reply},
    identity::Sid,
    packed::{Packed, read_result},
    value::Value,
};
use futures_util::{
    FutureExt as _, StreamExt as _,
    stream::{self, FuturesUnordered},
};

use super::{
    endpoint::Endpoint,
    group::{GroupActor, pack},
    receiver::RemoteMessage,
};
use crate::{
    handle::Answers,
    outbound::{
        arguments::MAX_CONCURRENT_CALLS,
        choice::{Offerer, Offering, without_membership},
        fan_out::call_all_members,
        leavers::Leavers,
    },
    runtime::eager::begun,
    wiring::reading::reading,
};

/// The largest message that travels down a tree, in bytes. As Base64, it fits into a request beside a list of members.
const MAX_RELAYED: usize = 4 << 20;

/// All members that offer an actor. Returned by [`GroupActor::all`].
///
/// ```
/// # use chinwag_actors::example::*;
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
    /// # use chinwag_actors::example::*;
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
    /// that takes no part in membership cannot know what others offer, and returns an error for every other member. In a large group,
    /// the message travels down a tree. Await it then before the next one, which could overtake it.
    ///
    /// # Errors
    /// `NoOffer` if nobody offers the actor, `Busy` if this node is still joining at the deadline,
    /// `UnknownGroup`, and `BadArgument` if the message has no form on the wire.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// let totals = total.all().send(Total).await?;
    /// for (member, error) in &totals.errors {
    ///     println!("{member} did not answer: {error}");
    /// }
    /// assert_eq!(totals.values[&node.sid()], 3);
    /// # Ok(()) });
    /// ```
    pub fn send(&self, message: M) -> impl Future<Output = Result<GroupReply<M::Result>, CallError>> + use<M> {
        begun(AllMembers(self.0.clone()).send_to_all(message))
    }

    async fn send_to_all(self, message: M) -> Result<GroupReply<M::Result>, CallError> {
        let address = self.0.once_joined().await?;
        let actor = &address.0;
        let offering = actor.offering()?;
        offering.check_for_all(&actor.caller.wiring().cluster, &message)?;
        let message = pack(&message)?;
        let is_large =
            offering.members.len() > actor.caller.wiring().settings.most_direct && offering.unknown.is_empty();
        let leavers = Leavers::from_now(&actor.caller);
        let mut replies = if is_large && message.bytes().len() <= MAX_RELAYED {
            Self::send_down_a_tree(&address, &offering, message).await?
        } else {
            Self::ask_each(&offering, &message)?.all().await
        };
        if !replies.values.is_empty() {
            leavers.omit(actor.gid()?, &mut replies.errors).await;
        }
        Ok(replies)
    }

    async fn send_down_a_tree(
        address: &GroupActor<M>,
        offering: &Offering<Endpoint>,
        message: Packed,
    ) -> Result<GroupReply<M::Result>, CallError> {
        let actor = &address.0;
        let gid = actor.gid()?;
        let wiring = actor.caller.wiring();
        let end = actor.caller.time_limit().instant();
        let addresses: BTreeMap<&Sid, _> =
            offering.members.iter().map(|member| (&member.provider.sid, &member.address)).collect();
        // a relay could overtake what is under way to a member, so such a member is called directly
        let (busy, idle): (Vec<_>, Vec<_>) =
            addresses.iter().partition(|(_, to)| wiring.traffic.outboxes.is_busy(&to.to.target.key));
        let send = |(sid, to): (&&Sid, &&Endpoint)| {
            let sid = Sid::clone(sid);
            to.call_packed::<M>(message.clone()).map(move |result| (sid, result))
        };
        let of_busy: FuturesUnordered<_> = busy.into_iter().map(send).collect();
        let caller = actor.caller.with_deadline(wiring.time.clock.until(end));
        let members = Arc::new(caller.members(gid).await?.among(idle.into_iter().map(|(sid, _)| *sid)));
        let arguments =
            [gid.as_str(), &actor.name, &actor.method].map(Value::from).into_iter().chain([message.to_text()]);
        let replies =
            call_all_members(&caller, gid, &members, &Remote::new("comm", "deliver"), arguments.collect()).await?;
        let read = |reply: Reply| {
            reading(&caller, || read_result(reply.and_then(|answer| Packed::from_text(&answer.into_value()))))
        };
        let mut replies = stream::select(of_busy, replies.map(|(sid, reply)| (sid, read(reply))));
        let mut results = GroupReply::default();
        while let Some((sid, result)) = replies.next().await {
            let to = addresses.get(&sid).map(|address| &address.to);
            results.insert(
                sid,
                result.map_err(|why| to.into_iter().fold(why, |why, to| to.explain(&wiring.traffic, why))),
            );
        }
        Ok(results)
    }

    /// Sends a message to every member that offers the actor, at once. Returns the results as they arrive, so that the slowest member
    /// delays nobody.
    ///
    /// # Errors
    /// As [`send`](AllMembers::send). The errors of members are among the results.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// let quickest = total.all().ask(Total).await?.first(1).await;
    /// assert_eq!(quickest.values.into_values().next(), Some(3));
    /// assert!(total.all().ask(Total).await?.quorum(2).await.is_err());
    /// # Ok(()) });
    /// ```
    pub async fn ask(&self, message: M) -> Result<Answers<M::Result>, CallError> {
        let address = self.0.once_joined().await?;
        let actor = &address.0;
        let offering = actor.offering()?;
        offering.check_for_all(&actor.caller.wiring().cluster, &message)?;
        Self::ask_each(&offering, &pack(&message)?)
    }

    fn ask_each(offering: &Offering<Endpoint>, message: &Packed) -> Result<Answers<M::Result>, CallError> {
        if offering.members.is_empty() {
            return Err(offering.no_offer());
        }

        let send_to = |member: &Offerer<Endpoint>| {
            let sid = member.provider.sid.clone();
            let address = member.address.clone();
            let message = message.clone();
            let under_way = member.count_call();
            async move {
                let _under_way = under_way;
                (sid, address.call_packed::<M>(message).await)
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
