//! The end of a tunnel that sends requests.

use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use actix_http::ws::{OpCode, Parser};
use actix_web::{rt::net::TcpStream, web::Bytes};
use chinwag_protocol::{identity::NodeAddr, link::BATCH};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::{
    http::{
        connection::Wire,
        identity::Identity,
        link::{
            TUNNEL,
            messages::{Sender, write_message},
            opening::{NotOpened, Opened, open},
        },
    },
    keys::Keys,
};

/// An encrypted connection to a node.
pub(in crate::http) struct Tunnel {
    socket: Opened,
    /// What has not been read of the last message.
    arrived: Bytes,
}

impl Tunnel {
    /// Opens a tunnel over a new connection. If the other end refuses it, the error contains a [`CallError`](crate::CallError).
    pub(in crate::http) async fn open(wire: Box<dyn Wire>, to: &NodeAddr, keys: &Arc<Keys>) -> io::Result<Tunnel> {
        match open(wire, to, TUNNEL, Some(keys)).await {
            Ok(socket) => Ok(Tunnel { socket, arrived: Bytes::new() }),
            Err(NotOpened::Broken(why)) => Err(why),
            Err(NotOpened::Refused(_, why)) => Err(io::Error::other(*why)),
        }
    }
}

impl fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tunnel").field(&self.socket.stream.io).finish()
    }
}

impl AsyncRead for Tunnel {
    fn poll_read(self: Pin<&mut Self>, task: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Tunnel { socket: Opened { stream, reader, .. }, arrived } = self.get_mut();
        // the node sees from the socket how fast a stream is read
        stream.most_read = buffer.remaining().max(1);
        while arrived.is_empty() {
            let message = reader.poll_message(stream, task);
            if let Some(ping) = reader.ping.take().filter(|_| stream.unsent.is_empty()) {
                Parser::write_message(&mut stream.unsent, ping, OpCode::Pong, true, true);
                // a connection that has failed says so when it is read
                let _ = stream.poll_send(task);
            }
            // each response of a node states where it ends, so a forged end cuts none short unnoticed
            let Ok(message) = ready!(message) else { return Poll::Ready(Ok(())) };
            *arrived = message;
        }
        buffer.put_slice(&arrived.split_to(arrived.len().min(buffer.remaining())));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(self: Pin<&mut Self>, task: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Opened { stream, reader, .. } = &mut self.get_mut().socket;
        ready!(stream.poll_send(task))?;
        let taken = &bytes[..bytes.len().min(BATCH)];
        if !taken.is_empty() {
            write_message(&mut stream.unsent, Sender::Client, &mut reader.cipher, &[taken])
                .map_err(io::Error::other)?;
        }
        Poll::Ready(Ok(taken.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream = &mut self.get_mut().socket.stream;
        ready!(stream.poll_send(task))?;
        stream.release();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(task))?;
        self.socket.stream.poll_shutdown(task)
    }
}

impl Wire for Tunnel {
    fn tcp(&self) -> &TcpStream {
        self.socket.stream.io.tcp()
    }

    fn identity(&self) -> Option<Identity> {
        self.socket.identity.clone()
    }
}
