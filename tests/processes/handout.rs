//! Every line of JavaScript in the examples of the course's handout: at the prompt, in a file, inside a function, and at a
//! prompt on another node.
//!
//! Lines that show output and elisions are left out, as is the empty argument of the last example. Left out too is the
//! line that requires a file of the student's own, because no node reads files.
#![cfg(feature = "scripts")]

use std::{
    io::Write,
    process::{Command, Stdio},
};

use chinwag::NodeAddr;

use crate::support::{
    form::sized,
    free,
    needs::has_programs,
    process::{OwnedChild, PROGRAM, Process, StreamReader, is_unshared, node_command, run, text, unshared},
    put, raw, wait_for,
};

/// Where the lines run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Prompt,
    File,
    Function,
    Connected,
}

use Place::{Connected, File, Function, Prompt};

const EVERYWHERE: &[Place] = &[Prompt, File, Function, Connected];

/// Lines, where they must work, and what must be printed, in any order. `OWN_PORT` is the port of the node, `OWN_SID` its SID, and
/// `NEW_PORT` the port of a node that the lines spawn.
struct Example {
    places: &'static [Place],
    lines: &'static str,
    prints: &'static [&'static str],
}

const EXAMPLES: &[Example] = &[
    Example {
        places: EVERYWHERE,
        lines: r#"
global.nodeConfig = { "ip": "127.0.0.1",
                    "port": OWN_PORT,
                    onStart: (s) => console.log('hi!') }
let distribution = require("distribution.js");
distribution.local.status.get("sid", console.log)"#,
        prints: &["hi!\n", "null OWN_SID\n"],
    },
    // as in the other programs of the course
    Example {
        places: EVERYWHERE,
        lines: r#"
let config = {ip: "127.0.0.1", port: OWN_PORT, onStart: () => console.log('hi!')};
let distribution = require("@brown-ds/distribution")(config);
distribution.node.start((error) => distribution.local.status.get("port", console.log));
console.log(nodeConfig.port, distribution.node.config.port);"#,
        prints: &["hi!\n", "null OWN_PORT\n", "OWN_PORT OWN_PORT\n"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
distribution.local.status.get("heapTotal", console.log)
distribution.all.status.get("heapTotal", console.log)"#,
        prints: &["null ", "{} "],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
let conf = {ip: "127.0.0.1", port: NEW_PORT};
let cb = (e, v) => console.log("I'm called in Node 1: Node 2 has booted!");
local.status.spawn(conf, cb);"#,
        prints: &["I'm called in Node 1: Node 2 has booted!\n"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
let cb1 = () => console.log("Do something useful on Node 2!");
let conf1 = {ip: "127.0.0.1", port: NEW_PORT, onStart: cb1};
let cb2 = (e, v) => console.log("I'm called in Node 1: Node 2 has booted!");
local.status.spawn(conf1, cb2);"#,
        prints: &["Do something useful on Node 2!\n", "I'm called in Node 1: Node 2 has booted!\n"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
distribution.local.groups.get("all", console.log);"#,
        prints: &["null { ", "OWN_SID", "port: OWN_PORT"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
let g = { "507aa": {ip: "127.0.0.1", port: 8080}
        , "12ab0": {ip: "127.0.0.1", port: 8081} };
distribution.local.groups.put("browncs", g, console.log);
MEMBERS 2
let n1 = {ip: "127.0.0.1", port: 9090}
distribution.local.groups.add("browncs", n1);
MEMBERS 3
distribution.local.groups.rem("browncs", id.getSID(n1));
MEMBERS 2
console.log("all done");"#,
        prints: &["null {\n", "all done\n"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
remote = {service: "status", method: "get"};
distribution.all.comm.send(["nid"], remote, () => {});
distribution.all.comm.send(["sid"], remote, console.log);"#,
        prints: &["{} { ", "'OWN_SID'"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
let g = {[id.getSID(nodeConfig)]: nodeConfig};
distribution.all.groups.put("browncs", g, () => {
  distribution.browncs.groups.get('all', (e, v) => console.log(v));
  let context = {gid: "browncs"};
  global.distribution[context.gid].comm.send(["sid"], {service: "status", method: "get"}, console.log);
});"#,
        prints: &["port: OWN_PORT", "{} { "],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
let status = (config) => {
  let context = {};
  context.gid = config.gid || "all"; // contains a property named gid
  return { get: () => {/** uses context **/}
         , stop: () => { /**uses context**/} };
}
console.log(Object.keys(status({gid: "browncs"})));"#,
        prints: &["[ 'get', 'stop' ]\n"],
    },
    // in parentheses, because an arrow function after `||` is a syntax error in every engine
    Example {
        places: EVERYWHERE,
        lines: r#"
let gossip = (config) => {
  let context = {}; // create service-local context.
  context.gid = config.gid || "all"; 
  context.subset = config.subset || ((lst) => 3);
  return { send: () => {}, at: () => {}, del: () => {} };
}
console.log(Object.keys(gossip({})));"#,
        prints: &["[ 'send', 'at', 'del' ]\n"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
const f = () => { console.log("Running!"); }
gossip.at(5000, createRPC(f), (e, v) => {
  // v = 2134acc705ab…
  gossip.del(v, () => console.log("done!"));
});"#,
        prints: &["done!\n"],
    },
    Example {
        places: EVERYWHERE,
        lines: r#"
// Register a service
let n = 0;
let counterService = { count: () => { console.log(n++); } }
distribution.local.routes.put(counterService, 'counter');
// N.b.: Ask other nodes to send a message that calls our service via gossip
let msg = [ [], {node: nodeConfig, service: 'counter', method: 'count'} ];
let remote = { service: 'comm', method: 'send' };
gossip.send(msg, remote, console.log);"#,
        prints: &["0\n", "{} { "],
    },
];

/// The line `MEMBERS N` waits until the group has this many members: calls do not wait for each other.
fn waiting(line: &str) -> String {
    let Some(members) = line.strip_prefix("MEMBERS ") else { return line.to_owned() };
    format!(
        "await new Promise(function wait(done) {{ distribution.local.groups.get('browncs', (e, v) => \
         !e && Object.keys(v).length === {members} ? done() : setTimeout(wait, 1, done)); }});"
    )
}

/// Runs the program with these lines, and returns everything that it printed.
fn printed(place: Place, lines: &str, node: &NodeAddr) -> String {
    let port = node.port().to_string();
    let mut command = Command::new(PROGRAM);
    command.env("RUST_LOG", "warn").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let lines = lines.lines().map(waiting).collect::<Vec<String>>().join("\n");
    let lines = if place == Function { format!("(async function () {{{lines}\n}})();") } else { lines };
    let file = std::env::temp_dir().join(format!("chinwag-{}-{port}.js", std::process::id()));
    std::fs::write(&file, &lines).unwrap();
    match place {
        Prompt => command.args(["repl", "--port", &port]),
        File | Function => command.args(["run", file.to_str().unwrap(), "--port", &port]),
        Connected => command.args(["repl", "--connect", &node.to_string()]),
    };
    let mut child = command.spawn().unwrap();
    // a program that runs a file does not read its input
    let _ = child.stdin.take().unwrap().write_all(lines.as_bytes());
    let output = child.wait_with_output().unwrap();
    std::fs::remove_file(&file).unwrap();
    let printed = format!("{}{}", text(&output.stdout), text(&output.stderr));
    assert!(output.status.success() && !printed.contains("Uncaught"), "{place:?}: {lines}\n{printed}");
    printed
}

#[test]
fn every_line_of_the_handout_works_wherever_it_is_run() {
    if !crate::support::needs::has_heap_figures() {
        return;
    }
    for (number, example) in EXAMPLES.iter().enumerate() {
        // the short form runs each example in one of its places
        let places = example.places;
        for &place in sized(&places[number % places.len()..][..1], places) {
            let process =
                (place == Connected).then(|| Process::up(node_command(&["--port", "0"]).stderr(Stdio::piped())));
            let (node, new) = (process.as_ref().map_or_else(free, |process| process.node.clone()), free());
            let filled = |text: &str| {
                let ports =
                    text.replace("OWN_PORT", &node.port().to_string()).replace("NEW_PORT", &new.port().to_string());
                ports.replace("OWN_SID", node.sid().as_str())
            };
            let mut said = printed(place, &filled(example.lines), &node);
            let stop = put("/local/status/stop", "[]");
            if example.lines.contains("NEW_PORT") {
                raw(new.authority().parse().unwrap(), &stop);
            }
            if let Some(mut process) = process {
                let stderr = StreamReader::start(process.child.stderr.take().unwrap());
                raw(node.authority().parse().unwrap(), &stop);
                process.ended();
                said.push_str(&stderr.text_at_end());
            }
            for prints in example.prints {
                assert!(said.contains(&filled(prints)), "{place:?}: {}\n{prints}\n{said}", example.lines);
            }
            assert!(!said.contains("but this node runs at"), "{said}");
        }
    }
}

/// The examples in the order of the handout, each with what shows that it is done. The second spawn has a port of its own, and the two
/// syntax errors are mended.
const IN_ORDER: &[(&str, &str)] = &[
    (
        r#"global.nodeConfig = { "ip": "127.0.0.1",
                    "port": 8080,
                    onStart: (s) => console.log('hi!') }
let distribution = require("distribution.js");"#,
        "hi!\n",
    ),
    (r#"distribution.local.status.get("heapTotal", console.log)"#, "null "),
    (r#"distribution.all.status.get("heapTotal", console.log)"#, "{} "),
    (
        r#"let conf = {ip: "127.0.0.1", port: 8082};
let cb = (e, v) => console.log("I'm called in Node 1: Node 2 has booted!");
local.status.spawn(conf, cb);"#,
        "has booted!\n",
    ),
    (
        r#"let cb1 = () => console.log("Do something useful on Node 2!");
let conf1 = {ip: "127.0.0.1", port: 8083, onStart: cb1};
let cb2 = (e, v) => console.log("I'm called in Node 1: Node 2 has booted!");
local.status.spawn(conf1, cb2);"#,
        "has booted!\n",
    ),
    (r#"distribution.local.groups.get("all", console.log);"#, "port: 8083"),
    (
        r#"let g = { "507aa": {ip: "127.0.0.1", port: 8080}
        , "12ab0": {ip: "127.0.0.1", port: 8081} };
distribution.local.groups.put("browncs", g, console.log);"#,
        "12ab0",
    ),
    (
        r#"let n1 = {ip: "127.0.0.1", port: 9090}
distribution.local.groups.add("browncs", n1);
distribution.local.groups.rem("browncs", id.getSID(n1), () => console.log("removed"));"#,
        "removed\n",
    ),
    (
        r#"remote = {service: "status", method: "get"};
distribution.all.comm.send(["nid"], remote, (e, v) => console.log(e, Object.keys(v).length));"#,
        "{} 4\n",
    ),
    ("distribution.browncs.groups.get('all', (e, v) => console.log(e, Object.keys(v).length));", "{} 2\n"),
    (
        r#"let status = (config) => {
  let context = {};
  context.gid = config.gid || "all";
  return { get: () => {/** uses context **/}
         , stop: () => { /**uses context**/} };
}
distribution.all.groups.put("browncs", g, console.log)"#,
        "{} {",
    ),
    (
        r#"let gossip = (config) => {
  let context = {};
  context.gid = config.gid || "all";
  context.subset = config.subset || ((lst) => 3);
  return { send: () => {}, at: () => {}, del: () => {} };
}
const f = () => { console.log("Running!"); }
gossip.at(5000, createRPC(f), (e, v) => {
  gossip.del(v, () => console.log("done!"));
});"#,
        "done!\n",
    ),
    (
        r#"let n = 0;
let counterService = { count: () => { console.log(n++); } }
distribution.local.routes.put(counterService, 'counter');
let msg = [ [], {node: nodeConfig, service: 'counter', method: 'count'} ];
let remote = { service: 'comm', method: 'send' };
gossip.send(msg, remote, console.log);"#,
        "\n3\n",
    ),
    ("distribution.all.status.stop((e, v) => console.log(e, Object.keys(v).length))", "{} 4\n"),
];

#[test]
fn the_examples_of_the_handout_run_in_order_in_one_prompt_without_an_error() {
    if crate::support::needs::has_heap_figures() && has_programs(&["ip"]) {
        // the handout's ports are free in a network of its own, and all processes end with their namespace
        unshared(&["--net", "--pid", "--fork", "--kill-child"], "handout::in_order");
    }
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn in_order() {
    if !is_unshared() {
        return;
    }
    assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
    let _member = Process::start(&["--port", "8081"]);
    let mut child = Command::new(PROGRAM).arg("repl").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut typed = child.stdin.take().unwrap();
    let shown = StreamReader::start(child.stdout.take().unwrap());
    let _prompt = OwnedChild::from(child);
    for (lines, prints) in IN_ORDER {
        let before = shown.text().len();
        writeln!(typed, "{lines}").unwrap();
        wait_for(|| {
            let printed = shown.text().split_off(before);
            printed.contains(prints).ok_or_else(|| format!("{prints:?} after {lines}\n{printed}"))
        });
    }
    let printed = shown.text_at_end();
    // an error has a name in brackets, and a group's errors are by SID
    let is_error = |line: &str| line.starts_with("Uncaught") || line.contains(": [") && !line.contains("[Function");
    assert!(!printed.lines().any(is_error), "{printed}");
}

#[test]
fn a_script_and_a_prompt_name_the_spawned_nodes_that_run_on_and_no_others() {
    for (place, end) in [(File, "local.status.stop()"), (Prompt, "")] {
        let [kept, stopped] = [free(), free()];
        let lines = format!(
            "const spawn = (port) => new Promise((done) => local.status.spawn({{ip: '127.0.0.1', port}}, (e, node) => done(node)));
             await spawn({}); const node = await spawn({});
             await new Promise((done) => local.comm.send([], {{node, service: 'status', method: 'stop'}}, done)); {end}",
            kept.port(),
            stopped.port()
        );
        let said = printed(place, &lines, &free());
        let command = said.lines().find_map(|line| line.strip_prefix("  chinwag ")).unwrap_or_else(|| panic!("{said}"));
        assert!(run(&Vec::from_iter(command.split(' '))).status.success(), "{command}");
        assert!(said.contains(&format!("the spawned node {kept} runs on")), "{said}");
    }
}

#[test]
fn a_configuration_that_names_another_address_is_reported() {
    let said = printed(File, "global.nodeConfig = {port: 1}; require('distribution.js')", &free());
    assert!(said.contains("nodeConfig names 127.0.0.1:1, but this node runs at 127.0.0.1:"), "{said}");
}

#[test]
fn what_a_program_sets_in_vain_gets_one_notice_with_the_remedy() {
    for (lines, remedy) in [
        ("global.nodeConfig = {port: 1}; require('distribution.js').node.start()", "with --port 1"),
        ("require('@brown-ds/distribution')({ip: '127.0.0.2', port: 1})", "with --ip 127.0.0.2 --port 1"),
        ("distribution.node.config.port = 1; distribution.node.start()", "with --port 1"),
        ("global.nodeConfig = {groups: ['town']}; require('distribution.js')", "with --group"),
    ] {
        let said = printed(File, lines, &free());
        assert!(said.lines().count() == 1 && said.contains(remedy), "{lines}: {said}");
    }
    let lines = "global.nodeConfig = {...nodeConfig}; require('distribution.js').node.start(); process.exitCode = 0";
    assert_eq!(printed(File, lines, &free()), "");
}

#[test]
fn a_program_ends_with_its_exit_code() {
    for (lines, code) in [
        ("process.exitCode = 3", 3),
        ("setTimeout(() => { process.exitCode = '4' }, 1)", 4),
        ("process.exitCode = 5; distribution.local.status.stop(() => {})", 5),
        ("process.exitCode = 6; process.exitCode = undefined", 0),
        ("process.exitCode = 'failed'", 1),
    ] {
        let mut command = Command::new(PROGRAM);
        command.args(["run", "-", "--port", "0"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{lines}: {}", text(&output.stderr));
    }
}

#[test]
fn a_module_that_is_not_there_is_an_error_and_its_name_can_be_declared_again() {
    let lines = "let f = require('fs')\nlet f = 5\nf";
    let mut command = Command::new(PROGRAM);
    command.args(["repl", "--port", "0"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
    let said = text(&child.wait_with_output().unwrap().stdout);
    assert!(said.starts_with("Uncaught Error: Cannot find module 'fs'"), "{said}");
    assert!(said.ends_with("\n5\n"), "{said}");
}
