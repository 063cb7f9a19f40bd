//! The output of `chinwag simulate`: figures, files and errors.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
};

use chinwag_simulation::SimulationError;

use super::picture::{self, Picture};
use crate::system::profile;

/// Why nothing was simulated, or why its results could not be written.
pub(super) enum SimulateError {
    /// The arguments contradict each other, or no simulation has them.
    Invalid(String),
    /// A file or the terminal could not be written.
    Failed(String),
}

impl From<SimulationError> for SimulateError {
    fn from(why: SimulationError) -> SimulateError {
        SimulateError::Invalid(why.to_string())
    }
}

/// A file that is written at the end. It is opened before anything runs, so that no results are lost because a file cannot be
/// written. It keeps its content until then, because a run can be interrupted.
pub(super) struct OutputFile<'a> {
    path: &'a Path,
    file: File,
}

impl OutputFile<'_> {
    pub(super) fn open(path: &Path) -> Result<OutputFile<'_>, SimulateError> {
        match File::options().write(true).create(true).truncate(false).open(path) {
            Ok(file) => Ok(OutputFile { path, file }),
            Err(why) => Err(SimulateError::Failed(format!("cannot write {}: {why}", path.display()))),
        }
    }

    pub(super) fn write(mut self, content: impl AsRef<[u8]>) -> Result<(), SimulateError> {
        let written = self.replace_content(content.as_ref());
        written.map_err(|why| SimulateError::Failed(format!("cannot write {}: {why}", self.path.display())))
    }

    fn replace_content(&mut self, content: &[u8]) -> io::Result<()> {
        // a pipe or a terminal has no length
        if self.file.metadata()?.is_file() {
            self.file.set_len(0)?;
        }
        self.file.write_all(content)
    }

    /// Writes a plot, as PNG if the file's extension says so, and otherwise as SVG.
    pub(super) fn draw(self, plot: impl Picture) -> Result<(), SimulateError> {
        let is_png = self.path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("png"));
        self.write(if is_png { picture::png(plot) } else { picture::svg(plot) }.map_err(SimulateError::Failed)?)
    }
}

/// Prints to standard output.
pub(super) fn print(text: &str) -> Result<(), SimulateError> {
    let mut stdout = io::stdout();
    match writeln!(stdout, "{}", text.trim_end()).and_then(|()| stdout.flush()) {
        // the reader needs no more of the output
        Err(why) if why.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        said => said.map_err(|why| SimulateError::Failed(format!("cannot print: {why}"))),
    }
}

/// Prints a report that has times of this machine, as JSON or as a table.
pub(super) fn print_timed<T: serde::Serialize>(
    report: &T,
    is_json: bool,
    table: fn(&T) -> String,
) -> Result<(), SimulateError> {
    if is_json {
        return print(&json(report)?);
    }
    print(&table(report))?;
    profile::CAVEAT.map_or(Ok(()), print)
}

/// A value as JSON.
pub(super) fn json<T: serde::Serialize>(value: &T) -> Result<String, SimulateError> {
    serde_json::to_string_pretty(value).map_err(|why| SimulateError::Failed(why.to_string()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_keeps_earlier_results_until_the_new_ones_replace_them() {
        let path = std::env::temp_dir().join(format!("chinwag-results-{}.csv", std::process::id()));
        fs::write(&path, "earlier results").unwrap();
        let file = OutputFile::open(&path).ok().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "earlier results");
        assert!(file.write("new ones").is_ok());
        assert_eq!(fs::read_to_string(&path).unwrap(), "new ones");
        fs::remove_file(path).unwrap();
    }
}
