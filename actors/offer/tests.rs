//! Offers on one node.

mod inventory;

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use actix::{Actor, Arbiter, Context, Handler, Message};
use chinwag_protocol::{
    call::{Answer, CallError, ErrorKind, Reply},
    identity::Gid,
    value::Value,
};
use futures_util::FutureExt as _;
use serde::{Deserialize, Serialize, Serializer, ser::Error as _};
use serde_json::json;
use tokio::time::{Duration, timeout};

use super::Offer;
use crate::{
    dispatch::table::MAX_SERVICES,
    handle::NodeHandle,
    node::{self, environment::Environment},
    service::Service,
};

use inventory::{AskSilent, Fail, Inventory, Listener, Nested, OutOfStock, Reserve, Tell, Told, Total, Trace};

fn start() -> NodeHandle {
    node::start(Environment::isolated("127.0.0.1:8080".parse().unwrap()))
}

fn reserve(count: u32) -> Reserve {
    Reserve { item: "nut".to_owned(), count }
}

async fn call(node: &NodeHandle, gid: &str, method: &str, arguments: serde_json::Value) -> Reply {
    let arguments = arguments.as_array().unwrap().iter().cloned().map(Value::from_json).collect::<Vec<_>>();
    node.call(Gid::new(gid).unwrap(), "inventory", method, arguments).await
}

fn kind<T: std::fmt::Debug>(result: Result<T, CallError>) -> ErrorKind {
    result.unwrap_err().kind
}

/// Runs a future on this thread without a runtime.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Unpark(std::thread::Thread);
    impl std::task::Wake for Unpark {
        fn wake(self: Arc<Unpark>) {
            self.0.unpark();
        }
    }
    let waker = Arc::new(Unpark(std::thread::current())).into();
    let mut future = std::pin::pin!(future);
    loop {
        match future.as_mut().poll(&mut std::task::Context::from_waker(&waker)) {
            std::task::Poll::Ready(value) => return value,
            std::task::Poll::Pending => std::thread::park(),
        }
    }
}

async fn until<F: Future<Output = bool>>(mut condition: impl FnMut() -> F) {
    let waiting = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_mins(1), waiting).await.unwrap();
}

#[actix::test]
async fn an_actor_on_any_thread_is_called_by_values_and_by_messages() {
    let node = start();
    let elsewhere = Arbiter::new();
    let there = Inventory::start_in_arbiter(&elsewhere.handle(), |_| Inventory { stock: 10 });
    let offer = Offer::new("inventory", there.clone()).handles::<Reserve>("reserve").handles::<Total>("total");
    node.offer(offer).await.unwrap();

    // as curl calls it, on the node and on its group
    for gid in ["local", "all"] {
        let left = call(&node, gid, "reserve", json!([{"item": "nut", "count": 2}])).await.unwrap();
        std::assert_matches!(left, Answer::Value(Value::Number(_)));
    }
    let refused = call(&node, "all", "reserve", json!([{"item": "nut", "count": 7}])).await.unwrap_err();
    assert_eq!((refused.kind.clone(), refused.cause.get("left")), (ErrorKind::ActorError, Some(&Value::from(6))));
    assert_eq!(call(&node, "local", "total", json!([])).await.unwrap().into_value(), Value::from(6));

    let here = node.recipient::<Reserve>(node.addr(), "inventory", "reserve");
    assert_eq!(here.send(reserve(1)).await.unwrap(), Ok(5));
    assert_eq!(here.send(reserve(9)).await.unwrap(), Err(OutOfStock { left: 5 }));
    // from a thread with a runtime, and from one without
    let (other, runtime) = (here.clone(), tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap());
    let (tell, told) = tokio::sync::oneshot::channel();
    let thread = std::thread::spawn(move || {
        let first = runtime.block_on(other.send(reserve(0)));
        tell.send((first, block_on(other.send(reserve(9))))).unwrap();
    });
    assert_eq!(told.await.unwrap(), (Ok(Ok(5)), Ok(Err(OutOfStock { left: 5 }))));
    thread.join().unwrap();
    assert_eq!(there.send(Total).await.unwrap(), 5);
    elsewhere.stop();
}

#[actix::test]
async fn a_recipient_is_offered_like_an_address() {
    let node = start();
    let recipient = Inventory { stock: 3 }.start().recipient::<Total>();
    node.offer(Offer::new("inventory", recipient).handles::<Total>("total")).await.unwrap();
    let total = node.group("all").actor::<Total>("inventory", "total");
    assert_eq!(total.any().send(Total).await.unwrap(), 3);
    assert_eq!(total.by_key("ann").send(Total).await.unwrap(), 3);
    assert_eq!(total.any().idempotent().send(Total).await.unwrap(), 3);
    assert_eq!(total.on(node.addr()).send(Total).await.unwrap(), 3);
    let totals = total.all().send(Total).await.unwrap();
    assert_eq!((totals.values.into_values().collect::<Vec<_>>(), totals.errors.len()), (vec![3], 0));
}

/// A message that cannot be serialized.
#[derive(Deserialize, Message)]
#[rtype(result = "u32")]
struct Unwritten;

impl Serialize for Unwritten {
    fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        Err(S::Error::custom("it was serialized"))
    }
}

impl Handler<Unwritten> for Inventory {
    type Result = u32;

    fn handle(&mut self, _: Unwritten, _: &mut Context<Inventory>) -> u32 {
        self.stock
    }
}

#[actix::test]
async fn a_message_to_an_actor_of_the_same_node_is_not_serialized() {
    let node = start();
    let offer = Offer::new("inventory", Inventory { stock: 3 }.start()).handles::<Unwritten>("ask");
    node.offer(offer).await.unwrap();
    let ask = node.group("all").actor::<Unwritten>("inventory", "ask");
    assert_eq!(node.recipient::<Unwritten>(node.addr(), "inventory", "ask").send(Unwritten).await, Ok(3));
    assert_eq!(ask.any().send(Unwritten).await, Ok(3));
    assert_eq!(ask.by_key("ann").send(Unwritten).await, Ok(3));
    // all members get the same message, which therefore is
    assert_eq!(kind(ask.all().send(Unwritten).await), ErrorKind::BadArgument);
}

#[actix::test]
async fn each_misuse_is_answered_by_its_own_error() {
    let node = start();
    let actor = Inventory { stock: 3 }.start();
    let offer = |name: &str| Offer::new(name, actor.clone()).handles::<Total>("total");
    node.offer(offer("inventory")).await.unwrap();
    node.install(Service::new("echo", |_| ()).method("say", |_: &mut (), (text,): (String,)| text)).await.unwrap();
    for (offer, expected, says) in [
        (offer("inventory"), ErrorKind::Reserved, "offers an actor inventory, which has to be withdrawn first"),
        (offer("status"), ErrorKind::Reserved, "status is built in"),
        (offer("status").only_in(Gid::all()), ErrorKind::Reserved, "status is built in"),
        (offer("echo"), ErrorKind::Reserved, "has a service echo already"),
        (offer("a/b"), ErrorKind::BadArgument, "\"a/b\" cannot be the name of an actor"),
        (offer("a@b"), ErrorKind::BadArgument, "\"a@b\" cannot be the name of an actor"),
        (Offer::new("empty", actor.clone()), ErrorKind::BadArgument, "names no message; add one with `handles`"),
        (offer("two").handles::<Reserve>("total"), ErrorKind::BadArgument, "two methods total"),
        (offer("odd").handles::<Reserve>(""), ErrorKind::BadArgument, "\"\" cannot be the name of a method"),
    ] {
        let error = node.offer(offer).await.unwrap_err();
        assert!(error.kind == expected && error.message.contains(says), "{error}");
    }
    let installed = node.install(Service::new("inventory", |_| ())).await;
    assert_eq!(kind(installed), ErrorKind::Reserved);
    assert_eq!(kind(node.routes().rem("inventory").await), ErrorKind::Reserved);

    let all = node.group("all");
    assert_eq!(kind(all.actor::<Total>("prices", "total").any().send(Total).await), ErrorKind::NoOffer);
    assert_eq!(kind(all.actor::<Total>("prices", "total").gossip(Total).await), ErrorKind::NoOffer);
    assert_eq!(kind(all.actor::<Total>("prices", "total").all().send(Total).await), ErrorKind::NoOffer);
    assert_eq!(kind(all.actor::<Total>("prices", "total").on(node.addr()).send(Total).await), ErrorKind::NoOffer);
    let tagged = all.actor::<Total>("inventory", "total").with("zone", "b");
    assert_eq!(kind(tagged.any().send(Total).await), ErrorKind::NoOffer);
    let unknown = node.group("nowhere").actor::<Total>("inventory", "total");
    assert_eq!(kind(unknown.any().send(Total).await), ErrorKind::UnknownGroup);
    assert_eq!(kind(call(&node, "all", "totla", json!([])).await), ErrorKind::UnknownMethod);
}

#[actix::test]
async fn a_message_that_does_not_deserialize_is_refused_with_the_name_of_the_field() {
    let node = start();
    let offer = Offer::new("inventory", Inventory { stock: 3 }.start()).handles::<Reserve>("reserve");
    node.offer(offer).await.unwrap();
    for (arguments, says) in [
        (json!([{"item": "nut", "count": "two"}]), "at .count: expected u32, found string \"two\""),
        (json!([{"item": "nut"}]), "\"count\" is missing"),
        (json!([]), "argument 1 (message)"),
        (
            json!([{"item": "nut", "count": 1}, {"wiht": {"zone": "b"}}]),
            "argument 2 (options): there is no option \"wiht\"",
        ),
    ] {
        for gid in ["local", "all"] {
            let error = call(&node, gid, "reserve", arguments.clone()).await.unwrap_err();
            assert!(error.kind == ErrorKind::BadArgument && error.message.contains(says), "{error}");
            assert!(error.message.starts_with("inventory.reserve: "), "{error}");
        }
    }
}

#[actix::test]
async fn addresses_have_a_bound_of_their_own_and_are_free_when_their_actor_stops() {
    let node = start();
    let held = async |name: &str| node.status().load().await.unwrap()[name].held;
    let (services, count) = (held("services").await, MAX_SERVICES + 1);
    let inventories = Vec::from_iter((0..count).map(|_| Inventory { stock: 3 }.start()));
    for inventory in &inventories {
        let total = node.address_of::<Total>(inventory.clone()).await.unwrap();
        assert_eq!(total.send(Total).await, Ok(3));
    }
    assert_eq!((held("addresses").await as usize, held("services").await), (count, services));
    assert!(node.status().load().await.unwrap()["addresses"].most >= 100_000);
    node.offer(Offer::new("inventory", Inventory { stock: 4 }.start()).handles::<Total>("total")).await.unwrap();

    for inventory in inventories {
        inventory.send(Fail::Stop).await.unwrap();
    }
    until(async || held("addresses").await == 0).await;
}

#[actix::test]
async fn an_actor_that_stops_is_withdrawn_and_its_name_is_free() {
    let node = start();
    let offer = |actor| Offer::new("inventory", actor).handles::<Fail>("fail").handles::<Total>("total");
    node.offer(offer(Inventory { stock: 3 }.start())).await.unwrap();
    let total = node.recipient::<Total>(node.addr(), "inventory", "total");
    let fail = node.recipient::<Fail>(node.addr(), "inventory", "fail");
    assert!(total.connected());
    fail.send(Fail::Stop).await.unwrap();
    until(async || !total.connected()).await;
    assert_eq!(kind(total.send(Total).await), ErrorKind::NoOffer);
    assert_eq!(kind(total.do_send(Total)), ErrorKind::NoOffer);
    total.closed().await;
    assert_eq!(kind(total.do_send(Total)), ErrorKind::NoOffer);
    until(async || node.group("all").offers("inventory").await.unwrap().is_empty()).await;

    // the same address leads to the next actor of the name
    node.offer(offer(Inventory { stock: 4 }.start())).await.unwrap();
    assert_eq!((total.send(Total).await, total.do_send(Total)), (Ok(4), Ok(())));
    assert_eq!(total.closed().now_or_never(), None);
    node.withdraw("inventory").await.unwrap();
    total.closed().await;
    assert!(!total.connected());
    assert_eq!(kind(total.send(Total).await), ErrorKind::NoOffer);
    assert_eq!(kind(node.withdraw("inventory").await), ErrorKind::NoOffer);
}

#[actix::test]
async fn an_actor_that_the_node_creates_is_replaced_when_it_panics() {
    let node = start();
    let offer = Offer::supervised("inventory", |_| Inventory { stock: 3 }).handles::<Fail>("fail");
    node.offer(offer.handles::<Reserve>("reserve").handles::<Total>("total")).await.unwrap();
    let all = node.group("all");
    let (total, fail) = (all.actor::<Total>("inventory", "total"), all.actor::<Fail>("inventory", "fail"));
    assert_eq!(all.actor::<Reserve>("inventory", "reserve").any().send(reserve(1)).await.unwrap(), Ok(2));
    assert_eq!(kind(fail.any().send(Fail::Panic).await), ErrorKind::Crashed);
    until(async || total.any().send(Total).await == Ok(3)).await;
    assert_eq!(node.call(Gid::local(), "inventory", "total", ()).await.unwrap().into_value(), Value::from(3));
    node.withdraw("inventory").await.unwrap();
    assert_eq!(kind(total.any().send(Total).await), ErrorKind::NoOffer);
}

#[actix::test]
async fn a_message_to_an_actor_that_does_not_answer_ends_at_the_deadline() {
    let node = start();
    let offer =
        Offer::new("inventory", Inventory { stock: 3 }.start()).handles::<Fail>("fail").handles::<Total>("total");
    node.offer(offer).await.unwrap();
    let hasty = node.with_deadline(Duration::from_millis(50));
    hasty.recipient::<Fail>(node.addr(), "inventory", "fail").send(Fail::Hang).await.unwrap();
    let total = hasty.recipient::<Total>(node.addr(), "inventory", "total");
    assert_eq!(kind(total.send(Total).await), ErrorKind::DeadlineExceeded);
    assert_eq!(kind(call(&hasty, "local", "total", json!([])).await), ErrorKind::DeadlineExceeded);
    assert_eq!(node.status().load().await.unwrap()["calls"].held, 0);
}

#[actix::test]
async fn a_message_that_finds_too_many_waiting_is_refused_and_not_performed() {
    let node = start();
    let (elsewhere, sum) = (Arbiter::new(), Arc::new(AtomicUsize::new(0)));
    let told = sum.clone();
    let listener = Listener::start_in_arbiter(&elsewhere.handle(), move |_| Listener(told));
    node.offer(Offer::new("listener", listener).handles::<Told>("tell")).await.unwrap();
    let tell = node.recipient::<Told>(node.addr(), "listener", "tell");
    // this never yields, so the node does not learn that messages were handled, and its queue stays full
    let accepted = std::iter::from_fn(|| tell.do_send(Told(1)).ok()).count();
    // the actor has a thread of its own, which takes messages out of its mailbox at once
    for _ in 0..5_000 {
        assert_eq!(kind(tell.do_send(Told(1))), ErrorKind::Busy);
    }
    while node.status().load().await.unwrap()["postedBytes"].held > 0 {
        tokio::task::yield_now().await;
    }
    assert_eq!(sum.load(Ordering::SeqCst), accepted);
    elsewhere.stop();
}

#[actix::test]
async fn calls_that_a_handler_makes_through_its_scope_end_before_its_own_deadline() {
    tokio::time::pause();
    let node = start();
    node.offer(Offer::new("silent", Inventory { stock: 3 }.start()).handles::<Fail>("fail").handles::<Total>("total"))
        .await
        .unwrap();
    node.recipient::<Fail>(node.addr(), "silent", "fail").send(Fail::Hang).await.unwrap();
    let offer = Offer::new("inventory", Inventory { stock: 3 }.start()).handles_scoped::<AskSilent>("ask");
    node.offer(offer).await.unwrap();
    // the handler has time to return the error of its call, which could otherwise take five seconds
    let hasty = node.with_deadline(Duration::from_secs(1));
    let ask = hasty.recipient::<AskSilent>(node.addr(), "inventory", "ask");
    assert_eq!(kind(ask.send(AskSilent).await.unwrap()), ErrorKind::DeadlineExceeded);
    let called = call(&hasty, "local", "ask", json!([])).await.unwrap_err();
    assert_eq!(called.kind, ErrorKind::ActorError, "{called}");
}

#[actix::test]
async fn calls_that_a_handler_makes_through_its_scope_are_nested() {
    let node = start();
    let offer = Offer::new("inventory", Inventory { stock: 3 }.start()).handles_scoped::<Nested>("nested");
    node.offer(offer).await.unwrap();
    let nested = node.recipient::<Nested>(node.addr(), "inventory", "nested");
    let depth = nested.send(Nested).await.unwrap().unwrap();
    assert_eq!(depth, u64::from(chinwag_protocol::call::MAX_DEPTH));
}

#[actix::test]
async fn a_message_belongs_to_the_trace_of_the_request_that_the_application_handles() {
    let node = start();
    let offer = Offer::new("inventory", Inventory { stock: 3 }.start()).handles_scoped::<Trace>("trace");
    node.offer(offer).await.unwrap();
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let traced = node.with_trace(trace.parse().unwrap());
    let ask = async |node: &NodeHandle| node.group("all").actor::<Trace>("inventory", "trace").any().send(Trace).await;
    assert_eq!(ask(&traced).await, Ok(Some(trace.to_owned())));
    assert_eq!(ask(&node).await, Ok(None));
    let called = traced.call(Gid::all(), "inventory", "trace", ()).await.unwrap();
    assert_eq!(called.into_value().as_str(), Some(trace));
}

#[actix::test]
async fn an_address_travels_in_a_message() {
    let node = start();
    let sum = Arc::new(AtomicUsize::new(0));
    node.offer(Offer::new("listener", Listener(sum.clone()).start()).handles::<Told>("tell")).await.unwrap();
    node.offer(Offer::new("inventory", Inventory { stock: 3 }.start()).handles::<Tell>("tell")).await.unwrap();
    let reply_to = node.recipient::<Told>(node.addr(), "listener", "tell");
    let tell = node.recipient::<Tell>(node.addr(), "inventory", "tell");
    tell.send(Tell { reply_to: reply_to.clone() }).await.unwrap();
    assert_eq!(sum.load(Ordering::SeqCst), 3);
    // and as a value
    let value = Value::from_serialize(&Tell { reply_to: reply_to.clone() }).unwrap();
    node.call(Gid::local(), "inventory", "tell", vec![value]).await.unwrap();
    assert_eq!(sum.load(Ordering::SeqCst), 6);

    // an address of an actor without a name
    let unlisted = node.address_of::<Told>(Listener(sum.clone()).start()).await.unwrap();
    let value = Value::from_serialize(&Tell { reply_to: unlisted.clone() }).unwrap();
    node.call(Gid::local(), "inventory", "tell", vec![value]).await.unwrap();
    assert_eq!((sum.swap(6, Ordering::SeqCst), unlisted.connected()), (9, true));

    reply_to.do_send(Told(4)).unwrap();
    until(async || sum.load(Ordering::SeqCst) == 10).await;
    node.group("all").actor::<Told>("listener", "tell").gossip(Told(5)).await.unwrap();
    until(async || sum.load(Ordering::SeqCst) == 15).await;
}

#[actix::test]
async fn subscribers_learn_who_offers_an_actor() {
    let node = start();
    let all = node.group("all");
    let mut changes = all.offer_changes("inventory").unwrap();
    assert_eq!(changes.next().await, Some(Vec::new()));
    let total = all.actor::<Total>("inventory", "total");
    assert_eq!(total.providers().await.unwrap(), []);
    let offer = Offer::new("inventory", Inventory { stock: 3 }.start()).handles::<Total>("total");
    let (offered, ()) = tokio::join!(total.offered(), async { node.offer(offer).await.unwrap() });
    offered.unwrap();
    let provider = &changes.next().await.unwrap()[0];
    assert_eq!(
        (&provider.sid, &provider.node, &provider.methods[..]),
        (&node.sid(), node.addr(), &["total".to_owned()][..])
    );
    assert_eq!(total.any().send(Total).await, Ok(3));
    node.withdraw("inventory").await.unwrap();
    assert_eq!(changes.next().await, Some(Vec::new()));
    node.close().await;
    assert_eq!(changes.next().await, None);
}

#[actix::test]
async fn an_actor_can_be_offered_in_one_group() {
    let node = start();
    for gid in ["shop", "bank"] {
        node.groups().put(gid, [node.addr().clone()]).await.unwrap();
    }
    let offer = |stock| Offer::new("inventory", Inventory { stock }.start()).handles::<Total>("total");
    node.offer(offer(1).only_in("shop".parse().unwrap())).await.unwrap();
    let total = |gid: &str| node.group(gid).actor::<Total>("inventory", "total");
    assert_eq!(total("shop").any().send(Total).await, Ok(1));
    assert_eq!(total("shop").on(node.addr()).send(Total).await, Ok(1));
    assert_eq!(kind(total("bank").any().send(Total).await), ErrorKind::NoOffer);
    assert_eq!(call(&node, "shop", "total", json!([])).await.unwrap().into_value(), Value::from(1));
    assert_eq!(kind(call(&node, "bank", "total", json!([])).await), ErrorKind::UnknownService);
    // an actor for every group does not replace it
    node.offer(offer(2)).await.unwrap();
    assert_eq!((total("shop").any().send(Total).await, total("bank").any().send(Total).await), (Ok(1), Ok(2)));
}

#[actix::test]
async fn members_are_filtered_by_tags_in_every_way_of_calling_them() {
    let node = start();
    node.caller().wiring().set_fact("tag/zone", Some("a".into())).await.unwrap();
    let sum = Arc::new(AtomicUsize::new(0));
    node.offer(Offer::new("listener", Listener(sum.clone()).start()).handles::<Told>("tell")).await.unwrap();
    let tell = node.group("all").actor::<Told>("listener", "tell");
    let remote = Value::from_json(json!({"service": "listener", "method": "tell"}));
    for (zone, told) in [("a", true), ("b", false)] {
        let tagged = tell.with("zone", zone);
        assert_eq!(tagged.any().send(Told(1)).await.is_ok(), told);
        assert_eq!(tagged.by_key("ann").send(Told(1)).await.is_ok(), told);
        assert_eq!(tagged.all().send(Told(1)).await.is_ok(), told);
        assert_eq!(tagged.gossip(Told(1)).await.is_ok(), told);
        // as values: on the actor itself, on any member, on all, and by gossip
        let options = Value::from_json(json!({"with": {"zone": zone}}));
        let message = vec![Value::from(1), options.clone()];
        for gid in [Gid::local(), Gid::all()] {
            let called = node.call(gid, "listener", "tell", message.clone()).await;
            assert_eq!(called.map_err(|error| error.kind).err(), (!told).then_some(ErrorKind::NoOffer));
        }
        let arguments = vec![Value::from(vec![Value::from(1)]), remote.clone(), options];
        let answers = node.call(Gid::all(), "comm", "send", arguments.clone()).await.unwrap().into_value();
        assert_eq!(answers.as_object().unwrap().len(), usize::from(told));
        node.call(Gid::all(), "gossip", "send", arguments).await.unwrap();
    }
    // eight of the sixteen messages
    until(async || sum.load(Ordering::SeqCst) >= 8).await;
    assert_eq!(sum.load(Ordering::SeqCst), 8);
    let untagged = vec![Value::from(vec![]), Value::from_json(json!({"service": "status", "method": "stop"}))];
    let with = Value::from_json(json!({"with": {"zone": "b"}}));
    let refused = node.call(Gid::all(), "gossip", "send", [untagged, vec![with]].concat()).await;
    assert_eq!(kind(refused), ErrorKind::BadArgument);
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "String")]
struct Group;

struct Named(String);

impl Actor for Named {
    type Context = Context<Named>;
}

impl Handler<Group> for Named {
    type Result = String;

    fn handle(&mut self, _: Group, _: &mut Context<Named>) -> String {
        self.0.clone()
    }
}

#[actix::test]
async fn every_group_of_the_node_has_an_instance_until_it_is_deleted() {
    let node = start();
    let offer = || Offer::in_each_group("named", |scope| Named(scope.gid().to_string())).handles::<Group>("group");
    node.groups().put("shop", [node.addr().clone()]).await.unwrap();
    node.offer(offer()).await.unwrap();
    assert_eq!(kind(node.offer(offer()).await), ErrorKind::Reserved);
    let group = |gid: &str| node.group(gid).actor::<Group>("named", "group");
    assert_eq!(group("shop").any().send(Group).await.unwrap(), "shop");
    node.groups().put("bank", [node.addr().clone()]).await.unwrap();
    group("bank").offered().await.unwrap();
    for gid in ["shop", "bank", "all"] {
        assert_eq!(group(gid).any().send(Group).await.unwrap(), gid);
        let called = node.call(gid.parse().unwrap(), "named", "group", ()).await.unwrap();
        assert_eq!(called.into_value().as_str(), Some(gid));
    }
    node.groups().del("bank").await.unwrap();
    let bank = node.recipient::<Group>(node.addr(), "named@bank", "group");
    until(async || !bank.connected()).await;
    node.withdraw("named").await.unwrap();
    assert_eq!(node.group("shop").offers("named").await.unwrap(), []);
    node.offer(offer()).await.unwrap();
}
