//! Calls on other nodes.

pub(crate) mod arguments;
pub(crate) mod attempts;
mod balancer;
pub(crate) mod bundling;
pub(crate) mod choice;
pub(crate) mod detours;
pub(crate) mod fan_out;
mod following;
pub(crate) mod gauges;
pub(crate) mod hubs;
mod keyed;
pub(crate) mod keys;
mod lag;
pub(crate) mod leavers;
pub(crate) mod monitors;
mod own_stream;
pub(crate) mod peer_calls;
mod posting;
mod pump;
mod requests;
pub(crate) mod room;
mod shared_stream;
pub(crate) mod stale_addresses;
pub(crate) mod threads;
pub(crate) mod tree;
pub(crate) mod typed;
pub(crate) mod vacancy;
