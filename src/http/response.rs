//! The responses to requests: a pair of error and value, in the form of the request's body.

use actix_web::{
    HttpResponse,
    body::BoxBody,
    http::{
        ConnectionType, StatusCode,
        header::{self, HeaderName, HeaderValue},
    },
};
use chinwag_actors::{crossing::Crossing, request::Response};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Reply, reply_to_pair},
    value::{Value, memory_bytes},
    wire::{self, Form, Limits},
};

use super::{
    JSON,
    version::{THIS_VERSION, VERSION},
};

/// The largest body, in bytes, after which a connection is kept. The buffers at each end grow to the largest body, and stay so
/// large for as long as the connection is kept: after a burst of answers of 8 MB, each idle connection would hold as much. A
/// new connection costs less than a body of this size.
pub(super) const LARGE: usize = 64 << 10;

/// The header of each response with the status 503.
pub(super) const RETRY_SOON: (HeaderName, &str) = (header::RETRY_AFTER, "1");

/// Runs a call, and logs how it ended.
pub(super) fn perform(node: &Crossing, call: Call) -> Response {
    if !log::log_enabled!(target: "chinwag::http", log::Level::Debug) {
        return node.dispatch(call);
    }
    let peer = call.context.peer.map_or_else(|| "this program".to_owned(), |peer| peer.to_string());
    // the id follows the call to other nodes, whose logs have it, too
    let id = call.context.request.clone().unwrap_or_else(|| "-".into());
    let name = format!("{id}: {call} from {peer}");
    let response = node.dispatch(call);
    Response::Later(Box::pin(async move {
        let reply = response.reply().await;
        match &reply {
            Ok(_) => log::debug!(target: "chinwag::http", request:% = id, peer:% = peer; "{name}: ok"),
            Err(error) => log::debug!(
                target: "chinwag::http", request:% = id, peer:% = peer, cause:% = error;
                "{name}: {error}"
            ),
        }
        reply
    }))
}

/// Refuses a request. A node that is stopping also closes the connection.
pub(super) fn refuse(status: StatusCode, error: CallError, form: Form) -> HttpResponse {
    log::debug!(target: "chinwag::http", cause:% = error; "refused: {error}");
    let ends = error.kind == ErrorKind::Stopping;
    // these errors quote little, and their lengths are bounded
    let mut response = respond(status, Err(error), form, &Limits::default());
    let required = match status {
        StatusCode::SERVICE_UNAVAILABLE => Some(RETRY_SOON),
        StatusCode::UPGRADE_REQUIRED => Some((header::UPGRADE, "chinwag")),
        _ => None,
    };
    if let Some((name, value)) = required {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    if ends || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::PAYLOAD_TOO_LARGE) {
        response.head_mut().set_connection_type(ConnectionType::Close);
    }
    response
}

/// Returns an answer as bytes. One that is longer than a message may be is replaced by an error that says so.
pub(super) fn encode(reply: Reply, form: Form, limits: &Limits) -> Vec<u8> {
    let (error, value): (Value, Value) = reply_to_pair(reply);
    wire::encode_pair(&error, &value, form, limits).unwrap_or_else(|why| {
        let mut error = CallError::unwritten_answer(&why);
        error.message += &format!("; it takes {} bytes of memory", memory_bytes(&[value]));
        log::debug!(target: "chinwag::http", cause:% = error; "{error}");
        // this error is short, so it fits
        wire::encode_pair(&error.into(), &Value::Null, form, &Limits::default()).unwrap_or_default()
    })
}

/// Answers a request. The connection is then closed if the answer was large.
pub(super) fn respond(status: StatusCode, reply: Reply, form: Form, limits: &Limits) -> HttpResponse {
    let body = encode(reply, form, limits);
    let closes = body.len() > LARGE;
    let mut response = HttpResponse::with_body(status, BoxBody::new(body));
    response.headers_mut().insert(header::CONTENT_TYPE, JSON.clone());
    response.headers_mut().insert(VERSION.clone(), THIS_VERSION.clone());
    if closes {
        response.head_mut().set_connection_type(ConnectionType::Close);
    }
    response
}
