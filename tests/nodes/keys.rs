//! Actors for each key on real sockets and threads, and what sessions need of the other parts of a node.

use std::{
    collections::BTreeSet,
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use actix_web::{App, HttpResponse, HttpServer, web};
use chinwag::{Node, Offer, RemoteAddr, takes};
use chinwag_entities::{BuilderExt as _, Entities, Entity, GroupExt as _, Handle, Store};
use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};

use crate::{
    sink::metrics,
    support::{
        off_thread,
        process::{run, text},
        until,
    },
};

/// Holds the numbers that it has got.
#[derive(Default)]
struct List(Vec<u32>);
takes!(List: Push = "push", Look = "look", Itself = "itself");

impl Actor for List {
    type Context = Context<List>;
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Push(u32);

impl Handler<Push> for List {
    type Result = ();

    fn handle(&mut self, Push(number): Push, _: &mut Context<List>) {
        self.0.push(number);
    }
}

/// The answer is the numbers, and the thread of the actor.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(Vec<u32>, String)")]
struct Look;

impl Handler<Look> for List {
    type Result = actix::MessageResult<Look>;

    fn handle(&mut self, _: Look, _: &mut Context<List>) -> Self::Result {
        actix::MessageResult((self.0.clone(), format!("{:?}", thread::current().id())))
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "RemoteAddr<List>")]
struct Itself(RemoteAddr<List>);

impl Handler<Itself> for List {
    type Result = RemoteAddr<List>;

    fn handle(&mut self, Itself(address): Itself, _: &mut Context<List>) -> RemoteAddr<List> {
        address
    }
}

async fn host(seed: &Node) -> Node {
    let builder = Node::builder().port(0).join(seed.addr().to_string()).per_key(|node| {
        let lists = node.group("all").per_key("lists", |_, _| List::default()).takes_all().threads(2);
        lists.moves_state(|list| std::mem::take(&mut list.0), |_, _, numbers| List(numbers))
    });
    let node = builder.start().await.unwrap();
    node.ready().await.unwrap();
    node
}

#[actix::test]
async fn keys_on_several_threads_keep_their_messages_in_order_while_their_hosts_are_replaced() {
    let sender = Node::builder().port(0).start().await.unwrap();
    let first = host(&sender).await;
    let lists = Vec::from_iter((0..40).map(|key| sender.group("all").addr::<List>("lists").key(key.to_string())));
    let looks = join_all(lists.iter().map(|list| list.send(Look))).await;
    assert_eq!(BTreeSet::from_iter(looks.into_iter().map(|look| look.unwrap().1)).len(), 2);
    assert_eq!(first.status().load().await.unwrap()["keys.all.lists.instances"].held, 40);
    let connect = sender.addr().to_string();
    let listed = off_thread(move || text(&run(&["offers", "ls", "--connect", &connect]).stdout)).await;
    assert!(listed.contains("lists") && listed.contains(&format!("{} (40 keys)", first.sid())), "{listed}");
    assert_eq!(lists[0].send(Itself(lists[1].clone())).await.unwrap(), lists[1]);

    let is_replaced = std::cell::Cell::new(false);
    let replace = async {
        let mut last = first;
        for _ in 0..2 {
            let next = host(&sender).await;
            last.drain().await;
            assert_eq!(last.not_handed_over(), [].into());
            last = next;
        }
        is_replaced.set(true);
        last
    };
    let push = async {
        let mut count = 0;
        while !is_replaced.get() {
            for list in &lists {
                list.do_send(Push(2 * count)).unwrap();
            }
            for pushed in join_all(lists.iter().map(|list| list.send(Push(2 * count + 1)))).await {
                pushed.unwrap();
            }
            count += 1;
        }
        2 * count
    };
    let (_last, count) = join(replace, push).await;
    for list in &lists {
        assert_eq!(list.send(Look).await.unwrap().0, Vec::from_iter(0..count));
    }
    assert!(metrics(sender.handle()).await.message_failures.is_empty());
}

#[derive(Default, Serialize, Deserialize)]
struct Doorman(Option<RemoteAddr<List>>);

impl Entity for Doorman {
    const KIND: &str = "doorman";
}

/// Stores an address if it has one. The entity then sends to the stored one, and answers with it.
#[derive(Serialize, Deserialize)]
struct Greet(Option<RemoteAddr<List>>);

impl chinwag_entities::Message for Greet {
    const NAME: &str = "greet";
    type Reply = Option<RemoteAddr<List>>;
}

impl Handle<Greet> for Doorman {
    async fn handle(
        &mut self,
        Greet(list): Greet,
        _: &mut chinwag_entities::Context<Doorman>,
    ) -> Option<RemoteAddr<List>> {
        self.0 = list.or(self.0.take());
        self.0.as_ref()?.send(Push(1)).await.ok()?;
        self.0.clone()
    }
}

#[actix::test]
async fn an_address_works_in_the_message_the_state_and_the_answer_of_an_entity() {
    let doormen = Entities::<Doorman>::new(Store::open("memory:").await.unwrap()).takes::<Greet>();
    let node = Node::builder().port(0).host("hotel", doormen).unwrap().start().await.unwrap();
    let list = node.remote_addr_of(List::default().start()).await.unwrap();
    let doorman = node.group("hotel").entity::<Doorman>("front");
    doorman.send(Greet(Some(list))).await.unwrap().unwrap();
    let answered = doorman.send(Greet(None)).await.unwrap().unwrap();
    assert_eq!(answered.send(Look).await.unwrap().0, [1, 1]);
}

#[actix::test]
async fn a_mounted_node_is_joined_although_its_application_has_a_page_for_unknown_paths() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let first = Node::builder().mounted(address.as_str()).start().await.unwrap();
    let mount = first.mount();
    let page = async || HttpResponse::Ok().body("<html>");
    let app = move || App::new().configure(mount.clone()).default_service(web::to(page));
    let server = HttpServer::new(app).on_connect(first.on_connect()).workers(1).disable_signals();
    let server = server.listen(listener).unwrap().run();
    let serving = server.handle();
    actix::spawn(server);
    let second = Node::builder().port(0).join(address).start().await.unwrap();
    until("both are members", async || first.members().await.unwrap().len() == 2).await;
    let list = first.remote_addr_of(List::default().start()).await.unwrap().through(&second);
    list.send(Push(1)).await.unwrap();
    second.stop().await;
    first.stop().await;
    serving.stop(false).await;
}

/// Takes a while to stop, and counts that.
struct Lingerer(Arc<AtomicUsize>);
takes!(Lingerer: Push = "push");

impl Actor for Lingerer {
    type Context = Context<Lingerer>;

    fn stopped(&mut self, _: &mut Context<Lingerer>) {
        thread::sleep(Duration::from_millis(100));
        self.0.fetch_add(1, SeqCst);
    }
}

impl Handler<Push> for Lingerer {
    type Result = ();

    fn handle(&mut self, _: Push, _: &mut Context<Lingerer>) {}
}

#[actix::test]
async fn a_drain_ends_after_the_actors_on_threads_of_their_own_have_stopped() {
    let check = async |kind: &str| {
        let node = Node::builder().port(0).start().await.unwrap();
        let all = node.group("all");
        let stopped = Arc::<AtomicUsize>::default();
        let count = stopped.clone();
        let make = move || Lingerer(count.clone());
        let started = match kind {
            "offer" => node.offer(Offer::supervised("it", move |_| make()).on_own_thread().takes_all()).await,
            "in each group" => {
                node.offer(Offer::in_each_group("it", move |_| make()).on_own_thread().takes_all()).await
            }
            "singleton" => all.singleton("it", move |_| make()).on_own_thread().takes_all().start().await,
            _ => all.per_key("it", move |_, _| make()).threads(1).takes_all().start().await,
        };
        started.unwrap();
        all.addr::<Lingerer>("it").offered().await.unwrap();
        all.addr::<Lingerer>("it").by_key("a").send(Push(0)).await.unwrap();
        node.drain().await;
        assert_eq!(stopped.load(SeqCst), 1, "{kind}");
    };
    join_all(["offer", "in each group", "singleton", "keys"].map(check)).await;
}
