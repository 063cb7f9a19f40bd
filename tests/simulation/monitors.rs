//! Monitors of the actors of another node.

use std::{cell::Cell, future::poll_fn, pin::pin, rc::Rc, time::Duration};

use actix::{Actor, ActorContext, Context, Handler, Message};
use chinwag::{Down, Named, NodeHandle, Offer, RemoteRecipient, actors::meters::Metered};
use chinwag_simulation::{Net, Simulation};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::testbed::{StartInWeb, Testbed, at, in_virtual_time};

/// Less than the second after which a node would ask or look again.
const AT_ONCE: Duration = Duration::from_millis(500);
const SECOND: Duration = Duration::from_secs(1);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Order {
    Stay,
    Stop,
    Panic,
}

impl Named for Order {
    const NAME: &str = "order";
}

struct Guest;

impl Actor for Guest {
    type Context = Context<Guest>;
}

impl Handler<Order> for Guest {
    type Result = ();

    fn handle(&mut self, order: Order, context: &mut Context<Guest>) {
        match order {
            Order::Stay => {}
            Order::Stop => context.stop(),
            // this prints nothing
            Order::Panic => std::panic::resume_unwind(Box::new(())),
        }
    }
}

async fn pair(testbed: &Testbed) -> (NodeHandle, NodeHandle) {
    let (host, other) = (testbed.start(&at(1), None), testbed.start(&at(2), Some(&at(1).to_string())));
    other.ready().await.unwrap();
    (host, other)
}

/// Offers a supervised guest. Returns its address on the host and on the other node.
async fn offer(host: &NodeHandle, other: &NodeHandle, name: &str) -> [RemoteRecipient<Order>; 2] {
    host.offer(Offer::supervised(name, |_| Guest).takes::<Order>()).await.unwrap();
    other.group("all").actor_for::<Order>(name).offered().await.unwrap();
    [host, other].map(|node| node.recipient(host.addr(), name, Order::NAME))
}

#[test]
fn monitors_on_both_nodes_hear_at_once_why_an_actor_is_gone() {
    in_virtual_time(async |testbed| {
        let (host, other) = pair(&testbed).await;
        for (name, why) in [("panics", Down::Restarted), ("stops", Down::Stopped), ("goes", Down::Withdrawn)] {
            let [here, there] = offer(&host, &other, name).await;
            let both = futures_util::future::join(here.monitor(), there.monitor());
            match why {
                Down::Restarted => assert!(there.send(Order::Panic).await.is_err()),
                Down::Stopped => there.send(Order::Stop).await.unwrap(),
                _ => host.withdraw(name).await.unwrap(),
            }
            assert_eq!(timeout(AT_ONCE, both).await, Ok((why, why)));
            assert_eq!(there.send(Order::Stay).await.is_ok(), why == Down::Restarted);
        }
        // the restart of this actor is over, so only the end of its node is news
        let down = other.recipient::<Order>(host.addr(), "panics", Order::NAME).monitor();
        testbed.crash(host.addr());
        assert_eq!(down.await, Down::NodeGone);
    });
}

/// Runs a test on three members. Node 0 is to have the guests, and node 1 their monitors.
fn on_three_nodes(test: impl AsyncFnOnce(Net)) {
    let run = Simulation::realistic(1).nodes(3).with_membership().run(async |net| {
        net.advance(3 * SECOND).await;
        test(net).await;
    });
    run.unwrap();
}

/// Starts an unnamed guest on node 0, and returns its address there.
async fn guest(net: &Net) -> RemoteRecipient<Order> {
    net.node(0).address_of::<Order>(Guest.start()).await.unwrap()
}

/// Returns how many calls of methods a node has answered.
async fn calls_of(node: &NodeHandle, methods: &[(&str, &str)]) -> u64 {
    let calls: Metered = node.status().get("calls").await.unwrap().deserialize().unwrap();
    let counted = calls.methods.iter().filter(|of| methods.contains(&(&of.service, &of.method)));
    counted.map(|of| of.calls).sum()
}

async fn questions(net: &Net) -> u64 {
    calls_of(&net.node(0), &[("comm", "monitor"), ("routes", "get")]).await
}

async fn registrations(net: &Net) -> u64 {
    net.node(0).status().load().await.unwrap()["monitors"].held
}

/// Waits for a monitor, and counts how often it is woken.
async fn counting_wakes(monitor: impl Future<Output = Down>, wakes: Rc<Cell<u64>>) -> Down {
    let mut monitor = pin!(monitor);
    poll_fn(|task| {
        wakes.set(wakes.get() + 1);
        monitor.as_mut().poll(task)
    })
    .await
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_end_of_unnamed_actors_wakes_no_other_monitor_and_reaches_no_other_node() {
    for (ending, staying) in [(40, 100), (1_100, 1_500)] {
        on_three_nodes(async |net| {
            let wakes = Rc::new(Cell::new(0));
            for _ in 0..staying {
                actix::spawn(counting_wakes(guest(&net).await.through(net.node(1)).monitor(), wakes.clone()));
            }
            let guests = join_all((0..ending).map(|_| guest(&net))).await;
            let monitors =
                Vec::from_iter(guests.iter().map(|guest| actix::spawn(guest.through(net.node(1)).monitor())));
            net.advance(3 * SECOND).await;
            let before = (questions(&net).await, wakes.get());
            assert!((1..10).contains(&before.0), "{before:?}");

            net.advance(10 * SECOND).await;
            assert_eq!((questions(&net).await, wakes.get()), before);
            for guest in &guests {
                guest.do_send(Order::Stop).unwrap();
            }
            for down in timeout(SECOND + AT_ONCE, join_all(monitors)).await.unwrap() {
                assert_eq!(down.unwrap(), Down::Stopped);
            }
            net.advance(3 * SECOND).await;
            assert_eq!(wakes.get(), before.1);
            // the monitors that end together share their barriers
            assert!((1..5).contains(&(questions(&net).await - before.0)));
            assert!((1..5).contains(&calls_of(&net.node(1), &[("comm", "down")]).await));
            assert_eq!(calls_of(&net.node(2), &[("comm", "down")]).await, 0);
            assert_eq!(registrations(&net).await, staying);
        });
    }
}

#[test]
fn a_registration_and_its_notice_go_around_a_cut_link() {
    on_three_nodes(async |net| {
        net.cut(0, 1);
        net.cut(1, 0);
        let guest = guest(&net).await;
        let down = actix::spawn(guest.through(net.node(1)).monitor());
        net.advance(10 * SECOND).await;
        assert_eq!(registrations(&net).await, 1);
        guest.do_send(Order::Stop).unwrap();
        assert_eq!(timeout(10 * SECOND, down).await.unwrap().unwrap(), Down::Stopped);
    });
}

#[test]
fn a_notice_is_repeated_until_it_is_acknowledged() {
    in_virtual_time(async |testbed| {
        let (host, other) = pair(&testbed).await;
        let guest = host.address_of::<Order>(Guest.start()).await.unwrap();
        let mut down = actix::spawn(guest.through(&other).monitor());
        sleep(SECOND).await;
        testbed.lose(other.addr(), "down");
        guest.do_send(Order::Stop).unwrap();
        assert!(timeout(20 * SECOND, &mut down).await.is_err());
        testbed.heal();
        assert_eq!(timeout(10 * SECOND, down).await.unwrap().unwrap(), Down::Stopped);
    });
}

#[test]
fn a_registration_ends_with_its_last_monitor_and_with_its_node() {
    let kill_and_restart = |net: &Net, node| {
        net.crash(node);
        net.restart(node);
    };
    for end in [Net::crash, Net::drain, kill_and_restart] {
        on_three_nodes(async |net| {
            let twice = guest(&net).await.through(net.node(1));
            let mut monitors = vec![twice.monitor(), twice.monitor()];
            let _once = guest(&net).await.through(net.node(1)).monitor();
            for expected in [2, 2, 1] {
                net.advance(SECOND).await;
                assert_eq!(registrations(&net).await, expected);
                monitors.pop();
            }
            end(&net, 1);
            net.advance(10 * SECOND).await;
            assert_eq!(registrations(&net).await, 0);
        });
    }
}

#[test]
fn a_monitor_registers_again_after_its_node_was_taken_for_failed() {
    on_three_nodes(async |net| {
        let guests = [guest(&net).await, guest(&net).await];
        let [meanwhile, later] = guests.each_ref().map(|guest| actix::spawn(guest.through(net.node(1)).monitor()));
        net.advance(SECOND).await;
        net.pause(1);
        net.advance(20 * SECOND).await;
        assert_eq!(registrations(&net).await, 0);
        guests[0].do_send(Order::Stop).unwrap();
        net.advance(2 * SECOND).await;
        net.resume(1);
        assert_eq!(timeout(10 * SECOND, meanwhile).await.unwrap().unwrap(), Down::Absent);
        net.advance(5 * SECOND).await;
        guests[1].do_send(Order::Stop).unwrap();
        assert_eq!(timeout(SECOND + AT_ONCE, later).await.unwrap().unwrap(), Down::Stopped);
    });
}

#[test]
fn a_monitor_fires_when_the_node_of_its_actor_restarts_unnoticed() {
    on_three_nodes(async |net| {
        let down = actix::spawn(guest(&net).await.through(net.node(1)).monitor());
        net.advance(SECOND).await;
        net.crash(0);
        net.restart(0);
        std::assert_matches!(timeout(5 * SECOND, down).await.unwrap().unwrap(), Down::Absent | Down::NodeGone);
    });
}
