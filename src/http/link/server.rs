//! The socket of a link on the node that is called.

use std::{
    rc::Rc,
    task::{Context, Poll},
};

use actix_http::ws::{CloseCode, OpCode, Parser};
use actix_web::web::BytesMut;
use chinwag_actors::link::Serving;

use super::{
    batches::{BatchReader, Reading},
    caller::{Caller, Held},
    idle::Idle,
    messages::{Reader, Sender, write_message},
    stream::LinkSource,
};
use crate::http::{accepted::RequestGuard, gate::Admitted, request::Head, served::Served};

/// A link on the node that is called.
pub(in crate::http) struct ServedLink {
    serving: Serving,
    socket: BatchReader,
    idle: Idle,
    /// The memory of unfinished messages and of answers that wait.
    held: Option<Held>,
    asking: Option<RequestGuard>,
    /// Set while the link has calls under way.
    busy: Option<chinwag_actors::work::WorkToken>,
    is_over: bool,
}

impl ServedLink {
    /// Returns the link that a request has opened. `asking` is held until the link ends.
    pub(super) fn new(
        request: Head<'_>,
        admitted: &Admitted,
        Served { node, crossing, state, .. }: &Served,
        reader: Reader,
        asking: Option<RequestGuard>,
    ) -> ServedLink {
        let socket = BatchReader {
            caller: Rc::new(Caller::new(request, node, crossing, state)),
            reader,
            credentials: state.gate.credentials(request, admitted),
            rights: Ok(admitted.rights),
            has_calls: false,
            batches: 0,
            close: Some(CloseCode::Protocol.into()),
        };
        let serving = Serving::new(state.limits.for_transfers().bytes, state.longest, state.callers.clone());
        ServedLink { serving, socket, idle: Idle::new(), held: None, asking, busy: None, is_over: false }
    }

    pub(super) fn reader(&mut self) -> &mut Reader {
        &mut self.socket.reader
    }

    /// Returns the next frames to send, or `None` when the link has ended.
    pub(super) fn poll(&mut self, source: &mut impl LinkSource, task: &mut Context<'_>) -> Poll<Option<BytesMut>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        self.socket.has_calls = self.serving.under_way() > 0;
        let polled = self.serving.poll(&mut Reading(&mut self.socket, source), task);
        self.set_busy(self.serving.under_way() > 0 || polled.is_ready());
        let memory = &self.socket.caller.memory;
        let mut frames = BytesMut::new();
        if self.held.as_ref().map_or(0, |held| held.1) != self.serving.held() {
            self.held = None;
            self.held = memory.hold(self.serving.held());
        }
        if let Some(ping) = self.socket.reader.ping.take() {
            Parser::write_message(&mut frames, ping, OpCode::Pong, true, false);
        }
        let close = match polled {
            _ if !memory.has_room(self.held.is_some() || self.serving.held() == 0, task) => {
                Some(Some(CloseCode::Again.into()))
            }
            Poll::Ready(Some(batch)) => {
                if write_message(&mut frames, Sender::Server, &mut self.socket.reader.cipher, &[&batch]).is_err() {
                    return Poll::Ready(None);
                }
                None
            }
            Poll::Ready(None) => Some(self.socket.close.take()),
            Poll::Pending => self
                .idle
                .is_over(task, self.socket.batches, self.busy.is_some())
                .then(|| Some(CloseCode::Normal.into())),
        };
        if let Some(reason) = close {
            Parser::write_close(&mut frames, reason, false);
            self.is_over = true;
        }
        if frames.is_empty() { Poll::Pending } else { Poll::Ready(Some(frames)) }
    }

    /// Tells the connection and a server that stops whether the link has calls under way.
    fn set_busy(&mut self, is_busy: bool) {
        if self.busy.is_some() != is_busy {
            if let Some(asking) = &self.asking {
                asking.set_busy(is_busy);
            }
            self.busy = if is_busy { Some(self.socket.caller.state.under_way.begin()) } else { None };
        }
    }
}

impl Drop for ServedLink {
    fn drop(&mut self) {
        self.set_busy(false);
    }
}
