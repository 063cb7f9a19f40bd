//! Rumors across restarts, stops and cut links.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chinwag::{AnyOffer, Gid, GroupActor, Incoming, Remote, Settings, Value, membership::Event};
use chinwag_simulation::{Disk, Latency, Net, Simulation};
use futures_util::future::join_all;

use crate::{
    sink::{Note, Sink, failures},
    support::form::sized,
    whole_group::{CREW, command, set},
};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// Runs a test on nodes with links that all offer the actor `sink`.
fn with_sinks(simulation: Simulation, nodes: usize, test: impl AsyncFnOnce(Net, Vec<Sink>)) {
    let run = simulation.nodes(nodes).with_membership().bandwidth(10_000_000).run(async |net| {
        let sinks: Vec<Sink> = (0..nodes).map(|_| Sink::default()).collect();
        for (index, sink) in sinks.iter().enumerate() {
            net.node(index).offer(sink.offer("sink")).await.unwrap();
        }
        net.advance(3 * SECOND).await;
        test(net, sinks).await;
    });
    run.unwrap();
}

fn with_disks(nodes: usize) -> Simulation {
    (0..nodes).fold(Simulation::new(1), |simulation, node| simulation.disk(Disk::new(node, Latency::Constant(2))))
}

/// Starts a rumor, and waits only briefly for the first peers.
async fn send(net: &Net, from: usize, method: &str, number: usize) {
    let group = net.node(from).with_deadline(Duration::from_millis(40)).group(net.group());
    drop(group.gossip().send((Note(number, Vec::new()),), &Remote::new("sink", method)).await.unwrap());
}

fn typed(net: &Net, from: usize) -> GroupActor<Note> {
    net.node(from).group(net.group()).actor("sink", "note")
}

async fn stop(net: &Net, node: usize) {
    net.stop(node);
    assert!(net.until(10 * SECOND, |net| !net.lives(node)).await);
}

async fn restart(net: &Net, node: usize, sink: &Sink) {
    net.restart(node);
    net.node(node).offer(sink.offer("sink")).await.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_that_restart_together_and_reach_no_older_member_repeat_no_rumor_and_miss_no_new_one() {
    with_sinks(Simulation::new(1), 4, async |net, sinks| {
        for number in 0..20 {
            send(&net, 3, "note", number).await;
        }
        net.advance(SECOND).await;
        net.partition([[0, 1]]);
        restart(&net, 0, &sinks[0]).await;
        restart(&net, 1, &sinks[1]).await;
        net.advance(2 * SECOND).await;
        send(&net, 3, "note", 20).await;
        net.heal();
        net.advance(MINUTE).await;
        for (node, sink) in sinks.iter().enumerate() {
            assert!(sink.has_all(21), "{:?}", sink.got());
            assert_eq!(failures(&net.node(node), "rumor", "gap").await, 0);
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_restarted_node_performs_no_older_rumor_of_a_member_that_was_cut_off() {
    with_sinks(Simulation::new(2), 3, async |net, sinks| {
        net.partition([[0]]);
        send(&net, 0, "note", 0).await;
        net.advance(3 * SECOND).await;
        restart(&net, 1, &sinks[1]).await;
        net.advance(SECOND).await;
        net.heal();
        send(&net, 0, "note", 1).await;
        net.advance(MINUTE).await;
        assert_eq!((sinks[1].got(), sinks[2].got()), (vec![1], vec![0, 1]));
    });
}

#[test]
fn a_newcomer_reports_no_gap_for_rumors_from_before_it_and_counts_only_those_that_it_has_missed() {
    let mut settings = Settings::default();
    (settings.retained_rumors, settings.retained_age) = (8, 2 * SECOND);
    with_sinks(Simulation::new(3).settings(settings), 3, async |net, sinks| {
        for (number, from) in [0, 0, 0, 1, 1, 1, 1, 1, 1].into_iter().enumerate() {
            send(&net, from, "note", number).await;
        }
        net.advance(15 * SECOND).await;
        let newcomer = Sink::default();
        restart(&net, 2, &newcomer).await;
        net.advance(30 * SECOND).await;
        let began = net.now();
        typed(&net, 0).gossip(Note(9, Vec::new())).await.unwrap();
        assert!(net.now() - began < SECOND / 10 && sinks[1].count() == 10);
        net.advance(10 * SECOND).await;
        assert_eq!((newcomer.got(), failures(&net.node(2), "rumor", "gap").await), (vec![9], 0));

        // it misses the first rumor of the other origin, which is no longer retained when the second one comes
        net.partition([[2]]);
        send(&net, 1, "note", 10).await;
        net.advance(SECOND + SECOND / 2).await;
        send(&net, 1, "note", 11).await;
        // a link would bring its requests after a short cut
        net.advance(MINUTE).await;
        net.heal();
        send(&net, 1, "note", 12).await;
        net.advance(10 * SECOND).await;
        let missed = failures(&net.node(2), "rumor", "gap").await as usize;
        assert!(missed > 0 && missed + newcomer.count() == 4, "{missed} {:?}", newcomer.got());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_enters_during_a_partition_reports_what_it_has_missed_of_the_other_side() {
    for before_the_partition in [0, 3] {
        let mut settings = Settings::default();
        settings.retained_rumors = 8;
        with_sinks(Simulation::new(3).settings(settings), 4, async |net, _| {
            let send_all = async |numbers: std::ops::Range<usize>| {
                for number in numbers {
                    typed(&net, 3).gossip(Note(number, Vec::new())).await.unwrap();
                }
                net.advance(3 * SECOND).await;
            };
            send_all(0..before_the_partition).await;
            net.partition([[0, 2]]);
            send_all(before_the_partition..20).await;
            let newcomer = Sink::default();
            restart(&net, 2, &newcomer).await;
            net.advance(3 * SECOND).await;
            send_all(20..50).await;
            net.heal();
            net.advance(MINUTE).await;
            let missed = failures(&net.node(2), "rumor", "gap").await as usize;
            assert_eq!(newcomer.got(), Vec::from_iter(42..50));
            // it lacks the first rumor of its stay, so the gap also counts the earlier ones
            assert_eq!(missed, 42 - before_the_partition);
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn rumors_that_wait_for_an_actor_are_not_overtaken_when_it_comes() {
    let count: usize = sized(330, 600);
    with_sinks(with_disks(2), 2, async |net, _| {
        let late = Sink::default();
        net.node(1).withdraw("sink").await.unwrap();
        for number in 0..count {
            if number == count * 5 / 6 {
                net.node(1).offer(late.offer("sink")).await.unwrap();
            }
            send(&net, 0, "note", number).await;
        }
        assert!(net.until(MINUTE, |_| late.count() == count).await && late.has_all(count), "{:?}", late.got());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rumor_that_waited_at_a_crash_is_performed_before_later_ones() {
    with_sinks(with_disks(2), 2, async |net, sinks| {
        net.restart(1);
        net.advance(SECOND).await;
        send(&net, 0, "note", 0).await;
        // this rumor is for another service, so it is performed and stored as seen
        drop(net.gossip(0, ("sid",), &Remote::new("status", "get")).await.unwrap());
        net.advance(SECOND).await;
        restart(&net, 1, &sinks[1]).await;
        send(&net, 0, "note", 1).await;
        net.advance(MINUTE).await;
        assert_eq!((sinks[1].got(), failures(&net.node(1), "rumor", "gap").await), (vec![0, 1], 0));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_that_all_stop_with_a_backlog_perform_it_in_order_after_their_restart() {
    for is_bundled in [false, true] {
        with_sinks(with_disks(2), 2, async |net, sinks| {
            for sink in &sinks {
                sink.pause(500);
            }
            if is_bundled {
                let all = typed(&net, 0);
                join_all((0..60).map(|number| all.gossip(Note(number, Vec::new())))).await;
            } else {
                join_all((0..60).map(|number| send(&net, 0, "note", number))).await;
            }
            // the second stop comes while the rumors from the file wait
            for pause in [500, 0] {
                net.advance(SECOND).await;
                join_all([stop(&net, 0), stop(&net, 1)]).await;
                assert!(sinks.iter().all(|sink| sink.count() < 60));
                // longer than rumors are retained
                net.advance(20 * MINUTE).await;
                for (node, sink) in sinks.iter().enumerate() {
                    sink.pause(pause);
                    restart(&net, node, sink).await;
                    assert_eq!(net.skipped(node), 0);
                }
            }
            net.advance(sized(20 * SECOND, MINUTE)).await;
            for sink in &sinks {
                assert!(sink.has_all(60), "{:?}", sink.got());
            }
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_stops_while_it_is_cut_off_spreads_its_rumors_after_its_restart() {
    with_sinks(with_disks(1), 3, async |net, sinks| {
        net.partition([[0]]);
        send(&net, 0, "note", 0).await;
        for _ in 0..2 {
            stop(&net, 0).await;
            restart(&net, 0, &sinks[0]).await;
        }
        net.heal();
        net.advance(MINUTE).await;
        for sink in &sinks {
            assert_eq!(sink.got(), [0]);
        }
    });
}

#[test]
fn a_drain_waits_until_another_member_has_the_rumors_of_the_node() {
    with_sinks(Simulation::new(4), 3, async |net, sinks| {
        net.partition([[0]]);
        send(&net, 0, "note", 0).await;
        net.node(0).begin_drain().await.unwrap();
        net.advance(2 * SECOND).await;
        let waits = format!("{:?}", net.node(0).waits_for());
        assert!(waits.contains("to take the rumors"), "{waits}");
        net.heal();
        assert!(net.until(5 * SECOND, |_| sinks.iter().all(|sink| sink.has_all(1))).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_the_origin_cannot_reach_slows_no_rumor() {
    let count = sized(40, 100);
    with_sinks(Simulation::new(5), 5, async |net, sinks| {
        net.cut(0, 1);
        net.cut(1, 0);
        let (remote, mut slow, mut first_peers) = (Remote::new("sink", "note"), 0, std::collections::BTreeSet::new());
        for number in 0..count {
            let began = net.now();
            let replies = net.gossip(0, (Note(number, Vec::new()),), &remote).await.unwrap();
            slow += usize::from(net.now() - began > SECOND / 10);
            first_peers.insert(Vec::from_iter(replies.values.into_keys()));
            net.advance(SECOND / 10).await;
        }
        assert!(slow <= 1, "only the first timeout is waited for, and not {slow}");
        assert!(first_peers.len() >= 3, "the peers are drawn afresh");
        assert!(net.until(MINUTE, |_| sinks.iter().all(|sink| sink.has_all(count))).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rumor_that_has_waited_in_a_socket_is_not_new_to_a_node_that_has_restarted_since() {
    with_sinks(Simulation::new(6), 3, async |net, sinks| {
        send(&net, 0, "note", 0).await;
        net.advance(SECOND).await;
        net.pause(2);
        send(&net, 0, "note", 1).await;
        net.advance(SECOND).await;
        net.crash(0);
        restart(&net, 1, &sinks[1]).await;
        net.advance(2 * SECOND).await;
        net.resume(2);
        net.advance(MINUTE).await;
        assert_eq!((sinks[1].got(), sinks[2].got()), (vec![0, 1], vec![0, 1]));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_first_push_of_a_peer_does_not_look_young_after_a_long_pause() {
    let repeats = |seed: &u64| {
        let cluster = Simulation::realistic(*seed).nodes(8).seeds([0]).latency(Latency::Constant(2));
        let run = cluster.run(async |net| {
            net.advance(10 * SECOND).await;
            net.restart(7);
            net.advance(SECOND / 5).await;
            // these calls open links, and state no clock
            for origin in 0..6 {
                net.node(origin).comm().send(("sid",), &Remote::new("status", "get").on(net.addr(7))).await.unwrap();
            }
            net.pause(7);
            for origin in 0..6 {
                net.tell(origin, &format!("from {origin}"));
            }
            net.advance(2 * SECOND).await;
            // node 6 enters the group, and then gets the rumors only through node 7
            net.restart(6);
            let before = net.heard(6).len();
            net.advance(SECOND / 20).await;
            for origin in 0..6 {
                net.cut(origin, 6);
                net.cut(6, origin);
            }
            net.advance(18 * SECOND).await;
            net.resume(7);
            net.advance(5 * SECOND).await;
            net.heal();
            net.advance(MINUTE).await;
            assert_eq!(net.heard(7).len(), 6, "seed {seed}");
            net.heard(6).len() > before
        });
        run.unwrap()
    };
    assert_eq!(Vec::from_iter((0..sized(1, 10)).filter(repeats)), [0; 0]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_pulled_rumor_does_not_look_young_after_a_long_pause() {
    let repeats = |seed: &u64| {
        let cluster = Simulation::realistic(*seed).nodes(3).seeds([0]).latency(Latency::Constant(2)).traced();
        let run = cluster.run(async |net| {
            net.advance(10 * SECOND).await;
            net.tell(0, "old");
            net.advance(SECOND).await;
            let traced = net.trace().len();
            net.restart(2);
            let is_pull = |line: &str| line.contains(" 2>") && line.contains("gossip.pull");
            while !net.trace()[traced..].lines().any(is_pull) {
                assert!(net.now() < MINUTE, "node 2 pulls nothing");
                net.advance(SECOND / 1_000).await;
            }
            net.pause(2);
            net.advance(SECOND).await;
            // node 1 enters the group, and then gets the rumor only through node 2
            net.restart(1);
            let before = net.heard(1).len();
            net.advance(SECOND / 20).await;
            net.cut(0, 1);
            net.cut(1, 0);
            net.advance(18 * SECOND).await;
            net.resume(2);
            net.advance(MINUTE).await;
            net.heard(1).len() > before
        });
        run.unwrap()
    };
    assert_eq!(Vec::from_iter((0..sized(1, 10)).filter(repeats)), [0; 0]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_is_paused_soon_after_its_restart_repeats_no_rumor_and_misses_no_new_one() {
    let repeats = |moment: &u64| {
        let cluster = Simulation::realistic(*moment).nodes(3).seeds([0]).latency(Latency::Constant(5));
        let run = cluster.run(async |net| {
            net.advance(10 * SECOND).await;
            net.tell(0, "older");
            net.advance(2 * SECOND).await;
            net.crash(2);
            net.tell(1, "old");
            net.advance(SECOND / 5).await;
            net.restart(2);
            let before = net.heard(2).len();
            net.advance(Duration::from_millis(*moment)).await;
            net.pause(2);
            net.advance(18 * SECOND).await;
            net.resume(2);
            net.advance(10 * SECOND).await;
            net.tell(0, "new");
            net.advance(5 * SECOND).await;
            Vec::from_iter(net.heard(2)[before..].iter().map(|heard| heard.message.to_string()))
        });
        run.unwrap() != ["new"]
    };
    let moments = (0..160).step_by(4).chain((160..700).step_by(15));
    assert_eq!(Vec::from_iter(moments.filter(repeats)), [0; 0]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn an_origin_of_many_rumors_does_not_wait_for_a_member_behind_a_cut_link() {
    let mut settings = Settings::default();
    settings.retained_rumors = 32;
    with_sinks(Simulation::new(7).settings(settings), 4, async |net, sinks| {
        net.cut(0, 1);
        net.cut(1, 0);
        send(&net, 0, "note", 0).await;
        net.advance(15 * SECOND).await;
        let (all, began) = (typed(&net, 0), net.now());
        for number in 1..100 {
            all.gossip(Note(number, Vec::new())).await.unwrap();
            net.advance(SECOND / 50).await;
        }
        assert!(net.now() - began < 5 * SECOND, "{:?}", net.now() - began);
        assert!(net.until(MINUTE, |_| sinks.iter().all(|sink| sink.has_all(100))).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_reports_the_rumors_that_no_member_is_left_to_take() {
    with_sinks(Simulation::new(8), 3, async |net, _| {
        send(&net, 1, "note", 0).await;
        net.partition([[0]]);
        net.advance(MINUTE).await;
        send(&net, 0, "note", 1).await;
        let node = net.node(0);
        node.begin_drain().await.unwrap();
        net.advance(10 * SECOND).await;
        let left = format!("{:?}", node.not_handed_over());
        assert!(left.contains("the last rumors"), "{left}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_new_process_does_not_perform_the_pushes_that_waited_for_its_host() {
    let scenario: chinwag_simulation::scenario::Scenario = serde_json::from_str(
        r#"{"seed": 40734, "nodes": 3, "overlay": "clique", "latency": "uniform:1..5", "realistic": true, "seeds": [0, 1, 2], "watch": 1000,
            "events": [{"at": 0, "do": "client", "node": 0, "what": "gossip", "every": 100},
                {"at": 4661, "do": "client", "node": 0, "what": "stream", "every": 352, "lasts": 3000},
                {"at": 5000, "do": "vanish", "node": 1}, {"at": 6500, "do": "restart", "node": 1}]}"#,
    )
    .unwrap();
    assert_eq!(scenario.run(false).unwrap().violations, []);
}

#[test]
fn a_drain_reports_a_rumor_that_no_member_has_although_members_have_taken_earlier_ones() {
    with_sinks(Simulation::new(8), 3, async |net, _| {
        send(&net, 2, "note", 0).await;
        net.crash(0);
        net.crash(1);
        send(&net, 2, "note", 1).await;
        let node = net.node(2);
        node.begin_drain().await.unwrap();
        net.advance(10 * SECOND).await;
        let left = format!("{:?}", node.not_handed_over());
        assert!(left.contains("rumors that this node has sent"), "{left}");
    });
}

#[test]
fn rumors_that_an_actor_has_refused_are_performed_after_a_restart() {
    with_sinks(with_disks(2), 2, async |net, sinks| {
        sinks[1].pause(20);
        let all = typed(&net, 0);
        for number in 0..200 {
            all.spread(Note(number, Vec::new())).await.unwrap();
        }
        net.advance(SECOND).await;
        net.node(1).withdraw("sink").await.unwrap();
        net.advance(10 * SECOND).await;
        assert!(sinks[1].count() < 200, "some rumors wait for the actor");
        stop(&net, 1).await;
        restart(&net, 1, &sinks[1]).await;
        assert!(net.until(MINUTE, |_| sinks[1].has_all(200)).await, "{:?}", sinks[1].got());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn rumors_wait_in_order_while_a_program_refuses_them() {
    with_sinks(with_disks(2), 2, async |net, _| {
        let is_up = Arc::new(AtomicBool::new(false));
        let got = Arc::new(Mutex::new(Vec::new()));
        let program = || {
            let (is_up, got) = (is_up.clone(), got.clone());
            let perform = move |incoming: Incoming| {
                let is_taken = is_up.load(Ordering::SeqCst);
                got.lock().unwrap().extend(is_taken.then(|| incoming.message.as_f64().unwrap() as usize));
                std::future::ready(if is_taken { Ok(Value::Null) } else { Err(incoming.refuse("it is down")) })
            };
            AnyOffer::from_fn("diary", ["add"], perform).of_program()
        };
        let send = async |numbers: std::ops::Range<usize>| {
            for number in numbers {
                let group = net.node(0).group(net.group());
                drop(group.gossip().send((number,), &Remote::new("diary", "add")).await.unwrap());
            }
        };
        let has = |expected: Vec<usize>| *got.lock().unwrap() == expected;
        net.node(1).offer(program()).await.unwrap();
        send(0..10).await;
        net.advance(2 * MINUTE).await;
        is_up.store(true, Ordering::SeqCst);
        assert!(net.until(2 * SECOND, |_| has((0..10).collect())).await, "{got:?}");

        // a stop saves them
        is_up.store(false, Ordering::SeqCst);
        send(10..20).await;
        stop(&net, 1).await;
        is_up.store(true, Ordering::SeqCst);
        net.restart(1);
        net.node(1).offer(program()).await.unwrap();
        assert!(net.until(10 * SECOND, |_| has((0..20).collect())).await, "{got:?}");

        // all wait at the same time for as long as they are retained, and are then a gap
        is_up.store(false, Ordering::SeqCst);
        send(20..30).await;
        net.advance(Settings::default().retained_age - 5 * SECOND).await;
        assert_eq!(failures(&net.node(1), "rumor", "gap").await, 0);
        net.advance(20 * SECOND).await;
        assert_eq!(failures(&net.node(1), "rumor", "gap").await, 10);
        is_up.store(true, Ordering::SeqCst);
        send(30..31).await;
        assert!(net.until(SECOND, |_| has((0..20).chain([30]).collect())).await, "{got:?}");
    });
}

#[test]
fn a_crash_makes_a_gap_of_the_rumor_that_ran_and_loses_none_that_waited_for_an_actor() {
    with_sinks(with_disks(2), 2, async |net, sinks| {
        let absent = Sink::default();
        net.node(1).offer(absent.offer("absent")).await.unwrap();
        net.advance(SECOND).await;
        net.node(1).withdraw("absent").await.unwrap();
        sinks[1].pause(30_000);
        send(&net, 0, "note", 0).await;
        for number in 0..10 {
            let group = net.node(0).group(net.group());
            drop(group.gossip().send((Note(number, Vec::new()),), &Remote::new("absent", "note")).await.unwrap());
        }
        net.crash(1);
        let next = Sink::default();
        restart(&net, 1, &next).await;
        let mut events = net.node(1).events().await.unwrap();
        let gap = loop {
            if let Event::Gap { service, missed, .. } = events.next().await.unwrap() {
                break (service.to_string(), missed);
            }
        };
        assert_eq!(gap, ("sink".to_owned(), 1));
        net.advance(2 * MINUTE).await;
        net.node(1).offer(absent.offer("absent")).await.unwrap();
        assert!(net.until(SECOND, |_| absent.has_all(10)).await, "{:?}", absent.got());
        assert_eq!((next.count(), failures(&net.node(1), "rumor", "gap").await), (0, 1));
    });
}

#[test]
fn a_rumor_for_a_method_that_a_present_actor_lacks_is_missing_at_once() {
    with_sinks(Simulation::new(1), 2, async |net, sinks| {
        send(&net, 0, "unknown", 0).await;
        send(&net, 0, "note", 0).await;
        assert_eq!((failures(&net.node(1), "rumor", "missing").await, sinks[1].count()), (1, 1));
    });
}

#[test]
fn a_crash_loses_only_the_rumor_that_a_slow_program_was_running() {
    with_sinks(with_disks(2), 2, async |net, _| {
        let got = Arc::new(Mutex::new(Vec::new()));
        let program = |takes: Duration| {
            let got = got.clone();
            let perform = move |incoming: Incoming| {
                got.lock().unwrap().push(incoming.message.as_f64().unwrap() as usize);
                async move {
                    tokio::time::sleep(takes).await;
                    Ok(Value::Null)
                }
            };
            AnyOffer::from_fn("diary", ["add"], perform).of_program()
        };
        net.node(1).offer(program(30 * SECOND)).await.unwrap();
        let group = net.node(0).with_deadline(Duration::from_millis(40)).group(net.group());
        for number in 0..10 {
            drop(group.gossip().send((number,), &Remote::new("diary", "add")).await.unwrap());
        }
        net.crash(1);
        net.restart(1);
        net.node(1).offer(program(Duration::ZERO)).await.unwrap();
        assert!(net.until(10 * SECOND, |_| got.lock().unwrap().iter().copied().eq(0..10)).await, "{got:?}");
        assert_eq!(failures(&net.node(1), "rumor", "gap").await, 1);
    });
}

#[test]
fn rumors_that_wait_when_a_stay_ends_outlast_a_crash() {
    with_sinks(with_disks(2), 2, async |net, _| {
        net.node(1).withdraw("sink").await.unwrap();
        for number in 0..3 {
            send(&net, 0, "note", number).await;
        }
        let groups = net.node(0).group(net.group());
        drop(groups.groups().rem(net.group(), &net.addr(1).sid().to_string()).await.unwrap());
        drop(groups.groups().add(net.group(), net.addr(1)).await.unwrap());
        net.advance(SECOND).await;
        net.crash(1);
        let next = Sink::default();
        restart(&net, 1, &next).await;
        assert!(net.until(10 * SECOND, |_| next.has_all(3)).await, "{:?}", next.got());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_is_removed_and_added_while_it_is_away_runs_no_rumor_from_between() {
    for is_restarted in [true, false] {
        with_sinks(with_disks(3), 3, async |net, mut sinks| {
            send(&net, 0, "note", 0).await;
            net.advance(SECOND).await;
            net.partition([[2]]);
            net.advance(20 * SECOND).await;
            let group = net.node(0).group(net.group());
            let groups = group.groups();
            drop(groups.rem(net.group(), &net.addr(2).sid().to_string()).await.unwrap());
            send(&net, 0, "note", 1).await;
            send(&net, 1, "note", 2).await;
            // the call does not reach the member
            let _ = groups.add(net.group(), net.addr(2)).await;
            send(&net, 0, "note", 3).await;
            if is_restarted {
                net.crash(2);
                net.heal();
                restart(&net, 2, &sinks[2]).await;
            }
            net.heal();
            send(&net, 1, "note", 4).await;
            net.advance(MINUTE).await;
            let mut got = sinks.remove(2).got();
            got.sort_unstable();
            assert_eq!((got, failures(&net.node(2), "rumor", "gap").await), (vec![0, 3, 4], 0), "{is_restarted}");
        });
    }
}

#[test]
fn members_report_the_rumors_of_a_sender_outside_that_was_cut_off_until_they_expired() {
    let mut settings = Settings::default();
    settings.retained_age = 5 * SECOND;
    with_sinks(Simulation::new(1).settings(settings), 3, async |net, sinks| {
        command(&net, 2, "put", set(&net, &[0, 1])).await;
        net.partition([[2]]);
        let crew = net.node(2).with_deadline(Duration::from_millis(40)).group(CREW);
        drop(crew.gossip().send((Note(0, Vec::new()),), &Remote::new("sink", "note")).await.unwrap());
        net.advance(MINUTE).await;
        net.heal();
        net.advance(2 * MINUTE).await;
        for member in [0, 1] {
            assert_eq!((sinks[member].count(), failures(&net.node(member), "rumor", "gap").await), (0, 1));
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_declares_its_group_again_runs_the_rumors_since_the_put_that_it_has_missed() {
    for down_millis in [0, 700, 1_400, 2_100, 6_000] {
        let simulation = with_disks(3).seeds([0]);
        with_sinks(simulation, 3, async |net, sinks| {
            let change = async |method: &str, argument: Value| {
                let arguments = vec![method.into(), net.group().into(), argument];
                drop(net.node(0).call(Gid::all(), "groups", "change", arguments).await.unwrap());
            };
            net.crash(2);
            change("del", Value::Null).await;
            change("put", set(&net, &[0, 1, 2])).await;
            send(&net, 0, "note", 0).await;
            send(&net, 1, "note", 1).await;
            net.advance(Duration::from_millis(down_millis)).await;
            restart(&net, 2, &sinks[2]).await;
            net.advance(MINUTE).await;
            assert_eq!(sinks[2].count(), 2, "after {down_millis} ms");
        });
    }
}
