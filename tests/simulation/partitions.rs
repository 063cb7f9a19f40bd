//! Groups that a partition divides, in virtual time: the views of the nodes, and the messages that they hear.

use std::{ops::Range, time::Duration};

use chinwag::{Gid, actors::settings::Settings};
use chinwag_simulation::{GROUP, Latency, Net, Simulation, scenario::Scenario};

use crate::support::form::sized;

/// Nodes with membership at its default pace, on a network with a latency of 5 ms.
fn network(seed: u64, nodes: usize) -> Simulation {
    let settings = Settings::default();
    Simulation::new(seed).nodes(nodes).latency(Latency::Constant(5)).settings(settings)
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Whether each of these nodes sees exactly those, in `all` and in the group.
async fn see(net: &Net, nodes: impl IntoIterator<Item = usize>, those: &[usize]) -> bool {
    for node in nodes {
        for gid in ["all", GROUP] {
            let Ok(view) = net.node(node).groups().get(gid).await else { return false };
            let there = those.iter().filter(|&&other| view.contains(&net.addr(other).nid())).count();
            if view.len() != those.len() || there != those.len() {
                return false;
            }
        }
    }
    true
}

/// Waits, in virtual time, until these nodes see exactly those.
async fn until_they_see(net: &Net, nodes: Range<usize>, those: &[usize], most: Duration) {
    let end = net.now() + most;
    while !see(net, nodes.clone().filter(|&node| net.is_up(node)), those).await {
        assert!(net.now() < end, "after {most:?} {nodes:?} do not see {those:?}");
        net.advance(seconds(1)).await;
    }
}

/// Divides a group for this time. Afterwards it must become one group again, and all nodes must hear the messages of
/// both sides.
fn becomes_one_group_after(seed: u64, apart: Duration) {
    let nodes: usize = sized(5, 12);
    let left: usize = sized(2, 5);
    let result = network(seed, nodes).run(|net| async move {
        let everyone: Vec<usize> = (0..nodes).collect();
        net.advance(seconds(15)).await;
        assert!(see(&net, 0..nodes, &everyone).await, "nobody was lost while nothing was wrong");
        net.partition([0..left, left..nodes]);
        until_they_see(&net, 0..left, &everyone[0..left], seconds(120)).await;
        until_they_see(&net, left..nodes, &everyone[left..nodes], seconds(120)).await;
        net.advance(apart).await;
        net.tell(1, "said on the left");
        net.tell(nodes - 3, "said on the right");
        net.advance(seconds(2)).await;
        assert!(!net.all_heard("said on the left") && !net.all_heard("said on the right"));
        net.heal();
        until_they_see(&net, 0..nodes, &everyone, seconds(300)).await;
        let all = |net: &Net| net.all_heard("said on the left") && net.all_heard("said on the right");
        assert!(net.until(seconds(60), all).await, "both sides' messages reach everybody");
        for node in 0..nodes {
            assert_eq!(net.heard(node).len(), 2, "node {node} heard each once");
        }
    });
    result.unwrap();
}

#[test]
fn a_partition_that_heals_becomes_one_group_again() {
    for seed in 1..=sized(1, 2) {
        becomes_one_group_after(seed, seconds(10));
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_long_partition_that_heals_becomes_one_group_again() {
    becomes_one_group_after(7, seconds(sized(100, 600)));
}

#[test]
fn a_crashed_node_is_removed_and_readmitted_when_it_restarts() {
    for seed in 1..=sized(1, 2) {
        let result = network(seed, 10).run(|net| async move {
            let everyone: Vec<usize> = (0..10).collect();
            let others: Vec<usize> = (0..10).filter(|&node| node != 4).collect();
            net.advance(seconds(15)).await;
            net.crash(4);
            until_they_see(&net, 0..10, &others, seconds(60)).await;
            net.restart(4);
            until_they_see(&net, 0..4, &everyone, seconds(120)).await;
            until_they_see(&net, 5..10, &everyone, seconds(120)).await;
        });
        result.unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn no_live_node_is_removed_while_a_third_of_all_messages_is_lost() {
    let nodes: usize = sized(6, 12);
    let result = network(1, nodes).loss(0.3).run(|net| async move {
        let everyone: Vec<usize> = (0..nodes).collect();
        for _ in 0..sized(2, 10) {
            net.advance(seconds(10)).await;
            assert!(see(&net, 0..nodes, &everyone).await, "someone was removed after {:?}", net.now());
        }
    });
    result.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_pauses_for_less_than_the_suspicion_time_is_not_removed() {
    let result = network(3, 10).run(|net| async move {
        let everyone: Vec<usize> = (0..10).collect();
        net.advance(seconds(15)).await;
        net.pause(2);
        net.advance(seconds(2)).await;
        net.resume(2);
        for _ in 0..sized(12, 30) {
            net.advance(seconds(1)).await;
            assert!(see(&net, (0..10).filter(|&node| node != 2), &everyone).await);
        }
    });
    result.unwrap();
}

/// Runs a scenario, and checks that everything holds.
pub(crate) fn holds(scenario: &str) {
    let outcome = serde_json::from_str::<Scenario>(scenario).unwrap().run(false).unwrap();
    assert_eq!(outcome.violations, [], "{scenario}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_learns_of_a_member_that_was_cut_off_when_it_returns() {
    holds(
        r#"{"seed": 1, "nodes": 6, "beside": [1], "latency": "constant:2", "watch": 200, "demands": ["groups"], "events": [
            {"at": 100, "do": "partition", "sides": [[5]]},
            {"at": 6000, "do": "join", "node": 6, "through": [0]},
            {"at": 9000, "do": "heal"}
        ]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_restarted_node_learns_of_a_group_member_that_was_cut_off_when_it_returns() {
    holds(
        r#"{"seed": 1, "nodes": 6, "latency": "constant:2", "watch": 200, "demands": ["groups"], "events": [
            {"at": 10, "do": "put", "group": "g", "on": [0, 1, 2, 3, 4, 5], "members": [0, 1, 2, 3, 4, 5]},
            {"at": 1000, "do": "partition", "sides": [[5]]},
            {"at": 6000, "do": "restart", "node": 4},
            {"at": 9000, "do": "heal"}
        ]}"#,
    );
}

/// Node 3 knows node 1, and nobody has told node 0 of the cluster of the two.
#[test]
fn a_put_merges_no_clusters_if_its_members_end_at_once() {
    holds(
        r#"{"seed": 6979, "nodes": 1, "beside": [3], "latency": "constant:1", "watch": 339, "demands": ["liveness"],
        "events": [{"at": 0, "do": "crash", "node": 2}, {"at": 0, "do": "put", "group": "both", "on": [0], "members": [0, 1, 2]},
        {"at": 0, "do": "crash", "node": 1}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_restarted_node_takes_a_group_as_another_restarted_node_knows_it() {
    holds(
        r#"{"seed": 5446, "nodes": 10, "overlay": "line", "latency": "constant:19", "watch": 380, "demands": ["groups"],
        "events": [{"at": 28, "do": "put", "group": "hand2", "on": [0, 1, 2, 3, 4, 6, 7, 8, 9], "members": [0, 1, 2, 3, 4, 6, 7, 8, 9]},
        {"at": 57, "do": "put", "group": "hand2", "on": [5, 6, 7, 8, 9], "members": [5, 6, 7, 8, 9]},
        {"at": 61, "do": "restart", "node": 0}, {"at": 91, "do": "crash", "node": 3}, {"at": 203, "do": "restart", "node": 1},
        {"at": 238, "do": "restart", "node": 9}, {"at": 259, "do": "restart", "node": 2}, {"at": 259, "do": "vanish", "node": 4}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_restarted_node_learns_groups_that_its_seed_does_not_know() {
    holds(
        r#"{"seed": 1, "nodes": 6, "latency": "constant:2", "watch": 200, "demands": ["groups"], "events": [
            {"at": 10, "do": "put", "group": "g", "on": [1, 2], "members": [1, 2, 5]},
            {"at": 1000, "do": "partition", "sides": [[0]]},
            {"at": 2000, "do": "join", "node": 5, "through": [0]},
            {"at": 5000, "do": "heal"}
        ]}"#,
    );
}

/// A node was restarted and still joins, at 49% loss, through members that it knows. One of them is restarted and joins
/// another cluster, which is no reason to merge the two.
#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_restarted_node_does_not_merge_its_cluster_with_one_that_a_member_has_joined_meanwhile() {
    holds(sized(
        r#"{"seed": 14585, "nodes": 4, "overlay": "star", "beside": [2], "latency": "lognormal:9,0.5", "watch": 203,
            "early": true, "events": [
            {"at": 1628, "do": "tell", "node": 2},
            {"at": 2367, "do": "loss", "share": 0.49},
            {"at": 3058, "do": "restart", "node": 1},
            {"at": 3200, "do": "join", "node": 3, "through": [5]}
        ]}"#,
        r#"{"seed": 14585, "nodes": 14, "overlay": "star", "beside": [6], "latency": "lognormal:9,0.5",
            "loss": 0.07295707623046184, "watch": 203, "early": true,
            "clocks": [{"node": 9, "rate": 0.83, "offset": 9294}], "events": [
            {"at": 514, "do": "crash", "node": 17},
            {"at": 691, "do": "restart", "node": 6},
            {"at": 1628, "do": "tell", "node": 2},
            {"at": 2367, "do": "loss", "share": 0.49},
            {"at": 3058, "do": "restart", "node": 4},
            {"at": 10049, "do": "join", "node": 12, "through": [18]}
        ]}"#,
    ));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_dies_after_it_has_contradicted_a_lie_to_some_is_removed_by_all() {
    // three nodes never hear from node 8 itself that its turn is 1,163
    holds(
        r#"{"seed": 13092, "nodes": 9, "latency": "constant:1", "loss": 0.1711494623712179, "watch": 200, "events": [{"at": 363,
        "do": "lie", "node": 5, "seed": 9717639603108775622}, {"at": 627, "do": "tell", "node": 7}, {"at": 1125,
        "do": "vanish", "node": 8}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn clusters_need_not_merge_if_the_node_that_was_to_merge_them_ends_in_a_partition() {
    // node 2 cannot reach node 4 between the put and its restart
    holds(
        r#"{"seed": 16548, "nodes": 3, "beside": [2], "latency": "constant:1", "loss": 0.0, "watch": 360, "events": [{"at": 1521,
        "do": "partition", "sides": [[0], [1, 2]]}, {"at": 3127, "do": "put", "group": "both", "on": [2], "members": [2, 4]},
        {"at": 17394, "do": "join", "node": 2, "through": [3]}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_forged_message_does_not_displace_the_real_one_with_its_number() {
    // node 9 guesses the number of a message of node 0, and is faster
    holds(
        r#"{"seed": 10652, "nodes": 18, "overlay": "line", "latency": "constant:1", "watch": 200,
        "events": [{"at": 444, "do": "partition", "sides": [[0, 1, 3, 4, 5, 7, 9, 10, 12, 13, 14, 15, 16], [11]]}, {"at":
        496, "do": "tell", "node": 0}, {"at": 580, "do": "lie", "node": 9, "seed": 12463839746209356234}, {"at": 613, "do":
        "tell", "node": 0}, {"at": 1191, "do": "tell", "node": 9}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn members_list_each_other_as_indirect_while_the_link_between_them_is_cut() {
    let result = network(1, 4).run(|net| async move {
        let indirect = async || {
            let mut pairs = Vec::new();
            for node in 0..4 {
                let list = net.node(node).call(Gid::local(), "membership", "list", Vec::new()).await;
                let list = list.unwrap().into_value();
                let is_indirect =
                    |other: &usize| list.get(net.addr(*other).sid().as_str()).unwrap().get("indirect").is_some();
                pairs.extend((0..4).filter(is_indirect).map(|other| (node, other)));
            }
            pairs
        };
        net.advance(seconds(10)).await;
        assert_eq!(indirect().await, []);
        net.cut(1, 2);
        net.cut(2, 1);
        net.advance(seconds(10)).await;
        assert_eq!(indirect().await, [(1, 2), (2, 1)]);
        assert!(see(&net, 0..4, &[0, 1, 2, 3]).await);
        net.heal();
        net.advance(seconds(10)).await;
        assert_eq!(indirect().await, []);
    });
    result.unwrap();
}
