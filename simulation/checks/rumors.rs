//! Checks of the single rumors that clients start.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    time::Duration,
};

use super::{future::CheckFuture, reports::Reports};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, MOMENT, SPREAD, Span},
    },
    workloads::clients::Operation,
};

/// The time that `gossip.send` takes at most while no member fails.
const MAX_SEND_TIME: Duration = Duration::from_secs(1);

pub(super) fn old_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    Box::pin(ready((0..net.len()).find_map(|node| {
        net.heard(node).into_iter().find_map(|heard| {
            let entry =
                journal.find(&heard.message).filter(|entry| entry.what.is_rumor() && entry.is_acknowledged())?;
            let started = timeline.lives.get(&(node, heard.life.min(net.remembers(node))))?.started;
            let is_new = heard.life >= net.remembers(node) || !net.has_disk(node);
            (is_new && entry.end + MOMENT + history.trips() < started).then(|| {
                format!("node {node}, which has started at {started:?}, has performed {entry} at {:?}", heard.at)
            })
        })
    })))
}

/// The rumors of one client to one actor keep their order, also through the restarts of a member that has a disk.
pub(super) fn swapped_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    Box::pin(ready((0..net.len()).find_map(|node| {
        let mut last = BTreeMap::new();
        net.heard(node).into_iter().find_map(|heard| {
            let entry =
                journal.find(&heard.message).filter(|entry| entry.what.is_rumor() && entry.is_acknowledged())?;
            let earlier = last.insert((heard.life.min(net.remembers(node)), entry.client, entry.process), entry)?;
            (earlier.number > entry.number).then(|| format!("node {node} has performed {entry} after {earlier}"))
        })
    })))
}

/// `gossip.send` waits for nobody while all members run. If two of them cannot reach each other, an origin finds that out by one request
/// that times out, and by one wait for the member's progress if few rumors are retained. Only the sends that begin until then are slow.
pub(super) fn slow_sends<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    // origins wait for a member with a backlog
    let has_backlog = journal.entries.iter().any(|entry| matches!(entry.what, Operation::Backlog | Operation::Late));
    let rumors: usize = journal.entries.iter().map(|entry| entry.what.most_rumors()).sum();
    let retains_few = net.0.settings.retained_rumors < 2 * rumors;
    let may_wait = has_backlog && net.0.settings.retained_rumors < rumors;
    let sends = journal.entries.iter().filter(|entry| entry.what == Operation::Gossip && entry.result.is_some());
    let slow: Vec<_> = sends.filter(|entry| entry.end - entry.start > MAX_SEND_TIME + history.trips()).collect();
    Box::pin(ready(slow.iter().find_map(|entry| {
        let is_due = match timeline.faults(entry.start, entry.end).collect::<Vec<_>>()[..] {
            [] => true,
            [Span { fault: Fault::Cut(..), from, .. }] => {
                let since_the_cut = slow.iter().filter(|first| first.process == entry.process && first.end > *from);
                let stall_time = if retains_few { 2 * net.0.settings.stall_time } else { Duration::ZERO };
                net.len() > 2
                    && since_the_cut.map(|first| first.end).min().is_some_and(|end| end + stall_time < entry.start)
            }
            _ => false,
        };
        let is_exempt = history.exempts(Exemption::SlowSendDuringFault, !is_due)
            || history.exempts(Exemption::SlowMember, may_wait);
        (!is_exempt).then(|| format!("{entry} took {:?}", entry.end - entry.start))
    })))
}

/// A member performs each rumor that was sent after it was first ready. A clean stop loses none.
pub(super) fn missing_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(account_for_rumors(net, history).err()))
}

/// Accounts for each rumor on each node. Returns what is left of the nodes' reports.
pub(super) fn account_for_rumors<'a>(
    net: &'a Net,
    history: &'a History,
) -> Result<BTreeMap<usize, Reports<'a>>, String> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    let performed = |node: usize, since: u32| -> BTreeSet<usize> {
        let heard = net.heard(node).into_iter().filter(|heard| heard.life >= since);
        heard.filter_map(|heard| Some(journal.find(&heard.message)?.number)).collect()
    };
    let held = Vec::from_iter((0..net.len()).map(|node| performed(node, net.life(node))));
    let runs_since = |node: usize| timeline.lives.get(&(node, net.life(node))).map(|life| life.ready);
    let mut all = BTreeMap::from_iter(net.present().map(|node| (node, Reports::of(net, history, node))));
    for (&node, reports) in &mut all {
        let has = performed(node, net.remembers(node));
        let entered = net.entered_at(node).unwrap_or(Duration::MAX);
        // for each origin, when it sent the first rumor that this node may lack; a write is a rumor, too
        let mut first_lacking = BTreeMap::new();
        let rumors = journal.entries.iter().filter(|entry| entry.what.is_rumor() || entry.what.is_write());
        for entry in rumors.filter(|entry| !has.contains(&entry.number)) {
            if history.exempts(Exemption::BeforeEntry, entry.start <= entered) {
                continue;
            }
            let first = *first_lacking.entry(entry.process).or_insert(entry.start);
            if entry.what.is_write() || !entry.is_acknowledged() {
                continue;
            }
            let origin = &timeline.lives[&entry.process];
            let has_left = |span: &Span| [Fault::Left(node), Fault::Left(entry.process.0)].contains(&span.fault);
            let holds = |other: usize| held[other].contains(&entry.number) && runs_since(other) < Some(first);
            let was_handed_over =
                origin.has_drained && timeline.has_only_drains(first, origin.ended) && runs_since(node) < Some(first);
            let is_held = origin.ended == Duration::MAX || was_handed_over || net.present().any(holds);
            let is_own_loss = node == entry.process.0 && origin.was_killed && origin.ended < entry.end + SPREAD;
            let is_explained = history
                .exempts(Exemption::NodeHasLeft, timeline.faults(entry.start, entry.end).any(has_left))
                || history.exempts(Exemption::OwnRumorInCrash, is_own_loss)
                || history.exempts(Exemption::HoldersHaveEnded, !is_held)
                || reports.take_from_gaps(entry, 1) == 0
                || reports.take_skipped();
            if !is_explained {
                return Err(format!("node {node} has not performed {entry}"));
            }
        }
    }
    Ok(all)
}
