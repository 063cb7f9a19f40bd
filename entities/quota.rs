//! [`Quota`]: how many one-way messages a handler may add to the outbox of its entity.
//!
//! The messages that fill an outbox can be waiting for the very work that would add to it. So the nearer that work is to making room, the
//! more it may add:
//!
//! | [`Priority`] | work | may fill the outbox to |
//! |---|---|---|
//! | `New` | a call from outside | the limits |
//! | `Accepted` | a one-way message | half of the hard bound |
//! | `Freeing` | an alarm, or a message whose sender's outbox is about that full | the hard bound |
//!
//! An awaited call has the priority of the handler that makes it. A message that is refused stays with its sender.

use std::ops::{Add, AddAssign};

use chinwag::{CallError, ErrorKind};
use serde::{Deserialize, Serialize};

/// The highest limit on the count of messages. At its hard bound, a row has about 10 MB beside the bytes of the messages.
const MAX_LIMIT: usize = 4_096;

/// The limit on the bytes of messages.
const MAX_BYTES: usize = 4 << 20;

/// How many times the limits half of the hard bound is.
const HALF_BOUND: Volume = Volume { count: 8, bytes: 2 };

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Priority {
    #[default]
    New,
    Accepted,
    Freeing,
}

impl Priority {
    pub(crate) fn is_new(&self) -> bool {
        *self == Priority::New
    }
}

/// A number of messages, and their bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Volume {
    count: usize,
    bytes: usize,
}

impl Volume {
    /// Returns the volume of one message.
    pub(crate) fn of(bytes: usize) -> Volume {
        Volume { count: 1, bytes }
    }

    fn times(self, factor: Volume) -> Volume {
        Volume { count: self.count * factor.count, bytes: self.bytes * factor.bytes }
    }
}

impl Add for Volume {
    type Output = Volume;

    fn add(self, other: Volume) -> Volume {
        Volume { count: self.count + other.count, bytes: self.bytes + other.bytes }
    }
}

impl AddAssign for Volume {
    fn add_assign(&mut self, other: Volume) {
        *self = *self + other;
    }
}

/// The messages of an outbox, or those that a handler adds or removes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Contents {
    pub queued: Volume,
    pub delayed: Volume,
}

impl Contents {
    fn all(self) -> Volume {
        self.queued + self.delayed
    }
}

/// What a handler does to an outbox.
#[derive(Clone, Copy)]
pub(crate) struct Growth {
    pub held: Contents,
    pub added: Contents,
    pub removed: Contents,
}

impl Growth {
    /// Whether a part grows beyond a limit. It never does by a handler that only replaces messages.
    fn exceeds(self, part: fn(Contents) -> Volume, limit: Volume) -> bool {
        let [held, added, removed] = [self.held, self.added, self.removed].map(part);
        let exceeds = |of: fn(Volume) -> usize| of(added) > of(removed) && of(held + added) > of(limit + removed);
        exceeds(|volume| volume.count) || exceeds(|volume| volume.bytes)
    }
}

/// The limit on the messages of one handler, on the queued ones of an entity, and on its delayed ones.
#[derive(Clone, Copy)]
pub(crate) struct Quota(Volume);

impl Quota {
    pub(crate) fn new(count: usize) -> Quota {
        Quota(Volume { count: count.clamp(1, MAX_LIMIT), bytes: MAX_BYTES })
    }

    /// Checks that the messages and publications of one handler fit into an empty outbox.
    pub(crate) fn check_handler(self, told: Volume) -> Result<(), CallError> {
        let Volume { count, bytes } = self.0;
        let why = match (told.count > count, told.bytes > bytes) {
            (false, false) => return Ok(()),
            (true, _) => format!("more than {count} one-way messages and publications"),
            (_, true) => format!("one-way messages and publications of more than {bytes} bytes in all"),
        };
        Err(CallError::over_limit(format!(
            "the handler tells {why}, and has changed nothing; tell them in several calls"
        )))
    }

    /// Whether an outbox could refuse accepted work. Its messages then have the highest priority.
    pub(crate) fn is_jammed(self, held: Contents) -> bool {
        let full = held.all() + self.0;
        let half = self.0.times(HALF_BOUND);
        full.count > half.count || full.bytes > half.bytes
    }

    /// Checks that an outbox has room for what a handler does to it.
    pub(crate) fn check_outbox(self, growth: Growth, priority: Priority) -> Result<(), CallError> {
        let half = self.0.times(HALF_BOUND);
        let (bound, which) = match priority {
            Priority::New => return self.check_new(growth),
            Priority::Accepted => (half, "half of their hard bound"),
            Priority::Freeing => (half + half, "their hard bound"),
        };
        let Volume { count, bytes } = half + half;
        let why = || format!("the one-way messages of the entity are at {which} of {count}, or {bytes} bytes");
        if growth.exceeds(Contents::all, bound) { Err(CallError::new(ErrorKind::Busy, why())) } else { Ok(()) }
    }

    fn check_new(self, growth: Growth) -> Result<(), CallError> {
        if growth.exceeds(|contents| contents.delayed, self.0) {
            let Volume { count, bytes } = self.0;
            return Err(CallError::over_limit(format!(
                "an entity may have {count} delayed messages with {bytes} bytes in all, so the handler has changed nothing; spread them \
                 over several entities"
            )));
        }
        // a message that falls due joins its channel even if the channels are full, so the sum needs a limit of its own
        if growth.exceeds(|contents| contents.queued, self.0) || growth.exceeds(Contents::all, self.0 + self.0) {
            return Err(CallError::new(ErrorKind::Busy, "too many one-way messages of the entity wait"));
        }
        Ok(())
    }
}
