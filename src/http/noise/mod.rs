//! Connections that a secret encrypts, by the [Noise protocol](https://noiseprotocol.org/noise.html) `Noise_NNpsk0_25519_AESGCM_SHA256`.
//!
//! ```text
//! the request that opens a WebSocket   chinwag-handshake: base64(KEY ID, -> psk, e)   carries the address that was called
//! its response                         chinwag-handshake: base64(<- e, ee)
//! each binary message from then on     records of `cipher.rs`
//! ```
//!
//! The handshake travels with the upgrade, so it costs a link no further round trip. It is inside HTTP, so it reaches a node in an
//! application's server and behind a proxy. Its keys come from a new exchange, so a secret that leaks later opens no recorded connection.
//!
//! A node checks the first message by symmetric keys alone, so a stranger costs it no exchange. Somebody who repeats a recorded first
//! message gets an answer, and can neither read nor write a record. The node runs nothing before the caller's first record.
//!
//! If both ends say that they use TLS, only the first message in each direction is encrypted again. It proves the secret.

mod cipher;
mod exchange;
#[cfg(test)]
mod tests;

use actix_web::http::header::HeaderName;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use chinwag_protocol::{
    PROTOCOL_VERSION,
    auth::{Key, KeyId},
};
use snow::{Builder, HandshakeState};

pub(super) use self::cipher::Cipher;
use self::exchange::Primitives;

/// The header with a message of the handshake.
pub(super) static HANDSHAKE: HeaderName = HeaderName::from_static("chinwag-handshake");

const NOISE_PROTOCOL: &str = "Noise_NNpsk0_25519_AESGCM_SHA256";

/// The longest message of a handshake, in bytes: room for a public key, a tag and the longest name of a host.
const MAX_MESSAGE_BYTES: usize = 512;

/// The end that opens a connection, while it waits for the answer.
pub(super) struct Initiator(HandshakeState);

/// The node that is called, once it has read the first message.
pub(super) struct Responder {
    state: HandshakeState,
    /// The host and port that the caller has meant to reach.
    pub addressee: Vec<u8>,
    caller_has_tls: bool,
}

/// The first message of a handshake, before anything in it is checked.
pub(super) struct Greeting {
    pub key: KeyId,
    message: Vec<u8>,
}

/// Begins a handshake that is valid only for this subprotocol of WebSocket, and this version.
fn begin(
    key: &Key,
    protocol: &str,
    build: impl FnOnce(Builder<'_>) -> Result<HandshakeState, snow::Error>,
) -> Result<HandshakeState, snow::Error> {
    let prologue = format!("{protocol} {PROTOCOL_VERSION}");
    let pre_shared = key.pre_shared();
    let builder = Builder::with_resolver(NOISE_PROTOCOL.parse()?, Box::new(Primitives));
    build(builder.prologue(prologue.as_bytes())?.psk(0, &pre_shared)?)
}

impl Initiator {
    /// Begins a handshake with the node at this host and port. Also returns the value of the header.
    pub(super) fn greet(
        key: &Key,
        protocol: &str,
        addressee: &str,
        has_tls: bool,
    ) -> Result<(Initiator, String), snow::Error> {
        let mut state = begin(key, protocol, |builder| builder.build_initiator())?;
        let mut message = [0; MAX_MESSAGE_BYTES];
        let length = state.write_message(&[&[u8::from(has_tls)], addressee.as_bytes()].concat(), &mut message)?;
        Ok((Initiator(state), BASE64_STANDARD.encode([&key.id().to_bytes(), &message[..length]].concat())))
    }

    /// Reads the header of the response. Returns `None` unless it proves that its sender knows the key.
    pub(super) fn finish(mut self, header: &[u8]) -> Option<Cipher> {
        let mut payload = [0; MAX_MESSAGE_BYTES];
        let length = self.0.read_message(&BASE64_STANDARD.decode(header).ok()?, &mut payload).ok()?;
        Some(Cipher::new(self.0.into_transport_mode().ok()?, payload[..length] == [1]))
    }
}

impl Greeting {
    pub(super) fn parse(header: &[u8]) -> Option<Greeting> {
        let bytes = BASE64_STANDARD.decode(header).ok()?;
        let (key, message) = bytes.split_first_chunk()?;
        (message.len() <= MAX_MESSAGE_BYTES)
            .then(|| Greeting { key: KeyId::from_bytes(*key), message: message.to_vec() })
    }

    /// Returns `None` unless somebody who knows this key has written the message.
    pub(super) fn read(&self, key: &Key, protocol: &str) -> Option<Responder> {
        let mut state = begin(key, protocol, |builder| builder.build_responder()).ok()?;
        let mut payload = [0; MAX_MESSAGE_BYTES];
        let length = state.read_message(&self.message, &mut payload).ok()?;
        let (has_tls, addressee) = payload[..length].split_first()?;
        Some(Responder { state, addressee: addressee.to_vec(), caller_has_tls: *has_tls == 1 })
    }
}

impl Responder {
    /// Ends the handshake. Also returns the value of the header.
    pub(super) fn answer(mut self, has_tls: bool) -> Result<(Cipher, String), snow::Error> {
        // a proxy may end the caller's TLS
        let is_in_tls = has_tls && self.caller_has_tls;
        let mut message = [0; MAX_MESSAGE_BYTES];
        let length = self.state.write_message(&[u8::from(is_in_tls)], &mut message)?;
        Ok((Cipher::new(self.state.into_transport_mode()?, is_in_tls), BASE64_STANDARD.encode(&message[..length])))
    }
}
