//! Checks of streams at full rate.

use std::{future::ready, time::Duration};

use chinwag_protocol::bounds::Bounded;

use super::{
    future::CheckFuture,
    reports::use_up,
    rumors::{account_for_rumors, is_forgotten},
};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, Losses},
    },
    workloads::{
        clients::{Entry, Operation},
        streams::{Streams, receiver_of},
    },
};

/// The time within which members have a flood that has to go around a cut: that of some timeouts, and `FLOOD_LATENCIES` latencies.
const KEEPING_UP: Duration = Duration::from_secs(10);
const FLOOD_LATENCIES: u32 = 100;

/// Whether rumors can expire before they have gone around a cut.
pub(super) fn expire_before_detour(net: &Net) -> bool {
    let retained = net.0.settings.bounds.get(Bounded::RetainedSeconds);
    retained.is_some_and(|seconds| Duration::from_secs(seconds.into()) < KEEPING_UP)
}

pub(super) fn disordered_streams<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(Streams::of(net).disorder.borrow().clone()))
}

pub(super) fn pending_streams<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let first = Streams::of(net).running.borrow().first().copied();
    Box::pin(ready(
        first.and_then(|number| Some(format!("{} still waits", history.journal.borrow().entries.get(number)?))),
    ))
}

/// While only links are cut, and a third node reaches both ends, every member has a flood soon.
pub(super) fn lagging_members<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    let streams = Streams::of(net);
    let mut floods = journal.entries.iter().filter(|entry| entry.what == Operation::Flood);
    Box::pin(ready(floods.find_map(|entry| {
        let due = entry.start + KEEPING_UP + FLOOD_LATENCIES * history.latency;
        let faults = Vec::from_iter(timeline.faults(entry.start, due).map(|span| span.fault));
        let is_cut_off =
            |node| faults.iter().any(|fault| matches!(fault, Fault::Cut(one, other) if [*one, *other].contains(&node)));
        let has_arrived = |node: &usize| timeline.lives.get(&(*node, 0)).is_some_and(|first| first.ready < entry.start);
        let has_third = !(0..net.len()).filter(has_arrived).all(is_cut_off)
            && faults.iter().all(|fault| matches!(fault, Fault::Cut(..)));
        net.present().find_map(|node| {
            let process = (node, net.life(node));
            let lacking = streams.lacking(entry.number, process);
            let last = streams.last_at(entry.number, process);
            let was_ready = timeline.lives.get(&process)?.ready < entry.start;
            let is_late = (lacking > 0 || last > due)
                && !history.exempts(Exemption::BeforeEntry, !was_ready)
                && !history.exempts(Exemption::SlowMember, streams.slow_until() > entry.start)
                && !history.exempts(Exemption::FloodDuringFault, !has_third)
                && !history.exempts(
                    Exemption::RetentionIsShort,
                    expire_before_detour(net) && !faults.is_empty() && last <= due,
                );
            is_late
                .then(|| format!("node {node} lacks {lacking} messages of {entry}, and had its last one at {last:?}"))
        })
    })))
}

/// Each accepted message of a stream has run, lies within a gap of its origin, or uses up one unit of a counter. The numbers of those
/// that have run only rise, so their count says exactly how many are missing.
pub(super) fn incomplete_streams<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let mut losses = net.timeline().losses.clone();
        losses.extend(net.present().map(|node| ((node, net.life(node)), Losses::of(&net.node(node), net.now()))));
        let journal = history.journal.borrow();
        // another check reports a single rumor that is missing
        for (node, mut reports) in account_for_rumors(net, history).ok()? {
            let process = (node, net.life(node));
            let is_for_node = |entry: &&Entry| {
                entry.what.is_spread() || entry.what == Operation::Tell && receiver_of(net, entry.process.0) == node
            };
            for entry in journal.entries.iter().filter(is_for_node) {
                let lacking = Streams::of(net).lacking(entry.number, process);
                if lacking == 0 {
                    continue;
                }
                let mut missing = u64::from(lacking.saturating_sub(exempt(net, history, entry, node)));
                if entry.what.is_spread() {
                    let owed = missing;
                    missing = reports.take_from_gaps(entry, owed);
                    // Only a position shows the loss of the last messages. A gap may have reported them already.
                    let last = u64::from(Streams::of(net).after_last(entry.number, process));
                    let mut last = last.saturating_sub(owed - missing);
                    history.exempts(
                        Exemption::OriginWasForgotten,
                        is_forgotten(net, history, entry) && use_up(&mut last, &mut missing),
                    );
                    history.exempts(
                        Exemption::Counted,
                        use_up(&mut losses.entry(process).or_default().rumors, &mut missing),
                    );
                } else {
                    for counting in [process, entry.process] {
                        let counter = &mut losses.entry(counting).or_default().messages;
                        history.exempts(Exemption::Counted, use_up(counter, &mut missing));
                    }
                }
                if missing > 0 {
                    return Some(format!("node {node} lacks {missing} messages of {entry} that nobody has reported"));
                }
            }
        }
        None
    })
}

/// Returns how many messages of a stream are not owed to the present life of a node.
fn exempt(net: &Net, history: &History, entry: &Entry, node: usize) -> u32 {
    let timeline = net.timeline();
    let sender = &timeline.lives[&entry.process];
    let streams = Streams::of(net);
    let ends = [entry.process.0, node];
    // an origin waits for each member, and the sender of one-way messages only for their receiver
    let delivered = timeline.spread_despite(
        entry.start,
        entry.end.max(streams.slow_until()).saturating_add(FLOOD_LATENCIES * history.latency),
        |span| entry.what.is_spread() || timeline.concerns(span, &ends),
    );
    let under_way = entry.start..delivered;
    let has_ended = under_way.contains(&sender.ended);
    let has_left =
        timeline.faults_among(&ends, entry.start, delivered).any(|span| matches!(span.fault, Fault::Left(_)));
    let has_kept_some = timeline.losses.get(&entry.process).is_some_and(|losses| losses.has_kept_some);
    // the member to which a drain hands its rumors can end in turn
    let another_has_ended =
        timeline.lives.iter().any(|(process, life)| *process != entry.process && under_way.contains(&life.ended));
    let is_undisturbed_flood = entry.what == Operation::Flood && timeline.has_only_drains(entry.start, sender.ended);
    if history.exempts(Exemption::BeforeEntry, timeline.lives[&(node, net.life(node))].ready >= entry.start)
        || history.exempts(Exemption::NodeHasLeft, has_left)
    {
        return u32::MAX;
    }
    let has_lost_queue = history.exempts(Exemption::SenderHasEnded, has_ended && sender.was_killed)
        || history.exempts(Exemption::ReportedByDrain, has_ended && has_kept_some && !is_undisturbed_flood)
        || history
            .exempts(Exemption::HoldersHaveEnded, entry.what == Operation::Spread && has_ended && another_has_ended);
    // only the messages after the last one that a survivor has performed can be lost so
    let tails = net.present().map(|other| streams.after_last(entry.number, (other, net.life(other))));
    if has_lost_queue { tails.min().unwrap_or(0) } else { 0 }
}
