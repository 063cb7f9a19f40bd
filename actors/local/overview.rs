//! What `status.get` says of a node's groups, services, messages and figures, so that people and monitors can look around.

use std::collections::BTreeMap;

use chinwag_protocol::{
    call::{CallError, Reply},
    identity::{Gid, Nid},
    swim::Status,
    value::{Object, Text, Value},
};
use serde::Serialize;

use super::{gossip::Heard, load_sources::LoadSources};
use crate::{
    cluster::{facts::KnownFacts, listing::status_name},
    dispatch::table::Table,
    request::value,
    telemetry::metrics::{Metrics, WaitingLine},
    wiring::state::NodeState,
};

/// The most offers in one answer, so that the answer of a node of a large cluster can be written. A guess.
const MAX_OFFERS: usize = 4_096;

/// The most waiting lines in one answer.
const MAX_SLOW: usize = 100;

/// From how many seconds on a line that waits is listed.
const LONG_WAIT: u64 = 10;

/// Writes figures as an answer.
pub(crate) fn written(figures: &impl Serialize) -> Reply {
    value(Value::from_serialize(figures).map_err(|why| CallError::other(why.to_string()))?)
}

/// All figures of the node.
pub(super) fn metrics(state: &NodeState, sources: &LoadSources) -> Metrics {
    let mut members = BTreeMap::from([(status_name(Status::Alive).to_owned(), 1)]);
    let mut changes = Default::default();
    let mut seeds = Default::default();
    if let Some(membership) = &sources.membership {
        let membership = membership.borrow();
        for (_, status, _) in membership.peers() {
            *members.entry(status_name(status).to_owned()).or_default() += 1;
        }
        changes = membership.changes();
        seeds = membership.seeds(state.now());
    }
    let heap = (state.heap)();
    let mut part_counts = BTreeMap::new();
    let failing = sources.wiring.reports.transfers.trouble();
    let mut troubles = BTreeMap::from_iter(failing.map(|what| ("a transfer".to_owned(), what)));
    let mut part_calls = BTreeMap::new();
    for (part, report) in sources.reports() {
        part_counts.extend(report.counts.into_iter().map(|(name, count)| (format!("{part}.{name}"), count)));
        part_calls.extend(report.calls.map(|times| (part.clone(), times)));
        troubles.extend(report.trouble.map(|what| (part, what)));
    }
    let (load, not_limits) = sources.read();
    let mut metrics = Metrics {
        started: state.started_at.as_millis() as u64,
        phase: sources.wiring.stage.phase(),
        calls: state.meters.read(),
        gossip: sources.gossip.heard().traffic(),
        requests: state.meters.requests(),
        message_failures: sources.wiring.reports.failures(),
        zone_bytes: sources.wiring.traffic.zone_meter.read(),
        topics: BTreeMap::new(),
        values: BTreeMap::new(),
        slow_subscribers: Vec::new(),
        waiting_lines: waiting_lines(state, sources),
        refusing: sources.wiring.reports.refusing(),
        ejected: sources.wiring.traffic.calls.ejected(state.now(), |member| {
            let node = sources.wiring.cluster.facts.known().members.get(member)?.node.clone();
            Some(format!("{} at {node}", node.sid()))
        }),
        part_counts,
        part_calls,
        troubles,
        members,
        seeds,
        changes,
        scripts: state.scripts.interpreter.as_ref().map(|interpreter| interpreter.counts()).unwrap_or_default(),
        load,
        not_limits,
        heap_total: heap.map(|heap| heap.total),
        heap_used: heap.map(|heap| heap.used),
    };
    for feature in sources.wiring.features.iter() {
        feature.add_figures(&mut metrics);
    }
    metrics
}

fn waiting_lines(state: &NodeState, sources: &LoadSources) -> Vec<WaitingLine> {
    let of_outboxes = sources.wiring.traffic.outboxes.stuck.all(state.now()).into_iter().map(|(actor, time)| {
        WaitingLine::new(format!("the one-way messages for {actor}"), "that actor to take them", time)
    });
    let groups = sources.gossip.groups();
    let inbox = sources.inbox.upgrade();
    let of_groups = groups.iter().flat_map(|(gid, group)| group.waiting(gid, state.now()));
    let all = inbox.iter().flat_map(|inbox| inbox.waiting()).chain(of_outboxes).chain(of_groups);
    all.filter(|line| line.seconds >= LONG_WAIT).take(MAX_SLOW).collect()
}

/// The groups that the node knows, each with the number of its members.
pub(super) fn groups(state: &NodeState) -> Object {
    let groups = state.groups.borrow();
    let sizes = groups.names().map(|gid| (gid.as_str(), groups.get(gid).map_or(0, |members| members.len()) as f64));
    sizes.collect()
}

/// Services of the node itself that only some nodes have, by the choice of their owner or of their program.
const OF_THE_NODE: [&str; 3] = ["chaos", "log", "store"];

/// The services that people have added: `{gid, service, kind, methods}`.
pub(super) fn services(table: &Table) -> Value {
    let is_of_the_node =
        |gid: &Gid, service: &str, kind: &str| gid.is_local() && kind == "actor" && OF_THE_NODE.contains(&service);
    let entry = |(gid, service, kind, methods): (&Gid, &str, &str, Vec<Text>)| {
        let methods: Vec<Value> = methods.into_iter().map(Value::from).collect();
        let gid = Value::from(gid.as_str());
        Value::Object(
            [("gid", gid), ("service", service.into()), ("kind", kind.into()), ("methods", methods.into())]
                .into_iter()
                .collect(),
        )
    };
    let added = table.own_services().filter(|(gid, service, kind, _)| !is_of_the_node(gid, service, kind));
    added.map(entry).collect::<Vec<Value>>().into()
}

/// The actors that members offer, with the names of their methods: `{SID: {NAME or NAME@GID: methods}}`.
pub(super) fn offers(state: &NodeState, known: &KnownFacts) -> Object {
    by_member(state, known, |key, methods| Some((key.strip_prefix("offer/")?.into(), methods.clone())))
}

/// The names for whose keys members run actors, in the same form.
pub(super) fn hosts(state: &NodeState, known: &KnownFacts) -> Object {
    by_member(state, known, |key, fact| {
        let (gid, name) = key.strip_prefix("keys/")?.rsplit_once('/')?;
        Some((format!("{name}@{gid}"), fact.get("methods")?.clone()))
    })
}

/// Lists what `read` finds in the facts of each member.
fn by_member(state: &NodeState, known: &KnownFacts, read: fn(&str, &Value) -> Option<(String, Value)>) -> Object {
    let mut left = MAX_OFFERS;
    let mut members = Object::new();
    for (nid, facts) in &known.members {
        let offers = facts.entries.iter().filter_map(|(key, fact)| read(key, fact));
        let offers: Object = offers.take(left).collect();
        left -= offers.len();
        if !offers.is_empty() {
            members.insert(sid(state, nid), offers);
        }
    }
    members
}

/// How the last messages of gossip came to this node, or how the one with this id did.
pub(super) fn rumors(state: &NodeState, heard: &Heard, mid: Option<&str>) -> Value {
    let began = state.started_at.as_micros() as f64 / 1_000.0;
    let milliseconds = |time: std::time::Duration| time.as_secs_f64() * 1_000.0;
    let entries =
        heard.iter().map(|heard| (heard.id.to_string(), heard)).filter(|(id, _)| mid.is_none_or(|mid| mid == id));
    let entries = entries.map(|(id, heard)| {
        Value::Object(Object::from_iter([
            ("mid", Value::from(id)),
            ("gid", heard.gid.as_str().into()),
            ("calls", heard.calls.join(".").into()),
            ("from", heard.from.map(|from| sid(state, &from)).into()),
            ("hop", heard.hop.into()),
            ("at", (began + milliseconds(heard.at)).into()),
            ("age", milliseconds(heard.age).into()),
            ("again", heard.again.into()),
        ]))
    });
    entries.collect::<Vec<Value>>().into()
}

/// The name under which the list of members has a node.
fn sid(state: &NodeState, nid: &Nid) -> String {
    let groups = state.groups.borrow();
    let known = groups.get(&Gid::all()).ok().and_then(|all| all.sid_of(nid).cloned());
    known.unwrap_or_else(|| nid.sid()).to_string()
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{
            Arc,
            atomic::{AtomicBool, Ordering},
        },
        time::Duration,
    };

    use chinwag_protocol::call::Remote;

    use crate::node::{self, environment::Environment};

    /// A clock that stands still, except for 7 ms that pass after its first reading, while the node starts.
    fn clock_of_a_slow_start() -> Duration {
        static WAS_READ: AtomicBool = AtomicBool::new(false);
        Duration::from_millis(if WAS_READ.swap(true, Ordering::Relaxed) { 1_007 } else { 1_000 })
    }

    // On one machine, a rumor reaches all members within a millisecond, so an error of that size reverses its steps.
    #[actix::test]
    async fn a_rumor_has_the_exact_time_of_day_at_which_it_came() {
        let mut environment = Environment::isolated("127.0.0.1:8080".parse().unwrap());
        environment.boot_clock = Some(clock_of_a_slow_start);
        environment.time_of_day = Some(Arc::new(|| 1_700_000_000_000_750));
        let node = node::start(environment);
        let sent = node.group("all").gossip().send(("sid",), &Remote::new("status", "get")).await.unwrap();
        assert!(sent.errors.is_empty(), "{sent:?}");

        let rumors: serde_json::Value = node.status().get("rumors").await.unwrap().deserialize().unwrap();
        assert_eq!(rumors[0]["at"], 1_700_000_000_000.75);
    }
}
