//! Checks of the calls of clients: by key, on any member, on a singleton, and on all members.

use std::{future::ready, time::Duration};

use chinwag_protocol::call::{CallError, Performed};

use super::{future::CheckFuture, stays::Stays};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, Span},
    },
    edits::periods::Standing,
    workloads::clients::{Entry, Operation, Seen},
};

/// The longest pause of a caller that must cost no call. Members remove a node that pauses for longer.
const MAX_HARMLESS_PAUSE: Duration = Duration::from_secs(2);

/// No call fails because other nodes drain and restart, even if its caller is busy for a moment.
pub(super) fn failed_calls<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let mut calls = journal.of(Operation::Call).chain(journal.of(Operation::Any));
    Box::pin(ready(calls.find_map(|entry| {
        let why = entry.error()?;
        let is_named = |node: &usize| why.message.contains(&net.addr(*node).to_string());
        // an error that names no member may concern any
        let callees = (0..net.len()).find(is_named).map_or(0..net.len(), |callee| callee..callee + 1);
        (!meets_fault(net, history, entry, callees, entry.end)).then(|| format!("{entry} has failed: {why}"))
    })))
}

/// Whether a caller or its callees have had a fault that can cost a call, from its start until some time.
pub(super) fn meets_fault(
    net: &Net,
    history: &History,
    entry: &Entry,
    callees: impl IntoIterator<Item = usize>,
    until: Duration,
) -> bool {
    let caller = entry.process.0;
    let timeline = net.timeline();
    let is_harmless = |span: &Span| match span.fault {
        Fault::Drain(node) => node != caller,
        Fault::Down(node) => {
            node != caller && timeline.lives.get(&(node, 0)).is_some_and(|first| span.to == first.ready)
        }
        Fault::Pause(node) => node == caller && span.to - span.from < MAX_HARMLESS_PAUSE,
        _ => false,
    };
    let nodes = Vec::from_iter(callees.into_iter().chain([caller]));
    history.exempts(Exemption::CallDuringFault, !timeline.faults_among(&nodes, entry.start, until).all(is_harmless))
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
        (0..net.len()).find_map(|node| {
            let timeline = net.timeline();
            // the caller's own answer also comes through a relay
            let is_isolated = node == entry.process.0
                && (0..net.len()).all(|other| other == node || timeline.are_apart(node, other, entry.start, entry.end));
            let has_fault =
                is_isolated || timeline.faults_among(&[entry.process.0, node], entry.start, entry.end).next().is_some();
            let sid = net.addr(node).sid();
            let answer = match &entry.result {
                Some(Ok(Seen::Replies(replies))) if replies.values.contains_key(&sid) => Performed::Yes,
                Some(Ok(Seen::Replies(replies))) => {
                    replies.errors.get(&sid).map_or(Performed::No, CallError::performed)
                }
                _ => performed(entry),
            };
            // A caller asks its relay again after an eighth of the time, and replaces it after a further sixth.
            let last_third = entry.end - (entry.end - entry.start) / 3;
            let may_lack_relay = answer == Performed::Unknown
                && timeline.faults(last_third, entry.end).any(|span| span.from >= last_third);
            let has_fault = has_fault || may_lack_relay;
            let count = runs(net, node, entry);
            let is_due = net.timeline().lives.get(&(node, 0)).is_some_and(|life| life.started <= entry.start)
                && !(net.is_missing(node) && net.timeline().lives[&(node, net.life(node))].ended < entry.start);
            let is_right = agrees(answer, count)
                && (answer == Performed::Yes || !is_due || history.exempts(Exemption::CallDuringFault, has_fault));
            (!is_right).then(|| format!("node {node} has run {entry} {count} times, and its reply says {answer:?}"))
        })
    })))
}

/// Once its node has had time to hear of the edits, a call that succeeds has run on each member that runs, and on no other node.
pub(super) fn wrong_audiences<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let stays = Stays::of_clients(net, history);
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    Box::pin(ready(journal.of(Operation::Census).find_map(|entry| {
        let Some(Ok(Seen::Replies(replies))) = &entry.result else { return None };
        let caller = entry.process.0;
        let stays = &stays[&entry.group];
        let time = entry.start..=entry.end;
        let is_starting = timeline.lives[&entry.process].ready > entry.start;
        (0..net.len()).find_map(|node| {
            let is_ready = timeline
                .lives
                .range((node, 0)..(node + 1, 0))
                .any(|(_, life)| life.ready < entry.start && entry.end < life.stopping.min(life.ended));
            let what = match (stays.settled(caller, node, &time), runs(net, node, entry)) {
                (_, 2..) => return Some(format!("{entry} has run twice on node {node}")),
                (Standing::Out, 1) => "has run on the outsider",
                (Standing::In, 0) if is_ready && replies.errors.is_empty() => "has left out the member",
                _ => return None,
            };
            // A member that has failed is in no view. A node that starts has to wait, or to refuse the call.
            let has_fault = runs(net, node, entry) == 0
                && timeline
                    .faults_among(&[caller, node], entry.start, entry.end)
                    .any(|span| !(is_starting && span.fault.is_absence_of(caller)));
            let state = if is_starting {
                "starting"
            } else if stays.has_listed(caller, caller, &time) {
                "a member"
            } else {
                "outside"
            };
            (!history.exempts(Exemption::CallDuringFault, has_fault))
                .then(|| format!("{entry} {what} {node}, while its node was {state}"))
        })
    })))
}
