//! [`OneMember`]: one of the members that offer an actor, chosen for each message.

use std::{fmt, sync::Arc, time::Duration};

use actix::Recipient;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    keys::{KeyName, text_of},
    routing::hash_key,
    value::Text,
};
use serde::Serialize;

#[cfg(doc)]
use super::address::RemoteRecipient;
use super::{
    bridge::{FarEnd, bridge},
    calling::{Calling, Payload},
    endpoint::Endpoint,
    group::{ActorInGroup, GroupActor, Needs},
    one_way::Pause,
    receiver::RemoteMessage,
};
use crate::{
    cluster::providers::Provider,
    outbound::{
        attempts::{Attempts, CallTime, Retry, Try},
        choice::{Choice, Offering},
        gauges::Gauges,
        succession::Succession,
    },
    runtime::{eager::begun, supervise::Delivery, time_limit::TimeLimit},
    wiring::outboxes::Pacing,
};

/// One member for each message. Returned by [`GroupActor::any`] and [`GroupActor::by_key`].
///
/// ```
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// let owner = shop.actor::<Total>("inventory", "total").by_key("Ann");
/// assert_eq!(owner.send(Total).await?, 3);
/// # Ok(()) });
/// ```
pub struct OneMember<M: RemoteMessage> {
    pub(super) actor: GroupActor<M>,
    pub(super) chooser: Chooser,
}

/// The part of such an address that does not depend on the type of its messages.
#[derive(Clone)]
pub(super) struct Chooser {
    choice: Result<Choice, Arc<CallError>>,
    /// The key as the actors for each key have it.
    key: Option<Text>,
    deadline: Option<Duration>,
}

impl<M: RemoteMessage> fmt::Debug for OneMember<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OneMember").field("actor", &self.actor).field("choice", &self.chooser.choice).finish()
    }
}

impl<M: RemoteMessage> Clone for OneMember<M> {
    fn clone(&self) -> OneMember<M> {
        OneMember { actor: self.actor.clone(), chooser: self.chooser.clone() }
    }
}

impl Chooser {
    fn choice(&self) -> Result<Choice, CallError> {
        self.choice.clone().map_err(Arc::unwrap_or_clone)
    }

    pub(super) fn needs(&self) -> Needs {
        if matches!(self.choice, Ok(Choice::Owner(_))) { Needs::AllMembers } else { Needs::AnyMember }
    }

    pub(super) const ANY: Chooser = Chooser { choice: Ok(Choice::Any), key: None, deadline: None };

    pub(super) fn by_key<K: Serialize + ?Sized>(key: &K) -> Chooser {
        let refused = |why| CallError::new(ErrorKind::BadArgument, format!("the key of a message: {why}"));
        let choice = hash_key(key).map(Choice::Owner).map_err(refused).map_err(Arc::new);
        Chooser { choice, key: text_of(key), deadline: None }
    }

    /// Returns the address of the key, if the members host an actor for each.
    fn key_address(&self, actor: &ActorInGroup, offering: &Offering<Endpoint>) -> Option<Endpoint> {
        let key = self.key.clone().filter(|_| offering.is_per_key)?;
        let key = KeyName { gid: actor.gid().ok()?.clone(), name: actor.name.clone(), key };
        let may_start = true;
        let address = Endpoint::of_key(&actor.caller, &key, may_start, actor.method.clone());
        Some(self.deadline.map_or_else(|| address.clone(), |deadline| address.with_deadline(deadline)))
    }

    pub(super) fn with_deadline(&self, deadline: Duration) -> Chooser {
        Chooser { deadline: Some(deadline), ..self.clone() }
    }

    fn time_limit(&self, actor: &ActorInGroup) -> TimeLimit {
        match self.deadline {
            Some(deadline) => actor.caller.with_deadline(deadline).time_limit(),
            None => actor.caller.time_limit(),
        }
    }

    /// Waits until this node knows the members from which this chooses.
    async fn until_known(&self, actor: &ActorInGroup) -> Result<(), CallError> {
        actor.until_known(self.needs(), || self.time_limit(actor).instant()).await
    }

    /// Begins the time of one message.
    pub(super) fn begin(&self, actor: &ActorInGroup) -> CallTime {
        CallTime::new(&actor.caller, self.time_limit(actor))
    }

    /// Begins the attempts of one message.
    pub(super) fn attempts<'a>(
        &self,
        actor: &'a ActorInGroup,
        offering: &'a Offering<Endpoint>,
        retry: Retry,
        time: &CallTime,
    ) -> Result<Attempts<'a, Endpoint>, CallError> {
        Attempts::new(Gauges::of(actor.caller.wiring()), offering, self.choice()?, retry, time)
    }

    /// Sends a one-way message to the member that is chosen for it, or to the next instance of a singleton.
    fn tell<M: RemoteMessage>(&self, actor: &ActorInGroup, message: M, pacing: Pacing) -> Result<Pause, CallError> {
        let offering = actor.offering()?;
        if let Some(address) = self.key_address(actor, &offering) {
            return address.tell(message, pacing);
        }
        if let Some(succession) = offering.succession.as_ref().filter(|succession| succession.is_needed()) {
            return Endpoint::of_succession(&actor.caller, succession, actor.method.clone()).tell(message, pacing);
        }
        let has_others = self.choice == Ok(Choice::Any) && offering.members.len() > 1;
        let pacing = if has_others && pacing == Pacing::UntilRoom { Pacing::UntilStuck } else { pacing };
        self.choose_once(actor, &offering)?.tell(message, pacing)
    }

    /// Sends a message to the member of an attempt.
    pub(super) fn call<M: RemoteMessage>(&self, attempt: &Try<'_, Endpoint>, payload: &mut Payload<M>) -> Calling<M> {
        let hurried = attempt.time_left.or(self.deadline).map(|time| attempt.address.with_deadline(time));
        let address = hurried.as_ref().unwrap_or(attempt.address);
        let continued = attempt.continues_call.then(|| address.despite_drain());
        continued.as_ref().unwrap_or(address).call(payload)
    }

    /// Chooses the member for a one-way message. Another one is chosen if this node's actor has stopped.
    fn choose_once<'a>(
        &self,
        actor: &ActorInGroup,
        offering: &'a Offering<Endpoint>,
    ) -> Result<&'a Endpoint, CallError> {
        let wiring = actor.caller.wiring();
        let choice = self.choice()?;
        let member = offering.one(Gauges::of(wiring), choice, &[])?;
        if choice == Choice::Any && member.address.to.local(wiring).is_err() {
            return Ok(&offering.one(Gauges::of(wiring), choice, &[member.provider.key]).unwrap_or(member).address);
        }
        Ok(&member.address)
    }
}

impl<M: RemoteMessage> GroupActor<M> {
    /// One member, for each message: the least loaded of a few random ones that have the method.
    ///
    /// A member that fails three times in a row is *ejected*, and gets only an occasional trial call. The ejection ends when a trial
    /// succeeds, or after a timeout: 30 s the first time, and 30 s more for each further ejection, up to 300 s. At most half of the members
    /// are ejected, and `chinwag doctor` names them.
    ///
    /// Panics, timeouts and broken connections count as failures, and so do the statuses 408, 429 and 5xx of an offered program. A
    /// handler's own error, or a status such as 404, does not count.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// assert_eq!(total.any().send(Total).await?, 3);
    /// # Ok(()) });
    /// ```
    #[must_use]
    pub fn any(&self) -> OneMember<M> {
        OneMember { actor: self.clone(), chooser: Chooser::ANY }
    }

    /// The member that this key belongs to. While the members stay the same, it is always the same one. When a member comes or goes,
    /// only the keys that it gets or had move, 1/n of all on average. The [hash](chinwag_protocol::routing) is documented and does
    /// not change. A key has one owner for all methods of the actor, and a message fails if the owner lacks its method.
    ///
    /// Each sender chooses from its own view of the group. While views differ, two senders can choose different members for one key.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// // all messages about one customer reach the same member
    /// assert_eq!(total.by_key("Ann").send(Total).await?, 3);
    /// # Ok(()) });
    /// ```
    #[must_use]
    pub fn by_key<K: Serialize + ?Sized>(&self, key: &K) -> OneMember<M> {
        OneMember { actor: self.clone(), chooser: Chooser::by_key(key) }
    }

    /// Returns the member that [`by_key`](GroupActor::by_key) chooses for a key now. While members come and go, two nodes can differ on it.
    /// For a singleton, this waits for the next instance as a call does.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if nobody offers the actor, [`ErrorKind::Busy`] if this node is still joining at the deadline, and
    /// [`ErrorKind::UnknownGroup`].
    pub fn owner_of<K: Serialize + ?Sized>(
        &self,
        key: &K,
    ) -> impl Future<Output = Result<Provider, CallError>> + Send + use<M, K> {
        let OneMember { actor, chooser } = self.by_key(key);
        async move {
            let mut time = chooser.begin(&actor.0);
            let mut offering = actor.0.offering_for(chooser.needs(), &mut time).await?;
            if let Some(filled) = offering.succession.as_ref().and_then(Succession::until_filled) {
                actor.0.caller.wiring().wait_until(time.begin_waiting(), filled).await?;
                offering = actor.0.offering()?;
            }
            Ok(offering.one(Gauges::of(actor.0.caller.wiring()), chooser.choice()?, &[])?.provider.clone())
        }
    }
}

impl<M: RemoteMessage> OneMember<M> {
    /// Returns the same address, whose messages have this much time. Default: 5 s, or what the handle has that made the address.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> OneMember<M> {
        OneMember { actor: self.actor.clone(), chooser: self.chooser.with_deadline(deadline) }
    }

    /// Sends a message now, and returns the future of its result. A message that fails is only sent to another member if it was certainly
    /// not performed, because its member is stopping, or for [`any`](GroupActor::any) also if the member cannot be reached. See
    /// [`idempotent`](OneMember::idempotent) for other failures. A message for a singleton waits for its next instance, within its deadline.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if nobody offers the actor, [`ErrorKind::Busy`] if this node is still joining at the deadline,
    /// [`ErrorKind::UnknownGroup`], and the errors of [`RemoteRecipient::send`].
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Performed;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let restock = shop.actor::<Restock>("inventory", "restock");
    /// match restock.any().send(Restock { count: 2 }).await {
    ///     Ok(()) => println!("there are two more"),
    ///     Err(error) if error.performed() == Performed::No => println!("there are no more: {error}"),
    ///     Err(error) => println!("there may be two more: {error}"),
    /// }
    /// # Ok(()) });
    /// ```
    pub fn send(&self, message: M) -> impl Future<Output = Result<M::Result, CallError>> + Send + use<M> {
        let OneMember { actor, chooser } = self.clone();
        let mut payload = Payload::kept(message);
        begun(async move {
            let mut time = chooser.begin(&actor.0);
            let offering = actor.0.offering_for(chooser.needs(), &mut time).await?;
            let mut moving = chooser.key_address(&actor.0, &offering);
            if let Some(succession) = time.succession_first(&offering) {
                moving = Some(actor.0.next_instance(succession, &time));
            }
            if let Some(address) = moving {
                return Box::pin(address.call(&mut payload)).await;
            }
            let mut attempts = chooser.attempts(&actor.0, &offering, Retry::IfRefused, &time)?;
            let result = loop {
                let attempt = match attempts.next() {
                    Ok(attempt) => attempt,
                    Err(why) => break Err(why),
                };
                let result = chooser.call(&attempt, &mut payload).await;
                if !attempts.end(attempt, result.as_ref().err()) || payload.is_spent() {
                    break result;
                }
            };
            match time.succession_after(&offering, result.as_ref().err()) {
                Some(succession) if !payload.is_spent() => {
                    Box::pin(actor.0.next_instance(succession, &time).call(&mut payload)).await
                }
                _ => result,
            }
        })
    }

    /// Sends a message and waits for nothing, as [`RemoteRecipient::do_send`] does. It stays with the member that is chosen for it.
    /// While this node is joining, it chooses among the members that it knows so far. [`tell`](Self::tell) waits for the others.
    ///
    /// # Errors
    /// As [`RemoteRecipient::do_send`], and [`ErrorKind::NoOffer`] if nobody offers the actor.
    pub fn do_send(&self, message: M) -> Result<(), CallError> {
        self.chooser.tell(&self.actor.0, message, Pacing::None).map(drop)
    }

    /// Sends a one-way message, and waits while the actor is too far behind, as [`RemoteRecipient::tell`] does.
    ///
    /// # Errors
    /// As [`do_send`](Self::do_send), and [`ErrorKind::Busy`] if this node is still joining at the deadline.
    pub fn tell(&self, message: M) -> impl Future<Output = Result<(), CallError>> + Send + use<M> {
        let OneMember { actor, chooser } = self.clone();
        async move {
            chooser.until_known(&actor.0).await?;
            Pause::wait(chooser.tell(&actor.0, message, Pacing::UntilRoom)).await
        }
    }

    /// Returns the address as one of actix, as [`RemoteRecipient::recipient`] does.
    pub fn recipient(&self) -> Recipient<M> {
        bridge(Some(self.actor.0.caller.wiring()), self.clone(), None)
    }
}

impl<M: RemoteMessage> FarEnd<M> for OneMember<M> {
    fn call(&self, message: M) -> Delivery<M::Result> {
        Box::pin(self.send(message))
    }

    fn tell(&self, message: M) -> Result<(), CallError> {
        self.do_send(message)
    }
}

impl<M: RemoteMessage> From<OneMember<M>> for Recipient<M> {
    fn from(address: OneMember<M>) -> Recipient<M> {
        address.recipient()
    }
}
