//! Random schedules of changes, restarts, losses and comparisons, after which all nodes must agree and then be silent.

use std::{collections::BTreeMap, time::Duration};

use proptest::prelude::*;

use super::*;
use crate::{
    form::sized,
    identity::{Nid, NodeAddr},
    peer_id::{PeerId as _, mix},
    value::{Array, Value},
};

const NODES: usize = 4;

/// A life that no node reaches.
const LATEST: u64 = 1 << 40;

fn at(node: usize) -> NodeAddr {
    NodeAddr::new("10.0.0.1", 1 + node as u16)
}

fn milliseconds(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// A node, and whom it considers a member in which life.
struct FactsNode {
    store: FactStore,
    life: u64,
    members: BTreeMap<Nid, u64>,
}

impl FactsNode {
    fn new(node: usize, life: u64) -> FactsNode {
        FactsNode { store: FactStore::new(&at(node), life), life, members: BTreeMap::new() }
    }

    fn with<T>(&mut self, act: impl FnOnce(&mut FactStore, View<'_>) -> T) -> T {
        let FactsNode { store, members, life } = self;
        let hash = members.iter().fold(*life, |hash, (nid, life)| hash ^ mix(nid.bits() ^ life));
        let life_of = |nid: &Nid| members.get(nid).copied();
        act(store, View { life_of: &life_of, members: members.len(), hash, latest_life: LATEST })
    }

    fn learned(&mut self, learned: impl IntoIterator<Item = Learned>) {
        for learned in learned {
            if let Learned::OwnLater(life) = learned {
                self.life = self.life.max(life + 1);
                self.store.live(self.life, LATEST);
            }
        }
    }

    fn shown(&self, nid: &Nid) -> BTreeMap<String, Value> {
        let entries = self.store.facts_of(nid).map(|facts| facts.entries.clone()).unwrap_or_default();
        entries.into_iter().map(|(key, value)| (key.into(), value)).collect()
    }
}

struct FactsWorld {
    now: Duration,
    /// The latest life that any process had, and the number of restarts. No two processes have the same life.
    latest: u64,
    restarts: u64,
    nodes: Vec<FactsNode>,
    /// Messages of gossip under way, each to one node.
    messages: Vec<(usize, Changes)>,
}

#[derive(Clone, Debug)]
enum FactsStep {
    Set {
        node: usize,
        key: u8,
        value: Option<u8>,
    },
    /// The process ends, and another one starts at the address, with a clock that may have been set back.
    Restart {
        node: usize,
        back: bool,
    },
    Meet {
        node: usize,
        other: usize,
    },
    Dismiss {
        node: usize,
        other: usize,
    },
    Announce {
        node: usize,
    },
    Deliver {
        message: usize,
    },
    Lose {
        message: usize,
    },
    /// Some requests of a comparison, of which the last can be lost.
    Compare {
        node: usize,
        other: usize,
        requests: usize,
    },
    Wait {
        time: u64,
    },
}

fn steps() -> impl Strategy<Value = Vec<FactsStep>> {
    let node = || 0..NODES;
    let step = prop_oneof![
        6 => (node(), 0..4_u8, prop::option::weighted(0.6, 0..3_u8))
            .prop_map(|(node, key, value)| FactsStep::Set { node, key, value }),
        1 => (node(), any::<bool>()).prop_map(|(node, back)| FactsStep::Restart { node, back }),
        3 => (node(), node()).prop_map(|(node, other)| FactsStep::Meet { node, other }),
        1 => (node(), node()).prop_map(|(node, other)| FactsStep::Dismiss { node, other }),
        1 => node().prop_map(|node| FactsStep::Announce { node }),
        8 => (0..64_usize).prop_map(|message| FactsStep::Deliver { message }),
        4 => (0..64_usize).prop_map(|message| FactsStep::Lose { message }),
        3 => (node(), node(), 1..9_usize).prop_map(|(node, other, requests)| FactsStep::Compare { node, other, requests }),
        5 => prop_oneof![1..300_u64, 300..40_000_u64].prop_map(|time| FactsStep::Wait { time }),
    ];
    prop::collection::vec(step, 0..80)
}

impl FactsWorld {
    fn new() -> FactsWorld {
        let nodes = (0..NODES).map(|node| FactsNode::new(node, 100_000)).collect();
        FactsWorld { now: Duration::ZERO, latest: 100_000, restarts: 0, nodes, messages: Vec::new() }
    }

    fn review(&mut self, node: usize) {
        let now = self.now;
        self.nodes[node].with(|store, view| store.review(now, view));
    }

    fn meet(&mut self, node: usize, other: usize) {
        if node != other {
            let life = self.nodes[other].life;
            self.nodes[node].members.insert(at(other).key(), life);
            self.review(node);
        }
    }

    fn publish(&mut self) {
        for node in 0..NODES {
            let alone = self.nodes[node].members.is_empty();
            if let Some(changes) = self.nodes[node].store.take_changes(self.now, alone) {
                let others = (0..NODES).filter(|other| *other != node);
                self.messages.extend(others.map(|other| (other, changes.clone())));
            }
            assert!(self.nodes[node].store.due(self.now).is_none_or(|due| due > self.now));
        }
    }

    /// Carries out at most `most` requests of a comparison. Returns how many there were.
    fn compare(&mut self, node: usize, other: usize, most: usize) -> usize {
        let now = self.now;
        let (mut comparison, mut request) = self.nodes[node].with(|store, view| store.begin(now, view));
        for count in 1..=most {
            let (answer, learned) = self.nodes[other].with(|store, view| store.answer(now, request.clone(), view));
            self.nodes[other].learned(learned);
            let theirs = self.nodes[other].with(|store, view| (store.hash(), view.hash));
            if count == most {
                break;
            }
            let (next, learned) =
                self.nodes[node].with(|store, view| store.take_answer(now, &mut comparison, (&request, answer), view));
            self.nodes[node].learned(learned);
            match next {
                Some(next) => request = next,
                None => {
                    self.nodes[node].with(|store, view| store.end(view, Some(theirs)));
                    return count;
                }
            }
        }
        self.nodes[node].with(|store, view| store.end(view, None));
        most
    }

    fn step(&mut self, step: &FactsStep) {
        match *step {
            FactsStep::Set { node, key, value } => {
                let value = value.map(|value| Value::from(u32::from(value)));
                self.nodes[node].store.set(format!("key{key}"), value).unwrap();
            }
            FactsStep::Restart { node, back } => {
                self.restarts += 1;
                self.latest += 1_000;
                self.nodes[node] = FactsNode::new(node, if back { 1_000 - self.restarts } else { self.latest });
            }
            FactsStep::Meet { node, other } => {
                self.meet(node, other);
                self.meet(other, node);
            }
            FactsStep::Dismiss { node, other } => {
                self.nodes[node].members.remove(&at(other).key());
                self.review(node);
            }
            FactsStep::Announce { node } => self.nodes[node].store.announce(),
            FactsStep::Deliver { message } if !self.messages.is_empty() => {
                let (to, changes) = self.messages.swap_remove(message % self.messages.len());
                let now = self.now;
                let learned = self.nodes[to].with(|store, view| store.learn(now, changes, view));
                self.nodes[to].learned([learned]);
            }
            FactsStep::Lose { message } if !self.messages.is_empty() => {
                self.messages.swap_remove(message % self.messages.len());
            }
            FactsStep::Compare { node, other, requests } if node != other => {
                self.compare(node, other, requests);
            }
            FactsStep::Wait { time } => {
                self.now += milliseconds(time);
                for node in &mut self.nodes {
                    node.store.expire(self.now);
                }
            }
            FactsStep::Deliver { .. } | FactsStep::Lose { .. } | FactsStep::Compare { .. } => {}
        }
        self.publish();
    }

    /// Lets nodes probe each other, and lose all gossip, until nobody compares any more.
    fn settle(&mut self) {
        for round in 0.. {
            assert!(round < 40, "nodes compare again and again");
            self.now += milliseconds(1_000);
            self.publish();
            self.messages.clear();
            let mut compared = false;
            for node in 0..NODES {
                for other in (0..NODES).filter(|other| *other != node) {
                    // Membership tells a node that others know a later life of it, and tells others of its present one.
                    if let Some(known) = self.nodes[other].members.get(&at(node).key()).copied() {
                        let (life, present) = (self.nodes[node].life, known);
                        self.nodes[node].learned((present > life).then_some(Learned::OwnLater(present)));
                        self.meet(other, node);
                    }
                    let now = self.now;
                    let theirs = self.nodes[other].with(|store, view| (store.hash(), view.hash));
                    if self.nodes[node].with(|store, view| store.should_compare(now, view, theirs)) {
                        compared = true;
                        assert!(self.compare(node, other, 20) < 20, "a comparison does not end");
                    }
                }
            }
            if !compared && round > 5 {
                return;
            }
        }
    }

    /// Checks that every node shows the facts of each member as that member has them, and no others.
    fn check(&self) {
        for (place, node) in self.nodes.iter().enumerate() {
            for (other, there) in self.nodes.iter().enumerate() {
                let nid = at(other).key();
                let is_member = place == other || node.members.contains_key(&nid);
                let expected = if is_member { there.shown(&nid) } else { BTreeMap::new() };
                assert_eq!(node.shown(&nid), expected, "node {place} about node {other}");
            }
        }
    }
}

proptest! {
    #![proptest_config(crate::properties::seeded(sized(48, 256)))]

    #[test]
    fn nodes_that_know_each_other_agree_and_then_compare_no_more(steps in steps()) {
        let mut world = FactsWorld::new();
        for step in &steps {
            world.step(step);
        }
        for node in 0..NODES {
            (0..NODES).for_each(|other| world.meet(node, other));
        }
        world.settle();
        world.check();
        let hashes: Vec<u64> = world.nodes.iter().map(|node| node.store.hash()).collect();
        prop_assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
    }

    #[test]
    fn nodes_that_disagree_on_who_is_a_member_compare_no_more_either(steps in steps()) {
        let mut world = FactsWorld::new();
        for step in &steps {
            world.step(step);
        }
        world.settle();
        world.check();
    }
}

#[test]
fn changes_of_a_short_time_are_one_message_that_names_only_them() {
    let mut store = FactStore::new(&at(0), 7);
    assert_eq!(store.due(milliseconds(0)), None);
    for key in ["a", "b", "c"] {
        assert_eq!(store.set(key, Some(1.into())), Ok(true));
        assert_eq!(store.set(key, Some(1.into())), Ok(false));
    }
    assert_eq!(store.due(milliseconds(100)), Some(milliseconds(150)));
    assert_eq!(store.take_changes(milliseconds(149), false), None);
    let all = store.take_changes(milliseconds(150), false).unwrap();
    assert_eq!((all.since, all.version, all.entries.len()), (0, Version { life: 7, change: 3 }, 3));
    assert_eq!((store.due(milliseconds(150)), store.take_changes(milliseconds(999), false)), (None, None));
    // once everybody has the first message
    store.set("b", None).unwrap();
    store.set("d", Some(2.into())).unwrap();
    assert_eq!(store.due(milliseconds(9_000)), Some(milliseconds(9_050)));
    let changes = store.take_changes(milliseconds(9_050), false).unwrap();
    assert_eq!(changes.since, 3);
    assert_eq!(changes.entries.into_iter().collect::<Vec<_>>(), [("b".into(), None), ("d".into(), Some(2.into()))]);
    // the next message repeats them, so that a member that missed that one can apply it
    store.set("e", Some(3.into())).unwrap();
    assert_eq!(store.due(milliseconds(9_060)), Some(milliseconds(9_250)));
    let changes = store.take_changes(milliseconds(9_250), false).unwrap();
    assert_eq!((changes.since, changes.entries.len()), (3, 3));
}

#[test]
fn a_node_without_others_sends_nothing_and_then_all() {
    let mut store = FactStore::new(&at(0), 7);
    store.set("a", Some(1.into())).unwrap();
    assert_eq!(store.take_changes(milliseconds(500), true), None);
    assert_eq!(store.due(milliseconds(500)), None);
    store.announce();
    let due = store.due(milliseconds(600)).unwrap();
    assert_eq!(store.take_changes(due, false).map(|changes| (changes.since, changes.entries.len())), Some((0, 1)));
    let mut empty = FactStore::new(&at(0), 7);
    empty.announce();
    assert_eq!(empty.due(milliseconds(600)), None, "it has nothing to say");
}

#[test]
fn facts_past_the_bounds_are_refused_and_change_nothing() {
    let mut store = FactStore::new(&at(0), 7);
    let long = |bytes: usize| Some(Value::from("x".repeat(bytes)));
    store.set("a", long(40_000)).unwrap();
    let error = store.set("b", long(40_000)).unwrap_err();
    let FactError::TooLarge { key, bytes } = &error else { panic!("{error}") };
    assert!(key == "b" && (80_000..81_000).contains(bytes), "{error}");
    assert!(error.to_string().contains(&format!("{} more than", bytes - MAX_NODE_BYTES)), "{error}");
    assert_eq!(store.facts_of(&at(0).key()).map(|facts| facts.entries.len()), Some(1));
    store.set("a", None).unwrap();
    store.set("b", long(40_000)).unwrap();

    let nested = |levels: usize| (1..levels).fold(Value::Null, |inner, _| Value::from(vec![inner]));
    assert_eq!(store.set("deep", Some(nested(MAX_DEPTH))), Ok(true));
    std::assert_matches!(store.set("deep", Some(nested(MAX_DEPTH + 1))), Err(FactError::TooDeep { .. }));
    // An array of holes is short on the wire and takes much memory.
    let mut holes = Array::default();
    (0..100_000).for_each(|_| holes.push_hole());
    std::assert_matches!(store.set("holes", Some(holes.into())), Err(FactError::TooLarge { .. }));
}

/// Removed keys take memory until all members know of their removal, even if there is nobody to tell.
#[test]
fn what_is_kept_of_removed_facts_is_bounded() {
    let mut store = FactStore::new(&at(0), 7);
    for number in 0..10_000 {
        let key = format!("{number:>100}");
        store.set(key.as_str(), Some(1.into())).unwrap();
        store.set(key.as_str(), None).unwrap();
    }
    assert!(store.removed_keys() * 100 <= MAX_NODE_BYTES, "{}", store.removed_keys());
}

#[test]
fn the_facts_that_a_node_holds_of_others_are_bounded_and_missing_ones_come_when_there_is_room() {
    let mut store = FactStore::new(&at(0), 7);
    let members = std::cell::RefCell::new(BTreeMap::new());
    let life_of = |nid: &Nid| members.borrow().get(nid).copied();
    let view = View { life_of: &life_of, members: 0, hash: 0, latest_life: LATEST };
    let full = |node: usize| {
        let entries = [("key".into(), Some(Value::from("x".repeat(60_000))))].into();
        Changes { node: at(node), version: Version { life: 1, change: 1 }, since: 0, entries }
    };
    store.most_bytes = 10 * MAX_NODE_BYTES;
    let count = 20;
    for node in 1..=count {
        members.borrow_mut().insert(at(node).key(), 1);
        assert_eq!(store.learn(milliseconds(0), full(node), view), Learned::Facts(at(node).key()));
        assert!(store.bytes().1 <= 10 * MAX_NODE_BYTES + count * 256);
    }
    let shown = |store: &FactStore| (1..=count).filter(|node| store.facts_of(&at(*node).key()).is_some()).count();
    assert_eq!(shown(&store), 10);
    assert!(store.facts_of(&at(count).key()).is_none());
    let full_hash = store.hash();
    // a member leaves, and there is room
    members.borrow_mut().remove(&at(1).key());
    assert_eq!(store.review(milliseconds(1), view), [at(1).key()]);
    assert_ne!(store.hash(), full_hash, "peers see that facts are missing");
    store.expire(milliseconds(1) + STRANGER_TIME);
    assert_eq!(store.learn(milliseconds(2), full(count), view), Learned::Facts(at(count).key()));
    assert!(store.facts_of(&at(count).key()).is_some());
}

#[test]
fn facts_of_strangers_are_shown_once_they_are_members_and_dropped_otherwise() {
    let mut store = FactStore::new(&at(0), 7);
    let entries = || [("key".into(), Some(Value::from(1)))].into();
    let changes = Changes { node: at(1), version: Version { life: 5, change: 1 }, since: 0, entries: entries() };
    let life = std::cell::Cell::new(None);
    let life_of = |_: &Nid| life.get();
    let view = View { life_of: &life_of, members: 0, hash: 0, latest_life: 100 };
    let nid = at(1).key();
    assert_eq!(store.learn(milliseconds(0), changes.clone(), view), Learned::Nothing);
    assert!(store.facts_of(&nid).is_none() && store.hash() == 0);
    life.set(Some(5));
    assert_eq!(store.review(milliseconds(9), view), [nid]);
    assert!(store.facts_of(&nid).is_some() && store.hash() != 0);
    // it restarts, and its facts are gone
    life.set(Some(6));
    assert_eq!(store.review(milliseconds(9), view), [nid]);
    assert!(store.facts_of(&nid).is_none() && store.hash() == 0);
    assert_eq!(store.learn(milliseconds(10), changes.clone(), view), Learned::Nothing);
    // nobody can exclude a node with a life that it cannot reach
    let version = Version { life: 101, change: 1 };
    assert_eq!(store.learn(milliseconds(10), Changes { version, ..changes.clone() }, view), Learned::Nothing);
    life.set(None);
    store.learn(milliseconds(20), changes, view);
    assert!(store.bytes().1 > 0);
    store.expire(milliseconds(19) + STRANGER_TIME);
    assert!(store.bytes().1 > 0);
    store.expire(milliseconds(20) + STRANGER_TIME);
    assert_eq!(store.bytes().1, 0);
}
