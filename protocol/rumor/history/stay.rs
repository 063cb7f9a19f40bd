//! [`Stay`]: one unbroken time of a node in a group, and which rumors the node is owed for it.
//!
//! A stay begins when the node's own view comes to list it. Views may differ, so a push or an offer also begins one. It ends with
//! a shared removal or a deletion, and outlasts failures, private removals, and restarts from a disk.
//!
//! A stay that a peer begins dates from when the node has put its view. If its view follows the members' instead, the peer knows an edit
//! that is still on its way, or a private one. The node is then a *guest*: its stay dates from that rumor, and it takes only what it is
//! pushed or offered. If that rumor was already old when it was pushed, the stay dates from the push.
//!
//! [`Stay::claim`] judges every rumor, however it has come, and every rumor that is only known to exist:
//!
//! | the first that holds | the rumor is |
//! |---|---|
//! | it follows a rumor of its stream that was born in the stay | owed |
//! | the sponsor had it before the node entered, or it precedes a rumor from before the stay | earlier |
//! | it was born in the stay | owed |
//! | it was born in the stay by the time of day, which went on while the node's own clock stood still | doubtful |
//! | otherwise | earlier |
//!
//! No rule without a clock would do. A node that starts alone sees the same events whether a rumor was sent before its start or after it.
//! An age is never too high. It can leave out time in transit, which the sponsor and [`Transits`](crate::rumor::Transits) make up for.

use std::time::Duration;

use super::cursors::Cursors;
use crate::{
    pause::PAUSED,
    rumor::{config::GossipConfig, message::Id},
    tenure::Tenure,
    time::{Micros, micros},
};

/// The wire has some ages in whole milliseconds.
const AGE_RESOLUTION: Micros = Micros::new(1_000);

/// By how many microseconds the time of day may move against the node's own clock until the stay is stored again. A guess: more than
/// lies between the readings of the two clocks.
const MAX_CLOCK_STEP_MICROS: u64 = 10_000;

/// What a rumor is to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StayClaim {
    /// The node runs it, or reports a gap.
    Owed,
    /// It is from before the stay. The node skips it in silence, unless it asks for replay.
    Earlier,
    /// The node cannot tell, and reports a gap.
    Doubtful,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StayState {
    /// The node is outside, and no request brings it in.
    Removed,
    /// The node is outside until a peer treats it as a member.
    Unlisted,
    /// The stay has begun, and a sponsor may still say what came before.
    Entering,
    /// The node has entered.
    Inside,
}

#[derive(Clone, Debug)]
pub(crate) struct Stay<P> {
    standing: StayState,
    /// Whether the node's view follows the members', and does not list it.
    is_guest: bool,
    /// Whether the driver states the node's [`Tenure`].
    has_tenure: bool,
    /// `None` if the stay began before every rumor. The nodes of a large simulation then take no memory for it.
    beginning: Option<Box<Beginning<P>>>,
}

#[derive(Clone, Debug)]
struct Beginning<P> {
    at: Micros,
    /// The `since` of the [`Tenure`] that the stay belongs to.
    since: Micros,
    /// When the node entered, or [`Micros::MAX`] until then.
    entered: Micros,
    /// The time since 1970 at which the node's own clock was zero: as it was first read, and as it was last read.
    epochs: Option<(Micros, Micros)>,
    /// The last of these when the stay was stored.
    stored_epoch: Option<Micros>,
    cursors: Cursors<P>,
    /// When the cursors were last thinned out, or else when the stay began.
    thinned: Micros,
}

impl<P> Beginning<P> {
    fn at(at: Micros, since: Micros) -> Box<Beginning<P>> {
        Box::new(Beginning {
            at,
            since,
            entered: Micros::MAX,
            epochs: None,
            stored_epoch: None,
            cursors: Cursors::default(),
            thinned: at,
        })
    }

    /// Returns the beginning by the time of day, if that has advanced more than the node's own clock. The clock of a virtual machine stands
    /// still while its host sleeps.
    fn earliest(&self) -> Micros {
        let lead = self.epochs.map_or(Micros::ZERO, |(first, last)| last.saturating_sub(first));
        if lead > micros(PAUSED) { self.at.saturating_sub(lead) } else { self.at }
    }
}

impl<P: Copy + Ord> Stay<P> {
    /// Returns the stay of a node that has been in the group since before every rumor.
    pub(crate) const fn of_founder() -> Stay<P> {
        Stay { standing: StayState::Inside, is_guest: false, has_tenure: false, beginning: None }
    }

    /// Returns a stay that begins at this time.
    pub(crate) fn of_newcomer(at: Micros) -> Stay<P> {
        Stay {
            standing: StayState::Entering,
            is_guest: false,
            has_tenure: false,
            beginning: Some(Beginning::at(at, Micros::ZERO)),
        }
    }

    pub(crate) fn has_begun(&self) -> bool {
        matches!(self.standing, StayState::Entering | StayState::Inside)
    }

    pub(crate) fn has_entered(&self) -> bool {
        self.standing == StayState::Inside
    }

    /// Returns whether the driver states the node's tenure.
    pub(crate) fn has_tenure(&self) -> bool {
        self.has_tenure
    }

    /// Follows the node's tenure. Returns whether a stay has begun or ended.
    pub(crate) fn follow(&mut self, tenure: Tenure) -> bool {
        let before = (self.has_begun(), self.since(), self.has_tenure);
        match tenure {
            Tenure::Removed => *self = Stay { standing: StayState::Removed, ..Stay::of_founder() },
            Tenure::Unlisted { since, .. } => {
                self.belong_to(micros(since));
                if !self.has_tenure && !self.was_begun_by_peer() {
                    self.standing = StayState::Unlisted;
                }
            }
            Tenure::Listed { since, listed } => {
                self.belong_to(micros(since));
                // the machine of a node outside is only made when it is needed
                let was_outside = !self.has_tenure && listed > since && !self.was_begun_by_peer();
                if self.standing == StayState::Unlisted || was_outside {
                    self.standing = StayState::Entering;
                    self.beginning = Some(Beginning::at(micros(listed), micros(since)));
                }
            }
        }
        self.has_tenure = true;
        self.is_guest = matches!(tenure, Tenure::Unlisted { is_own_view: false, .. });
        before != (self.has_begun(), self.since(), true)
    }

    /// Returns the `since` of the tenure that the stay belongs to. One from before this process belongs to that with which it has started.
    fn since(&self) -> Option<Micros> {
        let since = self.beginning.as_ref().map_or(Micros::ZERO, |beginning| beginning.since);
        (self.standing != StayState::Removed).then_some(since)
    }

    /// Ends the stay, unless it belongs to the tenure since this time.
    fn belong_to(&mut self, since: Micros) {
        if self.since() != Some(since) {
            self.standing = StayState::Unlisted;
            self.beginning = Some(Beginning::at(since, since));
        }
    }

    pub(crate) const fn is_guest(&self) -> bool {
        self.is_guest
    }

    /// Returns whether a node that its view does not list has a stored stay. A founder has none yet, and an earlier release has stored an
    /// entry for every node that held a view.
    fn was_begun_by_peer(&self) -> bool {
        self.has_entered() && self.beginning.is_some()
    }

    /// Notes that a peer treats this node as a member, and sends it a rumor of this birth. A stay that begins thus needs no sponsor, which
    /// would hide that very rumor.
    pub(crate) fn note_addressed(&mut self, now: Micros, born: Micros) {
        if self.standing != StayState::Unlisted {
            return;
        }
        if let Some(beginning) = self.beginning.as_mut().filter(|_| self.is_guest) {
            *beginning = Beginning::at(born.max(beginning.at), beginning.since);
        }
        self.standing = StayState::Entering;
        self.enter(now);
    }

    /// Ends the time in which a sponsor can move the cursors.
    pub(crate) fn enter(&mut self, now: Micros) {
        if self.standing == StayState::Entering {
            self.standing = StayState::Inside;
            if let Some(beginning) = &mut self.beginning {
                beginning.entered = now;
            }
        }
    }

    /// Notes the time of day, in microseconds since 1970.
    pub(crate) fn note_time_of_day(&mut self, now: Micros, time_of_day: impl FnOnce() -> i64) {
        if let Some(beginning) = &mut self.beginning {
            let epoch = Micros::new(time_of_day()).saturating_sub(now);
            let (_, last) = beginning.epochs.get_or_insert((epoch, epoch));
            *last = epoch;
        }
    }

    /// Notes that the beginning is stored as a time of day.
    pub(crate) fn note_stored(&mut self) {
        if let Some(beginning) = &mut self.beginning {
            beginning.stored_epoch = beginning.epochs.map(|(_, last)| last);
        }
    }

    /// Returns whether the clock was set since then. If it was set back, the next process would take rumors of the stay for earlier ones.
    pub(crate) fn is_stored_by_another_clock(&self) -> bool {
        let epochs = self.beginning.as_ref().and_then(|beginning| beginning.stored_epoch.zip(beginning.epochs));
        epochs.is_some_and(|(stored, (_, last))| stored.get().abs_diff(last.get()) > MAX_CLOCK_STEP_MICROS)
    }

    /// Returns the earliest time at which the stay can have begun, or `None` if it began before every rumor.
    pub(crate) fn beginning(&self) -> Option<Micros> {
        self.beginning.as_deref().map(Beginning::earliest)
    }

    /// Returns the beginning in microseconds since 1970, for the next process.
    pub(crate) fn beginning_since_1970(&self) -> Option<i64> {
        let beginning = self.beginning.as_deref().filter(|_| self.has_begun())?;
        let (_, epoch) = beginning.epochs?;
        Some(beginning.earliest().saturating_add(epoch).get())
    }

    /// Judges a rumor that was born at this time or earlier. `slack` is how much too young a rumor from before the entry can look.
    pub(crate) fn claim(&self, id: &Id<P>, born: Micros, slack: impl FnOnce() -> Duration) -> StayClaim {
        let Some(beginning) = &self.beginning else { return StayClaim::Owed };
        // the bound on its birth keeps a sponsor from silencing an origin by a lie
        let is_skipped = beginning.cursors.is_skipped(id) && born <= beginning.entered.saturating_add(micros(slack()));
        if beginning.cursors.is_owed(id) {
            StayClaim::Owed
        } else if is_skipped {
            StayClaim::Earlier
        } else {
            self.claim_by_age(born)
        }
    }

    pub(crate) fn claim_by_age(&self, born: Micros) -> StayClaim {
        let Some(beginning) = &self.beginning else { return StayClaim::Owed };
        let born = born.saturating_add(AGE_RESOLUTION);
        if born >= beginning.at {
            StayClaim::Owed
        } else if born >= beginning.earliest() {
            StayClaim::Doubtful
        } else {
            StayClaim::Earlier
        }
    }

    /// Moves the cursor of a stream for one of its rumors.
    pub(crate) fn note(&mut self, id: &Id<P>, claim: StayClaim, config: &GossipConfig) {
        let Some(beginning) = &mut self.beginning else { return };
        match claim {
            // once the stay is older than rumors get, their ages alone show that they are owed
            StayClaim::Owed if beginning.thinned == beginning.at => beginning.cursors.owe(id, config),
            StayClaim::Earlier => beginning.cursors.skip(id, config),
            StayClaim::Owed | StayClaim::Doubtful => {}
        }
    }

    pub(crate) fn cursors(&self) -> Option<&Cursors<P>> {
        self.beginning.as_ref().map(|beginning| &beginning.cursors)
    }

    /// Returns whether the cursor of its stream has passed a rumor as earlier.
    pub(crate) fn has_skipped(&self, id: &Id<P>) -> bool {
        self.cursors().is_some_and(|cursors| cursors.is_skipped(id))
    }

    /// Keeps only some cursors, once rumors have had the time `lasts` to expire.
    pub(crate) fn thin_out(&mut self, now: Micros, lasts: Micros, keeps: impl Fn((P, u64), u64) -> bool) {
        if let Some(beginning) = &mut self.beginning
            && now > beginning.thinned.max(beginning.entered).saturating_add(lasts)
        {
            beginning.thinned = now;
            beginning.cursors.retain(keeps);
        }
    }
}
