//! `--offer` with real processes and real servers.
#![cfg(unix)]

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    os::unix::fs::PermissionsExt as _,
    process::Stdio,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use crate::{
    sharing::{call, send},
    support::{
        PATIENCE,
        folder::Folder,
        free,
        process::{OwnedChild, Process, StreamReader, node_command, runs},
        put, raw, wait_for,
    },
    verbs::typed,
};

fn offering(offers: &[&str], options: &[&str]) -> Process {
    let offers: Vec<&str> = offers.iter().flat_map(|offer| ["--offer", offer]).collect();
    Process::start(&[&["--port", "0", "--group", "chat"], &offers[..], options].concat())
}

/// Returns the URL of a server that answers one request with these bytes, and closes the connection.
fn server(answer: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    thread::spawn(move || {
        let mut socket = listener.accept().unwrap().0;
        // the message is an array
        BufReader::new(&socket).read_until(b']', &mut Vec::new()).unwrap();
        socket.write_all(answer.as_bytes()).unwrap();
    });
    url
}

#[test]
fn an_answer_counts_only_if_it_is_whole() {
    let cases = [
        ("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{\"n\":5}", Ok(json!({"n": 5}))),
        ("HTTP/1.0 200 OK\r\n\r\n7", Ok(json!(7))),
        (
            "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n8\r\n0\r\n\r\n",
            Ok(json!(8)),
        ),
        ("HTTP/1.1 204 No Content\r\n\r\n", Ok(Value::Null)),
        ("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n123", Err("broken off")),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n123\r\n", Err("broken off")),
        ("HTTP/1.1 409 Conflict\r\n\r\n{\"left\":0}", Err(r#""cause":{"left":0}"#)),
        ("HTTP/1.0 200 OK\r\n\r\n{\"n\":1,\"n\":2}", Err("duplicate key")),
        ("", Err("does not answer")),
    ];
    let offers: Vec<String> =
        cases.iter().enumerate().map(|(number, (answer, _))| format!("u.m{number}={}", server(answer))).collect();
    let node = offering(&offers.iter().map(String::as_str).collect::<Vec<_>>(), &[]);
    for (number, (answer, expected)) in cases.into_iter().enumerate() {
        let pair = call(&node, &format!("local/u/m{number}"), json!([[]]));
        match expected {
            Ok(value) => assert_eq!(pair, json!([null, value]), "{answer}"),
            Err(cause) => assert!(pair[0].to_string().contains(cause), "{answer}: {pair}"),
        }
    }
}

#[test]
fn a_member_whose_program_is_down_refuses_and_another_one_answers() {
    let up = offering(&["w.do=cat"], &[]);
    let down = offering(&[&format!("w.do=http://{}/", free())], &["--join", &up.node.to_string()]);
    wait_for(|| Some(call(&down, "chat/w/do", json!([1]))).filter(|pair| pair[1] == 1).ok_or("an answer".into()));
    assert!((0..20).all(|number| call(&down, "chat/w/do", json!([number])) == json!([null, number])));
    assert_eq!(call(&down, "local/w/do", json!([1]))[0]["name"], "NoOffer");
    assert!(typed(&format!("doctor --json --connect {}", up.node), 80).out.contains("has refused its last message"));
    assert_eq!(call(&up, "chat/w/undo", json!([1]))[0]["name"], "UnknownMethod");
}

#[test]
fn what_can_never_run_is_refused_at_the_start() {
    let folder = Folder::new("offers");
    let file = |name: &str, text: &str, mode| {
        let path = format!("{}/{name}", folder.path());
        fs::write(&path, text).and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(mode))).unwrap();
        path
    };
    for (command, cause) in [
        ("no-such-command".to_owned(), "not on the PATH"),
        ("localhost:9000/count".to_owned(), "http://localhost:9000/count"),
        (file("plain", "#!/bin/sh\n", 0o644), "chmod +x"),
        (file("windows", "#!/bin/sh\r\n", 0o755), "dos2unix"),
        (file("lost", "#!/usr/bin/env no-such-interpreter\n", 0o755), "no-such-interpreter"),
    ] {
        let printed = typed(&format!("--port 0 --end-with-stdin --offer t.a={command}"), 200);
        assert!(printed.code == Some(1) && printed.err.contains(cause), "{command}: {}", printed.err);
    }
}

#[test]
fn a_command_answers_when_it_exits_learns_of_its_call_and_ends_with_a_killed_node() {
    let mut command = node_command(&["--port", "0", "--group", "chat"]);
    for offer in [
        "t.job=sh -c 'sleep 600 & echo $!'",
        "t.call=sh -c 'echo $((CHINWAG_DEADLINE > 60000)) $CHINWAG_REQUEST $TRACEPARENT'",
        r#"t.fail=sh -c 'echo no paper >&2; echo {\"left\":0}; exit 1'"#,
    ] {
        command.args(["--offer", offer]);
    }
    let mut node = Process::up(command.stderr(Stdio::piped()));
    let log = StreamReader::start(node.child.stderr.take().unwrap());
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736";
    let headers =
        format!("Chinwag-Deadline: 300000\r\nChinwag-Request: r7\r\ntraceparent: {trace}-00f067aa0ba902b7-01");
    for (path, body) in [("t/call", ""), ("comm/send", r#"[[0], {"service": "t", "method": "call"}]"#)] {
        let answer = send(&node, &format!("POST /chat/{path} HTTP/1.1\r\n{headers}"), body);
        assert!(answer.contains(&format!("1 r7 {trace}")), "{path}: {answer}");
    }
    assert_eq!(call(&node, "chat/t/fail", json!([]))[0]["cause"], json!({"left": 0}));
    log.shows("no paper");

    let job = call(&node, "chat/t/job", json!([]))[1].as_u64().unwrap().try_into().unwrap();
    wait_for(|| runs(job).ok_or("the job".into()));
    node.signal("-KILL");
    wait_for(|| (!runs(job)).ok_or("the end of the job".into()));
}

#[test]
fn a_starting_node_does_not_deny_its_own_offer() {
    for _ in 0..3 {
        let at = free();
        let mut command = node_command(&["--port", &at.port().to_string(), "--group", "chat", "--offer", "t.e=cat"]);
        let _node = OwnedChild::from(command.spawn().unwrap());
        let (address, began) = (at.to_string().parse().unwrap(), Instant::now());
        while TcpStream::connect(address).is_err() {
            assert!(began.elapsed() < PATIENCE);
        }
        let answer = raw(address, &put("/chat/t/e", "[1]"));
        assert!(answer.ends_with("[null,1]") || answer.contains("Busy"), "{answer}");
    }
}

/// A server that notes the number in each message. It answers all connections that it has before it ends.
struct Diary {
    is_ending: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Diary {
    fn start(address: &str, numbers: Arc<Mutex<Vec<u64>>>) -> Diary {
        let listener = TcpListener::bind(address).unwrap();
        listener.set_nonblocking(true).unwrap();
        let is_ending = Arc::new(AtomicBool::new(false));
        let ends = is_ending.clone();
        let note = move |socket: &TcpStream| {
            let mut request = Vec::new();
            socket.set_nonblocking(false).unwrap();
            BufReader::new(socket).read_until(b']', &mut request).unwrap();
            let request = String::from_utf8(request).unwrap();
            numbers.lock().unwrap().push(request.rsplit('[').next().unwrap().trim_end_matches(']').parse().unwrap());
        };
        let thread = thread::spawn(move || {
            let mut last = loop {
                let Ok((mut socket, _)) = listener.accept() else {
                    thread::sleep(Duration::from_millis(1));
                    continue;
                };
                note(&socket);
                if ends.load(Ordering::SeqCst) {
                    break socket;
                }
                socket.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
            };
            // the node sends one message at a time, so no connection waits while this one has no answer
            drop(listener);
            last.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
        });
        Diary { is_ending, thread }
    }

    /// Ends the server with its next message.
    fn end(self) {
        self.is_ending.store(true, Ordering::SeqCst);
        self.thread.join().unwrap();
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_rolling_restart_of_nodes_and_their_programs_loses_and_repeats_no_rumor() {
    let folder = Folder::new("rolling");
    let origin = offering(&[], &[]);
    let [nodes, programs] = [(); 2].map(|()| [(); 3].map(|()| free()));
    let numbers: [Arc<Mutex<Vec<u64>>>; 3] = Default::default();
    let start_program = |index: usize| Diary::start(&programs[index].to_string(), numbers[index].clone());
    let start_node = |index: usize| {
        let (port, data) = (nodes[index].port().to_string(), format!("{}/{index}", folder.path()));
        let (seed, offer) = (origin.node.to_string(), format!("diary.add=http://{}/", programs[index]));
        let node = Process::start(&[
            "--port",
            &port,
            "--group",
            "chat",
            "--data-dir",
            &data,
            "--join",
            &seed,
            "--offer",
            &offer,
        ]);
        wait_for(|| {
            Some(send(&node, "GET /readyz HTTP/1.1", "")).filter(|is| is.contains(" 200 ")).ok_or("readiness".into())
        });
        node
    };
    let running = [0, 1, 2].map(|index| (start_program(index), start_node(index)));
    let sent = AtomicU64::new(0);
    let until_more_are_sent = || {
        let count = sent.load(Ordering::SeqCst) + 10;
        wait_for(|| (sent.load(Ordering::SeqCst) >= count).ok_or("further rumors".into()));
    };
    let _running = thread::scope(|scope| {
        let rolling = scope.spawn(|| {
            let restart = |(index, (program, mut node)): (usize, (Diary, Process))| {
                program.end();
                until_more_are_sent();
                node.signal("-TERM");
                node.ended();
                until_more_are_sent();
                let node = start_node(index);
                until_more_are_sent();
                (start_program(index), node)
            };
            Vec::from_iter(running.into_iter().enumerate().map(restart))
        });
        while !rolling.is_finished() {
            let number = sent.fetch_add(1, Ordering::SeqCst);
            call(&origin, "chat/gossip/send", json!([[[number]], {"service": "diary", "method": "add"}]));
            thread::sleep(Duration::from_millis(10));
        }
        rolling.join().unwrap()
    });
    let all = Vec::from_iter(0..sent.load(Ordering::SeqCst));
    for numbers in &numbers {
        wait_for(|| {
            let got = numbers.lock().unwrap();
            (*got == all).ok_or_else(|| format!("{} rumors, and not {got:?}", all.len()))
        });
    }
}
