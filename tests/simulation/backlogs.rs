//! Nothing waits for what cannot come: an actor that is gone, a member that is slow while its origin drains, or a method of the sender.

use std::time::Duration;

use chinwag::{ErrorKind, GroupActor, Performed, Settings};
use chinwag_simulation::{GROUP, Net, Simulation};
use futures_util::future::join;
use tokio::time::timeout;

use crate::{
    distance::with_sinks,
    sink::{Note, Sink, failures, metrics},
    support::form::sized,
};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

fn actors(net: &Net, name: &str) -> GroupActor<Note> {
    net.node(0).group(GROUP).actor(name, "note")
}

/// Nodes whose origins wait for the members after 16 rumors.
fn with_short_windows() -> Simulation {
    let mut settings = Settings::default();
    settings.retained_rumors = 16;
    Simulation::realistic(1).settings(settings)
}

/// Returns each line that waits on a node, with what it waits for.
async fn waiting(net: &Net, node: usize) -> String {
    let lines = metrics(&net.node(node)).await.waiting_lines;
    Vec::from_iter(lines.iter().map(|line| format!("{} for {}", line.line, line.waits_for))).join("; ")
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_backlog_of_an_actor_that_is_gone_fails_after_one_wait_and_is_counted() {
    const MESSAGES: usize = 20_000;
    with_sinks(Simulation::realistic(1), 2, async |net, sinks| {
        sinks[1].pause(50);
        let sink = actors(net, "sink").on(&net.addr(1));
        let telling = async {
            for number in 0..MESSAGES {
                sink.tell(Note(number, vec![0; 100])).await.unwrap();
            }
        };
        let withdrawing = async {
            net.advance(SECOND).await;
            net.node(1).withdraw("sink").await.unwrap();
            sinks[1].pause(0);
            net.advance(15 * SECOND).await;
            let (there, here) = (waiting(net, 1).await, waiting(net, 0).await);
            assert!(there.contains("one-way messages for sink for the node to offer"), "{there}");
            assert!(here.contains("sink") && here.contains("that actor to take them"), "{here}");
        };
        timeout(40 * SECOND, join(telling, withdrawing)).await.unwrap();
        net.advance(35 * SECOND).await;
        let mut lost = 0;
        for node in 0..2 {
            lost += metrics(&net.node(node)).await.message_failures.iter().map(|of| of.count).sum::<u64>();
            assert_eq!(waiting(net, node).await, "");
        }
        assert_eq!(sinks[1].count() + lost as usize, MESSAGES);
    });
}

#[test]
fn the_backlog_of_an_actor_that_returns_in_time_is_performed_in_order() {
    with_sinks(Simulation::realistic(1), 2, async |net, sinks| {
        sinks[1].pause(50);
        let sink = actors(net, "sink").on(&net.addr(1));
        (0..20_000).for_each(|number| sink.do_send(Note(number, Vec::new())).unwrap());
        net.advance(SECOND).await;
        net.node(1).withdraw("sink").await.unwrap();
        sinks[1].pause(0);
        net.advance(25 * SECOND).await;
        assert!(sinks[1].count() < 10_000, "most messages wait for the actor");
        net.node(1).offer(sinks[1].offer("sink")).await.unwrap();
        assert!(net.until(SECOND, |_| sinks[1].has_all(20_000)).await, "{}", sinks[1].count());
    });
}

#[test]
fn a_batch_that_a_stopped_actor_has_refused_reaches_its_successor_without_a_pause_for_each_message() {
    const MESSAGES: usize = 500;
    with_sinks(Simulation::realistic(1), 2, async |net, _| {
        let first = Sink::default();
        let successor = Sink::default();
        net.node(1).offer(net.on_thread(1, || first.offer("other")).unwrap()).await.unwrap();
        let other = actors(net, "other").on(&net.addr(1));
        // the node learns the actor's thread from these, and then passes whole batches to it
        (0..MESSAGES).for_each(|number| other.do_send(Note(number, Vec::new())).unwrap());
        assert!(net.until(SECOND, |_| first.has_all(MESSAGES)).await);

        first.quit();
        (0..MESSAGES).for_each(|number| other.do_send(Note(number, Vec::new())).unwrap());
        net.advance(3 * SECOND).await;
        net.node(1).offer(successor.offer("other")).await.unwrap();
        net.advance(SECOND).await;

        // the rest was in the mailbox of the first actor
        let got = successor.got();
        assert!(got.len() > MESSAGES / 2, "{}", got.len());
        assert_eq!(got, Vec::from_iter(MESSAGES - got.len()..MESSAGES));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_pause_of_the_node_does_not_use_up_the_time_that_a_backlog_waits_for_its_actor() {
    const MESSAGES: usize = 10_000;
    with_sinks(Simulation::realistic(1), 2, async |net, sinks| {
        sinks[1].pause(50);
        let sink = actors(net, "sink").on(&net.addr(1));
        for number in 0..MESSAGES {
            sink.do_send(Note(number, Vec::new())).unwrap();
        }
        net.advance(SECOND).await;
        net.node(1).withdraw("sink").await.unwrap();
        sinks[1].pause(0);
        net.advance(SECOND).await;
        net.pause(1);
        net.advance(MINUTE).await;
        net.resume(1);
        net.advance(5 * SECOND).await;
        assert!(sinks[1].count() < MESSAGES, "some messages wait for the actor");
        net.node(1).offer(sinks[1].offer("sink")).await.unwrap();
        assert!(net.until(SECOND, |_| sinks[1].has_all(MESSAGES)).await, "{}", sinks[1].count());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn rumors_for_an_actor_that_is_gone_hold_up_none_for_another() {
    with_sinks(with_short_windows(), 3, async |net, sinks| {
        let other = Sink::default();
        net.node(1).offer(other.offer("other")).await.unwrap();
        net.advance(2 * SECOND).await;
        sinks[1].pause(100);
        let spreading = async {
            let slow = actors(net, "sink");
            for number in 0..20_000 {
                slow.spread(Note(number, vec![0; sized(1, 100)])).await.unwrap();
            }
            actors(net, "other").spread(Note(0, Vec::new())).await.unwrap();
            assert!(net.until(MINUTE, |_| other.count() == 1).await);
        };
        let quitting = async {
            net.advance(SECOND).await;
            assert_eq!(other.count(), 0, "the slow actor holds up its origin");
            sinks[1].quit();
        };
        timeout(10 * SECOND, join(spreading, quitting)).await.unwrap();
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_beside_a_slow_member_gives_the_others_all_and_ends_the_call_that_waits() {
    with_sinks(with_short_windows(), 4, async |net, sinks| {
        sinks[3].pause(100);
        let (all, mut accepted) = (actors(net, "sink"), 0);
        let spreading = async {
            loop {
                match all.spread(Note(accepted, vec![0; sized(1, 100)])).await {
                    Ok(()) => accepted += 1,
                    Err(why) => break why,
                }
            }
        };
        let draining = async {
            net.advance(3 * SECOND).await;
            net.drain(0);
            assert!(net.until_ended(0, MINUTE).await);
        };
        let (why, ()) = timeout(MINUTE, join(spreading, draining)).await.unwrap();
        assert_eq!((why.performed(), why.kind), (Performed::No, ErrorKind::Stopping));
        assert!(net.until(5 * SECOND, |_| sinks[1].has_all(accepted) && sinks[2].has_all(accepted)).await);
        sinks[3].pause(0);
        net.advance(MINUTE).await;
        let in_gaps = failures(&net.node(3), "rumor", "gap").await as usize;
        assert_eq!(sinks[3].count() + in_gaps, accepted);
        assert!(sinks[3].got().is_sorted_by(|earlier, later| earlier < later));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn calls_that_are_pending_end_with_their_node_and_say_whether_they_have_left() {
    for end in [Net::stop, Net::crash] {
        with_sinks(with_short_windows(), 2, async |net, sinks| {
            sinks[1].pause(3_600_000);
            let (all, far) = (actors(net, "sink"), actors(net, "sink").on(&net.addr(1)));
            far.send(Note(0, Vec::new())).await.ok();
            let sending = async { far.clone().with_deadline(60 * MINUTE).send(Note(0, Vec::new())).await.unwrap_err() };
            let telling = async {
                while far.tell(Note(0, vec![0; 100])).await.is_ok() {}
                far.tell(Note(0, Vec::new())).await.unwrap_err()
            };
            let spreading = async {
                loop {
                    if let Err(why) = all.spread(Note(0, vec![0; 100])).await {
                        break why;
                    }
                }
            };
            let ending = async {
                net.advance(2 * SECOND).await;
                end(net, 0);
            };
            let (sent, told, spread, ()) =
                timeout(20 * SECOND, async { tokio::join!(sending, telling, spreading, ending) }).await.unwrap();
            let performed = [&sent, &told, &spread].map(|why| why.performed());
            assert_eq!(performed, [Performed::Unknown, Performed::No, Performed::No], "{sent} {told} {spread}");
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_producer_does_not_wait_for_an_actor_that_it_lacks() {
    let messages = sized(2_000, 20_000);
    // the window of the origin shrinks with the stream
    let mut settings = Settings::default();
    settings.retained_rumors /= sized(10, 1);
    settings.retained_bytes /= sized(10, 1);
    let run = Simulation::realistic(1).settings(settings).nodes(2).run(async |net| {
        let sink = Sink::default();
        net.node(1).offer(sink.offer("sink")).await.unwrap();
        net.advance(2 * SECOND).await;
        let (all, began) = (actors(&net, "sink"), net.now());
        for number in 0..messages {
            all.spread(Note(number, vec![0; 1_000])).await.unwrap();
        }
        net.drain(0);
        assert!(net.until_ended(0, MINUTE).await && net.until(SECOND, |_| sink.has_all(messages)).await);
        assert_eq!(failures(&net.node(1), "rumor", "failed").await, 0);
        net.now() - began
    });
    let took = run.unwrap();
    assert!(took < 5 * SECOND, "{took:?}");
}
