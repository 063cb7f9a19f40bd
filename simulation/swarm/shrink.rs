//! Makes a scenario that fails smaller: events, nodes and faults are removed as long as it still fails.

use std::collections::BTreeSet;

use chinwag_protocol::overlay::Overlay;

use crate::{
    Latency, SimulationError,
    scenario::{Action, Scenario},
};

/// The largest number of runs to shrink one failure.
const MOST_RUNS: u32 = 400;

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
    let (mut smallest, mut runs) = (scenario, 0);
    'again: loop {
        for smaller in smaller(&smallest) {
            if runs >= MOST_RUNS {
                break 'again;
            }
            runs += 1;
            match fails(&smaller) {
                Ok(true) => {
                    smallest = smaller;
                    continue 'again;
                }
                Ok(false)
                | Err(SimulationError::Overlay(_) | SimulationError::Nodes(_) | SimulationError::Argument(_)) => {}
                Err(why) => return Err(why),
            }
        }
        break;
    }
    Ok((smallest, runs))
}

/// Whether the events have what the checks assume. Otherwise, a smaller scenario can fail for a reason of its own: a node that leaves
/// without a disk does not return to its groups, and only membership contradicts lies.
fn is_fair(scenario: &Scenario) -> bool {
    scenario.events.iter().all(|event| match event.what {
        Action::Stop { node } | Action::Drain { node } if scenario.seeds.is_empty() => {
            scenario.disks.iter().any(|disk| disk.node == node)
        }
        Action::Lie { .. } => scenario.watch.is_some(),
        _ => true,
    })
}

/// Smaller scenarios to try, the smallest first.
fn smaller(scenario: &Scenario) -> Vec<Scenario> {
    let mut tried = Vec::new();
    let mut with = |change: &dyn Fn(&mut Scenario)| {
        let mut smaller = scenario.clone();
        change(&mut smaller);
        if smaller != *scenario && (is_fair(&smaller) || !is_fair(scenario)) {
            tried.push(smaller);
        }
    };
    let count = scenario.events.len();
    let mut size = count / 2;
    while size > 0 {
        for start in (0..count).step_by(size) {
            with(&|smaller| drop(smaller.events.drain(start..(start + size).min(count))));
        }
        size /= 2;
    }
    for nodes in [scenario.nodes / 2, scenario.nodes.saturating_sub(1)] {
        if nodes > 0 {
            with(&|smaller| keep(smaller, |node| node < nodes || node >= scenario.nodes));
        }
    }
    let mut first = scenario.nodes;
    for size in &scenario.beside {
        let clique = first..first + size;
        with(&|smaller| keep(smaller, |node| !clique.contains(&node)));
        with(&|smaller| keep(smaller, |node| !clique.contains(&node) || node < clique.start + size / 2));
        first += size;
    }
    with(&only_named);
    with(&|smaller| smaller.events.iter_mut().for_each(|event| event.at /= 2));
    with(&|smaller| smaller.links.clear());
    with(&|smaller| smaller.zones = None);
    with(&|smaller| smaller.absent_seeds = 0);
    with(&|smaller| smaller.max_members = None);
    for at in 0..scenario.links.len() {
        with(&|smaller| {
            smaller.links.remove(at);
        });
    }
    with(&|smaller| {
        for event in &mut smaller.events {
            if let Action::Tell { bytes, .. } = &mut event.what {
                *bytes = 0;
            }
        }
    });
    for at in 0..count {
        for change in [shorten, thin_out] {
            with(&|smaller| change(&mut smaller.events[at].what));
        }
    }
    with(&|smaller| smaller.loss = 0.0);
    with(&|smaller| smaller.duplication = 0.0);
    with(&|smaller| smaller.clocks.clear());
    with(&|smaller| smaller.disks.clear());
    for at in 0..scenario.disks.len() {
        with(&|smaller| {
            smaller.disks.remove(at);
        });
    }
    with(&|smaller| smaller.disks.iter_mut().for_each(|disk| disk.write = Latency::Constant(1)));
    with(&|smaller| smaller.watch = None);
    with(&|smaller| smaller.early = false);
    for demand in &scenario.demands {
        with(&|smaller| smaller.demands.retain(|other| other != demand));
    }
    with(&|smaller| smaller.retained = None);
    with(&|smaller| smaller.overlay = Overlay::Clique);
    with(&|smaller| smaller.latency = Latency::Constant(1));
    tried
}

/// Makes a client or a roll end earlier.
fn shorten(action: &mut Action) {
    match action {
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
    scenario.events.retain_mut(|event| {
        match &mut event.what {
            Action::Partition { sides } => {
                sides.iter_mut().for_each(|side| side.retain(|node| kept.contains(node)));
                sides.retain(|side| !side.is_empty());
                sides.iter_mut().flatten().for_each(number);
                return !sides.is_empty();
            }
            Action::Put { on, members, .. } => {
                for nodes in [&mut *on, members] {
                    nodes.retain(|node| kept.contains(node));
                    nodes.iter_mut().for_each(number);
                }
                return !on.is_empty();
            }
            Action::Roll { nodes, .. } | Action::Slow { nodes, .. } => {
                nodes.retain(|node| kept.contains(node));
                nodes.iter_mut().for_each(number);
                return !nodes.is_empty();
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
            | Action::Drain { node }
            | Action::Leave { node }
            | Action::Rejoin { node }
            | Action::Jump { node, .. }
            | Action::Move { node, .. }
            | Action::Client { node, .. }
            | Action::Resume { node } => number(node),
            Action::Join { node, through, .. } => {
                number(node);
                through.iter_mut().for_each(number);
            }
            Action::Cut { from, to } | Action::Break { from, to } => {
                number(from);
                number(to);
            }
            Action::Clock(skew) => number(&mut skew.node),
            Action::Heal {} | Action::Loss { .. } | Action::Latency { .. } | Action::Rotate {} => {}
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
    scenario.clocks.iter_mut().for_each(|skew| number(&mut skew.node));
    scenario.disks.retain(|disk| kept.contains(&disk.node));
    scenario.disks.iter_mut().for_each(|disk| number(&mut disk.node));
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
        assert!(runs < MOST_RUNS);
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
