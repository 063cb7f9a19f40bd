use proptest::prelude::*;

use super::*;

const BATCH: usize = 32 << 10;
const TRIP: Duration = Duration::from_millis(600);

/// Sends all batches that may leave, and lets the receiver pass them on. Returns their bytes.
fn round_trip(sender: &mut SendWindow<()>, receiver: &mut ReceiveWindow, now: Duration, room: usize) -> usize {
    let tickets =
        Vec::from_iter(std::iter::from_fn(|| Some(sender.send(now, BatchSize::Any, || Some(((), 1, BATCH)))?.0)));
    for ticket in &tickets {
        receiver.take(ticket.end);
        receiver.pass(now, ticket.end, BATCH);
        sender.answered(now, *ticket, receiver.update(now, room));
    }
    tickets.len() * BATCH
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
        |size, bytes| std::iter::from_fn(|| sender.send(TRIP, size, || Some(((), 1, bytes))).map(drop)).count();
    assert_eq!(count_sent(BatchSize::Any, 0), MAX_BATCHES);
    assert_eq!(count_sent(BatchSize::Full, 2 * BATCH), MAX_CREDIT / (2 * BATCH));
}

#[test]
fn a_closed_receiver_gives_back_all_that_it_has_not_passed_on_even_if_an_older_answer_comes_last() {
    let mut sender = SendWindow::with_credit(TRIP, MAX_CREDIT);
    let mut receiver = ReceiveWindow::default();
    let tickets = [0, 1, 2].map(|batch| sender.send(TRIP, BatchSize::Any, || Some((batch, 1, 1))).unwrap().0);
    receiver.take(3);
    let older = receiver.update(TRIP, usize::MAX);
    receiver.pass(TRIP, 1, 1);
    receiver.close();
    assert_eq!(sender.answered(TRIP, tickets[0], receiver.update(TRIP, usize::MAX)), [0]);
    sender.failed(tickets[1], true);
    assert!(sender.answered(TRIP, tickets[2], older).is_empty());
    assert!(sender.is_closed() && !sender.has_room(TRIP) && sender.ask().is_none());
    assert!(sender.into_batches().eq([(1, Fate::Undelivered), (2, Fate::Undelivered)]));
}

#[derive(Clone, Debug)]
enum WindowEvent {
    Send(u64),
    /// The request at this place among those under way arrives, and its answer does too, or not.
    Arrive(usize, bool),
    Lose(usize),
    Pass,
}

fn events() -> impl Strategy<Value = Vec<WindowEvent>> {
    let place = || prop_oneof![6 => Just(0), 1 => 0..8_usize];
    let event = prop_oneof![
        6 => (1..4_u64).prop_map(WindowEvent::Send),
        6 => (place(), prop::bool::weighted(0.9)).prop_map(|(place, is_answered)| WindowEvent::Arrive(place, is_answered)),
        1 => place().prop_map(WindowEvent::Lose),
        3 => Just(WindowEvent::Pass),
    ];
    prop::collection::vec(event, 0..200)
}

/// Both ends of a stream whose batches are their own numbers.
#[derive(Default)]
struct StreamEnds {
    sender: SendWindow<Ticket>,
    receiver: ReceiveWindow,
    under_way: Vec<Ticket>,
    waiting: VecDeque<Ticket>,
    passed: Vec<u64>,
    acknowledged: Vec<u64>,
}

impl StreamEnds {
    fn send(&mut self, count: Option<u64>) {
        let numbers = count.map(|count| Ticket { first: self.sender.end, end: self.sender.end + count });
        let sent = self.sender.send(TRIP, BatchSize::Any, || Some((numbers?, count?, BATCH))).map(|(ticket, _)| ticket);
        self.under_way.extend(sent.or_else(|| self.sender.ask()));
    }

    fn happen(&mut self, event: &WindowEvent) {
        match *event {
            WindowEvent::Send(count) => self.send(Some(count)),
            WindowEvent::Arrive(place, _) | WindowEvent::Lose(place) if place >= self.under_way.len() => {}
            WindowEvent::Lose(place) => self.sender.failed(self.under_way.remove(place), true),
            WindowEvent::Arrive(place, is_answered) => {
                let ticket = self.under_way.remove(place);
                let is_behind_gap = ticket.first > self.receiver.taken();
                if !is_behind_gap && ticket.end > self.receiver.taken() {
                    self.receiver.take(ticket.end);
                    self.waiting.push_back(ticket);
                }
                if is_behind_gap || !is_answered {
                    return self.sender.failed(ticket, !is_answered);
                }
                let batches = self.sender.answered(TRIP, ticket, self.receiver.update(TRIP, usize::MAX));
                self.acknowledged.extend(batches.into_iter().flat_map(|batch| batch.first..batch.end));
            }
            WindowEvent::Pass => {
                if let Some(Ticket { first, end }) = self.waiting.pop_front() {
                    self.receiver.pass(TRIP, end, BATCH);
                    self.passed.extend(first..end);
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(crate::properties::seeded(256))]

    #[test]
    fn under_any_failures_each_number_is_passed_on_once_and_in_order(events in events()) {
        let mut pair = StreamEnds::default();
        for event in &events {
            pair.happen(event);
            prop_assert!(pair.passed.starts_with(&pair.acknowledged));
        }
        for _ in 0..1_000 {
            pair.send(None);
            for event in &[WindowEvent::Arrive(0, true), WindowEvent::Pass] { pair.happen(event); }
        }
        let all = Vec::from_iter(0..pair.sender.end);
        prop_assert_eq!((&pair.passed, &pair.acknowledged), (&all, &all));
    }

    #[test]
    fn a_stream_that_ends_knows_which_batches_the_receiver_has_and_lacks(events in events()) {
        let mut pair = StreamEnds::default();
        for event in &events { pair.happen(event); }
        for (batch, fate) in pair.sender.into_batches() {
            let is_taken = batch.end <= pair.receiver.taken();
            prop_assert!(fate == Fate::Unknown || is_taken == (fate == Fate::Taken), "{batch:?} is {fate:?}");
        }
    }
}
