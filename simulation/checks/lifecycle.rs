//! Checks of a cluster with seeds: its nodes become ready, and end in time.

use std::{future::ready, time::Duration};

use super::future::CheckFuture;
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, MOMENT, ProcessId},
    },
    workloads::rooms::Rooms,
};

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

/// A node that drains ends in time.
pub(super) fn slow_drains<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let timeline = net.timeline();
    Box::pin(ready(timeline.lives.iter().find_map(|(&(node, number), life)| {
        let allowed = net.skew(node).clock().to_real(DRAINED_WITHIN) + MOMENT;
        let due = life.stopping.saturating_add(allowed);
        let ended = life.ended.min(net.now());
        let has_paused = || timeline.faults(life.stopping, due).any(|span| span.fault == Fault::Pause(node));
        let has_moved_keys = || last_move_of_a_key(net, (node, number)).is_some_and(|last| ended <= last + allowed);
        if ended <= due
            || history.exempts(Exemption::NodeWasPaused, has_paused())
            || history.exempts(Exemption::KeysWereMoving, has_moved_keys())
        {
            return None;
        }
        Some(format!("life {number} of node {node} still ran {DRAINED_WITHIN:?} after its stop at {:?}", life.stopping))
    })))
}

/// Returns when the last key that a process has stopped has started again elsewhere, while that process still ran.
fn last_move_of_a_key(net: &Net, process: ProcessId) -> Option<Duration> {
    let rooms = net.state::<Rooms>();
    let records = rooms.lock();
    let ended = net.timeline().lives[&process].ended;
    let successions = records.tenures.values().flat_map(|tenures| tenures.array_windows());
    let moves = successions.filter(|[old, new]| old.process == process && new.process != process && new.from < ended);
    moves.map(|[_, new]| new.from).max()
}
