//! Zones: a rumor enters each zone once, a replicated write survives the loss of a zone, and `any` prefers the caller's zone.

use std::time::Duration;

use chinwag::{GroupActor, Phase};
use chinwag_protocol::fanout::Fanout;
use chinwag_simulation::{GROUP, Latency, Net, Simulation, Zones, spread::Spread};
use futures_util::future::join_all;

use crate::{
    distance::with_sinks,
    partitions::holds,
    sink::{Note, Sink, metrics},
    support::form::sized,
};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// The way from one zone to another.
const WAY: Duration = Duration::from_millis(40);

fn zones(count: usize) -> Zones {
    Zones::new(count, Latency::Constant(WAY.as_millis() as u32))
}

fn in_zones(count: usize) -> Simulation {
    Simulation::realistic(1).zones(zones(count))
}

fn sinks(net: &Net, from: usize) -> GroupActor<Note> {
    net.node(from).group(GROUP).actor("sink", "note")
}

/// Returns how many messages the nodes outside the first zone have got.
fn far(net: &Net, sinks: &[Sink]) -> usize {
    sinks.iter().enumerate().filter(|(node, _)| net.zone(*node) != Some(0)).map(|(_, sink)| sink.count()).sum()
}

#[test]
fn a_rumor_enters_each_zone_once_among_any_number_of_nodes() {
    let large = sized(60, 1_000);
    // also with more zones than the fan-out, with zones of one member, and with members that state none
    for (nodes, count, fanout, stated) in
        [(30, 3, "log", None), (large, 5, "log", None), (40, 8, "2", None), (7, 6, "3", None), (30, 3, "log", Some(2))]
    {
        let mut spread = Spread::new(nodes);
        (spread.zones, spread.fanout) = (Some(zones(count)), fanout.parse::<Fanout>().unwrap());
        spread.zones.as_mut().unwrap().stated = stated;
        for run in (0..sized(1, 6)).map(|run| spread.run(run, false).unwrap()) {
            assert_eq!((run.crossings, run.payloads), (count as u64 - 1, nodes as u64 - 1), "{nodes} in {count}");
            assert!(spread.fanout.count(nodes) < count || run.convergence.unwrap() <= WAY * 3 / 2, "{run:?}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn realistic_nodes_learn_the_zones_and_count_the_bytes_between_them() {
    let size: u64 = sized(40_000, 100_000);
    for nodes in [9, 15] {
        with_sinks(in_zones(3), nodes, async |net, all| {
            let members = net.node(1).members().await.unwrap();
            let in_z2 = members.iter().filter(|member| member.zone == "z2".parse().ok());
            assert_eq!(in_z2.count(), nodes / 3);
            let before = net.counts();
            let rumors = sized(3, nodes);
            for number in 0..rumors {
                sinks(net, number).gossip(Note(number, vec![7; size as usize])).await.unwrap();
                assert!(net.until(WAY * 3 / 2, |_| all.iter().all(|sink| sink.count() > number)).await);
                net.advance(SECOND).await;
            }
            let sent = net.counts().since(before);
            assert_eq!(sent.crossings, 2 * rumors as u64);
            assert!(sent.crossing_bytes < size * 5 / 2 * rumors as u64, "{sent:?}");
            let bytes = metrics(&net.node(0)).await.zone_bytes;
            assert!(bytes.keys().any(|zone| zone == "z0") && (size..2 * size).contains(&bytes["z1"].sent), "{bytes:?}");
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rolling_restart_sends_few_more_copies_between_zones() {
    with_sinks(in_zones(3), sized(6, 30), async |net, _| {
        let before = net.counts();
        let rumors = sized(20, 40);
        let telling = async {
            for number in 0..rumors {
                net.tell(0, &format!("{number:10000}"));
                net.advance(SECOND / 6).await;
            }
        };
        assert!(
            futures_util::join!(net.roll(net.len() - sized(2, 4)..net.len(), Duration::ZERO, Duration::ZERO), telling)
                .0
        );
        net.advance(5 * SECOND).await;
        let crossings = net.counts().since(before).crossings;
        assert!(crossings <= 6 * rumors, "{crossings} crossings of {rumors} rumors");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_fetches_values_from_its_own_zone() {
    with_sinks(in_zones(3), 6, async |net, _| {
        net.stop(5);
        assert!(net.until_ended(5, MINUTE).await);
        let map = |node: usize| net.node(node).group(GROUP).map::<u32, String>("large");
        let keys: u32 = sized(3, 10);
        for key in 0..keys {
            map(0).set(key, "x".repeat(100_000)).await.unwrap();
        }
        net.advance(5 * SECOND).await;
        let before = net.counts();
        net.restart(5);
        assert!(net.until(MINUTE, |net| net.node(5).phase() == Phase::Ready).await);
        net.advance(5 * SECOND).await;
        assert_eq!(map(5).entries().unwrap().len(), keys as usize);
        assert!(
            net.counts().since(before).crossing_bytes < 30_000 * u64::from(keys),
            "{:?}",
            net.counts().since(before)
        );
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_replicated_write_waits_for_another_zone_while_the_view_has_one() {
    with_sinks(in_zones(2), 4, async |net, _| {
        let map = |node: usize| net.node(node).group(GROUP).map::<String, u32>("map");
        let began = net.now();
        map(0).set("1", 1).await.unwrap();
        assert!(net.now() - began < WAY);
        map(0).replicated().set("2", 2).await.unwrap();
        assert!([1, 3].into_iter().any(|node| map(node).get("2").unwrap() == Some(2)));

        for node in [1, 3] {
            net.pause(node);
        }
        let hurried = net.node(0).with_deadline(SECOND).group(GROUP).map::<String, u32>("map");
        let why = hurried.replicated().set("3", 3).await.unwrap_err();
        assert!(why.message.contains("another zone"), "{why}");

        // the zone is lost
        for node in [1, 3] {
            net.vanish(node);
        }
        net.advance(sized(MINUTE / 2, MINUTE)).await;
        map(0).replicated().set("4", 4).await.unwrap();
        assert_eq!(map(2).get("4").unwrap(), Some(4));
    });
}

#[test]
fn calls_for_any_member_stay_in_their_zone_until_it_drains_or_is_silent() {
    with_sinks(in_zones(3), 6, async |net, all| {
        // the caller offers nothing itself, so that node 3 is the only near member
        net.node(0).withdraw("sink").await.unwrap();
        let any = sinks(net, 0).any().with_deadline(SECOND);
        for number in 0..50 {
            any.send(Note(number, Vec::new())).await.unwrap();
            any.do_send(Note(number, Vec::new())).unwrap();
        }
        net.advance(SECOND).await;
        assert_eq!((all[3].count(), far(net, all)), (100, 0));

        net.pause(3);
        any.send(Note(0, Vec::new())).await.unwrap_err();
        any.send(Note(0, Vec::new())).await.unwrap();
        assert_eq!(far(net, all), 1);
        net.resume(3);
        net.advance(10 * SECOND).await;
        any.send(Note(0, Vec::new())).await.unwrap();
        assert_eq!(far(net, all), 1);

        net.drain(3);
        let began = net.now();
        while far(net, all) < 10 {
            any.send(Note(0, Vec::new())).await.unwrap();
            assert!(net.now() - began < 2 * SECOND);
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn calls_for_any_member_leave_a_near_one_that_is_slow_and_return_when_it_has_recovered() {
    with_sinks(in_zones(3), 6, async |net, all| {
        net.node(0).withdraw("sink").await.unwrap();
        let any = sinks(net, 0).any();
        let near_calls = async |calls| {
            let before = all[3].count();
            for number in 0..calls {
                any.send(Note(number, Vec::new())).await.unwrap();
            }
            all[3].count() - before
        };
        all[3].pause(1_000);
        // without zones, it would get a fifth
        let slow = near_calls(200).await;
        all[3].pause(0);
        near_calls(300).await;
        assert!(slow <= 20 && near_calls(100).await == 100, "{slow}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn one_way_messages_for_any_member_leave_a_near_one_that_is_silent() {
    with_sinks(in_zones(3), 6, async |net, all| {
        net.node(0).withdraw("sink").await.unwrap();
        let any = sinks(net, 0).any();
        any.send(Note(0, Vec::new())).await.unwrap();
        net.pause(3);
        let began = net.now();
        while far(net, all) < 100 {
            any.tell(Note(0, vec![0; 10_000])).await.unwrap();
            net.advance(SECOND / 100).await;
            assert!(net.now() - began < 3 * SECOND, "{} have gone far", far(net, all));
        }
    });
}

/// Cuts the links between the first two of three zones.
fn cut_two_zones(net: &Net) {
    for (one, other) in (0..net.len()).flat_map(|one| (0..net.len()).map(move |other| (one, other))) {
        if (net.zone(one), net.zone(other)) == (Some(0), Some(1)) {
            net.cut(one, other);
            net.cut(other, one);
        }
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_zone_that_is_cut_off_gets_rumors_through_the_third_one() {
    let messages: usize = sized(1_500, 20_000);
    let mut settings = chinwag::Settings::default();
    settings.retained_rumors = sized(8, 32);
    with_sinks(in_zones(3).settings(settings), sized(6, 12), async |net, all| {
        let stream = async |first: usize| {
            let (sinks, began) = (sinks(net, 0), net.now());
            for number in first..first + messages {
                sinks.spread(Note(number, vec![0; 100])).await.unwrap();
            }
            assert!(net.until(MINUTE, |_| all.iter().all(|sink| sink.has_all(first + messages))).await);
            net.now() - began
        };
        let healthy = stream(0).await;
        cut_two_zones(net);
        stream(messages).await;
        let cut = stream(2 * messages).await;
        assert!(cut <= 2 * healthy, "{cut:?} through the third zone, and {healthy:?} directly");
        for message in (0..sized(2, 10)).map(|number| number.to_string()) {
            net.advance(2 * SECOND).await;
            net.tell(0, &message);
            assert!(net.until_all_heard(&message, 3 * WAY).await, "rumor {message}");
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn slow_handlers_of_all_zones_share_the_work_of_one_zones_callers() {
    let throughput = |stated, is_one_way: bool| {
        let (mut zones, mut done) = (zones(3), 0);
        zones.stated = stated;
        with_sinks(Simulation::realistic(1).zones(zones), 6, async |net, all| {
            for sink in all {
                sink.pause(50);
            }
            let any = sinks(net, 0).any();
            let end = net.now() + 15 * SECOND;
            let caller = async |_| {
                while net.now() < end {
                    if is_one_way {
                        any.tell(Note(0, Vec::new())).await.unwrap();
                        net.advance(SECOND / 5).await;
                    } else {
                        any.send(Note(0, Vec::new())).await.unwrap();
                    }
                }
            };
            join_all((0..24).map(caller)).await;
            done = all.iter().map(Sink::count).sum::<usize>();
        });
        done
    };
    for is_one_way in [false, true] {
        let [with, without] = [None, Some(0)].map(|stated| throughput(stated, is_one_way));
        assert!(10 * with >= 8 * without, "{with} with zones, and {without} without; one-way: {is_one_way}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_lost_zone_returns_and_a_node_restarts_in_another() {
    holds(
        r#"{"seed": 1, "nodes": 6, "latency": "constant:1", "zones": {"count": 3, "latency": "constant:40"}, "realistic": true,
        "watch": 1000, "seeds": [0, 1], "events": [
            {"at": 0, "do": "partition", "sides": [[1, 4]]}, {"at": 100, "do": "tell", "node": 0}, {"at": 15000, "do": "tell", "node": 1},
            {"at": 16000, "do": "move", "node": 5, "zone": 0}, {"at": 16000, "do": "restart", "node": 5},
            {"at": 16010, "do": "tell", "node": 3, "bytes": 50000}, {"at": 20000, "do": "heal"}]}"#,
    );
}
