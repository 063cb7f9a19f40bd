//! What has happened in a scenario so far, as far as the checks need it.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use chinwag_protocol::{identity::Nid, swim::Status};

use super::exemptions::Exemption;
use crate::{
    Net,
    edits::replay::Founders,
    scenario::Demand,
    workloads::{
        clients::Journal,
        handlers::{Handler, Sending},
        sharing::Ledger,
    },
};

/// What has happened.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// The messages that nodes were to start.
    pub told: Vec<Told>,
    /// The messages that nodes have accepted for the built-in handlers, other than rumors that all members run.
    pub sent: Vec<Sent>,
    /// The number of messages that were not started, because the node was not up or had just joined.
    pub untold: u64,
    /// What the nodes have done with topics and values.
    pub ledger: Rc<RefCell<Ledger>>,
    /// What clients have asked and were answered.
    pub journal: Rc<RefCell<Journal>>,
    /// The nodes that a check after the last event has found without a probe for another node.
    pub seen_without_relays: RefCell<BTreeSet<usize>>,
    /// The exemptions that the check has applied which runs at the moment.
    pub exemptions: RefCell<BTreeSet<Exemption>>,
    /// The longest mean latency.
    pub latency: Duration,
    /// By what share the fastest clock outruns the slowest one.
    pub drift: f64,
    /// When the network has last healed.
    pub healed: Duration,
    /// How many rumors a node retains, if these are few.
    pub retained: Option<u32>,
    /// Whether nodes may enter or leave the group in which the cluster begins.
    pub changes_group: bool,
    /// The rumors that checks have sent, each with its origin.
    pub canaries: RefCell<Vec<(usize, String)>>,
    /// Whether nodes have membership.
    pub watched: bool,
    /// The time from which on each cluster of more than one node has an id.
    pub settled: Duration,
    /// The clusters between which a node has moved on its old address while one of the two may have had no id.
    /// The two may then be one cluster, or not.
    may_have_joined: BTreeSet<usize>,
    /// The nodes that ended within the first five periods, in which they may have told none of their neighbours of the others.
    ended_at_once: BTreeSet<usize>,
    /// The nodes that were given the address of the node that is about to join, and may never have heard from it.
    unaware: BTreeSet<usize>,
    /// The addresses that had never answered each node in its first life, when it was last asked.
    unanswered: BTreeMap<usize, BTreeSet<Nid>>,
    /// The demands of the scenario.
    pub demands: BTreeSet<Demand>,
    /// The groups that the scenario edits or declares. The chronicle has their history.
    pub edited: BTreeSet<String>,
    /// The groups that operators put, by group and node. The latest put replaces earlier ones.
    puts: BTreeMap<(String, usize), Put>,
    /// The puts that later ones have replaced. A node that was killed before its disk had the later one remembers such a put.
    pub replaced: Vec<Put>,
    /// The latest join of each node.
    joins: BTreeMap<usize, Joined>,
    /// The cluster in which each node begins.
    clusters: Vec<usize>,
    /// The cluster that each cluster was merged into, or the cluster itself.
    merged: Vec<usize>,
    /// The puts that merged clusters.
    merges: Vec<Merge>,
    /// Whether the network is partitioned.
    is_split: bool,
}

/// A put that merges two clusters.
#[derive(Clone, Copy, Debug)]
struct Merge {
    /// The clusters at the start.
    clusters: [usize; 2],
    /// The node on which the group was put.
    on: usize,
    /// The life of that node.
    life: u32,
    /// The member of the other cluster, and its life.
    member: (usize, u32),
    /// When the two have certainly told other nodes. `None` while a partition may keep them apart.
    told_at: Option<Duration>,
    /// Whether one of the two ended before it can have told other nodes.
    untold: bool,
}

/// The longest time after which a node has told others of the nodes that were put on it. It asks them within two
/// periods, and compares views when its own no longer changes. The time is generous, because requests are lost.
const TELLING: Duration = Duration::from_secs(10);

/// A message that a node has accepted for a built-in handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    /// The message, and its sender.
    pub told: Told,
    /// The receiver, and its life.
    pub to: (usize, u32),
    pub how: Sending,
    pub handler: Handler,
}

/// A message that a node was to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Told {
    /// The service that it calls.
    pub service: &'static str,
    /// The message.
    pub message: String,
    /// The node.
    pub node: usize,
    /// The life of the node.
    pub life: u32,
    /// The time.
    pub at: Duration,
}

/// A group that was put on a node.
#[derive(Clone, Debug)]
pub(crate) struct Put {
    /// When it was put.
    pub at: Duration,
    /// The group's name.
    pub group: String,
    /// The node on which it was put.
    pub on: usize,
    /// The life of that node.
    pub life: u32,
    /// The members.
    pub members: Vec<usize>,
    /// The life of each member.
    pub lives: Vec<u32>,
    /// The members that restarted after this node had heard of an earlier life of theirs. A node that first hears of a
    /// member in a later life cannot know that it was restarted.
    pub missed: BTreeSet<usize>,
}

impl Put {
    /// The life of a member when the group was put.
    pub(crate) fn life_of(&self, member: usize) -> Option<u32> {
        self.members.iter().position(|other| *other == member).and_then(|at| self.lives.get(at)).copied()
    }
}

/// A node that was started to join others.
#[derive(Clone, Debug)]
pub(crate) struct Joined {
    /// The life of the node.
    pub life: u32,
    /// The seeds, and the life of each.
    pub through: Vec<(usize, u32)>,
    /// Whether the node joins only `all`.
    pub ungrouped: bool,
    /// Whether a partition or a pause can have kept the node from its seeds at first.
    was_cut_off: bool,
}

impl History {
    /// The state before anything has happened, for a network and further cliques of these sizes.
    pub(crate) fn new(nodes: usize, beside: &[usize], watched: bool, demands: BTreeSet<Demand>) -> History {
        let sizes = std::iter::once(&nodes).chain(beside);
        let clusters = (0..).zip(sizes).flat_map(|(cluster, size)| std::iter::repeat_n(cluster, *size)).collect();
        History { watched, demands, clusters, merged: (0..=beside.len()).collect(), ..History::default() }
    }

    /// Returns the time of some round trips.
    pub(crate) fn trips(&self) -> Duration {
        10 * self.latency
    }

    /// Notes an exemption if it applies, and returns whether it does. Ask only once there is something to excuse.
    pub(crate) fn exempts(&self, exemption: Exemption, applies: bool) -> bool {
        if applies {
            self.exemptions.borrow_mut().insert(exemption);
        }
        applies
    }

    pub(crate) fn put(&mut self, net: &Net, group: &str, on: usize, members: &[usize]) {
        let lives = members.iter().map(|member| net.life(*member)).collect();
        let put = Put {
            at: net.now(),
            group: group.to_owned(),
            on,
            life: net.life(on),
            members: members.to_vec(),
            lives,
            missed: BTreeSet::new(),
        };
        // an operator who puts nodes of two clusters into one group merges the clusters
        for member in members {
            let clusters = [self.begun(net, *member), self.begun(net, on)];
            if clusters[0] != clusters[1] {
                let life = net.life(on);
                let member = (*member, net.life(*member));
                let told_at = (!self.is_split).then(|| net.now() + TELLING);
                self.merges.push(Merge { clusters, on, life, member, told_at, untold: !net.is_up(member.0) });
            }
            self.merge(self.cluster(net, *member), self.cluster(net, on));
        }
        self.replaced.extend(self.puts.insert((group.to_owned(), on), put));
    }

    /// Records that an edit or a start names these nodes, which may bring them into one cluster with the seeds.
    pub(crate) fn introduce(&mut self, net: &Net, nodes: &[usize]) {
        let Some(&first) = net.timeline().seeds.first().or(nodes.first()) else { return };
        for node in nodes {
            self.merge(self.cluster(net, *node), self.cluster(net, first));
        }
    }

    pub(crate) fn founders(&self, net: &Net) -> Founders {
        let formed = self.clusters.iter().filter(|cluster| **cluster == 0).count();
        Founders { total: net.len(), formed, seeds: net.timeline().seeds.clone() }
    }

    /// Prepares for the start of a new process that joins.
    pub(crate) async fn will_join(&mut self, net: &Net, node: usize) {
        self.unaware.clear();
        let nid = net.addr(node).nid();
        for other in (0..net.len()).filter(|other| *other != node && net.life(*other) > 0) {
            let known = if net.is_up(other) { net.node(other).membership().list().await.ok() } else { None };
            let mut members = known.iter().flat_map(|known| known.values());
            if !members.any(|member| member.node.nid() == nid && member.incarnation.life > 0) {
                self.unaware.insert(other);
            }
        }
        for other in (0..net.len()).filter(|other| net.life(*other) == 0 && net.lives(*other)) {
            self.note_unanswered(net, other).await;
            if self.unanswered.get(&other).is_some_and(|addresses| addresses.contains(&nid)) {
                self.unaware.insert(other);
            }
        }
    }

    /// Records the addresses that have never answered a node, if there is another cluster that they could join. Call this before a pause,
    /// because a paused node cannot be asked.
    pub(crate) async fn note_unanswered(&mut self, net: &Net, node: usize) {
        if !self.watched || self.merged.len() <= 1 || !net.is_up(node) || net.life(node) > 0 {
            return;
        }
        let known = net.node(node).membership().list().await.unwrap_or_default();
        let unanswered = known.values().filter(|member| member.incarnation.life == 0);
        self.unanswered.insert(node, unanswered.map(|member| member.node.nid()).collect());
    }

    pub(crate) fn join(&mut self, net: &Net, node: usize, through: &[usize], ungrouped: bool) {
        let before = self.cluster_of_address(node);
        let after = through.first().map(|seed| self.cluster(net, *seed));
        // a node is given its group at each start, which asks for a merge with whoever first answers at the address of a member
        let has_never_heard = |other: usize| self.unaware.contains(&other) && self.cluster(net, other) == before;
        if let Some(after) = after
            && before != after
            && self.is_clique(node)
            && (net.now() < self.settled || !self.is_clique_of(after) || (0..net.len()).any(has_never_heard))
        {
            self.may_have_joined.extend([before, after]);
        }
        let was_cut_off = self.is_split || !through.iter().all(|seed| net.is_up(*seed));
        let through = through.iter().map(|seed| (*seed, net.life(*seed))).collect();
        self.joins.insert(node, Joined { life: net.life(node), through, ungrouped, was_cut_off });
    }

    /// Prepares for the restart of a node: records which nodes that list it have heard of one of its lives.
    pub(crate) async fn will_restart(&mut self, net: &Net, node: usize) {
        if !self.watched {
            return;
        }
        let nid = net.addr(node).nid();
        for put in self.puts.values_mut() {
            let lists = put.on != node && put.members.contains(&node);
            if !lists || !net.is_up(put.on) || net.life(put.on) != put.life {
                continue;
            }
            let known = net.node(put.on).membership().list().await.unwrap_or_default();
            let heard = known.values().any(|standing| {
                let here = standing.status.is_present() || standing.status == Status::Failed;
                standing.node.nid() == nid && here && standing.incarnation.life > 0
            });
            if heard {
                put.missed.insert(node);
            }
        }
    }

    /// Whether a node may be in either of two clusters. It restarted on its old address to join another cluster, and its seed
    /// was not there or out of reach for some of the time, so that its old cluster may have found it. Or its seed has moved to another
    /// cluster, while the node may still have been asking the seed to let it in, which is a request to merge.
    pub(crate) fn may_be_in_either_cluster(&self, net: &Net, node: usize) -> bool {
        let Some(joined) = self.joined(net, node) else { return false };
        let Some((seed, life)) = joined.through.first() else { return false };
        let restarted = net.life(*seed) != *life;
        let moved = restarted && self.cluster_of_address(*seed) != self.cluster(net, *seed);
        let gone = restarted || !net.is_up(*seed) || joined.was_cut_off;
        moved || (gone && self.is_clique(node) && self.cluster_of_address(node) != self.cluster(net, node))
    }

    /// Whether the cluster of a node may have become one with another without a merge: some node is in one of them, and may have
    /// joined the other through a restarted member.
    pub(crate) fn cluster_may_have_joined(&self, net: &Net, node: usize) -> bool {
        let own = [self.cluster(net, node), self.cluster_of_address(node)];
        let links_it = |other: usize| {
            let Some(&(seed, _)) = self.joined(net, other).and_then(|joined| joined.through.first()) else {
                return false;
            };
            let linked = [self.cluster_of_address(other), self.cluster(net, other), self.cluster(net, seed)];
            self.may_be_in_either_cluster(net, other)
                && net.is_up(seed)
                && linked.iter().any(|cluster| own.contains(cluster))
        };
        self.may_have_joined.iter().any(|cluster| own.contains(&self.merged[*cluster])) || (0..net.len()).any(links_it)
    }

    /// Whether the overlay may have fallen into parts that have never heard of each other, and two nodes may be in different ones.
    pub(crate) fn overlay_may_separate(&self, net: &Net, one: usize, other: usize) -> bool {
        if self.ended_at_once.is_empty() {
            return false;
        }
        let is_left = |node: usize| self.clusters.get(node) == Some(&0) && !self.ended_at_once.contains(&node);
        let left = Vec::from_iter((0..self.clusters.len()).filter(|node| is_left(*node)));
        let Some(&start) = left.iter().find(|node| **node == one).or(left.first()) else { return false };
        let part = net.neighbours().reachable(start as u32, |node| is_left(node as usize));
        part.len() < left.len() && ![one, other].iter().all(|node| part.contains(&(*node as u32)))
    }

    /// Whether two nodes are certainly in the same cluster.
    pub(crate) fn same_cluster(&self, net: &Net, one: usize, other: usize) -> bool {
        let unsure = self.may_be_in_either_cluster(net, one) || self.may_be_in_either_cluster(net, other);
        !unsure && self.sure_cluster(net, one) == self.sure_cluster(net, other)
    }

    /// Records that the present life of a node ends.
    pub(crate) fn end(&mut self, net: &Net, node: usize) {
        self.ended_at_once.extend((net.now() < self.settled / 8).then_some(node));
        let lately = |merge: &&mut Merge| merge.told_at.is_none_or(|at| net.now() < at);
        let this = (node, net.life(node));
        let its = self.merges.iter_mut().filter(|merge| (merge.on, merge.life) == this || merge.member == this);
        for merge in its.filter(lately) {
            merge.untold = true;
        }
    }

    /// The cluster that a node is certainly in: the one in which it began, or one with which it was merged.
    fn sure_cluster(&self, net: &Net, node: usize) -> usize {
        let mut reached = BTreeSet::from([self.begun(net, node)]);
        // at most one round for each merge
        for _ in 0..self.merges.len() {
            let before = reached.len();
            for Merge { clusters, .. } in self.merges.iter().filter(|merge| !merge.untold) {
                if clusters.iter().any(|cluster| reached.contains(cluster)) {
                    reached.extend(clusters);
                }
            }
            if reached.len() == before {
                break;
            }
        }
        reached.first().copied().unwrap_or_default()
    }

    /// Records that a partition begins.
    pub(crate) fn begin_partition(&mut self, net: &Net) {
        self.is_split = true;
        for Merge { told_at, .. } in &mut self.merges {
            *told_at = told_at.filter(|at| *at <= net.now());
        }
    }

    /// Records that a partition ends.
    pub(crate) fn end_partition(&mut self, net: &Net) {
        self.is_split = false;
        for Merge { told_at, .. } in &mut self.merges {
            *told_at = told_at.or(Some(net.now() + TELLING));
        }
    }

    /// Whether a node's address was in a clique of several nodes at the start.
    fn is_clique(&self, node: usize) -> bool {
        self.clusters.get(node).is_some_and(|cluster| self.is_clique_of(*cluster))
    }

    /// Whether a cluster had several nodes at the start. A node that has met nobody has no id.
    fn is_clique_of(&self, cluster: usize) -> bool {
        self.clusters.iter().filter(|other| **other == cluster).count() > 1
    }

    fn merge(&mut self, one: usize, other: usize) {
        let least = one.min(other);
        let most = one.max(other);
        for root in &mut self.merged {
            if *root == most {
                *root = least;
            }
        }
    }

    /// The latest put of each group on each node, unless the group is edited.
    pub(crate) fn puts(&self) -> impl Iterator<Item = &Put> {
        self.puts.values().filter(|put| !self.edited.contains(&put.group))
    }

    /// How a node joined, if its present life was started to join others.
    pub(crate) fn joined(&self, net: &Net, node: usize) -> Option<&Joined> {
        self.joins.get(&node).filter(|joined| joined.life == net.life(node))
    }

    /// Whether a node is in the group of the other nodes.
    pub(crate) fn grouped(&self, net: &Net, node: usize) -> bool {
        self.joined(net, node).is_none_or(|joined| !joined.ungrouped)
    }

    /// The cluster that a node is in.
    pub(crate) fn cluster(&self, net: &Net, node: usize) -> usize {
        let begun = self.begun(net, node);
        self.merged.get(begun).copied().unwrap_or(begun)
    }

    /// The cluster in which a node began or joined, before any merge.
    pub(crate) fn begun(&self, net: &Net, node: usize) -> usize {
        let slot = self.joined(net, node).and_then(|joined| joined.through.first()).map_or(node, |(seed, _)| *seed);
        self.clusters.get(slot).copied().unwrap_or_default()
    }

    /// Whether a node has joined through a seed of another cluster than the one in which its address was at the start.
    pub(crate) fn has_changed_cluster(&self, net: &Net, node: usize) -> bool {
        self.clusters.get(node).is_some_and(|cluster| *cluster != self.begun(net, node))
    }

    /// The cluster in which a node's address was at the start, or the one that it was merged into.
    fn cluster_of_address(&self, node: usize) -> usize {
        let cluster = self.clusters.get(node).copied().unwrap_or_default();
        self.merged.get(cluster).copied().unwrap_or(cluster)
    }
}
