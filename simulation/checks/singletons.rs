//! Checks of the instances of a singleton.

use std::{future::ready, time::Duration};

use super::{calls::meets_fault, future::CheckFuture};
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, SPREAD},
    },
    workloads::{
        clients::{Entry, Operation},
        handlers::batch,
        singletons::{Tenure, Tenures},
    },
};

/// Returns the instances. One that was killed has ended with its process.
fn tenures(net: &Net) -> Vec<Tenure> {
    let mut tenures = net.state::<Tenures>().lock().clone();
    for tenure in &mut tenures {
        tenure.to = tenure.to.min(net.timeline().lives[&tenure.process].ended);
    }
    tenures
}

pub(super) fn overlaps<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let tenures = tenures(net);
    Box::pin(ready(tenures.iter().enumerate().find_map(|(index, later)| {
        let earlier = tenures[..index].iter().find(|earlier| earlier.to > later.from)?;
        let hosts = [earlier.process.0, later.process.0];
        let has_fault = net
            .timeline()
            .faults_among(&hosts, later.from, later.from)
            .any(|span| !matches!(span.fault, Fault::Drain(_)));
        let is_exempt = history.exempts(Exemption::OverlapDuringFault, has_fault)
            || history.exempts(Exemption::OverlapWhileForming, later.from < net.timeline().formed + SPREAD);
        (!is_exempt).then(|| format!("{later:?} began beside {earlier:?}"))
    })))
}

/// One instance remains. Its term is above those of the processes that run or have handed over.
pub(super) fn wrong_survivors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let timeline = net.timeline();
    Box::pin(ready(find_higher_term(net, history, |tenure| {
        timeline.lives[&tenure.process].ended == Duration::MAX || timeline.has_only_drains(tenure.from, net.now())
    })))
}

/// The instance that remains has the highest term that any has had, so a database that refuses lower terms accepts it.
pub(super) fn fallen_terms<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(ready(find_higher_term(net, history, |_| true)))
}

fn find_higher_term(net: &Net, history: &History, counts: impl Fn(&Tenure) -> bool) -> Option<String> {
    let tenures = tenures(net);
    let running = Vec::from_iter(tenures.iter().filter(|tenure| tenure.to == Duration::MAX));
    let [survivor] = running[..] else { return Some(format!("the running instances are {running:?}")) };
    let timeline = net.timeline();
    let had_wrong_clock = |tenure: &Tenure| {
        let started = timeline.lives[&tenure.process].started;
        timeline.faults(started, tenure.from).any(|span| span.fault == Fault::Clock(tenure.process.0))
    };
    let higher = tenures.iter().filter(|tenure| tenure.term > survivor.term && counts(tenure)).find(|higher| {
        // a term passes its error on to its successors
        let is_misdated = had_wrong_clock(survivor)
            || tenures
                .iter()
                .any(|other| other.term > survivor.term && other.from <= higher.from && had_wrong_clock(other));
        !history.exempts(Exemption::TermOfWrongClock, is_misdated)
    })?;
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
    Box::pin(ready(history.journal.borrow().of(Operation::Post).find_map(|entry| {
        let runs = Vec::from_iter(batch(&entry.message()).map(|message| net.reach(&message).nodes));
        if runs.iter().any(|runs| *runs > 1) {
            return Some(format!("a message of {entry} has run twice"));
        }
        let lost = runs.iter().filter(|runs| **runs == 0).count();
        let done = entry.end.saturating_add(SPREAD + history.trips());
        if lost == 0 || is_early(net, history, entry) || meets_fault(net, history, entry, 0..net.len(), done) {
            return None;
        }
        Some(match entry.error() {
            Some(why) => format!("{entry} was refused: {why}"),
            None => format!("{lost} accepted messages of {entry} have not run"),
        })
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
        let has_fault = !is_steady || timeline.faults(since, entry.end).next().is_some();
        (!history.exempts(Exemption::CallDuringFault, has_fault)).then(|| format!("{entry} has failed: {why}"))
    })))
}
