//! Gives addresses to actors that have no name.
//!
//! All addresses of one actor lead to one service, because a service has one outbox on each sender, and that keeps their order.

use std::{
    any::{Any, type_name},
    sync::Arc,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    value::Text,
};
use tokio::sync::oneshot;

use super::{definition::Offer, endpoint::Endpoint, receiver::Instance, supervision::End};
use crate::{
    cluster::{
        offered::{Method, Offered},
        providers::unlisted_name,
    },
    handle::NodeHandle,
    runtime::supervise::not_running,
    service::Scope,
    wiring::{
        caller::Caller,
        messages::{AddOffer, NameAndChance},
    },
};

/// The method for the first type of message that has no name. Further ones get numbers.
pub(super) const TELL: &str = "tell";

/// Who names the methods of an actor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    /// The messages state their names, and the address is that of the whole actor.
    ByMessages,
    /// There is one message, which gets a free name unless the actor takes it already.
    ByNode,
}

/// An actor of the program, without its type.
pub(super) struct UnnamedActor {
    identity: Option<u64>,
    address_type: &'static str,
    strong_address: Option<Box<dyn Any + Send + Sync>>,
    is_connected: Box<dyn Fn() -> bool + Send + Sync>,
    make_methods: Box<MakeMethods>,
}

type MakeMethods = dyn Fn(&Scope, &Text) -> Vec<Method> + Send + Sync;

impl UnnamedActor {
    /// Describes an actor, with the messages that `takes` adds.
    pub(super) fn new<I: Instance>(address: I, takes: fn(Offer<I>) -> Offer<I>) -> UnnamedActor {
        let offer = takes(Offer::new("", address.clone()));
        let watched = address.clone();
        UnnamedActor {
            identity: address.identity(),
            address_type: type_name::<I>(),
            strong_address: if address.is_weak() { None } else { Some(Box::new(address.clone())) },
            is_connected: Box::new(move || watched.is_connected()),
            make_methods: Box::new(move |scope, service| offer.methods_of(&address, scope, service)),
        }
    }

    /// Adds the actor to the services of a node, or its messages to those that it takes there.
    pub(super) async fn publish(self, caller: &Caller, naming: Naming) -> Result<Endpoint, CallError> {
        caller.refuse_new_work()?;
        let wiring = caller.wiring();
        let (unique, _) = wiring.actors.routes.deliver(NameAndChance).await?;
        let scope = Scope::new(NodeHandle::new(wiring.clone()), Gid::local());
        let (say, names) = oneshot::channel();
        let start = move || -> (Arc<Offered>, End) {
            let known = self.identity.and_then(|identity| scope.caller().wiring().offers.find_unnamed(identity));
            let offered = known.unwrap_or_else(|| {
                let mut offered = Offered::new(unlisted_name(&unique), Vec::new(), self.is_connected);
                offered.identity = self.identity;
                if let Some(transport) = scope.caller().wiring().shortcuts.transport.get() {
                    transport.note_unnamed(&offered.name, self.address_type);
                }
                Arc::new(offered)
            });
            if let Some(address) = self.strong_address {
                offered.strong_address.get_or_init(|| address);
            }
            let method = add_methods(&offered, (self.make_methods)(&scope, &offered.name), naming);
            // An error means that the caller no longer waits.
            let _ = say.send((offered.name.clone(), method));
            (offered, Box::new(|| {}))
        };
        wiring.actors.routes.deliver(AddOffer(Box::new(start))).await??;
        wiring.watch_offers();
        let (service, method) = names.await.map_err(|_| not_running())?;
        Ok(Endpoint::new(Some(caller.clone()), &wiring.me, service, method?))
    }
}

/// Adds the methods that an actor lacks. Returns the name that the node has chosen, or an empty one.
fn add_methods(offered: &Offered, methods: Vec<Method>, naming: Naming) -> Result<Text, CallError> {
    let mut chosen = Text::default();
    for mut method in methods {
        let message = (*method.local).type_id();
        let is_taken = |name: &str| offered.method(name).is_some_and(|other| (*other.local).type_id() != message);
        if naming == Naming::ByNode {
            let mut number = 1;
            while is_taken(&method.name) {
                number += 1;
                method.name = format!("{TELL}-{number}").into();
            }
            chosen = method.name.clone();
        } else if is_taken(&method.name) {
            let why = format!("the actor takes two types of messages under the name {}", method.name);
            return Err(CallError::new(ErrorKind::BadArgument, why));
        }
        if offered.method(&method.name).is_none() {
            offered.add_method(method);
        }
    }
    Ok(chosen)
}
