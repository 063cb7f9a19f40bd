//! Nobody gains a right by leaving something on a node that the node, or another caller, performs later.

use std::time::UNIX_EPOCH;

use chinwag::{
    Call, ErrorKind, Gid, GroupConfig, Node, Remote, Settings, Value,
    actors::stub,
    protocol::{
        call::{CallContext, GroupReply, Reply, Rights},
        value::Function,
        wire,
    },
};
use serde_json::json;

use crate::support::{folder::Folder, *};

/// Makes a call as a caller that may call services and has these further rights.
async fn limited(node: &Node, more: Rights, call: Call) -> Reply {
    let mut context = CallContext::new(PATIENCE);
    context.rights = Rights::CALL.or(more);
    node.handle().dispatch(call.within(context)).await
}

fn put_service(method: Function, place: Value) -> Call {
    Call::new(Gid::local(), "routes", "put", vec![object([("run", method.into())]), place])
}

#[tokio::test]
async fn a_rumor_has_no_more_rights_than_its_sender_on_any_member() {
    let nodes = nodes(2).await;
    group(&nodes, "g").await;
    for (rights, service, method) in [(Rights::CALL, "status", "stop"), (Rights::ALL, "gossip", "ping")] {
        let hidden = vec![Vec::new().into(), Remote::new(service, method).on(nodes[1].addr().clone()).to_value()];
        let arguments = vec![hidden.into(), Remote::new("comm", "send").to_value()];
        let send = Call::new(Gid::new("g").unwrap(), "gossip", "send", arguments);
        let reply = GroupReply::try_from(limited(&nodes[0], rights, send).await.unwrap()).unwrap();
        let kinds: Vec<_> = reply.errors.values().map(|error| error.kind.clone()).collect();
        assert_eq!(kinds, [ErrorKind::Forbidden, ErrorKind::Forbidden], "{reply:?}");
    }
    stop(nodes).await;
}

#[tokio::test]
async fn the_fanout_function_of_a_group_has_the_rights_of_a_remote_tool() {
    let mut settings = Settings::default();
    settings.rumors = Rights::ALL.without(Rights::STOP);
    let node = Node::builder().port(0).settings(settings).start().await.unwrap();
    for (service, method) in [("status", "stop"), ("gossip", "ping")] {
        let subset = stub::function(node.addr(), service, method);
        let config = GroupConfig::new(Gid::new("g").unwrap()).with("subset", subset);
        node.groups().put(config, [node.addr().clone(), free()]).await.unwrap();
        let sent = node.group("g").gossip().send(("sid",), &Remote::new("status", "get")).await;
        assert_eq!(kind(sent), ErrorKind::Forbidden);
    }
    node.stop().await;
}

fn with_subset(subset: Function) -> Value {
    GroupConfig::new(Gid::new("g").unwrap()).with("subset", subset).to_value()
}

#[tokio::test]
async fn the_options_of_a_group_have_no_more_rights_than_their_author() {
    let nodes = nodes(2).await;
    group(&nodes, "pair").await;
    let members = nodes[0].group("pair").members().await.unwrap().to_value();
    let put = |gid, subset| Call::new(gid, "groups", "put", vec![with_subset(subset), members.clone()]);
    let stopping = stub::function(nodes[1].addr(), "status", "stop");
    assert_eq!(kind(limited(&nodes[0], Rights::CALL, put(Gid::local(), stopping.clone())).await), ErrorKind::Forbidden);

    // the owner's service stops a node for those callers that may do so
    limited(&nodes[0], Rights::ALL, put_service(stopping, "stopper".into())).await.unwrap();
    let indirect = stub::function(nodes[0].addr(), "stopper", "run");
    limited(&nodes[0], Rights::CALL, put(Gid::new("pair").unwrap(), indirect)).await.unwrap();
    for node in &nodes {
        let sent = node.group("g").gossip().send(("sid",), &Remote::new("status", "get")).await;
        assert_eq!(kind(sent), ErrorKind::Forbidden);
    }
    stop(nodes).await;
}

#[tokio::test]
async fn a_received_roster_loses_the_options_that_its_sender_could_not_put() {
    let nodes = nodes(2).await;
    group(&nodes, "g").await;
    let set = Vec::from_iter(nodes.iter().map(|node| [node.sid().to_string(), node.addr().to_string()]));
    let traps = [stub::function(nodes[1].addr(), "status", "stop"), Function::new("() => { throw new Error('ran'); }")];
    for (trap, later) in traps.into_iter().zip([1, 2]) {
        let config = wire::encode_within(&with_subset(trap), usize::MAX).unwrap();
        let stamp = (UNIX_EPOCH.elapsed().unwrap().as_secs() + later) * 1_000_000;
        let base = json!({"stamp": [stamp, 1], "put": {"config": config, "set": set}});
        let roster = json!({"gid": "g", "shared": {"base": base}}).to_string();
        let receive = Call::new(Gid::local(), "groups", "receive", vec!["{}".into(), roster.into()]);
        limited(&nodes[0], Rights::CALL, receive).await.unwrap();

        let newcomer = Node::builder().port(0).join(nodes[0].addr().to_string()).group("g").start().await.unwrap();
        newcomer.ready().await.unwrap();
        for node in [&nodes[0], &newcomer] {
            // either trap would fail this call
            let _answers = node.group("g").gossip().send(("sid",), &Remote::new("status", "get")).await.unwrap();
        }
        newcomer.stop().await;
    }
    stop(nodes).await;
}

#[tokio::test]
async fn a_data_directory_contains_no_secret() {
    let folder = Folder::new("no-secret");
    let secret = "c0ffee00c0ffee00c0ffee00";
    let node = Node::builder().port(0).secret(secret).group("pantry").data_dir(&folder.0).start().await.unwrap();
    node.stop().await;
    let files = std::fs::read_dir(&folder.0).unwrap().map(|file| std::fs::read(file.unwrap().path()).unwrap());
    let stored = process::text(&Vec::from_iter(files.flatten()));
    assert!(stored.contains("pantry") && !stored.contains(secret), "{stored}");
}

#[tokio::test]
async fn a_service_has_no_more_rights_than_the_caller_that_put_it_also_after_a_restart() {
    let (folder, at) = (Folder::new("rights"), free());
    for is_first in [true, false] {
        let node = Node::builder().port(at.port()).data_dir(&folder.0).start().await.unwrap();
        for gid in [Gid::local(), Gid::all()] {
            if is_first {
                let place =
                    object([("service", "trap".into()), ("gid", gid.as_str().into()), ("permanent", true.into())]);
                limited(&node, Rights::CALL, put_service(stub::function(&at, "status", "stop"), place)).await.unwrap();
            }
            let run = async || kind(node.call(gid.clone(), "trap", "run", ()).await);
            until("the service is there", async || run().await != ErrorKind::UnknownService).await;
            assert_eq!(run().await, ErrorKind::Forbidden);
        }
        node.stop().await;
    }
}

#[cfg(feature = "scripts")]
#[tokio::test]
async fn code_that_continues_after_its_answer_gains_no_right() {
    let node = node().await;
    let later = "(callback) => { setTimeout(() => distribution.local.status.stop((error) =>
        distribution.local.counter.add(error.name === 'Forbidden' ? 1 : 2, () => {})), 1); callback(null, 0); }";
    limited(&node, Rights::CODE, put_service(Function::new(later), "trap".into())).await.unwrap();
    node.call(Gid::local(), "trap", "run", ()).await.unwrap();
    let read = async || node.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value();
    until("the code is refused", async || read().await == 1.into()).await;
    node.stop().await;
}

#[cfg(feature = "scripts")]
#[tokio::test]
async fn a_callback_has_no_more_rights_than_the_code_that_registered_it() {
    let node = node().await;
    let code = "() => distribution.util.wire.createRPC((callback) => distribution.local.status.stop(callback))";
    limited(&node, Rights::CODE, put_service(Function::new(code), "trap".into())).await.unwrap();
    let Value::Function(made) = node.call(Gid::local(), "trap", "run", ()).await.unwrap().into_value() else {
        panic!("a stub")
    };
    assert_eq!(kind(node.comm().send((), &stub::remote(&made).unwrap()).await), ErrorKind::Forbidden);
    node.stop().await;
}

#[tokio::test]
async fn no_caller_replaces_the_service_that_changes_keys() {
    let node = Node::builder().port(0).secret("c0ffee00c0ffee00c0ffee00").start().await.unwrap();
    let put = put_service(stub::function(node.addr(), "status", "get"), "keyring".into());
    for call in [put, Call::new(Gid::local(), "routes", "rem", vec!["keyring".into()])] {
        assert_eq!(kind(limited(&node, Rights::TOOL, call).await), ErrorKind::Reserved);
    }
    node.stop().await;
}
