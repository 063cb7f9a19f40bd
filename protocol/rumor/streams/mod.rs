//! Stamps and cursors: which rumors a node runs, and in which order.
//!
//! **A member runs each rumor of its stay once and in order, or reports a gap. It runs no rumor from before its stay.**
//!
//! A [clock](crate::clock) stamps each rumor and each stay (`stay.rs`) once. Everything afterwards compares integers.
//!
//! ```text
//!                            the stay's stamp
//!                                   |
//! sequence   1     2     3     4    |    5     6     7     8     9
//! here       .     .     ?     ?    |    ?     w     w     ?     ?
//!                  ^     '----------|----'                 '-----'
//!               cursor           a hole                    a hole ^ head
//!
//! . passed      w waits for its turn      ? known to exist
//! ```
//!
//! 1. *A stream* has the rumors of one process for one service, numbered 1, 2, 3. A random token names it, so no number is used twice.
//! 2. *A rumor* has its stamp, and the [`Position`] of the one before it. Relays change neither.
//! 3. *A rumor is owed* if its stamp is not below the stay's. The owed rumors are thus the end of their stream.
//! 4. *The cursor* moves only forward: by a run, by a skip of what is not owed, or by a gap. It outlasts stays. Nothing behind it runs.
//! 5. *A hole* whose last stamp is below the stay's is skipped at once. Any other one holds up its stream until it is filled or
//!    [given up](super::flow), which reports a gap.
//! 6. *Comparisons carry the heads* (`heads.rs`) whose rumors are no longer held. They show the hole at the end of a stream.
//! 7. *The cursor is stored before a rumor begins* (`storing.rs`). After a crash, the messages that had begun are a gap. Those that still
//!    waited lie after the stored cursor, so the next process fetches them.
//! 8. *A full table* drops the stream with the lowest stamp, and raises a floor above it (`table.rs`). Nothing below the floor runs in a
//!    stream that is new to the node. The table has less room for streams whose rumors have expired.
//! 9. *A rumor with replay* is owed whatever its stamp. A hole before the stay that may have one is sought, too, and causes no gap.
//!
//! The news of membership, the rumors of reference nodes, and those of a group with a hop limit have no stream. They have no order and
//! no gaps, and a bounded cache of their ids keeps them from running twice (`streamless.rs`).

mod heads;
mod journal;
mod order;
mod position;
mod storing;
mod streamless;
mod table;

pub(super) use order::{Claim, Delivery, Order, StayEnd, Turnstile, Verdict};
pub use order::{Gap, Hole};
pub use position::{Head, MAX_SERVICE_BYTES, Position, StreamId};
pub use storing::{SeenChange, StoredGossip, StoredStream};
pub use table::Ledger;
