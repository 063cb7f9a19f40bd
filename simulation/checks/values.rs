//! Checks of the reads and writes of clients.

use std::{future::ready, time::Duration};

use super::{future::CheckFuture, stays::Stays};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, MOMENT, SPREAD, Span, Timeline},
    },
    edits::periods::Standing,
    workloads::clients::{Entry, MARKS, Operation, Seen, Values, has_replica, read, read_replaced},
};

/// Whether an acknowledged write has reached the other members before its writer ended.
fn has_left_writer(timeline: &Timeline, write: &Entry) -> bool {
    let Some(writer) = timeline.lives.get(&write.process) else { return false };
    let is_harmless = |span: &Span| match span.fault {
        Fault::Drain(node) => writer.has_drained || node == write.process.0,
        Fault::Down(node) => node == write.process.0,
        _ => false,
    };
    timeline.spread(write.start, write.end) < writer.ended
        || timeline.faults(write.start, writer.ended.saturating_add(SPREAD)).all(is_harmless)
}

/// Whether the nodes that started during a time could learn of the members that ran.
fn had_seed(timeline: &Timeline, from: Duration, to: Duration) -> bool {
    timeline.faults(from, to).all(|span| span.fault != Fault::NoSeed)
}

/// Whether a write may have been lost: values last as long as a member runs, or on disks.
fn may_be_lost(net: &Net, history: &History, write: &Entry) -> bool {
    let timeline = net.timeline();
    let (writer, life) = write.process;
    if net.remembers(writer) <= life && !net.is_missing(writer) {
        return false;
    }
    let remembers = |node: usize| net.remembers_since(node) < write.start;
    let has_witness = timeline.spread(write.start, write.end) < net.now() && net.present().any(remembers);
    history.exempts(Exemption::WriterHasEnded, !has_left_writer(&timeline, write))
        || history.exempts(Exemption::NoSeedWasReady, !had_seed(&timeline, write.start, net.now()) && !has_witness)
}

/// Says which acknowledged write a node lacks without an exemption.
fn find_lacking(values: &Values, operations: &[Entry], is_exempt: impl Fn(&Entry) -> bool) -> Option<String> {
    let writes = |what| operations.iter().filter(move |write| write.what == what && write.is_acknowledged());
    let is_lacking = |set: &&Entry| !values.keys.contains_key(&set.number.to_string()) && !is_exempt(set);
    if let Some(set) = writes(Operation::Set).find(is_lacking) {
        return Some(format!("lacks the key of {set}"));
    }
    if values.count >= writes(Operation::Add).count() {
        return None;
    }
    let due = writes(Operation::Add).filter(|add| !is_exempt(add)).count();
    (values.count < due).then(|| format!("counts {} after {due} additions", values.count))
}

/// A read has the writes that have had time to spread. It may fail instead.
pub(super) fn empty_reads<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    Box::pin(ready(journal.entries.iter().find_map(|read| {
        let Some(Ok(Seen::Values(values))) = &read.result else { return None };
        let is_exempt = |write: &Entry| {
            let has_spread = timeline.spread(write.start, write.end) < read.start;
            let is_newer = timeline.lives[&read.process].ready > write.start;
            let is_handed_over = write.end + SPREAD < read.start && timeline.has_only_drains(write.start, read.end);
            history.exempts(Exemption::WriteIsSpreading, !has_spread && !is_handed_over)
                || history.exempts(Exemption::WriterHasEnded, !has_left_writer(&timeline, write))
                || history.exempts(Exemption::NoSeedWasReady, is_newer && !had_seed(&timeline, write.start, read.end))
        };
        Some(format!("{read} {}", find_lacking(values, &journal.entries[..read.number], is_exempt)?))
    })))
}

/// All members have the same values, which are those that were written.
pub(super) fn lost_writes<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let mut first = None;
        for node in net.present() {
            let own = match (read(net, node).await, read_replaced(net, node).await) {
                (Ok(values), Ok(replaced)) => (values, replaced),
                (Err(why), _) | (_, Err(why)) => return Some(format!("node {node} answers no read: {why}")),
            };
            if *first.get_or_insert_with(|| own.clone()) != own {
                return Some(format!("the first node has {first:?}, and node {node} has {own:?}"));
            }
        }
        let journal = history.journal.borrow();
        let (values, replaced) = first?;
        let additions = journal.entries.iter().filter(|entry| entry.what == Operation::Add).count();
        if values.count > additions {
            return Some(format!("the members count {} after {additions} additions", values.count));
        }
        let is_exempt = |write: &Entry| may_be_lost(net, history, write);
        let mut replacing =
            journal.entries.iter().filter(|write| write.what == Operation::Replace && write.is_acknowledged());
        match replacing.find(|write| !replaced.contains_key(&write.key()) && !is_exempt(write)) {
            Some(write) => Some(format!("each member lacks the key of {write}")),
            None => Some(format!("each member {}", find_lacking(&values, &journal.entries, is_exempt)?)),
        }
    })
}

/// A write wins over the one that it has read, and over an earlier one unless a wrong clock has stamped a write to their key.
pub(super) fn earlier_winners<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let winners = read_replaced(net, net.present().next()?).await.ok()?;
        let journal = history.journal.borrow();
        let timeline = net.timeline();
        let writes = || journal.entries.iter().filter(|entry| entry.what == Operation::Replace);
        let had_wrong_clock = |write: &Entry| {
            let is_wrong = |span: &Span| span.fault == Fault::Clock(write.process.0) && span.to >= write.start;
            timeline.faults(write.start, write.end).any(is_wrong)
        };
        writes().filter(|write| write.is_acknowledged()).find_map(|write| {
            let winner = journal.entries.get(*winners.get(&write.key())?)?;
            let has_read = matches!(write.result, Some(Ok(Seen::Replaced(Some(read)))) if read == winner.number);
            let is_later = winner.end.saturating_add(MOMENT) < write.start;
            if !has_read && !is_later || may_be_lost(net, history, write) {
                return None;
            }
            if has_read {
                return Some(format!("{write} has lost to {winner}, which it had read"));
            }
            let is_misdated = writes().any(|other| other.key() == write.key() && had_wrong_clock(other));
            (!history.exempts(Exemption::WrongClock, is_misdated))
                .then(|| format!("{write} has lost to {winner}, and the clocks were right"))
        })
    })
}

/// Another member holds a replicated write when it is acknowledged. If such a member runs on, all get the write.
pub(super) fn lost_replicas<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    Box::pin(ready(journal.entries.iter().find_map(|write| {
        let Some(Ok(Seen::Holders(holders))) = &write.result else { return None };
        let one_has_ended = timeline.lives.values().any(|life| (write.start..=write.end).contains(&life.ended));
        if holders.is_empty() && !history.exempts(Exemption::WriterHasEnded, one_has_ended) {
            return Some(format!("no other member held {write} when it was acknowledged"));
        }
        let lacking = net.present().find(|node| !has_replica(net, *node, write))?;
        let is_held = holders.iter().any(|holder| timeline.lives[holder].ended == Duration::MAX);
        (is_held || !may_be_lost(net, history, write)).then(|| format!("node {lacking} lacks {write}"))
    })))
}

/// Each member has the keys of the writers that have stayed in the group, and no key from before its last deletion.
pub(super) fn wrong_marks<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let stays = Stays::of_clients(net, history);
    let now = net.now()..=net.now();
    let journal = history.journal.borrow();
    Box::pin(ready(journal.of(Operation::Mark).filter(|write| write.is_acknowledged()).find_map(|write| {
        let stays = &stays[&write.group];
        let writer = write.process.0;
        let is_kept = stays.since(writer).is_some_and(|since| since < write.start);
        net.present().filter(|node| stays.since(*node).is_some()).find_map(|node| {
            let marks = net.node(node).group(write.group.as_str()).map::<String, u32>(MARKS);
            if marks.get(write.message()).is_ok_and(|value| value.is_some()) {
                stays
                    .was_deleted_after(write.end)
                    .then(|| format!("node {node} has {write}, although the group was deleted since"))
            } else {
                let are_together =
                    stays.holds(writer, node, Standing::In, &now) && stays.holds(node, writer, Standing::In, &now);
                (are_together && !history.exempts(Exemption::WriterHasLeftGroup, !is_kept))
                    .then(|| format!("node {node} lacks {write}"))
            }
        })
    })))
}
