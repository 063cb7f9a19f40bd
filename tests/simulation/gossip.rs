//! What gossip leaves open: in which order members perform messages, and what happens to timed functions when a node is gone.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use chinwag::{Lasting, Value};
use chinwag_simulation::{GROUP, Latency, Simulation};

#[test]
fn two_messages_that_start_at_the_same_moment_are_performed_in_different_orders() {
    let simulation = Simulation::new(1).nodes(8).latency(Latency::Constant(20));
    let orders = simulation.run(|net| async move {
        net.tell(0, "a");
        net.tell(1, "b");
        net.advance(Duration::from_secs(5)).await;
        let order = |index| net.heard(index).iter().map(|delivery| delivery.message.to_string()).collect::<String>();
        (0..net.len()).map(order).collect::<Vec<String>>()
    });
    let orders = orders.unwrap();
    assert!(orders.iter().all(|order| order == "ab" || order == "ba"), "{orders:?}");
    assert_eq!([&orders[0], &orders[1]], ["ab", "ba"]);
}

#[test]
fn a_timed_function_is_called_by_the_node_on_which_it_was_set_until_that_node_stops() {
    let counted = Arc::new(AtomicU64::new(0));
    let counter = counted.clone();
    let simulation = Simulation::new(1).nodes(3).latency(Latency::Constant(1));
    simulation
        .run(|net| async move {
            let count = move |_: Vec<Value>| {
                let counter = counter.clone();
                async move { Ok(Value::from(counter.fetch_add(1, Ordering::Relaxed) as f64)) }
            };
            // the function belongs to node 0, and node 1 calls it
            let function = net.node(0).create_rpc(Lasting::Always, count).await.unwrap();
            net.node(1).group(GROUP).gossip().at(Duration::from_millis(100), function).await.unwrap();
            net.advance(Duration::from_secs(5)).await;
            let before = counted.load(Ordering::Relaxed);
            assert!((30..=70).contains(&before), "{before} calls in 5 s");
            net.stop(1);
            net.advance(Duration::from_secs(1)).await;
            let stopped = counted.load(Ordering::Relaxed);
            net.advance(Duration::from_mins(1)).await;
            assert_eq!(counted.load(Ordering::Relaxed), stopped);
        })
        .unwrap();
}
