//! [`Quota`]: how many one-way messages a handler may add to the outbox of its entity.
//!
//! The limits refuse *new* work, which is a call from outside. *Accepted* work is a one-way message, an alarm, or a call that their handlers
//! await. It may go beyond the limits, because the messages that fill an outbox can be waiting for that very work. Only the hard bound stops
//! it, and its messages then stay with their senders.

use std::ops::{Add, AddAssign};

use chinwag::{CallError, ErrorKind};

/// The limit on bytes, and how many times the limits the hard bound is.
const MAX_BYTES: usize = 4 << 20;
const HARD_BOUND: Volume = Volume { count: 16, bytes: 4 };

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

/// What a handler does to a part of an outbox.
#[derive(Clone, Copy)]
pub(crate) struct Growth {
    pub held: Volume,
    pub added: Volume,
    pub removed: Volume,
}

impl Growth {
    /// Whether it grows beyond a limit. A handler that only replaces messages never does.
    fn exceeds(self, limit: Volume) -> bool {
        let exceeds = |of: fn(Volume) -> usize| {
            of(self.added) > of(self.removed) && of(self.held + self.added) > of(limit + self.removed)
        };
        exceeds(|volume| volume.count) || exceeds(|volume| volume.bytes)
    }
}

/// The limit on the messages of one handler, on the queued ones of an entity, and on its delayed ones.
#[derive(Clone, Copy)]
pub(crate) struct Quota(Volume);

impl Quota {
    pub(crate) const MAX_MESSAGES: usize = 1_024;

    pub(crate) fn new(count: usize) -> Quota {
        Quota(Volume { count: count.clamp(1, Quota::MAX_MESSAGES), bytes: MAX_BYTES })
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

    /// Checks that an outbox has room for what a handler does to its queued messages, and to its delayed ones.
    pub(crate) fn check_outbox(self, [queued, delayed]: [Growth; 2], is_accepted: bool) -> Result<(), CallError> {
        let all = Growth {
            held: queued.held + delayed.held,
            added: queued.added + delayed.added,
            removed: queued.removed + delayed.removed,
        };
        if is_accepted {
            let bound @ Volume { count, bytes } = self.0.times(HARD_BOUND);
            if !all.exceeds(bound) {
                return Ok(());
            }
            let why =
                format!("the one-way messages of the entity are at their hard bound of {count}, or {bytes} bytes");
            return Err(CallError::new(ErrorKind::Busy, why));
        }
        if delayed.exceeds(self.0) {
            let Volume { count, bytes } = self.0;
            return Err(CallError::over_limit(format!(
                "an entity may have {count} delayed messages with {bytes} bytes in all, so the handler has changed nothing; spread them \
                 over several entities"
            )));
        }
        // a message that falls due joins its lane even if the lanes are full, so the sum needs a limit of its own
        if queued.exceeds(self.0) || all.exceeds(self.0 + self.0) {
            return Err(CallError::new(ErrorKind::Busy, "too many one-way messages of the entity wait"));
        }
        Ok(())
    }
}
