//! The binary form of the frequent requests of peers on a link, and of their answers.
//!
//! The requests `recv`, `offer`, `pull`, `compare`, `ping`, `relay` and `sync` have this form, and so do the answers to the last five.
//!
//! Unlike values, the form is strict: one malformed field refuses the whole message.

mod fields;
mod gossip;
mod membership;

use super::{Answer, Body, Method, Reply, Request};
use crate::{call::CallError, group::Member, packed::Packed, rumor::Handover};

impl Request {
    /// Returns the request in its compact form, if it has one.
    pub(super) fn to_compact(&self, arc: Option<&Handover>) -> Option<Packed> {
        match &self.body {
            Body::Gossip(_) => gossip::write_request(self, arc),
            _ => membership::write_request(self),
        }
    }

    /// Reads a request in the compact form, and the arc that goes with it. `last` is the sender of the last request on the same link,
    /// whose NID need not be computed again.
    ///
    /// # Errors
    /// [`BadArgument`](crate::call::ErrorKind::BadArgument), naming what is malformed. An arc beyond its bounds is ignored, so that its
    /// sender serves it.
    pub fn unpack(
        method: &str,
        message: &Packed,
        last: &mut Option<Member>,
    ) -> Result<(Request, Option<Handover>), CallError> {
        let bytes = message.as_blob().ok_or_else(|| fields::bad("it is not in the compact form"))?;
        let (request, arc) = if Method::of_name(method).is_some_and(|method| method.is_gossip()) {
            gossip::read_request(&bytes, last)?
        } else {
            (membership::read_request(&bytes, last)?, None)
        };
        if request.method().name() != method {
            return Err(fields::bad("it belongs to another method"));
        }
        Ok((request, arc))
    }
}

impl Answer {
    /// Returns the answer in its compact form, if it has one.
    pub(super) fn to_compact(&self) -> Option<Packed> {
        match self {
            Answer::Gossip(answer) => gossip::write_answer(answer),
            _ => membership::write_answer(self),
        }
    }
}

impl Method {
    /// Reads an answer in the compact form.
    pub(super) fn read_compact_answer(self, bytes: &[u8]) -> Reply {
        let read = match self {
            Method::Pull => gossip::read_rumors(bytes).map(Answer::Gossip),
            Method::Compare => gossip::read_page(bytes).map(Answer::Gossip),
            _ => membership::read_answer(self, bytes),
        };
        read.map_err(|why| CallError::other(format!("no answer to {}: {why}", self.name())))
    }
}
