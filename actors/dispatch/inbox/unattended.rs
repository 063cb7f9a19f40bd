//! The messages that have nothing to wait for, and so get no line and no task.
//!
//! Letters for an unnamed actor that keeps up go straight to its thread, because nothing replaces such an actor. A *lone* rumor is one small typed message with nothing
//! ahead of it, for an actor on another thread. A process that wakes for one rumor has cold caches, so a shorter path through
//! the code makes it faster.

use std::{
    ops::Range,
    sync::{Arc, Weak},
};

use chinwag_protocol::{
    call::{Call, CallContext, CallError},
    stream::{Letter, Part, Post, Refusal},
    value::Text,
};

use super::{Accepted, Inbox};
use crate::{
    cluster::offered::Offered,
    delivery::{LetterPart, Unattended, UnattendedLetters, charge_of_all},
    dispatch::rights::{check_rights, check_rights_of_packed, may_ship_code},
    limits::limiter::client_of,
    request::letters::LetterSet,
    runtime::errors::unknown_method,
    telemetry::reports::MessageKind,
};

/// The most lone rumors without an answer, and the most memory of each. Together they are too little to need a share of the inbox.
const MAX_LONE_RUMORS: usize = 4;
const MAX_LONE_BYTES: usize = 8 << 10;

/// The letters of a post that go straight to their actors.
#[derive(Default)]
pub(crate) struct DirectParts {
    parts: Vec<LetterPart>,
    /// Their methods that are counted apart, each with one of its actors. The tag of a part is an index of these.
    methods: Vec<(Arc<Offered>, Text)>,
    count: usize,
    bytes: usize,
}

impl DirectParts {
    fn add(&mut self, offered: &Arc<Offered>, method: usize, letters: &[Letter], indices: Range<usize>) {
        let name = &letters[indices.start].method;
        let tag =
            match self.methods.iter().position(|(actor, known)| known == name && actor.hosted() == offered.hosted()) {
                Some(tag) => tag,
                None => {
                    self.methods.push((offered.clone(), name.clone()));
                    self.methods.len() - 1
                }
            };
        self.count += indices.len();
        self.bytes += charge_of_all(&letters[indices.clone()]);
        self.parts.push(LetterPart { actor: offered.clone(), method, indices, tag });
    }
}

impl Inbox {
    /// Puts a rumor into the mailbox of its actor if it is a lone one. Returns whether it has.
    pub(crate) fn hand_over_if_lone(&self, message: &Accepted) -> bool {
        let Some(rumor) = self.as_lone_rumor(message) else { return false };
        self.pipeline.state.meters.count_served(1);
        self.note_unattended(rumor.deliver_now(&self.pipeline.caller.wiring().queues));
        true
    }

    /// Returns the message ready for delivery, if it is a lone rumor and its service has a free turn.
    fn as_lone_rumor(&self, message: &Accepted) -> Option<UnattendedLetters> {
        let state = &self.pipeline.state;
        let wiring = self.pipeline.caller.wiring();
        let [letter] = message.letters() else { return None };
        let is_plain = !message.may_ship_code && message.bytes <= MAX_LONE_BYTES && message.call.arguments.is_empty();
        let lines = self.lines.borrow();
        let is_first = lines.is_empty() || !lines.contains_key(&message.line());
        if !is_plain || !is_first || self.lone_rumors.unfinished() >= MAX_LONE_RUMORS {
            return None;
        }
        let mut names = self.call_without_arguments(message);
        names.method = letter.method.clone();
        names.context.rights = message.call.context.rights;
        let (actor, meter) = self.pipeline.actor_for(&names)?;
        // Only a line limits how long handlers occupy the node's thread, and only a line waits for an actor that has stopped.
        if !wiring.queues.is_elsewhere(&actor.inlet) || actor.inlet.has_waiting() || !actor.is_connected() {
            return None;
        }
        let (method, _) = actor.method(&letter.method).filter(|(_, method)| method.typed().is_some())?;
        let turn = state.budgets.performing.try_turn(client_of(message.origin, &message.call.service))?;
        Some(UnattendedLetters {
            set: message.letters.clone()?,
            parts: vec![LetterPart { actor, method, indices: 0..1, tag: 0 }],
            meters: vec![meter],
            kind: MessageKind::Rumor,
            context: message.call.context.clone(),
            clock: state.clock,
            permit: Some(turn),
            work: [wiring.stage.begin_in_inbox(), Some(self.lone_rumors.begin())],
        })
    }

    /// Adds the letters of a part to those that go straight to their actors. `call` has the context of the post.
    ///
    /// # Errors
    /// If their sender may not call actors.
    pub(crate) fn add_direct_part(
        &self,
        call: &Call,
        post: &Post,
        part: &Part<'_>,
        offered: &Arc<Offered>,
        direct: &mut DirectParts,
    ) -> Result<(), Refusal> {
        let rights = call.context.rights;
        let of_part = post.causes.of_letter(part.indices.start).map_or(rights, |cause| rights.and(cause.rights()));
        if of_part == rights || part.indices.is_empty() {
            self.sort_letters(call, offered, &post.letters, part.indices.clone(), direct);
            return Ok(());
        }
        let mut call = call.clone();
        call.context.rights = of_part;
        check_rights(&call).map_err(|why| Refusal::of_error(&why))?;
        self.sort_letters(&call, offered, &post.letters, part.indices.clone(), direct);
        Ok(())
    }

    /// Adds those letters to the queues of their actors' threads.
    pub(crate) fn deliver_directly(&self, context: CallContext, post: Post, sorted: DirectParts) {
        let state = &self.pipeline.state;
        let wiring = self.pipeline.caller.wiring();
        if sorted.parts.is_empty() {
            return;
        }
        state.meters.count_served(sorted.count);
        let letters = UnattendedLetters {
            set: Arc::new(LetterSet { letters: post.letters, causes: post.causes }),
            parts: sorted.parts,
            meters: sorted
                .methods
                .iter()
                .map(|(actor, method)| self.pipeline.meter_of_unnamed(actor, method))
                .collect(),
            kind: MessageKind::OneWay,
            permit: Some(state.budgets.message_bytes.charge(client_of(context.client(), ""), sorted.bytes)),
            context,
            clock: state.clock,
            work: [wiring.stage.begin_in_inbox(), None],
        };
        self.note_unattended(letters.deliver(&wiring.queues));
    }

    /// Adds the letters for one actor to those that go on, and reports the others.
    fn sort_letters(
        &self,
        call: &Call,
        offered: &Arc<Offered>,
        letters: &[Letter],
        mut indices: Range<usize>,
        sorted: &mut DirectParts,
    ) {
        let is_plain = |letter: &Letter| !may_ship_code(call, &letter.message);
        for alike in
            letters[indices.clone()].chunk_by(|one, next| one.method == next.method && is_plain(one) && is_plain(next))
        {
            let run = indices.start..indices.start + alike.len();
            indices.start = run.end;
            match method_of(call, offered, &alike[0]) {
                Ok(method) => sorted.add(offered, method, letters, run),
                Err(why) => {
                    let name = format!("local.{}.{}", offered.name, alike[0].method);
                    self.pipeline.caller.wiring().reports.messages_failed(
                        alike.len(),
                        MessageKind::OneWay,
                        &name,
                        &why,
                    );
                }
            }
        }
    }

    fn note_unattended(&self, batch: Weak<Unattended>) {
        let mut batches = self.unattended.borrow_mut();
        if batches.len() == batches.capacity() {
            batches.retain(|batch| batch.strong_count() > 0);
            let living = batches.len();
            batches.shrink_to(2 * living + 4);
            batches.reserve(living);
        }
        batches.push(batch);
    }
}

/// Returns the index of the method that takes a letter, unless its sender may not send it.
fn method_of(call: &Call, offered: &Offered, Letter { method, message }: &Letter) -> Result<usize, CallError> {
    if may_ship_code(call, message) {
        check_rights_of_packed(
            &Call { service: offered.name.clone(), method: method.clone(), ..call.clone() },
            message,
        )?;
    }
    offered.method(method).map(|(index, _)| index).ok_or_else(|| unknown_method(&offered.name, method))
}
