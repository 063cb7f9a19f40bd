//! Findings about what the promises assume: no record of a node overflows, and no clock is stepped.

use chinwag::{Value, actors::load::Fill};
use chinwag_protocol::assumptions::{CLOCK_STEPS, Record};

use super::findings::Findings;

/// Shows the counts in the load of each member. They are no trouble that an operator could end, because a count stays until a restart.
pub(super) fn examine(members: &[(String, Value)], findings: &mut Findings) {
    for (sid, load) in members {
        let mut counts = Vec::new();
        for name in Record::ALL.map(Record::load_entry).into_iter().chain([CLOCK_STEPS]) {
            if let Some(Ok(Fill { held, .. })) = load.get(name).map(|fill| fill.clone().deserialize()) {
                counts.push(format!("{name} {held}"));
            }
        }
        if !counts.is_empty() {
            findings.well(format!(
                "since its start, {sid} has counted {}; docs/semantics.md says under \"When an assumption fails\" what that can have cost, and what helps",
                counts.join(", ")
            ));
        }
    }
}
