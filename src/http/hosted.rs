//! Requests that come to a node through an application's server.

use std::{
    cell::{Cell, OnceCell},
    rc::Rc,
    sync::Arc,
};

use actix_web::{
    HttpMessage as _, HttpRequest, HttpResponse,
    dev::{ServiceFactory, ServiceRequest, ServiceResponse, fn_service},
    guard::{Guard, fn_guard},
    http::{Method, StatusCode},
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    wire::Form,
};

use super::{
    kept::Connection,
    link::CALLS,
    pages,
    reading::is_path_of_call,
    request::Head,
    response::refuse,
    served::Served,
    server::{Answer, Unrouted, answer_call, answer_other},
    state::ServerState,
    streams::Source,
};
use crate::tls::Tls;

/// The place of a node in an application's server.
#[derive(Clone, Debug)]
pub(crate) struct MountPoint {
    /// The path in front of the paths of calls, or an empty text.
    pub prefix: String,
    /// Whether other machines may call the node.
    pub open: bool,
    /// How the node reads the certificates of clients, which then need one.
    pub tls: Option<Tls>,
}

/// The node that was mounted last in an application, as data of the application.
#[derive(Clone)]
pub(crate) struct LastMounted(pub NodeAddr, pub Arc<ServerState>);

/// What a worker of the application needs to answer the requests for a node.
struct Hosted {
    served: Rc<Served>,
    mount_point: MountPoint,
    /// Whether the application has mounted another node at the same address since. It is known with the first request.
    replaced: OnceCell<bool>,
    /// Whether the log says that the node gets requests that may be for the application.
    collides: Cell<bool>,
}

/// Returns the service that answers a node's requests in an application.
pub(crate) fn service(
    served: Served,
    mount_point: MountPoint,
) -> impl ServiceFactory<ServiceRequest, Config = (), Response = ServiceResponse, Error = actix_web::Error, InitError = ()>
+ Clone
+ 'static {
    let served = Rc::new(served);
    let hosted = Rc::new(Hosted { served, mount_point, replaced: OnceCell::new(), collides: Cell::new(false) });
    fn_service(move |request| serve(request, hosted.clone()))
}

/// Matches the requests that members and tools make of the node's own services. A default service of the application would hide these.
pub(crate) fn of_members(state: Arc<ServerState>) -> impl Guard {
    const SERVICES: [&str; 6] = ["comm", "gossip", "groups", "membership", "routes", "status"];
    fn_guard(move |request| {
        let head = request.head();
        let service = head.uri.path().split('/').nth(2).unwrap_or_default();
        let is_call = matches!(head.method, Method::POST | Method::PUT) && SERVICES.contains(&service);
        let is_last = request.app_data::<LastMounted>().is_some_and(|last| Arc::ptr_eq(&last.1, &state));
        is_last && (is_call || head.uri.path() == CALLS)
    })
}

/// Answers one request. The application's middleware may read the request afterwards, so it is not cleared.
async fn serve(mut request: ServiceRequest, hosted: Rc<Hosted>) -> Result<ServiceResponse, actix_web::Error> {
    let Hosted { served, mount_point, .. } = &*hosted;
    let is_call = Head::from(&request).is_call(&mount_point.prefix);
    // without a prefix, the node also gets each `POST` to a page that the application does not have
    let may_be_astray = mount_point.prefix.is_empty() && request.method() == Method::POST;
    let is_for_node = is_call && (!may_be_astray || is_path_of_call(request.path()));
    let is_preflight =
        request.method() == Method::OPTIONS && served.state.hosts.origins.of(Head::from(&request)).is_some();
    if mount_point.prefix.is_empty()
        && !is_for_node
        && !is_preflight
        && request.path() != CALLS
        && Source::of(request.path()).is_none()
    {
        // the application has no such page
        return Ok(request.into_response(HttpResponse::NotFound().finish()));
    }
    let is_known = || Head::from(&request).identity().is_some();
    let mut response = match request.peer_addr() {
        _ if mount_point.tls.is_some() && !is_known() => {
            let message = "this node answers only clients with a certificate of its cluster (if there was one, the application's \
                           server lacks Node::on_connect)";
            refuse(StatusCode::FORBIDDEN, CallError::new(ErrorKind::BadCall, message), Form::Plain)
        }
        Some(peer) if !mount_point.open && !peer.ip().to_canonical().is_loopback() => {
            let message = format!(
                "{} is not this machine, and this node answers no other: anyone who reaches it could run calls \
                 (a secret or TLS protects it, and Builder::insecure allows everybody)",
                peer.ip()
            );
            refuse(StatusCode::FORBIDDEN, CallError::new(ErrorKind::BadCall, message), Form::Plain)
        }
        _ if hosted.is_replaced(&request) => {
            let error = CallError::new(ErrorKind::BadCall, replaced(served.node.addr()));
            refuse(StatusCode::CONFLICT, error, Form::Plain)
        }
        _ => {
            let body = request.take_payload();
            let head = Head::from(&request);
            let prefix = mount_point.prefix.as_str();
            if is_call {
                match answer_call(head, body, prefix, served).await {
                    Answer::Now(response) => response,
                    Answer::Refusal(response) => response.await,
                    Answer::Later(reply, performed) => performed.respond(reply.await, head, served),
                }
            } else {
                let response = Box::pin(answer_other(head, body, Some(prefix), served)).await;
                if response.status() == StatusCode::METHOD_NOT_ALLOWED {
                    hosted.warn_of_collision(&request);
                }
                response
            }
        }
    };
    if may_be_astray && response.extensions().contains::<Unrouted>() {
        *response.status_mut() = StatusCode::NOT_FOUND;
    }
    pages::share(served.state.hosts.origins.of(Head::from(&request)), response.headers_mut());
    Ok(request.into_response(response))
}

impl Hosted {
    /// Whether the application has mounted another node at the same address after this one. The address is the identity of a
    /// node, so members would take the two for one.
    fn is_replaced(&self, request: &ServiceRequest) -> bool {
        *self.replaced.get_or_init(|| {
            let Served { node, state, .. } = &*self.served;
            let last = request.app_data::<LastMounted>();
            let is_replaced =
                last.is_some_and(|LastMounted(other, of)| other.is_same_node(node.addr()) && !Arc::ptr_eq(of, state));
            if is_replaced {
                log::error!(target: "chinwag::http", "{}", replaced(node.addr()));
            }
            is_replaced
        })
    }

    /// Logs once that a request came to the node that no client of a node makes. It may be for a route of the application.
    fn warn_of_collision(&self, request: &ServiceRequest) {
        if !self.collides.replace(true) {
            let method = request.method();
            let path = request.path();
            let prefix = &self.mount_point.prefix;
            log::warn!(
                target: "chinwag::http",
                "{method} {path} came to the node {}, which answers everything under {prefix}; if it is a route of the application, mount the \
                 node under a prefix of its own",
                self.served.node.addr()
            );
        }
    }
}

fn replaced(node: &NodeAddr) -> String {
    format!(
        "the application has mounted two nodes at {}, and the last one answers; each node needs a port of its own",
        node.authority()
    )
}

/// Ends the connection of a request within 30 s after the client's network is gone, so that its response is dropped. Call it in a handler
/// that streams events or [tracks](crate::Topic::track) its client. The node's own streams do the same. A client that only reads slowly
/// stays connected.
///
/// Returns false if that is not possible: the server lacks [`Node::on_connect`](crate::Node::on_connect), or the system is no Unix. Systems
/// other than Linux take longer while data is under way, and so does Linux before 6.15 if the client had stopped reading.
///
/// ```
/// use actix_web::{HttpRequest, HttpResponse};
/// async fn events(request: HttpRequest) -> HttpResponse {
///     chinwag::watch_client(&request);
///     HttpResponse::Ok().content_type("text/event-stream").finish()
/// }
/// ```
pub fn watch_client(request: &HttpRequest) -> bool {
    request.conn_data::<Connection>().is_some_and(|connection| connection.watch(request.peer_addr(), || true))
}
