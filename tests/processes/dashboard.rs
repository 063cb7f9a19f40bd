//! The dashboard: what its requests may do, and what a browser shows.
//!
//! The tests in a browser need Node.js, `npm ci` in `tests/browser`, and Chromium, on the path or in `CHROMIUM`. Without them, each
//! prints that it is skipped.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{SystemTime, UNIX_EPOCH},
};

use actix::{Actor, Context, Handler, Message};
use chinwag::{
    DashboardMode, Node, Offer,
    protocol::auth::{Key, KeyRole},
};
use chinwag_protocol::auth::{BodyHasher, Challenge, Stamp, Subject};
use serde::{Deserialize, Serialize};

use crate::support::{
    form::sized,
    process::{self, Process},
    *,
};

const SECRET: &str = "5f2c7be0a1d94c3e5f2c7be0a1d94c3e";

/// A request of a page, with these further headers.
fn request(method: &str, path: &str, headers: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}Content-Length: {length}\r\n\r\n{body}")
        .into_bytes()
}

fn get(to: SocketAddr, path: &str) -> String {
    raw(to, &request("GET", path, "", ""))
}

/// Makes the page's call on a node through the node at this address.
fn ask(to: SocketAddr, on: &Node, call: &str, body: &str, cookie: &str) -> String {
    let cookie = if cookie.is_empty() { String::new() } else { format!("Cookie: {cookie}\r\n") };
    raw(to, &request("POST", &format!("/dashboard/on/{}/{call}", on.sid()), &cookie, body))
}

async fn shown(mode: DashboardMode) -> Node {
    Node::builder().port(0).dashboard(mode).service(counter()).start().await.unwrap()
}

#[tokio::test]
async fn the_page_may_load_its_own_files_alone() {
    let node = shown(DashboardMode::Read).await;
    let to = node.server().address();
    let page = get(to, "/");
    assert!(page.starts_with("HTTP/1.1 200") && page.contains("<!doctype html>"), "{page}");
    let policy = page.lines().find_map(|line| line.strip_prefix("content-security-policy: ")).unwrap();
    assert!(policy.starts_with("default-src 'none'; script-src 'self';") && !policy.contains("unsafe"), "{policy}");
    for file in page.split('"').filter(|text| text.starts_with("dashboard/")) {
        assert!(get(to, &format!("/{file}")).starts_with("HTTP/1.1 200"), "{file}");
    }
    assert!(get(to, "/dashboard/../Cargo.toml").starts_with("HTTP/1.1 404"));
    // a page of another site cannot use it
    let foreign = raw(to, &request("POST", "/dashboard/session", "Origin: http://evil.example\r\n", ""));
    assert!(foreign.starts_with("HTTP/1.1 403"), "{foreign}");
    node.stop().await;

    let without = Node::builder().port(0).start().await.unwrap();
    assert!(get(without.server().address(), "/").starts_with("HTTP/1.1 405"));
    without.stop().await;
}

#[tokio::test]
async fn a_page_only_reads_unless_the_owner_allows_more() {
    for (mode, allowed) in [(DashboardMode::Read, false), (DashboardMode::Control, true)] {
        let (node, other) = (shown(mode).await, node().await);
        group(&[node.clone(), other.clone()], "pair").await;
        let to = node.server().address();
        for on in [&node, &other] {
            let sid = ask(to, on, "local/status/get", r#"["sid"]"#, "");
            assert!(sid.ends_with(&format!(r#"[null,"{}"]"#, on.sid())), "{sid}");
            let counted = ask(to, on, "local/counter/count", "[]", "");
            assert_eq!(counted.ends_with("[null,1]"), allowed, "{counted}");
            assert_eq!(counted.contains("Forbidden"), !allowed, "{counted}");
        }
        let long = ask(to, &node, "local/status/get", &" ".repeat(65_537), "");
        assert!(long.contains("more than 65536 bytes"), "{long}");
        stop(vec![node, other]).await;
    }
}

/// Signs in, and returns the cookie with its attributes.
fn sign_in(to: SocketAddr, secret: &str, role: KeyRole) -> Option<String> {
    let key = Key::new(secret, role).unwrap();
    let mut session = Challenge::default();
    for _ in 0..2 {
        let host = format!("localhost:{}", to.port());
        let subject = Subject { method: "POST", host: host.as_bytes(), path: "/dashboard/session", headers: [b""; 4] };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
        let stamp = Stamp::sign(&key, session, 1, now, BodyHasher::hash(b""), &subject).to_text();
        let stamp = String::from_utf8_lossy(&stamp).into_owned();
        let head =
            format!("POST /dashboard/session HTTP/1.1\r\nHost: {host}\r\nAuthorization: Chinwag {stamp}\r\n\r\n");
        let answer = raw(to, head.as_bytes());
        if let Some(cookie) = answer.lines().find_map(|line| line.strip_prefix("set-cookie: ")) {
            return Some(cookie.to_owned());
        }
        let (_, challenge) = answer.split_once(r#"{"challenge":""#)?;
        session = Challenge::parse(challenge.split('"').next()?)?;
    }
    None
}

#[tokio::test]
async fn a_browser_signs_in_once_and_gets_a_session_that_ends() {
    let node = Node::builder().port(0).secret(SECRET).dashboard(DashboardMode::Read).service(counter());
    let node = node.start().await.unwrap();
    let to = node.server().address();
    assert!(get(to, "/").starts_with("HTTP/1.1 200"));
    let refused = ask(to, &node, "local/status/get", r#"["sid"]"#, "");
    assert!(refused.starts_with("HTTP/1.1 401"), "{refused}");
    assert_eq!(sign_in(to, "another-secret-of-32-characters-", KeyRole::Cluster), None);

    let cookie = sign_in(to, SECRET, KeyRole::Cluster).unwrap();
    assert!(cookie.ends_with("; Path=/; HttpOnly; SameSite=Strict"), "{cookie}");
    let cookie = cookie.split(';').next().unwrap();
    assert!(ask(to, &node, "local/status/get", r#"["sid"]"#, cookie).starts_with("HTTP/1.1 200"));
    // the session only reads, also by the paths of ordinary calls
    let call = request("PUT", "/local/counter/count", &format!("Cookie: {cookie}\r\n"), "[]");
    assert!(raw(to, &call).contains("Forbidden"));
    let end = request("POST", "/dashboard/session/end", &format!("Cookie: {cookie}\r\n"), "");
    assert!(raw(to, &end).starts_with("HTTP/1.1 200"));
    assert!(ask(to, &node, "local/status/get", r#"["sid"]"#, cookie).starts_with("HTTP/1.1 401"));
    node.stop().await;
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/browser")
}

/// The browser, if there is one and Node.js can drive it.
#[track_caller]
pub(crate) fn browser() -> Option<String> {
    let on_the_path = || ["chromium", "chromium-browser", "google-chrome"].into_iter().find_map(needs::find);
    let found = std::env::var("CHROMIUM").ok().or_else(|| Some(on_the_path()?.to_string_lossy().into_owned()));
    let is_ready = needs::has_programs(&["node"])
        && needs::has("`npm ci --prefix tests/browser`", folder().join("node_modules/playwright-core").is_dir())
        && needs::has("Chromium, on the path or in CHROMIUM", found.is_some());
    found.filter(|_| is_ready)
}

/// Runs one of the tests in `dashboard.js`. It blocks this thread, so the nodes must have threads of their own.
fn look(browser: &str, test: &str, arguments: &[&str]) {
    browse(&[&["dashboard.js", browser, test], arguments].concat());
}

/// Runs a script in `tests/browser`, which must succeed.
pub(crate) fn browse(arguments: &[&str]) {
    let mut command = Command::new("node");
    command.current_dir(folder()).args(arguments).stdin(Stdio::null());
    let done = command.output().unwrap();
    let said = [done.stdout, done.stderr].map(|text| process::text(&text)).concat();
    assert!(done.status.success(), "{said}");
    println!("{said}");
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_browser_shows_all_nodes_a_message_on_its_way_and_a_failure() {
    let Some(browser) = browser() else { return };
    let first = Process::start(&["--port", "0", "--control"]);
    let seed = first.node.to_string();
    let others: Vec<Process> = (0..5).map(|_| Process::start(&["--port", "0", "--join", &seed])).collect();
    let (sid, pid) = (others[2].node.sid().to_string(), others[2].child.id().to_string());
    look(&browser, "cluster", &[&format!("http://{seed}/"), "6", &sid, &pid]);
}

/// Starts three members of `town`, and returns the address of the first one's page.
fn town() -> (String, [Process; 3]) {
    let first = Process::start(&["--port", "0", "--group", "town", "--control"]);
    let seed = first.node.to_string();
    let [second, third] = [(); 2].map(|()| Process::start(&["--port", "0", "--group", "town", "--join", &seed]));
    (format!("http://{seed}/"), [first, second, third])
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_page_does_not_show_a_killed_node_as_alive_nor_counts_from_before_a_restart() {
    let Some(browser) = browser() else { return };
    let (url, [first, second, _third]) = town();
    look(&browser, "restarts", &[&url]);
    let [pid, own_pid] = [&second, &first].map(|process| process.child.id().to_string());
    look(&browser, "killed", &[&url, "3", second.node.sid().as_str(), &pid, &own_pid]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_page_follows_the_edits_of_its_group() {
    let Some(browser) = browser() else { return };
    let (url, [_first, second, _third]) = town();
    look(&browser, "edits", &[&url, second.node.sid().as_str(), &second.child.id().to_string()]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_page_replays_a_message_that_it_finds_while_it_is_sending_it() {
    let Some(browser) = browser() else { return };
    let only = Process::start(&["--port", "0", "--control"]);
    look(&browser, "twice", &[&format!("http://{}/", only.node)]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_page_shows_no_times_of_another_message() {
    let Some(browser) = browser() else { return };
    let ([first, _second], _) = crate::verbs::one_id_in_two_groups();
    look(&browser, "apart", &[&format!("http://{}/", first.node)]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_rumor_of_up_is_one_tree() {
    let Some(browser) = browser() else { return };
    let mut command = Command::new(process::PROGRAM);
    let mut child = command.args(["up", "8", "--json"]).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let (shown, _up) = (process::StreamReader::start(child.stdout.take().unwrap()), process::OwnedChild::from(child));
    shown.shows("rumor_ms");
    let first: serde_json::Value = serde_json::from_str(shown.text().lines().next().unwrap()).unwrap();
    let address = first["address"].as_str().unwrap();
    look(&browser, "tree", &[&format!("http://{address}/"), "8"]);
    let may_send = get(address.parse().unwrap(), "/dashboard/session").contains(r#""control":true"#);
    assert_eq!(may_send, chinwag::tools::tells_users_apart());
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Reserve;

struct Inventory;

impl Actor for Inventory {
    type Context = Context<Inventory>;
}

impl Handler<Reserve> for Inventory {
    type Result = ();

    fn handle(&mut self, _: Reserve, _: &mut Context<Inventory>) {}
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_page_shows_calls_queues_services_timers_offers_tags_and_disagreements() {
    let Some(browser) = browser() else { return };
    let first = Process::start(&["--port", "0", "--tag", "zone=b", "--zone", "north"]);
    let at = first.node.to_string();
    let third = Process::start(&["--port", "0", "--join", &at]);
    let offering = Node::builder().port(0).join(at.clone()).start().await.unwrap();
    offering.offer(Offer::new("inventory", Inventory.start()).handles::<Reserve>("reserve")).await.unwrap();
    for command in [&["routes", "put", "math", "double=(x) => 2 * x"][..], &["gossip", "at", "all", "1h", "() => 1"]] {
        let done = process::run(&[command, &["--connect", &at]].concat());
        assert!(done.status.success(), "{command:?}: {}", process::text(&done.stderr));
    }
    let members = [&at, &third.node.to_string(), &offering.addr().to_string()];
    for command in [
        &["groups", "put", "town", members[0], members[1], members[2]][..],
        &["gossip", "send", "town", "status", "get", "sid"],
        &["counter", "town", "visits", "--add", "1"],
    ] {
        let done = process::run(&[command, &["--connect", &at]].concat());
        assert!(done.status.success(), "{command:?}: {}", process::text(&done.stderr));
    }
    look(&browser, "panels", &[&format!("http://{at}/"), "3", offering.sid().as_str(), third.node.sid().as_str()]);
    offering.stop().await;
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_page_leaves_out_its_own_calls_says_why_it_cannot_send_and_has_the_words_of_members() {
    let Some(browser) = browser() else { return };
    let first = Process::start(&["--port", "0"]);
    let other = Process::start(&["--port", "0", "--join", &first.node.to_string()]);
    wait_for(|| {
        let members = process::text(&process::run(&["members", "--connect", &first.node.to_string()]).stdout);
        members.contains(other.node.sid().as_str()).ok_or(members)
    });
    look(&browser, "idle", &[&format!("http://{}/", first.node), other.node.sid().as_str()]);
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_page_follows_the_colours_and_the_width_of_the_device_and_a_restart_of_its_node() {
    let Some(browser) = browser() else { return };
    let first = Process::start(&["--port", "0", "--tag", "zone=b", "--zone", "north"]);
    let at = first.node.to_string();
    let other = Process::start(&["--port", "0", "--join", &at, "--tag", "a-tag-with-a-long-name=\"and a long value\""]);
    let port = first.node.port().to_string();
    let restart = [process::PROGRAM, "--port", &port, "--join", &other.node.to_string()];
    let restart = serde_json::to_string(&restart).unwrap();
    let [pid, other_pid] = [&first, &other].map(|process| process.child.id().to_string());
    look(&browser, "device", &[&format!("http://{at}/"), "2", &pid, &restart, other.node.sid().as_str(), &other_pid]);
}

#[test]
#[cfg_attr(not(unix), ignore = "needs signals")]
fn ten_tabs_show_a_failure_and_a_tab_says_that_it_is_behind_while_its_node_hangs() {
    let Some(browser) = browser() else { return };
    let first = Process::start(&["--port", "0"]);
    let other = Process::start(&["--port", "0", "--join", &first.node.to_string()]);
    let [pid, other_pid] = [&first, &other].map(|process| process.child.id().to_string());
    look(&browser, "tabs", &[&format!("http://{}/", first.node), &pid, other.node.sid().as_str(), &other_pid]);
}

#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn a_browser_asks_for_the_secret_once_and_keeps_it_nowhere() {
    let Some(browser) = browser() else { return };
    let node = Node::builder().port(0).secret(SECRET).dashboard(DashboardMode::Read).start().await.unwrap();
    look(&browser, "login", &[&format!("http://{}/", node.addr()), SECRET]);
    node.stop().await;
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_work_of_a_page_in_one_frame_grows_at_most_linearly_with_the_members() {
    let Some(browser) = browser() else { return };
    let node = Process::start(&["--port", "0", "--control"]);
    look(&browser, "crowd", &[&format!("http://{}/", node.node), "25", "100"]);
}

#[test]
fn a_recorded_run_of_ten_thousand_requests_fits_two_megabytes() {
    let path = |end: &str| std::env::temp_dir().join(format!("chinwag-many-{}.{end}", std::process::id()));
    let (scenario, page) = (path("json"), path("html"));
    // a hundred nodes pass each message on with about 650 requests
    let messages = sized(2, 16);
    let events = (0..messages).map(|number| format!(r#"{{"at": {}, "do": "tell", "node": {number}}}"#, 100 * number));
    let events = events.collect::<Vec<String>>().join(", ");
    let text = format!(r#"{{"seed": 1, "nodes": 100, "latency": "constant:1", "events": [{events}]}}"#);
    std::fs::write(&scenario, text).unwrap();
    let done = process::run(&["simulate", "--scenario", scenario.to_str().unwrap(), "--html", page.to_str().unwrap()]);
    assert!(done.status.success(), "{}", process::text(&done.stderr));
    let bytes = std::fs::metadata(&page).unwrap().len();
    assert!(bytes <= 2_000_000 * messages / 16, "{bytes}");
    std::fs::remove_file(scenario).unwrap();
    std::fs::remove_file(page).unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn the_page_of_a_long_run_folds_its_idle_time() {
    let Some(browser) = browser() else { return };
    let page = std::env::temp_dir().join(format!("chinwag-folds-{}.html", std::process::id()));
    let scenario = page.with_extension("json");
    let events = [5_000, 5_100, 5_200, 92_000].map(|at| format!("{{at: {at}, do: 'tell', node: 0}}")).join(", ");
    let text = format!("{{seed: 1, nodes: 3, latency: 'constant:1', watch: 1000, events: [{events}]}}");
    std::fs::write(&scenario, text).unwrap();
    let done = process::run(&["simulate", "--scenario", scenario.to_str().unwrap(), "--html", page.to_str().unwrap()]);
    assert!(done.status.success(), "{}", process::text(&done.stderr));
    look(&browser, "folds", &[page.to_str().unwrap(), "5000", "5200"]);
    std::fs::remove_file(scenario).unwrap();
    std::fs::remove_file(page).unwrap();
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_browser_shows_a_recorded_run_without_a_network() {
    let file = std::env::temp_dir().join(format!("chinwag-run-{}.html", std::process::id()));
    let path = file.to_string_lossy().into_owned();
    let done = process::run(&["simulate", "--runs", "1", "--html", &path]);
    assert!(done.status.success(), "{}", process::text(&done.stderr));
    let page = std::fs::read_to_string(&file).unwrap();
    assert!(!page.replace("http://www.w3.org/2000/svg", "").contains("://"), "the page names another host");
    if let Some(browser) = browser() {
        look(&browser, "recording", &[&path]);
        let scenario = file.with_extension("json");
        let text = "{seed: 1, nodes: 3, latency: 'constant:1', watch: 1000, events: [{at: 200, do: 'tell', node: 0}]}";
        std::fs::write(&scenario, text).unwrap();
        let done = process::run(&["simulate", "--scenario", scenario.to_str().unwrap(), "--html", &path]);
        assert!(done.status.success(), "{}", process::text(&done.stderr));
        look(&browser, "scenario", &[&path, "200"]);
        std::fs::remove_file(scenario).unwrap();
    }
    std::fs::remove_file(file).unwrap();
}
