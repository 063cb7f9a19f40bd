//! A cluster that is upgraded node by node: a node of the previous version joins one of this version, gossips and leaves.
//!
//! `exchanges/version_1.jsonl` has the requests between two nodes of version 1, each with its answer: those to `new`, whose place a node
//! of this version takes here, and those to `old`, whose part the test plays. The numbers of their lives were replaced by earlier ones.
//! Record the exchanges of a version again before the next one replaces it, with a proxy in front of each of two nodes.

#![cfg(target_os = "linux")]

use std::{
    collections::BTreeSet,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use chinwag::{
    Limits, Node, NodeAddr, Value,
    protocol::{swim::Status, value::Object, wire},
};
use serde::Deserialize;

use crate::support::*;

/// The addresses of the recording. Every address of 127.0.0.0/8 is this machine.
const NEW: (&str, u16) = ("127.77.0.1", 7701);
const OLD: (&str, u16) = ("127.77.0.2", 7702);

/// The id of the cluster that was recorded.
const CLUSTER: &str = "5dda7d2b2d273863";

/// A request, and its answer.
#[derive(Clone, Deserialize)]
struct Exchange {
    to: String,
    method: String,
    body: String,
    answer: String,
}

fn recorded() -> Vec<Exchange> {
    include_str!("exchanges/version_1.jsonl").lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn keys(value: &Value) -> BTreeSet<String> {
    value.as_object().into_iter().flat_map(Object::keys).map(str::to_owned).collect()
}

/// The keys that every recorded request to `old` for a method has.
fn required(exchanges: &[Exchange], method: &str) -> Option<BTreeSet<String>> {
    let requests = exchanges.iter().filter(|exchange| exchange.to == "old" && exchange.method == method);
    requests
        .map(|exchange| argument(exchange.body.as_bytes()))
        .reduce(|one, other| one.intersection(&other).cloned().collect())
}

/// The keys of a request's argument.
fn argument(body: &[u8]) -> BTreeSet<String> {
    keys(&wire::decode_arguments(body, &Limits::default()).unwrap().values[0])
}

/// Answers the requests on a connection as the node of version 1 did. Returns with an error what that node would not have understood.
fn answer(
    stream: TcpStream,
    exchanges: &[Exchange],
    cluster: &Mutex<String>,
    ended: &AtomicBool,
) -> Result<(), String> {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    loop {
        let (mut head, mut length) = (Vec::new(), 0);
        loop {
            let mut line = String::new();
            if reader.read_line(&mut line).map_or(true, |read| read == 0) {
                return Ok(());
            }
            if let Some(stated) = line.to_lowercase().strip_prefix("content-length:") {
                length = stated.trim().parse().unwrap();
            }
            if line == "\r\n" {
                break;
            }
            head.push(line);
        }
        if ended.load(Ordering::Acquire) {
            return Ok(());
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).map_err(|why| why.to_string())?;
        let method = head[0].split(['/', ' ']).nth(4).unwrap_or_default().to_owned();
        let Some(required) = required(exchanges, &method) else {
            // a node of version 1 knows more methods than were recorded, and its peers cope with errors
            let _ = (&stream).write_all(b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n");
            continue;
        };
        let stated = argument(&body);
        if !stated.is_superset(&required) {
            return Err(format!("{method} has the keys {stated:?}, and version 1 expects {required:?}"));
        }
        // a newcomer takes the id of the cluster from the request by which its seed dials back
        let request = wire::decode_arguments(&body, &Limits::default()).unwrap();
        if let Some(id) = request.values[0].get("cluster").and_then(Value::as_str) {
            id.clone_into(&mut cluster.lock().unwrap());
        }
        let known = exchanges.iter().rfind(|exchange| exchange.to == "old" && exchange.method == method).unwrap();
        let answer = known.answer.replace(CLUSTER, &cluster.lock().unwrap());
        let length = answer.len();
        let head = format!(
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nchinwag-version: 1\r\nContent-Length: {length}\r\n\r\n"
        );
        let _ = (&stream).write_all(format!("{head}{answer}").as_bytes());
    }
}

/// Sends a request as a node does that speaks this version of the protocol. Returns the body of the answer.
fn ask(version: &str, method: &str, body: &str) -> String {
    let (ip, port) = NEW;
    let request = format!(
        "PUT /local/gossip/{method} HTTP/1.1\r\nHost: {ip}:{port}\r\nchinwag-version: {version}\r\nchinwag-deadline: 5000\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let answer = raw(SocketAddr::new(ip.parse().unwrap(), port), request.as_bytes());
    answer.split_once("\r\n\r\n").unwrap().1.to_owned()
}

#[tokio::test]
async fn a_node_of_the_previous_version_joins_gossips_and_leaves() {
    let exchanges = recorded();
    let node = Node::builder().ip(NEW.0).port(NEW.1).group("shop").start().await.unwrap();
    let (cluster, misunderstood) = (Arc::new(Mutex::new(CLUSTER.to_owned())), Arc::new(Mutex::new(Vec::new())));
    let listener = TcpListener::bind(OLD).unwrap();
    let ended = Arc::new(AtomicBool::new(false));
    let (known, id, errors, over) = (exchanges.clone(), cluster.clone(), misunderstood.clone(), ended.clone());
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            if over.load(Ordering::Acquire) {
                return;
            }
            let (known, id, errors, over) = (known.clone(), id.clone(), errors.clone(), over.clone());
            thread::spawn(move || errors.lock().unwrap().extend(answer(stream, &known, &id, &over).err()));
        }
    });

    let old = NodeAddr::new(OLD.0, OLD.1);
    let status = async || {
        let list = node.membership().list().await.unwrap();
        list.values().find(|member| member.node.is_same_node(&old)).map(|member| member.status)
    };
    let is_in_shop = async || node.group("shop").members().await.unwrap().contains(&old.key());
    let (to_new, farewell): (Vec<_>, Vec<_>) = exchanges
        .iter()
        .filter(|exchange| exchange.to == "new")
        .partition(|exchange| !exchange.body.contains("\"left\""));
    for Exchange { method, body, answer, .. } in to_new {
        let body = body.replace(CLUSTER, &cluster.lock().unwrap());
        let actual = tokio::task::spawn_blocking({
            let method = method.clone();
            move || ask("1", &method, &body)
        })
        .await
        .unwrap();
        let pair = |text: &str| wire::decode_pair(text.as_bytes(), &Limits::default()).unwrap();
        let ((expected_error, expected), (error, value)) = (pair(answer), pair(&actual));
        assert_eq!(error, expected_error, "{method}");
        match method.as_str() {
            // what the message performed
            "recv" => assert_eq!(value, expected),
            // whether there is anything to compare depends on the moment
            "compare" => {}
            _ => assert!(keys(&value).is_superset(&keys(&expected)), "{method}: {actual}\n{answer}"),
        }
        if let Some(id) = value.get("cluster").and_then(Value::as_str) {
            id.clone_into(&mut cluster.lock().unwrap());
        }
    }
    until("the old node is a member", async || status().await == Some(Status::Alive) && is_in_shop().await).await;
    let zone = async || {
        let members = node.members().await.unwrap();
        members.iter().any(|member| member.node.is_same_node(&old) && member.tags.get("zone") == Some(&"b".into()))
    };
    until("its tag is known", zone).await;
    let body = farewell[0].body.replace(CLUSTER, &cluster.lock().unwrap());
    // The old node ends first, because its recorded answer to a ping would deny the farewell. The listener closes when it notices.
    ended.store(true, Ordering::Release);
    drop(TcpStream::connect(OLD));
    tokio::task::spawn_blocking(move || ask("1", "recv", &body)).await.unwrap();
    until("it has left", async || status().await == Some(Status::Left) && !is_in_shop().await).await;
    assert_eq!(*misunderstood.lock().unwrap(), Vec::<String>::new());

    // a version that is too old is refused with the reason, whatever it asks for
    let refused = tokio::task::spawn_blocking(|| ask("0", "ping", "{}")).await.unwrap();
    assert!(refused.contains("versions 1 to 2") && refused.contains("upgrade"), "{refused}");
    node.stop().await;
}
