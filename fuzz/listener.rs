//! A node that takes messages one after another. It passes them to the protocols as the actors of a node do, and its own requests
//! get the answers that arrive, or none.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use chinwag_protocol::Chance;
use chinwag_protocol::facts::{self, FactStore};
use chinwag_protocol::identity::{Nid, NodeAddr};
use chinwag_protocol::peer::{Answer, Body, Entry, Request, Shared, Stated};
use chinwag_protocol::rumor::{self, GossipConfig};
use chinwag_protocol::swim::{self, Incarnation, Input, Outcome, Page, Relation, Statement, Swim, SwimConfig, Update};

/// The life of all nodes, in milliseconds since 1970.
const LIFE: u64 = 1_763_841_270_000;

/// The time between two messages. The node gives up requests and reaches verdicts within a few of them.
const PAUSE: Duration = Duration::from_millis(700);

/// How many due timers the node handles between two messages.
const TIMERS: usize = 8;

pub struct Listener {
    now: Duration,
    chance: Chance,
    /// The other members.
    peers: [Nid; 2],
    swim: Swim<Nid>,
    timers: Vec<(Duration, swim::Timer<Nid>)>,
    probes: VecDeque<swim::Token>,
    comparison: Option<(Nid, swim::Sync<Nid>)>,
    gossip: rumor::Gossip<Nid, Shared>,
    gossip_timers: Vec<(Duration, rumor::Timer)>,
    requests: VecDeque<(rumor::Token, Nid)>,
    facts: FactStore,
}

impl Listener {
    pub fn new() -> Listener {
        let me = NodeAddr::new("127.0.0.1", 1);
        let peers = [NodeAddr::new("127.0.0.1", 2).key(), NodeAddr::new("10.0.0.3", 3).key()];
        let mut facts = FactStore::new(&me, LIFE);
        facts.set("tag/zone", Some("b".into())).expect("a small fact");
        let mut node = Listener {
            now: Duration::ZERO,
            chance: Chance::new(1),
            peers,
            swim: Swim::new(me.key(), LIFE, SwimConfig::default()).expect("the default settings are valid"),
            timers: Vec::new(),
            probes: VecDeque::new(),
            comparison: None,
            gossip: rumor::Gossip::new(me.key(), Arc::new(GossipConfig::default())),
            gossip_timers: Vec::new(),
            requests: VecDeque::new(),
            facts,
        };
        node.tell(Input::Start);
        for peer in peers {
            node.tell(Input::Know(peer, Incarnation::of_life(LIFE)));
        }
        node.tell_gossip(rumor::Input::Start);
        node
    }

    /// Gives an input to the failure detector.
    fn tell(&mut self, input: Input<Nid>) {
        let outputs = self.swim.handle(self.now, input, &mut self.chance);
        self.perform(outputs);
    }

    fn perform(&mut self, outputs: Vec<swim::Output<Nid>>) {
        for output in outputs {
            match output {
                swim::Output::Timer { at, timer } => self.timers.push((at, timer)),
                swim::Output::Cancel { at, timer } => self.timers.retain(|waiting| *waiting != (at, timer)),
                swim::Output::Probe { token, .. } | swim::Output::Relay { token, .. } => self.probes.push_back(token),
                swim::Output::Sync { peer, sync, .. } => self.comparison = Some((peer, sync)),
                _ => {}
            }
        }
    }

    fn tell_gossip(&mut self, input: rumor::Input<Nid, Shared>) {
        let mut outputs = Vec::new();
        let Listener { now, peers, gossip, chance, .. } = self;
        let mut context = rumor::Context { now: *now, view: &peers[..], fanout: 2, chance };
        gossip.handle(&mut context, input, &mut outputs);
        while gossip.deliver(&mut context, &mut outputs) {}
        self.perform_gossip(outputs);
    }

    fn perform_gossip(&mut self, outputs: Vec<rumor::Output<Nid, Shared>>) {
        for output in outputs {
            match output {
                rumor::Output::Send { token, to, .. } => self.requests.push_back((token, to)),
                rumor::Output::Cancel { token } => self.requests.retain(|(sent, _)| *sent != token),
                rumor::Output::Timer { after, timer } => {
                    self.gossip_timers.retain(|(_, waiting)| *waiting != timer);
                    self.gossip_timers.push((self.now + after, timer));
                }
                _ => {}
            }
        }
    }

    /// Lets time pass. What no message has answered by then has failed.
    fn wait(&mut self) {
        self.now += PAUSE;
        for token in std::mem::take(&mut self.probes) {
            self.tell(Input::Outcome { token, outcome: Outcome::Lost });
        }
        for (token, _) in std::mem::take(&mut self.requests) {
            self.tell_gossip(rumor::Input::Failure { token });
        }
        if let Some((peer, _)) = self.comparison.take() {
            self.swim.end_sync(&peer);
        }
        for _ in 0..TIMERS {
            self.timers.sort_unstable();
            if self.timers.first().is_some_and(|(at, _)| *at <= self.now) {
                let (_, timer) = self.timers.remove(0);
                self.tell(Input::Timer(timer));
            }
            if let Some(due) = self.gossip_timers.iter().position(|(at, _)| *at <= self.now) {
                let (_, timer) = self.gossip_timers.remove(due);
                self.tell_gossip(rumor::Input::Timer(timer));
            }
        }
    }

    /// Handles a request, and then lets time pass.
    pub fn request(&mut self, request: Request) {
        let before = self.swim.incarnation();
        self.handle_request(request);
        self.wait();
        assert!(self.swim.incarnation() >= before, "{:?} after {before:?}", self.swim.incarnation());
    }

    fn handle_request(&mut self, Request { from, stated, body }: Request) {
        let from = from.map(|from| from.nid);
        let merge = match &body {
            Body::Ping(ping) => ping.merge,
            Body::Sync(sync) => sync.merge,
            _ => None,
        };
        if self.swim.relate(&stated.statement, merge.is_some()) == Relation::Stranger {
            return;
        }
        if let Some(peer) = from {
            self.heard(peer, stated.statement);
        }
        match (body, from) {
            (Body::Gossip(gossip), from) => {
                let mut outputs = Vec::new();
                let Listener { now, peers, chance, .. } = self;
                let mut context = rumor::Context { now: *now, view: &peers[..], fanout: 2, chance };
                self.gossip.respond(&mut context, from, gossip.request, &mut outputs);
                while self.gossip.deliver(&mut context, &mut outputs) {}
                self.perform_gossip(outputs);
            }
            (Body::Ping(ping), _) => self.told(ping.about),
            (Body::Sync(sync), Some(peer)) => {
                let sync = swim::Sync { parts: sync.parts, first: sync.first, news: updates(&sync.news) };
                if let Ok((_, outputs)) = self.swim.answer_sync(self.now, peer, &sync, &mut self.chance) {
                    self.perform(outputs);
                }
            }
            (Body::Facts(compare), Some(_)) => {
                self.with_facts(|facts, now, view| drop(facts.answer(now, compare, view)));
            }
            _ => {}
        }
    }

    fn heard(&mut self, peer: Nid, stated: Statement) {
        if !stated.is_passive() {
            self.tell(Input::Heard { peer, stated });
        }
    }

    fn told(&mut self, about: Option<Box<Entry>>) {
        if let Some(about) = about {
            self.tell(Input::Told(about.update));
        }
    }

    fn with_facts<T>(&mut self, run: impl FnOnce(&mut FactStore, Duration, facts::View<'_>) -> T) -> T {
        let Listener { swim, facts, now, .. } = self;
        let latest_life = swim.life_limits(*now).claimed;
        let life_of = |nid: &Nid| swim.incarnation_of(nid).map(|incarnation| incarnation.life);
        let view = facts::View { life_of: &life_of, members: swim.size(), hash: swim.view_hash(), latest_life };
        run(facts, *now, view)
    }

    /// Handles the answer of a peer to a request of this kind, whether or not the node has made one.
    pub fn answer(&mut self, answer: Answer) {
        match answer {
            Answer::Gossip(answer) => {
                if let Some((token, from)) = self.requests.pop_front() {
                    self.tell_gossip(rumor::Input::Answer { token, from, answer });
                }
            }
            Answer::Pong(pong) => {
                self.probed(&pong.stated);
                self.told(pong.about);
            }
            Answer::Relayed(relayed) => self.probed(&relayed.stated),
            Answer::Compared(compared) => {
                let joins = || (self.peers[0], self.swim.begin_joining(&self.peers[0]));
                let (peer, sent) = self.comparison.take().unwrap_or_else(joins);
                let (differing, next, parts) = (compared.differing, compared.next, compared.parts);
                let page = Page { differing, entries: updates(&compared.entries), next, parts };
                let (next, outputs) = self.swim.take_page(self.now, peer, (&sent, &page), &mut self.chance);
                self.perform(outputs);
                self.comparison = next.map(|next| (peer, next));
            }
            Answer::Facts(_, compared) => self.with_facts(|facts, now, view| {
                let (mut comparison, sent) = facts.begin(now, view);
                facts.take_answer(now, &mut comparison, (&sent, compared), view);
                facts.end(view, None);
            }),
            Answer::Performed(_) => {}
        }
        self.wait();
    }

    fn probed(&mut self, stated: &Stated) {
        if let Some(token) = self.probes.pop_front() {
            self.tell(Input::Outcome { token, outcome: Outcome::Answered(stated.statement) });
        }
    }

    /// Handles news that gossip has brought.
    pub fn news(&mut self, news: &[Entry]) {
        for update in updates(news) {
            self.tell(Input::Update(update));
        }
        self.wait();
    }

    /// Handles changes of facts that gossip has brought.
    pub fn changes(&mut self, changes: facts::Changes) {
        self.with_facts(|facts, now, view| facts.learn(now, changes, view));
        self.wait();
    }
}

fn updates(entries: &[Entry]) -> Vec<Update<Nid>> {
    entries.iter().map(|entry| entry.update).collect()
}
