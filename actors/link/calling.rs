//! [`Links`]: the links that one thread of a node has opened.
//!
//! ```text
//! no link -> opening -> open -> over: it is silent, stale without an answer, outdated, or the least recently used of too many
//!               |         '---> broken: the calls under way are `Interrupted`
//!               '-> refused: the calls that wait become plain requests, as do those of the next ten seconds
//! ```
//!
//! What waits for a link outlives it, and opens the next one.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt,
    rc::{Rc, Weak},
    time::Duration,
};

use bytes::Bytes;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Nid, NodeAddr},
    link::{Health, Lane, Parcel, Succession},
    routing::hash_key,
    rumor::Ring,
    value::Text,
};
use tokio::time::Instant;

use super::{
    manner::Manner,
    outgoing::{Link, UnsentContent, UnsentItem},
    socket::{Dialled, Network},
};
use crate::{
    platform::transport::{CountBytes, ListedLink, Replier, Typed},
    runtime::task::spawn,
};

/// The most links of one thread. A guess: as many as a large cluster of processes has members.
pub const MOST_LINKS: usize = 1_024;

/// How many of them stay open without a call. Each further one closes after 20 s. Both are guesses: a group of this size has links
/// between all its members, and a thousand nodes on one machine do not fill its memory with sockets.
pub const KEPT_LINKS: usize = 128;
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a peer is not asked again that knows no links, and one that opens none at present. Both are guesses.
const PAUSE_IF_UNSUPPORTED: Duration = Duration::from_secs(10);
const PAUSE_IF_REFUSED: Duration = Duration::from_secs(1);

/// What has become of a call that needs no order.
#[derive(Debug)]
pub enum Carried<I> {
    /// This is the answer of a peer.
    Answered(Bytes, I),
    /// It has left as a notice.
    Sent,
    /// It has to be made as a plain request.
    NoLink,
}

/// The links of a transport. They close when it is dropped and their calls have ended.
pub struct Links<N: Network>(Rc<Pool<N>>);

type LinkKey = (u16, Text, Text);

struct Pool<N: Network> {
    network: N,
    longest: usize,
    /// How many links stay open without a call, and for how long.
    kept: (usize, Duration),
    most: Cell<usize>,
    began: Instant,
    links: RefCell<BTreeMap<LinkKey, Rc<Link<N::Identity>>>>,
    /// The peers of those that are open.
    linked: RefCell<Rc<Ring<Nid>>>,
    /// The link that was found last, which is among these.
    recent: RefCell<Weak<Link<N::Identity>>>,
    /// The last link that was opened, to any peer.
    last: Cell<Succession>,
    /// The [grace](chinwag_protocol::link::CallerEnd::grace) that the last link had when it opened.
    grace: Cell<Duration>,
    /// Until when each peer gets plain requests, and whether typed messages are among these.
    refusals: RefCell<BTreeMap<LinkKey, (Instant, bool)>>,
    count: RefCell<Option<CountBytes>>,
}

fn key(to: &NodeAddr) -> LinkKey {
    (to.port(), to.ip().into(), to.prefix().into())
}

impl<N: Network> fmt::Debug for Links<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Links({})", self.0.links.borrow().len())
    }
}

impl<N: Network> Drop for Pool<N> {
    fn drop(&mut self) {
        for link in self.links.get_mut().values() {
            link.close_after(Duration::ZERO);
        }
    }
}

impl<N: Network> Links<N> {
    /// Begins without links. They read answers of at most `longest` bytes. No other thread that calls the same nodes has the same `id`.
    /// `kept` says how many links stay open without a call, and for how long.
    pub fn new(network: N, longest: usize, id: u64, kept: (usize, Duration)) -> Links<N> {
        let last = Cell::new(Succession { caller: id, number: 0 });
        let linked = RefCell::new(Rc::new(Ring::from_iter([])));
        Links(Rc::new(Pool {
            network,
            longest,
            kept,
            most: Cell::new(MOST_LINKS),
            began: Instant::now(),
            links: Default::default(),
            linked,
            recent: Default::default(),
            last,
            grace: Default::default(),
            refusals: Default::default(),
            count: Default::default(),
        }))
    }

    /// Limits the number of links that are open at a time to `most`.
    #[must_use]
    pub fn limited_to(self, most: usize) -> Links<N> {
        self.0.most.set(most.clamp(1, MOST_LINKS));
        self
    }

    /// Returns the network.
    pub fn network(&self) -> &N {
        &self.0.network
    }

    /// Reports the bytes of the links that open from now on.
    pub fn count_bytes(&self, count: CountBytes) {
        self.0.count.replace(Some(count));
    }

    /// Returns whether a link to a peer is open or opens.
    pub fn has(&self, to: &NodeAddr) -> bool {
        self.0.find(to).is_some()
    }

    /// Returns whether a link to a peer is open, and the peer answers on it.
    pub fn is_usable(&self, to: &NodeAddr) -> bool {
        self.0.find(to).is_some_and(|link| link.health.get() == Health::Good && link.identity.borrow().is_some())
    }

    /// Returns for how long the link to a peer has made no progress, if there is one.
    pub fn stalled_for(&self, to: &NodeAddr) -> Option<Duration> {
        self.0.find(to).map(|link| link.end.borrow().stalled_for(self.0.began.elapsed()))
    }

    /// Returns whether a message in a lane of the link to a peer waits for the link or for its socket.
    pub fn is_congested(&self, to: &NodeAddr, lane: Lane) -> bool {
        let Some(link) = self.0.find(to) else { return false };
        let is_in_lane = |item: &UnsentItem| matches!(&item.what, UnsentContent::Message(typed) if typed.lane == lane);
        link.end.borrow().frames.is_congested(lane) || link.waiting.borrow().iter().any(is_in_lane)
    }

    /// Describes each link.
    pub fn list(&self) -> Vec<ListedLink> {
        let describe = |link: &Rc<Link<N::Identity>>| {
            let state = match link.health.get() {
                _ if link.identity.borrow().is_none() => "opening",
                Health::Good => "open",
                Health::Doubted | Health::Retired | Health::Over => "silent",
            };
            let end = link.end.borrow();
            let calls = end.under_way() + link.waiting.borrow().len();
            let unsent = end.frames.unsent();
            ListedLink { to: link.to.to_string(), state, calls, unsent }
        };
        self.0.links.borrow().values().map(describe).collect()
    }

    /// Begins to open a link unless there is one.
    pub fn open(&self, to: &NodeAddr) {
        self.0.link(to, Sequencing::Unordered);
    }

    /// Makes the next call to a peer open another link. The present one closes when its calls have ended.
    pub fn close(&self, to: &NodeAddr) {
        if let Some(link) = self.0.links.borrow_mut().remove(&key(to)) {
            self.0.recent.take();
            self.0.change_linked(to, Ring::remove);
            link.close_after(Duration::ZERO);
        }
    }

    /// Retires the link to a peer if it has been open for at least `age`. Later calls wait for its calls to begin, and open another link.
    pub fn renew(&self, to: &NodeAddr, age: Duration) {
        if let Some(link) = self.0.find(to)
            && link.open_since.get().is_some_and(|since| since.elapsed() >= age)
        {
            link.end.borrow_mut().renew();
            // the link may close without sending a notice that it takes from now on
            link.health.set(Health::Retired);
            link.task.wake();
        }
    }

    /// Returns the peers to which links are open.
    pub fn linked(&self) -> Rc<Ring<Nid>> {
        self.0.linked.borrow().clone()
    }

    /// Opens a link unless there is one, and keeps it open. If there are too many, it takes the place of one that is needed less.
    pub fn keep(&self, to: &NodeAddr) {
        let Some(link) = self.0.link(to, Sequencing::Unordered) else { return };
        let (_, life) = self.0.kept;
        link.needed.set(Some(Instant::now()));
        if link.idle.get() != life {
            let links = self.0.links.borrow();
            if let Some(other) =
                links.values().filter(|link| link.idle.get() == life).min_by_key(|link| link.needed.get())
            {
                other.close_after(link.idle.get());
                link.close_after(life);
            }
        }
    }

    /// Notes that a peer has answered as one that knows no links.
    pub fn note_unsupported(&self, to: &NodeAddr) {
        let is_lasting = true;
        self.0.note_refusal(to, is_lasting);
    }

    /// Makes a call that needs no order over a link, which this opens now if necessary. `write` returns the call once the link is open.
    pub fn carry<W: FnOnce() -> Result<Parcel, CallError>>(
        &self,
        to: &NodeAddr,
        (deadline, manner): (Instant, Manner),
        write: W,
    ) -> impl Future<Output = Result<Carried<N::Identity>, CallError>> + use<N, W> {
        let link = self.0.link(to, Sequencing::Unordered);
        let pool = self.0.clone();
        async move {
            let mut link = link;
            let mut now = pool.began.elapsed();
            let (link, identity) = loop {
                let Some(first) = link.filter(|link| link.health.get() == Health::Good) else {
                    return Ok(Carried::NoLink);
                };
                let identity = first.identity.borrow().clone();
                // an outdated link may close without sending what waits for no answer, and its peer may refuse its key
                if manner == Manner::Notice && identity.as_ref().is_some_and(|peer| pool.network.is_outdated(peer)) {
                    return Ok(Carried::NoLink);
                }
                let admits = || match manner {
                    Manner::Notice => true,
                    Manner::Handover => first.end.borrow_mut().admits_on_trust(now),
                    Manner::Once | Manner::Repeatable => first.admits(now, manner),
                };
                if let Some(identity) = identity
                    && admits()
                {
                    break (first, identity);
                }
                let (replier, turn) = Replier::new();
                first.waiting.borrow_mut().push(UnsentItem { what: UnsentContent::Call, deadline, replier });
                first.task.wake();
                turn.await?;
                link = pool.find(&first.to);
                now = pool.began.elapsed();
            };
            let mut parcel = write()?;
            parcel.call.context.time_left = deadline.saturating_duration_since(pool.began + now);
            link.task.wake();
            if manner == Manner::Notice && link.end.borrow().takes_notice(parcel.body.len()) {
                link.end.borrow_mut().notify(now, parcel);
                return Ok(Carried::Sent);
            }
            let (replier, answer) = Replier::new();
            link.end.borrow_mut().call(now, None, parcel, replier);
            drop((link, pool));
            match answer.await {
                Ok(answer) => Ok(Carried::Answered(answer, identity)),
                // over HTTP, a node also says why it refuses a key
                Err(why) if why.is_refused_as(&ErrorKind::Unauthorized) => Ok(Carried::NoLink),
                Err(why) if manner != Manner::Once && why.kind == ErrorKind::Interrupted && !why.is_answer() => {
                    Ok(Carried::NoLink)
                }
                Err(why) => Err(why),
            }
        }
    }

    /// Sends a typed message, over a link if the peer takes one.
    pub fn send(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        match self.0.link(to, Sequencing::Ordered) {
            Some(link) => {
                let time_left = typed.call.context.time_left;
                link.send(UnsentContent::Message(typed), time_left, replier);
            }
            None => self.0.network.send_plain(to, typed, replier),
        }
    }
}

/// Whether the messages that need a link must keep their order.
#[derive(Clone, Copy, PartialEq)]
enum Sequencing {
    Ordered,
    Unordered,
}

impl<N: Network> Pool<N> {
    fn find(&self, to: &NodeAddr) -> Option<Rc<Link<N::Identity>>> {
        let is_same = |link: &Rc<Link<_>>| {
            link.to.port() == to.port() && link.to.ip() == to.ip() && link.to.prefix() == to.prefix()
        };
        let recent = self.recent.borrow().upgrade();
        recent.filter(is_same).or_else(|| {
            self.links.borrow().get(&key(to)).cloned().inspect(|link| drop(self.recent.replace(Rc::downgrade(link))))
        })
    }

    /// Returns the link to a peer, which may have yet to open. Returns `None` if the peer takes none, or all links have calls under way.
    fn link(self: &Rc<Self>, to: &NodeAddr, sequencing: Sequencing) -> Option<Rc<Link<N::Identity>>> {
        if let Some(link) = self.find(to) {
            if link.identity.borrow().as_ref().is_some_and(|identity| self.network.is_outdated(identity)) {
                link.end.borrow_mut().renew();
            }
            return Some(link);
        }
        let key = key(to);
        let mut links = self.links.borrow_mut();
        let refuses = |(until, for_all): &(Instant, bool)| {
            (*for_all || sequencing == Sequencing::Unordered) && Instant::now() < *until
        };
        if self.refusals.borrow().get(&key).is_some_and(refuses) {
            return None;
        }
        if links.len() >= self.most.get() {
            let open = links.iter().filter(|(_, link)| link.identity.borrow().is_some());
            let (_, oldest) = open.filter_map(|(key, link)| Some((link.end.borrow().unused_since()?, key))).min()?;
            let oldest = oldest.clone();
            self.recent.take();
            let oldest = links.remove(&oldest)?;
            self.change_linked(&oldest.to, Ring::remove);
            oldest.close_after(Duration::ZERO);
        }
        let (most, life) = self.kept;
        let stay = || links.values().filter(|link| link.idle.get() == life).count();
        let idle = if links.len() < most || stay() < most { life } else { life.min(IDLE_TIMEOUT) };
        let link = Rc::new(Link::new(to.bare(), self.began, self.longest, idle));
        link.end.borrow_mut().expect_grace(self.grace.get());
        links.insert(key, link.clone());
        spawn(LinkTask { link: link.clone(), pool: Rc::downgrade(self) }.run(self.clone()));
        Some(link)
    }

    fn change_linked(&self, peer: &NodeAddr, change: fn(&mut Ring<Nid>, Nid)) {
        change(Rc::make_mut(&mut self.linked.borrow_mut()), peer.key());
    }

    /// Returns the succession of a new link. Two addresses can lead to one node, and their links do not replace each other.
    fn succession(&self, to: &NodeAddr) -> Succession {
        let Succession { caller, number } = self.last.get();
        self.last.set(Succession { caller, number: number + 1 });
        Succession { caller: caller ^ hash_key(&to.to_string()).unwrap_or_default(), number }
    }

    fn note_refusal(&self, to: &NodeAddr, is_lasting: bool) {
        let mut refusals = self.refusals.borrow_mut();
        if refusals.len() >= MOST_LINKS {
            refusals.pop_first();
        }
        refusals.insert(
            key(to),
            (Instant::now() + if is_lasting { PAUSE_IF_UNSUPPORTED } else { PAUSE_IF_REFUSED }, is_lasting),
        );
    }

    /// Lets something that has waited go on without a link.
    fn without_link(&self, to: &NodeAddr, UnsentItem { what, deadline, replier }: UnsentItem) {
        let UnsentContent::Message(mut typed) = what else { return replier.reply(Ok(Bytes::new())) };
        typed.call.context.time_left = deadline.saturating_duration_since(Instant::now());
        self.network.send_plain(to, typed, replier);
    }
}

/// The task of a link. Dropping it ends the calls, also when the runtime ends.
struct LinkTask<N: Network> {
    link: Rc<Link<N::Identity>>,
    pool: Weak<Pool<N>>,
}

impl<N: Network> Drop for LinkTask<N> {
    fn drop(&mut self) {
        self.remove();
        self.link.health.set(Health::Over);
        let broken = || {
            CallError::new(ErrorKind::Interrupted, format!("{}: the connection ended before the answer", self.link.to))
        };
        let waiting = self.link.waiting.take().into_iter().map(|waiting| waiting.replier);
        let under_way = self.link.end.borrow_mut().end();
        for replier in waiting.chain(under_way.map(|ended| ended.caller)) {
            replier.reply(Err(broken()));
        }
    }
}

impl<N: Network> LinkTask<N> {
    /// Makes the next call open another link.
    fn remove(&self) {
        let Some(pool) = self.pool.upgrade() else { return };
        if pool.find(&self.link.to).is_some_and(|link| Rc::ptr_eq(&link, &self.link)) {
            pool.recent.take();
            pool.links.borrow_mut().remove(&key(&self.link.to));
            pool.change_linked(&self.link.to, Ring::remove);
            self.link.idle.set(Duration::ZERO);
        }
    }

    /// Passes what waits to another link.
    fn retire(&self) {
        self.remove();
        let Some(pool) = self.pool.upgrade() else { return };
        for waiting in self.link.take_waiting() {
            match pool.link(&self.link.to, Sequencing::Ordered) {
                Some(next) => next.waiting.borrow_mut().push(waiting),
                None => pool.without_link(&self.link.to, waiting),
            }
        }
    }

    async fn run(self, pool: Rc<Pool<N>>) {
        let link = &*self.link;
        let to = &self.link.to;
        // in a box, so that the task of an open link is small
        match Box::pin(link.dial(&pool.network)).await {
            None => {}
            Some(Dialled::Open(socket, identity)) => {
                let succession = pool.succession(to);
                pool.change_linked(to, Ring::insert);
                link.opened(identity, succession);
                pool.grace.set(link.end.borrow().grace());
                let counter = pool.count.borrow().clone().map(|count| (count, to.key()));
                drop(pool);
                let count = |sent, received| {
                    if let Some((count, peer)) = &counter {
                        count(peer, sent, received);
                    }
                };
                link.run(socket, || self.retire(), count).await;
                self.retire();
            }
            Some(Dialled::Failed(why)) => {
                for waiting in link.take_waiting() {
                    waiting.replier.reply(Err(why.clone()));
                }
            }
            Some(refusal) => {
                pool.note_refusal(to, matches!(refusal, Dialled::Unsupported));
                for waiting in link.take_waiting() {
                    pool.without_link(to, waiting);
                }
            }
        }
    }
}
