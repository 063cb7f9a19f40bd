//! The model network for rumors: many nodes, and what is under way between them, in virtual time.
//!
//! The network hands requests and answers from node to node and records what the nodes run. A [`Schedule`] decides
//! what happens next, and what is lost. There are two: constant latency for `figures`, and arbitrary orders for
//! `schedules`.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use chinwag_protocol::Chance;
use chinwag_protocol::rumor::{
    Answer, Context, Gossip, GossipConfig, Handover, Id, Input, Output, Request, Ring, RingView, Timer, Token, View,
};

/// What can happen in the network. Nodes and messages are numbered.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// A request arrives.
    Request { from: u32, to: u32, token: Token, request: Request<u32, u32>, arc: Option<Handover> },
    /// An answer arrives, or `None` for a receipt.
    Answer { from: u32, to: u32, token: Token, answer: Option<Answer<u32, u32>> },
    /// A node learns that its request has failed.
    Failure { node: u32, token: Token, peer: u32 },
    /// A timer of a node expires.
    Timer { node: u32, timer: Timer },
}

/// Decides when events happen, and which requests and answers are lost.
pub(crate) trait Schedule {
    /// Takes a request or an answer that is sent at `now`.
    fn send(&mut self, now: Duration, sent: Event, chance: &mut Chance);

    /// Takes a request that has arrived at a dead node.
    fn lose(&mut self, _now: Duration, _request: Event) {}

    /// Takes a timer that a node starts at `now`.
    fn start_timer(&mut self, now: Duration, node: u32, timer: Timer, after: Duration);

    /// Returns the next event among this number of nodes and its time, or `None` if there is none.
    fn next(&mut self, now: Duration, nodes: u32, chance: &mut Chance) -> Option<(Duration, Event)>;
}

/// Which members each node knows.
#[derive(Clone, Debug)]
pub(crate) enum Views {
    /// Every node knows all members.
    All,
    /// The members that each node knows.
    Each(Vec<Vec<u32>>),
}

/// The members that one node knows, and those of them that have not answered.
struct Members<'a> {
    /// `None` for the members from 0 to `count - 1`.
    listed: Option<&'a [u32]>,
    count: u32,
    ring: Option<&'a Ring<u32>>,
    silent: &'a BTreeSet<u32>,
}

impl View<u32> for Members<'_> {
    fn len(&self) -> usize {
        self.listed.map_or(self.count as usize, <[u32]>::len)
    }
    fn peer(&self, place: usize) -> u32 {
        self.listed.map_or(place as u32, |peers| peers[place])
    }
    fn around(&self, peer: u32) -> Option<[u32; 2]> {
        let count = self.count;
        match self.listed {
            None => (count > 1).then(|| [(peer + count - 1) % count, (peer + 1) % count]),
            Some(peers) => peers.around(peer),
        }
    }
    fn ring(&self) -> Option<RingView<'_, u32>> {
        self.ring.map(|members| RingView { members, linked: None, silent: self.silent })
    }
    fn is_silent(&self, peer: u32) -> bool {
        self.silent.contains(&peer)
    }
}

/// What was sent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    /// The number of payloads, whether or not they arrived.
    pub payloads: u64,
    /// The number of requests, without comparisons that find no difference.
    pub requests: u64,
    /// The highest hop of a payload that arrived (LDH).
    pub last_hop: u32,
}

/// Nodes that spread rumors.
pub(crate) struct Network<S> {
    pub nodes: Vec<Gossip<u32, u32>>,
    pub views: Views,
    /// Whether rumors spread by arcs.
    pub has_arcs: bool,
    /// The nodes that hear nothing and do nothing.
    pub dead: BTreeSet<u32>,
    all: Ring<u32>,
    /// The peers whose last request from each node has failed.
    silent: Vec<BTreeSet<u32>>,
    pub schedule: S,
    pub now: Duration,
    pub chance: Chance,
    fanout: usize,
    /// The rumors that were started, and when.
    pub started: Vec<(Id<u32>, Duration)>,
    /// What each node ran, and when. An origin counts as having run its own rumors.
    pub performed: Vec<BTreeMap<Id<u32>, Duration>>,
    /// How many pairs of a node and a rumor that it ran there are.
    pub reached: u64,
    /// How often a node ran a rumor again, which must be never.
    pub repeated: u64,
    pub traffic: Traffic,
    out: Vec<Output<u32, u32>>,
}

impl<S: Schedule> Network<S> {
    /// Creates a network of nodes that are in the group from its beginning and know each other.
    pub(crate) fn new(count: u32, fanout: usize, config: Arc<GossipConfig>, schedule: S, seed: u64) -> Self {
        let mut network = Network {
            nodes: Vec::new(),
            views: Views::All,
            has_arcs: true,
            dead: BTreeSet::new(),
            all: Ring::from_iter(0..count),
            silent: Vec::new(),
            schedule,
            now: Duration::ZERO,
            chance: Chance::new(seed),
            fanout,
            started: Vec::new(),
            performed: Vec::new(),
            reached: 0,
            repeated: 0,
            traffic: Traffic::default(),
            out: Vec::new(),
        };
        for me in 0..count {
            network.add(Gossip::new(me, config.clone()));
        }
        network
    }

    /// Adds a node.
    pub(crate) fn add(&mut self, node: Gossip<u32, u32>) {
        self.all.insert(self.nodes.len() as u32);
        self.silent.push(BTreeSet::new());
        self.nodes.push(node);
        self.performed.push(BTreeMap::new());
    }

    /// Starts a rumor at a node, unless the node has too many under way. Returns whether it has started.
    pub(crate) fn broadcast(&mut self, node: u32, bytes: usize) -> bool {
        let message = self.started.len() as u32;
        let started = self.at(node, |node, context, out| node.broadcast(context, message, bytes, out));
        if let Ok(id) = &started {
            self.record(node, id.clone());
            self.started.push((id.clone(), self.now));
        }
        started.is_ok()
    }

    /// Hands a request to a node, from a node outside of the network if `from` is `None`.
    pub(crate) fn respond(&mut self, node: u32, from: Option<u32>, request: Request<u32, u32>) -> Answer<u32, u32> {
        self.at(node, |node, context, out| node.respond(context, from, request, out))
    }

    /// Hands an input to a node.
    pub(crate) fn handle(&mut self, node: u32, input: Input<u32, u32>) {
        self.at(node, |node, context, out| node.handle(context, input, out));
    }

    /// Makes the next event happen. Returns whether there was one.
    pub(crate) fn step(&mut self) -> bool {
        let Some((now, event)) = self.schedule.next(self.now, self.nodes.len() as u32, &mut self.chance) else {
            return false;
        };
        self.now = now;
        match event {
            Event::Timer { node, .. } | Event::Failure { node, .. } | Event::Answer { to: node, .. }
                if self.dead.contains(&node) => {}
            Event::Request { to, .. } if self.dead.contains(&to) => self.schedule.lose(now, event),
            Event::Timer { node, timer } => self.handle(node, Input::Timer(timer)),
            Event::Failure { node, token, peer } => {
                self.silent[node as usize].insert(peer);
                self.handle(node, Input::Failure { token });
            }
            Event::Answer { from, to, token, answer } => {
                self.silent[to as usize].remove(&from);
                match answer {
                    Some(answer) => self.handle(to, Input::Answer { token, from, answer }),
                    None => self.at(to, |node, context, out| node.receipt(context, token, out)),
                }
            }
            Event::Request { from, to, token, request, arc } => {
                let comparison = matches!(request, Request::Compare { .. });
                if let Request::Push(rumor) = &request {
                    self.traffic.last_hop = self.traffic.last_hop.max(rumor.hop);
                }
                let wants_receipt = self.nodes[from as usize].awaits_receipt(token);
                let (answer, has_taken) = match arc {
                    Some(arc) => {
                        self.at(to, |node, context, out| node.take_over(context, Some(from), (request, arc), out))
                    }
                    None => (self.respond(to, Some(from), request), false),
                };
                if let Answer::Rumors { rumors, .. } = &answer {
                    self.traffic.payloads += rumors.len() as u64;
                    self.traffic.last_hop = rumors.iter().map(|rumor| rumor.hop).fold(self.traffic.last_hop, u32::max);
                }
                self.traffic.requests += u64::from(comparison && answer != Answer::Same);
                let sent = Event::Answer {
                    from: to,
                    to: from,
                    token,
                    answer: (!has_taken || !wants_receipt).then_some(answer),
                };
                self.schedule.send(self.now, sent, &mut self.chance);
            }
        }
        true
    }

    fn at<T>(
        &mut self,
        node: u32,
        call: impl FnOnce(&mut Gossip<u32, u32>, &mut Context<'_, Members>, &mut Vec<Output<u32, u32>>) -> T,
    ) -> T {
        let listed = if let Views::Each(views) = &self.views { Some(&*views[node as usize]) } else { None };
        let own = listed.map(|peers| Ring::from_iter(peers.iter().copied()));
        let ring = self.has_arcs.then(|| own.as_ref().unwrap_or(&self.all));
        let members = Members { listed, count: self.nodes.len() as u32, ring, silent: &self.silent[node as usize] };
        let mut context = Context { now: self.now, view: &members, fanout: self.fanout, chance: &mut self.chance };
        let result = call(&mut self.nodes[node as usize], &mut context, &mut self.out);
        while self.nodes[node as usize].deliver(&mut context, &mut self.out) {}
        self.carry_out(node);
        result
    }

    fn carry_out(&mut self, node: u32) {
        let mut out = std::mem::take(&mut self.out);
        for output in out.drain(..) {
            match output {
                Output::Perform { id, .. } => self.record(node, id),
                Output::Send { token, to, request } => {
                    self.traffic.payloads += u64::from(matches!(request, Request::Push(_)));
                    self.traffic.requests += u64::from(!matches!(request, Request::Compare { .. }));
                    let arc = self.nodes[node as usize].handover(token).cloned();
                    let sent = Event::Request { from: node, to, token, request, arc };
                    self.schedule.send(self.now, sent, &mut self.chance);
                }
                Output::Timer { after, timer } => self.schedule.start_timer(self.now, node, timer, after),
                Output::Gap(gap) => unreachable!("no flow gives up a rumor here: {gap:?}"),
                Output::Cancel { .. } | Output::Settled { .. } => {}
            }
        }
        self.out = out;
    }

    fn record(&mut self, node: u32, id: Id<u32>) {
        match self.performed[node as usize].entry(id) {
            Entry::Vacant(first) => {
                first.insert(self.now);
                self.reached += 1;
            }
            Entry::Occupied(_) => self.repeated += 1,
        }
    }
}
