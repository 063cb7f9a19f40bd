//! What a node counts and reports.

pub mod meters;
pub mod metrics;
pub(crate) mod reports;
mod transfers;
