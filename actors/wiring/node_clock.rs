//! [`NodeClock`]: the [hybrid clock](chinwag_protocol::clock) of a node, together with the clocks of its machine.

use std::{cell::RefCell, time::Duration};

use chinwag_protocol::{
    PeerId as _,
    clock::{Birth, ClockReading, HybridClock, HybridTime, LocalTime},
    identity::Nid,
};

use crate::runtime::clock::{Uptime, WallClock};

/// How long a node with seeds waits for an answer before it stamps its birth by its own clock. A guess: several round trips of any line.
const MAX_UNBORN_TIME: Duration = Duration::from_secs(5);

/// The clock that stamps the rumors, stays and edits of one node.
pub(crate) struct NodeClock {
    hybrid: RefCell<HybridClock>,
    wall_clock: WallClock,
    uptime: Uptime,
}

impl NodeClock {
    /// Creates the clock of a node. `born` is the birth of the state that a former process has left.
    pub(crate) fn new(born: Option<HybridTime>, wall_clock: WallClock, uptime: Uptime) -> NodeClock {
        let hybrid = born.map(HybridClock::continuing).unwrap_or_default();
        NodeClock { hybrid: RefCell::new(hybrid), wall_clock, uptime }
    }

    fn local(&self) -> LocalTime {
        LocalTime { uptime: self.uptime.read(), of_day: self.wall_clock.read() }
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.uptime.read()
    }

    pub(crate) fn read(&self) -> HybridTime {
        self.hybrid.borrow_mut().read(self.local())
    }

    pub(crate) fn unraised(&self) -> HybridTime {
        self.hybrid.borrow().unraised(self.local())
    }

    /// Returns what a message that leaves now says of this clock.
    pub(crate) fn reading(&self) -> ClockReading {
        self.hybrid.borrow_mut().reading(self.local())
    }

    /// Returns whether a clock can have shown this time.
    pub(crate) fn believes(&self, stamp: HybridTime) -> bool {
        let hybrid = self.hybrid.borrow();
        hybrid.has_reached(stamp) || hybrid.believes(self.local(), stamp)
    }

    /// Makes all further readings at least this late.
    pub(crate) fn raise(&self, stamp: HybridTime) {
        let mut hybrid = self.hybrid.borrow_mut();
        if !hybrid.has_reached(stamp) {
            hybrid.raise(self.local(), stamp);
        }
    }

    /// Takes the reading in a request of a peer, if it has one.
    pub(crate) fn hear(&self, reading: Option<ClockReading>) {
        if let Some(reading) = reading {
            self.hybrid.borrow_mut().hear(self.local(), reading);
        }
    }

    /// Takes the reading in the answer to a request that was sent at the uptime `asked`.
    pub(crate) fn hear_answer(&self, peer: Nid, asked: Duration, reading: ClockReading) {
        self.hybrid.borrow_mut().hear_answer(self.local(), peer.bits(), asked, reading);
    }

    /// Stamps the birth of the node, unless it has one.
    pub(crate) fn be_born(&self) {
        self.hybrid.borrow_mut().be_born(self.local());
    }

    /// Returns the birth of the node, or `None` while it waits for an answer that shows the time.
    pub(crate) fn birth(&self) -> Option<Birth> {
        if self.hybrid.borrow().birth().is_none() && self.uptime.read() >= MAX_UNBORN_TIME {
            self.be_born();
        }
        self.hybrid.borrow().birth()
    }
}
