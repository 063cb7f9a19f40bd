//! Secrets: a node with a secret runs only requests from senders that know the secret.
//!
//! Nodes, commands and Rust clients prove that in the handshake of an encrypted connection (`src/http/noise/`). Other clients, such as a
//! browser or a script, sign each request:
//!
//! ```text
//! a request that no session covers   PUT /GID/SERVICE/METHOD   Authorization: Chinwag STAMP
//!                                    -> 401                    WWW-Authenticate: Chinwag SESSION
//! the same request, in that session  PUT /GID/SERVICE/METHOD   Authorization: Chinwag STAMP
//!                                    -> 200
//! all others until the session ends                            the same, with the next number
//!
//! STAMP = KEY SESSION NUMBER TIME HASH MAC, in hexadecimal digits
//! HASH  = SHA-256 of the body
//! MAC   = the first half of HMAC-SHA256(key, METHOD HOST PATH?QUERY DEADLINE DEPTH REQUEST RIGHTS SESSION NUMBER TIME HASH)
//! ```
//!
//! **No request is run twice.** The node that is called opens the sessions ([`Sessions`]). It keeps for each of them which
//! numbers it has seen, in a window of fixed size, and refuses a number that it has seen or that is too old to tell. A session
//! that it no longer knows, because it holds a bounded number of them or has started again, is not opened a second time: the
//! identifier of a session is a [`Challenge`], which is good for one minute, for this life of the node, and for nothing that was issued
//! before a session that has been dropped. So a sender that is refused opens a new session, and a recorded request is worthless.
//!
//! **No clock has to be right.** The answer to the challenge shows how the clocks of the two nodes differ. From then on a request
//! that is older than [`MAX_AGE`] is refused with its age.
//!
//! **A refusal is cheap.** Everything but the hash of the body is checked before any of the body is read. The stamp states that hash,
//! and the body is hashed as it arrives. A request without a valid signature costs the node one MAC and gets no challenge.
//!
//! **There are secrets, and no users.** All nodes of a cluster do the same things for each other, so one secret identifies a node, and two
//! more identify tools and readers. A secret is never in a configuration, an argument or the environment: nodes send configurations to each
//! other, and every user of a machine can read arguments.
//!
//! **Nodes have no keys of their own.** If each node signed what it says, no member could forge news of another one. But every node would
//! have to verify every rumor, and the keys would need an authority, distribution and rotation. `SECURITY.md` lists the lies that remain
//! possible.
//!
//! A signed request is not encrypted, and its answer is not signed: an attacker who can modify that traffic can forge answers, and one who
//! can read it sees everything. TLS protects against both.

mod keyring;
mod sessions;
mod signature;

pub use self::{
    keyring::{Key, KeyId, KeyRole, Keyring, KeyringError, MIN_SECRET_BYTES},
    sessions::{Challenge, MAX_AGE, Refused, Sessions, WINDOW},
    signature::{BodyHasher, Digest, SCHEME, STAMP_DIGITS, Stamp, Subject},
};
