//! What gossip costs among nodes that take links, counted in frames.

use std::time::Duration;

use chinwag::{GroupConfig, membership::Settings};
use chinwag_simulation::{GROUP, Latency, Net, Simulation};

use crate::support::form::sized;

const MINUTE: Duration = Duration::from_mins(1);

/// Opens the links between all nodes.
async fn link_all(net: &Net) {
    for node in 0..net.len() {
        net.node(node).group(GROUP).status().get("sid").await.unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_lone_rumor_takes_a_push_and_a_receipt_for_each_member_also_after_a_pause() {
    for nodes in [10, 40] {
        // without probes, only gossip opens links and sends frames
        let simulation =
            Simulation::realistic(1).nodes(nodes).without_scripts().seeds([]).settings(Settings::off().into());
        let counts = simulation.run(async |net| {
            net.advance(MINUTE).await;
            let before = net.counts();
            net.tell(0, "it rains");
            net.advance(Duration::from_millis(12)).await;
            assert!(net.until_all_heard("it rains", Duration::ZERO).await);
            let pushes = net.counts().since(before).frames;
            net.advance(Duration::from_secs(10)).await;
            let (after, with_rumor) = (net.counts(), net.counts().since(before).frames);
            net.advance(Duration::from_secs(10)).await;
            (pushes, with_rumor, net.counts().since(after).frames)
        });
        let ((pushes, with_rumor, at_rest), nodes) = (counts.unwrap(), nodes as u64);
        assert!(pushes * 10 <= nodes * 15, "{pushes} frames until {nodes} nodes have it");
        assert!(
            with_rumor * 10 <= at_rest * 10 + nodes * 25,
            "{nodes} nodes: {with_rumor} frames, and {at_rest} at rest"
        );
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn in_rounds_twice_as_many_rumors_take_hardly_more_frames_and_arrive_in_time() {
    let frames = |pause: u64| {
        let group = GroupConfig::new(GROUP.parse().unwrap()).with("round", 80);
        let simulation =
            Simulation::realistic(1).nodes(sized(8, 12)).without_scripts().latency(Latency::Constant(100)).group(group);
        let frames = simulation.run(async |net| {
            link_all(&net).await;
            let (before, mut sent) = (net.counts(), Vec::new());
            for number in 0..sized(800, 1_600) / pause as usize {
                sent.push((number.to_string(), net.now()));
                net.tell(number * 7 % net.len(), &number.to_string());
                net.advance(Duration::from_millis(pause)).await;
            }
            let counts = net.counts().since(before);
            for (message, at) in &sent {
                assert!(net.until_all_heard(message, MINUTE).await);
                let took = net.reach(message).curve.last().unwrap().0 - *at;
                assert!(took <= Duration::from_millis(600), "{message} took {took:?}");
            }
            // an origin pushes to three peers, which answer
            counts.frames - 6 * sent.len() as u64
        });
        frames.unwrap()
    };
    let (few, many) = (frames(40), frames(20));
    assert!(many * 10 <= few * 11, "{few} and {many}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_large_group_opens_its_links_only_once_it_has_stood_for_a_while() {
    // a node waits a second for each 16 members beyond 128
    let nodes = sized(192, 300);
    let simulation = Simulation::realistic(1).nodes(nodes).without_scripts().seeds([]).settings(Settings::off().into());
    let frames = simulation.run(async |net| {
        net.advance(Duration::from_secs(1)).await;
        let mut frames = [0; 2];
        for (frames, seconds) in frames.iter_mut().zip([sized(4, 8); 2]) {
            let before = net.counts();
            net.advance(Duration::from_secs(seconds)).await;
            *frames = net.counts().since(before).frames;
        }
        frames
    });
    // comparisons take the same number in both times
    let [waiting, opening] = frames.unwrap();
    assert!(opening > waiting + nodes as u64 * 10, "{waiting} frames, and then {opening}");
}
