//! [`Protocol`], and what runs one: one agenda of messages and rounds, in virtual time.

use std::{cmp::Reverse, collections::BinaryHeap, sync::OnceLock, time::Duration};

use chinwag_protocol::overlay::Neighbours;
use rand::{RngExt as _, rngs::ChaCha8Rng, seq::index};

use super::tree::Tree;
use crate::{
    Latency, SimulationError,
    line::{Uplink, sending_time},
    records::senders::Senders,
    seeds::{NETWORK, SCENARIO, generator},
    spread::{Run, Spread, TICK, TICKS},
};

/// The most messages that can be under way in a run. They take about 300 MB.
pub const MOST_MESSAGES: usize = 10_000_000;

/// The bytes of a message beside its payload. A guess: about what a rumor of chinwag has.
const HEAD_BYTES: usize = 64;

/// What one node does. Each node has a clone of its own, so it can keep state.
#[allow(unused_variables, reason = "the names document the methods")]
pub trait Protocol: Clone {
    /// The run begins. This is called on every node, before the origin has the rumor.
    fn start(&mut self, node: &mut Peer<'_>) {}

    /// The node has the rumor for the first time. `from` is `None` on the origin.
    fn heard(&mut self, node: &mut Peer<'_>, from: Option<u32>) {}

    /// The rumor has come again.
    fn heard_again(&mut self, node: &mut Peer<'_>, from: u32) {}

    /// Another node [asks](Peer::ask) for the rumor. By default it gets it, if this node has it.
    fn asked(&mut self, node: &mut Peer<'_>, from: u32) {
        if node.has_rumor() {
            node.push(from);
        }
    }

    /// Another node [says](Peer::announce) that it has the rumor.
    fn announced(&mut self, node: &mut Peer<'_>, from: u32) {}

    /// Another node [says](Peer::decline) that it did not need the rumor from this one.
    fn declined(&mut self, node: &mut Peer<'_>, from: u32) {}

    /// Another node [says](Peer::acknowledge) that a push of this one has arrived.
    fn acknowledged(&mut self, node: &mut Peer<'_>, from: u32) {}

    /// The round begins for which the node has [waited](Peer::wait_for_round).
    fn round(&mut self, node: &mut Peer<'_>) {}
}

/// Of the events at one time, messages come before rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Rumor { from: u32, hops: u32 },
    Question { from: u32 },
    Announcement { from: u32 },
    Refusal { from: u32 },
    Receipt { from: u32 },
    Round,
}

#[derive(Clone, Copy, Debug)]
struct Arrival {
    at: u64,
    hops: u32,
}

#[derive(Debug)]
struct World {
    spread: Spread,
    neighbours: Neighbours,
    rng: ChaCha8Rng,
    /// In milliseconds, as are the times of the agenda.
    now: u64,
    agenda: BinaryHeap<Reverse<(u64, Event, u32)>>,
    /// How the rumor came to each node that has it.
    arrivals: Vec<Option<Arrival>>,
    tree: OnceLock<Tree>,
    origin: u32,
    seed: u64,
    /// When each node may have its next round.
    next_round: Vec<u64>,
    lines: Vec<Uplink>,
    senders: Senders,
    run: Run,
}

/// One node, as its [`Protocol`] sees it. Nodes are numbered from 0.
#[derive(Debug)]
pub struct Peer<'a> {
    number: u32,
    world: &'a mut World,
}

impl Peer<'_> {
    /// Returns whether the node has the rumor.
    pub fn has_rumor(&self) -> bool {
        self.arrival().is_some()
    }

    /// Returns whether the node had the rumor when the present round began. In the models of the papers, a node acts in a round only on
    /// what it knew then.
    pub fn had_rumor_before_round(&self) -> bool {
        let began = self.world.now - self.world.now % self.world.round_length();
        self.arrival().is_some_and(|arrival| arrival.at <= began)
    }

    fn arrival(&self) -> Option<Arrival> {
        self.world.arrivals.get(self.number as usize).copied().flatten()
    }

    /// Returns the neighbours of the node on the tree that has formed, and its other neighbours.
    pub(super) fn links(&self) -> (Vec<u32>, Vec<u32>) {
        let World { spread, neighbours, origin, seed, tree, .. } = &*self.world;
        tree.get_or_init(|| Tree::form(neighbours, spread.fanout.count(spread.nodes), *origin, *seed))
            .links(self.number)
    }

    fn degree(&self) -> usize {
        match &self.world.neighbours {
            Neighbours::Everyone(nodes) => *nodes as usize - 1,
            Neighbours::Lists(lists) => lists.get(self.number as usize).map_or(0, Vec::len),
        }
    }

    /// Returns the fan-out of the experiment, for the number of nodes that this one knows.
    pub fn fanout(&self) -> usize {
        self.world.spread.fanout.count(self.degree() + 1)
    }

    /// Returns `count` different random neighbours, or all if there are fewer.
    pub fn sample(&mut self, count: usize) -> Vec<u32> {
        let degree = self.degree();
        let me = self.number;
        let drawn = index::sample(&mut self.world.rng, degree, count.min(degree)).into_iter();
        match &self.world.neighbours {
            Neighbours::Everyone(_) => drawn.map(|index| index as u32 + u32::from(index as u32 >= me)).collect(),
            Neighbours::Lists(lists) => drawn.filter_map(|index| lists.get(me as usize)?.get(index).copied()).collect(),
        }
    }

    /// Returns `true` with this probability.
    pub fn chance(&mut self, probability: f64) -> bool {
        self.world.rng.random::<f64>() < probability
    }

    /// Sends the rumor to a node, if this node has it.
    pub fn push(&mut self, to: u32) {
        if let Some(Arrival { hops, .. }) = self.arrival() {
            self.world.senders.count(self.number as usize, |sent| sent.payloads += 1);
            self.world.run.crossings += u64::from(self.across(to).is_some());
            self.send(to, Event::Rumor { from: self.number, hops: hops + 1 });
        }
    }

    /// Sends a node a message without the rumor, which it takes in [`Protocol::asked`].
    pub fn ask(&mut self, to: u32) {
        self.send(to, Event::Question { from: self.number });
    }

    /// Tells a node that this one has the rumor. It takes that in [`Protocol::announced`].
    pub fn announce(&mut self, to: u32) {
        self.send(to, Event::Announcement { from: self.number });
    }

    /// Tells a node that its copy of the rumor was not needed. It takes that in [`Protocol::declined`].
    pub fn decline(&mut self, to: u32) {
        self.send(to, Event::Refusal { from: self.number });
    }

    /// Answers a push. The answer counts as no request, and the node takes it in [`Protocol::acknowledged`].
    pub fn acknowledge(&mut self, to: u32) {
        self.transmit(to, Event::Receipt { from: self.number });
    }

    /// Returns for how many mean latencies the node has sent nothing. That is 0 while its line is busy.
    pub fn idle_latencies(&self) -> f64 {
        let free_at = self.world.lines.get(self.number as usize).copied().unwrap_or_default().free_at();
        let idle = Duration::from_millis(self.world.now).saturating_sub(free_at);
        idle.as_secs_f64() * 1_000.0 / self.world.spread.mean_latency()
    }

    /// Returns the latency to a node of another zone.
    fn across(&self, to: u32) -> Option<Latency> {
        let zones = self.world.spread.zones?;
        (zones.of(self.number as usize) != zones.of(to as usize)).then_some(zones.latency)
    }

    fn send(&mut self, to: u32, event: Event) {
        self.world.senders.count(self.number as usize, |sent| sent.requests += 1);
        self.transmit(to, event);
    }

    /// Puts a message on the line of the node, from which messages leave one after another.
    fn transmit(&mut self, to: u32, event: Event) {
        let latency = self.across(to).unwrap_or(self.world.spread.latency);
        let is_lost = self.chance(self.world.spread.loss);
        let world = &mut *self.world;
        let payload_bytes = if let Event::Rumor { .. } = event { world.spread.payload_bytes } else { 0 };
        let takes = sending_time(HEAD_BYTES + payload_bytes, world.spread.bandwidth);
        let Some(line) = world.lines.get_mut(self.number as usize) else { return };
        let leaves = line.queue(Duration::from_millis(world.now), takes);
        // the clock of chinwag's nodes, too, has whole milliseconds
        let arrives = (leaves + latency.draw(&mut world.rng)).as_nanos().div_ceil(1_000_000) as u64;
        if !is_lost && !world.is_dead(self.number, leaves) {
            world.agenda.push(Reverse((arrives, event, to)));
        }
    }

    /// Asks for a call of [`Protocol::round`] when the next round begins. A round lasts two mean latencies and the time that a line takes
    /// for the payload. The first begins with the run.
    pub fn wait_for_round(&mut self) {
        let world = &mut *self.world;
        let length = world.round_length();
        if let Some(next) = world.next_round.get_mut(self.number as usize) {
            let begins = world.now.next_multiple_of(length).max(*next);
            *next = begins + length;
            world.agenda.push(Reverse((begins, Event::Round, self.number)));
        }
    }
}

impl World {
    fn round_length(&self) -> u64 {
        let sending = sending_time(self.spread.payload_bytes, self.spread.bandwidth);
        (2.0 * self.spread.mean_latency()).round() as u64 + sending.as_millis() as u64
    }

    /// Returns whether a node is the origin, and has died by a time.
    fn is_dead(&self, node: u32, at: Duration) -> bool {
        node == self.origin && self.spread.origin_dies.is_some_and(|death| death <= at)
    }

    /// Takes the next event with its time and its node, unless it comes after `end`.
    fn next_until(&mut self, end: u64) -> Option<(u64, Event, u32)> {
        self.agenda.pop().map(|Reverse(next)| next).filter(|(at, ..)| *at <= end)
    }

    /// Notes that a node has the rumor for the first time.
    fn reach(&mut self, node: u32, hops: u32) {
        if let Some(slot) = self.arrivals.get_mut(node as usize) {
            *slot = Some(Arrival { at: self.now, hops });
        }
        self.run.reached += 1;
        self.run.last_hop = self.run.last_hop.max(hops);
        let now = Duration::from_millis(self.now);
        self.run.curve.pop_if(|(at, _)| *at == now);
        self.run.curve.push((now, self.run.reached));
    }
}

impl Spread {
    /// Runs another protocol once, on this thread. Every message but a receipt counts as a request. The run ends when all nodes have the rumor, when
    /// nothing is left to do, or at the time at which a run of chinwag is given up.
    ///
    /// # Errors
    /// A [`SimulationError`] if the settings are invalid, or more than [`MOST_MESSAGES`] are under way.
    pub fn run_protocol<P: Protocol>(&self, protocol: &P, run: u64) -> Result<Run, SimulationError> {
        self.check()?;
        let seed = self.seed.wrapping_add(run);
        let nodes = self.nodes;
        let origin = generator(seed, SCENARIO, 0).random_range(0..nodes) as u32;
        let mut world = World {
            spread: self.clone(),
            neighbours: self.simulation(seed).check()?,
            rng: generator(seed, NETWORK, 0),
            now: 0,
            agenda: [Reverse((0, Event::Rumor { from: origin, hops: 0 }, origin))].into(),
            arrivals: vec![None; nodes],
            tree: OnceLock::new(),
            origin,
            seed,
            next_round: vec![0; nodes],
            lines: vec![Uplink::default(); nodes],
            senders: Senders::new(nodes),
            run: Run::empty(),
        };
        let mut protocols = vec![Some(protocol.clone()); nodes];
        for node in self.draw_silent(seed, origin as usize) {
            protocols[node] = None;
        }
        for (number, protocol) in (0..).zip(&mut protocols) {
            for protocol in protocol.iter_mut() {
                protocol.start(&mut Peer { number, world: &mut world });
            }
        }
        let end = match self.bandwidth {
            Some(_) => self.time_limit().as_millis() as u64,
            None => (TICKS * TICK * self.mean_latency()) as u64,
        };
        while let Some((now, event, number)) = world.next_until(end) {
            let Some(Some(protocol)) = protocols.get_mut(number as usize) else { continue };
            world.now = now;
            let is_dead = world.is_dead(number, Duration::from_millis(now));
            let node = &mut Peer { number, world: &mut world };
            match event {
                // an origin that dies at once has had the rumor
                Event::Rumor { hops: 0, .. } if is_dead => node.world.reach(number, 0),
                _ if is_dead => {}
                Event::Rumor { from, .. } if node.has_rumor() => protocol.heard_again(node, from),
                Event::Rumor { from, hops } => {
                    node.world.reach(number, hops);
                    protocol.heard(node, (hops > 0).then_some(from));
                }
                Event::Question { from } => protocol.asked(node, from),
                Event::Announcement { from } => protocol.announced(node, from),
                Event::Refusal { from } => protocol.declined(node, from),
                Event::Receipt { from } => protocol.acknowledged(node, from),
                Event::Round => protocol.round(node),
            }
            if world.run.reached as usize == self.living() {
                world.run.convergence = Some(Duration::from_millis(now));
                break;
            }
            if world.agenda.len() > MOST_MESSAGES {
                let why =
                    format!("more than {MOST_MESSAGES} messages are under way; use fewer nodes or another overlay");
                return Err(SimulationError::Argument(why));
            }
        }
        Ok(world.run.with_senders(&world.senders, self.payload_bytes))
    }
}
