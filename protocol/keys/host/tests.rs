use rand::{RngExt as _, SeedableRng as _, rngs::ChaCha8Rng, seq::IndexedRandom as _};

use super::*;
use crate::{
    form::sized,
    identity::NodeAddr,
    keys::wire::{MAX_PART_BYTES, MAX_STATE_BYTES, Request},
};

const KEYS: [&str; 3] = ["a", "b", "c"];
const CONFIG: Config = Config { moves_state: true, has_store: false, max_keys: 100 };

fn nid(index: usize) -> Nid {
    NodeAddr::new("127.0.0.1", 8_000 + index as u16).key()
}

/// What the driver of a host has yet to do.
#[derive(Clone, Debug)]
enum PendingStep {
    /// A question is on its way, perhaps as a late copy.
    Arrive {
        from: usize,
        to: usize,
        token: u64,
        request: Request,
    },
    Return {
        to: usize,
        token: u64,
        answer: Answer,
    },
    Repeat {
        node: usize,
        member: Nid,
        token: u64,
    },
    Construct {
        node: usize,
        key: Text,
        origin: Origin,
    },
    Finish {
        node: usize,
        key: Text,
        closing: Closing,
    },
}

struct HostNode {
    /// `None` once it has left.
    standing: Option<Standing>,
    view: View,
    host: Option<Host>,
    /// Its instances, each with the number of its state.
    running: BTreeMap<Text, u32>,
}

/// Nodes that hear of each other late, and whose requests are lost, repeated and passed. The first one never leaves, has room, and can
/// read every state.
struct HostWorld {
    chance: ChaCha8Rng,
    now: Duration,
    nodes: Vec<HostNode>,
    steps: Vec<PendingStep>,
    /// The state of each key that has one.
    states: BTreeMap<Text, u32>,
    births: u32,
    moves: u32,
    has_verdicts: bool,
    /// The hosts that read no state, and those that have room for one key.
    unable: BTreeSet<usize>,
    small: BTreeSet<usize>,
    /// The bytes that each state has beside its number.
    padding: usize,
}

impl HostWorld {
    fn new(seed: u64, has_verdicts: bool) -> HostWorld {
        let view = View([(nid(0), Standing::Member)].into());
        let founder = HostNode { standing: Some(Standing::Member), view, host: None, running: BTreeMap::new() };
        let mut world = HostWorld {
            chance: ChaCha8Rng::seed_from_u64(seed),
            now: Duration::ZERO,
            nodes: vec![founder],
            steps: Vec::new(),
            states: BTreeMap::new(),
            births: 0,
            moves: 0,
            has_verdicts,
            unable: BTreeSet::new(),
            small: BTreeSet::new(),
            padding: 0,
        };
        world.begin_hosting(0);
        world
    }

    fn time(&self) -> Time {
        Time { now: self.now, of_day: self.now }
    }

    fn begin_hosting(&mut self, node: usize) {
        let config = if self.small.contains(&node) { Config { max_keys: 1, ..CONFIG } } else { CONFIG };
        self.nodes[node].host = Some(Host::new(nid(node), config));
        self.set_standing(node, Standing::Host(node as u64));
    }

    fn set_standing(&mut self, node: usize, standing: Standing) {
        self.nodes[node].standing = Some(standing);
        self.tell(node, node);
    }

    /// Tells a node how another one stands now.
    fn tell(&mut self, node: usize, of: usize) {
        self.see(node, of, self.nodes[of].standing);
    }

    fn see(&mut self, node: usize, of: usize, standing: Option<Standing>) {
        match standing {
            Some(standing) => self.nodes[node].view.0.insert(nid(of), standing),
            None => self.nodes[node].view.0.remove(&nid(of)),
        };
        let view = self.nodes[node].view.clone();
        self.drive(node, |host, time| host.follow(time, view));
    }

    fn drive<T>(&mut self, node: usize, input: impl FnOnce(&mut Host, Time) -> T) -> Option<T> {
        let time = self.time();
        let host = self.nodes[node].host.as_mut()?;
        let result = input(host, time);
        while let Some(output) = host.next_output() {
            self.steps.push(match output {
                Output::Ask(member, token) => PendingStep::Repeat { node, member, token },
                Output::Start(key, _, origin) => PendingStep::Construct { node, key, origin },
                Output::Close(key, closing) => PendingStep::Finish { node, key, closing },
                Output::Lost(key, why, _) => {
                    assert!(self.has_verdicts, "{key}: {why}");
                    continue;
                }
                Output::Changed(_) | Output::AllChanged | Output::Unreadable(..) => continue,
            });
        }
        Some(result)
    }

    fn run_step(&mut self, step: PendingStep, is_lossy: bool) {
        match step {
            PendingStep::Repeat { node, member, token } => {
                let Some(question) = self.nodes[node].host.as_ref().and_then(|host| host.question(token)) else {
                    return;
                };
                let to = (0..self.nodes.len()).find(|index| nid(*index) == member).unwrap();
                let request = Request { name: "".into(), hosting: Some(node as u64), question: question.clone() };
                self.steps.push(PendingStep::Arrive { from: node, to, token, request });
                if is_lossy && self.chance.random_ratio(1, 8) {
                    self.steps.push(step);
                }
            }
            PendingStep::Arrive { from, to, token, request } => {
                let of_member = request.answer_of_member(&nid(from), &self.nodes[to].view);
                let answer =
                    self.drive(to, |host, time| host.answer(time, nid(from), request.hosting, &request.question));
                let is_lost = self.nodes[to].standing.is_none() || is_lossy && self.chance.random_ratio(1, 8);
                self.steps.push(if is_lost {
                    PendingStep::Repeat { node: from, member: nid(to), token }
                } else {
                    PendingStep::Return { to: from, token, answer: answer.unwrap_or(of_member) }
                });
            }
            PendingStep::Return { to, token, answer } => {
                if self.drive(to, |host, time| host.note_answer(time, token, answer)) == Some(false) {
                    let member = self.nodes[to].host.as_ref().unwrap().questions[&token].0;
                    self.steps.push(PendingStep::Repeat { node: to, member, token });
                }
            }
            PendingStep::Construct { node, key, origin } => self.construct(node, &key, origin),
            PendingStep::Finish { node, key, closing } => {
                let state = self.nodes[node].running.remove(&key).unwrap();
                let remains = match closing {
                    Closing::Moving => Remains::State(Packed::new(&(state, "x".repeat(self.padding))).unwrap()),
                    Closing::Stopped => Remains::Backlog,
                    _ => Remains::Nothing,
                };
                if closing != Closing::Moving {
                    self.states.remove(&key);
                }
                self.drive(node, |host, time| host.note_end(time, &key, remains));
            }
        }
    }

    fn construct(&mut self, node: usize, key: &Text, origin: Origin) {
        let brought =
            if let Origin::State(state) = origin { Some(state.read::<(u32, String)>().unwrap().0) } else { None };
        if brought.is_some() && self.unable.contains(&node) {
            self.drive(node, |host, time| host.note_failure(time, key, &Failure::Unreadable("it is old".to_owned())));
            return;
        }
        if !self.has_verdicts {
            assert!(self.nodes.iter().all(|node| !node.running.contains_key(key)), "{key} runs twice");
            assert_eq!(brought.as_ref(), self.states.get(key), "the state of {key}");
        }
        self.births += 1;
        self.moves += u32::from(brought.is_some());
        let state = brought.unwrap_or(self.births);
        self.states.insert(key.clone(), state);
        self.nodes[node].running.insert(key.clone(), state);
        self.drive(node, |host, _| host.note_start(key, "@".into()));
    }

    fn locate(&mut self, node: usize, key: &str) -> Option<Answer> {
        let question = Question::Locate { key: key.into(), may_start: true, waited: Duration::ZERO };
        self.drive(node, |host, time| host.answer(time, nid(node), None, &question))
    }

    fn tick(&mut self, node: usize) {
        self.drive(node, |host, time| host.tick(time, |_| false));
        let has_drained = self.nodes[node].host.as_ref().is_some_and(|host| host.is_draining() && host.held() == 0);
        if has_drained {
            self.nodes[node].host = None;
            self.nodes[node].standing = None;
        }
    }

    fn step(&mut self, weights: &[(&'static str, f64)]) {
        let node = self.chance.random_range(0..self.nodes.len());
        let other = self.chance.random_range(0..self.nodes.len());
        let key = *KEYS.choose(&mut self.chance).unwrap();
        let standing = self.nodes[node].standing;
        self.now += Duration::from_millis(1);
        match weights.choose_weighted(&mut self.chance, |(_, weight)| *weight).unwrap().0 {
            "step" if !self.steps.is_empty() => {
                let step = self.steps.swap_remove(self.chance.random_range(0..self.steps.len()));
                self.run_step(step, true);
            }
            "news" => self.tell(node, other),
            "locate" => drop(self.locate(node, key)),
            "tick" => self.tick(node),
            "join" if self.nodes.len() < 6 && standing.is_some() => {
                let view = self.nodes[node].view.clone();
                self.nodes.push(HostNode { standing: None, view, host: None, running: BTreeMap::new() });
                let newcomer = self.nodes.len() - 1;
                self.set_standing(newcomer, Standing::Member);
                self.tell(newcomer, 0);
            }
            "host" if standing == Some(Standing::Member) => {
                // it has joined, and so knows a member that stays
                self.tell(node, 0);
                self.begin_hosting(node);
            }
            "drain" if node > 0 && matches!(standing, Some(Standing::Host(_))) => {
                self.set_standing(node, Standing::Draining(node as u64));
            }
            "idle" => drop(self.drive(node, |host, _| host.close(&key.into(), Closing::Idle))),
            "stop" => drop(self.drive(node, |host, _| host.close(&key.into(), Closing::Stopped))),
            "return" => drop(self.drive(node, |host, _| host.close(&key.into(), Closing::Moving))),
            "verdict" if self.has_verdicts && node != other => self.see(node, other, None),
            _ => {}
        }
    }

    /// Brings all news and all answers.
    fn settle(&mut self) {
        for _ in 0..80 {
            for node in 0..self.nodes.len() {
                for other in 0..self.nodes.len() {
                    self.tell(node, other);
                }
                self.tick(node);
            }
            for step in std::mem::take(&mut self.steps) {
                self.run_step(step, false);
            }
        }
    }

    fn run(&mut self) {
        let usual = [
            ("step", 40.0),
            ("news", 10.0),
            ("locate", 10.0),
            ("tick", 4.0),
            ("join", 0.8),
            ("host", 2.0),
            ("drain", 0.7),
            ("idle", 0.7),
            ("stop", 0.3),
            ("return", 2.0),
            ("verdict", 0.6),
        ];
        // in each stretch, other steps are slow
        for _ in 0..6 {
            let weights =
                usual.map(|(step, weight)| (step, weight * [0.05, 1.0, 1.0, 3.0].choose(&mut self.chance).unwrap()));
            for _ in 0..150 {
                self.step(&weights);
            }
        }
        self.settle();
    }

    /// Follows the answers for a key as a sender does, and returns the node that has it.
    fn find(&mut self, key: &str) -> usize {
        let mut node = 0;
        for _ in 0..10 {
            match self.locate(node, key).unwrap() {
                Answer::Here { .. } => return node,
                Answer::Ask(next) => node = (0..self.nodes.len()).find(|index| nid(*index) == next).unwrap(),
                _ => {
                    self.now += FAILURE_PAUSE;
                    self.settle();
                }
            }
        }
        panic!("{key} is not found: {:?}", self.locate(node, key));
    }
}

fn check_worlds(has_verdicts: bool) {
    let seeds = sized(48, 300);
    let mut moves = 0;
    for seed in 0..seeds {
        let mut world = HostWorld::new(seed, has_verdicts);
        if seed % 2 == 1 {
            world.unable = BTreeSet::from_iter((1..6).filter(|_| world.chance.random()));
            world.small = BTreeSet::from_iter((1..6).filter(|_| world.chance.random_ratio(1, 3)));
        }
        world.padding = if seed % 15 == 0 { MAX_PART_BYTES } else { 0 };
        world.run();
        // a full owner starts no key
        for host in world.nodes.iter_mut().filter_map(|node| node.host.as_mut()) {
            host.config = CONFIG;
        }
        assert!(world.nodes.iter().all(|node| !matches!(node.standing, Some(Standing::Draining(_)))), "seed {seed}");
        for key in KEYS {
            let found = world.find(key);
            let holders =
                Vec::from_iter((0..world.nodes.len()).filter(|node| world.nodes[*node].running.contains_key(key)));
            assert_eq!(holders, [found], "{key} with seed {seed}");
        }
        moves += world.moves;
    }
    assert!(u64::from(moves) > seeds, "{moves}");
}

#[test]
fn a_key_has_one_instance_and_keeps_its_state_through_joins_and_drains() {
    check_worlds(false);
}

#[test]
fn one_instance_of_a_key_remains_after_wrong_verdicts() {
    check_worlds(true);
}

/// Returns a world in which the second of two hosts has joined after the first one has started these keys.
fn joined_after(keys: &[String]) -> HostWorld {
    with_newcomer(HostWorld::new(0, false), keys)
}

fn with_newcomer(mut world: HostWorld, keys: &[String]) -> HostWorld {
    for key in keys {
        world.locate(0, key);
    }
    world.settle();
    world.nodes.push(HostNode {
        standing: None,
        view: world.nodes[0].view.clone(),
        host: None,
        running: BTreeMap::new(),
    });
    world.begin_hosting(1);
    world.settle();
    world
}

#[test]
fn a_new_host_reads_a_list_of_several_pages_and_asks_nobody_for_a_new_key() {
    let keys = Vec::from_iter((0..100).map(|number| format!("{number}{}", "x".repeat(4_000))));
    let mut world = joined_after(&keys);
    assert!(keys.iter().all(|key| world.find(key) == 0));
    let new =
        (0..).map(|number| format!("new {number}")).find(|key| world.nodes[1].view.owner(hash_of(key)) == Some(nid(1)));
    world.locate(1, &new.unwrap());
    assert!(matches!(world.steps[..], [PendingStep::Construct { node: 1, .. }]), "{:?}", world.steps);
}

#[test]
fn keys_return_to_their_owners_at_a_bounded_rate_once_the_hosts_are_calm() {
    let keys = Vec::from_iter((0..100).map(|number| number.to_string()));
    let mut world = joined_after(&keys);
    world.now += Duration::from_secs(29);
    world.settle();
    assert_eq!(world.moves, 0);
    world.now += Duration::from_secs(1);
    world.settle();
    assert_eq!(world.moves, 20);
    for _ in 0..5 {
        world.now += Duration::from_millis(100);
        world.settle();
    }
    assert!(keys.iter().all(|key| Some(nid(world.find(key))) == world.nodes[0].view.owner(hash_of(key))));
}

#[test]
fn few_keys_stop_for_their_return_while_none_arrives() {
    let keys = Vec::from_iter((0..1_000).map(|number| number.to_string()));
    let mut world = HostWorld::new(0, false);
    world.nodes[0].host.as_mut().unwrap().config.max_keys = keys.len();
    let mut world = with_newcomer(world, &keys);
    for _ in 0..600 {
        world.now += Duration::from_millis(100);
        world.tick(0);
    }
    assert_eq!(world.steps.iter().filter(|step| matches!(step, PendingStep::Finish { .. })).count(), 200);
}

#[test]
fn a_state_that_no_host_can_read_stays_until_one_can_or_it_is_dropped() {
    let mut world = joined_after(&["a".to_owned(), "b".to_owned()]);
    world.unable.insert(1);
    world.set_standing(0, Standing::Draining(0));
    world.settle();
    assert!(world.nodes[0].host.is_none());
    for key in ["a", "b"] {
        std::assert_matches!(world.locate(1, key), Some(Answer::Failed(why)) if why.contains("it is old"));
    }

    let time = world.time();
    let host = world.nodes[1].host.as_mut().unwrap();
    assert_eq!(host.answer(time, nid(1), None, &Question::Discard { key: "b".into() }), Answer::Absent);
    std::assert_matches!(host.next_output(), Some(Output::Lost(key, ..)) if key == "b");

    let view = world.nodes[1].view.clone();
    world.nodes.push(HostNode { standing: None, view, host: None, running: BTreeMap::new() });
    world.begin_hosting(2);
    world.settle();
    assert_eq!(world.nodes[2].running, BTreeMap::from([("a".into(), world.states["a"])]));
}

#[test]
fn a_state_that_is_too_large_stays_on_a_return_and_is_reported_in_a_drain() {
    let world = &mut joined_after(&Vec::from_iter((0..10).map(|number| number.to_string())));
    let time = world.time();
    let view = world.nodes[0].view.clone();
    let key = world.nodes[0].running.keys().find(|key| view.owner(hash_of(key)) == Some(nid(1))).unwrap().clone();
    let host = world.nodes[0].host.as_mut().unwrap();
    let large = Packed::new(&"x".repeat(MAX_STATE_BYTES)).unwrap();
    host.close(&key, Closing::Moving);
    host.note_end(time, &key, Remains::State(large.clone()));
    std::assert_matches!(host.outputs.back(), Some(Output::Start(_, _, Origin::State(state))) if *state == large);
    host.note_start(&key, "@".into());
    host.follow(time, View([(nid(0), Standing::Draining(0)), (nid(1), Standing::Host(1))].into()));
    host.note_end(time, &key, Remains::State(large));
    assert!(
        host.outputs
            .iter()
            .any(|output| matches!(output, Output::Lost(lost, why, _) if *lost == key && why.contains("bytes")))
    );
    assert!(!host.holds(&key));
}
