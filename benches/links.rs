//! An application's everyday work over links, beside Erlang and NATS: `cargo bench --bench links`. `support/work/` has the method.
//!
//! The headline benchmark has the first table, too. This one adds the same work with a secret and with TLS, a minute of gossip, and
//! rumors beside suspended members.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

use std::{process::ExitCode, time::Duration};

use support::{
    Arguments, Common, OwnOptions, Report, figure, words,
    work::{self, Protection, Row, chinwag},
};

/// Which rows to measure.
#[derive(Default)]
struct Only(Option<String>);

impl OwnOptions for Only {
    const USAGE: &'static str = "[--only PART-OF-A-ROW|topics|latency|protected[:PART-OF-A-ROW]|minute|suspended]";

    fn take(&mut self, option: &str, arguments: &mut Arguments<'_>) -> Result<bool, String> {
        if option == "--only" {
            *self = Only(Some(arguments.next().ok_or("--only takes a part of a row's name")?.to_owned()));
        }
        Ok(option == "--only")
    }
}

fn main() -> ExitCode {
    support::main_with("Everyday work over links.", |Common { quick, .. }, Only(only)| {
        actix_web::rt::System::new().block_on(async {
            let mut report = Report::new("links");
            let minute = Duration::from_secs(if quick { 6 } else { 60 });
            match only.as_deref() {
                Some("topics") => work::sharing::compare(&mut report, quick).await,
                Some("latency") => work::sharing::latency(&mut report, quick).await,
                Some("minute") => sustained(&mut report, minute).await,
                Some("suspended") => suspended(&mut report, quick).await,
                Some(part) => match part.strip_prefix("protected") {
                    Some(part) => protected(&mut report, &rows_with(part.trim_start_matches(':')), quick).await,
                    None => work::compare(&mut report, &rows_with(part), quick).await,
                },
                None => {
                    work::compare(&mut report, &work::ROWS, quick).await;
                    protected(&mut report, &work::ROWS, quick).await;
                    sustained(&mut report, minute).await;
                    suspended(&mut report, quick).await;
                }
            }
            report
        })
    })
}

fn rows_with(part: &str) -> Vec<Row> {
    work::ROWS.into_iter().filter(|row| row.to_string().contains(part)).collect()
}

/// Measures each row without protection, and gives the figures with it as multiples of that one.
async fn protected(report: &mut Report, measured: &[Row], quick: bool) {
    let mut rows = Vec::new();
    for &row in measured {
        let mut sides = [Protection::None, Protection::Secret, Protection::Tls].map(|side| (side, Vec::new()));
        for _ in 0..work::turns(quick) {
            for (protection, figures) in &mut sides {
                eprintln!("{protection:?}: {row}");
                figures.push(chinwag::measure(row, *protection, quick).await.0);
            }
        }
        let [plain, secret, tls] = sides.map(|(_, figures)| support::median(&figures));
        rows.push(vec![words(row.to_string()), figure(secret / plain, 2), figure(tls / plain, 2)]);
    }
    report.table("protected", &["work, by the figure without protection", "with a secret", "with TLS"], &rows);
}

/// Gossips to 20 processes at the highest rate.
async fn sustained(report: &mut Report, time: Duration) {
    let cluster = chinwag::Cluster::start(20, Protection::None).await;
    let mut rows = Vec::new();
    for third in 1..=3 {
        // this fails if a member misses a message or gets one out of order
        let (rate, copies) = cluster.stream(time / 3, chinwag::Sending::GOSSIP).await;
        rows.push(vec![
            figure((time * third / 3).as_secs_f64(), 0),
            figure(rate, 0),
            figure(copies, 2),
            figure(cluster.largest_memory(), 1),
        ]);
    }
    report.table(
        "sustained",
        &["seconds of gossip to 20", "messages/s", "payloads per member", "largest member, MiB"],
        &rows,
    );
}

/// Times single rumors to 100 processes, of which none, one or three have just been suspended.
async fn suspended(report: &mut Report, quick: bool) {
    const COUNTS: [usize; 3] = [0, 1, 3];
    let cluster = chinwag::Cluster::start(if quick { 10 } else { 100 }, Protection::None).await;
    let times = cluster.beside_suspended(COUNTS, if quick { 2 } else { 40 }).await;
    cluster.stop().await;
    let healthy = support::median(&times[0]);
    let row = |(count, mut times): (usize, Vec<f64>)| {
        times.sort_by(f64::total_cmp);
        let (median, most) = (support::median(&times), times[(times.len() * 9).div_ceil(10) - 1]);
        vec![
            figure(count as f64, 0),
            figure(median, 0),
            figure(most, 0),
            figure(median / healthy, 1),
            figure(most / healthy, 1),
        ]
    };
    let heads =
        ["suspended", "median ms", "90th percentile ms", "median, by the healthy one", "90th percentile, by it"];
    report.table("suspended", &heads, &Vec::from_iter(COUNTS.into_iter().zip(times).map(row)));
}
