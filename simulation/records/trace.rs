//! The trace: a line for every event. The same seed writes the same bytes.
//!
//! ```text
//! 12 3>7 local.gossip.recv lost          at 12 ms, a call from node 3 to node 7 was lost
//! 13 4>9 local.gossip.recv arrived
//! 14 4<9 local.gossip.recv answered      the answer of node 9 arrived at node 4
//! 20 - partition 0,1,2|3,4               an action of the test
//! ```

use std::{cell::RefCell, fmt::Write as _, time::Duration};

use chinwag_protocol::call::ErrorKind;

/// What is written down of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Tracing {
    /// Nothing.
    #[default]
    Off,
    /// A line for every message.
    Lines,
    /// Every message with its content, as JSON, for the page that `chinwag simulate --html` writes.
    Recording,
}

impl From<bool> for Tracing {
    /// Whether there are lines.
    fn from(lines: bool) -> Tracing {
        if lines { Tracing::Lines } else { Tracing::Off }
    }
}

/// The outcome of one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MessageFate {
    /// A call or an answer was lost.
    Lost,
    /// The sender and the receiver are not connected.
    Cut,
    /// A call was given to a link.
    OnLink,
    /// A call arrived.
    Arrived,
    /// A call arrived a second time.
    Again,
    /// The receiver's process has ended.
    Refused,
    /// The receiver's host is gone.
    Unheard,
    /// The receiver ended while it ran the call.
    Died,
    /// An answer arrived.
    Answered(Option<ErrorKind>),
    /// An answer arrived after the caller's deadline.
    TimedOut,
    /// The caller no longer waits, or has ended.
    GivenUp,
}

impl MessageFate {
    pub(crate) fn name(&self) -> &str {
        match self {
            MessageFate::Lost => "lost",
            MessageFate::Cut => "cut",
            MessageFate::OnLink => "on a link",
            MessageFate::Arrived => "arrived",
            MessageFate::Again => "arrived again",
            MessageFate::Refused => "refused",
            MessageFate::Unheard => "unheard",
            MessageFate::Died => "died",
            MessageFate::Answered(None) => "answered",
            MessageFate::Answered(Some(error)) => error.name(),
            MessageFate::TimedOut => "timed out",
            MessageFate::GivenUp => "given up",
        }
    }
}

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Request,
    Answer,
}

/// The lines of the trace, or `None` if nobody asked for them.
#[derive(Debug)]
pub(crate) struct Trace(Option<RefCell<String>>);

impl Trace {
    pub(crate) fn new(wanted: bool) -> Trace {
        Trace(wanted.then(RefCell::default))
    }

    pub(crate) fn wanted(&self) -> bool {
        self.0.is_some()
    }

    /// Adds a message. It formats the arguments only if the trace is wanted.
    pub(crate) fn message(
        &self,
        at: Duration,
        endpoints: (usize, usize),
        direction: Direction,
        call: &str,
        outcome: &MessageFate,
    ) {
        let Some(lines) = &self.0 else { return };
        let (from, to) = endpoints;
        let arrow = match direction {
            Direction::Request => '>',
            Direction::Answer => '<',
        };
        let outcome = outcome.name();
        // writing to a string cannot fail
        let _ = writeln!(lines.borrow_mut(), "{} {from}{arrow}{to} {call} {outcome}", at.as_millis());
    }

    /// Adds an action of the test.
    pub(crate) fn event(&self, at: Duration, event: impl std::fmt::Display) {
        if let Some(lines) = &self.0 {
            // writing to a string cannot fail
            let _ = writeln!(lines.borrow_mut(), "{} - {event}", at.as_millis());
        }
    }

    pub(crate) fn text(&self) -> String {
        self.0.as_ref().map(|lines| lines.borrow().clone()).unwrap_or_default()
    }
}
