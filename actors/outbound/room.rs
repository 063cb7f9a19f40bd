//! The room for one-way messages that a node has accepted, and that have not arrived yet.

use chinwag_protocol::call::{CallError, Client, ErrorKind};

use crate::{
    lifecycle::Phase,
    limits::{budgets::Budgets, limiter::Permit},
    runtime::errors::stopping,
    wiring::{outboxes::LETTER_BYTES, stage::Stage},
};

/// What a message to an actor of this node is charged beside its own size: about the memory of its request and of the task that awaits
/// it. The message is not serialized, so what it points to is not counted.
pub(crate) const LOCAL_BYTES: usize = 512;

/// Takes room for a message to a destination among those that have been accepted.
///
/// # Errors
/// [`ErrorKind::Busy`] if too many wait, or too many for this destination.
pub(crate) fn reserve(budgets: &Budgets, destination: Client, bytes: usize) -> Result<Permit, CallError> {
    let full = |why| CallError::new(ErrorKind::Busy, format!("too many bytes of messages wait already: {why}"));
    budgets.posted.take(destination, LETTER_BYTES + bytes).map_err(full)
}

/// Waits until there is room for `bytes` of one-way messages to `destination`, and reserves it.
///
/// # Errors
/// [`ErrorKind::Busy`] if the message is larger than all room, and [`ErrorKind::Stopping`].
pub(crate) async fn wait_for_room(
    budgets: &Budgets,
    stage: &Stage,
    destination: Client,
    bytes: usize,
) -> Result<Permit, CallError> {
    let mut reserved = Err(stopping(&"this message"));
    let room = budgets.posted.until_room(destination, LETTER_BYTES + bytes, |posted| {
        // read first: a permit that is dropped in between would otherwise make the message look too large
        let is_empty = posted.held() == 0;
        reserved = reserve(budgets, destination, bytes);
        reserved.is_ok() || is_empty
    });
    tokio::select! {
        biased;
        () = room => reserved,
        () = stage.until(|lifecycle| lifecycle.phase() == Phase::Ended) => Err(stopping(&"this message")),
    }
}
