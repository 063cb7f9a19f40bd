//! The state machine: one per node and group.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    time::Duration,
};

use super::{
    interface::{Context, Host, Input, Output, Question, Reply},
    milestones::{MAX_MILESTONES, Milestone},
    positions::{ALL_POSITIONS, MAX_POSITIONS, Position, PositionRecord, Positions, digest_of},
    sending::OriginState,
    survey::{self, Survey},
};
use crate::{
    bounds::{Bounded, Bounds},
    peer_id::PeerId,
    rumor::{Arrival, Content, Gossip, GossipConfig, Id, Order, Place, Progress, Request, Step},
    time::micros,
};

/// How soon a node looks again for room in its inbox, and whether members have to be asked.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What waits in one group. `T` is what runs a rumor, and `W` an own rumor that has not started.
#[derive(Debug)]
pub struct Flow<P, T, W> {
    pub(super) order: Order<P, T>,
    /// The origin of the last step in the order, from which the next poll goes on.
    pub(super) cursor: Bound<P>,
    /// Whether an origin before the cursor waits for room in the node.
    pub(super) lacks_room: bool,
    pub(super) to_seek: Vec<Id<P>>,
    /// The missing rumors that only other members than their origin can supply.
    pub(super) to_seek_among_members: Vec<Id<P>>,
    /// The origins whose missing rumor has been sought, and has not been requested since.
    pub(super) sought: BTreeSet<P>,
    pub(super) last_sought: Duration,
    pub(super) positions: Positions<P>,
    /// Both are `None` until they are needed, so that an idle node is small.
    sending: Option<Box<OriginState<P, W>>>,
    pub(super) survey: Option<Box<Survey<P>>>,
    /// The peers that have asked this node as their witness since `surveyed`, and when. Their next surveys are far off.
    pub(super) askers: BTreeMap<P, Duration>,
    pub(super) last_survey: Duration,
    /// The time of the survey before the last one. Members have had their chance to copy the positions from before it.
    pub(super) surveyed: Duration,
    timer: Option<Duration>,
    max_milestones: usize,
}

impl<P, T, W> Default for Flow<P, T, W> {
    fn default() -> Self {
        Flow::within(Bounds::default())
    }
}

impl<P, T, W> Flow<P, T, W> {
    /// Creates a flow whose records have these bounds.
    pub fn within(bounds: Bounds) -> Self {
        Flow {
            order: Order::default(),
            cursor: Bound::Unbounded,
            lacks_room: false,
            to_seek: Vec::new(),
            to_seek_among_members: Vec::new(),
            sought: BTreeSet::new(),
            last_sought: Duration::ZERO,
            positions: Positions::new(bounds.or(Bounded::Positions, MAX_POSITIONS)),
            sending: None,
            survey: None,
            askers: BTreeMap::new(),
            last_survey: Duration::ZERO,
            surveyed: Duration::ZERO,
            timer: None,
            max_milestones: bounds.or(Bounded::Milestones, MAX_MILESTONES),
        }
    }
}

impl<P: PeerId, T, W> Flow<P, T, W> {
    /// Takes an input, and returns what follows from it before all else.
    pub fn handle<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
        input: Input<P, T, W>,
    ) -> Option<Output<P, T, W>> {
        let now = context.now;
        match input {
            Input::Arrived { id, place, replayed, messages, bytes, is_news, rumor } => {
                if let Some(sending) = &mut self.sending {
                    sending.window.received(bytes);
                }
                let has_place =
                    |place: &Place| matches!(id, Id::Numbered { incarnation, .. } if place.life <= incarnation);
                if let Some(place) = place.filter(has_place) {
                    let arrival = Arrival { place, messages, bytes, rumor: Some(rumor) };
                    return self.arrived(context, &id, arrival, replayed).map(Output::Perform);
                }
                if let Some(origin) = id.origin()
                    && !is_news
                {
                    self.order.passed(origin);
                }
                return Some(Output::Perform(rumor));
            }
            Input::Submitted { rumor, due } => return self.sending().submit(rumor, due).err().map(Output::Refuse),
            Input::Started { id, place, messages, bytes, replay, is_write } => {
                let Id::Numbered { origin, incarnation, sequence } = id else { return None };
                let place =
                    if place.life == incarnation { place } else { Place { life: incarnation, ..Place::default() } };
                self.sending().is_taken = false;
                if replay {
                    self.sending().last_replayed = Some(id);
                }
                self.sending().window.started(now, (place, sequence), messages, bytes);
                let next = place.after(sequence, messages);
                if is_write {
                    self.sending().writes.note([place, next]);
                }
                let most = self.max_milestones;
                self.sending().milestones.note(now, next, most);
                self.positions.advance(PositionRecord::new(origin, next, micros(now)));
            }
            Input::Taken { sequence } => {
                let last = self.last_milestone()?;
                self.sending().is_taken |= sequence >= last.place.previous;
            }
            Input::Recalled(position) => self.positions.advance(PositionRecord::stated(position, now)),
            Input::Denied { id, is_refusal } => return self.denied(context, &id, is_refusal),
            Input::Answered { from, question: Question::Progress { mark, .. }, reply, .. } => {
                let progress = match reply {
                    Reply::Behind(number) => Progress::Behind(number),
                    Reply::Silent => Progress::Silent,
                    Reply::Reached | Reply::Unable | Reply::Positions { .. } | Reply::History { .. } => {
                        Progress::Reached
                    }
                };
                self.sending().has_changed = true;
                let is_left_behind =
                    self.sending().window.answered(now, (from, mark), progress, context.host.stall_time());
                return is_left_behind.then_some(Output::LeftBehind(from));
            }
            Input::Answered { from, question: Question::Positions { .. }, asked, reply } => {
                self.witness_answered(context, from, asked, reply);
            }
            Input::Answered { from, question: Question::OwnPosition, asked, reply } => {
                self.origin_answered(context, from, asked, reply);
            }
            Input::Answered { from, question: Question::EarlierPositions { .. }, reply, .. } => {
                self.order.note_end_of_dating(from, reply != Reply::Silent);
                match reply {
                    Reply::Positions { positions, .. } => self.count_from_entry(context, from, positions),
                    Reply::History { positions, writes, .. } => {
                        self.count_from_entry(context, from, positions);
                        self.order.note_writes(from, writes);
                    }
                    Reply::Reached | Reply::Behind(_) | Reply::Unable | Reply::Silent => {}
                }
            }
            Input::PeerEntered(_) if self.current_positions(context).next().is_none() => {}
            Input::PeerEntered(peer) => self.survey().request_mutual_question(peer),
            Input::Returned => self.survey().note_return(now),
            Input::Timer => {
                self.timer = None;
                self.seek_missing(context);
                self.sending.as_mut()?.has_changed = true;
            }
        }
        None
    }

    /// Answers the question of a peer.
    pub fn respond<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
        from: P,
        question: Question,
    ) -> Reply<P> {
        let life = context.gossip.incarnation;
        let can_have_earlier = context.gossip.stay.beginning().is_some();
        if matches!(question, Question::Positions { is_mutual: true, .. })
            && can_have_earlier
            && self.askers.len() < survey::MAX_WAITING
        {
            self.askers.insert(from, context.now);
        }
        let records = match question {
            Question::Progress { mark, age } => {
                return self.progress(context, Position { origin: from, place: mark, age });
            }
            Question::OwnPosition => {
                self.positions.get((context.gossip.me, life)).map_or(&[][..], std::slice::from_ref)
            }
            Question::EarlierPositions { age } => {
                let Some(sending) = &self.sending else { return Reply::Unable };
                let positions = sending.milestones.older_than(context.now, age, context.gossip.me);
                return Reply::History { life, positions, writes: sending.writes.clone() };
            }
            Question::Positions { digest, .. } if digest == digest_of(self.current_positions(context)) => &[],
            Question::Positions { digest, is_mutual } => {
                if is_mutual {
                    self.survey().request_question(from);
                }
                if digest != ALL_POSITIONS {
                    let positions = self.current_positions(context).map(|record| record.position(context.now));
                    return Reply::Positions { life, positions: positions.collect() };
                }
                self.positions.records()
            }
        };
        Reply::Positions { life, positions: records.iter().map(|record| record.position(context.now)).collect() }
    }

    /// Returns the next thing to do now.
    pub fn poll<M: Content>(&mut self, context: &mut Context<'_, P, M, impl Host<P, T, W>>) -> Option<Output<P, T, W>> {
        let sought = self.to_seek.pop().map(Output::Seek);
        sought
            .or_else(|| self.to_seek_among_members.pop().map(Output::SeekAmongMembers))
            .or_else(|| self.poll_survey(context))
            .or_else(|| self.poll_order(context))
            .or_else(|| self.sending.as_mut()?.poll(context))
            .or_else(|| self.poll_timer(context))
    }

    /// Returns the missing rumor that a request of the spreading asks its origin for. Of the requests within one tick, only the first counts.
    pub fn note_request<M>(&mut self, to: P, request: &Request<P, M>) -> Option<Id<P>> {
        let Request::Pull(ids) = request else { return None };
        let (id, _) = self.order.missing(to)?;
        (ids.contains(&id) && self.sought.remove(&to)).then_some(id)
    }

    /// Returns the place of an own rumor that starts now, and the time since the one before it.
    pub fn next_place(&self, now: Duration, life: u64, config: &GossipConfig) -> (Place, Duration) {
        let first = Place { life, ..Place::default() };
        let Some(last) = self.last_milestone() else { return (first, now) };
        // the first rumor of a later life follows the last one of the earlier life
        let follows = last.place.life == life || self.mark(now, config).is_some_and(|mark| mark.life < life);
        (if follows { last.place } else { first }, now.saturating_sub(last.started))
    }

    /// Returns where the last own rumor has left this node's stream.
    pub fn last_milestone(&self) -> Option<Milestone> {
        self.sending.as_ref()?.milestones.last()
    }

    /// Continues the stream of a dropped view of this group, so that a member that has stayed learns what it lacks.
    pub fn continue_stream<M>(&mut self, last: Milestone, gossip: &Gossip<P, M>) {
        // with replay, newcomers would wait for the rumors of a deleted group, and report them
        if !gossip.config.replay {
            let most = self.max_milestones;
            self.sending().milestones.note(last.started, last.place, most);
            self.positions.advance(PositionRecord::new(gossip.me, last.place, micros(last.started)));
        }
    }

    /// Returns the sequence of the last own rumor with replay in this life, or 0 if no newcomer can get it any more.
    pub fn last_replayed<M: Content>(&self, now: Duration, gossip: &Gossip<P, M>) -> u64 {
        // a rumor is held for a while after members have begun to refuse it
        let oldest = micros(now) - micros(gossip.config.retained_age);
        let is_retained = |id| gossip.store.get(id).is_some_and(|held| held.born >= oldest);
        match self.sending.as_ref().and_then(|sending| sending.last_replayed.as_ref()) {
            Some(id @ Id::Numbered { sequence, .. }) if gossip.is_own(id) && is_retained(id) => *sequence,
            _ => 0,
        }
    }

    /// Returns the place after the last own rumor, while members can still get that rumor.
    pub fn mark(&self, now: Duration, config: &GossipConfig) -> Option<Place> {
        self.sending.as_ref()?.window.mark(now, config)
    }

    /// Returns whether a peer has [taken](Input::Taken) the last own rumor.
    pub fn is_taken(&self) -> bool {
        self.sending.as_ref().is_some_and(|sending| sending.is_taken)
    }

    /// Returns a member for which own rumors wait, and since when it has been asked.
    pub fn awaited(&self) -> Option<(P, Duration)> {
        self.sending.as_ref().filter(|sending| sending.has_waiting())?.window.awaited()
    }

    /// Returns the rumors of other origins that wait.
    pub fn order(&self) -> &Order<P, T> {
        &self.order
    }

    /// Takes the overtakers of a deleted group with the same name, so that no earlier rumor is replayed after them.
    pub fn recall_overtakers(&mut self, overtakers: &[Id<P>], config: &GossipConfig) {
        for id in overtakers {
            self.order.recall_overtaker(id, config);
        }
    }

    /// Returns the next step for the rumors that wait, and their origin, because the group ends.
    pub fn next_step_after_stay<M: Content>(&mut self, now: Duration, gossip: &Gossip<P, M>) -> Option<(P, Step<T>)> {
        self.order.step_after_stay(now, gossip)
    }

    /// Returns how many positions were forgotten for lack of room since the last call.
    pub fn take_overflows(&mut self) -> u64 {
        self.positions.take_overflows()
    }

    fn sending(&mut self) -> &mut OriginState<P, W> {
        self.sending.get_or_insert_default()
    }

    pub(super) fn survey(&mut self) -> &mut Survey<P> {
        self.survey.get_or_insert_default()
    }

    fn poll_timer<M: Content, H>(&mut self, context: &Context<'_, P, M, H>) -> Option<Output<P, T, W>> {
        let now = context.now;
        let is_pacing =
            self.sending.as_ref().is_some_and(|sending| sending.window.is_asking() || sending.has_waiting());
        let after = if std::mem::take(&mut self.lacks_room) || is_pacing {
            POLL_INTERVAL
        } else if self.order.waiting() > 0 {
            context.gossip.config.tick
        } else if self.survey.as_ref().is_some_and(|survey| survey.needs_timer()) && context.gossip.has_entered() {
            survey::PAUSE
        } else {
            self.sending.as_ref()?.window.next_recheck()?.saturating_sub(now).max(POLL_INTERVAL)
        };
        if self.timer.is_some_and(|due| due <= now + after) {
            return None;
        }
        self.timer = Some(now + after);
        Some(Output::Timer(after))
    }
}
