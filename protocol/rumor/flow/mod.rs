//! [`Flow`]: what the gossip of a group waits for, and when it stops waiting.
//!
//! | part | decides |
//! |---|---|
//! | `searches.rs` | whom a member asks for the rumors that hold up a [stream](super::streams), and when it gives them up |
//! | [`Window`](super::Window) | whether an own rumor waits for a slow member |
//! | `sending.rs` | whether an own rumor waits for the clocks of members that this node may never have met |
//! | `announcing.rs` | when a sender outside the group tells a member how far its streams have come |
//!
//! The driver gives each [`Input`] to [`handle`](Flow::handle), and each [`Question`] of a peer to [`respond`](Flow::respond). After that,
//! and after each call of the [spreading](super::Gossip), it takes outputs from [`poll`](Flow::poll) until there is none. They come one at
//! a time, because each rumor that is started takes room from the next.

mod announcing;
pub(crate) mod intake;
mod interface;
mod machine;
mod searches;
mod sending;
#[cfg(test)]
mod tests;
pub(crate) mod window;

pub use interface::{Context, Host, Input, Output, Question, Reply};
pub use machine::{Flow, MAX_RANGES};
