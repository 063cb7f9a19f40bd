//! Remembers how the last messages came to this node, so that the path of a message through its group can be shown, and counts
//! messages.
//!
//! The news of membership are not among them.

use std::{collections::VecDeque, time::Duration};

use chinwag_protocol::{
    identity::{Gid, Nid},
    peer::Shared,
    rumor::{self, Id, Rumor, Urgency},
    value::Text,
};

use crate::telemetry::{meters::TimeCounts, metrics::Traffic};

/// The number of messages that are remembered. A guess: enough to find the one that somebody has just sent on a busy node.
const MAX_REMEMBERED: usize = 64;

/// How a message came to this node.
#[derive(Clone, Debug)]
pub(crate) struct Hearing {
    pub gid: Gid,
    pub id: Id<Nid>,
    /// The node that brought it, or `None` if this node has started it.
    pub from: Option<Nid>,
    /// How many times it had been passed on.
    pub hop: u32,
    /// When it came, since the start of this node.
    pub at: Duration,
    /// How long nodes had held it by then. Time in transit is not included.
    pub age: Duration,
    /// How many times it came again.
    pub again: u32,
    /// The service and the method that it calls.
    pub calls: [Text; 2],
    /// How many messages it carries.
    count: u64,
}

impl Hearing {
    /// How a rumor comes to this node now, or `None` if it is not remembered.
    pub(super) fn of(gid: &Gid, rumor: &Rumor<Nid, Shared>, from: Option<Nid>, at: Duration) -> Option<Hearing> {
        let Rumor { id, hop, age, urgency, message, .. } = rumor;
        let hearing = Hearing::started(gid, id, message, *urgency, at)?;
        Some(Hearing { from, hop: *hop, age: *age, ..hearing })
    }

    /// How this node starts a rumor now, or `None` if it is not remembered.
    pub(super) fn started(
        gid: &Gid,
        id: &Id<Nid>,
        message: &Shared,
        urgency: Urgency,
        at: Duration,
    ) -> Option<Hearing> {
        let (service, method, count) = message.calls();
        is_remembered(message, urgency).then(|| {
            let gid = gid.clone();
            let id = id.clone();
            let calls = [service.into(), method.into()];
            Hearing { gid, id, from: None, hop: 0, at, age: Duration::ZERO, again: 0, calls, count }
        })
    }
}

/// Whether this is a message of an application, and not news of membership.
fn is_remembered(message: &Shared, urgency: Urgency) -> bool {
    !urgency.is_calm() && !message.is_news()
}

/// How a message came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// This node started it.
    Started,
    /// A peer brought it, and it was new.
    Received,
    /// A peer brought it, and this node had it.
    Repeated,
    /// This node found out that it lacked the message, and asked for it.
    Pulled,
}

impl Way {
    /// Returns how a pushed message came, given the answer to the push. One that was refused did not come.
    pub(super) const fn of_push(answer: &rumor::Answer<Nid, Shared>) -> Option<Way> {
        match answer {
            rumor::Answer::Fresh => Some(Way::Received),
            rumor::Answer::Had => Some(Way::Repeated),
            _ => None,
        }
    }
}

/// How the last messages came to this node, and how many there were.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    last: VecDeque<Hearing>,
    started: u64,
    sent: u64,
    received: u64,
    repeated: u64,
    pulled: u64,
    ages: TimeCounts,
}

impl Heard {
    /// Notes a message.
    pub(super) fn note(&mut self, hearing: Hearing, way: Way) {
        let count = match way {
            Way::Started => &mut self.started,
            Way::Received => &mut self.received,
            Way::Repeated => &mut self.repeated,
            Way::Pulled => &mut self.pulled,
        };
        *count += hearing.count;
        if matches!(way, Way::Received | Way::Pulled) {
            self.ages.count(hearing.age);
        }
        let candidates = if matches!(way, Way::Repeated | Way::Pulled) { MAX_REMEMBERED } else { 0 };
        match self.last.iter_mut().take(candidates).find(|known| known.id == hearing.id && known.gid == hearing.gid) {
            Some(known) => known.again = known.again.saturating_add(1),
            None if way != Way::Repeated => {
                self.last.truncate(MAX_REMEMBERED - 1);
                // most nodes of a large simulation hear one
                self.last.reserve_exact(1);
                self.last.push_front(hearing);
            }
            None => {}
        }
    }

    /// Counts a message that this node sends to a peer.
    pub(super) fn note_sent(&mut self, request: &rumor::Request<Nid, Shared>) {
        if let rumor::Request::Push(rumor) = request
            && is_remembered(&rumor.message, rumor.urgency)
        {
            self.sent += rumor.message.calls().2;
        }
    }

    /// The messages, the last one first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Hearing> {
        self.last.iter()
    }

    /// How many messages there were.
    pub(crate) fn traffic(&self) -> Traffic {
        Traffic {
            started: self.started,
            sent: self.sent,
            received: self.received,
            repeated: self.repeated,
            pulled: self.pulled,
            ages: self.ages.read(),
        }
    }
}
