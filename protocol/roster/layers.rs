//! [`Roster`]: the two layers of one group, read together.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    declarations::{Declaration, Declarations},
    layer::{Base, Layer, Mark},
    stamp::Stamp,
};
use crate::{
    group::Seat,
    identity::{Gid, Nid},
    own_membership::OwnMembership,
    time::UnixMicros,
};

/// Which layer an edit writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Shared,
    Private,
}

/// The farewell of a node without a data directory.
#[derive(Clone, Copy, Debug)]
pub(super) struct SelfRemoval {
    pub stamp: Stamp,
    /// Whether a node may hold the group without this mark: a member that was away, or the stopped node's next process, if that has
    /// started before the farewell came. These hear only of shared marks.
    pub may_be_missed: bool,
}

/// What a node knows of the edits of one group. It may hold no view of the group.
#[derive(Debug)]
pub(super) struct Roster {
    pub gid: Gid,
    shared: Layer,
    /// The hash of `shared`, once it was needed.
    hash: OnceCell<u64>,
    /// When `shared` has deleted the group. Each probe reads this of every roster.
    deleted_at: Option<UnixMicros>,
    pub private: Layer,
    /// Whether the shared layer counts here. It does not if the group was put locally, and the layer edits another set of that name.
    /// A public layer counts on every node, because a cluster has only one group of its name.
    pub follows: bool,
    /// The base from which the view was made.
    pub shown: Option<Stamp>,
    /// Whether a former process has left the roster. The node then copies no other view.
    pub is_stored: bool,
    /// The nodes that a private edit has removed while they were away. They may think that they are still in the group.
    pub barred: BTreeSet<Nid>,
    /// The private marks that come from farewells, until members compare this roster.
    pub self_removals: BTreeMap<Nid, SelfRemoval>,
    /// Whether this node has dropped its view for lack of members, and makes it again for the next one.
    pub has_dropped_view: bool,
    /// What the views of the group have said of this node.
    pub own_membership: OwnMembership,
    /// Whether a shared put has ended that membership, although no mark says so.
    pub has_lost_seat: bool,
    /// The version of the machine at the last change.
    pub version: u64,
}

impl Roster {
    pub(super) fn new(gid: Gid) -> Roster {
        Roster {
            gid,
            shared: Layer::default(),
            hash: OnceCell::new(),
            deleted_at: None,
            private: Layer::default(),
            follows: true,
            shown: None,
            is_stored: false,
            barred: BTreeSet::new(),
            self_removals: BTreeMap::new(),
            has_dropped_view: false,
            own_membership: OwnMembership::NONE,
            has_lost_seat: false,
            version: 0,
        }
    }

    pub(super) fn shared(&self) -> &Layer {
        &self.shared
    }

    pub(super) fn layer(&self, side: Side) -> &Layer {
        match side {
            Side::Shared => &self.shared,
            Side::Private => &self.private,
        }
    }

    pub(super) fn hash(&self) -> u64 {
        *self.hash.get_or_init(|| self.shared.hash())
    }

    pub(super) const fn deleted_at(&self) -> Option<UnixMicros> {
        self.deleted_at
    }

    pub(super) fn is_unedited(&self) -> bool {
        self.shared.is_empty() && self.private.is_empty()
    }

    pub(super) fn merge(&mut self, side: Side, edits: Layer) {
        match side {
            Side::Shared => {
                self.hash.take();
                self.shared.merge(edits);
                self.deleted_at = self.shared.deleted_at();
            }
            Side::Private => {
                // nobody has to hear of a private put, so it needs no record of the former members
                if let Some(stamp) = edits.base_stamp() {
                    self.drop_private_before(stamp);
                }
                self.private.merge(edits);
            }
        }
    }

    fn drop_private_before(&mut self, stamp: Stamp) {
        self.private.base.take_if(|base| base.stamp <= stamp);
        self.private.marks.retain(|_, mark| mark.stamp > stamp);
    }

    /// Decides anew which layers count, after a change.
    pub(super) fn settle(&mut self, me: &Nid, declarations: &Declarations) {
        self.follows = self.private.put().is_none_or(|put| {
            self.gid.is_all()
                || self.shared.is_public
                || self.shared.mentions(me)
                || declarations.naming(&self.gid, me).is_some()
                || self.shared.local_sets.contains(&put.set.digest())
                || Some(self.shared.on_all) > self.private.base_stamp()
        });
        if let Some(stamp) = self.shared.base_stamp()
            && self.follows
            && self.private.base.is_some()
        {
            self.drop_private_before(stamp);
        }
        // a node that comes back into a group that it has deleted for itself gets the whole group
        if self.private.base.is_some() && self.private.put().is_none() && self.lists(me, declarations) {
            self.private = Layer::default();
        }
    }

    /// Iterates over the layers that count.
    pub(super) fn layers(&self) -> impl Iterator<Item = &Layer> {
        [&self.private].into_iter().chain(self.follows.then_some(&self.shared))
    }

    pub(super) fn base(&self) -> Option<&Base> {
        self.layers().filter_map(|layer| layer.base.as_ref()).max_by_key(|base| base.stamp)
    }

    pub(super) fn mark(&self, nid: &Nid) -> Option<&Mark> {
        self.layers().filter_map(|layer| layer.marks.get(nid)).max_by_key(|mark| mark.stamp)
    }

    /// Returns the stamp that an edit of one node has to exceed, or an edit of all for `None`.
    pub(super) fn latest(&self, nid: Option<&Nid>) -> Stamp {
        self.shared.latest(nid).max(self.private.latest(nid))
    }

    /// Returns the seat that an operator has given a node.
    pub(super) fn assigned_seat(&self, nid: &Nid) -> Option<Seat> {
        let base = self.base();
        let put = base.and_then(Base::set).and_then(|set| set.seat_of(nid));
        match self.mark(nid) {
            Some(mark) if base.is_none_or(|base| base.stamp < mark.stamp) => Some(mark.seat.clone()?.under_put(put)),
            _ => put,
        }
    }

    /// Returns whether an edit has overruled a declaration. The shared layer counts even if this node does not follow it, because the node
    /// that has declared the group does. It then counts only until it adds that node again, since its seats do not count here.
    pub(super) fn overrules(&self, declaration: &Declaration) -> bool {
        let lives = [declaration.started, declaration.life];
        let has_life = |layer: &Layer| lives.iter().any(|life| layer.overruled.contains_key(&(declaration.nid, *life)));
        has_life(&self.private) || has_life(&self.shared) && (self.follows || !self.shared.seats(&declaration.nid))
    }

    /// Returns the seat of a node that is in the roster, dead or alive.
    pub(super) fn seat(&self, nid: &Nid, declarations: &Declarations) -> Option<Seat> {
        if let Some(seat) = self.assigned_seat(nid)
            && !self.has_lapsed(nid, declarations)
        {
            return Some(seat);
        }
        let declaration = declarations.naming(&self.gid, nid).filter(|declaration| !self.overrules(declaration))?;
        Some(Seat::from(declaration.node.clone()))
    }

    /// Returns whether a node was only in the group because it remembered a declaration, and has started without the memory. An edit that
    /// has overruled that declaration ends the seat, too, even if a slow clock has stamped it.
    fn has_lapsed(&self, nid: &Nid, declarations: &Declarations) -> bool {
        let Some(mark) = self.mark(nid).filter(|mark| mark.stamp.is_remembered()) else { return false };
        if self.base().is_some_and(|base| base.stamp >= mark.stamp) {
            return false;
        }
        let is_overruled = |life| self.layers().any(|layer| layer.overruled.contains_key(&(*nid, life)));
        mark.stamp.remembered_life().is_some_and(is_overruled)
            || declarations.of(nid).is_some_and(|declaration| declaration.lacks(&self.gid))
    }

    pub(super) fn lists(&self, nid: &Nid, declarations: &Declarations) -> bool {
        self.seat(nid, declarations).is_some()
    }

    /// Iterates over the nodes that may be in the roster. One can come several times.
    pub(super) fn candidates<'a>(&'a self, declarations: &'a Declarations) -> impl Iterator<Item = Nid> {
        let declarers = declarations.all_naming(&self.gid).map(|declaration| declaration.nid);
        let marked = self.layers().flat_map(|layer| layer.marks.keys().copied());
        self.base().into_iter().flat_map(Base::nodes).chain(marked).chain(declarers)
    }

    /// Iterates over the nodes in the roster, dead or alive. One can come several times.
    pub(super) fn members<'a>(&'a self, declarations: &'a Declarations) -> impl Iterator<Item = Nid> {
        self.candidates(declarations).filter(|nid| self.lists(nid, declarations))
    }

    /// Returns whether an operator has removed a node from this roster, which is that of `all`, and it has not started since.
    pub(super) fn expels(&self, nid: &Nid, declarations: &Declarations) -> bool {
        let Some(mark) = self.mark(nid) else { return false };
        if self.assigned_seat(nid).is_some() {
            return false;
        }
        // if nobody had heard from the node, only the time of the edit tells a later start from that one
        let edit_millis = mark.stamp.time.as_millis();
        let removed_in = self.layers().filter_map(|layer| layer.last_overruled(nid)).max().unwrap_or(edit_millis);
        declarations.of(nid).is_none_or(|declaration| self.overrules(declaration) || declaration.life <= removed_in)
    }

    /// Returns whether the shared layer alone has a node in the group.
    pub(super) fn shares(&self, nid: &Nid, declarations: &Declarations) -> bool {
        let counts = |declaration: &Declaration| !self.shared.overruled.contains_key(&(*nid, declaration.started));
        self.shared.seats(nid) && !self.has_lapsed(nid, declarations)
            || declarations.naming(&self.gid, nid).is_some_and(counts)
    }

    /// Returns whether a node has to have the shared layer.
    pub(super) fn concerns(&self, nid: &Nid, declarations: &Declarations) -> bool {
        self.shared.is_public
            || self.shared.mentions(nid)
            || self.shared.followers.contains_key(nid)
            || declarations.naming(&self.gid, nid).is_some()
            || self.follows && self.private.mentions(nid)
    }
}
