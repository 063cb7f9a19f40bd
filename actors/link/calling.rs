//! [`Links`]: the links that one thread of a node has opened.
//!
//! ```text
//! no link -> opening -> open -> over: it is unused, silent, or the least recently used of too many
//!               |         '---> broken: the calls under way are `Interrupted`, and the next call opens another link
//!               '-> refused: the messages that wait become plain requests, as do those of the next ten seconds
//! ```

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt,
    future::poll_fn,
    pin::{Pin, pin},
    rc::{Rc, Weak},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use chinwag_protocol::{
    call::{CallError, ErrorKind, MAX_DEADLINE},
    identity::NodeAddr,
    link::{CallerEnd, Ended, Health, Lane, Parcel},
    value::Text,
};
use futures_util::task::AtomicWaker;
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use crate::{
    platform::transport::{Replier, TransportFuture, Typed},
    runtime::task::spawn,
};

/// The most links of one thread. A guess: as many as a large cluster of processes has members.
pub const MOST_LINKS: usize = 1_024;

/// How long a link stays open without a call, unless its peer watches it. Shorter than the time for which a server keeps it.
const IDLE: Duration = Duration::from_secs(20);

/// How long a peer is not asked again that knows no links, and how long one attempt to open a link may take. Both are guesses.
const REFUSAL: Duration = Duration::from_secs(10);
const ATTEMPT: Duration = Duration::from_secs(10);

/// How often the messages that wait for a link are checked for senders that have given up. A guess.
const CHECK: Duration = Duration::from_millis(100);

/// The deadline of a flush: the longest that a node grants by default.
const FLUSH: Duration = Duration::from_secs(60);

/// Carries whole batches to a peer and back, in order.
pub trait Socket {
    /// Returns the next batch that has arrived, or `None` if the connection has ended.
    fn poll_receive(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>>;

    /// Sends batches while `next` has some and the connection takes them, and wakes the task when it takes more. Returns false if the
    /// connection has ended.
    fn send(&mut self, task: &mut Context<'_>, next: &mut dyn FnMut() -> Option<Bytes>) -> bool;

    /// Counts the bytes of unfinished answers as memory of the peer. Returns false if there is no room for them.
    fn hold(&mut self, _task: &mut Context<'_>, _bytes: usize) -> bool {
        true
    }

    /// Tells the peer that the link ends on purpose.
    fn close(&mut self, task: &mut Context<'_>);
}

/// How an attempt to open a link has ended.
#[derive(Debug)]
pub enum Dialled<S, I> {
    /// There is a socket, and this is known of the peer.
    Open(S, I),
    /// The peer knows no links.
    Unsupported,
    /// The peer opens no link now. A plain request finds out why.
    Refused,
    /// There is no connection.
    Failed(CallError),
}

/// What links need of a transport.
pub trait Network: 'static {
    /// The socket of a link.
    type Socket: Socket;
    /// What a connection proves of the peer.
    type Identity: Clone;

    /// Opens a socket to a peer.
    fn dial(&self, to: &NodeAddr) -> TransportFuture<Dialled<Self::Socket, Self::Identity>>;

    /// Sends a message without a link.
    fn send_plain(&self, to: &NodeAddr, typed: Typed, replier: Replier);
}

/// The links of a transport. They close when it is dropped and their calls have ended.
pub struct Links<N: Network>(Rc<Pool<N>>);

type Peer = (u16, Text, Text);

struct Pool<N: Network> {
    network: N,
    longest: usize,
    began: Instant,
    links: RefCell<BTreeMap<Peer, Rc<Link<N::Identity>>>>,
    /// Until when each peer counts as one without links.
    refusals: RefCell<BTreeMap<Peer, Instant>>,
}

struct Link<I> {
    to: NodeAddr,
    began: Instant,
    end: RefCell<CallerEnd<Replier>>,
    /// What waits while the link opens, each with its deadline. `None` once it is open.
    opening: RefCell<Option<Vec<(Waiting, Instant, Replier)>>>,
    identity: RefCell<Option<I>>,
    health: Cell<Health>,
    idle: Cell<Duration>,
    task: AtomicWaker,
}

#[allow(clippy::large_enum_variant, reason = "flushes are rare")]
enum Waiting {
    Message(Typed),
    Flush(Lane),
}

fn peer(to: &NodeAddr) -> Peer {
    (to.port(), to.ip().into(), to.prefix().into())
}

impl<N: Network> fmt::Debug for Links<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Links({})", self.0.links.borrow().len())
    }
}

impl<N: Network> Drop for Pool<N> {
    fn drop(&mut self) {
        self.links.get_mut().values().for_each(|link| link.close_when_unused());
    }
}

impl<N: Network> Links<N> {
    /// Begins without links. They read answers of at most `longest` bytes.
    pub fn new(network: N, longest: usize) -> Links<N> {
        Links(Rc::new(Pool {
            network,
            longest,
            began: Instant::now(),
            links: RefCell::default(),
            refusals: RefCell::default(),
        }))
    }

    /// Returns the network.
    pub fn network(&self) -> &N {
        &self.0.network
    }

    /// Returns whether a link to a peer is open or opens.
    pub fn has(&self, to: &NodeAddr) -> bool {
        self.0.links.borrow().contains_key(&peer(to))
    }

    /// Returns what is known of a peer, if a link to it is open and the peer answers on it.
    pub fn usable(&self, to: &NodeAddr) -> Option<N::Identity> {
        self.0.links.borrow().get(&peer(to)).filter(|link| link.health.get() == Health::Good)?.identity.borrow().clone()
    }

    /// Begins to open a link unless there is one, and keeps it open for at least this long after each call.
    pub fn open(&self, to: &NodeAddr, idle: Option<Duration>) {
        if let Some((link, idle)) = self.0.link(to).zip(idle) {
            link.idle.set(idle.min(MAX_DEADLINE));
        }
    }

    /// Makes a call that needs no order over a link that is [usable](Self::usable).
    pub fn call(&self, to: &NodeAddr, parcel: Parcel, replier: Replier) {
        let Some(link) = self.0.links.borrow().get(&peer(to)).cloned() else { return replier.reply(Err(broken(to))) };
        link.end.borrow_mut().call(link.began.elapsed(), None, parcel, replier);
        link.task.wake();
    }

    /// Sends a typed message, over a link if the peer takes one.
    pub fn send(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        match self.0.link(to) {
            Some(link) => link.send(typed.call.context.time_left, Waiting::Message(typed), replier),
            None => self.0.network.send_plain(to, typed, replier),
        }
    }

    /// Replies once the peer has begun with the messages of a lane.
    pub fn flush(&self, to: &NodeAddr, lane: Lane, replier: Replier) {
        match self.0.links.borrow().get(&peer(to)) {
            Some(link) => link.send(FLUSH, Waiting::Flush(lane), replier),
            None => replier.reply(Ok(Bytes::new())),
        }
    }
}

impl<N: Network> Pool<N> {
    /// Returns the link to a peer, which may have yet to open. Returns `None` if the peer takes none, or all links have calls under way.
    fn link(self: &Rc<Self>, to: &NodeAddr) -> Option<Rc<Link<N::Identity>>> {
        let (peer, mut links) = (peer(to), self.links.borrow_mut());
        if let Some(link) = links.get(&peer) {
            return Some(link.clone());
        }
        if self.refusals.borrow().get(&peer).is_some_and(|until| Instant::now() < *until) {
            return None;
        }
        if links.len() >= MOST_LINKS {
            let open = links.iter().filter(|(_, link)| link.opening.borrow().is_none());
            let (_, oldest) =
                open.filter_map(|(peer, link)| Some((link.end.borrow().unused_since()?, peer.clone()))).min()?;
            links.remove(&oldest)?.close_when_unused();
        }
        let link = Rc::new(Link {
            to: to.clone(),
            began: self.began,
            end: RefCell::new(CallerEnd::new(self.began.elapsed(), self.longest)),
            opening: RefCell::new(Some(Vec::new())),
            identity: RefCell::default(),
            health: Cell::new(Health::Good),
            idle: Cell::new(IDLE),
            task: AtomicWaker::new(),
        });
        links.insert(peer, link.clone());
        spawn(Running { link: link.clone(), pool: Rc::downgrade(self) }.run(self.clone()));
        Some(link)
    }

    fn note_refusal(&self, to: &NodeAddr) {
        let (mut refusals, now) = (self.refusals.borrow_mut(), Instant::now());
        if refusals.len() >= MOST_LINKS {
            refusals.pop_first();
        }
        refusals.insert(peer(to), now + REFUSAL);
    }
}

impl<I> Link<I> {
    fn send(&self, time_left: Duration, waiting: Waiting, replier: Replier) {
        if let Some(opening) = &mut *self.opening.borrow_mut() {
            opening.push((waiting, Instant::now() + time_left, replier));
            return self.task.wake();
        }
        let (mut end, now) = (self.end.borrow_mut(), self.began.elapsed());
        match waiting {
            Waiting::Flush(lane) => end.flush(now, lane, time_left, replier),
            Waiting::Message(Typed { mut call, message, lane }) => {
                call.context.time_left = time_left;
                end.call(now, Some(lane), Parcel { call, body: message.into(), is_packed: true }, replier);
            }
        }
        self.task.wake();
    }

    fn close_when_unused(&self) {
        self.idle.set(Duration::ZERO);
        self.task.wake();
    }

    /// Ends what has waited for too long for the link to open. Returns when to do so again, if anything still waits.
    fn expire_waiting(&self) -> Option<Instant> {
        let (mut opening, now) = (self.opening.borrow_mut(), Instant::now());
        let waiting = opening.as_mut()?;
        for (_, _, replier) in waiting.extract_if(.., |(_, deadline, replier)| *deadline <= now || replier.is_gone()) {
            replier.reply(Err(CallError::new(
                ErrorKind::DeadlineExceeded,
                format!("{} did not open a link in time", self.to),
            )));
        }
        waiting.iter().map(|(_, deadline, _)| (*deadline).min(now + CHECK)).min()
    }
}

fn broken(to: &NodeAddr) -> CallError {
    CallError::new(ErrorKind::Interrupted, format!("{to}: the connection ended before the answer"))
}

/// The task of a link. Dropping it ends the calls, also when the runtime ends.
struct Running<N: Network> {
    link: Rc<Link<N::Identity>>,
    pool: Weak<Pool<N>>,
}

impl<N: Network> Drop for Running<N> {
    fn drop(&mut self) {
        self.retire();
        let waiting = self.link.opening.take().into_iter().flatten().map(|(_, _, replier)| replier);
        let under_way = self.link.end.borrow_mut().end();
        waiting
            .chain(under_way.map(|ended| ended.caller))
            .for_each(|replier| replier.reply(Err(broken(&self.link.to))));
    }
}

impl<N: Network> Running<N> {
    /// Makes the next call open another link.
    fn retire(&self) {
        let Some(pool) = self.pool.upgrade() else { return };
        let (peer, mut links) = (peer(&self.link.to), pool.links.borrow_mut());
        if links.get(&peer).is_some_and(|link| Rc::ptr_eq(link, &self.link)) {
            links.remove(&peer);
            self.link.idle.set(Duration::ZERO);
        }
    }

    async fn run(self, pool: Rc<Pool<N>>) {
        let Some(mut socket) = self.open(pool).await else { return };
        let mut timer = pin!(sleep(Duration::ZERO));
        poll_fn(|task| self.poll(&mut socket, timer.as_mut(), task)).await;
    }

    /// Opens the socket, and passes on what has waited for it.
    async fn open(&self, pool: Rc<Pool<N>>) -> Option<N::Socket> {
        let (link, to) = (&*self.link, &self.link.to);
        let (mut dialling, mut began) = (pool.network.dial(to), Instant::now());
        // This sleeps unless messages wait. A thousand nodes that polled here would starve the one that they all wait for.
        let mut timer = pin!(sleep(ATTEMPT));
        let opening = poll_fn(|task| {
            loop {
                link.task.register(task.waker());
                if let Poll::Ready(dialled) = dialling.as_mut().poll(task) {
                    return Poll::Ready(Some(dialled));
                }
                let check = link.expire_waiting();
                if began.elapsed() < ATTEMPT {
                    timer.as_mut().reset(check.unwrap_or(began + ATTEMPT).min(began + ATTEMPT));
                    ready!(timer.as_mut().poll(task));
                } else if check.is_some() {
                    // TCP waits longer and longer between its own attempts
                    (dialling, began) = (pool.network.dial(to), Instant::now());
                } else {
                    return Poll::Ready(None);
                }
            }
        });
        let dialled = opening.await?;
        link.expire_waiting();
        let waiting = link.opening.take().into_iter().flatten();
        let waiting = waiting
            .map(|(waiting, deadline, replier)| (waiting, deadline.saturating_duration_since(Instant::now()), replier));
        match dialled {
            Dialled::Open(socket, identity) => {
                link.identity.replace(Some(identity));
                waiting.for_each(|(waiting, time_left, replier)| link.send(time_left, waiting, replier));
                return Some(socket);
            }
            Dialled::Failed(why) => waiting.for_each(|(_, _, replier)| replier.reply(Err(why.clone()))),
            Dialled::Unsupported | Dialled::Refused => {
                if matches!(dialled, Dialled::Unsupported) {
                    pool.note_refusal(to);
                }
                for (waiting, time_left, replier) in waiting {
                    let Waiting::Message(mut typed) = waiting else { continue };
                    typed.call.context.time_left = time_left;
                    pool.network.send_plain(to, typed, replier);
                }
            }
        }
        None
    }

    /// Receives answers and sends calls until the link ends.
    fn poll(&self, socket: &mut N::Socket, mut timer: Pin<&mut Sleep>, task: &mut Context<'_>) -> Poll<()> {
        let link = &*self.link;
        link.task.register(task.waker());
        let (mut end, now) = (link.end.borrow_mut(), link.began.elapsed());
        while let Poll::Ready(batch) = socket.poll_receive(task) {
            if batch.is_none_or(|batch| end.receive(now, batch, Replier::reply).is_err()) {
                return Poll::Ready(());
            }
        }
        if timer.as_mut().poll(task).is_ready() {
            for Ended { caller, names: [service, method] } in end.sweep(now, Replier::is_gone) {
                let late = format!("{} did not answer {service}.{method} in time", link.to);
                caller.reply(Err(CallError::new(ErrorKind::DeadlineExceeded, late)));
            }
        }
        link.health.set(end.health(now, link.idle.get()));
        match link.health.get() {
            Health::Over => {
                socket.close(task);
                return Poll::Ready(());
            }
            Health::Retired => self.retire(),
            Health::Good | Health::Doubted => {}
        }
        if !socket.hold(task, end.frames.unfinished()) || !socket.send(task, &mut || end.frames.next_batch()) {
            return Poll::Ready(());
        }
        let wake_at = link.began + end.wake_at(link.idle.get());
        if timer.is_elapsed() || wake_at != timer.deadline() {
            timer.set(sleep_until(wake_at));
            if timer.poll(task).is_ready() {
                task.waker().wake_by_ref();
            }
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    /// Opens every link at once, to a peer that says nothing.
    struct Silent;

    impl Socket for Silent {
        fn poll_receive(&mut self, _: &mut Context<'_>) -> Poll<Option<Bytes>> {
            Poll::Pending
        }

        fn send(&mut self, _: &mut Context<'_>, _: &mut dyn FnMut() -> Option<Bytes>) -> bool {
            true
        }

        fn close(&mut self, _: &mut Context<'_>) {}
    }

    impl Network for Silent {
        type Socket = Silent;
        type Identity = ();

        fn dial(&self, _: &NodeAddr) -> TransportFuture<Dialled<Silent, ()>> {
            Box::pin(async { Dialled::Open(Silent, ()) })
        }

        fn send_plain(&self, _: &NodeAddr, _: Typed, _: Replier) {}
    }

    /// Opens no link, and counts how often it is asked whether it has.
    struct Slow(Rc<Cell<u32>>);

    impl Network for Slow {
        type Socket = Silent;
        type Identity = ();

        fn dial(&self, _: &NodeAddr) -> TransportFuture<Dialled<Silent, ()>> {
            let polls = self.0.clone();
            Box::pin(poll_fn(move |_| {
                polls.set(polls.get() + 1);
                Poll::Pending
            }))
        }

        fn send_plain(&self, _: &NodeAddr, _: Typed, _: Replier) {}
    }

    #[test]
    fn a_link_that_opens_sleeps_until_it_gives_up() {
        actix::System::new().block_on(async {
            tokio::time::pause();
            let (links, peer) = (Links::new(Slow(Rc::default()), 1 << 10), NodeAddr::new("127.0.0.1", 1));
            links.open(&peer, None);
            sleep(2 * ATTEMPT).await;
            assert!(!links.has(&peer) && links.network().0.get() < 5, "{:?}", links.network().0);
        });
    }

    #[test]
    fn the_number_of_links_is_bounded_and_the_least_recently_used_give_way() {
        actix::System::new().block_on(async {
            let (links, peer) =
                (Links::new(Silent, 1 << 10), |number: usize| NodeAddr::new("127.0.0.1", 1 + number as u16));
            for number in 0..MOST_LINKS + 10 {
                links.open(&peer(number), None);
                while links.usable(&peer(number)).is_none() {
                    tokio::task::yield_now().await;
                }
            }
            assert!((0..MOST_LINKS + 10).all(|number| links.has(&peer(number)) == (number >= 10)));
        });
    }
}
