//! What nodes send each other: a call, or a request of gossip or membership.

use std::{rc::Rc, sync::Arc, time::Duration};

use chinwag_actors::handle::NodeHandle;
use chinwag_protocol::{
    call::{self, Call, CallContext, CallError, ErrorKind},
    peer::{Answer, Body, Gossip, Method, Outgoing, Reply},
    rumor,
    value::Value,
};

use super::encoding::{read_reply, write_call};
use crate::{machine::server::Server, records::recorder::Recorder};

/// A message to a node.
#[derive(Clone)]
pub(crate) enum Outbound {
    Call(Box<Call>),
    /// A request, and how long its sender waits.
    Request(Outgoing, Duration),
}

impl Outbound {
    /// The name in the trace.
    pub(crate) fn name(&self) -> String {
        match self {
            Outbound::Call(call) => call.to_string(),
            Outbound::Request(request, _) => request.request().to_string(),
        }
    }

    /// How long its sender waits.
    pub(crate) fn time_left(&self) -> Duration {
        match self {
            Outbound::Call(call) => call.context.time_left,
            Outbound::Request(_, time_left) => *time_left,
        }
    }

    /// Returns the message with `waited`, its wait for a link, deducted from the time that it has left.
    pub(crate) fn after(mut self, waited: Duration) -> Outbound {
        match &mut self {
            Outbound::Call(call) => call.context.time_left = call.context.time_left.saturating_sub(waited),
            Outbound::Request(_, time_left) => *time_left = time_left.saturating_sub(waited),
        }
        self
    }

    /// Whether it is a membership ping whose connection stays open.
    pub(crate) fn keeps_connection(&self) -> bool {
        matches!(self, Outbound::Request(request, _) if request.request().keeps_connection())
    }

    /// Whether it is a comparison, which nodes make while nothing happens.
    pub(crate) fn is_comparison(&self) -> bool {
        matches!(self, Outbound::Request(request, _) if request.request().method() == Method::Compare)
    }

    /// The values that can contain a payload. Among requests, only a push has one.
    pub(crate) fn payloads(&self) -> impl Iterator<Item = &Value> {
        let (arguments, message) = match self {
            Outbound::Call(call) => (&*call.arguments, None),
            Outbound::Request(request, _) => match &request.request().body {
                Body::Gossip(Gossip { request: rumor::Request::Push(rumor), .. }) => {
                    (&[][..], Some(&rumor.message.arguments))
                }
                _ => (&[][..], None),
            },
        };
        arguments.iter().chain(message)
    }

    /// Returns how many rumors of the application it carries.
    pub(crate) fn rumors(&self) -> u64 {
        let Outbound::Request(request, _) = self else { return 0 };
        match &request.request().body {
            Body::Gossip(Gossip { request: rumor::Request::Push(rumor), .. }) => (!rumor.message.is_news()).into(),
            _ => 0,
        }
    }

    /// Makes a node answer the message, which is not encoded.
    pub(crate) async fn performed(self, node: &NodeHandle) -> Reply {
        match self {
            Outbound::Call(call) => node.dispatch(*call).await.map(Answer::Performed),
            Outbound::Request(request, time_left) => node.answer_outgoing(request, time_left).await,
        }
    }

    /// Makes a node answer the message as it would over HTTP: both the message and the reply are bytes on their way.
    pub(crate) async fn served(self, server: Rc<Server>, node: NodeHandle, recorder: Arc<Recorder>) -> Reply {
        let serve = async |call: &Call| {
            let parcel = write_call(call, &server.limits)?;
            recorder.count(|counts| counts.bytes += parcel.body.len() as u64);
            let reply = server.perform(&node, parcel).reply().await?;
            recorder.count(|counts| counts.bytes += reply.bytes().len() as u64);
            read_reply(reply.bytes(), &call.limits_between_nodes(&server.limits))
        };
        match self {
            Outbound::Call(call) => serve(&call).await.map(Answer::Performed),
            Outbound::Request(request, time_left) => {
                let call = request.call().within(CallContext::new(time_left));
                request.request().method().read_reply(serve(&call).await)
            }
        }
    }
}

/// The reply to an [`Outbound::Call`], as its caller gets it.
pub(crate) fn answer_of_call(reply: Reply) -> call::Reply {
    match reply? {
        Answer::Performed(answer) => Ok(answer),
        _ => Err(CallError::new(ErrorKind::BadAnswer, "not the answer to a call")),
    }
}

/// The values of an answer that can contain a payload.
pub(crate) fn answer_payloads(answer: &Answer) -> impl Iterator<Item = &Value> {
    let (value, rumors) = match answer {
        Answer::Performed(call::Answer::Value(value) | call::Answer::Group { value, .. }) => (Some(value), &[][..]),
        Answer::Gossip(rumor::Answer::Rumors { rumors, .. }) => (None, &**rumors),
        _ => (None, &[][..]),
    };
    value.into_iter().chain(rumors.iter().map(|rumor| &rumor.message.arguments))
}

/// Returns how many rumors of the application an answer carries.
pub(crate) fn rumors_in(answer: &Answer) -> u64 {
    let Answer::Gossip(rumor::Answer::Rumors { rumors, .. }) = answer else { return 0 };
    rumors.iter().filter(|rumor| !rumor.message.is_news()).count() as u64
}

/// Whether a comparison found no difference.
pub(crate) const fn is_same(answer: &Answer) -> bool {
    matches!(answer, Answer::Gossip(rumor::Answer::Same))
}

/// Whether a value contains the payload.
pub(crate) fn contains(value: &Value, payload: &str) -> bool {
    match value {
        Value::String(text) => text.len() >= payload.len() && (text == payload || text.contains(payload)),
        Value::Array(array) => array.iter().flatten().any(|element| contains(element, payload)),
        Value::Object(object) => object.iter().any(|(_, element)| contains(element, payload)),
        _ => false,
    }
}
