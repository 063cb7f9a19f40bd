//! The state machine: one per node and group.

use std::{borrow::Cow, ops::RangeInclusive, sync::Arc, time::Duration};

use rand::RngExt;

use super::{
    BroadcastError, Context, Input, Load, Manner, Output, Timer, Token, View,
    config::GossipConfig,
    invocation::Invocation,
    message::{Answer, Content, Id, Page, Request, Rumor, Size, Urgency},
    push::{
        arcs::Handover,
        traffic::{QueueKind, QueuedRumor, Traffic},
    },
    repair::{
        schedule::{ComparisonSchedule, Occasion},
        wants::Discovery,
    },
    stay::Stay,
    store::{HeldRumor, RumorSource, StartLimits, Store},
    streams::{Ledger, Order, StreamId},
    verification_queue::VerificationQueue,
};
use crate::{
    clock::HybridTime,
    path::Paths,
    pause::PAUSED,
    peer_id::PeerId,
    time::{Micros, micros},
};

/// The gossip of one node in one group.
///
/// See the [module](super) for the exchange. Calls take a [`Context`] and append to `out` what the driver has to do, in
/// order.
#[derive(Clone, Debug)]
pub struct Gossip<P, M> {
    pub(super) me: P,
    pub(super) config: Arc<GossipConfig>,
    /// The token and the sequence of the last rumor without a stream that was started here.
    pub(super) last_streamless: Option<(u64, u64)>,
    /// The number of the last request that was sent.
    pub(super) last_request: u64,
    /// The lower 32 bits of the token of the comparison under way. An older comparison does not go on to its next page.
    pub(super) comparison: u32,
    /// The id after which the next comparison begins, if the last one was interrupted. Otherwise, with many pages and
    /// some loss, no comparison would reach the end.
    pub(super) compare_after: Option<Box<Id<P>>>,
    pub(super) stay: Stay,
    pub(super) ledger: Ledger<P>,
    pub(super) order: Order<P, M>,
    pub(super) store: Store<P, M>,
    /// The rumors that wait and the requests under way, or `None` at rest, so that an idle node is small.
    pub(super) traffic: Option<Box<Traffic<P>>>,
    pub(super) schedule: ComparisonSchedule,
    /// The time from which calm rumors of others may be spread again.
    pub(super) calm_due: Micros,
    /// The round trips to the peers. The node can share its record; otherwise the machine creates one when it first has traffic.
    paths: Option<Arc<Paths<P>>>,
    /// Why the last comparison has begun.
    pub(super) occasion: Occasion,
    /// Whether the last comparison has found a difference.
    pub(super) has_differed: bool,
    /// Whether the driver has no room for further messages to run.
    pub(super) is_full: bool,
}

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Creates the gossip of a node that is in the group from its beginning, so that it runs every rumor.
    pub fn new(me: P, config: Arc<GossipConfig>) -> Self {
        Gossip::resume(me, config, Ledger::default(), Some(HybridTime::ZERO))
    }

    /// Creates the gossip of a node that remembers this `ledger`. It continues the `stay` with this stamp, or else is outside until it
    /// [follows](Self::follow) an [`OwnMembership`](crate::own_membership::OwnMembership).
    pub fn resume(me: P, config: Arc<GossipConfig>, ledger: Ledger<P>, stay: Option<HybridTime>) -> Self {
        let mut order = Order::default();
        if stay.is_some() {
            order.reconsider(&ledger);
        }
        Gossip {
            me,
            config,
            last_streamless: None,
            last_request: 0,
            comparison: 0,
            compare_after: None,
            stay: Stay::at_start(stay),
            ledger,
            order,
            store: Store::default(),
            traffic: None,
            schedule: ComparisonSchedule::default(),
            calm_due: Micros::MIN,
            paths: None,
            occasion: Occasion::Routine,
            has_differed: false,
            is_full: false,
        }
    }

    /// Returns the machine, which shares the paths of its node.
    #[must_use]
    pub fn on_paths(self, paths: Arc<Paths<P>>) -> Self {
        Gossip { paths: Some(paths), ..self }
    }

    pub(super) fn paths(&self) -> Cow<'_, Arc<Paths<P>>> {
        self.paths.as_ref().map(Cow::Borrowed).unwrap_or_default()
    }

    /// Reports a pause of the process that no timer has shown yet: a process that continues can read its sockets first.
    fn report_overdue_tick(&mut self, now: Duration) {
        let late = self.schedule.overdue(micros(now));
        if late >= micros(PAUSED) {
            self.paths.get_or_insert_default();
            self.note_timer(now, late);
        }
    }

    /// Notes whether the driver has no room for further messages to run. Peers then get [`Answer::Busy`], and keep the rumor for later.
    pub const fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
    }

    /// Returns a hash of the rumors that are held, and of the heads. Nodes that agree on both have the same hash.
    pub fn hash(&mut self, now: Duration) -> u64 {
        self.expire(now);
        self.store.hash().wrapping_add(self.ledger.digest())
    }

    /// Returns the [`hash`](Self::hash) without dropping the rumors that have become too old.
    pub fn hash_at(&self, now: Duration) -> u64 {
        self.store.hash_without(self.earliest_starts(now)).wrapping_add(self.ledger.digest())
    }

    /// Returns the earliest start times of the rumors that are still held, and of the calm ones among them.
    fn earliest_starts(&self, now: Duration) -> StartLimits {
        let earliest = |age| micros(now) - micros(age);
        StartLimits { all: earliest(self.config.retained_age), calm: earliest(self.config.age_limit(Urgency::Calm)) }
    }

    /// Notes that a peer has stated that it holds the same as this node. While nothing is new, that counts as a
    /// comparison.
    pub fn same(&mut self) {
        self.schedule.stated();
    }

    /// Returns how long after the end of this machine its [`Ledger`] is useful: until peers hold none of its rumors.
    pub fn memory_lasts(&self) -> Duration {
        self.config.retained_age + 2 * self.config.transit
    }

    /// Continues with another configuration. Rumors beyond its bounds are dropped at once, the oldest first, except
    /// those that still have to be spread.
    pub fn configure(&mut self, config: Arc<GossipConfig>) {
        self.config = config;
        self.trim_store();
    }

    /// Returns for how many rumors and streams the ledger has lacked room since the last call.
    pub fn take_overflows(&mut self) -> u64 {
        self.order.take_overflows()
    }

    /// Returns how many bytes of memory the rumors take that are held for others.
    pub fn retained_bytes(&self) -> usize {
        self.store.bytes()
    }

    /// Drops the oldest rumors until the others take at most `bytes` bytes, except those that still have to be spread. Peers that
    /// lack a dropped rumor can obtain it elsewhere.
    pub fn release(&mut self, bytes: usize) {
        self.store.trim_to(0..=usize::MAX, bytes, |id| self.ledger.note_release(id));
    }

    /// Starts a rumor with a message of this size.
    ///
    /// The origin counts as having seen the rumor, and is not told to run it, because only the caller knows whether
    /// the sender is a member of the group. The driver has to raise its clock to the [end](Ledger::end) of the ledger. [`Output::Settled`] follows once all first peers have answered or failed,
    /// possibly at once.
    ///
    /// # Errors
    /// [`BroadcastError::Busy`] if too many own rumors are under way or too much waits to be spread. Nothing has
    /// changed; try again once a rumor has settled.
    pub fn broadcast<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        message: M,
        size: impl Into<Size>,
        out: &mut Vec<Output<P, M>>,
    ) -> Result<Id<P>, BroadcastError> {
        self.broadcast_as(Manner::default(), context, message, size, out)
    }

    /// Like [`broadcast`](Self::broadcast), in another manner.
    ///
    /// # Errors
    /// As in [`broadcast`](Self::broadcast).
    pub fn broadcast_as<V: View<P> + ?Sized>(
        &mut self,
        manner: Manner,
        context: &mut Context<'_, V>,
        message: M,
        size: impl Into<Size>,
        out: &mut Vec<Output<P, M>>,
    ) -> Result<Id<P>, BroadcastError> {
        self.begin_broadcast(&mut context.invocation(out), manner, message, size.into())
    }

    fn begin_broadcast(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        manner: Manner,
        message: M,
        size: Size,
    ) -> Result<Id<P>, BroadcastError> {
        let own = self.traffic.as_ref().map_or(0, |traffic| traffic.own.len());
        if own >= self.config.own_in_flight.max(1) || !self.has_room(size) {
            return Err(BroadcastError::Busy { in_flight: own });
        }
        let urgency = manner.urgency;
        let rumor = self.stamp_own(invocation, manner, message, size);
        let id = rumor.id.clone();
        if let Some((stream, sequence)) = id.place() {
            self.traffic_mut().own.insert((stream.token, sequence), 0);
        }
        self.hold(&id, HeldRumor { waiting: true, ..HeldRumor::new(rumor, micros(invocation.now), RumorSource::Own) });
        self.enqueue(QueueKind::Main, QueuedRumor { id: id.clone(), size, from: None, arc: None });
        if !urgency.is_calm() && self.ring(invocation).is_none() {
            self.quicken_comparisons(invocation);
        }
        self.send_waiting(invocation);
        Ok(id)
    }

    /// Gives an own rumor its id, its stamp and its place, and notes it in the ledger.
    fn stamp_own(&mut self, invocation: &Invocation<'_, P, M>, manner: Manner, message: M, size: Size) -> Rumor<P, M> {
        let Manner { urgency, replay } = manner;
        let stamp = invocation.view.clock(invocation.now).max(self.ledger.end());
        let age = Duration::ZERO;
        // a hop limit lets members miss rumors on purpose
        if message.is_news() || self.config.hop_limit.is_some() {
            let (token, last) = self.last_streamless.unwrap_or_else(|| (invocation.draw_token(stamp), 0));
            self.last_streamless = Some((token, last + 1));
            let id = StreamId { origin: self.me, token }.rumor(last + 1);
            let rumor = Rumor { id, hop: 0, stamp, previous: None, age, urgency, replay, size, message };
            self.cache_id(invocation.now, &rumor);
            return rumor;
        }
        let (stream, previous) = self.continue_stream(invocation, message.service(), stamp);
        let position = previous.then(stamp, message.messages(), replay);
        Order::<P, M>::note_own(&mut self.ledger, stream, message.service(), position);
        let id = stream.rumor(position.sequence);
        Rumor { id, hop: 0, stamp, previous: Some(previous), age, urgency, replay, size, message }
    }

    /// Answers a request. `from` is the sender. It can be unknown for a push only, because reference nodes do not state their
    /// address.
    pub fn respond<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        from: Option<P>,
        request: Request<P, M>,
        out: &mut Vec<Output<P, M>>,
    ) -> Answer<P, M> {
        let (answer, _) = self.answer(&mut context.invocation(out), from, request, None);
        answer
    }

    /// Returns the answer to a request, and whether this node has taken its arc.
    pub(super) fn answer(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        from: Option<P>,
        request: Request<P, M>,
        arc: Option<Handover>,
    ) -> (Answer<P, M>, bool) {
        self.report_overdue_tick(invocation.now);
        self.note_addressed(invocation, from, &request);
        // An arc belongs to the rumor of a push, or to the first rumor of an offer.
        let handover = match (&request, arc) {
            (Request::Push(rumor), Some(arc)) => Some((rumor.id.clone(), arc)),
            (Request::Offer(ids), Some(arc)) => ids.first().map(|id| (id.clone(), arc)),
            _ => None,
        };
        let is_covered = handover.as_ref().is_some_and(|(_, arc)| self.covers(invocation, arc));
        let answer = match request {
            Request::Push(rumor) => self.accept(invocation, from, rumor, is_covered),
            Request::Offer(ids) => {
                self.offered(invocation, from, &ids);
                Answer::Noted
            }
            Request::Pull(ids) => self.supply(invocation, from, &ids),
            Request::Compare { hash, .. } if hash == self.hash(invocation.now) => Answer::Same,
            Request::Compare { after, buckets, .. } => {
                let since = self.arriving_since(invocation.now);
                // a rumor that is held shows its head by itself, once its arcs have had their time
                let is_gone = |id: &Id<P>| self.store.get(id).is_none();
                let heads = self.ledger.heads_unlike(&buckets, is_gone, self.config.page.max(1), invocation.chance);
                Answer::Differs(Page { heads, ..self.store.page(after, self.config.page, since) })
            }
        };
        let is_accepted = matches!(answer, Answer::Fresh | Answer::Had | Answer::Noted);
        let has_taken_arc = match handover {
            Some((id, arc)) if is_accepted => self.take_arc(invocation, &id, arc),
            _ => false,
        };
        self.send_waiting(invocation);
        (answer, has_taken_arc)
    }

    /// Takes any other input.
    pub fn handle<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        input: Input<P, M>,
        out: &mut Vec<Output<P, M>>,
    ) {
        self.handle_input(&mut context.invocation(out), input);
    }

    fn handle_input(&mut self, invocation: &mut Invocation<'_, P, M>, input: Input<P, M>) {
        if !matches!(input, Input::Start) {
            self.report_overdue_tick(invocation.now);
        }
        match input {
            Input::Start => {
                // A random time within the first tick, so that nodes that start together do not tick together.
                let after = self.tick_length().mul_f64(invocation.chance.random_range(0.0..1.0));
                self.set_tick(invocation, after);
                self.look_at_traffic(invocation);
            }
            Input::Enter { through } => self.enter(invocation, through),
            Input::Timer(Timer::Tick) => self.tick(invocation),
            Input::Timer(Timer::Calm) => self.look_at_traffic(invocation),
            Input::Differs { peer } => self.differs(invocation, peer),
            Input::Answer { token, from, answer } => {
                if let Some(sent) = self.finish_request(token, invocation.now, invocation.out) {
                    self.answered(invocation, token, sent, answer);
                } else if self.is_current_comparison(token) {
                    self.compared(invocation, from, answer);
                } else {
                    self.compared_late(invocation, from, answer);
                }
            }
            Input::Refusal { token, from } => {
                if self.is_current_comparison(token) {
                    self.comparison_refused(invocation, from);
                }
            }
            Input::Failure { token } => {
                if let Some(sent) = self.finish_request(token, invocation.now, invocation.out) {
                    self.failed(invocation, token, sent);
                } else if self.is_current_comparison(token) {
                    self.comparison_failed(invocation);
                }
            }
        }
        self.send_waiting(invocation);
    }

    fn is_current_comparison(&self, token: Token) -> bool {
        token.number as u32 == self.comparison
    }

    /// Returns whether a request under way is a *notice*, as those of a [round](GossipConfig::round) are. A notice needs no answer:
    /// the driver may report [`Answer::Noted`] as soon as it has passed the request to a connection that only loses it if the peer ends.
    pub fn is_notice(&self, token: Token) -> bool {
        self.traffic.as_deref().and_then(|traffic| traffic.find(token)).is_some_and(|sent| sent.is_notice)
    }

    /// Returns how much is held, remembered and under way.
    pub fn load(&self) -> Load {
        let traffic = self.traffic.as_deref();
        Load {
            retained: self.store.len(),
            retained_bytes: self.store.bytes(),
            streams: self.ledger.stream_count(),
            streamless_ids: self.ledger.streamless.len(),
            held_back: self.order.len(),
            wanted: traffic.map_or(0, |traffic| traffic.wants.len()),
            doubted: traffic
                .and_then(|traffic| traffic.verification_queue.as_deref())
                .map_or(0, VerificationQueue::len),
            queued: traffic.map_or(0, Traffic::queued),
            queued_bytes: traffic.map_or(0, |traffic| traffic.queue_bytes),
            requests: traffic.map_or(0, |traffic| traffic.sent.len()),
            own_in_flight: traffic.map_or(0, |traffic| traffic.own.len()),
        }
    }

    /// Pulls those of these rumors from a peer that this node lacks, and compares once per tick again.
    pub fn fetch<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        holder: P,
        stream: StreamId<P>,
        sequences: RangeInclusive<u64>,
        out: &mut Vec<Output<P, M>>,
    ) {
        let invocation = &mut context.invocation(out);
        for sequence in sequences.take(self.config.wanted) {
            self.note_holder(invocation, &stream.rumor(sequence), holder, Discovery::Compared);
        }
        self.quicken_comparisons(invocation);
        self.send_waiting(invocation);
    }

    /// Drops what is too old to be useful to any peer.
    pub(super) fn expire(&mut self, now: Duration) {
        self.store.expire(self.earliest_starts(now), |id| self.ledger.note_release(id));
        self.ledger.trim_streamless(micros(now), &self.config);
    }

    pub(super) fn traffic_mut(&mut self) -> &mut Traffic<P> {
        self.paths.get_or_insert_default();
        self.traffic.get_or_insert_default()
    }

    pub(super) fn verification_queue(&mut self) -> Option<&mut VerificationQueue<P>> {
        self.traffic.as_deref_mut()?.verification_queue.as_deref_mut()
    }

    pub(super) fn tick_length(&self) -> Duration {
        self.config.tick.max(Duration::from_millis(1))
    }
}
