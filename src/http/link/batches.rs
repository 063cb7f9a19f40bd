//! Reads the batches that arrive on a link, and checks who has sent each.

use std::{
    rc::Rc,
    task::{Context, Poll, ready},
    time::Instant,
};

use actix_http::ws::{CloseCode, CloseReason};
use actix_web::web::Bytes;
use chinwag_actors::{link::Host, request::Response};
use chinwag_protocol::{
    auth::Messages,
    call::{CallError, Rights},
    link::Parcel,
    packed::Packed,
};

use super::{
    caller::Caller,
    messages::{End, Reader},
    stream::LinkSource,
};

/// Reads batches, and finds out who has sent each.
pub(super) struct BatchReader {
    pub caller: Rc<Caller>,
    pub reader: Reader,
    pub messages: Messages,
    pub opened: Instant,
    /// What the signature of the last batch allows.
    pub rights: Result<Rights, CallError>,
    pub batches: u32,
    /// The reason with which the link closes.
    pub close: Option<CloseReason>,
}

/// A socket and where its bytes come from.
pub(super) struct Reading<'a, S>(pub &'a mut BatchReader, pub &'a mut S);

impl<S: LinkSource> Host for Reading<'_, S> {
    fn poll_batch(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let Reading(socket, source) = self;
        // Anybody can repeat a recorded request that opens a link. The link ends once the first batch has been refused.
        let read = match socket.rights {
            Ok(_) => ready!(socket.reader.poll_message(*source, task)),
            Err(_) => Err(End::Wrong(CloseCode::Policy)),
        };
        Poll::Ready(match read {
            Ok(part) if part.is_empty() => Some(part),
            Ok(message) => socket.verify(&message),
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
    /// Checks the signature of a message, and returns its batch.
    fn verify(&mut self, message: &Bytes) -> Option<Bytes> {
        let Caller { state, peer, identity, most, .. } = &*self.caller;
        let (signer, batch) = self.messages.read(message, self.opened.elapsed(), |id| state.gate.find_key(id))?;
        self.rights = state.gate.check_message(signer, *peer, identity.as_ref(), *most);
        self.batches = self.batches.wrapping_add(1);
        Some(message.slice_ref(batch))
    }
}
