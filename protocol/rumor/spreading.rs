//! Sending pulls, pushes and offers.

use std::{sync::Arc, time::Duration};

use super::{
    Output, Token,
    choice::{choose, choose_around, push_depth},
    gossip::Gossip,
    message::{Content, Id, Request, Rumor, Size},
    micros,
    seen::Birth,
    store::{Held, Source},
    traffic::{QueuedRumor, Sending, Sent, Traffic},
    turn::Turn,
};
use crate::{pause, peer_id::PeerId};

/// How many times a push or an offer that failed is replaced by an offer to another peer.
///
/// Simulated at n = 10,000 and 30% loss, convergence at the median in latencies: 240 with 0, 62 with 1, 64 with 2, for
/// 15.0, 21.6 and 25.0 requests a node. Without loss it costs nothing.
pub(super) const REPLACEMENTS: u8 = 1;

/// The time between two offers of a stream, in multiples of the time that peers took to answer the first. Measured with 100 processes on
/// two cores: 4 gives less than half the rate, and 32 no more.
const STREAM_PERIOD: u32 = 16;

/// How many small rumors a relay passes on as notices until it asks for answers, if they come within a quarter of a tick of each other. A
/// larger one counts as several. A guess: few answers, and a burst is noticed early.
const NOTICES: u8 = 8;

/// The number of neighbours on the ring of all members.
pub(super) const AROUND: usize = 2;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Starts as many of the waiting requests as the bounds allow. Pulls come first, because other nodes wait for what
    /// they bring.
    pub(super) fn work(&mut self, turn: &mut Turn<'_, P, M>) {
        let now = micros(turn.now);
        loop {
            let limit = self.config.requests.max(1);
            let room = self.has_room(Size::default());
            let Some(traffic) = self.traffic.as_deref_mut() else {
                return;
            };
            if traffic.sent.len() >= limit {
                return;
            }
            if room
                && !traffic.wants.is_empty()
                && traffic.pulls() < self.config.pulls.max(1)
                && let Some((to, ids)) = traffic.wants.next(self.number + 1, self.config.batch)
            {
                self.send(to, Sending::Pull(ids.into()), turn.out);
                continue;
            }
            if let Some(waiting) = traffic.next_to_spread(self.me, now) {
                self.spread(turn, waiting);
                // rumors are held beyond the bounds only while they wait
                self.store.trim(&self.config);
            } else if !room || !self.ask_origin(turn) {
                break;
            }
        }
        if let Some(traffic) =
            self.traffic.as_deref_mut().filter(|traffic| !traffic.queue.is_empty() && now < traffic.stream.start)
        {
            traffic.wake_at(now, traffic.stream.start, turn.out);
        }
        self.spread_calm(turn);
        self.spread_young(turn);
        if self.traffic.as_deref().is_some_and(Traffic::is_empty) && !self.is_streaming(turn.now) {
            self.traffic = None;
        }
    }

    /// Spreads the waiting calm rumors of others, unless calm rumors were spread recently.
    fn spread_calm(&mut self, turn: &mut Turn<'_, P, M>) {
        let now = micros(turn.now);
        while let Some(traffic) = self.traffic.as_deref_mut()
            && !traffic.calm.is_empty()
            && traffic.sent.len() < self.config.requests.max(1)
        {
            if now < self.calm_due {
                traffic.wake_at(now, self.calm_due, turn.out);
                return;
            }
            let first = self.number + 1;
            self.spread_all_calm(turn);
            self.store.trim(&self.config);
            let requests = first..=self.number;
            if let Some(traffic) = self.traffic.as_deref_mut().filter(|_| !requests.is_empty()) {
                traffic.calm_turn = Some((requests, turn.now));
                self.calm_due = micros(turn.now + self.config.calm_interval * pause::LONGEST);
            }
        }
    }

    /// Spreads the waiting calm rumors of others together. A single one is spread like any other rumor; several are
    /// offered, so that each of a few peers gets one request for all of them.
    fn spread_all_calm(&mut self, turn: &mut Turn<'_, P, M>) {
        let Some(traffic) = self.traffic.as_deref_mut() else { return };
        if traffic.calm.len() == 1
            && let Some(waiting) = traffic.next_calm()
        {
            return self.spread(turn, waiting);
        }
        let mut ids = Vec::new();
        while ids.len() < self.config.batch.max(1)
            && let Some(QueuedRumor { id, .. }) = traffic.next_calm()
        {
            // a rumor that is no longer held was too old
            if let Some(held) = self.store.get_mut(&id) {
                held.waiting = false;
                ids.push(id);
            }
        }
        if !ids.is_empty() {
            let (ids, count) = (ids.into(), self.calm_count(turn.fanout));
            for peer in choose_around(turn.view, self.me, neighbours_among(count), count, None, turn.chance) {
                // comparison replaces an offer that fails
                self.offer(turn, peer, &ids, 0);
            }
        }
    }

    /// Notes the end of a request. The first one to end among those that sent calm rumors shows how long requests take
    /// at present, which decides when calm rumors are next spread.
    pub(super) fn calm_answered(&mut self, now: Duration, number: u64) {
        let Some(traffic) = self.traffic.as_deref_mut() else { return };
        let Some((_, began)) = traffic.calm_turn.take_if(|(requests, _)| requests.contains(&number)) else { return };
        self.calm_due = self.calm_due.min(micros(pause::due(began, now, self.config.calm_interval)));
    }

    /// Begins the pause of a stream once its last offers have been answered.
    pub(super) fn stream_answered(&mut self, now: Duration) {
        let Some(traffic) =
            self.traffic.as_deref_mut().filter(|traffic| traffic.streaming.is_some() && !traffic.is_offering())
        else {
            return;
        };
        if let Some(began) = traffic.streaming.take() {
            let period = now.saturating_sub(began).saturating_mul(STREAM_PERIOD).min(self.config.tick);
            traffic.stream = micros(began + period)..micros(now + 2 * period);
        }
    }

    /// Returns whether large rumors come faster than this node offers them, or did so a moment ago.
    pub(super) fn is_streaming(&self, now: Duration) -> bool {
        self.traffic.as_deref().is_some_and(|traffic| traffic.streaming.is_some() || micros(now) < traffic.stream.end)
    }

    /// Returns the number of peers for a calm rumor.
    fn calm_count(&self, fanout: usize) -> usize {
        fanout.min(self.config.calm_fanout).max(1)
    }

    /// Notes that the timer for the rumors that wait has expired or was lost.
    pub(super) fn forget_calm_timer(&mut self) {
        if let Some(traffic) = self.traffic.as_deref_mut() {
            traffic.timer = None;
        }
    }

    /// Returns whether rumors wait or are being passed on. Calm ones do not count, because they are few at any load.
    fn is_busy(&self) -> bool {
        let is_calm = |id: &Id<P>| self.store.get(id).is_some_and(|held| held.urgency.is_calm());
        let is_urgent = |(_, sent): &(u64, Sent<P>)| match &sent.what {
            Sending::Push { id, .. } => !is_calm(id),
            Sending::Offer { ids, .. } | Sending::Pull(ids) | Sending::Verify(ids) => !ids.first().is_some_and(is_calm),
        };
        self.traffic.as_deref().is_some_and(|traffic| !traffic.queue.is_empty() || traffic.sent.iter().any(is_urgent))
    }

    pub(super) fn spread(&mut self, turn: &mut Turn<'_, P, M>, QueuedRumor { id, size, from }: QueuedRumor<P>) {
        let members = turn.view.len();
        let depth = push_depth(members, turn.fanout);
        // Pushes and many offers buy latency. A relay that is still busy with other rumors needs the throughput more.
        let is_busy = self.is_busy() || self.is_streaming(turn.now);
        let Some(held) = self.store.get_mut(&id) else {
            // It became too old while it waited, or was reissued.
            if id.origin() == Some(self.me) {
                self.traffic_mut().settle(&id, turn.out);
            }
            return;
        };
        held.waiting = false;
        let may_push = held.source == Source::Own || held.urgency.is_calm() || !is_busy;
        let eager = may_push && size.wire <= self.config.eager_bytes;
        let young = may_push && held.hop < depth;
        // A young rumor goes to as many peers as the group's fan-out. For an older one that would be wasteful, as most
        // peers have it.
        let (own, calm) = (held.source == Source::Own, held.urgency.is_calm());
        let count = if calm {
            self.calm_count(turn.fanout)
        } else if young {
            turn.fanout.max(1)
        } else {
            AROUND + if eager || !may_push { self.config.pushes } else { self.config.offers }
        };
        let (around, first) = (if own { 0 } else { neighbours_among(count) }, self.number + 1);
        if !calm && self.join_rounds(&id, size, turn.fanout) && !own {
            return;
        }
        // calm rumors and streams are paced by their answers
        let is_notice = !own && !calm && self.goes_unanswered(turn.now, size, is_busy);
        if !young && !eager {
            let (ids, from) = if calm { (Arc::from([id]), from) } else { self.gather(id, from) };
            for peer in choose_around(turn.view, self.me, around, count, from, turn.chance) {
                self.offer(turn, peer, &ids, REPLACEMENTS);
            }
            if is_notice {
                self.mark_notices(turn, first);
            }
            if !calm {
                let (offering, is_stream) = (first..self.number + 1, is_busy && size.wire > self.config.eager_bytes);
                let (is_sent, traffic) = (!offering.is_empty(), self.traffic_mut());
                (traffic.offering, traffic.streaming) = (offering, is_stream.then_some(turn.now).filter(|_| is_sent));
            }
            return;
        }
        let mut peers = choose_around(turn.view, self.me, around, count, from, turn.chance);
        if peers.iter().any(|peer| turn.view.is_silent(*peer)) {
            peers = self.pass_over_silent(turn, &id, peers, own);
        }
        if own && let Id::Numbered { incarnation, sequence, .. } = &id {
            // One more than there are pushes, settled below, so that a rumor without peers settles, too.
            self.traffic_mut().own.insert((*incarnation, *sequence), peers.len() + 1);
        }
        for peer in peers {
            self.push(turn, peer, &id, own);
        }
        if own {
            self.traffic_mut().settle(&id, turn.out);
        } else if is_notice {
            self.mark_notices(turn, first);
        }
    }

    /// Counts a rumor that this node passes on, and returns whether it needs no answers.
    fn goes_unanswered(&mut self, now: Duration, size: Size, is_busy: bool) -> bool {
        let now = now.as_millis() as u32;
        let pause = Duration::from_millis(now.wrapping_sub(std::mem::replace(&mut self.last_relay, now)).into());
        let count = if pause < self.config.tick / 4 { self.unanswered } else { 0 };
        let is_notice = !is_busy && count < NOTICES;
        let weight = u8::try_from(size.wire / self.config.eager_bytes.max(1)).unwrap_or(u8::MAX).saturating_add(1);
        self.unanswered = if is_notice { count.saturating_add(weight) } else { 0 };
        is_notice
    }

    /// Makes notices of the requests from this number on. Only an answer shows that a silent peer is back.
    pub(super) fn mark_notices(&mut self, turn: &Turn<'_, P, M>, first: u64) {
        for (_, sent) in self.traffic_mut().sent.iter_mut().rev().take_while(|(number, _)| *number >= first) {
            sent.is_notice = !turn.view.is_silent(sent.to) && !turn.view.is_reference(sent.to);
        }
    }

    /// Offers a rumor to the silent ones among its peers, and returns those to push it to. An origin draws others in their place, and keeps
    /// the silent ones if it finds nobody else.
    fn pass_over_silent(&mut self, turn: &mut Turn<'_, P, M>, id: &Id<P>, drawn: Vec<P>, own: bool) -> Vec<P> {
        let (silent, mut peers): (Vec<P>, Vec<P>) = drawn.iter().partition(|peer| turn.view.is_silent(**peer));
        if own {
            let further = choose(turn.view, self.me, 4 * drawn.len(), None, turn.chance).into_iter();
            let further = further.filter(|peer| !drawn.contains(peer) && !turn.view.is_silent(*peer));
            peers.extend(further.take(silent.len()));
            if peers.is_empty() {
                return drawn;
            }
        }
        let ids = Arc::from([id.clone()]);
        silent.into_iter().for_each(|peer| self.offer(turn, peer, &ids, 0));
        peers
    }

    /// Takes the next rumors of other origins from the queue: they go to the same peers in the same requests.
    pub(super) fn gather(&mut self, id: Id<P>, from: Option<P>) -> (Arc<[Id<P>]>, Option<P>) {
        let Gossip { traffic, store, config, .. } = self;
        let mut ids = vec![id];
        while let Some(traffic) = traffic.as_deref_mut()
            && ids.len() < config.batch.max(1)
            && let Some(next) = traffic.queue.front()
            && let Some(held) = store.get_mut(&next.id)
            && held.source != Source::Own
            && !held.urgency.is_calm()
            && let Some(next) = traffic.next_waiting()
        {
            held.waiting = false;
            ids.push(next.id);
        }
        let from = from.filter(|_| ids.len() == 1);
        (ids.into(), from)
    }

    pub(super) fn push(&mut self, turn: &mut Turn<'_, P, M>, to: P, id: &Id<P>, first: bool) {
        let Some(held) = self.store.get_mut(id) else {
            return;
        };
        if turn.view.is_reference(to) {
            if held.pushed_to.contains(&to) {
                return;
            }
            held.pushed_to.push(to);
        }
        let rumor = rumor(id, held, micros(turn.now));
        let token = self.sending(to, Sending::Push { id: Box::new(id.clone()), first });
        turn.out.push(Output::Send { token, to, request: Request::Push(rumor) });
    }

    /// Offers rumors, or pushes them to a reference node.
    pub(super) fn offer(&mut self, turn: &mut Turn<'_, P, M>, to: P, ids: &Arc<[Id<P>]>, replacements: u8) {
        if turn.view.is_reference(to) {
            for id in ids.iter() {
                self.push(turn, to, id, false);
            }
        } else if !turn.view.is_silent(to) || !self.traffic_mut().is_offering_to(to) {
            self.send(to, Sending::Offer { ids: ids.clone(), replacements }, turn.out);
        }
    }

    pub(super) fn send(&mut self, to: P, what: Sending<P>, out: &mut Vec<Output<P, M>>) {
        let request = match &what {
            Sending::Offer { ids, .. } => Request::Offer(ids.clone()),
            Sending::Pull(ids) | Sending::Verify(ids) => Request::Pull(ids.clone()),
            Sending::Push { .. } => return,
        };
        let token = self.sending(to, what);
        out.push(Output::Send { token, to, request });
    }

    pub(super) fn sending(&mut self, to: P, what: Sending<P>) -> Token {
        self.number += 1;
        let number = self.number;
        self.traffic_mut().sent.push((number, Sent { to, what, is_notice: false }));
        Token { number }
    }
}

/// Returns how many of `count` peers are neighbours. At least one peer is random.
fn neighbours_among(count: usize) -> usize {
    AROUND.min(count.saturating_sub(1))
}

/// Returns a rumor that is held, as it is passed on.
pub(super) fn rumor<P: Clone, M: Clone>(id: &Id<P>, held: &Held<P, M>, now: Birth) -> Rumor<P, M> {
    Rumor {
        id: id.clone(),
        hop: held.hop.saturating_add(1),
        age: held.age(now),
        urgency: held.urgency,
        replay: held.replay,
        former: held.former,
        size: held.size,
        message: held.message.clone(),
    }
}
