//! Edits of groups among faults, and the members that must result.
//!
//! ```text
//! draw, churn -> events -> calls -> chronicle -> replay -> intent -> checks::edits
//!                                                                \-> periods -> checks::stays
//! ```
//!
//! The expected members follow from the chronicle alone. Nothing here shares code with the rosters of a node.

pub(super) mod allowance;
pub(super) mod calls;
pub(super) mod change;
pub(super) mod chronicle;
pub(super) mod churn;
mod cluster;
pub(super) mod draw;
pub(super) mod intent;
pub(super) mod periods;
pub(super) mod replay;
