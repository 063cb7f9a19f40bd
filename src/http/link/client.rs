//! The socket of a link on the node that calls.
//!
//! This writes the opening request itself. awc would keep 16 kB of buffers for each link, and take longer to open one than a rumor needs to
//! reach a hundred nodes over open ones.

use std::{
    future::poll_fn,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use actix_http::ws::{CloseCode, CloseReason, OpCode, Parser, hash_key};
use actix_tls::connect::ConnectError;
use actix_web::{
    http::Uri,
    web::{Bytes, BytesMut},
};
use awc::error::SendRequestError;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use chinwag_actors::{
    link::{Dialled, Network, Socket},
    transport::{Replier, TransportFuture, Typed},
};
use chinwag_protocol::{PROTOCOL_VERSION, auth::Messages, call::ErrorKind, identity::NodeAddr, link::Frames};
use tokio::time::Instant;

use super::{
    CALLS, NONCE, PROTOCOL,
    messages::{Reader, write_masked},
    stream::{LinkSource as _, Stream, keep_alive},
};
use crate::{
    http::{
        answers::PeerBounds,
        connection::Wire,
        dialer::Dialer,
        identity::Identity,
        requests::{Requests, refused},
        slow::Charge,
        version::VERSION,
    },
    keys::Keys,
};

/// After how long without a byte the system probes a link. A guess: less than the minute for which strict NATs keep a connection.
const PROBE_AFTER: Duration = Duration::from_secs(45);

/// The most bytes that wait in the socket for their turn. The rest waits in its lane, where probes and other lanes overtake it.
#[cfg(target_os = "linux")]
const MAX_UNSENT: u32 = chinwag_protocol::link::BATCH as u32;

/// The longest response to the opening request, in bytes and in headers. A guess: room for what proxies add.
const LONGEST_HEAD: usize = 16 << 10;
const MAX_HEADERS: usize = 64;

type Opened = Dialled<WebSocket, Option<Identity>>;

/// An open WebSocket to a peer.
pub(in crate::http) struct WebSocket {
    stream: Stream<Box<dyn Wire>>,
    reader: Reader,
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

    fn dial(&self, to: &NodeAddr) -> TransportFuture<Opened> {
        let requests = self.clone();
        let to = to.clone();
        Box::pin(async move {
            let Ok(url) = format!("http://{}{}{CALLS}", to.authority(), to.prefix()).parse::<Uri>() else {
                return Dialled::Refused;
            };
            let connected = connect(&requests.dialer, url.clone()).await;
            match connected.map_err(|why| refused(&to, &SendRequestError::Connect(why.into()))) {
                Ok(wire) => upgrade(requests, to, &url, wire).await,
                Err(why) if why.kind == ErrorKind::Unreachable => Dialled::Failed(why),
                Err(_) => Dialled::Refused,
            }
        })
    }

    fn is_outdated(&self, identity: &Option<Identity>) -> bool {
        identity.as_ref().is_some_and(|identity| identity.is_outdated())
    }

    fn send_plain(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        let requests = self.clone();
        let to = to.clone();
        typed.send_unlinked(replier, move |call| {
            let (requests, to) = (requests.clone(), to.clone());
            let deadline = Instant::now() + call.context.time_left;
            Box::pin(async move {
                let (body, _held) = requests.body(&to, &call)?;
                requests.call(&to, &call, &body, deadline).await.0
            })
        });
    }
}

async fn connect(dialer: &Dialer, url: Uri) -> Result<Box<dyn Wire>, ConnectError> {
    let wire = dialer.connect(url).await?;
    keep_alive(wire.tcp().into(), PROBE_AFTER).map_err(ConnectError::Io)?;
    // a system that refuses this only lets more wait in front of a probe
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(wire.tcp()).set_tcp_notsent_lowat(MAX_UNSENT);
    Ok(wire)
}

/// Asks a peer to make a connection a link.
async fn upgrade(requests: Requests, to: NodeAddr, url: &Uri, wire: Box<dyn Wire>) -> Opened {
    let identity = wire.identity();
    let mut stream = Stream::new(wire);
    let host = to.authority();
    let key = BASE64_STANDARD.encode(rand::random::<[u8; 16]>());
    let mut request = format!(
        "GET {} HTTP/1.1\r\nhost: {host}\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
         sec-websocket-key: {key}\r\nsec-websocket-protocol: {PROTOCOL}\r\n{VERSION}: {PROTOCOL_VERSION}\r\n",
        url.path()
    )
    .into_bytes();
    if let Some(stamp) = requests.signer.as_ref().and_then(|signer| signer.open(url, to.prefix())) {
        request.extend([b"authorization: ", stamp.as_bytes(), b"\r\n"].concat());
    }
    request.extend(b"\r\n");
    stream.unsent = Bytes::from(request).into();
    let mut arrived = BytesMut::new();
    let is_sent = poll_fn(|task| stream.poll_send(task)).await.is_ok();
    let (length, nonce) = loop {
        if !is_sent || arrived.len() > LONGEST_HEAD || !poll_fn(|task| stream.poll_fill(task, &mut arrived)).await {
            return Dialled::Refused;
        }
        match read_response(&arrived, &key) {
            Ok(Some(accepted)) => break accepted,
            Ok(None) => {}
            Err(status) => {
                log::debug!(target: "chinwag::http", peer:% = to; "{to} takes no link: it answers with the status {status}");
                // a node that stops, a proxy without its node, a refusal of the caller, and its version can be otherwise in a moment
                return if matches!(status, 0 | 401 | 403 | 426 | 500 | 502..) {
                    Dialled::Refused
                } else {
                    Dialled::Unsupported
                };
            }
        }
    };
    let socket = WebSocket {
        stream,
        reader: Reader::for_client(&arrived[length..]),
        messages: Messages::new(host.as_bytes(), nonce.to_be_bytes()),
        opened: Instant::now(),
        keys: requests.signer.map(|signer| signer.keys().clone()),
        peer: to,
        bounds: requests.bounds,
        charge: None,
    };
    Dialled::Open(socket, identity)
}

/// Returns the length of the response that opens a link, with the link's nonce, or `None` if more has to arrive. The error is
/// the status of any other response, or 0 for bytes that are none.
fn read_response(bytes: &[u8], key: &str) -> Result<Option<(usize, u128)>, u16> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(length) = response.parse(bytes).map_err(|_| 0_u16)? else { return Ok(None) };
    let header = |name: &str| {
        let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        str::from_utf8(found.value).ok()
    };
    let accepted = || {
        let is_accepted = response.code == Some(101)
            && header("sec-websocket-accept")?.as_bytes() == hash_key(key.as_bytes())
            && header("sec-websocket-protocol")? == PROTOCOL;
        is_accepted.then_some((length, u128::from_str_radix(header(NONCE.as_str())?, 16).ok()?))
    };
    accepted().map(Some).ok_or(response.code.unwrap_or(0))
}

impl WebSocket {
    /// Sends a frame that ends the link, if the connection takes it now.
    fn end(&mut self, task: &mut Context<'_>, reason: Option<CloseReason>) {
        Parser::write_close(&mut self.stream.unsent, reason, true);
        let _ = self.stream.poll_send(task);
    }
}

impl Socket for WebSocket {
    fn poll_receive(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let message = ready!(self.reader.poll_message(&mut self.stream, task));
        Poll::Ready(message.map_err(|end| self.end(task, end.reason())).ok())
    }

    fn send(&mut self, task: &mut Context<'_>, frames: &mut Frames) -> bool {
        loop {
            match self.stream.poll_send(task) {
                Poll::Ready(Ok(())) => {}
                sent => return sent.is_pending(),
            }
            if let Some(ping) = self.reader.ping.take() {
                Parser::write_message(&mut self.stream.unsent, ping, OpCode::Pong, true, true);
            } else if let Some([start, tail]) = frames.next_parts() {
                let ring = self.keys.as_ref().map(|keys| keys.cluster());
                let key = ring.as_ref().and_then(|ring| ring.signing());
                let now = key.map_or(Duration::ZERO, |_| self.opened.elapsed());
                let signature = self.messages.signature_of_parts(key, now, &[&start, &tail]);
                write_masked(&mut self.stream.unsent, &[&signature, &start, &tail]);
            } else {
                return true;
            }
        }
    }

    fn release(&mut self) {
        self.stream.release();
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
        self.end(task, Some(CloseCode::Normal.into()));
    }
}
