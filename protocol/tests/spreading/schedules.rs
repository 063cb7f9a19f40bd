//! Random schedules of loss, repetition and reordering: each node runs each rumor exactly once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chinwag_protocol::Chance;
use chinwag_protocol::clock::HybridTime;
use chinwag_protocol::rumor::{Answer, Gossip, GossipConfig, Id, Input, Ledger, Request, Rumor, Timer, Urgency};
use proptest::prelude::*;
use rand::RngExt;

use crate::{
    form::sized,
    network::{Event, Network, Schedule, Views},
};

/// Any event under way may be the next one. It may be lost, come twice, or come after its sender has given up. Timers
/// expire at any time, whether or not a node has started them.
struct AnyOrder {
    loss: f64,
    under_way: Vec<Event>,
    /// A tick that follows directly on another timer.
    tick: Option<u32>,
}

impl Schedule for AnyOrder {
    fn send(&mut self, _now: Duration, sent: Event, chance: &mut Chance) {
        let (asker, peer, token) = match sent {
            Event::Request { from, to, token, .. } => (from, to, token),
            Event::Answer { from, to, token, .. } => (to, from, token),
            Event::Failure { .. } | Event::Timer { .. } => return,
        };
        let failure = Event::Failure { node: asker, token, peer };
        if chance.random_bool(self.loss) {
            return self.under_way.push(failure);
        }
        // The sender may give up while the request or its answer is under way.
        if chance.random_ratio(1, 20) {
            self.under_way.push(failure);
        }
        self.under_way.push(sent);
    }

    fn start_timer(&mut self, _now: Duration, _node: u32, _timer: Timer, _after: Duration) {}

    fn next(&mut self, now: Duration, nodes: u32, chance: &mut Chance) -> Option<(Duration, Event)> {
        let now = now + Duration::from_micros(200);
        if let Some(node) = self.tick.take() {
            return Some((now, Event::Timer { node, timer: Timer::Tick }));
        }
        if self.under_way.is_empty() || chance.random_ratio(1, 50) {
            let node = chance.random_range(0..nodes);
            self.tick = Some(node);
            // a look at the receipts, if any are awaited
            return Some((now, Event::Timer { node, timer: Timer::Calm }));
        }
        let at = chance.random_range(0..self.under_way.len() as u64) as usize;
        let event = self.under_way.swap_remove(at);
        // Anything may arrive twice.
        if chance.random_ratio(1, 20) {
            self.under_way.push(event.clone());
        }
        Some((now, event))
    }
}

impl Network<AnyOrder> {
    fn in_any_order(count: u32, fanout: usize, loss: f64, config: &GossipConfig, seed: u64) -> Self {
        let order = AnyOrder { loss, under_way: Vec::new(), tick: None };
        let mut network = Network::new(count, fanout, Arc::new(config.clone()), order, seed);
        network.has_arcs = !seed.is_multiple_of(3);
        network
    }

    /// Sends a rumor of a node that does not number its rumors or state its address.
    fn push_opaque(&mut self, node: u32, bytes: usize) {
        let message = self.started.len() as u32;
        let id = Id::Opaque(format!("mid {message}").into());
        let rumor = Rumor {
            id: id.clone(),
            hop: 1,
            age: Duration::ZERO,
            urgency: Urgency::Normal,
            replay: false,
            stamp: HybridTime::ZERO,
            previous: None,
            size: bytes.into(),
            message,
        };
        if self.respond(node, None, Request::Push(rumor)) == Answer::Fresh {
            self.started.push((id, self.now));
        }
    }

    /// Lets this many events happen.
    fn run(&mut self, events: usize) {
        for _ in 0..events {
            self.step();
        }
    }

    /// Lets events happen until a condition holds, which must be the case after `most` of them.
    fn run_until(&mut self, most: usize, holds: impl Fn(&Self) -> bool) {
        let mut events = 0;
        while !holds(self) {
            assert!(events < most, "{:?} of {:?}", self.performed, self.started);
            self.step();
            events += 1;
        }
    }

    fn is_complete(&self) -> bool {
        self.performed.iter().all(|performed| performed.len() == self.started.len())
    }

    /// Lets all nodes run all rumors. What is still under way then must not be run again.
    fn complete(&mut self, most: usize) {
        self.run_until(most, Self::is_complete);
        self.run(1_000);
        assert_eq!(self.repeated, 0, "{:?}", self.performed);
    }
}

/// Nodes that have long been in a group, and others that join while rumors spread. A node runs once what is started
/// after it entered, and nothing from before.
fn newcomers(
    (old, new, fanout, loss): (u32, u32, usize, f64),
    config: &GossipConfig,
    rumors: &[(u32, usize, usize)],
    seed: u64,
) {
    let mut network = Network::in_any_order(old, fanout, loss, config, seed);
    for _ in 0..5 {
        let first = network.chance.random_range(0..old);
        network.broadcast(first, 300);
        network.push_opaque(0, 300);
    }
    network.run(20);
    let before = network.started.clone();
    // they come together while rumors are under way, and every node knows all of them
    let stay = HybridTime::new(network.now.as_micros() as u64);
    for me in old..old + new {
        network.add(Gossip::resume(me, Arc::new(config.clone()), Ledger::default(), Some(stay)));
    }
    for me in old..old + new {
        network.handle(me, Input::Enter { through: Some(me % old) });
    }
    for (node, bytes, pause) in rumors {
        network.broadcast(node % (old + new), *bytes);
        network.run(*pause);
    }
    network.run_until(300_000, |network| {
        let later = &network.started[before.len()..];
        network.performed.iter().all(|performed| later.iter().all(|(id, _)| performed.contains_key(id)))
    });
    network.run(1_000);
    assert_eq!(network.repeated, 0, "{:?}", network.performed);
    for performed in &network.performed[old as usize..] {
        assert!(!before.iter().any(|(id, _)| performed.contains_key(id)), "{performed:?}");
    }
}

fn configs() -> impl Strategy<Value = GossipConfig> {
    let bounds = (1usize..6, 1usize..4, 0usize..300, 1usize..5, 1usize..4, 1usize..6);
    (bounds, 0usize..4, 0usize..4, 0usize..200).prop_map(|(bounds, offers, pushes, eager_bytes)| {
        let (batch, page, transfer_bytes, requests, pulls, queue_count) = bounds;
        let mut config = GossipConfig::default();
        (config.batch, config.page, config.transfer_bytes) = (batch, page, transfer_bytes);
        (config.requests, config.pulls, config.queue_count) = (requests, pulls, queue_count);
        (config.offers, config.pushes, config.eager_bytes) = (offers, pushes, eager_bytes);
        config
    })
}

/// Returns what each node ran, and when.
fn play(
    (count, fanout, loss): (u32, usize, f64),
    config: &GossipConfig,
    rumors: &[(u32, usize, bool)],
    seed: u64,
) -> Vec<BTreeMap<Id<u32>, Duration>> {
    let mut network = Network::in_any_order(count, fanout, loss, config, seed);
    for (node, bytes, opaque) in rumors {
        if *opaque {
            network.push_opaque(node % count, *bytes);
        } else {
            network.broadcast(node % count, *bytes);
        }
        network.run(3);
    }
    network.complete(300_000);
    network.performed
}

proptest! {
    #![proptest_config(crate::properties::seeded(sized(24, 96)))]

    #[test]
    fn newcomers_perform_what_is_started_after_they_entered(
        old in 1u32..6, new in 1u32..4, fanout in 1usize..5, loss in 0.0f64..0.6,
        config in configs(),
        rumors in proptest::collection::vec((0u32..9, 0usize..400, 0usize..60), 1..12),
        seed: u64,
    ) {
        newcomers((old, new, fanout, loss), &config, &rumors, seed);
    }

    #[test]
    fn each_once_and_all(
        world in (2u32..9, 1usize..5, 0.0f64..0.6),
        config in configs(),
        rumors in proptest::collection::vec((0u32..9, 0usize..400, any::<bool>()), 1..12),
        seed: u64,
    ) {
        play(world, &config, &rumors, seed);
    }
}

#[test]
fn rumors_spread_along_a_ring_and_across_it() {
    for (count, loss) in [(60, 0.0), (20, 0.4)] {
        let mut network = Network::in_any_order(count, 1, loss, &GossipConfig::default(), 9);
        let neighbours = |node| vec![(node + count - 1) % count, node, (node + 1) % count];
        network.views = Views::Each((0..count).map(neighbours).collect());
        network.broadcast(0, 4096);
        network.push_opaque(count / 3, 10);
        network.complete(200_000);
    }
}

#[test]
fn rumors_cross_a_healed_partition() {
    let mut network = Network::in_any_order(8, 3, 0.1, &GossipConfig::default(), 4);
    let side = |node: u32| (0..8).filter(|peer| peer / 4 == node / 4).collect();
    network.views = Views::Each((0..8).map(side).collect());
    for node in 0..8 {
        network.broadcast(node, 4096);
        network.push_opaque(node, 4096);
    }
    network.run(20_000);
    assert!(network.performed.iter().all(|performed| performed.len() == 8), "each side has its own");
    network.now += Duration::from_mins(5);
    network.views = Views::All;
    network.complete(50_000);
}

#[test]
fn the_same_seed_is_the_same_trace() {
    let rumors = [(0, 300, false), (1, 10, true), (2, 4096, false)];
    let traces = [7, 7, 8].map(|seed| play((8, 2, 0.3), &GossipConfig::default(), &rumors, seed));
    assert_eq!(traces[0], traces[1]);
    assert_ne!(traces[0], traces[2]);
}

#[test]
fn bursts_of_one_and_of_many_origins_reach_all() {
    let mut network = Network::in_any_order(6, 2, 0.1, &GossipConfig::default(), 5);
    for _ in 0..1_000 {
        network.broadcast(0, 100);
    }
    for node in 0..6 {
        network.broadcast(node, 2_000_000);
    }
    assert!(network.started.len() >= 1_000);
    network.run_until(1_000_000, |network| {
        let load = network.nodes[0].load();
        // timers fire in any order here, so all peers become late, and those have twice the limit beside it
        assert!(load.requests <= 300 + 2 * GossipConfig::default().requests && load.queued <= 4096, "{load:?}");
        network.is_complete()
    });
    assert_eq!(network.repeated, 0);
}
