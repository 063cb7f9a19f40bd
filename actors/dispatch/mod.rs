//! The path of a call into a node.

pub(crate) mod admission;
