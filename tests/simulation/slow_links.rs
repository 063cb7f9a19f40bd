//! A transfer that makes progress does not begin again, however slow its link is.

use std::time::Duration;

use chinwag::{Gid, Phase, Value};
use chinwag_simulation::{GROUP, Net, Simulation};
use tokio::time::timeout;

use crate::sink::{Note, Sink};

/// The bytes that a link carries each second.
const MEGABIT: u64 = 125_000;

/// Runs a test on three nodes. Nobody may be suspected in it.
fn on_slow_links(test: impl AsyncFnOnce(&Net)) {
    let run = Simulation::realistic(1).nodes(3).bandwidth(MEGABIT).run(async |net| {
        net.advance(Duration::from_secs(10)).await;
        test(&net).await;
        let changes = crate::sink::metrics(&net.node(0)).await.changes;
        assert!(changes.iter().all(|change| change.event != "suspected" || change.count == 0), "{changes:?}");
    });
    run.unwrap();
}

/// Returns the time for so many bytes if they travel this often.
fn time_for(bytes: u64, times: f64) -> Duration {
    Duration::from_secs_f64(bytes as f64 * times / MEGABIT as f64)
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_gets_a_large_map() {
    on_slow_links(async |net| {
        net.stop(2);
        assert!(net.until_ended(2, Duration::from_secs(20)).await);
        let map = |node: usize| net.node(node).group(GROUP).map::<u32, String>("large");
        for key in 0..30_u32 {
            map(0).set(key, "x".repeat(100_000)).await.unwrap();
        }
        assert!(net.until(time_for(3_000_000, 2.0), |_| map(1).get(29_u32).unwrap().is_some()).await);
        net.restart(2);
        let restarted = net.now();
        net.advance(Duration::from_secs(15)).await;
        let listed = net.node(2).call(Gid::local(), "status", "get", ("values",)).await.unwrap().into_value();
        let names = listed.get(GROUP).and_then(Value::as_array).unwrap();
        assert!(
            names.len() == 1 && names.iter().flatten().all(|name| name.get("partial") == Some(&true.into())),
            "{listed:?}"
        );
        // the values travel as Base64, and the same link carries the rumors of their writes
        assert!(
            net.until(time_for(3_000_000, 1.4 + 1.0) - (net.now() - restarted), |net| net.node(2).phase()
                == Phase::Ready)
                .await
        );
        assert_eq!(map(2).entries().unwrap().len(), 30);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn large_rumors_one_way_messages_and_calls_arrive() {
    on_slow_links(async |net| {
        let sinks = [(); 3].map(|()| Sink::default());
        for (node, sink) in sinks.iter().enumerate() {
            net.node(node).offer(sink.offer("sink")).await.unwrap();
        }
        net.advance(Duration::from_secs(2)).await;
        let (node, note) =
            (net.node(0).with_deadline(Duration::from_mins(1)), |number| Note(number, vec![1; 2_000_000]));
        let (notes, began) = (node.group(GROUP).actor::<Note>("sink", "note"), net.now());
        notes.gossip(note(0)).await.unwrap();
        assert!(net.until(time_for(2_000_000, 2.5), |_| sinks.iter().all(|sink| sink.has_all(1))).await);
        notes.on(&net.addr(1)).tell(note(1)).await.unwrap();
        assert_eq!(notes.on(&net.addr(1)).send(note(2)).await, Ok(2_000_000));
        assert!(sinks[1].has_all(3));
        assert!(net.now() - began < time_for(3 * 2_000_000, 1.8), "{:?}", net.now() - began);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_subscriber_gets_large_messages_without_a_gap() {
    on_slow_links(async |net| {
        let topic = |node: usize| net.node(node).group(GROUP).topic::<String>("films");
        let mut messages = topic(1).messages().await.unwrap();
        let publishing = async {
            for _ in 0..4 {
                topic(0).publish("x".repeat(1_000_000)).await.unwrap();
            }
        };
        let reading = async {
            for _ in 0..4 {
                assert_eq!(messages.next().await.unwrap().map(|text| text.len()).map_err(drop), Ok(1_000_000));
            }
        };
        timeout(time_for(4_000_000, 1.3), async { tokio::join!(publishing, reading) }).await.unwrap();
    });
}
