//! Messages for an actor on another thread than its node's, which cross to it in batches.

use std::{
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use actix::{Actor, ActorContext as _, Arbiter, AsyncContext as _, Context, Handler, Message};
use chinwag::{Node, Offer, RemoteRecipient};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use crate::{sink::metrics, support::until};

/// The number of the message at which the actor stops, and of those that it refuses one in a hundred.
const LAST: u32 = 100_000;
const REFUSED: u32 = 99;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), String>")]
struct Number(u32);

#[derive(Clone, Default)]
struct Numbers(Arc<Mutex<Vec<u32>>>);

impl Numbers {
    fn heard(&self) -> Vec<u32> {
        self.0.lock().unwrap().clone()
    }
}

impl Actor for Numbers {
    type Context = Context<Numbers>;
}

impl Handler<Number> for Numbers {
    type Result = Result<(), String>;

    fn handle(&mut self, Number(number): Number, context: &mut Context<Numbers>) -> Self::Result {
        self.0.lock().unwrap().push(number);
        if number == LAST {
            context.stop();
        }
        if number % 100 == REFUSED { Err("refused".to_owned()) } else { Ok(()) }
    }
}

struct Pair {
    sender: Node,
    host: Node,
    thread: Arbiter,
    numbers: Numbers,
    address: RemoteRecipient<Number>,
}

impl Pair {
    /// Offers an actor on a thread of its own, whose mailbox has this capacity.
    async fn start(capacity: usize) -> Pair {
        let (thread, numbers) = (Arbiter::new(), Numbers::default());
        let start = |numbers: Numbers| {
            Numbers::start_in_arbiter(&thread.handle(), move |context| {
                context.set_mailbox_capacity(capacity);
                numbers
            })
        };
        let offer = Offer::new("numbers", start(numbers.clone())).handles::<Number>("take");
        let host = Node::builder().port(0).offer(offer).start().await.unwrap();
        let sender = Node::builder().port(0).join(host.addr().to_string()).start().await.unwrap();
        let address = sender.recipient(host.addr(), "numbers", "take");
        Pair { sender, host, thread, numbers, address }
    }

    /// Returns the messages that either node has counted as failed.
    async fn failures(&self) -> u64 {
        let of_both = [metrics(self.host.handle()).await, metrics(self.sender.handle()).await];
        of_both.iter().flat_map(|metrics| &metrics.message_failures).map(|failures| failures.count).sum()
    }
}

#[actix::test]
async fn messages_keep_their_order_and_failures_are_counted_at_any_capacity_of_the_mailbox() {
    for capacity in [1, 16] {
        let pair = Pair::start(capacity).await;
        for number in 0..5_000 {
            pair.address.tell(Number(number)).await.unwrap();
        }
        pair.address.send(Number(5_000)).await.unwrap().unwrap();
        assert_eq!(pair.numbers.heard(), Vec::from_iter(0..=5_000));
        until("all failures are counted", async || pair.failures().await == 50).await;
    }
}

#[actix::test]
async fn a_blocked_thread_of_the_actor_keeps_no_message_from_its_mailbox() {
    let pair = Pair::start(16).await;
    for number in 0..1_000 {
        pair.address.tell(Number(number)).await.unwrap();
    }
    pair.address.send(Number(1_000)).await.unwrap().unwrap();
    let (release, blocked) = mpsc::channel::<()>();
    let (note_block, has_blocked) = tokio::sync::oneshot::channel();
    pair.thread.spawn_fn(move || {
        note_block.send(()).unwrap();
        _ = blocked.recv();
    });
    has_blocked.await.unwrap();
    (1_001..1_600).for_each(|number| pair.address.do_send(Number(number)).unwrap());
    // a drain waits until the messages of the node are in their mailboxes
    pair.sender.drain().await;
    assert_eq!(pair.numbers.heard().len(), 1_001);
    drop(release);
    until("the actor has all", async || pair.numbers.heard() == Vec::from_iter(0..1_600)).await;
}

#[actix::test]
async fn each_message_behind_the_end_of_an_actor_reaches_the_next_one_or_is_counted() {
    let pair = Pair::start(16).await;
    for number in (0..2_000).map(|place| if place == 1_500 { LAST } else { 100 * (LAST + place) }) {
        pair.address.tell(Number(number)).await.unwrap();
    }
    until("the actor has stopped", async || pair.numbers.heard().contains(&LAST)).await;
    until("it is withdrawn", async || {
        let next = Offer::new("numbers", pair.numbers.clone().start()).handles::<Number>("take");
        pair.host.offer(next).await.is_ok()
    })
    .await;
    let ended = async || pair.numbers.heard().len() as u64 + pair.failures().await;
    until("all have ended", async || ended().await == 2_000).await;
    assert!(pair.numbers.heard().iter().filter(|number| **number != LAST).is_sorted_by(|one, next| one < next));
}

#[actix::test]
async fn a_subscriber_gets_a_topic_in_order_until_its_subscription_is_dropped() {
    let (node, numbers) = (Node::builder().port(0).start().await.unwrap(), Numbers::default());
    let (topic, actor) = (node.group("all").topic::<Number>("numbers"), numbers.clone().start());
    let subscription = topic.subscribe(actor.clone().recipient()).await.unwrap();
    for number in 0..5_000 {
        topic.publish(Number(number)).await.unwrap();
    }
    until("the actor has all", async || numbers.heard().len() == 5_000).await;
    drop(subscription);
    let mut witness = topic.messages().await.unwrap();
    topic.publish(Number(5_000)).await.unwrap();
    witness.next().await.unwrap().unwrap();
    actor.send(Number(5_001)).await.unwrap().unwrap();
    assert_eq!(numbers.heard(), Vec::from_iter((0..5_000).chain([5_001])));
}

#[actix::test]
async fn concurrent_calls_keep_their_order_with_one_way_messages_and_are_taken_back_at_their_deadline() {
    let Pair { sender, host, thread, numbers, address } = Pair::start(16).await;
    for round in 0..20 {
        let mut calls = Vec::new();
        for number in 100 * round..100 * (round + 1) {
            if number % 25 == 20 {
                address.do_send(Number(number)).unwrap()
            } else {
                calls.push(address.send(Number(number)))
            }
        }
        assert!(join_all(calls).await.iter().all(Result::is_ok));
    }
    let (unblock, blocked) = mpsc::channel::<()>();
    let (say, is_blocked) = tokio::sync::oneshot::channel();
    thread.spawn_fn(move || {
        say.send(()).unwrap();
        blocked.recv().unwrap_err();
    });
    is_blocked.await.unwrap();
    let hurried = address.with_deadline(Duration::from_millis(100));
    assert!(join_all((0..50).map(|_| hurried.send(Number(0)))).await.iter().all(Result::is_err));
    // The first answer shows that the host has read the cancellations. It drops their calls before it reads the second request.
    let lacking = sender.recipient::<Number>(host.addr(), "numbers", "lacking");
    for _ in 0..2 {
        lacking.send(Number(0)).await.unwrap_err();
    }
    drop(unblock);
    address.send(Number(2_000)).await.unwrap().unwrap();
    assert_eq!(numbers.heard(), Vec::from_iter(0..=2_000));
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_node_answers_while_its_actor_keeps_sending_to_itself() {
    struct Spinner;

    impl Actor for Spinner {
        type Context = Context<Spinner>;
    }

    impl Handler<Number> for Spinner {
        type Result = Result<(), String>;

        fn handle(&mut self, number: Number, context: &mut Context<Spinner>) -> Self::Result {
            context.address().do_send(number);
            Ok(())
        }
    }

    let Pair { sender, host, .. } = Pair::start(16).await;
    host.offer(Offer::supervised("spinner", |_| Spinner).handles::<Number>("take")).await.unwrap();
    for _ in 0..3 {
        assert_eq!(sender.recipient(host.addr(), "spinner", "take").send(Number(0)).await, Ok(Ok(())));
    }
    host.drain().await;
    assert!(host.not_handed_over().is_empty(), "{:?}", host.not_handed_over());
}

#[actix::test]
async fn an_actor_that_was_started_on_the_nodes_thread_has_stopped_when_the_drain_returns() {
    struct Child(mpsc::Sender<()>);

    impl Actor for Child {
        type Context = Context<Child>;

        fn started(&mut self, context: &mut Context<Child>) {
            context.run_interval(Duration::from_secs(1), |_, _| {});
        }

        fn stopped(&mut self, _: &mut Context<Child>) {
            // it saves its state
            std::thread::sleep(Duration::from_millis(50));
            self.0.send(()).unwrap();
        }
    }

    let (say, stops) = mpsc::channel();
    let parent = Offer::supervised("parent", move |_| {
        Child(say.clone()).start();
        Numbers::default()
    });
    Node::builder().port(0).offer(parent.handles::<Number>("take")).start().await.unwrap().drain().await;
    assert_eq!(stops.try_recv(), Ok(()));
}

#[actix::test]
async fn a_drain_takes_replies_until_the_thread_of_a_started_actor_has_looked_at_its_mailbox() {
    let Pair { sender: _sender, host, address, .. } = Pair::start(16).await;
    let (unblock, blocked) = mpsc::channel::<()>();
    let (say, started) = tokio::sync::oneshot::channel();
    let node = host.handle().clone();
    Arbiter::new().spawn_fn(move || {
        say.send(node.start_actor(Numbers::default())).unwrap();
        blocked.recv().unwrap_err();
    });
    started.await.unwrap().do_send(Number(0));
    let reply = async {
        until("the node refuses calls", async || host.handle().is_stopping()).await;
        assert_eq!(address.send(Number(1)).await, Ok(Ok(())));
        drop(unblock);
    };
    tokio::join!(host.drain(), reply);
}
