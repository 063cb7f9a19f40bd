//! Opens a WebSocket to a node.
//!
//! This writes the opening request itself. awc would keep 16 kB of buffers for each link, and take longer to open one than a rumor needs to
//! reach a hundred nodes over open ones.

use std::{io, rc::Rc, sync::Arc};

use actix_http::ws::hash_key;
use actix_web::{http::header::HeaderValue, web::BytesMut};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use chinwag_protocol::{
    PROTOCOL_VERSION,
    auth::KeyId,
    call::{CallError, Client, ErrorCode, ErrorKind, Rights},
    identity::NodeAddr,
    wire::{self, Limits},
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{CALLS, messages::Reader, stream::Stream};
use crate::{
    http::{
        connection::{NotAdmitted, Wire},
        identity::{Identity, SpeaksAs},
        noise::{Cipher, HANDSHAKE, Initiator},
        version::{self, VERSION},
    },
    keys::Keys,
};

/// The longest response to the opening request, in bytes and in headers. A guess: room for what proxies add.
const LONGEST_RESPONSE: usize = 16 << 10;
const MAX_HEADERS: usize = 64;

/// An open WebSocket to a node.
pub(super) struct Opened {
    pub stream: Stream<Box<dyn Wire>>,
    pub reader: Reader,
    pub identity: Option<Identity>,
}

/// Why no WebSocket was opened. The node has got no call.
pub(super) enum NotOpened {
    Broken(io::Error),
    /// The status of the response, and its meaning for a caller with a secret.
    Refused(u16, Box<CallError>),
}

impl From<io::Error> for NotOpened {
    fn from(why: io::Error) -> NotOpened {
        NotOpened::Broken(why)
    }
}

/// The response to the opening request.
struct Response {
    /// The length of its head.
    length: usize,
    status: u16,
    /// Whether it opens the WebSocket that was asked for.
    is_accepted: bool,
    version: Option<HeaderValue>,
    handshake: Vec<u8>,
    /// The error that a node states in the body.
    error: Option<CallError>,
}

/// Asks a node to make a connection a WebSocket of this subprotocol. With keys, it is encrypted.
pub(super) async fn open(
    mut wire: Box<dyn Wire>,
    to: &NodeAddr,
    protocol: &str,
    keys: Option<&Arc<Keys>>,
) -> Result<Opened, NotOpened> {
    let mut identity = wire.identity();
    let host = to.authority();
    let nonce = BASE64_STANDARD.encode(rand::random::<[u8; 16]>());
    let mut request = format!(
        "GET {}{CALLS} HTTP/1.1\r\nhost: {host}\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
         sec-websocket-key: {nonce}\r\nsec-websocket-protocol: {protocol}\r\n{VERSION}: {PROTOCOL_VERSION}\r\n",
        to.prefix()
    );
    let mut initiator = None;
    if let Some(keys) = keys {
        let ring = keys.cluster();
        let key = ring.signing().ok_or_else(|| io::Error::other("there is no secret in the key ring"))?;
        let (begun, header) = Initiator::greet(key, protocol, &host, identity.is_some()).map_err(io::Error::other)?;
        request += &format!("{HANDSHAKE}: {header}\r\n");
        initiator = Some(begun);
        identity = Some(Rc::new(KeyHolder { keys: keys.clone(), key: key.id(), certified: identity }));
    }
    request += "\r\n";
    wire.write_all(request.as_bytes()).await?;
    wire.flush().await?;

    let mut arrived = BytesMut::with_capacity(512);
    let response = loop {
        if wire.read_buf(&mut arrived).await? == 0 {
            return Err(io::Error::other("it closed the connection before it was sent a call").into());
        }
        if wire.is_refusal(&arrived) {
            return Err(NotAdmitted::lacks_tls().into());
        }
        match Response::read(&arrived, &nonce, protocol) {
            Ok(Some(response)) => break response,
            Ok(None) if arrived.len() <= LONGEST_RESPONSE => {}
            _ => return Err(io::Error::other("it does not answer in HTTP").into()),
        }
    };
    let cipher = match initiator {
        _ if !response.is_accepted => None,
        Some(initiator) => initiator.finish(&response.handshake),
        None => Some(Cipher::default()),
    };
    let Some(cipher) = cipher else { return Err(NotOpened::Refused(response.status, Box::new(response.refusal(to)))) };
    Ok(Opened { stream: Stream::new(wire), reader: Reader::for_client(cipher, &arrived[response.length..]), identity })
}

impl Response {
    /// Returns `None` if more has to arrive.
    fn read(bytes: &[u8], nonce: &str, protocol: &str) -> Result<Option<Response>, httparse::Error> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(length) = response.parse(bytes)? else { return Ok(None) };
        let header = |name: &str| {
            let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
            found.map(|header| header.value)
        };
        let status = response.code.unwrap_or_default();
        let version = header(VERSION.as_str()).and_then(|version| HeaderValue::from_bytes(version).ok());
        let mut error = None;
        if version.is_some()
            && let Some(stated) = header("content-length").and_then(|text| str::from_utf8(text).ok()?.parse().ok())
        {
            let Some(body) = bytes[length..].get(..stated) else { return Ok(None) };
            error = wire::decode_pair(body, &Limits::default()).ok().map(|(error, _)| CallError::from_value(error));
        }
        let is_accepted = status == 101
            && header("sec-websocket-accept") == Some(&hash_key(nonce.as_bytes()))
            && header("sec-websocket-protocol") == Some(protocol.as_bytes());
        let handshake = header(HANDSHAKE.as_str()).unwrap_or_default().to_vec();
        Ok(Some(Response { length, status, is_accepted, version, handshake, error }))
    }

    /// Returns the error of the call that needed the connection. Anybody on the network can have written the response, so the error is
    /// never a sign of life, and never says that the call has run.
    fn refusal(self, to: &NodeAddr) -> CallError {
        if let Err(other_version) = version::check_answerer(to, self.version.as_ref()) {
            return other_version;
        }
        let status = self.status;
        match self.error {
            Some(why) if why.is_misdirected() => why,
            Some(why) if why.has_code(ErrorCode::NoSecret) => {
                CallError::new(ErrorKind::Unauthorized, format!("{to}: {why}")).with_code(ErrorCode::NoSecret)
            }
            Some(why) if status == 401 => CallError::new(ErrorKind::Unauthorized, format!("{to}: {why}")),
            Some(why) if status == 403 && why.kind == ErrorKind::Unauthorized => {
                let message = format!("{to} has no secret, and its caller has one: {why}");
                CallError::new(ErrorKind::Unauthorized, message).with_code(ErrorCode::NoSecret)
            }
            Some(why) => CallError::new(ErrorKind::Unreachable, format!("{to}: {why}")),
            None if matches!(status, 502..=504) => CallError::new(
                ErrorKind::Unreachable,
                format!("{to}: a proxy answers for the node, with the status {status}"),
            ),
            None => {
                let message = format!(
                    "{to} does not prove that it knows the secret (status {status}), so it was sent no call; a proxy has to pass \
                     WebSockets, and a node of the JavaScript reference needs --admit"
                );
                CallError::new(ErrorKind::Unauthorized, message).with_code(ErrorCode::NoSecret)
            }
        }
    }
}

/// A node that has proved to know a key. It may speak as any node, unless its certificate says otherwise.
#[derive(Debug)]
struct KeyHolder {
    keys: Arc<Keys>,
    key: KeyId,
    certified: Option<Identity>,
}

impl SpeaksAs for KeyHolder {
    fn check_speaks_as(&self, node: &NodeAddr) -> Result<(), String> {
        self.certified.as_ref().map_or(Ok(()), |certified| certified.check_speaks_as(node))
    }

    fn client(&self) -> Client {
        self.certified.as_ref().map_or(Client::NODE, |certified| certified.client())
    }

    fn rights(&self) -> Rights {
        self.certified.as_ref().map_or(Rights::ALL, |certified| certified.rights())
    }

    fn check_valid(&self) -> Result<(), String> {
        self.certified.as_ref().map_or(Ok(()), |certified| certified.check_valid())
    }

    fn is_outdated(&self) -> bool {
        !self.keys.is_in_use(self.key) || self.certified.as_ref().is_some_and(|certified| certified.is_outdated())
    }
}
