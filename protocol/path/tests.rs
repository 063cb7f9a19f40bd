use super::*;
use crate::call::{CallError, ErrorKind};

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

/// Paths with a clock.
#[derive(Default)]
struct ClockedPaths {
    paths: Paths<u32>,
    now: Duration,
}

impl ClockedPaths {
    /// Has had answers from ten peers after this time.
    fn at_distance(round_trip: u64) -> ClockedPaths {
        let mut node = ClockedPaths::default();
        (0..10).for_each(|peer| node.answer(peer, round_trip));
        node
    }

    fn answer(&mut self, peer: u32, took: u64) {
        self.now += ms(took);
        self.paths.note_round_trip(self.now, peer, self.now - ms(took), Duration::ZERO);
    }

    fn time_out(&mut self, peer: u32) {
        self.now += ms(2_000);
        self.paths.note(self.now, peer, self.now - ms(2_000), Outcome::Silent);
    }

    fn hedge(&self, peer: u32) -> Duration {
        self.paths.patience(Some(peer)).hedge()
    }

    fn is_stalled(&self, peer: u32) -> bool {
        self.paths.stalled().is_some_and(|stalled| stalled.contains(&peer))
    }
}

#[test]
fn waits_follow_the_round_trip_also_of_a_peer_without_a_record() {
    assert_eq!(ClockedPaths::default().hedge(1), ms(200));
    for (round_trip, waits) in
        [(1, [21, 200, 800, 2_000]), (80, [100, 200, 800, 2_000]), (600, [750, 750, 3_000, 3_000])]
    {
        let mut node = ClockedPaths::at_distance(round_trip);
        (0..30).for_each(|_| node.answer(1, round_trip));
        for peer in [1, 99] {
            let patience = node.paths.patience(Some(peer));
            assert_eq!(
                [patience.hedge(), patience.stall(), patience.timeout(), patience.long_timeout()],
                waits.map(ms)
            );
        }
    }
}

#[test]
fn one_late_peer_changes_no_wait_and_several_make_all_longer() {
    let mut node = ClockedPaths::at_distance(1);
    (0..2).for_each(|_| node.answer(1, 700));
    assert_eq!([node.hedge(1), node.hedge(2)], [ms(21); 2]);
    (2..4).for_each(|peer| node.answer(peer, 300));
    assert!(node.hedge(5) > ms(300));
    (0..40).for_each(|peer| node.answer(peer, 1));
    assert_eq!(node.hedge(5), ms(21));
}

#[test]
fn peers_that_answer_late_together_change_waits_little_if_others_were_timely() {
    let mut node = ClockedPaths::at_distance(1);
    let sent = node.now;
    node.answer(0, 1);
    for peer in 1..4 {
        node.paths.note_round_trip(sent + ms(700), peer, sent, Duration::ZERO);
    }
    assert!(node.hedge(5) < ms(45), "{:?}", node.hedge(5));
}

#[test]
fn one_hiccup_of_the_process_restarts_the_waits_and_a_second_one_makes_them_longer() {
    let node = ClockedPaths::at_distance(1);
    for late in [600, 300] {
        node.paths.note_timer(ms(10_000), ms(late));
    }
    assert_eq!((node.hedge(1), node.paths.patience(Some(1)).resumed), (ms(21), ms(10_000)));
    node.paths.note_timer(ms(11_000), ms(300));
    assert!(node.hedge(1) > ms(300));
}

#[test]
fn timely_answers_refill_the_budget_of_hedges() {
    let mut node = ClockedPaths::at_distance(1);
    let hedges = |node: &ClockedPaths| std::iter::from_fn(|| node.paths.take_hedge(ms(5)).then_some(())).count();
    assert!(!node.paths.take_hedge(node.now), "nobody has answered since");
    assert_eq!(hedges(&node), 8);
    (0..40).for_each(|_| node.answer(1, 1));
    assert_eq!(hedges(&node), 2);
}

#[test]
fn a_path_stalls_by_silence_and_moves_by_a_direct_answer() {
    let mut node = ClockedPaths::at_distance(1);
    node.time_out(1);
    node.paths.note_detour(node.now, 1, 2);
    node.paths.note(node.now, 1, node.now, Outcome::Refused);
    assert_eq!((node.is_stalled(1), node.paths.via(1)), (true, Some(2)));
    assert_eq!([9_000, 10_000].map(|later| node.paths.is_avoided(node.now + ms(later), 1)), [true, false]);
    node.answer(1, 1);
    assert_eq!((node.paths.stalled(), node.paths.via(1)), (None, None));
    // the handler of an earlier request is slow
    node.paths.note(node.now + ms(2_000), 1, node.now - ms(1), Outcome::Silent);
    assert!(!node.is_stalled(1));
}

#[test]
fn a_pause_of_the_node_stalls_no_path_whichever_it_notices_first() {
    let mut node = ClockedPaths::at_distance(1);
    node.time_out(1);
    node.now += ms(100);
    let began = node.now;
    node.time_out(2);
    node.paths.note_timer(node.now, node.now - began);
    node.paths.note(node.now, 3, began, Outcome::Silent);
    node.paths.note_round_trip(node.now, 4, began, Duration::ZERO);
    assert_eq!([1, 2, 3].map(|peer| node.is_stalled(peer)), [true, false, false]);
    assert_eq!(node.paths.last_round_trip(4), Some(ms(1)));
}

#[test]
fn a_zone_is_cut_off_while_two_members_are_silent_and_none_answers() {
    let mut node = ClockedPaths::at_distance(1);
    (0..2).for_each(|_| node.time_out(1));
    assert!(!node.paths.is_zone_cut_off(5));
    node.time_out(2);
    assert!(node.paths.is_zone_cut_off(5));
    node.answer(3, 1);
    assert!(!node.paths.is_zone_cut_off(5));
}

#[test]
fn the_table_is_bounded() {
    let mut node = ClockedPaths::default();
    for peer in 0..2 * MAX_PATHS as u32 {
        node.answer(peer, 1);
        assert_eq!(node.paths.last_round_trip(peer), Some(ms(1)));
        node.time_out(peer);
    }
    let table = node.paths.table();
    assert_eq!((table.paths.len(), table.stalls.len()), (MAX_PATHS, MAX_PATHS));
    assert!(table.paths.is_sorted_by_key(|path| path.peer));
}

#[test]
fn an_error_of_a_handler_is_an_answer_whatever_its_kind() {
    for (why, outcome) in [
        (CallError::new(ErrorKind::Busy, ""), Outcome::Busy),
        (CallError::new(ErrorKind::UnknownGroup, ""), Outcome::Declined),
        (CallError::new(ErrorKind::UnknownMethod, ""), Outcome::Unsupported),
        (CallError::stopping(""), Outcome::Ending),
        (CallError::refused(""), Outcome::Refused),
        (CallError::new(ErrorKind::Unreachable, ""), Outcome::Silent),
        (CallError::new(ErrorKind::DeadlineExceeded, ""), Outcome::Silent),
    ] {
        assert_eq!([Outcome::of_error(&why), Outcome::of_error(&why.of_handler())], [outcome, Outcome::Answered]);
    }
}
