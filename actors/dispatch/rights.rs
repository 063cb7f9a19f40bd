//! The first step of the pipeline: whether the caller may make the call. The transport has found out who the caller is.

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Rights},
    packed::Packed,
    peer,
    value::Value,
};

use crate::request::stub;

/// Checks that the caller may make a call, and may ship the code in its arguments.
///
/// # Errors
/// [`ErrorKind::Forbidden`], which says what would allow it.
pub(crate) fn check_rights(call: &Call) -> Result<(), CallError> {
    // the server compares a certificate with the sender that a request states, and does not see the calls that the request leads to
    if call.context.identity.is_some() && call.context.depth > 0 && peer::sender(call) != Ok(None) {
        let why = "a request in the name of a node has to come from that node, and this one was relayed";
        return Err(CallError::new(ErrorKind::Forbidden, format!("{call} is refused: {why}")));
    }
    if call.context.rights == Rights::ALL {
        return Ok(());
    }
    call.check_rights()?;
    // what a message of gossip contains is checked when it is run
    if call.context.rights.has(Rights::CODE) || call.is_protocol() || !ships_code(call) {
        return Ok(());
    }
    let why = "its arguments contain code, which this node takes from its own machine alone, or from nobody; --scripts cluster \
               takes it from everybody who may call the node";
    Err(CallError::new(ErrorKind::Forbidden, format!("{call} is refused: {why}")))
}

/// Checks the caller's rights for a call whose first argument is a typed message.
pub(crate) fn check_rights_of_packed(call: &Call, message: &Packed) -> Result<(), CallError> {
    if call.is_protocol() {
        return Err(CallError::new(ErrorKind::BadCall, format!("{call} takes no typed message")));
    }
    check_rights(call)?;
    if !may_ship_code(call, message) {
        return Ok(());
    }
    let value = message.to_value().map_err(|why| CallError::argument(&call.to_string(), 1, "message", why))?;
    check_rights(&Call { arguments: vec![value], ..call.clone() })
}

/// Whether a typed message has to be searched for code that its sender may not ship.
pub(super) fn may_ship_code(call: &Call, message: &Packed) -> bool {
    !call.context.rights.has(Rights::CODE) && (message.may_embed_values() || call.service == "status")
}

/// Whether an argument contains a function that is not a callback.
fn ships_code(call: &Call) -> bool {
    // source that a person wrote for a new node
    let starts_with = |config: &Value| matches!(config.get("onStart"), Some(Value::String(_)));
    call.arguments.iter().any(is_code)
        || (call.service == "status" && call.method == "spawn" && call.arguments.iter().any(starts_with))
}

/// Whether a value contains a function that is not a callback.
pub(crate) fn is_code(value: &Value) -> bool {
    match value {
        Value::Function(function) => stub::remote(function).is_none(),
        Value::Native(_) => true,
        Value::Array(array) => array.iter().flatten().any(is_code),
        Value::Object(object) => object.values().any(is_code),
        Value::Error(error) => is_code(&error.cause),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::{
        identity::{Gid, NodeAddr},
        value::Function,
    };

    use super::*;

    #[test]
    fn code_needs_a_right_wherever_it_is_in_the_arguments() {
        let code = || Value::Function(Function::new("() => 1"));
        let callback = Value::Function(stub::function(&NodeAddr::new("127.0.0.1", 8080), "4f1c", "call"));
        let object = |value: Value| Value::Object([("key", value)].into_iter().collect());
        let check = |method: &str, argument: Value, rights: Rights| {
            let mut call = Call::new(Gid::local(), "status", method, vec![argument]);
            call.context.rights = rights;
            check_rights(&call).map_err(|error| error.kind)
        };
        let without = Rights::ALL.without(Rights::CODE);
        for argument in [code(), object(code()), vec![object(code())].into(), Value::Native("console.log".into())] {
            assert_eq!(check("get", argument.clone(), without), Err(ErrorKind::Forbidden), "{argument:?}");
            assert_eq!(check("get", argument, Rights::ALL), Ok(()));
        }
        assert_eq!(check("get", callback, without), Ok(()));
        let started = Value::Object([("onStart", "() => 1")].into_iter().collect());
        assert_eq!(check("spawn", started.clone(), without), Err(ErrorKind::Forbidden));
        assert_eq!(check("get", started, without), Ok(()));
        assert_eq!(check("spawn", Value::Null, Rights::ALL.without(Rights::SPAWN)), Err(ErrorKind::Forbidden));
    }
}
