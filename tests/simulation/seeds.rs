//! Nodes that have the same seeds end as one cluster, in virtual time.

use std::time::Duration;

use chinwag::{
    Gid, NodeAddr,
    actors::handle::NodeHandle,
    membership::{Seed, Settings},
};
use chinwag_protocol::join::{LINGER, LINGER_ALONE};
use chinwag_simulation::{Latency, Net, Simulation, Swarm, kinds::Kind};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    support::{form::sized, until, until_within},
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
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_seed_that_ends_and_starts_again_becomes_a_member_again() {
    for end in [Net::stop, Net::crash, Net::vanish] {
        run(1, 4, async |net| {
            (0..3).for_each(|node| start(&net, node, &[0]));
            until_together(&net, "g", &[0, 1, 2], BOUND).await;
            end(&net, 0);
            until_together(&net, "g", &[1, 2], BOUND).await;
            net.advance(BOUND).await;
            // the seed has a cluster of its own before the others find it
            for node in [0, 3] {
                start(&net, node, &[0]);
            }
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
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_partition_heals_soon_after_many_nodes_have_died() {
    let nodes = sized(18, 43);
    run(1, nodes, async |net| {
        (0..3).for_each(|node| start(&net, node, &[0]));
        until_together(&net, "g", &[0, 1, 2], BOUND).await;
        // without their seed, only probes of failed peers can bring the two together
        net.stop(0);
        for first in (3..nodes).step_by(5) {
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
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_never_lists_a_node_that_was_gone_before_it_came() {
    run(1, 9, async |net| {
        (0..3).for_each(|node| start(&net, node, &[0]));
        until_together(&net, "g", &[0, 1, 2], BOUND).await;
        for newcomer in 3..sized(6, 9) {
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
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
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
        sleep(Duration::from_mins(1)).await;
        assert_eq!(network.receivers_of("sync"), []);
        let asked = network.receivers_of("ping").iter().filter(|to| to.ip() == at(1).ip()).count();
        assert!((4 * 6..=4 * 8).contains(&asked), "{asked}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn swarms_of_nodes_with_the_same_seeds_keep_the_guarantees() {
    let swarm = Swarm::new().nodes(2).kinds([Kind::Seeds]);
    let drawn = (1..).filter(|seed| (1..=8).contains(&swarm.scenario(*seed).beside.len()));
    let report = swarm.run(drawn.take(sized(1, 4))).unwrap();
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

/// Starts the node at a port in the group `web`, with the nodes at these ports as its seeds.
fn start_seeded(network: &Testbed, port: u16, life: u64, seeds: &[u16]) -> NodeHandle {
    let mut settings = Settings::default();
    settings.seeds.extend(seeds.iter().map(|seed| Seed::from(&at(*seed))));
    settings.groups.push(Gid::new("web").unwrap());
    network.start_life(&at(port), life, settings)
}

/// Returns how long a node takes to become ready.
async fn time_to_ready(node: &NodeHandle) -> Duration {
    let began = Instant::now();
    timeout(BOUND, node.ready()).await.unwrap_or_else(|_| panic!("it waits for {:?}", node.waits_for())).unwrap();
    began.elapsed()
}

/// Makes a node silent to newcomers.
fn silence(network: &Testbed, port: u16) {
    for method in ["sync", "settled"] {
        network.lose(&at(port), method);
    }
}

#[test]
fn silent_seeds_delay_a_newcomer_by_one_timeout_if_another_seed_is_settled() {
    in_virtual_time(async |network| {
        for port in 1..=4 {
            let seeds: &[u16] = if port == 1 { &[] } else { &[1] };
            assert!(time_to_ready(&start_seeded(&network, port, 1, seeds)).await < Duration::from_millis(50));
        }
        assert_eq!(network.receivers_of("settled"), vec![at(1); 3], "joining costs one question");
        for port in [1, 2] {
            silence(&network, port);
        }
        let newcomer = start_seeded(&network, 5, 1, &[1, 2, 3]);
        assert!(time_to_ready(&newcomer).await < Duration::from_millis(2_100));
        assert!(sees(&newcomer, "web", at(3).nid()).await);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_silent_seed_keeps_new_nodes_waiting_until_it_answers_or_an_operator_overrides() {
    for overrides in [false, true] {
        in_virtual_time(async |network| {
            time_to_ready(&start_seeded(&network, 1, 1, &[])).await;
            silence(&network, 1);
            // the second knows of the silent seed only from the first
            let waiting = [start_seeded(&network, 2, 1, &[1]), start_seeded(&network, 3, 1, &[2])];
            sleep(sized(BOUND, 4 * BOUND)).await;
            for node in &waiting {
                let said = &node.waits_for()["membership"];
                assert!(said.starts_with("the seed 10.0.0.1:1, which does not answer"), "{said}");
            }
            if overrides {
                drop(waiting[0].call(Gid::local(), "status", "ready", Vec::new()).await.unwrap());
            } else {
                network.heal();
            }
            for node in &waiting {
                time_to_ready(node).await;
                assert!(overrides || sees(node, "web", at(1).nid()).await);
            }
        });
    }
}

#[test]
fn a_cluster_that_starts_from_nothing_becomes_ready_together_or_in_order() {
    in_virtual_time(async |network| {
        let together = [1, 2, 3].map(|port| start_seeded(&network, port, 1, &[1, 2, 3]));
        assert!(join_all(together.iter().map(time_to_ready)).await.iter().all(|time| *time < 2 * LINGER));
        assert!(time_to_ready(&start_seeded(&network, 4, 1, &[4])).await < LINGER, "it is its only seed");
        assert!(time_to_ready(&start_seeded(&network, 5, 1, &[6])).await >= LINGER_ALONE, "its seed refuses");
        // A headless service has no address at first, and then those of the pods that run.
        network.set_name("seeds.example", []);
        for port in 7..=9 {
            let pod = start_named(&network, port);
            assert!(time_to_ready(&pod).await < if port == 7 { LINGER_ALONE + LINGER } else { LINGER });
            assert_eq!(pod.groups().get("all").await.unwrap().len(), usize::from(port) - 6);
            network.set_name("seeds.example", (7..=port).map(at));
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn seeds_that_restart_together_are_ready_only_with_the_members_that_ran_on() {
    for (away, restarted) in [(0, 1), (300, 2), (5_000, 1), (20_000, 2)] {
        for says_farewell in [false, true] {
            in_virtual_time(async |network| {
                let nodes = [1, 2, 3].map(|port| start_seeded(&network, port, 1, &[1, 2]));
                until_of_one_cluster(&nodes).await;
                join_all(nodes.iter().map(time_to_ready)).await;
                for (node, port) in nodes.iter().zip(1..=2) {
                    if says_farewell {
                        node.membership().leave().await.unwrap();
                    }
                    network.crash(&at(port));
                }
                sleep(Duration::from_millis(away)).await;
                // this network closes no connections, so the member notices a crash only by its next probes
                let restarted = if !says_farewell && away < 2_000 { 1 } else { restarted };
                let seeds: Vec<_> = (1..=restarted).map(|port| start_seeded(&network, port, 60_000, &[1, 2])).collect();
                let knows_member = async |seed| {
                    time_to_ready(seed).await;
                    sees(seed, "web", at(3).nid()).await
                };
                assert!(!join_all(seeds.iter().map(knows_member)).await.contains(&false), "{away} {says_farewell}");
            });
        }
    }
}
