//! An axis with round ticks. A logarithmic one shows zero, too, in a place of its own below all other values.

use std::ops::Range;

use plotters::coord::ranged1d::{KeyPointHint, NoDefaultFormatting, Ranged, ValueFormatter};

/// The share of an axis that stays free at each end.
const MARGIN: f64 = 0.04;

pub(super) struct Scale {
    /// The least and the greatest value.
    ends: Range<f64>,
    /// The least value above zero, on a logarithmic axis.
    least: Option<f64>,
}

impl Scale {
    /// Returns an axis for these values, of which none is negative. It is linear if they differ too little for logarithms.
    pub(super) fn new(values: impl Iterator<Item = f64> + Clone, may_be_logarithmic: bool) -> Scale {
        let low = values.clone().fold(f64::MAX, f64::min);
        let high = values.clone().fold(0.0, f64::max);
        let least = values.filter(|value| *value > 0.0).fold(f64::MAX, f64::min);
        if may_be_logarithmic && high >= 10.0 * least {
            Scale { ends: low..high, least: Some(least) }
        } else if low < high {
            Scale { ends: low..high, least: None }
        } else {
            Scale { ends: 0.0..if high > 0.0 { high } else { 1.0 }, least: None }
        }
    }

    fn place(&self, value: f64) -> f64 {
        match self.least {
            None => value,
            Some(_) if value > 0.0 => value.log10(),
            Some(least) => least.log10() - (self.ends.end / least).log10() / 5.0,
        }
    }

    /// Returns where a value is on the axis, from 0 to 1.
    fn share(&self, value: f64) -> f64 {
        let start = self.place(self.ends.start);
        let end = self.place(self.ends.end);
        MARGIN + (1.0 - 2.0 * MARGIN) * (self.place(value) - start) / (end - start)
    }

    /// Returns the multiples of 1, 2 or 5 times a power of ten, or on a logarithmic axis these numbers themselves.
    fn ticks(&self, most: usize) -> Vec<f64> {
        let round = |digits: &'static [u8]| {
            (-9..=12).flat_map(move |power| {
                digits.iter().filter_map(move |digit| format!("{digit}e{power}").parse::<f64>().ok())
            })
        };
        let is_shown = |tick: &f64| (0.0..=1.0).contains(&self.share(*tick));
        let Some(least) = self.least else {
            let step =
                round(&[1, 2, 5]).find(|step| (self.ends.end - self.ends.start) / step < most as f64).unwrap_or(1.0);
            let steps = (self.ends.start / step).floor() as u64..=(self.ends.end / step).ceil() as u64;
            return steps.map(|count| (count as f64 * step * 1e9).round() / 1e9).filter(is_shown).collect();
        };
        let of = |digits| round(digits).filter(|tick| *tick > 0.8 * least).filter(is_shown).collect::<Vec<_>>();
        let ticks = Some(of(&[1, 2, 5])).filter(|ticks| ticks.len() <= most + 2).unwrap_or_else(|| of(&[1]));
        (self.ends.start == 0.0).then_some(0.0).into_iter().chain(ticks).collect()
    }
}

impl Ranged for Scale {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (first, last): (i32, i32)) -> i32 {
        first + (f64::from(last - first) * self.share(*value)).round() as i32
    }

    fn key_points<H: KeyPointHint>(&self, hint: H) -> Vec<f64> {
        if hint.weight().allow_light_points() { Vec::new() } else { self.ticks(hint.max_num_points()) }
    }

    fn range(&self) -> Range<f64> {
        self.ends.clone()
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
    fn ticks_are_round_and_zero_has_a_place_of_its_own() {
        for (values, is_logarithmic, ticks) in [
            (&[10.0, 500.0][..], true, &[10.0, 20.0, 50.0, 100.0, 200.0, 500.0][..]),
            (&[0.0, 1.0, 1e4], true, &[0.0, 1.0, 10.0, 100.0, 1e3, 1e4]),
            (&[3.0, 7.0], true, &[3.0, 4.0, 5.0, 6.0, 7.0]),
            (&[0.0, 0.4], false, &[0.0, 0.1, 0.2, 0.3, 0.4]),
            (&[100.0], false, &[0.0, 20.0, 40.0, 60.0, 80.0, 100.0]),
        ] {
            assert_eq!(Scale::new(values.iter().copied(), is_logarithmic).ticks(6), ticks, "{values:?}");
        }
    }
}
