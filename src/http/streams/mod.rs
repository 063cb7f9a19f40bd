//! Server-sent events.
//!
//! ```text
//! GET /local/membership/events                                      what happens to members and groups
//! GET /GID/topics/subscribe?topic=NAME[&presence][&track=KEY[&state=JSON]]   messages and gaps; joins and leaves
//! GET /GID/maps/watch?map=NAME                                      the entries, and then each change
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

mod resuming;
mod text;

use std::{convert::Infallible, task::Poll, time::Duration};

use actix_web::{
    HttpResponse,
    http::{StatusCode, header},
    web::{Bytes, Query},
};
use chinwag_actors::handle::{Group, NodeHandle};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Rights},
    identity::Gid,
    value::{Object, Value},
    wire::{self, Form, Limits},
};
use futures_util::{
    StreamExt as _,
    stream::{self, LocalBoxStream},
};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, de::DeserializeOwned};
use tokio::time::timeout;

use self::text::text;
use super::{accepted::Asking, request::Head, response::refuse};

pub(crate) use self::resuming::Resumable;

/// The path of the events of membership.
pub(crate) const EVENTS: &str = "/local/membership/events";

/// The most events that leave in one write.
const AT_ONCE: usize = 64;

/// The events of a stream, each as its text.
type Events = LocalBoxStream<'static, Bytes>;

/// What a path streams.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Membership,
    /// With the group, as the path has it.
    Topic(&'a str),
    Map(&'a str),
}

impl Source<'_> {
    pub(super) fn of(path: &str) -> Option<Source<'_>> {
        match path.strip_prefix('/')?.split_once('/')? {
            _ if path == EVENTS => Some(Source::Membership),
            (gid, "topics/subscribe") => Some(Source::Topic(gid)),
            (gid, "maps/watch") => Some(Source::Map(gid)),
            _ => None,
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TopicQuery {
    topic: String,
    /// Any value but `false` and `0` asks for the joins and leaves.
    presence: Option<String>,
    /// The key and the state of an entry that lasts as long as the connection.
    track: Option<String>,
    state: Option<String>,
    /// Stands for the header `Last-Event-ID`.
    after: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MapQuery {
    map: String,
}

/// Opens a stream.
pub(super) async fn open(
    source: Source<'_>,
    request: Head<'_>,
    rights: Rights,
    node: &NodeHandle,
    resumable: &Resumable,
) -> Result<Events, CallError> {
    let (gid, service, method) = match source {
        Source::Topic(gid) => (gid, "topics", "subscribe"),
        Source::Map(gid) => (gid, "maps", "watch"),
        Source::Membership => {
            let events = node.events_for(request.client()).await?;
            return Ok(stream::unfold(events, async |mut events| {
                Some((text(events.next().await?.to_value(), None), events))
            })
            .boxed_local());
        }
    };
    let mut call = Call::new(Gid::new(&*percent_decode_str(gid).decode_utf8_lossy())?, service, method, Vec::new());
    call.context.rights = rights;
    call.check_rights()?;
    let group = node.group(call.gid.as_str());
    // an unknown group must leave nothing behind
    group.members().await?;
    if let Source::Topic(_) = source {
        return Ok(until_left(node, open_topic(&group, request, resumable).await?));
    }
    let map = group.map::<String, Value>(query::<MapQuery>(request)?.map);
    map.caught_up().await?;
    Ok(until_left(node, reset().chain(map.watch().map(|change| text(change.to_value(), None))).boxed_local()))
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

async fn open_topic(group: &Group, request: Head<'_>, resumable: &Resumable) -> Result<Events, CallError> {
    let TopicQuery { topic: name, presence, track, state, after } = query(request)?;
    let not_json = |why| CallError::new(ErrorKind::BadArgument, format!("the parameter state is no JSON: {why}"));
    let state = state
        .map_or(Ok(Value::Null), |state| wire::decode_plain(state.as_bytes(), &Limits::default()).map_err(not_json))?;
    let (topic, last) =
        (group.topic::<Value>(name.as_str()), request.headers().get("last-event-id").and_then(|id| id.to_str().ok()));
    let shows_presence = !matches!(presence.as_deref(), None | Some("false" | "0"));
    if shows_presence {
        topic.caught_up().await?;
    }
    let messages = resumable.follow(&topic, (group.gid()?.clone(), name), last.or(after.as_deref())).await?;
    let tracked = if let Some(key) = track { Some(topic.track(key, state).await?) } else { None };
    let changes = match shows_presence {
        false => stream::empty().boxed_local(),
        true => reset().chain(topic.changes().map(|change| text(change.to_value(), None))).boxed_local(),
    };
    // the connection ends with the messages
    let events = stream::select(messages.map(Some).chain(stream::iter([None])), changes.map(Some));
    let events = events.scan(tracked, |_held, event| std::future::ready(event));
    Ok(events.boxed_local())
}

fn query<T: DeserializeOwned>(request: Head<'_>) -> Result<T, CallError> {
    let read = Query::<T>::from_query(request.uri().query().unwrap_or_default());
    read.map(Query::into_inner)
        .map_err(|why| CallError::new(ErrorKind::BadArgument, format!("the parameters of {}: {why}", request.path())))
}

fn reset() -> Events {
    stream::iter([text(Value::Object(Object::from_iter([("event", "reset")])), None)]).boxed_local()
}

/// Answers with the events, and with a comment after each `heartbeat` without one. `asking` is held until the stream ends.
pub(super) fn respond(events: Result<Events, CallError>, heartbeat: Duration, asking: Option<Asking>) -> HttpResponse {
    let events = match events {
        Ok(events) => events.ready_chunks(AT_ONCE),
        Err(error) => {
            let status = match error.kind {
                ErrorKind::Unsupported | ErrorKind::UnknownGroup => StatusCode::NOT_FOUND,
                ErrorKind::BadArgument | ErrorKind::BadCall => StatusCode::BAD_REQUEST,
                ErrorKind::Forbidden => StatusCode::FORBIDDEN,
                _ => StatusCode::SERVICE_UNAVAILABLE,
            };
            return refuse(status, error, Form::Plain);
        }
    };
    let comment = || Bytes::from_static(b":\n\n");
    let parts = stream::unfold((events, asking), move |(mut events, asking)| async move {
        let part = match timeout(heartbeat.max(Duration::from_millis(1)), events.next()).await {
            Ok(events) => events?.concat().into(),
            Err(_) => comment(),
        };
        Some((part, (events, asking)))
    });
    HttpResponse::Ok()
        .content_type("text/event-stream")
        .insert_header((header::CACHE_CONTROL, "no-store"))
        // nginx would otherwise hold the events back
        .insert_header(("x-accel-buffering", "no"))
        // the comment makes the head leave at once
        .streaming(stream::iter([comment()]).chain(parts).map(Ok::<_, Infallible>))
}
