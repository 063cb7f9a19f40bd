//! How long one rumor takes among simulated nodes that lose messages or are silent. The tests and a benchmark share this.

use std::time::Duration;

use chinwag_simulation::{Latency, Simulation};

const NODES: usize = 100;
const LATENCY: Duration = Duration::from_millis(25);

/// What is wrong while the rumor spreads, in percent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// This many of the messages are lost.
    Loss(usize),
    /// This many of the members have vanished, and nobody has noticed.
    Silent(usize),
}

/// Returns the latencies until the last living node has a rumor of so many bytes, for each seed and in ascending order. The group has
/// default options.
pub(crate) fn latencies(network: fn(u64) -> Simulation, fault: Fault, bytes: usize, runs: u64) -> Vec<f64> {
    let run = |seed| {
        let latency = Latency::Constant(LATENCY.as_millis().try_into().unwrap());
        let took = network(seed).nodes(NODES).without_scripts().latency(latency).run(async |net| {
            net.advance(Duration::from_secs(10)).await;
            // the numbers of the nodes say nothing of their places on the ring
            let first = seed as usize * 37;
            match fault {
                Fault::Loss(percent) => net.set_loss(percent as f64 / 100.0).unwrap(),
                Fault::Silent(percent) => (1..=percent).for_each(|step| net.vanish((first + step) % NODES)),
            }
            let (message, sent) = ("~".repeat(bytes), net.now());
            let living = (0..NODES).filter(|node| net.lives(*node)).count() as u32;
            net.tell(first % NODES, &message);
            assert!(net.until(Duration::from_mins(2), |net| net.reach(&message).nodes == living).await, "seed {seed}");
            net.reach(&message).curve.last().unwrap().0 - sent
        });
        took.unwrap().div_duration_f64(LATENCY)
    };
    let mut latencies = Vec::from_iter((1..=runs).map(run));
    latencies.sort_by(f64::total_cmp);
    latencies
}
