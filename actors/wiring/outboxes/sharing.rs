//! How a queue takes part in the [shared stream](chinwag_protocol::link::shared) of its actor's node.
//!
//! ```text
//! idle -> a letter comes -> shared: takes turns with the other queues -> all is acknowledged -> idle
//!                             '-> needs its own stream -> all is acknowledged -> a task of its own empties it
//! ```

use std::time::Duration;

use chinwag_protocol::{
    call::Rights,
    link::{
        posts::{MOST_BYTES, MOST_LETTERS},
        shared::MAX_SHARED_BYTES,
    },
};
use tokio::{sync::oneshot, time::Instant};

use super::{
    items::{Item, Outgoing, PostBatch, QueuedCall},
    queue::{Queue, StreamShare},
};

/// How long an actor keeps to its own stream once it has needed one. Each change of streams costs it a round trip. A guess.
const ALONE_TIME: Duration = Duration::from_secs(2);

/// The memory of waiting letters from which on a queue has a backlog. A guess: more than a few lines of a chat.
const BACKLOG_BYTES: usize = 4 << 10;

/// What the shared stream has to do with a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SharedTurn {
    /// It takes a part, which may be empty.
    Part,
    /// It sends the call at the front behind its last post.
    Call,
    /// It waits for an acknowledgement or for a further message, or has let go of the queue.
    Nothing,
    /// It has let go of the queue, which needs a task of its own now.
    OwnTask,
}

/// What a queue has put into one post.
#[derive(Clone, Copy)]
pub(crate) struct PartSize {
    /// The number of its items, the letters in them, and their memory.
    pub runs: usize,
    pub letters: usize,
    bytes: usize,
    /// Whether it shows that a call has arrived.
    follows_call: bool,
}

impl Queue {
    /// Gives the queue to the shared stream, if it has just got its first letter and may share. Returns whether it has.
    pub(crate) fn begin_sharing(&mut self) -> bool {
        // a letter could pass a call that is under way in the actor's own lane
        if self.calls_under_way() == 0 && self.has_letter_to_share(0) {
            self.sharing = Some(StreamShare::default());
        }
        self.sharing.is_some()
    }

    /// Returns whether the shared stream has to be told that the queue waits for a turn, and notes that it will be.
    pub(crate) fn ask_for_turn(&mut self) -> bool {
        let Some(sharing) = &mut self.sharing else { return false };
        let was_listed = std::mem::replace(&mut sharing.is_listed, true);
        !was_listed
    }

    /// Returns a receiver that resolves once the shared stream releases the queue. Returns `None` if the queue is not in that stream, or if
    /// a task already waits for its release.
    pub(crate) fn watch_release(&mut self) -> Option<oneshot::Receiver<()>> {
        let sharing = self.sharing.as_mut().filter(|sharing| sharing.successor.is_none())?;
        let (successor, released) = oneshot::channel();
        sharing.successor = Some(successor);
        Some(released)
    }

    /// Makes the next letters take a stream of their own, and all that follow soon.
    pub(crate) fn keep_alone(&mut self, now: Duration) {
        self.alone_until = Some(now + ALONE_TIME);
    }

    /// Makes only the next letters take a stream of their own. They then arrive behind a long call, even if its caller has given up.
    pub(crate) fn note_long_call(&mut self) {
        // time zero has passed, so the first letters that arrive clear it
        self.alone_until.get_or_insert_default();
    }

    /// Notes that letters have arrived in a stream of their own.
    pub(crate) fn note_own_stream(&mut self, now: Duration) {
        self.alone_until.take_if(|until| *until <= now);
    }

    pub(crate) fn has_backlog(&self) -> bool {
        self.bytes > BACKLOG_BYTES
    }

    fn has_letter_to_share(&self, unacknowledged: usize) -> bool {
        let is_small = self.bytes + unacknowledged <= MAX_SHARED_BYTES;
        // the letters of a post have equal rights
        is_small
            && self.alone_until.is_none()
            && self.first_letter().is_some_and(|first| first.context.rights == Rights::ALL)
    }

    /// Decides what comes next. The queue stays listed if that is a part or a call.
    pub(crate) fn shared_turn(&mut self, now: Duration) -> SharedTurn {
        let Some(StreamShare { parts, bytes, owes_part, is_call_stuck, .. }) = self.sharing else {
            return SharedTurn::Nothing;
        };
        if self.bytes + bytes > MAX_SHARED_BYTES {
            self.keep_alone(now);
        }
        let is_settled = parts == 0 && !owes_part;
        if is_settled {
            self.pass_watchers();
        }
        let turn = match self.items.front() {
            Some(Item::Letter(_)) if self.has_letter_to_share(bytes) => SharedTurn::Part,
            Some(Item::Call(_)) if parts > 0 && !is_call_stuck => SharedTurn::Call,
            _ if owes_part => SharedTurn::Part,
            _ if is_settled => return self.end_sharing(),
            _ => SharedTurn::Nothing,
        };
        if let Some(sharing) = &mut self.sharing {
            sharing.is_listed = turn != SharedTurn::Nothing;
        }
        turn
    }

    /// Takes the queue out of the shared stream, which has nothing of it under way.
    pub(crate) fn end_sharing(&mut self) -> SharedTurn {
        match self.sharing.take() {
            Some(StreamShare { successor: None, .. }) if self.items.is_empty() => drop(self.end_pump()),
            Some(StreamShare { successor: None, .. }) => return SharedTurn::OwnTask,
            // dropping a `successor` starts the task that waits for the queue
            Some(_) | None => {}
        }
        SharedTurn::Nothing
    }

    /// Moves the next letters to a post that has `count` already. Returns `None` if the first of them does not fit.
    pub(crate) fn take_part(&mut self, post: &mut Vec<Outgoing>, count: usize) -> Option<PartSize> {
        let StreamShare { bytes: unacknowledged, owes_part, .. } = *self.sharing.as_ref()?;
        let mut size = PartSize { runs: 0, letters: 0, bytes: 0, follows_call: owes_part };
        while self.has_letter_to_share(unacknowledged + size.bytes) {
            if count + size.letters + self.first_letter()?.letters.count() > MOST_LETTERS {
                if size.runs == 0 {
                    return None;
                }
                break;
            }
            let next = self.pop_letter()?;
            size.runs += 1;
            size.letters += next.letters.count();
            size.bytes += next.bytes();
            post.push(next);
        }
        let sharing = self.sharing.as_mut()?;
        sharing.parts += 1;
        sharing.letters += size.letters;
        sharing.bytes += size.bytes;
        sharing.owes_part = false;
        Some(size)
    }

    /// Takes the call at the front to send it behind the last post. A long one waits, because a post would copy it.
    pub(crate) fn take_follower(&mut self) -> Option<QueuedCall> {
        let call = self.take_call(can_follow);
        let sharing = self.sharing.as_mut()?;
        sharing.owes_part |= call.is_some();
        sharing.is_call_stuck = call.is_none();
        call
    }

    /// Notes that a part is acknowledged or lost. Its `undelivered` letters go back to the front. Returns whether the queue is listed.
    pub(crate) fn settle_part(&mut self, size: PartSize, undelivered: Option<Vec<Outgoing>>) -> bool {
        let Some(sharing) = &mut self.sharing else { return false };
        sharing.parts -= 1;
        sharing.letters -= size.letters;
        sharing.bytes -= size.bytes;
        sharing.is_call_stuck = false;
        sharing.owes_part |= size.follows_call && undelivered.is_some();
        let is_listed = sharing.is_listed;
        if let Some(letters) = undelivered {
            self.put_back(PostBatch { letters, followers: Vec::new() });
        }
        is_listed
    }
}

/// Returns whether a call may leave behind one-way messages that are under way.
pub(crate) fn can_follow(call: &QueuedCall) -> bool {
    call.typed.message.bytes().len() <= MOST_BYTES && call.deadline > Instant::now()
}
