//! Plots with a median and a band for each protocol, one below the other.

use std::ops::Range;

use plotters::{coord::Shift, element::DashedPathElement, prelude::*};

use super::{
    frame::Line,
    picture::{DrawingError, Picture},
};

/// Colours that people who confuse red and green tell apart (Okabe and Ito).
const COLOURS: [RGBColor; 4] =
    [RGBColor(0, 114, 178), RGBColor(213, 94, 0), RGBColor(0, 158, 115), RGBColor(204, 121, 167)];
const FONT: (&str, u32) = ("sans-serif", 14);

/// The measurements of one protocol.
pub(super) struct Band {
    name: String,
    /// For each x, the values below which 10%, 50% and 90% of the runs are.
    points: Vec<(f64, [f64; 3])>,
}

impl Band {
    pub(super) fn of(name: impl ToString, runs: impl IntoIterator<Item = (f64, Vec<f64>)>) -> Band {
        let point = |(x, mut values): (f64, Vec<f64>)| {
            values.sort_by(f64::total_cmp);
            let rank = |percent: usize| (values.len() * percent).div_ceil(100).saturating_sub(1);
            (x, [10, 50, 90].map(|percent| values.get(rank(percent)).copied().unwrap_or_default()))
        };
        Band { name: name.to_string(), points: runs.into_iter().map(point).collect() }
    }

    pub(super) fn highest(&self) -> f64 {
        self.points.iter().map(|(_, [.., high])| *high).fold(0.0, f64::max)
    }
}

/// What an axis shows, and whether it is logarithmic.
type Axis = (&'static str, bool);

/// One plot.
pub(super) struct Panel {
    pub(super) x: Axis,
    pub(super) y: Axis,
    pub(super) bands: Vec<Band>,
    pub(super) theory: Line,
}

fn place((_, is_logarithmic): Axis, value: f64) -> f64 {
    if is_logarithmic { value.max(0.01).log10() } else { value }
}

fn label((_, is_logarithmic): Axis, place: f64) -> String {
    let value = if is_logarithmic { 10_f64.powf(place) } else { place };
    let scale = if value < 10.0 { 100.0 } else { 1.0 };
    ((value * scale).round() / scale).to_string()
}

/// Returns a range around places, which is not empty even for one.
fn around(places: impl Iterator<Item = f64>) -> Range<f64> {
    let (least, most) = places.fold((f64::MAX, f64::MIN), |(least, most), place| (least.min(place), most.max(place)));
    let margin = if most > least { (most - least) * 0.03 } else { 0.5 };
    least - margin..most + margin
}

/// Plots under one title.
pub(super) struct Panels(pub(super) String, pub(super) Vec<Panel>);

impl Picture for Panels {
    fn size(&self) -> (u32, u32) {
        (900, 340 + 220 * self.1.len() as u32)
    }

    fn draw<B: DrawingBackend>(self, root: &DrawingArea<B, Shift>) -> Result<(), DrawingError<B>> {
        let Panels(title, panels) = &self;
        let (key, plots) = root.margin(12, 0, 0, 0).titled(title, ("sans-serif", 18))?.split_vertically(32);
        let (mut left, dashed) = (88, BLACK.stroke_width(2));
        for (band, colour) in panels.iter().take(1).flat_map(|panel| &panel.bands).zip(COLOURS.iter().cycle()) {
            key.draw(&PathElement::new([(left, 20), (left + 28, 20)], colour.stroke_width(3)))?;
            key.draw(&Text::new(band.name.as_str(), (left + 36, 14), FONT))?;
            left += 130;
        }
        if panels.iter().any(|panel| !panel.theory.is_empty()) {
            key.draw(&DashedPathElement::new([(left, 20), (left + 28, 20)], 6, 5, dashed))?;
            key.draw(&Text::new("theory of push", (left + 36, 14), FONT))?;
        }
        for (panel, area) in panels.iter().zip(plots.split_evenly((panels.len(), 1))) {
            panel.draw(&area, dashed)?;
        }
        Ok(())
    }
}

impl Panel {
    fn draw<B: DrawingBackend>(&self, area: &DrawingArea<B, Shift>, dashed: ShapeStyle) -> Result<(), DrawingError<B>> {
        let at = |x: f64, y: f64| (place(self.x, x), place(self.y, y));
        let points = self.bands.iter().flat_map(|band| &band.points).flat_map(|(x, ys)| ys.map(|y| (*x, y)));
        let all: Line = points.chain(self.theory.iter().copied()).map(|(x, y)| at(x, y)).collect();
        let mut chart = ChartBuilder::on(area)
            .margin(12)
            .margin_right(32)
            .x_label_area_size(44)
            .y_label_area_size(64)
            .build_cartesian_2d(around(all.iter().map(|(x, _)| *x)), around(all.iter().map(|(_, y)| *y)))?;
        chart
            .configure_mesh()
            .light_line_style(TRANSPARENT)
            .bold_line_style(BLACK.mix(0.1))
            .x_desc(self.x.0)
            .y_desc(self.y.0)
            .y_labels(6)
            .x_label_formatter(&|place| label(self.x, *place))
            .y_label_formatter(&|place| label(self.y, *place))
            .label_style(FONT)
            .draw()?;
        for (Band { points, .. }, colour) in self.bands.iter().zip(COLOURS.iter().cycle()) {
            let lower = points.iter().map(|(x, [low, ..])| at(*x, *low));
            let outline: Line = lower.chain(points.iter().rev().map(|(x, [.., high])| at(*x, *high))).collect();
            chart.draw_series([Polygon::new(outline, colour.mix(0.18))])?;
            let medians = points.iter().map(|(x, [_, median, _])| at(*x, *median));
            let marks = if points.len() > 30 { 0 } else { 3 };
            chart.draw_series(LineSeries::new(medians, colour.stroke_width(2)).point_size(marks))?;
        }
        chart.draw_series(DashedLineSeries::new(self.theory.iter().map(|(x, y)| at(*x, *y)), 6, 5, dashed))?;
        Ok(())
    }
}
