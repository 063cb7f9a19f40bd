//! The commands that show the present state on a whole screen, in a terminal.
#![cfg(unix)]

use std::{
    os::unix::process::ExitStatusExt,
    process::{Command, Stdio},
};

use crate::support::{
    process::{PROGRAM, Process, StreamReader, run, text},
    terminal::Terminal,
    until,
};

const CTRL_C: &str = "\x03";
const DOWN: &str = "\x1b[B";

/// Two nodes of one cluster, which notice soon when one of them fails.
fn two() -> [Process; 2] {
    let quick = ["--port", "0", "--probe-interval", "200"];
    let first = Process::start(&quick);
    let second = Process::start(&[&quick[..], &["--join", &first.node.to_string()]].concat());
    [first, second]
}

/// Whether a line begins with this word and contains the others.
fn has(lines: &[String], first: &str, others: &[&str]) -> bool {
    lines.iter().any(|line| line.starts_with(first) && others.iter().all(|other| line.contains(other)))
}

#[test]
fn top_shows_members_methods_and_limits_until_ctrl_c() {
    let [first, second] = two();
    let at = first.node.to_string();
    let mut terminal = Terminal::open(&["top", "--every", "200ms", "--connect", &at]);
    terminal.shows("both members", |lines| {
        has(lines, &format!("{at}: 2 of 2 members are alive"), &[])
            && [&first, &second].iter().all(|node| has(lines, node.node.sid().as_str(), &["alive"]))
    });
    // the program itself reads the load of the node
    terminal.shows("a method", |lines| has(lines, "status.get", &[" ms"]));
    terminal.shows("the limits", |lines| has(lines, "LIMITS", &["HELD", "MOST"]));
    let sid = second.node.sid();
    drop(second);
    terminal.shows("the failure, at the top", |lines| {
        lines
            .iter()
            .skip_while(|line| !line.starts_with("MEMBERS"))
            .nth(1)
            .is_some_and(|line| line.starts_with(sid.as_str()) && line.contains("failed"))
    });
    assert!(terminal.is_coloured());
    terminal.presses(CTRL_C);
    assert_eq!(terminal.ended().signal(), Some(2));
    terminal.shows("the screen as it was", |lines| !has(lines, "MEMBERS", &[]) && terminal.is_restored());
}

#[test]
fn top_sorts_chooses_and_fits_the_screen_until_q() {
    let [first, second] = two();
    let at = first.node.to_string();
    let arguments = ["top", "--every", "200ms", "--connect", &at];
    let mut terminal = Terminal::open_with(&arguments, &[("NO_COLOR", "1")]);
    terminal.shows("all columns", |lines| has(lines, "MEMBERS", &["ADDRESS", "STATUS", "CALLS/S", "LOAD", "RTT"]));
    terminal.shows("the node of the methods", |lines| has(lines, &format!("methods and limits of {at}"), &[]));
    terminal.presses("sssm");
    terminal.shows("what they are sorted by", |lines| has(lines, "q quit", &["members: RTT", "methods: ERRORS/S"]));
    terminal.shows("both members", |lines| has(lines, &at, &["2 of 2 members"]));
    // by their SIDs, so that the first one is known
    terminal.presses("s");
    terminal.shows("what they are sorted by", |lines| has(lines, "q quit", &["members: SID"]));
    terminal.presses(DOWN);
    let lowest = first.node.sid().min(second.node.sid());
    terminal.shows("the chosen member", |lines| has(lines, &format!("methods and limits of {lowest}"), &[]));
    terminal.shows("its methods", |lines| has(lines, "status.get", &[" ms"]));
    assert!(!terminal.is_coloured());

    terminal.resizes(12, 45);
    terminal.shows("fewer columns and rows", |lines| {
        has(lines, "MEMBERS", &["STATUS", "CALLS/S"]) && !has(lines, "MEMBERS", &["RTT"]) && lines.len() <= 12
    });
    terminal.resizes(50, 160);
    terminal.shows("methods and limits beside each other", |lines| has(lines, "METHODS", &["LIMITS"]));
    terminal.presses("q");
    assert!(terminal.ended().success());
    terminal.shows("the screen as it was", |lines| lines.is_empty() && terminal.is_restored());
}

#[test]
fn top_stays_open_while_its_node_is_restarted() {
    let node = Process::start(&["--port", "0"]);
    let (at, port) = (node.node.to_string(), node.node.port().to_string());
    let terminal = Terminal::open(&["top", "--every", "200ms", "--connect", &at]);
    let is_there = |lines: &[String]| has(lines, &format!("{at}: 1 of 1 members are alive"), &[]);
    terminal.shows("the node", is_there);
    drop(node);
    terminal.shows("that it is gone", |lines| has(lines, &format!("{at} does not answer"), &[]));
    let _node = Process::start(&["--port", &port]);
    terminal.shows("the node again", is_there);
}

#[test]
fn top_prints_one_interval_where_there_is_no_terminal() {
    let node = Process::start(&["--port", "0"]);
    let output = run(&["top", "--every", "200ms", "--connect", &node.node.to_string()]);
    let printed = text(&output.stdout);
    assert!(output.status.success() && printed.contains("\nMEMBERS") && !printed.contains('\x1b'), "{printed}");
}

#[test]
fn members_are_watched_in_a_terminal() {
    let [first, second] = two();
    let mut terminal = Terminal::open(&["members", "--watch", "--connect", &first.node.to_string()]);
    let sid = second.node.sid();
    terminal.shows("the member", |lines| has(lines, sid.as_str(), &["alive"]));
    drop(second);
    terminal.shows("its failure", |lines| has(lines, sid.as_str(), &["failed"]));
    // each list replaces the one before
    assert_eq!(terminal.lines().iter().filter(|line| line.starts_with("SID")).count(), 1);
    terminal.presses(CTRL_C);
    terminal.ended();
}

#[test]
fn a_command_that_waits_for_more_than_a_second_says_so_until_it_is_answered() {
    let node = Process::start(&["--port", "0"]);
    let at = node.node.to_string();
    node.signal("-STOP");
    let mut terminal = Terminal::open(&["groups", "ls", "--timeout", "60s", "--connect", &at]);
    let is_waiting = |lines: &[String]| lines.iter().any(|line| line.contains(&format!("waiting for {at}")));
    terminal.shows("a sign that it waits", is_waiting);
    node.signal("-CONT");
    assert!(terminal.ended().success());
    terminal.shows("the answer alone", |lines| has(lines, "GROUP", &["MEMBERS"]) && !is_waiting(lines));
}

#[tokio::test]
async fn members_that_change_are_printed_again_where_there_is_no_terminal() {
    let [first, second] = two();
    let at = first.node.to_string();
    let mut watching = Command::new(PROGRAM);
    watching.args(["members", "--watch", "--json", "--connect", &at]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut watching = watching.spawn().unwrap();
    let printed = StreamReader::start(watching.stdout.take().unwrap());
    let (one, two) = (first.node.sid(), second.node.sid());
    let statuses = |of: &str| {
        let text = printed.text();
        let members = text.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        members.filter(|member| member["sid"] == of).map(|member| member["status"].to_string()).collect::<Vec<_>>()
    };
    until("both are listed", async || !statuses(one.as_str()).is_empty() && !statuses(two.as_str()).is_empty()).await;
    assert!(run(&["stop", "--connect", &second.node.to_string()]).status.success());
    until("it has left", async || statuses(two.as_str()).last().is_some_and(|status| status == "\"left\"")).await;
    assert_eq!(statuses(one.as_str()).len(), 1, "what has not changed is not repeated");
    watching.kill().unwrap();
    watching.wait().unwrap();
}
