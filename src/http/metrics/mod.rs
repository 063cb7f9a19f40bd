//! The figures of a node for monitoring systems that ask for them in the format of Prometheus.
//!
//! ```text
//! GET /metrics  -> 200  OpenMetrics, if the header Accept prefers it, and otherwise Prometheus' text format
//! ```
//!
//! Every caller with the right to read may get them. Prometheus cannot sign requests, but it can send the secret of readers as
//! `Authorization: Bearer SECRET`. No other secret is accepted in the open, because anybody on the way could read it.

mod families;

use actix_web::{
    HttpResponse,
    http::{
        StatusCode,
        header::{ACCEPT, Accept, from_comma_delimited},
    },
    mime,
};
use chinwag_actors::{handle::NodeHandle, metrics::Metrics};
use chinwag_protocol::{
    auth::BodyHasher,
    call::{CallError, ErrorKind},
    wire::Form,
};
use prometheus_client::encoding::{prometheus_text, text};

use self::families::Families;
use super::{gate::Gate, request::Head, response::refuse, stated::Stated};

/// The path, after the prefix of the node.
const PATH: &str = "/metrics";

const OPEN_METRICS: &str = "application/openmetrics-text";

/// Answers a request for the figures of a node, or returns `None` for any other request.
pub(super) async fn answer(request: Head<'_>, prefix: &str, node: &NodeHandle, gate: &Gate) -> Option<HttpResponse> {
    if !request.is_read() || request.path().strip_prefix(prefix) != Some(PATH) {
        return None;
    }
    let admitted = gate.check(request, &Stated::of(request.headers()), prefix);
    let admitted = admitted.and_then(|admitted| gate.admit(&admitted, BodyHasher::default().finish()));
    if let Err(refused) = admitted {
        return Some(refused.response(Form::Plain));
    }
    Some(match read(node).await {
        Ok(metrics) => write(metrics, prefers_open_metrics(request)),
        Err(error) => refuse(StatusCode::SERVICE_UNAVAILABLE, error, Form::Plain),
    })
}

async fn read(node: &NodeHandle) -> Result<Metrics, CallError> {
    let metrics = node.status().get("metrics").await?;
    metrics.deserialize().map_err(|why| CallError::new(ErrorKind::BadAnswer, why.to_string()))
}

/// Whether a client would rather have OpenMetrics than plain text.
fn prefers_open_metrics(request: Head<'_>) -> bool {
    let accepted =
        from_comma_delimited(request.headers().get_all(ACCEPT)).map(|kinds| Accept(kinds).ranked()).unwrap_or_default();
    let known = accepted
        .iter()
        .find(|kind| kind.essence_str() == OPEN_METRICS || kind.type_() == mime::TEXT || kind.essence_str() == "*/*");
    known.is_some_and(|kind| kind.essence_str() == OPEN_METRICS)
}

fn write(metrics: Metrics, open_metrics: bool) -> HttpResponse {
    let registry = Families::registry(metrics);
    let mut body = String::new();
    let (kind, written) = if open_metrics {
        (format!("{OPEN_METRICS}; version=1.0.0; charset=utf-8"), text::encode(&mut body, &registry))
    } else {
        (prometheus_text::CONTENT_TYPE.to_owned(), prometheus_text::encode(&mut body, &registry))
    };
    match written {
        Ok(()) => HttpResponse::Ok().content_type(kind).body(body),
        // writing to memory cannot fail
        Err(_) => HttpResponse::InternalServerError().finish(),
    }
}
