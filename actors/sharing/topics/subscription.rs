//! [`Subscription`]: gives an actor the messages of a topic.
//!
//! The messages wait with their topic. While there are some and the actor has credit, the subscription stands in the queue of the actor's
//! thread, whose loop takes a few at a time. It waits for no answer meanwhile. Each answer counts as progress, so only an actor that
//! answers nothing stalls.

use std::{
    collections::VecDeque,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
    time::Duration,
};

use actix::{Message, Recipient};
use chinwag_protocol::{
    call::{CallError, Client},
    packed::Packed,
    sync::Mutex,
    topics::{Delivery, Topics},
    value::Text,
};
use futures_util::FutureExt as _;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::messages::{Gap, Messages};
use crate::{
    delivery::{
        Addressee, Batch, Completion, Handling, Inlet, Name, Note, Outcome, Rest, SeriesTarget, SlowMessages, Step,
        Unanswered, Written, enqueued,
    },
    limits::limiter::{Permit, client_of},
    outbound::room::LOCAL_BYTES,
    runtime::{errors::has_stopped, thread::Thread, work::WorkToken},
    sharing::place::NameInGroup,
    telemetry::reports::MessageKind,
    wiring::{node_wiring::NodeWiring, reading::reading},
};

/// How many messages a subscriber takes from its queue at once, and needs no permit for. A guess: enough to make the lock of the queue cheap.
const BATCH: usize = 32;

/// It takes no further ones while those that are unanswered have this much memory. A guess: a thousand small ones.
const MAX_UNANSWERED_BYTES: usize = 512 << 10;

/// How often a subscriber that has not taken from its queue says that it makes progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(10);

/// The subscription of an actor to a topic. It ends when this is dropped, or when a message finds that the actor has stopped.
#[must_use = "the subscription ends when this is dropped"]
pub struct Subscription(Arc<SubscribedActor>);

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Subscription({})", self.0.place)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.0.close();
        let mut credit = self.0.credit.lock();
        credit.is_dropped = true;
        let released = (std::mem::take(&mut credit.permits), credit.work.take());
        let slow = std::mem::take(&mut credit.slow);
        drop((credit, released));
        slow.take_back();
    }
}

impl Subscription {
    pub(super) fn forward<M>(
        messages: Messages<M>,
        to: Recipient<M>,
        on_gap: Option<Recipient<Gap>>,
    ) -> Result<Subscription, CallError>
    where
        M: Message<Result: Send> + DeserializeOwned + Send + 'static,
    {
        let place = messages.subscriber.place.clone();
        // this starts the loop of the node's thread, and fails if the node has ended
        place.caller.wiring().post(Box::pin(std::future::ready(())))?;
        let source = Forwarding {
            messages: messages.untyped(),
            taken: VecDeque::new(),
            to: Box::new(to),
            on_gap,
            progressed: Instant::now(),
        };
        let subscriber = Arc::new_cyclic(|this| SubscribedActor {
            place,
            inlet: Inlet::default(),
            subscribing: Thread::current(),
            source: Mutex::new(Some(source)),
            credit: Mutex::default(),
            is_queued: false.into(),
            gaps: 0.into(),
            this: this.clone(),
        });
        subscriber.wake_by_ref();
        Ok(Subscription(subscriber))
    }

    /// Returns how many [gaps](Gap) the actor has had.
    pub fn gaps(&self) -> u64 {
        self.0.gaps.load(Ordering::Relaxed)
    }
}

/// An actor that has subscribed. Waking it puts the subscription into the queue of its thread.
struct SubscribedActor {
    place: Arc<NameInGroup<Topics>>,
    inlet: Inlet,
    /// The thread that has subscribed, and so probably the actor's.
    subscribing: Thread,
    /// `None` once the subscription has ended. Whichever thread takes messages holds this lock, which keeps their order.
    source: Mutex<Option<Forwarding>>,
    credit: Mutex<Credit>,
    is_queued: AtomicBool,
    gaps: AtomicU64,
    this: Weak<SubscribedActor>,
}

/// Where the messages come from, and where they go.
struct Forwarding {
    messages: Messages<()>,
    /// What has left the subscriber's queue, and is not in the mailbox yet.
    taken: VecDeque<Delivery>,
    to: Box<dyn TypedRecipient>,
    on_gap: Option<Recipient<Gap>>,
    /// When the queue last heard of an answer.
    progressed: Instant,
}

/// The part of a subscription that knows the type of its messages. All else is compiled once.
trait TypedRecipient: Send {
    fn is_connected(&self) -> bool;

    /// Reads a message, and puts it into the mailbox. Returns `None` if the actor has stopped.
    ///
    /// # Errors
    /// Why the message cannot be read.
    fn read_and_send(&self, message: &Packed) -> Result<Option<Handling>, String>;
}

impl<M: Message<Result: Send> + DeserializeOwned + Send + 'static> TypedRecipient for Recipient<M> {
    fn is_connected(&self) -> bool {
        self.connected()
    }

    fn read_and_send(&self, message: &Packed) -> Result<Option<Handling>, String> {
        let message = message.read().map_err(|why| why.to_string())?;
        if !self.connected() {
            return Ok(None);
        }
        let answer = self.send(message).map(|result| result.ok().map(|_| Ok(Written::Nothing)));
        Ok(Some(enqueued(Box::pin(answer))))
    }
}

/// The messages that the actor has yet to answer.
#[derive(Default)]
struct Credit {
    unanswered: usize,
    bytes: usize,
    /// One for each beyond the first [`BATCH`].
    permits: VecDeque<Permit>,
    slow: SlowMessages,
    has_answered: bool,
    /// Whether the subscription has left its queue until the next answer.
    is_awaited: bool,
    is_dropped: bool,
    /// Held while the actor has messages.
    work: Option<WorkToken>,
}

impl Credit {
    /// Takes room for a message. All subscribers of the node together have one share of that for one-way messages.
    fn charge(&mut self, bytes: usize, wiring: &NodeWiring) -> bool {
        // one large message holds up no other
        if self.unanswered > 1 && self.bytes >= MAX_UNANSWERED_BYTES {
            return false;
        }
        if self.unanswered >= BATCH {
            if self.bytes + bytes > MAX_UNANSWERED_BYTES {
                return false;
            }
            let Ok(permit) = wiring.budgets.posted.take(client_of(Client::NODE, "topics"), bytes) else { return false };
            self.permits.push_back(permit);
        }
        self.unanswered += 1;
        self.bytes += bytes;
        self.work.get_or_insert_with(|| wiring.stage.residents.work.begin());
        true
    }

    fn give_back(&mut self, bytes: usize) {
        self.unanswered -= 1;
        self.bytes -= bytes;
        self.permits.pop_front();
        self.slow.prune(self.unanswered);
    }
}

/// Why a subscription gives a step no further message.
enum Halt {
    /// The step has no room, or is not that of the actor's thread.
    NextStep,
    /// The topic or an answer wakes it.
    Waiting,
    Ended,
}

impl SubscribedActor {
    fn wiring(&self) -> &NodeWiring {
        self.place.caller.wiring()
    }

    /// Takes no further messages from the topic.
    fn close(&self) {
        let source = self.source.lock().take();
        drop(source);
    }

    /// Gives a step the next messages and gaps.
    fn forward(self: &Arc<SubscribedActor>, source: &mut Forwarding, step: &mut Step<'_>) -> Halt {
        let mut credit = self.credit.lock();
        let has_answered = std::mem::take(&mut credit.has_answered);
        let unanswered = credit.unanswered;
        drop(credit);
        if has_answered && source.progressed.elapsed() >= PROGRESS_INTERVAL {
            source.progressed = Instant::now();
            source.messages.set_away(false);
        }
        // A full mailbox would keep a slow actor's thread from all its other work.
        let is_stand_in = step.thread().is_none();
        if is_stand_in && unanswered > 0 {
            return Halt::NextStep;
        }
        while step.has_room() {
            if source.taken.is_empty() {
                let most = BATCH.saturating_sub(unanswered).max(1);
                let waker = Waker::from(self.clone());
                match source.messages.poll_many(&mut Context::from_waker(&waker), most, &mut source.taken) {
                    Poll::Ready(true) => {}
                    Poll::Ready(false) => return Halt::Ended,
                    Poll::Pending => return Halt::Waiting,
                }
            }
            if let Err(halt) = self.forward_one(source, step) {
                return halt;
            }
            if is_stand_in {
                break;
            }
        }
        Halt::NextStep
    }

    fn forward_one(
        self: &Arc<SubscribedActor>,
        Forwarding { messages, taken, to, on_gap, .. }: &mut Forwarding,
        step: &mut Step<'_>,
    ) -> Result<(), Halt> {
        if !to.is_connected() {
            return Err(Halt::Ended);
        }
        let mut bytes = 0;
        if let Some(Delivery::Message(message)) = taken.front() {
            bytes = LOCAL_BYTES + message.bytes().len();
            let mut credit = self.credit.lock();
            credit.is_awaited = !credit.charge(bytes, self.wiring());
            if credit.is_awaited {
                return Err(Halt::Waiting);
            }
        }
        // the code that reads a message is the application's, and may panic
        let send = |message: &Packed| match catch_unwind(AssertUnwindSafe(|| to.read_and_send(message))) {
            Ok(sent) => sent.map_err(|why| self.place.unreadable(why)),
            Err(_) => Err(self.place.unreadable("reading it has panicked")),
        };
        match messages.item_of(taken.pop_front().ok_or(Halt::Waiting)?, send) {
            Ok(mut handling) => {
                // Each message is a series of its own, because each has its own permit.
                let target = SeriesTarget { actor: self.clone(), method: 0, tag: 0, completion: self.clone() };
                let send = |_| handling.take().ok_or_else(|| has_stopped(&self.name(0)));
                step.deliver(target, std::iter::once(Note::of_one(0, bytes)), send);
            }
            Err(gap) => {
                if bytes > 0 {
                    self.credit.lock().give_back(bytes);
                }
                self.gaps.fetch_add(1, Ordering::Relaxed);
                if let Some(on_gap) = on_gap {
                    on_gap.do_send(gap);
                }
                step.count_other();
            }
        }
        Ok(())
    }

    /// Lets a drain go on, unless the actor has messages or is about to get some.
    fn rest_if_idle(&self, credit: &mut Credit) {
        if credit.unanswered == 0 && !self.is_queued.load(Ordering::Acquire) {
            credit.work = None;
        }
    }
}

impl Wake for SubscribedActor {
    fn wake(self: Arc<SubscribedActor>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<SubscribedActor>) {
        if !self.is_queued.swap(true, Ordering::AcqRel) {
            let turn = Box::new(SubscriberTurn(Some(self.clone())));
            self.wiring().queues.add_stream(&self.inlet, &self.subscribing, turn);
        }
    }
}

impl Addressee for SubscribedActor {
    fn inlet(&self) -> &Inlet {
        &self.inlet
    }

    fn name(&self, _: usize) -> Name {
        Name { service: format!("a subscriber of {}", self.place).into(), method: Text::default() }
    }
}

impl Completion for SubscribedActor {
    fn end(&self, _: &SeriesTarget, note: Note, outcome: Outcome) -> Option<Waker> {
        if let Err(why) = outcome
            && !self.wiring().stage.has_ended()
        {
            self.wiring().reports.message_failed(MessageKind::Shared, &self.name(0), &why);
        }
        let mut credit = self.credit.lock();
        credit.give_back(note.bytes);
        credit.has_answered = true;
        if std::mem::take(&mut credit.is_awaited) {
            return self.this.upgrade().map(Waker::from);
        }
        self.rest_if_idle(&mut credit);
        None
    }

    fn keep(&self, message: Weak<Unanswered>) -> bool {
        let mut credit = self.credit.lock();
        credit.slow.add(message);
        !credit.is_dropped
    }
}

/// The place of a subscription in a queue. It is empty once it has left.
struct SubscriberTurn(Option<Arc<SubscribedActor>>);

impl Batch for SubscriberTurn {
    fn begin(&mut self, step: &mut Step<'_>) -> Rest {
        let Some(subscriber) = self.0.take() else { return Rest::Nothing };
        // first, so that no wake is missed
        subscriber.is_queued.store(false, Ordering::Release);
        let halt = match &mut *subscriber.source.lock() {
            Some(source) => reading(&subscriber.place.caller, || subscriber.forward(source, step)),
            None => Halt::Ended,
        };
        let is_misplaced = subscriber.inlet.thread().zip(step.thread()).is_some_and(|(own, here)| own.name != here);
        match halt {
            Halt::NextStep if is_misplaced => subscriber.wake_by_ref(),
            Halt::NextStep if !subscriber.is_queued.swap(true, Ordering::AcqRel) => {
                self.0 = Some(subscriber);
                return Rest::AtBack;
            }
            Halt::NextStep | Halt::Waiting => {}
            Halt::Ended => subscriber.close(),
        }
        subscriber.rest_if_idle(&mut subscriber.credit.lock());
        Rest::Nothing
    }
}

impl Drop for SubscriberTurn {
    /// The node has ended, so the subscription no longer keeps its actor alive.
    fn drop(&mut self) {
        if let Some(subscriber) = self.0.take()
            && let Some(mut source) = subscriber.source.try_lock()
        {
            let ended = source.take();
            drop((source, ended));
        }
    }
}
