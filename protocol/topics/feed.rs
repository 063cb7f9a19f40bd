//! [`Feed`]: what this node sends to one member, and when.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use super::{
    directory::{Directory, DirectoryKey},
    wire::{Batch, ITEM_BYTES, Item, Run},
};
use crate::{
    packed::Packed,
    value::Text,
    window::{BatchSize, Fate, SendWindow, WindowUpdate},
};

/// How long `subscribe`, `track` and a first `publish` wait for a silent member. A guess: members hear of a newcomer much sooner.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// The bytes of messages, and again of statements, from which on a batch takes no more. A guess.
const BATCH_BYTES: usize = 256 << 10;

/// How many bytes can wait for a member until publishers wait: enough for the next batch while others are under way.
const MAX_QUEUED: usize = 2 * BATCH_BYTES;

/// How long that queue may stay full until its line counts as thin, and holds up no topic whose subscribers take gaps. A guess: a round
/// trip between sites.
const THIN_LINE_AFTER: Duration = Duration::from_millis(100);

/// The pauses after failures, and between the questions to a member with a full topic. Each doubles from the first to the second.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(2)];
const QUESTION_PAUSES: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(50)];

/// Why a request has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The member may have been busy or cut off.
    Silent,
    /// Its process has ended, or is about to.
    Gone,
    /// It has no topics, as a reference node.
    Unable,
}

/// How far a feed has got with the statements that the node had when it opened.
#[derive(Debug)]
enum SnapshotProgress {
    After(Option<DirectoryKey>),
    Complete,
}

/// A feed that the member has given an id.
#[derive(Debug)]
struct OpenFeed {
    id: u64,
    snapshot: SnapshotProgress,
    /// The version up to which the changes have been put into batches.
    sent: u64,
    /// The version up to which the member has all statements.
    confirmed: Option<u64>,
    /// Each batch has one number.
    window: SendWindow<UnansweredBatch>,
}

/// A batch that is sent until it is answered.
#[derive(Debug)]
pub(super) struct UnansweredBatch {
    pub items: Arc<Vec<Item>>,
    /// The version up to which the member has all statements once it has this batch.
    confirms: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Feed {
    open: Option<OpenFeed>,
    queue: VecDeque<Item>,
    bytes: usize,
    /// How many messages of each topic were dropped after those in the queue.
    lost: BTreeMap<Text, Option<u64>>,
    /// The topics with a subscriber that is too far behind.
    full: BTreeSet<Text>,
    /// The topics whose subscribers on the member all take gaps.
    pub taking_gaps: BTreeSet<Text>,
    /// Since when the queue has been full. On a thin line, it stays set until the queue is empty.
    filled: Option<Duration>,
    /// The tokens of the requests under way. One that opens the feed has no number.
    asking: VecDeque<(u64, Option<u64>)>,
    /// Whether to send a batch even if it is empty, to find out whether both ends still agree.
    wants_contact: bool,
    /// When the next request may be made after a failure, or is made because a topic is full.
    due: Duration,
    pause: Duration,
    /// Since when the member has not taken a batch that was due.
    silent_since: Option<Duration>,
    failure: Option<Failure>,
    /// Whether the member can still get a [timely interest](Feed::has_timely_interest) from the feed that this node had before it dropped
    /// the member. That ends once it has taken a batch of this one.
    pub follows_timely_interest: bool,
}

impl Feed {
    pub(super) fn id(&self) -> Option<u64> {
        self.open.as_ref().map(|open| open.id)
    }

    /// The oldest version whose changes the feed still needs.
    pub(super) fn sent(&self) -> Option<u64> {
        self.open.as_ref().map(|open| open.sent)
    }

    /// Returns whether nobody waits for the member any more, if the wait may take this long.
    pub(super) fn is_left_behind(&self, now: Duration, patience: Duration) -> bool {
        matches!(self.failure, Some(Failure::Gone | Failure::Unable)) || self.is_silent(now, patience)
    }

    /// Returns whether the member has taken no batch for this long.
    pub(super) fn is_silent(&self, now: Duration, time: Duration) -> bool {
        self.silent_since.is_some_and(|since| now.saturating_sub(since) >= time)
    }

    /// Returns the topics on which the member has yet to take messages or gaps.
    pub(super) fn topics(&self) -> BTreeSet<&Text> {
        let topics = self.unanswered_items().chain(&self.queue).filter_map(|item| match item {
            Item::Messages(topic, _) | Item::Gap(topic, _) => Some(topic),
            _ => None,
        });
        topics.chain(self.lost.keys()).collect()
    }

    /// Returns whether the member has yet to take messages on a topic.
    pub(super) fn has_messages_on(&self, topic: &Text) -> bool {
        self.unanswered_items().chain(&self.queue).any(|item| matches!(item, Item::Messages(name, _) if name == topic))
    }

    fn unanswered_items(&self) -> impl Iterator<Item = &Item> {
        self.open.iter().flat_map(|open| open.window.batches()).flat_map(|batch| batch.items.iter())
    }

    /// Returns the bytes that are under way beside the first batch.
    pub(super) fn bytes_on_credit(&self) -> usize {
        self.open.as_ref().map_or(0, |open| open.window.bytes_on_credit())
    }

    pub(super) fn has_requests(&self) -> bool {
        !self.asking.is_empty()
    }

    pub(super) fn awaits(&self, token: u64) -> bool {
        self.asking.iter().any(|(asked, _)| *asked == token)
    }

    pub(super) fn has_confirmed(&self, version: u64) -> bool {
        self.open.as_ref().is_some_and(|open| open.confirmed >= Some(version))
    }

    /// Returns whether a batch may be under way that announces a subscription as one whose `subscribe` has not returned yet.
    pub(super) fn has_timely_interest(&self) -> bool {
        self.follows_timely_interest || self.unanswered_items().any(|item| matches!(item, Item::Interest(_, false)))
    }

    /// Returns whether the member has yet to take messages or gaps.
    pub(super) fn has_messages(&self) -> bool {
        !self.queue.is_empty() || self.unanswered_items().next().is_some()
    }

    /// Returns whether a message on this topic has to wait.
    pub(super) fn holds_up(&self, now: Duration, topic: &Text, stall_time: Duration) -> bool {
        let lacks_room = self.bytes >= MAX_QUEUED && !(self.is_thin(now) && self.taking_gaps.contains(topic));
        (lacks_room || self.full.contains(topic)) && !self.is_left_behind(now, stall_time)
    }

    fn is_thin(&self, now: Duration) -> bool {
        self.filled.is_some_and(|since| now >= since + THIN_LINE_AFTER)
    }

    /// Queues a message that is published now. `shared` returns the copy of it that all feeds have in common. Returns whether the feed
    /// may have become due, which a message behind others does not make it.
    pub(super) fn publish(
        &mut self,
        now: Duration,
        topic: &Text,
        message: &[u8],
        shared: impl FnOnce() -> Packed,
    ) -> bool {
        let is_first = self.queue.is_empty();
        if self.bytes >= MAX_QUEUED {
            self.lose(topic.clone(), Some(1));
        } else if let Some(Item::Messages(last, run)) = self.queue.back_mut()
            && last == topic
            && run.append(message)
        {
            self.bytes += ITEM_BYTES + topic.len() + message.len();
        } else {
            self.enqueue(Item::Messages(topic.clone(), Run::of(shared())));
        }
        if self.bytes >= MAX_QUEUED {
            self.filled.get_or_insert(now);
        }
        is_first
    }

    /// Queues an item. A message or a gap for which there is no room is counted, and becomes a gap once the member answers.
    pub(super) fn push(&mut self, item: Item) {
        match item {
            Item::Gap(topic, missed) if self.bytes >= MAX_QUEUED => self.lose(topic, missed),
            item => self.enqueue(item),
        }
    }

    fn enqueue(&mut self, item: Item) {
        if let Some(Item::Messages(_, last)) = self.queue.back_mut() {
            last.close();
        }
        self.bytes += item.bytes();
        self.queue.push_back(item);
    }

    fn lose(&mut self, topic: Text, missed: Option<u64>) {
        let lost = self.lost.entry(topic).or_insert(Some(0));
        *lost = lost.zip(missed).map(|(lost, missed)| lost.saturating_add(missed));
    }

    /// Queues the gaps of the lost messages. Call this before the queue has room again, so that no later message comes first.
    fn report_losses(&mut self) {
        for (topic, missed) in std::mem::take(&mut self.lost) {
            self.enqueue(Item::Gap(topic, missed));
        }
    }

    /// Makes a request soon, even if there is nothing to say.
    pub(super) fn contact(&mut self) {
        self.wants_contact = true;
        self.due = Duration::ZERO;
    }

    /// Notes a sign of life of the member, which ends a pause.
    pub(super) fn heard(&mut self) {
        if self.failure.take().is_some() {
            self.due = Duration::ZERO;
        }
    }

    /// Notes that the batch is on its way. A member that has refused it before stays silent.
    pub(super) fn moves(&mut self, now: Duration) {
        if self.failure.is_none() {
            self.silent_since = self.silent_since.map(|_| now);
        }
    }

    /// Gives the feed up, because the member does not have it. Its messages become gaps in the next one.
    pub(super) fn reopen(&mut self) {
        let unanswered = self.open.take().into_iter().flat_map(|open| open.window.into_batches());
        // nobody knows whether the member has taken these batches
        let items = unanswered.flat_map(|(_, batch, _)| Arc::unwrap_or_clone(batch.items)).map(|item| (item, None));
        for (item, count) in items.chain(std::mem::take(&mut self.queue).into_iter().map(|item| (item, Some(1)))) {
            match item {
                Item::Messages(topic, run) => self.lose(topic, count.map(|_| run.count as u64)),
                Item::Gap(topic, missed) => self.lose(topic, if count.is_some() { missed } else { None }),
                _ => {}
            }
        }
        self.bytes = 0;
        self.asking.clear();
        self.full.clear();
        self.taking_gaps.clear();
        self.report_losses();
        self.contact();
    }

    /// Returns when the next request is due. `stated` is the version of the statements, if the node uses topics itself. `may_widen` says
    /// that the node has the memory for a request beside those under way.
    pub(super) fn due(&self, now: Duration, stated: Option<u64>, may_widen: bool) -> Option<Duration> {
        let has_news =
            !self.queue.is_empty() || self.open.as_ref().map_or(stated.is_some(), |open| open.has_news(stated));
        let has_room = || may_widen && self.open.as_ref().is_some_and(|open| open.window.has_room(now));
        match self.failure {
            _ if self.has_requests() => (has_news && has_room()).then_some(Duration::ZERO),
            Some(Failure::Unable) => self.wants_contact.then_some(self.due),
            Some(_) => Some(self.due),
            None if has_news || self.wants_contact => Some(Duration::ZERO),
            None => (!self.full.is_empty()).then_some(self.due),
        }
    }

    /// Begins a request that is due. Returns its batch, or `None` if it opens the feed.
    pub(super) fn ask(&mut self, now: Duration, token: u64, directory: &Directory) -> Option<Batch> {
        self.silent_since.get_or_insert(now);
        let mut open = self.open.take();
        let sent = open.as_mut().and_then(|open| {
            let new = (!open.window.has_unsent()).then(|| open.next_batch(self.take_items(now), directory));
            let (number, batch) = open.window.send(now, BatchSize::Any, || new)?;
            Some((number, Batch { feed: open.id, number, items: batch.items.clone() }))
        });
        let (number, batch) = sent.unzip();
        self.open = open;
        self.asking.push_back((token, number));
        batch
    }

    /// Takes the messages and gaps of the next batch.
    fn take_items(&mut self, now: Duration) -> Vec<Item> {
        self.wants_contact = false;
        self.report_losses();
        let mut items = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(item) = self.queue.pop_front()
        {
            bytes += item.bytes();
            items.push(item);
        }
        self.bytes -= bytes;
        self.filled = match self.filled {
            Some(filled) if self.bytes >= MAX_QUEUED || self.is_thin(now) && !self.queue.is_empty() => Some(filled),
            _ => None,
        };
        if items.is_empty() {
            self.queue.shrink_to(64);
        }
        items
    }

    /// Ends a request, and returns the number of its batch.
    fn end_request(&mut self, token: u64) -> Option<u64> {
        let place = self.asking.iter().position(|(asked, _)| *asked == token)?;
        self.asking.remove(place)?.1
    }

    /// Takes the id that the member has given the feed.
    pub(super) fn opened(&mut self, id: u64, version: u64) {
        let snapshot = SnapshotProgress::After(None);
        self.open = Some(OpenFeed { id, snapshot, sent: version, confirmed: None, window: SendWindow::default() });
        self.asking.clear();
        self.contact();
    }

    /// Notes that the member has taken the batch of a request, and returns the batches that it has acknowledged by that.
    pub(super) fn taken(
        &mut self,
        now: Duration,
        token: u64,
        full: Vec<Text>,
        update: WindowUpdate,
    ) -> Vec<UnansweredBatch> {
        let Some((number, open)) = self.end_request(token).zip(self.open.as_mut()) else { return Vec::new() };
        // the answer acknowledges its batch, whatever it says
        let update = WindowUpdate { next: update.next.max(number + 1), ..update };
        let batches = open.window.answered(now, update);
        self.follows_timely_interest = false;
        open.confirmed = batches.last().map_or(open.confirmed, |last| last.confirms);
        let is_question = batches.iter().all(|batch| batch.items.is_empty());
        self.pause = if is_question {
            (2 * self.pause).clamp(QUESTION_PAUSES[0], QUESTION_PAUSES[1])
        } else {
            QUESTION_PAUSES[0]
        };
        self.due = now + self.pause;
        self.full = full.into_iter().collect();
        self.silent_since = (!open.window.is_empty()).then_some(now);
        batches
    }

    pub(super) fn failed(&mut self, now: Duration, token: u64, failure: Failure) {
        if let Some((number, open)) = self.end_request(token).zip(self.open.as_mut()) {
            open.window.failed(number, Fate::Unknown);
        }
        // requests that fail together count as one failure
        if !self.has_requests() {
            self.pause = (2 * self.pause).clamp(RETRY_PAUSES[0], RETRY_PAUSES[1]);
        }
        self.failure = Some(failure);
        self.due = now + self.pause;
        // every other failure is tried again
        self.wants_contact = failure != Failure::Unable;
    }
}

impl OpenFeed {
    /// Returns whether a batch has to be sent again, or statements up to a version have yet to be put into one.
    fn has_news(&self, stated: Option<u64>) -> bool {
        self.window.has_unsent() || stated.is_some_and(|version| self.complete_up_to() < Some(version))
    }

    /// Returns the version up to which the batches so far have all statements.
    fn complete_up_to(&self) -> Option<u64> {
        matches!(self.snapshot, SnapshotProgress::Complete).then_some(self.sent)
    }

    /// Makes a batch of some items and the next statements, as the window takes it.
    fn next_batch(&mut self, mut items: Vec<Item>, directory: &Directory) -> (UnansweredBatch, usize) {
        self.add_statements(&mut items, directory);
        let bytes = items.iter().map(Item::bytes).sum();
        (UnansweredBatch { items: Arc::new(items), confirms: self.complete_up_to() }, bytes)
    }

    fn add_statements(&mut self, items: &mut Vec<Item>, directory: &Directory) {
        let mut bytes = 0;
        let mut add = |key: &DirectoryKey| {
            let item = (bytes < BATCH_BYTES).then(|| directory.item(key));
            bytes += item.as_ref().map_or(0, Item::bytes);
            item.map(|item| items.push(item)).is_some()
        };
        let was_complete = matches!(self.snapshot, SnapshotProgress::Complete);
        if let SnapshotProgress::After(last) = &mut self.snapshot {
            for key in directory.statements_after(last.as_ref()) {
                if !add(key) {
                    return;
                }
                *last = Some(key.clone());
            }
            self.snapshot = SnapshotProgress::Complete;
        }
        self.sent += directory.changes_since(self.sent).take_while(|key| add(key)).count() as u64;
        items.extend((!was_complete).then_some(Item::Complete));
    }
}
