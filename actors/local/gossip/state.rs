//! The gossip state of one node, which outlives the actor that drives it.

use std::{
    cell::{Cell, OnceCell, Ref, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    task::Waker,
    time::Duration,
};

use chinwag_protocol::{
    assumptions::{Overflows, Record},
    durable::{Recorder, StoredCounts},
    identity::{Gid, Nid},
    rumor::{self, Remembered, StoredStay, Transits},
    tenure::Tenure,
};
use futures_util::{future::LocalBoxFuture, stream::FuturesUnordered};

use super::{
    deleted_groups::DeletedGroups, group::GroupMachines, heard::Heard, host::FlowInput, liveness::KnownLives,
    options::GossipOptions, outcomes::KeptOutcomes, pending::PendingRequest, timers::Timers,
};
use crate::{
    limits::load::Fill,
    persistence::backlog::RumorBacklog,
    runtime::owner::{Owner, Published},
    wiring::state::NodeState,
};

/// The most requests that go on after their group was deleted. They are still delivered, because one of them may carry
/// the message that deletes the group. They are bounded because a group's requests can last for ten minutes, and groups can
/// be put and deleted all the time. A guess: the requests of sixteen groups.
const MAX_ORPHANED_REQUESTS: usize = 4_096;

/// How long a restarted node remembers the gossip of groups that it no longer knows, in case they are put again. Peers hold no
/// rumor for longer by default.
const MEMORY_LASTS: Duration = Duration::from_secs(610);
/// The most bytes of memory that the rumors of all groups take that this node holds for others. Past it, the group with the most drops
/// old ones. A guess: what eight groups may hold.
const MAX_RETAINED_BYTES: usize = 256 << 20;

/// Resolves to its group, the instance of that group's state machine, and the answer.
type PendingQuestion = LocalBoxFuture<'static, (Gid, u64, FlowInput)>;

/// The gossip state of one node. It outlives the actor, so that a panic loses nothing.
pub(crate) struct GossipState {
    /// The groups that the node has been in since their beginning.
    pub(super) founded: Owner<Published<Vec<Gid>>>,
    pub(super) groups: RefCell<BTreeMap<Gid, Box<GroupMachines>>>,
    /// The requests to peers that have not been answered yet.
    pub(super) requests: RefCell<FuturesUnordered<PendingRequest>>,
    /// The questions of flows that have not been answered yet, once there has been one.
    pub(super) questions: RefCell<Option<FuturesUnordered<PendingQuestion>>>,
    pub(super) timers: RefCell<Timers>,
    /// Wakes the future that polls the requests and the timers.
    pub(super) waker: RefCell<Option<Waker>>,
    pub(super) deleted_groups: RefCell<DeletedGroups>,
    pub(super) outcomes: RefCell<KeptOutcomes>,
    /// How the last messages came to this node.
    pub(super) heard: RefCell<Heard>,
    pub(super) transits: RefCell<Transits<Nid>>,
    /// How often the records of the groups have overflowed.
    pub(super) overflows: RefCell<Overflows>,
    /// The rumors that have not begun, on a node with a folder for its state.
    pub(super) backlog: OnceCell<Rc<RumorBacklog>>,
    former: RefCell<FormerGossip>,
    /// When the node started, in microseconds since 1970, if it stores what it sees.
    epoch: i64,
    /// Whether the rumors that still have to be spread take more than [`MAX_RETAINED_BYTES`], so that no group accepts more.
    pub(super) is_full: Cell<bool>,
    /// [`MAX_RETAINED_BYTES`], fitted to the memory of the node.
    pub(super) most_bytes: usize,
    /// The instance number of the state machine that was created last.
    last_instance: Cell<u64>,
}

/// What a former process of this node has left of its gossip.
#[derive(Default)]
pub(crate) struct FormerGossip {
    /// Its last life, or 0 if there was no former process. It may have sent messages in a group of which it stored nothing.
    pub life: u64,
    /// What it has seen, in the groups whose gossip has not started yet.
    pub groups: BTreeMap<Gid, Remembered<Nid>>,
    /// Its stays in these groups, with times since 1970.
    pub stays: BTreeMap<Gid, StoredStay<Nid>>,
    /// How many messages the rumors had that it has seen there.
    pub counts: StoredCounts,
}

impl GossipState {
    /// Creates the state of a node that has not started.  `former` is what
    /// a former process has left, and `epoch` when this one started, in microseconds since 1970.
    pub(crate) fn new(
        former: FormerGossip,
        epoch: i64,
        settings: &crate::settings::Settings,
        founded: Owner<Published<Vec<Gid>>>,
    ) -> GossipState {
        GossipState {
            founded,
            groups: RefCell::default(),
            requests: RefCell::default(),
            questions: RefCell::default(),
            timers: RefCell::default(),
            waker: RefCell::default(),
            deleted_groups: RefCell::new(DeletedGroups::within(settings.bounds)),
            outcomes: RefCell::default(),
            heard: RefCell::default(),
            transits: RefCell::new(Transits::within(settings.bounds)),
            overflows: RefCell::default(),
            backlog: OnceCell::new(),
            former: RefCell::new(former),
            epoch,
            is_full: Cell::new(false),
            most_bytes: settings.fitted(MAX_RETAINED_BYTES),
            last_instance: Cell::default(),
        }
    }

    pub(crate) fn groups(&self) -> Ref<'_, BTreeMap<Gid, Box<GroupMachines>>> {
        self.groups.borrow()
    }

    pub(crate) fn deleted_groups(&self) -> Ref<'_, DeletedGroups> {
        self.deleted_groups.borrow()
    }

    pub(crate) fn outcomes(&self) -> Ref<'_, KeptOutcomes> {
        self.outcomes.borrow()
    }

    pub(crate) fn heard(&self) -> Ref<'_, Heard> {
        self.heard.borrow()
    }

    /// Creates the state machine of a group, with what this node remembers of a deleted group of the same name.
    pub(super) fn create_group(
        &self,
        gid: &Gid,
        state: &NodeState,
        options: GossipOptions,
        lives: KnownLives,
    ) -> Box<GroupMachines> {
        self.last_instance.set(self.last_instance.get() + 1);
        let me = state.nid;
        let life = state.standing.life();
        let config = options.config.clone();
        let founded = state.founded.borrow().contains(gid);
        let mut former = self.former.borrow_mut();
        let start = state.time_of_day().saturating_sub(state.now().as_micros() as u64).cast_signed();
        let stay = former.stays.remove(gid).map(|stay| StoredStay { began: stay.began.saturating_sub(start), ..stay });
        let machine = match former.groups.remove(gid) {
            Some(remembered) => rumor::Gossip::resume(me, life, config, remembered, self.epoch, stay)
                .with_counts(former.counts.remove(gid).unwrap_or_default()),
            None if former.life > 0 => {
                let remembered = Remembered { life: former.life, entered: founded, seen: Vec::new() };
                rumor::Gossip::resume(me, life, config, remembered, self.epoch, stay)
            }
            None if founded => rumor::Gossip::new(me, life, config),
            None => rumor::Gossip::newcomer(me, life, config),
        };
        let mut deleted = self.deleted_groups.borrow_mut();
        let overtakers = deleted.overtakers(gid);
        let mut machine = deleted.restore(gid, machine).on_paths(state.paths.clone());
        if state.saving.is_some() {
            machine = machine.noting_changes();
        }
        let mut group = GroupMachines::new(self.last_instance.get(), machine, options, lives, state.settings.bounds);
        group.recall_deleted(&overtakers, deleted.take_stream(gid));
        Box::new(group)
    }

    /// Returns how much memory the rumors of all groups take. The bound can be exceeded by what one group accepts at once.
    pub(crate) fn load(&self) -> Fill {
        let at_once = rumor::GossipConfig::default().queue_bytes;
        Fill::new(retained_bytes(&self.groups.borrow()), self.most_bytes + at_once)
    }

    /// Whether the state machine of a group is the one with this instance number.
    pub(super) fn is_current(&self, gid: &Gid, instance: u64) -> bool {
        self.groups.borrow().get(gid).is_some_and(|group| group.instance == instance)
    }

    /// Makes a message that has waited part of the next batch. If its group was deleted, it was stored then.
    pub(super) fn reserve(&self, gid: &Gid, id: &rumor::Id<Nid>, state: &NodeState) {
        if let Some(group) = self.groups.borrow_mut().get_mut(gid) {
            group.reserve_for_batch(gid, id, state);
        }
    }

    /// Records what this node has seen, so that it is stored.
    pub(crate) fn record(&self, recorder: &mut Recorder, state: &NodeState) {
        let mut groups = self.groups.borrow_mut();
        let deleted = self.deleted_groups.borrow();
        for (gid, group) in &mut *groups {
            // a view must not be stored beside the stay of an earlier one
            group.follow(state.rosters.borrow().tenure(gid), state);
            group.record(gid, recorder);
        }
        let FormerGossip { groups: remembered, stays, counts, .. } = &mut *self.former.borrow_mut();
        if state.now() > MEMORY_LASTS {
            remembered.clear();
            counts.clear();
            stays.retain(|gid, _| state.groups.borrow().entry(gid).is_ok());
        }
        let is_former = |gid: &Gid| remembered.contains_key(gid) || stays.contains_key(gid);
        recorder.forget_gossip(|gid| groups.contains_key(gid) || deleted.remembers(gid) || is_former(gid));
    }

    /// Records the groups in which a stay has begun or ended, on a node that stops and records no others. Its next process would
    /// otherwise continue a stay that is over.
    pub(crate) fn record_changed_stays(&self, recorder: &mut Recorder, state: &NodeState) {
        for (gid, group) in &mut *self.groups.borrow_mut() {
            group.follow(state.rosters.borrow().tenure(gid), state);
            if group.has_unrecorded_stay() {
                group.record(gid, recorder);
            }
        }
    }

    /// Returns how often each record of gossip has overflowed.
    pub(crate) fn overflows(&self) -> Overflows {
        let mut overflows = *self.overflows.borrow();
        overflows.add(Record::Clocks, self.transits.borrow().overflows());
        overflows.add(Record::DeletedGroups, self.deleted_groups.borrow().overflows());
        overflows
    }

    /// Returns a hash of the rumors that this node holds in a group, or 0 if it holds none. Nodes with equal hashes have
    /// nothing to exchange.
    pub(crate) fn hash(&self, gid: &Gid, now: Duration) -> u64 {
        self.groups.borrow().get(gid).map_or(0, |group| group.hash(now))
    }

    /// Drops the state of a deleted group, and its timers. Senders that still wait get
    /// the replies that have arrived, or the error that the group was deleted.
    pub(super) fn delete_group(&self, gid: &Gid, overtakers: Vec<rumor::Id<Nid>>, state: &NodeState) {
        let Some(mut group) = self.groups.borrow_mut().remove(gid) else { return };
        if let Some(saving) = state.saving.as_ref() {
            if !saving.is_frozen() {
                // its messages that wait are still run, and this is the last chance to store them as seen
                group.reserve_all();
            }
            group.follow(Tenure::Removed, state);
            saving.record(|recorder| group.record(gid, recorder));
        }
        let deleted = group.instance;
        self.timers.borrow_mut().cancel(deleted, &group.deadlines);
        self.deleted_groups.borrow_mut().remember(gid.clone(), group.into_machine(), overtakers, state.now());
        self.outcomes.borrow_mut().remove_group(gid);
        let mut requests = self.requests.borrow_mut();
        if requests.len() > MAX_ORPHANED_REQUESTS {
            let groups = self.groups.borrow();
            let current: BTreeSet<u64> = groups.values().map(|group| group.instance).collect();
            let orphaned =
                requests.iter().filter(|request| request.is_of(|instance| !current.contains(&instance))).count();
            if orphaned > MAX_ORPHANED_REQUESTS {
                let kept = |request: &PendingRequest| {
                    request.is_of(|instance| instance == deleted || current.contains(&instance))
                };
                *requests = std::mem::take(&mut *requests).into_iter().filter(kept).collect();
            }
        }
    }
}

/// Returns how many bytes the rumors of all groups take that this node holds for others.
fn retained_bytes(groups: &BTreeMap<Gid, Box<GroupMachines>>) -> usize {
    groups.values().map(|group| group.retained_bytes()).sum()
}

/// Drops old rumors of the groups with the most until all groups together hold no more than they may. Rumors that still have to be
/// spread stay. Returns whether these alone take more.
pub(super) fn bound_retained(groups: &mut BTreeMap<Gid, Box<GroupMachines>>, most_bytes: usize) -> bool {
    let mut excess = retained_bytes(groups).saturating_sub(most_bytes);
    if excess == 0 {
        return false;
    }
    let mut groups: Vec<_> = groups.values_mut().collect();
    groups.sort_by_key(|group| group.retained_bytes());
    while excess > 0
        && let Some(largest) = groups.pop()
    {
        let before = largest.retained_bytes();
        largest.release(before.saturating_sub(excess));
        excess = excess.saturating_sub(before - largest.retained_bytes());
    }
    excess > 0
}
