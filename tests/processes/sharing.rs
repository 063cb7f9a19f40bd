//! Topics, values and services from other languages: over HTTP, from the shell, and by `--offer`.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    process::{Command, Stdio},
};

use serde_json::{Value, json};

use crate::{
    support::{
        PATIENCE,
        folder::Folder,
        needs::has_programs,
        process::{OwnedChild, PROGRAM, Process, StreamReader},
        raw, wait_for,
    },
    verbs::{succeeds, typed},
};

pub(crate) fn pair(options: &[&str]) -> [Process; 2] {
    let first = Process::start(&[&["--port", "0", "--group", "chat"], options].concat());
    let second = Process::start(&["--port", "0", "--group", "chat", "--join", &first.node.to_string()]);
    for node in [&first, &second] {
        wait_for(|| {
            (call(node, "local/groups/get", json!(["chat"]))[1].as_object().unwrap().len() == 2).ok_or("a pair".into())
        });
    }
    [first, second]
}

pub(crate) fn send(on: &Process, head: &str, body: &str) -> String {
    let request =
        format!("{head}\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    raw(on.node.to_string().parse().unwrap(), request.as_bytes())
}

/// Returns the pair of error and value.
pub(crate) fn call(on: &Process, path: &str, arguments: Value) -> Value {
    serde_json::from_str(
        send(on, &format!("POST /{path} HTTP/1.1"), &arguments.to_string()).split_once("\r\n\r\n").unwrap().1,
    )
    .unwrap()
}

/// A stream of server-sent events.
pub(crate) struct Events(pub(crate) BufReader<TcpStream>);

impl Events {
    pub(crate) fn open(on: &Process, path: &str, last: Option<&Value>) -> Events {
        let (mut socket, last) =
            (TcpStream::connect(on.node.to_string()).unwrap(), last.map(|event| event["id"].as_str().unwrap()));
        let last = last.map(|id| format!("Last-Event-ID: {id}\r\n")).unwrap_or_default();
        socket
            .set_read_timeout(Some(PATIENCE))
            .and_then(|()| write!(socket, "GET {path} HTTP/1.1\r\nHost: localhost\r\n{last}\r\n"))
            .unwrap();
        Events(BufReader::new(socket))
    }

    pub(crate) fn next(&mut self) -> Value {
        (&mut self.0)
            .lines()
            .find_map(|line| serde_json::from_str(line.unwrap().strip_prefix("data: ")?).ok())
            .expect("a further event")
    }
}

#[test]
fn a_client_that_reconnects_misses_no_message_or_is_told_of_the_gap() {
    const ROOM: &str = "/chat/topics/subscribe?topic=room%3A1+%2F";
    let [one, two] = pair(&[]);
    let publish = |message: Value| {
        assert_eq!(call(&two, "chat/topics/publish", json!(["room:1 /", message])), json!([null, null]))
    };
    let mut events = Events::open(&one, ROOM, None);
    let subscribed = events.next();
    publish(json!({"text": "a\n\ndata: b"}));
    let first = events.next();
    assert_eq!(first["message"], json!({"text": "a\n\ndata: b"}));
    // one message goes into the old connection, and one comes while there is none
    publish(json!(2));
    drop(events);
    publish(json!(3));
    let mut events = Events::open(&one, ROOM, Some(&first));
    assert_eq!([&events.next()["message"], &events.next()["message"]], [2, 3]);

    (0..3).for_each(|_| publish(json!("x".repeat(70_000))));
    (0..3).for_each(|_| assert_eq!(events.next()["event"], "message"));
    for (node, last) in [(&one, &subscribed), (&two, &first)] {
        assert_eq!(Events::open(node, ROOM, Some(last)).next()["event"], "gap");
    }
    for (path, status, cause) in [
        ("/chat/topics/subscribe", "400", "topic"),
        ("/chat/maps/watch?map=a&mop", "400", "mop"),
        ("/x/maps/watch?map=a", "404", "x"),
    ] {
        let refused = send(&one, &format!("GET {path} HTTP/1.1"), "");
        assert!(
            refused[9..].starts_with(status) && refused.split_once("\r\n\r\n").unwrap().1.contains(cause),
            "{refused}"
        );
    }
}

#[test]
fn the_entry_of_a_client_ends_with_its_connection_or_its_time() {
    let [one, two] = pair(&[]);
    let mut events = Events::open(&one, "/chat/topics/subscribe?topic=room&presence", None);
    let mut next = || {
        std::iter::repeat_with(|| events.next())
            .find(|event| !event["key"].is_null())
            .map(|event| json!([event["event"], event["key"], event["state"]]))
            .unwrap()
    };
    let connection = Events::open(&two, "/chat/topics/subscribe?topic=room&track=ada&state=%7B%22a%22:1%7D", None);
    assert_eq!(next(), json!(["joined", "ada", {"a": 1}]));
    drop(connection);
    assert_eq!(next(), json!(["left", "ada", {"a": 1}]));

    let name = call(&two, "chat/topics/track", json!(["room", "ben", 1]))[1].clone();
    assert_eq!(next(), json!(["joined", "ben", 1]));
    assert_eq!(call(&two, "chat/topics/renew", json!([name, 2]))[1], name);
    assert_eq!(call(&one, "chat/topics/present", json!(["room"]))[1][0]["state"], 2);
    call(&two, "chat/topics/untrack", json!([name]));
    call(&two, "chat/topics/track", json!(["room", "cleo", null, {"ttl": 1}]));
    wait_for(|| (call(&one, "chat/topics/present", json!(["room"]))[1] == json!([])).ok_or("nobody is present".into()));
}

#[test]
fn the_shell_publishes_subscribes_and_shares_values() {
    let [one, two] = pair(&[]);
    let follow = |command: &str| {
        let mut program = Command::new(PROGRAM);
        program
            .args(command.split(' '))
            .args(["--connect", &one.node.to_string()])
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = OwnedChild::from(program.spawn().unwrap());
        (StreamReader::start(child.stdout.take().unwrap()), StreamReader::start(child.stderr.take().unwrap()), child)
    };
    let on_two = |command: &str| succeeds(&format!("{command} --connect {}", two.node)).trim().to_owned();
    let (said, notes, _sub) = follow("sub chat room --count 2");
    notes.shows("subscribed");
    on_two("pub chat room '{text: \"\\u001b[31m\"}'");
    on_two("pub chat room -4");
    assert_eq!(said.text_at_end(), "{\"text\":\"\\u001b[31m\"}\n-4\n");

    on_two("map set chat flags dark true");
    let (changes, _, _watch) = follow("map watch chat flags");
    changes.shows("set dark true\n");
    assert_eq!(
        (on_two("map get chat flags dark"), on_two("map ls chat flags --json")),
        ("true".into(), r#"{"dark":true}"#.into())
    );
    on_two("map rem chat flags dark");
    changes.shows("removed dark\n");
    assert_eq!(typed(&format!("map get chat flags dark --connect {}", one.node), 80).code, Some(1));
    assert_eq!((on_two("counter chat visits --add -2"), on_two("counter chat visits")), ("-2".into(), "-2".into()));
    assert_eq!(
        (on_two("tags --set zone=b,ssd=1 --json"), on_two("tags --rem ssd --json")),
        (r#"{"ssd":1,"zone":"b"}"#.into(), r#"{"zone":"b"}"#.into())
    );

    let metrics = send(&two, "GET /metrics HTTP/1.1", "");
    for line in ["chinwag_topic_published_total 2", "chinwag_value_writes_total 3", "chinwag_value_removals 1"] {
        assert!(metrics.lines().any(|shown| shown.replace("{}", "") == line), "{line}: {metrics}");
    }
}

#[test]
fn values_are_on_the_disk_when_a_write_returns() {
    let folder = Folder::new("values");
    let options =
        ["--port", &crate::support::free().port().to_string(), "--group", "chat", "--data-dir", folder.path()];
    let node = Process::start(&options);
    for (path, arguments) in [
        ("maps/set", json!(["m", 7, [1]])),
        ("maps/set", json!(["m", "gone", 1])),
        ("maps/remove", json!(["m", "gone"])),
        ("counters/add", json!(["c"])),
    ] {
        assert!(call(&node, &format!("chat/{path}"), arguments)[0].is_null());
    }
    drop(node);
    let node = Process::start(&options);
    assert_eq!(
        (&call(&node, "chat/maps/entries", json!(["m"]))[1], &call(&node, "chat/counters/add", json!(["c"]))[1]),
        (&json!({"7": [1]}), &json!(2))
    );
}

#[test]
#[cfg_attr(not(unix), ignore = "needs a shell")]
fn a_command_is_a_service_and_one_that_fails_hangs_or_floods_costs_only_its_call() {
    if !has_programs(&["cat", "sh", "sleep", "yes"]) {
        return;
    }
    let folder = Folder::new("offers");
    fs::create_dir_all(&folder.0).unwrap();
    let offers = [
        "tool.echo=cat".to_owned(),
        "tool.text=sh -c 'echo \"I am $CHINWAG_METHOD\"'".to_owned(),
        "tool.fail=sh -c 'echo no paper >&2; exit 3'".to_owned(),
        "tool.flood=yes".to_owned(),
        format!("tool.hang=sh -c 'sleep 600 & echo $! > \"$0\"/child; wait' {}", folder.path()),
        format!("tool.note=sh -c 'cat >> \"$0\"/notes' {}", folder.path()),
    ];
    let [_one, two] = pair(&offers.iter().flat_map(|offer| ["--offer", offer]).collect::<Vec<_>>());
    let message = json!({"text": "$(exit 1); `x` \"'", "large": "y".repeat(100_000)});
    wait_for(|| (call(&two, "chat/tool/echo", json!([message]))[1] == message).ok_or("the echo".into()));
    assert_eq!(call(&two, "chat/tool/text", json!([]))[1], "I am text");
    for (method, cause) in [("fail", "no paper"), ("flood", "more than")] {
        let error = call(&two, &format!("chat/tool/{method}"), json!([]))[0].to_string();
        assert!(error.contains(cause), "{method}: {error}");
    }
    std::thread::scope(|scope| {
        let hanging = scope.spawn(|| send(&two, "POST /chat/tool/hang HTTP/1.1\r\nChinwag-Deadline: 2000", "[]"));
        let child = wait_for(|| {
            fs::read_to_string(folder.0.join("child")).ok().filter(|id| id.ends_with('\n')).ok_or("the child".into())
        });
        assert_eq!(call(&two, "chat/tool/echo", json!([1]))[1], 1);
        let answer = hanging.join().unwrap();
        assert!(answer.contains(r#""name":"DeadlineExceeded""#), "{answer}");
        let child = child.trim().parse().unwrap();
        wait_for(|| (!crate::support::process::runs(child)).ok_or("the end of the handler's child".into()));
    });
    (0..5).for_each(|number| {
        drop(call(&two, "chat/gossip/send", json!([[number], {"service": "tool", "method": "note"}])))
    });
    wait_for(|| {
        fs::read_to_string(folder.0.join("notes"))
            .ok()
            .filter(|notes| notes == "0\n1\n2\n3\n4\n")
            .ok_or("the rumors".into())
    });
    let answers = call(&two, "chat/comm/send", json!([[41], {"service": "tool", "method": "echo"}]));
    assert_eq!(answers[1].as_object().unwrap().values().collect::<Vec<_>>(), [41]);
}
