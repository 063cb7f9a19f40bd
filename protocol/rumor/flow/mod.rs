//! [`Flow`]: when the rumors of a group start and are run, and which ones are lost.
//!
//! | part | decides |
//! |---|---|
//! | [`Order`](super::Order) | whether a rumor waits for an earlier one of its origin, and when that one counts as a *gap* |
//! | [`Window`](super::Window) | whether an own rumor waits for a slow member |
//! | `positions.rs` | how far each origin has come, which a member remembers for longer than the rumors |
//! | `survey.rs` | whom a member asks for positions, so that it notices the loss of an origin's last rumors |
//! | `claims.rs` | which of these positions it believes |
//! | `milestones.rs` | how far this node had come when a newcomer entered, so that its gap counts no earlier rumor |
//! | `writes.rs` | which own rumors were only writes of values, which no gap counts |
//!
//! The driver gives each [`Input`] to [`handle`](Flow::handle), and each [`Question`] of a peer to [`respond`](Flow::respond). After that,
//! and after each call of the [spreading](super::Gossip), it takes outputs from [`poll`](Flow::poll) until there is none. They come one at
//! a time, because each rumor that is run or started takes room from the next.

mod claims;
pub(crate) mod intake;
mod interface;
mod machine;
mod milestones;
pub(crate) mod order;
mod ordering;
pub(crate) mod place;
mod positions;
mod sending;
mod survey;
#[cfg(test)]
mod tests;
pub(crate) mod window;
mod writes;

pub use interface::{Context, Host, Input, Output, Question, Reply};
pub use machine::Flow;
pub use milestones::Milestone;
pub use positions::{MAX_POSITIONS, Position};
pub use writes::{MAX_WRITE_RUNS, WriteRun, Writes};
