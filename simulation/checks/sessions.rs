//! Checks of unnamed actors, and of the conversations that a drain interrupts.

use std::{future::ready, time::Duration};

use super::{future::CheckFuture, losses::Counters};
use crate::{
    Net,
    checks::{exemptions::Exemption, history::History, timeline::Fault},
    workloads::{clients::Operation, handlers::batch, sessions::RefusedGoodbyes, streams::receiver_of},
};

/// The time within which an idle actor has run a batch.
const RUN_WITHIN: Duration = Duration::from_secs(5);

/// A handler that has begun before the drain of its node gets the reply to its address.
pub(super) fn broken_conversations<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    Box::pin(ready(journal.of(Operation::Converse).find_map(|entry| {
        let why = entry.error()?;
        let host = receiver_of(net, entry.process.0);
        let (began, _) = *net.reach(&entry.message()).curve.first()?;
        let has_fault = timeline
            .faults_among(&[entry.process.0, host], entry.start, entry.end)
            .any(|span| span.fault != Fault::Drain(host) || span.from <= began);
        (!history.exempts(Exemption::CallDuringFault, has_fault)).then(|| format!("{entry} has failed: {why}"))
    })))
}

/// A drain accepts what an actor sends while it stops, or says that it could not hand over its messages.
pub(super) fn refused_goodbyes<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let timeline = net.timeline();
    let refused = net.state::<RefusedGoodbyes>().lock().iter().copied().find(|process| {
        let has_reported = timeline.losses.get(process).is_some_and(|losses| {
            // these actors stop at once, so only a pause leaves them no time
            let was_paused = timeline.faults(losses.at, losses.at).any(|span| span.fault == Fault::Pause(process.0));
            losses.has_kept_some || losses.has_left_actors && was_paused
        });
        timeline.lives[process].has_drained && !history.exempts(Exemption::ReportedByDrain, has_reported)
    });
    Box::pin(ready(
        refused.map(|(node, life)| format!("the drain of life {life} of node {node} has refused a goodbye")),
    ))
}

/// Neither sessions that hang nor the actor's own panics delay the other messages to an address.
pub(super) fn stalled_addresses<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    let mut counters = Counters::of(net, history);
    let batches = journal.of(Operation::Broadcast).chain(journal.of(Operation::Provoke));
    Box::pin(ready(batches.filter(|entry| entry.is_acknowledged()).find_map(|entry| {
        let due = entry.end + RUN_WITHIN + history.trips();
        let is_late = |message: &String| net.reach(message).curve.first().is_none_or(|(at, _)| *at > due);
        let late = batch(&entry.message()).filter(is_late).count();
        let ends = [entry.process.0, receiver_of(net, entry.process.0)];
        let has_fault = timeline.faults_among(&ends, entry.start, due).next().is_some();
        if late > 0 && !history.exempts(Exemption::CallDuringFault, has_fault) {
            return Some(format!("{late} messages of {entry} had not run at {due:?}"));
        }
        let lost = batch(&entry.message()).filter(|message| net.reach(message).nodes == 0).count();
        (lost > 0 && !counters.account_for(entry, &ends[1..], lost as u64))
            .then(|| format!("{lost} messages of {entry} have not run, and nobody has reported that"))
    })))
}
