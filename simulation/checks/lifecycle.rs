//! Checks of a cluster with seeds: its nodes start and end in time.

use std::{future::ready, time::Duration};

use super::future::CheckFuture;
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, MOMENT},
    },
};

/// The time within which a node is ready: the timeouts for a hanging seed and for a hanging member, with a margin.
const READY_WITHIN: Duration = Duration::from_secs(10);

/// The time within which a node that drains has ended.
const DRAINED_WITHIN: Duration = Duration::from_secs(10);

pub(super) fn unready_nodes<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        for node in net.present() {
            let health = net.node(node).health().await;
            if !health.is_ready() {
                return Some(format!(
                    "node {node} is not ready: {health:?}, and waits for {:?}",
                    net.node(node).waits_for()
                ));
            }
        }
        None
    })
}

/// A node starts in time beside a seed that is ready, even if one member hangs. A node that drains ends in time.
pub(super) fn slow_starts_and_drains<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let timeline = net.timeline();
    // no seed is ready while the cluster forms
    let formed = timeline.seeds.iter().filter_map(|seed| timeline.lives.get(&(*seed, 0))).map(|life| life.ready).min();
    Box::pin(ready(timeline.lives.iter().find_map(|(&(node, number), life)| {
        let due = life.started.max(formed.unwrap_or_default()).saturating_add(READY_WITHIN + history.trips());
        if life.ready.min(life.stopping).min(life.ended).min(net.now()) > due {
            let faults =
                timeline.faults(life.started, due).map(|span| span.fault).filter(|fault| !fault.is_absence_of(node));
            let has_seed = |but| timeline.seeds.iter().any(|seed| ![node, but].contains(seed));
            let is_due = match faults.collect::<Vec<_>>()[..] {
                [] => has_seed(node),
                [Fault::Pause(hanging)] => hanging != node && has_seed(hanging),
                _ => false,
            };
            if !history.exempts(Exemption::SlowStartDuringFault, !is_due) {
                return Some(format!(
                    "node {node} was not ready {READY_WITHIN:?} after its start at {:?}",
                    life.started
                ));
            }
        }
        let due = life.stopping.saturating_add(net.skew(node).clock().to_real(DRAINED_WITHIN) + MOMENT);
        let has_paused = || timeline.faults(life.stopping, due).any(|span| span.fault == Fault::Pause(node));
        (life.ended.min(net.now()) > due && !history.exempts(Exemption::NodeWasPaused, has_paused())).then(|| {
            format!("life {number} of node {node} still ran {DRAINED_WITHIN:?} after its stop at {:?}", life.stopping)
        })
    })))
}
