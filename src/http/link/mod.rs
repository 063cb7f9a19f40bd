//! The sockets of [links](chinwag_protocol::link): WebSockets (RFC 6455) on the node's one port.
//!
//! ```text
//! GET /local/comm/calls     Upgrade: websocket, Sec-WebSocket-Protocol: chinwag-link
//!                       ->  101, chinwag-nonce: NONCE
//! from then on              one binary message for each batch
//! ```
//!
//! A peer that does not know this protocol refuses the upgrade, and is called by plain requests.
//!
//! If the node has a secret, the opening request is signed, and so is each batch of the caller
//! ([`Messages`](chinwag_protocol::auth::Messages)). Who repeats a recorded opening request gets a link, and cannot make a call on it,
//! because the nonce is another one.

mod batches;
mod caller;
mod client;
mod idle;
mod messages;
mod server;
mod stream;

use actix_web::http::header::HeaderName;

pub(super) use self::{server::ServedLink, stream::keep_alive};

/// The path that is upgraded to a link.
pub(super) const CALLS: &str = "/local/comm/calls";

/// The subprotocol of the WebSocket.
const PROTOCOL: &str = "chinwag-link";

/// The nonce of the link, which the signatures of its batches cover.
static NONCE: HeaderName = HeaderName::from_static("chinwag-nonce");
