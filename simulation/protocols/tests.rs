//! Each protocol agrees with its paper.

use std::time::Duration;

use super::*;
use crate::{
    Latency, Overlay,
    form::sized,
    spread::{Run, Spread},
    theory,
};

fn spread(nodes: usize, fanout: usize) -> Spread {
    Spread { fanout: fanout.to_string().parse().unwrap(), ..Spread::new(nodes) }
}

/// With 300 runs, the standard deviation of a share is at most 0.029. The interval is three of these.
#[test]
fn push_to_ln_n_plus_c_peers_reaches_everybody_with_the_probability_of_kermarrec_massoulie_and_ganesh() {
    for fanout in sized(5..=5, 4..=7) {
        let spread = spread(150, fanout);
        let complete = (0..300).filter(|run| spread.run_protocol(&Push, *run).unwrap().convergence.is_some()).count();
        let (measured, expected) = (complete as f64 / 300.0, theory::everybody(150, fanout as f64, 0.0));
        assert!((measured - expected).abs() < 0.087, "fan-out {fanout}: {measured}, not {expected}");
    }
}

/// Pittel's constant is about 1.18 (Doerr and Künnemann, 2014). The interval is three standard deviations of a mean of 20 runs.
#[test]
fn push_to_one_peer_a_round_takes_the_rounds_of_pittel() {
    for nodes in [128, 1_024] {
        let rounds =
            |run| spread(nodes, 1).run_protocol(&PushInRounds, run).unwrap().convergence.unwrap().as_millis() / 2 + 1;
        let mean = (0..20).map(rounds).sum::<u128>() as f64 / 20.0;
        let constant = mean - libm::log2(nodes as f64) - libm::log(nodes as f64);
        assert!((constant - 1.18).abs() < 0.9, "{nodes} nodes: {constant}");
    }
}

#[test]
fn loss_leaves_nodes_out_unless_they_ask_or_everybody_tells_them() {
    let lossy = Spread { loss: 0.3, ..spread(200, 3) };
    let reached = |run: Run| run.reached;
    assert!(reached(lossy.run_protocol(&Push, 0).unwrap()) < 190);
    assert_eq!(
        [lossy.run_protocol(&PushPull, 0), lossy.run_protocol(&Flood, 0)].map(|run| reached(run.unwrap())),
        [200; 2]
    );
}

/// The means of some runs among 1,000 nodes, in the units of Demers and others.
struct Means {
    /// The share of nodes that the rumor has not reached.
    residue: f64,
    /// The payloads for each node.
    traffic: f64,
    /// The rounds until the average node and until the last one that were reached.
    mean_rounds: f64,
    last_round: f64,
}

fn means(protocol: &impl Protocol, fanout: usize) -> Means {
    let runs =
        Vec::from_iter((0..sized(25, 200)).map(|run| spread(1_000, fanout).run_protocol(protocol, run).unwrap()));
    let mean = |of: fn(&Run) -> f64| runs.iter().map(of).sum::<f64>() / runs.len() as f64;
    Means {
        residue: mean(|run| 1.0 - f64::from(run.reached) / 1_000.0),
        traffic: mean(|run| run.payloads as f64 / 1_000.0),
        // a push arrives in the middle of its round
        mean_rounds: mean(|run| (run.mean_delay().as_secs_f64() * 1_000.0 + 1.0) / 2.0),
        last_round: mean(|run| run.curve.last().unwrap().0.as_millis().div_ceil(2) as f64),
    }
}

#[track_caller]
fn assert_near(measured: f64, published: f64, interval: f64) {
    assert!((measured - published).abs() <= interval, "{measured}, and the paper has {published}");
}

/// A blind node that loses interest with the probability 1/k sends k copies on average, as one with a fan-out of k does.
#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn push_has_the_residue_and_the_traffic_of_table_2_of_demers() {
    for (fanout, residue, traffic) in [(2, 0.205, 1.59), (3, 0.060, 2.82), (4, 0.021, 3.91), (5, 0.008, 4.95)] {
        let measured = means(&Push, fanout);
        assert_near(measured.residue, residue, 0.01);
        assert_near(measured.traffic, traffic, 0.03);
    }
}

/// Returns the rounds until the average node by the paper's recurrence for pushing. The mean delays of its Table 1 are one to two more.
fn mean_rounds_of_pushing(nodes: f64) -> f64 {
    let next = |lacking: &f64| Some(lacking * libm::pow(1.0 - 1.0 / nodes, nodes * (1.0 - lacking)));
    std::iter::successors(Some(1.0 - 1.0 / nodes), next).take(100).sum()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn mongering_has_the_figures_of_table_1_of_demers() {
    for (counter, residue, traffic, last_round) in
        [(1, 0.176, 1.74, 16.8), (2, 0.037, 3.30, 16.9), (3, 0.011, 4.53, 17.4)]
    {
        let measured = means(&Mongering::default(), counter);
        assert_near(measured.residue, residue, 0.01);
        assert_near(measured.traffic, traffic, 0.05);
        assert_near(measured.mean_rounds, mean_rounds_of_pushing(1_000.0), 0.5);
        assert_near(measured.last_round, last_round, 0.7);
    }
}

#[test]
fn push_pull_takes_the_rounds_of_karp_and_one_hop_in_each() {
    assert_near(means(&PushPull, 1).last_round, libm::log(1e3) / libm::log(3.0) + libm::log2(libm::log(1e3)), 0.5);
    for run in (0..sized(1, 10)).map(|run| spread(1_000, 1).run_protocol(&PushPull, run).unwrap()) {
        assert!(u128::from(run.last_hop) <= run.convergence.unwrap().as_millis().div_ceil(2), "{run:?}");
    }
}

/// The paper's nodes have five neighbours. With one sender, it reports no redundant payload, and the hops of a flood.
#[test]
fn plumtree_sends_each_node_one_payload_in_the_hops_of_a_flood_and_repairs_losses() {
    let nodes = sized(500, 10_000);
    let spread = Spread { overlay: Overlay::RandomRegular(5), ..spread(nodes, 4) };
    for run in 0..sized(1, 3) {
        let tree = spread.run_protocol(&Plumtree::default(), run).unwrap();
        assert_eq!((tree.reached as usize, tree.payloads as usize), (nodes, nodes - 1));
        assert_eq!(tree.last_hop, spread.run_protocol(&Flood, run).unwrap().last_hop);
    }
    for nodes in [1, 2, 3, 101] {
        let lossy = Spread { loss: if nodes > 3 { 0.05 } else { 0.0 }, ..Spread::new(nodes) };
        assert_eq!(lossy.run_protocol(&Plumtree::default(), 0).unwrap().reached as usize, nodes);
    }
}

#[test]
fn a_run_is_complete_without_its_silent_nodes() {
    let mut spread = Spread::new(40);
    spread.silent = 0.1;
    for run in [spread.run(0, false), spread.run_protocol(&Plumtree::default(), 0), spread.run_protocol(&Flood, 0)] {
        let run = run.unwrap();
        assert_eq!((run.reached, run.convergence.is_some()), (36, true));
    }
    spread.silent = 1.0;
    assert!(spread.check().unwrap_err().to_string().contains("silent"));
}

/// Returns a run of chinwag, and one of `direct`.
fn both(spread: &Spread) -> [Run; 2] {
    [spread.run(0, false).unwrap(), spread.run_protocol(&Direct::default(), 0).unwrap()]
}

/// 30 nodes, of which each takes 10 ms to send the payload.
fn on_thin_lines() -> Spread {
    Spread { bandwidth: Some(1_000_000), payload_bytes: 10_000, latency: Latency::Constant(5), ..spread(30, 3) }
}

#[test]
fn a_direct_origin_does_all_the_work_and_repeats_what_is_lost() {
    let [gossip, direct] = both(&spread(30, 3));
    assert_eq!((direct.requests, direct.busiest_requests, direct.busiest_bytes), (29, 29, 29 * 4_096));
    assert_eq!((gossip.payloads, gossip.busiest_requests, gossip.busiest_bytes), (29, 3, 3 * 4_096));
    assert!(direct.convergence < gossip.convergence);

    let lossy = Spread { loss: 0.3, ..spread(30, 3) }.run_protocol(&Direct::default(), 0).unwrap();
    assert_eq!((lossy.reached, lossy.last_hop, lossy.busiest_requests), (30, 1, lossy.requests));
    assert!(lossy.requests > 29, "{lossy:?}");
    let ring = Spread { overlay: Overlay::Ring, ..spread(30, 3) };
    assert_eq!(ring.run_protocol(&Direct::default(), 0).unwrap().reached, 3);
}

#[test]
fn on_thin_lines_gossip_is_faster_with_a_large_payload_and_slower_with_a_small_one() {
    let [gossip, direct] = both(&on_thin_lines());
    // 29 messages of 10,064 bytes, and one latency
    assert_eq!(direct.convergence, Some(Duration::from_millis(292 + 5)));
    assert_eq!((gossip.reached, gossip.payloads, gossip.busiest_bytes), (30, 29, 30_000), "{gossip:?}");
    // each hop takes a latency, and one to three copies on a line
    let hops = u128::from(gossip.last_hop);
    assert!(hops >= 3 && (15 * hops..=37 * hops).contains(&gossip.convergence.unwrap().as_millis()), "{gossip:?}");
    assert_eq!(on_thin_lines().run(0, false).unwrap(), gossip);

    let [gossip, direct] = both(&Spread { payload_bytes: 10, ..on_thin_lines() });
    assert!(direct.convergence.unwrap() < gossip.convergence.unwrap());
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rumor_outlives_its_origin_once_one_copy_has_left_unless_it_is_sent_directly() {
    let dying = |millis| Spread { origin_dies: Some(Duration::from_millis(millis)), ..on_thin_lines() };
    for (millis, reached) in [(0, [1, 1]), (9, [1, 1]), (105, [30, 11]), (1_000, [30, 30])] {
        assert_eq!(both(&dying(millis)).map(|run| run.reached), reached, "after {millis} ms");
    }
    assert_eq!(dying(9).run_protocol(&Flood, 0).unwrap().reached, 1);
    assert_eq!(dying(11).run_protocol(&Flood, 0).unwrap().reached, 30);

    // on an endless line, the origin only leaves its repetitions undone
    let [gossip, direct] = both(&Spread { loss: 0.3, origin_dies: Some(Duration::from_millis(2)), ..spread(30, 3) });
    assert!(gossip.reached == 30 && (10..30).contains(&direct.reached), "{gossip:?} {direct:?}");
}
