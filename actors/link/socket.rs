//! What links need of a transport.

use std::task::{Context, Poll};

use bytes::Bytes;
use chinwag_protocol::{call::CallError, identity::NodeAddr, link::Frames};

use crate::platform::transport::{Replier, TransportFuture, Typed};

/// Carries whole batches to a peer and back, in order.
pub trait Socket {
    /// Returns the next batch that has arrived, or `None` if the connection has ended. An empty batch says that a part of one has arrived.
    fn poll_receive(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>>;

    /// Sends batches while the frames have some and the connection takes them, and wakes the task when it takes more. Returns false if the
    /// connection has ended.
    fn send(&mut self, task: &mut Context<'_>, frames: &mut Frames) -> bool;

    /// Counts the bytes of unfinished answers as memory of the peer. Returns false if there is no room for them.
    fn hold(&mut self, _task: &mut Context<'_>, _bytes: usize) -> bool {
        true
    }

    /// Frees buffers, because the link rests.
    fn release(&mut self) {}

    /// Tells the peer that the link ends on purpose.
    fn close(&mut self, task: &mut Context<'_>);
}

/// How an attempt to open a link has ended.
#[derive(Debug)]
pub enum Dialled<S, I> {
    /// There is a socket, and this is known of the peer.
    Open(S, I),
    /// The peer knows no links.
    Unsupported,
    /// The peer opens no link now. A plain request finds out why.
    Refused,
    /// There is no connection.
    Failed(CallError),
}

/// What links need of a transport.
pub trait Network: 'static {
    /// The socket of a link.
    type Socket: Socket;
    /// What a connection proves of the peer.
    type Identity: Clone;

    /// Opens a socket to a peer.
    fn dial(&self, to: &NodeAddr) -> TransportFuture<Dialled<Self::Socket, Self::Identity>>;

    /// Returns whether the credentials of a connection have been replaced or are about to expire. Its link then gives way to a new one.
    fn is_outdated(&self, _identity: &Self::Identity) -> bool {
        false
    }

    /// Sends a message without a link.
    fn send_plain(&self, to: &NodeAddr, typed: Typed, replier: Replier);
}
