//! Brings the call of an HTTP client, a command or a script to the instance of its key.
//!
//! ```text
//! POST /chat/rooms/say [{"key": "lobby", "message": {"text": "hi"}}]
//! POST /chat/rooms/@running [{"prefix": "lob"}]
//! POST /chat/rooms/@busiest []
//! ```

use std::sync::Arc;

use chinwag_protocol::{
    call::{Answer, Call, CallError, Reply},
    identity::Gid,
    keys::{KeyAddress, KeyName, STORE_METHODS, store_offer_of},
    packed::Packed,
    value::Value,
};

use super::{
    listing::{find_busiest, list_running},
    locating::drop_unreadable_state,
    routing::outbox_of,
};
use crate::{
    cluster::providers::{is_method_of_keys, is_per_key},
    outbound::{attempts::call_one_member, streams},
    runtime::errors::unknown_method,
    wiring::{caller::Caller, outboxes::Target},
};

/// Makes a call on a service of a group that this node does not run: on the instance of a key if the members host keys of that name, and
/// otherwise on one member. `unknown` is the error if no member has the service.
pub(crate) async fn call_key_or_member(caller: Caller, mut call: Call, unknown: CallError) -> Reply {
    if is_per_key(&caller.wiring().cluster.facts.known(), &call.gid, &call.service) {
        if !STORE_METHODS.contains(&call.method.as_str()) {
            return Box::pin(call_plainly(&caller, &call)).await;
        }
        call.service = store_offer_of(&call.service);
    }
    call_one_member(caller, call, unknown).await
}

/// Runs a call on a name whose members host keys. `start: false` keeps it from starting the key, and `dropUnreadable: true`
/// first drops a state that no host can read.
async fn call_plainly(caller: &Caller, call: &Call) -> Reply {
    let method = format!("{}.{}", call.service, call.method);
    let malformed = |why: &dyn std::fmt::Display| CallError::argument(&method, 1, "call", why);
    let argument = call.arguments.first().unwrap_or(&Value::Null);
    if call.method == "@running" {
        let range = argument.clone().deserialize::<Option<_>>().map_err(|why| malformed(&why))?;
        let page = list_running(caller, &call.gid, &call.service, range.unwrap_or_default()).await?;
        return Ok(Answer::Value(Value::from_serialize(&page)?));
    }
    if call.method == "@busiest" {
        return Ok(Answer::Value(Value::from_serialize(
            &find_busiest(caller.wiring(), &call.gid, &call.service).await,
        )?));
    }
    let Some(key) = argument.get("key").and_then(Value::as_str) else {
        return Err(malformed(&format_args!(
            r#"{} has an actor for each key; pass {{"key": "…", "message": …}}"#,
            call.service
        )));
    };
    if let Value::Object(fields) = argument
        && let Some(unknown) =
            fields.keys().find(|field| !["key", "message", "start", "dropUnreadable", "id"].contains(field))
    {
        return Err(malformed(&format_args!(
            "unknown field {unknown:?}, expected key, message, start or dropUnreadable"
        )));
    }
    let flag = |name: &str| match argument.get(name) {
        None | Some(Value::Undefined) => Ok(None),
        Some(Value::Boolean(is_set)) => Ok(Some(*is_set)),
        Some(_) => Err(malformed(&format_args!("{name}: expected true or false"))),
    };
    let may_start = flag("start")?.unwrap_or(true);
    let drops_unreadable = flag("dropUnreadable")?.unwrap_or(false);
    if argument.get("id").is_some_and(|id| !id.is_nullish()) {
        return Err(malformed(&"only an entity remembers the id of a call"));
    }
    // a misspelt method starts no instance
    if !is_method_of_keys(&caller.wiring().cluster.facts.known(), &call.gid, &call.service, &call.method) {
        return Err(unknown_method(&call.service, &call.method));
    }
    let message = Packed::new(argument.get("message").unwrap_or(&Value::Null)).map_err(|why| malformed(&why))?;
    let service = KeyName { gid: call.gid.clone(), name: call.service.clone(), key: key.into() }.service(may_start);
    let address = KeyAddress::of_service(&service).ok_or_else(|| malformed(&"its names are not valid"))?;
    if drops_unreadable {
        drop_unreadable_state(caller, &address.name).await?;
    }
    let wiring = caller.wiring();
    let target = Arc::new(Target::moving(wiring.me.clone(), &call.gid, service.clone()));
    target.attach(|| outbox_of(wiring, &address.name))?;
    let passed =
        Call::new(Gid::local(), service, address.method_on_host(&call.method), Vec::new()).within(caller.context()?);
    streams::send(wiring, &target, passed, message, None).await?.to_reply()
}
