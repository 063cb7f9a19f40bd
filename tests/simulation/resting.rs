//! A group in which nothing happens: the requests that its nodes still make, and that no node misses a message.

use std::time::Duration;

use chinwag::{NodeAddr, Remote, actors::handle::NodeHandle, membership::Settings};

use crate::{
    support::{form::sized, until},
    testbed::*,
};

fn node_count() -> u16 {
    sized(5, 10)
}

/// Starts nodes in the group `web`, which all know each other.
async fn group_at_rest(network: &Testbed) -> Vec<NodeHandle> {
    let open = |port: u16| network.start(&at(port), (port > 1).then_some("10.0.0.1:1"));
    let nodes: Vec<NodeHandle> = (1..=node_count()).map(open).collect();
    for node in &nodes {
        for port in 1..=node_count() {
            until("all know each other", || sees(node, "web", at(port).nid())).await;
        }
    }
    nodes
}

/// Lets this much virtual time pass, in which the nodes are at rest.
async fn rest(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_at_rest_send_one_probe_a_second_and_compare_nothing_else() {
    in_virtual_time(async |network| {
        let _nodes = group_at_rest(&network).await;
        rest(60).await;
        network.forget_requests();
        // the minute that is measured
        rest(60).await;
        let nodes = usize::from(node_count());
        let pings = network.receivers_of("ping").len();
        assert!((nodes * 58..=nodes * 62).contains(&pings), "{pings}");
        let others = network.requests() - pings;
        assert!(others <= 2, "{others} requests beside the probes: {:?}", network.receivers_of("compare").len());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_missed_a_message_receives_it_after_the_next_probe_that_it_answers() {
    in_virtual_time(async |network| {
        let nodes = group_at_rest(&network).await;
        for (last, missing) in nodes.iter().enumerate().skip(1) {
            // until comparisons are rare again
            rest(30).await;
            let here = at(last as u16 + 1);
            network.heal();
            for method in ["recv", "offer", "pull", "compare"] {
                network.lose(&here, method);
            }
            let key = format!("key{last}");
            let nothing: [NodeAddr; 0] = [];
            let sent = tokio::time::Instant::now();
            let _ = nodes[0]
                .group("web")
                .gossip()
                .send((key.as_str(), nothing), &Remote::new("groups", "put"))
                .await
                .unwrap();
            let has = async || missing.groups().get(key.as_str()).await.is_ok();
            until("it has it too", has).await;
            let waited = sent.elapsed();
            assert!(waited <= Duration::from_millis(2_500), "{here} waited for {waited:?}");
        }
    });
}

#[test]
fn a_node_enters_all_as_soon_as_it_has_a_peer_there() {
    in_virtual_time(async |network| {
        let node = network.start_life(&at(1), 1, Settings::default());
        // a node without peers compares more and more rarely
        rest(40).await;
        // the other node does not exist, so no message and no probe makes this node enter
        node.groups().put("others", [at(2)]).await.unwrap();
        let met = tokio::time::Instant::now();
        until("the node compares its rumors", async || network.receivers_of("compare").contains(&at(2))).await;
        assert!(met.elapsed() <= Duration::from_millis(100), "{:?}", met.elapsed());
    });
}
