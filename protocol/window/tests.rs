use proptest::prelude::*;

use super::*;

const BATCH: usize = 32 << 10;
const TRIP: Duration = Duration::from_millis(600);

/// Sends all batches that may leave, and lets the receiver take them. Returns their bytes.
fn round_trip(sender: &mut SendWindow<()>, receiver: &mut ReceiveWindow, now: Duration, room: usize) -> usize {
    let count = std::iter::from_fn(|| sender.send(now, BatchSize::Any, || Some(((), BATCH))).map(drop)).count();
    for _ in 0..count {
        receiver.take(now, BATCH);
        sender.answered(now, receiver.update(now, room));
    }
    count * BATCH
}

#[test]
fn credit_grows_to_its_bound_within_few_round_trips_and_lapses_when_it_is_not_used() {
    let (mut sender, mut receiver) = Default::default();
    let carried = Vec::from_iter((0..20).map(|trip| round_trip(&mut sender, &mut receiver, TRIP * trip, usize::MAX)));
    assert!(carried[0] == BATCH && carried[8..].iter().all(|bytes| *bytes == MAX_CREDIT), "{carried:?}");
    assert_eq!(round_trip(&mut sender, &mut receiver, TRIP * 30, usize::MAX), FIRST_CREDIT);
    assert_eq!(round_trip(&mut sender, &mut receiver, TRIP * 31, usize::MAX), 2 * FIRST_CREDIT);
}

#[test]
fn a_receiver_without_room_gets_one_batch_at_a_time() {
    let (mut sender, mut receiver) = Default::default();
    assert!((0..5).all(|trip| round_trip(&mut sender, &mut receiver, TRIP * trip, 0) == BATCH));
}

#[test]
fn full_batches_use_the_credit_that_small_ones_leave() {
    let mut sender = SendWindow::with_credit(TRIP, MAX_CREDIT);
    let mut count_sent =
        |size, bytes| std::iter::from_fn(|| sender.send(TRIP, size, || Some(((), bytes))).map(drop)).count();
    assert_eq!(count_sent(BatchSize::Any, 0), MAX_BATCHES);
    assert_eq!(count_sent(BatchSize::Full, 2 * BATCH), MAX_CREDIT / (2 * BATCH));
}

#[derive(Clone, Debug)]
enum WindowEvent {
    Send,
    /// The request at this place among those under way arrives, and its answer does too, or not.
    Arrive(usize, bool),
    Lose(usize),
}

fn events() -> impl Strategy<Value = Vec<WindowEvent>> {
    let place = || prop_oneof![6 => Just(0), 1 => 0..8_usize];
    let event = prop_oneof![
        6 => Just(WindowEvent::Send),
        6 => (place(), prop::bool::weighted(0.9)).prop_map(|(place, is_answered)| WindowEvent::Arrive(place, is_answered)),
        1 => place().prop_map(WindowEvent::Lose),
    ];
    prop::collection::vec(event, 0..200)
}

/// Both ends of a stream whose batches are their own numbers.
#[derive(Default)]
struct StreamEnds {
    sender: SendWindow<u64>,
    receiver: ReceiveWindow,
    under_way: Vec<(u64, u64)>,
    taken: Vec<u64>,
    acknowledged: Vec<u64>,
}

impl StreamEnds {
    fn send(&mut self, new: Option<u64>) {
        let sent = self.sender.send(TRIP, BatchSize::Any, || Some((new?, BATCH)));
        self.under_way.extend(sent.map(|(number, batch)| (number, *batch)));
    }

    fn happen(&mut self, event: &WindowEvent) {
        match *event {
            WindowEvent::Send => self.send(Some(self.sender.end())),
            WindowEvent::Arrive(place, _) | WindowEvent::Lose(place) if place >= self.under_way.len() => {}
            WindowEvent::Lose(place) => self.sender.failed(self.under_way.remove(place).0, Fate::Unknown),
            WindowEvent::Arrive(place, is_answered) => {
                let (number, batch) = self.under_way.remove(place);
                let is_behind_gap = number > self.receiver.next();
                if number == self.receiver.next() {
                    self.receiver.take(TRIP, BATCH);
                    self.taken.push(batch);
                }
                if is_behind_gap || !is_answered {
                    return self.sender.failed(number, if is_answered { Fate::Undelivered } else { Fate::Unknown });
                }
                self.acknowledged.extend(self.sender.answered(TRIP, self.receiver.update(TRIP, usize::MAX)));
            }
        }
    }
}

proptest! {
    #![proptest_config(crate::properties::seeded(256))]

    #[test]
    fn under_any_failures_each_batch_is_taken_once_and_in_order(events in events()) {
        let mut pair = StreamEnds::default();
        for event in &events {
            pair.happen(event);
            prop_assert!(pair.taken.starts_with(&pair.acknowledged));
        }
        for _ in 0..1_000 {
            pair.send(None);
            pair.happen(&WindowEvent::Arrive(0, true));
        }
        let all = Vec::from_iter(0..pair.sender.end());
        prop_assert_eq!((&pair.taken, &pair.acknowledged), (&all, &all));
    }

    #[test]
    fn a_stream_that_ends_knows_which_batches_the_receiver_lacks(events in events()) {
        let mut pair = StreamEnds::default();
        for event in &events { pair.happen(event); }
        for (number, _, fate) in pair.sender.into_batches() {
            prop_assert!(fate == Fate::Unknown || number >= pair.receiver.next(), "{number} is {fate:?}");
        }
    }
}
