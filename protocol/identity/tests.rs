//! Tests of addresses and identifiers.

use serde::Deserialize;

use super::*;
use crate::value::Value;

#[test]
fn identifiers_are_those_of_the_reference() {
    #[derive(Deserialize)]
    struct Vectors {
        nodes: Vec<NodeVector>,
        ids: Vec<IdVector>,
    }
    #[derive(Deserialize)]
    struct NodeVector {
        ip: String,
        port: u16,
        nid: String,
        sid: String,
    }
    #[derive(Deserialize)]
    struct IdVector {
        value: Value,
        id: String,
    }

    let vectors: Vectors = serde_json::from_str(include_str!("../tests/vectors/ids.json")).unwrap();
    for node in vectors.nodes {
        let address = NodeAddr::new(node.ip, node.port);
        assert_eq!(address.nid().to_string(), node.nid);
        assert_eq!(address.sid().as_str(), node.sid);
    }
    for entry in vectors.ids {
        assert_eq!(id(&entry.value), entry.id, "{:?}", entry.value);
    }
}

#[test]
fn a_node_keeps_its_further_keys() {
    let value = Value::from_json(serde_json::json!({"ip": "::1", "port": 80, "onStart": "x", "zone": 3}));
    let node = NodeAddr::from_value(&value).unwrap();
    assert_eq!(node.authority(), "[::1]:80");
    assert_eq!(node.to_value(), value);
    assert_eq!(node.nid(), NodeAddr::new("::1", 80).nid());
}

#[test]
fn a_prefix_travels_with_the_address_and_not_with_the_identity() {
    let value = Value::from_json(serde_json::json!({"ip": "a", "port": 80, "zone": 3, "mountedAt": "/x/y"}));
    let node = NodeAddr::from_value(&value).unwrap();
    assert_eq!((node.prefix(), node.authority().as_str()), ("/x/y", "a:80"));
    assert_eq!((node.nid(), node.key()), (NodeAddr::new("a", 80).nid(), NodeAddr::new("a", 80).key()));
    assert_eq!(node.to_value(), value);
    assert_eq!(
        node.bare().to_value(),
        Value::from_json(serde_json::json!({"ip": "a", "port": 80, "mountedAt": "/x/y"}))
    );
    assert_eq!(node.clone().with_prefix("").extra("zone"), Some(&3.into()));
    assert_eq!(node.with_prefix("").bare(), NodeAddr::new("a", 80));
    assert_eq!("[::1]:80/x/y".parse(), Ok(NodeAddr::new("::1", 80).with_prefix("/x/y")));
}

#[test]
fn an_invalid_address_is_rejected_with_the_reason() {
    for (json, says) in [
        (serde_json::json!(3), "not number"),
        (serde_json::json!({"port": 1}), "no ip"),
        (serde_json::json!({"ip": "a"}), "no port"),
        (serde_json::json!({"ip": "a/b", "port": 1}), "a/b"),
        (serde_json::json!({"ip": "a@b", "port": 1}), "a@b"),
        (serde_json::json!({"ip": "a", "port": 65536}), "65536"),
        (serde_json::json!({"ip": "a", "port": 1.5}), "1.5"),
        (serde_json::json!({"ip": "a", "port": "80"}), "string"),
        (serde_json::json!({"ip": "", "port": 1}), "host name: \"\""),
        (serde_json::json!({"ip": "a:b", "port": 1}), "a:b"),
        (serde_json::json!({"ip": "a", "port": 0}), "a:0 cannot be"),
        (serde_json::json!({"ip": "0.0.0.0", "port": 1}), "0.0.0.0:1 cannot be"),
        (serde_json::json!({"ip": "::", "port": 1}), "[::]:1 cannot be"),
        (serde_json::json!({"ip": "239.0.0.1", "port": 1}), "multicast"),
        (serde_json::json!({"ip": "127.1", "port": 1}), "four numbers"),
        (serde_json::json!({"ip": "a", "port": 1, "mountedAt": "/a?b"}), "/a?b"),
        (serde_json::json!({"ip": "a", "port": 1, "mountedAt": 3}), "number"),
    ] {
        let error = NodeAddr::from_value(&Value::from_json(json)).unwrap_err().to_string();
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn an_address_at_which_nobody_listens_is_accepted() {
    // those of the course's examples among them
    for (ip, port) in [("127.0.0.1", 8080), ("192.0.2.1", 1), ("nowhere.invalid", 65_535), ("h", 1), ("[::1]", 9)] {
        let json = serde_json::json!({"ip": ip, "port": port});
        let node = NodeAddr::from_value(&Value::from_json(json.clone())).unwrap();
        assert_eq!(node.to_value(), Value::from_json(json), "it stays as it was written");
    }
}

#[test]
fn a_configuration_may_name_port_0_and_every_address() {
    let config = Value::from_json(serde_json::json!({"ip": "0.0.0.0", "port": 0}));
    assert_eq!(NodeAddr::from_config(&config).unwrap(), NodeAddr::new("0.0.0.0", 0));
    assert!(NodeAddr::from_value(&config).is_err());
}

#[test]
fn spellings_of_one_address_have_the_same_key_and_different_nids() {
    let node = NodeAddr::new("127.0.0.1", 8080);
    for spelling in ["localhost", "LOCALHOST", "::ffff:127.0.0.1", "[::ffff:7f00:1]"] {
        let other = NodeAddr::new(spelling, 8080);
        assert_eq!(other.key(), node.nid(), "{spelling}");
        assert_ne!(other.nid(), node.nid(), "{spelling}");
        assert!(other.is_same_node(&node) && !other.is_spelled_like(&node), "{spelling}");
    }
    for other in [NodeAddr::new("127.0.0.1", 8081), NodeAddr::new("::1", 8080), NodeAddr::new("127.0.0.2", 8080)] {
        assert_ne!(other.key(), node.key(), "{other}");
        assert!(!other.is_same_node(&node), "{other}");
    }
}

#[test]
fn parsed_addresses_keep_their_spelling() {
    for text in ["127.0.0.1:8080", "[::1]:80", "node-3.example:1"] {
        assert_eq!(text.parse::<NodeAddr>().unwrap().to_string(), text);
    }
    for (text, says) in [
        ("127.0.0.1", "no port"),
        (":80", "host name"),
        ("a b:1", "a b"),
        ("a:65536", "65536"),
        ("a:+80", "+80"),
        ("a:", "port"),
        ("a:0", "any free port"),
        ("0.0.0.0:80", "every address"),
        ("::1:80", "[ADDRESS]:PORT"),
        ("[a]:80", "[a]"),
        ("[::1:80", "[::1"),
        ("a:1/", "/"),
        ("a:1//b", "//b"),
        ("a:1/b#c", "/b#c"),
    ] {
        let error = text.parse::<NodeAddr>().unwrap_err().to_string();
        assert!(error.contains(says), "{text}: {error}");
    }
}

#[test]
fn an_address_is_read_from_a_url_and_with_spaces_around_it() {
    for (typed, address) in [
        (" 127.0.0.1:8080\r", "127.0.0.1:8080"),
        ("127.0.0.1:8080/", "127.0.0.1:8080"),
        ("http://127.0.0.1:8080", "127.0.0.1:8080"),
        ("HTTPS://[::1]:8080/?gid=town#top", "[::1]:8080"),
        ("http://node.example/cluster/", "node.example:80/cluster"),
        ("https://[::1]", "[::1]:443"),
    ] {
        assert_eq!(NodeAddr::parse_lenient(typed).unwrap().to_string(), address, "{typed}");
    }
    assert_eq!(NodeAddr::parse_lenient("tcp://a:1"), Err(AddrError::Scheme("tcp".to_owned())));
    assert_eq!(NodeAddr::parse_lenient("node.example"), Err(AddrError::Missing("port")));
    assert_eq!(NodeAddr::parse_lenient("8080"), Err(AddrError::Missing("host before its port")));
}

#[test]
fn nids_have_the_order_of_their_bytes() {
    let mut nids = vec![Nid::from_bytes([1; 32])];
    for index in 0..32 {
        for byte in [0, 255] {
            let mut bytes = [1; 32];
            bytes[index] = byte;
            nids.push(Nid::from_bytes(bytes));
        }
    }
    for one in &nids {
        for other in &nids {
            assert_eq!(one.cmp(other), one.as_bytes().cmp(other.as_bytes()));
        }
    }
}
