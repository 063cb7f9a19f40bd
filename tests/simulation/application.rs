//! An application under the simulator: its own actors, offers and services, with the handles that real nodes have.

use std::{
    cell::RefCell,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{
    ErrorKind, Gid, NodeHandle, Offer, Remote, RemoteRecipient, Scope, Service, Value,
    actors::{offer::Term, settings::Settings},
    membership,
};
use chinwag_simulation::{GROUP, Latency, Net, Simulation, Swarm, kinds::Kind, scenario::Scenario};
use serde::{Deserialize, Serialize};

use super::simulator::ms;
use crate::support::until;

/// Asks for the node of the counter, and how often it was asked.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(String, u32)")]
struct Count;

struct Counter {
    node: String,
    count: u32,
}

impl Actor for Counter {
    type Context = Context<Counter>;
}

impl Handler<Count> for Counter {
    type Result = actix::MessageResult<Count>;

    fn handle(&mut self, _: Count, _: &mut Context<Counter>) -> Self::Result {
        self.count += 1;
        actix::MessageResult((self.node.clone(), self.count))
    }
}

/// Asks a scheduler for its term.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Plan;

struct Scheduler(Term);

impl Actor for Scheduler {
    type Context = Context<Scheduler>;
}

impl Handler<Plan> for Scheduler {
    type Result = u64;

    fn handle(&mut self, _: Plan, _: &mut Context<Scheduler>) -> u64 {
        self.0.number
    }
}

/// Rings a bell, which counts how often it rang.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Ring;

struct Bell(Arc<AtomicU32>);

impl Actor for Bell {
    type Context = Context<Bell>;
}

impl Handler<Ring> for Bell {
    type Result = ();

    fn handle(&mut self, _: Ring, _: &mut Context<Bell>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

async fn offer_counter(node: NodeHandle) {
    let counter = Counter { node: node.sid().to_string(), count: 0 }.start();
    node.offer(Offer::new("counter", counter).handles::<Count>("count")).await.unwrap();
    let host = node.addr().ip().chars().last().and_then(|last| last.to_digit(10)).unwrap();
    node.tags().set("zone", host % 2).await.unwrap();
}

/// A service that every group gets, and that knows its group.
fn census() -> Service<()> {
    Service::new("census", |_| ()).async_method("size", |(): &mut (), scope: Scope, ()| async move {
        Ok::<_, chinwag::CallError>(scope.group().members().await?.len() as u64)
    })
}

fn application(seed: u64) -> Simulation {
    let mut settings = Settings::default();
    settings.membership = membership::Settings::paced(ms(200));
    Simulation::new(seed)
        .nodes(4)
        .latency(Latency::Uniform(1, 9))
        .settings(settings)
        .distributed(census())
        .on_start(offer_counter)
}

async fn count_on_all(net: &Net, from: usize) -> Vec<(String, u32)> {
    let counter = net.node(from).group(GROUP).actor::<Count>("counter", "count");
    let counts = counter.all().send(Count).await.unwrap();
    assert!(counts.errors.is_empty(), "{:?}", counts.errors);
    counts.values.into_values().collect()
}

#[test]
fn the_actors_of_an_application_run_on_simulated_nodes_and_end_with_them() {
    let run = || {
        let run = application(5).traced().run(|net| async move {
            let all_offer = async |from: usize| {
                let group = net.node(from).group(GROUP);
                until("all members offer a counter", async || group.offers("counter").await.unwrap().len() == 4).await;
            };
            all_offer(0).await;
            all_offer(1).await;
            assert!(count_on_all(&net, 0).await.iter().all(|(_, count)| *count == 1));
            assert!(count_on_all(&net, 1).await.iter().all(|(_, count)| *count == 2));
            let sizes = net.node(2).group(GROUP).comm().send((), &Remote::new("census", "size")).await;
            assert!(sizes.is_err() || sizes.unwrap().values.is_empty(), "the node itself has no such service");
            let size = net.node(2).call(Gid::new(GROUP).unwrap(), "census", "size", ()).await.unwrap();
            assert_eq!(size.into_value(), Value::from(4));

            // the actor of a node that restarts starts again, and counts from 1
            net.restart(3);
            all_offer(3).await;
            all_offer(0).await;
            let mut counts: Vec<u32> = count_on_all(&net, 0).await.into_iter().map(|(_, count)| count).collect();
            counts.sort_unstable();
            assert_eq!(counts, [1, 3, 3, 3]);
            let near = net.node(0).group(GROUP).actor::<Count>("counter", "count").with("zone", 0);
            assert_eq!(near.providers().await.unwrap().len(), 2);
            (net.trace(), net.now())
        });
        run.unwrap()
    };
    let (first, second) = (run(), run());
    assert!(first.0.lines().count() > 100);
    assert_eq!(first, second, "the same seed repeats the run");
}

#[test]
fn a_singleton_of_an_application_moves_when_its_node_crashes() {
    let simulation = application(6).on_start(async |node: NodeHandle| {
        // a node that crashes before does not need one
        let _ = node.group(GROUP).singleton("scheduler", Scheduler).handles::<Plan>("plan").start().await;
    });
    let terms = simulation.run(|net| async move {
        let scheduler = |node: usize| net.node(node).group(GROUP).actor::<Plan>("scheduler", "plan");
        let first = scheduler(0);
        first.offered().await.unwrap();
        until("one member runs it", async || first.providers().await.unwrap().len() == 1).await;
        let before = first.any().send(Plan).await.unwrap();
        let runs = first.providers().await.unwrap()[0].node.clone();
        let runs = (0..net.len()).find(|node| net.addr(*node) == runs).unwrap();
        net.crash(runs);
        let other = scheduler((runs + 1) % net.len());
        until("another member runs it", async || {
            let providers = other.providers().await.unwrap();
            providers.len() == 1 && providers[0].node != net.addr(runs)
        })
        .await;
        (before, other.any().send(Plan).await.unwrap())
    });
    let (before, after) = terms.unwrap();
    assert!(after > before, "{after} follows {before}");
}

#[test]
fn messages_to_all_members_reach_an_actor_in_whichever_way_it_is_offered_in_the_group() {
    let run = application(8).run(|net| async move {
        let bells = [(); 2].map(|()| Arc::new(AtomicU32::new(0)));
        let offer = |bell: usize| Offer::new("bell", Bell(bells[bell].clone()).start()).handles::<Ring>("ring");
        net.node(1).offer(offer(0)).await.unwrap();
        net.node(2).offer(offer(1).only_in(Gid::new(GROUP).unwrap())).await.unwrap();
        let (group, ring) = (net.node(0).group(GROUP), Remote::new("bell", "ring"));
        let bell = group.actor::<Ring>("bell", "ring");
        until("both offers are known", async || bell.providers().await.unwrap().len() == 2).await;
        let have_rung = async |times: u32| {
            let rang = |bell: &Arc<AtomicU32>| bell.load(Ordering::Relaxed) == times;
            until(&format!("both have rung {times} times"), async || bells.iter().all(rang)).await;
        };
        bell.gossip(Ring).await.unwrap();
        have_rung(1).await;
        // by names, as the program and JavaScript do it
        let _ = group.gossip().send((), &ring).await.unwrap();
        have_rung(2).await;
        let _ = group.comm().send((), &ring).await.unwrap();
        have_rung(3).await;
    });
    run.unwrap();
}

#[test]
fn a_monitor_notices_that_the_node_of_an_actor_is_gone() {
    let run = application(7).run(|net| async move {
        let counter = Counter { node: String::new(), count: 0 }.start();
        let unlisted = net.node(2).address_of::<Count>(counter).await.unwrap().through(net.node(0));
        let offered = net.node(0).recipient::<Count>(&net.addr(3), "counter", "count");
        until("the offer is known", async || offered.connected()).await;
        assert!(unlisted.connected());
        let closed = async |address: &RemoteRecipient<Count>| {
            let end = tokio::time::timeout(Duration::from_mins(1), address.closed()).await;
            assert!(end.is_ok() && !address.connected(), "{address:?} has closed");
        };
        // no call on the first one is ever answered or refused
        net.vanish(2);
        net.crash(3);
        closed(&unlisted).await;
        closed(&offered).await;
        // a monitor that begins after the members have removed the node
        closed(&unlisted.through(net.node(1))).await;
    });
    run.unwrap();
}

#[test]
fn a_scenario_can_name_the_actions_of_the_application_that_runs_it() {
    let text = r#"{"seed": 1, "nodes": 2, "latency": "constant:1", "events": [
        {"at": 10, "do": "act", "name": "ring", "node": 1}, {"at": 20, "do": "act", "name": "ring", "node": 0}
    ]}"#;
    let scenario: Scenario = serde_json::from_str(text).unwrap();
    let bell = Service::new("bell", |_| 0_u32).method("ring", |rung: &mut u32, ()| {
        *rung += 1;
        *rung
    });
    let ring = async |net: &Net, node: usize| -> u32 {
        let rung = net.node(node).call(Gid::local(), "bell", "ring", ()).await.unwrap();
        rung.into_value().deserialize().unwrap()
    };
    let swarm = Swarm::new().service(bell).action("ring", move |net, node| async move {
        ring(&net, node).await;
    });
    assert_eq!(swarm.replay(&scenario, false).unwrap().violations, []);
    let silent = swarm.clone().check("nobody rings", move |net| async move {
        match ring(&net, 0).await {
            1 => Ok(()),
            rung => Err(format!("the bell rang {} times before", rung - 1)),
        }
    });
    let violations = silent.replay(&scenario, false).unwrap().violations;
    assert_eq!(violations[0].check, "nobody rings");
    assert_eq!(serde_json::from_str::<Scenario>(&scenario.to_json()).unwrap(), scenario);
    // without the application, the scenario cannot run
    let why = scenario.run(false).unwrap_err().to_string();
    assert!(why.contains("the action \"ring\""), "{why}");
}

#[test]
fn an_actor_that_panics_fails_its_scenario() {
    let text = r#"{"seed": 1, "nodes": 2, "latency": "constant:1", "events": [{"at": 10, "do": "act", "name": "a", "node": 1}]}"#;
    let swarm = Swarm::new().service(crate::support::counter()).action("a", |net, node| async move {
        net.node(node).call(Gid::local(), "counter", "panic", ()).await.unwrap_err();
    });
    let violations = swarm.replay(&serde_json::from_str(text).unwrap(), false).unwrap().violations;
    assert!(violations.iter().any(|violation| violation.what.contains("on purpose")), "{violations:?}");
}

/// Asks for this many bytes.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<u8>")]
struct Fetch(usize);

impl Handler<Fetch> for Counter {
    type Result = Vec<u8>;

    fn handle(&mut self, Fetch(bytes): Fetch, _: &mut Context<Counter>) -> Vec<u8> {
        vec![7; bytes]
    }
}

#[test]
fn realistic_nodes_know_offers_and_have_the_real_limits_of_size() {
    let echo = Service::new("echo", |_| ()).method("repeat", |(): &mut (), (text, n): (String, usize)| text.repeat(n));
    let cluster = Simulation::realistic(1).service(echo).on_node_start(async |net, index| {
        if index == 1 {
            let files = Counter { node: String::new(), count: 0 }.start();
            net.node(index).offer(Offer::new("files", files).handles::<Fetch>("fetch")).await.unwrap();
        }
    });
    let run = cluster.run(async |net| {
        let files = net.node(0).group(GROUP).actor::<Fetch>("files", "fetch");
        files.offered().await.unwrap();
        assert_eq!(files.by_key("a").send(Fetch(2_000_000)).await.unwrap().len(), 2_000_000);
        let (node, remote) = (net.node(0), Remote::new("echo", "repeat").on(net.addr(1)));
        let repeat = async |text: &str, n: u32| node.comm().send((text, n), &remote).await;
        assert_eq!(repeat("x", 9 << 20).await.unwrap_err().kind.name(), "LimitExceeded");
        assert_eq!(repeat(&"x".repeat(9 << 20), 0).await.unwrap_err().kind, ErrorKind::BadArgument);
    });
    run.unwrap();
}

#[test]
fn gossip_and_membership_of_realistic_nodes_take_links_and_a_seed_repeats_the_run() {
    let run = || {
        let run = Simulation::realistic(2).nodes(3).loss(0.05).traced().run(async |net| {
            net.advance(ms(5_000)).await;
            net.tell(0, "news");
            assert!(net.until_all_heard("news", ms(10_000)).await);
            net.trace()
        });
        run.unwrap()
    };
    let trace = run();
    assert!(trace.contains("local.gossip.ping on a link") && trace.contains("local.gossip.recv on a link"), "{trace}");
    assert_eq!(trace, run());
}

#[test]
fn a_drain_ends_a_node_with_its_tasks_and_the_next_life_joins_through_seeds() {
    /// Each task holds a clone.
    #[derive(Default)]
    struct Tasks(Arc<()>);
    let cluster = Simulation::realistic(3).nodes(3).seeds([0]).on_node_start(async |net, index| {
        let task = || {
            let held = net.state::<Tasks>().0.clone();
            async move {
                let _held = held;
                std::future::pending().await
            }
        };
        actix::spawn(task());
        net.node(index).spawn_task(task()).unwrap();
    });
    let run = cluster.run(async |net| {
        let tasks = || Arc::strong_count(&net.state::<Tasks>().0) - 1;
        assert_eq!(tasks(), 6);
        net.drain(2);
        assert!(net.until_ended(2, ms(10_000)).await);
        assert_eq!(tasks(), 4);
        // the application can drain its node, too
        net.node(1).begin_drain().await.unwrap();
        assert!(net.until_ended(1, ms(10_000)).await);
        net.pause(0);
        net.restart(2);
        assert!(!net.until_ready(2, ms(3_000)).await, "its seed hangs");
        net.resume(0);
        assert!(net.until_ready(2, ms(30_000)).await);
        net.crash(2);
        assert_eq!(tasks(), 4, "a kill runs no destructor");
    });
    run.unwrap();
}

#[test]
fn a_node_can_crash_itself() {
    let simulation = Simulation::new(1).on_node_start(async |net, index| {
        if index == 1 {
            net.crash(index);
            net.advance(ms(1)).await;
            net.crash(0);
        }
    });
    let lives = simulation.run(async |net| {
        net.advance(ms(10)).await;
        [net.lives(0), net.lives(1)]
    });
    assert_eq!(lives.unwrap(), [true, false]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn each_run_of_a_swarm_has_state_of_its_own() {
    #[derive(Default)]
    struct Starts(RefCell<Vec<(usize, u32)>>);
    let swarm = Swarm::realistic()
        .nodes(2)
        .kinds([Kind::Rolls])
        .on_node_start(async |net, index| net.state::<Starts>().0.borrow_mut().push((index, net.life(index))))
        .action("nothing", async |_, _| {})
        .check("each life has started once", async |net| {
            let mut starts = net.state::<Starts>().0.borrow().clone();
            starts.sort_unstable();
            let lives = (0..2).flat_map(|node| (0..=net.life(node)).map(move |life| (node, life)));
            if starts.len() > 2 && lives.eq(starts.clone()) { Ok(()) } else { Err(format!("{starts:?}")) }
        });
    let report = swarm.run([1, 2]).unwrap();
    assert!(report.shown.is_empty(), "{:?}", report.shown);
}
