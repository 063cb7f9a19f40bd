//! Rumors that another node sends with the ids of an origin.

use super::*;
use crate::life::LifeLimits;

const LIAR: u32 = 2;

fn push(node: &mut GossipNode, driver: &mut Driver, id: Id<u32>) -> (Answer<u32, &'static str>, usize) {
    let (answer, out) = driver.ask(node, LIAR, Request::Push(rumor(id, 1)));
    (answer, performs(&out))
}

/// Starts a rumor, and returns how often another node runs it.
fn started(origin: &mut GossipNode, other: &mut GossipNode, driver: &mut Driver) -> usize {
    let mut performed = 0;
    for (_, to, request) in sends(&driver.broadcast(origin, LARGE)) {
        if to == other.me {
            performed += performs(&driver.ask(other, origin.me, request).1);
        }
    }
    performed
}

#[test]
fn made_up_lives_do_not_silence_an_origin() {
    let (mut driver, mut origin, mut other) = (Driver::of(2), node(0), node(1));
    driver.members.life = Some(1);
    driver.members.limits = LifeLimits { claimed: 1_000, ..LifeLimits::default() };
    assert_eq!(started(&mut origin, &mut other, &mut driver), 1);
    for life in [1_001, 1 << 48, u64::MAX] {
        let (answer, performed) = push(&mut other, &mut driver, numbered(0, life, 1));
        let why = Disbelief::Life { life, latest: 1_000 };
        assert_eq!((answer, performed), (Answer::Disbelieved(why), 0));
    }
    let answers: Vec<_> = (990..=1_000).map(|life| push(&mut other, &mut driver, numbered(0, life, 1)).0).collect();
    assert_eq!(answers[..2], [Answer::Fresh, Answer::Fresh], "the origin may have been restarted");
    assert!(answers[2..].iter().all(|answer| *answer == Answer::Busy), "{answers:?}");
    for _ in 0..5 {
        assert_eq!(started(&mut origin, &mut other, &mut driver), 1);
    }
}

#[test]
fn an_origin_continues_after_the_numbers_that_others_have_used() {
    let (mut driver, mut origin, mut other) = (Driver::of(2), node(0), node(1));
    assert_eq!(started(&mut origin, &mut other, &mut driver), 1);
    // each line is another way in which the origin learns of it
    let former = |sequence| Rumor { former: Some((1, sequence)), ..rumor(numbered(0, 1, sequence - 1), 1) };
    let pushed = |sequence| Request::Push(rumor(numbered(0, 1, sequence), 1));
    let offered = |sequence| offer(&numbered(0, 1, sequence));
    for is_pushed in [true, false] {
        let next = origin.last_sequence() + 1;
        for sequence in next..next + 50 {
            assert_eq!(push(&mut other, &mut driver, numbered(0, 1, sequence)).1, 1, "the liar's own message");
            driver.ask(&mut origin, 1, if is_pushed { pushed(sequence) } else { offered(sequence) });
        }
        assert_eq!(started(&mut origin, &mut other, &mut driver), 1);
    }
    let next = origin.last_sequence() + 1;
    driver.ask(&mut other, LIAR, Request::Push(former(next + 9)));
    driver.ask(&mut origin, 1, Request::Push(former(next + 9)));
    assert_eq!(started(&mut origin, &mut other, &mut driver), 1);
    assert_eq!(origin.incarnation(), 1);
}

#[test]
fn numbers_far_ahead_are_rejected_and_never_use_up_a_life() {
    const FAR: u64 = 1 << 32;
    let (mut driver, mut origin, mut other) = (Driver::of(2), node(0), node(1));
    assert_eq!(started(&mut origin, &mut other, &mut driver), 1);
    let why = Disbelief::Sequence { sequence: FAR + 2, latest: FAR + 1 };
    assert_eq!(push(&mut other, &mut driver, numbered(0, 1, FAR + 2)), (Answer::Disbelieved(why), 0));
    assert_eq!(push(&mut other, &mut driver, numbered(0, 1, FAR + 1)), (Answer::Fresh, 1));
    driver.ask(&mut origin, 1, offer(&numbered(0, 1, FAR + 1)));
    // a member that knows nothing of the former life would not accept its numbers
    assert_eq!(origin.incarnation(), 2);
    assert_eq!(started(&mut origin, &mut other, &mut driver), 1);
    assert_eq!(started(&mut origin, &mut node(1), &mut driver), 1);
}

#[test]
fn a_made_up_history_does_not_cover_what_is_started_after_the_entry() {
    let (mut driver, mut origin) = (Driver::of(2), node(0));
    let mut newcomer = Gossip::newcomer(1, 1, Arc::new(GossipConfig::default()));
    let (token, to, _) = sends(&driver.tell(&mut newcomer, Input::Enter { through: None })).remove(0);
    let history = History { entered: true, ids: vec![numbered(0, 1, 1 << 30)], ..History::default() };
    driver.tell(&mut newcomer, Input::Answer { token, from: to, answer: Answer::Seen(history) });
    assert!(newcomer.has_entered());
    assert_eq!(started(&mut origin, &mut newcomer, &mut driver), 0, "it could be older than the entry");
    driver.now += Duration::from_secs(11);
    assert_eq!(started(&mut origin, &mut newcomer, &mut driver), 1);
}
