//! The time limit for the head of a request.
//!
//! The limit of actix-http does not fit. It also runs while the call before a pipelined head is under way, when `accepted.rs` holds back
//! the rest of that head, and its 408 would replace the answer of that call. It also does not cover an unread chunked body.
//!
//! The time counts from the start of the connection, and for a later request from its first byte or from the answer before it, whichever
//! is later. The parser does not say whether it holds a part of a head, so that is inferred from the bytes that it was given.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::time::{Sleep, sleep};

/// How long a client may take to send the head of a request.
pub(crate) const HEAD_TIMEOUT: Duration = Duration::from_secs(5);

/// What the head of a request says about its body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyLength {
    Bytes(u64),
    /// The body ends with an empty line.
    Chunked,
}

/// What has not arrived in time.
pub(super) enum Overdue {
    Head,
    /// The rest of a chunked body whose request has its answer. actix-http drops it as it arrives, and would never stop.
    Body,
}

/// Knows whether a connection is in the middle of a head, and since when.
pub(super) struct HeadTimer {
    is_due: bool,
    timeout: Option<Pin<Box<Sleep>>>,
    /// The number of bytes since the last empty line, and the last two bytes.
    tail: u64,
    last: [u8; 2],
    /// The body of the latest request, and whether it was left unread.
    body: BodyLength,
    is_unread: bool,
}

impl HeadTimer {
    pub(super) fn new() -> HeadTimer {
        HeadTimer { is_due: true, timeout: None, tail: 0, last: [0; 2], body: BodyLength::Bytes(0), is_unread: false }
    }

    /// Notes bytes that the parser gets. `line_end` is the end of the last empty line within them, or 0. `is_idle` says that no request
    /// is under way.
    pub(super) fn note_read(&mut self, bytes: &[u8], line_end: usize, is_idle: bool) {
        // an empty line can begin in the read before
        let line_end = line_end.max(match (self.last, bytes) {
            ([_, b'\n'] | [b'\n', b'\r'], [b'\n', ..]) => 1,
            ([_, b'\n'], [b'\r', b'\n', ..]) => 2,
            _ => 0,
        });
        self.tail = (bytes.len() - line_end) as u64 + if line_end == 0 { self.tail } else { 0 };
        self.last = match *bytes {
            [] => return,
            [only] => [self.last[1], only],
            [.., before, last] => [before, last],
        };
        self.is_due |= is_idle;
    }

    /// Notes that a head is complete.
    pub(super) fn begin_request(&mut self, body: BodyLength) {
        self.is_due = false;
        self.timeout = None;
        self.body = body;
    }

    /// Notes that a request has its answer. Whatever has followed its body is the beginning of the next head.
    pub(super) fn end_request(&mut self, is_unread: bool) {
        self.is_unread = is_unread;
        self.is_due = match self.body {
            BodyLength::Bytes(length) => self.tail > length,
            BodyLength::Chunked => self.tail > 0 || is_unread,
        };
    }

    /// Is ready once the time is over. Call it after the parser has seen all that was read, so that a whole head needs no timer.
    pub(super) fn poll(&mut self, task: &mut Context<'_>) -> Poll<Overdue> {
        if !self.is_due {
            return Poll::Pending;
        }
        let is_body = self.is_unread && self.body == BodyLength::Chunked;
        let timeout = self.timeout.get_or_insert_with(|| Box::pin(sleep(HEAD_TIMEOUT)));
        timeout.as_mut().poll(task).map(|()| if is_body { Overdue::Body } else { Overdue::Head })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_beyond_the_body_begin_another_head() {
        // each read comes with the end of its last empty line
        for (reads, body, is_due) in [
            (&[("GET /\r\n\r\n", 9)][..], 0, false),
            (&[("GET /\r\n", 0), ("\r\n", 0)], 0, false),
            (&[("GET /\r\n\r", 0), ("\n", 0)], 0, false),
            (&[("PUT /\r\n", 0), ("\r", 0), ("\n[", 0), ("]", 0)], 2, false),
            (&[("GET /\r\n\r\nG", 9)], 0, true),
            (&[("PUT /\r\n", 0), ("\r\n[]G", 0)], 2, true),
        ] {
            let mut timer = HeadTimer::new();
            for (text, line_end) in reads {
                timer.note_read(text.as_bytes(), *line_end, true);
            }
            timer.begin_request(BodyLength::Bytes(body));
            timer.end_request(false);
            assert_eq!(timer.is_due, is_due, "{reads:?}");
        }
    }
}
