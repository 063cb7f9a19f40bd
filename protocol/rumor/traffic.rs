//! The rumors that wait at a node, and the requests under way from it.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::{Range, RangeInclusive},
    sync::Arc,
    time::Duration,
};

use super::{
    Output, Timer,
    doubts::Doubts,
    message::{Id, Size},
    seen::Birth,
    wants::Wants,
};

/// The rumors that wait and the requests under way.
#[derive(Clone, Debug)]
pub(super) struct Traffic<P> {
    pub(super) wants: Wants<P>,
    /// Boxed, because a node rarely has any.
    pub(super) doubts: Option<Box<Doubts<P>>>,
    pub(super) queue: VecDeque<QueuedRumor<P>>,
    /// The calm rumors of others, which wait to be spread together.
    pub(super) calm: VecDeque<QueuedRumor<P>>,
    /// The small rumors of the next round, each with the number of rounds that it has left, and when that round may begin.
    pub(super) young: Vec<(Id<P>, u8)>,
    pub(super) next_round: Birth,
    /// The memory that the messages in both queues take.
    pub(super) queue_bytes: usize,
    /// When the timer for the rumors that wait expires, if it is running.
    pub(super) timer: Option<Birth>,
    /// The requests that last sent calm rumors, while none of them has been answered, and the time at which they were
    /// sent.
    pub(super) calm_turn: Option<(RangeInclusive<u64>, Duration)>,
    /// The numbers of the requests that have last offered the rumors of others.
    pub(super) offering: Range<u64>,
    /// When these were sent, if they offer a stream and are under way.
    pub(super) streaming: Option<Duration>,
    /// From the time at which a stream may be offered again, until it counts as ended.
    pub(super) stream: Range<Birth>,
    /// The requests under way. There are at most about [`GossipConfig::requests`](super::GossipConfig::requests), so
    /// that a search through them is short.
    pub(super) sent: Vec<(u64, Sent<P>)>,
    /// The number of pushes without an answer for each own rumor that has not settled, by life and sequence. It is 0
    /// while the rumor waits in the queue.
    pub(super) own: BTreeMap<(u64, u64), usize>,
}

/// Which of the two queues a rumor waits in.
#[derive(Clone, Copy, Debug)]
pub(super) enum Queue {
    /// The queue of the rumors that are spread one by one, this node's own calm ones among them.
    Main,
    /// The queue of other nodes' calm rumors, which are spread together.
    Calm,
}

/// A rumor that waits to be spread.
#[derive(Clone, Debug)]
pub(super) struct QueuedRumor<P> {
    pub(super) id: Id<P>,
    pub(super) size: Size,
    /// The node from which the rumor came, which does not lack it.
    pub(super) from: Option<P>,
}

#[derive(Clone, Debug)]
pub(super) struct Sent<P> {
    pub(super) to: P,
    pub(super) what: Sending<P>,
    pub(super) is_notice: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Sending<P> {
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
    /// A pull of doubted rumors from their origin.
    Verify(Arc<[Id<P>]>),
}

impl<P> Default for Traffic<P> {
    fn default() -> Self {
        Traffic {
            wants: Wants::default(),
            doubts: None,
            queue: VecDeque::new(),
            calm: VecDeque::new(),
            young: Vec::new(),
            next_round: Birth::MIN,
            queue_bytes: 0,
            timer: None,
            calm_turn: None,
            offering: 0..0,
            streaming: None,
            stream: Birth::MIN..Birth::MIN,
            sent: Vec::new(),
            own: BTreeMap::new(),
        }
    }
}

impl<P: Copy + Ord> Traffic<P> {
    pub(super) fn is_empty(&self) -> bool {
        self.wants.is_empty()
            && self.queued() == 0
            && self.young.is_empty()
            && self.sent.is_empty()
            && self.own.is_empty()
            && self.doubts.as_deref().is_none_or(Doubts::is_empty)
    }

    /// Returns the number of rumors that wait to be spread.
    pub(super) fn queued(&self) -> usize {
        self.queue.len() + self.calm.len()
    }

    pub(super) fn next_calm(&mut self) -> Option<QueuedRumor<P>> {
        let waiting = self.calm.pop_front()?;
        self.queue_bytes -= waiting.size.memory;
        Some(waiting)
    }

    pub(super) fn pulls(&self) -> usize {
        self.sent.iter().filter(|(_, sent)| matches!(sent.what, Sending::Pull(_))).count()
    }

    /// Returns whether the last offers are under way, except for one to a peer that may be dead.
    pub(super) fn is_offering(&self) -> bool {
        self.sent.iter().filter(|(number, _)| self.offering.contains(number)).count() > 1
    }

    /// Returns whether an offer to this peer is under way.
    pub(super) fn is_offering_to(&self, peer: P) -> bool {
        self.sent.iter().any(|(_, sent)| sent.to == peer && matches!(sent.what, Sending::Offer { .. }))
    }

    /// Sets the timer for the rumors that wait, unless it expires by then.
    pub(super) fn wake_at<M>(&mut self, now: Birth, due: Birth, out: &mut Vec<Output<P, M>>) {
        if self.timer.is_none_or(|timer| due < timer) {
            self.timer = Some(due);
            out.push(Output::Timer { after: Duration::from_micros((due - now).unsigned_abs()), timer: Timer::Calm });
        }
    }

    /// Returns the next rumor to spread. Those of other origins gather while the last offers are under way, and in the pause after
    /// these. The more load there is, the more rumors therefore share an offer, and a lone one waits for nothing.
    pub(super) fn next_to_spread(&mut self, me: P, now: Birth) -> Option<QueuedRumor<P>> {
        if self.queue.is_empty() || (now >= self.stream.start && !self.is_offering()) {
            return self.next_waiting();
        }
        let own = self
            .own
            .values()
            .any(|pushes| *pushes == 0)
            .then(|| self.queue.iter().position(|queued| queued.id.origin() == Some(me)));
        let waiting = self.queue.remove(own.flatten()?)?;
        self.queue_bytes -= waiting.size.memory;
        Some(waiting)
    }

    pub(super) fn next_waiting(&mut self) -> Option<QueuedRumor<P>> {
        let waiting = self.queue.pop_front()?;
        self.queue_bytes -= waiting.size.memory;
        Some(waiting)
    }

    /// Notes that a push of an own rumor has ended.
    pub(super) fn settle<M>(&mut self, id: &Id<P>, out: &mut Vec<Output<P, M>>) {
        if let Id::Numbered { incarnation, sequence, .. } = id
            && let Some(pushes) = self.own.get_mut(&(*incarnation, *sequence))
        {
            *pushes = pushes.saturating_sub(1);
            if *pushes == 0 {
                self.own.remove(&(*incarnation, *sequence));
                out.push(Output::Settled { id: id.clone() });
            }
        }
    }
}
