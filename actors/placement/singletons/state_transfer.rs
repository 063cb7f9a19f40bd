//! The state of a singleton on its way from one instance to the next.
//!
//! ```text
//! the instance has finished its mailbox    `save` leaves the state in the `StateSlots`
//! its candidate                            offers that to one rival after the other, by the `Take` and `Read` of keys
//! the rival that takes it                  reads it into its own `StateSlots`, and is the incumbent from then on
//! if no rival can read it                  one keeps the bytes, and fails the singleton's messages
//! the next instance                        is constructed from it
//! ```

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, OnceLock},
    time::Duration,
};

use chinwag_protocol::{
    call::CallError,
    identity::{Gid, Nid},
    keys::{
        Answer, ArrivingState, Handover, Question, Request, Term, check_state_length, fact_key, offered_part, part_at,
    },
    packed::Packed,
    sync::Mutex,
    value::Text,
};
use futures_util::future::{BoxFuture, OptionFuture};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::mpsc;

use crate::{
    placement::{
        asking::ask,
        state::Asked,
        written_state::{Label, Versions, WrittenState},
    },
    runtime::turn::KeyTurn,
    wiring::{caller::Caller, node_wiring::NodeWiring, reading::reading_as},
};

/// The pause before a state is offered again to a rival that has not answered. A guess.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

pub(super) type AnyState = Box<dyn Any + Send>;

/// Sends the state of an instance that has lost to the one that stays.
pub(super) type RivalHook = dyn Fn(AnyState) -> Result<(), CallError> + Send + Sync;

/// What the program has given beside `save` and `restore`.
#[derive(Default)]
pub(super) struct StateOptions {
    pub versions: Versions,
    pub when_outranked: Option<Box<RivalHook>>,
}

/// What the instances of a singleton on one node share with their candidate.
pub(super) struct StateSlots {
    /// The state that the last instance has left, or why it could not be written.
    saved: Mutex<Option<Result<Vec<u8>, String>>>,
    /// The state for the next instance.
    inherited: Mutex<Option<AnyState>>,
    read: fn(&Versions, WrittenState) -> Result<AnyState, String>,
    pub options: OnceLock<StateOptions>,
}

impl StateSlots {
    /// Creates one for states of the type `S`.
    pub(super) fn new<S: DeserializeOwned + Send + 'static>() -> StateSlots {
        let read = |versions: &Versions, state| Ok(Box::new(versions.read::<S>(state)?) as AnyState);
        StateSlots { saved: Mutex::default(), inherited: Mutex::default(), read, options: OnceLock::new() }
    }

    fn options(&self) -> &StateOptions {
        self.options.get_or_init(StateOptions::default)
    }

    pub(super) fn save(&self, state: &impl Serialize) {
        let state = Packed::write(state).map_err(|why| format!("it cannot be written: {why}"));
        *self.saved.lock() = Some(state);
    }

    pub(super) fn take_inherited<S: 'static>(&self) -> Option<S> {
        let state = self.inherited.lock().take()?;
        state.downcast().ok().map(|state| *state)
    }

    fn read(&self, wiring: &Arc<NodeWiring>, state: &Packed) -> Result<AnyState, String> {
        let (_, state) = Label::detach(state)?;
        let read = || reading_as(Caller::new(wiring.clone()), || (self.read)(&self.options().versions, state));
        as_move(|| catch_unwind(AssertUnwindSafe(read))).unwrap_or_else(|_| Err("reading it has panicked".to_owned()))
    }
}

/// The part of a candidate that takes states and gives them on.
pub(super) struct StateTransfer {
    rivals: Rivals,
    /// Their questions.
    asked: mpsc::UnboundedReceiver<Asked>,
    /// `None` if the program has not asked for moves.
    slots: Option<Arc<StateSlots>>,
    /// The state that this node has taken, until an instance has started with it.
    waiting: Option<(Term, Packed)>,
    /// Why no candidate can read that state.
    unreadable: Option<String>,
    /// Reads the parts of the long state of a term.
    reading: Option<(Term, BoxFuture<'static, Option<Packed>>)>,
    /// Such a state, until it is offered again.
    arrived: Option<(Term, Packed)>,
    /// The term of the last state that this node has taken, by which it recognizes a repeated offer.
    last_taken: Option<Term>,
}

impl StateTransfer {
    pub(super) fn new(wiring: Arc<NodeWiring>, gid: Gid, name: &str, slots: Option<Arc<StateSlots>>) -> StateTransfer {
        let name: Text = format!("{name}@").into();
        StateTransfer {
            asked: wiring.placement().host(fact_key(&gid, &name)),
            rivals: Rivals { wiring, gid, name },
            slots,
            waiting: None,
            unreadable: None,
            reading: None,
            arrived: None,
            last_taken: None,
        }
    }

    pub(super) fn moves_state(&self) -> bool {
        self.slots.is_some()
    }

    /// Returns the term of a state that no instance has started with.
    pub(super) fn waiting_term(&self) -> Option<Term> {
        self.waiting.as_ref().map(|(term, _)| *term)
    }

    /// Waits for the next question of another candidate, and meanwhile reads the parts of a long state.
    pub(super) async fn next_offer(&mut self) -> Asked {
        loop {
            let reading = OptionFuture::from(self.reading.as_mut().map(|(_, reading)| reading));
            tokio::select! {
                biased;
                Some(state) = reading => self.arrived = self.reading.take().map(|(term, _)| term).zip(state),
                Some(asked) = self.asked.recv() => return asked,
                // the next candidate of this node has taken over
                else => std::future::pending().await,
            }
        }
    }

    /// Returns why no candidate can read the state that waits.
    pub(super) fn unreadable(&self) -> Option<&str> {
        self.unreadable.as_deref()
    }

    /// Answers the offer of a rival. `inherit` says whether the next instance can start on this node with the state of a term.
    pub(super) fn answer(&mut self, giver: Nid, question: Question, inherit: impl FnOnce(Term) -> bool) -> Answer {
        let (Question::Take { term, length, handover, state, .. }, Some(slots)) = (question, self.slots.clone()) else {
            return Answer::Refused;
        };
        if self.last_taken == Some(term) {
            return Answer::Taken;
        }
        if let Err(why) = check_state_length(length) {
            return Answer::Failed(why);
        }
        let arriving = ArrivingState::new(length, &state);
        let state = match self.arrived.take() {
            Some((of, state)) if of == term => state,
            _ if arriving.missing().is_none() => state,
            _ => {
                if self.reading.as_ref().is_none_or(|(of, _)| *of != term) {
                    self.reading = Some((term, Box::pin(self.rivals.clone().read(giver, term, arriving))));
                }
                return Answer::Later;
            }
        };
        let read = match slots.read(&self.rivals.wiring, &state) {
            Err(why) if handover != Handover::Final => return Answer::Unreadable(why),
            read => read,
        };
        if !inherit(term) {
            as_move(|| drop(read));
            return Answer::Refused;
        }
        self.unreadable = read.as_ref().err().cloned();
        *slots.inherited.lock() = read.ok();
        self.waiting = Some((term, state));
        self.last_taken = Some(term);
        Answer::Taken
    }

    /// Notes that the state which cannot be read stays here in a further term.
    pub(super) fn keep_in(&mut self, term: Term) {
        if let Some((of, _)) = &mut self.waiting {
            *of = term;
        }
    }

    pub(super) fn has_rival_hook(&self) -> bool {
        self.slots.as_ref().is_some_and(|slots| slots.options().when_outranked.is_some())
    }

    /// Sends the state of an instance that has finished to the one that stays.
    pub(super) fn offer_to_winner(&self) -> Result<(), String> {
        let Some(slots) = &self.slots else { return Ok(()) };
        let Some(hook) = &slots.options().when_outranked else { return Ok(()) };
        let state = slots.read(&self.rivals.wiring, &self.take_saved()?)?;
        let sent = catch_unwind(AssertUnwindSafe(|| hook(state))).map_err(|_| "its hook has panicked")?;
        sent.map_err(|why| why.message)
    }

    /// Notes that an instance starts, whose constructor finds the state that waits.
    pub(super) fn note_start(&mut self) {
        self.waiting = None;
        if let Some(slots) = &self.slots {
            *slots.saved.lock() = None;
        }
    }

    /// Returns the state of an instance that has finished.
    pub(super) fn take_saved(&self) -> Result<Packed, String> {
        let has_none = "its instance has stopped or panicked";
        let slots = self.slots.as_ref().ok_or(has_none)?;
        let state = slots.saved.lock().take().ok_or(has_none)??;
        let state = Label { version: slots.options().versions.current, row: None }.attach(state);
        check_state_length(state.bytes().len()).map(|()| state)
    }

    /// Returns a state that no instance has started with, which this node then no longer has.
    pub(super) fn take_waiting(&mut self) -> Option<(Term, Packed)> {
        let waiting = self.waiting.take()?;
        let read = self.slots.as_ref().and_then(|slots| slots.inherited.lock().take());
        as_move(|| drop(read));
        self.last_taken = None;
        self.unreadable = None;
        Some(waiting)
    }

    /// Offers a state to the rivals in their order, until one can read it. If none can, the first one that takes the bytes keeps them.
    pub(super) async fn pass_on(
        &mut self,
        term: Term,
        state: Packed,
        candidates: impl Fn() -> Vec<Nid>,
    ) -> Result<(), String> {
        let StateTransfer { rivals, asked, .. } = self;
        let offering = async {
            for handover in [Handover::Trial, Handover::Final] {
                let mut refusers = Vec::new();
                while let Some(rival) = candidates().into_iter().find(|rival| !refusers.contains(rival)) {
                    if rivals.offer(rival, term, &state, handover, || candidates().contains(&rival)).await {
                        return Ok(());
                    }
                    refusers.push(rival);
                }
            }
            Err("no other candidate takes it".to_owned())
        };
        let serving = async {
            while let Some(Asked { request, answer, .. }) = asked.recv().await {
                let part = match request.question {
                    Question::Read { term: of, offset, .. } if of == term => {
                        rivals.wiring.stage.note_progress();
                        part_at(&state, offset)
                    }
                    _ => Answer::Refused,
                };
                // an error means that the rival no longer waits
                let _ = answer.send(part);
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            moved = offering => moved,
            never = serving => never,
        }
    }
}

/// Asks the other candidates of a singleton.
#[derive(Clone)]
struct Rivals {
    wiring: Arc<NodeWiring>,
    gid: Gid,
    /// The name in the questions. It ends with `@`, which that of no keys does.
    name: Text,
}

impl Rivals {
    /// Asks until a rival has an answer. Returns `None` once `is_rival` is false, or it is no member.
    async fn ask(&self, rival: Nid, question: Question, is_rival: impl Fn() -> bool) -> Option<Answer> {
        while is_rival() {
            let node = self.wiring.cluster.facts.known().members.get(&rival)?.node.clone();
            let request = Request { name: self.name.clone(), hosting: None, question: question.clone() };
            match ask(&self.wiring, &node, &self.gid, request).await {
                Ok(Answer::Later) | Err(_) => self.wiring.time.clock.sleep(RETRY_PAUSE).await,
                Ok(answer) => return Some(answer),
            }
        }
        None
    }

    /// Returns whether a rival has taken the state of a term.
    async fn offer(
        &self,
        rival: Nid,
        term: Term,
        state: &Packed,
        handover: Handover,
        is_rival: impl Fn() -> bool,
    ) -> bool {
        let length = state.bytes().len();
        let state = offered_part(state);
        let offer = Question::Take { key: Text::default(), number: 0, term, birth: term, handover, length, state };
        self.ask(rival, offer, is_rival).await == Some(Answer::Taken)
    }

    /// Reads the rest of a state from its giver.
    async fn read(self, giver: Nid, term: Term, mut state: ArrivingState) -> Option<Packed> {
        while let Some(offset) = state.missing() {
            match self.ask(giver, Question::Read { key: Text::default(), term, offset }, || true).await? {
                Answer::Part(part) if state.add(&part) => {}
                _ => return None,
            }
        }
        Some(state.into_state())
    }
}

/// Runs code that drops a copy of a state. The ties in it stay whole, because another copy travels on.
fn as_move<T>(run: impl FnOnce() -> T) -> T {
    let turn = KeyTurn::default();
    turn.set_moving(true);
    turn.within(run)
}
