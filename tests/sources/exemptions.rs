//! The swarm excuses only what the manual allows.

use std::{fs, path::Path};

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)).unwrap()
}

#[test]
fn each_exemption_quotes_words_that_stand_in_the_manual() {
    for path in ["simulation/checks/exemptions.rs", "simulation/edits/allowance.rs"] {
        let source = read(path);
        let lines = Vec::from_iter(source.lines().map(str::trim));
        let variants = Vec::from_iter(lines.windows(2).filter(|pair| pair[1].starts_with(char::is_uppercase)));
        assert!(variants.len() > 10, "{path}");
        for pair in variants {
            let citation = pair[0].strip_prefix("/// `").and_then(|rest| rest.strip_suffix('"')?.split_once("`: \""));
            assert!(citation.is_some(), "{} cites no page", pair[1]);
            let (page, words) = citation.unwrap();
            let text = Vec::from_iter(read(page).split_whitespace()).join(" ");
            assert!(text.contains(words), "{} quotes {words:?}, which {page} does not say", pair[1]);
        }
    }
}
