//! A cluster of the last release is upgraded node by node, under load. `tests/released/README.md` says how to run this.

#![cfg(unix)]

use std::{
    collections::BTreeSet,
    env,
    process::Command,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    thread,
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{Node, NodeAddr};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::{
    folder::Folder,
    process::{PROGRAM, Process, run, text},
    *,
};

const NODES: usize = 5;

/// Returns the path of the program of the last release.
#[track_caller]
fn released() -> Option<String> {
    let path = env::var("CHINWAG_RELEASED").ok();
    needs::has("the program of the last release: CHINWAG_RELEASED=$(.ci/released)", path.is_some());
    path
}

/// Runs a verb of the program on a node, and returns what it prints.
fn ask(node: &NodeAddr, arguments: &[&str]) -> Result<String, String> {
    let output = run(&[arguments, &["--json", "--connect", &node.to_string()]].concat());
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn wait_for_group(node: &NodeAddr) {
    wait_for(|| {
        let alive = ask(node, &["members", "--status", "alive"])?.lines().count();
        let town: serde_json::Map<_, _> =
            serde_json::from_str(&ask(node, &["call", "local", "groups", "get", "town"])?).unwrap();
        let known = (alive, town.len());
        if known == (NODES, NODES) { Ok(()) } else { Err(format!("{node} knows {known:?} members")) }
    });
}

/// Calls the group and spreads a rumor, which stores its number, until `is_over`.
fn work(through: &NodeAddr, sent: &AtomicUsize, is_over: &AtomicBool) {
    while !is_over.load(SeqCst) {
        ask(through, &["call", "town", "greeting", "hello", "ann"]).expect("no call is lost");
        let key = format!("k{}", sent.load(SeqCst));
        ask(through, &["gossip", "send", "town", "store", "put", "1", &key]).expect("the rumor is accepted");
        sent.fetch_add(1, SeqCst);
    }
}

#[test]
fn a_large_group_is_put_on_members_of_the_last_release() {
    let Some(released) = released() else { return };
    let nodes = Vec::from_iter((0..NODES).map(|_| free()));
    let start = |(index, node): (usize, &NodeAddr)| {
        let mut command = Command::new(if index % 2 == 0 { PROGRAM } else { &released });
        let port = node.port().to_string();
        Process::up(command.args(["--json", "--port", &port, "--group", "town", "--join", &nodes[0].to_string()]))
    };
    let _processes = Vec::from_iter(nodes.iter().enumerate().map(start));
    nodes.iter().for_each(wait_for_group);

    let member = |host| {
        let ip = format!("127.9.0.{host}");
        (NodeAddr::new(&ip, 9).sid().to_string(), json!({"ip": ip, "port": 9}))
    };
    let set: serde_json::Value = (1..=200).map(member).collect();
    ask(&nodes[0], &["call", "town", "groups", "put", "large", &set.to_string()]).unwrap();
    for node in &nodes {
        let view = ask(node, &["call", "local", "groups", "get", "large"]).unwrap();
        assert_eq!(serde_json::from_str::<serde_json::Value>(&view).unwrap(), set, "{node}");
    }
}

/// Counts its visits.
#[derive(Default, Serialize, Deserialize)]
struct Page(u32);
chinwag::takes!(Page: Visit = "visit");

impl Actor for Page {
    type Context = Context<Page>;
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Visit;

impl Handler<Visit> for Page {
    type Result = u32;

    fn handle(&mut self, _: Visit, _: &mut Context<Page>) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[actix::test]
async fn keys_start_and_move_in_a_group_with_a_member_of_the_last_release() {
    let Some(released) = released() else { return };
    let old = Process::up(Command::new(released).args(["--json", "--port", "0", "--group", "town"]));
    let start_host = async || {
        let builder = Node::builder().port(0).group("town").join(old.node.to_string()).per_key(|node| {
            let pages = node.group("town").per_key("pages", |_, _| Page(0)).takes_all();
            pages.moves_state(std::mem::take, |_, _, page| page)
        });
        let host = builder.start().await.unwrap();
        host.ready().await.unwrap();
        host
    };
    let first = start_host().await;
    assert_eq!(first.group("town").addr::<Page>("pages").key("home").send(Visit).await, Ok(1));
    let second = start_host().await;
    first.drain().await;
    assert_eq!(second.group("town").addr::<Page>("pages").key("home").send(Visit).await, Ok(2));
    assert!(ask(&old.node, &["call", "town", "pages", "visit", r#"{key: "home"}"#]).is_err());
    assert_eq!(ask(&old.node, &["offers", "ls"]), Ok(String::new()));
}

#[test]
fn a_cluster_of_the_last_release_is_upgraded_under_load_and_loses_nothing() {
    let Some(released) = released() else { return };
    let (folder, nodes) = (Folder::new("upgrade"), Vec::from_iter((0..NODES).map(|_| free())));
    let start = |program: &str, index: usize| {
        let (port, own) = (nodes[index].port().to_string(), folder.0.join(index.to_string()));
        let mut command = Command::new(program);
        command.args(["--json", "--port", &port, "--group", "town", "--join", &nodes[0].to_string()]);
        Process::up(command.arg("--data-dir").arg(own.join("data")).arg("--store").arg(own.join("store")))
    };
    let mut processes = Vec::from_iter((0..NODES).map(|index| start(&released, index)));
    nodes.iter().for_each(wait_for_group);
    let hello = r#"hello=(name) => "hello " + name"#;
    ask(&nodes[0], &["offers", "put", "greeting", hello, "--group", "all", "--permanent"]).unwrap();

    let sent = AtomicUsize::new(0);
    let send_more = || {
        let goal = sent.load(SeqCst) + 10;
        wait_for(|| (sent.load(SeqCst) >= goal).then_some(()).ok_or_else(|| "more rumors".to_owned()));
    };
    for (index, process) in processes.iter_mut().enumerate() {
        // the origin is a node of the last release, except in the last turn
        let (through, is_over) = (&nodes[(index + 1) % NODES], AtomicBool::new(false));
        thread::scope(|scope| {
            let upgrading = scope.spawn(|| {
                send_more();
                process.signal("-TERM");
                process.ended();
                send_more();
                *process = start(PROGRAM, index);
                nodes.iter().for_each(wait_for_group);
                send_more();
            });
            scope.spawn(|| work(through, &sent, &is_over));
            let upgraded = upgrading.join();
            is_over.store(true, SeqCst);
            upgraded.unwrap();
        });
    }

    let all = BTreeSet::from_iter((0..sent.into_inner()).map(|number| format!("k{number}")));
    for node in &nodes {
        wait_for(|| {
            let keys = serde_json::from_str(&ask(node, &["call", "local", "store", "get", "null"])?).unwrap();
            let missing = Vec::from_iter(all.difference(&keys));
            if missing.is_empty() { Ok(()) } else { Err(format!("{node} lacks {missing:?}")) }
        });
    }
}

#[test]
fn a_cluster_of_the_last_release_without_data_directories_keeps_its_values_through_an_upgrade() {
    let Some(released) = released() else { return };
    let nodes = Vec::from_iter((0..NODES).map(|_| free()));
    let start = |program: &str, index: usize| {
        let (port, seeds) = (nodes[index].port().to_string(), format!("{},{}", nodes[0], nodes[1]));
        Process::up(Command::new(program).args(["--json", "--port", &port, "--group", "town", "--join", &seeds]))
    };
    let mut processes = Vec::from_iter((0..NODES).map(|index| start(&released, index)));
    nodes.iter().for_each(wait_for_group);
    ask(&nodes[0], &["map", "set", "town", "flags", "dark", "true"]).unwrap();

    let added = AtomicUsize::new(0);
    for (index, process) in processes.iter_mut().enumerate() {
        let (through, is_over) = (&nodes[(index + 1) % NODES], AtomicBool::new(false));
        thread::scope(|scope| {
            scope.spawn(|| {
                while !is_over.load(SeqCst) {
                    ask(through, &["counter", "town", "visits", "--add", "1"]).expect("no write fails");
                    added.fetch_add(1, SeqCst);
                }
            });
            let upgrading = scope.spawn(|| {
                process.signal("-TERM");
                process.ended();
                *process = start(PROGRAM, index);
                wait_until_ready(&nodes[index]);
                assert_eq!(ask(&nodes[index], &["map", "get", "town", "flags", "dark"]).unwrap().trim(), "true");
            });
            let upgraded = upgrading.join();
            is_over.store(true, SeqCst);
            upgraded.unwrap();
        });
    }
    let added = added.into_inner().to_string();
    for node in &nodes {
        wait_for(|| {
            let sum = ask(node, &["counter", "town", "visits"])?;
            if sum.trim() == added { Ok(()) } else { Err(format!("{node} has {sum} of {added}")) }
        });
    }
}

fn wait_for_view<'a>(node: &NodeAddr, gid: &str, members: impl IntoIterator<Item = &'a NodeAddr>) {
    let expected = BTreeSet::from_iter(members.into_iter().map(|member| member.sid().to_string()));
    wait_for(|| {
        let view: serde_json::Map<_, _> =
            serde_json::from_str(&ask(node, &["call", "local", "groups", "get", gid])?).unwrap();
        let listed = BTreeSet::from_iter(view.keys().cloned());
        if listed == expected { Ok(()) } else { Err(format!("{node} has {listed:?} in {gid}, not {expected:?}")) }
    });
}

#[test]
fn removals_and_local_views_outlast_an_upgrade_during_which_a_group_is_edited() {
    let Some(released) = released() else { return };
    let folder = Folder::new("edited-upgrade");
    let nodes = Vec::from_iter((0..NODES).map(|_| free()));
    let start = |program: &str, index: usize, flags: &[&str]| {
        let mut command = Command::new(program);
        command.args(["--json", "--port", &nodes[index].port().to_string(), "--join", &nodes[0].to_string()]);
        Process::up(command.args(flags).arg("--data-dir").arg(folder.0.join(index.to_string())))
    };
    let written = |node: &NodeAddr| json!({"ip": node.ip(), "port": node.port()});
    let ring = |index: usize| [&nodes[index], &nodes[(index + 1) % NODES]];
    let mut processes = Vec::from_iter((0..NODES).map(|index| start(&released, index, &["--group", "town"])));
    for node in &nodes {
        wait_for_group(node);
        wait_until_ready(node);
    }
    for (index, node) in nodes.iter().enumerate() {
        let set = serde_json::Value::from_iter(ring(index).map(|member| (member.sid().to_string(), written(member))));
        ask(node, &["call", "local", "groups", "put", "ring", &set.to_string()]).unwrap();
    }
    let remove = |through: &NodeAddr, member: &NodeAddr| {
        ask(through, &["call", "town", "groups", "rem", "town", &json!(member.sid().as_str()).to_string()]).unwrap();
    };
    let wait_for_town = |size: usize| {
        for node in &nodes[..size] {
            wait_for_view(node, "town", &nodes[..size]);
        }
    };
    remove(&nodes[0], &nodes[4]);
    for (index, process) in processes.iter_mut().enumerate() {
        process.signal("-TERM");
        process.ended();
        *process = start(PROGRAM, index, &[]);
        wait_until_ready(&nodes[index]);
        wait_for_town(4);
        if index == 0 {
            // a local edit on a node of the last release, after a shared one
            let set =
                serde_json::Value::from_iter(nodes.iter().map(|member| (member.sid().to_string(), written(member))));
            ask(&nodes[0], &["call", "all", "groups", "put", "crew", &set.to_string()]).unwrap();
            ask(&nodes[1], &["call", "local", "groups", "rem", "crew", &json!(nodes[4].sid().as_str()).to_string()])
                .unwrap();
        }
        // the first node has the new release, and the third one gets it later
        for [removing, adding] in [[0, 2], [2, 0]] {
            remove(&nodes[removing], &nodes[3]);
            wait_for_town(3);
            ask(&nodes[adding], &["call", "all", "groups", "add", "town", &written(&nodes[3]).to_string()]).unwrap();
            wait_for_town(4);
        }
    }
    for (index, node) in nodes.iter().enumerate() {
        wait_for_view(node, "ring", ring(index));
        wait_for_view(node, "crew", if index == 1 { &nodes[..4] } else { &nodes });
    }
}

fn wait_until_ready(node: &NodeAddr) {
    wait_for(|| {
        let lifecycle = ask(node, &["call", "local", "status", "get", "lifecycle"])?;
        if lifecycle.contains(r#""ready""#) { Ok(()) } else { Err(lifecycle) }
    });
}

#[actix::test]
async fn a_node_of_the_last_release_gets_one_way_messages_in_order_and_its_topics_are_read() {
    #[derive(actix::Message, serde::Serialize, serde::Deserialize)]
    #[rtype(result = "()")]
    struct Note(usize);
    const COUNT: usize = 600;

    let Some(released) = released() else { return };
    let old = free();
    let _process =
        Process::up(Command::new(released).args(["--json", "--port", &old.port().to_string(), "--group", "town"]));
    let diary = ["note=(note) => { (globalThis.diary ??= []).push(note) }", "read=() => globalThis.diary ?? []"];
    ask(&old, &[&["routes", "put", "diary"], &diary[..]].concat()).unwrap();
    let node = Node::builder().port(0).group("town").join(old.to_string()).start().await.unwrap();
    for number in 0..COUNT {
        let trace = format!("00-{:032x}-00f067aa0ba902b7-01", 1 + number / 300).parse().unwrap();
        node.handle().with_trace(trace).recipient(&old, "diary", "note").tell(Note(number)).await.unwrap();
    }
    let read = async || {
        let call = chinwag::Call::new(chinwag::Gid::local(), "diary", "read", Vec::new());
        node.call_on(&old, call).await.unwrap().read::<Vec<usize>>().unwrap()
    };
    until("all messages have run", async || read().await.len() >= COUNT).await;
    assert!(read().await.into_iter().eq(0..COUNT));

    let topic = node.group("town").topic::<(usize, String)>("news");
    let mut heard = topic.messages().await.unwrap();
    let publish = ["call", "town", "topics", "publish", "news", r#"[7, "old"]"#];
    let from = old.clone();
    tokio::task::spawn_blocking(move || ask(&from, &publish).unwrap()).await.unwrap();
    assert_eq!(heard.next().await.unwrap().map_err(drop), Ok((7, "old".to_owned())));
    node.stop().await;
}

#[actix::test]
async fn a_node_of_the_last_release_shares_no_stream_and_says_that_an_unnamed_actor_has_ended() {
    #[derive(actix::Message, serde::Serialize, serde::Deserialize)]
    #[rtype(result = "()")]
    struct Note;

    let Some(released) = released() else { return };
    let old = free();
    let _process = Process::up(Command::new(released).args(["--json", "--port", &old.port().to_string()]));
    let node = Node::builder().port(0).join(old.to_string()).start().await.unwrap();
    let sessions = ["@one", "@two"].map(|name| node.recipient::<Note>(&old, name, "tell"));
    for session in &sessions {
        session.do_send(Note).unwrap();
    }
    // only the stream of each actor can bring that answer
    until("the addresses are closed", async || sessions.iter().all(|session| !session.connected())).await;
    let metrics: chinwag::actors::metrics::Metrics = node.status().get("metrics").await.unwrap().deserialize().unwrap();
    let failures = Vec::from_iter(metrics.message_failures.iter().map(|of| (of.reason.to_string(), of.count)));
    assert_eq!(failures, [("missing".to_owned(), 2)]);
    node.stop().await;
}
