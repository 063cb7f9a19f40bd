//! The socket of a link on the node that calls.

use std::{
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, ready},
};

use actix_http::ws::{CloseCode, Frame, Message, ProtocolError};
use actix_web::{
    http::{
        StatusCode, Uri,
        header::{AUTHORIZATION, HOST, SEC_WEBSOCKET_PROTOCOL},
    },
    web::Bytes,
};
use awc::error::WsClientError;
use chinwag_actors::{
    link::{Dialled, Network, Socket},
    transport::{Replier, TransportFuture, Typed},
};
use chinwag_protocol::{auth::Messages, call::ErrorKind, identity::NodeAddr};
use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _};
use tokio::time::Instant;

use super::{
    CALLS, NONCE, PROTOCOL,
    messages::{Fragments, LONGEST, Read},
};
use crate::{
    http::{
        THIS_VERSION, VERSION,
        answers::PeerBounds,
        connection::Exchange,
        identity::Identity,
        requests::{Requests, refused},
        slow::Charge,
    },
    keys::Keys,
};

trait Frames: Stream<Item = Result<Frame, ProtocolError>> + Sink<Message, Error = ProtocolError> {}
impl<T: Stream<Item = Result<Frame, ProtocolError>> + Sink<Message, Error = ProtocolError>> Frames for T {}

/// An open WebSocket to a peer.
pub(in crate::http) struct WebSocket {
    frames: Pin<Box<dyn Frames>>,
    fragments: Fragments,
    /// The bytes of the last ping that has no pong yet.
    ping: Option<Bytes>,
    messages: Messages,
    opened: Instant,
    keys: Option<Arc<Keys>>,
    peer: NodeAddr,
    bounds: Rc<PeerBounds>,
    /// The memory of unfinished answers, while there are any.
    charge: Option<Charge>,
}

impl Network for Requests {
    type Socket = WebSocket;
    type Identity = Option<Identity>;

    fn dial(&self, to: &NodeAddr) -> TransportFuture<Dialled<WebSocket, Option<Identity>>> {
        let (requests, to) = (self.clone(), to.clone());
        Box::pin(async move {
            let authority = to.authority();
            let Ok(url) = format!("http://{authority}{}{CALLS}", to.prefix()).parse::<Uri>() else {
                return Dialled::Refused;
            };
            let mut request = (requests.client().ws(&url).protocols([PROTOCOL]).max_frame_size(LONGEST))
                .set_header(HOST, authority.as_str())
                .set_header(VERSION.clone(), THIS_VERSION.clone());
            if let Some(stamp) = requests.signer.as_ref().and_then(|signer| signer.open(&url, to.prefix())) {
                request = request.set_header(AUTHORIZATION, stamp);
            }
            let exchange = Exchange::new(true);
            let (response, frames) = match exchange.run(request.connect()).await {
                Ok(opened) => opened,
                Err(why) => return not_opened(&to, why),
            };
            let is_link = response.headers().get(SEC_WEBSOCKET_PROTOCOL).is_some_and(|protocol| protocol == PROTOCOL);
            let nonce =
                response.headers().get(&NONCE).and_then(|nonce| u128::from_str_radix(nonce.to_str().ok()?, 16).ok());
            let Some(nonce) = nonce.filter(|_| is_link) else { return Dialled::Unsupported };
            let socket = WebSocket {
                frames: Box::pin(frames),
                fragments: Fragments::default(),
                ping: None,
                messages: Messages::new(authority.as_bytes(), nonce.to_be_bytes()),
                opened: Instant::now(),
                keys: requests.signer.map(|signer| signer.keys().clone()),
                peer: to,
                bounds: requests.bounds,
                charge: None,
            };
            Dialled::Open(socket, exchange.identity())
        })
    }

    fn send_plain(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        let (requests, to) = (self.clone(), to.clone());
        typed.send_as_value(replier, |call| {
            let deadline = Instant::now() + call.context.time_left;
            Box::pin(async move {
                let (body, _held) = requests.body(&to, &call)?;
                requests.call(&to, &call, &body, deadline).await.0
            })
        });
    }
}

fn not_opened(to: &NodeAddr, why: WsClientError) -> Dialled<WebSocket, Option<Identity>> {
    log::debug!(target: "chinwag::http", peer:% = to, cause:% = why; "{to} takes no link: {why}");
    match why {
        WsClientError::SendRequest(why) => Some(refused(to, &why))
            .filter(|why| why.kind == ErrorKind::Unreachable)
            .map_or(Dialled::Refused, Dialled::Failed),
        // a node that stops, a proxy without its node, and a key that the node lacks can be otherwise in a moment
        WsClientError::InvalidResponseStatus(status)
            if status.is_server_error() || status == StatusCode::UNAUTHORIZED =>
        {
            Dialled::Refused
        }
        _ => Dialled::Unsupported,
    }
}

impl WebSocket {
    /// Sends a frame that ends the link, if the connection takes it now.
    fn end(&mut self, task: &mut Context<'_>, close: Message) {
        if self.frames.start_send_unpin(close).is_ok() {
            let _ = self.frames.poll_flush_unpin(task);
        }
    }
}

impl Socket for WebSocket {
    fn poll_receive(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let reason = loop {
            let Some(Ok(frame)) = ready!(self.frames.poll_next_unpin(task)) else { return Poll::Ready(None) };
            match self.fragments.read(frame) {
                Read::Message(batch) => return Poll::Ready(Some(batch)),
                Read::Ping(bytes) => self.ping = Some(bytes),
                Read::Close(reason) => break reason,
                Read::Wrong(code) => break Some(code.into()),
                Read::Nothing => {}
            }
        };
        self.end(task, Message::Close(reason));
        Poll::Ready(None)
    }

    fn send(&mut self, task: &mut Context<'_>, next: &mut dyn FnMut() -> Option<Bytes>) -> bool {
        loop {
            match self.frames.poll_flush_unpin(task) {
                Poll::Ready(Ok(())) => {}
                flushed => return flushed.is_pending(),
            }
            let message = self.ping.take().map(Message::Pong).or_else(|| {
                let (batch, ring) = (next()?, self.keys.as_ref().map(|keys| keys.cluster()));
                let key = ring.as_ref().and_then(|ring| ring.signing());
                Some(Message::Binary(self.messages.sign(key, self.opened.elapsed(), &batch).into()))
            });
            let Some(message) = message else { return true };
            if self.frames.start_send_unpin(message).is_err() {
                return false;
            }
        }
    }

    fn hold(&mut self, task: &mut Context<'_>, bytes: usize) -> bool {
        if bytes == 0 {
            self.charge = None;
            return true;
        }
        let charge = self.charge.get_or_insert_with(|| self.bounds.charge(&self.peer));
        charge.set(bytes).is_ok() && charge.poll_gone(task).is_pending()
    }

    fn close(&mut self, task: &mut Context<'_>) {
        self.end(task, Message::Close(Some(CloseCode::Normal.into())));
    }
}
