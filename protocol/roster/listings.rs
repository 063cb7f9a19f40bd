//! The views that a newcomer copies from a seed without rosters: a reference node, or a node without membership.

use std::sync::Arc;

use super::{layer::Base, machine::Rosters, snapshot::Snapshot, stamp::Stamp};
use crate::{
    group::{Group, GroupConfig, Groups},
    identity::{Gid, NodeAddr},
};

impl Rosters {
    /// Copies the view that such a node lists, unless this node has one of its own. `watch` is that of [`take_page`](Self::take_page).
    pub fn take_listing(
        &mut self,
        gid: &Gid,
        mut members: Group,
        watch: &mut dyn FnMut(&NodeAddr) -> bool,
        groups: &mut Groups,
    ) {
        let roster = self.rosters.get(gid);
        let has_own = roster.is_some_and(|roster| {
            roster.is_stored || roster.private.base_stamp().is_some_and(|stamp| stamp != Stamp::UNDATED)
        });
        if has_own || gid.is_all() || gid.is_local() {
            return;
        }
        let listed_before = roster.and_then(|roster| roster.private.put()).into_iter().flat_map(|put| put.set.iter());
        for (key, member) in listed_before {
            if !members.contains(&member.nid) {
                members.restore(key, member.node.clone());
            }
        }
        let put = members.only(|member| self.declarations.naming(gid, &member.nid).is_none());
        let mut snapshot = Snapshot::new(gid.clone());
        if !put.is_empty() {
            let config = Arc::new(GroupConfig::new(gid.clone()));
            snapshot.private.base = Some(Base::of(Stamp::UNDATED, config, Arc::new(put)));
            if let Some(roster) = self.rosters.get_mut(gid) {
                // two listings have the same stamp
                roster.shown = None;
            }
        }
        self.take_in(snapshot, watch, groups);
    }
}
