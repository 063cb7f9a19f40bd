//! What the page of `chinwag top` shows, and in which order.

use std::collections::VecDeque;

use chinwag::NodeAddr;
use ratatui_core::{
    layout::{Constraint, Layout, Rect},
    style::{Color, Modifier, Style, Stylize as _},
    terminal::Frame,
    text::{Line, Text},
};
use ratatui_widgets::sparkline::{RenderDirection, Sparkline};

use super::counts::{Interval, Method};
use crate::{
    output::{
        escape::plain,
        listing::{Listing, Tone, age, is_coloured, millis, width},
    },
    verbs::{
        client::{Failure, write},
        cluster::{self, Member},
    },
};

/// The rows of the curve that shows the calls of the last intervals, and the fewest rows of a screen that has it.
const CURVE: (u16, u16) = (3, 24);

/// How many intervals the curve can show: one in each column.
const INTERVALS: usize = 1_000;

/// The lines of a table before its first row.
const HEADER_LINES: usize = 2;

/// The fewest columns of a screen that shows methods and limits beside each other.
const WIDE_SCREEN_COLUMNS: u16 = 120;

/// The column by which members are sorted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum MembersBy {
    /// Those that need attention first, then the busiest.
    #[default]
    Status,
    Calls,
    Load,
    Rtt,
    Sid,
}

impl MembersBy {
    pub(super) fn next(self) -> MembersBy {
        match self {
            MembersBy::Status => MembersBy::Calls,
            MembersBy::Calls => MembersBy::Load,
            MembersBy::Load => MembersBy::Rtt,
            MembersBy::Rtt => MembersBy::Sid,
            MembersBy::Sid => MembersBy::Status,
        }
    }

    fn column(self) -> &'static str {
        match self {
            MembersBy::Status => "STATUS",
            MembersBy::Calls => "CALLS/S",
            MembersBy::Load => "LOAD",
            MembersBy::Rtt => "RTT",
            MembersBy::Sid => "SID",
        }
    }
}

/// The column by which methods are sorted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum MethodsBy {
    #[default]
    Calls,
    Errors,
    Time,
}

impl MethodsBy {
    pub(super) fn next(self) -> MethodsBy {
        match self {
            MethodsBy::Calls => MethodsBy::Errors,
            MethodsBy::Errors => MethodsBy::Time,
            MethodsBy::Time => MethodsBy::Calls,
        }
    }

    fn column(self) -> &'static str {
        match self {
            MethodsBy::Calls => "CALLS/S",
            MethodsBy::Errors => "ERRORS/S",
            MethodsBy::Time => "99%",
        }
    }
}

/// Prints the figures of an interval for a reader that is no terminal.
pub(super) fn print(node: &NodeAddr, interval: &Interval) -> Result<(), Failure> {
    let members = members(interval, &sorted(interval, MembersBy::default()));
    let tables = [members, methods(interval, MethodsBy::default()), limits(interval)];
    let tables = tables.map(|table| table.render(width(), is_coloured()));
    write(&format!("{}\n\n{}\n", title(node, interval), tables.join("\n\n")))
}

fn title(node: &NodeAddr, interval: &Interval) -> String {
    let members = &interval.now.members;
    let alive = members.iter().filter(|member| member.status == "alive").count();
    format!("{node}: {alive} of {} members are alive, {:.0} calls/s", members.len(), interval.all())
}

/// What somebody sees on the screen, apart from the figures of the last interval.
pub(super) struct View {
    /// The connected node.
    node: NodeAddr,
    pub(super) members_by: MembersBy,
    pub(super) methods_by: MethodsBy,
    /// The SID of the member whose methods and limits are shown, or `None` for the connected node.
    pub(super) chosen: Option<String>,
    pub(super) is_paused: bool,
    /// The calls per second of the last intervals, the latest first. There are none if the node did not answer.
    calls: VecDeque<Option<u64>>,
    /// Why the node does not answer.
    lost: Option<String>,
}

impl View {
    pub(super) fn new(node: NodeAddr) -> View {
        View {
            node,
            members_by: Default::default(),
            methods_by: Default::default(),
            chosen: None,
            is_paused: false,
            calls: VecDeque::new(),
            lost: None,
        }
    }

    /// Notes the result of an interval.
    pub(super) fn hear(&mut self, result: Result<&Interval, &Failure>) {
        self.calls.push_front(result.ok().map(|interval| interval.all().round() as u64));
        self.calls.truncate(INTERVALS);
        self.lost = result.err().map(|why| plain(why.text()));
    }

    /// Chooses the member that is `step` rows below the present one. Above the first member is the connected node.
    pub(super) fn choose(&mut self, interval: &Interval, step: isize) {
        let members = sorted(interval, self.members_by);
        let row = self.chosen_row(&members).map_or(0, |row| row + 1).saturating_add_signed(step).min(members.len());
        let member = row.checked_sub(1).and_then(|row| members.get(row));
        self.chosen = member.map(|member| member.sid.clone());
    }

    fn chosen_row(&self, members: &[&Member]) -> Option<usize> {
        let chosen = self.chosen.as_ref()?;
        members.iter().position(|member| member.sid == *chosen)
    }

    pub(super) fn draw(&self, interval: &Interval, frame: &mut Frame<'_>) {
        let area = frame.area();
        let curve = if area.height < CURVE.1 { 0 } else { CURVE.0 };
        let rows = [Constraint::Length(1), Constraint::Length(curve), Constraint::Fill(1), Constraint::Length(1)];
        let [title, rates, tables, keys] = Layout::vertical(rows).areas(area);
        frame.render_widget(self.title(interval), title);
        let calls = Sparkline::default().data(&self.calls).direction(RenderDirection::RightToLeft);
        frame.render_widget(calls.absent_value_symbol(" ").style(Color::Cyan), rates);
        self.draw_tables(interval, tables, frame);
        let [members, methods] = [self.members_by.column(), self.methods_by.column()];
        let pause = if self.is_paused { "continue" } else { "pause" };
        let text = format!("q quit  s sort members: {members}  m sort methods: {methods}  ↑↓ choose  space {pause}");
        frame.render_widget(Line::styled(text, style(Tone::Faint)), keys);
    }

    fn title(&self, interval: &Interval) -> Line<'static> {
        if let Some(why) = &self.lost {
            return Line::styled(
                format!("{} does not answer, and is asked again: {why}", self.node),
                style(Tone::Error),
            );
        }
        let most = self.calls.iter().flatten().max().copied().unwrap_or_default();
        let paused = if self.is_paused { " (paused)" } else { "" };
        Line::raw(format!("{}, at most {most}{paused}", title(&self.node, interval)))
    }

    fn draw_tables(&self, interval: &Interval, area: Rect, frame: &mut Frame<'_>) {
        let listed = sorted(interval, self.members_by);
        let chosen = self.chosen_row(&listed);
        let of = interval.now.of.clone().unwrap_or_else(|| self.node.to_string());
        let is_wide = area.width >= WIDE_SCREEN_COLUMNS;
        let half = if is_wide { area.width / 2 } else { area.width };
        // each table comes after an empty line or one that says whose figures it shows
        let lines = |heading: String, table: &Listing, width: u16| {
            let rows = table.lines(Some(width)).into_iter().map(|(tone, line)| Line::styled(line, style(tone)));
            [Line::styled(heading, style(Tone::Faint))].into_iter().chain(rows).collect::<Vec<_>>()
        };
        let mut members = lines(String::new(), &members(interval, &listed), area.width);
        members.push(Line::default());
        let methods =
            lines(format!("methods and limits of {of}"), &methods(interval, self.methods_by), half.saturating_sub(2));
        let limits = lines(String::new(), &limits(interval), half);

        let wanted = [&members, &methods, &limits].map(Vec::len);
        let [above, left, right] = if is_wide {
            let [members, methods, limits] = wanted;
            let wanted = [members, methods.max(limits), 0];
            let [above, below, _] =
                Layout::vertical(shares(area.height.into(), wanted).map(Constraint::Length)).areas(area);
            let [left, right] = Layout::horizontal([Constraint::Length(half), Constraint::Fill(1)]).areas(below);
            [above, left, right]
        } else {
            Layout::vertical(shares(area.height.into(), wanted).map(Constraint::Length)).areas(area)
        };
        // the first rows are left out if the chosen one is too far below
        let chosen = chosen.map(|row| HEADER_LINES + row);
        let rows = usize::from(above.height);
        let left_out = HEADER_LINES..HEADER_LINES + chosen.map_or(0, |row| (row + 1).saturating_sub(rows));
        let members = members.into_iter().enumerate().filter(|(row, _)| !left_out.contains(row));
        let members = members.map(|(row, line)| if Some(row) == chosen { line.reversed() } else { line }).collect();
        for (lines, area) in [(members, above), (methods, left), (limits, right)] {
            frame.render_widget(Text::from(lines), area);
        }
    }
}

/// Shares lines among tables, none of which gets more than it wants. One that wants less leaves more to the others.
fn shares(mut lines: usize, wanted: [usize; 3]) -> [u16; 3] {
    let mut shares = [0; 3];
    while lines > 0 && shares != wanted {
        for (share, wanted) in shares.iter_mut().zip(wanted) {
            if *share < wanted && lines > 0 {
                *share += 1;
                lines -= 1;
            }
        }
    }
    shares.map(|share| u16::try_from(share).unwrap_or(u16::MAX))
}

/// How a terminal shows a tone. Without colours, the library leaves them out.
fn style(tone: Tone) -> Style {
    match tone {
        Tone::Plain => Style::new(),
        Tone::Warning => Style::new().fg(Color::Yellow),
        Tone::Error => Style::new().fg(Color::Red),
        Tone::Faint => Style::new().add_modifier(Modifier::DIM),
    }
}

fn sorted(interval: &Interval, by: MembersBy) -> Vec<&Member> {
    let figure = |member: &Member| {
        let figure = match by {
            MembersBy::Status | MembersBy::Calls => interval.rate(member),
            MembersBy::Load => member.load,
            MembersBy::Rtt => member.rtt,
            MembersBy::Sid => None,
        };
        let attention = match member.tone() {
            _ if by != MembersBy::Status => 0,
            Tone::Error => 3,
            Tone::Warning => 2,
            Tone::Plain => 1,
            Tone::Faint => 0,
        };
        (attention, figure.unwrap_or_default())
    };
    // they have been read in the order of their SIDs, which equal ones keep
    let mut members: Vec<(_, &Member)> = interval.now.members.iter().map(|member| (figure(member), member)).collect();
    members
        .sort_by(|((one, figure), _), ((other, other_figure), _)| other.cmp(one).then(other_figure.total_cmp(figure)));
    members.into_iter().map(|(_, member)| member).collect()
}

fn members(interval: &Interval, sorted: &[&Member]) -> Listing {
    let columns =
        [("MEMBERS", 0), ("ADDRESS", 1), ("STATUS", 0), ("SINCE", 4), ("CALLS/S", 0), ("LOAD", 2), ("RTT", 3)];
    let mut members = Listing::new(&columns);
    let now = cluster::now();
    let text = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
    for member in sorted {
        members.row(
            member.tone(),
            [
                member.sid.clone(),
                member.node.to_string(),
                member.status.clone(),
                text(member.since.map(|since| age(now - since))),
                text(interval.rate(member).map(|rate| format!("{rate:.0}"))),
                text(member.load.map(|load| load.to_string())),
                text(member.rtt.map(millis)),
            ],
        );
    }
    members
}

fn methods(interval: &Interval, by: MethodsBy) -> Listing {
    let mut called = interval.methods();
    let figure = |method: &Method<'_>| match by {
        MethodsBy::Calls => method.rate,
        MethodsBy::Errors => method.errors,
        MethodsBy::Time => method.longest(0.99).unwrap_or(0.0),
    };
    called.sort_by(|one, other| figure(other).total_cmp(&figure(one)));
    let mut methods = Listing::new(&[("METHODS", 0), ("CALLS/S", 0), ("ERRORS/S", 1), ("50%", 2), ("99%", 0)]);
    for method in called {
        let tone = if method.errors > 0.0 { Tone::Warning } else { Tone::Plain };
        let [rate, errors] = [method.rate, method.errors].map(|rate| format!("{rate:.0}"));
        methods.row(tone, [plain(method.name), rate, errors, method.at_most(0.5), method.at_most(0.99)]);
    }
    methods
}

fn limits(interval: &Interval) -> Listing {
    let mut limits = Listing::new(&[("LIMITS", 0), ("HELD", 0), ("MOST", 0)]);
    for (name, held, most) in interval.limits() {
        let tone = if held / most > 0.9 { Tone::Error } else { Tone::Plain };
        limits.row(tone, [plain(name), held.to_string(), most.to_string()]);
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_that_wants_fewer_lines_leaves_more_to_the_others() {
        assert_eq!(shares(30, [4, 5, 6]), [4, 5, 6]);
        assert_eq!(shares(30, [4, 100, 100]), [4, 13, 13]);
        assert_eq!(shares(7, [100, 100, 100]), [3, 2, 2]);
        assert_eq!(shares(0, [1, 1, 1]), [0, 0, 0]);
    }
}
