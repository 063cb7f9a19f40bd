//! [`Subscription`]: gives an actor the messages of a topic.
//!
//! The forwarder waits for no answer while the actor has room for further messages. Each answer counts as progress, so only an actor
//! that answers nothing stalls. The forwarder begins on the node's thread, and moves to the actor's once an answer has shown that. This
//! saves waking a thread for nearly each message, and lets it feed a slow actor one message at a time.

use std::{
    collections::VecDeque,
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use actix::{ArbiterHandle, Message, Recipient};
use chinwag_protocol::{
    call::{CallError, Client},
    packed::Packed,
    topics::Delivery,
};
use futures_util::{
    FutureExt as _,
    future::{AbortHandle, Abortable, select},
};
use serde::de::DeserializeOwned;
use tokio::{
    sync::{Mutex, oneshot},
    time::{Instant, timeout},
};

use super::messages::{Gap, Messages};
use crate::{
    limits::limiter::{Permit, client_of},
    outbound::posting::LOCAL_BYTES,
    runtime::{
        errors::crashed,
        mailbox::{Receiver, Unanswered},
        pace::{MAX_AT_ONCE, Pace},
        work::WorkToken,
    },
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
#[derive(Debug)]
pub struct Subscription {
    forwarding: AbortHandle,
    gaps: Arc<AtomicU64>,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.forwarding.abort();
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
        let wiring = messages.0.place.caller.wiring().clone();
        let gaps = Arc::new(AtomicU64::new(0));
        let (forwarding, registration) = AbortHandle::new_pair();
        let forwarder = Forwarder {
            wiring: wiring.clone(),
            messages,
            taken: VecDeque::new(),
            unanswered: Unanswered::new(Receiver::of_recipient(to), 0),
            charged: 0,
            has_answered: false,
            progressed: Instant::now(),
            on_gap,
            gaps: gaps.clone(),
            subscription: forwarding.clone(),
            pace: Pace::new(),
            worked: Duration::ZERO,
            work: None,
        };
        let thread = if wiring.settings.has_threads { actix::Arbiter::try_current() } else { None };
        wiring.post(Box::pin(Abortable::new(forwarder.run(thread), registration).map(drop)))?;
        Ok(Subscription { forwarding, gaps })
    }

    /// Returns how many [gaps](Gap) the actor has had.
    pub fn gaps(&self) -> u64 {
        self.gaps.load(Ordering::Relaxed)
    }
}

/// The memory of an unanswered message.
#[derive(Default)]
struct Charge {
    bytes: usize,
    /// Set beyond the first [`BATCH`].
    _permit: Option<Permit>,
}

struct Forwarder<M: Message<Result: Send> + Send + 'static> {
    wiring: Arc<NodeWiring>,
    messages: Messages<M>,
    /// What has left the subscriber's queue, and is not in the mailbox yet.
    taken: VecDeque<Delivery>,
    unanswered: Unanswered<M, Charge>,
    /// The bytes of their charges.
    charged: usize,
    has_answered: bool,
    /// When the queue last heard of an answer.
    progressed: Instant,
    on_gap: Option<Recipient<Gap>>,
    gaps: Arc<AtomicU64>,
    subscription: AbortHandle,
    pace: Pace,
    worked: Duration,
    /// Held while the actor has messages.
    work: Option<WorkToken>,
}

impl<M: Message<Result: Send> + DeserializeOwned + Send + 'static> Forwarder<M> {
    /// Runs until the subscription ends. `subscribing` is the thread that has subscribed, and so probably the actor's.
    async fn run(mut self, subscribing: Option<ArbiterHandle>) {
        let home = self.unanswered.receiver.home().clone();
        let thread = loop {
            if let Some(thread) = home.elsewhere() {
                break thread;
            }
            if !home.is_known() {
                self.pace = Pace::new();
            }
            let may_move = true;
            if !self.forward(may_move).await {
                return;
            }
            if let Some(thread) = subscribing.as_ref()
                && !home.is_known()
            {
                self.wait_while_blocked(thread).await;
            }
        };
        let forwarder = Arc::new(Mutex::new(self));
        let there = forwarder.clone();
        let (mut running, ended) = oneshot::channel::<()>();
        thread.spawn(async move {
            // the channel closes when the subscription is dropped
            select(pin!(running.closed()), pin!(there.lock().await.forward_all())).await;
        });
        // nothing is sent, and the channel closes
        let _ = ended.await;
        // that thread may have ended before the actor
        forwarder.lock().await.forward_all().await;
    }

    async fn forward_all(&mut self) {
        let may_move = false;
        while self.forward(may_move).await {}
    }

    /// Waits until the actor has answered, or a thread runs its tasks. A full mailbox would keep the forwarder from moving there.
    async fn wait_while_blocked(&mut self, thread: &ArbiterHandle) {
        let (running, runs) = oneshot::channel::<()>();
        thread.spawn_fn(move || drop(running));
        let patience = self.wiring.time.clock.to_real(self.wiring.hubs.config.stall_time / 2);
        let _ = timeout(patience, select(poll_fn(|task| self.collect(task)), runs)).await;
    }

    /// Sends the next few messages, or none if it `may_move` and knows where to. Returns false once the subscription has ended.
    async fn forward(&mut self, may_move: bool) -> bool {
        let next = poll_fn(|task| {
            if may_move && self.unanswered.receiver.home().elsewhere().is_some() {
                return Poll::Ready(Some((0, Instant::now())));
            }
            self.poll_send(task)
        });
        let Some((count, began)) = next.await else { return false };
        self.pace.let_actor_run(count, began, &mut self.worked).await;
        true
    }

    /// Sends messages once there are some, and the actor has room. Returns their number and the time, or `None` at the end.
    fn poll_send(&mut self, task: &mut Context<'_>) -> Poll<Option<(usize, Instant)>> {
        let is_idle = self.collect(task).is_ready();
        let now = Instant::now();
        if std::mem::take(&mut self.has_answered) && now - self.progressed >= PROGRESS_INTERVAL {
            self.progressed = now;
            self.messages.set_away(false);
        }
        // one large message holds up no other
        if self.unanswered.len() > 1 && self.charged >= MAX_UNANSWERED_BYTES {
            return Poll::Pending;
        }
        if self.taken.is_empty() {
            let most = BATCH.saturating_sub(self.unanswered.len()).max(1);
            let Poll::Ready(has_more) = self.messages.poll_many(task, most, &mut self.taken) else {
                self.work.take_if(|_| is_idle);
                return Poll::Pending;
            };
            if !has_more {
                return Poll::Ready(None);
            }
        }
        if self.subscription.is_aborted() {
            return Poll::Ready(None);
        }
        if !self.unanswered.receiver.is_connected() {
            // the messages that have ended with the mailbox are counted first
            return self.collect(task).map(|()| None);
        }
        self.work.get_or_insert_with(|| self.wiring.stage.residents.work.begin());
        let place = self.messages.0.place.clone();
        match reading(&place.caller, || (0..self.pace.at_once).map_while(|_| self.send_one()).count()) {
            // an answer makes room, and wakes the task
            0 => Poll::Pending,
            count => {
                if !self.unanswered.receiver.home().is_known() {
                    // only an answer that is awaited shows the actor's thread
                    let _ = self.collect(task);
                }
                Poll::Ready(Some((count, now)))
            }
        }
    }

    /// Sends the next message or gap, unless there is none or it has no room.
    fn send_one(&mut self) -> Option<()> {
        let charge = match self.taken.front()? {
            Delivery::Message(message) => self.charge(message)?,
            _ => Charge::default(),
        };
        let place = &self.messages.0.place;
        // the code that reads a message is the application's, and may panic
        let read = |message: &Packed| match catch_unwind(AssertUnwindSafe(|| message.read())) {
            Ok(read) => read.map_err(|why| place.unreadable(why)),
            Err(_) => Err(place.unreadable("reading it has panicked")),
        };
        match self.messages.item_of(self.taken.pop_front()?, read) {
            Ok(message) => {
                self.charged += charge.bytes;
                // If the actor has stopped, the next turn finds that.
                self.unanswered.send(message, charge);
            }
            Err(gap) => {
                self.gaps.fetch_add(1, Ordering::Relaxed);
                if let Some(on_gap) = &self.on_gap {
                    on_gap.do_send(gap);
                }
            }
        }
        Some(())
    }

    /// Takes room for a message. All subscribers of the node together have one share of that for one-way messages.
    fn charge(&self, message: &Packed) -> Option<Charge> {
        let bytes = LOCAL_BYTES + message.bytes().len();
        if self.unanswered.len() < BATCH {
            return Some(Charge { bytes, _permit: None });
        }
        if self.charged + bytes > MAX_UNANSWERED_BYTES {
            return None;
        }
        let permit = self.wiring.budgets.posted.take(client_of(Client::NODE, "topics"), bytes).ok()?;
        Some(Charge { bytes, _permit: Some(permit) })
    }

    /// Notes the answers that have come. It is ready if none is missing.
    fn collect(&mut self, task: &mut Context<'_>) -> Poll<()> {
        let Forwarder { wiring, messages, unanswered, charged, has_answered, taken, .. } = self;
        let further = taken.len().min(MAX_AT_ONCE);
        unanswered.receiver.home().clone().locate(task, &mut |task| {
            unanswered.collect(task, further, |charge, result| {
                *has_answered = true;
                *charged -= charge.bytes;
                if result.is_none() {
                    let subscriber = format!("a subscriber of {}", messages.0.place);
                    wiring.reports.message_failed(MessageKind::Shared, &subscriber, &crashed(&subscriber));
                }
            })
        })
    }
}
