//! [`Exemption`]: each reason for which a check lets something pass that it would otherwise report.

use crate::edits::allowance::Allowance;

/// A swarm counts the seeds in which each one applies. One that applies in most seeds may hide faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exemption {
    // Some checks do not apply.
    /// A member sends messages in the names of others, so order and gaps are not checked. A lie can also take a node out of its groups.
    MemberLies,
    /// The check of edits takes the place of those that assume one fixed group.
    GroupsAreEdited,
    /// Members can miss rumors, so only the rumors of clients are traced to each member.
    FewRumorsAreRetained,

    // Views and clusters.
    /// A node has moved to another cluster while its former one could still find it.
    ClustersMayHaveMerged,
    /// A node has ended before it can have introduced its neighbours to each other.
    OverlayMayBeCut,
    /// An address that has never answered stays in its groups.
    NeverHeardOfDeadMember,
    /// The seed of a newcomer has ended, so that one may not have joined.
    SeedHasEnded,
    /// A node that first hears of a member after its restart cannot know that it has lost its groups.
    RestartWasUnnoticed,
    /// A node with local edits has a view of its own.
    LocalEdits,
    /// Without membership, nobody notices that a node has ended.
    NoMembership,
    /// Nodes keep trying a silent member through others while its group lists it.
    DetourToSilentMember,

    // Messages that have not run.
    /// The message was sent before its receiver was ready, or to a former life.
    BeforeEntry,
    /// Clocks that disagree on the age of a rumor can make it look older than a newcomer.
    WrongClockRate,
    /// The receiver has reported a gap of that origin, of which the message uses up one unit.
    WithinGap,
    /// The message uses up one unit of a counter of its sender or its receiver.
    Counted,
    /// The message uses up one unit of `data.skipped`.
    SkippedInCrash,
    /// The sender or the receiver had left the cluster.
    NodeHasLeft,
    /// The origin has ended without handing the rumor over, and no member that ran all the time has it.
    HoldersHaveEnded,
    /// A crash can lose the node's own rumors that it has sent during its last write.
    OwnRumorInCrash,
    /// The sender was killed or stopped with its queue.
    SenderHasEnded,
    /// The receiver was killed with its mailbox.
    ReceiverWasKilled,
    /// A drain has reported that it could not hand over its messages.
    ReportedByDrain,
    /// No seed could tell a newcomer which rumors predate it, so its gap may include them.
    NewcomerWithoutSeed,

    // Calls and delays.
    /// A start was slow during a fault, other than one member that hangs.
    SlowStartDuringFault,
    /// `gossip.send` was slow during a fault, other than a cut link that its origin knows of.
    SlowSendDuringFault,
    /// A member has lagged during a fault, other than cuts that a third node bridges.
    FloodDuringFault,
    /// Origins wait for a member with a backlog.
    SlowMember,
    /// The node that was late was paused.
    NodeWasPaused,
    /// A call has failed during a fault, other than drains of other nodes and a short pause of its caller.
    CallDuringFault,
    /// Two instances of a singleton have run during a fault other than drains.
    OverlapDuringFault,
    /// Two instances have run while the first nodes were still finding each other.
    OverlapWhileForming,
    /// The process with a higher term has ended, and may have told nobody of it.
    TermOfEndedNode,

    // Values and topics.
    /// A writer without a disk has ended during a fault, or so has each holder of a replicated write.
    WriterHasEnded,
    /// A write has had no time to spread since the last fault.
    WriteIsSpreading,
    /// Nodes have started while no seed was ready, and could not find the members that had the write.
    NoSeedWasReady,
    /// A wrong clock has stamped a write to the key, or has begun a term.
    WrongClock,
    /// Nothing tells a subscriber of a publisher that is cut off from it since before its first message.
    PublisherWasCutOff,
    /// A subscriber learns that a publisher is out of reach only when the members remove it, which can take longer than the stall time.
    GapCameWithVerdict,

    /// History leaves open whether a node is in an edited group.
    Edit(Allowance),
}

impl Exemption {
    pub(crate) fn name(&self) -> String {
        format!("{self:?}")
    }
}
