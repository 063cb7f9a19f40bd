//! [`Topics`]: the state machine of one node in one group.

mod receiving;
mod sending;

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    directory::{Directory, EntryId, MOST_STATED_BYTES, Presence, PublisherIntroduction},
    feed::{Feed, PATIENCE},
    queue::{Delivery, Gap, Queues, SlowSubscriber, WhenSlow},
    wire::{ITEM_BYTES, Item, Request, Run, Sender},
};
use crate::{
    allowance::Allowance,
    call::{CallError, ErrorKind},
    envelope::check_length,
    identity::Nid,
    packed::Packed,
    routing::hash_bytes,
    value::Text,
    watcher::{Difference, Watcher},
    window::ReceiveWindow,
};

/// The longest name of a topic, and the longest key of an entry, in bytes.
pub const MOST_NAME_BYTES: usize = 1 << 10;

/// The largest message, in bytes. With the rest of a batch, and as Base64, it fits into a request.
pub const MOST_MESSAGE_BYTES: usize = 4 << 20;

/// The largest state of an entry, in bytes. Every member holds it.
pub const MOST_STATE_BYTES: usize = 64 << 10;

/// The most full topics that an answer names. Publishers do not wait on the others, whose subscribers get gaps once memory runs out.
const MAX_NAMED: usize = 4_096;

/// The number of bits in which a node remembers the topics that it has published on. Two topics with one bit can cause a needless gap.
const PUBLISHED_BITS: usize = 1 << 18;

/// The most former members that are remembered because a batch for them may still arrive. A guess.
const MAX_DROPPED: usize = 1_024;

/// How the feed of a member has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FeedEnd {
    /// The member has sent all its messages.
    Orderly,
    /// The member may not have sent all its messages.
    Abrupt,
}

/// Why this node has ended its own feeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    /// It stops, and its subscribers end with it.
    Stop,
    /// It leaves the group, and its subscribers stay.
    Leave,
}

/// The bounds of the topics in a group.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct TopicsConfig {
    /// How long publishers wait for a member or a subscriber that takes nothing. Default: 10 s.
    pub stall_time: Duration,
    /// The bytes of the messages that subscribers have yet to take, and again of the statements of the other members. Default: 256 MiB.
    pub most_bytes: usize,
}

impl Default for TopicsConfig {
    fn default() -> TopicsConfig {
        TopicsConfig { stall_time: Duration::from_secs(10), most_bytes: 256 << 20 }
    }
}

/// The bounds that the topics of all groups of a node share.
#[derive(Debug)]
#[non_exhaustive]
pub struct TopicAllowances {
    /// The subscriptions and entries of the node.
    pub own: Allowance,
    /// Those of the other members.
    pub members: Allowance,
    /// The messages that subscribers have yet to take.
    pub queued: Allowance,
}

impl TopicAllowances {
    /// Returns new bounds. `most_own` bounds the node's own subscriptions and entries, and is raised to that of one group.
    pub fn new(config: &TopicsConfig, most_own: usize) -> TopicAllowances {
        let [own, members, queued] =
            [most_own.max(MOST_STATED_BYTES), config.most_bytes, config.most_bytes].map(Allowance::new);
        TopicAllowances { own, members, queued }
    }
}

/// A topic in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedTopic {
    /// The name.
    pub name: String,
    /// The subscribers on this node.
    pub subscribers: u64,
    /// The other members that have subscribers.
    pub members: u64,
    /// The entries of presence on all members.
    pub present: u64,
}

/// What a node holds and has counted of the topics in a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TopicFigures {
    /// The topics with a subscriber or an entry on any member.
    pub topics: u64,
    /// The subscribers on this node.
    pub subscribers: u64,
    /// The entries of presence on this node.
    pub tracked: u64,
    /// The messages that this node has published.
    pub published: u64,
    /// The messages that this node has published, counted once for each member that they were meant for.
    pub sent: u64,
    /// The messages that members have brought.
    pub received: u64,
    /// The gaps that subscribers have taken.
    pub gaps: u64,
    /// The bytes of this node's subscriptions and entries.
    pub stated_bytes: u64,
    /// The bytes of those of the other members.
    pub member_bytes: u64,
    /// The bytes that subscribers have yet to take.
    pub queued_bytes: u64,
}

/// A request that the driver has to make. Its outcome goes to [`Topics::answered`].
#[derive(Debug)]
pub struct Sending {
    /// The member.
    pub to: Nid,
    /// Tells the request from earlier ones.
    pub token: u64,
    /// The request.
    pub request: Request,
}

/// Another member.
#[derive(Debug, Default)]
struct TopicPeer {
    process: Option<u64>,
    feed: Feed,
    /// The id of the member's feed to this node, and how far it has got.
    incoming: Option<(u64, ReceiveWindow)>,
    /// The ids with which the member's last `Open` requests were answered, the latest one last. Each request gets its own, so that a delayed
    /// batch of one feed is not taken for the first of the next.
    offered: Vec<u64>,
    /// Since when this node may lack statements of the member.
    unknown_since: Option<Duration>,
    /// When its last request or answer came, unless a gap has reported its silence since.
    last_heard: Option<Duration>,
    stated_bytes: usize,
    /// Whether any topic may refer to the member.
    has_traces: bool,
    /// Whether any topic may have it among its doubted members.
    may_be_doubted: bool,
    /// The topics that were full after the member's messages.
    full: BTreeSet<Text>,
}

/// The topics of one node in one group. Every method that takes `now` and returns `false` or `None` has to be called again later.
#[derive(Debug)]
pub struct Topics {
    me: Nid,
    process: u64,
    config: TopicsConfig,
    directory: Directory,
    queues: Queues,
    peers: BTreeMap<Nid, TopicPeer>,
    /// The members whose statements may still be awaited, so that a publisher need not look at all.
    unknown: BTreeSet<Nid>,
    /// The former members whose feeds had a [timely interest](Feed::has_timely_interest) under way, the latest one last.
    dropped: VecDeque<Nid>,
    /// The members for which a request may be due, if the statements of this node still have this version.
    busy: (BTreeSet<Nid>, Option<u64>),
    /// Whether a message may have made a request due.
    has_news: bool,
    is_member: bool,
    /// Whether this node uses topics itself, and does not only hold the statements of others.
    is_active: bool,
    ending: Option<Ending>,
    /// The topics that this node has published on, as a set of hashes. It is empty until the first message.
    published: Vec<u64>,
    /// The last id of a subscriber, an entry, a watcher, a feed or a request.
    last_id: u64,
    /// The member that was contacted last in the round, and when.
    round: (Option<Nid>, Duration),
    figures: TopicFigures,
    /// The statements of this node, and those of the members, beside those in its other groups.
    own_of_node: Allowance,
    members_of_node: Allowance,
    /// The batches that are under way on credit. They count among the messages that subscribers have yet to take.
    sent_of_node: Allowance,
}

impl Topics {
    /// Returns the topics of a node that is no member yet. `process` has to differ from that of its earlier machines.
    pub fn new(me: Nid, process: u64, config: TopicsConfig) -> Topics {
        let queues = Queues::new(config.most_bytes, config.stall_time);
        Topics {
            me,
            process,
            config,
            directory: Directory::new(me),
            sent_of_node: queues.of_node.share(),
            queues,
            peers: BTreeMap::new(),
            unknown: BTreeSet::new(),
            dropped: VecDeque::new(),
            busy: Default::default(),
            has_news: false,
            is_member: false,
            is_active: false,
            ending: None,
            published: Vec::new(),
            last_id: 0,
            round: (None, Duration::ZERO),
            figures: TopicFigures::default(),
            own_of_node: Allowance::new(usize::MAX),
            members_of_node: Allowance::new(config.most_bytes),
        }
    }

    /// Makes a new machine share its bounds with those of the node's other groups.
    #[must_use]
    pub fn within(mut self, of_node: &TopicAllowances) -> Topics {
        self.own_of_node = of_node.own.share();
        self.members_of_node = of_node.members.share();
        self.queues.of_node = of_node.queued.share();
        self.sent_of_node = of_node.queued.share();
        self
    }

    /// Iterates over the topics from a name on that have a subscriber or an entry on any member, or a watcher on this one.
    pub fn list(&self, first: &str) -> impl Iterator<Item = ListedTopic> + use<'_> {
        self.directory.topics.range(Text::from(first)..).map(|(name, topic)| ListedTopic {
            name: name.to_string(),
            subscribers: topic.subscribers.len() as u64,
            members: topic.audience.len() as u64,
            present: topic.present.len() as u64,
        })
    }

    /// Iterates over the subscribers on this node whose queues have been full within the last minute, each with its topic.
    pub fn slow(&self, now: Duration) -> impl Iterator<Item = (&Text, SlowSubscriber)> + use<'_> {
        self.directory.topics.iter().flat_map(move |(name, topic)| {
            topic.subscribers.iter().filter_map(move |id| Some((name, self.queues.slow(now, *id)?)))
        })
    }

    /// Sets the name by which operators know a subscriber, and whether publishers wait for it.
    pub fn describe(&mut self, id: u64, name: Text, when_slow: WhenSlow) {
        self.queues.describe(id, name, when_slow);
    }

    /// Tells a subscriber that it may have missed messages.
    pub fn add_gap(&mut self, id: u64) {
        self.queues.push_gap(&[id], Gap { publisher: None, missed: None });
    }

    /// Sets the members. A node that is not among them has no peers.
    pub fn set_members(&mut self, now: Duration, members: impl IntoIterator<Item = Nid>) {
        let mut members: BTreeSet<Nid> = members.into_iter().collect();
        let was_member = self.is_member;
        self.is_member = members.remove(&self.me);
        members.retain(|_| self.is_member);
        if was_member && !self.is_member {
            self.leave();
        }
        if was_member != self.is_member {
            self.ending = None;
        }
        for gone in self.peers.keys().filter(|peer| !members.contains(peer)).copied().collect::<Vec<_>>() {
            self.drop_peer(now, gone);
        }
        for member in members {
            if !self.peers.contains_key(&member) {
                self.add_peer(now, member);
                // a member that returns may not know that its statements were dropped
                if was_member {
                    self.contact(&member);
                }
            }
        }
    }

    fn drop_peer(&mut self, now: Duration, member: Nid) {
        self.forget(now, member, FeedEnd::Abrupt);
        self.unknown.remove(&member);
        let Some(peer) = self.peers.remove(&member) else { return };
        let mut is_doubted = peer.feed.has_timely_interest();
        if is_doubted || peer.may_be_doubted {
            for topic in self.directory.topics.values_mut() {
                is_doubted |= topic.doubted.extract_if(.., |(doubted, _)| *doubted == member).count() > 0;
            }
        }
        if is_doubted {
            if self.dropped.len() == MAX_DROPPED {
                self.dropped.pop_front();
            }
            self.dropped.push_back(member);
        }
    }

    fn add_peer(&mut self, now: Duration, member: Nid) {
        let mut peer = TopicPeer { unknown_since: Some(now), ..TopicPeer::default() };
        if let Some(place) = self.dropped.iter().position(|dropped| *dropped == member) {
            self.dropped.remove(place);
            peer.feed.follows_timely_interest = true;
            peer.may_be_doubted = true;
            for topic in self.directory.topics.values_mut().filter(|topic| topic.is_established) {
                topic.doubted.push((member, self.directory.version));
            }
        }
        self.peers.insert(member, peer);
        self.unknown.insert(member);
        self.busy.0.insert(member);
    }

    /// Returns whether this node is a member of the group.
    pub fn is_member(&self) -> bool {
        self.is_member
    }

    /// Finds out whether a member still is the process that it was.
    pub fn contact(&mut self, member: &Nid) {
        if let Some(peer) = self.peers.get_mut(member) {
            peer.feed.contact();
        }
        self.busy.0.extend(self.peers.contains_key(member).then_some(*member));
    }

    /// Returns the subscribers and watchers that have something to take. The id 0 means that publishers may go on.
    pub fn woken(&mut self) -> &mut Vec<u64> {
        &mut self.queues.woken
    }

    /// Returns what the node holds and has counted.
    pub fn figures(&self) -> TopicFigures {
        let topics = self.directory.topics.len() as u64;
        let subscribers = self.queues.len() as u64;
        TopicFigures { topics, subscribers, queued_bytes: self.queues.bytes as u64, ..self.figures }
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Makes the node greet all members, when it first uses topics.
    fn activate(&mut self, now: Duration) {
        if !std::mem::replace(&mut self.is_active, true) {
            self.has_news = true;
            for since in self.peers.values_mut().filter_map(|peer| peer.unknown_since.as_mut()) {
                *since = now;
            }
        }
    }

    /// Takes room for a subscription or an entry.
    fn charge(&mut self, topic: &Text, bytes: usize) -> Result<(), CallError> {
        check_length("the name of a topic", topic.len(), MOST_NAME_BYTES)?;
        let bounds = [
            ("a group", self.figures.stated_bytes as usize, MOST_STATED_BYTES),
            ("all groups (--memory)", self.own_of_node.held(), self.own_of_node.most()),
        ];
        if let Some((of, held, most)) = bounds.into_iter().find(|(_, held, most)| held + bytes > *most) {
            let why = format!("the subscriptions and entries of this node take {held} of {most} bytes in {of}");
            return Err(CallError::new(ErrorKind::Busy, why));
        }
        self.set_stated(self.figures.stated_bytes as usize + bytes);
        Ok(())
    }

    fn set_stated(&mut self, bytes: usize) {
        self.figures.stated_bytes = bytes as u64;
        self.own_of_node.set(bytes);
    }

    /// Adds a subscriber. Returns its id, and the version that has to be [established](Topics::establish).
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the name is too long, and [`ErrorKind::Busy`] past [`MOST_STATED_BYTES`].
    pub fn subscribe(&mut self, now: Duration, name: &Text) -> Result<(u64, u64), CallError> {
        self.charge(name, ITEM_BYTES + name.len())?;
        self.activate(now);
        let id = self.next_id();
        self.queues.add(id);
        let is_first = self.directory.change(name, |topic| {
            topic.subscribers.push(id);
            topic.subscribers.len() == 1
        });
        if is_first {
            self.directory.note_stated((name.clone(), 0));
        }
        Ok((id, self.directory.version))
    }

    /// Returns whether a subscriber gets every message from now on, or a gap.
    pub fn establish(&mut self, now: Duration, name: &Text, version: u64) -> bool {
        let is_confirmed = self.is_confirmed(now, version);
        self.directory.change(name, |topic| {
            if is_confirmed && !std::mem::replace(&mut topic.is_established, true) {
                topic.doubted.clear();
                for (member, peer) in &mut self.peers {
                    if !peer.feed.has_confirmed(version) && peer.feed.has_timely_interest() {
                        topic.doubted.push((*member, version));
                        peer.may_be_doubted = true;
                    }
                }
            }
            topic.is_established
        })
    }

    /// Returns whether every member that answers has this node's statements up to a version.
    pub fn is_confirmed(&self, now: Duration, version: u64) -> bool {
        self.peers.values().all(|peer| peer.feed.has_confirmed(version) || peer.feed.is_left_behind(now, PATIENCE))
    }

    /// Removes a subscriber, a watcher or an entry.
    pub fn remove(&mut self, name: &Text, id: u64) {
        let me = self.me;
        let woken = &mut self.queues.woken;
        let (bytes, withdrawn) = self.directory.change(name, |topic| {
            if let Ok(place) = topic.subscribers.binary_search(&id) {
                topic.subscribers.remove(place);
                if topic.subscribers.is_empty() {
                    topic.is_established = false;
                    topic.publishers = Vec::new();
                }
                return (ITEM_BYTES + name.len(), topic.subscribers.is_empty().then_some(0));
            }
            topic.watchers.remove(&id);
            topic.set_present((me, id), None, woken).map_or((0, None), |presence| (presence.bytes(name), Some(id)))
        });
        self.queues.remove(id);
        self.set_stated(self.figures.stated_bytes as usize - bytes);
        self.figures.tracked -= u64::from(withdrawn == Some(id));
        if let Some(id) = withdrawn {
            self.directory.note_withdrawn((name.clone(), id));
        }
    }

    /// Takes what waits for a subscriber.
    pub fn take(&mut self, id: u64) -> Option<Delivery> {
        self.queues.take(id).inspect(|delivery| self.figures.gaps += u64::from(matches!(delivery, Delivery::Gap(_))))
    }

    /// Says whether a subscriber is away. Publishers do not wait for it then, and it gets a gap if its queue overflows.
    pub fn set_away(&mut self, id: u64, is_away: bool) {
        self.queues.set_away(id, is_away);
    }

    /// Adds an entry of presence, or replaces the one with this id. Returns its id, and the version that has it.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if a part is too long, and [`ErrorKind::Busy`] past [`MOST_STATED_BYTES`].
    pub fn track(
        &mut self,
        now: Duration,
        name: &Text,
        id: Option<u64>,
        presence: Presence,
    ) -> Result<(u64, u64), CallError> {
        check_length("the key of an entry", presence.key.len(), MOST_NAME_BYTES)?;
        check_length("the state of an entry", presence.state.bytes().len(), MOST_STATE_BYTES)?;
        self.charge(name, presence.bytes(name))?;
        self.activate(now);
        let entry = (self.me, id.unwrap_or_else(|| self.next_id()));
        match self.directory.change(name, |topic| topic.set_present(entry, Some(presence), &mut self.queues.woken)) {
            Some(replaced) => self.set_stated(self.figures.stated_bytes as usize - replaced.bytes(name)),
            None => self.figures.tracked += 1,
        }
        self.directory.note_stated((name.clone(), entry.1));
        Ok((entry.1, self.directory.version))
    }

    /// Iterates over the entries of a topic.
    pub fn present(&self, name: &str) -> impl Iterator<Item = (&EntryId, &Presence)> + use<'_> {
        self.directory.topics.get(name).into_iter().flat_map(|topic| &topic.present)
    }

    /// Adds a watcher of the entries of a topic, which first learns those that there are. Returns its id.
    pub fn watch(&mut self, now: Duration, name: &Text) -> u64 {
        self.activate(now);
        let id = self.next_id();
        self.directory.change(name, |topic| topic.watchers.insert(id, Watcher::new(topic.present.clone())));
        id
    }

    /// Takes what a watcher has yet to learn.
    pub fn take_change(&mut self, name: &str, id: u64) -> Option<Difference<EntryId, Presence>> {
        self.directory.topics.get_mut(name)?.watchers.get_mut(&id)?.take()
    }

    /// Returns whether this node has the statements of every member that answers.
    pub fn knows_members(&mut self, now: Duration) -> bool {
        self.activate(now);
        if self.unknown.is_empty() {
            return true;
        }
        let peer = |member: &Nid| self.peers.get(member);
        let is_recent = |peer: &TopicPeer| peer.unknown_since.is_some_and(|since| now.saturating_sub(since) < PATIENCE);
        self.unknown.retain(|member| peer(member).is_some_and(is_recent));
        self.unknown.iter().filter_map(peer).all(|peer| peer.feed.is_left_behind(now, PATIENCE))
    }

    /// Publishes a message whose [lengths](Topics::check_lengths) are right, unless it has to wait. Returns whether the publisher then has
    /// to wait for its [introduction](Topics::has_introduced).
    ///
    /// It waits for slow subscribers and members only until `latest`. Those that have no room then get a gap.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] after [`end`](Topics::end).
    pub fn publish(
        &mut self,
        now: Duration,
        name: &Text,
        message: &[u8],
        latest: Duration,
    ) -> Result<Option<bool>, CallError> {
        if self.ending.is_some() {
            return Err(CallError::stopping("the node is stopping, and publishes nothing any more"));
        }
        if !self.knows_members(now) {
            return Ok(None);
        }
        let mut is_first = false;
        if let Some(topic) = self.directory.topics.get_mut(name) {
            let holds_up = |(member, _): &(Nid, _)| {
                self.peers.get(member).is_some_and(|peer| peer.feed.holds_up(now, name, self.config.stall_time))
            };
            if now < latest && (topic.audience.iter().any(holds_up) || self.queues.hold_up(now, &topic.subscribers)) {
                return Ok(None);
            }
            let shared = LazyCell::new(|| Packed::from(Bytes::copy_from_slice(message)));
            for (member, introduction) in &mut topic.audience {
                if let Some(peer) = self.peers.get_mut(member)
                    && peer.feed.publish(now, name, message, || shared.clone())
                {
                    self.busy.0.insert(*member);
                    self.has_news = true;
                }
                if *introduction != PublisherIntroduction::Taken {
                    *introduction = PublisherIntroduction::Sent;
                    is_first = true;
                }
            }
            self.figures.sent += topic.audience.len() as u64;
            if !topic.subscribers.is_empty() {
                self.queues.push(now, &topic.subscribers, self.me, Run::of(shared.clone()));
            }
        }
        self.published.resize(PUBLISHED_BITS / 64, 0);
        let (word, bit) = bit_of(name);
        self.published[word] |= bit;
        self.figures.published += 1;
        Ok(Some(is_first))
    }

    /// Returns whether [`publish`](Topics::publish) may have made a [request](Topics::requests) due since the last call of this. A message
    /// that queues behind others does not.
    pub fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    /// Checks the lengths of a message and of the name of its topic.
    ///
    /// # Errors
    /// `BadArgument` if one of them is too long.
    pub fn check_lengths(name: &str, message: &[u8]) -> Result<(), CallError> {
        check_length("the name of a topic", name.len(), MOST_NAME_BYTES)?;
        check_length("the message", message.len(), MOST_MESSAGE_BYTES)
    }

    /// Returns whether every member that answers, and that a message on the topic was sent to, has had one. It reports a gap from then on
    /// if this node disappears.
    pub fn has_introduced(&self, now: Duration, name: &str) -> bool {
        let is_awaited = |(member, introduction): &(Nid, PublisherIntroduction)| {
            let feed = self.peers.get(member).map(|peer| &peer.feed);
            *introduction == PublisherIntroduction::Sent
                && feed.is_some_and(|feed| feed.has_messages() && !feed.is_left_behind(now, PATIENCE))
        };
        !self.directory.topics.get(name).is_some_and(|topic| topic.audience.iter().any(is_awaited))
    }

    /// Tells the members that this node stops, after its last messages.
    pub fn end(&mut self) {
        self.end_feeds(Ending::Stop);
    }

    /// Tells the members that this node leaves the group and runs on. Its subscribers get a gap, because they hear nothing more.
    pub fn leave(&mut self) {
        if self.ending.is_none() {
            for topic in self.directory.topics.values() {
                self.queues.push_gap(&topic.subscribers, Gap { publisher: None, missed: None });
            }
        }
        self.end_feeds(Ending::Leave);
    }

    fn end_feeds(&mut self, ending: Ending) {
        if self.ending.is_some() {
            return;
        }
        self.ending = Some(ending);
        if self.is_active {
            for peer in self.peers.values_mut() {
                peer.feed.push(if ending == Ending::Stop { Item::End } else { Item::Leave });
            }
            self.busy.0.extend(self.peers.keys());
        }
    }

    /// Iterates over the members that may still run, and have yet to take messages.
    pub fn behind(&self) -> impl Iterator<Item = &Nid> {
        let is_behind = |peer: &TopicPeer| {
            !peer.feed.is_left_behind(Duration::ZERO, Duration::MAX) && !peer.feed.topics().is_empty()
        };
        self.peers.iter().filter(move |(_, peer)| is_behind(peer)).map(|(member, _)| member)
    }

    /// Returns whether every member that answers has taken all messages.
    pub fn is_flushed(&self, now: Duration) -> bool {
        self.peers.values().all(|peer| !peer.feed.has_messages() || peer.feed.is_left_behind(now, PATIENCE))
    }

    /// Drops the feeds to and from a member if it is another process now.
    fn note_process(&mut self, now: Duration, member: Nid, process: u64) {
        let Some(peer) = self.peers.get_mut(&member) else { return };
        self.busy.0.insert(member);
        if peer.process.replace(process).is_some_and(|former| former != process) {
            peer.feed.reopen();
            self.forget(now, member, FeedEnd::Abrupt);
        }
    }

    /// Takes what a member says of itself in a request or an answer.
    fn meet(&mut self, now: Duration, member: Nid, sender: Sender) {
        self.note_process(now, member, sender.process);
        let Some(peer) = self.peers.get_mut(&member) else { return };
        peer.feed.heard();
        peer.last_heard = Some(now);
        if !sender.has_statements {
            peer.unknown_since = None;
        }
    }

    /// Meets the sender of a request, and contacts it if it does not hold the feed of this node. An answer shows that by its outcome.
    fn meet_requester(&mut self, now: Duration, member: Nid, sender: Sender) {
        self.meet(now, member, sender);
        if let Some(peer) = self.peers.get_mut(&member)
            && self.directory.has_statements()
            && sender.holds != peer.feed.id()
        {
            peer.feed.contact();
        }
    }

    /// Drops the feed of a member, and what it has stated.
    fn forget(&mut self, now: Duration, member: Nid, end: FeedEnd) {
        let Some(peer) = self.peers.get_mut(&member) else { return };
        self.figures.member_bytes -= std::mem::take(&mut peer.stated_bytes) as u64;
        self.members_of_node.set(self.figures.member_bytes as usize);
        peer.incoming = None;
        peer.unknown_since.get_or_insert(now);
        self.unknown.insert(member);
        if !std::mem::take(&mut peer.has_traces) {
            return;
        }
        let queues = &mut self.queues;
        self.directory.change_all(|topic| {
            if end == FeedEnd::Abrupt && topic.publishers.contains(&member) {
                queues.push_gap(&topic.subscribers, Gap { publisher: Some(member), missed: None });
            }
            topic.publishers.retain(|publisher| *publisher != member);
            topic.audience.retain(|(listener, _)| *listener != member);
            for id in topic.present.range((member, 0)..=(member, u64::MAX)).map(|(id, _)| *id).collect::<Vec<_>>() {
                topic.set_present(id, None, &mut queues.woken);
            }
        });
    }

    fn has_published(&self, name: &str) -> bool {
        let (word, bit) = bit_of(name);
        self.published.get(word).is_some_and(|word| word & bit != 0)
    }
}

/// Returns the word and the bit of a topic among those that a node has published on.
fn bit_of(name: &str) -> (usize, u64) {
    let place = hash_bytes(name.as_bytes()) as usize % PUBLISHED_BITS;
    (place / 64, 1 << (place % 64))
}
