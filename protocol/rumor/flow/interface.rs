//! What a [`Flow`](super::Flow) is told, what it asks of its node, and what it decides.

use std::time::Duration;

use super::{positions::Position, writes::Writes};
use crate::rumor::{Gossip, Id, Place, Progress, View};

/// The node on which a flow runs. `T` is what runs a rumor, and `W` an own rumor that waits to start.
pub trait Host<P, T, W>: View<P> {
    /// Whether a node is in the group.
    fn is_member(&self, node: P) -> bool;

    /// Whether this node refuses calls, because it ends.
    fn is_stopping(&self) -> bool;

    /// Whether this node can begin another rumor of an origin.
    fn has_room_for(&self, origin: P) -> bool;

    /// How the actors of this node keep up with its own rumors.
    fn own_progress(&self) -> Progress;

    /// How long an origin waits for a member without progress.
    fn stall_time(&self) -> Duration;

    /// Whether the membership takes this life of a node to be over.
    fn has_ended(&self, node: P, life: u64) -> bool;

    /// Whether a membership runs, which declares a silent node dead.
    fn detects_failures(&self) -> bool {
        true
    }

    /// Whether a node has said farewell, so that it is asked for nothing.
    fn has_left(&self, _node: P) -> bool {
        false
    }

    /// Whether this node has said farewell itself, and has not rejoined.
    fn has_left_cluster(&self) -> bool {
        false
    }

    /// Returns for how long the node remembers a member that has failed or left.
    fn forget_after(&self) -> Duration {
        crate::swim::SwimConfig::default().forget_after
    }

    /// Whether another node than this origin is out of reach, or has failed since that time.
    fn misses_another(&self, origin: P, since: Duration) -> bool;

    /// Marks a rumor that has to wait, so that the node runs it before it ends.
    fn promise(&self, rumor: &mut T);

    /// Whether the sender of an own rumor has stopped waiting for its start.
    fn is_abandoned(&self, rumor: &W) -> bool;
}

/// What a flow needs in each call.
#[derive(Debug)]
pub struct Context<'a, P, M, H> {
    /// The time since the node started.
    pub now: Duration,
    /// The spreading in the same group, which knows the rumors that were seen.
    pub gossip: &'a mut Gossip<P, M>,
    /// The node.
    pub host: &'a H,
}

/// What can happen to a flow.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Input<P, T, W> {
    /// A rumor of another node is new here. `messages` and `bytes` give its size. It has a `place` if it needs an order,
    /// and follows the rumor with replay whose sequence is `replayed`.
    Arrived { id: Id<P>, place: Option<Place>, replayed: u64, messages: u64, bytes: usize, is_news: bool, rumor: T },
    /// This node wants to start a rumor. At `due`, it starts even if a member is too far behind.
    Submitted { rumor: W, due: Option<Duration> },
    /// This node has started a rumor, at the [place](super::Flow::next_place) that it was given. It `is_write` if it has nothing but
    /// writes of shared values.
    Started { id: Id<P>, place: Place, messages: u64, bytes: usize, replay: bool, is_write: bool },
    /// A peer has taken the own rumor with this `sequence`.
    Taken { sequence: u64 },
    /// The former process of this node has come this far, and perhaps no member knows.
    Recalled(Position<P>),
    /// The origin of a [missing](super::Flow::note_request) rumor does not hold it, or has refused the request.
    Denied { id: Id<P>, is_refusal: bool },
    /// A question that was `asked` at that time has ended.
    Answered { from: P, question: Question, asked: Duration, reply: Reply<P> },
    /// A peer enters the group through this node.
    PeerEntered(P),
    /// This node has restarted with its state, or members have taken it for dead.
    Returned,
    /// The timer has expired.
    Timer,
}

/// What the driver has to do.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Output<P, T, W> {
    /// Run this rumor.
    Perform(T),
    /// Drop this rumor, which has been reported as lost.
    Skip(T),
    /// Report that `missed` messages of `origin` are lost.
    Gap { origin: P, missed: u64 },
    /// Let the spreading [seek](Gossip::seek) this rumor.
    Seek(Id<P>),
    /// Ask other members for this rumor, because its origin has ended.
    SeekAmongMembers(Id<P>),
    /// Start this own rumor.
    Start(W),
    /// Refuse this own rumor, because too many wait.
    Refuse(W),
    /// Ask a peer, and report the end of the question once.
    Ask { to: P, question: Question },
    /// Report that the own rumors no longer wait for this member.
    LeftBehind(P),
    /// Give [`Input::Timer`] after this time, in place of an earlier timer.
    Timer(Duration),
}

/// What one flow asks another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Question {
    /// Do you have my rumors before `mark`? They have at least this `age`. The question also tells of rumors that the peer has not heard of.
    Progress { mark: Place, age: Duration },
    /// Which positions do you know, unless they have this `digest`? A peer with others asks back, if the question `is_mutual`.
    Positions { digest: u64, is_mutual: bool },
    /// How far have you come yourself?
    OwnPosition,
    /// How far had you come with the rumors that have at least this `age`, and which of your rumors were only writes?
    EarlierPositions { age: Duration },
}

/// How a question ends.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant describes its fields")]
pub enum Reply<P> {
    /// The peer has all rumors that it was asked about.
    Reached,
    /// It lacks some. The number changes whenever it runs one.
    Behind(u64),
    /// It is in this `life`, and knows these `positions`.
    Positions { life: u64, positions: Vec<Position<P>> },
    /// The same, with its own rumors that were only `writes`.
    History { life: u64, positions: Vec<Position<P>>, writes: Writes },
    /// It has ended, is not in the group, or is of a release that cannot tell.
    Unable,
    /// It has not answered.
    Silent,
}
