//! A simulation: five real nodes in one thread, in virtual time. Each counts its starts in a shared counter, and the counter outlasts a
//! rolling restart. The same seed gives the same run, so a failure can be replayed.
//!
//! ```text
//! cargo run --example simulate
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use std::time::Duration;

use chinwag::{CallError, NodeHandle};
use chinwag_simulation::{GROUP, Latency, Simulation, SimulationError};

/// What each node of the application does at its start.
async fn count_start(node: NodeHandle) -> Result<(), CallError> {
    node.ready().await?;
    node.group(GROUP).counter("starts").add(1).await
}

fn main() -> Result<(), SimulationError> {
    for seed in [1, 2, 1] {
        let cluster = Simulation::realistic(seed).nodes(5).latency(Latency::Uniform(1, 20));
        let cluster = cluster.on_node_start(async |net, index| {
            if let Err(why) = count_start(net.node(index)).await {
                println!("node {index} has not counted its start: {why}");
            }
        });
        let line = cluster.run(async |net| {
            let rest = Duration::from_secs(1);
            assert!(net.roll(0..5, Duration::ZERO, rest).await, "a node did not become ready");
            let starts = net.node(0).group(GROUP).counter("starts").get();
            assert_eq!(starts, 10);
            format!("{starts} starts in {:?}, with {} requests", net.now(), net.counts().requests)
        })?;
        println!("seed {seed}: {line}");
    }
    Ok(())
}
