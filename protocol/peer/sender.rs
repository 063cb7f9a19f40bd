//! The sender that a call states.
//!
//! A transport that knows who is at the other end of a connection compares this with it, before the call is read in full. It
//! therefore rejects every sender that [`Request::read`](super::Request::read) would ignore as malformed: what one reader
//! ignores, another might understand.

use super::method::Method;
use crate::{
    call::Call,
    identity::{AddrError, NodeAddr},
    value::{Object, Value},
};

/// Returns the node that a call says that it is from, or `None` if it names none. Only the calls of the protocols do, and those
/// of reference nodes do not.
///
/// # Errors
/// [`AddrError`] if the call names something that is not the address of a node.
///
/// ```
/// use chinwag_protocol::{call::Call, identity::{Gid, NodeAddr}, peer, value::Value};
/// let ping = |from: Value| Call::new(Gid::local(), "gossip", "ping", vec![Value::Object([("from", from)].into_iter().collect())]);
/// let node = NodeAddr::new("10.0.0.7", 8080);
/// assert_eq!(peer::sender(&ping(node.to_value())), Ok(Some(node)));
/// assert!(peer::sender(&ping(8080.into())).is_err());
/// ```
pub fn sender(call: &Call) -> Result<Option<NodeAddr>, AddrError> {
    if !call.is_protocol() {
        return Ok(None);
    }
    let Some(argument) = object(call.arguments.first())? else { return Ok(None) };
    // a whole message has the form that reference nodes know, and what nodes of this project add is in one object
    let stated = if call.method == Method::Recv.name() { object(argument.get("chinwag"))? } else { Some(argument) };
    match stated.and_then(|stated| stated.get("from")) {
        // gossip names nodes by a text, and membership by an object
        Some(Value::String(text)) if Method::of_name(&call.method).is_some_and(Method::is_gossip) => {
            text.parse().map(Some)
        }
        node => named(node),
    }
}

/// Returns the node that the answer to a call says that it is from, or `None` if it names none. Only the answers to comparisons of
/// views do.
///
/// # Errors
/// [`AddrError`], as for [`sender`].
pub fn answerer(call: &Call, answer: &Value) -> Result<Option<NodeAddr>, AddrError> {
    let compares = call.is_protocol() && call.method == Method::Sync.name();
    if compares { named(answer.get("from")) } else { Ok(None) }
}

/// Reads a node that can be absent.
fn named(node: Option<&Value>) -> Result<Option<NodeAddr>, AddrError> {
    match node {
        None | Some(Value::Undefined | Value::Null) => Ok(None),
        Some(node) => NodeAddr::from_value(node).map(Some),
    }
}

/// Returns a value that is an object or absent.
fn object(value: Option<&Value>) -> Result<Option<&Object>, AddrError> {
    match value {
        None | Some(Value::Undefined | Value::Null) => Ok(None),
        Some(value) => value.as_object().map(Some).ok_or_else(|| AddrError::NotAnObject(value.type_name())),
    }
}
