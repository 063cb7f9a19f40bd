//! Encrypts the messages of one WebSocket.
//!
//! A message consists of records, because a message of Noise has at most 65,535 bytes. A record is such a message behind its length in two
//! bytes. Its associated data says whether it is the last one, so nobody can split or join messages. Noise numbers the records, so nobody
//! can repeat, reorder or leave out one either.

use actix_web::web::{BufMut as _, Bytes, BytesMut};
use snow::TransportState;

const LENGTH_BYTES: usize = 2;
const TAG_BYTES: usize = 16;

/// The most bytes that one record carries.
const MAX_RECORD_BYTES: usize = u16::MAX as usize - TAG_BYTES;

/// After how many records each direction changes its key. One key then encrypts at most 4 GiB, far below the limits of AES-GCM.
pub(super) const RECORDS_FOR_A_KEY: u64 = 1 << 16;

/// Both directions of a connection. The default is for a connection without a secret, and changes nothing.
#[derive(Debug, Default)]
pub(in crate::http) struct Cipher {
    state: Option<TransportState>,
    /// Whether TLS encrypts the connection, so that only the first message in each direction has records.
    is_in_tls: bool,
    has_sent: bool,
    has_received: bool,
}

fn records<'a>(parts: &'a [&[u8]]) -> impl Iterator<Item = &'a [u8]> {
    parts.iter().flat_map(|part| part.chunks(MAX_RECORD_BYTES))
}

impl Cipher {
    pub(super) fn new(state: TransportState, is_in_tls: bool) -> Cipher {
        Cipher { state: Some(state), is_in_tls, has_sent: false, has_received: false }
    }

    /// Returns how many bytes [`seal`](Cipher::seal) appends next for these parts.
    pub(in crate::http) fn sealed_length(&self, parts: &[&[u8]]) -> usize {
        let is_clear = self.state.is_none() || (self.is_in_tls && self.has_sent);
        let overhead = if is_clear { 0 } else { LENGTH_BYTES + TAG_BYTES };
        records(parts).map(|record| record.len() + overhead).sum()
    }

    /// Appends the next message, which consists of these parts and is not empty.
    pub(in crate::http) fn seal(&mut self, parts: &[&[u8]], sealed: &mut BytesMut) -> Result<(), snow::Error> {
        let is_left_to_tls = std::mem::replace(&mut self.has_sent, true) && self.is_in_tls;
        let Some(state) = self.state.as_mut().filter(|_| !is_left_to_tls) else {
            for part in parts {
                sealed.put_slice(part);
            }
            return Ok(());
        };
        let mut records = records(parts).peekable();
        while let Some(record) = records.next() {
            let length = record.len() + TAG_BYTES;
            sealed.put_u16(length as u16);
            let start = sealed.len();
            sealed.resize(start + length, 0);
            let is_last = records.peek().is_none();
            state.write_message_with_additional_data(&[u8::from(is_last)], record, &mut sealed[start..])?;
            if state.sending_nonce().is_multiple_of(RECORDS_FOR_A_KEY) {
                state.rekey_outgoing();
            }
        }
        Ok(())
    }

    /// Returns the content of the next message, or `None` if the other end has not sent it so. The connection has to end then.
    pub(in crate::http) fn open(&mut self, message: Bytes) -> Option<Bytes> {
        let is_left_to_tls = self.has_received && self.is_in_tls;
        let Some(state) = self.state.as_mut().filter(|_| !is_left_to_tls) else { return Some(message) };
        // with room for the tags, snow decrypts in place
        let mut content = vec![0; message.len()];
        let mut length = 0;
        let mut rest = &message[..];
        loop {
            let (stated, after) = rest.split_first_chunk()?;
            let (record, after) = after.split_at_checked(u16::from_be_bytes(*stated).into())?;
            let is_last = after.is_empty();
            length +=
                state.read_message_with_additional_data(&[u8::from(is_last)], record, &mut content[length..]).ok()?;
            if state.receiving_nonce().is_multiple_of(RECORDS_FOR_A_KEY) {
                state.rekey_incoming();
            }
            if is_last {
                self.has_received = true;
                content.truncate(length);
                return Some(content.into());
            }
            rest = after;
        }
    }
}
