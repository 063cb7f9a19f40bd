//! Nodes that have the same seeds end as one cluster, in virtual time.

use std::time::Duration;

use chinwag::{Gid, NodeAddr, actors::handle::NodeHandle, membership::Settings};
use chinwag_simulation::{Latency, Net, Simulation, Swarm, kinds::Kind};
use tokio::time::sleep;

use crate::{
    support::{until, until_within},
    testbed::*,
};

const BOUND: Duration = Duration::from_secs(30);

/// Nodes with membership, none of which runs yet.
fn run(seed: u64, nodes: usize, test: impl AsyncFnOnce(Net)) {
    let simulation = Simulation::new(seed).nodes(1).beside(vec![1; nodes - 1]).latency(Latency::Uniform(1, 5));
    let running = simulation.without_scripts().settings(Settings::default().into()).run(async |net| {
        (0..nodes).for_each(|node| net.crash(node));
        test(net).await;
    });
    running.unwrap();
}

fn start(net: &Net, node: usize, seeds: &[usize]) {
    net.join(node, seeds, &[Gid::new("g").unwrap()]);
}

/// Returns the members of a group as a node sees them, or `None` if it does not know the group.
pub(crate) async fn view(net: &Net, node: usize, gid: &str) -> Option<Vec<usize>> {
    let members = net.node(node).groups().get(gid).await.ok()?;
    Some((0..net.len()).filter(|other| members.contains(&net.addr(*other).nid())).collect())
}

/// Waits until these nodes see exactly each other in a group.
pub(crate) async fn until_together(net: &Net, gid: &str, nodes: &[usize], most: Duration) {
    let end = net.now() + most;
    for &node in nodes {
        while let seen = view(net, node, gid).await
            && seen.as_deref() != Some(nodes)
        {
            assert!(net.now() < end, "in {gid}, node {node} sees {seen:?} and not {nodes:?}");
            net.advance(Duration::from_millis(100)).await;
        }
    }
}

#[test]
fn a_seed_that_ends_and_starts_again_becomes_a_member_again() {
    for end in [Net::stop, Net::crash, Net::vanish] {
        run(1, 4, async |net| {
            (0..3).for_each(|node| start(&net, node, &[0]));
            until_together(&net, "g", &[0, 1, 2], BOUND).await;
            end(&net, 0);
            until_together(&net, "g", &[1, 2], BOUND).await;
            net.advance(BOUND).await;
            // the seed has a cluster of its own before the others find it
            [0, 3].into_iter().for_each(|node| start(&net, node, &[0]));
            until_together(&net, "g", &[0, 1, 2, 3], BOUND).await;
        });
    }
}

#[test]
fn pairs_that_join_through_each_other_become_one_cluster() {
    for seed in 1..=5 {
        run(seed, 4, async |net| {
            for (node, seeds) in [[1, 2, 3], [0, 2, 3], [3, 0, 1], [2, 0, 1]].iter().enumerate() {
                start(&net, node, seeds);
            }
            until_together(&net, "g", &[0, 1, 2, 3], BOUND).await;
        });
    }
}

#[test]
fn joining_again_through_a_restarted_seed_undoes_no_change_of_an_operator() {
    run(1, 3, async |net| {
        (0..3).for_each(|node| start(&net, node, &[0]));
        until_together(&net, "g", &[0, 1, 2], BOUND).await;
        net.stop(0);
        until_together(&net, "g", &[1, 2], BOUND).await;
        net.node(1).groups().rem("g", net.addr(2).sid().as_str()).await.unwrap();
        net.node(2).groups().rem("g", net.addr(1).sid().as_str()).await.unwrap();
        start(&net, 0, &[0]);
        until_together(&net, "all", &[0, 1, 2], BOUND).await;
        net.advance(BOUND).await;
        assert_eq!([view(&net, 1, "g").await, view(&net, 2, "g").await], [Some(vec![0, 1]), Some(vec![0, 2])]);
    });
}

#[test]
fn a_partition_heals_soon_after_many_nodes_have_died() {
    run(1, 43, async |net| {
        (0..3).for_each(|node| start(&net, node, &[0]));
        until_together(&net, "g", &[0, 1, 2], BOUND).await;
        // without their seed, only probes of failed peers can bring the two together
        net.stop(0);
        for first in (3..43).step_by(5) {
            (first..first + 5).for_each(|node| start(&net, node, &[1]));
            net.advance(Duration::from_millis(100)).await;
            (first..first + 5).for_each(|node| net.crash(node));
            until_together(&net, "g", &[1, 2], BOUND).await;
        }
        for apart in [0, 20, 400] {
            net.partition([[1]]);
            until_together(&net, "g", &[1], 4 * BOUND).await;
            until_together(&net, "g", &[2], 4 * BOUND).await;
            net.advance(Duration::from_secs(apart)).await;
            net.heal();
            until_together(&net, "g", &[1, 2], BOUND).await;
        }
    });
}

#[test]
fn a_newcomer_never_lists_a_node_that_was_gone_before_it_came() {
    run(1, 9, async |net| {
        (0..3).for_each(|node| start(&net, node, &[0]));
        until_together(&net, "g", &[0, 1, 2], BOUND).await;
        for newcomer in 3..9 {
            start(&net, newcomer, &[newcomer % 3]);
            for _ in 0..150 {
                net.advance(Duration::from_millis(10)).await;
                for gid in ["all", "g"] {
                    let seen = view(&net, newcomer, gid).await.unwrap_or_default();
                    assert!(
                        seen.iter().all(|node| *node < 3 || *node == newcomer),
                        "{newcomer} sees {seen:?} in {gid}"
                    );
                }
            }
            [Net::stop, Net::crash][newcomer % 2](&net, newcomer);
            until_together(&net, "g", &[0, 1, 2], BOUND).await;
        }
    });
}

/// Starts a node that states a name, at an address.
fn start_named(network: &Testbed, port: u16) -> NodeHandle {
    let mut settings = Settings::default();
    settings.seeds.push("seeds.example:8080".parse().unwrap());
    let named = NodeAddr::new(format!("node{port}.example"), port);
    let node = network.start_life(&named, port.into(), settings);
    network.route(&at(port), &named);
    node
}

#[test]
fn islands_behind_one_name_merge_and_then_ask_the_name_rarely() {
    in_virtual_time(async |network| {
        let mut nodes = Vec::new();
        // the name moves to other nodes
        for pair in [[1, 2], [3, 4]] {
            network.set_name("seeds.example", pair.map(at));
            let [one, other] = pair.map(|port| start_named(&network, port));
            until("they are a pair", || sees(&one, "all", other.nid())).await;
            nodes.extend([one, other]);
        }
        network.set_name("seeds.example", (1..=4).map(at));
        for (node, other) in nodes.iter().flat_map(|node| nodes.iter().map(move |other| (node, other))) {
            until_within(BOUND, "they are one cluster", || sees(node, "all", other.nid())).await;
        }
        sleep(BOUND).await;
        network.forget_requests();
        // the minute that is measured
        sleep(Duration::from_secs(60)).await;
        assert_eq!(network.receivers_of("sync"), []);
        let asked = network.receivers_of("ping").iter().filter(|to| to.ip() == at(1).ip()).count();
        assert!((4 * 6..=4 * 8).contains(&asked), "{asked}");
    });
}

#[test]
fn swarms_of_nodes_with_the_same_seeds_keep_the_guarantees() {
    let swarm = Swarm::new().nodes(2).kinds([Kind::Seeds]);
    let drawn = (1..).filter(|seed| (1..=8).contains(&swarm.scenario(*seed).beside.len()));
    let report = swarm.run(drawn.take(4)).unwrap();
    assert!(report.shown.is_empty(), "{}", serde_json::to_string_pretty(&report.shown).unwrap());
}

#[test]
fn a_node_that_cannot_reach_its_seed_fails_the_check_of_seeds() {
    let scenario = r#"{"seed": 1, "nodes": 1, "beside": [1], "latency": "constant:1", "watch": 1000, "events": [
        {"at": 0, "do": "break", "from": 1, "to": 0}, {"at": 1, "do": "join", "node": 1, "through": [0]}]}"#;
    let outcome = serde_json::from_str::<chinwag_simulation::scenario::Scenario>(scenario).unwrap().run(false).unwrap();
    let checks: Vec<&str> = outcome.violations.iter().map(|violation| violation.check).collect();
    assert_eq!(checks, ["nodes that reach a common seed are one cluster within 30 s"]);
}
