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
    identity::NodeAddr,
    packed::Packed,
};

use super::{
    drains,
    posts::Posts,
    relay::{self, Relay},
};
use crate::{
    dispatch::inbox::Inbox,
    outbound::peer_calls::PeerCalls,
    request::{Invoke, Request, Response, arguments::message_and_remote, value},
    wiring::{caller::Caller, features::Features, node_wiring::NodeWiring, state::NodeState},
};

/// The methods that peers can call, without those of features.
const OWN_METHODS: [&str; 5] = ["deliver", "drain", "post", "relay", "send"];

/// Returns all methods of a node's service.
pub(crate) fn methods(features: &Features<NodeWiring>) -> Vec<&'static str> {
    let mut methods = Vec::from_iter(features.iter().flat_map(|feature| feature.methods()).copied().chain(OWN_METHODS));
    methods.sort_unstable();
    methods
}

struct CommService {
    peer_calls: Rc<PeerCalls>,
    posts: Rc<Posts>,
    relay: Relay,
    state: Rc<NodeState>,
    wiring: Arc<NodeWiring>,
}

/// Returns the service.
pub(crate) fn service(
    state: Rc<NodeState>,
    wiring: Arc<NodeWiring>,
    peer_calls: Rc<PeerCalls>,
    inbox: Rc<Inbox>,
) -> Rc<dyn Invoke> {
    let posts = Rc::new(Posts { state: state.clone(), inbox });
    Rc::new(CommService { peer_calls, posts, relay: Relay::default(), state, wiring })
}

impl Invoke for CommService {
    fn invoke(&self, request: Request) -> Response {
        let blob = || request.call.arguments.first().and_then(Packed::blob_of_value);
        if let Some(answer) = self.answer_member(&request, blob) {
            return answer.map(|answer| value(answer?));
        }
        let caller = || Caller::new(self.wiring.clone()).on_behalf_of(request.origin());
        match request.call.method.as_str() {
            "drain" => Response::Later(Box::pin(drains::acknowledge(self.wiring.clone(), blob().unwrap_or_default()))),
            "relay" => Response::Later(Box::pin(self.relay.clone().answer(caller(), request.call.arguments))),
            "deliver" => Response::Later(Box::pin(relay::deliver(caller(), request.call.arguments))),
            _ => match read_send(&request, self.state.settings.longest_deadline) {
                Ok((to, call)) => Response::Later(self.peer_calls.send(&to, call)),
                Err(why) => Response::Now(Err(why)),
            },
        }
    }

    fn invoke_packed(&self, request: Request, message: Packed) -> Response<Packed> {
        match self.answer_member(&request, || message.as_blob()) {
            Some(answer) => answer.map(|answer| Packed::of_result(&answer?)),
            None => request.with_value(&message, |request| self.invoke(request)),
        }
    }
}

impl CommService {
    /// Answers a post or the request of a feature, whose bytes `blob` returns. Returns `None` for any other method.
    fn answer_member(&self, request: &Request, blob: impl FnOnce() -> Option<Bytes>) -> Option<Response<String>> {
        let method = request.call.method.as_str();
        if method == "post" {
            let received = self.posts.receive(request.call.context.clone(), blob());
            return Some(received.unwrap_or_else(|why| Response::Now(Err(why))));
        }
        let feature = self.wiring.features.iter().find(|feature| feature.methods().contains(&method))?;
        Some(feature.answer(&self.state, &self.wiring, method, blob().unwrap_or_default()))
    }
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
