//! Who may call a node: signed requests, the rights of their senders, and the keys that a running cluster changes.

use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    process::{Command, Output, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use chinwag::{
    Call, CallError, ErrorKind, Gid, HttpTransport, Limits, Node, NodeAddr, Remote, Value,
    actors::transport::Transport,
    protocol::{
        auth::{Key, KeyRole, Keyring},
        call::{CallContext, Reply, Rights},
    },
};
use chinwag_protocol::auth::{BodyHasher, Challenge, Stamp, Subject};

use crate::support::{
    folder::Folder,
    form::sized,
    process::{PROGRAM, Process, StreamReader, children, text},
    *,
};

const SECRET: &str = "5f2c7be0a1d94c3e5f2c7be0a1d94c3e";
const OTHER: &str = "c0ffee00c0ffee00c0ffee00c0ffee00";

/// Writes a file that only this user can read, and returns its path.
fn file(folder: &Folder, name: &str, text: &str) -> String {
    let path = folder.0.join(name);
    std::fs::write(&path, text).unwrap();
    #[cfg(unix)]
    std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    path.to_str().unwrap().to_owned()
}

async fn guarded(port: u16) -> Node {
    Node::builder().port(port).secret(SECRET).service(counter()).start().await.unwrap()
}

fn sid() -> Call {
    Call::new(Gid::local(), "status", "get", vec!["sid".into()])
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

/// A request to be signed.
#[derive(Clone)]
struct Signed {
    secret: &'static str,
    session: Challenge,
    number: u64,
    time: u64,
    path: &'static str,
    body: &'static str,
}

impl Signed {
    fn count() -> Signed {
        let session = Challenge::default();
        Signed { secret: SECRET, session, number: 1, time: now(), path: "/local/counter/count", body: "[]" }
    }

    fn bytes(&self, to: SocketAddr) -> Vec<u8> {
        let host = to.to_string();
        let subject =
            Subject { method: "PUT", host: host.as_bytes(), path: self.path, headers: [b"5000", b"0", b"an-id", b""] };
        let key = Key::new(self.secret, KeyRole::Cluster).unwrap();
        let hash = BodyHasher::hash(self.body.as_bytes());
        let stamp = Stamp::sign(&key, self.session, self.number, self.time, hash, &subject).to_text();
        let (path, body, length) = (self.path, self.body, self.body.len());
        let stamp = String::from_utf8_lossy(&stamp);
        format!(
            "PUT {path} HTTP/1.1\r\nHost: {host}\r\nAuthorization: Chinwag {stamp}\r\nChinwag-Deadline: 5000\r\nChinwag-Depth: 0\r\n\
             Chinwag-Request: an-id\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .into_bytes()
    }

    /// The same request in a session that the node has just offered.
    fn opened(mut self, to: SocketAddr) -> Signed {
        let refused = raw(to, &self.bytes(to));
        self.session = challenge(&refused).unwrap_or_else(|| panic!("no challenge: {refused}"));
        self
    }
}

fn challenge(answer: &str) -> Option<Challenge> {
    let header = answer.lines().find_map(|line| line.strip_prefix("www-authenticate: Chinwag "))?;
    Challenge::parse(header.trim())
}

async fn counted(node: &Node) -> Value {
    node.call(Gid::local(), "counter", "read", ()).await.unwrap().into_value()
}

async fn unauthorized(node: &Node) -> u64 {
    node.status().load().await.unwrap()["unauthorizedRequests"].held
}

#[tokio::test]
async fn a_node_with_a_secret_answers_only_clients_that_know_it() {
    let (one, two, open) = (guarded(0).await, guarded(0).await, node().await);
    let wrong = Node::builder().port(0).secret(OTHER).start().await.unwrap();
    assert_eq!(two.call_on(one.addr(), sid()).await.unwrap().into_value(), one.sid().as_str().into());
    assert_eq!(unauthorized(&one).await, 0);
    for stranger in [&open, &wrong] {
        let refused = stranger.call_on(one.addr(), sid()).await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::Unauthorized);
        assert!(refused.message.contains("--secret-file") || refused.message.contains("key"), "{refused}");
        assert!(!refused.message.contains(SECRET) && !refused.message.contains(OTHER), "{refused}");
    }
    let answer = raw(one.server().address(), &put("/local/status/get", "[\"sid\"]"));
    assert!(answer.starts_with("HTTP/1.1 401") && answer.contains("www-authenticate: Chinwag"), "{answer}");
    assert_eq!(challenge(&answer), None, "only a client that knows a key gets a challenge");
    assert_eq!(unauthorized(&one).await, 2 * 2 + 1, "each stranger has asked for a link, and then made a request");
    stop(vec![one, two, open, wrong]).await;
}

#[tokio::test]
async fn nodes_with_one_secret_form_a_group() {
    let one = guarded(0).await;
    let join = |secret| Node::builder().port(0).secret(secret).join(one.addr().to_string()).start();
    let two = join(SECRET).await.unwrap();
    until("both know each other", async || {
        let known = async |node: &Node| node.group("all").members().await.unwrap().len();
        known(&one).await == 2 && known(&two).await == 2
    })
    .await;
    let sids = two.group("all").status().get("sid").await.unwrap();
    assert!(format!("{sids:?}").contains(one.sid().as_str()));
    stop(vec![one, two]).await;
}

#[tokio::test]
async fn an_unsigned_request_is_refused_before_its_body_arrives() {
    let node = guarded(0).await;
    let mut stream = TcpStream::connect(node.server().address()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
        .write_all(b"PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n")
        .unwrap();
    let mut answer = [0; 64];
    let read = stream.read(&mut answer).unwrap();
    assert!(answer[..read].starts_with(b"HTTP/1.1 401"));
    node.stop().await;
}

#[tokio::test]
async fn a_recorded_request_is_worthless() {
    let (node, other) = (guarded(0).await, guarded(0).await);
    let (at, port) = (node.server().address(), node.addr().port());
    // the first request only opens a session
    let recorded = Signed::count().opened(at).bytes(at);
    assert_eq!(counted(&node).await, 0.into());
    assert!(raw(at, &recorded).starts_with("HTTP/1.1 200"));
    let again = raw(at, &recorded);
    assert!(again.starts_with("HTTP/1.1 401") && again.contains("has arrived before"), "{again}");
    assert_eq!(challenge(&again), None);
    // another node does not know the session, and is not the one that was addressed
    let elsewhere = raw(other.server().address(), &recorded);
    assert!(elsewhere.starts_with("HTTP/1.1 401") && elsewhere.contains("for another node"), "{elsewhere}");
    assert_eq!(counted(&node).await, 1.into());
    node.stop().await;

    let node = guarded(port).await;
    let later = raw(at, &recorded);
    assert!(later.starts_with("HTTP/1.1 401") && later.contains("no session"), "{later}");
    assert_eq!((counted(&node).await, counted(&other).await), (0.into(), 0.into()));
    stop(vec![node, other]).await;
}

#[tokio::test]
async fn a_signed_request_cannot_be_changed() {
    let node = guarded(0).await;
    let at = node.server().address();
    let signed = Signed { path: "/local/counter/add?a=b", body: "[1]", ..Signed::count() }.opened(at);
    let text = String::from_utf8(signed.bytes(at)).unwrap();
    for (from, to) in [
        ("[1]", "[9]"),
        ("/local/counter/add", "/local/counter/count"),
        ("?a=b", "?a=c"),
        ("Deadline: 5000", "Deadline: 9000"),
        ("Depth: 0", "Depth: 1"),
        ("an-id", "an-ib"),
        ("Content-Length", "Chinwag-Rights: 1\r\nContent-Length"),
        ("PUT", "GET"),
    ] {
        let changed = text.replace(from, to);
        assert_ne!(changed, text);
        let answer = raw(at, changed.as_bytes());
        assert!(answer.starts_with("HTTP/1.1 401"), "{to}: {answer}");
    }
    assert_eq!(counted(&node).await, 0.into());
    assert!(raw(at, text.as_bytes()).starts_with("HTTP/1.1 200"), "no refused copy uses the number up");
    assert_eq!(counted(&node).await, 1.into());
    node.stop().await;
}

#[tokio::test]
async fn a_sender_with_a_wrong_clock_learns_of_it_and_can_still_call() {
    let node = guarded(0).await;
    let at = node.server().address();
    let behind = Signed { time: now() - 3_600_000, ..Signed::count() };
    let refused = raw(at, &behind.bytes(at));
    assert!(refused.starts_with("HTTP/1.1 401") && refused.contains("is 3600 s behind the clock"), "{refused}");
    let behind = Signed { session: challenge(&refused).unwrap(), ..behind };
    assert!(raw(at, &behind.bytes(at)).starts_with("HTTP/1.1 200"));
    let stale = Signed { number: 2, time: behind.time - 100_000, ..behind };
    let refused = raw(at, &stale.bytes(at));
    assert!(refused.starts_with("HTTP/1.1 401") && refused.contains("was signed 1"), "{refused}");
    assert_eq!(counted(&node).await, 1.into());
    node.stop().await;
}

/// Calls a node with a secret and these rights.
async fn called(secret: &str, rights: Rights, to: &NodeAddr, call: Call) -> Reply {
    let transport = HttpTransport::new(Limits::default()).signed(Keyring::parse(secret, KeyRole::Cluster).unwrap());
    let mut context = CallContext::new(Duration::from_secs(20));
    context.rights = rights;
    transport.call(to, call.within(context)).await
}

#[test]
fn tools_and_readers_have_fewer_rights_than_nodes() {
    actix_web::rt::System::new().block_on(async {
        const READER: &str = "reader-reader-reader";
        const TOOL: &str = "tool-tool-tool-tool";
        let folder = Folder::new("rights");
        let node = Node::builder()
            .port(0)
            .secret(SECRET)
            .tool_secret_file(file(&folder, "tools", TOOL))
            .reader_secret_file(file(&folder, "readers", READER))
            .service(counter())
            .start()
            .await
            .unwrap();
        let count = || Call::new(Gid::local(), "counter", "count", vec![]);
        let protocol = || Call::new(Gid::local(), "gossip", "ping", vec![]);
        let keys = || Call::new(Gid::local(), "keyring", "list", vec![]);
        let groups = || Call::new(Gid::all(), "groups", "get", vec!["all".into()]);
        for (secret, call, allowed) in [
            (SECRET, count(), true),
            (SECRET, keys(), true),
            (SECRET, protocol(), true),
            (TOOL, count(), true),
            (TOOL, groups(), true),
            (TOOL, protocol(), false),
            (TOOL, keys(), false),
            (READER, sid(), true),
            (READER, groups(), true),
            (READER, count(), false),
            (READER, protocol(), false),
            (READER, Call::new(Gid::local(), "status", "stop", vec![]), false),
        ] {
            let name = call.to_string();
            let reply = called(secret, Rights::ALL, node.addr(), call).await;
            let is_forbidden = reply.as_ref().is_err_and(|error| error.kind == ErrorKind::Forbidden);
            assert_eq!(is_forbidden, !allowed, "{secret} {name}: {reply:?}");
        }
        let doctor = with_secret(&file(&folder, "own", READER), &["doctor", "--connect", &node.addr().to_string()]);
        assert!(doctor.stdout.is_empty() && text(&doctor.stderr).contains("needs the rights of a tool"), "{doctor:?}");
        node.stop().await;
    });
}

#[test]
fn a_call_through_another_node_gains_no_right() {
    actix_web::rt::System::new().block_on(async {
        let (relay, node) = (guarded(0).await, guarded(0).await);
        let through = |service: &str, method: &str, arguments: Vec<Value>| {
            let remote = Remote::new(service, method).on(node.addr().clone());
            Call::new(Gid::local(), "comm", "send", vec![arguments.into(), remote.to_value()])
        };
        let code = || Value::Function(chinwag::protocol::value::Function::new("() => 1"));
        for (lacking, call, switch) in [
            (Rights::STOP, through("status", "stop", vec![]), "--remote-stop"),
            (Rights::SPAWN, through("status", "spawn", vec![]), "--remote-spawn"),
            (Rights::CODE, through("routes", "put", vec![object([("f", code())]), "f".into()]), "--scripts cluster"),
            (Rights::PROTOCOL, through("keyring", "list", vec![]), "rights of a tool"),
        ] {
            let refused = called(SECRET, Rights::ALL.without(lacking), relay.addr(), call).await.unwrap_err();
            assert_eq!(refused.kind, ErrorKind::Forbidden, "{refused}");
            assert!(refused.message.contains(switch), "{refused}");
        }
        // a gossip message gains no right either
        let gossip = Call::new(
            Gid::all(),
            "gossip",
            "send",
            vec![Value::from(Vec::<Value>::new()), Remote::new("status", "stop").to_value()],
        );
        let refused = called(SECRET, Rights::ALL.without(Rights::STOP), relay.addr(), gossip).await.unwrap_err();
        assert_eq!(refused.kind, ErrorKind::Forbidden, "{refused}");
        assert!(node.status().get("sid").await.is_ok());
        stop(vec![relay, node]).await;
    });
}

#[tokio::test]
async fn unsigned_requests_are_admitted_from_named_loopback_addresses() {
    let node = |admitted: &str| {
        Node::builder().port(0).secret(SECRET).admit(admitted.parse().unwrap()).service(counter()).start()
    };
    let (open, closed) = (node("127.0.0.1").await.unwrap(), node("127.0.0.2").await.unwrap());
    for (node, status) in [(&open, "200"), (&closed, "401")] {
        let answer = raw(node.server().address(), &put("/local/counter/count", "[]"));
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
    }
    let remote = node("192.0.2.1").await.unwrap_err().to_string();
    assert!(remote.contains("loopback addresses only"), "{remote}");
    stop(vec![open, closed]).await;
}

#[tokio::test]
async fn a_node_without_protection_does_not_leave_the_machine() {
    let folder = Folder::new("beyond");
    let builder = || Node::builder().ip("0.0.0.0").port(0).advertise(NodeAddr::new("192.0.2.1", 8080));
    let refused = builder().start().await.unwrap_err().to_string();
    for way in ["--secret-file", "--tls-cert", "--insecure"] {
        assert!(refused.contains(way), "{way}: {refused}");
    }
    let mounted = Node::builder().mounted("192.0.2.1:8080").start().await.unwrap_err().to_string();
    assert!(mounted.contains("--secret-file"), "{mounted}");
    let protected = Node::builder().mounted("192.0.2.1:8080").secret_file(file(&folder, "key", SECRET)).start().await;
    protected.unwrap().stop().await;
    let unread = Node::builder().port(0).secret_file("/nowhere/key").start().await.unwrap_err().to_string();
    assert!(unread.contains("/nowhere/key"), "{unread}");
    let short = Node::builder().port(0).secret("kitchen").start().await.unwrap_err().to_string();
    assert!(short.contains("16 to") && !short.contains("kitchen"), "{short}");
}

#[tokio::test]
async fn a_browser_cannot_call_a_node() {
    let node = node().await;
    let at = node.server().address();
    let body = "Content-Length: 2\r\n\r\n[]";
    for (head, status) in [
        ("PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\n", "200"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: none\r\n", "200"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: cross-site\r\n", "403"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: same-site\r\n", "403"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\nOrigin: null\r\n", "403"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\nOrigin: http://evil.example\r\n", "403"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: 0.0.0.0\r\n", "403"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: evil.example\r\n", "403"),
        ("PUT http://evil.example/local/counter/count HTTP/1.1\r\nHost: localhost\r\n", "403"),
        ("PUT http://localhost/local/counter/count HTTP/1.1\r\nHost: evil.example\r\n", "403"),
        ("PUT /local/counter/count HTTP/1.1\r\nHost: localhost\r\nHost: evil.example\r\n", "400"),
        ("GET /local/membership/events HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: cross-site\r\n", "403"),
    ] {
        let answer = raw(at, format!("{head}{body}").as_bytes());
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{head}: {answer}");
        assert!(!answer.to_lowercase().contains("access-control"), "{answer}");
    }
    assert_eq!(counted(&node).await, 2.into());
    node.stop().await;
}

/// Runs the program with the secret in a file that the environment names.
fn with_secret(file: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(PROGRAM);
    command.env("CHINWAG_SECRET_FILE", file).args(arguments).stdin(Stdio::null()).output().unwrap()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn no_process_shows_the_secret() {
    let folder = Folder::new("processes");
    let file = file(&folder, "key", SECRET);
    let mut command = process::node_command(&["--port", "0"]);
    command.env("CHINWAG_SECRET_FILE", &file).env("RUST_LOG", "trace").stderr(Stdio::piped());
    let mut parent = Process::up(&mut command);
    let log = StreamReader::start(parent.child.stderr.take().unwrap());
    let at = parent.node.to_string();
    let call = |arguments: &[&str]| {
        let output = with_secret(&file, &[&["call"], arguments, &["--connect", &at, "--deadline", "30"]].concat());
        assert!(output.status.success(), "{}", text(&output.stderr));
        text(&output.stdout)
    };
    // a node that this one spawns, and an engine for a shipped function
    let port = free().port().to_string();
    let spawned = call(&["local", "status", "spawn", &format!("{{ip: '127.0.0.1', port: {port}}}")]);
    let service = object([("f", Value::Function(chinwag::protocol::value::Function::new("() => 7")))]);
    let put = Call::new(Gid::local(), "routes", "put", vec![service, "seven".into()]);
    actix_web::rt::System::new().block_on(called(SECRET, Rights::ALL, &parent.node, put)).unwrap();
    assert_eq!(call(&["local", "seven", "f"]).trim(), "7");
    let sid = with_secret(&file, &["call", "local", "status", "get", "sid", "--connect", &format!("127.0.0.1:{port}")]);
    assert!(sid.status.success(), "the spawned node knows the secret: {}", text(&sid.stderr));
    let unsigned = process::run(&["call", "local", "status", "get", "sid", "--connect", &format!("127.0.0.1:{port}")]);
    assert!(text(&unsigned.stderr).contains("Unauthorized"), "{}", text(&unsigned.stderr));

    let mut found = children(parent.child.id());
    assert!(found.len() >= 2, "{found:?}");
    for (child, name) in &found {
        let environment = text(&std::fs::read(format!("/proc/{child}/environ")).unwrap());
        assert!(!environment.contains("CHINWAG_SECRET_FILE"), "{name}");
    }
    found.push((parent.child.id(), "chinwag".to_owned()));
    for (process, name) in found {
        for kind in ["cmdline", "environ"] {
            let shown = text(&std::fs::read(format!("/proc/{process}/{kind}")).unwrap());
            assert!(!shown.contains(SECRET), "{kind} of {name}");
        }
    }
    let child = format!("127.0.0.1:{port}");
    assert!(with_secret(&file, &["call", "local", "status", "stop", "--connect", &child]).status.success());
    call(&["local", "status", "stop"]);
    parent.ended();
    let log = log.text_at_end();
    assert!(!log.is_empty() && !log.contains(SECRET) && !spawned.contains(SECRET));
}

#[tokio::test]
async fn a_spawned_node_gets_a_secret_that_is_in_no_file() {
    let parent = Node::builder().port(0).secret(SECRET).program(PROGRAM).start().await.unwrap();
    let child = parent.with_deadline(PATIENCE).spawn(NodeAddr::new("127.0.0.1", 0)).await.unwrap();
    assert!(parent.call_on(&child, sid()).await.is_ok());
    let stranger = node().await;
    assert_eq!(kind(stranger.call_on(&child, sid()).await), ErrorKind::Unauthorized);
    stop(vec![stranger, parent]).await;
}

#[test]
#[cfg_attr(not(unix), ignore = "needs signals")]
fn the_first_line_says_who_can_call_a_node_without_a_secret() {
    let folder = Folder::new("open");
    let file = file(&folder, "key", SECRET);
    let by_default = if cfg!(target_os = "linux") { "only this user and root" } else { "does not say who calls" };
    for (arguments, says) in [
        (&[][..], Some(by_default)),
        (&["--all-users"], Some("every user of this machine")),
        (&["--allow-host", "shop.test"], Some("every user of this machine and every caller of a proxy")),
        (&["--secret-file", &file], None),
    ] {
        let mut command = process::node_command(&[&["--port", "0"], arguments].concat());
        let mut node = Process::up(command.stderr(Stdio::piped()));
        let log = StreamReader::start(node.child.stderr.take().unwrap());
        node.signal("-TERM");
        node.ended();
        let log = log.text_at_end();
        assert_eq!(log.matches("can call this node").count(), usize::from(says.is_some()), "{log}");
        assert!(says.is_none_or(|says| log.contains(says)), "{log}");
    }
}

#[tokio::test]
async fn a_key_is_not_removed_while_a_member_does_not_answer() {
    let folder = Folder::new("removal");
    let (new, old, node) = (file(&folder, "new", SECRET), file(&folder, "old", OTHER), guarded(0).await);
    node.groups().put("g", [free()]).await.unwrap();
    let remove = |key| text(&with_secret(&new, &["keys", "remove", key, "--connect", &node.addr().to_string()]).stderr);
    let (refused, mistyped) = (remove(&old), remove(OTHER));
    assert!(refused.contains("1 of 2 members did not answer"), "{refused}");
    assert!(mistyped.contains("neither an id") && !mistyped.contains(OTHER), "{mistyped}");
    node.stop().await;
}

#[test]
#[cfg_attr(not(unix), ignore = "needs signals")]
fn a_member_that_is_down_counts_when_keys_change() {
    let folder = Folder::new("down");
    let (own, old, new) = (file(&folder, "own", SECRET), file(&folder, "old", SECRET), file(&folder, "new", OTHER));
    let common = ["--port", "0", "--probe-interval", "100ms", "--secret-file"];
    let first = Process::start(&[&common[..], &[&own]].concat());
    let at = first.node.to_string();
    let second = Process::start(&[&common[..], &[&old, "--join", &at]].concat());
    let sid = second.node.sid().to_string();
    let command = |words: &[&str]| with_secret(&old, &[words, &["--connect", &at]].concat());
    let until_it_is = |status| {
        wait_for(|| match text(&command(&["members", "--status", status]).stdout) {
            listed if listed.contains(&sid) => Ok(()),
            listed => Err(listed),
        })
    };
    until_it_is("alive");
    second.signal("-KILL");
    until_it_is("failed");
    for (words, code, says) in [
        (&["keys", "install", &new][..], 1, "1 of 2 members accept"),
        (&["keys", "use", &new], 1, ""),
        (&["keys", "use", &new, "--force"], 0, "1 of 2 members sign"),
    ] {
        let output = command(words);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(text(&output.stdout).starts_with(says) && text(&output.stderr).contains(&sid), "{output:?}");
    }
    // it returns without the new key
    let port = second.node.port().to_string();
    drop(second);
    let _again = Process::start(&["--port", &port, "--secret-file", &old]);
    let said = text(&command(&["doctor"]).stdout);
    assert!(said.contains(&format!("{sid} runs, and is shut out")) && said.contains("copy the secret file"), "{said}");
    assert!(!said.contains("Start it again"), "{said}");
}

/// Keys change on real nodes while they call each other. The run by hand has `CHINWAG_ROTATING_NODES=99` and `--release`, because so
/// many nodes of a debug build answer too slowly.
#[tokio::test]
async fn a_cluster_changes_its_key_without_a_failed_call() {
    let count = number("CHINWAG_ROTATING_NODES", 4) as usize;
    let all = count + 1;
    let folder = Folder::new("rotation");
    let old = file(&folder, "old", SECRET);
    let files: Vec<String> = (0..count).map(|number| file(&folder, &format!("key-{number}"), SECRET)).collect();
    let mut nodes: Vec<Process> = Vec::new();
    for file in &files {
        let seed = nodes.first().map(|first| first.node.to_string());
        let join: Vec<&str> = seed.iter().flat_map(|seed| ["--join", seed.as_str()]).collect();
        nodes.push(Process::start(&[&["--port", "0", "--secret-file", file], &join[..]].concat()));
    }
    let at = nodes[0].node.to_string();
    let keys = async |arguments: &[&str]| {
        let arguments: Vec<String> = arguments.iter().map(|&argument| argument.to_owned()).collect();
        let at = at.clone();
        let output = tokio::task::spawn_blocking(move || {
            Command::new(PROGRAM).arg("keys").args(arguments).args(["--connect", &at]).output().unwrap()
        });
        output.await.unwrap()
    };
    until("all nodes know each other", async || {
        text(&keys(&["list", "--secret-file", &old]).await.stdout).contains(&format!("accepted by {count} of {count}"))
    })
    .await;

    // each member calls all members, over and over
    let (ended, failures, calls) = (Arc::new(AtomicBool::new(false)), Arc::default(), Arc::default());
    let asking = Node::builder().port(0).secret_file(file(&folder, "asking", SECRET)).join(&at).start().await.unwrap();
    until("the asking node is a member", async || asking.group("all").members().await.unwrap().len() == all).await;
    let load = {
        let (ended, failures, calls): (_, Arc<std::sync::Mutex<Vec<CallError>>>, Arc<std::sync::atomic::AtomicUsize>) =
            (ended.clone(), Arc::clone(&failures), Arc::clone(&calls));
        let (asking, members) = (asking.clone(), nodes.iter().map(|node| node.node.clone()).collect::<Vec<_>>());
        tokio::spawn(async move {
            while !ended.load(Ordering::Acquire) {
                for member in &members {
                    // which calls the others in turn
                    let call = Call::new(Gid::all(), "status", "get", vec!["sid".into()]);
                    match asking.with_deadline(PATIENCE).call_on(member, call).await {
                        Ok(chinwag::Answer::Group { errors, .. }) => {
                            failures.lock().unwrap().extend(errors.into_values());
                        }
                        Ok(_) => {}
                        Err(why) => failures.lock().unwrap().push(why),
                    }
                    calls.fetch_add(1, Ordering::AcqRel);
                }
            }
        })
    };
    let many = async || {
        let before = calls.load(Ordering::Acquire);
        until("calls go on", async || calls.load(Ordering::Acquire) > before + sized(8, 40)).await;
    };

    let new = folder.0.join("new").to_str().unwrap().to_owned();
    assert!(process::run(&["keys", "generate", &new]).status.success());
    assert!(!process::run(&["keys", "generate", &new]).status.success(), "a secret is not overwritten");
    let ok = async |arguments: &[&str], says: &str| {
        let output = keys(arguments).await;
        let printed = text(&output.stdout);
        assert!(output.status.success() && printed.contains(says), "{printed}{}", text(&output.stderr));
        many().await;
        printed
    };
    many().await;
    let early = keys(&["use", &new, "--secret-file", &old]).await;
    assert!(text(&early.stderr).contains(&format!("0 of {all} members accept")), "{}", text(&early.stderr));
    ok(&["install", &new, "--secret-file", &old], &format!("{all} of {all} members accept the key")).await;
    let early = keys(&["remove", &old, "--secret-file", &old]).await;
    assert!(text(&early.stderr).contains(&format!("{all} of {all} members sign with")), "{}", text(&early.stderr));
    ok(&["use", &new, "--secret-file", &old], &format!("{all} of {all} members sign with the key")).await;
    ok(&["remove", &old, "--secret-file", &new], &format!("{all} of {all} members refuse the key")).await;
    let listed = ok(&["list", "--secret-file", &new], &format!("accepted by {all} of {all}, used by {all}")).await;
    assert_eq!(listed.lines().count(), 1, "{listed}");
    ended.store(true, Ordering::Release);
    load.await.unwrap();
    assert_eq!(*failures.lock().unwrap(), [], "of {} calls", calls.load(Ordering::Acquire));

    assert!(!keys(&["list", "--secret-file", &old]).await.status.success(), "the old secret is worth nothing");
    let secret = std::fs::read_to_string(&new).unwrap();
    for file in &files {
        assert_eq!(std::fs::read_to_string(file).unwrap(), secret, "each node has the key after a restart");
        #[cfg(unix)]
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(file).unwrap()) & 0o777, 0o600);
    }
    asking.stop().await;
}
