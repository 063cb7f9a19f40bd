//! The WebSockets (RFC 6455) on the node's one port: those of [links](chinwag_protocol::link), and tunnels.
//!
//! ```text
//! GET /local/comm/calls     Upgrade: websocket, Sec-WebSocket-Protocol: chinwag-link or chinwag-tunnel
//!                       ->  101
//! on a link                 one binary message for each batch
//! in a tunnel               the bytes of HTTP/1.1, in binary messages
//! ```
//!
//! A peer that does not know this protocol refuses the upgrade, and is called by plain requests.
//!
//! With a secret, the upgrade carries a handshake, and the messages are encrypted (`noise/`). The requests and streams that would have a
//! connection of their own then go through a tunnel.

mod accepting;
mod batches;
mod caller;
mod client;
mod idle;
mod messages;
mod opening;
mod server;
mod stranger;
mod stream;
mod tunnel;

pub use self::stranger::is_stranger_admitted;
pub(super) use self::{accepting::ServedSocket, stream::keep_alive, tunnel::Tunnel};

/// The path that is upgraded to a WebSocket.
pub(super) const CALLS: &str = "/local/comm/calls";

/// The subprotocols of the WebSocket.
const LINK: &str = "chinwag-link";
const TUNNEL: &str = "chinwag-tunnel";
