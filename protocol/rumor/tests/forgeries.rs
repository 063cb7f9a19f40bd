//! Forged rumors that arrive before the real ones with their ids.

use std::collections::VecDeque;

use super::*;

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
}

impl OriginAndVictim {
    /// Two nodes that cannot reach each other yet.
    fn divided() -> OriginAndVictim {
        let nodes = [node(ORIGIN), node(VICTIM).noting_changes()];
        OriginAndVictim { driver: Driver::of(2), nodes, is_divided: true, performed: Vec::new(), pulls: 0 }
    }

    /// Carries out the outputs of a node, and all that follow from them.
    fn carry(&mut self, of: u32, out: Outputs) {
        let mut queue = VecDeque::from([(of, out)]);
        while let Some((of, out)) = queue.pop_front() {
            for output in out {
                match output {
                    Output::Perform { message, .. } if of == VICTIM => self.performed.push(message),
                    Output::Send { token, to, request } => {
                        self.pulls += usize::from(matches!(request, Request::Pull(_)));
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

fn forgery(sequence: u64) -> Rumor<u32, &'static str> {
    Rumor { message: "forged", ..rumor(numbered(ORIGIN, 1, sequence), 1) }
}

fn expiring(sequence: u64) -> Rumor<u32, &'static str> {
    Rumor { age: GossipConfig::default().retained_age, ..forgery(sequence) }
}

#[test]
fn a_push_of_the_real_rumor_corrects_a_forgery_once() {
    let mut pair = OriginAndVictim::divided();
    pair.lie(forgery(1));
    pair.is_divided = false;
    pair.start();
    assert_eq!(pair.performed, ["forged", "news"]);
    pair.lie(forgery(1));
    pair.wait(10);
    assert_eq!((pair.performed.len(), pair.pulls), (2, 1));
    assert!(pair.agree() && pair.nodes[1].traffic.is_none());
}

#[test]
fn a_forgery_that_comes_second_is_not_performed() {
    let mut pair = OriginAndVictim::divided();
    pair.heal();
    pair.start();
    pair.lie(forgery(1));
    pair.lie(Rumor { former: Some((1, 1)), ..forgery(2) });
    assert_eq!(pair.performed, ["news"]);
    assert!(pair.nodes[1].store.get(&numbered(ORIGIN, 1, 1)).is_some_and(|held| held.message == "news"));
}

#[test]
fn a_comparison_finds_a_forgery_at_any_place_among_the_real_rumors() {
    let few = (1..=7).flat_map(|count| (1..=count).map(move |forged| (count, forged)));
    for (count, forged) in few.chain([(1_000, 666)]) {
        let mut pair = OriginAndVictim::divided();
        pair.lie(forgery(forged));
        (0..count).for_each(|_| pair.start());
        pair.heal();
        assert_eq!((pair.real() as u64, pair.agree()), (count, true), "{forged} of {count}");
    }
}

#[test]
fn a_forgery_that_hides_from_comparisons_displaces_nothing() {
    let renamed = Rumor { former: Some((1, 1)), ..forgery(9) };
    for lies in [vec![expiring(1)], vec![renamed.clone()], vec![forgery(1), renamed]] {
        for heals_first in [false, true] {
            let mut pair = OriginAndVictim::divided();
            for lie in &lies {
                pair.lie(lie.clone());
            }
            pair.is_divided = !heals_first;
            pair.wait(10);
            pair.start();
            pair.heal();
            assert_eq!(pair.real(), 1, "{lies:?}, {heals_first}");
        }
    }
}

#[test]
fn an_old_forgery_with_a_high_number_does_not_silence_an_origin() {
    let mut pair = OriginAndVictim::divided();
    pair.lie(expiring(1_000_000));
    pair.wait(10);
    pair.start();
    pair.heal();
    assert_eq!(pair.real(), 1, "the gap below the forgery is still open");
    pair.wait(700);
    pair.start();
    assert_eq!(pair.real(), 2, "the origin has continued above the forgery");
}

#[test]
fn an_origin_is_heard_again_after_a_forgery_that_everybody_has_forgotten() {
    let mut pair = OriginAndVictim::divided();
    (1..=3).for_each(|step| pair.lie(expiring(step << 32)));
    pair.wait(700);
    assert_eq!(pair.nodes[1].load().doubted, 0);
    assert!(pair.pulls <= 601, "an origin that does not answer is asked once per tick: {}", pair.pulls);
    pair.heal();
    pair.start();
    pair.wait(2);
    assert_eq!(pair.real(), 0, "the node cannot tell whether it has performed this one");
    pair.start();
    assert_eq!(pair.real(), 1);
}

#[test]
fn a_restarted_node_that_is_sent_a_forgery_does_not_perform_the_real_rumor_again() {
    let mut pair = OriginAndVictim::divided();
    pair.heal();
    pair.start();
    let remembered = Remembered { life: 1, entered: true, seen: pair.nodes[1].take_changes(0) };
    pair.nodes[1] = Gossip::resume(VICTIM, 2, Arc::default(), remembered, 0, None);
    pair.lie(forgery(1));
    assert!(!pair.agree());
    pair.wait(10);
    assert_eq!(pair.performed, ["news"]);
    assert!(pair.agree());
}

#[test]
fn a_busy_node_performs_the_real_rumor_later() {
    let mut pair = OriginAndVictim::divided();
    pair.lie(forgery(1));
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
    pair.nodes[1] = node_with(VICTIM, |config| config.wanted = 8);
    pair.lie(expiring(1));
    (1..=20).for_each(|sequence| pair.lie(Rumor { id: numbered(7, 1, sequence), ..expiring(1) }));
    assert_eq!(pair.nodes[1].load().doubted, 8);
    pair.start();
    pair.heal();
    assert_eq!((pair.real(), pair.nodes[1].load().doubted), (1, 7));
}

#[test]
fn a_made_up_former_id_does_not_suppress_the_real_rumor() {
    let mut pair = OriginAndVictim::divided();
    pair.heal();
    pair.start();
    pair.is_divided = true;
    pair.start();
    pair.lie(Rumor { former: Some((1, 1)), ..rumor(numbered(ORIGIN, 1, 2), 1) });
    assert_eq!(pair.real(), 1);
    pair.heal();
    assert_eq!(pair.real(), 2);
}

#[test]
fn a_rumor_that_its_origin_is_made_to_send_again_is_performed_once() {
    for first in [forgery(1), rumor(numbered(ORIGIN, 1, 1), 1)] {
        let mut pair = OriginAndVictim::divided();
        pair.lie(first);
        let push = sends(&pair.driver.broadcast(&mut pair.nodes[0], LARGE)).remove(0);
        let out = pair.driver.answer(&mut pair.nodes[0], &push, Answer::Stale { incarnation: 1 });
        assert_eq!(pair.nodes[0].incarnation(), 2);
        pair.carry(ORIGIN, out);
        pair.heal();
        assert_eq!(pair.real(), 1);
    }
}

#[test]
fn an_origin_keeps_a_rumor_that_another_node_claims_to_have_renamed() {
    let mut pair = OriginAndVictim::divided();
    pair.start();
    let renamed = Rumor { former: Some((1, 1)), ..rumor(numbered(ORIGIN, 0, 1), 1) };
    pair.driver.ask(&mut pair.nodes[0], LIAR, Request::Push(renamed));
    assert_eq!(pair.nodes[0].store.own().count(), 1);
}

#[test]
fn a_restarted_origin_does_not_vouch_for_what_it_was_sent() {
    let mut pair = OriginAndVictim::divided();
    pair.heal();
    pair.start();
    pair.nodes[0] = Gossip::new(ORIGIN, 2, Arc::default());
    pair.driver.ask(&mut pair.nodes[0], LIAR, Request::Push(forgery(1)));
    pair.wait(10);
    assert_eq!((pair.performed, pair.pulls), (vec!["news"], 1));
}
