//! The values of `--protocol` and `--sweep`.

use std::{fmt, time::Duration};

use chinwag::protocol::fanout::Fanout;
use chinwag_simulation::{
    SimulationError, Tracing,
    protocols::{Direct, Flood, Mongering, Plumtree, Push, PushInRounds, PushPull},
    spread::{Run, Spread},
};
use clap::ValueEnum;

use super::units;
use crate::options::values;

/// The most values of a sweep.
const MAX_VALUES: usize = 1_000;

/// A protocol that the simulator runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Protocol {
    Chinwag,
    Epidemic,
    NoZones,
    Push,
    PushRounds,
    PushPull,
    Mongering,
    Plumtree,
    Flood,
    Direct,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

impl Protocol {
    pub(super) fn run(self, spread: &Spread, run: u64) -> Result<Run, SimulationError> {
        match self {
            Protocol::Chinwag => spread.run(run, Tracing::Off),
            Protocol::Epidemic => {
                let mut spread = spread.clone();
                spread.epidemic = true;
                spread.run(run, Tracing::Off)
            }
            Protocol::NoZones => {
                let mut spread = spread.clone();
                if let Some(zones) = &mut spread.zones {
                    zones.stated = Some(0);
                }
                spread.run(run, Tracing::Off)
            }
            Protocol::Push => spread.run_protocol(&Push, run),
            Protocol::PushPull => spread.run_protocol(&PushPull, run),
            Protocol::PushRounds => spread.run_protocol(&PushInRounds, run),
            Protocol::Mongering => spread.run_protocol(&Mongering::default(), run),
            Protocol::Plumtree => spread.run_protocol(&Plumtree::default(), run),
            Protocol::Flood => spread.run_protocol(&Flood, run),
            Protocol::Direct => spread.run_protocol(&Direct::default(), run),
        }
    }
}

/// The setting that a sweep varies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    Fanout,
    Loss,
    Silent,
    Nodes,
    PayloadBytes,
    /// In bytes a second.
    Bandwidth,
    /// In milliseconds, or infinite for an origin that never dies.
    OriginDies,
}

impl Setting {
    const ALL: [Setting; 7] = [
        Setting::Fanout,
        Setting::Loss,
        Setting::Silent,
        Setting::Nodes,
        Setting::PayloadBytes,
        Setting::Bandwidth,
        Setting::OriginDies,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Setting::Fanout => "fanout",
            Setting::Loss => "loss",
            Setting::Silent => "silent",
            Setting::Nodes => "nodes",
            Setting::PayloadBytes => "payload-bytes",
            Setting::Bandwidth => "bandwidth",
            Setting::OriginDies => "origin-dies",
        }
    }

    /// Returns a value with its unit.
    pub(super) fn show(self, value: f64) -> String {
        match self {
            Setting::Fanout | Setting::Nodes => units::plain(value),
            Setting::Loss | Setting::Silent => units::percent(value),
            Setting::PayloadBytes => units::bytes(value),
            Setting::Bandwidth => units::bits_per_second(value),
            Setting::OriginDies if value.is_infinite() => "never".to_owned(),
            Setting::OriginDies => format!("{} ms", units::plain(value)),
        }
    }

    /// Returns the setting with a value, for the title or the key of a plot.
    pub(super) fn describe(self, value: f64) -> String {
        let shown = self.show(value);
        match self {
            Setting::Fanout => format!("fan-out {shown}"),
            Setting::Loss => format!("loss {shown}"),
            Setting::Silent => format!("{shown} silent"),
            Setting::Nodes => format!("{shown} nodes"),
            Setting::PayloadBytes => format!("payload {shown}"),
            Setting::Bandwidth => format!("{shown} for each node"),
            Setting::OriginDies if value.is_infinite() => "origin lives".to_owned(),
            Setting::OriginDies => format!("origin dies after {shown}"),
        }
    }

    fn read(self, text: &str) -> Result<f64, String> {
        match self {
            Setting::Loss | Setting::Silent => values::share(text),
            Setting::PayloadBytes => values::size(text).map(|bytes| bytes as f64),
            Setting::Bandwidth => units::bandwidth(text).map(|bytes| bytes as f64),
            Setting::OriginDies => Ok(units::lifetime(text)?.0.map_or(f64::INFINITY, |time| time.as_millis() as f64)),
            Setting::Fanout | Setting::Nodes => text
                .trim()
                .parse::<u32>()
                .map(f64::from)
                .map_err(|_| format!("a sweep of {} takes whole numbers, and not {text:?}", self.name())),
        }
    }

    /// Returns the value that follows in a range without a step.
    fn after(self, value: f64) -> f64 {
        match self {
            Setting::Fanout => value + 1.0,
            Setting::Loss | Setting::Silent => value + 0.05,
            Setting::Nodes | Setting::PayloadBytes | Setting::Bandwidth | Setting::OriginDies => (value * 2.0).max(1.0),
        }
    }

    pub(super) fn set(self, spread: &mut Spread, value: f64) -> Result<(), SimulationError> {
        match self {
            Setting::Fanout => {
                let fanout = value.to_string().parse::<Fanout>();
                spread.fanout = fanout.map_err(|why| SimulationError::Argument(why.to_string()))?;
            }
            Setting::Loss => spread.loss = value,
            Setting::Silent => spread.silent = value,
            Setting::Nodes => spread.nodes = value as usize,
            Setting::PayloadBytes => spread.payload_bytes = value as usize,
            Setting::Bandwidth => spread.bandwidth = Some(value as u64),
            Setting::OriginDies => spread.origin_dies = value.is_finite().then(|| Duration::from_millis(value as u64)),
        }
        Ok(())
    }
}

/// A setting and its values, in ascending order.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Sweep(pub(super) Setting, pub(super) Vec<f64>);

/// Parses `NAME=FIRST..LAST`, `NAME=FIRST..LAST:STEP` and `NAME=A,B,C`. A range includes its last value.
pub(super) fn parse(text: &str) -> Result<Sweep, String> {
    let expected = "expected fanout, loss, silent, nodes, payload-bytes, bandwidth or origin-dies, and values, as in fanout=1..10 or loss=0,10%,30%";
    let (name, list) = text.split_once('=').ok_or(expected)?;
    let name = name.trim().to_lowercase().replace('_', "-").replace("fan-out", "fanout");
    let setting = Setting::ALL.into_iter().find(|setting| setting.name() == name).ok_or(expected)?;
    let mut all = Vec::new();
    for item in list.split(',') {
        let (range, step) = item.split_once(':').map_or((item, None), |(range, step)| (range, Some(step)));
        if let Some(last) = step
            && !range.contains("..")
        {
            return Err(format!(
                "a range has two dots, as in {}..{}; a colon begins its step",
                range.trim(),
                last.trim()
            ));
        }
        let (first, last) = range.split_once("..").unwrap_or((range, range));
        let mut value = setting.read(first)?;
        let last = setting.read(last.trim_start_matches('='))?;
        let step = step.map(|step| setting.read(step)).transpose()?;
        if value > last {
            return Err(format!("{item:?} ends before it begins"));
        }
        if value < last && last.is_infinite() {
            return Err("a range ends at a time; add never after a comma, as in 10ms..80ms,never".to_owned());
        }
        while value < last {
            all.push(value);
            if all.len() > MAX_VALUES {
                return Err(format!("a sweep has at most {MAX_VALUES} values; give a larger step, as in 10..100:10"));
            }
            let next = match step {
                Some(step) => value + step,
                None => setting.after(value),
            };
            // sums of decimal fractions are not exact
            value = (next * 1e9).round() / 1e9;
        }
        all.push(last);
    }
    all.sort_by(f64::total_cmp);
    all.dedup();
    Ok(Sweep(setting, all))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sweeps_are_read_as_people_write_them_or_refused_with_the_cause() {
        for (text, values) in [
            ("fanout=1..3", &[1.0, 2.0, 3.0][..]),
            ("Fan-out = 1..=2, 8", &[1.0, 2.0, 8.0]),
            ("loss=0..30%:10%", &[0.0, 0.1, 0.2, 0.3]),
            ("nodes=10..100", &[10.0, 20.0, 40.0, 80.0, 100.0]),
            ("payload_bytes=1KiB,100", &[100.0, 1_024.0]),
            ("bandwidth=8Mbit..4MB", &[1e6, 2e6, 4e6]),
            ("origin-dies=never,0..1s:500ms", &[0.0, 500.0, 1_000.0, f64::INFINITY]),
        ] {
            assert_eq!(parse(text).unwrap().1, values, "{text}");
        }
        for (text, cause) in [
            ("size=1", "expected fanout"),
            ("nodes=9..1", "ends before"),
            ("fanout=1..2:0", "at most"),
            ("fanout=log", "whole"),
            ("fanout=1:5", "as in 1..5"),
            ("origin-dies=1..never", "after a comma"),
        ] {
            assert!(parse(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
