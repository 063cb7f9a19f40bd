//! Checks of streams at full rate. They follow a receiver through its restarts.

use std::{
    future::ready,
    ops::{Range, RangeInclusive},
    time::Duration,
};

use super::{
    assumptions::may_look_earlier,
    future::CheckFuture,
    losses::{Counters, until_delivered},
    reports::Reports,
    rumors::{account_for_rumors, is_forgotten},
};
use crate::{
    Net,
    checks::{exemptions::Exemption, history::History, timeline::SPREAD},
    workloads::{
        clients::{Entry, Operation},
        streams::{Streams, receiver_of},
    },
};

/// How many latencies a stream takes at most to reach its receivers.
pub(super) const STREAM_LATENCIES: u32 = 100;

/// Returns the lives of a node, together as far as each remembers the ones before it. The present ones come last.
fn memories(net: &Net, node: usize) -> Vec<RangeInclusive<u32>> {
    let mut memories: Vec<RangeInclusive<u32>> = Vec::new();
    for (&(_, number), life) in net.timeline().lives.range((node, 0)..=(node, u32::MAX)) {
        memories.pop_if(|last| *last.start() == life.remembers);
        memories.push(life.remembers..=number);
    }
    memories
}

fn count(messages: &[Range<u32>]) -> u64 {
    messages.iter().map(|stretch| stretch.len() as u64).sum()
}

/// Takes some messages out of others. Returns whether there were any.
fn take_out(messages: &mut Vec<Range<u32>>, taken: &Range<u32>) -> bool {
    if taken.is_empty() {
        return false;
    }
    let before = count(messages);
    let parts = messages
        .iter()
        .flat_map(|stretch| [stretch.start..stretch.end.min(taken.start), stretch.start.max(taken.end)..stretch.end]);
    *messages = parts.filter(|part| !part.is_empty()).collect();
    count(messages) < before
}

/// Returns the accepted messages of a stream that a node has not run in some of its lives.
pub(super) fn lacking(net: &Net, entry: &Entry, node: usize, lives: RangeInclusive<u32>) -> Vec<Range<u32>> {
    let streams = Streams::of(net);
    let all = 0..streams.length(entry.number);
    let mut lacking = vec![all];
    for performed in streams.performed(entry.number, node, lives) {
        take_out(&mut lacking, &performed);
    }
    lacking.retain(|stretch| !stretch.is_empty());
    lacking
}

/// A node runs the rumors of a stream once and in order for as long as it remembers them, and one-way messages in any case.
pub(super) fn disordered_streams<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let streams = Streams::of(net);
    for entry in history.journal.borrow().entries.iter().filter(|entry| entry.what.is_stream()) {
        for node in 0..net.len() {
            #[expect(clippy::single_range_in_vec_init, reason = "this is a list of ranges")]
            let memories = if entry.what.is_spread() { memories(net, node) } else { vec![0..=net.life(node)] };
            for lives in memories {
                let performed = streams.performed(entry.number, node, lives);
                if let Some([earlier, later]) = performed.windows(2).find(|pair| pair[1].start < pair[0].end) {
                    let last = earlier.end - 1;
                    let what =
                        format!("node {node} has performed message {} of {entry} after message {last}", later.start);
                    return Box::pin(ready(Some(what)));
                }
            }
        }
    }
    Box::pin(ready(None))
}

pub(super) fn pending_streams<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let first = Streams::of(net).running.borrow().first().copied();
    Box::pin(ready(
        first.and_then(|number| Some(format!("{} still waits", history.journal.borrow().entries.get(number)?))),
    ))
}

/// Each accepted message of a stream has run, lies within a gap of its origin, or uses up one unit of a counter.
pub(super) fn incomplete_streams<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(account_for_streams(net, history).err()))
}

fn account_for_streams(net: &Net, history: &History) -> Result<(), String> {
    let journal = history.journal.borrow();
    let mut counters = Counters::of(net, history);
    for entry in journal.of(Operation::Tell) {
        StreamAudit::of(net, history, entry).account_for_letters(&mut counters)?;
    }
    // another check reports a single rumor that is missing
    let Ok(mut present) = account_for_rumors(net, history) else { return Ok(()) };
    for node in 0..net.len() {
        for lives in memories(net, node) {
            let is_present = *lives.end() == net.life(node) && present.contains_key(&node);
            let left = if is_present { present.remove(&node) } else { None };
            let mut reports = left.unwrap_or_else(|| Reports::of_past_lives(net, history, node, lives.clone()));
            for entry in journal.entries.iter().filter(|entry| entry.what.is_spread()) {
                let audit = StreamAudit::of(net, history, entry);
                let missing =
                    if is_present { audit.owed_to(node, lives.clone()) } else { audit.holes(node, lives.clone()) };
                audit.account_for_rumors(node, lives.clone(), missing, &mut reports, &mut counters)?;
            }
        }
    }
    Ok(())
}

/// One stream.
struct StreamAudit<'a> {
    net: &'a Net,
    history: &'a History,
    entry: &'a Entry,
    length: u32,
}

impl<'a> StreamAudit<'a> {
    fn of(net: &'a Net, history: &'a History, entry: &'a Entry) -> StreamAudit<'a> {
        StreamAudit { net, history, entry, length: Streams::of(net).length(entry.number) }
    }

    /// Returns the messages from the first to the last that a node has run in some lives.
    fn reach(&self, node: usize, lives: RangeInclusive<u32>) -> Option<Range<u32>> {
        let performed = Streams::of(self.net).performed(self.entry.number, node, lives);
        Some(performed.first()?.start..performed.last()?.end)
    }

    /// Returns the time in which messages of the stream can have been under way.
    fn under_way(&self) -> Range<Duration> {
        let StreamAudit { net, history, entry, .. } = *self;
        let sent = entry.end.max(Streams::of(net).slow_until()).saturating_add(STREAM_LATENCIES * history.latency);
        // an origin waits for each member, and the sender of one-way messages only for their receiver
        let receivers =
            if entry.what.is_spread() { (0..net.len()).collect() } else { vec![receiver_of(net, entry.process.0)] };
        until_delivered(net, entry, sent, &receivers)
    }

    /// Excuses the messages after the last that any receiver has, if they can have ended with their sender.
    fn excuse_tail(&self, missing: &mut Vec<Range<u32>>, reached: u32) {
        let StreamAudit { net, history, entry, .. } = *self;
        let timeline = net.timeline();
        let sender = &timeline.lives[&entry.process];
        let under_way = self.under_way();
        if !under_way.contains(&sender.ended) {
            return;
        }
        let has_kept_some = timeline.losses.get(&entry.process).is_some_and(|losses| losses.has_kept_some);
        let is_undisturbed_flood =
            entry.what == Operation::Flood && timeline.has_only_drains(entry.start, sender.ended);
        // the member to which a drain hands its rumors can end in turn
        let mut others = timeline.lives.iter().filter(|(process, _)| **process != entry.process);
        let another_has_ended = others.any(|(_, life)| {
            let is_after_hand_over = sender.has_drained && life.has_drained && life.stopping > sender.ended;
            under_way.contains(&life.ended)
                && !(is_after_hand_over && timeline.has_only_drains(entry.start, life.ended))
        });
        let reasons = [
            (Exemption::SenderHasEnded, sender.was_killed),
            (Exemption::ReportedByDrain, has_kept_some && !is_undisturbed_flood),
            (Exemption::HoldersHaveEnded, entry.what == Operation::Spread && another_has_ended),
        ];
        for (exemption, applies) in reasons {
            history.exempts(exemption, applies && take_out(missing, &(reached..self.length)));
        }
    }

    /// Accounts for one-way messages, of which each has run in some life of their receiver or is counted.
    fn account_for_letters(&self, counters: &mut Counters) -> Result<(), String> {
        let StreamAudit { net, history, entry, .. } = *self;
        let receiver = receiver_of(net, entry.process.0);
        let mut missing = lacking(net, entry, receiver, 0..=net.life(receiver));
        if missing.is_empty() {
            return Ok(());
        }
        let under_way = self.under_way();
        for (process, losses) in net.timeline().losses.range((receiver, 0)..=(receiver, u32::MAX)) {
            // its mailbox began after the last message that it had run
            let first = self.reach(receiver, 0..=process.1).map_or(0, |reach| reach.end);
            let next = missing.iter().find(|stretch| stretch.contains(&first)).map_or(first, |stretch| stretch.end);
            let mailbox = first..next.min(Streams::of(net).accepted_by(entry.number, losses.at));
            let had_them = under_way.contains(&losses.at);
            history.exempts(
                Exemption::ReceiverWasKilled,
                had_them && losses.was_killed && take_out(&mut missing, &mailbox),
            );
            history.exempts(
                Exemption::ReportedByDrain,
                had_them && losses.has_kept_some && take_out(&mut missing, &mailbox),
            );
        }
        self.excuse_tail(&mut missing, self.reach(receiver, 0..=net.life(receiver)).map_or(0, |reach| reach.end));
        match counters.take_messages(entry, &[receiver], count(&missing)) {
            0 => Ok(()),
            left => Err(format!(
                "node {receiver} lacks {left} of the messages {missing:?} of {entry}, which nobody has reported"
            )),
        }
    }

    /// Returns the rumors that a member lacks and is owed: those that were sent after it was ready, or follow one that it has run.
    fn owed_to(&self, node: usize, lives: RangeInclusive<u32>) -> Vec<Range<u32>> {
        let StreamAudit { net, history, entry, .. } = *self;
        let mut missing = lacking(net, entry, node, lives.clone());
        if missing.is_empty() {
            return missing;
        }
        let timeline = net.timeline();
        let remembered = timeline.lives.range((node, *lives.start())..=(node, *lives.end()));
        let ready = remembered.map(|(_, life)| life.ready).min().unwrap_or(Duration::MAX);
        let first_performed = self.reach(node, lives).map_or(u32::MAX, |reach| reach.start);
        let first_owed = Streams::of(net).accepted_by(entry.number, ready).min(first_performed);
        history.exempts(Exemption::BeforeEntry, take_out(&mut missing, &(0..first_owed)));
        if may_look_earlier(net, history, ready, entry.process.0, entry.start) {
            let since = ready.max(timeline.lives[&entry.process].started);
            let unheard = Streams::of(net).accepted_by(entry.number, timeline.spread(since, since));
            history.exempts(Exemption::WrongClockJudged, take_out(&mut missing, &(0..unheard.min(first_performed))));
        }
        // what a process has run shows how far the origin had come, unless that knowledge has ended with it
        let witnesses = timeline.lives.iter().filter(|(process, life)| {
            life.ended == Duration::MAX
                || **process != entry.process && timeline.has_only_drains(entry.start, life.ended + SPREAD)
        });
        let reaches = witnesses.filter_map(|(&(other, life), _)| self.reach(other, life..=life));
        self.excuse_tail(&mut missing, reaches.map(|reach| reach.end).max().unwrap_or(0));
        missing
    }

    /// Returns the rumors that lives which have ended have left out between those that they have run.
    fn holes(&self, node: usize, lives: RangeInclusive<u32>) -> Vec<Range<u32>> {
        let Some(reach) = self.reach(node, lives.clone()) else { return Vec::new() };
        let mut holes = lacking(self.net, self.entry, node, lives);
        take_out(&mut holes, &(0..reach.start));
        take_out(&mut holes, &(reach.end..self.length));
        holes
    }

    fn account_for_rumors(
        &self,
        node: usize,
        lives: RangeInclusive<u32>,
        missing: Vec<Range<u32>>,
        reports: &mut Reports,
        counters: &mut Counters,
    ) -> Result<(), String> {
        let StreamAudit { net, history, entry, .. } = *self;
        if missing.is_empty() {
            return Ok(());
        }
        let mut left = reports.take_from_gaps(entry, count(&missing));
        left = counters.take_rumors(node, lives.clone(), left);
        // only a head shows the loss of the last messages
        let last = self.length - self.reach(node, lives).map_or(0, |reach| reach.end.min(self.length));
        if left == 0
            || history.exempts(
                Exemption::BelowFloor,
                left <= last.into() && is_forgotten(net, history, &entry.group, entry.start),
            )
        {
            return Ok(());
        }
        let why = reports.describe_gap_of(entry);
        Err(format!("node {node} lacks {left} of the messages {missing:?} of {entry}, {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taking_messages_out_splits_and_drops_stretches() {
        let mut messages = vec![0..10, 20..30];
        assert!(!take_out(&mut messages, &(10..20)));
        assert!(take_out(&mut messages, &(3..5)) && take_out(&mut messages, &(8..30)));
        assert_eq!(messages, [0..3, 5..8]);
    }
}
