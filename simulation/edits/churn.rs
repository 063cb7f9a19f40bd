//! Draws a few servers whose groups are edited and used, while workers come and go.
//!
//! Each scenario has only some sorts of steps, and so repeats these often enough to fill the node's records.

use std::collections::BTreeMap;

use rand::{RngExt as _, rngs::ChaCha8Rng, seq::IndexedRandom as _};

use super::{
    change::{Audience, GroupChange},
    draw::{CREW, Draft, REST},
};
use crate::{
    GROUP, Latency,
    scenario::{Action, Damage, Operation, SMALL, Scenario, ScenarioEvent, Target},
    seeds::pick,
};

/// The most addresses of a scenario with many workers.
const MAX_ADDRESSES: usize = 14;

const STEPS: [fn(&mut Churn); 14] = [
    Churn::edit,
    Churn::edit,
    Churn::recreate,
    Churn::put_as_the_course_does,
    Churn::put_ring,
    Churn::run_jobs,
    Churn::turn_over,
    Churn::turn_over,
    Churn::replace_worker,
    Churn::expel,
    Churn::restart,
    Churn::restart_all,
    Churn::fault,
    Churn::strike,
];

struct Churn {
    draft: Draft,
    /// The likely members of the groups that the draft is not editing now.
    others: BTreeMap<&'static str, Vec<usize>>,
    /// The workers that run.
    workers: Vec<usize>,
    max_addresses: usize,
    jobs: usize,
    /// Whether each worker has a group of its own.
    has_job_groups: bool,
}

pub(crate) fn draw(seed: u64, mut rng: ChaCha8Rng) -> Scenario {
    let max_addresses = if rng.random_ratio(1, 8) { MAX_ADDRESSES } else { SMALL };
    let servers = pick(&[2, 3, 3, 3, 4, 4, 5], &mut rng);
    let mut draft = Draft::new(seed, servers, rng);
    draft.shared = &[Audience::Group, Audience::All, Audience::Command];
    draft.private = draft.pick(&[Audience::Local, Audience::Relayed]);
    draft.set_up();
    if draft.rng.random_ratio(1, 6) {
        draft.scenario.latency = Latency::Constant(40);
    }
    let has_job_groups = draft.rng.random_ratio(1, 3);
    let mut churn =
        Churn { draft, others: BTreeMap::new(), workers: Vec::new(), max_addresses, jobs: 0, has_job_groups };
    churn.found();
    let count = churn.draft.rng.random_range(3..=7);
    let mut steps = Vec::from_iter(STEPS.sample(&mut churn.draft.rng, count).copied());
    if max_addresses > SMALL {
        steps.extend([Churn::turn_over as fn(&mut Churn); 3]);
    }
    for _ in 0..churn.draft.rng.random_range(6..=14) {
        churn.draft.pause();
        let group = churn.draft.pick(&[GROUP, CREW, CREW]);
        churn.turn_to(group);
        churn.use_briefly();
        churn.draft.pick(&steps)(&mut churn);
    }
    churn.use_throughout();
    churn.draft.finish()
}

impl Churn {
    fn turn_to(&mut self, group: &'static str) {
        self.others.insert(self.draft.group, std::mem::take(&mut self.draft.members));
        self.draft.members = self.others.remove(group).unwrap_or_default();
        self.draft.group = group;
    }

    fn server(&mut self) -> usize {
        self.draft.rng.random_range(0..self.draft.scenario.nodes)
    }

    /// The second group is put, or some servers are started in it.
    fn found(&mut self) {
        self.turn_to(CREW);
        if self.draft.rng.random_ratio(2, 3) {
            return self.draft.found_by_put();
        }
        for _ in 0..2 {
            let node = self.server();
            self.draft.members.push(node);
            self.start(0, node, vec![CREW.to_owned()]);
            self.draft.now += 1_000;
        }
    }

    fn start(&mut self, after: u64, node: usize, groups: Vec<String>) {
        let through = vec![self.server()];
        self.draft.add(after, Action::Start { node, through, groups, blank: false });
    }

    /// Adds a client that makes this many attempts. Most clients use a member.
    fn client(&mut self, at: u64, what: Operation, lasts: u64, attempts: u64) {
        let node = if what == Operation::Census { self.draft.any() } else { self.draft.likely_member() };
        let what =
            Action::Use { node, group: self.draft.group.to_owned(), what, every: (lasts / attempts).max(1), lasts };
        self.draft.scenario.events.push(ScenarioEvent { at, what });
    }

    fn operation(&mut self) -> Operation {
        self.draft.pick(&[
            Operation::Gossip,
            Operation::Gossip,
            Operation::Gossip,
            Operation::Replay,
            Operation::Mark,
            Operation::Census,
        ])
    }

    /// Adds a client around the next step.
    fn use_briefly(&mut self) {
        let lasts = self.draft.pick(&[20, 200, 2_000, 6_000]);
        let what = self.operation();
        self.client(self.draft.now.saturating_sub(lasts / 4), what, lasts, 4);
    }

    /// Adds clients that run from the beginning until the cluster has come to rest.
    fn use_throughout(&mut self) {
        let lasts = self.draft.now + self.draft.pick(&[2_000, 2 * REST]);
        for group in [GROUP, CREW] {
            self.turn_to(group);
            for what in [Operation::Gossip, self.operation(), Operation::Census] {
                self.client(0, what, lasts, 10);
            }
        }
    }

    fn edit(&mut self) {
        self.draft.edit();
    }

    fn restart(&mut self) {
        self.draft.restart();
    }

    fn fault(&mut self) {
        self.draft.fault();
    }

    fn share(&mut self, change: GroupChange) {
        let node = self.server();
        let on = self.draft.pick(&[Audience::All, Audience::Command]);
        self.draft.call(node, on, change);
    }

    fn recreate(&mut self) {
        self.share(GroupChange::Del);
        self.draft.now += self.draft.pick(&[200, 1_000, 6_000]);
        let put = self.draft.put();
        self.share(put);
    }

    fn put_as_the_course_does(&mut self) {
        let node = self.draft.likely_member();
        let put = self.draft.put();
        self.draft.put_locally_and_on_group(node, put);
    }

    /// Does what `chinwag groups put --overlay ring` does.
    fn put_ring(&mut self) {
        if !self.draft.has_local_edits {
            return self.edit();
        }
        let servers = self.draft.scenario.nodes;
        self.share(GroupChange::put_of(0..servers));
        self.draft.now += 500;
        for node in 0..servers {
            let neighbours = (node + servers - 1..).take(servers.min(3)).map(|other| other % servers);
            self.draft.call(node, Audience::Relayed, GroupChange::put_of(neighbours));
        }
    }

    fn new_job(&mut self) -> String {
        self.jobs += 1;
        format!("job{}", self.jobs)
    }

    /// A coordinator puts, uses and deletes a group for each job.
    fn run_jobs(&mut self) {
        let node = self.server();
        for _ in 0..self.draft.rng.random_range(1..=4) {
            let group = self.new_job();
            let put = GroupChange::put_of(self.draft.some(2));
            self.draft.add(0, Action::Groups { node, on: Audience::Command, group: group.clone(), change: put });
            self.draft
                .add(400, Action::Use { node, group: group.clone(), what: Operation::Gossip, every: 1, lasts: 0 });
            self.draft.add(600, Action::Groups { node, on: Audience::Command, group, change: GroupChange::Del });
            self.draft.now += 1_000;
        }
    }

    /// Workers come and go. At most two run at a time.
    fn turn_over(&mut self) {
        for _ in 0..self.draft.rng.random_range(1..=4) {
            let has_room =
                self.workers.len() < 2 && self.draft.scenario.nodes + self.workers.len() < self.max_addresses;
            if self.workers.is_empty() || has_room && self.draft.rng.random() {
                self.hire();
            } else {
                self.dismiss();
            }
            self.draft.now += self.draft.pick(&[0, 300, 2_000, 5_000]);
        }
    }

    /// Starts a worker on a new address, or on a free one once there are no new ones.
    fn hire(&mut self) {
        let mut node = self.draft.scenario.total();
        if node < self.max_addresses {
            self.draft.scenario.beside.push(1);
        } else {
            let free = Vec::from_iter((self.draft.scenario.nodes..node).filter(|node| !self.workers.contains(node)));
            node = self.draft.pick(&free);
        }
        self.workers.push(node);
        let mut groups = Vec::from_iter(self.has_job_groups.then(|| self.new_job()));
        let declares = self.draft.rng.random_ratio(2, 3);
        if declares {
            groups.push(self.draft.group.to_owned());
            self.draft.members.push(node);
        }
        self.start(0, node, groups);
        let what = self.operation();
        self.draft.add(1, Action::Use { node, group: self.draft.group.to_owned(), what, every: 500, lasts: 2_000 });
        if !declares {
            self.draft.now += 500;
            self.share(GroupChange::Add { member: node });
        }
    }

    /// Ends the oldest worker, and returns it.
    fn dismiss(&mut self) -> usize {
        self.need_worker();
        let node = self.workers.remove(0);
        self.draft.members.retain(|member| *member != node);
        self.draft.end(node);
        node
    }

    fn need_worker(&mut self) {
        if self.workers.is_empty() {
            self.hire();
            self.draft.now += self.draft.pick(&[2_000, REST]);
        }
    }

    /// An operator ends a worker, puts the group with its address, and starts the next worker there.
    fn replace_worker(&mut self) {
        let node = self.dismiss();
        self.draft.now += self.draft.pick(&[1, 1, 20, 8_000]);
        let server = self.server();
        self.share(GroupChange::put_of([server, node]));
        self.draft.now += 3_000;
        self.start(0, node, Vec::new());
        self.workers.push(node);
    }

    /// A worker is removed from `all`, and then ends.
    fn expel(&mut self) {
        self.need_worker();
        let node = self.server();
        let change = GroupChange::Rem { member: self.workers[0], by_key: false };
        self.draft.add(0, Action::Groups { node, on: Audience::All, group: "all".to_owned(), change });
        self.draft.pause();
        self.dismiss();
    }

    /// All servers restart, together or in turn.
    fn restart_all(&mut self) {
        let nodes = Vec::from_iter(0..self.draft.scenario.nodes);
        if self.draft.rng.random_ratio(1, 3) {
            return self.draft.add(0, Action::Roll { nodes, down: 0, rest: 500 });
        }
        for node in nodes {
            self.draft.end(node);
            let down = self.draft.pick(&[2_500, 2_500, 4_000]);
            self.draft.add(down, Action::Restart { node });
        }
    }

    /// The same short fault hits a server a few times, as in a crash loop.
    fn strike(&mut self) {
        let target = Target::Node(self.server());
        let damage = self.draft.pick(&[
            Damage::Crash,
            Damage::Crash,
            Damage::Drain,
            Damage::Pause,
            Damage::Isolate,
            Damage::Lag { peer: 0, by: 300 },
        ]);
        let lasts = self.draft.pick(&[10, 500, 2_000]);
        for round in 0..self.draft.rng.random_range(1..=5) {
            self.draft.add(round * (lasts + 1_500), Action::Strike { target, damage, lasts });
        }
    }
}
