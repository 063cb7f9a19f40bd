//! What the next process does with a stored ledger.

use std::collections::BTreeMap;

use super::{order::STREAM, *};
use crate::{
    lifecycle::Phase,
    own_membership::{Interruption, OwnMembership},
    rumor::streams::{SeenChange, StoredGossip},
};

/// Returns a process that continues with what is stored.
pub(super) fn process(me: u32, stored: &StoredGossip<u32>) -> GossipNode {
    let config = Arc::new(GossipConfig::default());
    let ledger = Ledger::restore(stored.clone(), HybridTime::ZERO, config.retained_age);
    Gossip::resume(me, config, ledger, Some(HybridTime::ZERO))
}

pub(super) fn store(node: &mut GossipNode, stored: &mut StoredGossip<u32>) {
    for change in node.ledger_mut().take_changes() {
        match change {
            SeenChange::Stream(stream, Some(record)) => drop(stored.streams.insert(stream, record)),
            SeenChange::Stream(stream, None) => drop(stored.streams.remove(&stream)),
            SeenChange::Streamless(id, Some(stamp)) => drop(stored.streamless.insert(id, stamp)),
            SeenChange::Streamless(id, None) => drop(stored.streamless.remove(&id)),
            SeenChange::Floors { floor, streamless_floor } => {
                stored.floor = floor;
                stored.streamless_floor = streamless_floor;
            }
            SeenChange::InheritanceEnded => stored.inherited.clear(),
        }
    }
}

#[test]
fn what_had_begun_is_a_gap_and_what_still_waited_runs() {
    let mut driver = Driver::of(1);
    let mut stored = StoredGossip::default();
    let mut former = process(0, &stored);
    assert_eq!(driver.push_all(&mut former, &[1, 2, 3, 4]).len(), 4);
    let ledger = former.ledger_mut();
    ledger.begin(&STREAM.rumor(1), 1);
    ledger.finish(&STREAM.rumor(1), 1);
    ledger.begin(&STREAM.rumor(2), 1);
    store(&mut former, &mut stored);

    // a process that ends before its report leaves that to the next one
    let mut brief = process(0, &stored);
    assert_eq!(driver.push_all(&mut brief, &[1, 2, 3]), NOTHING);
    store(&mut brief, &mut stored);

    let mut next = process(0, &stored);
    assert_eq!(driver.push_all(&mut next, &[4, 3, 2, 1]), NOTHING);
    next.report_interrupted();
    assert_eq!(deliveries(&driver.deliver(&mut next, Vec::new())), ["gap of 1", "run 3", "run 4"]);
}

#[test]
fn what_still_waited_after_the_end_of_its_stay_is_a_gap() {
    let mut driver = Driver::of(1);
    let mut stored = StoredGossip::default();
    let mut former = process(0, &stored);
    driver.push_all(&mut former, &[1, 2, 3]);
    assert!(former.follow(OwnMembership::NONE, None, Phase::Ready));
    former.ledger_mut().begin(&STREAM.rumor(1), 1);
    former.ledger_mut().finish(&STREAM.rumor(1), 1);
    store(&mut former, &mut stored);

    let mut next = process(0, &stored);
    next.report_interrupted();
    assert_eq!(deliveries(&driver.deliver(&mut next, Vec::new())), ["gap of 2"]);
    assert_eq!(driver.push_all(&mut next, &[2, 3, 4]), ["run 4"]);
}

#[test]
fn what_still_waited_is_a_gap_if_the_node_was_removed_while_it_was_down() {
    let mut driver = Driver::of(1);
    let mut stored = StoredGossip::default();
    let mut former = process(0, &stored);
    driver.push_all(&mut former, &[1, 2, 3]);
    store(&mut former, &mut stored);
    let removed = stored.end();

    let mut outside = process(0, &stored);
    assert!(outside.follow(OwnMembership::Removed { edit: Some(removed) }, None, Phase::Ready));
    assert_eq!(deliveries(&driver.deliver(&mut outside, Vec::new())), ["gap of 3"]);

    let mut back = process(0, &stored);
    assert!(back.note_interruption(Interruption { removed, returned: Some(removed.next()) }));
    assert_eq!(deliveries(&driver.deliver(&mut back, Vec::new())), ["gap of 3"]);
}

#[test]
fn a_rumor_that_still_waited_is_a_gap_if_nobody_has_it() {
    let mut driver = Driver::of(1);
    let mut stored = StoredGossip::default();
    let mut former = process(0, &stored);
    driver.push_all(&mut former, &[1, 2]);
    store(&mut former, &mut stored);
    let mut next = process(0, &stored);
    assert_eq!(deliveries(&driver.deliver(&mut next, Vec::new())), NOTHING);
    assert_eq!(driver.give_up(&mut next), ["gap of 2"]);
    store(&mut next, &mut stored);
    assert_eq!(driver.push_all(&mut process(0, &stored), &[1, 2, 3]), ["run 3"]);
}

#[test]
fn the_sequences_that_a_file_without_streams_names_do_not_run_again() {
    let inherited = BTreeMap::from([(STREAM, vec![0..=2, 4..=4])]);
    let mut driver = Driver::of(1);
    let mut stored = StoredGossip { inherited, ..StoredGossip::default() };
    let mut runs = |node: &mut GossipNode| {
        let pushes = (1..=5).map(|sequence| Rumor { previous: None, ..rumor(STREAM.rumor(sequence), 1) });
        Vec::from_iter(pushes.flat_map(|pushed| deliveries(&driver.ask(node, 7, Request::Push(pushed)).1)))
    };
    let mut upgraded = process(0, &stored);
    assert_eq!(runs(&mut upgraded), ["run 3", "run 5"]);
    for sequence in [3, 5] {
        upgraded.ledger_mut().begin(&STREAM.rumor(sequence), 1);
    }
    store(&mut upgraded, &mut stored);
    let mut next = process(0, &stored);
    assert_eq!(runs(&mut next), NOTHING);
    next.expire(Duration::from_mins(11));
    store(&mut next, &mut stored);
    assert!(stored.inherited.is_empty() && stored.streamless.is_empty(), "{stored:?}");
}
