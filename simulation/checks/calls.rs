//! Checks of the calls of clients: by key, on any member, on a singleton, and on all members.

use std::{future::ready, time::Duration};

use chinwag_protocol::call::{CallError, Performed};

use super::future::CheckFuture;
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, Span},
    },
    workloads::clients::{Entry, Operation, Seen},
};

/// The longest pause of a caller that must cost no call. Members remove a node that pauses for longer.
const MAX_HARMLESS_PAUSE: Duration = Duration::from_secs(2);

/// No call fails because other nodes drain and restart, even if its caller is busy for a moment.
pub(super) fn failed_calls<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    Box::pin(ready(
        journal.entries.iter().filter(|entry| matches!(entry.what, Operation::Call | Operation::Any)).find_map(
            |entry| {
                let why = entry.result.as_ref()?.as_ref().err()?;
                let caller = entry.process.0;
                let is_harmless = |span: &Span| match span.fault {
                    Fault::Drain(node) => node != caller,
                    Fault::Pause(node) => node == caller && span.to - span.from < MAX_HARMLESS_PAUSE,
                    _ => false,
                };
                let has_fault = !timeline.faults(entry.start, entry.end).all(is_harmless);
                (!history.exempts(Exemption::CallDuringFault, has_fault)).then(|| format!("{entry} has failed: {why}"))
            },
        ),
    ))
}

/// Returns how often a node has run an operation, in all of its lives.
fn runs(net: &Net, node: usize, entry: &Entry) -> usize {
    let message = entry.message();
    net.heard(node).iter().filter(|heard| *heard.message == *message).count()
}

fn agrees(answer: Performed, runs: usize) -> bool {
    match answer {
        Performed::Yes => runs == 1,
        Performed::No => runs == 0,
        _ => runs <= 1,
    }
}

fn performed(entry: &Entry) -> Performed {
    match &entry.result {
        Some(Ok(_)) => Performed::Yes,
        Some(Err(why)) => why.performed(),
        None => Performed::Unknown,
    }
}

pub(super) fn wrong_answers<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let mut counts = vec![0; journal.entries.len()];
    for entry in (0..net.len()).flat_map(|node| net.heard(node)).filter_map(|heard| journal.find(&heard.message)) {
        counts[entry.number] += 1;
    }
    let mut calls = journal.entries.iter().zip(counts).filter(|(entry, _)| entry.what.is_call());
    let wrong = calls.find(|(entry, count)| !agrees(performed(entry), *count));
    Box::pin(ready(
        wrong.map(|(entry, count)| format!("{entry} has run {count} times, and returned {:?}", entry.result)),
    ))
}

/// Each member has run a call on all as its reply says, and replies with a value unless there is a fault.
pub(super) fn wrong_replies<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let mut polls = journal.entries.iter().filter(|entry| entry.what == Operation::Poll);
    Box::pin(ready(polls.find_map(|entry| {
        let has_fault = net.timeline().faults(entry.start, entry.end).next().is_some();
        (0..net.len()).find_map(|node| {
            let sid = net.addr(node).sid();
            let answer = match &entry.result {
                Some(Ok(Seen::Replies(replies))) if replies.values.contains_key(&sid) => Performed::Yes,
                Some(Ok(Seen::Replies(replies))) => {
                    replies.errors.get(&sid).map_or(Performed::No, CallError::performed)
                }
                _ => performed(entry),
            };
            let count = runs(net, node, entry);
            let is_due = net.timeline().lives.get(&(node, 0)).is_some_and(|life| life.started <= entry.start);
            let is_right = agrees(answer, count)
                && (answer == Performed::Yes || !is_due || history.exempts(Exemption::CallDuringFault, has_fault));
            (!is_right).then(|| format!("node {node} has run {entry} {count} times, and its reply says {answer:?}"))
        })
    })))
}
