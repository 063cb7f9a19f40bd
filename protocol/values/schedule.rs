//! [`Schedule`]: when a replica compares, and with whom.

use std::{collections::BTreeSet, time::Duration};

use super::search::{CatchUpSearch, Confirmation, Outcome};
use crate::{group::Group, identity::Nid};

/// The pause between two comparisons. It doubles from the first to the second while they find nothing. Both are guesses.
const PAUSE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(16)];

/// The first pause of a replica that is catching up, and that between two pulls for members that hand over. A guess.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(25);

/// The most comparisons at a time. A guess.
const MAX_CONCURRENT_COMPARISONS: usize = 32;

/// When a replica compares, and with whom.
///
/// A new replica *catches up*: it asks the members until it has met one that has caught up, or knows that there is none. From then on it
/// compares with random members, and sooner with one that is known to differ or to be new.
#[derive(Debug)]
pub struct Schedule {
    /// When the next comparison is due, and when the last one has ended.
    due: Duration,
    ended: Option<Duration>,
    pause: Duration,
    preferred: Option<Nid>,
    last: Option<Nid>,
    /// The member that a new replica asks before all others.
    near: Option<Nid>,
    /// The next member on the ring.
    successor: Option<Nid>,
    /// The peers of the comparisons under way, and the one that brings entries while the replica catches up.
    asking: BTreeSet<Nid>,
    source: Option<Nid>,
    /// A member that waits until this replica has its values, and when such a member can be served next.
    urging: (Option<Nid>, Duration),
    /// `None` once the replica has caught up.
    search: Option<CatchUpSearch>,
    /// Whether the node knows who the members are.
    is_settled: bool,
    /// Whether the membership has to confirm the members before the search can end without one that has caught up.
    needs_confirmation: bool,
    has_had_company: bool,
    /// Whether a member has ever shown other values.
    is_told: bool,
    /// Whether the search has ended although members were silent.
    has_doubts: bool,
}

impl Default for Schedule {
    fn default() -> Schedule {
        let search = Some(CatchUpSearch::default());
        Schedule {
            due: Default::default(),
            ended: Default::default(),
            pause: Default::default(),
            preferred: Default::default(),
            last: Default::default(),
            near: None,
            successor: Default::default(),
            asking: Default::default(),
            source: Default::default(),
            urging: Default::default(),
            search,
            is_settled: true,
            needs_confirmation: false,
            has_had_company: false,
            is_told: false,
            has_doubts: false,
        }
    }
}

impl Schedule {
    /// Returns whether the replica has what the members had when it began.
    pub fn has_caught_up(&self) -> bool {
        self.search.is_none()
    }

    /// Returns whether it has caught up without leaving out a silent member.
    pub fn is_sure(&self) -> bool {
        self.has_caught_up() && !self.has_doubts
    }

    /// Returns whether a member is bringing entries to a replica that catches up.
    pub fn is_pulling(&self) -> bool {
        self.source.is_some()
    }

    /// Returns whether no node has answered the search, so that this node may be the one that is cut off.
    pub fn lacks_witness(&self) -> bool {
        self.search.as_ref().is_some_and(|search| !search.has_witness)
    }

    /// Returns whether the search needs a witness, and has no member left whose silence would make it look for one.
    pub fn awaits_outsider(&self) -> bool {
        self.search.as_ref().is_some_and(CatchUpSearch::doubts_removal) && self.awaited().next().is_none()
    }

    /// Notes that a node outside of the group has answered.
    pub fn note_witness(&mut self) {
        if let Some(search) = &mut self.search {
            search.has_witness = true;
        }
    }

    /// Returns whether the group has had another member.
    pub fn has_had_company(&self) -> bool {
        self.has_had_company
    }

    /// Returns whether a member is known to hold values that this replica has yet to pull.
    pub fn expects_values(&self) -> bool {
        self.urging.0.is_some() || self.is_told
    }

    /// Iterates over the members that keep the replica from catching up.
    pub fn awaited(&self) -> impl Iterator<Item = &Nid> {
        let silent = self.search.iter().flat_map(CatchUpSearch::silent).filter(|member| !self.asking.contains(member));
        silent.chain(&self.asking)
    }

    /// Notes that the replica has been whole before, as one from a disk has. It catches up with one round of attempts.
    pub fn resume(&mut self) {
        self.search = Some(CatchUpSearch::brief());
        self.due = Duration::ZERO;
        self.pause = Duration::ZERO;
    }

    /// Takes the replica for caught up, because an operator says so.
    pub fn declare_caught_up(&mut self) {
        self.search = None;
    }

    /// Says whether the node knows who the members are. Until it does, only a member that has caught up ends the search. Default: true.
    pub fn set_settled(&mut self, is_settled: bool) {
        if !std::mem::replace(&mut self.is_settled, is_settled)
            && is_settled
            && let Some(search) = &mut self.search
        {
            search.doubt_answers();
        }
    }

    /// Says whether the membership has to confirm the members before the search can end without one that has caught up.
    /// Default: false.
    pub fn set_needs_confirmation(&mut self, needs_confirmation: bool) {
        self.needs_confirmation = needs_confirmation;
    }

    /// Returns whether the membership is to be asked now, because the search lacks nothing but the confirmation. Call this after
    /// [`next`](Schedule::next) has returned `None`.
    pub fn request_confirmation(&mut self, members: &Group) -> bool {
        let is_due = self.needs_confirmation && self.has_asked_all(members.len().saturating_sub(1));
        match &mut self.search {
            Some(search) if is_due && search.confirmation == Confirmation::NotRequested => {
                search.confirmation = Confirmation::Requested;
                true
            }
            _ => false,
        }
    }

    /// Notes that the replica has pulled from a node that is ready, so that the membership need not be asked.
    pub fn note_ready_member(&mut self) {
        if let Some(search) = &mut self.search {
            search.confirmation = Confirmation::Given;
        }
    }

    /// Takes the answer of the membership. The search starts over unless the members are confirmed.
    pub fn take_confirmation(&mut self, is_confirmed: bool) {
        if let Some(search) = &mut self.search
            && search.confirmation == Confirmation::Requested
        {
            if is_confirmed {
                search.confirmation = Confirmation::Given;
            } else {
                search.start_over();
            }
        }
    }

    /// Returns when the next comparison is due.
    pub fn due(&self) -> Duration {
        let urged = self.urging.0.filter(|member| !self.asking.contains(member)).map(|_| self.urging.1);
        urged.map_or(self.due, |urged| urged.min(self.due))
    }

    /// Notes the members. A newcomer that does not use values yet gets them, because the member before it on the ring compares with it.
    pub fn set_members(&mut self, me: &Nid, members: &Group) {
        let successor = members.around(me).map(|[_, next]| next);
        if std::mem::replace(&mut self.successor, successor) != successor {
            self.preferred = if self.has_caught_up() { successor } else { None };
        }
        // a node that was alone may meet members that are older than it
        if successor.is_some() && !std::mem::replace(&mut self.has_had_company, true) && self.has_caught_up() {
            self.resume();
        }
        if let Some(search) = &mut self.search {
            search.retain(members);
            search.doubt_answers();
        }
        self.hurry();
    }

    /// Names a member of this node's zone. A new replica asks it first, so that the entries need not cross a border.
    pub fn set_near(&mut self, member: Option<Nid>) {
        self.near = member;
    }

    /// Notes that a member was restarted.
    pub fn restarted(&mut self, member: Nid) {
        if self.successor == Some(member) {
            self.preferred = Some(member);
            self.hurry();
        }
    }

    /// Notes that a member holds other values.
    pub fn differs(&mut self, member: Nid) {
        self.preferred = Some(member);
        self.is_told = true;
        self.hurry();
    }

    /// Notes that a member, or a node that was one, waits until this replica has its values.
    pub fn urges(&mut self, member: Nid) {
        self.urging.0 = Some(member);
    }

    fn hurry(&mut self) {
        self.pause = Duration::ZERO;
        if self.asking.is_empty() {
            self.due = self.due.min(self.ended.map_or(Duration::ZERO, |ended| ended + PAUSE[0]));
        }
    }

    /// Begins a comparison, and returns the peer, unless there is none. `draw` is a random number.
    pub fn begin(&mut self, now: Duration, me: &Nid, members: &Group, draw: u64) -> Option<Nid> {
        self.due = self.due.min(now);
        self.next(now, me, members, draw)
    }

    /// Begins a comparison if one is due, and returns the peer. Call this after every other method, until it returns `None`.
    pub fn next(&mut self, now: Duration, me: &Nid, members: &Group, draw: u64) -> Option<Nid> {
        self.conclude(members.len().saturating_sub(1));
        let is_due = self.due <= now;
        let is_free = |member: &Nid| !self.asking.contains(member);
        let random = members.member((draw % members.len().max(1) as u64) as usize).map(|(_, member)| member.nid);
        let random = random.filter(|nid| nid != me).or(self.successor);
        let urging = if self.urging.1 <= now { self.urging.0.take_if(|member| is_free(member)) } else { None };
        let peer = match (urging, &mut self.search) {
            (Some(member), _) => {
                self.urging.1 = now + CATCH_UP_PAUSE;
                Some(member)
            }
            (None, Some(search)) => {
                if is_due {
                    self.pause = (2 * self.pause).clamp(CATCH_UP_PAUSE, PAUSE[0]);
                    self.due = now + self.pause;
                }
                let is_first = self.last.is_none() && !search.has_begun();
                let near = self.near.filter(|member| is_first && members.contains(member));
                let preferred =
                    near.or_else(|| self.preferred.take()).filter(|member| members.contains(member) && is_free(member));
                if self.source.is_some() || self.asking.len() >= MAX_CONCURRENT_COMPARISONS {
                    None
                } else if is_first {
                    preferred.or(random)
                } else {
                    preferred.or_else(|| search.next(me, members, &self.asking, is_due, draw))
                }
            }
            (None, None) if is_due => {
                // nothing is due until this one has ended
                self.due = now + PAUSE[1];
                let preferred = || self.preferred.take().filter(|member| members.contains(member));
                self.asking.is_empty().then(preferred).and_then(|preferred| preferred.or(random))
            }
            (None, None) => None,
        }?;
        self.asking.insert(peer);
        self.last = Some(peer);
        Some(peer)
    }

    /// Returns whether the search has asked this peer before, and so waits for it to catch up.
    pub fn waits_for(&self, peer: &Nid) -> bool {
        self.search.as_ref().is_some_and(|search| search.has_asked(peer))
    }

    /// Notes that a peer has entries to bring. Returns false if the comparison is to be dropped, because another one brings the same.
    pub fn pulls_from(&mut self, peer: Nid) -> bool {
        let pulls = self.has_caught_up() || *self.source.get_or_insert(peer) == peer;
        if !pulls {
            self.asking.remove(&peer);
        }
        pulls
    }

    /// Notes the end of the comparison with a peer.
    pub fn ended(&mut self, now: Duration, peer: Nid, members: &Group, outcome: Outcome) {
        self.note(now, peer, outcome);
        if let Some(search) = &mut self.search {
            search.retain(members);
        }
    }

    fn note(&mut self, now: Duration, peer: Nid, outcome: Outcome) {
        self.asking.remove(&peer);
        self.source.take_if(|source| *source == peer);
        if matches!(outcome, Outcome::Pulled { has_caught_up: true, .. }) {
            self.search = None;
            self.has_doubts = false;
        }
        if let Some(search) = &mut self.search {
            return search.note(peer, outcome);
        }
        // A peer that has not caught up differs because it lacks values. If it has left the group, it always will.
        let has_found_news = matches!(outcome, Outcome::Pulled { differed: true, has_caught_up: true });
        let is_wanted = self.preferred.is_some() || has_found_news;
        self.pause = if is_wanted { PAUSE[0] } else { (2 * self.pause).clamp(PAUSE[0], PAUSE[1]) };
        self.due = now + self.pause;
        self.ended = Some(now);
    }

    /// Whether the search has nobody left to wait for. `peers` is the number of other members.
    fn has_asked_all(&self, peers: usize) -> bool {
        // the last member can have been removed while it is asked
        self.is_settled
            && (peers > 0 || self.asking.is_empty())
            && self.search.as_ref().is_some_and(|search| search.is_over(peers))
    }

    fn conclude(&mut self, peers: usize) {
        let may_end =
            |search: &mut CatchUpSearch| !self.needs_confirmation || search.confirmation == Confirmation::Given;
        if self.has_asked_all(peers)
            && let Some(search) = self.search.take_if(may_end)
        {
            self.has_doubts = search.is_brief && search.silent().next().is_some();
        }
    }
}
