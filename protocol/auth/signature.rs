//! Stamps: what the header `Authorization` of a signed request states, and what its signature covers.

use hmac::{Hmac, Mac as _};
use sha2::{Digest as _, Sha256};

use super::{Challenge, Key, KeyId};

/// The scheme of the headers `Authorization` and `WWW-Authenticate`.
pub const SCHEME: &str = "Chinwag ";

/// The hash of a body.
pub type Digest = [u8; 32];

/// The length of a stamp in bytes.
const STAMP_BYTES: usize = 84;

/// The length of a stamp as text.
pub const STAMP_DIGITS: usize = 2 * STAMP_BYTES;

/// The length of a signature in bytes: half of the MAC, which is as hard to guess as a key of 128 bits.
const MAC_BYTES: usize = 16;

/// Hashes a body as it arrives.
///
/// ```
/// use chinwag_protocol::auth::BodyHasher;
/// let mut hasher = BodyHasher::default();
/// hasher.update(b"[");
/// hasher.update(b"]");
/// assert_eq!(hasher.finish(), BodyHasher::hash(b"[]"));
/// ```
#[derive(Clone, Debug, Default)]
pub struct BodyHasher(Sha256);

impl BodyHasher {
    /// Returns the hash of a whole body.
    pub fn hash(body: &[u8]) -> Digest {
        Sha256::digest(body).into()
    }

    /// Takes the next part of the body.
    pub fn update(&mut self, part: &[u8]) {
        self.0.update(part);
    }

    /// Returns the hash of all parts.
    pub fn finish(self) -> Digest {
        self.0.finalize().into()
    }
}

/// The parts of a request that its signature covers, except for the body, whose hash is in the [`Stamp`].
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The method of HTTP.
    pub method: &'a str,
    /// The node addressed, as in the header `Host`.
    pub host: &'a [u8],
    /// The path and the query, without the prefix of the node.
    pub path: &'a str,
    /// The values of the headers that change what the call means, in an order on which both sides agree. A header that the request
    /// does not have is empty.
    pub headers: [&'a [u8]; 4],
}

/// What a signed request states of itself: who signed it, when, and as which request of a session.
///
/// ```
/// use chinwag_protocol::auth::{Challenge, Key, KeyRole, Stamp, Subject};
///
/// let key = Key::new("a-secret-of-sufficient-length", KeyRole::Cluster).unwrap();
/// let subject = Subject { method: "PUT", host: b"127.0.0.1:8080", path: "/local/status/get", headers: [b""; 4] };
/// let stamp = Stamp::sign(&key, Challenge::default(), 1, 1_763_841_270_123, [7; 32], &subject);
/// let read = Stamp::parse(&stamp.to_text()).unwrap();
/// assert!(read.is_signed_by(&key, &subject));
/// assert!(!read.is_signed_by(&key, &Subject { path: "/local/status/stop", ..subject }));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The key of the signature.
    pub key: KeyId,
    /// The session of the request. The default one is no session, and asks for a challenge.
    pub session: Challenge,
    /// The number of the request in its session, from 1 on.
    pub number: u64,
    /// The time of the signature by the sender's clock, in milliseconds since 1970.
    pub time: u64,
    /// The hash of the body.
    pub body: Digest,
    mac: [u8; MAC_BYTES],
}

impl Stamp {
    /// Signs a request at this `time`, in milliseconds since 1970.
    pub fn sign(key: &Key, session: Challenge, number: u64, time: u64, body: Digest, subject: &Subject<'_>) -> Stamp {
        let mut stamp = Stamp { key: key.id(), session, number, time, body, mac: [0; MAC_BYTES] };
        let mac = stamp.mac(key, subject).finalize().into_bytes();
        stamp.mac.copy_from_slice(&mac[..MAC_BYTES]);
        stamp
    }

    /// Returns whether this key signed this request. The time that this takes does not depend on where a wrong signature differs.
    pub fn is_signed_by(&self, key: &Key, subject: &Subject<'_>) -> bool {
        self.mac(key, subject).verify_truncated_left(&self.mac).is_ok()
    }

    /// No part can contain a line break, so each text can be split in only one way.
    fn mac(&self, key: &Key, subject: &Subject<'_>) -> Hmac<Sha256> {
        let Subject { method, host, path, headers } = subject;
        let mut mac = key.signer();
        for part in [method.as_bytes(), host, path.as_bytes()].iter().chain(headers) {
            mac.update(part);
            mac.update(b"\n");
        }
        mac.update(&self.covered());
        mac
    }

    /// The numbers that the signature covers.
    fn covered(&self) -> [u8; 64] {
        let mut bytes = [0; 64];
        bytes[..16].copy_from_slice(&self.session.to_bytes());
        bytes[16..24].copy_from_slice(&self.number.to_be_bytes());
        bytes[24..32].copy_from_slice(&self.time.to_be_bytes());
        bytes[32..].copy_from_slice(&self.body);
        bytes
    }

    /// Returns the text of the header `Authorization`, without its scheme.
    pub fn to_text(&self) -> [u8; STAMP_DIGITS] {
        let mut bytes = [0; STAMP_BYTES];
        bytes[..4].copy_from_slice(&self.key.to_bytes());
        bytes[4..68].copy_from_slice(&self.covered());
        bytes[68..].copy_from_slice(&self.mac);
        let mut text = [0; STAMP_DIGITS];
        for (byte, digits) in bytes.iter().zip(text.as_chunks_mut::<2>().0) {
            const DIGITS: &[u8; 16] = b"0123456789abcdef";
            *digits = [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]];
        }
        text
    }

    /// Reads the text of a header, without its scheme. Returns `None` for any text that [`to_text`](Stamp::to_text) does not
    /// write.
    pub fn parse(text: &[u8]) -> Option<Stamp> {
        let mut bytes = [0; STAMP_BYTES];
        if text.iter().any(u8::is_ascii_uppercase) {
            return None;
        }
        hex::decode_to_slice(text, &mut bytes).ok()?;
        let (key, rest) = bytes.split_first_chunk::<4>()?;
        let (session, rest) = rest.split_first_chunk::<16>()?;
        let (number, rest) = rest.split_first_chunk::<8>()?;
        let (time, rest) = rest.split_first_chunk::<8>()?;
        let (body, mac) = rest.split_first_chunk::<32>()?;
        Some(Stamp {
            key: KeyId::from_bytes(*key),
            session: Challenge::from_bytes(*session),
            number: u64::from_be_bytes(*number),
            time: u64::from_be_bytes(*time),
            body: *body,
            mac: mac.try_into().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::KeyRole;

    const SUBJECT: Subject<'_> = Subject {
        method: "PUT",
        host: b"127.0.0.1:8080",
        path: "/all/status/get?a=b",
        headers: [b"5000", b"0", b"id-1", b""],
    };

    fn key(secret: &str) -> Key {
        Key::new(secret, KeyRole::Cluster).unwrap()
    }

    fn stamp() -> Stamp {
        let session = Challenge::from_bytes(*b"0123456789abcdef");
        Stamp::sign(&key("the-secret-of-the-kitchen"), session, 7, 1_763_841_270_123, [9; 32], &SUBJECT)
    }

    #[test]
    fn a_signature_covers_every_part_of_a_request() {
        let stamp = stamp();
        let own = key("the-secret-of-the-kitchen");
        assert!(stamp.is_signed_by(&own, &SUBJECT));
        assert!(!stamp.is_signed_by(&key("the-secret-of-the-cellar"), &SUBJECT));
        let [deadline, depth, request, rights] = SUBJECT.headers;
        for (part, changed) in [
            ("method", Subject { method: "GET", ..SUBJECT }),
            ("host", Subject { host: b"127.0.0.1:8081", ..SUBJECT }),
            ("path", Subject { path: "/all/status/stop?a=b", ..SUBJECT }),
            ("query", Subject { path: "/all/status/get?a=c", ..SUBJECT }),
            ("deadline", Subject { headers: [b"6000", depth, request, rights], ..SUBJECT }),
            ("depth", Subject { headers: [deadline, b"1", request, rights], ..SUBJECT }),
            ("request", Subject { headers: [deadline, depth, b"id-2", rights], ..SUBJECT }),
            ("rights", Subject { headers: [deadline, depth, request, b"3"], ..SUBJECT }),
            ("place of a header", Subject { headers: [deadline, depth, rights, request], ..SUBJECT }),
        ] {
            assert!(!stamp.is_signed_by(&own, &changed), "{part}");
        }
        for (part, changed) in [
            ("session", Stamp { session: Challenge::default(), ..stamp }),
            ("number", Stamp { number: 8, ..stamp }),
            ("time", Stamp { time: 0, ..stamp }),
            ("body", Stamp { body: [8; 32], ..stamp }),
            ("mac", Stamp { mac: [0; MAC_BYTES], ..stamp }),
        ] {
            assert!(!changed.is_signed_by(&own, &SUBJECT), "{part}");
        }
    }

    #[test]
    fn a_stamp_is_read_from_its_own_text_only() {
        let text = stamp().to_text();
        assert_eq!(Stamp::parse(&text), Some(stamp()));
        for broken in [&text[1..], &text[..text.len() - 2], b"", &[&text[..], b"00"].concat(), &[b'x'; STAMP_DIGITS]] {
            assert_eq!(Stamp::parse(broken), None, "{}", String::from_utf8_lossy(broken));
        }
        assert_eq!(Stamp::parse(&text.to_ascii_uppercase()), None);
    }
}
