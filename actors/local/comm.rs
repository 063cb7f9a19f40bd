//! `local.comm`: calls on other nodes, and one-way messages from them.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `send(args, {node, service, method[, gid]}[, {deadline}])` | the answer of the called method; a rumor, which has no deadline, can give it more milliseconds than 5,000 | its error |
//! | `post(letters)` | used between chinwag nodes, see [`stream`](chinwag_protocol::stream) | |
//! | `drain` | used between chinwag nodes, see `node/draining.rs` | |
//! | `relay`, `deliver` | used between chinwag nodes, see [`tree`](chinwag_protocol::tree) | |
//! | `feed`, `merge`, `compare` | used between chinwag nodes, see [`topics`](chinwag_protocol::topics) and [`values`](chinwag_protocol::values) | |
//! | `monitor`, `down` | used between chinwag nodes, see [`monitor`](chinwag_protocol::monitor) | |
//! | `keys` | used between chinwag nodes, see [`keys`](chinwag_protocol::keys) | |

use std::{rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallError},
    envelope,
    identity::NodeAddr,
    packed::Packed,
};
use tokio::task::yield_now;

use super::{
    drains,
    posts::Posts,
    relay::{self, Relay},
    sharing::{self, Sharing},
};
use crate::{
    dispatch::inbox::Inbox,
    outbound::{keys, peer_calls::PeerCalls},
    request::{Invoke, Request, Response, arguments::message_and_remote, value},
    wiring::{caller::Caller, node_wiring::NodeWiring, state::NodeState},
};

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 11] =
    ["compare", "deliver", "down", "drain", "feed", "keys", "merge", "monitor", "post", "relay", "send"];

struct CommService {
    peer_calls: Rc<PeerCalls>,
    posts: Rc<Posts>,
    relay: Relay,
    sharing: Sharing,
}

/// Returns the service.
pub(crate) fn service(
    state: Rc<NodeState>,
    wiring: Arc<NodeWiring>,
    peer_calls: Rc<PeerCalls>,
    inbox: Rc<Inbox>,
) -> Rc<dyn Invoke> {
    let sharing = Sharing { state: state.clone(), wiring };
    Rc::new(CommService { peer_calls, sharing, relay: Relay::default(), posts: Rc::new(Posts { state, inbox }) })
}

impl Invoke for CommService {
    fn invoke(&self, request: Request) -> Response {
        let blob = || request.call.arguments.first().and_then(Packed::blob_of_value);
        if sharing::METHODS.contains(&request.call.method.as_str()) {
            return Response::Now(
                self.sharing.answer(&request.call.method, &blob().unwrap_or_default()).and_then(value),
            );
        }
        if request.call.method == "drain" {
            return Response::Later(Box::pin(drains::acknowledge(
                self.sharing.wiring.clone(),
                blob().unwrap_or_default(),
            )));
        }
        if request.call.method == "keys" {
            let answering = answer_about_keys(self.sharing.wiring.clone(), blob().unwrap_or_default());
            return Response::Later(Box::pin(async move { value(answering.await?) }));
        }
        if matches!(request.call.method.as_str(), "relay" | "deliver") {
            let caller = Caller::new(self.sharing.wiring.clone()).on_behalf_of(request.origin());
            return Response::Later(match request.call.method.as_str() {
                "relay" => Box::pin(self.relay.clone().answer(caller, request.call.arguments)),
                _ => Box::pin(relay::deliver(caller, request.call.arguments)),
            });
        }
        if request.call.method == "post" {
            let blob = blob();
            return self.receive_post(request, blob).map(|answer| value(answer?));
        }
        let sent = read_send(&request, self.sharing.state.settings.longest_deadline)
            .map(|(to, call)| self.peer_calls.send(&to, call));
        match sent {
            Ok(reply) => Response::Later(reply),
            Err(why) => Response::Now(Err(why)),
        }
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
        if request.call.method == "keys" {
            let answering = answer_about_keys(self.sharing.wiring.clone(), message.as_blob().unwrap_or_default());
            return Response::Later(Box::pin(async move { Packed::of_result(&answering.await?) }));
        }
        if request.call.method != "post" {
            return request.with_value(&message, |request| self.invoke(request));
        }
        self.receive_post(request, message.as_blob()).map(|answer| Packed::of_result(&answer?))
    }
}

impl CommService {
    fn receive_post(&self, request: Request, blob: Option<Bytes>) -> Response<String> {
        self.posts.receive(request.call.context, blob).unwrap_or_else(|why| Response::Now(Err(why)))
    }
}

async fn answer_about_keys(wiring: Arc<NodeWiring>, request: Bytes) -> Result<String, CallError> {
    let (gid, from, batch) = envelope::open(&request)?;
    Ok(envelope::write_answer(&keys::answer(&wiring, &gid, from, batch).await?))
}

/// Reads the arguments of `comm.send(args, remote)`.
fn read_send(request: &Request, longest: Duration) -> Result<(NodeAddr, Call), CallError> {
    let (arguments, remote) = message_and_remote("comm.send", &request.call.arguments)?;
    let missing = || CallError::argument("comm.send", 2, "remote", "the remote has no node");
    let node = remote.node.ok_or_else(missing)?;
    let mut context = request.origin().nested()?;
    let stated = request.call.arguments.get(2).and_then(|options| options.get("deadline"));
    if let Some(stated) = stated.filter(|stated| !stated.is_nullish()) {
        let time = stated.as_f64().filter(|time| *time > 0.0).map(|time| Duration::from_secs_f64(time.min(1e9) / 1e3));
        let why = "deadline: expected a number of milliseconds above 0";
        let time = time.ok_or_else(|| CallError::argument("comm.send", 3, "options", why))?;
        context.time_left = time.min(if request.origin().has_deadline() { context.time_left } else { longest });
    }
    Ok((node, Call::new(remote.gid, remote.service, remote.method, arguments).within(context)))
}
