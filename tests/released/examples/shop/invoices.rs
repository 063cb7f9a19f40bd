//! The numbers of invoices, which no two invoices may share: the group has one instance of this actor.

use actix::{Actor, Context, Handler, Message};
use chinwag::{Term, takes};
use serde::{Deserialize, Serialize};

/// Asks for the number of the next invoice.
#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "String")]
pub struct Next;

/// The actor.
pub struct Invoices {
    term: Term,
    last: u32,
}

takes!(Invoices: Next = "next");

impl Invoices {
    /// An instance that starts to count in this term.
    pub fn new(term: Term) -> Invoices {
        Invoices { term, last: 0 }
    }
}

impl Actor for Invoices {
    type Context = Context<Invoices>;
}

impl Handler<Next> for Invoices {
    type Result = String;

    /// No instance on another node has the same term, not even while the processes are cut off from each other. (An actor that
    /// panics starts again in its term. This one does not panic, so it can keep the last number in memory.)
    fn handle(&mut self, _: Next, _: &mut Context<Invoices>) -> String {
        self.last += 1;
        format!("{}-{}-{}", self.term.number, self.term.by.sid(), self.last)
    }
}
