//! Signatures of the messages of one connection.

use std::time::Duration;

use blake3::{Hash, Hasher};
use hmac::Mac as _;

use super::{Key, KeyId, KeyRole, MAX_AGE};

/// The length of a signature in bytes.
const TAG_BYTES: usize = blake3::OUT_LEN;

/// The length of the time in bytes, which is in milliseconds since the connection was opened.
const TIME_BYTES: usize = 8;

/// What the first byte of a message says.
const UNSIGNED: u8 = 0;
const SIGNED: u8 = 1;

/// One end of a connection over which one side sends signed messages.
///
/// The key of the signatures is derived from the cluster's key, the node addressed, and the nonce that this node chose for the
/// connection. Each signature is the [keyed hash of BLAKE3](https://github.com/BLAKE3-team/BLAKE3-specs) over the number of the message,
/// the time and the message. So a message is valid once, in its place, and on its connection only: nobody can insert, change, repeat or
/// leave out one. Such a hash takes a sixth of the time of the HMAC that signs a request.
///
/// Nobody can hold a message back for longer than [`MAX_AGE`] either. Both ends measure the time since the connection was opened, so
/// their clocks can differ.
///
/// ```
/// use chinwag_protocol::auth::{Key, KeyRole, Messages, Signer};
///
/// let key = Key::new("a-secret-of-sufficient-length", KeyRole::Cluster)?;
/// let [mut sender, mut receiver] = [(); 2].map(|()| Messages::new(b"127.0.0.1:8080", [7; 16]));
/// // the first message is sent after a second, and arrives a second later
/// let [sent_at, arrived_at] = [1, 2].map(std::time::Duration::from_secs);
/// let sent = sender.sign(Some(&key), sent_at, b"a call");
/// let (signer, message) = receiver.read(&sent, arrived_at, |id| (id == key.id()).then(|| key.clone())).unwrap();
/// assert_eq!((signer, message), (Signer::Key(KeyRole::Cluster), &b"a call"[..]));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Messages {
    /// What the derived keys depend on.
    context: Vec<u8>,
    /// The number of messages so far.
    count: u64,
    /// What is derived from the key that was used last.
    derived: Option<(KeyId, [u8; blake3::KEY_LEN])>,
}

/// The sender that signed a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signer {
    /// Nobody.
    Nobody,
    /// Somebody with a key for this.
    Key(KeyRole),
    /// The signature is not valid, or the key with this id is not known.
    Unknown(KeyId),
}

impl Messages {
    /// The messages of a connection to this host, for which the node has chosen this nonce. No two connections have the same.
    pub fn new(host: &[u8], nonce: [u8; 16]) -> Messages {
        // no method of HTTP has this name, so nothing that signs a request is such a key
        let context = [b"MESSAGES\n", host, b"\n", &nonce].concat();
        Messages { context, count: 0, derived: None }
    }

    /// Returns a message as it is sent, signed if there is a key. `now` is the time since the connection was opened.
    pub fn sign(&mut self, key: Option<&Key>, now: Duration, message: &[u8]) -> Vec<u8> {
        [&self.signature(key, now, message), message].concat()
    }

    /// Returns what is sent in front of `message`, which signs it if there is a key.
    pub fn signature(&mut self, key: Option<&Key>, now: Duration, message: &[u8]) -> Vec<u8> {
        self.signature_of_parts(key, now, &[message])
    }

    /// Returns what is sent in front of a message in several parts, which signs it if there is a key.
    pub fn signature_of_parts(&mut self, key: Option<&Key>, now: Duration, message: &[&[u8]]) -> Vec<u8> {
        self.count += 1;
        let mut sent = Vec::with_capacity(1 + 4 + TAG_BYTES + TIME_BYTES);
        match key {
            None => sent.push(UNSIGNED),
            Some(key) => {
                sent.push(SIGNED);
                let time = milliseconds(now).to_be_bytes();
                sent.extend_from_slice(&key.id().to_bytes());
                sent.extend_from_slice(self.tag(key, time, message).as_bytes());
                sent.extend_from_slice(&time);
            }
        }
        sent
    }

    /// Reads the next message, and finds out who signed it. `now` is the time since the connection was opened, and `find` returns the
    /// key with an id. Returns `None` if what was sent is no message, or has been on its way for too long.
    pub fn read<'a>(
        &mut self,
        sent: &'a [u8],
        now: Duration,
        find: impl FnOnce(KeyId) -> Option<Key>,
    ) -> Option<(Signer, &'a [u8])> {
        self.count += 1;
        let (kind, rest) = sent.split_first()?;
        match *kind {
            UNSIGNED => Some((Signer::Nobody, rest)),
            SIGNED => {
                let (id, rest) = rest.split_first_chunk::<4>()?;
                let (tag, rest) = rest.split_first_chunk::<TAG_BYTES>()?;
                let (time, message) = rest.split_first_chunk::<TIME_BYTES>()?;
                let id = KeyId::from_bytes(*id);
                // hashes are compared in constant time
                let is_valid = |key: &Key| self.tag(key, *time, &[message]) == Hash::from_bytes(*tag);
                let signer = find(id).filter(is_valid).map_or(Signer::Unknown(id), |key| Signer::Key(key.role()));
                let is_late = milliseconds(now) > u64::from_be_bytes(*time).saturating_add(milliseconds(MAX_AGE));
                (!is_late).then_some((signer, message))
            }
            _ => None,
        }
    }

    /// Returns the signature of the message that is signed or read now.
    fn tag(&mut self, key: &Key, time: [u8; TIME_BYTES], message: &[&[u8]]) -> Hash {
        let derived = match self.derived {
            Some((id, derived)) if id == key.id() => derived,
            _ => {
                let mut mac = key.signer();
                mac.update(&self.context);
                let derived = mac.finalize().into_bytes().into();
                self.derived = Some((key.id(), derived));
                derived
            }
        };
        let mut hasher = Hasher::new_keyed(&derived);
        hasher.update(&self.count.to_be_bytes()).update(&time);
        message.iter().fold(&mut hasher, |hasher, part| hasher.update(part)).finalize()
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl std::fmt::Debug for Messages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Messages").field("count", &self.count).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    fn key(secret: &str) -> Key {
        Key::new(secret, KeyRole::Cluster).unwrap()
    }

    /// Whether a connection with this host and nonce takes each of these messages for signed.
    fn valid(host: &str, nonce: u8, messages: &[&[u8]]) -> Vec<bool> {
        let mut receiver = Messages::new(host.as_bytes(), [nonce; 16]);
        let find = |_| Some(key("the-secret-of-the-kitchen"));
        let signer = |sent| Some(receiver.read(sent, NOW, find)?.0);
        messages.iter().copied().map(signer).map(|signer| signer == Some(Signer::Key(KeyRole::Cluster))).collect()
    }

    #[test]
    fn a_message_is_valid_once_in_its_place_and_on_its_connection() {
        let own = key("the-secret-of-the-kitchen");
        let mut sender = Messages::new(b"127.0.0.1:8080", [7; 16]);
        let [one, two] = [&b"one"[..], b"two"].map(|text| sender.sign(Some(&own), NOW, text));
        assert_eq!(valid("127.0.0.1:8080", 7, &[&one, &two]), [true, true]);
        assert_eq!(valid("127.0.0.1:8080", 7, &[&one, &one]), [true, false], "repeated");
        assert_eq!(valid("127.0.0.1:8080", 7, &[&two]), [false], "the first one was left out");
        assert_eq!(valid("127.0.0.1:8081", 7, &[&one]), [false], "another node");
        assert_eq!(valid("127.0.0.1:8080", 8, &[&one]), [false], "another connection");
        for place in 5..one.len() {
            let mut changed = one.clone();
            changed[place] ^= 1;
            assert_eq!(valid("127.0.0.1:8080", 7, &[&changed]), [false], "changed at {place}");
        }
    }

    #[test]
    fn a_message_that_was_held_back_is_no_message() {
        let own = key("the-secret-of-the-kitchen");
        let arrives_after = |time: Duration| {
            let [mut sender, mut receiver] = [(); 2].map(|()| Messages::new(b"localhost", [0; 16]));
            let sent = sender.sign(Some(&own), NOW, b"text");
            receiver.read(&sent, NOW + time, |_| Some(own.clone())).is_some()
        };
        assert!(arrives_after(Duration::ZERO) && arrives_after(MAX_AGE));
        assert!(!arrives_after(MAX_AGE + Duration::from_millis(1)));
    }

    #[test]
    fn keys_can_change_between_messages_and_other_keys_are_unknown() {
        let keys = ["the-secret-of-the-kitchen", "the-secret-of-the-cellar", "a-secret-of-somebody-else"].map(key);
        let [mut sender, mut receiver] = [(); 2].map(|()| Messages::new(b"localhost", [0; 16]));
        let mut signer = |key: Option<&Key>| {
            let sent = sender.sign(key, NOW, b"text");
            receiver.read(&sent, NOW, |id| keys[..2].iter().find(|key| key.id() == id).cloned()).unwrap().0
        };
        for (place, expected) in [(0, true), (1, true), (2, false), (0, true), (1, true)] {
            let key = &keys[place];
            let signer = signer(Some(key));
            assert_eq!(signer, if expected { Signer::Key(KeyRole::Cluster) } else { Signer::Unknown(key.id()) });
        }
        assert_eq!(signer(None), Signer::Nobody);
        for text in [&b""[..], &[2, 3], &[1], &[1; 20]] {
            assert_eq!(receiver.read(text, NOW, |_| None), None, "{text:?}");
        }
    }
}
