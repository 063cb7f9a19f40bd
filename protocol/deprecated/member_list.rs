//! A member list that applies verdicts and declarations to [`Groups`] in the order in which they arrive. Nodes do not use it.

#![allow(deprecated, reason = "it defines these items")]

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    call::Rights,
    durable::Recorder,
    group::{Group, GroupConfig, Groups, is_named_by},
    identity::{Gid, Nid, NodeAddr, Sid},
    member_list::handoff::{Delivery, GroupChange, Handoff, Membership, MissedEdit},
    peer::{MAX_LISTED_GROUPS, known::Known},
    swim::{Incarnation, Input, Status, Swim},
};

/// How many addresses of peers that the machine has forgotten are kept before the list looks for them. A guess.
const SLACK: usize = 64;

/// The most removed peers whose groups are kept although the machine does not know them. A guess: as many as the machine
/// remembers.
const MAX_REMOVED: usize = 1_024;

/// The most pairs of a peer and a group from which it is excluded. A guess: sixteen groups for each removed peer.
const MAX_EXCLUDED: usize = 16 * MAX_REMOVED;

/// The groups that a peer says it was started in.
#[derive(Debug, PartialEq)]
struct Declared {
    life: u64,
    groups: Vec<Gid>,
    remembered: Option<Vec<Gid>>,
}

impl Declared {
    fn starts_in(&self, gid: &Gid) -> bool {
        self.groups.contains(gid) && self.remembered.as_ref().is_none_or(|remembered| !remembered.contains(gid))
    }
}

/// A group that a peer was taken out of.
#[derive(Clone, Debug)]
pub struct Belonging {
    /// The group.
    pub gid: Gid,
    /// The SID of the peer there.
    pub sid: Sid,
    /// The group as it was put at the time.
    pub config: Arc<GroupConfig>,
    /// The life in which the peer is said to have left, or 0 if that is not known. The peer comes back if it denies that in this
    /// life, or continues it in a later one. `None` if a verdict removed it: it then comes back in any case.
    pub left: Option<u64>,
}

/// A peer that was taken out of groups.
#[derive(Clone, Debug)]
pub struct Removed {
    /// The peer's address.
    pub node: NodeAddr,
    /// The groups that the peer may come back into.
    pub groups: Vec<Belonging>,
    /// Whether this node told the members that know nothing of membership.
    pub told: bool,
    /// Whether this holds although the machine does not know the peer: a member has told this node of the group and of the removal,
    /// or an operator has put the peer into a group, to which nothing else would bring it back.
    pub heard: bool,
}

/// Why a peer is taken out of its groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// A verdict, after which the peer may return. Holds whether this node tells the members that know nothing of membership.
    Verdict {
        /// Whether this node tells them.
        told: bool,
    },
    /// The peer has left.
    Left {
        /// The life that it has ended.
        life: u64,
    },
}

/// A peer that has come into the groups.
#[derive(Debug, Default)]
pub struct Arrival {
    /// The groups that the peer has come back into, if it had been taken out of any.
    pub returned: Option<Removed>,
    /// The groups that have other members than before.
    pub changed: Vec<Gid>,
}

/// The member list of one node.
#[derive(Debug, Default)]
#[deprecated(since = "0.1.4", note = "its groups depend on the order of the news; a node computes them from rosters")]
pub struct MemberList {
    /// The addresses of the machine's members that are not in `all`, and of those that the message in hand names.
    addresses: BTreeMap<Nid, NodeAddr>,
    /// Peers whose address was noted, and which the machine may not have taken in.
    noted: Vec<Nid>,
    declared: BTreeMap<Nid, Declared>,
    /// What was declared in a life after this one gives way to any other declaration. `None` if there is no such limit.
    latest_life: Option<u64>,
    /// The group `all`, as the machine knows it.
    all: Option<Arc<Group>>,
    removed: BTreeMap<Nid, Removed>,
    /// The numbers of the removals that this node has seen, and the last number.
    removals: BTreeMap<Nid, u64>,
    last_removal: u64,
    /// The peers that were away when an operator ended their membership of a group. They may still think that they are in it.
    excluded: BTreeSet<(Nid, Gid)>,
}

impl MemberList {
    /// Where a peer is.
    pub fn address(&self, nid: &Nid) -> Option<&NodeAddr> {
        let member = self.all.as_ref().and_then(|all| all.by_nid(nid));
        member.map(|member| &member.node).or_else(|| self.addresses.get(nid))
    }

    /// What is known of a peer beside its status.
    pub fn known(&self, nid: &Nid) -> Option<Known> {
        let node = self.address(nid)?.clone();
        let known = Known::at(node);
        let Some(said) = self.declared.get(nid) else { return Some(known) };
        Some(Known { life: said.life, groups: Some(said.groups.clone()), remembered: said.remembered.clone(), ..known })
    }

    /// Sets the latest life whose groups count against those of an earlier one: see [`Swim::latest_held_life`].
    pub fn set_latest_life(&mut self, life: u64) {
        self.latest_life = Some(life);
    }

    fn is_too_late(&self, life: u64) -> bool {
        self.latest_life.is_some_and(|latest| life > latest)
    }

    /// Notes what a message says of peers beside their status. The machine is then given what the message says of their
    /// status, and after that [`settle`](Self::settle) is called. An address that is known already stays, because it may have come
    /// with more than an address. Returns the groups that peers are said to be in and were not before. What is said of this node itself,
    /// `me`, is ignored: its own groups are what its operator has made of them since it started.
    pub fn note(&mut self, me: &Nid, peers: Vec<Known>) -> Vec<(Gid, NodeAddr)> {
        let mut fresh = Vec::new();
        for Known { nid, node, life, groups, remembered } in peers.into_iter().filter(|peer| peer.nid != *me) {
            if self.address(&nid).is_none() {
                self.addresses.insert(nid, node.clone());
            }
            self.noted.push(nid);
            let Some(groups) = groups else { continue };
            let before = self.declared.get(&nid).filter(|before| before.life == life || !self.is_too_late(before.life));
            if groups.len() == MAX_LISTED_GROUPS
                && before.is_some_and(|said| said.life == life && said.groups.len() > MAX_LISTED_GROUPS)
            {
                continue;
            }
            let declared = Declared { life, groups, remembered };
            if before.is_none_or(|before| before.life < life || (before.life == life && *before != declared)) {
                let said = |gid: &Gid| before.is_some_and(|said| said.life == life && said.groups.contains(gid));
                fresh.extend(declared.groups.iter().filter(|gid| !said(gid)).map(|gid| (gid.clone(), node.clone())));
                self.declared.insert(nid, declared);
            }
        }
        fresh
    }

    /// Adds peers to the groups that [`note`](Self::note) has returned, once the machine has their status. A peer that is gone by then
    /// comes into them when it returns. Returns the groups that have other members than before.
    pub fn enroll(
        &mut self,
        fresh: Vec<(Gid, NodeAddr)>,
        me: &Nid,
        groups: &mut Groups,
        swim: &Swim<Nid>,
    ) -> BTreeSet<Gid> {
        let mut changed = BTreeSet::new();
        for (gid, node) in fresh {
            let nid = node.key();
            let Ok(entry) = groups.entry(&gid) else { continue };
            if entry.members.contains(&nid) || self.only_remembers(&nid, &gid) {
                continue;
            }
            let config = entry.config.clone();
            let life = swim.incarnation_of(&nid).map_or(0, |incarnation| incarnation.life);
            let declared = self.declared.get(&nid).map_or(0, |declared| declared.life);
            let removed = match swim.status(&nid) {
                Some(status) if status.is_present() => {
                    if self.change(groups, |groups| groups.enroll(&gid, node).is_ok()) {
                        changed.insert(gid);
                    }
                    continue;
                }
                Some(Status::Left) if declared == life => [Group::default(), Group::from([node])],
                Some(Status::Failed | Status::Left) if declared >= life || self.is_too_late(life) => {
                    [Group::from([node]), Group::default()]
                }
                _ => continue,
            };
            // that an earlier life has left the group no longer counts
            if let Some(removed) = self.removed.get_mut(&nid) {
                removed.groups.retain(|of| of.gid != gid);
            }
            self.expect(&config, &removed, me, groups, swim);
        }
        changed
    }

    /// Returns whether a peer that states this incarnation must not be given the rumors of a group, although it asks for them: it has
    /// left, or an operator ended its membership while it was away. Other peers outside of the group may ask, because views can differ
    /// on purpose.
    pub fn withholds(&self, (nid, stated): (&Nid, Incarnation), gid: &Gid, groups: &Groups, swim: &Swim<Nid>) -> bool {
        if groups.entry(gid).is_ok_and(|entry| entry.members.contains(nid)) {
            return false;
        }
        let has_left = swim.status(nid) == Some(Status::Left) && swim.incarnation_of(nid) == Some(stated);
        has_left || self.excluded.contains(&(*nid, gid.clone()))
    }

    /// Returns whether a peer has said which groups it was started in, in this life. A list that an earlier release may have
    /// shortened does not count.
    pub fn has_declared(&self, nid: &Nid, life: u64) -> bool {
        self.declared
            .get(nid)
            .is_some_and(|declared| declared.life == life && declared.groups.len() != MAX_LISTED_GROUPS)
    }

    /// Returns whether a peer was started in a group only because it remembers the group.
    pub fn only_remembers(&self, nid: &Nid, gid: &Gid) -> bool {
        let remembered = self.declared.get(nid).and_then(|declared| declared.remembered.as_ref());
        remembered.is_some_and(|remembered| remembered.contains(gid))
    }

    /// Forgets what was noted of peers that the machine has not taken in. Returns the members that are to be admitted again, because
    /// they now say that they continue an earlier life, in which they left groups.
    pub fn settle(&mut self, swim: &Swim<Nid>) -> Vec<Nid> {
        let mut returning = Vec::new();
        for nid in std::mem::take(&mut self.noted) {
            match swim.status(&nid) {
                None => {
                    self.addresses.remove(&nid);
                    self.declared.remove(&nid);
                }
                Some(status) if status.is_known() => {
                    let life = swim.incarnation_of(&nid).map_or(0, |incarnation| incarnation.life);
                    if self.removed.contains_key(&nid) && self.continues(&nid, life) {
                        returning.push(nid);
                    }
                }
                Some(_) => {}
            }
        }
        if self.addresses.len().max(self.declared.len()) > swim.size() + SLACK {
            // the machine forgets removed members from time to time
            self.addresses.retain(|nid, _| swim.status(nid).is_some());
            self.declared.retain(|nid, _| swim.status(nid).is_some());
        }
        returning
    }

    /// Returns whether a peer says that it continues an earlier life in this one.
    fn continues(&self, nid: &Nid, life: u64) -> bool {
        self.declared.get(nid).is_some_and(|declared| declared.life == life && declared.remembered.is_some())
    }

    /// The number of addresses that are kept beside those in `all`, and the most that there may be.
    pub fn addresses(&self, swim: &Swim<Nid>) -> (usize, usize) {
        (self.addresses.len(), swim.size() + SLACK)
    }

    /// Whether `all` has been looked at before.
    pub fn has_begun(&self) -> bool {
        self.all.is_some()
    }

    /// Begins with members that the machine knows already.
    pub fn begin_with(&mut self, all: Arc<Group>) {
        self.all = Some(all);
    }

    /// What an operator has done to `all` since it was last looked at, as inputs of the machine.
    pub fn differences(&mut self, me: &Nid, all: &Arc<Group>) -> Vec<Input<Nid>> {
        if self.all.as_ref().is_some_and(|known| Arc::ptr_eq(known, all)) {
            return Vec::new();
        }
        let before = self.all.replace(all.clone()).unwrap_or_default();
        let mut inputs = Vec::new();
        for (_, member) in all.iter().filter(|(_, member)| member.nid != *me) {
            if !before.contains(&member.nid) {
                inputs.push((member.nid, Input::Add(member.nid)));
            }
        }
        for (_, member) in before.iter().filter(|(_, member)| !all.contains(&member.nid)) {
            self.addresses.insert(member.nid, member.node.clone());
            inputs.push((member.nid, Input::Remove(member.nid)));
        }
        // the machine keeps its members in this order
        inputs.sort_by_key(|(nid, _)| *nid);
        inputs.into_iter().map(|(_, input)| input).collect()
    }

    /// Changes the groups on membership's own account, so that the change is not taken for an operator's.
    fn change<T>(&mut self, groups: &mut Groups, act: impl FnOnce(&mut Groups) -> T) -> T {
        // a set that nobody else holds is changed in place
        self.all = None;
        let done = act(groups);
        self.all = groups.get(&Gid::all()).ok();
        done
    }

    /// Takes a peer in this life into `all`, and back into the groups that it was taken out of and belongs to.
    pub fn admit(&mut self, nid: &Nid, life: u64, groups: &mut Groups) -> Arrival {
        let returned = self.removed.remove(nid).and_then(|mut removed| {
            let continues = self.continues(nid, life);
            // an operator may have put another set in the place of one since
            let is_same =
                |of: &Belonging| groups.entry(&of.gid).is_ok_and(|entry| Arc::ptr_eq(&entry.config, &of.config));
            let belongings = std::mem::take(&mut removed.groups).into_iter().filter(is_same);
            // An earlier life than the one that left is believed only some time after its groups were noted. 0 is an unknown life.
            let declared = self.declared.get(nid).filter(|declared| declared.life == life);
            let is_declared = |gid: &Gid| declared.is_some_and(|declared| declared.groups.contains(gid));
            let (back, open): (Vec<_>, Vec<_>) = belongings.partition(|of| {
                continues
                    || of.left.is_none_or(|left| left == life || (left > life || left == 0) && is_declared(&of.gid))
            });
            // the peer may say later that it continues an earlier life
            let open: Vec<Belonging> = open.into_iter().filter(|of| !of.gid.is_all()).collect();
            if !open.is_empty() {
                self.removed.insert(*nid, Removed { groups: open, told: false, ..removed.clone() });
            }
            (!back.is_empty()).then_some(Removed { groups: back, ..removed })
        });
        let node = returned.as_ref().map(|returned| returned.node.clone()).or_else(|| self.address(nid).cloned());
        let Some(node) = node else { return Arrival::default() };
        let mut changed = Vec::new();
        self.change(groups, |groups| {
            let restore = returned.iter().flat_map(|returned| &returned.groups);
            let restored = restore.filter(|of| groups.restore(&of.gid, &of.sid, &node));
            changed.extend(restored.map(|of| of.gid.clone()));
            // if it is there already, more than its address may be known there
            if groups.get(&Gid::all()).is_ok_and(|all| !all.contains(nid)) {
                groups.meet([node]);
                changed.push(Gid::all());
            }
        });
        if self.all.as_ref().is_some_and(|all| all.contains(nid)) {
            self.addresses.remove(nid);
        }
        debug_assert!(
            self.removed.get(nid).is_none_or(|removed| removed.groups.iter().all(|of| !of.gid.is_all())),
            "a member is not also removed from `all`"
        );
        Arrival { returned, changed }
    }

    /// Takes a peer out of all groups, and remembers which. Returns them.
    pub fn remove(&mut self, nid: &Nid, groups: &mut Groups, swim: &Swim<Nid>, removal: Removal) -> Vec<(Gid, Sid)> {
        let known = groups.get(&Gid::all()).ok().and_then(|all| all.by_nid(nid).map(|member| member.node.clone()));
        let node = known.or_else(|| self.address(nid).cloned());
        let left = self.change(groups, |groups| groups.forget(nid));
        debug_assert!(
            left.iter().all(|(gid, _)| groups.get(gid).is_ok_and(|group| !group.contains(nid))),
            "a removed peer is in no group"
        );
        let before = self.removed.remove(nid).map(|removed| removed.groups).unwrap_or_default();
        if let Some(node) = &node {
            self.addresses.insert(*nid, node.clone());
        }
        if let Some(node) = node {
            let (told, gone) = match removal {
                Removal::Verdict { told } => (told, None),
                Removal::Left { life } => (false, Some(life)),
            };
            // when many fail together, a search for each would take quadratic time
            let count = self.removed.len();
            if count < SLACK || count.is_multiple_of(SLACK.max(count.next_power_of_two() / 4)) {
                self.prune(swim);
            }
            // If an operator had put the peer again and it did not answer, it still belongs where it was before.
            let elsewhere = before.into_iter().filter(|of| left.iter().all(|(gid, _)| *gid != of.gid));
            let elsewhere = elsewhere.map(|of| Belonging { left: of.left.or(gone), ..of });
            let here = left.iter().filter_map(|(gid, sid)| {
                let config = groups.entry(gid).ok()?.config.clone();
                Some(Belonging { gid: gid.clone(), sid: sid.clone(), config, left: gone })
            });
            let groups: Vec<Belonging> = here.chain(elsewhere).collect();
            debug_assert!(
                groups.iter().all(|of| of.left.is_some() || gone.is_none()),
                "a peer that has left does not return as after a verdict"
            );
            let is_started_in = |gid: &Gid| self.declared.get(nid).is_some_and(|declared| declared.starts_in(gid));
            let heard = groups.iter().any(|of| !of.gid.is_all() && !is_started_in(&of.gid));
            self.last_removal += 1;
            self.removals.extend(heard.then_some((*nid, self.last_removal)));
            self.removed.insert(*nid, Removed { node, groups, told, heard });
        }
        left
    }

    fn prune(&mut self, swim: &Swim<Nid>) {
        // Peers that the machine has forgotten, and those that an operator removed since, do not return. A peer that an
        // operator has put again does come back into its other groups once it answers. A peer that is alive is about to
        // come back: the message that says so says this, too.
        let forgotten = self.removed.iter().filter(|(nid, removed)| removed.heard && swim.status(nid).is_none());
        let mut forgotten = Vec::from_iter(forgotten.map(|(nid, _)| (self.removals.get(nid), *nid)));
        forgotten.sort_unstable();
        for (_, oldest) in forgotten.into_iter().rev().skip(MAX_REMOVED) {
            self.removed.remove(&oldest);
        }
        self.removed.retain(|nid, removed| match swim.status(nid) {
            Some(Status::Expelled) => false,
            Some(Status::Left) => {
                // it has said farewell after the verdict
                let life = swim.incarnation_of(nid).map_or(0, |incarnation| incarnation.life);
                for of in &mut removed.groups {
                    of.left = of.left.or(Some(life));
                }
                true
            }
            Some(_) => true,
            None if removed.heard => true,
            None => {
                // only a declaration can bring it back now
                self.declared.remove(nid);
                false
            }
        });
        self.removals.retain(|nid, _| self.removed.contains_key(nid));
        self.excluded.retain(|(nid, _)| swim.status(nid).is_some());
    }

    /// The peers that were taken out of a group and may come back into it: those that a verdict removed, and those that left.
    pub fn removed_from(&self, gid: &Gid, config: &Arc<GroupConfig>) -> [Group; 2] {
        [false, true].map(|left| self.expected_in(gid, config, left).map(|(_, node)| node.clone()).collect())
    }

    /// All peers that a verdict removed from a group, or all that left it, and that may come back into it, with their SIDs there.
    pub fn expected_in<'a>(
        &'a self,
        gid: &'a Gid,
        config: &'a Arc<GroupConfig>,
        left: bool,
    ) -> impl Iterator<Item = (&'a Sid, &'a NodeAddr)> {
        self.removed.values().filter_map(move |Removed { node, groups, .. }| {
            let of = groups.iter().find(|of| of.gid == *gid && Arc::ptr_eq(&of.config, config))?;
            (of.left.is_some() == left).then_some((&of.sid, node))
        })
    }

    /// Takes note that a member has told this node of a group, and of peers that were [taken out of it](Self::removed_from): they
    /// come back into it here too, and those that are back already are put into it. If an operator has put the group meanwhile,
    /// that stands. Returns whether the group has other members than before.
    pub fn expect(
        &mut self,
        config: &Arc<GroupConfig>,
        [gone, left]: &[Group; 2],
        me: &Nid,
        groups: &mut Groups,
        swim: &Swim<Nid>,
    ) -> bool {
        let gid = &config.gid;
        let entry = groups.entry(gid).ok().filter(|entry| Arc::ptr_eq(&entry.config, config));
        let Some(members) = entry.map(|entry| entry.members.clone()) else { return false };
        let mut changed = false;
        let gone = gone.iter().map(|(sid, member)| (sid, member, None));
        let life_that_left = |nid: &Nid| match swim.incarnation_of(nid) {
            Some(incarnation) if swim.status(nid) == Some(Status::Left) => Some(incarnation.life),
            _ => None,
        };
        let left =
            Vec::from_iter(left.iter().map(|(sid, member)| (sid, member, life_that_left(&member.nid).or(Some(0)))));
        let missing = gone.chain(left);
        for (sid, member, left) in missing.filter(|(_, member, _)| member.nid != *me && !members.contains(&member.nid))
        {
            let of = Belonging { gid: gid.clone(), sid: sid.clone(), config: config.clone(), left };
            let life = swim.incarnation_of(&member.nid).map_or(0, |incarnation| incarnation.life);
            let is_back = swim.status(&member.nid).is_some_and(Status::is_known);
            if is_back && (left.is_none_or(|left| left == life && life > 0) || self.continues(&member.nid, life)) {
                changed |= self.change(groups, |groups| groups.restore(gid, sid, &member.node));
            } else if self.removed.contains_key(&member.nid) || self.removed.len() < MAX_REMOVED {
                let fresh = || Removed { node: member.node.clone(), groups: Vec::new(), told: false, heard: true };
                let removed = self.removed.entry(member.nid).or_insert_with(fresh);
                if removed.groups.iter().all(|of| of.gid != *gid) {
                    removed.groups.push(of);
                }
            }
        }
        changed
    }

    /// Takes note that an operator removed a node from a group: a peer that a verdict had removed does not come back into it.
    /// Returns inputs of the machine.
    pub fn operator_removed(&mut self, gid: &Gid, sid: &str) -> Vec<Input<Nid>> {
        self.forget_belonging(gid, |node, held| is_named_by(sid, held, node))
    }

    /// Takes note that an operator put a group, or deleted it: a peer that a verdict had removed and that the set does
    /// not name does not come back into it. Returns inputs of the machine.
    pub fn operator_put(&mut self, gid: &Gid, members: Option<&Group>) -> Vec<Input<Nid>> {
        self.excluded.retain(|(nid, of)| of != gid || members.is_none_or(|members| !members.contains(nid)));
        self.forget_belonging(gid, |node, _| members.is_none_or(|members| !members.contains(&node.key())))
    }

    /// Forgets that removed peers belong to a group. Those that an operator took out of `all` are forgotten by the machine.
    fn forget_belonging(&mut self, gid: &Gid, forgets: impl Fn(&NodeAddr, &Sid) -> bool) -> Vec<Input<Nid>> {
        let mut forgotten = Vec::new();
        for (nid, removed) in &mut self.removed {
            let before = removed.groups.len();
            removed.groups.retain(|of| of.gid != *gid || !forgets(&removed.node, &of.sid));
            if removed.groups.len() < before {
                forgotten.push(Input::Remove(*nid));
                if !gid.is_all() && self.excluded.len() < MAX_EXCLUDED {
                    self.excluded.insert((*nid, gid.clone()));
                }
            }
        }
        if gid.is_all() { forgotten } else { Vec::new() }
    }
}

impl MemberList {
    fn failed_and_left(&self, gid: &Gid, groups: &Groups) -> [Group; 2] {
        [false, true].map(|left| {
            let mut away = Group::default();
            for (sid, node) in
                groups.entry(gid).into_iter().flat_map(|entry| self.expected_in(gid, &entry.config, left))
            {
                away.restore(sid, node.clone());
            }
            away
        })
    }
}

/// A list with its node's groups and machine.
struct ListWithGroups<'a>(&'a MemberList, &'a Groups, &'a Swim<Nid>);

impl Membership for ListWithGroups<'_> {
    fn groups(&self) -> &Groups {
        self.1
    }

    fn swim(&self) -> &Swim<Nid> {
        self.2
    }

    fn address(&self, peer: &Nid) -> Option<&NodeAddr> {
        self.0.address(peer)
    }

    fn away(&self, gid: &Gid) -> Group {
        self.0
            .failed_and_left(gid, self.1)
            .iter()
            .flat_map(Group::iter)
            .map(|(_, member)| member.node.clone())
            .collect()
    }

    fn continues(&self, peer: &Nid, life: u64) -> Option<bool> {
        let continues = self.0.continues(peer, life);
        (continues || self.0.has_declared(peer, life)).then_some(continues)
    }
}

impl Handoff {
    /// Notes that the members of `among` are about to change the group `gid`. Returns whether one of them is away.
    pub fn defer(
        &mut self,
        among: &Gid,
        (gid, change, rights): (Gid, GroupChange, Rights),
        list: &MemberList,
        groups: &Groups,
        swim: &Swim<Nid>,
    ) -> bool {
        self.keep_for_absent(
            among,
            MissedEdit { gid, change, rights, ordered: None },
            &ListWithGroups(list, groups, swim),
        )
    }

    /// Returns the next change of each peer that is there, and drops the changes that no longer apply. A change is returned until it
    /// is [`delivered`](Self::delivered).
    pub fn due(&mut self, list: &MemberList, groups: &Groups, swim: &Swim<Nid>) -> Vec<Delivery> {
        self.next_deliveries(&ListWithGroups(list, groups, swim))
    }
}

impl Recorder {
    /// Records the groups, with the members that may return into them. Returns those that are too large to be stored.
    pub fn groups(&mut self, groups: &Groups, list: Option<&MemberList>) -> Vec<Gid> {
        self.views(groups, |gid| list.map(|list| list.failed_and_left(gid, groups)).unwrap_or_default())
    }
}
