//! Swarms that edit a group among joins, spawns, cuts and restarts.

use std::collections::BTreeMap;

use chinwag_simulation::{
    kinds::Kind,
    scenario::{Action, Scenario},
    swarm::Failure,
};

use crate::support::form::sized;

fn drawn(seed: u64) -> Scenario {
    Scenario::drawn_with(seed, &[Kind::Edits].into())
}

#[test]
fn edited_groups_end_as_their_operator_has_said() {
    // in the last one, an outsider puts a group that has the name and one member of a locally put group
    for seed in (1..=300).take(sized(0, 300)).chain([76_185]) {
        assert_eq!(drawn(seed).run(false).unwrap().violations, [], "seed {seed}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_usual_swarm_draws_every_edit_for_every_audience() {
    let scenarios = (0..sized(1_000, 2_000)).map(Scenario::drawn).filter(|scenario| *scenario == drawn(scenario.seed));
    let text = String::from_iter(scenarios.map(|scenario| scenario.to_json()));
    for on in ["local", "group", "all"] {
        for change in [r#"{"put""#, r#"{"add""#, r#"{"rem""#, r#""del""#] {
            assert!(text.contains(&format!(r#""on":"{on}","group":"crew","change":{change}"#)), "{change} on {on}");
        }
    }
    for word in ["array", "subset", "by_key", "spawn", "blank", "stop", "partition", r#""group":"all""#] {
        assert!(text.contains(word), "{word}");
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_deletion_that_cannot_reach_a_member_is_found_and_shrunk() {
    let text = r#"{"seed": 1, "nodes": 2, "latency": "constant:1", "seeds": [0], "watch": 1000, "events": [
        {"at": 0, "do": "break", "from": 0, "to": 1},
        {"at": 0, "do": "break", "from": 1, "to": 0},
        {"at": 0, "do": "groups", "node": 0, "on": "group", "group": "town", "change": {"add": {"member": 0}}},
        {"at": 1, "do": "groups", "node": 0, "on": "group", "group": "town", "change": "del"}
    ]}"#;
    let scenario: Scenario = serde_json::from_str(text).unwrap();
    let mut violations = scenario.run(false).unwrap().violations;
    violations.retain(|found| found.what.starts_with("in town, node 1 lists node 1"));
    assert_eq!(violations.len(), 1);
    let shrunk = Failure::of(scenario, violations, String::new()).unwrap().shrunk;
    assert_eq!(shrunk.events.iter().filter(|event| matches!(event.what, Action::Groups { .. })).count(), 1);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn rare_orders_of_edits_and_restarts_end_as_the_operator_has_said() {
    let scenarios: BTreeMap<String, Scenario> = serde_json::from_str(include_str!("edits.json")).unwrap();
    for (name, scenario) in scenarios {
        assert_eq!(scenario.run(false).unwrap().violations, [], "{name}");
    }
}
