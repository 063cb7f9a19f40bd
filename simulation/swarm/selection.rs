//! Makes the day of an application obey [`with`](super::Swarm::with) and [`without`](super::Swarm::without).

use std::collections::BTreeSet;

use rand::{RngExt as _, rngs::ChaCha8Rng};

use crate::{
    Skew,
    kinds::Kind,
    scenario::{Action, Damage, Scenario, ScenarioEvent},
    seeds::pick,
    swarm::day::MORNING,
};

/// The kinds of other scenarios that such a day can have, too.
const BORROWED_KINDS: [Kind; 6] = [Kind::Silent, Kind::Restarts, Kind::Clocks, Kind::Disks, Kind::Secrets, Kind::Slow];

/// Returns whether the day of an application can have a kind. The others test chinwag itself.
pub(super) fn suits_application(kind: Kind) -> bool {
    kind.fits_day() && !kind.tests_chinwag() || BORROWED_KINDS.contains(&kind) || kind == Kind::Joins
}

/// Adds the kinds that no day has by itself, each at some time of the day.
pub(super) fn add(day: &mut Scenario, kinds: &BTreeSet<Kind>, mut rng: ChaCha8Rng) {
    let last = day.events.last().map_or(0, |event| event.at).max(MORNING);
    for kind in BORROWED_KINDS.into_iter().filter(|kind| kinds.contains(kind)) {
        let mut drawn = Scenario::new(day.seed, day.nodes);
        kind.draw(&mut drawn);
        let begin = rng.random_range(0..last);
        let faults = drawn.events.into_iter().filter(|event| !matches!(event.what, Action::Tell { .. }));
        day.events.extend(faults.map(|event| ScenarioEvent { at: begin + event.at, ..event }));
        if !drawn.disks.is_empty() {
            day.disks = drawn.disks;
        }
    }
    if kinds.contains(&Kind::Clocks) && rng.random() {
        day.clocks = (0..day.nodes).map(|node| Skew::none(node).rate(pick(&[0.8, 1.0, 1.25], &mut rng))).collect();
    }
    if kinds.contains(&Kind::Joins) && !kinds.contains(&Kind::Arrivals) {
        Kind::Arrivals.draw(day);
    }
}

/// Removes the faults of some kinds, also from storms and from the episodes of other kinds.
pub(super) fn remove(scenario: &mut Scenario, excluded: &BTreeSet<Kind>) {
    if excluded.contains(&Kind::Silent) {
        for event in &mut scenario.events {
            match &mut event.what {
                Action::Vanish { node } => event.what = Action::Crash { node: *node },
                Action::Strike { damage: damage @ Damage::Vanish, .. } => *damage = Damage::Crash,
                _ => {}
            }
        }
    }
    scenario.events.retain(|event| !kinds_of(&event.what).iter().any(|kind| excluded.contains(kind)));
    if excluded.contains(&Kind::Disks) {
        scenario.disks.clear();
    }
    if excluded.contains(&Kind::Zones) {
        scenario.zones = None;
    }
    if excluded.contains(&Kind::Lags) {
        scenario.links.clear();
    }
}

/// Returns the kinds that an action belongs to. Healing restarts a node that has ended, so each end is a restart.
fn kinds_of(action: &Action) -> &'static [Kind] {
    match action {
        Action::Crash { .. }
        | Action::Vanish { .. }
        | Action::Restart { .. }
        | Action::Strike { damage: Damage::Crash | Damage::Vanish, .. } => &[Kind::Restarts, Kind::Outages],
        Action::Roll { nodes, .. } if nodes.len() > 1 => &[Kind::Restarts, Kind::Rolls],
        Action::Roll { .. }
        | Action::Drain { .. }
        | Action::Stop { .. }
        | Action::Strike { damage: Damage::Drain, .. } => &[Kind::Restarts, Kind::Drains],
        Action::Partition { .. }
        | Action::Pause { .. }
        | Action::Resume { .. }
        | Action::Disconnect { .. }
        | Action::Strike { damage: Damage::Isolate | Damage::Pause, .. } => &[Kind::Splits],
        Action::Cut { .. } | Action::Strike { damage: Damage::Cut { .. }, .. } => &[Kind::Cuts],
        Action::Sever { .. } => &[Kind::Cuts, Kind::Borders],
        Action::Lag { .. } | Action::Strike { damage: Damage::Lag { .. }, .. } => &[Kind::Lags],
        Action::Arrive { .. } => &[Kind::Arrivals, Kind::Joins],
        Action::Loss { .. } => &[Kind::Losses],
        Action::Jump { .. } => &[Kind::Jumps, Kind::Clocks],
        _ => &[],
    }
}

/// Removes the arrivals and departures that would leave fewer nodes than the application needs.
pub(super) fn keep_enough_nodes(day: &mut Scenario, least: usize) {
    let mut missing = 0;
    let spare = day.nodes.saturating_sub(least);
    day.events.retain(|event| {
        let is_turnover = matches!(event.what, Action::Arrive { .. } | Action::Depart { .. });
        missing += usize::from(is_turnover);
        !is_turnover || missing <= spare
    });
}
