//! Entities from outside: `chinwag entities`, the doctor, the dashboard, watches over HTTP, and who may do what.

use std::{
    fs,
    io::{BufReader, Write as _},
    net::TcpStream,
    time::Duration,
};

use chinwag::{Builder, DashboardMode, Node, Remote};
use chinwag_entities::{BuilderExt, Context, Entities, Entity, GroupExt, Handle, Message, Store, store::MemoryStore};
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
            context.wake_after(Duration::from_secs(7_200));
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
    async fn handle(&mut self, _: Untaken, _: &mut Context<Self>) {}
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
    store.advance_clock(Duration::from_secs(60));
    assert!(prints("doctor --json", id).contains("chinwag entities drop"));
    let dropping = format!("entities drop shop note ada {id}");
    succeeds(&command(&dropping));
    assert!(!typed(&command("doctor --json"), 200).out.contains(id));
    for (words, why) in [
        (&*dropping, "no waiting message"),
        ("entities show shop note eve", "no state"),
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
    let mut socket = TcpStream::connect(node.server().address()).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(socket, "GET /shop/note/read/watch?key=a%2Fb HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let mut events = Events(BufReader::new(socket));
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

/// A host with separate secrets for nodes, tools and readers.
struct Guarded {
    node: Node,
    store: MemoryStore,
    secrets: Folder,
}

impl Guarded {
    async fn start() -> Guarded {
        let folder = Folder::new("entity-rights");
        let file = |name: &str| {
            let path = folder.0.join(name);
            fs::write(&path, name.repeat(8)).map(|()| path).unwrap()
        };
        let builder = Node::builder().secret("node".repeat(8)).tool_secret_file(file("tool"));
        let (node, store) = host_with(builder.reader_secret_file(file("reader")), Entities::takes::<ListKeys>).await;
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
        host.store.advance_clock(Duration::from_secs(60));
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
    ["first", "second"].into_iter().for_each(|text| assert_eq!(forge(text, Value::Null), json!({"Answer": "null"})));
    assert_eq!(text().await.as_deref(), Ok("first"));
    // the refusal of an old message tells a number that the host takes
    let from_bob = |count: u64| forge("from bob", json!({"from": "shop/note/bob", "number": [1, count]}));
    let horizon = from_bob(1)["Posted"]["TooOld"].as_u64().unwrap();
    assert_eq!(from_bob(horizon + 3_600_000_000), json!({"Posted": {"Arrived": 1}}));
    assert_eq!(text().await.as_deref(), Ok("from bob"));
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
