//! The state machine: one per node and group.

use std::{borrow::Cow, sync::Arc, time::Duration};

use rand::RngExt;

use super::{
    BroadcastError, Context, Input, Load, Manner, Output, Timer, Token, View,
    config::GossipConfig,
    doubts::Doubts,
    history::{
        cursors::Cursors,
        former::FormerProcess,
        seen::SeenSet,
        sponsors::HistoryInquiry,
        stay::Stay,
        store::{BirthLimits, HeldRumor, RumorSource, Store},
    },
    message::{Answer, Content, Disbelief, Id, Request, Rumor, Size, Urgency},
    push::{
        arcs::Handover,
        choice::following,
        traffic::{QueueKind, QueuedRumor, Traffic},
    },
    repair::{
        schedule::ComparisonSchedule,
        wants::{Discovery, MAX_OFFERERS},
    },
    turn::Turn,
};
use crate::{
    life::MOST,
    path::Paths,
    pause::PAUSED,
    peer_id::PeerId,
    time::{Micros, micros},
};

/// How many rumors of one life a node can miss at once. A guess: more than a node starts in weeks, and few enough that no false
/// number comes near the last one that can be sent.
pub(super) const SEQUENCES_AHEAD: u64 = 1 << 32;

/// The gossip of one node in one group.
///
/// See the [module](super) for the exchange. Calls take a [`Context`] and append to `out` what the driver has to do, in
/// order.
#[derive(Clone, Debug)]
pub struct Gossip<P, M> {
    pub(super) me: P,
    pub(super) incarnation: u64,
    pub(super) config: Arc<GossipConfig>,
    /// The sequence of the last rumor that was started here.
    pub(super) sequence: u64,
    /// The number of the last request that was sent.
    pub(super) last_request: u64,
    /// The lower 32 bits of the token of the comparison under way. An older comparison does not go on to its next page.
    pub(super) comparison: u32,
    /// The id after which the next comparison begins, if the last one was interrupted. Otherwise, with many pages and
    /// some loss, no comparison would reach the end.
    pub(super) compare_after: Option<Box<Id<P>>>,
    pub(super) seen: SeenSet<P>,
    pub(super) store: Store<P, M>,
    /// The rumors that wait and the requests under way, or `None` at rest, so that an idle node is small.
    pub(super) traffic: Option<Box<Traffic<P>>>,
    pub(super) stay: Stay<P>,
    /// The question for the history, while it is open.
    pub(super) inquiry: Option<Box<HistoryInquiry<P>>>,
    /// Whether the node has the history of the group, or needs none.
    pub(super) has_history: bool,
    /// What the previous process of this node has stored, if the node was restarted from a disk.
    pub(super) former_process: Option<Box<FormerProcess<P>>>,
    pub(super) schedule: ComparisonSchedule,
    /// The time from which calm rumors of others may be spread again.
    pub(super) calm_due: Micros,
    /// The round trips to the peers. The node can share its record; otherwise the machine creates one when it first has traffic.
    paths: Option<Arc<Paths<P>>>,
    /// Whether the driver has no room for further messages to run.
    pub(super) is_full: bool,
}

/// The rumors that a machine has seen, kept after its end: see [`Gossip::into_memory`].
#[derive(Clone, Debug)]
pub struct Memory<P> {
    seen: SeenSet<P>,
}

impl<P: Copy + Ord> Memory<P> {
    /// Returns whether no rumor has been seen.
    pub fn is_empty(&self) -> bool {
        let (lives, stretches, opaque_ids) = self.seen.size();
        lives == 0 && stretches == 0 && opaque_ids == 0
    }

    /// Returns about how much memory it takes in bytes.
    pub fn bytes(&self) -> usize {
        self.seen.bytes()
    }
}

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Creates the gossip of node `me` in the life `incarnation`, a number that has to be higher after every restart.
    ///
    /// The node is in the group from its beginning, so it runs every rumor that it receives.
    pub fn new(me: P, incarnation: u64, config: Arc<GossipConfig>) -> Self {
        Gossip { stay: Stay::of_founder(), has_history: true, ..Gossip::newcomer(me, incarnation, config) }
    }

    /// Creates the gossip of a node that joins a group which may have existed before. The node has to
    /// [enter](Input::Enter). It runs no rumor that was started before that, unless the rumor or the group asks for
    /// replay.
    pub fn newcomer(me: P, incarnation: u64, config: Arc<GossipConfig>) -> Self {
        Gossip {
            me,
            incarnation,
            config,
            sequence: 0,
            last_request: 0,
            comparison: 0,
            compare_after: None,
            seen: SeenSet::default(),
            store: Store::default(),
            traffic: None,
            stay: Stay::of_newcomer(Micros::ZERO),
            inquiry: None,
            has_history: false,
            former_process: None,
            schedule: ComparisonSchedule::default(),
            calm_due: Micros::MIN,
            paths: None,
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
        if late >= micros(PAUSED) && self.stay.beginning().is_some() {
            self.paths.get_or_insert_default();
            self.note_timer(now, late);
        }
    }

    /// Notes whether the driver has no room for further messages to run. Peers then get [`Answer::Busy`], and keep the rumor for later.
    pub const fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
    }

    /// Returns the life in which this node starts rumors.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Continues in a later life, because peers know a life of this node that is not earlier than its own. Does nothing
    /// if the present life is not earlier.
    ///
    /// Rumors that were started before keep their ids, until a peer rejects one as [`Answer::Stale`] or this node starts the next. They
    /// are then started again.
    pub fn raise(&mut self, now: Duration, incarnation: u64) {
        if incarnation > self.incarnation && incarnation <= MOST {
            self.continue_in(now, incarnation);
        }
    }

    /// Continues in an earlier life, because the present one comes from a clock that was far ahead. Drops the own rumors of the present
    /// life, which no peer believes.
    pub fn lower(&mut self, now: Duration, incarnation: u64) {
        if incarnation < self.incarnation {
            let own: Vec<_> = self.store.between(None, None).filter(|id| self.is_own(id)).cloned().collect();
            for id in &own {
                drop(self.store.remove(id));
            }
            self.continue_in(now, incarnation);
        }
    }

    fn continue_in(&mut self, now: Duration, incarnation: u64) {
        if self.sequence > 0 {
            self.seen.mark_own(self.me, self.incarnation, self.sequence, micros(now), &self.config);
        }
        self.incarnation = incarnation;
        self.sequence = 0;
    }

    /// Continues in a life after `known`, which peers know of this node. `includes_present` means that this node has not used its
    /// present life, so that an earlier process must have had the same life if peers know it.
    pub(super) fn make_room_above(&mut self, turn: &Turn<'_, P, M>, known: u64, includes_present: bool) {
        if (known > self.incarnation || (includes_present && known == self.incarnation))
            && let Some(life) = turn.view.limits().above(known)
        {
            self.raise(turn.now, life);
        }
    }

    /// Handles the number of a rumor of this node that a peer holds or has seen. If this node has not started that rumor, an
    /// earlier process did, or another node has made it up. Other members would ignore the next rumors of this node, which
    /// therefore continues after that number, or in a later life.
    pub(super) fn note_own(&mut self, turn: &Turn<'_, P, M>, life: u64, sequence: u64) {
        if life > self.incarnation {
            let includes_present = false;
            return self.make_room_above(turn, life, includes_present);
        }
        // No member believes a number that is further ahead.
        let believed = sequence.saturating_sub(self.sequence) <= 2 * SEQUENCES_AHEAD;
        if life < self.incarnation || sequence <= self.sequence || !believed {
            return;
        }
        self.sequence = sequence;
        if sequence >= SEQUENCES_AHEAD / 2 {
            // Members that do not know this life yet would soon reject its numbers.
            let includes_present = true;
            self.make_room_above(turn, life, includes_present);
        }
    }

    /// Returns why no node can have started this rumor, if that is so.
    pub(super) fn disbelieves(&self, view: &dyn View<P>, id: &Id<P>) -> Option<Disbelief> {
        let Id::Numbered { origin, incarnation: life, sequence } = *id else { return None };
        // A node that had to contradict others states a later life than they could claim for it.
        let latest = view.life(origin).unwrap_or(0).max(view.limits().claimed);
        if life > latest {
            return Some(Disbelief::Life { life, latest });
        }
        let latest = self.seen.highest(origin, life).saturating_add(SEQUENCES_AHEAD);
        if sequence > latest { Some(Disbelief::Sequence { sequence, latest }) } else { None }
    }

    /// Returns a hash of the rumors that are held. Nodes that hold the same have the same hash.
    pub fn hash(&mut self, now: Duration) -> u64 {
        self.expire(now);
        self.store.hash()
    }

    /// Returns the [`hash`](Self::hash) without dropping the rumors that have become too old.
    pub fn hash_at(&self, now: Duration) -> u64 {
        self.store.hash_without(self.earliest_births(now))
    }

    /// Returns the earliest births of the rumors that are still held, and of the calm ones among them.
    fn earliest_births(&self, now: Duration) -> BirthLimits {
        let earliest = |age| micros(now) - micros(age);
        BirthLimits { all: earliest(self.config.retained_age), calm: earliest(self.config.age_limit(Urgency::Calm)) }
    }

    /// Notes that a peer has stated that it holds the same as this node. While nothing is new, that counts as a
    /// comparison.
    pub fn same(&mut self) {
        self.schedule.stated();
    }

    /// Returns the machine, whose first rumor will have the number `sequence + 1`.
    ///
    /// If a group is put again, its new machine has to start above every sequence that an earlier machine of the same
    /// node, life and group has used, because peers ignore a rumor with a number that they have seen.
    #[must_use]
    pub fn numbering_above(mut self, sequence: u64) -> Self {
        self.sequence = sequence;
        self
    }

    /// Returns the machine with the rumors marked as seen that an earlier machine of this node and group has seen.
    #[must_use]
    pub fn recalling(mut self, memory: Memory<P>) -> Self {
        self.seen = memory.seen;
        self
    }

    /// Returns the machine, which will reject rumors from before `limit`, a time since the node started. It is meant
    /// for a node that may have run them in a group that it has since forgotten.
    #[must_use]
    pub fn refusing_before(mut self, limit: Duration) -> Self {
        self.seen.refuse_before(micros(limit));
        self
    }

    /// Returns the sequence of the last rumor that was started here.
    pub fn last_sequence(&self) -> u64 {
        self.sequence
    }

    /// Ends the machine, and returns what the next machine of the same group needs so that no message is run
    /// twice.
    pub fn into_memory(self) -> Memory<P> {
        Memory { seen: self.seen }
    }

    /// Returns how long after the end of this machine its [`Memory`] is useful: until peers hold none of its rumors.
    pub fn memory_lasts(&self) -> Duration {
        self.config.retained_age + 2 * self.config.transit
    }

    /// Continues with another configuration. Rumors beyond its bounds are dropped at once, the oldest first, except
    /// those that still have to be spread.
    pub fn configure(&mut self, config: Arc<GossipConfig>) {
        self.config = config;
        self.store.trim(&self.config);
    }

    /// Returns how often the record of seen rumors has lacked room since the last call.
    pub fn take_overflows(&mut self) -> u64 {
        self.seen.take_overflows()
    }

    /// Returns how many bytes of memory the rumors take that are held for others.
    pub fn retained_bytes(&self) -> usize {
        self.store.bytes()
    }

    /// Drops the oldest rumors until the others take at most `bytes` bytes, except those that still have to be spread. Peers that
    /// lack a dropped rumor can obtain it elsewhere.
    pub fn release(&mut self, bytes: usize) {
        self.store.trim_to(0..=usize::MAX, bytes);
    }

    /// Starts a rumor with a message of this size.
    ///
    /// The origin counts as having seen the rumor, and is not told to run it, because only the caller knows whether
    /// the sender is a member of the group. [`Output::Settled`] follows once all first peers have answered or failed,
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
        self.begin_broadcast(&mut context.turn(out), manner, message, size.into())
    }

    fn begin_broadcast(
        &mut self,
        turn: &mut Turn<'_, P, M>,
        manner: Manner,
        message: M,
        size: Size,
    ) -> Result<Id<P>, BroadcastError> {
        let own = self.traffic.as_ref().map_or(0, |traffic| traffic.own.len());
        if own >= self.config.own_in_flight.max(1) || !self.has_room(size) {
            return Err(BroadcastError::Busy { in_flight: own });
        }
        self.reissue_earlier(turn);
        self.sequence += 1;
        let origin = self.me;
        let incarnation = self.incarnation;
        let sequence = self.sequence;
        let id = Id::Numbered { origin, incarnation, sequence };
        let born = micros(turn.now);
        self.traffic_mut().own.insert((incarnation, sequence), 0);
        let Manner { urgency, replay } = manner;
        let rumor = Rumor { id: id.clone(), hop: 0, age: Duration::ZERO, urgency, replay, former: None, size, message };
        self.hold(&id, HeldRumor { waiting: true, ..HeldRumor::new(rumor, born, RumorSource::Own) });
        self.enqueue(QueueKind::Main, QueuedRumor { id: id.clone(), size, from: None, arc: None });
        if !urgency.is_calm() && self.ring(turn).is_none() {
            self.quicken_comparisons(turn);
        }
        self.send_waiting(turn);
        Ok(id)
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
        let (answer, _) = self.answer(&mut context.turn(out), from, request, None);
        answer
    }

    /// Returns the answer to a request, and whether this node has taken its arc.
    pub(super) fn answer(
        &mut self,
        turn: &mut Turn<'_, P, M>,
        from: Option<P>,
        request: Request<P, M>,
        arc: Option<Handover>,
    ) -> (Answer<P, M>, bool) {
        self.report_overdue_tick(turn.now);
        let awaits_sponsor = self.awaits_sponsor(turn);
        self.note_addressed(turn, from, &request);
        if from.is_some_and(|from| from != self.me) {
            // The sender may be the first known member of the group. A newcomer has nothing to tell a node that has entered.
            let is_from_newcomer = matches!(request, Request::Enter { .. }) && self.has_entered();
            let sponsor = if is_from_newcomer { None } else { from };
            self.begin_inquiry(turn, sponsor);
        }
        // An arc belongs to the rumor of a push, or to the first rumor of an offer.
        let handover = match (&request, arc) {
            (Request::Push(rumor), Some(arc)) => Some((rumor.id.clone(), arc)),
            (Request::Offer(ids), Some(arc)) => ids.first().map(|id| (id.clone(), arc)),
            _ => None,
        };
        let is_covered = handover.as_ref().is_some_and(|(_, arc)| self.covers(turn, arc));
        let answer = match request {
            // If this node is owed the rumor, a comparison brings it once the node has entered the group.
            Request::Push(rumor) if awaits_sponsor && rumor.is_ordered() && !self.has_seen(&rumor.id) => {
                self.quicken_comparisons(turn);
                Answer::Busy
            }
            Request::Push(rumor) => self.accept(turn, from, rumor, is_covered),
            Request::Offer(ids) => self.offered(turn, from, &ids),
            Request::Pull(ids) => self.supply(turn, from, &ids),
            Request::Compare { hash, .. } if hash == self.hash(turn.now) => Answer::Same,
            Request::Compare { after, .. } => {
                if let Some(host) = from
                    && self.stay.is_guest()
                {
                    self.differs(turn, host);
                }
                Answer::Differs(self.store.page(after, self.config.page, self.arriving_since(turn.now)))
            }
            Request::Enter { after } => Answer::Seen(self.history(turn, from, after.as_ref())),
        };
        let is_accepted = matches!(answer, Answer::Fresh | Answer::Had | Answer::Noted);
        let has_taken_arc = match handover {
            Some((id, arc)) if is_accepted => self.take_arc(turn, &id, arc),
            _ => false,
        };
        self.send_waiting(turn);
        (answer, has_taken_arc)
    }

    /// Takes any other input.
    pub fn handle<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        input: Input<P, M>,
        out: &mut Vec<Output<P, M>>,
    ) {
        self.handle_input(&mut context.turn(out), input);
    }

    fn handle_input(&mut self, turn: &mut Turn<'_, P, M>, input: Input<P, M>) {
        if !matches!(input, Input::Start) {
            self.report_overdue_tick(turn.now);
        }
        match input {
            Input::Start => {
                // A random time within the first tick, so that nodes that start together do not tick together.
                let after = self.tick_length().mul_f64(turn.chance.random_range(0.0..1.0));
                self.set_tick(turn, after);
                self.look_at_traffic(turn);
            }
            Input::Enter { through } => self.enter(turn, through),
            Input::Timer(Timer::Tick) => self.tick(turn),
            Input::Timer(Timer::Entry) => self.entry_timer(turn),
            Input::Timer(Timer::Calm) => self.look_at_traffic(turn),
            Input::Differs { peer } => self.differs(turn, peer),
            Input::Answer { token, from, mut answer } => {
                if let Some(sent) = self.finish_request(token, turn.now, turn.out) {
                    self.answered(turn, token, sent, answer);
                } else if self.is_current_comparison(token) {
                    self.compared(turn, from, answer);
                } else if !self.entry_answer(turn, token, Some(&mut answer)) {
                    self.compared_late(turn, from, answer);
                }
            }
            Input::Failure { token } => {
                if let Some(sent) = self.finish_request(token, turn.now, turn.out) {
                    self.failed(turn, token, sent);
                } else if self.is_current_comparison(token) {
                    self.comparison_failed(turn);
                } else {
                    self.entry_answer(turn, token, None);
                }
            }
        }
        self.send_waiting(turn);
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
        let (lives, stretches, opaque_ids) = self.seen.size();
        let (earlier_lives, earlier_opaque) = self.stay.cursors().map(Cursors::size).unwrap_or_default();
        let traffic = self.traffic.as_deref();
        Load {
            retained: self.store.len(),
            retained_bytes: self.store.bytes(),
            lives,
            stretches,
            opaque_ids,
            earlier_lives,
            earlier_opaque,
            wanted: traffic.map_or(0, |traffic| traffic.wants.len()),
            doubted: traffic.and_then(|traffic| traffic.doubts.as_deref()).map_or(0, Doubts::len),
            queued: traffic.map_or(0, Traffic::queued),
            queued_bytes: traffic.map_or(0, |traffic| traffic.queue_bytes),
            requests: traffic.map_or(0, |traffic| traffic.sent.len()),
            own_in_flight: traffic.map_or(0, |traffic| traffic.own.len()),
        }
    }

    /// Returns whether this rumor has been run here, was started here, or is superseded.
    pub fn has_seen(&self, id: &Id<P>) -> bool {
        self.is_own(id) || self.started_formerly(id) || self.seen.contains(id, &self.config)
    }

    /// Asks the origin of a rumor for it, and compares once per tick again. Returns whether this node lacks the rumor.
    pub fn seek<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        id: &Id<P>,
        out: &mut Vec<Output<P, M>>,
    ) -> bool {
        let turn = &mut context.turn(out);
        let lacks = id.origin().is_some_and(|origin| self.note_holder(turn, id, origin, Discovery::Compared));
        if lacks {
            self.quicken_comparisons(turn);
            self.send_waiting(turn);
        }
        lacks
    }

    /// Asks the next members on the ring for a rumor that its origin cannot supply, one after the other. Comparisons draw their peers, and
    /// can miss its only holder even in a small group.
    pub fn seek_among_members<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        id: &Id<P>,
        out: &mut Vec<Output<P, M>>,
    ) {
        if !self.looks_for_rumors() {
            return;
        }
        let turn = &mut context.turn(out);
        let mut members = following(turn.view, self.me, MAX_OFFERERS, id.origin());
        members.retain(|member| !turn.view.is_reference(*member));
        self.note_holders(turn, id, &members, Discovery::Compared);
        self.send_waiting(turn);
    }

    pub(super) fn is_own(&self, id: &Id<P>) -> bool {
        matches!(id, Id::Numbered { origin, incarnation, .. }
            if *origin == self.me && *incarnation == self.incarnation)
    }

    /// Drops what is too old to be useful to any peer.
    pub(super) fn expire(&mut self, now: Duration) {
        self.store.expire(self.earliest_births(now));
        let now = micros(now);
        self.seen.expire(now, &self.config);
        if let Some(former) = &mut self.former_process {
            former.performed.take_if(|performed| performed.is_over(now));
        }
    }

    pub(super) fn traffic_mut(&mut self) -> &mut Traffic<P> {
        self.paths.get_or_insert_default();
        self.traffic.get_or_insert_default()
    }

    pub(super) fn doubts(&mut self) -> Option<&mut Doubts<P>> {
        self.traffic.as_deref_mut()?.doubts.as_deref_mut()
    }

    pub(super) fn tick_length(&self) -> Duration {
        self.config.tick.max(Duration::from_millis(1))
    }
}
