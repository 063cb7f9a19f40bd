use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    future::poll_fn,
    rc::Rc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, CallContext, CallError, ErrorKind},
    identity::{Gid, NodeAddr},
    link::{CallerEnd, Frames, Lane, Parcel},
    packed::Packed,
};
use tokio::time::{Instant, sleep};

use super::*;
use crate::{
    platform::transport::{Replier, TransportFuture, Typed},
    request::Response,
};

/// Opens every link at once, to a peer that says nothing.
struct Silent;

impl Socket for Silent {
    fn poll_receive(&mut self, _: &mut Context<'_>) -> Poll<Option<Bytes>> {
        Poll::Pending
    }

    fn send(&mut self, _: &mut Context<'_>, _: &mut Frames) -> bool {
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
        let (links, peer) =
            (Links::new(Slow(Rc::default()), 1 << 10, 1, (KEPT_LINKS, Duration::MAX)), NodeAddr::new("127.0.0.1", 1));
        links.open(&peer);
        sleep(Duration::from_secs(20)).await;
        assert!(!links.has(&peer) && links.network().0.get() < 5, "{:?}", links.network().0);
    });
}

#[test]
fn the_number_of_links_is_bounded_and_the_least_recently_used_give_way() {
    actix::System::new().block_on(async {
        let (links, peer) = (Links::new(Silent, 1 << 10, 1, (KEPT_LINKS, Duration::MAX)), |number: usize| {
            NodeAddr::new("127.0.0.1", 1 + number as u16)
        });
        for number in 0..MOST_LINKS + 10 {
            links.open(&peer(number));
            while !links.is_usable(&peer(number)) {
                tokio::task::yield_now().await;
            }
        }
        assert!((0..MOST_LINKS + 10).all(|number| links.has(&peer(number)) == (number >= 10)));
    });
}

/// A connection in memory. While it is frozen, it takes batches and delivers none, as one that a NAT has forgotten.
#[derive(Default)]
struct Wire {
    /// What is on its way to the node and to the caller, each with the task that reads it.
    ways: [RefCell<(VecDeque<Bytes>, Option<Waker>)>; 2],
    is_frozen: Cell<bool>,
    /// How many batches each end has written.
    written: [Cell<usize>; 2],
}

impl Wire {
    fn write(&self, way: usize, batch: Bytes) {
        self.written[way].update(|count| count + 1);
        self.ways[way].borrow_mut().0.push_back(batch);
        self.set_frozen(self.is_frozen.get());
    }

    fn read(&self, way: usize, task: &Context<'_>) -> Poll<Option<Bytes>> {
        let (batches, reader) = &mut *self.ways[way].borrow_mut();
        *reader = Some(task.waker().clone());
        (!self.is_frozen.get())
            .then(|| batches.pop_front())
            .flatten()
            .map_or(Poll::Pending, |batch| Poll::Ready(Some(batch)))
    }

    fn set_frozen(&self, is_frozen: bool) {
        self.is_frozen.set(is_frozen);
        self.ways.iter().filter_map(|way| way.borrow_mut().1.take()).for_each(Waker::wake);
    }
}

impl Socket for Rc<Wire> {
    fn poll_receive(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.read(1, task)
    }

    fn send(&mut self, _: &mut Context<'_>, frames: &mut Frames) -> bool {
        std::iter::from_fn(|| frames.next_batch()).for_each(|batch| self.write(0, batch));
        true
    }

    fn close(&mut self, _: &mut Context<'_>) {}
}

/// A node that notes the method of each call, and its connections.
#[derive(Clone, Default)]
struct Noting {
    is_outdated: Cell<bool>,
    wires: Rc<RefCell<Vec<Rc<Wire>>>>,
    performed: Rc<RefCell<Vec<String>>>,
    callers: Callers,
}

struct Called(Noting, Rc<Wire>);

impl Host for Called {
    fn poll_batch(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.1.read(0, task)
    }

    fn perform(&mut self, parcel: Parcel) -> Response<Packed> {
        let answer = if parcel.call.method == "arc" { Packed::RECEIPT } else { Packed::NOTHING };
        self.0.performed.borrow_mut().push(parcel.call.method.into());
        Response::Now(Ok(answer))
    }
}

impl Called {
    async fn serve(mut self) {
        let mut serving = Serving::new(1 << 10, Duration::MAX, self.0.callers.clone());
        while let Some(batch) = poll_fn(|task| serving.poll(&mut self, task)).await {
            self.1.write(1, batch);
        }
    }
}

impl Network for Noting {
    type Socket = Rc<Wire>;
    type Identity = ();

    fn dial(&self, _: &NodeAddr) -> TransportFuture<Dialled<Rc<Wire>, ()>> {
        let wire = Rc::new(Wire::default());
        self.wires.borrow_mut().push(wire.clone());
        actix::spawn(Called(self.clone(), wire.clone()).serve());
        Box::pin(async { Dialled::Open(wire, ()) })
    }

    fn is_outdated(&self, (): &()) -> bool {
        self.is_outdated.get()
    }

    fn send_plain(&self, _: &NodeAddr, _: Typed, _: Replier) {}
}

fn call(method: &str, seconds: u64) -> Call {
    Call::new(Gid::local(), "actor", method, Vec::new()).within(CallContext::new(Duration::from_secs(seconds)))
}

fn parcel(method: &str) -> Parcel {
    Parcel::of_values(&call(method, 5), Bytes::new())
}

/// The links of a caller, one of which is open.
struct Linked(Links<Noting>, NodeAddr);

impl Linked {
    fn run(test: impl AsyncFnOnce(Linked, Rc<Wire>)) {
        actix::System::new().block_on(async {
            tokio::time::pause();
            let links = Links::new(Noting::default(), 1 << 10, 1, (KEPT_LINKS, Duration::MAX));
            let linked = Linked(links, NodeAddr::new("127.0.0.1", 1));
            linked.send("open", 5).await.unwrap();
            let wire = linked.0.network().wires.borrow()[0].clone();
            test(linked, wire).await;
        });
    }

    fn send(&self, method: &str, seconds: u64) -> impl Future<Output = Result<Bytes, CallError>> + use<> {
        let (replier, answer) = Replier::new();
        self.0.send(
            &self.1,
            Typed { call: call(method, seconds), message: Packed::NOTHING, lane: Lane::of("actor") },
            replier,
        );
        answer
    }

    async fn carry(&self, method: &str, manner: Manner) -> Carried<()> {
        self.0.carry(&self.1, (Instant::now() + Duration::from_secs(5), manner), || Ok(parcel(method))).await.unwrap()
    }

    /// Returns what the node has run once nothing happens any more, and the number of connections.
    async fn settled(&self) -> (String, usize) {
        sleep(Duration::from_secs(1)).await;
        (self.0.network().performed.borrow().join(" "), self.0.network().wires.borrow().len())
    }
}

const DAY: Duration = Duration::from_hours(24);

#[test]
fn an_unused_link_stays_open_without_traffic_and_a_notice_gets_no_answer() {
    Linked::run(async |linked, wire| {
        let before = wire.written.clone().map(Cell::into_inner);
        sleep(DAY).await;
        std::assert_matches!(linked.carry("notice", Manner::Notice).await, Carried::Sent);
        assert_eq!(linked.settled().await, ("open notice".into(), 1));
        assert_eq!(wire.written.clone().map(Cell::into_inner), [before[0] + 1, before[1]]);
    });
}

#[test]
fn a_notice_is_not_entrusted_to_a_link_whose_credentials_have_been_replaced() {
    Linked::run(async |linked, _| {
        linked.0.network().is_outdated.set(true);
        std::assert_matches!(linked.carry("notice", Manner::Notice).await, Carried::NoLink);
    });
}

#[test]
fn only_a_link_of_the_given_age_is_renewed() {
    Linked::run(async |linked, _| {
        sleep(Duration::from_secs(2)).await;
        linked.0.renew(&linked.1, Duration::from_secs(3));
        linked.send("same", 5).await.unwrap();
        assert_eq!(linked.settled().await, ("open same".to_owned(), 1));
        linked.0.renew(&linked.1, Duration::from_secs(3));
        std::assert_matches!(linked.carry("notice", Manner::Notice).await, Carried::NoLink);
        linked.send("next", 5).await.unwrap();
        assert_eq!(linked.settled().await, ("open same next".to_owned(), 2));
    });
}

#[test]
fn a_link_that_a_nat_has_forgotten_costs_no_call() {
    Linked::run(async |linked, wire| {
        sleep(DAY).await;
        wire.set_frozen(true);
        let began = Instant::now();
        let (typed, once, repeatable) = tokio::join!(
            linked.send("typed", 5),
            linked.carry("once", Manner::Once),
            linked.carry("again", Manner::Repeatable)
        );
        assert!(typed.is_ok() && matches!((once, repeatable), (Carried::Answered(..), Carried::NoLink)));
        assert!(began.elapsed() < Duration::from_millis(300), "{:?}", began.elapsed());
        wire.set_frozen(false);
        assert_eq!(linked.settled().await, ("open typed once again".into(), 2));
    });
}

#[test]
fn arcs_need_no_ping_after_a_pause_and_their_receipts_share_a_batch() {
    Linked::run(async |linked, wire| {
        sleep(DAY).await;
        let before = wire.written.clone().map(Cell::into_inner);
        let push = async |after| {
            sleep(Duration::from_millis(after)).await;
            std::assert_matches!(linked.carry("arc", Manner::Handover).await, Carried::Answered(..));
        };
        tokio::join!(push(0), push(5), push(10));
        assert_eq!(wire.written.clone().map(Cell::into_inner), [before[0] + 3, before[1] + 1]);
    });
}

#[test]
fn an_arc_on_a_link_that_a_nat_has_forgotten_costs_no_other_call() {
    Linked::run(async |linked, wire| {
        sleep(DAY).await;
        wire.set_frozen(true);
        let (_, once) = tokio::join!(linked.carry("arc", Manner::Handover), linked.carry("once", Manner::Once));
        std::assert_matches!(once, Carried::Answered(..));
    });
}

#[test]
fn a_later_message_waits_for_an_earlier_one_on_a_silent_link() {
    Linked::run(async |linked, wire| {
        wire.set_frozen(true);
        let first = linked.send("first", 60);
        sleep(Duration::from_secs(15)).await;
        let second = linked.send("second", 60);
        assert_eq!(linked.settled().await, ("open".into(), 1));
        wire.set_frozen(false);
        assert!(first.await.is_ok() && second.await.is_ok());
        assert_eq!(linked.settled().await, ("open first second".into(), 1));
    });
}

#[test]
fn a_message_that_was_given_up_does_not_arrive_after_one_on_the_next_link() {
    Linked::run(async |linked, wire| {
        wire.set_frozen(true);
        let first = linked.send("first", 12);
        sleep(Duration::from_secs(11)).await;
        let (first, second) = tokio::join!(first, linked.send("second", 5));
        assert_eq!((first.unwrap_err().kind, second.is_ok()), (ErrorKind::DeadlineExceeded, true));
        wire.set_frozen(false);
        assert_eq!(linked.settled().await, ("open second".into(), 2));
    });
}

#[test]
fn links_beyond_those_that_are_kept_close_when_unused() {
    actix::System::new().block_on(async {
        tokio::time::pause();
        let (links, peer) =
            (Links::new(Silent, 1 << 10, 1, (3, Duration::MAX)), |port| NodeAddr::new("127.0.0.1", port));
        (1..=5).for_each(|port| links.open(&peer(port)));
        sleep(DAY).await;
        assert_eq!([1, 2, 3, 4, 5].map(|port| links.has(&peer(port))), [true, true, true, false, false]);
        // those that gossip needs take the places of others
        for port in [2, 6, 7] {
            links.keep(&peer(port));
        }
        sleep(DAY).await;
        assert_eq!([1, 2, 3, 6, 7].map(|port| links.has(&peer(port))), [false, true, false, true, true]);
        assert_eq!(*links.linked(), [2, 6, 7].map(|port| peer(port).key()).into_iter().collect());
    });
}

#[actix::test]
async fn a_malformed_frame_between_two_calls_ends_the_link_after_the_first() {
    let frame = |method| {
        let mut end = CallerEnd::new(Duration::ZERO, 0);
        end.call(Duration::ZERO, None, parcel(method), ());
        end.frames.next_batch().unwrap()
    };
    // a whole frame that is no message, and one whose slot does not exist
    for malformed in [&[1, 0, 0, 1, 9][..], &[0xff, 0, 0, 0]] {
        let (node, wire) = (Noting::default(), Rc::new(Wire::default()));
        wire.write(0, [&frame("before"), malformed, &frame("after")].concat().into());
        wire.write(0, frame("later"));
        Called(node.clone(), wire.clone()).serve().await;
        assert_eq!((node.performed.take(), wire.written[1].get()), (vec!["before".to_owned()], 1));
    }
}
