//! The names and contents of messages, as people read them in a recording.
//!
//! One request can carry many messages of an application: a batch of one-way messages, a bundle, or the feed of topics. Each is shown by
//! itself.

use chinwag_actors::{link::Bytes, transport::Typed};
use chinwag_protocol::{
    call::CallError,
    envelope,
    identity::Gid,
    packed::Packed,
    peer::{Answer, Body, Bundle, Gossip, Message, Reply},
    routing::hash_key,
    rumor,
    stream::{Letter, Part, Post},
    topics,
    value::Value,
    wire::{self, Limits},
};

use crate::network::{address::address, outbound::Outbound};

/// The longest content that is kept, in bytes. A guess: what people read.
const MAX_CONTENT_BYTES: usize = 1_000;

/// What one request carries.
pub(crate) struct RequestContents {
    /// The name and the content of each message. There is at least one.
    pub messages: Vec<(String, String)>,
    /// Whether the messages have no results of their own, so that the answer only acknowledges them.
    pub is_one_way: bool,
    /// The group of a request of gossip.
    pub gid: Gid,
}

impl RequestContents {
    fn call(name: String, body: String, gid: Gid) -> RequestContents {
        RequestContents { messages: vec![(name, body)], is_one_way: false, gid }
    }

    /// Returns `None` if there are no messages.
    fn one_way(messages: Vec<(String, String)>) -> Option<RequestContents> {
        (!messages.is_empty()).then(|| RequestContents { messages, is_one_way: true, gid: Gid::local() })
    }
}

pub(crate) fn of(outbound: &Outbound) -> RequestContents {
    let (arguments, gid) = match outbound {
        Outbound::Call(call) => (call.arguments.clone(), call.gid.clone()),
        Outbound::Request(request, _) => {
            if let Body::Gossip(Gossip { request: rumor::Request::Push(rumor), .. }) = &request.request().body
                && let Some(bundle) = RequestContents::one_way(of_bundle(&rumor.message))
            {
                return bundle;
            }
            (request.call().arguments, request.request().gid())
        }
    };
    RequestContents::call(outbound.name(), written(&Value::from(arguments)), gid)
}

pub(crate) fn of_typed(Typed { call, message, .. }: &Typed) -> RequestContents {
    let unpacked = || {
        let blob = message.as_blob()?;
        if call.service != "comm" {
            return None;
        }
        match call.method.as_str() {
            "post" => {
                let post = Post::read(&blob).ok()??;
                let of_part = |part: Part<'_>| of_letters(part.actor, &post.letters[part.indices], " (one way)");
                RequestContents::one_way(post.parts().flat_map(of_part).collect())
            }
            "feed" => {
                let (_, _, envelope::InCluster::<topics::Request> { request, .. }) = envelope::open(&blob).ok()?;
                RequestContents::one_way(
                    request.messages().map(|(topic, message)| (format!("topic {topic}"), shown(&message))).collect(),
                )
            }
            _ => None,
        }
    };
    unpacked().unwrap_or_else(|| RequestContents::call(call.to_string(), shown(message), call.gid.clone()))
}

fn of_letters(actor: &str, letters: &[Letter], way: &str) -> Vec<(String, String)> {
    letters.iter().map(|Letter { method, message }| (format!("local.{actor}.{method}{way}"), shown(message))).collect()
}

fn of_bundle(message: &Message) -> Vec<(String, String)> {
    let bundle = Bundle::read(message).and_then(Result::ok);
    bundle.map(|bundle| of_letters(&bundle.actor, &bundle.letters, " (rumor)")).unwrap_or_default()
}

/// Returns the reply of the node `from` to a request in a group.
pub(crate) fn of_reply(reply: &Reply, gid: &Gid, from: usize) -> String {
    match reply {
        Ok(Answer::Performed(answer)) => written(&answer.clone().into_value()),
        Ok(Answer::Gossip(rumor::Answer::Rumors { rumors, .. }))
            if rumors.iter().any(|rumor| rumor.message.is_bundle()) =>
        {
            let messages = rumors.iter().flat_map(|rumor| of_bundle(&rumor.message));
            shortened(messages.map(|(name, body)| format!("{name} {body}\n")).collect())
        }
        Ok(answer) => written(&answer.clone().to_call_answer(gid, &address(from)).into_value()),
        Err(error) => error.to_string(),
    }
}

/// Returns the result of a typed message.
pub(crate) fn of_result(result: &Result<Bytes, CallError>) -> String {
    result.clone().map_or_else(|error| error.to_string(), |result| shown(&result.into()))
}

fn shown(message: &Packed) -> String {
    message.to_value().map_or_else(|why| why.to_string(), |value| written(&value))
}

/// Returns the beginning of a value as JSON.
fn written(value: &Value) -> String {
    shortened(wire::encode_plain_within(value, Limits::default().written).unwrap_or_else(|why| why.to_string()))
}

fn shortened(text: String) -> String {
    if text.len() <= MAX_CONTENT_BYTES {
        return text;
    }
    let shown: String = text.chars().take(MAX_CONTENT_BYTES).collect();
    // two runs that differ only in the rest must not look the same
    format!("{shown}… ({} bytes, hash {:x})", text.len(), hash_key(&text).unwrap_or_default())
}
