//! Makes a scenario that fails smaller: events, nodes and faults are removed as long as it still fails.

use std::collections::BTreeSet;

use chinwag_protocol::overlay::Overlay;

use crate::{
    Latency, SimulationError,
    scenario::{Action, GroupChange, Scenario, Target},
};

/// The largest number of runs to shrink one failure.
const MAX_RUNS: u32 = 400;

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
    let mut shrinking = Shrinking { smallest: scenario, runs: 0, fails };
    loop {
        let before = shrinking.smallest.clone();
        // runs with fewer nodes are cheaper, so those go first
        shrinking.simplify(fewer_nodes)?;
        shrinking.remove_events()?;
        shrinking.simplify(simpler)?;
        if shrinking.smallest == before {
            return Ok((shrinking.smallest, shrinking.runs));
        }
    }
}

struct Shrinking<F> {
    smallest: Scenario,
    runs: u32,
    fails: F,
}

impl<F: Fn(&Scenario) -> Result<bool, SimulationError>> Shrinking<F> {
    /// Makes a change if the scenario fails with it, too. Returns whether it has.
    fn attempt(&mut self, change: impl FnOnce(&mut Scenario)) -> Result<bool, SimulationError> {
        let mut smaller = self.smallest.clone();
        change(&mut smaller);
        if self.runs >= MAX_RUNS || smaller == self.smallest || !is_fair(&smaller) && is_fair(&self.smallest) {
            return Ok(false);
        }
        self.runs += 1;
        let fails = match (self.fails)(&smaller) {
            Err(SimulationError::Overlay(_) | SimulationError::Nodes(_) | SimulationError::Argument(_)) => false,
            fails => fails?,
        };
        if fails {
            self.smallest = smaller;
        }
        Ok(fails)
    }

    /// Removes ever shorter stretches of events, the latest first, because those after the failure can always go.
    fn remove_events(&mut self) -> Result<(), SimulationError> {
        let mut size = self.smallest.events.len();
        while size > 1 {
            size = size.min(self.smallest.events.len()).div_ceil(2);
            let mut end = self.smallest.events.len();
            while end > 0 {
                let start = end.saturating_sub(size);
                self.attempt(|smaller| drop(smaller.events.drain(start..end)))?;
                end = start;
            }
        }
        Ok(())
    }

    /// Tries each change of a list, and repeats it for as long as it succeeds.
    fn simplify(&mut self, changes: fn(&Scenario) -> Vec<Change>) -> Result<(), SimulationError> {
        let mut next = 0;
        while let Some(change) = changes(&self.smallest).into_iter().nth(next) {
            next += usize::from(!self.attempt(change)?);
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
        Action::Client { every, lasts, .. } => *lasts = if *lasts > *every { *lasts / 2 } else { 0 },
        Action::Roll { nodes, .. } => nodes.truncate((nodes.len() - 1).max(1)),
        _ => {}
    }
}

/// Makes a client do less, or a roll begin with its second node.
fn thin_out(action: &mut Action) {
    match action {
        Action::Client { every, lasts, .. } if *every < *lasts => *every *= 4,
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
