//! Links: one connection that carries many calls of a node on another.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use actix_http::ws::Item;
use awc::{
    error::WsClientError,
    ws::{CloseCode, Frame, Message},
};
use chinwag::{
    Answer, Builder, Call, CallError, ErrorKind, Gid, HttpTransport, Limits, Node, NodeAddr, Remote, Service, Settings,
    Value,
    actors::transport::{Transport, contract},
    protocol::{
        auth::{KeyRole, Keyring},
        call::{CallContext, Reply},
    },
};
use chinwag_protocol::link::{CallerEnd, Parcel};
use futures_util::{
    SinkExt as _, StreamExt as _,
    future::{Either, join_all},
};
use tokio::sync::Notify;

use crate::support::*;

const SECRET: &str = "c0ffee00c0ffee00c0ffee00";

/// Counts the calls of `never` that are under way.
struct Counted(Arc<AtomicUsize>);

impl Counted {
    fn new(count: &Arc<AtomicUsize>) -> Counted {
        count.fetch_add(1, Ordering::SeqCst);
        Counted(count.clone())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A service that echoes, one of whose methods never answers, and one of which answers with a long text.
fn echo(under_way: &Arc<AtomicUsize>) -> Service<()> {
    let under_way = under_way.clone();
    Service::new("echo", |_| ())
        .method("say", |(), (value,): (Value,)| value)
        .method("long", |(), (length,): (usize,)| "x".repeat(length))
        .async_method("never", move |_, _, (_,): (Value,)| {
            let counted = Counted::new(&under_way);
            async move {
                let _counted = counted;
                std::future::pending::<Result<(), CallError>>().await
            }
        })
}

fn call(method: &str, argument: impl Into<Value>) -> Call {
    Call::new(Gid::local(), "echo", method, vec![argument.into()]).within(CallContext::new(PATIENCE))
}

/// Runs a test with a node and a transport that has a link to it.
fn linked(builder: Builder, ring: Option<Keyring>, test: impl AsyncFnOnce(HttpTransport, Node, Arc<AtomicUsize>)) {
    actix_web::rt::System::new().block_on(async {
        let under_way = Arc::default();
        let node = builder.port(0).service(echo(&under_way)).start().await.unwrap();
        let transport = HttpTransport::new(Limits::default());
        let transport = match ring {
            Some(ring) => transport.signed(ring),
            None => transport,
        };
        open(&transport, node.addr()).await;
        test(transport, node, under_way).await;
    });
}

/// Makes calls until there is a link.
async fn open(transport: &HttpTransport, to: &NodeAddr) {
    until("a link is open", async || {
        transport.call(to, call("say", 1)).await.unwrap();
        transport.has_link_to(to)
    })
    .await;
}

fn value(reply: Reply) -> Value {
    match reply {
        Ok(Answer::Value(value)) => value,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_link_keeps_the_contract_of_transports() {
    linked(Node::builder(), None, async |transport, node, _| {
        contract::holds(&transport, node.addr(), &NodeAddr::new("127.0.0.1", 1)).await;
        assert!(transport.has_link_to(node.addr()));
    });
}

#[test]
fn many_calls_share_one_connection() {
    linked(Node::builder(), None, async |transport, node, under_way| {
        let before = connections(&node).await;
        let slow = join_all((0..200).map(|n| transport.call(node.addr(), call("never", n))));
        let test = async {
            until("all calls are under way", async || under_way.load(Ordering::SeqCst) == 200).await;
            let quick = join_all((0..200).map(|n| transport.call(node.addr(), call("say", n)))).await;
            assert!(quick.into_iter().map(value).eq((0..200).map(Value::from)));
            assert_eq!(connections(&node).await, before);
        };
        // the slow calls are given up when the test is over
        futures_util::future::select(std::pin::pin!(slow), std::pin::pin!(test)).await;
        until("the node performs none of them any more", async || under_way.load(Ordering::SeqCst) == 0).await;
        assert!(transport.has_link_to(node.addr()));
    });
}

#[test]
fn a_call_that_is_not_answered_in_time_ends_no_other() {
    let given_up = Arc::new(Notify::new());
    let waits = given_up.clone();
    let patient = Service::new("patient", |_| ()).async_method("wait", move |_, _, (value,): (Value,)| {
        let waits = waits.clone();
        async move {
            waits.notified().await;
            Ok::<_, CallError>(value)
        }
    });
    linked(Node::builder().service(patient), None, async |transport, node, _| {
        let brief = call("never", 1).within(CallContext::new(Duration::from_millis(100)));
        // nothing arrives before the time of the first call is over, so the link may be dead
        let late = async {
            let late = transport.call(node.addr(), brief).await;
            given_up.notify_one();
            late
        };
        let other = Call { service: "patient".into(), ..call("wait", 2) };
        let (late, other) = futures_util::join!(late, transport.call(node.addr(), other));
        assert_eq!(late.unwrap_err().kind, ErrorKind::DeadlineExceeded);
        assert_eq!(value(other), Value::from(2));
        open(&transport, node.addr()).await;
    });
}

/// The number of connections to a node.
async fn connections(node: &Node) -> f64 {
    let load = node.status().get("load").await.unwrap();
    load.get("http.connections").and_then(|fill| fill.get("held")).and_then(Value::as_f64).unwrap()
}

#[test]
fn a_long_answer_arrives_in_parts_between_which_others_arrive() {
    linked(Node::builder(), None, async |transport, node, _| {
        let long = transport.call(node.addr(), call("long", 5_000_000));
        let short = join_all((0..50).map(|n| transport.call(node.addr(), call("say", n))));
        let (long, short) = futures_util::join!(long, short);
        assert_eq!(value(long).as_str().map(str::len), Some(5_000_000));
        assert!(short.iter().all(Result::is_ok));
        let error = transport.call(node.addr(), call("long", 50_000_000)).await.unwrap_err();
        assert!(error.message.contains("bytes"), "{error}");
        assert!(transport.has_link_to(node.addr()));
    });
}

#[test]
fn calls_on_a_node_that_ends_fail_and_its_successor_is_called() {
    linked(Node::builder(), None, async |transport, node, under_way| {
        let there = node.addr().clone();
        let pending = transport.call(&there, call("never", 1));
        let ending = async {
            until("the call is under way", async || under_way.load(Ordering::SeqCst) == 1).await;
            node.stop().await;
        };
        let (pending, ()) = futures_util::join!(pending, ending);
        std::assert_matches!(pending.unwrap_err().kind, ErrorKind::Interrupted | ErrorKind::Stopping);
        // a node does not wait for ever for calls that do not end, so its last connection can outlast it for a moment
        let is_gone = async || transport.call(&there, call("say", 1)).await.unwrap_err().kind == ErrorKind::Unreachable;
        until("nothing listens there", is_gone).await;
        let again = Node::builder().port(there.port()).service(echo(&under_way)).start().await.unwrap();
        assert_eq!(value(transport.call(&there, call("say", 2)).await), Value::from(2));
        open(&transport, &there).await;
        again.stop().await;
    });
}

#[test]
fn a_link_to_a_node_with_a_secret_needs_that_secret() {
    let ring = |secret| Keyring::parse(secret, KeyRole::Cluster).unwrap();
    linked(Node::builder().secret(SECRET), Some(ring(SECRET)), async |transport, node, _| {
        contract::holds(&transport, node.addr(), &NodeAddr::new("127.0.0.1", 1)).await;
        assert!(transport.has_link_to(node.addr()));
        for other in [
            HttpTransport::new(Limits::default()),
            HttpTransport::new(Limits::default()).signed(ring("another-secret-of-24-bytes")),
        ] {
            for _ in 0..10 {
                let error = other.call(node.addr(), call("say", 1)).await.unwrap_err();
                assert_eq!(error.kind, ErrorKind::Unauthorized, "{error}");
                assert!(!other.has_link_to(node.addr()));
            }
        }
        let unsigned = raw_link(&node, "chinwag-link", &[]).await.unwrap_err();
        assert!(matches!(unsigned, WsClientError::InvalidResponseStatus(status) if status == 401), "{unsigned}");
    });
}

#[test]
fn the_arguments_of_a_link_are_charged_by_their_memory() {
    linked(Node::builder(), None, async |transport, node, _| {
        let holes = |count: usize| {
            let mut holes = chinwag::protocol::value::Array::with_capacity(count + 1);
            (0..count).for_each(|_| holes.push_hole());
            holes.push(1);
            Value::from(holes)
        };
        (0..100).for_each(|_| drop(actix_web::rt::spawn(transport.call(node.addr(), call("never", holes(1_000))))));
        until("they are charged", async || node.status().load().await.unwrap()["http.slowBytes"].held > 3_000_000)
            .await;
        // too many values for a link, and for the thread of the caller
        assert!(transport.call(node.addr(), call("say", holes(100_000))).await.unwrap().into_value() == holes(100_000));
    });
}

#[test]
fn a_link_that_is_led_to_another_node_is_refused() {
    let ring = Keyring::parse(SECRET, KeyRole::Cluster).unwrap();
    linked(Node::builder().secret(SECRET), Some(ring), async |transport, node, _| {
        let relay = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (relayed, to) = (NodeAddr::new("127.0.0.1", relay.local_addr().unwrap().port()), node.server().address());
        let relaying = actix_web::rt::spawn(async move {
            while let Ok((mut from, _)) = relay.accept().await {
                let mut there = tokio::net::TcpStream::connect(to).await.unwrap();
                actix_web::rt::spawn(async move { tokio::io::copy_bidirectional(&mut from, &mut there).await });
            }
        });
        for _ in 0..50 {
            let error = transport.call(&relayed, call("say", 1)).await.unwrap_err();
            assert!(error.kind == ErrorKind::Unauthorized && error.message.contains("another node"), "{error}");
            assert!(!transport.has_link_to(&relayed));
        }
        relaying.abort();
    });
}

#[test]
fn the_calls_of_one_link_leave_time_for_other_callers() {
    const CALLS: usize = 500;
    let done = Arc::new(AtomicUsize::new(0));
    let count = done.clone();
    let busy = Service::new("busy", |_| ()).method("work", move |(), (value,): (Value,)| {
        std::thread::sleep(Duration::from_millis(1));
        count.fetch_add(1, Ordering::SeqCst);
        value
    });
    linked(Node::builder().service(busy), None, async |transport, node, _| {
        let other = HttpTransport::new(Limits::default());
        let work = |n| Call { service: "busy".into(), ..call("work", Value::from(n as f64)) };
        let all = join_all((0..CALLS).map(|n| transport.call(node.addr(), work(n))));
        let meanwhile = async {
            until("the first calls are answered", async || done.load(Ordering::SeqCst) > 0).await;
            value(other.call(node.addr(), call("say", 1)).await);
            assert!(done.load(Ordering::SeqCst) < CALLS, "the other caller waited for all of them");
        };
        let (answers, ()) = futures_util::join!(all, meanwhile);
        assert!(answers.into_iter().map(value).eq((0..CALLS).map(|n| Value::from(n as f64))));
    });
}

#[test]
fn a_client_whose_calls_hang_on_a_peer_leaves_places_to_others() {
    let mut settings = Settings::default();
    settings.calls_to_a_peer = 4;
    linked(Node::builder().settings(settings), None, async |transport, node, _| {
        let hanging = Arc::default();
        let peer = Node::builder().port(0).service(echo(&hanging)).start().await.unwrap();
        let through = |method: &str| {
            let remote = Remote::new("echo", method).on(peer.addr().clone());
            let arguments = vec![vec![Value::from(1)].into(), remote.to_value()];
            Call::new(Gid::local(), "comm", "send", arguments).within(CallContext::new(PATIENCE))
        };
        // a link is one client
        let greedy = join_all((0..4).map(|_| transport.call(node.addr(), through("never"))));
        let meanwhile = async {
            until("calls hang", async || hanging.load(Ordering::SeqCst) == 2).await;
            let other = HttpTransport::new(Limits::default());
            for _ in 0..10 {
                assert_eq!(value(other.call(node.addr(), through("say")).await), Value::from(1));
            }
            assert_eq!(hanging.load(Ordering::SeqCst), 2);
        };
        let (greedy, meanwhile) = (std::pin::pin!(greedy), std::pin::pin!(meanwhile));
        let first = futures_util::future::select(greedy, meanwhile).await;
        assert!(matches!(first, Either::Right(_)), "calls ended that hang");
        peer.stop().await;
    });
}

#[test]
fn a_mounted_node_takes_links_under_its_prefix() {
    actix_web::rt::System::new().block_on(async {
        let under_way = Arc::default();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("{}/shop", listener.local_addr().unwrap());
        let node = Node::builder().mounted(&address).service(echo(&under_way)).start().await.unwrap();
        let mount = node.mount();
        let app = move || actix_web::App::new().configure(&mount);
        let server = actix_web::HttpServer::new(app).workers(2).disable_signals().listen(listener).unwrap().run();
        let handle = server.handle();
        actix_web::rt::spawn(server);
        let transport = HttpTransport::new(Limits::default());
        open(&transport, node.addr()).await;
        contract::holds(&transport, node.addr(), &NodeAddr::new("127.0.0.1", 1)).await;
        assert!(transport.has_link_to(node.addr()));
        node.stop().await;
        handle.stop(false).await;
    });
}

/// Returns a batch with one call.
fn batch(call: &Call, body: &'static [u8]) -> Vec<u8> {
    let mut end = CallerEnd::new(Duration::ZERO, 0);
    end.call(Duration::ZERO, None, Parcel { call: call.clone(), body: body.into(), is_packed: false }, ());
    end.frames.next_batch().unwrap().to_vec()
}

#[test]
fn a_link_takes_fragments_and_answers_ping_and_close() {
    linked(Node::builder(), None, async |_, node, _| {
        let url = format!("http://{}/local/comm/calls", node.addr().authority());
        let (_, mut frames) = awc::Client::default().ws(url).protocols(["chinwag-link"]).connect().await.unwrap();
        let mut first = actix_web::web::Bytes::from(batch(&call("say", 1), br#"["in fragments"]"#));
        let (last, middle) = (first.split_off(20), first.split_off(3));
        let [first, middle, last] =
            [Item::FirstBinary(first), Item::Continue(middle), Item::Last(last)].map(Message::Continuation);
        for message in [first, middle, Message::Ping("between".into())] {
            frames.send(message).await.unwrap();
        }
        assert_eq!(frames.next().await.unwrap().unwrap(), Frame::Pong("between".into()));
        frames.send(last).await.unwrap();
        let answer = frames.next().await.unwrap().unwrap();
        assert!(format!("{answer:?}").contains("in fragments"), "{answer:?}");
        frames.send(Message::Close(Some(CloseCode::Away.into()))).await.unwrap();
        assert_eq!(frames.next().await.unwrap().unwrap(), Frame::Close(Some(CloseCode::Away.into())));
    });
}

/// Opens a link without chinwag, and sends these messages. Returns what the node answers until it closes the link.
async fn raw_link(node: &Node, protocol: &str, messages: &[&[u8]]) -> Result<Vec<Frame>, WsClientError> {
    let url = format!("http://{}/local/comm/calls", node.addr().authority());
    let (_, mut frames) = awc::Client::default().ws(url).protocols([protocol]).connect().await?;
    for message in messages {
        frames.send(Message::Binary(message.to_vec().into())).await.unwrap();
    }
    let answers = frames.take_while(|frame| std::future::ready(frame.is_ok())).map(Result::unwrap);
    Ok(tokio::time::timeout(PATIENCE, answers.collect()).await.expect("the node closes the link"))
}

#[test]
fn a_link_with_other_messages_is_closed_and_harms_no_other() {
    linked(Node::builder(), None, async |transport, node, _| {
        for message in [&b""[..], b"[]", &[1], &[0, 1, 2, 3], &[1, 0, 0, 1, 9], &[1; 8], &[0xff; 60_000]] {
            let answers = raw_link(&node, "chinwag-link", &[message]).await.unwrap();
            assert_eq!(answers, [Frame::Close(Some(CloseCode::Protocol.into()))], "{message:?}");
        }
        assert!(raw_link(&node, "chinwag-calls-3", &[]).await.is_err());
        assert_eq!(value(transport.call(node.addr(), call("say", 3)).await), Value::from(3));
    });
}

#[test]
fn a_web_page_of_another_site_opens_no_link() {
    linked(Node::builder(), None, async |_, node, _| {
        let authority = node.addr().authority();
        let request = move |origin: &str| {
            format!(
                "GET /local/comm/calls HTTP/1.1\r\nHost: {authority}\r\nOrigin: {origin}\r\nConnection: Upgrade\r\n\
                 Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\
                 Sec-WebSocket-Protocol: chinwag-link\r\nContent-Length: 0\r\n\r\n"
            )
        };
        let there = node.server().address();
        let answer = tokio::task::spawn_blocking(move || raw(there, request("http://evil.example").as_bytes())).await;
        assert!(answer.unwrap().starts_with("HTTP/1.1 403"));
    });
}

#[test]
fn keys_are_changed_without_a_failed_call_on_a_link() {
    let (old, new) = (SECRET, "the-next-secret-of-the-cluster");
    let ring = Keyring::parse(&format!("{new}\n{old}"), KeyRole::Cluster).unwrap();
    // the node uses the old key, and takes both
    let node = Node::builder().secret(format!("{old}\n{new}"));
    linked(node, Some(ring), async |transport, node, _| {
        for n in 0..100 {
            assert_eq!(value(transport.call(node.addr(), call("say", n)).await), Value::from(n));
        }
        assert!(transport.has_link_to(node.addr()));
    });
}
