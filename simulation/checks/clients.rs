//! Checks of what the clients of a cluster with seeds have seen. They run after healing, when every node is up.
//!
//! Each promise of the documents holds without exception, unless the [`Timeline`] has a fault for which the documents allow its breach.
//!
//! | statement | unless |
//! |---|---|
//! | Every node becomes ready, within 10 s if a seed is ready. | there is a fault other than one member that hangs |
//! | A node that drains ends within 10 s. | it is paused |
//! | No member performs a rumor from before its start. | it has a disk, and the rumor is from after its first start |
//! | The rumors of a client keep their order, also through a restart with a disk. | |
//! | A member performs each rumor that was sent after it was ready. | it has reported a gap or has left; a crash has lost the rumor; all that had it have ended |
//! | `gossip.send` takes less than a second. | there is a fault other than one link that has been cut for 5 s |
//! | No call by key fails. | there is a fault other than drains of other nodes, or a caller that pauses for less than 2 s |
//! | A read fails, or has each write that has had time to spread. | no seed was ready at some time since the write |
//! | No acknowledged write is lost. | its writer had no disk, and ended during a fault; no seed was ready, and all nodes have forgotten their state |
//! | The later of two writes wins. One that has read the other always wins. | a wrong clock has stamped a write to the key |
//! | Within the stall time and 3 s, a subscriber has a message, a gap, or the end of its stream. | it is paused, or has never heard of the publisher |

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    time::Duration,
};

use super::{future::CheckFuture, messages::reported_gaps};
use crate::{
    Net,
    clients::{Entry, Operation, Seen, TOPIC, Values, read, read_replaced},
    history::History,
    timeline::{Fault, SPREAD, Span, Timeline},
};

/// The time within which a node is ready: the timeouts for a hanging seed and for a hanging member, with a margin.
const READY: Duration = Duration::from_secs(10);

/// The time within which a node that drains has ended.
const DRAIN: Duration = Duration::from_secs(10);

/// The longest pause of a caller that must cost no call. Members remove a node that pauses for longer.
const BUSY: Duration = Duration::from_secs(2);

/// The time that `gossip.send` takes at most while no member fails.
const SEND: Duration = Duration::from_secs(1);

/// The time after the stall time within which a subscriber has its gap.
const GAP: Duration = Duration::from_secs(3);

/// Two moments that are closer than this have no order for nodes, which do not know how long a message was under way.
const MOMENT: Duration = Duration::from_millis(100);

/// The time for some round trips.
fn trips(history: &History) -> Duration {
    10 * history.latency
}

pub(super) fn unready_nodes<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        // healing does not start a newcomer that has ended
        for node in (0..net.len()).filter(|node| *node < net.0.seeded || net.lives(*node)) {
            let health = net.node(node).health().await;
            if !health.is_ready() {
                return Some(format!(
                    "node {node} is not ready: {health:?}, and waits for {:?}",
                    net.node(node).waits_for()
                ));
            }
        }
        None
    })
}

/// A node starts in time beside a seed that is ready, even if one member hangs. A node that drains ends in time.
pub(super) fn slow_starts_and_drains<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let timeline = net.timeline();
    // no seed is ready while the cluster forms
    let formed = timeline.seeds.iter().filter_map(|seed| timeline.lives.get(&(*seed, 0))).map(|life| life.ready).min();
    Box::pin(ready(timeline.lives.iter().find_map(|(&(node, number), life)| {
        let due = life.started.max(formed.unwrap_or_default()).saturating_add(READY + trips(history));
        if life.ready.min(life.stopping).min(life.ended).min(net.now()) > due {
            let is_own = |fault| fault == Fault::Down(node) || fault == Fault::Drain(node);
            let faults = timeline.faults(life.started, due).map(|span| span.fault).filter(|fault| !is_own(*fault));
            let has_seed = |but| timeline.seeds.iter().any(|seed| ![node, but].contains(seed));
            let is_due = match faults.collect::<Vec<_>>()[..] {
                [] => has_seed(node),
                [Fault::Pause(hanging)] => hanging != node && has_seed(hanging),
                _ => false,
            };
            if is_due {
                return Some(format!("node {node} was not ready {READY:?} after its start at {:?}", life.started));
            }
        }
        let due = life.stopping.saturating_add(net.skew(node).clock().to_real(DRAIN) + MOMENT);
        let has_paused = || timeline.faults(life.stopping, due).any(|span| span.fault == Fault::Pause(node));
        (life.ended.min(net.now()) > due && !has_paused())
            .then(|| format!("life {number} of node {node} still ran {DRAIN:?} after its stop at {:?}", life.stopping))
    })))
}

pub(super) fn old_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let (journal, timeline) = (history.journal.borrow(), net.timeline());
    Box::pin(ready((0..net.len()).find_map(|node| {
        net.heard(node).into_iter().find_map(|heard| {
            let entry =
                journal.find(&heard.message).filter(|entry| entry.what.is_rumor() && entry.is_acknowledged())?;
            let started = timeline.lives.get(&(node, heard.life.min(net.remembers(node))))?.started;
            let is_new = heard.life >= net.remembers(node) || !net.has_disk(node);
            (is_new && entry.end + MOMENT + trips(history) < started).then(|| {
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

/// A member performs each rumor that was sent after it was first ready, unless it has reported a gap, a crash has lost the rumor, or
/// all that had the rumor have ended. A clean stop loses none.
pub(super) fn missing_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let mut gaps = Vec::new();
        for node in 0..net.len() {
            gaps.push(reported_gaps(net, node).await);
        }
        let (journal, timeline) = (history.journal.borrow(), net.timeline());
        let performed = |node: usize, since: u32| -> BTreeSet<usize> {
            let heard = net.heard(node).into_iter().filter(|heard| heard.life >= since);
            heard.filter_map(|heard| Some(journal.find(&heard.message)?.number)).collect()
        };
        let held: Vec<_> = (0..net.len()).map(|node| performed(node, net.life(node))).collect();
        (0..net.len()).find_map(|node| {
            let (has, entered) = (performed(node, net.remembers(node)), net.entered_at(node)?);
            let earlier = timeline.lives.range((node, net.remembers(node))..(node, net.life(node)));
            let mut excused =
                gaps[node] + earlier.map(|(_, life)| life.gaps).sum::<u64>() + net.skipped_in_crashes(node);
            // for each origin, when it sent the first rumor that this node may lack; a write is a rumor, too
            let mut first_lacking = BTreeMap::new();
            let lacking = journal.entries.iter().filter(|entry| entry.start > entered && !has.contains(&entry.number));
            lacking.filter(|entry| entry.what.is_rumor() || entry.what.is_write()).find_map(|entry| {
                let first = *first_lacking.entry(entry.process).or_insert(entry.start);
                let origin = timeline.lives.get(&entry.process)?;
                let has_left = |span: &Span| [Fault::Left(node), Fault::Left(entry.process.0)].contains(&span.fault);
                if entry.what.is_write()
                    || !entry.is_acknowledged()
                    || timeline.faults(entry.start, entry.end).any(has_left)
                {
                    return None;
                }
                let runs_since = |node: usize| timeline.lives.get(&(node, net.life(node))).map(|life| life.ready);
                let holds = |other: usize| held[other].contains(&entry.number) && runs_since(other) < Some(first);
                let was_handed_over = origin.has_drained
                    && timeline.has_only_drains(first, origin.ended)
                    && runs_since(node) < Some(first);
                // a crash can lose the node's own rumors that it has sent during its last write
                let is_own_loss = node == entry.process.0 && origin.was_killed && origin.ended < entry.end + SPREAD;
                if is_own_loss || !(origin.ended == Duration::MAX || was_handed_over || (0..net.len()).any(holds)) {
                    return None;
                }
                if excused > 0 {
                    excused -= 1;
                    return None;
                }
                Some(format!("node {node} has not performed {entry}"))
            })
        })
    })
}

/// `gossip.send` waits for nobody while all members run. If two of them cannot reach each other, an origin finds that out by one request
/// that times out, and by one wait for the member's progress if few rumors are retained. Only the sends that begin until then are slow.
pub(super) fn slow_sends<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let (journal, timeline) = (history.journal.borrow(), net.timeline());
    // origins wait for a member with a backlog
    let has_backlog = journal.entries.iter().any(|entry| matches!(entry.what, Operation::Backlog | Operation::Late));
    let rumors: usize = journal.entries.iter().map(|entry| entry.what.most_rumors()).sum();
    let retains_few = net.0.settings.retained_rumors < 2 * rumors;
    let may_wait = has_backlog && net.0.settings.retained_rumors < rumors;
    let sends = journal.entries.iter().filter(|entry| entry.what == Operation::Gossip && entry.result.is_some());
    let slow: Vec<_> = sends.filter(|entry| !may_wait && entry.end - entry.start > SEND + trips(history)).collect();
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
        is_due.then(|| format!("{entry} took {:?}", entry.end - entry.start))
    })))
}

/// No call fails because other nodes drain and restart, even if its caller is busy for a moment.
pub(super) fn failed_calls<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let (journal, timeline) = (history.journal.borrow(), net.timeline());
    Box::pin(ready(journal.entries.iter().filter(|entry| entry.what == Operation::Call).find_map(|entry| {
        let (why, caller) = (entry.result.as_ref()?.as_ref().err()?, entry.process.0);
        let is_harmless = |span: &Span| match span.fault {
            Fault::Drain(node) => node != caller,
            Fault::Pause(node) => node == caller && span.to - span.from < BUSY,
            _ => false,
        };
        timeline.faults(entry.start, entry.end).all(is_harmless).then(|| format!("{entry} has failed: {why}"))
    })))
}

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

/// Whether a write must outlast all that has happened: values last as long as a member runs, or on disks.
fn must_last(net: &Net, timeline: &Timeline, write: &Entry) -> bool {
    let remembers = |node: usize| net.remembers_since(node) < write.start;
    let has_witness = || timeline.spread(write.start, write.end) < net.now() && (0..net.len()).any(remembers);
    write.is_acknowledged()
        && (net.remembers(write.process.0) <= write.process.1
            || has_left_writer(timeline, write) && (had_seed(timeline, write.start, net.now()) || has_witness()))
}

/// Says which of these writes a node lacks.
fn find_lacking<'a>(values: &Values, writes: impl Iterator<Item = &'a Entry>) -> Option<String> {
    let (sets, adds): (Vec<_>, Vec<_>) = writes.partition(|write| write.what == Operation::Set);
    match sets.iter().find(|set| !values.keys.contains_key(&set.number.to_string())) {
        Some(set) => Some(format!("lacks the key of {set}")),
        None => (values.count < adds.len()).then(|| format!("counts {} after {} additions", values.count, adds.len())),
    }
}

fn is_growth(entry: &&Entry) -> bool {
    matches!(entry.what, Operation::Set | Operation::Add)
}

/// A read has the writes that have had time to spread. It may fail instead.
pub(super) fn empty_reads<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let (journal, timeline) = (history.journal.borrow(), net.timeline());
    let writes = journal.entries.iter().filter(is_growth).filter(|write| write.is_acknowledged());
    let writes: Vec<_> = writes
        .filter(|write| has_left_writer(&timeline, write))
        .map(|write| (write, timeline.spread(write.start, write.end)))
        .collect();
    Box::pin(ready(journal.entries.iter().find_map(|read| {
        let Some(Ok(Seen::Values(values))) = &read.result else { return None };
        let due = writes.iter().filter(|(write, spread)| match *spread < read.start {
            true => had_seed(&timeline, write.start, read.end),
            false => write.end + SPREAD < read.start && timeline.has_only_drains(write.start, read.end),
        });
        Some(format!("{read} {}", find_lacking(values, due.map(|(write, _)| *write))?))
    })))
}

/// All members have the same values, which are those that were written.
pub(super) fn lost_writes<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let mut first = None;
        for node in 0..net.len() {
            let own = match (read(net, node).await, read_replaced(net, node).await) {
                (Ok(values), Ok(replaced)) => (values, replaced),
                (Err(why), _) | (_, Err(why)) => return Some(format!("node {node} answers no read: {why}")),
            };
            if *first.get_or_insert_with(|| own.clone()) != own {
                return Some(format!("node 0 has {first:?}, and node {node} has {own:?}"));
            }
        }
        let (journal, timeline, (values, replaced)) = (history.journal.borrow(), net.timeline(), first?);
        let additions = journal.entries.iter().filter(|entry| entry.what == Operation::Add).count();
        if values.count > additions {
            return Some(format!("the members count {} after {additions} additions", values.count));
        }
        let lasting =
            || journal.entries.iter().filter(|write| write.what.is_write() && must_last(net, &timeline, write));
        match lasting().find(|write| write.what == Operation::Replace && !replaced.contains_key(&write.key())) {
            Some(write) => Some(format!("each member lacks the key of {write}")),
            None => Some(format!("each member {}", find_lacking(&values, lasting().filter(is_growth))?)),
        }
    })
}

/// A write wins over the one that it has read, and over an earlier one unless a wrong clock has stamped a write to their key.
pub(super) fn earlier_winners<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let winners = read_replaced(net, 0).await.ok()?;
        let (journal, timeline) = (history.journal.borrow(), net.timeline());
        let writes = || journal.entries.iter().filter(|entry| entry.what == Operation::Replace);
        let had_wrong_clock = |write: &Entry| {
            let is_wrong = |span: &Span| span.fault == Fault::Clock(write.process.0) && span.to >= write.start;
            timeline.faults(write.start, write.end).any(is_wrong)
        };
        writes().filter(|write| must_last(net, &timeline, write)).find_map(|write| {
            let winner = journal.entries.get(*winners.get(&write.key())?)?;
            if matches!(write.result, Some(Ok(Seen::Replaced(Some(read)))) if read == winner.number) {
                return Some(format!("{write} has lost to {winner}, which it had read"));
            }
            let is_later = winner.end.saturating_add(MOMENT) < write.start;
            (is_later && !writes().any(|other| other.key() == write.key() && had_wrong_clock(other)))
                .then(|| format!("{write} has lost to {winner}, and the clocks were right"))
        })
    })
}

/// Within the stall time, a subscriber has a message, a gap in its place, or the end of its subscription.
pub(super) fn silent_subscriptions<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let (journal, ledger, timeline) = (history.journal.borrow(), history.ledger.borrow(), net.timeline());
    let time = |instant| instant - net.0.network.started;
    let mut subscribers = ledger.subscribers.iter().filter(|subscriber| subscriber.topic == TOPIC);
    Box::pin(ready(subscribers.find_map(|subscriber| {
        let (node, since) = (subscriber.process.0, time(subscriber.since));
        let life = timeline.lives.get(&subscriber.process)?;
        let end = subscriber.ended.map_or(net.now(), time).min(life.stopping).min(life.ended);
        journal.entries.iter().filter(|entry| entry.start > since).find_map(|entry| {
            let Some(Ok(Seen::Published(count))) = entry.result else { return None };
            let (due, nid) = (entry.end + net.0.settings.stall_time + GAP, net.addr(entry.process.0).nid());
            // the number of the last message of the publisher, and whether a gap has followed it
            let (mut last, mut has_gap) = (None, false);
            for (_, item) in subscriber.got.iter().take_while(|(at, _)| time(*at) <= due) {
                match item {
                    Ok((publisher, number)) if *publisher == entry.process => (last, has_gap) = (Some(*number), false),
                    Err(gap) if gap.publisher.is_none_or(|publisher| publisher == nid) => has_gap = true,
                    _ => {}
                }
            }
            if due > end || has_gap || last >= Some(count - 1) {
                return None;
            }
            let publisher = timeline.lives.get(&entry.process)?;
            // a subscriber cannot miss a publisher that it has never heard of
            let have_met = publisher.ready < since && timeline.faults(since, since).next().is_none();
            // nothing can tell a subscriber of first messages behind a partition; it gets its gap when that has healed
            let is_apart = timeline.faults(entry.start, due).any(|span| span.fault == Fault::Partition);
            let is_owed = last.is_some() || have_met && publisher.ended > due && !is_apart;
            let has_paused = timeline.faults(entry.start, due).any(|span| span.fault == Fault::Pause(node));
            (is_owed && !has_paused).then(|| {
                format!("at {due:?}, a subscriber on node {node} had neither the messages of {entry} nor a gap")
            })
        })
    })))
}
