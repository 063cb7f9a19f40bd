//! The answers of a [watchable](crate::watchable) service as events.

use chinwag_actors::handle::Group;
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    value::{Object, Value},
};
use futures_util::{StreamExt as _, stream};

use super::{
    parameters::Parameters,
    response::is_event_source,
    text::{Event, Events},
};
use crate::{
    http::request::Head,
    watchable::{self, SharedAnswer},
};

/// Watches the method of a call, and waits for the first answer.
pub(super) async fn open(group: &Group, call: &Call, request: Head<'_>) -> Result<Events, CallError> {
    let Some(service) = watchable::find(&group.node(), &call.gid, &call.service) else {
        return Err(not_served(group, call).await);
    };
    let given = Parameters::of(request, &["key", "message"])?;
    let answers = service
        .watch_json(&call.method, given.required("key")?, given.get("message").unwrap_or("null"))
        .map_err(|why| CallError::new(ErrorKind::BadArgument, format!("the parameter message is no JSON: {why}")))?;
    let mut answers = stream::poll_fn(answers);
    let first = answers.next().await.ok_or_else(|| CallError::stopping("the node is stopping"))??;
    // The next version of the program may take the request. A browser would not ask again after a status.
    let is_of_request =
        |why: &&CallError| matches!(why.kind, ErrorKind::BadArgument | ErrorKind::UnknownMethod | ErrorKind::Forbidden);
    if let Some(why) = first.error.as_deref().filter(is_of_request)
        && !is_event_source(request)
    {
        return Err(why.clone());
    }
    let later = answers.map(|answer| answer.unwrap_or_else(|why| SharedAnswer::new(Err(why))));
    Ok(stream::iter([first]).chain(later).map(event).boxed_local())
}

fn event(SharedAnswer { json, error }: SharedAnswer) -> Event {
    let (name, field) = if error.is_some() { ("failed", "error") } else { ("answer", "answer") };
    Event::with_json(&Object::from_iter([("event", name.into()), (field, Value::Null)]).into(), json, None)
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
