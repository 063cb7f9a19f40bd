//! When the manual lets a gap take as long as rumors are retained. The run then goes on until it has come.

use std::time::Duration;

use super::history::{History, Told};
use crate::{
    Net, Overlay,
    edits::chronicle::Chronicle,
    machine::slot::NodeState,
    workloads::{lies::has_invented_members, streams::Streams},
};

/// Returns for how long beyond the usual time a member may wait for a rumor, until it reports a gap.
pub(crate) fn time_for_gaps(net: &Net, history: &History, overlay: Overlay) -> Duration {
    let is_awaited = waits_for_told(net, history, overlay) || waits_for_client(net, history) || has_ended_actor(net);
    let wait = if is_awaited { net.0.settings.retained_age } else { Duration::ZERO };
    // a member measures the wait by its own clock, which may run slow
    wait.mul_f64(1.0 + history.drift)
}

/// Whether rumors may wait for an actor that has stopped.
fn has_ended_actor(net: &Net) -> bool {
    !Streams::of(net).quitting.borrow().is_empty()
}

/// Whether rumors may wait for one that no member holds. On an overlay, most nodes lack the address of the origin, and cannot
/// ask it. All nodes wait for a member that is gone and may hold the rumor, and for an origin that has vanished without a
/// verdict. They cannot tell a made-up member from one that is gone.
fn waits_for_told(net: &Net, history: &History, overlay: Overlay) -> bool {
    let may_be_dropped = history.retained.is_some();
    if may_be_dropped && overlay != Overlay::Clique && !history.told.is_empty() {
        return true;
    }
    // a disk keeps only the ids of the rumors that were run
    let is_held = |told: &Told| {
        (0..net.len()).filter(|node| net.lives(*node)).any(|node| {
            net.heard(node).iter().any(|heard| heard.life == net.life(node) && *heard.message == *told.message)
        })
    };
    let has_ended = |told: &&Told| !net.lives(told.node) || net.life(told.node) != told.life;
    // a write to a shared value is a rumor, too, and nobody records who has it
    let has_writes = history.ledger.borrow().writes > 0;
    history.told.iter().filter(has_ended).any(|told| {
        let has_vanished = !history.watched && net.0.network.state(told.node) == NodeState::Vanished;
        let another_is_silent =
            has_invented_members(net) || (0..net.len()).any(|node| node != told.node && !net.lives(node));
        (has_writes || may_be_dropped || !is_held(told))
            && (has_vanished || overlay != Overlay::Clique || another_is_silent)
    })
}

/// Whether the origin of a client's rumor has ended, and a node that was killed and stays away may hold that rumor.
fn waits_for_client(net: &Net, history: &History) -> bool {
    let timeline = net.timeline();
    let journal = history.journal.borrow();
    let mut rumors = journal.entries.iter().filter(|entry| entry.what.is_rumor() || entry.what.is_spread());
    let has_lost_origin = rumors.any(|entry| {
        timeline.lives[&entry.process].ended < Duration::MAX || history.edited.contains(entry.group.as_str())
    });
    let chronicle = net.state::<Chronicle>();
    has_lost_origin
        && (0..net.len()).any(|node| !net.lives(node) && chronicle.has_crashed(node, Duration::ZERO..net.now()))
}
