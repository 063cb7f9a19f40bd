//! The scenarios in `open/` show faults that swarms have found, and that nodes still have.
//!
//! The commit that fixes one moves its file to `scenarios/`.

use chinwag_simulation::scenario::{Action, Bounded, Scenario};

use crate::saved::read_all;

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn open_faults_are_found() {
    for (file, scenario) in read_all("open") {
        let violations = scenario.run(false).unwrap().violations;
        assert_ne!(violations, [], "{} passes: move it to scenarios/", file.display());
    }
}

#[test]
fn nine_in_ten_drawn_scenarios_are_small_and_each_bound_is_sometimes_tiny() {
    let drawn = Vec::from_iter((0..1_000).map(Scenario::drawn));
    assert!(drawn.iter().filter(|scenario| (2..=6).contains(&scenario.total())).count() >= 900);
    assert!(drawn.iter().any(|scenario| scenario.nodes > 12));
    let uses_groups =
        |scenario: &&Scenario| scenario.events.iter().any(|event| matches!(event.what, Action::Use { .. }));
    for bounded in Bounded::ALL {
        assert!(drawn.iter().filter(uses_groups).any(|scenario| scenario.bounds.contains_key(bounded)), "{bounded:?}");
    }
}
