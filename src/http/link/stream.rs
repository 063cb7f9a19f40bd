//! The bytes of a link's connection. A connection at rest holds no buffer, so that a node can keep many.

use std::{
    io,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
    time::Duration,
};

use actix_web::web::{Buf as _, BufMut as _, BytesMut};
use chinwag_protocol::link::BATCH;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};

/// The longest message of a WebSocket: a batch, and what encryption adds to its few records.
pub(super) const LONGEST: usize = BATCH + 128;

/// The least room for a read. Most batches fit.
const LEAST_ROOM: usize = 1_000;

/// The pause between the probes with which the system asks a silent peer whether a connection still exists. A guess.
const PROBE_PAUSE: Duration = Duration::from_secs(5);

/// Lets the system probe a connection that has been unused for this long. That keeps it known to a NAT, and ends it if the peer's host is
/// gone, and neither wakes the node.
pub(in crate::http) fn keep_alive(socket: SockRef<'_>, after: Duration) -> io::Result<()> {
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(after).with_interval(PROBE_PAUSE))
}

/// What a link reads from.
pub(super) trait LinkSource {
    /// Appends what has arrived. Returns false if the connection has ended.
    fn poll_fill(&mut self, task: &mut Context<'_>, arrived: &mut BytesMut) -> Poll<bool>;
}

/// A connection, with what it has not taken yet.
pub(super) struct Stream<T> {
    pub io: T,
    /// The most bytes of one read.
    pub most_read: usize,
    pub unsent: BytesMut,
    needs_flush: bool,
    /// The room for the next read, which follows the size of the last ones.
    room: usize,
}

impl<T: AsyncWrite + Unpin> Stream<T> {
    pub(super) fn new(io: T) -> Stream<T> {
        Stream { io, most_read: usize::MAX, unsent: BytesMut::new(), needs_flush: false, room: LEAST_ROOM }
    }

    /// Frees the buffer, unless it has bytes to send.
    pub(super) fn release(&mut self) {
        if self.unsent.is_empty() {
            self.unsent = BytesMut::new();
        }
    }

    pub(super) fn poll_send(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            self.needs_flush = true;
            match ready!(Pin::new(&mut self.io).poll_write(task, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.unsent.advance(count),
            }
        }
        if self.needs_flush {
            ready!(Pin::new(&mut self.io).poll_flush(task))?;
            self.needs_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_shutdown(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(task)
    }
}

impl<T: AsyncRead + Unpin> LinkSource for Stream<T> {
    fn poll_fill(&mut self, task: &mut Context<'_>, arrived: &mut BytesMut) -> Poll<bool> {
        if arrived.is_empty() {
            *arrived = BytesMut::with_capacity(self.room);
        } else {
            arrived.reserve(LEAST_ROOM);
        }
        let Poll::Ready(read) = pin!(self.io.read_buf(&mut (&mut *arrived).limit(self.most_read))).poll(task) else {
            if arrived.is_empty() {
                *arrived = BytesMut::new();
            }
            return Poll::Pending;
        };
        // a read that leaves room shows that no further one is needed
        self.room =
            (arrived.len() + arrived.len() / 2).max(self.room - self.room / 4).clamp(LEAST_ROOM, LONGEST / 4 * 3);
        Poll::Ready(read.is_ok_and(|count| count > 0))
    }
}
