//! Both ends of the [links](chinwag_protocol::link) between nodes. A transport gives them sockets: WebSockets between processes, and queues
//! in the simulator.

mod calling;
mod serving;

pub use bytes::Bytes;

pub use self::{
    calling::{Dialled, Links, MOST_LINKS, Network, Socket},
    serving::{Host, Serving},
};
