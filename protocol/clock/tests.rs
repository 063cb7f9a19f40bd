use super::*;

const START: u64 = 1_700_000_000_000_000;
const SECOND: u64 = 1_000_000;
const DAY: u64 = 86_400 * SECOND;

/// Returns the clocks of a machine so many seconds after its node has started at this time of day.
fn after(start: u64, seconds: u64) -> LocalTime {
    LocalTime { uptime: Duration::from_secs(seconds), of_day: start + seconds * SECOND }
}

fn shown(time: u64) -> ClockReading {
    ClockReading { stamp: HybridTime(time), of_day: time }
}

/// Returns the clock of a node whose peers have answered at its start, with these times.
fn joined(start: u64, peers: &[u64]) -> HybridClock {
    let mut clock = HybridClock::default();
    for (peer, time) in (1..).zip(peers) {
        clock.hear_answer(after(start, 0), peer, Duration::ZERO, shown(*time));
    }
    clock
}

#[test]
fn a_newcomer_with_a_wrong_clock_is_born_at_the_time_of_its_seed() {
    for start in [START - 3_650 * DAY, START - SECOND, START + SECOND, START + DAY] {
        let mut clock = HybridClock::default();
        assert_eq!(clock.reading(after(start, 0)).stamp, HybridTime::ZERO);
        clock.hear_answer(after(start, 0), 1, Duration::ZERO, shown(START));
        assert_eq!(clock.birth().unwrap().of_state, HybridTime(START));
        clock.hear_answer(after(start, 0), 2, Duration::ZERO, shown(START));
        assert_eq!(clock.read(after(start, 9)), HybridTime(START + 9 * SECOND));
    }
}

#[test]
fn a_slow_newcomer_that_answers_before_the_seed_does_not_stamp_the_birth() {
    let mut clock = HybridClock::default();
    let unborn = HybridClock::default().reading(after(START - DAY, 0));
    clock.hear_answer(after(START, 0), 1, Duration::ZERO, unborn);
    assert_eq!(clock.birth(), None);
    clock.hear_answer(after(START, 1), 2, Duration::ZERO, shown(START + SECOND));
    assert_eq!(clock.birth().unwrap().of_state, HybridTime(START + SECOND));
}

#[test]
fn a_delayed_answer_of_an_equal_clock_corrects_nothing() {
    for read_after in [0, 7, 30] {
        let mut clock = HybridClock::default();
        clock.hear_answer(after(START, 30), 1, Duration::ZERO, shown(START + read_after * SECOND));
        assert_eq!(clock.read(after(START, 31)), HybridTime(START + 31 * SECOND));
    }
}

#[test]
fn a_clock_that_jumps_follows_its_peers() {
    let mut clock = joined(START, &[START, START]);
    assert_eq!(clock.read(after(START + DAY, 1)), HybridTime(START + SECOND));
    assert_eq!(clock.read(after(START - DAY, 2)), HybridTime(START + 2 * SECOND));
}

#[test]
fn a_raised_clock_waits_for_the_time_of_day() {
    let mut clock = joined(START, &[START]);
    clock.hear(after(START, 1), shown(START + 60 * SECOND));
    let readings = [2, 59, 61].map(|seconds| (clock.read(after(START, seconds)).0 - START) / SECOND);
    assert_eq!(readings, [60, 60, 61]);
}

#[test]
fn a_time_that_leaves_no_room_for_later_ones_is_not_believed() {
    let mut clock = joined(START, &[START]);
    clock.hear(after(START, 1), shown(u64::MAX));
    assert_eq!(clock.read(after(START, 1)), HybridTime(START + SECOND));
}

#[test]
fn a_lone_birth_is_in_doubt_although_its_slow_clock_was_set_before_the_first_peer_came() {
    let mut clock = HybridClock::default();
    clock.be_born(after(START - DAY, 0));
    clock.hear(after(START, 10), shown(START + 10 * SECOND));
    assert_eq!(clock.birth().unwrap().certain, HybridTime(START));
}

#[test]
fn the_first_peer_puts_a_lone_birth_in_doubt_only_if_it_is_ahead() {
    let doubt = |mut clock: HybridClock, reading| {
        clock.be_born(after(START, 0));
        clock.hear(after(START, 10), reading);
        clock.hear(after(START, 11), shown(START + DAY));
        let birth = clock.birth().unwrap();
        (birth.certain.0 - birth.of_state.0) / SECOND
    };
    assert_eq!(doubt(HybridClock::default(), shown(START + 10 * SECOND)), 0);
    assert_eq!(doubt(HybridClock::default(), shown(START - DAY)), 0);
    assert_eq!(doubt(HybridClock::default(), shown(START + 70 * SECOND)), 60);
    let raised = ClockReading { stamp: HybridTime(START + 70 * SECOND), of_day: START + 10 * SECOND };
    assert_eq!(doubt(HybridClock::default(), raised), 70);
    assert_eq!(doubt(HybridClock::continuing(HybridTime(START - DAY)), shown(START + 70 * SECOND)), 0);
}
