//! How the machine keeps its [stay](super::stay), and hands out what its [cursors](super::streams) pass.

use std::time::Duration;

use super::{
    Context, Output, View,
    config::GossipConfig,
    gossip::Gossip,
    invocation::Invocation,
    message::{Content, Id, Request},
    streams::{Claim, Delivery, Head, Ledger, Position, StayEnd, StreamId, Turnstile},
};
use crate::{
    clock::{Birth, HybridTime},
    lifecycle::Phase,
    own_membership::{Interruption, OwnMembership},
    peer_id::PeerId,
};

/// How many messages an origin can be ahead of its first peers. A guess: what a stream brings while one rumor spreads.
const MAX_MESSAGES_AHEAD: u64 = 8_192;

/// A node as its [`Order`](super::streams::Order) sees it.
pub(super) struct Receiver<'a, P> {
    pub now: Duration,
    pub view: &'a dyn View<P>,
    pub config: &'a GossipConfig,
}

impl<P> Turnstile<P> for Receiver<'_, P> {
    fn has_room_for(&self, origin: P) -> bool {
        self.view.has_room_for(Some(origin))
    }

    fn retained(&self) -> HybridTime {
        self.view.clock(self.now).saturating_sub(self.config.retained_age)
    }
}

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Begins or ends the node's stay as its membership says. Returns whether it has done either. Call this before each input.
    pub fn follow(&mut self, own_membership: OwnMembership, birth: Option<Birth>, phase: Phase) -> bool {
        let before = self.claim();
        self.stay.follow(own_membership, birth, phase);
        let removed = if let OwnMembership::Removed { edit } = own_membership { edit } else { None };
        self.change_stay(before, removed)
    }

    /// Begins the next stay if the node has missed the end of the present one. Returns whether it has.
    pub fn note_interruption(&mut self, interruption: Interruption) -> bool {
        let before = self.claim();
        self.stay.note_interruption(interruption);
        self.change_stay(before, None)
    }

    /// Ends the stay that the node had `before`, and judges the streams for the next one. Returns whether these differ.
    fn change_stay(&mut self, before: Option<Claim>, removed: Option<HybridTime>) -> bool {
        let since = self.stay.since();
        if before.map(|claim| claim.since) == since {
            return false;
        }
        if let Some(claim) = before {
            self.order.flush(&mut self.ledger, claim, since.map_or(StayEnd::Removal(removed), StayEnd::Return));
            self.ledger.note_end_of_stay();
        }
        if since.is_some() {
            self.order.reconsider(&self.ledger);
        }
        true
    }

    /// Returns the stamp of the node's stay. Outside of one, it runs and pulls nothing, and only hands out its own rumors.
    pub const fn stay(&self) -> Option<HybridTime> {
        self.stay.since()
    }

    /// Returns whether this node is in a stay.
    pub const fn is_in_group(&self) -> bool {
        self.stay.since().is_some()
    }

    pub(super) fn claim(&self) -> Option<Claim> {
        Some(Claim { since: self.stay.since()?, certain: self.stay.certain(), replays_all: self.config.replay })
    }

    /// Notes what a request shows of the sender's view. Only a push or an offer says that it lists this node as a member.
    pub(super) fn note_addressed(
        &mut self,
        invocation: &Invocation<'_, P, M>,
        from: Option<P>,
        request: &Request<P, M>,
    ) {
        if self.is_in_group() {
            return;
        }
        let stamp = match request {
            // an own rumor that comes back was sent from outside, so its stamp says nothing of when the node was listed
            Request::Push(rumor) if rumor.stamp > HybridTime::ZERO && rumor.id.origin() != Some(self.me) => {
                rumor.stamp.min(invocation.view.clock(invocation.now))
            }
            // An offer has no stamp. It can be for a rumor that has just started, and after a comparison for any that is retained.
            Request::Push(_) | Request::Offer(_) => {
                invocation.view.clock(invocation.now).saturating_sub(self.paths().patience(from).hedge())
            }
            Request::Pull(_) | Request::Compare { .. } => return,
        };
        self.note_listing(stamp);
    }

    /// Notes since when a peer lists this node. That begins a stay if the node's own view omits it.
    pub fn note_listing(&mut self, since: HybridTime) {
        if self.stay.note_addressed(since) {
            self.order.reconsider(&self.ledger);
        }
    }

    /// Takes the heads that a peer has stated. Returns whether one is new.
    pub(super) fn take_heads(&mut self, view: &dyn View<P>, heads: &[Head<P>]) -> bool {
        let mut has_news = false;
        for head in heads {
            self.close_if_forged(&head.stream.rumor(head.position.sequence));
            if self.is_in_group() && !self.stay.awaits_stamp() && view.believes(head.position.stamp) {
                has_news |= self.order.note_head(&mut self.ledger, head);
            }
        }
        if has_news {
            self.schedule.note_progress();
        }
        has_news
    }

    /// Handles the id of a rumor that a peer knows. If this node has yet to start that rumor, somebody has made it up, and members
    /// would ignore the real one. The node therefore continues under another token.
    pub(super) fn close_if_forged(&mut self, id: &Id<P>) {
        let Some((stream, sequence)) = id.place().filter(|(stream, _)| stream.origin == self.me) else { return };
        if self.ledger.head(stream).is_some_and(|head| sequence > head.position.sequence) {
            self.ledger.close(stream);
        }
        self.last_streamless.take_if(|(token, last)| stream.token == *token && sequence > *last);
    }

    /// Returns whether [`deliver`](Self::deliver) may have anything to do.
    pub fn may_deliver(&self) -> bool {
        self.order.is_due() || self.ledger.stream_count() > self.config.streams.max(1)
    }

    /// Appends the next [`Output::Perform`] or [`Output::Gap`], and returns whether there is one. Call this after each input, until it
    /// returns `false`. They come one at a time, because each rumor takes room from the next.
    pub fn deliver<V: View<P> + ?Sized>(&mut self, context: &mut Context<'_, V>, out: &mut Vec<Output<P, M>>) -> bool {
        let claim = self.claim();
        let node = Receiver { now: context.now, view: &context.view, config: &self.config };
        let Some(delivery) = self.order.next(&mut self.ledger, claim, &node, &self.config) else { return false };
        out.push(match delivery {
            Delivery::Run(id, message) => Output::Perform { id, message },
            Delivery::Gap(gap) => Output::Gap(gap),
        });
        true
    }

    /// Has the messages reported as gaps that the former process had begun and not ended.
    pub(super) fn report_interrupted(&mut self) {
        while let Some(gap) = self.ledger.take_interrupted() {
            self.order.push(Delivery::Gap(gap));
        }
    }

    /// Returns whether this node has yet to decide on a rumor. It may be one that it will skip.
    pub(super) fn is_new(&self, id: &Id<P>) -> bool {
        // a liar can use one token for rumors with and without a stream
        if self.ledger.streamless.contains(id) {
            return false;
        }
        match id.place().and_then(|(stream, sequence)| Some((self.ledger.cursor(stream)?, sequence))) {
            Some((cursor, sequence)) => sequence > cursor.sequence && !self.is_waiting(id),
            None if id.place().is_some_and(|(_, sequence)| sequence == 0) => false,
            None => self.store.get(id).is_none(),
        }
    }

    /// Returns whether this node needs a rumor, for itself or to hold it for others. A newcomer and a restarted node hold what they do
    /// not run. Otherwise nodes that are replaced one after another would lose rumors that the other side of a partition still needs.
    pub(super) fn lacks(&self, id: &Id<P>) -> bool {
        self.is_new(id) || (self.store.get(id).is_none() && !self.ledger.has_released(id))
    }

    /// Returns whether this rumor has been run or skipped here, was started here, or waits for its turn.
    pub fn has_seen(&self, id: &Id<P>) -> bool {
        !self.is_new(id)
    }

    /// Returns whether a rumor waits for its turn.
    pub fn is_waiting(&self, id: &Id<P>) -> bool {
        self.order.waiting(id).is_some()
    }

    /// Returns whether a rumor waits for earlier ones that are probably just under way, so that its origin need not wait with it.
    pub fn is_slightly_ahead(&self, id: &Id<P>) -> bool {
        let cursor = id.place().and_then(|(stream, _)| self.ledger.cursor(stream)).unwrap_or_default();
        self.order
            .waiting(id)
            .is_some_and(|previous| previous.messages.saturating_sub(cursor.messages) < MAX_MESSAGES_AHEAD)
    }

    /// Returns how many rumors wait for their turn.
    pub const fn held_back(&self) -> usize {
        self.order.len()
    }

    /// Returns what the node remembers of the group's rumors.
    pub const fn ledger(&self) -> &Ledger<P> {
        &self.ledger
    }

    /// Returns the same, for a driver that stores it.
    pub const fn ledger_mut(&mut self) -> &mut Ledger<P> {
        &mut self.ledger
    }

    /// Ends the machine, and returns what the next machine of the same group needs so that no rumor runs twice.
    pub fn into_ledger(self) -> Ledger<P> {
        self.ledger
    }

    /// Gives the next own rumor for a service its stream, and returns the position before it.
    pub(super) fn continue_stream(
        &mut self,
        invocation: &Invocation<'_, P, M>,
        service: &str,
        stamp: HybridTime,
    ) -> (StreamId<P>, Position) {
        self.ledger.open_stream(service).unwrap_or_else(|| {
            let stream = StreamId { origin: self.me, token: invocation.draw_token(stamp) };
            self.ledger.open(service, stream);
            (stream, Position::default())
        })
    }
}
