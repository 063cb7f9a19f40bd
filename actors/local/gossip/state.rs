//! The gossip state of one node, which outlives the actor that drives it.

use std::{
    cell::{Cell, OnceCell, Ref, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    task::Waker,
    time::Duration,
};

use chinwag_protocol::{
    assumptions::{Overflows, Record},
    clock::HybridTime,
    durable::{GossipMemory, Recorder},
    identity::{Gid, Nid},
    rumor::{self, Ledger, streams::StoredGossip},
};
use futures_util::{future::LocalBoxFuture, stream::FuturesUnordered};

use super::{
    deleted_groups::DeletedGroups,
    group::GroupMachines,
    heard::Heard,
    options::GossipOptions,
    outcomes::KeptOutcomes,
    pending::{EndedQuestion, PendingRequest},
    timers::Timers,
};
use crate::{
    limits::load::Fill,
    persistence::backlog::{RumorBacklog, RumorStep, StepKind},
    runtime::owner::{Owner, Published},
    wiring::{stage::Stage, state::NodeState},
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

type PendingQuestion = LocalBoxFuture<'static, EndedQuestion>;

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
    /// How often the records of the groups have overflowed.
    pub(super) overflows: RefCell<Overflows>,
    /// The rumors that have not begun, on a node with a folder for its state.
    pub(super) backlog: OnceCell<Rc<RumorBacklog>>,
    /// What a former process has stored of the groups whose gossip has not started yet.
    former: RefCell<BTreeMap<Gid, StoredGossip<Nid>>>,
    /// The deleted groups whose ledgers have changed since they were recorded.
    unrecorded: RefCell<BTreeSet<Gid>>,
    /// Whether the rumors that still have to be spread take more than [`MAX_RETAINED_BYTES`], so that no group accepts more.
    pub(super) is_full: Cell<bool>,
    /// [`MAX_RETAINED_BYTES`], fitted to the memory of the node.
    pub(super) most_bytes: usize,
    /// The instance number of the state machine that was created last.
    last_instance: Cell<u64>,
}

impl GossipState {
    /// Creates the state of a node that has not started. `former` is what a former process has left.
    pub(crate) fn new(
        former: GossipMemory,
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
            deleted_groups: RefCell::new(DeletedGroups::new(settings.bounds, former.forgotten)),
            outcomes: RefCell::default(),
            heard: RefCell::default(),
            overflows: RefCell::default(),
            backlog: OnceCell::new(),
            former: RefCell::new(former.groups),
            unrecorded: RefCell::default(),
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

    /// Creates the state machine of a group, with what this node remembers of it.
    pub(super) fn create_group(
        &self,
        gid: &Gid,
        state: &NodeState,
        options: GossipOptions,
        stage: Arc<Stage>,
    ) -> Box<GroupMachines> {
        self.last_instance.set(self.last_instance.get() + 1);
        let mut deleted = self.deleted_groups.borrow_mut();
        let stored = self.former.borrow_mut().remove(gid).unwrap_or_default();
        let is_founder = state.founded.borrow().contains(gid);
        let stay = stored.stay.or(is_founder.then_some(HybridTime::ZERO));
        let ledger = match deleted.take(gid) {
            Some(ledger) => ledger,
            None if state.saving.is_some() => Ledger::restore(stored, deleted.floor(), options.config.retained_age),
            None => Ledger::above(deleted.floor()),
        };
        let machine =
            rumor::Gossip::resume(state.nid, options.config.clone(), ledger, stay).on_paths(state.paths.clone());
        Box::new(GroupMachines::new(self.last_instance.get(), machine, options, stage, state.settings.bounds))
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

    /// Tells the ledgers which rumors have begun and ended.
    pub(super) fn take_steps(&self) {
        let Some(backlog) = self.backlog.get() else { return };
        for RumorStep { gid, id, kind, messages } in backlog.take_steps() {
            let mut groups = self.groups.borrow_mut();
            let mut deleted = self.deleted_groups.borrow_mut();
            let ledger = match (groups.get_mut(&gid), deleted.ledger_mut(&gid)) {
                (Some(group), _) => group.machine.ledger_mut(),
                (None, Some(ledger)) => {
                    self.unrecorded.borrow_mut().insert(gid);
                    ledger
                }
                (None, None) => continue,
            };
            match kind {
                StepKind::Begin => ledger.begin(&id, messages),
                StepKind::Finish => ledger.finish(&id, messages),
            }
        }
    }

    /// Records the stays and the ledgers, so that they are stored.
    pub(crate) fn record(&self, recorder: &mut Recorder, state: &NodeState) {
        self.take_steps();
        if let Some(birth) = state.hybrid_clock.birth() {
            recorder.birth(birth.of_state);
        }
        let mut groups = self.groups.borrow_mut();
        let mut deleted = self.deleted_groups.borrow_mut();
        for gid in self.unrecorded.take() {
            if let Some(ledger) = deleted.ledger_mut(&gid) {
                recorder.gossip(&gid, None, ledger);
            }
        }
        for (gid, group) in &mut *groups {
            // a view must not be stored beside the stay of an earlier one
            group.follow_roster(gid, state);
            group.record(gid, recorder);
        }
        let mut former = self.former.borrow_mut();
        if state.now() > MEMORY_LASTS {
            for (_, stored) in former.extract_if(.., |gid, _| state.groups.borrow().entry(gid).is_err()) {
                deleted.raise_floor(stored.end());
            }
        }
        let remembers = |gid: &Gid| groups.contains_key(gid) || deleted.remembers(gid) || former.contains_key(gid);
        recorder.forget_gossip(remembers, deleted.floor());
    }

    /// Returns how often each record of gossip has overflowed.
    pub(crate) fn overflows(&self) -> Overflows {
        let mut overflows = *self.overflows.borrow();
        overflows.add(Record::DeletedGroups, self.deleted_groups.borrow().overflows());
        overflows
    }

    /// Returns a hash of the rumors and heads that this node has in a group, or 0 if it has none. Nodes with equal hashes have
    /// nothing to exchange.
    pub(crate) fn hash(&self, gid: &Gid, now: Duration) -> u64 {
        self.groups.borrow().get(gid).map_or(0, |group| group.hash(now))
    }

    /// Drops the state of a deleted group, and its timers. Senders that still wait get
    /// the replies that have arrived, or the error that the group was deleted.
    pub(super) fn delete_group(&self, gid: &Gid, state: &NodeState) {
        let Some(group) = self.groups.borrow_mut().remove(gid) else { return };
        if state.saving.is_some() {
            self.unrecorded.borrow_mut().insert(gid.clone());
            state.touch();
        }
        let deleted = group.instance;
        self.timers.borrow_mut().cancel(deleted, &group.deadlines);
        let lasts = group.machine.memory_lasts();
        self.deleted_groups.borrow_mut().remember(gid.clone(), group.machine.into_ledger(), state.now(), lasts);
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
