//! The former items of `chinwag::http` and `chinwag::http::server`.

use std::time::Duration;

use crate::http::{CURRENT_VERSION, reading, state};

/// This node's version of the protocol.
#[deprecated(note = "nodes agree on the version by themselves")]
pub const PROTOCOL_VERSION: &str = CURRENT_VERSION;

/// How long the server keeps an unused connection.
#[deprecated(note = "the timeouts of the server are internal; use a constant of your own")]
pub const KEEP_ALIVE: Duration = state::KEEP_ALIVE;

/// How long a client may take to send the head of a request.
#[deprecated(note = "the timeouts of the server are internal; use a constant of your own")]
pub const HEAD_TIMEOUT: Duration = state::HEAD_TIMEOUT;

/// How long a client may take to send a body.
#[deprecated(note = "the timeouts of the server are internal; use a constant of your own")]
pub const BODY_TIMEOUT: Duration = reading::BODY_TIMEOUT;
