//! Actors keep the habits of actix on real nodes: the order of one thread, closing addresses, and the program's services.

use std::{
    collections::HashSet,
    error::Error as _,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use actix::{
    Actor, ActorContext as _, Context, Handler, Message, ResponseFuture, Supervised, SystemRegistry, SystemService,
};
use chinwag::{
    ErrorKind, GroupActor, Node, Offer, RemoteAddr, RemoteMessage, RemoteRecipient, TextError, WithTextError,
};
use serde::{Deserialize, Serialize};

use crate::support::{form::sized, kind, off_thread, until};

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Even(u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Odd(u32);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Quit;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "io::Result<u8>")]
struct Parse(String);

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u32>>>);

chinwag::takes!(Log: Even = "even", Odd = "odd", Quit = "quit"; text errors: Parse = "parse");

impl Log {
    /// Waits for so many numbers, and takes them out.
    async fn take(&self, count: usize) -> Vec<u32> {
        until("the actor has all messages", async || self.0.lock().unwrap().len() >= count).await;
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

impl Actor for Log {
    type Context = Context<Log>;
}

impl Supervised for Log {}

impl SystemService for Log {}

impl Handler<Even> for Log {
    type Result = ();

    fn handle(&mut self, Even(number): Even, _: &mut Context<Log>) {
        self.0.lock().unwrap().push(number);
    }
}

impl Handler<Odd> for Log {
    type Result = ();

    fn handle(&mut self, Odd(number): Odd, _: &mut Context<Log>) {
        self.0.lock().unwrap().push(number);
    }
}

impl Handler<Quit> for Log {
    type Result = ();

    fn handle(&mut self, _: Quit, context: &mut Context<Log>) {
        context.stop();
    }
}

#[derive(Debug)]
struct BadCount(std::num::ParseIntError);

impl std::fmt::Display for BadCount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a bad count")
    }
}

impl std::error::Error for BadCount {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&self.0)
    }
}

impl Handler<Parse> for Log {
    type Result = io::Result<u8>;

    fn handle(&mut self, Parse(text): Parse, _: &mut Context<Log>) -> io::Result<u8> {
        text.parse().map_err(|why| io::Error::other(BadCount(why)))
    }
}

/// Starts a node that offers a log, and a second one that knows of it.
async fn pair() -> (Node, Node, Log) {
    let log = Log::default();
    let host = Node::builder().port(0).offer(Offer::new("log", log.clone().start()).takes_all()).start().await.unwrap();
    let other = Node::builder().port(0).join(host.addr().to_string()).start().await.unwrap();
    until("the offer is known", async || logs::<Even>(&other, "even").offered().await.is_ok()).await;
    (host, other, log)
}

fn logs<M: RemoteMessage>(node: &Node, method: &str) -> GroupActor<M> {
    node.group("all").actor("log", method)
}

#[actix::test]
async fn two_types_keep_their_order_by_every_kind_of_address() {
    let (host, other, log) = pair().await;
    let check = async |even: &dyn Fn(Even), odd: &dyn Fn(Odd)| {
        for number in 0..200 {
            even(Even(2 * number));
            odd(Odd(2 * number + 1));
        }
        assert_eq!(log.take(400).await, Vec::from_iter(0..400));
    };
    let unnamed = log.clone().start();
    for node in [&host, &other] {
        let by_key = logs(node, "even").by_key("ann").recipient();
        let on_host = logs(node, "odd").on(host.addr());
        let bridged = on_host.recipient();
        check(&|even| by_key.do_send(even), &|odd| bridged.do_send(odd)).await;
        check(&|even| logs(node, "even").by_key("ann").do_send(even).unwrap(), &|odd| on_host.do_send(odd).unwrap())
            .await;

        let evens = host.address_of(unnamed.clone().recipient()).await.unwrap().through(node).recipient();
        let odds = host.address_of(unnamed.downgrade()).await.unwrap().through(node);
        let whole = host.remote_addr_of(unnamed.clone()).await.unwrap().through(node);
        check(&|even| evens.do_send(even), &|odd| odds.do_send(odd).unwrap()).await;
        check(&|even| whole.do_send(even).unwrap(), &|odd| odds.do_send(odd).unwrap()).await;
    }
}

#[actix::test]
async fn threads_that_share_a_recipient_lose_nothing_of_a_burst_and_keep_their_orders() {
    let each: u32 = sized(1_500, 5_000);
    let (host, other, log) = pair().await;
    for node in [&host, &other] {
        let evens = logs(node, "even").by_key("ann").recipient();
        let odds = logs(node, "odd").on(host.addr());
        let burst = |first: u32| {
            for number in (first..first + each).step_by(2) {
                evens.do_send(Even(number));
                odds.do_send(Odd(number + 1)).unwrap();
            }
        };
        // this blocks the actor's thread, so all messages wait at once
        std::thread::scope(|scope| {
            for thread in 0..4 {
                scope.spawn(move || burst(thread * each));
            }
        });
        let mut numbers = log.take(4 * each as usize).await;
        numbers.sort_by_key(|number| number / each);
        assert!(numbers.into_iter().eq(0..4 * each));
    }
}

#[actix::test]
async fn the_addresses_of_an_actor_are_equal_and_close_when_it_ends() {
    let (host, other, log) = pair().await;
    for node in [&host, &other] {
        let actor = log.clone().start();
        let whole = host.remote_addr_of(actor.clone()).await.unwrap().through(node);
        let written = serde_json::to_string(&host.remote_addr_of(actor).await.unwrap()).unwrap();
        let read: RemoteAddr<Log> = serde_json::from_str(&written).unwrap();
        let named = node.group("all").remote_addr::<Log>(host.addr(), "log");
        assert_eq!(HashSet::from([whole.clone(), read, named.clone()]).len(), 2);
        assert!(serde_json::from_str::<RemoteRecipient<Even>>(&written).is_err());

        let evens = whole.recipient::<Even>();
        let unused = whole.recipient::<Odd>();
        assert!(whole.connected() && named.connected() && evens.connected());
        whole.send(Quit).await.unwrap();
        until("the recipient closes", async || evens.try_send(Even(0)).is_err()).await;
        until("another recipient closes", async || !unused.connected()).await;
        assert!(!whole.connected());
        assert_eq!(kind(whole.tell(Odd(1)).await), ErrorKind::NoOffer);
    }
}

#[actix::test]
async fn a_weak_address_lets_its_actor_end_and_a_strong_one_does_not() {
    let (host, other, log) = pair().await;
    let [weak, both] = [log.clone().start(), log.start()];
    let released = host.address_of::<Even>(weak.downgrade()).await.unwrap().through(&other);
    let kept = host.address_of::<Even>(both.downgrade()).await.unwrap().through(&other);
    assert_eq!(host.address_of::<Even>(both).await.unwrap(), kept);
    released.send(Even(0)).await.unwrap();
    drop(weak);
    released.closed().await;
    assert!(!released.connected());
    kept.send(Even(0)).await.unwrap();
}

#[actix::test]
async fn an_error_without_serde_arrives_as_text_with_its_causes() {
    let (host, other, _) = pair().await;
    for node in [&host, &other] {
        let log = node.group("all").remote_addr::<Log>(host.addr(), "log");
        assert_eq!(log.send(Parse("7".into())).await, Ok(Ok(7)));
        let why: TextError =
            logs(node, "parse").any().send(WithTextError(Parse("x".into()))).await.unwrap().unwrap_err();
        let cause = "x".parse::<u8>().unwrap_err().to_string();
        assert_eq!(format!("{why}; {why:#}"), format!("a bad count; a bad count: {cause}"));
        assert_eq!(why.source().unwrap().to_string(), cause);
    }
}

#[actix::test]
async fn any_passes_over_a_stopped_actor_of_its_own_node() {
    let (_host, other, log) = pair().await;
    let own = Log::default().start();
    other.offer(Offer::new("log", own.clone()).takes_all()).await.unwrap();
    own.send(Quit).await.unwrap();
    let any = logs(&other, "even").any();
    for number in 0..20 {
        any.do_send(Even(number)).unwrap();
        any.send(Even(number)).await.unwrap();
    }
    assert_eq!(log.take(40).await.len(), 40);
}

struct Front;

impl Actor for Front {
    type Context = Context<Front>;
}

impl Handler<Even> for Front {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, even: Even, _: &mut Context<Front>) -> Self::Result {
        Box::pin(async { Log::from_registry().send(even).await.unwrap() })
    }
}

impl Handler<Odd> for Front {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Odd, _: &mut Context<Front>) -> Self::Result {
        Box::pin(std::future::pending())
    }
}

#[actix::test]
async fn created_actors_reach_the_services_of_the_program_and_outlive_its_arbiters() {
    let (host, other, log) = pair().await;
    SystemRegistry::set(log.clone().start());
    host.offer(Offer::supervised("shared", |_| Front).handles::<Even>("even")).await.unwrap();
    host.offer(Offer::supervised("own", |_| Front).on_own_thread().handles::<Even>("even")).await.unwrap();
    let arbiter = actix::Arbiter::new();
    actix::System::current().stop();
    off_thread(|| arbiter.join().unwrap()).await;
    for name in ["shared", "own"] {
        other.recipient(host.addr(), name, "even").send(Even(2)).await.unwrap();
        assert_eq!(log.take(1).await, [2]);
    }
}

#[actix::test]
async fn a_call_from_a_thread_without_a_runtime_ends_at_its_deadline() {
    let (host, _, _) = pair().await;
    let silent = host.address_of::<Odd>(Front.start()).await.unwrap().with_deadline(Duration::from_millis(20));
    let calling = std::thread::spawn(move || {
        let mut call = Box::pin(silent.send(Odd(1)));
        crate::support::wait_for(|| futures_util::FutureExt::now_or_never(&mut call).ok_or("no result".to_owned()))
    });
    assert_eq!(kind(off_thread(|| calling.join().unwrap()).await), ErrorKind::DeadlineExceeded);
}

#[actix::test]
async fn lone_rumors_keep_their_order_with_bursts_and_are_counted_with_their_failures() {
    let (host, other, log) = pair().await;
    let evens = logs::<Even>(&other, "even");
    let parses = logs::<WithTextError<Parse>>(&other, "parse");
    for round in 0..20 {
        evens.gossip(Even(0)).await.unwrap();
        for number in 1..=round {
            evens.spread(Even(number)).await.unwrap();
        }
        assert_eq!(log.take(round as usize + 1).await, Vec::from_iter(0..=round));
        parses.gossip(WithTextError(Parse("no number".into()))).await.unwrap();
    }
    let failed =
        || host.handle().message_failures().iter().filter(|of| of.reason == "failed").map(|of| of.count).sum::<u64>();
    until("all failures are counted", async || failed() == 20).await;
    let handle = host.handle().clone();
    host.drain().await;
    assert_eq!(handle.not_handed_over().len(), 0);
}
