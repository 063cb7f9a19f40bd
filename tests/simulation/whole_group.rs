//! An operator's command means the whole group, through whichever node it goes. A private edit stays private.

use std::time::Duration;

use chinwag::Value;
use chinwag_protocol::{
    call::{ErrorKind, Remote},
    group::Group,
    identity::Gid,
};
use chinwag_simulation::{Disk, GROUP, Latency, Net, Simulation};

pub(crate) const CREW: &str = "crew";

pub(crate) fn set(net: &Net, nodes: &[usize]) -> Value {
    Group::from_iter(nodes.iter().map(|node| net.addr(*node))).to_value()
}

pub(crate) fn sid(net: &Net, node: usize) -> Value {
    net.addr(node).sid().as_str().into()
}

pub(crate) async fn command(net: &Net, through: usize, method: &str, argument: Value) {
    let arguments = vec![method.into(), CREW.into(), argument];
    let answers = net.node(through).call(Gid::all(), "groups", "change", arguments).await.unwrap().into_value();
    assert!(answers.as_object().unwrap().iter().all(|(_, why)| why.is_nullish()), "{answers:?}");
}

pub(crate) async fn call(net: &Net, node: usize, on: &str, method: &str, argument: Value) {
    let arguments = vec![CREW.into(), argument];
    net.node(node).call(on.parse::<Gid>().unwrap(), "groups", method, arguments).await.unwrap();
}

pub(crate) async fn view(net: &Net, node: usize, gid: &str) -> Option<Vec<usize>> {
    let members = net.node(node).group(gid).members().await.ok()?;
    Some((0..net.len()).filter(|member| members.contains(&net.addr(*member).nid())).collect())
}

pub(crate) async fn until_view(net: &Net, node: usize, gid: &str, expected: &[usize]) {
    for _ in 0..200 {
        if view(net, node, gid).await.as_deref() == Some(expected) {
            return;
        }
        net.advance(Duration::from_millis(100)).await;
    }
    assert_eq!(view(net, node, gid).await.as_deref(), Some(expected), "node {node}");
}

fn five() -> Simulation {
    Simulation::realistic(1).nodes(5)
}

#[test]
fn commands_find_the_members_through_a_node_that_has_never_heard_of_the_group() {
    let test = five().run(|net| async move {
        command(&net, 0, "put", set(&net, &[0, 1])).await;
        command(&net, 4, "add", net.addr(2).to_value()).await;
        command(&net, 4, "rem", sid(&net, 1)).await;
        assert_eq!(view(&net, 2, CREW).await, Some(vec![0, 2]));
        command(&net, 3, "put", set(&net, &[3, 4])).await;
        assert_eq!(view(&net, 0, CREW).await, Some(vec![3, 4]));
    });
    test.unwrap();
}

#[test]
fn commands_reach_the_members_that_an_overlay_hides() {
    let test = five().run(|net| async move {
        command(&net, 0, "put", set(&net, &[0, 1, 2, 3, 4])).await;
        for node in 0..5 {
            call(&net, node, "local", "put", set(&net, &[(node + 4) % 5, node, (node + 1) % 5])).await;
        }
        command(&net, 0, "rem", sid(&net, 2)).await;
        assert_eq!(view(&net, 3, CREW).await, Some(vec![3, 4]));
        command(&net, 0, "del", Value::Null).await;
        for node in 0..5 {
            assert_eq!(view(&net, node, CREW).await, None, "node {node}");
        }
    });
    test.unwrap();
}

#[test]
fn an_outsider_that_has_put_a_group_follows_the_edits_of_its_members() {
    for is_by_command in [true, false] {
        let test = five().run(|net| async move {
            if is_by_command {
                command(&net, 0, "put", set(&net, &[1, 2])).await;
            } else {
                call(&net, 0, "local", "put", set(&net, &[1, 2])).await;
                call(&net, 0, CREW, "put", set(&net, &[1, 2])).await;
            }
            call(&net, 1, CREW, "add", net.addr(3).to_value()).await;
            call(&net, 1, CREW, "rem", sid(&net, 2)).await;
            until_view(&net, 0, CREW, &[1, 3]).await;
        });
        test.unwrap();
    }
}

#[test]
fn a_local_add_and_the_same_on_the_group_give_the_new_member_the_whole_group() {
    let test = five().run(|net| async move {
        for on in ["local", CREW] {
            call(&net, 0, on, "put", set(&net, &[0, 1, 2])).await;
        }
        for on in ["local", CREW] {
            call(&net, 0, on, "add", net.addr(3).to_value()).await;
        }
        assert_eq!(view(&net, 3, CREW).await, Some(vec![0, 1, 2, 3]));
    });
    test.unwrap();
}

#[test]
fn a_node_that_returns_to_all_performs_no_rumor_of_the_time_between() {
    let test = five().run(|net| async move {
        let all = net.node(0).group("all");
        let tell = async |message: &str| {
            drop(all.gossip().send((message,), &Remote::new("record", "hear")).await.unwrap());
            net.advance(Duration::from_secs(3)).await;
        };
        tell("before").await;
        drop(all.groups().rem("all", net.addr(3).sid().as_str()).await.unwrap());
        tell("between").await;
        drop(all.groups().add("all", net.addr(3)).await.unwrap());
        tell("after").await;
        let heard = Vec::from_iter(net.heard(3).into_iter().map(|heard| heard.message.to_string()));
        assert_eq!(heard, ["before", "after"]);
    });
    test.unwrap();
}

#[test]
fn a_put_on_the_group_has_reached_its_new_members_when_it_answers() {
    let test = five().run(|net| async move {
        call(&net, 0, "all", "put", set(&net, &[0, 1])).await;
        let mut caller = 0;
        for members in [&[3, 4][..], &[0, 1], &[2], &[1, 2, 3]] {
            call(&net, caller, CREW, "put", set(&net, members)).await;
            for node in members {
                assert_eq!(view(&net, *node, CREW).await.as_deref(), Some(members), "node {node}");
            }
            caller = members[0];
        }
    });
    test.unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_local_put_and_the_same_on_the_group_reach_the_members_that_they_replace() {
    for sets in [[&[1][..], &[2], &[1]], [&[1, 2], &[2, 3], &[1, 2]], [&[0, 1, 3], &[0, 1], &[0, 1, 3]]] {
        let test = five().run(|net| async move {
            let mut former: &[usize] = &[];
            for members in sets {
                call(&net, 0, "local", "put", set(&net, members)).await;
                call(&net, 0, CREW, "put", set(&net, members)).await;
                for node in former {
                    assert_eq!(view(&net, *node, CREW).await.as_deref(), Some(members), "node {node} of {sets:?}");
                }
                former = members;
            }
        });
        test.unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_command_through_a_stranger_edits_a_group_whose_members_are_all_away() {
    for method in ["del", "rem"] {
        let test = five().disk(Disk::new(2, Latency::Constant(1))).run(|net| async move {
            command(&net, 0, "put", set(&net, &[2])).await;
            net.crash(2);
            until_view(&net, 0, CREW, &[]).await;
            until_view(&net, 4, "all", &[0, 1, 3, 4]).await;
            command(&net, 4, method, if method == "rem" { sid(&net, 2) } else { Value::Null }).await;
            net.restart(2);
            net.advance(Duration::from_secs(15)).await;
            assert_eq!(view(&net, 2, CREW).await, (method == "rem").then(Vec::new), "{method}");
        });
        test.unwrap();
    }
}

#[test]
fn a_newcomer_does_not_inherit_a_private_removal_that_a_nested_call_has_made() {
    let test = Simulation::realistic(1).nodes(4).seeds([0]).run(|net| async move {
        let removal = Value::from(vec![GROUP.into(), sid(&net, 2)]);
        let remote = Remote::new("groups", "rem").on(net.addr(0)).to_value();
        net.node(1).call(Gid::local(), "comm", "send", vec![removal, remote]).await.unwrap();
        assert_eq!(view(&net, 0, GROUP).await, Some(vec![0, 1, 3]));
        net.restart(3);
        net.advance(Duration::from_secs(5)).await;
        until_view(&net, 3, GROUP, &[0, 1, 2, 3]).await;
    });
    test.unwrap();
}

#[test]
fn a_node_that_is_joining_answers_local_calls_and_no_call_on_a_group() {
    let test = Simulation::realistic(1).nodes(2).seeds([0]).run(|net| async move {
        net.pause(0);
        net.restart(1);
        let sids = async |gid: &str| net.node(1).call(gid.parse::<Gid>().unwrap(), "status", "get", ("sid",)).await;
        sids("local").await.unwrap();
        assert_eq!(sids(GROUP).await.unwrap_err().kind, ErrorKind::Busy);
        net.resume(0);
        assert_eq!(sids(GROUP).await.unwrap().into_value().as_object().unwrap().len(), 2);
    });
    test.unwrap();
}
