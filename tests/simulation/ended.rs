//! The handle of a node that has ended refuses all new work in the same way, whether the node was real or simulated.

use std::time::Duration;

use actix::{Actor, Context, Handler, Message};
use chinwag::{CallError, ErrorKind, Gid, Named, Node, NodeAddr, NodeHandle, Offer, Performed, Phase, Remote};
use chinwag_entities::{Entity, GroupExt as _};
use chinwag_simulation::{GROUP, Net, Simulation};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use serde::{Deserialize, Serialize};

#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Ring;

impl Named for Ring {
    const NAME: &str = "ring";
}

struct Bell;

impl Actor for Bell {
    type Context = Context<Bell>;
}

impl Handler<Ring> for Bell {
    type Result = ();

    fn handle(&mut self, _: Ring, _: &mut Context<Bell>) {}
}

#[derive(Default, Serialize, Deserialize)]
struct Tower;

impl Entity for Tower {
    const KIND: &str = "tower";
}

fn bell() -> chinwag::Builder {
    Node::builder().port(0).group(GROUP).offer(Offer::supervised("bell", |_| Bell).takes::<Ring>())
}

/// Uses a node, ends it, and checks what its handle answers then, on the addresses that were used and on new ones.
async fn check_end(node: &NodeHandle, other: &NodeAddr, end: impl Future<Output = ()>) {
    let group = node.group(GROUP);
    let used = group.actor_for::<Ring>("bell");
    used.spread(Ring).await.unwrap();
    used.any().send(Ring).await.unwrap();
    let (own, remote) = (used.on(node.addr()), used.on(other));
    own.send(Ring).await.unwrap();
    group.map::<String, u32>("kept").set("key", 1).await.unwrap();
    node.tags().set("kept", 2).await.unwrap();
    end.await;

    let actors = [used.clone(), group.actor_for("bell"), node.despite_drain().group(GROUP).actor_for("bell")];
    let mut attempts: Vec<(&str, LocalBoxFuture<'_, Result<(), CallError>>)> = Vec::new();
    macro_rules! attempt {
        ($($work:expr),* $(,)?) => {$(
            attempts.push((stringify!($work), async { $work.map(drop) }.boxed_local()));
        )*};
    }
    for actor in &actors {
        attempt!(
            actor.spread(Ring).await,
            actor.gossip(Ring).await,
            actor.all().send(Ring).await,
            actor.offered().await
        );
        attempt!(actor.any().send(Ring).await, actor.any().tell(Ring).await, actor.any().do_send(Ring));
        attempt!(actor.by_key(&1).send(Ring).await, actor.any().idempotent().send(Ring).await);
    }
    for address in [&own, &remote] {
        attempt!(address.send(Ring).await, address.tell(Ring).await, address.do_send(Ring));
    }
    attempt!(
        node.call(Gid::local(), "status", "get", ("sid",)).await,
        node.comm().send(("sid",), &Remote::new("status", "get").on(other.clone())).await,
        group.call_each::<String>("status", "get", ("sid",)).await,
        group.gossip().send(("sid",), &Remote::new("status", "get")).await,
        group.map::<String, u32>("kept").set("key", 3).await,
        group.map::<String, u32>("new").remove("key").await,
        group.counter("count").add(1).await,
        group.topic("news").publish(1).await,
        group.topic::<u32>("news").messages().await,
        group.topic::<u32>("news").track("key", 1).await,
        group.entity::<Tower>("key").delete().await,
        node.tags().set("kept", 3).await,
        node.groups().del(GROUP).await,
        node.offer(Offer::supervised("other", |_| Bell).takes::<Ring>()).await,
        node.events().await,
        node.ready().await,
        node.begin_drain().await,
        node.spawn_task(async {}),
    );
    for (what, attempt) in attempts {
        let refusal = attempt.await.map_err(|why| (why.performed(), why.kind));
        assert_eq!(refusal, Err((Performed::No, ErrorKind::Stopping)), "{what}");
    }

    let health = node.health().await;
    assert_eq!((health.alive, health.phase), (false, Phase::Ended));
    assert_eq!(group.map::<String, u32>("kept").get("key"), Ok(Some(1)));
    assert_eq!(node.tags().get("kept"), Ok(Some(2)));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_simulated_node_refuses_work_after_any_end() {
    for end in [Net::drain, Net::stop, Net::crash, Net::vanish] {
        Simulation::test(
            0..1,
            |cluster| cluster.build_nodes(|_, _| bell()),
            async |net| {
                let ending = async {
                    end(&net, 0);
                    assert!(net.until_ended(0, Duration::from_secs(20)).await);
                };
                check_end(&net.node(0), &net.addr(1), ending).await;
            },
        );
    }
}

#[actix::test]
async fn a_real_node_refuses_work_after_any_end() {
    let other = bell().start().await.unwrap();
    for end in ["drain", "stop", "close"] {
        let node = bell().join(other.addr().to_string()).start().await.unwrap();
        node.ready().await.unwrap();
        let handle = node.handle().clone();
        let ending = async {
            match end {
                "drain" => node.drain().await,
                "stop" => node.stop().await,
                _ => node.handle().close().await,
            }
        };
        check_end(&handle, other.addr(), ending).await;
    }
    other.stop().await;
}

#[test]
fn a_node_that_has_left_refuses_spread_as_it_refuses_gossip() {
    Simulation::test(
        0..1,
        |cluster| cluster.build_nodes(|_, _| bell()),
        async |net| {
            let bells = net.node(0).group(GROUP).actor_for::<Ring>("bell");
            net.leave(0);
            net.advance(Duration::from_secs(1)).await;
            for sent in [bells.gossip(Ring).await, bells.spread(Ring).await] {
                assert!(sent.unwrap_err().message.contains("has left its cluster"));
            }
        },
    );
}
