//! [`Reports`]: what a node has said of the rumors that it has not performed. Each missing rumor uses up one unit.

use std::ops::RangeInclusive;

use super::holders::excuse_of_gap;
use crate::{
    Net,
    checks::{exemptions::Exemption, history::History, timeline::ReportedGap},
    workloads::clients::Entry,
};

/// The units that are left, of lives that remember each other.
pub(super) struct Reports<'a> {
    net: &'a Net,
    history: &'a History,
    gaps: Vec<ReportedGap>,
    /// The messages that crashes have interrupted. A gap may count these, whoever retains them.
    interrupted: u64,
}

impl<'a> Reports<'a> {
    /// Returns the reports of the lives that a node remembers.
    pub(super) fn of(net: &'a Net, history: &'a History, node: usize) -> Reports<'a> {
        Reports::of_past_lives(net, history, node, net.remembers(node)..=net.life(node))
    }

    pub(super) fn of_past_lives(
        net: &'a Net,
        history: &'a History,
        node: usize,
        lives: RangeInclusive<u32>,
    ) -> Reports<'a> {
        let is_theirs = |gap: &&ReportedGap| gap.process.0 == node && lives.contains(&gap.process.1);
        let gaps = net.timeline().gaps.iter().filter(is_theirs).cloned().collect();
        // a node that has departed keeps its count
        let interrupted = if *lives.end() == net.life(node) { net.skipped_in_crashes(node) } else { 0 };
        Reports { net, history, gaps, interrupted }
    }

    /// Puts missing rumors of an operation into the later gaps of its origin, if the node could not get them then. Returns how many do
    /// not fit.
    pub(super) fn take_from_gaps(&mut self, entry: &Entry, mut missing: u64) -> u64 {
        for gap in self.gaps.iter_mut().filter(|gap| can_cover(self.net, gap, entry)) {
            if missing > 0
                && let Ok(exemption) = excuse_of_gap(self.net, self.history, gap, entry)
            {
                self.history.exempts(exemption, use_up(&mut gap.missed, &mut missing));
            }
            let mut of_crash = gap.missed.min(self.interrupted);
            let before = missing;
            self.history.exempts(Exemption::GapOfCrash, use_up(&mut of_crash, &mut missing));
            gap.missed -= before - missing;
            self.interrupted -= before - missing;
        }
        missing
    }

    /// Says why no gap covers the rumors of an operation that are left.
    pub(super) fn describe_gap_of(&self, entry: &Entry) -> String {
        for gap in self.gaps.iter().filter(|gap| can_cover(self.net, gap, entry)) {
            if let Err(holder) = excuse_of_gap(self.net, self.history, gap, entry) {
                return format!("and has reported a gap at {:?}, although node {holder} retained the rumor", gap.at);
            }
        }
        "and has not reported that".to_owned()
    }
}

fn can_cover(net: &Net, gap: &ReportedGap, entry: &Entry) -> bool {
    gap.missed > 0 && gap.group == entry.group && gap.at >= entry.start && gap.origin == net.addr(entry.process.0).nid()
}

/// Sets reported units against missing messages. Returns whether any were used.
pub(super) fn use_up(reported: &mut u64, missing: &mut u64) -> bool {
    let used = (*reported).min(*missing);
    *reported -= used;
    *missing -= used;
    used > 0
}
