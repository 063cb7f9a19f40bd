//! What a node remembers of rumors: which it has seen, which it holds for others, and which came before it.

pub(crate) mod entering;
pub(crate) mod former;
pub(crate) mod resuming;
pub(crate) mod seen;
pub(crate) mod stage;
pub(crate) mod store;
pub(crate) mod stored;
