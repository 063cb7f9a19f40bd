//! A node finds its own cluster, and limits cut nothing silently, in virtual time.

use std::time::Duration;

use chinwag::{Gid, membership::Settings};
use chinwag_protocol::swim::Status;
use chinwag_simulation::{Disk, Latency, Net, Simulation};

use crate::{
    seeds::{until_together, view},
    support::form::sized,
};

const BOUND: Duration = Duration::from_secs(30);

/// Nodes with membership.
fn simulation(seed: u64, nodes: usize, change: impl FnOnce(&mut Settings)) -> Simulation {
    let mut settings = Settings::default();
    change(&mut settings);
    let simulation = Simulation::new(seed).nodes(1).beside(vec![1; nodes - 1]).latency(Latency::Uniform(1, 5));
    simulation.without_scripts().settings(settings.into())
}

/// Runs a test in which no node runs yet.
fn run(simulation: Simulation, test: impl AsyncFnOnce(&Net)) {
    let running = simulation.run(async |net| {
        (0..net.len()).for_each(|node| net.crash(node));
        test(&net).await;
    });
    running.unwrap();
}

/// Starts nodes in the group `g`, and waits until they are ready.
async fn start(net: &Net, nodes: impl IntoIterator<Item = usize>, seed: usize) {
    for node in nodes {
        net.join(node, &[seed], &[Gid::new("g").unwrap()]);
        tokio::time::timeout(BOUND, net.node(node).ready()).await.unwrap().unwrap();
    }
}

async fn statuses(net: &Net, on: usize) -> Vec<Status> {
    net.node(on).membership().list().await.unwrap().values().map(|standing| standing.status).collect()
}

#[test]
fn the_survivor_of_a_pair_stays_out_of_a_cluster_that_gets_the_address_of_its_peer() {
    run(simulation(1, 4, |_| {}), async |net| {
        start(net, [0, 1], 0).await;
        start(net, [2, 3], 2).await;
        net.crash(1);
        until_together(net, "all", &[0], BOUND).await;
        start(net, [1], 2).await;
        net.advance(2 * BOUND).await;
        assert_eq!([view(net, 0, "all").await, view(net, 2, "all").await], [Some(vec![0]), Some(vec![1, 2, 3])]);
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_with_a_long_list_of_seeds_is_ready_only_with_the_values() {
    for seed in 1..=sized(1, 3) {
        run(simulation(seed, 6, |_| {}).absent_seeds(300), async |net| {
            start(net, [0], 0).await;
            net.node(0).group("g").counter("visits").add(7).await.unwrap();
            for node in 1..6 {
                start(net, [node], 0).await;
                assert_eq!(net.node(node).group("g").counter("visits").get(), 7);
            }
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_share_more_groups_than_one_list_of_a_message_holds() {
    // one list holds 256 groups
    let groups = Vec::from_iter((0..sized(260, 300)).map(|number| Gid::new(format!("tenant-{number}")).unwrap()));
    let until_shared = async |net: &Net| {
        for gid in groups.iter().rev() {
            until_together(net, gid.as_str(), &[0, 1, 2], BOUND).await;
        }
    };
    let three = || Simulation::realistic(1).nodes(3).seeds([0]).without_scripts();
    run(three(), async |net| {
        (0..3).for_each(|node| net.join(node, &[0], &groups));
        until_shared(net).await;
    });
    let restarted = three().disk(Disk::new(2, Latency::Constant(1))).run(async |net| {
        for (node, gid) in (0..3).flat_map(|node| groups.iter().map(move |gid| (node, gid))) {
            net.node(node).groups().put(gid.as_str(), [0, 1, 2].map(|member| net.addr(member))).await.unwrap();
        }
        net.stop(2);
        net.advance(Duration::from_secs(3)).await;
        net.restart(2);
        until_shared(&net).await;
    });
    restarted.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn departed_members_make_room_and_a_full_cluster_says_that_it_is() {
    run(simulation(1, 10, |settings| settings.detection.members = 2), async |net| {
        start(net, [0, 1], 0).await;
        for node in 2..8 {
            start(net, [node], 0).await;
            until_together(net, "g", &[0, 1, node], BOUND).await;
            if node % 2 == 0 {
                net.crash(node)
            } else {
                net.stop(node)
            }
            until_together(net, "g", &[0, 1], BOUND).await;
        }
        start(net, [8], 0).await;
        net.join(9, &[0], &[]);
        net.advance(BOUND).await;
        let waits = net.node(9).waits_for();
        assert!(waits.values().any(|what| what.contains("--max-members")), "{waits:?}");
        net.stop(8);
        until_together(net, "all", &[0, 1, 9], BOUND).await;
    });
}

#[test]
fn an_absent_member_keeps_its_groups_while_more_nodes_pass_than_are_remembered() {
    let small = simulation(1, 15, |settings| settings.detection.remembered = 4);
    let running = small.nodes(3).seeds([0]).disk(Disk::new(2, Latency::Constant(1))).run(async |net| {
        let net = &net;
        for node in 0..3 {
            net.node(node).groups().put("shop", [0, 1, 2].map(|member| net.addr(member))).await.unwrap();
        }
        net.advance(Duration::from_secs(2)).await;
        for node in 2..sized(10, 15) {
            start(net, (node > 2).then_some(node), 0).await;
            net.stop(node);
            net.advance(Duration::from_secs(2)).await;
        }
        net.restart(2);
        until_together(net, "shop", &[0, 1, 2], BOUND).await;
    });
    running.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_hung_member_is_removed_although_some_members_cannot_vote() {
    for (nodes, without_vote) in [(3, 1), (5, 1), (5, 2)] {
        run(simulation(1, nodes, |_| {}), async |net| {
            start(net, 0..nodes, 0).await;
            net.advance(BOUND).await;
            net.vanish(nodes - 1);
            for node in 0..without_vote {
                net.node(node).groups().rem("all", net.addr(nodes - 1).sid().as_str()).await.unwrap();
            }
            until_together(net, "all", &Vec::from_iter(0..nodes - 1), BOUND).await;
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_that_go_together_have_left_and_none_has_failed() {
    for (seed, nodes) in [(1, 12), (2, 12), (3, 30)] {
        run(simulation(seed, nodes, |_| {}), async |net| {
            start(net, 0..nodes, 0).await;
            net.advance(Duration::from_secs(3)).await;
            (1..nodes).for_each(|node| net.stop(node));
            net.advance(BOUND).await;
            let left = statuses(net, 0).await.into_iter().filter(|status| *status == Status::Left).count();
            assert_eq!(left, nodes - 1, "{:?}", statuses(net, 0).await);
        });
    }
}

#[test]
fn a_removed_counter_is_gone_with_the_shares_of_former_processes_and_begins_again() {
    run(simulation(1, 4, |_| {}), async |net| {
        let visits = |node: usize| net.node(node).group("g").counter("visits");
        start(net, 0..4, 0).await;
        for node in 0..4 {
            visits(node).add(1).await.unwrap();
        }
        net.stop(3);
        net.advance(Duration::from_secs(5)).await;
        assert_eq!(visits(1).get(), 4);
        visits(1).remove().await.unwrap();
        net.advance(Duration::from_secs(5)).await;
        let exported = net.node(0).call(Gid::new("g").unwrap(), "maps", "export", ()).await.unwrap().into_value();
        assert_eq!((visits(0).get(), exported.as_array().unwrap().len()), (0, 0));
        visits(0).add(2).await.unwrap();
        start(net, [3], 0).await;
        net.advance(Duration::from_secs(5)).await;
        assert_eq!([0, 1, 2, 3].map(|node| visits(node).get()), [2; 4]);
    });
}
