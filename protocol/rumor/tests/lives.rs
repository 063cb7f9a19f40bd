//! An origin whose life is earlier than those that peers know.

use super::*;

/// Creates a node that knows as many later lives of node 0 as it can remember.
fn knowing(me: u32) -> GossipNode {
    let (mut driver, mut knowing) = (Driver::of(3), node_with(me, |config| config.lives = 4));
    for life in [11, 12, 13, 14] {
        let (answer, _) = driver.ask(&mut knowing, 0, Request::Push(rumor(numbered(0, life, 1), 9)));
        assert_eq!(answer, Answer::Fresh);
    }
    knowing
}

fn reissued(out: &Outputs) -> Vec<(Id<u32>, Id<u32>)> {
    let reissued = out.iter().filter_map(|output| match output {
        Output::Reissued { from, to } => Some((from.clone(), to.clone())),
        _ => None,
    });
    reissued.collect()
}

#[test]
fn a_stale_rumor_is_sent_again_in_a_later_life_and_performed_once() {
    let (mut driver, mut origin, mut knowing, mut ignorant) = (Driver::of(3), node(0), knowing(1), node(2));
    let mut open = sends(&driver.broadcast(&mut origin, LARGE));
    assert_eq!(open.len(), 2);
    open.sort_by_key(|(_, to, _)| *to);
    // a node that knows no other life runs it
    let second = open.pop().unwrap();
    let (answer, out) = driver.ask(&mut ignorant, 0, second.2.clone());
    assert_eq!((answer.clone(), performs(&out)), (Answer::Fresh, 1));
    driver.answer(&mut origin, &second, answer);
    // a node that knows later lives does not
    let first = open.pop().unwrap();
    let (answer, out) = driver.ask(&mut knowing, 0, first.2.clone());
    assert_eq!((answer.clone(), performs(&out)), (Answer::Stale { incarnation: 14 }, 0));
    let out = driver.answer(&mut origin, &first, answer);
    assert_eq!(reissued(&out), [(numbered(0, 1, 1), numbered(0, 15, 1))]);
    assert!(out.contains(&Output::Settled { id: numbered(0, 1, 1) }));
    assert_eq!(origin.incarnation(), 15);
    let mut settled = false;
    for sent in sends(&out) {
        let (node, performed) = if sent.1 == 1 { (&mut knowing, 1) } else { (&mut ignorant, 0) };
        let (answer, out) = driver.ask(node, 0, sent.2.clone());
        assert_eq!((answer.clone(), performs(&out)), (Answer::Fresh, performed), "{sent:?}");
        settled |= driver.answer(&mut origin, &sent, answer).contains(&Output::Settled { id: numbered(0, 15, 1) });
    }
    assert!(settled);
    // all hold the same, whichever life they received it in
    let hash = origin.hash(driver.now);
    assert_eq!(ignorant.hash(driver.now), hash);
    assert_eq!(origin.load().retained, 1);
    // a node that received the new id first does not run the former one
    let mut third = node(2);
    let again = Rumor { former: Some((1, 1)), ..rumor(numbered(0, 15, 1), 1) };
    assert_eq!(performs(&driver.ask(&mut third, 0, Request::Push(again)).1), 1);
    assert_eq!(driver.ask(&mut third, 1, Request::Push(rumor(numbered(0, 1, 1), 1))).0, Answer::Had);
    // the origin runs neither
    assert!(origin.has_seen(&numbered(0, 1, 1)) && origin.has_seen(&numbered(0, 15, 1)));
}

#[test]
fn a_settled_rumor_that_a_comparison_offers_is_reissued_if_stale() {
    let (mut driver, mut origin, mut knowing) = (Driver::of(3), node(0), knowing(1));
    for push in sends(&driver.broadcast(&mut origin, LARGE)) {
        driver.answer(&mut origin, &push, Answer::Fresh);
    }
    let (_, _, compare) = sends(&driver.tell(&mut origin, Input::Timer(Timer::Tick))).remove(0);
    let (differs, _) = driver.ask(&mut knowing, 0, compare);
    let token = Token { number: origin.comparison.into() };
    // the page shows lives of the origin later than its own
    let out = driver.tell(&mut origin, Input::Answer { token, from: 1, answer: differs });
    assert_eq!(origin.incarnation(), 15);
    let offered = sends(&out).into_iter().find(is_offer).unwrap();
    let (answer, _) = driver.ask(&mut knowing, 0, offered.2.clone());
    assert_eq!(answer, Answer::Stale { incarnation: 14 });
    let out = driver.answer(&mut origin, &offered, answer.clone());
    assert_eq!(reissued(&out), [(numbered(0, 1, 1), numbered(0, 15, 1))]);
    // once
    assert_eq!(reissued(&driver.answer(&mut origin, &offered, answer)), []);
}

#[test]
fn only_own_rumors_with_valid_lives_are_reissued() {
    let (mut driver, mut relay) = (Driver::of(3), node(0));
    let passed_on = sends(&driver.ask(&mut relay, 1, Request::Push(rumor(numbered(1, 4, 1), 1))).1);
    let out = driver.answer(&mut relay, &passed_on[0], Answer::Stale { incarnation: 9 });
    assert_eq!((reissued(&out), relay.incarnation()), (vec![], 1));
    let mut origin = Gossip::new(0, 5, Arc::new(GossipConfig::default()));
    for known in [0, 4, u64::MAX] {
        let push = sends(&driver.broadcast(&mut origin, LARGE)).remove(0);
        let out = driver.answer(&mut origin, &push, Answer::Stale { incarnation: known });
        assert_eq!((reissued(&out), origin.incarnation()), (vec![], 5), "{known}");
    }
}

#[test]
fn a_life_is_raised_from_outside_and_never_lowered() {
    let (mut driver, mut origin) = (Driver::of(3), node(0));
    driver.broadcast(&mut origin, LARGE);
    for (life, takes) in [(7, 7), (3, 7), (u64::MAX, 7)] {
        origin.raise(driver.now, life);
        assert_eq!(origin.incarnation(), takes);
    }
    let id = origin.broadcast(&mut driver.context(), "news", LARGE, &mut Vec::new()).unwrap();
    assert_eq!(id, numbered(0, 7, 2), "the first one is started again before it");
    // it receives its former rumors
    assert_eq!(driver.ask(&mut origin, 1, Request::Push(rumor(numbered(0, 1, 1), 2))), (Answer::Had, vec![]));
}

#[test]
fn a_fresh_rumor_keeps_its_id_if_it_is_offered_with_a_stale_one() {
    let (mut driver, mut origin) = (Driver::of(3), node(0));
    for life in [1, 15] {
        origin.raise(driver.now, life);
        // one that has a place in the order would be started again with the next
        let (calm, mut out) = (Manner { urgency: Urgency::Calm, replay: false }, Vec::new());
        origin.broadcast_as(calm, &mut driver.context(), "news", LARGE, &mut out).unwrap();
        for push in sends(&out) {
            driver.answer(&mut origin, &push, Answer::Fresh);
        }
    }
    let (_, _, compare) = sends(&driver.tell(&mut origin, Input::Timer(Timer::Tick))).remove(0);
    let (answer, _) = driver.ask(&mut node(1), 0, compare);
    let token = Token { number: origin.comparison.into() };
    let offer =
        sends(&driver.tell(&mut origin, Input::Answer { token, from: 1, answer })).into_iter().find(is_offer).unwrap();
    let out = driver.answer(&mut origin, &offer, Answer::Stale { incarnation: 15 });
    assert_eq!(Vec::from_iter(reissued(&out).into_iter().map(|(from, _)| from)), [numbered(0, 1, 1)]);
}

/// Pushes a rumor of node 0, and returns whether the member runs it.
fn is_performed(driver: &mut Driver, member: &mut GossipNode, life: u64, sequence: u64) -> bool {
    performs(&driver.ask(member, 2, Request::Push(rumor(numbered(0, life, sequence), 9))).1) == 1
}

fn restarted(mut member: GossipNode) -> GossipNode {
    let remembered = Remembered { life: 1, entered: true, seen: member.take_changes(0) };
    Gossip::resume(1, 2, Arc::default(), remembered, 2_000_000, None)
}

#[test]
fn the_rumors_of_an_origin_that_restarts_often_are_performed_once_in_any_order() {
    let mut driver = Driver::of(3);
    let mut member = node(1).noting_changes();
    for life in (2..20).rev() {
        assert!(is_performed(&mut driver, &mut member, life, 1), "{life}");
    }
    let mut member = restarted(member);
    for life in 1..20 {
        assert_eq!(is_performed(&mut driver, &mut member, life, 1), life == 1);
        assert!(is_performed(&mut driver, &mut member, life, 2), "{life}");
    }
}

#[test]
fn lives_whose_rumors_have_expired_are_forgotten_and_count_as_seen() {
    let mut driver = Driver::of(3);
    let mut member = node(1);
    for life in 1..20 {
        assert!(is_performed(&mut driver, &mut member, life, 1));
    }
    driver.now += Duration::from_hours(1);
    assert!(is_performed(&mut driver, &mut member, 30, 1));
    assert_eq!(member.load().lives, 4);
    for life in (1..30).rev() {
        assert_eq!(is_performed(&mut driver, &mut member, life, 1), life >= 20, "{life}");
    }
}

#[test]
fn a_life_that_an_earlier_release_has_dropped_counts_as_seen_after_the_upgrade() {
    let mut driver = Driver::of(3);
    let mut member = node_with(1, |config| config.lives = 4).noting_changes();
    for life in 1..=5 {
        assert!(is_performed(&mut driver, &mut member, life, 1));
    }
    assert!(!is_performed(&mut driver, &mut restarted(member), 1, 1));
}

#[test]
fn a_life_of_unknown_age_supersedes_none() {
    let mut driver = Driver::of(3);
    let mut member = node(1).noting_changes();
    for life in 2..10 {
        member.pass((0, life), MessageCount { sequence: 1, messages: 1 });
    }
    assert!(is_performed(&mut driver, &mut member, 10, 1));
    assert!(is_performed(&mut driver, &mut member, 2, 2));
}
