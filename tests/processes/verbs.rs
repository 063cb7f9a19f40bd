//! The commands that ask running nodes: what they print in terminals of 60 and 120 columns, what they change, and how they fail.
//!
//! The nodes run in a network of their own, where their ports and so their SIDs are always the same: 8bc87 is 127.0.0.1:8080, and d3272
//! is 127.0.0.1:8081.

use std::process::{Command, Stdio};

use crate::support::{
    free,
    needs::has_programs,
    process::{PROGRAM, Process, StreamReader, is_unshared, run, text, unshared},
    put, raw, wait_for,
};

/// What a command has printed, and its exit code.
pub(crate) struct Printed {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// Runs a command, as it is typed in a terminal of this width.
pub(crate) fn typed(command: &str, columns: u16) -> Printed {
    // a backslash is part of a path on Windows
    let command = if cfg!(windows) { command.replace('\\', "\0") } else { command.to_owned() };
    let words = shlex::split(&command).unwrap().into_iter().map(|word| word.replace('\0', "\\"));
    let mut program = Command::new(PROGRAM);
    let output = program.args(words).env("COLUMNS", columns.to_string()).stdin(Stdio::null()).output().unwrap();
    Printed { code: output.status.code(), out: text(&output.stdout), err: text(&output.stderr) }
}

/// A text without what differs from run to run: times, and the spaces that align columns.
fn masked(text: &str) -> String {
    let mask = |cell: &str| {
        let is_age = cell.ends_with(['s', 'm', 'h']) && cell.starts_with(|first: char| first.is_ascii_digit());
        match cell {
            cell if cell.ends_with(" ms") => "MS".to_owned(),
            cell if is_age && !cell.contains(' ') => "AGE".to_owned(),
            cell => cell.to_owned(),
        }
    };
    let line = |line: &str| {
        let cells = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty());
        cells.map(mask).collect::<Vec<_>>().join("  ")
    };
    text.trim().lines().map(line).collect::<Vec<_>>().join("\n")
}

/// Waits until a command prints this.
fn prints(command: &str, columns: u16, expected: &str) {
    let out = wait_for(|| {
        let Printed { out, err, .. } = typed(command, columns);
        let shown = masked(&out);
        if shown == expected.trim() {
            return Ok(out);
        }
        Err(format!("{command} at {columns} columns\n\nexpected:\n{expected}\nprinted:\n{shown}\n{err}"))
    });
    let longest = out.lines().map(|line| line.chars().count()).max().unwrap_or_default();
    assert!(longest <= usize::from(columns), "{command} has {longest} columns of {columns}:\n{out}");
}

/// Runs a command that must succeed, and returns what it prints.
pub(crate) fn succeeds(command: &str) -> String {
    let printed = typed(command, 120);
    assert_eq!(printed.code, Some(0), "{command}: {}{}", printed.out, printed.err);
    printed.out
}

/// Two nodes of one cluster, the first of which is in the group `town`, too.
fn two_nodes() -> [Process; 2] {
    assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
    let first = Process::start(&["--group", "town", "--tag", "zone=b", "--tag", "disks=2"]);
    let second = Process::start(&["--port", "8081", "--join", "127.0.0.1:8080"]);
    [first, second]
}

#[track_caller]
fn alone(test: &str) {
    if !has_programs(&["ip"]) {
        return;
    }
    unshared(&["--net", "--pid", "--fork", "--kill-child"], &format!("verbs::{test}"));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn lists_fit_terminals_of_60_and_120_columns() {
    alone("lists");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn lists() {
    if !is_unshared() {
        return;
    }
    let _nodes = two_nodes();
    let wide = "
SID  ADDRESS  STATUS  SINCE  LIFE  RTT  LOAD  TAGS
8bc87  127.0.0.1:8080  alive  -  AGE  -  0  disks=2 zone=b
d3272  127.0.0.1:8081  alive  -  AGE  MS  0";
    prints("members", 120, wide);
    let narrow = "
SID  ADDRESS  STATUS  SINCE  LIFE  TAGS
8bc87  127.0.0.1:8080  alive  -  AGE  disks=2 zone=b
d3272  127.0.0.1:8081  alive  -  AGE";
    prints("members", 60, narrow);
    let version = env!("CARGO_PKG_VERSION");
    let versions = format!("SID  ADDRESS  STATUS  VERSION  PROTOCOL\n8bc87  127.0.0.1:8080  alive  {version}  3.0");
    prints("members --versions --tag zone=b", 60, &versions);
    prints("--version", 60, &format!("chinwag {version} (protocol 3.0)"));
    for columns in [60, 120] {
        prints(
            "members --tag zone=b --tag disks=2 --status alive",
            35,
            "SID  ADDRESS  STATUS\n8bc87  127.0.0.1:8080  alive",
        );
        prints("groups ls", columns, "GROUP  MEMBERS\nall  2\ntown  1");
        prints("groups get all", columns, "SID  ADDRESS\n8bc87  127.0.0.1:8080\nd3272  127.0.0.1:8081");
        prints("offers ls", columns, "ACTOR  GROUP  METHODS  MEMBERS");
    }
    succeeds("routes put math 'double=(x) => 2 * x' 'half=(x) => x / 2'");
    prints("routes ls", 120, "SERVICE  GROUP  KIND  METHODS\nmath  local  shipped  double half");
    prints("routes ls", 30, "SERVICE  GROUP  METHODS\nmath  local  double half");
    let well = "
ok  the clocks agree, and all members may open enough files
ok  all members run version VERSION (protocol 3.0)
ok  other members reach the node at 127.0.0.1:8080, the address that it tells them
ok  2 of 2 members are alive, and none has failed
ok  all members see the same nodes in all, town
ok  the members that answer are far from all of their limits"
        .replace("VERSION", env!("CARGO_PKG_VERSION"));
    let has_files = crate::support::process::may_open(8_192);
    if has_files {
        prints("doctor", 120, &well);
        prints("doctor", 60, &well.replace("8080, the address that it tells", "8080, the\naddress that it tells"));
    }
    // with --json, each line is an object
    for command in [
        "members",
        "members --versions",
        "groups ls",
        "groups get all",
        "routes ls",
        "offers ls",
        "ping",
        "doctor",
        "top",
        "trace",
        "logs",
        "query status get sid",
        "call all status get sid",
        "bench --for 100ms",
        "gossip send all status get sid",
    ] {
        let printed = typed(&format!("{command} --json"), 60);
        assert_eq!(printed.code, Some(i32::from(command == "doctor" && !has_files)), "{command}: {}", printed.err);
        for line in printed.out.lines() {
            let object = serde_json::from_str::<serde_json::Value>(line);
            assert!(object.is_ok_and(|object| object.is_object()), "{command}: {line}");
        }
    }
    for columns in [60, 120] {
        let shown = typed("top --once --every 200ms", columns).out;
        let [members, methods, limits] = ["MEMBERS", "METHODS", "LIMITS"].map(|title| shown.contains(title));
        assert!(
            members && methods && limits && shown.lines().all(|line| line.len() <= usize::from(columns)),
            "{shown}"
        );
    }
    prints(
        "ping --count 1",
        120,
        "SID  ADDRESS  BEST  MEDIAN  WORST  ANSWERED\n8bc87  127.0.0.1:8080  MS  MS  MS  1 of 1",
    );
    prints(
        "ping d3272 --count 2",
        60,
        "SID  ADDRESS  BEST  MEDIAN  WORST  ANSWERED\nd3272  127.0.0.1:8081  MS  MS  MS  2 of 2",
    );
    prints(
        "ping --group all --count 1",
        35,
        "SID  ADDRESS  MEDIAN\n8bc87  127.0.0.1:8080  MS\nd3272  127.0.0.1:8081  MS",
    );
}

#[test]
fn groups_services_and_members_change_as_they_are_told() {
    alone("changes");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn changes() {
    if !is_unshared() {
        return;
    }
    let [_first, mut second] = two_nodes();
    let says = |command: &str, expected: &str| assert_eq!(succeeds(command).trim(), expected, "{command}");
    prints(
        "members --status alive",
        30,
        "SID  ADDRESS  STATUS\n8bc87  127.0.0.1:8080  alive\nd3272  127.0.0.1:8081  alive",
    );

    says("groups put lunch 8bc87 127.0.0.1:8081 --option subset=log", "2 of 2 members are the group lunch");
    let [one, both] =
        ["SID  ADDRESS\n8bc87  127.0.0.1:8080", "SID  ADDRESS\n8bc87  127.0.0.1:8080\nd3272  127.0.0.1:8081"];
    prints("groups get lunch --connect 127.0.0.1:8081", 60, both);
    says("groups rem lunch d3272", "2 of 2 members have removed d3272");
    prints("groups get lunch", 60, one);
    says("groups add lunch d3272", "2 of 2 members know d3272 in the group lunch");
    prints("groups get lunch --connect 127.0.0.1:8081", 60, both);
    says("groups rem lunch localhost:8081", "2 of 2 members have removed d3272");
    prints("groups get lunch", 60, one);
    says("groups add lunch d3272", "2 of 2 members know d3272 in the group lunch");
    says("groups del lunch", "2 of 2 members have deleted the group lunch");
    assert_eq!(typed("groups get lunch", 60).code, Some(1));

    says("routes put math 'double=(x) => 2 * x' --group all", "2 of 2 members have the service math");
    let double = "comm send [21] '{service: \"math\", method: \"double\"}'";
    let printed = typed(&format!("call all {double}"), 60);
    let answers: serde_json::Value = serde_json::from_str(&printed.out).unwrap();
    assert_eq!(answers, serde_json::json!({"8bc87": 42, "d3272": 42}));
    assert_eq!(printed.err, "2 of 2 members answered\n");
    for command in [
        "call all status get sid --with zone=b",
        "call all status get heapTotal --with disks=2",
        "query status get sid --tag zone=b",
    ] {
        let answers: serde_json::Value = serde_json::from_str(&succeeds(command)).unwrap();
        assert_eq!(answers.as_object().unwrap().keys().collect::<Vec<_>>(), ["8bc87"], "{command}");
    }
    let refused = typed("call local math double 21 --with zone=b", 60);
    assert_eq!(refused.code, Some(2), "nobody offers it as an actor: {}", refused.err);

    // members offer functions as applications offer actors
    let put = "offers put numbers 'tenfold=(x) => 10 * x' --group all";
    says(put, "2 of 2 members have the offered service numbers");
    prints("offers ls", 60, "ACTOR  GROUP  METHODS  MEMBERS\nnumbers  all  tenfold  8bc87 d3272");
    says("offers get numbers", "{\n  \"tenfold\": \"(x) => 10 * x\"\n}");
    for call in
        ["call all numbers tenfold 4", "call all numbers tenfold 4 --with zone=b", "call local numbers tenfold 4"]
    {
        says(call, "40");
    }
    let nobody = typed("call local numbers tenfold 4 --with zone=c", 60);
    assert!(nobody.code == Some(1) && nobody.err.contains("other tags"), "{}", nobody.err);
    says("offers rem numbers", "127.0.0.1:8080 has removed the service numbers");
    prints("offers ls --connect 127.0.0.1:8081", 60, "ACTOR  GROUP  METHODS  MEMBERS\nnumbers  all  tenfold  d3272");
    says("call all numbers tenfold 4", "40");
    // a service that is put again without being offered is withdrawn, too
    says(
        "routes put numbers 'tenfold=(x) => 10 * x' --connect 127.0.0.1:8081",
        "127.0.0.1:8081 has the service numbers",
    );
    prints("offers ls", 60, "ACTOR  GROUP  METHODS  MEMBERS");
    assert_eq!(typed("call all numbers tenfold 4", 60).code, Some(1));

    let sent: serde_json::Value = serde_json::from_str(&succeeds("gossip send all math double 21 --json")).unwrap();
    let way = "math.double in all\n\nHOP  SID  FROM  AFTER  AGAIN\n0  8bc87  -  MS  0\n1  d3272  8bc87  MS  0\n\n2 of 2 living nodes remember it";
    prints(&format!("trace {}", sent["mid"].as_str().unwrap()), 120, way);
    let timer = succeeds("gossip at all 1h '() => 1'");
    prints("gossip ls all", 120, &format!("NAME  INTERVAL\n{}  AGE", timer.trim()));
    says(&format!("gossip del all {}", timer.trim()), timer.trim());

    let mut following = Command::new(PROGRAM);
    following.args(["events", "--only", "groupChanged,left"]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut following = following.spawn().unwrap();
    let events = StreamReader::start(following.stdout.take().unwrap());
    // the first event shows that the program follows
    wait_for(|| {
        succeeds("groups put lunch 8bc87");
        events.text().contains("groupChanged  lunch").ok_or_else(|| "an event of the group".to_owned())
    });
    says("drain --connect 127.0.0.1:8081", "127.0.0.1:8081 has ended");
    assert!(second.ended().success());
    events.shows("left          d3272  127.0.0.1:8081");
    following.kill().unwrap();
    following.wait().unwrap();

    let mut third = Process::start(&["--port", "8082"]);
    let joined = "127.0.0.1:8082 and 127.0.0.1:8080 are in one cluster; 2 members are alive";
    says("join 127.0.0.1:8080 --connect 127.0.0.1:8082", joined);
    prints("members --status left --connect 127.0.0.1:8082", 30, "SID  ADDRESS  STATUS\nd3272  127.0.0.1:8081  left");
    let doctor = typed("doctor", 120).out;
    assert!(doctor.contains("ok  2 of 3 members are alive"), "{doctor}");
    assert!(doctor.contains("ok  other members reach the node at 127.0.0.1:8080"), "{doctor}");
    assert!(doctor.contains("ok  all members see the same nodes in all"), "{doctor}");
    says("leave --connect 127.0.0.1:8082", "127.0.0.1:8082 has left its cluster");
    prints(
        "members --status left",
        30,
        "SID  ADDRESS  STATUS\nd3272  127.0.0.1:8081  left\ndef45  127.0.0.1:8082  left",
    );
    says("stop --connect 127.0.0.1:8082", "127.0.0.1:8082 has ended");
    assert!(third.ended().success());
}

#[test]
fn a_join_with_a_cluster_of_another_name_says_so_and_adds_nobody() {
    let node = Process::start(&["--port", "0"]);
    let other = Process::start(&["--port", "0", "--cluster", "elsewhere"]);
    let refused = typed(&format!("join {} --connect {}", other.node, node.node), 120);
    assert!(refused.code == Some(1) && refused.err.contains("elsewhere"), "{}", refused.err);
    let all = succeeds(&format!("groups get all --connect {}", node.node));
    assert!(!all.contains(&other.node.to_string()), "{all}");
}

#[test]
fn a_lone_node_that_a_member_joins_learns_who_has_left() {
    let [member, gone, lone] = [(); 3].map(|()| Process::start(&["--port", "0"]));
    succeeds(&format!("join {} --connect {}", member.node, gone.node));
    succeeds(&format!("leave --connect {}", gone.node));
    let knows_it = |node: &Process| {
        succeeds(&format!("members --status left --connect {}", node.node)).contains(&gone.node.to_string())
    };
    wait_for(|| knows_it(&member).ok_or_else(|| "the farewell".to_owned()));
    succeeds(&format!("join {} --connect {}", lone.node, member.node));
    assert!(knows_it(&lone));
}

#[test]
fn the_exit_code_says_whether_a_node_was_reached() {
    let nobody = free().to_string();
    let node = Process::start(&["--port", "0"]);
    let at = node.node.to_string();
    for (arguments, code) in [
        (vec!["members", "--connect", &nobody], 3),
        (vec!["call", "local", "status", "get", "sid", "--connect", &nobody], 3),
        (vec!["events", "--connect", &nobody], 3),
        (vec!["stop", "--connect", &nobody], 3),
        (vec!["call", "local", "status", "get", "nothing", "--connect", &at], 1),
        (vec!["groups", "get", "nowhere", "--connect", &at], 1),
        // the node was reached, and did not reach the other one
        (vec!["join", &nobody, "--connect", &at], 1),
        (vec!["ping", &nobody, "--connect", &at], 1),
        (vec!["members", "--timeout", "soon", "--connect", &at], 2),
        (vec!["groups", "put", "x", &at, "--option", "subst=3", "--connect", &at], 2),
        (vec!["groups", "put", "x", &at, "--overlay", "ring", "--connect", &at], 2),
        (vec!["members", "--connect", &at], 0),
    ] {
        let output = run(&arguments);
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {}", text(&output.stderr));
        assert_eq!(output.stderr.is_empty(), code == 0, "{arguments:?}: {}", text(&output.stderr));
    }
}

/// Starts two nodes. The first sends a message in `pair`, which has both, and then gets one in `single`. Both have the id that is
/// returned.
pub(crate) fn one_id_in_two_groups() -> ([Process; 2], String) {
    let first = Process::start(&["--port", "0", "--control"]);
    let at = first.node.to_string();
    let second = Process::start(&["--port", "0", "--join", &at]);
    succeeds(&format!("groups put pair {at} {} --connect {at}", second.node));
    succeeds(&format!("groups put single {at} --connect {at}"));
    let sent = succeeds(&format!("gossip send pair status get sid --json --connect {at}"));
    let mid = serde_json::from_str::<serde_json::Value>(&sent).unwrap()["mid"].as_str().unwrap().to_owned();
    wait_for(|| {
        let shown = succeeds(&format!("trace {mid} --connect {at}"));
        shown.contains("2 of 2 living").ok_or(shown)
    });
    // no origin uses an id twice, but a member can
    let copy = serde_json::json!({
        "message": ["sid"], "remote": {"service": "status", "method": "get"}, "gid": "single",
        "mid": format!("{mid}@single"), "chinwag": {"hop": 0, "numbered": true, "quiet": true},
    });
    let answer = raw(at.parse().unwrap(), &put("/local/gossip/recv", &format!("[{copy}]")));
    assert!(answer.contains("200 OK"), "{answer}");
    ([first, second], mid)
}

#[test]
fn a_trace_keeps_apart_the_messages_of_two_groups_that_have_one_id() {
    let ([first, second], mid) = one_id_in_two_groups();
    let command = format!("trace {mid} --connect {}", first.node);
    let steps = succeeds(&format!("{command} --json"));
    let step = |line: &str| {
        let step: serde_json::Value = serde_json::from_str(line).unwrap();
        serde_json::json!([step["gid"], step["hop"], step["sid"]])
    };
    let [origin, other] = [&first, &second].map(|process| process.node.sid().to_string());
    let expected = serde_json::json!([["pair", 0, origin], ["pair", 1, other], ["single", 1, origin]]);
    assert_eq!(serde_json::Value::from_iter(steps.lines().map(step)), expected);

    let after = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["after"].as_f64().unwrap();
    assert_eq!(Vec::from_iter(steps.lines().map(|line| after(line) > 0.0)), [false, true, false], "{steps}");

    let shown = succeeds(&command);
    let summary =
        Vec::from_iter(shown.lines().filter(|line| line.starts_with("status") || line.ends_with("remember it")));
    let expected = [
        "status.get in pair",
        "2 of 2 living nodes remember it",
        "status.get in single",
        "1 of 2 living nodes remember it",
    ];
    assert_eq!(summary, expected, "{shown}");
}

#[test]
fn a_program_with_the_secret_of_readers_sees_everything_and_changes_nothing() {
    let folder = crate::support::folder::Folder::new("readers");
    let file = |name: &str| folder.0.join(name).to_str().unwrap().to_owned();
    let (key, reader) = (file("key"), file("reader"));
    for file in [&key, &reader] {
        assert!(run(&["keys", "generate", file]).status.success());
    }
    let node = Process::start(&["--port", "0", "--secret-file", &key, "--reader-secret-file", &reader]);
    let at = node.node.to_string();
    let with = |file: &str, command: &str| typed(&format!("{command} --connect {at} --secret-file {file}"), 120);
    for command in ["members", "groups ls", "call all status get sid", "trace"] {
        let printed = with(&reader, command);
        assert_eq!(printed.code, Some(0), "{command}: {}", printed.err);
    }
    for command in ["groups put lunch 127.0.0.1:1", "leave", "routes rem math", "stop"] {
        assert_eq!(with(&reader, command).code, Some(1), "{command}");
    }
    let mut following = Command::new(PROGRAM);
    following.args(["events", "--only", "groupChanged", "--count", "1", "--connect", &at, "--secret-file", &reader]);
    let mut following = following.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let events = StreamReader::start(following.stdout.take().unwrap());
    while following.try_wait().unwrap().is_none() {
        assert_eq!(with(&key, &format!("groups put lunch {at}")).code, Some(0));
    }
    assert!(events.text_at_end().contains("groupChanged  lunch"));
}

#[test]
fn completions_and_manual_pages_know_every_command() {
    let printed = |arguments: &[&str]| {
        let output = run(arguments);
        assert!(output.status.success(), "{arguments:?}: {}", text(&output.stderr));
        text(&output.stdout)
    };
    for shell in ["bash", "fish", "zsh"] {
        assert!(printed(&["completions", shell]).contains("doctor"), "{shell}");
    }
    assert!(printed(&["man"]).contains(".TH chinwag"));
    let folder = std::env::temp_dir().join(format!("chinwag-man-{}", std::process::id()));
    printed(&["man", "--folder", folder.to_str().unwrap()]);
    assert!(folder.join("chinwag-groups-put.1").exists());
    std::fs::remove_dir_all(folder).unwrap();
}
