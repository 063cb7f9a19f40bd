//! What a node remembers of rumors: which it has seen, which it holds for others, and which came before it.

pub(crate) mod cursors;
pub(crate) mod entering;
pub(crate) mod former;
pub(crate) mod resuming;
pub(crate) mod seen;
pub(crate) mod sponsors;
pub(crate) mod stay;
pub(crate) mod staying;
pub(crate) mod store;
pub(crate) mod stored;
