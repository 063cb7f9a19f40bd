//! The end of a call stream on the node that is called.

use std::{
    cell::Cell,
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    net::SocketAddr,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use actix_http::{
    body::BodyStream,
    ws::{self, Codec, Frame, Message},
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
use chinwag_actors::{crossing::Crossing, handle::NodeHandle, request::Response};
use chinwag_protocol::{
    auth::Messages,
    call::{Call, CallError, ErrorKind, Reply},
    stream::{self, FromCaller, Malformed, PART, Part},
    value::memory_bytes,
    wire::{self, Form, Limits},
};
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::codec::{Decoder as _, Encoder as _};

use super::{CALLS, MOST_UNDER_WAY, NONCE, PROTOCOL, PROTOCOL_VALUE, idle::Idle};
use crate::http::{
    THIS_VERSION, VERSION,
    accepted::Asking,
    decoding::limits_of_short,
    identity::{Identity, check_sender},
    request::Head,
    response::{LARGE, encode, perform, refuse},
    slow::Charge,
    state::{KEEP_ALIVE, ServerState},
};

/// The most bytes of answers that wait to be sent. Nothing more is read until the client has read some of them. This is a guess.
const MOST_UNSENT: usize = 2 * PART;

/// How long a stream performs calls before it is the turn of the thread's other work. This is a guess: hundreds of usual calls.
const TURN: Duration = Duration::from_millis(1);

/// Upgrades a request to a call stream. `asking` is held until the stream ends.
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
        Err(why) => return bad(format!("{CALLS} is a stream of calls, and the request does not open it: {why}")),
    };
    let stated = request.headers().get(SEC_WEBSOCKET_PROTOCOL).and_then(|protocols| protocols.to_str().ok());
    if !stated.is_some_and(|protocols| protocols.split(',').any(|protocol| protocol.trim() == PROTOCOL)) {
        return bad(format!("this node speaks {PROTOCOL} on {CALLS}, not {}", stated.unwrap_or("anything else")));
    }
    let nonce: [u8; 16] = rand::random();
    let host = request.headers().get(HOST).map_or(&b""[..], HeaderValue::as_bytes);
    let peer = request.peer_addr();
    let mut calls = Calls {
        messages: Messages::new(host, nonce),
        opened: Instant::now(),
        codec: Codec::new().max_size(LARGE + PART),
        arrived: BytesMut::new(),
        running: JoinSet::new(),
        has_started: false,
        handles: BTreeMap::new(),
        answers: VecDeque::new(),
        unsent: 0,
        turn: None,
        out: BytesMut::new(),
        memory: Rc::new(Memory {
            bytes: Cell::new(0),
            is_refused: Cell::new(false),
            charge: state.slow.charge(request.client()),
        }),
        count: 0,
        is_outsider: None,
        idle: Idle::new(KEEP_ALIVE),
        identity: request.identity().cloned(),
        node: node.clone(),
        crossing: crossing.clone(),
        state: state.clone(),
        peer,
        asking,
        body,
    };
    response
        .insert_header((NONCE.clone(), format!("{:032x}", u128::from_be_bytes(nonce))))
        .insert_header((SEC_WEBSOCKET_PROTOCOL, PROTOCOL_VALUE.clone()))
        .insert_header((VERSION.clone(), THIS_VERSION.clone()));
    let answers =
        futures_util::stream::poll_fn(move |task| calls.poll(task).map(|bytes| bytes.ok().map(Ok::<_, Infallible>)));
    match response.message_body(BodyStream::new(answers)) {
        Ok(response) => HttpResponse::from(response).map_into_boxed_body(),
        Err(why) => bad(why.to_string()),
    }
}

/// The calls of a stream, as the body of the response that opened it. The body yields the answers.
struct Calls {
    body: Payload,
    /// What has arrived of the next message.
    arrived: BytesMut,
    codec: Codec,
    messages: Messages,
    opened: Instant,
    running: JoinSet<Answer>,
    /// Whether a call was started since `running` was asked for answers last. Only then does the end of a call wake the stream.
    has_started: bool,
    /// Ends the calls that nobody waits for any more.
    handles: BTreeMap<u32, AbortHandle>,
    answers: VecDeque<Answer>,
    /// The number of bytes in `answers`.
    unsent: usize,
    /// When the stream began to perform calls without letting other work of the thread run.
    turn: Option<Instant>,
    out: BytesMut,
    memory: Rc<Memory>,
    /// The number of calls so far.
    count: u32,
    /// Whether the first message lacked a valid signature. The request that opens a stream needs no session, so anybody can repeat a
    /// recorded one. Such a stream ends once its first call has been refused.
    is_outsider: Option<bool>,
    idle: Idle,
    identity: Option<Identity>,
    node: NodeHandle,
    crossing: Crossing,
    state: Arc<ServerState>,
    peer: Option<SocketAddr>,
    asking: Option<Asking>,
}

/// An answer that has yet to be sent.
struct Answer {
    /// The id of the call.
    id: u32,
    rest: Bytes,
    _held: Option<Held>,
}

impl Answer {
    fn new(id: u32, reply: Reply, limits: &Limits, memory: &Rc<Memory>) -> Answer {
        let rest = Bytes::from(encode(reply, Form::Typed, limits));
        let held = memory.hold(rest.len());
        if held.is_none() {
            memory.is_refused.set(true);
        }
        Answer { id, rest, _held: held }
    }
}

/// The memory of the arguments and answers of a stream. A request over HTTP may hold [`LARGE`] bytes before they are charged to its
/// client, and so may a stream.
struct Memory {
    bytes: Cell<usize>,
    charge: Charge,
    /// Whether there was no room for an answer. The stream then ends, as a connection does whose client does not read its answer.
    is_refused: Cell<bool>,
}

/// Bytes that a stream holds.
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

/// The stream ends at once, because what arrived is not a message of a stream, or because the client or the room for it is gone.
struct Closed;

impl From<Malformed> for Closed {
    fn from(_: Malformed) -> Closed {
        Closed
    }
}

impl From<ws::ProtocolError> for Closed {
    fn from(_: ws::ProtocolError) -> Closed {
        Closed
    }
}

impl Calls {
    /// Reads messages that have arrived, until there are enough calls under way or answers to send, or it is the turn of others. Returns
    /// whether all have been read.
    fn read(&mut self) -> Result<bool, Closed> {
        while self.running.len() < MOST_UNDER_WAY && self.unsent < MOST_UNSENT && !self.is_over() {
            let Some(frame) = self.codec.decode(&mut self.arrived)? else { return Ok(true) };
            match frame {
                Frame::Binary(message) => self.receive(&message)?,
                Frame::Ping(text) => self.codec.encode(Message::Pong(text), &mut self.out)?,
                Frame::Pong(_) => {}
                Frame::Close(_) | Frame::Text(_) | Frame::Continuation(_) => return Err(Closed),
            }
        }
        Ok(false)
    }

    /// Whether the turn of the stream is over.
    fn is_over(&mut self) -> bool {
        self.turn.get_or_insert_with(Instant::now).elapsed() > TURN
    }

    fn receive(&mut self, message: &[u8]) -> Result<(), Closed> {
        let gate = &self.state.gate;
        let now = self.opened.elapsed();
        let (signer, message) = self.messages.read(message, now, |id| gate.find_key(id)).ok_or(Closed)?;
        let rights = gate.check_message(signer, self.peer, self.identity.as_ref());
        self.is_outsider.get_or_insert(rights.is_err());
        match stream::read(message, self.state.longest)? {
            FromCaller::Cancel(id) => {
                if rights.is_ok()
                    && let Some(call) = self.handles.remove(&id)
                {
                    call.abort();
                }
            }
            FromCaller::Call(id, call, arguments) => {
                let admitted = rights.and_then(|rights| {
                    let mut call = (*call)?;
                    call.context.rights = call.context.rights.and(rights);
                    self.admit(call, arguments)
                });
                match admitted {
                    Ok((call, held)) => self.start(id, call, held),
                    Err(error) => {
                        let rest = encode(Err(error), Form::Typed, &self.state.limits).into();
                        self.answer(Answer { id, rest, _held: None });
                    }
                }
            }
        }
        Ok(())
    }

    /// Checks a call as `server.rs` does for one that is an HTTP request.
    fn admit(&self, mut call: Call, arguments: &[u8]) -> Result<(Call, Held), CallError> {
        self.node.check_admits(&call)?;
        // callers make other calls as HTTP requests
        call.arguments = wire::decode_arguments(arguments, &limits_of_short(arguments.len(), &self.state.limits))
            .map_err(|why| CallError::new(ErrorKind::BadCall, why.to_string()))?
            .values;
        let held = self.memory.hold(memory_bytes(&call.arguments)).ok_or_else(|| {
            CallError::new(ErrorKind::Busy, "this node has no room for the arguments of another call at present")
        })?;
        if let Some(identity) = &self.identity {
            check_sender(identity, &call).map_err(|why| CallError::new(ErrorKind::BadCall, why))?;
        }
        call.context.peer = self.peer;
        call.context.identity = self.identity.as_ref().map(|identity| identity.client());
        self.state.name_request(&mut call.context);
        Ok((call, held))
    }

    fn start(&mut self, id: u32, call: Call, held: Held) {
        self.count = self.count.wrapping_add(1);
        let state = self.state.clone();
        let _starting = state.begin();
        let answered = match perform(&self.crossing, call) {
            Response::Now(reply) => Ok(reply),
            // This gives an actor its message, so that in most cases the answer is there when the task first runs.
            Response::Later(mut reply) => (&mut reply).now_or_never().ok_or(reply),
        };
        let reply = match answered {
            Ok(reply) => {
                drop(held);
                let answer = Answer::new(id, reply, &state.limits, &self.memory);
                return self.answer(answer);
            }
            Err(reply) => reply,
        };
        let (state, memory) = (state.clone(), self.memory.clone());
        let running = self.running.spawn_local(async move {
            let _under_way = state.begin();
            let reply = reply.await;
            drop(held);
            Answer::new(id, reply, &state.limits, &memory)
        });
        self.handles.insert(id, running);
        self.has_started = true;
        self.note_calls();
    }

    /// Tells the connection whether it has calls under way.
    fn note_calls(&self) {
        if let Some(asking) = &self.asking {
            asking.set_busy(!self.running.is_empty());
        }
    }

    /// Collects the answers of the calls that have ended.
    fn collect(&mut self, task: &mut Context<'_>) -> Result<(), Closed> {
        self.has_started = false;
        let before = self.running.len();
        while let Poll::Ready(Some(ended)) = self.running.poll_join_next(task) {
            match ended {
                Ok(answer) => {
                    self.handles.remove(&answer.id);
                    self.answer(answer);
                }
                Err(why) if why.is_cancelled() => {}
                Err(_) => return Err(Closed),
            }
        }
        if self.running.len() < before {
            self.note_calls();
        }
        Ok(())
    }

    fn answer(&mut self, answer: Answer) {
        self.unsent += answer.rest.len();
        self.answers.push_back(answer);
    }

    /// Writes the next parts of the answers, in turn.
    fn write(&mut self) -> Result<(), Closed> {
        while self.out.len() < PART
            && let Some(mut answer) = self.answers.pop_front()
        {
            let part = answer.rest.split_to(answer.rest.len().min(PART));
            self.unsent -= part.len();
            let head = Part { id: answer.id, is_last: answer.rest.is_empty() };
            self.codec.encode(Message::Binary(stream::write_part(head, &part).into()), &mut self.out)?;
            if !head.is_last {
                self.answers.push_back(answer);
            }
        }
        Ok(())
    }

    fn poll(&mut self, task: &mut Context<'_>) -> Poll<Result<Bytes, Closed>> {
        loop {
            self.collect(task)?;
            self.write()?;
            if !self.out.is_empty() {
                return Poll::Ready(Ok(self.out.split().freeze()));
            }
            let is_refused = self.is_outsider == Some(true) || self.memory.is_refused.get();
            if is_refused || self.memory.charge.poll_gone(task).is_ready() {
                return Poll::Ready(Err(Closed));
            }
            if self.running.len() >= MOST_UNDER_WAY {
                self.turn = None;
                return Poll::Pending;
            }
            if !self.read()? {
                if self.is_over() {
                    self.turn = None;
                    task.waker().wake_by_ref();
                    return Poll::Pending;
                }
                continue;
            }
            // the answers of what has been read are sent first
            if self.has_started || !self.answers.is_empty() || !self.out.is_empty() {
                continue;
            }
            match self.body.poll_next_unpin(task) {
                Poll::Ready(Some(Ok(bytes))) => self.arrived.extend_from_slice(&bytes),
                Poll::Ready(_) => return Poll::Ready(Err(Closed)),
                Poll::Pending => break,
            }
        }
        self.turn = None;
        let is_idle = self.idle.is_over(task, self.count, !self.running.is_empty());
        if is_idle { Poll::Ready(Err(Closed)) } else { Poll::Pending }
    }
}
