//! Draws a small cluster in which one group is edited while nodes come, go and lose each other.

use rand::{RngExt as _, rngs::ChaCha8Rng, seq::index};

use super::{
    change::{Audience, GroupChange},
    cluster::CALM,
};
use crate::{
    Disk, GROUP, Latency,
    scenario::{Action, Edit, Scenario, ScenarioEvent},
};

/// A pause after which the check has little to excuse, in milliseconds.
pub(super) const REST: u64 = CALM.as_millis() as u64 + 1_000;

/// The group in which no node begins.
pub(super) const CREW: &str = "crew";

/// A scenario that is being drawn.
pub(super) struct Draft {
    pub scenario: Scenario,
    pub rng: ChaCha8Rng,
    pub group: &'static str,
    pub now: u64,
    /// The likely members, through which most calls go.
    pub members: Vec<usize>,
    /// Local edits excuse much, so most scenarios have none.
    pub has_local_edits: bool,
    /// How shared edits are made, and how private ones are.
    pub shared: &'static [Audience],
    pub private: Audience,
}

pub(crate) fn draw(seed: u64, mut rng: ChaCha8Rng) -> Scenario {
    let mut draft = Draft::new(seed, rng.random_range(3..=5), rng);
    draft.set_up();
    draft.group = draft.pick(&["all", GROUP, GROUP, GROUP, CREW, CREW, CREW, CREW, CREW, CREW]);
    if draft.group == CREW {
        draft.found_by_put();
    }
    let steps = draft.rng.random_range(3..=9);
    let certain_edit = draft.rng.random_range(0..steps);
    for step in 0..steps {
        draft.pause();
        match draft.rng.random_range(0..12) {
            _ if step == certain_edit => draft.edit(),
            0..5 => draft.edit(),
            5..8 => draft.restart(),
            8..10 => draft.fault(),
            _ => draft.newcomer(),
        }
    }
    draft.finish()
}

impl Draft {
    pub(super) fn new(seed: u64, nodes: usize, mut rng: ChaCha8Rng) -> Draft {
        Draft {
            scenario: Scenario { realistic: true, shuffle: true, watch: Some(1_000), ..Scenario::new(seed, nodes) },
            has_local_edits: rng.random_ratio(1, 3),
            rng,
            group: GROUP,
            now: 0,
            members: (0..nodes).collect(),
            shared: &[Audience::Group, Audience::Group, Audience::All],
            private: Audience::Local,
        }
    }

    pub(super) fn finish(mut self) -> Scenario {
        self.scenario.events.sort_by_key(|event| event.at);
        self.scenario
    }

    pub(super) fn pause(&mut self) {
        self.now += self.pick(&[0, 5, 100, 100, 500, 1_500, 4_000, 8_000, REST]);
    }

    pub(super) fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.rng.random_range(0..of.len())]
    }

    pub(super) fn add(&mut self, after: u64, what: Action) {
        self.scenario.events.push(ScenarioEvent { at: self.now + after, what });
    }

    pub(super) fn any(&mut self) -> usize {
        self.rng.random_range(0..self.scenario.total())
    }

    pub(super) fn likely_member(&mut self) -> usize {
        if self.members.is_empty() || self.rng.random_ratio(1, 5) {
            self.any()
        } else {
            self.pick(&self.members.clone())
        }
    }

    pub(super) fn some(&mut self, count: usize) -> Vec<usize> {
        index::sample(&mut self.rng, self.scenario.total(), count).into_vec()
    }

    pub(super) fn put(&mut self) -> GroupChange {
        let count = self.rng.random_range(2..=self.scenario.total());
        GroupChange::Put {
            members: self.some(count),
            array: self.rng.random(),
            subset: self.pick(&[None, None, Some(1), Some(6)]),
        }
    }

    pub(super) fn call(&mut self, node: usize, on: Audience, change: GroupChange) {
        if !on.is_private() {
            self.members.retain(|member| !change.concerns(*member));
            self.members.extend(change.admitted());
        }
        self.add(0, Action::Groups { node, on, group: self.group.to_owned(), change });
    }

    /// Draws the seeds, the network and the disks.
    pub(super) fn set_up(&mut self) {
        let nodes = self.scenario.nodes;
        self.scenario.seeds = (0..self.pick(&[1, 2])).collect();
        self.scenario.latency = self.pick(&[Latency::Constant(1), Latency::Uniform(1, 5), Latency::Uniform(1, 30)]);
        let disks = self.pick(&[0, nodes / 2, nodes - 1, nodes]);
        self.scenario.disks =
            self.some(disks).into_iter().map(|node| Disk::new(node, Latency::Uniform(1, 20))).collect();
    }

    pub(super) fn found_by_put(&mut self) {
        let node = self.any();
        let put = self.put();
        match self.rng.random_range(0..3) {
            0 => self.call(node, Audience::All, put),
            1 => self.put_locally_and_on_group(node, put),
            _ => {
                self.members = put.named().to_vec();
                self.add(
                    0,
                    Action::Put {
                        group: self.group.to_owned(),
                        on: self.members.clone(),
                        members: self.members.clone(),
                    },
                );
            }
        }
        self.now += self.pick(&[100, 4_000]);
    }

    pub(super) fn put_locally_and_on_group(&mut self, node: usize, put: GroupChange) {
        self.call(node, Audience::Local, put.clone());
        self.now += 10;
        self.call(node, Audience::Group, put);
    }

    pub(super) fn edit(&mut self) {
        let node = self.likely_member();
        if self.group == "all" {
            let member = self.rng.random_range(self.scenario.seeds.len()..self.scenario.nodes);
            let is_member = self.members.contains(&member);
            let change =
                if is_member { GroupChange::Rem { member, by_key: false } } else { GroupChange::Add { member } };
            return self.call(node, Audience::All, change);
        }
        let change = match self.rng.random_range(0..10) {
            0..2 => self.put(),
            2..5 => {
                let outside = Vec::from_iter((0..self.scenario.total()).filter(|node| !self.members.contains(node)));
                let is_any = outside.is_empty() || self.rng.random_ratio(1, 4);
                GroupChange::Add { member: if is_any { self.any() } else { self.pick(&outside) } }
            }
            5..9 => GroupChange::Rem { member: self.likely_member(), by_key: self.rng.random() },
            _ => GroupChange::Del,
        };
        let is_local = self.has_local_edits && self.rng.random();
        let on = if is_local { self.private } else { self.pick(self.shared) };
        self.call(node, on, change);
    }

    fn start(&mut self, after: u64, node: usize) {
        let declares = self.group != "all" && self.rng.random_ratio(if self.group == GROUP { 3 } else { 1 }, 4);
        let groups = Vec::from_iter(declares.then(|| self.group.to_owned()));
        let through = vec![self.rng.random_range(0..self.scenario.nodes)];
        let blank = self.rng.random_ratio(1, 5);
        self.members.extend(declares.then_some(node));
        self.add(after, Action::Start { node, through, groups, blank });
    }

    pub(super) fn end(&mut self, node: usize) {
        let end = match self.rng.random_range(0..5) {
            0 | 1 => Action::Stop { node },
            2 => Action::Vanish { node },
            _ => Action::Crash { node },
        };
        self.add(0, end);
    }

    pub(super) fn restart(&mut self) {
        let node = self.any();
        self.end(node);
        if self.rng.random_ratio(5, 6) {
            let down = self.pick(&[10, 500, 3_000, 10_000]);
            self.start(down, node);
        }
    }

    pub(super) fn fault(&mut self) {
        let node = self.rng.random_range(0..self.scenario.nodes);
        let count = self.rng.random_range(1..=self.scenario.total() / 2);
        let (fault, repair) = match self.rng.random_range(0..8) {
            0 | 1 => (Action::Pause { node }, Action::Resume { node }),
            2 => (Action::Cut { from: node, to: (node + 1) % self.scenario.total() }, Action::Heal {}),
            3 => (Action::Leave { node }, Action::Rejoin { node }),
            _ => (Action::Partition { sides: vec![self.some(count)] }, Action::Heal {}),
        };
        let lasts = self.pick(&[1_000, 6_000, 12_000, 20_000]);
        self.add(0, fault);
        self.add(lasts, repair);
    }

    /// A node that the cluster has never seen joins, is spawned, or is added.
    fn newcomer(&mut self) {
        if self.scenario.beside.len() == 2 {
            return self.edit();
        }
        let node = self.likely_member();
        let member = self.scenario.total();
        self.scenario.beside.push(1);
        if self.group == "all" || self.rng.random() {
            return self.start(0, member);
        }
        let how = self.pick(&[Edit::Spawn, Edit::Spawn, Edit::Spawn, Edit::Add]);
        self.members.push(member);
        self.add(0, Action::Edit { group: self.group.to_owned(), node, how, member });
    }
}
