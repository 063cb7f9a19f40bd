//! [`MemberRecord`]: what a node keeps of each peer.

use super::standing::{Claim, Incarnation, Status, supersedes};
use crate::time::{Seconds, SignedSeconds};

/// Who has heard from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Contact {
    /// Nobody since an operator has put it here, and this node has yet to ask it.
    Pending(PriorStanding),
    /// Nobody, and it has not answered this node.
    Unreachable(PriorStanding),
    /// A former process of this node, which has stored no status. The peer counts as failed, but there is no verdict to pass on.
    Stored,
    /// Another node, which has sent news of it.
    Reported,
    /// This node, so that its accusations count here.
    Answered,
}

/// What a peer was before an operator put it here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum PriorStanding {
    Unknown,
    /// A node had heard from it, so it is removed again if it does not answer.
    Member,
}

/// What this node owes the members about a peer that was put here, or has joined through it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum PeerIntroduction {
    /// To ask the peer when this node's turn comes, and then to tell them.
    Waiting,
    /// To tell them.
    Owed,
    /// Nothing, because they have had news of it.
    Done,
}

/// What the next probe of a peer does besides. See [`Output::Probe`](super::Output::Probe).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ProbeExtras {
    /// It asks for a merge of the clusters, in any life of the peer: an operator has named it, and no life has been heard of since.
    pub(super) merge: bool,
    /// It tells the peer that it is a member, because it was restarted.
    pub(super) welcome: bool,
    /// It asks what the peer says of itself, because others have reported its present life.
    pub(super) inquire: bool,
}

/// What is kept of each peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct MemberRecord<P> {
    pub(super) peer: P,
    pub(super) incarnation: Incarnation,
    pub(super) claim: Claim,
    pub(super) contact: Contact,
    pub(super) introduction: PeerIntroduction,
    pub(super) extras: ProbeExtras,
    /// Whether an operator has removed it.
    pub(super) expelled: bool,
    /// Whether it has answered the last probe only through a relay, and nothing directly since.
    pub(super) indirect: bool,
    /// Whether it has been probed in the present pass over the members.
    pub(super) visited: bool,
    /// When it was removed, or became unreachable. It is negative if a former process of this node saw that.
    pub(super) since: SignedSeconds,
    /// Whether its record has expired, so that only a tombstone is left. See `forgetting.rs`.
    pub(super) is_tombstone: bool,
    /// When this node last sent it something out of turn, which it does at most once a second.
    pub(super) nudged: Seconds,
    /// From when its accusations are believed again, after it has been cut off. See `rejoin.rs`.
    pub(super) believed_from: Seconds,
    /// How many turns of its life others have reported since it stated one itself.
    pub(super) ahead: u16,
}

impl<P> MemberRecord<P> {
    /// Creates the entry of a peer that an operator put in a group.
    pub(super) const fn placed(peer: P) -> Self {
        Self {
            peer,
            incarnation: Incarnation::of_life(0),
            claim: Claim::Alive,
            contact: Contact::Pending(PriorStanding::Unknown),
            introduction: PeerIntroduction::Done,
            extras: ProbeExtras { merge: true, welcome: false, inquire: false },
            expelled: false,
            indirect: false,
            visited: false,
            since: SignedSeconds::ZERO,
            is_tombstone: false,
            nudged: Seconds::ZERO,
            believed_from: Seconds::ZERO,
            ahead: 0,
        }
    }

    /// Creates the entry of a peer that is known from news.
    pub(super) fn reported(peer: P, incarnation: Incarnation, claim: Claim) -> Self {
        Self { incarnation, claim, contact: Contact::Reported, extras: ProbeExtras::default(), ..Self::placed(peer) }
    }

    /// Creates the entry of a living peer that has answered this node.
    pub(super) fn met(peer: P, incarnation: Incarnation) -> Self {
        Self { contact: Contact::Answered, ..Self::reported(peer, incarnation, Claim::Alive) }
    }

    pub(super) const fn has_answered(&self) -> bool {
        matches!(self.contact, Contact::Answered)
    }

    /// Notes that it is removed or unreachable from this second on.
    pub(super) const fn date(&mut self, second: Seconds) {
        self.since = SignedSeconds::new(second.get().cast_signed());
        self.nudged = second;
    }

    /// Returns for how many whole seconds it has been removed or unreachable at least.
    pub(super) const fn age(&self, second: Seconds) -> u64 {
        (second.get() as u64).saturating_add_signed(-1 - self.since.get() as i64)
    }

    /// Returns whether it has failed or left, and has not been heard of since. An operator may have put it again.
    pub(super) const fn has_ended(&self) -> bool {
        matches!(self.claim, Claim::Dead | Claim::Left) && !self.expelled
    }

    /// Returns whether something may be sent to it out of turn in this second, and notes that it is.
    pub(super) fn nudge(&mut self, second: Seconds) -> bool {
        std::mem::replace(&mut self.nudged, second) != second
    }

    /// Notes that an operator adds the peer again, so that its removal and suspicions are forgotten.
    pub(super) const fn place_again(&mut self) {
        if let Contact::Stored | Contact::Reported | Contact::Answered = self.contact {
            self.contact = Contact::Pending(PriorStanding::Member);
        }
        self.expelled = false;
        self.extras.merge = true;
        self.visited = false;
    }

    pub(super) const fn status(&self) -> Status {
        match (self.contact, self.claim) {
            _ if self.expelled => Status::Expelled,
            (Contact::Pending(_), _) => Status::Pending,
            (Contact::Unreachable(_), _) => Status::Unreachable,
            (_, Claim::Alive) => Status::Alive,
            (_, Claim::Suspect) => Status::Suspect,
            (_, Claim::Dead) => Status::Failed,
            (_, Claim::Left) => Status::Left,
        }
    }

    /// Merges a claim into what is known. Returns whether anything changed.
    ///
    /// Any claim means that some node has heard from the peer, because accusations and verdicts are about members, too.
    pub(super) fn merge(&mut self, incarnation: Incarnation, claim: Claim) -> bool {
        let is_first_status = self.contact == Contact::Stored && incarnation.life >= self.incarnation.life;
        let wins = is_first_status || supersedes((incarnation, claim), (self.incarnation, self.claim));
        let is_first = is_first_status || matches!(self.contact, Contact::Pending(_) | Contact::Unreachable(_));
        if is_first {
            self.contact = Contact::Reported;
        }
        if wins {
            self.incarnation = incarnation;
            self.claim = claim;
        }
        self.extras.merge &= incarnation.is_passive();
        wins || is_first
    }
}
