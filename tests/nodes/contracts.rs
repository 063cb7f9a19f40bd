//! What holds for the way of a message into a mailbox, wherever its actor runs and however it is addressed. Each test runs on real threads,
//! for every [`Way`].

use std::{
    panic::resume_unwind,
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use actix::{Actor, ActorContext as _, Arbiter, AsyncContext as _, Context, Handler, Message, WrapFuture as _};
use chinwag::{ErrorKind, Node, NodeHandle, Offer, Phase, RemoteAddr, takes};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::{sink::metrics, support::until};

/// Is written into the journal. Its text makes it as large as a test needs.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Entry(u32, String);

fn entry(number: u32) -> Entry {
    Entry(number, String::new())
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Order {
    /// Is written like an entry, but is of another type.
    Note(u32),
    /// The actor takes no message until it is resumed, and its thread runs on.
    Pause,
    /// The handler blocks its thread.
    Block,
    Panic,
    Stop,
}

#[derive(Clone)]
struct Journal {
    numbers: Arc<Mutex<Vec<u32>>>,
    has_halted: Arc<Notify>,
    resume: Arc<Notify>,
    unblocked: Arc<Mutex<mpsc::Receiver<()>>>,
}
takes!(Journal: Entry = "entry", Order = "order");

impl Actor for Journal {
    type Context = Context<Journal>;
}

impl Handler<Entry> for Journal {
    type Result = ();

    fn handle(&mut self, Entry(number, _): Entry, _: &mut Context<Journal>) {
        self.numbers.lock().unwrap().push(number);
    }
}

impl Handler<Order> for Journal {
    type Result = ();

    fn handle(&mut self, order: Order, context: &mut Context<Journal>) {
        match order {
            Order::Note(number) => self.numbers.lock().unwrap().push(number),
            Order::Pause => {
                self.has_halted.notify_one();
                context.wait(self.resume.clone().notified_owned().into_actor(self));
            }
            Order::Block => {
                self.has_halted.notify_one();
                self.unblocked.lock().unwrap().recv().unwrap_err();
            }
            // this prints nothing
            Order::Panic => resume_unwind(Box::new(())),
            Order::Stop => context.stop(),
        }
    }
}

/// Who has started the actor, and on which thread.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Home {
    ProgramThread,
    Arbiter,
    UnnamedOnProgramThread,
    UnnamedOnArbiter,
    SupervisedOnNodeThread,
    SupervisedOnOwnThread,
}

#[derive(Clone, Copy, Debug)]
struct Way {
    home: Home,
    /// Whether the messages come from another node.
    is_remote: bool,
}

impl Way {
    fn all() -> impl Iterator<Item = Way> {
        let homes = [
            Home::ProgramThread,
            Home::Arbiter,
            Home::UnnamedOnProgramThread,
            Home::UnnamedOnArbiter,
            Home::SupervisedOnNodeThread,
            Home::SupervisedOnOwnThread,
        ];
        homes.into_iter().flat_map(|home| [true, false].map(|is_remote| Way { home, is_remote }))
    }

    fn is_supervised(self) -> bool {
        matches!(self.home, Home::SupervisedOnNodeThread | Home::SupervisedOnOwnThread)
    }

    fn is_named(self) -> bool {
        !matches!(self.home, Home::UnnamedOnProgramThread | Home::UnnamedOnArbiter)
    }

    fn has_own_thread(self) -> bool {
        matches!(self.home, Home::Arbiter | Home::UnnamedOnArbiter | Home::SupervisedOnOwnThread)
    }
}

/// An actor, and the nodes at both ends of a way to it.
struct Rig {
    way: Way,
    host: Node,
    other: Option<Node>,
    thread: Arbiter,
    journal: Journal,
    /// Dropping this ends [`Order::Block`].
    unblock: Option<mpsc::Sender<()>>,
    address: RemoteAddr<Journal>,
}

impl Rig {
    async fn start(way: Way) -> Rig {
        let (unblock, unblocked) = mpsc::channel();
        let journal = Journal {
            numbers: Arc::default(),
            has_halted: Arc::default(),
            resume: Arc::default(),
            unblocked: Arc::new(Mutex::new(unblocked)),
        };
        let thread = Arbiter::new();
        let host = Node::builder().port(0).start().await.unwrap();
        let address = start_actor(host.handle(), way.home, journal.clone(), &thread).await;
        let other = if way.is_remote {
            Some(Node::builder().port(0).join(host.addr().to_string()).start().await.unwrap())
        } else {
            None
        };
        let address = address.through(other.as_ref().unwrap_or(&host).handle());
        Rig { way, host, other, thread, journal, unblock: Some(unblock), address }
    }

    fn sender(&self) -> &Node {
        self.other.as_ref().unwrap_or(&self.host)
    }

    fn numbers(&self) -> Vec<u32> {
        self.journal.numbers.lock().unwrap().clone()
    }

    /// Sends an order that halts the actor, and waits until it has.
    async fn halt(&self, order: Order) {
        self.address.do_send(order).unwrap();
        self.journal.has_halted.notified().await;
    }

    /// Waits until the journal has `count` numbers, and checks that these are the first ones, in order.
    async fn expect_all(&self, count: u32) {
        until(&format!("{:?} has delivered all", self.way), async || self.numbers().len() >= count as usize).await;
        assert_eq!(self.numbers(), Vec::from_iter(0..count), "{:?}", self.way);
    }

    /// Returns how many messages the nodes have counted as failed.
    async fn failures(&self) -> u64 {
        let mut failures = 0;
        for node in self.other.iter().chain([&self.host]) {
            failures += metrics(node.handle()).await.message_failures.iter().map(|failed| failed.count).sum::<u64>();
        }
        failures
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.thread.stop();
    }
}

async fn start_actor(host: &NodeHandle, home: Home, journal: Journal, thread: &Arbiter) -> RemoteAddr<Journal> {
    let in_arbiter = |journal: Journal| Journal::start_in_arbiter(&thread.handle(), |_| journal);
    let supervised = |journal: Journal| Offer::supervised("journal", move |_| journal.clone());
    let offered = match home {
        Home::UnnamedOnProgramThread => return host.remote_addr_of(journal.start()).await.unwrap(),
        Home::UnnamedOnArbiter => return host.remote_addr_of(in_arbiter(journal)).await.unwrap(),
        Home::ProgramThread => host.offer(Offer::new("journal", journal.start()).takes_all()).await,
        Home::Arbiter => host.offer(Offer::new("journal", in_arbiter(journal)).takes_all()).await,
        Home::SupervisedOnNodeThread => host.offer(supervised(journal).takes_all()).await,
        Home::SupervisedOnOwnThread => host.offer(supervised(journal).on_own_thread().takes_all()).await,
    };
    offered.unwrap();
    host.group("all").remote_addr(host.addr(), "journal")
}

#[actix::test]
async fn any_mix_of_send_tell_and_do_send_keeps_its_order_at_any_size() {
    for way in Way::all() {
        let rig = Rig::start(way).await;
        let mut calls = Vec::new();
        for number in 0..600 {
            let text = "x".repeat(if number % 97 == 0 { 300_000 } else { 10 });
            // runs of each kind are long enough for batches
            match (number / 40 + number % 7 / 6) % 4 {
                0 => rig.address.do_send(Entry(number, text)).unwrap(),
                1 => calls.push(rig.address.send(Entry(number, text))),
                2 => rig.address.tell(Entry(number, text)).await.unwrap(),
                _ => rig.address.do_send(Order::Note(number)).unwrap(),
            }
        }
        assert!(join_all(calls).await.iter().all(Result::is_ok), "{way:?}");
        rig.expect_all(600).await;
    }
}

#[actix::test]
async fn every_kind_of_send_takes_its_place_when_it_is_called() {
    for way in Way::all().filter(|way| way.is_named()) {
        let rig = Rig::start(way).await;
        rig.sender().ready().await.unwrap();
        let journal = rig.sender().group("all").addr::<Journal>("journal");
        journal.offered().await.unwrap();
        let to_any = journal.any().send(entry(0));
        let by_key = journal.by_key("a").send(entry(1));
        let repeatable = journal.any().idempotent().send(entry(2));
        rig.address.do_send(entry(3)).unwrap();
        rig.expect_all(4).await;
        assert_eq!([to_any.await, by_key.await, repeatable.await], [Ok(()), Ok(()), Ok(())]);
        let to_all = journal.all().send(entry(4));
        rig.expect_all(5).await;
        assert_eq!(to_all.await.unwrap().values.len(), 1);
    }
}

#[actix::test]
async fn a_call_whose_caller_has_given_up_does_not_arrive_after_a_later_message() {
    for way in Way::all() {
        let rig = Rig::start(way).await;
        rig.halt(Order::Pause).await;
        let hurried = rig.address.with_deadline(Duration::from_millis(20));
        assert!(join_all((0..50).map(|number| hurried.send(entry(number)))).await.iter().all(Result::is_err));
        drop(rig.address.send(entry(50)));
        rig.address.do_send(entry(51)).unwrap();
        rig.journal.resume.notify_one();
        rig.address.send(entry(52)).await.unwrap();
        let numbers = rig.numbers();
        assert!(numbers.is_sorted_by(|one, next| one < next) && numbers.ends_with(&[51, 52]), "{way:?}: {numbers:?}");
    }
}

#[actix::test]
async fn a_panic_of_a_supervised_actor_loses_only_its_message() {
    for way in Way::all().filter(|way| way.is_supervised()) {
        let rig = Rig::start(way).await;
        for number in 0..200 {
            rig.address.do_send(entry(number)).unwrap();
            if number == 100 {
                rig.address.do_send(Order::Panic).unwrap();
            }
        }
        let call = rig.address.send(Order::Panic);
        rig.address.do_send(entry(200)).unwrap();
        assert_eq!(call.await.unwrap_err().kind, ErrorKind::Crashed, "{way:?}");
        rig.expect_all(201).await;
    }
}

#[actix::test]
async fn each_message_behind_the_end_of_an_actor_reaches_its_successor_or_is_reported() {
    for way in Way::all() {
        let ends = if way.is_supervised() { vec![Order::Stop] } else { vec![Order::Stop, Order::Panic] };
        for end in ends {
            let rig = Rig::start(way).await;
            rig.halt(Order::Pause).await;
            for number in 0..100 {
                rig.address.do_send(entry(number)).unwrap();
            }
            let ending = rig.address.send(end);
            for number in 100..400 {
                rig.address.do_send(entry(number)).unwrap();
            }
            let call = rig.address.send(entry(400));
            rig.journal.resume.notify_one();
            drop(ending.await);
            // messages for a name may wait for its next actor
            let next = Journal { numbers: Arc::default(), ..rig.journal.clone() };
            if way.is_named() {
                let offer = || rig.host.offer(Offer::new("journal", next.clone().start()).takes_all());
                until(&format!("{way:?} has freed the name"), async || offer().await.is_ok()).await;
            }
            let is_answered = call.await.is_ok();
            let taken_over = || next.numbers.lock().unwrap().clone();
            let ended = async || rig.failures().await + taken_over().len() as u64 - u64::from(is_answered);
            until(&format!("{way:?} has accounted for all"), async || ended().await >= 300).await;
            assert_eq!(ended().await, 300, "{way:?}");
            assert!(taken_over().is_sorted_by(|one, next| one < next), "{way:?}");
            assert_eq!(taken_over().contains(&400), is_answered, "{way:?}");
            rig.expect_all(100).await;
        }
    }
}

#[actix::test]
async fn a_blocked_thread_holds_up_no_other_actor_and_gets_its_messages_in_order() {
    for way in Way::all().filter(|way| way.has_own_thread()) {
        let mut rig = Rig::start(way).await;
        let neighbor = Journal { numbers: Arc::default(), ..rig.journal.clone() };
        let neighbor = rig.host.remote_addr_of(neighbor.start()).await.unwrap().through(rig.sender().handle());
        // the node learns the actor's thread from these
        for number in 0..500 {
            rig.address.tell(entry(number)).await.unwrap();
        }
        rig.halt(Order::Block).await;
        for number in 500..1_000 {
            rig.address.do_send(entry(number)).unwrap();
        }
        neighbor.do_send(entry(0)).unwrap();
        neighbor.send(entry(1)).await.unwrap();
        assert_eq!(rig.numbers().len(), 500, "{way:?}");
        rig.unblock = None;
        rig.expect_all(1_000).await;
    }
}

#[actix::test]
async fn a_drain_of_the_sender_delivers_what_it_has_accepted() {
    for way in Way::all() {
        let rig = Rig::start(way).await;
        for number in 0..2_000 {
            rig.address.do_send(entry(number)).unwrap();
        }
        rig.sender().drain().await;
        assert!(rig.sender().not_handed_over().is_empty(), "{way:?}");
        rig.expect_all(2_000).await;
    }
}

#[actix::test]
async fn a_drain_of_the_host_waits_for_the_messages_of_its_actors() {
    for way in Way::all() {
        let rig = Rig::start(way).await;
        rig.halt(Order::Pause).await;
        for number in 0..100 {
            rig.address.do_send(entry(number)).unwrap();
        }
        // this returns once the host has the messages
        if let Some(other) = &rig.other {
            other.drain().await;
        }
        let resume = async {
            until("the host drains", async || rig.host.phase() != Phase::Ready).await;
            rig.journal.resume.notify_one();
        };
        tokio::join!(rig.host.drain(), resume);
        assert_eq!(rig.numbers(), Vec::from_iter(0..100), "{way:?}");
    }
}
