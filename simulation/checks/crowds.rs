//! Checks of the sessions of a crowd, whose messages change between the shared stream and streams of their own.

use std::future::ready;

use chinwag_protocol::monitor::Down;

use super::{future::CheckFuture, losses::Counters};
use crate::{
    Net,
    checks::history::History,
    workloads::{clients::Operation, crowds::Crowds, streams::receiver_of},
};

/// A session handles the messages of its client in their order, each at most once, and every call that was answered.
pub(super) fn disordered_sessions<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    let crowds = net.state::<Crowds>();
    let handled = crowds.handled.borrow();
    let disorder = handled.iter().find_map(|((operation, session), numbers)| {
        let pair = numbers.windows(2).find(|pair| pair[1] <= pair[0])?;
        Some(format!("session {session} of operation {operation} has handled message {} after {}", pair[1], pair[0]))
    });
    let invented = crowds.answered.borrow().iter().find_map(|(guest @ (operation, session), calls)| {
        let call = calls.iter().find(|call| !handled.get(guest).is_some_and(|numbers| numbers.contains(call)))?;
        Some(format!("session {session} of operation {operation} has answered call {call}, and has not handled it"))
    });
    Box::pin(ready(disorder.or(invented)))
}

/// Each one-way message that was accepted for a session has run, is counted, or has ended with a process that had it.
pub(super) fn unreported_losses<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let crowds = net.state::<Crowds>();
    let handled = crowds.handled.borrow();
    let accepted = crowds.accepted.borrow();
    let mut counters = Counters::of(net, history);
    Box::pin(ready(history.journal.borrow().of(Operation::Mingle).find_map(|entry| {
        let mut lost = 0;
        for (guest, numbers) in accepted.range((entry.number, 0)..=(entry.number, usize::MAX)) {
            let run = handled.get(guest).into_iter().flatten().filter(|number| numbers.contains(number));
            lost += numbers.len().saturating_sub(run.count()) as u64;
        }
        (lost > 0 && !counters.account_for(entry, &[receiver_of(net, entry.process.0)], lost))
            .then(|| format!("{lost} messages of {entry} have not run, and nobody has reported that"))
    })))
}

/// The monitor of a session that has stopped fires, if its process still runs.
pub(super) fn silent_monitors<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    let crowds = net.state::<Crowds>();
    let stopped = crowds.stopped.borrow();
    Box::pin(ready(crowds.monitors.borrow().iter().find_map(|(guest @ (operation, session), ((node, life), down))| {
        let is_silent = down.is_none() && stopped.contains(guest) && net.lives(*node) && net.life(*node) == *life;
        is_silent
            .then(|| format!("session {session} of operation {operation} has stopped, and its monitor has not fired"))
    })))
}

/// No monitor says that a session has stopped which has not.
pub(super) fn false_alarms<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    let crowds = net.state::<Crowds>();
    let stopped = crowds.stopped.borrow();
    Box::pin(ready(crowds.monitors.borrow().iter().find_map(|(guest @ (operation, session), (_, down))| {
        (*down == Some(Down::Stopped) && !stopped.contains(guest)).then(|| {
            format!("the monitor of session {session} of operation {operation} has fired, and the session runs")
        })
    })))
}
