//! [`Method`]: a handler between JSON and JSON. The host knows no type of the application.

use std::{any::Any, marker::PhantomData, panic::catch_unwind, rc::Rc};

use chinwag::{CallError, ErrorKind, NodeHandle};
use futures_util::future::LocalBoxFuture;
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    answer::{self, is_refusal},
    effects::Effects,
    entity::{Context, Entity, Handle, Message},
    finite::NonFinite,
    migration::{MigrationError, OldState},
    record::State,
    unknown_fields::{self, Kept, Texts},
    wire::{brief, check_size, unreadable},
};

/// What a handler has done, all as JSON.
pub(crate) struct Handled {
    pub answer: String,
    /// `None` if the state is as it was.
    pub state: Option<String>,
    /// The state that the handler has got, if that was migrated and the handler has not changed it.
    pub migrated: Option<String>,
    /// A field of the stored state that this host does not know, and that the new state would lose.
    pub endangered: Option<String>,
}

pub(crate) type Handling = LocalBoxFuture<'static, Result<Handled, CallError>>;

/// Runs a handler on a stored state that has no later version than its kind. The handler works on a value of its own, so one that fails leaves nothing behind.
pub(crate) type Method = fn(Option<State>, Rc<Effects>) -> Handling;

pub(crate) fn handle<E: Handle<M>, M: Message>(state: Option<State>, effects: Rc<Effects>) -> Handling {
    match effects.sender.node.reading(|| effects.call.message::<M>()) {
        Ok(message) => run(state, effects, async |entity: &mut E, context| entity.handle(message, context).await),
        Err(why) => Box::pin(async move { Err(why) }),
    }
}

pub(crate) fn wake<E: Entity>(state: Option<State>, effects: Rc<Effects>) -> Handling {
    run(state, effects, async |entity: &mut E, context| entity.wake(context).await)
}

/// It does not read the state, and so also deletes one that cannot be read.
pub(crate) fn delete<E: Entity>(_: Option<State>, effects: Rc<Effects>) -> Handling {
    run(None, effects, async |_: &mut E, context| context.delete())
}

fn run<E: Entity, R: Serialize + DeserializeOwned>(
    state: Option<State>,
    effects: Rc<Effects>,
    handler: impl AsyncFnOnce(&mut E, &mut Context<E>) -> R + 'static,
) -> Handling {
    Box::pin(async move {
        let is_migrated = state.as_ref().is_some_and(|state| state.version < E::STATE_VERSION);
        let entity = effects.sender.node.reading(|| state.as_ref().map(read::<E>).transpose());
        let stored = state.filter(|_| !is_migrated);
        let mut entity = entity.map_err(|why| unreadable(E::KIND, &effects.call.key, &why))?.unwrap_or_default();
        // The stored text can differ from this, for example by fields of a later version. A read must leave it alone.
        let before = write_state(&entity)?;
        let answer = handler(&mut entity, &mut Context(effects, PhantomData)).await;
        let answer = NodeHandle::departing(move || write("the answer", &answer))?;
        check_size("the answer", &answer)?;
        let answer = answer::of_json::<R>(answer);
        let after = if is_refusal(&answer) { None } else { Some(write_state(&entity)?) };
        let mut state = after.filter(|after| *after != before);
        let mut endangered = None;
        if let (Some(stored), Some((after, _))) = (&stored, &mut state) {
            let texts = Texts { stored: &stored.json, before: &before.0, after };
            match unknown_fields::keep::<E>(&texts) {
                Kept::AsWritten => {}
                Kept::Merged(merged) => *after = merged,
                Kept::Refused(field) => endangered = Some(field),
            }
        }
        let migrated = (is_migrated && state.is_none()).then_some(before);
        if let Some((state, floats)) = state.as_ref().or(migrated.as_ref()) {
            check_size("the new state", state)?;
            // the key would be lost with such a state
            let fault = |why| {
                CallError::new(ErrorKind::Unsupported, format!("the new state could not be read again: {}", brief(why)))
            };
            floats.check().and_then(|()| serde_json::from_str::<E>(state)).map_err(fault)?;
        }
        let [state, migrated] = [state, migrated].map(|state| state.map(|(json, _)| json));
        Ok(Handled { answer, state, migrated, endangered })
    })
}

/// Reads a state that has no later version than its kind, and migrates one of an earlier version.
pub(crate) fn read<E: Entity>(State { json, version }: &State) -> Result<E, MigrationError> {
    let old = OldState { json, version: *version };
    if old.version >= E::STATE_VERSION {
        return old.read();
    }
    catch_unwind(|| E::migrate_state(old))
        .unwrap_or_else(|panic| Err(MigrationError::new(format!("migrate_state has panicked{}", words_of(&*panic)))))
}

/// Returns the text of a panic as the end of a sentence, or nothing if it has none.
pub(crate) fn words_of(panic: &dyn Any) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
    text.map(|text| format!(": {:?}", brief(text))).unwrap_or_default()
}

fn write_state(entity: &impl Serialize) -> Result<(String, NonFinite), CallError> {
    let json = write("the state", entity)?;
    NonFinite::of(entity, &json).map(|floats| (json, floats)).map_err(|why| no_json("the state", why))
}

fn write(what: &str, value: &impl Serialize) -> Result<String, CallError> {
    serde_json::to_string(value).map_err(|why| no_json(what, why))
}

fn no_json(what: &str, why: serde_json::Error) -> CallError {
    CallError::new(ErrorKind::Unsupported, format!("{what} is no JSON: {}", brief(why)))
}
