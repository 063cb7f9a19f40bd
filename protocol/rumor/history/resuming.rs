//! What a node stores of a group's gossip, and how it resumes with that after a restart.
//!
//! ```text
//! the former process   the seen set -> Gossip::take_changes -> storage
//! the next process     storage -> Remembered -> Gossip::resume
//! ```
//!
//! A node that resumes is in the group, and runs every rumor that the former process had not marked as seen. It
//! begins without rumors to pass on, so it also obtains those that the former process has run, and holds them for
//! others without running them. Otherwise nodes that are restarted one after another would lose rumors that a new
//! member or the other side of a partition still needs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{
    former::{FormerProcess, FormerRumors},
    seen::{MarkOutcome, SeenSet},
    stay::{Stay, StayClaim},
    store::{HeldRumor, RumorSource},
    stored::{MessageCount, Prehistory, Remembered, SeenChange, SeenChanges, StoredStay},
};
use crate::{
    peer_id::PeerId,
    rumor::{
        Output, Token,
        config::GossipConfig,
        gossip::Gossip,
        message::{Content, History, Id, Request, Rumor},
        push::{choice::following, spreading::outgoing_rumor},
        repair::wants::Discovery,
        turn::Turn,
    },
    time::{Micros, micros},
};

/// How many members a restarted node asks for what it has missed. A guess: one of them has not restarted with it.
const WITNESSES: usize = 4;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Creates the gossip of a node that was restarted, in a life after every earlier one. `epoch` is the start of this
    /// process on the clock of the stored times, in microseconds. A stay that is not stored began before every rumor.
    ///
    /// Give [`Input::Enter`](crate::rumor::Input::Enter) as for a newcomer: a node that had entered is inside at once.
    pub fn resume(
        me: P,
        incarnation: u64,
        config: Arc<GossipConfig>,
        remembered: Remembered<P>,
        epoch: i64,
        stay: Option<StoredStay<P>>,
    ) -> Gossip<P, M> {
        let mut gossip = Gossip::newcomer(me, incarnation, config);
        let epoch = Micros::new(epoch);
        for change in remembered.seen {
            gossip.seen.restore(change, epoch);
        }
        let is_of_earlier_release = stay.is_none();
        // a beginning in the future shows that the clock was set back
        let stay = stay.filter(|stay| stay.began <= 0);
        for Prehistory { stream: (origin, incarnation), seen, .. } in
            stay.iter().flat_map(|stay| stay.prehistories.clone())
        {
            gossip.seen.restore(SeenChange::Life { origin, incarnation, seen: Some(seen) }, epoch);
        }
        gossip.seen.finish_restoring(is_of_earlier_release, &gossip.config);
        let until = micros(gossip.config.retained_age) + micros(gossip.config.transit).times(2);
        let seen = gossip.seen.clone();
        let performed = Some(FormerRumors { until, seen, regained: SeenSet::default(), has_asked: false });
        gossip.former_process =
            Some(Box::new(FormerProcess { life: remembered.life, performed, counts: BTreeMap::new() }));
        match stay {
            Some(stay) => gossip.continue_stay(stay),
            None if remembered.entered => gossip.stay = Stay::of_founder(),
            None => {}
        }
        if remembered.entered {
            gossip.stay.enter(Micros::ZERO);
            gossip.has_history = true;
        }
        gossip
    }

    /// Returns the machine of a restarted node, whose former process has stored these counts.
    #[must_use]
    pub fn with_counts(mut self, counts: BTreeMap<(P, u64), MessageCount>) -> Self {
        if let Some(former) = &mut self.former_process {
            former.counts = counts;
        }
        self
    }

    /// Returns how many messages a stream has had up to a rumor, if this node holds that rumor or has kept its count.
    pub(crate) fn count_up_to(&self, (origin, incarnation): (P, u64), sequence: u64) -> Option<MessageCount> {
        let kept = self.seen.kept_count((origin, incarnation), sequence);
        kept.or_else(|| self.count_of_held(&Id::Numbered { origin, incarnation, sequence }))
    }

    fn count_of_held(&self, id: &Id<P>) -> Option<MessageCount> {
        let Id::Numbered { incarnation, sequence, .. } = *id else { return None };
        let held = self.store.get(id)?;
        let extent = held.message.extent().filter(|extent| extent.life == incarnation)?;
        Some(MessageCount { sequence, messages: extent.number.saturating_add(extent.messages) })
    }

    /// Continues the stay of the former process. In each stream of which that has seen a rumor from its stay, all further ones are owed.
    fn continue_stay(&mut self, StoredStay { began, prehistories }: StoredStay<P>) {
        let began = Micros::new(began);
        self.stay = Stay::of_newcomer(began);
        for Prehistory { stream: (origin, incarnation), skipped, .. } in prehistories {
            self.stay.note(&Id::Numbered { origin, incarnation, sequence: skipped }, StayClaim::Earlier, &self.config);
        }
        for id in self.seen.first_unseen_of_lives_since(began) {
            self.stay.note(&id, StayClaim::Owed, &self.config);
        }
    }

    /// Returns when the stay began, in microseconds since 1970, unless the node is outside or it began before every rumor.
    pub fn stay_began(&self) -> Option<i64> {
        self.stay.beginning_since_1970()
    }

    /// Returns whether the next process is inside at once. A ready node that is still entering is owed the rumors since it was listed,
    /// which a sponsor of the next process would take for earlier ones.
    pub(crate) fn resumes_inside(&self) -> bool {
        self.has_entered() || self.inquiry.as_ref().is_some_and(|inquiry| inquiry.was_ready)
    }

    /// Returns the machine, which from now on notes how its seen set changes, for [`take_changes`](Self::take_changes).
    #[must_use]
    pub fn noting_changes(mut self) -> Self {
        self.seen.note_changes();
        self
    }

    /// Returns whether the seen set, or the time of day at which the stay began, has changed since [`take_changes`](Self::take_changes).
    pub fn has_changes(&self) -> bool {
        self.seen.has_changes() || self.stay.is_stored_by_another_clock()
    }

    /// Returns how the seen set has changed since the last call. Rumors from before this node entered count as seen, so
    /// that the node does not run them after a restart. `epoch` is as in [`resume`](Self::resume).
    pub fn take_changes(&mut self, epoch: i64) -> Vec<SeenChange<P>> {
        self.take_changes_with_prehistories(Micros::new(epoch)).changes
    }

    pub(crate) fn take_changes_with_prehistories(&mut self, epoch: Micros) -> SeenChanges<P> {
        self.stay.note_stored();
        let cursors = self.stay.cursors();
        let began = self.stay.beginning().unwrap_or(Micros::ZERO);
        self.seen.take_changes(epoch, began, |stream| cursors.map_or(0, |cursors| cursors.skipped(stream)))
    }

    /// Notes that the driver cannot run a rumor yet that it was just told to run. The rumor is not stored as seen until it is
    /// [reserved](Self::reserve), so that the next process obtains and runs it if this one ends first.
    pub fn postpone(&mut self, id: &Id<P>) {
        let former = self.store.get(id).and_then(|held| id.formerly(held.former));
        let count = self.count_of_held(id);
        self.seen.postpone(id, former, count);
    }

    /// Stores that this node waits for no rumor of a life up to the one that `count` names. The next process counts its gaps from there.
    pub(crate) fn pass(&mut self, life: (P, u64), count: MessageCount) {
        self.seen.pass(life, count, &self.config);
    }

    /// Makes a postponed rumor part of the next changes. The driver stores these, and then runs it.
    pub fn reserve(&mut self, id: &Id<P>) {
        self.seen.reserve(id);
    }

    /// Reserves all postponed rumors, because the machine is about to end.
    pub fn reserve_all(&mut self) {
        while let Some(id) = self.seen.any_postponed() {
            self.reserve(&id);
        }
    }

    /// Iterates over the rumors that this node has started and still holds, except those of its present life up to `sequence`.
    pub fn own_after(&self, now: Duration, sequence: u64) -> impl Iterator<Item = Rumor<P, M>> {
        let last = Id::Numbered { origin: self.me, incarnation: self.incarnation, sequence };
        let own = self.store.between(None, None).filter(move |id| !self.is_own(id) || **id > last);
        own.filter_map(move |id| {
            let held = self.store.get(id).filter(|held| held.source == RumorSource::Own)?;
            Some(outgoing_rumor(id, held, micros(now)))
        })
    }

    /// Holds a rumor again that a former process of this node started, and that no other member may have. Comparisons spread it.
    pub fn hold_again(&mut self, now: Duration, rumor: Rumor<P, M>) {
        let id = rumor.id.clone();
        let born = micros(now) - micros(rumor.age);
        let is_useful = rumor.age <= self.config.age_limit(rumor.urgency) && self.started_formerly(&id);
        if let Some(former) = self.former_process.as_deref_mut().and_then(FormerProcess::performed_mut)
            && is_useful
        {
            former.regained.mark(&id, born, micros(now), &self.config);
            self.hold(&id, HeldRumor::new(Rumor { hop: 0, ..rumor }, born, RumorSource::Own));
        }
    }

    /// Asks several members for their histories, once after a restart. A comparison can meet a member that has restarted, too, and leaves out
    /// young rumors. Members could then drop the last rumors of an origin that has ended, and no later rumor would show that gap.
    pub(crate) fn ask_witnesses(&mut self, turn: &mut Turn<'_, P, M>) {
        let has_entered = self.has_entered();
        let Some(former) = self
            .former_process
            .as_deref_mut()
            .and_then(FormerProcess::performed_mut)
            .filter(|former| has_entered && !former.has_asked)
        else {
            return;
        };
        former.has_asked = true;
        for to in following(turn.view, self.me, WITNESSES, None).into_iter().filter(|to| !turn.view.is_reference(*to)) {
            self.last_request += 1;
            let token = Token { number: self.last_request };
            turn.out.push(Output::Send { token, to, request: Request::Enter { after: None } });
        }
    }

    /// Takes the last rumor of each life that a witness knows. The [order](crate::rumor::Order) then shows which earlier ones are missing.
    pub(crate) fn witness_answered(&mut self, turn: &mut Turn<'_, P, M>, from: P, history: &History<P>) {
        let mut lacks = false;
        for id in &history.ids {
            lacks |= !self.knows(id) && self.note_holder(turn, id, from, Discovery::Compared);
        }
        if lacks {
            self.quicken_comparisons(turn);
        }
    }

    /// Returns what the former process has run, until no peer can send any of it.
    pub(crate) fn performed_formerly(&self) -> Option<&FormerRumors<P>> {
        self.former_process.as_ref()?.performed.as_ref()
    }

    /// Returns whether the former process has run this rumor while an earlier one waited for its actor, and that one is still missing.
    pub(crate) fn has_run_ahead(&self, id: &Id<P>) -> bool {
        let Id::Numbered { origin, incarnation, sequence } = *id else { return false };
        let Some(former) = self.performed_formerly() else { return false };
        let waited = former.seen.unmarked_below((origin, incarnation), sequence);
        waited > 0 && !self.knows(&Id::Numbered { origin, incarnation, sequence: waited })
    }

    /// Returns whether the former process of this node started this rumor.
    pub(crate) fn started_formerly(&self, id: &Id<P>) -> bool {
        let Some(former) = &self.former_process else { return false };
        // the present life can be the earlier one, if a clock was far ahead
        matches!(*id, Id::Numbered { origin, incarnation, .. }
            if origin == self.me && incarnation <= former.life && incarnation != self.incarnation)
    }

    /// Returns whether the former process has run this rumor, and this one has not obtained it yet.
    pub(crate) fn lacks_again(&self, id: &Id<P>) -> bool {
        let lacks = |former: &FormerRumors<P>| {
            (self.started_formerly(id) || former.seen.is_marked(id)) && !former.regained.contains(id, &self.config)
        };
        self.performed_formerly().is_some_and(lacks)
    }

    /// Holds a rumor for others that the former process has run.
    pub(crate) fn regain(&mut self, turn: &mut Turn<'_, P, M>, rumor: &Rumor<P, M>) {
        let id = rumor.id.clone();
        let &Rumor { hop, age, urgency, .. } = rumor;
        self.arrived(&id, turn.out);
        let now = micros(turn.now);
        let born = now - micros(age);
        let is_useful = age <= self.config.age_limit(urgency) && self.config.hop_limit.is_none_or(|limit| hop < limit);
        let Some(before) = self.former_process.as_deref_mut().and_then(FormerProcess::performed_mut) else { return };
        if is_useful && before.regained.mark(&id, born, now, &self.config) == MarkOutcome::New {
            self.hold(&id, HeldRumor::new(rumor.clone(), born, RumorSource::Regained));
        }
    }
}
