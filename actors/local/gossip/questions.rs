//! The [questions](Question) of flows as calls.
//!
//! ```text
//! gossip.progress(gid, asker, [head, …][, true])
//!     null: the member has reached these heads of the asker, and with `true` also holds their rumors
//!     a number: it has not; the number changes whenever it runs one
//!     the error Stopping: it will not keep them
//! gossip.holds(gid, asker, "origin/token/first-last")
//!     [whether it still sends in that stream, [[first, last], …]]: the sequences that it holds
//! gossip.clock("stamp/time of day")
//!     its own reading
//! ```
//!
//! Nodes are NIDs.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{self, Call, CallError, FromArguments as _},
    clock::ClockReading,
    group::Member,
    identity::{Gid, Nid},
    path::Outcome,
    rumor::{
        Head, StreamId, Stretch,
        flow::{MAX_RANGES, Question, Reply},
    },
    value::Value,
};

use crate::{
    outbound::detours::Detour,
    request::{ReplyFuture, ready, value},
    wiring::{node_wiring::NodeWiring, state::NodeState},
};

/// Asks a peer, also through third members if its path has stalled.
pub(super) fn ask(
    state: &NodeState,
    wiring: &Arc<NodeWiring>,
    to: Member,
    gid: &Gid,
    question: &Question<Nid>,
    timeout: Duration,
) -> ReplyFuture {
    let call = match write_question(state, gid, question) {
        Ok(call) => call,
        Err(why) => return ready(Err(why)),
    };
    let direct = state.call(&to.node, call.clone(), timeout);
    let wiring = wiring.clone();
    Box::pin(async move {
        let detour = Detour { wiring: &wiring, to: (to.nid, &to.node), time_left: timeout, bytes: 0 };
        detour.beside(direct, |_| call.clone(), Some).await
    })
}

fn write_question(state: &NodeState, gid: &Gid, question: &Question<Nid>) -> Result<Call, CallError> {
    let group = Value::from(gid.as_str());
    let asker = Value::from(state.nid.to_string());
    let (method, arguments) = match question {
        Question::Progress { heads, .. } => ("progress", vec![group, asker, Value::from_serialize(&&**heads)?]),
        Question::Custody(heads) => ("progress", vec![group, asker, Value::from_serialize(&&**heads)?, true.into()]),
        Question::Holds { stream: StreamId { origin, token }, sequences } => {
            let stretch =
                Stretch::Numbered { origin: *origin, token: *token, first: *sequences.start(), last: *sequences.end() };
            ("holds", vec![group, asker, Value::from_serialize(&stretch)?])
        }
        Question::Clock => ("clock", vec![state.hybrid_clock.reading().to_string().into()]),
    };
    Ok(Call::new(Gid::local(), "gossip", method, arguments))
}

/// Returns the group of a question about rumors, its asker, and the question.
pub(super) fn read_question(call: Call) -> Result<(Gid, Nid, Question<Nid>), CallError> {
    let method = format!("gossip.{}", call.method);
    let (gid, asker, subject, is_custody) =
        <(Gid, String, Value, Option<bool>)>::from_arguments(&method, call.arguments)?;
    let asker: Nid = asker.parse().map_err(|why| CallError::argument(&method, 2, "asker", why))?;
    let refused = |why: &dyn std::fmt::Display| CallError::argument(&method, 3, "rumors", why);
    if call.method == "holds" {
        let Stretch::Numbered { origin, token, first, last } = subject.deserialize().map_err(|why| refused(&why))?
        else {
            return Err(refused(&"they have no stream"));
        };
        return Ok((gid, asker, Question::Holds { stream: StreamId { origin, token }, sequences: first..=last }));
    }
    let heads: Vec<Head<Nid>> = subject.deserialize().map_err(|why| refused(&why))?;
    if heads.iter().any(|head| head.stream.origin != asker) {
        return Err(refused(&"they have another origin than the asker"));
    }
    let heads = heads.into();
    Ok((
        gid,
        asker,
        if is_custody == Some(true) { Question::Custody(heads) } else { Question::Progress { mark: 0, heads } },
    ))
}

/// Reads the argument or the answer of `gossip.clock`.
pub(super) fn read_clock(reading: &Value) -> Option<ClockReading> {
    reading.as_str()?.parse().ok()
}

pub(super) fn write_reply(reply: Reply) -> call::Reply {
    match reply {
        Reply::Behind(number) => value(number % (1 << 53)),
        Reply::Holds { sequences, is_sending } => {
            let ranges = Vec::from_iter(sequences.into_iter().map(|range| range.into_inner()));
            value(Value::from_serialize(&(is_sending, ranges))?)
        }
        Reply::Reached | Reply::Unable | Reply::Silent => value(Value::Null),
    }
}

pub(super) fn read_reply(question: &Question<Nid>, reply: call::Reply) -> Reply {
    let answer = match reply {
        Ok(answer) => answer.into_value(),
        Err(why) if Outcome::of_error(&why).may_pass() => return Reply::Silent,
        Err(_) => return Reply::Unable,
    };
    let Question::Holds { .. } = question else {
        return answer.as_f64().map_or(Reply::Reached, |number| Reply::Behind(number as u64));
    };
    let Ok((is_sending, ranges)) = answer.deserialize::<(bool, Vec<(u64, u64)>)>() else { return Reply::Unable };
    Reply::Holds {
        sequences: ranges.into_iter().take(MAX_RANGES).map(|(first, last)| first..=last).collect(),
        is_sending,
    }
}
