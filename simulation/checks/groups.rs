//! Checks of groups: views, groups that operators put, nodes that joined, and clusters.

use std::collections::{BTreeMap, BTreeSet};

use chinwag_protocol::{assumptions::Record, identity::Nid, swim::Status};

use super::{assumptions::has_overflowed, edits::wrong_views, future::CheckFuture};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::{History, Put},
    },
    edits::chronicle::Chronicle,
    scenario::Demand,
    workloads::lies::has_left_by_a_lie,
};

const HOUR_MILLIS: i64 = 3_600_000;

/// The status of every member in the lists of some running nodes.
pub(super) struct Statuses(pub(super) BTreeMap<usize, BTreeMap<Nid, Status>>);

impl Statuses {
    async fn ask(net: &Net, nodes: impl Iterator<Item = usize>) -> Result<Statuses, String> {
        let mut all = BTreeMap::new();
        for node in nodes.filter(|&node| net.is_up(node)) {
            let Ok(list) = net.node(node).membership().list().await else {
                return Err(format!("node {node} no longer answers membership calls"));
            };
            let statuses = list.into_values().map(|member| (member.node.nid(), member.status));
            all.insert(node, statuses.collect());
        }
        Ok(Statuses(all))
    }

    /// Whether a node may still list a dead one: it has never heard from it, so that the dead one may never have
    /// existed. If the scenario demands liveness, no node of the cluster may have heard from it either.
    pub(super) fn excuses(&self, net: &Net, history: &History, node: usize, dead: &Nid) -> bool {
        let pending = |statuses: &BTreeMap<Nid, Status>| {
            matches!(statuses.get(dead), Some(Status::Pending | Status::Unreachable))
        };
        if !self.0.get(&node).is_some_and(pending) {
            return false;
        }
        let knows = |(other, statuses): (&usize, &BTreeMap<Nid, Status>)| {
            let may_be_apart =
                || history.overlay_may_separate(net, *other, node) || self.are_islands(net, *other, node);
            history.same_cluster(net, *other, node)
                && statuses.contains_key(dead)
                && !pending(statuses)
                && !history.exempts(Exemption::OverlayMayBeCut, may_be_apart())
                && !self.refuses(net, history, node, *other)
        };
        !history.demands.contains(&Demand::Liveness) || !self.0.iter().any(knows)
    }

    /// Whether a node refuses another one for its clock: its own is far behind, and it has heard from no peer that could correct it.
    fn refuses(&self, net: &Net, history: &History, node: usize, other: usize) -> bool {
        let own = net.addr(node).nid();
        let mut peers = self.0.get(&node).into_iter().flatten().filter(|(nid, _)| **nid != own);
        peers.all(|(_, status)| matches!(status, Status::Pending | Status::Unreachable))
            && net.clock_offset(other) - net.clock_offset(node) > HOUR_MILLIS
            && refuses_others(net, history, node)
    }

    /// Whether two nodes have never heard of each other, and only dead nodes connect them in the overlay. One of them may remember a former
    /// process of the other as failed.
    fn are_islands(&self, net: &Net, one: usize, other: usize) -> bool {
        let status = |node, peer| self.0.get(&node).and_then(|statuses| statuses.get(&net.addr(peer).nid()));
        let is_new = |node, peer| {
            status(node, peer).is_none()
                && status(peer, node).is_none_or(|status| *status == Status::Failed && net.life(node) > 0)
        };
        (is_new(one, other) || is_new(other, one)) && !are_connected(net, one, other)
    }
}

/// Asks nodes for their lists when it has to be known why they list a dead node. The lists of nodes that were told of thousands
/// of made-up members take most of the time of a run if they are asked for at each check.
struct Excuses<'a> {
    net: &'a Net,
    history: &'a History,
    /// What was asked last, and for which node.
    asked: Option<(usize, Statuses)>,
}

impl<'a> Excuses<'a> {
    fn new(net: &'a Net, history: &'a History) -> Excuses<'a> {
        Excuses { net, history, asked: None }
    }

    /// Returns what is wrong if a node lists a dead one in a group without an excuse.
    async fn denied(&mut self, gid: &str, node: usize, dead: usize) -> Option<String> {
        let Excuses { net, history, .. } = *self;
        let of_all = history.demands.contains(&Demand::Liveness);
        let asked = match self.asked.take() {
            Some((of, statuses)) if of_all || of == node => Ok(statuses),
            _ if of_all => Statuses::ask(net, 0..net.len()).await,
            _ => Statuses::ask(net, std::iter::once(node)).await,
        };
        match asked {
            Ok(asked) => {
                let (_, statuses) = self.asked.insert((node, asked));
                let is_unheard = statuses.excuses(net, history, node, &net.addr(dead).nid());
                let excused = history.exempts(Exemption::NeverHeardOfDeadMember, is_unheard);
                (!excused).then(|| format!("in {gid}, node {node} has node {dead}, which is dead"))
            }
            Err(why) => Some(why),
        }
    }
}

fn may_have_merged(net: &Net, history: &History, node: usize) -> bool {
    history.exempts(Exemption::ClustersMayHaveMerged, history.cluster_may_have_joined(net, node))
}

fn has_removed_itself(net: &Net, history: &History, member: usize, put: &Put) -> bool {
    let has_stopped = net.state::<Chronicle>().has_stopped(member, put.at);
    history.exempts(Exemption::StoppedWithoutDisk, has_stopped && !net.has_disk(member))
}

/// Whether a member has restarted without its state, and the members that it was given connect it to a node only through dead ones.
fn has_restarted_apart(net: &Net, history: &History, member: usize, node: usize) -> bool {
    let is_blank = net.remembers(member) > 0 && history.joined(net, member).is_none();
    history.exempts(Exemption::OverlayMayBeCut, is_blank && !are_connected(net, member, node))
}

/// Whether running nodes connect two nodes in the overlay.
fn are_connected(net: &Net, one: usize, other: usize) -> bool {
    net.neighbours().reachable(one as u32, |node| net.is_up(node as usize)).contains(&(other as u32))
}

fn refuses_others(net: &Net, history: &History, seed: usize) -> bool {
    history.exempts(Exemption::SeedClockIsBehind, net.clock_offset(seed) < -HOUR_MILLIS)
}

fn everyone(net: &Net) -> Vec<(usize, Nid)> {
    (0..net.len()).map(|node| (node, net.addr(node).nid())).collect()
}

/// Every running node must have the nodes that it knew in its groups, without the dead. A dead node that it has never
/// heard from may stay, because it may never have existed.
pub(super) fn views<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        if history.changes_group {
            return wrong_views(net, history).await;
        }
        let everyone = everyone(net);
        let mut excuses = Excuses::new(net, history);
        for node in (0..net.len()).filter(|&node| net.is_up(node)) {
            // other checks cover nodes that joined, which began with an empty view
            let joined = |node: usize| history.joined(net, node).is_some();
            let begun = !joined(node);
            let same_cluster = |other: usize| begun && !joined(other) && history.same_cluster(net, other, node);
            let known: BTreeSet<usize> = net
                .neighbours()
                .of(node as u32)
                .map(|other| other as usize)
                .filter(|other| same_cluster(*other))
                .collect();
            for gid in std::iter::once("all").chain(history.grouped(net, node).then(|| net.group())) {
                let Ok(view) = net.node(node).group(gid).members().await else {
                    return Some(format!("node {node} no longer knows its group {gid}"));
                };
                for (other, nid) in &everyone {
                    let held = view.contains(nid);
                    let up = net.is_up(*other);
                    let missed = up && !held && (known.contains(other) || *other == node);
                    if missed
                        && !may_have_merged(net, history, node)
                        && (gid == "all"
                            || *other == node
                            || !history.exempts(Exemption::MemberLies, has_left_by_a_lie(net, *other)))
                    {
                        return Some(format!("in {gid}, node {node} misses node {other}, which is alive"));
                    }
                    if held
                        && !up
                        && let Some(wrong) = excuses.denied(gid, node, *other).await
                    {
                        return Some(wrong);
                    }
                }
            }
        }
        None
    })
}

/// A group that an operator put on a node keeps its members for as long as the node lives, without the dead.
pub(super) fn puts<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let everyone = everyone(net);
        let mut excuses = Excuses::new(net, history);
        for put in history.puts().filter(|put| net.is_up(put.on) && net.life(put.on) == put.life) {
            let gid = &put.group;
            let on = put.on;
            let Ok(view) = net.node(on).group(gid).members().await else {
                return Some(format!("node {on} does not know the group {gid}, which was put there"));
            };
            for (other, nid) in &everyone {
                let held = view.contains(nid);
                let named = put.members.contains(other);
                let stays = net.is_up(*other) && history.same_cluster(net, *other, on);
                if held && !named {
                    return Some(format!("in {gid}, node {on} has node {other}, which was not put there"));
                }
                // without membership, no node is removed from a group
                let must_stay = || {
                    stays
                        && !history.exempts(Exemption::MemberLies, has_left_by_a_lie(net, *other))
                        && !has_removed_itself(net, history, *other, put)
                        && !has_restarted_apart(net, history, *other, on)
                };
                if named && !held && (!history.watched || must_stay()) {
                    return Some(format!("in {gid}, node {on} misses node {other}, which is alive"));
                }
                if held
                    && !net.is_up(*other)
                    && !history.exempts(Exemption::NoMembership, !history.watched)
                    && let Some(wrong) = excuses.denied(gid, on, *other).await
                {
                    return Some(wrong);
                }
            }
        }
        // without membership, nobody notices that a node was restarted
        if !history.demands.contains(&Demand::Groups) || !history.watched {
            None
        } else {
            unknown_groups_after_restart(net, history).await
        }
    })
}

/// A restarted node must know each group that lists it as it was put on some node. The sets that operators put may differ, and the
/// restarted node keeps the one that it remembers, or that an operator puts on it, or else the first one that it is sent. That can
/// be a set of which no node is left on which it was put, because other restarted nodes pass it on. A node that had not heard of it
/// before the restart does not notice the restart.
pub(super) async fn unknown_groups_after_restart(net: &Net, history: &History) -> Option<String> {
    let puts: Vec<&Put> = history.puts().filter(|put| net.is_up(put.on) && net.life(put.on) == put.life).collect();
    for member in (0..net.len()).filter(|&node| net.is_up(node)) {
        let same_cluster = |other: usize| history.same_cluster(net, other, member);
        let listing: Vec<&Put> =
            puts.iter().copied().filter(|put| put.members.contains(&member) && same_cluster(put.on)).collect();
        let missed = |put: &&&Put| {
            put.life_of(member) != Some(net.life(member))
                && !history.exempts(Exemption::RestartWasUnnoticed, !put.missed.contains(&member))
                // a node at its limit forgets an absent member to make room, and then hears of it as a new one
                && !history.exempts(Exemption::RecordIsFull, has_overflowed(net, put.on, &[Record::Members], net.now()))
        };
        for put in listing.iter().filter(missed) {
            if puts.iter().any(|own| own.on == member && own.group == put.group) {
                continue;
            }
            let view = net.node(member).group(put.group.as_str()).members().await.ok();
            let all = net.node(member).group("all").members().await.unwrap_or_default();
            let all_of_putter = net.node(put.on).group("all").members().await.unwrap_or_default();
            let knows = |other: usize| {
                let nid = net.addr(other).nid();
                let is_unlisted = !all.contains(&nid) && !all_of_putter.contains(&nid);
                !net.is_up(other)
                    || !same_cluster(other)
                    || view.as_ref().is_some_and(|view| view.contains(&nid))
                    || is_unlisted && has_restarted_apart(net, history, other, member)
            };
            let is_sent = |other: &Put| other.members.contains(&member) && same_cluster(other.on);
            let is_remembered = |other: &Put| other.on == member && other.life >= net.remembers(member);
            let remembered = history.puts().chain(&history.replaced).filter(|other| is_remembered(other));
            let mut sets = history
                .puts()
                .filter(|other| is_sent(other))
                .chain(remembered)
                .filter(|other| other.group == put.group);
            if !sets.any(|set| set.members.iter().all(|other| knows(*other)))
                && !has_restarted_apart(net, history, member, put.on)
            {
                return Some(format!(
                    "node {member} was restarted and does not know {} as node {} does",
                    put.group, put.on
                ));
            }
        }
    }
    None
}

/// A node that has joined through a running node must see the whole cluster of that node in `all`, and be seen there;
/// the two must also see each other in the group. If the scenario demands groups, this holds for the group of every
/// node. After a merge, each cluster keeps its own group, and the nodes that joined it are in it.
pub(super) fn joins<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let lists = async |node: usize, gid: &str, other: usize| -> bool {
            let view = net.node(node).group(gid).members().await;
            view.is_ok_and(|view| view.contains(&net.addr(other).nid()))
        };
        // a node whose seed is dead retries, and no node knows it
        let seed = |node: usize| {
            let (seed, life) = *history.joined(net, node)?.through.first()?;
            let has_ended = !net.is_up(seed) || net.life(seed) != life;
            (!history.exempts(Exemption::SeedHasEnded, has_ended) && !refuses_others(net, history, seed))
                .then_some(seed)
        };
        for node in (0..net.len()).filter(|&node| net.is_up(node)) {
            let Some(through) = seed(node) else { continue };
            let company = (0..net.len()).filter(|&other| {
                let there = history.joined(net, other).is_none() || seed(other).is_some();
                let same_cluster = history.same_cluster(net, other, node);
                other != node && net.is_up(other) && there && same_cluster
            });
            for other in company {
                let all_groups = other == through || history.demands.contains(&Demand::Groups);
                let grouped = history.grouped(net, node) && history.grouped(net, other);
                let group = (all_groups && grouped).then(|| net.group());
                let given = |listed: usize| {
                    history.joined(net, listed).is_none() && history.begun(net, node) != history.begun(net, other)
                };
                for gid in ["all"].into_iter().chain(group) {
                    for (one, two) in [(node, other), (other, node)] {
                        let left_open = gid != "all" && given(two);
                        if !left_open
                            && !lists(one, gid, two).await
                            && !may_have_merged(net, history, one)
                            && !history
                                .exempts(Exemption::OverlayMayBeCut, history.overlay_may_separate(net, through, other))
                            && !history.exempts(
                                Exemption::OtherSetWasCopied,
                                gid != "all" && one == node && history.has_changed_cluster(net, node),
                            )
                        {
                            return Some(format!(
                                "in {gid}, node {one} misses node {two}; node {node} joined through node {through}"
                            ));
                        }
                    }
                }
            }
        }
        None
    })
}

/// A running seed, and the running nodes that were started with it, must all see each other in `all`.
pub(super) fn apart_from_seeds<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let mut seeded = BTreeMap::<usize, BTreeSet<usize>>::new();
        for node in (0..net.len()).filter(|&node| net.is_up(node)) {
            let seeds = history.joined(net, node).into_iter().flat_map(|joined| &joined.through);
            for (seed, _) in seeds.filter(|(seed, _)| net.is_up(*seed)) {
                seeded.entry(*seed).or_default().extend([*seed, node]);
            }
        }
        for (seed, nodes) in seeded {
            for &node in &nodes {
                let view = net.node(node).group("all").members().await.unwrap_or_default();
                if let Some(other) = nodes.iter().find(|other| !view.contains(&net.addr(**other).nid()))
                    && !refuses_others(net, history, seed)
                {
                    return Some(format!("node {node} misses node {other}, although both reach the seed {seed}"));
                }
            }
        }
        None
    })
}

/// No node may have a node of another cluster in a group.
pub(super) fn mixed_clusters<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let everyone = everyone(net);
        let unsure =
            |node: &usize| history.exempts(Exemption::SeedHasEnded, history.may_be_in_either_cluster(net, *node));
        for node in (0..net.len()).filter(|node| net.is_up(*node) && !unsure(node)) {
            let cluster = history.cluster(net, node);
            for gid in [net.group(), "all"] {
                let Ok(view) = net.node(node).group(gid).members().await else { continue };
                let strange = |other: &usize| history.cluster(net, *other) != cluster && !unsure(other);
                let strangers = everyone.iter().filter(|(other, _)| strange(other));
                for (other, nid) in strangers {
                    if view.contains(nid)
                        && !(may_have_merged(net, history, node) && may_have_merged(net, history, *other))
                    {
                        return Some(format!("in {gid}, node {node} has node {other}, which is in another cluster"));
                    }
                }
            }
        }
        None
    })
}
