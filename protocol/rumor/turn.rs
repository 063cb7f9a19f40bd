//! [`Turn`]: what one call of the machine has at hand.

use std::time::Duration;

use rand::RngExt as _;

use super::{Context, Output, View};
use crate::{Chance, life::MOST, peer_id::mix};

/// What one call of the machine knows of the world, and the outputs that it collects. The [`Context`] of the call
/// without its type parameter, so that the machine is compiled once for all kinds of views.
pub(crate) struct Turn<'a, P, M> {
    pub(super) now: Duration,
    pub(super) view: &'a dyn View<P>,
    pub(super) fanout: usize,
    pub(super) chance: &'a mut Chance,
    pub(super) out: &'a mut Vec<Output<P, M>>,
}

impl<P, M> Turn<'_, P, M> {
    /// Returns whether this node reaches its peers over links, which lose nothing and take time to open.
    pub(super) fn has_links(&self) -> bool {
        self.view.ring().is_some_and(|ring| ring.linked.is_some())
    }

    /// Draws the token of a stream. The clock takes part, because two processes can have the same random seed.
    pub(super) fn draw_token(&mut self) -> u64 {
        mix(self.chance.random::<u64>() ^ self.view.clock(self.now).get()) % MOST
    }
}

impl<V: ?Sized> Context<'_, V> {
    pub(super) fn turn<'t, P, M>(&'t mut self, out: &'t mut Vec<Output<P, M>>) -> Turn<'t, P, M>
    where
        V: View<P>,
    {
        Turn { now: self.now, view: &self.view, fanout: self.fanout, chance: self.chance, out }
    }
}
