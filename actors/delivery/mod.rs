//! The one way into the mailbox of an actor, for calls, one-way messages, rumors and the messages of topics.
//!
//! ```text
//! the node's thread                        the queue of the actor's thread            the actor
//! a call              call.rs     ─┐
//! letters of a line   attended.rs ─┤
//! other letters     unattended.rs ─┼─> batches, in order ─> a step reads a few ─> its mailbox
//! a subscription                  ─┘        queue.rs             step.rs              │
//!                                                                                     v
//! the completion of each batch <───────────── answer.rs <─────────────────────── its answer
//! ```
//!
//! A *step* deserializes a few messages and puts them into their mailboxes. The *completion* of a batch takes the outcomes of its messages.
//! The messages of one step for one method form a *series*, whose successes the completion takes together.
//!
//! Each thread with actors has one queue of messages that are not deserialized yet, and one loop that empties it (`queues.rs`). A message
//! is thus deserialized, handled and freed on one thread, and a whole batch wakes that thread once. An address does not name its thread, so
//! an actor's first answer has to show it (`inlet.rs`).
//!
//! The node's thread takes the steps itself:
//!
//! - for its own actors, and for those whose thread is unknown or runs no tasks;
//! - for fewer than four small messages, while the actor's thread sleeps;
//! - for what another thread has left in its queue for 20 ms.
//!
//! # Why order holds
//!
//! An actor has messages in one queue at most, and changes queues only while it has none there. A message skips the queue only then, too.
//! Whichever thread takes a step holds the lock of the queue, and takes the messages from its front.
//!
//! # What a blocked thread does
//!
//! It holds up its own actors, and nothing else. After 20 to 40 ms, the node's thread has put their messages into their mailboxes, and has
//! passed on the answers that they have given. Only a subscription stays behind, because its messages can wait with their topic.
//!
//! # What a drain waits for
//!
//! Nothing waits in a queue for another reason than its turn. Storing a rumor, the wait for a missing actor, and the credit of each actor
//! and subscriber come before it. A completion holds the permits and the work tokens of its messages until the actor has answered them, and
//! a drain waits for those. Before an actor is withdrawn or dismissed, its messages are [flushed](Queues::flush) into its mailbox.
//!
//! A message within one process is not serialized, so it takes only the last step, in `mailbox.rs`.

mod answer;
mod attended;
mod call;
mod inlet;
mod letters;
mod mailbox;
mod pace;
mod queue;
mod queues;
mod step;
mod unattended;

pub(crate) use self::{
    answer::{Completion, Note, SeriesTarget, SlowMessages, Unanswered},
    attended::deliver_letters,
    call::deliver_call,
    inlet::{ActorMethods, Addressee, Body, Handling, Inlet, Name, Outcome, Unread, Wanted, Written},
    letters::LetterPart,
    mailbox::{Sent, enqueued},
    pace::Pace,
    queues::{Queues, Reader},
    step::{Batch, Rest, Step},
    unattended::{Unattended, UnattendedLetters, charge_of, charge_of_all},
};
