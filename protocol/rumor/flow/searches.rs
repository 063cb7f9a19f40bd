//! [`Search`]: whom a member asks for the rumors of a [`Hole`], and when it gives them up.
//!
//! ```text
//! ask the origin --- it holds some ----> fetch them, and begin again
//!       |        --- it is silent -----> ask again, for as long as the rumors can be retained
//!       | it has dropped them, or has ended
//!       v
//! ask members ------ one holds some ---> fetch them, and begin again
//!       |        --- the origin has ended, and a member is out of reach: wait, for as long as the rumors can be retained
//!       v
//! give up, which reports a gap
//! ```
//!
//! A timeout only decides when to give up. It never turns a missing rumor into one that was not owed.

use std::time::Duration;

use super::interface::{Context, Host, Reply};
use crate::{
    peer_id::PeerId,
    rumor::{Content, StreamId, push::choice::following, repair::wants::MAX_OFFERERS, streams::Hole},
};

/// For how many ticks a hole lasts at least until it is given up. Only a few members are asked. A guess: comparisons find a rumor within
/// as many ticks if any member holds it.
const MIN_TICKS: u32 = 8;

/// The pause between two questions is this part of the time that the search has taken, and at most so many ticks. Both are guesses.
const BACKOFF: u32 = 8;
const MAX_PAUSE_TICKS: u32 = 10;

#[derive(Debug)]
pub(super) struct Search {
    /// The rumors that are sought. The hole can have grown since.
    pub hole: Hole,
    pub began: Duration,
    /// When to ask again.
    due: Duration,
    origin: OriginWord,
    has_asked_members: bool,
    round: Option<Round>,
}

/// What the origin of the stream has said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OriginWord {
    /// Nothing, or that it holds some of the rumors.
    Open,
    /// It has dropped the rumors, so the retention has passed them.
    Dropped,
    /// Its process has ended. Any member may hold the rumors.
    Ended,
}

/// The questions under way.
#[derive(Clone, Copy, Debug)]
enum Round {
    Origin,
    Members { open: usize, is_last: bool },
}

/// What a search does next.
pub(super) enum SearchStep<P> {
    Wait,
    Ask(Vec<P>),
    GiveUp,
}

impl Search {
    /// Begins a search. A missing rumor may only have been overtaken, so nobody is asked until it is `late`.
    pub(super) fn new(hole: Hole, now: Duration, late: Duration) -> Search {
        Search { hole, began: now, due: now + late, origin: OriginWord::Open, has_asked_members: false, round: None }
    }

    pub(super) const fn is_asking(&self) -> bool {
        self.round.is_some()
    }

    /// Follows a hole that begins where this one does. The rumors at its end can have come, or more can be missing there.
    pub(super) fn follow(&mut self, hole: Hole) {
        let is_unanswered = self.origin == OriginWord::Open && self.round.is_none() && !self.has_asked_members;
        if hole.end.sequence < self.hole.end.sequence || is_unanswered {
            self.hole = hole;
        }
    }

    /// Returns whether no member retains the rumors any more.
    fn has_expired<P: PeerId, M, W>(&self, context: &Context<'_, P, M, impl Host<P, W>>) -> bool {
        let retained_age = context.gossip.config.retained_age;
        self.is_overdue(context)
            || self.hole.end.stamp < context.host.unraised_clock(context.now).saturating_sub(retained_age)
    }

    fn is_overdue<P, M, H>(&self, context: &Context<'_, P, M, H>) -> bool {
        context.now >= self.began + context.gossip.config.retained_age
    }

    pub(super) fn poll<P: PeerId, M: Content, W>(
        &mut self,
        context: &Context<'_, P, M, impl Host<P, W>>,
        stream: StreamId<P>,
    ) -> SearchStep<P> {
        let Context { now, gossip, host } = context;
        if self.round.is_some() || *now < self.due {
            return SearchStep::Wait;
        }
        if self.origin == OriginWord::Open {
            if stream.origin != gossip.me && !host.has_left(stream.origin) {
                self.round = Some(Round::Origin);
                return SearchStep::Ask(vec![stream.origin]);
            }
            self.origin = OriginWord::Ended;
        }
        let retained_since = now.saturating_sub(gossip.config.retained_age);
        let may_be_elsewhere = self.origin == OriginWord::Ended
            && !self.has_expired(context)
            && host.misses_another(stream.origin, retained_since);
        let is_last = *now >= self.began + gossip.tick_length() * MIN_TICKS && !may_be_elsewhere;
        if !is_last && std::mem::replace(&mut self.has_asked_members, true) {
            return SearchStep::Wait;
        }
        let mut members = following(*host, gossip.me, MAX_OFFERERS, Some(stream.origin));
        members.retain(|member| !host.is_reference(*member));
        if members.is_empty() {
            return if is_last { SearchStep::GiveUp } else { SearchStep::Wait };
        }
        self.round = Some(Round::Members { open: members.len(), is_last });
        SearchStep::Ask(members)
    }

    /// Takes the end of a question. Returns whether the rumors are given up.
    pub(super) fn answered<P: PeerId, M: Content, W>(
        &mut self,
        context: &Context<'_, P, M, impl Host<P, W>>,
        reply: &Reply,
    ) -> bool {
        // a peer that never supplies what it claims to hold must not hold up the stream for good
        let holds_some =
            matches!(reply, Reply::Holds { sequences, .. } if !sequences.is_empty()) && !self.is_overdue(context);
        let may_hold_some = holds_some || (*reply == Reply::Silent && !self.has_expired(context));
        match self.round.take() {
            None => {}
            Some(Round::Origin) if may_hold_some => self.pause(context),
            Some(Round::Origin) => {
                let is_sending = matches!(reply, Reply::Holds { is_sending: true, .. });
                self.origin = if is_sending { OriginWord::Dropped } else { OriginWord::Ended };
            }
            Some(Round::Members { open, is_last }) => {
                // the later rumors of a living origin do not wait for a silent member
                let is_last = is_last && !holds_some && !(may_hold_some && self.origin == OriginWord::Ended);
                if open > 1 {
                    self.round = Some(Round::Members { open: open - 1, is_last });
                } else if is_last {
                    return true;
                } else {
                    self.pause(context);
                }
            }
        }
        false
    }

    fn pause<P: PeerId, M: Content, H>(&mut self, context: &Context<'_, P, M, H>) {
        let longest = context.gossip.tick_length() * MAX_PAUSE_TICKS;
        self.due = context.now + (context.now.saturating_sub(self.began) / BACKOFF).min(longest);
    }
}
