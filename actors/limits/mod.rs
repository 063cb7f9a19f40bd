//! The bounds of a node, and how full they are.

pub(crate) mod budget;
pub mod load;
pub(crate) mod performs;
pub(crate) mod permit;
pub(crate) mod places;
