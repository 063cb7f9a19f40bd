//! Answers whatever watches a node from outside, such as a service manager or a load balancer.
//!
//! ```text
//! GET /healthz  -> 200 while the node's actors answer, or else 503
//! GET /readyz   -> 200 while the node can also be sent calls, or else 503
//! ```
//!
//! Watchers know a node by addresses that it does not know itself, and have no secret. These requests are therefore answered whatever
//! their `Host` and their signature are, and the answer says nothing else. An application that hosts a node says it in its own way, with
//! [`NodeHandle::health`].

use actix_web::HttpResponse;
use chinwag_actors::handle::NodeHandle;

use super::request::Head;

/// Answers a request if it asks for the health of the node.
pub(super) async fn answer(request: Head<'_>, node: &NodeHandle) -> Option<HttpResponse> {
    if !request.is_read() {
        return None;
    }
    let is_well = match request.path() {
        "/healthz" => node.health().await.alive,
        "/readyz" => node.health().await.is_ready(),
        _ => return None,
    };
    let mut response = if is_well { HttpResponse::Ok() } else { HttpResponse::ServiceUnavailable() };
    Some(response.content_type("text/plain").body(if is_well { "ok\n" } else { "no\n" }))
}
