//! Starting the requests that wait, and the epidemic that spreads a rumor without arcs.

use std::{sync::Arc, time::Duration};

use super::{
    choice::{choose, choose_around},
    traffic::{QueuedRumor, RequestKind, SentRequest, Traffic},
};
use crate::{
    pause,
    peer_id::{PeerId, mix},
    rumor::{
        Output, Token,
        gossip::Gossip,
        invocation::Invocation,
        message::{Content, Id, Request, Rumor, Size},
        store::{HeldRumor, RumorSource},
    },
    time::{Micros, micros},
};

/// How many times a push or an offer that failed is replaced by an offer to another peer.
///
/// Simulated at n = 10,000 and 30% loss, convergence at the median in latencies: 240 with 0, 62 with 1, 64 with 2, for
/// 15.0, 21.6 and 25.0 requests a node. Without loss it costs nothing.
pub(crate) const REPLACEMENTS: u8 = 1;

/// For how many intervals calm rumors go to the same random peer. A guess: short enough that a dead peer costs little.
const CALM_TURNS: u32 = 10;

/// The number of neighbours on the ring of all members.
pub(crate) const AROUND: usize = 2;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Starts as many of the waiting requests as the bounds allow. Pulls come first, because other nodes wait for what
    /// they bring.
    pub(crate) fn send_waiting(&mut self, invocation: &mut Invocation<'_, P, M>) {
        loop {
            let limit = self.config.requests.max(1);
            let room = self.has_room(Size::default());
            let Some(traffic) = self.traffic.as_deref_mut() else {
                return;
            };
            if traffic.is_at_limit(limit) {
                return;
            }
            if room
                && !traffic.wants.is_empty()
                && traffic.pulls() < self.config.pulls.max(1)
                && let Some((to, ids)) = traffic.wants.next(self.last_request + 1, self.config.batch)
            {
                let has_room = traffic.sent.len() + 1 < limit && traffic.pulls() + 1 < self.config.pulls;
                let second_offerer = match traffic.wants.second_offerer(&ids[0]) {
                    Some(peer) if has_room => Some((peer, ids[0].clone())),
                    _ => None,
                };
                let has_arc = ids.iter().any(|id| traffic.wants.has_arc(id));
                self.pull(invocation, to, ids, has_arc);
                // Without links, requests get lost, so the first rumor is also pulled from another peer.
                if self.ring(invocation).is_some_and(|ring| ring.linked.is_none())
                    && let Some((peer, id)) = second_offerer
                {
                    self.send(invocation, peer, RequestKind::Pull([id].into()));
                }
                continue;
            }
            if let Some(waiting) = traffic.next_waiting() {
                self.spread(invocation, waiting);
                // rumors are held beyond the bounds only while they wait
                self.trim_store();
            } else if !room || !self.ask_origin(invocation) {
                break;
            }
        }
        self.spread_calm(invocation);
        self.spread_young(invocation);
        if self.traffic.as_deref().is_some_and(Traffic::is_empty) {
            self.traffic = None;
        }
    }

    /// Sends a pull, and watches it if a late answer would delay the spreading. `has_arc` says that an arc waits for one of the rumors.
    fn pull(&mut self, invocation: &mut Invocation<'_, P, M>, to: P, ids: Vec<Id<P>>, has_arc: bool) {
        self.send(invocation, to, RequestKind::Pull(ids.into()));
        let Some(ring) = self.ring(invocation) else { return };
        // A member of this node's zone is often asked on a guess, and must not delay the pull from the peer that has the rumor.
        let is_in_own_zone = ring.members.has_zones() && !ring.members.separates(self.me, to);
        let can_be_lost = ring.linked.is_none();
        if is_in_own_zone || (has_arc && can_be_lost) {
            self.watch_last(invocation, &ring);
        }
    }

    /// Spreads the waiting calm rumors of others, unless calm rumors were spread recently.
    fn spread_calm(&mut self, invocation: &mut Invocation<'_, P, M>) {
        let now = micros(invocation.now);
        while let Some(traffic) = self.traffic.as_deref_mut()
            && !traffic.calm.is_empty()
            && !traffic.is_at_limit(self.config.requests.max(1))
        {
            if now < self.calm_due {
                traffic.wake_at(now, self.calm_due, invocation.out);
                return;
            }
            let first = self.last_request + 1;
            self.spread_all_calm(invocation);
            self.trim_store();
            let requests = first..=self.last_request;
            if let Some(traffic) = self.traffic.as_deref_mut()
                && !requests.is_empty()
            {
                traffic.calm_turn = Some((requests, invocation.now));
                self.calm_due = micros(invocation.now + self.config.calm_interval * pause::LONGEST);
            }
        }
    }

    /// Spreads the waiting calm rumors of others together. A single one is spread like any other rumor; several are
    /// offered, so that each of a few peers gets one request for all of them.
    fn spread_all_calm(&mut self, invocation: &mut Invocation<'_, P, M>) {
        let Some(traffic) = self.traffic.as_deref_mut() else { return };
        if traffic.calm.len() == 1
            && let Some(waiting) = traffic.next_calm()
        {
            return self.spread(invocation, waiting);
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
            let ids = ids.into();
            for peer in self.calm_peers(invocation, None) {
                // comparison replaces an offer that fails
                self.offer(invocation, peer, &ids, 0);
            }
        }
    }

    /// Notes the end of a request. The first one to end among those that sent calm rumors shows how long requests take
    /// at present, which decides when calm rumors are next spread.
    pub(crate) fn calm_answered(&mut self, now: Duration, number: u64) {
        let Some(traffic) = self.traffic.as_deref_mut() else { return };
        let Some((_, began)) = traffic.calm_turn.take_if(|(requests, _)| requests.contains(&number)) else { return };
        self.calm_due = self.calm_due.min(micros(pause::due(began, now, self.config.calm_interval)));
    }

    /// Returns the peers to which this node relays calm rumors. A random one stays for some turns, because each new one costs two links:
    /// one for the offer, and one for the pull.
    fn calm_peers(&self, invocation: &mut Invocation<'_, P, M>, from: Option<P>) -> Vec<P> {
        let count = self.calm_count(invocation.fanout);
        let now = micros(invocation.now);
        let mut peers =
            choose_around(invocation.view, self.me, neighbours_among(count), count, from, invocation.chance);
        if let Some(ring) =
            invocation.view.ring().filter(|ring| ring.linked.is_some() && ring.members.len() > count + 1)
        {
            // a point on the ring keeps its member while others come and go
            let period = now.get() / micros(self.config.calm_interval * CALM_TURNS).get().max(1);
            let point = mix(self.me.bits().wrapping_add_signed(period));
            let members = ring.members.plain();
            let peer = members.at(members.places(point, point).start);
            if peer != self.me && from != Some(peer) && !peers.contains(&peer) && !ring.silent.contains(&peer) {
                peers.pop();
                peers.push(peer);
            }
        }
        peers
    }

    /// Returns the number of peers for a calm rumor.
    fn calm_count(&self, fanout: usize) -> usize {
        fanout.min(self.config.calm_fanout).max(1)
    }

    /// Handles the timer for the rumors and receipts that are awaited, which has expired or was lost.
    pub(crate) fn look_at_traffic(&mut self, invocation: &mut Invocation<'_, P, M>) {
        if let Some(due) = self.traffic.as_deref_mut().and_then(|traffic| traffic.timer.take()) {
            let late = micros(invocation.now) - due;
            self.note_timer(invocation.now, late);
            self.traffic_mut().excuse(invocation.now, late.to_duration());
        }
        self.check_receipts(invocation);
        self.offer_far(invocation);
    }

    pub(crate) fn note_timer(&self, now: Duration, late: Micros) {
        if late > Micros::ZERO {
            self.paths().note_timer(now, late.to_duration());
        }
    }

    pub(crate) fn spread(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        QueuedRumor { id, size, from, arc }: QueuedRumor<P>,
    ) {
        let Some(held) = self.store.get_mut(&id) else {
            // It became too old while it waited.
            if arc.is_none() && id.origin() == Some(self.me) {
                self.traffic_mut().settle(&id, invocation.out);
            }
            return;
        };
        held.waiting = false;
        let own = held.source == RumorSource::Own;
        let calm = held.urgency.is_calm();
        if let Some(arc) = arc {
            return self.serve(invocation, &id, arc, from);
        }
        let is_in_rounds = !calm && self.join_rounds(&id, size, invocation.fanout);
        if own {
            self.push_to_first_peers(invocation, &id, calm);
        } else if !is_in_rounds {
            self.relay(invocation, id, size, calm, from);
        }
    }

    /// Pushes an own rumor to its first peers, which are all random.
    fn push_to_first_peers(&mut self, invocation: &mut Invocation<'_, P, M>, id: &Id<P>, calm: bool) {
        let pushes = match self.ring(invocation) {
            Some(ring) if !calm => self.start_arcs(invocation, &ring, id),
            _ => {
                let count = if calm { self.calm_count(invocation.fanout) } else { invocation.fanout.max(1) };
                let drawn = choose(invocation.view, self.me, count, None, invocation.chance);
                let peers = self.pass_over_silent(invocation, id, drawn, RumorSource::Own);
                let mut pushes = 0;
                for peer in peers {
                    if self.push_first(invocation, peer, id).is_some() {
                        pushes += 1;
                    }
                }
                pushes
            }
        };
        if let Id::Numbered { token, sequence, .. } = id {
            // One more than there are pushes, settled below, so that a rumor without peers settles, too.
            self.traffic_mut().own.insert((*token, *sequence), pushes + 1);
        }
        self.traffic_mut().settle(id, invocation.out);
    }

    /// Passes a rumor on to the neighbours and some random peers. Most of these have it, so a large one is only offered.
    fn relay(&mut self, invocation: &mut Invocation<'_, P, M>, id: Id<P>, size: Size, calm: bool, from: Option<P>) {
        let is_small = size.wire <= self.config.eager_bytes;
        let count = match self.config.hop_limit {
            // the limit bounds the cost, and the fan-out decides how many members the rumor reaches within it
            Some(_) => invocation.fanout.max(1),
            None => AROUND + if is_small { self.config.pushes } else { self.config.offers },
        };
        let (ids, from) = if is_small || calm { (Arc::from([id]), from) } else { self.gather_batch(id, from) };
        let peers = if calm {
            self.calm_peers(invocation, from)
        } else {
            choose_around(invocation.view, self.me, neighbours_among(count), count, from, invocation.chance)
        };
        if is_small {
            for peer in self.pass_over_silent(invocation, &ids[0], peers, RumorSource::Relay) {
                self.push(invocation, peer, &ids[0]);
            }
        } else if calm {
            for peer in peers {
                self.offer(invocation, peer, &ids, REPLACEMENTS);
            }
        } else {
            for peer in peers {
                self.offer_in_time(invocation, peer, &ids);
            }
        }
    }

    /// Offers a rumor to the silent ones among its peers, and returns those to push it to. An origin draws others in their place, and keeps
    /// the silent ones if it finds nobody else.
    fn pass_over_silent(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        id: &Id<P>,
        drawn: Vec<P>,
        source: RumorSource,
    ) -> Vec<P> {
        let (silent, mut peers): (Vec<P>, Vec<P>) = drawn.iter().partition(|peer| invocation.view.is_silent(**peer));
        if silent.is_empty() {
            return drawn;
        }
        if source == RumorSource::Own {
            let further = choose(invocation.view, self.me, 4 * drawn.len(), None, invocation.chance).into_iter();
            let further = further.filter(|peer| !drawn.contains(peer) && !invocation.view.is_silent(*peer));
            peers.extend(further.take(silent.len()));
            if peers.is_empty() {
                return drawn;
            }
        }
        let ids = Arc::from([id.clone()]);
        for peer in silent {
            self.offer(invocation, peer, &ids, 0);
        }
        peers
    }

    /// Takes the next rumors of other origins from the queue: they go to the same peers in the same requests.
    fn gather_batch(&mut self, id: Id<P>, from: Option<P>) -> (Arc<[Id<P>]>, Option<P>) {
        let Gossip { traffic, store, config, .. } = self;
        let mut ids = vec![id];
        while let Some(traffic) = traffic.as_deref_mut()
            && ids.len() < config.batch.max(1)
            && let Some(next) = traffic.queue.front()
            && next.arc.is_none()
            && let Some(held) = store.get_mut(&next.id)
            && held.source != RumorSource::Own
            && !held.urgency.is_calm()
            && let Some(next) = traffic.next_waiting()
        {
            held.waiting = false;
            ids.push(next.id);
        }
        let from = if ids.len() == 1 { from } else { None };
        (ids.into(), from)
    }

    /// Pushes a rumor, unless it is not held or a reference node has had it. Returns the request.
    pub(crate) fn push(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        to: P,
        id: &Id<P>,
    ) -> Option<&mut SentRequest<P>> {
        let first = false;
        self.send_push(invocation, to, id, first)
    }

    /// Like [`push`](Self::push), for an own rumor and one of its first peers.
    pub(crate) fn push_first(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        to: P,
        id: &Id<P>,
    ) -> Option<&mut SentRequest<P>> {
        let first = true;
        self.send_push(invocation, to, id, first)
    }

    fn send_push(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        to: P,
        id: &Id<P>,
        first: bool,
    ) -> Option<&mut SentRequest<P>> {
        let held = self.store.get_mut(id)?;
        if invocation.view.is_reference(to) {
            if held.pushed_to.contains(&to) {
                return None;
            }
            held.pushed_to.push(to);
        }
        let request = Request::Push(outgoing_rumor(id, held, micros(invocation.now)));
        self.request(invocation, to, request, RequestKind::Push { id: Box::new(id.clone()), first })
    }

    /// Offers rumors, or pushes them to a reference node.
    pub(crate) fn offer(&mut self, invocation: &mut Invocation<'_, P, M>, to: P, ids: &Arc<[Id<P>]>, replacements: u8) {
        if invocation.view.is_reference(to) {
            for id in ids.iter() {
                self.push(invocation, to, id);
            }
        } else if !invocation.view.is_silent(to) || !self.traffic_mut().is_offering_to(to) {
            self.send(invocation, to, RequestKind::Offer { ids: ids.clone(), replacements });
        }
    }

    /// Sends a peer an empty offer, unless an offer is under way to it.
    pub(crate) fn probe(&mut self, invocation: &mut Invocation<'_, P, M>, to: P) {
        if !self.traffic_mut().is_offering_to(to) {
            self.send(invocation, to, RequestKind::Offer { ids: [].into(), replacements: 0 });
        }
    }

    /// Sends an offer or a pull, and returns it.
    pub(crate) fn send(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        to: P,
        what: RequestKind<P>,
    ) -> Option<&mut SentRequest<P>> {
        let request = match &what {
            RequestKind::Offer { ids, .. } => Request::Offer(ids.clone()),
            RequestKind::Pull(ids) | RequestKind::Verify(ids) => Request::Pull(ids.clone()),
            RequestKind::Push { .. } => return None,
        };
        self.request(invocation, to, request, what)
    }

    fn request(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        to: P,
        request: Request<P, M>,
        what: RequestKind<P>,
    ) -> Option<&mut SentRequest<P>> {
        self.last_request += 1;
        let number = self.last_request;
        let at = invocation.now;
        let bytes = if let Request::Push(rumor) = &request { rumor.size.wire } else { 0 };
        invocation.out.push(Output::Send { token: Token { number }, to, request });
        // A request that has to open a link first may take that much longer.
        let lacks_link = invocation.view.ring().and_then(|ring| ring.linked).is_some_and(|linked| !linked.contains(to));
        let excused = if lacks_link { self.paths().patience(Some(to)).opening() } else { Duration::ZERO };
        let sent = &mut self.traffic_mut().sent;
        sent.push((number, SentRequest { excused: Some(excused), ..SentRequest::new(to, what, at, bytes) }));
        sent.last_mut().map(|(_, sent)| sent)
    }
}

/// Returns how many of `count` peers are neighbours. At least one peer is random.
fn neighbours_among(count: usize) -> usize {
    AROUND.min(count.saturating_sub(1))
}

/// Returns a rumor that is held, as it is passed on.
pub(crate) fn outgoing_rumor<P: Clone, M: Clone>(id: &Id<P>, held: &HeldRumor<P, M>, now: Micros) -> Rumor<P, M> {
    Rumor {
        id: id.clone(),
        hop: held.hop.saturating_add(1),
        stamp: held.stamp,
        previous: held.previous,
        age: held.age(now),
        urgency: held.urgency,
        replay: held.replay,
        size: held.size,
        message: held.message.clone(),
    }
}
