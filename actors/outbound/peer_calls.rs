//! The actor that makes calls on other nodes. All outgoing calls with values pass through it. Typed messages leave through `streams/`,
//! and the requests of gossip and membership go straight to the transport.
//!
//! A call on this node itself goes to its route table and uses no socket. Each peer has *slots*: a bounded number for calls
//! under way, and a bounded number for calls that wait. Past both bounds the caller gets `Busy`, so a slow peer delays no calls
//! on other peers. The clients on whose behalf the node makes the calls have shares of both, so that nobody can fill all slots with calls
//! that hang.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    time::Duration,
};

use actix::{Actor, Context, Handler};
use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind, Reply},
    identity::NodeAddr,
    swim::Input,
    value::Text,
};
use tokio::time::{Instant, timeout_at};

use crate::{
    limits::limiter::{Limiter, Permit},
    platform::transport::Transport,
    request::{ReplyFuture, Response, Source, ready},
    runtime::clock::Clock,
    wiring::{
        addresses::Addresses,
        caller::Caller,
        messages::{Inputs, SendCall},
        outboxes::{CallBounds, Key},
        peers::ClusterView,
    },
};

/// How long the unused slots of a peer are kept.
const SLOTS_IDLE_TIME: Duration = Duration::from_mins(1);

/// The actor that makes calls on other nodes.
pub(crate) struct Comm(Rc<PeerCalls>);

/// Makes calls on other nodes.
pub(crate) struct PeerCalls {
    pub(crate) transport: Rc<dyn Transport>,
    caller: Caller,
    by_peer: RefCell<BTreeMap<Key, Rc<CallSlots>>>,
    last_sweep: Cell<Instant>,
}

/// The bounds on the calls on one peer.
struct CallSlots {
    /// The places of the calls under way.
    under_way: Limiter,
    /// The calls that wait for such a place.
    waiting: Limiter,
}

impl Comm {
    pub(crate) fn new(peer_calls: Rc<PeerCalls>) -> Comm {
        Comm(peer_calls)
    }
}

impl PeerCalls {
    pub(crate) fn new(transport: Rc<dyn Transport>, caller: Caller) -> PeerCalls {
        PeerCalls { transport, caller, by_peer: RefCell::default(), last_sweep: Cell::new(Instant::now()) }
    }

    /// Returns the most calls that are under way to one peer or one of its actors, and the most that wait for one.
    pub(crate) fn fullest(&self) -> (usize, usize) {
        self.by_peer
            .borrow()
            .values()
            .fold(self.caller.wiring().traffic.outboxes.fullest(), |(under_way, waiting), slots| {
                (under_way.max(slots.under_way.held()), waiting.max(slots.waiting.held()))
            })
    }

    /// Makes a call, with the context that it has.
    pub(crate) fn send(&self, to: &NodeAddr, call: Call) -> ReplyFuture {
        if let Err(error) = call.check_names() {
            return ready(Err(error));
        }
        if to.is_same_node(&self.caller.wiring().me) {
            let wiring = self.caller.wiring().clone();
            return Box::pin(async move { wiring.dispatch(Source::Nested, call).await });
        }
        let slots = match self.slots_of(to, &Key::of_node(to, Text::default())) {
            Ok(slots) => slots,
            Err(why) => return ready(Err(why)),
        };
        let to = to.clone();
        let transport = self.transport.clone();
        let wiring = self.caller.wiring().clone();
        Box::pin(async move {
            let reply = slots.make_call(&to, call, wiring.time.clock, |to, call| transport.call(to, call)).await;
            note_answer(&wiring.cluster, &wiring.actors, &to, &reply).await;
            reply
        })
    }

    /// Returns the slots of a peer.
    fn slots_of(&self, to: &NodeAddr, key: &Key) -> Result<Rc<CallSlots>, CallError> {
        if let Some(slots) = self.by_peer.borrow().get(key) {
            return Ok(slots.clone());
        }
        // An address from the wire has been checked already, but one from this program has not.
        to.check().map_err(|why| CallError::argument("comm.send", 2, "remote", why))?;
        self.drop_unused_slots();
        let CallBounds { under_way, waiting } = self.caller.wiring().traffic.outboxes.bounds;
        let slots = Rc::new(CallSlots { under_way: Limiter::new(under_way), waiting: Limiter::new(waiting) });
        self.by_peer.borrow_mut().insert(key.clone(), slots.clone());
        Ok(slots)
    }

    /// Drops unused slots from time to time.
    fn drop_unused_slots(&self) {
        if self.last_sweep.get().elapsed() > SLOTS_IDLE_TIME {
            self.last_sweep.set(Instant::now());
            self.by_peer.borrow_mut().retain(|_, slots| Rc::strong_count(slots) > 1);
        }
    }
}

/// Tells the membership of an answer, which is a sign of life of a node that no member has heard from yet.
pub(super) async fn note_answer<T>(
    cluster: &ClusterView,
    actors: &Addresses,
    from: &NodeAddr,
    reply: &Result<T, CallError>,
) {
    if cluster.standing.has_unheard() && reply.as_ref().err().is_none_or(CallError::is_sign_of_life) {
        // A node with membership off returns an error, which is ignored.
        let _ = Box::pin(actors.ask_membership(Inputs::of([Input::Answered(from.key())]))).await;
    }
}

impl CallSlots {
    /// Waits for a place within the call's deadline, and makes the call in the time that is left.
    async fn make_call<F>(
        &self,
        to: &NodeAddr,
        mut call: Call,
        clock: Clock,
        send: impl FnOnce(&NodeAddr, Call) -> F,
    ) -> Reply
    where
        F: Future<Output = Reply>,
    {
        let client = call.context.client();
        let _taken = match self.under_way.try_turn(client) {
            Some(taken) => taken,
            None => {
                let deadline = clock.after(call.context.time_left);
                let taken = self.wait(to, client, deadline).await?;
                call.context.time_left = clock.until(deadline);
                taken
            }
        };
        send(to, call).await
    }

    async fn wait(&self, to: &NodeAddr, client: Client, deadline: Instant) -> Result<Permit, CallError> {
        let busy = |why: String| CallError::new(ErrorKind::Busy, why);
        let full = |why| busy(format!("too many calls to {to} are waiting: {why}"));
        let _waits = self.waiting.take(client, 1).map_err(full)?;
        match timeout_at(deadline, self.under_way.turn(client)).await {
            Ok(permit) if Instant::now() < deadline => Ok(permit),
            _ => Err(busy(format!("no call to {to} finished within the deadline to make room for this one"))),
        }
    }
}

impl Actor for Comm {
    type Context = Context<Comm>;
}

impl Handler<SendCall> for Comm {
    type Result = Response;

    fn handle(&mut self, message: SendCall, _: &mut Context<Comm>) -> Response {
        Response::Later(self.0.send(&message.to, message.call))
    }
}
