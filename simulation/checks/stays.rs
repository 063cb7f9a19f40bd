//! [`Stays`]: when each node was certainly in a group, and when it was certainly outside.
//!
//! The operator's edits say who is a member. A node's view only says when it has heard of them.

use std::{cell::RefCell, collections::BTreeMap, ops::RangeInclusive, rc::Rc, time::Duration};

use chinwag_protocol::identity::Gid;

use super::{history::History, timeline::Fault};
use crate::{
    Net,
    edits::{
        chronicle::Chronicle,
        periods::{Period, Periods, Standing},
    },
    records::sightings::{GroupSightings, Sighting, Sightings},
};

/// The time in which comparisons bring an edit to a node that the call has not reached.
const COMPARED_WITHIN: Duration = Duration::from_secs(12);

/// The periods of each group, with the version of the chronicle from which they were computed.
#[derive(Default)]
struct PeriodCache(RefCell<BTreeMap<Gid, (usize, Rc<Periods>)>>);

pub(super) struct Stays<'a> {
    net: &'a Net,
    /// `None` if all nodes stay in the group in which they begin.
    periods: Option<Rc<Periods>>,
    views: GroupSightings,
    /// The time of a few round trips.
    trips: Duration,
}

impl<'a> Stays<'a> {
    pub(super) fn of(net: &'a Net, history: &History, gid: &Gid) -> Stays<'a> {
        if !history.changes_group && gid.as_str() == net.group() {
            return Stays { net, periods: None, views: GroupSightings::new(), trips: history.trips() };
        }
        let chronicle = net.state::<Chronicle>();
        let version = chronicle.version();
        let cache = net.state::<PeriodCache>();
        let mut cache = cache.0.borrow_mut();
        cache.retain(|_, (cached, _)| *cached == version);
        let (_, periods) = cache.entry(gid.clone()).or_insert_with(|| {
            (version, Rc::new(Periods::of(gid.as_str(), &history.founders(net), &chronicle.0.borrow())))
        });
        let views = net.state::<Sightings>().views.borrow().get(gid).cloned().unwrap_or_default();
        Stays { net, periods: Some(periods.clone()), views, trips: history.trips() }
    }

    /// Returns the stays in each group that clients have used.
    pub(super) fn of_clients(net: &'a Net, history: &History) -> BTreeMap<Gid, Stays<'a>> {
        let mut all = BTreeMap::new();
        for entry in &history.journal.borrow().entries {
            all.entry(entry.group.clone()).or_insert_with(|| Stays::of(net, history, &entry.group));
        }
        all
    }

    fn periods(&self) -> &[Period] {
        self.periods.as_ref().map_or(&[], |periods| &periods.all)
    }

    fn views(&self, viewer: usize) -> &[Sighting] {
        self.views.get(&viewer).map_or(&[], Vec::as_slice)
    }

    /// Whether a view has listed a member at some moment of a time.
    pub(super) fn has_listed(&self, viewer: usize, member: usize, time: &RangeInclusive<Duration>) -> bool {
        during(self.views(viewer), time, |view| view.at).iter().any(|view| view.members.contains(&member))
    }

    /// Returns how many members a node lists at a time.
    pub(super) fn view_size(&self, viewer: usize, at: Duration) -> usize {
        let timeline = self.net.timeline();
        let is_listed = |member: &usize| match self.periods {
            Some(_) => self.has_listed(viewer, *member, &(at..=at)),
            None => timeline.runs_at(*member, at),
        };
        (0..self.net.len()).filter(is_listed).count()
    }

    /// Whether the rumors of a node are meant for a member: the node is in the group, or lists that member.
    pub(super) fn reaches(&self, origin: usize, member: usize, at: Duration) -> bool {
        let time = at..=at;
        self.periods.is_none()
            || self.has_listed(origin, member, &time)
            || self.holds(origin, origin, Standing::In, &time) && self.has_listed(origin, origin, &time)
    }

    /// Whether a viewer had to list a member, or to omit it, during all of a time.
    pub(super) fn holds(
        &self,
        viewer: usize,
        member: usize,
        standing: Standing,
        time: &RangeInclusive<Duration>,
    ) -> bool {
        if self.periods.is_none() {
            return standing == Standing::In;
        }
        during(self.periods(), time, |period| period.from)
            .iter()
            .all(|period| period.standings[viewer][member] == standing)
    }

    /// Whether a node was certainly in the group during all of a time, and has listed itself.
    pub(super) fn is_member(&self, node: usize, time: &RangeInclusive<Duration>) -> bool {
        let mut views = during(self.views(node), time, |view| view.at).iter();
        self.holds(node, node, Standing::In, time) && views.all(|view| view.members.contains(&node))
    }

    /// Returns the standing of a member during a time, if the viewer has had time to hear of it.
    pub(super) fn settled(&self, viewer: usize, member: usize, time: &RangeInclusive<Duration>) -> Standing {
        let mut earlier = self.periods().iter().rev().skip_while(|period| period.from > *time.end());
        let Some(last) = earlier.next() else { return Standing::In };
        let standing = last.standings[viewer][member];
        let first = earlier.take_while(|period| period.standings[viewer][member] == standing).last().unwrap_or(last);
        if self.known_by(first.from) <= *time.start() { standing } else { Standing::Open }
    }

    /// Returns when all nodes have heard of an edit that began at this time.
    fn known_by(&self, began: Duration) -> Duration {
        if began.is_zero() { began } else { self.net.timeline().spread(began, began + COMPARED_WITHIN) }
    }

    /// Returns since when a node that runs is owed each rumor, or `None` if it may be no member.
    pub(super) fn since(&self, node: usize) -> Option<Duration> {
        let net = self.net;
        if self.periods.is_none() {
            return net.entered_at(node).filter(|_| net.lives(node));
        }
        let is_meant = |period: &&Period| period.standings[node][node] == Standing::In;
        let meant = self.periods().iter().rev().take_while(is_meant).last()?.from;
        let is_listed = |view: &&Sighting| view.life >= net.remembers(node) && view.members.contains(&node);
        let first = self.views(node).iter().rev().take_while(is_listed).last()?;
        // a view from before the edit does not show when the node has heard of it
        let heard = if first.at >= meant { first.at } else { self.known_by(meant) };
        // the node stores its entry before it answers the call that adds it
        let adding = net.state::<Chronicle>().admissions(node).into_iter().find(|call| call.contains(&heard));
        let timeline = net.timeline();
        // a node that is paused meanwhile asks when it goes on
        let pause =
            timeline.faults(heard, heard.saturating_add(self.trips)).find(|span| span.fault == Fault::Pause(node));
        let asked = pause.map_or(heard, |pause| pause.to.max(heard));
        let heard = adding.map_or(heard, |call| call.end.min(asked.saturating_add(self.trips)));
        // a process that ends before that has not stored its entry
        let lives = timeline.lives.range((node, first.life)..=(node, net.life(node)));
        let ready = lives.filter(|(_, life)| life.ended > heard).map(|(_, life)| life.ready).min()?;
        net.lives(node).then_some(heard.max(ready))
    }

    /// Whether a node was outside during all of a time, and either knew of its removal or was in no view.
    pub(super) fn was_outside(&self, node: usize, time: &RangeInclusive<Duration>) -> bool {
        let mut viewers = 0..self.net.len();
        // a node that was never removed cannot tell an outdated view from a private edit
        let was_member = self.has_listed(node, node, &(Duration::ZERO..=*time.start()));
        let periods = during(self.periods(), time, |period| period.from);
        let knows_of_removal = || {
            was_member
                && !self.is_edited_at(*time.start())
                && periods.iter().all(|period| period.informed.contains(&node))
        };
        viewers.clone().all(|viewer| self.holds(viewer, node, Standing::Out, time))
            && !self.has_listed(node, node, time)
            && (knows_of_removal() || !viewers.any(|viewer| self.has_listed(viewer, node, time)))
    }

    /// Whether only the views of others had listed a node by some time, so that their rumors can have begun its stay.
    pub(super) fn may_be_guest(&self, node: usize, by: Duration) -> bool {
        let earlier = Duration::ZERO..=by;
        !self.has_listed(node, node, &earlier)
            && (0..self.net.len()).any(|viewer| self.has_listed(viewer, node, &earlier))
    }

    /// Whether the edit with which the period of this time begins is still under way.
    fn is_edited_at(&self, time: Duration) -> bool {
        let began = self.periods().iter().rfind(|period| period.from <= time).map(|period| period.from);
        self.net.state::<Chronicle>().is_editing(began.unwrap_or_default(), time)
    }

    /// Whether the whole group was deleted after a time.
    pub(super) fn was_deleted_after(&self, time: Duration) -> bool {
        self.periods.as_ref().is_some_and(|periods| periods.last_deletion > Some(time))
    }
}

/// Returns the states that hold at some moment of a time. Each lasts from its beginning until that of the next.
fn during<'s, T>(states: &'s [T], time: &RangeInclusive<Duration>, beginning: fn(&T) -> Duration) -> &'s [T] {
    let first = states.partition_point(|state| beginning(state) < *time.start()).saturating_sub(1);
    let end = states.partition_point(|state| beginning(state) <= *time.end());
    &states[first..end.max(first)]
}
