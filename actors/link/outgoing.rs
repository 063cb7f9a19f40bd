//! [`Link`]: one connection to a peer, and the calls that wait for it.

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    link::{CallerEnd, Ended, Health, Parcel, Succession},
};
use futures_util::task::AtomicWaker;
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use super::{
    manner::Manner,
    socket::{Dialled, Network, Socket},
};
use crate::platform::transport::{Replier, Typed};

/// How long one attempt to open a link may take, and after what time it is doubted. TCP waits longer and longer between its own attempts,
/// so a request on a new connection may then be sooner. Both are guesses.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const SLOW_ATTEMPT: Duration = Duration::from_secs(1);

/// How often the calls that wait for a link are checked for callers that have given up. A guess.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Link<I> {
    pub to: NodeAddr,
    /// The moment from which `end` counts its times.
    pub began: Instant,
    pub end: RefCell<CallerEnd<Replier>>,
    /// What has not been sent because the link opens, is stale or is silent. The next link takes it over.
    pub waiting: RefCell<Vec<UnsentItem>>,
    /// `None` while the link opens.
    pub identity: RefCell<Option<I>>,
    pub open_since: Cell<Option<Instant>>,
    pub health: Cell<Health>,
    /// How long the link stays open without a call.
    pub idle: Cell<Duration>,
    /// When gossip has last said that it needs the link.
    pub needed: Cell<Option<Instant>>,
    pub task: AtomicWaker,
}

pub(super) struct UnsentItem {
    pub what: UnsentContent,
    pub deadline: Instant,
    pub replier: Replier,
}

#[allow(clippy::large_enum_variant, reason = "few calls wait")]
pub(super) enum UnsentContent {
    Message(Typed),
    /// A call that needs no order. Its caller is told when it can go on.
    Call,
}

impl<I> Link<I> {
    pub(super) fn new(to: NodeAddr, began: Instant, longest: usize, idle: Duration) -> Link<I> {
        let end = RefCell::new(CallerEnd::new(began.elapsed(), longest));
        Link {
            to,
            began,
            end,
            waiting: Default::default(),
            identity: Default::default(),
            open_since: Cell::new(None),
            health: Cell::new(Health::Good),
            idle: Cell::new(idle),
            needed: Default::default(),
            task: Default::default(),
        }
    }

    /// Sends something after all that waits.
    pub(super) fn send(&self, what: UnsentContent, time_left: Duration, replier: Replier) {
        let now = self.began.elapsed();
        if self.waiting.borrow().is_empty() && self.admits(now, Manner::Once) {
            self.write(now, what, time_left, replier);
        } else {
            self.waiting.borrow_mut().push(UnsentItem { what, deadline: self.began + now + time_left, replier });
        }
        self.task.wake();
    }

    pub(super) fn admits(&self, now: Duration, manner: Manner) -> bool {
        let is_repeatable = manner != Manner::Once;
        self.identity.borrow().is_some() && self.end.borrow_mut().admits(now, is_repeatable)
    }

    fn write(&self, now: Duration, what: UnsentContent, time_left: Duration, replier: Replier) {
        match what {
            UnsentContent::Call => replier.reply(Ok(Bytes::new())),
            UnsentContent::Message(Typed { mut call, message, lane }) => {
                call.context.time_left = time_left;
                let parcel = Parcel { call, body: message.into(), is_packed: true };
                self.end.borrow_mut().call(now, Some(lane), parcel, replier);
            }
        }
    }

    pub(super) fn close_after(&self, idle: Duration) {
        if self.idle.replace(idle) != idle {
            self.task.wake();
        }
    }

    /// Ends what has waited for too long. Returns when to do so again, if anything still waits.
    pub(super) fn expire_waiting(&self) -> Option<Instant> {
        let mut waiting = self.waiting.borrow_mut();
        let now = (!waiting.is_empty()).then(Instant::now)?;
        for over in waiting.extract_if(.., |waiting| waiting.deadline <= now || waiting.replier.is_gone()) {
            let late = format!("{} did not answer on a link in time", self.to);
            over.replier.reply(Err(CallError::new(ErrorKind::DeadlineExceeded, late)));
        }
        waiting.iter().map(|waiting| waiting.deadline.min(now + CHECK_INTERVAL)).min()
    }

    /// Opens the socket. Returns `None` if nothing waits for it any more.
    pub(super) async fn dial<N: Network<Identity = I>>(&self, network: &N) -> Option<Dialled<N::Socket, I>> {
        let mut dialling = network.dial(&self.to);
        let mut began = Instant::now();
        // This sleeps unless calls wait. A thousand nodes that polled here would starve the one that they all wait for.
        let mut timer = pin!(sleep(ATTEMPT_TIMEOUT));
        poll_fn(|task| {
            loop {
                self.task.register(task.waker());
                if let Poll::Ready(dialled) = dialling.as_mut().poll(task) {
                    return Poll::Ready(Some(dialled));
                }
                let check = self.expire_waiting();
                let spent = began.elapsed();
                if timer.is_elapsed() {
                    self.end.borrow_mut().note_late(timer.deadline().elapsed());
                }
                let [slow, long] = [SLOW_ATTEMPT, ATTEMPT_TIMEOUT].map(|time| time + self.end.borrow().grace());
                if spent >= slow {
                    self.health.set(Health::Doubted);
                }
                if spent < long {
                    let next = began + if spent < slow { slow } else { long };
                    timer.as_mut().reset(check.unwrap_or(next).min(next));
                    ready!(timer.as_mut().poll(task));
                } else if check.is_some() {
                    dialling = network.dial(&self.to);
                    began = Instant::now();
                    timer.as_mut().reset(began + SLOW_ATTEMPT);
                } else {
                    return Poll::Ready(None);
                }
            }
        })
        .await
    }

    pub(super) fn opened(&self, identity: I, succession: Succession) {
        self.end.borrow_mut().opened(self.began.elapsed(), succession);
        self.identity.replace(Some(identity));
        self.open_since.set(Some(Instant::now()));
    }

    /// Uses a socket until the link ends. `retire` is called once later calls may take another link, and `count` with the bytes
    /// that were sent and received.
    pub(super) async fn run(&self, mut socket: impl Socket, retire: impl Fn(), count: impl Fn(usize, usize)) {
        let mut timer = None;
        poll_fn(|task| self.poll(&mut socket, &mut timer, &retire, &count, task)).await;
    }

    /// Receives answers and sends calls. A link at rest has no timer.
    fn poll(
        &self,
        socket: &mut impl Socket,
        timer: &mut Option<Pin<Box<Sleep>>>,
        retire: &impl Fn(),
        count: &impl Fn(usize, usize),
        task: &mut Context<'_>,
    ) -> Poll<()> {
        self.task.register(task.waker());
        let now = self.began.elapsed();
        while let Poll::Ready(batch) = socket.poll_receive(task) {
            count(0, batch.as_ref().map_or(0, |batch| batch.len()));
            if batch.is_none_or(|batch| self.end.borrow_mut().receive(now, batch, Replier::reply).is_err()) {
                return Poll::Ready(());
            }
        }
        if let Some(expired) = timer.take_if(|timer| timer.as_mut().poll(task).is_ready()) {
            self.end.borrow_mut().note_late(expired.deadline().elapsed());
            for Ended { caller, names: [service, method] } in self.end.borrow_mut().sweep(now, Replier::is_gone) {
                let late = format!("{} did not answer {service}.{method} in time", self.to);
                caller.reply(Err(CallError::new(ErrorKind::DeadlineExceeded, late)));
            }
            self.expire_waiting();
        }
        let has_waited = !self.waiting.borrow().is_empty() && self.admits(now, Manner::Once);
        for UnsentItem { what, deadline, replier } in has_waited.then(|| self.take_waiting()).into_iter().flatten() {
            self.write(now, what, deadline.saturating_duration_since(self.began + now), replier);
        }
        self.health.set(self.end.borrow().health(now, self.idle.get()));
        match self.health.get() {
            // the callers that have waited make their calls first
            _ if has_waited => self.health.set(Health::Good),
            Health::Over => {
                socket.close(task);
                return Poll::Ready(());
            }
            Health::Retired if !self.end.borrow().has_ordered_calls() => retire(),
            Health::Good | Health::Doubted | Health::Retired => {}
        }
        if has_waited && self.end.borrow().unused_since().is_some() {
            // what the link has to say leaves in one write with these calls
            task.waker().wake_by_ref();
            return Poll::Pending;
        }
        let mut end = self.end.borrow_mut();
        let unsent = end.frames.unsent();
        if !socket.hold(task, end.frames.unfinished()) || !socket.send(task, &mut end.frames) {
            return Poll::Ready(());
        }
        if end.frames.unsent() < unsent {
            count(unsent - end.frames.unsent(), 0);
        }
        if end.is_at_rest() {
            end.frames.release();
            socket.release();
        }
        let wake_at = self.began.checked_add(end.wake_at(self.idle.get()));
        if wake_at != timer.as_ref().map(|timer| timer.deadline()) {
            *timer = wake_at.map(|at| Box::pin(sleep_until(at)));
            if timer.as_mut().is_some_and(|timer| timer.as_mut().poll(task).is_ready()) {
                task.waker().wake_by_ref();
            }
        }
        Poll::Pending
    }

    /// Takes what waits and has time left.
    pub(super) fn take_waiting(&self) -> Vec<UnsentItem> {
        self.expire_waiting();
        self.waiting.take()
    }
}
