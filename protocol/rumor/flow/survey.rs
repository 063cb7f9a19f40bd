//! [`Survey`]: whom a member asks for positions, and when.
//!
//! | a member asks | when |
//! |---|---|
//! | a few *witnesses* | it has returned, and again while its view grows back; it has heard of a rumor that it lacks; once per retention age |
//! | a few witnesses, and the peers that have lately asked it | it learns a position from before its stay, long after its entry |
//! | a newcomer, which asks back and so inherits the positions | that one enters through it |
//! | a peer that has asked it | their positions differ |
//! | an origin | a witness *claims* that the origin has come further |
//!
//! One witness is the next member on the ring, so what one member finds out reaches all that have missed it, too.

use std::{collections::BTreeMap, time::Duration};

use super::positions::{MAX_POSITIONS, PositionRecord};
use crate::{
    peer_id::{PeerId, mix},
    rumor::View,
};

/// How many members are asked in a round. A guess: one of them has not been away, too.
const WITNESSES: usize = 3;

/// The time that comparisons get to bring a rumor before anybody is asked, and the shortest pause between two rounds. A guess.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

/// The longest pause before a round without an answer is repeated. A guess.
const MAX_PAUSE: Duration = Duration::from_secs(16);

/// How long the view of a member that has returned may take to grow back. A guess.
const HEALING_TIME: Duration = Duration::from_secs(30);

/// The most questions under way, and the most peers that wait for theirs. Both are guesses.
const MAX_OPEN: usize = 16;
pub(super) const MAX_WAITING: usize = 1_024;

/// After how many unanswered questions in a row an origin counts as silent. A guess: a lossy network seldom drops as many.
const MAX_UNANSWERED: u8 = 5;

/// The questions that a member has yet to ask, or to get answered.
#[derive(Debug)]
pub(super) struct Survey<P> {
    /// When the next round begins.
    next_round: Option<Duration>,
    /// The pause after which the last round is repeated, until a witness has answered it.
    retry: Option<Duration>,
    /// Until when a larger view than at the last round begins another one.
    heals_until: Duration,
    members: usize,
    /// Whether the last round has found nobody to ask.
    is_alone: bool,
    /// The peers to ask, and whether each may ask back.
    waiting: BTreeMap<P, bool>,
    claims: BTreeMap<(P, u64), ClaimedPosition<P>>,
    /// No claim is due before this time.
    claims_due: Duration,
    /// How many questions the origin of a claim has left unanswered since its last answer.
    unanswered: BTreeMap<P, u8>,
    open: usize,
}

#[derive(Debug)]
struct ClaimedPosition<P> {
    record: PositionRecord<P>,
    /// When it is judged, or `None` while its origin is being asked.
    due: Option<Duration>,
}

impl<P> Default for Survey<P> {
    fn default() -> Self {
        Survey {
            next_round: None,
            retry: None,
            heals_until: Duration::ZERO,
            members: 0,
            is_alone: false,
            waiting: BTreeMap::new(),
            claims: BTreeMap::new(),
            claims_due: Duration::MAX,
            unanswered: BTreeMap::new(),
            open: 0,
        }
    }
}

impl<P: PeerId> Survey<P> {
    /// Asks witnesses soon.
    pub(super) fn request_round(&mut self, now: Duration) {
        self.retry = None;
        self.is_alone = false;
        self.next_round = Some(self.next_round.map_or(now + PAUSE, |at| at.min(now + PAUSE)));
    }

    pub(super) fn note_return(&mut self, now: Duration) {
        self.heals_until = now + HEALING_TIME;
        self.request_round(now);
    }

    pub(super) const fn follows_return(&self) -> bool {
        !self.heals_until.is_zero()
    }

    /// Asks a peer soon. One for which there is no room meets a later round.
    pub(super) fn request_question(&mut self, peer: P) {
        if self.waiting.len() < MAX_WAITING {
            self.waiting.entry(peer).or_default();
        }
    }

    /// Like [`request_question`](Self::request_question), but a peer with other positions asks back.
    pub(super) fn request_mutual_question(&mut self, peer: P) {
        if self.waiting.len() < MAX_WAITING {
            self.waiting.insert(peer, true);
        }
    }

    /// Returns a peer to ask now, and whether it may ask back.
    pub(super) fn next_peer(&mut self, now: Duration, me: P, view: &dyn View<P>) -> Option<(P, bool)> {
        if view.len() > self.members && (now < self.heals_until || self.retry.is_some()) {
            self.request_round(now);
        }
        self.members = view.len();
        if self.next_round.is_some_and(|at| at <= now) {
            let retry = self.retry.map_or(2 * PAUSE, |last| MAX_PAUSE.min(2 * last));
            self.retry = Some(retry);
            self.next_round = Some(now + retry);
            for witness in witnesses(now, me, view) {
                self.request_mutual_question(witness);
            }
            self.is_alone = self.waiting.is_empty();
        }
        if self.open >= MAX_OPEN {
            return None;
        }
        let next = self.waiting.pop_first()?;
        self.open += 1;
        Some(next)
    }

    /// Notes that a question to a witness has ended.
    pub(super) fn note_end(&mut self, is_answered: bool) {
        self.open = self.open.saturating_sub(1);
        if is_answered && self.retry.take().is_some() {
            self.next_round = None;
        }
    }

    /// Notes what a witness claims, unless another one has claimed more.
    pub(super) fn add_claim(&mut self, record: PositionRecord<P>, due: Duration) {
        if self.claims.len() < MAX_POSITIONS {
            let claim = self.claims.entry(record.key()).or_insert(ClaimedPosition { record, due: Some(due) });
            if claim.record.place.previous < record.place.previous {
                claim.record = record;
            }
            self.claims_due = self.claims_due.min(due);
        }
    }

    /// Takes a claim that has to be judged now.
    pub(super) fn next_claim(&mut self, now: Duration) -> Option<PositionRecord<P>> {
        if now < self.claims_due || self.open >= MAX_OPEN {
            return None;
        }
        let Some(claim) = self.claims.values().find(|claim| claim.due.is_some_and(|due| due <= now)) else {
            self.claims_due = self.claims.values().filter_map(|claim| claim.due).min().unwrap_or(Duration::MAX);
            return None;
        };
        let record = claim.record;
        self.claims.remove(&record.key());
        Some(record)
    }

    /// Keeps a claim while its origin is asked.
    pub(super) fn await_origin(&mut self, record: PositionRecord<P>) {
        self.open += 1;
        self.claims.insert(record.key(), ClaimedPosition { record, due: None });
    }

    /// Notes that a question to an origin has ended, and takes the claim that has waited for it.
    pub(super) fn take_awaited(&mut self, origin: P, is_answered: bool) -> Option<PositionRecord<P>> {
        self.open = self.open.saturating_sub(1);
        if self.unanswered.len() > self.claims.len() {
            let claims = &self.claims;
            self.unanswered.retain(|&origin, _| claims.range((origin, 0)..=(origin, u64::MAX)).next().is_some());
        }
        if is_answered {
            self.unanswered.remove(&origin);
        } else {
            let count = self.unanswered.entry(origin).or_default();
            *count = count.saturating_add(1);
        }
        let (&key, _) = self.claims.range((origin, 0)..=(origin, u64::MAX)).find(|(_, claim)| claim.due.is_none())?;
        self.claims.remove(&key).map(|claim| claim.record)
    }

    pub(super) fn is_silent(&self, origin: P) -> bool {
        self.unanswered.get(&origin).is_some_and(|count| *count >= MAX_UNANSWERED)
    }

    /// A node that is alone waits for its view to grow, which the ticks of the spreading show soon enough.
    pub(super) fn needs_timer(&self) -> bool {
        !self.is_alone || !self.claims.is_empty()
    }

    pub(super) fn is_over(&self, now: Duration) -> bool {
        let has_questions = self.open > 0 || !self.waiting.is_empty() || !self.claims.is_empty();
        !has_questions && self.next_round.is_none() && now >= self.heals_until
    }
}

/// Returns the next member on the ring, and others from a place that differs by node and time.
fn witnesses<P: PeerId>(now: Duration, me: P, view: &dyn View<P>) -> impl Iterator<Item = P> {
    let next = view.around(me).map(|[_, next]| next);
    let first = (mix(me.bits() ^ now.as_secs()) % view.len().max(1) as u64) as usize;
    let others = (first..view.len()).chain(0..first).map(|place| view.peer(place));
    let others = others.filter(move |peer| *peer != me && Some(*peer) != next);
    next.into_iter().chain(others).filter(|peer| !view.is_reference(*peer)).take(WITNESSES)
}
