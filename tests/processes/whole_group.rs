//! Commands on a group through a node that is joining, and on one that a member only remembers.
#![cfg(unix)]

use crate::support::{
    folder::Folder,
    free,
    process::{Process, run, text},
    wait_for,
};

fn ask(node: &str, arguments: &[&str]) -> Result<String, String> {
    let output = run(&[arguments, &["--connect", node]].concat());
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

#[test]
fn a_call_through_a_node_that_is_joining_does_not_report_a_group_of_one() {
    let [seed, newcomer] = [free(), free()];
    let first = Process::start(&["--port", &seed.port().to_string(), "--group", "town"]);
    first.signal("-STOP");
    let _second =
        Process::start(&["--port", &newcomer.port().to_string(), "--group", "town", "--join", &seed.to_string()]);
    let sids = || ask(&newcomer.to_string(), &["call", "town", "status", "get", "sid", "--timeout", "2"]);
    let refused = sids();
    first.signal("-CONT");
    assert!(refused.as_ref().is_err_and(|why| why.contains("Busy")), "{refused:?}");
    assert!(wait_for(sids).contains(seed.sid().as_str()));
}

#[test]
fn a_deletion_drops_the_writes_of_an_absent_member_that_only_remembers_the_group() {
    let folder = Folder::new("remembered");
    let nodes = [free(), free()];
    let [one, two] = nodes.each_ref().map(ToString::to_string);
    let start = |index: usize, options: &[&str]| {
        let (port, data) = (nodes[index].port().to_string(), folder.0.join(index.to_string()));
        Process::start(&[&["--port", &port, "--join", &one, "--data-dir", data.to_str().unwrap()], options].concat())
    };
    let stop = |mut process: Process| {
        process.signal("-TERM");
        process.ended();
    };
    let _first = start(0, &["--group", "town"]);
    let second = start(1, &["--group", "town"]);
    wait_for(|| ask(&two, &["map", "ls", "town", "flags"]));
    stop(second);
    let second = start(1, &[]);
    wait_for(|| ask(&two, &["map", "set", "town", "flags", "old", "1"]));
    stop(second);
    ask(&one, &["groups", "del", "town"]).unwrap();
    // this reports the member that has stopped
    ask(&one, &["groups", "put", "town", &one, &two]).unwrap_err();
    ask(&one, &["map", "set", "town", "flags", "new", "1"]).unwrap();
    let _second = start(1, &[]);
    wait_for(|| {
        let held = ask(&two, &["map", "ls", "town", "flags"])?;
        if held.contains("new") && !held.contains("old") { Ok(()) } else { Err(held) }
    });
}
