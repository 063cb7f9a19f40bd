//! Calls on groups that are large enough for a tree.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use actix::{Actor, Context, Handler, Message, MessageResult};
use chinwag::{
    Answer, Call, CallError, ErrorKind, Gid, GroupReply, Offer, Reducible, Remote, Service, Settings, Sid, Value,
    membership,
    protocol::{call::Rights, group::Group},
};
use chinwag_protocol::tree::{MOST_DIRECT, WIDTH};
use chinwag_simulation::{GROUP, Latency, Net, Simulation};
use serde::{Deserialize, Serialize};

use crate::support::{form::sized, number};

/// Returns the size of a group that is called through a tree.
fn large() -> usize {
    sized(64, 600)
}

/// Returns the most relays that a node asks at first.
fn width() -> usize {
    sized(8, WIDTH)
}

/// Runs nodes whose `job.run(ms)` answers 1 after a time. The test gets the number of these calls.
fn run(nodes: usize, test: impl AsyncFnOnce(Net, Arc<AtomicUsize>)) {
    run_with_width(nodes, width(), test);
}

fn run_with_width(nodes: usize, width: usize, test: impl AsyncFnOnce(Net, Arc<AtomicUsize>)) {
    let mut settings = Settings::from(membership::Settings::off());
    settings.most_direct = sized(16, MOST_DIRECT);
    settings.tree_width = width;
    let performed = Arc::new(AtomicUsize::new(0));
    let counted = performed.clone();
    let job = Service::new("job", |_| ()).async_method("run", move |(), _, (ms,): (u64,)| {
        counted.fetch_add(1, Ordering::Relaxed);
        async move {
            tokio::time::sleep(Duration::from_millis(ms)).await;
            Ok::<_, CallError>(1)
        }
    });
    let simulation =
        Simulation::new(number("CHINWAG_SEED", 1)).settings(settings).nodes(nodes).without_scripts().service(job);
    simulation.latency(Latency::Constant(25)).traced().run(async |net| test(net, performed).await).unwrap();
}

/// Returns the sum of `job.run(ms)`, the members that have failed, and how long that took.
async fn sum(net: &Net, ms: u32) -> (usize, BTreeSet<String>, Duration) {
    sum_within(net, ms, Duration::from_secs(3)).await
}

async fn sum_within(net: &Net, ms: u32, deadline: Duration) -> (usize, BTreeSet<String>, Duration) {
    let (began, town) = (net.now(), net.node(0).with_deadline(deadline).group(GROUP));
    let arguments = ([ms], Remote::new("job", "run").to_value(), serde_json::json!({"reduce": "sum"}));
    let Answer::Group { errors, value } = town.call_untyped("comm", "send", arguments).await.unwrap() else { panic!() };
    (value.as_f64().unwrap() as usize, errors.keys().map(Sid::to_string).collect(), net.now() - began)
}

async fn sids(net: &Net, nodes: &[usize]) -> BTreeSet<String> {
    let members = net.node(0).group(GROUP).members().await.unwrap();
    nodes.iter().map(|node| members.sid_of(&net.addr(*node).key()).unwrap().to_string()).collect()
}

/// Returns the nodes in the order of their keys, but for the caller.
fn by_key(net: &Net) -> Vec<usize> {
    let mut nodes = Vec::from_iter(1..net.len());
    nodes.sort_by_key(|node| net.addr(*node).key());
    nodes
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_sum_takes_two_round_trips_and_one_request_for_each_member_of_which_the_caller_sends_64() {
    for nodes in sized([56, 64], [600, 1_200]) {
        run(nodes, async |net, _| {
            assert_eq!(sum(&net, 0).await, (nodes, BTreeSet::new(), Duration::from_millis(100)));
            let trace = net.trace();
            let requests =
                Vec::from_iter(trace.lines().filter(|line| line.contains("comm.relay") && line.contains('>')));
            assert_eq!(requests.len(), nodes, "{:?}", &requests[..3]);
            let of_caller = requests.iter().filter(|line| line.contains(" 0>")).count();
            assert!(sized(8..16, 64..128).contains(&of_caller), "{of_caller}");
        });
    }
}

#[test]
fn relays_that_are_dead_hang_or_die_cost_their_own_answers_under_loss_and_nobody_performs_twice() {
    run(large(), async |net, performed| {
        // members that follow each other include relays, and those that replace them
        let order = by_key(&net);
        let crashed = &order[..12];
        let vanished = &order[sized(22..25, 100..103)];
        let dying = Vec::from_iter(order[sized(31, 200)..].iter().copied().step_by(sized(3, 7)));
        for node in crashed {
            net.crash(*node);
        }
        for node in vanished {
            net.vanish(*node);
        }
        net.set_loss(0.01).unwrap();
        let ((sum, failed, _), ()) = tokio::join!(sum(&net, 400), async {
            net.advance(Duration::from_millis(200)).await;
            for (number, node) in dying.iter().enumerate() {
                if number % 2 == 0 { net.crash(*node) } else { net.pause(*node) }
            }
        });
        let dead = [crashed, vanished, &dying].concat();
        assert_eq!((sum, failed), (large() - dead.len(), sids(&net, &dead).await));
        assert!((sum..=sum + dying.len()).contains(&performed.load(Ordering::Relaxed)));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_callers_view_decides_and_each_member_has_its_own_answer() {
    run(large(), async |net, performed| {
        let left_out = Vec::from_iter(by_key(&net).into_iter().step_by(50));
        for sid in sids(&net, &left_out).await {
            net.node(0).groups().rem(GROUP, sid.as_str()).await.unwrap();
        }
        let called = large() - left_out.len();
        assert_eq!((sum(&net, 0).await.0, performed.load(Ordering::Relaxed)), (called, called));

        let town = net.node(0).group(GROUP);
        let (members, nids) =
            (town.members().await.unwrap(), town.call_each::<String>("status", "get", ("nid",)).await.unwrap());
        assert!(members.iter().all(|(sid, member)| nids.values[sid] == member.nid.to_string()));
        let missing: GroupReply<Value> = town.call_each("job", "walk", ()).await.unwrap();
        assert_eq!(missing.errors.values().filter(|why| why.is_refused_as(&ErrorKind::UnknownMethod)).count(), called);
    });
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(u32, u32), String>")]
struct Range;

impl Reducible for Range {
    fn reduce(one: Self::Result, other: Self::Result) -> Self::Result {
        let (one, other) = (one?, other?);
        Ok((one.0.min(other.0), one.1.max(other.1)))
    }
}

struct Gauge(u32);

impl Actor for Gauge {
    type Context = Context<Gauge>;
}

impl Handler<Range> for Gauge {
    type Result = Result<(u32, u32), String>;

    fn handle(&mut self, _: Range, _: &mut Context<Gauge>) -> Self::Result {
        if self.0 == 0 { Err("broken".to_owned()) } else { Ok((self.0, self.0)) }
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_application_reduces_with_its_own_function_in_small_and_large_groups() {
    for nodes in [3, large()] {
        run(nodes, async |net, _| {
            for node in 0..nodes {
                let offer = Offer::new("gauge", Gauge(node as u32).start());
                let offer =
                    if node % 3 == 0 { offer.handles::<Range>("range") } else { offer.reduces::<Range>("range") };
                net.node(node).offer(offer).await.unwrap();
            }
            let range = net.node(1).group(GROUP).actor::<Range>("gauge", "range").all().reduce(Range).await.unwrap();
            assert_eq!(range.value, Some(Ok((1, nodes as u32 - 1))));
            assert_eq!(Vec::from_iter(range.errors.into_values().map(|why| why.kind)), [ErrorKind::ActorError]);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn members_have_the_time_of_a_deadline_that_is_longer_than_the_default() {
    for nodes in [3, large()] {
        run(nodes, async |net, _| {
            let (sum, failed, _) = sum_within(&net, 12_000, Duration::from_secs(30)).await;
            assert_eq!((sum, failed), (nodes, BTreeSet::new()));
        });
    }
}

#[test]
fn the_rights_of_the_caller_hold_on_every_member_of_a_tree() {
    run(large(), async |net, _| {
        let ask = async |rights, service: &str, method: &str, arguments| {
            let mut call = Call::new(Gid::new(GROUP).unwrap(), service, method, arguments);
            call.context.rights = rights;
            GroupReply::try_from(net.node(0).dispatch(call).await.unwrap()).unwrap()
        };
        let read = ask(Rights::READ, "status", "get", vec!["sid".into()]).await;
        assert_eq!((read.values.len(), read.errors.len()), (large(), 0));
        assert!(requests_of_the_caller(&net) < sized(16, 128));

        let stop = vec![Vec::new().into(), Remote::new("status", "stop").to_value()];
        let refused = ask(Rights::CALL, "comm", "send", stop).await;
        assert_eq!(refused.errors.values().filter(|why| why.kind == ErrorKind::Forbidden).count(), large());
    });
}

#[test]
fn large_arguments_make_the_tree_narrower_and_reach_every_member() {
    let nodes = sized(32, large());
    run_with_width(nodes, WIDTH, async |net, performed| {
        let arguments = (0, "x".repeat(2 << 20));
        let replies = net.node(0).group(GROUP).comm().send(arguments, &Remote::new("job", "run")).await.unwrap();
        assert_eq!((replies.values.len(), performed.load(Ordering::Relaxed)), (nodes, nodes), "{:?}", replies.errors);
        assert!(requests_of_the_caller(&net) < nodes.min(64));
    });
}

fn requests_of_the_caller(net: &Net) -> usize {
    net.trace().lines().filter(|line| line.contains("comm.relay") && line.contains(" 0>")).count()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_large_group_is_put_on_all_its_members_as_one_text() {
    // a set of up to 128 members travels as a value
    let nodes = sized(130, large());
    run(nodes, async |net, _| {
        let mut set = Group::clone(&net.node(0).group(GROUP).members().await.unwrap()).in_written_order();
        let left_out = set.member(7).unwrap().0.clone();
        set.remove(left_out.as_str());
        let replies = net.node(0).group(GROUP).groups().put("most", set.clone()).await.unwrap();
        assert_eq!((replies.values.len(), replies.errors.len()), (nodes, 0));
        assert_eq!(replies.values[&left_out], set.to_value());
        assert!(!net.trace().contains("groups.put"));

        let first = net.node(1).group("most").members().await.unwrap();
        assert_eq!(*first, set);
        for node in 0..nodes {
            assert!(Arc::ptr_eq(&net.node(node).group("most").members().await.unwrap(), &first), "{node} has a copy");
        }
        let sids = net.node(1).group("most").call_each::<String>("status", "get", ("sid",)).await.unwrap();
        assert_eq!(sids.values.len(), nodes - 1);
    });
}

/// Adds its number to that of the actor. The answer has the sum and the other two fields.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(u32, u128, f64)")]
struct Add(u32, u128, f64);

impl Handler<Add> for Gauge {
    type Result = MessageResult<Add>;

    fn handle(&mut self, Add(number, large, zero): Add, _: &mut Context<Gauge>) -> Self::Result {
        self.0 += number;
        MessageResult((self.0, large, zero))
    }
}

#[test]
fn a_typed_message_to_all_passes_relays_unchanged_and_after_earlier_ones() {
    const NODES: usize = 12;
    let mut settings = Settings::default();
    settings.most_direct = 4;
    let simulation =
        Simulation::new(1).settings(settings).nodes(NODES).with_membership().bandwidth(10_000_000).traced();
    let run = simulation.run(async |net| {
        for node in 0..NODES {
            net.node(node).offer(Offer::new("gauge", Gauge(0).start()).handles::<Add>("add")).await.unwrap();
        }
        net.advance(Duration::from_secs(3)).await;
        let add = net.node(0).group(GROUP).actor::<Add>("gauge", "add");
        add.on(&net.addr(5)).do_send(Add(10, 0, 0.0)).unwrap();
        net.crash(9);
        let replies = add.all().send(Add(1, u128::MAX, -0.0)).await.unwrap();
        assert_eq!(replies.errors.keys().map(Sid::to_string).collect::<BTreeSet<_>>(), sids(&net, &[9]).await);
        assert!(replies.values.values().all(|(_, large, zero)| *large == u128::MAX && zero.is_sign_negative()));
        assert_eq!(replies.values.values().map(|(sum, ..)| *sum as usize).sum::<usize>(), 10 + NODES - 1);
        // the member with the earlier message is called directly, behind that message
        assert!(requests_of_the_caller(&net) >= NODES - 2, "no relay was asked");
    });
    run.unwrap();
}
