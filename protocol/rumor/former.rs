//! [`Former`]: the rumors that the former process of this node has performed.

use super::seen::{Birth, Seen};

/// The rumors that the former process of this node has performed. It is dropped after the retention time, when no peer
/// can send any of them.
#[derive(Clone, Debug)]
pub(super) struct Former<P> {
    pub(super) until: Birth,
    pub(super) seen: Seen<P>,
    /// The rumors that this process has obtained again.
    pub(super) regained: Seen<P>,
    /// Whether this process has asked several members for what it has missed.
    pub(super) has_asked: bool,
}

impl<P: Copy + Ord> Former<P> {
    pub(super) fn is_over(&self, now: Birth) -> bool {
        now > self.until
    }
}
