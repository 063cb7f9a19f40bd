//! When a stay begins and ends, and which stamp it has.

use super::{order::STREAM, *};
use crate::{
    clock::Birth,
    lifecycle::Phase,
    own_membership::{Interruption, OwnMembership},
};

fn stamp(sequence: u64) -> HybridTime {
    position(sequence).stamp
}

fn born_at(sequence: u64) -> Option<Birth> {
    let born = stamp(sequence);
    Some(Birth { of_state: born, of_process: born, certain: born })
}

fn listed(since: u64, edit: u64) -> OwnMembership {
    OwnMembership::Listed { since: Duration::from_secs(since), edit: Some(stamp(edit)) }
}

fn outsider() -> GossipNode {
    Gossip::resume(0, Arc::default(), Ledger::default(), None)
}

#[test]
fn a_stay_has_the_later_of_its_edit_and_the_birth_and_keeps_that_stamp() {
    for (edit, birth) in [(3, 5), (5, 3)] {
        let mut member = outsider();
        assert!(member.follow(listed(1, edit), born_at(birth), Phase::Ready));
        assert!(!member.follow(listed(1, 9), born_at(birth), Phase::Ready));
        assert_eq!(member.stay(), Some(stamp(5)));
    }
}

#[test]
fn a_node_that_is_not_born_leaves_a_rumor_with_its_sender() {
    let (mut driver, mut member) = (Driver::of(1), outsider());
    member.follow(listed(1, 1), None, Phase::Ready);
    assert_eq!(driver.ask(&mut member, 7, Request::Push(rumor(STREAM.rumor(1), 1))).0, Answer::Busy);
    member.follow(listed(1, 1), born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[1]), ["run 1"]);
}

#[test]
fn the_rumors_in_doubt_after_a_lone_birth_are_a_gap() {
    let (mut driver, mut member) = (Driver::of(1), outsider());
    member.follow(listed(1, 1), born_at(2).map(|birth| Birth { certain: stamp(4), ..birth }), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[1, 2, 3, 4]), ["gap of 1", "gap of 1", "run 4"]);
}

#[test]
fn a_push_begins_the_stay_of_an_unlisted_node_at_its_own_put_or_else_at_that_rumor() {
    for (own_put, expected) in [(Some(stamp(2)), &["run 2", "run 3"][..]), (None, &["run 3"])] {
        let (mut driver, mut guest) = (Driver::of(1), outsider());
        guest.follow(OwnMembership::Unlisted { since: Duration::ZERO, own_put }, born_at(1), Phase::Ready);
        driver.ask(&mut guest, 7, Request::Compare { hash: 1, after: None, buckets: Vec::new() });
        assert!(!guest.is_in_group(), "a comparison does not say that its sender lists the node");
        assert_eq!(driver.push_all(&mut guest, &[3, 2, 1]), expected);
        driver.members.count = 2;
        let compares = !sends(&driver.tell(&mut guest, Input::Timer(Timer::Tick))).is_empty();
        assert_eq!(compares, own_put.is_some());
    }
}

#[test]
fn a_removal_runs_what_waits_and_the_cursor_outlasts_the_stay() {
    let (mut driver, mut member) = (Driver::of(1), outsider());
    member.follow(listed(1, 1), born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[1, 3]), ["run 1"]);
    assert!(member.follow(OwnMembership::NONE, born_at(1), Phase::Ready));
    assert_eq!(deliveries(&driver.deliver(&mut member, Vec::new())), ["gap of 1", "run 3"]);
    assert_eq!(driver.push_all(&mut member, &[4]), NOTHING);
    // a wrong clock has stamped the second edit
    member.follow(listed(2, 1), born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[1, 2, 3, 4]), ["run 4"]);
    member.follow(OwnMembership::NONE, born_at(1), Phase::Ready);
    member.follow(listed(3, 7), born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[6, 7, 5]), ["run 7"]);
}

#[test]
fn a_removal_leaves_later_rumors_and_the_holes_before_them_to_the_next_stay() {
    let (mut driver, mut member) = (Driver::of(1), outsider());
    member.follow(listed(1, 1), born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[1, 5]), ["run 1"]);
    assert!(member.follow(OwnMembership::Removed { edit: Some(stamp(2)) }, born_at(1), Phase::Ready));
    assert_eq!(deliveries(&driver.deliver(&mut member, Vec::new())), NOTHING);
    assert_eq!(member.held_back(), 0);
    member.follow(listed(2, 4), born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[5, 4]), ["run 4", "run 5"]);
}

#[test]
fn an_interruption_runs_what_has_come_and_leaves_the_later_rumors_to_the_next_stay() {
    let (mut driver, mut member) = (Driver::of(1), outsider());
    member.follow(listed(1, 1), born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut member, &[1, 3, 7]), ["run 1"]);
    let interruption = Interruption { removed: stamp(4), returned: Some(stamp(6)) };
    assert!(member.note_interruption(interruption) && !member.note_interruption(interruption));
    assert_eq!(deliveries(&driver.deliver(&mut member, Vec::new())), ["gap of 1", "run 3"]);
    assert_eq!(driver.push_all(&mut member, &[4, 5, 6]), ["run 6", "run 7"]);
    assert!(!member.follow(listed(1, 1), born_at(1), Phase::Ready));
}

#[test]
fn the_earliest_return_after_a_removal_begins_the_stay() {
    let mut member = outsider();
    member.follow(listed(1, 1), born_at(1).map(|birth| Birth { of_process: stamp(9), ..birth }), Phase::Ready);
    let stays = [None, Some(7), Some(5), Some(7), None].map(|returned| {
        member.note_interruption(Interruption { removed: stamp(4), returned: returned.map(stamp) });
        member.stay().unwrap()
    });
    assert_eq!(stays, [9, 7, 5, 5, 5].map(stamp));
}

#[test]
fn a_guest_that_hands_out_its_own_rumors_fetches_none() {
    let (mut driver, mut guest) = (Driver::of(2), outsider());
    guest.follow(OwnMembership::Unlisted { since: Duration::ZERO, own_put: None }, born_at(1), Phase::Ready);
    assert_eq!(driver.push_all(&mut guest, &[1]), ["run 1"]);
    driver.broadcast(&mut guest, 10);
    driver.now += Duration::from_secs(10);
    let comparison = driver.comparison(&mut guest);
    let held = vec![Stretch::Numbered { origin: STREAM.origin, token: STREAM.token, first: 1, last: 2 }];
    driver.answer(&mut guest, &comparison, Answer::Differs(Page { held, ..Page::default() }));
    assert_eq!(guest.load().wanted, 0);
}

#[test]
fn a_restarted_node_takes_no_rumor_until_it_has_heard_of_the_edits_that_it_has_missed() {
    let mut driver = Driver::of(2);
    let mut member: GossipNode = Gossip::resume(0, Arc::default(), Ledger::default(), Some(stamp(1)));
    let birth = born_at(1).map(|birth| Birth { of_process: stamp(9), ..birth });
    member.follow(listed(0, 1), birth, Phase::Starting);
    // this push has overtaken the removal
    assert_eq!(driver.ask(&mut member, 7, Request::Push(rumor(STREAM.rumor(3), 3))).0, Answer::Busy);
    driver.ask(&mut member, 1, Request::Offer([STREAM.rumor(3)].into()));
    assert_eq!(member.load().wanted, 0);
    assert!(!member.note_interruption(Interruption { removed: stamp(2), returned: None }));
    member.follow(listed(0, 1), birth, Phase::CatchingUp);
    assert!(member.note_interruption(Interruption { removed: stamp(2), returned: Some(stamp(4)) }));
    assert_eq!(driver.push_all(&mut member, &[3, 4]), ["run 4"]);
}

#[test]
fn an_own_rumor_that_comes_back_to_a_sender_outside_does_not_date_its_stay() {
    let (mut driver, mut guest) = (Driver::of(2), outsider());
    guest.follow(OwnMembership::Unlisted { since: Duration::ZERO, own_put: None }, born_at(1), Phase::Ready);
    driver.now += Duration::from_secs(10);
    driver.ask(&mut guest, 1, Request::Push(rumor(StreamId { origin: 0, ..STREAM }.rumor(1), 1)));
    assert!(guest.stay() > Some(stamp(2)), "{:?}", guest.stay());
}

#[test]
fn a_push_that_overtakes_the_edit_begins_the_stay_with_that_edit() {
    let (mut driver, mut guest) = (Driver::of(1), outsider());
    guest.follow(OwnMembership::Unlisted { since: Duration::ZERO, own_put: None }, born_at(1), Phase::Ready);
    guest.note_listing(stamp(3));
    assert_eq!(driver.push_all(&mut guest, &[2, 3]), ["run 3"]);
}
