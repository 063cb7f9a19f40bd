//! The scenarios in `scenarios/`, each of which a swarm has drawn and a node has failed, pass all checks.

use std::{
    fs,
    path::{Path, PathBuf},
};

use chinwag_simulation::scenario::Scenario;

/// Reads the scenarios of a folder, in the order of their names.
pub(crate) fn read_all(folder: &str) -> impl Iterator<Item = (PathBuf, Scenario)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/simulation").join(folder);
    let mut files = Vec::from_iter(fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()));
    assert!(!files.is_empty());
    files.sort();
    files.into_iter().map(|file| {
        let scenario = serde_json::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
        (file, scenario)
    })
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn saved_scenarios_pass() {
    for (file, scenario) in read_all("scenarios") {
        assert_eq!(scenario.run(false).unwrap().violations, [], "{}", file.display());
    }
}
