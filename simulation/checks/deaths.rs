//! Checks of processes that have ended: each observer reports them once, and they come back into no view.

use std::{future::ready, ops::Range, time::Duration};

use chinwag_protocol::assumptions::Record;

use super::{assumptions::has_overflowed, future::CheckFuture};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Life, ProcessId, REMOVED_WITHIN, SAVED_WITHIN, SPREAD, Span},
    },
    edits::chronicle::Chronicle,
    records::sightings::{Fate, Notice, Sightings},
};

/// A process that has ended, and the time in which its address had no other one.
struct EndedProcess<'a> {
    net: &'a Net,
    history: &'a History,
    node: usize,
    life: Life,
    vacant: Range<Duration>,
    /// What was reported of the node from the start of the process until the end of that time.
    notices: Vec<Notice>,
}

fn find_in_deaths<'a>(
    net: &'a Net,
    history: &'a History,
    find: fn(&EndedProcess<'a>) -> Option<String>,
) -> CheckFuture<'a> {
    let timeline = net.timeline();
    let sightings = net.state::<Sightings>();
    let notices = sightings.notices.borrow();
    Box::pin(ready(timeline.lives.iter().find_map(|(&(node, number), &life)| {
        let next = timeline.lives.get(&(node, number + 1)).map_or(Duration::MAX, |next| next.started);
        if life.ended >= next {
            return None;
        }
        let notices = notices.iter().filter(|notice| notice.peer == node && (life.started..next).contains(&notice.at));
        let what = find(&EndedProcess {
            net,
            history,
            node,
            life,
            vacant: life.ended..next,
            notices: notices.copied().collect(),
        })?;
        Some(format!("{what}; node {node} had ended at {:?}", life.ended))
    })))
}

pub(super) fn wrong_reports<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    find_in_deaths(net, history, |death| death.repeated_report().or_else(|| death.failure_after_farewell()))
}

pub(super) fn revivals<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    find_in_deaths(net, history, EndedProcess::revival)
}

pub(super) fn unnoticed_deaths<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    find_in_deaths(net, history, |death| death.missing_report().or_else(|| death.lingering()))
}

impl EndedProcess<'_> {
    fn reports(&self) -> impl Iterator<Item = &Notice> {
        self.notices.iter().filter(|notice| notice.fate != Fate::Present)
    }

    fn repeated_report(&self) -> Option<String> {
        self.reports().enumerate().find_map(|(index, again)| {
            let is_same = |first: &&Notice| first.observer == again.observer && first.incarnation == again.incarnation;
            let first = self.reports().take(index).find(is_same)?;
            (self.vacant.contains(&first.at) && !self.is_probed(again.at)).then(|| {
                format!(
                    "node {} has reported {:?} at {:?}, and {:?} at {:?}",
                    first.observer.0, first.fate, first.at, again.fate, again.at
                )
            })
        })
    }

    fn failure_after_farewell(&self) -> Option<String> {
        let timeline = self.net.timeline();
        // a node that has just started can still hear of the failure of an earlier process
        let is_of_earlier_life = |failure: &Notice| {
            let mut farewells = self.notices.iter().filter(|notice| notice.fate == Fate::Left);
            farewells.any(|farewell| farewell.incarnation.life > failure.incarnation.life)
        };
        let mut failures = self.reports().filter(|notice| {
            notice.fate == Fate::Failed && self.vacant.contains(&notice.at) && !is_of_earlier_life(notice)
        });
        let failure = failures.find(|notice| {
            // a member that has missed the farewell passes its verdict on
            let mut faults = timeline.faults(self.life.stopping.min(self.life.ended), self.life.ended + SPREAD);
            let is_disturbed =
                self.life.ready > self.life.stopping || faults.any(|span| !span.fault.is_absence_of(self.node));
            !self.life.was_killed
                && !self.is_probed(notice.at)
                && !self.history.exempts(Exemption::FarewellDuringFault, is_disturbed)
        })?;
        Some(format!("node {} has reported a clean stop as a failure at {:?}", failure.observer.0, failure.at))
    }

    /// Finds an observer that has reported the arrival and not the end, although it has had the time.
    fn missing_report(&self) -> Option<String> {
        let timeline = self.net.timeline();
        let is_expelled = self.net.state::<Chronicle>().has_expelled(self.node, self.life.started);
        let due = self.life.ended + REMOVED_WITHIN + self.history.trips();
        let is_calm = timeline.faults(self.life.ended, due).all(|span| span.fault.is_absence_of(self.node));
        let (observer, _) = timeline.lives.iter().find(|(observer, life)| {
            let watched_until = life.stopping.min(life.ended).min(self.vacant.end);
            let last = self.notices.iter().rfind(|notice| notice.observer == **observer);
            let had_time = watched_until == Duration::MAX || is_calm && due < watched_until;
            last.is_some_and(|notice| notice.fate == Fate::Present && notice.at <= self.life.ended)
                && watched_until > self.life.ended
                && !self.history.exempts(Exemption::ObserverHadNoTime, !had_time)
                && !self.history.exempts(Exemption::RemovedFromCluster, is_expelled)
        })?;
        Some(format!("node {} has reported no end", observer.0))
    }

    fn revival(&self) -> Option<String> {
        let sightings = self.net.state::<Sightings>();
        for (gid, views) in sightings.views.borrow().iter() {
            for (&viewer, views) in views {
                for (before, view) in views.iter().zip(&views[1..]) {
                    let has_returned = view.members.contains(&self.node)
                        && (view.life != before.life || !before.members.contains(&self.node));
                    if has_returned
                        && self.vacant.contains(&view.at)
                        && let Some(report) = self.known_report((viewer, view.life), view.at)
                        && !self.is_probed(view.at)
                    {
                        let since = if report.observer.1 == view.life { "its report" } else { "a restart" };
                        return Some(format!(
                            "in {gid}, node {viewer} lists a dead node again after {since}, at {:?}",
                            view.at
                        ));
                    }
                }
            }
        }
        None
    }

    /// Finds a present view that lists the node, although its viewer knows of the end.
    fn lingering(&self) -> Option<String> {
        let net = self.net;
        if self.vacant.end < Duration::MAX {
            return None;
        }
        let sightings = net.state::<Sightings>();
        for (gid, views) in sightings.views.borrow().iter() {
            for (&viewer, views) in views {
                let is_listed = net.lives(viewer) && views.last().is_some_and(|view| view.members.contains(&self.node));
                if is_listed
                    && let Some(report) = self.known_report((viewer, net.life(viewer)), net.now())
                    && !self.is_named_after_forgetting(viewer, report)
                {
                    return Some(format!("in {gid}, node {viewer} keeps listing a node whose end it has reported"));
                }
            }
        }
        None
    }

    /// Whether an edit has named the node after a report, when the viewer had dropped records of gone members for lack of room.
    fn is_named_after_forgetting(&self, viewer: usize, report: &Notice) -> bool {
        let admissions = self.net.state::<Chronicle>().admissions(self.node);
        let mut later = admissions.iter().filter(|call| call.start > report.at);
        let is_forgotten = later.any(|call| has_overflowed(self.net, viewer, &[Record::Members], call.end));
        self.history.exempts(Exemption::RecordIsFull, is_forgotten)
    }

    /// Returns the report of the end that a process has made before some time, or has on its disk.
    fn known_report(&self, (viewer, life): ProcessId, at: Duration) -> Option<&Notice> {
        let timeline = self.net.timeline();
        let remembered = (viewer, timeline.lives.get(&(viewer, life))?.remembers)..(viewer, life);
        self.reports().filter(|report| (self.life.stopping.min(self.life.ended)..at).contains(&report.at)).find(
            |report| {
                let is_saved = remembered.contains(&report.observer)
                    && timeline.has_run(report.observer, report.at, report.at + SAVED_WITHIN);
                // the node may have refuted that report before it ended
                let is_outdated = self.notices.iter().any(|notice| notice.incarnation > report.incarnation);
                let is_stopping = timeline.lives[&report.observer].stopping <= report.at;
                !is_outdated
                    && (report.observer == (viewer, life)
                        || is_saved && !self.history.exempts(Exemption::HeardWhileStopping, is_stopping))
            },
        )
    }

    /// Whether an edit that names the node may still be under way, or be probed.
    fn is_probed(&self, at: Duration) -> bool {
        let timeline = self.net.timeline();
        let is_probed = self.net.state::<Chronicle>().admissions(self.node).into_iter().any(|call| {
            let is_other = |span: &Span| !span.fault.is_absence_of(self.node);
            (call.start..=timeline.spread_despite(call.start, call.end + REMOVED_WITHIN, is_other)).contains(&at)
        });
        self.history.exempts(Exemption::NamedByEdit, is_probed)
    }
}
