//! Sends messages to the [actors for each key](chinwag_protocol::keys).
//!
//! A key is a destination that moves: its [outbox](crate::wiring::outboxes) has a route, and asks the hosts when that is not open.
//!
//! A message for an instance on this node takes the same way. It is thus always packed, and can wait for another host.

mod asking;
mod listing;
mod locating;
mod plain_calls;
mod routing;

pub use self::listing::KeyPage;
pub(crate) use self::{
    asking::{answer, ask},
    listing::list_running,
    locating::{drop_unreadable_state, follow_hosts, locate, stop_deleted},
    plain_calls::call_plainly,
    routing::{KeyAddress, start_router},
};
