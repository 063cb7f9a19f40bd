//! Checks of the single rumors that clients start.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    time::Duration,
};

use chinwag_protocol::{bounds::Bounded, identity::Gid};

use super::{
    assumptions::{has_wrong_clock, may_be_misjudged, may_look_earlier},
    future::CheckFuture,
    reports::Reports,
    stays::Stays,
};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{MOMENT, ProcessId, SPREAD},
    },
    edits::{chronicle::Chronicle, periods::Standing},
    workloads::{
        clients::{Entry, Journal, Operation},
        handlers::Handler,
        lies::forged_rumors,
    },
};

pub(super) fn old_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    let timeline = net.timeline();
    Box::pin(ready((0..net.len()).find_map(|node| {
        net.heard(node).into_iter().find_map(|heard| {
            let entry =
                journal.find(&heard.message).filter(|entry| entry.what.is_rumor() && entry.is_acknowledged())?;
            let first_life = timeline.lives.get(&(node, heard.life))?.remembers;
            let started = timeline.lives.get(&(node, first_life))?.started;
            if entry.what == Operation::Replay || entry.end >= started {
                return None;
            }
            // Seeds that have all restarted since the rumor know of it only once they have met the others, and so do their newcomers.
            let restarts = timeline.seeds.iter().map(|seed| net.state::<Chronicle>().last_start(*seed, heard.at));
            let known_since = match restarts.clone().min() {
                Some(first) if first > entry.end => restarts.max().unwrap_or(first),
                _ => entry.end,
            };
            let is_misjudged = may_be_misjudged(net, history, known_since, started);
            let is_exempt = history.exempts(Exemption::WrongClockJudged, is_misjudged);
            (!is_exempt).then(|| {
                format!("node {node}, which has started at {started:?}, has performed {entry} at {:?}", heard.at)
            })
        })
    })))
}

/// A node runs no rumor that was sent while it was outside the group, unless that has `replay` and the node has entered since.
pub(super) fn stray_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let stays = Stays::of_clients(net, history);
    let journal = history.journal.borrow();
    Box::pin(ready((0..net.len()).find_map(|node| {
        net.heard(node).into_iter().find_map(|heard| {
            let entry = journal.find(&heard.message).filter(|entry| entry.what.is_rumor())?;
            let stays = &stays[&entry.group];
            let began = entry.end.saturating_add(MOMENT + history.trips());
            let when = if stays.was_outside(node, &(entry.start..=heard.at)) {
                if stays.has_listed(node, node, &(Duration::ZERO..=entry.start)) {
                    "is no member any more"
                } else {
                    "has never been a member"
                }
            } else if entry.what != Operation::Replay
                && stays.was_outside(node, &(entry.start..=entry.end))
                && !history.exempts(Exemption::SentDuringEdit, !stays.was_outside(node, &(entry.start..=began)))
                && !history.exempts(Exemption::WrongClockJudged, has_wrong_clock(net, heard.at))
                && !history.exempts(Exemption::StayBeganAsGuest, stays.may_be_guest(node, entry.start))
            {
                "has entered later"
            } else {
                return None;
            };
            Some(format!("node {node}, which {when}, has performed {entry} at {:?}", heard.at))
        })
    })))
}

/// The rumors of one origin to one actor keep their order, also through the restarts of a member that has a disk.
pub(super) fn swapped_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let journal = history.journal.borrow();
    Box::pin(ready((0..net.len()).find_map(|node| {
        let mut last = BTreeMap::new();
        net.heard(node).into_iter().find_map(|heard| {
            let entry =
                journal.find(&heard.message).filter(|entry| entry.what.is_rumor() && entry.is_acknowledged())?;
            let actor = entry.what.handler().map(Handler::names);
            let stream = (heard.life.min(net.remembers(node)), entry.process, &entry.group, actor);
            // operations that overlap in time have no order
            let latest: &mut &Entry = last.entry(stream).or_insert(entry);
            if entry.start > latest.start {
                *latest = entry;
            }
            (entry.end < latest.start).then(|| format!("node {node} has performed {entry} after {latest}"))
        })
    })))
}

/// A member runs each rumor that was sent during its stay. A clean stop loses none.
pub(super) fn missing_rumors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(account_for_rumors(net, history).err()))
}

/// Accounts for each rumor on each node. Returns what is left of the nodes' reports.
pub(super) fn account_for_rumors<'a>(
    net: &'a Net,
    history: &'a History,
) -> Result<BTreeMap<usize, Reports<'a>>, String> {
    let journal = history.journal.borrow();
    let mut all = BTreeMap::from_iter(net.present().map(|node| (node, Reports::of(net, history, node))));
    let performed = |node: usize, since: u32| -> BTreeSet<usize> {
        let heard = net.heard(node).into_iter().filter(|heard| heard.life >= since);
        heard.filter_map(|heard| Some(journal.find(&heard.message)?.number)).collect()
    };
    let held = Vec::from_iter((0..net.len()).map(|node| performed(node, net.life(node))));
    for (group, stays) in Stays::of_clients(net, history) {
        let entered = (0..net.len()).map(|node| stays.since(node).unwrap_or(Duration::MAX)).collect();
        let audit = RumorAudit { net, history, journal: &journal, group, stays, entered, held: &held };
        for (&node, reports) in &mut all {
            audit.account(node, &performed(node, net.remembers(node)), reports)?;
        }
    }
    Ok(all)
}

/// Iterates over the single rumors of a group. A write is a rumor, too.
fn rumors_in<'a>(journal: &'a Journal, group: &'a Gid) -> impl Iterator<Item = &'a Entry> {
    journal
        .entries
        .iter()
        .filter(move |entry| entry.group == *group && (entry.what.is_rumor() || entry.what.is_write()))
}

/// Returns the process that has sent a rumor, and the service that it calls. Writes have a stream of their own.
fn stream_of(entry: &Entry) -> (ProcessId, Option<&'static str>) {
    let service =
        if entry.what.is_write() { Some("values") } else { entry.what.handler().map(|handler| handler.names().0) };
    (entry.process, service)
}

fn is_retained(net: &Net, history: &History, entry: &Entry) -> bool {
    history.retained.is_none() && net.now() < entry.start + net.0.settings.retained_age
}

/// Whether later rumors have had enough streams to raise the floor of a full table above one that was `sent` in a group at some time.
pub(super) fn is_forgotten(net: &Net, history: &History, group: &Gid, sent: Duration) -> bool {
    let settings = &net.0.settings;
    let Some(past) = settings.bounds.get(Bounded::Origins) else { return false };
    let journal = history.journal.borrow();
    let may_be_later = |other: &&Entry| other.end >= sent || has_wrong_clock(net, sent);
    let later = journal.entries.iter().filter(|other| other.group == *group).filter(may_be_later);
    let streams = BTreeSet::from_iter(later.map(stream_of));
    let may_have_expired = net.now() >= sent + settings.retained_age || has_wrong_clock(net, net.now());
    let room = usize::from(past) + if may_have_expired { 0 } else { settings.retained_rumors };
    streams.len() + history.told.len() + forged_rumors(net) > room
}

/// The rumors of one group.
struct RumorAudit<'a> {
    net: &'a Net,
    history: &'a History,
    journal: &'a Journal,
    group: Gid,
    stays: Stays<'a>,
    /// By node, when its present stay began.
    entered: Vec<Duration>,
    /// By node, the operations that its present process has run.
    held: &'a [BTreeSet<usize>],
}

impl RumorAudit<'_> {
    fn rumors(&self) -> impl Iterator<Item = &Entry> {
        rumors_in(self.journal, &self.group)
    }

    fn account(&self, node: usize, performed: &BTreeSet<usize>, reports: &mut Reports) -> Result<(), String> {
        // the last rumor of each stream that this node has run, and when each origin sent the first one that this node may lack
        let mut last_performed = BTreeMap::new();
        let mut first_lacking = BTreeMap::new();
        for entry in self.rumors() {
            if performed.contains(&entry.number) {
                if entry.what != Operation::Replay {
                    last_performed.insert(stream_of(entry), entry);
                }
                continue;
            }
            let Some(why) = self.why_owed(node, entry, last_performed.get(&stream_of(entry)).copied()) else {
                continue;
            };
            let first = *first_lacking.entry(entry.process).or_insert(entry.start);
            if entry.what.is_rumor()
                && entry.is_acknowledged()
                && !self.is_exempt(node, entry, first)
                && reports.take_from_gaps(entry, 1) > 0
            {
                return Err(format!(
                    "node {node} has not performed {entry}, {why}, {}",
                    reports.describe_gap_of(entry)
                ));
            }
        }
        Ok(())
    }

    fn why_owed(&self, node: usize, entry: &Entry, previous: Option<&Entry>) -> Option<&'static str> {
        let origin = entry.process.0;
        let sending = entry.start..=entry.start;
        let entered = self.entered[node];
        let is_checked = entry.what.is_rumor() && entry.is_acknowledged();
        if entered == Duration::MAX {
            let now = self.net.now()..=self.net.now();
            self.history
                .exempts(Exemption::StayIsOpen, is_checked && !self.stays.holds(node, node, Standing::Out, &now));
            return None;
        }
        if self.stays.holds(origin, node, Standing::In, &sending) && self.stays.reaches(origin, node, entry.start) {
            if entered < entry.start {
                return Some("which was sent during its stay");
            }
            if previous.is_some_and(|previous| {
                previous.end < entry.start
                    && self.held[node].contains(&previous.number)
                    && self.stays.holds(node, node, Standing::In, &(previous.start..=self.net.now()))
            }) {
                return Some("which follows one that it has performed");
            }
        }
        if entry.what == Operation::Replay
            && origin != node
            && is_retained(self.net, self.history, entry)
            && self.fellows(node, entry.start).any(|other| self.held[other].contains(&entry.number))
        {
            return Some("which a member retains");
        }
        let exemption = if entered < entry.start { Exemption::StayIsOpen } else { Exemption::BeforeEntry };
        self.history.exempts(exemption, is_checked);
        None
    }

    /// Iterates over the members that list a node, and have run in the group since before some time.
    fn fellows(&self, node: usize, since: Duration) -> impl Iterator<Item = usize> {
        let net = self.net;
        net.present().filter(move |other| {
            self.entered[*other] < since
                && net.timeline().lives.get(&(*other, net.life(*other))).is_some_and(|life| life.ready < since)
                && self.stays.holds(*other, node, Standing::In, &(net.now()..=net.now()))
        })
    }

    /// `first` is when the origin sent the first rumor that the node lacks.
    fn is_exempt(&self, node: usize, entry: &Entry, first: Duration) -> bool {
        let RumorAudit { net, history, .. } = *self;
        let timeline = net.timeline();
        let sender = entry.process.0;
        let origin = &timeline.lives[&entry.process];
        let has_run = self.fellows(node, first).any(|other| other == node);
        let was_handed_over = has_run
            && (origin.has_drained && timeline.has_only_drains(first, origin.ended)
                || timeline.faults(first, entry.end + SPREAD).next().is_none()
                    && self.stays.has_listed(sender, node, &(first..=first)));
        let is_with_origin = origin.ended == Duration::MAX && self.entered[sender] <= entry.start;
        let is_held = is_with_origin
            || was_handed_over
            || self.fellows(node, first).any(|other| self.held[other].contains(&entry.number));
        history.exempts(Exemption::HoldersHaveEnded, !is_held && !self.is_number_known(node, entry))
            || history.exempts(Exemption::BelowFloor, is_forgotten(net, history, &entry.group, entry.start))
            || history.exempts(
                Exemption::WrongClockJudged,
                may_look_earlier(net, history, self.entered[node], sender, entry.start),
            )
            || history.exempts(Exemption::ReplayWasPassed, self.was_passed_in_earlier_stay(node, entry))
    }

    fn was_passed_in_earlier_stay(&self, node: usize, entry: &Entry) -> bool {
        let earlier = self.net.heard(node).into_iter().filter(|heard| heard.at < self.entered[node]);
        let mut run = earlier.filter_map(|heard| self.journal.find(&heard.message));
        entry.what == Operation::Replay
            && run.any(|later| {
                later.group == entry.group && stream_of(later) == stream_of(entry) && later.start > entry.end
            })
    }

    /// Whether a living member has run a rumor, or a later one of its stream.
    fn is_number_known(&self, node: usize, entry: &Entry) -> bool {
        let mut since = self.rumors().filter(|other| {
            stream_of(other) == stream_of(entry) && (other.number == entry.number || other.start > entry.end)
        });
        since.any(|other| self.fellows(node, other.start).any(|member| self.held[member].contains(&other.number)))
    }
}
