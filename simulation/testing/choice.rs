//! [`Choice`]: the seeds of a test, or what the environment puts in their place.

#![expect(clippy::single_range_in_vec_init, reason = "the seeds are a list of ranges")]

use std::{
    env, fs,
    ops::{Range, RangeInclusive},
};

use crate::{SimulationError, scenario::Scenario};

pub(super) const SEEDS: &str = "CHINWAG_SEEDS";
pub(super) const SCENARIO: &str = "CHINWAG_SCENARIO";

pub(super) struct Choice {
    /// There is at least one seed.
    seeds: Vec<RangeInclusive<u64>>,
    /// The number of seeds.
    pub count: u64,
    /// The scenario that runs in place of a drawn one.
    pub saved: Option<Scenario>,
    /// Whether fewer seeds run than the test has.
    pub is_partial: bool,
}

impl Choice {
    pub(super) fn of_environment(own: Range<u64>) -> Result<Choice, SimulationError> {
        let variable = |name| env::var_os(name).filter(|value| !value.to_string_lossy().trim().is_empty());
        let wrong = |name, why| SimulationError::Argument(format!("{name}: {why}"));
        if let Some(path) = variable(SCENARIO) {
            let unreadable = |why: String| wrong(SCENARIO, format!("cannot read {}: {why}", path.display()));
            let bytes = fs::read(&path).map_err(|why| unreadable(why.to_string()))?;
            let (json, encoding, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
            if is_malformed {
                return Err(unreadable(format!("it is not text in {}", encoding.name())));
            }
            let saved: Scenario = serde_json::from_str(&json).map_err(|why| unreadable(why.to_string()))?;
            return Ok(Choice { seeds: vec![saved.seed..=saved.seed], count: 1, saved: Some(saved), is_partial: true });
        }
        let seeds = match variable(SEEDS) {
            Some(text) => parse(&text.to_string_lossy()).map_err(|why| wrong(SEEDS, why))?,
            None if own.is_empty() => return Err(SimulationError::Argument(format!("the range {own:?} has no seed"))),
            None => vec![own.start..=own.end - 1],
        };
        let count = seeds
            .iter()
            .fold(0, |count: u64, seeds| count.saturating_add(seeds.end() - seeds.start()).saturating_add(1));
        Ok(Choice { seeds, count, saved: None, is_partial: count < own.end.saturating_sub(own.start) })
    }

    pub(super) fn seeds(&self) -> impl Iterator<Item = u64> + Send {
        self.seeds.iter().cloned().flatten()
    }
}

/// Parses seeds and ranges, with commas between them.
fn parse(text: &str) -> Result<Vec<RangeInclusive<u64>>, String> {
    let number = |text: &str| text.trim().replace('_', "").parse::<u64>().ok();
    let range = |item: &str| match item.split_once("..") {
        None => number(item).map(|seed| seed..=seed),
        Some((first, end)) => {
            let last = match end.strip_prefix('=') {
                Some(last) => number(last)?,
                None => number(end)?.checked_sub(1)?,
            };
            Some(number(first)?..=last)
        }
    };
    let expected =
        |item| format!("{item:?} has no seed; expected a seed such as 17, a range such as 0..1000, or a list of these");
    text.split(',').map(|item| range(item).filter(|seeds| !seeds.is_empty()).ok_or_else(|| expected(item))).collect()
}

#[test]
fn seeds_are_read_as_people_write_them_or_refused() {
    assert_eq!(parse("17"), Ok(vec![17..=17]));
    assert_eq!(parse(" 0..1_000, 5 ..= 7"), Ok(vec![0..=999, 5..=7]));
    for text in ["x", "3..3", "0..0", "-1", "1-5", "5..", "1,,2"] {
        assert!(parse(text).unwrap_err().contains("0..1000"), "{text}");
    }
}
