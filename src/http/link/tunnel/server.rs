//! The end of a tunnel that answers requests. A server for this one connection reads them from a pipe.

use std::{
    cell::Cell,
    pin::{Pin, pin},
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use actix_http::{
    Extensions, HttpService,
    ws::{CloseCode, OpCode, Parser},
};
use actix_service::{Service as _, ServiceFactory as _, fn_service};
use actix_web::web::{Buf as _, Bytes, BytesMut};
use futures_util::future::LocalBoxFuture;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, DuplexStream, duplex};

use crate::http::{
    accepted::{Accepted, Link, Links, RequestGuard},
    gate::Admitted,
    kept::{Connection, TunnelEntry},
    link::{
        messages::{End, Reader, Sender, write_message},
        stream::LinkSource,
    },
    request::Head,
    served::{Serve, Served},
    state::KEEP_ALIVE,
    stated::Stated,
};

/// The bytes that the pipe holds in each direction. A guess: as many as a stream writes at once.
const PIPE_BYTES: usize = 32 << 10;

/// The longest message to the client. It can use none of a message before all has arrived, and the node watches a slow reader in such steps.
const MAX_MESSAGE_BYTES: usize = 4 << 10;

/// A tunnel on the node that is called.
pub(in crate::http) struct ServedTunnel {
    reader: Reader,
    /// What the pipe has not taken of the last message.
    arrived: Bytes,
    pipe: DuplexStream,
    /// The server at the other end of the pipe, until it has ended.
    server: Option<LocalBoxFuture<'static, ()>>,
    /// The state of that server's connection.
    inside: Rc<Link>,
    asking: Option<RequestGuard>,
    /// Whether the frame that closes the WebSocket has been sent.
    has_closed: bool,
}

impl ServedTunnel {
    /// Returns the tunnel that a request has opened, or `None` if it has proved no key. `asking` is held until the tunnel ends.
    pub(in crate::http::link) fn new(
        request: Head<'_>,
        stated: &Stated<'_>,
        admitted: &Admitted,
        served: Rc<Served>,
        serve: Serve,
        reader: Reader,
        asking: Option<RequestGuard>,
    ) -> Option<ServedTunnel> {
        let entry = TunnelEntry { key: admitted.known?, is_forwarded: stated.is_forwarded };
        let peer = request.peer_addr();
        let (pipe, far_end) = duplex(PIPE_BYTES);
        // the connection around the tunnel has been counted
        let accepted = Links::new(1, Arc::default(), served.state.slow.clone()).accept(far_end, peer)?;
        let inside = accepted.link().clone();
        let connection = Cell::new(Some(Connection::in_tunnel(request.connection(), inside.clone(), entry)));
        let http = HttpService::build()
            .keep_alive(KEEP_ALIVE)
            // `heads.rs` limits the time of every head
            .client_request_timeout(Duration::ZERO)
            .h1_allow_half_closed(false)
            .on_connect_ext(move |_: &Accepted<DuplexStream>, data: &mut Extensions| {
                if let Some(connection) = connection.take() {
                    data.insert(connection);
                }
            })
            .h1(fn_service(move |request| serve(request, served.clone())));
        let server = Box::pin(async move {
            if let Ok(http) = http.new_service(()).await {
                // an error means that the client has gone, or has been answered with it
                let _ = http.call((accepted, peer)).await;
            }
        });
        Some(ServedTunnel {
            reader,
            arrived: Bytes::new(),
            pipe,
            server: Some(server),
            inside,
            asking,
            has_closed: false,
        })
    }

    pub(in crate::http::link) fn reader(&mut self) -> &mut Reader {
        &mut self.reader
    }

    /// Returns the next frames to send, or `None` when the tunnel has ended.
    pub(in crate::http::link) fn poll(
        &mut self,
        source: &mut impl LinkSource,
        task: &mut Context<'_>,
    ) -> Poll<Option<BytesMut>> {
        if self.receive(source, task).is_err() {
            // the calls of a client that has hung up end with the server
            self.server = None;
            return Poll::Ready(None);
        }
        self.server.take_if(|server| server.as_mut().poll(task).is_ready());
        if let Some(asking) = &self.asking {
            asking.follow(&self.inside);
        }
        if self.has_closed {
            // the server drops what still arrives, as `lingering.rs` says
            return if self.server.is_some() { Poll::Pending } else { Poll::Ready(None) };
        }
        let mut frames = BytesMut::new();
        if let Some(ping) = self.reader.ping.take() {
            Parser::write_message(&mut frames, ping, OpCode::Pong, true, false);
        }
        let mut answers = BytesMut::with_capacity(PIPE_BYTES);
        if let Poll::Ready(Ok(0) | Err(_)) = pin!(self.pipe.read_buf(&mut answers)).poll(task) {
            Parser::write_close(&mut frames, Some(CloseCode::Normal.into()), false);
            self.has_closed = true;
        }
        for message in answers.chunks(MAX_MESSAGE_BYTES) {
            if write_message(&mut frames, Sender::Server, &mut self.reader.cipher, &[message]).is_err() {
                return Poll::Ready(None);
            }
        }
        if frames.is_empty() { Poll::Pending } else { Poll::Ready(Some(frames)) }
    }

    /// Passes what has arrived to the server, as far as the pipe takes it.
    fn receive(&mut self, source: &mut impl LinkSource, task: &mut Context<'_>) -> Result<(), End> {
        loop {
            if self.arrived.is_empty() {
                let Poll::Ready(message) = self.reader.poll_message(source, task) else { return Ok(()) };
                self.arrived = message?;
                continue;
            }
            let Poll::Ready(Ok(length)) = Pin::new(&mut self.pipe).poll_write(task, &self.arrived) else {
                return Ok(());
            };
            self.arrived.advance(length);
        }
    }
}
