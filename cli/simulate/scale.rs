//! An axis with round ticks, of which the first and the last enclose all values. A logarithmic one shows zero, too, in a place of its own
//! below all other values.

use std::ops::Range;

use plotters::coord::ranged1d::{KeyPointHint, NoDefaultFormatting, Ranged, ValueFormatter};

/// The share of an axis that stays free at each end.
const MARGIN: f64 = 0.04;

/// The most ticks whose texts fit side by side on a small plot. An axis over more powers of ten has one for each.
const MAX_TICKS: usize = 7;

pub(super) struct Scale {
    /// At least two, in ascending order.
    ticks: Vec<f64>,
    is_logarithmic: bool,
}

/// Iterates over these digits times the powers of ten, in ascending order.
fn round_numbers(digits: &'static [u8]) -> impl Iterator<Item = f64> + Clone {
    (-9..=20).flat_map(move |power| digits.iter().filter_map(move |digit| format!("{digit}e{power}").parse().ok()))
}

/// Returns the multiples of 1, 2 or 5 times a power of ten that enclose a range.
fn linear_ticks(values: Range<f64>) -> Vec<f64> {
    // a quotient such as 0.3 / 0.1 is not exact
    let steps = |step: f64| (values.start / step + 1e-9).floor() as u64..=(values.end / step - 1e-9).ceil() as u64;
    let fits = |step: &f64| (values.end - values.start) / step < MAX_TICKS as f64 && steps(*step).count() <= MAX_TICKS;
    let step = round_numbers(&[1, 2, 5]).find(fits).unwrap_or(values.end);
    steps(step).map(|count| (count as f64 * step * 1e9).round() / 1e9).collect()
}

/// Returns the round numbers that enclose a range above zero.
fn logarithmic_ticks(values: Range<f64>) -> Vec<f64> {
    let enclosing = |digits| {
        let first = round_numbers(digits).take_while(|tick| *tick <= values.start).last().unwrap_or(values.start);
        let last = round_numbers(digits).find(|tick| *tick >= values.end).unwrap_or(values.end);
        Vec::from_iter(round_numbers(digits).filter(|tick| (first..=last).contains(tick)))
    };
    let finer = [enclosing(&[1, 2, 5]), enclosing(&[1, 3])].into_iter().find(|ticks| ticks.len() <= MAX_TICKS);
    finer.unwrap_or_else(|| enclosing(&[1]))
}

impl Scale {
    /// Returns an axis for these values, of which none is negative. It is linear if they differ too little for logarithms.
    pub(super) fn new(values: impl Iterator<Item = f64> + Clone, may_be_logarithmic: bool) -> Scale {
        let low = values.clone().fold(f64::MAX, f64::min);
        let high = values.clone().fold(0.0, f64::max);
        let least = values.filter(|value| *value > 0.0).fold(f64::MAX, f64::min);
        let is_logarithmic = may_be_logarithmic && high >= 10.0 * least;
        let ticks = if is_logarithmic {
            (low == 0.0).then_some(0.0).into_iter().chain(logarithmic_ticks(least..high)).collect()
        } else if high - low > 1e-6 * high {
            linear_ticks(low..high)
        } else {
            linear_ticks(0.0..if high > 0.0 { high } else { 1.0 })
        };
        Scale { ticks, is_logarithmic }
    }

    fn place(&self, value: f64) -> f64 {
        if !self.is_logarithmic {
            return value;
        }
        if value > 0.0 {
            return value.log10();
        }
        let least = self.ticks.get(1).copied().unwrap_or(1.0);
        least.log10() - (self.range().end / least).log10() / 5.0
    }

    /// Returns where a value is on the axis, from 0 to 1.
    fn share(&self, value: f64) -> f64 {
        let start = self.place(self.range().start);
        let end = self.place(self.range().end);
        MARGIN + (1.0 - 2.0 * MARGIN) * (self.place(value) - start) / (end - start)
    }
}

impl Ranged for Scale {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (first, last): (i32, i32)) -> i32 {
        first + (f64::from(last - first) * self.share(*value)).round() as i32
    }

    fn key_points<H: KeyPointHint>(&self, hint: H) -> Vec<f64> {
        if hint.weight().allow_light_points() { Vec::new() } else { self.ticks.clone() }
    }

    fn range(&self) -> Range<f64> {
        self.ticks.first().copied().unwrap_or(0.0)..self.ticks.last().copied().unwrap_or(1.0)
    }
}

impl ValueFormatter<f64> for Scale {
    fn format(value: &f64) -> String {
        value.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round_and_enclose_the_values_and_zero_has_a_place_of_its_own() {
        for (values, is_logarithmic, ticks) in [
            (&[10.0, 500.0][..], true, &[10.0, 20.0, 50.0, 100.0, 200.0, 500.0][..]),
            (&[0.0, 1.0, 1e4], true, &[0.0, 1.0, 10.0, 100.0, 1e3, 1e4]),
            (&[3.0, 7.0], true, &[3.0, 4.0, 5.0, 6.0, 7.0]),
            (&[0.0, 0.4], false, &[0.0, 0.1, 0.2, 0.3, 0.4]),
            (&[100.0], false, &[0.0, 20.0, 40.0, 60.0, 80.0, 100.0]),
            (&[3.0, 780.0], true, &[3.0, 10.0, 30.0, 100.0, 300.0, 1e3]),
            (&[1.0, 19.0], false, &[0.0, 5.0, 10.0, 15.0, 20.0]),
            (&[], true, &[0.0, 0.2, 0.4, 0.6, 0.8, 1.0]),
        ] {
            assert_eq!(Scale::new(values.iter().copied(), is_logarithmic).ticks, ticks, "{values:?}");
        }
    }
}
