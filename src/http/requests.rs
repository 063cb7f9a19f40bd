//! Calls as plain HTTP requests: to reference nodes, and at a first or rare contact.
//!
//! The bounds of awc are switched off: its connection limit spans all hosts, and its timer stops at the head of the answer. Instead, the
//! actor that sends the calls bounds those to each peer, and the call's deadline bounds the whole exchange. awc closes the idle connections
//! to a peer only when that peer is called again, so its client is dropped after a while, with its idle connections.
//!
//! If a server says when it closes an idle connection (`Keep-Alive: timeout=5`, as Node.js does), the connection is not used in the last
//! second before that. If the server closes it while a request is being sent, a call that is [repeatable](Call::is_repeatable) is sent
//! again, once, over a fresh connection. Any other call is `Interrupted`, because it may have been run.
//!
//! With a secret, each connection is an encrypted tunnel (`link/tunnel/`).

use std::{cell::RefCell, io, rc::Rc, time::Duration};

use actix_web::{
    error::ParseError,
    http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderMap, HeaderValue},
    web::Bytes,
};
use awc::{
    FrozenClientRequest,
    error::{ConnectError, FreezeRequestError, SendRequestError},
};
use chinwag_actors::task;
use chinwag_protocol::{
    call::{Call, CallError, ErrorCode, ErrorKind, MAX_DEADLINE, Reply, Rights, reply_from_pair},
    identity::NodeAddr,
    value::{Value, memory_bytes},
    wire::{self, Limits},
};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tokio::time::{Instant, timeout_at};

use super::{
    DEADLINE, DEPTH, JSON, REQUEST, RIGHTS, TRACE, TRACE_STATE,
    answers::{AnswerBytes, PeerBounds},
    connection::{Exchange, NotAdmitted},
    dialer::Dialer,
    identity::{Identity, check_answerer},
    response::LARGE,
    slow::{Charge, SlowClients},
    version::{self, THIS_VERSION, VERSION},
};

/// How long an unused connection is kept. Shorter than the server's [`KEEP_ALIVE`](super::state::KEEP_ALIVE).
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a pool of connections is used, from its first call on. With 30 s, a peer that is called all the time gets a new
/// connection twice a minute, and an unused connection is closed within a minute.
const POOL_LIFETIME: Duration = Duration::from_secs(30);

/// The characters that a path segment has only in percent-encoded form.
const SEGMENT: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'`')
    .add(b'{')
    .add(b'}')
    .add(b'/')
    .add(b'%')
    .add(b'\\')
    .add(b'^')
    .add(b'|')
    .add(b'[')
    .add(b']');

/// What each attempt of a call sends.
#[derive(Clone, Copy)]
struct PreparedRequest<'a> {
    head: &'a FrozenClientRequest,
    body: &'a Bytes,
}

/// Makes requests. Clones share their connections.
#[derive(Clone)]
pub(super) struct Requests {
    /// The client in use, or `None` if no peer has been called for a while.
    pool: Rc<RefCell<Option<awc::Client>>>,
    /// How long a client is used.
    pub life: Duration,
    pub bounds: Rc<PeerBounds>,
    pub dialer: Dialer,
}

impl Requests {
    pub(super) fn new(limits: Limits) -> Requests {
        let bounds = Rc::new(PeerBounds { memory: SlowClients::within(&limits), limits });
        Requests { pool: Rc::default(), life: POOL_LIFETIME, bounds, dialer: Dialer::default() }
    }

    /// Returns a client with connections of its own.
    pub(super) fn client(&self) -> awc::Client {
        let connector = awc::Connector::new().connector(self.dialer.clone()).limit(0).timeout(MAX_DEADLINE);
        let connector = connector.conn_keep_alive(IDLE_TIMEOUT).conn_lifetime(POOL_LIFETIME);
        awc::Client::builder().connector(connector).disable_timeout().disable_redirects().finish()
    }

    /// Returns what the paths of requests to a node begin with. A tunnel leads to the node itself.
    pub(super) fn prefix<'a>(&self, to: &'a NodeAddr) -> &'a str {
        if self.dialer.keys.is_some() { "" } else { to.prefix() }
    }

    /// Makes a call with this body. Also returns whether a chinwag node has answered it.
    pub(super) async fn call(&self, to: &NodeAddr, call: &Call, body: &Bytes, deadline: Instant) -> (Reply, bool) {
        let mut is_chinwag = false;
        let exchange = async {
            let head = self.head(to, call).map_err(|why| unreachable(to, &why))?;
            self.exchange(to, call, PreparedRequest { head: &head, body }, deadline, &mut is_chinwag).await
        };
        (timeout_at(deadline, exchange).await.unwrap_or_else(|_| Err(late(to, call))), is_chinwag)
    }

    fn head(&self, to: &NodeAddr, call: &Call) -> Result<FrozenClientRequest, FreezeRequestError> {
        let mut pool = self.pool.borrow_mut();
        let client = pool.get_or_insert_with(|| {
            let left = Rc::downgrade(&self.pool);
            let life = self.life;
            task::spawn(async move {
                tokio::time::sleep(life).await;
                // a transport that is gone has no pool
                if let Some(pool) = left.upgrade() {
                    pool.take();
                }
            });
            self.client()
        });
        let request = client
            .put(url(to, self.prefix(to), call))
            .insert_header((HOST, to.authority()))
            .insert_header((CONTENT_TYPE, JSON.clone()));
        request.insert_header((VERSION.clone(), THIS_VERSION.clone())).freeze()
    }

    /// Makes a call with this head. A repeatable call is made again if its connection had been idle and ended before any of the
    /// answer arrived.
    async fn exchange(
        &self,
        to: &NodeAddr,
        call: &Call,
        request: PreparedRequest<'_>,
        deadline: Instant,
        is_chinwag: &mut bool,
    ) -> Reply {
        let exchange = Exchange::over_any_connection(to);
        let reply = exchange.run(self.attempt(&exchange, to, call, request, deadline, is_chinwag)).await;
        match reply {
            Err(why) if exchange.is_unanswered_after_idle() && call.is_repeatable() => {
                let id = call.context.request.as_deref().unwrap_or("-");
                log::debug!(
                    target: "chinwag::http", request = id, peer:% = to, cause:% = why;
                    "{id}: {call} is sent again to {to}: {why}"
                );
                let again = Exchange::over_fresh_connection(to);
                again.run(self.attempt(&again, to, call, request, deadline, is_chinwag)).await
            }
            reply => reply,
        }
    }

    async fn attempt(
        &self,
        exchange: &Exchange,
        to: &NodeAddr,
        call: &Call,
        PreparedRequest { head, body }: PreparedRequest<'_>,
        deadline: Instant,
        is_chinwag: &mut bool,
    ) -> Reply {
        let sending = head.extra_headers(headers(call, deadline)).send_body(body.clone());
        let mut response = sending.await.map_err(|why| refused(to, &why))?;
        exchange.check_sent(to)?;
        version::check_answerer(to, response.headers().get(&VERSION))?;
        let status = response.status();
        if matches!(status.as_u16(), 502..=504) && !response.headers().contains_key(&VERSION) {
            return Err(CallError::of_proxy(to, status.as_u16(), status.canonical_reason().unwrap_or_default()));
        }
        *is_chinwag = status.is_success() && response.headers().contains_key(&VERSION);
        let announced = response.headers().get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        let answer = AnswerBytes::read(&mut response, announced, to, &self.bounds.of(call)).await?;
        exchange.complete(response.headers());
        let (error, value) = self.read(to, call, answer, exchange.identity().as_ref()).await.map_err(|mut error| {
            if !response.status().is_success() {
                error.message = format!("{} ({})", error.message, response.status());
            }
            error
        })?;
        // Such an object is not a group's errors by member but one error in plain form.
        let is_plain_error = body.starts_with(b"[") && error.get("message").and_then(Value::as_str).is_some();
        if is_plain_error || !response.status().is_success() && !error.is_nullish() {
            return Err(CallError::from_value(error));
        }
        reply_from_pair(error, value)
    }

    /// Returns the arguments of a call as bytes. A large request of gossip is charged to its peer, because no caller is charged for it.
    pub(super) fn body(&self, to: &NodeAddr, call: &Call) -> Result<(Bytes, Option<Charge>), CallError> {
        let body = wire::encode_arguments(&call.arguments, &call.limits_between_nodes(&self.bounds.limits))
            .map_err(|why| CallError::unwritten_arguments(format_args!("{call} of {to}"), &why))?;
        let bytes = if call.is_protocol() { body.len().max(memory_bytes(&call.arguments)) } else { 0 };
        let charge = (bytes > LARGE).then(|| self.bounds.charge(to));
        let busy =
            |_| CallError::new(ErrorKind::Busy, format!("this node has no room for another large request to {to}"));
        if let Some(charge) = &charge {
            charge.settle(bytes).map_err(busy)?;
        }
        Ok((body.into(), charge))
    }

    /// Reads the answer to a call.
    pub(super) async fn read(
        &self,
        to: &NodeAddr,
        call: &Call,
        answer: AnswerBytes,
        identity: Option<&Identity>,
    ) -> Result<(Value, Value), CallError> {
        let (error, value) = answer.decode(to, &self.bounds.of(call)).await?;
        if let Some(identity) = identity {
            check_answerer(identity, call, &value)
                .map_err(|why| CallError::new(ErrorKind::BadAnswer, format!("{to}: {why}")))?;
        }
        Ok((error, value))
    }
}

/// The URL of a call.
fn url(to: &NodeAddr, prefix: &str, call: &Call) -> String {
    let names = [call.gid.as_str(), &call.service, &call.method];
    let authority = to.authority();
    let length = authority.len() + prefix.len() + names.map(str::len).iter().sum::<usize>();
    let mut url = String::with_capacity(16 + length);
    url.push_str("http://");
    url.push_str(&authority);
    url.push_str(prefix);
    for name in names {
        url.push('/');
        url.extend(utf8_percent_encode(name, SEGMENT));
    }
    url
}

/// The headers that differ between the calls of one method.
fn headers(call: &Call, deadline: Instant) -> HeaderMap {
    let left = deadline.saturating_duration_since(Instant::now());
    let left = u64::try_from(left.as_millis()).unwrap_or(u64::MAX).max(1);
    let mut headers = HeaderMap::with_capacity(4);
    headers.insert(DEADLINE.clone(), HeaderValue::from(left));
    headers.insert(DEPTH.clone(), HeaderValue::from(call.context.depth));
    if let Some(id) = call.context.request.as_deref().and_then(|id| HeaderValue::from_str(id).ok()) {
        headers.insert(REQUEST.clone(), id);
    }
    if let Some(trace) = call.context.trace.and_then(|trace| HeaderValue::from_str(&trace.to_string()).ok()) {
        headers.insert(TRACE.clone(), trace);
    }
    if let Some(state) = call.context.trace_state.as_ref().and_then(|state| HeaderValue::from_str(state.as_str()).ok())
    {
        headers.insert(TRACE_STATE.clone(), state);
    }
    if call.context.rights != Rights::ALL
        && let Ok(rights) = HeaderValue::from_str(&call.context.rights.to_string())
    {
        headers.insert(RIGHTS.clone(), rights);
    }
    headers
}

pub(super) fn unreachable(to: &NodeAddr, why: &FreezeRequestError) -> CallError {
    CallError::new(ErrorKind::Unreachable, format!("{to} is not a valid address of a node: {why}"))
}

fn late(to: &NodeAddr, call: &Call) -> CallError {
    CallError::new(ErrorKind::DeadlineExceeded, format!("{to} did not answer {call} in time"))
}

/// The error of a request that was not answered. Its kind says whether the call may have been run.
pub(super) fn refused(to: &NodeAddr, why: &SendRequestError) -> CallError {
    let broken = match why {
        SendRequestError::Connect(ConnectError::Io(why)) => Some(why),
        SendRequestError::Response(ParseError::Io(why)) | SendRequestError::Send(why) => Some(why),
        _ => None,
    };
    if let Some(refusal) = broken.and_then(|why| why.get_ref()?.downcast_ref::<CallError>()) {
        return refusal.clone();
    }
    if let Some(why) = broken.and_then(|why| why.get_ref()?.downcast_ref::<NotAdmitted>()) {
        let kind = if why.code == ErrorCode::OtherUser { ErrorKind::Unauthorized } else { ErrorKind::Unreachable };
        return CallError::new(kind, format!("{to}: {why}")).with_code(why.code);
    }
    let kind = match why {
        SendRequestError::Connect(ConnectError::Disconnected) => ErrorKind::Interrupted,
        SendRequestError::Connect(_) | SendRequestError::Url(_) => ErrorKind::Unreachable,
        SendRequestError::Timeout => ErrorKind::DeadlineExceeded,
        _ => ErrorKind::Interrupted,
    };
    match why {
        SendRequestError::Connect(ConnectError::Io(why)) if why.kind() == io::ErrorKind::ConnectionRefused => {
            CallError::refused(format!("{to}: connection refused"))
        }
        why => CallError::new(kind, format!("{to}: {why}")),
    }
}

#[cfg(test)]
mod tests {
    use actix_service::{Service as _, fn_service};
    use actix_tls::connect::ConnectInfo;
    use actix_web::{http::Uri, rt::net::ActixStream as _};
    use chinwag_protocol::{call::Performed, identity::Gid};
    use tokio::{io::AsyncWriteExt as _, net::TcpListener};

    use super::*;

    #[test]
    fn an_answer_that_arrives_before_its_request_is_refused() {
        actix_web::rt::System::new().block_on(async {
            let listener = Rc::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
            let to = NodeAddr::new("127.0.0.1", listener.local_addr().unwrap().port());
            // awc gets the connection only when the answer is there
            let answered = fn_service(move |to: ConnectInfo<Uri>| {
                let listener = listener.clone();
                async move {
                    let connection = Dialer::default().call(to).await?;
                    let (mut server, _) = listener.accept().await.unwrap();
                    server.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\n[null,1]").await.unwrap();
                    std::future::poll_fn(|task| connection.io_ref().poll_read_ready(task)).await.unwrap();
                    Ok(connection)
                }
            });
            let requests = Requests::new(Limits::default());
            let client = awc::Client::builder().connector(awc::Connector::new().connector(answered)).finish();
            requests.pool.replace(Some(client));
            let call = Call::new(Gid::local(), "status", "get", Vec::new());
            let deadline = Instant::now() + Duration::from_mins(1);
            let why = requests.call(&to, &call, &Bytes::from_static(b"[]"), deadline).await.0.unwrap_err();
            assert!(why.message.contains("before it was sent") && why.performed() == Performed::No, "{why}");
        });
    }
}
