//! Checks of topics, presence and shared values.

use chinwag_actors::sharing::{Map, MapChange};
use futures_util::FutureExt as _;
use std::collections::{BTreeMap, BTreeSet};

use super::future::CheckFuture;
use crate::{
    checks::{exemptions::Exemption, history::History, timeline::ProcessId},
    net::Net,
    workloads::sharing::{Ledger, Subscriber},
};

/// For each node that runs, the nodes in its view of the group.
type ViewsByNode = BTreeMap<usize, BTreeSet<usize>>;

async fn views(net: &Net) -> ViewsByNode {
    let mut views = ViewsByNode::new();
    for node in (0..net.len()).filter(|node| net.is_up(*node) && !net.node(*node).is_stopping()) {
        let members = net.node(node).group(net.group()).members().await.unwrap_or_default();
        views.insert(node, (0..net.len()).filter(|other| members.contains(&net.addr(*other).nid())).collect());
    }
    views.retain(|node, view| view.contains(node));
    views
}

/// Whether a process runs, and it and a node count each other as members.
fn are_together(net: &Net, views: &ViewsByNode, (owner, life): ProcessId, node: usize) -> bool {
    let sees = |one, other| views.get(&one).is_some_and(|view| view.contains(&other));
    net.life(owner) == life && sees(owner, node) && sees(node, owner)
}

/// Returns for each publisher the number of the message that a subscriber has to get next, or `None` after a gap.
fn follow(net: &Net, ledger: &Ledger, subscriber: &Subscriber) -> Result<BTreeMap<ProcessId, Option<u32>>, String> {
    let publishers =
        ledger.publishers.keys().filter(|(topic, _)| *topic == subscriber.topic).map(|(_, publisher)| *publisher);
    let mut next: BTreeMap<_, _> =
        publishers.map(|of| (of, Some(subscriber.begun.get(&of).copied().unwrap_or(0)))).collect();
    let mut last = BTreeMap::new();
    let who = format!("a subscriber of {} on node {}", subscriber.topic, subscriber.process.0);
    for (_, item) in &subscriber.got {
        match item {
            Err(gap) => {
                let is_meant = |(node, _): &ProcessId| gap.publisher.is_none_or(|nid| nid == net.addr(*node).nid());
                for (_, next) in next.iter_mut().filter(|(publisher, _)| is_meant(publisher)) {
                    *next = None;
                }
            }
            Ok((publisher, number)) => {
                if last.insert(publisher, number) >= Some(number) {
                    return Err(format!("{who} has got message {number} of {publisher:?} twice or too late"));
                }
                let next = next.entry(*publisher).or_default();
                let first = subscriber.begun.get(publisher).copied().unwrap_or(0);
                if let Some(missed) = next.filter(|next| next < number) {
                    return Err(format!("{who} has missed message {missed} of {publisher:?} without a gap"));
                }
                *next = Some(first.max(number + 1));
            }
        }
    }
    Ok(next)
}

pub(super) fn disordered_messages<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let ledger = history.ledger.borrow();
    Box::pin(std::future::ready(
        ledger.subscribers.iter().find_map(|subscriber| follow(net, &ledger, subscriber).err()),
    ))
}

/// A subscriber has the last message of a publisher that runs, or a gap. So it has of one that is gone, if it has had any.
pub(super) fn missing_publications<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let views = views(net).await;
        let ledger = history.ledger.borrow();
        if !ledger.is_settled() {
            return Some("a publisher or a writer still waits".to_owned());
        }
        let mut subscribers = ledger
            .subscribers
            .iter()
            .filter(|of| of.ended.is_none() && are_together(net, &views, of.process, of.process.0));
        subscribers.find_map(|subscriber| {
            let node = subscriber.process.0;
            follow(net, &ledger, subscriber).ok()?.into_iter().find_map(|(publisher, next)| {
                let has_had = || subscriber.got.iter().flat_map(|(_, item)| item).any(|(of, _)| *of == publisher);
                let missed =
                    next.filter(|next| *next < ledger.publishers[&(subscriber.topic.clone(), publisher)].published)?;
                if !are_together(net, &views, publisher, node)
                    && (history.exempts(Exemption::NoMembership, !history.watched)
                        || history.exempts(Exemption::PublisherWasCutOff, !has_had()))
                {
                    return None;
                }
                Some(format!(
                    "a subscriber of {} on node {node} has neither message {missed} of {publisher:?} nor a gap",
                    subscriber.topic
                ))
            })
        })
    })
}

pub(super) fn wrong_presence<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let views = views(net).await;
        let ledger = history.ledger.borrow();
        for (node, topic) in views.keys().flat_map(|node| ledger.names.iter().map(move |topic| (*node, topic))) {
            let present = net.node(node).group(net.group()).topic::<()>(topic).present::<ProcessId>();
            let tracked = ledger.tracked.iter().filter(|(of, ..)| of == topic).map(|(_, process, _)| *process);
            let mut expected: Vec<ProcessId> =
                tracked.filter(|owner| are_together(net, &views, *owner, node)).collect();
            // without membership, nobody notices that a node has ended
            let is_decided = |owner: &ProcessId| {
                let has_ended = !net.lives(owner.0) || net.life(owner.0) != owner.1;
                are_together(net, &views, *owner, node)
                    || has_ended && !history.exempts(Exemption::NoMembership, !history.watched)
            };
            let mut found: Vec<ProcessId> = present.iter().map(|present| present.state).filter(is_decided).collect();
            expected.sort_unstable();
            found.sort_unstable();
            if found != expected {
                return Some(format!("node {node} sees entries of {found:?} in {topic}, and {expected:?} have them"));
            }
        }
        None
    })
}

/// Returns what a node has of a map, also if it has not caught up.
fn held_entries(map: &Map<String, u32>) -> Vec<(String, u32)> {
    let mut changes = map.watch();
    let mut entries = Vec::new();
    while let Some(Some(MapChange::Set(key, value))) = changes.next().now_or_never() {
        entries.push((key, value));
    }
    entries.sort();
    entries
}

pub(super) fn diverged_values<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let views = views(net).await;
        let ledger = history.ledger.borrow();
        if ledger.writes == 0 {
            return None;
        }
        let read = |node: &usize| {
            let group = net.node(*node).group(net.group());
            (*node, (held_entries(&group.map("map")), group.counter("counter").get()))
        };
        let values: BTreeMap<_, _> = views.keys().map(read).collect();
        values.iter().find_map(|(node, own @ (entries, count))| {
            let is_together = |process: &ProcessId| are_together(net, &views, *process, *node);
            if let Some((other, theirs)) =
                values.iter().find(|(other, theirs)| is_together(&(**other, net.life(**other))) && *theirs != own)
            {
                return Some(format!("node {node} has {own:?}, and node {other} has {theirs:?}"));
            }
            let is_back =
                |(by, value): &&(ProcessId, u32)| is_together(by) && entries.iter().any(|(_, held)| held == value);
            if let Some((by, value)) = ledger.replaced.iter().find(is_back) {
                return Some(format!("node {node} has the value {value}, which {by:?} has read and then replaced"));
            }
            let least = ledger.added.iter().filter(|by| is_together(by)).count() as i64;
            let most = ledger.additions as i64;
            (!(least..=most).contains(count)).then(|| format!("node {node} counts {count}, and not {least} to {most}"))
        })
    })
}
