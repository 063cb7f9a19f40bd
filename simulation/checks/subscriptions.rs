//! The check that a subscriber learns of a loss in time.

use std::{future::ready, time::Duration};

use super::future::CheckFuture;
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, ProcessId, REMOVED_WITHIN},
    },
    workloads::{
        clients::{Seen, TOPIC},
        sharing::Subscriber,
    },
};

/// The time after the stall time within which a subscriber has its gap.
const GAP_WITHIN: Duration = Duration::from_secs(3);

/// Within the stall time, a subscriber has a message, a gap in its place, or the end of its subscription.
pub(super) fn silent_subscriptions<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let ledger = history.ledger.borrow();
    let timeline = net.timeline();
    let time = |instant| instant - net.0.network.started;
    let mut subscribers = ledger.subscribers.iter().filter(|subscriber| subscriber.topic == TOPIC);
    Box::pin(ready(subscribers.find_map(|subscriber| {
        let node = subscriber.process.0;
        let since = time(subscriber.since);
        let life = timeline.lives.get(&subscriber.process)?;
        let end = subscriber.ended.map_or(net.now(), time).min(life.stopping).min(life.ended);
        journal.entries.iter().filter(|entry| entry.start > since).find_map(|entry| {
            let Some(Ok(Seen::Published(count))) = entry.result else { return None };
            let is_informed_by = |due| {
                let (last, has_gap) = progress(net, subscriber, entry.process, due);
                due > end || has_gap || last >= Some(count - 1)
            };
            let due = entry.end + net.0.settings.stall_time + GAP_WITHIN;
            if is_informed_by(due) {
                return None;
            }
            let (last, _) = progress(net, subscriber, entry.process, due);
            let publisher = timeline.lives.get(&entry.process)?;
            let faults = || timeline.faults(entry.start, due).map(|span| span.fault);
            let have_met = publisher.ready < since && timeline.faults(since, since).next().is_none();
            let is_silent = publisher.ended <= due
                || timeline.are_apart(node, entry.process.0, entry.start, due)
                || timeline.are_severed(node, entry.process.0, entry.start, due);
            let is_exempt = history
                .exempts(Exemption::NodeWasPaused, faults().any(|fault| fault == Fault::Pause(node)))
                || history.exempts(Exemption::PublisherWasCutOff, last.is_none() && (!have_met || is_silent))
                || history
                    .exempts(Exemption::GapCameWithVerdict, is_silent && is_informed_by(entry.end + REMOVED_WITHIN));
            (!is_exempt).then(|| {
                format!("at {due:?}, a subscriber on node {node} had neither the messages of {entry} nor a gap")
            })
        })
    })))
}

/// Returns the number of the last message that a subscriber had of a publisher at some time, and whether a gap had followed it.
fn progress(net: &Net, subscriber: &Subscriber, publisher: ProcessId, until: Duration) -> (Option<u32>, bool) {
    let nid = net.addr(publisher.0).nid();
    let mut last = None;
    let mut has_gap = false;
    for (_, item) in subscriber.got.iter().take_while(|(at, _)| *at - net.0.network.started <= until) {
        match item {
            Ok((of, number)) if *of == publisher => {
                last = Some(*number);
                has_gap = false;
            }
            Err(gap) if gap.publisher.is_none_or(|of| of == nid) => has_gap = true,
            _ => {}
        }
    }
    (last, has_gap)
}
