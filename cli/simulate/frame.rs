//! The frame of every plot: a title, axes, and a key below them, where it covers no line.
//!
//! Lines are black and differ in their strokes, so that no printer loses them.

use std::ops::Range;

use plotters::{coord::Shift, element::DashedPathElement, prelude::*};

use super::{
    picture::{DrawingError, Picture},
    scale::Scale,
};

/// The height of the key below the plot.
const KEY_HEIGHT: u32 = 44;

/// The points of a line: times, and shares from 0 to 1.
pub(super) type Line = Vec<(f64, f64)>;

/// How a line is drawn.
#[derive(Clone, Copy)]
pub(super) enum Stroke {
    Solid(ShapeStyle),
    /// The lengths of a dash and of the gap after it, and the style.
    Dashed(u8, u8, ShapeStyle),
}

/// A line of the key: where it begins, what it says, and its stroke.
pub(super) type KeyEntry = (i32, String, Stroke);

/// A plot of shares over time.
pub(super) struct Plot {
    pub(super) title: String,
    /// The second line of the title.
    pub(super) details: String,
    /// The ends of the time axis.
    pub(super) span: Range<f64>,
    /// Whether the time axis is logarithmic.
    pub(super) logarithmic: bool,
    /// What the time axis shows.
    pub(super) times: String,
    /// The number of steps between two whole numbers to which times are rounded.
    pub(super) precision: f64,
    /// What the other axis shows.
    pub(super) shares: &'static str,
    pub(super) lines: Vec<(Line, Stroke)>,
    pub(super) key: Vec<KeyEntry>,
}

const SIZE: (u32, u32) = (900, 600);

impl Picture for Plot {
    fn size(&self) -> (u32, u32) {
        SIZE
    }

    fn draw<B: DrawingBackend>(self, root: &DrawingArea<B, Shift>) -> Result<(), DrawingError<B>> {
        let time = Scale::new([self.span.start, self.span.end].into_iter(), self.logarithmic);
        let (above, below) = root
            .margin(8, 0, 0, 0)
            .titled(&self.title, ("sans-serif", 20))?
            .titled(&self.details, ("sans-serif", 14))?
            .split_vertically(SIZE.1 - KEY_HEIGHT - 56);
        let mut chart = ChartBuilder::on(&above)
            .margin(16)
            .margin_right(32)
            .x_label_area_size(44)
            .y_label_area_size(56)
            .build_cartesian_2d(time, 0.0..1.02)?;
        let precision = self.precision;
        chart
            .configure_mesh()
            .light_line_style(WHITE)
            .bold_line_style(BLACK.mix(0.1))
            .x_desc(self.times)
            .y_desc(self.shares)
            .y_label_formatter(&|share| format!("{:.0}%", share * 100.0))
            .x_label_formatter(&|at| format!("{}", (at * precision).round() / precision))
            .label_style(("sans-serif", 14))
            .draw()?;
        for (line, stroke) in self.lines {
            match stroke {
                Stroke::Solid(style) => chart.draw_series(LineSeries::new(line, style))?,
                Stroke::Dashed(dash, gap, style) => {
                    chart.draw_series(DashedLineSeries::new(line, u32::from(dash), u32::from(gap), style))?
                }
            };
        }
        for (left, says, stroke) in self.key {
            let line = [(left, 20), (left + 28, 20)];
            match stroke {
                Stroke::Solid(style) => below.draw(&PathElement::new(line, style))?,
                Stroke::Dashed(dash, gap, style) => {
                    below.draw(&DashedPathElement::new(line, i32::from(dash), i32::from(gap), style))?;
                }
            }
            below.draw(&Text::new(says, (left + 36, 14), ("sans-serif", 14)))?;
        }
        Ok(())
    }
}
