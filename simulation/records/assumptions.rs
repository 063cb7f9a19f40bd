//! [`Assumptions`]: which nodes have broken an assumption of the promises, and since when.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    time::Duration,
};

use chinwag_protocol::assumptions::Record;

use crate::skew::Skew;

/// The least time between two looks at all nodes. A count that has risen dates from the look before.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(crate) struct Assumptions {
    /// When each node was last looked at.
    looked: RefCell<BTreeMap<usize, Duration>>,
    next_look: Cell<Duration>,
    pub overflows: RefCell<Vec<Overflow>>,
    /// When the scenario has moved the clock of a node, and what that clock was until then.
    pub clock_moves: RefCell<Vec<(Duration, Skew)>>,
}

/// The first overflow of one record of a process.
pub(crate) struct Overflow {
    pub node: usize,
    pub life: u32,
    pub record: Record,
    pub not_before: Duration,
}

impl Assumptions {
    /// Notes the records whose overflows a process has counted by now.
    pub(crate) fn note_look(&self, now: Duration, (node, life): (usize, u32), records: Vec<Record>) {
        let not_before = self.looked.borrow_mut().insert(node, now).unwrap_or_default();
        let mut overflows = self.overflows.borrow_mut();
        for record in records {
            if !overflows.iter().any(|known| known.node == node && known.life == life && known.record == record) {
                overflows.push(Overflow { node, life, record, not_before });
            }
        }
    }

    /// Returns whether it is time to look at all nodes, and notes that look.
    pub(crate) fn begins_look(&self, now: Duration) -> bool {
        let is_due = now >= self.next_look.get();
        if is_due {
            self.next_look.set(now + LOOK_INTERVAL);
        }
        is_due
    }

    pub(crate) fn note_clock_move(&self, now: Duration, former: Skew) {
        self.clock_moves.borrow_mut().push((now, former));
    }
}
