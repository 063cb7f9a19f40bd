//! [`Lag`]: watches how long one-way messages wait, so that those for any member can go elsewhere, and `doctor` can name them.

use std::time::Duration;

use chinwag_protocol::path::Patience;

use crate::wiring::{node_wiring::NodeWiring, outboxes::Target};

/// The wait of the messages of one stream.
pub(super) struct Lag<'a> {
    wiring: &'a NodeWiring,
    target: &'a Target,
    /// The index of their queue.
    index: usize,
    /// How many batches had left the queue at the last look, and since when.
    moved: Option<(u64, Duration)>,
    /// The lag at which senders were last released, or zero unless the queue is stuck.
    released: Duration,
}

impl<'a> Lag<'a> {
    pub(super) fn new(wiring: &'a NodeWiring, target: &'a Target, index: usize) -> Lag<'a> {
        Lag { wiring, target, index, moved: None, released: Duration::ZERO }
    }

    /// Notes how many batches have been `taken` from the queue, and the `lag` of the stream if there is one. Returns whether the senders
    /// go on that wait only until the queue is stuck.
    pub(super) fn look(&mut self, taken: u64, lag: Option<Duration>) -> bool {
        let NodeWiring { time, traffic, .. } = self.wiring;
        let now = time.now();
        let (_, since) = *self.moved.insert(self.moved.filter(|(known, _)| *known == taken).unwrap_or((taken, now)));
        let lag = lag.unwrap_or(now - since);
        let explains = |patience: Patience| lag <= patience.stall() + patience.distance;
        // the key of a node is a hash, which most looks do not need
        if lag <= traffic.paths.patience(None).margin || explains(traffic.paths.patience(Some(self.target.node.key())))
        {
            self.end();
            return false;
        }
        traffic.outboxes.note_stuck((&self.target.key, self.index), Some(lag));
        // if all members are slow, a sender thus gains few messages
        let releases = lag >= 2 * self.released;
        if releases {
            self.released = lag;
        }
        releases
    }

    fn end(&mut self) {
        if !std::mem::take(&mut self.released).is_zero() {
            self.wiring.traffic.outboxes.note_stuck((&self.target.key, self.index), None);
        }
    }
}

impl Drop for Lag<'_> {
    fn drop(&mut self) {
        self.end();
    }
}
