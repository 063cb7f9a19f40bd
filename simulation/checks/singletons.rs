//! Checks of the instances of a singleton.

use std::{future::ready, time::Duration};

use super::future::CheckFuture;
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{Fault, SPREAD},
    },
    workloads::singletons::{Tenure, Tenures},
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
        let has_fault = !net.timeline().has_only_drains(later.from, later.from);
        let is_exempt = history.exempts(Exemption::OverlapDuringFault, has_fault)
            || history.exempts(Exemption::OverlapWhileForming, later.from < net.timeline().formed + SPREAD);
        (!is_exempt).then(|| format!("{later:?} began beside {earlier:?}"))
    })))
}

pub(super) fn wrong_survivors<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    Box::pin(async move {
        let tenures = tenures(net);
        let running = Vec::from_iter(tenures.iter().filter(|tenure| tenure.to == Duration::MAX));
        let [survivor] = running[..] else { return Some(format!("the running instances are {running:?}")) };
        let timeline = net.timeline();
        let had_wrong_clock =
            timeline.faults(Duration::ZERO, net.now()).any(|span| matches!(span.fault, Fault::Clock(_)));
        let higher = tenures.iter().find(|tenure| {
            let ended = timeline.lives[&tenure.process].ended;
            let may_be_unknown = ended < Duration::MAX && !timeline.has_only_drains(tenure.from, net.now());
            tenure.term > survivor.term
                && !history.exempts(Exemption::WrongClock, had_wrong_clock)
                && !history.exempts(Exemption::TermOfEndedNode, may_be_unknown)
        })?;
        Some(format!("{survivor:?} remains, with a lower term than {higher:?}"))
    })
}
