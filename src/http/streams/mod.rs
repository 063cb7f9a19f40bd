//! Server-sent events.
//!
//! ```text
//! GET /local/membership/events                                      what happens to members and groups
//! GET /GID/topics/subscribe?topic=NAME[&whenSlow=gap][&presence][&track=KEY[&state=JSON]]   messages and gaps; joins and leaves
//! GET /GID/maps/watch?map=NAME                                      the entries, and then each change
//! GET /GID/KIND/MESSAGE/watch?key=KEY[&message=JSON]                the answer of an entity, and a new one after each change
//!
//! event: message
//! id: 5c1f…-7
//! data: {"event":"message","message":"hello","id":"5c1f…-7"}
//!
//! :                                   a comment, which shows the client that the node is alive
//! ```
//!
//! Once the head of the response has arrived, the client misses nothing. A stream ends when its node stops or leaves. The entries of a map and of
//! presence begin with the event `reset` on every connection. `resuming.rs` says how the messages of a topic go on.
//!
//! A value is encoded once, however many clients get it. A client costs a copy of its bytes, and their write.

mod answers;
pub(super) mod encodings;
mod parameters;
mod progress;
mod response;
pub(super) mod resuming;
mod text;

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use actix_web::{HttpResponse, http::Method};
use chinwag_actors::handle::{Group, NodeHandle};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Rights},
    identity::Gid,
    topics::WhenSlow,
    value::{Object, Value},
    wire::{self, Limits},
};
use futures_util::{StreamExt as _, stream};
use percent_encoding::percent_decode_str;

use self::{
    encodings::Placeholder,
    parameters::Parameters,
    response::StreamClient,
    text::{Event, Events},
};
use super::{accepted::RequestGuard, gate::Admitted, kept::Connection, request::Head, state::ServerState};

pub(super) use self::response::refuse;

/// The path of the events of membership.
pub(crate) const EVENTS: &str = "/local/membership/events";

/// What a path streams.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Membership,
    /// With the group, as the path has it.
    Topic(&'a str),
    Map(&'a str),
    /// With the group, the service and the method.
    Answers([&'a str; 3]),
}

impl Source<'_> {
    pub(super) fn of(path: &str) -> Option<Source<'_>> {
        match path.strip_prefix('/')?.split_once('/')? {
            _ if path == EVENTS => Some(Source::Membership),
            (gid, "topics/subscribe") => Some(Source::Topic(gid)),
            (gid, "maps/watch") => Some(Source::Map(gid)),
            (gid, rest) => {
                let (service, method) = rest.strip_suffix("/watch")?.split_once('/')?;
                (!method.contains('/')).then_some(Source::Answers([gid, service, method]))
            }
        }
    }
}

/// Answers the request for a stream. `asking` is held until the stream ends.
pub(super) async fn answer(
    source: Source<'_>,
    request: Head<'_>,
    admitted: &Admitted,
    node: &NodeHandle,
    state: &Arc<ServerState>,
    asking: Option<RequestGuard>,
) -> HttpResponse {
    let opening = async {
        if node.is_stopping() {
            return Err(CallError::stopping("the node is stopping"));
        }
        let reader = StreamClient::admit(state, state.gate.credentials(request, admitted), asking)?;
        Ok((open(source, request, admitted.rights, node, state).await?, reader))
    };
    match opening.await {
        Ok((events, reader)) => reader.respond(request, events),
        Err(why) => refuse(request, why),
    }
}

async fn open(
    source: Source<'_>,
    request: Head<'_>,
    rights: Rights,
    node: &NodeHandle,
    state: &ServerState,
) -> Result<Events, CallError> {
    let (gid, service, method) = match source {
        Source::Topic(gid) => (gid, "topics", "subscribe"),
        Source::Map(gid) => (gid, "maps", "watch"),
        Source::Answers(names) => names.into(),
        Source::Membership => {
            let events = node.events_for(request.client()).await?;
            return Ok(stream::unfold(events, async |mut events| {
                Some((Event::new(&events.next().await?.to_value(), None), events))
            })
            .boxed_local());
        }
    };
    let mut call = Call::new(Gid::new(&*percent_decode_str(gid).decode_utf8_lossy())?, service, method, Vec::new());
    call.context.rights = rights;
    call.check_rights()?;
    let group = node.group(call.gid.as_str());
    // an unknown group must leave nothing behind
    match group.members().await {
        Err(why) if !node.health().await.is_ready() => {
            return Err(CallError::new(ErrorKind::Busy, format!("{why}, but the node is not ready")));
        }
        members => members?,
    };
    if request.method() == Method::HEAD {
        return Ok(stream::empty().boxed_local());
    }
    if let Source::Topic(_) = source {
        return Ok(until_left(node, open_topic(&group, request, state).await?));
    }
    if let Source::Answers(_) = source {
        return Ok(until_left(node, answers::open(&group, &call, request).await?));
    }
    let map = group.map::<String, Value>(Parameters::of(request, &["map"])?.required("map")?);
    map.caught_up().await?;
    let changes = map.watch();
    Ok(until_left(
        node,
        entries(state, move |task, read| changes.poll_with(task, read).map(|change| Some(change?.to_value()))),
    ))
}

/// Ends a stream after its last events when the node leaves its cluster, so that the client goes on at another node.
fn until_left(node: &NodeHandle, mut events: Events) -> Events {
    let node = node.clone();
    let mut left = Box::pin(async move { node.until_left().await });
    stream::poll_fn(move |task| match events.poll_next_unpin(task) {
        Poll::Pending => left.as_mut().poll(task).map(|()| None),
        event => event,
    })
    .fuse()
    .boxed_local()
}

async fn open_topic(group: &Group, request: Head<'_>, server: &ServerState) -> Result<Events, CallError> {
    let given = Parameters::of(request, &["topic", "presence", "track", "state", "whenSlow", "lastEventId", "after"])?;
    let bad = |why| CallError::new(ErrorKind::BadArgument, why);
    let name = given.required("topic")?;
    let state = given.get("state").unwrap_or("null");
    let state = wire::decode_plain(state.as_bytes(), &Limits::default())
        .map_err(|why| bad(format!("the parameter state is no JSON: {why}")))?;
    let when_slow = match given.get("whenSlow") {
        None | Some("wait") if server.streams_slow_publishers => WhenSlow::Wait,
        None | Some("gap") => WhenSlow::Gap,
        Some("wait") => {
            let why = "this node lets no stream make publishers wait (--slow-streams gap); ask for whenSlow=gap";
            return Err(CallError::new(ErrorKind::Forbidden, why));
        }
        Some(other) => return Err(bad(format!("the parameter whenSlow is gap or wait, not {other:?}"))),
    };
    let from = request.peer_addr().map(|peer| format!(" to {peer}")).unwrap_or_default();
    let subscriber = format!("a stream{from}{}", given.get("track").map(|key| format!(" ({key})")).unwrap_or_default());
    let topic = group.topic::<Value>(name).when_slow(when_slow).subscriber(&subscriber);
    // a browser that connects again states its last id in the header, and repeats the parameters with which it began
    let header = request.headers().get("last-event-id").and_then(|id| id.to_str().ok());
    let last = [header, given.get("lastEventId"), given.get("after")].into_iter().flatten().find(|id| !id.is_empty());
    let shows_presence = !matches!(given.get("presence"), None | Some("false" | "0"));
    if shows_presence {
        topic.caught_up().await?;
    }
    let mut messages =
        server.resumable.follow(&topic, (group.gid()?.clone(), name.to_owned()), last, &server.encodings).await?;
    if when_slow == WhenSlow::Wait
        && let Some((socket, client)) = request.connection().and_then(Connection::socket).zip(request.peer_addr())
    {
        messages.watch_progress(socket, client, server.stall_time);
    }
    let tracked = if let Some(key) = given.get("track") { Some(topic.track(key, state).await?) } else { None };
    let changes = if shows_presence {
        let changes = topic.changes::<Value>();
        entries(server, move |task, read| changes.poll_with(task, read).map(|change| Some(change?.to_value())))
    } else {
        stream::empty().boxed_local()
    };
    // the connection ends with the messages
    let events = stream::select(messages.map(Some).chain(stream::iter([None])), changes.map(Some));
    let events = events.scan(tracked, |_held, event| std::future::ready(event));
    Ok(events.boxed_local())
}

/// Returns `reset`, and then the changes of a map or of presence.
fn entries(
    server: &ServerState,
    poll: impl Fn(&mut Context<'_>, Placeholder<'_>) -> Poll<Option<Value>> + 'static,
) -> Events {
    let reset = Event::new(&Object::from_iter([("event", "reset")]).into(), None);
    let encodings = server.encodings.clone();
    stream::iter([reset])
        .chain(stream::poll_fn(move |task| encodings.poll_event(|read| poll(task, read), || None)))
        .boxed_local()
}
