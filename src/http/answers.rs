//! Reads the answers of peers. A large answer is charged to its peer while it arrives, and is decoded on another thread, so that a peer
//! can neither fill the memory of a node nor keep its thread busy.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
};

use actix_web::{error::PayloadError, web::Bytes};
use chinwag_protocol::{
    PeerId as _,
    call::{Call, CallError, Client, ErrorKind},
    identity::NodeAddr,
    value::Value,
    wire::{self, Limits},
};
use futures_util::{Stream, StreamExt as _};

use super::{
    decoding::{bytes_while_waiting, decode_short},
    response::LARGE,
    slow::{Charge, SlowClients},
};

/// The bounds on what a transport exchanges with its peers.
#[derive(Clone)]
pub(super) struct PeerBounds {
    pub limits: Limits,
    pub memory: Arc<SlowClients>,
}

impl PeerBounds {
    /// Returns the bounds on the answer to a call.
    pub(super) fn of(&self, call: &Call) -> PeerBounds {
        PeerBounds { limits: call.limits_between_nodes(&self.limits), memory: self.memory.clone() }
    }

    /// Begins to count the memory of a message to or from a peer.
    pub(super) fn charge(&self, peer: &NodeAddr) -> Charge {
        self.memory.charge(Client::origin(peer.key().bits()))
    }
}

/// What has arrived of an answer.
#[derive(Default)]
pub(super) struct AnswerBytes {
    bytes: Vec<u8>,
    /// `None` while the answer is small.
    charge: Option<Charge>,
}

impl From<Bytes> for AnswerBytes {
    fn from(whole: Bytes) -> AnswerBytes {
        AnswerBytes { bytes: whole.into(), charge: None }
    }
}

impl AnswerBytes {
    /// Reads the body of a response, whose head may have announced its length.
    pub(super) async fn read(
        mut body: impl Stream<Item = Result<Bytes, PayloadError>> + Unpin,
        announced: Option<usize>,
        from: &NodeAddr,
        bounds: &PeerBounds,
    ) -> Result<AnswerBytes, CallError> {
        let broke_off =
            |why: String| CallError::new(ErrorKind::Interrupted, format!("the answer of {from} broke off: {why}"));
        check_length(announced.unwrap_or(0), bounds)?;
        let mut answer = AnswerBytes::default();
        loop {
            let next = poll_fn(|task| {
                if answer.has_given_way(task) {
                    Poll::Ready(Some(Err(CallError::no_room_for_answer(from))))
                } else {
                    body.poll_next_unpin(task).map_err(|why| broke_off(why.to_string()))
                }
            });
            let Some(part) = next.await else { break };
            answer.push(&part?, from, bounds)?;
        }
        // awc reports the end of the connection as the end of the body
        match announced.filter(|length| *length != answer.bytes.len()) {
            Some(length) => Err(broke_off(format!("it has {} bytes of {length}", answer.bytes.len()))),
            None => Ok(answer),
        }
    }

    /// Adds the next part.
    fn push(&mut self, part: &[u8], from: &NodeAddr, bounds: &PeerBounds) -> Result<(), CallError> {
        let length = self.bytes.len() + part.len();
        check_length(length, bounds)?;
        if length > LARGE {
            let charge = self.charge.get_or_insert_with(|| bounds.charge(from));
            charge.set(length).map_err(|_| CallError::no_room_for_answer(from))?;
        }
        self.bytes.extend_from_slice(part);
        Ok(())
    }

    /// Whether other answers needed the room, so that this one has to be dropped. The task is woken when that happens.
    fn has_given_way(&self, task: &mut Context<'_>) -> bool {
        self.charge.as_ref().is_some_and(|charge| charge.poll_gone(task).is_ready())
    }

    /// Reads the error and the value in a complete answer.
    pub(super) async fn decode(self, from: &NodeAddr, bounds: &PeerBounds) -> Result<(Value, Value), CallError> {
        let AnswerBytes { bytes, charge } = self;
        check_length(bytes.len(), bounds)?;
        let decoded = match decode_short(&bytes, &bounds.limits, wire::decode_pair) {
            Some(decoded) => decoded,
            None => {
                let charge = charge.unwrap_or_else(|| bounds.charge(from));
                let limits = bounds.limits.clone();
                let dropped = || CallError::no_room_for_answer(from);
                charge.settle(bytes_while_waiting(bytes.len(), &limits)).map_err(|_| dropped())?;
                // in a box, because most calls do not need the memory
                Box::pin(charge.decode(move |_held| wire::decode_pair(&bytes, &limits))).await.ok_or_else(dropped)?
            }
        };
        decoded.map_err(|why| CallError::new(ErrorKind::BadAnswer, format!("{from} answered no [error, value]: {why}")))
    }
}

fn check_length(length: usize, bounds: &PeerBounds) -> Result<(), CallError> {
    let most = bounds.limits.bytes;
    if length > most { Err(CallError::unread_answer(length, most)) } else { Ok(()) }
}
