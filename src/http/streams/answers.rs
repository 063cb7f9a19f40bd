//! The answers of a [watchable](crate::watchable) service as events.

use chinwag_actors::handle::Group;
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    value::{Object, Value},
};
use futures_util::{StreamExt as _, stream};

use super::{
    parameters::Parameters,
    text::{Events, text},
};
use crate::{http::request::Head, watchable};

/// Watches the method of a call, and waits for the first answer.
pub(super) async fn open(group: &Group, call: &Call, request: Head<'_>) -> Result<Events, CallError> {
    let Some(service) = watchable::find(&group.node(), &call.gid, &call.service) else {
        return Err(not_served(group, call).await);
    };
    let given = Parameters::of(request, &["key", "message"])?;
    let message = serde_json::from_str(given.get("message").unwrap_or("null"))
        .map_err(|why| CallError::new(ErrorKind::BadArgument, format!("the parameter message is no JSON: {why}")))?;
    let mut answers = stream::poll_fn(service.watch(&call.method, given.required("key")?, message));
    let first = match answers.next().await {
        None => return Err(CallError::stopping("the node is stopping")),
        // the `Err` of a handler is an answer, and the next change may bring another one
        Some(Err(why)) if why.kind != ErrorKind::ActorError => return Err(why),
        first => first,
    };
    let event = |answer: Result<Value, CallError>| match answer {
        Ok(answer) => [("event", "answer".into()), ("answer", answer)],
        Err(why) => [("event", "failed".into()), ("error", why.into())],
    };
    Ok(stream::iter(first)
        .chain(answers)
        .map(move |answer| text(Object::from_iter(event(answer)).into(), None))
        .boxed_local())
}

async fn not_served(group: &Group, Call { gid, service, .. }: &Call) -> CallError {
    let why = format!("this node hosts no entities of the kind {service:?} in {gid}");
    if !group.node().health().await.is_ready() {
        return CallError::new(ErrorKind::Busy, format!("{why}, but it is not ready"));
    }
    let hosts = group.offers(service).await.unwrap_or_default();
    let other = hosts.iter().find(|host| !host.node.is_same_node(group.node().addr()));
    let advice = other.map(|host| format!("; ask a host, such as {}", host.node)).unwrap_or_default();
    CallError::new(ErrorKind::Unsupported, why + &advice)
}
