//! A method of an offered actor: reads the message that a call holds, sends it to the actor, and turns the result into a reply.

use std::{
    fmt,
    sync::{Arc, Weak},
};

use actix::Message;
use chinwag_protocol::{
    call::{CallError, reply_from_result},
    identity::Gid,
    value::Text,
};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    address::reading,
    receiver::{LocalAddress, Receiver, RemoteMessage, Scoped, Sent},
};
use crate::{
    cluster::offered::{Method, Place},
    handle::NodeHandle,
    outbound::choice::check_tags,
    request::{Request, Response},
    runtime::errors::stopping,
    service::Scope,
    wiring::{caller::Caller, doors::Doors},
};

/// The name of a method for errors, `inventory.reserve`.
#[derive(Clone)]
struct Name {
    service: Text,
    method: Text,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.service, self.method)
    }
}

/// Creates a method whose handler takes the message alone. The node may have ended, so the method does not keep it alive.
pub(crate) fn plain<M: RemoteMessage>(
    service: &Text,
    method: &Text,
    receiver: Receiver<M>,
    node: Weak<Doors>,
) -> Method {
    create(service, method, LocalAddress::Plain(receiver), node)
}

/// Creates a method whose handler takes the message with a scope in this group.
pub(crate) fn scoped<M: RemoteMessage>(
    service: &Text,
    method: &Text,
    receiver: Receiver<Scoped<M>>,
    gid: &Gid,
    node: Weak<Doors>,
) -> Method {
    create(service, method, LocalAddress::Scoped(receiver, gid.clone()), node)
}

fn create<M: RemoteMessage>(service: &Text, method: &Text, address: LocalAddress<M>, node: Weak<Doors>) -> Method {
    let (address, name) = (Arc::new(address), Name { service: service.clone(), method: method.clone() });
    let local = address.clone();
    let perform = move |request: Request, place: Place| {
        let Some(doors) = node.upgrade() else { return Response::Now(Err(stopping(&name))) };
        let message = match read::<M>(&doors, &name, &request) {
            Ok(message) => message,
            Err(refused) => {
                place.refused();
                return Response::Now(Err(refused));
            }
        };
        match &*address {
            LocalAddress::Plain(receiver) => answer(receiver.send(message), name.clone(), place),
            LocalAddress::Scoped(receiver, gid) => {
                let scope = Scope::new(NodeHandle::new(doors).on_behalf_of(request.origin()), gid.clone());
                answer(receiver.send(Scoped { scope, message }), name.clone(), place)
            }
        }
    };
    Method { name: method.clone(), perform: Box::new(perform), schema: None, local }
}

/// Reads the message of a call, unless the call is for members with other tags.
fn read<M: DeserializeOwned>(doors: &Arc<Doors>, name: &Name, request: &Request) -> Result<M, CallError> {
    let arguments = &request.call.arguments;
    check_tags(doors, name, arguments.get(1))?;
    let message = arguments.first().cloned().unwrap_or_default();
    let message = reading(&Caller::new(doors.clone()), || message.deserialize());
    message.map_err(|why| CallError::argument(&name.to_string(), 1, "message", why))
}

fn answer<M>(sent: Sent<M>, name: Name, place: Place) -> Response
where
    M: Message + Send + 'static,
    M::Result: Serialize + DeserializeOwned + Send,
{
    Response::Later(Box::pin(async move {
        let result = sent.result(&name).await;
        place.answered();
        reply_from_result(&result?)
    }))
}
