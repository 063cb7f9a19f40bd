//! The end of a call stream on the node that calls.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, VecDeque},
    future::poll_fn,
    num::NonZeroUsize,
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use actix_http::ws::{Frame, Message, ProtocolError};
use actix_web::http::{
    Uri,
    header::{AUTHORIZATION, HOST},
};
use chinwag_protocol::{
    auth::Messages,
    call::{Call, CallError},
    identity::NodeAddr,
    stream::{self, PART, Part},
    value::Text,
};
use futures_util::{Sink, Stream, task::AtomicWaker};
use lru::LruCache;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{CALLS, MOST_UNDER_WAY, NONCE, PROTOCOL, idle::Idle};
use crate::{
    http::{
        THIS_VERSION, VERSION,
        answers::{AnswerBytes, PeerBounds},
        connection::Exchange,
        identity::Identity,
        signer::Signer,
    },
    keys::Keys,
};

/// How long a stream stays open without a call. Shorter than the server's [`KEEP_ALIVE`](crate::http::state::KEEP_ALIVE).
const IDLE: Duration = Duration::from_secs(20);

/// How long opening a stream may take. Calls are HTTP requests meanwhile.
const OPENING: Duration = Duration::from_secs(5);

/// How many peers are remembered. A guess: as many as a large cluster has members.
const PEERS: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

/// The address of a node.
pub(in crate::http) type Peer = (Text, u16);

/// The streams of a transport, one to each peer that it calls often.
pub(in crate::http) struct Streams {
    /// How many calls within [`COUNTED`] open a stream.
    after: u32,
    peers: RefCell<LruCache<Peer, Standing>>,
}

/// How long the calls on a peer are counted, and how long a peer that refused a stream is not asked again.
const COUNTED: Duration = Duration::from_secs(30);

/// What a transport knows of a peer.
enum Standing {
    /// It has been called this often since then.
    Called(u32, Instant),
    /// A stream is being opened, or was refused then.
    Tried(Instant),
    Open(CallStream),
}

impl Default for Streams {
    fn default() -> Streams {
        Streams::new(32)
    }
}

impl Streams {
    /// Opens a stream to a peer after this many calls.
    pub(in crate::http) fn new(after: u32) -> Streams {
        Streams { after, peers: RefCell::new(LruCache::new(PEERS)) }
    }

    /// Whether there is an open stream to a peer.
    pub(in crate::http) fn has(&self, peer: &Peer) -> bool {
        matches!(self.peers.borrow().peek(peer), Some(Standing::Open(stream)) if stream.0.0.takes_calls())
    }

    /// Counts a call, and returns the stream to its peer if there is one. `open` opens one after enough calls.
    pub(in crate::http) fn to<F>(self: &Rc<Streams>, peer: Peer, open: impl FnOnce() -> F) -> Option<CallStream>
    where
        F: Future<Output = Option<CallStream>> + 'static,
    {
        let now = Instant::now();
        let mut peers = self.peers.borrow_mut();
        let standing = peers.get_or_insert_mut(peer.clone(), || Standing::Called(0, now));
        match standing {
            Standing::Open(stream) if stream.0.0.takes_calls() => return Some(stream.clone()),
            Standing::Called(count, since) if now < *since + COUNTED => {
                *count += 1;
                if *count > self.after {
                    *standing = Standing::Tried(now);
                    let streams = Rc::downgrade(self);
                    let opening = timeout(OPENING, open());
                    actix_web::rt::spawn(async move {
                        let opened = opening.await.ok().flatten();
                        if let (Some(stream), Some(streams)) = (opened, streams.upgrade()) {
                            streams.peers.borrow_mut().put(peer, Standing::Open(stream));
                        }
                    });
                }
            }
            Standing::Tried(since) if now < *since + COUNTED => {}
            _ => *standing = Standing::Called(1, now),
        }
        None
    }
}

/// A stream to a peer. It closes when it has not been used for a while, and when this is dropped.
#[derive(Clone)]
pub(in crate::http) struct CallStream(Rc<Handle>);

struct Handle(Rc<Shared>);

impl Drop for Handle {
    fn drop(&mut self) {
        self.0.retire();
    }
}

/// What the calls of a stream share with the task that sends them.
struct Shared {
    /// What the task has yet to send.
    queue: RefCell<VecDeque<Vec<u8>>>,
    messages: RefCell<Messages>,
    opened: Instant,
    keys: Option<Arc<Keys>>,
    waiting: RefCell<BTreeMap<u32, AwaitedAnswer>>,
    /// The id of the last call.
    last: Cell<u32>,
    /// The number of parts of answers that have arrived.
    arrived: Cell<u64>,
    /// The calls whose answers have arrived in part.
    partial: RefCell<BTreeSet<u32>>,
    peer: NodeAddr,
    bounds: Rc<PeerBounds>,
    /// Whether the stream takes no more calls. It closes after those under way.
    is_retired: Cell<bool>,
    task: AtomicWaker,
    identity: Option<Identity>,
}

/// A call that waits for its answer, and the parts that have arrived.
struct AwaitedAnswer {
    parts: AnswerBytes,
    answer: oneshot::Sender<Result<AnswerBytes, Failed>>,
}

/// Why there is no answer.
#[derive(Debug)]
pub(in crate::http) enum Failed {
    /// The stream ended before the answer. The call may have been performed.
    Broken,
    /// The answer is longer than the node reads, or there is no room for it.
    Unread(CallError),
}

/// A call whose caller may give up.
struct Asked<'a> {
    shared: &'a Shared,
    id: u32,
}

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        if self.shared.waiting.borrow_mut().remove(&self.id).is_some() {
            self.shared.send(&stream::write_cancel(self.id));
        }
    }
}

impl CallStream {
    /// Opens a stream to a peer. Returns `None` if it does not take one.
    pub(in crate::http) async fn open(
        client: awc::Client,
        to: NodeAddr,
        signer: Option<Rc<Signer>>,
        bounds: Rc<PeerBounds>,
    ) -> Option<CallStream> {
        let authority = to.authority();
        let url: Uri = format!("http://{authority}{}{CALLS}", to.prefix()).parse().ok()?;
        let mut request = client
            .ws(&url)
            .protocols([PROTOCOL])
            .max_frame_size(2 * PART)
            .set_header(HOST, authority.as_str())
            .set_header(VERSION.clone(), THIS_VERSION.clone());
        if let Some(stamp) = signer.as_ref().and_then(|signer| signer.open(&url, to.prefix())) {
            request = request.set_header(AUTHORIZATION, stamp);
        }
        let exchange = Exchange::new(true);
        let opened = exchange.run(request.connect()).await;
        let refused = |why| {
            log::debug!(target: "chinwag::http", peer:% = to, cause:% = why; "{to} takes no call stream: {why}");
        };
        let (response, frames) = opened.map_err(refused).ok()?;
        let nonce =
            response.headers().get(&NONCE).and_then(|nonce| u128::from_str_radix(nonce.to_str().ok()?, 16).ok());
        let keys = signer.map(|signer| signer.keys().clone());
        let shared = Rc::new(Shared { keys, identity: exchange.identity(), ..Shared::new(to, nonce?, bounds) });
        let mut running = Running { shared: shared.clone(), frames, idle: Idle::new(IDLE) };
        actix_web::rt::spawn(async move { poll_fn(|task| running.poll(task)).await });
        Some(CallStream(Rc::new(Handle(shared))))
    }

    /// Sends a call, and returns the bytes of its answer.
    pub(in crate::http) async fn call(&self, call: &Call, arguments: &[u8]) -> Result<AnswerBytes, Failed> {
        let shared = &*self.0.0;
        if !shared.takes_calls() {
            return Err(Failed::Broken);
        }
        let id = shared.last.get().wrapping_add(1);
        shared.last.set(id);
        let (answer, answered) = oneshot::channel();
        shared.waiting.borrow_mut().insert(id, AwaitedAnswer { parts: AnswerBytes::default(), answer });
        shared.send(&stream::write_call(id, call, arguments));
        let _asked = Asked { shared, id };
        answered.await.unwrap_or(Err(Failed::Broken))
    }

    /// Whether there are as many calls under way as the peer performs, or the peer does not read. Calls that have ended stay in the queue,
    /// because the messages are numbered.
    pub(in crate::http) fn is_full(&self) -> bool {
        self.0.0.waiting.borrow().len().max(self.0.0.queue.borrow().len()) >= MOST_UNDER_WAY
    }

    /// The number of parts of answers that have arrived.
    pub(in crate::http) fn arrived(&self) -> u64 {
        self.0.0.arrived.get()
    }

    /// Makes the next calls on the peer use another connection. Calls that are under way go on.
    pub(in crate::http) fn retire(&self) {
        self.0.0.retire();
    }

    /// What is known of the peer.
    pub(in crate::http) fn identity(&self) -> Option<&Identity> {
        self.0.0.identity.as_ref()
    }
}

impl Shared {
    /// A stream without calls, keys or a certificate.
    fn new(peer: NodeAddr, nonce: u128, bounds: Rc<PeerBounds>) -> Shared {
        Shared {
            queue: RefCell::default(),
            messages: RefCell::new(Messages::new(peer.authority().as_bytes(), nonce.to_be_bytes())),
            opened: Instant::now(),
            keys: None,
            waiting: RefCell::default(),
            last: Cell::new(0),
            arrived: Cell::new(0),
            partial: RefCell::default(),
            peer,
            bounds,
            is_retired: Cell::new(false),
            task: AtomicWaker::new(),
            identity: None,
        }
    }

    /// Signs a message and leaves it to the task, which sends all that were left to it at once.
    fn send(&self, message: &[u8]) {
        let ring = self.keys.as_ref().map(|keys| keys.cluster());
        let key = ring.as_ref().and_then(|ring| ring.signing());
        self.queue.borrow_mut().push_back(self.messages.borrow_mut().sign(key, self.opened.elapsed(), message));
        self.task.wake();
    }

    fn takes_calls(&self) -> bool {
        !self.is_retired.get()
    }

    fn retire(&self) {
        self.is_retired.set(true);
        self.task.wake();
    }

    /// Takes a part of an answer. Returns whether it was one.
    fn receive(&self, message: &[u8]) -> bool {
        let Ok((Part { id, is_last }, bytes)) = stream::read_part(message) else { return false };
        self.arrived.set(self.arrived.get() + 1);
        let mut waiting = self.waiting.borrow_mut();
        // the caller may have given up
        let Some(call) = waiting.get_mut(&id) else { return true };
        let pushed = call.parts.push(bytes, &self.peer, &self.bounds);
        if pushed.is_ok() && !is_last {
            self.partial.borrow_mut().insert(id);
        } else if let Some(call) = waiting.remove(&id) {
            call.end(pushed);
        }
        true
    }

    /// Ends the calls whose answers have given way to others.
    fn make_room(&self, task: &mut Context<'_>) {
        let mut waiting = self.waiting.borrow_mut();
        self.partial.borrow_mut().retain(|id| {
            if waiting.get(id).is_some_and(|call| call.parts.has_given_way(task))
                && let Some(call) = waiting.remove(id)
            {
                call.end(Err(CallError::no_room_for_answer(&self.peer)));
            }
            waiting.contains_key(id)
        });
    }
}

impl AwaitedAnswer {
    /// Gives the caller the answer, or the reason why it was not read.
    fn end(self, read: Result<(), CallError>) {
        // an error means that the caller gave up at this moment
        let _ = self.answer.send(read.map(|()| self.parts).map_err(Failed::Unread));
    }
}

/// The task of a stream.
struct Running<S> {
    shared: Rc<Shared>,
    frames: S,
    idle: Idle,
}

impl<S> Running<S>
where
    S: Stream<Item = Result<Frame, ProtocolError>> + Sink<Message, Error = ProtocolError> + Unpin,
{
    /// Sends calls and receives answers until the stream ends.
    fn poll(&mut self, task: &mut Context<'_>) -> Poll<()> {
        self.shared.task.register(task.waker());
        if self.receive(task).is_err() || self.send(task).is_err() || self.is_unused(task) {
            self.shared.is_retired.set(true);
            // the calls under way learn it from the end of their channels
            std::mem::take(&mut *self.shared.waiting.borrow_mut());
            return Poll::Ready(());
        }
        Poll::Pending
    }

    fn receive(&mut self, task: &mut Context<'_>) -> Result<(), ()> {
        while let Poll::Ready(frame) = Pin::new(&mut self.frames).poll_next(task) {
            match frame {
                Some(Ok(Frame::Binary(message))) if self.shared.receive(&message) => {}
                Some(Ok(Frame::Ping(_) | Frame::Pong(_))) => {}
                _ => return Err(()),
            }
        }
        self.shared.make_room(task);
        Ok(())
    }

    fn send(&mut self, task: &mut Context<'_>) -> Result<(), ()> {
        let mut frames = Pin::new(&mut self.frames);
        loop {
            while frames.as_mut().poll_ready(task).map_err(drop)?.is_ready()
                && let Some(message) = self.shared.queue.borrow_mut().pop_front()
            {
                frames.as_mut().start_send(Message::Binary(message.into())).map_err(drop)?;
            }
            let is_flushed = frames.as_mut().poll_flush(task).map_err(drop)?.is_ready();
            if !is_flushed || self.shared.queue.borrow().is_empty() {
                return Ok(());
            }
        }
    }

    /// Whether the stream has not been used for a while, or is retired and has no calls under way.
    fn is_unused(&mut self, task: &mut Context<'_>) -> bool {
        let is_busy = !self.shared.waiting.borrow().is_empty();
        (self.shared.is_retired.get() && !is_busy) || self.idle.is_over(task, self.shared.last.get(), is_busy)
    }
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::{identity::Gid, wire::Limits};
    use futures_util::FutureExt as _;

    use super::*;
    use crate::http::slow::SlowClients;

    #[test]
    fn calls_that_were_given_up_fill_a_stream_whose_peer_does_not_read() {
        let limits = Limits::default();
        let bounds = Rc::new(PeerBounds { memory: SlowClients::within(&limits), limits });
        // no task empties the queue
        let stream = CallStream(Rc::new(Handle(Rc::new(Shared::new(NodeAddr::new("127.0.0.1", 1), 0, bounds)))));
        let call = Call::new(Gid::local(), "status", "get", Vec::new());
        // each call leaves two messages: itself, and its cancellation
        for _ in 0..MOST_UNDER_WAY / 2 {
            assert!(!stream.is_full());
            assert!(stream.call(&call, b"[]").now_or_never().is_none());
        }
        assert!(stream.0.0.waiting.borrow().is_empty() && stream.is_full());
    }
}
