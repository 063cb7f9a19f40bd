//! The binary form of the frequent requests of peers on a link, and of their answers.
//!
//! | version of the link | has this form for |
//! |---|---|
//! | 2 | the requests `recv`, `offer`, `pull` and `compare`; their answers are those of [`packed`](super::packed) |
//! | 3 | also the answers to `pull` and `compare`, and both directions of `ping`, `relay` and `sync` |
//!
//! Unlike values, the form is strict: one malformed field refuses the whole message.

mod fields;
mod gossip;
mod membership;

use super::{Answer, Body, Method, Reply, Request};
use crate::{
    call::CallError,
    group::Member,
    identity::{Gid, NodeAddr},
    packed::Packed,
    rumor::Handover,
};

impl Request {
    /// Returns the request in its compact form, if it has one.
    pub(super) fn to_compact(&self, version: u32, arc: Option<&Handover>) -> Option<Packed> {
        match &self.body {
            Body::Gossip(_) => gossip::write_request(self, version, arc),
            _ if version > 2 => membership::write_request(self),
            _ => None,
        }
    }

    /// Reads a request in either packed form. `last` is the sender of the last one on the same link, whose NID need not be computed again.
    ///
    /// # Errors
    /// [`BadArgument`](crate::call::ErrorKind::BadArgument), naming what is malformed.
    pub fn unpack_after(method: &str, message: &Packed, last: &mut Option<Member>) -> Result<Request, CallError> {
        Ok(Request::unpack_with_arc(method, message, last)?.0)
    }

    /// Reads a request in either packed form, and the arc that goes with it.
    ///
    /// # Errors
    /// As [`unpack_after`](Request::unpack_after). A malformed arc is ignored, so that its sender serves it.
    pub fn unpack_with_arc(
        method: &str,
        message: &Packed,
        last: &mut Option<Member>,
    ) -> Result<(Request, Option<Handover>), CallError> {
        let Some(bytes) = message.as_blob() else { return Ok((Request::unpack(method, message)?, None)) };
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
    /// Returns the answer of the node `me` to a packed request in a group, for a link of this version.
    ///
    /// # Errors
    /// As [`pack`](Answer::pack).
    pub fn pack_for(&self, version: u32, gid: &Gid, me: &NodeAddr) -> Result<Packed, CallError> {
        let compact = match self {
            _ if version < 3 => None,
            Answer::Gossip(answer) => gossip::write_answer(answer),
            _ => membership::write_answer(self),
        };
        match compact {
            Some(packed) => Ok(packed),
            None => self.pack(gid, me),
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
