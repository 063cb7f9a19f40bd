//! An address that has never answered is in `all` for as long as a group has it.

use std::time::Duration;

use chinwag::NodeAddr;
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation};

use crate::support::views::{sees, status};

/// Long enough for every node to have asked an address in vain.
const SETTLING: Duration = Duration::from_secs(10);

fn nobody() -> NodeAddr {
    NodeAddr::new("127.0.0.9", 9090)
}

fn three_nodes(test: impl AsyncFnOnce(&Net)) {
    let simulation = Simulation::realistic(1).nodes(3).without_scripts().disk(Disk::new(0, Latency::Constant(1)));
    simulation.run(async |net| test(&net).await).unwrap();
}

/// Returns the nodes that have the address in `all`.
async fn listing(net: &Net) -> Vec<usize> {
    let mut nodes = Vec::new();
    for node in 0..net.len() {
        if sees(&net.node(node), "all", nobody().key()).await {
            nodes.push(node);
        }
    }
    nodes
}

#[test]
fn an_address_leaves_all_with_its_last_group_however_it_leaves_that() {
    for pause in [Duration::ZERO, SETTLING] {
        three_nodes(async |net| {
            let node = net.node(0);
            let groups = node.groups();
            for gid in ["removed", "replaced", "deleted"] {
                groups.put(gid, [net.addr(0), nobody()]).await.unwrap();
            }
            net.advance(pause).await;
            groups.rem("removed", nobody().sid().as_str()).await.unwrap();
            groups.put("replaced", [net.addr(0)]).await.unwrap();
            assert_eq!(listing(net).await, [0]);
            groups.del("deleted").await.unwrap();
            assert!(listing(net).await.is_empty());

            groups.add("removed", nobody()).await.unwrap();
            assert_eq!(listing(net).await, [0]);
            groups.rem("removed", nobody().sid().as_str()).await.unwrap();
            let sum = net.node(0).group("all").status().counts().await.unwrap();
            assert!(sum.errors.is_empty(), "{sum:?}");

            groups.add("replaced", nobody()).await.unwrap();
            groups.put("replaced", [net.addr(0)]).await.unwrap();
            net.advance(SETTLING).await;
            assert_eq!(status(&net.node(0), nobody().nid()).await, None);
            net.restart(0);
            net.advance(SETTLING).await;
            assert!(listing(net).await.is_empty());
        });
    }
}

#[test]
fn a_member_that_has_missed_the_removal_drops_the_address_too() {
    three_nodes(async |net| {
        let town = net.node(1).group(GROUP);
        let groups = town.groups();
        assert_eq!(groups.add(GROUP, nobody()).await.unwrap().values.len(), 3);
        net.advance(SETTLING).await;
        assert_eq!(listing(net).await, [0, 1, 2]);
        net.crash(0);
        assert_eq!(groups.rem(GROUP, nobody().sid().as_str()).await.unwrap().values.len(), 2);
        net.restart(0);
        net.advance(3 * SETTLING).await;
        assert!(listing(net).await.is_empty());
    });
}

#[test]
fn an_address_that_an_edit_of_all_has_named_stays_and_so_does_a_node_that_has_answered() {
    three_nodes(async |net| {
        let node = net.node(0);
        let groups = node.groups();
        groups.put("crew", [net.addr(1), nobody()]).await.unwrap();
        groups.add("all", nobody()).await.unwrap();
        groups.del("crew").await.unwrap();
        net.advance(SETTLING).await;
        assert_eq!(listing(net).await, [0]);
        assert!(sees(&net.node(0), "all", net.addr(1).key()).await);
    });
}

#[test]
fn a_node_whose_group_is_deleted_before_it_was_asked_still_joins() {
    let run = Simulation::realistic(1).nodes(1).beside([1]).without_scripts().run(async |net| {
        net.node(0).groups().put("crew", [net.addr(1)]).await.unwrap();
        net.node(0).groups().del("crew").await.unwrap();
        net.advance(SETTLING).await;
        sees(&net.node(0), "all", net.addr(1).key()).await
    });
    assert!(run.unwrap());
}

#[test]
fn an_address_stays_in_all_while_membership_is_off() {
    let run = Simulation::new(1).run(async |net| {
        net.node(0).groups().put("crew", [nobody()]).await.unwrap();
        net.node(0).groups().del("crew").await.unwrap();
        net.advance(SETTLING).await;
        net.node(0).groups().get("all").await.unwrap().contains(&nobody().key())
    });
    assert!(run.unwrap());
}
