//! The node or program at the other end of a connection, and the names in which it may speak.

use std::{fmt, rc::Rc};

use chinwag_protocol::{
    call::{Call, Client, Rights},
    identity::{AddrError, NodeAddr},
    peer,
    value::Value,
};

/// What is known of the other end of a connection. The data of a connection to this node contain it, if there is anything to know.
pub(crate) type Identity = Rc<dyn SpeaksAs>;

/// The program at the other end of a connection.
pub(crate) trait SpeaksAs: fmt::Debug {
    /// Checks that it may speak as this node.
    ///
    /// # Errors
    /// A sentence that says what it is instead.
    fn check_speaks_as(&self, node: &NodeAddr) -> Result<(), String>;

    /// The client that it is at all addresses, whose calls have one share of the node.
    fn client(&self) -> Client;

    /// What it may do at the most.
    fn rights(&self) -> Rights;

    /// Checks that it would still be admitted on a new connection.
    ///
    /// # Errors
    /// A sentence that says why not.
    fn check_valid(&self) -> Result<(), String>;

    /// Whether the connection should give way to a new one, because the credentials of one end have changed or ended.
    fn is_outdated(&self) -> bool;
}

/// Checks that the sender of a call is the node that the call says it is from.
pub(super) fn check_sender(identity: &Identity, call: &Call) -> Result<(), String> {
    check("a request", identity, peer::sender(call))
}

/// Checks that the sender of a request is this node.
pub(super) fn check_node(identity: &Identity, node: &NodeAddr) -> Result<(), String> {
    check("a request", identity, Ok(Some(node.clone())))
}

/// Checks that an answer comes from the node that it says it is from.
pub(super) fn check_answerer(identity: &Identity, call: &Call, answer: &Value) -> Result<(), String> {
    check("an answer", identity, peer::answerer(call, answer))
}

/// Checks that a decoded `answer` comes from the node that it names.
pub(super) fn check_answer(identity: &Identity, answer: &peer::Answer) -> Result<(), String> {
    let peer::Answer::Compared(compared) = answer else { return Ok(()) };
    check("an answer", identity, Ok(compared.from.clone()))
}

fn check(what: &str, identity: &Identity, stated: Result<Option<NodeAddr>, AddrError>) -> Result<(), String> {
    match stated {
        Ok(None) => Ok(()),
        Ok(Some(node)) => {
            identity.check_speaks_as(&node).map_err(|why| format!("{what} in the name of {node} was refused: {why}"))
        }
        Err(why) => Err(format!("{what} was refused, because it is from no node: {why}")),
    }
}
