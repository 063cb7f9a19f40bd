//! Reads the call that a request makes: from its path, its headers and its body.

use std::{borrow::Cow, future::poll_fn, task::Poll, time::Duration};

use actix_web::{
    HttpResponse,
    dev::Payload,
    error::PayloadError,
    http::{StatusCode, header::HeaderName},
    web::{Bytes, BytesMut},
};
use chinwag_actors::{
    handle::NodeHandle,
    time_limit::{TimeLimit, in_time},
};
use chinwag_protocol::{
    auth::{BodyHasher, Challenge},
    call::{Call, CallContext, CallError, DEFAULT_DEADLINE, ErrorKind, TraceState},
    identity::Gid,
    value::{Text, memory_bytes},
    wire::{self, Arguments, DecodeError, Form, Limits},
};
use futures_util::{FutureExt as _, StreamExt as _, future::LocalBoxFuture};
use percent_encoding::percent_decode_str;

use super::{
    DEADLINE, DEPTH, TRACE_STATE,
    decoding::{bytes_while_waiting, decode_short},
    gate::{Admitted, Unauthorized},
    request::Head,
    response::{LARGE, refuse},
    slow::Charge,
    state::ServerState,
    stated::{Header, Stated},
};

/// How long a client may take to send more of a body. From its first piece on, it has the time of its call. This is a guess.
pub(crate) const BODY_TIMEOUT: Duration = Duration::from_secs(20);

/// Why a request is not a call, and the form of the response. The form is that of the body, or `None` if it is not known.
pub(super) struct Refusal {
    pub status: StatusCode,
    pub error: CallError,
    pub form: Option<Form>,
    /// The challenge, if the sender has to open another session.
    pub challenge: Option<Challenge>,
}

impl Refusal {
    fn new(status: StatusCode, message: impl Into<String>) -> Refusal {
        Refusal { status, error: CallError::new(ErrorKind::BadCall, message), form: None, challenge: None }
    }

    pub(super) fn response(self, request: Head<'_>) -> HttpResponse {
        let form = self.form.unwrap_or(request.form());
        match self {
            Refusal { status: StatusCode::UNAUTHORIZED, error, challenge, .. } => {
                Unauthorized { challenge, ..Unauthorized::new(error) }.response(form)
            }
            Refusal { status, error, .. } => refuse(status, error, form),
        }
    }
}

impl From<Unauthorized> for Refusal {
    fn from(Unauthorized { error, challenge, .. }: Unauthorized) -> Refusal {
        Refusal { error: *error, challenge, ..Refusal::new(StatusCode::UNAUTHORIZED, "") }
    }
}

/// What the body of a request says, apart from the arguments.
pub(super) struct Asked {
    /// The form of the answer.
    pub form: Form,
    /// Whether the body was larger than [`LARGE`].
    pub large: bool,
    /// Counts the memory of a large body until the call is answered.
    pub charge: Option<Charge>,
}

/// Reads the call that the head of a request makes, which has no arguments yet.
pub(super) fn call_of(
    request: Head<'_>,
    stated: &Stated<'_>,
    prefix: &str,
    admitted: &Admitted,
    node: &NodeHandle,
    state: &ServerState,
) -> Result<Call, Box<Refusal>> {
    // nodes make no such mistakes, and people cannot read the typed form
    let bad = |message: String| Refusal { form: Some(Form::Plain), ..Refusal::new(StatusCode::BAD_REQUEST, message) };
    let (gid, service, method) = path(request.path(), prefix).map_err(bad)?;
    let call = Call::new(gid, service, method, Vec::new());
    // this comes before the body, so that a node that is stopping does not wait for the body
    let stopping = |error| Refusal { error, ..Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "") };
    node.check_admits(&call).map_err(stopping)?;
    let mut context = context(stated, state.longest).map_err(|error| Refusal {
        form: (error.kind == ErrorKind::BadCall).then_some(Form::Plain),
        error,
        ..bad(String::new())
    })?;
    if context.trace.is_some() {
        let values = request.headers().get_all(&TRACE_STATE).filter_map(|value| value.to_str().ok());
        context.trace_state = TraceState::of_headers(values);
    }
    context.rights = admitted.rights;
    context.peer = request.peer_addr();
    context.identity = request.proven();
    let limits = call.limits_of_request(&state.limits);
    if let Some(length) = stated.length.number().filter(|length: &u64| *length > limits.bytes as u64) {
        return Err(too_large(&limits, &length).into());
    }
    Ok(call.within(context))
}

fn too_large(limits: &Limits, length: &dyn std::fmt::Display) -> Refusal {
    let message = format!("a body has at most {} bytes (--max-message), and this one has {length}", limits.bytes);
    Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, message)
}

/// Reads the arguments of a call.
pub(super) async fn read(
    call: &mut Call,
    admitted: &Admitted,
    body: Payload,
    state: &ServerState,
) -> Result<Asked, Box<Refusal>> {
    let mut hasher = admitted.is_signed().then(Box::<BodyHasher>::default);
    let arrived = whole(body, state, call, &mut hasher).await;
    // the rest is another function, because what a function keeps while it waits takes room in the future of each call
    match take(call, admitted, arrived, hasher, state)? {
        Taken::Now(asked) => Ok(asked),
        Taken::Later(asked) => asked.await,
    }
}

/// The arguments of a call, or the wait for another thread to decode them.
enum Taken<'a> {
    Now(Asked),
    Later(LocalBoxFuture<'a, Result<Asked, Box<Refusal>>>),
}

/// Takes a body that has arrived.
fn take<'a>(
    call: &'a mut Call,
    admitted: &Admitted,
    arrived: Result<(Bytes, Option<Charge>), Unread>,
    hasher: Option<Box<BodyHasher>>,
    state: &'a ServerState,
) -> Result<Taken<'a>, Box<Refusal>> {
    let bad = |message: String| Refusal::new(StatusCode::BAD_REQUEST, message);
    let limits = call.limits_of_request(&state.limits);
    let (body, charge) = match arrived {
        Err(Unread::Late) => {
            return Err(Refusal::new(
                StatusCode::REQUEST_TIMEOUT,
                "the body did not arrive in time; the header Chinwag-Deadline gives it longer",
            )
            .into());
        }
        Err(Unread::TooLarge) => return Err(too_large(&limits, &"more").into()),
        Err(Unread::Busy) => return Err(no_room(None).into()),
        Err(Unread::BrokeOff(why)) => return Err(bad(format!("the body broke off: {why}")).into()),
        Ok(body) => body,
    };
    if let Some(hasher) = hasher {
        state.gate.admit(admitted, hasher.finish()).map_err(Refusal::from)?;
    }
    state.name_request(&mut call.context);
    let client = call.context.client();
    let charge = move || charge.unwrap_or_else(|| state.slow.charge(client));
    if let Some(decoded) = decode_short(&body, &limits, decode) {
        let Arguments { form, values } = decoded.map_err(|why| malformed(&body, &why))?;
        // Small arguments are bounded by the number of calls under way. But a short text can stand for megabytes of values.
        let bytes = memory_bytes(&values);
        let charge = (bytes > LARGE).then(charge);
        if let Some(charge) = &charge {
            charge.settle(bytes).map_err(|_| no_room(Some(form)))?;
        }
        call.arguments = values;
        return Ok(Taken::Now(Asked { form, large: false, charge }));
    }
    Ok(Taken::Later(Box::pin(async move {
        let (arguments, charge) = decode_elsewhere(body, charge(), limits).await?;
        call.arguments = arguments.values;
        Ok(Asked { form: arguments.form, large: true, charge: Some(charge) })
    })))
}

fn no_room(form: Option<Form>) -> Refusal {
    let message = "this node has no room for another large body at present";
    let error = CallError::new(ErrorKind::Busy, message);
    Refusal { error, form, ..Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "") }
}

/// Reads the arguments in a body.
fn decode(body: &[u8], limits: &Limits) -> Result<Arguments, DecodeError> {
    // a file that an editor on Windows has saved begins with a byte order mark
    let body = match encoding_rs::Encoding::for_bom(body) {
        Some((encoding, mark)) if encoding == encoding_rs::UTF_8 => &body[mark..],
        _ => body,
    };
    if body.trim_ascii_start().is_empty() {
        return Ok(Arguments { form: Form::Plain, values: Vec::new() });
    }
    wire::decode_arguments(body, limits)
}

/// Refuses a body that cannot be decoded.
fn malformed(body: &[u8], why: &DecodeError) -> Box<Refusal> {
    let start = &body[..body.len().min(1_024)];
    let has = |key: &str| memchr::memmem::find(start, key.as_bytes()).is_some();
    let (form, message) = match start.trim_ascii_start().first() {
        Some(b'{') if has("\"type\"") && has("\"value\"") => (Form::Typed, why.to_string()),
        Some(b'[') => (Form::Plain, why.to_string()),
        _ => (
            Form::Plain,
            r#"the body of a call is a JSON array of its arguments, such as ["sid"] or [{"item": "nut"}]"#.to_owned(),
        ),
    };
    Refusal { form: Some(form), ..Refusal::new(StatusCode::BAD_REQUEST, message) }.into()
}

/// Reads the arguments in a large body on another thread. The values take more memory than their text, which `charge` counts from then
/// on.
async fn decode_elsewhere(body: Bytes, charge: Charge, limits: Limits) -> Result<(Arguments, Charge), Box<Refusal>> {
    // a body that waits for its turn has not stalled
    charge.settle(bytes_while_waiting(body.len(), &limits)).map_err(|_| no_room(None))?;
    let decoding = charge.decode(move |charge| {
        let arguments = decode(&body, &limits).map_err(|why| malformed(&body, &why))?;
        charge.settle(memory_bytes(&arguments.values)).map_err(|_| no_room(Some(arguments.form)))?;
        Ok((arguments, charge))
    });
    decoding.await.ok_or_else(|| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, "the body was not read"))?
}

/// Why a body was not read.
enum Unread {
    TooLarge,
    Busy,
    Late,
    BrokeOff(PayloadError),
}

/// Reads all of a body. Most bodies come in one piece and are not copied. The reader of actix-web takes 32 kB of memory even
/// for the smallest body. What comes in several pieces, or is large, is charged to the client. The hasher gets each piece.
async fn whole(
    mut body: Payload,
    state: &ServerState,
    call: &Call,
    hasher: &mut Option<Box<BodyHasher>>,
) -> Result<(Bytes, Option<Charge>), Unread> {
    let context = &call.context;
    let most = call.limits_of_request(&state.limits).bytes;
    let first =
        in_time(TimeLimit::After(context.time_left.min(BODY_TIMEOUT)), body.next()).await.ok_or(Unread::Late)?;
    let Some(first) = taken(first, hasher)? else { return Ok((Bytes::new(), None)) };
    within(first.len(), most)?;
    // in most cases the body is complete
    let second = match body.next().now_or_never() {
        Some(piece) => Poll::Ready(taken(piece, hasher)?),
        None => Poll::Pending,
    };
    if let Poll::Ready(None) = second
        && first.len() <= LARGE
    {
        return Ok((first, None));
    }
    // in a box, because most bodies do not need the memory
    let rest = gather(first, second, body, state, call, hasher);
    Box::pin(in_time(TimeLimit::After(context.time_left), rest)).await.unwrap_or(Err(Unread::Late))
}

/// Takes a piece of a body.
fn taken(
    piece: Option<Result<Bytes, PayloadError>>,
    hasher: &mut Option<Box<BodyHasher>>,
) -> Result<Option<Bytes>, Unread> {
    let piece = piece.transpose().map_err(Unread::BrokeOff)?;
    if let (Some(hasher), Some(piece)) = (hasher, &piece) {
        hasher.update(piece);
    }
    Ok(piece)
}

fn within(length: usize, most: usize) -> Result<(), Unread> {
    if length <= most { Ok(()) } else { Err(Unread::TooLarge) }
}

/// Reads the rest of a body. `second` is its second piece, if that has arrived.
async fn gather(
    first: Bytes,
    second: Poll<Option<Bytes>>,
    mut body: Payload,
    state: &ServerState,
    call: &Call,
    hasher: &mut Option<Box<BodyHasher>>,
) -> Result<(Bytes, Option<Charge>), Unread> {
    let most = call.limits_of_request(&state.limits).bytes;
    let charge = state.slow.charge(call.context.client());
    let hold = |bytes| charge.set(bytes).map_err(|_| Unread::Busy);
    hold(first.len())?;
    let mut next = async || {
        let piece = poll_fn(|task| match charge.poll_gone(task) {
            // others needed the room
            Poll::Ready(()) => Poll::Ready(Err(Unread::Busy)),
            Poll::Pending => body.poll_next_unpin(task).map(|piece| taken(piece, hasher)),
        });
        in_time(TimeLimit::After(BODY_TIMEOUT), piece).await.unwrap_or(Err(Unread::Late))
    };
    let mut piece = match second {
        Poll::Ready(piece) => piece,
        Poll::Pending => next().await?,
    };
    if piece.is_none() {
        return Ok((first, Some(charge)));
    }
    let mut gathered = BytesMut::from(first);
    while let Some(more) = piece {
        within(gathered.len() + more.len(), most)?;
        hold(gathered.len() + more.len())?;
        gathered.extend_from_slice(&more);
        piece = next().await?;
    }
    Ok((gathered.freeze(), Some(charge)))
}

/// Reads the group, the service and the method that a path names.
///
/// Under a prefix, the path must name the group. Otherwise, a caller that does not know the prefix `/shop` and calls the group
/// `shop` would reach a service of the node itself.
fn path(path: &str, prefix: &str) -> Result<(Gid, Text, Text), String> {
    let shown = || -> String { path.chars().take(128).collect() };
    let decode = |segment| -> Result<Cow<'_, str>, String> {
        if path.contains('%') {
            percent_decode_str(segment).decode_utf8().map_err(|_| format!("the path is not UTF-8: {}", shown()))
        } else {
            Ok(Cow::Borrowed(segment))
        }
    };
    let rest = path.trim_prefix(prefix);
    let rest = rest.trim_suffix('/');
    let mut rest = Some(rest.trim_prefix('/'));
    let mut segment = || {
        let text = rest?;
        // `split` looks for a character in a way that is made for long texts
        let end = text.bytes().position(|byte| byte == b'/');
        rest = end.map(|end| &text[end + 1..]);
        Some(&text[..end.unwrap_or(text.len())])
    };
    let (gid, service, method) = match std::array::from_fn(|_| segment()) {
        [Some(gid), Some(service), Some(method), None] => {
            (Gid::new(decode(gid)?).map_err(|why| why.to_string())?, service, method)
        }
        [Some(service), Some(method), None, None] if prefix.is_empty() => (Gid::local(), service, method),
        _ => return Err(format!("a call is POST or PUT {prefix}/GID/SERVICE/METHOD, not {}", shown())),
    };
    Ok((gid, decode(service)?.into(), decode(method)?.into()))
}

/// Whether a path without a prefix has the form of a call.
pub(super) fn is_path_of_call(text: &str) -> bool {
    path(text, "").is_ok()
}

/// Reads the context of a call from the headers of its request.
fn context(stated: &Stated<'_>, longest: Duration) -> Result<CallContext, CallError> {
    let number = |header: Header<'_>, name: &HeaderName| match header.text() {
        None => Ok(None),
        Some(text) => match text.trim().parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(CallError::new(ErrorKind::BadCall, format!("{name} is not a number: {text:?}"))),
        },
    };
    let time_left = number(stated.deadline, &DEADLINE)?.map_or(DEFAULT_DEADLINE, Duration::from_millis);
    let depth = number(stated.depth, &DEPTH)?.unwrap_or(0);
    // more than one trace counts as none
    let trace = if stated.trace.repeated { None } else { stated.trace.text() };
    CallContext::stated(time_left.min(longest), depth, stated.request.text(), trace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_a_group_or_means_local() {
        let named = |text: &str| path(text, "").map(|(gid, service, method)| format!("{gid} {service} {method}"));
        assert_eq!(named("/all/status/get").unwrap(), "all status get");
        assert_eq!(named("/all/status/get/").unwrap(), "all status get");
        assert_eq!(named("/status/get").unwrap(), "local status get");
        assert_eq!(named("/a%20b/c%2Bd/e").unwrap(), "a b c+d e");
        for text in ["", "/", "/x", "/a/b/c/d", "/%ff/b/c", "//b/c", "/a%2fb/c/d"] {
            assert!(named(text).is_err(), "{text}");
        }
        let named = |text: &str| path(text, "/shop").map(|(gid, service, method)| format!("{gid} {service} {method}"));
        assert_eq!(named("/shop/shop/status/get").unwrap(), "shop status get");
        let error = named("/shop/status/get").unwrap_err();
        assert!(error.contains("PUT /shop/GID/SERVICE/METHOD"), "{error}");
    }
}
