//! One-way messages and rumors, as a batch for one actor or for many.

use std::{collections::VecDeque, ops::Range, sync::Arc};

use chinwag_protocol::{
    call::{Call, CallContext},
    identity::Gid,
};

use super::{
    answer::{Completion, Note},
    inlet::{ActorMethods, Body, Name, Unread, Wanted},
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

    fn note_of(&self, part: &LetterPart, index: usize) -> Note {
        let bytes = self.set.letters[index].message.bytes().len();
        Note { actor: part.actor.clone(), method: part.method, index, bytes, tag: part.tag }
    }

    fn deliver(&self, part: &LetterPart, index: usize, step: &mut Step<'_>) {
        let body = Body::Packed(&self.set.letters[index].message);
        let origin = || Origin::one_way(self.context_of(index), self.clock);
        let send = || part.actor.send(part.method, Unread { body, wanted: Wanted::Nothing, origin: &origin });
        let call = || {
            let Name { service, method } = part.actor.name(part.method);
            Call::new(Gid::local(), service, method, Vec::new()).within(self.context_of(index))
        };
        step.deliver(self.note_of(part, index), &self.completion, &mut || Span::around_message(call, send));
    }
}

impl Batch for LetterBatch {
    fn begin(&mut self, step: &mut Step<'_>) -> Rest {
        while let Some(mut part) = self.parts.pop_front() {
            while step.has_room()
                && let Some(index) = part.indices.next()
            {
                self.deliver(&part, index, step);
            }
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
            for index in part.indices.clone() {
                woken.extend(self.completion.end(&self.note_of(part, index), Err(stopping(&"this message"))));
            }
            part.actor.inlet().leave_queue();
        }
        for task in woken.into_iter().chain(self.completion.pass()) {
            task.wake();
        }
    }
}
