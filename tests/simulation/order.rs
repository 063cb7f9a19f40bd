//! Typed messages and rumors keep their order, make their senders wait, and report what is lost.

use std::time::Duration;

use chinwag::{GroupActor, RemoteRecipient, Settings, membership::Event};
use chinwag_simulation::{Disk, Latency, Net, Simulation, Skew};
use futures_util::future::join_all;

use crate::sink::{Note, Sink, failures, metrics};
use crate::support::form::sized;

const MINUTE: Duration = Duration::from_mins(1);

/// Runs a test on nodes with links that all offer the actor `sink`.
fn with_sinks(simulation: Simulation, nodes: usize, test: impl AsyncFnOnce(Net, Vec<Sink>)) {
    let sinks: Vec<Sink> = (0..nodes).map(|_| Sink::default()).collect();
    let simulation = simulation.nodes(nodes).with_membership().bandwidth(10_000_000);
    let run = simulation.run(async |net| {
        for (index, sink) in sinks.iter().enumerate() {
            net.node(index).offer(sink.offer("sink")).await.unwrap();
        }
        net.advance(Duration::from_secs(3)).await;
        test(net, sinks).await;
    });
    run.unwrap();
}

fn retaining(rumors: usize) -> Simulation {
    let mut settings = Settings::default();
    settings.retained_rumors = rumors;
    Simulation::realistic(1).settings(settings)
}

fn sink(net: &Net, on: usize) -> RemoteRecipient<Note> {
    net.node(0).recipient(&net.addr(on), "sink", "note")
}

fn all(net: &Net) -> GroupActor<Note> {
    net.node(0).group(net.group()).actor("sink", "note")
}

#[test]
fn messages_of_any_size_and_kind_enter_the_mailbox_in_order() {
    with_sinks(Simulation::new(1).latency(Latency::Uniform(1, 20)).loss(0.05), 2, async |net, sinks| {
        for (on, receiver) in sinks.iter().enumerate() {
            let (sink, mut results) = (sink(&net, on).with_deadline(MINUTE), Vec::new());
            for number in 0..200 {
                match number % 10 {
                    0..6 => sink.do_send(Note::of_any_size(number)).unwrap(),
                    _ => results.push(sink.send(Note::of_any_size(number))),
                }
            }
            assert!(join_all(results.into_iter().rev()).await.iter().all(Result::is_ok));
            assert!(receiver.has_all(200), "{:?}", receiver.got());
        }
    });
}

#[test]
fn links_that_break_neither_lose_nor_repeat_one_way_messages() {
    with_sinks(Simulation::realistic(2), 2, async |net, sinks| {
        (0..300).for_each(|number| sink(&net, 1).do_send(Note::of_any_size(number)).unwrap());
        for pause in 0..40 {
            net.advance(Duration::from_millis(pause * 7 % 60)).await;
            net.break_links(pause as usize % 2);
        }
        assert!(net.until(MINUTE, |_| sinks[1].count() >= 300).await && sinks[1].has_all(300), "{:?}", sinks[1].got());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_slow_actor_makes_its_sender_wait_and_delays_no_other_actor() {
    with_sinks(Simulation::realistic(3), 2, async |net, sinks| {
        let quick = Sink::default();
        net.node(1).offer(quick.offer("quick")).await.unwrap();
        sinks[1].pause(10);
        let (slow, quick) = (sink(&net, 1), net.node(0).recipient::<Note>(&net.addr(1), "quick", "note"));
        let count = sized(850, 1_500);
        for number in 0..count {
            slow.tell(Note(number, vec![0; 50_000])).await.unwrap();
            assert!(
                number.saturating_sub(sinks[1].count()) < 800,
                "{number} are sent, and {} have run",
                sinks[1].count()
            );
        }
        let began = net.now();
        quick.do_send(Note(0, Vec::new())).unwrap();
        quick.send(Note(1, Vec::new())).await.unwrap();
        assert!(net.now() - began < Duration::from_millis(100) && sinks[1].count() < count);
        assert!(net.until(MINUTE, |_| sinks[1].count() == count).await && sinks[1].has_all(count));
    });
}

#[test]
fn one_way_messages_for_a_node_that_has_died_are_counted() {
    with_sinks(Simulation::realistic(4), 2, async |net, _| {
        net.crash(1);
        (0..600).for_each(|number| sink(&net, 1).do_send(Note(number, Vec::new())).unwrap());
        net.advance(Duration::from_secs(1)).await;
        assert_eq!(failures(&net.node(0), "message", "refused").await, 600);
    });
}

#[test]
fn rumors_keep_their_order_under_loss_and_after_a_restart() {
    let count: usize = sized(120, 200);
    let simulation = Simulation::realistic(5).latency(Latency::Uniform(1, 20)).disk(Disk::new(3, Latency::Constant(2)));
    with_sinks(simulation, sized(4, 8), async |net, sinks| {
        net.set_loss(0.1).unwrap();
        let (all, mut sending) = (all(&net), Vec::new());
        for number in 0..count {
            match number {
                _ if number == count * 3 / 10 => net.stop(3),
                _ if number == count * 8 / 10 => {
                    net.restart(3);
                    net.node(3).offer(sinks[3].offer("sink")).await.unwrap();
                }
                _ => {}
            }
            let all = all.clone();
            sending.push(tokio::task::spawn_local(async move {
                all.gossip(Note(number, vec![0; number * 10])).await.unwrap()
            }));
            net.advance(Duration::from_millis(20)).await;
        }
        assert!(join_all(sending).await.iter().all(Result::is_ok));
        assert!(net.until(MINUTE, |_| sinks.iter().all(|sink| sink.count() >= count)).await);
        for sink in &sinks {
            assert!(sink.has_all(count), "{:?}", sink.got());
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn rumors_under_load_travel_together_and_each_payload_arrives_about_once() {
    let rounds: usize = sized(20, 40);
    for nodes in [5, 20] {
        with_sinks(Simulation::realistic(6), nodes, async |net, sinks| {
            let (all, before) = (all(&net), net.counts().requests);
            for round in 0..rounds {
                join_all((0..64).map(|index| all.gossip(Note(64 * round + index, vec![0; 100])))).await;
            }
            assert!(net.until(MINUTE, |_| sinks.iter().all(|sink| sink.count() == 64 * rounds)).await);
            let (requests, mut copies) = (net.counts().requests - before, 0);
            for node in 1..nodes {
                let traffic = metrics(&net.node(node)).await.gossip;
                copies += traffic.received + traffic.repeated + traffic.pulled;
            }
            let deliveries = 64 * rounds as u64 * (nodes as u64 - 1);
            assert!(
                copies * 10 <= deliveries * 13 && requests * 5 <= deliveries,
                "{nodes}: {copies} copies, {requests} requests"
            );
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_stream_takes_one_round_trip_for_each_bundle_and_few_requests() {
    const ROUNDS: usize = 60;
    for nodes in [10, 30] {
        with_sinks(Simulation::new(8).latency(Latency::Constant(2)), nodes, async |net, sinks| {
            let (all, began, before) = (all(&net), net.now(), net.counts().requests);
            for round in 0..ROUNDS {
                join_all((0..16).map(|index| all.gossip(Note(16 * round + index, vec![0; 100])))).await;
            }
            let took = net.now() - began;
            assert!(took < Duration::from_millis(6) * ROUNDS as u32, "{took:?} with {nodes} nodes");
            assert!(net.until(MINUTE, |_| sinks.iter().all(|sink| sink.has_all(16 * ROUNDS))).await);
            let requests = (net.counts().requests - before) as usize;
            assert!(2 * requests < 3 * ROUNDS * nodes, "{requests} requests of {nodes} nodes");
        });
    }
}

#[test]
fn a_slow_member_misses_no_rumor_because_the_origin_waits() {
    // a member can be up to 10,000 rumors behind
    let count: usize = sized(11_000, 16_000);
    with_sinks(retaining(16), 3, async |net, sinks| {
        sinks[2].pause(2);
        let all = all(&net);
        for round in 0..count / 200 {
            join_all((0..200).map(|index| all.gossip(Note(200 * round + index, Vec::new())))).await;
        }
        assert!(sinks[2].count() > count - 10_000, "the origin has not waited: {}", sinks[2].count());
        assert!(net.until(MINUTE, |_| sinks[2].count() >= count).await, "{} have run", sinks[2].count());
        assert!(sinks[2].has_all(count));
    });
}

#[test]
fn a_call_of_gossip_send_waits_for_a_stalled_member_and_does_not_fail() {
    with_sinks(retaining(16), 3, async |net, sinks| {
        net.pause(2);
        let (group, began) = (net.node(0).with_deadline(Duration::from_millis(200)).group(net.group()), net.now());
        for number in 0..20 {
            let _ =
                group.gossip().send((Note(number, Vec::new()),), &chinwag::Remote::new("sink", "note")).await.unwrap();
        }
        assert!(net.now() - began > Duration::from_secs(1) && net.until(MINUTE, |_| sinks[1].has_all(20)).await);
    });
}

#[test]
fn a_member_that_drains_performs_the_rumors_that_wait_for_an_earlier_one() {
    with_sinks(Simulation::new(7), 2, async |net, sinks| {
        // an untyped rumor does not wait in the same outbox
        let group = net.node(0).group(net.group());
        let send =
            async move { group.gossip().send((Note(0, Vec::new()),), &chinwag::Remote::new("sink", "note")).await };
        net.set_loss(0.999).unwrap();
        let _lost = tokio::task::spawn_local(send);
        net.advance(Duration::from_millis(10)).await;
        net.set_loss(0.0).unwrap();
        let all = all(&net);
        let _held = tokio::task::spawn_local(async move { all.gossip(Note(1, Vec::new())).await });
        net.advance(Duration::from_millis(10)).await;
        assert_eq!(sinks[1].count(), 0);
        net.node(1).refuse_calls();
        assert!(net.until(MINUTE, |_| sinks[1].count() == 2).await, "{:?}", sinks[1].got());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_without_progress_is_left_behind_and_learns_how_many_rumors_it_has_missed() {
    let count: usize = 16_000;
    with_sinks(retaining(16), 3, async |net, sinks| {
        let (all, mut events) = (all(&net), net.node(2).events().await.unwrap());
        sinks[2].pause(30_000);
        for round in 0..count / 200 {
            join_all((0..200).map(|index| all.gossip(Note(200 * round + index, Vec::new())))).await;
        }
        assert_eq!(sinks[2].count(), 1);
        assert!(net.until(MINUTE, |_| sinks[1].has_all(count)).await, "{} have run", sinks[1].count());
        sinks[2].pause(0);
        assert!(net.until(2 * MINUTE, |_| sinks[2].got().last() == Some(&(count - 1))).await);
        let missed = (count - sinks[2].count()) as u64;
        assert!(missed > 0 && sinks[2].got().is_sorted());
        assert_eq!(failures(&net.node(2), "rumor", "gap").await, missed);
        let mut reported = 0;
        while reported < missed {
            if let Event::Gap { gid, origin, service, missed, .. } = events.next().await.unwrap() {
                assert_eq!((gid.as_str(), origin, &*service), (net.group(), net.addr(0).nid(), "sink"));
                reported += missed;
            }
        }
        assert_eq!(reported, missed);
    });
}

#[test]
fn rumors_keep_their_order_when_their_origin_has_to_take_a_later_life() {
    for seed in 0..sized(1, 8) {
        let run = Simulation::realistic(seed).nodes(4).seeds([]).with_membership().run(async |net| {
            net.advance(Duration::from_secs(5)).await;
            net.set_clock(Skew::none(3).offset(-600_000)).unwrap();
            net.restart(3);
            assert!(net.until(MINUTE, |net| net.entered_at(3).is_some()).await);
            net.set_loss(0.4).unwrap();
            for number in 0..20 {
                net.tell(3, &format!("{number:02}"));
                net.advance(Duration::from_millis(1 + number * 5)).await;
            }
            net.set_loss(0.0).unwrap();
            assert!(net.until(MINUTE, |net| (0..3).all(|node| net.heard(node).len() == 20)).await, "seed {seed}");
            assert!((0..3).all(|node| net.heard(node).is_sorted_by_key(|heard| heard.message.clone())), "seed {seed}");
        });
        run.unwrap();
    }
}
