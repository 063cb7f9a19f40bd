//! Topics and presence: their handles, their service, and the task that sends the feeds of a hub.

pub(super) mod messages;
pub(super) mod presence;
pub(super) mod service;
pub(super) mod subscription;
pub(crate) mod task;
pub(super) mod topic;
