//! [`Schedule`]: when a replica compares, and with whom.

use std::time::Duration;

use crate::{group::Group, identity::Nid};

/// The pause between two comparisons. It doubles from the first to the second while they find nothing. Both are guesses.
const PAUSE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(16)];

/// The pause after a failure while the replica is catching up. Members refuse a newcomer until they have heard of it.
const SOON: Duration = Duration::from_millis(50);

/// After how many peers that are catching up themselves, or after what time, a replica takes itself for caught up. Both are guesses.
const MOST_ASKED: usize = 16;
const LONGEST: Duration = Duration::from_secs(2);

/// When a replica compares, and with whom.
///
/// A new replica *catches up*: it asks one member after another until it has met one that has caught up. From then on it compares with
/// random members, and sooner with one that is known to differ or to be new.
#[derive(Debug, Default)]
pub struct Schedule {
    /// When the next comparison is due, and when the last one has ended.
    due: Duration,
    ended: Option<Duration>,
    pause: Duration,
    preferred: Option<Nid>,
    last: Option<Nid>,
    /// The next member on the ring.
    successor: Option<Nid>,
    /// How many peers have been asked while catching up, and since when.
    asked: usize,
    began: Option<Duration>,
    has_caught_up: bool,
}

impl Schedule {
    /// Returns whether the replica has what the members had when it began, as far as it can tell.
    pub fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    /// Returns when the next comparison is due.
    pub fn due(&self) -> Duration {
        self.due
    }

    /// Notes the members. A newcomer that does not use values yet gets them, because the member before it on the ring compares with it.
    pub fn set_members(&mut self, me: &Nid, members: &Group) {
        let successor = members.around(me).map(|[_, next]| next);
        if std::mem::replace(&mut self.successor, successor) != successor {
            self.preferred = successor.filter(|_| self.has_caught_up);
        }
        self.hurry();
    }

    /// Notes that a member was restarted.
    pub fn restarted(&mut self, member: Nid) {
        if self.successor == Some(member) {
            self.differs(member);
        }
    }

    /// Notes that a member holds other values.
    pub fn differs(&mut self, member: Nid) {
        self.preferred = Some(member);
        self.hurry();
    }

    fn hurry(&mut self) {
        self.pause = Duration::ZERO;
        self.due = self.due.min(self.ended.map_or(Duration::ZERO, |ended| ended + PAUSE[0]));
    }

    /// Begins a comparison, and returns the peer, unless there is none. `draw` is a random number.
    pub fn begin(&mut self, now: Duration, me: &Nid, members: &Group, draw: u64) -> Option<Nid> {
        self.began.get_or_insert(now);
        // nothing is due until this one has ended, unless something asks for it meanwhile
        (self.due, self.ended) = (now + PAUSE[1], None);
        let after =
            |member: &Nid| members.around(member).map(|[_, next]| next).filter(|next| next != me).or(self.successor);
        let random = || {
            members
                .member((draw % members.len().max(1) as u64) as usize)
                .map(|(_, member)| member.nid)
                .filter(|nid| nid != me)
        };
        let in_turn = self.last.filter(|_| !self.has_caught_up).and_then(|last| after(&last));
        self.last = self
            .preferred
            .take()
            .filter(|member| members.contains(member))
            .or(in_turn)
            .or_else(random)
            .or(self.successor);
        self.has_caught_up |= self.last.is_none();
        self.last
    }

    /// Notes the end of a comparison. `outcome` says whether the replicas differed and whether the peer had caught up, or is `None` after
    /// a failure.
    pub fn end(&mut self, now: Duration, peers: usize, outcome: Option<(bool, bool)>) {
        self.asked += usize::from(outcome.is_some());
        self.has_caught_up |= outcome.is_some_and(|(_, has_caught_up)| has_caught_up)
            || self.asked >= peers.min(MOST_ASKED)
            || self.began.is_some_and(|began| now.saturating_sub(began) >= LONGEST);
        let differed = outcome.is_some_and(|(differed, _)| differed);
        self.pause = if differed { PAUSE[0] } else { (2 * self.pause).clamp(PAUSE[0], PAUSE[1]) };
        let pause = match outcome {
            _ if self.has_caught_up => self.pause,
            Some(_) => Duration::ZERO,
            None => SOON,
        };
        (self.due, self.ended) = (now + pause, Some(now));
    }
}
