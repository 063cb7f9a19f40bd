//! Each test reaches a limit of a node, in virtual time, and checks what the node answers then.

use std::time::Duration;

use chinwag::{
    Call, ErrorKind, Gid, GroupConfig, NodeHandle, Remote, Value,
    membership::Settings,
    protocol::{
        call::{CallContext, Reply},
        value::{Function, Reference},
    },
};
use chinwag_actors::stub;
use chinwag_protocol::peer;
use serde_json::json;
use tokio::{task::spawn_local, time::sleep};

use crate::{
    support::{counter, kind, object, until},
    testbed::*,
};

const MINUTE: Duration = Duration::from_mins(1);

/// Starts nodes with the service `counter` and without membership, at the addresses from 1 on. The first one has them in the group `g`.
async fn start(network: &Testbed, count: u16) -> NodeHandle {
    let start =
        |port| network.start_prepared(&at(port), 1, Settings::off(), |given| given.services.push(counter().into()));
    let first = (1..=count).map(start).collect::<Vec<_>>().remove(0);
    first.groups().put("g", (1..=count).map(at).collect::<Vec<_>>()).await.unwrap();
    first
}

/// Returns how much a node holds of something, which must be within its bound.
async fn held(node: &NodeHandle, what: &str) -> u64 {
    let fill = node.status().load().await.unwrap()[what];
    assert!(fill.held <= fill.most, "{what}: {fill:?}");
    fill.held
}

/// Makes a call as the client with this number.
async fn call_as(client: u8, node: NodeHandle, call: Call) -> Reply {
    let mut context = CallContext::new(MINUTE);
    context.peer = Some(([192, 0, 2, client], 1).into());
    node.dispatch(call.within(context)).await
}

/// A value of this many megabytes of memory. It is short on the wire, and its clones share the memory, so tests stay fast.
fn heavy(megabytes: usize) -> Value {
    object([("room", chinwag::protocol::value::Array::with_capacity((megabytes << 20) / size_of::<Value>()).into())])
}

#[test]
fn arguments_that_share_a_large_value_are_not_copied_without_bound() {
    in_virtual_time(async |network| {
        let node = start(&network, 1).await;
        let large =
            object([("ip", "127.0.0.1".into()), ("port", 1.into()), ("more", vec![Value::Null; 10_000].into())]);
        let mut shared = vec![large];
        shared.resize(1_000, Reference::new(1, [0]).into());
        let remote = Remote::new("counter", "read").on(at(1)).to_value();
        for (gid, service, method, arguments) in [
            (Gid::local(), "comm", "send", vec![shared.clone().into(), remote.clone()]),
            (Gid::all(), "gossip", "send", vec![shared.clone().into(), remote]),
            (Gid::local(), "groups", "put", vec!["h".into(), shared.into()]),
        ] {
            let refused = node.dispatch(Call::new(gid, service, method, arguments)).await.unwrap_err();
            assert_eq!(refused.kind, ErrorKind::BadArgument);
            assert!(refused.message.contains("too large once what it shares"), "{refused}");
        }
    });
}

#[test]
fn a_call_on_a_group_with_large_arguments_calls_few_members_at_once() {
    in_virtual_time(async |network| {
        let node = start(&network, 20).await;
        network.delay("get", Duration::from_secs(1));
        let call = Call::new(Gid::new("g").unwrap(), "groups", "get", vec!["all".into(), heavy(7)]);
        let calls: Vec<_> = (0..6).map(|_| spawn_local(call_as(1, node.clone(), call.clone()))).collect();
        sleep(Duration::from_millis(500)).await;
        // five calls take the share of their client, and the last calls one member after another
        assert_eq!(network.receivers_of("get").len(), 5 * 4 + 1);
        for call in calls {
            assert_eq!(call.await.unwrap().unwrap().into_value().as_object().unwrap().len(), 20);
        }
        assert_eq!(held(&node, "groupArgumentBytes").await, 0);
    });
}

#[test]
fn a_call_on_a_group_collects_a_bounded_amount_of_answers() {
    in_virtual_time(async |network| {
        let node = start(&network, 6).await;
        (2..=5).for_each(|port| network.forge(&at(port), "get", "more", heavy(100)));
        let reply = node.group("g").comm().send(("all",), &Remote::new("groups", "get")).await.unwrap();
        let kinds: Vec<_> = reply.errors.values().map(|error| error.kind.clone()).collect();
        assert_eq!((reply.values.len(), kinds), (4, vec![ErrorKind::Interrupted; 2]));
        assert_eq!(held(&node, "groupAnswerBytes").await, 0);
    });
}

#[test]
fn the_timers_of_all_groups_take_bounded_memory() {
    in_virtual_time(async |network| {
        let node = start(&network, 1).await;
        let set = |client, gid: &str, function: &Function| {
            let arguments = vec![3_600_000.into(), function.clone().into()];
            call_as(client, node.clone(), Call::new(Gid::new(gid).unwrap(), "gossip", "at", arguments))
        };
        let long = Function::new(" ".repeat(7 << 20));
        for _ in 0..5 {
            set(1, "g", &long).await.unwrap();
        }
        assert_eq!(kind(set(1, "all", &long).await), ErrorKind::Busy);
        set(2, "g", &stub::function(&at(1), "counter", "count")).await.unwrap();
        node.groups().del("g").await.unwrap();
        until("the timers end with their group", async || held(&node, "timerBytes").await == 0).await;
    });
}

/// A request that pushes a rumor of the node at this port.
fn push(gid: &str, origin: u16, sequence: u64, method: &str, arguments: Vec<Value>) -> Call {
    let ours = json!({"hop": 1, "age": 0, "numbered": true, "quiet": true, "from": at(origin).to_string()});
    let message = object([
        ("message", arguments.into()),
        ("remote", Remote::new("counter", method).to_value()),
        ("gid", gid.into()),
        ("mid", format!("{}/1/{sequence}@{gid}", at(origin).nid()).into()),
        ("chinwag", Value::from_json(ours)),
    ]);
    Call::new(Gid::local(), "gossip", "recv", vec![message])
}

/// An argument of 16 MB that is short on the wire.
fn holes() -> Vec<Value> {
    let text = br#"{"type":"array","value":{"499999":{"type":"null","value":""}}}"#;
    vec![chinwag::protocol::wire::decode(text, &chinwag::Limits::default()).unwrap()]
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_member_whose_messages_hang_keeps_out_no_other_member() {
    in_virtual_time(async |network| {
        let node = start(&network, 3).await;
        let long = || async {
            sleep(Duration::from_secs(10)).await;
            Ok::<(), String>(())
        };
        node.install(counter().async_method("long", move |_, _, _: Vec<Value>| long())).await.unwrap();
        let mut sequence = 1;
        while node.dispatch(push("g", 2, sequence, "long", holes())).await.is_ok() {
            sequence += 1;
            assert!(sequence < 10, "the node takes all of them");
        }
        assert_eq!(kind(node.dispatch(push("g", 2, sequence, "count", Vec::new())).await), ErrorKind::Busy);
        node.dispatch(push("g", 3, 1, "count", Vec::new())).await.unwrap();
        until("the messages have ended", async || held(&node, "gossip.performBytes").await == 0).await;
        node.dispatch(push("g", 2, sequence, "count", Vec::new())).await.unwrap();
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_rumors_of_all_groups_take_bounded_memory() {
    // rumors that have been spread give way to new ones, and those that wait for a silent peer do not
    for is_silent in [false, true] {
        in_virtual_time(async |network| {
            let node = start(&network, 3).await;
            if is_silent {
                network.lose(&at(3), "recv");
                network.lose(&at(3), "offer");
            }
            let mut refused = 0;
            for gid in (0..20).map(|number| format!("g{number}")) {
                let config = GroupConfig::new(Gid::new(&*gid).unwrap()).with("requestTimeout", 600_000);
                node.groups().put(config, [at(1), at(3)]).await.unwrap();
                for sequence in (2..260).filter(|_| is_silent) {
                    let _ = node.dispatch(push(&gid, 2, sequence, "count", Vec::new())).await;
                }
                let reply = node.dispatch(push(&gid, 2, 1, "count", holes())).await;
                refused += usize::from(reply.is_err_and(|error| error.kind == ErrorKind::Busy));
                held(&node, "gossip.totalBytes").await;
            }
            assert!(held(&node, "gossip.totalBytes").await > 240 << 20);
            assert_eq!(refused > 0, is_silent);
            assert_eq!(network.requests_under_way() > 4_300, is_silent);
            for number in 0..20 {
                node.groups().del(format!("g{number}").as_str()).await.unwrap();
            }
            assert!(network.requests_under_way() < 4_200, "at most 4,096 requests outlive their groups");
            node.dispatch(push("g", 2, 1, "count", holes())).await.unwrap();
        });
    }
}

#[test]
fn a_node_keeps_the_addresses_of_few_senders_outside_a_group() {
    in_virtual_time(async |network| {
        let node = start(&network, 1).await;
        for origin in 2..100 {
            node.dispatch(push("g", origin, 1, "count", Vec::new())).await.unwrap();
        }
        assert_eq!(held(&node, "gossip.strangers").await, 64);
    });
}

#[test]
fn one_client_gets_half_of_the_probes_that_a_node_makes_for_others() {
    in_virtual_time(async |network| {
        let (node, _silent) = (network.start(&at(1), None), network.start(&at(2), None));
        network.lose(&at(2), "ping");
        let relay = |client| {
            let body = peer::Body::Relay(peer::Relay { to: at(2), budget: MINUTE / 2 });
            let request = peer::Request { from: None, stated: peer::Stated::default(), body };
            call_as(client, node.clone(), peer::Outgoing::from(request).call())
        };
        let _hanging: Vec<_> = (0..600).map(|_| spawn_local(relay(1))).collect();
        until("the client has its share", async || held(&node, "membership.relays").await == 512).await;
        assert_eq!(kind(relay(1).await), ErrorKind::Busy);
        relay(2).await.unwrap();
    });
}
