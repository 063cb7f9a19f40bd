//! Calls on other nodes.

pub(crate) mod choice;
pub(crate) mod fan_out;
