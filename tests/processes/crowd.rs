//! Real nodes in a large cluster of made-up members.
#![cfg(target_os = "linux")]

#[path = "../support/crowd.rs"]
mod members;

use members::Crowd;

use crate::support::{form::sized, program};

#[test]
fn a_node_joins_a_large_cluster_in_pages_and_is_a_seed_for_it() {
    actix_web::rt::System::new().block_on(async {
        for count in [100, sized(700, 3_000)] {
            let crowd = Crowd::start(count).await;
            let (_first, address) = crowd.join(&crowd.seed(), count + 1).await;
            let (requests, _) = crowd.received();
            assert!(requests < 100, "{requests} requests to join {count} members");
            drop(crowd.join(&address, count + 2).await);
            crowd.stop().await;
        }
    });
}
