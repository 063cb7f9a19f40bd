//! The scenarios in `scenarios/`, each of which a swarm has drawn and a node has failed, pass all checks.

use std::{fs, path::Path};

use chinwag_simulation::scenario::Scenario;

use crate::support::form::{one_in, sized};

#[test]
fn saved_scenarios_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/simulation/scenarios");
    let mut files = Vec::from_iter(fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()));
    assert!(files.len() >= 2);
    files.sort();
    // the short form takes scenarios with few nodes and no flood
    for file in one_in(14, files.into_iter().skip(sized(6, 0))) {
        let scenario: Scenario = serde_json::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
        assert_eq!(scenario.run(false).unwrap().violations, [], "{}", file.display());
    }
}
