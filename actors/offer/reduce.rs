//! [`Reducible`]: a message whose results become one on their way back.

use std::{collections::BTreeSet, sync::Arc};

use chinwag_protocol::{
    call::{Aggregate, CallError, GroupReply, Remote, reply_from_result, result_from_reply},
    identity::Sid,
    tree::Reduce,
    value::{Text, Value},
};

use super::{
    Accepts, AllMembers, Incoming, Instance, Offer, RemoteMessage,
    group::{pack, unsendable},
    method,
};
use crate::{outbound::fan_out::reduce_members, runtime::departure::departing};

/// A message whose results become one on their way back, such as a sum. See [`AllMembers::reduce`].
pub trait Reducible: RemoteMessage {
    /// Makes one result of two. Neither their order nor how they are paired may matter. If the result is a `Result`, this gets only
    /// values: an error counts as the failure of its member.
    fn reduce(one: Self::Result, other: Self::Result) -> Self::Result;
}

/// Reduces an array of results.
fn fold<M: Reducible>(results: Value) -> Result<Option<M::Result>, CallError> {
    let results = results.as_array().cloned().unwrap_or_default().into_values();
    let results = results.into_iter().map(|result| result_from_reply(Ok(result.into())));
    Ok(results.collect::<Result<Vec<M::Result>, _>>()?.into_iter().reduce(M::reduce))
}

impl<I: Instance> Offer<I> {
    /// Adds a type of message as [`handles`](Offer::handles) does, and lets this node reduce the results that it relays. See
    /// [`AllMembers::reduce`].
    pub fn reduces<M: Reducible>(self, method: impl Into<Text>) -> Offer<I>
    where
        I: Accepts<M>,
    {
        let method = method.into();
        let reducing = Reduce::method_for(&method);
        let function: method::Function = Arc::new(|incoming: Incoming| {
            Box::pin(async move {
                let reduced = fold::<M>(incoming.message)?.ok_or("there are no results to reduce")?;
                Ok(reply_from_result(&reduced)?.into_value())
            })
        });
        self.handles::<M>(method).add(reducing, move |scope, name| {
            method::of_function(name, &function, Arc::downgrade(scope.caller().wiring()))
        })
    }
}

impl<M: Reducible> AllMembers<M> {
    /// Sends a message to every member that offers the actor, and returns one result, or `None` if no member has answered. In a large
    /// group, members that offer the message with [`Offer::reduces`] reduce the results on their way. A node that takes no part in
    /// membership calls all members.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # use actix::{Actor, Context, Handler, Message};
    /// use chinwag_actors::offer::{Offer, Reducible};
    /// # #[derive(Message, serde::Serialize, serde::Deserialize)]
    /// # #[rtype(result = "u32")]
    /// # struct Total;
    /// # impl Handler<Total> for Inventory {
    /// #     type Result = u32;
    /// #     fn handle(&mut self, _: Total, _: &mut Context<Inventory>) -> u32 { self.0 }
    /// # }
    ///
    /// impl Reducible for Total {
    ///     fn reduce(one: u32, other: u32) -> u32 {
    ///         one + other
    ///     }
    /// }
    ///
    /// # run(async |node, shop| {
    /// node.offer(Offer::new("stock", Inventory(3).start()).handles::<Total>("total")).await?;
    /// let total = shop.actor::<Total>("stock", "total").all().reduce(Total).await?;
    /// assert!(total.errors.is_empty() && total.value.is_some());
    /// # Ok(()) });
    /// ```
    ///
    /// # Errors
    /// As [`send`](AllMembers::send), and `BadAnswer` if a result is of another type.
    pub async fn reduce(&self, message: M) -> Result<Aggregate<Option<M::Result>>, CallError> {
        let address = self.0.once_joined().await?;
        let actor = &address.0;
        let gid = actor.gid()?;
        let offering = actor.offering()?;
        let providers = offering.members.iter().map(|member| &member.provider.sid);
        let called: BTreeSet<&Sid> = providers.chain(&offering.unknown).collect();
        if called.is_empty() {
            return Err(offering.no_offer());
        }
        if offering.unknown.is_empty() && pack(&message)?.to_equal_value().is_none() {
            // the relays that reduce pass on values
            let GroupReply { values, errors } = address.all().send(message).await?;
            return Ok(Aggregate { errors, value: values.into_values().reduce(M::reduce) });
        }
        let members = Arc::new(actor.caller.members(gid).await?.among(called));
        let remote = Remote::new(actor.name.clone(), actor.method.clone());
        let arguments = crate::request::options::arguments(
            departing(|| Value::from_serialize(&message)).map_err(unsendable)?,
            &actor.with,
        );
        let Aggregate { errors, value } =
            reduce_members(&actor.caller, gid, &members, &remote, arguments, Reduce::Own).await?;
        Ok(Aggregate { errors, value: fold::<M>(value)? })
    }
}
