//! Members that are away, that leave, or that an operator removes, in virtual time.

use std::time::Duration;

use chinwag::{Gid, NodeAddr, Remote, Value, protocol::swim::Status};
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation};

use crate::{
    seeds::{until_together, view},
    support::{form::sized, views::status},
};

const BOUND: Duration = Duration::from_secs(30);

/// The member that is away.
const AWAY: usize = 2;

/// A way to be away, and to return.
type Absence = (fn(&Net), fn(&Net));

const STOPPED: Absence = (|net| net.stop(AWAY), |net| net.restart(AWAY));
const CRASHED: Absence = (|net| net.crash(AWAY), |net| net.restart(AWAY));
const PAUSED: Absence = (|net| net.pause(AWAY), |net| net.resume(AWAY));
const CUT_OFF: Absence = (|net| net.partition([[AWAY]]), Net::heal);

/// Runs four members with disks, of which the first three are the group `g`, and a fifth node that knows nobody.
fn run(test: impl AsyncFnOnce(Net)) {
    let simulation = Simulation::new(1).nodes(4).beside([1]).without_scripts().with_membership();
    let simulation = (0..4).fold(simulation, |simulation, node| simulation.disk(Disk::new(node, Latency::Constant(1))));
    let running = simulation.run(async |net| {
        for node in 0..3 {
            put(&net, node, &[0, 1, 2]).await;
        }
        net.advance(Duration::from_secs(8)).await;
        test(net).await;
    });
    running.unwrap();
}

/// Runs `change` while a member is away, in each way, and `check` after it has returned. The short form has only the way `short`.
fn while_away(short: Absence, change: impl AsyncFn(&Net), check: impl AsyncFn(&Net)) {
    for (go, come) in sized(vec![short], vec![STOPPED, CRASHED, PAUSED, CUT_OFF]) {
        run(async |net| {
            go(&net);
            until_together(&net, "all", &[0, 1, 3], BOUND).await;
            net.advance(Duration::from_secs(2)).await;
            change(&net).await;
            come(&net);
            until_together(&net, "all", &[0, 1, 2, 3], BOUND).await;
            net.advance(Duration::from_secs(3)).await;
            check(&net).await;
        });
    }
}

async fn put(net: &Net, on: usize, members: &[usize]) {
    let members: Vec<NodeAddr> = members.iter().map(|member| net.addr(*member)).collect();
    net.node(on).groups().put("g", members).await.unwrap();
}

/// Calls a method of `groups` on all members of a group.
async fn change(net: &Net, among: &str, method: &str, arguments: Vec<Value>) {
    net.node(0).call(Gid::new(among).unwrap(), "groups", method, arguments).await.unwrap();
}

async fn membership(net: &Net, on: usize, method: &str, arguments: Vec<Value>) {
    net.node(on).call(Gid::local(), "membership", method, arguments).await.unwrap();
}

async fn tell(net: &Net, gid: &str, message: &str) {
    let _ = net.node(0).group(gid).gossip().send((message,), &Remote::new("record", "hear")).await.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_that_was_away_and_a_node_that_was_added_meanwhile_know_each_other() {
    // what `chinwag groups add` does
    let add = async |net: &Net| {
        change(net, "all", "change", vec!["add".into(), "g".into(), net.addr(3).to_value()]).await;
    };
    let check = async |net: &Net| until_together(net, "g", &[0, 1, 2, 3], BOUND).await;
    while_away(CUT_OFF, add, check);
    // the node through which the operator made the change forgets it
    let add_and_restart = async |net: &Net| {
        add(net).await;
        net.advance(Duration::from_secs(1)).await;
        net.restart(0);
    };
    while_away(STOPPED, add_and_restart, check);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_change_on_all_members_reaches_the_one_that_was_away() {
    let sees = |members: Option<&'static [usize]>| {
        async move |net: &Net| assert_eq!(view(net, AWAY, "g").await.as_deref(), members)
    };
    let rem = |node: usize| {
        async move |net: &Net| change(net, "g", "rem", vec!["g".into(), net.addr(node).sid().as_str().into()]).await
    };
    while_away(STOPPED, rem(1), sees(Some(&[0, 2])));
    while_away(PAUSED, rem(AWAY), sees(Some(&[0, 1])));
    while_away(CRASHED, async |net| change(net, "g", "del", vec!["g".into()]).await, sees(None));
    let set = |net: &Net| [0, 3].map(|node| net.addr(node)).into_iter().collect::<chinwag::protocol::group::Group>();
    while_away(
        CUT_OFF,
        async |net| change(net, "all", "put", vec!["g".into(), set(net).to_value()]).await,
        sees(Some(&[0, 3])),
    );
}

#[test]
fn a_member_that_was_away_performs_no_rumor_of_a_group_that_was_put_without_it() {
    // each node is changed on its own, so nobody tells the member
    let put_again = async |net: &Net| {
        for node in [0, 1] {
            net.node(node).groups().del("g").await.unwrap();
            put(net, node, &[0, 1]).await;
        }
        tell(net, "g", "while away").await;
    };
    while_away(CRASHED, put_again, async |net| {
        tell(net, "g", "afterwards").await;
        net.advance(Duration::from_secs(10)).await;
        assert_eq!([net.reach("while away").nodes, net.reach("afterwards").nodes], [2, 2]);
    });
}

#[test]
fn views_that_differ_on_purpose_stay_different_when_a_member_returns() {
    let on_one_node = async |net: &Net| {
        for node in [0, 1] {
            net.node(node).groups().add("g", net.addr(3)).await.unwrap();
        }
    };
    while_away(STOPPED, on_one_node, async |net| {
        assert_eq!(view(net, 0, "g").await.unwrap(), [0, 1, 2, 3]);
        assert_eq!((view(net, AWAY, "g").await.unwrap(), view(net, 3, "g").await), (vec![0, 1, 2], None));
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_dead_member_that_is_removed_is_no_longer_failed_and_may_start_again() {
    run(async |net| {
        net.vanish(AWAY);
        until_together(&net, "all", &[0, 1, 3], BOUND).await;
        for node in [0, 1, 3] {
            membership(&net, node, "remove", vec![net.addr(AWAY).to_value()]).await;
        }
        net.join(4, &[0], &[]);
        net.advance(Duration::from_secs(10)).await;
        for node in [0, 1, 3, 4] {
            assert_eq!(status(&net.node(node), net.addr(AWAY).nid()).await, Some(Status::Left));
        }
        net.restart(AWAY);
        until_together(&net, "g", &[0, 1, 2], BOUND).await;
    });
}

#[test]
fn a_node_that_has_left_is_not_ready_hears_nothing_seeds_nobody_and_can_rejoin() {
    run(async |net| {
        let left = net.node(AWAY);
        left.membership().leave().await.unwrap();
        until_together(&net, "g", &[0, 1], BOUND).await;
        net.join(4, &[AWAY, 0], &[]);
        tell(&net, GROUP, "without it").await;
        net.advance(BOUND).await;
        until_together(&net, "all", &[0, 1, 3, 4], Duration::ZERO).await;
        assert!(!left.health().await.is_ready());
        assert_eq!(net.reach("without it").nodes, 3);

        left.membership().rejoin().await.unwrap();
        until_together(&net, "all", &[0, 1, 2, 3, 4], BOUND).await;
        until_together(&net, "g", &[0, 1, 2], BOUND).await;
        assert!(left.health().await.is_ready());
    });
}
