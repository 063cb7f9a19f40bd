//! Tells a subscription that its client still reads.
//!
//! A subscriber gets a gap once it has taken nothing for the stall time. A stream takes its next message only when the buffers of both
//! systems have room for the last one. That can take much longer, although the client reads all the time.

use std::{net::SocketAddr, rc::Rc, time::Duration};

use tokio::{sync::Notify, time::sleep};

use crate::http::{socket::SocketOf, vanishing::SocketTask};

/// How often the socket is asked within the stall time. A client that has stopped holds up publishers for that much longer.
const POLLS_PER_STALL: u32 = 8;

/// Watches how a client reads, until it is dropped.
pub(super) struct ReadProgress {
    sent: Rc<Notify>,
    _task: SocketTask,
}

impl ReadProgress {
    /// Calls `has_read` whenever the client is seen to have read more.
    pub(super) fn watch(
        socket: SocketOf,
        client: SocketAddr,
        stall_time: Duration,
        has_read: impl Fn() + 'static,
    ) -> ReadProgress {
        let sent = Rc::new(Notify::new());
        let pause = (stall_time / POLLS_PER_STALL).max(Duration::from_millis(10));
        let more = sent.clone();
        let looking = async move {
            let mut last = None;
            loop {
                sleep(pause).await;
                let Some(position) = socket.position(client) else { return };
                if last.replace(position) != Some(position) {
                    has_read();
                } else if !position.is_behind {
                    // an idle stream costs nothing
                    more.notified().await;
                }
            }
        };
        ReadProgress { sent, _task: SocketTask::spawn(looking) }
    }

    /// Notes that the client has more to read.
    pub(super) fn note_sent(&self) {
        self.sent.notify_one();
    }
}
