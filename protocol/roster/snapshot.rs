//! [`Snapshot`]: a roster as one node passes it to another one, or to its own next process.

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{
    declarations::Declaration,
    edit::Audience,
    layer::{Layer, Put},
    layers::{Roster, Side},
    machine::Rosters,
    stamp::Stamp,
    written::{self, WrittenNode},
};
use crate::{
    call::{CallError, ErrorKind},
    group::{GroupConfig, Groups, MAX_MEMBERS, MAX_OPTION_BYTES},
    identity::{Gid, Nid, NodeAddr},
    time::UnixMicros,
    value::Value,
};

/// A roster, or the part of it that another node lacks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The group.
    pub gid: Gid,
    #[serde(default, skip_serializing_if = "Layer::is_empty")]
    pub(super) shared: Layer,
    #[serde(default, skip_serializing_if = "Layer::is_empty")]
    pub(super) private: Layer,
    /// Members that have declared the group, with the lives in which they started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) declarers: Vec<(WrittenNode, u64)>,
    /// The seated nodes that have lived and are gone. A receiver that has never heard of one would otherwise wait for it to start.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) gone: BTreeSet<Nid>,
    /// Whether the sender ignores some of the options, so that it does not vouch for them.
    #[serde(default)]
    pub is_restricted: bool,
}

impl Snapshot {
    pub(super) fn new(gid: Gid) -> Snapshot {
        Snapshot {
            gid,
            shared: Layer::default(),
            private: Layer::default(),
            declarers: Vec::new(),
            gone: BTreeSet::new(),
            is_restricted: false,
        }
    }

    /// Returns the snapshot as an argument of a call.
    ///
    /// # Errors
    /// If its options are too long.
    pub fn to_value(&self) -> Result<Value, CallError> {
        written::write(self).map(Value::from)
    }

    /// Reads such an argument, at a time of day in microseconds.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`].
    pub fn from_value(value: &Value, clock: u64) -> Result<Snapshot, CallError> {
        let snapshot: Snapshot = written::read(value.as_str())?;
        snapshot.check(UnixMicros::new(clock))?;
        Ok(snapshot)
    }

    /// Checks what no edit could have written.
    pub(super) fn check(&self, clock: UnixMicros) -> Result<(), CallError> {
        let is_valid = |layer: &Layer| {
            layer.latest(None).max(Stamp::relayed(layer.deleted)).is_possible(clock)
                && layer.returns.values().all(|back| Stamp::relayed(back.removed.max(back.listed)).is_possible(clock))
                && layer.len() <= MAX_MEMBERS
                && layer.put().is_none_or(|put| {
                    put.config.gid == self.gid && put.config.options.memory_bytes() <= MAX_OPTION_BYTES
                })
                && (layer.put().is_some() || layer.base.is_none() || !self.gid.is_all())
                && layer.marks.iter().all(|(nid, mark)| mark.seat.as_ref().is_none_or(|seat| seat.node.key() == *nid))
        };
        if self.gid.is_local() || !is_valid(&self.shared) || !is_valid(&self.private) {
            return Err(CallError::new(
                ErrorKind::BadArgument,
                format!("the roster of {} is not one that edits make", self.gid),
            ));
        }
        Ok(())
    }

    /// Changes the options that were put, also for the nodes to which this one passes them on.
    pub fn change_options(&mut self, change: impl Fn(&mut GroupConfig)) {
        for put in self.puts_mut() {
            change(Arc::make_mut(&mut put.config));
        }
    }

    fn puts_mut(&mut self) -> impl Iterator<Item = &mut Put> {
        [&mut self.shared.base, &mut self.private.base].into_iter().flatten().filter_map(|base| base.put.as_mut())
    }

    /// Lets this node use other options than those that were put. It passes the latter on.
    pub fn restrict(&mut self, usable: impl Fn(&GroupConfig) -> GroupConfig) {
        for put in self.puts_mut() {
            let config = Arc::new(usable(&put.config));
            if config.options.len() == put.config.options.len() {
                put.config = config;
            } else {
                put.restricted = Some(config);
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.shared.len() + self.private.len() + self.declarers.len()
    }
}

impl Rosters {
    /// Returns a group for a node that is added to it. After a private add, that is this node's own view.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`].
    pub fn describe(&self, gid: &Gid, is_private: bool, groups: &Groups) -> Result<Snapshot, CallError> {
        let view = &groups.entry(gid)?.members;
        let mut snapshot = Snapshot::new(gid.clone());
        if let Some(roster) = self.rosters.get(gid) {
            snapshot = self.snapshot(roster, groups);
            snapshot.private =
                if is_private || !self.is_watching { roster.private.clone() } else { roster.inheritance() };
            snapshot.declarers = self.declarers(roster, |declaration| view.contains(&declaration.nid));
        }
        if gid.is_all() {
            // every node is in it, whatever it has declared
            snapshot.declarers = view.iter().map(|(_, member)| (WrittenNode(member.node.clone()), 0)).collect();
        }
        Ok(snapshot)
    }

    /// Takes a group to which an operator has added this node, in place of what it had been told alone.
    ///
    /// An add on all nodes edits each locally put set. A node that is in its own set is then no newcomer, and copies no other one.
    ///
    /// # Errors
    /// As [`Groups::put`].
    pub fn receive(
        &mut self,
        mut snapshot: Snapshot,
        audience: Audience,
        groups: &mut Groups,
    ) -> Result<(), CallError> {
        let gid = snapshot.gid.clone();
        self.check_room(std::slice::from_ref(&snapshot))?;
        self.note_introduction(groups);
        if gid.is_all() {
            let nodes = snapshot.declarers.drain(..).map(|(node, _)| node.0);
            groups.meet(nodes.filter(|node| self.is_stranger(&node.key())));
        }
        if let Some(roster) = self.rosters.get_mut(&gid) {
            let is_in_own_set = roster.founding_put().is_some() && roster.private.seats(&self.me);
            if audience == Audience::All && is_in_own_set && snapshot.shared.base.is_none() {
                snapshot.private = Layer::default();
            } else {
                // edits that have overtaken the snapshot stay
                let added = snapshot.shared.latest(Some(&self.me)).max(snapshot.private.latest(Some(&self.me)));
                roster.private.base.take_if(|base| base.stamp < added);
                roster.private.marks.retain(|_, mark| mark.stamp > added);
                roster.private.overruled.retain(|_, stamp| *stamp > added);
            }
        }
        self.take_in(snapshot, &mut |_| true, groups);
        if self.rosters[&gid].lists(&self.me, &self.declarations) { self.show(&gid, groups) } else { Ok(()) }
    }

    /// Returns the shared layer of a roster.
    pub(super) fn snapshot(&self, roster: &Roster, groups: &Groups) -> Snapshot {
        let layers = [roster.shared(), &roster.private];
        let seated = layers.into_iter().flat_map(|layer| {
            let put = layer.base.iter().flat_map(|base| base.nodes());
            put.chain(layer.marks.keys().copied()).filter(|nid| layer.seats(nid))
        });
        Snapshot {
            shared: roster.shared().clone(),
            gone: seated
                .filter(|nid| self.absent.contains_key(nid) || !self.is_there(&roster.gid, nid, groups))
                .collect(),
            is_restricted: layers.iter().filter_map(|layer| layer.put()).any(|put| put.restricted.is_some()),
            ..Snapshot::new(roster.gid.clone())
        }
    }

    /// Returns some of the nodes whose declarations of a group count.
    pub(super) fn declarers(
        &self,
        roster: &Roster,
        is_wanted: impl Fn(&Declaration) -> bool,
    ) -> Vec<(WrittenNode, u64)> {
        // in `all`, only the declaration of a node that was removed makes a difference
        let naming = self.declarations.all_naming(&roster.gid);
        let naming = naming.filter(|declaration| !roster.gid.is_all() || roster.mark(&declaration.nid).is_some());
        let wanted = naming.filter(|declaration| is_wanted(declaration) && !roster.overrules(declaration));
        wanted.map(|declaration| (WrittenNode(declaration.node.clone()), declaration.started)).collect()
    }

    /// Merges a snapshot. `watch` is asked for each member that this node has not met, and says whether the view may show it.
    pub(super) fn take_in(
        &mut self,
        snapshot: Snapshot,
        watch: &mut dyn FnMut(&NodeAddr) -> bool,
        groups: &mut Groups,
    ) {
        let Snapshot { gid, shared, private, declarers, gone, .. } = snapshot;
        let mut touched = Vec::new();
        let mut named = Vec::new();
        for (side, mut layer) in [(Side::Shared, shared), (Side::Private, private)] {
            named.extend(layer.base.iter().flat_map(|base| base.nodes()).chain(layer.marks.keys().copied()));
            if let Some(put) = layer.base.as_mut().and_then(|base| base.put.as_mut()) {
                put.set = groups.share_set(&put.set);
            }
            touched.extend(self.merge(&gid, side, layer, groups));
        }
        for (WrittenNode(node), started) in declarers {
            let nid = node.key();
            named.push(nid);
            if nid != self.me && self.whole_declaration(&nid).is_none_or(|held| held.life == started) {
                self.merge_declaration(Declaration::partial(node, started, gid.clone()), groups);
            }
        }
        self.conclude(&gid, touched, groups);
        for nid in named {
            let is_unmet = groups.has(&gid)
                && !groups.has_met(&nid)
                && !self.hidden.contains_key(&nid)
                && !self.absent.contains_key(&nid);
            let Some(seat) = is_unmet.then(|| self.rosters[&gid].seat(&nid, &self.declarations)).flatten() else {
                continue;
            };
            if gone.contains(&nid) {
                self.depart(&seat.node, groups);
            } else if watch(&seat.node) {
                self.arrive(&seat.node, groups);
            }
        }
    }

    fn is_stranger(&self, nid: &Nid) -> bool {
        !self.absent.contains_key(nid) && !self.is_expelled(nid)
    }

    /// Dates a view that was stored or listed without a roster, by the edits that were relayed to another member. Older shared edits
    /// would otherwise undo what the view has from those.
    pub(super) fn date_view(&mut self, gid: &Gid, relayed: &Layer) {
        let private = &mut self.roster_mut(gid).private;
        let Some(base) = private.base.as_mut().filter(|base| base.stamp.is_relayed()) else { return };
        if base.stamp == Stamp::UNDATED {
            base.stamp = relayed.base_stamp().filter(|stamp| stamp.is_relayed()).unwrap_or_default().max(base.stamp);
        }
        let mut agreed = relayed.marks.clone();
        agreed.retain(|nid, mark| mark.stamp.is_relayed() && mark.seat.is_some() == private.seats(nid));
        private.merge(Layer { marks: agreed, ..Layer::default() });
    }

    /// Checks that all layers together stay within twice the bounds of the views.
    pub(super) fn check_room(&self, snapshots: &[Snapshot]) -> Result<(), CallError> {
        if snapshots.is_empty() {
            return Ok(());
        }
        let held = self.rosters.active().flat_map(|roster| [roster.shared(), &roster.private]);
        let layers = held.chain(snapshots.iter().flat_map(|snapshot| [&snapshot.shared, &snapshot.private]));
        let nodes = self.rosters.archived_nodes() + layers.clone().map(Layer::len).sum::<usize>();
        let bytes: usize = layers.map(Layer::option_bytes).sum();
        if nodes > 2 * crate::group::MAX_TOTAL_MEMBERS || bytes > 2 * crate::group::MAX_TOTAL_OPTION_BYTES {
            let why = format!(
                "the groups of the cluster would name {nodes} nodes, with {bytes} bytes of options; delete some of them"
            );
            return Err(CallError::new(ErrorKind::Busy, why));
        }
        Ok(())
    }
}
