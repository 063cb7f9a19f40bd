//! Drains and leaves among real nodes. `tests/simulation/lifecycle.rs` has the other cases.

#![cfg(unix)]

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use actix::{Actor, Context, Handler, Message};
use actix_web::{App, HttpRequest, HttpResponse, HttpServer, http::StatusCode, web};
use chinwag::{Node, NodeAddr, Offer, Phase, Value, protocol::wire};
use futures_util::{FutureExt as _, future::join_all};
use serde::{Deserialize, Serialize};

use crate::support::{
    process::{run, text},
    *,
};

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Echo(u32);

struct Desk;

impl Actor for Desk {
    type Context = Context<Desk>;
}

impl Handler<Echo> for Desk {
    type Result = u32;

    fn handle(&mut self, Echo(number): Echo, _: &mut Context<Desk>) -> u32 {
        number
    }
}

/// Starts members of `town`, and waits until each is ready and knows the others.
async fn town(size: usize) -> Vec<Node> {
    let mut nodes = vec![Node::builder().port(0).group("town").start().await.unwrap()];
    for _ in 1..size {
        nodes.push(Node::builder().port(0).group("town").join(nodes[0].addr().to_string()).start().await.unwrap());
    }
    for node in &nodes {
        node.ready().await.unwrap();
        until("all are members", async || node.group("town").members().await.unwrap().len() == size).await;
    }
    nodes
}

/// Runs a command of the program, and returns whether it has succeeded and all that it has printed.
async fn command(node: &NodeAddr, arguments: &'static str) -> (bool, String) {
    let node = node.to_string();
    let output = off_thread(move || run(&arguments.split(' ').chain(["--connect", &node]).collect::<Vec<_>>())).await;
    (output.status.success(), text(&output.stdout) + &text(&output.stderr))
}

#[test]
fn a_drain_waits_for_calls_that_a_busy_thread_has_yet_to_send() {
    actix::System::new().block_on(async {
        let nodes = town(3).await;
        for node in &nodes[1..] {
            node.offer(Offer::supervised("desk", |_| Desk).handles::<Echo>("echo")).await.unwrap();
        }
        let desk = nodes[0].group("town").actor::<Echo>("desk", "echo");
        until("both offer the desk", async || desk.providers().await.unwrap().len() == 2).await;
        let calls = || join_all((0..20).map(|key| desk.by_key(&key).send(Echo(key))));
        // this thread has links of its own after these
        for _ in 0..3 {
            calls().await;
        }
        let mut queued = pin!(calls());
        assert!((&mut queued).now_or_never().is_none());
        let draining = nodes[1].handle().clone();
        std::thread::spawn(move || actix::System::new().block_on(draining.begin_drain()).unwrap());
        // the thread is busy until the node refuses calls
        wait_for(|| nodes[1].handle().is_stopping().ok_or_else(|| "the announcement".to_owned()));
        assert!(nodes[1].handle().waits_for().contains_key("calls"));
        assert_eq!(queued.await, Vec::from_iter((0..20).map(Ok)));
        nodes[1].stopped().await;
        assert_eq!(nodes[1].not_handed_over(), [].into());
        stop(nodes).await;
    });
}

#[tokio::test]
async fn the_last_holder_of_values_refuses_a_replicated_write_and_its_drain_says_what_is_lost() {
    let nodes = town(2).await;
    let (first, last) = (nodes[0].addr(), nodes[1].addr());
    assert_eq!(command(first, "map set town flags dark true --replicated").await, (true, String::new()));
    assert_eq!(nodes[1].group("town").map::<String, bool>("flags").get("dark"), Ok(Some(true)));
    assert_eq!(command(first, "drain").await, (true, format!("{first} has ended\n")));
    until("it is alone", async || nodes[1].group("town").members().await.unwrap().len() == 1).await;
    let (is_written, said) = command(last, "counter town visits --add 1 --replicated").await;
    assert!(!is_written && said.contains("no other member"), "{said}");
    let (has_ended, said) = command(last, "drain --force").await;
    assert!(has_ended && said.contains("not handed over, values: the values of town"), "{said}");
}

#[actix::test]
async fn stop_and_drain_behind_a_proxy_take_no_timeout_for_the_end_of_the_node() {
    const TIMEOUTS: usize = 3;
    for (verb, gone) in [("stop", StatusCode::BAD_GATEWAY), ("drain", StatusCode::SERVICE_UNAVAILABLE)] {
        let probes = Arc::new(AtomicUsize::new(0));
        let counted = probes.clone();
        let proxy = move |request: HttpRequest, body: String| {
            let response = if !request.path().ends_with("/get") || !body.contains("sid") {
                let answer = wire::encode(&Value::from(vec![Value::Null, Value::Null]));
                HttpResponse::Ok().body(answer)
            } else if counted.fetch_add(1, Ordering::SeqCst) < TIMEOUTS {
                HttpResponse::GatewayTimeout().finish()
            } else {
                HttpResponse::new(gone)
            };
            std::future::ready(response)
        };
        let address = free();
        let server = HttpServer::new(move || App::new().default_service(web::to(proxy.clone())));
        let server = server.workers(1).disable_signals().bind(("127.0.0.1", address.port())).unwrap().run();
        let handle = server.handle();
        actix::spawn(server);
        assert_eq!(command(&address, verb).await, (true, format!("{address} has ended\n")));
        assert_eq!(probes.load(Ordering::SeqCst), TIMEOUTS + 1);
        handle.stop(false).await;
    }
}

#[tokio::test]
async fn a_drain_fails_only_if_it_leaves_something_behind() {
    let nodes = town(2).await;
    nodes[0].group("town").counter("visits").add(1).await.unwrap();
    assert!(command(nodes[0].addr(), "drain --strict").await.0);
    until("it is alone", async || nodes[1].group("town").members().await.unwrap().len() == 1).await;
    assert!(command(nodes[1].addr(), "drain --force").await.0);

    let alone = town(1).await;
    alone[0].handle().add_part("ledger", Stubborn).await.unwrap();
    let (is_clean, said) = command(alone[0].addr(), "drain").await;
    assert!(!is_clean && said.contains("has ended") && said.contains("has not handed over everything"), "{said}");
}

/// A part that cannot hand its state over.
struct Stubborn;

impl chinwag::Part for Stubborn {
    async fn hand_over(&self, _: &chinwag::Progress) -> Result<(), chinwag::CallError> {
        Err(chinwag::CallError::stopping("nobody takes it"))
    }
}

#[tokio::test]
async fn the_streams_of_a_node_that_leaves_end_after_a_gap() {
    let nodes = town(2).await;
    let address = nodes[1].server().address();
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET /town/topics/subscribe?topic=room HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")
        .unwrap();
    stream.set_read_timeout(Some(longest_wait())).unwrap();
    stream.read_exact(&mut [0]).unwrap();
    assert!(command(nodes[1].addr(), "leave").await.0);
    let mut events = String::new();
    stream.read_to_string(&mut events).unwrap();
    assert!(events.contains("event: gap") && nodes[1].phase() == Phase::Left, "{events}");
    let (is_published, said) = command(nodes[1].addr(), "pub town room 1").await;
    assert!(!is_published && said.contains("has left its cluster"), "{said}");
    let (is_ready, said) = command(nodes[1].addr(), "call local status ready").await;
    assert!(!is_ready && said.contains("chinwag join"), "{said}");
    stop(nodes).await;
}

#[tokio::test]
async fn doctor_says_that_a_member_drains_and_blames_nobody() {
    let nodes = town(3).await;
    nodes[2].handle().refuse_calls();
    let (_, said) = command(nodes[0].addr(), "doctor").await;
    let blames = |line: &str| line.starts_with("!!") && !line.contains("files");
    assert!(said.contains(&format!("{} drains", nodes[2].addr())) && !said.lines().any(blames), "{said}");
    stop(nodes).await;
}
