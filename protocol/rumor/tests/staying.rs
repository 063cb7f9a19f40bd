//! How a stay begins and ends, and which rumors it is owed.

use super::*;
use crate::tenure::Tenure;

const HOUR: Duration = Duration::from_hours(1);

/// Returns a node that has had this tenure for an hour, and its driver.
fn node_with(tenure: Tenure) -> (Driver, GossipNode) {
    let (mut driver, mut node) = (Driver::of(2), Gossip::newcomer(1, 1, Arc::new(GossipConfig::default())));
    node.follow(driver.now, tenure, || 0);
    driver.now += HOUR;
    (driver, node)
}

fn unlisted(is_own_view: bool) -> Tenure {
    Tenure::Unlisted { since: Duration::ZERO, is_own_view }
}

/// Pushes a rumor of this age in seconds, and returns whether it is run.
fn runs(driver: &mut Driver, node: &mut GossipNode, id: Id<u32>, age: u64) -> bool {
    let aged = Rumor { age: Duration::from_secs(age), ..rumor(id, 1) };
    performs(&driver.ask(node, 0, Request::Push(aged)).1) > 0
}

#[test]
fn no_comparison_and_no_question_of_a_newcomer_begins_a_stay() {
    let (mut driver, mut outsider) = node_with(unlisted(false));
    for request in [Request::Enter { after: None }, Request::Compare { hash: 7, after: None }] {
        let (_, out) = driver.ask(&mut outsider, 0, request);
        assert!(sends(&out).is_empty() && !outsider.is_in_group());
    }
    assert!(sends(&driver.tell(&mut outsider, Input::Timer(Timer::Tick))).is_empty());
}

#[test]
fn a_push_begins_a_stay_that_dates_from_an_own_view_or_else_from_that_rumor() {
    for is_own_view in [true, false] {
        let (mut driver, mut outsider) = node_with(unlisted(is_own_view));
        assert!(runs(&mut driver, &mut outsider, numbered(7, 1, 5), 1));
        assert_eq!(runs(&mut driver, &mut outsider, numbered(8, 1, 1), 60), is_own_view);
    }
}

#[test]
fn a_rumor_that_was_old_when_it_was_pushed_does_not_backdate_the_stay_of_a_guest() {
    let (mut driver, mut guest) = node_with(unlisted(false));
    assert!(!runs(&mut driver, &mut guest, numbered(7, 1, 5), 20));
    assert!(!runs(&mut driver, &mut guest, numbered(8, 1, 1), 4));
    assert!(runs(&mut driver, &mut guest, numbered(8, 1, 2), 0));
}

#[test]
fn a_removed_node_performs_nothing_and_its_next_stay_begins_when_it_is_listed_again() {
    let (mut driver, mut node) = node_with(Tenure::Removed);
    assert!(!runs(&mut driver, &mut node, numbered(7, 1, 1), 0));
    driver.now += Duration::from_secs(10);
    node.follow(driver.now, Tenure::listed_at(driver.now), || 0);
    assert!(!runs(&mut driver, &mut node, numbered(7, 1, 1), 10));
    assert!(runs(&mut driver, &mut node, numbered(7, 1, 2), 0));
}

#[test]
fn the_later_rumors_of_a_stream_are_owed_whatever_their_age() {
    let (mut driver, mut node) = node_with(Tenure::Removed);
    node.follow(driver.now, Tenure::listed_at(driver.now), || 0);
    assert!(runs(&mut driver, &mut node, numbered(7, 1, 3), 0));
    assert!(runs(&mut driver, &mut node, numbered(7, 1, 4), 60));
    assert!(!runs(&mut driver, &mut node, numbered(7, 1, 2), 60));
}
