//! One real node among many members: `cargo bench --bench crowd -- [--most N]`, on Linux.
//!
//! The members are made up (`tests/support/crowd.rs`). A process of `chinwag` with default settings joins them, and is watched at rest.
//! A second one then joins through the first. The memory is the peak of resident memory.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![cfg_attr(not(target_os = "linux"), allow(unused_imports))]

#[cfg(target_os = "linux")]
#[path = "../tests/support/crowd.rs"]
mod crowd;
mod support;

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use support::{Cell, Options, Report, count, figure, proc, program};

const COLUMNS: [&str; 8] =
    ["members", "join s", "MiB", "requests/s at rest", "bytes/s", "processor ms/s", "second join s", "its MiB"];

fn main() -> ExitCode {
    support::main("One real node among many members.", |Options { quick, most, .. }| {
        let (mut report, rest) = (Report::new("crowd"), Duration::from_secs(if quick { 4 } else { 32 }));
        let sizes = [100, most.unwrap_or(200_000) as u32];
        let rows = sizes.map(|members| actix_web::rt::System::new().block_on(measure(members, rest)));
        report.table("rows", &COLUMNS, &rows);
        report
    })
}

#[cfg(not(target_os = "linux"))]
async fn measure(_: u32, _: Duration) -> Vec<Cell> {
    panic!("only Linux has all of 127.0.0.0/8 on its loopback device")
}

#[cfg(target_os = "linux")]
async fn measure(members: u32, rest: Duration) -> Vec<Cell> {
    let (crowd, began) = (crowd::Crowd::start(members).await, Instant::now());
    let (first, address) = crowd.join(&crowd.seed(), members + 1).await;
    let joined = began.elapsed();
    tokio::time::sleep(rest / 2).await;
    let (before, cpu) = (crowd.received(), proc::cpu(first.id()));
    tokio::time::sleep(rest).await;
    let (after, cpu, began) = (crowd.received(), proc::cpu(first.id()) - cpu, Instant::now());
    let (second, _) = crowd.join(&address, members + 2).await;
    let row = vec![
        count(members.into()),
        figure(joined.as_secs_f64(), 1),
        figure(proc::peak(first.id()).unwrap(), 0),
        figure((after.0 - before.0) as f64 / rest.as_secs_f64(), 2),
        figure((after.1 - before.1) as f64 / rest.as_secs_f64(), 0),
        figure(cpu.div_duration_f64(rest) * 1e3, 1),
        figure(began.elapsed().as_secs_f64(), 1),
        figure(proc::peak(second.id()).unwrap(), 0),
    ];
    drop((first, second));
    crowd.stop().await;
    row
}
