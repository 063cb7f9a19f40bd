//! A *stream*: the one-way messages of one thread to all actors of one peer, and the calls between them.
//!
//! ```text
//! sender                                          receiver
//! opening                                   ->    opens a stream, and answers with its id and its credit
//! Post { number: 0, parts }                 ->    takes or refuses each part, and answers with receipts
//! Post { number: 1, parts }                 -x    the answer is lost
//! Post { number: 1, parts }                 ->    takes nothing again, and repeats the receipts
//! a call, with the position 2               ->    begins it once the letters of its actor in posts 0 and 1 are in the mailbox
//! Post { number: 2, an empty part }         ->    answers how far the letters of that actor have got
//! ```
//!
//! A *letter* is a one-way message. A *part* has the next letters for one actor, and a *post* has parts for many. A [window](crate::window)
//! numbers the posts, and repeats them after a link has broken. A receiver that was restarted does not know the stream, so it never runs a
//! post that its former process may have run.
//!
//! Each destination has a [`SendQueue`], which keeps its letters until they are *passed*: on their way into the mailbox, where no later
//! message can overtake them. Most are passed when the post is answered. The [`Receipt`] of any other part says which letters still wait, and
//! the queue then *probes* with empty parts. Its credit is what has been passed lately, so a slow actor holds up no other one.
//!
//! A receiver can refuse a part, because the actor is gone or has no room. It then refuses all that follows for that actor, until the
//! sender *confirms* that it knows. Refused messages thus go back into their queue in order, and can go to another instance from there.
//!
//! A call is never repeated, so it takes no number. It travels in its actor's lane of the link, where a long one delays no other actor.
//!
//! - `letters.rs` has the letters and their causes, and `post.rs` the posts and their answers.
//! - `queue.rs` is the sender's end for one destination, and `receiver.rs` the other end.

mod letters;
mod post;
mod queue;
mod receiver;
#[cfg(test)]
mod tests;

pub(crate) use self::letters::{read_letters, write_letters, write_runs};
pub use self::{
    letters::{Cause, Causes, Letter, LetterRun, MAX_BATCH_BYTES, MAX_LETTERS, MAX_SHORT_BYTES},
    post::{MAX_PARTS, Mobility, Part, Place, Post, PostAnswer, PostWriter, Receipt, Refusal},
    queue::{CallEnd, Frame, Letters, Next, PartFate, SendQueue, Weight},
    receiver::{Arrival, CallTurn, OutOfTurn, Receiver},
};
pub use crate::call::Position;
