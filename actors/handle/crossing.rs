//! Calls from a thread of an application on a node that runs on another thread.
//!
//! ```text
//! a thread that answers requests                      the thread of the node
//! Crossing::dispatch   the call waits
//!                      all that is ready has run  ->  Cross: performs the calls that have come together
//!                      the callers continue       <-  the answers that were there at once
//! ```
//!
//! It costs more to wake a thread than to perform a usual call. Calls that a thread makes at the same moment therefore cross together, and
//! so do their answers. An answer that takes longer crosses alone.

use std::{
    cell::{Cell, RefCell},
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::Arc,
};

use chinwag_protocol::{
    call::{Call, Reply},
    packed::Packed,
    peer,
    rumor::Handover,
};
use tokio::sync::oneshot;

use crate::{
    handle::NodeHandle,
    request::{FromPeer, Request, Response, Source},
    runtime::{errors::crashed, thread_bound::ThreadBound},
    wiring::{
        messages::{Cross, Crossed, DispatchPacked},
        node_wiring::NodeWiring,
    },
};

/// Makes the calls of one thread on a node. Clones share what waits.
#[derive(Clone)]
pub struct Crossing(Rc<CallsToCross>);

struct CallsToCross {
    wiring: Arc<NodeWiring>,
    calls: RefCell<Vec<Crossed>>,
    has_task: Cell<bool>,
}

impl fmt::Debug for Crossing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Crossing").field("calls", &self.0.calls.borrow().len()).finish_non_exhaustive()
    }
}

impl Crossing {
    /// Begins with no calls. The threads of a program each have a value of their own.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Call, Gid};
    /// use chinwag_actors::crossing::Crossing;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let crossing = Crossing::new(&node);
    /// let call = Call::new(Gid::local(), "status", "get", vec!["port".into()]);
    /// assert_eq!(crossing.dispatch(call).reply().await?.into_value(), 8080.into());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn new(node: &NodeHandle) -> Crossing {
        let wiring = node.caller().wiring().clone();
        Crossing(Rc::new(CallsToCross { wiring, calls: RefCell::default(), has_task: Cell::new(false) }))
    }

    /// Answers a call from outside, as [`NodeHandle::dispatch`] does. On the thread of the node, the answer of a service written in Rust is
    /// there at once in most cases.
    pub fn dispatch(&self, call: Call) -> Response {
        let waiting = &self.0;
        let request = Request::new(call, waiting.wiring.time.clock);
        if let Some(pipeline) = waiting.wiring.shortcuts.pipeline.get().and_then(ThreadBound::get) {
            return pipeline.run(Source::Server, request);
        }
        let (answer, answered) = oneshot::channel();
        waiting.calls.borrow_mut().push(Crossed { request, answer });
        if !waiting.has_task.replace(true) {
            let waiting = waiting.clone();
            // tasks run in the order in which they are woken
            crate::runtime::task::spawn(async move { waiting.cross().await });
        }
        // a node that ends may have begun the call
        Response::Later(Box::pin(async move { answered.await.unwrap_or_else(|_| Err(crashed(&"routes"))) }))
    }
}

impl Crossing {
    /// Answers a packed request of gossip or membership that has come on a link. `call` has its context.
    pub fn answer_on_link(&self, call: Call, (request, arc): (peer::Request, Option<Handover>)) -> Response<Packed> {
        if let Err(why) = call.check_rights() {
            return Response::Now(Err(why));
        }
        let wiring = self.0.wiring.clone();
        let gid = request.gid();
        let request = FromPeer { request, arc, origin: Request::new(call, wiring.time.clock).origin() };
        let here = wiring.shortcuts.gossip_here.lock().as_ref().and_then(ThreadBound::get);
        let answer = match here {
            // a panic ends this request, and not the link
            Some(gossip) if request.request.method().is_gossip() => {
                catch_unwind(AssertUnwindSafe(|| gossip.answer(request)))
                    .unwrap_or_else(|_| Response::Now(Err(crashed(&"gossip"))))
            }
            _ => Response::delivered(wiring.actors.answer(request)),
        };
        answer.map(move |answer| answer?.pack(&gid, &wiring.me))
    }

    /// Answers a call from outside whose only argument is a typed message. Such calls reach their actors in the order in which they are made.
    pub fn dispatch_packed(&self, call: Call, message: Packed) -> Response<Packed> {
        let wiring = &self.0.wiring;
        let request = Request::new(call, wiring.time.clock);
        match wiring.shortcuts.pipeline.get().and_then(ThreadBound::get) {
            Some(pipeline) => pipeline.run_packed(Source::Server, request, message),
            None => Response::delivered(wiring.actors.routes.deliver(DispatchPacked(Source::Server, request, message))),
        }
    }
}

impl CallsToCross {
    async fn cross(&self) {
        self.has_task.set(false);
        let calls = self.calls.take();
        // an error means that the node has ended, which the callers learn from the end of their channels
        for (answer, reply) in self.wiring.actors.routes.deliver(Cross(calls)).await.unwrap_or_default() {
            // an error means that the caller no longer waits
            let _: Result<(), Reply> = answer.send(reply);
        }
    }
}
