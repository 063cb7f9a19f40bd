//! Monitors of the actors of another node.

use std::time::Duration;

use actix::{Actor, ActorContext, Context, Handler, Message};
use chinwag::{Down, Named, NodeHandle, Offer, RemoteRecipient, actors::meters::Metered};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::testbed::{StartInWeb, Testbed, at, in_virtual_time};

/// Less than the second after which a node would ask or look again.
const AT_ONCE: Duration = Duration::from_millis(500);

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

#[test]
fn monitors_of_addresses_make_no_requests_while_they_wait_and_miss_none_of_many_endings() {
    in_virtual_time(async |testbed| {
        let (host, other) = pair(&testbed).await;
        let mut guests = Vec::new();
        for _ in 0..40 {
            let guest = host.address_of::<Order>(Guest.start()).await.unwrap().through(&other);
            guests.push((actix::spawn(guest.monitor()), guest));
        }
        let (staying, _) = guests.pop().unwrap();
        sleep(Duration::from_secs(3)).await;
        let questions = async || {
            let calls: Metered = host.status().get("calls").await.unwrap().deserialize().unwrap();
            calls.methods.iter().filter(|of| of.service == "routes").map(|of| of.calls).sum::<u64>()
        };
        let before = questions().await;
        sleep(Duration::from_secs(30)).await;
        assert!(before >= 40);
        assert_eq!(questions().await, before);

        for (_, guest) in &guests {
            guest.send(Order::Stop).await.unwrap();
        }
        for (down, _) in guests {
            let down = timeout(Duration::from_secs(1) + AT_ONCE, down).await.unwrap().unwrap();
            assert!(matches!(down, Down::Stopped | Down::Absent), "{down:?}");
        }
        assert!(timeout(Duration::from_secs(5), staying).await.is_err());
    });
}
