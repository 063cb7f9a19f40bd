//! [`Recipe`]: all that a swarm knows of one kind of fault.

use rand::{RngExt as _, rngs::ChaCha8Rng};

use crate::{scenario::Scenario, swarm::day::Episode};

/// Adds the events or settings of a kind to a scenario.
type Addition = fn(&mut Scenario, &mut ChaCha8Rng);

/// The name of a kind, the scenarios that can have it, and how it is drawn.
pub(super) struct Recipe {
    pub name: &'static str,
    pub episode: Option<Episode>,
    pub fits_day: bool,
    pub tests_chinwag: bool,
    pub is_limit: bool,
    pub is_usual: bool,
    one_in: u32,
    condition: fn(&Scenario) -> bool,
    addition: Addition,
}

impl Recipe {
    /// Begins with a kind that adds nothing to a scenario.
    pub(super) fn named(name: &'static str) -> Recipe {
        Recipe {
            name,
            episode: None,
            fits_day: false,
            tests_chinwag: false,
            is_limit: false,
            is_usual: true,
            one_in: 1,
            condition: |_| true,
            addition: |_, _| {},
        }
    }

    /// Makes an addition to one in `scenarios` scenarios.
    pub(super) fn one_in(self, scenarios: u32, addition: Addition) -> Recipe {
        Recipe { one_in: scenarios, addition, ..self }
    }

    /// Leaves the addition out of the scenarios that do not meet a condition.
    pub(super) fn only_if(self, condition: fn(&Scenario) -> bool) -> Recipe {
        Recipe { condition, ..self }
    }

    /// Makes the kind an episode of an operator's day.
    pub(super) fn episode(self, episode: Episode) -> Recipe {
        Recipe { episode: Some(episode), ..self.also_in_days() }
    }

    pub(super) fn also_in_days(self) -> Recipe {
        Recipe { fits_day: true, ..self }
    }

    pub(super) fn testing_chinwag(self) -> Recipe {
        Recipe { tests_chinwag: true, ..self.also_in_days() }
    }

    pub(super) fn replacing_a_limit(self) -> Recipe {
        Recipe { is_limit: true, ..self }
    }

    pub(super) fn on_request(self) -> Recipe {
        Recipe { is_usual: false, ..self }
    }

    /// Makes the addition, if the generator draws it.
    pub(super) fn draw(&self, scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
        if rng.random_range(0..self.one_in) != 0 {
            return;
        }
        if (self.condition)(scenario) {
            (self.addition)(scenario, rng);
        }
        scenario.events.sort_by_key(|event| event.at);
    }
}
