//! [`Exemption`]: each reason for which a check lets something pass that it would otherwise report.
//!
//! Each one holds only for the time and the nodes concerned, and quotes the words of the manual that allow it. A test looks them up.

use crate::edits::allowance::Allowance;

/// A swarm counts the seeds in which each one applies. One that applies in most seeds may hide faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exemption {
    // Views and clusters.
    /// A member has lied about the origin, or has said that a node which was down had left.
    ///
    /// `SECURITY.md`: "It can also lie"
    MemberLies,
    /// A node has moved from or to this node's cluster while its former one could still find it.
    ///
    /// `docs/nodes.md`: "Two clusters merge in only three cases"
    ClustersMayHaveMerged,
    /// A newcomer's former cluster and its seed have each put a set of their own under the group's name, and have both let it in.
    ///
    /// `docs/groups.md`: "It copies only that one view"
    OtherSetWasCopied,
    /// The nodes between these two have ended before they can have introduced them to each other.
    ///
    /// `docs/semantics.md`: "Each node has its own view of every group"
    OverlayMayBeCut,
    /// The dead member has never answered.
    ///
    /// `docs/semantics.md`: "that never answered, stays there as `unreachable`"
    NeverHeardOfDeadMember,
    /// The seed of this newcomer has ended, so it may not have joined.
    ///
    /// `docs/lifecycle.md`: "A silent seed keeps new nodes waiting"
    SeedHasEnded,
    /// The node with the local put first heard of the member after its restart, and cannot know that it has lost the group.
    ///
    /// `docs/groups.md`: "An edit by `local.groups` stays on its node"
    RestartWasUnnoticed,
    /// The member has stopped cleanly since the put, and has no disk.
    ///
    /// `docs/groups.md`: "A node that stops cleanly without a data directory leaves the groups"
    StoppedWithoutDisk,
    /// Another view had listed the newcomer before the rumor was sent, and no removal has ended the stay that this can begin.
    ///
    /// `docs/semantics.md`: "a member that sends a rumor to a node also begins its stay"
    StayBeganAsGuest,
    /// No shared edit has replaced the private edits of this node.
    ///
    /// `docs/groups.md`: "Private edits let views differ on purpose"
    LocalEdits,
    /// Nobody notices that this node has ended.
    ///
    /// `docs/scenarios.md`: "Without it, nodes detect no failures"
    NoMembership,
    /// Nodes keep trying a silent member through others while its group lists it.
    ///
    /// `docs/semantics.md`: "Messages bypass a cut link through a third node"
    DetourToSilentMember,
    /// Members retain so few rumors that they still offer each other different ones.
    ///
    /// `docs/limits.md`: "the rumors of each group that a node retains"
    RetentionsDiffer,
    /// The former process had been told to stop when it heard of the member's end.
    ///
    /// `docs/deploying.md`: "keeps the members as they were when it was told to stop"
    HeardWhileStopping,
    /// An edit has just named the dead node, which is probed again.
    ///
    /// `docs/groups.md`: "named by a `put` or an `add`, and not removed since"
    NamedByEdit,
    /// A member may have missed the farewell, and has passed its verdict on.
    ///
    /// `docs/failures.md`: "A refused connection is evidence"
    FarewellDuringFault,
    /// The observer has ended, or the address had its next process, before a verdict was due.
    ///
    /// `docs/failures.md`: "All members remove a killed node from their views"
    ObserverHadNoTime,
    /// An operator had removed the node from `all`, so that its end is no event there.
    ///
    /// `docs/groups.md`: "A node that was removed from `all` returns when it starts again"
    RemovedFromCluster,
    /// The node holds a view of a group that it is not in.
    ///
    /// `docs/semantics.md`: "Each node has its own view of every group"
    OutsiderHasStaleView,
    /// The member is at its limit of groups, and lacks this one.
    ///
    /// `docs/groups.md`: "It gets the group when another one is deleted"
    NoRoomForGroup,

    // Messages that have not run.
    /// The message was sent before its receiver was ready and certainly in the group, or to a former life.
    ///
    /// `docs/semantics.md`: "a group with the edit that lists it, and at the earliest when it starts"
    BeforeEntry,
    /// The edits leave open whether the receiver was a member, or the origin did not list it.
    ///
    /// `docs/scenarios.md`: "Sometimes the history does not decide whether a node is a member"
    StayIsOpen,
    /// A node has joined a cluster without seeds, in which the simulator does not follow when it became ready.
    ///
    /// `docs/semantics.md`: "a group with the edit that lists it, and at the earliest when it starts"
    EntryIsUnknown,
    /// The edit that lists the node was under way when the rumor was sent, so the checks cannot tell which came first.
    ///
    /// `docs/scenarios.md`: "Sometimes the history does not decide whether a node is a member"
    SentDuringEdit,
    /// The origin was still joining, and has told the sender that it has sent nothing.
    ///
    /// `docs/lifecycle.md`: "A node that is still joining does not answer for a group"
    RefusedWhileJoining,
    /// The origin was paused while its send waited for a member or a seed, and the send has failed.
    ///
    /// `docs/semantics.md`: "Every call ends at its deadline"
    SendTimedOutInPause,
    /// A wrong clock has judged the rumor, because the origin and the newcomer had not heard of each other's event.
    ///
    /// `docs/semantics.md`: "A wrong clock judges the rumor before its origin has heard of the entry"
    WrongClockJudged,
    /// The rumor has `replay` and precedes the node's stay, and the node has run a later one of its stream in an earlier stay.
    ///
    /// `docs/semantics.md`: "as long as members retain it, and the node has passed no later rumor of its origin for that service"
    ReplayWasPassed,
    /// No member can still hold the rumor. The receiver has reported a gap of that origin, of which the message uses up one unit.
    ///
    /// `docs/semantics.md`: "A member gets a gap if it is away for longer than the others retain a rumor"
    WithinGap,
    /// The same, although another member than the origin holds the rumor. That member was out of reach.
    ///
    /// `docs/rumors.md`: "a holder that is out of reach"
    HolderWasOutOfReach,
    /// The run has gone on for up to the retention age, until the gap had come.
    ///
    /// `docs/rumors.md`: "Then it waits until the rumor has reached the retention age"
    GapIsAwaited,
    /// The message uses up one unit of a counter of its sender or its receiver.
    ///
    /// `docs/semantics.md`: "A message that cannot be delivered or read is logged and"
    Counted,
    /// The gap counts messages that a crash has interrupted, of which each uses up one unit of `data.skipped`.
    ///
    /// `docs/rumors.md`: "are a gap, although they may have run"
    GapOfCrash,
    /// The origin is gone without having handed the rumor over, and no member that runs has performed it or a later one.
    ///
    /// `docs/semantics.md`: "No member is left that knew of the rumor"
    HoldersHaveEnded,
    /// The group has had more streams than its members remember, and later ones have raised the floor above the rumor.
    ///
    /// `docs/semantics.md`: "The rumor lies below a floor"
    BelowFloor,
    /// The sender was killed while the message can have been in its queue.
    ///
    /// `docs/semantics.md`: "No member is left that knew of the rumor"
    SenderHasEnded,
    /// The sender has stopped cleanly while its rumor waited for a missing method, and has a disk.
    ///
    /// `docs/rumors.md`: "saves the others in its data directory"
    LeftToNextProcess,
    /// The receiver was killed while the message can have been in its mailbox.
    ///
    /// `docs/semantics.md`: "ends with the actor, as in actix"
    ReceiverWasKilled,
    /// The sender or the receiver has ended while the message was under way, and has said that it kept some.
    ///
    /// `docs/lifecycle.md`: "reports what it could not hand over"
    ReportedByDrain,
    /// The rumors that a newcomer has missed begin before its entry, and nobody holds the first one that it is owed.
    ///
    /// `docs/rumors.md`: "its gap also counts the earlier ones"
    GapSpansEntry,
    /// The member has missed some rumors of a stream that later ones can have pushed out of its table, with those that it had run.
    ///
    /// `docs/rumors.md`: "The same holds in a stream that the member has"
    GapSpansFloor,
    /// The member has reported a gap for a rumor that another one holds, while a clock was off by enough to make it look expired.
    ///
    /// `docs/rumors.md`: "A wrong clock can make a rumor look older"
    RumorLookedExpired,
    /// The node has counted an overflow of the record concerned.
    ///
    /// `docs/limits.md`: "When a record overflows"
    RecordIsFull,

    // Calls and delays.
    /// The node that was late was paused at that time.
    ///
    /// `docs/scenarios.md`: "The node is suspended, or continues"
    NodeWasPaused,
    /// A drain has taken longer because keys moved. Its time then counts from the move of its last key.
    ///
    /// `docs/lifecycle.md`: "A drain goes on for up to five minutes while"
    KeysWereMoving,
    /// A call has failed or was late while the caller, the callee or the network between them had a fault. This excuses no loss.
    ///
    /// `docs/semantics.md`: "`DeadlineExceeded` for each member that has not answered"
    CallDuringFault,
    /// A fault has kept the hosts of two instances apart, or has ended just before.
    ///
    /// `docs/semantics.md`: "During a partition, each side runs an instance"
    OverlapDuringFault,
    /// The first nodes were still finding each other.
    ///
    /// `docs/semantics.md`: "nodes that start together can each run one until they have met"
    OverlapWhileForming,
    /// A host has restarted from its disk while the only seed was paused, and the two hosts had not met since.
    ///
    /// `docs/semantics.md`: "nodes that start together can each run one until they have met"
    OverlapWhileSeedIsPaused,
    /// The singleton had no instance that had run in one place for some seconds.
    ///
    /// `docs/semantics.md`: "reaches the instance whenever that runs there"
    InstanceWasMoving,
    /// The node of a higher term has ended during a fault.
    ///
    /// `docs/semantics.md`: "The node that used that term may have ended before any other heard of it"
    TermEndedWithItsNode,

    // Values and topics.
    /// A writer without a disk has ended during a fault, or so has each holder of a replicated write.
    ///
    /// `docs/values.md`: "They also succeed if no member answers"
    WriterHasEnded,
    /// The writer has not stayed in the group since its write.
    ///
    /// `docs/scenarios.md`: "A value lasts while its writer stays in the group"
    WriterHasLeftGroup,
    /// The write has had no time to spread since the last fault.
    ///
    /// `docs/values.md`: "A read can be stale"
    WriteIsSpreading,
    /// No seed was ready at some time since the write, and the node that lacks it has started since.
    ///
    /// `docs/lifecycle.md`: "Such a node answers as an empty cluster"
    NoSeedWasReady,
    /// The clock of the seed is more than an hour behind.
    ///
    /// `docs/semantics.md`: "While its clock is over an hour behind, it refuses the others"
    SeedClockIsBehind,
    /// A wrong clock has stamped a write to this key.
    ///
    /// `docs/values.md`: "can win over later writes for up to two hours"
    WrongClock,
    /// The subscriber has had no message of a publisher that is cut off from it.
    ///
    /// `docs/topics.md`: "One loss has no gap"
    PublisherWasCutOff,
    /// The publisher was out of reach, and the gap has come within the time of its removal.
    ///
    /// `docs/topics.md`: "The gap for a publisher that has fallen silent comes when"
    GapCameWithVerdict,

    /// History leaves open whether a node is in an edited group.
    ///
    /// `docs/scenarios.md`: "Sometimes the history does not decide whether a node is a member"
    Edit(Allowance),
}

impl Exemption {
    pub(crate) fn name(&self) -> String {
        format!("{self:?}")
    }
}
