//! What the membership tells the rosters: who comes and goes, and what each node declares.

use std::collections::BTreeSet;

use super::{
    declarations::Declaration,
    layer::{Layer, Mark},
    layers::{Roster, Side},
    machine::{Absence, Rosters},
    stamp::Stamp,
};
use crate::{
    bounds::Bounded,
    call::CallError,
    group::{Groups, Seat},
    identity::{Gid, Nid, NodeAddr, Sid},
    peer::known::Known,
    swim::{Status, Swim},
};

/// How many nodes are remembered beside those of the membership. A guess: as many as may have left before a restart.
const MAX_FORGOTTEN: usize = 1_024;

impl Rosters {
    /// Shows a peer that has joined or returned in `all`, and in each group whose roster has it.
    pub fn arrive(&mut self, node: &NodeAddr, groups: &mut Groups) {
        let nid = node.key();
        let absence = self.absent.remove(&nid);
        let has_returned = absence.is_some();
        if has_returned {
            // a partition may have healed
            self.news.behind.extend(self.expelled.iter().filter(|nid| self.absent.contains_key(nid)));
        }
        if self.is_expelled(&nid) {
            self.news.expulsions.insert(nid, Some(node.clone()));
        } else if !groups.has_met(&nid) {
            groups.seat(&Gid::all(), &absence.map_or_else(|| Seat::from(node.clone()), |absence| absence.seat));
            self.note_change(&Gid::all());
        }
        let is_due = |gid: &&Gid| has_returned || !groups.lists(gid, &nid);
        for gid in Vec::from_iter(groups.names().filter(is_due).cloned()) {
            self.update(&gid, &nid, groups);
            if has_returned {
                self.note_behind(&gid, &nid, groups);
            }
        }
    }

    /// Takes a peer that has failed or left out of every view. Returns those that had it, with its SIDs.
    pub fn depart(&mut self, node: &NodeAddr, groups: &mut Groups) -> Vec<(Gid, Sid)> {
        let nid = node.key();
        let in_all = groups.entry(&Gid::all()).ok().and_then(|all| all.members.seat_of(&nid));
        let seat = in_all.or_else(|| Some(self.absent.remove(&nid)?.seat)).unwrap_or_else(|| node.clone().into());
        self.absent.insert(nid, Absence { seat, named_in: BTreeSet::new() });
        let views = groups.forget(&nid);
        for (gid, _) in &views {
            self.note_change(gid);
        }
        views
    }

    /// Returns whether a peer was removed from `all` while it was away. The membership does not watch it, so only an answer to a
    /// comparison shows that it is back in its other groups.
    pub fn awaits_answer(&self, nid: &Nid) -> bool {
        self.is_expelled(nid) && self.absent.contains_key(nid)
    }

    /// Returns whether a peer was removed from `all` in a life whose groups this node has not heard. No member passes them on.
    pub fn lacks_declaration(&self, nid: &Nid) -> bool {
        let removed_in = || self.rosters.get("all")?.shared().last_overruled(nid);
        self.is_expelled(nid) && self.declarations.of(nid).is_some_and(|held| Some(held.life) < removed_in())
    }

    /// Returns whether a view may be wrong until such a peer answers.
    pub fn misses(&self, nid: &Nid) -> bool {
        (self.awaits_answer(nid) || self.lacks_declaration(nid))
            && self.rosters.values().any(|roster| !roster.gid.is_all() && roster.lists(nid, &self.declarations))
    }

    /// Adopts the spelling that a peer uses for its own address.
    pub fn respell(&mut self, peer: &NodeAddr, groups: &mut Groups) {
        if groups.stated(peer) {
            self.note_change(&Gid::all());
        }
    }

    /// Forgets the nodes that the membership has forgotten, once there are many.
    pub fn prune(&mut self, swim: &Swim<Nid>) {
        let is_remembered = |nid: &Nid| *nid == self.me || swim.status(nid).is_some();
        let most = swim.size() + self.bounds.or(Bounded::Declarations, MAX_FORGOTTEN);
        if self.declarations.len().max(self.absent.len() + swim.present()) > most {
            self.absent.retain(|nid, _| is_remembered(nid));
            self.declarations.retain(is_remembered);
            for roster in self.rosters.values_mut() {
                roster.barred.retain(is_remembered);
            }
        }
    }

    /// Takes the groups that this node is started in.
    pub fn declare_own(&mut self, own: Known, groups: &mut Groups) {
        if let Some(declaration) = Declaration::of(own) {
            self.replace_declaration(declaration, groups);
        }
    }

    /// Takes what a peer declares, after the membership has had the same news. A life that the membership does not believe declares
    /// nothing.
    pub fn declare(&mut self, known: Known, swim: &Swim<Nid>, groups: &mut Groups) {
        let Some(believed) = swim.incarnation_of(&known.nid).map(|incarnation| incarnation.life) else { return };
        let Some(declaration) = Declaration::of(known) else { return };
        // the membership ignores news of such a node
        let is_expelled = swim.status(&declaration.nid) == Some(Status::Expelled);
        if declaration.life == believed && !is_expelled {
            self.replace_declaration(declaration, groups);
        } else if declaration.life < believed || is_expelled {
            self.merge_declaration(declaration, groups);
        }
    }

    /// Takes a declaration unless that of a later life is known.
    pub(super) fn merge_declaration(&mut self, declaration: Declaration, groups: &mut Groups) {
        if self.declarations.of(&declaration.nid).is_none_or(|held| held.life <= declaration.life) {
            self.replace_declaration(declaration, groups);
        }
    }

    fn replace_declaration(&mut self, mut declaration: Declaration, groups: &mut Groups) {
        let nid = declaration.nid;
        if !declaration.is_partial {
            self.undeclared.remove(&nid);
        }
        let held = self.declarations.of(&nid);
        if let Some(held) = held.filter(|held| held.life == declaration.life && **held != declaration) {
            declaration = declaration.unite(held);
        }
        if held == Some(&declaration) {
            return;
        }
        let mut named =
            Vec::from_iter(held.into_iter().flat_map(|held| &held.groups).chain(&declaration.groups).cloned());
        let remembered =
            self.rosters.values().filter(|roster| roster.mark(&nid).is_some_and(|mark| mark.stamp.is_remembered()));
        named.extend(remembered.map(|roster| roster.gid.clone()));
        named.sort();
        named.dedup();
        named.retain(|gid| !gid.is_all() && !gid.is_local());
        named.retain(|gid| self.rosters.contains_key(gid) || nid == self.me);
        for gid in named.iter().filter(|gid| declaration.remembers(gid)) {
            if self
                .rosters
                .get(gid)
                .is_some_and(|roster| !roster.shared().overruled.contains_key(&(nid, declaration.started)))
            {
                self.keep_seat(gid, &nid, groups);
            }
        }
        if self.rosters.values().any(|roster| roster.was_lost_by(&declaration)) {
            self.news.unwelcomed.insert(nid);
        }
        self.declarations.replace(declaration);
        if self.rosters.get("all").is_some_and(|all| all.mark(&nid).is_some()) {
            named.insert(0, Gid::all());
        }
        for gid in named {
            self.roster_mut(&gid);
            if nid == self.me {
                self.conclude(&gid, vec![nid], groups);
            } else {
                self.update(&gid, &nid, groups);
                self.note_behind(&gid, &nid, groups);
            }
        }
    }

    /// Turns a declaration into a mark, for a node that remembers the group and does not declare it again. The mark is as early as it
    /// can be, so every edit that this node has missed wins. It lapses when the node starts without that memory.
    fn keep_seat(&mut self, gid: &Gid, nid: &Nid, groups: &mut Groups) {
        for side in [Side::Shared, Side::Private] {
            let Some(roster) = self.rosters.get(gid).filter(|roster| roster.assigned_seat(nid).is_none()) else {
                return;
            };
            let Some(seat) = roster.seat(nid, &self.declarations) else { return };
            let mark = Mark { stamp: roster.layer(side).latest(Some(nid)).remembered(), seat: Some(seat) };
            self.write(gid, side, Layer::of_mark(*nid, mark), groups);
        }
    }

    /// Makes this node hold a group that a newcomer was started in, so that the group can be called through its seed.
    ///
    /// # Errors
    /// As [`Groups::put`].
    pub fn found(&mut self, gid: &Gid, newcomer: &Nid, groups: &mut Groups) -> Result<(), CallError> {
        let Some(declaration) = self.declarations.naming(gid, newcomer) else { return Ok(()) };
        if gid.is_local()
            || groups.has(gid)
            || self.rosters.get(gid).is_some_and(|roster| roster.overrules(declaration))
        {
            return Ok(());
        }
        self.merge(gid, Side::Private, Layer::default(), groups);
        self.show(gid, groups)
    }

    /// Returns the stamp with which this node marks itself out of its groups, because it ends and keeps no state.
    pub fn retirement(&self, clock: u64) -> Stamp {
        let latest = self.rosters.values().map(|roster| roster.latest(Some(&self.me))).max().unwrap_or_default();
        Stamp::relayed(clock.max(latest.next().time))
    }

    /// Takes the marks of such a node. A group that it is given or declares at each start needs none.
    pub fn retire(&mut self, nid: &Nid, stamp: Stamp, clock: u64, groups: &mut Groups) {
        if *nid == self.me || !stamp.is_possible(clock) {
            return;
        }
        if self.declarations.of(nid).is_some_and(|declaration| declaration.has_started_after(stamp)) {
            self.share_late_retirement(nid, stamp, groups);
        }
        for side in [Side::Shared, Side::Private] {
            let seats = |layer: &Layer| layer.seats(nid) && layer.latest(Some(nid)) != Stamp::GIVEN;
            // members that compare a locally put group anyway also pass this on
            let is_compared = |roster: &Roster| roster.follows && !roster.shared().is_empty();
            let seating = self.rosters.values().filter(|roster| {
                !roster.gid.is_all() && (seats(roster.layer(side)) || is_compared(roster) && seats(&roster.private))
            });
            for gid in Vec::from_iter(seating.map(|roster| roster.gid.clone())) {
                self.write(&gid, side, Layer::of_mark(*nid, Mark::out(stamp)), groups);
                if side == Side::Private {
                    let roster = self.roster_mut(&gid);
                    roster.retirements.insert(*nid, stamp);
                    // the marks are bounded, and so these are
                    if roster.retirements.len() > roster.private.marks.len() {
                        roster.retirements.retain(|nid, _| roster.private.marks.contains_key(nid));
                    }
                }
            }
        }
    }

    /// The next process of such a node may have copied locally put groups from this one. It hears only of marks that members compare.
    fn share_late_retirement(&mut self, nid: &Nid, stamp: Stamp, groups: &mut Groups) {
        let copied = self.rosters.values().filter_map(|roster| {
            let put = roster.founding_put().filter(|put| put.stamp != Stamp::GIVEN && put.stamp < stamp)?;
            let is_seated = !roster.gid.is_all() && roster.private.seats(nid) && roster.shared().is_empty();
            is_seated.then_some((roster.gid.clone(), put.set()?.digest()))
        });
        for (gid, digest) in Vec::from_iter(copied) {
            let layer = Layer { local_sets: [digest].into(), ..Layer::of_mark(*nid, Mark::out(stamp)) };
            self.write(&gid, Side::Shared, layer, groups);
        }
    }
}
