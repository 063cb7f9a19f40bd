//! A swarm finds each of three bugs in a job service, and passes the service without them.
//!
//! A singleton numbers jobs, any worker runs one, and each node caches a price. All three use plain actions.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    rc::Rc,
    time::Duration,
};

use actix::{Actor, ActorFutureExt as _, Context, Handler, ResponseActFuture, ResponseFuture, WrapFuture as _};
use chinwag::{CallError, Event, Group, Named, Node, Offer, Term};
use chinwag_entities::{BuilderExt as _, Entities, Entity, GroupExt as _, Handle, Message, Store, store::MemoryStore};
use chinwag_simulation::{Net, Swarm};
use serde::{Deserialize, Serialize};

use crate::{support::form::sized, testing::report_of};

const WORKS: &str = "works";

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// The scheduler continues from a number in a shared map, and leaves out its term.
    Numbers,
    /// A worker looks whether a job is open, and does not claim it.
    Claim,
    /// The cache keeps what it has fetched, although an invalidation came meanwhile.
    Cache,
}

#[derive(Default, Serialize, Deserialize)]
struct Job {
    is_taken: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct Price(u64);

impl Entity for Job {
    const KIND: &str = "job";
}

impl Entity for Price {
    const KIND: &str = "price";
}

/// Returns whether the job was open, and takes it if the flag is set.
#[derive(Serialize, Deserialize)]
struct Ask(bool);

#[derive(Serialize, Deserialize)]
struct Raise(u64);

impl Message for Ask {
    const NAME: &str = "ask";
    type Reply = bool;
}

impl Message for Raise {
    const NAME: &str = "raise";
    type Reply = u64;
}

impl Handle<Ask> for Job {
    async fn handle(&mut self, Ask(takes): Ask, _: &mut chinwag_entities::Context<Job>) -> bool {
        let was_open = !self.is_taken;
        self.is_taken |= takes;
        was_open
    }
}

impl Handle<Raise> for Price {
    async fn handle(&mut self, Raise(by): Raise, _: &mut chinwag_entities::Context<Price>) -> u64 {
        self.0 += by;
        self.0
    }
}

macro_rules! messages {
    ($($message:ident $(($field:ty))?: $name:literal -> $result:ty;)*) => {$(
        #[derive(Clone, Serialize, Deserialize)]
        struct $message $(($field))?;

        impl actix::Message for $message {
            type Result = $result;
        }

        impl Named for $message {
            const NAME: &str = $name;
        }
    )*};
}

messages! {
    Next: "next" -> String;
    Run(String): "run" -> Result<(), String>;
    Get: "get" -> Result<u64, String>;
    Forget: "forget" -> ();
}

/// What the clients and the world outside have seen.
#[derive(Default)]
struct Seen {
    ids: RefCell<Vec<String>>,
    runs: RefCell<Vec<String>>,
    /// The highest price whose invalidation a member has.
    price: Cell<u64>,
}

struct Scheduler {
    term: Term,
    last: u64,
    group: Group,
    bug: Bug,
}

impl Actor for Scheduler {
    type Context = Context<Scheduler>;
}

impl Handler<Next> for Scheduler {
    type Result = ResponseFuture<String>;

    fn handle(&mut self, _: Next, _: &mut Context<Scheduler>) -> Self::Result {
        let map = self.group.map::<String, u64>("scheduler");
        self.last = self.last.max(map.get("last").unwrap().unwrap_or(0)) + 1;
        let id = match self.bug {
            Bug::Numbers => self.last.to_string(),
            _ => format!("{}-{}-{}", self.term.number, self.term.by.sid(), self.last),
        };
        let stored = map.set("last", self.last);
        Box::pin(async move {
            let _ = stored.await;
            id
        })
    }
}

struct Worker(Group, Rc<Seen>, Bug);

impl Actor for Worker {
    type Context = Context<Worker>;
}

impl Handler<Run> for Worker {
    type Result = ResponseFuture<Result<(), String>>;

    fn handle(&mut self, Run(id): Run, _: &mut Context<Worker>) -> Self::Result {
        let (job, seen, claims) = (self.0.entity::<Job>(id.as_str()), self.1.clone(), self.2 != Bug::Claim);
        Box::pin(async move {
            if job.send(Ask(claims)).await.map_err(|why| why.to_string())? {
                tokio::time::sleep(Duration::from_millis(200)).await;
                log::info!("a worker runs {id}");
                seen.runs.borrow_mut().push(id);
                job.send(Ask(true)).await.map_err(|why| why.to_string())?;
            }
            Ok(())
        })
    }
}

struct Cache {
    group: Group,
    price: Option<u64>,
    epoch: u64,
    bug: Bug,
}

impl Actor for Cache {
    type Context = Context<Cache>;
}

impl Handler<Get> for Cache {
    type Result = ResponseActFuture<Cache, Result<u64, String>>;

    fn handle(&mut self, _: Get, _: &mut Context<Cache>) -> Self::Result {
        if let Some(price) = self.price {
            return Box::pin(actix::fut::ready(Ok(price)));
        }
        let (fetching, epoch) = (self.group.entity::<Price>("nut").send(Raise(0)), self.epoch);
        Box::pin(fetching.into_actor(self).map(move |price, cache, _| {
            let price = price.map_err(|why| why.to_string())?;
            if cache.bug == Bug::Cache || cache.epoch == epoch {
                cache.price = Some(price);
            }
            Ok(price)
        }))
    }
}

impl Handler<Forget> for Cache {
    type Result = ();

    fn handle(&mut self, _: Forget, _: &mut Context<Cache>) {
        (self.price, self.epoch) = (None, self.epoch + 1);
    }
}

struct Database(MemoryStore);

impl Default for Database {
    fn default() -> Database {
        let store = MemoryStore::new(1);
        store.set_latency(Duration::from_millis(5));
        Database(store)
    }
}

fn builder(store: Store) -> Result<chinwag::Builder, CallError> {
    let builder = Node::builder().host(WORKS, Entities::<Job>::new(store.clone()).takes::<Ask>())?;
    builder.host(WORKS, Entities::<Price>::new(store).takes::<Raise>())
}

async fn start(net: Net, index: usize, bug: Bug) -> Result<(), CallError> {
    let (node, group) = (net.node(index), net.node(index).group(WORKS));
    node.offer(Offer::new("worker", Worker(group.clone(), net.state(), bug).start()).takes::<Run>()).await?;
    let cache = Cache { group: group.clone(), price: None, epoch: 0, bug }.start();
    node.offer(Offer::new("cache", cache.clone()).takes::<Get>().takes::<Forget>()).await?;
    // A rumor is lost if all that have it end, and none reaches a node that has left. Either changes the members.
    let mut events = node.events().await?;
    actix::spawn(async move {
        while let Some(event) = events.next().await {
            if !matches!(event, Event::Suspected { .. }) {
                cache.do_send(Forget);
            }
        }
    });
    let of = group.clone();
    group
        .singleton("scheduler", move |term| Scheduler { term, last: 0, group: of.clone(), bug })
        .takes::<Next>()
        .start()
        .await
}

async fn submit(net: Net, node: usize) {
    let group = net.node(node).group(WORKS);
    if let Ok(id) = group.actor_for::<Next>("scheduler").any().send(Next).await {
        net.state::<Seen>().ids.borrow_mut().push(id.clone());
        let _ = group.actor_for::<Run>("worker").any().idempotent().send(Run(id)).await;
    }
}

async fn raise(net: Net, node: usize) {
    let group = net.node(node).group(WORKS);
    if let Ok(price) = group.entity::<Price>("nut").send(Raise(1)).await
        && group.actor_for::<Forget>("cache").gossip(Forget).await.is_ok()
    {
        net.state::<Seen>().price.update(|highest| highest.max(price));
    }
}

async fn price(net: &Net, node: usize) -> Result<u64, String> {
    let cache = net.node(node).group(WORKS).actor_for::<Get>("cache").on(&net.addr(node));
    cache.send(Get).await.map_err(|why| why.to_string())?
}

async fn caches_are_fresh(net: Net) -> Result<(), String> {
    for node in 0..net.len() {
        let (cached, highest) = (price(&net, node).await?, net.state::<Seen>().price.get());
        if cached < highest {
            return Err(format!("node {node} has the price {cached}, not {highest}"));
        }
    }
    Ok(())
}

fn once(all: &RefCell<Vec<String>>) -> Result<(), String> {
    let (all, mut seen) = (all.borrow(), BTreeSet::new());
    all.iter().find(|id| !seen.insert(*id)).map_or(Ok(()), |id| Err(format!("{id} twice")))
}

fn jobs(swarm: Swarm, bug: Bug) -> Swarm {
    swarm
        .build_nodes(|net, _| builder(Store::new(net.state::<Database>().0.clone())))
        .on_node_start(move |net, index| async move { drop(start(net, index, bug).await) })
        .action("submit", submit)
        .action("raise", raise)
        .action("read", async |net, node| drop(price(&net, node).await))
        .always("ids are unique", async |net| once(&net.state::<Seen>().ids))
        .always("jobs run once", async |net| once(&net.state::<Seen>().runs))
        .check("caches are fresh", caches_are_fresh)
        .sometimes("a job runs", async |net| !net.state::<Seen>().runs.borrow().is_empty())
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_correct_service_passes() {
    Swarm::test(0..sized(1, 12), |swarm| jobs(swarm, Bug::None));
}

fn is_found(bug: Bug, check: &str) {
    let report = report_of(|| Swarm::test(0..100, |swarm| jobs(swarm, bug)));
    assert!(report.lines().nth(1).is_some_and(|found| found.contains(check)), "{report}");
}

#[test]
#[ignore = "takes minutes without optimization; CI runs it"]
fn numbers_without_a_term_are_found() {
    is_found(Bug::Numbers, "ids are unique");
}

#[test]
#[ignore = "takes minutes without optimization; CI runs it"]
fn a_missing_claim_is_found() {
    is_found(Bug::Claim, "jobs run once");
}

#[test]
#[ignore = "takes minutes without optimization; CI runs it"]
fn a_stale_cache_is_found() {
    is_found(Bug::Cache, "caches are fresh");
}
