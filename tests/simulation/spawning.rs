//! A group's `status.spawn` ends with all members listing all, in virtual time.

use std::{rc::Rc, time::Duration};

use chinwag::{CallError, Gid, NodeAddr, NodeHandle, Value, membership::Settings, protocol::swim::Status};
use chinwag_actors::launcher::{Launched, Launcher};
use chinwag_simulation::{
    kinds::Kind,
    scenario::{Action, Edit, Scenario},
};
use futures_util::future::join_all;

use crate::{
    support::{form::sized, until_within},
    testbed::*,
};

/// Starts nodes on a testbed, and keeps their handles.
#[derive(Clone)]
struct Nursery(Testbed, Rc<std::cell::RefCell<Vec<NodeHandle>>>);

impl Nursery {
    fn start(&self, at: &NodeAddr) -> NodeHandle {
        self.start_with(at, Settings::default())
    }

    fn start_with(&self, at: &NodeAddr, settings: Settings) -> NodeHandle {
        let node = self.0.start_prepared(at, 1, settings, |given| given.launcher = Some(Rc::new(self.clone())));
        self.1.borrow_mut().push(node.clone());
        node
    }

    async fn until_all_list(&self, members: usize) {
        let nodes = self.1.borrow().clone();
        let lists_all =
            async |node: &NodeHandle| node.groups().get("team").await.is_ok_and(|group| group.len() == members);
        let all_do = || async { join_all(nodes.iter().map(&lists_all)).await.into_iter().all(|does| does) };
        until_within(Duration::from_mins(1), "all list all", all_do).await;
        assert_eq!(nodes.len(), members);
    }
}

impl Launcher for Nursery {
    fn launch(&self, config: &Value) -> Result<Launched, CallError> {
        let at = NodeAddr::from_value(config)?.bare();
        let Some(Value::Function(on_start)) = config.get("onStart").cloned() else {
            panic!("{config:?} has no callback")
        };
        let node = self.start(&at);
        chinwag_actors::task::spawn(async move { drop(node.apply(on_start, vec![Value::Null, at.to_value()]).await) });
        Ok(Launched::new(std::future::pending(), || {}, drop))
    }
}

/// Runs three nodes that were put into the group `team`.
fn with_team(test: impl AsyncFnOnce(&Nursery, [NodeHandle; 3])) {
    in_virtual_time(async |network| {
        let nursery = Nursery(network, Rc::default());
        let nodes = [1, 2, 3].map(|port| nursery.start(&at(port)));
        for node in &nodes {
            node.groups().put("team", [1, 2, 3].map(at)).await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        test(&nursery, nodes).await;
    });
}

#[test]
fn nodes_that_members_spawn_at_once_list_each_other() {
    with_team(async |nursery, nodes| {
        let spawn = async |(node, port): (&NodeHandle, u16)| node.group("team").status().spawn(at(port)).await.unwrap();
        join_all(nodes.iter().cycle().zip(4..10).map(spawn)).await;
        nursery.until_all_list(9).await;
    });
}

#[test]
fn children_that_end_right_after_their_spawn_are_forgotten() {
    in_virtual_time(async |network| {
        let nursery = Nursery(network, Rc::default());
        let parent = nursery.start(&at(1));
        for port in 2..10 {
            parent.status().spawn(at(port)).await.unwrap();
            nursery.0.crash(&at(port));
        }
        let is_alone = async || parent.groups().get("all").await.unwrap().len() == 1;
        until_within(Duration::from_mins(1), "the parent is alone", is_alone).await;
    });
}

#[test]
fn a_node_that_is_spawned_or_told_to_join_reports_no_member_that_had_left() {
    for is_spawned in [true, false] {
        with_team(async |nursery, [first, _, gone]| {
            gone.call(Gid::local(), "membership", "leave", ()).await.unwrap();
            let has_left = async || !sees(&first, "all", gone.nid()).await;
            until_within(Duration::from_secs(10), "the member has left", has_left).await;
            if is_spawned {
                first.status().spawn(at(4)).await.unwrap();
            } else {
                let newcomer = nursery.start(&at(4));
                newcomer.call(Gid::local(), "membership", "join", vec![at(1).to_value()]).await.unwrap();
            }
            let newcomer = nursery.1.borrow()[3].clone();
            assert_eq!(status(&newcomer, gone.nid()).await, Some(Status::Left));
            let mut events = newcomer.events().await.unwrap();
            while let Ok(Some(event)) = tokio::time::timeout(Duration::from_secs(10), events.next()).await {
                assert!(event.peer().is_none_or(|peer| !peer.node.is_same_node(gone.addr())), "{event:?}");
            }
            assert_eq!(newcomer.groups().get("all").await.unwrap().len(), 3);
        });
    }
}

/// Keeps edits from a member, and lets nobody compare rosters.
fn lose_edits(network: &Testbed, member: &NodeHandle) {
    network.lose(member.addr(), "edit");
    for port in 1..=3 {
        network.lose(&at(port), "rosters");
    }
}

#[test]
fn a_member_that_has_missed_a_spawn_lists_the_new_node() {
    with_team(async |nursery, [first, _, third]| {
        lose_edits(&nursery.0, &third);
        first.group("team").status().spawn(at(4)).await.unwrap();
        assert_eq!(third.groups().get("team").await.unwrap().len(), 3);
        nursery.0.heal();
        nursery.until_all_list(4).await;
    });
}

#[test]
fn nodes_that_are_spawned_by_members_that_miss_each_other_list_each_other() {
    with_team(async |nursery, [first, _, third]| {
        for (parent, port) in [(&first, 4), (&third, 5)] {
            lose_edits(&nursery.0, &first);
            lose_edits(&nursery.0, &third);
            parent.group("team").status().spawn(at(port)).await.unwrap();
        }
        let fourth = nursery.1.borrow()[3].clone();
        assert_eq!(fourth.groups().get("team").await.unwrap().len(), 4);
        nursery.0.heal();
        nursery.until_all_list(5).await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_swarm_edits_groups_and_each_ends_as_it_was_asked() {
    let kinds = [Kind::Edits].into();
    let spawns = |scenario: &Scenario| {
        scenario.events.iter().any(|event| matches!(event.what, Action::Edit { how: Edit::Spawn, .. }))
    };
    let drawn = (0..).map(|seed| Scenario::drawn_with(seed, &kinds));
    for scenario in drawn.filter(|scenario| scenario.nodes <= 10 && spawns(scenario)).take(sized(1, 8)) {
        assert_eq!(scenario.run(false).unwrap().violations, [], "seed {}", scenario.seed);
    }
}

#[test]
fn a_spawned_node_does_not_list_a_member_that_was_started_in_the_group_and_removed() {
    in_virtual_time(async |network| {
        let (nursery, mut settings) = (Nursery(network, Rc::default()), Settings::default());
        settings.groups = vec!["team".parse().unwrap()];
        settings.seeds = vec![(&at(1)).into()];
        let [first, _, third] = [1, 2, 3].map(|port| nursery.start_with(&at(port), settings.clone()));
        nursery.until_all_list(3).await;
        assert!(first.group("team").groups().rem("team", third.sid().as_str()).await.unwrap().errors.is_empty());
        first.group("team").status().spawn(at(4)).await.unwrap();
        tokio::time::sleep(Duration::from_secs(30)).await;
        let born = nursery.1.borrow()[3].clone();
        assert!(born.groups().get("all").await.unwrap().contains(&third.addr().key()));
        assert_eq!(born.groups().get("team").await.unwrap(), first.groups().get("team").await.unwrap());
    });
}
