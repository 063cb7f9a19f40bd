//! Lets a call wait for the one-way messages that its sender has sent before it. [`stream`](chinwag_protocol::stream) describes the exchange.

use std::{
    cell::{Cell, RefCell, RefMut},
    rc::{Rc, Weak},
};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Position},
    stream::{CallTurn, OutOfTurn, Place, Receiver},
};
use tokio::{sync::oneshot, time::timeout_at};

use crate::{
    request::{Request, Response},
    runtime::clock::Clock,
};

/// Begins a call that has waited. The future of its answer owns this, so the call is gone when its caller no longer waits.
type Beginning = Cell<Option<Box<dyn FnOnce()>>>;

/// The streams that a node receives.
#[derive(Default)]
pub(crate) struct IncomingStreams(RefCell<Receiver<Weak<Beginning>>>);

impl IncomingStreams {
    pub(crate) fn borrow(&self) -> RefMut<'_, Receiver<Weak<Beginning>>> {
        self.0.borrow_mut()
    }

    /// Calls `begin` once the letters before a position that are for the same actor are passed, and before any later one is.
    pub(super) fn in_turn<T: 'static>(
        &self,
        position: Position,
        clock: Clock,
        request: Request,
        begin: impl FnOnce(Request) -> Response<T> + 'static,
    ) -> Response<T> {
        let actor = request.call.service.clone();
        let turn = self.borrow().turn_of_call(position, &actor);
        match turn {
            Ok(CallTurn::Now) => return begin(request),
            Ok(CallTurn::AfterLetters) => {}
            Err(why) => return Response::Now(Err(CallError::new(ErrorKind::Stale, why.to_string()))),
        }
        // the caller learns in time that the call was not run
        let due = clock.after(request.origin().time_for_a_call());
        let (begun, beginning) = oneshot::channel();
        let held: Rc<Beginning> = Rc::new(Cell::new(Some(Box::new(move || drop(begun.send(begin(request).polled()))))));
        self.borrow().hold(position.stream, &actor, Rc::downgrade(&held), |held| held.strong_count() > 0);
        Response::Later(Box::pin(async move {
            let response = timeout_at(due, beginning).await;
            drop(held);
            match response {
                Ok(Ok(response)) => response.reply().await,
                Ok(Err(_)) => Err(CallError::new(ErrorKind::Stale, OutOfTurn::Gap.to_string())),
                Err(_) => {
                    let why = "earlier messages left no room for this one within its deadline";
                    Err(CallError::new(ErrorKind::Busy, why))
                }
            }
        }))
    }

    /// Notes that a part is passed, and begins the calls behind it.
    pub(crate) fn pass(&self, stream: u32, actor: &str, place: Place) {
        let calls = self.borrow().pass(stream, actor, place);
        for begin in calls.iter().filter_map(|call| call.upgrade()?.take()) {
            begin();
        }
    }

    /// Gives the letters that wait for an actor back to their sender, and the calls behind them.
    pub(crate) fn close(&self, stream: u32, actor: &str) {
        let calls = self.borrow().close(stream, actor);
        for call in calls.iter().filter_map(Weak::upgrade) {
            call.take();
        }
    }
}
