//! Other protocols of gossip, to compare with chinwag's.
//!
//! A [`Protocol`] says what one node does. [`Spread::run_protocol`] runs it on the overlay and from the origin that the same seed gives to
//! chinwag, with the same latency and loss. There are no actors, no answers and no repair, so the curves are those of the theory.
//!
//! ```
//! use chinwag_simulation::{protocols::Push, spread::Spread};
//!
//! let mut spread = Spread::new(1_000);
//! spread.fanout = "2".parse()?;
//! assert!(spread.run_protocol(&Push, 0)?.reached < 900);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod world;

pub use self::world::{MOST_MESSAGES, Peer, Protocol};
#[cfg(doc)]
use crate::spread::Spread;

/// Each node passes the rumor on once, to as many random neighbours as the fan-out says. This is the protocol of the course's handout.
#[derive(Clone, Copy, Debug)]
pub struct Push;

impl Protocol for Push {
    fn heard(&mut self, node: &mut Peer<'_>, _: Option<u32>) {
        node.sample(node.fanout()).into_iter().for_each(|peer| node.push(peer));
    }
}

/// In every round, each node picks one random neighbour. It pushes the rumor if it has it, and asks for it otherwise (Karp, Schindelhauer,
/// Shenker and Vöcking, 2000). It ignores the fan-out and never stops.
#[derive(Clone, Copy, Debug)]
pub struct PushPull;

impl Protocol for PushPull {
    fn start(&mut self, node: &mut Peer<'_>) {
        node.wait_for_round();
    }

    fn round(&mut self, node: &mut Peer<'_>) {
        for peer in node.sample(1) {
            if node.has_rumor() { node.push(peer) } else { node.ask(peer) }
        }
        node.wait_for_round();
    }
}

/// Each node passes the rumor on once, to all neighbours but the one that brought it.
#[derive(Clone, Copy, Debug)]
pub struct Flood;

impl Protocol for Flood {
    fn heard(&mut self, node: &mut Peer<'_>, from: Option<u32>) {
        node.sample(usize::MAX).into_iter().filter(|peer| Some(*peer) != from).for_each(|peer| node.push(peer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{spread::Spread, theory};

    fn spread(nodes: usize, fanout: usize) -> Spread {
        Spread { fanout: fanout.to_string().parse().unwrap(), ..Spread::new(nodes) }
    }

    /// With 300 runs, the standard deviation of a share is at most 0.029. The interval is three of these.
    #[test]
    fn push_to_ln_n_plus_c_peers_reaches_everybody_with_the_probability_of_kermarrec_massoulie_and_ganesh() {
        for fanout in 4..=7 {
            let spread = spread(150, fanout);
            let complete =
                (0..300).filter(|run| spread.run_protocol(&Push, *run).unwrap().convergence.is_some()).count();
            let (measured, expected) = (complete as f64 / 300.0, theory::everybody(150, fanout as f64, 0.0));
            assert!((measured - expected).abs() < 0.087, "fan-out {fanout}: {measured}, not {expected}");
        }
    }

    #[derive(Clone)]
    struct OneEachRound;

    impl Protocol for OneEachRound {
        fn heard(&mut self, node: &mut Peer<'_>, _: Option<u32>) {
            node.wait_for_round();
        }

        fn round(&mut self, node: &mut Peer<'_>) {
            node.sample(1).into_iter().for_each(|peer| node.push(peer));
            node.wait_for_round();
        }
    }

    /// Pittel's constant is about 1.18 (Doerr and Künnemann, 2014). The interval is three standard deviations of a mean of 20 runs.
    #[test]
    fn push_to_one_peer_a_round_takes_the_rounds_of_pittel() {
        for nodes in [128, 1_024] {
            let rounds = |run| {
                spread(nodes, 1).run_protocol(&OneEachRound, run).unwrap().convergence.unwrap().as_millis() / 2 + 1
            };
            let mean = (0..20).map(rounds).sum::<u128>() as f64 / 20.0;
            let constant = mean - libm::log2(nodes as f64) - libm::log(nodes as f64);
            assert!((constant - 1.18).abs() < 0.9, "{nodes} nodes: {constant}");
        }
    }

    #[test]
    fn loss_leaves_nodes_out_unless_they_ask_or_everybody_tells_them() {
        let lossy = Spread { loss: 0.3, ..spread(200, 3) };
        let reached = |run: crate::spread::Run| run.reached;
        assert!(reached(lossy.run_protocol(&Push, 0).unwrap()) < 190);
        assert_eq!(
            [lossy.run_protocol(&PushPull, 0), lossy.run_protocol(&Flood, 0)].map(|run| reached(run.unwrap())),
            [200; 2]
        );
    }
}
