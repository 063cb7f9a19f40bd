//! A crowd of unnamed sessions that change between fast, slow and hung, and so between the shared stream and streams of their own.
//!
//! Each node has a *gate*, which opens sessions. A client sends numbered messages to those of the next node, in every way and size, and
//! monitors each.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use actix::{Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, ResponseFuture, WrapFuture as _};
use chinwag_actors::offer::{Offer, RemoteRecipient};
use chinwag_protocol::{call::CallError, monitor::Down, stream::MAX_SHORT_BYTES};
use rand::{RngExt as _, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::streams::receiver_of;
use crate::{
    checks::timeline::ProcessId,
    machine::runtime,
    net::Net,
    seeds::{generator, pick},
};

/// The purpose of the random generator of a crowd is this much more than the number of its operation.
const CROWDS: u64 = 3 << 32;

const ACTOR: &str = "gate";

const SESSIONS: usize = 24;

/// How often the client goes through its sessions, and the longest pause after each time, in milliseconds.
const ROUNDS: usize = 30;
const MAX_PAUSE: u64 = 200;

/// How long a session hangs, which it does once, and how long a slow message takes.
const HANG_TIME: Duration = Duration::from_secs(2);
const SLOW_TIME: Duration = Duration::from_millis(20);

/// How many messages a burst has. Together they are too many for the shared stream.
const BURST: u32 = 200;

/// A session: the number of its operation, and its index.
pub(crate) type Guest = (usize, usize);

/// What has become of the crowds of a run.
#[derive(Default)]
pub(crate) struct Crowds {
    /// The one-way messages that the client's node has accepted for each session.
    pub accepted: RefCell<BTreeMap<Guest, BTreeSet<u32>>>,
    /// The calls that have been answered.
    pub answered: RefCell<BTreeMap<Guest, BTreeSet<u32>>>,
    /// All messages that a session has handled, in that order.
    pub handled: RefCell<BTreeMap<Guest, Vec<u32>>>,
    /// The sessions that have stopped themselves.
    pub stopped: RefCell<BTreeSet<Guest>>,
    /// The process that monitors each session, and what it has heard.
    pub monitors: RefCell<BTreeMap<Guest, (ProcessId, Option<Down>)>>,
}

/// Asks a gate for the sessions of an operation.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Option<Vec<RemoteRecipient<Word>>>")]
struct Admit(usize);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Word {
    number: u32,
    mood: Mood,
    padding: String,
}

/// What a session does after a message.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Mood {
    Fast,
    Slow,
    Hung,
    Stopping,
}

struct Gate {
    net: Net,
    node: usize,
}

impl Actor for Gate {
    type Context = Context<Gate>;
}

impl Handler<Admit> for Gate {
    type Result = ResponseFuture<Option<Vec<RemoteRecipient<Word>>>>;

    fn handle(&mut self, Admit(operation): Admit, _: &mut Context<Gate>) -> Self::Result {
        let net = self.net.clone();
        let node = self.node;
        Box::pin(async move {
            let mut addresses = Vec::new();
            for index in 0..SESSIONS {
                let session = Mingler { crowds: net.state(), guest: (operation, index), has_hung: false };
                // one post then has letters for two threads
                let session = if index % 3 == 0 { session.start() } else { net.on_thread(node, || session.start())? };
                addresses.push(net.node(node).address_of(session).await.ok()?);
            }
            Some(addresses)
        })
    }
}

struct Mingler {
    crowds: Rc<Crowds>,
    guest: Guest,
    has_hung: bool,
}

impl Actor for Mingler {
    type Context = Context<Mingler>;
}

impl Handler<Word> for Mingler {
    type Result = ();

    fn handle(&mut self, Word { number, mood, .. }: Word, context: &mut Context<Mingler>) {
        self.crowds.handled.borrow_mut().entry(self.guest).or_default().push(number);
        let busy = match mood {
            Mood::Fast => return,
            Mood::Hung if !std::mem::replace(&mut self.has_hung, true) => HANG_TIME,
            Mood::Slow | Mood::Hung => SLOW_TIME,
            Mood::Stopping => {
                self.crowds.stopped.borrow_mut().insert(self.guest);
                return context.stop();
            }
        };
        context.wait(sleep(busy).into_actor(self));
    }
}

/// Gives a node that has started its gate.
pub(crate) async fn start(net: Net, index: usize) {
    let gate = Gate { net: net.clone(), node: index }.start();
    // an error means that the node stops
    let _ = net.node(index).offer(Offer::new(ACTOR, gate).handles::<Admit>("admit")).await;
}

/// The client's end of one session.
struct Speaker {
    crowds: Rc<Crowds>,
    guest: Guest,
    address: RemoteRecipient<Word>,
    sent: u32,
}

impl Speaker {
    fn word(&mut self, mood: Mood, length: usize) -> Word {
        self.sent += 1;
        Word { number: self.sent, mood, padding: "~".repeat(length) }
    }

    /// Notes the last message if its node has accepted it. It refuses those for a session that has ended.
    fn note(&self, sent: Result<(), CallError>) {
        if sent.is_ok() {
            self.crowds.accepted.borrow_mut().entry(self.guest).or_default().insert(self.sent);
        }
    }

    fn do_send(&mut self, mood: Mood, length: usize) {
        let word = self.word(mood, length);
        self.note(self.address.do_send(word));
    }

    /// Makes a call, and does not wait for its answer.
    fn call(&mut self, mood: Mood, length: usize) {
        let word = self.word(mood, length);
        let number = word.number;
        let answer = self.address.send(word);
        let crowds = self.crowds.clone();
        let guest = self.guest;
        runtime::spawn(async move {
            if answer.await.is_ok() {
                crowds.answered.borrow_mut().entry(guest).or_default().insert(number);
            }
        });
    }

    /// Sends a few messages, or none.
    async fn speak(&mut self, rng: &mut ChaCha8Rng) {
        while rng.random() {
            let mood = match rng.random_range(0..200) {
                0 => Mood::Stopping,
                1..=4 => Mood::Hung,
                5..=24 => Mood::Slow,
                _ => Mood::Fast,
            };
            let length = if rng.random_ratio(1, 200) { MAX_SHORT_BYTES + 7_000 } else { pick(&[0, 100], rng) };
            match rng.random_range(0..100) {
                0 => {
                    for _ in 0..BURST {
                        self.do_send(Mood::Fast, 0);
                    }
                }
                1..=15 => self.call(mood, length),
                16..=30 => {
                    let word = self.word(mood, length);
                    self.note(self.address.tell(word).await);
                }
                _ => self.do_send(mood, length),
            }
        }
    }

    fn monitor(&self, process: ProcessId) {
        let down = self.address.monitor();
        let crowds = self.crowds.clone();
        let guest = self.guest;
        crowds.monitors.borrow_mut().insert(guest, (process, None));
        runtime::spawn(async move {
            let down = down.await;
            crowds.monitors.borrow_mut().insert(guest, (process, Some(down)));
        });
    }
}

/// Talks to new sessions on the next node, and ends once even those that hang can have handled all.
pub(crate) async fn mingle(net: &Net, process: ProcessId, operation: usize) -> Result<(), CallError> {
    let (from, _) = process;
    let gate = net.node(from).recipient(&net.addr(receiver_of(net, from)), ACTOR, "admit");
    let addresses = gate.send(Admit(operation)).await?.ok_or_else(|| CallError::stopping("no address was given"))?;
    let speaker = |(index, address)| Speaker { crowds: net.state(), guest: (operation, index), address, sent: 0 };
    let mut speakers = Vec::from_iter(addresses.into_iter().enumerate().map(speaker));
    for speaker in &speakers {
        speaker.monitor(process);
    }
    let mut rng = generator(net.0.seed, CROWDS + operation as u64, 0);
    for _ in 0..ROUNDS {
        for speaker in &mut speakers {
            speaker.speak(&mut rng).await;
        }
        sleep(Duration::from_millis(rng.random_range(0..=MAX_PAUSE))).await;
    }
    sleep(2 * HANG_TIME).await;
    Ok(())
}
