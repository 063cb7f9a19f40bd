//! Findings about the seeds of members that are past their start.

use std::collections::BTreeMap;

use chinwag::actors::metrics::Metrics;
use chinwag_protocol::{join::SeedState, lifecycle::Phase};

use super::findings::{Findings, some_of};

/// Examines the table of seeds of each member.
pub(super) fn examine(members: &[(String, Metrics)], findings: &mut Findings) {
    let is_any_ready = members.iter().any(|(_, metrics)| metrics.phase == Some(Phase::Ready));
    // members have mostly the same seeds
    let mut wrong = BTreeMap::<_, Vec<String>>::new();
    for (sid, metrics) in members.iter().filter(|(_, metrics)| metrics.phase != Some(Phase::Starting)) {
        for row in metrics.seeds.iter().filter(|row| row.state.is_wrong()) {
            wrong.entry((row.state, &row.text)).or_default().push(sid.clone());
        }
        let has_met_nobody = metrics.members.values().sum::<u64>() == 1;
        let may_need_seeds = !is_any_ready && metrics.phase == Some(Phase::CatchingUp);
        for row in metrics.seeds.iter().filter(|row| may_need_seeds && row.state == SeedState::Silent) {
            findings.wrong(
                format!("no member is ready, and {sid} may need the values of {}", row.text),
                "Bring that node back. If all silent seeds are gone for good, run `chinwag call local status ready` on the node that waits.",
            );
        }
        if let Some(row) =
            metrics.seeds.first().filter(|row| has_met_nobody && !may_need_seeds && !row.state.is_wrong())
        {
            findings.wrong(
                format!("{sid} has started a cluster of its own, because it finds no node at {}", row.text),
                "If a cluster runs, correct the seeds. If this is its first node, start the others.",
            );
        }
    }
    for ((state, text), sids) in wrong {
        let remedy = match state {
            SeedState::Unresolved => {
                "Repair the file or the name. Newcomers with no other seed are not ready meanwhile."
            }
            SeedState::WrongClock => "Synchronize the clocks of all machines.",
            _ => "It has another secret or another --cluster. Correct that, or take it out of the seeds.",
        };
        findings.wrong(format!("{} cannot use {text}", some_of(&sids)), remedy);
    }
}
