//! Whether a node could still have got a rumor when it reported a gap for it. A gap is a loss, and is right only if it could not.

use std::time::Duration;

use chinwag_protocol::assumptions::Record;

use super::{
    assumptions::{has_overflowed, may_look_earlier},
    stays::Stays,
};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, ProcessId, ReportedGap, SPREAD},
    },
    edits::periods::Standing,
    workloads::{
        clients::Entry,
        lies::{forged_rumors, was_lied_about},
        streams::Streams,
    },
};

/// Returns why a gap may cover the rumors of an operation, or else a member from which the node could have got them.
pub(super) fn excuse_of_gap(
    net: &Net,
    history: &History,
    gap: &ReportedGap,
    entry: &Entry,
) -> Result<Exemption, usize> {
    let node = gap.process.0;
    let stays = Stays::of(net, history, &entry.group);
    let time = entry.start..=gap.at;
    if may_be_dropped(net, history, entry, gap.at) {
        return Ok(Exemption::WithinGap);
    }
    let mut holders = holders(net, entry, gap);
    holders.retain(|holder| stays.is_member(holder.0, &time));
    if holders.is_empty() {
        return Ok(Exemption::WithinGap);
    }
    let is_in_reach = |holder: &&ProcessId| {
        let timeline = net.timeline();
        let ends = [node, holder.0];
        let mut faults = timeline.faults_among(&ends, gap.at.saturating_sub(SPREAD), gap.at);
        // a node that has just started asks as any other does
        faults.all(|span| span.fault.is_absence_of(node) || matches!(span.fault, Fault::Clock(_)))
            && stays.holds(holder.0, node, Standing::In, &(gap.at..=gap.at))
            && stays.holds(node, holder.0, Standing::In, &(gap.at..=gap.at))
    };
    // the origin says itself whether it holds a rumor, so a node waits for it
    let holder = holders.iter().find(|holder| **holder == entry.process).or_else(|| holders.iter().find(is_in_reach));
    match holder {
        None => Ok(Exemption::HolderWasOutOfReach),
        Some(_) if has_overflowed(net, node, &[Record::Origins, Record::DeletedGroups], gap.at) => {
            Ok(Exemption::RecordIsFull)
        }
        Some(_) if may_look_earlier(net, history, net.remembers_since(node), entry.process.0, entry.start) => {
            Ok(Exemption::WrongClockJudged)
        }
        Some(_) if was_lied_about(net, entry.process.0, time) => Ok(Exemption::MemberLies),
        Some(holder) => Err(holder.0),
    }
}

/// Returns whether members can have dropped the rumors of an operation by some time, for their age or for later ones.
fn may_be_dropped(net: &Net, history: &History, entry: &Entry, by: Duration) -> bool {
    let settings = &net.0.settings;
    let age = by.saturating_sub(entry.start).mul_f64(1.0 + history.drift) + history.trips();
    let journal = history.journal.borrow();
    let others = journal.entries.iter().filter(|other| other.group == entry.group && other.start <= by);
    let of_clients: usize = others
        .filter(|other| other.what.is_rumor() || other.what.is_write() || other.what.is_spread())
        .map(|other| other.what.most_rumors())
        .sum();
    let rumors = of_clients
        + history.told.len()
        + history.sent.len()
        + history.ledger.borrow().writers.len()
        + history.canaries.borrow().len()
        + forged_rumors(net);
    age >= settings.retained_age || rumors > settings.retained_rumors
}

/// Returns the other processes that have been up since they ran all rumors of an operation, until after a gap.
fn holders(net: &Net, entry: &Entry, gap: &ReportedGap) -> Vec<ProcessId> {
    let streams = Streams::of(net);
    let had_them_by = |(node, life): ProcessId| {
        if entry.what.is_spread() {
            let all = 0..streams.length(entry.number);
            let has_all = streams.performed(entry.number, node, life..=life) == [all];
            return has_all.then(|| streams.last_at(entry.number, (node, life)));
        }
        let message = entry.message();
        net.heard(node).iter().find(|heard| heard.life == life && *heard.message == *message).map(|heard| heard.at)
    };
    let mut holders = Vec::new();
    let timeline = net.timeline();
    for (&process, life) in &timeline.lives {
        let runs_on = life.started <= entry.start && life.stopping.min(life.ended) > gap.at;
        let has_left = timeline.faults(entry.start, gap.at).any(|span| span.fault == Fault::Left(process.0));
        if process.0 != gap.process.0
            && runs_on
            && !has_left
            && had_them_by(process).is_some_and(|at| at + SPREAD < gap.at || process == entry.process)
        {
            holders.push(process);
        }
    }
    holders
}
