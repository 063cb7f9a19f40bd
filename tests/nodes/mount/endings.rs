//! Nodes end with their applications, and say farewell.

use std::{net::TcpListener, sync::mpsc, thread::JoinHandle};

use actix_web::{App, HttpServer, dev::ServerHandle, rt::System, web::ServiceConfig};
use chinwag::{Node, NodeAddr};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{ask, bind, get, gone, serve, until_sees};
use crate::support::{PATIENCE, node, put, until};

/// An application in a thread of its own, with a `System` that can be stopped.
struct Application {
    system: System,
    thread: JoinHandle<()>,
    node: Node,
}

/// Runs an application whose node joins through a seed and lives on its own thread or on the worker.
fn application(seed: &NodeAddr, on_worker: bool) -> Application {
    let (say, said) = mpsc::channel();
    let seed = seed.to_string();
    let thread = std::thread::spawn(move || {
        let runner = System::new();
        let node = runner.block_on(async {
            let (listener, address) = bind();
            let builder = Node::builder().mounted(address.to_string()).join(seed);
            if on_worker {
                let node = builder.start_on_worker().await.unwrap();
                serve(listener, 1, node.mount());
                node.started().await.unwrap()
            } else {
                let node = builder.start().await.unwrap();
                serve(listener, 1, node.mount());
                node
            }
        });
        say.send((System::current(), node)).unwrap();
        runner.run().unwrap();
    });
    let (system, node) = said.recv_timeout(PATIENCE).unwrap();
    Application { system, thread, node }
}

#[tokio::test]
async fn a_node_says_farewell_in_either_order_of_shutdown() {
    for on_worker in [false, true] {
        for node_first in [false, true] {
            let seed = node().await;
            let Application { system, thread, node } = application(seed.addr(), on_worker);
            until_sees(&seed, "all", node.addr()).await;
            until_sees(&node, "all", seed.addr()).await;
            let mut events = seed.events().await.unwrap();
            if node_first {
                node.stop().await;
            }
            system.stop();
            let what = format!("on a worker: {on_worker}, the node first: {node_first}");
            assert_eq!(gone(&mut events, node.addr()).await, "left", "{what}");
            node.stopped().await;
            tokio::task::spawn_blocking(move || thread.join().unwrap()).await.unwrap();
            seed.stop().await;
        }
    }
}

#[tokio::test]
async fn a_node_ends_with_the_last_server_that_serves_it() {
    let seed = node().await;
    let (listener, address) = bind();
    let again = listener.try_clone().unwrap();
    let node = Node::builder().mounted(address.to_string()).join(seed.addr().to_string()).start().await.unwrap();
    let first = serve(listener, 2, node.mount());
    until_sees(&seed, "all", node.addr()).await;
    // an application may replace its server
    let second = serve(again, 1, node.mount());
    first.stop(false).await;
    assert!(ask(address, put("/local/status/get", r#"["sid"]"#)).await.contains(node.sid().as_str()));
    until("it has joined", async || node.health().await.is_ready()).await;
    let mut events = seed.events().await.unwrap();
    second.stop(true).await;
    assert_eq!(gone(&mut events, node.addr()).await, "left");
    node.stopped().await;
    assert!(!node.health().await.alive);
    seed.stop().await;
}

#[tokio::test]
async fn a_node_on_a_worker_leaves_its_groups_when_the_worker_ends() {
    let seed = node().await;
    let (listener, address) = bind();
    let node = Node::builder().mounted(address.to_string()).join(seed.addr().to_string());
    let node = node.start_on_worker().await.unwrap();
    // outside of a `System`, the thread of a worker ends as soon as its server does
    let server = serve(listener, 1, node.mount());
    let node = node.started().await.unwrap();
    until_sees(&seed, "all", node.addr()).await;
    until_sees(&node, "all", seed.addr()).await;
    let mut events = seed.events().await.unwrap();
    server.stop(true).await;
    assert_eq!(gone(&mut events, node.addr()).await, "left");
    node.stopped().await;
    seed.stop().await;
}

/// Serves an application that waits for its last responses when it is stopped, for longer than any test does.
fn serve_patiently(
    listener: TcpListener,
    configure: impl Fn(&mut ServiceConfig) + Clone + Send + 'static,
) -> ServerHandle {
    let app = move || App::new().configure(configure.clone());
    let server =
        HttpServer::new(app).workers(1).shutdown_timeout(3_600).disable_signals().listen(listener).unwrap().run();
    let handle = server.handle();
    tokio::spawn(server);
    handle
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_node_leaves_while_its_server_waits_for_those_who_read_its_events() {
    for on_worker in [false, true] {
        let seed = node().await;
        let (listener, address) = bind();
        let builder = Node::builder().mounted(address.to_string()).join(seed.addr().to_string());
        let (server, node) = if on_worker {
            let node = builder.start_on_worker().await.unwrap();
            (serve_patiently(listener, node.mount()), node.started().await.unwrap())
        } else {
            let node = builder.start().await.unwrap();
            (serve_patiently(listener, node.mount()), node)
        };
        until_sees(&seed, "all", node.addr()).await;
        until_sees(&node, "all", seed.addr()).await;
        let mut reader = TcpStream::connect(address).await.unwrap();
        reader.write_all(get("/local/membership/events").as_bytes()).await.unwrap();
        assert_eq!(reader.read_u8().await.unwrap(), b'H');

        let mut events = seed.events().await.unwrap();
        let stopped = tokio::spawn(server.stop(true));
        assert_eq!(gone(&mut events, node.addr()).await, "left", "on a worker: {on_worker}");
        let ending = async {
            node.stopped().await;
            reader.read_to_end(&mut Vec::new()).await.unwrap();
            stopped.await.unwrap();
        };
        let has_ended = tokio::time::timeout(PATIENCE, ending).await.is_ok();
        assert!(has_ended, "the server still waits for the reader; on a worker: {on_worker}");
        seed.stop().await;
    }
}
