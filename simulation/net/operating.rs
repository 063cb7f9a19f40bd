//! What an operator does to the nodes of a simulation: drains, rolling restarts, leaving, and setting clocks.

use std::time::Duration;

use tokio::time::timeout;

use super::Net;
use crate::{
    checks::timeline::Fault, edits::chronicle::Occurrence, error::SimulationError, records::assumptions::Assumptions,
};

/// How long an operator waits for a node to end before killing it, and for a node to be ready before going on with the next.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
const READY_TIMEOUT: Duration = Duration::from_secs(30);

impl Net {
    /// Drains a node as SIGTERM does: the node hands over its work, stops, and ends. This returns at once.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::Simulation;
    ///
    /// Simulation::realistic(1).nodes(3).run(|net| async move {
    ///     net.drain(2);
    ///     assert!(net.until_ended(2, Duration::from_secs(10)).await);
    ///     net.restart(2);
    ///     assert!(net.until_ready(2, Duration::from_secs(10)).await);
    /// })?;
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn drain(&self, index: usize) {
        if !self.lives(index) {
            return;
        }
        self.0.network.event(format_args!("drain {index}"));
        self.0.timeline.borrow_mut().drain(self.now(), (index, self.life(index)));
        self.chronicle(Occurrence::Stop { node: index, has_disk: self.has_disk(index), answers_late: true });
        self.end_when_stopped(index);
        let node = self.node(index);
        // an error means that the node has ended
        self.spawn_on(index, async move { drop(node.begin_drain().await) });
    }

    /// Lets virtual time pass until the present process of a node has ended, at most `most`. Returns whether it has.
    pub async fn until_ended(&self, index: usize, most: Duration) -> bool {
        timeout(most, self.0.network.died(index, self.life(index))).await.is_ok()
    }

    /// Restarts nodes in turn, as a rolling update does. Each one drains, stays down for `down`, and starts again. The next one
    /// follows `rest` after it is ready, or after it has had 30 s for that. Returns whether each was ready in time.
    pub async fn roll(&self, nodes: impl IntoIterator<Item = usize>, down: Duration, rest: Duration) -> bool {
        let mut were_ready = true;
        for node in nodes {
            let life = self.life(node);
            self.drain(node);
            self.until_ended(node, STOP_TIMEOUT).await;
            self.advance(down).await;
            // somebody else may have restarted it
            if self.life(node) == life {
                self.restart(node);
            }
            were_ready &= self.until_ready(node, READY_TIMEOUT).await;
            self.advance(rest).await;
        }
        were_ready
    }

    /// Tells a node to leave its cluster. It goes on running. This returns at once.
    pub fn leave(&self, index: usize) {
        let node = self.node(index);
        // an error means that the node stops, or has no membership
        if self.spawn_on(index, async move { drop(node.membership().leave().await) }).is_some() {
            self.0.network.event(format_args!("leave {index}"));
            self.begin_fault(Fault::Left(index));
        }
    }

    /// Tells a node that has left to take part again. This returns at once.
    pub fn rejoin(&self, index: usize) {
        let net = self.clone();
        let node = self.node(index);
        self.spawn_on(index, async move {
            if node.membership().rejoin().await.is_ok() && net.timeline().has(Fault::Left(index)) {
                net.begin_fault(Fault::Down(index));
                net.end_fault(Fault::Left(index));
                net.until_ready(index, Duration::MAX).await;
            }
        });
        self.0.network.event(format_args!("rejoin {index}"));
    }

    /// Sets a node's time of day at once, and for its later lives, as an operator or NTP does. `offset` is how far the clock is ahead
    /// then, in milliseconds, apart from what a wrong rate has added. The timers of the node do not change.
    ///
    /// # Errors
    /// If the offset is out of range, or there is no such node.
    pub fn jump_clock(&self, index: usize, offset: i64) -> Result<(), SimulationError> {
        let skew = self.skew(index).offset(offset).checked(self.len())?;
        self.0.network.event(format_args!("jump {index} {offset}"));
        self.state::<Assumptions>().note_clock_move(self.now(), self.skew(index));
        self.0.clocks.borrow_mut().insert(index, skew);
        self.slot(index, |slot| slot.clock.jump(offset));
        self.note_clock(index);
        Ok(())
    }
}
