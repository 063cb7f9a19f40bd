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

/// How often the sides take turns in a row of two processes. Its runs are short, and they differ most.
const TURNS_OF_A_PAIR: usize = 9;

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

/// One run of a row.
struct Run {
    figure: f64,
    /// The processor time of all its processes, in ticks of the system's clock.
    ticks: Option<f64>,
}

impl Run {
    async fn measure(row: Row, protection: Protection, quick: bool) -> Run {
        let before = used_ticks();
        let (figure, _) = chinwag::measure(row, protection, quick).await;
        eprintln!("{protection:?}: {row}: {figure:.*}", row.decimals());
        Run { figure, ticks: used_ticks().zip(before).map(|(after, before)| after - before) }
    }

    /// Returns the processor time for each message as a multiple of that in another run, if both have sent for the same time.
    fn cost_by(&self, other: &Run) -> Option<f64> {
        Some((self.ticks? / self.figure) / (other.ticks? / other.figure))
    }
}

/// Returns the processor time of this process and of its children that have ended (`proc_pid_stat(5)`).
fn used_ticks() -> Option<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let (_, after_name) = stat.rsplit_once(") ")?;
    after_name.split(' ').skip(11).take(4).map(|ticks| ticks.parse::<f64>().ok()).sum()
}

/// Measures each row with and without protection in turns. Each run is compared with the one without protection in its own turn, because
/// the speed of a machine drifts by more than protection costs.
async fn protected(report: &mut Report, measured: &[Row], quick: bool) {
    const SIDES: [Protection; 3] = [Protection::None, Protection::Secret, Protection::Tls];
    let mut rows = Vec::new();
    for &row in measured {
        let is_pair = matches!(row, Row::Requests(..) | Row::Tell);
        let turns = if is_pair && !quick { TURNS_OF_A_PAIR } else { work::turns(quick) };
        let mut sides = SIDES.map(|side| (side, Vec::new()));
        for turn in 0..turns {
            // each side is the first equally often
            for place in 0..SIDES.len() {
                let (protection, runs) = &mut sides[(turn + place) % SIDES.len()];
                runs.push(Run::measure(row, *protection, quick).await);
            }
        }
        let [(_, plain), with_protection @ ..] = sides;
        for (protection, runs) in with_protection {
            let ratios = Vec::from_iter(runs.iter().zip(&plain).map(|(run, plain)| run.figure / plain.figure));
            let costs: Option<Vec<f64>> = runs.iter().zip(&plain).map(|(run, plain)| run.cost_by(plain)).collect();
            let mut cells =
                vec![words(row.to_string()), words(if protection == Protection::Tls { "TLS" } else { "a secret" })];
            cells.extend([0.5, 0.0, 1.0].map(|share| figure(support::quantile(&ratios, share), 2)));
            cells.push(match costs {
                Some(costs) if is_pair => figure(support::median(&costs), 2),
                _ => support::none(),
            });
            rows.push(cells);
        }
    }
    let heads =
        ["work, by the figure without protection", "with", "median", "lowest", "highest", "processor time for each"];
    report.table("protected", &heads, &rows);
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
