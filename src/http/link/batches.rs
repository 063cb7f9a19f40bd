//! Reads the batches that arrive on a link, and checks that their sender is still admitted.

use std::{
    rc::Rc,
    task::{Context, Poll, ready},
};

use actix_http::ws::{CloseCode, CloseReason};
use actix_web::web::Bytes;
use chinwag_actors::{link::Host, request::Response};
use chinwag_protocol::{
    call::{CallError, Rights},
    link::Parcel,
    packed::Packed,
};

use super::{
    caller::Caller,
    messages::{End, Reader},
    stream::LinkSource,
};
use crate::http::gate::Credentials;

/// Reads batches.
pub(super) struct BatchReader {
    pub caller: Rc<Caller>,
    pub reader: Reader,
    pub credentials: Credentials,
    /// What the caller may do, or why it is no longer admitted.
    pub rights: Result<Rights, CallError>,
    /// Whether calls are under way.
    pub has_calls: bool,
    pub batches: u32,
    /// The reason with which the link closes.
    pub close: Option<CloseReason>,
}

/// A socket and where its bytes come from.
pub(super) struct Reading<'a, S>(pub &'a mut BatchReader, pub &'a mut S);

impl<S: LinkSource> Host for Reading<'_, S> {
    fn poll_batch(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let Reading(socket, source) = self;
        // the calls that were begun before their key was removed still get their answers
        let read = match socket.rights {
            Err(_) if !socket.has_calls => Err(End::Wrong(CloseCode::Policy)),
            _ => ready!(socket.reader.poll_message(*source, task)),
        };
        Poll::Ready(match read {
            Ok(part) if part.is_empty() => Some(part),
            Ok(batch) => {
                socket.check_caller();
                Some(batch)
            }
            Err(end) => {
                if let (End::Closed(_), Some(keeper)) = (&end, &socket.caller.keeper) {
                    keeper.forget();
                }
                socket.close = end.reason();
                None
            }
        })
    }

    fn is_admitted(&self) -> bool {
        self.0.rights.is_ok()
    }

    fn perform(&mut self, parcel: Parcel) -> Response<Packed> {
        let performed = self.0.rights.clone().and_then(|rights| self.0.caller.perform(parcel, rights));
        performed.unwrap_or_else(|why| Response::Now(Err(why)))
    }
}

impl BatchReader {
    /// Checks the caller's credentials for a batch that has arrived.
    fn check_caller(&mut self) {
        if let Err(why) = self.caller.state.gate.check_again(&self.credentials) {
            self.rights = Err(why);
        }
        self.batches = self.batches.wrapping_add(1);
    }
}
