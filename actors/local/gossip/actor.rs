//! The actor that drives the gossip of all groups.

use std::{rc::Rc, sync::Arc, time::Duration};

use actix::{Actor, AsyncContext, Context, Handler};
use chinwag_protocol::{
    assumptions::Record,
    call::{CallError, ErrorKind},
    group::{Entry, GroupConfig},
    identity::{Gid, Nid},
    peer::Shared,
    rumor::{Input, Output, Timer},
};

use super::{
    fanout::compute_fanout,
    group::GroupMachines,
    host::FlowInput,
    liveness::LivenessObserver,
    options::GossipOptions,
    outcomes::PendingOutcome,
    state::{GossipState, bound_retained},
    timers::TimerKind,
};
use crate::{
    dispatch::inbox::Inbox,
    runtime::thread_bound::ThreadBound,
    wiring::{
        caller::Caller,
        messages::{Deleted, SetFanout},
        state::NodeState,
    },
};

/// The shortest interval between two searches for groups in which this node has no state machine yet. A guess: the longest
/// time that a newcomer should wait before it asks for what it missed. Each search that finds no group doubles the interval,
/// up to [`MAX_SEARCH_INTERVAL`]. That is long enough, because a group that is put or joined later is entered at once, and the
/// probes of membership carry the hashes of the groups.
const MIN_SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The longest interval between two searches.
const MAX_SEARCH_INTERVAL: Duration = Duration::from_secs(16);

/// If the timer of a search is later than this, the machine is busy, and the search opens no links in advance. A guess.
const MAX_SEARCH_DELAY: Duration = Duration::from_millis(10);

/// The actor that drives the gossip of all groups.
#[derive(Clone)]
pub(crate) struct Gossip {
    pub(super) state: Rc<NodeState>,
    pub(super) caller: Caller,
    /// The state that outlives a panic of this actor.
    pub(super) shared: Rc<GossipState>,
    pub(super) liveness: LivenessObserver,
    pub(super) inbox: Rc<Inbox>,
    /// The clone that answers links, for as long as this actor lives.
    for_links: Option<Rc<Gossip>>,
    search_interval: Duration,
    next_search: Duration,
}

impl Gossip {
    pub(crate) fn new(
        state: Rc<NodeState>,
        caller: Caller,
        shared: Rc<GossipState>,
        liveness: LivenessObserver,
        inbox: Rc<Inbox>,
    ) -> Gossip {
        Gossip {
            state,
            caller,
            shared,
            liveness,
            inbox,
            for_links: None,
            search_interval: MIN_SEARCH_INTERVAL,
            next_search: Duration::ZERO,
        }
    }

    /// Runs `act` on the state machine of a group and carries out the machine's outputs. Creates the machine if the group
    /// has none. The result includes the rumors of reference nodes that this node now runs.
    pub(super) fn drive<T>(
        &self,
        gid: &Gid,
        act: impl FnOnce(&mut GroupMachines, &Entry, &NodeState, &mut Vec<Output<Nid, Shared>>) -> Result<T, CallError>,
    ) -> Result<(T, Vec<PendingOutcome>), CallError> {
        if let Some(saving) = self.state.saving.as_ref()
            && self.caller.wiring().stage.is_stopping()
        {
            // members leave the views from now on, and the next process has to join through them
            saving.freeze();
        }
        let entry = self.state.groups.borrow().entry(gid)?.clone();
        let mut outputs = Vec::new();
        let shared = self.shared.clone();
        shared.take_steps();
        let mut groups = shared.groups.borrow_mut();
        if !groups.contains_key(gid) {
            let options = GossipOptions::of_node(&entry.config, &self.state.settings)?;
            let mut group = self.shared.create_group(gid, &self.state, options, self.caller.wiring().stage.clone());
            self.state.touch();
            group.input(&entry, &self.state, Input::Start, &mut outputs);
            groups.insert(gid.clone(), group);
        }
        let Some(group) = groups.get_mut(gid) else { return Err(left_group()) };
        let retained = group.retained_bytes();
        group.configure(&entry, &self.state.settings)?;
        group.set_full(self.state.budgets.is_inbox_full() || shared.is_full.get());
        if group.follow_roster(gid, &self.state) {
            self.settle_stay(gid, group, &entry);
        }
        if std::mem::take(&mut group.stopped) {
            group.input(&entry, &self.state, Input::Start, &mut outputs);
        }
        let stay = group.machine.stay();
        let result = act(group, &entry, &self.state, &mut outputs)?;
        if stay.is_some() && group.machine.stay() != stay {
            // a peer has stated an interruption
            self.state.touch();
            self.settle_stay(gid, group, &entry);
        }
        if group.needs_fanout(entry.members.len()) {
            self.compute_fanout(gid);
        }
        if group.is_entering && group.machine.is_in_group() && entry.members.len() > 1 {
            group.input(&entry, &self.state, Input::Enter { through: None }, &mut outputs);
        }
        self.carry_out(gid, group, &entry, outputs);
        let mut performed = self.deliver(gid, group, &entry);
        self.poll_flow(gid, group, &entry);
        performed.extend(self.deliver(gid, group, &entry));
        group.raise_clock(&self.state);
        group.charge_held_back(&self.state);
        shared.overflows.borrow_mut().add(Record::Origins, group.machine.take_overflows());
        if group.machine.ledger().has_changes() {
            self.state.touch();
        }
        if group.retained_bytes() > retained || shared.is_full.get() {
            shared.is_full.set(bound_retained(&mut groups, shared.most_bytes));
        }
        Ok((result, performed))
    }

    /// Hands out what a stay that has ended still owes, and saves what waits. The next process would not fetch it.
    fn settle_stay(&self, gid: &Gid, group: &mut GroupMachines, entry: &Entry) {
        self.deliver(gid, group, entry);
        if let Some(backlog) = self.shared.backlog.get() {
            backlog.save_unstored(gid);
        }
    }

    /// Drops the state of deleted groups.
    fn delete_groups(&self, gids: &[Gid]) {
        if gids.is_empty() {
            return;
        }
        for gid in gids {
            // A group that is put again under this name is another group, which this node did not found.
            self.shared.founded.borrow_mut().retain(|founded| founded != gid);
            if let Some(group) = self.shared.groups.borrow_mut().get_mut(gid) {
                // the rumors that wait are still run
                group.end_stay(&self.state);
                let entry = Entry { config: Arc::new(GroupConfig::new(gid.clone())), members: Arc::default() };
                self.settle_stay(gid, group, &entry);
            }
            self.shared.delete_group(gid, &self.state);
        }
        self.shared.is_full.set(bound_retained(&mut self.shared.groups.borrow_mut(), self.shared.most_bytes));
        self.wake();
    }

    /// Calls the group's own fan-out function, in a task of its own.
    fn compute_fanout(&self, gid: &Gid) {
        let caller = self.caller.clone();
        let gid = gid.clone();
        crate::runtime::task::spawn(async move {
            // a node that stops refuses the call, and needs no new fan-out
            if let Err(why) = compute_fanout(&caller, &gid).await
                && !caller.wiring().stage.is_stopping()
            {
                log::warn!(
                    target: "chinwag::gossip", cause:% = why;
                    "{gid} gossips with its last fan-out or the default: {why}"
                );
            }
        });
    }

    /// Starts gossip in the groups that have this node, another member, and no state machine yet. It starts in `all` only if
    /// membership is on. Also opens the links that the groups need. Repeats itself.
    fn search_groups(&mut self, context: &mut Context<Gossip>) {
        let found: Vec<Gid> = {
            let groups = self.state.groups.borrow();
            let machines = self.shared.groups.borrow();
            let has_company = |gid: &&Gid| {
                let members = groups.get(gid);
                let company = members.is_ok_and(|members| members.len() > 1 && members.contains(&self.state.nid));
                company && (!gid.is_all() || self.state.settings.membership.on)
            };
            groups.names().filter(|gid| !machines.contains_key(*gid)).filter(has_company).cloned().collect()
        };
        let deleted: Vec<Gid> = {
            let groups = self.state.groups.borrow();
            let machines = self.shared.groups.borrow();
            machines.keys().filter(|gid| groups.entry(gid).is_err()).cloned().collect()
        };
        // A `Deleted` message usually comes first, but it is lost if the actor panics.
        self.delete_groups(&deleted);
        self.shared.deleted_groups.borrow_mut().expire(self.state.now());
        self.shared.outcomes.borrow_mut().expire(self.state.now());
        self.state.count_clock_steps();
        let has_found_groups = !found.is_empty();
        for gid in found {
            if let Err(why) = self.drive(&gid, |_, _, _, _| Ok(())) {
                log::debug!(target: "chinwag::gossip", cause:% = why; "gossip does not start in {gid}: {why}");
            }
        }
        let is_machine_busy = self.state.now() > self.next_search + MAX_SEARCH_DELAY;
        let has_links_to_open = self.keep_links(is_machine_busy);
        self.search_interval = if has_found_groups || has_links_to_open {
            MIN_SEARCH_INTERVAL
        } else {
            (2 * self.search_interval).min(MAX_SEARCH_INTERVAL)
        };
        self.next_search = self.state.now() + self.search_interval;
        context.run_later(self.state.clock.to_real(self.search_interval), Gossip::search_groups);
    }

    /// Starts a timer of a group, in place of one of the same kind.
    pub(super) fn set_timer(&self, gid: &Gid, group: &mut GroupMachines, wait: TimerKind, after: Duration) {
        if self.shared.timers.borrow_mut().set(
            gid,
            group.instance,
            &mut group.deadlines,
            wait,
            self.state.clock.after(after),
        ) {
            self.wake();
        }
    }

    /// Handles a timer that has expired. `instance` identifies the state machine that has set it, which may have been replaced since.
    pub(super) fn expired(&self, gid: &Gid, instance: u64, wait: TimerKind) {
        match wait {
            TimerKind::Machine(timer) => self.timer(gid, instance, timer),
            TimerKind::Flow => self.report_to_flow(gid, instance, FlowInput::Timer),
        }
    }

    /// Handles a timer of a group's state machine.
    fn timer(&self, gid: &Gid, instance: u64, timer: Timer) {
        if !self.shared.is_current(gid, instance) {
            return;
        }
        let handled = self.drive(gid, |group, entry, state, out| {
            group.input(entry, state, Input::Timer(timer), out);
            Ok(())
        });
        if handled.is_err() {
            // The group is gone. If it is put again before its machine is dropped, the machine starts again.
            if let Some(group) = self.shared.groups.borrow_mut().get_mut(gid) {
                group.stopped = true;
            }
        }
    }
}

/// The error of a request to a peer that has left the group.
pub(super) fn left_group() -> CallError {
    CallError::new(ErrorKind::Unreachable, "the peer has left the group")
}

impl Actor for Gossip {
    type Context = Context<Gossip>;

    /// Starts, or continues after a panic. The state machines, their timers and the pending requests survive a panic. But it may have
    /// interrupted the handling of a timer, so every timer fires once now.
    fn started(&mut self, context: &mut Context<Gossip>) {
        let groups =
            Vec::from_iter(self.shared.groups.borrow().iter().map(|(gid, group)| (gid.clone(), group.instance)));
        for (gid, instance) in groups {
            for wait in TimerKind::ALL {
                self.expired(&gid, instance, wait);
            }
        }
        self.take_over();
        let for_links = Rc::new(self.clone());
        *self.caller.wiring().shortcuts.gossip_here.lock() = Some(ThreadBound::new(for_links.clone()));
        self.for_links = Some(for_links);
        self.search_groups(context);
        self.start_polling(context);
    }
}

impl Handler<Deleted> for Gossip {
    type Result = ();

    fn handle(&mut self, Deleted(gid): Deleted, _: &mut Context<Gossip>) {
        // The group may have been put again meanwhile.
        if self.state.groups.borrow().entry(&gid).is_err() {
            self.delete_groups(&[gid]);
        }
    }
}

impl Handler<SetFanout> for Gossip {
    type Result = ();

    fn handle(&mut self, SetFanout { gid, members, peers }: SetFanout, _: &mut Context<Gossip>) {
        // A deleted group needs no fan-out.
        let _ = self.drive(&gid, |group, _, _, _| {
            group.set_fanout(members, peers);
            Ok(())
        });
    }
}
