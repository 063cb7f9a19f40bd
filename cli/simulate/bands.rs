//! Plots with a median and a band for each protocol, one below the other.

use plotters::{coord::Shift, element::DashedPathElement, prelude::*};

use super::{
    frame::Line,
    picture::{DrawingError, Picture},
    scale::Scale,
    sweep::Protocol,
};

const FONT: (&str, u32) = ("sans-serif", 14);

/// Returns the colour and the width of a protocol's line. People who confuse red and green tell the colours apart (Okabe and Ito). Wider
/// lines are drawn first, so that lines with the same values all show.
fn style(protocol: Protocol) -> (RGBColor, u32) {
    match protocol {
        Protocol::Chinwag => (RGBColor(0, 114, 178), 2),
        Protocol::Epidemic => (RGBColor(230, 159, 0), 14),
        Protocol::NoZones => (RGBColor(86, 180, 233), 4),
        Protocol::Push => (RGBColor(213, 94, 0), 5),
        Protocol::PushPull => (RGBColor(0, 158, 115), 8),
        Protocol::PushRounds => (RGBColor(0, 0, 0), 3),
        Protocol::Mongering => (RGBColor(240, 228, 66), 9),
        Protocol::Plumtree => (RGBColor(120, 120, 120), 6),
        Protocol::Flood => (RGBColor(204, 121, 167), 11),
    }
}

/// The measurements of one protocol.
pub(super) struct Band {
    protocol: Protocol,
    /// For each x, the median between the lowest and the highest value, without a tenth of the runs at each end.
    points: Vec<(f64, [f64; 3])>,
}

impl Band {
    pub(super) fn of(protocol: Protocol, runs: impl IntoIterator<Item = (f64, Vec<f64>)>) -> Band {
        let point = |(x, mut values): (f64, Vec<f64>)| {
            values.sort_by(f64::total_cmp);
            let last = values.len().saturating_sub(1);
            let left_out = values.len() / 10;
            (x, [left_out, last / 2, last - left_out].map(|rank| values.get(rank).copied().unwrap_or_default()))
        };
        Band { protocol, points: runs.into_iter().map(point).collect() }
    }

    pub(super) fn highest(&self) -> f64 {
        self.points.iter().map(|(_, [.., high])| *high).fold(0.0, f64::max)
    }
}

/// What an axis shows, and whether it may be logarithmic.
#[derive(Clone, Copy)]
pub(super) struct Axis {
    pub(super) label: &'static str,
    pub(super) may_be_logarithmic: bool,
}

impl Axis {
    pub(super) fn linear(label: &'static str) -> Axis {
        Axis { label, may_be_logarithmic: false }
    }

    /// Returns an axis that is logarithmic unless its values differ too little.
    pub(super) fn logarithmic(label: &'static str) -> Axis {
        Axis { label, may_be_logarithmic: true }
    }
}

/// One plot.
pub(super) struct Panel {
    pub(super) x: Axis,
    pub(super) y: Axis,
    pub(super) bands: Vec<Band>,
    pub(super) theory: Line,
}

/// Plots under one title.
pub(super) struct Panels {
    pub(super) title: String,
    /// The second line of the title.
    pub(super) details: String,
    pub(super) panels: Vec<Panel>,
}

/// The entries in a row of the key, and the pixels that an entry takes.
const KEY_COLUMNS: usize = 6;
const KEY_ENTRY_WIDTH: usize = 130;
const KEY_ROW_HEIGHT: usize = 24;

/// Returns where the sample of the line begins in this entry of the key.
fn key_position(entry: usize) -> (i32, i32) {
    let left = 88 + entry % KEY_COLUMNS * KEY_ENTRY_WIDTH;
    let middle = 20 + entry / KEY_COLUMNS * KEY_ROW_HEIGHT;
    (left as i32, middle as i32)
}

impl Picture for Panels {
    fn size(&self) -> (u32, u32) {
        (900, 360 + 220 * self.panels.len() as u32)
    }

    fn draw<B: DrawingBackend>(self, root: &DrawingArea<B, Shift>) -> Result<(), DrawingError<B>> {
        let Panels { title, details, panels } = &self;
        let bands = panels.first().map_or(&[][..], |panel| &panel.bands);
        let has_theory = panels.iter().any(|panel| !panel.theory.is_empty());
        let key_rows = (bands.len() + usize::from(has_theory)).div_ceil(KEY_COLUMNS);
        let below_title = root.margin(12, 0, 0, 0).titled(title, ("sans-serif", 18))?.titled(details, FONT)?;
        let (key, plots) = below_title.split_vertically((8 + key_rows * KEY_ROW_HEIGHT) as u32);
        let dashed = BLACK.stroke_width(1);
        for (entry, Band { protocol, .. }) in bands.iter().enumerate() {
            let (colour, width) = style(*protocol);
            let (left, middle) = key_position(entry);
            key.draw(&PathElement::new([(left, middle), (left + 28, middle)], colour.stroke_width(width)))?;
            key.draw(&Text::new(protocol.to_string(), (left + 36, middle - 6), FONT))?;
        }
        if has_theory {
            let (left, middle) = key_position(bands.len());
            key.draw(&DashedPathElement::new([(left, middle), (left + 28, middle)], 6, 5, dashed))?;
            key.draw(&Text::new("theory of push", (left + 36, middle - 6), FONT))?;
        }
        for (panel, area) in panels.iter().zip(plots.split_evenly((panels.len(), 1))) {
            panel.draw(&area, dashed)?;
        }
        Ok(())
    }
}

impl Panel {
    fn draw<B: DrawingBackend>(&self, area: &DrawingArea<B, Shift>, dashed: ShapeStyle) -> Result<(), DrawingError<B>> {
        let points = self.bands.iter().flat_map(|band| &band.points).flat_map(|(x, ys)| ys.map(|y| (*x, y)));
        let all: Line = points.chain(self.theory.iter().copied()).collect();
        let mut chart = ChartBuilder::on(area)
            .margin(12)
            .margin_right(32)
            .x_label_area_size(44)
            .y_label_area_size(64)
            .build_cartesian_2d(
                Scale::new(all.iter().map(|(x, _)| *x), self.x.may_be_logarithmic),
                Scale::new(all.iter().map(|(_, y)| *y), self.y.may_be_logarithmic),
            )?;
        chart
            .configure_mesh()
            .light_line_style(TRANSPARENT)
            .bold_line_style(BLACK.mix(0.1))
            .x_desc(self.x.label)
            .y_desc(self.y.label)
            .y_labels(6)
            .label_style(FONT)
            .draw()?;
        let mut bands: Vec<_> = self.bands.iter().map(|band| (&band.points, style(band.protocol))).collect();
        bands.sort_by_key(|(_, (_, width))| std::cmp::Reverse(*width));
        for (points, (colour, _)) in &bands {
            let lower = points.iter().map(|(x, [low, ..])| (*x, *low));
            let outline: Line = lower.chain(points.iter().rev().map(|(x, [.., high])| (*x, *high))).collect();
            chart.draw_series([Polygon::new(outline, colour.mix(0.18))])?;
        }
        for (points, (colour, width)) in bands {
            let medians: Line = points.iter().map(|(x, [_, median, _])| (*x, *median)).collect();
            // single strokes with round joints, because a wide line would grow spikes at its corners
            chart.draw_series(medians.windows(2).map(|ends| PathElement::new(ends, colour.stroke_width(width))))?;
            let radius = if points.len() > 30 { width / 2 } else { width / 2 + 2 };
            chart.draw_series(medians.iter().map(|point| Circle::new(*point, radius, colour.filled())))?;
        }
        chart.draw_series(DashedLineSeries::new(self.theory.iter().copied(), 6, 5, dashed))?;
        Ok(())
    }
}
