//! Members that are far away, paused or on slow lines: streams keep their rate, and what is late is not lost.

use std::{
    cell::Cell,
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

use chinwag::{AnyOffer, CallError, ErrorKind, GroupActor, Phase, Remote, RemoteRecipient, Value};
use chinwag_protocol::call::{CallContext, Performed, TraceParent};
use chinwag_simulation::{GROUP, Latency, Net, Simulation};
use futures_util::{FutureExt as _, StreamExt as _, future::join, stream::FuturesUnordered};

use crate::{
    partitions::holds,
    sink::{Note, Sink, failures, metrics},
    support::form::sized,
};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// As many small messages as fill 24 batches.
const MANY: usize = 6_144;

/// Runs a test on realistic nodes that all offer the actor `sink`.
pub(crate) fn with_sinks(simulation: Simulation, nodes: usize, test: impl AsyncFnOnce(&Net, &[Sink])) {
    let sinks = Vec::from_iter((0..nodes).map(|_| Sink::default()));
    let run = simulation.nodes(nodes).run(async |net| {
        for (index, sink) in sinks.iter().enumerate() {
            net.node(index).offer(sink.offer("sink")).await.unwrap();
        }
        net.advance(15 * SECOND).await;
        test(&net, &sinks).await;
    });
    run.unwrap();
}

fn at_latency(milliseconds: u32) -> Simulation {
    Simulation::realistic(1).latency(Latency::Constant(milliseconds))
}

/// Checks that some work takes no more than so many round trips of 80 ms, and of 600 ms.
fn takes_round_trips(most: f64, nodes: usize, work: impl AsyncFn(&Net, &[Sink]) -> Duration) {
    for latency in [300, 40] {
        with_sinks(at_latency(latency), nodes, async |net, sinks| {
            let trips = work(net, sinks).await.as_secs_f64() * 500.0 / f64::from(latency);
            assert!(trips <= most, "{trips:.1} round trips of {} ms", 2 * latency);
        });
    }
}

/// Returns the time until some work is done and a condition holds.
async fn time(net: &Net, work: impl Future<Output = ()>, holds: impl Fn(&Net) -> bool) -> Duration {
    let began = net.now();
    assert!(join(work, net.until(2 * MINUTE, holds)).await.1);
    net.now() - began
}

fn sink(net: &Net) -> RemoteRecipient<Note> {
    net.node(0).recipient(&net.addr(1), "sink", "note")
}

fn all(net: &Net) -> GroupActor<Note> {
    net.node(0).group(GROUP).actor("sink", "note")
}

fn small(number: usize) -> Note {
    Note(number, Vec::new())
}

fn trace(number: usize) -> TraceParent {
    format!("00-{:032x}-00f067aa0ba902b7-01", number + 1).parse().unwrap()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn one_way_messages_do_not_wait_for_round_trips() {
    takes_round_trips(6.0, 2, async |net, sinks| {
        let sink = sink(net);
        let telling = async {
            for number in 0..MANY {
                sink.tell(small(number)).await.unwrap();
            }
        };
        time(net, telling, |_| sinks[1].has_all(MANY)).await
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn one_way_messages_of_different_requests_travel_together_and_keep_their_traces() {
    takes_round_trips(4.0, 2, async |net, _| {
        let arrived = Arc::<Mutex<Vec<CallContext>>>::default();
        let contexts = arrived.clone();
        let offer = AnyOffer::from_fn("traced", ["note"], move |incoming| {
            contexts.lock().unwrap().push(incoming.context);
            async { Ok(Value::Null) }
        });
        net.node(1).offer(offer).await.unwrap();
        let traces = Vec::from_iter((0..1_000).map(|number| (number % 3 < 2).then(|| trace(number))));
        let telling = async {
            for (number, trace) in traces.iter().enumerate() {
                let node = trace.map_or_else(|| net.node(0), |trace| net.node(0).with_trace(trace));
                node.recipient(&net.addr(1), "traced", "note").tell(small(number)).await.unwrap();
            }
        };
        let took = time(net, telling, |_| arrived.lock().unwrap().len() == traces.len()).await;
        assert!(arrived.lock().unwrap().iter().map(|context| context.trace).eq(traces));
        took
    });
}

/// Sends the numbers in order without waiting, the odd ones as calls. Returns the future of the calls that fail.
fn mix(sink: &RemoteRecipient<Note>, numbers: Range<usize>) -> impl Future<Output = Vec<CallError>> + use<> {
    let mut calls = FuturesUnordered::new();
    for number in numbers {
        if number % 2 == 0 {
            sink.do_send(small(number)).unwrap();
        } else {
            calls.push(sink.send(small(number)));
            // the first poll sends the message
            assert!(calls.next().now_or_never().is_none());
        }
    }
    calls.filter_map(async |result| result.err()).collect()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn calls_between_one_way_messages_keep_their_order_and_wait_for_no_acknowledgement() {
    takes_round_trips(3.0, 2, async |net, sinks| {
        let began = net.now();
        assert_eq!(mix(&sink(net), 0..100).await, []);
        assert!(sinks[1].has_all(100), "{:?}", sinks[1].got());
        net.now() - began
    });
}

#[test]
fn one_way_messages_between_calls_keep_their_pace_at_a_node_with_few_places() {
    let mut settings = chinwag::Settings::default();
    settings.calls_in_flight = 16;
    with_sinks(at_latency(40).settings(settings), 2, async |net, sinks| {
        let calls = mix(&sink(net), 0..200);
        let has_letters = |_: &Net| sinks[1].got().iter().filter(|number| *number % 2 == 0).count() == 100;
        let took = time(net, calls.map(drop), has_letters).await;
        assert!(took <= Duration::from_millis(4 * 80), "{took:?}");
        assert!(sinks[1].got().is_sorted());
    });
}

#[test]
fn calls_behind_one_way_messages_go_on_with_them_after_a_restart_or_a_refusal() {
    with_sinks(at_latency(40), 2, async |net, sinks| {
        assert_eq!(mix(&sink(net), 0..10).await, []);
        net.restart(1);
        net.node(1).offer(sinks[1].offer("sink")).await.unwrap();
        net.advance(SECOND).await;
        assert_eq!(mix(&sink(net), 10..20).await, []);
        net.node(0).recipient::<Note>(&net.addr(1), "sink", "missing").do_send(small(99)).unwrap();
        assert_eq!(mix(&sink(net), 21..22).await, []);
        assert!(sinks[1].got().into_iter().eq((0..20).chain([21])), "{:?}", sinks[1].got());
        assert_eq!(failures(&net.node(0), "message", "missing").await, 1);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_call_behind_one_way_messages_keeps_its_deadline_and_is_never_repeated() {
    with_sinks(at_latency(40), 2, async |net, sinks| {
        sinks[1].pause(20_000);
        (0..2 * MANY).for_each(|number| sink(net).do_send(small(number)).unwrap());
        let began = net.now();
        let late = sink(net).send(small(0)).await.unwrap_err();
        assert!(late.performed() == Performed::No && net.now() - began < 6 * SECOND, "{late}");
        sinks[1].pause(0);
        assert!(net.until(MINUTE, |_| sinks[1].has_all(2 * MANY)).await);
        for (round, pause) in [10, 50, 70, 90].into_iter().enumerate() {
            net.advance(SECOND).await;
            let first = 2 * MANY + 20 * round;
            let breaking = async {
                net.advance(Duration::from_millis(pause)).await;
                net.break_links(1);
            };
            let failed = join(mix(&sink(net), first..first + 20), breaking).await.0;
            assert!(failed.iter().all(|why| why.kind == ErrorKind::Interrupted), "{failed:?}");
        }
        net.advance(5 * SECOND).await;
        assert!(sinks[1].got().is_sorted_by(|earlier, later| earlier < later));
        assert_eq!(sinks[1].got().into_iter().filter(|number| number % 2 == 0).count(), MANY + 40);
    });
}

#[test]
fn a_far_member_of_a_keyed_offer_is_not_taken_for_silent_while_its_link_opens() {
    with_sinks(at_latency(300), 3, async |net, _| {
        let calls = Arc::<Mutex<usize>>::default();
        for node in 1..3 {
            let calls = calls.clone();
            let offer = AnyOffer::from_fn("cart", ["add"], move |_| {
                *calls.lock().unwrap() += 1;
                tokio::time::sleep(2 * SECOND).map(|()| Ok(Value::Null))
            });
            net.node(node).offer(offer.only_in(GROUP.parse().unwrap()).keyed()).await.unwrap();
        }
        net.advance(10 * SECOND).await;
        net.break_links(0);
        net.advance(Duration::from_millis(1)).await;
        let message = std::collections::BTreeMap::from([("key", "ada")]);
        net.node(0).call(GROUP.parse().unwrap(), "cart", "add", (message,)).await.unwrap();
        assert_eq!(*calls.lock().unwrap(), 1);
    });
}

#[test]
fn a_node_that_drains_waits_for_a_far_seed_that_has_been_restarted() {
    let run = at_latency(300).nodes(2).seeds([0]).run(async |net| {
        net.advance(15 * SECOND).await;
        net.node(0).group("all").counter("visits").add(7).await.unwrap();
        net.drain(0);
        assert!(net.until_ended(0, MINUTE).await);
        net.restart(0);
        net.drain(1);
        assert!(net.until_ended(1, MINUTE).await);
        assert_eq!(net.node(0).group("all").counter("visits").get(), 7);
    });
    run.unwrap();
}

#[test]
fn a_lone_one_way_message_does_not_wait_for_the_one_before_it() {
    with_sinks(at_latency(300), 2, async |net, sinks| {
        sink(net).do_send(small(0)).unwrap();
        net.advance(2 * SECOND).await;
        for number in 1..20 {
            sink(net).do_send(small(number)).unwrap();
            net.advance(Duration::from_millis(10)).await;
        }
        net.advance(Duration::from_millis(300)).await;
        assert!(sinks[1].has_all(20), "{:?}", sinks[1].got());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_window_that_waits_for_its_actor_holds_one_call_and_is_not_sent_again() {
    with_sinks(at_latency(40).bandwidth(100_000_000), 2, async |net, sinks| {
        sinks[1].pause(20_000);
        let before = net.counts().bytes;
        (0..2 * MANY).for_each(|number| sink(net).do_send(small(number)).unwrap());
        net.advance(10 * SECOND).await;
        let calls = net.node(1).status().load().await.unwrap()["calls"].held;
        sinks[1].pause(0);
        assert!(net.until(MINUTE, |_| sinks[1].has_all(2 * MANY)).await);
        let each = (net.counts().bytes - before) as usize / (2 * MANY);
        assert!(calls <= 1 && each < 16, "{calls} calls, and {each} bytes for each message");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_full_window_survives_broken_links_and_is_counted_when_its_receiver_is_restarted() {
    with_sinks(at_latency(40), 2, async |net, sinks| {
        (0..MANY).for_each(|number| sink(net).do_send(small(number)).unwrap());
        for pause in [150, 230, 190, 270] {
            net.advance(Duration::from_millis(pause)).await;
            net.break_links(1);
        }
        assert!(net.until(MINUTE, |_| sinks[1].has_all(MANY)).await);
        net.advance(SECOND).await;
        (MANY..2 * MANY).for_each(|number| sink(net).do_send(small(number)).unwrap());
        net.advance(Duration::from_millis(10)).await;
        net.restart(1);
        net.node(1).offer(sinks[1].offer("sink")).await.unwrap();
        net.advance(10 * SECOND).await;
        let lost = failures(&net.node(0), "message", "unknown").await as usize;
        assert!(lost > 256 && lost + sinks[1].count() == 2 * MANY, "{lost} are lost, and {} ran", sinks[1].count());
        assert!(sinks[1].got().is_sorted_by(|earlier, later| earlier < later));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_window_that_a_receiver_cannot_perform_before_it_stops_is_counted_by_its_sender() {
    with_sinks(at_latency(40), 2, async |net, sinks| {
        sinks[1].pause(20_000);
        (0..2 * MANY).for_each(|number| sink(net).do_send(small(number)).unwrap());
        net.advance(SECOND).await;
        net.drain(1);
        assert!(net.until_ended(1, MINUTE).await);
        net.advance(5 * SECOND).await;
        let counted = metrics(&net.node(0)).await.message_failures;
        // the others were in the mailbox
        assert!(counted.iter().map(|of| of.count).sum::<u64>() as usize >= MANY, "{counted:?}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn spread_does_not_wait_for_round_trips_and_keeps_its_order_with_gossip() {
    takes_round_trips(4.0, 3, async |net, sinks| {
        let all = all(net);
        let spreading = async {
            for number in 0..MANY {
                let note = small(number);
                if number == MANY / 2 { all.gossip(note).await } else { all.spread(note).await }.unwrap();
            }
        };
        time(net, spreading, |_| sinks.iter().all(|sink| sink.has_all(MANY))).await
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn spread_waits_for_room_while_a_member_is_slow() {
    let mut settings = chinwag::Settings::default();
    settings.retained_rumors = 16;
    with_sinks(at_latency(5).settings(settings), 3, async |net, sinks| {
        sinks[2].pause(2);
        let all = all(net);
        for number in 0..3 * MANY {
            all.spread(small(number)).await.unwrap();
        }
        assert!(sinks[2].count() > 2_000, "the origin has not waited: {}", sinks[2].count());
        sinks[2].pause(sized(0, 2));
        assert!(net.until(MINUTE, |_| sinks[2].has_all(3 * MANY)).await, "{} have run", sinks[2].count());
    });
}

#[test]
fn a_node_that_drains_delivers_what_spread_has_accepted() {
    with_sinks(at_latency(40), 3, async |net, sinks| {
        for number in 0..1_000 {
            all(net).spread(small(number)).await.unwrap();
        }
        net.drain(0);
        assert!(net.until_ended(0, MINUTE).await);
        assert!(net.until(MINUTE, |_| sinks.iter().all(|sink| sink.has_all(1_000))).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn spread_refuses_at_once_what_gossip_refuses_for_its_size() {
    with_sinks(at_latency(1), 2, async |net, sinks| {
        let (all, large) = (all(net), || Note(0, vec![0; 7 << 20]));
        let refusal = all.gossip(large()).await.unwrap_err();
        assert_eq!(all.spread(large()).await, Err(refusal));
        all.spread(Note(0, vec![0; 5 << 20])).await.unwrap();
        assert!(net.until(MINUTE, |_| sinks[1].has_all(1)).await);
        assert_eq!(failures(&net.node(0), "rumor", "refused").await, 0);
    });
}

#[test]
fn a_message_of_spread_that_cannot_start_is_counted() {
    with_sinks(at_latency(1), 2, async |net, _| {
        let all = all(net);
        all.offered().await.unwrap();
        // the second message waits behind the first one, which no member takes, until the node has deleted the group
        let node = net.node(0);
        net.pause(1);
        all.spread(small(0)).await.unwrap();
        net.advance(SECOND / 1_000).await;
        all.spread(small(1)).await.unwrap();
        node.groups().del(GROUP).await.unwrap();
        net.advance(SECOND).await;

        assert_eq!(failures(&node, "rumor", "refused").await + failures(&node, "rumor", "missing").await, 1);
    });
}

#[test]
fn spread_needs_no_membership() {
    with_sinks(Simulation::new(1).latency(Latency::Constant(40)), 3, async |net, sinks| {
        let spreading = async {
            for number in 0..50 {
                all(net).spread(small(number)).await.unwrap();
            }
        };
        assert!(time(net, spreading, |_| sinks.iter().all(|sink| sink.has_all(50))).await < SECOND);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_far_subscriber_does_not_cap_a_topic() {
    // these fill 24 batches
    const COUNT: usize = 312;
    takes_round_trips(9.0, 2, async |net, _| {
        let topic = |node: usize| net.node(node).group(GROUP).topic::<(usize, String)>("news");
        let mut messages = topic(1).messages().await.unwrap();
        let began = net.now();
        let publishing = async {
            for number in 0..COUNT {
                topic(0).publish((number, "x".repeat(20_000))).await.unwrap();
            }
        };
        let reading = async {
            for number in 0..COUNT {
                assert_eq!(messages.next().await.unwrap().map(|(number, _)| number).map_err(drop), Ok(number));
            }
        };
        join(publishing, reading).await;
        net.now() - began
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_far_newcomer_pulls_several_pages_of_values_at_a_time() {
    let catch_up = |megabytes: u32| {
        let mut settings = chinwag::Settings::default();
        settings.retained_age = sized(MINUTE, settings.retained_age);
        let run = at_latency(40).settings(settings).nodes(2).run(async |net| {
            net.advance(10 * SECOND).await;
            net.stop(1);
            assert!(net.until_ended(1, MINUTE).await);
            let map = |node: usize| net.node(node).group(GROUP).map::<u32, String>("large");
            for key in 0..10 * megabytes {
                map(0).set(key, "x".repeat(105_000)).await.unwrap();
            }
            // the rumors of the writes are no longer retained
            net.advance(sized(2 * MINUTE, 11 * MINUTE)).await;
            net.restart(1);
            let took = time(&net, async {}, |net| net.node(1).phase() == Phase::Ready).await;
            assert_eq!(map(1).entries().unwrap().len(), 10 * megabytes as usize);
            took
        });
        run.unwrap()
    };
    let [few, many] = [1, 9].map(catch_up);
    assert!(many <= few + 4 * Duration::from_millis(80), "{few:?} for one page, and {many:?} for nine");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn far_members_repair_what_a_partition_has_kept_from_them() {
    for latency in [300, 125] {
        holds(&format!(
            r#"{{"seed": 1, "nodes": 4, "latency": "constant:{latency}", "realistic": true, "watch": 1000, "seeds": [0, 1],
            "events": [{{"at": 1000, "do": "partition", "sides": [[0, 1]]}}, {{"at": 16000, "do": "tell", "node": 0}},
            {{"at": 16000, "do": "tell", "node": 2}}, {{"at": 20000, "do": "heal"}}]}}"#
        ));
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_paused_member_delays_a_stream_for_the_others_by_one_wait_for_a_receipt() {
    let nodes = sized(5, 6);
    for paused in 1..sized(2, 6) {
        let run = at_latency(1).nodes(nodes).run(async |net| {
            net.advance(15 * SECOND).await;
            let mut started = Vec::new();
            for number in 0..sized(200, 700) {
                if number == 20 {
                    net.pause(paused);
                }
                net.tell(0, &number.to_string());
                started.push(net.now());
                net.advance(Duration::from_millis(3)).await;
            }
            net.resume(paused);
            net.advance(5 * SECOND).await;
            assert!(net.until(MINUTE, |net| (0..nodes).all(|node| net.heard(node).len() == started.len())).await);
            for node in (0..nodes).filter(|node| *node != paused) {
                let latest = net.heard(node).iter().zip(&started).map(|(heard, started)| heard.at - *started).max();
                assert!(latest < Some(Duration::from_millis(500)), "node {node} is {latest:?} late");
            }
        });
        run.unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_large_rumor_on_slow_lines_reaches_each_member_once() {
    const BYTES: usize = 400_000;
    for nodes in [4, 12] {
        with_sinks(at_latency(10).bandwidth(125_000), nodes, async |net, _| {
            let before = net.counts().bytes;
            net.tell(0, &"x".repeat(BYTES));
            assert!(net.until(MINUTE, |net| (0..nodes).all(|node| net.heard(node).len() == 1)).await);
            net.advance(10 * SECOND).await;
            let copies = (net.counts().bytes - before) as f64 / BYTES as f64 / (nodes - 1) as f64;
            assert!(copies < 1.2, "{copies:.2} copies for each of {nodes} members");
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn members_report_the_gap_of_an_origin_that_has_ended_and_wait_for_a_silent_one() {
    // the situation arises only if the small rumor reaches every member before the large one
    let has_arisen = Cell::new(false);
    for seed in (1..=20).take_while(|_| !has_arisen.get()) {
        let simulation = Simulation::realistic(seed).latency(Latency::Constant(40)).bandwidth(125_000);
        with_sinks(simulation, 4, async |net, sinks| {
            let group = net.node(0).with_deadline(Duration::from_millis(100)).group(GROUP);
            let large = "x".repeat(sized(1_000_000, 2_000_000));
            drop(group.gossip().send((large,), &Remote::new("sink", "note")).await);
            drop(group.gossip().send((small(0),), &Remote::new("sink", "note")).await);
            net.advance(3 * SECOND).await;
            for member in 1..4 {
                if metrics(&net.node(member)).await.gossip.received == 0 {
                    return;
                }
            }
            has_arisen.set(true);
            net.partition([[0]]);
            net.advance(30 * SECOND).await;
            assert!(sinks[1..].iter().all(|sink| sink.count() == 0), "a verdict from silence is no knowledge");
            net.crash(0);
            net.heal();
            assert!(net.until(30 * SECOND, |_| sinks[1..].iter().all(|sink| sink.has_all(1))).await);
            assert_eq!(failures(&net.node(1), "rumor", "gap").await, 1);
        });
    }
    assert!(has_arisen.get(), "the small rumor has never overtaken the large one");
}

#[test]
fn a_push_that_has_waited_for_its_link_is_not_new_to_a_restarted_seed() {
    let run = at_latency(5).nodes(3).seeds([2]).run(async |net| {
        net.advance(15 * SECOND).await;
        net.cut(0, 2);
        net.break_links(2);
        net.advance(Duration::from_millis(50)).await;
        net.tell(0, "old");
        net.advance(Duration::from_millis(800)).await;
        assert_eq!(net.heard(2).len(), 1, "a third node has brought it");
        net.restart(2);
        net.heal();
        net.advance(10 * SECOND).await;
        assert_eq!(net.heard(2).len(), 1, "{:?}", net.heard(2));
    });
    run.unwrap();
}
