//! The applications and clients that chinwag's own swarm runs, each with the record that its checks read.

pub(crate) mod chains;
pub(crate) mod clients;
pub(crate) mod crowds;
pub(crate) mod handlers;
pub(crate) mod lies;
pub(crate) mod rooms;
pub(crate) mod sessions;
pub(crate) mod sharing;
pub(crate) mod singletons;
pub(crate) mod streams;
