//! How the parts of a node take part in its [lifecycle](chinwag_protocol::lifecycle). `node/phases.rs` runs them.

pub(crate) mod part;
mod report;

pub use chinwag_protocol::lifecycle::Phase;

pub use self::{
    part::{Part, Progress},
    report::PartReport,
};
