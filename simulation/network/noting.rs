//! Writes down the calls that take links. The network sees only their bytes, so both ends say what becomes of each.

use std::{fmt, rc::Rc};

use chinwag_actors::{
    link::Bytes,
    transport::{AnswerObserver, Replier, Typed},
};
use chinwag_protocol::{
    call::{Call, CallError},
    identity::{Gid, NodeAddr},
    link::Parcel,
    peer,
};
use send_wrapper::SendWrapper;

use super::{Network, NodeTransport, address::index, outbound::Outbound};
use crate::records::{
    contents::{self, RequestContents},
    trace::{Direction, MessageFate},
};

/// A call on a link, whose answer is still to be written down. One that is dropped was given up by its caller.
pub(crate) struct Noted {
    network: Rc<Network>,
    ends: (usize, usize),
    name: String,
    /// Its number in the recording.
    number: Option<usize>,
}

impl Drop for Noted {
    fn drop(&mut self) {
        self.settle(&MessageFate::GivenUp, |_| String::new());
    }
}

impl Noted {
    /// Notes that the call has left as a notice, which has no answer.
    pub(crate) fn left(mut self) {
        self.number = None;
    }

    pub(crate) fn answered(self, reply: &peer::Reply) {
        let to = self.ends.1;
        self.end(reply.as_ref().err(), |gid| contents::of_reply(reply, gid, to));
    }

    fn end(mut self, error: Option<&CallError>, answer: impl FnOnce(&Gid) -> String) {
        let outcome = MessageFate::Answered(error.map(|error| error.kind.clone()));
        self.network.trace.message(self.network.now(), self.ends, Direction::Answer, &self.name, &outcome);
        self.settle(&outcome, answer);
    }

    fn settle(&mut self, outcome: &MessageFate, answer: impl FnOnce(&Gid) -> String) {
        if let (Some(recording), Some(number)) = (&self.network.recording, self.number.take()) {
            let mut recording = recording.borrow_mut();
            recording.outcome(self.network.now(), number, Direction::Answer, outcome);
            recording.answered(number, answer);
        }
    }
}

struct NotingObserver(SendWrapper<Noted>);

impl fmt::Debug for NotingObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

impl AnswerObserver for NotingObserver {
    fn see(self: Box<Self>, answer: &Result<Bytes, CallError>) {
        self.0.take().end(answer.as_ref().err(), |_| contents::of_result(answer));
    }
}

impl NodeTransport {
    /// Writes down a call or a request that takes a link, if the run is traced.
    pub(crate) fn note_parcel(&self, to: &NodeAddr, outbound: &Outbound, parcel: &Parcel) -> Option<Noted> {
        self.note(to, &parcel.call, &parcel.body, || outbound.name(), || contents::of(outbound))
    }

    /// Writes down a typed message, if the run is traced. `replier` then shows its answer.
    pub(crate) fn note_typed(&self, to: &NodeAddr, typed: &Typed, replier: &mut Replier) {
        if let Some(noted) =
            self.note(to, &typed.call, typed.message.bytes(), || typed.call.to_string(), || contents::of_typed(typed))
        {
            replier.observe(NotingObserver(SendWrapper::new(noted)));
        }
    }

    fn note(
        &self,
        to: &NodeAddr,
        call: &Call,
        body: &[u8],
        name: impl FnOnce() -> String,
        contents: impl FnOnce() -> RequestContents,
    ) -> Option<Noted> {
        let network = &self.network;
        if !network.trace.wanted() && network.recording.is_none() {
            return None;
        }
        let receiver = index(to).unwrap_or(usize::MAX);
        let ends = (self.index, receiver);
        let name = name();
        let now = network.now();
        network.trace.message(now, ends, Direction::Request, &name, &MessageFate::OnLink);
        let number = network
            .recording
            .as_ref()
            .map(|recording| recording.borrow_mut().sent_on_link(now, self.index, receiver, call, body, contents()));
        Some(Noted { network: network.clone(), ends, name, number })
    }
}

impl Network {
    /// Writes down that a call has arrived on a link.
    pub(crate) fn note_arrival(&self, from: usize, to: usize, parcel: &Parcel) {
        if let Some(recording) = &self.recording {
            recording.borrow_mut().arrived_on_link(self.now(), from, to, &parcel.call, &parcel.body);
        }
    }
}
