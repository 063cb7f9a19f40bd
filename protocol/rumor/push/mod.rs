//! How a rumor first reaches each member: along arcs, or as an epidemic.

pub(crate) mod arcs;
pub(crate) mod borders;
pub(crate) mod choice;
pub(crate) mod handing;
pub(crate) mod receipts;
pub(crate) mod rounds;
pub(crate) mod spreading;
pub(crate) mod traffic;
