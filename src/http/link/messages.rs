//! Reads the frames of a WebSocket as messages. A proxy may cut a message into fragments, and put control frames between them.

use actix_http::ws::{CloseCode, CloseReason, Frame, Item};
use actix_web::web::{Bytes, BytesMut};
use chinwag_protocol::link::BATCH;

/// The longest message: a batch and its signature.
pub(super) const LONGEST: usize = BATCH + 64;

/// What a frame means.
pub(super) enum Read {
    Message(Bytes),
    /// The peer waits for a pong with these bytes.
    Ping(Bytes),
    /// The peer has closed the link on purpose, and waits for a frame with this reason.
    Close(Option<CloseReason>),
    /// The frame has no place on a link, which closes with this code.
    Wrong(CloseCode),
    Nothing,
}

/// The fragments of a message so far.
#[derive(Default)]
pub(super) struct Fragments(Option<BytesMut>);

impl Fragments {
    pub(super) fn read(&mut self, frame: Frame) -> Read {
        let (fragment, is_last) = match (frame, self.0.is_some()) {
            (Frame::Binary(message), false) => return Read::Message(message),
            (Frame::Ping(bytes), _) => return Read::Ping(bytes),
            (Frame::Pong(_), _) => return Read::Nothing,
            (Frame::Close(reason), _) => return Read::Close(reason.map(|reason| reason.code.into())),
            (Frame::Text(_) | Frame::Continuation(Item::FirstText(_)), _) => {
                return Read::Wrong(CloseCode::Unsupported);
            }
            (Frame::Continuation(Item::FirstBinary(fragment)), false)
            | (Frame::Continuation(Item::Continue(fragment)), true) => (fragment, false),
            (Frame::Continuation(Item::Last(fragment)), true) => (fragment, true),
            (Frame::Binary(_) | Frame::Continuation(_), _) => return Read::Wrong(CloseCode::Protocol),
        };
        let message = self.0.get_or_insert_default();
        if message.len() + fragment.len() > LONGEST {
            return Read::Wrong(CloseCode::Size);
        }
        message.extend_from_slice(&fragment);
        self.0.take_if(|_| is_last).map_or(Read::Nothing, |message| Read::Message(message.freeze()))
    }
}
