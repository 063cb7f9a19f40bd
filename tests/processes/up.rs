//! `chinwag up`, and nodes that spawn many others: what they print.
#![cfg(unix)]

use std::{
    net::TcpStream,
    process::{Command, Stdio},
};

use chinwag::{Call, Gid, Node, NodeAddr, membership};
use futures_util::future::join_all;

use crate::support::{
    PATIENCE, first_of_free,
    formed::Up,
    free,
    process::{Process, StreamReader, node_command, run, text},
    until,
};

#[test]
fn up_prints_json_for_programs_and_ends_at_its_timeout() {
    let output = run(&["up", "3", "--once", "--json", "--fanout", "all"]);
    let shown = text(&output.stdout);
    let lines: Vec<serde_json::Value> = shown.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let (last, nodes) = lines.split_last().unwrap();
    let (launch, rumor) = (last["launch_ms"].as_u64().unwrap(), last["rumor_ms"].as_u64().unwrap());
    let expected = serde_json::json!({
        "nodes": 3, "heard": 3, "launch_ms": launch, "rumor_ms": rumor, "fanout": "all", "peers": 2, "tick_ms": 200,
    });
    assert_eq!(*last, expected, "{shown}");
    assert_eq!(nodes.len(), 3, "{shown}");
    for node in nodes {
        let address: NodeAddr = node["address"].as_str().unwrap().parse().unwrap();
        assert_eq!(node["sid"], address.sid().as_str());
    }
    let late = run(&["up", "3", "--once", "--timeout", "1ms"]);
    assert_eq!(late.status.code(), Some(1), "{}", text(&late.stdout));
    assert!(
        text(&late.stderr).contains("in time") || text(&late.stderr).contains("deadline"),
        "{}",
        text(&late.stderr)
    );
}

#[test]
fn up_with_zones_shows_where_the_rumor_has_crossed_between_them() {
    let output = run(&["up", "6", "--once", "--zones", "3", "--fanout", "3"]);
    let shown = text(&output.stdout);
    assert!(!shown.contains("to try next"), "the nodes have ended: {shown}");
    assert!(shown.contains("6 of 6 have heard"), "{shown} {}", text(&output.stderr));
    // a relay that a busy machine delays is replaced, and another node may then tell a zone
    assert!(
        ["z1", "z2"].iter().all(|zone| shown.lines().any(|line| line.contains(" to ") && line.ends_with(zone))),
        "{shown}"
    );
}

#[test]
fn up_once_sends_a_rumor_and_stops_all_its_nodes() {
    // the system would give its own free ports to other tests as soon as these nodes have stopped
    let output = run(&["up", "5", "--once", "--port", &first_of_free(5).port().to_string()]);
    let shown = text(&output.stdout);
    assert!(output.status.success(), "{shown} {}", text(&output.stderr));
    assert!(shown.contains("5 nodes are up") && shown.contains("5 of 5 have heard"), "{shown}");
    let after_times = shown.lines().skip_while(|line| !line.contains("have heard")).nth(1).unwrap();
    assert_eq!(after_times.contains("--release"), cfg!(debug_assertions), "{shown}");
    assert!(!text(&output.stderr).contains("INFO"), "{}", text(&output.stderr));
    let ports: Vec<u16> = shown
        .lines()
        .filter_map(|line| line.split("127.0.0.1:").nth(1)?.split_whitespace().next()?.parse().ok())
        .collect();
    assert!(ports.len() >= 5);
    assert!(ports.iter().all(|&port| TcpStream::connect(("127.0.0.1", port)).is_err()), "all have stopped");
}

#[test]
fn the_commands_that_up_suggests_reach_its_nodes() {
    // more nodes than it lists
    let mut up = Up::spawn(11, &[]);
    let shown = up.reads_until("Ctrl-C");
    let suggested = Vec::from_iter(shown.iter().filter(|line| line.contains("--connect")));
    assert!(suggested.iter().any(|command| command.contains(" members ")), "{shown:#?}");
    for command in suggested {
        // as after `cargo run`, the program is not on the path
        let output = Command::new("/bin/sh").args(["-c", command]).env("PATH", "").output().unwrap();
        assert!(output.status.success(), "{command}: {}", text(&output.stderr));
    }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_parent_logs_many_children_in_few_lines_and_they_repeat_nothing() {
    const CHILDREN: usize = 70;
    let mut child = node_command(&["--port", "0"]).stderr(Stdio::piped()).spawn().unwrap();
    let log = StreamReader::start(child.stderr.take().unwrap());
    let parent = Process::listening(child);
    let asking = Node::builder().port(0).membership(membership::Settings::off()).start().await.unwrap();
    let patient = asking.with_deadline(PATIENCE);
    let spawn = |_| patient.call_on(&parent.node, Call::new(Gid::local(), "status", "spawn", vec![free().to_value()]));
    for spawned in join_all((0..CHILDREN).map(spawn)).await {
        spawned.unwrap();
    }
    // a line names one node, or counts several
    let joined = |line: &str| line.split_once("[members] ")?.1.split_once(" nodes joined")?.0.parse::<usize>().ok();
    let counts = || -> Vec<usize> {
        log.text().lines().filter(|line| line.contains("joined")).map(|line| joined(line).unwrap_or(1)).collect()
    };
    until("the parent has logged all", async || counts().iter().sum::<usize>() >= CHILDREN).await;
    assert_eq!(counts().iter().sum::<usize>(), CHILDREN, "{}", log.text());
    assert!(counts().len() < CHILDREN / 3, "{}", log.text());
    assert_eq!(log.text().matches("can call this node").count(), 1, "{}", log.text());
    asking.stop().await;
}
