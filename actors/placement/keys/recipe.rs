//! [`Recipe`]: what the program has given for the instances of a name, and how an actor is constructed from that.

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use actix::{Actor, ActorFutureExt as _, AsyncContext as _, Context, fut::wrap_future};
use chinwag_protocol::{
    call::CallError,
    keys::{Failure, Term, hash_of},
    packed::Packed,
    routing::mix,
    value::Text,
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::{sync::oneshot, time::Instant};

use super::{
    saving::WriteJson,
    store::{Claim, KeyStore, Snapshot},
};
use crate::{
    placement::written_state::{Label, Versions, WrittenState},
    runtime::{
        last_words::{as_last_words, with_last_words},
        turn::KeyTurn,
    },
    wiring::{caller::Caller, reading::reading_as},
};

/// The future of an actor, or of why there is none.
pub(super) type Constructing<A> = LocalBoxFuture<'static, Result<A, String>>;

type Construct<A> = dyn Fn(String, Term) -> Constructing<A> + Send + Sync;
type Save<A> = dyn Fn(&mut A) -> Result<Vec<u8>, Unwritten> + Send + Sync;
type Restore<A> = dyn Fn(String, Term, Source, &Versions) -> Result<Constructing<A>, String> + Send + Sync;
type Hook<A> = dyn Fn(&mut A) -> LocalBoxFuture<'static, Result<(), String>> + Send + Sync;
type StartHook<A> = dyn Fn(&mut A, String, Term) + Send + Sync;
type RivalHook<A> = dyn Fn(&mut A, &Text) -> Result<(), CallError> + Send + Sync;
pub(super) type AlarmHook<A> = dyn Fn(&mut A, &mut <A as Actor>::Context) + Send + Sync;

/// How a state leaves one instance, and enters the next.
pub(super) struct Moving<A> {
    pub save: Box<Save<A>>,
    /// An error means that the state cannot be read.
    pub restore: Box<Restore<A>>,
    /// Reads a state, and drops it.
    pub discard: fn(&WrittenState),
}

/// Where an actor is stored, and how.
pub(super) struct Storing<A> {
    pub store: Arc<dyn KeyStore>,
    pub write: WriteJson<A>,
    pub read: fn(&Versions, WrittenState) -> Result<A, String>,
}

/// What the last instance has left to the next one.
pub(super) enum State {
    /// It has a [`Label`], unless it is empty and stands for the stored state.
    Written(Packed),
    Unwritten(Box<dyn Any + Send>),
}

/// The same without its label.
pub(super) enum Source {
    Written(WrittenState),
    Unwritten(Box<dyn Any + Send>),
}

/// A state that cannot be written. If `save` has taken it out of the actor, it can still start an instance on the same host.
pub(super) struct Unwritten {
    pub state: Option<Box<dyn Any + Send>>,
    pub why: String,
}

/// What the program has given for the instances of a name.
pub(super) struct Recipe<A: Actor> {
    pub construct: Box<Construct<A>>,
    pub moving: Option<Moving<A>>,
    pub storing: Option<Storing<A>>,
    pub versions: Versions,
    pub before_stop: Option<Box<Hook<A>>>,
    pub before_start: Option<Box<StartHook<A>>>,
    pub on_alarm: Option<Arc<AlarmHook<A>>>,
    pub when_outranked: Option<Box<RivalHook<A>>>,
    pub idle_after: Option<Duration>,
}

/// Returns the number by which a row knows the instance of a term.
pub(super) fn writer_of(term: Term) -> u64 {
    mix(term.number) ^ hash_of(&term.by.to_string())
}

/// An actor that has yet to start.
pub(super) struct Constructed<A> {
    pub actor: A,
    /// Set if it has a store.
    pub claim: Option<Claim>,
    pub alarm: Option<Instant>,
}

impl<A: Actor<Context = Context<A>>> Recipe<A> {
    pub(super) fn new(construct: Box<Construct<A>>) -> Recipe<A> {
        Recipe {
            construct,
            moving: None,
            storing: None,
            versions: Versions::default(),
            before_stop: None,
            before_start: None,
            on_alarm: None,
            when_outranked: None,
            idle_after: None,
        }
    }

    /// Constructs an actor from the state that has moved, or else from the stored one, or else anew.
    pub(super) async fn make(
        &self,
        caller: Caller,
        key: &str,
        term: Term,
        state: Option<State>,
    ) -> Result<Constructed<A>, Failure> {
        let (mut label, mut source) = match state {
            Some(State::Written(state)) if state.bytes().is_empty() && self.storing.is_some() => (None, None),
            Some(State::Written(state)) => {
                let (label, state) = Label::detach(&state).map_err(Failure::Unreadable)?;
                (label.row, Some(Source::Written(state)))
            }
            Some(State::Unwritten(state)) => (None, Some(Source::Unwritten(state))),
            None => (None, None),
        };
        let mut claim = None;
        if let Some(Storing { store, .. }) = &self.storing {
            let claim = claim.insert(store.clone().claim(key, writer_of(term)).await.map_err(Failure::Transient)?);
            // another instance has saved meanwhile, such as one that has taken the same state and crashed before it could say so
            if label.take_if(|label| !label.savers.contains(&claim.last_saver)).is_some() {
                source = None;
            }
        }
        let stored = claim.as_ref().map(|claim| claim.snapshot.clone()).unwrap_or_default();
        let alarm = match label {
            Some(label) if !label.is_saved => label.alarm.map(|delay| Instant::now() + delay),
            _ => stored.alarm,
        };
        let is_ahead_of_store = label.is_some_and(|label| !label.is_saved);
        let as_stored = is_ahead_of_store.then(|| self.rewrite(&stored));
        let mut actor = match (source, &self.moving, self.storing.as_ref().zip(stored.state)) {
            (Some(source), Some(Moving { restore, .. }), _) => {
                let restoring = reading_as(caller, || restore(key.to_owned(), term, source, &self.versions));
                restoring.map_err(Failure::Unreadable)?.await.map_err(Failure::Transient)?
            }
            (Some(_), None, _) => {
                return Err(Failure::Unreadable(
                    "this host takes no states, because it lacks `moves_state`".to_owned(),
                ));
            }
            (None, _, Some((Storing { read, .. }, json))) => {
                let state = WrittenState::stored(stored.version, json);
                reading_as(caller, || read(&self.versions, state)).map_err(Failure::Unreadable)?
            }
            (None, _, None) => (self.construct)(key.to_owned(), term).await.map_err(Failure::Transient)?,
        };
        if let Some(hook) = &self.before_start {
            hook(&mut actor, key.to_owned(), term);
        }
        if let (Some(claim), Some(Storing { write, .. })) = (&mut claim, &self.storing)
            && let Some(json) = as_stored.unwrap_or_else(|| KeyTurn::default().within(|| write(&actor).ok()))
        {
            claim.row.note_loaded(json.into());
        }
        Ok(Constructed { actor, claim, alarm })
    }

    /// Returns a stored state as this host writes it. Reading it has no effect on the instance.
    fn rewrite(&self, stored: &Snapshot) -> Option<String> {
        let Storing { read, write, .. } = self.storing.as_ref()?;
        let state = WrittenState::stored(stored.version, stored.state.clone()?);
        KeyTurn::default().within(|| write(&read(&self.versions, state).ok()?).ok())
    }

    /// Runs `before_stop`. The actor handles nothing else meanwhile, and a node that drains still takes what the hook sends.
    pub(super) fn run_hook(&self, actor: &mut A, context: &mut Context<A>, done: oneshot::Sender<Result<(), String>>) {
        let Some(hook) = &self.before_stop else { return };
        let panicked = || Err("it has panicked".to_owned());
        let Ok(saving) = catch_unwind(AssertUnwindSafe(|| with_last_words(|| hook(actor)))) else {
            return drop(done.send(panicked()));
        };
        let saving = AssertUnwindSafe(as_last_words(saving))
            .catch_unwind()
            .map(move |saved| saved.unwrap_or_else(|_| panicked()));
        context.wait(wrap_future::<_, A>(saving).map(|saved, _, _| drop(done.send(saved))));
    }
}
