//! [`Outcome`]: what the end of a request says about its peer.

use crate::call::{CallError, ErrorKind, Performed};

/// What the end of a request says about its peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has run the request. The answer can be an error of the handler.
    Answered,
    /// It has no room now.
    Busy,
    /// It does not take the request, for example because it lacks the group.
    Declined,
    /// It lacks the method, as a reference node does.
    Unsupported,
    /// It is stopping.
    Ending,
    /// Nobody listens at its address, or another node does.
    Refused,
    /// Nothing is known: the time is over, the connection broke, or the node there does not accept this node's key.
    Silent,
}

impl Outcome {
    /// Classifies the reply to a request.
    pub fn of<T>(reply: &Result<T, CallError>) -> Outcome {
        reply.as_ref().err().map_or(Outcome::Answered, Outcome::of_error)
    }

    /// Classifies its error.
    pub fn of_error(why: &CallError) -> Outcome {
        match (&why.kind, why.performed()) {
            _ if why.is_refusal() || why.is_misdirected() => Outcome::Refused,
            _ if why.lacks_method() => Outcome::Unsupported,
            (_, Performed::Yes) => Outcome::Answered,
            (ErrorKind::Stopping, _) => Outcome::Ending,
            (ErrorKind::Busy, _) => Outcome::Busy,
            _ if why.is_answer() => Outcome::Declined,
            _ => Outcome::Silent,
        }
    }

    /// Returns whether the same request may end otherwise in a moment.
    pub const fn may_pass(self) -> bool {
        matches!(self, Outcome::Busy | Outcome::Silent)
    }
}
