//! Times that the manual does not promise. A swarm counts the seeds in which they are exceeded, and these do not fail.

use std::{future::ready, time::Duration};

use chinwag_protocol::bounds::Bounded;

use super::{
    future::CheckFuture,
    stays::Stays,
    streams::{STREAM_LATENCIES, lacking},
};
use crate::{
    Net,
    checks::{
        history::History,
        timeline::{Fault, Span},
    },
    workloads::{
        clients::{Entry, Operation},
        handlers,
        streams::Streams,
    },
};

/// The time that `gossip.send` usually takes at most while no member fails.
const SENT_WITHIN: Duration = Duration::from_secs(1);

/// The time within which a node is usually ready: the timeouts for a hanging seed and for a hanging member, with a margin.
const READY_WITHIN: Duration = Duration::from_secs(10);

/// The time within which members usually have a flood that has to go around a cut, beside its latencies: that of some timeouts.
const KEEPING_UP: Duration = Duration::from_secs(10);

/// `gossip.send` waits for nobody while all members run. If two of them cannot reach each other, an origin finds that out by one request
/// that times out, and by one wait for the member's progress if few rumors are retained. Only the sends that begin until then are slow.
pub(super) fn slow_sends<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    // origins wait for a member with a backlog
    let backlog_time = handlers::LATEST_OFFER + handlers::SLOW * journal.of(Operation::Backlog).count() as u32;
    let meets_backlog = |send: &Entry| {
        let mut backlog = journal.of(Operation::Backlog).chain(journal.of(Operation::Late));
        backlog.any(|slow| {
            slow.start <= send.end && send.start <= timeline.spread(slow.start, slow.start).saturating_add(backlog_time)
        })
    };
    let rumors: usize = journal.entries.iter().map(|entry| entry.what.most_rumors()).sum();
    let retains_few = net.0.settings.retained_rumors < 2 * rumors;
    let may_wait = net.0.settings.retained_rumors < rumors;
    let sends = journal.entries.iter().filter(|entry| entry.what == Operation::Gossip && entry.result.is_some());
    let slow: Vec<_> = sends.filter(|entry| entry.end - entry.start > SENT_WITHIN + history.trips()).collect();
    Box::pin(ready(slow.iter().find_map(|entry| {
        let is_due = match timeline.faults(entry.start, entry.end).collect::<Vec<_>>()[..] {
            [] => !lists_dead_node(net, history, entry),
            [Span { fault: Fault::Cut(..), from, .. }] => {
                let since_the_cut = slow.iter().filter(|first| first.process == entry.process && first.end > *from);
                let stall_time = if retains_few { 2 * net.0.settings.stall_time } else { Duration::ZERO };
                Stays::of(net, history, &entry.group).view_size(entry.process.0, entry.start) > 2
                    && since_the_cut.map(|first| first.end).min().is_some_and(|end| end + stall_time < entry.start)
            }
            _ => false,
        };
        (is_due && !(may_wait && meets_backlog(entry))).then(|| format!("{entry} took {:?}", entry.end - entry.start))
    })))
}

/// Whether the sender's view had a node that did not run. An edit can name one long after its end.
fn lists_dead_node(net: &Net, history: &History, send: &Entry) -> bool {
    let stays = Stays::of(net, history, &send.group);
    let timeline = net.timeline();
    (0..net.len()).any(|node| {
        !timeline.runs_at(node, send.start) && stays.has_listed(send.process.0, node, &(send.start..=send.start))
    })
}

/// While only links are cut, and a third node reaches both ends, every member has a flood soon.
pub(super) fn lagging_members<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    let streams = Streams::of(net);
    let retained = net.0.settings.bounds.get(Bounded::RetainedSeconds);
    let expire_before_detour = retained.is_some_and(|seconds| Duration::from_secs(seconds.into()) < KEEPING_UP);
    let mut floods = journal.of(Operation::Flood).filter(|entry| streams.slow_until() <= entry.start);
    Box::pin(ready(floods.find_map(|entry| {
        let due = entry.start + KEEPING_UP + STREAM_LATENCIES * history.latency;
        let faults = Vec::from_iter(timeline.faults(entry.start, due).map(|span| span.fault));
        let is_cut_off =
            |node| faults.iter().any(|fault| matches!(fault, Fault::Cut(one, other) if [*one, *other].contains(&node)));
        let has_arrived = |node: &usize| timeline.lives.get(&(*node, 0)).is_some_and(|first| first.ready < entry.start);
        if (0..net.len()).filter(has_arrived).all(is_cut_off)
            || !faults.iter().all(|fault| matches!(fault, Fault::Cut(..)))
        {
            return None;
        }
        net.present().find_map(|node| {
            let life = net.life(node);
            let was_ready = timeline.lives.get(&(node, life))?.ready < entry.start;
            let lacking = lacking(net, entry, node, life..=life);
            let last = streams.last_at(entry.number, (node, life));
            let has_lost_some = !lacking.is_empty() && (faults.is_empty() || !expire_before_detour);
            (was_ready && (last > due || has_lost_some)).then(|| {
                format!("node {node} lacks the messages {lacking:?} of {entry}, and had its last one at {last:?}")
            })
        })
    })))
}

/// A node starts soon beside a seed that is ready, even if one member hangs.
pub(super) fn slow_starts<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let timeline = net.timeline();
    // no seed is ready while the cluster forms
    let formed = timeline.seeds.iter().filter_map(|seed| timeline.lives.get(&(*seed, 0))).map(|life| life.ready).min();
    Box::pin(ready(timeline.lives.iter().find_map(|(&(node, _), life)| {
        let due = life.started.max(formed.unwrap_or_default()).saturating_add(READY_WITHIN + history.trips());
        if life.ready.min(life.stopping).min(life.ended).min(net.now()) <= due {
            return None;
        }
        let faults =
            timeline.faults(life.started, due).map(|span| span.fault).filter(|fault| !fault.is_absence_of(node));
        let has_seed = |but| timeline.seeds.iter().any(|seed| ![node, but].contains(seed));
        let is_due = match faults.collect::<Vec<_>>()[..] {
            [] => has_seed(node),
            [Fault::Pause(hanging)] => hanging != node && has_seed(hanging),
            _ => false,
        };
        is_due.then(|| format!("node {node} was not ready {READY_WITHIN:?} after its start at {:?}", life.started))
    })))
}
