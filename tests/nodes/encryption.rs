//! What somebody on the network sees of nodes with a secret, and can do to them.

use std::{cell::RefCell, net::SocketAddr, rc::Rc, sync::Arc};

use actix_web::{App, HttpServer, dev::ServerHandle};
use chinwag::{
    Builder, Call, CallError, ErrorKind, Gid, HttpTransport, Limits, Node, NodeAddr, Performed, Service, Value,
    actors::transport::Transport as _,
    protocol::{
        auth::{KeyRole, Keyring},
        call::CallContext,
    },
};
use chinwag_protocol::call::ErrorCode;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::Semaphore,
};

use crate::support::{folder::Folder, *};

const SECRET: &str = "c0ffee00c0ffee00c0ffee00";
const PRIVATE: &str = "private-value";

/// The bytes of one direction of a connection.
type Recording = Rc<RefCell<Vec<u8>>>;

fn builder() -> Builder {
    let echo = Service::new("echo", |_| ()).method("say", |(), (value,): (Value,)| value);
    Node::builder().port(0).secret(SECRET).group("g").service(echo).service(counter())
}

fn transport() -> HttpTransport {
    HttpTransport::new(Limits::default()).signed(Keyring::parse(SECRET, KeyRole::Cluster).unwrap())
}

fn call(service: &str, method: &str, arguments: Vec<Value>) -> Call {
    Call::new(Gid::local(), service, method, arguments).within(CallContext::new(PATIENCE))
}

async fn listen() -> (TcpListener, NodeAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = NodeAddr::new("127.0.0.1", listener.local_addr().unwrap().port());
    (listener, address)
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, recording: Recording) {
    let mut bytes = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut bytes).await {
        recording.borrow_mut().extend(&bytes[..length]);
        if to.write_all(&bytes[..length]).await.is_err() {
            return;
        }
    }
}

/// Passes connections on, and returns what their callers and the node have sent.
fn record(listener: TcpListener, node: SocketAddr) -> Rc<RefCell<Vec<[Recording; 2]>>> {
    let connections = Rc::new(RefCell::new(Vec::new()));
    let recorded = connections.clone();
    actix::spawn(async move {
        while let Ok((caller, _)) = listener.accept().await {
            let Ok(node) = TcpStream::connect(node).await else { return };
            let [sent, answered] = [Recording::default(), Recording::default()];
            connections.borrow_mut().push([sent.clone(), answered.clone()]);
            let (from_caller, to_caller) = caller.into_split();
            let (from_node, to_node) = node.into_split();
            actix::spawn(copy(from_caller, to_node, sent));
            actix::spawn(copy(from_node, to_caller, answered));
        }
    });
    recorded
}

/// Answers the head of each request with this text, and returns the heads.
fn answer_with(listener: TcpListener, response: &'static str) -> Recording {
    let heads = Recording::default();
    let recorded = heads.clone();
    actix::spawn(async move {
        let mut connections = Vec::new();
        while let Ok((mut caller, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n")
                && let Ok(byte) = caller.read_u8().await
            {
                head.push(byte);
            }
            heads.borrow_mut().extend(head);
            let _ = caller.write_all(response.as_bytes()).await;
            connections.push(caller);
        }
    });
    recorded
}

fn shows(recording: &Recording, text: &str) -> bool {
    recording.borrow().windows(text.len()).any(|bytes| bytes == text.as_bytes())
}

/// Starts a node in an application's server that others reach at this address. Also returns where the server listens.
async fn mounted(at: &NodeAddr) -> (Node, SocketAddr, ServerHandle) {
    let node = builder().mounted(format!("{at}/shop")).start().await.unwrap();
    let mount = node.mount();
    let server = HttpServer::new(move || App::new().configure(&mount)).workers(2).disable_signals();
    let server = server.bind("127.0.0.1:0").unwrap();
    let address = server.addrs()[0];
    let server = server.run();
    let handle = server.handle();
    actix::spawn(server);
    (node, address, handle)
}

/// Makes requests, calls on a link and a stream, all of which carry a private value.
async fn exchange_private_values(node: &Node) {
    let transport = transport();
    for text in [PRIVATE.to_owned(), PRIVATE.repeat(40_000)] {
        let say = call("echo", "say", vec![text.as_str().into()]);
        assert!(transport.call_plain(node.addr(), &say).await.unwrap().into_value() == text.as_str().into());
        until("a call has gone over a link", async || {
            let has_link = transport.has_link_to(node.addr());
            assert!(transport.call(node.addr(), say.clone()).await.unwrap().into_value() == text.as_str().into());
            has_link
        })
        .await;
    }
    let mut changes = transport.stream(node.addr(), "/g/maps/watch", &[("map", PRIVATE)], PATIENCE).await.unwrap();
    node.group("g").map::<String, String>(PRIVATE).set("key", PRIVATE.to_owned()).await.unwrap();
    while changes.next().await.unwrap().get("value") != Some(&PRIVATE.into()) {}
}

#[actix::test]
async fn the_network_shows_no_call_answer_or_event_of_a_node_with_its_own_server_or_a_mounted_one() {
    let (listener, relay) = listen().await;
    let own = builder().advertise(relay).start().await.unwrap();
    let of_own = record(listener, own.server().address());
    let (listener, relay) = listen().await;
    let (guest, address, server) = mounted(&relay).await;
    for (node, connections) in [(own, of_own), (guest, record(listener, address))] {
        exchange_private_values(&node).await;
        node.stop().await;
        assert!(connections.borrow().len() >= 3);
        for recording in connections.borrow().as_flattened() {
            assert!(!shows(recording, PRIVATE) && !shows(recording, "echo") && !shows(recording, SECRET));
        }
    }
    // no tunnel keeps the application's server from ending
    tokio::time::timeout(PATIENCE / 4, server.stop(true)).await.unwrap();
}

#[actix::test]
async fn a_recorded_connection_runs_nothing_when_it_is_repeated() {
    let (listener, relay) = listen().await;
    let node = builder().advertise(relay).start().await.unwrap();
    let connections = record(listener, node.server().address());
    let other = builder().start().await.unwrap();
    transport().call_plain(node.addr(), &call("counter", "count", vec![])).await.unwrap();
    other.call_on(node.addr(), call("counter", "count", vec![])).await.unwrap();

    let recorded = Vec::from_iter(connections.borrow().iter().map(|[sent, _]| sent.borrow().clone()));
    assert!(recorded.len() >= 2, "a tunnel and a link");
    for sent in recorded {
        let mut again = TcpStream::connect(node.server().address()).await.unwrap();
        again.write_all(&sent).await.unwrap();
        let mut answer = Vec::new();
        tokio::time::timeout(PATIENCE, again.read_to_end(&mut answer)).await.expect("the node closes it").unwrap();
        assert!(answer.starts_with(b"HTTP/1.1 101"));
    }
    assert_eq!(node.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value(), 2.into());
    stop(vec![node, other]).await;
}

#[actix::test]
async fn a_listener_without_the_secret_gets_no_call_and_none_of_its_responses_counts_as_an_answer() {
    let caller = builder().start().await.unwrap();
    for (response, says) in [
        ("HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\n[null,1]", "--admit"),
        ("HTTP/1.1 101 Switching Protocols\r\nsec-websocket-protocol: chinwag-tunnel\r\n\r\n", "does not prove"),
        ("HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n", "a proxy answers"),
        ("HTTP/1.1 401 Unauthorized\r\nchinwag-version: 3\r\ncontent-length: 0\r\n\r\n", "speaks version 3"),
        ("nonsense\r\n\r\n", "HTTP"),
    ] {
        let (listener, at) = listen().await;
        let heads = answer_with(listener, response);
        let say = call("echo", "say", vec![PRIVATE.into()]);
        for reply in [caller.call_on(&at, say.clone()).await, transport().call(&at, say).await] {
            let why = reply.unwrap_err();
            assert!(why.message.contains(says) && !why.is_answer() && why.performed() == Performed::No, "{why:?}");
        }
        assert!(shows(&heads, "chinwag-handshake") && !shows(&heads, "echo"));
    }
    caller.stop().await;
}

#[actix::test]
async fn a_caller_of_another_version_is_blamed_for_that_and_not_for_its_secret() {
    let node = builder().start().await.unwrap();
    for (line, credentials) in
        [("PUT /local/status/get", "authorization: Chinwag 00"), ("GET /local/comm/calls", "chinwag-handshake: AAAA")]
    {
        let request = format!("{line} HTTP/1.1\r\nhost: localhost\r\nchinwag-version: 3\r\n{credentials}\r\n\r\n");
        let at = node.server().address();
        let answer = off_thread(move || raw(at, request.as_bytes())).await;
        assert!(answer.starts_with("HTTP/1.1 426") && answer.contains("speaks version 3"), "{answer}");
    }
    node.stop().await;
}

#[actix::test]
async fn only_admit_lets_a_node_with_a_secret_call_one_without() {
    let open = node().await;
    let (listener, reference) = listen().await;
    answer_with(listener, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 8\r\n\r\n[null,1]");
    for (admitted, is_called) in [(None, false), (Some("127.0.0.2"), false), (Some("127.0.0.1"), true)] {
        let caller = admitted.iter().fold(builder(), |builder, ip| builder.admit(ip.parse().unwrap()));
        let caller = caller.start().await.unwrap();
        for to in [open.addr(), &reference] {
            match caller.call_on(to, call("counter", "count", vec![])).await {
                Ok(answer) => assert!(is_called && answer.into_value() == 1.into()),
                Err(why) => assert!(!is_called && why.has_code(ErrorCode::NoSecret), "{why:?}"),
            }
        }
        caller.stop().await;
    }
    open.stop().await;
}

/// A service whose method answers once it is let go, with a permit of `begun` for each call that has begun.
fn waiting(begun: &Arc<Semaphore>, released: &Arc<Semaphore>) -> Service<()> {
    let begun = begun.clone();
    let released = released.clone();
    Service::new("slow", |_| ()).async_method("wait", move |(), _, ()| {
        begun.add_permits(1);
        let released = released.clone();
        async move { Ok::<_, CallError>(released.acquire().await.is_ok()) }
    })
}

#[actix::test]
async fn a_call_under_way_outlasts_its_key_and_a_connection_with_that_key_takes_no_further_one() {
    const NEXT: &str = "the-next-secret-of-the-cluster";
    let folder = Folder::new("next-key");
    let file = folder.0.join("key");
    let write = |text: &str| {
        std::fs::write(&file, text).unwrap();
        #[cfg(unix)]
        std::fs::set_permissions(&file, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    };
    write(SECRET);
    let [begun, released] = [(); 2].map(|()| Arc::new(Semaphore::new(0)));
    let start =
        || Node::builder().port(0).secret_file(&file).service(counter()).service(waiting(&begun, &released)).start();
    let caller = start().await.unwrap();
    let node = start().await.unwrap();
    let count = || call("counter", "count", vec![]);
    let outdated = transport();
    until("a link is open", async || {
        outdated.call(node.addr(), count()).await.is_ok() && outdated.has_link_to(node.addr())
    })
    .await;

    let changing = async {
        begun.acquire_many(2).await.unwrap().forget();
        for keys in [format!("{SECRET} {NEXT}"), format!("{NEXT} {SECRET}"), NEXT.to_owned()] {
            write(&keys);
            for member in [&caller, &node] {
                member.read_secrets().unwrap();
                caller.call_on(node.addr(), count()).await.unwrap();
            }
        }
        assert_eq!(kind(outdated.call(node.addr(), count()).await), ErrorKind::Unauthorized);
        assert_eq!(kind(outdated.call_plain(node.addr(), &count()).await), ErrorKind::Unauthorized);
        released.add_permits(1);
    };
    let wait = || call("slow", "wait", vec![]);
    let (of_node, of_tool, ()) =
        tokio::join!(caller.call_on(node.addr(), wait()), outdated.call(node.addr(), wait()), changing);
    assert_eq!([of_node, of_tool].map(|reply| reply.unwrap().into_value()), [true.into(), true.into()]);
    until("the link with the old key has ended", async || !outdated.has_link_to(node.addr())).await;
    stop(vec![caller, node]).await;
}

#[actix::test]
async fn a_stream_in_a_tunnel_ends_when_its_client_hangs_up() {
    let own = builder().start().await.unwrap();
    let (listener, relay) = listen().await;
    let (guest, address, server) = mounted(&relay).await;
    record(listener, address);
    for node in [own, guest] {
        let streams = async || node.status().load().await.unwrap()["http.streams"].held;
        let events = transport().events(node.addr(), PATIENCE).await.unwrap();
        assert_eq!(streams().await, 1);
        drop(events);
        until("the stream has ended", async || streams().await == 0).await;
        node.stop().await;
    }
    server.stop(false).await;
}
