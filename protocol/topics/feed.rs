//! [`Feed`]: what this node sends to one member, and when.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use super::{
    directory::{Directory, Key},
    wire::{Batch, Item},
};
use crate::value::Text;

/// How long `subscribe`, `track` and a first `publish` wait for a silent member. A guess: members hear of a newcomer much sooner.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// The bytes of messages, and again of statements, from which on a batch takes no more. A guess.
const BATCH_BYTES: usize = 256 << 10;

/// How many bytes can wait for a member until publishers wait: enough for the next batch while one is under way.
const WINDOW: usize = 2 * BATCH_BYTES;

/// The pauses after failures, and between the questions to a member with a full topic. Each doubles from the first to the second.
const RETRY: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(2)];
const ASK: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(50)];

/// Why a request has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The member may have been busy or cut off.
    Silent,
    /// Its process has ended, or is about to.
    Gone,
    /// It has no topics, as a reference node or one of an earlier release.
    Unable,
}

/// How far a feed has got with the statements that the node had when it opened.
#[derive(Debug)]
enum Snapshot {
    After(Option<Key>),
    Complete,
}

/// A feed that the member has given an id.
#[derive(Debug)]
struct Open {
    id: u64,
    /// The number of the next batch.
    number: u64,
    snapshot: Snapshot,
    /// The version up to which the changes have been put into batches.
    sent: u64,
    /// The version up to which the member has all statements.
    confirmed: Option<u64>,
    /// The batch that is sent until it is answered.
    unanswered: Option<Batch>,
}

#[derive(Debug, Default)]
pub(super) struct Feed {
    open: Option<Open>,
    queue: VecDeque<Item>,
    bytes: usize,
    /// How many messages of each topic were dropped after those in the queue.
    lost: BTreeMap<Text, Option<u64>>,
    /// The topics with a subscriber that is too far behind.
    full: BTreeSet<Text>,
    /// The token of the request that is under way.
    pub asking: Option<u64>,
    /// Whether to send a batch even if it is empty, to find out whether both ends still agree.
    wants_contact: bool,
    /// When the next request may be made after a failure, or is made because a topic is full.
    due: Duration,
    pause: Duration,
    /// Since when the member has not taken a batch that was due.
    silent_since: Option<Duration>,
    failure: Option<Failure>,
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
        let unanswered = self.open.iter().flat_map(|open| &open.unanswered).flat_map(|batch| batch.items.iter());
        let topics = unanswered.chain(&self.queue).filter_map(|item| match item {
            Item::Message(topic, _) | Item::Gap(topic, _) => Some(topic),
            _ => None,
        });
        topics.chain(self.lost.keys()).collect()
    }

    pub(super) fn has_confirmed(&self, version: u64) -> bool {
        self.open.as_ref().is_some_and(|open| open.confirmed >= Some(version))
    }

    pub(super) fn has_unanswered(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.unanswered.is_some())
    }

    /// Returns whether the member has yet to take messages or gaps.
    pub(super) fn has_messages(&self) -> bool {
        let unanswered = self.open.as_ref().and_then(|open| open.unanswered.as_ref());
        !self.queue.is_empty() || unanswered.is_some_and(|batch| !batch.items.is_empty())
    }

    /// Returns whether a message on this topic has to wait.
    pub(super) fn holds_up(&self, now: Duration, topic: &Text, stall_time: Duration) -> bool {
        (self.bytes >= WINDOW || self.full.contains(topic)) && !self.is_left_behind(now, stall_time)
    }

    /// Queues an item. A message or a gap for which there is no room is counted, and becomes a gap once the member answers.
    pub(super) fn push(&mut self, item: Item) {
        match item {
            Item::Message(topic, _) if self.bytes >= WINDOW => self.lose(topic, Some(1)),
            Item::Gap(topic, missed) if self.bytes >= WINDOW => self.lose(topic, missed),
            item => self.enqueue(item),
        }
    }

    fn enqueue(&mut self, item: Item) {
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
        (self.wants_contact, self.due) = (true, Duration::ZERO);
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
        let unanswered =
            self.open.take().and_then(|open| open.unanswered).map(|batch| Arc::unwrap_or_clone(batch.items));
        // nobody knows whether the member has taken the batch
        let items = unanswered.into_iter().flatten().map(|item| (item, None));
        for (item, count) in items.chain(std::mem::take(&mut self.queue).into_iter().map(|item| (item, Some(1)))) {
            match item {
                Item::Message(topic, _) => self.lose(topic, count),
                Item::Gap(topic, missed) => self.lose(topic, missed.filter(|_| count.is_some())),
                _ => {}
            }
        }
        (self.bytes, self.asking) = (0, None);
        self.full.clear();
        self.report_losses();
        self.contact();
    }

    /// Returns when the next request is due. `stated` is the version of the statements, if the node uses topics itself.
    pub(super) fn due(&self, stated: Option<u64>) -> Option<Duration> {
        let has_news = self.has_messages() || stated.is_some_and(|version| !self.has_confirmed(version));
        match self.failure {
            _ if self.asking.is_some() => None,
            Some(Failure::Unable) => self.wants_contact.then_some(self.due),
            Some(_) => Some(self.due),
            None if has_news || self.wants_contact => Some(Duration::ZERO),
            None => (!self.full.is_empty()).then_some(self.due),
        }
    }

    /// Begins a request. Returns its batch, or `None` if it opens the feed.
    pub(super) fn ask(&mut self, now: Duration, token: u64, directory: &Directory) -> Option<Batch> {
        self.asking = Some(token);
        self.silent_since.get_or_insert(now);
        if self.open.as_ref()?.unanswered.is_none() {
            self.wants_contact = false;
            self.report_losses();
            let (mut items, mut bytes) = (Vec::new(), 0);
            while bytes < BATCH_BYTES
                && let Some(item) = self.queue.pop_front()
            {
                bytes += item.bytes();
                items.push(item);
            }
            self.bytes -= bytes;
            if items.is_empty() {
                self.queue.shrink_to(64);
            }
            let open = self.open.as_mut()?;
            open.add_statements(&mut items, directory);
            open.unanswered = Some(Batch { feed: open.id, number: open.number, items: Arc::new(items) });
        }
        self.open.as_ref()?.unanswered.clone()
    }

    /// Takes the id that the member has given the feed.
    pub(super) fn opened(&mut self, id: u64, version: u64) {
        let snapshot = Snapshot::After(None);
        self.open = Some(Open { id, number: 0, snapshot, sent: version, confirmed: None, unanswered: None });
        self.contact();
    }

    /// Notes that the member has taken the batch, and returns that.
    pub(super) fn taken(&mut self, now: Duration, full: Vec<Text>) -> Option<Batch> {
        let open = self.open.as_mut()?;
        let batch = open.unanswered.take()?;
        open.number += 1;
        open.confirmed = matches!(open.snapshot, Snapshot::Complete).then_some(open.sent);
        self.pause = if batch.items.is_empty() { (2 * self.pause).clamp(ASK[0], ASK[1]) } else { ASK[0] };
        (self.full, self.due, self.silent_since) = (full.into_iter().collect(), now + self.pause, None);
        Some(batch)
    }

    pub(super) fn failed(&mut self, now: Duration, failure: Failure) {
        self.pause = (2 * self.pause).clamp(RETRY[0], RETRY[1]);
        (self.failure, self.due) = (Some(failure), now + self.pause);
        // every other failure is tried again
        self.wants_contact = failure != Failure::Unable;
    }
}

impl Open {
    fn add_statements(&mut self, items: &mut Vec<Item>, directory: &Directory) {
        let mut bytes = 0;
        let mut add = |key: &Key| {
            let item = (bytes < BATCH_BYTES).then(|| directory.item(key));
            bytes += item.as_ref().map_or(0, Item::bytes);
            item.map(|item| items.push(item)).is_some()
        };
        let was_complete = matches!(self.snapshot, Snapshot::Complete);
        if let Snapshot::After(last) = &mut self.snapshot {
            for key in directory.statements_after(last.as_ref()) {
                if !add(key) {
                    return;
                }
                *last = Some(key.clone());
            }
            self.snapshot = Snapshot::Complete;
        }
        self.sent += directory.changes_since(self.sent).take_while(|key| add(key)).count() as u64;
        items.extend((!was_complete).then_some(Item::Complete));
    }
}
