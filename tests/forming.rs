//! What it costs real processes to form a group, by their own counters. It is a program of its own, so that no other test takes the
//! processors meanwhile: nodes that wait for each other repeat their requests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "support/formed.rs"]
mod formed;
#[path = "support/signals.rs"]
#[allow(unreachable_pub)]
mod signals;

#[tokio::test]
#[cfg_attr(not(unix), ignore = "needs signals")]
async fn the_requests_that_a_node_of_up_makes_do_not_grow_with_the_group() {
    // Twenty unoptimized nodes on two cores answer later than probes wait, so that their counts measure the machine.
    for nodes in if cfg!(debug_assertions) { [4, 8] } else { [8, 20] } {
        let requests = formed::Up::start(nodes).requests_until_formed().await;
        let all = requests.values().sum::<f64>();
        assert!(all <= 30.0, "{all} requests for each of {nodes} nodes");
    }
}
