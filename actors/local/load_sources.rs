//! Collects how full the bounded parts of a node are.

use std::{
    collections::BTreeSet,
    rc::{Rc, Weak},
    sync::Arc,
};

use chinwag_protocol::{
    assumptions::{CLOCK_STEPS, Record},
    group::{MAX_TOTAL_MEMBERS, MAX_TOTAL_OPTION_BYTES},
    value::{Object, Value},
};

use super::{gossip::GossipState, membership::PublishedMembership};
use crate::{
    dispatch::{inbox::Inbox, table::Table},
    lifecycle::{PartReport, part::Parts},
    limits::load::{Fill, Load, is_limit_of_node},
    outbound::peer_calls::PeerCalls,
    runtime::owner::Published,
    wiring::{
        node_wiring::{NodeWiring, ReportsLoad},
        state::NodeState,
    },
};

/// The parts of a node that hold something bounded.
pub(crate) struct LoadSources {
    pub state: Rc<NodeState>,
    pub table: Arc<Published<Table>>,
    pub gossip: Rc<GossipState>,
    pub membership: Option<PublishedMembership>,
    pub wiring: Arc<NodeWiring>,
    pub peer_calls: Rc<PeerCalls>,
    pub parts: Weak<Parts>,
    pub inbox: Weak<Inbox>,
}

/// Returns the entries of the load for the calls under way.
pub(super) fn calls(state: &NodeState) -> [(&'static str, Fill); 2] {
    let (edge, relayed) = state.admission.under_way();
    let settings = &state.settings;
    [
        ("calls", Fill::new(edge, settings.calls_in_flight)),
        ("relayedCalls", Fill::new(relayed, settings.relayed_calls_in_flight)),
    ]
}

impl LoadSources {
    /// Returns what each part of the lifecycle reports, with its name.
    pub(crate) fn reports(&self) -> Vec<(String, PartReport)> {
        let Some(parts) = self.parts.upgrade() else { return Vec::new() };
        parts.borrow().iter().map(|(name, part)| (name.to_string(), part.report())).collect()
    }

    /// Shows the entries that belong to no part.
    fn visit_own(&self, put: &mut dyn FnMut(&str, Fill)) {
        let state = &self.state;
        for (name, fill) in calls(state) {
            put(name, fill);
        }
        let [.., posts] = state.admission.limiters();
        put("postCalls", posts.fill());
        let (under_way, waiting) = self.peer_calls.fullest();
        put("peer.calls", Fill::new(under_way, state.settings.calls_to_a_peer));
        put("peer.waitingCalls", Fill::new(waiting, state.settings.calls_waiting_for_a_peer));
        if let Some(interpreter) = &state.scripts.interpreter {
            let fill = Fill::new(interpreter.memory(), state.settings.scripts.memory);
            put("scriptBytes", fill);
        }
        put("children", Fill::new(state.admission.children(), state.settings.children));
        put("groups", Fill::new(state.groups.borrow().names().count(), state.groups.borrow().capacity()));
        let (rosters, most_rosters) = state.rosters.borrow().fill();
        put("rosters", Fill::new(rosters, most_rosters));
        put("groupMembers", Fill::new(state.groups.borrow().total_members(), MAX_TOTAL_MEMBERS));
        put("groupOptionBytes", Fill::new(state.groups.borrow().option_bytes(), MAX_TOTAL_OPTION_BYTES));
        for (name, fill) in self.table.borrow().load() {
            put(name, fill);
        }
        for (gid, group) in self.gossip.groups().iter() {
            let members = state.groups.borrow().get(gid).map_or(0, |members| members.len());
            for (name, fill) in group.load(members) {
                put(name, fill);
            }
        }
        put("gossip.totalBytes", self.gossip.load());
        put("gossip.deletedGroupBytes", self.gossip.deleted_groups().load());
        for (name, fill) in self.gossip.outcomes().load() {
            put(name, fill);
        }
        if let Some(membership) = &self.membership {
            for (name, fill) in membership.borrow().load(&state.settings.membership.detection) {
                put(name, fill);
            }
        }
        for (name, fill) in self
            .wiring
            .cluster
            .facts
            .fills()
            .into_iter()
            .chain(self.wiring.budgets.load())
            .chain(self.wiring.features.iter().flat_map(|feature| feature.load()))
        {
            put(name, fill);
        }
        for (name, fill) in state.load.iter().flat_map(|read| read()) {
            put(name, fill);
        }
        for (name, fill) in state.saving.iter().flat_map(|saving| saving.load()) {
            put(name, fill);
        }
        self.visit_failed_assumptions(put);
    }

    /// Visits the counts of overflows and of steps of the clock, as far as they are above 0.
    fn visit_failed_assumptions(&self, put: &mut dyn FnMut(&str, Fill)) {
        let mut overflows = self.gossip.overflows();
        overflows.add(Record::Rosters, self.state.rosters.borrow().overflows());
        if let Some(membership) = &self.membership {
            membership.borrow().count_overflows(&mut overflows);
        }
        for (record, count) in overflows.iter() {
            put(record.load_entry(), Fill { held: count, most: count });
        }
        let steps = self.state.count_clock_steps();
        if steps > 0 {
            put(CLOCK_STEPS, Fill { held: steps, most: steps });
        }
    }

    /// Reads the load, and the names of its entries that are no limits. Of a figure that every group has, the fullest group counts.
    pub(crate) fn read(&self) -> (Load, BTreeSet<String>) {
        let mut load = Load::new();
        let mut put = |name: &str, fill: Fill| {
            let fullest = load.entry(name.to_owned()).or_insert(fill);
            if fill.share() > fullest.share() {
                *fullest = fill;
            }
        };
        self.visit_own(&mut put);
        let mut not_limits: BTreeSet<String> = load.keys().filter(|name| !is_limit_of_node(name)).cloned().collect();
        for (part, report) in self.reports() {
            for (name, fill, is_limit) in report.load() {
                let name = format!("{part}.{name}");
                not_limits.extend((!is_limit).then(|| name.clone()));
                load.insert(name, fill);
            }
        }
        (load, not_limits)
    }

    /// Reads the load as the answer of `status.get("load")`.
    pub(crate) fn to_value(&self) -> Value {
        let (load, not_limits) = self.read();
        let entry = |name: &str, fill: &Fill| {
            let mut entry = Object::from_iter([("held", fill.held), ("most", fill.most)]);
            if not_limits.contains(name) {
                entry.insert("limit", false);
            }
            Value::Object(entry)
        };
        Value::Object(load.iter().map(|(name, fill)| (name.as_str(), entry(name, fill))).collect())
    }
}

impl ReportsLoad for LoadSources {
    fn visit(&self, visitor: &mut dyn FnMut(&str, Fill)) {
        self.visit_own(visitor);
        for (part, report) in self.reports() {
            for (name, fill, _) in report.load() {
                visitor(&format!("{part}.{name}"), fill);
            }
        }
    }
}
