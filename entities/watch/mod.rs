//! Watches, on the node of the watchers. `host/watchers.rs` is the other side.
//!
//! ```text
//! watching node                        host
//! @observe key, message          ->    reads the row from the store, and runs the handler unless it has the answer for that state
//!                                <-    the token and the answer
//!                                <-    changed [keys], after a commit; the node observes these again
//! @renew [keys], every 750 ms    ->    reads their tokens from the store
//!                                <-    the tokens; the node observes those again that differ
//! ```
//!
//! **A watch never goes back,** because it has one observation under way at a time, and each is a linearizable read. The versions are thus
//! ordered by the count of the observations. A counter in the row would not do, because a purge resets it.
//!
//! **It reaches the last version** by the renewals alone, whoever has written the row. Notifications only make it fast, and may be lost.
//!
//! The watchers of one key and message on a node share a *feed*, which holds only the latest answer. So nobody waits for a slow watcher.

mod feed;
mod feeds;
mod stream;

pub use self::stream::Watch;
pub(crate) use self::{feed::Item, stream::Watcher};
