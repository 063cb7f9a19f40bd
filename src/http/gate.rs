//! Decides who may call a node, from the head of each request. [`chinwag_protocol::auth`] describes how requests are signed, and
//! `noise/` the handshake with which nodes and our own clients prove a key instead.
//!
//! | caller | rights |
//! |---|---|
//! | a handshake or a signature with the key of the cluster; on a node without keys, anybody whom `owner.rs` admits | all |
//! | … the key of tools | all but the requests of gossip and membership |
//! | … the key of readers | what nodes say of themselves |
//! | `Authorization: Bearer SECRET`, on loopback or over TLS | those of the secret, and at most those of a tool |
//! | an unsigned request from an address that the node admits | all |
//! | a browser that has signed in to the dashboard | see `dashboard/` |
//! | any other request | none: 401 |
//!
//! The certificate of a tool or a reader limits a caller as the key of one does.
//!
//! A caller on another machine does not start nodes, stop them or ship code, unless the node's owner allows it. Neither does a request that
//! is marked as forwarded. A request can state fewer rights than its sender has, and does so if it serves somebody who has fewer.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use actix_web::{
    HttpResponse,
    dev::Payload,
    http::{
        StatusCode,
        header::{HeaderValue, WWW_AUTHENTICATE},
    },
};
use chinwag_actors::load::Fill;
use chinwag_protocol::auth::BodyHasher;
use chinwag_protocol::{
    auth::{Challenge, Digest, Key, KeyId, KeyRole, MAX_AGE, Refused, SCHEME, Sessions, Stamp, Subject},
    call::{CallError, ErrorCode, ErrorKind, Rights},
    host,
    identity::NodeAddr,
    sync::Mutex,
    wire::Form,
};
use futures_util::StreamExt as _;
use tokio::time::{Instant, timeout};

#[cfg(feature = "dashboard")]
use super::dashboard::access::Dashboard;
use super::{
    hosts::Hosts,
    identity::Identity,
    kept::Connection,
    noise::{Greeting, HANDSHAKE, Responder},
    owner::Owner,
    request::Head,
    response::refuse,
    stated::Stated,
    users::Users,
};
use crate::{clock::milliseconds, keys::Keys};

/// What a sender is told whose session this node has not begun. It usually opens another one, and nobody reads this.
const BALANCER_ADVICE: &str =
    "; a session belongs to one node, so a load balancer in front of the nodes has to keep each client on one of them";

/// The most sessions of a node. A guess: several for each thread of a thousand nodes. Each takes 200 bytes.
const MAX_SESSIONS: usize = 16_384;

/// The largest whole number that every reader of JSON reads exactly.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// Why an unsigned request is refused.
const UNSIGNED: &str = "this node takes only encrypted connections, signed requests, and bearer tokens on loopback or over TLS; --secret-file names the secret of its cluster";

/// What a node's owner has said about its callers.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub keys: Option<Arc<Keys>>,
    /// The addresses from which unsigned requests are admitted.
    pub admitted: Vec<IpAddr>,
    /// What callers on other machines may do at the most.
    pub remote: Rights,
    /// Set if the node has no secret or TLS, and was not opened to everybody.
    pub owner: Option<Owner>,
}

impl Entry {
    /// The users of this machine whose listeners the node calls.
    pub(crate) fn users(&self) -> Users {
        self.owner.as_ref().map_or(Users::All, |owner| owner.users)
    }
}

/// Decides who may call a node.
#[derive(Debug)]
pub(crate) struct Gate {
    entry: Entry,
    /// The address that the node tells others.
    me: NodeAddr,
    /// The port that it has bound.
    bound: u16,
    sessions: Mutex<Sessions>,
    began: Instant,
    /// The number of requests whose callers were not admitted.
    refused: AtomicU64,
    #[cfg(feature = "dashboard")]
    dashboard: Option<Dashboard>,
}

/// A request that may enter, if its body is the one that was signed.
#[derive(Debug)]
pub(super) struct Admitted {
    pub rights: Rights,
    /// In a box, because it is kept while the body arrives.
    stamp: Option<Box<Stamp>>,
    /// The key that its sender has proved to know.
    pub known: Option<(KeyId, KeyRole)>,
}

/// The credentials with which a request has entered. Whatever stays open after it checks them again and again.
pub(super) struct Credentials {
    key: Option<(KeyId, KeyRole)>,
    #[cfg(feature = "dashboard")]
    session: Option<Digest>,
    identity: Option<Identity>,
}

impl Admitted {
    /// Admits a caller that needs no key.
    fn without_key(rights: Rights) -> Admitted {
        Admitted { rights, stamp: None, known: None }
    }

    /// Admits a caller that has proved to know a key. It gets the rights of the key, and at most these.
    fn with_key(id: KeyId, role: KeyRole, most: Rights) -> Admitted {
        Admitted { rights: rights_of(role).and(most), stamp: None, known: Some((id, role)) }
    }

    /// The key that signed the request.
    #[cfg(feature = "dashboard")]
    pub(super) fn key(&self) -> Option<KeyId> {
        self.stamp.as_ref().map(|stamp| stamp.key)
    }

    /// Whether the request is signed, so that its body has to be hashed.
    pub(super) fn is_signed(&self) -> bool {
        self.stamp.is_some()
    }
}

/// Why a request may not enter, and the challenge that its sender can answer.
#[derive(Debug)]
pub(super) struct Unauthorized {
    pub error: Box<CallError>,
    pub challenge: Option<Challenge>,
    /// The challenge for a sender that does not sign.
    pub bearer: Option<HeaderValue>,
}

impl Gate {
    /// The gate of a node that tells others the address `me`, and has bound this port.
    pub(crate) fn new(entry: Entry, me: &NodeAddr, bound: u16) -> Gate {
        let sessions = Mutex::new(Sessions::new(rand::random(), MAX_SESSIONS));
        Gate {
            entry,
            me: me.bare(),
            bound,
            sessions,
            began: Instant::now(),
            refused: AtomicU64::new(0),
            #[cfg(feature = "dashboard")]
            dashboard: None,
        }
    }

    /// Serves a dashboard, whose sessions the gate then admits.
    #[cfg(feature = "dashboard")]
    pub(crate) fn with_dashboard(self, dashboard: Option<Dashboard>) -> Gate {
        Gate { dashboard, ..self }
    }

    #[cfg(feature = "dashboard")]
    pub(super) fn dashboard(&self) -> Option<&Dashboard> {
        self.dashboard.as_ref()
    }

    /// Whether the node has keys, so that its callers have to sign.
    #[cfg(feature = "dashboard")]
    pub(super) fn has_keys(&self) -> bool {
        self.entry.keys.is_some()
    }

    /// What the node's owner has said about its callers.
    pub(crate) fn entry(&self) -> &Entry {
        &self.entry
    }

    /// The keys of the node, if it has any.
    pub(crate) fn keys(&self) -> Option<&Keys> {
        self.entry.keys.as_deref()
    }

    /// How many requests were refused, and how many sessions there are.
    pub(crate) fn fills(&self) -> [(&'static str, Fill); 2] {
        let sessions = self.sessions.lock().len() as u64;
        [
            ("unauthorizedRequests", Fill { held: self.refused.load(Ordering::Relaxed), most: MAX_SAFE_INTEGER }),
            ("sessions", Fill { held: sessions, most: MAX_SESSIONS as u64 }),
        ]
    }

    /// Checks that a request is the owner's, if the node admits no others.
    pub(super) fn check_owner(&self, request: Head<'_>, stated: &Stated<'_>) -> Result<(), CallError> {
        let Some(owner) = &self.entry.owner else { return Ok(()) };
        owner.check(request, stated).inspect_err(|why| {
            if why.kind == ErrorKind::Unauthorized {
                self.refused.fetch_add(1, Ordering::Relaxed);
            }
        })
    }

    /// Checks everything but the body, before any of the body is read.
    pub(super) fn check(&self, request: Head<'_>, stated: &Stated<'_>, prefix: &str) -> Result<Admitted, Unauthorized> {
        let admitted = self.check_caller(request, stated, prefix)?;
        if let Some(stamp) = &admitted.stamp {
            let sessions = self.sessions.lock();
            let checked = sessions.check(stamp.session, stamp.number, stamp.time, self.began.elapsed());
            drop(sessions);
            checked.map_err(|why| self.challenge(why, stamp))?;
        }
        Ok(admitted)
    }

    /// Checks who makes a request, and not whether it is a repeated one.
    fn check_caller(&self, request: Head<'_>, stated: &Stated<'_>, prefix: &str) -> Result<Admitted, Unauthorized> {
        let claimed = stated.rights.first.map_or(Rights::ALL, |rights| {
            // rights that cannot be read count as none
            rights.to_str().ok().and_then(|rights| rights.parse().ok()).unwrap_or(Rights::READ)
        });
        let most = self.check_connection(request, stated)?.and(claimed);
        let Some(keys) = self.keys() else { return Ok(Admitted::without_key(most)) };
        if let Some(tunnel) = request.connection().and_then(Connection::tunnel) {
            let (id, role) = tunnel.key;
            return if keys.accepts(id, role) {
                Ok(Admitted::with_key(id, role, most))
            } else {
                Err(self.refuse_key(id))
            };
        }
        let offering_bearer = |refused| Unauthorized { bearer: Some(bearer(None)), ..refused };
        let Some(header) = stated.authorization.first else {
            #[cfg(feature = "dashboard")]
            if let Some(session) = self.dashboard.as_ref().and_then(|dashboard| dashboard.session(request))
                && let Some(key) = keys.find(session.key)
            {
                return Ok(Admitted::with_key(key.id(), key.role(), most.and(session.rights)));
            }
            return self.check_unsigned(request, most).map_err(offering_bearer);
        };
        if let Some((scheme, secret)) = header.to_str().ok().and_then(|header| header.split_once(' '))
            && scheme.eq_ignore_ascii_case("bearer")
        {
            let key = self.check_bearer(request, prefix, keys, secret);
            let key = key.map_err(|refused| Unauthorized { bearer: Some(bearer(Some("invalid_token"))), ..refused })?;
            // a node never sends its secret
            return Ok(Admitted::with_key(key.id(), key.role(), most.and(Rights::TOOL)));
        }
        let Some(stamp) = header.as_bytes().strip_prefix(SCHEME.as_bytes()).and_then(Stamp::parse) else {
            return Err(offering_bearer(self.refuse("the header Authorization is not a signature")));
        };
        let key = self.check_signature(request, stated, prefix, keys, &stamp)?;
        Ok(Admitted { stamp: Some(Box::new(stamp)), ..Admitted::with_key(key.id(), key.role(), most) })
    }

    /// Returns the key that has signed a request for this node.
    fn check_signature(
        &self,
        request: Head<'_>,
        stated: &Stated<'_>,
        prefix: &str,
        keys: &Keys,
        stamp: &Stamp,
    ) -> Result<Key, Unauthorized> {
        let key = keys.find(stamp.key).ok_or_else(|| self.refuse_key(stamp.key))?;
        let path = request.uri().path_and_query().map_or("", |path| path.as_str());
        let host = stated.host.bytes();
        let subject = Subject {
            method: request.method().as_str(),
            host,
            path: path.trim_prefix(prefix),
            headers: stated.signed(),
        };
        if !stamp.is_signed_by(&key, &subject) {
            return Err(self.refuse(
                "the signature is not valid: the secret is another one, or the request was changed on its way",
            ));
        }
        if !self.is_addressee(request, host) {
            return Err(self.refuse(format!("the request was signed for another node; call this one at {}", self.me)));
        }
        Ok(key)
    }

    /// Checks who opens a WebSocket of this subprotocol. Also returns the handshake, if the caller has begun one.
    pub(super) fn check_upgrade(
        &self,
        request: Head<'_>,
        stated: &Stated<'_>,
        protocol: &str,
        hosts: &Hosts,
    ) -> Result<(Admitted, Option<Responder>), Unauthorized> {
        let most = self.check_connection(request, stated)?;
        let (keys, header) = match (self.keys(), request.headers().get(&HANDSHAKE)) {
            (Some(keys), Some(header)) => (keys, header),
            (Some(_), None) => return Ok((self.check_unsigned(request, most)?, None)),
            (None, None) => return Ok((Admitted::without_key(most), None)),
            (None, Some(_)) => {
                let why = "this node has no secret, and its caller has one; both need the same --secret-file, or none";
                return Err(Unauthorized::new(self.refuse(why).error.with_code(ErrorCode::NoSecret)));
            }
        };
        let invalid =
            || self.refuse("the handshake is not valid: the secret is another one, or it was changed on its way");
        let greeting = Greeting::parse(header.as_bytes()).ok_or_else(invalid)?;
        let key = keys.find(greeting.key).ok_or_else(|| self.refuse_key(greeting.key))?;
        let responder = greeting.read(&key, protocol).ok_or_else(invalid)?;
        let addressee = String::from_utf8_lossy(&responder.addressee);
        if !hosts.admits(&addressee) || !self.is_addressee(request, &responder.addressee) {
            return Err(self.refuse(format!(
                "the connection was meant for another node, {addressee}; call this one at {}, or at its port under a name that \
                 --allow-host allows",
                self.me
            )));
        }
        Ok((Admitted::with_key(key.id(), key.role(), most), Some(responder)))
    }

    /// Refuses a certificate that has expired or lost its authority since its connection was opened.
    fn check_certificate(&self, identity: Option<&Identity>) -> Result<(), Unauthorized> {
        let refused = |why| self.refuse(format!("this connection is no longer admitted: {why}; open another one"));
        identity.map_or(Ok(()), |identity| identity.check_valid().map_err(refused))
    }

    /// Returns the credentials of a request that was admitted.
    pub(super) fn credentials(&self, request: Head<'_>, admitted: &Admitted) -> Credentials {
        Credentials {
            key: admitted.known,
            #[cfg(feature = "dashboard")]
            session: match &self.dashboard {
                Some(dashboard) if !request.headers().contains_key("authorization") => {
                    dashboard.session(request).map(|session| session.hash)
                }
                _ => None,
            },
            identity: request.identity().cloned(),
        }
    }

    /// Returns whether these credentials would still be admitted.
    pub(super) fn still_admits(&self, credentials: &Credentials) -> bool {
        #[cfg(feature = "dashboard")]
        if self.dashboard.as_ref().zip(credentials.session).is_some_and(|(dashboard, hash)| !dashboard.is_open(&hash)) {
            return false;
        }
        self.removed_key(credentials).is_none()
            && credentials.identity.as_ref().is_none_or(|identity| identity.check_valid().is_ok())
    }

    /// Admits a client that cannot sign, and states a secret instead. The secret of readers may also come in the open for `/metrics`.
    fn check_bearer(&self, request: Head<'_>, prefix: &str, keys: &Keys, secret: &str) -> Result<Key, Unauthorized> {
        let is_private = request.identity().is_some()
            || request.peer_addr().is_some_and(|peer| peer.ip().to_canonical().is_loopback());
        let is_scraping = request.is_read() && request.path().strip_prefix(prefix) == Some("/metrics");
        if !is_private && !is_scraping {
            return Err(self.refuse(
                "a bearer token is taken only on loopback or over TLS, because others could read it; sign the request",
            ));
        }
        // comparing signatures takes the same time whatever the secret is
        let subject = Subject { method: "", host: b"", path: "", headers: std::array::from_fn(|_| &b""[..]) };
        let with_role = |role: &KeyRole| {
            let claimed = Key::new(secret.trim(), *role).ok()?;
            let stamp = Stamp::sign(&claimed, Challenge::default(), 0, 0, BodyHasher::hash(b""), &subject);
            keys.find(claimed.id()).filter(|known| known.role() == *role && stamp.is_signed_by(known, &subject))
        };
        let roles =
            if is_private { &[KeyRole::Reader, KeyRole::Tool, KeyRole::Cluster][..] } else { &[KeyRole::Reader] };
        let unknown = if is_private {
            "the text after Bearer is no secret of this node"
        } else {
            "the text after Bearer is not the secret of readers (--reader-secret-file)"
        };
        roles.iter().find_map(with_role).ok_or_else(|| self.refuse(unknown))
    }

    /// Checks that the caller of a link is still admitted.
    ///
    /// # Errors
    /// [`ErrorKind::Unauthorized`] if its key has been removed, or its certificate is no longer valid.
    pub(super) fn check_again(&self, credentials: &Credentials) -> Result<(), CallError> {
        if let Some(id) = self.removed_key(credentials) {
            return Err(*self.refuse_key(id).error);
        }
        self.check_certificate(credentials.identity.as_ref()).map_err(|refused| *refused.error)
    }

    /// Returns the key of these credentials, if the node accepts it no longer.
    fn removed_key(&self, credentials: &Credentials) -> Option<KeyId> {
        let (id, role) = credentials.key?;
        if self.keys()?.accepts(id, role) { None } else { Some(id) }
    }

    /// Returns the most rights that the sender of a request can have, by its place and its certificate.
    fn check_connection(&self, request: Head<'_>, stated: &Stated<'_>) -> Result<Rights, Unauthorized> {
        self.check_certificate(request.identity())?;
        let most = if request.is_local(stated) { Rights::ALL } else { self.entry.remote };
        Ok(request.identity().map_or(most, |identity| most.and(identity.rights())))
    }

    /// Admits a caller that proves no key, if it has an address of `--admit`.
    fn check_unsigned(&self, request: Head<'_>, most: Rights) -> Result<Admitted, Unauthorized> {
        match request.peer_addr() {
            Some(peer) if self.entry.admitted.contains(&peer.ip().to_canonical()) => Ok(Admitted::without_key(most)),
            _ => Err(self.refuse(UNSIGNED)),
        }
    }

    /// Admits a request whose body has arrived, once.
    pub(super) fn admit(&self, admitted: &Admitted, hash: Digest) -> Result<(), Unauthorized> {
        let Some(stamp) = &admitted.stamp else { return Ok(()) };
        if hash != stamp.body {
            return Err(self.refuse("the body is not the one that was signed"));
        }
        let mut sessions = self.sessions.lock();
        let noted = sessions.admit(stamp.session, stamp.number, stamp.time, self.began.elapsed());
        drop(sessions);
        noted.map_err(|why| self.challenge(why, stamp))
    }

    /// Whether the host and port that a caller has meant to reach are this node's.
    fn is_addressee(&self, request: Head<'_>, host: &[u8]) -> bool {
        self.is_own_port(host) && self.is_own_machine(host, request.connection().and_then(Connection::dialled))
    }

    /// Whether the header `Host` names a port of this node. Nodes on one machine differ in nothing else.
    fn is_own_port(&self, host: &[u8]) -> bool {
        let digits = host.rsplit(|byte| *byte == b':').next().filter(|digits| digits.len() < host.len());
        let port = digits.and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
        [self.me.port(), self.bound].contains(&port.unwrap_or(80))
    }

    /// Whether the header `Host` names this machine, on a node that has bound every address and was reached at `dialled`. Otherwise
    /// somebody on the network could lead a client and its signed requests to this node in place of another one. `hosts.rs` checks
    /// names, and the addresses of all other nodes.
    fn is_own_machine(&self, header: &[u8], dialled: Option<IpAddr>) -> bool {
        let Some(dialled) = dialled else { return true };
        let address = |name: &str| host::canonical(name).parse::<IpAddr>().ok();
        let named = str::from_utf8(header).ok().and_then(host::of_authority).and_then(address);
        named.is_none_or(|named| named == dialled || named.is_loopback() || Some(named) == address(self.me.ip()))
    }

    fn refuse(&self, why: impl Into<String>) -> Unauthorized {
        self.refused.fetch_add(1, Ordering::Relaxed);
        Unauthorized::new(CallError::new(ErrorKind::Unauthorized, why))
    }

    fn refuse_key(&self, id: KeyId) -> Unauthorized {
        self.refuse(format!(
            "this node does not know the key {id} of its caller; if the secret was changed while one of the two was down, give it the \
             secret file of the other"
        ))
    }

    /// Refuses a request with a valid signature, whose sender knows a key and can open another session.
    fn challenge(&self, why: Refused, stamp: &Stamp) -> Unauthorized {
        if !why.is_challenged() {
            return self.refuse(why.to_string());
        }
        let challenge = self.sessions.lock().challenge(self.began.elapsed());
        let now = milliseconds();
        let off = now.abs_diff(stamp.time);
        let clock = if off > MAX_AGE.as_millis() as u64 {
            let way = if stamp.time < now { "behind" } else { "ahead of" };
            format!("; the clock of the sender is {} s {way} the clock of this node", off / 1_000)
        } else {
            String::new()
        };
        let is_of_other_node = why == Refused::Unknown && stamp.session != Challenge::default();
        let balancer = if is_of_other_node { BALANCER_ADVICE } else { "" };
        let error = CallError::new(ErrorKind::Unauthorized, format!("{why}{clock}{balancer}"));
        Unauthorized { challenge: Some(challenge), ..Unauthorized::new(error) }
    }
}

/// Returns the challenge of RFC 6750, with this error.
pub(super) fn bearer(error: Option<&'static str>) -> HeaderValue {
    let error = error.map(|error| format!(", error=\"{error}\"")).unwrap_or_default();
    HeaderValue::from_str(&format!("Bearer realm=\"chinwag\"{error}")).unwrap_or(HeaderValue::from_static("Bearer"))
}

/// The rights that a key gives.
fn rights_of(role: KeyRole) -> Rights {
    match role {
        KeyRole::Cluster => Rights::ALL,
        KeyRole::Tool => Rights::TOOL,
        KeyRole::Reader => Rights::READ,
    }
}

impl Unauthorized {
    pub(super) fn new(error: CallError) -> Unauthorized {
        Unauthorized { error: Box::new(error), challenge: None, bearer: None }
    }

    /// Answers with 401. The body of a sender that can answer a challenge is read and dropped, so that the sender gets the challenge
    /// and keeps its connection.
    pub(super) async fn answer(self, mut body: Payload, most: usize, time: std::time::Duration) -> HttpResponse {
        if self.challenge.is_some() {
            let mut read = 0;
            let reading = async {
                while let Some(Ok(part)) = body.next().await {
                    read += part.len();
                    if read > most {
                        return;
                    }
                }
            };
            // a sender that is slow loses its connection
            let _ = timeout(time, reading).await;
        }
        self.response(Form::Plain)
    }

    /// The response, whose header names the challenge.
    pub(super) fn response(self, form: Form) -> HttpResponse {
        let challenge = self.challenge.map(Challenge::to_text).unwrap_or_default();
        let mut response = refuse(StatusCode::UNAUTHORIZED, *self.error, form);
        if let Ok(value) = HeaderValue::from_str(format!("{SCHEME}{challenge}").trim_end()) {
            response.headers_mut().insert(WWW_AUTHENTICATE, value);
        }
        if let Some(bearer) = self.bearer {
            response.headers_mut().append(WWW_AUTHENTICATE, bearer);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;
    use chinwag_protocol::auth::Keyring;

    use super::*;

    /// The rights of an unsigned request from this address, or `None` if it is refused.
    fn rights(entry: &Entry, from: &str, stated: Option<&str>) -> Option<Rights> {
        let mut request = TestRequest::put().uri("/local/status/get").peer_addr(from.parse().unwrap());
        if let Some(stated) = stated {
            request = request.insert_header(("chinwag-rights", stated));
        }
        let gate = Gate::new(entry.clone(), &NodeAddr::new("127.0.0.1", 80), 80);
        let request = request.to_srv_request();
        gate.check((&request).into(), &Stated::of(request.headers()), "").ok().map(|admitted| admitted.rights)
    }

    #[test]
    fn only_callers_on_this_machine_start_and_stop_nodes_and_ship_code_by_default() {
        let remote = crate::Config::default().remote_rights();
        let open = Entry { keys: None, admitted: Vec::new(), remote, owner: None };
        for near in ["127.0.0.1:9", "127.9.9.9:9", "[::1]:9", "[::ffff:127.0.0.1]:9"] {
            assert_eq!(rights(&open, near, None), Some(Rights::ALL), "{near}");
        }
        for far in ["192.0.2.1:9", "[fd00::1]:9", "[::ffff:192.0.2.1]:9"] {
            let held = rights(&open, far, None).unwrap();
            assert!(held.has(Rights::CALL) && held.has(Rights::PROTOCOL), "{far}");
            for right in [Rights::SPAWN, Rights::STOP, Rights::CODE] {
                assert!(!held.has(right), "{far}: {right:?}");
            }
        }
    }

    #[test]
    fn each_switch_gives_callers_on_other_machines_one_right() {
        for (spawn, stop, code) in [(true, false, false), (false, true, false), (false, false, true)] {
            let config =
                crate::Config { remote_spawn: spawn, remote_stop: stop, remote_code: code, ..Default::default() };
            let open = Entry { keys: None, admitted: Vec::new(), remote: config.remote_rights(), owner: None };
            let held = rights(&open, "192.0.2.1:9", None).unwrap();
            assert_eq!([Rights::SPAWN, Rights::STOP, Rights::CODE].map(|right| held.has(right)), [spawn, stop, code]);
        }
    }

    #[test]
    fn a_request_has_no_more_rights_than_it_states() {
        let open = Entry { keys: None, admitted: Vec::new(), remote: Rights::ALL, owner: None };
        assert_eq!(rights(&open, "127.0.0.1:9", Some("1")), Some(Rights::CALL));
        assert_eq!(rights(&open, "127.0.0.1:9", Some("255")), Some(Rights::ALL));
        assert_eq!(rights(&open, "127.0.0.1:9", Some("all")), Some(Rights::READ));
    }

    #[test]
    fn a_node_with_a_secret_refuses_unsigned_requests_except_from_addresses_that_it_admits() {
        let ring = Keyring::parse("c0ffee00c0ffee00c0ffee00", KeyRole::Cluster).unwrap();
        let keys = Some(Arc::new(Keys::new(ring)));
        let entry = Entry { keys, admitted: vec!["127.0.0.2".parse().unwrap()], remote: Rights::ALL, owner: None };
        assert_eq!(rights(&entry, "127.0.0.1:9", None), None);
        assert_eq!(rights(&entry, "192.0.2.1:9", None), None);
        assert_eq!(rights(&entry, "127.0.0.2:9", None), Some(Rights::ALL));
        assert_eq!(rights(&entry, "[::ffff:127.0.0.2]:9", None), Some(Rights::ALL));
    }

    #[test]
    fn a_node_that_binds_every_address_refuses_what_was_signed_for_another_machine() {
        let entry = Entry { keys: None, admitted: Vec::new(), remote: Rights::ALL, owner: None };
        let gate = Gate::new(entry, &NodeAddr::new("192.0.2.1", 80), 80);
        let dialled = "198.51.100.1".parse().ok();
        for own in ["192.0.2.1:80", "198.51.100.1", "[::ffff:198.51.100.1]:80", "localhost:80"] {
            assert!(gate.is_own_machine(own.as_bytes(), dialled), "{own}");
        }
        for other in ["192.0.2.2:80", "[fd00::1]:80"] {
            assert!(!gate.is_own_machine(other.as_bytes(), dialled), "{other}");
        }
    }
}
