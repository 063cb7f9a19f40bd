//! Actors that nodes offer to each other over HTTP.

use std::{
    collections::BTreeMap,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use actix::{Actor, ActorContext, Context, Handler, Message, ResponseFuture};
use chinwag::{
    CallError, ErrorKind, Gid, GroupActor, Node, Offer, Remote, RemoteMessage, RemoteRecipient, Service, Sid,
    protocol::call::Performed,
};
use serde::{Deserialize, Serialize};

use crate::support::*;

#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[rtype(result = "Result<u32, OutOfStock>")]
struct Reserve {
    item: String,
    count: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
struct OutOfStock {
    left: u32,
}

/// Asks for the port of the actor's node.
#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "u16")]
struct Port;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Stop;

/// Says how much is left, at another address.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), CallError>")]
struct Tell {
    reply_to: RemoteRecipient<Told>,
}

#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Told(u32);

struct Inventory {
    port: u16,
    stock: u32,
    heard: Arc<AtomicU32>,
}

impl Actor for Inventory {
    type Context = Context<Inventory>;
}

impl Handler<Reserve> for Inventory {
    type Result = Result<u32, OutOfStock>;

    fn handle(&mut self, Reserve { count, .. }: Reserve, _: &mut Context<Inventory>) -> Self::Result {
        self.stock = self.stock.checked_sub(count).ok_or(OutOfStock { left: self.stock })?;
        Ok(self.stock)
    }
}

impl Handler<Port> for Inventory {
    type Result = u16;

    fn handle(&mut self, _: Port, _: &mut Context<Inventory>) -> u16 {
        self.port
    }
}

impl Handler<Stop> for Inventory {
    type Result = ();

    fn handle(&mut self, _: Stop, context: &mut Context<Inventory>) {
        context.stop();
    }
}

impl Handler<Tell> for Inventory {
    type Result = ResponseFuture<Result<(), CallError>>;

    fn handle(&mut self, Tell { reply_to }: Tell, _: &mut Context<Inventory>) -> Self::Result {
        Box::pin(reply_to.send(Told(self.stock)))
    }
}

impl Handler<Told> for Inventory {
    type Result = ();

    fn handle(&mut self, Told(number): Told, _: &mut Context<Inventory>) {
        self.heard.fetch_add(number, Ordering::SeqCst);
    }
}

/// Starts a node of the group `shop`, which joins through a seed.
async fn shop(seed: Option<&Node>) -> Node {
    let mut builder = Node::builder().port(0).group("shop");
    if let Some(seed) = seed {
        builder = builder.join(seed.addr().to_string());
    }
    builder.start().await.unwrap()
}

/// Offers an inventory of three. Returns the sum of what it is told.
async fn offer(node: &Node) -> Arc<AtomicU32> {
    let heard = Arc::new(AtomicU32::new(0));
    let inventory = Inventory { port: node.addr().port(), stock: 3, heard: heard.clone() }.start();
    #[cfg(feature = "schemars")]
    let offer = Offer::new("inventory", inventory).handles_described::<Reserve>("reserve");
    #[cfg(not(feature = "schemars"))]
    let offer = Offer::new("inventory", inventory).handles::<Reserve>("reserve");
    let offer = offer.handles::<Port>("port");
    node.offer(offer.handles::<Stop>("stop").handles::<Tell>("tell").handles::<Told>("told")).await.unwrap();
    heard
}

/// Returns an address of the group's inventories, once the node knows `count` of them.
async fn known<M: RemoteMessage>(node: &Node, method: &str, count: usize) -> GroupActor<M> {
    let actor = node.group("shop").actor::<M>("inventory", method);
    until("the offers are known", async || actor.providers().await.is_ok_and(|known| known.len() == count)).await;
    actor
}

fn reserve(count: u32) -> Reserve {
    Reserve { item: "nut".to_owned(), count }
}

#[actix::test]
async fn a_message_reaches_an_actor_of_another_node_and_its_result_comes_back() {
    let nodes = nodes(2).await;
    let (here, there) = (&nodes[0], &nodes[1]);
    offer(there).await;
    let inventory = here.recipient::<Reserve>(there.addr(), "inventory", "reserve");
    assert_eq!(inventory.send(reserve(1)).await, Ok(Ok(2)));
    assert_eq!(inventory.send(reserve(9)).await, Ok(Err(OutOfStock { left: 2 })));

    // each failure says whether the message was performed
    let no_such_actor = here.recipient::<Reserve>(there.addr(), "inventry", "reserve").send(reserve(1)).await;
    let no_such_node = here.recipient::<Reserve>(&free(), "inventory", "reserve").send(reserve(1)).await;
    for (failed, expected) in [(no_such_actor, ErrorKind::NoOffer), (no_such_node, ErrorKind::Unreachable)] {
        let kind = kind(failed);
        assert_eq!((kind.performed(), kind), (Performed::No, expected));
    }
    stop(nodes).await;
}

#[actix::test]
async fn a_reply_to_address_travels_to_another_node_and_messages_come_back() {
    let nodes = nodes(2).await;
    let (here, there) = (&nodes[0], &nodes[1]);
    offer(there).await;
    let heard = Arc::new(AtomicU32::new(0));
    let client = Inventory { port: 0, stock: 0, heard: heard.clone() }.start();
    let reply_to = here.address_of::<Told>(client.clone()).await.unwrap();
    let tell = here.recipient::<Tell>(there.addr(), "inventory", "tell");
    tell.send(Tell { reply_to: reply_to.clone() }).await.unwrap().unwrap();
    assert_eq!(heard.load(Ordering::SeqCst), 3);

    // the other node notices that the actor has stopped
    let seen_there = reply_to.through(there);
    client.send(Stop).await.unwrap();
    seen_there.closed().await;
    assert_eq!(kind(seen_there.send(Told(1)).await), ErrorKind::NoOffer);
    stop(nodes).await;
}

#[actix::test]
async fn a_thread_of_actix_calls_other_nodes_while_the_thread_of_its_node_is_busy() {
    let there = node().await;
    let (release, released) = std::sync::mpsc::channel::<()>();
    let (released, busy) = (Mutex::new(released), Arc::new(AtomicU32::new(0)));
    let begun = busy.clone();
    let blocking = Service::new("blocking", |_| ()).method("block", move |(), ()| {
        begun.store(1, Ordering::SeqCst);
        released.lock().unwrap().recv().unwrap();
    });
    let here = Node::builder().port(0).service(blocking).start().await.unwrap();
    let count = Remote::new("counter", "count").on(there.addr().clone());
    // the first call from a thread still goes through the node
    here.comm().send((), &count).await.unwrap();
    let node = here.handle().clone();
    let blocked = actix::spawn(async move { node.call(Gid::local(), "blocking", "block", ()).await });
    until("the node is busy", async || busy.load(Ordering::SeqCst) == 1).await;
    until("a call is answered", async || {
        let comm = here.comm();
        let answer = tokio::time::timeout(Duration::from_millis(500), comm.send((), &count)).await;
        answer.is_ok_and(|answer| answer.is_ok())
    })
    .await;
    release.send(()).unwrap();
    blocked.await.unwrap().unwrap();
    stop(vec![here, there]).await;
}

#[actix::test]
async fn every_member_knows_who_offers_an_actor_and_reaches_it_in_each_way() {
    let first = shop(None).await;
    let (second, third) = (shop(Some(&first)).await, shop(Some(&first)).await);
    let heard = [offer(&second).await, offer(&third).await];
    let ports = [second.addr().port(), third.addr().port()];

    let port = known::<Port>(&first, "port", 2).await;
    assert!(ports.contains(&port.any().send(Port).await.unwrap()));
    assert!(ports.contains(&port.any().idempotent().send(Port).await.unwrap()));
    assert_eq!(port.on(third.addr()).send(Port).await, Ok(ports[1]));
    let all = port.all().send(Port).await.unwrap();
    let expected: BTreeMap<Sid, u16> = [(second.sid(), ports[0]), (third.sid(), ports[1])].into();
    assert_eq!((all.values, all.errors.len()), (expected, 0));
    assert_eq!(kind(port.on(first.addr()).send(Port).await), ErrorKind::NoOffer);

    // all nodes agree on the owner of a key
    let seen_by_second = known::<Port>(&second, "port", 2).await;
    for key in 0..20 {
        let owner = port.by_key(&key).send(Port).await.unwrap();
        assert_eq!(seen_by_second.by_key(&key).send(Port).await, Ok(owner));
    }

    known::<Told>(&first, "told", 2).await.gossip(Told(5)).await.unwrap();
    until("both have performed it", async || heard.iter().all(|heard| heard.load(Ordering::SeqCst) == 5)).await;

    // as curl does it, on a member that has no such actor
    let (to, path) = (first.server().address(), "/shop/inventory/reserve");
    let called = async |body: &'static str| {
        // the actors run on this thread
        tokio::task::spawn_blocking(move || raw(to, &put(path, body))).await.unwrap()
    };
    let answer = called(r#"[{"item": "nut", "count": 1}]"#).await;
    assert!(answer.ends_with("[null,2]"), "{answer}");
    let answer = called(r#"[{"item": "nut"}]"#).await;
    assert!(answer.contains("BadArgument") && answer.contains("count"), "{answer}");
    stop(vec![third, second, first]).await;
}

#[actix::test]
async fn offers_disappear_with_the_actor_and_with_the_node() {
    let first = shop(None).await;
    let (second, third) = (shop(Some(&first)).await, shop(Some(&first)).await);
    offer(&second).await;
    offer(&third).await;
    let port = known::<Port>(&first, "port", 2).await;
    let owners = async || {
        let mut owners = BTreeMap::new();
        for key in 0..50 {
            owners.insert(key, port.by_key(&key).send(Port).await.unwrap());
        }
        owners
    };
    let before = owners().await;
    let there = port.on(second.addr());
    assert!(there.connected());
    port.on(second.addr()).send(Port).await.unwrap();
    first.recipient::<Stop>(second.addr(), "inventory", "stop").send(Stop).await.unwrap();
    there.closed().await;
    known::<Port>(&first, "port", 1).await;
    let after = owners().await;
    // only the keys of the actor that stopped have moved
    for (key, owner) in before {
        assert!(owner == second.addr().port() || owner == after[&key]);
    }

    let there = port.on(third.addr());
    third.stop().await;
    there.closed().await;
    known::<Port>(&first, "port", 0).await;
    assert_eq!(kind(port.any().send(Port).await), ErrorKind::NoOffer);
    stop(vec![second, first]).await;
}

#[actix::test]
async fn the_program_calls_an_actor_of_a_member_that_has_a_tag() {
    let first = shop(None).await;
    let second = shop(Some(&first)).await;
    let heard = [offer(&first).await, offer(&second).await];
    first.handle().tags().set("zone", "a").await.unwrap();
    second.handle().tags().set("zone", "b").await.unwrap();
    let port = known::<Port>(&first, "port", 2).await.with("zone", "b");
    until("the tag is known", async || port.providers().await.unwrap().len() == 1).await;
    assert_eq!(port.any().send(Port).await, Ok(second.addr().port()));
    let connect = first.addr().to_string();
    let program = async |arguments: &[&str], columns: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_chinwag"));
        command.args(arguments).args(["--connect", &connect]).env("COLUMNS", columns);
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    let call = async |zone: &str| program(&["call", "shop", "inventory", "port", "--with", zone], "80").await;
    assert_eq!(call("zone=b").await.0.trim(), second.addr().port().to_string());
    assert_eq!(call("zone=a").await.0.trim(), first.addr().port().to_string());
    assert!(call("zone=c").await.1.contains("NoOffer"));
    let tell = ["gossip", "send", "shop", "inventory", "told", "5", "--with", "zone=b"];
    assert!(program(&tell, "80").await.0.contains("the message spreads"));
    until("the second performs it", async || heard[1].load(Ordering::SeqCst) == 5).await;
    assert_eq!(heard[0].load(Ordering::SeqCst), 0);

    // who offers what, in terminals of two widths
    let sids = [first.sid().to_string(), second.sid().to_string()];
    for columns in ["60", "120"] {
        let (listed, _) = program(&["offers", "ls"], columns).await;
        let (title, row) = listed.trim_end().split_once('\n').unwrap();
        assert_eq!(title.split_whitespace().collect::<Vec<_>>(), ["ACTOR", "GROUP", "METHODS", "MEMBERS"]);
        assert!(row.starts_with("inventory  all") && sids.iter().all(|sid| row.contains(sid)), "{listed}");
        assert!(row.contains("reserve") && row.len() <= columns.parse::<usize>().unwrap(), "{listed}");
    }
    if needs::has("`--features schemars`", cfg!(feature = "schemars")) {
        let (schema, why) = program(&["offers", "get", "inventory"], "80").await;
        let schema: serde_json::Value = serde_json::from_str(&schema).unwrap_or_else(|_| panic!("{schema}{why}"));
        assert_eq!(schema["reserve"]["message"]["properties"]["count"]["type"], "integer", "{schema}");
    }
    assert!(program(&["offers", "get", "inventry"], "80").await.1.contains("nobody offers inventry"));
    stop(vec![second, first]).await;
}
