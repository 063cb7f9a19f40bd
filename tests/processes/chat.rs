//! The example `chat`: three processes, users in a browser, and a bot in Python.

#[path = "../../examples/chat/main.rs"]
#[allow(dead_code)]
mod example;

use std::{
    net::TcpStream,
    process::{Command, Stdio},
};

use chinwag::NodeAddr;

use crate::{
    dashboard::{browse, browser},
    support::{
        free,
        needs::has_programs,
        process::{OwnedChild, Process},
        wait_for,
    },
    verbs::succeeds,
};

/// The environment variable that holds the arguments of a process of the chat.
const CHAT: &str = "CHINWAG_TEST_CHAT";

#[test]
#[ignore = "a process of the chat, which the other test starts"]
fn process() {
    if let Ok(arguments) = std::env::var(CHAT) {
        let (address, seed) = arguments.split_once(' ').unwrap();
        example::run(address, Some(&seed.to_owned()).filter(|seed| *seed != address)).unwrap();
    }
}

fn start(at: &NodeAddr, seed: &NodeAddr) -> OwnedChild {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "chat::process", "--ignored"]).env(CHAT, format!("{at} {seed}"));
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap().into();
    wait_for(|| TcpStream::connect(at.to_string()).map_err(|why| why.to_string()));
    child
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn users_of_two_nodes_and_a_bot_go_on_talking_when_the_third_node_is_killed() {
    let Some(browser) = browser().filter(|_| has_programs(&["python3"])) else { return };
    let (nodes, port) = ([free(), free(), free()], free().port().to_string());
    let processes = nodes.each_ref().map(|at| start(at, &nodes[0]));
    let (seed, offer) = (nodes[0].to_string(), format!("bot.heard=http://127.0.0.1:{port}"));
    let beside = Process::start(&["--port", "0", "--join", &seed, "--group", "chat", "--offer", &offer]);
    let bot = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/chat/bot.py");
    let _bot = OwnedChild::from(
        Command::new("python3").args([bot, &beside.node.to_string(), &port]).stderr(Stdio::null()).spawn().unwrap(),
    );

    let [first, second, third] = nodes.each_ref().map(|at| format!("http://{at}/"));
    browse(&["chat.js", &browser, &first, &second, &third, &processes[2].id().to_string()]);
    assert_eq!(succeeds(&format!("call chat bot heard '{{who: \"ada\"}}' --connect {seed}")).trim(), "2");
}
