//! The former items of `rumor`.

use crate::rumor::GossipConfig;

/// The settings of gossip.
#[deprecated(note = "use `GossipConfig`")]
pub type Config = GossipConfig;
