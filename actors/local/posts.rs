//! `comm.post` and `comm.follow`: take the one-way messages of other nodes, and the calls behind them.
//! [`posts`](chinwag_protocol::link::posts) describes the exchange.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ops::RangeInclusive,
    rc::Rc,
    time::Duration,
};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallContext, CallError, Client, DEFAULT_DEADLINE, ErrorKind},
    envelope::write_answer,
    identity::Gid,
    link::{
        posts::{Letter, Post, Streams},
        shared::{PostAnswer, Refusals, SharedPost, Verdict},
    },
    packed::Packed,
    release_if_empty,
    window::{ReceiveWindow, WindowUpdate},
};
use rand::RngExt as _;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use crate::{
    cluster::providers::is_unnamed,
    dispatch::{
        inbox::{Accepted, Inbox, ReturnPath},
        rights::check_rights,
    },
    limits::limiter::client_of,
    request::{Request, Response},
    runtime::errors::has_stopped,
    wiring::state::NodeState,
};

/// The time within which letters for an unnamed actor are answered. Their sender starts only so many streams until then. A guess.
const PROMPT_ANSWER: Duration = Duration::from_millis(100);

/// How much longer the answer to the last post of a burst waits for the rest of that burst to be passed on. What it does not acknowledge
/// takes up credit for a further round trip. A guess: less than a quick actor needs for a full window, so that none runs out of work.
const BURST_TIME: Duration = Duration::from_millis(10);

/// The most posts that are held until their actor makes progress. Further polls are refused as busy and come again, so that held posts
/// leave half of a link to other calls.
const MAX_HELD: usize = 4_096;

/// Receives one-way messages.
pub(super) struct Posts {
    state: Rc<NodeState>,
    inbox: Rc<Inbox>,
    streams: RefCell<Streams>,
    refusals: RefCell<Refusals>,
    /// The post of each stream that waits until further letters are with their actor. The next post takes its place.
    held_posts: RefCell<BTreeMap<u32, oneshot::Sender<()>>>,
    /// The calls that wait for the letters before them. Each has been admitted.
    followers: RefCell<BTreeMap<FollowerKey, WaitingFollower>>,
    arrivals: Cell<u64>,
}

/// Orders the calls that wait for letters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FollowerKey {
    stream: u32,
    /// How many letters of the stream come before the call.
    letters_before: u64,
    /// Counts up with each call that arrives.
    arrival: u64,
}

impl FollowerKey {
    /// Returns the keys of the calls that follow no more than `end` letters of a stream.
    fn up_to(stream: u32, end: u64) -> RangeInclusive<FollowerKey> {
        let first = FollowerKey { stream, letters_before: 0, arrival: 0 };
        let last = FollowerKey { stream, letters_before: end, arrival: u64::MAX };
        first..=last
    }
}

struct WaitingFollower {
    request: Request,
    message: Packed,
    begun: oneshot::Sender<Response<Packed>>,
}

/// Takes a follower back when its caller no longer waits.
struct Withdrawal {
    posts: Rc<Posts>,
    key: FollowerKey,
}

impl Drop for Withdrawal {
    fn drop(&mut self) {
        let mut followers = self.posts.followers.borrow_mut();
        followers.remove(&self.key);
        release_if_empty(&mut followers);
    }
}

/// A post of an open stream.
struct Arrived {
    stream: u32,
    origin: Client,
    /// When it is answered at the latest, so that the sender learns in time that this node lives.
    due: Instant,
}

impl Posts {
    pub(super) fn new(state: Rc<NodeState>, inbox: Rc<Inbox>) -> Posts {
        Posts {
            state,
            inbox,
            streams: Default::default(),
            refusals: Default::default(),
            held_posts: Default::default(),
            followers: Default::default(),
            arrivals: Default::default(),
        }
    }

    /// Takes the letters of a post, and answers with how far their stream has got.
    pub(super) async fn receive(self: Rc<Posts>, request: Request, blob: Option<Bytes>) -> Result<String, CallError> {
        let malformed = |_| CallError::argument("comm.post", 1, "letters", "they are malformed");
        let blob = blob.unwrap_or_default();
        let context = request.call.context;
        if SharedPost::is_in(&blob) {
            return self.receive_shared(SharedPost::read(&blob).map_err(malformed)?, context, blob.len()).await;
        }
        let post = Post::read(&blob).map_err(malformed)?;
        drop(blob);
        let origin = client_of(context.client(), &post.actor);
        let Some(stream) = post.stream else {
            // the incarnation is mixed in, so that a restarted process with the same random seed draws other ids
            let draw = || self.state.chance(|chance| chance.random::<u32>()) ^ self.state.incarnation as u32;
            let stream = self.streams.borrow_mut().open(draw);
            self.refusals.borrow_mut().confirm(stream, u64::MAX);
            return self.answer(stream, origin);
        };
        // a post without letters only asks how far the stream has got
        let is_poll = post.letters.is_empty();
        let needs_prompt_answer = !is_poll && is_unnamed(&post.actor);
        let mut patience = context.time_left / 2;
        if needs_prompt_answer {
            patience = patience.min(PROMPT_ANSWER);
        }
        let arrived = Arrived { stream, origin, due: self.state.clock.after(patience) };
        let end = post.first.saturating_add(post.letters.len() as u64);
        let window = self.window(stream)?;
        match window.taken() {
            _ if window.is_closed() => {}
            taken if post.first > taken => return Err(busy("earlier messages of this sender have not arrived")),
            taken if end > taken => self.take(&arrived, post, context).await?,
            _ => {}
        }
        let window = self.window(stream)?;
        if is_poll && self.held_posts.borrow().len() >= MAX_HELD && window.has_waiting() {
            return Err(busy("the messages of too many streams wait for their actors"));
        }
        // the answer waits until one further letter is with the actor
        if self.until_passed(&arrived, window.taken().min(window.passed() + 1)).await? {
            let due = arrived.due.min(self.state.clock.after(BURST_TIME));
            self.until_passed(&Arrived { due, ..arrived }, window.taken()).await?;
        }
        self.answer(stream, origin)
    }

    /// Takes a post of a shared stream whole, once the inbox has room, and answers without waiting for any actor.
    async fn receive_shared(
        &self,
        post: SharedPost,
        mut context: CallContext,
        bytes: usize,
    ) -> Result<String, CallError> {
        let position = post.position;
        let stream = position.stream;
        let origin = client_of(context.client(), "");
        let budgets = &self.state.budgets;
        if position.number > self.window(stream)?.taken() {
            return Err(busy("earlier messages of this sender have not arrived"));
        }
        let due = self.state.clock.after(context.time_left / 2);
        self.until_room(origin, due, || budgets.has_room_for_shared_post()).await?;
        let verdict = if position.number < self.window(stream)?.taken() {
            Verdict { ended: self.refusals.borrow().of(position), behind: Vec::new() }
        } else {
            context.time_left = DEFAULT_DEADLINE;
            let call = Call::new(Gid::local(), "actors", "post", Vec::new()).within(context);
            check_rights(&call)?;
            self.streams.borrow_mut().window(stream).ok_or_else(unknown_stream)?.take(position.number + 1);
            let verdict = self.inbox.take_shared(call, post);
            self.note_passed(stream, position.number + 1, bytes);
            let mut refusals = self.refusals.borrow_mut();
            refusals.confirm(stream, position.confirmed);
            if let Some(forgotten) = refusals.remember(position, &verdict.ended) {
                self.streams.borrow_mut().close(forgotten);
            }
            verdict
        };
        // the letters are taken even if their stream has just been closed
        let credit = self.update(stream, origin).map_or(0, |update| update.credit);
        let update = WindowUpdate { next: position.number + 1, credit, is_closed: false };
        Ok(write_answer(&PostAnswer { stream, update, verdict }))
    }

    /// Begins a call once the letters that it follows are with their actor.
    pub(super) fn follow(
        self: &Rc<Posts>,
        mut request: Request,
        blob: Option<Bytes>,
    ) -> Result<Response<Packed>, CallError> {
        let malformed = || CallError::argument("comm.follow", 1, "message", "it is malformed");
        let post =
            blob.and_then(|blob| Post::read(&blob).ok()).filter(|post| post.actor != "comm").ok_or_else(malformed)?;
        let (Some(stream), Ok([Letter { method, message }])) = (post.stream, <[Letter; 1]>::try_from(post.letters))
        else {
            return Err(malformed());
        };
        request.call.service = post.actor;
        request.call.method = method;
        let window = self.window(stream)?;
        if window.passed() >= post.first {
            return Ok(self.inbox.pipeline.clone().run_admitted(request, message));
        }
        if window.is_closed() {
            return Err(has_stopped(&request.call.service));
        }
        // the caller learns in time that the call was not run
        let due = self.state.clock.after(request.origin().time_for_a_call());
        let key = FollowerKey { stream, letters_before: post.first, arrival: self.arrivals.get() };
        self.arrivals.set(key.arrival + 1);
        let (begun, beginning) = oneshot::channel();
        self.followers.borrow_mut().insert(key, WaitingFollower { request, message, begun });
        let withdrawal = Withdrawal { posts: self.clone(), key };
        Ok(Response::Later(Box::pin(async move {
            let response = timeout_at(due, beginning).await.ok().and_then(Result::ok);
            drop(withdrawal);
            response
                .ok_or_else(|| busy("earlier messages left no room for this one within its deadline"))?
                .reply()
                .await
        })))
    }

    /// Begins the calls that follow no more than `end` letters of a stream.
    fn begin_followers(&self, stream: u32, end: u64) {
        let keys = Vec::from_iter(self.followers.borrow().range(FollowerKey::up_to(stream, end)).map(|(key, _)| *key));
        for key in keys {
            let follower = self.followers.borrow_mut().remove(&key);
            let Some(WaitingFollower { request, message, begun }) = follower else { continue };
            drop(begun.send(self.inbox.pipeline.clone().run_admitted(request, message).polled()));
        }
    }

    fn window(&self, stream: u32) -> Result<ReceiveWindow, CallError> {
        self.streams.borrow_mut().window(stream).copied().ok_or_else(unknown_stream)
    }

    fn answer(&self, stream: u32, origin: Client) -> Result<String, CallError> {
        let update = self.update(stream, origin)?;
        Ok(write_answer(&PostAnswer { stream, update, verdict: Verdict::default() }))
    }

    fn update(&self, stream: u32, origin: Client) -> Result<WindowUpdate, CallError> {
        Ok(self.window(stream)?.update(self.state.now(), self.state.budgets.message_bytes.room(origin)))
    }

    /// Waits until the inbox has room for a post, unless too many posts wait or this one is due before.
    async fn until_room(&self, origin: Client, due: Instant, has_room: impl Fn() -> bool) -> Result<(), CallError> {
        if has_room() {
            return Ok(());
        }
        let due = if self.state.admission.may_post_wait() { due } else { Instant::now() };
        let room = timeout_at(due, self.state.budgets.message_bytes.until_room(origin, 1, |_| has_room())).await;
        room.map_err(|_| busy("earlier messages wait for the actor"))
    }

    /// Puts the new letters of a post into the inbox, once that has room.
    async fn take(
        self: &Rc<Posts>,
        &Arrived { stream, origin, due }: &Arrived,
        mut post: Post,
        mut context: CallContext,
    ) -> Result<(), CallError> {
        // The messages have the depth that a call would have. Only those for `comm` itself are deeper, so that a chain of them ends.
        if post.actor == "comm" {
            context = context.nested(DEFAULT_DEADLINE)?;
            post.causes.deepen();
        }
        context.time_left = DEFAULT_DEADLINE;
        let offered = self.inbox.pipeline.caller.wiring().offers.find(&post.actor).filter(|_| is_unnamed(&post.actor));
        let shared = || offered.as_ref().map_or(0, |offered| offered.inlet.unattended_bytes());
        self.until_room(origin, due, || self.state.budgets.has_room_for_post(origin, shared())).await?;
        let method = post.letters.first().map(|letter| letter.method.clone()).unwrap_or_default();
        let call = Call::new(Gid::local(), post.actor.clone(), method, Vec::new()).within(context);
        self.inbox.check(&call, &post.letters)?;
        // a stream that an instance has closed must not lead to another actor
        if self.window(stream)?.is_closed() {
            return Err(has_stopped(&call.service));
        }
        let count = post.letters.len();
        if !self.streams.borrow_mut().take(&mut post) {
            return Err(unknown_stream());
        }
        let mut accepted = Accepted::of_post(call, post.letters, post.causes, origin, stream);
        let bytes = accepted.bytes;
        let posts = Rc::downgrade(self);
        let end = post.first.saturating_add(count as u64);
        if let Some(instance) = offered.filter(|offered| offered.gate.is_some()) {
            let posts = posts.clone();
            let tell_sender = Box::new(move || {
                if let Some(posts) = posts.upgrade() {
                    posts.close(stream);
                }
            });
            accepted.return_path = Some(Box::new(ReturnPath { instance, tell_sender }));
        }
        // the inbox reports what becomes of each message
        self.inbox.add(accepted, None, move |_| {
            if let Some(posts) = &posts.upgrade() {
                posts.note_passed(stream, end, bytes);
            }
        });
        Ok(())
    }

    fn note_passed(&self, stream: u32, end: u64, bytes: usize) {
        if let Some(window) = self.streams.borrow_mut().window(stream).filter(|window| !window.is_closed()) {
            window.pass(self.state.now(), end, bytes);
        }
        self.begin_followers(stream, end);
        self.answer_held_post(stream);
    }

    /// Gives the letters of a stream that still wait back to their sender. Their actor refuses the calls behind them.
    fn close(&self, stream: u32) {
        if let Some(window) = self.streams.borrow_mut().window(stream) {
            window.close();
        }
        self.begin_followers(stream, u64::MAX);
        self.answer_held_post(stream);
    }

    fn answer_held_post(&self, stream: u32) {
        let mut held = self.held_posts.borrow_mut();
        // an error means that the post has been answered
        if let Some(post) = held.remove(&stream) {
            _ = post.send(());
        }
        release_if_empty(&mut held);
    }

    /// Waits until the letters before `end` are with their actor. Returns false if the post is due before, or a later one has come.
    async fn until_passed(&self, arrived: &Arrived, end: u64) -> Result<bool, CallError> {
        while let window = self.window(arrived.stream)?
            && window.passed() < end
            && !window.is_closed()
        {
            let (progress, progressed) = oneshot::channel();
            self.held_posts.borrow_mut().insert(arrived.stream, progress);
            if !matches!(timeout_at(arrived.due, progressed).await, Ok(Ok(()))) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn busy(why: &str) -> CallError {
    CallError::new(ErrorKind::Busy, why)
}

fn unknown_stream() -> CallError {
    CallError::new(ErrorKind::Stale, "this node does not know the stream of these messages")
}
