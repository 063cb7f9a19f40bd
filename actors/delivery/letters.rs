//! One-way messages and rumors, as a batch for one actor or for many.

use std::{collections::VecDeque, ops::Range, sync::Arc};

use chinwag_protocol::{
    call::{Call, CallContext, CallError},
    identity::Gid,
};

use super::{
    answer::{Completion, Note, SeriesTarget},
    inlet::{ActorMethods, Body, Handling, Name, Unread, Wanted},
    step::{Batch, Rest, Step},
};
use crate::{
    request::{Origin, letters::LetterSet, span::Span},
    runtime::{clock::Clock, errors::stopping},
};

/// Consecutive letters of a set that are for one method of one actor.
pub(crate) struct LetterPart {
    pub actor: Arc<dyn ActorMethods>,
    pub method: usize,
    pub indices: Range<usize>,
    /// The completion gets it with the outcome of each.
    pub tag: usize,
}

pub(super) struct LetterBatch {
    /// Each has joined its queue, and none is empty.
    pub parts: VecDeque<LetterPart>,
    pub set: Arc<LetterSet>,
    /// The context of a letter that has no cause of its own.
    pub context: CallContext,
    pub clock: Clock,
    pub completion: Arc<dyn Completion>,
}

impl LetterBatch {
    fn context_of(&self, index: usize) -> CallContext {
        let mut context = self.context.clone();
        if let Some(cause) = self.set.causes.of_letter(index) {
            cause.apply(&mut context);
        }
        context
    }

    fn note_of(&self, index: usize) -> Note {
        Note::of_one(index, self.set.letters[index].message.bytes().len())
    }

    fn target_of(&self, part: &LetterPart) -> SeriesTarget {
        SeriesTarget {
            actor: part.actor.clone(),
            method: part.method,
            tag: part.tag,
            completion: self.completion.clone(),
        }
    }

    fn send(&self, actor: &dyn ActorMethods, method: usize, index: usize) -> Result<Handling, CallError> {
        let body = Body::Packed(&self.set.letters[index].message);
        let origin = || Origin::one_way(self.context_of(index), self.clock);
        let call = || {
            let Name { service, method } = actor.name(method);
            Call::new(Gid::local(), service, method, Vec::new()).within(self.context_of(index))
        };
        Span::around_message(call, || actor.send(method, Unread { body, wanted: Wanted::Nothing, origin: &origin }))
    }
}

impl Batch for LetterBatch {
    fn begin(&mut self, step: &mut Step<'_>) -> Rest {
        while let Some(mut part) = self.parts.pop_front() {
            let to = self.target_of(&part);
            let notes = part.indices.by_ref().map(|index| self.note_of(index));
            step.deliver(to, notes, |note| self.send(&*part.actor, part.method, note.index));
            if !part.indices.is_empty() {
                self.parts.push_front(part);
                return Rest::AtFront;
            }
            part.actor.inlet().leave_queue();
        }
        step.wake(self.completion.pass());
        Rest::Nothing
    }
}

impl Drop for LetterBatch {
    fn drop(&mut self) {
        if self.parts.is_empty() {
            return;
        }
        let mut woken = Vec::new();
        for part in &self.parts {
            let to = self.target_of(part);
            for index in part.indices.clone() {
                woken.extend(to.end(self.note_of(index), Err(stopping(&"this message"))));
            }
            part.actor.inlet().leave_queue();
        }
        for task in woken.into_iter().chain(self.completion.pass()) {
            task.wake();
        }
    }
}
