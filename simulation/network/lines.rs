//! A network in which each node has one [`Uplink`](crate::line::Uplink), for the experiment with a rumor.
//!
//! Its nodes are realistic, because only on a link can a node tell a slow transfer from a lost one. The links of a node take turns on its
//! line, as connections of TCP do, and are open from the start. What a node receives is not limited.

use std::time::Duration;

use chinwag_protocol::{
    link::Parcel,
    peer::{self, Method},
};
use tokio::time::Instant;

use super::{
    Network,
    outbound::{Outbound, answer_payloads, is_same},
};
use crate::line::sending_time;

/// How long a link uses the line in one turn, unless that is too short for a packet. Shorter turns would take longer to simulate.
const TURN: Duration = Duration::from_millis(5);
const PACKET_BYTES: usize = 1_460;

impl Network {
    pub(super) fn has_lines(&self) -> bool {
        self.conditions.get().has_lines
    }

    /// Returns the most bytes that a link sends in one turn.
    pub(super) fn turn_bytes(&self) -> usize {
        let bandwidth = self.conditions.get().bandwidth.unwrap_or(u64::MAX);
        PACKET_BYTES.max((bandwidth as f64 * TURN.as_secs_f64()) as usize)
    }

    /// Queues bytes on the line of a node. Returns when the last of them leaves.
    pub(super) fn queue_on_line(&self, node: usize, bytes: usize) -> Instant {
        let takes = sending_time(bytes, self.conditions.get().bandwidth);
        self.started + self.lines.borrow_mut().entry(node).or_default().queue(self.now(), takes)
    }

    /// Counts a request that takes a link.
    pub(super) fn count_request_on_line(&self, from: usize, outbound: &Outbound) {
        if self.has_lines() {
            self.recorder.count_sent(from, |sent| sent.requests += u64::from(!outbound.is_comparison()));
            self.carries(from, self.holds(outbound.payloads()));
        }
    }

    /// Notes the hop of a push that has arrived on a link. The experiment has no other rumor than the watched one.
    pub(super) fn note_arrival_on_line(&self, from: usize, to: usize, parcel: &Parcel) {
        if self.has_lines() && parcel.call.method == Method::Recv.name() {
            self.hop(from, to);
        }
    }

    /// Counts an answer that has come back over a link.
    pub(super) fn count_answer_on_line(&self, from: usize, to: usize, outbound: &Outbound, answer: &peer::Answer) {
        if !self.has_lines() {
            return;
        }
        if outbound.is_comparison() && !is_same(answer) {
            self.recorder.count_sent(from, |sent| sent.requests += 1);
        }
        if self.holds(answer_payloads(answer)) {
            self.carries(to, true);
            self.hop(to, from);
        }
    }
}
