//! A recording of a run: every message with its content, and what the nodes know at the end. People look at it in a browser.
//!
//! Times are in milliseconds of virtual time since the network started. As JSON it is
//! `{messages: [[from, to, method, sent, arrived, outcome, returned, reply, body, answer], …], events: [[time, text], …],
//! names: [SID, …], heard: [[{mid, hop, from, at, …}, …], …], log: [[time, node, text], …], violations: [[time, check, text], …], begun}`.
//! A message that was lost has not arrived.

use std::{
    collections::{BTreeMap, VecDeque},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    io::Write as _,
    time::Duration,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use chinwag_protocol::{call::Call, identity::Gid};
use flate2::{Compression, write::GzEncoder};
use serde::Serialize;

use super::{
    contents::RequestContents,
    labels::Labels,
    trace::{Direction, MessageFate},
};
use crate::testing::witness::Findings;

const UNDER_WAY: &str = "under way";

/// What happened in a run.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Recording {
    pub messages: Vec<Message>,
    pub events: Vec<(u64, String)>,
    /// When the scenario began, after the nodes had found each other. The page counts its times from here, as the scenario does.
    begun: u64,
    /// The SIDs of the nodes, by number.
    pub names: Vec<String>,
    /// How the last messages of gossip came to each node, by the node.
    pub heard: Vec<Vec<serde_json::Value>>,
    pub log: Vec<(u64, Option<usize>, String)>,
    pub violations: Vec<(u64, &'static str, String)>,
    #[serde(skip)]
    pub labels: Labels,
    #[serde(skip)]
    requests: Vec<Request>,
    /// The requests on links that have not arrived, by their ends and the hash of their bytes.
    #[serde(skip)]
    on_links: BTreeMap<((usize, usize), u64), VecDeque<usize>>,
}

/// The messages that travel together.
#[derive(Clone, Debug)]
struct Request {
    messages: std::ops::Range<usize>,
    is_one_way: bool,
    gid: Gid,
}

/// A message and its answer. It is serialized as a list, because there are thousands.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub from: usize,
    pub to: usize,
    pub method: String,
    pub sent: u64,
    pub arrived: Option<u64>,
    pub outcome: String,
    pub returned: Option<u64>,
    pub reply: String,
    pub body: String,
    pub answer: String,
}

impl Serialize for Message {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Message { from, to, method, sent, arrived, outcome, returned, reply, body, answer } = self;
        (from, to, method, sent, arrived, outcome, returned, reply, body, answer).serialize(serializer)
    }
}

fn hash(call: &Call, body: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (call.service.as_str(), call.method.as_str(), body).hash(&mut hasher);
    hasher.finish()
}

impl Recording {
    /// Notes a request that leaves its node. Returns its number.
    pub(crate) fn sent(&mut self, at: Duration, from: usize, to: usize, contents: RequestContents) -> usize {
        let RequestContents { messages, is_one_way, gid } = contents;
        self.requests.push(Request {
            messages: self.messages.len()..self.messages.len() + messages.len(),
            is_one_way,
            gid,
        });
        self.messages.extend(messages.into_iter().map(|(method, body)| Message {
            from,
            to,
            method,
            sent: milliseconds(at),
            arrived: None,
            outcome: UNDER_WAY.to_owned(),
            returned: None,
            reply: String::new(),
            body,
            answer: String::new(),
        }));
        self.requests.len() - 1
    }

    /// Records a request that is sent on a link as `body`, and returns its number.
    pub(crate) fn sent_on_link(
        &mut self,
        at: Duration,
        from: usize,
        to: usize,
        call: &Call,
        body: &[u8],
        contents: RequestContents,
    ) -> usize {
        let number = self.sent(at, from, to, contents);
        self.on_links.entry(((from, to), hash(call, body))).or_default().push_back(number);
        number
    }

    /// Notes the arrival of the first request with these bytes whose caller still waits, or else of the last one.
    pub(crate) fn arrived_on_link(&mut self, at: Duration, from: usize, to: usize, call: &Call, body: &[u8]) {
        let Some(equal) = self.on_links.get_mut(&((from, to), hash(call, body))) else { return };
        let has_ended = |number: &usize| !self.messages[self.requests[*number].messages.start].reply.is_empty();
        while equal.len() > 1 && equal.front().is_some_and(has_ended) {
            equal.pop_front();
        }
        if let Some(number) = equal.pop_front() {
            self.outcome(at, number, Direction::Request, &MessageFate::Arrived);
        }
    }

    /// Notes the content of the answer to a request.
    pub(crate) fn answered(&mut self, number: usize, answer: impl FnOnce(&Gid) -> String) {
        let Request { messages, is_one_way, gid } = &self.requests[number];
        if !is_one_way {
            self.messages[messages.start].answer = answer(gid);
        }
    }

    /// Notes what became of a request or an answer.
    pub(crate) fn outcome(&mut self, at: Duration, number: usize, direction: Direction, outcome: &MessageFate) {
        let Request { messages, is_one_way, .. } = &self.requests[number];
        let is_lost = matches!(outcome, MessageFate::Lost | MessageFate::Cut | MessageFate::Unheard);
        let arrived = (!is_lost).then(|| milliseconds(at));
        let name = if *is_one_way && *outcome == MessageFate::Answered(None) { "acknowledged" } else { outcome.name() };
        for message in &mut self.messages[messages.clone()] {
            match direction {
                Direction::Request => {
                    message.arrived = message.arrived.or(arrived);
                    message.outcome = name.to_owned();
                }
                Direction::Answer => (message.returned, message.reply) = (arrived, name.to_owned()),
            }
            if direction == Direction::Answer && message.outcome == UNDER_WAY {
                "not arrived".clone_into(&mut message.outcome);
            }
        }
    }

    pub(crate) fn event(&mut self, at: Duration, event: String) {
        self.events.push((milliseconds(at), event));
    }

    /// Notes that the scenario begins.
    pub(crate) fn begin(&mut self, at: Duration) {
        self.begun = milliseconds(at);
    }

    /// Returns a copy whose messages call unnamed actors by their labels.
    pub(crate) fn labelled(&self) -> Recording {
        let mut copy = self.clone();
        for Message { method, body, answer, .. } in &mut copy.messages {
            for text in [method, body, answer] {
                *text = self.labels.apply(text);
            }
        }
        copy
    }

    /// Adds the log and the violations of the run.
    pub(crate) fn add(&mut self, findings: &Findings) {
        self.log = findings
            .log
            .iter()
            .map(|(moment, line)| (milliseconds(moment.at), moment.node, self.labels.apply(line)))
            .collect();
        self.violations = findings
            .violations
            .iter()
            .map(|found| (milliseconds(found.at), found.check, self.labels.apply(&found.what)))
            .collect();
    }

    pub(crate) fn to_json(&self) -> String {
        // serializing numbers and texts cannot fail
        serde_json::to_string(self).unwrap_or_default()
    }
}

fn milliseconds(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// Returns a page for browsers that shows a run. `recording` is what [`Tracing::Recording`](crate::Tracing::Recording) has written down.
pub fn page(title: &str, recording: &str) -> String {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    // writing to memory cannot fail
    let packed = packed.write_all(recording.as_bytes()).and_then(|()| packed.finish()).unwrap_or_default();
    chinwag_actors::page::recording_page(title, &BASE64_STANDARD.encode(packed))
}
