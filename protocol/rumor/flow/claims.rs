//! Judges the positions that witnesses claim.
//!
//! | the last rumor of a position | the member |
//! |---|---|
//! | is known | remembers the position |
//! | has run in the former process, ahead of one that is still missing | takes it as unknown, and so seeks the missing one |
//! | is unknown, and its origin lives | asks the origin, and takes its word instead |
//! | is unknown and has expired, its origin is silent, and no membership runs | treats the origin as one that has ended |
//! | is from before the member's stay | remembers the position, and stores that nothing of it is owed |
//! | is owed, or doubtful | seeks the rumor, and reports a gap if nobody has it |
//! | is still retained, and of a life whose record the member may have dropped | reports a gap |

use std::time::Duration;

use super::{
    interface::{Context, Host, Output, Question, Reply},
    machine::Flow,
    ordering::{awaits_rejoin, has_expired, is_believed},
    positions::{ALL_POSITIONS, PositionRecord, digest_of},
    survey,
};
use crate::{
    peer_id::PeerId,
    rumor::{Content, MessageCount, history::stay::StayClaim},
    time::micros,
};

/// The least time between two surveys that have no other cause than the retention age. A guess.
const MIN_SURVEY_INTERVAL: Duration = Duration::from_secs(30);

impl<P: PeerId, T, W> Flow<P, T, W> {
    pub(super) fn poll_survey<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
    ) -> Option<Output<P, T, W>> {
        let now = context.now;
        if now > self.last_survey + context.gossip.config.retained_age.max(MIN_SURVEY_INTERVAL) {
            self.surveyed = std::mem::replace(&mut self.last_survey, now);
            self.askers.retain(|_, asked| *asked >= self.surveyed);
            crate::release_if_empty(&mut self.askers);
            if !self.positions.records().is_empty() {
                self.survey().request_round(now);
            }
        }
        let survey = self.survey.as_mut()?;
        if !context.gossip.has_entered() || awaits_rejoin(context) {
            return None;
        }
        if let Some((to, is_mutual)) = survey.next_peer(now, context.gossip.me, context.host) {
            let undated = if context.gossip.former_process.is_some() { Duration::MAX } else { now };
            let is_old = context.gossip.length_of_stay(now).unwrap_or(undated) >= context.host.forget_after();
            let may_lack_dormant = is_mutual && is_old && survey.follows_return();
            let digest = if may_lack_dormant { ALL_POSITIONS } else { digest_of(self.current_positions(context)) };
            return Some(Output::Ask { to, question: Question::Positions { digest, is_mutual } });
        }
        while let Some(claim) = self.survey().next_claim(now) {
            if !self.is_unknown(context, &claim) {
                continue;
            }
            if may_have_missed(context, &claim) {
                let known = self.positions.get(claim.key()).map_or(0, |known| known.place.number);
                self.positions.advance(claim);
                return Some(Output::Gap {
                    origin: claim.origin,
                    missed: claim.place.number.saturating_sub(known).max(1),
                });
            }
            if context.host.can_ask(claim.origin) && !context.host.has_ended(claim.origin, claim.place.life) {
                self.survey().await_origin(claim);
                return Some(Output::Ask { to: claim.origin, question: Question::OwnPosition });
            }
            self.adopt(context, claim);
        }
        self.survey.take_if(|survey| survey.is_over(now));
        None
    }

    /// Iterates over the positions that are not dormant.
    pub(super) fn current_positions<M: Content>(
        &self,
        context: &Context<'_, P, M, impl Host<P, T, W>>,
    ) -> impl Iterator<Item = &PositionRecord<P>> {
        let oldest =
            micros(context.now).saturating_sub(micros(context.host.forget_after().max(context.gossip.memory_lasts())));
        // a member that has heard nothing of a life learns of it only from a survey
        let oldest = oldest.min(micros(self.surveyed));
        self.positions.records().iter().filter(move |record| {
            record.born >= oldest
                || record.key() == (context.gossip.me, context.gossip.incarnation)
                || record.origin != context.gossip.me
                    && context.host.can_ask(record.origin)
                    && !context.host.has_ended(record.origin, record.place.life)
        })
    }

    pub(super) fn witness_answered<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
        witness: P,
        asked: Duration,
        reply: Reply<P>,
    ) {
        self.survey().note_end(reply != Reply::Silent);
        let Reply::Positions { life, positions } = reply else { return };
        for position in positions {
            let claim = PositionRecord { is_hearsay: true, ..PositionRecord::stated(position, asked) };
            if self.is_unknown(context, &claim) {
                // The origin's own word dates the rumor now. A slow push or pull could make it look younger than the stay meanwhile.
                if claim.key() == (witness, life) {
                    context.gossip.note_age(context.now, &claim.last_rumor(), position.age);
                }
                let wait = if has_expired(context, claim.born) { Duration::ZERO } else { survey::PAUSE };
                self.survey().add_claim(claim, context.now + wait);
            }
        }
    }

    pub(super) fn origin_answered<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
        origin: P,
        asked: Duration,
        reply: Reply<P>,
    ) {
        let Some(claim) = self.survey().take_awaited(origin, reply != Reply::Silent) else { return };
        // Without membership, no verdict ends the wait for a silent origin. If the claim is a lie, the origin's next rumor is younger
        // than the expired one, and so revokes it.
        let is_wait_over =
            !context.host.detects_failures() && has_expired(context, claim.born) && self.survey().is_silent(origin);
        let record = match reply {
            Reply::Silent if !is_wait_over => return self.survey().add_claim(claim, context.now + survey::PAUSE),
            Reply::Positions { life, positions } if life <= claim.place.life => {
                let mut stated = positions.into_iter().map(|position| PositionRecord::stated(position, asked));
                stated.find(|stated| stated.key() == claim.key())
            }
            _ => Some(claim),
        };
        if let Some(record) = record.filter(|record| self.is_unknown(context, record)) {
            self.adopt(context, record);
        }
    }

    /// Returns whether a position names a rumor that this node has not heard of. One that names a known rumor is remembered.
    fn is_unknown<M: Content>(
        &mut self,
        context: &Context<'_, P, M, impl Host<P, T, W>>,
        record: &PositionRecord<P>,
    ) -> bool {
        let id = record.last_rumor();
        if context.gossip.is_own(&id) || !self.positions.is_behind(record) || !context.gossip.looks_for_rumors() {
            return false;
        }
        let is_of_former_life = record.origin == context.gossip.me && record.place.life < context.gossip.incarnation;
        let is_known =
            context.gossip.knows(&id) && !may_have_missed(context, record) && !context.gossip.has_run_ahead(&id);
        if is_of_former_life || is_known {
            self.positions.advance(*record);
            if context.gossip.stay.has_skipped(&id) {
                self.share_earlier_position(context);
            }
            return false;
        }
        is_believed(context, &id)
    }

    /// Passes on a new position from before the stay, because peers may be owed its rumor and have no other peer that knows it.
    /// A newcomer passes on none: it has just copied them from its peers, and their next surveys reach it in time.
    fn share_earlier_position<M: Content, H>(&mut self, context: &Context<'_, P, M, H>) {
        if context.gossip.length_of_stay(context.now).is_some_and(|length| length >= MIN_SURVEY_INTERVAL) {
            self.survey().request_round(context.now);
            for asker in std::mem::take(&mut self.askers).into_keys() {
                self.survey().request_mutual_question(asker);
            }
        }
    }

    /// Takes a position whose last rumor this node lacks.
    fn adopt<M: Content, H>(&mut self, context: &mut Context<'_, P, M, H>, record: PositionRecord<P>) {
        if context.gossip.claim(&record.last_rumor(), record.born) == StayClaim::Earlier {
            // the next process would not know that it predates this member
            let count = MessageCount { sequence: record.place.previous, messages: record.place.number };
            context.gossip.pass(record.key(), count);
            self.share_earlier_position(context);
        } else if self.expect(context, &record) {
            self.survey().request_round(context.now);
        } else {
            return self.survey().add_claim(record, context.now + survey::PAUSE);
        }
        self.positions.advance(record);
    }
}

/// Returns whether a member rejects the last rumor of a position because it has dropped that life, although it may be owed the rumor.
///
/// The lives of expired rumors are dropped as a matter of course, long before members forget their positions, so these do not count.
fn may_have_missed<P: PeerId, M: Content, H>(context: &Context<'_, P, M, H>, record: &PositionRecord<P>) -> bool {
    let id = record.last_rumor();
    let gossip = &*context.gossip;
    gossip.superseding(&id).is_some()
        && !has_expired(context, record.born)
        && gossip.store.get(&id).is_none()
        && gossip.claim(&id, record.born) != StayClaim::Earlier
}
