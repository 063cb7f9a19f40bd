//! The typed Rust API: a running node, and the groups that it knows.
//!
//! Every method makes a [`Call`](chinwag_protocol::call::Call) on a service and sends it to the node's own actors, without
//! a socket. A handle can therefore do nothing that a call from elsewhere cannot do, except for ending the node at once.
//! Handles are cheap to clone and can be sent to other threads.

mod answers;
pub mod crossing;
mod drain_notice;
pub mod ending;
mod group;
mod group_services;
mod health;
mod local;
mod members;
mod node;
mod phases;
mod running;
mod surroundings;

pub use self::{
    answers::Answers,
    drain_notice::{DrainNotice, Draining},
    group::Group,
    group_services::{GroupComm, GroupGossip, GroupGroups, GroupRoutes, GroupStatus},
    health::Health,
    local::{LocalComm, LocalGroups, LocalMembership, LocalRoutes, LocalStatus},
    members::{Member, TagMap, Tags},
    node::NodeHandle,
};
pub use crate::wiring::messages::{CallbackFuture, Lasting};
