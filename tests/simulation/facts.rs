//! Tags: how soon all members know them, and that members agree on them after failures.

use std::time::Duration;

use chinwag::{
    Call, Gid, NodeAddr, Settings, Value,
    actors::handle::{Member, NodeHandle},
    membership,
    protocol::wire,
};
use chinwag_protocol::{
    facts::{Changes, Version},
    peer,
};
use chinwag_simulation::{Latency, Net, Simulation};

use crate::{
    support::{form::sized, number, until},
    testbed::*,
};

/// The number of tags of each node. A debug build has few, because it needs minutes for a hundred.
fn tags_of_each() -> usize {
    number("CHINWAG_TAG_COUNT", if cfg!(debug_assertions) { 10 } else { 100 }) as usize
}

/// Whether a node knows this value of every tag of every node.
async fn knows_all(net: &Net, node: usize, value: &str) -> bool {
    let members = net.node(node).members().await.unwrap();
    let has_all =
        |member: &Member| member.tags.iter().filter(|(_, tag)| tag.as_str() == Some(value)).count() == tags_of_each();
    members.len() == net.len() && members.iter().all(has_all)
}

/// Sets all tags of all nodes at once. Returns how long it takes until all nodes know them.
async fn change_all(net: &Net, value: &str) -> Duration {
    for node in 0..net.len() {
        for tag in 0..tags_of_each() {
            net.node(node).tags().set(&format!("tag{tag}"), value).await.unwrap();
        }
    }
    let changed = net.now();
    for node in 0..net.len() {
        while !knows_all(net, node, value).await {
            assert!(net.now() - changed < Duration::from_mins(1), "node {node} does not know all tags");
            // looking costs more than all that happens meanwhile
            net.advance(Duration::from_millis(50) + (net.now() - changed) / 10).await;
        }
    }
    net.now() - changed
}

/// The bytes of all tags that a node holds, and the bytes of rumors about tags that a node has sent on average.
async fn bytes_by_node(net: &Net) -> (u64, u64) {
    let node = net.node(0);
    let load = node.status().load().await.unwrap();
    let members = node.members().await.unwrap();
    let tags = members[0].tags.iter().map(|(name, value)| (format!("tag/{name}").into(), Some(value.clone())));
    let version = Version { life: net.incarnation(0), change: tags_of_each() as u64 };
    let changes = Changes { node: members[0].node.clone(), version, since: 0, entries: tags.collect() };
    let rumor = wire::encoded_len(&peer::changes_to_value(&changes)) as u64;
    (load["facts.ownBytes"].held + load["facts.memberBytes"].held, rumor * net.counts().payloads / net.len() as u64)
}

/// Changes all tags of a cluster whose nodes know each other, on a network that loses this share of its messages.
fn time_to_agree(loss: f64) -> Duration {
    const VALUE: &str = "zone 1";
    let nodes = sized(8, 100);
    let settings = Settings::from(membership::Settings::default());
    let cluster = Simulation::new(7).nodes(nodes).settings(settings).acquainted().without_scripts();
    let cluster = cluster.latency(Latency::Uniform(5, 15)).loss(loss);
    let run = cluster.run(async |net| {
        net.advance(Duration::from_secs(5)).await;
        net.watch(VALUE, 0);
        (change_all(&net, VALUE).await, bytes_by_node(&net).await)
    });
    let (time, (held, sent)) = run.unwrap();
    let tags = tags_of_each();
    println!("{tags} tags of each of {nodes} nodes, {loss} lost: {time:?}; bytes by node: {held} held, {sent} sent");
    time
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_hundred_nodes_know_all_tags_of_each_within_a_second_of_the_last_change() {
    let time = time_to_agree(0.0);
    assert!(time <= Duration::from_secs(1), "{time:?}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_hundred_nodes_know_all_tags_of_each_within_ten_seconds_at_30_percent_loss() {
    let time = time_to_agree(0.3);
    assert!(time <= Duration::from_secs(10), "{time:?}");
}

fn start(network: &Testbed, port: u16, life: u64) -> NodeHandle {
    let mut membership = membership::Settings::default();
    membership.seeds = (port > 1).then(|| "10.0.0.1:1".parse().unwrap()).into_iter().collect();
    network.start_life(&at(port), life, membership)
}

/// The tags that a node knows of another, as JSON, or `None` if that is no member.
async fn tags(node: &NodeHandle, of: &NodeAddr) -> Option<String> {
    let members = node.members().await.unwrap();
    let member = members.into_iter().find(|member| member.node == *of)?;
    let shown = |(name, value): (&str, &Value)| format!("{name}={}", value.to_json().unwrap());
    Some(member.tags.iter().map(shown).collect::<Vec<_>>().join(" "))
}

async fn until_all_know(nodes: &[&NodeHandle], of: &NodeAddr, expected: Option<&str>) {
    for node in nodes {
        until(&format!("{node:?} knows {expected:?} of {of}"), async || tags(node, of).await.as_deref() == expected)
            .await;
    }
}

#[test]
fn newcomers_know_the_tags_of_all_and_all_know_theirs() {
    in_virtual_time(async |network| {
        let first = start(&network, 1, 1);
        first.tags().set("zone", "a").await.unwrap();
        let second = start(&network, 2, 1);
        second.tags().set("zone", "b").await.unwrap();
        until_all_know(&[&first, &second], &at(1), Some("zone=\"a\"")).await;
        until_all_know(&[&first, &second], &at(2), Some("zone=\"b\"")).await;
        let third = start(&network, 3, 1);
        until("it has joined", || sees(&third, "all", at(2).nid())).await;
        until_all_know(&[&third], &at(1), Some("zone=\"a\"")).await;
        until_all_know(&[&third], &at(2), Some("zone=\"b\"")).await;
        second.tags().remove("zone").await.unwrap();
        until_all_know(&[&first, &second, &third], &at(2), Some("")).await;
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_tags_of_a_member_go_with_it_and_a_restarted_node_has_none() {
    in_virtual_time(async |network| {
        let (first, second, third) = (start(&network, 1, 1), start(&network, 2, 1), start(&network, 3, 1));
        third.tags().set("zone", "c").await.unwrap();
        until_all_know(&[&first, &second], &at(3), Some("zone=\"c\"")).await;
        network.crash(&at(3));
        until_all_know(&[&first, &second], &at(3), None).await;
        // an earlier life, because its clock was set back
        for life in [2, 1] {
            let third = start(&network, 3, life);
            until_all_know(&[&first, &second], &at(3), Some("")).await;
            third.tags().set("life", life as u32).await.unwrap();
            until_all_know(&[&first, &second, &third], &at(3), Some(&format!("life={life}"))).await;
            network.crash(&at(3));
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn after_a_partition_the_latest_tags_of_each_node_prevail() {
    let nodes: usize = sized(4, 10);
    let half = nodes / 2;
    let settings = Settings::from(membership::Settings::default());
    let cluster = Simulation::new(3).nodes(nodes).settings(settings).acquainted().without_scripts();
    let known = cluster.run(async |net| {
        for node in 0..nodes {
            net.node(node).tags().set("version", 1).await.unwrap();
        }
        net.advance(Duration::from_secs(5)).await;
        net.partition([0..half, half..nodes]);
        net.advance(Duration::from_mins(1)).await;
        let apart = net.node(0).members().await.unwrap().len();
        for node in 0..nodes {
            net.node(node).tags().set("version", 2).await.unwrap();
            net.node(node).tags().set("name", node as u32).await.unwrap();
        }
        net.advance(Duration::from_secs(5)).await;
        net.heal();
        let healed = net.now();
        for node in 0..nodes {
            let agrees = async || {
                let members = net.node(node).members().await.unwrap();
                let latest = |member: &&Member| {
                    member.tags.get("version") == Some(&2.into()) && member.tags.get("name").is_some()
                };
                members.iter().filter(latest).count() == nodes
            };
            while !agrees().await {
                assert!(net.now() - healed < Duration::from_mins(10), "node {node} lacks tags");
                net.advance(Duration::from_millis(100)).await;
            }
        }
        apart
    });
    assert_eq!(known.unwrap(), half, "a partition removes members");
}

#[test]
fn members_state_their_load_and_show_tags_over_the_wire() {
    in_virtual_time(async |network| {
        let (first, second) = (start(&network, 1, 1), start(&network, 2, 1));
        let tag = |arguments: Vec<Value>| Call::new(Gid::local(), "membership", "tag", arguments);
        first.call_on(&at(2), tag(vec!["zone".into(), "b".into()])).await.unwrap();
        until_all_know(&[&first, &second], &at(2), Some("zone=\"b\"")).await;
        let list = first.call(Gid::local(), "membership", "list", ()).await.unwrap().into_value();
        let entry = list.get(second.sid().as_str()).unwrap().clone();
        assert_eq!(entry.get("tags").and_then(|tags| tags.get("zone")), Some(&"b".into()));
        until("the first node knows how busy the second one is", async || {
            let members = first.members().await.unwrap();
            members.iter().all(|member| member.load == Some(0))
        })
        .await;
        first.call_on(&at(2), tag(vec!["zone".into()])).await.unwrap();
        until_all_know(&[&first, &second], &at(2), Some("")).await;
        assert!(first.call_on(&at(2), tag(vec![7.into()])).await.is_err());
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn tags_cost_no_request_at_rest() {
    in_virtual_time(async |network| {
        let nodes = [1, 2, 3, 4, 5].map(|port| start(&network, port, 1));
        for node in &nodes {
            node.tags().set("zone", node.addr().port()).await.unwrap();
        }
        for port in 1..=5 {
            until_all_know(&nodes.each_ref(), &at(port), Some(&format!("zone={port}"))).await;
        }
        tokio::time::sleep(Duration::from_mins(1)).await;
        network.forget_requests();
        tokio::time::sleep(Duration::from_mins(1)).await;
        let (all, pings) = (network.requests(), network.receivers_of("ping").len());
        assert!((5 * 58..=5 * 62).contains(&pings) && all - pings <= 2, "{pings} probes of {all} requests");
    });
}

#[test]
fn without_membership_a_node_keeps_its_tags_to_itself() {
    in_virtual_time(async |network| {
        let node = network.start_life(&at(1), 1, membership::Settings::off());
        node.tags().set("zone", "a").await.unwrap();
        assert_eq!(node.tags().get::<String>("zone").unwrap().as_deref(), Some("a"));
        assert!(node.members().await.is_err());
    });
}
