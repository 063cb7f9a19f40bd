//! The socket of a link on the node that is called.
//!
//! The node's own server gives the link its connection. In an application's server, the link reads the body of the request that opened it,
//! and is the body of the response.

use std::{
    convert::Infallible,
    future::poll_fn,
    rc::Rc,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, ready},
    time::Instant,
};

use actix_http::{
    body::BodyStream,
    ws::{self, CloseCode, OpCode, Parser},
};
use actix_web::{
    HttpResponse,
    dev::Payload,
    http::{
        StatusCode,
        header::{HOST, HeaderValue, SEC_WEBSOCKET_PROTOCOL},
    },
    web::BytesMut,
};
use chinwag_actors::{crossing::Crossing, handle::NodeHandle, link::Serving};
use chinwag_protocol::{
    auth::Messages,
    call::{CallError, ErrorKind, Rights},
    wire::Form,
};
use futures_util::StreamExt as _;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{
    CALLS, NONCE, PROTOCOL,
    batches::{BatchReader, Reading},
    caller::{Caller, Held},
    idle::Idle,
    messages::Reader,
    stream::{LinkSource, Stream},
};
use crate::http::{
    accepted::RequestGuard,
    request::Head,
    response::refuse,
    state::ServerState,
    version::{THIS_VERSION, VERSION},
};

/// A link on the node that is called.
pub(in crate::http) struct ServedLink {
    serving: Serving,
    socket: BatchReader,
    idle: Idle,
    /// The memory of unfinished messages and of answers that wait.
    held: Option<Held>,
    asking: Option<RequestGuard>,
    /// Whether the link counts among the requests that are being answered.
    is_busy: bool,
    is_over: bool,
}

impl ServedLink {
    /// Returns the link that a request opens, and the head of the response. `asking` is held until the link ends.
    pub(in crate::http) fn open(
        request: Head<'_>,
        node: &NodeHandle,
        crossing: &Crossing,
        state: &Arc<ServerState>,
        asking: Option<RequestGuard>,
    ) -> Result<(ServedLink, actix_http::Response<()>), Box<HttpResponse>> {
        let bad = |why: String| refuse(StatusCode::BAD_REQUEST, CallError::new(ErrorKind::BadCall, why), Form::Plain);
        let mut response = ws::handshake(request.inner())
            .map_err(|why| bad(format!("{CALLS} is a link between nodes, and the request does not open it: {why}")))?;
        let stated = request.headers().get(SEC_WEBSOCKET_PROTOCOL).and_then(|protocols| protocols.to_str().ok());
        if !stated.is_some_and(|names| names.split(',').any(|name| name.trim() == PROTOCOL)) {
            let why = format!("this node speaks {PROTOCOL} on {CALLS}, not {}", stated.unwrap_or("anything else"));
            return Err(bad(why).into());
        }
        let nonce: [u8; 16] = rand::random();
        response
            .insert_header((NONCE.clone(), format!("{:032x}", u128::from_be_bytes(nonce))))
            .insert_header((SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(PROTOCOL)))
            .insert_header((VERSION.clone(), THIS_VERSION.clone()));
        let response = response.message_body(()).map_err(|why| bad(why.to_string()))?;
        if let Some(asking) = &asking {
            asking.upgrade();
        }
        let socket = BatchReader {
            caller: Rc::new(Caller::new(request, node, crossing, state)),
            reader: Reader::for_server(),
            messages: Messages::new(request.headers().get(HOST).map_or(&b""[..], HeaderValue::as_bytes), nonce),
            opened: Instant::now(),
            rights: Ok(Rights::READ),
            batches: 0,
            close: Some(CloseCode::Protocol.into()),
        };
        let serving = Serving::new(state.limits.for_transfers().bytes, state.longest, state.callers.clone());
        Ok((
            ServedLink { serving, socket, idle: Idle::new(), held: None, asking, is_busy: false, is_over: false },
            response,
        ))
    }

    /// Returns the link as the body of its response.
    pub(in crate::http) fn respond(mut self, head: actix_http::Response<()>, mut body: Payload) -> HttpResponse {
        let mut drained = self.socket.caller.state.drained.subscribe();
        let frames = futures_util::stream::poll_fn(move |task| self.poll(&mut body, task))
            .take_until(async move { drained.wait_for(|is_drained| *is_drained).await.is_ok() })
            .map(BytesMut::freeze);
        HttpResponse::from(head.set_body(BodyStream::new(frames.map(Ok::<_, Infallible>)))).map_into_boxed_body()
    }

    /// Serves the link over a connection, from which these bytes have been read already. The first bytes to write are the response.
    pub(in crate::http) fn serve<T: AsyncRead + AsyncWrite + Unpin>(
        mut self,
        io: T,
        arrived: &[u8],
        response: BytesMut,
    ) -> impl Future<Output = ()> + use<T> {
        let mut stream = Stream::new(io);
        self.socket.reader.arrived = arrived.into();
        stream.unsent = response;
        poll_fn(move |task| {
            while ready!(stream.poll_send(task)).is_ok() {
                stream.release();
                match ready!(self.poll(&mut stream, task)) {
                    Some(frames) => stream.unsent = frames,
                    None => return stream.poll_shutdown(task).map(drop),
                }
            }
            Poll::Ready(())
        })
    }

    /// Returns the next frames to send, or `None` when the link has ended.
    fn poll(&mut self, source: &mut impl LinkSource, task: &mut Context<'_>) -> Poll<Option<BytesMut>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        let polled = self.serving.poll(&mut Reading(&mut self.socket, source), task);
        self.set_busy(self.serving.under_way() > 0 || polled.is_ready());
        let memory = &self.socket.caller.memory;
        let mut frames = BytesMut::new();
        if self.held.as_ref().map_or(0, |held| held.1) != self.serving.held() {
            self.held = None;
            self.held = memory.hold(self.serving.held());
        }
        if let Some(ping) = self.socket.reader.ping.take() {
            Parser::write_message(&mut frames, ping, OpCode::Pong, true, false);
        }
        let close = match polled {
            _ if !memory.has_room(self.held.is_some() || self.serving.held() == 0, task) => {
                Some(Some(CloseCode::Again.into()))
            }
            Poll::Ready(Some(batch)) => {
                Parser::write_message(&mut frames, batch, OpCode::Binary, true, false);
                None
            }
            Poll::Ready(None) => Some(self.socket.close.take()),
            Poll::Pending => {
                self.idle.is_over(task, self.socket.batches, self.is_busy).then(|| Some(CloseCode::Normal.into()))
            }
        };
        if let Some(reason) = close {
            Parser::write_close(&mut frames, reason, false);
            self.is_over = true;
        }
        if frames.is_empty() { Poll::Pending } else { Poll::Ready(Some(frames)) }
    }

    /// Tells the connection and a server that stops whether the link has calls under way.
    fn set_busy(&mut self, is_busy: bool) {
        if std::mem::replace(&mut self.is_busy, is_busy) != is_busy {
            if let Some(asking) = &self.asking {
                asking.set_busy(is_busy);
            }
            let under_way = &self.socket.caller.state.under_way;
            if is_busy {
                under_way.fetch_add(1, Ordering::AcqRel)
            } else {
                under_way.fetch_sub(1, Ordering::AcqRel)
            };
        }
    }
}

impl Drop for ServedLink {
    fn drop(&mut self) {
        self.set_busy(false);
    }
}

impl LinkSource for Payload {
    fn poll_fill(&mut self, task: &mut Context<'_>, arrived: &mut BytesMut) -> Poll<bool> {
        if arrived.is_empty() {
            *arrived = BytesMut::new();
        }
        let bytes = ready!(self.poll_next_unpin(task)).and_then(Result::ok);
        Poll::Ready(bytes.map(|bytes| arrived.extend_from_slice(&bytes)).is_some())
    }
}
