//! What the program around a simulated node does: it reads the calls that arrive, and ends the node when that is told to stop.

use std::cell::Cell;

use chinwag_actors::{
    crossing::Crossing,
    handle::{NodeHandle, ending},
    link::Callers,
    request::Response,
    work::Work,
};
use chinwag_protocol::{call::CallError, link::Parcel, packed::Packed, peer, wire::Limits};
use tokio::sync::Notify;

use crate::network::encoding::{read_arguments, write_reply};

/// The server of one life of a node.
#[derive(Default)]
pub(crate) struct Server {
    /// Notified when the node is told to stop.
    pub told_to_stop: Notify,
    /// Whether a task waits for that.
    pub is_awaited: Cell<bool>,
    /// Who has links to the node.
    pub callers: Callers,
    pub limits: Limits,
    is_closed: Cell<bool>,
    under_way: Work,
}

impl Server {
    pub(crate) fn new(limits: Limits) -> Server {
        Server { limits, ..Server::default() }
    }

    /// Begins a call that has arrived as bytes.
    pub(crate) fn perform(&self, node: &NodeHandle, parcel: Parcel) -> Response<Packed> {
        let under_way = self.under_way.begin();
        let begun = self.begin(node, parcel).unwrap_or_else(|why| Response::Now(Err(why)));
        begun.map(move |answer| {
            drop(under_way);
            answer
        })
    }

    fn begin(&self, node: &NodeHandle, parcel: Parcel) -> Result<Response<Packed>, CallError> {
        parcel.check_length(&self.limits)?;
        let Parcel { mut call, body, is_packed } = parcel;
        if self.is_closed.get() {
            return Err(CallError::stopping("the node is stopping"));
        }
        node.check_admits(&call)?;
        let crossing = Crossing::new(node);
        if !is_packed {
            let limits = call.limits_between_nodes(&self.limits);
            call.arguments = read_arguments(&body, &limits)?;
            return Ok(crossing.dispatch(call).map(move |reply| Ok(write_reply(reply, &limits).into())));
        }
        let answer = if call.is_protocol() {
            let request = peer::Request::unpack(&call.method, &body.into(), &mut None)?;
            crossing.answer_on_link(call, request)
        } else {
            crossing.dispatch_packed(call, body.into())
        };
        Ok(answer)
    }
}

impl ending::Server for Server {
    async fn close(&self) {
        self.is_closed.set(true);
    }

    fn calls(&self) -> &Work {
        &self.under_way
    }
}
