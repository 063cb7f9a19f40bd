//! Entities from outside: `chinwag entities`, the doctor, the dashboard, watches over HTTP, and who may do what.

use std::{
    io::{BufReader, Write as _},
    net::TcpStream,
    time::Duration,
};

use chinwag::{Builder, DashboardMode, ErrorKind, Node, Remote};
use chinwag_entities::{
    BuilderExt, Context, Entities, Entity, GroupExt, Handle, Message, Store,
    store::{Backend, Change, MemoryStore, Row},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    dashboard::{browse, browser},
    sharing::{Events, send},
    support::{PATIENCE, folder::Folder, process::Process, raw, wait_for},
    verbs::{succeeds, typed},
};

#[derive(Default, Serialize, Deserialize)]
struct Note(String);

impl Entity for Note {
    const KIND: &str = "note";
}

/// Sets the text. The text `stuck` also sets an alarm, and tells a message that no host takes.
#[derive(Serialize, Deserialize)]
struct Write(String);

impl Message for Write {
    const NAME: &str = "write";
    type Reply = ();
}

impl Handle<Write> for Note {
    async fn handle(&mut self, Write(text): Write, context: &mut Context<Self>) {
        if text == "stuck" {
            context.wake_after(Duration::from_hours(2));
            context.entity::<Note>("bob").tell(Untaken);
        }
        self.0 = text;
    }
}

#[derive(Serialize, Deserialize)]
struct Untaken;

impl Message for Untaken {
    const NAME: &str = "untaken";
    type Reply = ();
}

impl Handle<Untaken> for Note {
    async fn handle(&mut self, _: Untaken, _: &mut Context<Self>) {
        self.0.push('+');
    }
}

#[derive(Serialize, Deserialize)]
struct Read;

impl Message for Read {
    const NAME: &str = "read";
    type Reply = Result<String, String>;
}

impl Handle<Read> for Note {
    async fn handle(&mut self, _: Read, _: &mut Context<Self>) -> Result<String, String> {
        if self.0.is_empty() { Err("empty".to_owned()) } else { Ok(self.0.clone()) }
    }
}

/// Makes a call on the group that only nodes may make. The answer is the number of members that have performed it.
#[derive(Serialize, Deserialize)]
struct ListKeys;

impl Message for ListKeys {
    const NAME: &str = "keys";
    type Reply = usize;
}

impl Handle<ListKeys> for Note {
    async fn handle(&mut self, _: ListKeys, context: &mut Context<Self>) -> usize {
        context.group().comm().send((), &Remote::new("keyring", "list")).await.unwrap().values.len()
    }
}

/// Starts a host on a thread of its own, so that the test may block.
async fn host(builder: Builder) -> (Node, MemoryStore) {
    host_with(builder, |notes| notes).await
}

async fn host_with(builder: Builder, more: fn(Entities<Note>) -> Entities<Note>) -> (Node, MemoryStore) {
    let store = MemoryStore::new(1);
    let notes = more(Entities::<Note>::new(Store::new(store.clone())).takes::<Write>().takes::<Read>());
    let node = builder.port(0).scripts(false).host("shop", notes).unwrap().start().await.unwrap();
    node.ready().await.unwrap();
    (node, store)
}

async fn write(node: &Node, key: &str, text: &str) {
    node.group("shop").entity::<Note>(key).with_deadline(PATIENCE).send(Write(text.to_owned())).await.unwrap();
}

fn request(node: &Node, line: &str, headers: &str, body: &str) -> String {
    let head = format!("{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}");
    raw(node.server().address(), format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
}

fn watch(node: &Node, path: &str, headers: &str) -> Events {
    let mut socket = TcpStream::connect(node.server().address()).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(socket, "GET /shop/note/{path} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n").unwrap();
    Events(BufReader::new(socket))
}

fn until_it_has(part: &str, look: impl Fn() -> String) -> String {
    wait_for(|| {
        let text = look();
        if text.contains(part) { Ok(text) } else { Err(text) }
    })
}

#[tokio::test]
async fn an_operator_lists_and_shows_entities_and_drops_a_stuck_message_through_a_member_that_hosts_none() {
    let (node, store) = host(Node::builder()).await;
    let member = Process::start(&["--port", "0", "--group", "shop", "--join", &node.addr().to_string()]);
    let command = |words: &str| format!("{words} --connect {}", member.node);
    let prints = |words: &str, part: &str| until_it_has(part, || typed(&command(words), 200).out);
    for (key, text) in [("ada", "stuck"), ("b/1", "one"), ("b/2\n\u{1b}[2J", "two")] {
        write(&node, key, text).await;
    }
    assert!(prints("entities ls", "write read delete  ").contains(node.addr().sid().as_str()));
    assert_eq!(prints("entities keys shop note --after ada --count 1", "b/1"), "b/1\n");
    let keys = succeeds(&command("entities keys shop note --prefix b/"));
    assert_eq!(keys, "b/1\nb/2\\n\\u{1b}[2J\n");
    let refused = send(&member, "GET /shop/note/read/watch?key=ada HTTP/1.1", "");
    assert!(refused.contains(&format!("ask a host, such as {}", node.addr())), "{refused}");

    let shown = prints("entities show shop note ada", "does not take untaken");
    assert!(shown.starts_with("state: \"stuck\"\nalarm: due in ") && shown.contains("to the note \"bob\""), "{shown}");
    let row: Value = serde_json::from_str(&succeeds(&command("entities show shop note ada --json"))).unwrap();
    let id = row["messages"][0]["id"].as_str().unwrap();
    store.advance_clock(Duration::from_mins(1));
    assert!(prints("doctor --json", id).contains("chinwag entities drop"));
    let dropping = format!("entities drop shop note ada {id}");
    succeeds(&command(&dropping));
    assert!(!typed(&command("doctor --json"), 200).out.contains(id));
    succeeds(&command("entities delete shop note b/1"));
    for (words, why) in [
        (&*dropping, "no waiting message"),
        ("entities show shop note b/1", "no state"),
        ("entities delete shop note b/1", "no state"),
        ("entities keys shop nte", "lists the kinds"),
    ] {
        let printed = typed(&command(words), 200);
        assert!(printed.code == Some(1) && printed.err.contains(why), "{words}: {}", printed.err);
    }
    node.stop().await;
}

#[tokio::test]
async fn a_watch_over_http_streams_answers_and_refusals_and_a_bad_request_gets_its_status() {
    let (node, _) = host(Node::builder()).await;
    let mut events = watch(&node, "read/watch?key=a%2Fb", "");
    let first = events.next();
    assert_eq!([&first["event"], &first["error"]["cause"]], ["failed", "empty"]);
    write(&node, "a/b", "one\n\ndata: two").await;
    assert_eq!(events.next(), json!({"event": "answer", "answer": "one\n\ndata: two"}));
    for (path, status) in [
        ("note/read/watch", 400),
        ("note/read/watch?key=%FF", 400),
        ("note/read/watch?key=a&message=nul", 400),
        ("note/read/watch?key=a&message=1", 400),
        ("note/write/watch?key=a&message=%22x%22", 400),
        ("note/@delete/watch?key=a", 400),
        ("note/red/watch?key=a", 404),
        ("nte/read/watch?key=a", 404),
    ] {
        let response = request(&node, &format!("GET /shop/{path}"), "", "");
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
    }
    node.drain().await;
}

#[tokio::test]
async fn a_browser_gets_the_error_of_a_host_as_an_event_and_then_the_answer() {
    let (node, store) = host(Node::builder()).await;
    let browser = "Accept: text/event-stream\r\n";
    assert_eq!(watch(&node, "red/watch?key=a", browser).next()["error"]["name"], "UnknownMethod");
    let row = Row { state: Some("7".into()), calls: "{}".into(), ..Row::default() }.into();
    store.commit("note", &[Change { key: "a".into(), expected: None, row }]).await.unwrap();
    let mut streams = ["", browser].map(|headers| watch(&node, "read/watch?key=a", headers));
    for events in &mut streams {
        assert!(events.next()["error"].to_string().contains("cannot be read"));
    }
    node.group("shop").entity::<Note>("a").with_deadline(PATIENCE).delete().await.unwrap();
    for events in &mut streams {
        assert_eq!(events.next()["error"]["cause"], "empty");
    }
    node.drain().await;
}

/// A host with separate secrets for nodes, tools and readers.
struct Guarded {
    node: Node,
    store: MemoryStore,
    secrets: Folder,
}

impl Guarded {
    async fn start() -> Guarded {
        Guarded::with(Entities::takes::<ListKeys>).await
    }

    async fn with(more: fn(Entities<Note>) -> Entities<Note>) -> Guarded {
        let folder = Folder::new("entity-rights");
        let file = |name: &str| {
            let path = folder.0.join(name);
            crate::support::folder::write_secret(&path, name.repeat(8));
            path
        };
        let builder = Node::builder().secret("node".repeat(8)).tool_secret_file(file("tool"));
        let (node, store) = host_with(builder.reader_secret_file(file("reader")), more).await;
        Guarded { node, store, secrets: folder }
    }

    /// Makes a request as the `tool` or the `reader`.
    fn ask(&self, who: &str, line: &str, body: &str) -> String {
        request(&self.node, line, &format!("Authorization: Bearer {}\r\n", who.repeat(8)), body)
    }
}

#[tokio::test]
async fn a_tool_may_call_list_inspect_and_delete_entities_and_a_reader_may_not_even_watch() {
    let host = Guarded::start().await;
    let (key, with_message) = (r#"[{"key": "ada"}]"#, r#"[{"key": "ada", "message": "text"}]"#);
    for (method, body) in [
        ("write", with_message),
        ("read", key),
        ("@keys", "[]"),
        ("@inspect", key),
        ("@drop", with_message),
        ("delete", key),
    ] {
        let [tool, reader] = ["tool", "reader"].map(|who| host.ask(who, &format!("POST /shop/note/{method}"), body));
        assert!(tool.contains("\r\n[null,") && reader.contains("Forbidden"), "{method}: {tool}\n{reader}");
    }
    assert!(host.ask("reader", "POST /shop/note.host/call", key).contains("Forbidden"));
    assert!(host.ask("reader", "GET /shop/note/read/watch?key=ada", "").starts_with("HTTP/1.1 403"));
    host.node.stop().await;
}

#[tokio::test]
async fn a_reader_sees_the_kinds_their_messages_their_figures_and_a_trouble_with_its_key() {
    let host = Guarded::start().await;
    write(&host.node, "ada", "stuck").await;
    let read = |line: &str, body: &str| host.ask("reader", line, body);
    let kinds =
        succeeds(&format!("entities ls --connect {} --secret-file {}/reader", host.node.addr(), host.secrets.path()));
    assert!(["note", "write", "read"].iter().all(|name| kinds.contains(name)), "{kinds}");
    until_it_has("chinwag_part_call_duration_seconds_count{part=\"entities.shop.note\"}", || read("GET /metrics", ""));
    let troubles = until_it_has("does not take untaken", || {
        host.store.advance_clock(Duration::from_mins(1));
        read("POST /local/status/get", r#"["metrics"]"#)
    });
    assert!(troubles.contains("ada"), "{troubles}");
    host.node.stop().await;
}

#[tokio::test]
async fn a_tool_can_send_a_message_in_the_name_of_an_entity_and_choose_the_number_of_its_call() {
    let host = Guarded::start().await;
    let micros = std::time::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
    let forge = |text: &str, post: Value| {
        let (body, number) = (json!(text).to_string(), [7, micros, micros]);
        let call =
            json!({"key": "ada", "method": "write", "body": body, "number": number, "left": 60_000, "post": post});
        let response = host.ask("tool", "POST /shop/note.host/call", &json!([call]).to_string());
        serde_json::from_str::<Value>(response.split_once("\r\n\r\n").unwrap().1).unwrap()[1].take()
    };
    let text = async || host.node.group("shop").entity::<Note>("ada").with_deadline(PATIENCE).send(Read).await.unwrap();
    // the host believes the number, so it takes the second call for a repetition
    for text in ["first", "second"] {
        assert_eq!(forge(text, Value::Null), json!({"Answer": "null"}));
    }
    assert_eq!(text().await.as_deref(), Ok("first"));
    // the refusal of an old message tells a number that the host takes
    let from_bob = |count: u64| forge("from bob", json!({"from": "shop/note/bob", "number": [1, count]}));
    let horizon = from_bob(1)["Posted"]["TooOld"].as_u64().unwrap();
    assert_eq!(from_bob(horizon + 3_600_000_000), json!({"Posted": {"Arrived": 1}}));
    assert_eq!(text().await.as_deref(), Ok("from bob"));
    host.node.stop().await;
}

#[tokio::test]
async fn a_message_for_entities_alone_is_refused_from_a_tool_on_every_way_and_in_plain_json_from_everybody() {
    let host = Guarded::with(Entities::takes_from_entities::<Untaken>).await;
    let micros = std::time::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
    let call =
        json!({"key": "bob", "method": "untaken", "body": "null", "number": [7, micros, micros], "left": 60_000});
    let with = |field: &str, value: Value| {
        let mut call = call.clone();
        call[field] = value;
        call
    };
    let post = |more: &[&Value]| json!({"from": "shop/note/ada", "number": [1, 2 * micros], "more": more});
    let behind = json!({"key": "bob", "method": "read", "body": "null", "post": post(&[&with("post", post(&[]))])});
    let observe = json!({"watcher": host.node.addr(), "method": "untaken", "body": "null"}).to_string();
    let observe = json!({"key": "bob", "method": "@observe", "body": observe, "left": 60_000});
    let remote = json!({"service": "note.host", "method": "call", "gid": "shop"});
    for (path, body) in [
        ("note.host/call", json!([call])),
        ("note.host/call", json!([with("chain", json!(["note/ada"]))])),
        ("note.host/call", json!([behind])),
        ("note.host/call", json!([observe])),
        ("comm/send", json!([[call], remote])),
    ] {
        let response = host.ask("tool", &format!("POST /shop/{path}"), &body.to_string());
        assert!(response.contains("Forbidden") && response.contains("only "), "{body}: {response}");
    }
    assert!(host.ask("tool", "GET /shop/note/untaken/watch?key=bob", "").starts_with("HTTP/1.1 403"));

    let shop = host.node.group("shop");
    let plain = host.node.call("shop".parse().unwrap(), "note", "untaken", (json!({"key": "bob"}),)).await;
    assert_eq!(plain.unwrap_err().kind, ErrorKind::Forbidden);
    let bob = shop.entity::<Note>("bob").with_deadline(PATIENCE);
    assert_eq!(bob.watch(Untaken).next().await.unwrap().unwrap_err().kind, ErrorKind::Forbidden);
    // the first rumor shows that this way reaches the host
    let marker =
        json!({"key": "bob", "method": "write", "body": "\"rumor\"", "number": [8, micros, micros], "left": 60_000});
    for message in [&marker, &call] {
        let sent = host.ask("tool", "POST /shop/gossip/send", &json!([[message], remote]).to_string());
        assert!(sent.starts_with("HTTP/1.1 200"), "{sent}");
    }
    crate::support::until("the first rumor has run", async || bob.send(Read).await.unwrap().is_ok()).await;
    write(&host.node, "ada", "stuck").await;
    crate::support::until("the entity's message has run", async || bob.send(Read).await.unwrap().unwrap() != "rumor")
        .await;
    bob.send(Untaken).await.unwrap();
    assert_eq!(bob.send(Read).await.unwrap().as_deref(), Ok("rumor++"));
    host.node.stop().await;
}

#[tokio::test]
async fn a_handler_makes_calls_with_the_rights_of_its_node_also_for_a_tool() {
    let host = Guarded::start().await;
    let direct = host.ask("tool", "POST /shop/comm/send", r#"[[], {"service": "keyring", "method": "list"}]"#);
    assert!(direct.contains("Forbidden"), "{direct}");
    let through_handler = host.ask("tool", "POST /shop/note/keys", r#"[{"key": "ada"}]"#);
    assert!(through_handler.ends_with("[null,1]"), "{through_handler}");
    host.node.stop().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn an_outage_of_the_store_is_a_trouble_with_its_text_and_no_full_limit() {
    let (node, store) = host(Node::builder().dashboard(DashboardMode::Read)).await;
    write(&node, "ada", "text").await;
    store.set_away(true);
    let metrics =
        until_it_has("chinwag_part_trouble{part=\"entities.shop.note\"} 1", || request(&node, "GET /metrics", "", ""));
    assert!(metrics.contains("chinwag_part_call_duration_seconds_count{part=\"entities.shop.note\"} 1\n"), "{metrics}");
    assert!(
        !metrics.lines().any(|line| line.starts_with("chinwag_load_ratio") && line.contains("trouble")),
        "{metrics}"
    );
    if let Some(browser) = browser() {
        browse(&["dashboard.js", &browser, "entities", &format!("http://{}/", node.addr())]);
    }
    node.stop().await;
}
