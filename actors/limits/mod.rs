//! The bounds of a node, and how full they are.
//!
//! Whatever clients share is a [`Limiter`](limiter::Limiter), and what a client holds of it is a [`Permit`](limiter::Permit). The sizes
//! are in `settings/defaults.rs`.

pub(crate) mod admission;
pub(crate) mod budgets;
pub(crate) mod limiter;
pub mod load;
pub(crate) mod shedding;
mod waiters;
