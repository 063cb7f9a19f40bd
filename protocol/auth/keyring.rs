//! Keys: secrets from which signatures and encrypted connections are made, and what each of them allows.

use std::{fmt, sync::Arc};

use chacha20poly1305::{
    KeyInit as _, XChaCha20Poly1305,
    aead::{Aead as _, Payload},
};
use hmac::{Hmac, Mac as _};
use sha2::Sha256;

/// The length of the shortest secret in bytes. `chinwag keys generate` makes secrets of 32 random bytes.
pub const MIN_SECRET_BYTES: usize = 16;

/// The length of the longest secret in bytes.
const MAX_SECRET_BYTES: usize = 1_024;

/// The most keys in a ring. A change of keys needs two.
const MAX_KEYS: usize = 16;

/// The length of the nonce in front of an encrypted secret.
const NONCE_BYTES: usize = 24;

/// What encrypts a secret is not a signature, whatever it contains.
const INSTALLING: &[u8] = b"chinwag install a key";

/// Identifies a key. It reveals nothing of the secret that a signature does not reveal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId([u8; 4]);

impl KeyId {
    /// Returns the bytes that a stamp has.
    pub fn to_bytes(self) -> [u8; 4] {
        self.0
    }

    /// Reads the bytes of a stamp.
    pub fn from_bytes(bytes: [u8; 4]) -> KeyId {
        KeyId(bytes)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::str::FromStr for KeyId {
    type Err = KeyringError;

    fn from_str(text: &str) -> Result<KeyId, KeyringError> {
        let mut bytes = [0; 4];
        // the text may be a secret that somebody mistook for an id, so no error shows it
        hex::decode_to_slice(text, &mut bytes).map_err(|_| KeyringError::NotAnId)?;
        Ok(KeyId(bytes))
    }
}

/// The kind of program that a key is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyRole {
    /// Programs that may only read the state of nodes.
    Reader,
    /// Programs that may call every service and are not nodes.
    Tool,
    /// The nodes of the cluster.
    Cluster,
}

/// A secret, and what is derived from it. It never shows the secret.
#[derive(Clone)]
pub struct Key {
    id: KeyId,
    role: KeyRole,
    secret: Arc<str>,
    /// HMAC with the key's state computed, which would take as long as a short message.
    signer: Hmac<Sha256>,
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        self.role == other.role && self.secret == other.secret
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").field("id", &self.id).field("role", &self.role).finish_non_exhaustive()
    }
}

impl Key {
    /// Reads a secret: a word of at least [`MIN_SECRET_BYTES`].
    ///
    /// # Errors
    /// [`KeyringError`], which does not show the secret.
    pub fn new(secret: &str, role: KeyRole) -> Result<Key, KeyringError> {
        let length = secret.len();
        if !(MIN_SECRET_BYTES..=MAX_SECRET_BYTES).contains(&length) {
            return Err(KeyringError::Length(length));
        }
        // a file has one secret for each word
        if secret.contains(|c: char| c.is_control() || c.is_whitespace() || c == '#') {
            return Err(KeyringError::Characters);
        }
        let mut id = [0; 4];
        id.copy_from_slice(&derived(secret, b"id")[..4]);
        Ok(Key { id: KeyId(id), role, secret: secret.into(), signer: hmac(&derived(secret, b"sign")) })
    }

    /// The key's id.
    pub fn id(&self) -> KeyId {
        self.id
    }

    /// The kind of program that the key is for.
    pub fn role(&self) -> KeyRole {
        self.role
    }

    /// Returns the pre-shared key of the handshakes that open encrypted connections.
    pub fn pre_shared(&self) -> [u8; 32] {
        derived(&self.secret, b"noise")
    }

    pub(super) fn signer(&self) -> Hmac<Sha256> {
        self.signer.clone()
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        XChaCha20Poly1305::new(&derived(&self.secret, b"encrypt").into())
    }
}

/// Derives a key for one purpose, so that what is computed for one says nothing about the others.
fn derived(secret: &str, purpose: &[u8]) -> [u8; 32] {
    hmac(secret.as_bytes()).chain_update(b"chinwag ").chain_update(purpose).finalize().into_bytes().into()
}

#[allow(clippy::expect_used, reason = "HMAC takes keys of every length")]
fn hmac(key: &[u8]) -> Hmac<Sha256> {
    Hmac::new_from_slice(key).expect("a key of any length")
}

/// Why a key or a ring was refused. No error shows any part of a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// The secret is too short or too long.
    #[error("a secret has {MIN_SECRET_BYTES} to {MAX_SECRET_BYTES} bytes, not {0}; `chinwag keys generate` makes one")]
    Length(usize),
    /// The secret has a space, a `#` or a control character.
    #[error("a secret has no spaces, no # and no control characters")]
    Characters,
    /// The line with this number has spaces or a `#`, and the words between them are too short to be secrets.
    #[error(
        "line {0} has spaces or a #, which end a secret, and its words are shorter than {MIN_SECRET_BYTES} bytes; join the words of a \
         passphrase with hyphens, or use `chinwag keys generate`"
    )]
    Words(usize),
    /// There is no secret.
    #[error("there is no secret in it; `chinwag keys generate` makes one")]
    Empty,
    /// There are too many secrets.
    #[error("there are at most {MAX_KEYS} keys")]
    TooMany,
    /// A key id is malformed.
    #[error("the id of a key has 8 hexadecimal digits, as `chinwag keys list` shows them")]
    NotAnId,
    /// No key has the id.
    #[error("there is no key {0}")]
    Unknown(KeyId),
    /// The key signs the node's requests.
    #[error("the key {0} is in use; `chinwag keys use` another key first")]
    InUse(KeyId),
    /// Two keys have one id, or one secret has two roles.
    #[error("two secrets have the id {0}; each needs one of its own")]
    Twice(KeyId),
    /// The encrypted key cannot be read.
    #[error("the key was not encrypted under a key of this node, or has been changed on its way")]
    Unreadable,
}

/// Keys that are accepted at the same time. The first one signs.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::auth::{KeyRole, Keyring};
/// let ring = Keyring::parse("5f2c7be0a1d94c3e # made in May\nc0ffee00c0ffee00\n", KeyRole::Cluster)?;
/// assert_eq!(ring.keys().len(), 2);
/// # Ok::<(), chinwag_protocol::auth::KeyringError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Keyring {
    keys: Vec<Key>,
}

impl Keyring {
    /// Reads the secrets of a file. They are words; the rest of a line after `#` is a comment.
    ///
    /// # Errors
    /// [`KeyringError`].
    pub fn parse(text: &str, role: KeyRole) -> Result<Keyring, KeyringError> {
        let mut ring = Keyring::default();
        for (line, number) in text.lines().zip(1..) {
            // files that were joined have a byte order mark in front of each part
            let line = line.trim_start_matches('\u{feff}');
            let (secrets, comment) = line.split_at(line.find('#').unwrap_or(line.len()));
            let is_cut = !comment.is_empty() && !secrets.ends_with(char::is_whitespace);
            let is_one_word = secrets.split_whitespace().count() == 1 && !is_cut;
            for secret in secrets.split_whitespace() {
                match Key::new(secret, role) {
                    Err(KeyringError::Length(..MIN_SECRET_BYTES)) if !is_one_word => {
                        return Err(KeyringError::Words(number));
                    }
                    key => ring.add(key?)?,
                }
            }
        }
        if ring.keys.is_empty() { Err(KeyringError::Empty) } else { Ok(ring) }
    }

    /// Returns the text of a file from which the same ring is read.
    pub fn to_text(&self) -> String {
        self.keys.iter().flat_map(|key| [&*key.secret, "\n"]).collect()
    }

    /// The keys. The first one signs.
    pub fn keys(&self) -> &[Key] {
        &self.keys
    }

    /// The key that signs.
    pub fn signing(&self) -> Option<&Key> {
        self.keys.first()
    }

    /// The key with this id.
    pub fn find(&self, id: KeyId) -> Option<&Key> {
        self.keys.iter().find(|key| key.id == id)
    }

    /// Accepts another key. Does nothing if the ring has it.
    ///
    /// # Errors
    /// [`KeyringError::TooMany`], and [`KeyringError::Twice`] if another key has the same id.
    pub fn add(&mut self, key: Key) -> Result<(), KeyringError> {
        match self.find(key.id) {
            Some(same) if *same == key => Ok(()),
            Some(_) => Err(KeyringError::Twice(key.id)),
            None if self.keys.len() >= MAX_KEYS => Err(KeyringError::TooMany),
            None => {
                self.keys.push(key);
                Ok(())
            }
        }
    }

    /// Signs with this key from now on.
    ///
    /// # Errors
    /// [`KeyringError::Unknown`].
    pub fn sign_with(&mut self, id: KeyId) -> Result<(), KeyringError> {
        let place = self.keys.iter().position(|key| key.id == id).ok_or(KeyringError::Unknown(id))?;
        self.keys[..=place].rotate_right(1);
        Ok(())
    }

    /// Accepts this key no longer. Does nothing if the ring does not have it.
    ///
    /// # Errors
    /// [`KeyringError::InUse`] if the key signs.
    pub fn remove(&mut self, id: KeyId) -> Result<(), KeyringError> {
        if self.signing().is_some_and(|key| key.id == id) {
            return Err(KeyringError::InUse(id));
        }
        self.keys.retain(|key| key.id != id);
        Ok(())
    }

    /// Encrypts a key for the nodes that have the key with which this ring signs. The nonce must be random.
    ///
    /// # Errors
    /// [`KeyringError::Empty`] if the ring has no key.
    pub fn seal(&self, key: &Key, nonce: [u8; NONCE_BYTES]) -> Result<String, KeyringError> {
        let own = self.signing().ok_or(KeyringError::Empty)?;
        let payload = Payload { msg: key.secret.as_bytes(), aad: INSTALLING };
        let sealed = own.cipher().encrypt(&nonce.into(), payload).map_err(|_| KeyringError::Unreadable)?;
        Ok([hex::encode(own.id.0), hex::encode(nonce), hex::encode(sealed)].concat())
    }

    /// Reads a key that [`seal`](Keyring::seal) has encrypted under any key of this ring.
    ///
    /// # Errors
    /// [`KeyringError`].
    pub fn open(&self, sealed: &str) -> Result<Key, KeyringError> {
        if sealed.len() > 4 * MAX_SECRET_BYTES {
            return Err(KeyringError::Unreadable);
        }
        let bytes = hex::decode(sealed).map_err(|_| KeyringError::Unreadable)?;
        let (id, rest) = bytes.split_first_chunk::<4>().ok_or(KeyringError::Unreadable)?;
        let (nonce, msg) = rest.split_first_chunk::<NONCE_BYTES>().ok_or(KeyringError::Unreadable)?;
        let own = self.find(KeyId(*id)).ok_or(KeyringError::Unreadable)?;
        let secret = own.cipher().decrypt(&(*nonce).into(), Payload { msg, aad: INSTALLING });
        let secret = secret.ok().and_then(|secret| String::from_utf8(secret).ok()).ok_or(KeyringError::Unreadable)?;
        Key::new(&secret, own.role)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::auth::{Challenge, Stamp, Subject};

    const FIRST: &str = "5f2c7be0a1d94c3e";
    const SECOND: &str = "c0ffee00c0ffee00c0ffee00";

    fn ring(text: &str) -> Keyring {
        Keyring::parse(text, KeyRole::Cluster).unwrap()
    }

    #[test]
    fn a_ring_is_read_from_words_and_comments() {
        let ring = ring(&format!("# of the kitchen\n  {FIRST} # in May\r\n\n{SECOND}\n"));
        assert_eq!(ring.keys().len(), 2);
        assert_eq!(ring.signing(), Some(&Key::new(FIRST, KeyRole::Cluster).unwrap()));
        assert_eq!(Keyring::parse(&ring.to_text(), KeyRole::Cluster), Ok(ring));
        assert_eq!(Keyring::parse(" # nothing\n", KeyRole::Cluster), Err(KeyringError::Empty));
    }

    #[test]
    fn neither_an_error_nor_debug_output_shows_a_secret() {
        let short = Keyring::parse("kitchen", KeyRole::Cluster).unwrap_err();
        assert_eq!(short, KeyringError::Length(7));
        let wrong_id = FIRST.parse::<KeyId>().unwrap_err();
        for text in [short.to_string(), format!("{short:?}"), wrong_id.to_string(), format!("{:?}", ring(FIRST))] {
            assert!(!text.contains("kitchen") && !text.contains(FIRST), "{text}");
        }
    }

    #[test]
    fn keys_change_without_a_gap() {
        let mut old = ring(FIRST);
        let new = Key::new(SECOND, KeyRole::Cluster).unwrap();
        let first = old.signing().unwrap().id();
        let sealed = old.seal(&new, [7; NONCE_BYTES]).unwrap();
        assert!(!sealed.contains(SECOND) && !sealed.contains(&hex::encode(SECOND)));
        old.add(old.open(&sealed).unwrap()).unwrap();
        old.add(new.clone()).unwrap();
        assert_eq!(old.keys().len(), 2);
        assert_eq!(old.remove(first), Err(KeyringError::InUse(first)));
        old.sign_with(new.id()).unwrap();
        assert_eq!(old.signing(), Some(&new));
        assert!(old.find(first).is_some());
        old.remove(first).unwrap();
        old.remove(first).unwrap();
        assert_eq!(old.keys(), [new]);
        assert_eq!(old.sign_with(first), Err(KeyringError::Unknown(first)));
    }

    /// Whether a node with one ring takes a request of a node with another.
    fn takes(ring: &Keyring, sender: &Keyring) -> bool {
        let subject = Subject { method: "PUT", host: b"127.0.0.1:8080", path: "/local/status/get", headers: [b""; 4] };
        let stamp = Stamp::sign(sender.signing().unwrap(), Challenge::default(), 1, 1, [0; 32], &subject);
        ring.find(stamp.key).is_some_and(|key| stamp.is_signed_by(key, &subject))
    }

    proptest! {
        #![proptest_config(crate::properties::seeded(16))]

        /// The nodes make each step of a change in any order. Some have restarted since the last one, and some make it twice,
        /// because their answer to the first request was lost.
        #[test]
        fn no_request_is_refused_while_a_cluster_changes_its_key(
            steps in prop::collection::vec(Just((0..5).collect::<Vec<usize>>()).prop_shuffle(), 9),
            repeated in any::<u64>(),
        ) {
            let mut rings = vec![ring(FIRST); 5];
            for (change, steps) in steps.chunks(3).enumerate() {
                let new = Key::new(&format!("the-secret-after-change-{change}"), KeyRole::Cluster).unwrap();
                let old = rings[0].signing().unwrap().id();
                // the tool has the key of the time before
                let sealed = rings[0].seal(&new, [change as u8; NONCE_BYTES]).unwrap();
                for (step, nodes) in steps.iter().enumerate() {
                    for node in nodes {
                        let mut changed = Keyring::parse(&rings[*node].to_text(), KeyRole::Cluster).unwrap();
                        for _ in 0..1 + (repeated >> (change * 15 + step * 5 + node) & 1) {
                            match step {
                                0 => changed.add(changed.open(&sealed).unwrap()).unwrap(),
                                1 => changed.sign_with(new.id()).unwrap(),
                                _ => changed.remove(old).unwrap(),
                            }
                        }
                        rings[*node] = changed;
                        let changed = &rings[*node];
                        for other in &rings {
                            prop_assert!(takes(changed, other) && takes(other, changed), "{changed:?} and {other:?}");
                        }
                    }
                }
                prop_assert!(rings.iter().all(|ring| ring.keys() == [new.clone()]));
            }
        }
    }

    #[test]
    fn a_sealed_key_is_read_only_unchanged_and_with_its_key() {
        let new = Key::new(SECOND, KeyRole::Cluster).unwrap();
        let sealed = ring(FIRST).seal(&new, [7; NONCE_BYTES]).unwrap();
        assert_eq!(ring(FIRST).open(&sealed), Ok(new));
        assert_eq!(ring(SECOND).open(&sealed), Err(KeyringError::Unreadable));
        for place in 0..sealed.len() {
            let mut changed = sealed.clone().into_bytes();
            changed[place] = if changed[place] == b'0' { b'1' } else { b'0' };
            let changed = String::from_utf8(changed).unwrap();
            assert_eq!(ring(FIRST).open(&changed), Err(KeyringError::Unreadable), "{place}");
        }
        for text in ["", "0", "é", "00000000"] {
            assert_eq!(ring(FIRST).open(text), Err(KeyringError::Unreadable), "{text}");
        }
    }

    #[test]
    fn the_number_of_keys_is_bounded() {
        let text: String = (0..=MAX_KEYS).map(|number| format!("a-secret-number-{number:04} ")).collect();
        assert_eq!(Keyring::parse(&text, KeyRole::Cluster), Err(KeyringError::TooMany));
    }

    #[test]
    fn a_byte_order_mark_is_no_part_of_a_secret() {
        assert_eq!(ring(&format!("\u{feff}{FIRST}\r\n\u{feff}{SECOND}\r\n")), ring(&format!("{FIRST} {SECOND}")));
    }

    #[test]
    fn a_passphrase_is_refused_for_its_spaces() {
        for text in ["# ours\ncorrect horse battery staple\n", "\ncorrect#horse-battery-staple"] {
            assert_eq!(Keyring::parse(text, KeyRole::Cluster), Err(KeyringError::Words(2)), "{text}");
        }
        assert_eq!(Keyring::parse("kitchen # ours", KeyRole::Cluster), Err(KeyringError::Length(7)));
    }
}
