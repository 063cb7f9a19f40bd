//! Streams at full rate: a plain loop of `spread` or `tell`, the actor that takes the messages, and the tally of both.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
    rc::Rc,
    time::Duration,
};

use actix::{Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, WrapFuture as _};
use chinwag_actors::offer::Offer;
use chinwag_protocol::call::CallError;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{checks::timeline::ProcessId, machine::moment::Moment, net::Net};

/// How many messages a stream has, and how long each is. Together they exceed the queue of a sender, which then has to wait for room.
pub(crate) const STREAM: (u32, usize) = (1_500, 1_000);

/// How many messages a flood has, and how long each is. They exceed both the queue of a sender and the inbox of a slow member.
pub(crate) const FLOOD: (u32, usize) = (20_000, 0);

const ACTOR: &str = "sink";
const METHOD: &str = "take";

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Piece {
    stream: usize,
    index: u32,
    padding: String,
}

/// What has become of the streams of a run. Each has the number of its operation.
#[derive(Default)]
pub(crate) struct Streams {
    pub accepted: RefCell<BTreeMap<usize, u32>>,
    /// When each message of a stream was accepted.
    accepted_at: RefCell<BTreeMap<usize, Vec<Duration>>>,
    /// Those whose loops have not ended.
    pub running: RefCell<BTreeSet<usize>>,
    performed: RefCell<BTreeMap<(usize, ProcessId), Tally>>,
    /// For each message of a stream, when any process first ran it or a later one.
    first_performed: RefCell<BTreeMap<usize, Vec<Duration>>>,
    /// How long the actor of a process takes for each message, and until when.
    pub throttled: RefCell<BTreeMap<ProcessId, (Duration, Duration)>>,
    /// The processes whose actors stop at their next message, or have stopped.
    pub quitting: RefCell<BTreeSet<ProcessId>>,
}

/// What a process has run of a stream.
#[derive(Default)]
struct Tally {
    /// The messages, in the order in which they have run.
    stretches: Vec<Range<u32>>,
    last_at: Duration,
}

impl Streams {
    pub(crate) fn of(net: &Net) -> Rc<Streams> {
        net.state()
    }

    /// Returns how many messages of a stream were accepted.
    pub(crate) fn length(&self, stream: usize) -> u32 {
        self.accepted.borrow().get(&stream).copied().unwrap_or(0)
    }

    /// Returns how many messages of a stream were accepted by some time.
    pub(crate) fn accepted_by(&self, stream: usize, time: Duration) -> u32 {
        self.accepted_at.borrow().get(&stream).map_or(0, |times| times.partition_point(|at| *at <= time) as u32)
    }

    /// Returns the messages of a stream that a node has run in some of its lives, in the order in which they have run.
    pub(crate) fn performed(&self, stream: usize, node: usize, lives: RangeInclusive<u32>) -> Vec<Range<u32>> {
        let performed = self.performed.borrow();
        let tallies = performed.range((stream, (node, *lives.start()))..=(stream, (node, *lives.end())));
        tallies.flat_map(|(_, tally)| tally.stretches.iter().cloned()).collect()
    }

    /// Returns until when some actor is slow.
    pub(crate) fn slow_until(&self) -> Duration {
        self.throttled.borrow().values().map(|(_, until)| *until).max().unwrap_or_default()
    }

    /// Returns how many messages of a stream are known to have started before a time.
    pub(crate) fn started_before(&self, stream: usize, time: Duration) -> u32 {
        self.first_performed.borrow().get(&stream).map_or(0, |times| times.partition_point(|at| *at < time) as u32)
    }

    /// Returns when a process has last run a message of a stream.
    pub(crate) fn last_at(&self, stream: usize, process: ProcessId) -> Duration {
        self.performed.borrow().get(&(stream, process)).map_or(Duration::ZERO, |tally| tally.last_at)
    }
}

struct Sink(Rc<Streams>, ProcessId);

impl Actor for Sink {
    type Context = Context<Sink>;
}

impl Handler<Piece> for Sink {
    type Result = ();

    fn handle(&mut self, Piece { stream, index, .. }: Piece, context: &mut Context<Sink>) {
        let Sink(streams, process) = &*self;
        let now = Moment::elapsed();
        let mut performed = streams.performed.borrow_mut();
        let tally = performed.entry((stream, *process)).or_default();
        match tally.stretches.last_mut() {
            Some(last) if last.end == index => last.end += 1,
            _ => tally.stretches.push(index..index + 1),
        }
        tally.last_at = now;
        let mut first_performed = streams.first_performed.borrow_mut();
        let times = first_performed.entry(stream).or_default();
        if times.len() <= index as usize {
            times.resize(index as usize + 1, now);
        }
        if streams.quitting.borrow().contains(process) {
            context.stop();
        } else if let Some(&(each, _)) = streams.throttled.borrow().get(process).filter(|(_, until)| now < *until) {
            context.wait(sleep(each).into_actor(self));
        }
    }
}

/// Gives a node that has started its actor.
pub(crate) async fn start(net: Net, index: usize) {
    let Some(sink) = net.start_actor(index, Sink(Streams::of(&net), (index, net.life(index)))) else { return };
    // an error means that the node stops
    let _ = net.node(index).offer(Offer::new(ACTOR, sink).handles::<Piece>(METHOD)).await;
}

/// Returns the node that gets the one-way messages of another one.
pub(crate) fn receiver_of(net: &Net, node: usize) -> usize {
    (node + 1) % net.len()
}

/// Sends a stream from a node: to one other node, or to all.
pub(crate) async fn send(
    net: &Net,
    from: usize,
    to: Option<usize>,
    stream: usize,
    length: u32,
    bytes: usize,
) -> Result<(), CallError> {
    let all = net.node(from).group(net.group()).actor::<Piece>(ACTOR, METHOD);
    let streams = Streams::of(net);
    let one = to.map(|to| all.on(&net.addr(to)));
    streams.running.borrow_mut().insert(stream);
    let sending = async {
        for index in 0..length {
            let piece = Piece { stream, index, padding: "~".repeat(bytes) };
            match &one {
                Some(one) => one.tell(piece).await?,
                None => all.spread(piece).await?,
            }
            streams.accepted.borrow_mut().insert(stream, index + 1);
            streams.accepted_at.borrow_mut().entry(stream).or_default().push(net.now());
        }
        Ok(())
    };
    let result = sending.await;
    streams.running.borrow_mut().remove(&stream);
    result
}

/// Records that a stream had one more message, which only one process has run.
#[cfg(test)]
pub(crate) fn invent(net: &Net, stream: usize, process: ProcessId) {
    let streams = Streams::of(net);
    let index = streams.length(stream);
    streams.accepted.borrow_mut().insert(stream, index + 1);
    streams.performed.borrow_mut().entry((stream, process)).or_default().stretches.push(index..index + 1);
}
