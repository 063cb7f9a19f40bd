//! [`Stay`]: one unbroken time of a node in a group. Its stamp says which rumors the node is [owed](super::streams).
//!
//! | the stay begins when | its stamp is |
//! |---|---|
//! | the node's view lists it by an edit | that of the edit |
//! | the node's view lists it because it has declared the group | the birth of its process |
//! | a peer sends it a rumor, and the view that it has put itself omits it | that of its put |
//! | a peer sends it a rumor, and the view that it has from others omits it | that of the rumor, or of a later shared edit that the peer states |
//!
//! In the last case, no edit tells the node when that peer stops listing it. It therefore compares only with peers that say they list it.
//!
//! No stamp is lower than the birth of the node's state. A stay ends with a shared removal or a deletion. It outlasts failures, private
//! removals, and restarts from a data directory. A node that was away until it was listed again hears of the [`Interruption`] from its
//! roster, and at the latest with the first rumors that it pulls. Only an earlier return after the same removal changes a stamp.
//!
//! A process that is still starting has yet to hear of those edits. If its stay is older than it, the stay is *provisional* until then: the
//! node takes no rumor or head, gives up none, and follows no interruption.

use crate::{
    clock::{Birth, HybridTime},
    lifecycle::Phase,
    own_membership::{Interruption, OwnMembership},
    time::{Micros, micros},
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Stay {
    /// When the [`OwnMembership`] began that the standing belongs to, or [`Micros::MIN`] if there is none.
    membership_since: Micros,
    standing: Standing,
    /// See [`Birth::certain`].
    certain: HybridTime,
    /// See [`Birth::of_process`].
    process: HybridTime,
    is_omitted_by_others: bool,
    is_provisional: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// No request brings the node in.
    Removed,
    /// The node has a view, and cannot stamp a stay before its birth.
    Unborn,
    /// The node is outside until a peer treats it as a member.
    Unlisted { own_put: Option<HybridTime>, born: HybridTime },
    Inside {
        since: HybridTime,
        /// The removal of the [`Interruption`] that has begun the stay, or [`HybridTime::ZERO`].
        after: HybridTime,
    },
}

impl Standing {
    const fn inside(since: HybridTime) -> Standing {
        Standing::Inside { since, after: HybridTime::ZERO }
    }
}

impl Stay {
    /// Returns the stay with which a process starts, if it has one.
    pub(super) const fn at_start(since: Option<HybridTime>) -> Stay {
        let standing = match since {
            Some(since) => Standing::inside(since),
            None => Standing::Removed,
        };
        Stay {
            membership_since: Micros::ZERO,
            standing,
            certain: HybridTime::ZERO,
            process: HybridTime::ZERO,
            is_omitted_by_others: false,
            is_provisional: false,
        }
    }

    /// Returns the stamp of the stay, or `None` if the node is outside.
    pub(super) const fn since(&self) -> Option<HybridTime> {
        match self.standing {
            Standing::Inside { since, .. } => Some(since),
            Standing::Removed | Standing::Unborn | Standing::Unlisted { .. } => None,
        }
    }

    /// Returns the stamp from which on the rumors of the stay are beyond doubt. A founder has been there before all of them.
    pub(super) fn certain(&self) -> HybridTime {
        if self.since() == Some(HybridTime::ZERO) { HybridTime::ZERO } else { self.certain }
    }

    /// Returns whether the node is in a stay, and may take the rumors of any member.
    pub(super) const fn may_fetch(&self) -> bool {
        self.since().is_some() && !self.is_omitted_by_others
    }

    /// Returns whether the node cannot tell yet which rumors it is owed.
    pub(super) fn awaits_stamp(&self) -> bool {
        self.standing == Standing::Unborn || self.is_provisional
    }

    pub(super) fn follow(&mut self, own_membership: OwnMembership, birth: Option<Birth>, phase: Phase) {
        self.certain =
            birth.filter(|birth| birth.certain > birth.of_state).map_or(HybridTime::ZERO, |birth| birth.certain);
        self.process = birth.map_or(HybridTime::ZERO, |birth| birth.of_process);
        self.is_omitted_by_others = matches!(own_membership, OwnMembership::Unlisted { own_put: None, .. });
        let began = own_membership.since().map_or(Micros::MIN, micros);
        let continues = std::mem::replace(&mut self.membership_since, began) == began;
        self.standing = match (own_membership, birth) {
            (OwnMembership::Removed { .. }, _) => Standing::Removed,
            _ if continues && self.since().is_some() => self.standing,
            (_, None) => Standing::Unborn,
            (OwnMembership::Unlisted { own_put, .. }, Some(birth)) => {
                Standing::Unlisted { own_put, born: birth.of_state }
            }
            (OwnMembership::Listed { edit: Some(edit), .. }, Some(birth)) => Standing::inside(edit.max(birth.of_state)),
            (OwnMembership::Listed { edit: None, .. }, Some(birth)) => Standing::inside(birth.of_process),
        };
        let is_older = |since| birth.is_none_or(|birth| since < birth.of_process);
        self.is_provisional = phase == Phase::Starting && self.since().is_some_and(is_older);
    }

    /// Begins the next stay, if the present one is from before an interruption. Of two returns after one removal, the earlier one counts.
    pub(super) fn note_interruption(&mut self, Interruption { removed, returned }: Interruption) {
        let Standing::Inside { since, after } = self.standing else { return };
        if self.is_provisional {
            return;
        }
        let returned = returned.unwrap_or(self.process);
        let is_earlier_return = removed == after && (removed..since).contains(&returned);
        if since < removed.min(returned) || is_earlier_return {
            self.standing = Standing::Inside { since: returned, after: removed };
        }
    }

    /// Notes that a peer treats this node as a member, and sends it a rumor with this stamp. Returns whether that begins a stay.
    pub(super) fn note_addressed(&mut self, stamp: HybridTime) -> bool {
        let Standing::Unlisted { own_put, born } = self.standing else { return false };
        self.standing = Standing::inside(own_put.unwrap_or(stamp).max(born));
        true
    }
}
