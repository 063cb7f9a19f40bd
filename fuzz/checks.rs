//! What each fuzz target does with an input, and what must hold then. `tests/simulation/corpora.rs` does the same with the
//! corpora.

mod listener;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chinwag_protocol::auth::{Challenge, KeyId, KeyRole, Keyring, Refused, Sessions, Stamp};
use chinwag_protocol::call::{Answer, Call};
use chinwag_protocol::durable::{self, Change, Memory};
use chinwag_protocol::identity::{Gid, NodeAddr};
use chinwag_protocol::keys;
use chinwag_protocol::packed::{Packed, read_result};
use chinwag_protocol::peer::{self, Body, Method, Outgoing, Request};
use chinwag_protocol::value::Value;
use chinwag_protocol::wire::{
    self, Form, Limits, decode_arguments, decode_pair, decode_plain, encode, encode_arguments, encode_pair,
    encode_plain_within, encode_pretty_within, encode_within, encoded_len, encoded_len_within,
};
use chinwag_protocol::{
    link::{self, CallerEnd, Frames},
    stream::Post,
};

use listener::Listener;

/// A decoded value encodes to the text that it is decoded from again.
pub fn decode(bytes: &[u8]) {
    let limits = Limits::default();
    if let Ok(value) = wire::decode(bytes, &limits) {
        let text = encode(&value);
        let again = wire::decode(text.as_bytes(), &limits).expect("encoded text can be decoded");
        assert_eq!(encode(&again), text);
        assert_eq!(encoded_len(&value), text.len());
        assert_eq!(encoded_len_within(&value, text.len()), Ok(text.len()));
        assert_eq!(encode_within(&value, text.len()).as_ref(), Ok(&text));
        assert!(encode_within(&value, text.len() - 1).is_err());
        let _ = value.to_json();
        let _ = value.clone().deserialize::<serde_json::Value>();
        let part = value.extract(&[]).expect("the whole is a part");
        // 0 and -0 are the same on the wire, so the decoded value may differ from the original
        assert_eq!(encode(&part), text);
        assert_eq!(value.deserialize::<Value>().map(|value| encode(&value)), Ok(text));
    }
    if let Ok(arguments) = decode_arguments(bytes, &limits) {
        // a value that several arguments share is copied, and references can become longer
        let mut unbounded = Limits::default();
        unbounded.written = usize::MAX;
        let text = encode_arguments(&arguments.values, &unbounded).expect("any length is admitted");
        if let Ok(again) = decode_arguments(&text, &limits) {
            assert_eq!(again.form, Form::Typed);
            assert_eq!(encode_arguments(&again.values, &unbounded), Ok(text));
        }
    }
    if let Ok((error, value)) = decode_pair(bytes, &limits)
        && let Ok(plain) = encode_pair(&error, &value, Form::Plain, &limits)
    {
        assert!(plain.len() <= limits.written);
        decode_plain(&plain, &limits).expect("the plain form is JSON");
    }
}

/// What is read from plain JSON is written as JSON that means the same.
pub fn plain(bytes: &[u8]) {
    let limits = Limits::default();
    let Ok(value) = decode_plain(bytes, &limits) else { return };
    // strings are also read if they have control characters without an escape, which JSON does not allow
    let allowed: Vec<u8> = bytes.iter().map(|byte| if *byte < b' ' { b' ' } else { *byte }).collect();
    serde_json::from_slice::<serde::de::IgnoredAny>(&allowed).expect("only JSON is read");
    let text = encode_plain_within(&value, usize::MAX).expect("what was plain has a plain form");
    assert_eq!(encode_plain_within(&value, text.len()).as_ref(), Ok(&text));
    assert!(encode_plain_within(&value, text.len() - 1).is_err());
    let pretty = encode_pretty_within(&value, usize::MAX).expect("what was plain has a plain form");
    for written in [&text, &pretty] {
        let again = decode_plain(written.as_bytes(), &limits).expect("what was written can be read");
        assert_eq!(encode_plain_within(&again, usize::MAX).as_ref(), Ok(&text));
    }
    // the typed form keeps what the plain form said
    let typed = wire::decode(encode(&value).as_bytes(), &limits).expect("encoded text can be decoded");
    assert_eq!(encode_plain_within(&typed, usize::MAX), Ok(text));
}

/// Only what a node wrote is read as a signature, and no request of a session is admitted twice.
pub fn requests(bytes: &[u8]) {
    if let Some(stamp) = Stamp::parse(bytes) {
        assert_eq!(stamp.to_text(), bytes);
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        if let Ok(ring) = Keyring::parse(text, KeyRole::Tool) {
            assert_eq!(Keyring::parse(&ring.to_text(), KeyRole::Tool).as_ref(), Ok(&ring));
            let own = ring.signing().expect("a ring has a key");
            let sealed = ring.seal(own, [7; 24]).expect("a ring with a key encrypts");
            assert_eq!(ring.open(&sealed).as_ref(), Ok(own));
            assert!(ring.open(text).is_err());
        }
        if let Some(challenge) = Challenge::parse(text) {
            assert_eq!(challenge.to_text(), text.to_ascii_lowercase());
        }
        if let Ok(id) = text.parse::<KeyId>() {
            assert_eq!(id.to_string(), text.to_ascii_lowercase());
        }
    }
    sessions(bytes);
}

/// The most sessions of the node that is tried: few, so that it drops some.
const SESSIONS: usize = 3;

/// Takes each four bytes as a step of a node or of a sender.
fn sessions(bytes: &[u8]) {
    let mut sessions = Sessions::new([7; 32], SESSIONS);
    let (mut now, mut issued, mut admitted) = (Duration::from_secs(1), vec![Challenge::default()], BTreeSet::new());
    for &[what, which, number, time] in bytes.as_chunks().0 {
        match what % 4 {
            0 => issued.push(sessions.challenge(now)),
            1 => now += Duration::from_millis(u64::from(time) << (number % 16)),
            _ => {
                let place = usize::from(which) % issued.len();
                // some numbers are close together, and others are outside the window
                let number = (u64::from(number) << (what / 4 % 16)) + u64::from(which);
                let clock = (u64::from(place as u32) << 32) + now.as_millis() as u64;
                let time = clock.saturating_add_signed((i64::from(time) - 128) * 400);
                let checked = sessions.check(issued[place], number, time, now);
                assert_eq!(sessions.admit(issued[place], number, time, now), checked);
                if checked.is_ok() {
                    assert!(admitted.insert((place, number)), "number {number} of session {place} is admitted twice");
                    assert!(
                        sessions.admit(issued[place], number, time, now).is_err_and(|why| why == Refused::Replayed)
                    );
                }
                assert!(sessions.len() <= SESSIONS);
            }
        }
    }
}

/// The methods of gossip and membership, by the digits that choose them.
const METHODS: [&str; 8] = ["recv", "offer", "pull", "compare", "ping", "relay", "sync", "facts"];

/// A request or an answer that is read is written as one that is read in the same way, and both readers of a sender agree. A node
/// takes all of them, one after another.
///
/// Each line of an input is a message: a digit for the method, and the value.
pub fn peers(bytes: &[u8]) {
    let mut node = Listener::new();
    for line in bytes.split(|byte| *byte == b'\n') {
        if let Some((method, text)) = line.split_first() {
            message(&mut node, METHODS[usize::from(method.wrapping_sub(b'0')) % METHODS.len()], text);
        }
    }
}

fn message(node: &mut Listener, name: &str, text: &[u8]) {
    let method = Method::of_name(name).expect("a method has this name");
    let limits = Limits::default();
    let Ok(value) = wire::decode(text, &limits).or_else(|_| decode_plain(text, &limits)) else { return };
    let call = Call::new(Gid::local(), "gossip", name, vec![value.clone()]);
    if let Ok(request) = Request::read(method, &call.arguments) {
        if let Ok(sender) = peer::sender(&call) {
            assert_eq!(request.from.as_ref().map(|from| from.nid), sender.map(|sender| sender.key()));
        }
        let written = Outgoing::from(request.clone()).call();
        assert_eq!(written.method, name);
        let mut passed_on = request.clone();
        if let Body::Gossip(gossip) = &mut passed_on.body {
            gossip.direct = false;
        }
        assert_eq!(Request::read(method, &written.arguments), Ok(passed_on));
        node.request(request);
    }
    if let Ok(answer) = method.read_reply(Ok(Answer::Value(value.clone()))) {
        let written = answer.clone().to_call_answer(&Gid::all(), &NodeAddr::new("127.0.0.1", 1));
        assert_eq!(method.read_reply(Ok(written)).as_ref(), Ok(&answer));
        node.answer(answer);
    }
    if let Ok(changes) = peer::read_changes(&value) {
        assert_eq!(peer::read_changes(&peer::changes_to_value(&changes)).as_ref(), Ok(&changes));
        node.changes(changes);
    }
    if let Ok(news) = peer::read_news(value) {
        let written: Vec<Value> = news.iter().map(peer::Entry::to_value).collect();
        assert_eq!(peer::read_news(written.into()).as_ref(), Ok(&news));
        node.news(&news);
    }
}

/// A file that is read is the beginning of what a node wrote, and what is remembered is stored in the same way.
///
/// An input that is no file is taken as lines of a key, a space and a value, because no input has the checksum of a file by
/// chance.
pub fn state(bytes: &[u8]) {
    let entries = match durable::read(bytes) {
        Ok(contents) => {
            let length = usize::try_from(contents.length).expect("the length of a part");
            assert_eq!(durable::read(&bytes[..length]).as_ref(), Ok(&contents));
            contents.entries
        }
        Err(_) => {
            let Ok(text) = std::str::from_utf8(bytes) else { return };
            let lines = text.lines().filter_map(|line| line.split_once(' '));
            lines.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
        }
    };
    let file = durable::create(&entries);
    let read = durable::read(&file).expect("a node can read what it writes");
    assert_eq!((&read.entries, read.length), (&entries, file.len() as u64));
    // the same entries, one batch for each
    let mut apart = durable::create(&BTreeMap::new());
    for (key, value) in &entries {
        apart.extend(durable::append(apart.len() as u64, &[Change::Set(key.clone(), value.clone())]));
    }
    assert_eq!(durable::read(&apart).map(|read| read.entries).as_ref(), Ok(&entries));
    if let Ok(mut memory) = Memory::read(&entries) {
        let before = memory.life;
        let mut next = entries;
        let life = memory.begin(&mut next, &NodeAddr::new("127.0.0.1", 8080), 1);
        assert!(life > before || before == u64::MAX, "life {life} after {before}");
        assert_eq!(Memory::read(&next).map(|memory| memory.life), Ok(memory.life));
    }
}

/// Reads the bytes as a packed message, as a post, and as a batch that arrives twice at each end of a link.
pub fn links(bytes: &[u8]) {
    const LONGEST: usize = 1 << 10;
    packed(&Packed::blob(|head| [&head[..], bytes].concat()));
    let mut node = Frames::new(LONGEST);
    let mut caller = CallerEnd::new(Duration::ZERO, LONGEST);
    let call = Call::new(Gid::local(), "status", "get", Vec::new());
    caller.call(Duration::ZERO, None, link::Parcel::of_values(&call, "[]".into()), ());
    for _ in 0..2 {
        let answered = caller.receive(Duration::ZERO, bytes.to_vec().into(), |(), _| {});
        if answered.is_err() {
            break;
        }
    }
    'link: for _ in 0..2 {
        node.receive(bytes.to_vec().into());
        while let Some(message) = node.next_message().transpose() {
            let Ok(message) = message else { break 'link };
            if let Ok(link::Request::Call(_, Ok(parcel))) = link::read_request(&message, Duration::from_mins(1)) {
                assert!(!message.is_too_long && parcel.call.context.time_left <= Duration::from_mins(1));
                packed(&parcel.body.into());
            }
        }
    }
    let whole = Packed::blob(|head| [&head[..], bytes].concat()).as_blob();
    if let Some(bytes) = whole {
        packed(&bytes.into());
    }
}

/// What is read from a packed message is read again after it has been packed.
fn packed(message: &Packed) {
    if let Some(Ok(Some(post))) = message.as_blob().as_ref().map(Post::read) {
        let copied = Vec::from_iter(post.parts().flat_map(|part| post.copy_of(&part).0));
        assert_eq!(copied, post.letters);
    }
    if let Ok(batch) = message.read::<keys::Batch>() {
        assert!(batch.holding_time().as_secs() <= 1);
        for keys::Request { question, .. } in batch.requests {
            assert_eq!(Packed::new(&question).and_then(|packed| packed.read()).ok(), Some(question));
        }
    }
    if let Ok(answer) = message.read::<keys::Answer>() {
        assert_eq!(Packed::new(&answer).and_then(|packed| packed.read()).ok(), Some(answer));
    }
    if let Ok(json) = message.read::<serde_json::Value>() {
        let again = Packed::new(&json).and_then(|packed| packed.read::<serde_json::Value>());
        assert_eq!(again.ok(), Some(json));
    }
    drop(message.to_value());
    drop(message.to_reply());
    drop(read_result::<BTreeMap<i128, (Option<Value>, Result<Vec<u8>, char>)>>(Ok(message.clone())));
}
