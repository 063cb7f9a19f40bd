//! Takes the addresses out of `all` that only an edit of another group has brought there, and at which no node has ever answered.
//!
//! No verdict removes such an address, because its node may be about to start. Once no group names it, nobody expects that any more, and it
//! would only make every call on `all` fail.
//!
//! An address that nobody has asked yet may have a node. Calls leave it out at once, and the membership still asks it once.
//! A node that answers is back in `all`. Subscribers hear of a change of `all` only if none does.

use super::{layer::Layer, machine::Rosters};
use crate::{
    group::Groups,
    identity::{Gid, Nid, NodeAddr},
    swim::{Status, Swim},
};

impl Rosters {
    /// Notes the members that edits may take out of a group, before these are merged. One that has declared itself has answered.
    pub(super) fn note_unseated(&mut self, gid: &Gid, edits: &Layer) {
        let Some(roster) = self.rosters.get(gid).filter(|_| self.is_watching && !gid.is_all()) else { return };
        let mut members = Vec::from_iter(edits.marked());
        if edits.base.is_some() {
            members.extend(roster.candidates(&self.declarations));
        }
        members.retain(|nid| self.declarations.of(nid).is_none() && roster.lists(nid, &self.declarations));
        self.unseated.extend(members);
    }

    /// Returns whether it is time to [`drop_strays`](Self::drop_strays).
    pub fn may_have_strays(&self) -> bool {
        !self.unseated.is_empty()
    }

    /// Takes the addresses out of `all` that have never answered, and have left their last group. Returns them. The membership must have
    /// heard of all that edits have added.
    pub fn drop_strays(&mut self, swim: &mut Swim<Nid>, groups: &mut Groups) -> Vec<NodeAddr> {
        let all = Gid::all();
        let mut strays = Vec::new();
        for nid in std::mem::take(&mut self.unseated) {
            if !swim.has_never_answered(&nid) || self.is_named(&nid) {
                continue;
            }
            if let Some(seat) = groups.entry(&all).ok().and_then(|view| view.members.seat_of(&nid)) {
                groups.unseat(&all, &nid);
                self.version += 1;
                strays.push(seat.node);
            } else if !self.unasked_strays.contains(&nid) {
                continue;
            }
            if swim.status(&nid) == Some(Status::Pending) {
                self.unasked_strays.insert(nid);
            } else {
                self.unasked_strays.remove(&nid);
                swim.stop_asking(&nid);
                self.note_change(&all);
            }
        }
        strays
    }

    /// Notes that an address has not answered its first probe. Returns whether it is in no group, and so is about to be forgotten.
    pub fn note_unanswered(&mut self, nid: &Nid, groups: &Groups) -> bool {
        if groups.has_met(nid) {
            self.unasked_strays.remove(nid);
        }
        let is_stray = self.unasked_strays.contains(nid);
        if is_stray {
            self.unseated.insert(*nid);
        }
        is_stray
    }

    /// Returns whether any roster has a node. That of `all` has it only if an edit of `all` has named it.
    fn is_named(&self, nid: &Nid) -> bool {
        self.rosters.all().any(|roster| roster.lists(nid, &self.declarations))
    }
}
