//! Which nodes have broken an assumption of the promises, and since when. Only their checks are weaker, and only from then on.
//!
//! A tiny bound breaks no assumption by itself. The node has to count an overflow.

use std::time::Duration;

use chinwag_protocol::assumptions::Record;

use super::history::History;
use crate::{
    Net, Skew, edits::chronicle::Chronicle, records::assumptions::Assumptions, workloads::lies::was_lied_about,
};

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

/// Returns whether some clock has been wrong by a time, or a member has lied about the time. Messages carry a fast clock to other nodes.
pub(super) fn has_wrong_clock(net: &Net, by: Duration) -> bool {
    (0..net.len()).any(|node| net.skew(node) != Skew::none(node) || was_lied_about(net, node, Duration::ZERO..=by))
        || net.state::<Assumptions>().clock_moves.borrow().iter().any(|(at, _)| *at <= by)
}

/// Returns whether two wrong clocks can differ by enough to make a rumor that was `sent` at some time look expired.
pub(super) fn may_look_expired(net: &Net, sent: Duration) -> bool {
    let now = net.now();
    let moves = &net.state::<Assumptions>().clock_moves;
    let clocks =
        Vec::from_iter((0..net.len()).map(|node| net.skew(node)).chain(moves.borrow().iter().map(|(_, skew)| *skew)));
    let error = clocks.into_iter().map(|skew| skew.error(now)).max().unwrap_or_default();
    (!error.is_zero() && now + 2 * error >= sent + net.0.settings.retained_age)
        || (0..net.len()).any(|node| was_lied_about(net, node, Duration::ZERO..=now))
}

/// Returns whether clocks have judged a rumor, and one of them was wrong. They judge until the event at the time `first` has reached
/// the node of the one at `second`. One of the two is the rumor, and the other the entry of its receiver.
pub(super) fn may_be_misjudged(net: &Net, history: &History, first: Duration, second: Duration) -> bool {
    let timeline = net.timeline();
    // without seeds, the timeline does not have the faults that can delay an event
    let has_spread = history.watched && !timeline.seeds.is_empty() && timeline.spread(first, first) <= second;
    has_wrong_clock(net, second) && !has_spread
}

/// Returns the same for a rumor that an origin has `sent` after a node has `entered`. What an earlier process of the origin has heard
/// does not count.
pub(super) fn may_look_earlier(net: &Net, history: &History, entered: Duration, origin: usize, sent: Duration) -> bool {
    may_be_misjudged(net, history, entered.max(net.state::<Chronicle>().last_start(origin, sent)), sent)
}
