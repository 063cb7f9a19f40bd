//! The lower bound: actix-web without chinwag. A benchmark starts itself again in one of two roles.
//!
//! ```text
//! BENCH --role bare BYTES   an actix-web server of one worker, like a node, that reads the body of each request and
//!                           answers with this many bytes
//! BENCH --role node         a node with the service `echo`
//! BENCH --role worked       the same node with the service `work`, whose calls take 200 us, the time of about ten others
//! BENCH --role signed       the same node with a secret, which encrypts its connections
//! BENCH --role mounted      the same node in an application with one worker, on a thread of its own
//! BENCH --role worker       the same node in the same application, on the worker
//! ```
//!
//! Both print their address, and end when their stdin ends, and so with their parent.

use std::{
    io::Read,
    net::TcpListener,
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};

use actix_web::{App, HttpResponse, HttpServer, web};
use chinwag::{Node, Service};

use super::role::{ROLE, SECRET, announce};

/// Runs the role that the arguments name, if they name one.
pub fn role(arguments: &[String]) -> Option<ExitCode> {
    let [first, role, rest @ ..] = arguments else { return None };
    if first != ROLE {
        return None;
    }
    std::thread::spawn(|| {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        std::process::exit(0);
    });
    match role.as_str() {
        "bare" => bare(rest.first().and_then(|bytes| bytes.parse().ok()).unwrap_or(0)),
        "node" => node(Node::builder()),
        "worked" => node(Node::builder().service(work())),
        "signed" => node(Node::builder().secret(SECRET)),
        "member" => super::work::chinwag::member(rest),
        "sessions" => super::work::sessions::host(rest[0].parse().expect("a number")),
        "hub" => super::work::sessions::hub(rest[0].parse().expect("a number")),
        "host of keys" => super::work::keys::host(&rest[0], &rest[1]),
        "sender to keys" => super::work::keys::sender(rest[0].parse().expect("a number")),
        "answerer" => super::work::floor::answerer(),
        "relay" => super::work::floor::relay(),
        "subscriber" => super::work::nats::subscriber(rest),
        "decoder" => super::work::nats::decoder(rest),
        "mounted" => application(false),
        "worker" => application(true),
        other => panic!("no role {other}"),
    }
    Some(ExitCode::SUCCESS)
}

fn bare(bytes: usize) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address");
    let answer = web::Bytes::from(vec![b'.'; bytes]);
    let factory = move || {
        let answer = answer.clone();
        let exchange = move |body: web::Bytes| {
            let answer = answer.clone();
            async move {
                drop(body);
                HttpResponse::Ok().content_type("application/json").body(answer)
            }
        };
        App::new().default_service(web::to(exchange))
    };
    actix_web::rt::System::new().block_on(async move {
        let server = HttpServer::new(factory)
            .auto_h2c(false)
            .workers(1)
            .disable_signals()
            .listen(listener)
            .expect("a server")
            .run();
        announce(address);
        server.await.expect("it serves");
    });
}

fn node(builder: chinwag::Builder) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let node = builder.port(0).service(echo()).offer(super::actors::offer()).start().await.expect("a free port");
        announce(node.server().address());
        node.stopped().await;
    });
}

/// An application that has a route of its own and serves a node.
fn application(on_worker: bool) {
    actix_web::rt::System::new().block_on(async move {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address");
        let builder = Node::builder().mounted(address.to_string()).service(echo());
        let configure: Configure = if on_worker {
            Arc::new(builder.start_on_worker().await.expect("a node").mount())
        } else {
            Arc::new(builder.start().await.expect("a node").mount())
        };
        let app = move || App::new().route("/mine", web::get().to(HttpResponse::Ok)).configure(|app| configure(app));
        let server =
            HttpServer::new(app).auto_h2c(false).workers(1).disable_signals().listen(listener).expect("a server").run();
        announce(address);
        server.await.expect("it serves");
    });
}

type Configure = Arc<dyn Fn(&mut web::ServiceConfig) + Send + Sync>;

/// A service that answers with its argument.
pub fn echo() -> Service<()> {
    Service::new("echo", |_| ()).method("echo", |(), (text,): (String,)| text)
}

/// A service whose calls keep the processor busy for 200 microseconds.
fn work() -> Service<()> {
    Service::new("work", |_| ()).method("step", |(), ()| {
        // by the clock, so that the highest rate changes little when a shared machine gets faster or slower
        let began = Instant::now();
        while began.elapsed() < Duration::from_micros(200) {
            std::hint::spin_loop();
        }
        true
    })
}
