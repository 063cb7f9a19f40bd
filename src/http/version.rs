//! Nodes of different versions of the protocol refuse each other.
//!
//! Each request and each response of a node states its version. Both ends check it, so a node never acts on a message of another version,
//! whatever that version accepts. People, other clients and reference nodes state none.
//!
//! The error is [`ErrorKind::Unauthorized`], which no version takes for a sign of life or for a delivered message.

use std::fmt::Display;

use actix_web::http::header::{HeaderName, HeaderValue};
use chinwag_protocol::{
    PROTOCOL_VERSION,
    call::{CallError, ErrorCode, ErrorKind},
    identity::NodeAddr,
};

/// The header with the version.
pub(super) static VERSION: HeaderName = HeaderName::from_static("chinwag-version");

/// [`PROTOCOL_VERSION`], as the value of that header.
pub(super) static THIS_VERSION: HeaderValue = HeaderValue::from_static(PROTOCOL_VERSION);

/// Checks the version that a request states.
pub(super) fn check_caller(stated: Option<&HeaderValue>) -> Result<(), CallError> {
    check("the caller", stated, "the node that it calls")
}

/// Checks the version that a node's response states.
pub(super) fn check_answerer(node: &NodeAddr, stated: Option<&HeaderValue>) -> Result<(), CallError> {
    check(node, stated, "its caller")
}

fn check(other: impl Display, stated: Option<&HeaderValue>, own: &str) -> Result<(), CallError> {
    let Some(stated) = stated.filter(|stated| **stated != THIS_VERSION) else { return Ok(()) };
    let shown: String = String::from_utf8_lossy(stated.as_bytes()).escape_debug().take(16).collect();
    let message = format!(
        "{other} speaks version {shown} of the protocol, and {own} version {PROTOCOL_VERSION}; nodes and commands need the same \
         version, so stop all nodes of the older one, and start them with the newer program (docs/upgrading.md)"
    );
    Err(CallError::new(ErrorKind::Unauthorized, message).with_code(ErrorCode::OtherVersion))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_with_this_version_or_none_is_accepted_and_any_other_refused() {
        assert_eq!(check_caller(None), Ok(()));
        assert_eq!(check_caller(Some(&THIS_VERSION)), Ok(()));
        for version in ["1", "2", "3", "3.1", "4.0", ""] {
            let why = check_caller(Some(&HeaderValue::from_static(version))).unwrap_err();
            assert!(why.has_code(ErrorCode::OtherVersion) && !why.is_answer(), "{why:?}");
            assert!(why.message.contains(&format!("version {version} of")), "{why}");
            assert!(why.message.contains(PROTOCOL_VERSION), "{why}");
        }
    }

    #[test]
    fn nodes_that_accept_every_whole_number_refuse_this_version() {
        assert!(PROTOCOL_VERSION.parse::<u32>().is_err());
    }
}
