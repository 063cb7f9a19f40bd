//! A node and its commands say "done" only when that is so, and name the right cause when it is not.
#![cfg(unix)]

use std::{net::TcpListener, process::Stdio, thread};

use chinwag::NodeAddr;
use serde_json::json;

use crate::{
    sharing::{call, send},
    support::{
        folder::Folder,
        free,
        process::{Process, node_command},
        wait_for,
    },
    verbs::{succeeds, typed},
};

fn is_ready(node: &Process) -> bool {
    send(node, "GET /readyz HTTP/1.1", "").starts_with("HTTP/1.1 200")
}

fn until_ready(node: &Process) {
    wait_for(|| is_ready(node).ok_or_else(|| format!("{} to be ready", node.node)));
}

/// Waits until a node says that its former members refuse it, and checks that it is not ready.
fn until_refused(node: &Process) {
    wait_for(|| {
        let lifecycle = call(node, "local/status/get", json!(["lifecycle"])).to_string();
        lifecycle.contains("a former member to accept").ok_or(lifecycle)
    });
    assert!(!is_ready(node));
}

/// Starts a node whose data directory is named after its port.
fn start_from_disk(folder: &Folder, address: &NodeAddr, cluster: &str, seed: Option<&NodeAddr>) -> Process {
    let port = address.port().to_string();
    let data = format!("{}/{port}", folder.path());
    let mut command = node_command(&["--port", &port, "--data-dir", &data, "--cluster", cluster]);
    if let Some(seed) = seed {
        command.args(["--join", &seed.to_string()]);
    }
    Process::up(command.stderr(Stdio::null()))
}

#[test]
fn a_command_that_reaches_nobody_fails_unless_something_comes_of_it() {
    let node = Process::start(&["--port", "0"]);
    assert!(call(&node, "local/groups/put", json!(["empty", {}]))[0].is_null());
    let run = |command: &str| typed(&format!("{command} --connect {}", node.node), 200);
    for command in [
        "gossip send empty status get sid",
        "call empty status get sid",
        "call empty status get counts",
        "call empty status get port --reduce sum",
        "routes rem math --group empty",
        "ping --group empty",
    ] {
        let printed = run(command);
        assert!(printed.code == Some(1) && printed.err.contains("has no members"), "{command}: {}", printed.err);
    }
    let rumors = call(&node, "local/status/get", json!(["rumors"]));
    assert!(!rumors.to_string().contains("empty"), "a refused rumor has started: {rumors}");
    let replayed = run("gossip send empty status get sid --replay");
    assert!(replayed.code == Some(0) && replayed.out.contains("has no members"), "{}", replayed.err);
    assert_eq!(run(&format!("groups add empty {}", node.node)).code, Some(0));
    assert_eq!(run("call empty status get sid").code, Some(0));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_restarted_node_that_its_members_refuse_is_ready_only_once_one_of_them_accepts_it() {
    let folder = Folder::new("refused");
    let addresses = [free(), free()];
    let start = |index: usize, cluster: &str| {
        start_from_disk(&folder, &addresses[index], cluster, (cluster == "old").then_some(&addresses[0]))
    };
    let [mut first, mut second] = [start(0, "old"), start(1, "old")];
    until_ready(&second);
    second.signal("-KILL");
    second.ended();
    let start_refused = || {
        let node = start(1, "new");
        until_refused(&node);
        node
    };
    // the next process remembers the member as failed
    let mut second = start_refused();
    wait_for(|| {
        let members = call(&second, "local/membership/list", json!([])).to_string();
        members.contains("failed").ok_or(members)
    });
    let found = typed(&format!("doctor --connect {}", second.node), 200).out;
    assert!(found.contains(r#"runs, and is in the cluster "old", not "new""#), "{found}");
    second.signal("-TERM");
    second.ended();
    let second = start_refused();
    first.signal("-TERM");
    first.ended();
    for node in [start(0, "new"), second] {
        until_ready(&node);
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_node_without_seeds_that_has_stopped_last_is_not_ready_while_its_former_members_refuse_it() {
    let folder = Folder::new("stopped-last");
    let addresses = [free(), free()];
    let start = |index: usize, cluster: &str| {
        start_from_disk(&folder, &addresses[index], cluster, (index > 0).then_some(&addresses[0]))
    };
    let stop = |mut node: Process| {
        node.signal("-TERM");
        node.ended();
    };
    let [first, second] = [start(0, "town"), start(1, "town")];
    until_ready(&second);
    stop(second);
    stop(first);
    let second = start(1, "town");
    until_ready(&second);

    let first = start(0, "typo");
    until_refused(&first);

    stop(first);
    let first = start(0, "town");
    until_ready(&first);
    wait_for(|| {
        let members = call(&second, "local/membership/list", json!([])).to_string();
        (members.matches("alive").count() == 2).ok_or(members)
    });
    let found = typed(&format!("doctor --connect {}", second.node), 200).out;
    assert!(!found.contains("cannot use the seed"), "{found}");
}

#[test]
fn a_node_of_another_cluster_takes_no_part_in_a_group_that_lists_it() {
    let [here, there] = ["a", "b"].map(|cluster| Process::start(&["--port", "0", "--cluster", cluster]));
    let edit = typed(&format!("groups put both {} {} --connect {}", here.node, there.node, here.node), 200);
    assert!(edit.code == Some(1) && edit.err.contains("is in the cluster"), "{}", edit.err);
    let members = json!({here.node.sid().as_str(): here.node, there.node.sid().as_str(): there.node});
    for node in [&here, &there] {
        assert!(call(node, "local/groups/put", json!(["g", members]))[0].is_null());
    }
    wait_for(|| {
        let answer = call(&here, "g/status/get", json!(["port"]));
        answer[0].to_string().contains("is in the cluster").ok_or(answer.to_string())
    });
    let write =
        send(&here, "POST /g/maps/set HTTP/1.1\r\nChinwag-Deadline: 1000", r#"["m", "k", 1, {"replicated": true}]"#);
    assert!(!write.ends_with("[null,null]"), "another cluster holds the write: {write}");
    assert_ne!(call(&there, "g/maps/get", json!(["m", "k"]))[1], 1);
}

#[test]
fn a_node_that_waits_for_its_seed_refuses_values_and_topics_with_busy() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let node = Process::start(&["--port", "0", "--group", "g", "--join", &silent.local_addr().unwrap().to_string()]);
    thread::scope(|scope| {
        for (path, body) in [
            ("maps/get", r#"["m", "k"]"#),
            ("maps/entries", r#"["m"]"#),
            ("counters/add", r#"["c"]"#),
            ("topics/present", r#"["t"]"#),
        ] {
            let node = &node;
            scope.spawn(move || {
                let answer = send(node, &format!("POST /g/{path} HTTP/1.1\r\nChinwag-Deadline: 1500"), body);
                assert!(answer.contains(r#""name":"Busy""#), "{path}: {answer}");
            });
        }
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_drain_that_cuts_off_a_call_names_its_handler_and_not_its_caller() {
    let folder = Folder::new("job");
    let begun = folder.0.join("begun");
    let caller = Process::start(&["--port", "0", "--group", "g"]);
    let offer = format!("video.encode=sh -c 'touch {}; sleep 600'", begun.display());
    let seed = caller.node.to_string();
    let worker =
        Process::start(&["--port", "0", "--group", "g", "--join", &seed, "--offer", &offer, "--drain-timeout", "3s"]);
    until_ready(&worker);
    thread::scope(|scope| {
        scope.spawn(|| {
            wait_for(|| {
                let answer = send(&caller, "POST /g/video/encode HTTP/1.1\r\nChinwag-Deadline: 60000", "[1]");
                begun.exists().ok_or(answer)
            });
        });
        wait_for(|| begun.exists().ok_or("the job".into()));
        let drained = typed(&format!("drain --strict --connect {}", worker.node), 400);
        let said = drained.out + &drained.err;
        assert!(drained.code == Some(1) && said.contains("video.encode"), "{said}");
    });
}

#[test]
fn the_doctor_does_not_blame_the_address_of_a_node_for_a_member_that_is_down() {
    let slowly = ["--port", "0", "--probe-interval", "60s"];
    let first = Process::start(&slowly);
    let mut second = Process::start(&[&slowly[..], &["--join", &first.node.to_string()]].concat());
    until_ready(&second);
    second.signal("-KILL");
    second.ended();
    let printed = typed(&format!("doctor --connect {}", first.node), 400);
    assert!(printed.code == Some(1) && !printed.out.contains("Correct --advertise"), "{}", printed.out);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_newcomer_gets_a_group_whose_options_are_longer_than_a_message_once_they_are_written() {
    let first = Process::start(&["--port", "0"]);
    let table = json!(vec![json!({"a": "b"}); 240_000]).to_string();
    let members = json!({first.node.sid().as_str(): first.node});
    assert_eq!(call(&first, "all/groups/put", json!([{"gid": "large", "table": table}, members]))[0], json!({}));
    let second = Process::start(&["--port", "0", "--group", "large", "--join", &first.node.to_string()]);
    until_ready(&second);
    assert_eq!(call(&second, "local/groups/get", json!(["large"]))[1].as_object().unwrap().len(), 2);
}

#[test]
fn config_shows_the_defaults_that_follow_from_other_settings() {
    let shown = succeeds("config --memory 1GiB --probe-interval 100ms --json");
    for (setting, value) in [("max-values", "128MiB"), ("probe-timeout", "30ms"), ("max-calls", "1024")] {
        let mut rows = shown.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        assert_eq!(rows.find(|row| row["setting"] == setting).unwrap()["value"], value);
    }
}
