use actix_web::web::{Bytes, BytesMut};
use chinwag_protocol::auth::KeyRole;

use super::{cipher::RECORDS_FOR_A_KEY, *};

const PROTOCOL: &str = "chinwag-link";

fn key(secret: &str) -> Key {
    Key::new(secret, KeyRole::Cluster).unwrap()
}

fn own() -> Key {
    key("the-secret-of-the-kitchen")
}

fn greet(has_tls: bool) -> (Initiator, Greeting) {
    let (initiator, header) = Initiator::greet(&own(), PROTOCOL, "node.example:8080", has_tls).unwrap();
    (initiator, Greeting::parse(header.as_bytes()).unwrap())
}

/// Returns the ciphers of a caller and of its node.
fn connect(caller_has_tls: bool, node_has_tls: bool) -> (Cipher, Cipher) {
    let (initiator, greeting) = greet(caller_has_tls);
    let (node, answer) = greeting.read(&own(), PROTOCOL).unwrap().answer(node_has_tls).unwrap();
    (initiator.finish(answer.as_bytes()).unwrap(), node)
}

fn seal(cipher: &mut Cipher, parts: &[&[u8]]) -> Bytes {
    let length = cipher.sealed_length(parts);
    let mut sealed = BytesMut::new();
    cipher.seal(parts, &mut sealed).unwrap();
    assert_eq!(sealed.len(), length);
    sealed.freeze()
}

#[test]
fn a_handshake_needs_the_same_key_and_subprotocol_at_both_ends() {
    let (initiator, greeting) = greet(false);
    assert_eq!(greeting.key, own().id());
    assert_eq!(greeting.read(&own(), PROTOCOL).unwrap().addressee, b"node.example:8080");
    assert!(greeting.read(&key("the-secret-of-the-cellar"), PROTOCOL).is_none());
    assert!(greeting.read(&own(), "chinwag-tunnel").is_none());
    let (_, recorded) = greet(false).1.read(&own(), PROTOCOL).unwrap().answer(false).unwrap();
    assert!(initiator.finish(recorded.as_bytes()).is_none(), "the answer to another greeting");
}

#[test]
fn a_recorded_connection_stays_unreadable_to_somebody_who_learns_the_secret() {
    let (initiator, greeting) = greet(false);
    let answer = || greeting.read(&own(), PROTOCOL).unwrap().answer(false).unwrap();
    let (mut node, header) = answer();
    let recorded = seal(&mut initiator.finish(header.as_bytes()).unwrap(), &[b"private"]);
    assert_eq!(answer().0.open(recorded.clone()), None);
    assert_eq!(node.open(recorded).unwrap(), "private");
}

#[test]
fn a_message_is_valid_once_in_its_place_and_on_its_connection() {
    let opens = |choose: &dyn Fn([Bytes; 2]) -> Vec<Bytes>| {
        let (mut caller, mut node) = connect(false, false);
        let sent = [seal(&mut caller, &[b"on", b"e"]), seal(&mut caller, &[b"two"])];
        Vec::from_iter(choose(sent).into_iter().map(|message| node.open(message).is_some()))
    };
    assert_eq!(opens(&|[one, two]| vec![one, two]), [true, true]);
    assert_eq!(opens(&|[one, _]| vec![one.clone(), one]), [true, false], "repeated");
    assert_eq!(opens(&|[_, two]| vec![two]), [false], "the first one was left out");
    assert_eq!(opens(&|[one, two]| vec![[one, two].concat().into()]), [false], "joined");
    assert_eq!(opens(&|[one, _]| vec![one.slice(..20)]), [false], "split after a record");
    assert_eq!(opens(&|_| vec![seal(&mut connect(false, false).0, &[b"one"])]), [false], "another connection");
    for place in 0..39 {
        let change = |[one, _]: [Bytes; 2]| {
            let mut changed = one.to_vec();
            changed[place] ^= 1;
            vec![changed.into()]
        };
        assert_eq!(opens(&change), [false], "changed at {place}");
    }
}

#[test]
fn messages_of_any_length_arrive_in_both_directions_also_after_a_change_of_keys() {
    let (mut caller, mut node) = connect(false, false);
    let short = std::iter::repeat_n(1, RECORDS_FOR_A_KEY as usize);
    for length in short.chain([65_519, 65_520, 140_000]) {
        let message = vec![7; length];
        assert!(node.open(seal(&mut caller, &[&message, b""])).unwrap() == message, "{length}");
    }
    assert_eq!(caller.open(seal(&mut node, &[b"answer"])).unwrap(), "answer");
}

#[test]
fn only_tls_at_both_ends_replaces_the_encryption_and_only_after_the_first_message() {
    for (caller_has_tls, node_has_tls) in [(false, false), (true, false), (false, true), (true, true)] {
        let (mut caller, mut node) = connect(caller_has_tls, node_has_tls);
        assert_eq!(node.open(Bytes::from_static(b"text")), None);
        for is_first in [true, false] {
            let sealed = seal(&mut caller, &[b"text"]);
            assert_eq!(sealed == "text", caller_has_tls && node_has_tls && !is_first);
            assert_eq!(node.open(sealed).unwrap(), "text");
            assert_eq!(caller.open(seal(&mut node, &[b"answer"])).unwrap(), "answer");
        }
    }
}
