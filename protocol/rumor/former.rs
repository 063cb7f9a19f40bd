//! [`Former`]: what a node knows of its former process.

use super::seen::{Birth, Seen};

/// The former process of this node.
#[derive(Clone, Debug)]
pub(super) struct Former<P> {
    /// Its last life. All rumors that this node started up to then count as performed, however late they come back.
    pub(super) life: u64,
    pub(super) performed: Option<Performed<P>>,
}

impl<P> Former<P> {
    pub(super) fn performed_mut(&mut self) -> Option<&mut Performed<P>> {
        self.performed.as_mut()
    }
}

/// The rumors that the former process of this node has performed. It is dropped after the retention time, when no peer
/// can send any of them.
#[derive(Clone, Debug)]
pub(super) struct Performed<P> {
    pub(super) until: Birth,
    pub(super) seen: Seen<P>,
    /// The rumors that this process has obtained again.
    pub(super) regained: Seen<P>,
    /// Whether this process has asked several members for what it has missed.
    pub(super) has_asked: bool,
}

impl<P: Copy + Ord> Performed<P> {
    pub(super) fn is_over(&self, now: Birth) -> bool {
        now > self.until
    }
}
