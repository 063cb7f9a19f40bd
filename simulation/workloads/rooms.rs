//! Rooms with an actor for each key, which all nodes host. Clients say numbered lines in them, and stop some. They are tied to some.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use actix::{Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, WrapFuture as _};
use chinwag_actors::{
    offer::{RemoteAddr, Tie, TieEnd},
    takes,
};
use chinwag_protocol::{
    call::CallError,
    stream::MAX_SHORT_BYTES,
    sync::{Mutex, MutexGuard},
};
use rand::{RngExt as _, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::singletons::Tenure;
use crate::{
    checks::timeline::ProcessId,
    machine::{moment::Moment, runtime},
    net::Net,
    seeds::{generator, pick},
};

/// The purpose of the random generator of a client is this much more than the number of its operation.
const ROOMS: u64 = 4 << 32;

const ACTOR: &str = "rooms";

const KEYS: usize = 8;

/// How many of the rooms a client ties itself to. The others can become idle.
const TIED_KEYS: usize = 3;

/// How often a client goes through the rooms, and the longest pause after each time, in milliseconds.
const ROUNDS: usize = 40;
const MAX_PAUSE: u64 = 200;

/// After how long a room is idle, which some are between two rounds, and how long a slow line takes.
const IDLE_TIME: Duration = Duration::from_millis(400);
const SLOW_TIME: Duration = Duration::from_millis(20);

/// How many lines a burst has. Together they are too many for the shared stream.
const BURST: u32 = 200;

/// A client in a room: the number of its operation, and the key.
pub(crate) type Visit = (usize, String);

/// What has become of the rooms of a run.
#[derive(Clone, Default)]
pub(crate) struct Rooms(Arc<Mutex<RoomRecords>>);

#[derive(Default)]
pub(crate) struct RoomRecords {
    /// The instances of each key, in the order of their starts.
    pub tenures: BTreeMap<String, Vec<Tenure>>,
    /// The one-way messages that the client's node has accepted.
    pub accepted: BTreeMap<Visit, BTreeSet<u32>>,
    /// All lines that have run, in that order.
    pub handled: BTreeMap<Visit, Vec<u32>>,
    /// The clients that have dropped their ties, while their nodes served.
    untied: BTreeSet<Visit>,
    /// How many lines of such a client had run when its room heard of the break.
    pub handled_before_break: BTreeMap<Visit, usize>,
}

impl Rooms {
    pub(crate) fn lock(&self) -> MutexGuard<'_, RoomRecords> {
        self.0.lock()
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Line {
    operation: usize,
    number: u32,
    effect: Effect,
    padding: String,
}

/// Ties the client with this operation to a room.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Enter(usize, TieEnd);

#[derive(Message)]
#[rtype(result = "()")]
struct Untied(usize);

/// What a room does after a line.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Effect {
    None,
    Pause,
    Stop,
}

struct Room {
    rooms: Rooms,
    key: String,
    /// Its place among the instances of its key.
    index: usize,
    ties: BTreeMap<usize, TieEnd>,
}
takes!(Room: Line = "line", Enter = "enter");

impl Actor for Room {
    type Context = Context<Room>;

    fn started(&mut self, context: &mut Context<Room>) {
        for (operation, end) in &self.ties {
            end.when_broken(context.address(), Untied(*operation));
        }
    }

    fn stopped(&mut self, _: &mut Context<Room>) {
        if let Some(tenures) = self.rooms.lock().tenures.get_mut(&self.key) {
            tenures[self.index].to = Moment::elapsed();
        }
    }
}

impl Handler<Line> for Room {
    type Result = ();

    fn handle(&mut self, line: Line, context: &mut Context<Room>) {
        self.rooms.lock().handled.entry((line.operation, self.key.clone())).or_default().push(line.number);
        match line.effect {
            Effect::None => {}
            Effect::Pause => context.wait(sleep(SLOW_TIME).into_actor(self)),
            Effect::Stop => context.stop(),
        }
    }
}

impl Handler<Enter> for Room {
    type Result = ();

    fn handle(&mut self, Enter(operation, end): Enter, context: &mut Context<Room>) {
        end.when_broken(context.address(), Untied(operation));
        self.ties.insert(operation, end);
    }
}

impl Handler<Untied> for Room {
    type Result = ();

    fn handle(&mut self, Untied(operation): Untied, _: &mut Context<Room>) {
        self.ties.remove(&operation);
        let visit = (operation, self.key.clone());
        let mut records = self.rooms.lock();
        if records.untied.contains(&visit) {
            let handled = records.handled.get(&visit).map_or(0, Vec::len);
            records.handled_before_break.entry(visit).or_insert(handled);
        }
    }
}

/// Makes a node that has started a host.
pub(crate) async fn start(net: Net, node: usize) {
    let rooms = Rooms::clone(&net.state());
    let process = (node, net.life(node));
    let make = move |key: String, term| {
        let mut records = rooms.lock();
        let tenures = records.tenures.entry(key.clone()).or_default();
        tenures.push(Tenure { process, term, from: Moment::elapsed(), to: Duration::MAX });
        Room { rooms: rooms.clone(), key, index: tenures.len() - 1, ties: BTreeMap::new() }
    };
    let hosted = net.node(node).group(net.group()).per_key(ACTOR, make.clone()).takes_all().idle_after(IDLE_TIME);
    let restore = move |key, term, ties| Room { ties, ..make(key, term) };
    // an error means that the node stops, or is not in the group
    let _ = hosted.moves_state(|room| std::mem::take(&mut room.ties), restore).start().await;
}

/// A client's end of one room.
struct RoomVisitor {
    rooms: Rooms,
    visit: Visit,
    address: RemoteAddr<Room>,
    sent: u32,
}

impl RoomVisitor {
    fn line(&mut self, effect: Effect, length: usize) -> Line {
        self.sent += 1;
        Line { operation: self.visit.0, number: self.sent, effect, padding: "~".repeat(length) }
    }

    /// Notes the last line if its node has accepted it.
    fn note(&self, sent: Result<(), CallError>) {
        if sent.is_ok() {
            self.rooms.lock().accepted.entry(self.visit.clone()).or_default().insert(self.sent);
        }
    }

    fn do_send(&mut self, effect: Effect, length: usize) {
        let line = self.line(effect, length);
        self.note(self.address.do_send(line));
    }

    fn enter(&self, net: &Net, node: usize) -> Tie {
        let (tie, end) = net.node(node).tie();
        // the tie breaks if the node refuses this
        let _ = self.address.do_send(Enter(self.visit.0, end));
        tie
    }

    /// Says a few lines, or none.
    async fn speak(&mut self, rng: &mut ChaCha8Rng) {
        while rng.random() {
            let effect = match rng.random_range(0..100) {
                0..=1 => Effect::Stop,
                2..=11 => Effect::Pause,
                _ => Effect::None,
            };
            let length = if rng.random_ratio(1, 200) { MAX_SHORT_BYTES + 7_000 } else { pick(&[0, 100], rng) };
            match rng.random_range(0..100) {
                0..=1 => {
                    for _ in 0..BURST {
                        self.do_send(Effect::None, 0);
                    }
                }
                2..=20 => {
                    let line = self.line(effect, length);
                    let answer = self.address.send(line);
                    runtime::spawn(async move { drop(answer.await) });
                }
                21..=35 => {
                    let line = self.line(effect, length);
                    self.note(self.address.tell(line).await);
                }
                _ => self.do_send(effect, length),
            }
        }
    }
}

/// Talks in all rooms for some seconds.
pub(crate) async fn chat(net: &Net, (node, _): ProcessId, operation: usize) {
    let rooms = net.node(node).group(net.group()).addr::<Room>(ACTOR);
    let visitor = |key: String| RoomVisitor {
        rooms: Rooms::clone(&net.state()),
        address: rooms.key(key.as_str()),
        visit: (operation, key),
        sent: 0,
    };
    let mut visitors = Vec::from_iter((0..KEYS).map(|key| visitor(key.to_string())));
    let mut rng = generator(net.0.seed, ROOMS + operation as u64, 0);
    let ties = Vec::from_iter(visitors[..TIED_KEYS].iter().map(|visitor| visitor.enter(net, node)));
    for _ in 0..ROUNDS {
        sleep(Duration::from_millis(rng.random_range(0..=MAX_PAUSE))).await;
        for visitor in &mut visitors {
            visitor.speak(&mut rng).await;
        }
    }
    for (visitor, tie) in visitors.iter_mut().zip(ties) {
        for _ in 0..pick(&[1, 20, BURST], &mut rng) {
            visitor.do_send(Effect::None, 0);
        }
        if !tie.is_broken() && net.timeline().serves(node) {
            visitor.rooms.lock().untied.insert(visitor.visit.clone());
        }
    }
}
