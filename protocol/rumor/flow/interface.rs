//! What a [`Flow`](super::Flow) is told, what it asks of its node, and what it decides.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use crate::{
    clock::HybridTime,
    rumor::{Gossip, Head, Progress, StreamId, View},
};

/// The node on which a flow runs. `W` is an own rumor that waits to start.
pub trait Host<P, W>: View<P> {
    /// Whether a node is in the group.
    fn is_member(&self, node: P) -> bool;

    /// Whether this node is ready, so that its program can hear of a gap.
    fn is_ready(&self) -> bool;

    /// Returns the time of the node's clock [without raises](crate::clock::HybridClock::unraised).
    fn unraised_clock(&self, now: Duration) -> HybridTime {
        self.clock(now)
    }

    /// How the actors of this node keep up with its own rumors.
    fn own_progress(&self) -> Progress;

    /// How long an origin waits for a member without progress.
    fn stall_time(&self) -> Duration;

    /// Whether a node has said farewell, so that it is asked for nothing.
    fn has_left(&self, node: P) -> bool;

    /// Whether another node than this origin is out of reach, or has failed since that time.
    fn misses_another(&self, origin: P, since: Duration) -> bool;

    /// Returns the stamp of the last edit that has listed nodes in this node's view alone. No other node has heard of it, and this
    /// node has not heard of theirs.
    fn private_edit(&self) -> HybridTime;

    /// Whether the sender of an own rumor has stopped waiting for its start.
    fn is_abandoned(&self, rumor: &W) -> bool;
}

/// What a flow needs in each call.
#[derive(Debug)]
pub struct Context<'a, P, M, H> {
    /// The time since the node started.
    pub now: Duration,
    /// The spreading in the same group, which has the streams.
    pub gossip: &'a mut Gossip<P, M>,
    /// The node.
    pub host: &'a H,
}

/// What can happen to a flow.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Input<P, W> {
    /// This node wants to start a rumor. At `due`, it starts even if a member is too far behind.
    Submitted { rumor: W, due: Option<Duration> },
    /// A question has ended.
    Answered { from: P, question: Question<P>, reply: Reply },
    /// The timer has expired.
    Timer,
}

/// What the driver has to do.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Output<P, W> {
    /// Let the spreading [fetch](Gossip::fetch) these rumors.
    Fetch { holder: P, stream: StreamId<P>, sequences: RangeInclusive<u64> },
    /// Start this own rumor, and [report](super::Flow::note_started) that.
    Start(W),
    /// Refuse this own rumor, because too many wait.
    Refuse(W),
    /// Ask a peer, and report the end of the question once.
    Ask { to: P, question: Question<P> },
    /// Report that the own rumors no longer wait for this member.
    LeftBehind(P),
    /// Give [`Input::Timer`] after this time, in place of an earlier timer.
    Timer(Duration),
}

/// What one flow asks another.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Question<P> {
    /// Have your cursors reached these `heads` of my streams? `mark` names the question for its asker.
    Progress { mark: u64, heads: Arc<[Head<P>]> },
    /// The same, and do you hold these last rumors for others? I am about to end.
    Custody(Arc<[Head<P>]>),
    /// Which of these rumors do you hold?
    Holds { stream: StreamId<P>, sequences: RangeInclusive<u64> },
    /// What does your clock show? The drivers exchange their readings.
    Clock,
}

/// How a question ends.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Reply {
    /// The peer has all that it was asked about.
    Reached,
    /// It lacks some rumors. The number changes whenever it runs one.
    Behind(u64),
    /// It holds the rumors with these `sequences`. It `is_sending` if the stream is that of its present process.
    Holds { sequences: Vec<RangeInclusive<u64>>, is_sending: bool },
    /// It has ended, or is not in the group.
    Unable,
    /// It has not answered.
    Silent,
}
