//! What connects the actors of one node: their messages, their addresses and the state that they share.

pub(crate) mod addresses;
pub(crate) mod caller;
pub(crate) mod closing;
pub(crate) mod features;
mod followup;
pub(crate) mod group_changes;
pub(crate) mod messages;
pub(crate) mod node_clock;
pub(crate) mod node_time;
pub(crate) mod node_wiring;
pub(crate) mod outboxes;
pub(crate) mod peers;
pub(crate) mod reading;
pub(crate) mod seeds;
pub(crate) mod stage;
pub(crate) mod standing;
pub(crate) mod state;
pub(crate) mod tags;
