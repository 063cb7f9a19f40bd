//! Writes a plot as SVG or PNG.

use plotters::{coord::Shift, prelude::*, style::register_font};

/// The error of the drawing library.
pub(super) type DrawingError<B> = DrawingAreaErrorKind<<B as DrawingBackend>::ErrorType>;

/// What can be drawn in either format.
pub(super) trait Picture {
    /// The width and the height, in pixels.
    fn size(&self) -> (u32, u32);

    fn draw<B: DrawingBackend>(self, root: &DrawingArea<B, Shift>) -> Result<(), DrawingError<B>>;
}

fn paint<B: DrawingBackend>(picture: impl Picture, backend: B) -> Result<(), String> {
    // the program brings its font, so that plots look the same on every machine
    register_font("sans-serif", FontStyle::Normal, dejavu::sans_condensed::regular())
        .map_err(|_| "the font is not valid")?;
    let root = backend.into_drawing_area();
    root.fill(&WHITE).and_then(|()| picture.draw(&root)).and_then(|()| root.present()).map_err(|why| why.to_string())
}

pub(super) fn svg(picture: impl Picture) -> Result<Vec<u8>, String> {
    let mut text = String::new();
    let size = picture.size();
    paint(picture, SVGBackend::with_string(&mut text, size))?;
    Ok(text.into_bytes())
}

pub(super) fn png(picture: impl Picture) -> Result<Vec<u8>, String> {
    let (width, height) = picture.size();
    let mut pixels = vec![0; 3 * width as usize * height as usize];
    let mut file = Vec::new();
    paint(picture, BitMapBackend::with_buffer(&mut pixels, (width, height)))?;
    let mut encoder = png::Encoder::new(&mut file, width, height);
    encoder.set_color(png::ColorType::Rgb);
    let written =
        encoder.write_header().and_then(|mut writer| writer.write_image_data(&pixels).and_then(|()| writer.finish()));
    written.map(|()| file).map_err(|why| why.to_string())
}
