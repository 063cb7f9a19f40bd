use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::{
    call::{CallContext, MAX_DEPTH, Rights},
    form::sized,
    packed::Packed,
    window::{BatchSize, Fate, MAX_CREDIT, SendWindow},
};

const NOW: Duration = Duration::from_secs(1);
const START: Position = Position { stream: 7, number: 0, confirmed: 0 };

fn letter(method: &str, bytes: &[u8]) -> Letter {
    Letter { method: method.into(), message: Packed::from_vec(bytes.to_vec()) }
}

fn read(post: &Packed) -> Post {
    Post::read(&post.as_blob().unwrap()).unwrap().unwrap()
}

#[test]
fn a_post_arrives_with_the_letters_of_each_part() {
    let mut run = LetterRun::from(letter("say", &[1]));
    run.append(&[2]);
    let cause = Cause::of(&CallContext::default());
    let mut writer = PostWriter::new(START);
    writer.begin_part("@a", Mobility::Moves);
    writer.add(&run, &cause);
    writer.add(&letter("leave", &[3]).into(), &cause);
    writer.begin_part("@b", Mobility::Fixed);
    writer.begin_part("c", Mobility::Fixed);
    writer.add(&letter("say", &[]).into(), &cause);
    let packed = writer.finish();
    let post = read(&packed);
    let parts = Vec::from_iter(post.parts().map(|part| (part.place.part, part.actor, part.mobility, part.indices)));
    assert_eq!(
        parts,
        [(0, "@a", Mobility::Moves, 0..3), (1, "@b", Mobility::Fixed, 3..3), (2, "c", Mobility::Fixed, 3..4)]
    );
    assert_eq!(post.letters, [letter("say", &[1]), letter("say", &[2]), letter("leave", &[3]), letter("say", &[])]);
    assert_eq!(Vec::from_iter(post.parts().flat_map(|part| post.copy_of(&part).0)), post.letters);
    let blob = packed.as_blob().unwrap();
    assert!((1..blob.len()).all(|length| Post::read(&blob.slice(..length)).is_err()));
    assert_eq!(Post::read(&PostWriter::opening().as_blob().unwrap()), Ok(None));
}

#[test]
fn a_post_with_too_many_parts_or_letters_is_malformed() {
    let is_read = |parts: usize, letters: usize| {
        let mut writer = PostWriter::new(START);
        for _ in 0..parts {
            writer.begin_part("@a", Mobility::Fixed);
            for _ in 0..letters {
                writer.add(&letter("say", &[]).into(), &Cause::of(&CallContext::default()));
            }
        }
        Post::read(&writer.finish().as_blob().unwrap()).is_ok()
    };
    assert!(is_read(MAX_PARTS, 1) && is_read(1, MAX_LETTERS));
    assert!(!is_read(MAX_PARTS + 1, 0) && !is_read(1, MAX_LETTERS + 1));
}

#[test]
fn each_letter_keeps_its_cause_and_gains_no_rights() {
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let context = |depth, request, trace| CallContext::stated(Duration::ZERO, depth, request, trace).unwrap();
    let plain = context(0, None, None);
    let traced = context(3, Some("a"), Some(trace));
    let mut limited = context(1, Some("b"), None);
    limited.rights = Rights::CALL;
    let mut contexts = [plain.clone(), traced.clone(), traced, limited, plain.clone()];
    let pack = |contexts: &[CallContext]| {
        let mut writer = PostWriter::new(START);
        for two in contexts.chunks(2) {
            writer.begin_part("a", Mobility::Fixed);
            for context in two {
                writer.add(&letter("take", &[]).into(), &Cause::of(context));
            }
        }
        writer.finish()
    };
    let post = read(&pack(&contexts));
    for part in post.parts() {
        let (_, causes) = post.copy_of(&part);
        for (index, sent) in contexts[part.indices].iter().enumerate() {
            let mut arrived = plain.clone();
            let mut of_tool = CallContext { rights: Rights::TOOL, ..plain.clone() };
            if let Some(cause) = causes.of_letter(index) {
                cause.apply(&mut arrived);
                cause.apply(&mut of_tool);
            }
            assert_eq!((&arrived, of_tool.rights), (sent, sent.rights.and(Rights::TOOL)));
        }
    }
    contexts[0].depth = MAX_DEPTH + 1;
    assert!(Post::read(&pack(&contexts).as_blob().unwrap()).is_err());
}

#[test]
fn a_run_is_written_as_its_letters_are() {
    let letters = [3, 0, 200, 1].map(|length| letter("take", &vec![7; length]));
    let mut run = LetterRun::from(letters[0].clone());
    for letter in &letters[1..] {
        run.append(letter.message.bytes());
    }
    for first in 0..letters.len() {
        assert_eq!(read_letters(&Bytes::from(write_runs([&run].into_iter(), Vec::new()))).unwrap(), letters[first..]);
        assert_eq!((run.count(), run.advance()), (letters.len() - first, first + 1 < letters.len()));
    }
}

fn part(post: u64, actor: &str) -> Part<'_> {
    Part { place: Place { post, part: 0 }, actor, mobility: Mobility::Fixed, indices: 0..1 }
}

#[test]
fn new_streams_displace_idle_ones_and_none_whose_letters_wait() {
    let mut receiver = Receiver::<()>::default();
    let mut ids = 0..;
    let [waiting, idle] = [(); 2].map(|()| receiver.open(|| ids.next().unwrap()));
    receiver.keep(waiting, &part(0, "a"));
    for _ in 0..70_000 {
        receiver.open(|| ids.next().unwrap());
    }
    let mut arrive = |stream| receiver.arrive(NOW, Position { stream, ..START }, 0);
    assert_eq!([arrive(waiting), arrive(idle)], [Ok(Arrival::First), Err(OutOfTurn::UnknownStream)]);
}

#[test]
fn a_sender_that_confirms_no_refusal_loses_its_stream() {
    let mut receiver = Receiver::<()>::default();
    let stream = receiver.open(|| 7);
    let taken = (0..300_000).take_while(|number| {
        let arrival = receiver.arrive(NOW, Position { number: *number, ..START }, 0);
        receiver.refuse(stream, &part(*number, "a"), Refusal::Later);
        arrival.is_ok()
    });
    assert_eq!(taken.count(), 262_144);
}

/// A one-way message of the model: its number among the messages for its destination.
#[derive(Debug, PartialEq)]
struct Numbered(u32);

/// Each is so long that an idle queue has credit for four.
impl Letters for Numbered {
    fn weight(&self) -> Weight {
        Weight { count: 1, bytes: 16 << 10 }
    }
}

type ModelQueue = SendQueue<Numbered, u32, ()>;

/// Sends letters in parts of their own while the queue has credit, and returns their places.
fn send_all(queue: &mut ModelQueue, posts: &mut std::ops::RangeFrom<u64>) -> Vec<Place> {
    let mut places = Vec::new();
    while queue.next(NOW, 1) == Some(Next::Letters) {
        let place = Place { post: posts.next().unwrap(), part: 0 };
        queue.begin_part(NOW);
        queue.send_letters(NOW, place);
        places.push(place);
    }
    places
}

#[test]
fn credit_doubles_while_letters_are_passed_and_stays_small_while_they_wait() {
    for (is_passed, expected) in [(true, [4, 8, 16, 32, 64, 128, 256, 256]), (false, [4, 0, 0, 0, 0, 0, 0, 0])] {
        let mut queue = ModelQueue::default();
        let mut posts = 0..;
        for number in 0..1_000 {
            queue.push(Frame::Letters(Numbered(number)));
        }
        let sent = expected.map(|_| {
            let places = send_all(&mut queue, &mut posts);
            for place in &places {
                let waits_from = if is_passed { None } else { Some(Place { post: 0, part: 0 }) };
                queue.note_receipt(NOW, *place, waits_from, PartFate::Taken);
            }
            places.len()
        });
        assert_eq!(sent, expected);
    }
}

#[test]
fn a_mark_waits_for_earlier_letters_only() {
    let mut queue = ModelQueue::default();
    queue.push(Frame::Letters(Numbered(0)));
    queue.mark(());
    queue.push(Frame::Letters(Numbered(1)));
    let places = send_all(&mut queue, &mut (0..));
    queue.note_receipt(NOW, places[0], Some(places[0]), PartFate::Taken);
    queue.pass_marks(|()| false);
    assert!(queue.has_marks());
    queue.note_receipt(NOW, places[1], Some(places[1]), PartFate::Taken);
    queue.pass_marks(|()| false);
    assert!(!queue.has_marks() && queue.letters() == 1);
}

const DESTINATIONS: usize = 3;

#[derive(Clone, Debug)]
enum Event {
    Tell(usize),
    Call(usize),
    /// The sender sends a post, and the calls behind it.
    Send,
    /// The next request on the link arrives, or the next answer.
    Arrive,
    Answer,
    /// The link breaks, and loses all that is on it.
    Break,
    /// The first part that waits for a destination is passed.
    Pass(usize),
    /// A destination runs out of room, or has some again.
    Fill(usize),
    /// Its instance ends, and another one starts.
    Move(usize),
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let destination = || 0..DESTINATIONS;
    let event = prop_oneof![
        12 => destination().prop_map(Event::Tell),
        5 => destination().prop_map(Event::Call),
        12 => Just(Event::Send),
        12 => Just(Event::Arrive),
        10 => Just(Event::Answer),
        1 => Just(Event::Break),
        8 => destination().prop_map(Event::Pass),
        2 => destination().prop_map(Event::Fill),
        2 => destination().prop_map(Event::Move),
    ];
    prop::collection::vec(event, 0..400)
}

/// A call of the model.
#[derive(Clone, Copy, Debug)]
struct SentCall {
    destination: usize,
    instance: u32,
    /// Its number in its queue, and among the messages for its destination.
    in_queue: u64,
    number: u32,
}

enum Request {
    Post(u64, Packed),
    Call(SentCall, Option<Position>),
}

enum Answer {
    Post(u64, Option<PostAnswer>),
    /// Whether the call was run. Otherwise it was out of turn, or its instance had ended.
    Call(SentCall, Result<(), Bounce>),
}

#[derive(PartialEq)]
enum Bounce {
    OutOfTurn,
    Ended,
}

#[derive(Default)]
struct Destination {
    queue: ModelQueue,
    /// The instance that the sender knows, and whether it has heard of its end.
    route: u32,
    is_settling: bool,
    accepted: u32,
    letters: Vec<u32>,
    /// What the receiver has.
    instance: u32,
    is_full: bool,
    waiting: VecDeque<(Place, Vec<u32>)>,
    mailbox: Vec<u32>,
}

/// Both ends of a stream, with destinations that move.
#[derive(Default)]
struct World {
    now: Duration,
    destinations: [Destination; DESTINATIONS],
    window: SendWindow<(Packed, Vec<usize>)>,
    has_failed: bool,
    receiver: Receiver<SentCall>,
    requests: VecDeque<Request>,
    answers: VecDeque<Answer>,
    /// The calls that the receiver holds. A broken link takes them back.
    held: Vec<SentCall>,
}

fn name_of(destination: usize, instance: u32) -> String {
    format!("{destination}/{instance}")
}

impl World {
    fn new() -> World {
        let mut world = World { window: SendWindow::with_credit(Duration::ZERO, MAX_CREDIT), ..World::default() };
        world.receiver.open(|| START.stream);
        world
    }

    fn happen(&mut self, event: &Event) {
        self.now += Duration::from_millis(10);
        match *event {
            Event::Tell(index) | Event::Call(index) => {
                let destination = &mut self.destinations[index];
                let number = destination.accepted;
                destination.accepted += 1;
                if matches!(event, Event::Tell(_)) {
                    destination.letters.push(number);
                    destination.queue.push(Frame::Letters(Numbered(number)));
                } else {
                    destination.queue.push(Frame::Call(number));
                }
            }
            Event::Send => self.send(),
            Event::Arrive => match self.requests.pop_front() {
                Some(Request::Post(number, post)) => self.take_post(number, &read(&post)),
                Some(Request::Call(call, position)) => self.take_call(call, position),
                None => {}
            },
            Event::Answer => match self.answers.pop_front() {
                Some(Answer::Post(number, answer)) => self.note_answer(number, answer),
                Some(Answer::Call(call, outcome)) => self.note_end(call, outcome),
                None => {}
            },
            Event::Break => self.break_link(),
            Event::Pass(index) => self.pass(index),
            Event::Fill(index) => self.destinations[index].is_full ^= true,
            Event::Move(index) => self.move_instance(index),
        }
        for destination in &mut self.destinations {
            destination.queue.resume();
            if destination.is_settling && destination.queue.is_settled() {
                destination.is_settling = false;
                destination.route = destination.instance;
                destination.queue.forget_receiver();
            }
        }
    }

    fn position(&self) -> Position {
        Position { stream: START.stream, number: self.window.end(), confirmed: self.window.first_unacknowledged() }
    }

    fn send(&mut self) {
        let now = self.now;
        let mut writer = PostWriter::new(self.position());
        let destinations = &mut self.destinations;
        let fill = || {
            let mut parts = Vec::new();
            for (index, Destination { queue, route, is_settling, .. }) in destinations.iter_mut().enumerate() {
                let has_letters = queue.next(now, 4) == Some(Next::Letters) && !*is_settling;
                if !has_letters && !(queue.needs_probe(now) && queue.next(now, 4).is_some()) {
                    continue;
                }
                let place = writer.begin_part(&name_of(index, *route), Mobility::Moves);
                queue.begin_part(now);
                while has_letters
                    && queue.has_credit(now)
                    && let Some(Numbered(number)) = queue.first_letters()
                {
                    writer.add(&letter("take", &number.to_le_bytes()).into(), &Cause::of(&CallContext::default()));
                    queue.send_letters(now, place);
                }
                parts.push(index);
            }
            if parts.is_empty() { None } else { Some(((writer.finish(), parts), 1)) }
        };
        if let Some((number, (post, _))) = self.window.send(now, BatchSize::Any, fill) {
            self.has_failed = false;
            self.requests.push_back(Request::Post(number, post.clone()));
        }
        let position = if self.window.has_unsent() || self.has_failed { None } else { Some(self.position()) };
        for (index, Destination { queue, route, is_settling, .. }) in self.destinations.iter_mut().enumerate() {
            let position = match queue.next(now, 4) {
                Some(Next::Call) if !*is_settling => None,
                Some(Next::CallBehindLetters) if !*is_settling && position.is_some() => position,
                _ => continue,
            };
            let (in_queue, number) = queue.send_call().unwrap();
            self.requests.push_back(Request::Call(
                SentCall { destination: index, instance: *route, in_queue, number },
                position,
            ));
        }
    }

    fn take_post(&mut self, number: u64, post: &Post) {
        let Ok(arrival) = self.receiver.arrive(self.now, post.position, 1) else {
            return self.answers.push_back(Answer::Post(number, None));
        };
        for part in post.parts().filter(|_| arrival == Arrival::First) {
            let index: usize = part.actor[..1].parse().unwrap();
            let destination = &mut self.destinations[index];
            let read_number = |letter: &Letter| u32::from_le_bytes(letter.message.bytes().try_into().unwrap());
            let numbers = Vec::from_iter(post.letters[part.indices.clone()].iter().map(read_number));
            match self.receiver.check(START.stream, part.actor) {
                Err(why) => self.receiver.refuse(START.stream, &part, why),
                Ok(_) if part.actor != name_of(index, destination.instance) => {
                    self.receiver.refuse(START.stream, &part, Refusal::Absent("ended".into()));
                }
                Ok(_) if destination.is_full => self.receiver.refuse(START.stream, &part, Refusal::Later),
                Ok(false) if number.is_multiple_of(2) => destination.mailbox.extend(numbers),
                Ok(_) if numbers.is_empty() => {}
                Ok(_) => {
                    self.receiver.keep(START.stream, &part);
                    destination.waiting.push_back((part.place, numbers));
                }
            }
        }
        let actors = post.parts().map(|part| (part.place.part, part.actor));
        let answer = self.receiver.answer(self.now, (START.stream, Some(number)), actors, usize::MAX);
        self.answers.push_back(Answer::Post(number, answer.ok()));
    }

    fn take_call(&mut self, call: SentCall, position: Option<Position>) {
        let actor = name_of(call.destination, call.instance);
        match position.map_or(Ok(CallTurn::Now), |position| self.receiver.turn_of_call(position, &actor)) {
            Ok(CallTurn::Now) => self.run(call),
            Ok(CallTurn::AfterLetters) => {
                self.receiver.hold(START.stream, &actor, call, |_| true);
                self.held.push(call);
            }
            Err(_) => self.answers.push_back(Answer::Call(call, Err(Bounce::OutOfTurn))),
        }
    }

    fn run(&mut self, call: SentCall) {
        let destination = &mut self.destinations[call.destination];
        if destination.instance != call.instance {
            return self.answers.push_back(Answer::Call(call, Err(Bounce::Ended)));
        }
        destination.mailbox.push(call.number);
        self.answers.push_back(Answer::Call(call, Ok(())));
    }

    /// Returns whether the caller of a held call still waits.
    fn release(&mut self, call: SentCall) -> bool {
        let is_it = |held: &mut SentCall| (held.destination, held.number) == (call.destination, call.number);
        self.held.extract_if(.., is_it).count() > 0
    }

    fn pass(&mut self, index: usize) {
        let destination = &mut self.destinations[index];
        let Some((place, numbers)) = destination.waiting.pop_front() else { return };
        destination.mailbox.extend(numbers);
        for call in self.receiver.pass(START.stream, &name_of(index, destination.instance), place) {
            if self.release(call) {
                self.run(call);
            }
        }
    }

    fn move_instance(&mut self, index: usize) {
        let destination = &mut self.destinations[index];
        let actor = name_of(index, destination.instance);
        destination.instance += 1;
        if std::mem::take(&mut destination.waiting).is_empty() {
            return;
        }
        for call in self.receiver.close(START.stream, &actor) {
            if self.release(call) {
                self.answers.push_back(Answer::Call(call, Err(Bounce::OutOfTurn)));
            }
        }
    }

    fn note_answer(&mut self, number: u64, answer: Option<PostAnswer>) {
        let Some(PostAnswer { update, receipts, .. }) = answer.filter(|_| !self.has_failed) else {
            self.has_failed = true;
            return self.window.failed(number, Fate::Unknown);
        };
        for (_, parts) in self.window.answered(self.now, update) {
            for (part, index) in (0..).zip(parts) {
                let receipt = receipts.iter().find(|receipt| receipt.part == part);
                let fate = match receipt.and_then(|receipt| receipt.refusal.as_ref()) {
                    None => PartFate::Taken,
                    Some(Refusal::Later) => PartFate::Later,
                    Some(Refusal::Closed) => PartFate::AllReturned,
                    Some(_) => PartFate::Returned,
                };
                let Destination { queue, is_settling, .. } = &mut self.destinations[index];
                *is_settling |= matches!(fate, PartFate::Returned | PartFate::AllReturned);
                let waits_from = receipt.and_then(|receipt| receipt.waits_from);
                assert_eq!(queue.note_receipt(self.now, Place { post: number, part }, waits_from, fate), []);
                queue.plan_probe(self.now, 0);
            }
        }
    }

    fn note_end(&mut self, call: SentCall, outcome: Result<(), Bounce>) {
        let Destination { queue, is_settling, .. } = &mut self.destinations[call.destination];
        *is_settling |= outcome == Err(Bounce::Ended);
        queue.end_call(call.in_queue, if outcome.is_ok() { CallEnd::Run } else { CallEnd::Returned(call.number) });
    }

    fn break_link(&mut self) {
        let mut calls = std::mem::take(&mut self.held);
        let mut posts = Vec::new();
        for answer in self.answers.drain(..) {
            match answer {
                Answer::Post(number, _) => posts.push(number),
                Answer::Call(call, _) => calls.push(call),
            }
        }
        for request in self.requests.drain(..) {
            match request {
                Request::Post(number, _) => posts.push(number),
                Request::Call(call, _) => calls.push(call),
            }
        }
        for number in posts {
            self.note_answer(number, None);
        }
        for call in calls {
            self.destinations[call.destination].queue.end_call(call.in_queue, CallEnd::Run);
        }
    }

    /// Lets all go well until nothing is left.
    fn calm_down(&mut self) {
        for destination in &mut self.destinations {
            destination.is_full = false;
        }
        for _ in 0..2_000 {
            for event in [Event::Send, Event::Arrive, Event::Answer, Event::Pass(0), Event::Pass(1), Event::Pass(2)] {
                self.happen(&event);
            }
            if self.destinations.iter().all(|to| to.queue.is_settled() && to.queue.front().is_none()) {
                return;
            }
        }
        panic!("the queues have not emptied");
    }
}

proptest! {
    #![proptest_config(crate::properties::seeded(sized(64, 512)))]

    #[test]
    fn every_letter_arrives_once_and_all_messages_keep_their_order_through_refusals_moves_and_broken_links(events in events()) {
        let mut world = World::new();
        for event in &events {
            world.happen(event);
        }
        world.calm_down();
        for Destination { mailbox, letters, .. } in &world.destinations {
            prop_assert!(mailbox.is_sorted_by(|earlier, later| earlier < later), "{mailbox:?}");
            prop_assert!(letters.iter().all(|letter| mailbox.contains(letter)), "{letters:?} in {mailbox:?}");
        }
    }

    #[test]
    fn no_call_fails_while_the_link_holds(events in events()) {
        let mut world = World::new();
        for event in events.iter().filter(|event| !matches!(event, Event::Break)) {
            world.happen(event);
        }
        world.calm_down();
        for Destination { mailbox, accepted, .. } in &world.destinations {
            prop_assert_eq!(mailbox, &Vec::from_iter(0..*accepted));
        }
    }
}
