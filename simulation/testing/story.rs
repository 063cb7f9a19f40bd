//! A recorded run as lines of text, in the order of time: for the report of a failure, and to compare two runs.

use std::{fmt, time::Duration};

use crate::{
    checks::violation::Violation,
    machine::moment::Seconds,
    records::recording::{Message, Recording},
    testing::trial::Trial,
};

/// The most characters of a line that a report shows.
const WIDTH: usize = 170;

/// How many equal lines come before a difference.
const CONTEXT: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoryLine {
    pub at: Duration,
    node: Option<usize>,
    text: String,
    /// Whether it is about the application or a fault, and not about how chinwag works.
    pub is_notable: bool,
}

impl StoryLine {
    /// Shows the line without the first `skipped` characters of its text.
    fn show(&self, skipped: usize) -> String {
        let node = self.node.map(|node| format!("node {node}")).unwrap_or_default();
        let mut rest = self.text.chars().skip(skipped);
        let text: String = rest.by_ref().take(WIDTH).collect();
        let [before, after] = [skipped > 0, rest.next().is_some()].map(|is_cut| if is_cut { "…" } else { "" });
        format!("{:>10}  {node:<7}  {before}{}{after}", Seconds(self.at), escaped(&text))
    }
}

impl fmt::Display for StoryLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.show(0))
    }
}

/// Returns a text that cannot control a terminal.
pub(super) fn escaped(text: &str) -> String {
    text.chars().map(|one| if one.is_control() { one.escape_default().to_string() } else { one.to_string() }).collect()
}

fn of_message(message: &Message) -> impl Iterator<Item = StoryLine> {
    let Message { from, to, method, sent, arrived, returned, reply, body, answer, .. } = message;
    let name = method.trim_prefix("local.");
    let is_notable = !["gossip.", "comm.", "membership.", "status."].iter().any(|own| name.starts_with(own));
    let line =
        |at, node, text, is_notable| StoryLine { at: Duration::from_millis(at), node: Some(node), text, is_notable };
    let result = if answer.is_empty() { reply } else { answer };
    [
        Some(line(*sent, *from, format!("sends {name} to node {to}: {body}"), is_notable)),
        arrived.map(|at| line(at, *to, format!("gets {name} from node {from}"), is_notable)),
        returned.map(|at| {
            line(at, *from, format!("{name} to node {to} ends: {result}"), is_notable && reply != "acknowledged")
        }),
    ]
    .into_iter()
    .flatten()
}

fn of_event((at, text): &(u64, String)) -> StoryLine {
    StoryLine {
        at: Duration::from_millis(*at),
        node: None,
        text: text.clone(),
        is_notable: !text.starts_with("closed"),
    }
}

/// Returns the faults and actions of a run.
pub(super) fn events(recording: &Recording) -> Vec<StoryLine> {
    recording.events.iter().map(of_event).filter(|line| line.is_notable).collect()
}

pub(super) fn lines(recording: &Recording) -> Vec<StoryLine> {
    let logged = |(at, node, text): &(u64, Option<usize>, String)| StoryLine {
        at: Duration::from_millis(*at),
        node: *node,
        text: text.clone(),
        is_notable: true,
    };
    let found = |(at, check, what): &(u64, &str, String)| StoryLine {
        at: Duration::from_millis(*at),
        node: None,
        text: format!("fails: {check}: {what}"),
        is_notable: true,
    };
    let mut lines = Vec::from_iter(recording.events.iter().map(of_event));
    lines.extend(recording.messages.iter().flat_map(of_message));
    lines.extend(recording.log.iter().map(logged).chain(recording.violations.iter().map(found)));
    lines.sort_by_key(|line| line.at);
    lines
}

/// Where two runs of one seed first differ.
pub(super) struct Difference {
    pub before: Vec<String>,
    /// What each run does next.
    pub next: [String; 2],
}

impl Difference {
    pub(super) fn between(one: &Trial, other: &Trial) -> Option<Difference> {
        let [one, other] = [one, other].map(|trial| trial.recording.as_ref().map(lines).unwrap_or_default());
        let place = (0..one.len().max(other.len())).find(|place| one.get(*place) != other.get(*place))?;
        let next = [one.get(place), other.get(place)];
        let [left, right] = next.map(|line| line.map_or("", |line| &line.text).chars());
        // two long lines can differ only near their ends
        let skipped = left.zip(right).position(|(left, right)| left != right).unwrap_or(0).saturating_sub(WIDTH / 2);
        Some(Difference {
            before: one[place.saturating_sub(CONTEXT)..place].iter().map(StoryLine::to_string).collect(),
            next: next.map(|line| line.map_or_else(|| "the run ends".to_owned(), |line| line.show(skipped))),
        })
    }

    /// Compares the violations of a run that was not recorded with those of another run.
    pub(super) fn of_results(violations: &[Violation], other: &Trial) -> Option<Difference> {
        let result = |violations: &[Violation]| {
            violations.first().map_or_else(|| "the run passes".to_owned(), |first| escaped(&first.to_string()))
        };
        let others = &other.findings.violations;
        (violations != others).then(|| Difference { before: Vec::new(), next: [result(violations), result(others)] })
    }
}
