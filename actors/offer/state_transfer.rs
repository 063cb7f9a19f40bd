//! The state of a singleton on its way from one instance to the next.
//!
//! ```text
//! the instance has finished its mailbox    `save` leaves the state in the `StateSlots`
//! its candidate                            offers that to one rival after the other, by the `Take` of keys
//! the rival that takes it                  reads it into its own `StateSlots`, and is the incumbent from then on
//! the next instance                        is constructed from it
//! ```

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    identity::{Gid, Nid},
    keys::{Answer, Handover, MAX_PART_BYTES, Question, Request, Term, fact_key},
    packed::Packed,
    sync::Mutex,
    value::Text,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::mpsc;

use crate::{
    outbound::keys::ask,
    runtime::turn::KeyTurn,
    wiring::{caller::Caller, keys::Asked, node_wiring::NodeWiring, reading::reading_as},
};

/// The pause before a state is offered again to a rival that has not answered. A guess.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

type AnyState = Box<dyn Any + Send>;

/// What the instances of a singleton on one node share with their candidate.
pub(super) struct StateSlots {
    /// The state that the last instance has left, or why it could not be written.
    saved: Mutex<Option<Result<Packed, String>>>,
    /// The state for the next instance.
    inherited: Mutex<Option<AnyState>>,
    read: fn(&Packed) -> Result<AnyState, String>,
}

impl StateSlots {
    /// Creates one for states of the type `S`.
    pub(super) fn new<S: DeserializeOwned + Send + 'static>() -> StateSlots {
        let read = |state: &Packed| match state.read::<S>() {
            Ok(state) => Ok(Box::new(state) as AnyState),
            Err(why) => Err(format!("it cannot be read: {why}")),
        };
        StateSlots { saved: Mutex::default(), inherited: Mutex::default(), read }
    }

    pub(super) fn save(&self, state: &impl Serialize) {
        let state = Packed::new(state).map_err(|why| format!("it cannot be written: {why}"));
        *self.saved.lock() = Some(state);
    }

    pub(super) fn take_inherited<S: 'static>(&self) -> Option<S> {
        let state = self.inherited.lock().take()?;
        state.downcast().ok().map(|state| *state)
    }
}

/// The part of a candidate that takes states and gives them on.
pub(super) struct StateTransfer {
    wiring: Arc<NodeWiring>,
    gid: Gid,
    /// The name in the questions. It ends with `@`, which that of no keys does.
    name: Text,
    /// `None` if the program has not asked for moves.
    slots: Option<Arc<StateSlots>>,
    /// The state that this node has taken, until an instance has started with it.
    waiting: Option<(Term, Packed)>,
    /// The term of the last state that this node has taken, by which it recognizes a repeated offer.
    last_taken: Option<Term>,
}

impl StateTransfer {
    pub(super) fn new(wiring: Arc<NodeWiring>, gid: Gid, name: &str, slots: Option<Arc<StateSlots>>) -> StateTransfer {
        StateTransfer { wiring, gid, name: format!("{name}@").into(), slots, waiting: None, last_taken: None }
    }

    pub(super) fn moves_state(&self) -> bool {
        self.slots.is_some()
    }

    /// Returns the term of a state that no instance has started with.
    pub(super) fn waiting_term(&self) -> Option<Term> {
        self.waiting.as_ref().map(|(term, _)| *term)
    }

    /// Returns the offers of other candidates.
    pub(super) fn listen(&self) -> mpsc::UnboundedReceiver<Asked> {
        self.wiring.keys.host(fact_key(&self.gid, &self.name))
    }

    /// Answers the offer of a state. `inherit` says whether the next instance can start on this node with the state of a term.
    pub(super) fn answer(&mut self, question: Question, inherit: impl FnOnce(Term) -> bool) -> Answer {
        let (Question::Take { term, state, .. }, Some(slots)) = (question, self.slots.clone()) else {
            return Answer::Refused;
        };
        if self.last_taken == Some(term) {
            return Answer::Taken;
        }
        let read = || reading_as(Caller::new(self.wiring.clone()), || (slots.read)(&state));
        let read = as_move(|| catch_unwind(AssertUnwindSafe(read)));
        let read = match read.unwrap_or_else(|_| Err("reading it has panicked".to_owned())) {
            Ok(read) => read,
            Err(why) => return Answer::Failed(why),
        };
        if !inherit(term) {
            as_move(|| drop(read));
            return Answer::Refused;
        }
        *slots.inherited.lock() = Some(read);
        self.waiting = Some((term, state));
        self.last_taken = Some(term);
        Answer::Taken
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
        let saved = self.slots.as_ref().and_then(|slots| slots.saved.lock().take());
        let state = saved.ok_or("its instance has stopped or panicked")??;
        match state.bytes().len() {
            0..=MAX_PART_BYTES => Ok(state),
            bytes => Err(format!("it has {bytes} bytes, and may have {MAX_PART_BYTES}")),
        }
    }

    /// Returns a state that no instance has started with, which this node then no longer has.
    pub(super) fn take_waiting(&mut self) -> Option<(Term, Packed)> {
        let waiting = self.waiting.take()?;
        let read = self.slots.as_ref().and_then(|slots| slots.inherited.lock().take());
        as_move(|| drop(read));
        self.last_taken = None;
        Some(waiting)
    }

    /// Offers a state to the rivals in their order, until one takes it. A rival that does not answer is asked until it is no rival any more.
    pub(super) async fn pass_on(&self, term: Term, state: Packed, rivals: impl Fn() -> Vec<Nid>) -> Result<(), String> {
        let length = state.bytes().len();
        let handover = Handover::Trial;
        let question = Question::Take { key: Text::default(), number: 0, term, birth: term, handover, length, state };
        let request = Request { name: self.name.clone(), hosting: None, question };
        let mut refusers = Vec::new();
        let mut why = "no other candidate takes it".to_owned();
        while let Some(rival) = rivals().into_iter().find(|rival| !refusers.contains(rival)) {
            let node = self.wiring.cluster.facts.known().members.get(&rival).map(|facts| facts.node.clone());
            let answer = match node {
                Some(node) => ask(&self.wiring, &node, &self.gid, request.clone()).await,
                None => Ok(Answer::Refused),
            };
            match answer {
                Ok(Answer::Taken) => return Ok(()),
                Ok(Answer::Failed(cause)) => {
                    why = cause;
                    refusers.push(rival);
                }
                Ok(Answer::Refused) => refusers.push(rival),
                Ok(_) | Err(_) => self.wiring.time.clock.sleep(RETRY_PAUSE).await,
            }
        }
        Err(why)
    }
}

/// Runs code that drops a copy of a state. The ties in it stay whole, because another copy travels on.
fn as_move<T>(run: impl FnOnce() -> T) -> T {
    let turn = KeyTurn::default();
    turn.set_moving(true);
    turn.within(run)
}
