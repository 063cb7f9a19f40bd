//! Checks of messages: nodes run them once, and connected nodes have the same ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chinwag_protocol::call::DEFAULT_DEADLINE;

use super::{
    assumptions::{may_look_earlier, may_look_expired},
    future::CheckFuture,
    gaps::remembered_gaps,
    reports::use_up,
    stays::Stays,
};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::{History, Sent, Told},
        timeline::{Losses, ProcessId},
    },
    edits::chronicle::Chronicle,
    gid,
    net::{RefusedTells, TimedOutTells},
    workloads::{
        handlers::{Handler, Sending},
        lies::{forged_rumors, was_lied_about},
    },
};

/// The character that pads messages to their length. No name in a call contains it.
pub(in super::super) const PADDING: char = '~';

/// The longest time until a message has run or is counted: a minute for a silent node, and half a minute for a missing actor.
const MAX_WAITING_TIME: Duration = Duration::from_secs(90);

pub(super) fn duplicates<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        (0..net.len()).find_map(|node| {
            let mut seen = BTreeSet::new();
            let remembers = net.remembers(node)..=net.life(node);
            // all lives that the node still remembers count as one, and each earlier life counts for itself
            let life = |life: u32| if remembers.contains(&life) { *remembers.start() } else { life };
            let twice =
                net.heard(node).into_iter().find(|heard| !seen.insert((life(heard.life), heard.message.clone())))?;
            Some(format!(
                "node {node} heard {:?} again in its life {} at {:?}",
                shown(&twice.message),
                twice.life,
                twice.at
            ))
        })
    })
}

/// A node that was to start a message, and is still in the same life, must have run it.
pub(super) fn unperformed_own_messages<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let stays = Stays::of(net, history, &gid(net.group()));
        history.told.iter().filter(|told| net.is_up(told.node) && net.life(told.node) == told.life).find_map(|told| {
            let is_member = !history.changes_group || stays.since(told.node).is_some_and(|since| since < told.at);
            let heard = net.heard(told.node);
            let has = heard.iter().any(|heard| heard.life == told.life && *heard.message == *told.message);
            (is_member && !has && !was_refused(net, history, told))
                .then(|| format!("node {} was to start {:?} and has not heard it", told.node, shown(&told.message)))
        })
    })
}

/// A one-way message whose nodes still run has run, unless its sender has counted it as lost, which it cannot do for the slow actor of its
/// own node. The sender of a rumor for a missing method has counted that, too.
pub(super) fn unreported_messages<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let timeline = net.timeline();
        let has_ended_with = |process: ProcessId, told: &Told, if_killed: Exemption| {
            let ended = timeline.losses.get(&process).filter(|losses| losses.at < told.at + MAX_WAITING_TIME);
            ended.is_some_and(|losses| {
                history.exempts(if_killed, losses.was_killed)
                    || history.exempts(Exemption::ReportedByDrain, losses.has_kept_some)
            })
        };
        let mut open: BTreeMap<(ProcessId, &str), u64> = BTreeMap::new();
        for Sent { told, to: (to, life), how, handler } in &history.sent {
            let sender = (told.node, told.life);
            let has_run = net.heard(*to).iter().any(|heard| *heard.message == *told.message);
            if has_run || *how == Sending::Call || has_ended_with(sender, told, Exemption::SenderHasEnded) {
                continue;
            }
            match how {
                Sending::Gossip if was_refused_while_joining(net, history, told) => {}
                // a clean stop saves a rumor that waits for its method
                Sending::Gossip
                    if history.exempts(
                        Exemption::LeftToNextProcess,
                        timeline
                            .losses
                            .get(&sender)
                            .is_some_and(|losses| losses.had_disk && losses.at < told.at + MAX_WAITING_TIME),
                    ) => {}
                Sending::Gossip => *open.entry((sender, "rumor")).or_default() += 1,
                Sending::Post if !has_ended_with((*to, *life), told, Exemption::ReceiverWasKilled) => {
                    if *to == told.node && *handler == Handler::Slow && told.life == 0 && !told.at.is_zero() {
                        return Some(format!(
                            "node {to} has accepted {:?} for its own actor, which has not run it",
                            told.message
                        ));
                    }
                    *open.entry((sender, "message")).or_default() += 1;
                }
                Sending::Post | Sending::Call => {}
            }
        }
        for ((process @ (node, _), kind), count) in open {
            let losses =
                timeline.losses.get(&process).copied().unwrap_or_else(|| Losses::of(&net.node(node), net.now()));
            let reported = if kind == "rumor" { losses.rumors } else { losses.messages };
            if !history.exempts(Exemption::Counted, reported >= count) {
                return Some(format!("{count} {kind}s of node {node} have not run, and it has reported {reported}"));
            }
        }
        None
    })
}

/// A message without its padding.
fn shown(message: &str) -> &str {
    message.trim_end_matches(PADDING)
}

/// Those of some nodes that have one of the others in the group. Where clusters may have become one, or a node may have changed from one
/// to another, no others are sure to be in the same cluster.
async fn seeing(net: &Net, nodes: Vec<usize>, others: &[usize]) -> Vec<usize> {
    let mut seeing = Vec::new();
    for node in nodes {
        let view = net.node(node).group(net.group()).members().await;
        if view.is_ok_and(|view| others.iter().any(|other| view.contains(&net.addr(*other).nid()))) {
            seeing.push(node);
        }
    }
    seeing
}

/// A message that a node has heard in its present life must reach every node that is connected with it through running
/// nodes and was in the group when the message was sent. A message that only ended nodes had is lost. A node that remembers an
/// earlier life runs also what was sent while it was down. The messages that it was running when it crashed are a gap.
pub(super) fn missing_messages<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        if history.told.is_empty() {
            return None;
        }
        let stays = Stays::of(net, history, &gid(net.group()));
        let has = |node: usize| -> BTreeSet<_> {
            let life = net.life(node);
            net.heard(node).into_iter().filter(|heard| heard.life == life).map(|heard| heard.message).collect()
        };
        let has: Vec<BTreeSet<_>> = (0..net.len()).map(has).collect();
        let has_performed = |node: usize, message: &str| {
            let remembers = net.remembers(node);
            net.heard(node).iter().any(|heard| heard.life >= remembers && *heard.message == *message)
        };
        let mut skipped: Vec<u64> = (0..net.len()).map(|node| net.skipped_in_crashes(node)).collect();
        let mut gaps: Vec<u64> = (0..net.len()).map(|node| remembered_gaps(net, node)).collect();
        let rumors = history.told.len()
            + history.sent.len()
            + history.ledger.borrow().writes as usize
            + history.journal.borrow().entries.len()
            + forged_rumors(net);
        let may_be_dropped = history.retained.is_some_and(|retained| rumors > retained as usize);
        let mut done = BTreeSet::new();
        let lacks_some = |node: &usize| history.told.iter().any(|told| !has_performed(*node, &told.message));
        let mut newcomers = (0..net.len()).filter(|node| net.is_up(*node) && history.joined(net, *node).is_some());
        history.exempts(Exemption::EntryIsUnknown, newcomers.any(|node| lacks_some(&node)));
        let counts =
            |node: usize| net.is_up(node) && history.joined(net, node).is_none() && stays.since(node).is_some();
        for start in 0..net.len() {
            if !counts(start) || done.contains(&start) {
                continue;
            }
            let same_cluster = net.neighbours().reachable(start as u32, |node| counts(node as usize));
            let same_cluster: Vec<usize> = same_cluster.into_iter().map(|node| node as usize).collect();
            done.extend(same_cluster.iter().copied());
            for (place, told) in history.told.iter().enumerate() {
                let (with, mut without): (Vec<usize>, Vec<usize>) =
                    same_cluster.iter().copied().partition(|&node| has[node].contains(told.message.as_str()));
                without.retain(|&node| {
                    if has_performed(node, &told.message) || with.is_empty() && was_refused(net, history, told) {
                        return false;
                    }
                    let entered = stays.since(node).unwrap_or(Duration::MAX);
                    let is_newcomer = !entered.is_zero() || net.remembers(node) > 0;
                    let is_later = |other: &&Told| {
                        other.node == told.node && other.life == told.life && other.service == told.service
                    };
                    // an earlier process may have reported the gap
                    let has_gone_on = net.remembers(node) == net.life(node)
                        && history.told[place..]
                            .iter()
                            .filter(is_later)
                            .any(|later| has[node].contains(later.message.as_str()));
                    let is_unavailable = with.is_empty() || may_be_dropped;
                    !history.exempts(Exemption::HoldersHaveEnded, with.is_empty() && !has_gone_on)
                        && !history.exempts(Exemption::BeforeEntry, is_newcomer && entered >= told.at)
                        && !history.exempts(Exemption::WithinGap, is_unavailable && use_up(&mut gaps[node], &mut 1))
                        && !history.exempts(
                            Exemption::HolderWasOutOfReach,
                            !net.neighbours().of(node as u32).any(|other| with.contains(&(other as usize)))
                                && use_up(&mut gaps[node], &mut 1),
                        )
                        && !history.exempts(
                            Exemption::GapOfCrash,
                            gaps[node] > 0 && use_up(&mut skipped[node], &mut 1) && use_up(&mut gaps[node], &mut 1),
                        )
                        && !history.exempts(
                            Exemption::WrongClockJudged,
                            is_newcomer && may_look_earlier(net, history, entered, told.node, told.at),
                        )
                        && !history.exempts(
                            Exemption::RumorLookedExpired,
                            may_look_expired(net, told.at) && use_up(&mut gaps[node], &mut 1),
                        )
                });
                if !without.is_empty()
                    && history.exempts(Exemption::ClustersMayHaveMerged, history.cluster_may_have_joined(net, start))
                {
                    without = seeing(net, without, &with).await;
                }
                if let Some(without) = without.first() {
                    let message = shown(&told.message);
                    return Some(match with.first() {
                        Some(with) => format!("node {with} has heard {message:?} and node {without} has not"),
                        None => format!("node {without} has skipped {message:?} without a gap"),
                    });
                }
            }
        }
        None
    })
}

/// Finds two messages of one sender to one service that a node has run in another order than they were sent in.
pub(super) fn overtaken_messages<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let posts =
            history.sent.iter().filter(|sent| sent.how == Sending::Post).map(|sent| (&sent.told, Sending::Post));
        let sent = history.told.iter().map(|told| (told, Sending::Gossip)).chain(posts).enumerate();
        let sent: BTreeMap<&str, _> = sent
            .map(|(place, (told, how))| {
                (told.message.as_str(), (place, told.at, (told.node, told.life, told.service, how == Sending::Post)))
            })
            .collect();
        (0..net.len()).find_map(|node| {
            let mut last = BTreeMap::new();
            net.heard(node).into_iter().find_map(|heard| {
                let (place, at, sender) = *sent.get(&*heard.message)?;
                let (before, earlier) =
                    last.insert((heard.life.min(net.remembers(node)), sender), (place, heard.message.clone()))?;
                (before > place
                    && !history.exempts(Exemption::MemberLies, was_lied_about(net, sender.0, at..=heard.at)))
                .then(|| format!("node {node} has heard {:?} after {:?}", shown(&heard.message), shown(&earlier)))
            })
        })
    })
}

fn was_refused_while_joining(net: &Net, history: &History, told: &Told) -> bool {
    history.exempts(Exemption::RefusedWhileJoining, net.state::<RefusedTells>().0.borrow().contains(&*told.message))
}

fn was_refused(net: &Net, history: &History, told: &Told) -> bool {
    was_refused_while_joining(net, history, told)
        || history.exempts(
            Exemption::SendTimedOutInPause,
            net.state::<TimedOutTells>().0.borrow().contains(&*told.message)
                && net.state::<Chronicle>().was_paused(told.node, told.at..told.at + DEFAULT_DEADLINE),
        )
}
