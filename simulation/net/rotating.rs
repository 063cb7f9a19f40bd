//! How an operator replaces the secret of all nodes while they run, as `chinwag keys` does.
//!
//! ```text
//! install  every node accepts the new secret, too
//! use      every node signs with it
//! remove   no node accepts the former one any more
//! ```
//!
//! A step begins when every node has taken the one before. A node that is down reads the changed file when it starts again. The
//! operator waits for a node that is paused or cut off.

use std::time::Duration;

use super::Net;
use crate::machine::keys::STEPS;

/// The time from one node to the next.
const PAUSE: Duration = Duration::from_millis(1);

impl Net {
    /// Replaces the secret of all nodes, one node after another. This returns at once.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::Simulation;
    ///
    /// let heard = Simulation::new(3).nodes(6).run(|net| async move {
    ///     net.rotate_secret();
    ///     net.tell(0, "nobody is refused");
    ///     net.until_all_heard("nobody is refused", Duration::from_secs(10)).await
    /// })?;
    /// assert!(heard);
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn rotate_secret(&self) {
        self.0.network.event("rotate");
        let keys = &self.0.network.keys;
        let before = keys.wanted.replace(keys.wanted.get() + STEPS);
        if !keys.is_changing.replace(true) {
            let net = self.clone();
            self.0.network.spawn(async move { net.take_steps(before).await });
        }
    }

    async fn take_steps(&self, mut step: u32) {
        let network = &self.0.network;
        while step < network.keys.wanted.get() {
            step += 1;
            for node in 0..self.len() {
                while (self.lives(node) && !self.is_up(node)) || !network.connected(0, node) {
                    self.advance(PAUSE).await;
                }
                network.keys.take(node, step);
                self.advance(PAUSE).await;
            }
        }
        network.keys.is_changing.set(false);
    }
}
