//! When a node is ready, and what it hands over when it goes.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag::{
    CallError, ErrorKind, Gid, Group, NodeHandle, Part, Performed, Phase, Progress, Remote, Scope, Service, Value,
    membership::Settings,
};
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation};
use futures_util::{FutureExt as _, future::join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    sink::{Note, Sink, metrics},
    support::{form::sized, kind, object, until},
    testbed::{Testbed, at, in_virtual_time},
};

const MINUTE: Duration = Duration::from_mins(1);

/// Starts a node in the group `web` with the nodes at these ports as its seeds.
fn start(testbed: &Testbed, port: u16, life: u64, seeds: &[u16]) -> NodeHandle {
    let mut membership = Settings::default();
    membership
        .seeds
        .extend(seeds.iter().map(|seed| at(*seed).to_string().parse::<chinwag::membership::Seed>().unwrap()));
    membership.groups.push(Gid::new("web").unwrap());
    testbed.start_life(&at(port), life, membership)
}

/// Starts nodes at the ports from 1 on, of which the first has written a key and added to a counter.
async fn cluster(testbed: &Testbed, size: u16) -> Vec<NodeHandle> {
    let nodes: Vec<_> = (1..=size).map(|port| start(testbed, port, 1, &[1, 2])).collect();
    for node in &nodes {
        node.ready().await.unwrap();
        until("all are members", async || node.group("web").members().await.unwrap().len() == nodes.len()).await;
    }
    nodes[0].group("web").map::<String, bool>("flags").set("dark", true).await.unwrap();
    nodes[0].group("web").counter("visits").add(7).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    nodes
}

/// Reads the key and the counter without waiting.
fn held(node: &NodeHandle) -> (Option<bool>, i64) {
    (node.group("web").map::<String, bool>("flags").get("dark").unwrap(), node.group("web").counter("visits").get())
}

/// Reads the key as a client over HTTP does.
async fn read(node: &NodeHandle) -> Result<Value, CallError> {
    node.group("web").known().await?;
    Ok(node.call(Gid::new("web").unwrap(), "maps", "get", ("flags", "dark")).await?.into_value())
}

/// Drains a node of a testbed as its program would, and returns how long that took.
async fn drain(testbed: &Testbed, node: &NodeHandle) -> Duration {
    let (began, stopped) = (Instant::now(), testbed.stopped().len());
    node.begin_drain().await.unwrap();
    until("the drain ends", async || testbed.stopped().len() > stopped).await;
    node.farewell().await;
    testbed.crash(node.addr());
    began.elapsed()
}

#[test]
fn values_survive_a_rolling_restart_without_data_folders_that_waits_for_readiness() {
    in_virtual_time(async |testbed| {
        let mut nodes = cluster(&testbed, sized(3, 5)).await;
        for (index, port) in (0..nodes.len()).zip(1..) {
            assert!(drain(&testbed, &nodes[index]).await < Duration::from_millis(500), "no pause is waited for");
            assert_eq!(nodes[index].not_handed_over(), [].into());
            nodes[index] = start(&testbed, port, 2, &[1, 2]);
            nodes[index].ready().await.unwrap();
            assert_eq!(held(&nodes[index]), (Some(true), 7), "node {port} is ready");
        }
    });
}

#[test]
fn values_survive_a_rolling_restart_whose_first_node_has_no_seed_and_is_ready_at_once() {
    for size in [2, 3] {
        in_virtual_time(async |testbed| {
            let seeds = |port| if port == 1 { &[][..] } else { &[1] };
            let mut nodes: Vec<_> = (1..=size).map(|port| start(&testbed, port, 1, seeds(port))).collect();
            sleep(Duration::from_secs(2)).await;
            nodes[0].group("web").counter("visits").add(7).await.unwrap();
            for (node, port) in nodes.iter_mut().zip(1..) {
                drain(&testbed, node).await;
                assert_eq!(node.not_handed_over(), [].into());
                *node = start(&testbed, port, 2, seeds(port));
                node.ready().await.unwrap();
            }
            until("all have the sum", async || nodes.iter().all(|node| held(node).1 == 7)).await;
        });
    }
}

#[test]
fn a_silent_member_does_not_keep_a_newcomer_from_the_values_of_the_others() {
    in_virtual_time(async |testbed| {
        let _nodes = cluster(&testbed, 3).await;
        testbed.lose(&at(3), "compare");
        for port in 10..sized(14, 20) {
            let (newcomer, began) = (start(&testbed, port, 1, &[1, 2]), Instant::now());
            assert_eq!(read(&newcomer).await, Ok(true.into()));
            assert!(began.elapsed() < Duration::from_secs(2));
            drain(&testbed, &newcomer).await;
        }
    });
}

#[test]
fn a_first_node_that_was_alone_is_enough_for_a_newcomer_while_the_second_is_silent() {
    in_virtual_time(async |testbed| {
        let first = start(&testbed, 1, 1, &[]);
        first.ready().await.unwrap();
        let second = start(&testbed, 2, 1, &[1]);
        second.ready().await.unwrap();
        sleep(Duration::from_secs(2)).await;
        testbed.lose(&at(2), "compare");
        timeout(Duration::from_secs(2), start(&testbed, 3, 1, &[1]).ready()).await.unwrap().unwrap();
    });
}

#[test]
fn a_node_with_a_disk_becomes_ready_although_its_only_fellow_member_hangs() {
    let simulation = Simulation::realistic(1).nodes(2).disk(Disk::new(1, Latency::Constant(2)));
    let phase = simulation.run(async |net| {
        net.advance(Duration::from_secs(5)).await;
        net.crash(1);
        net.pause(0);
        net.restart(1);
        net.advance(Duration::from_secs(20)).await;
        net.node(1).phase()
    });
    assert_eq!(phase.unwrap(), Phase::Ready);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_read_is_refused_while_all_holders_are_silent_until_an_operator_declares_the_node_ready() {
    in_virtual_time(async |testbed| {
        let _nodes = cluster(&testbed, 2).await;
        for port in &[1, 2] {
            testbed.lose(&at(*port), "compare");
        }
        let newcomer = start(&testbed, 3, 1, &[1, 2]);
        let flags = newcomer.group("web").map::<String, bool>("flags");
        let refused = read(&newcomer).await.unwrap_err();
        assert_eq!((&refused.kind, refused.performed()), (&ErrorKind::Busy, Performed::No), "{refused}");
        let adding = newcomer.call(Gid::new("web").unwrap(), "counters", "add", ("visits", 1)).await;
        assert_eq!(
            (adding.unwrap_err().performed(), newcomer.group("web").counter("visits").get()),
            (Performed::No, 0)
        );
        assert_eq!(kind(flags.get("dark")), ErrorKind::Busy);
        // the released wait gives up, and the new one says so
        assert_eq!((flags.synced().await, kind(flags.caught_up().await)), (Ok(()), ErrorKind::Busy));
        sleep(sized(MINUTE / 6, MINUTE)).await;
        assert!(!newcomer.health().await.is_ready() && !flags.has_caught_up());
        assert!(newcomer.waits_for()["values"].contains(&at(1).to_string()), "{:?}", newcomer.waits_for());

        newcomer.declare_ready().await.unwrap();
        assert_eq!((kind(read(&newcomer).await), newcomer.phase()), (ErrorKind::NotFound, Phase::Ready));
        testbed.heal();
        until("it has the values", async || held(&newcomer) == (Some(true), 7)).await;
    });
}

#[test]
fn a_read_that_waits_for_a_silent_seed_is_refused_when_the_node_drains() {
    in_virtual_time(async |testbed| {
        let _nodes = cluster(&testbed, 2).await;
        for method in &["sync", "settled"] {
            testbed.lose(&at(1), method);
        }
        let newcomer = start(&testbed, 3, 1, &[1]);
        let draining = async {
            sleep(Duration::from_secs(3)).await;
            assert_eq!(newcomer.phase(), Phase::Starting);
            newcomer.begin_drain().await.unwrap();
        };
        assert_eq!(kind(tokio::join!(read(&newcomer), draining).0), ErrorKind::Busy);
    });
}

#[test]
fn a_cluster_without_values_makes_no_comparisons_once_it_is_ready() {
    in_virtual_time(async |testbed| {
        let nodes: Vec<_> = (1..=8).map(|port| start(&testbed, port, 1, &[1, 2])).collect();
        assert!(join_all(nodes.iter().map(NodeHandle::ready)).await.iter().all(Result::is_ok));
        sleep(Duration::from_secs(5)).await;
        for node in &nodes {
            assert_eq!(metrics(node).await.values, [].into());
        }
    });
}

fn run(nodes: usize, test: impl AsyncFnOnce(Net)) {
    let simulation = Simulation::new(1).nodes(nodes).with_membership().bandwidth(50_000_000);
    simulation.run(async |net| test(net).await).unwrap();
}

fn town(net: &Net, node: usize) -> Group {
    net.node(node).group(GROUP)
}

/// Drains a node, and returns its handle once it has handed over.
async fn drained(net: &Net, node: usize) -> NodeHandle {
    let handle = net.node(node).with_deadline(MINUTE);
    // the node can end before the answer has left
    let _ = handle.call(Gid::local(), "status", "drain", (object([("wait", true.into())]),)).await;
    handle
}

/// Runs a test from the moment at which node 2 has joined through the seed 0, and that seed has crashed before it has passed on a
/// counter. The seed 1 has the counter, too, but is paused and was removed. Any further nodes are ready.
fn after_the_crash_of_a_sponsor(nodes: usize, test: impl AsyncFnOnce(Net)) {
    let simulation = Simulation::new(1).nodes(nodes).with_membership().seeds([0, 1]).latency(Latency::Constant(20));
    let run = simulation.run(async |net| {
        net.advance(Duration::from_secs(5)).await;
        town(&net, 0).counter("visits").add(7).await.unwrap();
        net.advance(Duration::from_secs(1)).await;
        net.pause(1);
        net.advance(MINUTE / 2).await;
        assert_eq!(town(&net, 0).members().await.unwrap().len(), nodes - 1);
        net.crash(2);
        net.restart(2);
        assert!(net.until(MINUTE, |net| net.node(2).phase() == Phase::CatchingUp).await);
        net.crash(0);
        test(net).await;
    });
    run.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_whose_sponsor_crashes_waits_for_the_silent_seed_that_has_the_values() {
    for restarts in [false, true] {
        after_the_crash_of_a_sponsor(3, async |net| {
            let waiting = if restarts { vec![0, 2] } else { vec![2] };
            if restarts {
                net.restart(0);
            }
            net.advance(MINUTE / 2).await;
            for &node in &waiting {
                assert_eq!(kind(town(&net, node).counter("visits").caught_up().await), ErrorKind::Busy);
                assert_ne!(net.node(node).phase(), Phase::Ready);
            }
            net.resume(1);
            for node in waiting {
                assert!(net.until_ready(node, MINUTE).await);
                assert_eq!(town(&net, node).counter("visits").get(), 7);
            }
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_whose_sponsor_crashes_stops_waiting_when_the_silent_seed_ends_or_an_operator_overrides() {
    for overrides in [false, true] {
        after_the_crash_of_a_sponsor(3, async |net| {
            net.restart(0);
            net.advance(MINUTE / 2).await;
            if overrides {
                net.node(2).declare_ready().await.unwrap();
            } else {
                net.crash(1);
            }
            assert!(net.until_ready(0, MINUTE).await && net.until_ready(2, MINUTE).await);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_whose_sponsor_crashes_waits_for_no_seed_if_a_member_is_ready() {
    after_the_crash_of_a_sponsor(4, async |net| {
        assert!(net.until_ready(2, Duration::from_secs(5)).await);
        assert_eq!(town(&net, 2).counter("visits").get(), 7);
    });
}

#[test]
fn a_drain_waits_until_a_member_has_the_values_that_only_its_node_holds() {
    run(3, async |net| {
        net.partition([[0]]);
        town(&net, 0).counter("visits").add(3).await.unwrap();
        let healing = async {
            net.advance(Duration::from_millis(500)).await;
            net.heal();
        };
        let (node, ()) = tokio::join!(drained(&net, 0), healing);
        assert_eq!(node.not_handed_over().get("values"), None);
        assert_eq!(town(&net, 1).counter("visits").get().max(town(&net, 2).counter("visits").get()), 3);
    });
}

#[test]
fn values_pass_a_cut_link_between_the_only_two_members_of_a_group() {
    run(3, async |net| {
        let pair = [net.addr(0), net.addr(1)];
        let visits = |node: usize| net.node(node).group("pair").counter("visits");
        net.node(0).groups().put("pair", [net.addr(0)]).await.unwrap();
        visits(0).add(3).await.unwrap();
        net.cut(0, 1);
        net.cut(1, 0);
        for node in [0, 1] {
            net.node(node).groups().put("pair", pair.clone()).await.unwrap();
        }
        visits(1).caught_up().await.unwrap();
        assert_eq!(visits(1).get(), 3);
        visits(1).add(1).await.unwrap();
        assert_eq!((drained(&net, 1).await.not_handed_over().get("values"), visits(0).get()), (None, 4));
    });
}

#[test]
fn a_node_catches_up_once_the_cluster_has_removed_its_only_fellow_member() {
    run(4, async |net| {
        net.advance(Duration::from_secs(5)).await;
        net.vanish(0);
        net.node(1).groups().put("pair", [net.addr(0), net.addr(1)]).await.unwrap();
        let visits = net.node(1).with_deadline(Duration::from_secs(1)).group("pair").counter("visits");
        assert_eq!(kind(visits.caught_up().await), ErrorKind::Busy);
        assert!(net.until(MINUTE, |_| visits.has_caught_up()).await);
    });
}

#[test]
fn writes_of_a_call_that_outlasts_the_start_of_a_drain_are_on_the_disk() {
    let late = Service::new("late", |_| ()).async_method("write", |(), scope: Scope, ()| async move {
        for _ in 0..3 {
            sleep(Duration::from_millis(300)).await;
            scope.node().group(GROUP).counter("visits").add(1).await?;
        }
        Ok::<_, CallError>(())
    });
    let simulation = Simulation::new(1).nodes(1).with_membership().service(late);
    let sum = simulation.disk(Disk::new(0, Latency::Constant(2))).run(async |net| {
        let node = net.node(0);
        let draining = async {
            net.advance(Duration::from_millis(100)).await;
            drained(&net, 0).await
        };
        tokio::join!(node.call(Gid::local(), "late", "write", ()), draining).0.unwrap();
        net.advance(Duration::from_secs(5)).await;
        net.restart(0);
        town(&net, 0).counter("visits").get()
    });
    assert_eq!(sum.unwrap(), 3);
}

#[test]
fn members_that_all_drain_count_as_no_holders_and_say_what_they_take_with_them() {
    run(2, async |net| {
        town(&net, 0).counter("visits").add(3).await.unwrap();
        let began = net.now();
        for node in join_all([0, 1].map(|node| drained(&net, node))).await {
            assert!(node.not_handed_over()["values"].contains(GROUP), "{:?}", node.not_handed_over());
        }
        assert!(
            net.now() - began < Duration::from_secs(1),
            "{:?} {:?}",
            net.now() - began,
            [0, 1].map(|node| net.node(node).not_handed_over())
        );
    });
}

#[test]
fn a_replicated_write_succeeds_only_once_another_member_holds_it() {
    run(3, async |net| {
        let visits = |node| town(&net, node).counter("visits");
        visits(0).replicated().add(1).await.unwrap();
        assert_eq!(visits(1).get().max(visits(2).get()), 1);
        net.pause(1);
        visits(0).replicated().add(1).await.unwrap();
        assert_eq!(visits(2).get(), 2);

        net.partition([[0]]);
        let unconfirmed = town(&net, 0).map::<String, u8>("map").replicated().set("key", 1).await.unwrap_err();
        assert_eq!(unconfirmed.performed(), Performed::Yes, "{unconfirmed}");
        until("the node is alone", async || town(&net, 0).members().await.unwrap().len() == 1).await;
        let (node, options) = (net.node(0), object([("replicated", true.into())]));
        let refused = node.call(Gid::new(GROUP).unwrap(), "counters", "add", ("visits", 1, options)).await.unwrap_err();
        assert_eq!((refused.performed(), visits(0).get()), (Performed::No, 2), "{refused}");
    });
}

#[test]
fn a_drain_waits_for_a_caller_that_is_paused_and_no_call_fails() {
    run(3, async |net| {
        for node in [1, 2] {
            net.node(node).offer(Sink::default().offer("sink")).await.unwrap();
        }
        let actor = town(&net, 0).actor::<Note>("sink", "note");
        net.advance(Duration::from_secs(2)).await;
        let calls = join_all((0..100).map(|key| actor.by_key(&key).send(Note(key, Vec::new()))));
        let pausing = async {
            net.pause(0);
            net.advance(Duration::from_millis(1_500)).await;
            assert!(!net.node(1).is_stopping(), "the paused node has not acknowledged");
            net.resume(0);
        };
        let began = net.now();
        let (results, node, ()) = tokio::join!(calls, drained(&net, 1), pausing);
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert!(node.not_handed_over().is_empty() && net.now() - began < Duration::from_millis(2_500));
    });
}

#[test]
fn a_drain_waits_for_the_answers_to_the_calls_of_its_own_program() {
    run(2, async |net| {
        let sink = Sink::default();
        sink.pause(2_500);
        net.node(1).offer(sink.offer("sink")).await.unwrap();
        let actor = town(&net, 0).actor::<Note>("sink", "note");
        net.advance(Duration::from_secs(2)).await;
        actor.any().send(Note(0, Vec::new())).await.unwrap();
        let any = actor.any();
        let (answer, node) = tokio::join!(any.send(Note(1, vec![7])), async {
            net.advance(Duration::from_millis(100)).await;
            drained(&net, 0).await
        });
        assert_eq!((answer, node.not_handed_over()), (Ok(1), [].into()));
    });
}

#[test]
fn a_drain_waits_for_a_call_on_a_certain_member_even_if_nobody_polls_it() {
    run(2, async |net| {
        let sink = Sink::default();
        sink.pause(2_500);
        net.node(1).offer(sink.offer("sink")).await.unwrap();
        net.advance(Duration::from_secs(2)).await;
        let member = town(&net, 0).actor::<Note>("sink", "note").on(&net.addr(1));
        member.send(Note(0, Vec::new())).await.unwrap();
        let answer = member.send(Note(1, vec![7]));
        let node = drained(&net, 0).await;
        assert_eq!((answer.await, node.not_handed_over()), (Ok(1), [].into()));
    });
}

#[test]
fn a_drain_waits_for_an_untyped_call_of_its_own_program() {
    run(2, async |net| {
        let sink = Sink::default();
        sink.pause(2_500);
        net.node(1).offer(sink.offer("sink")).await.unwrap();
        let remote = Remote::new("sink", "note").on(net.addr(1));
        let caller = net.node(0);
        let comm = caller.comm();
        comm.send((Note(0, Vec::new()),), &remote).await.unwrap();
        let (answer, node) = tokio::join!(comm.send((Note(1, vec![7]),), &remote), async {
            net.advance(Duration::from_millis(100)).await;
            drained(&net, 0).await
        });
        assert_eq!((answer, node.not_handed_over()), (Ok(1.into()), [].into()));
    });
}

#[test]
fn a_silent_member_gets_a_part_of_the_time_of_a_drain_and_is_named_in_its_result() {
    run(3, async |net| {
        net.node(1).offer(Sink::default().offer("sink")).await.unwrap();
        town(&net, 1).counter("visits").add(3).await.unwrap();
        net.advance(Duration::from_secs(2)).await;
        net.pause(0);
        let began = net.now();
        let kept = drained(&net, 1).await.not_handed_over();
        assert!(kept.len() == 1 && kept["announcement"].contains(&net.addr(0).to_string()), "{kept:?}");
        assert!(net.now() - began < Duration::from_secs(4));
    });
}

#[test]
fn a_node_that_has_left_tells_its_subscribers_refuses_writes_and_catches_up_when_it_returns() {
    run(2, async |net| {
        let (room, visits) = (|node| town(&net, node).topic::<u8>("room"), |node| town(&net, node).counter("visits"));
        let (mut staying, mut leaving) = (room(0).messages().await.unwrap(), room(1).messages().await.unwrap());
        room(1).publish(1).await.unwrap();
        net.node(1).membership().leave().await.unwrap();
        assert_eq!((leaving.next().await, staying.next().await), (Some(Ok(1)), Some(Ok(1))));
        assert!(leaving.next().await.unwrap().is_err());
        assert_eq!(
            (kind(room(1).publish(2).await), kind(visits(1).add(1).await)),
            (ErrorKind::UnknownGroup, ErrorKind::UnknownGroup)
        );
        for key in ["topics", "values"] {
            assert_eq!(kind(net.node(1).call(Gid::local(), "status", "get", (key,)).await), ErrorKind::UnknownGroup);
        }
        net.advance(Duration::from_secs(5)).await;
        let after_leaving = staying.next().now_or_never();
        assert!(matches!(after_leaving, Some(Some(Err(_)))), "a node that has left can publish again unheard");
        assert!(staying.next().now_or_never().is_none(), "a leave is one gap");

        visits(0).add(5).await.unwrap();
        net.node(1).membership().rejoin().await.unwrap();
        net.node(1).ready().await.unwrap();
        assert_eq!(visits(1).get(), 5);
        net.advance(Duration::from_secs(2)).await;
        room(0).publish(3).await.unwrap();
        while leaving.next().await.unwrap() != Ok(3) {}
        room(1).publish(4).await.unwrap();
        while staying.next().await.unwrap() != Ok(4) {}
    });
}

#[test]
fn leaving_and_rejoining_take_effect_in_the_order_of_the_calls() {
    run(2, async |net| {
        let (node, members) = (net.node(1), async || town(&net, 0).members().await.unwrap().len());
        let membership = node.membership();
        for _ in 0..5 {
            tokio::try_join!(biased; membership.leave(), membership.rejoin(), membership.leave()).unwrap();
            until("it has left", async || members().await == 1).await;
            tokio::try_join!(biased; membership.rejoin(), membership.leave(), membership.rejoin()).unwrap();
            node.ready().await.unwrap();
            until("it is back", async || members().await == 2).await;
        }
    });
}

#[test]
fn a_node_that_returns_is_a_member_also_for_one_that_has_restarted_meanwhile() {
    in_virtual_time(async |testbed| {
        let nodes = cluster(&testbed, 4).await;
        nodes[3].membership().leave().await.unwrap();
        sleep(Duration::from_secs(2)).await;
        let restarted = start(&testbed, 1, 2, &[1, 2]);
        restarted.ready().await.unwrap();
        nodes[3].membership().rejoin().await.unwrap();
        until("all are members", async || restarted.group("web").members().await.unwrap().len() == 4).await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn messages_pass_a_cut_link_through_a_third_node() {
    for cut_first in [false, true] {
        run(5, async |net| {
            let room = |node| town(&net, node).topic::<usize>("room");
            // only node 2 reaches both halves
            let cut = || {
                for (one, other) in [(0, 3), (0, 4), (1, 3), (1, 4)] {
                    net.cut(one, other);
                    net.cut(other, one);
                }
            };
            cut_first.then(cut);
            let mut messages = room(4).messages().await.unwrap();
            cut();
            for number in 0..sized(12, 40) {
                room(0).publish(number).await.unwrap();
                assert_eq!(timeout(Duration::from_secs(5), messages.next()).await, Ok(Some(Ok(number))));
                net.advance(Duration::from_secs(1)).await;
            }
        });
    }
}

#[test]
fn a_subscriber_gets_a_gap_within_the_stall_time_if_a_live_publisher_has_no_way_to_it() {
    in_virtual_time(async |testbed| {
        let nodes = cluster(&testbed, 2).await;
        let mut messages = nodes[1].group("web").topic::<u8>("room").messages().await.unwrap();
        testbed.lose(&at(2), "feed");
        let began = Instant::now();
        nodes[0].group("web").topic("room").publish(1).await.unwrap();
        assert_eq!(messages.next().await.unwrap().unwrap_err().publisher, Some(at(1).key()));
        assert!(began.elapsed() < Duration::from_secs(10));
    });
}

/// A part that notes its calls, takes a second to catch up, and cannot hand over.
struct Diary(Arc<Mutex<Vec<&'static str>>>);

impl Part for Diary {
    async fn catch_up(&self, progress: &Progress) {
        progress.waits_for("a second");
        sleep(Duration::from_secs(1)).await;
        self.0.lock().unwrap().push("caught up");
    }

    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        self.0.lock().unwrap().push(if progress.is_last() { "last" } else { "early" });
        Err(CallError::other("three pages"))
    }
}

#[test]
fn a_part_of_an_application_delays_readiness_and_has_a_say_in_the_drain() {
    run(2, async |net| {
        let (node, calls) = (net.node(0), Arc::default());
        node.ready().await.unwrap();
        node.add_part("diary", Diary(Arc::clone(&calls))).await.unwrap();
        assert_eq!(kind(node.add_part("values", Diary(Arc::default())).await), ErrorKind::Reserved);
        assert!(!node.health().await.is_ready());
        assert_eq!(node.waits_for(), [("diary".to_owned(), "a second".to_owned())].into());
        node.ready().await.unwrap();
        assert_eq!(drained(&net, 0).await.not_handed_over(), [("diary".to_owned(), "three pages".to_owned())].into());
        assert_eq!(*calls.lock().unwrap(), ["caught up", "early", "last"]);
    });
}

/// Lists the values or the topics of `web` as a tool does.
async fn listed(node: &NodeHandle, key: &str) -> Result<Value, CallError> {
    Ok(node.call(Gid::local(), "status", "get", (key, object([("gid", "web".into())]))).await?.into_value())
}

#[test]
fn a_node_whose_resolver_fails_waits_and_one_whose_seed_has_no_address_starts_alone() {
    in_virtual_time(async |testbed| {
        let _nodes = cluster(&testbed, 2).await;
        let start = |port, seed: &str| {
            let mut membership = Settings::default();
            (membership.seeds, membership.groups) = (vec![seed.parse().unwrap()], vec![Gid::new("web").unwrap()]);
            testbed.start_life(&at(port), 1, membership)
        };
        testbed.fail_name("seeds");
        testbed.set_name("nobody", []);
        let (node, alone) = (start(8, "seeds:1"), start(9, "nobody:1"));
        sleep(sized(MINUTE / 2, 2 * MINUTE)).await;
        assert_eq!((node.phase(), alone.phase()), (Phase::Starting, Phase::Ready));
        assert!(node.waits_for()["membership"].contains("the name server fails"));
        let kinds = [kind(read(&node).await), kind(listed(&node, "values").await), kind(listed(&node, "topics").await)];
        assert_eq!(kinds, [ErrorKind::Busy, ErrorKind::Busy, ErrorKind::Busy]);
        testbed.set_name("seeds", [at(1)]);
        let values = listed(&node.with_deadline(MINUTE), "values").await.unwrap();
        assert_eq!(values.get("web").and_then(Value::as_array).map(|names| names.len()), Some(2));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_starting_node_waits_for_its_least_number_of_members_also_if_it_remembers_them() {
    let mut settings = chinwag::Settings::from(Settings::default());
    settings.membership.min_members = 3;
    let simulation = Simulation::realistic(1).nodes(3).settings(settings).disk(Disk::new(0, Latency::Constant(1)));
    let run = simulation.run(async |net| {
        assert!(net.until_ready(0, MINUTE).await && net.until_ready(1, MINUTE).await);
        net.advance(Duration::from_secs(5)).await;
        net.vanish(2);
        net.restart(0);
        net.advance(MINUTE).await;
        assert_eq!([0, 1].map(|node| net.node(node).phase()), [Phase::Starting, Phase::Ready]);
        assert!(net.node(0).waits_for()["membership"].contains("3 members (--min-members), and has 2"));
        net.restart(2);
        assert!(net.until_ready(0, Duration::from_secs(5)).await);
    });
    run.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_drains_with_a_delay_is_not_ready_and_serves_until_that_is_over() {
    let mut settings = chinwag::Settings::from(Settings::default());
    settings.drain_delay = Duration::from_secs(20);
    let run = Simulation::realistic(1).nodes(2).settings(settings).run(async |net| {
        assert!(net.until_ready(1, MINUTE).await);
        net.advance(Duration::from_secs(5)).await;
        net.drain(1);
        for sum in 1..20 {
            net.advance(Duration::from_secs(1)).await;
            assert!(!net.node(1).health().await.is_ready());
            let added = net.node(1).call(Gid::new(GROUP).unwrap(), "counters", "add", ("visits",)).await;
            assert_eq!(added.unwrap().into_value(), sum.into());
        }
        assert!(net.until_ended(1, Duration::from_secs(3)).await);
        assert_eq!(net.node(0).group(GROUP).counter("visits").get(), 19);
    });
    run.unwrap();
}

#[test]
fn a_node_that_has_left_sends_no_rumor_until_it_is_back() {
    in_virtual_time(async |testbed| {
        let nodes = cluster(&testbed, 3).await;
        let send = async || nodes[2].group("web").gossip().send(("sid",), &Remote::new("status", "get")).await;
        nodes[2].call(Gid::local(), "membership", "leave", ()).await.unwrap();
        assert_eq!(kind(send().await), ErrorKind::UnknownGroup);
        nodes[2].call(Gid::local(), "membership", "rejoin", ()).await.unwrap();
        nodes[2].ready().await.unwrap();
        assert!(send().await.is_ok());
    });
}

#[test]
fn a_deadline_of_comm_send_that_is_no_time_is_refused() {
    in_virtual_time(async |testbed| {
        let node = start(&testbed, 1, 1, &[]);
        let send = async |deadline: Value| {
            let remote = Remote::new("status", "get").on(at(1)).to_value();
            node.call(Gid::local(), "comm", "send", (["sid"], remote, object([("deadline", deadline)]))).await
        };
        for bad in [Value::from("5s"), Value::from(-1), Value::from(0), Value::from(f64::NAN)] {
            assert_eq!(kind(send(bad).await), ErrorKind::BadArgument);
        }
        assert!(send(1_000.into()).await.is_ok() && send(Value::Null).await.is_ok());
    });
}

/// A part whose hand-over takes this long.
struct Lingering(Duration);

impl Part for Lingering {
    async fn hand_over(&self, _: &Progress) -> Result<(), CallError> {
        sleep(self.0).await;
        Ok(())
    }
}

#[test]
fn a_call_on_all_members_leaves_out_one_that_has_left_and_closed_its_port_before_the_call_arrives() {
    let run = Simulation::realistic(1).nodes(3).run(async |net| {
        for node in 0..3 {
            net.node(node).offer(Sink::default().offer("sink")).await.unwrap();
        }
        net.advance(Duration::from_secs(5)).await;
        let sinks = town(&net, 0).actor::<Note>("sink", "note");
        net.lag(0, 2, Duration::from_secs(2));
        // the call waits behind this message
        sinks.on(&net.addr(2)).do_send(Note(0, Vec::new())).unwrap();
        let all = sinks.all();
        let (reply, ()) = tokio::join!(all.send(Note(1, Vec::new())), async {
            net.stop(2);
            net.advance(Duration::from_secs(1)).await;
            net.heal();
        });
        let reply = reply.unwrap();
        assert_eq!((reply.values.len(), reply.errors), (2, [].into()));
    });
    run.unwrap();
}

#[test]
fn a_slow_call_on_all_members_leaves_out_one_that_has_left_even_if_it_is_back_or_the_caller_drains() {
    let sequels: [fn(&Net); 2] = [|net| net.restart(2), |net| net.drain(0)];
    for sequel in sequels {
        let run = Simulation::realistic(1).nodes(3).seeds([1]).run(async |net| {
            let slow = Sink::default();
            net.node(1).offer(slow.offer("sink")).await.unwrap();
            net.node(2).offer(Sink::default().offer("sink")).await.unwrap();
            net.node(2).add_part("lingering", Lingering(Duration::from_millis(300))).await.unwrap();
            net.advance(Duration::from_secs(5)).await;
            net.drain(2);
            let ping = Remote::new("status", "get").on(net.addr(2));
            until("it refuses calls", async || net.node(0).comm().send(("sid",), &ping).await.is_err()).await;

            let sinks = town(&net, 0).actor::<Note>("sink", "note");
            slow.pause(3_000);
            sinks.on(&net.addr(1)).send(Note(0, Vec::new())).await.unwrap();
            let all = sinks.all();
            let (reply, ()) = tokio::join!(all.send(Note(1, Vec::new())), async {
                net.advance(Duration::from_secs(1)).await;
                sequel(&net);
            });
            let reply = reply.unwrap();
            assert_eq!((reply.values.len(), reply.errors), (1, [].into()));
        });
        run.unwrap();
    }
}

#[test]
fn a_call_on_all_members_leaves_out_one_that_drains_only_once_it_has_left() {
    for (hand_over, refusals) in [(300, 0), (4_000, 1)] {
        let run = Simulation::realistic(1).nodes(3).run(async |net| {
            for node in 0..3 {
                net.node(node).offer(Sink::default().offer("sink")).await.unwrap();
            }
            net.node(2).add_part("lingering", Lingering(Duration::from_millis(hand_over))).await.unwrap();
            net.advance(Duration::from_secs(5)).await;
            net.drain(2);
            let ping = Remote::new("status", "get").on(net.addr(2));
            until("it refuses calls", async || net.node(0).comm().send(("sid",), &ping).await.is_err()).await;

            let group = net.node(0).group(GROUP);
            let errors = tokio::join!(
                async { group.call_each::<String>("status", "get", ("sid",)).await.unwrap().errors },
                async { group.comm().send(("sid",), &Remote::new("status", "get")).await.unwrap().errors },
                async { group.status().counts().await.unwrap().errors },
                async { group.actor::<Note>("sink", "note").all().send(Note(0, Vec::new())).await.unwrap().errors },
            );
            for errors in <[_; 4]>::from(errors) {
                assert_eq!(errors.len(), refusals, "{errors:?}");
            }
            assert_eq!(group.members().await.unwrap().len(), 2 + refusals);
        });
        run.unwrap();
    }
}
