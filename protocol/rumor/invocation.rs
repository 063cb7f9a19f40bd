//! [`Invocation`]: the inputs and outputs of one call of the machine.

use std::time::Duration;

use super::{Context, Output, View};
use crate::{Chance, clock::HybridTime, life::MOST, peer_id::mix};

/// What one call of the machine knows of the world, and the outputs that it collects. The [`Context`] of the call
/// without its type parameter, so that the machine is compiled once for all kinds of views.
pub(crate) struct Invocation<'a, P, M> {
    pub(super) now: Duration,
    pub(super) view: &'a dyn View<P>,
    pub(super) fanout: usize,
    pub(super) chance: &'a mut Chance,
    pub(super) out: &'a mut Vec<Output<P, M>>,
}

impl<P, M> Invocation<'_, P, M> {
    /// Returns whether this node reaches its peers over links, which lose nothing and take time to open.
    pub(super) fn has_links(&self) -> bool {
        self.view.ring().is_some_and(|ring| ring.linked.is_some())
    }

    /// Draws the token of a stream that begins with this stamp. A random seed chooses the same peers whether or not a rumor opens a stream.
    pub(super) fn draw_token(&self, stamp: HybridTime) -> u64 {
        mix(self.chance.aside() ^ stamp.get()) % MOST
    }
}

impl<V: ?Sized> Context<'_, V> {
    pub(super) fn invocation<'t, P, M>(&'t mut self, out: &'t mut Vec<Output<P, M>>) -> Invocation<'t, P, M>
    where
        V: View<P>,
    {
        Invocation { now: self.now, view: &self.view, fanout: self.fanout, chance: self.chance, out }
    }
}
