//! `local.comm`: calls on other nodes, and one-way messages from them.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `send(args, {node, service, method[, gid]}[, {deadline}])` | the answer of the called method; a rumor, which has no deadline, can give it more milliseconds than 5,000 | its error |
//! | `post(letters)` | used between chinwag nodes, see [`posts`](chinwag_protocol::link::posts) | |
//! | `drain` | used between chinwag nodes, see `node/draining.rs` | |
//! | `relay`, `deliver` | used between chinwag nodes, see [`tree`](chinwag_protocol::tree) | |
//! | `feed`, `merge`, `compare` | used between chinwag nodes, see [`topics`](chinwag_protocol::topics) and [`values`](chinwag_protocol::values) | |

use std::{cell::RefCell, rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallError, DEFAULT_DEADLINE, ErrorKind},
    identity::{Gid, NodeAddr},
    link::posts::{Post, Streams},
    packed::Packed,
    value::Value,
};
use rand::RngExt as _;
use tokio::{
    task::yield_now,
    time::{Instant, timeout_at},
};

use super::{
    drains,
    relay::{self, Relay},
    sharing::{self, Sharing},
};
use crate::{
    dispatch::inbox::{Accepted, Inbox},
    limits::limiter::client_of,
    outbound::lanes::Lanes,
    request::{Invoke, Request, Response, arguments::message_and_remote, value},
    wiring::{caller::Caller, doors::Doors, state::NodeState},
};

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 8] = ["compare", "deliver", "drain", "feed", "merge", "post", "relay", "send"];

/// How often a post looks for room in the inbox.
const ROOM_PAUSE: Duration = Duration::from_millis(5);

struct Comm {
    lanes: Rc<Lanes>,
    posts: Rc<Posts>,
    relay: Relay,
    sharing: Sharing,
}

/// Receives one-way messages.
struct Posts {
    state: Rc<NodeState>,
    inbox: Rc<Inbox>,
    streams: RefCell<Streams>,
}

/// Returns the service.
pub(crate) fn service(state: Rc<NodeState>, doors: Arc<Doors>, lanes: Rc<Lanes>, inbox: Rc<Inbox>) -> Rc<dyn Invoke> {
    let sharing = Sharing { state: state.clone(), doors };
    Rc::new(Comm {
        lanes,
        sharing,
        relay: Relay::default(),
        posts: Rc::new(Posts { state, inbox, streams: RefCell::default() }),
    })
}

impl Invoke for Comm {
    fn invoke(&self, request: Request) -> Response {
        let blob = || request.call.arguments.first().and_then(Packed::blob_of_value);
        if sharing::METHODS.contains(&request.call.method.as_str()) {
            return Response::Now(
                self.sharing.answer(&request.call.method, &blob().unwrap_or_default()).and_then(value),
            );
        }
        if request.call.method == "drain" {
            return Response::Later(Box::pin(drains::acknowledge(
                self.sharing.doors.clone(),
                blob().unwrap_or_default(),
            )));
        }
        if matches!(request.call.method.as_str(), "relay" | "deliver") {
            let caller = Caller::new(self.sharing.doors.clone()).on_behalf_of(request.origin());
            return Response::Later(match request.call.method.as_str() {
                "relay" => Box::pin(self.relay.clone().answer(caller, request.call.arguments)),
                _ => Box::pin(relay::deliver(caller, request.call.arguments)),
            });
        }
        if request.call.method == "post" {
            let blob = blob();
            let receiving = self.posts.clone().receive(request, blob);
            return Response::Later(Box::pin(async move { value(Value::from(receiving.await?)) }));
        }
        let sent = read_send(&request, self.sharing.state.settings.longest_deadline)
            .map(|(to, call)| self.lanes.send(&to, call));
        sent.map_or_else(|why| Response::Now(Err(why)), Response::Later)
    }

    fn invoke_packed(&self, request: Request, message: Packed) -> Response<Packed> {
        if sharing::METHODS.contains(&request.call.method.as_str()) {
            let answer = self.sharing.answer(&request.call.method, &message.as_blob().unwrap_or_default());
            let answer = answer.and_then(|answer| Packed::of_result(&answer));
            if request.call.method != "feed" {
                return Response::Now(answer);
            }
            // the subscribers on this thread get their messages before the answer is written
            return Response::Later(Box::pin(async move {
                yield_now().await;
                answer
            }));
        }
        if request.call.method != "post" {
            return request.with_value(&message, |request| self.invoke(request));
        }
        let receiving = self.posts.clone().receive(request, message.as_blob());
        Response::Later(Box::pin(async move { Packed::of_result(&receiving.await?) }))
    }
}

impl Posts {
    /// Answers with the id of the post's stream once its letters are with their actor.
    async fn receive(self: Rc<Posts>, request: Request, blob: Option<Bytes>) -> Result<u32, CallError> {
        let post = blob.and_then(|blob| Post::read(&blob).ok());
        let mut post = post.ok_or_else(|| CallError::argument("comm.post", 1, "letters", "they are malformed"))?;
        let Some(stream) = post.stream else {
            // a process with the seed of its predecessor draws other ids
            let draw = || self.state.chance(|chance| chance.random::<u32>()) ^ self.state.incarnation as u32;
            return Ok(self.streams.borrow_mut().open(draw));
        };
        // The messages have the depth that a call would have. Only those for `comm` itself are deeper, so that a chain of them ends.
        let context = &request.call.context;
        let mut context = if post.actor == "comm" { context.nested(DEFAULT_DEADLINE)? } else { context.clone() };
        context.time_left = DEFAULT_DEADLINE;
        let origin = client_of(context.client(), &post.actor);
        // the sender learns in time that this node lives, and sends the post again
        let (end, busy) = (self.state.clock.after(request.call.context.time_left / 2), || {
            CallError::new(ErrorKind::Busy, "earlier messages wait for the actor")
        });
        while !self.state.budgets.has_room_in_inbox(origin) {
            if Instant::now() >= end {
                return Err(busy());
            }
            self.state.clock.sleep(ROOM_PAUSE).await;
        }
        let method = post.letters.first().map(|letter| letter.method.clone()).unwrap_or_default();
        let call = Call::new(Gid::local(), post.actor.clone(), method, Vec::new()).within(context);
        self.inbox.check(&call, &post.letters)?;
        if !self.streams.borrow_mut().take(&mut post) {
            return Err(CallError::new(ErrorKind::Stale, "this node does not know the stream of these messages"));
        }
        let (outcome, handed) = tokio::sync::oneshot::channel();
        self.inbox.add(Accepted::new(call, Some(post.letters), origin, (stream.into(), None)), None, outcome);
        // what becomes of each message is reported here
        timeout_at(end, handed).await.map(|_| stream).map_err(|_| busy())
    }
}

/// Reads the arguments of `comm.send(args, remote)`.
fn read_send(request: &Request, longest: Duration) -> Result<(NodeAddr, Call), CallError> {
    let (arguments, remote) = message_and_remote("comm.send", &request.call.arguments)?;
    let missing = || CallError::argument("comm.send", 2, "remote", "the remote has no node");
    let node = remote.node.ok_or_else(missing)?;
    let mut context = request.origin().nested()?;
    let stated = request.call.arguments.get(2).and_then(|options| options.get("deadline")?.as_f64());
    if let Some(time) = stated.and_then(|milliseconds| Duration::try_from_secs_f64(milliseconds / 1e3).ok()) {
        context.time_left = time.min(if request.origin().has_deadline() { context.time_left } else { longest });
    }
    Ok((node, Call::new(remote.gid, remote.service, remote.method, arguments).within(context)))
}
