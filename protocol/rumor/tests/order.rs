//! What the cursors run, skip and report.

use proptest::prelude::*;

use super::*;
use crate::rumor::streams::Hole;

pub(super) const STREAM: StreamId<u32> = StreamId { origin: 7, token: 1 };

impl Driver {
    /// Pushes rumors of [`STREAM`], and returns what the node does with its streams.
    pub(super) fn push_all(&mut self, node: &mut GossipNode, sequences: &[u64]) -> Vec<String> {
        let pushes = sequences.iter().map(|sequence| Request::Push(rumor(STREAM.rumor(*sequence), 1)));
        pushes.flat_map(|push| deliveries(&self.ask(node, 7, push).1)).collect()
    }

    pub(super) fn tell_head(&mut self, node: &mut GossipNode, stream: StreamId<u32>, sequence: u64) -> Vec<String> {
        let head = Head { stream, service: "".into(), position: position(sequence) };
        node.take_heads(&self.members, &[head]);
        deliveries(&self.deliver(node, Vec::new()))
    }

    pub(super) fn give_up(&mut self, node: &mut GossipNode) -> Vec<String> {
        for (stream, hole) in Vec::from_iter(node.order.holes()) {
            node.order.give_up(stream, hole.end);
        }
        deliveries(&self.deliver(node, Vec::new()))
    }
}

/// Returns a node whose stay begins with the rumor of this sequence.
fn entered_at(sequence: u64, change: impl FnOnce(&mut GossipConfig)) -> GossipNode {
    let mut config = GossipConfig::default();
    change(&mut config);
    Gossip::resume(0, Arc::new(config), Ledger::default(), Some(position(sequence).stamp))
}

#[test]
fn a_rumor_waits_for_the_earlier_ones_of_its_stream_and_for_no_other() {
    let (mut driver, mut member) = (Driver::of(1), node(0));
    assert_eq!(driver.push_all(&mut member, &[1, 3, 4]), ["run 1"]);
    assert_eq!(Vec::from_iter(member.order.holes()), [(STREAM, Hole { first: 2, end: position(2) })]);
    let (_, out) = driver.ask(&mut member, 7, Request::Push(rumor(numbered(7, 2, 1), 1)));
    assert_eq!(deliveries(&out), ["run 1"]);
    assert_eq!(driver.push_all(&mut member, &[2, 3, 1]), ["run 2", "run 3", "run 4"]);
}

#[test]
fn a_hole_that_is_given_up_is_a_gap_and_its_rumors_never_run() {
    let (mut driver, mut member) = (Driver::of(1), node(0));
    assert_eq!(driver.push_all(&mut member, &[1, 4]), ["run 1"]);
    assert_eq!(driver.tell_head(&mut member, STREAM, 7), NOTHING);
    assert_eq!(driver.give_up(&mut member), ["gap of 2", "run 4"]);
    assert_eq!(driver.give_up(&mut member), ["gap of 3"]);
    assert_eq!(driver.push_all(&mut member, &[2, 5, 7, 8]), ["run 8"]);
}

#[test]
fn a_newcomer_skips_what_precedes_its_stay_and_waits_only_for_the_rest() {
    let (mut driver, mut newcomer) = (Driver::of(1), entered_at(5, |_| {}));
    assert_eq!(driver.push_all(&mut newcomer, &[3, 6]), NOTHING);
    assert_eq!(driver.push_all(&mut newcomer, &[5, 4, 1]), ["run 5", "run 6"]);
    assert_eq!(newcomer.load().retained, 5, "it holds the earlier ones for others");
}

#[test]
fn a_newcomer_runs_the_rumors_with_replay_in_order_and_reports_no_gap_for_them() {
    let (mut driver, mut newcomer) = (Driver::of(1), entered_at(5, |config| config.replay = true));
    assert_eq!(driver.push_all(&mut newcomer, &[5, 3, 4]), NOTHING);
    assert_eq!(driver.give_up(&mut newcomer), ["run 3", "run 4", "run 5"]);
    assert_eq!(driver.push_all(&mut newcomer, &[1, 2]), NOTHING);
}

#[test]
fn a_full_table_drops_the_lowest_stream_and_nothing_below_its_floor_runs() {
    let (mut driver, mut member) = (Driver::of(1), node_with(0, |config| config.streams = 2));
    assert_eq!(driver.push_all(&mut member, &[1, 2]), ["run 1", "run 2"]);
    for token in [2, 3] {
        let later = Rumor { stamp: position(3).stamp, ..rumor(numbered(7, token, 1), 1) };
        assert_eq!(deliveries(&driver.ask(&mut member, 7, Request::Push(later)).1), ["run 1"]);
    }
    assert_eq!((member.load().streams, member.take_overflows()), (2, 0));
    member.release(0);
    assert_eq!(driver.push_all(&mut member, &[1, 2, 4, 3]), ["run 3", "run 4"]);
    assert!(member.take_overflows() > 0);
}

#[test]
fn few_streams_outlast_their_rumors_and_none_that_is_dropped_runs_again() {
    let (mut driver, mut member) = (Driver::of(1), node_with(0, |config| config.past_streams = 2));
    let first_of = |token| Rumor { stamp: position(token).stamp, ..rumor(numbered(7, token, 1), 1) };
    for token in 1..=5 {
        assert_eq!(performs(&driver.ask(&mut member, 7, Request::Push(first_of(token))).1), 1);
    }
    driver.tell(&mut member, Input::Timer(Timer::Tick));
    assert_eq!(member.load().streams, 5);
    driver.now += Duration::from_mins(11);
    driver.tell(&mut member, Input::Timer(Timer::Tick));
    assert_eq!((member.load().streams, member.take_overflows()), (2, 0));
    for token in 1..=5 {
        assert_eq!(performs(&driver.ask(&mut member, 7, Request::Push(first_of(token))).1), 0);
    }
}

#[test]
fn ids_without_a_stream_expire_and_a_dropped_one_does_not_run_again() {
    let (mut driver, mut member) = (Driver::of(1), node_with(0, |config| config.streamless_ids = 2));
    let mut push = |member: &mut GossipNode, number: u64| {
        driver.now += Duration::from_secs(1);
        let pushed = Rumor { stamp: position(number).stamp, ..rumor(Id::Opaque(number.to_string().into()), 1) };
        performs(&driver.ask(member, 7, Request::Push(pushed)).1)
    };
    assert_eq!([1, 2, 2, 3, 4].map(|number| push(&mut member, number)), [1, 1, 0, 1, 1]);
    member.release(0);
    assert_eq!([1, 2, 3, 5].map(|number| push(&mut member, number)), [0, 0, 0, 1]);
    assert_eq!(member.load().streamless_ids, 2);
    member.expire(Duration::from_mins(11));
    assert_eq!(member.load().streamless_ids, 0);
}

#[test]
fn a_rumor_without_a_stream_is_new_once_although_its_token_names_one() {
    let (mut driver, mut member) = (Driver::of(1), node(0));
    driver.push_all(&mut member, &[1]);
    let push = Request::Push(Rumor { previous: None, ..rumor(STREAM.rumor(5), 1) });
    assert_eq!([(); 2].map(|()| driver.ask(&mut member, 7, push.clone()).0), [Answer::Fresh, Answer::Had]);
}

#[test]
fn a_comparison_brings_the_heads_of_rumors_that_nobody_holds() {
    let (mut driver, mut member, mut peer) = (Driver::of(2), node(0), node(1));
    for token in 1..=100 {
        for node in [&mut member, &mut peer] {
            driver.ask(node, 7, Request::Push(rumor(numbered(7, token, 1), 9)));
        }
    }
    driver.push_all(&mut peer, &[2, 3]);
    driver.now += Duration::from_mins(11);
    let first = driver.comparison(&mut member);
    std::assert_matches!(&first.2, Request::Compare { buckets, .. } if buckets.is_empty());
    let (answer, _) = driver.ask(&mut peer, 0, first.2.clone());
    driver.answer(&mut member, &first, answer);
    let compare = driver.comparison(&mut member);
    let (answer, _) = driver.ask(&mut peer, 0, compare.2.clone());
    let Answer::Differs(page) = &answer else { panic!("{answer:?}") };
    assert!(page.held.is_empty() && page.heads.len() < 50, "{page:?}");
    driver.answer(&mut member, &compare, answer);
    assert_eq!(driver.give_up(&mut member), ["gap of 2"]);
    assert_eq!(member.hash(driver.now), peer.hash(driver.now));
}

#[derive(Clone, Debug)]
enum Event {
    Push(u64, u64),
    Head(u64, u64),
    GiveUp,
    Release,
}

const LAST: u64 = 12;

fn events(streams: u64) -> impl Strategy<Value = Vec<Event>> {
    let place = (1..=streams, 1..=LAST);
    let event = prop_oneof![
        12 => place.clone().prop_map(|(token, sequence)| Event::Push(token, sequence)),
        2 => place.prop_map(|(token, sequence)| Event::Head(token, sequence)),
        1 => Just(Event::GiveUp),
        1 => Just(Event::Release),
    ];
    proptest::collection::vec(event, 0..120)
}

/// Returns the rumors that a member runs, and how many it reports as gaps, until it knows the ends of all streams.
fn play(mut member: GossipNode, streams: u64, events: Vec<Event>) -> (Vec<Id<u32>>, u64) {
    let mut driver = Driver::of(1);
    let ends = (1..=streams).map(|token| Event::Head(token, LAST));
    let mut out = Vec::new();
    for event in events.into_iter().chain(ends).chain(std::iter::repeat_n(Event::GiveUp, LAST as usize)) {
        match event {
            Event::Push(token, sequence) => {
                let push = Request::Push(rumor(numbered(7, token, sequence), 1));
                member.respond(&mut driver.context(), Some(7), push, &mut out);
            }
            Event::Head(token, sequence) => {
                let head =
                    Head { stream: StreamId { origin: 7, token }, service: "".into(), position: position(sequence) };
                member.take_heads(&driver.members, &[head]);
            }
            Event::GiveUp => {
                for (stream, hole) in Vec::from_iter(member.order.holes()) {
                    member.order.give_up(stream, hole.end);
                }
            }
            Event::Release => member.release(0),
        }
        out = driver.deliver(&mut member, out);
    }
    let (mut run, mut missed) = (Vec::new(), 0);
    for output in out {
        match output {
            Output::Perform { id, .. } => run.push(id),
            Output::Gap(gap) => missed += gap.missed,
            _ => {}
        }
    }
    (run, missed)
}

fn rises_in_each_stream(run: &[Id<u32>]) -> bool {
    let mut last = std::collections::BTreeMap::new();
    run.iter().filter_map(Id::place).all(|(stream, sequence)| last.insert(stream, sequence) < Some(sequence))
}

proptest! {
    #![proptest_config(crate::properties::seeded(256))]

    #[test]
    fn each_rumor_of_a_stay_runs_once_and_in_order_or_is_a_gap(events in events(3), first in 1..=LAST) {
        let (run, missed) = play(entered_at(first, |_| {}), 3, events);
        prop_assert!(rises_in_each_stream(&run), "{run:?}");
        prop_assert!(run.iter().filter_map(Id::place).all(|(_, sequence)| sequence >= first), "{run:?}");
        // a hole across the beginning of the stay counts as a whole
        let accounted = run.len() as u64 + missed;
        prop_assert!((3 * (LAST - first + 1)..=3 * LAST).contains(&accounted), "{run:?} and {missed}");
    }

    #[test]
    fn no_rumor_runs_twice_or_out_of_order_however_small_the_table(events in events(6), streams in 1usize..4) {
        let (run, _) = play(node_with(0, |config| config.streams = streams), 6, events);
        prop_assert!(rises_in_each_stream(&run), "{run:?}");
    }
}
