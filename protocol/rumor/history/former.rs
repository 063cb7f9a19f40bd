//! [`FormerProcess`]: what a node knows of its former process.

use std::collections::BTreeMap;

use super::{seen::SeenSet, stored::MessageCount};
use crate::time::Micros;

/// The former process of this node.
#[derive(Clone, Debug)]
pub(crate) struct FormerProcess<P> {
    /// Its last life. All rumors that this node started up to then count as run, however late they come back.
    pub(crate) life: u64,
    pub(crate) performed: Option<FormerRumors<P>>,
    /// How far it had come in each stream. A gap that begins there is counted from this.
    pub(crate) counts: BTreeMap<(P, u64), MessageCount>,
}

impl<P> FormerProcess<P> {
    pub(crate) fn performed_mut(&mut self) -> Option<&mut FormerRumors<P>> {
        self.performed.as_mut()
    }
}

/// The rumors that the former process of this node has run. It is dropped after the retention time, when no peer
/// can send any of them.
#[derive(Clone, Debug)]
pub(crate) struct FormerRumors<P> {
    pub(crate) until: Micros,
    pub(crate) seen: SeenSet<P>,
    /// The rumors that this process has obtained again.
    pub(crate) regained: SeenSet<P>,
    /// Whether this process has asked several members for what it has missed.
    pub(crate) has_asked: bool,
}

impl<P: Copy + Ord> FormerRumors<P> {
    pub(crate) fn is_over(&self, now: Micros) -> bool {
        now > self.until
    }
}
