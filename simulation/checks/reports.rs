//! [`Reports`]: what a node has said of the rumors that it has not performed. Each missing rumor uses up one unit.

use crate::{
    Net,
    checks::{exemptions::Exemption, history::History, timeline::ReportedGap},
    workloads::clients::Entry,
};

/// The units that are left, of the lives that a node remembers.
pub(super) struct Reports<'a> {
    net: &'a Net,
    history: &'a History,
    gaps: Vec<ReportedGap>,
    skipped: u64,
}

impl<'a> Reports<'a> {
    pub(super) fn of(net: &'a Net, history: &'a History, node: usize) -> Reports<'a> {
        let lives = (node, net.remembers(node))..=(node, net.life(node));
        let gaps = net.timeline().gaps.iter().filter(|gap| lives.contains(&gap.process)).cloned().collect();
        Reports { net, history, gaps, skipped: net.skipped_in_crashes(node) }
    }

    /// Puts missing rumors of an operation into the later gaps of its origin. Returns how many do not fit.
    pub(super) fn take_from_gaps(&mut self, entry: &Entry, mut missing: u64) -> u64 {
        let origin = self.net.addr(entry.process.0).nid();
        for gap in
            self.gaps.iter_mut().filter(|gap| gap.group == entry.group && gap.origin == origin && gap.at >= entry.start)
        {
            self.history.exempts(Exemption::WithinGap, use_up(&mut gap.missed, &mut missing));
        }
        missing
    }

    /// Returns whether a crash can have skipped one more rumor.
    pub(super) fn take_skipped(&mut self) -> bool {
        self.history.exempts(Exemption::SkippedInCrash, use_up(&mut self.skipped, &mut 1))
    }
}

/// Sets reported units against missing messages. Returns whether any were used.
pub(super) fn use_up(reported: &mut u64, missing: &mut u64) -> bool {
    let used = (*reported).min(*missing);
    *reported -= used;
    *missing -= used;
    used > 0
}
