//! Translates between messages and the state machine: the entries of members, the outcomes of replies, and the calls to passive
//! nodes. The messages themselves are in [`peer`].

use std::fmt;

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Reply},
    identity::{Gid, Nid, NodeAddr},
    member_list::Known,
    peer::{self, Entry, Pong},
    roster::Stamp,
    swim::{Claim, Outcome, Statement, Update},
    value::{Object, Value},
};

pub(crate) use chinwag_protocol::join::STRANGER;

/// The methods of membership, which `local.gossip` has in addition to its own.
pub(crate) const METHODS: [&str; 9] = ["changes", COLLECT, "facts", "news", "ping", "relay", ROSTERS, SETTLED, "sync"];

/// The method of `local.gossip` that answers whether a node is settled. Its request and its answer are plain values.
pub(super) const SETTLED: &str = "settled";

/// The method that gives news to a collector.
pub(super) const COLLECT: &str = "collect";

/// The method that compares rosters.
pub(super) const ROSTERS: &str = "rosters";

/// Why a request without the sender's address is rejected, where the address is required.
pub(super) const NO_FROM: &str = "the message has no `from`";

/// Splits entries into the members' status and what else they state.
pub(crate) fn parts(entries: Vec<Entry>) -> (Vec<Update<Nid>>, Vec<Known>) {
    entries.into_iter().map(|entry| (entry.update, Known::from(entry))).unzip()
}

/// Returns entries as an argument of a call.
pub(super) fn entries(entries: &[Entry]) -> Value {
    entries.iter().map(Entry::to_value).collect::<Vec<_>>().into()
}

/// Adds to the arguments of news that a node marks itself out of its groups with a stamp, if it has one.
pub(super) fn with_self_removal(mut news: Vec<Value>, node: Nid, stamp: Option<Stamp>) -> Vec<Value> {
    if let Some(text) = stamp.and_then(|stamp| serde_json::to_string(&(node, stamp)).ok()) {
        news.resize(3, Value::Null);
        news.push(text.into());
    }
    news
}

pub(super) fn read_self_removal(argument: &Value) -> Option<(Nid, Stamp)> {
    serde_json::from_str(argument.as_str()?).ok()
}

/// The call that makes a passive node probe another node.
pub(crate) fn probe_call(to: &NodeAddr) -> Call {
    let mut remote = Object::new();
    remote.insert("node", address(to).to_value());
    remote.insert("service", "status");
    remote.insert("method", "get");
    let arguments = vec![Value::from(vec![Value::from("sid")]), Value::Object(remote)];
    Call::new(Gid::local(), "comm", "send", arguments)
}

/// Reads an argument that names a node by its key.
pub(super) fn nid(argument: Option<&Value>) -> Option<Nid> {
    argument?.as_str()?.parse().ok()
}

/// Returns the address without the other properties of a node.
pub(crate) fn address(node: &NodeAddr) -> NodeAddr {
    node.bare()
}

/// The name of the error for a node that states this node's address, or an address at which another node answers.
pub(crate) const ADDRESS_TAKEN: &str = "AddressTaken";

pub(crate) fn address_taken(why: impl fmt::Display) -> CallError {
    CallError::new(ErrorKind::Other(ADDRESS_TAKEN.to_owned()), why.to_string())
}

/// Whether an error has this name.
pub(crate) fn is_named(error: &CallError, name: &str) -> bool {
    matches!(&error.kind, ErrorKind::Other(kind) if kind == name)
}

/// The outcome of a ping. Any answer is a sign of life, even an error, unless a node of another name or cluster returned it,
/// or the node has ended and the application's server answers for it.
pub(crate) fn ping_outcome(reply: &peer::Reply) -> Outcome {
    match reply {
        Ok(peer::Answer::Pong(pong)) if says_farewell(pong) => Outcome::Left(pong.stated.statement),
        Ok(peer::Answer::Pong(pong)) => Outcome::Answered(pong.stated.statement),
        Ok(_) => Outcome::Answered(Statement::default()),
        Err(error) if error.is_refusal() || error.is_misdirected() || is_named(error, STRANGER) => Outcome::Refused,
        Err(error) if error.kind == ErrorKind::Stopping => Outcome::Refused,
        Err(error) if error.kind.is_answer() => Outcome::Answered(Statement::default()),
        Err(_) => Outcome::Lost,
    }
}

/// Whether the node that answers says that it has left itself.
fn says_farewell(pong: &Pong) -> bool {
    let own =
        |update: &Update<Nid>| update.peer == update.by && update.incarnation == pong.stated.statement.incarnation;
    pong.about.as_ref().is_some_and(|about| about.update.claim == Claim::Left && own(&about.update))
}

/// The outcome of a relayed probe, and what the probed peer stated.
pub(crate) fn relay_outcome(reply: &peer::Reply) -> (Outcome, Option<Statement>) {
    match reply {
        Ok(peer::Answer::Relayed(relayed)) => {
            if relayed.reached {
                let peer = relayed.peer.as_ref().map(|peer| peer.statement);
                (Outcome::Answered(relayed.stated.statement), peer)
            } else {
                (Outcome::Unreachable(relayed.stated.statement), None)
            }
        }
        Ok(_) => (Outcome::Lost, None),
        // The relay has restarted without membership, so it is passive now.
        Err(error) if error.kind == ErrorKind::UnknownMethod => (Outcome::Unreachable(Statement::default()), None),
        Err(error) if error.is_refusal() => (Outcome::Refused, None),
        Err(_) => (Outcome::Lost, None),
    }
}

/// The outcome of a probe by a passive node.
pub(crate) fn outcome_of_probe_call(reply: &Reply) -> Outcome {
    match reply {
        Ok(_) => Outcome::Answered(Statement::default()),
        Err(error) if error.kind.is_answer() => Outcome::Unreachable(Statement::default()),
        // The error does not show whether the relay or the peer was not reached.
        Err(_) => Outcome::Lost,
    }
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::{
        peer::{Answer, Pong, Relayed, Stated},
        swim::Incarnation,
    };

    use super::*;

    #[test]
    fn any_answer_but_that_of_another_node_or_cluster_is_a_sign_of_life() {
        let failed = |kind| Err(CallError::new(kind, "x"));
        let statement = Statement::of(Incarnation { life: 3, turn: 1 });
        let stated = Stated { statement, ..Stated::default() };
        let pong = Answer::Pong(Pong { stated: stated.clone(), about: None });
        assert_eq!(ping_outcome(&Ok(pong)), Outcome::Answered(statement));
        assert_eq!(ping_outcome(&failed(ErrorKind::UnknownMethod)), Outcome::Answered(Statement::default()));
        assert_eq!(ping_outcome(&failed(ErrorKind::Other("Error".into()))), Outcome::Answered(Statement::default()));
        assert_eq!(ping_outcome(&failed(ErrorKind::Unreachable)), Outcome::Lost);
        assert_eq!(ping_outcome(&failed(ErrorKind::DeadlineExceeded)), Outcome::Lost);
        assert_eq!(ping_outcome(&failed(ErrorKind::Other(STRANGER.into()))), Outcome::Refused);
        let of_another_name = r#"the Host header names "old.test:8080", which is not this node (new.test:8080)"#;
        assert_eq!(
            ping_outcome(&Err(CallError::new(ErrorKind::BadCall, of_another_name)
                .with_code(chinwag_protocol::call::ErrorCode::Misdirected))),
            Outcome::Refused
        );

        let probed = Stated { statement: Statement::of(Incarnation::of_life(4)), ..Stated::default() };
        let reached = Relayed { stated: stated.clone(), reached: true, peer: Some(probed.clone()) };
        let outcome = (Outcome::Answered(statement), Some(probed.statement));
        assert_eq!(relay_outcome(&Ok(Answer::Relayed(reached))), outcome);
        let unreached = Relayed { stated, reached: false, peer: None };
        assert_eq!(relay_outcome(&Ok(Answer::Relayed(unreached))), (Outcome::Unreachable(statement), None));
        assert_eq!(relay_outcome(&failed(ErrorKind::Other("Error".into()))), (Outcome::Lost, None));
        let error = Err(CallError::new(ErrorKind::Other("Error".into()), "x"));
        assert_eq!(outcome_of_probe_call(&error), Outcome::Unreachable(Statement::default()));
    }
}
