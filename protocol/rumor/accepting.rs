//! The stages by which a node accepts a rumor, whether it was pushed or pulled.
//!
//! ```text
//! check_origin -> check_novelty -> check_room -> judge -> deliver -> pass_on
//! can it exist?   is it new?       can it wait?  owed?    run        hold, and spread
//! ```
//!
//! Each of the first four stages can end it with an answer.

use std::{
    ops::ControlFlow::{self, Break, Continue},
    time::Duration,
};

use super::{
    Output,
    doubts::MarkedFor,
    gossip::Gossip,
    history::{
        seen::MarkOutcome,
        stay::StayClaim,
        store::{HeldRumor, RumorSource},
    },
    message::{Answer, Content, Id, Rumor, stable_hash},
    push::{
        arcs::Handover,
        traffic::{QueueKind, QueuedRumor},
    },
    repair::{arriving::LONG_PUSH, wants::Expected},
    turn::Turn,
};
use crate::{
    peer_id::PeerId,
    time::{Micros, micros},
};

/// The length of the longest opaque id that is accepted, in bytes. Ids are kept for a long time, and real ones have 64
/// bytes.
pub const MAX_OPAQUE_ID: usize = 256;

/// A rumor that a comparison found is spread from here if it is younger than this many ticks. An older one has been
/// spread, and missed this node or could not reach it: comparison brings it to the few other such nodes without further
/// requests, and after a partition to many within a few ticks. Among other arcs, it may only be late.
const FRESH_TICKS: u32 = 5;

/// A rumor that has just been marked as seen.
struct Judged {
    born: Micros,
    claim: StayClaim,
    /// Whether this node runs it.
    runs: bool,
}

/// How a rumor has come.
struct Route<P> {
    from: Option<P>,
    /// Whether its arcs bring it to all members, so that it needs no epidemic.
    is_covered: bool,
    /// What the node knew of it before.
    expected: Expected,
}

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Takes a rumor. It `is_covered` if its arcs bring it to all members.
    pub(super) fn accept(
        &mut self,
        turn: &mut Turn<'_, P, M>,
        from: Option<P>,
        rumor: Rumor<P, M>,
        is_covered: bool,
    ) -> Answer<P, M> {
        let judged = match self.admit(turn, &rumor) {
            Continue(judged) => judged,
            Break(answer) => return answer,
        };
        let expected = self.arrived(&rumor.id, turn.out);
        let is_covered = is_covered || expected.arcs.iter().any(|arc| self.covers(turn, arc));
        self.deliver(turn, &rumor, &judged);
        self.pass_on(turn, rumor, &judged, Route { from, is_covered, expected });
        Answer::Fresh
    }

    fn admit(&mut self, turn: &mut Turn<'_, P, M>, rumor: &Rumor<P, M>) -> ControlFlow<Answer<P, M>, Judged> {
        self.check_origin(turn, rumor)?;
        self.check_novelty(turn, rumor)?;
        self.check_room(turn, rumor)?;
        self.judge(turn, rumor)
    }

    /// Refuses a rumor that its origin cannot have started, or whose life is superseded.
    fn check_origin(&mut self, turn: &Turn<'_, P, M>, rumor: &Rumor<P, M>) -> ControlFlow<Answer<P, M>> {
        let Id::Numbered { origin, incarnation, sequence } = rumor.id else { return Continue(()) };
        let former = rumor.id.formerly(rumor.former);
        let mut ids = [Some(&rumor.id), former.as_ref()].into_iter().flatten();
        if let Some(why) = ids.find_map(|id| self.disbelieves(turn.view, id)) {
            return Break(Answer::Disbelieved(why));
        }
        if origin == self.me {
            self.note_own(turn, incarnation, sequence);
            if let Some((former_life, former_sequence)) = rumor.former {
                self.note_own(turn, former_life, former_sequence);
            }
        } else if let Some(stated) = turn.view.life(origin)
            && !self.seen.has_room_after(origin, stated, incarnation, &self.config)
        {
            return Break(Answer::Busy);
        }
        match self.superseding(&rumor.id) {
            Some(incarnation) => Break(Answer::Stale { incarnation }),
            None => Continue(()),
        }
    }

    /// Answers for a rumor that this node has had, or has no use for.
    fn check_novelty(&mut self, turn: &mut Turn<'_, P, M>, rumor: &Rumor<P, M>) -> ControlFlow<Answer<P, M>> {
        let id = &rumor.id;
        if !self.is_in_group() || rumor.age > self.config.age_limit(rumor.urgency) {
            self.arrived(id, turn.out);
        } else if self.lacks_again(id) {
            self.regain(turn, rumor);
        } else if !self.has_seen(id) {
            return Continue(());
        }
        // The rumor goes no further. If another message is held under its id, one of the two is forged. An opaque id has no origin
        // to ask, so its messages are not hashed.
        if id.origin().is_some()
            && let Some(held) = self.store.get(id)
            && held.message.digest() != rumor.message.digest()
        {
            self.doubt_held(turn, id);
        }
        Break(Answer::Had)
    }

    /// Refuses a rumor for now. A comparison brings it later.
    fn check_room(&mut self, turn: &mut Turn<'_, P, M>, rumor: &Rumor<P, M>) -> ControlFlow<Answer<P, M>> {
        let is_too_long = matches!(&rumor.id, Id::Opaque(text) if text.len() > MAX_OPAQUE_ID);
        let can_wait = rumor.is_ordered() && turn.view.can_hold_back();
        if is_too_long || !self.has_room(rumor.size) || (!can_wait && turn.view.is_over_share(&rumor.id)) {
            self.quicken_comparisons(turn);
            return Break(Answer::Busy);
        }
        Continue(())
    }

    /// Decides whether this node is owed a rumor, and marks it as seen.
    fn judge(&mut self, turn: &mut Turn<'_, P, M>, rumor: &Rumor<P, M>) -> ControlFlow<Answer<P, M>, Judged> {
        let id = &rumor.id;
        let now = micros(turn.now);
        let born = now - micros(rumor.age);
        let mut claim = self.claim_of(rumor, born);
        let mut runs = self.should_run(rumor, claim);
        let mark = if !self.seen.may_have_forgotten(id, born, &self.config) {
            self.seen.insert(id, born, now, &self.config)
        } else if self.reports_gap_for(rumor) && self.store.get(id).is_none() {
            // This node may have run the rumor and forgotten that, so it reports a gap instead of running it.
            if runs {
                claim = StayClaim::Doubtful;
            }
            runs = false;
            self.seen.insert(id, born, now, &self.config)
        } else {
            MarkOutcome::Seen
        };
        match mark {
            MarkOutcome::New => Continue(Judged { born, claim, runs }),
            MarkOutcome::Full => Break(Answer::Busy),
            MarkOutcome::Seen => {
                self.arrived(id, turn.out);
                Break(Answer::Had)
            }
        }
    }

    /// Returns whether a [flow](super::flow::Flow) reports this rumor if it is doubtful.
    fn reports_gap_for(&self, rumor: &Rumor<P, M>) -> bool {
        rumor.is_ordered() && self.stay.has_tenure()
    }

    /// Returns whether a rumor with this claim runs here. A calm rumor is news, which also runs if it is from before the stay, unless
    /// the history that this node got from its sponsor includes it.
    pub(super) fn should_run(&self, rumor: &Rumor<P, M>, claim: StayClaim) -> bool {
        // The process that started it has run it, even if it ended before its disk had the life of that rumor.
        if rumor.id.origin() == Some(self.me) && self.former_process.is_some() {
            return false;
        }
        let is_news = rumor.urgency.is_calm() && !self.stay.has_skipped(&rumor.id);
        claim == StayClaim::Owed || rumor.replay || self.config.replay || is_news
    }

    /// Moves the cursor of the rumor's stream, and has the rumor run or reported.
    fn deliver(&mut self, turn: &mut Turn<'_, P, M>, rumor: &Rumor<P, M>, &Judged { born, claim, runs }: &Judged) {
        let id = &rumor.id;
        let has_run_before = self.has_run_under_former_id(turn, rumor, born);
        self.doubt_if_unverifiable(turn, rumor, has_run_before);
        if rumor.former.is_none() && !rumor.urgency.is_calm() {
            self.move_cursor(id, claim);
        }
        self.note_predecessor(turn.now, rumor);
        if has_run_before {
            return;
        }
        if runs {
            turn.out.push(Output::Perform { id: id.clone(), message: rumor.message.clone() });
        } else if claim == StayClaim::Doubtful && self.reports_gap_for(rumor) {
            self.traffic_mut().doubtful.extend(rumor.message.extent().map(|extent| (id.clone(), extent)));
        }
    }

    /// Plans to ask the origin about a rumor whose forgery no comparison would show.
    fn doubt_if_unverifiable(&mut self, turn: &Turn<'_, P, M>, rumor: &Rumor<P, M>, has_run_before: bool) {
        let id = &rumor.id;
        if let Some(former) = rumor.former
            && has_run_before
        {
            self.doubt(turn, id, MarkedFor::Former(former));
        } else if self.config.expires_soon(rumor.urgency, rumor.age) && !self.was_skipped(rumor) {
            // Only the sender vouches for the age, and may have forged it.
            self.doubt(turn, id, MarkedFor::Message(stable_hash(id, &rumor.message)));
        }
    }

    /// Returns whether a rumor was skipped as one from before the stay, under its id or under its former id.
    fn was_skipped(&self, rumor: &Rumor<P, M>) -> bool {
        if self.stay.has_skipped(&rumor.id) {
            return true;
        }
        rumor.id.formerly(rumor.former).is_some_and(|former| self.stay.has_skipped(&former))
    }

    /// Holds a rumor for others, also one from before the stay, and spreads it by its arcs or as an epidemic.
    fn pass_on(&mut self, turn: &mut Turn<'_, P, M>, rumor: Rumor<P, M>, judged: &Judged, route: Route<P>) {
        let Route { from, is_covered, expected } = route;
        let &Rumor { hop, age, urgency, size, .. } = &rumor;
        if !urgency.is_calm() && !is_covered {
            self.quicken_comparisons(turn);
        }
        if self.config.hop_limit.is_some_and(|limit| hop >= limit) {
            return;
        }
        // An earlier rumor has been spread, so it is left to comparison. A push of it would look young to another newcomer.
        let is_earlier = judged.claim != StayClaim::Owed && (!urgency.is_calm() || self.stay.has_skipped(&rumor.id));
        let is_fresh = age < self.fresh_age() && !self.has_arcs_under_way(turn.now);
        let spreads = !is_earlier && !is_covered && (!expected.compared || is_fresh);
        let id = rumor.id.clone();
        // A reference node must not get the rumor back.
        let pushed_to = match from {
            Some(sender) if turn.view.is_reference(sender) => vec![sender],
            _ => Vec::new(),
        };
        self.hold(
            &id,
            HeldRumor { waiting: spreads, pushed_to, ..HeldRumor::new(rumor, judged.born, RumorSource::Relay) },
        );
        if spreads {
            self.begin_epidemic(turn, QueuedRumor { id: id.clone(), size, from, arc: None }, urgency.is_calm());
        }
        for arc in expected.arcs {
            self.serve_offered_arc(turn, &id, size.wire, arc);
        }
    }

    /// Returns the age up to which a rumor is still being spread.
    pub(super) fn fresh_age(&self) -> Duration {
        self.tick_length() * FRESH_TICKS
    }

    fn begin_epidemic(&mut self, turn: &Turn<'_, P, M>, queued: QueuedRumor<P>, is_calm: bool) {
        if is_calm && turn.view.len() < 2 {
            // This node has nobody to pass it to, unless the rumor itself names members.
            self.calm_due = self.calm_due.max(micros(turn.now) + micros(self.config.calm_interval));
        }
        self.enqueue(if is_calm { QueueKind::Calm } else { QueueKind::Main }, queued);
    }

    /// Serves an arc that came with the offer of a rumor of so many bytes.
    fn serve_offered_arc(&mut self, turn: &mut Turn<'_, P, M>, id: &Id<P>, bytes: usize, mut arc: Handover) {
        // The arc is handed over a second time, and this node lacked the rumor. Links lose nothing, so the first relay has probably
        // served nobody. The rumor is therefore pushed, because offers would cost a round trip on each level of the tree.
        if arc.repeats == 1 && bytes < LONG_PUSH && self.ring(turn).is_some_and(|ring| ring.linked.is_some()) {
            arc.repeats = 0;
        }
        self.take_arc(turn, id, arc);
    }
}
