//! Groups as nodes without rosters give and take them: those of the reference, and of earlier releases.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    layer::{Base, Layer, Mark},
    layers::Side,
    machine::Rosters,
    snapshot::Snapshot,
    stamp::Stamp,
    written::WrittenNode,
};
use crate::{
    group::{Entry, Group, GroupConfig, Groups, Member},
    identity::{Gid, Nid, NodeAddr},
    peer::{Differences, Part},
    swim::{Status, Swim},
};

impl Rosters {
    /// Returns the members of a group that a verdict has removed, and the others that are away.
    pub fn failed_and_left(&self, gid: &Gid, swim: &Swim<Nid>, groups: &Groups) -> [Group; 2] {
        let away = self.away(gid, groups);
        let has_left =
            |member: &Member| matches!(swim.status(&member.nid), None | Some(Status::Left | Status::Expelled));
        [away.only(|member| !has_left(member)), away.only(has_left)]
    }

    /// Iterates over the living nodes that declare a group, with the lives that say so.
    pub fn declared<'a>(&'a self, gid: &'a Gid, swim: &'a Swim<Nid>) -> impl Iterator<Item = (Nid, u64)> {
        self.declarations.all_naming(gid).filter_map(|declaration| {
            if declaration.nid == self.me {
                return Some((self.me, swim.incarnation().life));
            }
            swim.status(&declaration.nid)?.is_known().then_some((declaration.nid, declaration.life))
        })
    }

    /// Describes a view for a node that has just taken the members and their declarations from this one.
    pub fn differences(
        &self,
        Entry { members, config }: &Entry,
        newcomer: &Nid,
        swim: &Swim<Nid>,
        groups: &Groups,
    ) -> Differences {
        let gid = &config.gid;
        let is_implied = |member: &Member| {
            member.nid != *newcomer
                && self.declarations.naming(gid, &member.nid).is_some_and(|declaration| self.is_on_pages(declaration))
                && swim.status(&member.nid).is_some_and(Status::is_known)
                && member.node.extra_bytes() == 0
        };
        let listed = members.only(|member| members.len() <= Differences::MAX_WHOLE || !is_implied(member));
        let [gone, left] = self.failed_and_left(gid, swim, groups);
        Differences {
            left_in: left
                .iter()
                .filter_map(|(_, member)| Some((member.nid, swim.incarnation_of(&member.nid)?.life)))
                .collect(),
            part: Part { config: GroupConfig::clone(config), members: listed, gone, left },
            without: self.declared(gid, swim).filter(|(nid, _)| !members.contains(nid)).collect(),
        }
    }

    /// Copies the view that such a node lists, unless this node has one of its own. `without` has the declarers that it omits, and
    /// `watch` is that of [`take_page`](Self::take_page).
    pub fn take_listing(
        &mut self,
        part: Part,
        without: BTreeMap<Nid, u64>,
        watch: &mut dyn FnMut(&NodeAddr) -> bool,
        groups: &mut Groups,
    ) {
        let Part { config, mut members, gone, left } = part;
        let gid = config.gid.clone();
        let roster = self.rosters.get(&gid);
        let has_own = roster.is_some_and(|roster| {
            roster.is_stored || roster.private.base_stamp().is_some_and(|stamp| stamp != Stamp::UNDATED)
        });
        if has_own || gid.is_all() || gid.is_local() {
            return;
        }
        let listed_before = roster.and_then(|roster| roster.private.put()).into_iter().flat_map(|put| put.set.iter());
        for (key, member) in gone.iter().chain(listed_before) {
            if !members.contains(&member.nid) {
                members.restore(key, member.node.clone());
            }
        }
        let put = members.only(|member| self.declarations.naming(&gid, &member.nid).is_none());
        let mut snapshot = Snapshot::new(gid.clone());
        snapshot.gone = gone.iter().chain(left.iter()).map(|(_, member)| member.nid).collect();
        // a node that has left returns only if it remembers the group, as one does that has declared it
        snapshot.declarers = left.iter().map(|(_, member)| (WrittenNode(member.node.clone()), 0)).collect();
        for (nid, life) in without.into_iter().filter(|(nid, _)| *nid != self.me) {
            snapshot.private.marks.insert(nid, Mark::out(Stamp::UNDATED.next()));
            snapshot.private.overruled.insert((nid, life), Stamp::UNDATED);
        }
        if !put.is_empty() || !config.options.is_empty() {
            snapshot.private.base = Some(Base::of(Stamp::UNDATED, Arc::new(config), Arc::new(put)));
            if let Some(roster) = self.rosters.get_mut(&gid) {
                // two listings have the same stamp
                roster.shown = None;
            }
        }
        self.take_in(snapshot, watch, groups);
    }

    /// Overrules declarations, because such a node is about to put its view here.
    pub fn overrule(&mut self, gid: &Gid, lives: BTreeMap<Nid, u64>, groups: &mut Groups) {
        if !gid.is_all() && !gid.is_local() {
            let overruled = lives.into_iter().map(|life| (life, Stamp::UNDATED)).collect();
            self.write(gid, Side::Private, Layer { overruled, ..Layer::default() }, groups);
        }
    }
}
