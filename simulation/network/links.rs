//! The sockets of simulated links. Both ends are those that real nodes run ([`chinwag_actors::link`]).
//!
//! A connection behaves as one of TCP does: it keeps the order, takes time for each byte, sends a lost batch again, and waits while the
//! network is cut. It ends with a process, but not with a host that vanishes, and [`Network::break_links`] ends it with bytes under way.

use std::{
    cell::{Ref, RefCell},
    future::poll_fn,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, ready},
    time::Duration,
};

use chinwag_actors::{
    handle::NodeHandle,
    link::{self, Bytes, Dialled, Host, Serving, Socket},
    request::Response,
    transport::{Replier, Transport as _, TransportFuture, Typed},
};
use chinwag_protocol::{
    call::{CallError, MAX_DEADLINE},
    identity::NodeAddr,
    link::{Frames, Parcel},
    packed::Packed,
};
use futures_util::future::LocalBoxFuture;
use tokio::{
    sync::oneshot,
    time::{Instant, Sleep, sleep, sleep_until},
};

use super::{Network, NodeTransport, OPENING, address::index, pipe::Pipe};
use crate::machine::{
    server::Server,
    slot::{NodeSlot, NodeState},
};

/// How long TCP waits before it sends again.
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// A sender's buffer holds what the network carries in this time.
const BUFFER_TIME: Duration = Duration::from_millis(2);

/// How often a receiver notices the bytes of a batch that takes long.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the time of TCP's next retransmission, given that of its first attempt. Those in between would fail, and are not simulated.
fn next_attempt(first: Instant) -> Instant {
    let attempts = first.elapsed().as_nanos().div_ceil(RETRANSMISSION.as_nanos()).max(1);
    first + RETRANSMISSION * u32::try_from(attempts).unwrap_or(u32::MAX)
}

/// One end of a connection.
pub(crate) struct End {
    network: Rc<Network>,
    me: usize,
    peer: usize,
    sending: Rc<RefCell<Pipe>>,
    receiving: Rc<RefCell<Pipe>>,
    /// The timers for receiving and for sending.
    timers: [Option<Pin<Box<Sleep>>>; 2],
    /// While the way is cut, the next change of the network.
    mending: Option<LocalBoxFuture<'static, ()>>,
    /// In a shuffled run, the last instant in which this end has had its turn.
    turn: Option<Instant>,
    /// The batch that takes its turns on the line of the node, if nodes have lines.
    leaving: Option<Leaving>,
}

/// A batch of which some bytes are not on the line yet.
struct Leaving {
    batch: Bytes,
    bytes_left: usize,
    /// How long each part takes once it has left.
    transit: Duration,
}

impl End {
    fn wait(&mut self, timer: usize, until: Instant, task: &mut Context<'_>) -> Poll<()> {
        let timer = &mut self.timers[timer];
        if until <= Instant::now() {
            *timer = None;
            return Poll::Ready(());
        }
        timer.take_if(|timer| timer.deadline() != until);
        timer.get_or_insert_with(|| Box::pin(sleep_until(until))).as_mut().poll(task)
    }

    /// Waits until the buffer takes more.
    fn poll_room(&mut self, task: &mut Context<'_>) -> Poll<()> {
        loop {
            let free_at = self.sending.borrow().free_at.and_then(|free_at| free_at.checked_sub(BUFFER_TIME));
            if let Some(free_at) = free_at {
                ready!(self.wait(1, free_at, task));
            }
            let Some(leaving) = self.leaving.take() else { return Poll::Ready(()) };
            self.take_turn(leaving);
        }
    }

    fn write(&mut self, batch: Option<Bytes>) {
        let bytes = batch.as_ref().map_or(0, Bytes::len);
        let transit = self.network.transit(self.me, self.peer);
        self.network.recorder.count(|counts| {
            counts.frames += u64::from(batch.is_some());
            counts.bytes += bytes as u64;
            counts.crossing_bytes += self.network.places.across(self.me, self.peer).map_or(0, |_| bytes as u64);
        });
        match batch {
            Some(batch) if self.network.has_lines() => self.take_turn(Leaving { batch, bytes_left: bytes, transit }),
            batch => self.send_whole(batch, transit),
        }
    }

    /// Sends a batch on a link that has the bandwidth to itself.
    fn send_whole(&self, batch: Option<Bytes>, transit: Duration) {
        let mut pipe = self.sending.borrow_mut();
        let now = Instant::now();
        let seconds = batch.as_ref().map_or(0, Bytes::len) as f64
            / self.network.conditions.get().bandwidth.unwrap_or(u64::MAX) as f64;
        let first = pipe.free_at.unwrap_or(now).max(now);
        let free_at = first + Duration::from_secs_f64(seconds);
        pipe.free_at = Some(free_at);
        for part in (1..).map(|count| first + PROGRESS_INTERVAL * count).take_while(|part| *part < free_at) {
            pipe.push(part + transit, Some(Bytes::new()));
        }
        pipe.push(free_at + transit, batch);
    }

    /// Puts the next part of a batch on the line of the node. The receiver notices each part, and gets the batch with the last one.
    fn take_turn(&mut self, mut leaving: Leaving) {
        let bytes = leaving.bytes_left.min(self.network.turn_bytes());
        let departure = self.network.queue_on_line(self.me, bytes);
        let mut pipe = self.sending.borrow_mut();
        pipe.free_at = Some(departure);
        pipe.departures.retain(|departure| *departure > Instant::now());
        pipe.departures.push_back(departure);
        leaving.bytes_left -= bytes;
        if leaving.bytes_left == 0 {
            pipe.push(departure + leaving.transit, Some(leaving.batch));
        } else {
            pipe.push(departure + leaving.transit, Some(Bytes::new()));
            self.leaving = Some(leaving);
        }
    }
}

impl Socket for End {
    fn poll_receive(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        loop {
            self.receiving.borrow_mut().reader = Some(task.waker().clone());
            let Some(arrival) = self.receiving.borrow().under_way.front().map(|(arrival, _)| *arrival) else {
                return Poll::Pending;
            };
            if let Some(mending) = &mut self.mending {
                ready!(mending.as_mut().poll(task));
                self.mending = None;
                if let Some((arrival, _)) = self.receiving.borrow_mut().under_way.front_mut() {
                    *arrival = next_attempt(*arrival);
                }
                continue;
            }
            ready!(self.wait(0, arrival, task));
            if let Some(shuffle) = &self.network.shuffle {
                ready!(shuffle.poll_turn(&mut self.turn, task));
            }
            let mut pipe = self.receiving.borrow_mut();
            match pipe.under_way.front_mut() {
                Some((arrival, _)) if !self.network.carries_bytes(self.peer, self.me) => {
                    let network = self.network.clone();
                    *arrival = Instant::now();
                    self.mending = Some(Box::pin(async move { network.mended.notified().await }));
                }
                Some((_, None)) | None => return Poll::Ready(None),
                Some(_) => {
                    self.network.work(self.me, 1);
                    return Poll::Ready(pipe.under_way.pop_front().and_then(|(_, batch)| batch));
                }
            }
        }
    }

    fn send(&mut self, task: &mut Context<'_>, frames: &mut Frames) -> bool {
        while self.poll_room(task).is_ready()
            && let Some(batch) = frames.next_batch()
        {
            self.write(Some(batch));
        }
        true
    }

    fn close(&mut self, _: &mut Context<'_>) {}
}

impl Drop for End {
    fn drop(&mut self) {
        // the table of nodes is in use while one of them is replaced
        let has_vanished =
            |slots: Ref<'_, Vec<NodeSlot>>| slots.get(self.me).is_none_or(|slot| slot.state == NodeState::Vanished);
        if tokio::runtime::Handle::try_current().is_ok() && !self.network.slots.try_borrow().is_ok_and(has_vanished) {
            self.write(None);
        }
    }
}

/// The end of a link on the node that is called.
struct Called(End, Rc<Server>, NodeHandle);

impl Host for Called {
    fn poll_batch(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.0.poll_receive(task)
    }

    fn perform(&mut self, parcel: Parcel) -> Response<Packed> {
        self.0.network.note_arrival(self.0.peer, self.0.me, &parcel);
        self.0.network.note_arrival_on_line(self.0.peer, self.0.me, &parcel);
        let method = self.0.network.targets.note_request(self.0.peer, &parcel.call);
        let response = self.1.perform(&self.2, parcel);
        let Some(method) = method else { return response };
        let network = self.0.network.clone();
        let me = self.0.me;
        response.map(move |answer| {
            network.targets.note_answer(me, method);
            answer
        })
    }
}

impl Called {
    /// It takes a box, because its future would otherwise hold the end twice.
    async fn serve(mut self: Box<Self>) {
        let mut serving = Serving::new(self.1.limits.for_transfers().bytes, MAX_DEADLINE, self.1.callers.clone());
        while let Some(batch) = poll_fn(|task| serving.poll(&mut *self, task)).await {
            self.0.write(Some(batch));
            poll_fn(|task| self.0.poll_room(task)).await;
        }
    }
}

impl link::Network for NodeTransport {
    type Socket = End;
    type Identity = ();

    fn dial(&self, to: &NodeAddr) -> TransportFuture<Dialled<End, ()>> {
        let network = self.network.clone();
        let from = self.index;
        let address = to.clone();
        let to = index(to).unwrap_or(usize::MAX);
        Box::pin(async move {
            while !network.carries_bytes(from, to)
                || !network.carries_bytes(to, from)
                || matches!(network.state(to), NodeState::Vanished | NodeState::Paused)
            {
                let attempt = Instant::now();
                network.mended.notified().await;
                sleep_until(next_attempt(attempt)).await;
            }
            if !network.has_lines() {
                sleep(network.transit(from, to) + network.transit(to, from)).await;
            }
            let there = network
                .slots
                .borrow()
                .get(to)
                .filter(|slot| slot.state.lives())
                .map(|slot| (slot.node.clone(), slot.process.clone(), slot.server.clone()));
            let Some((node, process, server)) = there else {
                return Dialled::Failed(CallError::refused(format!("nobody listens at {address}")));
            };
            let pipes: [Rc<RefCell<Pipe>>; 2] = Default::default();
            network.note_pipes([from, to], &pipes);
            let end = |me, peer, sending: usize| End {
                network: network.clone(),
                me,
                peer,
                sending: pipes[sending].clone(),
                receiving: pipes[1 - sending].clone(),
                timers: [None, None],
                mending: None,
                turn: None,
                leaving: None,
            };
            for node in [from, to] {
                network.work(node, OPENING);
            }
            let called = Box::new(Called(end(to, from, 1), server, node));
            let (accept, accepted) = oneshot::channel::<()>();
            process.spawn_reader(async move {
                drop(accept);
                called.serve().await;
            });
            // a slow peer takes its time
            let _ = accepted.await;
            network.recorder.count(|counts| counts.frames += 2);
            Dialled::Open(end(from, to, 0), ())
        })
    }

    fn send_plain(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        let (transport, to) = (self.without_links(), to.clone());
        typed.send_unlinked(replier, move |call| transport.call(&to, call));
    }
}

impl Network {
    /// Whether a batch can pass now. A way that loses everything is as good as cut.
    fn carries_bytes(&self, from: usize, to: usize) -> bool {
        self.connected(from, to) && self.link(from, to).loss != Some(1.0)
    }

    /// Draws how long a batch takes, with the times that it is sent again.
    fn transit(&self, from: usize, to: usize) -> Duration {
        let attempts = (0..64).map(|lost| Some(RETRANSMISSION * lost + self.depart(from, to).ok()?));
        if self.carries_bytes(from, to) {
            attempts.flatten().next().unwrap_or(64 * RETRANSMISSION)
        } else {
            RETRANSMISSION
        }
    }

    /// Notes a connection. Those that have ended are dropped only when the list is full, so that each costs the same among any number.
    fn note_pipes(&self, nodes: [usize; 2], pipes: &[Rc<RefCell<Pipe>>]) {
        let mut all = self.pipes.borrow_mut();
        if all.len() + pipes.len() > all.capacity() {
            all.retain(|(_, pipe)| pipe.strong_count() > 0);
            let living = all.len();
            all.reserve(living);
        }
        all.extend([nodes, [nodes[1], nodes[0]]].into_iter().zip(pipes.iter().map(Rc::downgrade)));
    }

    /// Drops the bytes that wait on the line of a host, and those that it has yet to send again because their way is cut.
    pub(crate) fn drop_unsent(&self, host: usize) {
        let pipes = self.pipes.borrow();
        for pipe in pipes.iter().filter(|([from, _], _)| *from == host).filter_map(|(_, pipe)| pipe.upgrade()) {
            pipe.borrow_mut().drop_queued();
        }
        let blocked = pipes.iter().filter(|([from, to], _)| *from == host && !self.carries_bytes(*from, *to));
        for pipe in blocked.filter_map(|(_, pipe)| pipe.upgrade()) {
            pipe.borrow_mut().under_way.clear();
        }
    }

    /// Ends the connections of a node at once. What is under way on them is lost.
    pub(crate) fn break_links(&self, node: usize) {
        let pipes = self.pipes.borrow();
        for pipe in pipes.iter().filter(|(nodes, _)| nodes.contains(&node)).filter_map(|(_, pipe)| pipe.upgrade()) {
            pipe.borrow_mut().under_way.clear();
            pipe.borrow_mut().push(Instant::now(), None);
        }
    }
}
