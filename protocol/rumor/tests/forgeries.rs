//! Forged rumors that arrive before the real ones with their ids.

use std::collections::VecDeque;

use super::{
    crashes::{process, store},
    *,
};
use crate::rumor::streams::StoredGossip;

const ORIGIN: u32 = 0;
const VICTIM: u32 = 1;
const LIAR: u32 = 2;

/// An origin, and a node that is sent forgeries in its name.
struct OriginAndVictim {
    driver: Driver,
    nodes: [GossipNode; 2],
    /// Whether the requests between the two fail.
    is_divided: bool,
    /// What the victim has run.
    performed: Vec<&'static str>,
    pulls: usize,
    /// The stream of the origin.
    stream: StreamId<u32>,
}

impl OriginAndVictim {
    /// Two nodes that cannot reach each other, after a first rumor that has shown the stream of the origin.
    fn divided() -> OriginAndVictim {
        let mut driver = Driver::of(2);
        let mut nodes = [node(ORIGIN), process(VICTIM, &StoredGossip::default())];
        let out = driver.broadcast(&mut nodes[0], LARGE);
        let (stream, _) = started(&out).place().unwrap();
        let mut pair = OriginAndVictim { driver, nodes, is_divided: false, performed: Vec::new(), pulls: 0, stream };
        pair.carry(ORIGIN, out);
        OriginAndVictim { is_divided: true, performed: Vec::new(), ..pair }
    }

    /// Returns a forgery of the rumor that is so many after the first one.
    fn forgery(&self, later: u64) -> Rumor<u32, &'static str> {
        Rumor { message: "forged", ..rumor(self.stream.rumor(1 + later), 1) }
    }

    fn expiring(&self, later: u64) -> Rumor<u32, &'static str> {
        Rumor { age: GossipConfig::default().retained_age, ..self.forgery(later) }
    }

    /// Carries out the outputs of a node, and all that follow from them.
    fn carry(&mut self, of: u32, out: Outputs) {
        let mut queue = VecDeque::from([(of, out)]);
        while let Some((of, out)) = queue.pop_front() {
            for output in out {
                match output {
                    Output::Perform { id, message } if of == VICTIM => {
                        self.nodes[1].ledger_mut().begin(&id, 0);
                        self.performed.push(message);
                    }
                    Output::Send { token, to, request } => {
                        self.pulls += usize::from(of == VICTIM && matches!(request, Request::Pull(_)));
                        let mut input = Input::Failure { token };
                        if let Some(peer) = self.nodes.get_mut(to as usize).filter(|_| !self.is_divided) {
                            let (answer, out) = self.driver.ask(peer, of, request);
                            queue.push_back((to, out));
                            input = Input::Answer { token, from: to, answer };
                        }
                        queue.push_back((of, self.driver.tell(&mut self.nodes[of as usize], input)));
                    }
                    _ => {}
                }
            }
        }
    }

    fn lie(&mut self, forgery: Rumor<u32, &'static str>) {
        let (_, out) = self.driver.ask(&mut self.nodes[1], LIAR, Request::Push(forgery));
        self.carry(VICTIM, out);
    }

    fn start(&mut self) {
        let out = self.driver.broadcast(&mut self.nodes[0], LARGE);
        self.carry(ORIGIN, out);
    }

    /// Lets some seconds pass, with a tick of the victim in each.
    fn wait(&mut self, seconds: usize) {
        for _ in 0..seconds {
            self.driver.now += Duration::from_secs(1);
            let out = self.driver.tell(&mut self.nodes[1], Input::Timer(Timer::Tick));
            self.carry(VICTIM, out);
        }
    }

    fn heal(&mut self) {
        self.is_divided = false;
        self.wait(10);
    }

    /// Returns how many real rumors the victim has run.
    fn real(&self) -> usize {
        self.performed.iter().filter(|message| **message == "news").count()
    }

    fn agree(&mut self) -> bool {
        self.nodes[0].hash(self.driver.now) == self.nodes[1].hash(self.driver.now)
    }
}

#[test]
fn a_push_of_the_real_rumor_corrects_a_forgery_once() {
    let mut pair = OriginAndVictim::divided();
    pair.lie(pair.forgery(1));
    pair.is_divided = false;
    pair.start();
    assert_eq!(pair.performed, ["forged", "news"]);
    pair.lie(pair.forgery(1));
    pair.wait(10);
    assert_eq!((pair.performed.len(), pair.pulls), (2, 1));
    assert!(pair.agree() && pair.nodes[1].traffic.is_none());
}

#[test]
fn a_forgery_that_comes_second_is_not_performed() {
    let mut pair = OriginAndVictim::divided();
    pair.heal();
    pair.start();
    pair.lie(pair.forgery(1));
    assert_eq!(pair.performed, ["news"]);
    assert!(pair.nodes[1].store.get(&pair.stream.rumor(2)).is_some_and(|held| held.message == "news"));
}

#[test]
fn a_comparison_finds_a_forgery_at_any_place_among_the_real_rumors() {
    let few = (1..=7).flat_map(|count| (1..=count).map(move |forged| (count, forged)));
    for (count, forged) in few.chain([(1_000, 666)]) {
        let mut pair = OriginAndVictim::divided();
        pair.lie(pair.forgery(forged));
        (0..count).for_each(|_| pair.start());
        pair.heal();
        assert_eq!((pair.real() as u64, pair.agree()), (count, true), "{forged} of {count}");
    }
}

#[test]
fn a_forgery_that_hides_from_comparisons_displaces_nothing() {
    for heals_first in [false, true] {
        let mut pair = OriginAndVictim::divided();
        pair.lie(pair.expiring(1));
        pair.is_divided = !heals_first;
        pair.wait(10);
        pair.start();
        pair.heal();
        assert_eq!(pair.real(), 1, "{heals_first}");
    }
}

#[test]
fn an_origin_that_hears_of_a_head_above_its_own_opens_a_new_stream() {
    let mut pair = OriginAndVictim::divided();
    pair.driver.tell_head(&mut pair.nodes[1], pair.stream, 1_000_000);
    assert_eq!(pair.driver.give_up(&mut pair.nodes[1]), ["gap of 999999"]);
    pair.is_divided = false;
    let out = pair.driver.tell(&mut pair.nodes[0], Input::Timer(Timer::Tick));
    pair.carry(ORIGIN, out);
    pair.start();
    assert_eq!(pair.real(), 1);
}

#[test]
fn a_restarted_node_that_is_sent_a_forgery_does_not_perform_the_real_rumor_again() {
    let mut pair = OriginAndVictim::divided();
    pair.heal();
    pair.start();
    let mut stored = StoredGossip::default();
    store(&mut pair.nodes[1], &mut stored);
    pair.nodes[1] = process(VICTIM, &stored);
    pair.lie(pair.forgery(1));
    assert!(!pair.agree());
    pair.wait(10);
    assert_eq!(pair.performed, ["news"]);
    assert!(pair.agree());
}

#[test]
fn a_busy_node_performs_the_real_rumor_later() {
    let mut pair = OriginAndVictim::divided();
    pair.lie(pair.forgery(1));
    pair.start();
    pair.nodes[1].set_full(true);
    pair.heal();
    assert_eq!((pair.real(), pair.pulls), (0, 0));
    pair.nodes[1].set_full(false);
    pair.wait(1);
    assert_eq!(pair.real(), 1);
}

#[test]
fn doubts_are_bounded_and_a_silent_origin_does_not_hold_up_others() {
    let mut pair = OriginAndVictim::divided();
    pair.nodes[1].configure(Arc::new(GossipConfig { wanted: 8, ..GossipConfig::default() }));
    pair.lie(pair.expiring(1));
    (1..=20).for_each(|sequence| pair.lie(Rumor { id: numbered(7, sequence, 2), ..pair.expiring(1) }));
    assert_eq!(pair.nodes[1].load().doubted, 8);
    pair.start();
    pair.heal();
    assert_eq!((pair.real(), pair.nodes[1].load().doubted), (1, 7));
}

#[test]
fn a_restarted_origin_does_not_vouch_for_what_it_was_sent() {
    let mut pair = OriginAndVictim::divided();
    pair.heal();
    pair.start();
    pair.nodes[0] = node(ORIGIN);
    let forgery = pair.forgery(1);
    pair.driver.ask(&mut pair.nodes[0], LIAR, Request::Push(forgery));
    pair.wait(10);
    assert_eq!((pair.performed, pair.pulls), (vec!["news"], 1));
}
