//! Gives addresses to actors that have no name.
//!
//! All addresses of one actor lead to one service, because a service has one outbox on each sender, and that keeps their order.

use std::{
    any::{Any, TypeId, type_name},
    sync::Arc,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    value::Text,
};
use tokio::sync::oneshot;

use super::{
    definition::Offer,
    endpoint::Endpoint,
    receiver::{Erased, Instance},
    supervision::End,
};
use crate::{
    cluster::{
        offered::{AnyAddress, Method, Offered},
        providers::unlisted_name,
    },
    handle::NodeHandle,
    runtime::supervise::not_running,
    service::Scope,
    wiring::{
        caller::Caller,
        messages::{AddOffer, NameAndChance},
        node_wiring::NodeWiring,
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
    address: Box<dyn AnyAddress>,
    /// The type of the code that lists the actor's messages, and what makes their methods unless the node has them.
    list: TypeId,
    make_methods: Box<MakeMethods>,
}

type MakeMethods = dyn FnOnce(&Scope) -> Vec<Method> + Send;

impl UnnamedActor {
    /// Describes an actor, with the messages that `takes` adds. These must depend on nothing but its type.
    pub(super) fn new<I, F>(address: I, takes: F) -> UnnamedActor
    where
        I: Instance,
        F: FnOnce(Offer<I>) -> Offer<I> + Send + 'static,
    {
        let offer = Offer::new("", address.clone());
        UnnamedActor {
            identity: address.identity(),
            address_type: type_name::<I>(),
            address: Box::new(Erased(address)),
            list: TypeId::of::<F>(),
            make_methods: Box::new(move |scope| takes(offer).methods_in(scope)),
        }
    }

    /// Returns the actor as the node offers it from now on, with the name that the node has chosen for its method.
    fn offer(self, scope: &Scope, unique: &str, naming: Naming) -> (Arc<Offered>, Result<Text, CallError>) {
        let NodeWiring { offers, shortcuts, .. } = &**scope.caller().wiring();
        let methods = offers.table(self.list, || (self.make_methods)(scope));
        if let Some(known) = self.identity.and_then(|identity| offers.find_unnamed(identity)) {
            let chosen = add_methods(&known, self.address, &methods, naming);
            return (known, chosen);
        }
        let mut offered = Offered::new(unlisted_name(unique), self.address, methods);
        offered.identity = self.identity;
        if let Some(transport) = shortcuts.transport.get() {
            transport.note_unnamed(&offered.name, self.address_type);
        }
        (Arc::new(offered), Ok(if naming == Naming::ByNode { TELL.into() } else { Text::default() }))
    }

    /// Adds the actor to the services of a node, or its messages to those that it takes there.
    pub(super) async fn publish(self, caller: &Caller, naming: Naming) -> Result<Endpoint, CallError> {
        caller.refuse_new_work()?;
        let wiring = caller.wiring();
        let (unique, _) = wiring.actors.routes.deliver(NameAndChance).await?;
        let scope = Scope::new(NodeHandle::new(wiring.clone()), Gid::local());
        let (say, names) = oneshot::channel();
        let start = move || -> (Arc<Offered>, End) {
            let (offered, method) = self.offer(&scope, &unique, naming);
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
fn add_methods(
    offered: &Offered,
    address: Box<dyn AnyAddress>,
    methods: &[Method],
    naming: Naming,
) -> Result<Text, CallError> {
    let mut chosen = Text::default();
    let mut lacking = Vec::new();
    for mut method in methods.iter().cloned() {
        let message = message_of(&method);
        let is_taken = |name: &str| offered.method(name).is_some_and(|(_, other)| message_of(other) != message);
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
            lacking.push(method);
        }
    }
    offered.add_methods(address, lacking);
    Ok(chosen)
}

/// Returns what is the same for all methods that take one type of message.
fn message_of(method: &Method) -> Option<TypeId> {
    method.typed().map(|typed| (typed as &dyn Any).type_id())
}
