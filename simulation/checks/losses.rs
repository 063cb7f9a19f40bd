//! What accounts for a one-way message that has not run: a counter, or the end of a process that had it.

use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
    time::Duration,
};

use super::reports::use_up;
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Losses, ProcessId},
    },
    workloads::clients::Entry,
};

/// Returns the time in which the messages of an operation can have been under way, if it has `sent` the last one by some time.
pub(super) fn until_delivered(net: &Net, entry: &Entry, sent: Duration, receivers: &[usize]) -> Range<Duration> {
    let timeline = net.timeline();
    let ends = [&[entry.process.0], receivers].concat();
    entry.start..timeline.spread_despite(entry.start, sent, |span| timeline.concerns(span, &ends))
}

/// The units that are left of what each process has counted as not run. Each missing message uses up one.
pub(super) struct Counters<'a> {
    net: &'a Net,
    history: &'a History,
    losses: BTreeMap<ProcessId, Losses>,
}

impl<'a> Counters<'a> {
    pub(super) fn of(net: &'a Net, history: &'a History) -> Counters<'a> {
        let mut losses = net.timeline().losses.clone();
        for node in (0..net.len()).filter(|node| net.lives(*node)) {
            losses.insert((node, net.life(node)), Losses::of(&net.node(node), net.now()));
        }
        Counters { net, history, losses }
    }

    /// Sets missing one-way messages of an operation against the counters of its sender and its receivers. Returns how many do not fit.
    pub(super) fn take_messages(&mut self, entry: &Entry, receivers: &[usize], mut missing: u64) -> u64 {
        // the counter of a receiver may be for its own messages, so that of the sender comes first
        if let Some(losses) = self.losses.get_mut(&entry.process) {
            self.history.exempts(Exemption::Counted, use_up(&mut losses.messages, &mut missing));
        }
        for (process, losses) in &mut self.losses {
            if receivers.contains(&process.0) && losses.at >= entry.start {
                self.history.exempts(Exemption::Counted, use_up(&mut losses.messages, &mut missing));
            }
        }
        missing
    }

    /// Sets missing rumors against the counters of some lives of their receiver. Returns how many do not fit.
    pub(super) fn take_rumors(&mut self, node: usize, lives: RangeInclusive<u32>, mut missing: u64) -> u64 {
        for (_, losses) in self.losses.range_mut((node, *lives.start())..=(node, *lives.end())) {
            self.history.exempts(Exemption::Counted, use_up(&mut losses.rumors, &mut missing));
        }
        missing
    }

    /// Returns whether so many lost messages of a short operation are counted, or can have ended with a process that had them.
    pub(super) fn account_for(&mut self, entry: &Entry, receivers: &[usize], lost: u64) -> bool {
        // Counters do not say which operation they are for. Messages that have ended with a process would use up those of others.
        self.can_have_ended_with_process(entry, receivers) || self.take_messages(entry, receivers, lost) == 0
    }

    fn can_have_ended_with_process(&self, entry: &Entry, receivers: &[usize]) -> bool {
        let Counters { net, history, .. } = *self;
        let under_way = until_delivered(net, entry, entry.end.saturating_add(history.trips()), receivers);
        let timeline = net.timeline();
        let mut ended = timeline.losses.iter().filter(|(_, losses)| under_way.contains(&losses.at));
        ended.any(|(process, losses)| {
            let is_sender = *process == entry.process;
            let is_receiver = receivers.contains(&process.0);
            history.exempts(Exemption::SenderHasEnded, is_sender && losses.was_killed)
                || history.exempts(Exemption::ReceiverWasKilled, is_receiver && losses.was_killed)
                || history.exempts(Exemption::ReportedByDrain, (is_sender || is_receiver) && losses.has_kept_some)
        })
    }
}
