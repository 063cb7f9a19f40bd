//! The bytes that are under way on simulated connections.

use std::{cell::RefCell, collections::VecDeque, rc::Weak, task::Waker};

use chinwag_actors::link::Bytes;
use tokio::time::Instant;

/// One direction of a connection.
#[derive(Default)]
pub(crate) struct Pipe {
    /// What is under way, and when it arrives. `None` is the end of the connection.
    pub under_way: VecDeque<(Instant, Option<Bytes>)>,
    /// When the last byte has left.
    pub free_at: Option<Instant>,
    /// When the last entries of `under_way` leave the line of their sender, if nodes have lines.
    pub departures: VecDeque<Instant>,
    pub reader: Option<Waker>,
}

impl Pipe {
    pub(crate) fn push(&mut self, arrival: Instant, batch: Option<Bytes>) {
        self.under_way.push_back((arrival, batch));
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    /// Drops what still waits on the line of the sender.
    pub(crate) fn drop_queued(&mut self) {
        let queued = self.departures.drain(..).filter(|departure| *departure > Instant::now()).count();
        self.under_way.truncate(self.under_way.len().saturating_sub(queued));
    }
}

/// The pipes of a network, each with its sender and its receiver.
pub(crate) type Pipes = RefCell<Vec<([usize; 2], Weak<RefCell<Pipe>>)>>;
