//! The [questions](Question) of flows as calls.
//!
//! ```text
//! gossip.progress(gid, asker, "life/sequence/number", age)
//!     null: the member has all rumors of the asker up to that sequence
//!     a number: it has not; the number changes whenever it runs one
//!     the error Stopping: it will not keep them
//! gossip.positions(gid, asker[, digest, isMutual])
//!     [life, [[origin, "life/sequence/number", age], …]]: all that it knows, none if they have that digest, or without a digest its own
//! gossip.positions(gid, asker, null, null, age)
//!     its own last positions that have at least this age, the youngest first, and a third element,
//!     [[first place, place after], …]: its rumors with nothing but writes
//! ```
//!
//! Nodes are NIDs, and ages are milliseconds.

use std::{fmt::Display, str::FromStr, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{self, Call, CallError, FromArguments as _},
    group::Member,
    identity::{Gid, Nid},
    path::Outcome,
    rumor::flow::{MAX_POSITIONS, Position, Question, Reply},
    value::Value,
};

use crate::{
    outbound::detours::Detour,
    request::{ReplyFuture, value},
    wiring::{node_wiring::NodeWiring, state::NodeState},
};

/// An origin, its place, and the age of its last rumor.
type WrittenPosition = (String, String, u64);

/// Asks a peer, also through third members if its path has stalled.
pub(super) fn ask(
    state: &NodeState,
    wiring: &Arc<NodeWiring>,
    to: Member,
    gid: &Gid,
    question: Question,
    timeout: Duration,
) -> ReplyFuture {
    let (method, rest): (_, Vec<Value>) = match question {
        Question::Progress { mark, age } => {
            ("progress", vec![mark.to_string().into(), (age.as_millis() as f64).into()])
        }
        Question::Positions { digest, is_mutual } => ("positions", vec![digest.to_string().into(), is_mutual.into()]),
        Question::OwnPosition => ("positions", Vec::new()),
        Question::EarlierPositions { age } => {
            ("positions", vec![Value::Null, Value::Null, (age.as_millis() as f64).into()])
        }
    };
    let arguments = [gid.as_str().into(), state.nid.to_string().into()].into_iter().chain(rest).collect();
    let call = Call::new(Gid::local(), "gossip", method, arguments);
    let direct = state.call(&to.node, call.clone(), timeout);
    let wiring = wiring.clone();
    Box::pin(async move {
        let detour = Detour { wiring: &wiring, to: (to.nid, &to.node), time_left: timeout, bytes: 0 };
        detour.beside(direct, |_| call.clone(), Some).await
    })
}

/// Returns the group of a question, its asker, and the question.
pub(super) fn read_question(call: Call) -> Result<(Gid, Nid, Question), CallError> {
    if call.method == "progress" {
        const METHOD: &str = "gossip.progress";
        let (gid, asker, mark, age) = <(Gid, String, String, Option<u64>)>::from_arguments(METHOD, call.arguments)?;
        let asker = parse(METHOD, 2, "origin", &asker)?;
        let age = Duration::from_millis(age.unwrap_or(0));
        return Ok((gid, asker, Question::Progress { mark: parse(METHOD, 3, "place", &mark)?, age }));
    }
    const METHOD: &str = "gossip.positions";
    let (gid, asker, digest, flag, age) =
        <(Gid, String, Option<String>, Option<bool>, Option<u64>)>::from_arguments(METHOD, call.arguments)?;
    let question = match (digest, age) {
        (Some(digest), _) => {
            Question::Positions { digest: parse(METHOD, 3, "digest", &digest)?, is_mutual: flag == Some(true) }
        }
        (None, Some(age)) => Question::EarlierPositions { age: Duration::from_millis(age) },
        (None, None) => Question::OwnPosition,
    };
    Ok((gid, parse(METHOD, 2, "asker", &asker)?, question))
}

fn parse<T: FromStr<Err: Display>>(method: &str, number: usize, name: &str, text: &str) -> Result<T, CallError> {
    text.parse().map_err(|why| CallError::argument(method, number, name, why))
}

pub(super) fn write_reply(reply: Reply<Nid>) -> call::Reply {
    match reply {
        Reply::Behind(number) => value(number % (1 << 53)),
        Reply::Positions { life, positions } => value(Value::from_serialize(&(life, write_positions(&positions)))?),
        Reply::History { life, positions, writes } => {
            let runs = Vec::from_iter(writes.runs().map(|run| run.map(|place| place.to_string())));
            value(Value::from_serialize(&(life, write_positions(&positions), runs))?)
        }
        Reply::Reached | Reply::Unable | Reply::Silent => value(Value::Null),
    }
}

fn write_positions(positions: &[Position<Nid>]) -> Vec<WrittenPosition> {
    positions.iter().map(|of| (of.origin.to_string(), of.place.to_string(), of.age.as_millis() as u64)).collect()
}

fn read_positions(written: &[WrittenPosition]) -> Vec<Position<Nid>> {
    let positions = written.iter().take(MAX_POSITIONS).filter_map(|(origin, place, age)| {
        Some(Position { origin: origin.parse().ok()?, place: place.parse().ok()?, age: Duration::from_millis(*age) })
    });
    positions.collect()
}

pub(super) fn read_reply(question: Question, reply: call::Reply) -> Reply<Nid> {
    let answer = match reply {
        Ok(answer) => answer.into_value(),
        Err(why) if Outcome::of_error(&why).may_pass() => return Reply::Silent,
        // another witness has to take the place of one that has ended
        Err(why) if why.is_refusal() && matches!(question, Question::Positions { .. }) => return Reply::Silent,
        Err(_) => return Reply::Unable,
    };
    if matches!(question, Question::Progress { .. }) {
        return answer.as_f64().map_or(Reply::Reached, |number| Reply::Behind(number as u64));
    }
    if matches!(question, Question::EarlierPositions { .. })
        && let Ok((life, written, runs)) = answer.clone().deserialize::<(u64, Vec<WrittenPosition>, Vec<[String; 2]>)>()
    {
        let writes = runs.iter().filter_map(|[start, end]| Some([start.parse().ok()?, end.parse().ok()?])).collect();
        return Reply::History { life, positions: read_positions(&written), writes };
    }
    let Ok((life, written)) = answer.deserialize::<(u64, Vec<WrittenPosition>)>() else { return Reply::Unable };
    Reply::Positions { life, positions: read_positions(&written) }
}
