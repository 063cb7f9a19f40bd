//! [`Tie`]: a monitor with two ends, as a link is in Erlang.
//!
//! Each end is an unnamed service of its node, and monitors the other one. An end that gives the tie up, for whichever reason, removes its
//! service for good, so the other end learns of it as soon as the nodes reach each other.
//!
//! ```text
//! the end that travels                       the end that stays
//! has been read        attach(its address) ->   monitors it
//! has left             detach(its address) ->   waits for the next one
//! ```
//!
//! An end is broken as soon as its node knows that. Each [listener](crate::monitors::listener) hears of it after the other node's earlier messages.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use actix::{Message, Recipient, WeakRecipient};
use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind},
    identity::Gid,
    monitor::Down,
    sync::Mutex,
    value::{Text, Value},
};
use futures_util::{
    StreamExt as _,
    future::{AbortHandle, abortable},
    stream::FuturesUnordered,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::{
    sync::{mpsc, oneshot},
    time::sleep_until,
};

use super::{listener::Listener, watching::ActorEnd};
use crate::{
    cluster::offered::{Method, Offered, Performer},
    handle::NodeHandle,
    offer::endpoint::Endpoint,
    request::{Request, Response},
    runtime::{
        departure::is_departing,
        mailbox_identity::mailbox_of,
        turn::{hold_instance, is_moving},
        work::WorkToken,
    },
    wiring::{
        caller::Caller,
        messages::{AddOffer, RemoveOffer},
        node_wiring::NodeWiring,
        reading::{read_once, reading_as},
    },
};

/// How long an end may travel until the tie breaks. A guess: far longer than a state takes to reach its next host and to start there.
pub(super) const TRAVEL_TIME: Duration = Duration::from_secs(30);

/// The pause before an end tells the other one again. A guess.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The most copies of the travelling end that a tie has at a time. A move makes two for a moment.
const MAX_COPIES: usize = 16;

/// One end of a monitor with two ends. Returned by [`NodeHandle::tie`], with the [`TieEnd`] that can travel.
///
/// A tie breaks when either end is dropped, or when one end's node declares the other's failed. Both ends learn of it as soon as their
/// nodes reach each other, and it never mends. A session and its room thus agree on whether they belong together.
///
/// ```
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// let (tie, end) = node.tie();
/// // a session would send `end` to its room
/// drop(end);
/// tie.broken().await;
/// assert!(tie.is_broken());
/// # Ok(()) });
/// ```
#[must_use = "the tie breaks when this is dropped"]
pub struct Tie(Side);

/// The end of a [`Tie`] that can travel in a message, or in the state of a key or a singleton.
///
/// Once it has left in a message, dropping it leaves the tie whole. The tie then breaks unless a node reads the end within 30 s. Any other
/// serialization, as for a snapshot, a map or a log line, has no effect on the tie, and writes an end that is broken.
#[must_use = "the tie breaks when this is dropped"]
pub struct TieEnd(Arc<EndCopy>);

/// One copy of the end that travels.
struct EndCopy {
    side: Side,
    other: Endpoint,
    has_left: AtomicBool,
}

/// Where a copy of the travelling end comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EndSource {
    /// It is the first of its tie.
    Made,
    Read,
}

/// What the two ends have in common.
struct Side {
    fate: Arc<Mutex<Fate>>,
    /// Dropping it gives the tie up. A token says that the end has travelled on, and makes a drain wait until the other end knows.
    release: Option<oneshot::Sender<Option<WorkToken>>>,
}

#[derive(Default)]
struct Fate {
    broken: Option<Box<ActorEnd>>,
    listeners: Vec<Box<dyn FnOnce(ActorEnd) + Send>>,
}

/// Breaks the tie at one end when it is dropped, as it is with its node.
struct Breaker {
    fate: Weak<Mutex<Fate>>,
    /// The end of the other side.
    end: ActorEnd,
}

impl Drop for Breaker {
    fn drop(&mut self) {
        let Some(fate) = self.fate.upgrade() else { return };
        let listeners = {
            let mut fate = fate.lock();
            fate.broken = Some(Box::new(self.end.clone()));
            std::mem::take(&mut fate.listeners)
        };
        for listener in listeners {
            listener(self.end.clone());
        }
    }
}

/// Sends the message of `when_broken` when it is dropped, unless its end has been dropped before.
struct BreakMessage<M: Message<Result: Send> + Send + 'static> {
    fate: Weak<Mutex<Fate>>,
    message: Mutex<Option<(WeakRecipient<M>, M)>>,
    /// Keeps the key that listens from counting as idle.
    _hold: Option<WorkToken>,
}

impl<M: Message<Result: Send> + Send + 'static> Drop for BreakMessage<M> {
    fn drop(&mut self) {
        if self.fate.upgrade().is_some_and(|fate| fate.lock().broken.is_some())
            && let Some((actor, message)) = self.message.lock().take()
            && let Some(actor) = actor.upgrade()
        {
            actor.do_send(message);
        }
    }
}

type Released = oneshot::Receiver<Option<WorkToken>>;

impl Side {
    /// Creates one side of a tie. `other` is the address of the other side, if that is known.
    fn new(other: Option<Endpoint>) -> (Side, Breaker, Released) {
        let fate = Arc::<Mutex<Fate>>::default();
        let (release, released) = oneshot::channel();
        let breaker = Breaker { fate: Arc::downgrade(&fate), end: ActorEnd { why: Down::NodeGone, actor: other } };
        (Side { fate, release: Some(release) }, breaker, released)
    }

    fn listen(&self, listener: impl FnOnce(ActorEnd) + Send + 'static) {
        let mut fate = self.fate.lock();
        if let Some(end) = fate.broken.clone() {
            drop(fate);
            return listener(*end);
        }
        fate.listeners.push(Box::new(listener));
    }

    fn broken(&self) -> impl Future<Output = Down> + Send + use<> {
        let hold = hold_instance();
        let (tell, told) = oneshot::channel();
        // an error means that the future has been dropped
        self.listen(move |end| drop(tell.send((end, hold))));
        async move {
            let Ok((end, _hold)) = told.await else { return Down::Withdrawn };
            end.after_last_messages().await
        }
    }

    fn when_broken<M: Message<Result: Send> + Send + 'static>(&self, actor: &Recipient<M>, message: M) {
        let listener = Listener::of_mailbox(mailbox_of(actor));
        let message = BreakMessage {
            fate: Arc::downgrade(&self.fate),
            message: Mutex::new(Some((actor.downgrade(), message))),
            _hold: hold_instance(),
        };
        self.listen(move |end| {
            if let Some(other) = &end.actor {
                listener.hold(other, message);
            }
        });
    }

    fn is_broken(&self) -> bool {
        self.fate.lock().broken.is_some()
    }
}

impl Drop for Side {
    fn drop(&mut self) {
        let fate = std::mem::take(&mut *self.fate.lock());
        drop(fate);
    }
}

impl Tie {
    /// Sends a message to an actor of this program when the tie breaks, unless this end has been dropped. It keeps no actor alive.
    ///
    /// The message comes after the one-way messages that the node of the other end had sent to that actor before.
    pub fn when_broken<M: Message<Result: Send> + Send + 'static>(&self, actor: impl Into<Recipient<M>>, message: M) {
        self.0.when_broken(&actor.into(), message);
    }

    /// Waits until the tie breaks, and returns why. That is [`Down::Withdrawn`] if this end has been dropped. The future has the
    /// order of a [monitor](crate::offer::RemoteRecipient::monitor).
    pub fn broken(&self) -> impl Future<Output = Down> + Send + use<> {
        self.0.broken()
    }

    /// Returns whether this end knows that the tie is broken. Earlier messages of the other end may still be under way.
    pub fn is_broken(&self) -> bool {
        self.0.is_broken()
    }
}

impl TieEnd {
    /// Does what [`Tie::when_broken`] does. The message does not travel with the end, so the actor of a key calls this again after a move.
    /// While the tie holds, that key does not count as idle.
    pub fn when_broken<M: Message<Result: Send> + Send + 'static>(&self, actor: impl Into<Recipient<M>>, message: M) {
        self.0.side.when_broken(&actor.into(), message);
    }

    /// Does what [`Tie::broken`] does.
    pub fn broken(&self) -> impl Future<Output = Down> + Send + use<> {
        self.0.side.broken()
    }

    /// Returns whether this end knows that the tie is broken. Earlier messages of the other end may still be under way.
    pub fn is_broken(&self) -> bool {
        self.0.side.is_broken()
    }
}

impl EndCopy {
    /// Creates an end on the node that `other` is bound to. Without such a node or a service, the end is broken.
    fn new(other: Endpoint, source: EndSource) -> EndCopy {
        let (side, breaker, released) = Side::new(Some(other.clone()));
        if let Ok(caller) = other.caller()
            && !other.to.service().is_empty()
        {
            let wiring = caller.wiring().clone();
            // a node that has ended drops the breaker
            let _ = caller.wiring().post(Box::pin(travel(wiring, other.clone(), source, breaker, released)));
        }
        EndCopy { side, other, has_left: false.into() }
    }
}

impl Drop for EndCopy {
    fn drop(&mut self) {
        // a state whose constructor fails is offered again
        if (*self.has_left.get_mut() || is_moving())
            && let Some(release) = self.side.release.take()
        {
            // an error means that the tie is broken
            let _ = release.send(self.other.caller().ok().and_then(Caller::delay_drain));
        }
    }
}

impl Serialize for TieEnd {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // An end that a moving instance drops stays whole anyway. If the state cannot be written, the end stays here.
        if is_departing() && !is_moving() {
            self.0.has_left.store(true, Ordering::Relaxed);
        }
        let other = &self.0.other;
        let written = match (is_departing() || is_moving(), self.is_broken()) {
            (false, _) => None,
            (true, false) => Some(other.clone()),
            // A broken end must not attach again before the other one has heard of that. Its listeners still need the other node.
            (true, true) => Some(Endpoint::new(None, other.to.node(), Text::default(), Text::default())),
        };
        written.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for TieEnd {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TieEnd, D::Error> {
        let other = Option::deserialize(deserializer)?.unwrap_or_else(Endpoint::of_nobody);
        let name = other.to.service().clone();
        if name.is_empty() {
            return Ok(TieEnd(Arc::new(EndCopy::new(other, EndSource::Read))));
        }
        Ok(TieEnd(read_once(&name, || EndCopy::new(other, EndSource::Read))))
    }
}

impl fmt::Debug for Tie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tie").field("is_broken", &self.is_broken()).finish()
    }
}

impl fmt::Debug for TieEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TieEnd").field("is_broken", &self.is_broken()).finish()
    }
}

impl NodeHandle {
    /// Returns the two ends of a new [`Tie`]. Keep the first, and send the second to the other actor. Each counts as an unnamed actor of its
    /// node. If the node has too many or has ended, the tie breaks at once.
    pub fn tie(&self) -> (Tie, TieEnd) {
        let wiring = self.caller().wiring();
        let name = wiring.draw_name();
        let (side, breaker, released) = Side::new(None);
        // a node that has ended drops the breaker
        let _ = wiring.post(Box::pin(stay(wiring.clone(), name.clone(), breaker, released)));
        let stays = Endpoint::new(Some(Caller::new(wiring.clone())), &wiring.me, name, Text::default());
        (Tie(side), TieEnd(Arc::new(EndCopy::new(stays, EndSource::Made))))
    }
}

/// What a copy of the travelling end says.
enum News {
    Attach(Endpoint),
    Detach(Endpoint),
}

/// Runs the end that stays.
async fn stay(wiring: Arc<NodeWiring>, name: Text, mut breaker: Breaker, mut released: Released) {
    let (tell, mut news) = mpsc::channel(2 * MAX_COPIES);
    let methods =
        vec![method(&wiring, "attach", News::Attach, tell.clone()), method(&wiring, "detach", News::Detach, tell)];
    if publish(&wiring, &name, methods).await.is_err() {
        breaker.end.why = Down::Absent;
        return;
    }
    let mut copies = BTreeMap::<Text, AbortHandle>::new();
    let mut monitors = FuturesUnordered::new();
    let mut due = wiring.time.clock.after(TRAVEL_TIME);
    let why = loop {
        tokio::select! {
            biased;
            _ = &mut released => break Down::Withdrawn,
            Some(news) = news.recv() => match news {
                News::Attach(_) if copies.len() == MAX_COPIES => break Down::Absent,
                News::Attach(copy) => {
                    copies.entry(copy.to.service().clone()).or_insert_with(|| {
                        let (monitor, handle) = abortable(copy.until_down());
                        monitors.push(monitor);
                        handle
                    });
                }
                News::Detach(copy) => {
                    if let Some(monitor) = copies.remove(copy.to.service()) {
                        monitor.abort();
                    }
                    due = wiring.time.clock.after(TRAVEL_TIME);
                }
            },
            Some(ended) = monitors.next() => if let Ok(end) = ended {
                breaker.end.actor = end.actor;
                break end.why;
            },
            () = sleep_until(due), if copies.is_empty() => break Down::Absent,
        }
    };
    breaker.end.why = why;
    drop(breaker);
    remove(&wiring, name).await;
}

fn method(wiring: &Arc<NodeWiring>, name: &str, news: fn(Endpoint) -> News, tell: mpsc::Sender<News>) -> Method {
    let node = Arc::downgrade(wiring);
    let take = move |request: Request| {
        let address = request.call.arguments.into_iter().next().unwrap_or_default();
        let read = |wiring| reading_as(Caller::new(wiring), || address.deserialize::<Endpoint>().ok());
        let Some(copy) = node.upgrade().and_then(read) else {
            return Response::Now(Err(CallError::argument("a tie", 1, "end", "it is no address")));
        };
        let told = tell.try_send(news(copy)).map_err(|_| CallError::new(ErrorKind::Busy, "the tie has too much news"));
        Response::Now(told.map(|()| Answer::Value(Value::Null)))
    };
    Method { name: name.into(), schema: None, performer: Performer::Function(Arc::new(take)) }
}

/// Runs one copy of the end that travels.
async fn travel(
    wiring: Arc<NodeWiring>,
    other: Endpoint,
    source: EndSource,
    mut breaker: Breaker,
    mut released: Released,
) {
    let is_given_up = match released.try_recv() {
        // most new ends leave in a message at once
        Ok(_) if source == EndSource::Made => return,
        // The end has travelled on already, and gets its time anew. An error means that the tie is broken.
        Ok(_work) => {
            let own = Endpoint::new(None, &wiring.me, wiring.draw_name(), Text::default());
            let _ = tell(&wiring, &other, "detach", &own).await;
            return;
        }
        Err(why) => why == oneshot::error::TryRecvError::Closed,
    };
    // a drain waits until the other end knows
    let _work = other.caller().ok().filter(|_| is_given_up).and_then(Caller::delay_drain);
    let name = wiring.draw_name();
    let own = Endpoint::new(None, &wiring.me, name.clone(), Text::default());
    // The other end breaks if it does not find this one.
    let is_published = !is_given_up && publish(&wiring, &name, Vec::new()).await.is_ok();
    breaker.end.why = match tell(&wiring, &other, "attach", &own).await {
        Err(why) => why,
        Ok(()) if !is_published => Down::Absent,
        Ok(()) => tokio::select! {
            biased;
            release = released => {
                if let Ok(_work) = release {
                    // an error means that the tie is broken
                    let _ = tell(&wiring, &other, "detach", &own).await;
                }
                Down::Withdrawn
            }
            end = other.until_down() => end.why,
        },
    };
    drop(breaker);
    remove(&wiring, name).await;
}

/// Tells the end that stays, until it has heard or is gone.
async fn tell(wiring: &Arc<NodeWiring>, other: &Endpoint, method: &str, own: &Endpoint) -> Result<(), Down> {
    let caller = Caller::new(wiring.clone()).despite_drain();
    let address = Value::from_serialize(own).map_err(|_| Down::Absent)?;
    let node = other.to.node();
    let mut is_first_refusal = true;
    loop {
        let call = Call::new(Gid::local(), other.to.service().clone(), method, vec![address.clone()]);
        let Err(why) = caller.call_on(node, call).await else { return Ok(()) };
        match why.kind {
            // The task that adds its service was ready to run before this call was made, but may have had its turn after it.
            ErrorKind::UnknownService if std::mem::take(&mut is_first_refusal) => {}
            ErrorKind::UnknownService => return Err(Down::Absent),
            ErrorKind::Stopping => return Err(Down::NodeGone),
            _ if !wiring.has_member(&node.key()) => return Err(Down::NodeGone),
            _ => wiring.time.clock.sleep(RETRY_PAUSE).await,
        }
    }
}

async fn publish(wiring: &NodeWiring, name: &Text, methods: Vec<Method>) -> Result<(), CallError> {
    let offered = Arc::new(Offered::without_actor(name.clone(), methods));
    offered.has_stopped.store(true, Ordering::Relaxed);
    wiring.actors.routes.deliver(AddOffer(Box::new(move || (offered, Box::new(|| {}))))).await?
}

async fn remove(wiring: &NodeWiring, name: Text) {
    // an error means that the node has ended
    let _ = wiring.actors.routes.deliver(RemoveOffer(name)).await;
}
