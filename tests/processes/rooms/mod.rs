//! The example `rooms` on real processes: in a browser, and with many clients through a deploy, a crash and a freeze.

mod clients;
#[path = "../../../examples/rooms/cluster.rs"]
mod cluster;
#[path = "../../../examples/rooms/page.rs"]
mod page;
#[path = "../../../examples/rooms/single.rs"]
mod single;

use std::{
    collections::BTreeSet,
    env,
    net::TcpStream,
    pin::{Pin, pin},
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use actix_web::{FromRequest as _, dev, test::TestRequest, web};
use awc::ws::{Frame, Message};
use chinwag::NodeAddr;
use futures_util::{SinkExt as _, Stream, StreamExt as _, stream};
use tokio::time::{Instant, sleep};

use self::clients::Crowd;
use crate::{
    dashboard::{browse, browser},
    documents::read,
    support::{
        folder::Folder,
        free, off_thread,
        process::{OwnedChild, run, text},
        signals::send,
        until, wait_for,
    },
};

/// The variables that hold a process's address, and its seeds unless it is alone.
const ADDRESS: &str = "CHINWAG_TEST_ROOMS";
const SEEDS: &str = "CHINWAG_TEST_SEEDS";

/// The variable that holds the URL of its store, if it has one.
const STORE: &str = "CHINWAG_TEST_STORE";

/// Writes the warnings of the library to standard error.
struct Warnings;

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        eprintln!("process {}: {}", std::process::id(), record.args());
    }

    fn flush(&self) {}
}

#[test]
#[ignore = "a process of the chat, which the other tests start"]
fn process() {
    let Ok(address) = env::var(ADDRESS) else { return };
    log::set_logger(&Warnings).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
    match env::var(SEEDS) {
        Ok(seeds) => cluster::serve(&address, &seeds, env::var(STORE).ok().as_deref()).unwrap(),
        Err(_) => single::serve(&address).unwrap(),
    }
}

/// Starts a process, and waits until it is ready. Without seeds, it is the program for one process.
fn start(at: &NodeAddr, seeds: &[NodeAddr]) -> OwnedChild {
    start_with(at, seeds, None)
}

fn start_with(at: &NodeAddr, seeds: &[NodeAddr], store: Option<String>) -> OwnedChild {
    let mut command = Command::new(env::current_exe().unwrap());
    command.envs(store.map(|url| (STORE, url)));
    command.args(["--exact", "rooms::process", "--ignored", "--nocapture"]);
    command.env(ADDRESS, at.to_string()).stdin(Stdio::null()).stdout(Stdio::null());
    if !seeds.is_empty() {
        command.env(SEEDS, Vec::from_iter(seeds.iter().map(NodeAddr::to_string)).join(","));
    }
    let child = command.spawn().unwrap().into();
    wait_for(|| TcpStream::connect(at.to_string()).map_err(|why| why.to_string()));
    if !seeds.is_empty() {
        wait_for(|| {
            let said =
                text(&run(&["call", "local", "status", "get", "lifecycle", "--connect", &at.to_string()]).stdout);
            if said.contains("\"ready\"") { Ok(()) } else { Err(said) }
        });
    }
    child
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn pages_keep_the_lines_of_their_room_while_processes_restart_and_work_alike_with_one_process() {
    let Some(browser) = browser() else { return };
    let nodes = [free(), free(), free()];
    let [first, second, third] = nodes.each_ref().map(|at| format!("http://{at}/"));
    let alone = start(&nodes[0], &[]);
    browse(&["rooms.js", &browser, &first]);
    drop(alone);

    let [_stays, restarted @ ..] = nodes.each_ref().map(|at| start(at, &nodes));
    let [id_of_second, id_of_third] = restarted.each_ref().map(|process| process.id().to_string());
    let browsing = thread::spawn(move || {
        browse(&["rooms.js", &browser, &first, &second, &id_of_second, &third, &id_of_third]);
    });
    let mut successors = Vec::new();
    for (mut process, at) in restarted.into_iter().zip(&nodes[1..]) {
        wait_for(|| {
            let has_ended = process.try_wait().unwrap().is_some() || browsing.is_finished();
            if has_ended { Ok(()) } else { Err(format!("{at} still runs")) }
        });
        drop(process);
        successors.push(start(at, &nodes));
    }
    browsing.join().unwrap();
}

#[actix::test]
async fn a_session_answers_pings_and_joins_the_fragments_of_a_line() {
    let at = free();
    let url = format!("http://{at}/socket?room=a&who=ada");
    let _process = off_thread(move || start(&at, &[])).await;
    let (_, mut socket) = awc::Client::default().ws(url).connect().await.unwrap();
    let fragments = [actix_ws::Item::FirstText("hel".into()), actix_ws::Item::Last("lo".into())];
    let [first, last] = fragments.map(Message::Continuation);
    for message in [first, Message::Ping("there?".into()), last] {
        socket.send(message).await.unwrap();
    }
    assert_eq!(socket.next().await.unwrap().unwrap(), Frame::Pong("there?".into()));
    assert_eq!(socket.next().await.unwrap().unwrap(), Frame::Text(r#"{"number":1,"text":"ada: hello"}"#.into()));
}

#[actix::test]
async fn the_lines_of_a_client_that_has_vanished_end() {
    tokio::time::pause();
    let headers = [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA=="),
    ];
    let request = headers.into_iter().fold(TestRequest::get(), TestRequest::insert_header).to_http_request();
    let silence: Pin<Box<dyn Stream<Item = _>>> = Box::pin(stream::pending());
    let body = web::Payload::from_request(&request, &mut dev::Payload::from(silence)).await.unwrap();
    let (_response, _socket, lines) = page::accept(&request, body).unwrap();
    let began = Instant::now();
    assert_eq!(pin!(lines).next().await, None);
    assert_eq!(began.elapsed().as_secs(), 30);
}

/// The processes of the chat, by their places.
struct Deployment {
    nodes: [NodeAddr; 4],
    processes: [Option<OwnedChild>; 4],
    store: Option<String>,
    crowd: Crowd,
}

impl Deployment {
    /// Starts three processes, and 200 clients in 20 rooms.
    async fn begin(store: Option<String>) -> Deployment {
        let nodes = [free(), free(), free(), free()];
        let mut chat = Deployment { nodes, processes: Default::default(), store, crowd: Crowd::default() };
        for place in 0..3 {
            chat.start(place).await;
        }
        chat.crowd.start(200, 20);
        chat.crowd.until_all_hear_each_other().await;
        chat
    }

    async fn crash_one_and_freeze_another(&self) {
        self.signal(0, "-KILL");
        self.crowd.until_all_hear_each_other().await;
        let frozen = self.signal(1, "-STOP");
        // this is the length of the fault, and no wait for a result
        sleep(Duration::from_secs(10)).await;
        send(frozen, "-CONT");
        self.crowd.admit(frozen, self.nodes[1].clone());
        self.crowd.until_all_hear_each_other().await;
    }

    async fn command(&self, words: &'static str) -> String {
        let at = self.nodes[0].to_string();
        let output = off_thread(move || run(&Vec::from_iter(words.split(' ').chain(["--connect", &at])))).await;
        assert!(output.status.success(), "{words}: {}", text(&output.stderr));
        text(&output.stdout)
    }

    async fn start(&mut self, place: usize) {
        let nodes = self.nodes.clone();
        let store = self.store.clone();
        let process = off_thread(move || start_with(&nodes[place], &nodes[..3], store)).await;
        self.crowd.admit(process.id(), self.nodes[place].clone());
        self.processes[place] = Some(process);
    }

    /// Takes a process out of the balancer, and signals it. Returns its id.
    fn signal(&self, place: usize, signal: &str) -> u32 {
        let id = self.processes[place].as_ref().unwrap().id();
        self.crowd.dismiss(id);
        send(id, signal);
        id
    }
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn two_hundred_clients_lose_no_line_in_a_deploy_and_find_their_rooms_after_a_crash_and_a_freeze() {
    let mut chat = Deployment::begin(None).await;
    chat.start(3).await;
    chat.crowd.until_all_hear_each_other().await;
    for place in 0..4 {
        chat.signal(place, "-TERM");
        let mut process = chat.processes[place].take().unwrap();
        let ended = move || wait_for(|| process.try_wait().unwrap().ok_or_else(|| "it still runs".to_owned()));
        assert!(off_thread(ended).await.success());
        chat.start(place).await;
        chat.crowd.until_all_hear_each_other().await;
    }
    chat.crowd.set_silent(true);
    until("each line that a client has sent has run", async || chat.crowd.has_heard_each_line()).await;
    chat.crowd.assert_that_nothing_was_lost();

    chat.crowd.set_silent(false);
    chat.crash_one_and_freeze_another().await;
}

#[actix::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn with_a_store_no_heard_line_is_lost_in_a_crash_a_freeze_and_a_crash_of_all() {
    let folder = Folder::new("rooms");
    let mut chat = Deployment::begin(Some(format!("sqlite:{}", folder.0.join("rooms.db").display()))).await;
    let running = chat.command("offers keys chat rooms --prefix 1").await;
    assert_eq!(running.lines().count(), 11, "{running}");
    assert_eq!(chat.command("entities keys chat rooms --prefix 1").await, running);
    assert!(chat.command("entities show chat rooms 7").await.contains("lines"));
    until("a key is busy", async || chat.command("offers top chat rooms --json").await.contains("perSecond")).await;

    chat.crash_one_and_freeze_another().await;
    for place in [1, 2] {
        chat.signal(place, "-KILL");
    }
    chat.processes = Default::default();
    for place in 0..3 {
        chat.start(place).await;
    }
    chat.crowd.until_all_hear_each_other().await;
    chat.crowd.assert_that_no_heard_line_was_lost();
}

#[test]
fn the_guide_shows_each_line_in_which_the_two_programs_differ() {
    let guide = read("docs/guide.md");
    let difference = guide.split("```diff\n").nth(1).unwrap().split("```").next().unwrap();
    let marked = |mark| BTreeSet::from_iter(difference.lines().filter_map(|line| line.strip_prefix(mark)));
    let [single, cluster] = ["single", "cluster"].map(|name| read(&format!("examples/rooms/{name}.rs")));
    // the guide leaves out the imports
    let [single, cluster] =
        [&single, &cluster].map(|text| BTreeSet::from_iter(text.split_once("use super").unwrap().1.lines()));
    assert!(marked('-').is_subset(&single) && marked('-').is_superset(&(&single - &cluster)));
    assert!(marked('+').is_subset(&cluster) && marked('+').is_superset(&(&cluster - &single)));
}
