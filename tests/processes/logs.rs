//! `chinwag logs`: the log of a running node, read over its interface.

use std::process::{Command, Stdio};

use crate::{
    support::{
        process::{PROGRAM, Process, StreamReader, node_command, run, text},
        until, wait_for,
    },
    verbs::typed,
};

#[tokio::test]
async fn a_reader_follows_the_log_of_a_node_at_a_level_that_the_node_does_not_write() {
    let folder = crate::support::folder::Folder::new("logs");
    let file = |name: &str| folder.0.join(name).to_str().unwrap().to_owned();
    let (key, reader) = (file("key"), file("reader"));
    for file in [&key, &reader] {
        assert!(run(&["keys", "generate", file]).status.success());
    }
    let port = crate::support::free().port().to_string();
    let arguments = ["--port", &port, "--secret-file", &key, "--reader-secret-file", &reader];
    let start = || {
        let mut process = Process::up(node_command(&arguments).stderr(Stdio::piped()));
        let written = StreamReader::start(process.child.stderr.take().unwrap());
        (process, written)
    };
    let (node, written) = start();
    let at = node.node.to_string();
    let other = Process::start(&["--port", "0", "--secret-file", &key, "--join", &at]);
    let joined = format!("INFO [members] {} at {} joined", other.node.sid(), other.node);
    let as_reader = |command: &str| typed(&format!("{command} --connect {at} --secret-file {reader}"), 120);
    until("the log says that the other node has joined", async || as_reader("logs").out.contains(&joined)).await;
    let last = as_reader("logs --tail 1 --json").out;
    let last: serde_json::Value = serde_json::from_str(&last).unwrap();
    assert_eq!((&last["level"], &last["subsystem"]), (&"INFO".into(), &"members".into()), "{last}");
    assert!(
        written.text().contains(last["message"].as_str().unwrap()) && last["time"].as_str().unwrap().ends_with('Z')
    );
    assert_eq!(typed(&format!("logs --connect {at}"), 120).code, Some(1), "a secret is needed");

    let mut following = Command::new(PROGRAM);
    following.args(["logs", "-f", "--level", "debug", "--connect", &at, "--secret-file", &reader]);
    let mut following = following.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let shown = StreamReader::start(following.stdout.take().unwrap());
    let warned = StreamReader::start(following.stderr.take().unwrap());
    let called = "local.groups.get from 127.0.0.1";
    let calls = async || {
        as_reader("groups get all");
        shown.text().contains(called)
    };
    until("it shows a call", calls).await;
    assert!(shown.text().contains(&joined), "it begins with what the node has written: {}", shown.text());
    assert!(!shown.text().contains("local.log"), "reading the log is not logged for readers: {}", shown.text());
    assert!(!written.text().contains("DEBUG"), "the node writes what it wrote before: {}", written.text());

    // a node that is started again is followed again
    drop(node);
    until("the connection is lost", async || warned.text().contains("it is asked again")).await;
    let (_node, _written) = start();
    until("it answers again", async || warned.text().contains("answers again")).await;
    let before = shown.text().matches(called).count();
    until("it shows another call", async || {
        as_reader("groups get all");
        shown.text().matches(called).count() > before
    })
    .await;
    following.kill().unwrap();
    following.wait().unwrap();
}

#[test]
fn a_level_of_the_command_line_is_that_of_the_own_lines() {
    let node = Process::up(node_command(&["--port", "0", "--log-level", "debug"]).stderr(Stdio::null()));
    let at = node.node.to_string();
    typed(&format!("groups get all --connect {at}"), 80);
    let printed = typed(&format!("logs --connect {at}"), 120);
    assert!(printed.out.contains("local.groups.get from 127.0.0.1"), "{}{}", printed.out, printed.err);
    let refused = run(&["--log-level", "loud"]);
    assert_eq!(refused.status.code(), Some(2), "{}", text(&refused.stderr));
}

#[test]
#[cfg(feature = "scripts")]
fn a_service_named_log_hides_the_log_from_no_reader_and_gives_them_nothing() {
    let folder = crate::support::folder::Folder::new("own-log");
    let [key, reader] = ["key", "reader"].map(|name| folder.0.join(name).to_str().unwrap().to_owned());
    for file in [&key, &reader] {
        assert!(run(&["keys", "generate", file]).status.success());
    }
    let node = Process::start(&["--port", "0", "--secret-file", &key, "--reader-secret-file", &reader]);
    let _other = Process::start(&["--port", "0", "--secret-file", &key, "--join", &node.node.to_string()]);
    let by =
        |secret: &str, command: &str| typed(&format!("{command} --connect {} --secret-file {secret}", node.node), 120);
    let shows_log = |secret: &str| {
        wait_for(|| {
            let printed = by(secret, "logs");
            if printed.out.contains("joined") { Ok(()) } else { Err(printed.err) }
        });
    };

    assert_eq!(by(&key, r#"routes put log 'read=() => "a payment"'"#).code, Some(0));
    assert!(by(&key, "call local log read").out.contains("a payment"));
    assert!(!by(&reader, "call local log read").out.contains("a payment"));
    shows_log(&key);
    shows_log(&reader);
    assert_eq!(by(&key, "routes rem log").code, Some(0));
    shows_log(&key);
}
