//! Accepts a WebSocket on the node that is called.
//!
//! The node's own server gives the WebSocket its connection. In an application's server, the WebSocket reads the body of the request that
//! opened it, and is the body of the response.

use std::{
    convert::Infallible,
    future::poll_fn,
    rc::Rc,
    task::{Context, Poll, ready},
};

use actix_http::{body::BodyStream, ws};
use actix_web::{
    HttpResponse,
    dev::Payload,
    http::{
        StatusCode,
        header::{HeaderValue, SEC_WEBSOCKET_PROTOCOL},
    },
    web::BytesMut,
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    wire::Form,
};
use futures_util::StreamExt as _;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{
    CALLS, LINK, TUNNEL,
    messages::Reader,
    server::ServedLink,
    stream::{LinkSource, Stream},
    tunnel::ServedTunnel,
};
use crate::http::{
    accepted::RequestGuard,
    kept::Connection,
    noise::{Cipher, HANDSHAKE},
    request::Head,
    response::refuse,
    served::{Serve, Served},
    state::ServerState,
    stated::Stated,
    version::{THIS_VERSION, VERSION},
};

/// A WebSocket on the node that is called.
pub(in crate::http) enum ServedSocket {
    Link(Box<ServedLink>),
    Tunnel(Box<ServedTunnel>),
}

fn bad(why: String) -> Box<HttpResponse> {
    Box::new(refuse(StatusCode::BAD_REQUEST, CallError::new(ErrorKind::BadCall, why), Form::Plain))
}

/// Returns the subprotocol that a request asks for.
fn protocol_of(request: Head<'_>) -> Result<&'static str, Box<HttpResponse>> {
    let stated = request.headers().get(SEC_WEBSOCKET_PROTOCOL).and_then(|protocols| protocols.to_str().ok());
    let is_stated = |name: &&str| stated.is_some_and(|names| names.split(',').any(|stated| stated.trim() == *name));
    [LINK, TUNNEL].into_iter().find(is_stated).ok_or_else(|| {
        let stated = stated.unwrap_or("anything else");
        bad(format!("{CALLS} is a link between nodes, which speaks {LINK} or {TUNNEL}, not {stated}"))
    })
}

impl ServedSocket {
    /// Returns the WebSocket that a request opens, and the head of the response. `asking` is held until the WebSocket ends.
    pub(in crate::http) fn open(
        request: Head<'_>,
        stated: &Stated<'_>,
        served: &Rc<Served>,
        serve: Serve,
        asking: Option<RequestGuard>,
    ) -> Result<(ServedSocket, actix_http::Response<()>), Box<HttpResponse>> {
        if request.connection().and_then(Connection::tunnel).is_some() {
            return Err(bad("a tunnel carries no WebSocket".to_owned()));
        }
        let state = &served.state;
        let protocol = protocol_of(request)?;
        let admitted = state.gate.check_upgrade(request, stated, protocol, &state.hosts);
        let (admitted, responder) = admitted.map_err(|refused| refused.response(Form::Plain))?;
        let mut response = ws::handshake(request.inner()).map_err(|why| {
            bad(format!("{CALLS} is a link between nodes, and the request does not open it: {why}; a proxy has to pass WebSockets"))
        })?;
        response
            .insert_header((SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(protocol)))
            .insert_header((VERSION.clone(), THIS_VERSION.clone()));
        let mut cipher = Cipher::default();
        if let Some(responder) = responder {
            let answered = responder.answer(request.identity().is_some());
            let (agreed, header) = answered.map_err(|why| bad(format!("the handshake has failed: {why}")))?;
            response.insert_header((HANDSHAKE.clone(), header));
            cipher = agreed;
        }
        let response = response.message_body(()).map_err(|why| bad(why.to_string()))?;
        if let Some(asking) = &asking {
            asking.upgrade();
        }
        let reader = Reader::for_server(cipher);
        let socket = if protocol == LINK {
            ServedSocket::Link(Box::new(ServedLink::new(request, &admitted, served, reader, asking)))
        } else {
            let tunnel = ServedTunnel::new(request, stated, &admitted, served.clone(), serve, reader, asking);
            ServedSocket::Tunnel(Box::new(tunnel.ok_or_else(|| bad("a tunnel needs a secret".to_owned()))?))
        };
        Ok((socket, response))
    }

    /// Returns the WebSocket as the body of its response.
    pub(in crate::http) fn respond(
        mut self,
        head: actix_http::Response<()>,
        mut body: Payload,
        state: &ServerState,
    ) -> HttpResponse {
        let mut drained = state.drained.subscribe();
        let mut drained = Box::pin(async move { drained.wait_for(|is_drained| *is_drained).await.is_ok() });
        // the last answers leave before the end
        let frames = futures_util::stream::poll_fn(move |task| match self.poll(&mut body, task) {
            Poll::Pending => drained.as_mut().poll(task).map(|_| None),
            frames => frames,
        });
        let frames = frames.fuse().map(|frames| Ok::<_, Infallible>(frames.freeze()));
        HttpResponse::from(head.set_body(BodyStream::new(frames))).map_into_boxed_body()
    }

    /// Serves the WebSocket over a connection, from which these bytes have been read already. The first bytes to write are the response.
    pub(in crate::http) fn serve<T: AsyncRead + AsyncWrite + Unpin>(
        mut self,
        io: T,
        arrived: &[u8],
        response: BytesMut,
    ) -> impl Future<Output = ()> + use<T> {
        let mut stream = Stream::new(io);
        let reader = match &mut self {
            ServedSocket::Link(link) => link.reader(),
            ServedSocket::Tunnel(tunnel) => tunnel.reader(),
        };
        reader.arrived = arrived.into();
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

    /// Returns the next frames to send, or `None` when the WebSocket has ended.
    fn poll(&mut self, source: &mut impl LinkSource, task: &mut Context<'_>) -> Poll<Option<BytesMut>> {
        match self {
            ServedSocket::Link(link) => link.poll(source, task),
            ServedSocket::Tunnel(tunnel) => tunnel.poll(source, task),
        }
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
