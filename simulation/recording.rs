//! A recording of a run: every message with its content, and what the nodes know at the end. People look at it in a browser.
//!
//! Times are in milliseconds of virtual time since the network started. As JSON it is
//! `{messages: [[from, to, method, sent, arrived, outcome, returned, reply, body, answer], …], events: [[time, text], …],
//! names: [SID, …], heard: [[{mid, hop, from, at, …}, …], …], begun}`. A message that was lost has not arrived.

use std::time::Duration;

use chinwag_protocol::{
    identity::Gid,
    peer::{Answer, Reply},
    value::Value,
    wire::{self, Limits},
};
use serde::Serialize;

use super::{
    address::address,
    outbound::Outbound,
    trace::{Direction, Outcome},
};

/// The longest content that is kept, in bytes. A guess: what people read.
const LONGEST: usize = 1_000;

/// What happened in a run.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Recording {
    messages: Vec<Message>,
    events: Vec<(u64, String)>,
    /// When the scenario began, after the nodes had found each other. The page counts its times from here, as the scenario does.
    begun: u64,
    /// The SIDs of the nodes, by number.
    pub names: Vec<String>,
    /// How the last messages of gossip came to each node, by the node.
    pub heard: Vec<Vec<serde_json::Value>>,
}

/// A request and its answer. It is serialized as a list, because there are thousands.
#[derive(Clone, Debug)]
struct Message {
    from: usize,
    to: usize,
    method: String,
    sent: u64,
    arrived: Option<u64>,
    outcome: String,
    returned: Option<u64>,
    reply: String,
    body: String,
    answer: String,
    /// The group of a request of gossip.
    gid: Gid,
}

impl Serialize for Message {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Message { from, to, method, sent, arrived, outcome, returned, reply, body, answer, .. } = self;
        (from, to, method, sent, arrived, outcome, returned, reply, body, answer).serialize(serializer)
    }
}

impl Recording {
    /// Notes a request that leaves its node. Returns its number.
    pub(super) fn sent(&mut self, at: Duration, from: usize, to: usize, outbound: &Outbound) -> usize {
        let (arguments, gid) = match outbound {
            Outbound::Call(call) => (call.arguments.clone(), call.gid.clone()),
            Outbound::Request(request, _) => (request.call().arguments, request.request().gid()),
        };
        self.messages.push(Message {
            from,
            to,
            method: outbound.name(),
            sent: milliseconds(at),
            arrived: None,
            outcome: "under way".to_owned(),
            returned: None,
            reply: String::new(),
            body: written(&Value::from(arguments.to_vec())),
            answer: String::new(),
            gid,
        });
        self.messages.len() - 1
    }

    /// Notes the answer that leaves a node.
    pub(super) fn answered(&mut self, number: usize, reply: &Reply) {
        let Some(message) = self.messages.get_mut(number) else { return };
        message.answer = match reply {
            Ok(Answer::Performed(answer)) => written(&answer.clone().into_value()),
            Ok(answer) => written(&answer.clone().to_call_answer(&message.gid, &address(message.to)).into_value()),
            Err(error) => error.to_string(),
        };
    }

    /// Notes what became of a request or an answer.
    pub(super) fn outcome(&mut self, at: Duration, number: usize, direction: Direction, outcome: &Outcome) {
        let Some(message) = self.messages.get_mut(number) else { return };
        let is_lost = matches!(outcome, Outcome::Lost | Outcome::Cut | Outcome::Unheard);
        let (arrived, name) = ((!is_lost).then(|| milliseconds(at)), outcome.name().to_owned());
        match direction {
            Direction::Request => (message.arrived, message.outcome) = (message.arrived.or(arrived), name),
            Direction::Answer => (message.returned, message.reply) = (arrived, name),
        }
    }

    pub(super) fn event(&mut self, at: Duration, event: String) {
        self.events.push((milliseconds(at), event));
    }

    /// Notes that the scenario begins.
    pub(super) fn begin(&mut self, at: Duration) {
        self.begun = milliseconds(at);
    }

    pub(super) fn to_json(&self) -> String {
        // serializing numbers and texts cannot fail
        serde_json::to_string(self).unwrap_or_default()
    }
}

fn milliseconds(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// The beginning of a value as JSON.
fn written(value: &Value) -> String {
    let json = wire::encode_plain_within(value, Limits::default().written).unwrap_or_else(|why| why.to_string());
    if json.len() <= LONGEST {
        return json;
    }
    let shown: String = json.chars().take(LONGEST).collect();
    format!("{shown}… ({} bytes)", json.len())
}
