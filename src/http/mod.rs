//! Calls as HTTP requests: `POST` or `PUT /GID/SERVICE/METHOD` with an array of arguments, which is answered with `[error, value]`.

mod accepted;
mod answers;
pub mod client;
pub(crate) mod connection;
#[cfg(feature = "dashboard")]
pub(crate) mod dashboard;
mod decoding;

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
pub(crate) mod pages;
pub(crate) mod port;
pub(crate) mod reading;
mod remote_events;
mod request;
mod requests;
pub(crate) mod resolve;
mod response;
pub mod server;
mod signer;
mod slow;
pub(crate) mod socket;
pub(crate) mod state;
mod stated;
pub(crate) mod streams;
mod upgrading;
mod vanishing;

use actix_web::http::header::{HeaderName, HeaderValue};
use chinwag_protocol::call::{CallError, ErrorKind};

pub use client::HttpTransport;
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
/// The headers that a signature covers.
static SIGNED: [&HeaderName; 4] = [&DEADLINE, &DEPTH, &REQUEST, &RIGHTS];
/// The place of the call in a distributed trace (W3C Trace Context).
pub(crate) static TRACE: HeaderName = HeaderName::from_static("traceparent");
/// What tracing systems have added to that trace.
pub(crate) static TRACE_STATE: HeaderName = HeaderName::from_static("tracestate");
/// The version of the protocol that the sender speaks. Requests of people and of reference nodes state none.
pub(crate) static VERSION: HeaderName = HeaderName::from_static("chinwag-version");
/// [`CURRENT_VERSION`], as the value of a header.
pub(crate) static THIS_VERSION: HeaderValue = HeaderValue::from_static(CURRENT_VERSION);
/// The content type of every body.
pub(crate) static JSON: HeaderValue = HeaderValue::from_static("application/json");

/// This node's version of the protocol. It rises when a node of this version does something that one of the version before does not
/// expect. Version 2 has nodes that drain, and returning nodes that state their former cluster.
pub(crate) const CURRENT_VERSION: &str = "2";

/// The oldest version whose nodes this one works with: the one before, so that a cluster can be upgraded node by node.
const OLDEST_VERSION: u32 = 1;

/// Checks that the sender of a request speaks a version that this node understands. A later version is accepted, because its nodes know
/// whether they understand this one.
///
/// # Errors
/// [`ErrorKind::Unsupported`], which names both versions.
pub(crate) fn check_version(stated: &HeaderValue) -> Result<(), CallError> {
    if *stated == THIS_VERSION {
        return Ok(());
    }
    let version = stated.to_str().ok().and_then(|version| version.trim().parse::<u32>().ok());
    if version.is_some_and(|version| version >= OLDEST_VERSION) {
        return Ok(());
    }
    let shown: String = String::from_utf8_lossy(stated.as_bytes()).chars().take(16).collect();
    let message = format!(
        "the sender speaks version {shown:?} of the protocol, and this node versions {OLDEST_VERSION} to {CURRENT_VERSION}; \
         upgrade the sender, one version at a time"
    );
    Err(CallError::new(ErrorKind::Unsupported, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_before_and_later_ones_are_accepted_and_older_ones_refused() {
        let this: u32 = CURRENT_VERSION.parse().unwrap();
        assert_eq!(OLDEST_VERSION, this - 1);
        for version in [this - 1, this, this + 1, this + 100] {
            assert_eq!(check_version(&HeaderValue::from(version)), Ok(()), "{version}");
        }
        for version in ["0", "", "-1", "one"] {
            let why = check_version(&HeaderValue::from_static(version)).unwrap_err();
            assert!(why.message.contains(&format!("{version:?}")) && why.message.contains("upgrade"), "{why}");
        }
    }
}
