//! [`Queues`]: the messages that the subscribers of this node have yet to take.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::wire::{ITEM_BYTES, Run};
use crate::{allowance::Allowance, identity::Nid, packed::Packed, value::Text};

/// How many bytes a subscriber can be behind until publishers wait. A guess: more than it takes between two questions of a publisher.
const MAX_BYTES_BEHIND: usize = 1 << 20;

/// How many bytes a subscriber can be behind while half of the memory is taken, so that subscribers that have stalled
/// leave room for the others.
const MAX_BYTES_BEHIND_IF_CROWDED: usize = 64 << 10;

/// For how long a subscriber counts as slow after its queue was full. A guess: until an operator has looked.
const SLOW_FOR: Duration = Duration::from_mins(1);

/// What happens when a subscriber is 1 MiB behind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WhenSlow {
    /// The publishers of the topic wait, so that all its subscribers go at the pace of this one. It gets a gap only once it has taken
    /// nothing for the stall time.
    #[default]
    Wait,
    /// It gets a gap, and slows nobody. Choose this for people's devices.
    Gap,
}

/// A subscriber whose queue has been full lately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SlowSubscriber {
    /// Who it is, as far as the node knows.
    pub name: String,
    /// Whether publishers wait for it.
    pub when_slow: WhenSlow,
    /// The bytes that it has yet to take.
    pub behind: u64,
    /// The messages that found its queue full.
    pub missed: u64,
}

/// Messages that a subscriber does not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The node that has published them, or `None` if there may be several.
    pub publisher: Option<Nid>,
    /// How many they are, or `None` if nobody knows. There may be none then.
    pub missed: Option<u64>,
}

/// What a subscriber takes next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// A message.
    Message(Packed),
    /// Messages are missing here.
    Gap(Gap),
}

#[derive(Debug, Default)]
struct DeliveryQueue {
    /// Each with its share of the memory, because the subscribers of a topic share a message.
    waiting: VecDeque<(Delivery, usize)>,
    bytes: usize,
    /// Since when the queue is full and the subscriber has taken nothing.
    full_since: Option<Duration>,
    /// Whether the subscriber is known to be away, so that nobody waits for it.
    is_away: bool,
    when_slow: WhenSlow,
    name: Text,
    last_full: Option<Duration>,
    missed: u64,
}

impl DeliveryQueue {
    fn holds_up(&mut self, now: Duration, limit: usize, stall_time: Duration) -> bool {
        if self.bytes < limit {
            return false;
        }
        self.last_full = Some(now);
        !self.is_away
            && self.when_slow == WhenSlow::Wait
            && now.saturating_sub(*self.full_since.get_or_insert(now)) < stall_time
    }

    fn push_gap(&mut self, gap: Gap) {
        match self.waiting.back_mut() {
            Some((Delivery::Gap(last), _)) => {
                if last.publisher != gap.publisher {
                    last.publisher = None;
                }
                last.missed = last.missed.zip(gap.missed).map(|(earlier, later)| earlier.saturating_add(later));
            }
            _ => self.waiting.push_back((Delivery::Gap(gap), 0)),
        }
    }
}

/// The queues of all subscribers, by their ids.
#[derive(Debug)]
pub(super) struct Queues {
    queues: BTreeMap<u64, DeliveryQueue>,
    pub bytes: usize,
    /// Has these bytes beside those of the node's other groups.
    pub of_node: Allowance,
    stall_time: Duration,
    /// The readers that have something to take now. The id 0 stands for publishers that wait.
    pub woken: Vec<u64>,
}

impl Queues {
    pub(super) fn new(most_bytes: usize, stall_time: Duration) -> Queues {
        Queues { queues: BTreeMap::new(), bytes: 0, of_node: Allowance::new(most_bytes), stall_time, woken: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.queues.len()
    }

    pub(super) fn add(&mut self, id: u64) {
        self.queues.insert(id, DeliveryQueue::default());
    }

    pub(super) fn remove(&mut self, id: u64) {
        self.bytes -=
            self.queues.remove(&id).iter().flat_map(|queue| &queue.waiting).map(|(_, share)| share).sum::<usize>();
        self.of_node.set(self.bytes);
    }

    pub(super) fn describe(&mut self, id: u64, name: Text, when_slow: WhenSlow) {
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.name = name;
            queue.when_slow = when_slow;
        }
    }

    /// Describes a subscriber if it is slow.
    pub(super) fn slow(&self, now: Duration, id: u64) -> Option<SlowSubscriber> {
        let DeliveryQueue { name, when_slow, bytes, missed, last_full, is_away, .. } = self.queues.get(&id)?;
        (!is_away && now.saturating_sub((*last_full)?) < SLOW_FOR).then(|| SlowSubscriber {
            name: name.to_string(),
            when_slow: *when_slow,
            behind: *bytes as u64,
            missed: *missed,
        })
    }

    pub(super) fn set_away(&mut self, id: u64, is_away: bool) {
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.is_away = is_away;
            queue.full_since = None;
        }
    }

    fn limit(&self) -> usize {
        if self.of_node.held() < self.of_node.most() / 2 { MAX_BYTES_BEHIND } else { MAX_BYTES_BEHIND_IF_CROWDED }
    }

    /// Returns whether publishers have to wait for one of these subscribers.
    pub(super) fn hold_up(&mut self, now: Duration, subscribers: &[u64]) -> bool {
        let limit = self.limit();
        subscribers
            .iter()
            .any(|id| self.queues.get_mut(id).is_some_and(|queue| queue.holds_up(now, limit, self.stall_time)))
    }

    /// Returns whether all of these subscribers have chosen gaps.
    pub(super) fn take_gaps(&self, subscribers: &[u64]) -> bool {
        subscribers.iter().filter_map(|id| self.queues.get(id)).all(|queue| queue.when_slow == WhenSlow::Gap)
    }

    /// Gives subscribers the messages of a run, or a gap if they have no room. Returns whether publishers have to wait for one of them.
    ///
    /// A subscriber gets all of a run or none, so that a few messages do not keep the buffer of many in memory.
    pub(super) fn push(&mut self, now: Duration, subscribers: &[u64], publisher: Nid, run: Run) -> bool {
        let limit = self.limit();
        let count = run.count as u64;
        let mut messages = Some(run.into_messages());
        let mut holds_up = false;
        let has_room = self.of_node.held() < self.of_node.most();
        for id in subscribers {
            let Some(queue) = self.queues.get_mut(id) else { continue };
            self.woken.extend(queue.waiting.is_empty().then_some(id));
            // a full queue still takes what was under way when its publishers began to wait
            if has_room && (queue.bytes < limit || queue.holds_up(now, limit, self.stall_time)) {
                // the first clone of some bytes allocates
                let own = if subscribers.last() == Some(id) { messages.take() } else { messages.clone() };
                for message in own.into_iter().flatten() {
                    let length = message.bytes().len();
                    let share = ITEM_BYTES + length / subscribers.len();
                    queue.waiting.push_back((Delivery::Message(message), share));
                    queue.bytes += ITEM_BYTES + length;
                    self.bytes += share;
                }
            } else {
                queue.missed += count;
                queue.push_gap(Gap { publisher: Some(publisher), missed: Some(count) });
            }
            holds_up |= queue.holds_up(now, limit, self.stall_time);
        }
        self.of_node.set(self.bytes);
        holds_up
    }

    pub(super) fn push_gap(&mut self, subscribers: &[u64], gap: Gap) {
        for id in subscribers {
            let Some(queue) = self.queues.get_mut(id) else { continue };
            self.woken.extend(queue.waiting.is_empty().then_some(id));
            queue.push_gap(gap);
        }
    }

    pub(super) fn take(&mut self, id: u64) -> Option<Delivery> {
        let queue = self.queues.get_mut(&id)?;
        let (delivery, share) = queue.waiting.pop_front()?;
        if let Delivery::Message(message) = &delivery {
            let left = queue.bytes - ITEM_BYTES - message.bytes().len();
            self.woken.extend((left < MAX_BYTES_BEHIND / 2 && queue.bytes >= MAX_BYTES_BEHIND / 2).then_some(0));
            queue.bytes = left;
            self.bytes -= share;
            self.of_node.set(self.bytes);
        }
        if queue.waiting.is_empty() {
            queue.waiting.shrink_to(64);
        }
        queue.full_since = None;
        Some(delivery)
    }
}
