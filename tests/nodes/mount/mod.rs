//! Nodes in applications that have servers of their own: real actix-web applications on loopback, with their own routes.

mod endings;

use std::{
    net::{SocketAddr, TcpListener},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    time::Duration,
};

use actix::{Actor, Context, Handler, Message};
use actix_web::{
    App, HttpResponse, HttpServer,
    dev::{ServerHandle, Service as _},
    web::{self, ServiceConfig},
};
use chinwag::{
    Call, CallError, Config, ConfigError, ErrorKind, Gid, Node, NodeAddr, NodeHandle, Offer, Remote, Scope, Service,
    StartError,
    membership::{self, Event, Events},
};
use serde::{Deserialize, Serialize};

use crate::support::{counter, logged::Logged, node, put, raw, until};

/// A free port, which is listened on from now on.
fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// The application's own routes.
fn mine(config: &mut ServiceConfig) {
    config
        .route("/mine", web::get().to(async || "mine"))
        // without this route, it would be a call
        .route("/status/get", web::put().to(async || "mine, too"));
}

/// Serves an application on workers of its own, until the handle stops it.
fn serve(
    listener: TcpListener,
    workers: usize,
    configure: impl Fn(&mut ServiceConfig) + Clone + Send + 'static,
) -> ServerHandle {
    let app = move || App::new().configure(configure.clone());
    let server = HttpServer::new(app).workers(workers).shutdown_timeout(1).disable_signals().listen(listener).unwrap();
    let server = server.run();
    let handle = server.handle();
    tokio::spawn(server);
    handle
}

/// Sends a request from another thread, and returns the response.
async fn ask(to: SocketAddr, request: impl Into<Vec<u8>>) -> String {
    let request = request.into();
    tokio::task::spawn_blocking(move || raw(to, &request)).await.unwrap()
}

fn get(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")
}

/// Waits until a node has another one in its view of a group.
async fn until_sees(node: &Node, gid: &str, other: &NodeAddr) {
    until("they see each other", async || {
        node.group(gid).members().await.is_ok_and(|members| members.contains(&other.nid()))
    })
    .await;
}

/// Waits until a peer has left or failed, and returns the name of that event.
async fn gone(events: &mut Events, peer: &NodeAddr) -> &'static str {
    let next = async {
        loop {
            let event = events.next().await.expect("the node runs");
            if matches!(event, Event::Left(_) | Event::Failed { .. })
                && event.peer().is_some_and(|gone| gone.node.is_same_node(peer))
            {
                return event.name();
            }
        }
    };
    tokio::time::timeout(crate::support::PATIENCE, next).await.expect("it is gone")
}

#[tokio::test]
async fn the_applications_own_routes_win_in_either_order() {
    for node_first in [true, false] {
        let (listener, address) = bind();
        let node = Node::builder().mounted(address.to_string()).service(counter()).start().await.unwrap();
        let mount = node.mount();
        let server = serve(listener, 1, move |config| {
            if node_first {
                mount(config);
                mine(config);
            } else {
                mine(config);
                mount(config);
            }
        });
        assert!(ask(address, get("/mine")).await.ends_with("\r\n\r\nmine"));
        assert!(ask(address, put("/status/get", r#"["sid"]"#)).await.ends_with("mine, too"));
        assert!(ask(address, put("/local/counter/count", "[]")).await.ends_with("[null,1]"));
        assert!(ask(address, put("/counter/count", "[]")).await.ends_with("[null,2]"));
        let unknown = ask(address, get("/favicon.ico")).await;
        assert!(unknown.starts_with("HTTP/1.1 404"), "{unknown}");
        for (path, status) in
            [("/local/counter/read", 200), ("/orders", 404), ("/orders/7", 404), ("/api/orders/7", 404)]
        {
            let answer = ask(address, format!("POST {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {answer}");
        }
        node.stop().await;
        let stopped = ask(address, put("/local/counter/count", "[]")).await;
        assert!(stopped.starts_with("HTTP/1.1 503") && stopped.contains("Stopping"), "{stopped}");
        assert!(ask(address, get("/mine")).await.ends_with("mine"), "the application goes on");
        server.stop(false).await;
    }
}

/// A message to an actor that a node offers.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Double(u32);

struct Calculator;

impl Actor for Calculator {
    type Context = Context<Calculator>;
}

impl Handler<Double> for Calculator {
    type Result = u32;

    fn handle(&mut self, Double(number): Double, _: &mut Context<Calculator>) -> u32 {
        2 * number
    }
}

#[tokio::test]
async fn nodes_with_and_without_a_prefix_form_one_group_whichever_joins() {
    for prefix in ["", "/shop", "/api/v1/nodes"] {
        let first = Node::builder().port(0).service(counter()).group("shop").start().await.unwrap();
        let (listener, address) = bind();
        let mounted =
            Node::builder().mounted(format!("{address}{prefix}")).join(first.addr().to_string()).group("shop");
        let mounted = mounted.service(counter()).start().await.unwrap();
        assert_eq!(
            (mounted.addr().prefix(), mounted.nid()),
            (prefix, NodeAddr::new("127.0.0.1", address.port()).nid())
        );
        let server = serve(listener, 2, mounted.mount());
        until_sees(&first, "shop", mounted.addr()).await;
        // the third knows the mounted node alone
        let third = Node::builder().port(0).service(counter()).join(mounted.addr().to_string()).group("shop");
        let third = third.start().await.unwrap();
        let nodes = [&first, &mounted, &third];
        for node in nodes {
            for other in nodes {
                until_sees(node, "shop", other.addr()).await;
            }
        }
        for (number, node) in nodes.iter().enumerate() {
            let counts = node.group("shop").comm().send((), &Remote::new("counter", "count")).await.unwrap();
            assert!(counts.errors.is_empty(), "{:?}", counts.errors);
            assert!(counts.values.values().all(|count| *count == (number as u64 + 1).into()), "{:?}", counts.values);
        }
        // a callback finds its way back
        let (say, said) = mpsc::channel();
        let heard = mounted.create_rpc(chinwag::Lasting::Once, move |arguments| {
            say.send(arguments).unwrap();
            async { Ok("heard".into()) }
        });
        let heard = first.apply(heard.await.unwrap(), vec!["hello".into()]).await.unwrap().into_value();
        assert_eq!((heard.as_str(), said.recv().unwrap()), (Some("heard"), vec!["hello".into()]));
        // so does a message to an actor that the mounted node offers
        mounted.offer(Offer::supervised("calculator", |_| Calculator).handles::<Double>("double")).await.unwrap();
        let double = third.group("shop").actor::<Double>("calculator", "double");
        double.offered().await.unwrap();
        assert_eq!(double.any().send(Double(4)).await.unwrap(), 8);
        let mut events = first.events().await.unwrap();
        mounted.stop().await;
        assert_eq!(gone(&mut events, mounted.addr()).await, "left");
        server.stop(false).await;
        first.stop().await;
        third.stop().await;
    }
}

#[tokio::test]
async fn a_caller_that_does_not_know_the_prefix_is_told_so() {
    let (listener, address) = bind();
    let node =
        Node::builder().mounted(format!("{address}/shop")).group("shop").service(counter()).start().await.unwrap();
    let server = serve(listener, 1, node.mount());
    until_sees(&node, "shop", node.addr()).await;
    assert!(ask(address, put("/shop/shop/status/get", r#"["port"]"#)).await.contains(&address.port().to_string()));
    // without the prefix, this would be a call on the group; it must not become one on the node
    let refused = ask(address, put("/shop/counter/count", "[]")).await;
    assert!(refused.starts_with("HTTP/1.1 400") && refused.contains("PUT /shop/GID/SERVICE/METHOD"), "{refused}");
    let unknown = ask(address, put("/local/counter/count", "[]")).await;
    assert!(unknown.starts_with("HTTP/1.1 404"), "{unknown}");
    assert_eq!(node.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value(), 0.into());
    node.stop().await;
    server.stop(false).await;
}

#[tokio::test]
async fn the_first_of_two_nodes_at_one_address_refuses_its_requests() {
    let (listener, address) = bind();
    let first = Node::builder().mounted(format!("{address}/one")).start().await.unwrap();
    let last = Node::builder().mounted(format!("{address}/two")).start().await.unwrap();
    let (one, two) = (first.mount(), last.mount());
    let server = serve(listener, 1, move |config| {
        one(config);
        // mounting a node twice changes nothing
        one(config);
        two(config);
    });
    for (path, status) in [("/one", 409), ("/two", 200), ("/one", 409)] {
        let answer = ask(address, put(&format!("{path}/local/status/get"), r#"["port"]"#)).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {answer}");
        assert_eq!(answer.contains("each node needs a port of its own"), status == 409, "{answer}");
    }
    first.stop().await;
    last.stop().await;
    server.stop(false).await;
}

#[tokio::test]
async fn a_node_with_a_server_of_its_own_also_answers_in_an_application() {
    let node = node().await;
    let (listener, address) = bind();
    let server = serve(listener, 2, node.mount());
    for (at, count) in [(address, 1), (node.server().address(), 2), (address, 3)] {
        assert!(ask(at, put("/local/counter/count", "[]")).await.ends_with(&format!("[null,{count}]")));
    }
    server.stop(false).await;
    assert!(node.health().await.alive, "its own server goes on");
    node.stop().await;
}

#[tokio::test]
async fn all_workers_serve_one_node_behind_the_applications_middleware() {
    let (listener, address) = bind();
    // the node lives on one of the workers, and the others reach it there
    let node = Node::builder().mounted(address.to_string()).service(counter()).start_on_worker().await.unwrap();
    let (mount, threads, paths) = (node.mount(), Arc::new(Mutex::new(Vec::new())), Arc::new(AtomicUsize::new(0)));
    let (on, answered) = (threads.clone(), paths.clone());
    let app = move || {
        let (on, answered) = (on.clone(), answered.clone());
        App::new().configure(mine).configure(mount.clone()).wrap_fn(move |request, next| {
            let thread = std::thread::current().id();
            let mut on = on.lock().unwrap();
            if !on.contains(&thread) {
                on.push(thread);
            }
            let (allowed, answered) = (request.headers().get("x-key").is_some(), answered.clone());
            let answering = next.call(request);
            async move {
                if !allowed {
                    return Err(actix_web::error::ErrorUnauthorized("no key"));
                }
                let response = answering.await?;
                // middleware reads the request after the response, as access logs do
                answered.fetch_add(usize::from(response.request().path() == "/local/counter/count"), Ordering::Relaxed);
                Ok(response)
            }
        })
    };
    let server = HttpServer::new(app).workers(3).disable_signals().listen(listener).unwrap().run();
    let handle = server.handle();
    tokio::spawn(server);
    let node = node.started().await.unwrap();
    let refused = ask(address, put("/local/counter/count", "[]")).await;
    assert!(refused.starts_with("HTTP/1.1 401"), "{refused}");
    let request = String::from_utf8(put("/local/counter/count", "[]")).unwrap().replacen("\r\n", "\r\nX-Key: 1\r\n", 1);
    // each worker in turn gets a connection
    let asked = (0..12).map(|_| ask(address, request.clone()));
    for answer in futures_util::future::join_all(asked).await {
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }
    assert_eq!(node.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value(), 12.into());
    assert_eq!((threads.lock().unwrap().len(), paths.load(Ordering::Relaxed)), (3, 12));
    node.stop().await;
    handle.stop(false).await;
}

#[tokio::test]
async fn a_mounted_node_refuses_the_same_requests_as_a_standalone_one() {
    let (listener, address) = bind();
    let mounted = Node::builder().mounted(address.to_string()).start().await.unwrap();
    let server = serve(listener, 1, mounted.mount());
    let alone = node().await;
    for (headers, status) in [
        ("Host: localhost", 200),
        ("Host: 127.0.0.1:1", 200),
        ("Host: evil.example", 403),
        ("Host: localhost\r\nHost: localhost", 400),
        ("Host: localhost:80\r\nOrigin: http://localhost:80", 200),
        ("Host: localhost:80\r\nOrigin: http://localhost:81", 403),
        ("Host: localhost\r\nOrigin: http://evil.example", 403),
        ("Host: localhost\r\nOrigin: null", 403),
    ] {
        let request = format!("PUT /local/status/get HTTP/1.1\r\n{headers}\r\nContent-Length: 7\r\n\r\n[\"sid\"]");
        for at in [address, alone.server().address()] {
            let answer = ask(at, request.clone()).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{headers}: {answer}");
        }
    }
    mounted.stop().await;
    alone.stop().await;
    server.stop(false).await;
}

#[tokio::test]
async fn a_node_joins_once_its_server_serves_it_and_warns_of_nothing() {
    let log = Logged::from_now();
    let seed = node().await;
    let (listener, address) = bind();
    let node = Node::builder().mounted(address.to_string()).join(seed.addr().to_string()).start().await.unwrap();
    let before = node.health().await;
    assert!(before.alive && !before.joined && !before.is_ready(), "{before:?}");
    let server = serve(listener, 1, node.mount());
    until("it is ready", async || node.health().await.is_ready()).await;
    until_sees(&seed, "all", node.addr()).await;
    assert!(!log.contains(&seed.addr().to_string()), "{log:?}");
    node.stop().await;
    server.stop(false).await;
    seed.stop().await;
}

#[tokio::test]
async fn an_address_at_which_no_node_answers_is_named_by_the_seed() {
    let log = Logged::from_now();
    let seed = node().await;
    let (listener, _) = bind();
    // the server listens elsewhere
    let stated = crate::support::free();
    let node = Node::builder().mounted(stated.to_string()).join(seed.addr().to_string()).start().await.unwrap();
    let server = serve(listener, 1, node.mount());
    until("the reason is logged", async || log.contains(&format!("no node answers at {stated}"))).await;
    assert!(!node.health().await.joined);
    node.stop().await;
    server.stop(false).await;
    seed.stop().await;
}

#[tokio::test]
async fn an_application_whose_own_routes_take_the_paths_of_its_node_is_told_so() {
    for node_first in [false, true] {
        let log = Logged::from_now();
        let (listener, address) = bind();
        let node = Node::builder().mounted(format!("{address}/shop")).start().await.unwrap();
        let mount = node.mount();
        let server = serve(listener, 1, move |config| {
            let mine = web::scope("/shop").route("/stock", web::get().to(async || "3 nuts"));
            if node_first {
                mount(config);
                config.service(mine);
            } else {
                config.service(mine);
                mount(config);
            }
        });
        let says = if node_first {
            assert!(ask(address, get("/shop/stock")).await.contains("a call is PUT /shop/"));
            format!("GET /shop/stock came to the node {address}/shop")
        } else {
            format!("no other node can reach the node {address}/shop, because something else answers there")
        };
        until("the reason is logged", async || log.contains(&says)).await;
        node.stop().await;
        server.stop(false).await;
    }
}

#[tokio::test]
async fn an_address_that_cannot_be_mounted_is_rejected_with_the_reason() {
    for (address, says) in [
        ("127.0.0.1", "no port"),
        ("127.0.0.1:80/", "HOST:PORT/PREFIX"),
        ("127.0.0.1:80/a?b", "/a?b"),
        ("127.0.0.1:0", "port 0"),
        ("0.0.0.0:80", "every address"),
        ("192.0.2.1:80", "not a loopback address"),
    ] {
        let error = Node::builder().mounted(address).start().await.unwrap_err();
        assert!(matches!(error, StartError::Config(_)) && error.to_string().contains(says), "{address}: {error}");
    }
    let error = Node::builder().start_on_worker().await.unwrap_err();
    assert!(matches!(error, StartError::NotMounted), "{error}");
    let error = Node::builder().config(Config::default()).mounted("a").start().await.unwrap_err();
    assert!(matches!(error, StartError::Config(ConfigError::Mounted(_))), "{error}");
}

#[tokio::test]
async fn an_unserved_node_on_a_worker_stops_and_never_starts() {
    let (listener, address) = bind();
    let node = Node::builder().mounted(address.to_string()).start_on_worker().await.unwrap();
    node.begin_stop();
    std::assert_matches!(node.started().await, Err(StartError::Worker));
    let server = serve(listener, 1, node.mount());
    assert!(ask(address, put("/local/status/get", "[]")).await.starts_with("HTTP/1.1 404"));
    server.stop(false).await;
}

#[tokio::test]
async fn a_node_probes_a_member_at_once_whose_kept_connection_closes() {
    let (listener, address) = bind();
    // its next probe would come after an hour
    let slow = membership::Settings::paced(Duration::from_hours(1));
    let node = Node::builder().mounted(address.to_string()).membership(slow).start().await.unwrap();
    let mount = node.mount();
    let server = HttpServer::new(move || App::new().configure(mount.clone())).on_connect(node.on_connect());
    let server = server.workers(2).disable_signals().listen(listener).unwrap().run();
    let handle = server.handle();
    tokio::spawn(server);
    let (peer, at) = bind();
    node.groups().add("all", NodeAddr::new("127.0.0.1", at.port())).await.unwrap();
    let ping =
        format!(r#"[{{"from": {{"ip": "127.0.0.1", "port": {}}}, "life": 1, "turn": 0, "kept": true}}]"#, at.port());
    // the connection closes with the response
    assert!(ask(address, put("/local/gossip/ping", &ping)).await.starts_with("HTTP/1.1 200"));
    tokio::task::spawn_blocking(move || peer.accept().unwrap()).await.unwrap();
    node.stop().await;
    handle.stop(false).await;
}

#[tokio::test]
async fn events_are_streamed_under_the_prefix() {
    let (listener, address) = bind();
    let node = Node::builder().mounted(format!("{address}/x")).start().await.unwrap();
    let server = serve(listener, 1, node.mount());
    let (begun, begins) = mpsc::channel();
    let reading = std::thread::spawn(move || {
        use std::io::{BufRead as _, BufReader, Write as _};
        let mut stream = std::net::TcpStream::connect(address).unwrap();
        stream.write_all(get("/x/local/membership/events").as_bytes()).unwrap();
        let lines = BufReader::new(stream).lines().map(Result::unwrap).inspect(|line| {
            // the first comment says that no event from now on is missed
            if line == ":" {
                let _ = begun.send(());
            }
        });
        lines.into_iter().find(|line| line.starts_with("data: "))
    });
    tokio::task::spawn_blocking(move || begins.recv_timeout(crate::support::PATIENCE).unwrap()).await.unwrap();
    node.groups().put("pair", [node.addr().clone()]).await.unwrap();
    let event = tokio::task::spawn_blocking(move || reading.join().unwrap()).await.unwrap().unwrap();
    assert!(event.contains(r#""gid":"pair""#), "{event}");
    node.stop().await;
    server.stop(false).await;
}

#[tokio::test]
async fn a_trace_and_a_request_id_follow_nested_calls_and_malformed_ones_do_not() {
    const TRACE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let told = Service::new("told", |_| ()).async_method("context", |(), scope: Scope, ()| async move {
        let trace = scope.trace().map(|trace| format!("{trace}{}", scope.trace_state().unwrap_or_default()));
        Ok::<_, CallError>((trace, scope.request_id().map(str::to_owned), scope.peer().is_some()))
    });
    let far = Node::builder().port(0).service(told).start().await.unwrap();
    let to = far.addr().clone();
    let relay = Service::new("relay", |_| ()).async_method("context", move |(), scope: Scope, ()| {
        let to = to.clone();
        async move {
            let call = Call::new(Gid::local(), "told", "context", Vec::new());
            scope.node().call_on(&to, call).await.map(chinwag::Answer::into_value)
        }
    });
    let (listener, address) = bind();
    let near = Node::builder().mounted(address.to_string()).service(relay).start().await.unwrap();
    let server = serve(listener, 1, near.mount());
    for (headers, trace) in [
        (format!("traceparent: {TRACE}"), format!("\"{TRACE}\"")),
        (format!("traceparent: {TRACE}\r\ntracestate: a=1, b=2\r\ntracestate: c=3"), format!("\"{TRACE}a=1,b=2,c=3\"")),
        (format!("traceparent: {TRACE}\r\ntraceparent: {TRACE}"), "null".to_owned()),
        (format!("traceparent: {}", TRACE.to_uppercase()), "null".to_owned()),
    ] {
        let request =
            format!("PUT /relay/context HTTP/1.1\r\nHost: localhost\r\nChinwag-Request: r-7\r\n{headers}\r\n\r\n");
        let answer = ask(address, request).await;
        assert!(answer.ends_with(&format!(r#"[null,[{trace},"r-7",true]]"#)), "{answer}");
    }
    near.stop().await;
    far.stop().await;
    server.stop(false).await;
}

#[tokio::test]
async fn an_application_serves_the_health_of_its_node() {
    async fn healthy(node: web::Data<NodeHandle>) -> HttpResponse {
        if node.health().await.alive {
            HttpResponse::Ok().finish()
        } else {
            HttpResponse::ServiceUnavailable().finish()
        }
    }
    async fn ready(node: web::Data<NodeHandle>) -> HttpResponse {
        if node.health().await.is_ready() { HttpResponse::Ok() } else { HttpResponse::ServiceUnavailable() }.finish()
    }
    let (listener, address) = bind();
    let pending = Node::builder().mounted(address.to_string()).start_on_worker().await.unwrap();
    let mount = pending.mount();
    let server = serve(listener, 1, move |config| {
        mount(config);
        config.route("/healthz", web::get().to(healthy)).route("/readyz", web::get().to(ready));
    });
    let node = pending.started().await.unwrap();
    for path in ["/healthz", "/readyz"] {
        assert!(ask(address, get(path)).await.starts_with("HTTP/1.1 200"), "{path}");
    }
    node.handle().refuse_calls();
    assert!(ask(address, get("/healthz")).await.starts_with("HTTP/1.1 200"));
    assert!(ask(address, get("/readyz")).await.starts_with("HTTP/1.1 503"));
    assert_eq!(crate::support::kind(node.status().counts().await), ErrorKind::Stopping);
    node.stop().await;
    server.stop(false).await;
}
