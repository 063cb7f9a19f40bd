//! What it costs real processes to form a group, by their own counters. It is a program of its own, so that no other test takes the
//! processors meanwhile: nodes that wait for each other repeat their requests.
#![cfg(unix)]
#![allow(clippy::unwrap_used)]

#[path = "support/formed.rs"]
mod formed;

#[tokio::test]
async fn the_requests_that_a_node_of_up_makes_do_not_grow_with_the_group() {
    for nodes in [10, 40] {
        let requests = formed::Up::start(nodes).requests_until_formed().await;
        assert!(requests <= 30.0, "{requests} requests for each of {nodes} nodes");
    }
}
