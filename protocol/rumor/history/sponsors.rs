//! [`HistoryInquiry`]: how far a newcomer has come with asking members for the history of its group.

use std::time::Duration;

use super::cursors::Cursors;
use crate::{path::Paths, peer_id::PeerId, rumor::message::Id, time::Micros};

#[derive(Clone, Debug)]
pub(crate) struct HistoryInquiry<P> {
    pub(crate) begun: Micros,
    /// Whether the node was ready then.
    pub(crate) was_ready: bool,
    /// Whether a peer with a history is known to be alive, so that it is worth waiting for it.
    pub(crate) alive: bool,
    /// The peers to ask, in this order.
    pub(crate) candidates: Vec<Candidate<P>>,
    /// The number of candidates that have been asked.
    pub(crate) asked: usize,
    /// The requests without an answer.
    pub(crate) open: Vec<OpenRequest>,
    /// What the answers so far have named.
    pub(crate) history: Cursors<P>,
}

impl<P: PeerId> HistoryInquiry<P> {
    /// Returns for how long the node has asked. Peers were not silent while this process was paused, so that time does not count.
    pub(crate) fn time_spent(&self, now: Duration, paths: &Paths<P>) -> Duration {
        let begun = self.begun.to_duration();
        now.saturating_sub(begun).saturating_sub(paths.paused_since(begun))
    }
}

/// A request without an answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenRequest {
    pub(crate) number: u64,
    /// The index of the candidate that was asked.
    pub(crate) to: usize,
    /// The number of the requested page. A page that was requested twice can arrive twice.
    pub(crate) page: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Candidate<P> {
    pub(crate) peer: P,
    /// The number of pages that it has sent.
    pub(crate) pages: usize,
    /// The last id of its last page.
    pub(crate) after: Option<Id<P>>,
    /// Whether it has sent its whole history.
    pub(crate) done: bool,
}

impl<P> Candidate<P> {
    pub(crate) fn new(peer: P) -> Self {
        Candidate { peer, pages: 0, after: None, done: false }
    }
}
