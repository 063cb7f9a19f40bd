//! Handlers that block their thread.

use std::{
    sync::{Arc, Mutex, mpsc},
    thread,
    time::Duration,
};

use actix::{Actor, AsyncContext as _, Context, Handler, Message};
use chinwag::{Call, Gid, Offer, Service};
use serde::{Deserialize, Serialize};

use crate::support::{logged::Logged, node, off_thread, raw, until};

/// Blocks the actor's thread until the test sends something, or for this many milliseconds. Returns whether the test has.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "bool")]
struct Block(u64);

#[derive(Clone)]
struct Blocker(Arc<Mutex<mpsc::Receiver<()>>>);

impl Actor for Blocker {
    type Context = Context<Blocker>;
}

impl Handler<Block> for Blocker {
    type Result = bool;

    fn handle(&mut self, Block(milliseconds): Block, _: &mut Context<Blocker>) -> bool {
        self.0.lock().unwrap().recv_timeout(Duration::from_millis(milliseconds)).is_ok()
    }
}

fn blocker() -> (mpsc::Sender<()>, Blocker) {
    let (release, released) = mpsc::channel();
    (release, Blocker(Arc::new(Mutex::new(released))))
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_handler_that_blocks_the_nodes_thread_is_named_in_a_warning() {
    let (logged, caller, blocked, (_release, blocker)) = (Logged::from_now(), node().await, node().await, blocker());
    blocked.offer(Offer::supervised("oven", move |_| blocker.clone()).handles::<Block>("bake")).await.unwrap();
    blocked
        .install(
            Service::new("mill", |_| ()).method("grind", |(), ()| thread::park_timeout(Duration::from_millis(1_100))),
        )
        .await
        .unwrap();
    assert_eq!(caller.recipient::<Block>(blocked.addr(), "oven", "bake").send(Block(1_100)).await, Ok(false));
    assert!(logged.contains("while local.oven.bake ran"));
    until("the method has blocked the thread", async || {
        caller.call_on(blocked.addr(), Call::new(Gid::local(), "mill", "grind", Vec::new())).await.unwrap();
        logged.contains("while local.mill.grind ran")
    })
    .await;
}

#[actix::test]
async fn a_node_answers_while_an_actor_or_a_singleton_on_its_own_thread_blocks() {
    let (node, (release, blocker)) = (node().await, blocker());
    let (all, held, twin) =
        (node.with_deadline(Duration::from_mins(1)).group("all"), blocker.0.clone(), blocker.clone());
    node.offer(Offer::supervised("oven", move |_| blocker.clone()).on_own_thread().handles::<Block>("bake"))
        .await
        .unwrap();
    all.singleton("kiln", move |_| twin.clone()).handles::<Block>("bake").on_own_thread().start().await.unwrap();
    for name in ["oven", "kiln"] {
        let bake = all.actor::<Block>(name, "bake");
        bake.offered().await.unwrap();
        let answering = async {
            until("the handler blocks", async || held.try_lock().is_err()).await;
            node.status().counts().await.unwrap();
            release.send(()).unwrap();
        };
        let one = bake.any();
        assert_eq!(tokio::join!(one.send(Block(30_000)), answering).0, Ok(true), "{name}");
    }
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_request_that_waits_for_a_blocked_thread_is_not_taken_for_a_slow_one() {
    let (blocked, (release, blocker)) = (node().await, blocker());
    let held = blocker.0.clone();
    blocked.offer(Offer::supervised("oven", move |_| blocker.clone()).handles::<Block>("bake")).await.unwrap();
    // longer than the time for the head of a request
    blocked.recipient(blocked.addr(), "oven", "bake").do_send(Block(5_600)).unwrap();
    until("the handler blocks", async || held.try_lock().is_err()).await;
    let address = blocked.server().address();
    let answer = off_thread(move || raw(address, b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    drop(release);
}

/// Starts a child that only its timer keeps alive, and that takes a moment to stop.
struct Parent(mpsc::Sender<()>);

struct Child(mpsc::Sender<()>);

impl Actor for Parent {
    type Context = Context<Parent>;

    fn started(&mut self, _: &mut Context<Parent>) {
        Child(self.0.clone()).start();
    }
}

impl Handler<Block> for Parent {
    type Result = bool;

    fn handle(&mut self, _: Block, _: &mut Context<Parent>) -> bool {
        true
    }
}

impl Actor for Child {
    type Context = Context<Child>;

    fn started(&mut self, context: &mut Context<Child>) {
        context.run_interval(Duration::from_secs(1), |_, _| {});
    }

    fn stopped(&mut self, _: &mut Context<Child>) {
        thread::park_timeout(Duration::from_millis(200));
        let _ = self.0.send(());
    }
}

#[actix::test]
async fn a_drain_waits_for_the_children_of_an_actor_on_its_own_thread() {
    let (node, (stopped, has_stopped)) = (node().await, mpsc::channel());
    let offer = Offer::supervised("parent", move |_| Parent(stopped.clone()));
    node.offer(offer.on_own_thread().handles::<Block>("block")).await.unwrap();
    assert_eq!(node.recipient::<Block>(node.addr(), "parent", "block").send(Block(0)).await, Ok(true));
    node.drain().await;
    assert_eq!(has_stopped.try_recv(), Ok(()));
}
