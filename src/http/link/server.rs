//! The socket of a link on the node that is called.

use std::{
    cell::Cell,
    convert::Infallible,
    net::SocketAddr,
    rc::Rc,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, ready},
    time::Instant,
};

use actix_http::{
    body::BodyStream,
    ws::{self, CloseCode, CloseReason, Codec, Message},
};
use actix_web::{
    HttpResponse,
    dev::Payload,
    http::{
        StatusCode,
        header::{HOST, HeaderValue, SEC_WEBSOCKET_PROTOCOL},
    },
    web::{Bytes, BytesMut},
};
use chinwag_actors::{
    crossing::Crossing,
    handle::NodeHandle,
    link::{Host, Serving},
    request::Response,
};
use chinwag_protocol::{
    auth::Messages,
    call::{Call, CallError, Client, ErrorKind, Rights},
    link::Parcel,
    packed::Packed,
    peer,
    value::{Value, memory_bytes},
    wire::{self, DecodeError, Form},
};
use futures_util::StreamExt as _;
use tokio_util::codec::{Decoder as _, Encoder as _};

use super::{
    CALLS, NONCE, PROTOCOL,
    idle::Idle,
    messages::{Fragments, LONGEST, Read},
};
use crate::http::{
    THIS_VERSION, VERSION,
    accepted::Asking,
    decoding::{bytes_while_waiting, decode_short},
    identity::{Identity, check_node, check_sender},
    kept::{Keeper, keeper},
    request::Head,
    response::{LARGE, encode, perform, refuse},
    slow::Charge,
    state::{KEEP_ALIVE, ServerState},
};

/// Upgrades a request to a link. `asking` is held until the link ends.
pub(in crate::http) fn open(
    request: Head<'_>,
    body: Payload,
    node: &NodeHandle,
    crossing: &Crossing,
    state: &Arc<ServerState>,
    asking: Option<Asking>,
) -> HttpResponse {
    let bad = |why: String| refuse(StatusCode::BAD_REQUEST, CallError::new(ErrorKind::BadCall, why), Form::Plain);
    let mut response = match ws::handshake(request.inner()) {
        Ok(response) => response,
        Err(why) => return bad(format!("{CALLS} is a link between nodes, and the request does not open it: {why}")),
    };
    let stated = request.headers().get(SEC_WEBSOCKET_PROTOCOL).and_then(|protocols| protocols.to_str().ok());
    if !stated.is_some_and(|protocols| protocols.split(',').any(|protocol| protocol.trim() == PROTOCOL)) {
        return bad(format!("this node speaks {PROTOCOL} on {CALLS}, not {}", stated.unwrap_or("anything else")));
    }
    let nonce: [u8; 16] = rand::random();
    let host = request.headers().get(HOST).map_or(&b""[..], HeaderValue::as_bytes);
    asking.iter().for_each(Asking::upgrade);
    let caller = Caller {
        node: node.clone(),
        crossing: crossing.clone(),
        state: state.clone(),
        peer: request.peer_addr(),
        client: request.client(),
        identity: request.identity().cloned(),
        keeper: request.connection().map(|connection| connection.keeper().clone()),
        memory: Rc::new(Memory { bytes: Cell::new(0), charge: state.slow.charge(request.client()) }),
    };
    let socket = WebSocket {
        caller: Rc::new(caller),
        body,
        arrived: BytesMut::new(),
        codec: Codec::new().max_size(LONGEST),
        fragments: Fragments::default(),
        messages: Messages::new(host, nonce),
        opened: Instant::now(),
        rights: Ok(Rights::READ),
        batches: 0,
        ping: None,
        close: Some(CloseCode::Protocol.into()),
    };
    let serving = Serving::new(state.limits.bytes, state.longest);
    let mut link = Link {
        serving,
        socket,
        out: BytesMut::new(),
        idle: Idle::new(KEEP_ALIVE),
        held: None,
        asking,
        is_busy: false,
        is_over: false,
    };
    response
        .insert_header((NONCE.clone(), format!("{:032x}", u128::from_be_bytes(nonce))))
        .insert_header((SEC_WEBSOCKET_PROTOCOL, PROTOCOL))
        .insert_header((VERSION.clone(), THIS_VERSION.clone()));
    let frames = futures_util::stream::poll_fn(move |task| link.poll(task).map(|bytes| bytes.map(Ok::<_, Infallible>)));
    match response.message_body(BodyStream::new(frames)) {
        Ok(response) => HttpResponse::from(response).map_into_boxed_body(),
        Err(why) => bad(why.to_string()),
    }
}

/// A link, as the body of the response that opened it.
struct Link {
    serving: Serving,
    socket: WebSocket,
    out: BytesMut,
    idle: Idle,
    /// The memory of unfinished messages and of answers that wait.
    held: Option<Held>,
    asking: Option<Asking>,
    /// Whether the link counts among the requests that are being answered.
    is_busy: bool,
    is_over: bool,
}

impl Link {
    /// Returns the next frames to send, or `None` when the link has ended.
    fn poll(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        let polled = self.serving.poll(&mut self.socket, task);
        self.set_busy(self.serving.under_way() > 0 || polled.is_ready());
        let memory = &self.socket.caller.memory;
        if self.held.as_ref().map_or(0, |held| held.1) != self.serving.held() {
            self.held = None;
            self.held = memory.hold(self.serving.held());
        }
        let has_room = (self.held.is_some() || self.serving.held() == 0) && memory.charge.poll_gone(task).is_pending();
        let message = match polled {
            _ if !has_room => Some(Message::Close(Some(CloseCode::Again.into()))),
            Poll::Ready(Some(batch)) => Some(Message::Binary(batch)),
            Poll::Ready(None) => Some(Message::Close(self.socket.close.take())),
            Poll::Pending => {
                let is_idle = self.idle.is_over(task, self.socket.batches, self.is_busy);
                is_idle.then(|| Message::Close(Some(CloseCode::Normal.into())))
            }
        };
        for message in self.socket.ping.take().map(Message::Pong).into_iter().chain(message) {
            self.is_over |= matches!(message, Message::Close(_));
            self.is_over |= self.socket.codec.encode(message, &mut self.out).is_err();
        }
        if self.out.is_empty() && !self.is_over { Poll::Pending } else { Poll::Ready(Some(self.out.split().freeze())) }
    }

    /// Tells the connection and a server that stops whether the link has calls under way.
    fn set_busy(&mut self, is_busy: bool) {
        if std::mem::replace(&mut self.is_busy, is_busy) != is_busy {
            self.asking.iter().for_each(|asking| asking.set_busy(is_busy));
            let under_way = &self.socket.caller.state.under_way;
            if is_busy {
                under_way.fetch_add(1, Ordering::AcqRel)
            } else {
                under_way.fetch_sub(1, Ordering::AcqRel)
            };
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.set_busy(false);
    }
}

/// Reads batches, and finds out who has sent each.
struct WebSocket {
    caller: Rc<Caller>,
    body: Payload,
    /// What has arrived of the next frame.
    arrived: BytesMut,
    codec: Codec,
    fragments: Fragments,
    messages: Messages,
    opened: Instant,
    /// What the signature of the last batch allows.
    rights: Result<Rights, CallError>,
    batches: u32,
    /// The bytes of the last ping that has no pong yet.
    ping: Option<Bytes>,
    /// The reason with which the link closes.
    close: Option<CloseReason>,
}

impl Host for WebSocket {
    fn poll_batch(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        // Anybody can repeat a recorded request that opens a link. The link ends once the first batch has been refused.
        if self.rights.is_err() {
            self.close = Some(CloseCode::Policy.into());
            return Poll::Ready(None);
        }
        loop {
            let Ok(frame) = self.codec.decode(&mut self.arrived) else { return Poll::Ready(None) };
            match frame.map(|frame| self.fragments.read(frame)) {
                Some(Read::Message(message)) => return Poll::Ready(self.verify(&message)),
                Some(Read::Ping(bytes)) => self.ping = Some(bytes),
                Some(Read::Nothing) => {}
                Some(Read::Close(reason)) => {
                    self.caller.keeper.iter().for_each(|keeper| keeper.forget());
                    self.close = reason;
                    return Poll::Ready(None);
                }
                Some(Read::Wrong(code)) => {
                    self.close = Some(code.into());
                    return Poll::Ready(None);
                }
                None => match ready!(self.body.poll_next_unpin(task)) {
                    Some(Ok(bytes)) => self.arrived.extend_from_slice(&bytes),
                    _ => return Poll::Ready(None),
                },
            }
        }
    }

    fn perform(&mut self, Parcel { mut call, body, is_packed }: Parcel) -> Response<Bytes> {
        let caller = &self.caller;
        let performed = self.rights.clone().and_then(|rights| {
            caller.admit(&mut call, rights)?;
            if !is_packed {
                return caller.perform_values(call, body);
            }
            let held = caller.hold(body.len())?;
            Ok(caller.perform_packed(call, body.into())?.map(move |answer| {
                drop(held);
                answer.map(Bytes::from)
            }))
        });
        performed.unwrap_or_else(|why| Response::Now(Err(why)))
    }
}

impl WebSocket {
    /// Checks the signature of a message, and returns its batch.
    fn verify(&mut self, message: &Bytes) -> Option<Bytes> {
        let Caller { state, peer, identity, .. } = &*self.caller;
        let (signer, batch) = self.messages.read(message, self.opened.elapsed(), |id| state.gate.find_key(id))?;
        self.rights = state.gate.check_message(signer, *peer, identity.as_ref());
        self.batches = self.batches.wrapping_add(1);
        Some(message.slice_ref(batch))
    }
}

/// The other end of a link, and the node that it calls.
struct Caller {
    node: NodeHandle,
    crossing: Crossing,
    state: Arc<ServerState>,
    peer: Option<SocketAddr>,
    client: Client,
    identity: Option<Identity>,
    keeper: Option<Rc<Keeper>>,
    memory: Rc<Memory>,
}

impl Caller {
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

    fn perform_packed(&self, call: Call, message: Packed) -> Result<Response<Packed>, CallError> {
        if !call.is_protocol() {
            return Ok(self.crossing.dispatch_packed(call, message));
        }
        let request = peer::Request::unpack(&call.method, &message)?;
        if let Some((identity, from)) = self.identity.as_ref().zip(request.from.as_ref()) {
            check_node(identity, &from.node).map_err(|why| CallError::new(ErrorKind::BadCall, why))?;
        }
        Ok(self.crossing.answer_packed(call, request))
    }

    /// Performs a call whose arguments are values. Long ones are decoded on another thread.
    fn perform_values(self: &Rc<Caller>, call: Call, body: Bytes) -> Result<Response<Bytes>, CallError> {
        let decode = |body: &[u8], limits: &_| wire::decode_arguments(body, limits).map(|arguments| arguments.values);
        if let Some(arguments) = decode_short(&body, &self.state.limits, decode) {
            return self.perform_decoded(call, arguments);
        }
        let (caller, charge, limits) = (self.clone(), self.state.slow.charge(self.client), self.state.limits.clone());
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
    ) -> Result<Response<Bytes>, CallError> {
        call.arguments = arguments.map_err(|why| CallError::new(ErrorKind::BadCall, why.to_string()))?;
        let held = self.hold(memory_bytes(&call.arguments))?;
        if let Some(identity) = &self.identity {
            check_sender(identity, &call).map_err(|why| CallError::new(ErrorKind::BadCall, why))?;
        }
        let (caller, watcher) = (self.clone(), keeper(&call));
        Ok(perform(&self.crossing, call).map(move |reply| {
            drop(held);
            if let Some((peer, keeper)) = watcher.filter(|_| reply.is_ok()).zip(caller.keeper.as_ref()) {
                keeper.keep_for(&caller.node, peer);
            }
            Ok(encode(reply, Form::Typed, &caller.state.limits).into())
        }))
    }
}

fn no_room() -> CallError {
    CallError::new(ErrorKind::Busy, "this node has no room for the arguments of another call at present")
}

/// The memory of the arguments and answers of a link. A request over HTTP may hold [`LARGE`] bytes before they are charged to its
/// client, and so may a link.
struct Memory {
    bytes: Cell<usize>,
    charge: Charge,
}

/// Bytes that a link holds.
struct Held(Rc<Memory>, usize);

impl Memory {
    fn set(&self, bytes: usize) -> bool {
        let before = self.bytes.replace(bytes);
        (before <= LARGE && bytes <= LARGE) || self.charge.set(if bytes > LARGE { bytes } else { 0 }).is_ok()
    }

    /// Holds more bytes, if there is room.
    fn hold(self: &Rc<Memory>, bytes: usize) -> Option<Held> {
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
