//! Which nodes have broken an assumption of the promises, and since when. Only their checks are weaker, and only from then on.
//!
//! A tiny bound breaks no assumption by itself. The node has to count an overflow.

use std::time::Duration;

use chinwag_protocol::assumptions::Record;

use crate::{Net, edits::chronicle::Chronicle, records::assumptions::Assumptions};

/// Returns whether one of some records can have overflowed by some time, in a life that a node remembered then.
pub(super) fn has_overflowed(net: &Net, node: usize, records: &[Record], by: Duration) -> bool {
    net.read_overflows(node);
    let timeline = net.timeline();
    let running = timeline.lives.range((node, 0)..=(node, u32::MAX)).rfind(|(_, life)| life.started <= by);
    let remembers = running.map_or(net.remembers(node), |(_, life)| life.remembers);
    net.state::<Assumptions>().overflows.borrow().iter().any(|overflow| {
        overflow.node == node
            && overflow.life >= remembers
            && records.contains(&overflow.record)
            && overflow.not_before <= by
    })
}

/// Returns whether a node has read its disk with another clock than it had at some time.
pub(super) fn has_restarted_with_moved_clock(net: &Net, node: usize, since: Duration) -> bool {
    let chronicle = net.state::<Chronicle>();
    let has_restarted = |moved: Duration| chronicle.next_start(node, moved.max(since)).is_some();
    net.remembers(node) < net.life(node)
        && net.state::<Assumptions>().clock_moves.borrow().iter().any(|(at, of)| *of == node && has_restarted(*at))
}
