//! Every method and every page, for each kind of caller. `Call::needs` is the table of rights.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    os::unix::fs::PermissionsExt as _,
};

use chinwag::{
    Call, DashboardMode, ErrorKind, Gid, HttpTransport, Limits, Node, Value,
    actors::transport::Transport as _,
    protocol::{
        auth::{KeyRole, Keyring},
        call::Rights,
    },
};

use crate::support::{PATIENCE, folder::Folder, object, off_thread};

/// Each kind of caller, with its secret. A stranger has no rights.
const CALLERS: [(&str, Option<Rights>); 4] = [
    ("node-node-node-node-node", Some(Rights::ALL)),
    ("tool-tool-tool-tool-tool", Some(Rights::TOOL)),
    ("reader-reader-reader-reader", Some(Rights::READ)),
    ("stranger-stranger-stranger", None),
];

/// All that a reader may call.
const OF_READERS: [&str; 9] = [
    "g.gossip.list",
    "g.groups.get",
    "g.routes.get",
    "g.status.get",
    "local.comm.relay",
    "local.groups.get",
    "local.membership.list",
    "local.routes.get",
    "local.status.get",
];

/// A node that accepts these would end, leave or start another one.
const FINAL: [&str; 4] = ["drain", "leave", "spawn", "stop"];

/// What the group shares, and no reader may see.
const SUM: &str = "47114711";
const TEXT: &str = "for-members-only";

async fn start(folder: &Folder) -> Node {
    let file = |name: &str, (secret, _): (&str, _)| {
        let path = folder.0.join(name);
        fs::write(&path, secret).and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o600))).unwrap();
        path
    };
    let builder = Node::builder().port(0).group("g").dashboard(DashboardMode::Control).store(folder.0.join("store"));
    let builder = builder.tool_secret_file(file("tools", CALLERS[1])).reader_secret_file(file("readers", CALLERS[2]));
    let node = builder.secret(CALLERS[0].0).start().await.unwrap();
    node.group("g").counter("revenue").add(SUM.parse().unwrap()).await.unwrap();
    node.group("g").map::<String, String>("m").set(TEXT, TEXT.to_owned()).await.unwrap();
    node
}

/// Returns the status and the first bytes of the answer to a request with a bearer token.
async fn page(node: &Node, secret: &str, request: &str, body: &str) -> (u16, String) {
    let (address, length) = (node.server().address(), body.len());
    let request = format!(
        "{request} HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {secret}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    off_thread(move || {
        let (mut socket, mut answer) = (TcpStream::connect(address).unwrap(), String::new());
        socket.set_read_timeout(Some(PATIENCE)).and_then(|()| socket.write_all(request.as_bytes())).unwrap();
        let mut bytes = [0; 4_096];
        // a stream of events has no end
        while !answer.contains("text/event-stream")
            && let count @ 1.. = socket.read(&mut bytes).unwrap()
        {
            answer += &String::from_utf8_lossy(&bytes[..count]);
        }
        (answer[9..12].parse().unwrap(), answer)
    })
    .await
}

#[test]
fn every_method_takes_exactly_the_callers_that_have_its_rights() {
    actix_web::rt::System::new().block_on(async {
        let folder = Folder::new("all-methods");
        let node = start(&folder).await;
        let own = ["comm", "gossip", "groups", "keyring", "membership", "routes", "status", "store"]
            .map(|name| ("local", name));
        let shared =
            ["comm", "counters", "gossip", "groups", "maps", "routes", "status", "topics"].map(|name| ("g", name));
        let (mut of_readers, mut count) = (Vec::new(), 0);
        for (gid, service) in shared.into_iter().chain(own) {
            let name = object([("gid", gid.into()), ("service", service.into())]);
            // the application can take these names, so `routes.get` does not list them
            let methods: Vec<String> = match service {
                "counters" => vec!["add".into(), "get".into()],
                "maps" => "entries export get import remove set unwatch watch".split(' ').map(Into::into).collect(),
                "topics" => {
                    "present publish renew subscribe track unsubscribe untrack".split(' ').map(Into::into).collect()
                }
                _ => {
                    let stubs = node.call(Gid::local(), "routes", "get", (name,)).await.unwrap().into_value();
                    stubs.as_object().unwrap().keys().map(Into::into).collect()
                }
            };
            for (method, (secret, rights)) in methods.iter().flat_map(|method| CALLERS.map(|caller| (method, caller))) {
                let call = Call::new(Gid::new(gid).unwrap(), service, method.as_str(), Vec::new());
                let refusal = match rights {
                    None => Some(ErrorKind::Unauthorized),
                    Some(rights) => (!rights.has(call.needs())).then_some(ErrorKind::Forbidden),
                };
                if refusal.is_none() && FINAL.contains(&method.as_str()) {
                    continue;
                }
                if refusal.is_none() && rights == Some(Rights::READ) {
                    of_readers.push(format!("{gid}.{service}.{method}"));
                }
                let client =
                    HttpTransport::new(Limits::default()).signed(Keyring::parse(secret, KeyRole::Cluster).unwrap());
                let kind = client.call(node.addr(), call.clone()).await.err().map(|why| why.kind);
                let refused = kind.filter(|kind| matches!(kind, ErrorKind::Forbidden | ErrorKind::Unauthorized));
                assert_eq!(refused, refusal, "{call} with {secret}");
                count += 1;
            }
        }
        assert_eq!(of_readers, OF_READERS);
        assert!(count > 300, "{count}");
        node.stop().await;
    });
}

#[tokio::test]
async fn every_page_takes_exactly_its_callers_and_none_shows_a_reader_what_the_group_shares() {
    let folder = Folder::new("all-pages");
    let node = start(&folder).await;
    let _present = node.group("g").topic::<Value>("t").track(TEXT, Value::from(TEXT)).await.unwrap();
    let sid = node.sid();
    let mut pages = vec![
        ("GET /healthz".to_owned(), String::new(), None),
        ("GET /readyz".to_owned(), String::new(), None),
        ("GET /".to_owned(), String::new(), None),
        ("GET /metrics".to_owned(), String::new(), Some(Rights::READ)),
        ("GET /local/membership/events".to_owned(), String::new(), Some(Rights::READ)),
        ("GET /g/maps/watch?map=m".to_owned(), String::new(), Some(Rights::CALL)),
        ("GET /g/topics/subscribe?topic=t&presence=true".to_owned(), String::new(), Some(Rights::CALL)),
        (format!("POST /dashboard/on/{sid}/g/counters/get"), r#"["revenue"]"#.to_owned(), Some(Rights::CALL)),
    ];
    for key in "about calls groups lifecycle links load metrics offers rumors services topics values".split(' ') {
        for path in ["/local".to_owned(), "/g".to_owned(), format!("/dashboard/on/{sid}/local")] {
            pages.push((format!("POST {path}/status/get"), format!("[{key:?}]"), Some(Rights::READ)));
        }
    }
    for ((request, body, needs), (secret, rights)) in pages.iter().flat_map(|page| CALLERS.map(|caller| (page, caller)))
    {
        let (status, answer) = page(&node, secret, request, body).await;
        let may = needs.is_none_or(|needs| rights.is_some_and(|rights| rights.has(needs)));
        let is_refused = status != 200 || answer.contains(r#"[{"name":"Forbidden""#);
        assert_eq!(is_refused, !may, "{request} {body} with {secret}: {answer}");
        let shows = [SUM, TEXT].iter().any(|shared| answer.contains(shared));
        if rights.is_some_and(|rights| rights.has(Rights::CALL)) {
            assert!(shows || !body.contains("values"), "{request}: {answer}")
        } else {
            assert!(!shows, "{request} {body} with {secret}: {answer}")
        }
    }
    node.stop().await;
}

#[actix::test]
async fn a_reader_does_not_get_the_answer_that_a_relay_keeps_for_a_tool() {
    let folder = Folder::new("kept-answer");
    let node = start(&folder).await;
    let remote = serde_json::json!({"gid": "g", "service": "maps", "method": "get"});
    let task =
        serde_json::json!({"gid": "g", "remote": remote, "lasts": 30_000, "again": false, "hash": "0", "members": []});
    let relay =
        async |caller: usize, body: &str| page(&node, CALLERS[caller].0, "POST /local/comm/relay", body).await.1;
    relay(1, &serde_json::json!(["an-id", 1, task, "m", TEXT]).to_string()).await;
    for (caller, gets_it) in [(1, true), (2, false)] {
        let answer = relay(caller, r#"["an-id", 1]"#).await;
        assert_eq!(answer.contains(TEXT), gets_it, "{answer}");
    }
    node.stop().await;
}
