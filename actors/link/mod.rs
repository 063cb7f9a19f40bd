//! Both ends of the [links](chinwag_protocol::link) between nodes. A transport gives them sockets: WebSockets between processes, and queues
//! in the simulator.

mod calling;
mod manner;
mod outgoing;
mod pending;
mod serving;
mod socket;
#[cfg(test)]
mod tests;

pub use bytes::Bytes;

pub use self::{
    calling::{Carried, KEPT_LINKS, Links, MOST_LINKS},
    manner::Manner,
    serving::{Callers, Host, Serving},
    socket::{Dialled, Network, Socket},
};
