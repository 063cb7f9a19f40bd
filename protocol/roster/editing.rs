//! Stamps edits, and turns them into layers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    edit::{Audience, Edit, NodeSet, Order, objection},
    layer::{Base, Layer, Mark, Return},
    layers::Side,
    machine::Rosters,
    stamp::Stamp,
};
use crate::{
    call::{CallError, ErrorKind},
    group::{Group, Groups, Seat},
    identity::{Gid, Nid, NodeAddr},
    swim::Swim,
    time::UnixMicros,
    value::Text,
};

impl Rosters {
    /// Makes an edit of this node alone, at a time of day in microseconds. Returns the view, or the deleted one.
    ///
    /// # Errors
    /// As the methods of [`Groups`]. Nothing has changed then.
    pub fn edit_locally(
        &mut self,
        edit: Edit,
        is_relayed: bool,
        clock: u64,
        swim: Option<&Swim<Nid>>,
        groups: &mut Groups,
    ) -> Result<Arc<Group>, CallError> {
        let stamp = self.stamp(edit.gid(), is_relayed, UnixMicros::new(clock));
        let mut order = Order { stamp, first_time: stamp.time, ..Order::default() };
        if let Some(swim) = swim {
            self.aim_at_forgotten(&edit, &mut order, swim, groups);
        }
        let draft = self.draft(edit, &order, groups)?;
        self.commit(draft, &order, groups)
    }

    /// Decides how an edit is made that this node calls on a view, or for `None` by a command, which means the whole group. `clock` is
    /// the time of day in microseconds since 1970.
    pub fn order(&mut self, edit: &Edit, among: Option<&Gid>, clock: u64, groups: &Groups) -> Order {
        let gid = edit.gid();
        let is_on_other_group = among.is_some_and(|among| among != gid && !among.is_all());
        let repeats_local_put = among == Some(gid) && self.repeats_local_put(edit);
        let audience = match among {
            Some(among) if is_on_other_group || !repeats_local_put && self.is_narrowed(among, groups) => {
                Audience::Called
            }
            _ if among.unwrap_or(gid).is_all() => Audience::All,
            _ => Audience::Members,
        };
        let mut subject = None;
        let lives = match edit {
            Edit::Put(_, NodeSet::Nodes(set)) => self.lives_in(gid, audience, |nid| !set.contains(nid)),
            Edit::Put(_, NodeSet::Text(_)) | Edit::Add(..) => BTreeMap::new(),
            Edit::Del(_) => self.lives_in(gid, audience, |_| true),
            Edit::Rem(_, key) => {
                // a key that a caller chose means what the members say, and each view has its own in a private edit
                let is_member = groups.lists(gid, &self.me) && audience != Audience::Called;
                let seat = self.seat_under(gid, key, groups).filter(|seat| is_member || seat.has_sid(key));
                subject = seat.map(|seat| seat.node.key());
                self.lives_in(gid, audience, |nid| Some(*nid) == subject)
            }
        };
        let is_put = matches!(edit, Edit::Put(..));
        let holds_view = repeats_local_put || among.is_none() && is_put || self.follows(gid, groups);
        let is_follower =
            self.is_watching && audience == Audience::Members && holds_view && self.stays_outside(edit, groups);
        let deleted =
            self.rosters.get(gid).filter(|_| is_put).map_or(UnixMicros::ZERO, |roster| roster.shared().deleted);
        let is_relayed = false;
        let stamp = self.stamp(gid, is_relayed, UnixMicros::new(clock));
        Order {
            stamp,
            first_time: stamp.time,
            audience,
            subject,
            lives,
            sets: self.digests(gid, groups),
            deleted,
            is_command: among.is_none(),
            follower: is_follower.then_some(self.me),
            // a node that is away may be in a group of this name that no other node knows
            is_public: among.is_none()
                && is_put
                && self.absent.keys().any(|nid| !self.has_removed_itself(nid) && !self.may_know_of(gid, nid)),
            ..Order::default()
        }
    }

    /// Returns whether an edit puts the set that this node has last put locally, as the course's programs do to make a group.
    fn repeats_local_put(&self, edit: &Edit) -> bool {
        let Edit::Put(config, NodeSet::Nodes(set)) = edit else { return false };
        !config.gid.is_all() && self.local_set(&config.gid).is_some_and(|local| local.digest() == set.digest())
    }

    /// Returns the live nodes that a shared put concerns, and that this node does not list: those that it brings in, and those that it
    /// removes after this node has put the new set locally.
    ///
    /// They have to be called, too, because a comparison takes seconds. A newcomer would send to the former members meanwhile, and a member
    /// that is put back before that would never learn that it was out.
    pub fn unlisted_in(&self, edit: &Edit, order: &Order, groups: &Groups) -> Group {
        let Edit::Put(config, NodeSet::Nodes(set)) = edit else { return Group::default() };
        let gid = &config.gid;
        if !self.is_watching || order.audience != Audience::Members {
            return Group::default();
        }
        let replaced = self.rosters.get(gid).filter(|_| self.repeats_local_put(edit));
        let is_concerned =
            |nid: &Nid| set.contains(nid) || replaced.is_some_and(|roster| roster.shares(nid, &self.declarations));
        let all = groups.get(&Gid::all()).unwrap_or_default();
        all.only(|node| is_concerned(&node.nid) && !groups.lists(gid, &node.nid))
    }

    /// Returns whether this node is outside a group that still exists after an edit.
    fn stays_outside(&self, edit: &Edit, groups: &Groups) -> bool {
        match edit {
            Edit::Put(_, NodeSet::Nodes(set)) => !set.contains(&self.me),
            Edit::Add(gid, node) => node.key() != self.me && !groups.lists(gid, &self.me),
            Edit::Rem(gid, _) => !groups.lists(gid, &self.me),
            Edit::Put(_, NodeSet::Text(_)) | Edit::Del(_) => false,
        }
    }

    /// Returns whether a node compares the shared layer of a group anyway.
    fn may_know_of(&self, gid: &Gid, nid: &Nid) -> bool {
        self.rosters.get(gid).is_some_and(|roster| roster.concerns(nid, &self.declarations))
    }

    /// Gives an order a stamp after the time that a member has [objected](super::objection_in) with. That time and `clock` are in
    /// microseconds since 1970.
    pub fn stamp_again(&mut self, order: &mut Order, time: u64, clock: u64) {
        let clock = UnixMicros::new(clock);
        let later = Stamp { time: UnixMicros::new(time), ..order.stamp }.max(order.stamp).next();
        if later.is_possible(clock) {
            self.last_stamp_time = later.time.max(self.last_stamp_time.next()).max(clock);
            order.stamp.time = self.last_stamp_time;
        }
    }

    /// Makes an edit that a node has ordered, at a time of day in microseconds. Returns the view, or the deleted one.
    ///
    /// # Errors
    /// As the methods of [`Groups`], or an [objection](super::objection_in). No view has changed then.
    pub fn edit(
        &mut self,
        edit: Edit,
        order: &Order,
        clock: u64,
        groups: &mut Groups,
    ) -> Result<Arc<Group>, CallError> {
        if !order.stamp.max(Stamp::relayed(order.deleted)).is_possible(UnixMicros::new(clock)) {
            return Err(CallError::new(
                ErrorKind::BadArgument,
                format!("no clock shows the time {}", order.stamp.time.get()),
            ));
        }
        self.set_clock(clock);
        let draft = self.draft(edit, order, groups)?;
        match self.later_time(&draft, order) {
            Some(time) if !order.is_late => Err(objection(&draft.gid, time)),
            _ => self.commit(draft, order, groups),
        }
    }

    /// Returns whether this node holds a group as its members do. A node outside that has put the group locally does not.
    pub fn follows(&self, gid: &Gid, groups: &Groups) -> bool {
        groups.has(gid) && self.rosters.get(gid).is_some_and(|roster| roster.private.base.is_none())
    }

    fn stamp(&mut self, gid: &Gid, is_relayed: bool, clock: UnixMicros) -> Stamp {
        let latest = self.rosters.get(gid).map(|roster| roster.latest(None)).unwrap_or_default();
        self.last_stamp_time = clock.max(self.last_stamp_time.next()).max(latest.max(Stamp::UNDATED).next().time);
        if is_relayed { Stamp::relayed(self.last_stamp_time) } else { Stamp::by(&self.me, self.last_stamp_time) }
    }

    /// Returns whether a private edit hides a live member from this node's view.
    fn is_narrowed(&self, gid: &Gid, groups: &Groups) -> bool {
        let Some(roster) = self.rosters.get(gid).filter(|roster| !roster.private.is_empty()) else { return false };
        let shared = roster.shared();
        let declarers = self.declarations.all_naming(gid).map(|declaration| declaration.nid);
        let named = shared.base.iter().flat_map(Base::nodes).chain(shared.marked()).chain(declarers);
        let members = named.filter(|nid| roster.follows && roster.shares(nid, &self.declarations));
        let founders = roster.founding_put().into_iter().flat_map(Base::nodes);
        let founders =
            founders.filter(|nid| *nid != self.me && roster.private.marks.contains_key(nid) && !shared.mentions(nid));
        members.chain(founders).any(|nid| {
            !groups.lists(gid, &nid)
                && self.is_there(gid, &nid, groups)
                && roster.private.marks.get(&nid).is_none_or(|mark| !mark.stamp.is_relayed())
        })
    }

    /// Returns the digests by which two nodes that have put a group locally recognize the same one.
    fn digests(&self, gid: &Gid, groups: &Groups) -> Vec<u64> {
        let view = groups.entry(gid).ok().map(|entry| entry.members.digest());
        view.into_iter().chain(self.local_set(gid).map(Group::digest)).collect()
    }

    fn local_set(&self, gid: &Gid) -> Option<&Group> {
        Some(&self.rosters.get(gid)?.private.put()?.set)
    }

    /// Returns the lives in which some of the nodes have started that declare a group. A shared edit also overrules the members that
    /// remember the group, because a node that was away may still hold the declarations of their former lives.
    fn lives_in(&self, gid: &Gid, audience: Audience, is_meant: impl Fn(&Nid) -> bool) -> BTreeMap<Nid, u64> {
        let roster = if audience == Audience::Called { None } else { self.rosters.get(gid) };
        let members = roster.into_iter().flat_map(|roster| roster.candidates(&self.declarations));
        let remembering = members.filter_map(|nid| self.declarations.of(&nid)).filter(|said| said.remembers(gid));
        let meant = self.declarations.all_naming(gid).chain(remembering).filter(|said| is_meant(&said.nid));
        let declared = meant.map(|declaration| (declaration.nid, declaration.started));
        // after a restart, an edit can come before a member's declaration, which would then undo it
        let is_seated = |nid: &Nid| self.rosters.get(gid).is_some_and(|roster| roster.assigned_seat(nid).is_some());
        let undeclared = self.undeclared.iter().filter(|(nid, _)| !gid.is_all() && is_meant(nid) && is_seated(nid));
        undeclared.map(|(nid, life)| (*nid, *life)).chain(declared).collect()
    }

    /// Returns the seat of the member, dead or alive, that a key names.
    pub(super) fn seat_under(&self, gid: &Gid, key: &str, groups: &Groups) -> Option<Seat> {
        groups.entry(gid).ok()?.members.seat_under(key).or_else(|| self.away(gid, groups).seat_under(key))
    }

    fn seat_of(&self, gid: &Gid, nid: &Nid, groups: &Groups) -> Option<Seat> {
        let shown = groups.entry(gid).ok().and_then(|entry| entry.members.seat_of(nid));
        shown.or_else(|| self.rosters.get(gid)?.assigned_seat(nid))
    }

    /// Checks an edit, and turns it into a layer.
    fn draft(&mut self, edit: Edit, order: &Order, groups: &mut Groups) -> Result<Draft, CallError> {
        let gid = edit.gid().clone();
        let stamp = order.stamp;
        let mut text = None;
        groups.check_writable(&gid)?;
        let mut layer = match edit {
            Edit::Put(config, set) => {
                let set = match set {
                    NodeSet::Nodes(set) => groups.share_set(&set),
                    NodeSet::Text(set) => groups.read_set(text.insert(set))?,
                };
                self.make_room_for_view(&gid, groups);
                groups.check_put(&config, &set)?;
                Layer::of_base(Base::of(stamp, Arc::new(config), set))
            }
            Edit::Del(_) => {
                groups.check_deletable(&gid)?;
                Layer::of_base(Base { stamp, put: None })
            }
            Edit::Add(_, node) => {
                groups.check_add(&gid, &node)?;
                let nid = node.key();
                let seat = Seat::after_add(self.seat_of(&gid, &nid, groups), node);
                Layer::of_mark(nid, Mark { stamp, seat: Some(seat) })
            }
            Edit::Rem(_, key) => self.removal(&gid, &key, order, groups).unwrap_or_default(),
        };
        let omits = |nid: &Nid| (layer.base.is_some() || layer.marks.contains_key(nid)) && !layer.seats(nid);
        let known = self.lives_in(&gid, order.audience, |nid| !order.is_late && omits(nid));
        let ordered = order.lives.iter().filter(|(nid, _)| omits(nid));
        layer.overruled = ordered.chain(&known).map(|(nid, life)| ((*nid, *life), stamp)).collect();
        Ok(Draft { gid, layer, text })
    }

    /// Returns the mark of a rem. A node that has other keys stays under those.
    fn removal(&self, gid: &Gid, key: &str, order: &Order, groups: &Groups) -> Option<Layer> {
        let is_shared = order.audience != Audience::Called;
        // an add that this node has not heard of may have seated any node
        let outsider = || {
            let met = self.seat_under(&Gid::all(), key, groups).filter(|seat| seat.has_sid(key));
            let expelled = || self.expelled.iter().copied().find(|nid| nid.sid().as_str() == key);
            let nid = met.map(|seat| seat.node.key()).or_else(expelled)?;
            let was_member = || self.rosters.get(gid).is_some_and(|roster| roster.shared().mentions(&nid));
            ((is_shared || was_member()) && self.seat_of(gid, &nid, groups).is_none()).then_some(nid)
        };
        let nid = order.subject.or_else(|| Some(self.seat_under(gid, key, groups)?.node.key())).or_else(outsider)?;
        let seat = self.seat_of(gid, &nid, groups).and_then(|seat| seat.without(key));
        Some(Layer::of_mark(nid, Mark { stamp: order.stamp, seat }))
    }

    /// Returns the time of a later edit or start that this node knows, and that would undo the draft.
    fn later_time(&self, Draft { gid, layer, .. }: &Draft, order: &Order) -> Option<UnixMicros> {
        let roster = if layer.is_empty() { None } else { self.rosters.get(gid) };
        let edited = roster.map(|roster| roster.latest(layer.marks.keys().next()));
        let unknown = layer.overruled.keys().filter(|(nid, life)| order.lives.get(nid) != Some(life));
        let started = unknown.map(|(_, life)| Stamp::relayed(UnixMicros::from_millis(*life))).max();
        edited.max(started).filter(|latest| *latest > order.stamp).map(|latest| latest.time)
    }

    fn commit(&mut self, mut draft: Draft, order: &Order, groups: &mut Groups) -> Result<Arc<Group>, CallError> {
        let gid = draft.gid.clone();
        let is_put = draft.layer.put().is_some();
        let is_del = draft.layer.base.is_some() && !is_put;
        let deleted = is_del.then(|| self.deleted_view(&gid, order, groups));
        // A node that the caller counts as a member keeps the edit although it lacks the group, which may be on its way there. An add
        // that a del has overtaken must not bring the group back.
        let was_deleted = self
            .rosters
            .get(&gid)
            .and_then(|roster| roster.shared().base.as_ref())
            .is_some_and(|base| base.put.is_none());
        let is_overtaken = was_deleted && draft.layer.marks.values().any(|mark| mark.seat.is_some());
        let applies =
            is_put || groups.has(&gid) || order.audience == Audience::Members && self.is_watching && !is_overtaken;
        if applies && !draft.layer.is_empty() {
            let side = self.choose_side(&mut draft, order, groups);
            if side == Side::Shared {
                self.note_returns(&mut draft, order.stamp);
            }
            let away = if side == Side::Private && !gid.is_all() { self.away(&gid, groups) } else { Group::default() };
            let named = self.name(&draft, side, order, groups);
            self.write(&gid, side, draft.layer, groups);
            self.bar(&gid, &away);
            if is_put && !groups.has(&gid) && self.rosters[&gid].base().is_some_and(|base| base.put.is_some()) {
                self.show(&gid, groups)?;
            }
            for nid in named {
                self.update(&gid, &nid, groups);
            }
            if side == Side::Shared {
                // the caller may know neither the former members nor the followers
                let shared = self.rosters[&gid].shared();
                let former = is_put.then(|| shared.marked()).into_iter().flatten();
                let followers = shared.followers.keys().copied().filter(|nid| Some(*nid) != order.follower);
                for nid in Vec::from_iter(former.chain(followers)) {
                    self.note_behind(&gid, &nid, groups);
                }
            }
        }
        deleted.unwrap_or_else(|| groups.get(&gid))
    }

    /// Adds to a shared edit which of its nodes it brings back.
    fn note_returns(&self, Draft { gid, layer, .. }: &mut Draft, stamp: Stamp) {
        let Some(roster) = self.rosters.get(gid) else { return };
        let seated = Vec::from_iter(layer.base.iter().flat_map(Base::nodes).chain(layer.marks.keys().copied()));
        for nid in seated {
            if layer.seats(&nid)
                && !roster.shares(&nid, &self.declarations)
                && let Some(removed) = roster.shared().removal(&nid).filter(|removed| *removed < stamp.time)
            {
                layer.returns.insert(nid, Return { removed, listed: stamp.time });
            }
        }
    }

    /// Returns the view that a del is about to delete, or that it has deleted already.
    fn deleted_view(&self, gid: &Gid, order: &Order, groups: &Groups) -> Result<Arc<Group>, CallError> {
        let deleted_at = self.rosters.get(gid).and_then(|roster| roster.shown);
        let is_same =
            deleted_at.is_some_and(|stamp| stamp.author == order.stamp.author && stamp.time >= order.first_time);
        match &self.last_deleted {
            Some((last, view)) if last == gid && is_same && !groups.has(gid) => Ok(view.clone()),
            _ => groups.get(gid),
        }
    }

    /// Chooses the layer of an edit, and adds to the draft what lets it reach all members.
    ///
    /// A node that has put another set locally than the caller, as in an overlay, keeps the edit to itself unless it is named.
    fn choose_side(&self, Draft { gid, layer, .. }: &mut Draft, order: &Order, groups: &Groups) -> Side {
        let roster = self.rosters.get(gid);
        let means_all_sets = order.audience == Audience::All || order.is_command;
        let is_same_group =
            means_all_sets || self.digests(gid, groups).iter().any(|digest| order.sets.contains(digest));
        let is_meant = is_same_group || layer.mentions(&self.me) || roster.is_none_or(|roster| roster.follows);
        let is_shared = self.is_watching && order.audience != Audience::Called && is_meant;
        let mut former = BTreeSet::new();
        if layer.base.is_some() && gid.is_all() && !order.is_late {
            former.extend(groups.get(gid).unwrap_or_default().iter().map(|(_, member)| member.nid));
            former.extend(self.absent.keys().chain(&self.expelled));
        }
        if is_shared {
            let is_declared = self.declarations.all_naming(gid).next().is_some();
            layer.is_public = order.audience == Audience::All || order.is_public || is_declared;
            layer.deleted = order.deleted;
            layer.followers.extend(order.follower.map(|nid| (nid, order.stamp.time)));
            layer.on_all = if means_all_sets { order.stamp } else { Stamp::default() };
            if is_same_group && let Some(roster) = roster {
                let private = &roster.private;
                if layer.base.is_some() {
                    former.extend(private.base.iter().flat_map(Base::nodes).chain(private.marks.keys().copied()));
                }
                // no mark makes a node follow that is outside of its own set
                if let Some(put) = private.put()
                    && (layer.base.is_none() || !private.mentions(&self.me))
                {
                    layer.local_sets.insert(put.set.digest());
                }
            }
        }
        for nid in former {
            if !layer.seats(&nid) {
                layer.marks.insert(nid, Mark::out(order.stamp));
            }
        }
        if is_shared { Side::Shared } else { Side::Private }
    }

    /// Takes the nodes that an edit seats into `all`. Returns those that were gone, and that the group now shows.
    fn name(&mut self, Draft { gid, layer, text }: &Draft, side: Side, order: &Order, groups: &mut Groups) -> Vec<Nid> {
        let added = layer.marks.values().filter_map(|mark| Some(&mark.seat.as_ref()?.node));
        let put = layer.put().into_iter().flat_map(|put| put.set.iter()).map(|(_, member)| &member.node);
        if layer.base.iter().flat_map(Base::nodes).chain(layer.marks.keys().copied()).any(|nid| nid != self.me) {
            self.note_introduction(groups);
        }
        if order.is_late {
            let is_current =
                |nid: &Nid| self.rosters.get(gid).is_none_or(|roster| roster.latest(Some(nid)) <= order.stamp);
            let is_new = |nid: Nid| is_current(&nid) && !self.absent.contains_key(&nid) && !self.is_expelled(&nid);
            groups.meet(put.chain(added).filter(|node| is_new(node.key())).cloned());
            return Vec::new();
        }
        groups.meet(added.clone().cloned());
        if let Some(put) = layer.put() {
            groups.meet_set(&put.set, text.as_ref());
        }
        if !self.expelled.is_empty() && !gid.is_all() {
            for node in Vec::from_iter(put.chain(added).filter(|node| self.is_expelled(&node.key()))) {
                self.readmit(node, side, order.stamp, groups);
            }
        }
        let mut named = Vec::new();
        for (nid, absence) in self.absent.iter_mut().filter(|(nid, _)| layer.seats(nid)) {
            absence.named_in.insert(gid.clone());
            named.push(*nid);
        }
        named
    }

    /// Takes a node that an operator names back into the roster of `all`.
    pub(super) fn readmit(&mut self, node: &NodeAddr, side: Side, stamp: Stamp, groups: &mut Groups) {
        let nid = node.key();
        let stamp = stamp.max(self.roster_mut(&Gid::all()).latest(Some(&nid)).next());
        let layer = Layer::of_mark(nid, Mark { stamp, seat: Some(node.clone().into()) });
        self.write(&Gid::all(), side, Layer { is_public: true, ..layer }, groups);
    }

    /// Takes a node that this one has spawned, or that a passive seed has listed, into `all`.
    pub fn meet(&mut self, node: &NodeAddr, groups: &mut Groups) {
        groups.meet([node.clone()]);
        self.version += 1;
        if self.is_expelled(&node.key()) {
            self.readmit(node, Side::Private, Stamp::default(), groups);
        }
    }

    /// Notes which of the members that were away are out of a group now, and forgets those that are in it again.
    fn bar(&mut self, gid: &Gid, away: &Group) {
        let Some(roster) = self.rosters.get_mut(gid) else { return };
        let mut barred = std::mem::take(&mut roster.barred);
        barred.extend(away.iter().map(|(_, member)| member.nid));
        barred.retain(|nid| !roster.lists(nid, &self.declarations));
        roster.barred = barred;
    }
}

/// An edit that has passed the checks.
struct Draft {
    gid: Gid,
    layer: Layer,
    /// The text that the set of a put was read from.
    text: Option<Text>,
}
