//! The errors that a node answers with when a call does not reach its handler, or gets no answer from it.

use std::fmt;

use chinwag_protocol::call::{CallError, ErrorKind};

/// The error of an actor that did not answer, because it panicked while it handled the call or has been closed.
pub(crate) fn crashed(what: &dyn fmt::Display) -> CallError {
    CallError::new(ErrorKind::Crashed, format!("{what} failed while it answered"))
}

/// The error of a call that was not answered in time.
pub(crate) fn deadline_exceeded(what: &dyn fmt::Display) -> CallError {
    CallError::new(ErrorKind::DeadlineExceeded, format!("{what} did not answer in time"))
}

/// The error of a method that does not exist, in the words that JavaScript nodes look for.
pub(crate) fn unknown_method(service: &str, method: &str) -> CallError {
    CallError::new(ErrorKind::UnknownMethod, format!("Method {method} not found in service {service}"))
}

/// The error of a node that has been told to stop.
pub(crate) fn stopping(refused: &dyn fmt::Display) -> CallError {
    CallError::stopping(format!("the node is stopping and does not perform {refused}"))
}

/// The error for a message to an actor that has stopped. The message was not run.
pub(crate) fn has_stopped(what: &dyn fmt::Display) -> CallError {
    CallError::new(ErrorKind::NoOffer, format!("{what} has stopped"))
}
