//! Reads and writes the messages of a WebSocket. A proxy may cut a message into fragments, and put control frames between them.

use std::task::{Context, Poll};

use actix_http::ws::{CloseCode, CloseReason, OpCode, Parser, ProtocolError};
use actix_web::web::{BufMut as _, Bytes, BytesMut};

use super::stream::{LONGEST, LinkSource};
use crate::http::noise::Cipher;

/// The longest head of a frame.
const HEAD: usize = 14;

/// Reads the messages of one end of a WebSocket.
pub(super) struct Reader {
    is_server: bool,
    /// Decrypts the messages, and encrypts those in the other direction.
    pub cipher: Cipher,
    /// What has arrived of the next frames.
    pub arrived: BytesMut,
    /// The fragments of a message so far.
    fragments: Option<BytesMut>,
    /// The bytes of the last ping that has no pong yet.
    pub ping: Option<Bytes>,
}

/// Why a WebSocket has no further message.
pub(super) enum End {
    /// The peer has closed it on purpose, and waits for a frame with this reason.
    Closed(Option<CloseReason>),
    /// The connection has ended, or a frame has no place on a link. It closes with this code.
    Wrong(CloseCode),
}

impl End {
    pub(super) fn reason(self) -> Option<CloseReason> {
        match self {
            End::Closed(reason) => reason,
            End::Wrong(code) => Some(code.into()),
        }
    }
}

impl Reader {
    pub(super) fn for_server(cipher: Cipher) -> Reader {
        Reader { is_server: true, cipher, arrived: BytesMut::new(), fragments: None, ping: None }
    }

    /// Begins with what has arrived behind the response that opened the WebSocket.
    pub(super) fn for_client(cipher: Cipher, arrived: &[u8]) -> Reader {
        Reader { is_server: false, cipher, arrived: arrived.into(), fragments: None, ping: None }
    }

    fn open(&mut self, message: BytesMut) -> Result<Bytes, End> {
        self.cipher.open(message.freeze()).ok_or(End::Wrong(CloseCode::Policy))
    }

    /// Returns the next message, or an empty one if only a part of it has arrived.
    pub(super) fn poll_message(
        &mut self,
        source: &mut impl LinkSource,
        task: &mut Context<'_>,
    ) -> Poll<Result<Bytes, End>> {
        let wrong = |code| Poll::Ready(Err(End::Wrong(code)));
        let mut has_read = false;
        loop {
            let (is_last, kind, bytes) = match Parser::parse(&mut self.arrived, self.is_server, LONGEST) {
                Ok(Some((is_last, kind, bytes))) => (is_last, kind, bytes.unwrap_or_default()),
                Ok(None) => match source.poll_fill(task, &mut self.arrived) {
                    Poll::Ready(true) => {
                        has_read = true;
                        continue;
                    }
                    Poll::Ready(false) => return wrong(CloseCode::Protocol),
                    // the pings of a proxy are no part of a message
                    Poll::Pending if has_read && (!self.arrived.is_empty() || self.fragments.is_some()) => {
                        return Poll::Ready(Ok(Bytes::new()));
                    }
                    Poll::Pending => return Poll::Pending,
                },
                Err(ProtocolError::Overflow) => return wrong(CloseCode::Size),
                Err(_) => return wrong(CloseCode::Protocol),
            };
            match (kind, &mut self.fragments) {
                (OpCode::Binary, None) if is_last && bytes.is_empty() => return wrong(CloseCode::Protocol),
                (OpCode::Binary, None) if is_last => return Poll::Ready(self.open(bytes)),
                (OpCode::Binary, None) => self.fragments = Some(bytes),
                (OpCode::Continue, Some(message)) if message.len() + bytes.len() > LONGEST => {
                    return wrong(CloseCode::Size);
                }
                (OpCode::Continue, Some(message)) => {
                    message.extend_from_slice(&bytes);
                    if let Some(message) = self.fragments.take_if(|_| is_last) {
                        return Poll::Ready(self.open(message));
                    }
                }
                (OpCode::Ping, _) if is_last => self.ping = Some(bytes.freeze()),
                (OpCode::Pong, _) if is_last => {}
                (OpCode::Close, _) if is_last => {
                    let Ok(reason) = Parser::try_parse_close_payload(&bytes) else { return wrong(CloseCode::Protocol) };
                    return Poll::Ready(Err(End::Closed(reason.map(|reason| reason.code.into()))));
                }
                (OpCode::Text, _) => return wrong(CloseCode::Unsupported),
                _ => return wrong(CloseCode::Protocol),
            }
        }
    }
}

/// The end of a WebSocket that writes a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    /// It masks its messages.
    Client,
    Server,
}

/// Appends a binary message (RFC 6455, 5.2), which is encrypted in its place. The writer of actix-http would need further copies.
pub(super) fn write_message(
    frames: &mut BytesMut,
    sender: Sender,
    cipher: &mut Cipher,
    parts: &[&[u8]],
) -> Result<(), snow::Error> {
    let length = cipher.sealed_length(parts);
    let masked = if sender == Sender::Client { 0x80 } else { 0 };
    frames.reserve(HEAD + length);
    frames.put_u8(0x82);
    match length {
        0..126 => frames.put_u8(masked | length as u8),
        126..65_536 => {
            frames.put_u8(masked | 126);
            frames.put_u16(length as u16);
        }
        _ => {
            frames.put_u8(masked | 127);
            frames.put_u64(length as u64);
        }
    }
    if sender == Sender::Server {
        return cipher.seal(parts, frames);
    }
    let mask = rand::random::<u32>().to_ne_bytes();
    frames.put_slice(&mask);
    let start = frames.len();
    cipher.seal(parts, frames)?;
    let (words, rest) = frames[start..].as_chunks_mut();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask) {
        *byte ^= mask;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Silent;

    impl LinkSource for Silent {
        fn poll_fill(&mut self, _: &mut Context<'_>, _: &mut BytesMut) -> Poll<bool> {
            Poll::Pending
        }
    }

    #[test]
    fn a_frame_that_is_too_long_is_refused_by_its_head() {
        let mut frame = BytesMut::new();
        Parser::write_message(&mut frame, vec![0; LONGEST + 1], OpCode::Binary, true, false);
        let mut task = Context::from_waker(std::task::Waker::noop());
        let read = Reader::for_client(Cipher::default(), &frame[..HEAD]).poll_message(&mut Silent, &mut task);
        assert!(matches!(read, Poll::Ready(Err(End::Wrong(CloseCode::Size)))));
    }

    #[test]
    fn a_masked_message_of_any_length_is_read_by_the_parser_of_actix() {
        for length in [1, 2, 124, 125, 126, 127, 65_535, 65_536, LONGEST] {
            let message = Vec::from_iter((0..length).map(|place| place as u8));
            let mut frames = BytesMut::new();
            write_message(&mut frames, Sender::Client, &mut Cipher::default(), &[&message[..1], &message[1..]])
                .unwrap();
            let read = Parser::parse(&mut frames, true, LONGEST).unwrap();
            assert!(read == Some((true, OpCode::Binary, Some(message[..].into()))) && frames.is_empty(), "{length}");
        }
    }
}
