//! How a member finds and pulls the rumors that no push has brought.

pub(crate) mod arriving;
pub(crate) mod comparing;
pub(crate) mod schedule;
pub(crate) mod wants;
