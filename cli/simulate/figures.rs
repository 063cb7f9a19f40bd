//! What the plot of a comparison shows: figures over the values of a sweep, or else the spread of the rumor over time.

use std::time::Duration;

use chinwag_simulation::{
    Overlay,
    spread::{Run, Spread},
    theory,
};
use clap::ValueEnum;

use super::{
    bands::{Axis, Band, Panel, Panels, Pen, Series},
    cases::{Case, has_zones},
    frame::Line,
    sweep::{Protocol, Setting, Sweep},
    table::number,
    units,
};

/// What one plot over a sweep shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Figure {
    Reached,
    Complete,
    Time,
    Payloads,
    BusiestRequests,
    BusiestBytes,
    Crossings,
}

impl Figure {
    fn axis(self) -> Axis {
        match self {
            Figure::Reached => Axis::percent("nodes reached"),
            Figure::Complete => Axis::percent("runs that reach all nodes"),
            Figure::Time => Axis::logarithmic("time until all have it, in ms"),
            Figure::Payloads => Axis::logarithmic("payloads for each node"),
            Figure::BusiestRequests => Axis::logarithmic("requests of the busiest node"),
            Figure::BusiestBytes => Axis { show: units::bytes, ..Axis::logarithmic("bytes of the busiest node") },
            Figure::Crossings => Axis::linear("payloads between zones"),
        }
    }

    /// Returns the figure of each run that has it, or else one of all runs together.
    fn measure(self, Case { spread, runs, .. }: &Case) -> Vec<f64> {
        let times = runs.iter().filter_map(|run| run.convergence);
        let runs = runs.iter();
        match self {
            Figure::Reached => runs.map(|run| f64::from(run.reached) / spread.living() as f64).collect(),
            Figure::Complete => vec![times.count() as f64 / runs.len().max(1) as f64],
            Figure::Time => times.map(millis).collect(),
            Figure::Payloads => runs.map(|run| run.payloads as f64 / spread.nodes as f64).collect(),
            Figure::BusiestRequests => runs.map(|run| run.busiest_requests as f64).collect(),
            Figure::BusiestBytes => runs.map(|run| run.busiest_bytes as f64).collect(),
            Figure::Crossings => runs.map(|run| run.crossings as f64).collect(),
        }
    }

    /// Returns what the theory of `push` expects, if it says anything of this figure.
    fn theory(self, spread: &Spread) -> Option<f64> {
        match self {
            Figure::Reached => Some(theory::limit(fanout(spread), spread.loss)),
            Figure::Complete => Some(theory::everybody(spread.nodes, fanout(spread), spread.loss)),
            _ => None,
        }
    }
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}

fn fanout(spread: &Spread) -> f64 {
    spread.fanout.count(spread.nodes) as f64
}

/// Returns whether the theory describes a case.
fn has_theory(case: &Case) -> bool {
    let Spread { overlay, zones, silent, bandwidth, origin_dies, .. } = &case.spread;
    let is_plain = zones.is_none() && *silent == 0.0 && bandwidth.is_none() && origin_dies.is_none();
    case.protocol == Protocol::Push && *overlay == Overlay::Clique && is_plain
}

/// Returns the plot of a comparison. Without `chosen` figures, a sweep shows all.
pub(super) fn plot(spread: &Spread, cases: &[Case], sweeps: &[Sweep], chosen: &[Figure]) -> Panels {
    let runs = cases.first().map_or(0, |case| case.runs.len());
    let (title, conditions) = describe(spread, sweeps);
    let details = vec![conditions, format!("lines: the median of {}; bands: 80% of them", number(runs, "run"))];
    let Some(Sweep(setting, _)) = sweeps.first() else {
        let series =
            cases.iter().map(|case| Series { name: with_busiest(case), pen: Pen::of(case.protocol) }).collect();
        return Panels { title, details, series, panels: vec![by_time(cases)] };
    };
    let all = Figure::value_variants().iter().filter(|figure| **figure != Figure::Crossings || has_zones(cases));
    let figures = if chosen.is_empty() { all.copied().collect() } else { chosen.to_vec() };
    let lines = lines_of(cases);
    let panels = figures.into_iter().map(|figure| by_value(&lines, *setting, figure)).collect();
    let series =
        lines.iter().enumerate().map(|(place, line)| series_of(line[0], place, cases, sweeps.get(1))).collect();
    Panels { title, details, series, panels }
}

/// Returns the title, and the further settings that all cases have.
fn describe(spread: &Spread, sweeps: &[Sweep]) -> (String, String) {
    let is_fixed = |setting: Setting| sweeps.iter().all(|Sweep(swept, _)| *swept != setting);
    let fixed =
        |setting: Setting, value: Option<f64>| value.filter(|_| is_fixed(setting)).map(|value| setting.describe(value));
    let title = [
        fixed(Setting::Nodes, Some(spread.nodes as f64)),
        Some(spread.overlay.to_string()),
        is_fixed(Setting::Fanout).then(|| format!("fan-out {}", spread.fanout)),
        fixed(Setting::Loss, Some(spread.loss)),
    ];
    let conditions = [
        Some(format!("latency {} ms", spread.latency)),
        spread.zones.map(|zones| format!("{} ms between {} zones", zones.latency, zones.count)),
        fixed(Setting::PayloadBytes, Some(spread.payload_bytes as f64)),
        fixed(Setting::Bandwidth, spread.bandwidth.map(|bytes| bytes as f64)),
        fixed(Setting::OriginDies, spread.origin_dies.map(millis)),
    ];
    (
        Vec::from_iter(title.into_iter().flatten()).join(", "),
        Vec::from_iter(conditions.into_iter().flatten()).join(", "),
    )
}

fn with_busiest(case: &Case) -> String {
    let report = case.report();
    let bytes = units::bytes(report.busiest_bytes);
    format!("{} (busiest node: {:.0} requests, {bytes})", case.protocol, report.busiest_requests)
}

/// Groups the cases that differ only in the value of the first sweep.
fn lines_of(cases: &[Case]) -> Vec<Vec<&Case>> {
    let mut lines: Vec<Vec<&Case>> = Vec::new();
    for case in cases {
        match lines.iter_mut().find(|line| line[0].protocol == case.protocol && line[0].values[1..] == case.values[1..])
        {
            Some(line) => line.push(case),
            None => lines.push(vec![case]),
        }
    }
    // an origin that lives is the usual case, and comes first
    lines.sort_by_key(|line| line[0].values.get(1).is_some_and(|value| value.is_finite()));
    lines
}

/// Names a line. A colour stands for a protocol if there are several, and else for a value of the second sweep.
fn series_of(case: &Case, place: usize, cases: &[Case], second: Option<&Sweep>) -> Series {
    let (Some(Sweep(setting, _)), Some(value)) = (second, case.values.get(1)) else {
        return Series { name: case.protocol.to_string(), pen: Pen::of(case.protocol) };
    };
    let protocols = cases.iter().take_while(|other| other.values == cases[0].values).count();
    let pen = if protocols > 1 { Pen::of(case.protocol).dashed(place / protocols) } else { Pen::numbered(place) };
    Series { name: format!("{}, {}", case.protocol, setting.describe(*value)), pen }
}

/// Returns the plot of a figure over the values of the first sweep. An origin that never dies has no place on that axis.
fn by_value(lines: &[Vec<&Case>], setting: Setting, figure: Figure) -> Panel {
    // the ticks of a bandwidth are round numbers of bits
    let factor = if setting == Setting::Bandwidth { 8.0 } else { 1.0 };
    let mut bands = Vec::new();
    let mut theories = Vec::new();
    for line in lines {
        let cases = line.iter().filter(|case| case.values[0].is_finite());
        bands.push(Band::of(cases.clone().map(|case| (factor * case.values[0], figure.measure(case)))));
        let expected = cases.filter(|case| has_theory(case));
        theories
            .push(Line::from_iter(expected.filter_map(|case| Some((case.values[0], figure.theory(&case.spread)?)))));
    }
    // a single point makes no line
    theories.retain(|line| line.len() > 1);
    let x = match setting {
        Setting::Fanout => Axis::linear("fan-out"),
        Setting::Loss => Axis { show: units::percent, ..Axis::linear("messages lost") },
        Setting::Silent => Axis { show: units::percent, ..Axis::linear("silent nodes") },
        Setting::Nodes => Axis::logarithmic("nodes"),
        Setting::PayloadBytes => Axis { show: units::bytes, ..Axis::logarithmic("size of the payload") },
        Setting::Bandwidth => Axis { show: units::bit_rate, ..Axis::logarithmic("bandwidth of each node") },
        Setting::OriginDies => Axis::logarithmic("time until the origin dies, in ms"),
    };
    Panel { x, y: figure.axis(), bands, theories }
}

/// Returns the plot of coverage over time, until nine in ten runs of every protocol have ended.
fn by_time(cases: &[Case]) -> Panel {
    let latency = cases.first().map_or(1.0, |case| case.spread.mean_latency());
    let last = |run: &Run| run.curve.last().map_or(0.0, |(at, _)| millis(*at) / latency);
    let ends = cases.iter().map(|case| Band::of([(0.0, case.runs.iter().map(last).collect())]).highest());
    let end = ends.fold(1.0, f64::max).ceil() + 1.0;
    let has_bandwidth = cases.iter().any(|case| case.spread.bandwidth.is_some());
    // repair takes hundreds of latencies, and the first waves a few
    let is_logarithmic = end > 60.0 && !has_bandwidth;
    let latencies: Vec<f64> = if is_logarithmic {
        (0..=200).map(|step| end.powf(f64::from(step) / 200.0)).collect()
    } else if has_zones(cases) || has_bandwidth {
        // a hop within a zone, or a copy on a line, can take a small part of a latency
        (0..=200).map(|step| end * f64::from(step) / 200.0).collect()
    } else {
        (0..=end as u32).map(f64::from).collect()
    };
    let times = Vec::from_iter(latencies.into_iter().map(|count| count * latency));
    let band = |Case { spread, runs, .. }: &Case| {
        let shares =
            |time: f64| runs.iter().map(|run| f64::from(reached_by(run, time)) / spread.nodes as f64).collect();
        Band::of(times.iter().map(|time| (*time, shares(*time))))
    };
    let theory = |Case { spread, .. }: &Case| {
        let steps = (0..).map(f64::from).zip(theory::epidemic(spread.nodes, fanout(spread), spread.loss));
        let shown = steps.filter(|(step, _)| (f64::from(is_logarithmic)..=end).contains(step));
        shown.map(|(step, share)| (step * latency, share)).collect()
    };
    Panel {
        x: Axis { may_be_logarithmic: is_logarithmic, ..Axis::linear("time since the send, in ms") },
        y: Figure::Reached.axis(),
        bands: cases.iter().map(band).collect(),
        theories: cases.iter().filter(|case| has_theory(case)).map(theory).collect(),
    }
}

/// Returns how many nodes had the rumor so many milliseconds after the send.
fn reached_by(run: &Run, time: f64) -> u32 {
    let until = Duration::from_secs_f64(time / 1_000.0) + Duration::from_micros(1);
    run.curve.iter().take_while(|(at, _)| *at <= until).last().map_or(0, |(_, reached)| *reached)
}
