//! An actor for each key: a chat whose rooms number their lines, through joins, drains and failures.

mod backlogs;
mod instances;
mod listing;
mod singleton;
mod states;
mod ties;

use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU32, Ordering::SeqCst},
    },
    time::Duration,
};

use actix::{
    Actor, ActorContext as _, ActorFutureExt as _, AsyncContext as _, Context, Handler, Message, ResponseFuture,
    WrapFuture as _,
};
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
    /// How many lines each room had when it heard that a session has left.
    lines_at_leaving: BTreeMap<String, usize>,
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
    paint: Paint,
    line_time: Duration,
}

#[derive(Default, Serialize, Deserialize)]
enum Paint {
    #[default]
    Dry,
    /// A state cannot be written with this.
    #[serde(skip)]
    Wet,
}

struct Room {
    key: String,
    term: Term,
    journal: Journal,
    state: RoomState,
}
takes!(Room: Say = "say", Order = "order", Join = "join", AnyJoin = "any_join", Linger = "linger");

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
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Say(usize, u32);

impl Handler<Say> for Room {
    type Result = u32;

    fn handle(&mut self, Say(sender, number): Say, context: &mut Context<Room>) -> u32 {
        if !self.state.line_time.is_zero() {
            context.wait(sleep(self.state.line_time).into_actor(self));
        }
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
    Snapshot,
    Dismiss,
    /// The room takes this long for each further line.
    Slow(Duration),
    StopAfter(Duration),
}

impl Handler<Order> for Room {
    type Result = usize;

    fn handle(&mut self, order: Order, context: &mut Context<Room>) -> usize {
        match order {
            Order::Count => {}
            Order::Stop => context.stop(),
            Order::Panic => panic!("on purpose"),
            Order::Paint => self.state.paint = Paint::Wet,
            Order::Snapshot => {
                let snapshot = serde_json::to_string(&self.state).unwrap();
                drop(serde_json::from_str::<RoomState>(&snapshot).unwrap());
                drop(Value::from_serialize(&self.state).unwrap());
            }
            Order::Slow(time) => self.state.line_time = time,
            Order::StopAfter(time) => context.wait(sleep(time).into_actor(self).map(|(), _, context| context.stop())),
            Order::Dismiss => self.state.members.clear(),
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

/// serde reads the end for the first variant and drops it, if the name is missing.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
#[serde(untagged)]
enum AnyJoin {
    Named { end: TieEnd, session: RemoteAddr<Session>, name: String },
    Plain { end: TieEnd, session: RemoteAddr<Session> },
}

impl Handler<AnyJoin> for Room {
    type Result = ();

    fn handle(&mut self, join: AnyJoin, context: &mut Context<Room>) {
        let (AnyJoin::Named { end, session, .. } | AnyJoin::Plain { end, session }) = join;
        self.handle(Join(session, end), context);
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Left(RemoteAddr<Session>);

impl Handler<Left> for Room {
    type Result = ();

    fn handle(&mut self, Left(session): Left, _: &mut Context<Room>) {
        self.state.members.retain(|(member, _)| *member != session);
        let mut entries = self.journal.lock();
        let lines = entries.lines.get(&self.key).map_or(0, Vec::len);
        entries.lines_at_leaving.insert(self.key.clone(), lines);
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
