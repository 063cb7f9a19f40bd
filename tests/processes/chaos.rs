//! `chinwag chaos`: real nodes are cut off, reunited, paused and killed, and the other nodes notice.

use std::{
    fs,
    process::{Command, Stdio},
};

use chinwag::NodeAddr;

use crate::support::{
    form::sized,
    process::{PROGRAM, Process, StreamReader, run, text},
    until, wait_for,
};

/// Runs a command on a node. It must succeed.
fn on(node: &NodeAddr, command: &[&str]) -> String {
    let node = node.to_string();
    let output = run(&[command, &["--connect", &node]].concat());
    assert!(output.status.success(), "{command:?}: {}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

/// Waits until a node lists this many members as alive.
fn until_alive(at: &NodeAddr, count: usize) {
    wait_for(|| {
        let alive = on(at, &["members", "--status", "alive", "--json"]);
        if alive.lines().count() == count {
            return Ok(());
        }
        Err(format!("{at} should see {count} members alive, and sees\n{alive}"))
    });
}

/// Three nodes of one cluster, which know each other.
fn three_nodes() -> [Process; 3] {
    let start = |number: &str, arguments: &[&str]| {
        let common = ["--port", "0", "--chaos", "--probe-interval", "100", "--tag", number];
        Process::start(&[&common, arguments].concat())
    };
    let first = start("number=0", &[]);
    let seed = first.node.to_string();
    let nodes = [first, start("number=1", &["--join", &seed]), start("number=2", &["--join", &seed])];
    for node in &nodes {
        until_alive(&node.node, 3);
    }
    nodes
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_query_reaches_a_member_through_another_one() {
    let [first, _second, third] = three_nodes();
    let file = std::env::temp_dir().join(format!("chinwag-cut-{}.json", std::process::id()));
    let cut =
        r#"{"seed": 1, "nodes": 3, "latency": "constant:1", "events": [{"at": 0, "do": "cut", "from": 0, "to": 2}]}"#;
    fs::write(&file, cut).unwrap();
    on(&first.node, &["chaos", "run", file.to_str().unwrap(), "--watch", "1ms"]);
    fs::remove_file(file).unwrap();
    let at = first.node.to_string();
    let query = ["query", "status", "get", "sid", "--timeout", "3s", "--connect", &at];
    let direct = run(&query);
    assert!(!text(&direct.stdout).contains(third.node.sid().as_str()), "{}", text(&direct.stdout));
    assert!(text(&direct.stderr).contains("2 of 3 members answered"), "{}", text(&direct.stderr));
    let relayed = run(&[&query[..], &["--relay", "1"]].concat());
    let answers: serde_json::Value = serde_json::from_slice(&relayed.stdout).unwrap();
    let sid = third.node.sid();
    assert_eq!(answers[sid.as_str()], sid.as_str(), "{answers}{}", text(&relayed.stderr));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn nodes_are_cut_off_reunited_paused_and_killed() {
    let [first, mut second, third] = three_nodes();
    let at = [&first.node, &second.node, &third.node];

    // the first node alone, and the others on one side
    on(at[0], &["chaos", "partition", "0/1,2", "--watch", "1ms"]);
    until_alive(at[0], 1);
    until_alive(at[2], 2);
    // the first node does not reach the others, and the command does
    on(at[0], &["chaos", "heal", "--watch", "1ms"]);
    for node in &at {
        until_alive(node, 3);
    }

    let paused = on(at[0], &["chaos", "pause", "1", "--for", "1s", "--watch", "2s"]);
    assert!(paused.contains("pauses for 1s") && paused.contains("suspected"), "{paused}");
    for node in &at {
        until_alive(node, 3);
    }

    on(at[0], &["chaos", "kill", "1", "--watch", "1ms"]);
    assert!(!second.ended().success());
    until_alive(&first.node, 2);

    // the others keep their numbers
    let again = run(&["chaos", "kill", "1", "--connect", &first.node.to_string()]);
    assert!(text(&again.stderr).contains("no node \"1\" takes part"), "{again:?}");
    let paused = on(&first.node, &["chaos", "pause", "2", "--for", "1ms", "--watch", "1ms"]);
    assert!(paused.contains(&format!("node 2 ({})", third.node.sid())), "{paused}");
}

/// The program `chinwag up` with four nodes, and the address of the first one.
async fn up_4() -> Process {
    let mut command = Command::new(PROGRAM);
    let mut child = command
        .args(["up", "4"])
        .stderr(crate::support::process::captured())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let said = StreamReader::start(child.stdout.take().unwrap());
    until("four nodes are up", async || said.text().contains(" in a browser")).await;
    let text = said.text();
    let (_, page) = text.split_once("open http://").unwrap();
    let node = page.split('/').next().unwrap().parse().unwrap();
    Process { child: child.into(), node }
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn the_nodes_of_up_lose_and_delay_messages_and_repeat_a_scenario_of_the_simulator() {
    let up = up_4().await;
    let at = &up.node;
    let done = on(at, &["chaos", "loss", "0.3", "--watch", "1ms"]);
    assert!(done.contains("30% of the messages are lost"), "{done}");
    let faults: serde_json::Value = serde_json::from_str(&on(at, &["call", "local", "chaos", "get"])).unwrap();
    assert_eq!(faults["loss"], 0.3, "{faults}");
    on(at, &["chaos", "heal", "--watch", "1ms"]);

    on(at, &["chaos", "delay", "50ms", "--watch", "1ms"]);
    // `ping` subtracts the median time of its direct calls, which of two calls would be the slower one
    let times = on(at, &["ping", "--group", "town", "--count", "7", "--json"]);
    let times = times.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    // a call and its answer are delayed, but not those of the connected node on itself
    let delayed = times.filter(|node| node["best"].as_f64().unwrap() > 50.0).count();
    assert_eq!(delayed, 3);
    on(at, &["chaos", "heal", "--watch", "1ms"]);

    let file = std::env::temp_dir().join(format!("chinwag-experiment-{}.json", std::process::id()));
    let path = file.to_str().unwrap();
    let scenario = |nodes: &str| {
        let events = r#"[{"at": 100, "do": "tell", "node": 0}, {"at": 300, "do": "crash", "node": 3}]"#;
        fs::write(&file, format!(r#"{{"seed": 1, "latency": "constant:1", {nodes}, "events": {events}}}"#)).unwrap();
    };
    scenario(r#""nodes": 4, "watch": 1000"#);
    let simulated = run(&["simulate", "--scenario", path]);
    assert!(simulated.status.success(), "{}{}", text(&simulated.stdout), text(&simulated.stderr));
    let live = on(at, &["chaos", "run", path, "--watch", sized("6s", "10s")]);
    let says = |what: &str| live.lines().any(|line| line.trim_start().starts_with(what));
    assert!(live.contains("node 0") && live.contains("is killed") && says("failed"), "{live}");

    // simulated nodes would not notice the same; it also is for more nodes than there are
    scenario(r#""nodes": 9"#);
    let refused = run(&["chaos", "run", path, "--connect", &at.to_string()]);
    let said = text(&refused.stderr);
    assert!(said.contains("do not detect failures") && said.contains("for 9 nodes"), "{said}");
    fs::remove_file(file).unwrap();
}

#[test]
fn a_node_whose_owner_does_not_allow_it_is_left_alone() {
    let node = Process::start(&["--port", "0"]);
    let at = node.node.to_string();
    let output = run(&["chaos", "kill", "0", "--connect", &at]);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("start nodes with --chaos"), "{}", text(&output.stderr));
    assert_eq!(run(&["chaos", "loss", "1", "--connect", &at]).status.code(), Some(2));
    until_alive(&node.node, 1);
}
