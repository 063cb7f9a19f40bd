//! Signs the requests of a transport. [`chinwag_protocol::auth`] describes the exchange.

use std::{
    cell::{Cell, RefCell},
    future::Future,
    rc::Rc,
    sync::Arc,
};

use actix_web::{
    http::{
        Method, StatusCode, Uri,
        header::{AUTHORIZATION, HeaderMap, HeaderValue, WWW_AUTHENTICATE},
    },
    web::Bytes,
};
use awc::{FrozenClientRequest, SendClientRequest};
use chinwag_protocol::{
    auth::{BodyHasher, Challenge, KeyId, SCHEME, STAMP_DIGITS, Stamp, Subject},
    identity::NodeAddr,
    value::Text,
};
use lru::LruCache;

use super::{SIGNED, connection::Exchange};
use crate::{clock::milliseconds, keys::Keys};

/// The number of peers whose sessions are kept. The next request to any other opens a new one. A guess: as many as a large cluster
/// has members.
const MAX_SESSIONS: usize = 1_024;

/// How often a request is signed. The second time answers the challenge that opens a session. The third is for a session that the
/// node has dropped at that moment.
const SIGNATURES: usize = 3;

/// Sends a request, signed if there is a signer. A node that answers with a challenge has not run the request, and gets it again.
/// `headers` returns the headers that are not in the head. At most `most` bytes of a challenge's body are read.
pub(super) async fn send(
    signer: Option<&Signer>,
    exchange: &Exchange,
    to: &NodeAddr,
    head: &FrozenClientRequest,
    headers: impl Fn() -> HeaderMap,
    body: &Bytes,
    most: usize,
) -> <SendClientRequest as Future>::Output {
    let session = signer.map(|signer| (signer, signer.session(to)));
    let mut signatures = 0;
    loop {
        let mut headers = headers();
        let mut signed = None;
        if let Some((signer, session)) = &session
            && let Some((stamp, answered)) =
                signer.sign(session, head.get_method().as_str(), head.get_uri(), to.prefix(), &headers, body)
        {
            headers.insert(AUTHORIZATION, stamp);
            signed = Some((signer, session, answered));
        }
        signatures += 1;
        let mut response = head.extra_headers(headers).send_body(body.clone()).await?;
        let is_sent_again = response.status() == StatusCode::UNAUTHORIZED
            && signatures < SIGNATURES
            && signed.is_some_and(|(signer, session, answered)| signer.renew(session, answered, response.headers()));
        if !is_sent_again {
            return Ok(response);
        }
        // the connection can be used again once the answer has been read
        if response.body().limit(most).await.is_ok() {
            exchange.complete(response.headers());
        }
    }
}

/// Signs requests, in one session with each peer.
pub(super) struct Signer {
    keys: Arc<Keys>,
    sessions: RefCell<LruCache<(Text, u16), Rc<PeerSession>>>,
}

/// The session with one peer. It is the default one until the peer has answered with a challenge.
#[derive(Default)]
struct PeerSession {
    challenge: Cell<Challenge>,
    /// The number of the last request.
    number: Cell<u64>,
}

impl Signer {
    pub(super) fn new(keys: Arc<Keys>) -> Signer {
        Signer { keys, sessions: RefCell::new(LruCache::unbounded()) }
    }

    /// The keys, the first of which signs.
    pub(super) fn keys(&self) -> &Arc<Keys> {
        &self.keys
    }

    /// Signs a request that opens a stream of calls, for which no session is needed.
    pub(super) fn open(&self, url: &Uri, prefix: &str) -> Option<HeaderValue> {
        let (stamp, _) =
            self.sign(&PeerSession::default(), Method::GET.as_str(), url, prefix, &HeaderMap::new(), b"")?;
        Some(stamp)
    }

    /// Returns the session with a peer.
    fn session(&self, to: &NodeAddr) -> Rc<PeerSession> {
        let mut sessions = self.sessions.borrow_mut();
        let peer = (to.ip().into(), to.port());
        if sessions.len() >= MAX_SESSIONS && !sessions.contains(&peer) {
            sessions.pop_lru();
        }
        sessions.get_or_insert(peer, Rc::default).clone()
    }

    /// Signs a request for this URL with these headers. Returns the header `Authorization`, and what it was made from.
    /// Returns `None` if there is no key.
    fn sign(
        &self,
        session: &PeerSession,
        method: &str,
        uri: &Uri,
        prefix: &str,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Option<(HeaderValue, Answered)> {
        let ring = self.keys.cluster();
        let challenge = session.challenge.get();
        session.number.set(session.number.get() + 1);
        let path = uri.path_and_query()?.as_str();
        let subject = Subject {
            method,
            host: uri.authority()?.as_str().as_bytes(),
            path: path.strip_prefix(prefix).unwrap_or(path),
            headers: std::array::from_fn(|place| headers.get(SIGNED[place]).map_or(&b""[..], HeaderValue::as_bytes)),
        };
        let hash = BodyHasher::hash(body);
        let key = ring.signing()?;
        let stamp = Stamp::sign(key, challenge, session.number.get(), milliseconds(), hash, &subject);
        let mut value = [0; SCHEME.len() + STAMP_DIGITS];
        value[..SCHEME.len()].copy_from_slice(SCHEME.as_bytes());
        value[SCHEME.len()..].copy_from_slice(&stamp.to_text());
        Some((HeaderValue::from_bytes(&value).ok()?, Answered { challenge, key: key.id() }))
    }

    /// Takes the challenge of a refused request. Returns whether the request can be sent again.
    fn renew(&self, session: &PeerSession, refused: Answered, headers: &HeaderMap) -> bool {
        let stated = headers.get(WWW_AUTHENTICATE).and_then(|value| value.to_str().ok()?.strip_prefix(SCHEME));
        let Some(challenge) = stated.and_then(Challenge::parse) else {
            // the cluster may have changed its key while the request was on its way
            return self.keys.cluster().signing().is_some_and(|key| key.id() != refused.key);
        };
        // another request may have opened a session meanwhile
        if session.challenge.get() == refused.challenge {
            session.challenge.set(challenge);
            session.number.set(0);
        }
        true
    }
}

/// The challenge that a request answered, and the key that signed it.
#[derive(Clone, Copy)]
struct Answered {
    challenge: Challenge,
    key: KeyId,
}
