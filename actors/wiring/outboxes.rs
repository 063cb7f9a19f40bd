//! [`Outboxes`]: the one-way messages and typed rumors that any thread has handed to the node, in a queue for each actor.
//!
//! A task on the node's thread empties each queue (`outbound/posting.rs`, `outbound/bundling.rs`), so messages leave even if their sender
//! blocks or ends. What has gathered while one batch was under way makes the next, and a lone message waits for nothing.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use chinwag_protocol::{
    call::{CallContext, CallError},
    host,
    identity::{Gid, NodeAddr},
    link::{
        Lane,
        posts::{Letter, MOST_BYTES, MOST_LETTERS},
    },
    value::{Text, Value},
};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use tokio::sync::oneshot;

use crate::limits::limiter::Permit;

/// The most streams that a sender remembers. A guess; opening another costs a round trip.
const MOST_STREAMS: usize = 4_096;

/// An actor of one node, or of the members of a group. Unlike the key of a node, this needs no hashing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    /// `None` for a group.
    port: Option<u16>,
    /// The canonical host, or the group.
    place: Text,
    pub actor: Text,
}

impl Key {
    pub(crate) fn of_node(node: &NodeAddr, actor: Text) -> Key {
        Key { port: Some(node.port()), place: host::canonical(node.ip()).into(), actor }
    }

    pub(crate) fn of_group(gid: &Gid, actor: Text) -> Key {
        Key { port: None, place: gid.as_str().into(), actor }
    }
}

/// An actor of a node.
#[derive(Debug)]
pub(crate) struct Target {
    pub node: NodeAddr,
    pub key: Key,
    pub lane: Lane,
}

impl Target {
    pub(crate) fn new(node: NodeAddr, actor: Text) -> Target {
        Target { lane: Lane::of(&actor), key: Key::of_node(&node, actor), node }
    }

    /// Returns the target of the posts to this actor. They have a queue of their own, because calls wait for them.
    pub(crate) fn of_posts(&self) -> Target {
        let key = Key { actor: self.key.actor.clone() + "/posts", ..self.key.clone() };
        Target { node: self.node.clone(), key, lane: self.lane }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.key.actor, self.node)
    }
}

/// Passes once certain messages have reached their actor, or never will.
pub(crate) type Mark = Shared<BoxFuture<'static, ()>>;

/// Returns the mark that passes when a future ends.
pub(crate) fn mark(passing: impl Future + Send + 'static) -> Mark {
    passing.map(drop).boxed().shared()
}

/// A message in an outbox.
pub(crate) struct Outgoing {
    pub letter: Letter,
    /// Messages leave together if these two are equal.
    pub context: CallContext,
    pub options: Option<Value>,
    /// It leaves after this.
    pub after: Option<Mark>,
    /// Gets the outcome, if the sender waits for it. A sender that gives up takes the message back.
    pub outcome: Option<oneshot::Sender<Result<(), CallError>>>,
    pub _permit: Permit,
}

/// What an outbox does next.
pub(crate) enum Next {
    /// Send these messages together. There is at least one.
    Send(Vec<Outgoing>),
    /// Wait for this.
    Wait(Mark),
}

#[derive(Default)]
struct Outbox {
    waiting: VecDeque<Outgoing>,
    bytes: usize,
    /// How many messages have been taken.
    taken: u64,
    /// Each passes once so many messages have been taken and sent. Dropping its sender does that.
    marks: VecDeque<(u64, oneshot::Sender<()>, Mark)>,
    /// Dropped once so many messages wait.
    awaited: Option<(usize, oneshot::Sender<()>)>,
}

/// The outboxes of a node. The permits of the messages bound them.
#[derive(Default)]
pub(crate) struct Outboxes {
    /// An outbox is here until its last batch has been sent.
    boxes: Mutex<BTreeMap<Key, Outbox>>,
    count: AtomicUsize,
    /// The id of the stream to each actor, and the number of its next letter.
    streams: Mutex<BTreeMap<Key, (u32, u64)>>,
    /// The number of calls under way that threads without queues of their own have made through the node's thread.
    pub crossing: AtomicUsize,
}

impl Outboxes {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, Outbox>> {
        self.boxes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a message. Returns whether the outbox is new and needs a task, and how many bytes wait in it.
    pub(crate) fn push(&self, key: &Key, outgoing: Outgoing) -> (bool, usize) {
        let mut boxes = self.lock();
        let is_new = !boxes.contains_key(key);
        self.count.fetch_add(is_new.into(), Ordering::Release);
        let outbox = boxes.entry(key.clone()).or_default();
        outbox.bytes += outgoing.letter.message.bytes().len() + size_of::<Outgoing>();
        outbox.waiting.push_back(outgoing);
        outbox.awaited.take_if(|(count, _)| *count <= outbox.waiting.len());
        (is_new, outbox.bytes)
    }

    /// Returns what passes once the messages have been sent that are in an outbox now, or `None` if there are none.
    pub(crate) fn mark(&self, key: &Key) -> Option<Mark> {
        if self.count.load(Ordering::Acquire) == 0 {
            return None;
        }
        let mut boxes = self.lock();
        let outbox = boxes.get_mut(key)?;
        let end = outbox.taken + outbox.waiting.len() as u64;
        if outbox.marks.back().is_none_or(|(at, ..)| *at < end) {
            let (pass, passing) = oneshot::channel();
            outbox.marks.push_back((end, pass, mark(passing)));
        }
        outbox.marks.back().map(|(.., mark)| mark.clone())
    }

    /// Returns the same for every outbox of the actors of a node.
    pub(crate) fn marks_of(&self, node: &NodeAddr) -> Vec<Mark> {
        let first = Key::of_node(node, Text::default());
        let is_of_node = |key: &&Key| key.port == first.port && key.place == first.place;
        let keys: Vec<Key> = self.lock().range(&first..).map(|(key, _)| key).take_while(is_of_node).cloned().collect();
        keys.iter().filter_map(|key| self.mark(key)).collect()
    }

    /// Returns the next step, after the last batch has been sent. Removes the outbox and returns `None` if it is empty.
    pub(crate) fn next(&self, key: &Key) -> Option<Next> {
        let mut boxes = self.lock();
        let outbox = boxes.get_mut(key)?;
        outbox.marks.retain(|(at, ..)| *at > outbox.taken);
        let (mut batch, mut bytes) = (Vec::<Outgoing>::new(), 0);
        while let Some(front) = outbox.waiting.front_mut() {
            if front.after.as_ref().is_some_and(|after| after.clone().now_or_never().is_none()) {
                return Some(front.after.take_if(|_| batch.is_empty()).map_or(Next::Send(batch), Next::Wait));
            }
            let length = front.letter.message.bytes().len();
            let fits = |first: &Outgoing| {
                first.context == front.context && first.options == front.options && bytes + length <= MOST_BYTES
            };
            if batch.len() >= MOST_LETTERS || !batch.first().is_none_or(fits) {
                break;
            }
            (bytes, outbox.bytes, outbox.taken) =
                (bytes + length, outbox.bytes - length - size_of::<Outgoing>(), outbox.taken + 1);
            batch.extend(
                outbox
                    .waiting
                    .pop_front()
                    .filter(|taken| !taken.outcome.as_ref().is_some_and(oneshot::Sender::is_closed)),
            );
        }
        if batch.is_empty() {
            self.count.fetch_sub(1, Ordering::Release);
            boxes.remove(key);
            return None;
        }
        Some(Next::Send(batch))
    }

    /// Returns what ends once so many more messages wait in an outbox, or a whole batch does.
    pub(crate) fn expect(&self, key: &Key, more: usize) -> oneshot::Receiver<()> {
        let (arrived, arriving) = oneshot::channel();
        if let Some(outbox) =
            self.lock().get_mut(key).filter(|outbox| outbox.waiting.len() < MOST_LETTERS && outbox.bytes < MOST_BYTES)
        {
            outbox.awaited = Some((MOST_LETTERS.min(outbox.waiting.len() + more), arrived));
        }
        arriving
    }

    /// Takes all messages out of an outbox, because they cannot be sent.
    pub(crate) fn take_all(&self, key: &Key) -> Vec<Outgoing> {
        let mut boxes = self.lock();
        let Some(outbox) = boxes.get_mut(key) else { return Vec::new() };
        (outbox.bytes, outbox.taken) = (0, outbox.taken + outbox.waiting.len() as u64);
        outbox.waiting.drain(..).collect()
    }

    /// Removes an outbox with its messages, because its task has ended.
    pub(crate) fn remove(&self, key: &Key) {
        if self.lock().remove(key).is_some() {
            self.count.fetch_sub(1, Ordering::Release);
        }
    }

    /// Takes the stream to an actor.
    pub(crate) fn take_stream(&self, key: &Key) -> Option<(u32, u64)> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner).remove(key)
    }

    /// Keeps the stream to an actor for the next batch.
    pub(crate) fn keep_stream(&self, key: &Key, stream: (u32, u64)) {
        let mut streams = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        if streams.len() >= MOST_STREAMS {
            streams.pop_first();
        }
        streams.insert(key.clone(), stream);
    }
}
