//! The actors of an application, offered to every node.
//!
//! ```text
//! node.offer(Offer::new("inventory", addr).handles::<Reserve>("reserve"))
//!   this node    adds the service `inventory` with the method `reserve`, and says so to the members
//! ```
//!
//! ```text
//! a call                                                   performed by
//! POST /local/inventory/reserve [{"item": …}]              the actor of the node that is called
//! POST /shop/inventory/reserve [{"item": …}]               the actor of one member of `shop` that offers it
//! shop.actor::<Reserve>("inventory", "reserve").any()      the same
//! RemoteRecipient::send(Reserve { .. })                    the actor of one certain node
//! ```
//!
//! An offered actor is an ordinary one. It needs no macro and no trait besides actix's, lives on any thread, and other actors of the
//! program keep sending it messages as before.
//!
//! Each node knows what the others offer, so a call on an actor that nobody offers fails at once. What a node offers disappears with
//! the node, and an actor that has stopped is withdrawn: at once if the node has created it, and otherwise within a second.
//!
//! In short examples below, `node` is in the group `shop`, and offers an actor `inventory` with the methods `total` and `restock`.

pub(crate) mod address;
pub(crate) mod all_members;
pub(crate) mod bridge;
pub(crate) mod calling;
pub(crate) mod changes;
pub(crate) mod definition;
pub(crate) mod dismissing;
pub(crate) mod each_group;
pub(crate) mod endpoint;
pub(crate) mod group;
pub(crate) mod group_addr;
pub(crate) mod idempotent;
pub(crate) mod keeper;
pub(crate) mod method;
pub(crate) mod one_member;
pub(crate) mod one_way;
pub(crate) mod receiver;
pub(crate) mod reduce;
pub(crate) mod starting;
pub(crate) mod supervision;
pub(crate) mod text_error;
pub(crate) mod unnamed;
pub(crate) mod whole_actor;

#[cfg(test)]
mod tests;

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
};

pub use self::{
    address::RemoteRecipient,
    all_members::AllMembers,
    changes::OfferChanges,
    definition::{AnyOffer, Offer},
    group::GroupActor,
    group_addr::{AllMembersAddr, GroupAddr, IdempotentAddr, OneMemberAddr},
    idempotent::Idempotent,
    method::Incoming,
    one_member::OneMember,
    receiver::{Accepts, Created, Instance, Named, RemoteMessage, Scoped},
    reduce::Reducible,
    text_error::{FallibleMessage, TextError, WithTextError},
    whole_actor::{ActorAddress, RemoteActor, RemoteAddr, TakenBy, Takes},
};
pub(crate) use self::{dismissing::ResidentsPart, keeper::keep};
use self::{
    endpoint::Endpoint,
    unnamed::{Naming, TELL, UnnamedActor},
};
use crate::handle::NodeHandle;
pub use crate::{
    cluster::{
        numbers::{Attempt, Numbers, OpenCall},
        providers::Provider,
    },
    monitors::{
        sessions::{Guest, Guests, Left},
        tie::{Tie, TieEnd},
    },
    placement::{
        keys::{Claim, KeyInstance, KeyRow, KeyStore, PerKey, SaveError, Snapshot, Stored, listing::KeyPage},
        singletons::definition::{Singleton, Term},
        written_state::WrittenState,
    },
};

impl NodeHandle {
    /// Offers an actor to every node. See [`Offer`].
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the offer names no message, two methods of one name, or a name that cannot be part of a path,
    /// [`ErrorKind::Reserved`] if the node has a service or an offer of that name, and [`ErrorKind::Busy`] if it has too many.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::{ErrorKind, Offer};
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "()")]
    /// # struct Ring;
    /// # struct Bell;
    /// # impl Actor for Bell { type Context = Context<Bell>; }
    /// # impl Handler<Ring> for Bell {
    /// #     type Result = ();
    /// #     fn handle(&mut self, _: Ring, _: &mut Context<Bell>) {}
    /// # }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let bell = Offer::new("bell", Bell.start()).handles::<Ring>("ring");
    /// node.offer(bell.clone()).await?;
    /// assert_eq!(node.offer(bell).await.unwrap_err().kind, ErrorKind::Reserved);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn offer(&self, offer: impl Into<AnyOffer>) -> Result<(), CallError> {
        let offer: AnyOffer = offer.into();
        offer.check()?;
        self.caller().refuse_new_offer()?;
        let wiring = self.caller().wiring();
        if offer.is_in_each_group() { each_group::offer(wiring, offer).await } else { offer.begin(wiring).await }
    }

    /// Withdraws an actor that this node offers. This waits for no handler, and calls under way are answered. An actor that the node has
    /// created ends when it has answered the messages that it has, and after 10 s at the latest.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if the node does not offer it.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::ErrorKind;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// assert_eq!(node.withdraw("inventory").await.unwrap_err().kind, ErrorKind::NoOffer);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn withdraw(&self, name: &str) -> Result<(), CallError> {
        let wiring = self.caller().wiring();
        if let Some(all) = wiring.offers.find(&each_group::name_of_all(name)) {
            each_group::withdraw_all(&wiring.offers, &all).await;
            return Ok(());
        }
        match wiring.offers.find(name) {
            Some(offered) => keeper::withdraw(wiring, offered.name.clone()).await,
            None => Err(CallError::new(ErrorKind::NoOffer, format!("this node offers no actor {name}"))),
        }
    }

    /// Returns an address of an actor of this program that can travel in messages, as a reply-to address for example. The actor need
    /// not be offered: only those who have one of its addresses can send it messages. The address closes when the actor stops.
    ///
    /// Given an `Addr` or a `Recipient`, the node keeps the actor alive. Given a weak one, such as `addr.downgrade()`, it does not: the
    /// actor ends with its last address in this program, as in actix.
    ///
    /// On other nodes, the address closes once this node has reported that the actor has ended, or has itself stopped or restarted. A
    /// partition closes no address.
    ///
    /// The instances of keys and the ends of ties count towards the same limit as these actors.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if 131,072 actors of the node have such addresses, and [`ErrorKind::Stopping`].
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::RemoteRecipient;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "()")]
    /// struct Done(u32);
    ///
    /// /// A message that says where the result is to go.
    /// #[derive(Serialize, Deserialize)]
    /// struct Begin { reply_to: RemoteRecipient<Done> }
    ///
    /// struct Client;
    /// impl Actor for Client { type Context = Context<Client>; }
    /// impl Handler<Done> for Client {
    ///     type Result = ();
    ///     fn handle(&mut self, _: Done, _: &mut Context<Client>) {}
    /// }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let begin = Begin { reply_to: node.address_of::<Done>(Client.start()).await? };
    /// begin.reply_to.send(Done(3)).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn address_of<M: RemoteMessage>(&self, actor: impl Accepts<M>) -> Result<RemoteRecipient<M>, CallError> {
        let actor = UnnamedActor::new(actor, |offer: Offer<_>| offer.handles::<M>(TELL));
        actor.publish(self.caller(), Naming::ByNode).await.map(RemoteRecipient::new)
    }

    /// The address of an actor that a node offers under this name. See [`RemoteRecipient`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = node.recipient::<Total>(node.addr(), "inventory", "total");
    /// assert_eq!(total.send(Total).await?, 3);
    /// # Ok(()) });
    /// ```
    pub fn recipient<M: RemoteMessage>(&self, node: &NodeAddr, name: &str, method: &str) -> RemoteRecipient<M> {
        RemoteRecipient::new(Endpoint::new(Some(self.caller().clone()), node, name.into(), method.into()))
    }
}
