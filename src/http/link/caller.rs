//! Runs the calls that arrive over a link, and counts their memory.

use std::{
    cell::{Cell, RefCell},
    net::SocketAddr,
    rc::Rc,
    sync::{Arc, atomic::Ordering},
    task::Context,
};

use actix_web::web::Bytes;
use chinwag_actors::{crossing::Crossing, handle::NodeHandle, request::Response};
use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind, Rights},
    group::Member,
    identity::NodeAddr,
    link::Parcel,
    packed::Packed,
    peer,
    value::{Value, memory_bytes},
    wire::{self, DecodeError, Form},
};

use crate::http::{
    decoding::{bytes_while_waiting, decode_short},
    identity::{Identity, check_node, check_sender},
    kept::{Keeper, keeper},
    request::Head,
    response::{LARGE, encode, perform},
    slow::Charge,
    state::ServerState,
};

/// The longest packed message whose memory is not counted. It takes less than its call does, and admission bounds the calls.
const MAX_UNCOUNTED_BYTES: usize = 512;

/// The other end of a link, and the node that it calls.
pub(super) struct Caller {
    node: NodeHandle,
    crossing: Crossing,
    pub state: Arc<ServerState>,
    peer: Option<SocketAddr>,
    client: Client,
    identity: Option<Identity>,
    pub keeper: Option<Rc<Keeper>>,
    pub memory: Rc<Memory>,
    /// The node that the last request of gossip has stated as its sender.
    sender: RefCell<Option<Member>>,
}

impl Caller {
    pub(super) fn new(request: Head<'_>, node: &NodeHandle, crossing: &Crossing, state: &Arc<ServerState>) -> Caller {
        Caller {
            node: node.clone(),
            crossing: crossing.clone(),
            state: state.clone(),
            peer: request.peer_addr(),
            client: request.client(),
            identity: request.identity().cloned(),
            keeper: request.connection().map(|connection| connection.keeper().clone()),
            sender: RefCell::default(),
            memory: Rc::new(Memory { bytes: Cell::new(0), charge: state.slow.charge(request.client()) }),
        }
    }

    /// Begins a call that has arrived in a batch with these rights.
    pub(super) fn perform(self: &Rc<Caller>, parcel: Parcel, rights: Rights) -> Result<Response<Packed>, CallError> {
        parcel.check_length(&self.state.limits)?;
        let Parcel { mut call, body, is_packed } = parcel;
        self.admit(&mut call, rights)?;
        if !is_packed {
            return self.perform_values(call, body);
        }
        if body.len() <= MAX_UNCOUNTED_BYTES {
            return self.perform_packed(call, body.into());
        }
        let held = self.hold(body.len())?;
        Ok(self.perform_packed(call, body.into())?.map(move |answer| {
            drop(held);
            answer
        }))
    }

    /// Checks a call and completes its context, as `server.rs` does for one that is a request.
    fn admit(&self, call: &mut Call, rights: Rights) -> Result<(), CallError> {
        if self.state.closed.load(Ordering::Acquire) {
            return Err(CallError::stopping("the node is stopping"));
        }
        self.node.check_admits(call)?;
        call.context.rights = call.context.rights.and(rights);
        call.context.peer = self.peer;
        call.context.identity = self.identity.as_ref().map(|identity| identity.client());
        self.state.name_request(&mut call.context);
        Ok(())
    }

    fn hold(&self, bytes: usize) -> Result<Held, CallError> {
        self.memory.hold(bytes).ok_or_else(no_room)
    }

    fn perform_packed(self: &Rc<Caller>, call: Call, message: Packed) -> Result<Response<Packed>, CallError> {
        if !call.is_protocol() {
            return Ok(self.crossing.dispatch_packed(call, message));
        }
        let request = peer::Request::unpack(&call.method, &message, &mut self.sender.borrow_mut())?;
        if let Some((identity, from)) = self.identity.as_ref().zip(request.0.from.as_ref()) {
            check_node(identity, &from.node).map_err(|why| CallError::new(ErrorKind::BadCall, why))?;
        }
        let watcher = match &request.0.from {
            Some(from) if request.0.keeps_connection() => Some(from.node.clone()),
            _ => None,
        };
        Ok(self.keep_for(watcher, self.crossing.answer_on_link(call, request)))
    }

    /// Notes that a peer watches this node over the link, once its request has been accepted.
    fn keep_for<T: 'static>(self: &Rc<Caller>, watcher: Option<NodeAddr>, response: Response<T>) -> Response<T> {
        let Some(watcher) = watcher else { return response };
        let caller = self.clone();
        response.map(move |reply| {
            if let Some(keeper) = caller.keeper.as_ref()
                && reply.is_ok()
            {
                keeper.keep_for(&caller.node, watcher);
            }
            reply
        })
    }

    /// Runs a call whose arguments are values. Long ones are decoded on another thread.
    fn perform_values(self: &Rc<Caller>, call: Call, body: Bytes) -> Result<Response<Packed>, CallError> {
        let decode = |body: &[u8], limits: &_| wire::decode_arguments(body, limits).map(|arguments| arguments.values);
        let limits = call.limits_between_nodes(&self.state.limits);
        if let Some(arguments) = decode_short(&body, &limits, decode) {
            return self.perform_decoded(call, arguments);
        }
        let caller = self.clone();
        let charge = self.state.slow.charge(self.client);
        charge.settle(bytes_while_waiting(body.len(), &limits)).map_err(|_| no_room())?;
        Ok(Response::Later(Box::pin(async move {
            let arguments = charge.decode(move |_held| decode(&body, &limits)).await.ok_or_else(no_room)?;
            caller.perform_decoded(call, arguments)?.reply().await
        })))
    }

    fn perform_decoded(
        self: &Rc<Caller>,
        mut call: Call,
        arguments: Result<Vec<Value>, DecodeError>,
    ) -> Result<Response<Packed>, CallError> {
        call.arguments = arguments.map_err(|why| CallError::new(ErrorKind::BadCall, why.to_string()))?;
        let held = self.hold(memory_bytes(&call.arguments))?;
        if let Some(identity) = &self.identity {
            check_sender(identity, &call).map_err(|why| CallError::new(ErrorKind::BadCall, why))?;
        }
        let limits = call.limits_between_nodes(&self.state.limits);
        let watcher = keeper(&call);
        Ok(self.keep_for(watcher, perform(&self.crossing, call)).map(move |reply| {
            drop(held);
            Ok(Bytes::from(encode(reply, Form::Typed, &limits)).into())
        }))
    }
}

fn no_room() -> CallError {
    CallError::new(ErrorKind::Busy, "this node has no room for the arguments of another call at present")
}

/// The memory of the arguments and answers of a link. A request over HTTP may hold [`LARGE`] bytes before they are charged to its
/// client, and so may a link.
pub(super) struct Memory {
    bytes: Cell<usize>,
    charge: Charge,
}

/// Bytes that a link holds.
pub(super) struct Held(Rc<Memory>, pub usize);

impl Memory {
    fn set(&self, bytes: usize) -> bool {
        let before = self.bytes.replace(bytes);
        (before <= LARGE && bytes <= LARGE) || self.charge.set(if bytes > LARGE { bytes } else { 0 }).is_ok()
    }

    /// Returns whether the link may go on, if its last bytes were granted. It has to give way when others need its memory.
    pub(super) fn has_room(&self, was_granted: bool, task: &mut Context<'_>) -> bool {
        was_granted && (self.bytes.get() <= LARGE || self.charge.poll_gone(task).is_pending())
    }

    /// Holds more bytes, if there is room.
    pub(super) fn hold(self: &Rc<Memory>, bytes: usize) -> Option<Held> {
        let has_room = self.set(self.bytes.get() + bytes);
        let held = Held(self.clone(), bytes);
        has_room.then_some(held)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.0.set(self.0.bytes.get().saturating_sub(self.1));
    }
}
