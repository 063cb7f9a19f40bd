//! Checks of the instances of a singleton.

use std::{future::ready, time::Duration};

use chinwag_protocol::singleton::STEADY;

use super::{calls::meets_fault, future::CheckFuture, losses::Counters};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, SPREAD, Span},
    },
    workloads::{
        clients::{Entry, Operation},
        handlers::batch,
        singletons::{Tenure, Tenures},
    },
};

fn tenures(net: &Net) -> Vec<Tenure> {
    with_ends(net, net.state::<Tenures>().lock().clone())
}

/// Completes the records of instances. One that was killed has ended with its process.
pub(super) fn with_ends(net: &Net, mut tenures: Vec<Tenure>) -> Vec<Tenure> {
    for tenure in &mut tenures {
        tenure.to = tenure.to.min(net.timeline().lives[&tenure.process].ended);
    }
    tenures
}

/// Two instances run only while their hosts may not hear of each other, and until they have had time to meet again.
pub(super) fn overlaps<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(find_overlap(net, history, &tenures(net))))
}

pub(super) fn find_overlap(net: &Net, history: &History, tenures: &[Tenure]) -> Option<String> {
    let timeline = net.timeline();
    for (index, later) in tenures.iter().enumerate() {
        for earlier in tenures[..index].iter().filter(|earlier| earlier.to > later.from) {
            let end = earlier.to.min(later.to).min(net.now());
            let met = timeline.formed + SPREAD + history.trips();
            let is_exempt = history.exempts(Exemption::OverlapWhileForming, end <= met)
                || history.exempts(
                    Exemption::OverlapWhileSeedIsPaused,
                    end <= unjoined_until(net, history, [earlier, later]),
                )
                || history.exempts(Exemption::OverlapDuringFault, end <= apart_until(net, history, earlier, later));
            if !is_exempt {
                return Some(format!("{later:?} began beside {earlier:?}"));
            }
        }
    }
    None
}

/// Returns whether a fault can keep two running nodes from hearing of each other.
pub(super) fn separates(span: &Span) -> bool {
    match span.fault {
        Fault::Drain(_) | Fault::Down(_) | Fault::Reset(_) => false,
        // a short delay costs no verdict, and a candidate waits for the answers to its claim
        Fault::Lag(..) | Fault::Pause(_) => span.to - span.from >= STEADY,
        Fault::Partition | Fault::Loss(_) | Fault::Cut(..) | Fault::Left(_) | Fault::Clock(_) | Fault::NoSeed => true,
    }
}

/// Returns until when faults can have kept the hosts of two instances from hearing of each other, without a break since the later began.
fn apart_until(net: &Net, history: &History, earlier: &Tenure, later: &Tenure) -> Duration {
    let hosts = [earlier.process.0, later.process.0];
    let timeline = net.timeline();
    let meeting = SPREAD + history.trips();
    let mut until = Duration::ZERO;
    let mut at = later.from;
    while at < Duration::MAX
        && let Some(over) = timeline
            .faults_among(&hosts, at.saturating_sub(meeting), at)
            .filter(|span| separates(span))
            .map(Span::over)
            .max()
        && over.saturating_add(meeting) > until
    {
        until = over.saturating_add(meeting);
        at = until;
    }
    until
}

/// Returns until when the pause of the only seed can have kept a host that has started during it from finding the other one.
fn unjoined_until(net: &Net, history: &History, instances: [&Tenure; 2]) -> Duration {
    let timeline = net.timeline();
    let [seed] = timeline.seeds[..] else { return Duration::ZERO };
    let starts = instances.map(|instance| timeline.lives[&instance.process].started);
    let pauses = starts.into_iter().flat_map(|start| {
        timeline.faults(start, start).filter(move |span| span.fault == Fault::Pause(seed) && start < span.to)
    });
    let last = pauses.filter(|span| separates(span)).map(|span| span.to).max();
    last.map_or(Duration::ZERO, |resumed| resumed.saturating_add(SPREAD + history.trips()))
}

/// One instance remains. Its term is above those of the processes that run or have handed over.
pub(super) fn wrong_survivors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let timeline = net.timeline();
    Box::pin(ready(find_higher_term(net, |tenure| {
        let is_known =
            timeline.lives[&tenure.process].ended == Duration::MAX || timeline.has_only_drains(tenure.from, net.now());
        !history.exempts(Exemption::TermEndedWithItsNode, !is_known)
    })))
}

/// The instance that remains has the highest term that any has had, so a database that refuses lower terms accepts it.
pub(super) fn fallen_terms<'a>(net: &'a Net, _: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(find_higher_term(net, |_| true)))
}

fn find_higher_term(net: &Net, counts: impl Fn(&Tenure) -> bool) -> Option<String> {
    let tenures = tenures(net);
    let running = Vec::from_iter(tenures.iter().filter(|tenure| tenure.to == Duration::MAX));
    let [survivor] = running[..] else { return Some(format!("the running instances are {running:?}")) };
    let higher = tenures.iter().find(|tenure| tenure.term > survivor.term && counts(tenure))?;
    Some(format!("{survivor:?} remains, with a lower term than {higher:?}"))
}

/// Whether an operation began before the first nodes had agreed on an instance.
fn is_early(net: &Net, history: &History, entry: &Entry) -> bool {
    history.exempts(Exemption::OverlapWhileForming, entry.start < net.timeline().formed + SPREAD + history.trips())
}

pub(super) fn failed_calls<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(history.journal.borrow().of(Operation::Lead).find_map(|entry| {
        let why = entry.error()?;
        // each node is a candidate
        let is_exempt = is_early(net, history, entry) || meets_fault(net, history, entry, 0..net.len(), entry.end);
        (!is_exempt).then(|| format!("{entry} has failed: {why}"))
    })))
}

pub(super) fn lost_posts<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let mut counters = Counters::of(net, history);
    let tenures = tenures(net);
    Box::pin(ready(history.journal.borrow().of(Operation::Post).find_map(|entry| {
        let runs = Vec::from_iter(batch(&entry.message()).map(|message| net.reach(&message).nodes));
        if runs.iter().any(|runs| *runs > 1) {
            return Some(format!("a message of {entry} has run twice"));
        }
        let lost = runs.iter().filter(|runs| **runs == 0).count();
        let done = entry.end.saturating_add(SPREAD + history.trips());
        if lost == 0 {
            return None;
        }
        if !is_early(net, history, entry) && !meets_fault(net, history, entry, 0..net.len(), done) {
            return Some(match entry.error() {
                Some(why) => format!("{entry} was refused: {why}"),
                None => format!("{lost} accepted messages of {entry} have not run"),
            });
        }
        // a sender can take a former host for the present one
        let hosts = Vec::from_iter(tenures.iter().map(|tenure| tenure.process.0));
        (entry.is_acknowledged() && !counters.account_for(entry, &hosts, lost as u64))
            .then(|| format!("{lost} accepted messages of {entry} have not run, and nobody has reported that"))
    })))
}

/// An address that is older than an instance reaches it, once its node can have heard of that.
pub(super) fn failed_visits<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let tenures = tenures(net);
    let timeline = net.timeline();
    Box::pin(ready(history.journal.borrow().of(Operation::Visit).find_map(|entry| {
        let why = entry.error()?;
        let since = entry.start.saturating_sub(SPREAD + history.trips());
        let running = Vec::from_iter(tenures.iter().filter(|tenure| tenure.from <= entry.end && since <= tenure.to));
        let is_steady = matches!(running[..], [only] if only.from < since && entry.end < only.to);
        let is_exempt = history.exempts(Exemption::InstanceWasMoving, !is_steady)
            || history.exempts(Exemption::CallDuringFault, timeline.faults(since, entry.end).next().is_some());
        (!is_exempt).then(|| format!("{entry} has failed: {why}"))
    })))
}
