//! Waiting for the receipts of [arcs](super::handing), for as long as the [path](crate::path) says.
//!
//! | request | is late after |
//! |---|---|
//! | an origin's first push, which waits for a result | the time for a hedge; an offer then asks for a receipt, one at a time on a link |
//! | one to a relay | the same without progress on its link, if other peers answer and a hedge is left |
//! | any other | the stall time without progress |
//! | a [long push](crate::rumor::repair::arriving::LONG_PUSH) | half a long timeout without progress, because TCP stands still after a loss on a full line |
//!
//! A request whose link makes progress is not late, because the line of the sender may be the slow one. It is once another peer has taken
//! as much in a third of the time. A network without links loses requests, so there each one is late after the time for a hedge.

use std::time::Duration;

use super::{
    arcs::RingView,
    handing::{NoReceipt, TRIES},
    traffic::{RequestKind, SentRequest},
};
use crate::{
    link::RECEIPT_TIME,
    path::Patience,
    peer_id::PeerId,
    rumor::{
        Context, Output, Token, View, gossip::Gossip, invocation::Invocation, message::Content,
        repair::arriving::LONG_PUSH,
    },
};

/// How long a byte may take whose progress nothing shows. A guess: a megabyte each second.
const PER_BYTE: Duration = Duration::from_micros(1);

fn time_for(bytes: usize) -> Duration {
    PER_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX)
}

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Returns whether a request under way is answered by a [receipt](Self::receipt), and not by the result of its rumor's call.
    pub fn awaits_receipt(&self, token: Token) -> bool {
        self.traffic.as_deref().and_then(|traffic| traffic.find(token)).is_some_and(SentRequest::awaits_receipt)
    }

    /// Reports that a peer has taken the arc of a request. This ends the request, as an answer would.
    pub fn receipt<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        token: Token,
        out: &mut Vec<Output<P, M>>,
    ) {
        let invocation = &mut context.invocation(out);
        if let Some(sent) = self.finish_request(token, invocation.now, invocation.out) {
            self.note_answer(invocation, &sent);
        }
        self.send_waiting(invocation);
    }

    /// Begins to wait for the answer to the last request.
    pub(crate) fn watch_last(&mut self, invocation: &mut Invocation<'_, P, M>, ring: &RingView<'_, P>) {
        let Some((number, mut sent)) = self.traffic_mut().sent.pop() else { return };
        let patience = self.paths().patience(Some(sent.to));
        sent.has_dependents =
            sent.arc.as_ref().is_some_and(|arc| arc.members(ring.members).any(|member| member != sent.to));
        let mut excused = sent.excused.unwrap_or_default();
        if ring.linked.is_some() && sent.awaits_receipt() && !sent.has_dependents {
            excused += RECEIPT_TIME;
        }
        if ring.linked.is_none_or(|linked| !linked.contains(sent.to)) || invocation.view.stalled_for(sent.to).is_none()
        {
            excused += time_for(sent.what.id().and_then(|id| self.store.get(id)).map_or(0, |held| held.size.wire));
        }
        let backoff = match (&sent.what, &sent.arc, ring.linked) {
            // a member of the own zone is often asked on a guess, and may have to wait for the rumor itself
            (RequestKind::Pull(_), ..) if ring.members.has_zones() => patience.stall(),
            (_, Some(arc), None) => patience.hedge() * (arc.repeats.min(TRIES) / 12).into(),
            _ => Duration::ZERO,
        };
        sent.excused = sent.excused.map(|_| excused);
        sent.waits_from = Some(invocation.now + excused + backoff);
        let is_hedged = sent.has_dependents || !sent.awaits_receipt() || ring.linked.is_none();
        let due = invocation.now + excused + backoff + if is_hedged { patience.hedge() } else { patience.stall() };
        let traffic = self.traffic_mut();
        traffic.sent.push((number, sent));
        traffic.wake_in(invocation.now, due, invocation.out);
    }

    /// Tells the path how long an answer has taken. On links, it also shows that the earlier requests to other peers are slow.
    pub(crate) fn note_answer(&mut self, invocation: &Invocation<'_, P, M>, answered: &SentRequest<P>) {
        // a late result says more of its handler than of the way
        if answered.is_notice
            || matches!(answered.what, RequestKind::Push { first: true, .. }) && !answered.is_watched()
        {
            return;
        }
        let took = invocation.now.saturating_sub(answered.at);
        match (answered.excused, answered.what.id()) {
            // the size of a pull's answer is any
            (None, _) | (_, None) => {}
            (_, Some(id)) if answered.bytes >= LONG_PUSH => self.note_hop(invocation.now, id, took),
            (Some(excused), _) => self.paths().note_round_trip(invocation.now, answered.to, answered.at, excused),
        }
        let Some(ring) = self.ring(invocation).filter(|ring| ring.linked.is_some()) else { return };
        // the way into another zone may simply be longer
        let leads = if ring.members.has_zones() {
            [2 * self.lateness(), self.long_crossing_time()]
        } else {
            [Duration::ZERO; 2]
        };
        let comparable = answered.bytes.max(self.config.eager_bytes).saturating_mul(2);
        let me = self.me;
        for (_, sent) in &mut self.traffic_mut().sent {
            if sent.to != answered.to && sent.at <= answered.at && sent.bytes <= comparable {
                let is_apart = ring.members.separates(sent.to, me) && ring.members.separates(sent.to, answered.to);
                let lead = leads[usize::from(sent.bytes >= LONG_PUSH)] * is_apart.into();
                sent.slow_at = sent.slow_at.min(invocation.now + 2 * took + lead);
            }
        }
    }

    /// Returns whether a peer owes a late receipt although its link makes progress.
    pub(crate) fn is_slow(&self, invocation: &Invocation<'_, P, M>, peer: P) -> bool {
        let is_late = self.traffic.as_deref().is_some_and(|traffic| traffic.sent_to(peer).any(|sent| sent.is_late));
        let moves = |stalled| stalled < self.paths().patience(Some(peer)).stall() / 2;
        is_late && invocation.view.stalled_for(peer).is_some_and(moves)
    }

    /// Goes on with the requests that are late, and sets the timer for the next one.
    pub(crate) fn check_receipts(&mut self, invocation: &mut Invocation<'_, P, M>) {
        let Some(ring) = self.ring(invocation) else { return };
        let now = invocation.now;
        let paths = self.paths().into_owned();
        let Some(traffic) = self.traffic.as_deref_mut() else { return };
        let mut late_peers = traffic.late_peers();
        let is_question = |sent: &&SentRequest<P>| sent.arc.is_some() && matches!(sent.what, RequestKind::Offer { .. });
        let mut asked =
            Vec::from_iter(traffic.sent.iter().map(|(_, sent)| sent).filter(is_question).map(|sent| sent.to));
        // a link reports no progress while what was sent with a request passes the line of this node
        let recent = paths.patience(None).stall();
        let sending =
            time_for(traffic.sent.iter().filter(|(_, sent)| now < sent.at + recent).map(|(_, sent)| sent.bytes).sum());
        let mut late_requests = Vec::new();
        let mut long_pushes = Vec::new();
        let mut next = None::<Duration>;
        for (number, sent) in traffic.sent.iter_mut().filter(|(_, sent)| !sent.is_late) {
            let Some(from) = sent.waits_from else { continue };
            let patience = paths.patience(Some(sent.to));
            let link = match ring.linked {
                Some(_) => {
                    invocation.view.stalled_for(sent.to).map_or(LinkProgress::NotLinked, LinkProgress::StalledFor)
                }
                None => LinkProgress::NetworkWithoutLinks,
            };
            // the other peers have answered while the node waited for the push before an offer
            let is_offer = matches!(sent.what, RequestKind::Offer { .. });
            let began = sent.at.saturating_sub(patience.hedge() * is_offer.into());
            // a second hedge past one peer is free, because no new request goes to it
            let may_hedge = || late_peers.contains(&sent.to) || paths.take_hedge(began);
            let mut wait = wait_for(sent, from.max(patience.resumed), now, patience, sending, link, may_hedge);
            // one offer shows whether a link moves
            let awaits_result = sent.arc.is_some() && !sent.awaits_receipt();
            if wait == Wait::Stalled && awaits_result && ring.linked.is_some() && !late_peers.contains(&sent.to) {
                if asked.contains(&sent.to) {
                    wait = Wait::Until(now + patience.margin);
                } else {
                    asked.push(sent.to)
                }
            }
            match wait {
                Wait::Until(due) => {
                    next = Some(next.map_or(due, |next| next.min(due)));
                    long_pushes
                        .extend((sent.bytes >= LONG_PUSH && sent.at + patience.stall() <= now).then(|| sent.clone()));
                }
                over => {
                    sent.is_late = true;
                    if sent.awaits_receipt() {
                        late_peers.push(sent.to);
                        paths.note_late(sent.to, sent.at);
                    }
                    late_requests.push((Token { number: *number }, sent.clone(), over));
                }
            }
        }
        if let Some(next) = next {
            traffic.wake_in(now, next, invocation.out);
        }
        for push in &long_pushes {
            self.note_long_push(invocation, push);
        }
        for (token, sent, over) in late_requests {
            match sent.what {
                RequestKind::Pull(_) => self.failed(invocation, token, sent),
                // an offer would overtake the push, and leave the arc to a peer that does not have the rumor yet
                _ if over == Wait::Slow && sent.bytes >= LONG_PUSH => {
                    self.serve_again(invocation, sent, NoReceipt::Lost)
                }
                _ if ring.linked.is_some() && late_peers.contains(&sent.to) => {
                    self.serve_again(invocation, sent, NoReceipt::Lost)
                }
                _ => self.follow_up(invocation, sent, NoReceipt::Lost),
            }
        }
    }
}

/// Whether a node still waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    /// It does, and looks again at this time.
    Until(Duration),
    /// The time is over, and nothing moves.
    Stalled,
    /// The request moves, but far more slowly than that to another peer.
    Slow,
}

/// What the link to a peer shows of a request's progress.
#[derive(Clone, Copy)]
enum LinkProgress {
    NetworkWithoutLinks,
    NotLinked,
    StalledFor(Duration),
}

/// Decides on a request whose time counts `from` then.
fn wait_for<P>(
    sent: &SentRequest<P>,
    from: Duration,
    now: Duration,
    patience: Patience,
    sending: Duration,
    link: LinkProgress,
    may_hedge: impl FnOnce() -> bool,
) -> Wait {
    let moved = match link {
        LinkProgress::StalledFor(time) => now.saturating_sub(time),
        LinkProgress::NetworkWithoutLinks | LinkProgress::NotLinked => Duration::ZERO,
    };
    let stalls = match (&sent.what, link) {
        (_, LinkProgress::StalledFor(_)) if sent.bytes >= LONG_PUSH => {
            (from + patience.stall()).max(moved + patience.long_timeout() / 2)
        }
        (RequestKind::Push { first: true, .. }, _) | (_, LinkProgress::NetworkWithoutLinks) => from + patience.hedge(),
        (RequestKind::Pull(_), _) => from.max(moved) + patience.hedge(),
        _ => from.max(moved) + patience.stall(),
    };
    let mut due = stalls.min(sent.slow_at.max(from + 2 * patience.stall()));
    let hedged = (from + patience.hedge()).max(moved + patience.margin) + sending;
    if sent.has_dependents && sent.awaits_receipt() && sent.bytes < LONG_PUSH && now < due {
        if now < hedged {
            due = due.min(hedged);
        } else if may_hedge() {
            return Wait::Stalled;
        } else {
            due = due.min(now + patience.margin);
        }
    }
    match due {
        // another peer may answer meanwhile
        due if now < due => Wait::Until(due.min(now + patience.stall())),
        _ if now < stalls => Wait::Slow,
        _ => Wait::Stalled,
    }
}
