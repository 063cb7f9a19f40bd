//! Calls as HTTP requests: `POST` or `PUT /GID/SERVICE/METHOD` with an array of arguments, which is answered with `[error, value]`.

mod accepted;
mod answers;
mod client;
pub(crate) mod connection;
#[cfg(feature = "dashboard")]
pub(crate) mod dashboard;
mod decoding;
mod dialer;
pub(crate) mod gate;
pub(crate) mod heads;
pub(crate) mod health;
pub(crate) mod hosted;
pub(crate) mod hosts;
pub(crate) mod identity;
pub(crate) mod kept;
mod lingering;
mod link;
pub(crate) mod listen;
#[cfg(feature = "metrics")]
mod metrics;
mod noise;
pub(crate) mod owner;
pub(crate) mod pages;
pub(crate) mod port;
pub(crate) mod reading;
mod remote_events;
mod request;
mod requests;
pub(crate) mod resolve;
mod response;
pub(crate) mod served;
pub(crate) mod server;
mod slow;
pub(crate) mod socket;
pub(crate) mod state;
mod stated;
pub(crate) mod streams;
mod upgrading;
pub(crate) mod users;
mod vanishing;
mod version;

use actix_web::http::header::{HeaderName, HeaderValue};

pub use client::HttpTransport;
pub use link::is_stranger_admitted;
pub use remote_events::RemoteEvents;

// these names and values are parsed once and not for every call

/// How long the caller still waits, in milliseconds.
pub(crate) static DEADLINE: HeaderName = HeaderName::from_static("chinwag-deadline");
/// The number of calls that the call is nested in.
pub(crate) static DEPTH: HeaderName = HeaderName::from_static("chinwag-depth");
/// An id that follows a call across nodes.
pub(crate) static REQUEST: HeaderName = HeaderName::from_static("chinwag-request");
/// What the caller may do, if it is not everything.
pub(crate) static RIGHTS: HeaderName = HeaderName::from_static("chinwag-rights");
/// The place of the call in a distributed trace (W3C Trace Context).
pub(crate) static TRACE: HeaderName = HeaderName::from_static("traceparent");
/// What tracing systems have added to that trace.
pub(crate) static TRACE_STATE: HeaderName = HeaderName::from_static("tracestate");
/// The content type of every body.
pub(crate) static JSON: HeaderValue = HeaderValue::from_static("application/json");
