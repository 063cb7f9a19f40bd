//! Measures what a call of a shipped function costs beside a call of a service in Rust, with the script engine in a process of its own
//! and on a thread.
//!
//! Run it with `cargo bench --bench scripts`.
//!
//! Three nodes of this process take turns, with one call at a time: one has a service in Rust, and two run `x => x + 1`. The node that
//! starts before [`chinwag::init`] is called runs its engine on a thread, and the other one in a process.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use chinwag::{
    Gid, Node, Service, Value,
    protocol::value::{Function, Object},
};
use hdrhistogram::Histogram;
use support::{Options, Report, figure, load::latencies, words};

fn main() -> ExitCode {
    if std::env::var_os("CHINWAG_ENGINE").is_some() {
        // this process is the engine of a node that is measured, and does not return from here
        chinwag::init();
    }
    support::main("A call of a shipped function, beside a call of a service in Rust.", |options| {
        actix_web::rt::System::new().block_on(measure(options))
    })
}

async fn measure(options: Options) -> Report {
    let native = Service::new("script", |_| ()).method("call", |(), (x,): (u32,)| x + 1);
    let native = Node::builder().port(0).service(native).start().await.expect("a free port");
    let thread = scripted().await;
    chinwag::init();
    let process = scripted().await;

    let nodes =
        [("a service in Rust", &native), ("a function, on a thread", &thread), ("a function, in a process", &process)];
    let mut figures = nodes.map(|_| latencies());
    let rounds = if options.quick { 3 } else { 15 };
    for _ in 0..rounds {
        for ((_, node), figures) in nodes.iter().zip(&mut figures) {
            round(node, figures).await;
        }
    }
    let mut report = Report::new("scripts");
    let microseconds = |latencies: &Histogram<u64>, share| figure(latencies.value_at_quantile(share) as f64 / 1e3, 1);
    let rows: Vec<_> = nodes
        .iter()
        .zip(&figures)
        .map(|((what, _), all)| {
            vec![words(*what), microseconds(all, 0.5), microseconds(all, 0.9), microseconds(all, 0.99)]
        })
        .collect();
    report.table("calls", &["called", "p50 us", "p90 us", "p99 us"], &rows);
    for node in [native, thread, process] {
        node.stop().await;
    }
    report
}

/// A node that runs a shipped function.
async fn scripted() -> Node {
    let node = Node::builder().port(0).start().await.expect("a free port");
    let service = Object::from_iter([("call", Value::Function(Function::new("x => x + 1")))]);
    node.routes().put(Value::Object(service), "script").await.expect("it is put");
    node
}

/// Makes one call after another for a while. Those of the first fifth are not counted, so that caches are warm.
async fn round(node: &Node, latencies: &mut Histogram<u64>) {
    const TIME: Duration = Duration::from_millis(400);
    let began = Instant::now();
    while began.elapsed() < TIME {
        let at = Instant::now();
        let answer = node.call(Gid::local(), "script", "call", vec![Value::from(1)]).await.expect("an answer");
        assert_eq!(answer.into_value(), Value::from(2));
        if began.elapsed() > TIME / 5 {
            latencies.record(at.elapsed().as_nanos() as u64).expect("within the bounds");
        }
    }
}
