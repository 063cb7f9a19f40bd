//! Nodes that restart, most of them with their stored state. Each scenario showed a fault.

use std::time::Duration;

use chinwag_simulation::{Disk, Latency, Simulation};

use crate::partitions::holds;

#[test]
fn a_restarted_node_does_not_undo_an_operators_put() {
    holds(
        r#"{"seed": 98, "nodes": 2, "latency": "constant:1", "watch": 200, "early": true,
        "disks": [{"node": 1, "write": "constant:1"}],
        "events": [{"at": 42, "do": "put", "group": "hand0", "on": [1], "members": [1]},
        {"at": 55, "do": "put", "group": "hand0", "on": [0], "members": [0]}, {"at": 87, "do": "restart", "node": 1}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_that_start_for_the_first_time_with_disks_are_one_cluster() {
    holds(
        r#"{"seed": 35, "nodes": 16, "overlay": "line", "latency": "lognormal:1,0.5", "watch": 200,
        "disks": [{"node": 6, "write": "constant:1"}, {"node": 10, "write": "constant:1"},
        {"node": 13, "write": "constant:1"}, {"node": 15, "write": "constant:1"}],
        "events": [{"at": 0, "do": "tell", "node": 3}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_lets_a_member_return_that_was_away_when_it_came() {
    for seed in [1, 3, 19, 20] {
        let divided = 1_000 + 10 * seed;
        holds(&format!(
            r#"{{"seed": {seed}, "nodes": 4, "beside": [1], "latency": "uniform:1..30", "loss": 0.2, "watch": 200,
            "demands": ["groups"], "disks": [{{"node": 2, "write": "constant:1"}}],
            "events": [{{"at": 10, "do": "stop", "node": 2}}, {{"at": {divided}, "do": "partition", "sides": [[2], [0, 4]]}},
            {{"at": 1200, "do": "join", "node": 4, "through": [0]}}, {{"at": 2000, "do": "restart", "node": 2}}]}}"#
        ));
    }
}

#[test]
fn a_restarted_node_keeps_the_set_of_its_own_operator() {
    holds(
        r#"{"seed": 1, "nodes": 3, "latency": "constant:1", "watch": 200, "demands": ["groups"],
        "disks": [{"node": 2, "write": "constant:1"}],
        "events": [{"at": 10, "do": "put", "group": "hand0", "on": [1], "members": [0, 1, 2]},
        {"at": 20, "do": "put", "group": "hand0", "on": [2], "members": [1, 2]}, {"at": 1000, "do": "restart", "node": 2}]}"#,
    );
}

#[test]
fn a_node_whose_clock_is_behind_lets_a_member_return_that_left() {
    holds(
        r#"{"seed": 1, "nodes": 3, "latency": "constant:1", "watch": 200, "disks": [{"node": 2, "write": "constant:1"}],
        "events": [{"at": 10, "do": "clock", "node": 1, "rate": 1.0, "offset": -3000000}, {"at": 10, "do": "restart", "node": 1},
        {"at": 800, "do": "stop", "node": 2}, {"at": 2000, "do": "clock", "node": 2, "rate": 1.0, "offset": 1800000},
        {"at": 2000, "do": "restart", "node": 2}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_whose_clock_is_an_hour_behind_hears_a_member_that_had_to_contradict_lies() {
    holds(
        r#"{"seed": 9138, "nodes": 22, "latency": "constant:1", "watch": 230,
        "events": [{"at": 627, "do": "clock", "node": 14, "rate": 1.0, "offset": -3533216}, {"at": 627, "do": "restart", "node": 14},
        {"at": 739, "do": "lie", "node": 7, "seed": 15914215078490603068}, {"at": 1291, "do": "tell", "node": 5}]}"#,
    );
}

#[test]
fn two_of_three_nodes_whose_clocks_were_set_back_by_months_hear_each_other() {
    holds(
        r#"{"seed": 1294, "nodes": 3, "latency": "constant:11", "watch": 220,
        "events": [{"at": 886, "do": "clock", "node": 0, "rate": 1.0, "offset": -38481016722}, {"at": 886, "do": "restart", "node": 0},
        {"at": 3061, "do": "clock", "node": 1, "rate": 1.0, "offset": -10296536757}, {"at": 3061, "do": "restart", "node": 1},
        {"at": 9505, "do": "tell", "node": 1}]}"#,
    );
}

#[test]
fn a_node_that_forgot_its_state_and_the_time_is_told_of_its_cluster() {
    // the only member that it knows has crashed
    holds(
        r#"{"seed": 1, "nodes": 4, "overlay": "line", "latency": "constant:1", "watch": 200, "demands": ["liveness"],
        "events": [{"at": 10, "do": "crash", "node": 2}, {"at": 10, "do": "clock", "node": 3, "rate": 1.0, "offset": -7905955614},
        {"at": 10, "do": "restart", "node": 3}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_returns_does_not_follow_a_former_member_into_another_cluster() {
    // node 0 returns while the network is divided, and then first reaches the process that has replaced node 6
    holds(
        r#"{"seed": 305, "nodes": 7, "overlay": "regular:4", "beside": [2], "latency": "constant:1", "watch": 500,
        "disks": [{"node": 0, "write": "constant:1"}],
        "events": [{"at": 4254, "do": "partition", "sides": [[1, 2, 5, 6], [3, 4]]}, {"at": 4398, "do": "restart", "node": 0},
        {"at": 22623, "do": "join", "node": 6, "through": [8]}]}"#,
    );
}

#[test]
fn a_node_that_stops_while_its_disk_writes_remembers_what_it_has_performed() {
    holds(
        r#"{"seed": 5198, "nodes": 16, "overlay": "hypercube", "latency": "uniform:1..44",
        "disks": [{"node": 8, "write": "uniform:20..871"}],
        "events": [{"at": 1573, "do": "partition", "sides": [[3, 4, 5, 12, 15], [6, 8, 9]]}, {"at": 2630, "do": "tell", "node": 10},
        {"at": 3327, "do": "partition", "sides": [[0, 1, 2, 4, 5, 6, 7, 8, 12], [9]]}, {"at": 3348, "do": "tell", "node": 0},
        {"at": 3553, "do": "stop", "node": 8}, {"at": 5861, "do": "restart", "node": 8}]}"#,
    );
}

#[test]
fn a_message_that_a_node_sent_just_before_it_crashed_is_not_performed_again() {
    // the node had stored nothing of the group, and the members that it asks when it returns do not have the message yet
    holds(
        r#"{"seed": 7508, "nodes": 18, "overlay": "ring", "latency": "uniform:1..38",
        "clocks": [{"node": 1, "rate": 1.13, "offset": 6321}, {"node": 3, "rate": 0.82, "offset": -702}],
        "disks": [{"node": 10, "write": "constant:1"}],
        "events": [{"at": 964, "do": "vanish", "node": 2}, {"at": 1155, "do": "loss", "share": 0.4},
        {"at": 1205, "do": "tell", "node": 10}, {"at": 1234, "do": "crash", "node": 10}, {"at": 3052, "do": "restart", "node": 10}]}"#,
    );
}

#[test]
fn a_restarted_node_asks_for_its_groups_until_the_member_that_knows_them_answers() {
    // most answers of node 2 are lost for 18 s
    holds(
        r#"{"seed": 5489, "nodes": 4, "latency": "constant:19", "watch": 380, "early": true, "demands": ["groups"],
        "links": [{"from": 2, "to": 3, "loss": 0.85}], "events": [{"at": 34, "do": "put", "group": "hand2", "on": [2], "members": [1, 2, 3]},
        {"at": 319, "do": "restart", "node": 3}, {"at": 18840, "do": "crash", "node": 0}]}"#,
    );
}

#[test]
fn a_node_that_returns_to_a_group_that_it_had_not_stored_learns_of_it() {
    // node 2 welcomes node 0 before it hears that node 0 continues the life that it left in
    holds(
        r#"{"seed": 17412, "nodes": 3, "latency": "lognormal:12,0.5", "loss": 0.20659515307090326, "watch": 271,
        "demands": ["groups"], "clocks": [{"node": 0, "rate": 0.88, "offset": -6467}, {"node": 1, "rate": 1.19,
        "offset": -8496}, {"node": 2, "rate": 0.97, "offset": -5097}], "disks": [{"node": 0, "write": "constant:1"}],
        "events": [{"at": 9, "do": "put", "group": "hand0", "on": [0, 2], "members": [0, 2]}, {"at": 55, "do": "restart",
        "node": 0}, {"at": 610, "do": "stop", "node": 0}, {"at": 2242, "do": "restart", "node": 0}]}"#,
    );
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_that_was_away_while_its_peers_drew_ids_for_the_cluster_unites_them() {
    // node 5 is the only link between two halves, and stops before the cluster has an id
    holds(
        r#"{"seed": 14845, "nodes": 10, "overlay": "line", "beside": [7], "latency": "constant:1", "loss": 0.3560413833997531,
        "duplication": 0.0, "watch": 200, "early": true, "clocks": [{"node": 4, "rate": 1.17, "offset": -7307}, {"node": 5,
        "rate": 1.12, "offset": -6580}], "disks": [{"node": 5, "write": "constant:1"}], "events": [{"at": 22, "do": "stop",
        "node": 5}, {"at": 1379, "do": "restart", "node": 5}]}"#,
    );
}

#[test]
fn two_nodes_that_restart_apart_before_their_cluster_has_an_id_merge_again() {
    let scenario: chinwag_simulation::scenario::Scenario = serde_json::from_str(
        r#"{"seed": 21133, "nodes": 2, "overlay": "clique", "beside": [1, 1], "latency": "constant:18", "realistic": true, "watch": 407,
            "early": true, "disks": [{"node": 0, "write": "constant:1"}, {"node": 1, "write": "constant:1"}],
            "events": [{"at": 1000, "do": "partition", "sides": [[0]]}, {"at": 1100, "do": "restart", "node": 1},
                {"at": 3054, "do": "join", "node": 3, "through": [0]}, {"at": 3935, "do": "crash", "node": 0}, {"at": 4082, "do": "heal"},
                {"at": 4096, "do": "join", "node": 2, "through": [1]}, {"at": 6207, "do": "restart", "node": 0}]}"#,
    )
    .unwrap();
    assert_eq!(scenario.run(false).unwrap().violations, []);
}

#[test]
fn a_disk_that_hangs_shows_in_the_load() {
    let run = Simulation::new(1).disk(Disk::new(0, Latency::Constant(20_000))).run(async |net| {
        net.tell(1, "news");
        for (seconds, failing) in [(2, 0), (8, 1), (90, 0)] {
            net.advance(Duration::from_secs(seconds)).await;
            assert_eq!(net.node(0).status().load().await.unwrap()["data.failing"].held, failing, "{seconds}");
        }
    });
    run.unwrap();
}
