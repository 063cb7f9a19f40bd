//! Figures as tables for people.

use chinwag_simulation::{checks::Violation, run::Outcome, spread::Report, swarm};
use comfy_table::{CellAlignment, ContentArrangement, Table, presets::UTF8_BORDERS_ONLY};

use super::units;
use crate::output::listing::width;

pub(super) fn two_columns(rows: Vec<(String, String)>, width: Option<u16>) -> String {
    let mut table = Table::new();
    table.load_style(UTF8_BORDERS_ONLY);
    // cells wrap within their columns, because a terminal that wraps lines breaks the table
    if let Some(width) = width {
        table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width);
    }
    for (name, value) in rows {
        table.add_row([name, value]);
    }
    if let Some(column) = table.column_mut(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table.to_string()
}

pub(super) fn report(report: &Report) -> String {
    let optional = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |value| format!("{value:.2}"));
    let mut rows = vec![
        ("nodes".to_owned(), report.nodes.to_string()),
        (format!("runs (seeds from {})", report.seed), report.runs.to_string()),
        ("overlay, fan-out".to_owned(), format!("{}, {}", report.overlay, report.fanout)),
        ("latency, loss".to_owned(), format!("{}, {}%", report.latency, (report.loss * 10_000.0).round() / 100.0)),
        ("payload".to_owned(), format!("{} bytes", report.payload_bytes)),
    ];
    if let Some(bandwidth) = report.bandwidth {
        rows.push(("bandwidth of each node".to_owned(), units::bits_per_second(bandwidth as f64)));
    }
    if let Some(time) = report.origin_dies_ms {
        rows.push(("the origin dies after".to_owned(), format!("{} ms", units::plain(time))));
    }
    rows.extend([
        ("nodes reached".to_owned(), format!("{:.4}%", report.coverage * 100.0)),
        ("incomplete runs".to_owned(), report.incomplete_runs.to_string()),
        ("payloads per node".to_owned(), format!("{:.3}", report.payloads_per_node)),
        ("requests per node".to_owned(), format!("{:.2}", report.requests_per_node)),
        ("requests of the busiest node".to_owned(), format!("{:.1}", report.busiest_requests)),
        ("payload bytes of the busiest node".to_owned(), format!("{:.0}", report.busiest_bytes)),
        ("relative message redundancy".to_owned(), optional(report.rmr)),
        ("last delivery hop".to_owned(), format!("{:.1}", report.ldh)),
    ]);
    if let Some(zones) = report.zones {
        rows.push(("zones, latency between them".to_owned(), zones.to_string()));
        rows.push(("payloads that cross between zones".to_owned(), optional(report.crossings)));
    }
    if let Some(times) = &report.convergence_ms {
        let shown = [times.p50, times.p90, times.p99, times.max].map(|time| format!("{time:.0}")).join(", ");
        rows.push(("ms to all: p50, p90, p99, most".to_owned(), shown));
    }
    if let Some(times) = &report.convergence_latencies {
        let shown = [times.p50, times.p90, times.p99, times.max].map(|time| format!("{:.1}", time)).join(", ");
        rows.push(("latencies to all: p50, p90, p99, most".to_owned(), shown));
    }
    rows.push(("ms to the average node".to_owned(), format!("{:.1}", report.mean_delay_ms)));
    rows.push(("latencies to the average node".to_owned(), format!("{:.1}", report.mean_delay_latencies)));
    rows.push(("ticks to all, mean".to_owned(), optional(report.convergence_ticks)));
    rows.push(("time to simulate all runs".to_owned(), format!("{:.2} s", report.wall_seconds)));
    if let Some(spreading) = report.spreading_seconds {
        rows.push(("time to simulate one rumor".to_owned(), format!("{spreading:.2} s")));
    }
    two_columns(rows, width())
}

/// A number of things, with the noun in singular or plural.
pub(super) fn number(count: impl TryInto<u64>, what: &str) -> String {
    match count.try_into().unwrap_or(u64::MAX) {
        1 => format!("1 {what}"),
        count => format!("{count} {what}s"),
    }
}

fn violations(violations: &[Violation]) -> String {
    violations.iter().map(Violation::to_string).collect::<Vec<_>>().join("\n")
}

/// The result of a scenario in which all checks hold.
pub(super) fn holds(outcome: &Outcome) -> String {
    let mut text = format!(
        "everything holds: {} told, {} made",
        number(outcome.told, "message"),
        number(outcome.checked, "check")
    );
    if outcome.untold > 0 {
        text += &format!(", {} not told because the node was not up", number(outcome.untold, "message"));
    }
    if let Some(crossings) = outcome.crossings {
        text += &format!(", {} between zones", number(crossings, "crossing"));
    }
    if let Some(after) = outcome.healed_after {
        text += &format!(", {:.1} s after the network healed", after.as_secs_f64());
    }
    if !outcome.exemptions.is_empty() {
        text += &format!("\nexemptions that the checks have applied: {}", outcome.exemptions.join(", "));
    }
    if !outcome.delays.is_empty() {
        text += &format!("\ndelays, which are no failures:\n{}", violations(&outcome.delays));
    }
    text
}

pub(super) fn swarm(report: &swarm::Report) -> String {
    let rows = vec![
        (format!("seeds (from {})", report.seed), report.seeds.to_string()),
        ("messages told".to_owned(), report.told.to_string()),
        ("checks".to_owned(), report.checked.to_string()),
        ("seeds that failed".to_owned(), report.failed.to_string()),
        ("wall time".to_owned(), format!("{:.2} s", report.wall_seconds)),
    ];
    let mut text = two_columns(rows, width());
    if !report.exemptions.is_empty() {
        let rows = report.exemptions.iter().map(|(name, seeds)| (name.clone(), seeds.to_string())).collect();
        text += &format!("\nseeds in which the checks have applied an exemption:\n{}", two_columns(rows, width()));
    }
    let kinds = [
        ("seeds with a delay, which is no failure", &report.delays),
        ("seeds that each check has failed", &report.failed_checks),
    ];
    for (title, seeds) in kinds.into_iter().filter(|(_, seeds)| !seeds.is_empty()) {
        let rows = seeds.iter().map(|(check, seeds)| (check.clone(), seeds.len().to_string())).collect();
        text += &format!("\n{title}:\n{}", two_columns(rows, width()));
    }
    if !report.failures.is_empty() {
        let seeds: Vec<String> = report.failures.iter().map(u64::to_string).collect();
        text += &format!("\nfailed: {}", seeds.join(", "));
    }
    for failure in &report.shown {
        text += &format!("\n\nseed {} {}", failure.seed, self::failure(failure));
    }
    text
}

pub(super) fn failure(failure: &swarm::Failure) -> String {
    format!(
        "failed. To replay it:\n  {}\n{}\nshrunk to {} and {} ({}), to be run with --scenario:\n{}",
        failure.replay,
        violations(&failure.violations),
        number(failure.shrunk.total(), "node"),
        number(failure.shrunk.events.len(), "event"),
        number(failure.runs, "run"),
        failure.shrunk.to_json(),
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chinwag_simulation::{kinds::usual, scenario::Scenario};

    use super::*;

    #[test]
    fn a_table_fits_its_width() {
        let row = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let rows = || vec![row("latencies to all: p50, p90, p99, most", "12.0, 13.0, 14.0, 15.0"), row("nodes", "100")];
        let widths = |text: &str| text.lines().map(|line| line.chars().count()).collect::<Vec<_>>();
        let whole = two_columns(rows(), None);
        assert!(widths(&whole)[0] > 60, "{whole}");
        for width in [60, 40, 20] {
            let table = two_columns(rows(), Some(width));
            let first = widths(&table)[0];
            assert!(first <= usize::from(width), "{table}");
            assert!(widths(&table).iter().all(|line| *line == first), "{table}");
            assert_eq!(table.matches("15.0").count(), 1, "{table}");
        }
    }

    #[test]
    fn a_failed_swarm_prints_the_seeds_and_how_to_replay_them() {
        let broken = r#"{"seed": 4, "nodes": 3, "overlay": "line", "latency": "constant:1", "events": [
            {"at": 0, "do": "break", "from": 0, "to": 1}, {"at": 0, "do": "tell", "node": 0}]}"#;
        let broken: Scenario = serde_json::from_str(broken).unwrap();
        let mut unbroken = broken.clone();
        unbroken.events.remove(0);
        let sound = crate::form::sized(unbroken, Scenario::drawn(2));
        let tried = (1..=6).map(|seed| {
            let mut scenario = if seed == 2 { sound.clone() } else { broken.clone() };
            scenario.seed = seed;
            let outcome = swarm::run(&scenario, false).unwrap();
            (scenario, outcome)
        });
        let report = swarm::Report::of(1, &usual(), tried.collect(), Duration::ZERO).unwrap();
        assert_eq!((report.seeds, report.failed, &report.failures[..]), (6, 5, &[1, 3, 4, 5, 6][..]));
        let text = swarm(&report);
        assert!(text.contains("\nfailed: 1, 3, 4, 5, 6\n"), "{text}");
        assert_eq!(text.matches("chinwag simulate --swarm 1 --seed ").count(), 3, "{text}");
        assert!(text.contains("seed 3 failed. To replay it:\n  chinwag simulate --swarm 1 --seed 3\n"), "{text}");
        assert!(text.contains("node 0 has heard \"message 0\" and node 1 has not"), "{text}");
        assert!(text.contains("shrunk to 2 nodes and 2 events"), "{text}");
    }
}
