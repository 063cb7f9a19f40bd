//! An actor for each key: a chat whose rooms number their lines, through joins, drains and failures.

use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU32, Ordering::SeqCst},
    },
    time::Duration,
};

use actix::{Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, ResponseFuture};
use chinwag::{
    CallError, Down, Draining, ErrorKind, Gid, GroupAddr, NodeHandle, Part, PerKey, Performed, Progress, Remote,
    RemoteAddr, Settings, Term, Tie, TieEnd, Value, takes,
};
use chinwag_simulation::{Latency, Net, Simulation};
use futures_util::{
    FutureExt as _,
    future::{join, join_all},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::sleep;

use crate::support::form::sized;

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// What has happened in all rooms of a run.
#[derive(Clone, Default)]
struct Journal(Arc<Mutex<Entries>>);

#[derive(Default)]
struct Entries {
    /// The lines of each key, as their senders have numbered them.
    lines: BTreeMap<String, Vec<(usize, u32)>>,
    /// The terms of the instances that run.
    running: BTreeMap<String, Vec<Term>>,
    most_at_once: usize,
    starts: usize,
}

impl Journal {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap()
    }

    fn lines_of(&self, key: &str, sender: usize) -> Vec<u32> {
        let entries = self.lock();
        entries
            .lines
            .get(key)
            .into_iter()
            .flatten()
            .filter(|(from, _)| *from == sender)
            .map(|(_, number)| *number)
            .collect()
    }

    /// Returns the nodes that run a key.
    fn hosts_of(&self, net: &Net, key: &str) -> Vec<usize> {
        let terms = self.lock().running.get(key).cloned().unwrap_or_default();
        (0..net.len())
            .filter(|node| net.lives(*node) && terms.iter().any(|term| term.by == net.addr(*node).key()))
            .collect()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct RoomState {
    count: u32,
    members: Vec<(RemoteAddr<Session>, TieEnd)>,
    ballast: String,
    /// It can be written only while it is empty.
    pixels: BTreeMap<(u8, u8), u8>,
}

struct Room {
    key: String,
    term: Term,
    journal: Journal,
    state: RoomState,
}
takes!(Room: Say = "say", Order = "order", Join = "join", Linger = "linger");

impl Actor for Room {
    type Context = Context<Room>;

    fn started(&mut self, context: &mut Context<Room>) {
        let mut entries = self.journal.lock();
        let running = entries.running.entry(self.key.clone()).or_default();
        running.push(self.term);
        entries.most_at_once = running.len().max(entries.most_at_once);
        entries.starts += 1;
        for (session, end) in &self.state.members {
            end.when_broken(context.address(), Left(session.clone()));
        }
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        if let Some(running) = self.journal.lock().running.get_mut(&self.key) {
            running.retain(|term| *term != self.term);
        }
    }
}

/// A sender, and its number of the line. The answer is the room's number.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Say(usize, u32);

impl Handler<Say> for Room {
    type Result = u32;

    fn handle(&mut self, Say(sender, number): Say, _: &mut Context<Room>) -> u32 {
        self.journal.lock().lines.entry(self.key.clone()).or_default().push((sender, number));
        self.state.count += 1;
        for (session, _) in &self.state.members {
            let _ = session.do_send(Said(self.state.count));
        }
        self.state.count
    }
}

/// The answer is the number of the room's members.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
enum Order {
    Count,
    Stop,
    Panic,
    Grow(usize),
    Paint,
}

impl Handler<Order> for Room {
    type Result = usize;

    fn handle(&mut self, order: Order, context: &mut Context<Room>) -> usize {
        match order {
            Order::Count => {}
            Order::Stop => context.stop(),
            Order::Panic => panic!("on purpose"),
            Order::Paint => drop(self.state.pixels.insert((0, 0), 0)),
            Order::Grow(bytes) => self.state.ballast = "x".repeat(bytes),
        }
        self.state.members.len()
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Linger(Duration);

impl Handler<Linger> for Room {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Linger(time): Linger, _: &mut Context<Room>) -> ResponseFuture<()> {
        Box::pin(sleep(time))
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Join(RemoteAddr<Session>, TieEnd);

impl Handler<Join> for Room {
    type Result = ();

    fn handle(&mut self, Join(session, end): Join, context: &mut Context<Room>) {
        end.when_broken(context.address(), Left(session.clone()));
        self.state.members.push((session, end));
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Left(RemoteAddr<Session>);

impl Handler<Left> for Room {
    type Result = ();

    fn handle(&mut self, Left(session): Left, _: &mut Context<Room>) {
        self.state.members.retain(|(member, _)| *member != session);
    }
}

/// Records the numbers of the lines that it hears. When its node drains, it says a last line after a while, and stops.
#[derive(Clone)]
struct Session {
    heard: Arc<Mutex<Vec<u32>>>,
    room: RemoteAddr<Room>,
    closing_time: Duration,
}
takes!(Session: Said = "said");

impl Actor for Session {
    type Context = Context<Session>;
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Said(u32);

impl Handler<Said> for Session {
    type Result = ();

    fn handle(&mut self, Said(number): Said, _: &mut Context<Session>) {
        self.heard.lock().unwrap().push(number);
    }
}

impl Handler<Draining> for Session {
    type Result = ();

    fn handle(&mut self, _: Draining, context: &mut Context<Session>) {
        context.run_later(self.closing_time, |session, _| session.room.do_send(Say(99, 0)).unwrap());
        context.run_later(self.closing_time + SECOND / 2, |_, context| context.stop());
    }
}

impl Session {
    /// Opens a session on a node, and lets it join a room.
    async fn join(net: &Net, node: usize, key: &str, closing_time: Duration) -> (Session, Tie) {
        let session = Session { heard: Arc::default(), room: room(net, node, key), closing_time };
        let actor = net.on_thread(node, || session.clone().start()).unwrap();
        net.node(node).on_drain(actor.clone());
        let address = net.node(node).remote_addr_of(actor).await.unwrap();
        let (tie, end) = net.node(node).tie();
        session.room.send(Join(address, end)).await.unwrap();
        (session, tie)
    }

    fn heard(&self) -> Vec<u32> {
        self.heard.lock().unwrap().clone()
    }
}

fn rooms(node: &NodeHandle, journal: &Journal) -> PerKey<Room> {
    let journal = journal.clone();
    let make = move |key, term| Room { key, term, journal: journal.clone(), state: RoomState::default() };
    node.group("all").per_key("rooms", make).takes_all()
}

fn moving_rooms(node: &NodeHandle, journal: &Journal) -> PerKey<Room> {
    let of_next = journal.clone();
    let restore = move |key, term, state| Room { key, term, journal: of_next.clone(), state };
    rooms(node, journal).moves_state(|room| std::mem::take(&mut room.state), restore)
}

fn room(net: &Net, node: usize, key: &str) -> RemoteAddr<Room> {
    net.node(node).group("all").addr::<Room>("rooms").key(key)
}

fn keys(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("room {number}")).collect()
}

/// Node 0 only sends, and the three others host the rooms.
fn cluster(seed: u64) -> Simulation {
    Simulation::realistic(seed).nodes(4).with_membership().latency(Latency::Constant(5))
}

fn run(
    simulation: Simulation,
    describe: impl Fn(&NodeHandle, &Journal) -> PerKey<Room> + 'static,
    test: impl AsyncFnOnce(Net, Journal),
) {
    let journal = Journal::default();
    let of_hosts = journal.clone();
    let simulation = simulation.on_node_start(move |net, node| {
        let rooms = (node > 0).then(|| describe(&net.node(node), &of_hosts));
        async move {
            if let Some(rooms) = rooms {
                rooms.start().await.unwrap();
            }
        }
    });
    let run = simulation.run(async |net| {
        net.advance(3 * SECOND).await;
        test(net, journal).await;
    });
    run.unwrap();
}

/// Returns how many one-way messages a node has reported as lost.
async fn losses(net: &Net, node: usize) -> u64 {
    let metrics: chinwag::actors::metrics::Metrics =
        net.node(node).status().get("metrics").await.unwrap().deserialize().unwrap();
    metrics.message_failures.iter().map(|failures| failures.count).sum()
}

/// Says numbered lines in some rooms, by each way of sending in turn, until something else has ended. Returns their number.
async fn talk_during(net: &Net, node: usize, keys: &[String], pause: Duration, other: impl Future<Output = ()>) -> u32 {
    let rooms = Vec::from_iter(keys.iter().map(|key| room(net, node, key)));
    let mut other = std::pin::pin!(other);
    let mut calls = Vec::new();
    let mut said = 0;
    while (&mut other).now_or_never().is_none() {
        for room in &rooms {
            match said % 5 {
                0 => calls.push(room.send(Say(node, said))),
                1 => room.tell(Say(node, said)).await.unwrap(),
                _ => room.do_send(Say(node, said)).unwrap(),
            }
        }
        said += 1;
        tokio::select! {
            biased;
            () = &mut other => break,
            () = net.advance(pause) => {}
        }
    }
    for answer in join_all(calls).await {
        answer.unwrap();
    }
    net.advance(3 * SECOND).await;
    said
}

#[track_caller]
fn assert_all_lines(journal: &Journal, keys: &[String], sender: usize, said: u32) {
    for key in keys {
        assert_eq!(journal.lines_of(key, sender), Vec::from_iter(0..said), "{key}");
    }
    assert_eq!(journal.lock().most_at_once, 1);
}

#[test]
fn all_members_reach_one_instance_of_each_key_by_any_kind_of_address() {
    run(cluster(1), rooms, async |net, journal| {
        for key in keys(12) {
            let answers = join_all((0..4).map(|node| room(&net, node, &key).send(Say(node, 0)))).await;
            assert_eq!(answers.into_iter().map(Result::unwrap).sum::<u32>(), 1 + 2 + 3 + 4);
        }
        assert_eq!(journal.lock().starts, 12);
        let all = net.node(0).group("all");
        assert_eq!(all.addr::<Room>("rooms").by_key("room 0").send(Say(0, 1)).await, Ok(5));
        let plain: u32 = all.call("rooms", "say", (json!({"key": "room 0", "message": [0, 2]}),)).await.unwrap();
        assert_eq!(plain, 6);
        let without_key = all.call::<u32>("rooms", "say", (json!([0, 2]),)).await.unwrap_err();
        assert!(without_key.message.contains("an actor for each key"), "{without_key}");
        let misspelt = json!({"key": "new", "message": [0, 0], "strat": false});
        assert_eq!(all.call::<u32>("rooms", "say", (misspelt,)).await.unwrap_err().kind, ErrorKind::BadArgument);
        let for_new = (json!({"key": "new", "message": [0, 0]}),);
        assert_eq!(all.call::<u32>("rooms", "sya", for_new.clone()).await.unwrap_err().kind, ErrorKind::UnknownMethod);
        let rumor = all.gossip().send(for_new, &Remote::new("rooms", "say")).await.unwrap_err();
        assert_eq!((rumor.kind, journal.lock().starts), (ErrorKind::Unsupported, 12));
        let unreadable =
            all.call::<u32>("rooms", "say", (json!({"key": "room 0", "message": "?"}),)).await.unwrap_err();
        assert!(unreadable.message.contains(r#"rooms["room 0"].say"#), "{unreadable}");
        let for_any = all.addr::<Room>("rooms").any().send(Say(0, 0)).await.unwrap_err();
        assert_eq!((for_any.performed(), for_any.kind), (Performed::No, ErrorKind::Unsupported));

        let written = Value::from_serialize(&room(&net, 2, "room 0")).unwrap();
        let read = written.deserialize::<RemoteAddr<Room>>().unwrap().through(net.node(0));
        assert!(read == room(&net, 1, "room 0") && read != room(&net, 2, "room 1") && read.key() == Some("room 0"));
        assert_eq!(read.send(Say(0, 3)).await, Ok(7));
    });
}

#[test]
fn a_message_for_a_running_key_starts_none_and_bad_names_fail_at_once() {
    run(
        cluster(1),
        |node, journal| rooms(node, journal).max_instances(2),
        async |net, journal| {
            let absent = room(&net, 0, "a").if_running().send(Say(0, 0)).await.unwrap_err();
            assert_eq!((absent.kind, journal.lock().starts), (ErrorKind::NoOffer, 0));
            assert_eq!(room(&net, 0, "a").if_running().monitor().await, Down::Absent);
            room(&net, 0, "a").do_send(Say(0, 0)).unwrap();
            assert_eq!(room(&net, 0, "a").if_running().send(Say(0, 1)).await, Ok(2));
            assert_eq!(room(&net, 0, &"x".repeat(513)).do_send(Say(0, 0)).unwrap_err().kind, ErrorKind::BadArgument);
            assert_eq!(room(&net, 0, &"x".repeat(513)).monitor().await, Down::Absent);
            let unhosted = net.node(0).group("all").addr::<Room>("halls").key("a");
            assert_eq!(unhosted.do_send(Say(0, 0)).unwrap_err().kind, ErrorKind::NoOffer);
            let answers = join_all(keys(30).iter().map(|key| room(&net, 0, key).send(Say(0, 0)))).await;
            assert_eq!(answers.iter().flatten().count(), 5);
            assert!(
                answers
                    .iter()
                    .filter_map(|answer| answer.as_ref().err())
                    .all(|why| why.message.contains("max_instances"))
            );
        },
    );
}

#[test]
fn a_rolling_restart_loses_repeats_and_swaps_no_line_and_each_room_keeps_its_state() {
    for seed in 1..=sized(2, 12) {
        let latency = if seed % 2 == 0 { "lognormal:6,0.5".parse().unwrap() } else { Latency::Constant(20) };
        run(cluster(seed).latency(latency), moving_rooms, async |net, journal| {
            let keys = keys(6);
            let sessions = join_all(keys.iter().map(|key| Session::join(&net, 0, key, SECOND))).await;
            let mut monitor = room(&net, 0, &keys[0]).monitor().boxed();
            let roll = async { assert!(net.roll(1..4, SECOND / 5, SECOND / 5).await) };
            let said = talk_during(&net, 0, &keys, 7 * MILLISECOND, roll).await;
            assert_all_lines(&journal, &keys, 0, said);
            net.advance(40 * SECOND).await;
            for (session, tie) in &sessions {
                assert_eq!(session.heard(), Vec::from_iter(1..=said), "seed {seed}");
                assert!(!tie.is_broken());
            }
            assert_eq!(((&mut monitor).now_or_never(), losses(&net, 0).await), (None, 0));
            assert!(journal.lock().starts >= 2 * keys.len());
        });
    }
}

#[test]
fn the_lines_of_a_host_keep_their_order_while_it_resigns_and_hosts_again() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(8);
        let changes = async {
            for _ in 0..2 {
                net.advance(SECOND / 4).await;
                net.node(1).group("all").resign("rooms").await.unwrap();
                assert!(keys.iter().all(|key| journal.hosts_of(&net, key) != [1]));
                moving_rooms(&net.node(1), &journal).start().await.unwrap();
            }
        };
        let said = talk_during(&net, 1, &keys, MILLISECOND, changes).await;
        assert_all_lines(&journal, &keys, 1, said);
    });
}

#[test]
fn idle_stops_and_own_stops_lose_no_line() {
    for seed in 1..=sized(1, 6) {
        run(
            cluster(seed),
            |node, journal| rooms(node, journal).idle_after(9 * MILLISECOND),
            async |net, journal| {
                let keys = keys(4);
                let stops = async {
                    for round in 0..60 {
                        room(&net, 2, &keys[round % 4]).do_send(Order::Stop).unwrap();
                        net.advance(23 * MILLISECOND).await;
                    }
                };
                let slow = talk_during(&net, 0, &keys, 10 * MILLISECOND, net.advance(2 * SECOND));
                let (slow, quick) = join(slow, talk_during(&net, 1, &keys[..2], MILLISECOND, stops)).await;
                assert_all_lines(&journal, &keys, 0, slow);
                assert_all_lines(&journal, &keys[..2], 1, quick);
                assert!(journal.lock().starts > 60 && journal.lock().running.values().all(Vec::is_empty));
            },
        );
    }
}

#[test]
fn the_rest_of_a_mailbox_goes_to_a_new_instance_and_monitors_hear_of_the_old_one() {
    run(cluster(1), rooms, async |net, journal| {
        let room = room(&net, 0, "a");
        assert_eq!(room.send(Say(0, 0)).await, Ok(1));
        let down = room.monitor();
        net.advance(SECOND).await;
        for number in 1..10 {
            room.do_send(Say(0, number)).unwrap();
            room.do_send(Order::Stop).unwrap();
        }
        assert_eq!(room.send(Say(0, 10)).await, Ok(1));
        assert_eq!(down.await, Down::Stopped);
        assert_all_lines(&journal, &["a".to_owned()], 0, 11);
    });
}

#[test]
fn a_panic_ends_the_state_and_only_its_own_message() {
    run(cluster(1).expect_panic("on purpose"), rooms, async |net, _| {
        let room = room(&net, 0, "a");
        let (first, panic, last) = (room.send(Say(0, 0)), room.send(Order::Panic), room.send(Say(0, 1)));
        assert_eq!((first.await, panic.await.unwrap_err().kind, last.await), (Ok(1), ErrorKind::Crashed, Ok(1)));
    });
}

#[test]
fn messages_wait_for_a_constructor_and_fail_as_not_performed_with_it() {
    let attempts = Arc::new(AtomicU32::new(0));
    let counted = attempts.clone();
    let describe = move |node: &NodeHandle, journal: &Journal| {
        let (attempts, journal) = (counted.clone(), journal.clone());
        let make = move |key, term| {
            let (attempt, journal) = (attempts.fetch_add(1, SeqCst), journal.clone());
            async move {
                sleep(SECOND / 2 + 2 * SECOND * attempt).await;
                if attempt == 0 {
                    Err("the database is down")
                } else {
                    Ok(Room { key, term, journal, state: RoomState::default() })
                }
            }
        };
        node.group("all").per_key_async("rooms", make).takes_all()
    };
    run(cluster(1), describe, async |net, _| {
        let room = room(&net, 0, "a");
        room.do_send(Say(0, 0)).unwrap();
        let failed = room.send(Say(0, 1)).await.unwrap_err();
        assert!(failed.performed() == Performed::No && failed.message.contains("the database is down"), "{failed}");
        assert_eq!(losses(&net, 0).await, 1);
        let hurried = room.with_deadline(SECOND).send(Say(0, 2));
        let (hurried, patient) = join(hurried, room.send(Say(0, 3))).await;
        assert_eq!((hurried.unwrap_err().performed(), patient, attempts.load(SeqCst)), (Performed::No, Ok(1), 2));
    });
}

#[test]
fn a_hook_saves_the_state_before_the_next_instance_starts() {
    let saved = Arc::new(Mutex::new(0));
    let describe = move |node: &NodeHandle, journal: &Journal| {
        let (read, written, journal) = (saved.clone(), saved.clone(), journal.clone());
        let make = move |key, term| {
            let state = RoomState { count: *read.lock().unwrap(), ..RoomState::default() };
            Room { key, term, journal: journal.clone(), state }
        };
        let save = move |room: &mut Room| {
            let (count, written) = (room.state.count, written.clone());
            async move {
                sleep(SECOND).await;
                *written.lock().unwrap() = count;
                Ok::<(), String>(())
            }
        };
        node.group("all").per_key("rooms", make).takes_all().idle_after(SECOND).before_stop(save)
    };
    run(cluster(1), describe, async |net, journal| {
        let room = room(&net, 0, "a");
        assert_eq!(room.send(Say(0, 0)).await, Ok(1));
        net.advance(3 * SECOND / 2).await;
        assert_eq!(room.send(Say(0, 1)).await, Ok(2));
        net.drain(journal.hosts_of(&net, "a")[0]);
        net.advance(SECOND / 2).await;
        assert_eq!((room.send(Say(0, 2)).await, journal.lock().starts), (Ok(3), 3));
    });
}

#[test]
fn a_pending_answer_costs_no_state_and_a_state_that_is_too_large_is_reported() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(12);
        for key in &keys {
            room(&net, 0, key).send(Say(0, 0)).await.unwrap();
        }
        let on_first = Vec::from_iter(keys.iter().filter(|key| journal.hosts_of(&net, key) == [1]));
        room(&net, 0, on_first[0]).do_send(Linger(3 * SECOND)).unwrap();
        room(&net, 0, on_first[1]).send(Order::Grow(600 << 10)).await.unwrap();
        let lost = room(&net, 0, on_first[1]).monitor();
        net.advance(SECOND / 10).await;
        let leaver = net.node(1);
        net.drain(1);
        assert!(net.until_ended(1, 10 * SECOND).await);
        assert_eq!(room(&net, 0, on_first[0]).send(Say(0, 1)).await, Ok(2));
        lost.await;
        assert_eq!(room(&net, 0, on_first[1]).send(Say(0, 1)).await, Ok(1));
        let kept = leaver.not_handed_over();
        assert!(kept["keys.all.rooms"].contains(on_first[1].as_str()), "{kept:?}");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn keys_return_to_their_owners_after_a_rolling_restart() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(sized(600, 3_000));
        let say = async |expected| {
            for answer in join_all(keys.iter().map(|key| room(&net, 0, key).send(Say(0, 0)))).await {
                assert_eq!(answer, Ok(expected));
            }
        };
        say(1).await;
        assert!(net.roll(1..4, SECOND, SECOND).await);
        net.advance(120 * SECOND).await;
        for host in 1..4 {
            let held = keys.iter().filter(|key| journal.hosts_of(&net, key) == [host]).count();
            assert!(held * 3 * 10 <= keys.len() * 12, "node {host} has {held}");
        }
        say(2).await;
    });
}

/// Starts each key with one line while node 1 is the only host, and then lets the others host again.
async fn start_strays(net: &Net, journal: &Journal, keys: &[String]) {
    for host in [2, 3] {
        net.drain(host);
        assert!(net.until_ended(host, 10 * SECOND).await);
    }
    for key in keys {
        assert_eq!(room(net, 0, key).send(Say(0, 0)).await, Ok(1));
        assert_eq!(journal.hosts_of(net, key), [1]);
    }
    for host in [2, 3] {
        net.restart(host);
    }
}

async fn troubles(net: &Net, node: usize) -> String {
    let metrics: chinwag::actors::metrics::Metrics =
        net.node(node).status().get("metrics").await.unwrap().deserialize().unwrap();
    metrics.troubles.into_values().collect()
}

/// Returns rooms whose states cannot be restored while a flag is set.
fn rooms_with_database(is_down: Arc<AtomicBool>) -> impl Fn(&NodeHandle, &Journal) -> PerKey<Room> {
    move |node, journal| {
        let (is_down, of_next) = (is_down.clone(), journal.clone());
        let restore = move |key, term, state| {
            let room = Room { key, term, journal: of_next.clone(), state };
            std::future::ready(if is_down.load(SeqCst) { Err("the database is down") } else { Ok(room) })
        };
        rooms(node, journal).moves_state_async(|room| std::mem::take(&mut room.state), restore)
    }
}

#[test]
fn a_key_that_fails_to_return_keeps_its_state_and_its_ties_until_its_constructor_succeeds() {
    let is_down = Arc::new(AtomicBool::new(true));
    run(cluster(1), rooms_with_database(is_down.clone()), async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        let sessions = join_all(keys.iter().map(|key| Session::join(&net, 0, key, SECOND))).await;
        let monitors = Vec::from_iter(keys.iter().map(|key| room(&net, 0, key).monitor()));
        net.advance(80 * SECOND).await;
        let trouble = troubles(&net, 1).await;
        assert!(trouble.contains("has been starting for over 10 s: the database is down"), "{trouble}");
        let waiting = join_all(keys.iter().map(|key| room(&net, 0, key).with_deadline(10 * SECOND).send(Say(0, 1))));
        let (answers, ()) = join(waiting, async { is_down.store(false, SeqCst) }).await;
        assert_eq!(answers, vec![Ok(2); keys.len()]);
        assert!(sessions.iter().all(|(_, tie)| !tie.is_broken()));
        assert!(monitors.into_iter().all(|monitor| monitor.now_or_never().is_none()));
        assert_eq!(troubles(&net, 1).await, "");
    });
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn a_state_that_its_constructor_always_refuses_is_given_up_after_ten_minutes() {
    run(cluster(1), rooms_with_database(Arc::new(true.into())), async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        net.advance(600 * SECOND).await;
        let stuck = Vec::from_iter(keys.iter().filter(|key| journal.hosts_of(&net, key).is_empty()));
        assert!(!stuck.is_empty());
        net.advance(45 * SECOND).await;
        for key in stuck {
            assert_eq!(room(&net, 0, key).send(Say(0, 1)).await, Ok(1));
        }
    });
}

#[test]
fn a_state_that_cannot_be_written_stays_where_it_is_and_is_reported_in_a_drain() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        let sessions = join_all(keys.iter().map(|key| Session::join(&net, 0, key, SECOND))).await;
        for key in &keys {
            room(&net, 0, key).send(Order::Paint).await.unwrap();
        }
        net.advance(40 * SECOND).await;
        assert!(journal.lock().starts > keys.len());
        for key in &keys {
            assert_eq!((room(&net, 0, key).send(Say(0, 1)).await, journal.hosts_of(&net, key)), (Ok(2), vec![1]));
        }
        assert!(sessions.iter().all(|(_, tie)| !tie.is_broken()));
        let leaver = net.node(1);
        net.drain(1);
        assert!(net.until_ended(1, 10 * SECOND).await);
        let kept = leaver.not_handed_over();
        assert!(kept["keys.all.rooms"].contains("it cannot be written"), "{kept:?}");
        assert!(net.until(5 * SECOND, |_| sessions.iter().all(|(_, tie)| tie.is_broken())).await);
    });
}

#[test]
fn a_key_returns_to_its_owner_only_once_it_has_given_its_answers() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(6);
        start_strays(&net, &journal, &keys).await;
        let slow = keys.iter().map(|key| room(&net, 0, key).with_deadline(60 * SECOND).send(Linger(40 * SECOND)));
        assert_eq!(join_all(slow).await, vec![Ok(()); keys.len()]);
        assert_eq!(journal.lock().starts, keys.len());
        assert!(net.until(10 * SECOND, |_| journal.lock().starts > keys.len()).await);
    });
}

#[test]
fn the_last_host_reports_the_states_that_it_loses() {
    run(cluster(1), moving_rooms, async |net, journal| {
        room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
        for is_last in [false, false, true] {
            let host = journal.hosts_of(&net, "a")[0];
            let leaver = net.node(host);
            net.drain(host);
            assert!(net.until_ended(host, 10 * SECOND).await);
            let kept = leaver.not_handed_over();
            assert_eq!(
                kept.get("keys.all.rooms").is_some_and(|why| why.contains("no other host")),
                is_last,
                "{kept:?}"
            );
        }
    });
}

#[test]
fn the_ties_of_a_state_that_is_lost_in_a_drain_break_at_once() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let (session, tie) = Session::join(&net, 0, "a", SECOND).await;
        session.room.send(Order::Grow(600 << 10)).await.unwrap();
        net.drain(journal.hosts_of(&net, "a")[0]);
        assert!(net.until(5 * SECOND, |_| tie.is_broken()).await);
    });
}

#[test]
fn a_crash_fires_monitors_and_ties_and_the_key_starts_elsewhere() {
    for vanishes in [false, true] {
        run(cluster(1), moving_rooms, async |net, journal| {
            let (session, tie) = Session::join(&net, 0, "a", SECOND).await;
            let down = session.room.monitor();
            net.advance(SECOND).await;
            let host = journal.hosts_of(&net, "a")[0];
            if vanishes {
                net.vanish(host)
            } else {
                net.crash(host)
            }
            let crashed = net.now();
            session.room.do_send(Say(0, 0)).unwrap();
            assert_eq!(join(down, tie.broken()).await, (Down::NodeGone, Down::NodeGone));
            assert_eq!(session.room.send(Order::Count).await, Ok(0));
            assert!(net.now() - crashed < 10 * SECOND);
            net.advance(70 * SECOND).await;
            assert_eq!(journal.lines_of("a", 0).len() as u64 + losses(&net, 0).await, 1);
        });
    }
}

#[test]
fn after_a_freeze_the_higher_term_stays() {
    run(cluster(1), rooms, async |net, journal| {
        room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
        let frozen = journal.hosts_of(&net, "a")[0];
        net.pause(frozen);
        net.advance(10 * SECOND).await;
        assert_eq!(room(&net, 0, "a").send(Say(0, 1)).await, Ok(1));
        assert_eq!(journal.hosts_of(&net, "a").len(), 2);
        net.resume(frozen);
        assert!(net.until(30 * SECOND, |net| journal.hosts_of(net, "a").len() == 1).await);
        assert_ne!(journal.hosts_of(&net, "a"), [frozen]);
        assert_eq!(room(&net, frozen, "a").send(Say(frozen, 0)).await, Ok(2));
    });
}

#[test]
fn a_host_without_its_members_keeps_its_states_and_gives_them_no_message() {
    run(
        cluster(1),
        |node, journal| rooms(node, journal).min_members(3),
        async |net, journal| {
            room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
            let host = journal.hosts_of(&net, "a")[0];
            let own = room(&net, host, "a");
            assert_eq!(own.send(Say(host, 0)).await, Ok(2));
            net.partition([vec![host], Vec::from_iter((0..4).filter(|node| *node != host))]);
            net.advance(10 * SECOND).await;
            assert_eq!(own.send(Say(host, 1)).await.unwrap_err().performed(), Performed::No);
            own.do_send(Say(host, 2)).unwrap();
            net.heal();
            assert!(net.until(40 * SECOND, |_| journal.lines_of("a", host) == [0, 2]).await);
            assert_eq!(room(&net, 0, "a").send(Say(0, 1)).await, Ok(4));
        },
    );
}

#[test]
fn a_key_starts_although_the_link_between_two_hosts_is_cut() {
    run(cluster(1), moving_rooms, async |net, journal| {
        let keys = keys(9);
        for key in &keys {
            room(&net, 0, key).send(Say(0, 0)).await.unwrap();
        }
        net.cut(1, 2);
        net.cut(2, 1);
        net.advance(5 * SECOND).await;
        net.node(1).group("all").resign("rooms").await.unwrap();
        for key in &keys {
            assert_eq!(room(&net, 0, key).send(Say(0, 1)).await, Ok(2));
        }
        assert_eq!(journal.lock().most_at_once, 1);
    });
}

#[test]
fn a_tie_keeps_a_key_from_idling_and_breaks_at_both_ends() {
    run(
        cluster(1),
        |node, journal| rooms(node, journal).idle_after(SECOND),
        async |net, journal| {
            let (_, dropped) = Session::join(&net, 0, "a", SECOND).await;
            let (session, frozen) = Session::join(&net, 0, "a", SECOND).await;
            let host = journal.hosts_of(&net, "a")[0];
            let own = room(&net, host, "a");
            net.advance(60 * SECOND).await;
            drop(dropped);
            net.advance(SECOND / 2).await;
            assert_eq!(own.send(Order::Count).await, Ok(1));
            net.pause(0);
            assert!(net.until(15 * SECOND, |net| journal.hosts_of(net, "a").is_empty()).await);
            net.resume(0);
            assert!(net.until(15 * SECOND, |_| frozen.is_broken()).await);
            assert_eq!(session.room.send(Order::Count).await, Ok(0));
        },
    );
}

#[test]
fn neither_a_tie_nor_the_notice_of_a_drain_keeps_a_session_alive() {
    run(cluster(1), rooms, async |net, _| {
        let session = Session { heard: Arc::default(), room: room(&net, 0, "a"), closing_time: SECOND };
        let actor = net.on_thread(0, || session.clone().start()).unwrap();
        let (tie, _end) = net.node(0).tie();
        tie.when_broken(actor.clone(), Said(0));
        net.node(0).on_drain(actor.clone());
        net.advance(SECOND).await;
        assert_eq!(Arc::strong_count(&session.heard), 2);
        drop(actor);
        assert!(net.until(5 * SECOND, |_| Arc::strong_count(&session.heard) == 1).await);
        assert!(!tie.is_broken());
    });
}

#[test]
fn a_drain_tells_its_sessions_after_its_delay_and_delivers_both_ways_until_they_have_closed() {
    let mut settings = Settings::default();
    settings.drain_delay = 2 * SECOND;
    settings.drain_timeout = 15 * SECOND;
    run(cluster(1).settings(settings), rooms, async |net, journal| {
        let (session, _tie) = Session::join(&net, 0, "a", 10 * SECOND).await;
        let node = net.node(0);
        let notice = node.drain_notice();
        let began = net.now();
        net.drain(0);
        notice.draining().await;
        assert_eq!((net.now() - began).as_secs(), 2);
        drop(notice);
        assert!(net.until_ended(0, 20 * SECOND).await);
        assert_eq!((net.now() - began).as_secs(), 12);
        assert_eq!((journal.lines_of("a", 99), session.heard()), (vec![0], vec![1]));
        assert_eq!(node.not_handed_over(), BTreeMap::new());
    });
}

#[test]
fn a_part_calls_other_members_each_time_that_it_hands_over() {
    struct Lines(RemoteAddr<Room>, AtomicU32);

    impl Part for Lines {
        async fn hand_over(&self, _: &Progress) -> Result<(), CallError> {
            for _ in 0..20 {
                self.0.send(Say(0, self.1.fetch_add(1, SeqCst))).await?;
            }
            self.0.do_send(Say(0, self.1.fetch_add(1, SeqCst)))
        }
    }

    run(cluster(1), rooms, async |net, journal| {
        net.node(0).add_part("lines", Lines(room(&net, 0, "a"), 0.into())).await.unwrap();
        net.drain(0);
        assert!(net.until_ended(0, 10 * SECOND).await);
        net.advance(SECOND).await;
        assert_all_lines(&journal, &["a".to_owned()], 0, 42);
    });
}

#[test]
fn an_instance_that_a_database_has_refused_is_replaced_above_the_reported_term() {
    run(cluster(1), rooms, async |net, journal| {
        room(&net, 0, "a").send(Say(0, 0)).await.unwrap();
        let host = net.node(journal.hosts_of(&net, "a")[0]).group("all");
        let own = journal.lock().running["a"][0];
        host.report_term_of("rooms", "a", Term { number: own.number - 1, ..own }).unwrap();
        net.advance(SECOND).await;
        assert_eq!(room(&net, 0, "a").send(Say(0, 1)).await, Ok(2));
        let higher = Term { number: own.number + 3_600_000_000, ..own };
        host.report_term_of("rooms", "a", higher).unwrap();
        net.advance(SECOND).await;
        assert_eq!(room(&net, 0, "a").send(Say(0, 2)).await, Ok(1));
        assert!(journal.lock().running["a"][0] > higher);
        assert_eq!(net.node(0).group("all").report_term_of("rooms", "a", higher).unwrap_err().kind, ErrorKind::NoOffer);
    });
}

/// Runs a test in which the room with the empty key is a singleton whose state moves. Node 0 only sends.
fn with_hub(seed: u64, test: impl AsyncFnOnce(Net, Journal, GroupAddr<Room>)) {
    let journal = Journal::default();
    let of_hosts = journal.clone();
    let simulation = cluster(seed).on_node_start(move |net, node| {
        let journal = of_hosts.clone();
        let restore = move |term, state| Room { key: String::new(), term, journal: journal.clone(), state };
        let fresh = restore.clone();
        let hub = net.node(node).group("all").singleton("hub", move |term| fresh(term, RoomState::default()));
        let hub = hub.takes_all().moves_state(|room| std::mem::take(&mut room.state), restore);
        async move {
            if node > 0 {
                hub.start().await.unwrap();
            }
        }
    });
    let run = simulation.run(async |net| {
        net.advance(5 * SECOND).await;
        let hub = net.node(0).group("all").addr("hub");
        test(net, journal, hub).await;
    });
    run.unwrap();
}

#[test]
fn a_singleton_keeps_its_state_and_its_ties_through_drains_a_resignation_and_a_removal() {
    for seed in 0..sized(2, 10) {
        with_hub(seed, async |net, journal, hub| {
            let session = Session { heard: Arc::default(), room: room(&net, 0, "unused"), closing_time: SECOND };
            let address = net.node(0).remote_addr_of(session.clone().start()).await.unwrap();
            let (tie, end) = net.node(0).tie();
            hub.any().send(Join(address, end)).await.unwrap();
            let host = || journal.hosts_of(&net, "")[0];
            let has_ended = Cell::new(false);
            let deploy = async {
                for _ in 0..3 {
                    let leaver = host();
                    let handle = net.node(leaver);
                    hub.any().do_send(Linger(3 * SECOND)).unwrap();
                    net.advance(SECOND / 10).await;
                    net.drain(leaver);
                    assert!(net.until_ended(leaver, 10 * SECOND).await);
                    assert_eq!(handle.not_handed_over(), BTreeMap::new());
                    net.restart(leaver);
                    net.advance(4 * SECOND).await;
                }
                has_ended.set(true);
            };
            let talk = async {
                let mut said = 0;
                while !has_ended.get() {
                    assert_eq!(hub.any().send(Say(0, said)).await, Ok(said + 1));
                    said += 1;
                    net.advance(50 * MILLISECOND).await;
                }
                said
            };
            let ((), said) = join(deploy, talk).await;
            net.node(host()).group("all").resign("hub").await.unwrap();
            assert_eq!(hub.any().send(Say(0, said)).await, Ok(said + 1));
            net.node(host()).call(Gid::local(), "membership", "leave", ()).await.unwrap();
            assert_eq!(hub.any().send(Say(0, said + 1)).await, Ok(said + 2));
            net.advance(60 * SECOND).await;
            assert_eq!(session.heard(), Vec::from_iter(1..=said + 2));
            assert_eq!((tie.is_broken(), journal.lock().most_at_once), (false, 1));
        });
    }
}

#[test]
fn the_heir_of_a_singleton_passes_the_state_on_if_it_drains_before_its_start() {
    with_hub(1, async |net, journal, hub| {
        hub.any().send(Say(0, 0)).await.unwrap();
        let first = journal.hosts_of(&net, "")[0];
        let heir = (1..4).filter(|node| *node != first).min_by_key(|node| net.addr(*node).key()).unwrap();
        net.node(first).group("all").resign("hub").await.unwrap();
        net.drain(heir);
        assert_eq!((hub.any().send(Say(0, 1)).await, journal.lock().starts), (Ok(2), 2));
    });
}

#[test]
fn a_drain_reports_the_state_of_a_singleton_that_is_too_large() {
    with_hub(1, async |net, journal, hub| {
        hub.any().send(Say(0, 0)).await.unwrap();
        hub.any().send(Order::Grow(600 << 10)).await.unwrap();
        let host = journal.hosts_of(&net, "")[0];
        let leaver = net.node(host);
        net.drain(host);
        assert!(net.until_ended(host, 10 * SECOND).await);
        let kept = leaver.not_handed_over();
        assert!(kept["singleton actors"].contains("the state of the singleton hub of all is lost"), "{kept:?}");
        assert_eq!(hub.any().send(Say(0, 1)).await, Ok(1));
    });
}

#[test]
fn a_session_whose_tie_to_a_singleton_has_broken_finds_the_next_instance() {
    with_hub(1, async |net, journal, hub| {
        let session = Session { heard: Arc::default(), room: room(&net, 0, "unused"), closing_time: SECOND };
        let address = net.node(0).remote_addr_of(session.start()).await.unwrap();
        let (tie, end) = net.node(0).tie();
        hub.any().send(Join(address, end)).await.unwrap();
        let first = journal.hosts_of(&net, "")[0];
        net.crash(first);
        tie.broken().await;
        let next = hub.owner_of("").await.unwrap().node;
        assert_eq!(next.key(), net.addr(journal.hosts_of(&net, "")[0]).key());
        assert_eq!(hub.on(&next).send(Order::Count).await, Ok(0));
    });
}
