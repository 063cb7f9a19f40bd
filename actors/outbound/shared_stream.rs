//! The one-way messages to all unnamed actors of one peer, in [one stream](chinwag_protocol::link::shared) with one task.
//!
//! ```text
//! do_send -> the actor's outbox -> the peer's list of outboxes -> a post for many actors -> the link
//! ```
//!
//! The outboxes take turns, and their letters stay in them until the link can take a post. Those with a backlog have only a share of each
//! post, so a message to an idle actor passes what others have queued.

use std::{collections::VecDeque, pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallContext, CallError},
    link::{
        posts::{Causes, Post},
        shared::{MAX_PARTS, MAX_SHARED_BYTES, Position, SharedPost, Verdict},
    },
    packed::Packed,
    sync::Mutex,
    value::Text,
    window::{BatchSize, SendWindow, Ticket},
};
use tokio::time::timeout;

use super::{
    following::Following,
    lag::Lag,
    own_stream::give_up,
    posting::{FlowEnd, Mailbag, Next, Posting, call_for, is_node_gone},
    pump::{Pump, RAREST_CHECK, TargetOutbox, await_answer, send_now},
};
use crate::{
    platform::transport::Typed,
    runtime::errors::has_stopped,
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{
            NODE_QUEUE, Outbox, Outgoing, PartSize, Queue, SharedBatch, SharedQueue, SharedTurn, Stream, Target,
            bytes_of,
        },
    },
};

/// The bytes of a post from which on outboxes with a backlog wait for a later one.
const BACKLOG_SHARE: usize = MAX_SHARED_BYTES / 2;

/// What an outbox has added to a post, and its next turn.
enum Added {
    Part(PartSize, SharedTurn),
    Nothing(SharedTurn),
    /// Its first letters do not fit, so it keeps its turn.
    PostIsFull,
}

/// Lets an outbox wait for its turn in the shared stream of its actor's node, from any thread.
pub(super) fn list((wiring, target, outbox): TargetOutbox<'_>) {
    let needs_task =
        wiring.traffic.outboxes.shared.with(&target.key.of_its_node(), |shared| shared.list(outbox.clone()));
    if needs_task {
        let peer = Arc::new(Target::new(target.node.clone(), Text::default()));
        let stream = SharedStream { wiring: wiring.clone(), peer, in_flight: Mutex::default(), is_done: false };
        // a node that has ended drops the task
        let _ = wiring.post(Box::pin(stream.run()));
    }
}

/// The task that empties the outboxes in the list of one peer.
struct SharedStream {
    wiring: Arc<NodeWiring>,
    /// Stands for all unnamed actors of the peer. Their posts and followers take its lane.
    peer: Arc<Target>,
    /// Only this task takes the lock.
    in_flight: Mutex<InFlight>,
    is_done: bool,
}

#[derive(Default)]
struct InFlight {
    stream: Option<Stream<SharedBatch>>,
    /// The listed outboxes whose next message is a call. It leaves behind the last post.
    calling: VecDeque<Arc<Outbox>>,
}

impl SharedStream {
    async fn run(mut self) {
        self.in_flight.lock().stream = self.with_list(|shared| shared.stream.take());
        while !self.is_done {
            self.send().await;
            let mut in_flight = self.in_flight.lock();
            let is_done = self.with_list(|shared| {
                shared.listed.extend(in_flight.calling.drain(..));
                if !shared.listed.is_empty() {
                    return false;
                }
                shared.stream = in_flight.stream.take();
                shared.end_pump().is_empty()
            });
            drop(in_flight);
            self.is_done = is_done;
        }
    }

    /// Sends until nothing is under way, and meanwhile reports if that takes long.
    async fn send(&self) {
        let SharedStream { wiring, peer, .. } = self;
        let transport = || wiring.shortcuts.transport.get();
        let exchange = |call, message| {
            let (replier, answer) = await_answer(wiring, peer);
            send_now(wiring, transport(), peer, Typed { call, message, lane: peer.lane }, replier);
            answer
        };
        let keeps_order =
            || peer.is_of(&wiring.me) || transport().is_some_and(|transport| transport.is_linked(&peer.node));
        let posting = Posting { time: &wiring.time, bag: self, exchange, keeps_order };
        let mut sending = pin!(posting.send(None));
        let mut lag = Lag::new(wiring, peer, NODE_QUEUE);
        loop {
            match timeout(RAREST_CHECK, &mut sending).await {
                Ok(FlowEnd::Done) => return,
                Ok(FlowEnd::Unsupported) => return self.release_listed(),
                Err(_) => drop(lag.look(0, self.with_stream(|stream| stream.window.lag(wiring.time.now())))),
            }
        }
    }

    fn with_list<T>(&self, work: impl FnOnce(&mut SharedQueue) -> T) -> T {
        self.wiring.traffic.outboxes.shared.with(&self.peer.key, work)
    }

    /// Takes all outboxes that wait for a turn.
    fn take_listed(&self) -> Vec<Arc<Outbox>> {
        let mut listed = Vec::from(std::mem::take(&mut self.in_flight.lock().calling));
        self.with_list(|shared| listed.extend(shared.listed.drain(..)));
        listed
    }

    fn target_of(&self, outbox: &Outbox) -> Target {
        Target::new(self.peer.node.clone(), outbox.actor.clone())
    }

    /// Lists an outbox again if it has a further turn, or starts its own task.
    fn go_on(&self, outbox: Arc<Outbox>, turn: SharedTurn) {
        match turn {
            SharedTurn::Part | SharedTurn::Call => drop(self.with_list(|shared| shared.list(outbox))),
            SharedTurn::Nothing => {}
            SharedTurn::OwnTask => {
                Pump::start((&self.wiring, &Arc::new(self.target_of(&outbox)), &outbox), NODE_QUEUE, None)
            }
        }
    }

    /// Leaves each outbox to a task of its own, which sends its letters as calls to a node that takes no posts.
    fn release_listed(&self) {
        for outbox in self.take_listed() {
            let turn = outbox.with(NODE_QUEUE, Queue::end_sharing);
            self.go_on(outbox, turn);
        }
    }

    /// Gives the listed outboxes their turns until a post is full. Returns `None` if it is empty. Otherwise it returns the post,
    /// how many sequence numbers it takes, which is always one, and its bytes.
    fn fill(&self, calling: &mut VecDeque<Arc<Outbox>>, now: Duration) -> Option<(SharedBatch, u64, usize)> {
        let mut turns =
            self.with_list(|shared| VecDeque::from_iter(shared.listed.drain(..shared.listed.len().min(MAX_PARTS))));
        let mut batch = SharedBatch::default();
        batch.parts.reserve_exact(turns.len());
        batch.letters.reserve_exact(turns.len());
        let mut count = 0;
        let mut bytes = 0;
        let mut backlog_bytes = 0;
        let mut passed_over = Vec::new();
        let mut served = Vec::new();
        while bytes - backlog_bytes < MAX_SHARED_BYTES
            && let Some(outbox) = turns.pop_front()
        {
            let has_backlog = outbox.with(NODE_QUEUE, |queue| queue.has_backlog());
            if has_backlog && backlog_bytes >= BACKLOG_SHARE {
                passed_over.push(outbox);
                continue;
            }
            let added = outbox.with(NODE_QUEUE, |queue| match queue.shared_turn(now) {
                SharedTurn::Part => match queue.take_part(&mut batch.letters, count) {
                    Some(part) => Added::Part(part, queue.shared_turn(now)),
                    None => Added::PostIsFull,
                },
                turn => Added::Nothing(turn),
            });
            let turn = match added {
                Added::Part(part, turn) => {
                    count += part.letters;
                    let length = outbox.actor.len() + bytes_of(&batch.letters[batch.letters.len() - part.runs..]);
                    bytes += length;
                    if has_backlog {
                        backlog_bytes += length;
                    }
                    batch.parts.push((outbox.clone(), part));
                    turn
                }
                Added::Nothing(turn) => turn,
                Added::PostIsFull => {
                    turns.push_front(outbox);
                    break;
                }
            };
            match turn {
                SharedTurn::Call => calling.push_back(outbox),
                SharedTurn::Part => served.push(outbox),
                turn => self.go_on(outbox, turn),
            }
        }
        self.with_list(|shared| {
            for outbox in turns.into_iter().rev() {
                shared.listed.push_front(outbox);
            }
            shared.listed.extend(passed_over.into_iter().chain(served));
        });
        if batch.parts.is_empty() { None } else { Some((batch, 1, bytes)) }
    }

    /// Sends the next call behind the last post.
    fn follow(
        &self,
        calling: &mut VecDeque<Arc<Outbox>>,
        stream: &mut Stream<SharedBatch>,
        now: Duration,
    ) -> Option<Next> {
        while let Some(outbox) = calling.pop_front() {
            let (call, turn) = outbox.with(NODE_QUEUE, |queue| {
                let call = if queue.shared_turn(now) == SharedTurn::Call { queue.take_follower() } else { None };
                (call, queue.shared_turn(now))
            });
            if turn == SharedTurn::Call {
                calling.push_front(outbox.clone())
            } else {
                self.go_on(outbox.clone(), turn)
            }
            // a queue has a call to send only while one of its parts is under way
            if let Some(call) = call
                && let Some((batch, first)) = stream.window.last_mut()
            {
                let (follower, following, call, post) = Following::new(call, stream.id, first, self.wiring.time.clock);
                batch.followers.push((outbox, follower));
                return Some(Next::Follow(following, call, post));
            }
        }
        None
    }

    /// Returns what the stream waits for while no post can leave.
    fn wait(&self, window: &SendWindow<SharedBatch>, now: Duration) -> Next {
        if !window.has_room_for(now, BatchSize::Full) {
            return Next::Wait(None);
        }
        // the window can have room for a full post although it has none for a smaller one
        let count = if window.has_room(now) { 1 } else { MAX_PARTS };
        Next::Wait(Some(self.with_list(|shared| shared.arrival_of(count))))
    }

    /// Notes that a part is no longer under way, and lets its outbox go on.
    fn settle(&self, outbox: Arc<Outbox>, part: PartSize, undelivered: Option<Vec<Outgoing>>, now: Duration) {
        let turn = outbox.with(NODE_QUEUE, |queue| {
            let is_listed = queue.settle_part(part, undelivered);
            if is_listed { SharedTurn::Nothing } else { queue.shared_turn(now) }
        });
        self.go_on(outbox, turn);
    }

    /// Closes the addresses of an actor that has ended, and gives up the letters that it has refused and those that wait.
    fn note_end(&self, outbox: &Outbox, mut refused: Vec<Outgoing>) {
        outbox.closing.close();
        refused.extend(outbox.with(NODE_QUEUE, Queue::take_all_letters));
        give_up(&self.wiring, &self.target_of(outbox), outbox, refused, &has_stopped(&outbox.actor));
    }
}

impl Mailbag for SharedStream {
    type Batch = SharedBatch;

    const NEEDS_EACH_ANSWER: bool = true;

    fn is_one_of_many(&self) -> bool {
        false
    }

    fn with_stream<T>(&self, work: impl FnOnce(&mut Stream<SharedBatch>) -> T) -> Option<T> {
        self.in_flight.lock().stream.as_mut().map(work)
    }

    fn take_stream(&self) -> Option<Stream<SharedBatch>> {
        self.in_flight.lock().stream.take()
    }

    fn opening(&self) -> Option<(Post, CallContext)> {
        if self.in_flight.lock().stream.is_some() {
            return None;
        }
        Some((Post::opening(Text::default()), CallContext::default()))
    }

    fn note_opened(&self, stream: Stream<SharedBatch>) {
        self.in_flight.lock().stream = Some(stream);
    }

    fn next(&self) -> Next {
        let InFlight { stream: Some(stream), calling } = &mut *self.in_flight.lock() else { return Next::Wait(None) };
        let now = self.wiring.time.now();
        loop {
            if stream.window.has_room(now)
                && !stream.window.has_unsent()
                && let Some(follow) = self.follow(calling, stream, now)
            {
                return follow;
            }
            let listed = self.with_list(|shared| shared.listed.len());
            let size = if listed >= MAX_PARTS { BatchSize::Full } else { BatchSize::Any };
            if !stream.window.has_room_for(now, size) || (listed == 0 && !stream.window.has_unsent()) {
                return self.wait(&stream.window, now);
            }
            let transport = self.wiring.shortcuts.transport.get();
            if transport.is_some_and(|transport| transport.is_congested(&self.peer.node, self.peer.lane)) {
                return Next::WaitForLink;
            }
            let confirmed = stream.window.first_unacknowledged();
            if let Some((ticket, batch)) = stream.window.send(now, size, || self.fill(calling, now)) {
                return Next::Send(ticket, call_for(CallContext::default()), pack(stream.id, ticket, confirmed, batch));
            }
        }
    }

    fn note_acknowledged(&self, batches: Vec<SharedBatch>, Verdict { ended, behind }: Verdict) {
        let now = self.wiring.time.now();
        for SharedBatch { parts, letters, .. } in batches {
            let mut letters = letters.into_iter();
            for (index, (outbox, part)) in (0..=u8::MAX).zip(parts) {
                let of_part = letters.by_ref().take(part.runs);
                if ended.contains(&index) {
                    self.note_end(&outbox, of_part.collect());
                } else {
                    of_part.for_each(drop);
                }
                if behind.contains(&index) {
                    outbox.with(NODE_QUEUE, |queue| queue.keep_alone(now));
                }
                self.settle(outbox, part, None, now);
            }
        }
    }

    fn report(&self, batch: &mut SharedBatch, why: &CallError) {
        let now = self.wiring.time.now();
        let mut letters = std::mem::take(&mut batch.letters).into_iter();
        for (outbox, part) in std::mem::take(&mut batch.parts) {
            let lost = Vec::from_iter(letters.by_ref().take(part.runs));
            give_up(&self.wiring, &self.target_of(&outbox), &outbox, lost, why);
            self.settle(outbox, part, None, now);
        }
    }

    fn put_back(&self, batches: Vec<SharedBatch>) {
        let now = self.wiring.time.now();
        for SharedBatch { parts, mut letters, followers } in batches.into_iter().rev() {
            for (outbox, follower) in followers.into_iter().rev() {
                // a task of the queue has waited since the call came, and has yet to run
                outbox.with(NODE_QUEUE, |queue| queue.put_call_back(&follower));
            }
            for (outbox, part) in parts.into_iter().rev() {
                let undelivered = letters.split_off(letters.len() - part.runs);
                self.settle(outbox, part, Some(undelivered), now);
            }
        }
    }

    /// Reports all letters as lost if their node is gone, or opens no stream.
    fn give_up(&self, why: &CallError, had_stream: bool) {
        if had_stream && !is_node_gone(why) {
            return;
        }
        for outbox in self.take_listed() {
            let (lost, turn) = outbox.with(NODE_QUEUE, |queue| (queue.take_all_letters(), queue.end_sharing()));
            give_up(&self.wiring, &self.target_of(&outbox), &outbox, lost, why);
            self.go_on(outbox, turn);
        }
    }
}

impl Drop for SharedStream {
    /// The node has ended, and drops the messages that are left.
    fn drop(&mut self) {
        if self.is_done {
            return;
        }
        let batches = self.take_stream().into_iter().flat_map(|stream| stream.window.into_batches());
        let under_way = batches.flat_map(|(batch, _)| batch.parts).map(|(outbox, _)| outbox);
        for outbox in under_way.chain(self.take_listed()).chain(self.with_list(SharedQueue::end_pump)) {
            drop(outbox.with(NODE_QUEUE, Queue::end_pump));
        }
    }
}

/// Returns a batch as the message of a call.
fn pack(stream: u32, ticket: Ticket, confirmed: u64, batch: &SharedBatch) -> Packed {
    let contexts =
        batch.letters.iter().flat_map(|outgoing| std::iter::repeat_n(&outgoing.context, outgoing.letters.count()));
    let mut letters = &batch.letters[..];
    let parts = batch.parts.iter().map(|(outbox, part)| {
        let of_part;
        (of_part, letters) = letters.split_at(part.runs);
        (outbox.actor.as_str(), of_part.iter().map(|outgoing| &outgoing.letters))
    });
    SharedPost::pack(Position { stream, number: ticket.first(), confirmed }, &Causes::of(contexts), parts)
}
