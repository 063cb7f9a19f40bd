//! Calls on other nodes.

pub(crate) mod arguments;
pub(crate) mod attempts;
mod balancer;
pub(crate) mod bundling;
pub(crate) mod choice;
pub(crate) mod detours;
pub(crate) mod fan_out;
pub(crate) mod gauges;
mod keyed;
pub(crate) mod leavers;
pub(crate) mod peer_calls;
pub(crate) mod requests;
pub(crate) mod room;
pub(crate) mod stale_addresses;
pub(crate) mod streams;
pub(crate) mod succession;
pub(crate) mod threads;
pub(crate) mod tree;
