//! [`StreamTask`]: keeps the stream from one thread to one peer flowing, for as long as a queue has something for it.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Position},
    envelope::read_answer,
    identity::Gid,
    link::Lane,
    packed::{Packed, read_result},
    stream::{Place, PostAnswer, PostWriter},
    window::{BatchSize, Fate, SendWindow},
};
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesOrdered};
use tokio::time::{Sleep, sleep_until};

use super::{
    plain::PlainSender,
    serving::{Added, PartEnd, Serving},
    turns::Turns,
    way::{PATIENCE, RETRY_PAUSE, Way},
};
use crate::{
    platform::transport::Typed,
    runtime::{backoff::Backoff, task::spawn},
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{OpenStream, QueueRef, SentPost, SizeClass, StreamList, Stuck},
    },
};

/// The pauses while the peer does not answer.
const SILENCE_BACKOFF: Backoff = Backoff::new(RETRY_PAUSE, Duration::from_secs(1));

/// The pauses while the link has yet to take a message. A guess.
const CONGESTION_BACKOFF: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(32));

/// How long letters gather before a post that is not full leaves, while very many posts are under way: the shortest time of a timer.
const GATHERING_TIME: Duration = Duration::from_millis(1);

/// How often the task looks whether the stream is stuck.
const LAG_INTERVAL: Duration = Duration::from_millis(50);

/// The number of a post, or `None` for an opening, and its answer.
type Answered = (Option<u64>, Result<PostAnswer, CallError>);

/// The task of a stream. It goes on on the node's thread if its own one ends.
pub(super) struct StreamTask {
    /// `None` once it is done.
    flow: Option<Box<Flow>>,
    is_on_node: bool,
    timer: Option<Pin<Box<Sleep>>>,
    /// When that timer ends.
    wakes_at: Option<Duration>,
}

/// What the task has.
struct Flow {
    wiring: Arc<NodeWiring>,
    list: Arc<StreamList>,
    is_here: bool,
    lane: Lane,
    stream: Option<OpenStream>,
    turns: Turns,
    answers: FuturesOrdered<BoxFuture<'static, Answered>>,
    /// The first failure among the requests under way. Nothing leaves until all of them have ended.
    setback: Option<CallError>,
    /// Nothing leaves before this time, either.
    resumes_at: Duration,
    silence: Backoff,
    /// Since when the stream has waited for an answer.
    heard_at: Duration,
    /// `None` until the link has had one turn to take a message.
    congestion: Option<Backoff>,
    /// When a post that is not full may next leave a crowded window.
    gathered_at: Duration,
    lag_check_at: Duration,
    stuck: Option<Stuck>,
}

/// What keeps a stream from sending a post.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hindrance {
    NothingListed,
    Answers,
    Link,
    Until(Duration),
}

impl StreamTask {
    pub(super) fn start(wiring: &Arc<NodeWiring>, list: Arc<StreamList>) {
        let now = wiring.time.now();
        let flow = Flow {
            wiring: wiring.clone(),
            is_here: list.node.is_same_node(&wiring.me),
            lane: Lane::of(if list.class == SizeClass::Short { "comm/post" } else { "comm/long" }),
            stream: list.take_stream(),
            list,
            turns: Turns::default(),
            answers: FuturesOrdered::new(),
            setback: None,
            resumes_at: Duration::ZERO,
            silence: SILENCE_BACKOFF,
            heard_at: now,
            congestion: None,
            gathered_at: Duration::ZERO,
            lag_check_at: now + LAG_INTERVAL,
            stuck: None,
        };
        // a thread or a node that has ended drops the task
        match flow.list.thread.clone() {
            Some(thread) => drop(thread.arbiter.spawn(StreamTask::new(Box::new(flow)))),
            None => StreamTask::start_on_node(Box::new(flow)),
        }
    }

    fn new(flow: Box<Flow>) -> StreamTask {
        StreamTask { flow: Some(flow), is_on_node: false, timer: None, wakes_at: None }
    }

    fn start_on_node(flow: Box<Flow>) {
        let wiring = flow.wiring.clone();
        let mut task = StreamTask::new(flow);
        task.is_on_node = true;
        let _ = wiring.post(Box::pin(task));
    }
}

impl Future for StreamTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<()> {
        let StreamTask { flow: slot, timer, wakes_at, .. } = self.get_mut();
        let Some(flow) = slot else { return Poll::Ready(()) };
        let way = if flow.is_here { Way::Here } else { Way::to_peer(&flow.wiring, &flow.list) };
        if matches!(way, Way::None) {
            return Poll::Ready(());
        }
        let now = flow.wiring.time.now();
        while let Poll::Ready(Some((number, answer))) = flow.answers.poll_next_unpin(task) {
            flow.note_answer(&way, now, number, answer);
        }
        let requests = flow.answers.len();
        let hindrance = flow.work(&way, now);
        if flow.is_finished() && flow.list.end_task(&mut flow.stream) {
            *slot = None;
            return Poll::Ready(());
        }
        let due = flow.next_look(now, hindrance);
        let is_asleep = flow.list.sleep(task, hindrance == Hindrance::NothingListed);
        // a new request has to be polled, and a link needs a turn to take it
        if !is_asleep || flow.answers.len() > requests || due == Some(now) {
            task.waker().wake_by_ref();
            return Poll::Pending;
        }
        if let Some(due) = due {
            if wakes_at.is_none_or(|planned| planned > due || planned <= now) {
                *wakes_at = Some(due);
                *timer = Some(Box::pin(sleep_until(flow.wiring.time.clock.after(due.saturating_sub(now)))));
            }
            if timer.as_mut().is_some_and(|timer| timer.poll_unpin(task).is_ready()) {
                *wakes_at = None;
                task.waker().wake_by_ref();
            }
        }
        Poll::Pending
    }
}

impl Drop for StreamTask {
    fn drop(&mut self) {
        let Some(mut flow) = self.flow.take() else { return };
        flow.answers = FuturesOrdered::new();
        flow.setback = None;
        if !self.is_on_node {
            if let Some(stream) = &mut flow.stream {
                stream.window.go_back();
            }
            return StreamTask::start_on_node(flow);
        }
        // the node has ended, and drops the messages that are left
        let posts = flow.stream.take().into_iter().flat_map(|stream| stream.window.into_batches());
        let mut queues = Vec::from_iter(posts.flat_map(|(_, post, _)| post.parts));
        loop {
            flow.turns.take_listed(&flow.list);
            queues.extend(flow.turns.take_all());
            if flow.list.end_task(&mut None) {
                break;
            }
        }
        for queue in queues {
            queue.outbox.clear();
        }
    }
}

/// Sending.
impl Flow {
    fn is_finished(&self) -> bool {
        let has_posts = self.stream.as_ref().is_some_and(|stream| !stream.window.is_empty());
        self.turns.is_empty() && self.answers.is_empty() && !has_posts
    }

    fn id(&self) -> Option<u32> {
        self.stream.as_ref().map(|stream| stream.id)
    }

    /// Sends all that can leave, and returns what keeps the next post back.
    fn work(&mut self, way: &Way, now: Duration) -> Hindrance {
        if self.answers.is_empty()
            && let Some(why) = self.setback.take()
        {
            self.recover(way, now, &why);
        }
        let wiring = self.wiring.clone();
        let list = self.list.clone();
        let serving = Serving { wiring: &wiring, list: &list, way, now, stream: self.id() };
        while let Some(queue) = self.turns.due_probe(now) {
            serving.wake(&queue);
        }
        if now >= self.lag_check_at {
            self.look_at_lag(&serving);
        }
        self.turns.retry();
        loop {
            self.turns.take_listed(&list);
            if !self.turns.calling.is_empty() {
                let position = self.position_for_calls(way, now);
                for queue in std::mem::take(&mut self.turns.calling) {
                    if serving.send_calls(&queue, position) {
                        self.turns.following.push(queue);
                    }
                }
                continue;
            }
            if let Err(hindrance) = self.send_post(&serving) {
                return hindrance;
            }
        }
    }

    /// Returns the position of the next post, and of a call that follows the last one.
    fn position(&mut self, way: &Way) -> Option<Position> {
        let OpenStream { id, window, unconfirmed } = self.stream.as_mut()?;
        unconfirmed.retain(|(_, lane)| way.is_congested(&self.list.node, *lane));
        let confirmed = unconfirmed.first().map_or(window.first_unacknowledged(), |(post, _)| *post);
        Some(Position { stream: *id, number: window.end(), confirmed })
    }

    /// Returns that position, if a call that leaves now arrives after the last post.
    fn position_for_calls(&mut self, way: &Way, now: Duration) -> Option<Position> {
        let has_left = self.setback.is_none()
            && now >= self.resumes_at
            && !self.stream.as_ref()?.window.has_unsent()
            && !way.is_congested(&self.list.node, self.lane);
        if has_left && way.keeps_order(&self.list.node) { self.position(way) } else { None }
    }

    fn send_post(&mut self, serving: &Serving<'_>) -> Result<(), Hindrance> {
        let Serving { way, now, .. } = *serving;
        let has_unsent = self.stream.as_ref().is_some_and(|stream| stream.window.has_unsent());
        match &self.stream {
            _ if !has_unsent && !self.turns.has_parts() => return Err(Hindrance::NothingListed),
            _ if self.setback.is_some() => return Err(Hindrance::Answers),
            _ if now < self.resumes_at => return Err(Hindrance::Until(self.resumes_at)),
            None => {
                if self.answers.is_empty() {
                    self.request(way, None, PostWriter::opening());
                }
                return Err(Hindrance::Answers);
            }
            Some(stream) if !stream.window.has_room_for(now, BatchSize::Full) => return Err(Hindrance::Answers),
            Some(stream) if !stream.window.has_room(now) && now < self.gathered_at => {
                return Err(Hindrance::Until(self.gathered_at));
            }
            // letters stay in their queues until the link can take them, so that those of an idle actor can go first
            Some(_) if way.is_congested(&self.list.node, self.lane) => return Err(Hindrance::Link),
            Some(_) => {}
        }
        let post = if has_unsent { None } else { self.fill(serving) };
        let sent = self.stream.as_mut().and_then(|stream| stream.window.send(now, BatchSize::Full, || post));
        if let Some((number, post)) = sent {
            let message = post.message.clone();
            self.request(way, Some(number), message);
            self.congestion = None;
        }
        Ok(())
    }

    /// Gives the queues their turns until a post is full. Returns the post and its weight, unless it is empty.
    fn fill(&mut self, serving: &Serving<'_>) -> Option<(SentPost, usize)> {
        let mut post = PostWriter::new(self.position(serving.way)?);
        let mut parts = Vec::new();
        let mut is_full = false;
        self.turns.begin_post();
        while !is_full && let Some(queue) = self.turns.next_part() {
            let added = serving.add_part(&queue, &mut post);
            is_full = post.is_full() || added == Added::PostIsFull;
            match added {
                Added::Part => parts.push(queue),
                Added::Nothing => {}
                Added::PostIsFull => self.turns.keep_turn(queue),
                Added::BehindCall => self.turns.deferred.push(queue),
            }
        }
        if parts.is_empty() {
            return None;
        }
        self.gathered_at = if is_full { Duration::ZERO } else { serving.now + GATHERING_TIME };
        let weight = post.weight();
        Some((SentPost { message: post.finish(), parts }, weight))
    }

    fn request(&mut self, way: &Way, number: Option<u64>, message: Packed) {
        let call = Call::new(Gid::local(), "comm", "post", Vec::new());
        let answer = way.exchange(&self.wiring, &self.list, Typed { call, message, lane: self.lane });
        let read = |answer| read_answer(&read_result::<String>(answer)?);
        self.answers.push_back(Box::pin(answer.map(move |answer| (number, read(answer)))));
    }

    /// Returns when the task has to look again without an answer or a new queue.
    fn next_look(&mut self, now: Duration, hindrance: Hindrance) -> Option<Duration> {
        let waits_for_link =
            hindrance == Hindrance::Link || !self.turns.deferred.is_empty() || !self.turns.following.is_empty();
        let for_link = match &mut self.congestion {
            congestion if !waits_for_link => {
                *congestion = None;
                None
            }
            Some(backoff) => Some(now + backoff.pause()),
            congestion @ None => {
                *congestion = Some(CONGESTION_BACKOFF);
                Some(now)
            }
        };
        let for_post = if let Hindrance::Until(due) = hindrance { Some(due) } else { None };
        let for_lag = if self.answers.is_empty() && for_post.is_none() { None } else { Some(self.lag_check_at) };
        [for_link, for_post, for_lag, self.turns.next_probe()].into_iter().flatten().min()
    }

    /// Notes whether the peer has been silent for longer than its path explains.
    fn look_at_lag(&mut self, serving: &Serving<'_>) {
        let now = serving.now;
        self.lag_check_at = now + LAG_INTERVAL;
        let lag = match &self.stream {
            Some(stream) => stream.window.lag(now),
            None if self.turns.has_parts() => now.saturating_sub(self.heard_at),
            None => Duration::ZERO,
        };
        if !serving.is_stuck(lag) {
            self.stuck = None;
            return;
        }
        let stuck = self.stuck.get_or_insert_with(|| self.wiring.traffic.outboxes.stuck.entry(self.list.key.clone()));
        if stuck.note(now, lag) {
            self.turns.take_listed(&self.list);
            let posts = self.stream.iter().flat_map(|stream| stream.window.batches());
            for QueueRef { outbox, index } in posts.flat_map(|post| &post.parts).chain(self.turns.waiting_for_parts()) {
                if let Some(queue) = outbox.lock().queues.get_mut(*index) {
                    queue.release_impatient();
                }
            }
        }
    }
}

/// Answers and failures.
impl Flow {
    fn note_answer(&mut self, way: &Way, now: Duration, number: Option<u64>, answer: Result<PostAnswer, CallError>) {
        let PostAnswer { stream: id, mut update, receipts } = match answer {
            Ok(answer) if self.setback.is_none() => answer,
            // receipts count only in their order, so a post behind one that has failed is repeated
            answer => {
                let fate = match &answer {
                    Err(why) if why.performed() == Performed::No => Fate::Undelivered,
                    _ => Fate::Unknown,
                };
                if let (Some(stream), Some(number)) = (&mut self.stream, number) {
                    stream.window.failed(number, fate);
                }
                self.setback = self.setback.take().or(answer.err());
                return;
            }
        };
        self.heard_at = now;
        self.silence = SILENCE_BACKOFF;
        if !way.keeps_order(&self.list.node) {
            update = update.without_credit();
        }
        let (Some(stream), Some(number)) = (&mut self.stream, number) else {
            let window = SendWindow::with_credit(now, update.credit);
            self.stream = Some(OpenStream { id, window, unconfirmed: Vec::new() });
            return;
        };
        update.next = number + 1;
        let posts = stream.window.answered(now, update);
        let serving = Serving { wiring: &self.wiring, list: &self.list, way, now, stream: Some(stream.id) };
        let mut receipts = receipts.into_iter().peekable();
        for (part, queue) in (0..=u8::MAX).zip(posts.into_iter().flat_map(|post| post.parts)) {
            let receipt = receipts.next_if(|receipt| receipt.part == part);
            if receipt.as_ref().is_some_and(|receipt| receipt.refusal.is_some()) {
                stream.unconfirmed.push((number, lane_of(&queue)));
            }
            let place = Place { post: number, part };
            if let Some(due) = serving.end_part(&queue, place, PartEnd::Answered(receipt), self.turns.probes()) {
                self.turns.plan_probe(due, queue);
            }
        }
    }

    /// Decides how the stream goes on after a request has failed, and all others have ended.
    fn recover(&mut self, way: &Way, now: Duration, why: &CallError) {
        let is_refused = why.is_answer() || why.kind == ErrorKind::Unauthorized;
        match why.kind {
            ErrorKind::Stale if self.stream.is_some() => return self.end_stream(way, now, why, Sequel::NextStream),
            ErrorKind::Busy => {
                self.heard_at = now;
                self.silence = SILENCE_BACKOFF;
            }
            _ if why.lacks_method() => {
                self.end_stream(way, now, why, Sequel::NextStream);
                self.turns.take_listed(&self.list);
                for queue in self.turns.take_parts() {
                    spawn(PlainSender { wiring: self.wiring.clone(), list: self.list.clone(), queue }.run());
                }
                return;
            }
            ErrorKind::BadCall if self.void_first_post(way, now, why) => return,
            _ if is_refused || why.is_refusal() || now.saturating_sub(self.heard_at) >= PATIENCE => {
                return self.end_stream(way, now, why, Sequel::GiveUp);
            }
            _ => {}
        }
        self.resumes_at = now + self.silence.pause();
    }

    /// Gives up the letters of a post that is too long for its receiver. An empty post takes its number. Returns false if it is empty.
    fn void_first_post(&mut self, way: &Way, now: Duration, why: &CallError) -> bool {
        let Some(mut position) = self.position(way) else { return false };
        let Some(OpenStream { id, window, .. }) = &mut self.stream else { return false };
        position.number = window.first_unacknowledged();
        let Some(post) = window.first_mut().filter(|post| !post.parts.is_empty()) else { return false };
        let void = SentPost { message: PostWriter::new(position).finish(), parts: Vec::new() };
        let serving = Serving { wiring: &self.wiring, list: &self.list, way, now, stream: Some(*id) };
        for (part, queue) in (0..=u8::MAX).zip(std::mem::replace(post, void).parts) {
            let place = Place { post: position.number, part };
            if let Some(due) = serving.end_part(&queue, place, PartEnd::Refused(why), self.turns.probes()) {
                self.turns.plan_probe(due, queue);
            }
        }
        true
    }

    /// Ends the stream, and reports the letters that may have arrived.
    fn end_stream(&mut self, way: &Way, now: Duration, why: &CallError, sequel: Sequel) {
        let unknown = match why.kind {
            _ if why.performed() == Performed::Unknown => why.clone(),
            ErrorKind::Stale => {
                CallError::new(ErrorKind::Interrupted, "the node was restarted while the message was under way")
            }
            _ => {
                CallError::new(ErrorKind::Interrupted, format!("the message was under way, and then: {}", why.message))
            }
        };
        let id = self.id();
        let serving = Serving { wiring: &self.wiring, list: &self.list, way, now, stream: id };
        let mut queues = Vec::new();
        for (number, post, fate) in self.stream.take().into_iter().flat_map(|stream| stream.window.into_batches()) {
            for (part, queue) in (0..=u8::MAX).zip(post.parts) {
                let end = match (fate, sequel) {
                    (Fate::Unknown, _) => PartEnd::Unknown(&unknown),
                    (Fate::Undelivered, Sequel::NextStream) => PartEnd::Undelivered,
                    (Fate::Undelivered, Sequel::GiveUp) => PartEnd::Refused(why),
                };
                serving.end_part(&queue, Place { post: number, part }, end, self.turns.probes());
                queues.push(queue);
            }
        }
        queues.extend(std::iter::from_fn(|| self.turns.due_probe(Duration::MAX)));
        self.turns.take_listed(&self.list);
        for queue in queues.iter().chain(self.turns.waiting_for_parts()) {
            serving.note_end(queue, &unknown);
        }
        if sequel == Sequel::GiveUp {
            self.turns.take_listed(&self.list);
            for queue in self.turns.take_parts() {
                serving.give_up(&queue, why);
            }
        }
        self.stuck = None;
        self.heard_at = now;
        self.silence = SILENCE_BACKOFF;
    }
}

/// What becomes of the letters that the receiver of a stream does not have when that ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sequel {
    NextStream,
    GiveUp,
}

fn lane_of(QueueRef { outbox, index }: &QueueRef) -> Lane {
    outbox.lock().instance_of(*index).map_or_else(|| Lane::of(&outbox.actor), |instance| instance.lane)
}
