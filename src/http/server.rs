//! The HTTP server: each request becomes a [`Call`], and each reply a response.
//!
//! ```text
//! POST /GID/SERVICE/METHOD  [argument, …]  -> 200  [error, value]
//! POST /SERVICE/METHOD                     -> the same on `local`
//! PUT                                      -> the same as POST; nodes send it, as those of the JavaScript reference do
//! GET /local/membership/events             -> 200  server-sent events, see `streams/`
//! GET /GID/topics/subscribe, /GID/maps/watch  the same
//! GET /local/comm/calls                    -> 101  a link of another node, or a tunnel, see `link/`
//! GET /healthz, GET /readyz                -> 200  or 503, see `health.rs`
//! GET /metrics                             -> 200  figures for monitoring, see `metrics/`
//! GET /                                    -> 200  a page for browsers, see `dashboard/`
//! anything else                            -> 4xx  [error, null]
//! ```
//!
//! A body in the wire's typed form is answered in that form, and a plain JSON array or an empty body in plain JSON. A failed
//! call is answered with status 200, because its callers are programs that read the pair. Other statuses mean that there was
//! no call.
//!
//! Before that, `hosts.rs` refuses what a web page could send, and `owner.rs` and `gate.rs` decide who may call the node.
//!
//! The node's own server passes requests here without an `App` of actix-web, whose routes and data they do not need. Requests that come
//! to an application's server pass through `hosted.rs`.

use std::{convert::Infallible, future::poll_fn, rc::Rc, sync::atomic::Ordering, task::Poll};

use actix_http::Request;
use actix_service::{ServiceFactory, fn_service};
use actix_web::{
    HttpResponse,
    dev::Payload,
    http::{
        Method, StatusCode, Uri,
        header::{ALLOW, HeaderValue},
    },
};
use chinwag_actors::{handle::NodeHandle, request::Response};
use chinwag_protocol::{
    auth::BodyHasher,
    call::{Call, CallError, ErrorKind, Performed as Ran, Reply, Rights},
    identity::NodeAddr,
    lifecycle::Phase,
    wire::{Form, Limits},
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};

use super::{
    accepted::RequestGuard,
    gate::{Admitted, Unauthorized},
    health,
    hosts::{from_browser, is_of_another_site},
    identity::check_sender,
    kept::keeper,
    link::{CALLS, ServedSocket},
    pages,
    reading::{self, Asked, call_of, read},
    request::Head,
    response::{perform, refuse, respond},
    served::{Sent, Serve, Served},
    slow::Charge,
    state::ServerState,
    stated::Stated,
    streams::{self, Source},
    version,
};

/// [`serve`] in a box, because each connection has room for a future of the service even while it has no request.
const SERVE: Serve = |request, served| Box::pin(serve(request, served));

/// Returns the service that answers the requests to a node's own server. Without a node, each is answered with status 500.
pub(crate) fn service(
    served: Option<Rc<Served>>,
) -> impl ServiceFactory<Request, Config = (), Response = Sent, Error = Infallible, InitError = ()> + 'static {
    fn_service(move |request| -> LocalBoxFuture<'static, Result<Sent, Infallible>> {
        match served.clone() {
            Some(served) => SERVE(request, served),
            None => Box::pin(async { Ok(Sent::internal_server_error()) }),
        }
    })
}

/// Answers one request.
pub(super) async fn serve(request: Request, served: Rc<Served>) -> Result<Sent, Infallible> {
    let mut request = Cleared(request);
    let body = request.0.take_payload();
    let origin = served.state.hosts.origins.of(Head::from(&request.0));
    if !Head::from(&request.0).is_call("") {
        let mut response = Box::pin(answer_other(Head::from(&request.0), body, None, &served)).await;
        pages::share(origin, response.headers_mut());
        return Ok(response.into());
    }
    let mut response = match answer_call(Head::from(&request.0), body, "", &served).await {
        Answer::Now(response) => response,
        Answer::Refusal(response) => response.await,
        Answer::Later(reply, performed) => {
            // the call may take long, and does not need the head
            request.clear();
            performed.respond(reply.await, Head::from(&request.0), &served)
        }
    };
    pages::share(origin, response.headers_mut());
    Ok(response.into())
}

/// A request that is cleared when it has been answered, or when nobody waits for its answer any more.
///
/// actix-http keeps up to 128 heads of requests for reuse, each with the buffer in which it arrived. The buffer can have 128 kB if a body
/// followed.
struct Cleared(Request);

impl Cleared {
    /// Clears the head, and keeps its allocations for the next request.
    fn clear(&mut self) {
        self.0.headers_mut().clear();
        *self.0.uri_mut() = Uri::default();
    }
}

impl Drop for Cleared {
    fn drop(&mut self) {
        self.clear();
    }
}

/// The answer to a request that makes a call.
pub(super) enum Answer {
    /// It is there.
    Now(HttpResponse),
    /// The call takes a while.
    Later(LocalBoxFuture<'static, Reply>, Performed),
    /// The sender may not call the node, and still has to send its body.
    Refusal(LocalBoxFuture<'static, HttpResponse>),
}

/// Runs the call that a request makes. `prefix` is in front of its path in an application's server.
///
/// Little is awaited here, so that the future is small.
pub(super) async fn answer_call(request: Head<'_>, body: Payload, prefix: &str, served: &Served) -> Answer {
    let Served { node, state, .. } = served;
    let under_way = state.under_way.begin();
    let asking = request.begin();
    let (admitted, mut call) = match enter(request, prefix, node, state) {
        Ok(entered) => entered,
        Err(NoCall::Refused(response)) => return Answer::Now(*response),
        Err(NoCall::Unauthorized(refused)) => {
            return Answer::Refusal(refuse_unauthorized(*refused, body, state, asking));
        }
    };
    let Asked { form, large, charge } = match read(&mut call, &admitted, body, state).await {
        Ok(asked) => asked,
        Err(refusal) => return Answer::Now(refusal.response(request)),
    };
    if let Some(asking) = &asking {
        asking.complete();
    }
    if let Err(refused) = check_arrived(request, &call, node, form) {
        return Answer::Now(*refused);
    }
    let limits = call.limits_of_request(&state.limits);
    let performed = Performed { keeper: keeper(&call), form, limits, large, _held: (under_way, asking, charge) };
    match perform(&served.crossing, call) {
        Response::Now(reply) => {
            // The answers to requests that arrived together leave together. A client on this machine is then woken once for several
            // of them, which otherwise takes a tenth of the server's time.
            pass_the_thread().await;
            Answer::Now(performed.respond(reply, request, served))
        }
        Response::Later(reply) => Answer::Later(reply, performed),
    }
}

/// Waits until the thread has turned to everything that is ready now: tasks run in the order in which they are woken.
fn pass_the_thread() -> impl Future<Output = ()> {
    let mut has_passed = false;
    poll_fn(move |task| {
        if std::mem::replace(&mut has_passed, true) {
            return Poll::Ready(());
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
}

/// Why a request makes no call.
enum NoCall {
    Refused(Box<HttpResponse>),
    Unauthorized(Box<Unauthorized>),
}

/// Reads the call that the head of a request makes, and what its sender may do. What the head states is dropped before the body arrives,
/// so it takes no room in the future of the call.
fn enter(request: Head<'_>, prefix: &str, node: &NodeHandle, state: &ServerState) -> Result<(Admitted, Call), NoCall> {
    let stated = Stated::of(request.headers());
    if let Some(refusal) = refuse_at_once(request, &stated, node, state) {
        return Err(NoCall::Refused(Box::new(refusal)));
    }
    let admitted = state.gate.check(request, &stated, prefix);
    let mut admitted = admitted.map_err(|refused| NoCall::Unauthorized(Box::new(refused)))?;
    if state.hosts.origins.of(request).is_some() {
        admitted.rights = admitted.rights.and(Rights::CALL);
    }
    let call = call_of(request, &stated, prefix, &admitted, node, state);
    let call = call.map_err(|refusal| NoCall::Refused(Box::new(refusal.response(request))))?;
    Ok((admitted, call))
}

/// Checks a call whose arguments have arrived.
fn check_arrived(request: Head<'_>, call: &Call, node: &NodeHandle, form: Form) -> Result<(), Box<HttpResponse>> {
    // the node may have been told to stop while the body arrived
    node.check_admits(call).map_err(|error| refuse(StatusCode::SERVICE_UNAVAILABLE, error, form))?;
    if let Some(identity) = request.identity() {
        let refused = |why| refuse(StatusCode::FORBIDDEN, CallError::new(ErrorKind::BadCall, why), form);
        check_sender(identity, call).map_err(refused)?;
    }
    Ok(())
}

/// What is needed to answer a call that is run.
pub(super) struct Performed {
    /// The peer that keeps the connection open.
    keeper: Option<NodeAddr>,
    form: Form,
    limits: Limits,
    /// Whether the request's body was large. The connection is then closed after the answer.
    large: bool,
    /// Dropped when the call is answered.
    _held: (chinwag_actors::work::WorkToken, Option<RequestGuard>, Option<Charge>),
}

/// Marks the response to a call on a group or a service that the node does not have.
pub(super) struct Unrouted;

impl Performed {
    /// Answers the request of the call.
    pub(super) fn respond(self, reply: Reply, request: Head<'_>, served: &Served) -> HttpResponse {
        // a client that keeps its connection has to ask the load balancer again before this node ends
        let sends_away = self.keeper.is_none() && served.node.phase() == Phase::Draining;
        if let Some(peer) = self.keeper
            && reply.is_ok()
            && let Some(connection) = request.connection()
        {
            connection.keeper().keep_for(&served.node, peer);
        }
        let is_unknown = |why: &CallError| matches!(why.kind, ErrorKind::UnknownGroup | ErrorKind::UnknownService);
        let is_unrouted = reply.as_ref().is_err_and(|why| is_unknown(why) && why.performed() == Ran::No);
        let mut response = respond(StatusCode::OK, reply, self.form, &self.limits);
        if is_unrouted {
            response.extensions_mut().insert(Unrouted);
        }
        if sends_away || self.large {
            response.head_mut().set_connection_type(actix_web::http::ConnectionType::Close);
        }
        response
    }
}

/// Refuses a request that no part of the node answers, whatever it asks for.
fn refuse_at_once(
    request: Head<'_>,
    stated: &Stated<'_>,
    node: &NodeHandle,
    state: &ServerState,
) -> Option<HttpResponse> {
    // this comes first, because a browser sends these requests for pages that know nothing of the node
    if let Some((status, error)) = from_browser(request, stated, &state.hosts, node.addr()) {
        return Some(refuse(status, error, Form::Plain));
    }
    if let Err(error) = state.gate.check_owner(request, stated) {
        let status =
            if error.kind == ErrorKind::Busy { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::FORBIDDEN };
        return Some(refuse(status, error, request.form()));
    }
    if state.closed.load(Ordering::Acquire) {
        let error = CallError::stopping("the node is stopping");
        return Some(refuse(StatusCode::SERVICE_UNAVAILABLE, error, request.form()));
    }
    let other_version = version::check_caller(stated.version.first).err()?;
    Some(refuse(StatusCode::UPGRADE_REQUIRED, other_version, request.form()))
}

/// Answers a request that is no call. `prefix` is `None` on the node's own server.
pub(super) async fn answer_other(
    request: Head<'_>,
    body: Payload,
    prefix: Option<&str>,
    served: &Rc<Served>,
) -> HttpResponse {
    let Served { node, state, .. } = &**served;
    let _under_way = state.under_way.begin();
    let asking = request.begin();
    // an application has pages of its own for this
    if prefix.is_none()
        && let Some(response) = health::answer(request, node).await
    {
        return response;
    }
    let prefix = prefix.unwrap_or_default();
    let stated = Stated::of(request.headers());
    let path = if request.is_read() { request.path().strip_prefix(prefix) } else { None };
    let source = path.and_then(Source::of);
    let is_of_page = state.hosts.origins.of(request).is_some();
    if let Some(response) = is_of_page.then(|| pages::preflight(request)).flatten() {
        return response;
    }
    match refuse_at_once(request, &stated, node, state) {
        Some(refusal) if source.is_some() && refusal.status() == StatusCode::SERVICE_UNAVAILABLE => {
            return streams::refuse(request, CallError::stopping("the node is stopping"));
        }
        Some(refusal) => return refusal,
        // a page that the node has served itself can have an admitted origin, too
        None if is_of_page && source.is_none() && is_of_another_site(&stated, stated.host.lossy().as_deref()) => {
            let error =
                CallError::new(ErrorKind::BadCall, "a page of another site may only make calls and read streams");
            return refuse(StatusCode::FORBIDDEN, error, Form::Plain);
        }
        None => {}
    }
    #[cfg(feature = "metrics")]
    if let Some(response) = super::metrics::answer(request, prefix, node, &state.gate).await {
        return response;
    }
    #[cfg(feature = "dashboard")]
    let mut body = body;
    #[cfg(feature = "dashboard")]
    if let Some(response) = super::dashboard::answer(request, &mut body, prefix, node, &state.gate, &state.limits).await
    {
        return response;
    }
    if path == Some(CALLS) && request.method() == Method::GET {
        return match ServedSocket::open(request, &stated, served, SERVE, asking) {
            Ok((socket, head)) => socket.respond(head, body, state),
            Err(refusal) => *refusal,
        };
    }
    let admitted = match state.gate.check(request, &stated, prefix) {
        Ok(admitted) => admitted,
        Err(refused) => return refuse_unauthorized(refused, body, state, asking).await,
    };
    let Some(source) = source else { return not_allowed(request, prefix) };
    if let Err(refused) = state.gate.admit(&admitted, BodyHasher::default().finish()) {
        return refused.response(Form::Plain);
    }
    // nothing follows the stream
    if let Some(asking) = &asking {
        asking.complete();
    }
    streams::answer(source, request, &admitted, node, state, asking).await
}

/// Returns the WebSocket that a request to the node's own server opens, or its refusal. [`serve`] answers any other request.
pub(super) fn link_of(
    request: Head<'_>,
    served: &Rc<Served>,
) -> Result<(ServedSocket, actix_http::Response<()>), Option<Box<HttpResponse>>> {
    let stated = Stated::of(request.headers());
    let is_link = request.method() == Method::GET && request.path() == CALLS;
    let is_of_page = served.state.hosts.origins.of(request).is_some();
    if !is_link || is_of_page {
        return Err(None);
    }
    if let Some(refusal) = refuse_at_once(request, &stated, &served.node, &served.state) {
        return Err(Some(Box::new(refusal)));
    }
    ServedSocket::open(request, &stated, served, SERVE, request.begin()).map_err(Some)
}

/// Refuses the method of a request, and names those that its path allows.
fn not_allowed(request: Head<'_>, prefix: &str) -> HttpResponse {
    let allowed = match request.path().strip_prefix(prefix).unwrap_or_default() {
        // without a dashboard, or in an application's server, nothing is there
        "" | "/" | "/healthz" | "/readyz" | "/metrics" if request.is_read() => "",
        "" | "/" | "/healthz" | "/readyz" | "/metrics" => "GET, HEAD",
        CALLS => "GET, POST, PUT",
        path if Source::of(path).is_some() => "GET, HEAD, POST, PUT",
        _ => "POST, PUT",
    };
    let message = format!(
        "Method {} not allowed: a call is PUT {prefix}/GID/SERVICE/METHOD, or better POST, which proxies do not repeat",
        request.method()
    );
    let mut response = refuse(StatusCode::METHOD_NOT_ALLOWED, CallError::new(ErrorKind::BadCall, message), Form::Plain);
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

/// Refuses a request whose sender may not call the node. `asking` is held while the body arrives.
fn refuse_unauthorized(
    refused: Unauthorized,
    body: Payload,
    state: &ServerState,
    asking: Option<RequestGuard>,
) -> LocalBoxFuture<'static, HttpResponse> {
    Box::pin(refused.answer(body, state.limits.bytes, reading::BODY_TIMEOUT).inspect(move |_| drop(asking)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_future_of_a_call_is_as_small_as_what_allocators_hand_out_fast() {
        fn size<F: Future>(_: impl Fn(Request, Rc<Served>) -> F) -> usize {
            size_of::<F>()
        }
        // the longest that glibc keeps in the cache of a thread
        assert!(size(serve) <= 1_032, "{} bytes", size(serve));
    }
}
