//! The check that a gap counts exactly the rumors that its node has missed, except where the manual calls the count an upper bound.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    time::Duration,
};

use chinwag_protocol::{assumptions::Record, call::DEFAULT_DEADLINE};

use super::{
    assumptions::{has_overflowed, has_wrong_clock},
    future::CheckFuture,
    reports::use_up,
    rumors::is_forgotten,
    stays::Stays,
    streams::lacking,
};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{MOMENT, ReportedGap},
    },
    gid,
    workloads::{clients::Operation, handlers::Sending, lies::was_lied_about, streams::Streams},
};

/// The messages of one origin, as they concern one node.
#[derive(Clone, Copy, Default)]
struct OriginCounts {
    /// Those that the node may have missed during its stay.
    missed: u64,
    /// Those that it has not run, and is not owed.
    earlier: u64,
    performed: u64,
}

impl OriginCounts {
    fn add(&mut self, is_performed: bool, is_due: bool) {
        match (is_performed, is_due) {
            (true, _) => self.performed += 1,
            (false, true) => self.missed += 1,
            (false, false) => self.earlier += 1,
        }
    }
}

/// How many messages a node has reported as gaps in its present life.
pub(super) fn reported_gaps(net: &Net, node: usize) -> u64 {
    net.node(node).message_failures().iter().filter(|of| of.reason == "gap").map(|of| of.count).sum()
}

/// How many messages a node has reported as gaps in all lives that it remembers.
pub(super) fn remembered_gaps(net: &Net, node: usize) -> u64 {
    let timeline = net.timeline();
    let former = timeline.losses.range((node, net.remembers(node))..(node, net.life(node)));
    former.map(|(_, losses)| losses.gaps).sum::<u64>() + reported_gaps(net, node)
}

/// Finds a node that has reported more missed rumors than it has missed of those that were due to it. None is due that had started before
/// the first life that the node remembers. A node that runs a rumor after its gap fails this check, too.
pub(super) fn false_gaps<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let mut reporting = (0..net.len()).filter(|node| net.is_up(*node) && reported_gaps(net, *node) > 0);
    Box::pin(ready(
        reporting.find_map(|node| GapAudit { net, history, node, began: net.remembers_since(node) }.check().err()),
    ))
}

/// The gaps of the present life of a node.
struct GapAudit<'a> {
    net: &'a Net,
    history: &'a History,
    node: usize,
    /// When the first life began that the node remembers.
    began: Duration,
}

impl GapAudit<'_> {
    fn check(&self) -> Result<(), String> {
        let GapAudit { net, node, .. } = *self;
        let counts = self.count_by_origin();
        let process = (node, net.life(node));
        let gaps = Vec::from_iter(net.timeline().gaps.iter().filter(|gap| gap.process == process).cloned());
        for (origin, counts) in &counts {
            let own = Vec::from_iter(gaps.iter().filter(|gap| gap.origin == net.addr(*origin).nid()));
            let reported = own.iter().map(|gap| gap.missed).sum();
            self.check_count(reported, &[(*origin, *counts)], &own)
                .map_err(|what| format!("{what} of node {origin}"))?;
        }
        // the timeline does not follow every node, so only this count is complete
        self.check_count(reported_gaps(net, node), &Vec::from_iter(counts), &Vec::from_iter(&gaps))
    }

    /// Checks what the node has reported of some origins.
    fn check_count(
        &self,
        reported: u64,
        origins: &[(usize, OriginCounts)],
        gaps: &[&ReportedGap],
    ) -> Result<(), String> {
        let GapAudit { net, history, node, .. } = *self;
        let missed: u64 = origins.iter().map(|(_, counts)| counts.missed).sum();
        let mut excess = reported.saturating_sub(missed);
        let last = gaps.last().map_or(net.now(), |gap| gap.at);
        history.exempts(Exemption::GapOfCrash, use_up(&mut net.skipped(node), &mut excess));
        for &(origin, counts) in origins {
            if excess == 0 {
                break;
            }
            let mut earlier = counts.earlier;
            history.exempts(Exemption::GapSpansEntry, counts.missed > 0 && use_up(&mut earlier, &mut excess));
            history
                .exempts(Exemption::WrongClockJudged, has_wrong_clock(net, last) && use_up(&mut earlier, &mut excess));
            // a forged head can claim any number
            if history.exempts(Exemption::MemberLies, excess > 0 && was_lied_about(net, origin, self.began..=last)) {
                excess = 0;
            }
            let mut others = earlier + counts.performed;
            let is_full = has_overflowed(net, node, &[Record::Origins, Record::DeletedGroups], last);
            let may_span_floor = excess > 0 && counts.missed > 0 && self.may_have_forgotten(origin);
            history.exempts(Exemption::GapSpansFloor, may_span_floor && use_up(&mut others, &mut excess));
            history.exempts(Exemption::RecordIsFull, is_full && use_up(&mut others, &mut excess));
        }
        if excess > 0 {
            return Err(format!("node {node} has reported a gap of {reported} rumors, and has missed {missed}"));
        }
        Ok(())
    }

    /// Returns whether enough streams have followed one of an origin to push it out of the tables.
    fn may_have_forgotten(&self, origin: usize) -> bool {
        let GapAudit { net, history, .. } = *self;
        let journal = history.journal.borrow();
        let mut entries = journal
            .entries
            .iter()
            .filter(|entry| entry.process.0 == origin && (entry.what.is_rumor() || entry.what.is_spread()));
        let mut told = history.told.iter().filter(|told| told.node == origin);
        entries.any(|entry| is_forgotten(net, history, &entry.group, entry.start))
            || told.any(|told| is_forgotten(net, history, &gid(net.group()), told.at))
    }

    fn count_by_origin(&self) -> BTreeMap<usize, OriginCounts> {
        let GapAudit { net, history, node, began } = *self;
        let heard = net.heard(node).into_iter().filter(|heard| heard.life >= net.remembers(node));
        let heard = BTreeSet::from_iter(heard.map(|heard| heard.message));
        let has_started_since =
            |message: &str| net.reach(message).curve.first().is_none_or(|(first, _)| *first >= began);
        let mut all = BTreeMap::from_iter((0..net.len()).map(|origin| (origin, OriginCounts::default())));
        let told = history.told.iter().map(|told| (told.node, told.message.clone()));
        for (origin, message) in told.chain(history.canaries.borrow().iter().cloned()) {
            all.entry(origin).or_default().add(heard.contains(message.as_str()), has_started_since(&message));
        }
        // nobody records who has these
        let is_performed = false;
        for sent in history.sent.iter().filter(|sent| sent.how == Sending::Gossip) {
            all.entry(sent.told.node).or_default().add(is_performed, sent.told.at + DEFAULT_DEADLINE >= began);
        }
        // a write to a shared value is a rumor, too
        let ledger = history.ledger.borrow();
        for writer in &ledger.writers {
            all.entry(*writer).or_default().missed += 1;
        }
        for (_, writer) in ledger.written.iter().filter(|(at, _)| *at - net.0.network.started < began) {
            let counts = all.entry(*writer).or_default();
            counts.missed -= 1;
            counts.earlier += 1;
        }
        let stays = Stays::of_clients(net, history);
        for entry in &history.journal.borrow().entries {
            let counts = all.entry(entry.process.0).or_default();
            if entry.what.is_spread() {
                let streams = Streams::of(net);
                // `spread` only queues a message, so the last ones can start long after their loop has ended
                let first_due = streams.started_before(entry.number, began);
                let mut unperformed = 0;
                for stretch in lacking(net, entry, node, net.remembers(node)..=net.life(node)) {
                    let earlier = first_due.clamp(stretch.start, stretch.end) - stretch.start;
                    counts.earlier += u64::from(earlier);
                    counts.missed += u64::from(stretch.end - stretch.start - earlier);
                    unperformed += stretch.end - stretch.start;
                }
                counts.performed += u64::from(streams.length(entry.number) - unperformed);
            } else if entry.what.is_rumor() || entry.what.is_write() {
                let message = entry.message();
                let sending = entry.start..=entry.end.saturating_add(MOMENT + history.trips());
                let is_due = entry.what == Operation::Replay
                    || entry.end >= began
                        && (entry.what.is_write() || has_started_since(&message))
                        && !stays[&entry.group].was_outside(node, &sending);
                counts.add(heard.contains(message.as_str()), is_due);
            }
        }
        all
    }
}
