//! Entering a group: a newcomer tells the rumors that are due to it from earlier ones.
//!
//! | a rumor is earlier if | because |
//! |---|---|
//! | its age shows that it is older than the node's time in the group | an age is never too high |
//! | its origin states such an age, in the next rumor or in a question | the same |
//! | it is in a history that came before the node promised to perform all further rumors | an origin numbers its rumors in order |
//! | it is in a history that came later, and is older than the promise | the same |
//!
//! Ages need no answer from any peer, so silence never counts as an empty history. They can leave out time in transit, which the
//! histories and [`Transits`](crate::rumor::Transits) make up for.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use super::{
    seen::Birth,
    stage::{Candidate, Earlier, Entering, Entry, Open, Stage},
};
use crate::{
    pause::PAUSED,
    peer_id::PeerId,
    rumor::{
        Output, Timer, Token,
        gossip::Gossip,
        message::{Answer, Content, History, Id, Request, Rumor},
        micros,
        push::choice::following,
        turn::Turn,
    },
};

/// The number of peers that a newcomer asks first. One that has entered is enough; the others are for the case of loss.
const PEERS_ASKED_FIRST: usize = 3;

/// The most peers that a newcomer asks, besides the one through which it enters.
const MAX_PEERS_ASKED: usize = 8;

/// The number of rounds in [`GossipConfig::entry_silence`](crate::rumor::GossipConfig::entry_silence) in which silent peers
/// are asked.
const ROUNDS: u32 = 3;

/// The number of ids in a page of history, in pages of a comparison. It is large, because an operator waits for the
/// entry.
const PAGES: usize = 4;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Returns whether this node has entered, so that it performs, pulls and compares rumors.
    pub fn has_entered(&self) -> bool {
        match &self.stage {
            Stage::Outside => false,
            Stage::Entering(entering) => entering.is_overdue,
            Stage::Inside { .. } => true,
        }
    }

    /// Returns whether this node has not begun to enter, because it knows no other member.
    #[doc(hidden)]
    pub fn is_outside(&self) -> bool {
        matches!(self.stage, Stage::Outside)
    }

    /// Notes that a newcomer has come into the group only now, and not at the start of its process.
    pub fn comes_at(&mut self, now: Duration) {
        if let Some(entry) = self.entry.as_mut().filter(|entry| entry.promised == Birth::MAX) {
            entry.came = micros(now);
        }
    }

    /// Makes a former member a newcomer that has come now. It keeps what it has seen.
    #[doc(hidden)]
    pub fn come_again(&mut self, now: Duration) {
        self.stage = Stage::Outside;
        self.entry = Some(Box::new(Entry::at(micros(now))));
    }

    /// Makes a node that is alone in the group perform every rumor that is started from now on, also among members that it meets later.
    pub fn promise(&mut self, now: Duration) {
        if let Some(entry) = self.entry.as_mut()
            && matches!(self.stage, Stage::Outside)
        {
            entry.promised = entry.promised.min(micros(now));
        }
    }

    fn promised(&self) -> Birth {
        match self.stage {
            Stage::Inside { promised } => promised,
            Stage::Outside | Stage::Entering(_) => self.entry.as_ref().map_or(Birth::MAX, |entry| entry.promised),
        }
    }

    /// Returns for how long all rumors have been due to this node, if it has entered the group in this process.
    pub(crate) fn time_since_entry(&self, now: Duration) -> Option<Duration> {
        let promised = u64::try_from(self.promised()).ok()?;
        now.checked_sub(Duration::from_micros(promised))
    }

    /// Returns whether this node had to perform a rumor of this birth, if it does not remember it.
    pub(crate) fn is_due(&self, born: Birth) -> bool {
        born > self.promised() && !self.seen.may_have_forgotten(born, &self.config)
    }

    /// Notes how late the tick is. What the node reads next may have waited in a socket for that long, which its age leaves out.
    pub(crate) fn note_pause(&mut self, now: Duration) {
        if let Some(entry) = &mut self.entry {
            entry.paused = entry.paused.max(self.schedule.overdue(micros(now)));
        }
    }

    /// Returns whether a push has to wait for the history, because its age may leave out a wait. One of an earlier release may have waited
    /// at its sender until this process opened its port, and any may have waited while this process was paused.
    pub(crate) fn awaits_history(&self, turn: &Turn<'_, P, M>) -> bool {
        let was_paused = |entry: &Entry<P>| entry.promised == Birth::MAX && entry.paused > micros(PAUSED);
        let has_just_started = turn.now < self.config.transit && turn.view.is_joining();
        !self.has_entered() && (has_just_started || self.entry.as_deref().is_some_and(was_paused))
    }

    /// Returns whether a rumor was started before this node entered the group.
    pub(crate) fn is_from_before_entry(&self, rumor: &Rumor<P, M>, born: Birth) -> bool {
        let Some(entry) = &self.entry else { return false };
        let covers = |history: &Option<Box<Earlier<P>>>, slack: Birth| {
            history.as_ref().is_some_and(|history| {
                born <= entry.promised.saturating_add(slack) && history.covers(&rumor.id, rumor.former)
            })
        };
        // Births are known to within the time of transit and of a pause, and a member that tells the history can lie.
        self.is_older_than_entry(rumor, born)
            || covers(&entry.earlier, 2 * micros(self.config.transit) + entry.paused)
            || covers(&entry.belated, 0)
    }

    /// Returns whether its age alone shows that. News can be performed at any age.
    pub(crate) fn is_older_than_entry(&self, rumor: &Rumor<P, M>, born: Birth) -> bool {
        self.came_after(born) && !rumor.urgency.is_calm()
    }

    fn came_after(&self, born: Birth) -> bool {
        // the wire has ages in whole milliseconds
        self.entry.as_ref().is_some_and(|entry| born.saturating_add(1_000) < entry.came)
    }

    /// Notes that a rumor has at least this age. One that is older than the entry joins the history, which may have lacked it.
    pub fn note_age(&mut self, now: Duration, id: &Id<P>, age: Duration) {
        // the rates of clocks differ by less than a thousandth
        if self.came_after(micros(now) - micros(age - age / 1_000)) && !self.config.replay && !self.knows(id) {
            self.add_to_history(now, id);
        }
    }

    pub(crate) fn note_predecessor(&mut self, now: Duration, rumor: &Rumor<P, M>) {
        if let Some((origin, ((incarnation, sequence), pause))) = rumor.id.origin().zip(rumor.message.predecessor()) {
            let previous = Id::Numbered { origin, incarnation, sequence };
            if previous < rumor.id {
                self.note_age(now, &previous, rumor.age.saturating_add(pause));
            }
        }
    }

    /// Adds a rumor from before the entry to the history, and with it those that its origin started before it.
    pub(crate) fn add_to_history(&mut self, now: Duration, id: &Id<P>) {
        let until = micros(now + self.memory_lasts());
        if let (&Id::Numbered { origin, incarnation, .. }, Some(entry)) = (id, &mut self.entry) {
            let earlier = entry.earlier.get_or_insert_with(|| Box::new(Earlier { until, ..Earlier::default() }));
            earlier.add(id.clone(), &self.config);
            self.seen.note_life((origin, incarnation));
        }
    }

    /// Drops the part of the history that is of no more use.
    pub(crate) fn expire_history(&mut self, turn: &Turn<'_, P, M>) {
        let now = micros(turn.now);
        let lasts = micros(self.memory_lasts());
        let keeps = |origin, incarnation, sequence| {
            let highest = self.seen.highest(origin, incarnation);
            let last = Id::Numbered { origin, incarnation, sequence };
            // a lower number that has come may show that the history was made up
            turn.view.life(origin) == Some(incarnation)
                && (highest == 0 || highest > sequence && !self.seen.is_marked(&last))
        };
        self.entry.take_if(|entry| {
            for history in [&mut entry.earlier, &mut entry.belated] {
                history.take_if(|history| !history.expire(now, lasts, keeps));
            }
            let is_empty = entry.earlier.is_none() && entry.belated.is_none();
            is_empty && matches!(self.stage, Stage::Inside { .. }) && now > entry.promised.saturating_add(lasts)
        });
    }

    /// Begins to enter the group, if the node has not entered and there are other members.
    pub(crate) fn enter(&mut self, turn: &mut Turn<'_, P, M>, through: Option<P>) {
        if self.config.replay && !self.has_entered() {
            return self.entered(turn, Earlier::default());
        }
        let through = through.filter(|peer| *peer != self.me && !turn.view.is_reference(*peer));
        match &mut self.stage {
            Stage::Inside { .. } => turn.out.push(Output::Entered),
            Stage::Entering(entering) => {
                if entering.is_overdue {
                    turn.out.push(Output::Entered);
                }
                let Some(peer) = through else { return };
                entering.alive = true;
                if entering.candidates.iter().any(|candidate| candidate.peer == peer) {
                    return;
                }
                // before those that have not been asked
                entering.candidates.insert(entering.asked, Candidate::new(peer));
                self.ask_candidates(1, turn.out);
            }
            Stage::Outside => {
                let drawn = following(turn.view, self.me, MAX_PEERS_ASKED, through);
                if drawn.is_empty() && through.is_none() {
                    return turn.out.push(Output::Entered);
                }
                let peers = through.into_iter().chain(drawn);
                // reference nodes have no history
                let peers = peers.filter(|peer| !turn.view.is_reference(*peer));
                let candidates: Vec<_> = peers.map(Candidate::new).collect();
                if candidates.is_empty() {
                    return self.entered(turn, Earlier::default());
                }
                self.stage = Stage::Entering(Box::new(Entering {
                    begun: micros(turn.now),
                    paused: self.entry.as_ref().map_or(0, |entry| entry.paused),
                    alive: through.is_some(),
                    is_overdue: false,
                    candidates,
                    asked: 0,
                    open: Vec::new(),
                    earlier: Earlier::default(),
                }));
                turn.out.push(Output::Timer { after: self.entry_round(), timer: Timer::Entry });
                self.ask_candidates(PEERS_ASKED_FIRST, turn.out);
            }
        }
    }

    fn entry_round(&self) -> Duration {
        (self.config.entry_silence / ROUNDS).max(Duration::from_millis(1))
    }

    /// Asks the next candidates.
    fn ask_candidates(&mut self, count: usize, out: &mut Vec<Output<P, M>>) {
        for _ in 0..count {
            let Stage::Entering(entering) = &mut self.stage else { return };
            let at = entering.asked;
            if at >= entering.candidates.len() {
                return;
            }
            entering.asked += 1;
            self.ask_for_history(at, out);
        }
    }

    fn ask_for_history(&mut self, at: usize, out: &mut Vec<Output<P, M>>) {
        let Stage::Entering(entering) = &mut self.stage else { return };
        let Some(candidate) = entering.candidates.get(at) else { return };
        self.number += 1;
        entering.open.push(Open { number: self.number, to: at, page: candidate.pages });
        let to = candidate.peer;
        let after = candidate.after.clone();
        out.push(Output::Send { token: Token { number: self.number }, to, request: Request::Enter { after } });
    }

    /// Handles the answer to a request for history, or its failure. Returns whether the token belongs to such a
    /// request.
    pub(crate) fn entry_answer(
        &mut self,
        turn: &mut Turn<'_, P, M>,
        token: Token,
        answer: Option<&mut Answer<P, M>>,
    ) -> bool {
        let Stage::Entering(entering) = &mut self.stage else { return false };
        let Some(place) = entering.open.iter().position(|open| open.number == token.number) else { return false };
        let Open { to: at, page, .. } = entering.open.swap_remove(place);
        // the next round repeats a request that failed
        let Some(Answer::Seen(history)) = answer else { return true };
        let History { entered, incarnation, ids, more } = std::mem::take(history);
        let last = ids.last().cloned();
        for id in ids {
            entering.earlier.add(id, &self.config);
        }
        entering.alive |= entered;
        let Some(candidate) = entering.candidates.get_mut(at).filter(|candidate| candidate.pages == page) else {
            return true;
        };
        candidate.pages += 1;
        // a page that does not advance would be requested endlessly
        let goes_on = more && last.is_some() && last > candidate.after;
        candidate.done |= !goes_on;
        if goes_on {
            candidate.after = last;
        }
        let done = candidate.done;
        let waits = entering.candidates.iter().take(entering.asked).any(|other| !other.done);
        // in a group that has just been formed, further members would only tell that nothing has happened
        let has_past = entering.alive || entering.earlier.size() != (0, 0) || self.store.len() > 0;
        if let Some(life) = incarnation {
            self.make_room_above(turn, life, self.sequence == 0);
        }
        if !done {
            self.ask_for_history(at, turn.out);
        } else if entered {
            self.finish_entry(turn);
        } else if !waits {
            if has_past {
                self.ask_candidates(MAX_PEERS_ASKED, turn.out);
            }
            let Stage::Entering(entering) = &self.stage else { return true };
            if entering.candidates.iter().take(entering.asked).all(|candidate| candidate.done) {
                // all members are as new as this node
                self.finish_entry(turn);
            }
        }
        true
    }

    /// Asks silent peers again, and further peers. Once the time for the entry is over, it asks ever more rarely.
    pub(crate) fn entry_timer(&mut self, turn: &mut Turn<'_, P, M>) {
        let Stage::Entering(entering) = &mut self.stage else { return };
        let limit =
            if entering.alive { self.config.entry_time } else { self.config.entry_silence.min(self.config.entry_time) };
        // peers were not silent while this process was paused
        let paused = self.entry.as_ref().map_or(0, |entry| entry.paused);
        if paused > entering.paused.max(micros(PAUSED)) {
            entering.begun = micros(turn.now).min(entering.begun + paused);
            entering.paused = paused;
        }
        let spent = Duration::from_micros((micros(turn.now) - entering.begun).unsigned_abs());
        if spent >= limit && !entering.is_overdue {
            entering.is_overdue = true;
            let earlier = std::mem::take(&mut entering.earlier);
            turn.out.push(Output::Timer { after: self.config.entry_time, timer: Timer::Entry });
            return self.take_part(turn, earlier);
        }
        if entering.is_overdue && spent > self.config.retained_age {
            // no rumor from before the entry is left
            return self.finish_entry(turn);
        }
        // a link loses nothing, so a second request would only wait behind the first
        let has_links = turn.view.ring().is_some_and(|ring| ring.linked.is_some());
        let is_under_way = |at| has_links && entering.open.iter().any(|open| open.to == at);
        let silent =
            Vec::from_iter((0..entering.asked).filter(|at| !entering.candidates[*at].done && !is_under_way(*at)));
        let after = if entering.is_overdue { spent } else { self.entry_round().min(limit - spent) };
        turn.out.push(Output::Timer { after, timer: Timer::Entry });
        for at in silent {
            self.ask_for_history(at, turn.out);
        }
        // on a busy machine, the first peers are only slow, and each further one costs a link
        self.ask_candidates(if has_links { 1 } else { MAX_PEERS_ASKED }, turn.out);
    }

    fn finish_entry(&mut self, turn: &mut Turn<'_, P, M>) {
        let Stage::Entering(entering) = &mut self.stage else { return };
        for Open { number, .. } in entering.open.drain(..) {
            turn.out.push(Output::Cancel { token: Token { number } });
        }
        let earlier = std::mem::take(&mut entering.earlier);
        self.entered(turn, earlier);
    }

    fn entered(&mut self, turn: &mut Turn<'_, P, M>, history: Earlier<P>) {
        self.stage = Stage::Inside { promised: self.promised().min(micros(turn.now)) };
        self.take_part(turn, history);
    }

    /// Takes in a history, and performs, pulls and compares from now on.
    fn take_part(&mut self, turn: &mut Turn<'_, P, M>, history: Earlier<P>) {
        let now = micros(turn.now);
        let until = micros(turn.now + self.memory_lasts());
        if let Some(entry) = self.entry.as_mut()
            && history.size() != (0, 0)
        {
            let is_belated = entry.promised < now;
            if !is_belated {
                self.seen.note_earlier(now, history.lives.keys().copied(), &history.opaque);
            }
            let known = if is_belated { &mut entry.belated } else { &mut entry.earlier }.get_or_insert_default();
            known.until = until;
            known.merge(history, &self.config);
        }
        if let Some(entry) = &mut self.entry {
            entry.promised = entry.promised.min(now);
        }
        turn.out.push(Output::Entered);
        // A node that asks for replay has not asked for the history.
        if self.histories().next().is_none() && self.store.len() == 0 && !self.config.replay {
            self.rest(turn);
        } else {
            self.wake(turn);
        }
    }

    /// Returns a page of the history for a newcomer.
    pub(crate) fn history(&self, turn: &Turn<'_, P, M>, newcomer: Option<P>, after: Option<&Id<P>>) -> History<P> {
        let limit = self.config.page.max(1).saturating_mul(PAGES);
        // Older rumors are rejected everywhere. A newcomer still needs their numbers if their origin can send more.
        let oldest = micros(turn.now) - micros(self.memory_lasts());
        let matters = |(origin, life), youngest| youngest >= oldest || turn.view.life(origin) == Some(life);
        let mut ids: Vec<Id<P>> = Vec::new();
        let (lives, opaque) = match after {
            None => (Some(Bound::Unbounded), Bound::Unbounded),
            Some(Id::Numbered { origin, incarnation, .. }) => {
                (Some(Bound::Excluded((*origin, *incarnation))), Bound::Unbounded)
            }
            Some(Id::Opaque(text)) => (None, Bound::Excluded(text.clone())),
        };
        if let Some(from) = lives {
            // each source gives its first ids, so the first ids of all are among them
            let mut first: BTreeMap<(P, u64), u64> = BTreeMap::new();
            let mut add = |key, sequence| {
                let last = first.entry(key).or_insert(sequence);
                *last = sequence.max(*last);
            };
            for (key, sequence) in self.seen.lives_after(from, matters).take(limit + 1) {
                add(key, sequence);
            }
            for earlier in self.histories() {
                let range = earlier.lives.range((from, Bound::Unbounded)).take(limit + 1);
                for (key, sequence) in range {
                    add(*key, *sequence);
                }
            }
            let own = (self.me, self.incarnation);
            let is_after = match from {
                Bound::Excluded(after) => own > after,
                _ => true,
            };
            if self.sequence > 0 && is_after {
                add(own, self.sequence);
            }
            ids.extend(first.into_iter().map(|((origin, incarnation), sequence)| Id::Numbered {
                origin,
                incarnation,
                sequence,
            }));
        }
        if ids.len() <= limit {
            let mut first: BTreeSet<Arc<str>> =
                self.seen.opaque_after(opaque.as_ref()).take(limit + 1).cloned().collect();
            for earlier in self.histories() {
                let range = earlier.opaque.range::<str, _>((opaque.as_ref().map(|text| &**text), Bound::Unbounded));
                first.extend(range.take(limit + 1).cloned());
            }
            ids.extend(first.into_iter().map(Id::Opaque));
        }
        let more = ids.len() > limit;
        ids.truncate(limit);
        let incarnation = newcomer.and_then(|newcomer| self.seen.latest(newcomer));
        History { entered: matches!(self.stage, Stage::Inside { .. }), incarnation, ids, more }
    }
}
