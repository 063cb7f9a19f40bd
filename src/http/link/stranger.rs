//! Lets the fuzz target `strangers` reach all that a node reads before it knows its caller.

use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

use actix_http::Request;
use actix_web::{
    http::header::{HeaderName, HeaderValue},
    web::BytesMut,
};
use chinwag_protocol::{
    auth::{Key, KeyRole, Keyring},
    call::Rights,
    identity::NodeAddr,
};

use super::{LINK, messages::Reader, stream::LinkSource};
use crate::{
    http::{
        gate::{Entry, Gate},
        hosts::{Hosts, from_browser},
        noise::{Cipher, Greeting, Initiator},
        owner::Owner,
        request::Head,
        stated::Stated,
        users::Users,
        version,
    },
    keys::Keys,
};

const SECRET: &str = "a-secret-that-no-input-contains";

/// Returns whether a node admits a caller without its secret who sends these bytes. They are the head of a request, and then the frames of
/// a WebSocket that the caller has opened with a recorded request.
pub fn is_stranger_admitted(bytes: &[u8]) -> bool {
    let Some((request, length)) = parse(bytes) else { return false };
    is_head_admitted(Head::from(&request)) == Some(true) || is_message_read(&bytes[length..]) == Some(true)
}

fn parse(bytes: &[u8]) -> Option<(Request, usize)> {
    let mut headers = [httparse::EMPTY_HEADER; 96];
    let mut parsed = httparse::Request::new(&mut headers);
    let httparse::Status::Complete(length) = parsed.parse(bytes).ok()? else { return None };
    let mut request = Request::new();
    let head = request.head_mut();
    head.method = parsed.method?.parse().ok()?;
    head.uri = parsed.path?.parse().ok()?;
    head.peer_addr = Some(([127, 0, 0, 1], 9).into());
    for header in parsed.headers {
        let name = HeaderName::from_bytes(header.name.as_bytes()).ok()?;
        head.headers.append(name, HeaderValue::from_bytes(header.value).ok()?);
    }
    Some((request, length))
}

fn is_head_admitted(request: Head<'_>) -> Option<bool> {
    let me = NodeAddr::new("127.0.0.1", 8080);
    let stated = Stated::of(request.headers());
    let hosts = Hosts::new(vec!["node.example".to_owned()], false, me.authority());
    if from_browser(request, &stated, &hosts, &me).is_some() || version::check_caller(stated.version.first).is_err() {
        return Some(false);
    }
    let unopened = Owner::of(Users::All, &[]);
    let keys = Some(Arc::new(Keys::new(Keyring::parse(SECRET, KeyRole::Cluster).ok()?)));
    let gate = Gate::new(Entry { keys, admitted: Vec::new(), remote: Rights::ALL, owner: None }, &me, me.port());
    Some(
        (stated.is_forwarded && unopened.check(request, &stated).is_ok())
            || gate.check(request, &stated, "").is_ok()
            || gate.check_upgrade(request, &stated, LINK, &hosts).is_ok(),
    )
}

fn is_message_read(frames: &[u8]) -> Option<bool> {
    let mut reader = Reader::for_server(cipher_of_node()?);
    reader.arrived = frames.into();
    let read = reader.poll_message(&mut Ended, &mut Context::from_waker(Waker::noop()));
    Some(matches!(read, Poll::Ready(Ok(_))))
}

fn cipher_of_node() -> Option<Cipher> {
    let key = Key::new(SECRET, KeyRole::Cluster).ok()?;
    let has_tls = false;
    let (_, recorded) = Initiator::greet(&key, LINK, "127.0.0.1:8080", has_tls).ok()?;
    let (cipher, _) = Greeting::parse(recorded.as_bytes())?.read(&key, LINK)?.answer(has_tls).ok()?;
    Some(cipher)
}

/// A connection on which nothing more arrives.
struct Ended;

impl LinkSource for Ended {
    fn poll_fill(&mut self, _: &mut Context<'_>, _: &mut BytesMut) -> Poll<bool> {
        Poll::Ready(false)
    }
}
