//! When the nodes of a cluster with seeds ran, and when something was wrong with it. The checks of clients excuse only what this explains.

use std::{collections::BTreeMap, time::Duration};

use chinwag_actors::handle::NodeHandle;
use chinwag_protocol::identity::{Gid, Nid};

/// A node, and its life.
pub(crate) type ProcessId = (usize, u32);

/// How long a healthy cluster takes at most to spread a write, and to repair one that it has missed. Comparisons pause for up to 16 s.
pub(crate) const SPREAD: Duration = Duration::from_secs(3);
const REPAIR: Duration = Duration::from_secs(20);

/// How long a cluster takes at most to recover from a fault of the network: members that were removed are tried again at intervals.
const RECOVERY: Duration = Duration::from_secs(15);

/// The time within which members are removed, even if many fall silent at once.
pub(crate) const REMOVED_WITHIN: Duration = Duration::from_secs(20);

/// The time after which a disk has what its node knows. It is a guess.
pub(crate) const SAVED_WITHIN: Duration = Duration::from_secs(3);

/// Two moments that are closer than this have no order for nodes, which do not know how long a message was under way.
pub(crate) const MOMENT: Duration = Duration::from_millis(100);

/// Something that is wrong with a cluster for a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Partition,
    /// Messages are lost at random: everywhere, or from one node to another.
    Loss(Option<(usize, usize)>),
    /// The links of a node break.
    Reset(usize),
    /// Two nodes cannot reach each other in at least one direction. The lower number comes first.
    Cut(usize, usize),
    /// Messages from one node to another are slow.
    Lag(usize, usize),
    Pause(usize),
    /// A node was told to drain, and its next life is not ready yet.
    Drain(usize),
    /// A node is not ready for another reason.
    Down(usize),
    Left(usize),
    /// The clock of a node is wrong.
    Clock(usize),
    /// No seed is ready, so that the nodes that start cannot know of any other members.
    NoSeed,
}

impl Fault {
    /// Whether a node ends, is down or starts.
    pub(crate) fn is_absence_of(self, node: usize) -> bool {
        self == Fault::Down(node) || self == Fault::Drain(node)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub fault: Fault,
    pub from: Duration,
    /// [`Duration::MAX`] while the fault lasts.
    pub to: Duration,
}

impl Span {
    /// When the cluster has recovered.
    pub(crate) fn over(&self) -> Duration {
        self.to.saturating_add(match self.fault {
            Fault::Drain(_) | Fault::Down(_) => Duration::from_secs(1),
            Fault::NoSeed => RECOVERY,
            _ => (self.to - self.from).saturating_add(Duration::from_secs(2)).min(RECOVERY),
        })
    }
}

/// One life of a node. What has not happened is at [`Duration::MAX`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Life {
    pub started: Duration,
    pub ready: Duration,
    /// When it was told to drain or to stop.
    pub stopping: Duration,
    pub ended: Duration,
    /// Whether it has ended by itself after a drain.
    pub has_drained: bool,
    pub was_killed: bool,
    /// The first life that it remembers.
    pub remembers: u32,
}

/// Rumors of one origin that a process has reported as missed.
#[derive(Clone, Debug)]
pub(crate) struct ReportedGap {
    pub group: Gid,
    pub process: ProcessId,
    pub origin: Nid,
    pub at: Duration,
    pub missed: u64,
}

/// What a process has counted as not run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Losses {
    /// When they were read.
    pub at: Duration,
    pub was_killed: bool,
    /// Whether the node had a disk when the process ended. A later start can discard it.
    pub had_disk: bool,
    pub rumors: u64,
    /// The messages in its gaps, which no other count includes.
    pub gaps: u64,
    pub messages: u64,
    /// Whether its drain has said that it could not hand over its messages.
    pub has_kept_some: bool,
    /// Whether its drain has said that it could not wait for its actors to stop.
    pub has_left_actors: bool,
}

impl Losses {
    pub(crate) fn of(node: &NodeHandle, at: Duration) -> Losses {
        let mut failures = node.message_failures();
        let gaps = failures.iter().filter(|of| of.reason == "gap").map(|of| of.count).sum();
        failures.retain(|failures| !["gap", "failed"].contains(&failures.reason.as_str()));
        let count = |kind: &str| failures.iter().filter(|of| of.kind == kind).map(|of| of.count).sum();
        let unfinished = node.not_handed_over();
        Losses {
            at,
            was_killed: false,
            had_disk: false,
            rumors: count("rumor"),
            gaps,
            messages: count("message"),
            has_kept_some: unfinished.contains_key("gossip"),
            has_left_actors: unfinished.contains_key("running actors"),
        }
    }
}

/// It stays empty in a simulation without seeds.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    pub seeds: Vec<usize>,
    pub lives: BTreeMap<ProcessId, Life>,
    /// When the first nodes had become one cluster.
    pub formed: Duration,
    pub gaps: Vec<ReportedGap>,
    /// Those of the processes that have ended.
    pub losses: BTreeMap<ProcessId, Losses>,
    /// When the sides of the network have changed, and the side of each node since. Without a partition, there are none.
    pub sides: Vec<(Duration, Vec<u32>)>,
    /// The longest delay that a lagging link has added.
    pub longest_lag: Duration,
    spans: Vec<Span>,
}

impl Timeline {
    pub(crate) fn new(seeds: Vec<usize>) -> Timeline {
        Timeline { seeds, ..Timeline::default() }
    }

    /// Whether a fault lasts now.
    pub(crate) fn has(&self, fault: Fault) -> bool {
        self.spans.iter().any(|span| span.fault == fault && span.to == Duration::MAX)
    }

    /// Whether a node is ready, and was told neither to end nor to leave.
    pub(crate) fn serves(&self, node: usize) -> bool {
        ![Fault::Drain(node), Fault::Down(node), Fault::Left(node)].into_iter().any(|fault| self.has(fault))
    }

    /// Notes whether a fault lasts from now on.
    pub(crate) fn set(&mut self, now: Duration, fault: Fault, lasts: bool) {
        if self.seeds.is_empty() || self.has(fault) == lasts {
            return;
        }
        if lasts {
            self.spans.push(Span { fault, from: now, to: Duration::MAX });
        } else {
            for span in self.spans.iter_mut().filter(|span| span.fault == fault) {
                span.to = span.to.min(now);
            }
        }
        self.set(now, Fault::NoSeed, !self.seeds.iter().any(|seed| self.serves(*seed)));
    }

    fn begin_fault(&mut self, now: Duration, fault: Fault) {
        let lasts = true;
        self.set(now, fault, lasts);
    }

    fn end_fault(&mut self, now: Duration, fault: Fault) {
        let lasts = false;
        self.set(now, fault, lasts);
    }

    /// Ends partitions, cuts and lags.
    pub(crate) fn heal(&mut self, now: Duration) {
        self.sides.push((now, Vec::new()));
        let healed = self
            .spans
            .iter_mut()
            .filter(|span| matches!(span.fault, Fault::Partition | Fault::Cut(..) | Fault::Lag(..)));
        for span in healed {
            span.to = span.to.min(now);
        }
    }

    /// Notes that the cluster has formed, and forgets the faults that are over, which are those of the first start.
    pub(crate) fn note_formed(&mut self, now: Duration) {
        self.formed = now;
        self.spans.retain(|span| span.to == Duration::MAX);
    }

    pub(crate) fn start(&mut self, now: Duration, process: ProcessId, remembers: u32) {
        if !self.seeds.is_empty() {
            let never = Duration::MAX;
            let life = Life {
                started: now,
                ready: never,
                stopping: never,
                ended: never,
                has_drained: false,
                was_killed: false,
                remembers,
            };
            self.lives.insert(process, life);
            if !self.has(Fault::Drain(process.0)) {
                self.begin_fault(now, Fault::Down(process.0));
            }
        }
    }

    pub(crate) fn ready(&mut self, now: Duration, process: ProcessId) {
        if let Some(life) = self.lives.get_mut(&process).filter(|life| life.stopping.min(life.ended) > now) {
            life.ready = life.ready.min(now);
            self.end_fault(now, Fault::Drain(process.0));
            self.end_fault(now, Fault::Down(process.0));
        }
    }

    /// Notes that a node is told to drain.
    pub(crate) fn drain(&mut self, now: Duration, process: ProcessId) {
        self.note_stopping(now, process, Fault::Drain(process.0));
    }

    /// Notes that a node is told to stop without a drain.
    pub(crate) fn stop(&mut self, now: Duration, process: ProcessId) {
        self.note_stopping(now, process, Fault::Down(process.0));
    }

    fn note_stopping(&mut self, now: Duration, process: ProcessId, fault: Fault) {
        if let Some(life) = self.lives.get_mut(&process) {
            life.stopping = life.stopping.min(now);
            self.begin_fault(now, fault);
        }
    }

    /// Notes that a node ends, by itself or not.
    pub(crate) fn end(&mut self, now: Duration, process: ProcessId, is_killed: bool) {
        let node = process.0;
        let has_drained = !is_killed && self.has(Fault::Drain(node)) && !self.has(Fault::Down(node));
        if let Some(life) = self.lives.get_mut(&process).filter(|life| life.ended == Duration::MAX) {
            life.ended = now;
            life.has_drained = has_drained;
            life.was_killed = is_killed;
            self.end_fault(now, Fault::Pause(node));
            self.set(now, Fault::Down(node), !has_drained);
        }
    }

    /// Notes that nobody waits for the return of a node that has ended. It disturbs the cluster only until it is removed.
    pub(crate) fn retire(&mut self, now: Duration, node: usize, is_killed: bool) {
        let removed = if is_killed { now + REMOVED_WITHIN } else { now };
        for span in self.spans.iter_mut().filter(|span| span.fault.is_absence_of(node)) {
            span.to = span.to.min(removed);
        }
    }

    /// Whether a process has run without a pause during a time.
    pub(crate) fn has_run(&self, process: ProcessId, from: Duration, to: Duration) -> bool {
        self.lives.get(&process).is_some_and(|life| life.started <= from && to <= life.ended)
            && self.faults(from, to).all(|span| span.fault != Fault::Pause(process.0))
    }

    /// Those faults of a time that hit one of these nodes, or the network between them.
    pub(crate) fn faults_among(&self, nodes: &[usize], from: Duration, to: Duration) -> impl Iterator<Item = &Span> {
        self.faults(from, to).filter(move |span| self.concerns(span, nodes))
    }

    pub(crate) fn concerns(&self, span: &Span, nodes: &[usize]) -> bool {
        let has_started = || {
            self.lives
                .iter()
                .any(|((node, _), life)| nodes.contains(node) && life.started <= span.over() && span.from <= life.ready)
        };
        match span.fault {
            Fault::Loss(None) => true,
            Fault::Partition => {
                nodes.iter().any(|node| self.are_apart(nodes[0], *node, span.from, span.to)) || has_started()
            }
            Fault::NoSeed => has_started(),
            Fault::Loss(Some((one, other))) | Fault::Cut(one, other) | Fault::Lag(one, other) => {
                nodes.contains(&one) || nodes.contains(&other)
            }
            Fault::Reset(node)
            | Fault::Pause(node)
            | Fault::Drain(node)
            | Fault::Down(node)
            | Fault::Left(node)
            | Fault::Clock(node) => nodes.contains(&node),
        }
    }

    /// The faults that last at some moment of a time, or from which the cluster still recovers then.
    pub(crate) fn faults(&self, from: Duration, to: Duration) -> impl Iterator<Item = &Span> {
        self.spans.iter().filter(move |span| span.from <= to && from <= span.over())
    }

    /// Whether any process of a node runs at a time.
    pub(crate) fn runs_at(&self, node: usize, at: Duration) -> bool {
        self.lives.range((node, 0)..=(node, u32::MAX)).any(|(_, life)| (life.started..life.ended).contains(&at))
    }

    /// Whether a partition has two nodes on different sides during a time, or they still recover from that.
    pub(crate) fn are_apart(&self, one: usize, other: usize, from: Duration, to: Duration) -> bool {
        let ends = self.sides.iter().skip(1).map(|(at, _)| *at).chain([Duration::MAX]);
        self.sides.iter().zip(ends).any(|((at, sides), end)| {
            sides.get(one) != sides.get(other) && *at <= to && from <= end.saturating_add(RECOVERY)
        })
    }

    /// Whether cuts leave two nodes no way to each other during a time, not even through a third node.
    pub(crate) fn are_severed(&self, one: usize, other: usize, from: Duration, to: Duration) -> bool {
        let is_cut = |one: usize, other: usize| {
            self.faults(from, to).any(|span| span.fault == Fault::Cut(one.min(other), one.max(other)))
        };
        let mut running = self.lives.keys().map(|(node, _)| *node).filter(|node| self.runs_at(*node, from));
        is_cut(one, other) && running.all(|third| is_cut(one, third) || is_cut(third, other))
    }

    /// Whether nothing is wrong during a time, except that nodes drain and restart.
    pub(crate) fn has_only_drains(&self, from: Duration, to: Duration) -> bool {
        self.faults(from, to).all(|span| matches!(span.fault, Fault::Drain(_)))
    }

    /// When all members surely have a write that was made during a time, unless it was lost. This can be in the future.
    pub(crate) fn spread(&self, from: Duration, to: Duration) -> Duration {
        self.spread_despite(from, to, |_| true)
    }

    /// The same, if only some faults can delay it.
    pub(crate) fn spread_despite(&self, from: Duration, to: Duration, delays: impl Fn(&Span) -> bool) -> Duration {
        let mut from = from;
        let mut to = to.saturating_add(SPREAD);
        while let Some(over) = self.faults(from, to).filter(|span| delays(span)).map(Span::over).max() {
            if over == Duration::MAX {
                return over;
            }
            from = over + Duration::from_millis(1);
            to = to.max(from + REPAIR);
        }
        to
    }
}
