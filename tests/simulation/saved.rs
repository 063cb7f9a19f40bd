//! The scenarios in `scenarios/` pass all checks. Most of them a swarm has drawn, and a node has failed. Those whose names begin with
//! `exemption_` show that an exemption of the checks is needed.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use chinwag_simulation::scenario::Scenario;

/// The scenarios that are kept for a delay which nodes still have.
const DELAYED: [&str; 2] =
    ["gossip_waits_after_a_put_has_replaced_the_members", "newcomer_waits_for_a_replayed_rumor_that_nobody_retains"];

fn in_checkout(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Reads the scenarios of a folder, in the order of their names.
pub(crate) fn read_all(folder: &str) -> impl Iterator<Item = (PathBuf, Scenario)> {
    let entries = fs::read_dir(in_checkout("tests/simulation").join(folder)).unwrap();
    let mut files = Vec::from_iter(entries.map(|file| file.unwrap().path()));
    files.retain(|file| !file.ends_with("README.md"));
    files.sort();
    files.into_iter().map(|file| {
        let scenario = serde_json::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
        (file, scenario)
    })
}

/// Returns the names of the variants of the enum in a file.
fn variants(path: &str) -> Vec<String> {
    let source = fs::read_to_string(in_checkout(path)).unwrap();
    let lines = source.lines().filter_map(|line| line.trim().strip_suffix(','));
    lines.filter(|name| name.chars().all(char::is_alphabetic)).map(str::to_owned).collect()
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn saved_scenarios_pass() {
    let allowances = variants("simulation/edits/allowance.rs").into_iter().map(|name| format!("Edit({name})"));
    let mut unused = BTreeSet::from_iter(variants("simulation/checks/exemptions.rs").into_iter().chain(allowances));
    assert!(unused.len() > 20);
    for (file, scenario) in read_all("scenarios") {
        let outcome = scenario.run(false).unwrap();
        assert_eq!(outcome.violations, [], "{}", file.display());
        let is_delayed = DELAYED.iter().any(|name| file.file_stem().unwrap() == *name);
        assert_eq!(!outcome.delays.is_empty(), is_delayed, "{}: {:?}", file.display(), outcome.delays);
        unused.retain(|name| !outcome.exemptions.contains(name));
    }
    assert!(unused.is_empty(), "no scenario needs {unused:?}: save one that does, or remove the exemption");
}
