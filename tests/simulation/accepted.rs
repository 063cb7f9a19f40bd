//! What becomes of calls and of accepted messages when handlers are slow, fail, pass on errors, or are not there yet.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use actix::{Actor, AsyncContext as _, Context, Handler, Message, WrapFuture as _};
use chinwag::{
    Call, CallError, ErrorKind, Gid, Lasting, Offer, Remote, Service, Settings, Value,
    actors::metrics::Metrics,
    protocol::{call::Performed, value::Function},
};
use chinwag_simulation::{Net, Simulation};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::support::form::sized;

const SECOND: Duration = Duration::from_secs(1);

/// Keeps the actor busy for this many milliseconds.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Work(u64);

/// The message of another version of the program.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Other(String);

/// Counts the messages that it has begun.
#[derive(Clone, Default)]
struct Worker(Arc<AtomicU32>);

impl Worker {
    fn count(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Actor for Worker {
    type Context = Context<Worker>;
}

impl Handler<Work> for Worker {
    type Result = ();

    fn handle(&mut self, Work(milliseconds): Work, context: &mut Context<Worker>) {
        self.0.fetch_add(1, Ordering::Relaxed);
        context.wait(sleep(Duration::from_millis(milliseconds)).into_actor(self));
    }
}

/// Runs a test on three nodes with membership.
fn on_three_nodes(test: impl AsyncFnOnce(Net)) {
    Simulation::new(1).nodes(3).with_membership().run(|net| test(net)).unwrap();
}

/// Makes a node offer an actor with these methods.
async fn offer(net: &Net, node: usize, name: &str, methods: &[&str]) -> Worker {
    let worker = Worker::default();
    let offer =
        methods.iter().fold(Offer::new(name, worker.clone().start()), |offer, method| offer.handles::<Work>(*method));
    net.node(node).offer(offer).await.unwrap();
    worker
}

/// Makes all nodes offer `worker.work`, and waits until they know it of each other.
async fn workers(net: &Net) -> Vec<Worker> {
    let workers = join_all((0..net.len()).map(|node| offer(net, node, "worker", &["work"]))).await;
    net.advance(2 * SECOND).await;
    workers
}

fn counts(workers: &[Worker]) -> Vec<u32> {
    workers.iter().map(Worker::count).collect()
}

/// Returns the failures that a node has counted, as `kind reason count`.
async fn failures(net: &Net, node: usize) -> Vec<String> {
    let metrics: Metrics = net.node(node).status().get("metrics").await.unwrap().deserialize().unwrap();
    metrics.message_failures.iter().map(|of| format!("{} {} {}", of.kind, of.reason, of.count)).collect()
}

/// A service whose method `fail` counts, and returns an error of this kind.
fn failing(kind: ErrorKind, runs: &Worker) -> Service<Worker> {
    let runs = runs.clone();
    Service::new("failing", move |_| runs.clone()).try_method("fail", move |runs: &mut Worker, ()| {
        runs.0.fetch_add(1, Ordering::Relaxed);
        Err::<(), _>(CallError::new(kind.clone(), "passed on"))
    })
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rumor_whose_handler_passes_on_a_refusal_runs_once_and_is_counted() {
    let kinds = [ErrorKind::Busy, ErrorKind::UnknownService, ErrorKind::NoOffer, ErrorKind::Stopping, ErrorKind::Stale];
    for kind in kinds {
        on_three_nodes(async |net| {
            let runs = [(); 3].map(|()| Worker::default());
            for (node, runs) in runs.iter().enumerate() {
                net.node(node).install(failing(kind.clone(), runs)).await.unwrap();
            }
            let first = net.gossip(0, (), &Remote::new("failing", "fail")).await.unwrap();
            assert!(
                first.values.is_empty() && first.errors.values().all(|why| why.performed() == Performed::Yes),
                "{first:?}"
            );
            net.advance(90 * SECOND).await;
            assert_eq!(counts(&runs), [1, 1, 1], "{kind:?}");
            for node in 0..3 {
                assert_eq!(failures(&net, node).await, ["rumor failed 1"]);
            }
        });
    }
}

#[test]
fn an_error_that_leaves_any_kind_of_handler_says_that_it_was_performed() {
    on_three_nodes(async |net| {
        let (caller, there) = (net.node(0), net.node(1));
        there.install(failing(ErrorKind::Busy, &Worker::default())).await.unwrap();
        let callback = there.create_rpc(Lasting::Always, async |_| Err(CallError::refused("passed on"))).await.unwrap();
        let nested = "(cb) => distribution.local.comm.send([], {node: distribution.node.config, service: 'nothing', method: 'x'}, cb)";
        let errors = [
            caller.call_on(there.addr(), Call::new(Gid::local(), "failing", "fail", Vec::new())).await,
            caller.apply(callback, Vec::new()).await,
            there.apply(Function::new(nested), Vec::new()).await,
        ];
        let errors = errors.map(|reply| reply.map(drop).map_err(|why| (why.performed(), why.kind)));
        let kinds = [ErrorKind::Busy, ErrorKind::Unreachable, ErrorKind::UnknownService];
        assert_eq!(errors, kinds.map(|kind| Err((Performed::Yes, kind))));
        let refused = caller.call_on(there.addr(), Call::new(Gid::local(), "failing", "nothing", Vec::new())).await;
        assert_eq!(refused.unwrap_err().performed(), Performed::No);
    });
}

#[test]
fn a_call_on_any_member_whose_function_passes_on_a_refusal_runs_on_one_member() {
    on_three_nodes(async |net| {
        let buy = "(m, cb) => { globalThis.n = (globalThis.n || 0) + 1; \
                   distribution.local.comm.send([], {node: distribution.node.config, service: 'nothing', method: 'x'}, cb) }";
        let function = |source| Value::Function(Function::new(source));
        let shop = super::support::object([("buy", function(buy)), ("runs", function("(m) => globalThis.n || 0"))]);
        let name = super::support::object([("service", "shop".into()), ("offered", true.into())]);
        for node in 0..3 {
            net.node(node).call(Gid::local(), "routes", "put", vec![shop.clone(), name.clone()]).await.unwrap();
        }
        net.advance(2 * SECOND).await;
        let why = net.node(0).call(net.group().parse().unwrap(), "shop", "buy", (1,)).await.unwrap_err();
        assert_eq!((why.performed(), why.kind), (Performed::Yes, ErrorKind::UnknownService));
        let mut runs = 0;
        for node in 0..3 {
            runs += net.node(node).call(Gid::local(), "shop", "runs", (0,)).await.unwrap().read::<u32>().unwrap();
        }
        assert_eq!(runs, 1);
    });
}

#[test]
fn a_rumor_waits_for_an_actor_that_is_busy() {
    on_three_nodes(async |net| {
        let workers = workers(&net).await;
        let work = net.node(0).group(net.group()).actor::<Work>("worker", "work");
        // longer than the minute of retries, and in the long form than the longest deadline
        let seconds = sized(70, 700);
        work.on(&net.addr(1)).send(Work(seconds * 1_000)).await.unwrap();
        work.gossip(Work(0)).await.unwrap();
        net.advance(Duration::from_secs(seconds + 1)).await;
        assert_eq!(counts(&workers), [1, 2, 1]);
    });
}

#[test]
fn every_member_performs_a_burst_of_rumors_for_a_slow_actor() {
    on_three_nodes(async |net| {
        let workers = workers(&net).await;
        let work = net.node(0).group(net.group()).actor::<Work>("worker", "work");
        let sent = join_all((0..500).map(|_| work.gossip(Work(20)))).await;
        assert!(sent.iter().all(Result::is_ok));
        net.advance(20 * SECOND).await;
        assert_eq!(counts(&workers), [500, 500, 500]);
    });
}

#[test]
fn every_accepted_one_way_message_is_performed_and_a_full_queue_refuses() {
    let mut settings = Settings::default();
    // this leaves the queues an eighth of their size
    if let Some(memory) = sized(Some(560 << 20), None) {
        settings.fit_memory(memory);
    }
    let test = async |net: Net| {
        let workers = workers(&net).await;
        let work = net.node(0).group(net.group()).actor::<Work>("worker", "work");
        let mut accepted = [0; 3];
        for node in [0, 1] {
            let to = work.on(&net.addr(node));
            // twice, so that the inbox of the other node is full, too
            for _ in 0..2 {
                let refusal = std::iter::repeat_with(|| to.do_send(Work(4)))
                    .inspect(|_| accepted[node] += 1)
                    .find_map(Result::err);
                assert_eq!(refusal.map(|why| (why.performed(), why.kind)), Some((Performed::No, ErrorKind::Busy)));
                accepted[node] -= 1;
                net.advance(SECOND).await;
            }
        }
        assert!(accepted[0] > 500 && accepted[1] > 6_144, "{accepted:?}");
        net.advance(Duration::from_secs(sized(80, 400))).await;
        assert_eq!(counts(&workers), accepted);
        assert!(failures(&net, 0).await.is_empty() && failures(&net, 1).await.is_empty());
    };
    Simulation::new(1).nodes(3).settings(settings).with_membership().run(test).unwrap();
}

#[test]
fn a_one_way_message_that_is_lost_or_cannot_be_read_is_counted() {
    on_three_nodes(async |net| {
        workers(&net).await;
        net.crash(2);
        let node = net.node(0);
        node.recipient::<Work>(&net.addr(2), "worker", "work").do_send(Work(0)).unwrap();
        node.recipient::<Work>(&net.addr(1), "worker", "wrok").do_send(Work(0)).unwrap();
        // in a batch with others, the receiver would report it
        net.advance(SECOND).await;
        node.recipient::<Other>(&net.addr(1), "worker", "work").do_send(Other("new".into())).unwrap();
        net.advance(SECOND).await;
        assert_eq!(failures(&net, 0).await, ["message missing 1", "message refused 1"]);
        assert_eq!(failures(&net, 1).await, ["message refused 1"]);
    });
}

#[test]
fn a_rumor_waits_for_its_actor_to_be_offered_and_holds_up_no_other() {
    let mut settings = Settings::default();
    settings.messages_in_flight = 2;
    let test = async |net: Net| {
        let (workers, first) = (workers(&net).await, offer(&net, 0, "late", &["work"]).await);
        let (group, began) = (net.node(0).group(net.group()), net.now());
        for _ in 0..10 {
            group.actor::<Work>("late", "work").gossip(Work(0)).await.unwrap();
        }
        group.actor::<Work>("worker", "work").gossip(Work(0)).await.unwrap();
        assert!(net.now() - began < SECOND, "the sender does not wait for members that lack the actor");
        net.advance(SECOND).await;
        assert_eq!(counts(&workers), [1, 1, 1]);
        net.advance(25 * SECOND).await;
        let second = offer(&net, 1, "late", &["work"]).await;
        net.advance(10 * SECOND).await;
        assert_eq!(counts(&[first, second]), [10, 10]);
        assert!(failures(&net, 1).await.is_empty());
        assert_eq!(failures(&net, 2).await, ["rumor missing 10"]);
    };
    Simulation::new(1).nodes(3).settings(settings).run(test).unwrap();
}

#[test]
fn a_pause_of_the_node_does_not_use_up_the_time_that_a_rumor_waits_for_its_actor() {
    on_three_nodes(async |net| {
        let first = offer(&net, 0, "late", &["work"]).await;
        net.node(0).group(net.group()).actor::<Work>("late", "work").gossip(Work(0)).await.unwrap();
        net.advance(SECOND).await;
        for node in [1, 2] {
            net.pause(node);
        }
        net.advance(70 * SECOND).await;
        for node in [1, 2] {
            net.resume(node);
        }
        net.advance(20 * SECOND).await;
        let second = offer(&net, 1, "late", &["work"]).await;
        net.advance(10 * SECOND).await;
        assert_eq!(counts(&[first, second]), [1, 1]);
        assert_eq!(failures(&net, 2).await, ["rumor missing 1"]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn rumors_for_a_missing_service_take_bounded_memory_and_the_rest_is_reported_at_once() {
    on_three_nodes(async |net| {
        net.advance(30 * SECOND).await;
        for _ in 0..40 {
            drop(net.gossip(0, ("x".repeat(1 << 20),), &Remote::new("nothing", "x")).await.unwrap());
        }
        let waiting = net.node(0).status().load().await.unwrap()["gossip.unroutedBytes"];
        assert!(waiting.held.abs_diff(waiting.most / 2) < 1 << 20, "{waiting:?}");
        assert_eq!(failures(&net, 0).await, ["rumor missing 8"]);
    });
}

#[test]
fn a_rumor_for_members_with_other_tags_is_no_failure() {
    on_three_nodes(async |net| {
        net.node(0).tags().set("zone", "a").await.unwrap();
        let workers = [offer(&net, 0, "worker", &["work"]).await, offer(&net, 1, "worker", &["work"]).await];
        net.advance(2 * SECOND).await;
        net.node(1).group(net.group()).actor::<Work>("worker", "work").with("zone", "a").gossip(Work(0)).await.unwrap();
        net.advance(90 * SECOND).await;
        assert_eq!(counts(&workers), [1, 0]);
        assert!(failures(&net, 1).await.is_empty() && failures(&net, 2).await.is_empty());
    });
}

#[test]
fn the_sender_of_a_rumor_hears_that_nobody_has_its_method_or_can_read_it() {
    on_three_nodes(async |net| {
        let workers = workers(&net).await;
        let group = net.node(0).group(net.group());
        let misspelled = group.actor::<Work>("worker", "wrok").gossip(Work(0)).await.unwrap_err();
        assert_eq!((misspelled.performed(), misspelled.kind), (Performed::No, ErrorKind::UnknownMethod));
        let unread = group.actor::<Other>("worker", "work").gossip(Other("new".into())).await.unwrap_err();
        assert!(unread.kind == ErrorKind::Partial && unread.message.contains("argument 1 (message)"), "{unread}");
        net.advance(SECOND).await;
        assert_eq!(counts(&workers), [0, 0, 0]);
        for node in 0..3 {
            assert_eq!(failures(&net, node).await, ["rumor refused 1"]);
        }
    });
}

#[test]
fn any_chooses_a_member_with_the_method_and_a_key_has_one_owner_for_all_methods() {
    on_three_nodes(async |net| {
        let methods: [&[&str]; 3] = [&["work"], &["work", "new"], &["work"]];
        let workers = join_all((0..3).map(|node| offer(&net, node, "worker", methods[node]))).await;
        net.advance(2 * SECOND).await;
        let (node, gid) = (net.node(0), net.group().parse::<Gid>().unwrap());
        let [old, new] = ["work", "new"].map(|method| node.group(net.group()).actor::<Work>("worker", method));
        for _ in 0..20 {
            new.any().send(Work(0)).await.unwrap();
            new.any().idempotent().send(Work(0)).await.unwrap();
            node.call(gid.clone(), "worker", "new", (0,)).await.unwrap();
        }
        assert_eq!(counts(&workers), [0, 60, 0]);
        for key in 0..20 {
            let before = workers[1].count();
            old.by_key(&key).send(Work(0)).await.unwrap();
            let is_owner = workers[1].count() > before;
            match new.by_key(&key).send(Work(0)).await {
                Ok(()) => assert!(is_owner),
                Err(why) => assert!(
                    !is_owner && why.message.contains("owns the key, and its worker has no method new"),
                    "{why}"
                ),
            }
        }
    });
}

#[test]
fn a_node_that_is_never_closed_drops_its_services_with_its_runtime() {
    let runs = Worker::default();
    on_three_nodes(async |net| net.node(0).install(failing(ErrorKind::Busy, &runs)).await.unwrap());
    assert_eq!(Arc::strong_count(&runs.0), 1);
}

#[test]
fn an_application_in_a_simulation_without_membership_is_told_what_to_switch_on() {
    let test = async |net: Net| {
        workers(&net).await;
        let work = net.node(0).group(net.group()).actor::<Work>("worker", "work");
        let mut all = work.all().send(Work(0)).await.unwrap();
        all.errors.extend(work.by_key("ann").send(Work(0)).await.err().map(|why| (net.node(0).sid(), why)));
        assert!(all.errors.values().all(|why| why.message.contains("Simulation::with_membership")), "{all:?}");
        (all.values.len(), all.errors.len())
    };
    assert_eq!(Simulation::new(1).nodes(3).run(test).unwrap(), (1, 3));
    assert_eq!(Simulation::new(1).nodes(3).with_membership().run(test).unwrap(), (3, 0));
}

#[test]
fn a_node_that_is_killed_while_its_own_rumors_wait_counts_them_as_skipped() {
    let text = r#"{"seed": 779, "nodes": 14, "latency": "constant:1", "disks": [{"node": 13, "write": "constant:1"}], "events": [
        {"at": 71, "do": "work", "node": 13, "send": "gossip", "handler": "slow"}, {"at": 103, "do": "restart", "node": 13}]}"#;
    let scenario: chinwag_simulation::scenario::Scenario = serde_json::from_str(text).unwrap();
    assert_eq!(scenario.run(false).unwrap().violations, []);
}

#[test]
fn a_call_that_a_rumor_makes_waits_as_long_as_it_says() {
    let answered = Arc::new(AtomicU32::new(0));
    let counted = answered.clone();
    let slow = {
        Service::new("slow", |_| ()).async_method("count", move |(), _, (number,): (u32,)| {
            let counted = counted.clone();
            async move {
                sleep(8 * SECOND).await;
                Ok::<_, CallError>(counted.fetch_add(number, Ordering::Relaxed))
            }
        })
    };
    let run = Simulation::new(1).nodes(2).service(slow).run(|net| async move {
        let (slow, send) =
            (Remote::new("slow", "count").on(net.addr(0).clone()).to_value(), Remote::new("comm", "send"));
        for (number, deadline) in [(1, 20_000), (10, 3_000)] {
            let options = Value::from_json(serde_json::json!({"deadline": deadline}));
            drop(net.node(0).group("all").gossip().send(([number], slow.clone(), options), &send).await);
        }
        sleep(30 * SECOND).await;
        let metrics = net.node(1).status().get("metrics").await.unwrap().deserialize::<Metrics>().unwrap();
        metrics.message_failures.iter().map(|failures| failures.count).sum::<u64>()
    });
    assert_eq!(run.unwrap(), 1, "only the call with the short deadline has failed");
    assert!(answered.load(Ordering::Relaxed) % 10 == 2);
}
