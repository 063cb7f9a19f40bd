//! The socket of a link on the node that calls.

use std::{
    rc::Rc,
    task::{Context, Poll, ready},
    time::Duration,
};

use actix_http::ws::{CloseCode, CloseReason, OpCode, Parser};
use actix_tls::connect::ConnectError;
use actix_web::{http::Uri, web::Bytes};
use awc::error::SendRequestError;
use chinwag_actors::{
    link::{Dialled, Network, Socket},
    transport::{Replier, TransportFuture, Typed},
};
use chinwag_protocol::{call::ErrorKind, identity::NodeAddr, link::Frames};
use tokio::time::Instant;

use super::{
    CALLS, LINK,
    messages::{Reader, Sender, write_message},
    opening::{NotOpened, Opened, open},
    stream::{Stream, keep_alive},
};
use crate::http::{
    answers::PeerBounds,
    connection::Wire,
    dialer::Dialer,
    identity::Identity,
    requests::{Requests, refused},
    slow::Charge,
};

/// After how long without a byte the system probes a link. A guess: less than the minute for which strict NATs keep a connection.
const PROBE_AFTER: Duration = Duration::from_secs(45);

/// The most bytes that wait in the socket for their turn. The rest waits in its lane, where probes and other lanes overtake it.
#[cfg(target_os = "linux")]
const MAX_UNSENT: u32 = chinwag_protocol::link::BATCH as u32;

type DialledLink = Dialled<WebSocket, Option<Identity>>;

/// An open WebSocket to a peer.
pub(in crate::http) struct WebSocket {
    stream: Stream<Box<dyn Wire>>,
    reader: Reader,
    peer: NodeAddr,
    bounds: Rc<PeerBounds>,
    /// The memory of unfinished answers, while there are any.
    charge: Option<Charge>,
}

impl Network for Requests {
    type Socket = WebSocket;
    type Identity = Option<Identity>;

    fn dial(&self, to: &NodeAddr) -> TransportFuture<DialledLink> {
        let requests = self.clone();
        let to = to.clone();
        Box::pin(async move {
            let Ok(url) = format!("http://{}{}{CALLS}", to.authority(), to.prefix()).parse::<Uri>() else {
                return Dialled::Refused;
            };
            let connected = connect(&requests.dialer, url).await;
            match connected.map_err(|why| refused(&to, &SendRequestError::Connect(why.into()))) {
                Ok(wire) => upgrade(requests, to, wire).await,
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
async fn upgrade(requests: Requests, to: NodeAddr, wire: Box<dyn Wire>) -> DialledLink {
    let keys = requests.dialer.keys.as_ref();
    match open(wire, &to, LINK, keys).await {
        Ok(Opened { stream, reader, identity }) => {
            Dialled::Open(WebSocket { stream, reader, peer: to, bounds: requests.bounds, charge: None }, identity)
        }
        Err(NotOpened::Broken(_)) => Dialled::Refused,
        Err(NotOpened::Refused(status, _)) => {
            log::debug!(target: "chinwag::http", peer:% = to; "{to} takes no link: it answers with the status {status}");
            // A node that stops, a proxy without its node, a refusal of the caller, and its version can be otherwise in a moment. With a
            // secret, a response that anybody can have written does not decide that messages lose their order.
            let may_pass = keys.is_some() || matches!(status, 401 | 403 | 426 | 500 | 502..);
            if may_pass { Dialled::Refused } else { Dialled::Unsupported }
        }
    }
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
                let cipher = &mut self.reader.cipher;
                if write_message(&mut self.stream.unsent, Sender::Client, cipher, &[&start, &tail]).is_err() {
                    return false;
                }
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
