//! Plots with a median and a band for each series of runs, side by side under one title and one key.

use plotters::{coord::Shift, element::DashedPathElement, prelude::*};

use super::{
    frame::Line,
    picture::{DrawingError, Picture},
    scale::Scale,
    sweep::Protocol,
    units,
};

const FONT: (&str, u32) = ("sans-serif", 14);

/// People who confuse red and green tell these colours apart (Okabe and Ito).
const BLUE: RGBColor = RGBColor(0, 114, 178);
const ORANGE: RGBColor = RGBColor(230, 159, 0);
const SKY: RGBColor = RGBColor(86, 180, 233);
const VERMILION: RGBColor = RGBColor(213, 94, 0);
const GREEN: RGBColor = RGBColor(0, 158, 115);
const YELLOW: RGBColor = RGBColor(240, 228, 66);
const PURPLE: RGBColor = RGBColor(204, 121, 167);
const GREY: RGBColor = RGBColor(120, 120, 120);
const WINE: RGBColor = RGBColor(136, 34, 85);

/// The lengths of a dash and of the gap after it, for the lines that share a colour with a solid one.
const DASHES: [(u32, u32); 4] = [(10, 7), (3, 5), (20, 6), (3, 14)];

/// How the line of a series is drawn. Wider lines are drawn first, so that lines with the same values all show.
#[derive(Clone, Copy)]
pub(super) struct Pen {
    colour: RGBColor,
    width: u32,
    dashes: Option<(u32, u32)>,
}

impl Pen {
    const THEORY: Pen = Pen { colour: BLACK, width: 1, dashes: Some((6, 5)) };

    pub(super) fn of(protocol: Protocol) -> Pen {
        let (colour, width) = match protocol {
            Protocol::Chinwag => (BLUE, 2),
            Protocol::Epidemic => (ORANGE, 7),
            Protocol::NoZones => (SKY, 4),
            Protocol::Push => (VERMILION, 5),
            Protocol::PushPull => (GREEN, 8),
            Protocol::PushRounds => (BLACK, 3),
            Protocol::Mongering => (YELLOW, 9),
            Protocol::Plumtree => (GREY, 6),
            Protocol::Flood => (PURPLE, 11),
            Protocol::Direct => (WINE, 4),
        };
        Pen { colour, width, dashes: None }
    }

    /// Returns one of many pens that differ in their colours, and then in their dashes.
    pub(super) fn numbered(number: usize) -> Pen {
        let colours = [BLUE, ORANGE, GREEN, VERMILION, SKY, PURPLE, BLACK, GREY];
        Pen { colour: colours[number % colours.len()], width: 2, dashes: None }.dashed(number / colours.len())
    }

    /// Returns the pen with one of several kinds of dashes. Kind 0 is a solid line.
    pub(super) fn dashed(self, kind: usize) -> Pen {
        Pen { dashes: kind.checked_sub(1).map(|kind| DASHES[kind % DASHES.len()]), ..self }
    }

    fn style(self) -> ShapeStyle {
        self.colour.stroke_width(self.width)
    }

    /// Returns the radius and the style of a point. A dashed line has rings, which show even where a solid line covers it.
    fn mark(self) -> (u32, ShapeStyle) {
        match self.dashes {
            Some(_) => (self.width + 5, self.colour.stroke_width(1)),
            None => (self.width / 2 + 2, self.colour.filled()),
        }
    }
}

/// An entry of the key.
pub(super) struct Series {
    pub(super) name: String,
    pub(super) pen: Pen,
}

/// The measurements of one series.
pub(super) struct Band {
    /// For each x, the median between the lowest and the highest value, without a tenth of the runs at each end.
    points: Vec<(f64, [f64; 3])>,
}

impl Band {
    /// An x without values gets no point.
    pub(super) fn of(runs: impl IntoIterator<Item = (f64, Vec<f64>)>) -> Band {
        let point = |(x, mut values): (f64, Vec<f64>)| {
            values.sort_by(f64::total_cmp);
            let last = values.len().checked_sub(1)?;
            let left_out = values.len() / 10;
            Some((x, [left_out, last / 2, last - left_out].map(|rank| values[rank])))
        };
        Band { points: runs.into_iter().filter_map(point).collect() }
    }

    pub(super) fn highest(&self) -> f64 {
        self.points.iter().map(|(_, [.., high])| *high).fold(0.0, f64::max)
    }
}

/// What an axis shows, and how.
#[derive(Clone, Copy)]
pub(super) struct Axis {
    pub(super) label: &'static str,
    pub(super) may_be_logarithmic: bool,
    /// The values that it includes in any case.
    pub(super) includes: &'static [f64],
    /// Returns the text of a tick.
    pub(super) show: fn(f64) -> String,
}

impl Axis {
    pub(super) fn linear(label: &'static str) -> Axis {
        Axis { label, may_be_logarithmic: false, includes: &[], show: units::plain }
    }

    /// Returns an axis that is logarithmic unless its values differ too little.
    pub(super) fn logarithmic(label: &'static str) -> Axis {
        Axis { may_be_logarithmic: true, ..Axis::linear(label) }
    }

    /// Returns an axis for shares, from none to all.
    pub(super) fn percent(label: &'static str) -> Axis {
        Axis { includes: &[0.0, 1.0], show: units::percent, ..Axis::linear(label) }
    }

    fn scale(&self, values: impl Iterator<Item = f64> + Clone) -> Scale {
        Scale::new(values.chain(self.includes.iter().copied()), self.may_be_logarithmic)
    }
}

/// One plot.
pub(super) struct Panel {
    pub(super) x: Axis,
    pub(super) y: Axis,
    /// A band for each series.
    pub(super) bands: Vec<Band>,
    /// What the theory of `push` expects.
    pub(super) theories: Vec<Line>,
}

/// Plots under one title.
pub(super) struct Panels {
    pub(super) title: String,
    /// The further lines of the title.
    pub(super) details: Vec<String>,
    pub(super) series: Vec<Series>,
    pub(super) panels: Vec<Panel>,
}

/// The layout, in pixels.
const WIDTH: usize = 900;
const TITLE_HEIGHT: usize = 84;
const PANEL_HEIGHT: usize = 320;
const LONE_PANEL_HEIGHT: usize = 460;
const KEY_MARGIN: usize = 72;
const KEY_ROW_HEIGHT: usize = 24;
const SAMPLE_WIDTH: usize = 44;
const LETTER_WIDTH: usize = 7;

impl Panels {
    /// Returns the names and the pens of the key.
    fn key(&self) -> Vec<(&str, Pen)> {
        let has_theory = self.panels.iter().any(|panel| !panel.theories.is_empty());
        let series = self.series.iter().map(|series| (series.name.as_str(), series.pen));
        series.chain(has_theory.then_some(("theory of push", Pen::THEORY))).collect()
    }

    /// Returns how many entries a row of the key has, and the width of each.
    fn key_columns(&self) -> (usize, usize) {
        let longest = self.key().iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
        let width = SAMPLE_WIDTH + LETTER_WIDTH * (longest + 3);
        (((WIDTH - KEY_MARGIN) / width).max(1), width)
    }

    fn key_height(&self) -> usize {
        8 + self.key().len().div_ceil(self.key_columns().0) * KEY_ROW_HEIGHT
    }

    /// Returns the rows and the columns of the plots.
    fn grid(&self) -> (usize, usize) {
        (self.panels.len().div_ceil(2), self.panels.len().min(2))
    }
}

impl Picture for Panels {
    fn size(&self) -> (u32, u32) {
        let plots = if self.panels.len() == 1 { LONE_PANEL_HEIGHT } else { self.grid().0 * PANEL_HEIGHT };
        (WIDTH as u32, (TITLE_HEIGHT + self.key_height() + plots) as u32)
    }

    fn draw<B: DrawingBackend>(self, root: &DrawingArea<B, Shift>) -> Result<(), DrawingError<B>> {
        let mut below_title = root.margin(12, 0, 0, 0).titled(&self.title, ("sans-serif", 18))?;
        for line in &self.details {
            below_title = below_title.titled(line, FONT)?;
        }
        let (key, plots) = below_title.split_vertically(self.key_height() as u32);
        let (columns, width) = self.key_columns();
        for (entry, (name, pen)) in self.key().into_iter().enumerate() {
            let left = (KEY_MARGIN + entry % columns * width) as i32;
            let middle = (20 + entry / columns * KEY_ROW_HEIGHT) as i32;
            let sample = [(left, middle), (left + SAMPLE_WIDTH as i32, middle)];
            match pen.dashes {
                Some((dash, gap)) => key.draw(&DashedPathElement::new(sample, dash, gap, pen.style()))?,
                None => key.draw(&PathElement::new(sample, pen.style()))?,
            }
            if entry < self.series.len() {
                let (radius, style) = pen.mark();
                key.draw(&Circle::new((left + SAMPLE_WIDTH as i32 / 2, middle), radius, style))?;
            }
            key.draw(&Text::new(name, (left + SAMPLE_WIDTH as i32 + 8, middle - 6), FONT))?;
        }
        // a series can lack a figure for some values, and all plots show the same ones
        let xs = Vec::from_iter(self.panels.iter().flat_map(Panel::points).map(|(x, _)| x));
        for (panel, area) in self.panels.iter().zip(plots.split_evenly(self.grid())) {
            panel.draw(&area, &xs, &self.series)?;
        }
        Ok(())
    }
}

impl Panel {
    fn points(&self) -> impl Iterator<Item = (f64, f64)> + Clone {
        let measured = self.bands.iter().flat_map(|band| &band.points).flat_map(|(x, ys)| ys.map(|y| (*x, y)));
        measured.chain(self.theories.iter().flatten().copied())
    }

    fn draw<B: DrawingBackend>(
        &self,
        area: &DrawingArea<B, Shift>,
        xs: &[f64],
        series: &[Series],
    ) -> Result<(), DrawingError<B>> {
        let mut chart = ChartBuilder::on(area)
            .margin(12)
            .margin_right(24)
            .x_label_area_size(44)
            .y_label_area_size(68)
            .build_cartesian_2d(self.x.scale(xs.iter().copied()), self.y.scale(self.points().map(|(_, y)| y)))?;
        chart
            .configure_mesh()
            .light_line_style(TRANSPARENT)
            .bold_line_style(BLACK.mix(0.1))
            .x_desc(self.x.label)
            .y_desc(self.y.label)
            .x_label_formatter(&|value| (self.x.show)(*value))
            .y_label_formatter(&|value| (self.y.show)(*value))
            .label_style(FONT)
            .draw()?;
        let mut bands = Vec::from_iter(self.bands.iter().zip(series).map(|(band, series)| (&band.points, series.pen)));
        bands.sort_by_key(|(_, pen)| std::cmp::Reverse(pen.width));
        for (points, pen) in &bands {
            let lower = points.iter().map(|(x, [low, ..])| (*x, *low));
            let outline: Line = lower.chain(points.iter().rev().map(|(x, [.., high])| (*x, *high))).collect();
            chart.draw_series([Polygon::new(outline, pen.colour.mix(0.18))])?;
        }
        for (points, pen) in bands {
            let medians: Line = points.iter().map(|(x, [_, median, _])| (*x, *median)).collect();
            match pen.dashes {
                Some((dash, gap)) => {
                    chart.draw_series(DashedLineSeries::new(medians.clone(), dash, gap, pen.style()))?
                }
                // single strokes with round joints, because a wide line would grow spikes at its corners
                None => chart.draw_series(medians.windows(2).map(|ends| PathElement::new(ends, pen.style())))?,
            };
            let (radius, style) = if points.len() > 30 { (pen.width / 2, pen.colour.filled()) } else { pen.mark() };
            chart.draw_series(medians.iter().map(|point| Circle::new(*point, radius, style)))?;
        }
        for line in &self.theories {
            chart.draw_series(DashedLineSeries::new(line.iter().copied(), 6, 5, Pen::THEORY.style()))?;
        }
        Ok(())
    }
}
