//! Which nodes have broken an assumption of the promises, and since when. Only their checks are weaker, and only from then on.
//!
//! A tiny bound breaks no assumption by itself. The node has to count an overflow.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    time::Duration,
};

use chinwag_protocol::assumptions::Record;

use crate::{Net, edits::chronicle::Chronicle};

/// The least time between two looks at all nodes. A count that has risen dates from the look before.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(crate) struct Assumptions {
    /// When each node was last looked at.
    looked: RefCell<BTreeMap<usize, Duration>>,
    next_look: Cell<Duration>,
    overflows: RefCell<Vec<Overflow>>,
    /// When the scenario has moved the clock of a node, and that node.
    clock_moves: RefCell<Vec<(Duration, usize)>>,
}

/// The first overflow of one record of a process.
struct Overflow {
    node: usize,
    life: u32,
    record: Record,
    not_before: Duration,
}

impl Assumptions {
    /// Reads the counts of a node.
    pub(crate) fn look_at(net: &Net, node: usize) {
        if !net.lives(node) {
            return;
        }
        let assumptions = net.state::<Assumptions>();
        let not_before = assumptions.looked.borrow_mut().insert(node, net.now()).unwrap_or_default();
        let mut overflows = assumptions.overflows.borrow_mut();
        let life = net.life(node);
        net.node(node).visit_load(&mut |name, _| {
            let Some(record) = Record::ALL.into_iter().find(|record| record.load_entry() == name) else { return };
            if !overflows.iter().any(|known| known.node == node && known.life == life && known.record == record) {
                overflows.push(Overflow { node, life, record, not_before });
            }
        });
    }

    /// Reads the counts of all nodes, unless that was just done.
    pub(crate) fn look_at_times(net: &Net) {
        let assumptions = net.state::<Assumptions>();
        if net.now() >= assumptions.next_look.get() {
            assumptions.next_look.set(net.now() + LOOK_INTERVAL);
            for node in 0..net.len() {
                Assumptions::look_at(net, node);
            }
        }
    }

    pub(crate) fn note_clock_move(net: &Net, node: usize) {
        net.state::<Assumptions>().clock_moves.borrow_mut().push((net.now(), node));
    }
}

/// Returns whether one of some records can have overflowed by some time, in a life that a node remembered then.
pub(super) fn has_overflowed(net: &Net, node: usize, records: &[Record], by: Duration) -> bool {
    Assumptions::look_at(net, node);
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
