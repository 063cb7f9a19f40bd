//! Takes the feeds of the other members.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use super::{Ending, FeedEnd, MAX_NAMED, TopicPeer, Topics};
use crate::{
    identity::Nid,
    routing::mix,
    topics::{
        directory::{Presence, PublisherIntroduction, Topic},
        feed::{Feed, PATIENCE},
        queue::Gap,
        wire::{Answer, Batch, FeedReply, Item, Request, Run, Sender},
    },
    value::Text,
    window::ReceiveWindow,
};

/// The most ids that a member can choose from. It uses the last one that it has heard, but an earlier `Open` can arrive after that. A guess.
const MAX_OFFERED: usize = 4;

impl Topics {
    /// Answers a request of a member.
    pub fn receive(&mut self, now: Duration, from: Nid, request: Request) -> Answer {
        self.meet_requester(now, from, request.sender);
        let outcome = self.take_batch(now, from, request).unwrap_or(FeedReply::Refused);
        let holds = self.peers.get(&from).and_then(|peer| peer.incoming).map(|(feed, _)| feed);
        Answer {
            sender: Sender { process: self.process, holds, has_statements: self.directory.has_statements() },
            outcome,
            undelivered: self.undelivered(now, &from),
        }
    }

    /// Returns the topics whose messages do not get through to a member.
    fn undelivered(&self, now: Duration, member: &Nid) -> Vec<Text> {
        let feed = self.peers.get(member).map(|peer| &peer.feed).filter(|feed| feed.is_silent(now, PATIENCE));
        feed.into_iter().flat_map(Feed::topics).take(MAX_NAMED).cloned().collect()
    }

    /// Returns the topics of a request whose subscribers all take gaps.
    fn taking_gaps(&self, request: &Request) -> Vec<Text> {
        let mut last = None;
        let topics = request.runs().map(|(name, _)| name).filter(|name| last.replace(*name) != Some(name));
        let takes_gaps = |name: &&Text| {
            self.directory.topics.get(*name).is_some_and(|topic| self.queues.take_gaps(&topic.subscribers))
        };
        BTreeSet::from_iter(topics.filter(takes_gaps)).into_iter().take(MAX_NAMED).cloned().collect()
    }

    fn take_batch(&mut self, now: Duration, from: Nid, request: Request) -> Option<FeedReply> {
        let taking_gaps = self.taking_gaps(&request);
        let id = mix(self.process.wrapping_add(self.next_id()));
        let peer = self.peers.get_mut(&from)?;
        let Some(Batch { feed, number, items }) = request.batch else {
            if peer.offered.len() == MAX_OFFERED {
                peer.offered.remove(0);
            }
            peer.offered.push(id);
            return Some(FeedReply::Opened(id));
        };
        if let Some(place) = peer.offered.iter().position(|offered| *offered == feed) {
            peer.offered.drain(..=place);
            self.forget(now, from, FeedEnd::Abrupt);
            self.peers.get_mut(&from)?.incoming = Some((feed, ReceiveWindow::default()));
        }
        let peer = self.peers.get_mut(&from)?;
        let Some((_, window)) = peer.incoming.as_mut().filter(|(known, _)| *known == feed) else {
            return Some(FeedReply::Unknown);
        };
        if number > window.next() {
            return None;
        }
        if number == window.next() {
            let grows = || items.iter().any(|item| matches!(item, Item::Interest(..) | Item::Present(..)));
            if self.members_of_node.held() >= self.members_of_node.most() && grows() {
                return None;
            }
            window.take(now, items.iter().map(Item::bytes).sum());
            for item in Arc::unwrap_or_clone(items) {
                self.take_item(now, from, item);
            }
        }
        // if all members fill their windows at once, subscribers still have room
        let free = self.queues.of_node.most().saturating_sub(self.queues.of_node.held());
        let room = free / 2 / self.peers.len();
        let TopicPeer { full, incoming, .. } = self.peers.get_mut(&from)?;
        let (_, window) = incoming.as_ref()?;
        let topics = &self.directory.topics;
        full.retain(|name| topics.get(name).is_some_and(|topic| self.queues.hold_up(now, &topic.subscribers)));
        let full = full.iter().take(MAX_NAMED).cloned().collect();
        Some(FeedReply::Taken { update: window.update(now, room), full, taking_gaps })
    }

    fn take_item(&mut self, now: Duration, from: Nid, item: Item) -> Option<()> {
        let bytes = item.bytes();
        match item {
            Item::Messages(name, run) => self.deliver(now, from, &name, run)?,
            Item::Gap(name, missed) => {
                let topic = self.directory.topics.get_mut(&name)?;
                note_publisher(topic, from, self.peers.get_mut(&from)?)?;
                self.queues.push_gap(&topic.subscribers, Gap { publisher: Some(from), missed });
            }
            Item::Interest(name, is_late) => {
                let is_new = self.directory.change(&name, |topic| {
                    let place = topic.place_of(&from);
                    match place {
                        // its subscribers may be others by now, which have had no message
                        Ok(place) => topic.audience[place].1 = PublisherIntroduction::Unsent,
                        Err(place) => topic.audience.insert(place, (from, PublisherIntroduction::Unsent)),
                    }
                    place.is_err()
                });
                self.account(from, if is_new { bytes } else { 0 }, 0)?;
                // Messages for former subscribers may still be under way. They would hide the place at which later ones were left out.
                if is_new && (is_late || self.peers.get(&from)?.feed.has_messages_on(&name)) {
                    self.report_late(from, &name)?;
                }
            }
            Item::Late(name) => self.report_late(from, &name)?,
            Item::Withdrawn(name, 0) => {
                self.directory
                    .change(&name, |topic| topic.place_of(&from).map(|place| topic.audience.remove(place)))
                    .ok()?;
                self.account(from, 0, bytes)?;
            }
            Item::Withdrawn(name, id) => self.set_present(from, &name, id, None)?,
            Item::Present(name, id, key, state) => {
                self.set_present(from, &name, id, Some(Presence { key, state }))?;
            }
            Item::Complete => self.peers.get_mut(&from)?.unknown_since = None,
            last @ (Item::End | Item::Leave) => {
                let incoming = self.peers.get(&from)?.incoming;
                // A member stops sending to a node that leaves. Messages under way can arrive after the gap of the leave, so another gap
                // has to follow them.
                let has_left = matches!(last, Item::Leave) || self.ending == Some(Ending::Leave);
                let end = if has_left { FeedEnd::Abrupt } else { FeedEnd::Orderly };
                self.forget(now, from, end);
                let peer = self.peers.get_mut(&from)?;
                peer.incoming = incoming;
                peer.unknown_since = None;
            }
        }
        Some(())
    }

    /// Gives the subscribers of a topic the messages of a member.
    fn deliver(&mut self, now: Duration, from: Nid, name: &Text, run: Run) -> Option<()> {
        self.figures.received += run.count as u64;
        let topic = self.directory.topics.get_mut(name)?;
        let peer = self.peers.get_mut(&from)?;
        if note_publisher(topic, from, peer)? {
            // the member's own report can come after these messages
            self.queues.push_gap(&topic.subscribers, Gap { publisher: Some(from), missed: None });
        }
        if self.queues.push(now, &topic.subscribers, from, run) {
            peer.full.insert(name.clone());
        }
        Some(())
    }

    fn set_present(&mut self, from: Nid, name: &Text, id: u64, presence: Option<Presence>) -> Option<()> {
        let added = presence.as_ref().map_or(0, |presence| presence.bytes(name));
        let former =
            self.directory.change(name, |topic| topic.set_present((from, id), presence, &mut self.queues.woken));
        self.account(from, added, former.map_or(0, |former| former.bytes(name)))
    }

    /// Counts the bytes of statements that a member has added and removed.
    fn account(&mut self, member: Nid, added: usize, removed: usize) -> Option<()> {
        let peer = self.peers.get_mut(&member)?;
        peer.stated_bytes = peer.stated_bytes + added - removed;
        peer.has_traces = true;
        self.figures.member_bytes = self.figures.member_bytes + added as u64 - removed as u64;
        self.members_of_node.set(self.figures.member_bytes as usize);
        Some(())
    }

    /// Tells a member that it may have missed messages before this node knew of its subscribers.
    fn report_late(&mut self, member: Nid, name: &Text) -> Option<()> {
        if self.has_published(name) {
            self.peers.get_mut(&member)?.feed.push(Item::Gap(name.clone(), None));
        }
        Some(())
    }
}

/// Notes that a member publishes on a topic. Returns whether the subscribers may have missed its messages, or `None` if there are none.
fn note_publisher(topic: &mut Topic, member: Nid, peer: &mut TopicPeer) -> Option<bool> {
    topic.subscribers.first()?;
    if let Err(place) = topic.publishers.binary_search(&member) {
        topic.publishers.insert(place, member);
        peer.has_traces = true;
    }
    let Some(place) = topic.doubted.iter().position(|(doubted, _)| *doubted == member) else { return Some(false) };
    // until the member has confirmed the subscription, its messages can be meant for a former one
    if peer.feed.has_confirmed(topic.doubted[place].1) {
        topic.doubted.swap_remove(place);
    }
    Some(true)
}
