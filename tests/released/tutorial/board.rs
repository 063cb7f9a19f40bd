//! The tutorial's `src/board.rs`, which all steps share.

use actix::{Actor, Context, Handler, Message};
use chinwag::{Builder, Node, Offer, takes};
use serde::{Deserialize, Serialize};

#[derive(Default)]
pub struct Board {
    notes: Vec<String>,
}

impl Actor for Board {
    type Context = Context<Self>;
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub struct PinNote(pub String);

impl Handler<PinNote> for Board {
    type Result = ();

    fn handle(&mut self, PinNote(note): PinNote, _: &mut Context<Self>) {
        self.notes.push(note);
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
pub struct CountNotes;

impl Handler<CountNotes> for Board {
    type Result = usize;

    fn handle(&mut self, _: CountNotes, _: &mut Context<Self>) -> usize {
        self.notes.len()
    }
}

takes!(Board: PinNote = "pin", CountNotes = "count");

/// Starts an empty board, and describes a node that offers it.
pub fn node() -> Builder {
    let board = Board::default().start();
    let offer = Offer::new("board", board).takes_all();
    Node::builder().group("town").offer(offer)
}
