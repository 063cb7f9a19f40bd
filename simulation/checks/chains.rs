//! The check of chains: each accepted message has run once, or uses up one unit of a counter of its sender or its receiver.

use std::{collections::BTreeMap, future::ready, time::Duration};

use chinwag_protocol::call::ErrorKind;

use super::future::CheckFuture;
use crate::{
    Net,
    checks::{
        exemptions::Exemption,
        history::History,
        timeline::{ProcessId, Timeline},
    },
    workloads::chains::{Chains, Leg},
};

/// What a process has said of its messages.
#[derive(Clone, Copy, Default)]
struct Account {
    /// The one-way messages that it has counted as lost, without those at which its actor has panicked.
    counted: u64,
    /// When it ended, if it was killed or has reported that it could not hand over its messages.
    lost_all_at: Option<Duration>,
    has_drained: bool,
}

pub(super) fn broken_chains<'a>(net: &'a Net, history: &'a History) -> CheckFuture<'a> {
    let chains = Chains::of(net);
    let record = chains.record();
    let mut accounts = BTreeMap::new();
    for (process, life) in &net.timeline().lives {
        let Some(node) = record.nodes.get(process) else { continue };
        let failures = node.message_failures().into_iter().filter(|failures| failures.kind == "message");
        let counted: u64 = failures.map(|failures| failures.count).sum();
        let has_reported = life.ended < Duration::MAX && node.not_handed_over().contains_key("gossip");
        let account = Account {
            counted: counted.saturating_sub(record.panics.get(process).copied().unwrap_or(0)),
            lost_all_at: (life.was_killed || has_reported).then_some(life.ended),
            has_drained: life.has_drained,
        };
        accounts.insert(*process, account);
    }
    Box::pin(ready(audit(&record.legs, &accounts, &net.timeline(), history).err()))
}

fn audit(
    legs: &[Leg],
    accounts: &BTreeMap<ProcessId, Account>,
    timeline: &Timeline,
    history: &History,
) -> Result<(), String> {
    let involved = |from: ProcessId, to: Option<usize>| {
        let is_involved = move |process: &ProcessId| *process == from || to.is_none_or(|to| to == process.0);
        accounts.iter().filter(move |(process, _)| is_involved(process)).map(|(_, account)| account)
    };
    let mut missing = BTreeMap::<_, u64>::new();
    for leg in legs {
        if leg.runs > u32::from(leg.refusal.is_none()) {
            return Err(format!("a message has run too often: {leg:?}"));
        }
        let sender = accounts.get(&leg.from).copied().unwrap_or_default();
        if leg.is_onward
            && leg.refusal == Some(ErrorKind::Stopping)
            && sender.has_drained
            && sender.lost_all_at.is_none()
        {
            return Err(format!("a drain has refused the send of a handler, and has not reported it: {leg:?}"));
        }
        if leg.refusal.is_some() || leg.runs > 0 {
            continue;
        }
        let delivered = timeline.spread_despite(leg.at, leg.at + history.trips(), |span| {
            leg.to.is_none_or(|to| timeline.concerns(span, &[leg.from.0, to]))
        });
        let may_have_held =
            |account: &Account| account.lost_all_at.is_some_and(|at| (leg.at..=delivered).contains(&at));
        let ended = || involved(leg.from, leg.to).filter(|account| may_have_held(account));
        let is_exempt = history.exempts(Exemption::ReportedByDrain, ended().any(|account| account.has_drained))
            || history.exempts(Exemption::SenderHasEnded, may_have_held(&sender))
            || history.exempts(Exemption::ReceiverWasKilled, ended().next().is_some());
        if history.exempts(Exemption::Counted, !is_exempt) {
            *missing.entry((leg.from, leg.to)).or_default() += 1;
        }
    }
    for (&(from, to), &count) in &missing {
        let counted: u64 = involved(from, to).map(|account| account.counted).sum();
        if count > counted {
            return Err(format!(
                "{count} messages of node {} for {to:?} have not run, and {counted} were counted",
                from.0
            ));
        }
    }
    let count: u64 = missing.values().sum();
    let counted: u64 = accounts.values().map(|account| account.counted).sum();
    if count > counted { Err(format!("{count} messages have not run, and {counted} were counted")) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_passes_only_if_it_has_run_once_or_its_own_nodes_account_for_it() {
        let lost =
            Leg { from: (0, 0), to: Some(1), at: Duration::from_secs(5), is_onward: true, refusal: None, runs: 0 };
        let passes = |legs: &[&Leg], node, account| {
            audit(
                &Vec::from_iter(legs.iter().copied().cloned()),
                &[((node, 0), account)].into(),
                &Timeline::default(),
                &History::default(),
            )
            .is_ok()
        };
        let counting = Account { counted: 1, ..Account::default() };
        assert!(passes(&[&lost], 0, counting) && passes(&[&lost], 1, counting));
        assert!(!passes(&[&lost], 2, counting));
        assert!(!passes(&[&lost, &Leg { to: Some(2), ..lost.clone() }], 0, counting));
        assert!(!passes(&[&Leg { runs: 2, ..lost.clone() }], 0, counting));
        let killed = |at| Account { lost_all_at: Some(Duration::from_secs(at)), ..Account::default() };
        assert!(passes(&[&lost], 1, killed(6)) && !passes(&[&lost], 1, killed(4)));
        assert!(!passes(&[&lost], 1, killed(60)) && !passes(&[&lost], 2, killed(6)));
        let refused = Leg { refusal: Some(ErrorKind::Stopping), ..lost };
        assert!(passes(&[&refused], 0, counting) && !passes(&[&refused], 0, Account { has_drained: true, ..counting }));
    }
}
