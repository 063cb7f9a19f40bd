//! How the machine keeps its [`Stay`].

use std::time::Duration;

use super::stay::StayClaim;
use crate::{
    peer_id::PeerId,
    rumor::{
        gossip::Gossip,
        message::{Content, Id, Request, Rumor},
        turn::Turn,
    },
    tenure::Tenure,
    time::{Micros, micros},
};

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Begins or ends the node's stay as its tenure says. Returns whether it has done either. Call this before each input.
    ///
    /// The time of day is in microseconds since 1970.
    pub fn follow(&mut self, now: Duration, tenure: Tenure, time_of_day: impl FnOnce() -> i64) -> bool {
        let has_changed = self.stay.follow(tenure);
        if has_changed && !self.stay.has_entered() {
            self.inquiry = None;
            self.has_history = false;
        }
        self.stay.note_time_of_day(micros(now), time_of_day);
        has_changed
    }

    /// Returns whether this node is in a stay. Outside of one, it runs and pulls nothing, and only hands out its own rumors.
    pub fn is_in_group(&self) -> bool {
        self.stay.has_begun()
    }

    /// Returns whether this node asks any member for what it may have missed. A guest waits for those that list it.
    pub(crate) fn looks_for_rumors(&self) -> bool {
        self.is_in_group() && !self.stay.is_guest()
    }

    /// Notes what a request shows of the sender's view. Only a push or an offer says that it lists this node as a member.
    pub(crate) fn note_addressed(&mut self, turn: &Turn<'_, P, M>, from: Option<P>, request: &Request<P, M>) {
        if self.is_in_group() {
            return;
        }
        let hedge = self.paths().patience(from).hedge();
        let age = match request {
            Request::Push(rumor) if !rumor.replay => {
                let delay = turn.view.push_delay();
                let age = if self.was_held_up(from, rumor, delay) { delay.saturating_add(hedge) } else { rumor.age };
                // a partition may have held the push up since before the sender listed this node
                age.min(self.config.transit)
            }
            // An offer states no age. After a comparison, it can name any rumor that is retained, as a replayed one can be.
            Request::Push(_) | Request::Offer(_) => hedge,
            Request::Pull(_) | Request::Compare { .. } | Request::Enter { .. } => return,
        };
        self.stay.note_addressed(micros(turn.now), micros(turn.now) - micros(age));
    }

    /// Returns whether a rumor was old when its push left, as after a partition. The push then shows only that the sender listed this node
    /// at that moment, and not at the rumor's birth. An origin's own rumor can have waited in its queue.
    fn was_held_up(&self, from: Option<P>, rumor: &Rumor<P, M>, delay: Duration) -> bool {
        let limit = if rumor.id.origin() == from { self.config.transit } else { self.fresh_age() };
        rumor.age.saturating_sub(delay) > limit
    }

    /// Returns whether this node has entered, so that it runs, pulls and compares rumors.
    pub fn has_entered(&self) -> bool {
        self.stay.has_entered()
    }

    /// Notes that a newcomer has come into the group only now, and not at the start of its process.
    #[cfg(test)]
    pub(crate) fn comes_at(&mut self, now: Duration) {
        if !self.has_entered() {
            self.stay = super::stay::Stay::of_newcomer(micros(now));
        }
    }

    /// Makes a node that is alone in the group run every rumor that is started from now on, also among members that it meets later.
    pub fn promise(&mut self, now: Duration) {
        if self.has_yet_to_ask() {
            self.stay.enter(micros(now));
        }
    }

    /// Returns whether this rumor has been seen, or was started before this node entered the group.
    pub fn knows(&self, id: &Id<P>) -> bool {
        self.has_seen(id) || self.stay.has_skipped(id)
    }

    /// Returns the most time for which the stay has lasted, or `None` if it began before every rumor.
    pub(crate) fn length_of_stay(&self, now: Duration) -> Option<Duration> {
        let length = micros(now).saturating_sub(self.stay.beginning()?);
        Some(Duration::from_micros(length.get().try_into().ok()?))
    }

    /// Judges a rumor that was born at this time or earlier.
    pub(crate) fn claim(&self, id: &Id<P>, born: Micros) -> StayClaim {
        if self.is_of_forgotten_process(id) {
            return StayClaim::Earlier;
        }
        self.stay.claim(id, born, || {
            let began = self.stay.beginning().map_or(Duration::ZERO, Micros::to_duration);
            2 * self.config.transit + self.paths().paused_since(began)
        })
    }

    /// Returns whether a process at this address has started a rumor, and has left this one no state. The rumor then precedes the stay,
    /// however young a slow link makes it look.
    fn is_of_forgotten_process(&self, id: &Id<P>) -> bool {
        id.origin() == Some(self.me)
            && !self.has_seen(id)
            && self.former_process.is_none()
            && self.stay.beginning().is_some()
    }

    /// Judges a rumor that has come. One that its origin has started again is as old as it was under its former id.
    pub(crate) fn claim_of(&self, rumor: &Rumor<P, M>, born: Micros) -> StayClaim {
        let former = rumor.id.formerly(rumor.former);
        let is_skipped = |id: &Id<P>| self.stay.has_skipped(id) && self.claim(id, born) == StayClaim::Earlier;
        if former.as_ref().is_some_and(is_skipped) { StayClaim::Earlier } else { self.claim(&rumor.id, born) }
    }

    /// Moves the cursor of a stream, which the next process has to know if it passes earlier rumors.
    pub(crate) fn move_cursor(&mut self, id: &Id<P>, claim: StayClaim) {
        self.stay.note(id, claim, &self.config);
        if let (StayClaim::Earlier, &Id::Numbered { origin, incarnation, .. }) = (claim, id) {
            self.seen.note_life((origin, incarnation));
        }
    }

    /// Notes that a rumor has at least this age. One that is older than the entry joins the history, which may have lacked it.
    pub fn note_age(&mut self, now: Duration, id: &Id<P>, age: Duration) {
        // the rates of clocks differ by less than a thousandth
        let born = micros(now) - micros(age - age / 1_000);
        if self.claim(id, born) == StayClaim::Earlier && !self.config.replay && !self.knows(id) {
            self.move_cursor(id, StayClaim::Earlier);
        }
    }

    /// Notes what a rumor says of the age of the one before it.
    pub(crate) fn note_predecessor(&mut self, now: Duration, rumor: &Rumor<P, M>) {
        if let Some((origin, ((incarnation, sequence), pause))) = rumor.id.origin().zip(rumor.message.predecessor()) {
            let previous = Id::Numbered { origin, incarnation, sequence };
            if previous < rumor.id {
                self.note_age(now, &previous, rumor.age.saturating_add(pause));
            }
        }
    }

    /// Drops the cursors that are of no more use. Those of living origins stay until their next rumor, so that no gap counts earlier ones.
    pub(crate) fn thin_out_cursors(&mut self, turn: &Turn<'_, P, M>) {
        let lasts = micros(self.memory_lasts());
        self.stay.thin_out(micros(turn.now), lasts, |(origin, incarnation), sequence| {
            let highest = self.seen.highest(origin, incarnation);
            let last = Id::Numbered { origin, incarnation, sequence };
            // a lower number that has come may show that the history was made up
            turn.view.life(origin) == Some(incarnation)
                && (highest == 0 || highest > sequence && !self.seen.is_marked(&last))
        });
    }
}
