//! Checks of the actors for each key.

use std::{collections::BTreeSet, future::ready};

use super::{
    future::CheckFuture,
    losses::Counters,
    singletons::{find_overlap, separates, with_ends},
};
use crate::{
    Net,
    checks::{exemptions::Exemption, history::History, timeline::SPREAD},
    workloads::{clients::Operation, rooms::Rooms},
};

/// Two instances of a key run only while their hosts may not hear of each other.
pub(super) fn overlaps<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let tenures = net.state::<Rooms>().lock().tenures.clone();
    Box::pin(ready(tenures.into_iter().find_map(|(key, tenures)| {
        Some(format!("of room {key}, {}", find_overlap(net, history, &with_ends(net, tenures))?))
    })))
}

/// No line runs twice. The lines of a client keep their order, unless a live host can have been declared failed.
pub(super) fn disordered_lines<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let rooms = net.state::<Rooms>();
    let records = rooms.lock();
    Box::pin(ready(history.journal.borrow().of(Operation::Chat).find_map(|entry| {
        let mut visits = records.handled.iter().filter(|((operation, _), _)| *operation == entry.number);
        visits.find_map(|((_, key), numbers)| {
            if BTreeSet::from_iter(numbers).len() < numbers.len() {
                return Some(format!("a line of {entry} has run twice in room {key}"));
            }
            let pair = numbers.windows(2).find(|pair| pair[1] < pair[0])?;
            let since = entry.start.saturating_sub(SPREAD + history.trips());
            let were_apart = net.timeline().faults(since, entry.end).any(separates);
            (!history.exempts(Exemption::OverlapDuringFault, were_apart))
                .then(|| format!("room {key} has run line {} of {entry} after {}", pair[1], pair[0]))
        })
    })))
}

/// A room hears of a dropped tie after the one-way lines of its client, unless a live node can have been declared failed.
pub(super) fn early_breaks<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let rooms = net.state::<Rooms>();
    let records = rooms.lock();
    Box::pin(ready(history.journal.borrow().of(Operation::Chat).find_map(|entry| {
        let mut breaks = records.handled_before_break.iter().filter(|((operation, _), _)| *operation == entry.number);
        breaks.find_map(|(visit @ (_, key), before)| {
            let accepted = records.accepted.get(visit)?;
            let late = records.handled.get(visit)?[*before..].iter().find(|number| accepted.contains(number))?;
            let margin = SPREAD + history.trips();
            let since = entry.start.saturating_sub(margin);
            let were_apart = net.timeline().faults(since, entry.end.saturating_add(margin)).any(separates);
            (!history.exempts(Exemption::OverlapDuringFault, were_apart))
                .then(|| format!("room {key} has run line {late} of {entry} after the break of its tie"))
        })
    })))
}

/// Each line that was accepted has run, is counted, or has ended with a process that had it.
pub(super) fn unreported_losses<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let mut counters = Counters::of(net, history);
    let hosts = Vec::from_iter(0..net.len());
    Box::pin(ready(history.journal.borrow().of(Operation::Chat).find_map(|entry| {
        let lost = lost_lines(net, entry.number);
        (lost > 0 && !counters.account_for(entry, &hosts, lost))
            .then(|| format!("{lost} lines of {entry} have not run, and nobody has reported that"))
    })))
}

/// While hosts only drain and restart, one after the other, no line is lost at all.
pub(super) fn losses_in_drains<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(history.journal.borrow().of(Operation::Chat).find_map(|entry| {
        let timeline = net.timeline();
        let since = entry.start.saturating_sub(SPREAD + history.trips());
        let until = entry.end.saturating_add(SPREAD + history.trips());
        let is_steady = |node| !timeline.faults(since, until).any(|span| span.fault.is_absence_of(node));
        let is_calm =
            timeline.has_only_drains(since, until) && timeline.formed <= since && (0..net.len()).any(is_steady);
        let lost = if is_calm { lost_lines(net, entry.number) } else { 0 };
        (lost > 0).then(|| format!("{lost} lines of {entry} have not run"))
    })))
}

fn lost_lines(net: &Net, operation: usize) -> u64 {
    let rooms = net.state::<Rooms>();
    let records = rooms.lock();
    let mut lost = 0;
    for (visit, accepted) in records.accepted.iter().filter(|((of, _), _)| *of == operation) {
        let run = records.handled.get(visit).into_iter().flatten().filter(|number| accepted.contains(number));
        lost += accepted.len().saturating_sub(run.count()) as u64;
    }
    lost
}
