//! The check of edited groups: views are what the operator meant, members agree, and rumors reach members and no removed node.

#[cfg(test)]
mod tests;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chinwag_protocol::{assumptions::Record, call::Remote};

use super::{assumptions::has_overflowed, future::CheckFuture};
use crate::{
    GROUP, Net,
    checks::{exemptions::Exemption, history::History},
    edits::{change::GroupChange, chronicle::Chronicle, intent::Listing, replay::Replay},
    network::address,
};

/// How long right views must last, and rumors may travel. Anti-entropy needs some seconds to bring a rumor to a wrong node.
const OBSERVING: Duration = Duration::from_secs(12);

/// A rumor that a removed node has run. Later attempts of the check cannot make up for it.
#[derive(Default)]
struct Leak(RefCell<Option<String>>);

/// The keys of each member in a view, with `sid` for its SID.
type View = BTreeMap<usize, BTreeSet<String>>;

/// A rumor that the check has sent.
struct Canary {
    sender: usize,
    message: String,
    /// The number of first peers, which shows the option `subset`.
    peers: usize,
}

/// One group, as it should be and as it is.
struct Survey<'a> {
    net: &'a Net,
    history: &'a History,
    group: &'a str,
    replay: Replay<'a>,
    /// The views of the running nodes that know the group.
    views: BTreeMap<usize, View>,
}

pub(super) fn wrong_members<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move { check(net, history).await.err() })
}

/// Checks the groups in which the cluster begins and that nobody edits, after starts that have declared other groups.
pub(super) async fn wrong_views(net: &Net, history: &History) -> Option<String> {
    for group in unedited(net, history) {
        if let Err(wrong) = Survey::checked(net, history, group).await {
            return Some(wrong);
        }
    }
    None
}

fn unedited(net: &Net, history: &History) -> Vec<&'static str> {
    [GROUP, "all"].into_iter().filter(|group| net.0.seeded > 0 && !history.edited.contains(*group)).collect()
}

async fn check(net: &Net, history: &History) -> Result<(), String> {
    if let Some(leak) = net.state::<Leak>().0.borrow().clone() {
        return Err(leak);
    }
    let chronicle = net.state::<Chronicle>();
    if let Some((at, call)) = chronicle.edits().iter().find(|(_, call)| call.ended.is_none()) {
        return Err(format!("node {} has not answered the edit of {at:?}", call.node));
    }
    let mut groups = Vec::from_iter(history.edited.iter().map(String::as_str));
    groups.extend(unedited(net, history));
    let mut surveys = Vec::new();
    for group in groups {
        surveys.push(Survey::checked(net, history, group).await?);
    }
    let mut canaries = Vec::new();
    for survey in &surveys {
        let is_edited = history.edited.contains(survey.group);
        canaries.push(if is_edited { survey.send_rumors().await? } else { Vec::new() });
    }
    history
        .canaries
        .borrow_mut()
        .extend(canaries.iter().flatten().map(|canary| (canary.sender, canary.message.clone())));
    net.advance(OBSERVING).await;
    for (survey, canaries) in surveys.iter_mut().zip(canaries) {
        survey.check_views().await?;
        survey.check_rumors(&canaries)?;
        survey.note_exemptions();
    }
    Ok(())
}

impl<'a> Survey<'a> {
    async fn checked(net: &'a Net, history: &'a History, group: &'a str) -> Result<Survey<'a>, String> {
        let replay = Replay::of(group, &history.founders(net), &net.state::<Chronicle>().0.borrow());
        let mut survey = Survey { net, history, group, replay, views: BTreeMap::new() };
        survey.check_views().await?;
        Ok(survey)
    }

    fn note_exemptions(&self) {
        let history = self.history;
        for &viewer in self.views.keys() {
            history.exempts(Exemption::LocalEdits, self.replay.intent.has_local_edits(viewer));
            for member in 0..self.net.len() {
                if let Listing::Open(reasons) = self.replay.listing(viewer, member) {
                    history.exemptions.borrow_mut().extend(reasons.into_iter().map(Exemption::Edit));
                }
            }
        }
    }

    fn lists(&self, viewer: usize, member: usize) -> bool {
        self.views.get(&viewer).is_some_and(|view| view.contains_key(&member))
    }

    /// Returns the nodes whose views count. A node lists itself in `all` even if it was removed.
    fn judged(&self) -> impl Iterator<Item = usize> {
        let present = self.replay.present().into_iter().filter(|node| !self.has_no_room(*node));
        present.filter(|node| self.group != "all" || self.replay.listing(*node, *node) == Listing::In)
    }

    /// Whether a member lacks the group, and has as many others as it can hold.
    fn has_no_room(&self, node: usize) -> bool {
        if self.views.contains_key(&node) || self.replay.listing(node, node) == Listing::Out {
            return false;
        }
        let mut is_full = false;
        self.net.node(node).visit_load(&mut |name, fill| is_full |= name == "groups" && fill.held == fill.most);
        self.history.exempts(Exemption::NoRoomForGroup, is_full)
    }

    /// Returns the members without local edits that such a member lists, itself included.
    fn fellows(&self, viewer: usize) -> Vec<usize> {
        let is_plain = |node| self.lists(viewer, node) && !self.replay.intent.has_local_edits(node);
        if is_plain(viewer) { self.judged().filter(|node| is_plain(*node)).collect() } else { Vec::new() }
    }

    async fn check_views(&mut self) -> Result<(), String> {
        self.views.clear();
        for node in (0..self.net.len()).filter(|node| self.net.is_up(*node)) {
            let Ok(members) = self.net.node(node).group(self.group).members().await else { continue };
            let view = self.views.entry(node).or_default();
            for (key, member) in members.iter() {
                let key = if *key == member.node.sid() { "sid" } else { key.as_str() };
                if let Some(member) = address::index(&member.node) {
                    view.entry(member).or_default().insert(key.to_owned());
                }
            }
        }
        let wrong = self.judged().find_map(|viewer| self.unmeant(viewer));
        let wrong = wrong.or_else(|| self.judged().find_map(|viewer| self.disagreement(viewer)));
        wrong.map_or(Ok(()), |what| Err(self.report(&what)))
    }

    fn unmeant(&self, viewer: usize) -> Option<String> {
        (0..self.net.len()).find_map(|member| {
            let is_outside = member != viewer && !self.lists(viewer, viewer);
            if is_outside && !self.views.contains_key(&viewer) {
                return None;
            }
            let wrong = match (self.replay.listing(viewer, member), self.lists(viewer, member)) {
                (Listing::In, false) => format!("node {viewer} misses node {member}"),
                (Listing::Out, true) => format!("node {viewer} lists node {member}"),
                (_, true) => self.wrong_key(viewer, member)?,
                (_, false) => return None,
            };
            let is_exempt = self.history.exempts(Exemption::OutsiderHasStaleView, is_outside)
                || self.has_lost_removal(viewer, member);
            (!is_exempt).then_some(wrong)
        })
    }

    /// Whether a node lists a member whose removal its roster may have dropped. Members have to agree nevertheless.
    fn has_lost_removal(&self, viewer: usize, member: usize) -> bool {
        let is_full = has_overflowed(self.net, viewer, &[Record::Rosters], self.net.now());
        self.history.exempts(Exemption::RecordIsFull, is_full && self.lists(viewer, member))
    }

    fn wrong_key(&self, viewer: usize, member: usize) -> Option<String> {
        // an addition keeps the key that the node had, so only agreement is checked there
        let GroupChange::Put { members, array, .. } = self.replay.intent.deciding(viewer, member)? else { return None };
        let index = members.iter().position(|other| *other == member)?;
        let key = if *array { index.to_string() } else { "sid".to_owned() };
        (!self.views[&viewer][&member].contains(&key))
            .then(|| format!("node {viewer} lacks the key {key} of node {member}"))
    }

    fn disagreement(&self, viewer: usize) -> Option<String> {
        let keys = |viewer: usize, member: usize| self.views.get(&viewer)?.get(&member);
        self.fellows(viewer).into_iter().find_map(|fellow| {
            let member =
                self.replay.present().into_iter().find(|member| keys(viewer, *member) != keys(fellow, *member))?;
            Some(format!("nodes {viewer} and {fellow} disagree on node {member}"))
        })
    }

    async fn send_rumors(&self) -> Result<Vec<Canary>, String> {
        let mut canaries = Vec::new();
        for sender in self.judged().filter(|node| !self.fellows(*node).is_empty()) {
            let message = format!("to {} from {sender} at {:?}", self.group, self.net.now());
            let group = self.net.node(sender).group(self.group);
            let reply = group.gossip().send((message.clone(),), &Remote::new("record", "hear")).await;
            let reply = reply.map_err(|why| self.report(&format!("node {sender} cannot gossip: {why}")))?;
            // the sender answers, too
            let peers = (reply.values.len() + reply.errors.len()).saturating_sub(1);
            canaries.push(Canary { sender, message, peers });
        }
        Ok(canaries)
    }

    fn check_rumors(&self, canaries: &[Canary]) -> Result<(), String> {
        let intent = &self.replay.intent;
        let present = self.replay.present();
        let is_removed =
            |node| present.iter().all(|viewer| intent.is_removed(*viewer, node)) && !self.has_lost_removal(node, node);
        for Canary { sender, message, peers } in canaries {
            let has_performed = |node| self.net.heard(node).iter().any(|heard| *heard.message == **message);
            if let Some(node) = present.iter().find(|node| has_performed(**node) && is_removed(**node)) {
                let leak = self.report(&format!("node {node} was removed, and has performed the rumor {message:?}"));
                self.net.state::<Leak>().0.replace(Some(leak.clone()));
                return Err(leak);
            }
            let fellows = self.fellows(*sender);
            if let Some(node) = fellows.iter().find(|node| !has_performed(**node)) {
                return Err(self.report(&format!("node {node} has not performed the rumor {message:?}")));
            }
            // the count is only certain if every peer runs and has the same view
            if self.views.get(sender).is_none_or(|view| view.len() != fellows.len()) || fellows.len() < 2 {
                continue;
            }
            let meant = intent.subset(*sender).map(|subset| (subset as usize).min(fellows.len() - 1));
            let alike = canaries.iter().find(|other| self.views.get(&other.sender) == self.views.get(sender));
            if let Some(due) = meant.or(alike.map(|other| other.peers)).filter(|due| due != peers) {
                return Err(
                    self.report(&format!("node {sender} has other options: it tells {peers} first peers, not {due}"))
                );
            }
        }
        Ok(())
    }

    /// Describes a failure, with all views, what was expected of them, and the answers to the edits.
    fn report(&self, what: &str) -> String {
        let mut lines = vec![format!("in {}, {what}", self.group)];
        lines.extend((0..self.net.len()).map(|node| format!("node {node} {}", self.describe(node))));
        for (at, call) in self.net.state::<Chronicle>().edits().iter().filter(|(_, call)| call.group == self.group) {
            let during = *at..call.ended.unwrap_or(*at);
            let confirmed = &call.receipt.confirmed;
            lines.push(format!(
                "{during:?}: {:?} through {} on {:?}, confirmed by {confirmed:?}",
                call.change, call.node, call.on
            ));
        }
        lines.join("\n    ")
    }

    fn describe(&self, viewer: usize) -> String {
        if !self.net.is_up(viewer) {
            return "is down".to_owned();
        }
        let shown = self.views.get(&viewer).map_or("no group".to_owned(), |view| {
            let entries = view.iter().flat_map(|(member, keys)| {
                keys.iter()
                    .map(move |key| if key == "sid" { member.to_string() } else { format!("{member} as {key:?}") })
            });
            format!("[{}]", Vec::from_iter(entries).join(", "))
        });
        if self.replay.listing(viewer, viewer) == Listing::Out {
            return format!("has {shown}; expected to be outside");
        }
        let expected = (0..self.net.len()).filter_map(|member| match self.replay.listing(viewer, member) {
            Listing::In => Some(member.to_string()),
            Listing::Out => None,
            Listing::Open(why) => Some(format!("maybe {member} {why:?}")),
        });
        let local = if self.replay.intent.has_local_edits(viewer) { ", with local edits" } else { "" };
        format!("has {shown}; expected [{}]{local}", Vec::from_iter(expected).join(", "))
    }
}
