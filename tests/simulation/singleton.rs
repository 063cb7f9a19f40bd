//! Actors of which a group has one instance: where it runs, and in which terms.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{ErrorKind, Settings, actors::offer::Term, membership};
use chinwag_simulation::{GROUP, Net, Simulation};
use serde::{Deserialize, Serialize};

use crate::support::form::sized;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Plan;

/// The instances that run, and the terms of all that have run.
#[derive(Clone, Default)]
struct Instances(Arc<Mutex<(Vec<Term>, Vec<Term>)>>);

impl Instances {
    fn running(&self) -> Vec<Term> {
        self.0.lock().unwrap().0.clone()
    }

    fn all(&self) -> Vec<Term> {
        self.0.lock().unwrap().1.clone()
    }
}

struct Scheduler(Term, Instances);

impl Scheduler {
    fn new(term: Term, instances: Instances) -> Scheduler {
        let mut lists = instances.0.lock().unwrap();
        lists.0.push(term);
        lists.1.push(term);
        drop(lists);
        Scheduler(term, instances)
    }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        self.1.0.lock().unwrap().0.retain(|term| *term != self.0);
    }
}

impl Actor for Scheduler {
    type Context = Context<Scheduler>;
}

impl Handler<Plan> for Scheduler {
    type Result = u64;

    fn handle(&mut self, _: Plan, _: &mut Context<Scheduler>) -> u64 {
        self.0.number
    }
}

/// Makes a node one of those that can run the scheduler.
async fn begin(net: &Net, node: usize, instances: &Instances) {
    let of = instances.clone();
    let scheduler = net.node(node).group(GROUP).singleton("scheduler", move |term| Scheduler::new(term, of.clone()));
    scheduler.handles::<Plan>("plan").start().await.unwrap();
}

/// Runs a test with nodes that can all run the scheduler.
fn with_schedulers(test: impl AsyncFnOnce(Net, Instances)) {
    let settings = Settings::from(membership::Settings::default());
    let cluster = Simulation::new(5).nodes(sized(4, 6)).settings(settings).acquainted().without_scripts();
    let run = cluster.run(async |net| {
        let instances = Instances::default();
        for node in 0..net.len() {
            begin(&net, node, &instances).await;
        }
        until(&net, "one instance runs", || instances.running().len() == 1).await;
        test(net, instances).await;
    });
    run.unwrap();
}

async fn until(net: &Net, what: &str, holds: impl Fn() -> bool) {
    assert!(net.until(Duration::from_mins(10), |_| holds()).await, "timed out until {what}");
}

/// The nodes in the order in which they run the scheduler.
fn order(net: &Net) -> Vec<usize> {
    let mut order: Vec<usize> = (0..net.len()).collect();
    order.sort_by_key(|node| net.addr(*node).key());
    order
}

#[test]
fn one_instance_runs_on_the_first_member_and_moves_when_that_fails_or_resigns() {
    with_schedulers(async |net, instances| {
        let order = order(&net);
        assert_eq!(instances.running()[0].by, net.addr(order[0]).key());
        let plan = net.node(order[net.len() - 1]).group(GROUP).actor::<Plan>("scheduler", "plan");
        plan.offered().await.unwrap();
        assert_eq!(plan.any().send(Plan).await.unwrap(), instances.running()[0].number);

        net.crash(order[0]);
        // a kill runs no destructor
        instances.0.lock().unwrap().0.clear();
        let runs_on = |node: usize| instances.running().iter().map(|term| term.by).eq([net.addr(node).key()]);
        until(&net, "the second member runs it", || runs_on(order[1])).await;
        net.node(order[1]).group(GROUP).resign("scheduler").await.unwrap();
        until(&net, "the third member runs it", || runs_on(order[2])).await;
        let refused = net.node(order[1]).group(GROUP).resign("scheduler").await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::NoOffer);

        // the first member returns, and the incumbent stays
        net.restart(order[0]);
        begin(&net, order[0], &instances).await;
        net.advance(Duration::from_secs(10)).await;
        assert!(runs_on(order[2]) && instances.all().len() == 3, "{:?}", instances.all());
        let terms = instances.all();
        assert!(terms.is_sorted_by(|one, next| one.number < next.number), "{terms:?}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn each_side_of_a_partition_runs_an_instance_and_the_last_one_has_the_greatest_term() {
    with_schedulers(async |net, instances| {
        let order = order(&net);
        // until the cluster has an id, by which its members know each other again
        net.advance(Duration::from_secs(sized(15, 30))).await;
        let (first, second) = order.split_at(net.len() / 2);
        net.partition([first.to_vec(), second.to_vec()]);
        until(&net, "both sides run one", || instances.running().len() == 2).await;
        net.heal();
        until(&net, "one remains, in the greatest term", || {
            let running = instances.running();
            running.len() == 1
                && running[0].by == net.addr(second[0]).key()
                && instances.all().iter().max() == running.first()
        })
        .await;
        net.advance(Duration::from_secs(sized(15, 30))).await;
        assert_eq!(instances.running().first(), instances.all().iter().max());
    });
}

#[test]
fn a_refused_instance_ends_and_the_next_starts_above_the_reported_term() {
    with_schedulers(async |net, instances| {
        let first = instances.running()[0];
        let group = net.node(order(&net)[0]).group(GROUP);
        // a wrong clock can have begun it
        let higher = Term { number: 2 * first.number + 1_000_000_000, ..first };
        for _ in 0..2 {
            group.report_term("scheduler", higher).unwrap();
            net.advance(Duration::from_secs(5)).await;
            assert_eq!(instances.all(), [first, Term { number: higher.number + 1, ..first }]);
            assert_eq!(instances.running(), instances.all()[1..]);
        }
        assert_eq!(group.report_term("other", higher).unwrap_err().kind, ErrorKind::NoOffer);
    });
}

#[test]
fn a_singleton_that_nobody_can_run_is_an_error_at_once() {
    let settings = Settings::from(membership::Settings::default());
    let run = Simulation::new(1).nodes(2).settings(settings).acquainted().without_scripts().run(async |net| {
        let node = net.node(0);
        let plan = node.group(GROUP).actor::<Plan>("scheduler", "plan");
        assert_eq!(plan.any().send(Plan).await.unwrap_err().kind, ErrorKind::NoOffer);

        let instances = Instances::default();
        let start = async |gid: &str| {
            let of = instances.clone();
            node.group(gid).singleton("scheduler", move |term| Scheduler::new(term, of.clone())).start().await
        };
        assert_eq!(start("unknown").await.unwrap_err().kind, ErrorKind::UnknownGroup);
        node.groups().put("others", [net.addr(1)]).await.unwrap();
        assert_eq!(start("others").await.unwrap_err().kind, ErrorKind::BadArgument);
        start(GROUP).await.unwrap();
        assert_eq!(start(GROUP).await.unwrap_err().kind, ErrorKind::Reserved);
    });
    run.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_does_not_know_its_members_starts_no_instance_however_long_that_lasts() {
    let run = Simulation::realistic(1).nodes(2).seeds([0]).run(async |net| {
        net.advance(Duration::from_secs(5)).await;
        net.pause(0);
        net.restart(1);
        net.advance(Duration::from_secs(5)).await;
        let instances = Instances::default();
        begin(&net, 1, &instances).await;
        net.advance(Duration::from_secs(sized(130, 300))).await;
        assert_eq!(instances.all(), []);
        net.resume(0);
        until(&net, "it runs one", || instances.running().len() == 1).await;
        net.leave(1);
        until(&net, "a node that has left runs none", || instances.running().is_empty()).await;
        net.rejoin(1);
        until(&net, "it runs one again", || instances.running().len() == 1).await;
    });
    run.unwrap();
}

/// The manual states the longest overlap.
#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn with_more_than_half_as_the_least_number_only_the_larger_side_keeps_an_instance() {
    let mut longest = Duration::ZERO;
    for seed in 0..crate::support::number("CHINWAG_SEED_COUNT", sized(1, 6)) {
        let run = Simulation::realistic(seed).nodes(5).run(async |net| {
            net.advance(Duration::from_secs(sized(15, 30))).await;
            let instances = Instances::default();
            for node in 0..5 {
                let of = instances.clone();
                let scheduler =
                    net.node(node).group(GROUP).singleton("scheduler", move |term| Scheduler::new(term, of.clone()));
                scheduler.min_members(3).start().await.unwrap();
            }
            net.advance(Duration::from_secs(5)).await;
            let mut order = Vec::from_iter(0..5);
            order.sort_by_key(|node| net.addr(*node).key());
            let (few, many) = order.split_at(1 + seed as usize % 2);
            let runs_on = |node: usize| instances.running().iter().any(|term| term.by == net.addr(node).key());
            assert!(runs_on(few[0]));
            net.partition([few.to_vec(), many.to_vec()]);
            until(&net, "the larger side runs one", || runs_on(many[0])).await;
            let began = net.now();
            until(&net, "the smaller side runs none", || instances.running().len() == 1).await;
            let overlap = net.now() - began;
            net.advance(Duration::from_secs(sized(15, 60))).await;
            assert!(instances.running().len() == 1 && runs_on(many[0]));
            let troubles = async |node: usize| {
                let metrics = net.node(node).status().get("metrics").await.unwrap();
                metrics.deserialize::<chinwag::actors::metrics::Metrics>().unwrap().troubles
            };
            assert!(troubles(few[0]).await.values().any(|why| why.contains("it needs 3 members")));
            assert!(troubles(many[0]).await.is_empty());
            overlap
        });
        longest = longest.max(run.unwrap());
    }
    println!("two instances ran for at most {longest:?}");
    assert!(longest <= Duration::from_millis(1_500));
}
