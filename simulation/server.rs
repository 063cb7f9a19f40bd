//! What the program around a simulated node does: it reads the calls that arrive, and ends the node when that is told to stop.

use std::{cell::Cell, rc::Rc, time::Duration};

use chinwag_actors::{
    crossing::Crossing, handle::NodeHandle, link::Callers, local::membership::FAREWELL, request::Response,
};
use chinwag_protocol::{call::CallError, lifecycle::STOP_TIME, link::Parcel, packed::Packed, peer};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::encoding::{read_arguments, write_reply};

/// How long a real program waits at most for the farewell and the calls under way, and then for the node to save its state.
const CALLS: Duration = Duration::from_millis(1_500);
const SAVING: Duration = Duration::from_millis(6_500);

/// How often the program looks whether the calls under way have finished.
const INTERVAL: Duration = Duration::from_millis(5);

/// The server of one life of a node.
#[derive(Default)]
pub(super) struct Server {
    /// Notified when the node is told to stop.
    pub told_to_stop: Notify,
    /// Whether a task waits for that.
    pub is_awaited: Cell<bool>,
    /// Who has links to the node.
    pub callers: Callers,
    is_closed: Cell<bool>,
    /// Each call that is under way holds a clone.
    under_way: Rc<()>,
}

impl Server {
    /// Begins a call that has arrived as bytes.
    pub(super) fn perform(&self, node: &NodeHandle, parcel: Parcel) -> Response<Packed> {
        let under_way = self.under_way.clone();
        let begun = self.begin(node, parcel).unwrap_or_else(|why| Response::Now(Err(why)));
        begun.map(move |answer| {
            drop(under_way);
            answer
        })
    }

    fn begin(&self, node: &NodeHandle, parcel: Parcel) -> Result<Response<Packed>, CallError> {
        let Parcel { mut call, body, is_packed } = parcel;
        if self.is_closed.get() {
            return Err(CallError::stopping("the node is stopping"));
        }
        node.check_admits(&call)?;
        let crossing = Crossing::new(node);
        if !is_packed {
            call.arguments = read_arguments(&body)?;
            return Ok(crossing.dispatch(call).map(|reply| Ok(write_reply(reply).into())));
        }
        let answer = if call.is_protocol() {
            let request = peer::Request::unpack_with_arc(&call.method, &body.into(), &mut None)?;
            crossing.answer_packed(call, request)
        } else {
            crossing.dispatch_packed(call, body.into())
        };
        Ok(answer)
    }

    /// Does what a real program does between the stop of its node and its own end.
    pub(super) async fn wind_down(&self, node: &NodeHandle) {
        let began = Instant::now();
        node.refuse_calls();
        let _ = timeout(STOP_TIME + FAREWELL, node.farewell()).await;
        self.is_closed.set(true);
        let finished = async {
            while Rc::strong_count(&self.under_way) > 1 {
                sleep(INTERVAL).await;
            }
        };
        let _ = timeout_at(began + CALLS, finished).await;
        let _ = timeout(SAVING, node.finish_saving()).await;
    }
}
