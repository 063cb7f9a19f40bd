//! Entering a group: a newcomer asks members for the last rumor of each stream.
//!
//! The first member that has entered itself is its *sponsor*, whose answer moves the cursors of the [stay](super::stay). If nobody answers
//! in time, or the node is alone, it enters without one. It goes on asking, because the answer also says which lives of it are known, but
//! a late answer moves no cursor: it may name rumors that were sent after the entry.
//!
//! A node that is ready already is owed the rumors since it was listed. For such a node, an answer that has stalled is late, too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use super::{
    cursors::Cursors,
    sponsors::{Candidate, HistoryInquiry, OpenRequest},
    stay::StayClaim,
};
use crate::{
    pause::PAUSED,
    peer_id::PeerId,
    rumor::{
        Output, Timer, Token,
        gossip::Gossip,
        message::{Answer, Content, History, Id, Request},
        push::choice::following,
        turn::Turn,
    },
    time::micros,
};

/// The number of peers that a newcomer asks first. One that has entered is enough; the others are for the case of loss.
const PEERS_ASKED_FIRST: usize = 3;

/// The same over links, which lose nothing. The second peer is for the case that the first is silent.
const LINKED_PEERS_ASKED_FIRST: usize = 2;

/// The most peers that a newcomer asks, besides the one through which it enters.
const MAX_PEERS_ASKED: usize = 8;

/// The number of rounds in [`GossipConfig::entry_silence`](crate::rumor::GossipConfig::entry_silence) in which silent peers
/// are asked.
const ROUNDS: u32 = 3;

/// The number of ids in a page of history, in pages of a comparison. It is large, because an operator waits for the
/// entry.
const PAGES: usize = 4;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Returns whether the age of a push may leave out a wait, so that only the sponsor can tell whether it is old. One that a reference node
    /// relays may have waited there until this process opened its port, and any may have waited while this process was paused.
    pub(crate) fn awaits_sponsor(&self, turn: &Turn<'_, P, M>) -> bool {
        let has_just_started = || turn.now < self.config.transit && turn.view.is_joining();
        let was_paused = || {
            let since = turn.now.saturating_sub(self.length_of_stay(turn.now).unwrap_or_default());
            self.paths().paused_since(since) >= PAUSED
        };
        !self.has_entered() && (has_just_started() || was_paused())
    }

    /// Begins to ask for the history, unless the node has done so or knows no other member. Says so if there is nothing to wait for.
    pub(crate) fn enter(&mut self, turn: &mut Turn<'_, P, M>, through: Option<P>) {
        if !self.is_in_group() {
            return turn.out.push(Output::Entered);
        }
        if self.config.replay && !self.has_entered() {
            return self.finish_entry(turn);
        }
        if self.has_entered() {
            turn.out.push(Output::Entered);
        }
        let through = through.filter(|peer| *peer != self.me && !turn.view.is_reference(*peer));
        let Some((inquiry, peer)) = self.inquiry.as_mut().zip(through) else {
            return self.begin_inquiry(turn, through);
        };
        inquiry.alive = true;
        if inquiry.candidates.iter().all(|candidate| candidate.peer != peer) {
            // before those that have not been asked
            inquiry.candidates.insert(inquiry.asked, Candidate::new(peer));
            self.ask_candidates(1, turn.out);
        }
    }

    /// Returns whether this node lacks the history, and has asked nobody for it.
    pub(super) fn has_yet_to_ask(&self) -> bool {
        !self.has_history && self.inquiry.is_none()
    }

    /// Asks the first peers, if a node in the group has yet to do so and knows any.
    pub(crate) fn begin_inquiry(&mut self, turn: &mut Turn<'_, P, M>, through: Option<P>) {
        if !self.is_in_group() || !self.has_yet_to_ask() {
            return;
        }
        let through = through.filter(|peer| *peer != self.me && !turn.view.is_reference(*peer));
        let drawn = following(turn.view, self.me, MAX_PEERS_ASKED, through);
        if drawn.is_empty() && through.is_none() {
            return self.enter_alone(turn);
        }
        // reference nodes have no history
        let peers = through.into_iter().chain(drawn).filter(|peer| !turn.view.is_reference(*peer));
        let candidates: Vec<_> = peers.map(Candidate::new).collect();
        if candidates.is_empty() || self.config.replay {
            return self.finish_entry(turn);
        }
        self.inquiry = Some(Box::new(HistoryInquiry {
            begun: micros(turn.now),
            was_ready: turn.view.is_ready(),
            alive: through.is_some(),
            candidates,
            asked: 0,
            open: Vec::new(),
            history: Cursors::default(),
        }));
        turn.out.push(Output::Timer { after: self.entry_round(), timer: Timer::Entry });
        self.ask_candidates(if turn.has_links() { LINKED_PEERS_ASKED_FIRST } else { PEERS_ASKED_FIRST }, turn.out);
    }

    /// A node that is still joining is about to learn of members, and so is one whose driver has made no [promise](Self::promise).
    fn enter_alone(&mut self, turn: &mut Turn<'_, P, M>) {
        if self.has_entered() {
            return;
        }
        if self.stay.has_tenure() && !turn.view.is_joining() {
            self.promise(turn.now);
        }
        turn.out.push(Output::Entered);
    }

    fn entry_round(&self) -> Duration {
        (self.config.entry_silence / ROUNDS).max(Duration::from_millis(1))
    }

    /// Asks the next candidates.
    fn ask_candidates(&mut self, count: usize, out: &mut Vec<Output<P, M>>) {
        for _ in 0..count {
            let Some(inquiry) = &mut self.inquiry else { return };
            let at = inquiry.asked;
            if at >= inquiry.candidates.len() {
                return;
            }
            inquiry.asked += 1;
            self.ask_for_history(at, out);
        }
    }

    fn ask_for_history(&mut self, at: usize, out: &mut Vec<Output<P, M>>) {
        let Some(inquiry) = &mut self.inquiry else { return };
        let Some(candidate) = inquiry.candidates.get(at) else { return };
        self.last_request += 1;
        inquiry.open.push(OpenRequest { number: self.last_request, to: at, page: candidate.pages });
        let to = candidate.peer;
        let after = candidate.after.clone();
        out.push(Output::Send { token: Token { number: self.last_request }, to, request: Request::Enter { after } });
    }

    /// Handles the answer to a request for history, or its failure. Returns whether the token belongs to such a
    /// request.
    pub(crate) fn entry_answer(
        &mut self,
        turn: &mut Turn<'_, P, M>,
        token: Token,
        answer: Option<&mut Answer<P, M>>,
    ) -> bool {
        let Some(inquiry) = &mut self.inquiry else { return false };
        let Some(place) = inquiry.open.iter().position(|open| open.number == token.number) else { return false };
        let OpenRequest { to: at, page, .. } = inquiry.open.swap_remove(place);
        // the next round repeats a request that failed
        let Some(Answer::Seen(history)) = answer else { return true };
        let History { entered, incarnation, ids, more } = std::mem::take(history);
        self.enter_if_stalled(turn, at);
        let Some(inquiry) = &mut self.inquiry else { return true };
        let last = ids.last().cloned();
        for id in &ids {
            inquiry.history.skip(id, &self.config);
        }
        inquiry.alive |= entered;
        let Some(candidate) = inquiry.candidates.get_mut(at).filter(|candidate| candidate.pages == page) else {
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
        let waits = inquiry.candidates.iter().take(inquiry.asked).any(|other| !other.done);
        // in a group that has just been formed, further members would only tell that nothing has happened
        let has_past = inquiry.alive || inquiry.history.has_skipped() || self.store.len() > 0;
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
            let Some(inquiry) = &self.inquiry else { return true };
            if inquiry.candidates.iter().take(inquiry.asked).all(|candidate| candidate.done) {
                // all members are as new as this node
                self.finish_entry(turn);
            }
        }
        true
    }

    /// Lets a ready node enter with the answers so far, if that of this candidate has stalled, as in a partition.
    fn enter_if_stalled(&mut self, turn: &mut Turn<'_, P, M>, at: usize) {
        if self.has_entered() || !turn.view.is_ready() {
            return;
        }
        let paths = self.paths().into_owned();
        let Some(inquiry) = &mut self.inquiry else { return };
        let patience = paths.patience(inquiry.candidates.get(at).map(|candidate| candidate.peer));
        if inquiry.time_spent(turn.now, &paths) >= patience.stall().max(patience.first_answer()) {
            self.enter_without_sponsor(turn);
        }
    }

    /// Enters with the answers so far. The inquiry goes on.
    fn enter_without_sponsor(&mut self, turn: &mut Turn<'_, P, M>) {
        let Some(inquiry) = &mut self.inquiry else { return };
        let history = std::mem::take(&mut inquiry.history);
        self.take_part(turn, &history);
    }

    /// Asks silent peers again, and further peers. Once the time for the entry is over, it asks ever more rarely.
    pub(crate) fn entry_timer(&mut self, turn: &mut Turn<'_, P, M>) {
        let has_entered = self.has_entered();
        let paths = self.paths().into_owned();
        let Some(inquiry) = &mut self.inquiry else { return };
        let least =
            if inquiry.alive { self.config.entry_time } else { self.config.entry_silence.min(self.config.entry_time) };
        // a distant sponsor is not silent before its answer can have come
        let patience = paths.patience(inquiry.candidates.first().map(|first| first.peer));
        let limit = least.max(patience.first_answer());
        let spent = inquiry.time_spent(turn.now, &paths);
        if spent >= limit && !has_entered {
            turn.out.push(Output::Timer { after: self.config.entry_time, timer: Timer::Entry });
            return self.enter_without_sponsor(turn);
        }
        if has_entered && spent > self.config.retained_age {
            // no rumor from before the entry is left
            return self.finish_entry(turn);
        }
        // a link loses nothing, so a second request would only wait behind the first
        let has_links = turn.has_links();
        let is_under_way = |at| has_links && inquiry.open.iter().any(|open| open.to == at);
        let silent =
            Vec::from_iter((0..inquiry.asked).filter(|at| !inquiry.candidates[*at].done && !is_under_way(*at)));
        let after = if has_entered { spent.max(self.config.entry_time) } else { self.entry_round().min(limit - spent) };
        turn.out.push(Output::Timer { after, timer: Timer::Entry });
        for at in silent {
            self.ask_for_history(at, turn.out);
        }
        // on a busy machine, the first peers are only slow, and each further one costs a link
        self.ask_candidates(if has_links { 1 } else { MAX_PEERS_ASKED }, turn.out);
    }

    fn finish_entry(&mut self, turn: &mut Turn<'_, P, M>) {
        let mut history = Cursors::default();
        self.has_history = true;
        if let Some(inquiry) = self.inquiry.take() {
            turn.out.extend(inquiry.open.iter().map(|open| Output::Cancel { token: Token { number: open.number } }));
            history = inquiry.history;
        }
        self.take_part(turn, &history);
    }

    /// Takes in a history, and runs, pulls and compares from now on.
    fn take_part(&mut self, turn: &mut Turn<'_, P, M>, history: &Cursors<P>) {
        let now = micros(turn.now);
        if !self.has_entered() {
            for id in history.skipped_ids() {
                self.move_cursor(&id, StayClaim::Earlier);
            }
            self.seen.note_earlier(now, history.opaque());
            self.stay.enter(now);
        }
        turn.out.push(Output::Entered);
        // A node that asks for replay has not asked for the history.
        if history.has_skipped() || self.store.len() > 0 || self.config.replay {
            self.quicken_comparisons(turn);
        } else {
            self.rest(turn);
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
            let skipped = self.stay.cursors().into_iter().flat_map(|cursors| cursors.skipped_after(from));
            for (key, sequence) in skipped.take(limit + 1) {
                add(key, sequence);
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
            if let Some(cursors) = self.stay.cursors() {
                let range = cursors.opaque().range::<str, _>((opaque.as_ref().map(|text| &**text), Bound::Unbounded));
                first.extend(range.take(limit + 1).cloned());
            }
            ids.extend(first.into_iter().map(Id::Opaque));
        }
        let more = ids.len() > limit;
        ids.truncate(limit);
        let incarnation = newcomer.and_then(|newcomer| self.seen.latest(newcomer));
        History { entered: self.has_entered() && self.has_history, incarnation, ids, more }
    }
}
