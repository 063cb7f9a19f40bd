//! Each member ends up in the groups that it was started in, once, and an operator has the last word.

use std::time::Duration;

use chinwag::Gid;
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation};

use crate::{
    seeds::{until_together, view},
    simulator::ms,
    support::form::sized,
};

const BOUND: Duration = Duration::from_secs(30);

/// Runs nodes that have formed their group through the first two, and one more that does not run yet.
fn formed(simulation: Simulation, nodes: usize, test: impl AsyncFnOnce(&Net)) {
    let running = simulation.nodes(nodes).seeds([0, 1]).beside([1]).without_scripts().run(async |net| {
        net.crash(nodes);
        until_together(&net, GROUP, &Vec::from_iter(0..nodes), BOUND).await;
        net.advance(Duration::from_secs(2)).await;
        test(&net).await;
    });
    running.unwrap();
}

fn join(net: &Net, node: usize) {
    net.join(node, &[0, 1], &[Gid::new(GROUP).unwrap()]);
}

async fn remove(net: &Net, member: usize) {
    let replies = net.node(0).group(GROUP).groups().rem(GROUP, net.addr(member).sid().as_str()).await.unwrap();
    assert!(replies.values.len() >= 3, "{replies:?}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_seed_that_pauses_at_any_moment_of_a_join_has_the_newcomer_in_its_group() {
    for moment in (5..130).step_by(sized(40, 10)) {
        formed(Simulation::realistic(1).latency(Latency::Constant(10)), 2, async |net| {
            join(net, 2);
            net.advance(ms(moment)).await;
            net.pause(0);
            net.advance(ms(2_200)).await;
            net.resume(0);
            until_together(net, GROUP, &[0, 1, 2], BOUND).await;
        });
    }
}

#[test]
fn a_member_that_an_operator_has_removed_stays_out_for_newcomers_and_after_restarts() {
    formed(Simulation::realistic(1).disk(Disk::new(1, Latency::Constant(1))), 4, async |net| {
        remove(net, 3).await;
        net.advance(Duration::from_secs(2)).await;
        net.restart(1);
        join(net, 4);
        until_together(net, "all", &[0, 1, 2, 3, 4], BOUND).await;
        net.advance(Duration::from_secs(10)).await;
        for node in [0, 1, 2, 4] {
            assert_eq!(view(net, node, GROUP).await.unwrap(), [0, 1, 2, 4], "node {node}");
        }
    });
}

#[test]
fn a_newcomer_does_not_list_its_seed_if_an_operator_has_removed_that() {
    formed(Simulation::realistic(1), 4, async |net| {
        remove(net, 3).await;
        net.join(4, &[3], &[Gid::new(GROUP).unwrap()]);
        until_together(net, "all", &[0, 1, 2, 3, 4], BOUND).await;
        net.advance(Duration::from_secs(10)).await;
        assert_eq!(view(net, 4, GROUP).await.unwrap(), [0, 1, 2, 4]);
    });
}

#[test]
fn a_member_that_is_silent_during_a_change_makes_it_later() {
    formed(Simulation::realistic(1), 4, async |net| {
        net.partition([[2]]);
        net.break_links(2);
        remove(net, 3).await;
        net.heal();
        until_together(net, GROUP, &[0, 1, 2], BOUND).await;
    });
}

#[test]
fn a_group_that_a_seed_creates_for_a_newcomer_has_the_members_that_came_through_another() {
    formed(Simulation::realistic(1), 3, async |net| {
        let other = [Gid::new("other").unwrap()];
        net.join(2, &[0], &other);
        net.advance(Duration::from_secs(5)).await;
        net.join(3, &[1], &other);
        net.advance(Duration::from_secs(5)).await;
        for node in 0..4 {
            assert_eq!(view(net, node, "other").await.unwrap(), [2, 3], "node {node}");
        }
    });
}
