//! [`Rosters`]: the state of the machine, and what others read of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use super::{
    declarations::{Declaration, Declarations, MemberTable},
    journal::Journal,
    layer::{Base, Layer},
    layers::Roster,
    stamp::Stamp,
    table::RosterTable,
};
use crate::{
    bounds::Bounds,
    call::CallError,
    clock::HybridTime,
    group::{Group, Groups, Seat},
    identity::{Gid, Nid, NodeAddr},
    own_membership::OwnMembership,
    peer::{Declared, known::Known},
    swim::SwimConfig,
    time::UnixMicros,
};

/// The rosters of one node. Each input is given the node's [`Groups`], and leaves the views there as the rosters say.
#[derive(Debug)]
pub struct Rosters {
    pub(super) me: Nid,
    /// Whether the node takes part in membership. If not, it compares with nobody, all edits are private, and nobody is ever gone.
    pub(super) is_watching: bool,
    pub(super) rosters: RosterTable,
    pub(super) declarations: Declarations,
    /// The peers whose whole declarations have yet to arrive, each with the life that a former process of this node has stored for it.
    pub(super) undeclared: BTreeMap<Nid, u64>,
    /// The nodes that have failed or left. One that is neither here, nor `hidden`, nor in the view of `all` counts as gone, too.
    pub(super) absent: BTreeMap<Nid, Absence>,
    /// The nodes that the roster of `all` expels. They stay in their other groups.
    pub(super) expelled: BTreeSet<Nid>,
    /// The expelled nodes that `all` would list otherwise. The membership watches them like any member.
    pub(super) hidden: BTreeMap<Nid, NodeAddr>,
    /// The nodes that edits may have taken out of their last group. See `strays.rs`.
    pub(super) unseated: BTreeSet<Nid>,
    /// The addresses that have left `all` with their last group, and that the membership has yet to ask.
    pub(super) unasked_strays: BTreeSet<Nid>,
    /// The last farewell of each node that has stopped without a data directory.
    pub(super) self_removals: BTreeMap<Nid, Stamp>,
    /// How many records of the membership had expired when the rosters were last pruned.
    pub(super) expired_at_last_prune: u64,
    /// The span of the lives in which the nodes have started whose groups this node has forgotten.
    pub(super) forgotten_starts: Option<RangeInclusive<u64>>,
    /// The age at which the records of the membership expire.
    pub(super) forget_after: Duration,
    /// The time before which deletions are dormant. See `deletions.rs`.
    pub(super) horizon: UnixMicros,
    /// The time of day at the last edit or comparison.
    pub(super) clock: UnixMicros,
    /// The time since the node started.
    pub(super) now: Duration,
    /// The time of its hybrid clock.
    pub(super) hybrid_time: HybridTime,
    /// It begins anew when this node is brought into `all`, after being alone or removed.
    pub(super) own_membership_in_all: OwnMembership,
    /// Whether a shared edit has removed this node from `all`.
    pub(super) is_removed_from_all: bool,
    /// The time of the last stamp that this node has made.
    pub(super) last_stamp_time: UnixMicros,
    /// The view that was deleted last. A del may arrive twice, or after a comparison has brought it.
    pub(super) last_deleted: Option<(Gid, Arc<Group>)>,
    pub(super) version: u64,
    pub(super) journal: Journal,
    pub(super) services: ServiceChanges,
    pub(super) news: RosterNews,
    pub(super) bounds: Bounds,
    /// How often rosters or removals were forgotten for lack of room, here or by the node whose layer this one has merged.
    pub(super) overflows: u64,
}

/// A node that has failed or left.
#[derive(Debug)]
pub(super) struct Absence {
    /// Its seat in `all`.
    pub seat: Seat,
    /// The groups in which an operator has named it since. They show it until it is judged again, because it may have just started.
    pub named_in: BTreeSet<Gid>,
}

/// What the services of the node's groups have to follow.
#[derive(Debug, Default)]
pub struct ServiceChanges {
    /// The groups that were created, put or deleted.
    pub replaced: BTreeSet<Gid>,
    /// The groups that this node has come into, or was removed from.
    pub entered: BTreeSet<Gid>,
    /// The groups for which the node has no room, and why.
    pub refused: Vec<(Gid, CallError)>,
}

impl ServiceChanges {
    /// Returns whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.replaced.is_empty() && self.entered.is_empty() && self.refused.is_empty()
    }
}

/// What the membership has to follow.
#[derive(Debug, Default)]
pub struct RosterNews {
    /// The groups whose views have changed.
    pub changed: BTreeSet<Gid>,
    /// The nodes that `all` has come to [hide](Rosters::hidden).
    pub hidden: Vec<NodeAddr>,
    /// The nodes that `all` takes back, and that this node has not met.
    pub readmitted: Vec<NodeAddr>,
    /// The peers that may lack an edit.
    pub behind: BTreeSet<Nid>,
    /// The newcomers that may lack a locally put set. Nobody sends them a local put, and their group calls miss its members until they
    /// have the set.
    pub lacking_sets: BTreeSet<Nid>,
    /// The peers that need a welcome, although the membership has not seen them restart.
    pub unwelcomed: BTreeSet<Nid>,
}

impl Rosters {
    /// Creates the rosters of a node that starts with these groups.
    pub fn new(me: Nid, is_watching: bool, groups: &Groups, table: &MemberTable) -> Rosters {
        let mut rosters = RosterTable::default();
        for gid in groups.names().filter(|gid| !gid.is_all()) {
            let Ok(entry) = groups.entry(gid) else { continue };
            let roster = rosters.get_or_create(gid);
            roster.private = Layer::of_base(Base::of(Stamp::GIVEN, entry.config.clone(), entry.members.clone()));
            roster.shown = Some(Stamp::GIVEN);
            roster.follows = false;
            let since = Duration::ZERO;
            let given = Some(Stamp::GIVEN.hybrid_time());
            roster.own_membership = if entry.members.contains(&me) {
                OwnMembership::Listed { since, edit: given }
            } else {
                OwnMembership::Unlisted { since, own_put: given }
            };
        }
        Rosters {
            me,
            is_watching,
            rosters,
            declarations: Declarations::in_table(table),
            undeclared: BTreeMap::new(),
            absent: BTreeMap::new(),
            expelled: BTreeSet::new(),
            hidden: BTreeMap::new(),
            unseated: BTreeSet::new(),
            unasked_strays: BTreeSet::new(),
            self_removals: BTreeMap::new(),
            expired_at_last_prune: 0,
            forgotten_starts: None,
            forget_after: SwimConfig::default().forget_after,
            horizon: UnixMicros::ZERO,
            clock: UnixMicros::ZERO,
            now: Duration::ZERO,
            hybrid_time: HybridTime::ZERO,
            own_membership_in_all: OwnMembership::Listed { since: Duration::ZERO, edit: Some(HybridTime::ZERO) },
            is_removed_from_all: false,
            last_stamp_time: UnixMicros::ZERO,
            last_deleted: None,
            version: 0,
            journal: Journal::default(),
            services: ServiceChanges::default(),
            news: RosterNews::default(),
            bounds: groups.bounds(),
            overflows: 0,
        }
    }

    /// Returns the rosters of a node that forgets its members at this age.
    #[must_use]
    pub fn forgetting_after(self, forget_after: Duration) -> Rosters {
        Rosters { forget_after, ..self }
    }

    /// Notes the time of day, in microseconds since 1970. Call this before each step of a comparison.
    pub fn set_clock(&mut self, clock: u64) {
        self.clock = UnixMicros::new(clock);
        self.advance_horizon();
    }

    /// Returns a number that rises with each change of a roster or a view.
    pub const fn version(&self) -> u64 {
        self.version
    }

    /// Takes the changes since the last call that concern the services.
    pub fn take_service_changes(&mut self) -> ServiceChanges {
        std::mem::take(&mut self.services)
    }

    /// Takes the changes since the last call that concern the membership.
    pub fn take_news(&mut self) -> RosterNews {
        std::mem::take(&mut self.news)
    }

    /// Returns whether an operator has removed a peer from `all`.
    pub fn is_expelled(&self, nid: &Nid) -> bool {
        self.expelled.contains(nid)
    }

    /// Returns when an operator has removed a peer from `all`, in milliseconds since 1970.
    pub fn expelled_at(&self, nid: &Nid) -> Option<u64> {
        if !self.is_expelled(nid) {
            return None;
        }
        let mark = self.rosters.get(&Gid::all())?.mark(nid)?;
        Some(mark.stamp.time.as_millis())
    }

    /// Iterates over the expelled peers that have neither failed nor left.
    pub fn hidden(&self) -> impl Iterator<Item = &NodeAddr> {
        self.hidden.values()
    }

    /// Returns whether a node gets no rumors of a group: a shared edit has removed it, or any edit while it was away, and nothing has
    /// brought it back. Other nodes outside of the view get them, because views can differ on purpose.
    pub fn has_removed(&self, gid: &Gid, nid: &Nid) -> bool {
        let Some(roster) = self.rosters.get(gid) else { return false };
        let shared = roster.shared();
        let is_marked =
            shared.marks.get(nid).is_some_and(|mark| mark.seat.is_none()) || shared.last_overruled(nid).is_some();
        let is_removed_by_shared_edit = is_marked && roster.follows && !roster.shares(nid, &self.declarations);
        if !is_removed_by_shared_edit && !roster.barred.contains(nid) {
            return false;
        }
        if gid.is_all() { roster.expels(nid, &self.declarations) } else { !roster.lists(nid, &self.declarations) }
    }

    /// Returns the members of a group that are not in its view, because they have failed or left.
    pub fn away(&self, gid: &Gid, groups: &Groups) -> Group {
        let mut away = Group::default();
        let Ok(entry) = groups.entry(gid) else { return away };
        let is_missing = |nid: &Nid| !entry.members.contains(nid);
        if gid.is_all() {
            for (_, absence) in self.absent.iter().filter(|(nid, _)| is_missing(nid) && !self.is_expelled(nid)) {
                away.seat(&absence.seat);
            }
        } else if let Some(roster) = self.rosters.get(gid)
            && self.is_watching
        {
            let missing = roster.candidates(&self.declarations).filter(is_missing);
            for seat in missing.filter_map(|nid| roster.seat(&nid, &self.declarations)) {
                away.seat(&seat);
            }
        }
        away
    }

    /// Iterates over this node's groups whose rosters have a node, dead or alive. `all` is not among them.
    pub fn groups_of<'a>(&'a self, nid: &'a Nid, groups: &'a Groups) -> impl Iterator<Item = &'a Gid> {
        let has_node = |gid: &Gid| self.rosters.get(gid).is_some_and(|roster| roster.lists(nid, &self.declarations));
        groups.names().filter(move |gid| !gid.is_all() && has_node(gid))
    }

    /// Returns what the peer at an address has declared.
    pub fn known(&self, node: NodeAddr) -> Known {
        let known = Known::at(node);
        let Some(declared) = self.whole_declaration(&known.nid) else { return known };
        let said = Declared {
            groups: declared.groups.clone(),
            remembered: declared.remembered.clone(),
            started: Some(declared.started).filter(|started| *started != declared.life),
        };
        Known { life: declared.life, declared: Some(said), ..known }
    }

    /// Returns whether a peer has said in this life which groups it was started in.
    pub fn has_declared(&self, nid: &Nid, life: u64) -> bool {
        self.whole_declaration(nid).is_some_and(|declared| declared.life == life)
    }

    /// Returns whether a peer says that it continues an earlier life in this one.
    pub fn continues(&self, nid: &Nid, life: u64) -> bool {
        self.whole_declaration(nid).is_some_and(|declared| declared.life == life && declared.remembered.is_some())
    }

    /// Returns whether what a peer declares could change a group.
    pub fn is_news(&self, known: &Known) -> bool {
        let Some(Declared { groups, .. }) = &known.declared else { return false };
        match self.declarations.of(&known.nid) {
            Some(held) if held.life == known.life => groups.iter().any(|gid| held.groups.binary_search(gid).is_err()),
            Some(held) => !groups.is_empty() || !held.groups.is_empty(),
            None => !groups.is_empty(),
        }
    }

    pub(super) fn whole_declaration(&self, nid: &Nid) -> Option<&Declaration> {
        self.declarations.of(nid).filter(|declaration| !declaration.is_partial)
    }

    pub(super) fn remove_roster(&mut self, gid: &Gid) {
        self.roster_mut(gid);
        self.rosters.remove(gid);
    }

    /// Returns a roster that is about to change.
    pub(super) fn roster_mut(&mut self, gid: &Gid) -> &mut Roster {
        self.version += 1;
        self.journal.note(self.version, gid);
        let roster = self.rosters.get_or_create(gid);
        roster.version = self.version;
        roster
    }
}
