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
    match serde_json::from_str(text) {
        Err(why) if !why.is_data() => {
            // this bounds the nesting, and says where the text ends too early
            read_json(text).map_err(|unreadable| unreadable.why)?;
            json5::from_str(text).map_err(|why| why.to_string())
        }
        read => read.map_err(|why| why.to_string()),
    }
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
}
