//! Sends one-way messages to other nodes.
//!
//! ```text
//! do_send -> waits here, within a budget -> comm.accept(args, remote) -> the inbox of the other node
//!                                        <- Busy: it is sent again after a pause
//! ```
//!
//! A node without `comm.accept`, such as a reference node, gets the message as a call with a long deadline.

use std::time::Duration;

use chinwag_protocol::{
    PeerId as _,
    call::{Call, CallError, Client, ErrorKind, Remote, Reply},
    identity::{Gid, NodeAddr},
    value::memory_bytes,
};

use crate::{
    limits::limiter::Permit,
    settings::defaults::TASK_BYTES,
    telemetry::reports::MessageKind,
    wiring::{caller::Caller, doors::Doors},
};

/// How long the other node may take to accept a message: the longest deadline that it grants by default.
const ACCEPT_TIME: Duration = Duration::from_secs(60);

/// The pause before a message is sent again to a node that is full.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Takes room for a message to a destination among those that have been accepted.
///
/// # Errors
/// [`ErrorKind::Busy`] if too many wait, or too many for this destination.
pub(crate) fn reserve(doors: &Doors, destination: Client, bytes: usize) -> Result<Permit, CallError> {
    let full = |why| CallError::new(ErrorKind::Busy, format!("too many bytes of messages wait already: {why}"));
    doors.budgets.posted.take(destination, TASK_BYTES + bytes).map_err(full)
}

/// Accepts a message for another node. `call` has its context.
///
/// # Errors
/// As [`reserve`], and [`ErrorKind::Stopping`] if the node has ended.
pub(crate) fn post(caller: &Caller, to: NodeAddr, mut call: Call) -> Result<(), CallError> {
    call.check_names()?;
    let node = Client::origin(to.key().bits());
    let permit = reserve(caller.doors(), node, memory_bytes(&call.arguments))?;
    call.context.time_left = ACCEPT_TIME;
    let sender = caller.clone();
    caller.doors().post(Box::pin(async move {
        let doors = sender.doors();
        let _held = (permit, doors.budgets.posting.turn(node).await);
        if let Err(why) = deliver(&sender, &to, &call).await {
            doors.reports.message_failed(
                MessageKind::OneWay,
                &format_args!("{}.{} of {to}", call.service, call.method),
                &why,
            );
        }
    }))
}

async fn deliver(caller: &Caller, to: &NodeAddr, call: &Call) -> Reply {
    let remote = Remote::new(call.service.clone(), call.method.clone()).to_value();
    let accept = || Call::new(Gid::local(), "comm", "accept", vec![call.arguments.clone().into(), remote.clone()]);
    loop {
        let reply = match caller.send(to, accept().within(call.context.clone())).await {
            // the method that is missing may also be that of the message, which the call then finds out
            Err(why) if why.lacks_method() => caller.send(to, call.clone()).await,
            reply => reply,
        };
        match reply {
            Err(why) if why.is_refused_as(&ErrorKind::Busy) => caller.doors().clock.sleep(RETRY_PAUSE).await,
            reply => return reply,
        }
    }
}
