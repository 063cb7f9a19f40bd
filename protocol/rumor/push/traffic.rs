//! The rumors that wait at a node, and the requests under way from it.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use super::arcs::Handover;
use crate::{
    rumor::{
        Output, Timer, Token,
        message::{Id, Size},
        repair::wants::Wants,
        verification_queue::VerificationQueue,
    },
    time::{Micros, micros},
};

/// An offer for a peer in another zone: its time, the peer, and the rumors.
type FarOffer<P> = (Micros, P, Arc<[Id<P>]>);

/// How many times the limit on requests can be under way beside it, to late peers. A guess: two seconds of a quick stream.
pub(crate) const LATE_SHARE: usize = 2;

impl crate::rumor::GossipConfig {
    /// Returns the bound on [requests](Self::requests) together with that for the late peers.
    pub fn requests_in_all(&self) -> usize {
        self.requests.max(1).saturating_mul(1 + LATE_SHARE)
    }
}

/// The rumors that wait and the requests under way.
#[derive(Clone, Debug)]
pub(crate) struct Traffic<P> {
    pub(crate) wants: Wants<P>,
    /// Boxed, because a node rarely has any.
    pub(crate) verification_queue: Option<Box<VerificationQueue<P>>>,
    pub(crate) queue: VecDeque<QueuedRumor<P>>,
    /// The calm rumors of others, which wait to be spread together.
    pub(crate) calm: VecDeque<QueuedRumor<P>>,
    /// The small rumors of the next round, each with the number of rounds that it has left, and when that round may begin.
    pub(crate) young: Vec<(Id<P>, u8)>,
    pub(crate) next_round: Micros,
    /// The offers into other zones that wait, each with its time.
    pub(crate) far_offers: Vec<FarOffer<P>>,
    /// The memory that the messages in both queues take.
    pub(crate) queue_bytes: usize,
    /// When the timer for the rumors and receipts that are awaited expires, if it is running.
    pub(crate) timer: Option<Micros>,
    /// The requests that last sent calm rumors, while none of them has been answered, and the time at which they were
    /// sent.
    pub(crate) calm_turn: Option<(RangeInclusive<u64>, Duration)>,
    /// The requests under way. There are at most a few times [`GossipConfig::requests`](crate::rumor::GossipConfig::requests), so
    /// that a search through them is short.
    pub(crate) sent: Vec<(u64, SentRequest<P>)>,
    /// The number of pushes without an answer for each own rumor that has not settled, by token and sequence. It is 0
    /// while the rumor waits in the queue.
    pub(crate) own: BTreeMap<(u64, u64), usize>,
}

/// Which of the two queues a rumor waits in.
#[derive(Clone, Copy, Debug)]
pub(crate) enum QueueKind {
    /// The queue of the rumors that are spread one by one, this node's own calm ones among them.
    Main,
    /// The queue of other nodes' calm rumors, which are spread together.
    Calm,
}

/// A rumor that waits to be spread.
#[derive(Clone, Debug)]
pub(crate) struct QueuedRumor<P> {
    pub(crate) id: Id<P>,
    pub(crate) size: Size,
    /// A node to which it is not sent: the one from which it came, or one that has just failed.
    pub(crate) from: Option<P>,
    /// The members to bring it to. Without an arc, an own rumor starts, and that of another origin spreads as an epidemic.
    pub(crate) arc: Option<Handover>,
}

#[derive(Clone, Debug)]
pub(crate) struct SentRequest<P> {
    pub(crate) to: P,
    pub(crate) what: RequestKind<P>,
    pub(crate) at: Duration,
    pub(crate) is_notice: bool,
    pub(crate) arc: Option<Handover>,
    /// When the time for the answer begins, if the node does not wait for the transport's timeout.
    pub(crate) waits_from: Option<Duration>,
    /// Whether that time is over, and the node has gone another way.
    pub(crate) is_late: bool,
    /// The bytes of a push on the wire.
    pub(crate) bytes: usize,
    /// When the request counts as slow, because another peer has taken as much in far less time. It is then late although its link moves.
    pub(crate) slow_at: Duration,
    /// How much longer than a round trip the answer may take, or `None` if its peer was unfit already, so that the time says nothing.
    pub(crate) excused: Option<Duration>,
    /// Whether its arc has other members than its peer.
    pub(crate) has_dependents: bool,
}

impl<P> SentRequest<P> {
    pub(crate) const fn new(to: P, what: RequestKind<P>, at: Duration, bytes: usize) -> SentRequest<P> {
        SentRequest {
            to,
            what,
            at,
            is_notice: false,
            arc: None,
            waits_from: None,
            is_late: false,
            bytes,
            slow_at: Duration::MAX,
            excused: None,
            has_dependents: false,
        }
    }

    /// Returns whether the request has an arc that nothing else serves.
    pub(crate) const fn is_watched(&self) -> bool {
        self.arc.is_some() && !self.is_late
    }

    /// The first pushes of an origin carry arcs, too, but their answers are results.
    pub(crate) const fn awaits_receipt(&self) -> bool {
        self.arc.is_some() && !matches!(self.what, RequestKind::Push { first: true, .. })
    }
}

#[derive(Clone, Debug)]
pub(crate) enum RequestKind<P> {
    /// A push. `first` means that it sends an own rumor to one of its first peers, on which its settling depends. The
    /// id is boxed, because offers are far more frequent.
    Push {
        id: Box<Id<P>>,
        first: bool,
    },
    Offer {
        ids: Arc<[Id<P>]>,
        replacements: u8,
    },
    Pull(Arc<[Id<P>]>),
    /// A pull that verifies rumors with their origin.
    Verify(Arc<[Id<P>]>),
}

impl<P> RequestKind<P> {
    /// Returns the rumor that is pushed, or the first one that is offered.
    pub(crate) fn id(&self) -> Option<&Id<P>> {
        match self {
            RequestKind::Push { id, .. } => Some(id),
            RequestKind::Offer { ids, .. } => ids.first(),
            RequestKind::Pull(_) | RequestKind::Verify(_) => None,
        }
    }
}

impl<P> Default for Traffic<P> {
    fn default() -> Self {
        Traffic {
            wants: Wants::default(),
            verification_queue: None,
            queue: VecDeque::new(),
            calm: VecDeque::new(),
            young: Vec::new(),
            next_round: Micros::MIN,
            far_offers: Vec::new(),
            queue_bytes: 0,
            timer: None,
            calm_turn: None,
            sent: Vec::new(),
            own: BTreeMap::new(),
        }
    }
}

impl<P: Copy + Ord> Traffic<P> {
    pub(crate) fn is_empty(&self) -> bool {
        self.wants.is_empty()
            && self.queued() == 0
            && self.young.is_empty()
            && self.far_offers.is_empty()
            && self.sent.is_empty()
            && self.own.is_empty()
            && self.verification_queue.as_deref().is_none_or(VerificationQueue::is_empty)
    }

    /// Returns the number of rumors that wait to be spread.
    pub(crate) fn queued(&self) -> usize {
        self.queue.len() + self.calm.len()
    }

    pub(crate) fn next_calm(&mut self) -> Option<QueuedRumor<P>> {
        let waiting = self.calm.pop_front()?;
        self.queue_bytes -= waiting.size.memory;
        Some(waiting)
    }

    pub(crate) fn pulls(&self) -> usize {
        self.sent.iter().filter(|(_, sent)| matches!(sent.what, RequestKind::Pull(_))).count()
    }

    /// Takes a time out of all waits. This node was busy until now, and answers may wait to be read.
    pub(crate) fn excuse(&mut self, now: Duration, busy: Duration) {
        for from in self.sent.iter_mut().filter_map(|(_, sent)| sent.waits_from.as_mut()) {
            *from += busy.min(now.saturating_sub(*from));
        }
    }

    /// Returns the late peers: those that owe a late receipt. They get their rumors as leaves.
    pub(crate) fn late_peers(&self) -> Vec<P> {
        let late = self.sent.iter().filter(|(_, sent)| sent.is_late && sent.awaits_receipt());
        Vec::from_iter(BTreeSet::from_iter(late.map(|(_, sent)| sent.to)))
    }

    /// Returns how many requests are under way to late peers.
    pub(crate) fn requests_to_late_peers(&self) -> usize {
        let late_peers = self.late_peers();
        self.sent.iter().filter(|(_, sent)| late_peers.binary_search(&sent.to).is_ok()).count()
    }

    /// Returns whether the requests under way have reached `limit`, so that rumors wait. Those to late peers have a
    /// limit of their own, so that these delay nobody else.
    pub(crate) fn is_at_limit(&self, limit: usize) -> bool {
        self.sent.len() >= limit && self.sent.len() - self.requests_to_late_peers().min(LATE_SHARE * limit) >= limit
    }

    /// Returns a request under way.
    pub(crate) fn find(&self, token: Token) -> Option<&SentRequest<P>> {
        self.sent.iter().rev().find(|(number, _)| *number == token.number).map(|(_, sent)| sent)
    }

    pub(crate) fn sent_to(&self, peer: P) -> impl Iterator<Item = &SentRequest<P>> {
        self.sent.iter().map(|(_, sent)| sent).filter(move |sent| sent.to == peer)
    }

    /// Returns whether an offer to this peer is under way.
    pub(crate) fn is_offering_to(&self, peer: P) -> bool {
        self.sent_to(peer).any(|sent| matches!(sent.what, RequestKind::Offer { .. }))
    }

    /// Sets the timer for awaited rumors and receipts, with times since the node started. The timer is never early.
    pub(crate) fn wake_in<M>(&mut self, now: Duration, due: Duration, out: &mut Vec<Output<P, M>>) {
        self.wake_at(micros(now), micros(due + Duration::from_nanos(999)).max(micros(now) + Micros::new(1)), out);
    }

    /// Sets the timer for the rumors and receipts that are awaited, unless it expires by then.
    pub(crate) fn wake_at<M>(&mut self, now: Micros, due: Micros, out: &mut Vec<Output<P, M>>) {
        if self.timer.is_none_or(|timer| due < timer) {
            self.timer = Some(due);
            out.push(Output::Timer {
                after: Duration::from_micros((due - now).get().unsigned_abs()),
                timer: Timer::Calm,
            });
        }
    }

    pub(crate) fn next_waiting(&mut self) -> Option<QueuedRumor<P>> {
        let waiting = self.queue.pop_front()?;
        self.queue_bytes -= waiting.size.memory;
        Some(waiting)
    }

    /// Notes that a push of an own rumor has ended.
    pub(crate) fn settle<M>(&mut self, id: &Id<P>, out: &mut Vec<Output<P, M>>) {
        if let Id::Numbered { token, sequence, .. } = id
            && let Some(pushes) = self.own.get_mut(&(*token, *sequence))
        {
            *pushes = pushes.saturating_sub(1);
            if *pushes == 0 {
                self.own.remove(&(*token, *sequence));
                out.push(Output::Settled { id: id.clone() });
            }
        }
    }
}
