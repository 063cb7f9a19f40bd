//! Sends a call that has left its queue, and tells that queue how it has ended.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Position},
    link::Lane,
    packed::Packed,
    stream::CallEnd,
};
use tokio::time::Instant;

use super::way::Way;
use crate::{
    platform::transport::{CallTracker, Replier, Typed},
    runtime::work::WorkToken,
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{Instance, Peer, QueueRef, QueuedCall, StreamList, Target, is_gone},
    },
};

/// Where a call goes.
#[derive(Clone)]
pub(super) enum Callee {
    Target(Arc<Target>),
    /// The actor of its outbox, on the node of a stream.
    OfStream(Arc<StreamList>),
    Instance(Arc<Instance>),
}

impl Callee {
    fn peer(&self) -> Peer<'_> {
        match self {
            Callee::Target(target) => target.peer(),
            Callee::OfStream(list) => list.peer(),
            Callee::Instance(instance) => Peer { node: &instance.node, key: &instance.key },
        }
    }
}

/// A call that has left its queue.
pub(super) struct LeavingCall {
    pub queue: QueueRef,
    pub number: u64,
    pub to: Callee,
    /// Set if it follows letters that are not passed yet.
    pub position: Option<Position>,
}

impl LeavingCall {
    /// Sends the call. `deadline` is `None` if its time begins now.
    pub(super) fn send(
        self,
        wiring: &Arc<NodeWiring>,
        way: &Way,
        (mut call, message): (Call, Packed),
        deadline: Option<Instant>,
        mut replier: Replier,
    ) {
        let LeavingCall { queue, number, to, position } = self;
        let clock = wiring.time.clock;
        if let Some(deadline) = deadline {
            call.context.time_left = clock.until(deadline);
        }
        let can_come_back = position.is_some() || matches!(to, Callee::Instance(_));
        let copy = if can_come_back {
            let deadline = deadline.unwrap_or_else(|| clock.after(call.context.time_left));
            Some(Box::new(CallCopy { call: call.clone(), message: message.clone(), deadline }))
        } else {
            None
        };
        call.context.after = position.map(Box::new);
        let (lane, on_host) = match &to {
            Callee::Target(target) => (target.lane, None),
            Callee::OfStream(_) => (Lane::of(&queue.outbox.actor), None),
            Callee::Instance(instance) => {
                call.service = instance.key.actor.clone();
                (instance.lane, Some(instance.calls_on_host.count()))
            }
        };
        let callee = to.clone();
        let tracked = TrackedCall { wiring: wiring.clone(), queue, number: Some(number), to, copy, _on_host: on_host };
        replier.tracker = Some(Box::new(tracked));
        way.send(wiring, callee.peer().node, Typed { call, message, lane }, replier);
    }
}

/// What a call that can be refused needs to go back into its queue.
struct CallCopy {
    call: Call,
    message: Packed,
    deadline: Instant,
}

/// What a queue keeps of a call until that has its answer.
struct TrackedCall {
    wiring: Arc<NodeWiring>,
    queue: QueueRef,
    /// `None` once the queue knows of its end.
    number: Option<u64>,
    to: Callee,
    copy: Option<Box<CallCopy>>,
    _on_host: Option<WorkToken>,
}

/// What an end says of the way to the actor.
enum Evidence {
    Nothing,
    /// No answer has come, so the call may still be leaving.
    Silence,
    /// The instance is gone, as this refusal says.
    InstanceIsGone(Box<CallError>),
}

impl TrackedCall {
    fn note_end(&mut self, mut end: CallEnd<Box<QueuedCall>>, evidence: Evidence) {
        let Some(number) = self.number.take() else { return };
        let TrackedCall { wiring, queue: QueueRef { outbox, index }, to, .. } = &*self;
        let bounds = wiring.traffic.outboxes.bounds;
        let mut state = outbox.lock();
        if let (Evidence::InstanceIsGone(_), Callee::Instance(instance)) = (&evidence, to) {
            state.leave(instance);
        }
        let Some(queue) = state.queues.get_mut(*index) else { return };
        if let CallEnd::Returned(call) = &mut end {
            queue.readmit_call(call, bounds);
        }
        queue.has_abandoned_call |= matches!(evidence, Evidence::Silence);
        queue.frames.end_call(number, end);
        let followup = match evidence {
            Evidence::InstanceIsGone(refusal) => {
                if let Some(routing) = &mut state.routing {
                    routing.refusal = Some(refusal);
                }
                state.advance_all(&wiring.time, bounds)
            }
            Evidence::Nothing | Evidence::Silence => state.advance(*index, &wiring.time, bounds),
        };
        drop(state);
        wiring.follow_up(outbox, Some(to.peer()), followup);
    }
}

impl CallTracker for TrackedCall {
    fn end(mut self: Box<TrackedCall>, replier: Replier, answer: Result<Bytes, CallError>) {
        let mut why = match answer {
            Ok(answer) => {
                self.note_end(CallEnd::Run, Evidence::Nothing);
                drop(self);
                return replier.reply(Ok(answer));
            }
            Err(why) => why,
        };
        let is_moving = matches!(self.to, Callee::Instance(_)) && is_gone(&why);
        if let Some(copy) = self.copy.take_if(|_| is_moving || why.is_refused_as(&ErrorKind::Stale)) {
            let CallCopy { call, message, deadline } = *copy;
            let call = Box::new(QueuedCall { call, message, deadline, replier, waiting: None });
            let evidence = if is_moving { Evidence::InstanceIsGone(Box::new(why)) } else { Evidence::Nothing };
            return self.note_end(CallEnd::Returned(call), evidence);
        }
        match why.performed() {
            Performed::No => self.note_end(CallEnd::Refused, Evidence::Nothing),
            Performed::Yes => self.note_end(CallEnd::Run, Evidence::Nothing),
            Performed::Unknown => self.note_end(CallEnd::Run, Evidence::Silence),
        }
        if let Callee::Instance(instance) = &self.to
            && let Some(locator) = self.queue.outbox.locator()
        {
            why = locator.explain(instance, why);
        }
        drop(self);
        replier.reply(Err(why));
    }
}

impl Drop for TrackedCall {
    fn drop(&mut self) {
        self.note_end(CallEnd::Run, Evidence::Silence);
    }
}

impl fmt::Debug for TrackedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TrackedCall({})", self.queue.outbox.actor)
    }
}
