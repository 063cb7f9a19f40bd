//! Lists for people and for programs: a table that fits the terminal, or with `--json` an object in each line.

use std::io::IsTerminal as _;

use comfy_table::{Table, presets::NOTHING};
use serde::Serialize;

use crate::{
    output::escape::{self, plain},
    verbs::client::{Failure, print, print_styled},
};

/// The columns between two cells.
const GAP: u16 = 2;

/// What a row says about its subject, which a terminal shows as a colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    #[default]
    Plain,
    /// Something needs attention.
    Warning,
    /// Something is wrong.
    Error,
    /// It is past.
    Faint,
}

impl Tone {
    fn code(self) -> Option<&'static str> {
        match self {
            Tone::Plain => None,
            Tone::Warning => Some("33"),
            Tone::Error => Some("31"),
            Tone::Faint => Some("2"),
        }
    }

    /// The text in its colour.
    fn around(self, text: &str) -> String {
        self.code().map_or_else(|| text.to_owned(), |code| format!("\x1b[{code}m{text}\x1b[0m"))
    }
}

/// A table without borders, whose first line names the columns.
///
/// Where the terminal is too narrow, whole columns are left out, the last ones of the order first, because a table with wrapped cells is
/// hard to read. `--json` prints every column.
#[derive(Debug)]
pub(crate) struct Listing {
    columns: Vec<(&'static str, u8)>,
    rows: Vec<(Tone, Vec<String>)>,
}

impl Listing {
    /// An empty table. Each column has a name, and a rank: those with the highest rank are left out first, and those with rank 0 never.
    pub(crate) fn new(columns: &[(&'static str, u8)]) -> Listing {
        Listing { columns: columns.to_vec(), rows: Vec::new() }
    }

    /// Adds a row. Its cells may have any text.
    pub(crate) fn row<const N: usize>(&mut self, tone: Tone, cells: [String; N]) {
        self.rows.push((tone, cells.iter().map(|cell| plain(cell)).collect()));
    }

    /// Leaves out a column.
    pub(crate) fn remove(&mut self, name: &str) {
        if let Some(index) = self.columns.iter().position(|(column, _)| *column == name) {
            self.columns.remove(index);
            for (_, cells) in &mut self.rows {
                drop(cells.remove(index));
            }
        }
    }

    /// Prints the table.
    pub(crate) fn print(&self) -> Result<(), Failure> {
        print_styled(&self.render(width(), is_coloured()))
    }

    /// The table as text, in at most this many columns if that is possible.
    pub(crate) fn render(&self, width: Option<u16>, coloured: bool) -> String {
        let shown = |(tone, line): (Tone, String)| if coloured { tone.around(&line) } else { line };
        self.lines(width).into_iter().map(shown).collect::<Vec<_>>().join("\n")
    }

    /// The lines of the table. The first one has the names of the columns.
    pub(crate) fn lines(&self, width: Option<u16>) -> Vec<(Tone, String)> {
        let mut shown: Vec<usize> = (0..self.columns.len()).collect();
        let mut table = self.table(&shown);
        let is_too_wide = |table: &Table, columns: &[usize]| {
            let gaps = GAP * u16::try_from(columns.len().saturating_sub(1)).unwrap_or(u16::MAX);
            width.is_some_and(|width| table.column_max_content_widths().iter().sum::<u16>() + gaps > width)
        };
        while is_too_wide(&table, &shown) {
            let least = shown.iter().copied().max_by_key(|column| self.columns[*column].1);
            let Some(least) = least.filter(|column| self.columns[*column].1 > 0) else { break };
            shown.retain(|column| *column != least);
            table = self.table(&shown);
        }
        let tones = [Tone::Plain].into_iter().chain(self.rows.iter().map(|(tone, _)| *tone));
        tones.zip(table.lines().map(|line| line.trim_end().to_owned())).collect()
    }

    fn table(&self, shown: &[usize]) -> Table {
        let mut table = Table::new();
        table.load_style(NOTHING);
        table.set_header(shown.iter().map(|column| self.columns[*column].0));
        for (_, cells) in &self.rows {
            table.add_row(shown.iter().map(|column| cells.get(*column).map_or("", String::as_str)));
        }
        for column in table.column_iter_mut() {
            column.set_padding((0, GAP));
        }
        table
    }
}

/// The width of standard output in columns: that of `COLUMNS` or of the terminal, or `None` if neither is known.
pub(crate) fn width() -> Option<u16> {
    let told = std::env::var("COLUMNS").ok().and_then(|columns| columns.trim().parse().ok());
    let terminal = || terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| width.0);
    told.or_else(terminal).filter(|width| *width > 0)
}

/// Whether standard output shows colours: it is a terminal, and the user has not set `NO_COLOR`.
pub(crate) fn is_coloured() -> bool {
    std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// A text as standard output shows it.
pub(crate) fn toned(tone: Tone, text: &str) -> String {
    if is_coloured() { tone.around(text) } else { text.to_owned() }
}

/// Breaks a text into lines that fit the terminal. All but the first begin with `indent` spaces.
pub(crate) fn wrapped(text: &str, indent: usize, width: Option<u16>) -> String {
    let width = width.map_or(usize::MAX, usize::from).saturating_sub(indent);
    // an option or an address stays in one piece, so that it can be copied
    let options = textwrap::Options::new(width).break_words(false).word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).join(&format!("\n{:indent$}", ""))
}

/// Prints a value as JSON in one line.
pub(crate) fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    match serde_json::to_string(value) {
        Ok(json) => print(&escape::json(&json)),
        Err(why) => Err(Failure::Refused(format!("the answer cannot be written as JSON: {why}"))),
    }
}

/// How long something takes or has taken, in its two largest units: `3m12s`.
pub(crate) fn age(milliseconds: f64) -> String {
    let seconds = (milliseconds / 1_000.0).max(0.0) as u64;
    let units = [(86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")];
    let first = units.iter().position(|(unit, _)| seconds >= *unit).unwrap_or(units.len() - 1);
    let mut left = seconds;
    let mut text = String::new();
    for (unit, name) in units.iter().skip(first).take(2) {
        if left >= *unit || text.is_empty() {
            text += &format!("{}{name}", left / unit);
        }
        left %= unit;
    }
    text
}

/// Milliseconds with three digits that mean something.
pub(crate) fn millis(value: f64) -> String {
    match value {
        value if value < 10.0 => format!("{value:.2} ms"),
        value if value < 100.0 => format!("{value:.1} ms"),
        value => format!("{value:.0} ms"),
    }
}

/// Returns whether an entry of a node's load is a limit, and so a reason for a warning when it is full.
pub(crate) fn is_limit(entry: &chinwag::Value) -> bool {
    entry.get("limit") != Some(&false.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing() -> Listing {
        let mut listing = Listing::new(&[("SID", 0), ("ADDRESS", 0), ("TAGS", 2), ("LIFE", 1)]);
        listing.row(Tone::Plain, ["8bc87", "127.0.0.1:8080", "zone=b", "3s"].map(str::to_owned));
        listing.row(Tone::Error, ["d3272", "127.0.0.1:8081", "", "2m"].map(str::to_owned));
        listing
    }

    #[test]
    fn a_narrow_terminal_shows_fewer_columns() {
        let whole = "SID    ADDRESS         TAGS    LIFE\n\
                     8bc87  127.0.0.1:8080  zone=b  3s\n\
                     d3272  127.0.0.1:8081          2m";
        assert_eq!(listing().render(None, false), whole);
        assert_eq!(listing().render(Some(35), false), whole);
        let fewer = "SID    ADDRESS         LIFE\n8bc87  127.0.0.1:8080  3s\nd3272  127.0.0.1:8081  2m";
        assert_eq!(listing().render(Some(34), false), fewer);
        let fewest = "SID    ADDRESS\n8bc87  127.0.0.1:8080\nd3272  127.0.0.1:8081";
        assert_eq!(listing().render(Some(5), false), fewest);
    }

    #[test]
    fn what_is_wrong_has_a_colour() {
        let coloured = listing().render(Some(5), true);
        assert!(coloured.ends_with("\n\x1b[31md3272  127.0.0.1:8081\x1b[0m"), "{coloured:?}");
        assert!(coloured.contains("\n8bc87  127.0.0.1:8080\n"), "{coloured:?}");
    }

    #[test]
    fn a_text_is_wrapped_between_words() {
        assert_eq!(wrapped("one two three four", 4, Some(12)), "one two\n    three\n    four");
        assert_eq!(wrapped("one two three four", 4, None), "one two three four");
        assert_eq!(wrapped("incomprehensibilities", 4, Some(12)), "incomprehensibilities");
    }

    #[test]
    fn an_age_has_its_two_largest_units() {
        let seconds = [(0, "0s"), (59, "59s"), (60, "1m"), (192, "3m12s"), (3_600, "1h"), (90_061, "1d1h")];
        for (seconds, text) in seconds {
            assert_eq!(age(f64::from(seconds) * 1_000.0), text);
        }
    }

    #[test]
    fn a_cell_cannot_control_the_terminal() {
        let mut listing = Listing::new(&[("SID", 0)]);
        listing.row(Tone::Plain, ["a\x1b[2J\nb".to_owned()]);
        assert_eq!(listing.render(None, false), "SID\na [2J b");
    }
}
