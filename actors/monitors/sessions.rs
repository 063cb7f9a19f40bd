//! [`Guest`] and [`Guests`]: a session in a room, for both sides.

use std::{fmt, marker::PhantomData};

use actix::{
    Actor, ActorFutureExt as _, Addr, AsyncContext, Context, Handler, Message, WeakAddr, dev::ToEnvelope,
    fut::wrap_future,
};
use futures_util::future::select;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::tie::{TRAVEL_TIME, TieEnd};
use crate::{
    handle::{Draining, NodeHandle},
    offer::whole_actor::{RemoteActor, RemoteAddr, TakenBy},
    runtime::turn::lent,
};

/// A session of the type `S`, as its room has it: its address, and a [tie](crate::offer::Tie) to it. [`NodeHandle::enter`] makes it.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Guest<S> {
    address: RemoteAddr<S>,
    end: TieEnd,
}

impl<S> Guest<S> {
    /// Returns the address of the session.
    pub const fn address(&self) -> &RemoteAddr<S> {
        &self.address
    }
}

impl<S> fmt::Debug for Guest<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Guest").field(&self.address).finish()
    }
}

/// Tells a room that one of its [`Guests`] is gone. It comes after all that the session has sent to the room.
pub struct Left<S>(pub RemoteAddr<S>);

impl<S> Message for Left<S> {
    type Result = ();
}

impl<S> fmt::Debug for Left<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Left").field(&self.0).finish()
    }
}

/// The sessions of the type `S` in a room of the type `R`, which is the actor of a [key](crate::offer::PerKey).
///
/// The room gets [`Left`] for each session that ends, also after it has moved. A room that was loaded from its store gets it for all of
/// them, and these sessions stop. A room with guests is not idle.
pub struct Guests<R, S>(Vec<Guest<S>>, PhantomData<fn() -> R>);

impl<R: Actor<Context = Context<R>> + Handler<Left<S>>, S: 'static> Guests<R, S> {
    /// Adds a session.
    pub fn add(&mut self, guest: Guest<S>, context: &mut Context<R>) {
        guest.end.when_broken(context.address(), Left(guest.address.clone()));
        self.0.push(guest);
    }
}

impl<R, S> Guests<R, S> {
    /// Removes a session, which stops if it still runs.
    pub fn remove(&mut self, session: &RemoteAddr<S>) {
        self.retain(|guest| guest != session);
    }

    /// Removes the sessions for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(&RemoteAddr<S>) -> bool) {
        self.0.retain(|guest| keep(&guest.address));
    }

    /// Iterates over the sessions, in the order in which they were added.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &RemoteAddr<S>> {
        self.0.iter().map(Guest::address)
    }

    /// Returns the number of the sessions.
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether there is no session.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<R, S> Default for Guests<R, S> {
    fn default() -> Guests<R, S> {
        Guests(Vec::new(), PhantomData)
    }
}

impl<R, S> fmt::Debug for Guests<R, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<R, S> Serialize for Guests<R, S> {
    fn serialize<W: Serializer>(&self, serializer: W) -> Result<W::Ok, W::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de, R: Actor<Context = Context<R>> + Handler<Left<S>>, S: 'static> Deserialize<'de> for Guests<R, S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Guests<R, S>, D::Error> {
        let guests = Vec::<Guest<S>>::deserialize(deserializer)?;
        if let Some(room) = lent::<Addr<R>>() {
            for Guest { address, end } in &guests {
                end.when_broken(Addr::clone(&room), Left(address.clone()));
            }
        }
        Ok(Guests(guests, PhantomData))
    }
}

impl NodeHandle {
    /// Lets a session enter a room. Call it in `started`. `join` makes the message that brings the [`Guest`] to the room, which
    /// [adds](Guests::add) it. The session's later messages come after that one.
    ///
    /// The session stops if that message fails or takes over 30 s, or once the room is gone or has removed it. It gets [`Draining`] when its own node drains,
    /// and the drain waits until it has stopped.
    pub fn enter<S, C, R, M>(&self, context: &mut C, room: &RemoteAddr<R>, join: impl FnOnce(Guest<S>) -> M + 'static)
    where
        S: Actor<Context = C> + RemoteActor<WeakAddr<S>> + Handler<Draining>,
        C: AsyncContext<S> + ToEnvelope<S, Draining>,
        R: 'static,
        M: TakenBy<R> + 'static,
    {
        self.on_drain(context.address());
        let (tie, end) = self.tie();
        let room = room.with_deadline(TRAVEL_TIME);
        self.own_addr(context, move |_, address, context: &mut C| {
            let joining = address.map(|address| room.send(join(Guest { address, end })));
            let staying = async move {
                let refused = async {
                    let Err(why) = async { joining?.await }.await else { return std::future::pending().await };
                    log::warn!(target: "chinwag::messages", cause:% = why; "a session stops, because it has not entered its room: {why}");
                };
                select(Box::pin(refused), Box::pin(tie.broken())).await;
            };
            context.spawn(wrap_future::<_, S>(staying).map(|(), _, context: &mut C| context.stop()));
        });
    }
}
