//! Makes the requests of this node's feeds, and takes their answers.

use std::time::Duration;

use super::{MAX_NAMED, Sending, TopicPeer, Topics};
use crate::{
    identity::Nid,
    topics::{
        directory::{MOST_STATED_BYTES, PublisherIntroduction},
        feed::{Failure, PATIENCE},
        queue::Gap,
        wire::{Answer, FeedReply, ITEM_BYTES, Item, Request, Sender},
    },
};

/// The most changes that are kept for a feed. One that is further behind begins again. This is twice the most statements.
const MAX_CHANGES: u64 = 2 * (MOST_STATED_BYTES / ITEM_BYTES) as u64;

/// How often a node with statements contacts the next member, in case that was restarted unnoticed or cannot reach this node. A guess.
const CONTACT_INTERVAL: Duration = Duration::from_secs(5);

impl Topics {
    /// Returns the requests to make now, and when to call this again at the latest.
    pub fn requests(&mut self, now: Duration) -> (Vec<Sending>, Option<Duration>) {
        let version = self.directory.version;
        let has_statements = self.directory.has_statements();
        let round = CONTACT_INTERVAL.min(self.config.stall_time / 2).max(CONTACT_INTERVAL / 10);
        if has_statements && now >= self.round.1 + round {
            let next = self.peers.keys().find(|peer| Some(**peer) > self.round.0).or(self.peers.keys().next()).copied();
            if let Some(member) = &next {
                self.contact(member);
            }
            self.round = (next, now);
        }
        let mut requests = Vec::new();
        let mut wake = has_statements.then_some(self.round.1 + round);
        let mut oldest = version;
        let stated = self.is_active.then_some(version);
        if std::mem::replace(&mut self.busy.1, stated) != stated {
            self.busy.0.extend(self.peers.keys());
        }
        // the rest is for the subscribers of this node
        let may_widen = self.sent_of_node.held() < self.sent_of_node.most() / 4;
        let mut on_credit = 0;
        self.busy.0.retain(|member| {
            let Some(peer) = self.peers.get_mut(member) else { return false };
            if peer.feed.sent().is_some_and(|sent| version - sent > MAX_CHANGES) {
                peer.feed.reopen();
            }
            let mut due = peer.feed.due(now, stated, may_widen);
            while due.is_some_and(|due| due <= now) {
                self.last_id += 1;
                let follows = peer.feed.has_requests();
                let batch = peer.feed.ask(now, self.last_id, &self.directory);
                let sender =
                    Sender { process: self.process, holds: peer.incoming.map(|(feed, _)| feed), has_statements };
                requests.push(Sending {
                    to: *member,
                    token: self.last_id,
                    request: Request { sender, batch, follows },
                });
                due = peer.feed.due(now, stated, may_widen);
            }
            wake = wake.into_iter().chain(due).min();
            on_credit += peer.feed.bytes_on_credit();
            let sent = peer.feed.sent().unwrap_or(version);
            oldest = oldest.min(sent);
            due.is_some() || peer.feed.has_requests() || sent < version
        });
        self.sent_of_node.set(on_credit);
        self.directory.forget_changes_before(oldest);
        (requests, wake)
    }

    /// Notes that some other request to a member has ended in silence. A feed with nothing to say would only find that out when its turn
    /// in the round of contacts comes, which is too late for the gap of a publisher.
    pub fn note_stalled_path(&mut self, now: Duration, member: &Nid) {
        let Some(peer) = self.peers.get(member) else { return };
        let is_quiet = peer.last_heard.is_some_and(|heard| now >= heard + self.config.stall_time / 2);
        if is_quiet && peer.has_traces && !peer.feed.is_silent(now, Duration::ZERO) {
            self.contact(member);
        }
    }

    /// Gives the subscribers of a publisher a gap if nothing has come from it for the stall time. The verdict of a node that is cut off
    /// itself can take much longer.
    fn report_if_silent(&mut self, now: Duration, member: Nid) {
        let Some(peer) = self.peers.get_mut(&member) else { return };
        let Some(silence) = peer.last_heard.map(|heard| now.saturating_sub(heard)) else { return };
        let is_silent = silence >= PATIENCE && peer.feed.is_silent(now, PATIENCE);
        // one late batch does not end the stall of a publisher that answers nothing
        let has_stalled = silence >= self.config.stall_time || peer.feed.is_silent(now, self.config.stall_time);
        if !is_silent || !has_stalled {
            return;
        }
        peer.last_heard = None;
        for topic in self.directory.topics.values().filter(|topic| topic.publishers.contains(&member)) {
            self.queues.push_gap(&topic.subscribers, Gap { publisher: Some(member), missed: None });
        }
    }

    /// Notes that a slow link still carries the request to a member, which therefore is not silent.
    pub fn moves(&mut self, now: Duration, member: &Nid) {
        if let Some(peer) = self.peers.get_mut(member) {
            peer.feed.moves(now);
        }
    }

    /// Takes the outcome of a request.
    pub fn answered(&mut self, now: Duration, member: Nid, token: u64, answer: Result<Answer, Failure>) {
        if let Ok(Answer { undelivered, .. }) = &answer {
            for topic in undelivered.iter().filter_map(|name| self.directory.topics.get(name)) {
                self.queues.push_gap(&topic.subscribers, Gap { publisher: Some(member), missed: None });
            }
        }
        if let Ok(answer) = &answer
            && self.peers.get(&member).is_some_and(|peer| peer.feed.awaits(token))
        {
            match answer.outcome {
                // a member that has restarted with another view may refuse this node permanently
                FeedReply::Refused => self.note_process(now, member, answer.sender.process),
                _ => self.meet(now, member, answer.sender),
            }
        }
        let Some(TopicPeer { feed, .. }) = self.peers.get_mut(&member).filter(|peer| peer.feed.awaits(token)) else {
            return;
        };
        match answer.map(|answer| answer.outcome) {
            Ok(FeedReply::Opened(id)) => feed.opened(id, self.directory.version),
            Ok(FeedReply::Unknown) => feed.reopen(),
            Ok(FeedReply::Refused) => feed.failed(now, token, Failure::Silent),
            Err(failure) => {
                feed.failed(now, token, failure);
                self.report_if_silent(now, member);
            }
            Ok(FeedReply::Taken { update, full, taking_gaps }) => {
                let batches = feed.taken(now, token, full, update);
                let mut last = None;
                for item in batches.iter().flat_map(|batch| batch.items.iter()) {
                    match item {
                        Item::Messages(name, _) | Item::Gap(name, _) if last.replace(name) != Some(name) => {
                            if matches!(item, Item::Messages(..)) {
                                feed.taking_gaps.remove(name);
                            }
                            if let Some(topic) = self.directory.topics.get_mut(name)
                                && let Ok(place) = topic.place_of(&member)
                            {
                                topic.audience[place].1 = PublisherIntroduction::Taken;
                            }
                        }
                        Item::Interest(name, false)
                            if self.directory.topics.get(name).is_some_and(|topic| topic.is_established) =>
                        {
                            feed.push(Item::Late(name.clone()));
                        }
                        _ => {}
                    }
                }
                if feed.taking_gaps.len() >= MAX_NAMED {
                    feed.taking_gaps.clear();
                }
                feed.taking_gaps.extend(taking_gaps.into_iter().take(MAX_NAMED));
            }
        }
    }
}
