//! Rumors that spread by arcs, while nodes are silent, slow, cut off, or die.

#[path = "../support/faults.rs"]
mod faults;

use std::time::Duration;

use chinwag_simulation::{Latency, Net, Simulation};
use faults::Fault;

use super::simulator::ms;
use crate::support::form::sized;

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn silent_members_and_loss_delay_a_rumor_by_few_latencies() {
    // a link hides the loss of a packet, so lost requests need the plain network
    let [plain, realistic] = [Simulation::new, Simulation::realistic];
    let cases = [
        (plain, Fault::Loss(10), 24.0, [10, 10]),
        (realistic, Fault::Silent(10), 15.0, [5, 20]),
        (plain, Fault::Silent(30), 45.0, [10, 10]),
    ];
    for (network, fault, most, runs) in cases {
        for (bytes, runs) in [200, 4_096].into_iter().zip(runs) {
            let latencies = faults::latencies(network, fault, bytes, sized(1, runs));
            // nine of ten runs
            assert!(
                latencies[(9 * latencies.len()).div_ceil(10) - 1] <= most,
                "{fault:?}, {bytes} bytes: {latencies:?}"
            );
        }
    }
}

/// Returns whether all living nodes have heard a message.
fn has_spread(net: &Net, message: &str) -> bool {
    (0..net.len()).all(|node| !net.lives(node) || net.heard(node).iter().any(|heard| &*heard.message == message))
}

#[test]
fn nodes_that_die_halfway_lose_nobody_a_rumor() {
    // the first relays have the rumor after one latency, and have given their receipts
    for (seed, survives) in (1..=sized(2, 6)).zip([false, true].into_iter().cycle()) {
        let run = Simulation::new(seed).nodes(40).without_scripts().latency(Latency::Constant(10)).run(async |net| {
            net.advance(Duration::from_secs(sized(10, 20))).await;
            net.tell(0, "it rains");
            net.advance(ms(15)).await;
            let holders = Vec::from_iter((0..net.len()).filter(|node| !net.heard(*node).is_empty()));
            let (last, dying) = holders.split_last().unwrap();
            // what they have sent is lost
            net.partition([holders.clone()]);
            net.advance(ms(10)).await;
            dying.iter().filter(|node| **node != 0 || !survives).for_each(|node| net.vanish(*node));
            net.heal();
            assert_eq!((holders.len(), net.lives(*last)), (5, true));
            net.until(Duration::from_secs(8), |net| has_spread(net, "it rains")).await
        });
        assert!(run.unwrap(), "seed {seed}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_two_others_cannot_reach_has_their_rumors_without_a_comparison() {
    let run = Simulation::realistic(1).nodes(12).without_scripts().latency(Latency::Constant(5)).run(async |net| {
        net.advance(Duration::from_secs(sized(8, 20))).await;
        net.cut(0, 1);
        net.cut(2, 1);
        let mut late = 0;
        for message in (0..sized(12, 40)).map(|number| number.to_string()) {
            net.tell(0, &message);
            late += usize::from(!net.until_all_heard(&message, ms(150)).await);
            assert!(net.until_all_heard(&message, Duration::from_secs(10)).await);
        }
        late
    });
    // the node that is asked to help can be the other one that is cut off
    assert!(run.unwrap() <= sized(1, 2));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn slow_nodes_make_a_burst_slow_and_add_little_to_its_frames() {
    let burst = |each| {
        let run = Simulation::realistic(1).nodes(sized(8, 20)).without_scripts().run(async |net| {
            net.advance(Duration::from_secs(10)).await;
            (0..net.len()).for_each(|node| net.slow(node, each));
            let (before, began) = (net.counts(), net.now());
            let messages = Vec::from_iter((0..sized(50, 100)).map(|number| number.to_string()));
            for message in &messages {
                net.tell(0, message);
                net.advance(ms(5)).await;
            }
            let all = |net: &Net| messages.iter().all(|message| net.all_heard(message));
            assert!(net.until(Duration::from_mins(1), all).await, "{each:?}");
            (net.now() - began, net.counts().since(before).requests)
        });
        run.unwrap()
    };
    let (fast, slow) = (burst(Duration::ZERO), burst(ms(20)));
    assert!(slow.0 > 3 * fast.0 && slow.1 * 10 <= fast.1 * 15, "{fast:?} and {slow:?}");
}
