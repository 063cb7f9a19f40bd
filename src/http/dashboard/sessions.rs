//! The sessions of browsers that have signed in.

use std::{collections::BTreeMap, time::Duration};

use actix_web::http::header::COOKIE;
use chinwag_protocol::{
    auth::{BodyHasher, Digest, KeyId},
    call::Rights,
    sync::Mutex,
};
use tokio::time::Instant;

use crate::http::request::Head;

/// How long a session lasts. A guess: a working day.
const LASTS: Duration = Duration::from_hours(12);

/// The most sessions. Past it, the oldest one ends.
const MOST: usize = 256;

/// What a browser may do that has signed in, and the key with which it did.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    pub rights: Rights,
    pub key: KeyId,
    /// The hash of its token.
    pub hash: Digest,
    until: Instant,
}

/// The sessions by the hash of their token, so that the time of a search says nothing about a token.
#[derive(Debug)]
pub(super) struct Sessions {
    /// The name of the cookie. Browsers send the cookies of a host to all of its ports.
    cookie: String,
    open: Mutex<BTreeMap<Digest, Session>>,
}

impl Sessions {
    pub(super) fn new(port: u16) -> Sessions {
        Sessions { cookie: format!("chinwag-{port}"), open: Mutex::default() }
    }

    /// Opens a session, and returns the text `NAME=TOKEN` for the browser.
    pub(super) fn open(&self, rights: Rights, key: KeyId) -> String {
        let token = format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>());
        let mut open = self.open.lock();
        let now = Instant::now();
        open.retain(|_, session| session.until > now);
        if open.len() >= MOST
            && let Some(oldest) = open.iter().min_by_key(|(_, session)| session.until).map(|(hash, _)| *hash)
        {
            open.remove(&oldest);
        }
        let hash = BodyHasher::hash(token.as_bytes());
        open.insert(hash, Session { rights, key, hash, until: now + LASTS });
        format!("{}={token}", self.cookie)
    }

    /// The session of the browser that sends a request.
    pub(super) fn find(&self, request: Head<'_>) -> Option<Session> {
        self.get(&self.hash(request)?)
    }

    /// The session whose token has this hash, unless it has ended.
    pub(super) fn get(&self, hash: &Digest) -> Option<Session> {
        let open = self.open.lock();
        open.get(hash).filter(|session| session.until > Instant::now()).copied()
    }

    /// Ends the session of the browser that sends a request.
    pub(super) fn close(&self, request: Head<'_>) {
        if let Some(hash) = self.hash(request) {
            self.open.lock().remove(&hash);
        }
    }

    /// The hash of the token in a request.
    fn hash(&self, request: Head<'_>) -> Option<Digest> {
        let cookies = request.headers().get_all(COOKIE).filter_map(|header| header.to_str().ok());
        let mut pairs = cookies.flat_map(|header| header.split(';')).filter_map(|pair| pair.trim().split_once('='));
        let (_, token) = pairs.find(|(name, _)| *name == self.cookie)?;
        Some(BodyHasher::hash(token.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_session_is_found_by_its_cookie_until_it_ends() {
        let sessions = Sessions::new(8080);
        let key = KeyId::from_bytes([1; 4]);
        let cookie = sessions.open(Rights::READ, key);
        let with = |cookie: &str| TestRequest::get().insert_header((COOKIE, cookie)).to_srv_request();
        assert_eq!(
            sessions.find((&with(&format!("a=b; {cookie}"))).into()).map(|session| session.rights),
            Some(Rights::READ)
        );
        assert!(sessions.find((&with(&cookie[..cookie.len() - 1])).into()).is_none());
        assert!(sessions.find((&TestRequest::get().to_srv_request()).into()).is_none());
        sessions.close((&with(&cookie)).into());
        assert!(sessions.find((&with(&cookie)).into()).is_none());

        let cookie = sessions.open(Rights::READ, key);
        tokio::time::advance(LASTS).await;
        assert!(sessions.find((&with(&cookie)).into()).is_none());
    }

    #[tokio::test]
    async fn the_number_of_sessions_is_bounded() {
        let sessions = Sessions::new(8080);
        for _ in 0..=MOST {
            drop(sessions.open(Rights::READ, KeyId::from_bytes([1; 4])));
        }
        assert_eq!(sessions.open.lock().len(), MOST);
    }
}
