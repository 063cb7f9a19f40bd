//! Adds a protocol to the simulator, and compares it with `push`: `cargo run --example protocol`.
//!
//! It is rumor mongering with feedback and a coin (Demers and others, 1987). A node tells one peer in each round, and may lose interest
//! whenever that peer answers that it knew the rumor.

use chinwag_simulation::{
    SimulationError,
    protocols::{Peer, Protocol, Push},
    spread::Spread,
};

#[derive(Clone)]
struct Mongering {
    /// The probability of losing interest.
    boredom: f64,
    is_bored: bool,
}

impl Protocol for Mongering {
    fn heard(&mut self, node: &mut Peer<'_>, _: Option<u32>) {
        node.wait_for_round();
    }

    fn heard_again(&mut self, node: &mut Peer<'_>, from: u32) {
        node.decline(from);
    }

    fn declined(&mut self, node: &mut Peer<'_>, _: u32) {
        self.is_bored |= node.chance(self.boredom);
    }

    fn round(&mut self, node: &mut Peer<'_>) {
        if !self.is_bored {
            node.sample(1).into_iter().for_each(|peer| node.push(peer));
            node.wait_for_round();
        }
    }
}

fn show(name: &str, protocol: &impl Protocol) -> Result<(), SimulationError> {
    let spread = Spread::new(1_000);
    let runs = (0..10).map(|run| spread.run_protocol(protocol, run)).collect::<Result<Vec<_>, _>>()?;
    let report = spread.report(&runs, Default::default());
    println!(
        "{name:>14}: {:6.2}% of the nodes, {:.1} payloads each, after {:.1} latencies on average",
        report.coverage * 100.0,
        report.payloads_per_node,
        report.mean_delay_latencies
    );
    Ok(())
}

fn main() -> Result<(), SimulationError> {
    show("push", &Push)?;
    show("mongering, 1", &Mongering { boredom: 1.0, is_bored: false })?;
    show("mongering, 1/3", &Mongering { boredom: 1.0 / 3.0, is_bored: false })
}
