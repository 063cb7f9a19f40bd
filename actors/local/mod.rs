//! A node's own services, which are found under the group `local`.

pub mod comm;
mod drains;
pub mod gossip;
pub mod groups;
pub(crate) mod load_sources;
pub mod membership;
pub(crate) mod overview;
mod posts;
mod relay;
pub mod routes;
pub mod status;
