//! Findings about the seeds of members that are past their start.

use std::collections::BTreeMap;

use chinwag::actors::metrics::Metrics;
use chinwag_protocol::{join::SeedState, lifecycle::Phase};

use super::findings::{Findings, some_of};

/// Examines the table of seeds of each member.
pub(super) fn examine(members: &[(String, Metrics)], findings: &mut Findings) {
    let is_any_ready = members.iter().any(|(_, metrics)| metrics.phase == Phase::Ready);
    // members have mostly the same seeds
    let mut wrong = BTreeMap::<_, Vec<String>>::new();
    for (sid, metrics) in members.iter().filter(|(_, metrics)| metrics.phase != Phase::Starting) {
        for row in metrics.seeds.iter().filter(|row| row.state.is_wrong()) {
            wrong.entry((row.state, &row.text)).or_default().push(sid.clone());
        }
        let has_met_nobody = metrics.members.values().sum::<u64>() == 1;
        let may_need_seeds = !is_any_ready && metrics.phase == Phase::CatchingUp;
        for row in metrics.seeds.iter().filter(|row| may_need_seeds && row.state == SeedState::Silent) {
            findings.wrong(
                format!("no member is ready, and {sid} may need the values of {}", row.text),
                "Bring that node back. If no silent seed will return, run `chinwag call local status ready --connect ADDRESS` with the \
                 address of the node that waits.",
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
            _ => {
                "It has another secret, another version of the protocol or another --cluster. Correct that, or take it out of the seeds."
            }
        };
        findings.wrong(format!("{} cannot use {text}", some_of(&sids)), remedy);
    }
}

#[cfg(test)]
mod tests {
    use chinwag_simulation::Simulation;
    use serde_json::json;

    use super::*;

    /// Returns a member in some phase, whose two seeds are silent.
    fn member(phase: Phase) -> (String, Metrics) {
        let answer = Simulation::new(1).nodes(1).run(async |net| net.node(0).status().get("metrics").await);
        let mut metrics: Metrics = answer.unwrap().unwrap().deserialize().unwrap();
        let seeds = json!([{"state": "silent", "text": "the seed a"}, {"state": "silent", "text": "the seed b"}]);
        metrics.seeds = serde_json::from_value(seeds).unwrap();
        metrics.phase = phase;
        metrics.members.clear();
        ("12345".to_owned(), metrics)
    }

    #[test]
    fn each_silent_seed_of_a_node_that_catches_up_is_named_unless_a_member_is_ready() {
        let mut findings = Findings::default();
        examine(&[member(Phase::CatchingUp), member(Phase::Ready)], &mut findings);
        assert!(findings.0.is_empty());

        examine(&[member(Phase::CatchingUp)], &mut findings);
        let found = Vec::from_iter(findings.0.into_iter().map(|finding| finding.what));
        assert_eq!(
            found,
            ["a", "b"].map(|seed| format!("no member is ready, and 12345 may need the values of the seed {seed}"))
        );
    }
}
