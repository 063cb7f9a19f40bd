//! Streams of events with clients as they really are: slow, many, vanished, in browsers and behind proxies.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    ops::Range,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use crate::{
    dashboard::{browse, browser},
    sharing::{Events, call, pair, send},
    support::{
        PATIENCE,
        folder::Folder,
        free,
        needs::has_programs,
        process::{OwnedChild, PROGRAM, Process, StreamReader, is_unshared, unshared},
        wait_for,
    },
    verbs::typed,
};

const ROOM: &str = "/chat/topics/subscribe?topic=room";

fn node(options: &[&str]) -> Process {
    Process::start(&[&["--port", "0", "--group", "chat"], options].concat())
}

fn holds(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(|| condition().ok_or(what.to_owned()));
}

/// Returns the head of a response in lower case, and the rest as a stream.
fn get(on: &Process, path: &str, header: &str) -> (String, Events) {
    let mut socket = TcpStream::connect(on.node.to_string()).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(socket, "GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n").unwrap();
    let mut reader = BufReader::new(socket);
    let head: Vec<String> = (&mut reader).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    (head.join("\n").to_lowercase(), Events(reader))
}

#[test]
fn a_stuck_subscriber_fails_no_publish_and_the_doctor_names_it() {
    for (options, parameter, finding) in [
        (&[][..], "", "slows the topic room"),
        (&[], "&whenSlow=gap", "too slow for the topic room"),
        (&["--slow-streams", "gap"], "", "too slow for the topic room"),
    ] {
        let node = node(options);
        let mut stuck = Events::open(&node, &format!("{ROOM}&track=ada{parameter}"), None);
        stuck.next();
        let (head, body) = (
            "POST /chat/topics/publish HTTP/1.1\r\nChinwag-Deadline: 2000",
            json!(["room", "x".repeat(1 << 20)]).to_string(),
        );
        holds("the subscriber is slow", || {
            assert!(send(&node, head, &body).ends_with("[null,null]"));
            let slow = &call(&node, "local/status/get", json!(["metrics"]))[1]["slow_subscribers"][0]["subscriber"];
            slow["whenSlow"] == "wait" || slow["missed"].as_u64() > Some(0)
        });
        assert!(send(&node, head, &body).ends_with("[null,null]"));
        let doctor = || typed(&format!("doctor --json --connect {}", node.node), 80).out;
        let said = doctor();
        assert!(said.contains(finding) && said.contains("(ada)"), "{said}");
        if !options.is_empty() {
            assert!(get(&node, &format!("{ROOM}&whenSlow=wait"), "Accept: */*").0.contains("403"));
            while stuck.next()["event"] != "gap" {}
            assert!(doctor().contains("gaps in the topics of chat"));
        }
    }
}

#[test]
fn streams_have_a_share_of_the_connections() {
    let node = node(&["--max-connections", "16"]);
    let open = || Some(Events::open(&node, ROOM, None)).map(|mut events| (events.next(), events)).unwrap().1;
    let mut streams: Vec<Events> = (0..12).map(|_| open()).collect();
    let refused = send(&node, &format!("GET {ROOM} HTTP/1.1"), "");
    assert!(["503", "retry-after: 1", "--max-connections"].iter().all(|part| refused.contains(part)), "{refused}");
    let for_browser = send(&node, &format!("GET {ROOM} HTTP/1.1\r\nAccept: text/event-stream"), "");
    assert!(
        ["200 OK", "\nretry: ", "event: unavailable"].iter().all(|part| for_browser.contains(part)),
        "{for_browser}"
    );
    assert!(send(&node, "GET /healthz HTTP/1.1", "").contains("200 OK"));
    call(&node, "chat/topics/publish", json!(["room", 1]));
    assert!(streams.iter_mut().all(|events| events.next()["message"] == 1));
    streams.pop();
    holds("a place is free", || get(&node, ROOM, "Accept: */*").0.contains("200 ok"));
}

#[test]
fn a_library_resumes_by_a_parameter_and_adds_its_own() {
    let node = node(&[]);
    let subscribed = Events::open(&node, &format!("{ROOM}&lastEventId="), None).next();
    assert_eq!(subscribed["event"], "subscribed");
    call(&node, "chat/topics/publish", json!(["room", "meanwhile"]));
    let resumed = format!("{ROOM}&lastEventId={}&r=123&_=4&evs_preamble", subscribed["id"].as_str().unwrap());
    assert_eq!(Events::open(&node, &resumed, None).next()["message"], "meanwhile");
    assert!(send(&node, &format!("GET {ROOM}&whenslow=gap HTTP/1.1"), "").contains("did you mean whenSlow"));
    assert!(send(&node, &format!("HEAD {ROOM} HTTP/1.1"), "").contains("text/event-stream"));
}

#[test]
#[cfg_attr(not(unix), ignore = "needs signals")]
fn a_stream_ends_with_its_secret() {
    let (folder, [old, new]) = (Folder::new("streams"), ["the-former-secret-of-nodes", "the-present-secret-of-nodes"]);
    let [of_node, of_sub] = ["node", "sub"].map(|name| format!("{}/{name}.key", folder.path()));
    for file in &[&of_node, &of_sub] {
        crate::support::folder::write_secret(file, old);
    }
    let mut command =
        crate::support::process::node_command(&["--port", "0", "--group", "chat", "--secret-file", &of_node]);
    // a node that a service manager runs reads its files again at SIGHUP
    let node =
        Process::up(command.env("NOTIFY_SOCKET", folder.0.join("nobody")).stderr(crate::support::process::captured()));
    let bearer = |secret| format!("Authorization: Bearer {secret}");
    let mut sub = Command::new(PROGRAM);
    sub.args(["sub", "chat", "room", "--secret-file", &of_sub, "--connect", &node.node.to_string()]);
    let mut sub = OwnedChild::from(sub.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
    let (messages, notes) =
        (StreamReader::start(sub.stdout.take().unwrap()), StreamReader::start(sub.stderr.take().unwrap()));
    notes.shows("subscribed");
    let (_, mut events) = get(&node, ROOM, &bearer(old));
    events.next();

    fs::write(&of_node, new).unwrap();
    node.signal("-HUP");
    holds("the former secret is refused", || get(&node, ROOM, &bearer(old)).0.contains("error=\"invalid_token\""));
    assert!(get(&node, ROOM, "Accept: */*").0.contains("www-authenticate: bearer realm=\"chinwag\""));
    let published =
        send(&node, &format!("POST /chat/topics/publish HTTP/1.1\r\n{}", bearer(new)), r#"["room", "news"]"#);
    assert!(published.ends_with("[null,null]"), "{published}");
    // a chunk of no bytes ends the body
    assert!(!events.0.lines().map(Result::unwrap).take_while(|line| line != "0").any(|line| line.contains("news")));
    notes.shows("Unauthorized");
    assert_eq!((messages.text_at_end(), sub.wait().unwrap().code()), (String::new(), Some(1)));
}

#[test]
fn pages_of_a_named_origin_call_and_read() {
    let node = node(&["--allow-origin", "https://App.example/"]);
    let from = |origin: &str, line: &str| {
        send(&node, &format!("{line} HTTP/1.1\r\nOrigin: {origin}\r\nSec-Fetch-Site: cross-site"), "")
    };
    for (line, answer) in [
        ("OPTIONS /chat/maps/set", "204"),
        ("POST /local/status/get", "200"),
        ("POST /local/status/stop", "Forbidden"),
        ("GET /local/comm/calls", "403"),
        ("POST /dashboard/on/a/local/status/get", "403"),
        ("GET /nowhere/maps/watch?map=a", "404"),
    ] {
        let (own, other) = (from("https://app.example", line), from("https://app.example.org", line));
        assert!(
            own.contains(answer) && own.contains("access-control-allow-origin: https://app.example\r"),
            "{line}: {own}"
        );
        assert!(other.contains("403") && !other.contains("access-control"), "{line}: {other}");
    }
    assert!(typed("--port 0 --allow-origin '*'", 80).err.contains("not an origin"));
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_page_follows_a_topic_through_the_nginx_of_the_guide_across_a_restart() {
    let Some(browser) = browser().filter(|_| has_programs(&["nginx"])) else { return };
    let (folder, [proxy, inner, page]) = (Folder::new("nginx"), [(); 3].map(|()| free()));
    let recipe =
        include_str!("../../docs/deploying.md").split("```nginx\n").nth(1).unwrap().split("```").next().unwrap();
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path .;")).concat();
    let server = format!("server {{ listen {proxy}; {} }}", recipe.replace("10.0.0.1:8080", &inner.to_string()));
    let whole =
        format!("daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths} {server} }}");
    fs::write(folder.0.join("nginx.conf"), whole).unwrap();
    let mut nginx = Command::new("nginx");
    nginx.args(["-e", "log", "-c", "nginx.conf", "-p"]).arg(&folder.0).stdin(Stdio::null());
    let _nginx = OwnedChild::from(nginx.spawn().unwrap());
    let (port, origin) = (inner.port().to_string(), format!("http://{page}"));
    let command =
        [PROGRAM, "--port", &port, "--group", "chat", "--allow-origin", &origin, "--allow-host", "127.0.0.1,localhost"];
    let node = Process::start(&command[1..]);

    let mut socket = wait_for(|| TcpStream::connect(proxy.to_string()).map_err(|why| why.to_string()));
    let (body, mut answer) = (json!(["room", "x".repeat(2_000_000)]).to_string(), String::new());
    write!(
        socket,
        "POST /chat/topics/publish HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .unwrap();
    assert!(socket.read_to_string(&mut answer).is_ok() && answer.ends_with("[null,null]"), "{answer}");
    browse(&[
        "stream.js",
        &browser,
        &format!("http://{proxy}"),
        &origin,
        &node.child.id().to_string(),
        &json!(command).to_string(),
    ]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_client_whose_network_is_gone_leaves_and_one_that_reads_slowly_or_pauses_loses_nothing() {
    if has_programs(&["ip"]) {
        unshared(&["--net"], "streams::in_a_network_of_its_own");
    }
}

#[test]
#[ignore = "it runs in a namespace, which the other test makes"]
fn in_a_network_of_its_own() {
    if !is_unshared() {
        return;
    }
    let ip = |line: &str| assert!(Command::new("ip").args(line.split(' ')).status().unwrap().success(), "{line}");
    ip("link set lo up");
    let node = node(&[]);
    let open = |topic: &str, who: &str| {
        let mut events = Events::open(&node, &format!("/chat/topics/subscribe?topic={topic}&track={who}"), None);
        events.next();
        events
    };
    let publish = |topic: &str, numbers: Range<u32>, bytes: usize| {
        for number in numbers {
            assert_eq!(call(&node, "chat/topics/publish", json!([topic, [number, "x".repeat(bytes)]]))[0], json!(null));
        }
    };
    let present = |topic: &str| call(&node, "chat/topics/present", json!([topic]))[1].as_array().unwrap().len();
    let (idle, full, mut paused) = (open("idle", "ada"), open("full", "bob"), open("full", "cy"));
    let slow = open("jobs", "dee");
    // this closes the windows of both clients, and neither is 1 MiB behind
    publish("full", 0..9, 100_000);
    assert_eq!([present("idle"), present("full")], [1, 2]);
    // the own packets of these clients are dropped, so the node's system learns of nothing
    ["rule add pref 2 lookup local", "rule del pref 0"].into_iter().for_each(ip);
    for client in [&idle, &full] {
        ip(&format!("rule add pref 1 sport {} blackhole", client.0.get_ref().local_addr().unwrap().port()));
    }

    let mut sub = Command::new(PROGRAM);
    sub.args(["sub", "chat", "jobs", "--json", "--track", "eve", "--connect", &node.node.to_string()]);
    let mut sub = OwnedChild::from(sub.stdout(Stdio::piped()).spawn().unwrap());
    holds("the command has subscribed", || present("jobs") == 2);
    let worker = sub.stdout.take().unwrap();

    std::thread::scope(|scope| {
        scope.spawn(|| reads_slowly(slow.0.into_inner(), "data: "));
        scope.spawn(|| reads_slowly(worker, ""));
        publish("jobs", 0..JOBS, 10_000);
    });
    holds("the clients without a network have left", || [present("idle"), present("full")] == [0, 1]);
    (0..9).for_each(|number| assert_eq!(paused.next()["message"][0], number));
    publish("full", 9..10, 0);
    assert_eq!(paused.next()["message"][0], 9);
}

/// Far more messages than the buffers of a connection and a subscription hold.
const JOBS: u32 = 300;

/// Reads 2 kB in a second, and then the rest at once. The lines with this prefix must have all the jobs, and no gap.
fn reads_slowly(mut source: impl std::io::Read, prefix: &str) {
    let (began, mut text) = (Instant::now(), Vec::new());
    // this outlasts two stall times, and the 20 s that a client has for other answers
    while began.elapsed() < Duration::from_secs(22) {
        let due = (began.elapsed().as_secs_f64() * 2_000.0) as usize - text.len();
        (&mut source).take(due as u64).read_to_end(&mut text).unwrap();
        std::thread::sleep(Duration::from_millis(100));
    }
    let lines = BufReader::new(text.chain(source)).lines().map(Result::unwrap);
    let mut events = lines.filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix(prefix)?).ok());
    for number in 0..JOBS {
        let event = events.next().unwrap();
        assert_eq!(event["message"][0], number, "{}", event["event"]);
    }
}

#[test]
fn a_client_of_http_1_0_gets_events_without_chunks_until_the_connection_ends() {
    let node = node(&[]);
    let mut socket = TcpStream::connect(node.node.to_string()).unwrap();
    write!(socket, "GET {ROOM} HTTP/1.0\r\nHost: localhost\r\nConnection: keep-alive\r\n\r\n").unwrap();
    let response = StreamReader::start(socket);
    response.shows("subscribed");
    call(&node, "local/status/stop", json!([]));
    let text = response.text_at_end();
    let (head, body) = text.split_once("\n\n").unwrap();
    assert!(["chunked", "keep-alive", "content-length"].iter().all(|word| !head.contains(word)), "{head}");
    assert!(body.starts_with(":\n\nevent: subscribed\n") && body.ends_with("}\n\n"), "{body}");
}

#[test]
fn a_script_stays_while_it_subscribes_and_what_it_has_started_elsewhere_ends_with_it() {
    let [one, two] = pair(&[]);
    let script = "const { topics } = distribution.chat; let name;
        topics.track('room', 'ada', () => topics.subscribe('room', ({ message }) => {
            console.log('heard', message);
            if (message === 'end') topics.unsubscribe(name, () => {});
        }, (error, given) => { name = given; console.log('ready', error); }));";
    let address = one.node.to_string();
    for options in [&["--connect", &address][..], &["--port", "0", "--group", "chat", "--join", &address]] {
        let mut run = Command::new(PROGRAM);
        run.args(["run", "-"]).args(options).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut run = OwnedChild::from(run.spawn().unwrap());
        run.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        let (out, err) =
            (StreamReader::start(run.stdout.take().unwrap()), StreamReader::start(run.stderr.take().unwrap()));
        out.shows("ready null");
        for message in ["one", "end"] {
            call(&two, "chat/topics/publish", json!(["room", message]));
            out.shows(&format!("heard {message}"));
        }
        assert!(!err.text_at_end().contains("warning") && run.wait().unwrap().success(), "{}", err.text());
        if options[0] == "--connect" {
            assert_eq!(call(&one, "chat/topics/present", json!(["room"]))[1], json!([]));
        }
    }
}
