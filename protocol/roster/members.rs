//! What the membership tells the rosters: who comes and goes, and what each node declares.

use std::collections::BTreeSet;

use super::{
    declarations::Declaration,
    layer::{Layer, Mark},
    layers::{Roster, Side},
    machine::{Absence, Rosters},
};
use crate::{
    group::{Groups, Seat},
    identity::{Gid, Nid, NodeAddr, Sid},
    peer::known::Known,
    swim::Swim,
};

impl Rosters {
    /// Shows a peer that has joined or returned in `all`, and in each group whose roster has it.
    pub fn arrive(&mut self, node: &NodeAddr, groups: &mut Groups) {
        let nid = node.key();
        let absence = self.absent.remove(&nid);
        let has_returned = absence.is_some();
        let was_unasked_stray = self.unasked_strays.remove(&nid);
        if self.is_expelled(&nid) {
            self.hide_in_all(node.clone());
        } else if !groups.has_met(&nid) {
            groups.seat(&Gid::all(), &absence.map_or_else(|| Seat::from(node.clone()), |absence| absence.seat));
            if was_unasked_stray {
                self.version += 1;
            } else {
                self.note_change(&Gid::all());
            }
        }
        let is_due = |gid: &&Gid| has_returned || !groups.lists(gid, &nid);
        for gid in Vec::from_iter(groups.names().filter(is_due).cloned()) {
            self.update(&gid, &nid, groups);
            if has_returned {
                self.note_behind(&gid, &nid, groups);
            }
        }
        self.review_empty_views(&nid, groups);
        self.remind_of_deletions(&nid);
        self.remind_of_self_removals(&nid, groups);
    }

    /// Brings the place of a peer in `all` up to date with the roster of that group. Returns whether the peer is expelled.
    pub(super) fn update_expulsion(&mut self, nid: &Nid, groups: &mut Groups) -> bool {
        let all = Gid::all();
        let Some(roster) = self.rosters.get(&all) else { return false };
        if *nid != self.me && roster.expels(nid, &self.declarations) {
            self.expelled.insert(*nid);
            if let Some(seat) = groups.entry(&all).ok().and_then(|all| all.members.seat_of(nid)) {
                self.hide_in_all(seat.node);
            }
            return true;
        }
        if !self.expelled.remove(nid) {
            return false;
        }
        let hidden = self.hidden.remove(nid);
        match hidden {
            _ if groups.has_met(nid) || !self.is_watching => {}
            Some(node) => {
                groups.seat(&all, &node.into());
                self.note_change(&all);
            }
            None => self.news.readmitted.extend(roster.seat(nid, &self.declarations).map(|seat| seat.node)),
        }
        false
    }

    fn hide_in_all(&mut self, node: NodeAddr) {
        if self.is_watching {
            self.hidden.insert(node.key(), node.clone());
            self.news.hidden.push(node);
        }
    }

    /// Forgets a hidden peer that the membership does not watch.
    pub fn drop_hidden(&mut self, nid: &Nid) {
        self.hidden.remove(nid);
    }

    /// Takes a peer that has failed or left out of every view. Returns those that had it, with its SIDs.
    pub fn depart(&mut self, node: &NodeAddr, groups: &mut Groups) -> Vec<(Gid, Sid)> {
        let nid = node.key();
        let in_all = groups.entry(&Gid::all()).ok().and_then(|all| all.members.seat_of(&nid));
        let seat = in_all.or_else(|| Some(self.absent.remove(&nid)?.seat)).unwrap_or_else(|| node.clone().into());
        self.absent.insert(nid, Absence { seat, named_in: BTreeSet::new() });
        self.hidden.remove(&nid);
        if self.unasked_strays.remove(&nid) {
            self.note_change(&Gid::all());
        }
        let views = groups.forget(&nid);
        for (gid, _) in &views {
            self.note_change(gid);
        }
        self.review_empty_views(&nid, groups);
        views
    }

    /// Adopts the spelling that a peer uses for its own address.
    pub fn respell(&mut self, peer: &NodeAddr, groups: &mut Groups) {
        if groups.stated(peer) {
            self.note_change(&Gid::all());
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
        if declaration.life == believed {
            self.replace_declaration(declaration, groups);
        } else if declaration.life < believed {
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
            self.rosters.active().filter(|roster| roster.mark(&nid).is_some_and(|mark| mark.stamp.is_remembered()));
        named.extend(remembered.map(|roster| roster.gid.clone()));
        named.sort();
        named.dedup();
        named.retain(|gid| !gid.is_all() && !gid.is_local());
        named.retain(|gid| self.rosters.contains_key(gid) || nid == self.me);
        for gid in named.iter().filter(|gid| declaration.remembers(gid)) {
            // a newcomer can hear of past lives after an edit that has overruled a later one
            let is_overruled = |roster: &Roster| roster.shared().last_overruled(&nid) >= Some(declaration.started);
            if self.rosters.get(gid).is_some_and(|roster| !is_overruled(roster)) {
                self.keep_seat(gid, &nid, groups);
            }
        }
        for gid in &named {
            self.overrule_forgotten(gid, &declaration, groups);
        }
        if self.rosters.active().any(|roster| roster.was_lost_by(&declaration)) {
            self.news.unwelcomed.insert(nid);
        }
        self.declarations.replace(declaration);
        if self.rosters.get(&Gid::all()).is_some_and(|all| all.mark(&nid).is_some()) {
            named.insert(0, Gid::all());
        }
        for gid in named {
            self.roster_mut(&gid);
            if nid == self.me {
                self.conclude(&gid, vec![nid], groups);
            } else {
                self.update(&gid, &nid, groups);
                self.note_behind(&gid, &nid, groups);
                self.review_empty_view(&gid, groups);
            }
        }
    }

    /// Turns a declaration into a mark, for a node that remembers the group and does not declare it again. The mark dates from the start
    /// with that declaration, so of the edits that this node has missed, only later ones win. It lapses when the node starts without that memory.
    /// Like the declaration, it reaches all nodes, because any of them may be the seed of another member.
    fn keep_seat(&mut self, gid: &Gid, nid: &Nid, groups: &mut Groups) {
        for side in [Side::Shared, Side::Private] {
            let Some(roster) = self.rosters.get(gid).filter(|roster| roster.assigned_seat(nid).is_none()) else {
                return;
            };
            // only a private edit hides that seat, and the mark would replace its keys on all members
            if side == Side::Shared && roster.shared().seats(nid) {
                continue;
            }
            let Some(seat) = roster.seat(nid, &self.declarations) else { return };
            let started = self.declarations.naming(gid, nid).map_or(0, |declaration| declaration.started);
            let mark = Mark { stamp: roster.layer(side).latest(Some(nid)).remembered(started), seat: Some(seat) };
            self.write(gid, side, Layer { is_public: side == Side::Shared, ..Layer::of_mark(*nid, mark) }, groups);
        }
    }
}
