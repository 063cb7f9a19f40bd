//! [`Outbox`]: the typed messages that wait to leave for one actor, whether or not their senders want an answer.
//!
//! A task takes a [`Queue`] from its front, so its messages stay in order: a call goes onto the link, and one-way messages leave in
//! batches. A call behind such a batch is a [`Follower`]. What has gathered makes the next batch, and a lone message waits for nothing.
//!
//! The node's thread empties the first queue, so its messages leave even if their sender blocks or ends. A thread of actix calls over links of
//! its own, which saves waking two threads for each call. It then has a queue of its own, and a sender changes queues only while its last one
//! is idle.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::{
    call::{CallContext, CallError},
    host,
    identity::{AddrError, Gid, NodeAddr},
    link::{
        Lane,
        posts::{Letter, LetterRun, MOST_BYTES, MOST_LETTERS},
    },
    packed::Packed,
    value::{Text, Value},
    window::{BatchSize, SendWindow},
};
use tokio::{sync::oneshot, time::Instant};

use super::closing::Closing;
use crate::{
    limits::limiter::{Limiter, Permit},
    platform::transport::{Replier, Typed},
    settings::Settings,
};

/// How many outboxes a node keeps although nothing uses them. A guess; a new one costs one-way messages a round trip.
const MAX_UNUSED_OUTBOXES: usize = 1_024;

/// How many bytes may wait in a queue until `tell` and `spread` wait, too. A guess: several batches.
const MAX_QUEUED_BYTES: usize = 1 << 20;

/// How many streams to the unnamed actors of one node start at a time. A guess: far fewer than a link takes, so that a broadcast to many
/// sessions is not refused, and leaves room for calls.
const MAX_STARTS: usize = 1_024;

/// What a one-way message is charged beside its bytes.
pub(crate) const LETTER_BYTES: usize = size_of::<Item>();

/// The index of the queue that the node's thread empties.
pub(crate) const OF_NODE: usize = 0;

/// An actor of one node, or of the members of a group. Unlike the key of a node, this needs no hashing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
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

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "{} of {}", self.actor, NodeAddr::new(self.place.as_str(), port)),
            None => write!(f, "{} in {}", self.actor, self.place),
        }
    }
}

/// An actor of a node, as one node calls it.
pub(crate) struct Target {
    pub node: NodeAddr,
    pub key: Key,
    pub lane: Lane,
    /// Whether the node is known to be a valid address.
    is_checked: bool,
    /// Whether the node is the caller itself.
    is_own: OnceLock<bool>,
    /// Found with the first message. It is an error if the address is not valid.
    outbox: OnceLock<Result<Arc<Outbox>, CallError>>,
}

impl Target {
    pub(crate) fn new(node: NodeAddr, actor: Text) -> Target {
        Target {
            lane: Lane::of(&actor),
            key: Key::of_node(&node, actor),
            node,
            is_checked: false,
            is_own: OnceLock::new(),
            outbox: OnceLock::new(),
        }
    }

    /// Creates the target for `actor` on `node`, unless `node` is not a valid address.
    pub(crate) fn checked(node: NodeAddr, actor: Text) -> Result<Target, AddrError> {
        node.check()?;
        Ok(Target { is_checked: true, ..Target::new(node, actor) })
    }

    /// Returns whether the actor is one of the node that calls it.
    pub(crate) fn is_of(&self, caller: &NodeAddr) -> bool {
        *self.is_own.get_or_init(|| self.node.is_same_node(caller))
    }

    pub(crate) fn outbox(&self, outboxes: &Outboxes) -> Result<&Arc<Outbox>, CallError> {
        let find = || {
            if !self.is_checked {
                self.node.check().map_err(|why| CallError::argument("comm.send", 2, "remote", why))?;
            }
            Ok(outboxes.of(&self.key))
        };
        self.outbox.get_or_init(find).as_ref().map_err(Clone::clone)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.key.actor, self.node)
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// How many calls on one peer, or on one actor of it, there can be.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallBounds {
    pub under_way: usize,
    pub waiting: usize,
}

impl From<&Settings> for CallBounds {
    fn from(settings: &Settings) -> CallBounds {
        CallBounds { under_way: settings.calls_to_a_peer.max(1), waiting: settings.calls_waiting_for_a_peer }
    }
}

/// A one-way message or a typed rumor that has no place in a queue yet.
pub(crate) struct Draft<'a> {
    pub method: &'a Text,
    pub message: Vec<u8>,
    pub context: CallContext,
    pub options: Option<Value>,
}

impl Draft<'_> {
    pub(crate) fn into_parts(self) -> (Letter, CallContext, Option<Value>) {
        let letter = Letter { method: self.method.clone(), message: Packed::from_vec(self.message) };
        (letter, self.context, self.options)
    }
}

/// One-way messages or typed rumors that differ only in their bytes.
pub(crate) struct Outgoing {
    pub letters: LetterRun,
    pub context: CallContext,
    pub options: Option<Value>,
    /// Gets the outcome, if there is one message and its sender waits for it. A sender that gives up takes the message back.
    pub outcome: Option<oneshot::Sender<Result<(), CallError>>>,
    pub permit: Permit,
}

impl Outgoing {
    /// Whether two messages have the same context and options, so that one of each can stand for both.
    pub(crate) fn is_like(&self, other: &Outgoing) -> bool {
        self.context == other.context && self.options == other.options
    }

    fn bytes(&self) -> usize {
        self.letters.bytes() + self.letters.count() * LETTER_BYTES
    }
}

/// Returns the bytes of the messages of a batch.
pub(crate) fn bytes_of(batch: &[Outgoing]) -> usize {
    batch.iter().map(|outgoing| outgoing.letters.bytes()).sum()
}

/// Returns their letters.
pub(crate) fn runs_of(batch: &[Outgoing]) -> Vec<&LetterRun> {
    batch.iter().map(|outgoing| &outgoing.letters).collect()
}

/// A call that waits.
pub(crate) struct Queued {
    pub typed: Typed,
    pub deadline: Instant,
    pub replier: Replier,
    /// Its place among the calls that wait.
    pub waiting: Option<Permit>,
}

#[expect(clippy::large_enum_variant, reason = "nearly all items are letters, and a box would cost each an allocation")]
pub(crate) enum Item {
    Letter(Outgoing),
    Call(Box<Queued>),
    /// Dropped once the one-way messages before it have arrived, or never will.
    Watcher(oneshot::Sender<()>),
}

/// The one-way messages of a queue that have left it.
pub(crate) struct Stream {
    pub id: u32,
    /// Whether the receiver sends updates and reads causes, which one of an earlier release does not.
    pub is_windowed: bool,
    pub window: SendWindow<Batch>,
}

/// The letters of a post, and the calls that have left behind them.
pub(crate) struct Batch {
    pub letters: Vec<Outgoing>,
    pub followers: Vec<Follower>,
}

/// A call that its receiver begins only after a batch. It goes back into the queue with that batch if the receiver never takes the batch.
pub(crate) struct Follower {
    /// Empty once the call has ended or has gone back.
    pub call: Arc<Mutex<Option<Queued>>>,
    /// Dropped once the fate of the batch is known.
    pub _settled: oneshot::Sender<()>,
}

/// Whether the sender of a one-way message waits while many are queued.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pacing {
    None,
    UntilRoom,
    /// It also goes on when the queue is stuck, because other members can take its next messages.
    UntilStuck,
}

/// The messages of an outbox that one thread sends. Their permits bound them.
pub(crate) struct Queue {
    /// The transport of that thread, as a number, or `None` for the node's thread.
    carrier: Option<usize>,
    pub items: VecDeque<Item>,
    /// The number of its letters, and their memory.
    letters: usize,
    bytes: usize,
    /// Whether a task empties it.
    pub is_pumped: bool,
    /// The places of its calls under way, and of those that wait.
    pub under_way: Limiter,
    pub waiting: Limiter,
    pub stream: Option<Stream>,
    /// The senders that wait for room. Each has a letter here, and is dropped once any letters leave.
    senders: Vec<(Pacing, oneshot::Sender<()>)>,
    /// How many batches have left it.
    pub taken: u64,
    /// A number of letters, and a sender that is dropped once that number of letters waits, or anything else does.
    awaited: Option<(usize, oneshot::Sender<()>)>,
}

impl Queue {
    fn new(bounds: CallBounds) -> Queue {
        let under_way = Limiter::new(bounds.under_way);
        let waiting = Limiter::new(bounds.waiting);
        Queue {
            carrier: Default::default(),
            items: Default::default(),
            letters: Default::default(),
            bytes: Default::default(),
            is_pumped: Default::default(),
            under_way,
            waiting,
            stream: Default::default(),
            senders: Default::default(),
            taken: Default::default(),
            awaited: Default::default(),
        }
    }

    fn is_idle(&self) -> bool {
        !self.is_pumped && self.under_way.held() == 0
    }

    /// Adds an item, and returns whether the queue needs a task.
    pub(crate) fn push(&mut self, item: Item) -> bool {
        match &item {
            Item::Letter(outgoing) => self.note_letters(outgoing.letters.count(), outgoing.bytes()),
            _ => self.awaited = None,
        }
        self.items.push_back(item);
        !std::mem::replace(&mut self.is_pumped, true)
    }

    /// Adds a message to the last item, if that is like it and gets the room for it. Returns whether it has.
    pub(crate) fn append(&mut self, draft: &Draft<'_>) -> bool {
        let Some(Item::Letter(last)) = self.items.back_mut() else { return false };
        let is_like = last.outcome.is_none() && last.context == draft.context && last.options == draft.options;
        let bytes = LETTER_BYTES + draft.message.len();
        let is_taken = is_like && last.letters.takes(draft.method, &draft.message) && last.permit.take_more(bytes);
        if is_taken {
            last.letters.append(&draft.message);
            self.note_letters(1, bytes);
        }
        is_taken
    }

    fn note_letters(&mut self, count: usize, bytes: usize) {
        self.letters += count;
        self.bytes += bytes;
        self.awaited.take_if(|(count, _)| *count <= self.letters || self.bytes >= MOST_BYTES);
    }

    /// Returns what ends once there is room again, if many letters wait.
    pub(crate) fn room(&mut self, pacing: Pacing) -> Option<oneshot::Receiver<()>> {
        let (sender, room) = (self.bytes > MAX_QUEUED_BYTES && pacing != Pacing::None).then(oneshot::channel)?;
        self.senders.push((pacing, sender));
        Some(room)
    }

    /// Lets the senders go on that wait only until the queue is stuck.
    pub(crate) fn release_impatient(&mut self) {
        self.senders.retain(|(pacing, _)| *pacing != Pacing::UntilStuck);
    }

    /// Returns what ends once all that is in the queue has been sent, unless that is so now.
    pub(crate) fn watch(&mut self) -> Option<oneshot::Receiver<()>> {
        let (watcher, arrival) = self.is_pumped.then(oneshot::channel)?;
        self.push(Item::Watcher(watcher));
        Some(arrival)
    }

    /// Ends the watchers at the front.
    pub(crate) fn pass_watchers(&mut self) {
        while matches!(self.items.front(), Some(Item::Watcher(_))) {
            self.items.pop_front();
        }
    }

    /// Returns the first item if it is a letter.
    pub(crate) fn first_letter(&self) -> Option<&Outgoing> {
        if let Item::Letter(first) = self.items.front()? { Some(first) } else { None }
    }

    /// Returns whether a whole batch of letters waits.
    pub(crate) fn batch_size(&self) -> BatchSize {
        if self.letters < MOST_LETTERS && self.bytes < MOST_BYTES { BatchSize::Any } else { BatchSize::Full }
    }

    /// Takes the letters at the front that leave together. `shares` says whether a letter may go with the first one.
    pub(crate) fn take_letters(&mut self, shares: impl Fn(&Outgoing, &Outgoing) -> bool) -> Vec<Outgoing> {
        let mut batch = Vec::<Outgoing>::new();
        let mut count = 0;
        let mut bytes = 0;
        self.taken += u64::from(self.first_letter().is_some());
        while let Some(next) = self.first_letter() {
            count += next.letters.count();
            bytes += next.letters.bytes();
            if batch.first().is_some_and(|first| count > MOST_LETTERS || bytes > MOST_BYTES || !shares(first, next)) {
                break;
            }
            batch.reserve_exact(if batch.is_empty() { (MOST_LETTERS / count).min(self.items.len()) } else { 0 });
            let Some(Item::Letter(next)) = self.items.pop_front() else { break };
            self.letters -= next.letters.count();
            self.bytes -= next.bytes();
            self.senders.clear();
            batch.extend(Some(next).filter(|next| !next.outcome.as_ref().is_some_and(oneshot::Sender::is_closed)));
        }
        batch
    }

    /// Removes the first letter.
    pub(crate) fn drop_letter(&mut self) {
        let Some(Item::Letter(first)) = self.items.front_mut() else { return };
        let before = first.bytes();
        if !first.letters.advance() {
            drop(self.take_letters(|_, _| false));
            return;
        }
        self.bytes -= before - first.bytes();
        self.letters -= 1;
        self.taken += 1;
        self.senders.clear();
    }

    /// Takes the first item if it is a call for which something holds and a place is free, and gives it that place.
    pub(crate) fn take_call(&mut self, holds: impl FnOnce(&Queued) -> bool) -> Option<Queued> {
        let Item::Call(first) = self.items.front()? else { return None };
        let permit = holds(first).then(|| self.under_way.try_turn(first.typed.call.context.client()))??;
        let Item::Call(mut first) = self.items.pop_front()? else { return None };
        first.replier.permit = Some(permit);
        first.waiting = None;
        Some(*first)
    }

    /// Puts a batch that its receiver does not have back at the front.
    pub(crate) fn put_back(&mut self, Batch { letters, followers }: Batch) {
        for follower in followers.into_iter().rev() {
            let Some(mut call) = follower.call.lock().unwrap_or_else(PoisonError::into_inner).take() else { continue };
            call.replier.permit = None;
            call.waiting = Some(self.waiting.charge(call.typed.call.context.client(), 1));
            self.items.push_front(Item::Call(Box::new(call)));
        }
        for outgoing in letters.into_iter().rev() {
            self.letters += outgoing.letters.count();
            self.bytes += outgoing.bytes();
            self.items.push_front(Item::Letter(outgoing));
        }
    }

    /// Leaves the queue to the node's thread, because its own thread has ended with its requests.
    pub(crate) fn abandon(&mut self) {
        self.carrier = None;
        if let Some(stream) = &mut self.stream {
            stream.window.go_back();
        }
    }

    /// Takes out the items for which something holds.
    pub(crate) fn extract(&mut self, holds: impl Fn(&Item) -> bool) -> Vec<Item> {
        let (taken, left): (Vec<Item>, Vec<Item>) = self.items.drain(..).partition(holds);
        let letters = left.iter().filter_map(|item| if let Item::Letter(left) = item { Some(left) } else { None });
        self.letters = letters.clone().map(|left| left.letters.count()).sum();
        self.bytes = letters.map(Outgoing::bytes).sum();
        self.items = left.into();
        self.senders.retain(|_| self.bytes > MAX_QUEUED_BYTES);
        taken
    }

    /// Notes that its task ends. Whatever is left is dropped.
    pub(crate) fn rest(&mut self) -> VecDeque<Item> {
        self.is_pumped = false;
        self.letters = 0;
        self.bytes = 0;
        self.awaited = None;
        self.senders = Vec::new();
        self.stream.take_if(|stream| !stream.window.is_empty());
        std::mem::take(&mut self.items)
    }

    /// Returns a receiver that resolves once `more` further letters wait, or a whole batch does.
    pub(crate) fn arrival_of(&mut self, more: usize) -> oneshot::Receiver<()> {
        let (arrived, arriving) = oneshot::channel();
        if self.batch_size() == BatchSize::Any {
            self.awaited = Some((MOST_LETTERS.min(self.letters + more), arrived));
        }
        arriving
    }
}

/// The queues of the messages to one actor.
pub(crate) struct Outbox {
    queues: Mutex<Vec<Queue>>,
    bounds: CallBounds,
    pub closing: Closing,
}

/// A message has been added to those that wait.
pub(crate) struct Appended {
    /// If many wait, this ends once there is room again.
    pub room: Option<oneshot::Receiver<()>>,
}

impl Outbox {
    fn lock(&self) -> MutexGuard<'_, Vec<Queue>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Works on a queue.
    pub(crate) fn with<T>(&self, index: usize, work: impl FnOnce(&mut Queue) -> T) -> T {
        work(&mut self.lock()[index])
    }

    /// Adds a message to those that wait, unless that needs a new item, or a choice between queues.
    pub(crate) fn append(&self, draft: &Draft<'_>, pacing: Pacing) -> Option<Appended> {
        let mut queues = self.lock();
        let (queue, others) = queues.split_first_mut()?;
        (others.iter().all(Queue::is_idle) && queue.append(draft)).then(|| Appended { room: queue.room(pacing) })
    }

    /// Works on the queue that takes the next message of a thread, and on its index. `carrier` is the thread's own transport.
    pub(crate) fn with_next<T>(
        &self,
        carrier: Option<usize>,
        is_call: bool,
        work: impl FnOnce(&mut Queue, usize) -> T,
    ) -> T {
        let mut queues = self.lock();
        let own = carrier.and_then(|_| queues.iter().position(|queue| queue.carrier == carrier));
        let may_call = || is_call && carrier.is_some() && queues[OF_NODE].is_idle();
        let index = match own {
            Some(own) if may_call() || !queues[own].is_idle() => own,
            None if may_call() => {
                // threads come and go
                let free = queues.iter().skip(1).position(Queue::is_idle).map_or(queues.len(), |free| free + 1);
                if free == queues.len() {
                    queues.push(Queue::new(self.bounds));
                }
                queues[free].carrier = carrier;
                free
            }
            _ => OF_NODE,
        };
        work(&mut queues[index], index)
    }

    fn is_idle(&self) -> bool {
        self.lock().iter().all(Queue::is_idle)
    }
}

/// The outboxes of a node.
pub(crate) struct Outboxes {
    pub bounds: CallBounds,
    /// The outboxes, and the number from which on unused ones are dropped.
    boxes: Mutex<(BTreeMap<Key, Arc<Outbox>>, usize)>,
    /// The queues whose oldest one-way message has waited for longer than its path explains, each with its index and that time.
    stuck: Mutex<BTreeMap<(Key, usize), Duration>>,
    has_stuck: AtomicBool,
    starts: Mutex<BTreeMap<Key, Arc<Limiter>>>,
}

impl Outboxes {
    pub(crate) fn new(bounds: CallBounds) -> Outboxes {
        Outboxes {
            bounds,
            boxes: Mutex::new((BTreeMap::new(), MAX_UNUSED_OUTBOXES)),
            stuck: Mutex::default(),
            has_stuck: false.into(),
            starts: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, (BTreeMap<Key, Arc<Outbox>>, usize)> {
        self.boxes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn of(&self, key: &Key) -> Arc<Outbox> {
        let (boxes, most) = &mut *self.lock();
        if let Some(outbox) = boxes.get(key) {
            return outbox.clone();
        }
        if boxes.len() >= *most {
            boxes.retain(|_, outbox| Arc::strong_count(outbox) > 1 || !outbox.is_idle());
            *most = 2 * boxes.len() + MAX_UNUSED_OUTBOXES;
        }
        let outbox = Arc::new(Outbox {
            queues: Mutex::new(vec![Queue::new(self.bounds)]),
            bounds: self.bounds,
            closing: Closing::default(),
        });
        boxes.entry(key.clone()).or_insert(outbox).clone()
    }

    /// Closes the addresses of an actor, if there are any.
    pub(crate) fn close(&self, key: &Key) {
        let outbox = self.lock().0.get(key).cloned();
        if let Some(outbox) = outbox {
            outbox.closing.close();
        }
    }

    /// Returns how many one-way messages and rumors have yet to leave or to be acknowledged.
    pub(crate) fn letters(&self) -> usize {
        let of_queue = |queue: &Queue| {
            let under_way =
                queue.stream.iter().flat_map(|stream| stream.window.batches()).flat_map(|batch| &batch.letters);
            queue.letters + under_way.map(|outgoing| outgoing.letters.count()).sum::<usize>()
        };
        self.lock().0.values().map(|outbox| outbox.lock().iter().map(of_queue).sum::<usize>()).sum()
    }

    /// Returns whether a message to an actor waits or has no answer yet.
    pub(crate) fn is_busy(&self, key: &Key) -> bool {
        self.lock().0.get(key).is_some_and(|outbox| !outbox.is_idle())
    }

    /// Returns for how long the oldest batch of one-way messages to an actor has waited for its acknowledgement.
    pub(crate) fn lag(&self, key: &Key, now: Duration) -> Duration {
        let lag = |outbox: &Arc<Outbox>| {
            outbox.lock().iter().filter_map(|queue| Some(queue.stream.as_ref()?.window.lag(now))).max()
        };
        self.lock().0.get(key).and_then(lag).unwrap_or_default()
    }

    /// Notes for how long a queue has been stuck, or that it is not.
    pub(crate) fn note_stuck(&self, queue: (&Key, usize), time: Option<Duration>) {
        let mut stuck = self.stuck.lock().unwrap_or_else(PoisonError::into_inner);
        let queue = (queue.0.clone(), queue.1);
        match time {
            Some(time) => stuck.insert(queue, time),
            None => stuck.remove(&queue),
        };
        self.has_stuck.store(!stuck.is_empty(), Ordering::Relaxed);
    }

    pub(crate) fn has_stuck(&self) -> bool {
        self.has_stuck.load(Ordering::Relaxed)
    }

    /// Returns for how long the one-way messages to an actor have been stuck.
    pub(crate) fn stuck_for(&self, key: &Key) -> Duration {
        let stuck = self.stuck.lock().unwrap_or_else(PoisonError::into_inner);
        stuck.range((key.clone(), 0)..=(key.clone(), usize::MAX)).map(|(_, time)| *time).max().unwrap_or_default()
    }

    /// Returns all actors whose messages are stuck, each with that time.
    pub(crate) fn stuck(&self) -> BTreeMap<Key, Duration> {
        let stuck = self.stuck.lock().unwrap_or_else(PoisonError::into_inner);
        stuck.iter().map(|((key, _), time)| (key.clone(), *time)).collect()
    }

    /// Returns what ends as the one-way messages arrive that wait for the actors of a node.
    pub(crate) fn arrivals_at(&self, node: &NodeAddr) -> Vec<oneshot::Receiver<()>> {
        let mut arrivals = Vec::new();
        for (_, outbox) in self.of_node(node) {
            arrivals.extend(outbox.lock().iter_mut().filter_map(Queue::watch));
        }
        arrivals
    }

    /// Returns the outboxes for the actors of a node, each with the actor's name.
    pub(crate) fn of_node(&self, node: &NodeAddr) -> Vec<(Text, Arc<Outbox>)> {
        let boxes = self.lock();
        if boxes.0.is_empty() {
            return Vec::new();
        }
        let first = Key::of_node(node, Text::default());
        let of_node = boxes.0.range(&first..).take_while(|(key, _)| key.port == first.port && key.place == first.place);
        of_node.map(|(key, outbox)| (key.actor.clone(), outbox.clone())).collect()
    }

    /// Returns the places of the streams to an actor's node whose first messages have no answer yet.
    pub(crate) fn starts(&self, actor: &Key) -> Arc<Limiter> {
        let node = Key { port: actor.port, place: actor.place.clone(), actor: Text::default() };
        let mut starts = self.starts.lock().unwrap_or_else(PoisonError::into_inner);
        if !starts.contains_key(&node) {
            starts.retain(|_, places| Arc::strong_count(places) > 1);
        }
        starts.entry(node).or_insert_with(|| Arc::new(Limiter::new(MAX_STARTS))).clone()
    }

    /// Returns the most calls of the node's thread that are under way to one actor, and the most that wait for one.
    pub(crate) fn fullest(&self) -> (usize, usize) {
        let held = |outbox: &Arc<Outbox>| outbox.with(OF_NODE, |queue| (queue.under_way.held(), queue.waiting.held()));
        self.lock().0.values().map(held).fold((0, 0), |most, held| (most.0.max(held.0), most.1.max(held.1)))
    }
}
