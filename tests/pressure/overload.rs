//! Clients and members that want everything, and those that stop in the middle: a node still answers the others.
//!
//! Each test puts a node under the pressure that its name says, and checks meanwhile that the node answers an ordinary call.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Barrier},
    time::{Duration, Instant},
};

use crate::support::{
    form::sized,
    process::{Process, node_command},
    *,
};
use chinwag::{
    Call, ErrorKind, Gid, HttpTransport, Node, NodeAddr, Remote, Service, Settings, Value,
    actors::{load::Fill, transport::Transport},
    protocol::wire::Limits,
};

/// Starts a node with the service `counter` and these settings.
async fn with(change: impl FnOnce(&mut Settings)) -> Node {
    let mut settings = Settings::default();
    change(&mut settings);
    Node::builder().port(0).settings(settings).service(counter()).start().await.unwrap()
}

/// A request that puts this body to this path, for a call that may take this many milliseconds.
fn patient(path: &str, body: &str, deadline: u64) -> Vec<u8> {
    let length = body.len();
    format!("PUT {path} HTTP/1.1\r\nHost: localhost\r\nChinwag-Deadline: {deadline}\r\nContent-Length: {length}\r\n\r\n{body}")
        .into_bytes()
}

/// Returns the lock of the tests that open many files. Together, they would need more than some systems allow.
fn files() -> &'static tokio::sync::Mutex<()> {
    static FILES: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    chinwag::tools::raise_file_limit();
    &FILES
}

/// Opens connections, and sends the same bytes over each.
fn open(to: SocketAddr, count: usize, bytes: &[u8]) -> Vec<TcpStream> {
    let connect = |_| {
        let mut stream = TcpStream::connect(to).unwrap();
        // a node that has refused the request may have closed the connection
        let _ = stream.write_all(bytes);
        stream
    };
    (0..count).map(connect).collect()
}

/// Returns how full a node is of something.
async fn fill(node: &Node, what: &str) -> Fill {
    node.status().load().await.unwrap()[what]
}

/// Whether a node answers an ordinary call of another client.
async fn answers(node: &Node) -> bool {
    let address = node.server().address();
    let answer = off_thread(move || raw(address, &put("/local/counter/read", "[]"))).await;
    answer.ends_with("[null,0]")
}

#[tokio::test]
async fn calls_of_clients_that_have_hung_up_end() {
    let _files = files().lock().await;
    // the service of this member never answers
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let node = with(|settings| {
        settings.calls_in_flight = 64;
        settings.longest_deadline = Duration::from_mins(10);
    })
    .await;
    let address = node.server().address();
    let elsewhere =
        format!(r#"[[], {{"node": {{"ip": "127.0.0.1", "port": {port}}}, "service": "s", "method": "m"}}]"#);
    for (path, body) in [("/local/counter/never", "[]"), ("/local/comm/send", elsewhere.as_str())] {
        let request = patient(path, body, 600_000);
        let waiting = off_thread(move || open(address, 80, &request)).await;
        // these calls may take long, so they do not get the last quarter of the places
        until("the node is full of them", async || fill(&node, "calls").await.held == 48).await;
        assert!(answers(&node).await, "{path}");
        drop(waiting);
        until("the calls have ended", async || fill(&node, "calls").await.held == 0).await;
    }
    node.stop().await;
}

/// Reads an answer that ends with a list.
fn read_answer(stream: &mut TcpStream) -> String {
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let (mut answer, mut buffer) = (String::new(), [0; 4_096]);
    while !answer.ends_with(']') {
        let read = stream.read(&mut buffer).unwrap();
        assert!(read > 0, "{answer}");
        answer.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
    }
    answer
}

#[tokio::test]
async fn calls_that_wait_for_the_thread_of_a_node_count_as_under_way() {
    let _files = files().lock().await;
    let (begun, over) = (Arc::new(Barrier::new(2)), Arc::new(Barrier::new(2)));
    let (in_method, until_over) = (begun.clone(), over.clone());
    let busy = Service::new("busy", |_| ()).method("hold", move |(), ()| {
        in_method.wait();
        until_over.wait();
    });
    let mut settings = Settings::default();
    settings.calls_in_flight = 16;
    let node = Node::builder().port(0).settings(settings).service(counter()).service(busy).start().await.unwrap();
    let address = node.server().address();
    let heard = off_thread(move || {
        let read = put("/local/counter/read", "[]");
        let mut waiting = open(address, 100, b"");
        for stream in &mut waiting {
            // calls that are made one after another never wait for each other
            stream.write_all(&read).unwrap();
            assert!(read_answer(stream).ends_with("[null,0]"));
        }
        let holding = open(address, 1, &put("/local/busy/hold", "[]"));
        begun.wait();
        for stream in &mut waiting {
            stream.write_all(&read).unwrap();
        }
        over.wait();
        drop(holding);
        waiting.iter_mut().map(read_answer).collect::<Vec<_>>()
    })
    .await;
    let count = |ending: &str| heard.iter().filter(|answer| answer.contains(ending)).count();
    let (answered, refused) = (count("[null,0]"), count("Busy"));
    assert!(answered >= 16 && refused > 0 && answered + refused == 100, "{answered} answered, {refused} refused");
    assert!(answers(&node).await);
    node.stop().await;
}

#[tokio::test]
async fn a_node_shortens_deadlines_that_are_too_long() {
    let node = with(|settings| settings.longest_deadline = Duration::from_millis(50)).await;
    let address = node.server().address();
    let answer = off_thread(move || raw(address, &patient("/local/counter/never", "[]", 600_000))).await;
    assert!(answer.contains("DeadlineExceeded"), "{answer}");
    node.stop().await;
}

#[tokio::test]
async fn requests_sent_ahead_are_answered_in_order() {
    let node = with(|_| {}).await;
    let address = node.server().address();
    let numbers = off_thread(move || {
        let requests = put("/local/counter/count", "[]").repeat(500);
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.write_all(&requests).unwrap();
        let (mut text, mut buffer) = (String::new(), [0; 4096]);
        while text.matches("[null,").count() < 500 || !text.ends_with(']') {
            let read = stream.read(&mut buffer).unwrap();
            assert!(read > 0, "{text}");
            text.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
        }
        let answers = text.split("[null,").skip(1);
        answers.map(|answer| answer.split(']').next().unwrap().parse().unwrap()).collect::<Vec<u32>>()
    })
    .await;
    assert_eq!(numbers, (1..=500).collect::<Vec<u32>>());
    node.stop().await;
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn requests_sent_ahead_take_little_memory_while_a_call_is_under_way() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let process = Process::start(&["--port", "0"]);
    let address: SocketAddr = process.node.authority().parse().unwrap();
    let sid = put("/status/get", r#"["sid"]"#);
    assert!(raw(address, &sid).contains(process.node.sid().as_str()));
    let before = process.resident();
    let elsewhere =
        format!(r#"[[], {{"node": {{"ip": "127.0.0.1", "port": {port}}}, "service": "s", "method": "m"}}]"#);
    let mut requests = patient("/local/comm/send", &elsewhere, 60_000);
    requests.extend(sid.repeat(2_000));
    let ahead: Vec<TcpStream> = (0..60)
        .map(|_| {
            let mut stream = TcpStream::connect(address).unwrap();
            // the node does not take all of it
            stream.set_nonblocking(true).unwrap();
            let _ = stream.write(&requests);
            stream
        })
        .collect();
    // the answer to one call after another shows that the node has read what it reads of the others
    for _ in 0..100 {
        assert!(raw(address, &sid).contains(process.node.sid().as_str()));
    }
    let after = process.resident();
    // 120,000 requests would take 600 MB
    assert!(after < before + 60_000, "{before} kB before, {after} kB after");
    drop(ahead);
}

#[tokio::test]
async fn answers_that_nobody_reads_take_bounded_memory() {
    let large = Service::new("large", |_| ()).method("text", |(), ()| "x".repeat(7 << 20));
    let node = Node::builder().port(0).service(counter()).service(large).start().await.unwrap();
    let address = node.server().address();
    let silent = off_thread(move || open(address, 8, &put("/local/large/text", "[]"))).await;
    // sockets hold a part of each answer
    let unread = async || fill(&node, "http.slowBytes").await;
    until("answers are not read", async || unread().await.held > 0).await;
    // without optimization, a node writes for seconds on these answers
    until("the node has written them", async || answers(&node).await).await;
    for _ in 0..20 {
        let fill = unread().await;
        assert!(fill.held <= fill.most, "{fill:?}");
        assert!(answers(&node).await);
    }
    drop(silent);
    until("they are dropped with their connections", async || unread().await.held == 0).await;
    node.stop().await;
}

#[tokio::test]
async fn bodies_that_do_not_arrive_leave_room_for_those_that_do() {
    let _files = files().lock().await;
    let mut limits = Limits::default();
    (limits.bytes, limits.written) = (1 << 20, 1 << 20);
    let node = Node::builder().port(0).limits(limits).service(counter()).start().await.unwrap();
    let address = node.server().address();
    let begin = |bytes: usize| {
        let head = "PUT /local/counter/read HTTP/1.1\r\nHost: localhost\r\nChinwag-Deadline: 60000\r\n\
                    Transfer-Encoding: chunked\r\n\r\n";
        let first = " ".repeat(bytes - 1);
        format!("{head}{:x}\r\n{first}\r\n1\r\n \r\n", bytes - 1)
    };
    // 32 bodies of the largest size fill the node
    let stalled = begin(1_024_000);
    let stalled = off_thread(move || open(address, 100, stalled.as_bytes())).await;
    let held = async || fill(&node, "http.slowBytes").await;
    until("there is no room", async || held().await.held + 1_024_000 > held().await.most).await;
    for _ in 0..20 {
        let begun = begin(100);
        // the end comes when the node has read the beginning, which the answer to another call shows
        let mut stream = off_thread(move || open(address, 1, begun.as_bytes()).remove(0)).await;
        assert!(answers(&node).await);
        let answer = off_thread(move || {
            stream.set_read_timeout(Some(PATIENCE)).unwrap();
            stream.write_all(b"2\r\n[]\r\n0\r\n\r\n").unwrap();
            let mut answer = vec![0; 4_096];
            let length = stream.read(&mut answer).unwrap();
            String::from_utf8_lossy(&answer[..length]).into_owned()
        });
        let answer = answer.await;
        assert!(answer.contains("[null,0]"), "{answer}");
        assert!(held().await.held <= held().await.most);
    }
    drop(stalled);
    until("the node holds none of them", async || held().await.held == 0).await;
    node.stop().await;
}

#[tokio::test]
async fn unused_connections_give_way_to_new_ones() {
    let _files = files().lock().await;
    let node = with(|settings| settings.connections = 50).await;
    let address = node.server().address();
    let halves: [&[u8]; 3] =
        [b"", b"PUT /local/coun", b"PUT /local/counter/read HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n["];
    let mut dawdling = Vec::new();
    for half in halves {
        dawdling.extend(off_thread(move || open(address, 100, half)).await);
        assert!(answers(&node).await);
        let connections = fill(&node, "http.connections").await;
        assert!((1..=50).contains(&connections.held), "{connections:?}");
    }
    drop(dawdling);
    until("they are gone", async || fill(&node, "http.connections").await.held <= 1).await;
    node.stop().await;
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the long backlog of a listener on Linux")]
fn a_burst_of_connections_waits_and_leaves_the_node_some_files() {
    use std::process::Stdio;

    let _files = files().blocking_lock();
    let mut limited = process::limited("ulimit -n 384", &["--port", "0"]);
    let mut child = limited.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let log = process::StreamReader::start(child.stderr.take().unwrap());
    let process = Process::listening(child);
    let address = process.node.to_string().parse().unwrap();
    process.signal("-STOP");
    let burst: Vec<_> = (0..700).map(|_| TcpStream::connect_timeout(&address, PATIENCE).unwrap()).collect();
    process.signal("-CONT");
    assert!(raw(address, &put("/local/status/get", r#"["sid"]"#)).contains("[null,"));
    drop(burst);
    process.signal("-TERM");
    let log = log.text_at_end();
    assert!(!log.contains("Too many open files"), "{log}");
}

#[tokio::test]
async fn a_peer_that_answers_without_end_costs_only_its_own_call() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let there = NodeAddr::new("127.0.0.1", listener.local_addr().unwrap().port());
    let (say, sent) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let _ = stream.read(&mut [0; 4096]);
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
        let chunk = format!("10000\r\n{}\r\n", " ".repeat(0x10000));
        let mut bytes = 0_usize;
        while stream.write_all(chunk.as_bytes()).is_ok() {
            bytes += chunk.len();
        }
        say.send(bytes).unwrap();
    });
    let error = tokio::task::LocalSet::new()
        .run_until(async {
            let call = Call::new(Gid::local(), "status", "get", Vec::new());
            HttpTransport::new(Limits::default()).call(&there, call).await.unwrap_err()
        })
        .await;
    assert!(error.kind.name() == "LimitExceeded" && error.message.contains("--max-message"), "{error}");
    let bytes = off_thread(move || sent.recv_timeout(PATIENCE).unwrap()).await;
    assert!(bytes < 64 << 20, "{bytes} bytes were taken");
}

#[tokio::test]
async fn calls_to_a_peer_that_does_not_answer_wait_up_to_a_number() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let peer = NodeAddr::new("127.0.0.1", silent.local_addr().unwrap().port());
    let node = with(|settings| (settings.calls_to_a_peer, settings.calls_waiting_for_a_peer) = (2, 3)).await;
    let calls: Vec<_> = (0..9)
        .map(|_| {
            let (node, peer) = (node.with_deadline(Duration::from_millis(500)), peer.clone());
            let call = Call::new(Gid::local(), "counter", "read", Vec::new());
            tokio::spawn(async move { node.call_on(&peer, call).await.unwrap_err() })
        })
        .collect();
    let mut refused = 0;
    for call in calls {
        let error = call.await.unwrap();
        refused += usize::from(error.kind == ErrorKind::Busy && error.message.contains("are waiting"));
    }
    assert_eq!(refused, 4);
    let (patient, call) = (node.with_deadline(PATIENCE), || Call::new(Gid::local(), "counter", "read", Vec::new()));
    let is_full =
        async || (fill(&node, "peer.calls").await.held, fill(&node, "peer.waitingCalls").await.held) == (2, 3);
    tokio::select! {
        replies = futures_util::future::join_all((0..5).map(|_| patient.call_on(&peer, call()))) => panic!("{replies:?}"),
        () = until("the load shows the calls", is_full) => {}
    }
    node.stop().await;
}

/// A peer that does this with every connection, on a thread for each.
fn peer(with: impl Fn(TcpStream) + Copy + Send + 'static) -> NodeAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = NodeAddr::new("127.0.0.1", listener.local_addr().unwrap().port());
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            std::thread::spawn(move || with(stream));
        }
    });
    at
}

#[tokio::test]
async fn short_bodies_of_large_values_are_charged_and_leave_room_to_others() {
    let node = with(|_| {}).await;
    let address = node.server().address();
    // an array of 12.8 MB
    let holes = r#"{"type":"array","value":{"0":{"type":"array","value":{"400000":{"type":"null","value":""}}}}}"#;
    let request = patient("/local/counter/never", holes, 60_000);
    let mut hanging = Vec::new();
    for count in 1..=17 {
        hanging.extend(open(address, 1, &request));
        until("the call hangs", async || fill(&node, "calls").await.held == count).await;
    }
    let refused = raw(address, &request);
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("Busy"), "{refused}");
    let answer = raw(address, &put("/local/counter/read", &format!("[{:?}]", "x".repeat(1 << 20))));
    assert!(answer.ends_with("[null,0]"), "{answer}");
    drop(hanging);
    until("the node holds none of them", async || fill(&node, "http.slowBytes").await.held == 0).await;
    node.stop().await;
}

#[tokio::test]
async fn few_short_bodies_of_large_values_wait_to_be_decoded() {
    let _files = files().lock().await;
    let node = with(|_| {}).await;
    let holes = r#"{"type":"array","value":{"0":{"type":"array","value":{"990000":{"type":"null","value":""}}}}}"#;
    let mut clients = open(node.server().address(), 200, b"");
    for client in &mut clients {
        client.write_all(&patient("/local/counter/read", holes, 60_000)).unwrap();
    }
    assert!(answers(&node).await);
    // on its own thread, the node would decode and answer one after another
    let is_refused = |client: &mut TcpStream| {
        let mut status = [0; 12];
        client.read_exact(&mut status).is_ok() && status.ends_with(b"503")
    };
    assert!(clients.iter_mut().any(is_refused));
    node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_node_answers_others_while_it_decodes_a_large_body_or_answer() {
    let large = || format!("[null,[{}0]]", "{},".repeat(900_000));
    let talker = peer(move |mut stream| {
        let _ = stream.read(&mut [0; 4_096]);
        let _ = write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{}", large().len(), large());
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let (node, length) = (with(|_| {}).await, large().len() as u64);
    let _body = open(node.server().address(), 1, &patient("/local/counter/never", &large(), 60_000));
    // the node holds exactly the text from when it is complete until it is decoded
    until("the node says that it decodes", async || fill(&node, "http.slowBytes").await.held == length).await;
    let (caller, call) = (node.with_deadline(PATIENCE), Call::new(Gid::local(), "s", "m", Vec::new()));
    let decodes = until("it says so of the answer", async || fill(&node, "http.peerBytes").await.held == length);
    assert!(tokio::join!(caller.call_on(&talker, call), decodes).0.is_ok());
    node.stop().await;
}

#[tokio::test]
async fn answers_that_do_not_end_take_bounded_memory_and_leave_room_to_other_peers() {
    let _files = files().lock().await;
    let mut limits = Limits::default();
    (limits.bytes, limits.written) = (1_200_000, 1_200_000);
    let large = Service::new("large", |_| ()).method("text", |(), ()| "x".repeat(1_190_000));
    let other = Node::builder().port(0).service(large).start().await.unwrap();
    let node = Node::builder().port(0).limits(limits).start().await.unwrap();
    let stalling = peer(|mut stream| {
        let _ = stream.read(&mut [0; 4_096]);
        let _ = write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: 1200000\r\n\r\n{}", " ".repeat(1_199_999));
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let (caller, call) = (node.with_deadline(PATIENCE), || Call::new(Gid::local(), "large", "text", Vec::new()));
    let calls = (0..50).map(|_| Box::pin(caller.call_on(&stalling, call())));
    let (first, _, hanging) = futures_util::future::select_all(calls).await;
    assert_eq!(first, Err(chinwag::CallError::no_room_for_answer(&stalling)));
    caller.call_on(other.addr(), call()).await.unwrap();
    drop(hanging);
    until("the node holds none of them", async || fill(&node, "http.peerBytes").await.held == 0).await;
    stop(vec![node, other]).await;
}

#[tokio::test]
async fn large_requests_of_gossip_that_a_peer_does_not_answer_take_bounded_memory() {
    let _files = files().lock().await;
    let mut limits = Limits::default();
    (limits.bytes, limits.written) = (1_200_000, 1_200_000);
    let node = Node::builder().port(0).limits(limits).start().await.unwrap();
    let silent = peer(|mut stream| drop(stream.read_to_end(&mut Vec::new())));
    let caller = node.with_deadline(PATIENCE);
    let request = || Call::new(Gid::local(), "gossip", "recv", vec!["x".repeat(1_190_000).into()]);
    let requests = (0..50).map(|_| Box::pin(caller.call_on(&silent, request())));
    let (first, _, hanging) = futures_util::future::select_all(requests).await;
    let error = first.unwrap_err();
    assert!(error.kind == ErrorKind::Busy && error.message.contains("another large request"), "{error}");
    let bytes = fill(&node, "http.peerBytes").await;
    assert!((1_190_000..=bytes.most).contains(&bytes.held), "{bytes:?}");
    drop(hanging);
    until("the node holds none of them", async || fill(&node, "http.peerBytes").await.held == 0).await;
    node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_head_or_a_body_that_does_not_arrive_in_time_is_answered() {
    let node = with(|_| {}).await;
    let request = patient("/local/counter/read", "[]", 50);
    let answer = raw(node.server().address(), &request[..request.len() - 1]);
    assert!(answer.starts_with("HTTP/1.1 408") && answer.contains("did not arrive in time"), "{answer}");

    let (whole, half) = (put("/local/counter/read", "[]"), &request[..20]);
    let ask = |client: &mut TcpStream, bytes: &[u8]| {
        client.write_all(bytes).unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b"[null,0]") {
            let mut byte = [0];
            client.read_exact(&mut byte).unwrap();
            answer.extend(byte);
        }
    };
    let [mut idle, mut silent, mut first, mut second, mut blank, mut pipelined, mut waiting] = [(); 7].map(|()| {
        let client = TcpStream::connect(node.server().address()).unwrap();
        client.set_read_timeout(Some(PATIENCE)).unwrap();
        client
    });
    let hanging = peer(|mut stream| while stream.read(&mut [0; 4_096]).is_ok_and(|read| read > 0) {}).port();
    let to = format!(r#"[[], {{"node": {{"ip": "127.0.0.1", "port": {hanging}}}, "service": "s", "method": "m"}}]"#);
    waiting.write_all(&[&patient("/local/comm/send", &to, 6_000), &whole[..20]].concat()).unwrap();
    first.write_all(half).unwrap();
    ask(&mut idle, &whole);
    ask(&mut pipelined, &[&whole, half].concat());
    for (client, bytes) in [(&mut second, half), (&mut blank, b"\r\n\r\n")] {
        ask(client, &whole);
        client.write_all(bytes).unwrap();
    }
    for client in [&mut silent, &mut first, &mut second, &mut blank, &mut pipelined] {
        let answer = std::io::read_to_string(client).unwrap();
        assert!(answer.starts_with("HTTP/1.1 408") && answer.matches("HTTP/").count() == 1, "{answer}");
    }
    // the time for a head does not run while the call before it is under way
    waiting.peek(&mut [0]).unwrap();
    ask(&mut waiting, &whole[20..]);
    // a connection between two requests has no head to finish
    ask(&mut idle, &whole);
    node.stop().await;
}

/// A thousand clients that stall in every way, or wait for peers that do. `CHINWAG_WAIT_MS=200` with an optimized build on a machine
/// that does nothing else is the requirement.
#[test]
#[cfg_attr(not(unix), ignore = "needs a limit on open files that it can raise")]
fn a_thousand_connections_that_stall_delay_no_other_caller() {
    let _files = files().blocking_lock();
    let share = if process::may_open(2_048) { 1 } else { 2 };
    let process = Process::start(&["--port", "0"]);
    let address: SocketAddr = process.node.authority().parse().unwrap();
    let silent = peer(|mut stream| while stream.read(&mut [0; 4_096]).is_ok_and(|read| read > 0) {});
    let garbage = peer(|mut stream| drop(stream.write_all(&[0xff; 100_000])));
    let endless = peer(|mut stream| {
        let _ = stream.read(&mut [0; 4_096]);
        let head = b"HTTP/1.1 200 OK\r\nContent-Length: 1000000000\r\n\r\n";
        let mut sent = stream.write_all(head);
        while sent.is_ok() {
            sent = stream.write_all(&[b' '; 0x10000]);
        }
    });
    let through = |peer: &NodeAddr| {
        let port = peer.port();
        let to = format!(r#"[[], {{"node": {{"ip": "127.0.0.1", "port": {port}}}, "service": "s", "method": "m"}}]"#);
        patient("/local/comm/send", &to, 60_000)
    };
    let half_a_body = b"PUT /local/groups/get HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n[";
    let mut stalled = open(address, 250 / share, b"PUT /local/groups/get HTTP/1.1\r\nX-Slow: ");
    let _others = [
        open(address, 250 / share, b""),
        open(address, 250 / share, half_a_body),
        open(address, 240 / share, &through(&silent)),
        open(address, 5, &through(&garbage)),
        open(address, 5, &through(&endless)),
    ];
    let mut waits = Vec::new();
    let calls: usize = sized(30, 200);
    for _ in 0..calls {
        for client in &mut stalled {
            // the node may have lost its patience
            let _ = client.write_all(b"a");
        }
        let began = Instant::now();
        let answer = raw(address, &put("/local/groups/get", r#"["all"]"#));
        waits.push(began.elapsed());
        assert!(answer.contains("[null,"), "{answer}");
    }
    waits.sort_unstable();
    println!(
        "another caller waited for {:?} in the median, and {:?} at the longest",
        waits[calls / 2],
        waits[calls - 1]
    );
    assert!(waits[calls - 1] <= longest_wait(), "{:?}", waits[calls - 1]);
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn messages_that_hang_keep_no_calls_out() {
    let (node, other) = (with(|settings| settings.messages_in_flight = 8).await, with(|_| {}).await);
    let both = [node.addr().clone(), other.addr().clone()];
    for node in [&node, &other] {
        node.groups().put("g", both.clone()).await.unwrap();
    }
    let hanging = other.with_deadline(Duration::from_millis(20));
    for _ in 0..sized(40, 200) {
        // nobody waits for the outcomes
        let _ = hanging.group("g").gossip().send((), &Remote::new("counter", "never")).await;
    }
    until("messages hang", async || fill(&node, "gossip.performing").await.held > 0).await;
    let load = node.status().load().await.unwrap();
    assert!(load["gossip.performing"].held <= 8, "{load:?}");
    assert_eq!(load["calls"].held, 0, "{load:?}");
    assert!(answers(&node).await);
    // messages of others are performed meanwhile
    let _ = node.group("g").gossip().send((), &Remote::new("counter", "count")).await.unwrap();
    assert_eq!(node.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value(), Value::from(1));
    stop(vec![node, other]).await;
}

/// Spawns a node through another one, and returns the answer.
fn spawn(through: &NodeAddr, port: u16) -> String {
    let body = format!(r#"[{{"ip": "127.0.0.1", "port": {port}}}]"#);
    raw(through.authority().parse().unwrap(), &patient("/local/status/spawn", &body, 60_000))
}

/// Whether a node listens on a port.
fn listens(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_ok()
}

#[tokio::test]
async fn a_node_spawns_a_bounded_number_of_nodes_and_these_fewer() {
    let process = Process::start(&["--port", "0", "--children", "2"]);
    let ports = [free().port(), free().port(), free().port()];
    assert!(spawn(&process.node, ports[0]).contains(&ports[0].to_string()));
    assert!(spawn(&process.node, ports[1]).contains(&ports[1].to_string()));
    let refused = spawn(&process.node, ports[2]);
    assert!(refused.contains("Busy") && refused.contains("all 2 are in use"), "{refused}");
    let child = NodeAddr::new("127.0.0.1", ports[0]);
    let refused = spawn(&child, ports[2]);
    assert!(refused.contains("Unsupported") && refused.contains("spawned itself"), "{refused}");
    // the end of a child makes room
    raw(child.authority().parse().unwrap(), &put("/local/status/stop", "[]"));
    until("there is room", async || spawn(&process.node, ports[2]).contains(&ports[2].to_string())).await;
}

#[tokio::test]
async fn spawned_nodes_end_with_their_parent_unless_they_are_detached() {
    let detached = Process::start(&["--port", "0", "--detach"]);
    let bound = Process::up(node_command(&["--port", "0"]).stderr(process::captured()));
    let (staying, ending) = (free().port(), free().port());
    assert!(spawn(&detached.node, staying).contains(&staying.to_string()));
    assert!(spawn(&bound.node, ending).contains(&ending.to_string()));
    assert!(listens(staying) && listens(ending));
    // both are killed
    drop((detached, bound));
    until("it ends with its parent", async || !listens(ending)).await;
    assert!(listens(staying));
    raw(([127, 0, 0, 1], staying).into(), &put("/local/status/stop", "[]"));
    until("it stops", async || !listens(staying)).await;
}
