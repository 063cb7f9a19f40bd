//! A member that lies over HTTP: it names others in its claims and messages, as any member can. Only its own word counts less
//! afterwards; the others keep their places and their gossip.

use std::time::Duration;

use chinwag::{
    Call, ErrorKind, Gid, GroupConfig, Node, NodeAddr, Remote, Value,
    membership::{Event, Settings},
    protocol::{
        call::Rights,
        swim::{Incarnation, Status},
        value::Function,
    },
};
use serde_json::json;

use crate::support::{
    views::{sees, status},
    *,
};

/// Three nodes in the group `g`, which perform this number of messages at a time. The last one lies, and the first one is the victim.
async fn town(messages_in_flight: usize) -> Vec<Node> {
    let mut nodes = Vec::new();
    for _ in 0..3 {
        let mut settings = chinwag::Settings::from(Settings::paced(Duration::from_millis(200)));
        settings.messages_in_flight = messages_in_flight;
        nodes.push(Node::builder().port(0).service(counter()).settings(settings).start().await.unwrap());
    }
    group(&nodes, "g").await;
    for node in &nodes {
        for other in &nodes {
            let alive = async || status(node, other.nid()).await == Some(Status::Alive);
            until("the nodes know each other", alive).await;
        }
    }
    nodes
}

/// The incarnation of a node, as another one knows it.
async fn incarnation(of: &Node, on: &Node) -> Incarnation {
    let list = on.membership().list().await.unwrap();
    list.values().find(|member| member.node.nid() == of.nid()).unwrap().incarnation
}

/// Sends a request of gossip or membership from the liar.
async fn tell(liar: &Node, to: &NodeAddr, method: &str, message: serde_json::Value) -> Result<Value, ErrorKind> {
    let sent = liar.comm().send((Value::from_json(message),), &Remote::new("gossip", method).on(to.clone())).await;
    sent.map_err(|why| why.kind)
}

/// Returns the token of the one stream that a node holds in a group, as any member can find it out.
async fn token(liar: &Node, of: &Node, gid: &str) -> u64 {
    let question = json!({"gid": gid, "from": liar.addr().to_string(), "hash": "0"});
    let held = async || -> Vec<String> {
        let page = tell(liar, of.addr(), "compare", question.clone()).await.unwrap();
        page.get("held").unwrap().clone().deserialize().unwrap()
    };
    // a page leaves out the rumors that are still on their way
    until("a page has the stream", async || !held().await.is_empty()).await;
    held().await[0].split('/').nth(1).unwrap().parse().unwrap()
}

fn entry(about: &Node, life: u64, claim: &str) -> serde_json::Value {
    let peer = json!({"ip": about.addr().ip(), "port": about.addr().port()});
    json!({"peer": peer, "life": life, "turn": 0, "claim": claim, "by": about.nid().to_string()})
}

#[tokio::test]
async fn a_farewell_in_the_name_of_a_living_node_changes_nothing() {
    let nodes = town(1_024).await;
    let [victim, other, liar] = &nodes[..] else { panic!("three nodes") };
    let mut events = other.events().await.unwrap();
    let before = incarnation(victim, other).await;
    for life in [before.life, before.life + 60_000] {
        tell(liar, other.addr(), "news", json!([entry(victim, life, "left")])).await.unwrap();
        tell(liar, other.addr(), "ping", json!({"about": entry(victim, life, "left")})).await.unwrap();
    }
    // the victim has heard of it, and contradicts it
    until("the victim states a later life", async || incarnation(victim, other).await.life > before.life).await;
    assert!(sees(other, "g", victim.nid()).await && sees(other, "all", victim.nid()).await);
    // only the real farewell is reported: that of the victim's last life
    let last = incarnation(victim, other).await;
    let (nid, mut nodes) = (victim.nid(), nodes);
    nodes.remove(0).stop().await;
    let gone = async {
        while let Some(event) = events.next().await {
            // a later life looks like a restart
            if event.peer().is_some_and(|peer| peer.nid == nid) && !matches!(event, Event::Rejoined(_)) {
                return Some(event);
            }
        }
        None
    };
    let first = tokio::time::timeout(PATIENCE, gone).await.unwrap();
    assert!(
        matches!(&first, Some(Event::Left(peer)) if peer.incarnation.life == last.life),
        "{first:?} after {last:?}"
    );
    stop(nodes).await;
}

#[tokio::test]
async fn messages_in_the_name_of_another_node_do_not_silence_it() {
    let nodes = town(1_024).await;
    let [victim, other, liar] = &nodes[..] else { panic!("three nodes") };
    let _ = victim.group("g").gossip().send((0,), &Remote::new("counter", "add")).await.unwrap();
    let token = token(liar, victim, "g").await;
    let message = |token: u64, sequence: u64| {
        let previous = format!("{0}/0/{0}/0", sequence - 1);
        json!({
            "message": [], "remote": {"service": "status", "method": "get"}, "gid": "g",
            "mid": format!("{}/{token}/{sequence}@g", victim.nid()),
            "chinwag": {"hop": 1, "previous": previous, "numbered": true, "quiet": true, "from": liar.addr().to_string()},
        })
    };
    for absurd in [1 << 53, u64::MAX] {
        let answer = tell(liar, other.addr(), "recv", message(absurd, 1)).await;
        assert_eq!(answer, Err(ErrorKind::BadArgument), "{absurd}");
    }
    for to in [other, victim] {
        for number in 2..=20 {
            let _ = tell(liar, to.addr(), "recv", message(token, number)).await;
        }
    }
    let read = async || -> u64 {
        other
            .comm()
            .send((), &Remote::new("counter", "read").on(other.addr().clone()))
            .await
            .unwrap()
            .deserialize()
            .unwrap()
    };
    for count in 1..=5 {
        let _ = victim.group("g").gossip().send((1,), &Remote::new("counter", "add")).await.unwrap();
        until("the message arrives", async || read().await == count).await;
    }
    stop(nodes).await;
}

#[tokio::test]
async fn a_forged_message_that_arrives_first_does_not_displace_the_real_one() {
    let nodes = town(1_024).await;
    let [victim, other, liar] = &nodes[..] else { panic!("three nodes") };
    // the two enter the group without each other, with a member that does not exist
    for node in [victim, other] {
        node.groups().put("h", [node.addr().clone(), free()]).await.unwrap();
    }
    for (number, age) in [(1, 0), (2, 600_000)] {
        let _ = victim.group("h").gossip().send((1,), &Remote::new("counter", "add")).await.unwrap();
        let token = token(liar, victim, "h").await;
        let previous = format!("{0}/0/{0}/0", number - 1);
        let forgery = json!({
            "message": [100], "remote": {"service": "counter", "method": "add"}, "gid": "h",
            "mid": format!("{}/{token}/{number}@h", victim.nid()), "chinwag": {"age": age, "previous": previous, "numbered": true},
        });
        tell(liar, other.addr(), "recv", forgery).await.unwrap();
    }
    let made_up = json!({
        "message": [1_000], "remote": {"service": "counter", "method": "add"}, "gid": "h",
        "mid": format!("{:064x}/1/1@h", 7), "chinwag": {"age": 600_000, "numbered": true},
    });
    tell(liar, other.addr(), "recv", made_up).await.unwrap();
    other.groups().add("h", victim.addr().clone()).await.unwrap();
    let read = async || other.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value();
    until("the real messages are performed, too", async || read().await == Value::from(1_202)).await;
    let doubted = async || other.status().load().await.unwrap()["gossip.doubted"].held;
    until("no doubt waits for the made-up origin", async || doubted().await == 0).await;
    stop(nodes).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn messages_of_made_up_origins_leave_places_to_those_of_members() {
    let nodes = town(8).await;
    let [victim, other, liar] = &nodes[..] else { panic!("three nodes") };
    let life = incarnation(victim, other).await.life;
    let hasty = liar.with_deadline(Duration::from_millis(500));
    let hanging = (1..=32_u64).map(|origin| {
        let message = json!({
            "message": [], "remote": {"service": "counter", "method": "never"}, "gid": "g",
            "mid": format!("{origin:064x}/{life}/1@g"),
            "chinwag": {"hop": 1, "age": 0, "numbered": true, "quiet": true, "from": liar.addr().to_string()},
        });
        let recv = Call::new(Gid::local(), "gossip", "recv", vec![Value::from_json(message)]);
        hasty.call_on(other.addr(), recv)
    });
    futures_util::future::join_all(hanging).await;
    let performing = async || other.status().load().await.unwrap()["gossip.performing"].held;
    until("messages hang", async || performing().await > 0).await;
    assert!(performing().await <= 4, "the made-up origins have half of the places at most");
    let _ = victim.group("g").gossip().send((1,), &Remote::new("counter", "add")).await.unwrap();
    let read = async || other.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value();
    until("the message of a member is performed", async || read().await == Value::from(1)).await;
    stop(nodes).await;
}

#[tokio::test]
async fn tags_in_the_name_of_another_node_last_until_it_hears_of_them() {
    let nodes = town(1_024).await;
    let [victim, other, liar] = &nodes[..] else { panic!("three nodes") };
    victim.tags().set("zone", "own-zone").await.unwrap();
    let believes = async |zone: &str| format!("{:?}", other.members().await.unwrap()).contains(zone);
    until("the tag is known", || believes("own-zone")).await;
    let (life, peer) =
        (incarnation(victim, other).await.life, json!({"ip": victim.addr().ip(), "port": victim.addr().port()}));
    // the victim may contradict a lie before the test sees it
    for change in (100..).step_by(100).take(100) {
        let lie = json!({"peer": peer, "life": life, "change": change, "set": {"tag/zone": "false-zone"}});
        tell(liar, other.addr(), "changes", lie).await.unwrap();
        if believes("false-zone").await {
            until("the victim has corrected it", || believes("own-zone")).await;
            return stop(nodes).await;
        }
    }
    panic!("no lie was believed");
}

/// A function that leaves a trace on the node that runs it.
const PLANTED: &str = "(sids, callback) => distribution.local.routes.put({}, 'planted', () => callback(null, 1))";

#[cfg(feature = "scripts")]
#[tokio::test]
async fn a_newcomer_takes_no_code_with_the_groups_of_its_seed_unless_it_takes_code_from_others() {
    for taken in [Rights::ALL, Rights::ALL.without(Rights::CODE)] {
        let seed = Node::builder().port(0).start().await.unwrap();
        let config = GroupConfig::new(Gid::new("g").unwrap()).with("subset", Value::Function(Function::new(PLANTED)));
        seed.groups().put(config, [seed.addr().clone()]).await.unwrap();
        let mut settings = chinwag::Settings::default();
        settings.rumors = taken;
        let builder = Node::builder().port(0).settings(settings).join(seed.addr().to_string()).group("g");
        let newcomer = builder.start().await.unwrap();
        until("the newcomer is in the group", async || sees(&newcomer, "g", seed.nid()).await).await;
        let is_planted = async || {
            let get = Call::new(Gid::local(), "routes", "get", vec!["planted".into()]);
            newcomer.call_on(newcomer.addr(), get).await.is_ok()
        };
        let sent = newcomer.group("g").gossip().send(("sid",), &Remote::new("status", "get")).await.unwrap();
        assert!(sent.errors.is_empty(), "{sent:?}");
        if taken == Rights::ALL {
            until("it runs the function", is_planted).await;
        } else {
            assert!(!is_planted().await);
        }
        stop(vec![newcomer, seed]).await;
    }
}
