//! What gossip costs among nodes that take links, counted in frames.

use std::time::Duration;

use chinwag::GroupConfig;
use chinwag_simulation::{GROUP, Latency, Net, Simulation};

const MINUTE: Duration = Duration::from_secs(60);

/// Opens the links between all nodes.
async fn link_all(net: &Net) {
    for node in 0..net.len() {
        net.node(node).group(GROUP).status().get("sid").await.unwrap();
    }
}

#[test]
fn a_lone_rumor_takes_about_three_frames_for_each_member_also_after_a_pause() {
    for nodes in [10, 30] {
        let simulation = Simulation::realistic(1).nodes(nodes).without_scripts();
        let counts = simulation.run(async |net| {
            link_all(&net).await;
            net.advance(Duration::from_secs(25)).await;
            let before = net.counts();
            net.tell(0, "it rains");
            // no comparison is due that soon
            net.advance(Duration::from_millis(12)).await;
            assert!(net.until_all_heard("it rains", Duration::ZERO).await);
            net.counts().since(before)
        });
        let counts = counts.unwrap();
        assert!(counts.frames * 10 <= counts.requests * 14 && counts.frames <= 4 * nodes as u64, "{nodes}: {counts:?}");
    }
}

#[test]
fn in_rounds_twice_as_many_rumors_take_hardly_more_frames_and_arrive_in_time() {
    let frames = |pause: u64| {
        let group = GroupConfig::new(GROUP.parse().unwrap()).with("round", 80);
        let simulation =
            Simulation::realistic(1).nodes(12).without_scripts().latency(Latency::Constant(100)).group(group);
        let frames = simulation.run(async |net| {
            link_all(&net).await;
            let (before, mut sent) = (net.counts(), Vec::new());
            for number in 0..1_600 / pause as usize {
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
