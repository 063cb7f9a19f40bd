//! `local.comm`: calls on other nodes, and one-way messages from them.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `send(args, {node, service, method[, gid]})` | the answer of the called method | its error |
//! | `accept(args, {service, method[, gid]})` | `null`, once the message is in this node's inbox, where it waits without a deadline | the inbox is full, or the method is unknown |

use std::rc::Rc;

use chinwag_protocol::{
    call::{Call, CallError, DEFAULT_DEADLINE},
    identity::NodeAddr,
    value::Value,
};

use crate::{
    dispatch::inbox::Inbox,
    outbound::lanes::Lanes,
    request::{Invoke, Request, Response, arguments::message_and_remote, value},
};

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 2] = ["accept", "send"];

/// Returns the service.
pub(crate) fn service(lanes: Rc<Lanes>, inbox: Rc<Inbox>) -> Rc<dyn Invoke> {
    Rc::new(move |request: Request| {
        let response = match request.call.method.as_str() {
            "accept" => read_accept(&request.call)
                .and_then(|call| inbox.accept(call))
                .map(|()| Response::Now(value(Value::Null))),
            _ => read_send(&request)
                .and_then(|(to, call)| Ok(Response::Later(lanes.send(&to, call.within(request.origin().nested()?))))),
        };
        response.unwrap_or_else(|why| Response::Now(Err(why)))
    })
}

/// Reads the arguments of `comm.accept(args, remote)`.
fn read_accept(accept: &Call) -> Result<Call, CallError> {
    let (arguments, remote) = message_and_remote("comm.accept", &accept.arguments)?;
    if remote.node.is_some() {
        return Err(CallError::argument(
            "comm.accept",
            2,
            "remote",
            "a node accepts messages for itself, and the remote names a node",
        ));
    }
    let call = Call::new(remote.gid, remote.service, remote.method, arguments);
    if call.is_protocol() {
        return Err(CallError::argument(
            "comm.accept",
            2,
            "remote",
            "the requests of gossip and membership need an answer",
        ));
    }
    // The message has the depth that a call would have. Only one for `comm` itself is deeper, so that a chain of them ends.
    let mut context =
        if call.service == "comm" { accept.context.nested(DEFAULT_DEADLINE)? } else { accept.context.clone() };
    context.time_left = DEFAULT_DEADLINE;
    Ok(call.within(context))
}

/// Reads the arguments of `comm.send(args, remote)`.
fn read_send(request: &Request) -> Result<(NodeAddr, Call), CallError> {
    let (arguments, remote) = message_and_remote("comm.send", &request.call.arguments)?;
    let missing = || CallError::argument("comm.send", 2, "remote", "the remote has no node");
    let node = remote.node.ok_or_else(missing)?;
    Ok((node, Call::new(remote.gid, remote.service, remote.method, arguments)))
}
