//! Logs joins and farewells, many of them in one line.

use std::time::Duration;

use crate::cluster::events::{Event, Peer};

/// How long no further member has to come or go before a line is written. A guess: longer than the pause between two messages of
/// news.
const QUIET_PERIOD: Duration = Duration::from_millis(300);

/// The longest time that a line waits. A guess.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// How many members a line names.
const MAX_NAMED_MEMBERS: usize = 3;

/// What happened to members, and has not been logged yet.
#[derive(Debug, Default)]
pub(crate) struct Bursts {
    /// In the order in which they began.
    bursts: Vec<Burst>,
    /// Whether a member was added since [`log_due`](Self::log_due) was called.
    has_grown: bool,
    /// When the first and the last member were added.
    times: Option<(Duration, Duration)>,
}

/// Members to which the same happened.
#[derive(Debug)]
struct Burst {
    /// What happened, said of one member and of several.
    what: [&'static str; 2],
    first: Vec<Peer>,
    count: usize,
}

impl Bursts {
    /// Adds an event if it is a join, a return or a farewell.
    pub(super) fn add(&mut self, event: &Event) {
        let (peer, what) = match event {
            Event::Joined(peer) => (peer, ["joined", "joined"]),
            Event::Rejoined(peer) => (peer, ["is back", "are back"]),
            Event::Left(peer) => (peer, ["left", "left"]),
            _ => return,
        };
        if self.bursts.iter().any(|burst| burst.first.iter().any(|named| named.nid == peer.nid)) {
            // the lines about one node keep their order
            self.log();
        }
        match self.bursts.iter_mut().find(|burst| burst.what == what) {
            Some(burst) => {
                burst.count += 1;
                burst.first.extend((burst.count <= MAX_NAMED_MEMBERS).then(|| peer.clone()));
            }
            None => self.bursts.push(Burst { what, first: vec![peer.clone()], count: 1 }),
        }
        self.has_grown = true;
    }

    /// Returns when the next lines are written, unless further members come or go.
    pub(super) fn due(&self) -> Option<Duration> {
        self.times.map(|(first, last)| (last + QUIET_PERIOD).min(first + MAX_DELAY))
    }

    /// Writes the lines if they are due. Call this soon after [`add`](Self::add).
    pub(super) fn log_due(&mut self, now: Duration) {
        if std::mem::take(&mut self.has_grown) {
            self.times = Some((self.times.map_or(now, |(first, _)| first), now));
        }
        if self.due().is_some_and(|due| due <= now) {
            self.log();
        }
    }

    /// Writes the lines now.
    pub(super) fn log(&mut self) {
        self.has_grown = false;
        self.times = None;
        for Burst { what: [of_one, of_several], first, count } in std::mem::take(&mut self.bursts) {
            if let [Peer { nid, node, .. }] = &first[..] {
                let sid = nid.sid();
                log::info!(target: "chinwag::members", peer:% = node, sid:% = sid; "{sid} at {node} {of_one}");
                continue;
            }
            let named: Vec<String> = first.iter().map(|peer| format!("{} at {}", peer.nid.sid(), peer.node)).collect();
            let named = named.join(", ");
            let more = count - first.len();
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            log::info!(target: "chinwag::members", count = count; "{count} nodes {of_several}: {named}{more}");
        }
    }
}
