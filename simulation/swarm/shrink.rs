//! Makes a scenario that fails smaller: events, nodes and faults are removed as long as it still fails.
//!
//! Each step lists smaller scenarios, and goes on with the first of the list that fails. Further cores only try later ones ahead of time,
//! so neither the result nor the number of runs depends on them.

use std::{cmp::Reverse, collections::BTreeSet, mem::discriminant};

use chinwag_protocol::overlay::Overlay;

use crate::{
    Latency, SimulationError, parallel,
    scenario::{Action, GroupChange, Scenario, Target},
};

/// The largest number of runs to shrink one failure. A long run counts several times.
const MAX_RUNS: u32 = 400;

/// For how many events a run counts once more, and how often it counts at most. They are guesses.
const EVENTS_PER_WEIGHT: usize = 16;
const MAX_WEIGHT: usize = 4;

/// How many of the last nodes are removed one by one.
const MAX_SINGLE: usize = 5;

/// Removes what a failure does not need. Returns the smaller scenario, and the number of runs.
///
/// # Errors
/// The error of `fails`. A smaller scenario that is invalid is skipped.
///
/// ```
/// use chinwag_simulation::{scenario::Scenario, swarm::shrink};
///
/// // whatever has a loss counts as a failure here
/// let mut scenario = Scenario::new(1, 12);
/// (scenario.loss, scenario.duplication) = (0.3, 0.1);
/// let (smallest, _) = shrink(scenario, |scenario| Ok(scenario.loss > 0.0))?;
/// assert!(smallest.nodes < 12 && smallest.duplication == 0.0);
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
pub fn shrink(
    scenario: Scenario,
    fails: impl Fn(&Scenario) -> Result<bool, SimulationError>,
) -> Result<(Scenario, u32), SimulationError> {
    Shrinking::run(scenario, &|candidates| first_failure(candidates.iter().map(|candidate| verdict(fails(candidate)))))
}

/// Returns what [`shrink`] returns, and uses all cores.
pub(crate) fn shrink_in_parallel(
    scenario: Scenario,
    fails: impl Fn(&Scenario) -> Result<bool, SimulationError> + Sync,
) -> Result<(Scenario, u32), SimulationError> {
    Shrinking::run(scenario, &|candidates| {
        first_failure(parallel::each(
            candidates.iter(),
            |candidate| verdict(fails(candidate)),
            |fails| !matches!(fails, Ok(false)),
        ))
    })
}

/// Counts an invalid scenario as one that passes.
fn verdict(fails: Result<bool, SimulationError>) -> Result<bool, SimulationError> {
    match fails {
        Err(SimulationError::Overlay(_) | SimulationError::Nodes(_) | SimulationError::Argument(_)) => Ok(false),
        fails => fails,
    }
}

fn first_failure(
    verdicts: impl IntoIterator<Item = Result<bool, SimulationError>>,
) -> Result<Option<usize>, SimulationError> {
    for (index, fails) in verdicts.into_iter().enumerate() {
        if fails? {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

/// Returns how often the run of a scenario counts. A failure that depends on exact timing stays long, and would take minutes for little gain.
fn weight(scenario: &Scenario) -> u32 {
    scenario.events.len().div_ceil(EVENTS_PER_WEIGHT).clamp(1, MAX_WEIGHT) as u32
}

/// Returns the index of the first scenario that fails.
type Search<'a> = dyn Fn(&[Scenario]) -> Result<Option<usize>, SimulationError> + 'a;

struct Shrinking<'a> {
    smallest: Scenario,
    /// The scenarios that need no second run.
    passed: Vec<Scenario>,
    runs: u32,
    /// The sum of the weights of the runs.
    spent: u32,
    search: &'a Search<'a>,
}

impl Shrinking<'_> {
    fn run(scenario: Scenario, search: &Search<'_>) -> Result<(Scenario, u32), SimulationError> {
        let mut shrinking = Shrinking { smallest: scenario, passed: Vec::new(), runs: 0, spent: 0, search };
        loop {
            let before = shrinking.smallest.clone();
            // the changes that make all further runs much cheaper go first
            shrinking.attempt(single_phases(&before))?;
            shrinking.simplify(fewer_nodes)?;
            shrinking.simplify(fewer_sorts)?;
            shrinking.remove_events()?;
            shrinking.simplify(simpler)?;
            if shrinking.smallest == before {
                return Ok((shrinking.smallest, shrinking.runs));
            }
        }
    }

    /// Makes the first of these changes with which the scenario still fails, and returns its index.
    fn attempt(&mut self, changes: impl IntoIterator<Item = Change>) -> Result<Option<usize>, SimulationError> {
        let mut indexes = Vec::new();
        let mut candidates = Vec::new();
        let mut planned = self.spent;
        for (index, change) in changes.into_iter().enumerate() {
            if planned >= MAX_RUNS {
                break;
            }
            let mut smaller = self.smallest.clone();
            change(&mut smaller);
            let is_new = smaller != self.smallest && !self.passed.contains(&smaller);
            if is_new && (is_fair(&smaller) || !is_fair(&self.smallest)) {
                planned += weight(&smaller);
                indexes.push(index);
                candidates.push(smaller);
            }
        }
        let found = (self.search)(&candidates)?;
        candidates.truncate(found.map_or(usize::MAX, |found| found + 1));
        self.runs += candidates.len() as u32;
        self.spent += candidates.iter().map(weight).sum::<u32>();
        if let Some(found) = found {
            self.smallest = candidates.remove(found);
        }
        self.passed.extend(candidates);
        Ok(found.map(|found| indexes[found]))
    }

    /// Removes ever shorter stretches of events, the latest first, because those after the failure can always go.
    fn remove_events(&mut self) -> Result<(), SimulationError> {
        let mut size = self.smallest.events.len();
        while size > 1 {
            size = size.min(self.smallest.events.len()).div_ceil(2).max(1);
            let mut end = self.smallest.events.len();
            while let Some(kept) = self.attempt((1..=end).rev().step_by(size).map(|end| removal(end, size)))? {
                end = end.saturating_sub((kept + 1) * size);
            }
        }
        Ok(())
    }

    /// Tries each change of a list, and repeats it for as long as it succeeds.
    fn simplify(&mut self, changes: fn(&Scenario) -> Vec<Change>) -> Result<(), SimulationError> {
        let mut next = 0;
        while let Some(skipped) = self.attempt(changes(&self.smallest).into_iter().skip(next))? {
            next += skipped;
        }
        Ok(())
    }
}

type Change = Box<dyn FnOnce(&mut Scenario)>;

/// Whether the events have what the checks assume. Otherwise, a smaller scenario can fail for a reason of its own: a node that leaves
/// without a disk does not return to its groups, a seed has to stay in `all`, and only membership contradicts lies.
fn is_fair(scenario: &Scenario) -> bool {
    scenario.events.iter().all(|event| match event.what {
        Action::Stop { node } | Action::Drain { node } if scenario.seeds.is_empty() => {
            scenario.disks.iter().any(|disk| disk.node == node)
        }
        Action::Groups { ref group, ref change, .. } if group == "all" => {
            !change.named().iter().any(|node| scenario.seeds.contains(node))
        }
        Action::Lie { .. } => scenario.watch.is_some(),
        _ => true,
    })
}

/// Returns the change that removes up to `size` events before the index `end`.
fn removal(end: usize, size: usize) -> Change {
    Box::new(move |smaller| drop(smaller.events.drain(end.saturating_sub(size)..end)))
}

/// Returns the ways to keep only the events between two checks. The cluster is whole at a check, so most failures need no others.
fn single_phases(scenario: &Scenario) -> Vec<Change> {
    let mut changes: Vec<Change> = Vec::new();
    let mut begin = 0;
    for phase in scenario.events.split_inclusive(|event| event.what == Action::Check {}) {
        let mut events = phase.to_vec();
        for event in &mut events {
            event.at = event.at.saturating_sub(begin);
        }
        begin += events.pop_if(|event| event.what == Action::Check {}).map_or(0, |check| check.at);
        changes.push(Box::new(move |smaller| smaller.events = events));
    }
    changes
}

/// Returns the ways to remove all events of one sort, the most frequent first. No stretch of time would remove them alone.
fn fewer_sorts(scenario: &Scenario) -> Vec<Change> {
    let mut sorts: Vec<(Action, usize)> = Vec::new();
    for event in &scenario.events {
        match sorts.iter_mut().find(|(sort, _)| is_same_sort(sort, &event.what)) {
            Some((_, count)) => *count += 1,
            None => sorts.push((event.what.clone(), 1)),
        }
    }
    sorts.sort_by_key(|(_, count)| Reverse(*count));
    let mut changes: Vec<Change> = Vec::new();
    for (sort, _) in sorts.into_iter().filter(|(_, count)| *count > 2) {
        changes.push(Box::new(move |smaller| smaller.events.retain(|event| !is_same_sort(&sort, &event.what))));
    }
    changes
}

fn is_same_sort(one: &Action, other: &Action) -> bool {
    match (one, other) {
        (Action::Act { name: one, .. }, Action::Act { name: other, .. }) => one == other,
        (Action::Strike { damage: one, .. }, Action::Strike { damage: other, .. }) => {
            discriminant(one) == discriminant(other)
        }
        _ => discriminant(one) == discriminant(other),
    }
}

/// Returns the ways to remove nodes, the boldest first.
fn fewer_nodes(scenario: &Scenario) -> Vec<Change> {
    let mut changes: Vec<Change> = Vec::new();
    let first_beside = scenario.nodes;
    let half = scenario.nodes / 2;
    let single = (0..scenario.nodes).rev().take(MAX_SINGLE).map(|node| node..node + 1);
    for removed in [half..first_beside, 0..half].into_iter().filter(|half| half.len() > 1).chain(single) {
        changes.push(Box::new(move |smaller| keep(smaller, |node| !removed.contains(&node))));
    }
    let mut first = scenario.nodes;
    for size in scenario.beside.iter().copied() {
        changes.push(Box::new(move |smaller| keep(smaller, |node| !(first..first + size).contains(&node))));
        changes.push(Box::new(move |smaller| keep(smaller, |node| !(first + size / 2..first + size).contains(&node))));
        first += size;
    }
    changes.push(Box::new(only_named));
    changes
}

/// Returns the ways to make the network and the events simpler.
fn simpler(scenario: &Scenario) -> Vec<Change> {
    let whole: [fn(&mut Scenario); 16] = [
        |smaller| smaller.latency = Latency::Constant(1),
        |smaller| smaller.links.clear(),
        |smaller| smaller.zones = None,
        |smaller| smaller.absent_seeds = 0,
        |smaller| smaller.max_members = None,
        |smaller| smaller.loss = 0.0,
        |smaller| smaller.duplication = 0.0,
        |smaller| {
            if smaller.realistic {
                smaller.bandwidth = None;
            }
        },
        |smaller| smaller.clocks.clear(),
        |smaller| smaller.disks.clear(),
        |smaller| {
            for disk in &mut smaller.disks {
                disk.write = Latency::Constant(1);
            }
        },
        |smaller| smaller.watch = None,
        |smaller| smaller.early = false,
        |smaller| smaller.retained = None,
        |smaller| smaller.overlay = Overlay::Clique,
        |smaller| smaller.shuffle = false,
    ];
    let mut changes: Vec<Change> = whole.into_iter().map(|change| -> Change { Box::new(change) }).collect();
    changes.push(Box::new(|smaller| {
        let first = smaller.events.iter().map(|event| event.at).min().unwrap_or_default();
        for event in &mut smaller.events {
            event.at -= first;
        }
    }));
    changes.push(Box::new(|smaller| {
        for event in &mut smaller.events {
            event.at /= 2;
        }
    }));
    for at in 0..scenario.events.len() {
        for change in [shorten, thin_out] {
            changes.push(Box::new(move |smaller| change(&mut smaller.events[at].what)));
        }
    }
    for at in 0..scenario.links.len() {
        changes.push(Box::new(move |smaller| _ = smaller.links.remove(at)));
    }
    for at in 0..scenario.disks.len() {
        changes.push(Box::new(move |smaller| _ = smaller.disks.remove(at)));
    }
    for &bounded in scenario.bounds.keys() {
        changes.push(Box::new(move |smaller| _ = smaller.bounds.remove(&bounded)));
    }
    for &demand in &scenario.demands {
        changes.push(Box::new(move |smaller| _ = smaller.demands.remove(&demand)));
    }
    changes
}

/// Makes a client or a roll end earlier, a message short, or a put or a start plain.
fn shorten(action: &mut Action) {
    match action {
        Action::Tell { bytes, .. } => *bytes = 0,
        Action::Start { through, .. } => through.clear(),
        Action::Groups { change: GroupChange::Put { array, subset, .. }, .. } => {
            *array = false;
            *subset = None;
        }
        Action::Client { every, lasts, .. } | Action::Use { every, lasts, .. } => {
            *lasts = if *lasts > *every { *lasts / 2 } else { 0 }
        }
        Action::Roll { nodes, .. } => nodes.truncate((nodes.len() - 1).max(1)),
        _ => {}
    }
}

/// Makes a client do less, or a roll begin with its second node.
fn thin_out(action: &mut Action) {
    match action {
        Action::Client { every, lasts, .. } | Action::Use { every, lasts, .. } if *every < *lasts => *every *= 4,
        Action::Roll { nodes, .. } if nodes.len() > 1 => *nodes = nodes.split_off(1),
        _ => {}
    }
}

impl Scenario {
    /// Removes nodes past a number, with the events that need them.
    pub(super) fn limit_nodes(&mut self, most: usize) {
        let first_beside = self.nodes;
        if most < self.nodes {
            self.overlay = Overlay::Clique;
            keep(self, |node| node < most || node >= first_beside);
            // the first node may have become the seed
            self.events.retain(|event| !matches!(event.what, Action::Arrive { node: 0 } | Action::Depart { node: 0 }));
        }
    }
}

/// Removes the nodes that nothing names.
fn only_named(scenario: &mut Scenario) {
    let of_events = scenario.events.iter().flat_map(|event| event.what.nodes());
    let of_links = scenario.links.iter().flat_map(|link| [link.from, link.to]);
    let named: BTreeSet<usize> =
        of_events.chain(of_links).chain(scenario.clocks.iter().map(|skew| skew.node)).collect();
    keep(scenario, |node| named.contains(&node));
}

/// Keeps some of the nodes, renumbered from 0, and everything that names only these.
fn keep(scenario: &mut Scenario, wanted: impl Fn(usize) -> bool) {
    // a network has at least one node
    let first = if (0..scenario.nodes).any(&wanted) { None } else { Some(0) };
    let kept: BTreeSet<usize> = (0..scenario.total()).filter(|node| wanted(*node)).chain(first).collect();
    let number = |node: &mut usize| *node = kept.range(..*node).count();
    let all_kept = |nodes: &[usize]| nodes.iter().all(|node| kept.contains(node));
    let keeps_some = |nodes: &mut Vec<usize>| {
        nodes.retain(|node| kept.contains(node));
        nodes.iter_mut().for_each(number);
        !nodes.is_empty()
    };
    scenario.events.retain_mut(|event| {
        match &mut event.what {
            Action::Partition { sides } => {
                sides.retain_mut(keeps_some);
                return !sides.is_empty();
            }
            Action::Put { on, members, .. } => {
                keeps_some(members);
                return keeps_some(on);
            }
            Action::Roll { nodes, .. } | Action::Slow { nodes, .. } => return keeps_some(nodes),
            Action::Lag { from: one, to: other, .. } | Action::Sever { sides: [one, other] } => {
                return keeps_some(one) && keeps_some(other);
            }
            Action::Start { node, through, .. } if kept.contains(node) => {
                number(node);
                keeps_some(through);
            }
            Action::Start { .. } => return false,
            Action::Groups { node, change: GroupChange::Put { members, .. }, .. } if kept.contains(node) => {
                number(node);
                keeps_some(members);
            }
            what if !all_kept(&what.nodes()) => return false,
            Action::Tell { node, .. }
            | Action::Act { node, .. }
            | Action::Work { node, .. }
            | Action::Share { node, .. }
            | Action::Disconnect { node }
            | Action::Stall { node, .. }
            | Action::Lie { node, .. }
            | Action::Crash { node }
            | Action::Vanish { node }
            | Action::Stop { node }
            | Action::Restart { node }
            | Action::Pause { node }
            | Action::Sleep { node }
            | Action::Arrive { node }
            | Action::Depart { node }
            | Action::Strike { target: Target::Node(node), .. }
            | Action::Drain { node }
            | Action::Leave { node }
            | Action::Rejoin { node }
            | Action::Jump { node, .. }
            | Action::Move { node, .. }
            | Action::Client { node, .. }
            | Action::Use { node, .. }
            | Action::Throttle { node, .. }
            | Action::Quit { node }
            | Action::Resume { node } => number(node),
            Action::Join { node, through, .. } => {
                number(node);
                through.iter_mut().for_each(number);
            }
            Action::Cut { from, to } | Action::Break { from, to } | Action::Edit { node: from, member: to, .. } => {
                number(from);
                number(to);
            }
            Action::Groups { node, change, .. } => {
                number(node);
                if let GroupChange::Add { member } | GroupChange::Rem { member, .. } = change {
                    number(member);
                }
            }
            Action::Clock(skew) => number(&mut skew.node),
            Action::Heal {}
            | Action::Check {}
            | Action::Loss { .. }
            | Action::Latency { .. }
            | Action::Rotate {}
            | Action::Strike { .. }
            | Action::Aim { .. } => {}
        }
        true
    });
    if !scenario.seeds.is_empty() {
        scenario.seeds.retain(|seed| kept.contains(seed));
        scenario.seeds.iter_mut().for_each(number);
        // a cluster with seeds keeps one
        scenario.seeds.resize(scenario.seeds.len().max(1), 0);
    }
    scenario.links.retain(|link| all_kept(&[link.from, link.to]));
    for link in &mut scenario.links {
        number(&mut link.from);
        number(&mut link.to);
    }
    scenario.clocks.retain(|skew| kept.contains(&skew.node));
    for skew in &mut scenario.clocks {
        number(&mut skew.node);
    }
    scenario.disks.retain(|disk| kept.contains(&disk.node));
    for disk in &mut scenario.disks {
        number(&mut disk.node);
    }
    let mut first = scenario.nodes;
    for size in &mut scenario.beside {
        let clique = first..first + *size;
        first = clique.end;
        *size = kept.range(clique).count();
    }
    scenario.beside.retain(|size| *size > 0);
    scenario.nodes = kept.range(..scenario.nodes).count();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Disk, Skew,
        scenario::{Link, ScenarioEvent},
    };

    #[test]
    fn shrinking_removes_what_a_failure_does_not_need() {
        let scenario = (0..).map(Scenario::drawn).filter(|scenario| scenario.seeds.is_empty()).find(|scenario| {
            scenario.events.len() > 10 && scenario.events.iter().any(|e| matches!(e.what, Action::Crash { node: 3.. }))
        });
        let needed = |what: &Action| matches!(what, Action::Crash { .. });
        let fails = |scenario: &Scenario| Ok(scenario.events.iter().any(|event| needed(&event.what)));
        let (shrunk, runs) = shrink(scenario.unwrap(), fails).unwrap();
        assert_eq!(shrunk.events.len(), 1, "{shrunk:?}");
        assert!(needed(&shrunk.events[0].what) && shrunk.total() == shrunk.events[0].what.nodes()[0] + 1, "{shrunk:?}");
        assert_eq!((shrunk.loss, shrunk.latency, shrunk.overlay), (0.0, Latency::Constant(1), Overlay::Clique));
        assert!(runs < MAX_RUNS);
    }

    /// Returns a scenario with an action for each letter, a second apart, and a check for each `|`.
    fn spelled(letters: &str) -> Scenario {
        let mut scenario = Scenario::new(1, 1);
        for (second, letter) in (0..).zip(letters.chars()) {
            let what = if letter == '|' { Action::Check {} } else { Action::Act { name: letter.into(), node: 0 } };
            scenario.events.push(ScenarioEvent { at: 1_000 * second, what });
        }
        scenario
    }

    fn count(scenario: &Scenario, letter: &str) -> usize {
        scenario.events.iter().filter(|event| matches!(&event.what, Action::Act { name, .. } if name == letter)).count()
    }

    #[test]
    fn all_cores_shrink_to_the_same_scenario_as_one() {
        for modulus in 2..8 {
            let scenario = spelled(&"abcab|".repeat(modulus));
            // many candidates fail, and each leads to another result
            let fails = |smaller: &Scenario| {
                std::thread::yield_now();
                let sum: u64 = smaller.events.iter().map(|event| event.at / 1_000).sum();
                Ok(count(smaller, "a") > 2 && !sum.is_multiple_of(modulus as u64))
            };
            assert_eq!(shrink_in_parallel(scenario.clone(), fails).unwrap(), shrink(scenario, fails).unwrap());
        }
    }

    #[test]
    fn other_phases_and_other_sorts_of_events_go_in_a_few_runs() {
        let scenario = spelled(&format!("{}|{}|cab", "ac".repeat(50), "baaaaaaaaa".repeat(4)));
        let long_runs = std::cell::Cell::new(0);
        let fails = |smaller: &Scenario| {
            long_runs.update(|runs| runs + u32::from(smaller.events.len() > 4));
            Ok(count(smaller, "b") >= 4)
        };
        assert_eq!(shrink(scenario, fails).unwrap().0.events.len(), 4);
        assert_eq!(long_runs.get(), 2);
    }

    #[test]
    fn a_long_failure_that_cannot_shrink_gets_fewer_runs() {
        let scenario = spelled(&"ab".repeat(100));
        let (shrunk, runs) = shrink(scenario.clone(), |_| Ok(false)).unwrap();
        assert_eq!((shrunk, runs), (scenario, MAX_RUNS / MAX_WEIGHT as u32));
    }

    #[test]
    fn removing_nodes_renumbers_the_others_everywhere() {
        let event = |what| ScenarioEvent { at: 1, what };
        let mut scenario = Scenario {
            nodes: 4,
            beside: vec![3, 1],
            links: vec![Link { from: 3, to: 6, latency: None, loss: Some(0.5) }],
            clocks: vec![Skew::none(1), Skew::none(7)],
            disks: vec![Disk::new(1, Latency::Constant(9)), Disk::new(7, Latency::Constant(9))],
            events: vec![
                event(Action::Join { node: 7, through: vec![3], ungrouped: false }),
                event(Action::Join { node: 5, through: vec![3], ungrouped: false }),
                event(Action::Put { group: "g".to_owned(), on: vec![1, 3], members: vec![1, 3, 5, 6] }),
                event(Action::Put { group: "h".to_owned(), on: vec![1], members: vec![6] }),
                event(Action::Vanish { node: 6 }),
                event(Action::Partition { sides: vec![vec![1], vec![0, 7]] }),
            ],
            overlay: Overlay::Clique,
            ..Scenario::plain(1)
        };
        keep(&mut scenario, |node| ![1, 5].contains(&node));
        assert_eq!((scenario.nodes, &scenario.beside[..]), (3, &[2, 1][..]));
        assert_eq!((scenario.links[0].from, scenario.links[0].to), (2, 4));
        assert_eq!(scenario.clocks, [Skew::none(5)]);
        assert_eq!(scenario.disks, [Disk::new(5, Latency::Constant(9))]);
        let left: Vec<Action> = scenario.events.iter().map(|event| event.what.clone()).collect();
        let wanted = [
            Action::Join { node: 5, through: vec![2], ungrouped: false },
            Action::Put { group: "g".to_owned(), on: vec![2], members: vec![2, 4] },
            Action::Vanish { node: 4 },
            Action::Partition { sides: vec![vec![0, 5]] },
        ];
        assert_eq!(left, wanted);
        keep(&mut scenario, |node| node == 5);
        assert_eq!((scenario.nodes, &scenario.beside[..]), (1, &[1][..]), "node 0 stays");
        scenario.check().unwrap();
    }

    #[test]
    fn a_node_that_is_stopped_keeps_its_disk() {
        let mut scenario = Scenario::new(1, 4);
        scenario.disks = (0..4).map(|node| Disk::new(node, Latency::Constant(1))).collect();
        scenario.events.push(ScenarioEvent { at: 0, what: Action::Stop { node: 2 } });
        let (smallest, _) = shrink(scenario, |scenario| Ok(!scenario.events.is_empty())).unwrap();
        assert_eq!((smallest.nodes, smallest.disks.len()), (1, 1));
    }
}
