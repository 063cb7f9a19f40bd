//! Reads the files that people write for this program.

use std::{
    fs::File,
    io::{self, BufRead as _, Read as _},
    path::Path,
};

use chinwag_simulation::scenario::Scenario;

use crate::options::typed::read_json;

/// The size of the largest text, in bytes.
pub(crate) const MAX_BYTES: u64 = 64 << 20;

/// Reads a file of text. The error names the file.
pub(crate) fn text(file: &Path) -> Result<String, String> {
    let text = File::open(file).and_then(|file| chinwag::tools::read_text(file, MAX_BYTES));
    text.map_err(|why| format!("cannot read {}: {why}", file.display()))
}

/// Reads all of standard input.
pub(crate) fn standard_input() -> io::Result<String> {
    chinwag::tools::read_text(io::stdin().lock(), MAX_BYTES)
}

/// Reads the next line of standard input, and leaves the rest.
pub(crate) fn line_of_standard_input(most_bytes: u64) -> io::Result<String> {
    let mut line = Vec::new();
    io::stdin().lock().take(most_bytes + 1).read_until(b'\n', &mut line)?;
    chinwag::tools::read_text(&line[..], most_bytes)
}

/// Reads a scenario in JSON or JSON5. The error names the file.
pub(crate) fn scenario(file: &Path) -> Result<Scenario, String> {
    parse_scenario(&text(file)?).map_err(|why| format!("{} is not a scenario: {why}", file.display()))
}

fn parse_scenario(text: &str) -> Result<Scenario, String> {
    // a value takes 1.0 for a whole number, and its errors name their field
    read_json(text).map_err(|unreadable| unreadable.why)?.deserialize().map_err(|why| why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_may_have_comments_and_trailing_commas() {
        let clean =
            r#"{"seed": 1, "nodes": 4, "latency": "constant:1", "events": [{"at": 5, "do": "tell", "node": 0}]}"#;
        let typed =
            "// four nodes\n{seed: 1, nodes: 4, latency: 'constant:1', events: [{at: 5, do: 'tell', node: 0},],}";
        assert_eq!(parse_scenario(typed).unwrap(), parse_scenario(clean).unwrap());
        assert!(parse_scenario("{seed: 1,\n").unwrap_err().contains("line 2"));
    }

    #[test]
    fn a_scenario_takes_whole_numbers_as_floats_and_names_the_field_that_it_refuses() {
        let with = |seed: &str, at: &str, node: &str| {
            let event = format!(r#"{{"at": {at}, "do": "tell", "node": {node}}}"#);
            parse_scenario(&format!(r#"{{"seed": {seed}, "nodes": 4, "latency": "constant:1", "events": [{event}]}}"#))
        };
        assert_eq!(with("1.0", "5e0", "2.0").unwrap(), with("1", "5", "2").unwrap());
        assert_eq!(with(&u64::MAX.to_string(), "5", "2").unwrap().seed, u64::MAX);
        for (refused, field) in
            [(with("1.5", "5", "2"), "seed"), (with("1", "-5", "2"), "at: "), (with("1", "5", "\"a\""), "node: ")]
        {
            assert!(refused.as_ref().is_err_and(|why| why.contains(field)), "{field}: {refused:?}");
        }
    }
}
